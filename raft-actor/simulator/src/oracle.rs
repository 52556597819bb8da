//! Checks the outcomes that clients were told against the log, in linear time.
//!
//! [`linearizable`](super::linearizable) has to search for an order that explains a history. A simulation knows the
//! order: every applied write has a position in the log, every answer names the state that it comes from, and events
//! are reported in the order in which they happen. So it is enough to check that this order is the same for all, agrees
//! with real time, and contains only what was requested. A violation is found at the step that causes it.
//!
//! This module does not interpret commands. [`replay`](super::replay) checks whether responses and answers follow from
//! the state that they claim to come from.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use raft_actor::collections::HistoryId;
use raft_actor::consensus::{LogIndex, LogPosition, NodeId};

use super::checker::{Verdict, Violation};

mod dates;
mod log_time;
#[cfg(test)]
mod tests;

/// The kind of a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum RequestKind {
    /// A write: a command for the state machine.
    Write,
    /// A linearizable read.
    Read,
    /// A read from the state of this node, even if that state is old.
    LocalRead(NodeId),
}

/// The outcome that a client is told. Answers are represented by hashes; equal answers have equal hashes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ReportedOutcome {
    /// The request was answered.
    Done {
        /// For a write, its index in the log. For a read, the index of the last command in the state that answered it,
        /// or [`LogIndex::ZERO`] if there is none.
        index: LogIndex,
        /// The hash of the response or answer.
        answer: u64,
    },
    /// The request certainly did not and will not happen.
    Failed,
    /// The client got no answer, or an error that does not say whether the request took effect.
    Unknown,
}

/// A command in the log that a member has applied.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct AppliedCommand {
    /// The unique number of the client's request that contained the command.
    pub request: u64,
    /// The position of the command in the log.
    pub position: LogPosition,
    /// The hash of the response.
    pub response: u64,
    /// The log index of the previous command.
    after: LogIndex,
}

#[derive(Debug)]
struct Request {
    kind: RequestKind,
    called_us: u64,
    /// The index of the latest command that any client had learned of when the request was sent. The state that answers
    /// the request must contain that command. For a local read, only what clients have learned from the same node
    /// counts.
    floor: LogIndex,
    /// The outcome that the client was told, if it was told one.
    fate: Option<ReportedOutcome>,
    /// The log index of the request's command, once a member has applied it.
    place: Option<LogIndex>,
}

/// Checks what clients are told. Call each method at the moment of the event that it describes. The first error is
/// final.
#[derive(Debug, Default)]
pub(crate) struct Oracle {
    requests: BTreeMap<u64, Request>,
    /// The encoded commands of alarms and applications, by the numbers that they were given.
    unrequested: BTreeMap<u64, Vec<u8>>,
    log: BTreeMap<LogIndex, AppliedCommand>,
    /// The [time](raft_actor::ApplyContext::time) that state machines were given with each command.
    times: BTreeMap<LogIndex, Duration>,
    pub(crate) stamps: log_time::LogTimeRecords,
    /// The [versions](raft_actor::ApplyContext::version) that state machines were given, each with its first command.
    versions: BTreeMap<LogIndex, u32>,
    /// The index of the last command for which a state machine has reported the version that it was given.
    versions_through: LogIndex,
    /// The revision of the library's rules that state machines were given with each command.
    revisions: BTreeMap<LogIndex, (u32, HistoryId)>,
    pub(crate) dates: dates::DateRecords,
    /// The latest index that a client has learned of from the answer to a write or a linearizable read.
    seen: LogIndex,
    /// The latest index that a client has learned of from a local read, for each node since its last start.
    seen_locally: BTreeMap<NodeId, LogIndex>,
}

/// Returns a violation with this invariant, node and message, unless the condition holds.
macro_rules! ensure {
    ($invariant:literal, $node:expr, $holds:expr, $($what:tt)+) => {
        if !$holds {
            return Err(Violation { invariant: $invariant, node: $node, what: format!($($what)+) });
        }
    };
}

impl Oracle {
    /// Records a client's request. `request` is a unique number. Each retry has a new one, except in a session, where
    /// all attempts are one request and only its final outcome is reported.
    ///
    /// # Panics
    /// If an earlier request had the same number.
    pub(crate) fn called(&mut self, request: u64, at_us: u64, kind: RequestKind) {
        let floor = match kind {
            RequestKind::Write | RequestKind::Read => self.seen,
            RequestKind::LocalRead(node) => self.seen_locally.get(&node).copied().unwrap_or(LogIndex::ZERO),
        };
        let earlier = self.requests.insert(request, Request { kind, called_us: at_us, floor, fate: None, place: None });
        assert!(earlier.is_none(), "request {request} is called twice");
    }

