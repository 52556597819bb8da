//! Invalid messages from other servers are counted and dropped. They neither cause a panic nor corrupt the state.

use crate::{IdentityInput, Input};
use bytes::Bytes;

use super::leadership::{matched, reply, unacknowledged_leader};
use crate::testing::*;
use crate::*;

const NOW: Time = Time::from_millis(1);

/// Returns a follower of member 1 in term 3. Its log has entries of terms 1, 1 and 3, committed through index 2.
fn follower() -> Raft {
    let mut raft = Raft::new(start(2, [1, 2, 3], &[1, 1, 3]));
    step(&mut raft, NOW, received(1, append(3, at(3, 3), &[], 2, 1)));
    assert_eq!((raft.leader(), raft.commit()), (Some(id(1)), LogIndex::new(2)));
    raft
}

fn append(term: u64, prev: LogPosition, terms: &[u64], commit: u64, round: u64) -> Message {
    let entries = entries(prev.index.get().saturating_add(1).min(u64::MAX - 9), terms);
    let commit = LogIndex::new(commit);
    let round = Round::new(round);
    Message::AppendEntries(AppendEntries { commit, round, ..append_entries(term, prev, entries) })
}

/// Checks that `raft` drops `message` and counts it for `reason`, sends nothing and changes nothing.
#[track_caller]
fn assert_dropped(mut raft: Raft, from: u64, message: Message, reason: IgnoreReason) {
    let before = raft.status();
    let counted = raft.ignored().count(reason);
    let effects = step(&mut raft, NOW, received(from, message));
    assert!(effects.is_empty(), "{effects:?}");
    assert_eq!(raft.ignored().count(reason), counted + 1, "{:?}", raft.ignored());
    assert_eq!(raft.status(), before);
}

/// Returns member 1 as the leader of term 1. Both followers have acknowledged its first entry.
fn leader() -> Raft {
    let (mut raft, now) = unacknowledged_leader();
    step(&mut raft, now, Input::Persisted(WriteSeq::new(2)));
    step(&mut raft, now, received(2, matched(1, 1)));
    step(&mut raft, now, received(3, matched(2, 1)));
    assert_eq!(raft.commit(), LogIndex::new(1));
    raft
}

#[test]
fn message_from_own_node_id_is_dropped() {
    assert_dropped(follower(), 2, append(3, at(3, 3), &[], 3, 2), IgnoreReason::FromSelf);
}

#[test]
fn entries_with_gaps_or_falling_terms_are_dropped() {
    assert_dropped(follower(), 1, append(3, at(3, 3), &[3, 2], 3, 2), IgnoreReason::Malformed);
    let gap = AppendEntries { round: Round::new(2), ..append_entries(3, at(3, 3), entries(5, &[3])) };
    assert_dropped(follower(), 1, Message::AppendEntries(gap), IgnoreReason::Malformed);
}

#[test]
fn maximum_index_is_refused_or_dropped() {
    assert_dropped(follower(), 1, append(3, at(3, u64::MAX), &[3], 3, 2), IgnoreReason::Malformed);
    let mut raft = follower();
    let effects = step(&mut raft, NOW, received(1, append(3, at(3, u64::MAX), &[], u64::MAX, 2)));
    let hint = AppendOutcome::Conflict { refused: LogIndex::new(u64::MAX), hint: at(3, 3) };
    let (_, Message::AppendEntriesReply(reply)) = sent(&effects)[0] else { panic!("{effects:?}") };
    assert_eq!((reply.outcome, raft.commit()), (hint, LogIndex::new(2)));
}

#[test]
fn commit_index_beyond_log_is_clamped_to_message() {
    let mut raft = follower();
    step(&mut raft, NOW, received(1, append(3, at(1, 2), &[3], u64::MAX, 2)));
    assert_eq!(raft.commit(), LogIndex::new(3));
}

#[test]
fn second_leader_of_the_same_term_is_dropped() {
    assert_dropped(follower(), 3, append(3, at(3, 3), &[3], 3, 2), IgnoreReason::SecondLeader);
    assert_dropped(leader(), 3, append(1, at(1, 1), &[1], 1, 2), IgnoreReason::SecondLeader);
}

#[test]
fn message_contradicting_committed_entry_is_dropped() {
    assert_dropped(follower(), 1, append(3, at(1, 1), &[2], 2, 2), IgnoreReason::ConflictsWithCommitted);
    assert_dropped(follower(), 1, append(3, at(2, 2), &[], 2, 2), IgnoreReason::ConflictsWithCommitted);
}

#[test]
fn stale_term_is_answered_with_current_term() {
    let mut raft = follower();
    let effects = step(&mut raft, NOW, received(3, append(2, at(1, 1), &[2], 2, 77)));
    let stale =
        AppendEntriesReply { term: Term::new(3), round: Round::new(77), outcome: AppendOutcome::Stale, damage: None };
    assert_eq!(sent(&effects), [(id(3), &Message::AppendEntriesReply(stale))]);
    let request = RequestVote { term: Term::new(2), last: at(1, 9), leadership_transfer: true };
    let effects = step(&mut raft, NOW, received(3, Message::RequestVote(request)));
    let refusal = RequestVoteReply { term: Term::new(3), granted: false };
    assert_eq!(sent(&effects), [(id(3), &Message::RequestVoteReply(refusal))]);
}

