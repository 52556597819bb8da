//! Remembers the answers that clients received, so that a command that a client sends again is not applied again (§8,
//! dissertation 6.3).
//!
//! The sessions are part of the replicated state and of its snapshots. They depend on nothing but the applied entries,
//! so every member makes the same changes in the same order and forgets the same clients.
//!
//! The time here is the *log time*. The leader stamps it on commands of sessions, and it never goes back. It stands
//! still while there is no leader, so that no client is forgotten because the cluster was down.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::builds::Charge;
use crate::encoding::accounted_answer_size;
use crate::history::{HistoryId, IndexGaps};
use crate::state_machine::api::key_table::KeyTable;
use crate::state_machine::api::variants::AppliedVariants;
use crate::state_machine::formats::entry::{KeyHash, LeaderStamp, SessionHeader};
use crate::state_machine::formats::versions::Versions;

mod cached;
mod calendar;
mod erase;
mod evicted;
mod keys;
mod old_rules;
mod saved;
mod shared;
mod trials;

pub(crate) use cached::CachedSessions;
pub(crate) use calendar::Calendar;
use evicted::EvictedClients;
pub(crate) use shared::SharedSessions;

/// Maximum number of clients that are remembered. Beyond it, the client that has been idle longest is evicted.
const CLIENTS_MAX: usize = 65_536;
/// Maximum number of answers that are remembered per client. Beyond it, the oldest answer is forgotten.
pub(crate) const ANSWERS_MAX: usize = 1_024;
/// Maximum size of all remembered answers together, in bytes. Beyond it, the answers of idle clients are emptied. Before revision 2,
/// clients are evicted instead, as for [`CLIENTS_MAX`]. The last client stays then, and loses its oldest answers.
const BYTES_MAX: u64 = 64 << 20;
/// Approximate memory that an answer occupies in addition to its bytes.
const ANSWER_OVERHEAD_BYTES: u64 = 64;
/// Maximum number of answers of all clients, from revision 2 on. Beyond it, clients are evicted. Empty answers take half of [`BYTES_MAX`] then.
const ALL_ANSWERS_MAX: usize = 1 << 19;

/// The clients that the group remembers, and their answers.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Sessions {
    /// The log time, in milliseconds.
    time_ms: u64,
    /// The version of commands that the group uses. It never falls.
    version: u32,
    /// The revision of the library's rules that the group uses. It never falls.
    revision: u32,
    /// The variants of the commands that were applied. No command depends on them, so they may differ between members.
    pub(crate) variants: AppliedVariants,
    /// The clients by name. Snapshots that are being written share them, so a change copies the client first.
    clients: BTreeMap<String, Arc<ClientSession>>,
    /// When each client is forgotten, in log time. The earliest comes first.
    ends: BTreeSet<(u64, String)>,
    bytes: u64,
    answer_count: usize,
    /// Clients that were evicted before their lifetime was over. [`look_up`](Self::look_up) does not depend on them, so
    /// a build that does not record them applies the log in the same way. The leader checks them before it lets a
    /// client open a session.
    evicted: EvictedClients,
    /// The idempotency keys.
    pub(crate) keys: KeyTable,
    /// The keys of the records that a state machine on disk has to store again. `None` if the state machine is not on
    /// disk.
    changed: Option<BTreeSet<SessionKey>>,
    /// The indexes that restores and recoveries have left behind. No command depends on them, so a build that skips
    /// them applies the log in the same way.
    pub(crate) gaps: IndexGaps,
    pub(crate) history: HistoryId,
    pub(crate) charge: Charge,
    /// The executable that has loaded this state as a [trial](trials). It is no part of a snapshot.
    pub(crate) loaded_by: Option<u64>,
    /// The date and the seed of commands, once a leader has written them.
    pub(crate) calendar: Option<Arc<Calendar>>,
}

/// The key of one record, if a state machine on disk stores the sessions.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum SessionKey {
    /// A client, without its answers.
    Client(String),
    /// An answer of a client.
    Answer(String, u64),
    /// An evicted client, by the [hash](evicted::hash) of its name.
    Evicted(u64),
    Idempotency(KeyHash),
}

