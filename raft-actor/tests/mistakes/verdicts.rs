//! Only one state serves after a check. Node 1 leads at first, and each payment is one of 100 cents.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use raft_actor::handle::{FaultCause, RepairError, RepairOptions};
use raft_actor::{DesiredMembership, HostBuilder, MembershipError, ReadError, Role};
use raft_test_support::wait::{eventually_async, wait_until};

use crate::site::{Build, Node, Site, host};
use crate::support::{Data, PATIENCE, Till};

/// Pays once, while the nodes add these amounts by mistake.
async fn pay_with(site: &Site, flaws: &[Arc<AtomicU64>; 3], amounts: [u64; 3]) -> u64 {
    flaws.iter().zip(amounts).for_each(|(flaw, amount)| flaw.store(amount, Ordering::Relaxed));
    let told = site.pay(1, 1).await;
    for id in site.nodes.keys() {
        site.sum(*id).await;
    }
    flaws.iter().for_each(|flaw| flaw.store(0, Ordering::Relaxed));
    told
}

async fn diverged(amounts: [u64; 3]) -> Site {
    let (site, flaws) = Site::unchecked().await;
    assert_eq!(pay_with(&site, &flaws, amounts).await, 100 + amounts[0]);
    site
}

async fn assert_refuses(site: &Site, id: u64, words: &str) {
    site.await_refusal(id, FaultCause::Diverged, words).await;
    assert!(matches!(site.handle(id).read(()).await, Err(ReadError::CannotApply { .. })));
    assert!(matches!(site.handle(id).read_local(()).await, Err(ReadError::CannotApply { .. })));
}

fn forced() -> RepairOptions {
    RepairOptions::default().force(true)
}

#[actix_rt::test]
async fn majority_with_the_leader_stops_the_others() {
    let site = diverged([0, 0, 3]).await;
    site.check(1, 3).await;
    assert_refuses(&site, 3, "raftctl repair --from 1,").await;
    assert_eq!(site.pay(3, 1).await, 200);
    assert_eq!(site.sums([1, 2]).await, [200; 2]);
}

#[actix_rt::test]
async fn without_a_majority_the_leader_answers_for_all() {
    let mut site = diverged([1, 2, 3]).await;
    site.check(1, 3).await;
    for id in [2, 3] {
        site.await_refusal(id, FaultCause::Diverged, "the others pass their requests on").await;
        assert_eq!(site.handle(id).read_local(()).await.expect("the leader answers").0, 101);
    }
    assert_eq!(site.pay(2, 1).await, 201);
    assert_eq!(site.sums([1, 2, 3]).await, [201; 3]);

    // Both replays are right, so the followers agree against the leader. That must not undo the verdict.
    for id in [2, 3] {
        site.run_unchecked(id, 1).await;
    }
    site.check(1, 3).await;
    site.check(1, 3).await;
    assert_eq!(site.sums([1, 2, 3]).await, [201; 3]);
    let check = site.admin(1).check_state().await.expect("served");
    assert!(check.majority.is_empty() && check.diverged.contains(&2.into()), "{check:?}");

    let against = site.admin(1).repair(2, RepairOptions::default()).await;
    assert!(matches!(against, Err(RepairError::NeedsForce { .. })), "{against:?}");
    site.admin(2).repair(1, RepairOptions::default()).await.expect("the advice needs no force");
    site.let_lead(3).await;
    assert_eq!(site.sums([1, 2, 3]).await, [201; 3]);
}

#[actix_rt::test]
async fn only_state_that_serves_outlasts_a_crash() {
    let mut site = diverged([1, 2, 3]).await;
    site.check(1, 3).await;
    site.await_refusal(2, FaultCause::Diverged, "pass their requests on").await;
    wait_until(|| site.admin(1).status().snapshot_index.get() > 0).await;
    site.kill(1).await;
    site.run_unchecked(1, 1).await;
    assert_eq!(site.sums([1, 2, 3]).await, [101; 3]);
}

