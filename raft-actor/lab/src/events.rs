//! Events, with the names and fields that production nodes have (docs/reference/EVENTS.md).
//!
//! The lab adds fields:
//!
//! | event | field | |
//! |---|---|---|
//! | `message_sent`, `message_received`, `snapshot_sent` | `message_id` | the number of the message in the picture |
//! | `message_sent` | `reason` | why a vote is refused: `term_passed`, `leader_alive`, `cannot_vote`, `voted_for_another` or `log_outdated` |
//! | `message_received` | `ignored` | why the receiver ignores the message, by the name of its `IgnoreReason` |
//!
//! The lab also adds events that production nodes do not have:
//!
//! | event | fields | when |
//! |---|---|---|
//! | `started` | | a server starts from its disk |
//! | `message_lost` | `message_id`, `from`, `to`, `reason`: `chance`, `cut`, `dropped` or `stopped` | a message does not arrive; `node` is its sender |
//! | `client_request` | `client`, `command` | a client sends a command to the server |
//! | `client_answer` | `client`, `command`, and `answer` or `error` | a client gets its answer or gives up |
//! | `membership_refused` | `reason` | the leader refuses a change of the members |
//! | `transfer_ended` | `outcome` | `done`, `superseded`, `timed_out` or `refused`; then with a `reason` |
//! | `action` | `action` | an action of the user or of a scene; `node` is 0 |
//! | `action_refused` | `reason` | why the action before it has failed; `node` is 0 |
//! | `violation` | `reason` | a server has found its own state broken, and stops |

use std::collections::{BTreeMap, BTreeSet};

use raft_actor_core::{LogIndex, LogPosition, MessageSummary, NodeId, Term};
use serde::Serialize;

use crate::kv_machine::{Answer, Command};
use crate::{Action, random};

pub(crate) mod from_core_step;

/// An event of the simulation, such as a sent message or a change of role, with its server and time.
#[derive(Debug, Clone, Serialize)]
pub(crate) struct Event {
    event: &'static str,
    node: NodeId,
    group: u64,
    term: Term,
    at_us: u64,
    #[serde(flatten)]
    kind: EventKind,
}

/// The kind of an event, with the fields that belong to that kind.
#[derive(Debug, Clone, Serialize)]
#[serde(untagged)]
pub(crate) enum EventKind {
    RoleChanged {
        from: &'static str,
        role: &'static str,
        leader_id: Option<NodeId>,
    },
    Voted {
        candidate: NodeId,
    },
    MessageSent {
        from: NodeId,
        to: NodeId,
        message: MessageSummary,
        message_id: u64,
        #[serde(skip_serializing_if = "Option::is_none")]
        reason: Option<&'static str>,
    },
    MessageReceived {
        from: NodeId,
        to: NodeId,
        message: MessageSummary,
        message_id: u64,
        #[serde(skip_serializing_if = "Option::is_none")]
        ignored: Option<&'static str>,
    },
    Appended {
        first: LogPosition,
        last: LogPosition,
    },
    Truncated {
        from_index: LogIndex,
    },
    Durable {
        index: LogIndex,
    },
    Committed {
        index: LogIndex,
    },
    Applied {
        index: LogIndex,
    },
    ConfigurationChanged {
        index: LogIndex,
        committed: bool,
        voters: BTreeSet<NodeId>,
        voters_outgoing: BTreeSet<NodeId>,
        learners: BTreeSet<NodeId>,
        addresses: BTreeMap<NodeId, String>,
    },
    SnapshotStarted {},
    SnapshotFailed {},
    SnapshotTaken {
        through: LogPosition,
    },
    SnapshotSent {
        from: NodeId,
        to: NodeId,
        through: LogPosition,
        message_id: u64,
    },
    SnapshotInstalled {
        through: LogPosition,
    },
    LogReset {
        to: LogPosition,
    },
    Compacted {
        through_index: LogIndex,
    },
    EntriesLost {
        peer: NodeId,
        acknowledged_index: LogIndex,
        holds_index: LogIndex,
    },
    PeerUnreachable {
        peer: NodeId,
    },
    Stopped {
        reason: &'static str,
    },
    Started {},
    MessageLost {
        message_id: u64,
        from: NodeId,
        to: NodeId,
        reason: &'static str,
    },
    ClientRequest {
        client: u64,
        command: Command,
    },
    ClientAnswer {
        client: u64,
        command: Command,
        #[serde(skip_serializing_if = "Option::is_none")]
        answer: Option<Answer>,
        #[serde(skip_serializing_if = "Option::is_none")]
        error: Option<String>,
    },
    MembershipRefused {
        reason: String,
    },
    TransferEnded {
        outcome: &'static str,
        #[serde(skip_serializing_if = "Option::is_none")]
        reason: Option<String>,
    },
    Action {
        action: Action,
    },
    ActionRefused {
        reason: String,
    },
    Violation {
        reason: String,
    },
}

