//! Releases that move, rename and add outboxes.

use raft_actor::prelude::*;
use raft_actor::{RaftHandle, StateMachine};
use tokio::sync::mpsc;
use tokio::task::JoinHandle;

use super::{NEW, OLD, Site, refusal, wait_until_in_charge, wait_until_ready_as_standby};

#[replicated]
#[derive(Default)]
struct Billing {
    charges: Outbox<u64>,
}

#[handlers]
impl Billing {
    fn bill(&mut self, ctx: &mut ApplyContext<'_>) -> u64 {
        self.charges.push(500, ctx).expect("there is room")
    }
}

macro_rules! release {
    ($name:ident, $($fields:tt)*) => {
        mod $name {
            use super::*;

            #[replicated]
            #[derive(Default)]
            pub(super) struct Shop {
                $($fields)*
            }

            #[handlers]
            impl Shop {}
        }
    };
}

release!(moved, #[actor] #[serde(flatten)] billing: Billing);
release!(nested, #[actor] billing: Billing);
release!(renamed, #[actor] #[serde(rename = "billing")] payments: Billing);
release!(shifted, #[serde(rename = "charges")] earlier: Outbox<u64>, #[serde(rename = "next")] charges: Outbox<String>);
release!(retired, #[serde(rename = "charges")] earlier: Outbox<u64>, next: Outbox<String>);

#[replicated]
#[derive(Default)]
struct TwoOutboxes {
    charges: Outbox<u64>,
    next: Outbox<String>,
}

#[handlers]
impl TwoOutboxes {
    fn charge(&mut self, ctx: &mut ApplyContext<'_>) {
        self.charges.push(500, ctx).expect("there is room");
    }

    fn charge_next(&mut self, ctx: &mut ApplyContext<'_>) {
        self.next.push("500".to_owned(), ctx).expect("there is room");
    }

    fn charge_both(&mut self, ctx: &mut ApplyContext<'_>) {
        self.charge(ctx);
        self.charge_next(ctx);
    }
}

/// The same state as that of `Billing`, with further collections.
#[replicated]
#[derive(Default)]
struct Wider {
    charges: Outbox<u64>,
    #[serde(default)]
    mails: Outbox<String>,
    #[serde(default)]
    news: Feed<String>,
    #[serde(default)]
    reminders: Timers<wider::Announce>,
    #[serde(default)]
    notes: raft_actor::collections::StateMap<u64, String>,
}

#[handlers]
impl Wider {
    fn announce(&mut self, ctx: &mut ApplyContext<'_>) {
        self.news.push("open".to_owned(), ctx);
    }
}

use moved::ShopMethods as _;
use nested::ShopMethods as _;

/// Starts a worker that answers each attempt with this outcome, and returns the key of its first attempt.
async fn first_attempt(client: &impl RaftClient<Billing>, outcome: Result<(), Retry>) -> (String, JoinHandle<()>) {
    let (attempted, mut keys) = mpsc::unbounded_channel();
    let delivery = client.deliver_to(DeliveryOptions::default(), move |job: Delivery<u64>| {
        drop(attempted.send(job.named_key()));
        async move { outcome }
    });
    let worker = actix_rt::spawn(async move { drop(delivery.await) });
    (keys.recv().await.expect("the worker runs"), worker)
}

async fn assert_stalls<S: StateMachine>(raft: &RaftHandle<S>, name: &str) {
    let (advice, builds) = refusal(raft, "gives an outbox the new name").await;
    assert!(advice.contains(name), "{advice}");
    assert_eq!(builds.remedy(), None, "no option helps");
}

#[actix_rt::test]
async fn moved_outbox_stalls_the_trial_until_its_attempted_jobs_have_ended() {
    let (mut site, old) = Site::found::<Billing>(3).await;
    let id = old.bill().await.expect("it serves");
    let (key, _failing_worker) = first_attempt(&old, Err(Retry)).await;
    assert!(key.starts_with("charges-"), "{key}");
    let new = site.run::<moved::Shop>(1, NEW).await;
    assert_stalls(&new, "`billing.charges`").await;

    // A job that no worker has got has no key yet.
    old.admin().set_outbox_paused("charges", true).await.expect("it serves");
    let later = old.bill().await.expect("it serves");
    old.admin().drop_outbox_message("charges", id, None).await.expect("the job waits");
    wait_until_ready_as_standby(&new).await;
    let _second = site.run::<moved::Shop>(2, NEW).await;
    wait_until_in_charge(&new).await;
    new.admin().set_outbox_paused("billing.charges", false).await.expect("it serves");
    let (key, _worker) = first_attempt(&new.billing(), Ok(())).await;
    assert!(key.starts_with(&format!("billing.charges-{later}-")), "{key}");
}

#[actix_rt::test]
async fn renamed_actor_stalls_after_a_stop_and_both_ways_on_keep_the_key() {
    let (mut site, old) = Site::found::<nested::Shop>(1).await;
    old.billing().bill().await.expect("it serves");
    let (key, _failing_worker) = first_attempt(&old.billing(), Err(Retry)).await;
    assert_stalls(&site.run::<renamed::Shop>(1, NEW).await, "`payments.charges`").await;

    let with_old_names = site.run::<nested::Shop>(1, 3).await;
    wait_until_in_charge(&with_old_names).await;
    assert_stalls(&site.run::<renamed::Shop>(1, NEW).await, "`payments.charges`").await;

    let in_charge = site.run::<nested::Shop>(1, 3).await.billing();
    let (repeated, _worker) = first_attempt(&in_charge, Ok(())).await;
    assert_eq!(repeated, key);
    in_charge.ask_until(AskOutbox::<u64>::default(), |status| status.pending == 0).await.expect("the job ends");
    wait_until_in_charge(&site.run::<renamed::Shop>(1, NEW).await).await;
}

/// Lets the job of `charges` succeed, and that of `next` fail.
async fn attempt_both(raft: &RaftHandle<TwoOutboxes>) {
    let finishing = raft.deliver_to(DeliveryOptions::default(), |_: Delivery<u64>| async { Ok::<_, Retry>(()) });
    actix_rt::spawn(async move { drop(finishing.await) });
    raft.ask_until(AskOutbox::<u64>::default(), |status| status.pending == 0).await.expect("the job ends");
    let (attempted, mut attempts) = mpsc::unbounded_channel();
    let failing = raft.deliver_to(DeliveryOptions::default(), move |_: Delivery<String>| {
        let _ = attempted.send(());
        async { Err::<(), _>(Retry) }
    });
    actix_rt::spawn(async move { drop(failing.await) });
    attempts.recv().await.expect("the worker runs");
}

#[actix_rt::test]
async fn outbox_that_takes_the_name_of_an_earlier_one_stalls_too() {
    let (mut site, old) = Site::found::<TwoOutboxes>(1).await;
    old.charge().await.expect("it serves");
    old.charge_next().await.expect("it serves");
    attempt_both(&old).await;
    assert_stalls(&site.run::<shifted::Shop>(1, NEW).await, "`charges`").await;
    wait_until_in_charge(&site.run::<retired::Shop>(1, 3).await).await;
}

#[actix_rt::test]
async fn outboxes_whose_jobs_have_one_id_are_told_apart() {
    let (mut site, old) = Site::found::<TwoOutboxes>(1).await;
    old.charge_both().await.expect("it serves");
    attempt_both(&old).await;
    assert_stalls(&site.run::<shifted::Shop>(1, NEW).await, "`charges`").await;
    wait_until_in_charge(&site.run::<retired::Shop>(1, 3).await).await;
}

#[actix_rt::test]
async fn only_a_used_collection_stalls_a_rollback() {
    let (mut site, _) = Site::found::<Billing>(1).await;
    wait_until_in_charge(&site.run::<Wider>(1, NEW).await).await;
    wait_until_in_charge(&site.run::<Billing>(1, OLD).await).await;

    site.run::<Wider>(1, NEW).await.announce().await.expect("it serves");
    let (advice, _) = refusal(&site.run::<Billing>(1, OLD).await, "would drop").await;
    assert!(advice.contains("the stored values of `news`. "), "{advice}");
}
