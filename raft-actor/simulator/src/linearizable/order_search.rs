//! Searches for an order of the operations on one key that explains every answer.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use crate::history::{Action, Answer, Operation, Outcome, Value};

/// The result of the search.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum SearchResult {
    /// An order of the operations explains every answer.
    Linearizable,
    /// No order of the operations explains every answer.
    NotLinearizable,
    /// The search reached its limit of steps without a result.
    Undecided,
}

/// Searches for an order of these operations. All of them are on one key, which is absent at first. `steps_left` is
/// reduced by the steps that the search takes.
pub(super) fn find_linearization(operations: &[Operation], steps_left: &mut u64) -> SearchResult {
    match LinearizationSearch::new(operations) {
        Some(search) => search.run(steps_left),
        None => SearchResult::NotLinearizable,
    }
}

/// An operation with an answer. Every answer reveals the previous value of the key, so these fields describe the
/// operation completely.
#[derive(Debug, Clone, Copy)]
struct AnsweredOp {
    called: u64,
    returned: u64,
    index: Option<u64>,
    requires: Option<Value>,
    leaves: Option<Value>,
}

impl AnsweredOp {
    /// Returns `None` if no state of the key explains this answer to this action.
    fn new(operation: &Operation, answer: Answer) -> Option<Self> {
        let returned = operation.returned_us.expect("an operation that has an answer has returned");
        assert!(operation.called_us <= returned, "returned before it was called: {operation}");
        let (requires, leaves, index) = match (operation.action, answer) {
            (Action::Get, Answer::Found(value)) => (value, value, None),
            (Action::Put(value), Answer::Changed { index, previous }) => (previous, Some(value), index),
            (Action::Delete, Answer::Changed { index, previous }) => (previous, None, index),
            (Action::Cas { expect, value }, Answer::Changed { index, previous }) if previous == expect => {
                (previous, Some(value), index)
            }
            (Action::Cas { expect, .. }, Answer::Mismatch { current }) if current != expect => (current, current, None),
            (Action::Get | Action::Cas { .. }, Answer::Changed { .. })
            | (Action::Put(_) | Action::Delete | Action::Cas { .. }, Answer::Found(_))
            | (Action::Get | Action::Put(_) | Action::Delete | Action::Cas { .. }, Answer::Mismatch { .. }) => {
                return None;
            }
        };
        Some(Self { called: operation.called_us, returned, index, requires, leaves })
    }

    fn changes_nothing(&self) -> bool {
        self.requires == self.leaves
    }
}

/// The effect of an operation without an answer, if it happens.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum UnansweredOpEffect {
    Set(Option<Value>),
    Swap { expect: Option<Value>, value: Value },
}

impl UnansweredOpEffect {
    fn from_action(action: Action) -> Option<Self> {
        match action {
            Action::Get => None,
            Action::Put(value) => Some(Self::Set(Some(value))),
            Action::Delete => Some(Self::Set(None)),
            Action::Cas { expect, value } => Some(Self::Swap { expect, value }),
        }
    }

    const fn value_after(self) -> Option<Value> {
        match self {
            Self::Set(value) => value,
            Self::Swap { value, .. } => Some(value),
        }
    }
}

/// Unknown operations with the same effect, in the order of their calls. Each may happen arbitrarily late, so an
/// explanation that uses a later one can use an earlier one instead. Therefore they are used in this order.
#[derive(Debug)]
struct UnansweredOps {
    effect: UnansweredOpEffect,
    called: Vec<u64>,
    used: usize,
}

/// Returns the values that unknown operations may have to write. These are the values that an answer reveals. If an
/// unknown compare-and-swap can write such a value, the value that it expects is needed as well.
///
/// All other unknown operations can be left out of an explanation, and so can compare-and-swaps that changed nothing.
/// The operation after them does not depend on them, because its answer would otherwise reveal it.
fn values_needed_from_unanswered(
    steps: &[AnsweredOp],
    unknown: &BTreeMap<UnansweredOpEffect, Vec<u64>>,
) -> BTreeSet<Option<Value>> {
    let mut wanted: BTreeSet<Option<Value>> = steps.iter().map(|step| step.requires).collect();
    loop {
        let before = wanted.len();
        for effect in unknown.keys() {
            if let UnansweredOpEffect::Swap { expect, value } = *effect
                && wanted.contains(&Some(value))
            {
                wanted.insert(expect);
            }
        }
        if wanted.len() == before {
            return wanted;
        }
    }
}

