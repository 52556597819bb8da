//! Disk faults that a test can cause without privileges: writes that fail, and changes to the files of a stopped
//! process.

use std::fs;
use std::io::{Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};

use raft_test_clusters::eventually;
use rand::RngExt;

use super::Nemesis;

/// Size of a record's header in the log.
const HEADER_BYTES: usize = 48;
/// Size of a sector. A disk writes whole sectors, in any order.
const SECTOR_BYTES: usize = 4 << 10;

impl Nemesis {
    /// Makes all writes of a node fail. The node must say so, stop, and acknowledge nothing more.
    #[cfg(target_os = "linux")]
    pub(super) fn make_writes_fail(&mut self, victim: usize) {
        use rustix::process::{Pid, Resource, Rlimit, prlimit};
        let node = &mut self.cluster.nodes[victim];
        let id = i32::try_from(node.id()).ok().and_then(Pid::from_raw).expect("the id of a process");
        let nothing = Rlimit { current: Some(0), maximum: None };
        prlimit(Some(id), Resource::Fsize, nothing).expect("a child of ours may be limited");
        let status = node.exited();
        assert!(!status.success(), "{status}: {}", node.printed());
        eventually("it says why", || node.printed().contains("stopped").then_some(()));
        self.load.await_progress();
        self.cluster.nodes[victim].restart();
    }

    #[cfg(not(target_os = "linux"))]
    pub(super) fn make_writes_fail(&mut self, _victim: usize) {
        unreachable!("not among the faults of this machine")
    }

    /// Changes the end of the log as a power failure can: the first sector of the last write is missing, but a later
    /// sector of it was written.
    pub(super) fn tear_the_tail(&mut self, victim: usize) {
        self.cluster.nodes[victim].kill();
        let segment = self.newest_segment(victim);
        // The later sector contains real records, but not at the position for which they were written.
        let leftover = &segment.bytes[..segment.end.min(SECTOR_BYTES)];
        segment.write(leftover, segment.end.next_multiple_of(SECTOR_BYTES) + SECTOR_BYTES);
        self.load.await_progress();
        self.cluster.nodes[victim].restart();
    }

    /// Flips a bit in an acknowledged record. The node must name the file. Its peers then repair its log. If the damage
    /// may have destroyed its vote, the node refuses to start.
    pub(super) fn corrupt_synced_record(&mut self, victim: usize) {
        eventually("there is something to damage", || {
            (!self.newest_segment(victim).synced_records().is_empty()).then_some(())
        });
        self.cluster.nodes[victim].kill();
        let segment = self.newest_segment(victim);
        let records = segment.synced_records();
        let record = records[self.chance.random_range(0..records.len())];
        let place = record.start + self.chance.random_range(0..HEADER_BYTES + record.payload_bytes);
        let right = segment.bytes[place];
        segment.write(&[right ^ (1 << self.chance.random_range(0..8))], place);
        self.load.await_progress();
        self.cluster.nodes[victim].restart();
        let node = &mut self.cluster.nodes[victim];
        let name = segment.path.file_name().expect("a name").to_string_lossy();
        eventually("it names the damage", || {
            let printed = node.printed();
            (printed.contains("damaged") && printed.contains(&*name)).then_some(())
        });
        let client = &self.cluster.clients[victim];
        let is_repaired = eventually("it has everything back, or it has refused to start", || {
            if node.has_exited().is_some() {
                return Some(false);
            }
            (client.status().ok()?["damaged"] == false).then_some(true)
        });
        if !is_repaired {
            let status = node.exited();
            assert!(!status.success(), "it took a damaged log, byte {place} of {}", segment.path.display());
            segment.write(&[right], place);
            node.restart();
        }
    }

    /// Replaces the disk with an empty one, and restores it later. Meanwhile the node must say that it has no vote.
    pub(super) fn wipe_disk(&mut self, victim: usize) {
        self.cluster.nodes[victim].kill();
        let dir = self.cluster.data_dir(victim);
        let aside = dir.with_extension("aside");
        fs::rename(&dir, &aside).expect("the directory of the killed node");
        let told = |printed: &str| printed.matches("wiped").count();
        let before = told(&self.cluster.nodes[victim].printed());
        self.cluster.nodes[victim].restart();
        eventually("the wiped node says so", || (told(&self.cluster.nodes[victim].printed()) > before).then_some(()));
        self.load.await_progress();
        let role = self.cluster.clients[victim].status().expect("an answer")["role"].clone();
        assert!(role != "leader" && role != "candidate", "a wiped node campaigns: {role}");
        self.cluster.nodes[victim].kill();
        fs::remove_dir_all(&dir).expect("the new directory");
        fs::rename(&aside, &dir).expect("the old directory");
        self.cluster.nodes[victim].restart();
    }

    fn newest_segment(&self, node: usize) -> Segment {
        Segment::newest(&self.cluster.data_dir(node).join("wal"))
    }
}

/// The contents of a segment of the log. It is parsed according to `docs/internals/DISK_FORMAT.md`, as far as these tests need
/// it.
struct Segment {
    path: PathBuf,
    bytes: Vec<u8>,
    records: Vec<Record>,
    /// The offset in the segment at which the last record ends.
    end: usize,
}

#[derive(Debug, Clone, Copy)]
struct Record {
    start: usize,
    payload_bytes: usize,
    batch: u32,
}

impl Segment {
    fn newest(dir: &Path) -> Self {
        let names = fs::read_dir(dir).expect("the directory of a log").map(|entry| entry.expect("an entry").path());
        let is_segment =
            |path: &PathBuf| path.file_name().is_some_and(|name| name.to_string_lossy().starts_with("segment-"));
        // The names contain numbers of ten digits, so their order is that of the segments.
        let path = names.filter(is_segment).max().expect("a log has a segment");
        let bytes = fs::read(&path).expect("a segment");
        let mut records = Vec::new();
        let mut end = 0;
        let epoch = header_field(&bytes, 12).expect("a segment begins with a record");
        while let (Some(length), Some(batch)) = (header_field(&bytes, end + 8), header_field(&bytes, end + 16))
            // The log ends before a record with another epoch. There, the file contains zeros, or records from a former
            // use.
            && header_field(&bytes, end + 12) == Some(epoch)
        {
            let payload_bytes = usize::try_from(length).expect("32 bits");
            records.push(Record { start: end, payload_bytes, batch });
            end += (HEADER_BYTES + payload_bytes).next_multiple_of(8);
        }
        Self { path, bytes, records, end }
    }

    /// Returns the records that were certainly synced, because a later batch exists.
    fn synced_records(&self) -> Vec<Record> {
        let last = self.records.last().map(|record| record.batch);
        self.records.iter().copied().filter(|record| Some(record.batch) < last).collect()
    }

    fn write(&self, bytes: &[u8], place: usize) {
        let mut file = fs::File::options().write(true).open(&self.path).expect("a segment");
        file.seek(SeekFrom::Start(u64::try_from(place).expect("a place in a file"))).expect("a segment");
        file.write_all(bytes).expect("a segment");
    }
}

/// Reads a field of a record's header.
fn header_field(bytes: &[u8], place: usize) -> Option<u32> {
    Some(u32::from_le_bytes(bytes.get(place..place + 4)?.try_into().expect("four bytes")))
}
