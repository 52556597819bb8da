//! Membership changes: what must and must not happen on the way.

use raft_actor_core::{
    AppendEntriesReply, AppendOutcome, Configuration, Entry, Input, InvalidMembership, LogIndex, MembershipRefusal,
    Message, NodeId, Payload, ProposalId, Role, Round,
};

use crate::support::cluster::ReadOutcome;
use crate::support::single_node::{matched, request_vote, vote};
use crate::support::{Cluster, ClusterSetup, SingleNode, at, index, node, term, voters};

fn ids(ns: &[u64]) -> Vec<NodeId> {
    ns.iter().map(|n| node(*n)).collect()
}

/// Returns a cluster of n1, n2 and n3 under leader n1. Further servers up to `count` wait to be added. All members know
/// the commit index.
fn cluster(count: u64) -> Cluster {
    let mut cluster = (4..=count).fold(ClusterSetup::of(3), ClusterSetup::joining).start_led_by_1();
    cluster.run(200);
    cluster
}

/// Like [`cluster`], but the servers 4 to `count` were added as learners.
fn cluster_with_learners(count: u64) -> Cluster {
    let mut cluster = cluster(count);
    cluster.change_membership(1, &[1, 2, 3], &Vec::from_iter(4..=count));
    cluster.run(200);
    cluster
}

/// Returns a cluster of three whose leader n1 has committed the joint configuration and just sent the final one.
fn cluster_changing_to(voters: &[u64]) -> Cluster {
    let mut cluster = cluster(3);
    cluster.change_membership(1, voters, &[]);
    cluster.deliver_round();
    cluster.deliver_round();
    cluster
}

/// Returns the voters that a server counts, and the old voters while the configuration is joint.
fn voter_sets(cluster: &Cluster, n: u64) -> (Vec<NodeId>, Vec<NodeId>) {
    let configuration = cluster.status(n).configuration;
    (configuration.voters.into_iter().collect(), configuration.voters_outgoing.into_iter().collect())
}

fn assert_settled(cluster: &Cluster, on: &[u64], voters: &[u64]) {
    for n in on {
        assert!(cluster.status(*n).configuration.is_settled(), "n{n}");
        assert_eq!(voter_sets(cluster, *n).0, ids(voters), "n{n}");
        assert!(cluster.configured_at(*n) <= cluster.status(*n).commit, "n{n}");
    }
}

/// The cluster grows from 3 to 5 servers and shrinks to 3, and serves requests all the time.
#[test]
fn cluster_grows_and_shrinks_while_it_serves() {
    let mut cluster = cluster(5);
    cluster.change_membership(1, &[1, 2, 3, 4, 5], &[]);
    cluster.propose(1, "x");
    cluster.run(300);
    assert_settled(&cluster, &[1, 2, 3, 4, 5], &[1, 2, 3, 4, 5]);
    assert_eq!(cluster.applied(5), cluster.applied(1));

    // Of five voters two may fail. After the change to n1, n4 and n5, one of them may fail.
    cluster.crash(2);
    cluster.crash(3);
    cluster.propose(1, "y");
    cluster.run(300);
    assert_eq!(cluster.applied(5), cluster.applied(1));
    cluster.change_membership(1, &[1, 4, 5], &[]);
    cluster.run(300);
    cluster.crash(4);
    cluster.propose(1, "z");
    cluster.run(300);
    assert_settled(&cluster, &[1, 5], &[1, 4, 5]);
    assert_eq!(cluster.applied(5).len(), cluster.log(1).len());
    assert_eq!(cluster.term(1), term(1), "the leader did not change");
}