/// Returns whether an answer contains a value that no operation can have written. The search would also find that, but
/// only after trying every order.
fn has_phantom_value(steps: &[AnsweredOp], unknown: &BTreeMap<UnansweredOpEffect, Vec<u64>>) -> bool {
    let changes = steps.iter().filter(|step| !step.changes_nothing()).map(|step| step.leaves);
    let written: BTreeSet<Option<Value>> = changes.chain(unknown.keys().map(|effect| effect.value_after())).collect();
    steps.iter().any(|step| step.requires.is_some() && !written.contains(&step.requires))
}

/// Returns the operations that an explanation may need: all with an answer, and the unknown ones whose effect another
/// operation may need.
pub(super) fn relevant_operations(operations: &[Operation]) -> Vec<Operation> {
    let (steps, unknown) = answered_ops(operations);
    let wanted = values_needed_from_unanswered(&steps.unwrap_or_default(), &unknown);
    let matters = |operation: &&Operation| match operation.outcome {
        Outcome::Done(_) => true,
        Outcome::Failed => false,
        Outcome::Unknown => UnansweredOpEffect::from_action(operation.action)
            .is_some_and(|effect| wanted.contains(&effect.value_after())),
    };
    operations.iter().filter(matters).copied().collect()
}

/// Returns the operations with answers, or `None` if no state explains one of the answers. Also returns the effects of
/// unknown operations, with the times of their calls.
fn answered_ops(operations: &[Operation]) -> (Option<Vec<AnsweredOp>>, BTreeMap<UnansweredOpEffect, Vec<u64>>) {
    let mut steps = Some(Vec::new());
    let mut unknown: BTreeMap<UnansweredOpEffect, Vec<u64>> = BTreeMap::new();
    for operation in operations {
        match operation.outcome {
            Outcome::Done(answer) => match (AnsweredOp::new(operation, answer), &mut steps) {
                (Some(step), Some(steps)) => steps.push(step),
                (None, _) | (_, None) => steps = None,
            },
            Outcome::Failed => {}
            Outcome::Unknown => {
                if let Some(effect) = UnansweredOpEffect::from_action(operation.action) {
                    unknown.entry(effect).or_default().push(operation.called_us);
                }
            }
        }
    }
    (steps, unknown)
}

#[derive(Debug, Clone, Copy)]
enum SearchMove {
    /// Places the answered operation with this index next in the linearization.
    Take(usize),
    /// Places the next operation from this group of operations with unknown outcome. It then takes effect.
    Use(usize),
}

/// A move of the search, with the earlier state that is needed to undo it.
struct UndoRecord {
    made: SearchMove,
    value: Option<Value>,
    dangling: bool,
}

/// A point to which the search can backtrack: the number of moves that led there, and the moves still to be tried.
struct BacktrackPoint {
    trail: usize,
    moves: Vec<SearchMove>,
}

/// A depth-first search over the orders, which never visits the same set of placed operations with the same state twice
/// (Lowe).
struct LinearizationSearch {
    /// The operations with answers, in the order of their calls.
    steps: Vec<AnsweredOp>,
    taken: Vec<bool>,
    /// All operations before this index in `steps` are already placed in the linearization.
    low: usize,
    taken_count: usize,
    /// The operations with a known log position, in the order of the log. `indexed_taken` is the number of those that
    /// are placed.
    by_index: Vec<usize>,
    indexed_taken: usize,
    unknown: Vec<UnansweredOps>,
    /// The current value of the key.
    value: Option<Value>,
    /// Whether the last placed operation was an unknown one. The next one must need its effect; otherwise the unknown
    /// operation could have been left out.
    dangling: bool,
    /// Identifies the set of operations placed so far: the exclusive or of one pseudorandom number for each.
    placed: u128,
    trail: Vec<UndoRecord>,
}

