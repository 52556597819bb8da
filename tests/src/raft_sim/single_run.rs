//! Runs one simulation.

use std::any::Any;
use std::fmt;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::time::Duration;

use raft_actor::StateMachine;
use raft_simulator::{Failure, Report, SimCluster};

use super::event_recording::EventLogFile;
use super::run_config::{Machine, RunConfig};
use super::{
    idempotency_keys, member_replacement, remote_clients, replicated_actor, returning_hosts, slow_parts, two_builds,
};
use crate::register::{CheckCounts, RegisterClients};

/// The result of a simulated run.
#[derive(Debug)]
pub struct RunResult {
    /// The seed and the parameters of the simulated run.
    pub run: RunConfig,
    /// The statistics of the run, up to a failure. `None` if the simulator itself has panicked.
    pub report: Option<Report>,
    /// The violated invariant, if a check of the run has failed.
    pub failed: Option<Box<RunFailure>>,
    /// Counts the client histories that were checked for linearizability.
    pub judged: Arc<CheckCounts>,
}

/// Number of last events to show with a failure.
const LAST_EVENTS: usize = 40;

/// A violation in a run.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RunFailure {
    /// The name of the invariant.
    pub invariant: String,
    /// A description with the values that were found.
    pub what: String,
    /// When the violation happened, in virtual time.
    pub at: Duration,
    /// The last events before the violation.
    pub trace: Vec<String>,
}

impl fmt::Display for RunFailure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} at {:.6}s: {}", self.invariant, self.at.as_secs_f64(), self.what)
    }
}

impl RunFailure {
    /// Returns whether both failures violate the same invariant.
    pub fn is_same_failure(&self, other: &Self) -> bool {
        self.invariant == other.invariant
    }

    /// Returns the last events before the violation, to print with it.
    pub fn last_events(&self) -> &[String] {
        &self.trace[self.trace.len().saturating_sub(LAST_EVENTS)..]
    }
}

/// Runs a simulation with this state machine. If `traced`, every event goes to standard output.
pub fn attempt<S: Machine>(run: &RunConfig, traced: bool) -> RunResult {
    attempt_recorded::<S>(run, traced, None)
}

/// Runs a simulation like [`attempt`], and saves the events that the nodes report, the faults and the verdict.
pub fn attempt_recorded<S: Machine>(run: &RunConfig, traced: bool, recording: Option<Arc<EventLogFile>>) -> RunResult {
    let (clients, judged) = RegisterClients::new();
    let attempt = |report, failed| RunResult { run: run.clone(), report, failed, judged };
    // A panic counts as a violation, and does not end the other runs.
    let simulate = || {
        if run.panics {
            return super::panics::run(run, traced);
        } else if run.releases {
            return super::releases::run(run, traced);
        } else if run.mistakes {
            return super::mistakes::run(run, traced);
        }
        if run.entities {
            return super::entities::run(run, traced);
        }
        if run.disks {
            return raft_simulator::internal::disk_changes::run(run.seed, run.lasting, traced);
        }
        if run.dates {
            return super::date_and_random::run(run, traced);
        }
        if run.actors {
            let cluster = run.configure(replicated_actor::cluster(run.nodes));
            let mut report =
                with_output(cluster, traced, recording.clone()).run(run.seed, replicated_actor::request)?;
            if two_builds::runs_for_seed(run) {
                report.situations.add(&two_builds::run(run.seed, traced)?.situations);
            }
            if !run.no_scripts {
                idempotency_keys::run(run, traced)?;
                if run.seed.is_multiple_of(4) {
                    super::ordered_calls::run(run, traced)?;
                }
                if run.seed % 4 == 2 {
                    super::date_and_random::run(run, traced)?;
                }
            }
            return Ok(report);
        }
        let mut report = with_output(run.cluster::<S>(), traced, recording.clone()).run(run.seed, clients)?;
        if run.no_scripts {
            return Ok(report);
        }
        if member_replacement::runs_for_seed(run) {
            report.situations.add(&member_replacement::run(run.seed, traced)?.situations);
        }
        if returning_hosts::runs_for_seed(run) {
            report.situations.add(&returning_hosts::run(run.seed, traced)?.situations);
        }
        if slow_parts::runs_for_seed(run) {
            report.situations.add(&slow_parts::run(run.seed, traced)?.situations);
        }
        if remote_clients::runs_for_seed(run) {
            report.situations.add(&remote_clients::run(run.seed, traced)?.situations);
        }
        Ok::<_, Box<Failure>>(report)
    };
    let result = match catch_unwind(AssertUnwindSafe(simulate)) {
        Ok(Ok(report)) => attempt(Some(report), None),
        Ok(Err(failure)) => {
            let Failure { at, violation, trace, report, .. } = *failure;
            let failed = RunFailure { invariant: violation.invariant.to_owned(), what: violation.what, at, trace };
            attempt(Some(report), Some(Box::new(failed)))
        }
        Err(panic) => {
            let at = Duration::ZERO;
            let trace = Vec::new();
            let failed = RunFailure { invariant: "panic".to_owned(), what: panic_message(&*panic), at, trace };
            attempt(None, Some(Box::new(failed)))
        }
    };
    if let Some(recording) = recording {
        recording.record_verdict(result.failed.as_deref());
    }
    result
}

fn with_output<S: StateMachine>(
    cluster: SimCluster<S>,
    traced: bool,
    recording: Option<Arc<EventLogFile>>,
) -> SimCluster<S> {
    let cluster = if traced { cluster.traced() } else { cluster };
    match recording {
        Some(recording) => cluster.listener(move |at, heard| recording.record(at, heard)),
        None => cluster,
    }
}

fn panic_message(panic: &(dyn Any + Send)) -> String {
    let text = panic.downcast_ref::<String>().map(String::as_str);
    let text = text.or_else(|| panic.downcast_ref::<&str>().copied());
    format!("the simulator panicked: {}", text.unwrap_or("without a message"))
}
