//! The build of a member does not understand a committed command, so its state machine applies no more entries. Such a
//! member is a good follower, but must not lead, because writes would wait for it in vain.

use raft_actor_core::{Input, MachineInput, Role, TransferOutcome, TransferRefusal};

use crate::led_by_node_1;
use crate::support::{Cluster, ClusterSetup, node};

#[test]
fn leader_unable_to_apply_transfers_leadership() {
    let mut cluster = led_by_node_1(3);
    cluster.cannot_apply(2);
    cluster.cannot_apply(1);
    cluster.settle();
    assert_eq!(cluster.leader(), Some(3), "n3 takes over within a few round trips");
    cluster.run(30_000);
    assert_eq!(cluster.leader(), Some(3));
}

#[test]
fn member_unable_to_apply_does_not_campaign() {
    let mut cluster = led_by_node_1(3);
    cluster.cannot_apply(2);
    for _ in 0..5 {
        cluster.crash(1);
        cluster.run(10_000);
        assert_eq!(cluster.leader(), Some(3));
        assert_eq!(cluster.role(2), Role::Follower);
        cluster.restart(1);
        cluster.run(500);
        let back = cluster.transfer(3, Some(1));
        cluster.run(500);
        assert!(matches!(cluster.transfers[&back], TransferOutcome::Done { .. }));
    }
}

#[test]
fn member_unable_to_apply_is_no_transfer_target() {
    let mut cluster = led_by_node_1(3);
    cluster.cannot_apply(2);
    let named = cluster.transfer(1, Some(2));
    cluster.run(500);
    let refusal = TransferRefusal::CannotApply { to: node(2) };
    assert_eq!(cluster.transfers[&named], TransferOutcome::Refused(refusal));
    assert_eq!(cluster.leader(), Some(1));
    let free = cluster.transfer(1, None);
    cluster.run(500);
    assert!(matches!(cluster.transfers[&free], TransferOutcome::Done { leader, .. } if leader == node(3)));
}

#[test]
fn member_unable_to_apply_votes_and_acks() {
    let mut cluster = led_by_node_1(3);
    cluster.cannot_apply(2);
    cluster.crash(1);
    cluster.run(10_000);
    assert_eq!(cluster.leader(), Some(3), "n3 wins with the vote of n2");
    let committed = cluster.status(3).commit;
    cluster.propose(3, "c");
    cluster.run(300);
    assert!(cluster.status(3).commit > committed, "n2 stores the entry");
}

#[test]
fn no_leader_if_no_member_can_apply() {
    let mut cluster = led_by_node_1(3);
    let term = cluster.term(1);
    (1..=3).for_each(|n| cluster.cannot_apply(n));
    cluster.run(30_000);
    assert_eq!(cluster.leader(), None);
    assert!((1..=3).all(|n| cluster.term(n) == term), "no member campaigns");
    // The restart of n2 simulates an upgrade to a build that understands the command.
    cluster.crash(2);
    cluster.restart(2);
    cluster.run(10_000);
    assert_eq!(cluster.leader(), Some(2));
}

#[test]
fn single_member_unable_to_apply_does_not_lead() {
    let mut cluster = led_by_node_1(1);
    cluster.cannot_apply(1);
    cluster.run(10_000);
    assert_eq!(cluster.role(1), Role::Follower);
}

/// n3 can apply the log but lacks entries. n1 and n2 must refuse it their votes. If neither of them campaigned, the
/// group would never have a leader.
#[test]
fn members_unable_to_apply_replicate_to_one_that_can() {
    let mut cluster = led_by_node_1(3);
    cluster.partition(&[3]);
    cluster.propose(1, "c");
    cluster.run(300);
    cluster.cannot_apply(2);
    cluster.cannot_apply(1);
    cluster.run(5_000);
    assert_eq!(cluster.leader(), None, "neither n1 nor n2 can apply the log");
    cluster.heal();
    cluster.run(10_000);
    assert_eq!(cluster.leader(), Some(3));
    assert_eq!(cluster.log(3)[..cluster.log(1).len()], cluster.log(1)[..]);
}

