//! Decides when a connection without a request is closed.
//!
//! If the server closes a connection just as its client uses it again, the request fails with an unknown outcome. So the
//! client's pool should close it first, and the timeout is long. But connections that are kept for so long must not take the
//! file descriptors of new clients. So each needs one of a limited number of places, and is closed early without one.

use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use futures_util::future::LocalBoxFuture;
use tokio::sync::watch;
use tokio::time::{Instant, Sleep, sleep, timeout};

use crate::connection_limit::open_files_max;

/// How often a connection that is in use is checked. After one whole period without use, it needs a place.
const CHECK_PERIOD: Duration = Duration::from_secs(5);
/// Maximum number of places. Each connection keeps its buffers, and a thread of actix-server accepts no more than 25 600.
const PLACES_MAX: usize = 4096;
/// How long a stop waits for the threads to close their idle connections.
const CLOSE_WITHIN: Duration = Duration::from_millis(200);

/// The timeout and the places for the idle connections of a process. Clones share the places.
#[derive(Clone)]
pub(crate) struct IdleConnections {
    timeout: Duration,
    /// Each receiver is a place that is taken. A change closes their connections.
    places: watch::Sender<()>,
    places_max: fn() -> usize,
}

impl IdleConnections {
    pub(crate) fn new(timeout: Duration) -> Self {
        Self { timeout, places: watch::Sender::new(()), places_max }
    }

    /// Closes the connections that have a place. actix-server would do that too, but then waits a second before it stops.
    pub(crate) async fn close_all(&self) {
        self.places.send_replace(());
        let _ = timeout(CLOSE_WITHIN, self.places.closed()).await;
    }

    fn period(&self) -> Duration {
        CHECK_PERIOD.min(self.timeout)
    }

    fn take_place(&self) -> Option<Place> {
        let place = self.places.subscribe();
        let has_room = self.places.receiver_count() <= (self.places_max)();
        has_room.then_some(place)
    }
}

/// Returns a quarter of the limit of open files, which can change while the process runs.
fn places_max() -> usize {
    let quarter = open_files_max().and_then(|files| usize::try_from(files / 4).ok());
    quarter.map_or(PLACES_MAX, |places| places.min(PLACES_MAX))
}

type Place = watch::Receiver<()>;

/// The timer of one connection. A request only sets a flag, and reads no clock.
pub(super) struct IdleTimer {
    all: IdleConnections,
    was_used: bool,
    phase: Phase,
}

enum Phase {
    /// Waits for the next check.
    InUse(Pin<Box<Sleep>>),
    /// Waits for the rest of the timeout, or for a stop.
    Kept(LocalBoxFuture<'static, Place>),
    /// The place is free only when the connection is closed.
    Expired { _place: Option<Place> },
}

impl IdleTimer {
    pub(super) fn start(all: &IdleConnections) -> Self {
        Self { all: all.clone(), was_used: false, phase: Phase::InUse(Box::pin(sleep(all.period()))) }
    }

    pub(super) fn record_use(&mut self) {
        match self.phase {
            Phase::InUse(_) => self.was_used = true,
            Phase::Kept(_) | Phase::Expired { .. } => *self = Self::start(&self.all),
        }
    }

    /// Is ready when the connection has to be closed.
    pub(super) fn poll_expired(&mut self, context: &mut Context<'_>, has_request: bool) -> Poll<()> {
        loop {
            match &mut self.phase {
                Phase::InUse(check) => {
                    ready!(check.as_mut().poll(context));
                    if std::mem::take(&mut self.was_used) || has_request {
                        check.as_mut().reset(Instant::now() + self.all.period());
                    } else {
                        self.phase = self.keep();
                    }
                }
                Phase::Kept(kept) => self.phase = Phase::Expired { _place: Some(ready!(kept.as_mut().poll(context))) },
                Phase::Expired { .. } => return Poll::Ready(()),
            }
        }
    }

    fn keep(&self) -> Phase {
        let Some(mut place) = self.all.take_place() else { return Phase::Expired { _place: None } };
        let rest = self.all.timeout - self.all.period();
        Phase::Kept(Box::pin(async move {
            let _ = timeout(rest, place.changed()).await;
            place
        }))
    }
}

#[cfg(test)]
mod tests {
    use std::future::poll_fn;

    use super::*;

    const TIMEOUT: Duration = Duration::from_secs(600);

    /// Lets virtual time pass. Returns whether the connection has to be closed within it.
    async fn expires_within(seconds: u64, timer: &mut IdleTimer, has_request: bool) -> bool {
        timeout(Duration::from_secs(seconds), poll_fn(|context| timer.poll_expired(context, has_request))).await.is_ok()
    }

    #[tokio::test(start_paused = true)]
    async fn timeout_begins_at_the_last_use() {
        let mut timer = IdleTimer::start(&IdleConnections::new(TIMEOUT));
        assert!(!expires_within(3000, &mut timer, true).await, "a request may be silent for any time");
        for _ in 0..3 {
            timer.record_use();
            assert!(!expires_within(599, &mut timer, false).await);
        }
        assert!(expires_within(7, &mut timer, false).await);
    }

    #[tokio::test(start_paused = true)]
    async fn connection_without_a_place_is_closed_early() {
        let all = IdleConnections { places_max: || 1, ..IdleConnections::new(TIMEOUT) };
        let mut first = IdleTimer::start(&all);
        assert!(!expires_within(11, &mut first, false).await);
        assert!(expires_within(11, &mut IdleTimer::start(&all), false).await);
        first.record_use();
        assert!(!expires_within(11, &mut IdleTimer::start(&all), false).await, "a request frees the place");
    }

    #[tokio::test(start_paused = true)]
    async fn stop_closes_kept_connections() {
        let all = IdleConnections::new(TIMEOUT);
        let mut timer = IdleTimer::start(&all);
        assert!(!expires_within(11, &mut timer, false).await);
        assert!(tokio::join!(all.close_all(), expires_within(1, &mut timer, false)).1);
    }
}
