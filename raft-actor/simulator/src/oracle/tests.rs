use proptest::prelude::*;
use raft_actor::consensus::Term;
use rand::SeedableRng;
use rand::rngs::StdRng;

use super::*;

mod event_generator;

use event_generator::random_events;

fn at(index: u64) -> LogPosition {
    LogPosition::new(Term::new(1), LogIndex::new(index))
}

fn done_at(index: u64) -> ReportedOutcome {
    ReportedOutcome::Done { index: LogIndex::new(index), answer: 0 }
}

fn node(id: u64) -> NodeId {
    NodeId::from(id)
}

/// A scripted cluster: only the checker of client outcomes (`Oracle`) is real, and each event happens when the test
/// says so.
#[derive(Default)]
struct ScriptedCluster {
    oracle: Oracle,
    now_us: u64,
    last_request: u64,
}

impl ScriptedCluster {
    fn send_request(&mut self, kind: RequestKind) -> u64 {
        self.now_us += 10;
        self.last_request += 1;
        self.oracle.called(self.last_request, self.now_us, kind);
        self.last_request
    }

    /// Lets node 1 apply a request at `index`, after the end of the log.
    fn apply_request(&mut self, index: u64, request: u64) -> Verdict {
        let end = self.oracle.end();
        self.oracle.applied(node(1), end, at(index), request, 0)
    }

    fn finish_request(&mut self, request: u64, fate: ReportedOutcome) -> Verdict {
        self.now_us += 10;
        self.oracle.returned(request, self.now_us, fate)
    }

    /// Lets a write be applied at `index` and acknowledged.
    fn complete_write(&mut self, index: u64) -> u64 {
        let write = self.send_request(RequestKind::Write);
        self.apply_request(index, write).unwrap();
        self.finish_request(write, done_at(index)).unwrap();
        write
    }

    fn complete_read(&mut self, kind: RequestKind, index: u64) -> Verdict {
        let read = self.send_request(kind);
        self.finish_request(read, done_at(index))
    }
}

#[track_caller]
fn assert_violation(invariant: &str, verdict: Verdict) {
    match verdict {
        Err(violation) => assert_eq!(violation.invariant, invariant, "{violation}"),
        Ok(()) => panic!("accepted, but {invariant} does not hold"),
    }
}

#[test]
fn acked_write_never_applied_is_caught() {
    let mut cluster = ScriptedCluster::default();
    let write = cluster.send_request(RequestKind::Write);
    assert_violation("acknowledged_is_applied", cluster.finish_request(write, done_at(3)));
}

#[test]
fn acked_write_at_other_index_is_caught() {
    let mut cluster = ScriptedCluster::default();
    let one = cluster.send_request(RequestKind::Write);
    let two = cluster.send_request(RequestKind::Write);
    cluster.apply_request(3, one).unwrap();
    cluster.apply_request(4, two).unwrap();
    assert_violation("acknowledged_is_applied", cluster.finish_request(one, done_at(4)));
}

#[test]
fn overwritten_acked_write_is_caught() {
    let mut cluster = ScriptedCluster::default();
    cluster.complete_write(3);
    let other = cluster.send_request(RequestKind::Write);
    assert_violation("one_log", cluster.oracle.applied(node(2), LogIndex::ZERO, at(3), other, 0));
}

#[test]
fn acked_write_skipped_by_a_node_is_caught() {
    let mut cluster = ScriptedCluster::default();
    cluster.complete_write(3);
    let other = cluster.send_request(RequestKind::Write);
    assert_violation("nothing_is_skipped", cluster.oracle.applied(node(2), LogIndex::ZERO, at(5), other, 0));
}

#[test]
fn acked_write_missing_at_the_end_is_caught() {
    let mut cluster = ScriptedCluster::default();
    cluster.complete_write(3);
    cluster.complete_write(5);
    cluster.oracle.finish([(node(1), LogIndex::new(5)), (node(2), LogIndex::new(5))]).unwrap();
    assert_violation(
        "nothing_is_lost",
        cluster.oracle.finish([(node(1), LogIndex::new(5)), (node(2), LogIndex::new(3))]),
    );
}

#[test]
fn write_never_sent_is_caught() {
    let mut cluster = ScriptedCluster::default();
    assert_violation("no_phantom_write", cluster.apply_request(3, 99));
    let read = cluster.send_request(RequestKind::Read);
    assert_violation("no_phantom_write", cluster.apply_request(3, read));
}

#[test]
fn write_that_is_applied_twice_is_caught() {
    let mut cluster = ScriptedCluster::default();
    let write = cluster.complete_write(3);
    assert_violation("applied_once", cluster.apply_request(4, write));
    let unknown = cluster.send_request(RequestKind::Write);
    cluster.finish_request(unknown, ReportedOutcome::Unknown).unwrap();
    cluster.apply_request(5, unknown).unwrap();
    assert_violation("applied_once", cluster.apply_request(6, unknown));
}

#[test]
fn applying_a_failed_write_is_caught() {
    let mut cluster = ScriptedCluster::default();
    let write = cluster.send_request(RequestKind::Write);
    cluster.finish_request(write, ReportedOutcome::Failed).unwrap();
    assert_violation("failed_is_not_applied", cluster.apply_request(3, write));
    let write = cluster.send_request(RequestKind::Write);
    cluster.apply_request(4, write).unwrap();
    assert_violation("failed_is_not_applied", cluster.finish_request(write, ReportedOutcome::Failed));
}

