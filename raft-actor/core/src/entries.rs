//! Sequences of consecutive entries that are cheap to clone and share.

use std::fmt;
use std::hash::{Hash, Hasher};
use std::sync::Arc;

use serde::de::{Deserialize, Deserializer};
use serde::ser::{Serialize, Serializer};
use smallvec::SmallVec;

use crate::commands::{CommandPacker, CommandRun, Commands, to_u64};
use crate::{Configuration, Entry, LogIndex, LogPosition, Payload};

/// Consecutive log entries, stored in shared pieces.
///
/// A batch of proposals becomes one piece or a few. The leader's log, the storage, the messages to the followers and,
/// within one process, the followers' logs all hold the same pieces. Cloning and slicing increment one counter per
/// piece, not per entry. A slice keeps its whole piece alive.
#[derive(Default)]
pub struct Entries {
    /// Nearly always there is one piece. It needs no allocation, and a log finds it without another cache miss.
    pieces: SmallVec<[EntryChunk; 1]>,
}

/// Entries of one term, without gaps. A piece is never empty.
#[derive(Clone)]
struct EntryChunk {
    first: LogPosition,
    content: ChunkContent,
}

#[derive(Clone)]
enum ChunkContent {
    Commands(CommandRun),
    /// A single no-op entry. Only commands are stored several to a piece.
    Noop,
    Configuration(Arc<Configuration>),
}

/// Consecutive entries of one term as they are stored in memory, with the position of the first one. Use this to go
/// through many entries quickly; otherwise [`Entries::iter`] is simpler.
#[derive(Clone, Copy)]
pub enum SameTermRun<'a> {
    /// Consecutive commands.
    Commands(LogPosition, &'a CommandRun),
    /// A single [`Payload::Noop`].
    Noop(LogPosition),
    /// A single [`Payload::Configuration`].
    Configuration(LogPosition, &'a Configuration),
}

impl SameTermRun<'_> {
    /// Returns the position of the first entry.
    #[inline]
    pub fn first(&self) -> LogPosition {
        match self {
            Self::Commands(first, _) | Self::Noop(first) | Self::Configuration(first, _) => *first,
        }
    }

    /// Returns the number of entries.
    #[inline]
    pub fn count(&self) -> usize {
        match self {
            Self::Commands(_, commands) => commands.len(),
            Self::Noop(_) | Self::Configuration(..) => 1,
        }
    }

    /// Returns the position of the last entry.
    #[inline]
    pub fn last(&self) -> LogPosition {
        let first = self.first();
        LogPosition::new(first.term, first.index.plus(to_u64(self.count()) - 1))
    }

    /// Returns how many bytes the entries count towards any size limit.
    #[inline]
    fn size_bytes(&self) -> u64 {
        match self {
            Self::Commands(_, commands) => commands.size_bytes(),
            Self::Noop(_) => u64::from(Entry::size_bytes_of(0)),
            Self::Configuration(_, configuration) => u64::from(Entry::size_bytes_of(configuration.size_bytes())),
        }
    }
}

impl EntryChunk {
    #[inline]
    fn run(&self) -> SameTermRun<'_> {
        match &self.content {
            ChunkContent::Commands(commands) => SameTermRun::Commands(self.first, commands),
            ChunkContent::Noop => SameTermRun::Noop(self.first),
            ChunkContent::Configuration(configuration) => SameTermRun::Configuration(self.first, configuration),
        }
    }

    fn entry(&self, at: usize) -> Entry {
        let position = LogPosition::new(self.first.term, self.first.index.plus(to_u64(at)));
        let payload = match &self.content {
            ChunkContent::Commands(commands) => Payload::Command(commands.get(at)),
            ChunkContent::Noop => Payload::Noop,
            ChunkContent::Configuration(configuration) => Payload::Configuration(Box::new((**configuration).clone())),
        };
        Entry { position, payload }
    }

    /// Returns the part of this piece with an index in `from ..= through`, if any.
    #[inline]
    fn range(&self, from: LogIndex, through: LogIndex) -> Option<Self> {
        let count = self.run().count();
        let before = |index: LogIndex| usize::try_from(index.since(self.first.index)).unwrap_or(usize::MAX).min(count);
        let start = before(from);
        let end = if through < self.first.index { 0 } else { before(through).saturating_add(1).min(count) };
        if start >= end {
            return None;
        }
        let first = LogPosition::new(self.first.term, self.first.index.plus(to_u64(start)));
        let content = match &self.content {
            ChunkContent::Commands(commands) => ChunkContent::Commands(commands.part(start, end)),
            other @ (ChunkContent::Noop | ChunkContent::Configuration(_)) => other.clone(),
        };
        Some(Self { first, content })
    }
}