    /// Records a command that no client has sent, when a member applies it. Returns the number of its request, which is
    /// the same for all members, and above that of every client's request.
    pub(crate) fn record_internal_command(&mut self, position: LogPosition, at_us: u64, command: Vec<u8>) -> u64 {
        let request = (1 << 63) | ((position.term.get() << 40) ^ position.index.get());
        self.requests.entry(request).or_insert(Request {
            kind: RequestKind::Write,
            called_us: at_us,
            floor: LogIndex::ZERO,
            fate: None,
            place: None,
        });
        self.unrequested.insert(request, command);
        request
    }

    pub(crate) fn internal_command(&self, request: u64) -> Option<&[u8]> {
        self.unrequested.get(&request).map(Vec::as_slice)
    }

    /// Returns the latest index that a client has learned of. A linearizable read must see it from now on.
    pub(crate) fn seen(&self) -> LogIndex {
        self.seen
    }

    /// Returns the index of the last command up to `index`.
    pub(crate) fn last_command_through(&self, index: LogIndex) -> LogIndex {
        self.log.range(..=index).next_back().map_or(LogIndex::ZERO, |(index, _)| *index)
    }

    /// Records that a node was started. Its state may be older than before.
    pub(crate) fn started(&mut self, node: NodeId) {
        self.seen_locally.remove(&node);
    }

    /// Records that a node's state machine has applied a request to the state whose last command is at `after`.
    ///
    /// # Errors
    /// If the request was never sent, was reported as failed, or was applied before. Also if another member has applied
    /// a different command there, applied it to a different state, or got a different response.
    pub(crate) fn applied(
        &mut self,
        node: NodeId,
        after: LogIndex,
        position: LogPosition,
        request: u64,
        response: u64,
    ) -> Verdict {
        let by = Some(node);
        let index = position.index;
        let applied = AppliedCommand { request, position, response, after };
        if let Some(known) = self.log.get(&index) {
            return known.check_reapplied(node, &applied);
        }
        let end = self.end();
        let Some(asked) = self.requests.get_mut(&request) else {
            let what = format!("n{node} applies request {request} at {position}, which no client has sent");
            return Err(Violation { invariant: "no_phantom_write", node: by, what });
        };
        let who = DisplayRequest(request, asked);
        ensure!(
            "no_phantom_write",
            by,
            asked.kind == RequestKind::Write,
            "n{node} applies at {position} a request that is no write: {who}"
        );
        let place = asked.place.unwrap_or_default();
        ensure!(
            "applied_once",
            by,
            asked.place.is_none(),
            "n{node} applies at {position} a request that is already at {place}: {who}"
        );
        let may_happen = asked.fate != Some(ReportedOutcome::Failed);
        ensure!(
            "failed_is_not_applied",
            by,
            may_happen,
            "n{node} applies at {position} a request that was reported as failed: {who}"
        );
        ensure!(
            "real_time_order",
            by,
            index > asked.floor,
            "n{node} applies at {position} a request that was sent after a later entry was known: {who}"
        );
        // Other members have already applied a later command. They have skipped this one and will never apply it.
        ensure!(
            "nothing_is_skipped",
            by,
            index > end,
            "n{node} applies at {position}, but others have applied {end}: {who}"
        );
        ensure!(
            "nothing_is_skipped",
            by,
            after == end,
            "n{node} applies {position} to the state after {after}, not {end}: {who}"
        );
        asked.place = Some(index);
        self.log.insert(index, applied);
        Ok(())
    }

    /// Records the [time](raft_actor::ApplyContext::time) that a node's state machine got with the command at `index`.
    ///
    /// # Errors
    /// If another member got a different time, or the time is less than that of an earlier command, or has advanced
    /// more than real time.
    pub(crate) fn record_apply_time(&mut self, node: NodeId, index: LogIndex, time: Duration) -> Verdict {
        let known = *self.times.entry(index).or_insert(time);
        ensure!(
            "one_time",
            Some(node),
            known == time,
            "n{node} gets the time {time:?} at {index}, but others got {known:?}"
        );
        let before = self.times.range(..index).next_back().map_or(Duration::ZERO, |(_, time)| *time);
        ensure!(
            "time_never_goes_back",
            Some(node),
            before <= time,
            "n{node} gets the time {time:?} at {index}, after {before:?}"
        );
        self.log.get(&index).map_or(Ok(()), |applied| self.stamps.check(node, applied.position, time))
    }

    /// Returns the time that state machines got with the command at `index`, or zero if it is not known.
    pub(crate) fn time_at(&self, index: LogIndex) -> Duration {
        self.times.get(&index).copied().unwrap_or_default()
    }