/// The value of the record with a given [`SessionKey`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum SessionValue {
    /// The record of a client: until when the client is remembered, and which of its answers are forgotten.
    Client {
        /// The end of the session's lifetime, in milliseconds of log time.
        ends_ms: u64,
        /// The answers through this sequence number are forgotten, because the client has received them or had too
        /// many.
        forgotten: u64,
    },
    /// The record of an answer to a client: the encoded answer.
    Answer(Bytes),
    /// The record of an evicted client: the end of its session's lifetime, in milliseconds of log time.
    Evicted(u64),
    Idempotency(Bytes),
}

/// What is remembered of one client.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct ClientSession {
    /// The client is forgotten once the log time is later than this.
    ends_ms: u64,
    /// All commands through this sequence number were answered, and their answers forgotten.
    forgotten: u64,
    /// The answers, by sequence number. An empty one is forgotten, and only shows that its command was applied.
    answers: BTreeMap<u64, Bytes>,
}

/// Whether a command was applied before.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum DuplicateCheck {
    /// The command is new. Apply it, then [remember](Sessions::remember) the answer.
    New,
    /// The command was applied before, with this answer.
    Answered(Bytes),
    /// The client or the answer is forgotten, so the command may have been applied before. It must not be applied now.
    /// Neither must a command of an ordered session that comes too early.
    Forgotten,
}

impl AsMut<AppliedVariants> for Sessions {
    fn as_mut(&mut self) -> &mut AppliedVariants {
        &mut self.variants
    }
}

impl Sessions {
    /// Returns whether a client may open a session with a command that the leader stamps with `time_ms`. It may if none
    /// of its commands can have been applied within its lifetime. The leader checks this before it proposes the
    /// command.
    ///
    /// `is_current` says whether this member has applied all commands of sessions in its log. If not, one of them may
    /// still extend a lifetime that seems to be over.
    pub(crate) fn may_begin(&self, client: &str, time_ms: u64, is_current: bool) -> bool {
        let ends_ms = self.clients.get(client).map(|known| known.ends_ms).or_else(|| self.evicted.ends_ms(client));
        match ends_ms {
            Some(ends_ms) => is_current && ends_ms < time_ms,
            None => !self.evicted.is_full(),
        }
    }

    /// Returns whether a command was applied before. Its client is remembered for another lifetime from now on.
    pub(crate) fn look_up(&mut self, once: &SessionHeader<'_>, stamp: LeaderStamp) -> DuplicateCheck {
        self.time_ms = self.time_ms.max(stamp.time_ms);
        self.forget_ended();
        if once.may_open && !self.clients.contains_key(once.client) {
            self.evict_to_fit();
            let client = ClientSession { ends_ms: 0, forgotten: 0, answers: BTreeMap::new() };
            self.clients.insert(once.client.to_owned(), Arc::new(client));
            self.ends.insert((0, once.client.to_owned()));
            record_changed_key(&mut self.changed, || SessionKey::Client(once.client.to_owned()));
        }
        let is_ordered = once.is_ordered() && old_rules::keeps_order_of_calls(self.revision);
        let Some(client) = self.touch(once.client, stamp) else { return DuplicateCheck::Forgotten };
        let seen = match client.answers.get(&once.sequence) {
            Some(answer) if answer.is_empty() => DuplicateCheck::Forgotten,
            Some(answer) => DuplicateCheck::Answered(answer.clone()),
            None if once.sequence <= client.forgotten => DuplicateCheck::Forgotten,
            None if is_ordered && client.lacks_predecessor(once) => DuplicateCheck::Forgotten,
            None => DuplicateCheck::New,
        };
        self.forget_through(once.client, once.acknowledged);
        seen
    }

    /// Extends the session of a client by another lifetime. Returns whether the client is still remembered.
    pub(crate) fn keep_alive(&mut self, once: &SessionHeader<'_>, stamp: LeaderStamp) -> bool {
        self.time_ms = self.time_ms.max(stamp.time_ms);
        self.forget_ended();
        if self.touch(once.client, stamp).is_none() {
            return false;
        }
        self.forget_through(once.client, once.acknowledged);
        true
    }

