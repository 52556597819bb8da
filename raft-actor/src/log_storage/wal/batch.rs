//! Encodes a batch: the records that are written and synced together.
//!
//! All batches are built in one reused buffer, and each is written to the disk with one call. No memory is allocated
//! per entry.

use raft_actor_core::{Entries, GroupId, HardState, LogIndex, LogPosition, LogWrite, SameTermRun};

use super::record::{DAMAGED, HEADER_BYTES, LAST, RecordHeader, RecordKind, VOTED};
use crate::encoding::encode_to_vec;
use crate::log_storage::GroupWrite;

/// A batch that is being encoded for a certain place in a segment.
#[derive(Debug)]
pub(super) struct RecordBatch<'a> {
    buffer: &'a mut Vec<u8>,
    /// Offset in the file at which the buffer will be written.
    start: u64,
    epoch: u32,
    batch: u32,
    /// Position of the last record in the buffer.
    last_record: usize,
}

/// The fields of a record's header that describe its content.
#[derive(Debug, Clone, Copy)]
pub(super) struct RecordContentFields {
    pub(super) kind: RecordKind,
    pub(super) flags: u8,
    pub(super) group: u64,
    pub(super) term: u64,
    pub(super) index: u64,
}

impl RecordContentFields {
    /// Returns the header fields for a record that concerns the segment and no group.
    pub(super) const fn for_segment(kind: RecordKind, index: u64) -> Self {
        Self { kind, flags: 0, group: 0, term: 0, index }
    }

    /// Returns the fields for a copy of a record in another batch, with the flags `added`.
    pub(super) const fn for_copy(header: RecordHeader, added: u8) -> Self {
        let RecordHeader { kind, flags, group, term, index, .. } = header;
        Self { kind, flags: (flags & !LAST) | added, group, term, index }
    }
}

impl<'a> RecordBatch<'a> {
    /// Starts batch number `batch` of segment number `epoch`, which will be written at offset `start`. Empties the
    /// buffer.
    pub(super) fn begin(buffer: &'a mut Vec<u8>, start: u64, epoch: u32, batch: u32) -> Self {
        buffer.clear();
        Self { buffer, start, epoch, batch, last_record: 0 }
    }

    /// Adds the records of a group's write. The hard state comes first, so that no entry is ever found without its
    /// term.
    pub(super) fn write(&mut self, write: &GroupWrite) {
        if let Some(hard_state) = write.hard_state {
            self.hard_state(write.group, hard_state);
        }
        let group = write.group;
        match &write.log {
            None => {}
            Some(LogWrite::Append(entries)) => self.entries(group, entries),
            Some(LogWrite::Replace(entries)) => {
                let first = entries.first_index().expect("a replacement is never empty");
                self.add_marker_record(group, RecordKind::Truncate, 0, first.prev());
                self.entries(group, entries);
            }
            Some(LogWrite::Reset { to }) => self.add_marker_record(group, RecordKind::Reset, to.term.get(), to.index),
            Some(LogWrite::Compact { through }) => self.add_marker_record(group, RecordKind::Compact, 0, *through),
        }
    }

    /// Adds a list of all groups with their hard states. These are then known even if earlier records are damaged.
    pub(super) fn add_hard_states(&mut self, hard_states: &[(GroupId, HardState)]) {
        self.record(RecordContentFields::for_segment(RecordKind::Barrier, hard_states.len() as u64), &[]);
        hard_states.iter().for_each(|(group, hard_state)| self.hard_state(*group, *hard_state));
    }

    fn hard_state(&mut self, group: GroupId, hard_state: HardState) {
        let HardState { term, vote, damage } = hard_state;
        let (voted, index) = vote.map_or((0, 0), |vote| (VOTED, vote.get()));
        let damaged = if damage.is_some() { DAMAGED } else { 0 };
        let damage = damage.map(|damage| damage.0.to_le_bytes());
        let label = RecordContentFields {
            kind: RecordKind::HardState,
            flags: voted | damaged,
            group: group.get(),
            term: term.get(),
            index,
        };
        self.record(label, damage.as_ref().map_or(&[], |number| number.as_slice()));
    }

    fn add_marker_record(&mut self, group: GroupId, kind: RecordKind, term: u64, index: LogIndex) {
        self.record(RecordContentFields { kind, flags: 0, group: group.get(), term, index: index.get() }, &[]);
    }

    fn entries(&mut self, group: GroupId, entries: &Entries) {
        // Grow the buffer once, because each growth may copy it. A record is padded to a multiple of eight bytes.
        self.buffer.reserve(entries.len() * (HEADER_BYTES + 7) + entries.command_bytes());
        let mut expected = entries.first_index();
        for run in entries.runs() {
            let LogPosition { term, index } = run.first();
            assert_eq!(Some(index), expected, "entries must follow on");
            expected = Some(run.last().index.next());
            let mut label = RecordContentFields {
                kind: RecordKind::Noop,
                flags: 0,
                group: group.get(),
                term: term.get(),
                index: index.get(),
            };
            match run {
                SameTermRun::Commands(_, commands) => {
                    label.kind = RecordKind::Command;
                    for command in commands.iter() {
                        self.record(label, command);
                        label.index = label.index.saturating_add(1);
                    }
                }
                SameTermRun::Noop(_) => self.record(label, &[]),
                SameTermRun::Configuration(_, configuration) => {
                    let encoded = encode_to_vec(configuration).expect("a configuration is plain data");
                    self.record(RecordContentFields { kind: RecordKind::Configuration, ..label }, &encoded);
                }
            }
        }
    }

    /// Adds a record.
    pub(super) fn record(&mut self, label: RecordContentFields, payload: &[u8]) {
        let header = RecordHeader {
            payload_crc: crc32fast::hash(payload),
            length: u32::try_from(payload.len()).expect("commands are limited to far less than 4 GiB"),
            epoch: self.epoch,
            batch: self.batch,
            kind: label.kind,
            flags: label.flags,
            group: label.group,
            term: label.term,
            index: label.index,
        };
        self.last_record = self.buffer.len();
        let offset = self.offset_of(self.last_record);
        self.buffer.extend_from_slice(&header.encode(offset));
        self.buffer.extend_from_slice(payload);
        self.buffer.resize(self.buffer.len().next_multiple_of(8), 0);
    }

    /// Marks the last record, if there is one, as the end of the batch.
    pub(super) fn finish(self) {
        let offset = self.offset_of(self.last_record);
        if self.buffer.is_empty() {
            return;
        }
        let place = &mut self.buffer[self.last_record..];
        let mut header = RecordHeader::decode_trusted(place).expect("the last record was encoded here");
        header.flags |= LAST;
        place[..HEADER_BYTES].copy_from_slice(&header.encode(offset));
    }

    /// Returns the file offset of position `at` in the buffer. The result does not matter for a batch beyond 4 GiB,
    /// because such a batch is refused before it is written.
    fn offset_of(&self, at: usize) -> u32 {
        u32::try_from(self.start + at as u64).unwrap_or(u32::MAX)
    }
}