impl EventKind {
    fn name(&self) -> &'static str {
        match self {
            Self::RoleChanged { .. } => "role_changed",
            Self::Voted { .. } => "voted",
            Self::MessageSent { .. } => "message_sent",
            Self::MessageReceived { .. } => "message_received",
            Self::Appended { .. } => "appended",
            Self::Truncated { .. } => "truncated",
            Self::Durable { .. } => "durable",
            Self::Committed { .. } => "committed",
            Self::Applied { .. } => "applied",
            Self::ConfigurationChanged { .. } => "configuration_changed",
            Self::SnapshotStarted {} => "snapshot_started",
            Self::SnapshotFailed {} => "snapshot_failed",
            Self::SnapshotTaken { .. } => "snapshot_taken",
            Self::SnapshotSent { .. } => "snapshot_sent",
            Self::SnapshotInstalled { .. } => "snapshot_installed",
            Self::LogReset { .. } => "log_reset",
            Self::Compacted { .. } => "compacted",
            Self::EntriesLost { .. } => "entries_lost",
            Self::PeerUnreachable { .. } => "peer_unreachable",
            Self::Stopped { .. } => "stopped",
            Self::Started {} => "started",
            Self::MessageLost { .. } => "message_lost",
            Self::ClientRequest { .. } => "client_request",
            Self::ClientAnswer { .. } => "client_answer",
            Self::MembershipRefused { .. } => "membership_refused",
            Self::TransferEnded { .. } => "transfer_ended",
            Self::Action { .. } => "action",
            Self::ActionRefused { .. } => "action_refused",
            Self::Violation { .. } => "violation",
        }
    }
}

/// Collects the events of the simulation. Collecting is switched off while a part of the run is replayed only to reach
/// a certain moment again.
#[derive(Debug, Default)]
pub(crate) struct EventLog {
    events: Option<Vec<Event>>,
}

/// A clone of the event log is empty, and collects no events until collecting is switched on.
impl Clone for EventLog {
    fn clone(&self) -> Self {
        Self::default()
    }
}

impl EventLog {
    pub(crate) fn is_collecting(&self) -> bool {
        self.events.is_some()
    }

    /// Starts or stops collecting events.
    pub(crate) fn set_collecting(&mut self, is_on: bool) {
        self.events = is_on.then(Vec::new);
    }

    /// Returns the events since the last call.
    pub(crate) fn take(&mut self) -> Vec<Event> {
        self.events.as_mut().map(std::mem::take).unwrap_or_default()
    }

    pub(crate) fn emit(&mut self, node: NodeId, term: Term, at_us: u64, kind: EventKind) {
        if let Some(events) = &mut self.events {
            events.push(Event { event: kind.name(), node, group: 1, term, at_us, kind });
        }
    }
}

/// Adds the JSON of events to a hash.
pub(crate) fn hash(start: u64, events: &[Event]) -> u64 {
    let text = |event| serde_json::to_string(event).unwrap_or_default();
    events.iter().fold(start, |hash, event| random::hash(hash, text(event).as_bytes()))
}
