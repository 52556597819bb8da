//! A simulation from its beginning to its report.

use std::time::Duration;

use super::any_types::AnyWorkload;
use super::event_loop::Engine;
use super::sim_setup::SimSetup;
use super::{Failure, Fault, Report, Violation};

/// Number of events before a failure that its report shows.
const EVENTS_KEPT: usize = 100;
/// Maximum time after the end of the faults until all servers agree.
const RECOVERY_MAX: Duration = Duration::from_secs(60);

/// Takes the engine, and gives it back with its outcome.
type Script<'a> = Box<dyn FnOnce(Engine) -> (Result<(), Violation>, Engine) + Send + 'a>;

pub(super) fn run(
    setup: SimSetup,
    (seed, traced): (u64, bool),
    workload: Box<dyn AnyWorkload>,
    script: Script<'_>,
) -> Result<Report, Box<Failure>> {
    let run = move || {
        let mut sim = Engine::new(setup, workload);
        sim.checks.trace(EVENTS_KEPT, traced.then(|| Box::new(std::io::stdout()) as _));
        for id in sim.ids() {
            sim.start(id);
        }
        let (outcome, mut sim) = script(sim);
        let outcome = outcome.and_then(|()| sim.finish());
        let report = sim.report();
        outcome.map(|()| report.clone()).map_err(|violation| {
            let at = sim.now();
            let trace = sim.checks.last_events();
            Box::new(Failure { seed, at, violation, faults: Vec::new(), trace, report })
        })
    };
    std::thread::scope(|scope| {
        let thread = std::thread::Builder::new().name("raft-sim".to_owned()).spawn_scoped(scope, run);
        match thread.expect("a thread can be started").join() {
            Ok(outcome) => outcome,
            Err(panic) => std::panic::resume_unwind(panic),
        }
    })
}

/// The plan of a run with random faults.
pub(super) struct Storm {
    /// The setup of the cluster from which foreign disks come.
    pub(super) earlier: SimSetup,
    pub(super) planned: Vec<Fault>,
    pub(super) servers: u64,
    pub(super) clients: usize,
    pub(super) lasting: Duration,
    pub(super) clocks_are_off: bool,
    pub(super) loses_its_majority: bool,
    pub(super) has_small_disks: bool,
}

impl Engine {
    pub(super) fn run_storm(&mut self, storm: Storm) -> Result<(), Violation> {
        let Storm { earlier, planned, servers, clients, lasting, clocks_are_off, loses_its_majority, has_small_disks } =
            storm;
        self.found_earlier_cluster(earlier, RECOVERY_MAX)?;
        let small_disks = has_small_disks.then(|| self.make_disks_small());
        self.plan_faults(&planned);
        if clocks_are_off {
            self.skew_clocks();
        }
        for group in 0..self.groups.len() {
            self.with_group(group, |sim| sim.add_clients(clients));
        }
        // A short run may have no fault, so that nobody adds the servers that wait for a change of the members.
        let is_calm = planned.is_empty() && !self.setup.members_change;
        if is_calm && !clocks_are_off && !self.has_operator() && !has_small_disks {
            self.await_first_leader(RECOVERY_MAX)?;
        }
        self.run_with_operator(servers, lasting)?;
        (0..self.groups.len()).try_for_each(|group| self.with_group(group, Self::end_fault_free_period))?;
        small_disks.iter().try_for_each(|small| self.check_space_is_freed(small, RECOVERY_MAX))?;
        if loses_its_majority {
            self.lose_majority()?;
        }
        self.finish_operator_work(RECOVERY_MAX)?;
        self.recover(RECOVERY_MAX)?;
        self.check_old_member_refused(RECOVERY_MAX)
    }
}