/// raft-dev, July 2015: no membership change before an entry of the leader's own term is committed. The story
/// `ongaros_single_server_bug` shows why.
#[test]
fn membership_change_waits_for_current_term_entry() {
    let mut leader = SingleNode::leader(&ClusterSetup::of(3), 3);
    let change = |leader: &mut SingleNode| {
        leader.clear_output();
        let id = raft_actor_core::ProposalId(7);
        let membership = crate::support::membership(&[1, 2], &[]);
        leader.input(raft_actor_core::Input::ChangeMembership { id, membership });
        leader.effects().into_iter().find_map(|effect| match effect {
            raft_actor_core::Effect::MembershipChange { outcome, .. } => Some(outcome),
            _ => None,
        })
    };
    assert_eq!(change(&mut leader), Some(Err(MembershipRefusal::NotReady)));
    leader.receive(2, matched(1, 1, 1));
    assert_eq!(leader.status().commit, index(1));
    assert_eq!(change(&mut leader), Some(Ok(at(2, 1))));
    assert_eq!(change(&mut leader), Some(Err(MembershipRefusal::InProgress)), "one at a time");
}

#[test]
fn refused_membership_change_gives_its_reason() {
    let mut cluster = cluster(4);
    let invalid = MembershipRefusal::Invalid;
    let not_leader = MembershipRefusal::NotLeader { leader: Some(node(1)) };
    assert_eq!(cluster.membership_refusal(2, &[1, 2], &[]), not_leader);
    assert_eq!(cluster.membership_refusal(1, &[], &[]), invalid(InvalidMembership::NoVoters));
    let both = InvalidMembership::VoterAndLearner { id: node(2) };
    assert_eq!(cluster.membership_refusal(1, &[1, 2], &[2]), invalid(both));
    assert_eq!(cluster.membership_refusal(1, &[1, 2, 3], &[]), MembershipRefusal::Unchanged);
    cluster.change_membership(1, &[1, 2, 3], &[4]);
    assert_eq!(cluster.membership_refusal(1, &[1, 2], &[]), MembershipRefusal::InProgress, "not committed");
    cluster.settle();
    cluster.change_membership(1, &[1, 2], &[]);
    assert_eq!(cluster.membership_refusal(1, &[1], &[]), MembershipRefusal::InProgress, "joint");
    cluster.run(200);
    assert_settled(&cluster, &[1, 2], &[1, 2]);
    assert_eq!(cluster.checker.configuration_count(), 3, "what was refused was not written");
}

/// etcd #7625: a configuration takes effect when it is appended, not when it is applied. So commits, elections, reads
/// and check-quorum need both majorities at once.
#[test]
fn configuration_takes_effect_when_appended() {
    let mut cluster = cluster_with_learners(5);
    cluster.crash(4);
    cluster.crash(5);
    cluster.change_membership(1, &[1, 4, 5], &[]);
    cluster.settle();
    assert_eq!(voter_sets(&cluster, 1), (ids(&[1, 4, 5]), ids(&[1, 2, 3])));
    let before = cluster.status(1).commit;
    cluster.propose(1, "x");
    let read = cluster.read(1);
    cluster.run(50);
    assert_eq!(cluster.status(1).commit, before, "n1, n2 and n3 are not a majority of the new voters");
    assert_eq!(cluster.reads.get(&read), None);
    cluster.run(3000);
    assert_eq!(cluster.leader(), None, "n1, n2 and n3 can neither keep a leader nor elect one");
    assert_eq!(cluster.reads.get(&read), Some(&ReadOutcome::Refused));
    cluster.restart(4);
    cluster.run(5000);
    let leader = cluster.leader().expect("with n4 both sets have a majority");
    assert_settled(&cluster, &[leader], &[1, 4, 5]);
}

/// The new majority alone decides nothing either, because the old one may have elected another leader.
#[test]
fn new_majority_alone_decides_nothing_while_joint() {
    let mut cluster = cluster_with_learners(5);
    cluster.partition(&[2, 3]);
    let before = cluster.status(1).commit;
    cluster.change_membership(1, &[1, 4, 5], &[]);
    cluster.propose(1, "lost");
    cluster.run(5000);
    assert_eq!(voter_sets(&cluster, 4), (ids(&[1, 4, 5]), ids(&[1, 2, 3])));
    for n in [1, 4, 5] {
        assert_ne!(cluster.role(n), Role::Leader);
        assert_eq!(cluster.status(n).commit, before);
    }
    let leader = cluster.leader().expect("n2 and n3 are a majority of the only configuration that was committed");
    cluster.propose(leader, "kept");
    cluster.heal();
    cluster.run(5000);
    assert_settled(&cluster, &[1, 2, 3, 4, 5], &[1, 2, 3]);
}

