//! Tests of single members, step by step.

mod invalid_messages;
mod leadership;

use crate::testing::*;
use crate::*;
use crate::{IdentityInput, Input};

#[test]
fn member_waits_until_suffrage_is_granted() {
    let mut raft = Raft::new(StartState { suffrage: false, ..start(1, [1], &[]) });
    assert!(step(&mut raft, Time::from_millis(500), Input::Deadline).is_empty());
    assert_eq!(raft.role(), Role::Follower);
    step(&mut raft, Time::from_millis(500), Input::Identity(IdentityInput::MayVote));
    assert_eq!(raft.next_deadline(), Time::from_millis(500));
    step(&mut raft, Time::from_millis(500), Input::Deadline);
    assert_eq!(raft.role(), Role::Candidate);
}

#[test]
fn unconfigured_joiner_never_campaigns_or_votes() {
    let mut raft = Raft::new(start(4, [], &[]));
    assert_eq!(raft.role(), Role::Learner);
    for round in 1..10 {
        assert!(step(&mut raft, Time::from_millis(round * 500), Input::Deadline).is_empty());
    }
    let request = RequestVote { term: Term::new(1), last: at(0, 0), leadership_transfer: false };
    let effects = step(&mut raft, Time::from_millis(9000), received(1, Message::RequestVote(request)));
    let Effect::Persist { seq, .. } = effects[0] else { panic!("{effects:?}") };
    let effects = step(&mut raft, Time::from_millis(9000), Input::Persisted(seq));
    assert_eq!(
        sent(&effects)[0].1,
        &Message::RequestVoteReply(RequestVoteReply { term: Term::new(1), granted: false })
    );
}

/// The leader takes the acknowledgement for a sign that the follower expects no more heartbeats.
#[test]
fn new_disk_of_founder_is_quiescent_when_it_acknowledges_that() {
    let mut state = start(2, [1, 2, 3], &[1]);
    state.settings.rest_after_ms = 1000;
    let mut raft = Raft::new(state);
    let now = Time::from_millis(1);
    raft.step(now, Input::Identity(IdentityInput::Joined(true)), &mut Effects::new());
    let last =
        AppendEntries { commit: LogIndex::new(1), rest: true, ..append_entries(1, at(1, 1), Entries::default()) };
    let effects = step(&mut raft, now, received(1, Message::AppendEntries(last)));
    let Message::AppendEntriesReply(reply) = sent(&effects)[0].1 else { panic!("{effects:?}") };
    assert_eq!(reply.outcome, AppendOutcome::Matched { durable: LogIndex::new(1) });
    assert!(raft.is_quiescent());
}

/// The second leader is another node, or another disk of the first leader's node.
#[test]
fn blank_member_follows_another_founding_in_the_same_term() {
    for second in [2, 1] {
        let state = StartState { directory: Some(DirectoryId(44)), ..start(4, [], &[]) };
        let mut raft = Raft::new(state).with_introductions(IntroductionRules::default());
        let now = Time::from_millis(1);
        let probe = AppendEntries { commit: LogIndex::new(9), ..append_entries(2, at(0, 0), Entries::default()) };
        for (leader, disk, append) in [(1, 11, probe), (second, 22, append_entries(2, at(0, 0), entries(1, &[2])))] {
            step(
                &mut raft,
                now,
                Input::Identity(IdentityInput::Met { peer: id(leader), directory: DirectoryId(disk) }),
            );
            step(&mut raft, now, received(leader, Message::AppendEntries(append)));
        }
        assert_eq!((raft.leader(), raft.log().last().index.get(), raft.commit().get()), (Some(id(second)), 1, 0));
    }
}