/// A `SmallVec` clones through an iterator, which takes several times as long for a single piece.
impl Clone for Entries {
    #[inline]
    fn clone(&self) -> Self {
        match &self.pieces[..] {
            [only] => Self::of_piece(only.clone()),
            _ => self.clone_pieces(),
        }
    }
}

/// Compares the entries, not the way in which they are divided into pieces.
impl PartialEq for Entries {
    fn eq(&self, other: &Self) -> bool {
        self.iter().eq(other.iter())
    }
}
impl Eq for Entries {}

impl Hash for Entries {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        self.len().hash(hasher);
        self.iter().for_each(|entry| entry.hash(hasher));
    }
}

impl Entries {
    /// Returns an empty sequence.
    pub const fn new() -> Self {
        Self { pieces: SmallVec::new_const() }
    }

    /// Returns entries with these commands. `first` is the term and index of the first one, and the others follow in
    /// the same term.
    pub fn of_commands(first: LogPosition, commands: Commands) -> Self {
        let mut next = first;
        let pieces = commands.runs.into_iter().map(|run| {
            let first = next;
            next.index = next.index.plus(to_u64(run.len()));
            EntryChunk { first, content: ChunkContent::Commands(run) }
        });
        Self { pieces: pieces.collect() }
    }

    /// Returns the number of entries.
    #[inline]
    pub fn len(&self) -> usize {
        self.runs().map(|run| run.count()).sum()
    }

    /// Returns whether there are no entries.
    #[inline]
    pub fn is_empty(&self) -> bool {
        self.pieces.is_empty()
    }

    /// Returns the position of the first entry.
    #[inline]
    pub fn first_position(&self) -> Option<LogPosition> {
        self.pieces.first().map(|piece| piece.first)
    }

    /// Returns the index of the first entry.
    #[inline]
    pub fn first_index(&self) -> Option<LogIndex> {
        self.first_position().map(|first| first.index)
    }

    /// Returns the position of the last entry.
    #[inline]
    pub fn last_position(&self) -> Option<LogPosition> {
        self.pieces.last().map(|piece| piece.run().last())
    }

    /// Returns the entries in order. Each one shares the memory of its command.
    pub fn iter(&self) -> impl Iterator<Item = Entry> {
        self.pieces.iter().flat_map(|piece| (0..piece.run().count()).map(|at| piece.entry(at)))
    }

    /// Returns the entries in order, grouped as they are stored in memory.
    #[inline]
    pub fn runs(&self) -> impl Iterator<Item = SameTermRun<'_>> {
        self.pieces.iter().map(EntryChunk::run)
    }

    /// Appends the entries of `more`, sharing its pieces.
    ///
    /// # Panics
    /// In debug builds, if there is a gap before the first entry of `more`.
    pub fn append(&mut self, more: Self) {
        if let (Some(last), Some(first)) = (self.last_position(), more.first_index()) {
            debug_assert_eq!(last.index.next(), first, "there must be no gap between entries");
        }
        if self.is_empty() {
            *self = more;
        } else {
            self.pieces.extend(more.pieces);
        }
    }

    /// Returns the entries with an index in `from ..= through`, sharing the pieces.
    #[must_use]
    pub fn range(&self, from: LogIndex, through: LogIndex) -> Self {
        match &self.pieces[..] {
            [only] if from <= only.first.index && only.run().last().index <= through => Self::of_piece(only.clone()),
            [only] => only.range(from, through).map_or_else(Self::new, Self::of_piece),
            pieces => Self { pieces: pieces.iter().filter_map(|piece| piece.range(from, through)).collect() },
        }
    }

    #[inline(never)]
    fn clone_pieces(&self) -> Self {
        Self { pieces: self.pieces.clone() }
    }

    #[inline]
    fn of_piece(piece: EntryChunk) -> Self {
        Self { pieces: SmallVec::from_buf([piece]) }
    }

    /// Removes the entries with an index above `through`.
    pub fn truncate_after(&mut self, through: LogIndex) {
        while let Some(last) = self.pieces.pop() {
            if let Some(kept) = last.range(LogIndex::ZERO, through) {
                return self.pieces.push(kept);
            }
        }
    }

    /// Returns how many bytes the entries count towards any size limit.
    #[inline]
    pub fn size_bytes(&self) -> u64 {
        self.runs().map(|run| run.size_bytes()).sum()
    }

    /// Returns the total length of all commands among the entries.
    pub fn command_bytes(&self) -> usize {
        let bytes = |run| match run {
            SameTermRun::Commands(_, commands) => commands.bytes(),
            SameTermRun::Noop(_) | SameTermRun::Configuration(..) => 0,
        };
        self.runs().map(bytes).sum()
    }

    /// Returns the memory that the entries take in addition to their commands and configurations, in bytes.
    pub fn overhead_bytes(&self) -> usize {
        let bytes = |run| match run {
            SameTermRun::Commands(_, commands) => commands.overhead_bytes(),
            SameTermRun::Noop(_) | SameTermRun::Configuration(..) => 0,
        };
        self.runs().map(|run| size_of::<EntryChunk>() + bytes(run)).sum()
    }

    /// Returns the positions of the entries, in order.
    pub fn positions(&self) -> impl Iterator<Item = LogPosition> {
        self.runs().flat_map(|run| {
            let first = run.first();
            (0..to_u64(run.count())).map(move |at| LogPosition::new(first.term, first.index.plus(at)))
        })
    }
}