/// n3 answers, but never catches up, as if it needed the snapshot of a leader whose state has diverged.
#[test]
fn leader_unable_to_apply_asks_again_while_another_voter_lags() {
    let mut cluster = led_by_node_1(3);
    cluster.partition(&[3]);
    cluster.propose(1, "c");
    cluster.settle();
    cluster.member_mut(1).streams_held = true;
    cluster.heal();
    cluster.cannot_apply(2);
    cluster.cannot_apply(1);
    cluster.run(5_000);
    assert_eq!(cluster.leader(), Some(1), "n2 has refused, and n1 waits for n3");
    cluster.change_locally(2, Input::Machine(MachineInput::CanApply));
    cluster.run(5_000);
    assert_eq!(cluster.leader(), Some(2));
}

#[test]
fn resigning_leader_takes_no_commands() {
    let mut cluster = led_by_node_1(3);
    cluster.partition(&[1]);
    cluster.cannot_apply(1);
    let last = cluster.status(1).last;
    cluster.propose(1, "c");
    assert_eq!(cluster.status(1).last, last);
}

/// n1 is damaged, so it may not campaign. n2 and n3 cannot apply the log, so they campaign only if a voter that can
/// apply it asks for votes. So n1 has to ask, although it cannot win.
#[test]
fn damaged_member_is_repaired_if_only_it_can_apply() {
    let mut cluster = led_by_node_1(3);
    cluster.cannot_apply(2);
    cluster.cannot_apply(3);
    cluster.crash(1);
    cluster.damage(1, 1);
    cluster.restart(1);
    cluster.run(30_000);
    assert!(!cluster.is_damaged(1));
    assert_eq!(cluster.leader(), Some(1));
}

/// A leader hands over only to a voter that is probably alive, but in a quiescent group no member has answered for a
/// long time.
#[test]
fn quiescent_leader_unable_to_apply_hands_over() {
    let cluster = ClusterSetup::of(3).settings(|settings| {
        settings.rest_after_ms = 200;
        settings.rest_ms_max = 30_000;
    });
    let mut cluster = cluster.start_led_by_1();
    cluster.propose_all(1, &["a"]);
    cluster.run(20_000);
    cluster.cannot_apply(1);
    cluster.run(300);
    assert!(cluster.leader().is_some_and(|leader| leader != 1), "{:?}", cluster.leader());
}

/// Returns a cluster in which the learners n4 to `count` became the only voters while n4 was cut off.
fn cluster_with_unaware_voter_4(count: u64) -> Cluster {
    let mut cluster = (4..=count).fold(ClusterSetup::of(3), ClusterSetup::joining).start_led_by_1();
    let learners = Vec::from_iter(4..=count);
    cluster.change_membership(1, &[1, 2, 3], &learners);
    cluster.run(200);
    cluster.partition(&[4]);
    cluster.change_membership(1, &learners, &[]);
    cluster.run(2_000);
    assert_eq!(cluster.role(4), Role::Learner);
    assert_eq!(cluster.role(1), Role::Learner, "the change is complete");
    cluster
}

/// Only n4 can apply the log, but it does not know that it is a voter, so it may not campaign. And the members that it
/// knows as voters are gone.
#[test]
fn unaware_promoted_learner_leads_if_only_it_can_apply() {
    let mut cluster = cluster_with_unaware_voter_4(6);
    (1..=3).for_each(|n| cluster.crash(n));
    (5..=6).for_each(|n| cluster.cannot_apply(n));
    cluster.run(5_000);
    assert_eq!(cluster.leader(), None);
    cluster.heal();
    cluster.run(10_000);
    assert_eq!(cluster.leader(), Some(4));
}

/// A leader could not hand over to a learner, so the requests of one are no reason to campaign.
#[test]
fn learner_causes_no_election_among_members_unable_to_apply() {
    let mut cluster = ClusterSetup::of(3).joining(4).start_led_by_1();
    cluster.change_membership(1, &[1, 2, 3], &[4]);
    cluster.run(200);
    let term = cluster.term(1);
    (1..=3).for_each(|n| cluster.cannot_apply(n));
    cluster.run(30_000);
    assert_eq!(cluster.leader(), None);
    assert!((1..=4).all(|n| cluster.term(n) == term), "no member campaigns");
}
