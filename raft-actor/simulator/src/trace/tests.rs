use raft_actor::consensus::{GroupId, Message, PreVote, Role, Term};

use super::*;

fn moment(role: Role, term: u64, commit: u64) -> TracedMemberState {
    TracedMemberState { id: NodeId::from(2), role, term: Term::new(term), commit: LogIndex::new(commit) }
}

fn at(micros: u64) -> Time {
    Time::from_micros(micros)
}

fn role_changed() -> Effect {
    Effect::RoleChanged { role: Role::Leader, term: Term::new(3), leader: None, noop: Some(LogIndex::new(5)) }
}

fn pre_vote(term: u64) -> Envelope {
    let last = LogPosition::new(Term::new(2), LogIndex::new(4));
    let message = Message::PreVote(PreVote { term: Term::new(term), last });
    Envelope { from: NodeId::from(2), to: NodeId::from(1), group: GroupId::new(1), body: Body::Raft(message) }
}

#[test]
fn trace_prints_events_like_golden_scripts() {
    let mut trace = Trace::with_capacity(10);
    trace.step(at(12_345_678), moment(Role::Candidate, 3, 4), moment(Role::Leader, 3, 4), &[role_changed()]);
    trace.record_message(at(12_345_700), DeliveryStage::IsLost, &pre_vote(4));
    trace.record_apply(at(12_400_000), NodeId::from(1), LogPosition::new(Term::new(2), LogIndex::new(4)), 0xabc);
    trace.step(at(12_400_001), moment(Role::Leader, 3, 4), moment(Role::Leader, 3, 6), &[]);
    trace.note(at(13_000_000), Some(NodeId::from(1)), "crashes", 0);
    let lines: Vec<String> = trace.latest().collect();
    assert_eq!(
        lines,
        [
            "12.345678s n2@3 candidate => leader, noop at 5",
            "12.345700s n2@4 -x n1 PreVote last=4@2",
            "12.400000s n1 applies 4@2, response 0000000000000abc",
            "12.400001s n2@3 commits 4 => 6",
            "13.000000s n1 crashes",
        ]
    );
    assert_eq!(trace.events, 5);
}

#[test]
fn trace_keeps_latest_events_and_hashes_all() {
    let run = |kept_max, second| {
        let mut trace = Trace::with_capacity(kept_max);
        trace.record_message(at(1), DeliveryStage::Leaves, &pre_vote(4));
        trace.record_message(at(2), DeliveryStage::Leaves, &pre_vote(second));
        trace.note(at(3), None, "heals", 0);
        trace
    };
    assert_eq!(run(2, 5).latest().count(), 2);
    assert_eq!(run(0, 5).latest().count(), 0);
    assert_eq!(run(2, 5).hash(), run(0, 5).hash(), "the number of kept events makes no difference");
    assert_ne!(run(0, 5).hash(), run(0, 6).hash());
    // The hash is written down so that it cannot change by accident. A change makes all recorded hashes of other builds
    // useless.
    assert_eq!(run(0, 5).hash(), 14_487_306_708_657_311_345);
}
