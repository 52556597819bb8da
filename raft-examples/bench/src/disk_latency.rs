//! Measures the disk and the loopback network alone. Every durable write takes at least this long.

use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::net::{TcpListener, TcpStream};
use std::path::Path;
use std::sync::mpsc;
use std::thread;
use std::time::{Duration, Instant};

const RECORD_BYTES: usize = 256;
const APPENDS: u64 = 2000;
/// Number of appends in a block. The result is the lower quartile of the medians of all blocks, because other work of
/// the machine can only make the disk slower.
const BLOCK: usize = 100;

/// Times of the disk, in microseconds.
#[derive(Debug, Clone, Copy)]
pub(super) struct DiskLatencies {
    /// The time of one synced append of 256 bytes to a file that was filled with zeros before.
    pub(super) synced_append_us: f64,
    /// The cost of a replicated write without Raft. One thread for each node makes a synced append to a file of its
    /// own, all at the same time. This is the time until a majority of them has finished. On a single disk, the syncs
    /// delay each other.
    pub(super) quorum_append_us: f64,
    /// The longest time that such a majority took. Requests wait as long when the disk pauses.
    pub(super) quorum_append_us_max: f64,
    /// The time for a message of 256 bytes to go to another thread and back, over loopback TCP.
    pub(super) round_trip_us: f64,
}

impl DiskLatencies {
    /// Measures the disk of `directory`. It should have no other work.
    ///
    /// # Errors
    /// If no files can be written in the directory.
    pub(super) fn measure(directory: &Path, nodes: u64) -> io::Result<Self> {
        let synced_append_us = synced_append_us(directory)?;
        let mut quorum = time_quorum_appends(directory, nodes, APPENDS)?;
        Ok(Self {
            synced_append_us,
            quorum_append_us: quiet_median_us(&mut quorum),
            quorum_append_us_max: quorum.iter().max().map_or(0.0, |longest| longest.as_secs_f64() * 1e6),
            round_trip_us: round_trip_us()?,
        })
    }

    /// Returns the time of a remote client's write without Raft: a round trip to the leader, one to a follower, and a
    /// majority of synced appends.
    pub(super) fn min_write_latency_us(&self) -> f64 {
        2.0 * self.round_trip_us + self.quorum_append_us
    }
}

fn round_trip_us() -> io::Result<f64> {
    let listener = TcpListener::bind("127.0.0.1:0")?;
    let mut here = TcpStream::connect(listener.local_addr()?)?;
    let (mut there, _) = listener.accept()?;
    here.set_nodelay(true)?;
    there.set_nodelay(true)?;
    let mut message = [0; RECORD_BYTES];
    thread::spawn(move || while there.read_exact(&mut message).and_then(|()| there.write_all(&message)).is_ok() {});
    typical_duration_us(|| here.write_all(&message).and_then(|()| here.read_exact(&mut message)))
}

fn synced_append_us(directory: &Path) -> io::Result<f64> {
    let mut appender = Appender::new(directory, RECORD_BYTES)?;
    typical_duration_us(|| appender.append())
}

/// Returns how long `work` usually takes.
fn typical_duration_us(mut work: impl FnMut() -> io::Result<()>) -> io::Result<f64> {
    let mut times = Vec::new();
    for _ in 0..APPENDS {
        let begun = Instant::now();
        work()?;
        times.push(begun.elapsed());
    }
    Ok(quiet_median_us(&mut times))
}

/// Makes synced appends to a file that was filled with zeros before. At the end of the file, it starts again at the
/// beginning.
#[derive(Debug)]
pub(super) struct Appender {
    file: File,
    bytes: Vec<u8>,
    next: u64,
}

impl Appender {
    /// # Errors
    /// If no files can be written in the directory.
    pub(super) fn new(directory: &Path, append_bytes: usize) -> io::Result<Self> {
        let mut file = tempfile::tempfile_in(directory)?;
        let piece = vec![0; append_bytes];
        for _ in 0..APPENDS {
            file.write_all(&piece)?;
        }
        file.sync_all()?;
        Ok(Self { file, bytes: vec![0xa5; append_bytes], next: 0 })
    }

    /// # Errors
    /// If the disk refuses the write.
    pub(super) fn append(&mut self) -> io::Result<()> {
        self.file.seek(SeekFrom::Start(self.next % APPENDS * self.bytes.len() as u64))?;
        self.next += 1;
        self.file.write_all(&self.bytes)?;
        self.file.sync_data()
    }
}

fn time_quorum_appends(directory: &Path, nodes: u64, appends: u64) -> io::Result<Vec<Duration>> {
    let (done, finished) = mpsc::channel();
    let mut writers = Vec::new();
    for _ in 0..nodes {
        let (order, orders) = mpsc::channel();
        let mut appender = Appender::new(directory, RECORD_BYTES)?;
        let done = done.clone();
        thread::spawn(move || {
            for append in orders {
                let result = appender.append().map(|()| append);
                if done.send(result).is_err() {
                    return;
                }
            }
        });
        writers.push(order);
    }
    let mut times = Vec::new();
    for append in 0..appends {
        let begun = Instant::now();
        for writer in &writers {
            // This fails only if the thread has ended, and then it has already sent its error.
            let _ = writer.send(append);
        }
        let mut missing = nodes / 2 + 1;
        while missing > 0 {
            let done = finished.recv().expect("this function holds a sender")?;
            // Count only results of this append. Slower threads may still report earlier ones.
            missing -= u64::from(done == append);
        }
        times.push(begun.elapsed());
    }
    Ok(times)
}

/// Returns the lower quartile of the medians of all blocks.
fn quiet_median_us(times: &mut [Duration]) -> f64 {
    let mut medians: Vec<Duration> = times
        .chunks_mut(BLOCK)
        .map(|block| {
            block.sort_unstable();
            block[block.len() / 2]
        })
        .collect();
    medians.sort_unstable();
    medians.get(medians.len() / 4).copied().unwrap_or_default().as_secs_f64() * 1e6
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn noisy_neighbour_does_not_skew_disk_benchmark() {
        let quiet = Duration::from_micros(100);
        let noisy = Duration::from_millis(4);
        let mut times = vec![noisy; 4 * BLOCK];
        times[BLOCK..3 * BLOCK].fill(quiet);
        assert!((quiet_median_us(&mut times) - 100.0).abs() < 1e-9);
    }

    #[test]
    fn quorum_appends_finish_for_any_node_count() {
        let directory = tempfile::tempdir().expect("a temporary directory");
        for nodes in [1, 2, 3] {
            assert_eq!(time_quorum_appends(directory.path(), nodes, 20).expect("the directory takes files").len(), 20);
        }
    }
}
