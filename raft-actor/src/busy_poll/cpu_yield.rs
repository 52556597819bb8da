//! Waits without sleeping, as long as no other thread needs the processor for long.
//!
//! A thread that has yielded its processor is not woken when its work arrives. If the other thread computes for long, as
//! for a snapshot, the work waits for a whole time slice. A sleeping thread is woken and runs first.

use std::time::{Duration, Instant};

/// A yield that takes this long shows that another thread has used up a time slice.
const LONG: Duration = Duration::from_millis(1);
/// How long a thread stops yielding after one of its yields has taken a whole time slice.
const PAUSE: Duration = Duration::from_millis(50);

/// Yields the processor for a thread that waits in a loop.
#[derive(Debug, Default)]
pub(crate) struct CpuYielder {
    paused_until: Option<Instant>,
}

impl CpuYielder {
    /// Lets other threads use this processor. Returns `false` instead if the caller should leave its loop.
    #[expect(clippy::disallowed_methods, reason = "it is about this thread, not about the time of nodes")]
    pub(crate) fn try_yield(&mut self) -> bool {
        self.try_yield_at(Instant::now(), || {
            std::thread::yield_now();
            Instant::now()
        })
    }

    /// Yields by calling `give_way`, which returns the time when this thread runs again. Returns `false` if the caller
    /// should stop waiting in a loop.
    fn try_yield_at(&mut self, now: Instant, give_way: impl FnOnce() -> Instant) -> bool {
        if self.paused_until.is_some_and(|until| now < until) {
            return false;
        }
        let back = give_way();
        self.paused_until = (back - now >= LONG).then(|| back + PAUSE);
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[expect(clippy::disallowed_methods, reason = "any moment will do")]
    fn thread_stops_yielding_after_losing_time_slice() {
        let mut yielder = CpuYielder::default();
        let start = Instant::now();
        assert!(yielder.try_yield_at(start, || start + LONG / 2));
        assert!(yielder.try_yield_at(start + LONG, || start + 2 * LONG));
        assert!(!yielder.try_yield_at(start + PAUSE, || unreachable!("it does not yield")));
        let later = start + 2 * LONG + PAUSE;
        assert!(yielder.try_yield_at(later, || later));
    }
}