    /// Records the [version](raft_actor::ApplyContext::version) that a node's state machine got with the command at
    /// `index`.
    ///
    /// # Errors
    /// If another member got a different version, or the version is less than that of an earlier command.
    pub(crate) fn record_apply_version(&mut self, node: NodeId, index: LogIndex, version: u32) -> Verdict {
        if index > self.versions_through {
            self.versions_through = index;
            if version > self.version_at(index) {
                self.versions.insert(index, version);
            }
        }
        let known = self.version_at(index);
        ensure!(
            "one_version",
            Some(node),
            known == version,
            "n{node} gets version {version} at {index}, but others got {known} there or before"
        );
        Ok(())
    }

    /// Like [`record_apply_version`](Self::record_apply_version), for the revision of the library's rules.
    pub(crate) fn record_apply_revision(
        &mut self,
        node: NodeId,
        index: LogIndex,
        (revision, history): (u32, HistoryId),
    ) -> Verdict {
        let before = self.revisions.range(..index).next_back().map_or(0, |(_, (before, _))| *before);
        let (known, named) = *self.revisions.entry(index).or_insert((revision.max(before), history));
        ensure!(
            "one_revision",
            Some(node),
            known == revision,
            "n{node} gets revision {revision} at {index}, but others got {known} there or before"
        );
        ensure!(
            "one_history_id",
            Some(node),
            named == history,
            "n{node} gets {history:?} at {index}, but others got {named:?}"
        );
        Ok(())
    }

    /// Returns the revision and the history that state machines got with the command at `index`, or the newest if none has reported one.
    pub(crate) fn revision_at(&self, index: LogIndex) -> (u32, HistoryId) {
        self.revisions.range(..=index).next_back().map_or((u32::MAX, HistoryId::default()), |(_, revision)| *revision)
    }

    /// Returns the version that state machines got with the command at `index`.
    pub(crate) fn version_at(&self, index: LogIndex) -> u32 {
        self.versions.range(..=index).next_back().map_or(0, |(_, version)| *version)
    }

    /// Records the outcome that a client is told. Without this call, the outcome stays unknown.
    ///
    /// # Errors
    /// If the outcome contradicts the log, or what clients knew when the request was sent.
    ///
    /// # Panics
    /// If the request was never sent, or already has an outcome.
    pub(crate) fn returned(&mut self, request: u64, at_us: u64, fate: ReportedOutcome) -> Verdict {
        let asked = self.requests.get_mut(&request).expect("a request is sent before it ends");
        if let (Some(first @ ReportedOutcome::Done { .. }), RequestKind::Write) = (asked.fate, asked.kind) {
            // In a session, a client may send a write again after it was answered. It must get the same answer again.
            ensure!(
                "first_answer_again",
                None,
                fate == first,
                "the outcome is now {fate:?}: {}",
                DisplayRequest(request, asked)
            );
            return Ok(());
        }
        assert!(asked.fate.is_none(), "there is a second outcome at {at_us} us: {}", DisplayRequest(request, asked));
        asked.fate = Some(fate);
        let asked = &*asked;
        let who = DisplayRequest(request, asked);
        match (fate, asked.kind) {
            (ReportedOutcome::Done { index, answer }, RequestKind::Write) => {
                let stands = self.log.get(&index).is_some_and(|entry| entry.request == request);
                ensure!("acknowledged_is_applied", None, stands, "no member has applied it there: {who}");
                let response = self.log[&index].response;
                ensure!(
                    "told_what_was_responded",
                    None,
                    answer == response,
                    "the answer is {answer:x} instead of {response:x}: {who}"
                );
                self.seen = self.seen.max(index);
            }
            (ReportedOutcome::Done { index, .. }, RequestKind::Read) => {
                let floor = asked.floor;
                ensure!("linearizable_read", None, index >= floor, "{floor} had been seen when it was called: {who}");
                ensure!("reads_see_a_state", None, has_state(&self.log, index), "no state ends with {index}: {who}");
                self.seen = self.seen.max(index);
            }
            (ReportedOutcome::Done { index, .. }, RequestKind::LocalRead(node)) => {
                let at = Some(node);
                let floor = asked.floor;
                ensure!("local_reads_go_forward", at, index >= floor, "{floor} had been seen there before: {who}");
                ensure!("reads_see_a_state", at, has_state(&self.log, index), "no state ends with {index}: {who}");
                let seen = self.seen_locally.entry(node).or_insert(index);
                *seen = index.max(*seen);
            }
            (ReportedOutcome::Failed, _) => {
                let place = asked.place.unwrap_or_default();
                ensure!("failed_is_not_applied", None, asked.place.is_none(), "it is in the log at {place}: {who}");
            }
            (ReportedOutcome::Unknown, _) => {}
        }
        Ok(())
    }