/// A truncated configuration is rolled back, even on a server that it had promoted, and across a restart.
#[test]
fn truncated_configuration_rolls_back_across_restart() {
    let mut cluster = cluster_with_learners(4);
    cluster.partition(&[1, 4]);
    cluster.change_membership(1, &[1, 4], &[]);
    cluster.settle();
    assert_eq!(cluster.role(4), Role::Follower, "n4 counts as a voter");
    cluster.elect(2);
    cluster.heal();
    cluster.run(2000);
    for round in 0..2 {
        for n in 1..=4 {
            assert_eq!(voter_sets(&cluster, n), (ids(&[1, 2, 3]), vec![]), "n{n}, round {round}");
        }
        assert_eq!(cluster.role(4), Role::Learner);
        cluster.crash(4);
        cluster.restart(4);
        cluster.run(200);
    }
}

/// hashicorp #524, dissertation 4.2.3: a removed server does not learn of its removal and campaigns, and the members
/// ignore it.
#[test]
fn removed_server_does_not_disrupt_cluster() {
    let mut cluster = cluster(3);
    cluster.partition(&[3]);
    cluster.change_membership(1, &[1, 2], &[]);
    cluster.run(3000);
    assert_settled(&cluster, &[1, 2], &[1, 2]);
    cluster.heal();
    cluster.run(30_000);
    let voters = voter_sets(&cluster, 3).0;
    assert_eq!(voters, ids(&[1, 2, 3]), "n3 does not know of its removal, and is no longer notified");
    assert!(cluster.trace.iter().any(|line| line.contains("n3@1 follower => candidate")), "n3 campaigned");
    assert_eq!((cluster.role(1), cluster.term(1)), (Role::Leader, term(1)));
    assert_eq!((cluster.role(2), cluster.term(2)), (Role::Follower, term(1)));

    // The members also ignore the removed server if its term has advanced and it sends RequestVote without a pre-vote.
    cluster.network.in_flight.clear();
    for to in [1, 2] {
        let message = request_vote(99, at(99, 98));
        cluster.deliver_packet(crate::support::network::Packet { from: node(3), to: node(to), message });
    }
    cluster.run(5000);
    assert_eq!((cluster.leader(), cluster.term(1), cluster.term(2)), (Some(1), term(1), term(1)));
}

/// A removed server that can be reached learns of its removal and does not campaign. Safety does not depend on that.
#[test]
fn removed_server_is_notified_and_stays_passive() {
    let mut cluster = cluster_with_learners(4);
    cluster.change_membership(1, &[1, 2], &[]);
    cluster.run(30_000);
    assert_settled(&cluster, &[1, 2, 3], &[1, 2]);
    for removed in [3, 4] {
        assert!(!cluster.status(removed).configuration.is_member(node(removed)), "n{removed}");
        assert_eq!(cluster.role(removed), Role::Learner);
        let campaigned = format!("n{removed}@1 follower => candidate");
        assert!(!cluster.trace.iter().any(|line| line.contains(&campaigned)), "n{removed}");
    }
    assert_eq!((cluster.role(1), cluster.term(1)), (Role::Leader, term(1)));
}

/// The leader tells a removed server of its removal with every heartbeat, because a message may be lost. It does so
/// even if reads cause all heartbeats, and stops when the server has acknowledged its removal.
#[test]
fn removal_notice_is_repeated_until_acked() {
    let mut cluster = cluster_changing_to(&[1, 2]);
    assert_eq!(voter_sets(&cluster, 1), (ids(&[1, 2]), vec![]));
    cluster.network.cut(node(1), node(3));
    cluster.run(500);
    assert_eq!(voter_sets(&cluster, 3), (ids(&[1, 2]), ids(&[1, 2, 3])), "all notices were lost");
    cluster.heal();
    for _ in 0..20 {
        cluster.read(1);
        cluster.run(10);
    }
    assert_settled(&cluster, &[1, 2, 3], &[1, 2]);
    assert_eq!(cluster.role(3), Role::Learner);
    let told = cluster.trace.len();
    cluster.run(1000);
    let is_notified = cluster.trace[told..].iter().any(|line| line.contains("n1@1 -> n3"));
    assert!(!is_notified, "n3 knows of its removal, so no more notices are sent");
}

