//! In a supervised program, a panic fails its call, and work without a caller waits.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use actix::Message;
use futures_util::future::join_all;
use raft_actor_entities::prelude::*;
use raft_actor_entities::{Done, Job, MessageFilter, MessageState};
use raft_test_support::wait::eventually_async;
use serde::{Deserialize, Serialize};

use crate::office::{Outcome, PATIENCE, in_time};

/// The numbers whose handlers no longer panic. Each test has its own ones, from 100 on.
static CORRECTED: Mutex<BTreeSet<u64>> = Mutex::new(BTreeSet::new());

fn correct(number: u64) {
    CORRECTED.lock().unwrap_or_else(PoisonError::into_inner).insert(number);
}

/// How often a handler has got one of the numbers of the burst, which are those from 1 000 on and 77.
static BURST_RUNS: AtomicU64 = AtomicU64::new(0);

#[derive(Clone, Default, Serialize, Deserialize)]
struct Pad {
    notes: Vec<u64>,
    later: Timers<Act>,
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Message, Serialize, Deserialize)]
#[rtype(result = "()")]
enum Act {
    /// From 100 on, the handler sends a message and then panics, until it is corrected.
    Note(u64),
    Tell(String, Vec<u64>),
    Later(Vec<u64>),
    Start(Vec<u64>),
    Delete,
}

#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "u64")]
struct Echo(u64);

#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "Vec<u64>")]
struct Notes;

impl Update<Act> for Pad {
    fn update(&mut self, act: Act, ctx: &mut ApplyContext<'_>) {
        match act {
            Act::Note(number) => {
                self.notes.push(number);
                BURST_RUNS.fetch_add(u64::from(number == 77 || number >= 1_000), Ordering::Relaxed);
                let is_good =
                    number < 100 || CORRECTED.lock().unwrap_or_else(PoisonError::into_inner).contains(&number);
                if !is_good {
                    ctx.send::<Self>("leaks", Act::Note(1));
                    std::panic::resume_unwind(Box::new("a planted panic"));
                }
            }
            Act::Tell(to, numbers) => numbers.into_iter().for_each(|number| ctx.send::<Self>(&*to, Act::Note(number))),
            Act::Later(numbers) => {
                numbers.into_iter().for_each(|number| self.later.set(Act::Note(number), Duration::ZERO, ctx))
            }
            Act::Start(numbers) => numbers.into_iter().for_each(|number| _ = ctx.start(Echo(number))),
            Act::Delete => ctx.delete(),
        }
    }
}

impl Update<Done<Echo>> for Pad {
    fn update(&mut self, done: Done<Echo>, ctx: &mut ApplyContext<'_>) {
        self.update(Act::Note(done.result), ctx);
    }
}

impl Answer<Notes> for Pad {
    fn answer(&self, _: Notes, _: &QueryContext) -> Vec<u64> {
        self.notes.clone()
    }
}

replicated_actor!(Pad { commands { act: Act, echoed: Done<Echo> } queries { notes: Notes } timers { later } });
entities!(Pads { pad: Pad } jobs { echo: Echo });

struct Desk(LocalEntityCluster<Pads>);

impl Desk {
    async fn start() -> Outcome<Self> {
        Ok(Self(LocalEntityCluster::start(3, EntityOptions::new(1).supervised()).await?))
    }

    async fn act(&self, key: &str, act: Act) -> Result<(), EntityError> {
        self.0.node(1).with_timeout(PATIENCE).entity::<Pad>(key).call(act).await
    }

    async fn wait_for(&self, key: &str, notes: &[u64]) -> Outcome {
        let pad = self.0.node(2).with_timeout(PATIENCE).entity::<Pad>(key);
        let wanted = notes.len();
        assert_eq!(in_time(pad.ask_until(Notes, move |notes| notes.len() >= wanted)).await?, notes);
        Ok(())
    }

    async fn wait_for_listing(&self, wanted: &[(MessageState, u64)]) {
        let has_them = async || {
            let report = self.0.admin(1).with_timeout(PATIENCE).messages(0).await.ok()?;
            let found = BTreeSet::from_iter(report.groups.iter().map(|group| (group.state, group.count)));
            found.iter().eq(wanted).then_some(())
        };
        eventually_async("the operator sees what waits", has_them).await;
    }

    async fn drop_for(&self, key: &str) {
        let drop = async || {
            self.0.admin(1).drop_set_aside(MessageFilter::default().key(key)).await.ok().filter(|count| *count > 0)
        };
        // A message is not dropped in the moment of its next attempt.
        assert_eq!(eventually_async("it is dropped", drop).await, 1);
    }