/// Node 3 has kept this result in a snapshot, and is down. A check of the other two has stopped node 2, which adds 2.
async fn with_absent_voter(amount: u64) -> Site {
    let mut site = diverged([0, 2, amount]).await;
    site.admin(3).snapshot().await.expect("it is taken");
    site.stop(3).await;
    site.check(1, 2).await;
    assert_refuses(&site, 2, "a later check decides").await;
    assert_eq!(site.sum(1).await, 100);
    site
}

#[actix_rt::test]
async fn verdict_binds_a_member_that_was_absent_and_is_elected_later() {
    let mut site = with_absent_voter(3).await;
    site.stop(1).await;
    site.run_unchecked(3, 1).await;
    let read = site.handle(3).read(()).await;
    assert!(matches!(read, Err(ReadError::CannotApply { .. })), "{read:?}");

    site.run_unchecked(1, 1).await;
    assert_eq!(site.sum(1).await, 100);
    site.check(1, 3).await;
    site.await_refusal(3, FaultCause::Diverged, "pass their requests on").await;
    assert_eq!(site.sums([1, 2, 3]).await, [100; 3]);
}

#[actix_rt::test]
async fn absent_member_with_the_named_state_takes_over() {
    let mut site = with_absent_voter(0).await;
    site.stop(1).await;
    site.run_unchecked(3, 1).await;
    assert_eq!(site.sum(3).await, 100);
    assert_eq!(site.pay(2, 1).await, 200);
}

#[actix_rt::test]
async fn member_that_has_missed_many_checks_has_the_digest_for_the_verdict() {
    let (mut site, flaws) = Site::unchecked().await;
    site.stop(3).await;
    for _ in 0..6 {
        site.pay(1, 1).await;
        site.check(1, 2).await;
    }
    assert_eq!(pay_with(&site, &flaws, [0, 2, 0]).await, 700);
    site.check(1, 2).await;
    assert_refuses(&site, 2, "a later check decides").await;
    site.stop(1).await;
    site.run_unchecked(3, 1).await;
    assert_eq!(site.sum(3).await, 700);
}

#[actix_rt::test]
async fn stopped_member_gives_no_snapshot_after_it_has_panicked() {
    let options = |host: HostBuilder| host.supervised().log_tail(0);
    let mut site = Site { data: Data::new(), network: Default::default(), nodes: Default::default() };
    let flaws = [site.run_with(1, options).await, site.run_with(2, options).await, site.run_with(3, options).await];
    site.let_lead(1).await;
    pay_with(&site, &flaws, [0, 0, 3]).await;
    site.check(1, 3).await;
    assert_refuses(&site, 3, "Most voters").await;
    site.sum(2).await;
    site.stop(2).await;
    site.pay(1, 5).await;
    wait_until(|| site.admin(3).status().last_applied >= site.admin(1).status().last_applied).await;
    site.admin(3).snapshot().await.expect("it is taken");
    flaws[2].store(u64::MAX, Ordering::Relaxed);
    assert_eq!(site.pay(1, 1).await, 700);
    site.await_refusal(3, FaultCause::Panicked, "").await;

    site.stop(1).await;
    site.run_with(2, options).await;
    let is_stranded = async || {
        let error =
            site.admin(2).with_timeout(Duration::from_secs(3)).repair(2, RepairOptions::default()).await.err()?;
        matches!(error, RepairError::Refused { reason, .. } if reason.contains("snapshot")).then_some(())
    };
    eventually_async("node 3 leads, and withholds its snapshot", is_stranded).await;
    site.run_with(1, options).await;
    assert_eq!(site.sums([1, 2]).await, [700; 2]);
}

