//! Atomic handlers in a unit test, in nested actors and in entities.

use std::time::Duration;

use raft_actor::nested::Tell;
use raft_actor::state_machine::Digest;
use raft_actor_entities::prelude::*;
use raft_actor_entities::{HandlerEffects, LocalEntityCluster};

use crate::{Outcome, PATIENCE};

const HOUR: Duration = Duration::from_secs(3_600);

type Checked<T = ()> = Result<T, String>;

fn check(succeeds: bool) -> Checked {
    if succeeds { Ok(()) } else { Err("refused".to_owned()) }
}

#[replicated]
#[derive(Default)]
struct Cart {
    items: u32,
    failed_logins: u32,
    expiry: Timers<cart::Expire>,
    mail: Outbox<u32>,
    added: Feed<u32>,
}

#[handlers(atomic)]
impl Cart {
    fn add(&mut self, mut succeeds: bool, ctx: &mut ApplyContext<'_>) -> Checked<u32> {
        self.items += 1;
        self.expiry.set(cart::Expire, HOUR, ctx);
        self.added.push(self.items, ctx);
        succeeds &= self.mail.push(self.items, ctx).is_ok();
        ctx.send::<Stock>("tea", stock::Take);
        ctx.start(shop::Charge { items: self.items });
        ctx.publish(Added(self.items));
        check(succeeds)?;
        Ok(self.items)
    }

    fn expire(&mut self, ctx: &mut ApplyContext<'_>) -> Checked {
        self.items = 0;
        ctx.delete();
        check(false)
    }

    #[handler(atomic = false)]
    fn log_in(&mut self) -> Checked {
        self.failed_logins += 1;
        check(false)
    }

    /// Only a `Result` is undone.
    fn count_none(&mut self) -> Option<Vec<u32>> {
        self.failed_logins += 1;
        None
    }

    fn charged(&mut self, _done: raft_actor_entities::Done<shop::Charge>) {}

    fn show(&self) -> (u32, usize) {
        (self.items, self.expiry.len())
    }
}

#[replicated]
#[derive(Default)]
struct Stock(u32);

#[handlers]
impl Stock {
    fn take(&mut self) {
        self.0 += 1;
    }

    fn taken(&self) -> u32 {
        self.0
    }
}

#[sharded]
struct Shop {
    cart: Cart,
    stock: Stock,
    charge: fn(items: u32),
    #[change]
    added: Added,
}

#[derive(Debug, Clone, PartialEq, serde::Serialize, serde::Deserialize)]
struct Added(u32);

#[test]
fn error_in_a_unit_test_undoes_only_its_own_call() {
    let mut cart = Cart::default();
    let mut ctx = ApplyContext::for_test(1, Duration::ZERO).for_entity("ada");
    assert_eq!(cart.add(true, &mut ctx), Ok(1));
    let before = Digest::of(cart.clone());
    assert!(cart.add(false, &mut ctx).is_err() && cart.expire(&mut ctx).is_err());
    assert!(before.equals(Digest::of(cart.clone())) && !ctx.is_deleted());
    assert_eq!(cart.add(true, &mut ctx), Ok(2));
    assert_eq!(ctx.sent::<Stock, stock::Take>().len(), 2);
    assert_eq!(ctx.started::<shop::Charge>(), [1, 2].map(|items| shop::Charge { items }));
    assert_eq!(ctx.published::<Added>(), [1, 2].map(Added));
}

#[test]
fn single_handlers_keep_their_changes() {
    let mut cart = Cart::default();
    assert!(cart.log_in().is_err() && cart.count_none().is_none());
    assert_eq!(cart.failed_logins, 2);
}

#[actix_rt::test]
async fn entity_sends_nothing_after_an_error_and_its_timer_stays_consumed() -> Outcome {
    let cluster = LocalEntityCluster::<Shop>::start(1, EntityOptions::new(2)).await?;
    let shop = cluster.node(1).with_timeout(PATIENCE);
    let cart = shop.entity::<Cart>("ada");
    assert!(cart.clone().once(Some("first")).add(false).await?.is_err());
    assert_eq!(cart.add(true).await?, Ok(1));
    assert!(cart.add(false).await?.is_err());
    assert!(cart.clone().once(Some("first")).add(true).await.is_err(), "the key stays used");
    cluster.wait_until_delivered().await?;
    assert_eq!((cart.show().await?, shop.entity::<Stock>("tea").taken().await?), ((1, 1), 1));
    cluster.advance(HOUR).await;
    assert_eq!(cart.show().await?, (1, 0));
    cluster.shutdown().await;
    Ok(())
}

#[replicated]
#[derive(Default)]
struct Limiter {
    uses: u32,
}

#[handlers]
impl Limiter {
    fn count(&mut self) {
        self.uses += 1;
    }

    #[handler(atomic)]
    fn spend(&mut self, ctx: &mut ApplyContext<'_>) -> Checked {
        self.uses += 100;
        ctx.tell::<Desk>(desk::Open { succeeds: true });
        check(false)
    }
}

#[replicated]
#[derive(Default)]
struct Desk {
    tickets: u32,
    #[actor]
    limiter: Limiter,
}

#[handlers(atomic)]
impl Desk {
    fn open(&mut self, succeeds: bool, ctx: &mut ApplyContext<'_>) -> Checked {
        self.tickets += 1;
        self.limiter.count();
        ctx.tell::<Limiter>(limiter::Count);
        ctx.tell::<Limiter>(limiter::Spend);
        check(succeeds)
    }

    fn counts(&self) -> (u32, u32) {
        (self.tickets, self.limiter.uses)
    }
}

#[actix_rt::test]
async fn error_undoes_nested_actors_and_that_of_a_told_handler_only_itself() -> Outcome {
    let cluster = LocalCluster::<Desk>::start(1).await?;
    let desk = cluster.node(1).with_timeout(PATIENCE);
    assert!(desk.open(false).await?.is_err() && desk.limiter().spend().await?.is_err());
    assert_eq!(desk.counts().await?, (0, 0));
    desk.open(true).await??;
    assert_eq!(desk.counts().await?, (1, 2));
    cluster.shutdown().await;
    Ok(())
}
