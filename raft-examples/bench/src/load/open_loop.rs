//! An open loop: requests are sent on a schedule, even if earlier ones have no answer yet.
//!
//! A client in a closed loop sends fewer requests while the system stalls, so most of the stall is missing from its
//! results (coordinated omission). Here, the latency of a request begins when it was due. So the results include every
//! request that the stall would have delayed.

use std::cell::{Cell, RefCell};
use std::io;
use std::rc::Rc;
use std::time::{Duration, Instant};

use serde::Serialize;
use tokio::sync::Notify;
use tokio::task::{JoinSet, yield_now};

use super::precise_timer::PreciseTimer;
use super::{Client, ReadWriteMix, Target};

/// The schedule of an open loop, and how many requests were late or not sent. The row of results contains these fields.
#[derive(Debug, Clone, Copy, PartialEq, Serialize)]
pub(in super::super) struct OpenLoopStats {
    /// The number of requests per second in the schedule.
    pub(in super::super) rate: f64,
    /// The number of requests that were sent late, because all clients were waiting for answers. Their delay is part of
    /// the latencies.
    pub(in super::super) late: u64,
    /// The number of requests that were due during the measurement but not sent.
    pub(in super::super) missed: u64,
}

/// The times when requests are due.
#[derive(Clone, Copy)]
struct RequestSchedule {
    start: Instant,
    end: Instant,
    rate: f64,
}

impl RequestSchedule {
    fn due_time(&self, number: u64) -> Instant {
        self.start + Duration::from_secs_f64(number as f64 / self.rate)
    }

    /// Returns the number of requests that are due before the end.
    fn count(&self) -> u64 {
        ((self.end - self.start).as_secs_f64() * self.rate).ceil() as u64
    }
}

/// The state that the clients share with the task that wakes them.
struct OpenLoopState {
    schedule: RequestSchedule,
    /// The position in the schedule of the next request to send.
    next: Cell<u64>,
    mix: RefCell<ReadWriteMix>,
    late: Cell<u64>,
    /// The number of clients that wait until the next request is due.
    idle: Cell<usize>,
    /// Wakes a client that waits until a request is due.
    due: Notify,
    /// Notified when another client begins to wait.
    became_idle: Notify,
}

/// Sends `rate` requests per second with these clients until `end`. Returns when all requests have been answered.
///
/// # Errors
/// If the system has no timer left.
pub(super) async fn run<T: Target>(
    clients: Vec<Client<T>>,
    mix: ReadWriteMix,
    rate: f64,
    end: Instant,
) -> io::Result<OpenLoopStats> {
    let shared = Rc::new(OpenLoopState {
        schedule: RequestSchedule { start: Instant::now(), end, rate },
        next: Cell::new(0),
        mix: RefCell::new(mix),
        late: Cell::new(0),
        idle: Cell::new(0),
        due: Notify::new(),
        became_idle: Notify::new(),
    });
    let alarm = PreciseTimer::new()?;
    let mut tasks = JoinSet::new();
    for client in clients {
        tasks.spawn_local(run_client(client, Rc::clone(&shared)));
    }
    let all = async {
        while let Some(client) = tasks.join_next().await {
            client.map_err(io::Error::other)?;
        }
        io::Result::Ok(())
    };
    tokio::select! {
        ended = all => ended?,
        error = wake_clients(&shared, &alarm) => return Err(error),
    }
    Ok(OpenLoopStats { rate, late: shared.late.get(), missed: shared.schedule.count() - shared.next.get() })
}

/// Runs a client. It sends the requests that are due, one after another, and waits if none is due.
async fn run_client<T: Target>(client: Client<T>, shared: Rc<OpenLoopState>) {
    let mut now = Instant::now();
    let mut has_waited = false;
    loop {
        shared.skip_warm_up(client.begin, now);
        let number = shared.next.get();
        // A client that has waited for this request to become due sends it even after the end. It was woken late, and
        // the measured system did not cause that delay.
        if number >= shared.schedule.count() || (now >= shared.schedule.end && !has_waited) {
            // This client ends. Notify the task that wakes the others, because they may have to end as well.
            shared.became_idle.notify_one();
            return;
        }
        let due = shared.schedule.due_time(number);
        if due > now {
            shared.idle.set(shared.idle.get() + 1);
            shared.became_idle.notify_one();
            shared.due.notified().await;
            shared.idle.set(shared.idle.get() - 1);
            now = Instant::now();
            has_waited = true;
            continue;
        }
        shared.next.set(number + 1);
        let is_late = !has_waited && shared.idle.get() == 0 && due >= client.begin;
        shared.late.set(shared.late.get() + u64::from(is_late));
        let is_read = shared.mix.borrow_mut().next_is_read();
        now = client.send(is_read, due).await;
        has_waited = false;
    }
}

/// Wakes as many waiting clients as there are requests due. After the last request, wakes all clients. Returns only
/// after an error.
async fn wake_clients(shared: &OpenLoopState, alarm: &PreciseTimer) -> io::Error {
    loop {
        let number = shared.next.get();
        if number >= shared.schedule.count() {
            shared.due.notify_waiters();
        }
        if number >= shared.schedule.count() || shared.idle.get() == 0 {
            // There is no client to wake: all are busy, and the next one that gets an answer takes the next request
            // itself.
            shared.became_idle.notified().await;
            continue;
        }
        let now = match alarm.sleep_until(shared.schedule.due_time(number)).await {
            Ok(now) => now,
            Err(error) => return error,
        };
        let waiting = (number..).take_while(|number| shared.schedule.due_time(*number) <= now).take(shared.idle.get());
        waiting.for_each(|_| shared.due.notify_one());
        // Let the woken clients take the requests that are due, before looking for the next one.
        yield_now().await;
    }
}

impl OpenLoopState {
    /// Skips requests that were due during the warm-up but not sent, so that they do not delay the measured ones.
    fn skip_warm_up(&self, begin: Instant, now: Instant) {
        if now >= begin && self.schedule.due_time(self.next.get()) < begin {
            let begun = RequestSchedule { end: begin, ..self.schedule }.count();
            self.next.set(self.next.get().max(begun));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn open_loop_requests_are_evenly_spaced() {
        let start = Instant::now();
        let schedule = RequestSchedule { start, end: start + Duration::from_secs(2), rate: 4.0 };
        assert_eq!(schedule.count(), 8);
        assert_eq!(schedule.due_time(2), start + Duration::from_millis(500));
        assert!(schedule.due_time(schedule.count()) >= schedule.end);
    }
}
