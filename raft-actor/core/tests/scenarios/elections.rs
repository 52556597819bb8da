//! Elections that must happen, and elections that must not.

use std::time::Duration;

use raft_actor_core::{Role, Term, Time};

use crate::support::cluster::ReadOutcome;
use crate::support::single_node::{append, heartbeat, pre_vote, pre_vote_reply, request_vote};
use crate::support::{Cluster, ClusterSetup, SingleNode, at, index, log_of_terms, node, term};

/// etcd #8243: a server with the better log but a lower term and a server with a higher term but a worse log must not
/// block each other's pre-votes for ever. So a refusal carries the higher term.
#[test]
fn better_log_wins_despite_lower_term() {
    let setup = ClusterSetup::of(3).log(1, log_of_terms(&[1, 1, 1])).log(2, log_of_terms(&[1])).term(2, 8);
    let mut cluster = setup.start();
    cluster.crash(3);
    cluster.run(10_000);
    assert_eq!(cluster.role(1), Role::Leader, "only n1's log is up-to-date");
    assert!(cluster.term(1) > term(8));
    assert_eq!(cluster.applied(1), cluster.applied(2));
}

/// Dissertation 9.6: a server that was isolated for long comes back without increasing any server's term.
#[test]
fn returning_server_does_not_disrupt_cluster() {
    for members in [3, 5] {
        let mut cluster = Cluster::led_by_1(members);
        cluster.partition(&[members]);
        cluster.run(20_000);
        cluster.propose(1, "x");
        cluster.run(500);
        cluster.heal();
        cluster.run(5_000);
        for n in 1..=members {
            assert_eq!(cluster.term(n), term(1), "n{n}");
            assert_eq!(cluster.applied(n), cluster.applied(1), "n{n}");
        }
        assert_eq!(cluster.role(1), Role::Leader);
    }
}

/// A follower reports the longest time that it has waited between two heartbeats. Times in which no heartbeat was due
/// do not count.
#[test]
fn follower_remembers_how_long_its_leader_was_silent() {
    let ms = Duration::from_millis;
    let mut follower = SingleNode::of(3);
    follower.now = Time::from_millis(400);
    follower.receive(2, heartbeat(1));
    assert_eq!(follower.status().longest_silence, ms(0), "without a leader no silence is measured");
    for (at, longest) in [(500, 100), (530, 100), (780, 250), (900, 250)] {
        follower.now = Time::from_millis(at);
        follower.receive(2, heartbeat(1));
        assert_eq!(follower.status().longest_silence, ms(longest), "at {at}");
    }
    follower.now = Time::from_millis(1300);
    follower.receive(3, append(2, at(0, 0), vec![], 0));
    let silence = follower.status().longest_silence;
    assert_eq!(silence, ms(400), "the silence of the old leader ends with the first message of the new one");
}

/// Dissertation 4.2.3, hashicorp #524: a follower that hears from a leader ignores a RequestVote, its term included.
#[test]
fn request_vote_is_ignored_while_leader_is_live() {
    let mut follower = SingleNode::of(3);
    follower.receive(2, append(1, at(0, 0), vec![], 0));
    follower.clear_output();
    follower.receive(3, request_vote(9, at(9, 8)));
    assert_eq!(follower.take_sent(), []);
    assert_eq!(follower.status().term, term(1));
    follower.receive(3, pre_vote(9, at(9, 8)));
    assert_eq!(follower.take_sent(), [(3, pre_vote_reply(1, false))]);

    // After a minimum election timeout without the leader, the follower handles the PreVote and the RequestVote.
    follower.now = follower.now.after(follower.member.settings.election_timeout_min());
    follower.receive(3, pre_vote(9, at(9, 8)));
    follower.receive(3, request_vote(9, at(9, 8)));
    assert_eq!(follower.status().term, term(9));
}