    /// Returns the client if it is remembered, and extends its session by another lifetime.
    fn touch(&mut self, client: &str, stamp: LeaderStamp) -> Option<&ClientSession> {
        let ends_ms = self.time_ms.saturating_add(u64::from(stamp.lifetime_ms));
        let known = self.clients.get_mut(client)?;
        let ends_ms = old_rules::end_of_session(self.revision, known.ends_ms, ends_ms);
        // Most commands arrive within a millisecond of the previous one, so the end of their client's lifetime often
        // stays the same.
        if known.ends_ms != ends_ms {
            let listed = (known.ends_ms, client.to_owned());
            self.ends.remove(&listed);
            self.ends.insert((ends_ms, listed.1));
            Arc::make_mut(known).ends_ms = ends_ms;
            record_changed_key(&mut self.changed, || SessionKey::Client(client.to_owned()));
        }
        Some(known)
    }

    /// Forgets the client's answers through `sequence`. The client has received them and will not ask for them again.
    fn forget_through(&mut self, client: &str, sequence: u64) {
        let Some(known) = self.clients.get_mut(client).filter(|known| known.forgotten < sequence) else { return };
        let known = Arc::make_mut(known);
        known.forgotten = sequence;
        record_changed_key(&mut self.changed, || SessionKey::Client(client.to_owned()));
        while let Some(oldest) = known.answers.first_entry().filter(|oldest| *oldest.key() <= sequence) {
            let (sequence, answer) = oldest.remove_entry();
            self.bytes -= size(&answer);
            self.answer_count -= 1;
            record_changed_key(&mut self.changed, || SessionKey::Answer(client.to_owned(), sequence));
        }
    }

    /// Remembers the answer to a new command.
    pub(crate) fn remember(&mut self, client: &str, sequence: u64, answer: Bytes) {
        let Some(known) = self.clients.get_mut(client) else { return };
        self.bytes += size(&answer);
        let known = Arc::make_mut(known);
        self.answer_count += usize::from(known.answers.insert(sequence, answer).is_none());
        let has_too_many = known.answers.len() > ANSWERS_MAX;
        let oldest = if has_too_many { known.answers.keys().next().copied() } else { None };
        record_changed_key(&mut self.changed, || SessionKey::Answer(client.to_owned(), sequence));
        if let Some(oldest) = oldest {
            self.forget_through(client, oldest);
        }
        self.fit_answers(client, sequence);
    }

    /// Builds encode answers in other sizes, so sizes must not decide which commands are applied. The command of an empty answer is
    /// not applied again, like that of any other. So members may differ in which answers they empty. The newest one stays.
    fn fit_without_deciding_by_bytes(&mut self, newest_client: &str, newest: u64) {
        while self.answer_count > ALL_ANSWERS_MAX {
            self.evict_longest_idle();
        }
        if self.bytes <= BYTES_MAX {
            return;
        }
        for (_, name) in &self.ends {
            let Some(client) = self.clients.get_mut(name) else { continue };
            for (sequence, answer) in &mut Arc::make_mut(client).answers {
                // Free more than needed, so that few commands have to search.
                if self.bytes <= BYTES_MAX / 8 * 7 {
                    return;
                }
                if !answer.is_empty() && (*sequence, &**name) != (newest, newest_client) {
                    self.bytes -= accounted_answer_size(&std::mem::take(answer));
                    record_changed_key(&mut self.changed, || SessionKey::Answer(name.clone(), *sequence));
                }
            }
        }
    }

    /// Returns the log time in milliseconds. It advances with the applied entries and never goes back.
    pub(crate) fn time_ms(&self) -> u64 {
        self.time_ms
    }

    /// Returns whether no command has left a trace. Commands move the log time, and leave their variants.
    pub(crate) fn is_unused(&self) -> bool {
        self.time_ms == 0 && self.variants.is_empty()
    }

    pub(crate) fn client_names(&self) -> impl Iterator<Item = &String> {
        self.clients.keys()
    }

    /// Returns the number of clients that are remembered.
    #[cfg(test)]
    pub(crate) fn len(&self) -> usize {
        self.clients.len()
    }

    /// Returns the version of commands that the group uses.
    pub(crate) fn version(&self) -> u32 {
        self.version
    }

    /// Returns the version of commands and the revision that the group uses.
    pub(crate) fn versions(&self) -> Versions {
        Versions { commands: self.version, revision: self.revision }
    }

