//! Decides which clients may begin a session (§8, dissertation 6.3).
//!
//! As long as a client has no answer, its commands carry the permission to begin a session. But members may have
//! forgotten the client, to make room for others. They would take a repeated command for the client's first one, and
//! apply it twice. So the leader checks such a command before it proposes it, and removes the permission if the client
//! may have been known before. Members then refuse the command if they do not remember the client. They decide that
//! from the log alone, as members of earlier builds do.
//!
//! The leader only knows the sessions that it has applied. So it proposes no command until it has applied all
//! entries that were in its log when it was elected. From then on it remembers which clients begin a session in entries
//! that are not applied yet.

use std::collections::{BTreeSet, VecDeque};

use raft_actor_core::LogIndex;

use crate::state_machine::{KeyLimits, SharedSessions, entry};

/// Tracks the client sessions that begin in entries which this leader has proposed and not applied yet.
#[derive(Debug)]
pub(super) struct UnappliedSessionStarts {
    /// The sessions that the state machine has applied.
    sessions: SharedSessions,
    /// The clients that begin a session in the proposal that the core is deciding on.
    proposing: Vec<String>,
    /// Whether the proposal that the core is deciding on contains commands of sessions.
    has_session_commands: bool,
    /// The clients whose first command is in the log, but is not applied here yet. Each item belongs to one proposal,
    /// and begins with the index of its last entry: once that is applied, the item is removed.
    unapplied: VecDeque<(LogIndex, Vec<String>)>,
    /// The names of all clients that begin a session in the current proposal (`proposing`) or in an entry that is not
    /// applied yet (`unapplied`).
    names: BTreeSet<String>,
    /// The index of the last entry of the last proposal that contained commands of sessions.
    last: LogIndex,
    /// The index of the last entry that is applied here.
    applied: LogIndex,
    key_limits: KeyLimits,
    /// The log time before which a full table of keys is not logged again.
    warns_at_ms: u64,
}

impl UnappliedSessionStarts {
    pub(super) fn new(sessions: SharedSessions, key_limits: KeyLimits) -> Self {
        Self {
            key_limits,
            warns_at_ms: 0,
            sessions,
            proposing: Vec::new(),
            has_session_commands: false,
            unapplied: VecDeque::new(),
            names: BTreeSet::new(),
            last: LogIndex::ZERO,
            applied: LogIndex::ZERO,
        }
    }

    /// This node was elected. Forgets the clients in its proposals of earlier terms: the entries are applied or
    /// overwritten before this leader checks another command.
    pub(super) fn on_elected(&mut self) {
        self.unapplied.clear();
        self.names.clear();
        self.last = LogIndex::ZERO;
    }

    /// Removes the permission to begin a session from a command whose client may have been known before. `is_applying`:
    /// this node still applies committed entries, so it knows all sessions. Also decides whether an idempotency key may be new.
    pub(super) fn check(&mut self, framed: &mut [u8], time_ms: u64, is_applying: bool) {
        let is_first = !std::mem::replace(&mut self.has_session_commands, true);
        let is_current = is_first && self.last <= self.applied;
        entry::decide_on_new_key(framed, self.key_limits.lifetime, || {
            is_applying && self.has_capacity_for_key(time_ms)
        });
        let Some(client) = entry::client_opening_session(framed) else { return };
        let may_begin =
            is_applying && !self.names.contains(client) && self.sessions.lock().may_begin(client, time_ms, is_current);
        if may_begin {
            self.names.insert(client.to_owned());
            self.proposing.push(client.to_owned());
        } else {
            entry::forbid_new_session(framed);
        }
    }

    fn has_capacity_for_key(&mut self, time_ms: u64) -> bool {
        let has_capacity = self.sessions.lock().has_capacity_for_key(time_ms, self.key_limits.bytes_max);
        if !has_capacity && self.warns_at_ms <= time_ms {
            self.warns_at_ms = time_ms + 600_000;
            crate::log::warn!(
                bytes = self.key_limits.bytes_max,
                "the table of idempotency keys is full, so new keys are refused; see docs/reference/METRICS.md#keys-fill-up"
            );
        }
        has_capacity
    }

