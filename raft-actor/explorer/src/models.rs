//! Systems other than a cluster of three servers: the specification alone, and the rules around the core.

pub(crate) mod autopilot;
pub(crate) mod builds;
pub(crate) mod foundings;
pub(crate) mod identities;
pub(crate) mod log_time;
pub(crate) mod specification;
pub(crate) mod verdicts;

use std::fmt::Debug;

use crate::search::{
    self, Expanded, Failure, Model, Path, Replay, Report, SearchOptions, Successors, Violation, Witnesses,
};

/// A system that is one value, which steps change.
pub(crate) trait System: Clone + Send + Sync {
    type Step: Clone + Send + Debug;

    /// Returns the steps that may be possible now.
    fn steps(&self) -> Vec<Self::Step>;

    /// Takes a step. Returns whether it was possible.
    fn take(&mut self, step: &Self::Step, witnesses: &Witnesses) -> Result<bool, Violation>;

    fn fingerprint(&self) -> u128;

    /// Takes steps from the beginning, and writes them down.
    fn replay(mut self, steps: &[Self::Step]) -> Replay {
        let violation = steps.iter().find_map(|step| self.take(step, &Witnesses::default()).err());
        Replay { story: steps.iter().map(|step| format!("{step:?}")).collect(), recording: Vec::new(), violation }
    }
}

struct SystemModel<S> {
    initial: S,
    witnesses: Witnesses,
}

/// Visits all states of a system.
pub(crate) fn explore(initial: impl System, options: SearchOptions<'_>) -> Report {
    search::explore(&SystemModel { initial, witnesses: Witnesses::default() }, options)
}

/// Returns a violation unless the condition holds.
fn require(holds: bool, invariant: &'static str, rule: &'static str) -> Result<(), Violation> {
    if holds { Ok(()) } else { Err((invariant, rule).into()) }
}

impl<S: System> Model for SystemModel<S> {
    type State = S;
    type Step = S::Step;
    type Cache = ();

    fn initial(&self) -> S {
        self.initial.clone()
    }

    fn fingerprint(&self, state: &S) -> u128 {
        state.fingerprint()
    }

    fn expand(&self, (): &mut (), state: &S, next: &mut Successors<Self>) -> Expanded<Self> {
        for step in state.steps() {
            let mut after = state.clone();
            match after.take(&step, &self.witnesses) {
                Ok(is_possible) => next.extend(is_possible.then_some((step, after))),
                Err(violation) => return Err(Failure { step: Some(step), violation }),
            }
        }
        Ok(())
    }

    fn replay(&self, path: Path<Self>, _: &S, failure: &Failure<S::Step>) -> Replay {
        let steps: Vec<_> = path.into_iter().map(|(_, step)| step).chain(failure.step.clone()).collect();
        self.initial().replay(&steps)
    }

    fn witnesses(&self) -> &Witnesses {
        &self.witnesses
    }
}
