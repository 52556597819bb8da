use std::cell::Cell;
use std::collections::BTreeMap;
use std::time::Duration;

use raft_actor::consensus::{LogPosition, NodeId, Term};
use serde::Deserialize;

use super::*;
use crate::oracle::{ReportedOutcome, RequestKind};
use crate::{FaultKind, Faults, SimCluster, SimRng};

/// A state machine that adds up the numbers in its commands, and responds with the sum.
#[derive(Clone, Default, Serialize, Deserialize)]
struct SumMachine(u64);

impl StateMachine for SumMachine {
    type Command = u64;
    type Response = u64;
    type Query = u64;
    type Answer = u64;

    fn apply(&mut self, ctx: &mut ApplyContext<'_>, add: u64) -> u64 {
        self.0 += add * ctx.index().get();
        self.0
    }

    fn query(&self, times: u64) -> u64 {
        self.0 * times
    }
}

struct ScriptedCluster {
    oracle: Oracle,
    replay: ReplayChecker<SumMachine>,
}

impl ScriptedCluster {
    /// Requests 1, 2 and 3 add 5, 6 and 7 at the indexes 10, 20 and 30. The oracle and the replay get the true results.
    fn new() -> Self {
        let mut cluster = Self {
            oracle: Oracle::default(),
            replay: ReplayChecker::with_factory(MachineFactory::InMemory(SumMachine::default)),
        };
        for (request, add, sum) in [(1, 5, 50), (2, 6, 170), (3, 7, 380)] {
            cluster.apply_request(request, add, sum).unwrap();
        }
        cluster
    }

    fn send_request(&mut self, request: u64, what: Request<u64, u64>) {
        let kind = if matches!(what, Request::Write(_)) { RequestKind::Write } else { RequestKind::Read };
        self.oracle.called(request, request, kind);
        self.replay.called(request, &what);
    }

    fn apply_request(&mut self, request: u64, add: u64, response: u64) -> Verdict {
        self.send_request(request, Request::Write(add));
        let position = LogPosition::new(Term::new(1), LogIndex::new(10 * request));
        let end = self.oracle.end();
        self.oracle.applied(NodeId::from(1), end, position, request, hash_of(&response)).unwrap();
        self.replay.follow(&self.oracle, &RecentResponses::default())
    }

    fn complete_read(&mut self, request: u64, times: u64, index: u64, answer: u64) -> Verdict {
        self.send_request(request, Request::ReadLocal(times));
        self.replay.answered(request, (LogIndex::new(index), QueryContext::default()), &answer)
    }
}

#[test]
fn correct_machine_is_accepted() {
    let mut cluster = ScriptedCluster::new();
    cluster.complete_read(10, 2, 30, 760).unwrap();
    cluster.complete_read(11, 3, 10, 150).unwrap();
    cluster.complete_read(12, 1, 0, 0).unwrap();
    cluster.replay.finish(&cluster.oracle, &BTreeMap::new()).unwrap();
}

#[test]
fn response_that_the_log_does_not_explain_is_caught() {
    let violation = ScriptedCluster::new().apply_request(4, 1, 419).unwrap_err();
    assert_eq!(violation.invariant, "response_of_a_replay", "{violation}");
    assert!(violation.what.contains("request 4 at 40@1"), "{violation}");
}

#[test]
fn answer_from_wrong_state_is_caught() {
    let mut cluster = ScriptedCluster::new();
    assert_eq!(cluster.complete_read(10, 1, 30, 170).unwrap_err().invariant, "answer_of_a_replay");
}

#[test]
fn answer_from_past_state_is_checked_at_the_end() {
    for (answer, holds) in [(170, true), (380, false)] {
        let mut cluster = ScriptedCluster::new();
        cluster.complete_read(10, 1, 20, answer).unwrap();
        assert_eq!(cluster.replay.finish(&cluster.oracle, &BTreeMap::new()).is_ok(), holds);
    }
}

#[test]
fn unanswered_command_may_still_be_applied() {
    let mut cluster = ScriptedCluster::new();
    cluster.send_request(4, Request::Write(1));
    cluster.oracle.returned(4, 40, ReportedOutcome::Unknown).unwrap();
    cluster.replay.unanswered(4, true);
    cluster.send_request(5, Request::Read(1));
    cluster.replay.unanswered(5, false);
    let position = LogPosition::new(Term::new(2), LogIndex::new(50));
    cluster.oracle.applied(NodeId::from(2), LogIndex::new(30), position, 4, hash_of(&430_u64)).unwrap();
    cluster.replay.follow(&cluster.oracle, &RecentResponses::default()).unwrap();
    assert_eq!(cluster.replay.asked.len(), 4, "the commands of the log, and nothing else");
}

