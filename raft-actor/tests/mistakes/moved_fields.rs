//! A build does not serve after it has lost stored values, and other changes of fields halt nothing.

use std::time::Duration;

use raft_actor::handle::FaultCause;
use raft_actor::internal::Remedy;
use raft_actor::transport::LocalNetwork;
use raft_actor::{LocalCluster, RaftClient, RaftHandle, RaftHost, ReadError, Role};
use raft_test_support::wait::wait_until;
use serde::{Deserialize, Serialize};

use crate::rooms::{Fields, Room, fields, remove_stop_states, start};
use crate::support::{AnyTill, Data, PATIENCE, pay_ten, refusal, sums};

#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(default)]
struct Bank {
    chips: u64,
}

#[derive(Clone, Default, Serialize, Deserialize)]
struct Last {
    last: u64,
}

#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
enum Status {
    #[default]
    Open,
}

fn is_open(status: &Status) -> bool {
    *status == Status::Open
}

fields!(Old { chips: u64, last: u64 } |room, cents| { room.chips += cents; room.last = cents } => room.chips);
fields!(Moved { bank: Bank, last: u64 } |room, cents| { room.bank.chips += cents; room.last = cents } => room.bank.chips);
fields!(MovedWithFee { bank: Bank, last: u64 } |room, cents| { room.bank.chips += cents; room.last = cents - 1 } => room.last);
fields!(Flat { bank: Bank, #[serde(flatten)] rest: Last } |room, cents| { room.bank.chips += cents; room.rest.last = cents } => room.bank.chips);
fields!(LastRenamed { chips: u64, latest: u64 } |room, cents| { room.chips += cents; room.latest = cents } => room.latest);
fields!(Aliased { #[serde(alias = "chips")] tokens: u64, last: u64 } |room, cents| { room.tokens += cents; room.last = cents } => room.tokens);
fields!(Renamed { tokens: u64, last: u64 } |room, cents| { room.tokens += cents; room.last = cents } => room.tokens);
fields!(Removed { last: u64 } |room, cents| { room.last = cents } => room.last);
fields!(Added { chips: u64, last: u64, budget: u64, status: Status } |room, cents| { room.chips += cents; room.last = cents } => room.chips);
fields!(Replaced { last: u64, budget: u64 } |room, cents| { room.last = cents } => room.last);
fields!(Optional { chips: u64, last: u64, budget: Option<u64>, status: Status, note: String } |room, cents| {
    room.chips += cents;
    room.last = cents
} => room.budget.map_or(0, |_| room.chips));
fields!(Slim { chips: u64, last: u64, budget: u64, #[serde(skip_serializing_if = "is_open")] status: Status } |room, cents| {
    room.chips += cents;
    room.last = cents
} => room.chips);

async fn take_snapshots<S: AnyTill>(cluster: &LocalCluster<S>) {
    sums(cluster).await;
    for raft in cluster.running() {
        raft.with_timeout(PATIENCE).snapshot().await.expect("it is taken");
    }
}

/// Returns the data of a stopped cluster whose snapshots have 1 000 chips. A `later` payment follows them.
async fn with_snapshots(later: Option<u64>) -> Data {
    let data = Data::new();
    let old = start::<Old>(data.builder()).await;
    pay_ten(&old).await;
    take_snapshots(&old).await;
    if let Some(cents) = later {
        old.node(1).with_timeout(PATIENCE).apply_once(cents).await.expect("served");
        sums(&old).await;
    }
    old.shutdown().await;
    data
}

fn remove_records(data: &Data) {
    for node in 1..=3 {
        drop(std::fs::remove_file(data.of_node(node).join("snapshots/1/written-state-record.tmp")));
    }
}

fn snapshots(data: &Data) -> Vec<(String, Vec<u8>)> {
    let files = (1..=3).flat_map(|node| data.state_files(node));
    files.filter(|(name, _)| !name.starts_with("written-")).collect()
}

async fn assert_serves<F: Fields>(data: &Data, wanted: u64) {
    let cluster = start::<F>(data.builder()).await;
    assert_eq!(Vec::from_iter(sums(&cluster).await.into_iter().map(|(shown, _)| shown)), [wanted; 3]);
    cluster.shutdown().await;
}

/// Returns the name that accepts the loss.
async fn assert_halts<S: AnyTill>(raft: &RaftHandle<S>) -> String {
    let entry = refusal(raft, FaultCause::ReplayDiffers).await;
    assert!(entry.reason.contains("field `chips`"), "{}", entry.reason);
    assert_eq!(entry.remedy(), Some(Remedy::AcceptLoss));
    assert!(matches!(raft.read_local(()).await, Err(ReadError::CannotApply { .. })));
    entry.reason.split_once("accept_replay to ").expect("it has the name").1[..8].to_owned()
}

async fn assert_refused<F: Fields>(data: &Data) -> String {
    let before = snapshots(data);
    let cluster = start::<F>(data.builder().snapshot_every(1).log_tail(0)).await;
    let mut name = String::new();
    for raft in cluster.running() {
        // No read sees the loaded snapshot before the replay is checked either.
        assert!(raft.with_timeout(Duration::from_millis(50)).read_local(()).await.is_err());
        name = assert_halts(raft).await;
    }
    cluster.shutdown().await;
    assert_eq!(snapshots(data), before);
    name
}

#[actix_rt::test]
async fn moved_field_halts_and_the_earlier_build_finds_its_data() {
    for later in [None, Some(5)] {
        let data = with_snapshots(later).await;
        assert_refused::<Moved>(&data).await;
        assert_refused::<Flat>(&data).await;
        remove_stop_states(&data);
        assert_refused::<Moved>(&data).await;
        remove_records(&data);
        assert_refused::<Moved>(&data).await;
        assert_refused::<Flat>(&data).await;
        assert_serves::<Old>(&data, 1_000 + later.unwrap_or(0)).await;
    }
}

#[actix_rt::test]
async fn operator_accepts_a_loss_once() {
    for has_records in [true, false] {
        let data = with_snapshots(Some(5)).await;
        if !has_records {
            remove_records(&data);
        }
        let before = snapshots(&data);
        let name = assert_refused::<Moved>(&data).await;
        let accepting = start::<Moved>(data.builder().accept_replay(&name)).await;
        assert_eq!(sums(&accepting).await, [(5, false); 3]);
        wait_until(|| snapshots(&data).iter().all(|file| !before.contains(file))).await;
        accepting.shutdown().await;
        assert_serves::<Moved>(&data, 5).await;
    }
}

#[actix_rt::test]
async fn accepted_loss_keeps_the_other_results_of_a_clean_stop() {
    let data = with_snapshots(Some(5)).await;
    let loss = assert_refused::<MovedWithFee>(&data).await;
    let accepting = start::<MovedWithFee>(data.builder().accept_replay(&loss)).await;
    assert_eq!(sums(&accepting).await, [(5, false); 3]);
    accepting.shutdown().await;
    assert_serves::<MovedWithFee>(&data, 5).await;
}

#[actix_rt::test]
async fn loss_and_changed_replay_are_accepted_separately() {
    let data = with_snapshots(Some(5)).await;
    remove_stop_states(&data);
    let before = snapshots(&data);
    let loss = assert_refused::<MovedWithFee>(&data).await;

    let only_loss = start::<MovedWithFee>(data.builder().accept_replay(&loss)).await;
    let mut both = String::new();
    for raft in only_loss.running() {
        let entry = refusal(raft, FaultCause::ReplayDiffers).await;
        assert_eq!(entry.remedy(), Some(Remedy::AcceptReplay), "{}", entry.reason);
        let (_, rest) = entry.reason.split_once("accept_replay to ").expect("it has the names");
        rest.split_once(';').expect("a link follows").0.clone_into(&mut both);
    }
    only_loss.shutdown().await;

    let (replay, _) = both.split_once(',').expect("it has two names");
    let only_replay = start::<MovedWithFee>(data.builder().accept_replay(replay)).await;
    for raft in only_replay.running() {
        assert_halts(raft).await;
    }
    only_replay.shutdown().await;
    assert_eq!(snapshots(&data), before);

    assert_eq!(sums(&start::<MovedWithFee>(data.builder().accept_replay(&both)).await).await, [(4, false); 3]);
}

/// A halted member stores the build of each leader that it meets.
#[actix_rt::test]
async fn halted_member_that_meets_a_leader_does_not_keep_an_accepted_loss() {
    let data = with_snapshots(Some(5)).await;
    remove_stop_states(&data);
    let network = LocalNetwork::default();
    let start = async |id: u64, accepted: &str| {
        let host = RaftHost::builder()
            .allow_mixed_builds()
            .node(id)
            .data_dir(data.of_node(id))
            .transport(network.transport(id));
        let host = host.peers((1..=3_u64).map(|peer| (peer, format!("local:{peer}")))).found_if_empty().executable(7);
        host.cluster("local").accept_replay(accepted).start(Room::new(MovedWithFee::default())).await.expect("starts")
    };
    let record = || data.state_files(1).into_iter().find(|(name, _)| name.contains("state-record"));
    let before = record();
    let second = start(2, "nothing").await;
    let first = start(1, "nothing").await;
    let loss = assert_halts(&first).await;
    first.shutdown().await;
    let first = start(1, &loss).await;
    let reason = refusal(&first, FaultCause::ReplayDiffers).await.reason;
    let (_, rest) = reason.split_once("accept_replay to ").expect("it has the names");
    let (both, _) = rest.split_once(';').expect("a link follows");

    let third = start(3, both).await;
    wait_until(|| third.status().role == Role::Leader && first.status().leader_id.is_some()).await;
    first.shutdown().await;
    assert_eq!(record(), before, "the earlier build has to find its record");
    let (replay, _) = both.split_once(',').expect("it has two names");
    let first = start(1, replay).await;
    let reason = refusal(&first, FaultCause::ReplayDiffers).await.reason;
    assert!(reason.contains("field `chips`"), "{reason}");
    second.shutdown().await;
}

#[actix_rt::test]
async fn rename_whose_values_the_replay_rebuilds_halts_nothing() {
    let data = Data::new();
    let old = start::<Old>(data.builder()).await;
    take_snapshots(&old).await;
    pay_ten(&old).await;
    sums(&old).await;
    old.shutdown().await;
    assert_serves::<Moved>(&data, 1_000).await;

    let overwritten = with_snapshots(Some(5)).await;
    remove_stop_states(&overwritten);
    assert_serves::<LastRenamed>(&overwritten, 5).await;
}

#[actix_rt::test]
async fn removing_and_adding_in_separate_releases_halts_nothing() {
    let data = with_snapshots(None).await;
    assert_refused::<Replaced>(&data).await;
    assert_serves::<Removed>(&data, 100).await;
    assert_serves::<Replaced>(&data, 100).await;
    assert_serves::<Removed>(&data, 100).await;

    let data = with_snapshots(Some(5)).await;
    assert_serves::<Added>(&data, 1_005).await;
    assert_serves::<Replaced>(&data, 5).await;
}

#[actix_rt::test]
async fn build_without_the_alias_halts_while_the_snapshot_has_the_old_name() {
    let data = with_snapshots(None).await;
    let aliased = start::<Aliased>(data.builder()).await;
    assert_eq!(sums(&aliased).await, [(1_000, false); 3]);
    let data = data.crash(aliased).await;
    remove_stop_states(&data);
    let renamed = start::<Renamed>(data.builder()).await;
    for raft in renamed.running() {
        refusal(raft, FaultCause::ReplayDiffers).await;
    }
    renamed.shutdown().await;
    assert_serves::<Aliased>(&data, 1_000).await;
}

#[actix_rt::test]
async fn loss_in_a_received_snapshot_outlives_a_restart() {
    let data = Data::new();
    let network = LocalNetwork::default();
    let host = |id: u64| {
        let peers = (1..=3_u64).map(|peer| (peer, format!("local:{peer}")));
        RaftHost::builder()
            .allow_mixed_builds()
            .node(id)
            .data_dir(data.of_node(id))
            .transport(network.transport(id))
            .peers(peers)
            .found_if_empty()
            .log_tail(0)
    };
    let founders = (1..=3).map(|id| host(id).start(Room::new(Old::default())));
    let mut old = futures_util::future::try_join_all(founders).await.expect("they start");
    let third = old.remove(2);
    third.with_timeout(PATIENCE).read(()).await.expect("served");
    third.shutdown().await;
    old[0].with_timeout(PATIENCE).apply_once(100).await.expect("served");
    // A leader keeps the entries of a follower for a while, so only their restart leaves none.
    for (id, raft) in (1..).zip(&mut old) {
        raft.with_timeout(PATIENCE).read(()).await.expect("served");
        raft.with_timeout(PATIENCE).snapshot().await.expect("it is taken");
        raft.shutdown().await;
        *raft = host(id).executable(7).start(Room::new(Old::default())).await.expect("starts");
        wait_until(|| raft.status().first_log_index > raft.status().snapshot_index).await;
    }
    for _ in 0..2 {
        let moved = host(3).start(Room::new(Moved::default())).await.expect("starts");
        assert_halts(&moved).await;
        moved.shutdown().await;
    }
    let earlier = host(3).start(Room::new(Old::default())).await.expect("starts");
    assert_eq!(earlier.with_timeout(PATIENCE).read(()).await.expect("served").0, 100);
}

#[actix_rt::test]
async fn number_that_becomes_an_option_is_the_same_with_and_without_a_snapshot() {
    let data = Data::new();
    let old = start::<Added>(data.builder()).await;
    pay_ten(&old).await;
    sums(&old).await;
    old.node(1).with_timeout(PATIENCE).snapshot().await.expect("it is taken");
    old.shutdown().await;
    remove_stop_states(&data);
    let new = start::<Optional>(data.builder()).await;
    assert_eq!(sums(&new).await, [(1_000, false); 3]);
    new.assert_same_state().await;
}

#[actix_rt::test]
async fn new_skip_serializing_if_halts_nothing_after_a_crash_or_in_a_rollback() {
    let data = Data::new();
    let old = start::<Added>(data.builder()).await;
    pay_ten(&old).await;
    sums(&old).await;
    old.shutdown().await;
    remove_stop_states(&data);
    let new = start::<Slim>(data.builder()).await;
    assert_eq!(sums(&new).await, [(1_000, true); 3]);
    new.shutdown().await;
    remove_stop_states(&data);
    assert_eq!(sums(&start::<Added>(data.builder()).await).await, [(1_000, true); 3]);
}

#[actix_rt::test]
async fn moved_field_with_a_value_of_the_constructor_halts_without_a_snapshot() {
    let data = Data::new();
    let with_chips = || Room::new(Old { chips: 100, last: 0 });
    let old = data.builder().start(with_chips).await.expect("starts");
    pay_ten(&old).await;
    sums(&old).await;
    old.shutdown().await;
    let moved = start::<Moved>(data.builder()).await;
    assert_halts(moved.node(1)).await;
    moved.shutdown().await;
    let earlier = data.builder().start(with_chips).await.expect("starts");
    assert_eq!(sums(&earlier).await[0].0, 1_100);
}

/// Has two fields that a load resets, and a digest without them.
#[derive(Clone, Default, Serialize, Deserialize)]
struct Counting {
    chips: u64,
    #[serde(skip_deserializing)]
    payments_since_start: u64,
    #[serde(skip_deserializing, skip_serializing_if = "Option::is_none")]
    last_since_start: Option<u64>,
}

impl raft_actor::StateMachine for Counting {
    type Command = u64;
    type Response = u64;
    type Query = ();
    type Answer = (u64, bool);

    fn apply(&mut self, _: &mut raft_actor::ApplyContext<'_>, cents: u64) -> u64 {
        self.chips += cents;
        self.payments_since_start += 1;
        self.last_since_start = Some(cents);
        self.chips
    }

    fn query(&self, (): ()) -> (u64, bool) {
        (self.chips, true)
    }

    fn digest(&self) -> Option<raft_actor::state_machine::Digest> {
        Some(raft_actor::state_machine::Digest::of(self.chips))
    }

    fn checks_snapshots() -> bool {
        false
    }
}

#[actix_rt::test]
async fn write_only_fields_halt_no_member() {
    let data = Data::new();
    for starts in 0..3 {
        let cluster = data.builder().start(Counting::default).await.expect("starts");
        assert_eq!(Vec::from_iter(sums(&cluster).await.into_iter().map(|(shown, _)| shown)), [1_000 * starts; 3]);
        pay_ten(&cluster).await;
        take_snapshots(&cluster).await;
        cluster.shutdown().await;
    }
}