    async fn finish(mut self) -> Outcome {
        self.0.restart(3).await?;
        self.wait_for_listing(&[]).await;
        self.wait_for("leaks", &[]).await?;
        let shard = self.0.admin(1).host().admins()[1].with_timeout(PATIENCE);
        eventually_async("the members agree", async || shard.check_state().await.ok().filter(|check| check.agree))
            .await;
        Ok(())
    }
}

#[actix_rt::test]
async fn call_fails_alone_and_leaves_nothing() -> Outcome {
    let desk = Desk::start().await?;
    let results = join_all([1, 100, 2, 100, 100, 3].map(|number| desk.act("a", Act::Note(number)))).await;
    let has_panicked = |result: &Result<(), EntityError>| {
        result
            .as_ref()
            .is_err_and(|error| error.http_status_and_name() == (500, "handler_panicked") && !error.maybe_applied())
    };
    assert_eq!(
        Vec::from_iter(results.iter().map(has_panicked)),
        [false, true, false, true, true, false],
        "{results:?}"
    );
    let keyed = || desk.0.node(1).with_timeout(PATIENCE).entity::<Pad>("a").once(Some("k")).call(Act::Note(100));
    assert!(has_panicked(&keyed().await));
    correct(100);
    keyed().await?;
    desk.wait_for("a", &[1, 2, 3, 100]).await?;
    desk.finish().await
}

#[actix_rt::test]
async fn burst_of_panics_repeats_few_handlers() -> Outcome {
    let desk = Desk::start().await?;
    let numbers = (0..600).map(|at| if at % 2 == 0 { 77 } else { 1_000 });
    let results = join_all(numbers.map(|number| desk.act("a", Act::Note(number)))).await;
    assert!(results.chunks(2).all(|pair| matches!(pair, [Ok(()), Err(EntityError::Panicked { .. })])), "{results:?}");
    desk.wait_for("a", &[77; 300]).await?;
    // The fork runs about 900, and each member 300. A new fork for each panic would run tens of thousands.
    assert!(BURST_RUNS.load(Ordering::Relaxed) < 4_000, "{BURST_RUNS:?}");
    desk.finish().await
}

#[actix_rt::test]
async fn message_holds_up_only_later_ones_to_its_entity() -> Outcome {
    let desk = Desk::start().await?;
    desk.act("a", Act::Tell("b".into(), vec![1, 200, 2, 201, 3])).await?;
    desk.act("a", Act::Tell("c".into(), vec![4])).await?;
    desk.wait_for("c", &[4]).await?;
    desk.act("b", Act::Note(9)).await?;
    desk.wait_for_listing(&[(MessageState::Panicked, 1), (MessageState::BehindPanicked, 3)]).await;
    desk.drop_for("b").await;
    desk.wait_for("b", &[1, 9, 2]).await?;
    correct(201);
    desk.wait_for("b", &[1, 9, 2, 201, 3]).await?;
    desk.finish().await
}

#[actix_rt::test]
async fn timer_holds_up_only_later_ones_of_its_entity() -> Outcome {
    let desk = Desk::start().await?;
    desk.act("a", Act::Later(vec![1, 300, 2, 301, 3])).await?;
    desk.act("b", Act::Later(vec![4])).await?;
    desk.wait_for("b", &[4]).await?;
    desk.wait_for_listing(&[(MessageState::TimerPanicked, 1)]).await;
    desk.act("a", Act::Note(9)).await?;
    desk.drop_for("a").await;
    desk.wait_for("a", &[1, 9, 2]).await?;
    correct(301);
    desk.wait_for("a", &[1, 9, 2, 301, 3]).await?;
    desk.finish().await
}

#[actix_rt::test]
async fn result_waits_in_order_and_reaches_no_later_life() -> Outcome {
    let desk = Desk::start().await?;
    for host in 1..=3 {
        actix_rt::spawn(
            desk.0.node(host).work(DeliveryOptions::default(), async |job: Job<Echo>| Ok::<_, Retry>(job.message.0)),
        );
    }
    desk.act("a", Act::Start(vec![1, 400, 2])).await?;
    desk.act("gone", Act::Start(vec![400])).await?;
    desk.wait_for_listing(&[(MessageState::Panicked, 2), (MessageState::BehindPanicked, 1)]).await;
    desk.act("gone", Act::Delete).await?;
    correct(400);
    desk.wait_for("a", &[1, 400, 2]).await?;
    desk.wait_for_listing(&[]).await;
    desk.wait_for("gone", &[]).await?;
    desk.finish().await
}