    /// Records that the core has appended or refused the proposed commands. `last`: their last entry, if they were
    /// appended.
    pub(super) fn proposed(&mut self, last: Option<LogIndex>) {
        let clients = std::mem::take(&mut self.proposing);
        match last {
            Some(last) if self.has_session_commands => {
                self.last = last;
                if !clients.is_empty() {
                    self.unapplied.push_back((last, clients));
                }
            }
            Some(_) => {}
            None => clients.iter().for_each(|client| {
                self.names.remove(client);
            }),
        }
        self.has_session_commands = false;
    }

    /// All entries through `through` are applied here.
    pub(super) fn applied(&mut self, through: LogIndex) {
        self.applied = through;
        while self.unapplied.front().is_some_and(|(last, _)| *last <= through) {
            for client in self.unapplied.pop_front().into_iter().flat_map(|(_, clients)| clients) {
                self.names.remove(&client);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::state_machine::entry::{LeaderStamp, SessionHeader, begin_in_session};
    use crate::state_machine::{Sessions, entry};

    struct Leader {
        new_sessions: UnappliedSessionStarts,
        sessions: SharedSessions,
    }

    impl Leader {
        fn new() -> Self {
            let sessions = SharedSessions::from(Sessions::default());
            Self { new_sessions: UnappliedSessionStarts::new(sessions.clone(), KeyLimits::default()), sessions }
        }

        /// Returns whether the first command of a client may begin a session if it is proposed now.
        fn may_begin_session(&mut self, client: &str, time_ms: u64) -> bool {
            let mut framed = Vec::new();
            begin_in_session(&SessionHeader { client, sequence: 1, acknowledged: 0, may_open: true }, &mut framed)
                .unwrap();
            entry::stamp(&mut framed, LeaderStamp { time_ms, lifetime_ms: 10 });
            self.new_sessions.check(&mut framed, time_ms, true);
            entry::client_opening_session(&framed).is_some()
        }

        fn apply_command(&mut self, client: &str, time_ms: u64, index: u64) {
            let once = SessionHeader { client, sequence: 1, acknowledged: 0, may_open: true };
            self.sessions.lock().look_up(&once, LeaderStamp { time_ms, lifetime_ms: 10 });
            self.new_sessions.applied(LogIndex::new(index));
        }
    }

    #[test]
    fn duplicate_first_command_opens_one_session() {
        let mut leader = Leader::new();
        assert!(leader.may_begin_session("a", 0));
        assert!(!leader.may_begin_session("a", 0), "in the same proposal");
        leader.new_sessions.proposed(Some(LogIndex::new(2)));
        assert!(!leader.may_begin_session("a", 0), "in the next one");
        leader.new_sessions.proposed(Some(LogIndex::new(3)));
        leader.apply_command("a", 0, 3);
        assert!(!leader.may_begin_session("a", 0), "it is known");
    }

    #[test]
    fn next_command_opens_session_if_first_failed() {
        let mut leader = Leader::new();
        assert!(leader.may_begin_session("a", 0));
        leader.new_sessions.proposed(None);
        assert!(leader.may_begin_session("a", 0));
        leader.new_sessions.proposed(Some(LogIndex::new(2)));
        // Another leader has overwritten the entry.
        leader.new_sessions.on_elected();
        assert!(leader.may_begin_session("a", 0));
    }

    /// A command in flight may have prolonged the session.
    #[test]
    fn expired_client_reopens_unless_possibly_renewed() {
        let mut leader = Leader::new();
        leader.apply_command("a", 0, 1);
        assert!(leader.may_begin_session("b", 11));
        leader.new_sessions.proposed(Some(LogIndex::new(2)));
        assert!(!leader.may_begin_session("a", 11));
        leader.new_sessions.proposed(None);
        leader.new_sessions.applied(LogIndex::new(2));
        assert!(leader.may_begin_session("a", 11));
    }
}