#[test]
fn write_overtaking_earlier_one_is_caught() {
    let mut cluster = ScriptedCluster::default();
    cluster.complete_write(5);
    let later = cluster.send_request(RequestKind::Write);
    assert_violation("real_time_order", cluster.oracle.applied(node(2), LogIndex::ZERO, at(4), later, 0));
    // Two concurrent writes may be applied in any order. But after another member has applied a later entry, it is too
    // late to apply one at index 4.
    let mut cluster = ScriptedCluster::default();
    let one = cluster.send_request(RequestKind::Write);
    let two = cluster.send_request(RequestKind::Write);
    cluster.apply_request(5, one).unwrap();
    assert_violation("nothing_is_skipped", cluster.oracle.applied(node(2), LogIndex::ZERO, at(4), two, 0));
}

#[test]
fn apply_on_diverged_state_is_caught() {
    let mut cluster = ScriptedCluster::default();
    let first = cluster.complete_write(3);
    let second = cluster.complete_write(5);
    cluster.oracle.applied(node(2), LogIndex::ZERO, at(3), first, 0).unwrap();
    assert_violation("nothing_is_skipped", cluster.oracle.applied(node(2), LogIndex::ZERO, at(5), second, 0));
    // The node applies its last command a second time, as if it had forgotten at a restart that it was applied.
    assert_violation("nothing_is_skipped", cluster.oracle.applied(node(2), LogIndex::new(5), at(5), second, 0));
}

#[test]
fn nodes_that_respond_differently_are_caught() {
    let mut cluster = ScriptedCluster::default();
    let write = cluster.complete_write(3);
    cluster.oracle.applied(node(2), LogIndex::ZERO, at(3), write, 0).unwrap();
    assert_violation("same_response", cluster.oracle.applied(node(3), LogIndex::ZERO, at(3), write, 1));
}

#[test]
fn wrong_response_to_client_is_caught() {
    let mut cluster = ScriptedCluster::default();
    let write = cluster.send_request(RequestKind::Write);
    cluster.apply_request(3, write).unwrap();
    assert_violation(
        "told_what_was_responded",
        cluster.finish_request(write, ReportedOutcome::Done { index: LogIndex::new(3), answer: 1 }),
    );
}

#[test]
fn linearizable_read_sees_earlier_acked_writes() {
    let mut cluster = ScriptedCluster::default();
    let early = cluster.send_request(RequestKind::Read);
    cluster.complete_write(3);
    cluster.finish_request(early, done_at(0)).unwrap();
    cluster.complete_read(RequestKind::Read, 3).unwrap();
    assert_violation("linearizable_read", cluster.complete_read(RequestKind::Read, 0));
}

#[test]
fn linearizable_reads_never_go_back() {
    let mut cluster = ScriptedCluster::default();
    let write = cluster.send_request(RequestKind::Write);
    cluster.apply_request(3, write).unwrap();
    let beside = cluster.send_request(RequestKind::Read);
    cluster.complete_read(RequestKind::Read, 3).unwrap();
    cluster.finish_request(beside, done_at(0)).unwrap();
    assert_violation("linearizable_read", cluster.complete_read(RequestKind::Read, 0));
}

#[test]
fn read_of_future_or_invented_state_is_caught() {
    let mut cluster = ScriptedCluster::default();
    cluster.complete_write(3);
    assert_violation("reads_see_a_state", cluster.complete_read(RequestKind::Read, 4));
    assert_violation("reads_see_a_state", cluster.complete_read(RequestKind::LocalRead(node(1)), 2));
}

/// Local reads may be stale, but never go back as long as their node runs.
#[test]
fn local_reads_may_be_stale_but_are_monotonic() {
    let mut cluster = ScriptedCluster::default();
    cluster.complete_write(3);
    cluster.complete_write(4);
    let local = RequestKind::LocalRead(node(2));
    cluster.complete_read(local, 0).unwrap();
    cluster.complete_read(RequestKind::LocalRead(node(1)), 4).unwrap();
    cluster.complete_read(local, 3).unwrap();
    let beside = cluster.send_request(local);
    cluster.complete_read(local, 4).unwrap();
    cluster.finish_request(beside, done_at(3)).unwrap();
    assert_violation("local_reads_go_forward", cluster.complete_read(local, 3));
    cluster.oracle.started(node(2));
    cluster.complete_read(local, 0).unwrap();
}

#[test]
fn violation_names_client_request_and_time() {
    let mut cluster = ScriptedCluster::default();
    cluster.complete_write(3);
    let violation = cluster.complete_read(RequestKind::Read, 0).unwrap_err().to_string();
    let expected = "linearizable_read: 3 had been seen when it was called: read 2, called at 30 us, done at 0";
    assert_eq!(violation, expected);
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(200))]

    #[test]
    fn correct_cluster_is_accepted(seed: u64) {
        let events = random_events(&mut StdRng::seed_from_u64(seed), 400);
        let mut oracle = Oracle::default();
        for event in &events {
            prop_assert_eq!(event.clone().report_to(&mut oracle), Ok(()), "{:?}", event);
        }
        prop_assert!(oracle.end() > LogIndex::ZERO);
    }

    #[test]
    fn single_wrong_response_is_caught_at_once(seed: u64) {
        let mut rng = StdRng::seed_from_u64(seed);
        let events = random_events(&mut rng, 400);
        let lies = events.iter().enumerate().filter_map(|(place, event)| event.falsified(&mut rng).map(|lie| (place, lie)));
        for (place, lie) in lies.collect::<Vec<_>>() {
            let mut oracle = Oracle::default();
            for event in &events[..place] {
                event.clone().report_to(&mut oracle).unwrap();
            }
            let verdict = lie.clone().report_to(&mut oracle);
            prop_assert!(verdict.is_err(), "{:?} for {:?}", lie, events[place]);
        }
    }
}
