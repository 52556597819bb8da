//! In a supervised program, a panic fails its call, and nothing else.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use actix::Message;
use futures_util::future::join_all;
use raft_actor::handle::{DropTimerError, FaultCause};
use raft_actor::prelude::*;
use raft_actor::transport::LocalNetwork;
use raft_actor::{StopReason, WriteError};
use raft_test_support::wait::{eventually_async, wait_until};
use serde::{Deserialize, Serialize};

use crate::support::{Data, PATIENCE, refusal};
use raft_test_support::warnings::Warnings;

/// The amount at which the old build panics, after it has added it.
const UNLUCKY: u64 = 13;

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Message, Serialize, Deserialize)]
#[rtype(result = "u64")]
struct Add(u64);

/// Sets a timer for each amount.
#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "()")]
struct Later(Vec<u64>);

#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "u64")]
struct Sum;

#[derive(Clone, Default, Serialize, Deserialize)]
struct Purse {
    sum: u64,
    later: Timers<Add>,
    /// Stands for the build of this member.
    #[serde(skip)]
    is_corrected: bool,
}

impl Update<Add> for Purse {
    fn update(&mut self, Add(amount): Add, _: &mut ApplyContext<'_>) -> u64 {
        self.sum += amount;
        tracing::warn!("has added {amount}, which is {} % of the sum", 100 * amount / self.sum);
        assert!(self.is_corrected || amount != UNLUCKY, "a secret text");
        self.sum
    }
}

impl Update<Later> for Purse {
    fn update(&mut self, Later(amounts): Later, ctx: &mut ApplyContext<'_>) {
        amounts.into_iter().for_each(|amount| self.later.set(Add(amount), Duration::ZERO, ctx));
    }
}

impl Answer<Sum> for Purse {
    fn answer(&self, _: Sum, _: &QueryContext) -> u64 {
        self.sum
    }
}

replicated_actor!(Purse { commands { add: Add, later: Later } queries { sum: Sum } timers { later } });

/// Returns a cluster, and the number of its next starts that have the corrected build.
async fn start(data: &Data) -> (LocalCluster<Purse>, Arc<AtomicU64>) {
    let corrected = Arc::new(AtomicU64::new(0));
    let left = Arc::clone(&corrected);
    let takes_one = move || left.fetch_update(Ordering::Relaxed, Ordering::Relaxed, |left| left.checked_sub(1)).is_ok();
    let cluster = data
        .builder()
        .supervised()
        .start(move || Purse { is_corrected: takes_one(), ..Purse::default() })
        .await
        .expect("starts");
    (cluster, corrected)
}

fn alone() -> raft_actor::HostBuilder {
    RaftHost::builder()
        .node(1)
        .in_memory()
        .transport(LocalNetwork::default().transport(1))
        .peers([(1, "local:1")])
        .found_if_empty()
}

async fn sums(cluster: &LocalCluster<Purse>) -> Vec<u64> {
    join_all(cluster.running().map(async |raft| raft.with_timeout(PATIENCE).ask(Sum).await.expect("served"))).await
}

fn has_panicked<T>(result: &Result<T, WriteError>) -> bool {
    matches!(result, Err(error @ WriteError::Panicked { .. }) if !error.maybe_applied() && !error.to_string().contains("secret"))
}

#[actix_rt::test]
async fn call_fails_alone_at_each_node_and_stays_failed_under_a_corrected_build() {
    let data = Data::new();
    let (mut cluster, corrected) = start(&data).await;
    for raft in cluster.running().map(|raft| raft.with_timeout(PATIENCE)) {
        let results = join_all([1, UNLUCKY, 2, UNLUCKY, 3].map(|amount| raft.call(Add(amount)))).await;
        assert_eq!(Vec::from_iter(results.iter().map(has_panicked)), [false, true, false, true, false], "{results:?}");
        assert_eq!(results[1].as_ref().unwrap_err().http_status_and_name(), (500, "handler_panicked"));
    }
    assert_eq!(sums(&cluster).await, [18; 3]);
    wait_until(|| cluster.running().map(|raft| raft.status().handler_panics).sum::<u64>() >= 6).await;
    cluster.stop(3).await;
    assert!(has_panicked(&cluster.node(1).with_timeout(PATIENCE).call(Add(UNLUCKY)).await));
    corrected.store(3, Ordering::Relaxed);
    for node in [3, 2, 1] {
        cluster.restart(node).await.expect("starts");
    }
    assert_eq!(sums(&cluster).await, [18; 3]);
    assert_eq!(cluster.node(1).with_timeout(PATIENCE).call(Add(UNLUCKY)).await.expect("it is corrected"), 31);
    cluster.assert_same_state().await;
}

