//! Wakes an actor at its next deadline.

use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use raft_actor_core::Time;

use crate::clock::Clock;

/// Maximum time for which the timer sleeps, even if no deadline is near.
const SLEEP_MAX: Duration = Duration::from_secs(3600);

type Sleep = Pin<Box<dyn Future<Output = ()>>>;

/// A timer whose deadline may move all the time. Most deadlines move to a later time before they are due. The timer then
/// keeps sleeping and wakes its task early, which is cheaper than a new sleep for each move.
pub(crate) struct Timer {
    clock: Clock,
    /// The sleep in progress, and when it ends.
    sleep: Option<(Time, Sleep)>,
}

impl Timer {
    pub(crate) fn new(clock: Clock) -> Self {
        Self { clock, sleep: None }
    }

    /// Wakes the task at `deadline` or earlier. Is ready if that time may have come since the caller has read `now`.
    pub(crate) fn poll_until(&mut self, deadline: Time, now: Time, task: &mut Context<'_>) -> Poll<()> {
        if deadline <= now {
            return Poll::Ready(());
        }
        self.sleep.take_if(|(until, _)| *until <= now || deadline < *until);
        let (_, sleep) = self.sleep.get_or_insert_with(|| {
            let clock = self.clock.clone();
            let until = deadline.min(now.after(SLEEP_MAX));
            (until, Box::pin(async move { clock.sleep_until(until).await }))
        });
        ready!(sleep.as_mut().poll(task));
        self.sleep = None;
        Poll::Ready(())
    }
}

#[cfg(test)]
mod tests {
    use std::future::poll_fn;

    use super::*;
    use crate::tests::in_virtual_time;

    /// Sets each deadline in turn, and waits for the last one. Returns when the task was woken, in milliseconds.
    fn wakeups(deadlines_ms: &[u64]) -> Vec<u64> {
        let mut woken = Vec::new();
        in_virtual_time(async {
            let clock = Clock::start();
            let mut timer = Timer::new(clock.clone());
            let mut deadlines = deadlines_ms;
            poll_fn(|task| {
                woken.push(clock.now().as_micros() / 1000);
                let poll = |ms: &u64| timer.poll_until(Time::from_millis(*ms), clock.now(), task);
                let polls: Vec<_> = deadlines.iter().map(poll).collect();
                deadlines = &deadlines[deadlines.len() - 1..];
                polls[polls.len() - 1]
            })
            .await;
        });
        woken.split_off(1)
    }

    #[test]
    fn earlier_deadline_replaces_the_sleep() {
        assert!(matches!(wakeups(&[500, 100])[..], [100..=102]));
    }

    #[test]
    fn later_deadlines_cost_one_early_wakeup() {
        assert!(matches!(wakeups(&[100, 200, 300])[..], [100..=102, 300..=302]));
    }

    #[test]
    fn past_deadline_is_ready_at_once() {
        assert_eq!(wakeups(&[0]), [0; 0]);
    }
}