    /// The group uses this version and this revision from now on, unless it already uses later ones.
    pub(crate) fn raise_versions(&mut self, versions: Versions) {
        Versions { commands: self.version, revision: self.revision } = self.versions().highest(versions);
    }

    fn forget_ended(&mut self) {
        while self.ends.first().is_some_and(|(ends_ms, _)| *ends_ms < self.time_ms) {
            self.forget_longest_idle();
        }
        if self.has_keys() {
            self.forget_ended_keys();
        }
        for hash in self.evicted.forget_ended(self.time_ms) {
            record_changed_key(&mut self.changed, || SessionKey::Evicted(hash));
        }
    }

    fn evict_to_fit(&mut self) {
        while self.clients.len() >= CLIENTS_MAX {
            self.evict_longest_idle();
        }
    }

    /// Evicts the client that has been idle longest. Only the fact that it was known is kept, because a command that it
    /// sends again may have been applied.
    fn evict_longest_idle(&mut self) {
        let Some((ends_ms, name)) = self.ends.first() else { return };
        for hash in self.evicted.insert(name, *ends_ms) {
            record_changed_key(&mut self.changed, || SessionKey::Evicted(hash));
        }
        self.forget_longest_idle();
    }

    /// Forgets the client that has been idle longest.
    fn forget_longest_idle(&mut self) {
        let Some((_, name)) = self.ends.pop_first() else { return };
        if let Some(gone) = self.clients.remove(&name) {
            self.bytes -= gone.size();
            self.answer_count -= gone.answers.len();
            if let Some(changed) = &mut self.changed {
                changed.extend(gone.answers.keys().map(|sequence| SessionKey::Answer(name.clone(), *sequence)));
                changed.insert(SessionKey::Client(name));
            }
        }
    }

    /// Starts to record changes, for a state machine on disk that stores the sessions record by record.
    pub(crate) fn start_tracking_changes(&mut self) {
        self.changed.get_or_insert_default();
    }

    /// Returns the records that have changed since the last call, with their new values. `None` means that the record
    /// must be removed.
    pub(crate) fn take_changes(&mut self) -> Vec<(SessionKey, Option<SessionValue>)> {
        let changed = self.changed.as_mut().map(std::mem::take).unwrap_or_default();
        changed
            .into_iter()
            .map(|key| {
                let value = self.value_of(&key);
                (key, value)
            })
            .collect()
    }

    fn value_of(&self, key: &SessionKey) -> Option<SessionValue> {
        match key {
            SessionKey::Client(name) => {
                let client = self.clients.get(name)?;
                Some(SessionValue::Client { ends_ms: client.ends_ms, forgotten: client.forgotten })
            }
            SessionKey::Answer(name, sequence) => {
                self.clients.get(name)?.answers.get(sequence).cloned().map(SessionValue::Answer)
            }
            SessionKey::Evicted(hash) => self.evicted.all().get(hash).copied().map(SessionValue::Evicted),
            SessionKey::Idempotency(key) => {
                self.keys.get(*key).map(|first| SessionValue::Idempotency(keys::encode(first)))
            }
        }
    }

    /// Replaces the sessions by those of a snapshot. For a state machine on disk, all old and new records count as
    /// changed.
    pub(crate) fn replace(&mut self, by: Self) {
        let before = std::mem::replace(self, by);
        if let Some(unstored) = &before.changed {
            self.changed = Some(before.keys().chain(self.keys()).chain(unstored.iter().cloned()).collect());
        }
    }

    fn keys(&self) -> impl Iterator<Item = SessionKey> {
        let clients = self.clients.iter().flat_map(|(name, client)| {
            let answers = client.answers.keys().map(|sequence| SessionKey::Answer(name.clone(), *sequence));
            std::iter::once(SessionKey::Client(name.clone())).chain(answers)
        });
        let clients = clients.chain(self.keys.iter_from([0; 16]).map(|(key, _)| SessionKey::Idempotency(key)));
        clients.chain(self.evicted.all().keys().copied().map(SessionKey::Evicted))
    }

    /// Returns whether there are evicted clients whose lifetime is not over.
    pub(crate) fn has_evicted(&self) -> bool {
        !self.evicted.all().is_empty()
    }

