//! Runs the clients of a measurement, all of them on the calling thread. In a closed loop, a client sends a request
//! when the previous one is answered. In an open loop, requests are sent on a schedule.

use std::cell::RefCell;
use std::io;
use std::rc::Rc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use hdrhistogram::Histogram;
use raft_actor::NodeThread;
use tokio::sync::oneshot;
use tokio::task::{JoinSet, spawn_local, yield_now};

use super::BenchError;
use super::options::{RaftBench, Rate, ReadKind};
use super::resource_usage::{ResourceMeter, thread_cpu_seconds};
use super::target_system::Target;
use super::write_counter::Payload;

mod intervals;
mod open_loop;
mod precise_timer;

pub(super) use intervals::{IntervalEnd, IntervalResults};
pub(super) use open_loop::OpenLoopStats;

use intervals::IntervalRecorder;

const WARM_UP: Duration = Duration::from_secs(1);
const LATENCY_NS_MAX: u64 = 60_000_000_000;

/// Maximum duration of a run that ends after a number of requests.
const ENTRIES_WITHIN: Duration = Duration::from_secs(24 * 60 * 60);

/// The results of one run.
pub(super) struct LoadResult {
    /// The latency of each request. Each write of a batch has the latency of the batch.
    pub(super) latencies_ns: Histogram<u64>,
    /// The time from the end of the warm-up to the last answer.
    pub(super) seconds: f64,
    /// The processor time used during the measurement by this process, and by the nodes if they are processes of their
    /// own.
    pub(super) cpu_seconds: f64,
    /// The part of that time which the clients' thread has used.
    pub(super) client_cpu_seconds: f64,
    pub(super) errors: u64,
    /// The maximum memory of a node, if the nodes are processes.
    pub(super) node_peak_rss_bytes: Option<u64>,
    /// The schedule of an open loop, and how many requests were late or not sent.
    pub(super) pace: Option<OpenLoopStats>,
    /// The results of each part of the run, if it was divided into parts.
    pub(super) parts: Vec<IntervalResults>,
}

impl LoadResult {
    /// Adds the results of clients that ran at the same time, on another thread of this process.
    pub(super) fn add(mut self, other: Self) -> Self {
        self.latencies_ns += other.latencies_ns;
        self.errors += other.errors;
        Self { seconds: self.seconds.max(other.seconds), cpu_seconds: self.cpu_seconds.max(other.cpu_seconds), ..self }
    }
}

/// The measurements that all clients record. The clients run on one thread, so they can share them.
struct Measurements {
    latencies_ns: Histogram<u64>,
    /// The latencies in the present part of the run. They are added to `latencies_ns` when the part ends.
    since_cut: Histogram<u64>,
    parts: Vec<IntervalResults>,
    /// The number of requests sent after the warm-up.
    begun: u64,
    errors: u64,
    last_error: String,
}

impl Measurements {
    fn new() -> Self {
        let latencies_ns = Histogram::new_with_bounds(1, LATENCY_NS_MAX, 3).expect("bounds and precision are valid");
        let since_cut = latencies_ns.clone();
        Self { latencies_ns, since_cut, parts: Vec::new(), begun: 0, errors: 0, last_error: String::new() }
    }

    /// Records a number of requests with the same outcome.
    fn record(&mut self, outcome: &Result<(), String>, took: Duration, requests: u64) {
        match outcome {
            Ok(()) => {
                let nanoseconds = u64::try_from(took.as_nanos()).unwrap_or(u64::MAX);
                self.since_cut.saturating_record_n(nanoseconds, requests);
            }
            Err(_) => self.errors += requests,
        }
    }
}

/// Like [`run`], with the clients on the thread of the nodes, so that no request wakes another thread.
///
/// # Errors
/// If no request was answered.
pub(super) async fn run_on_node_thread<T: Target + Send>(
    thread: &NodeThread,
    targets: Vec<T>,
    options: RaftBench,
    clients: usize,
) -> Result<LoadResult, BenchError> {
    let (done, result) = oneshot::channel();
    thread.run(move || {
        spawn_local(async move { done.send(run(&targets, &options, clients, &ResourceMeter::default()).await) });
    });
    result.await.map_err(|_| io::Error::other("the nodes' thread ended while it was measured"))?
}