#[test]
fn applied_failed_command_ends_replay_cleanly() {
    let mut cluster = ScriptedCluster::new();
    cluster.send_request(4, Request::Write(1));
    let position = LogPosition::new(Term::new(1), LogIndex::new(40));
    cluster.oracle.applied(NodeId::from(1), LogIndex::new(30), position, 4, hash_of(&420_u64)).unwrap();
    assert_eq!(cluster.oracle.returned(4, 40, ReportedOutcome::Failed).unwrap_err().invariant, "failed_is_not_applied");
    cluster.replay.unanswered(4, false);
    cluster.replay.follow(&cluster.oracle, &RecentResponses::default()).unwrap();
}

/// A state machine that claims to keep its state on a disk.
#[derive(Clone, Default, Serialize, Deserialize)]
struct FakeDurableMachine;

impl StateMachine for FakeDurableMachine {
    type Command = ();
    type Response = ();
    type Query = ();
    type Answer = ();

    fn apply(&mut self, _: &mut ApplyContext<'_>, (): ()) {}

    fn query(&self, (): ()) {}

    fn durable_through(&self) -> Option<LogIndex> {
        Some(LogIndex::new(7))
    }

    fn is_comparable() -> bool {
        false
    }
}

#[test]
fn machine_with_initial_state_is_not_replayed() {
    let mut replay = ReplayChecker::with_factory(MachineFactory::InMemory(|| FakeDurableMachine));
    let mut oracle = Oracle::default();
    oracle.called(1, 1, RequestKind::Write);
    replay.called(1, &Request::Write(()));
    let position = LogPosition::new(Term::new(1), LogIndex::new(8));
    oracle.applied(NodeId::from(1), LogIndex::ZERO, position, 1, 12345).unwrap();
    replay.follow(&oracle, &RecentResponses::default()).unwrap();
}

/// A faulty state machine that gives a wrong answer to every tenth query of a process.
#[derive(Clone, Default, Serialize, Deserialize)]
struct WrongAnswerMachine {
    sum: u64,
    #[serde(skip)]
    questions: Cell<u64>,
}

impl StateMachine for WrongAnswerMachine {
    type Command = u64;
    type Response = ();
    type Query = ();
    type Answer = u64;

    fn apply(&mut self, _: &mut ApplyContext<'_>, add: u64) {
        self.sum += add;
    }

    fn query(&self, (): ()) -> u64 {
        self.questions.set(self.questions.get() + 1);
        if self.questions.get().is_multiple_of(10) { 0 } else { self.sum }
    }
}

#[test]
fn nondeterministic_machine_is_caught() {
    // A restarted process counts from 0 again. The state machine of the replay never restarts.
    let faults = Faults::of([FaultKind::Crash, FaultKind::RestartStorm]);
    let cluster = SimCluster::<WrongAnswerMachine>::of(3).faults(faults).fault_duration(Duration::from_secs(20));
    let ask = |_: usize, chance: &mut SimRng| match chance.between(0..=1) {
        0 => Request::Read(()),
        add => Request::Write(add),
    };
    let failure = cluster.run(1, ask).unwrap_err();
    assert_eq!(failure.violation.invariant, "answer_of_a_replay", "{failure}");
}

/// A faulty state machine that has a different state in each process, but gives the same answers.
#[derive(Clone, Serialize, Deserialize)]
struct DivergingState {
    sum: u64,
    whose: u64,
}

impl Default for DivergingState {
    fn default() -> Self {
        thread_local!(static MADE: Cell<u64> = const { Cell::new(0) });
        Self { sum: 0, whose: MADE.replace(MADE.get() + 1) }
    }
}

impl StateMachine for DivergingState {
    type Command = u64;
    type Response = ();
    type Query = ();
    type Answer = u64;

    fn apply(&mut self, _: &mut ApplyContext<'_>, add: u64) {
        self.sum += add;
    }

    fn query(&self, (): ()) -> u64 {
        self.sum
    }
}

#[test]
fn hidden_state_divergence_is_caught_in_short_run() {
    let cluster = SimCluster::<DivergingState>::of(3).faults(Faults::none()).fault_duration(Duration::from_secs(1));
    let failure = cluster.run(1, |_: usize, _: &mut SimRng| Request::Write(1)).unwrap_err();
    assert_eq!(failure.violation.invariant, "equal_states", "{failure}");
}