    /// Checks that a request was not applied. Its client was told that the attempt failed, and will repeat it.
    ///
    /// # Errors
    /// If a member has applied the request.
    pub(crate) fn check_not_applied(&self, request: u64) -> Verdict {
        let Some(asked) = self.requests.get(&request) else { return Ok(()) };
        let place = asked.place.unwrap_or_default();
        let who = DisplayRequest(request, asked);
        ensure!(
            "failed_is_not_applied",
            None,
            asked.place.is_none(),
            "it is in the log at {place}, but was reported as failed: {who}"
        );
        Ok(())
    }

    /// Checks the last command of each node that can answer, after the run and all its faults have ended.
    ///
    /// # Errors
    /// If a node's last command is not the last one in the log. That node has then lost commands that were acknowledged
    /// or visible to clients.
    pub(crate) fn finish(&self, states: impl IntoIterator<Item = (NodeId, LogIndex)>) -> Verdict {
        let end = self.end();
        for (node, state) in states {
            ensure!(
                "nothing_is_lost",
                Some(node),
                state == end,
                "the state of n{node} ends at {state}, but the log at {end}"
            );
        }
        Ok(())
    }

    /// Begins a new history after the cluster was recovered from the data of one node. `is_kept` returns whether a
    /// command is in the committed log of that node. All other commands are lost, although they may have been answered.
    /// Requests that have failed may take effect after all, because the node may have stored them. No request may be in
    /// progress.
    pub(crate) fn begin_new_history(&mut self, is_kept: impl Fn(LogPosition) -> bool) {
        self.log.retain(|_, applied| is_kept(applied.position));
        let end = self.end();
        self.times.split_off(&end.next());
        self.versions.split_off(&end.next());
        self.revisions.split_off(&end.next());
        self.dates.forget_after(end);
        self.versions_through = self.versions_through.min(end);
        self.seen = self.seen.min(end);
        self.seen_locally.clear();
        for request in self.requests.values_mut() {
            request.place = request.place.filter(|place| *place <= end);
            request.floor = LogIndex::ZERO;
            request.fate = request.fate.filter(|fate| matches!(fate, ReportedOutcome::Done { .. }));
        }
    }

    /// Returns the last command that any member has applied.
    pub(crate) fn end(&self) -> LogIndex {
        self.log.last_key_value().map_or(LogIndex::ZERO, |(index, _)| *index)
    }

    /// Returns the commands after `index` in order.
    pub(crate) fn commands_after(&self, index: LogIndex) -> impl Iterator<Item = &AppliedCommand> {
        self.log.range(index.next()..).map(|(_, applied)| applied)
    }
}

/// Returns whether there is a state whose last command is at `index`. Index 0 means the state before all commands.
fn has_state(log: &BTreeMap<LogIndex, AppliedCommand>, index: LogIndex) -> bool {
    index == LogIndex::ZERO || log.contains_key(&index)
}

impl AppliedCommand {
    /// Checks that another member, or the same one after a restart, has applied the same command with the same result.
    fn check_reapplied(&self, node: NodeId, again: &Self) -> Verdict {
        let by = Some(node);
        let place = again.position;
        let one = self.request;
        let other = again.request;
        let same = one == other && self.position == place;
        ensure!(
            "one_log",
            by,
            same,
            "n{node} applies request {other} at {place}, but others {one} at {}",
            self.position
        );
        let one = self.after;
        let other = again.after;
        ensure!(
            "nothing_is_skipped",
            by,
            one == other,
            "n{node} applies {place} to the state after {other}, not {one}"
        );
        let one = self.response;
        let other = again.response;
        ensure!(
            "same_response",
            by,
            one == other,
            "n{node} responds {other:x} to the command at {place}, but others {one:x}"
        );
        Ok(())
    }
}

/// Formats a request for error messages.
struct DisplayRequest<'a>(u64, &'a Request);

impl fmt::Display for DisplayRequest<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self(request, Request { kind, called_us, fate, .. }) = self;
        match kind {
            RequestKind::Write => write!(f, "write {request}"),
            RequestKind::Read => write!(f, "read {request}"),
            RequestKind::LocalRead(node) => write!(f, "local read {request} of n{node}"),
        }?;
        write!(f, ", called at {called_us} us, ")?;
        match fate {
            None => f.write_str("under way"),
            Some(ReportedOutcome::Done { index, .. }) => write!(f, "done at {index}"),
            Some(ReportedOutcome::Failed) => f.write_str("failed"),
            Some(ReportedOutcome::Unknown) => f.write_str("unknown"),
        }
    }
}