/// Cloudflare, November 2020: n1 leads and cannot reach n3, but both reach n2. Nothing changes, because n2 hears its
/// leader and refuses n3.
#[test]
fn partial_partition_keeps_the_leader() {
    let mut cluster = Cluster::led_by_1(3);
    cluster.cut_both_directions(1, 3);
    for _ in 0..30 {
        cluster.propose(1, "x");
        cluster.run(1000);
    }
    assert_eq!((cluster.role(1), cluster.term(1)), (Role::Leader, term(1)));
    assert_eq!(cluster.status(1).commit, cluster.status(1).last.index);
    assert_eq!(cluster.term(3), term(1), "pre-vote keeps n3's term down");
}

/// The same outage with five servers: only n3 reaches all others, and the leader n1 reaches only n3. The leader has
/// lost its quorum and must notice that, so that n3, the only server that can win, is elected and stays the leader.
#[test]
fn only_server_reaching_a_majority_is_elected() {
    let mut cluster = Cluster::led_by_1(5);
    for a in 1..=5 {
        for b in 1..=5 {
            if a != b && a != 3 && b != 3 {
                cluster.network.cut(node(a), node(b));
            }
        }
    }
    cluster.run(30_000);
    assert_eq!(cluster.leader(), Some(3));
    let elected_in = cluster.term(3);
    assert!(elected_in <= term(10), "few terms were needed: {elected_in}");
    cluster.propose(3, "x");
    cluster.run(30_000);
    assert_eq!((cluster.role(3), cluster.term(3)), (Role::Leader, elected_in), "the leader keeps its leadership");
    for n in 1..=5 {
        assert_eq!(cluster.applied(n), cluster.applied(3), "n{n}");
    }
}

/// One direction of a link fails: the leader's messages arrive, but not its follower's replies.
#[test]
fn follower_unable_to_reply_does_not_disrupt() {
    let mut cluster = Cluster::led_by_1(3);
    cluster.network.cut(node(3), node(1));
    cluster.run(20_000);
    assert_eq!((cluster.role(1), cluster.term(1)), (Role::Leader, term(1)));
    cluster.network.cut(node(1), node(3));
    cluster.network.heal_link(node(3), node(1));
    cluster.run(20_000);
    assert_eq!(
        (cluster.role(1), cluster.term(1)),
        (Role::Leader, term(1)),
        "a follower that hears nothing does not disturb the leader either"
    );
}

/// A leader whose messages do not reach a majority steps down, although it receives theirs.
#[test]
fn leader_that_reaches_no_other_member_is_replaced() {
    let mut cluster = Cluster::led_by_1(3);
    cluster.network.cut(node(1), node(2));
    cluster.network.cut(node(1), node(3));
    cluster.run(10_000);
    let leader = cluster.leader().expect("a leader that reaches a majority is elected");
    assert_ne!(leader, 1);
    assert_eq!(cluster.role(1), Role::Follower);
}

/// The leader counts contact from the time when it sent a message, not from when the reply arrived. A delayed reply
/// proves nothing about the present, and must not extend the leadership of a leader that the others have replaced.
#[test]
fn delayed_reply_does_not_extend_the_leadership() {
    let mut cluster = Cluster::led_by_1(3);
    cluster.deadline(1);
    let sent_at = cluster.now;
    cluster.deliver(1, 2);
    let answers = cluster.network.take_matching(|packet| packet.to == node(1));
    assert_eq!(answers.len(), 1);
    cluster.partition(&[1]);
    cluster.advance_time(850, false);
    assert_eq!(cluster.role(1), Role::Leader);
    answers.into_iter().for_each(|packet| cluster.deliver_packet(packet));
    let election_timeout = cluster.member(1).settings.election_timeout_min();
    let left = sent_at.after(election_timeout).since(cluster.now).as_millis();
    cluster.advance_time(u64::try_from(left).expect("a short time") + 20, false);
    assert_eq!(cluster.role(1), Role::Follower, "the others may have another leader by now");
}

/// A late RequestVoteReply from an earlier election does not count.
#[test]
fn votes_of_an_earlier_term_do_not_count() {
    let mut lone = SingleNode::of(5);
    lone.become_candidate();
    lone.receive(2, crate::support::single_node::vote(1, true));
    lone.become_candidate();
    assert_eq!(lone.status().term, Term::new(2));
    lone.receive(3, crate::support::single_node::vote(1, true));
    lone.receive(4, crate::support::single_node::vote(1, true));
    assert_eq!(lone.status().role, Role::Candidate);
}