/// The removed server holds all entries and replies, but does not count towards any majority.
#[test]
fn removed_member_being_notified_does_not_count() {
    let mut cluster = cluster_changing_to(&[1, 2]);
    cluster.partition(&[2]);
    let read = cluster.read(1);
    cluster.run(500);
    assert_eq!((voter_sets(&cluster, 1), voter_sets(&cluster, 3).0), ((ids(&[1, 2]), vec![]), ids(&[1, 2])));
    assert_eq!(cluster.role(1), Role::Leader);
    assert!(cluster.status(1).commit < cluster.configured_at(1), "n3 holds the configuration, but does not count");
    assert_eq!(cluster.reads.get(&read), None);
    cluster.run(1000);
    assert_ne!(cluster.role(1), Role::Leader, "n3 does not count as contact with the quorum");
    assert_eq!(cluster.reads.get(&read), Some(&ReadOutcome::Refused));
}

/// A leader crashes before any member knows that its change is committed. The next leader cannot know which members
/// were notified.
#[test]
fn next_leader_notifies_removed_members() {
    let mut cluster = ClusterSetup::of(5).start_led_by_1();
    cluster.run(200);
    cluster.change_membership(1, &[1, 2, 3], &[]);
    cluster.deliver_round();
    cluster.deliver_round();
    cluster.deliver(1, 2);
    cluster.network.take_matching(|_| true);
    cluster.crash(1);
    assert_eq!(voter_sets(&cluster, 2), (ids(&[1, 2, 3]), vec![]));
    cluster.elect(2);
    cluster.run(500);
    assert_settled(&cluster, &[2, 3, 4, 5], &[1, 2, 3]);
    assert_eq!((cluster.role(4), cluster.role(5)), (Role::Learner, Role::Learner));
}

/// The leader handles the acknowledgements of a removed member. But it ignores the member's term, like that of any
/// server outside the configuration (dissertation 4.2.3).
#[test]
fn term_of_a_removed_member_does_not_count() {
    let mut cluster = cluster_changing_to(&[1, 2]);
    cluster.network.cut(node(1), node(3));
    cluster.settle();
    let reply = AppendEntriesReply { term: term(7), round: Round::new(1), outcome: AppendOutcome::Stale, damage: None };
    let message = Message::AppendEntriesReply(reply);
    cluster.deliver_packet(crate::support::network::Packet { from: node(3), to: node(1), message });
    assert_eq!((cluster.role(1), cluster.term(1)), (Role::Leader, term(1)));
}

/// Dissertation 4.2.2: a server whose latest configuration does not include it may still be needed until that
/// configuration is committed. It campaigns without counting its own vote, wins, commits its removal and steps down.
#[test]
fn server_campaigns_until_its_removal_commits() {
    let mut cluster = cluster_changing_to(&[2, 3]);
    cluster.network.take_matching(|_| true);
    cluster.crash(1);
    cluster.restart(1);
    assert_eq!(voter_sets(&cluster, 1), (ids(&[2, 3]), vec![]), "only n1 has the last configuration");
    assert_eq!(voter_sets(&cluster, 3), (ids(&[2, 3]), ids(&[1, 2, 3])));
    cluster.network.cut(node(3), node(1));
    cluster.deadline(1);
    cluster.settle();
    assert_ne!(cluster.role(1), Role::Leader, "only n2's vote counts, not the candidate's own");
    cluster.heal();
    cluster.deadline(1);
    cluster.settle();
    let has_won = cluster.trace.iter().any(|line| line.contains("n1@2 candidate => leader"));
    assert!(has_won, "n1 won with the votes of n2 and n3");
    assert_eq!(cluster.role(1), Role::Learner, "n1 has completed the change and stepped down");
    cluster.run(5000);
    assert_settled(&cluster, &[1, 2, 3], &[2, 3]);
}

