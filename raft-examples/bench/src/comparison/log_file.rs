//! Makes the log of an openraft node durable. It uses the disk as raft-actor's write-ahead log does.
//! docs/internals/BENCHMARKS.md lists the differences that remain.
//!
//! A thread writes all waiting changes as one batch, syncs the file, and only then confirms them. A batch consists of
//! its length (8 bytes), its CRC-32 (4 bytes), and its changes in MessagePack. No measured node restarts, so only the
//! tests read the file.

use std::fs::File;
use std::io::{self, Seek, SeekFrom, Write};
use std::path::Path;
use std::thread;
use std::time::{Duration, Instant};

use openraft::alias::{EntryOf, LogIdOf, VoteOf};
use openraft::storage::IOFlushed;
use openraft::type_config::TypeConfigExt;
use serde::Serialize;
use tokio::sync::mpsc;

use super::store::Types;

const HEADER_BYTES: usize = 12;
/// Maximum number of changes in the queue, and in one batch.
const CHANGES_MAX: usize = 65_536;

// The following values are those of raft-actor's log.

/// A new file has this many zeros, because a sync of blocks that were written before is faster than growing the file.
const INITIAL_ZERO_BYTES: usize = 4 << 20;
/// How many zeros follow a small batch that has made the file grow, at least.
const ZERO_AHEAD_BYTES: usize = 256 << 10;
/// The zeros also suffice for this many further batches of the same size.
const ZERO_AHEAD_BATCHES: usize = 8;
/// Minimum size of a large batch. Writing zeros ahead of such batches would take longer than growing the file.
const LARGE_BATCH_BYTES: usize = 128 << 10;
/// How long a batch waits for more entries, if it has less than half as many as the batch before it.
const GROUP_COMMIT_DELAY: Duration = Duration::from_micros(100);
/// If that wait takes this long, another thread has kept the processor. Then no batch waits for [`NO_WAITING`].
const SLOW_WAIT: Duration = Duration::from_millis(1);
const NO_WAITING: Duration = Duration::from_millis(50);

static ZEROS: [u8; ZERO_AHEAD_BYTES] = [0; ZERO_AHEAD_BYTES];

/// A change of the log.
#[derive(Serialize)]
#[cfg_attr(test, derive(serde::Deserialize))]
pub(super) enum Change {
    Vote(VoteOf<Types>),
    Append(Vec<EntryOf<Types>>),
    TruncateAfter(Option<LogIdOf<Types>>),
}

type Order = (Change, IOFlushed<Types>);

/// The queue of the thread that writes the file. The thread ends when this is dropped.
pub(super) struct LogFile(mpsc::Sender<Order>);

impl LogFile {
    pub(super) fn create(directory: &Path, id: u64) -> io::Result<Self> {
        let mut file = File::create_new(directory.join(id.to_string()))?;
        write_zeros(&mut file, INITIAL_ZERO_BYTES)?;
        file.rewind()?;
        file.sync_all()?;
        File::open(directory)?.sync_all()?;
        Self::start(file)
    }

    fn start(file: File) -> io::Result<Self> {
        let (queue, orders) = mpsc::channel(CHANGES_MAX);
        let writer = Writer { file, zeros_left: INITIAL_ZERO_BYTES, buffer: Vec::new() };
        thread::Builder::new().name("openraft-log".to_owned()).spawn(move || writer.run(orders))?;
        Ok(Self(queue))
    }

    /// Queues a change. `flushed` is called when this change and all earlier ones are durable.
    pub(super) async fn submit(&self, change: Change, flushed: IOFlushed<Types>) -> io::Result<()> {
        self.0.send((change, flushed)).await.map_err(|_| has_failed())
    }

    /// Returns when this change and all earlier ones are durable.
    pub(super) async fn store(&self, change: Change) -> io::Result<()> {
        let (flushed, outcome) = Types::oneshot();
        self.submit(change, IOFlushed::signal(flushed)).await?;
        outcome.await.map_err(|_| has_failed())?
    }
}

fn has_failed() -> io::Error {
    io::Error::other("an earlier write to the log has failed")
}

struct Writer {
    /// Its position is the end of the last batch.
    file: File,
    /// The number of bytes from there to the end of the file.
    zeros_left: usize,
    buffer: Vec<u8>,
}