/// Runs `clients` clients after a warm-up. Each uses one of the targets, which may be nodes of several groups. Must be
/// called within a `LocalSet`.
///
/// # Errors
/// If no request was answered.
pub(super) async fn run<T: Target>(
    targets: &[T],
    options: &RaftBench,
    clients: usize,
    meter: &ResourceMeter,
) -> Result<LoadResult, BenchError> {
    let notes = Rc::new(RefCell::new(Measurements::new()));
    let begin = Instant::now() + WARM_UP;
    let lasts = options.entries.map_or(Duration::from_secs(options.seconds), |_| ENTRIES_WITHIN);
    let end = begin + lasts;

    // Let the clients' thread busy-poll: it looks for more work for a while before it sleeps. The nodes' thread does so
    // anyway.
    let busy_poll = spawn_local(raft_actor::busy_poll(options.busy_poll()));
    let (cpu_known, cpu_at_begin) = oneshot::channel();
    let watcher = spawn_local({
        let meter = meter.clone();
        let notes = Rc::clone(&notes);
        let every = options.every;
        async move {
            tokio::time::sleep_until(begin.into()).await;
            // Sending cannot fail, because the receiver exists until the run ends.
            let _ = cpu_known.send((meter.cpu_seconds(), thread_cpu_seconds()));
            if let Some(every) = every {
                IntervalRecorder::new(notes, meter).run(Duration::from_secs(every)).await;
            }
        }
    });
    // All clients share one copy of the data. If each had its own, the copies would fill the processor's caches.
    let data = Payload(Bytes::from(vec![0x5a; options.payload()]));
    let client = |target: &T| Client {
        target: target.clone(),
        data: data.clone(),
        batch: options.batch,
        read_kind: options.read_kind,
        begin,
        notes: Rc::clone(&notes),
    };
    // Neighbouring clients write to the same Raft group. So the clients of a group are close together in memory, as
    // they are with a single group.
    let target_of = |number: usize| &targets[number * targets.len() / clients];
    let pace = match options.rate {
        Some(Rate::PerSecond(rate)) => {
            let mix = ReadWriteMix { reads: options.reads(), share: 0 };
            let clients = (0..clients).map(|number| client(target_of(number))).collect();
            Some(open_loop::run(clients, mix, rate, end).await?)
        }
        // This is a closed loop. `PercentOfPeak` never gets here, because the caller has replaced it by a number of
        // requests per second.
        Some(Rate::PercentOfPeak(_)) | None => {
            let mut tasks = JoinSet::new();
            for number in 0..clients {
                // Each client begins its mix of reads and writes at another point, so that they do not all read at the
                // same time.
                let mix = ReadWriteMix { reads: options.reads(), share: (number * 37 % 100) as u32 };
                let client = client(target_of(number));
                tasks.spawn_local(client.run_closed_loop(mix, end, options.entries));
            }
            while let Some(client) = tasks.join_next().await {
                client.map_err(io::Error::other)?;
            }
            None
        }
    };

    busy_poll.abort();
    let seconds = begin.elapsed().as_secs_f64();
    let (cpu_at_begin, client_cpu_at_begin) = cpu_at_begin.await.map_err(io::Error::other)?;
    watcher.abort();
    let mut notes = notes.borrow_mut();
    notes.merge_interval();
    if notes.latencies_ns.is_empty() {
        return Err(BenchError::NothingDone { clients, seconds: options.seconds, last: notes.last_error.clone() });
    }
    Ok(LoadResult {
        latencies_ns: notes.latencies_ns.clone(),
        seconds,
        cpu_seconds: meter.cpu_seconds() - cpu_at_begin,
        client_cpu_seconds: thread_cpu_seconds() - client_cpu_at_begin,
        errors: notes.errors,
        node_peak_rss_bytes: meter.node_peak_rss_bytes(),
        pace,
        parts: std::mem::take(&mut notes.parts),
    })
}

struct Client<T> {
    target: T,
    data: Payload,
    /// The number of writes in one request.
    batch: usize,
    read_kind: ReadKind,
    /// The end of the warm-up. Requests that are due earlier are not counted.
    begin: Instant,
    notes: Rc<RefCell<Measurements>>,
}

impl<T: Target> Client<T> {
    /// Sends a request, or a batch of writes, that is due at `due`. Returns the time of the answer.
    ///
    /// A request that is due after the warm-up counts, even if its answer comes after the end of the run. So the
    /// results contain the full latency of the last requests.
    async fn send(&self, is_read: bool, due: Instant) -> Instant {
        let target = &self.target;
        let counts = due >= self.begin;
        self.notes.borrow_mut().begun += if counts { self.batch as u64 } else { 0 };
        let outcome = if is_read {
            target.read(self.read_kind).await
        } else if self.batch > 1 {
            target.write_many(self.data.clone(), self.batch).await
        } else {
            target.write(self.data.clone()).await
        };
        let answered = Instant::now();
        if counts {
            self.notes.borrow_mut().record(&outcome, answered - due, self.batch as u64);
        }
        if let Err(failure) = outcome {
            self.notes.borrow_mut().last_error = failure;
            // Requests that are refused at once never wait. Yield, so that other clients can use the thread.
            yield_now().await;
        }
        answered
    }

    /// Sends one request after another, each when the previous one is answered. Stops at `end`, or when all clients
    /// together have sent the requested number.
    async fn run_closed_loop(self, mut mix: ReadWriteMix, end: Instant, entries: Option<u64>) {
        let mut now = Instant::now();
        while now < end && entries.is_none_or(|entries| self.notes.borrow().begun < entries) {
            now = self.send(mix.next_is_read(), now).await;
        }
    }
}

/// Decides which requests are reads.
struct ReadWriteMix {
    /// The percentage of reads.
    reads: u32,
    /// Accumulates the percentage of reads: each request adds `reads`. When the sum reaches 100, the request is a read,
    /// and 100 is subtracted.
    share: u32,
}

impl ReadWriteMix {
    fn next_is_read(&mut self) -> bool {
        self.share += self.reads;
        let is_read = self.share >= 100;
        self.share -= if is_read { 100 } else { 0 };
        is_read
    }
}

#[cfg(test)]
mod tests;
