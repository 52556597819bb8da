//! Measures only the log. It does the work of a node's log thread without a node.

use std::path::Path;
use std::time::{Duration, Instant};

use bytes::Bytes;
use hdrhistogram::Histogram;
use raft_actor::log_storage::{
    Entries, Entry, GroupId, GroupWrite, LogIndex, LogPosition, LogStorage, LogWrite, Payload, Term, Wal, WalOptions,
};
use serde::Serialize;

use super::disk_latency::Appender;
use super::options::StorageBench;
use super::report::Report;
use super::resource_usage::{self, MemoryUsage};
use super::result_row::{quantile_us, rounded};
use super::{BenchError, temporary_directory};

const GROUP: GroupId = GroupId::new(1);

/// Number of batches that are written to the log in a row. Then follows the same number of plain appends to a file, and
/// so on, so that other work of the machine slows down both.
const BATCHES_IN_TURN: u64 = 64;

/// Number of entries per batch when the benchmark fills the log whose opening time it measures.
const OPENED_BATCH: u64 = 256;

/// The results of appending, as JSON.
#[derive(Debug, Clone, Serialize)]
pub(super) struct AppendRow {
    system: &'static str,
    /// Number of entries that are written and synced together.
    pub(super) batch: u64,
    pub(super) payload_bytes: usize,
    /// Throughput, counting only the time that the log needed.
    pub(super) entries_per_s: f64,
    /// Latency of a batch, with its write and its sync.
    pub(super) p50_us: f64,
    pub(super) p99_us: f64,
    /// Processor time of the calling thread, including the kernel's work for it.
    pub(super) cpu_us_per_entry: f64,
    /// Latency of a synced append to a plain file, with the size that the batch has in the log. The file was filled
    /// with zeros before.
    pub(super) bare_p50_us: f64,
    pub(super) bare_p99_us: f64,
    pub(super) bare_cpu_us_per_entry: f64,
    seconds: f64,
}

/// The results of opening a log, as JSON.
#[derive(Debug, Clone, Serialize)]
pub(super) struct OpenRow {
    system: &'static str,
    pub(super) entries: u64,
    pub(super) payload_bytes: usize,
    /// Size of the log's directory.
    pub(super) disk_bytes: u64,
    /// Time until the whole log has been checked and its contents are known. The files are still in the page cache,
    /// because they were just written.
    pub(super) open_s: f64,
    pub(super) cpu_s: f64,
    /// Maximum resident memory while the log was opened, without the memory that was in use before.
    pub(super) peak_bytes: u64,
}

/// The measured times of a number of operations.
struct Timings {
    latencies_ns: Histogram<u64>,
    elapsed: Duration,
    cpu_seconds: f64,
}

/// Prints a row for each batch size, and then one for opening a log.
pub(super) fn run(options: &StorageBench, report: &mut Report) -> Result<(), BenchError> {
    for batch in &options.batch {
        report.show_progress(&format!("batches of {batch}"));
        let directory = temporary_directory(options.data_dir.as_deref())?;
        report.print_append(&measure_append(directory.path(), options, *batch)?);
    }
    report.show_progress(&format!("opening {} entries", options.entries));
    let directory = temporary_directory(options.data_dir.as_deref())?;
    report.print_open(&measure_open(directory.path(), options)?);
    Ok(())
}

fn measure_append(directory: &Path, options: &StorageBench, batch: u64) -> Result<AppendRow, BenchError> {
    let mut log = Wal::open(directory.join("wal"), WalOptions::default())?;
    let mut source = EntryGenerator::new(options.payload);
    let mut bare = Appender::new(directory, source.record_bytes(batch))?;
    let mut logged = Timings::empty();
    let mut appended = Timings::empty();
    let mut batches = 0;
    let begun = Instant::now();
    while begun.elapsed() < Duration::from_secs(options.seconds) {
        let mut writes: Vec<GroupWrite> = (0..BATCHES_IN_TURN).map(|_| source.next_batch(batch)).collect();
        writes.extend(source.compact_behind(options.keep));
        logged.measure_each(writes, |write| {
            log.write(&[write])?;
            log.sync()
        })?;
        appended.measure_each(0..BATCHES_IN_TURN, |_| bare.append())?;
        batches += BATCHES_IN_TURN;
    }
    let entries = (batches * batch) as f64;
    Ok(AppendRow {
        system: "raft-actor",
        batch,
        payload_bytes: options.payload,
        entries_per_s: (entries / logged.elapsed.as_secs_f64()).round(),
        p50_us: quantile_us(&logged.latencies_ns, 0.5),
        p99_us: quantile_us(&logged.latencies_ns, 0.99),
        cpu_us_per_entry: rounded(logged.cpu_seconds * 1e6 / entries, 1000.0),
        bare_p50_us: quantile_us(&appended.latencies_ns, 0.5),
        bare_p99_us: quantile_us(&appended.latencies_ns, 0.99),
        bare_cpu_us_per_entry: rounded(appended.cpu_seconds * 1e6 / entries, 1000.0),
        seconds: rounded(logged.elapsed.as_secs_f64(), 1000.0),
    })
}