/// A leader that is not in the new configuration does not count itself, and leads until that configuration is
/// committed.
#[test]
fn removed_leader_leads_until_removal_commits() {
    let mut cluster = cluster_changing_to(&[2, 3]);
    assert_eq!(voter_sets(&cluster, 1), (ids(&[2, 3]), vec![]));
    cluster.network.cut(node(1), node(3));
    cluster.propose(1, "x");
    cluster.run(500);
    let last = cluster.configured_at(1);
    assert!(cluster.status(1).commit < last, "n1 and n2 hold the entries, but only n2 counts");
    assert_eq!(cluster.role(1), Role::Leader);
    cluster.heal();
    cluster.run(300);
    assert!(cluster.status(1).commit >= last);
    assert_eq!(cluster.role(1), Role::Learner);
    cluster.run(5000);
    let leader = cluster.leader().expect("n2 or n3 leads");
    assert_ne!(leader, 1);
    assert!(cluster.applied(leader).iter().any(|entry| entry.payload == Payload::Command("x".into())));
}

/// A removed server that does not know its removal is committed, and whose log holds the beginning of the next change,
/// can win the votes of others. It has a vote in neither set of that joint configuration. Once the joint configuration
/// is committed, it steps down, even during a leadership transfer, and the other members continue the change.
#[test]
fn removed_leader_steps_down_even_during_transfer() {
    let of = |ns: &[u64]| Configuration::of_voters(ns.iter().map(|n| (node(*n), format!("n{n}"))));
    let configured = |index: u64, configuration: Configuration| {
        let payload = Payload::Configuration(Box::new(configuration));
        Entry { position: at(index, 1), payload }
    };
    let joint = Configuration { voters_outgoing: of(&[2, 3, 4]).voters, ..of(&[2, 3, 5]) };
    let log = vec![configured(1, of(&[1, 2, 3, 4])), configured(2, of(&[2, 3, 4])), configured(3, joint)];
    let setup = ClusterSetup::of(4).log(1, log);
    let mut removed = SingleNode::leader(&setup, 5);
    removed.input(Input::TransferLeadership { id: ProposalId(1), to: Some(node(2)) });
    let own = removed.status().term.get();
    removed.receive(2, matched(own, 1, 4));
    assert_eq!(removed.status().role, Role::Leader, "n2 alone is not a majority");
    removed.receive(3, matched(own, 1, 4));
    assert_eq!(removed.status().commit, index(4));
    assert_eq!(removed.status().role, Role::Learner);
}

/// Dissertation 4.2.2: a learner that was promoted without knowing it grants its vote when asked.
#[test]
fn unaware_promoted_learner_votes() {
    let mut cluster = cluster_with_learners(4);
    // n1, n2 and n3 use the joint configuration, but n4 does not have it yet.
    cluster.change_membership(1, &[1, 2, 4], &[]);
    cluster.network.take_matching(|packet| packet.to == node(4));
    cluster.deliver_round();
    assert_eq!((cluster.role(4), voter_sets(&cluster, 2).0), (Role::Learner, ids(&[1, 2, 4])));
    cluster.network.take_matching(|_| true);
    cluster.crash(1);
    cluster.elect(2);
    cluster.run(200);
    assert_settled(&cluster, &[2, 4], &[1, 2, 4]);
}

/// A learner never campaigns, however long it hears from no leader.
#[test]
fn learner_is_never_elected() {
    let mut cluster = cluster_with_learners(4);
    for n in 1..=3 {
        cluster.crash(n);
    }
    cluster.run(20_000);
    assert_eq!((cluster.role(4), cluster.term(4)), (Role::Learner, term(1)));
    let learner = cluster.status(4);
    assert_eq!(learner.commit, LogIndex::new(2), "the learner holds all entries");
}

/// A leader that becomes a learner steps down, and stays a member.
#[test]
fn demoted_leader_steps_down_and_follows() {
    let mut cluster = cluster(3);
    cluster.change_membership(1, &[2, 3], &[1]);
    cluster.run(5000);
    let leader = cluster.leader().expect("n2 or n3 leads");
    assert_settled(&cluster, &[1, 2, 3], &[2, 3]);
    cluster.propose(leader, "x");
    cluster.run(200);
    assert_eq!(cluster.role(1), Role::Learner);
    assert_eq!(cluster.applied(1), cluster.applied(leader), "a learner still receives all entries");
}

