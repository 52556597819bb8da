//! Tests of how leadership is won, kept and lost: ignoring candidates while a leader is alive, check-quorum.

use std::time::Duration;

use bytes::Bytes;

use crate::testing::*;
use crate::*;

fn request_vote(term: u64, last: LogPosition, leadership_transfer: bool) -> Message {
    Message::RequestVote(RequestVote { term: Term::new(term), last, leadership_transfer })
}

fn heartbeat(term: u64) -> Message {
    Message::AppendEntries(append_entries(term, LogPosition::ZERO, Entries::new()))
}

/// Returns a leader of term 1 in a cluster of three, and the time of its election. No member has replied to it since.
pub(super) fn unacknowledged_leader() -> (Raft, Time) {
    let mut raft = Raft::new(start(1, [1, 2, 3], &[]));
    let now = raft.next_deadline();
    step(&mut raft, now, Input::Deadline);
    let granted = PreVoteReply { term: Term::new(1), granted: true };
    step(&mut raft, now, received(2, Message::PreVoteReply(granted)));
    let granted = RequestVoteReply { term: Term::new(1), granted: true };
    step(&mut raft, now, received(2, Message::RequestVoteReply(granted)));
    assert_eq!(raft.role(), Role::Candidate, "the candidate's own vote is not durable yet");
    step(&mut raft, now, Input::Persisted(WriteSeq::new(1)));
    assert_eq!(raft.role(), Role::Leader);
    (raft, now)
}

pub(super) fn reply(round: u64, outcome: AppendOutcome) -> Message {
    let term = Term::new(1);
    let round = Round::new(round);
    Message::AppendEntriesReply(AppendEntriesReply { term, round, outcome, damage: None })
}

pub(super) fn matched(round: u64, durable: u64) -> Message {
    reply(round, AppendOutcome::Matched { durable: LogIndex::new(durable) })
}

#[test]
fn candidate_leads_only_after_own_vote_is_durable() {
    unacknowledged_leader();
}

/// A follower that hears a leader ignores other candidates and their terms.
#[test]
fn follower_with_live_leader_ignores_candidates() {
    let mut raft = Raft::new(start(2, [1, 2, 3], &[]));
    step(&mut raft, Time::from_millis(50), received(1, heartbeat(1)));
    let effects = step(&mut raft, Time::from_millis(149), received(3, request_vote(9, at(8, 8), false)));
    assert!(effects.is_empty(), "{effects:?}");
    assert_eq!((raft.term(), raft.ignored().count(IgnoreReason::LeaderAlive)), (Term::new(1), 1));
    step(&mut raft, Time::from_millis(150), received(3, request_vote(9, at(8, 8), false)));
    assert_eq!((raft.term(), raft.vote()), (Term::new(9), Some(id(3))), "the minimum election timeout has passed");
}

#[test]
fn transfer_candidate_gets_vote_at_once() {
    let mut raft = Raft::new(start(2, [1, 2, 3], &[]));
    step(&mut raft, Time::from_millis(50), received(1, heartbeat(1)));
    step(&mut raft, Time::from_millis(51), received(3, request_vote(2, at(1, 1), true)));
    assert_eq!((raft.term(), raft.vote()), (Term::new(2), Some(id(3))));
}

#[test]
fn leader_ignores_candidates_only_with_quorum() {
    let (mut raft, now) = unacknowledged_leader();
    let later = now.after(Duration::from_millis(99));
    step(&mut raft, later, received(3, request_vote(5, at(1, 1), false)));
    assert_eq!((raft.role(), raft.term()), (Role::Leader, Term::new(1)));
    let later = now.after(Duration::from_millis(100));
    step(&mut raft, later, received(3, request_vote(5, at(1, 1), false)));
    assert_eq!((raft.role(), raft.term()), (Role::Follower, Term::new(5)));
}

#[test]
fn quorum_contact_dates_from_send_of_acked_round() {
    let (mut raft, now) = unacknowledged_leader();
    let at = |ms| now.after(Duration::from_millis(ms));
    let effects = step(&mut raft, at(10), Input::Deadline);
    let (_, Message::AppendEntries(heartbeat)) = sent(&effects)[0] else { panic!("{effects:?}") };
    let round = heartbeat.round.get();
    // The reply is delayed. It proves only that the follower still followed this leader when the heartbeat was sent.
    step(&mut raft, at(99), received(2, matched(round, 0)));
    step(&mut raft, at(108), Input::Deadline);
    assert_eq!(raft.role(), Role::Leader);
    step(&mut raft, at(111), Input::Deadline);
    assert_eq!(raft.role(), Role::Follower, "no follower is known to have followed the leader since 10 ms");
}

/// "... initial empty AppendEntries RPCs (heartbeat) ... repeat during idle periods" (§5.2). Entries count as
/// heartbeats.
#[test]
fn follower_that_just_acked_needs_no_heartbeat() {
    let (mut raft, now) = unacknowledged_leader();
    let at = |ms| now.after(Duration::from_millis(ms));
    let heartbeat = u64::try_from(raft.settings().heartbeat().as_millis()).expect("a short time");
    step(&mut raft, now, Input::Persisted(WriteSeq::new(2)));
    step(&mut raft, at(1), received(2, matched(1, 1)));
    step(&mut raft, at(1), received(3, matched(2, 1)));
    let half = heartbeat / 2;
    let commands = vec![Bytes::from_static(b"x")].into();
    let proposed = step(&mut raft, at(half), Input::Propose { id: ProposalId(1), commands });
    let rounds: Vec<(u64, u64)> = proposed
        .iter()
        .filter_map(|effect| {
            let Effect::Replicate(order) = effect else { return None };
            Some((order.peer.get(), order.round.get()))
        })
        .collect();
    let [(2, of_2), (3, of_3)] = rounds[..] else { panic!("{proposed:?}") };
    step(&mut raft, at(half), received(2, matched(of_2, 1)));
    let mut deaf = raft.clone();
    let heartbeats = sent(&step(&mut deaf, at(heartbeat), Input::Deadline)).len();
    assert_eq!(heartbeats, 2, "one follower has not echoed the entries");
    step(&mut raft, at(half), received(3, matched(of_3, 1)));
    assert!(sent(&step(&mut raft, at(heartbeat), Input::Deadline)).is_empty());
    assert_eq!(raft.next_deadline(), at(half + heartbeat), "the interval counts from when the entries were sent");
    assert_eq!(sent(&step(&mut raft, at(half + heartbeat), Input::Deadline)).len(), 2);
}