#[actix_rt::test]
async fn only_member_that_serves_is_not_removed() {
    let site = diverged([1, 2, 3]).await;
    site.check(1, 3).await;
    for id in [2, 3] {
        site.await_refusal(id, FaultCause::Diverged, "").await;
    }
    let removal = site.admin(1).change_membership(DesiredMembership::of_voters([2, 3])).await;
    assert!(matches!(removal, Err(MembershipError::MajorityAtRisk { .. })), "{removal:?}");
    assert_eq!(site.sums([1, 2, 3]).await, [101; 3]);
}

#[actix_rt::test]
async fn repair_without_a_majority_leaves_its_source_stopped() {
    let mut site = diverged([0, 0, 3]).await;
    site.check(1, 3).await;
    assert_refuses(&site, 3, "Most voters").await;
    site.stop(2).await;
    site.stop(1).await;
    let repair = site.admin(3).repair(3, forced()).await;
    assert!(matches!(repair, Err(RepairError::Refused { .. })), "{repair:?}");
    assert_refuses(&site, 3, "Most voters").await;
}

#[actix_rt::test]
async fn later_check_stops_all_if_the_absent_voter_agrees_against_the_leader() {
    let mut site = with_absent_voter(2).await;
    site.run_unchecked(3, 1).await;
    site.await_refusal(3, FaultCause::Diverged, "").await;
    drop(site.admin(1).with_timeout(PATIENCE / 10).check_state().await);
    for id in 1..=3 {
        assert_refuses(&site, id, "so no node serves").await;
    }
}

#[actix_rt::test]
async fn majority_against_a_leader_that_has_answered_stops_all_until_a_repair() {
    let mut site = diverged([1, 0, 0]).await;
    site.check(1, 3).await;
    for id in 1..=3 {
        assert_refuses(&site, id, "raftctl repair --from 1 --force").await;
    }
    wait_until(|| site.admin(1).status().snapshot_index.get() > 0).await;
    let error = site.admin(2).with_timeout(Duration::from_secs(1)).check_state().await.expect_err("no node leads");
    assert!(error.to_string().contains("raftctl status say why"), "{error}");
    for id in 1..=3 {
        site.kill(id).await;
        site.run_unchecked(id, 1).await;
        assert_refuses(&site, id, "so no node serves").await;
    }
    site.admin(2).repair(1, forced()).await.expect("the advice works");
    assert_eq!(site.sums([1, 2, 3]).await, [101; 3]);
    site.run_unchecked(1, 1).await;
    assert_eq!(site.pay(1, 1).await, 201);
}

#[actix_rt::test]
async fn majority_takes_over_from_a_leader_that_has_answered_nothing_since_they_agreed() {
    let (site, flaws) = Site::unchecked().await;
    pay_with(&site, &flaws, [0; 3]).await;
    site.await_agreement(1).await;
    site.let_lead(2).await;
    assert_eq!(pay_with(&site, &flaws, [1, 0, 0]).await, 200);
    site.let_lead(1).await;
    site.check(1, 3).await;
    assert_refuses(&site, 1, "raftctl repair --from 2,").await;
    assert_eq!(site.pay(1, 1).await, 300);
    assert_eq!(site.sums([2, 3]).await, [300; 2]);
    wait_until(|| site.admin(1).status().snapshot_index.get() > 0).await;
}

#[actix_rt::test]
async fn leader_knows_after_a_crash_that_it_has_answered() {
    let mut site = diverged([1, 0, 0]).await;
    site.admin(1).snapshot().await.expect("it is taken");
    site.kill(1).await;
    site.run_unchecked(1, 1).await;
    site.let_lead(1).await;
    site.check(1, 3).await;
    assert_refuses(&site, 2, "so no node serves").await;
}

