//! Checks that commands of sessions are applied exactly once. It derives from the log alone what must happen to each
//! command (`docs/guide/CLIENTS.md`).
//!
//! The members' memory of clients is part of the replicated state and depends only on the log, so this module can
//! rebuild it independently. A member must not apply a command that is remembered or whose session is forgotten, and
//! must not skip a new one.
//!
//! If there are too many clients or their answers are too large, the members forget some of them. The size of an answer
//! is known only after the first state machine has given it. So this module follows the state machines, not the
//! commits.

use std::collections::{BTreeMap, BTreeSet};

use raft_actor::consensus::{Entry, LogIndex, LogPosition, NodeId, Payload, Term};

use super::ClusterRecords;
use super::committed_entries::CommittedLog;
use super::rare_situations::RareSituationCounts;
use super::violation::{Verdict, ensure};

/// The first byte of a command that belongs to a session.
const IN_A_SESSION: u8 = 1;
/// The first byte of an entry that contains a version of commands, and no command.
const VERSION: u8 = 2;
/// The first byte of a preamble. Its revision stands where that of a version does.
const PREAMBLE: u8 = 3;
/// From this revision on, no command shortens a session: a delayed copy of the first one relies on the lifetime that it was granted.
const KEEPS_LIFETIMES: u32 = 5;
/// The first byte of an entry that puts a build in charge, and contains no command.
const SWITCH: u8 = 8;
/// The first byte of an entry that contains a date and a seed, and no command.
const DATE: u8 = 9;
/// Flag: the command may open its session.
const MAY_OPEN: u8 = 1;
/// Flag: the entry has no command, and only keeps the client's session alive.
const KEEP_ALIVE: u8 = 2;
/// How the name of a session begins whose commands are applied in order.
const ORDERED: &str = "\0>";
/// The name of the client as whose keep-alive a verdict is stored, and the size of that header.
const VERDICT: &str = "\0verdict";
const VERDICT_HEAD_BYTES: usize = 31 + VERDICT.len();
/// Limits from `docs/guide/CLIENTS.md#sessions`: number of clients, answers for each client, and total size of all answers.
/// `ANSWER_BYTES` is the overhead of each answer.
const CLIENTS_MAX: usize = 65_536;
const ANSWERS_MAX: usize = 1_024;
const BYTES_MAX: u64 = 64 << 20;
const ANSWER_BYTES: u64 = 64;

/// The header of a command of a session.
#[derive(Debug, Clone, PartialEq, Eq)]
struct SessionHeader {
    time_ms: u64,
    lifetime_ms: u32,
    flags: u8,
    sequence: u64,
    acknowledged: u64,
    client: String,
}

/// What must happen to a command of a session.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum ExpectedOutcome {
    /// The command is new, so all members apply it.
    Applied,
    /// The command was applied before, so the caller gets the first answer.
    Remembered,
    /// The client was forgotten to limit memory, so the same command may have been applied before. The members apply it
    /// again, but the leader should not have let this command open a session.
    Again,
    /// The client or the sequence number was forgotten, so no member applies it.
    Forgotten,
    /// The entry is not a command, but only keeps the session alive.
    Nothing,
}

/// The session of a client: when it expires, and which answers are remembered.
#[derive(Debug, Clone, Default)]
struct SessionModel {
    ends_ms: u64,
    /// Sequence numbers up to this one were forgotten.
    forgotten: u64,
    /// The size of each remembered answer, by sequence number.
    answered: BTreeMap<u64, u64>,
}

/// The state of all clients according to the committed log.
#[derive(Debug, Clone, Default)]
pub(super) struct ExpectedSessions {
    /// Commands of sessions that are in some log and not known to be committed.
    written: BTreeMap<(LogIndex, Term), SessionHeader>,
    /// Entries in some log that contain a version of commands.
    versions: BTreeSet<LogPosition>,
    /// Entries in some log that contain a date or a switch.
    dates_and_switches: BTreeSet<LogPosition>,
    /// Entries in some log that name [`KEEPS_LIFETIMES`] or a later revision, and the index of the first committed one.
    late_revisions: BTreeSet<LogPosition>,
    keeps_lifetimes_after: Option<LogIndex>,
    /// Committed entries that contain a version of commands, and that no state machine has reached yet.
    committed_versions: BTreeSet<LogIndex>,
    /// The last index that is known to be committed.
    through: LogIndex,
    /// Committed commands of sessions that no state machine has reached yet.
    committed: BTreeMap<LogIndex, SessionHeader>,
    time_ms: u64,
    clients: BTreeMap<String, SessionModel>,
    /// The clients in the order in which their sessions expire.
    ends: BTreeSet<(u64, String)>,
    bytes: u64,
    /// Clients that were forgotten to limit memory, and when they would have expired.
    evicted: BTreeMap<String, u64>,
    /// The index, client and sequence number of the latest command to apply. Kept until the size of its answer is
    /// known.
    unanswered: Option<(LogIndex, String, u64)>,
    due: BTreeMap<LogIndex, ExpectedOutcome>,
    /// Commands that arrived after their session or their sequence number was forgotten.
    refused: BTreeSet<(String, u64)>,
    /// All commands of sessions that any member has written, for the case that the committed log is lost.
    every: BTreeMap<(LogIndex, Term), SessionHeader>,
    /// What follows the header in each verdict that any member has written.
    verdicts: BTreeMap<LogPosition, Vec<u8>>,
}

