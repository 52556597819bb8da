//! Runs many seeds in parallel.

use std::ops::Range;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::mpsc;
use std::thread;

use super::single_run::RunResult;

/// Calls `make` for all seeds of the range on `jobs` threads, and passes each result to `made` as soon as it is ready.
/// When `made` returns false, no further runs begin, but the results of the current ones are still passed on.
pub fn run_all(
    seeds: Range<u64>,
    jobs: usize,
    make: impl Fn(u64) -> RunResult + Sync,
    mut made: impl FnMut(RunResult) -> bool,
) {
    // Count the seeds from 0 and add the first seed afterwards, to avoid an overflow.
    let begun = AtomicU64::new(0);
    let is_over = AtomicBool::new(false);
    let count = seeds.end.saturating_sub(seeds.start);
    let next = || {
        let place = begun.fetch_add(1, Ordering::Relaxed);
        (place < count && !is_over.load(Ordering::Relaxed)).then(|| seeds.start + place)
    };
    let (done, results) = mpsc::channel();
    thread::scope(|scope| {
        for _ in 0..jobs {
            let done = done.clone();
            let next = &next;
            let make = &make;
            scope.spawn(move || {
                while let Some(seed) = next() {
                    done.send(make(seed)).expect("the receiver exists until all runs are done");
                }
            });
        }
        drop(done);
        for attempt in results {
            if !made(attempt) {
                is_over.store(true, Ordering::Relaxed);
            }
        }
    });
}