/// A future voter that never answers blocks only its own promotion, and that can be cancelled (dissertation 4.2.1).
#[test]
fn silent_server_blocks_only_its_own_promotion() {
    let mut cluster = cluster(5);
    cluster.crash(4);
    cluster.crash(5);
    cluster.change_membership(1, &[1, 4, 5], &[]);
    cluster.run(10_000);
    assert_eq!(voter_sets(&cluster, 1), (ids(&[1, 2, 3]), vec![]), "servers without entries get no vote");
    cluster.propose(1, "x");
    cluster.run(100);
    assert_eq!(cluster.status(1).commit, cluster.status(1).last.index, "the cluster still commits commands");
    let refusal = cluster.membership_refusal(1, &[1, 4, 5], &[]);
    assert_eq!(refusal, MembershipRefusal::Unchanged, "the same change is already in progress");
    cluster.change_membership(1, &[1, 2, 3], &[]);
    cluster.run(100);
    assert_settled(&cluster, &[1, 2, 3], &[1, 2, 3]);
    assert!(cluster.status(1).configuration.learners.is_empty());
}

/// A future voter is promoted once it has caught up, not before.
#[test]
fn learner_is_promoted_when_it_has_caught_up() {
    let setup = ClusterSetup::of(3).joining(4).settings(|settings| {
        settings.append_batch_bytes_max = 100;
        settings.inflight_bytes_max = 100;
    });
    let mut cluster = setup.start_led_by_1();
    (0..50).for_each(|_| {
        cluster.propose(1, "x");
    });
    cluster.settle();
    cluster.change_membership(1, &[1, 2, 3, 4], &[]);
    while !cluster.status(1).configuration.is_joint() {
        assert!(cluster.deliver_round() > 0, "n4 never catches up");
    }
    let behind = cluster.status(1).last.index.since(cluster.status(1).peers[&node(4)].matched);
    assert!(behind <= 6, "promoted {behind} entries behind");
    cluster.settle();
    assert_settled(&cluster, &[1], &[1, 2, 3, 4]);
}

/// A reply that a server sent before it was removed and added again does not count for the new member, because it may
/// have another disk now.
#[test]
fn reply_from_before_removal_does_not_count() {
    let mut cluster = cluster(3);
    cluster.change_membership(1, &[1, 2, 3], &[]);
    cluster.propose(1, "x");
    cluster.deliver_round();
    let late = cluster.network.take_matching(|packet| packet.from == node(3));
    assert!(!late.is_empty());
    cluster.change_membership(1, &[1, 2], &[]);
    cluster.run(200);
    cluster.network.cut(node(1), node(3));
    cluster.change_membership(1, &[1, 2], &[3]);
    cluster.run(200);
    assert_eq!(cluster.status(1).peers[&node(3)].matched, LogIndex::ZERO);
    late.into_iter().for_each(|packet| cluster.deliver_packet(packet));
    assert_eq!(cluster.status(1).peers[&node(3)].matched, LogIndex::ZERO);
    cluster.heal();
    cluster.run(200);
    assert_eq!(cluster.applied(3), cluster.applied(1));
}

/// Votes count in both sets of a joint configuration (§6).
#[test]
fn joint_candidate_needs_both_majorities() {
    let mut configuration = voters(5);
    configuration.voters = [node(1), node(2)].into();
    configuration.voters_outgoing = [node(1), node(3), node(4), node(5)].into();
    let mut candidate = SingleNode::with(&ClusterSetup::of(5).configuration(configuration));
    candidate.deadline();
    for voter in [2, 3, 4] {
        assert_eq!(candidate.status().term, term(0), "pre-votes count in both sets as well");
        candidate.receive(voter, crate::support::single_node::pre_vote_reply(1, true));
    }
    assert_eq!(candidate.status().term, term(1));
    for voter in [3, 4, 5] {
        candidate.receive(voter, vote(1, true));
        assert_eq!(candidate.status().role, Role::Candidate, "only one of the two new voters has granted its vote");
    }
    candidate.receive(2, vote(1, true));
    assert_eq!(candidate.status().role, Role::Leader);
}
