//! Batches of encoded commands that share memory.

use std::fmt;
use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use smallvec::{SmallVec, smallvec};

use crate::Entry;

/// Encoded commands in order, to be appended by a leader.
///
/// The commands are stored side by side in a few blocks of memory. The log, the storage, the messages to the followers
/// and, within one process, the followers' logs share these blocks. So splitting, counting and keeping thousands of
/// commands costs as much as a few. Use a [`CommandPacker`] to build them.
#[derive(Clone, Default)]
pub struct Commands {
    /// The commands in order, divided into runs that each lie in one block of memory. No run is empty.
    pub(crate) runs: SmallVec<[CommandRun; 1]>,
}

/// Consecutive commands in one shared block of memory. Even a small part of a run keeps the whole block in memory.
#[derive(Clone)]
pub struct CommandRun {
    common: Arc<PackedCommandBuffer>,
    start: usize,
    end: usize,
}

#[derive(Clone)]
struct PackedCommandBuffer {
    bytes: Bytes,
    /// The offset in `bytes` at which each command ends. The next command begins there; the first begins at 0.
    ends: CommandEnds,
}

/// A block with a few commands needs no allocation for their ends.
type CommandEnds = SmallVec<[u32; 4]>;

/// Approximate memory that a shared block takes in addition to its content, in bytes: for reference counters, and
/// because the allocator rounds up small sizes.
const ALLOCATION_BYTES: usize = 32;

impl CommandRun {
    fn new(bytes: Bytes, ends: CommandEnds) -> Self {
        let end = ends.len();
        Self { common: Arc::new(PackedCommandBuffer { bytes, ends }), start: 0, end }
    }

    /// Returns the number of commands.
    pub fn len(&self) -> usize {
        self.end - self.start
    }

    /// Returns whether there are no commands.
    pub fn is_empty(&self) -> bool {
        self.start == self.end
    }

    /// Returns the commands in order.
    #[inline]
    pub fn iter(&self) -> impl Iterator<Item = &[u8]> {
        let mut begin = self.offset(self.start);
        self.common.ends[self.start..self.end].iter().map(move |end| {
            let end = offset(*end);
            &self.common.bytes[std::mem::replace(&mut begin, end)..end]
        })
    }

    /// Returns the command at position `at`, counted from 0. It shares the block's memory.
    ///
    /// # Panics
    /// If there are not that many commands.
    pub fn get(&self, at: usize) -> Bytes {
        assert!(at < self.len(), "there is no command {at} of {}", self.len());
        self.common.bytes.slice(self.offset(self.start + at)..self.offset(self.start + at + 1))
    }

    /// Returns the commands at the positions `start..end`.
    ///
    /// # Panics
    /// If there are not that many commands.
    #[must_use]
    #[inline]
    pub fn part(&self, start: usize, end: usize) -> Self {
        assert!(start <= end && end <= self.len(), "there are no commands {start}..{end} of {}", self.len());
        Self { common: Arc::clone(&self.common), start: self.start + start, end: self.start + end }
    }

    /// Returns the total length of the commands, without any overhead.
    pub(crate) fn bytes(&self) -> usize {
        self.offset(self.end) - self.offset(self.start)
    }

    /// Returns the approximate memory that the commands take in addition to their content, in bytes.
    pub(crate) fn overhead_bytes(&self) -> usize {
        size_of::<PackedCommandBuffer>() + ALLOCATION_BYTES + self.len() * size_of::<u32>()
    }

    /// Returns how many bytes the commands count towards any size limit: the sum of [`Entry::size_bytes`].
    pub(crate) fn size_bytes(&self) -> u64 {
        to_u64(self.bytes()) + to_u64(self.len()) * u64::from(Entry::size_bytes_of(0))
    }

    /// Returns the running sums of [`Entry::size_bytes`]: the size of the first command, of the first two, and so on.
    pub(crate) fn cumulative_bytes(&self) -> impl ExactSizeIterator<Item = u64> {
        let before = to_u64(self.offset(self.start));
        let each = u64::from(Entry::size_bytes_of(0));
        let ends = self.common.ends[self.start..self.end].iter().enumerate();
        ends.map(move |(at, end)| u64::from(*end) - before + (to_u64(at) + 1) * each)
    }

    /// Returns the offset in the block at which command `at` begins. `at` counts all commands of the block, not only
    /// those of this run.
    fn offset(&self, at: usize) -> usize {
        at.checked_sub(1).map_or(0, |before| offset(self.common.ends[before]))
    }

