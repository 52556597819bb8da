//! A member promises nothing before it is durable.

use raft_actor_core::{AppendOutcome, HardState, Input, Message, ProposalId, Role};

use crate::support::single_node::{append, heartbeat, pre_vote, request_vote, vote};
use crate::support::{Cluster, ClusterSetup, Packet, SingleNode, at, entry, index, log_of_terms, node, term};

fn acked_indexes(lone: &mut SingleNode) -> Vec<u64> {
    let matched = |(_, message): (u64, Message)| {
        let Message::AppendEntriesReply(reply) = message else { return None };
        let AppendOutcome::Matched { durable } = reply.outcome else { return None };
        Some(durable.get())
    };
    lone.take_sent().into_iter().filter_map(matched).collect()
}

/// etcd #14370: a single server commits and applies only entries that its own disk holds.
#[test]
fn single_server_acks_only_durable_entries() {
    let mut cluster = Cluster::led_by_1(1);
    cluster.member_mut(1).disk.held = true;
    cluster.propose(1, "x");
    assert_eq!(cluster.status(1).commit, index(1), "only the no-op is committed");
    cluster.crash(1);
    cluster.restart(1);
    cluster.member_mut(1).disk.held = false;
    cluster.elect(1);
    assert_eq!(cluster.log(1).len(), 2, "the command is lost, and was never acknowledged");
}

/// etcd #14370: a single server does not lead before its vote for itself is durable. Otherwise a crash could let it
/// lead a term twice.
#[test]
fn single_server_leads_only_after_durable_vote() {
    let mut lone = SingleNode::of(1);
    lone.member.disk.held = true;
    lone.deadline();
    assert_eq!(lone.status().role, Role::Candidate);
    lone.persist();
    assert_eq!(lone.status().role, Role::Leader);
}

/// tikv #994: a follower acknowledges entries only when they are durable.
#[test]
fn follower_acks_only_durable_entries() {
    let mut follower = SingleNode::of(3);
    follower.receive(2, heartbeat(1));
    follower.clear_output();
    follower.member.disk.held = true;
    follower.receive(2, append(1, at(0, 0), vec![entry(1, 1)], 0));
    assert_eq!(follower.status().last, at(1, 1));
    assert_eq!(acked_indexes(&mut follower), [0; 0]);
    // A heartbeat is answered at once, so that a slow disk does not depose the leader. But the reply acknowledges only
    // durable entries.
    follower.receive(2, append(1, at(1, 1), vec![], 0));
    assert_eq!(acked_indexes(&mut follower), [0]);
    follower.persist();
    assert_eq!(acked_indexes(&mut follower), [1]);
}

/// §5.2, Figure 2: a vote is durable before it is sent to the candidate.
#[test]
fn vote_is_durable_before_reply() {
    let mut voter = SingleNode::of(3);
    voter.member.disk.held = true;
    voter.receive(2, request_vote(1, at(0, 0)));
    assert_eq!(voter.take_sent(), []);
    voter.persist();
    assert_eq!(voter.take_sent(), [(2, vote(1, true))]);
    let expected = HardState { term: term(1), vote: Some(node(2)), damage: None };
    assert_eq!(voter.member.disk.durable().hard_state, expected);
}

/// A candidate asks for votes only when its own vote is durable, because its request *is* a vote for itself.
#[test]
fn candidate_requests_votes_after_own_is_durable() {
    let mut lone = SingleNode::of(3);
    lone.member.disk.held = true;
    lone.become_candidate();
    let requests =
        |lone: &mut SingleNode| lone.take_sent().iter().filter(|(_, m)| matches!(m, Message::RequestVote(_))).count();
    assert_eq!(requests(&mut lone), 0);
    lone.persist();
    assert_eq!(requests(&mut lone), 2);
}

/// canonical/raft #196: answering a PreVote changes neither the term nor the vote.
#[test]
fn pre_vote_does_not_clear_the_vote() {
    let mut voter = SingleNode::of(3);
    voter.receive(2, request_vote(1, at(0, 0)));
    voter.receive(3, pre_vote(2, at(0, 0)));
    voter.clear_output();
    voter.receive(3, request_vote(1, at(0, 0)));
    assert_eq!(voter.take_sent(), [(3, vote(1, false))]);
    voter.member.crash();
    voter.member.start(voter.now);
    voter.receive(3, request_vote(1, at(0, 0)));
    assert_eq!(voter.take_sent(), [(3, vote(1, false))], "the vote survives a restart");
}

/// etcd-io/raft #8: if a write was replaced, its confirmation does not count for the entries that replaced it.
#[test]
fn stale_persisted_skips_overwritten_entries() {
    let mut follower = SingleNode::of(3);
    follower.receive(2, heartbeat(1));
    follower.clear_output();
    follower.member.disk.held = true;
    follower.receive(2, append(1, at(0, 0), vec![entry(1, 1), entry(2, 1), entry(3, 1)], 0));
    follower.receive(3, append(2, at(1, 1), vec![entry(2, 2), entry(3, 2)], 0));
    assert_eq!(follower.log(), [at(1, 1), at(2, 2), at(3, 2)]);
    let first = follower.member.disk.sync(1).expect("the first append");
    follower.input(Input::Persisted(first));
    assert_eq!(follower.status().durable, index(1), "entries 2 and 3 were replaced by those of another term");
    assert_eq!(acked_indexes(&mut follower), [0; 0]);
    follower.persist();
    assert_eq!(follower.status().durable, index(3));
    assert_eq!(acked_indexes(&mut follower), [3]);
}

