//! A new build never changes the past.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use raft_actor::handle::{FaultCause, RepairError, RepairOptions};
use raft_actor::{DesiredMembership, LocalCluster, RaftClient, ReadError, WriteError};
use raft_test_support::wait::{eventually_async, wait_until};

use crate::support::{Data, PATIENCE, Till, pay_ten, refusal, sums};

/// Returns the data of a cluster that has crashed with the sum 990.
async fn crashed() -> Data {
    let data = Data::new();
    let old = data.start::<Till<1>>().await;
    assert_eq!(pay_ten(&old).await, 990);
    data.crash_after_check(old).await
}

async fn add_node_4<S: crate::support::AnyTill>(cluster: &mut LocalCluster<S>) {
    cluster.join(4).await.expect("starts");
    let wanted = DesiredMembership::of_voters([1, 2, 3, 4]).address(4, "local:4");
    cluster.node(1).with_timeout(PATIENCE).change_membership(wanted).await.expect("served");
}

#[actix_rt::test]
async fn changed_default_changes_nothing_after_a_crash_or_on_a_new_member() {
    let data = Data::new();
    let old = data.builder().check_state_every(Duration::ZERO).start(Till::<1, 7>::default).await.expect("starts");
    assert_eq!(pay_ten(&old).await, 997);
    let data = data.crash(old).await;
    let mut new = data.start::<Till<1, 500>>().await;
    add_node_4(&mut new).await;
    assert_eq!(sums(&new).await, [(997, false); 4]);
}

#[actix_rt::test]
async fn changed_rule_acts_on_new_commands_only_after_a_clean_stop() {
    let data = Data::new();
    let old = data.start::<Till<1>>().await;
    assert_eq!(pay_ten(&old).await, 990);
    old.shutdown().await;

    let mut new = data.start::<Till<5>>().await;
    assert_eq!(sums(&new).await, [(990, false); 3]);
    assert_eq!(new.node(1).with_timeout(PATIENCE).apply_once(100).await.expect("served"), 1_085);
    let is_compacted = async || new.running().all(|raft| raft.status().first_log_index.get() > 10).then_some(());
    eventually_async("no log has the old commands", is_compacted).await;
    add_node_4(&mut new).await;
    new.restart(2).await.expect("starts");
    assert_eq!(sums(&new).await, [(1_085, false); 4]);
    new.assert_same_state().await;
}

#[actix_rt::test]
async fn retry_gets_the_response_of_the_old_rule() {
    let data = Data::new();
    let old = data.start::<Till<1>>().await;
    assert_eq!(old.node(1).with_timeout(PATIENCE).once(Some("bill 7")).apply_once(100).await.expect("served"), 99);
    old.shutdown().await;
    let new = data.start::<Till<5>>().await;
    assert_eq!(new.node(1).with_timeout(PATIENCE).once(Some("bill 7")).apply_once(100).await.expect("served"), 99);
}

#[actix_rt::test]
async fn changed_rule_after_a_crash_serves_nothing_and_the_old_build_finds_its_data() {
    let data = crashed().await;
    let files = data.state_files(1);
    let new = data.builder().snapshot_every(2).log_tail(0).start(Till::<5>::default).await.expect("starts");
    for raft in new.running() {
        let reason = refusal(raft, FaultCause::ReplayDiffers).await.reason;
        assert!(
            reason.contains("the replay of entries 1 to ") && reason.contains("Start the earlier build"),
            "{reason}"
        );
        assert!(matches!(raft.read(()).await, Err(ReadError::CannotApply { .. })));
        assert!(matches!(raft.read_local(()).await, Err(ReadError::CannotApply { .. })));
        assert!(raft.admin().backup_local().await.is_err());
    }
    wait_until(|| new.running().all(|raft| raft.status().role != raft_actor::Role::Leader)).await;
    // A member may still lead to pass on its log. A write that is with it at the deadline has an unknown outcome.
    let write =
        async || new.node(1).with_timeout(Duration::from_secs(2)).write(100).await.expect_err("no member can apply it");
    let error =
        eventually_async("the elections end", async || Some(write().await).filter(|error| !error.maybe_applied()))
            .await;
    assert!(matches!(error, WriteError::CannotApply { .. }), "{error:?}");
    assert!(error.to_string().contains("no member that can apply the log leads"), "{error}");
    let repaired = new.node(1).admin().repair(2, RepairOptions::default().force(true)).await;
    assert!(matches!(repaired, Err(RepairError::Refused { .. })), "{repaired:?}");
    new.shutdown().await;

    assert_eq!(
        data.state_files(1).iter().filter(|file| !file.0.contains("apply-limit")).collect::<Vec<_>>(),
        Vec::from_iter(&files)
    );
    assert_eq!(sums(&data.start::<Till<1>>().await).await, [(990, true); 3]);
}

