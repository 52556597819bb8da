use super::*;
use crate::testing::*;
use crate::*;

fn valid_leader_state() -> InvariantState {
    let hard_state = HardState { term: Term::new(2), vote: Some(id(1)), damage: None };
    InvariantState {
        id: id(1),
        role: Role::Leader,
        hard_state,
        hard_state_durable: hard_state,
        has_pledge: false,
        ordered: WriteSeq::new(5),
        persisted: WriteSeq::new(4),
        base: at(1, 1),
        snapshot: at(1, 2),
        has_snapshot: true,
        is_installing: false,
        applied: LogIndex::new(2),
        apply_ordered: LogIndex::new(3),
        commit: at(2, 4),
        durable: LogIndex::new(4),
        last: at(2, 6),
        configuration: at(1, 1),
        is_removed_leader: false,
        hands_over_to: None,
        is_quiescent: false,
    }
}

#[test]
fn each_broken_invariant_is_named() {
    assert_eq!(check_state(&valid_leader_state()), Ok(()));
    type Corruption = fn(&mut InvariantState);
    let breaks: [(Corruption, &str); 11] = [
        (|f| f.base = at(1, 3), "now.base.index <= now.snapshot.index"),
        (|f| f.applied = LogIndex::new(1), "now.snapshot.index <= now.applied"),
        (|f| f.has_snapshot = false, "now.has_snapshot"),
        (|f| f.apply_ordered = LogIndex::new(1), "now.applied <= now.apply_ordered"),
        (|f| f.apply_ordered = LogIndex::new(5), "now.apply_ordered <= now.commit.index"),
        (|f| f.last = at(2, 3), "now.commit.index <= now.last.index"),
        (|f| f.durable = LogIndex::new(9), "now.durable <= now.last.index"),
        (|f| f.last = at(9, 6), "now.last.term <= now.hard_state.term"),
        (|f| f.hard_state.vote = Some(id(2)), "is_vote_kept"),
        (|f| f.is_removed_leader = true, "!now.is_removed_leader || now.configuration.index > now.commit.index"),
        (|f| f.hard_state_durable.vote = None, "now.hard_state_durable == now.hard_state"),
    ];
    for (break_it, named) in breaks {
        let mut broken = valid_leader_state();
        break_it(&mut broken);
        let violation = check_state(&broken).expect_err(named);
        assert!(violation.contains(named), "{violation}");
        assert!(violation.contains("InvariantState {"), "the violation contains the values: {violation}");
    }
}

#[test]
fn reply_ahead_of_durable_state_is_a_violation() {
    let send = |message| [Effect::Send { to: id(2), message }];
    let reply = |durable| AppendEntriesReply {
        term: Term::new(2),
        damage: None,
        round: Round::new(1),
        outcome: AppendOutcome::Matched { durable: LogIndex::new(durable) },
    };
    let check = |effects: &[Effect]| check_effects(&valid_leader_state(), effects).is_ok();
    assert!(check(&send(Message::AppendEntriesReply(reply(4)))));
    assert!(!check(&send(Message::AppendEntriesReply(reply(5)))));
    let vote = |term| Message::RequestVoteReply(RequestVoteReply { term: Term::new(term), granted: true });
    assert!(!check(&send(vote(2))), "this member voted for itself");
    assert!(!check(&send(vote(3))), "term 3 is not durable");
    let timeout_now = send(Message::TimeoutNow(TimeoutNow { term: Term::new(2) }));
    assert!(!check(&timeout_now), "this leader is not handing over");
    assert!(
        check_effects(&InvariantState { hands_over_to: Some(id(2)), ..valid_leader_state() }, &timeout_now).is_ok()
    );
    assert!(!check(&[Effect::Apply { through: LogIndex::new(5) }]), "the entry is neither committed nor durable");
}

#[test]
fn violation_halts_member_and_reports_values() {
    let mut raft = Raft::new(StartState { applied: LogIndex::new(7), ..start(1, [1, 2, 3], &[1, 1]) });
    let effects = step(&mut raft, Time::from_millis(900), Input::Deadline);
    let [Effect::Halt { violation }] = &effects[..] else { panic!("{effects:?}") };
    assert!(violation.contains("LogIndex(7)"), "{violation}");
    assert!(raft.is_halted());
    assert_eq!(raft.next_deadline(), Time::NEVER);
    assert!(step(&mut raft, Time::from_millis(999), Input::Deadline).is_empty());
}

#[test]
fn confirming_unrequested_write_or_apply_halts_member() {
    for input in [Input::Persisted(WriteSeq::new(1)), Input::Applied(LogIndex::new(1))] {
        let mut raft = Raft::new(start(1, [1, 2, 3], &[1, 1]));
        let effects = step(&mut raft, Time::ZERO, input);
        assert!(matches!(&effects[..], [Effect::Halt { .. }]), "{effects:?}");
    }
}
