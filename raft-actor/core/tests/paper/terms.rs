//! §5.1: terms and roles.

use raft_actor_core::{AppendEntriesReply, AppendOutcome, Message, Role, Round};

use crate::support::single_node::{append, heartbeat, pre_vote_reply, request_vote, vote};
use crate::support::{ClusterSetup, SingleNode, at, entry, log_of_terms, node, term};

fn stale_reply(in_term: u64) -> Message {
    let term = term(in_term);
    let round = Round::ZERO;
    let outcome = AppendOutcome::Stale;
    Message::AppendEntriesReply(AppendEntriesReply { term, round, outcome, damage: None })
}

/// Returns one of each message that can carry a later term, except RequestVote.
fn message_with_term(in_term: u64) -> Vec<Message> {
    vec![heartbeat(in_term), vote(in_term, false), pre_vote_reply(in_term, false), stale_reply(in_term)]
}

fn assert_follows_in(lone: &SingleNode, in_term: u64, message: &Message) {
    let status = lone.status();
    assert_eq!(status.role, Role::Follower, "after {message:?}");
    assert_eq!(status.term, term(in_term), "after {message:?}");
    let durable = lone.member.disk.durable().hard_state;
    assert_eq!(durable.term, term(in_term), "the term is durable after {message:?}");
    let leader = matches!(message, Message::AppendEntries(_)).then(|| node(2));
    assert_eq!(status.leader, leader, "after {message:?}");
}

/// §5.1, 1: "If one server's current term is smaller than the other's, then it updates its current term."
#[test]
fn follower_adopts_a_larger_term_from_any_message() {
    for message in message_with_term(5).into_iter().chain([request_vote(5, at(0, 0))]) {
        let mut lone = SingleNode::of(3);
        lone.receive(2, message.clone());
        assert_follows_in(&lone, 5, &message);
    }
}

/// §5.1, 2: "If a candidate discovers that its term is out of date, it reverts to follower state."
#[test]
fn candidate_steps_down_on_larger_term() {
    for message in message_with_term(5).into_iter().chain([request_vote(5, at(0, 0))]) {
        let mut lone = SingleNode::of(3);
        lone.become_candidate();
        assert_eq!((lone.status().role, lone.status().term), (Role::Candidate, term(1)));
        lone.receive(2, message.clone());
        assert_follows_in(&lone, 5, &message);
    }
}

/// §5.1, 3: a leader that discovers a later term reverts to follower state, too. (A RequestVote alone has no effect
/// while the leader is in contact with its quorum, dissertation 4.2.3.)
#[test]
fn leader_steps_down_on_larger_term() {
    for message in message_with_term(5) {
        let mut lone = SingleNode::leader(&ClusterSetup::of(3), 3);
        lone.receive(2, message.clone());
        assert_follows_in(&lone, 5, &message);
    }
}

/// Dissertation 9.6: neither a PreVote nor a granted PreVoteReply changes the receiver's term.
#[test]
fn pre_votes_do_not_change_the_term() {
    let messages = [crate::support::single_node::pre_vote(5, at(0, 0)), pre_vote_reply(5, true)];
    for message in messages {
        let mut lone = SingleNode::of(3);
        lone.receive(2, message);
        assert_eq!(lone.status().term, term(0));
        let mut leader = SingleNode::leader(&ClusterSetup::of(3), 3);
        leader.receive(2, crate::support::single_node::pre_vote(5, at(0, 0)));
        assert_eq!((leader.status().role, leader.status().term), (Role::Leader, term(1)));
    }
}

/// §5.1, 4: "If a server receives a request with a stale term number, it rejects the request."
#[test]
fn stale_term_request_is_refused_with_newer_term() {
    let setup = ClusterSetup::of(3).log(1, log_of_terms(&[1, 2])).term(1, 6);
    let follower = || SingleNode::with(&setup);
    let candidate = || {
        let mut lone = SingleNode::with(&setup);
        lone.become_candidate();
        lone
    };
    let leader = || SingleNode::leader(&setup, 3);
    let requests = [append(5, at(1, 1), vec![entry(2, 5)], 2), heartbeat(3), request_vote(5, at(9, 4))];
    for message in requests {
        for mut lone in [follower(), candidate(), leader()] {
            lone.clear_output();
            let before = lone.status();
            lone.receive(2, message.clone());
            let after = lone.status();
            assert_eq!((after.role, after.term, after.commit), (before.role, before.term, before.commit));
            assert_eq!(after.last, before.last, "the log is untouched by {message:?}");
            let answers = lone.take_sent();
            let [(2, answer)] = answers.as_slice() else { panic!("{answers:?} to {message:?}") };
            assert_eq!(answer.term(), before.term);
            match answer {
                Message::RequestVoteReply(reply) => assert!(!reply.granted),
                Message::AppendEntriesReply(reply) => assert_eq!(reply.outcome, AppendOutcome::Stale),
                other => panic!("{other:?} to {message:?}"),
            }
        }
    }
}
