//! Reduces a failing run: less time, fewer faults, fewer clients and servers. A smaller run is a different run with
//! other random choices. It counts if it violates the same invariant.
//!
//! A failure that needs a coincidence rarely survives any reduction. In that case, a short run of another seed is
//! easier to find, so those are tried as well.

use std::thread;
use std::time::Duration;

use super::run_config::RunConfig;
use super::single_run::RunFailure;

#[cfg(test)]
mod tests;

/// The smallest run that was found.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SmallestRun {
    /// The seed and the parameters of the smallest failing run.
    pub run: RunConfig,
    /// The violation in the smallest run.
    pub failed: Box<RunFailure>,
    /// Number of runs that the search for the smallest one has executed.
    pub attempts: u64,
}

/// The limits of a search for a smaller run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ShrinkLimits {
    /// Maximum cost of the search, as a number of runs as long as the original failing run. Shorter runs cost less.
    pub runs: u32,
    /// Number of simulations that run at the same time.
    pub jobs: usize,
}

/// Looks for the smallest run that fails like this one. `attempt` executes a run and returns its violation.
pub fn shrink(
    run: RunConfig,
    failed: Box<RunFailure>,
    budget: ShrinkLimits,
    attempt: impl Fn(&RunConfig) -> Option<Box<RunFailure>> + Sync,
) -> SmallestRun {
    let all = virtual_time_cost(&run) * budget.runs;
    let jobs = budget.jobs.max(1);
    let best = SmallestRun { run, failed, attempts: 0 };
    let mut search = Shrinker { best, spent: Duration::ZERO, may_spend: all / 4, jobs, attempt };
    search.shrink_fully();
    if search.best.run.planned().len() > FEW_FAULTS {
        search.try_other_seeds(all / 8);
    }
    search.may_spend = all;
    search.shrink_fully();
    search.best
}

/// If the smallest failing run so far has at most this many faults, do not look for a shorter run with another seed.
const FEW_FAULTS: usize = 4;
/// Durations of runs with other seeds, in seconds of virtual time.
const SHORT_RUNS: [u64; 4] = [2, 5, 10, 20];

struct Shrinker<A> {
    best: SmallestRun,
    /// The cost of all runs so far, in virtual time.
    spent: Duration,
    may_spend: Duration,
    jobs: usize,
    attempt: A,
}

/// Returns the cost of a run in virtual time, including the recovery.
fn virtual_time_cost(run: &RunConfig) -> Duration {
    run.lasting + Duration::from_secs(2)
}

impl<A: Fn(&RunConfig) -> Option<Box<RunFailure>> + Sync> Shrinker<A> {
    fn is_exhausted(&self) -> bool {
        self.spent >= self.may_spend
    }

    /// Returns whether one of these runs violates the same invariant. The first such run becomes the smallest known
    /// one, and is shortened to end at its failure.
    fn any_fails(&mut self, runs: impl IntoIterator<Item = RunConfig>) -> bool {
        if !self.adopt_first_failing(runs) {
            return false;
        }
        self.end_at_the_failure();
        true
    }

    fn adopt_first_failing(&mut self, runs: impl IntoIterator<Item = RunConfig>) -> bool {
        let mut runs = runs.into_iter();
        loop {
            let some: Vec<RunConfig> = runs.by_ref().take(self.jobs).collect();
            if some.is_empty() || self.is_exhausted() {
                return false;
            }
            self.best.attempts += some.len() as u64;
            self.spent += some.iter().map(virtual_time_cost).sum::<Duration>();
            let failed = run_all(&some, &self.attempt);
            let is_it = |failed: &RunFailure| failed.is_same_failure(&self.best.failed);
            let found = some
                .into_iter()
                .zip(failed)
                .find_map(|(run, failed)| Some((run, failed.filter(|failed| is_it(failed))?)));
            if let Some(found) = found {
                (self.best.run, self.best.failed) = found;
                return true;
            }
        }
    }

    /// Makes the failing run smaller in every available way, until none helps any more.
    fn shrink_fully(&mut self) {
        self.end_at_the_failure();
        loop {
            let before = self.best.run.clone();
            self.shorten_faults();
            self.reduce_faults();
            self.reduce_clients();
            self.reduce_servers();
            self.reduce_groups();
            if self.best.run == before || self.is_exhausted() {
                return;
            }
        }
    }

