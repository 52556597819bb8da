//! All kinds of entries, as one enum.

use raft_actor_core::{LogIndex, NodeId};

use super::date::DateEntry;
use super::keyed::CommandKey;
use super::leader_only::{read_number, read_versions};
use super::mark::Mark;
use super::preamble::PreambleEntry;
use super::session::{SessionEntry, StampedSession};
use super::tags;
use super::ticks::Tick;
use crate::builds::{EntryKind, Switch};
use crate::encoding::decode_record;
use crate::history::HistoryId;
use crate::state_machine::formats::versions::Versions;
use crate::verdict::Verdict;

/// An entry that the core has given to the state machine. It borrows the entry's bytes.
///
/// Match it without a wildcard, so that the compiler names your match when a kind is added.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum DecodedEntry<'a> {
    /// A command of the application.
    Command(Command<'a>),
    /// A client extends its session.
    KeepAlive(StampedSession<'a>),
    /// The log time moves on.
    Tick(Tick<'a>),
    /// The state before the first command, if it has an outbox or a feed.
    InitialState { tick: Tick<'a>, saved: &'a [u8] },
    /// Any other state before the first command, after its [head](super::FirstState).
    FirstState { tick: Tick<'a>, encoded: &'a [u8] },
    /// All members take a digest of their state.
    Check(Tick<'a>),
    /// Only the named state serves from here on.
    Verdict { tick: Tick<'a>, verdict: Box<Verdict> },
    /// The group uses these versions from here on. `history` names its history, if that has no name yet.
    Version { versions: Versions, history: HistoryId },
    /// The leader gives a database the date, a random seed and its migrations.
    Preamble(PreambleEntry<'a>),
    /// The leader gives the handlers of later commands the date and a random seed.
    Date(DateEntry),
    /// The state forgets its history through this index.
    Purge { through: LogIndex },
    /// All members take the state of one.
    Repair { source: NodeId },
    /// Another build is in charge from here on.
    Switch(Box<Switch>),
    /// An entry that must not run, or not all of it. `unmarked` is a command, a keep-alive, or an entry with a tick.
    Marked { mark: Mark<'a>, unmarked: &'a [u8] },
    /// The bytes are invalid, or a newer build has written them. No member may skip such an entry.
    Unknown,
}

/// A command of the application.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Command<'a> {
    /// The state machine's own bytes.
    pub(crate) bytes: &'a [u8],
    pub(crate) deduplication: Deduplication<'a>,
}

/// How the members recognise a command that was applied before.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Deduplication<'a> {
    /// They do not, so each copy is applied.
    None,
    /// By its client and its sequence number (§8, dissertation 6.3).
    Session(StampedSession<'a>),
    /// By its idempotency key.
    Key { key: CommandKey, tick: Tick<'a> },
}

impl<'a> DecodedEntry<'a> {
    /// Most entries are plain commands, so only their case is inlined.
    #[inline]
    pub(crate) fn decode(framed: &'a [u8]) -> Self {
        match framed {
            [tags::PLAIN, bytes @ ..] => Self::Command(Command { bytes, deduplication: Deduplication::None }),
            _ => Self::decode_other(framed).unwrap_or(Self::Unknown),
        }
    }

    fn decode_other(framed: &'a [u8]) -> Option<Self> {
        let (tag, rest) = framed.split_first()?;
        match *tag {
            tags::SESSION => SessionEntry::read(framed).map(Self::of_session),
            tags::VERSION => read_versions(rest).map(|(versions, history)| Self::Version { versions, history }),
            tags::PREAMBLE => PreambleEntry::read(rest).map(Self::Preamble),
            tags::DATE => DateEntry::read(rest).map(Self::Date),
            tags::PURGE => read_number(rest).map(|index| Self::Purge { through: LogIndex::new(index) }),
            tags::REPAIR => read_number(rest).map(|node| Self::Repair { source: NodeId::new(node) }),
            tags::SWITCH => decode_record(rest).ok().map(Self::Switch),
            tags::MARKED => Mark::read(rest).map(|(mark, unmarked)| Self::Marked { mark, unmarked }),
            _ => None,
        }
    }

    fn of_session(entry: SessionEntry<'a>) -> Self {
        let SessionEntry { session, is_keep_alive, rest } = entry;
        if !is_keep_alive {
            return Self::Command(Command { bytes: rest, deduplication: Deduplication::Session(session) });
        }
        let tick = Tick(session);
        match session.header.client {
            tags::CLOCK if rest.is_empty() => Self::Tick(tick),
            tags::CLOCK => Self::InitialState { tick, saved: rest },
            tags::FIRST_STATE if !rest.is_empty() => Self::FirstState { tick, encoded: rest },
            tags::OWN_FIRST_STATE => Self::Tick(tick),
            tags::CHECK => Self::Check(tick),
            tags::VERDICT => match decode_record(rest) {
                Ok(verdict) => Self::Verdict { tick, verdict },
                // A leader with an earlier release takes such an entry from a client, and all members must pass it alike.
                Err(_) => Self::KeepAlive(session),
            },
            tags::KEY => match CommandKey::read(&entry) {
                Some((key, bytes)) => Self::Command(Command { bytes, deduplication: Deduplication::Key { key, tick } }),
                None => Self::KeepAlive(session),
            },
            _ => Self::KeepAlive(session),
        }
    }

    /// Returns the mark of an entry if it has one, and the bytes of the entry without it.
    pub(crate) fn split_mark(framed: &'a [u8]) -> (Option<Mark<'a>>, &'a [u8]) {
        match framed.strip_prefix(&[tags::MARKED]).and_then(Mark::read) {
            Some((mark, unmarked)) => (Some(mark), unmarked),
            None => (None, framed),
        }
    }

    /// Returns the application's command, unless the entry has none or has a mark.
    pub(crate) fn command(&self) -> Option<Command<'a>> {
        match self {
            Self::Command(command) => Some(*command),
            Self::KeepAlive(_)
            | Self::Tick(_)
            | Self::InitialState { .. }
            | Self::FirstState { .. }
            | Self::Check(_)
            | Self::Verdict { .. }
            | Self::Version { .. }
            | Self::Preamble(_)
            | Self::Date(_)
            | Self::Purge { .. }
            | Self::Repair { .. }
            | Self::Switch(_)
            | Self::Marked { .. }
            | Self::Unknown => None,
        }
    }

    /// Returns what the entry means for a member whose build is not in charge.
    pub(crate) fn kind_for_builds(&self) -> EntryKind<'_> {
        match self {
            Self::KeepAlive(_) | Self::Tick(_) | Self::Check(_) => EntryKind::Neutral,
            Self::Switch(switch) => EntryKind::Switch(switch),
            // A standby could not show that its state is the named one, so it needs a later snapshot.
            Self::Verdict { .. } => EntryKind::Command,
            Self::Command(_)
            | Self::InitialState { .. }
            | Self::FirstState { .. }
            | Self::Version { .. }
            | Self::Preamble(_)
            | Self::Date(_)
            | Self::Purge { .. }
            | Self::Repair { .. }
            | Self::Marked { .. }
            | Self::Unknown => EntryKind::Command,
        }
    }

    /// Returns the header of a session with which the entry is stored, whether or not it belongs to a real client.
    pub(crate) fn stored_session(&self) -> Option<StampedSession<'a>> {
        match self {
            Self::Command(command) => match command.deduplication {
                Deduplication::None => None,
                Deduplication::Session(session) => Some(session),
                Deduplication::Key { tick, .. } => Some(tick.as_keep_alive()),
            },
            Self::KeepAlive(session) => Some(*session),
            Self::Tick(tick)
            | Self::InitialState { tick, .. }
            | Self::FirstState { tick, .. }
            | Self::Check(tick)
            | Self::Verdict { tick, .. } => Some(tick.as_keep_alive()),
            Self::Version { .. }
            | Self::Preamble(_)
            | Self::Date(_)
            | Self::Purge { .. }
            | Self::Repair { .. }
            | Self::Switch(_)
            | Self::Marked { .. }
            | Self::Unknown => None,
        }
    }
}

/// Returns whether [any build](EntryKind::Neutral) may pass this entry.
pub(crate) fn is_neutral(framed: &[u8]) -> bool {
    matches!(DecodedEntry::decode(framed).kind_for_builds(), EntryKind::Neutral)
}