/// Entries are replaced and then written again, while all these writes wait for the disk. They are durable only when
/// the last write is confirmed.
#[test]
fn rewritten_entries_are_durable_with_last_write() {
    let mut follower = SingleNode::with(&ClusterSetup::of(3).log(1, log_of_terms(&[1])));
    follower.member.disk.held = true;
    follower.receive(2, append(2, at(1, 1), vec![entry(2, 2)], 0));
    follower.receive(3, append(3, at(1, 1), vec![entry(2, 3)], 0));
    follower.receive(2, append(4, at(1, 1), vec![entry(2, 2)], 0));
    for durable in [1, 1] {
        let seq = follower.member.disk.sync(1).expect("one of three writes");
        follower.input(Input::Persisted(seq));
        assert_eq!(follower.status().durable, index(durable));
    }
    follower.persist();
    assert_eq!(follower.status().durable, index(2));
}

/// A leader counts its own copy only when its own disk has confirmed it.
#[test]
fn leader_counts_itself_only_when_durable() {
    let mut cluster = Cluster::led_by_1(3);
    cluster.partition(&[3]);
    cluster.member_mut(1).disk.held = true;
    cluster.propose(1, "x");
    cluster.settle();
    assert_eq!(cluster.status(1).commit, index(1), "one follower alone is not a majority");
    cluster.sync(node(1), 1);
    assert_eq!(cluster.status(1).commit, index(2));
}

/// hashicorp #503, etcd #13527: a leader whose disk hangs steps down, and the others elect a new one.
#[test]
fn leader_whose_disk_hangs_is_replaced() {
    let mut cluster = Cluster::led_by_1(3);
    cluster.member_mut(1).disk.held = true;
    let id = cluster.propose(1, "x");
    cluster.run(10_000);
    assert!(cluster.proposals.contains_key(&id));
    let leader = cluster.leader().expect("another leader");
    assert_ne!(leader, 1);
    assert_eq!(cluster.role(1), Role::Follower);
    cluster.propose(leader, "y");
    cluster.run(200);
    assert_eq!(cluster.status(leader).commit, cluster.status(leader).last.index);

    // The disk works again, and the server catches up.
    cluster.member_mut(1).disk.held = false;
    cluster.work(node(1));
    cluster.run(500);
    assert_eq!(cluster.applied(1), cluster.applied(leader));
}

/// async-raft #76: a slow disk is not a stuck one. Slow disks of followers do not depose the leader.
#[test]
fn slow_follower_disk_does_not_depose_leader() {
    let mut cluster = Cluster::led_by_1(3);
    cluster.member_mut(2).disk.held = true;
    cluster.member_mut(3).disk.held = true;
    for _ in 0..20 {
        cluster.propose(1, "x");
        cluster.run(900);
        for n in [2, 3] {
            cluster.sync(node(n), usize::MAX);
            cluster.work(node(n));
        }
    }
    cluster.settle();
    assert_eq!((cluster.role(1), cluster.term(1)), (Role::Leader, term(1)));
    assert_eq!(cluster.status(1).commit, index(21));
}

/// A proposal is answered at once with its position. That does not mean that it is committed.
#[test]
fn proposal_is_answered_at_once_with_its_position() {
    let mut leader = SingleNode::leader(&ClusterSetup::of(3), 3);
    leader.member.disk.held = true;
    leader.input(Input::Propose { id: ProposalId(7), commands: vec!["x".into()].into() });
    let outcome = raft_actor_core::ProposalOutcome::Appended { first: at(2, 1) };
    assert!(leader.effects().contains(&raft_actor_core::Effect::Proposed { id: ProposalId(7), outcome }));
    assert_eq!(leader.status().commit, index(0));
}

/// A leader with a stuck disk steps down, and neither campaigns nor votes until the disk answers.
#[test]
fn leader_with_stuck_disk_steps_down_and_abstains() {
    let mut cluster = ClusterSetup::of(3).with_short_timeouts().start_led_by_1();
    cluster.member_mut(1).disk.held = true;
    cluster.propose(1, "x");
    cluster.settle();
    assert_eq!(cluster.raft(1).commit(), index(2), "the others' disks suffice to commit");
    assert_eq!(cluster.status(1).applied, index(1), "the leader applies only entries that are durable on its own disk");
    cluster.run(3000);
    let leaders = cluster.leaders();
    assert!(leaders.len() == 1 && leaders[0] != 1, "{leaders:?}");
    let votes = cluster.delivered.iter().filter(|Packet { from, message, .. }| match message {
        Message::RequestVoteReply(reply) => *from == node(1) && reply.granted,
        Message::PreVoteReply(reply) => *from == node(1) && reply.granted,
        Message::RequestVote(_) | Message::PreVote(_) => *from == node(1) && message.term() > term(1),
        Message::AppendEntries(_)
        | Message::AppendEntriesReply(_)
        | Message::InstallSnapshot(_)
        | Message::TimeoutNow(_) => false,
    });
    assert_eq!(votes.count(), 0);
    cluster.member_mut(1).disk.held = false;
    cluster.work(node(1));
    cluster.run(100);
    assert_eq!(cluster.status(1).applied, cluster.status(leaders[0]).commit);
}

#[test]
fn slow_follower_disks_do_not_depose_a_leader() {
    let mut cluster = ClusterSetup::of(3).with_short_timeouts().start_led_by_1();
    cluster.member_mut(2).disk.held = true;
    cluster.member_mut(3).disk.held = true;
    cluster.propose(1, "x");
    cluster.run(900);
    assert_eq!(cluster.leaders(), [1]);
    assert_eq!(cluster.raft(1).commit(), index(1));
    cluster.member_mut(2).disk.held = false;
    cluster.work(node(2));
    cluster.settle();
    assert_eq!(cluster.raft(1).commit(), index(2));
}
