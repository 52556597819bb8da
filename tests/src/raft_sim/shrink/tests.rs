use std::sync::Mutex;
use std::time::Duration;

use raft_simulator::Faults;

use super::{ShrinkLimits, SmallestRun, shrink, virtual_time_cost};
use crate::raft_sim::{RunConfig, RunFailure};

fn large_run() -> RunConfig {
    RunConfig { nodes: 7, clients: 8, faults: Faults::all(), ..RunConfig::of(1) }
}

fn failure_at(at: Duration) -> Box<RunFailure> {
    Box::new(RunFailure { invariant: "it".to_owned(), what: String::new(), at, trace: Vec::new() })
}

fn has_fault(run: &RunConfig, number: usize) -> bool {
    run.planned().iter().any(|fault| fault.number == number)
}

/// Returns when a fault of the run happens.
fn fault_time(run: &RunConfig, number: usize) -> Duration {
    let planned = run.planned();
    let fault = planned.iter().find(|fault| fault.number == number).expect("it is planned");
    Duration::from_micros(fault.at_us)
}

fn shrunk(runs: u32, attempt: impl Fn(&RunConfig) -> Option<Box<RunFailure>> + Sync) -> SmallestRun {
    let whole = attempt(&large_run()).expect("the whole run fails");
    shrink(large_run(), whole, ShrinkLimits { runs, jobs: 2 }, attempt)
}

#[test]
fn shrinker_finds_pair_of_faults_among_many() {
    let found = shrunk(300, |run| (has_fault(run, 3) && has_fault(run, 17)).then(|| failure_at(fault_time(run, 17))));
    assert_eq!(found.run.only_faults, Some(vec![3, 17]));
    assert_eq!((found.run.clients, found.run.nodes), (0, 1));
    assert_eq!(found.run.lasting, fault_time(&large_run(), 17) + Duration::from_micros(1), "it ends where it fails");
}

#[test]
fn failure_needing_no_faults_shrinks_to_none() {
    let found = shrunk(300, |run| (run.clients >= 2 && run.nodes >= 3).then(|| failure_at(Duration::from_secs(2))));
    assert_eq!((found.run.clients, found.run.nodes), (2, 3));
    assert_eq!(found.run.planned(), []);
}

#[test]
fn late_failure_shortens_the_fault_period() {
    let found = shrunk(300, |run| has_fault(run, 5).then(|| failure_at(run.lasting + Duration::from_secs(60))));
    assert_eq!(found.run.only_faults, Some(vec![5]));
    assert!(found.run.lasting < fault_time(&large_run(), 5) * 2, "{:?}", found.run);
}

#[test]
fn shrinker_ignores_a_different_failure() {
    let found = shrunk(300, |run| {
        let invariant = if has_fault(run, 3) { "it" } else { "another" }.to_owned();
        Some(Box::new(RunFailure { invariant, ..*failure_at(Duration::from_secs(50)) }))
    });
    assert_eq!((found.run.only_faults, found.failed.invariant.as_str()), (Some(vec![3]), "it"));
}

#[test]
fn shrinker_tries_short_runs_of_other_seeds() {
    // This failure is a coincidence: it occurs in no reduced run, and only with few other seeds.
    let found = shrunk(300, |run| {
        let at = Duration::from_secs(if run.seed == 1 { 40 } else { 3 });
        let is_whole = run.only_faults.is_none() && run.nodes == 7 && run.clients == 8;
        (is_whole && run.seed % 37 == 1 && run.lasting > at).then(|| failure_at(at))
    });
    assert_eq!((found.run.seed, found.run.lasting), (38, Duration::from_micros(3_000_001)));
}

#[test]
fn shrinking_cost_is_bounded() {
    let spent = Mutex::new(Duration::ZERO);
    let found = shrunk(10, |run| {
        *spent.lock().unwrap() += virtual_time_cost(run);
        (has_fault(run, 3) && has_fault(run, 17)).then(|| failure_at(fault_time(run, 17)))
    });
    // Shrinking may simulate as much as 10 full runs. One more run first shows that the unshrunk plan fails, and the
    // last two may begin before the limit is reached.
    assert!(*spent.lock().unwrap() <= virtual_time_cost(&large_run()) * (10 + 1 + 2), "{spent:?}");
    assert!(has_fault(&found.run, 3) && has_fault(&found.run, 17), "it is one that fails");
}