#[actix_rt::test]
async fn session_repeats_the_failure_and_a_key_stays_unused() {
    let data = Data::new();
    let (mut cluster, corrected) = start(&data).await;
    let command = || <Purse as raft_actor::messages::HandlesCommand<Add>>::wrap_command(Add(UNLUCKY));
    let raft = cluster.leader().await.with_timeout(PATIENCE);
    assert!(has_panicked(&raft.write_once("till", 1, command()).await));
    assert!(has_panicked(&raft.once(Some("bill")).call(Add(UNLUCKY)).await));
    corrected.store(3, Ordering::Relaxed);
    for node in 1..=3 {
        cluster.restart(node).await.expect("starts");
    }
    let raft = cluster.node(1).with_timeout(PATIENCE);
    assert!(has_panicked(&raft.write_once("till", 1, command()).await));
    assert_eq!(raft.once(Some("bill")).call(Add(UNLUCKY)).await.expect("it is corrected"), UNLUCKY);
}

#[actix_rt::test]
async fn members_that_panic_alone_keep_their_votes() {
    let data = Data::new();
    let (mut cluster, corrected) = start(&data).await;
    corrected.store(1, Ordering::Relaxed);
    cluster.restart(1).await.expect("starts");
    let one = cluster.node(1).with_timeout(PATIENCE);
    eventually_async("node 1 leads", async || one.transfer_leadership(Some(NodeId::new(1))).await.ok()).await;
    assert_eq!(one.call(Add(UNLUCKY)).await.expect("served"), UNLUCKY);
    for node in [2, 3] {
        refusal(cluster.node(node), FaultCause::Panicked).await;
        assert!(cluster.node(node).ask_local(Sum).await.is_err());
    }
    assert_eq!(one.call(Add(1)).await.expect("the others vote and store"), UNLUCKY + 1);
}

async fn failing_timer(cluster: &LocalCluster<Purse>) -> String {
    eventually_async("the leader names the timer", async || {
        cluster.running().find_map(|raft| raft.status().failing_timer.clone())
    })
    .await
}

#[actix_rt::test]
async fn timer_waits_with_later_ones_until_it_is_dropped_or_corrected() {
    let data = Data::new();
    let (mut cluster, corrected) = start(&data).await;
    let raft = cluster.leader().await.with_timeout(PATIENCE);
    raft.call(Later(vec![1, UNLUCKY, 2])).await.expect("served");
    assert!(failing_timer(&cluster).await.contains("Add in the field later"));
    assert_eq!(raft.call(Add(100)).await.expect("calls go on"), 101);
    let follower =
        cluster.running().find(|other| other.status().node_id != raft.status().node_id).expect("there are three");
    assert!(matches!(follower.admin().drop_failing_timer().await, Err(DropTimerError::NotLeader { .. })));
    failing_timer(&cluster).await;
    raft.admin().drop_failing_timer().await.expect("it is dropped");
    raft.ask_until(Sum, |sum| *sum == 103).await.expect("served");
    assert!(matches!(raft.admin().drop_failing_timer().await, Err(DropTimerError::NoneFails { .. })));

    raft.call(Later(vec![UNLUCKY, 4])).await.expect("served");
    failing_timer(&cluster).await;
    corrected.store(3, Ordering::Relaxed);
    for node in 1..=3 {
        cluster.restart(node).await.expect("starts");
    }
    eventually_async("both timers fire", async || (sums(&cluster).await == [120; 3]).then_some(())).await;
    cluster.assert_same_state().await;
}