    /// Returns the number of clients and keys, and the size of their answers in bytes. A state machine on disk stores both,
    /// so that missing records are detected.
    pub(crate) fn usage(&self) -> (u64, u64) {
        let key_bytes = self.keys.response_bytes() + self.keys.count() * keys::STORED_KEY_BYTES;
        (self.clients.len() as u64 + self.keys.count(), self.bytes + key_bytes)
    }

    /// Restores the sessions from stored records, in any order. Returns `None` if an answer belongs to no client, or if
    /// the type of a value does not fit its key.
    pub(crate) fn from_records(time_ms: u64, stored: BTreeMap<SessionKey, SessionValue>) -> Option<Self> {
        let mut clients = BTreeMap::new();
        let mut evicted = BTreeMap::new();
        let mut stored_keys = Vec::new();
        // All clients come before the answers, because their keys sort first.
        for (key, value) in stored {
            match (key, value) {
                (SessionKey::Client(name), SessionValue::Client { ends_ms, forgotten }) => {
                    clients.insert(name, Arc::new(ClientSession { ends_ms, forgotten, answers: BTreeMap::new() }));
                }
                (SessionKey::Answer(name, sequence), SessionValue::Answer(answer)) => {
                    Arc::make_mut(clients.get_mut(&name)?).answers.insert(sequence, answer);
                }
                (SessionKey::Evicted(hash), SessionValue::Evicted(ends_ms)) => {
                    evicted.insert(hash, ends_ms);
                }
                (SessionKey::Idempotency(key), SessionValue::Idempotency(first)) => {
                    keys::decode(&first)?;
                    stored_keys.push((key, first));
                }
                (
                    SessionKey::Client(_)
                    | SessionKey::Answer(..)
                    | SessionKey::Evicted(_)
                    | SessionKey::Idempotency(_),
                    _,
                ) => return None,
            }
        }
        let mut keys = KeyTable::default();
        keys.insert_all(stored_keys.iter().filter_map(|(key, first)| Some((*key, keys::decode(first)?))));
        Some(Self { keys, ..Self::from_clients(time_ms, clients, evicted) })
    }

    fn from_clients(time_ms: u64, clients: BTreeMap<String, Arc<ClientSession>>, evicted: BTreeMap<u64, u64>) -> Self {
        let ends = clients.iter().map(|(name, client)| (client.ends_ms, name.clone())).collect();
        let bytes = clients.values().map(|client| client.size()).sum();
        let answer_count = clients.values().map(|client| client.answers.len()).sum();
        Self { time_ms, clients, ends, bytes, answer_count, evicted: evicted.into(), ..Self::default() }
    }

    /// Copies what a snapshot needs. Clients and answers are shared, not copied.
    pub(crate) fn frozen(&self) -> Self {
        let Self { time_ms, version, revision, bytes, answer_count, .. } = *self;
        let variants = self.variants.clone();
        let ends = BTreeSet::new();
        let changed = None;
        let evicted = self.evicted.frozen();
        Self {
            time_ms,
            version,
            revision,
            variants,
            clients: self.clients.clone(),
            ends,
            bytes,
            answer_count,
            evicted,
            keys: self.keys.clone(),
            changed,
            gaps: self.gaps.clone(),
            history: self.history,
            charge: self.charge.clone(),
            loaded_by: None,
            calendar: self.calendar.clone(),
        }
    }
}

impl ClientSession {
    /// Returns whether the command before this one may yet be applied. `client/engine/call_order.rs` says why that is enough for the order.
    fn lacks_predecessor(&self, once: &SessionHeader<'_>) -> bool {
        let before = once.sequence.saturating_sub(1);
        before > self.forgotten.max(once.acknowledged) && !self.answers.contains_key(&before)
    }

    fn size(&self) -> u64 {
        self.answers.values().map(size).sum()
    }
}

/// Records that a key has changed, if a state machine on disk stores the sessions.
fn record_changed_key(changed: &mut Option<BTreeSet<SessionKey>>, key: impl FnOnce() -> SessionKey) {
    if let Some(changed) = changed {
        changed.insert(key());
    }
}

fn size(answer: &Bytes) -> u64 {
    accounted_answer_size(answer) + ANSWER_OVERHEAD_BYTES
}

#[cfg(test)]
mod tests;