    /// Ends the run at the failure, because later faults do not matter.
    fn end_at_the_failure(&mut self) {
        // Continue for a microsecond after the failure, so that faults at the same moment still happen.
        let lasting = self.best.failed.at + Duration::from_micros(1);
        // If the simulator has panicked, the time of the failure is unknown.
        if self.best.failed.at > Duration::ZERO && lasting < self.best.run.lasting {
            self.adopt_first_failing([RunConfig { lasting, ..self.best.run.clone() }]);
        }
    }

    /// Ends the faults earlier. If the failure came only after the faults, fewer of them may be sufficient.
    fn shorten_faults(&mut self) {
        let run = self.best.run.clone();
        let sooner = |parts| RunConfig { lasting: whole_micros(run.lasting * parts / 8), ..run.clone() };
        self.any_fails([0, 1, 2, 4, 6, 7].map(sooner));
    }

    /// Leaves out as many faults as possible, first many at a time. This is the algorithm ddmin of Zeller and
    /// Hildebrandt.
    fn reduce_faults(&mut self) {
        let mut left = self.fault_numbers();
        if left.is_empty() || self.any_fails([self.with_only_faults(Vec::new())]) {
            return;
        }
        let mut pieces = 2;
        while left.len() >= 2 && !self.is_exhausted() {
            let size = left.len().div_ceil(pieces);
            let without = |start: usize| [&left[..start], &left[(start + size).min(left.len())..]].concat();
            let smaller: Vec<RunConfig> =
                (0..left.len()).step_by(size).map(|start| self.with_only_faults(without(start))).collect();
            if self.any_fails(smaller) {
                pieces = (pieces - 1).max(2);
                left = self.fault_numbers();
            } else if size == 1 {
                return;
            } else {
                pieces = (pieces * 2).min(left.len());
            }
        }
    }

    /// Returns the numbers of the faults in the best run.
    fn fault_numbers(&self) -> Vec<usize> {
        self.best.run.planned().iter().map(|fault| fault.number).collect()
    }

    fn with_only_faults(&self, faults: Vec<usize>) -> RunConfig {
        RunConfig { only_faults: Some(faults), ..self.best.run.clone() }
    }

    fn reduce_clients(&mut self) {
        let run = self.best.run.clone();
        self.any_fails((0..run.clients).map(|clients| RunConfig { clients, ..run.clone() }));
    }

    fn reduce_servers(&mut self) {
        let run = self.best.run.clone();
        let fewer = [1, 3, 5].into_iter().filter(|nodes| *nodes < run.nodes);
        self.any_fails(fewer.map(|nodes| RunConfig { nodes, ..run.clone() }));
    }

    fn reduce_groups(&mut self) {
        let run = self.best.run.clone();
        self.any_fails((1..run.groups).map(|groups| RunConfig { groups, ..run.clone() }));
    }

    /// Looks for a short run of another seed that fails in the same way. Tries several durations, and may use `spend`
    /// of virtual time for each.
    fn try_other_seeds(&mut self, spend: Duration) {
        let run = RunConfig { only_faults: None, ..self.best.run.clone() };
        for lasting in SHORT_RUNS.map(Duration::from_secs) {
            if lasting * 2 > run.lasting {
                return;
            }
            self.may_spend = self.spent + spend;
            let seeds = (1..u64::MAX).map(|more| run.seed.wrapping_add(more));
            // Skip the largest number, because the command line does not accept it as a seed.
            let seeds = seeds.filter(|seed| *seed != u64::MAX);
            if self.any_fails(seeds.map(|seed| RunConfig { seed, lasting, ..run.clone() })) {
                return;
            }
        }
    }
}

/// Executes these runs at the same time, and returns their violations.
fn run_all(
    runs: &[RunConfig],
    attempt: &(impl Fn(&RunConfig) -> Option<Box<RunFailure>> + Sync),
) -> Vec<Option<Box<RunFailure>>> {
    thread::scope(|scope| {
        let threads: Vec<_> = runs.iter().map(|run| scope.spawn(move || attempt(run))).collect();
        threads
            .into_iter()
            .map(|thread| thread.join().expect("a panic of a run is returned as its violation"))
            .collect()
    })
}

fn whole_micros(duration: Duration) -> Duration {
    Duration::from_micros(u64::try_from(duration.as_micros()).unwrap_or(u64::MAX))
}