#[actix_rt::test]
async fn log_names_the_panic_once_and_has_no_line_of_a_rehearsal() {
    let warnings = Warnings::default();
    let _subscribed = tracing::subscriber::set_default(warnings.clone());
    let builder = alone().placement(raft_actor::Placement::current_thread()).supervised();
    let raft = builder.start(Purse::default()).await.expect("starts").with_timeout(PATIENCE);
    for amount in [UNLUCKY, 1, UNLUCKY] {
        assert_eq!(has_panicked(&raft.call(Add(amount)).await), amount == UNLUCKY);
    }
    let lines = warnings.0.lock().unwrap().clone();
    let with = |text: &str| Vec::from_iter(lines.iter().filter(|line| line.contains(text)));
    assert_eq!((with("has added").len(), with("has panicked").len()), (1, 1), "{lines:?}");
    assert!(
        ["the command add of", "Purse", "panics.rs:", "a secret text"]
            .iter()
            .all(|part| with("has panicked")[0].contains(part)),
        "{lines:?}"
    );
}

#[actix_rt::test]
async fn panic_in_the_arguments_of_a_log_line_fails_its_call() {
    let _subscribed = tracing::subscriber::set_default(Warnings::default());
    let builder = alone().placement(raft_actor::Placement::current_thread()).supervised();
    let raft = builder.start(Purse::default()).await.expect("starts").with_timeout(PATIENCE);
    assert!(has_panicked(&raft.call(Add(0)).await));
    assert_eq!(raft.call(Add(1)).await.expect("served"), 1);
}

#[actix_rt::test]
async fn program_that_is_not_supervised_stops() {
    let raft = alone().start(Purse::default()).await.expect("starts");
    assert!(raft.with_timeout(PATIENCE).call(Add(UNLUCKY)).await.is_err());
    assert!(matches!(raft.stopped().await, StopReason::ApplyPanicked { .. }));
}

#[derive(Clone, Default, Serialize, Deserialize)]
struct Shared(Arc<Mutex<u64>>);

impl StateMachine for Shared {
    type Command = u64;
    type Response = ();
    type Query = ();
    type Answer = ();

    fn apply(&mut self, _: &mut ApplyContext<'_>, amount: u64) {
        *self.0.lock().unwrap() += amount;
    }

    fn query(&self, (): ()) {}
}

#[actix_rt::test]
async fn state_whose_clones_share_data_is_refused() {
    let raft = alone().supervised().start(Shared::default()).await.expect("starts");
    let error = raft.with_timeout(PATIENCE).write(1).await.expect_err("it would add twice");
    assert!(!error.maybe_applied() && format!("{error:?}").contains("shares data"), "{error}");
}

/// Counts commands. The first attempt of `true` blocks its thread until the test lets go of [`GATE`].
#[derive(Clone, Default, Serialize, Deserialize)]
struct Blocking(u64);

static GATE: Mutex<Option<std::sync::mpsc::Receiver<()>>> = Mutex::new(None);

impl StateMachine for Blocking {
    type Command = bool;
    type Response = u64;
    type Query = ();
    type Answer = ();

    fn apply(&mut self, _: &mut ApplyContext<'_>, blocks: bool) -> u64 {
        let gate = GATE.lock().unwrap().take_if(|_| blocks);
        gate.iter().for_each(|gate| _ = gate.recv());
        self.0 += 1;
        self.0
    }

    fn query(&self, (): ()) {}
}

#[actix_rt::test]
async fn call_that_has_timed_out_in_its_rehearsal_does_not_reach_the_next_leader() {
    let network = LocalNetwork::default();
    let peers = [(1, "local:1"), (2, "local:2")];
    let node = |id: u64| {
        RaftHost::builder()
            .node(id)
            .in_memory()
            .transport(network.transport(id))
            .peers(peers)
            .found_if_empty()
            .supervised()
    };
    // The leader must not change by itself while the caller waits.
    let settings = || raft_actor::consensus::Settings { election_timeout_ms_min: 4_000, ..Default::default() };
    let [one, two] = [1, 2].map(|id| node(id).settings(settings()).start(Blocking::default()));
    let (one, two) = futures_util::future::try_join(one, two).await.expect("they start");
    let (_opens, gate) = std::sync::mpsc::channel();
    *GATE.lock().unwrap() = Some(gate);
    assert_eq!(one.with_timeout(PATIENCE).apply_once(false).await.expect("served"), 1);
    wait_until(|| one.status().revision >= raft_actor::revision::SUPERVISION).await;
    eventually_async("node 1 leads", async || one.transfer_leadership(Some(NodeId::new(1))).await.ok()).await;
    assert!(one.with_timeout(Duration::from_secs(1)).write(true).await.is_err());
    eventually_async("node 2 leads", async || one.transfer_leadership(Some(NodeId::new(2))).await.ok()).await;
    for count in 2..10 {
        assert_eq!(two.with_timeout(PATIENCE).apply_once(false).await.expect("served"), count);
    }
}