    /// Applies `change` to each command for which `to_be` returns true. If other owners share the block, it is copied
    /// first.
    fn change(&mut self, to_be: impl Fn(&[u8]) -> bool, mut change: impl FnMut(&mut [u8])) {
        if !self.iter().any(&to_be) {
            return;
        }
        let places = self.start..self.end;
        let mut begin = self.offset(self.start);
        let packed = Arc::make_mut(&mut self.common);
        let mut bytes = BytesMut::from(std::mem::take(&mut packed.bytes));
        for end in &packed.ends[places] {
            let end = offset(*end);
            let command = &mut bytes[std::mem::replace(&mut begin, end)..end];
            if to_be(command) {
                change(command);
            }
        }
        packed.bytes = bytes.freeze();
    }

    /// Writes `command` directly before this run and adds it, if the block has unused room of that size there.
    fn try_prepend(&mut self, command: &[u8]) -> bool {
        let has_room = self.start == 1 && self.offset(1) == command.len();
        if !has_room {
            return false;
        }
        let Some(packed) = Arc::get_mut(&mut self.common) else { return false };
        let mut bytes = BytesMut::from(std::mem::take(&mut packed.bytes));
        bytes[..command.len()].copy_from_slice(command);
        packed.bytes = bytes.freeze();
        self.start = 0;
        true
    }
}

impl Commands {
    /// Returns the number of commands.
    pub fn len(&self) -> usize {
        self.runs.iter().map(CommandRun::len).sum()
    }

    /// Returns whether there are no commands.
    pub fn is_empty(&self) -> bool {
        self.runs.is_empty()
    }

    /// Returns the commands in order.
    pub fn iter(&self) -> impl Iterator<Item = &[u8]> {
        self.runs.iter().flat_map(CommandRun::iter)
    }

    /// Returns the commands in order. Each shares the memory of its block.
    pub fn each(&self) -> impl Iterator<Item = Bytes> {
        self.runs.iter().flat_map(|run| (0..run.len()).map(|at| run.get(at)))
    }

    /// Appends `more` after these commands.
    pub fn append(&mut self, mut more: Self) {
        self.runs.append(&mut more.runs);
    }

    /// Inserts a command before the others. That needs no allocation if their packer has
    /// [left room](CommandPacker::leaving_room) for a command of this length, and they have not been cloned.
    pub fn prepend(&mut self, command: &[u8]) {
        if !self.runs.first_mut().is_some_and(|first| first.try_prepend(command)) {
            let end = offset_as_u32(command.len());
            self.runs.insert(0, CommandRun::new(Bytes::copy_from_slice(command), smallvec![end]));
        }
    }

    /// Removes all commands after the first `n` and returns them.
    ///
    /// # Panics
    /// If there are fewer than `n` commands.
    #[must_use]
    pub fn split_off(&mut self, n: usize) -> Self {
        let mut before = 0;
        let mut at = 0;
        while let Some(run) = self.runs.get(at).filter(|run| before + run.len() <= n) {
            before += run.len();
            at += 1;
        }
        let mut later: SmallVec<[CommandRun; 1]> = self.runs.drain(at..).collect();
        if before < n {
            let cut = later.first_mut().expect("the caller keeps at most as many commands as there are");
            self.runs.push(cut.part(0, n - before));
            *cut = cut.part(n - before, cut.len());
        }
        Self { runs: later }
    }

    /// Applies `change` to each command for which `to_be` returns true. Clones that other owners hold do not change.
    pub fn change(&mut self, to_be: impl Fn(&[u8]) -> bool, mut change: impl FnMut(&mut [u8])) {
        self.runs.iter_mut().for_each(|run| run.change(&to_be, &mut change));
    }
}

/// Compares the commands, not the way in which they are divided into blocks.
impl PartialEq for Commands {
    fn eq(&self, other: &Self) -> bool {
        self.iter().eq(other.iter())
    }
}
impl Eq for Commands {}

impl fmt::Debug for Commands {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.each()).finish()
    }
}

impl From<Vec<Bytes>> for Commands {
    fn from(commands: Vec<Bytes>) -> Self {
        commands.into_iter().collect()
    }
}