impl From<Vec<Entry>> for Entries {
    fn from(entries: Vec<Entry>) -> Self {
        entries.into_iter().collect()
    }
}

/// Groups consecutive commands of one term in shared memory.
impl FromIterator<Entry> for Entries {
    fn from_iter<I: IntoIterator<Item = Entry>>(entries: I) -> Self {
        let mut packer = EntryPacker::default();
        for Entry { position, payload } in entries {
            match payload {
                Payload::Command(command) => packer.at(position).push(command),
                Payload::Noop => packer.noop(position),
                Payload::Configuration(configuration) => packer.configuration(position, *configuration),
            }
        }
        packer.finish()
    }
}

/// Builds [`Entries`] from entries that are read one by one.
#[derive(Default)]
pub struct EntryPacker {
    entries: Entries,
    packer: CommandPacker,
    /// The term and index of the first and of the last command in `packer`, if it holds any.
    open: Option<(LogPosition, LogPosition)>,
}

impl EntryPacker {
    /// Returns a packer that can take `commands` commands with a total of `bytes` bytes without another allocation.
    pub fn with_capacity(commands: usize, bytes: usize) -> Self {
        Self { packer: CommandPacker::with_capacity(commands, bytes), ..Self::default() }
    }

    /// Returns the packer for commands. The caller must add exactly one command to it: that of the entry at `position`.
    pub fn at(&mut self, position: LogPosition) -> &mut CommandPacker {
        // For the highest possible index, `next` returns that same index. No entry can follow it.
        let follows = |last: LogPosition| last.index < position.index && last.index.next() == position.index;
        if !self.open.is_some_and(|(_, last)| last.term == position.term && follows(last)) {
            self.finish_chunk();
        }
        self.open.get_or_insert((position, position)).1 = position;
        &mut self.packer
    }

    /// Adds a no-op.
    pub fn noop(&mut self, position: LogPosition) {
        self.finish_chunk();
        self.entries.pieces.push(EntryChunk { first: position, content: ChunkContent::Noop });
    }

    /// Adds a configuration.
    pub fn configuration(&mut self, position: LogPosition, configuration: Configuration) {
        self.finish_chunk();
        self.entries
            .pieces
            .push(EntryChunk { first: position, content: ChunkContent::Configuration(Arc::new(configuration)) });
    }

    /// Returns all entries that were added.
    pub fn finish(mut self) -> Entries {
        self.finish_chunk();
        self.entries
    }

    fn finish_chunk(&mut self) {
        if let Some((first, _)) = self.open.take() {
            self.entries.pieces.extend(Entries::of_commands(first, self.packer.take()).pieces);
        }
    }
}

impl fmt::Debug for Entries {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.iter()).finish()
    }
}

impl Serialize for Entries {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_seq(self.iter())
    }
}

impl<'de> Deserialize<'de> for Entries {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Vec::<Entry>::deserialize(deserializer).map(Self::from)
    }
}

#[cfg(test)]
mod tests;