impl SessionHeader {
    /// Reads the header of a command. Returns `None` if the command does not belong to a session.
    fn parse(command: &[u8]) -> Option<Self> {
        let (tag, rest) = command.split_first()?;
        if *tag != IN_A_SESSION {
            return None;
        }
        let (time_ms, rest) = rest.split_first_chunk::<8>()?;
        let (lifetime_ms, rest) = rest.split_first_chunk::<4>()?;
        let (flags, rest) = rest.split_first()?;
        let (sequence, rest) = rest.split_first_chunk::<8>()?;
        let (acknowledged, rest) = rest.split_first_chunk::<8>()?;
        let (length, rest) = rest.split_first()?;
        let client = std::str::from_utf8(rest.get(..usize::from(*length))?).ok()?;
        Some(Self {
            time_ms: u64::from_le_bytes(*time_ms),
            lifetime_ms: u32::from_le_bytes(*lifetime_ms),
            flags: *flags,
            sequence: u64::from_le_bytes(*sequence),
            acknowledged: u64::from_le_bytes(*acknowledged),
            client: client.to_owned(),
        })
    }
}

/// Returns the revision that an entry names, if any.
fn revision_of(command: &[u8]) -> Option<u32> {
    let [VERSION | PREAMBLE, _, _, _, _, rest @ ..] = command else { return None };
    rest.first_chunk().copied().map(u32::from_le_bytes)
}

impl SessionModel {
    /// Forgets the answers that the client has confirmed. Returns their size.
    fn forget_through(&mut self, sequence: u64) -> u64 {
        self.forgotten = self.forgotten.max(sequence);
        let later = self.answered.split_off(&self.forgotten.saturating_add(1));
        std::mem::replace(&mut self.answered, later).into_values().sum()
    }
}

impl ExpectedSessions {
    /// Records an entry in a member's log.
    pub(super) fn record_entry(&mut self, entry: &Entry) {
        let Payload::Command(command) = &entry.payload else { return };
        let LogPosition { term, index } = entry.position;
        if command.first() == Some(&VERSION) {
            self.versions.insert(entry.position);
        } else if matches!(command.first(), Some(&(DATE | SWITCH))) {
            self.dates_and_switches.insert(entry.position);
        }
        if revision_of(command) >= Some(KEEPS_LIFETIMES) {
            self.late_revisions.insert(entry.position);
        }
        if command.first() != Some(&IN_A_SESSION) || self.every.contains_key(&(index, term)) {
            return;
        }
        if let Some(numbered) = SessionHeader::parse(command) {
            if numbered.client == VERDICT {
                self.verdicts.insert(entry.position, command[VERDICT_HEAD_BYTES..].to_vec());
            }
            if index > self.through {
                self.written.insert((index, term), numbered.clone());
            }
            self.every.insert((index, term), numbered);
        }
    }

    /// Returns the committed verdicts, with their indexes.
    pub(super) fn committed_verdicts(&self, commits: &CommittedLog) -> Vec<(LogIndex, Vec<u8>)> {
        let committed = self.verdicts.iter().filter(|(position, _)| commits.contains(**position));
        committed.map(|(position, bytes)| (position.index, bytes.clone())).collect()
    }