fn measure_open(directory: &Path, options: &StorageBench) -> Result<OpenRow, BenchError> {
    let mut log = Wal::open(directory, WalOptions::default())?;
    let mut source = EntryGenerator::new(options.payload);
    while source.last < options.entries {
        log.write(&[source.next_batch(OPENED_BATCH.min(options.entries - source.last))])?;
        log.sync()?;
    }
    // Dropping the log without closing it is like a crash.
    drop(log);
    let memory = MemoryUsage::watch();
    let begun = Instant::now();
    let cpu = resource_usage::thread_cpu_seconds();
    let mut log = Wal::open(directory, WalOptions { create: false, ..WalOptions::default() })?;
    let recovered = log.recover(GROUP)?;
    let open_s = begun.elapsed().as_secs_f64();
    let cpu_s = resource_usage::thread_cpu_seconds() - cpu;
    let memory = memory.read_peak();
    assert_eq!(recovered.log.last().index.get(), options.entries, "all that was synced is found again");
    let files = std::fs::read_dir(directory)?.map(|file| Ok(file?.metadata()?.len()));
    Ok(OpenRow {
        system: "raft-actor",
        entries: options.entries,
        payload_bytes: options.payload,
        disk_bytes: files.sum::<std::io::Result<u64>>()?,
        open_s: rounded(open_s, 1000.0),
        cpu_s: rounded(cpu_s, 1000.0),
        peak_bytes: memory.peak_bytes.saturating_sub(memory.before_bytes),
    })
}

/// Generates consecutive log entries of one Raft group for the storage benchmark.
struct EntryGenerator {
    payload: Bytes,
    last: u64,
}

impl EntryGenerator {
    fn new(payload_bytes: usize) -> Self {
        Self { payload: Bytes::from(vec![0x5a; payload_bytes]), last: 0 }
    }

    fn next_batch(&mut self, batch: u64) -> GroupWrite {
        let entries: Entries = (self.last + 1..=self.last + batch)
            .map(|index| Entry {
                position: LogPosition::new(Term::new(1), LogIndex::new(index)),
                payload: Payload::Command(self.payload.clone()),
            })
            .collect();
        self.last += batch;
        GroupWrite { group: GROUP, hard_state: None, log: Some(LogWrite::Append(entries)) }
    }

    /// Compacts the log as after a snapshot.
    fn compact_behind(&self, keep: u64) -> Option<GroupWrite> {
        let through = self.last.checked_sub(keep).filter(|through| *through > 0)?;
        let log = Some(LogWrite::Compact { through: LogIndex::new(through) });
        Some(GroupWrite { group: GROUP, hard_state: None, log })
    }

    /// Returns the size of a batch in the log (`docs/internals/DISK_FORMAT.md`).
    fn record_bytes(&self, batch: u64) -> usize {
        batch as usize * (48 + self.payload.len().next_multiple_of(8))
    }
}

impl Timings {
    fn empty() -> Self {
        let latencies_ns = Histogram::new_with_bounds(1, 60_000_000_000, 3).expect("bounds and precision are valid");
        Self { latencies_ns, elapsed: Duration::ZERO, cpu_seconds: 0.0 }
    }

    /// Calls `work` with each item, and records the time that each call takes.
    fn measure_each<T, E>(
        &mut self,
        items: impl IntoIterator<Item = T>,
        mut work: impl FnMut(T) -> Result<(), E>,
    ) -> Result<(), E> {
        let begun = Instant::now();
        let cpu = resource_usage::thread_cpu_seconds();
        let mut last = begun;
        for item in items {
            work(item)?;
            let now = Instant::now();
            self.latencies_ns.saturating_record(u64::try_from((now - last).as_nanos()).unwrap_or(u64::MAX));
            last = now;
        }
        self.cpu_seconds += resource_usage::thread_cpu_seconds() - cpu;
        self.elapsed += last - begun;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn options(directory: &Path) -> StorageBench {
        StorageBench {
            batch: vec![3],
            payload: 20,
            entries: 1000,
            keep: 10,
            seconds: 0,
            data_dir: Some(directory.to_owned()),
            json: true,
        }
    }

    #[test]
    fn batch_size_matches_bytes_written_by_log() {
        let directory = tempfile::tempdir().expect("a temporary directory");
        let options = options(directory.path());
        let mut source = EntryGenerator::new(options.payload);
        let mut log = Wal::open(directory.path(), WalOptions::default()).expect("it opens");
        log.write(&[source.next_batch(3)]).expect("it is written");
        let segment = std::fs::read(directory.path().join("segment-0000000001.wal")).expect("it is there");
        let end = segment.iter().rposition(|byte| *byte != 0).expect("it holds records") + 1;
        // The batch begins with its first record and ends after its last one, with the zeros that fill it up to a
        // multiple of 8 bytes.
        let beginning = segment.windows(20).position(|bytes| bytes == [0x5a; 20]).expect("the first payload") - 48;
        assert_eq!(source.record_bytes(3), (end - beginning).next_multiple_of(8));
    }

    #[test]
    fn appended_entries_survive_reopen() {
        let directory = tempfile::tempdir().expect("a temporary directory");
        let row = measure_open(directory.path(), &options(directory.path())).expect("the directory takes files");
        assert!(row.disk_bytes >= 1000 * 72, "{row:?}");
    }
}