impl Writer {
    /// Ends at the first error, because the content of the file is then unknown.
    fn run(mut self, mut orders: mpsc::Receiver<Order>) {
        let mut batch = Vec::new();
        let mut entries_before = 0;
        let mut may_wait_from = Instant::now();
        while orders.blocking_recv_many(&mut batch, CHANGES_MAX) > 0 {
            let began = Instant::now();
            while began >= may_wait_from
                && (1..entries_before).contains(&(2 * count_entries(&batch)))
                && began.elapsed() < GROUP_COMMIT_DELAY
            {
                thread::yield_now();
                let capacity = CHANGES_MAX - batch.len();
                batch.extend(std::iter::from_fn(|| orders.try_recv().ok()).take(capacity));
            }
            if began.elapsed() >= SLOW_WAIT {
                may_wait_from = Instant::now() + NO_WAITING;
            }
            entries_before = count_entries(&batch);
            let outcome = self.write_and_sync(&batch).map_err(|error| error.to_string());
            for (_, flushed) in batch.drain(..) {
                flushed.io_completed(outcome.clone().map_err(io::Error::other));
            }
            if outcome.is_err() {
                return;
            }
        }
    }

    fn write_and_sync(&mut self, batch: &[Order]) -> io::Result<()> {
        self.buffer.resize(HEADER_BYTES, 0);
        for (change, _) in batch {
            rmp_serde::encode::write(&mut self.buffer, change).map_err(io::Error::other)?;
        }
        let (header, changes) = self.buffer.split_at_mut(HEADER_BYTES);
        header[..8].copy_from_slice(&(changes.len() as u64).to_le_bytes());
        header[8..].copy_from_slice(&crc32fast::hash(changes).to_le_bytes());
        self.file.write_all(&self.buffer)?;
        self.zeros_left = match self.zeros_left.checked_sub(self.buffer.len()) {
            Some(left) => left,
            None if self.buffer.len() >= LARGE_BATCH_BYTES => 0,
            None => {
                let zeros = ZERO_AHEAD_BYTES.max(ZERO_AHEAD_BATCHES * self.buffer.len());
                let end = self.file.stream_position()?;
                write_zeros(&mut self.file, zeros)?;
                self.file.seek(SeekFrom::Start(end))?;
                zeros
            }
        };
        self.file.sync_data()
    }
}

fn write_zeros(file: &mut File, bytes: usize) -> io::Result<()> {
    (0..bytes).step_by(ZEROS.len()).try_for_each(|done| file.write_all(&ZEROS[..ZEROS.len().min(bytes - done)]))
}

fn count_entries(batch: &[Order]) -> usize {
    let entries = |(change, _): &Order| match change {
        Change::Append(entries) => entries.len(),
        Change::Vote(_) | Change::TruncateAfter(_) => 0,
    };
    batch.iter().map(entries).sum()
}

/// Returns the changes in a node's file, up to the first batch that is incomplete.
#[cfg(test)]
pub(super) fn read_changes(directory: &Path, id: u64) -> Vec<Change> {
    let bytes = std::fs::read(directory.join(id.to_string())).expect("the node has a file");
    let mut rest = bytes.as_slice();
    let mut changes = Vec::new();
    while let Some((length, after)) = rest.split_first_chunk()
        && let Some((crc, after)) = after.split_first_chunk()
        && let Some((mut batch, after)) = after.split_at_checked(u64::from_le_bytes(*length) as usize)
        && !batch.is_empty()
        && crc32fast::hash(batch) == u32::from_le_bytes(*crc)
    {
        while !batch.is_empty() {
            changes.push(rmp_serde::from_read(&mut batch).expect("a batch consists of changes"));
        }
        rest = after;
    }
    changes
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;

    /// `/dev/null` accepts every write, and refuses every sync.
    #[tokio::test]
    async fn change_is_not_confirmed_without_a_sync() {
        let file = File::options().write(true).open("/dev/null").expect("Linux has it");
        let log = LogFile::start(file).expect("the thread starts");
        log.store(Change::TruncateAfter(None)).await.expect_err("the sync fails");
    }
}