    /// Processes newly committed entries.
    pub(super) fn process_commits(&mut self, commits: &CommittedLog) {
        while let Some(commit) = commits.at(self.through.next()) {
            let LogPosition { term, index } = commit.position;
            self.through = index;
            if self.versions.contains(&commit.position) {
                self.committed_versions.insert(index);
            }
            if self.late_revisions.contains(&commit.position) {
                self.keeps_lifetimes_after.get_or_insert(index);
            }
            let numbered = self.written.remove(&(index, term));
            // Other leaders may have written other entries up to this index. Those will never be committed.
            while self.written.first_key_value().is_some_and(|((at, _), _)| *at <= index) {
                self.written.pop_first();
            }
            if let Some(numbered) = numbered {
                self.committed.insert(index, numbered);
            }
        }
    }

    /// Rebuilds the sessions from a log that holds exactly the `kept` entries and is committed through `through`.
    pub(super) fn roll_back_to(
        &mut self,
        through: LogIndex,
        kept: &BTreeSet<LogPosition>,
        situations: &mut RareSituationCounts,
    ) {
        let mut every = std::mem::take(&mut self.every);
        every.retain(|(index, term), _| kept.contains(&LogPosition::new(*term, *index)));
        let is_later = |((index, _), _): &(&(LogIndex, Term), &SessionHeader)| *index > through;
        let (written, committed): (Vec<_>, Vec<_>) = every.iter().partition(is_later);
        let versions = std::mem::take(&mut self.versions).into_iter().filter(|at| kept.contains(at)).collect();
        let dates_and_switches = self.dates_and_switches.intersection(kept).copied().collect();
        let late_revisions: BTreeSet<_> = self.late_revisions.intersection(kept).copied().collect();
        let keeps_lifetimes_after = late_revisions.iter().map(|at| at.index).filter(|index| *index <= through).min();
        let committed = committed.into_iter().map(|((index, _), numbered)| (*index, numbered.clone())).collect();
        let written = written.into_iter().map(|(at, numbered)| (*at, numbered.clone())).collect();
        *self = Self {
            through,
            committed,
            written,
            every,
            versions,
            dates_and_switches,
            late_revisions,
            keeps_lifetimes_after,
            ..Self::default()
        };
        // The sizes of the answers to the replayed commands are not known any more. They matter only for the limit on
        // the total size of all answers.
        self.advance_to(through, situations);
    }

    /// Updates the sessions with the committed commands up to index `through`, which a state machine has reached.
    pub(super) fn advance_to(&mut self, through: LogIndex, situations: &mut RareSituationCounts) {
        while self.committed_versions.first().is_some_and(|index| *index <= through) {
            self.committed_versions.pop_first();
            situations.version_raised += 1;
        }
        while let Some(next) = self.committed.first_entry().filter(|next| *next.key() <= through) {
            let (index, numbered) = next.remove_entry();
            self.unanswered = None;
            let due = self.expected_outcome(index, &numbered);
            situations.answered_from_memory += u64::from(due == ExpectedOutcome::Remembered);
            if due == ExpectedOutcome::Forgotten {
                // The entry with the first state has the form of a keep-alive, but no client sends it.
                situations.came_when_forgotten += u64::from(numbered.client != "\0first");
                self.refused.insert((numbered.client, numbered.sequence));
            } else if matches!(due, ExpectedOutcome::Applied | ExpectedOutcome::Again) {
                self.unanswered = Some((index, numbered.client, numbered.sequence));
            }
            self.due.insert(index, due);
        }
    }

    fn expected_outcome(&mut self, index: LogIndex, numbered: &SessionHeader) -> ExpectedOutcome {
        let SessionHeader { time_ms, lifetime_ms, flags, sequence, acknowledged, ref client } = *numbered;
        self.time_ms = self.time_ms.max(time_ms);
        while self.ends.first().is_some_and(|(ends_ms, _)| *ends_ms < self.time_ms) {
            self.forget_oldest_session();
        }
        let mut begins_again = false;
        if flags & MAY_OPEN != 0 && !self.clients.contains_key(client) {
            begins_again = self.evicted.get(client).is_some_and(|ends_ms| *ends_ms >= self.time_ms);
            while self.clients.len() >= CLIENTS_MAX {
                self.evict_oldest_session();
            }
            self.clients.insert(client.clone(), SessionModel::default());
        }
        let Some(known) = self.clients.get_mut(client) else { return ExpectedOutcome::Forgotten };
        self.ends.remove(&(known.ends_ms, client.clone()));
        let ends_ms = self.time_ms + u64::from(lifetime_ms);
        let keeps_lifetime = self.keeps_lifetimes_after.is_some_and(|after| after < index);
        known.ends_ms = if keeps_lifetime { ends_ms.max(known.ends_ms) } else { ends_ms };
        self.ends.insert((known.ends_ms, client.clone()));
        // Before revision 5, an address must not send a command that can come early.
        let is_early = client.starts_with(ORDERED)
            && (known.forgotten.max(acknowledged) + 1..sequence).any(|earlier| !known.answered.contains_key(&earlier));
        let due = if flags & KEEP_ALIVE != 0 {
            ExpectedOutcome::Nothing
        } else if known.answered.contains_key(&sequence) {
            ExpectedOutcome::Remembered
        } else if sequence <= known.forgotten || is_early {
            ExpectedOutcome::Forgotten
        } else {
            known.answered.insert(sequence, 0);
            if begins_again { ExpectedOutcome::Again } else { ExpectedOutcome::Applied }
        };
        self.bytes -= known.forget_through(acknowledged);
        due
    }