impl LinearizationSearch {
    fn new(operations: &[Operation]) -> Option<Self> {
        let (steps, mut unknown) = answered_ops(operations);
        let mut steps = steps?;
        steps.sort_by_key(|step| (step.called, step.returned));
        let mut by_index: Vec<usize> = (0..steps.len()).filter(|at| steps[*at].index.is_some()).collect();
        by_index.sort_by_key(|at| steps[*at].index);
        if by_index.windows(2).any(|pair| steps[pair[0]].index == steps[pair[1]].index) {
            return None; // Two commands have the same position in the log.
        }
        let wanted = values_needed_from_unanswered(&steps, &unknown);
        unknown.retain(|effect, _| wanted.contains(&effect.value_after()));
        if has_phantom_value(&steps, &unknown) {
            return None;
        }
        let in_order = |(effect, mut called): (UnansweredOpEffect, Vec<u64>)| {
            called.sort_unstable();
            UnansweredOps { effect, called, used: 0 }
        };
        Some(Self {
            taken: vec![false; steps.len()],
            low: 0,
            taken_count: 0,
            by_index,
            indexed_taken: 0,
            unknown: unknown.into_iter().map(in_order).collect(),
            value: None,
            dangling: false,
            placed: 0,
            trail: Vec::new(),
            steps,
        })
    }

    fn run(mut self, steps_left: &mut u64) -> SearchResult {
        let mut seen = BTreeSet::new();
        let mut forks: Vec<BacktrackPoint> = Vec::new();
        while *steps_left > 0 {
            *steps_left -= 1;
            self.place_matching_reads();
            if self.taken_count == self.steps.len() {
                return SearchResult::Linearizable;
            }
            let moves = if seen.insert(self.state_hash()) { self.possible_moves() } else { Vec::new() };
            forks.push(BacktrackPoint { trail: self.trail.len(), moves });
            loop {
                let Some(fork) = forks.last_mut() else { return SearchResult::NotLinearizable };
                let trail = fork.trail;
                let next = fork.moves.pop();
                self.undo_to(trail);
                match next {
                    Some(next) => break self.make_move(next),
                    None => forks.pop(),
                };
            }
        }
        SearchResult::Undecided
    }

    /// Returns a 128-bit hash of the search's current state. States with the same hash allow the same moves. If two
    /// different states had the same hash, a linearizable history could be refused. The probability is below 2^-80 for
    /// any search that ends.
    fn state_hash(&self) -> u128 {
        let value = self.value.map_or(0, |value| pair_hash(0, value));
        self.placed ^ value ^ u128::from(self.dangling)
    }

    /// Places the reads that agree with the current value. Placing them now never rules out a solution.
    fn place_matching_reads(&mut self) {
        loop {
            let fits = |at: &usize| {
                let step = &self.steps[*at];
                step.requires == self.value && step.changes_nothing() && self.is_next_in_log(*at)
            };
            let Some(at) = self.next_candidates().find(fits) else { return };
            self.make_move(SearchMove::Take(at));
        }
    }

    /// Returns the answered operations that may come next in the linearization: those not placed yet, and called before
    /// any other unplaced one returned.
    fn next_candidates(&self) -> impl Iterator<Item = usize> {
        // Only the return times of earlier operations matter. Every later operation was called later, so it also
        // returned after this one was called.
        let mut earliest_return = u64::MAX;
        (self.low..self.steps.len()).filter(|at| !self.taken[*at]).take_while(move |at| {
            let step = &self.steps[*at];
            let possible = step.called <= earliest_return;
            earliest_return = earliest_return.min(step.returned);
            possible
        })
    }

    /// Returns whether all operations with an earlier position in the log are already placed in the linearization.
    fn is_next_in_log(&self, at: usize) -> bool {
        self.steps[at].index.is_none() || self.by_index[self.indexed_taken] == at
    }

