//! The content of a server's disk.

use raft_actor_core::{
    AppendEntries, Configuration, DirectoryId, Entry, HardState, Log, LogIndex, LogPosition, LogSnapshotRelation,
    LogWrite, Message, NodeId, Payload, SendEntriesOrder, SnapshotMeta, StartState, Term,
};

use super::bounds::FOUNDING_TERM;
use super::server::{SETTINGS, START};

#[derive(Clone, Hash)]
pub(crate) struct Disk {
    pub(crate) directory: DirectoryId,
    /// Whether the server joined the group with this disk, instead of founding it.
    pub(crate) has_joined: bool,
    pub(crate) hard_state: HardState,
    /// The last entry that was compacted.
    pub(crate) base: LogPosition,
    pub(crate) entries: Vec<Entry>,
    pub(crate) snapshot: Option<SnapshotMeta>,
}

/// A write that the core has ordered.
pub(crate) type Write = (Option<HardState>, Option<LogWrite>);

impl Disk {
    /// Returns a disk as a host prepares it: with the first configuration, or else empty.
    pub(crate) fn new(directory: DirectoryId, founders: Option<Configuration>) -> Self {
        let term = Term::new(if founders.is_some() { FOUNDING_TERM } else { 0 });
        let position = LogPosition::new(term, LogIndex::new(1));
        let first = founders.map(|founders| Entry { position, payload: Payload::Configuration(Box::new(founders)) });
        Self {
            directory,
            has_joined: first.is_none(),
            hard_state: HardState { term, vote: None, damage: None },
            base: LogPosition::ZERO,
            entries: first.into_iter().collect(),
            snapshot: None,
        }
    }

    pub(crate) fn write(&mut self, (hard_state, log): &Write) {
        self.hard_state = hard_state.unwrap_or(self.hard_state);
        match log {
            None => {}
            Some(LogWrite::Append(entries) | LogWrite::Replace(entries)) => {
                self.entries.retain(|entry| Some(entry.position.index) < entries.first_index());
                self.entries.extend(entries.iter());
            }
            Some(LogWrite::Reset { to }) => {
                self.base = *to;
                self.entries = Vec::new();
            }
            Some(LogWrite::Compact { through }) => {
                let compacted = self.entries.extract_if(.., |entry| entry.position.index <= *through).last();
                self.base = compacted.map_or(self.base, |last| last.position);
            }
        }
    }

    /// Keeps the term and vote of a write, and perhaps its removal of entries, but no new entry.
    pub(crate) fn write_torn(&mut self, (hard_state, log): &Write, truncates: bool) {
        self.hard_state = hard_state.unwrap_or(self.hard_state);
        if let Some(LogWrite::Replace(entries)) = log.as_ref().filter(|_| truncates) {
            self.entries.retain(|entry| Some(entry.position.index) < entries.first_index());
        }
    }

    /// Reads the log for a start. Like a host, it first resets a log that lacks entries of the snapshot.
    fn open(&mut self) -> Log {
        let mut log = Log::new(self.base, Configuration::default());
        self.entries.iter().for_each(|entry| log.push(entry));
        if let LogSnapshotRelation::LacksSnapshot { reset_to } = LogSnapshotRelation::of(&log, self.snapshot.as_ref()) {
            self.write(&(None, Some(LogWrite::Reset { to: reset_to })));
            return self.open();
        }
        log
    }

    /// Reads the state with which the core of node `id` starts.
    pub(crate) fn start_state(&mut self, id: NodeId) -> StartState {
        StartState {
            id,
            settings: SETTINGS,
            hard_state: self.hard_state,
            log: self.open(),
            snapshot: self.snapshot.clone(),
            applied: LogIndex::ZERO,
            suffrage: true,
            directory: Some(self.directory),
            seed: 0,
            now: START,
        }
    }

    /// Destroys the group, and prepares a member that rejoins it.
    pub(crate) fn rejoin(&mut self) {
        let hard_state = self.hard_state.for_rejoin(self.open().last());
        *self = Self { hard_state, has_joined: self.has_joined, ..Self::new(self.directory, None) };
    }

    /// Reads the entries that the core has ordered to be sent.
    pub(crate) fn append_entries(&self, order: &SendEntriesOrder) -> Message {
        let SendEntriesOrder { peer: _, term, prev, through, commit, round } = *order;
        let is_ordered = |entry: &&Entry| (prev.index.next()..=through.index).contains(&entry.position.index);
        let entries = self.entries.iter().filter(is_ordered).cloned().collect();
        Message::AppendEntries(AppendEntries { term, prev, entries, commit, round, rest: false, repair: None })
    }

    /// Stores a snapshot. A start uses the newest one.
    pub(crate) fn store_snapshot(&mut self, snapshot: &SnapshotMeta) {
        if self.snapshot.as_ref().is_none_or(|stored| stored.position.index < snapshot.position.index) {
            self.snapshot = Some(snapshot.clone());
        }
    }
}