/// The fee is larger than the old payments, so their replay panics.
type Greedy = Till<500>;

#[actix_rt::test]
async fn rule_that_panics_at_an_old_command_acts_on_new_ones_after_a_clean_stop() {
    let data = Data::new();
    let old = data.start::<Till<1>>().await;
    assert_eq!(old.node(1).with_timeout(PATIENCE).once(Some("bill 7")).apply_once(100).await.expect("served"), 99);
    assert_eq!(pay_ten(&old).await, 1_089);
    sums(&old).await;
    old.shutdown().await;
    let mut new = data.start::<Greedy>().await;
    assert_eq!(new.node(1).with_timeout(PATIENCE).once(Some("bill 7")).apply_once(100).await.expect("served"), 99);
    assert_eq!(new.node(1).with_timeout(PATIENCE).apply_once(600).await.expect("served"), 1_189);
    new.restart(2).await.expect("starts");
    assert_eq!(sums(&new).await, [(1_189, false); 3]);
    new.assert_same_state().await;
}

#[actix_rt::test]
async fn rule_that_panics_at_an_old_command_serves_nothing_after_a_crash() {
    let data = crashed().await;
    let new = data.start::<Greedy>().await;
    for raft in new.running() {
        let reason = refusal(raft, FaultCause::ReplayDiffers).await.reason;
        assert_eq!(refusal(raft, FaultCause::ReplayDiffers).await.remedy(), None);
        assert!(
            reason.contains("apply has panicked: the fee") && reason.contains("Start the earlier build"),
            "{reason}"
        );
    }
    new.shutdown().await;
    assert_eq!(sums(&data.start::<Till<1>>().await).await, [(990, true); 3]);
}

#[actix_rt::test]
async fn operator_accepts_the_new_results_by_the_name_of_the_old_build() {
    let data = crashed().await;
    let wrong_name = data.builder().accept_replay("12345678").start(Till::<5>::default).await.expect("starts");
    let reason = refusal(wrong_name.node(1), FaultCause::ReplayDiffers).await.reason;
    let remedy = refusal(wrong_name.node(1), FaultCause::ReplayDiffers).await.remedy();
    assert_eq!(remedy, Some(raft_actor::internal::Remedy::AcceptReplay));
    wrong_name.shutdown().await;
    let name = &reason.split_once("accept_replay to ").expect("the message names the build").1[..8];

    let accepting = data.builder().accept_replay(name).start(Till::<5>::default).await.expect("starts");
    assert_eq!(sums(&accepting).await, [(950, true); 3]);
    accepting.shutdown().await;
    assert_eq!(sums(&data.start::<Till<5>>().await).await, [(950, true); 3], "the option is needed once");
}

#[actix_rt::test]
async fn new_member_does_not_replay_the_tail_of_an_earlier_builds_snapshot() {
    let data = Data::new();
    let old = data.start::<Till<1>>().await;
    pay_ten(&old).await;
    sums(&old).await;
    for raft in old.running() {
        raft.with_timeout(PATIENCE).snapshot().await.expect("it is taken");
    }
    let data = data.crash_after_check(old).await;
    let mut new = data.start::<Till<5>>().await;
    add_node_4(&mut new).await;
    assert_eq!(sums(&new).await, [(990, false); 4]);
}

#[actix_rt::test]
async fn member_that_catches_up_past_old_checks_is_checked() {
    let data = Data::new();
    let mut old = data.start::<Till<0>>().await;
    sums(&old).await;
    old.stop(3).await;
    pay_ten(&old).await;
    let data = data.crash_after_check(old).await;
    let started = AtomicU64::new(0);
    // Only the third member has a flaw.
    let till = move || Till::with_flaw(Arc::new(AtomicU64::new(started.fetch_add(1, Ordering::Relaxed) / 2)));
    let new = data.builder().start(till).await.expect("starts");
    refusal(new.node(3), FaultCause::Diverged).await;
}