    /// Returns the moves that the search can try from its current state, the most promising last.
    fn possible_moves(&self) -> Vec<SearchMove> {
        let next: Vec<usize> = self.next_candidates().filter(|at| self.is_next_in_log(*at)).collect();
        let now = self.next_candidates().map(|at| self.steps[at].returned).min().unwrap_or(u64::MAX);
        let can_happen =
            |unknown: &UnansweredOps| unknown.called.get(unknown.used).is_some_and(|called| *called <= now);
        // The effect of an unknown operation must be needed by an answer that may come next, or by another unknown
        // operation.
        let mut needed: BTreeSet<Option<Value>> = next.iter().map(|at| self.steps[*at].requires).collect();
        for unknown in self.unknown.iter().filter(|unknown| can_happen(unknown)) {
            if let UnansweredOpEffect::Swap { expect, .. } = unknown.effect {
                needed.insert(expect);
            }
        }
        let useful = |unknown: &UnansweredOps| {
            let follows = match unknown.effect {
                UnansweredOpEffect::Set(_) => !self.dangling,
                UnansweredOpEffect::Swap { expect, .. } => expect == self.value,
            };
            let leaves = unknown.effect.value_after();
            follows && leaves != self.value && needed.contains(&leaves) && can_happen(unknown)
        };
        let groups = (0..self.unknown.len()).filter(|group| useful(&self.unknown[*group]));
        let mut moves: Vec<SearchMove> = groups.map(SearchMove::Use).collect();
        let mut fitting: Vec<usize> = next.into_iter().filter(|at| self.steps[*at].requires == self.value).collect();
        fitting.sort_by_key(|at| Reverse(self.steps[*at].returned));
        moves.extend(fitting.into_iter().map(SearchMove::Take));
        moves
    }

    fn make_move(&mut self, made: SearchMove) {
        self.trail.push(UndoRecord { made, value: self.value, dangling: self.dangling });
        match made {
            SearchMove::Take(at) => {
                self.taken[at] = true;
                self.taken_count += 1;
                self.indexed_taken += usize::from(self.steps[at].index.is_some());
                self.placed ^= pair_hash(1, at as u64);
                self.value = self.steps[at].leaves;
                self.dangling = false;
                while self.taken.get(self.low) == Some(&true) {
                    self.low += 1;
                }
            }
            SearchMove::Use(group) => {
                self.placed ^= pair_hash(2 + group as u64, self.unknown[group].used as u64);
                self.unknown[group].used += 1;
                self.value = self.unknown[group].effect.value_after();
                self.dangling = true;
            }
        }
    }

    fn undo_to(&mut self, trail: usize) {
        while self.trail.len() > trail {
            let UndoRecord { made, value, dangling } = self.trail.pop().expect("it is longer than that");
            match made {
                SearchMove::Take(at) => {
                    self.taken[at] = false;
                    self.taken_count -= 1;
                    self.indexed_taken -= usize::from(self.steps[at].index.is_some());
                    self.placed ^= pair_hash(1, at as u64);
                    self.low = self.low.min(at);
                }
                SearchMove::Use(group) => {
                    self.unknown[group].used -= 1;
                    self.placed ^= pair_hash(2 + group as u64, self.unknown[group].used as u64);
                }
            }
            self.value = value;
            self.dangling = dangling;
        }
    }
}

/// Returns a pseudorandom 128-bit number for this pair. The hash of the search's state is composed of such numbers.
fn pair_hash(kind: u64, number: u64) -> u128 {
    let low = splitmix64(splitmix64(kind.wrapping_add(0x9e37_79b9_7f4a_7c15)) ^ number);
    let high = splitmix64(splitmix64(kind.wrapping_add(0xd1b5_4a32_d192_ed03)).wrapping_add(number));
    (u128::from(high) << 64) | u128::from(low)
}

/// The finalizer of SplitMix64 (Steele, Lea, Flood 2014).
const fn splitmix64(mut z: u64) -> u64 {
    z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    z ^ (z >> 31)
}