/// Its timer always panics. The second attempt first blocks its thread until the test lets go of [`TIMER_GATE`].
#[replicated]
#[derive(Default)]
struct Bell {
    rings: Timers<bell::Ring>,
}

/// Tells the test that the handler runs, and lets the handler wait for the test.
static TIMER_GATE: Mutex<Option<(tokio::sync::oneshot::Sender<()>, std::sync::mpsc::Receiver<()>)>> = Mutex::new(None);

#[handlers]
impl Bell {
    fn set(&mut self, ctx: &mut ApplyContext<'_>) {
        self.rings.set(bell::Ring, Duration::ZERO, ctx);
    }

    fn ring(&mut self) {
        let gate = TIMER_GATE.lock().unwrap().take();
        if let Some((runs, gate)) = gate {
            runs.send(()).expect("the test waits");
            _ = gate.recv();
        }
        panic!("the bell is cracked");
    }
}

#[actix_rt::test]
async fn timer_is_dropped_although_the_order_comes_during_its_rehearsal() {
    let raft = alone().start(Bell::default()).await.expect("starts").with_timeout(PATIENCE);
    raft.set().await.expect("served");
    wait_until(|| raft.status().failing_timer.is_some()).await;
    let (runs, is_running) = tokio::sync::oneshot::channel();
    let (opens, gate) = std::sync::mpsc::channel();
    *TIMER_GATE.lock().unwrap() = Some((runs, gate));
    is_running.await.expect("the timer is tried again");
    let admin = raft.admin();
    let orders = [admin.drop_failing_timer(), admin.drop_failing_timer()].map(Box::pin);
    // The node refuses one order because it has the other.
    let (refused, _, waiting) = futures_util::future::select_all(orders).await;
    assert!(matches!(refused, Err(DropTimerError::Unknown { .. })), "{refused:?}");
    drop(opens);
    assert!(matches!(join_all(waiting).await[..], [Ok(_)]));
}

/// Stands for a large state.
#[derive(Default, Serialize, Deserialize)]
struct Vault(u64);

impl Clone for Vault {
    fn clone(&self) -> Self {
        std::thread::sleep(Duration::from_millis(100));
        Self(self.0)
    }
}

impl Update<Add> for Vault {
    fn update(&mut self, Add(amount): Add, _: &mut ApplyContext<'_>) -> u64 {
        self.0 += amount;
        assert_ne!(amount, UNLUCKY);
        // Only a half changed fork gets here with such a sum.
        assert!(amount != 1_000 || self.0 == 1_200);
        self.0
    }
}

replicated_actor!(Vault { commands { add: Add } queries {} });

#[actix_rt::test]
async fn burst_of_panics_in_a_large_state_is_refused_and_other_calls_go_on() {
    let raft = alone().supervised().start(Vault::default()).await.expect("starts").with_timeout(PATIENCE);
    let command = |amount| <Vault as raft_actor::messages::HandlesCommand<Add>>::wrap_command(Add(amount));
    let burst = join_all([UNLUCKY, 1].repeat(200).into_iter().map(|amount| raft.call(Add(amount))));
    let (results, suspect) = futures_util::future::join(burst, raft.write_once("till", 1, command(1_000))).await;
    let is_refused = |result: &Result<u64, WriteError>| matches!(result, Err(WriteError::Overloaded { .. }));
    assert!(has_panicked(&results[0]) && results.iter().any(is_refused), "{results:?}");
    for (sum, pair) in (1..).zip(results.chunks(2)) {
        assert!((has_panicked(&pair[0]) || is_refused(&pair[0])) && pair[1].as_ref().ok() == Some(&sum), "{pair:?}");
    }
    assert!(!has_panicked(&suspect));
    assert!(raft.write_once("till", 1, command(1_000)).await.is_ok(), "no session remembers a refusal");
    assert_eq!(raft.call(Add(0)).await.expect("served"), 1_200);
}