#[actix_rt::test]
async fn new_members_do_not_outvote_results_on_which_the_old_ones_have_agreed() {
    let (mut site, flaws) = Site::unchecked().await;
    pay_with(&site, &flaws, [1; 3]).await;
    site.await_agreement(1).await;
    let mut wanted = DesiredMembership::of_voters([1, 4, 5]);
    for id in [4, 5] {
        site.run_unchecked(id, 1).await;
        wanted = wanted.address(id, format!("local:{id}"));
    }
    site.admin(1).change_membership(wanted).await.expect("served");
    assert_eq!(site.sums([1, 4, 5]).await, [101, 100, 100]);
    site.check(1, 3).await;
    assert_refuses(&site, 4, "so no node serves").await;
}

#[actix_rt::test]
async fn member_with_a_snapshot_from_before_the_first_command_stops_another() {
    let (mut site, flaws) = Site::unchecked().await;
    site.stop(2).await;
    site.admin(1).change_membership(DesiredMembership::of_voters([1, 3])).await.expect("served");
    site.admin(1).snapshot().await.expect("it is taken");
    site.run_unchecked(4, 1).await;
    site.admin(1)
        .change_membership(DesiredMembership::of_voters([1, 3, 4]).address(4, "local:4"))
        .await
        .expect("served");
    pay_with(&site, &flaws, [0, 0, 3]).await;
    site.check(1, 3).await;
    assert_refuses(&site, 3, "Most voters have the state of node 1").await;
}

/// With a changed rule, a new member and a crashed one apply a payment that the old build has answered. That build's node is
/// upgraded last, and leads again. The other two once outvoted it.
#[actix_rt::test]
async fn new_rule_does_not_outvote_an_upgraded_leader() {
    let mut site = Site::founded().await;
    site.add_node_4(Build::New).await;
    site.admin(1).change_membership(DesiredMembership::of_voters([1, 3, 4])).await.expect("served");
    site.stop(2).await;
    site.stop(3).await;
    assert_eq!(site.pay(1, 1).await, 200);
    site.run(3, Build::New).await;
    assert_eq!(site.sums([3, 4]).await, [195; 2]);

    // No automatic check may come before the leadership has returned.
    for id in [3, 4, 1] {
        site.stop(id).await;
        let host = host(&site.data, &site.network, id, 2).check_state_every(Default::default());
        let raft = host.start(Till::default()).await.expect("starts");
        site.nodes.insert(id, Node::New(raft.with_timeout(PATIENCE)));
        site.sum(id).await;
    }
    site.let_lead(1).await;
    site.check(1, 3).await;
    for id in [1, 3, 4] {
        site.await_refusal(id, FaultCause::Diverged, "raftctl repair --from 1 --force").await;
    }
    site.admin(1).repair(1, forced()).await.expect("the advice works");
    assert_eq!(site.sums([1, 3, 4]).await, [200; 3]);
}

/// A follower keeps a flawed result in its snapshot. All members restart, and one gets an empty disk. The follower once led, copied its
/// state to the new disk, and so won against the only member with the results that clients were told.
#[actix_rt::test]
async fn flawed_follower_wins_no_majority_by_a_copy_of_its_state() {
    let mut site = diverged([0, 2, 0]).await;
    site.admin(2).snapshot().await.expect("it is taken");
    site.check(1, 3).await;
    assert_refuses(&site, 2, "Most voters have the state of node 1").await;
    site.kill(2).await;
    site.kill(3).await;
    site.stop(1).await;
    for id in [2, 4, 1] {
        site.run_unchecked(id, 1).await;
    }
    let wanted = DesiredMembership::of_voters([1, 2, 4]).address(4, "local:4");
    eventually_async("node 4 replaces node 3", async || site.admin(1).change_membership(wanted.clone()).await.ok())
        .await;
    assert_eq!(site.sums([1, 4]).await, [100; 2]);
    assert_refuses(&site, 2, "raftctl repair --from 1,").await;
    wait_until(|| site.admin(2).status().role != Role::Leader).await;
    site.admin(1).repair(1, RepairOptions::default()).await.expect("the advice works");
    assert_eq!(site.sums([1, 2, 4]).await, [100; 3]);
}