/// Copies small commands into shared blocks. Large ones keep their own memory.
impl FromIterator<Bytes> for Commands {
    fn from_iter<I: IntoIterator<Item = Bytes>>(commands: I) -> Self {
        let mut packer = CommandPacker::default();
        commands.into_iter().for_each(|command| packer.push(command));
        packer.take()
    }
}

/// Packs commands into shared blocks of memory, one after another.
#[derive(Debug, Default)]
pub struct CommandPacker {
    /// The commands in the blocks of memory that are already finished.
    done: Commands,
    /// The block that is being filled. Each block is an allocation of its own, so its commands can be changed in place.
    bytes: Vec<u8>,
    /// The offset in `bytes` at which each command ends.
    ends: CommandEnds,
    /// The number of commands and of bytes in the previous block. The next block will probably hold as many.
    previous_block: (usize, usize),
    /// Number of bytes that stay unused before the first command of each batch.
    room_bytes: usize,
}

impl CommandPacker {
    /// Maximum length of a command that is copied into a shared block, in bytes.
    pub const COPIED_BYTES_MAX: usize = 4096;

    /// A block grows to this size in bytes. Blocks stay small, because a block is freed only when none of its commands is
    /// used any more.
    const BLOCK_BYTES_MAX: usize = 16 * 1024;

    /// Returns a packer that can take `commands` commands with a total of `bytes` bytes without another allocation.
    pub fn with_capacity(commands: usize, bytes: usize) -> Self {
        Self { bytes: Vec::with_capacity(bytes), ends: CommandEnds::with_capacity(commands), ..Self::default() }
    }

    /// Returns a packer that leaves room before each batch, to [prepend](Commands::prepend) a command of this many bytes.
    pub fn leaving_room(bytes: usize) -> Self {
        Self { room_bytes: bytes, ..Self::default() }
    }

    /// Returns whether no command was added since the last [`take`](Self::take).
    pub fn is_empty(&self) -> bool {
        self.ends.is_empty() && self.done.is_empty()
    }

    /// Adds a command. It is copied unless it is longer than [`COPIED_BYTES_MAX`](Self::COPIED_BYTES_MAX).
    pub fn push(&mut self, command: Bytes) {
        if command.len() <= Self::COPIED_BYTES_MAX {
            return self.copy(&command);
        }
        self.finish_block();
        let end = offset_as_u32(command.len());
        self.done.runs.push(CommandRun::new(command, smallvec![end]));
    }

    /// Adds a copy of a command.
    pub fn copy(&mut self, command: &[u8]) {
        if self.bytes.len() + command.len() > self.bytes.capacity().max(Self::BLOCK_BYTES_MAX) {
            self.finish_block();
        }
        if self.ends.is_empty() {
            self.begin_block();
        }
        self.bytes.extend_from_slice(command);
        self.ends.push(offset_as_u32(self.bytes.len()));
    }

    /// Returns all commands that were added since the last call.
    pub fn take(&mut self) -> Commands {
        self.finish_block();
        std::mem::take(&mut self.done)
    }

    /// Returns whether the block that is being filled begins with unused room.
    fn has_room_in_block(&self) -> bool {
        self.room_bytes > 0 && self.done.is_empty()
    }

    fn begin_block(&mut self) {
        let (commands, bytes) = self.previous_block;
        self.ends.reserve(commands);
        self.bytes.reserve_exact(bytes.min(Self::BLOCK_BYTES_MAX));
        if self.has_room_in_block() {
            self.bytes.resize(self.room_bytes, 0);
            self.ends.push(offset_as_u32(self.room_bytes));
        }
    }

    fn finish_block(&mut self) {
        if self.ends.is_empty() {
            return;
        }
        self.previous_block = (self.ends.len(), self.bytes.len());
        // A log may keep the block for a long time, so give back the memory that it does not use.
        let bytes = std::mem::take(&mut self.bytes).into_boxed_slice();
        let mut run = CommandRun::new(bytes.into(), std::mem::take(&mut self.ends));
        run.start = usize::from(self.has_room_in_block());
        self.done.runs.push(run);
    }
}

fn offset_as_u32(bytes: usize) -> u32 {
    u32::try_from(bytes).expect("commands and messages are limited to far less than 4 GiB")
}

fn offset(place: u32) -> usize {
    usize::try_from(place).expect("the value was converted from an offset")
}

/// Converts a count or a length to `u64`, the type in which a log adds up sizes.
pub(crate) fn to_u64(n: usize) -> u64 {
    u64::try_from(n).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests;
