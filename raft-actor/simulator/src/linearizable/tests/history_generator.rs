//! Generates histories of a real register whose clients overlap and lose answers.

use super::*;

/// The parameters of a generated history, such as the numbers of operations and clients.
#[derive(Debug, Clone, Copy)]
pub(super) struct HistoryParameters {
    pub(super) operations: usize,
    pub(super) clients: u64,
    pub(super) unknown_percent: u32,
    /// Number of different values to write. With `None`, each write has its own value.
    pub(super) values: Option<u64>,
}

impl HistoryParameters {
    pub(super) const EASY: Self = Self { operations: 60, clients: 4, unknown_percent: 5, values: None };
    pub(super) const HARD: Self = Self { operations: 200, clients: 8, unknown_percent: 30, values: None };
}

/// Generates a history. Every operation takes effect at a moment between its call and its return. An unknown one may
/// also take effect later, or never.
pub(super) fn history(rng: &mut StdRng, mix: HistoryParameters) -> Vec<Operation> {
    let mut planned: Vec<(u64, Operation)> = Vec::new();
    let mut idle_from = vec![0u64; mix.clients as usize];
    for number in 0..mix.operations as u64 {
        let client = (0..mix.clients).min_by_key(|client| idle_from[*client as usize]).unwrap();
        let called = idle_from[client as usize] + rng.random_range(0..50);
        let returned = called + rng.random_range(1..400);
        idle_from[client as usize] = returned + 1;
        let mut value = || mix.values.map_or(number, |values| rng.random_range(0..values));
        let new = value();
        let other = value();
        let action = match rng.random_range(0..10) {
            0..4 => Action::Get,
            4..7 => Action::Put(new),
            7 => Action::Delete,
            // If each write has its own value, the values are numbered in order. So this compare-and-swap expects one
            // of the latest values, to succeed sometimes.
            _ => cas(other.checked_sub(rng.random_range(0..4)), new),
        };
        let is_unknown = rng.random_range(0..100) < mix.unknown_percent;
        let instant = match (is_unknown, rng.random_range(0..4)) {
            (false, _) | (true, 0) => rng.random_range(called..=returned),
            (true, 1) => returned + rng.random_range(0..20_000),
            (true, _) => u64::MAX,
        };
        let outcome = if is_unknown { Outcome::Unknown } else { Outcome::Failed };
        planned.push((instant, operation(client, called, returned, action, outcome)));
    }
    planned.sort_by_key(|(instant, _)| *instant);
    let mut value = None;
    for (instant, operation) in &mut planned {
        if *instant == u64::MAX {
            break;
        }
        let (answer, after) = brute_force::apply(operation.action, value);
        value = after;
        if operation.outcome != Outcome::Unknown {
            operation.outcome = Outcome::Done(answer);
        }
    }
    let mut operations: Vec<Operation> = planned.into_iter().map(|(_, operation)| operation).collect();
    operations.sort_by_key(|operation| operation.called_us);
    operations
}