    /// Records the answer of the first state machine to the command at `index`. `bytes` returns its size.
    pub(super) fn record_answer(&mut self, index: LogIndex, bytes: impl FnOnce() -> u64) {
        let Some((_, client, sequence)) = self.unanswered.take_if(|(at, ..)| *at == index) else { return };
        let Some(known) = self.clients.get_mut(&client) else { return };
        let bytes = bytes() + ANSWER_BYTES;
        known.answered.insert(sequence, bytes);
        self.bytes += bytes;
        if known.answered.len() > ANSWERS_MAX {
            let oldest = known.answered.keys().next().copied().unwrap_or_default();
            self.bytes -= known.forget_through(oldest);
        }
        while self.bytes > BYTES_MAX && self.clients.len() > 1 {
            self.evict_oldest_session();
        }
    }

    fn evict_oldest_session(&mut self) {
        if let Some((ends_ms, client)) = self.ends.first() {
            self.evicted.insert(client.clone(), *ends_ms);
            self.forget_oldest_session();
        }
    }

    fn forget_oldest_session(&mut self) {
        let known = self.ends.pop_first().and_then(|(_, client)| self.clients.remove(&client));
        self.bytes -= known.map_or(0, |known| known.answered.values().sum());
    }

    /// Returns whether state machines skip this committed entry. At least one state machine must have reached the
    /// entry.
    pub(super) fn is_skipped(&self, position: LogPosition) -> bool {
        self.versions.contains(&position)
            || self.dates_and_switches.contains(&position)
            || self
                .due
                .get(&position.index)
                .is_some_and(|due| !matches!(due, ExpectedOutcome::Applied | ExpectedOutcome::Again))
    }
}

impl ClusterRecords {
    /// Checks that a state machine may apply the command at `position`.
    pub(super) fn check_applied_once(&self, id: NodeId, position: LogPosition) -> Verdict {
        let due = self.sessions.due.get(&position.index);
        let is_again = due == Some(&ExpectedOutcome::Remembered);
        ensure!(
            "once_in_a_session",
            id,
            !is_again,
            "n{id} applies {position}, but its session has applied the same command before"
        );
        let is_again = due == Some(&ExpectedOutcome::Again);
        ensure!(
            "evicted_does_not_begin_again",
            id,
            !is_again,
            "{position} opens a session again after its client was forgotten to limit memory"
        );
        let is_due = due.is_none_or(|due| *due == ExpectedOutcome::Applied);
        ensure!("forgotten_is_not_applied", id, is_due, "n{id} applies {position}, but its session is forgotten");
        Ok(())
    }

    /// Checks that the log shows this command arriving after its session or its sequence number was forgotten.
    pub(super) fn check_expired(&self, client: &str, sequence: u64) -> Verdict {
        let is_it = |numbered: &SessionHeader| (&*numbered.client, numbered.sequence) == (client, sequence);
        let is_there = self.sessions.committed.iter().find(|(_, numbered)| is_it(numbered)).map(|(index, _)| *index);
        let refused = (client.to_owned(), sequence);
        let is_so = self.sessions.refused.contains(&refused)
            || is_there.is_some_and(|index| {
                // The recorded sessions advance only when a state machine applies a command. The member that reported
                // the expiry may only have skipped commands since then, so the recorded sessions are behind. Advance a
                // copy of them.
                let mut ahead = self.sessions.clone();
                ahead.advance_to(index, &mut self.situations.seen.clone());
                ahead.refused.contains(&refused)
            });
        ensure!(
            "who_is_forgotten_was_silent",
            None,
            is_so,
            "{client:?} is told that it is forgotten, but the log says that its number {sequence} is not"
        );
        Ok(())
    }
}