#[test]
fn candidate_with_impossible_last_term_is_dropped() {
    let last = at(9, 9);
    let request = RequestVote { term: Term::new(9), last, leadership_transfer: true };
    assert_dropped(follower(), 3, Message::RequestVote(request), IgnoreReason::Malformed);
    assert_dropped(follower(), 3, Message::PreVote(PreVote { term: Term::new(9), last }), IgnoreReason::Malformed);
}

#[test]
fn non_member_replies_and_their_terms_are_ignored() {
    let reply = |term| RequestVoteReply { term: Term::new(term), granted: true };
    assert_dropped(leader(), 9, Message::RequestVoteReply(reply(40)), IgnoreReason::UnknownSender);
}

#[test]
fn ack_of_unsent_entries_is_dropped() {
    let matched = |index| AppendOutcome::Matched { durable: LogIndex::new(index) };
    let conflict = |refused, hint| AppendOutcome::Conflict { refused: LogIndex::new(refused), hint };
    assert_dropped(leader(), 2, reply(1, matched(2)), IgnoreReason::BeyondSent);
    assert_dropped(leader(), 2, reply(1, matched(u64::MAX)), IgnoreReason::BeyondSent);
    assert_dropped(leader(), 2, reply(u64::MAX, matched(1)), IgnoreReason::BeyondSent);
    assert_dropped(leader(), 2, reply(0, matched(1)), IgnoreReason::BeyondSent);
    assert_dropped(leader(), 2, reply(1, conflict(u64::MAX, at(1, 1))), IgnoreReason::BeyondSent);
    assert_dropped(leader(), 2, reply(1, conflict(1, at(1, 1))), IgnoreReason::Malformed);
    assert_dropped(leader(), 2, reply(1, AppendOutcome::Stale), IgnoreReason::Malformed);
}

#[test]
fn no_message_makes_any_role_panic() {
    let extremes = [0, 1, 2, 3, 5, u64::MAX - 1, u64::MAX];
    let positions: Vec<LogPosition> = extremes.iter().flat_map(|t| extremes.iter().map(|i| at(*t, *i))).collect();
    let mut messages = Vec::new();
    for term in extremes.map(Term::new) {
        for granted in [true, false] {
            messages.push(Message::PreVoteReply(PreVoteReply { term, granted }));
            messages.push(Message::RequestVoteReply(RequestVoteReply { term, granted }));
        }
        for position in positions.iter().copied() {
            let prev = position;
            let last = position;
            let index = position.index;
            messages.push(Message::PreVote(PreVote { term, last }));
            messages.push(Message::RequestVote(RequestVote { term, last, leadership_transfer: index.get() % 2 == 0 }));
            for terms in [&[][..], &[1], &[3, 3], &[9, 2]] {
                messages.push(append(term.get(), prev, terms, index.get(), position.term.get()));
            }
            let outcomes = [
                AppendOutcome::Matched { durable: index },
                AppendOutcome::Conflict { refused: index, hint: at(position.term.get(), index.prev().get()) },
                AppendOutcome::Conflict { refused: LogIndex::new(2), hint: position },
                AppendOutcome::Stale,
            ];
            for (outcome, round) in outcomes.into_iter().zip([1, 2, u64::MAX, 0].map(Round::new)) {
                messages.push(Message::AppendEntriesReply(AppendEntriesReply { term, round, outcome, damage: None }));
            }
        }
    }
    let mut candidate = Raft::new(start(2, [1, 2, 3], &[1, 1, 3]));
    step(&mut candidate, Time::from_millis(300), Input::Deadline);
    let mut leader = leader();
    step(&mut leader, NOW, Input::Propose { id: ProposalId(1), commands: vec![Bytes::new(); 3].into() });
    for role in [follower(), candidate, leader] {
        // Send each message to a fresh copy of the role, and also all of them, one after another, to a single copy.
        let mut worn = role.clone();
        for message in &messages {
            for from in [1, 2, 3, 9] {
                step(&mut role.clone(), NOW, received(from, message.clone()));
                let effects = step(&mut worn, NOW, received(from, message.clone()));
                let has_halted = effects.iter().any(|effect| matches!(effect, Effect::Halt { .. }));
                assert!(!has_halted, "{message:?}: {effects:?}");
            }
        }
    }
}

#[test]
fn candidate_with_replaced_disk_needs_a_newer_log() {
    let with_new_disk_of_3 = || {
        let mut raft = follower();
        let bound = Input::Identity(IdentityInput::DiskBound { peer: id(3), directory: DirectoryId(30) });
        raft.step(NOW, bound, &mut Effects::new());
        step(&mut raft, NOW, Input::Identity(IdentityInput::Met { peer: id(3), directory: DirectoryId(31) }));
        raft
    };
    let request = |last| Message::RequestVote(RequestVote { term: Term::new(4), last, leadership_transfer: true });
    assert_dropped(with_new_disk_of_3(), 3, request(at(3, 3)), IgnoreReason::OtherDirectory);
    let mut raft = with_new_disk_of_3();
    step(&mut raft, NOW, received(3, request(at(3, 9))));
    assert_eq!(raft.term(), Term::new(4), "it may have been added again");
}
