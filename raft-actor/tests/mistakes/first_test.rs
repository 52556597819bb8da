//! A handler that is not deterministic fails the first test that calls it, and a sound one does not.

use std::panic::AssertUnwindSafe;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use futures_util::FutureExt;
use raft_actor::prelude::*;
use raft_actor::{DesiredMembership, Digest, LocalClusterBuilder};
use serde::{Deserialize, Serialize};

use crate::support::PATIENCE;

#[expect(clippy::disallowed_types, reason = "users have states with a HashSet")]
type Tickets = std::collections::HashSet<u32>;

/// Stands for the time of day.
fn clock() -> u64 {
    static NOW: AtomicU64 = AtomicU64::new(1);
    NOW.fetch_add(1, Ordering::Relaxed)
}

/// Is saved as a list in the order of the set.
#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(from = "Vec<u32>", into = "Vec<u32>")]
struct Listed(Tickets);

impl From<Vec<u32>> for Listed {
    fn from(list: Vec<u32>) -> Self {
        Self(list.into_iter().collect())
    }
}

impl From<Listed> for Vec<u32> {
    fn from(listed: Listed) -> Self {
        listed.0.into_iter().collect()
    }
}

#[derive(Clone, Default, Serialize, Deserialize)]
struct Raffle {
    free: Tickets,
    queue: Vec<u32>,
    listed: Listed,
    news: Feed<u32>,
    poster: raft_actor::Bytes,
    sold_at: u64,
    /// The digest leaves this out.
    seen_at: u64,
}

#[derive(Serialize, Deserialize)]
enum Step {
    Print,
    Draw,
    LineUp,
    Announce,
    List,
    ListTwoBesidePoster,
    Sell,
    Look,
}

impl StateMachine for Raffle {
    type Command = Step;
    type Response = ();
    type Query = ();
    type Answer = ();

    fn apply(&mut self, ctx: &mut ApplyContext<'_>, step: Step) {
        match step {
            Step::Print => self.free.extend(0..1_000),
            Step::Draw => self.queue.extend(self.free.iter().take(10)),
            Step::LineUp => self.queue.extend(&self.free),
            Step::Announce => self.free.iter().for_each(|ticket| self.news.push(*ticket, ctx)),
            Step::List => self.listed.0.extend(0..100),
            Step::ListTwoBesidePoster => {
                self.listed = Listed::from(vec![1, 2]);
                self.poster = vec![7; 1 << 20].into();
            }
            Step::Sell => self.sold_at = clock(),
            Step::Look => self.seen_at = clock(),
        }
    }

    fn query(&self, (): ()) {}

    fn digest(&self) -> Option<Digest> {
        Some(Digest::of(Self { seen_at: 0, ..self.clone() }))
    }
}

/// The default time could end on a busy machine.
fn builder() -> LocalClusterBuilder {
    LocalCluster::<Raffle>::builder(3).compare_each_command(PATIENCE)
}

/// Runs a test with these commands, which ends with the last answer. Returns the message with which it fails.
async fn failure(builder: LocalClusterBuilder, steps: impl IntoIterator<Item = Step>) -> Option<String> {
    let test = async {
        let cluster = builder.start(Raffle::default).await.expect("starts");
        for step in steps {
            cluster.node(1).with_timeout(PATIENCE).apply_once(step).await.expect("served");
        }
    };
    let panic = AssertUnwindSafe(test).catch_unwind().await.err()?;
    Some(*panic.downcast().expect("a text"))
}

#[actix_rt::test]
async fn test_fails_by_default_and_one_call_turns_that_off() {
    let message = failure(LocalCluster::<Raffle>::builder(3), [Step::Sell]).await.expect("it reads a clock");
    assert!(message.contains(r#"after the command "Sell""#) && message.contains("were equal before"), "{message}");
    assert_eq!(failure(builder().compare_each_command(Duration::ZERO), [Step::Sell]).await, None);
}

#[actix_rt::test]
async fn first_handler_that_depends_on_the_order_of_a_set_is_named() {
    for (step, name) in [(Step::Draw, "Draw"), (Step::LineUp, "LineUp"), (Step::Announce, "Announce")] {
        let message = failure(builder(), [Step::Print, step, Step::Sell]).await.expect("the orders differ");
        assert!(message.contains(&format!(r#"after the command "{name}""#)), "{message}");
    }
}

#[actix_rt::test]
async fn sets_and_values_outside_the_digest_fail_no_test() {
    assert_eq!(failure(builder(), [Step::Print, Step::List, Step::Look]).await, None);
}

#[actix_rt::test]
async fn small_set_that_is_saved_as_a_list_fails_no_test_of_a_large_state() {
    assert_eq!(failure(builder(), (0..50).map(|_| Step::ListTwoBesidePoster)).await, None);
}

#[actix_rt::test]
async fn comparison_adds_no_entry_to_the_log() {
    let mut lengths = Vec::new();
    for time_max in [PATIENCE, Duration::ZERO] {
        let cluster = builder().compare_each_command(time_max).start(Raffle::default).await.expect("starts");
        let leader = cluster.leader().await.with_timeout(PATIENCE);
        leader.write(Step::Print).await.expect("served");
        let before = leader.status().last_log_index;
        futures_util::future::try_join_all((0..50).map(|_| leader.write(Step::Look))).await.expect("served");
        lengths.push(leader.status().last_log_index.since(before));
    }
    // A leader may also write a few timestamps.
    assert!(lengths.iter().all(|length| (50..60).contains(length)), "{lengths:?}");
}

#[actix_rt::test]
async fn test_fails_even_if_the_time_for_the_comparison_has_run_out() {
    let hurried = || builder().compare_each_command(Duration::from_nanos(1));
    let message = failure(hurried(), [Step::Print, Step::Sell]).await.expect("it reads a clock");
    assert!(message.contains("different states at the end of the test"), "{message}");
    assert_eq!(failure(hurried(), [Step::Print, Step::Look]).await, None);
}

#[actix_rt::test]
async fn cluster_that_has_grown_from_one_node_is_compared() {
    let mut cluster = LocalCluster::<Raffle>::start(1).await.expect("starts");
    cluster.join(2).await.expect("starts");
    let raft = cluster.node(1).with_timeout(PATIENCE);
    raft.change_membership(DesiredMembership::of_voters([1, 2]).address(2, "local:2")).await.expect("served");
    raft.apply_once(Step::Sell).await.expect("served");
    let panic = AssertUnwindSafe(cluster.shutdown()).catch_unwind().await.expect_err("it reads a clock");
    assert!(panic.downcast_ref::<String>().is_some_and(|message| message.contains("Sell")));
}