/// Dissertation 4.2.2: a learner grants its vote when asked. It may not know yet that it is a voter, and its vote may
/// be needed.
#[test]
fn learner_votes_when_asked() {
    let mut configuration = crate::support::voters(3);
    configuration.voters.remove(&node(1));
    configuration.learners.insert(node(1));
    let mut learner = SingleNode::with(&ClusterSetup::of(3).configuration(configuration));
    assert_eq!(learner.status().role, Role::Learner);
    learner.deadline();
    assert_eq!((learner.status().role, learner.status().term), (Role::Learner, term(0)), "a learner does not campaign");
    let needs_leader = pre_vote(1, at(0, 0));
    assert_eq!(learner.take_sent(), [(2, needs_leader.clone()), (3, needs_leader)]);
    learner.receive(2, request_vote(1, at(0, 0)));
    assert_eq!(learner.take_sent(), [(2, crate::support::single_node::vote(1, true))]);
}

/// A server without the right to vote neither votes nor campaigns, but replicates.
#[test]
fn server_without_suffrage_only_replicates() {
    let mut cluster = ClusterSetup::of(3).without_suffrage(3).start();
    cluster.advance_time(10_000, false);
    assert_eq!((cluster.role(3), cluster.term(3)), (Role::Follower, term(0)));
    cluster.network.take_matching(|_| true);
    cluster.run(10_000);
    let leader = cluster.leader().expect("n1 and n2 suffice");
    assert!(cluster.trace.iter().all(|line| !line.starts_with("n3") || !line.contains(" granted")));
    assert_eq!(cluster.applied(3), cluster.applied(leader));
}

/// If a candidate wins its pre-vote after its disk has stopped responding, it does not begin an election, because it
/// could not lead.
#[test]
fn pre_vote_won_with_stuck_disk_starts_no_election() {
    let campaign = |waits_too_long: bool| {
        let mut lone =
            SingleNode::with(&ClusterSetup::of(3).settings(|settings| settings.storage_stall_ms_max = Some(60_000)));
        lone.member.disk.held = true;
        lone.receive(2, append(1, at(0, 0), log_of_terms(&[1]), 0));
        lone.deadline();
        let role_and_term = (lone.status().role, lone.status().term);
        assert_eq!(role_and_term, (Role::Candidate, term(1)), "the candidate asks for pre-votes");
        if waits_too_long {
            lone.now = lone.now.after(Duration::from_secs(60));
        }
        lone.receive(3, pre_vote_reply(2, true));
        (lone.status().role, lone.status().term)
    };
    assert_eq!(campaign(false), (Role::Candidate, term(2)));
    assert_eq!(campaign(true), (Role::Follower, term(1)));
}

#[test]
fn isolated_leader_steps_down_and_follows_successor() {
    let mut cluster = ClusterSetup::of(3).with_short_timeouts().start_led_by_1();
    cluster.partition(&[1]);
    cluster.propose(1, "x");
    cluster.run(500);
    assert_ne!(cluster.raft(1).role(), Role::Leader);
    let [successor] = cluster.leaders()[..] else { panic!("leaders: {:?}", cluster.leaders()) };
    assert_ne!(successor, 1);
    assert_eq!(cluster.raft(1).term(), term(1), "pre-votes do not raise a term");
    cluster.propose(successor, "x");
    cluster.settle();
    cluster.heal();
    cluster.run(200);
    assert_eq!(cluster.leaders(), [successor], "the returning member disturbs nobody");
    assert_eq!(cluster.log(1), cluster.log(successor), "the entry that only this member had was overwritten");
}

#[test]
fn single_member_elects_itself_and_commits_alone() {
    let mut cluster = Cluster::of(1);
    assert_eq!(cluster.member(1).next_deadline(), Time::ZERO);
    cluster.run(1);
    cluster.propose_all(1, &["a", "b"]);
    let read = cluster.read(1);
    assert_eq!((cluster.applied(1).len(), cluster.reads[&read]), (3, ReadOutcome::Ready(index(3))));
}
