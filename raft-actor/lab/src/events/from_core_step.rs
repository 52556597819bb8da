//! Derives events from a step of the core, as production nodes do.

use raft_actor_core::{
    Configuration, HardState, IgnoredCounts, Input, LogIndex, LogPosition, LogWrite, NodeId, PeerInput, Raft, Role,
    SnapshotInput, notation,
};

use super::EventKind;

/// The state of a core before a step.
#[derive(Debug, Clone, Copy)]
pub(crate) struct StateBeforeStep {
    pub(crate) role: Role,
    pub(crate) commit: LogIndex,
    durable: LogIndex,
    applied: LogIndex,
    /// The position of the latest configuration, and whether it is committed.
    configured: (LogPosition, bool),
    /// Number of times that the core had noticed, as a leader, that a follower has lost entries.
    losses: u64,
    /// Number of messages that the core had ignored before this step, for each reason.
    ignored: IgnoredCounts,
}

impl StateBeforeStep {
    pub(crate) fn capture(raft: &Raft) -> Self {
        Self {
            role: raft.role(),
            commit: raft.commit(),
            durable: raft.durable(),
            applied: raft.applied(),
            configured: configuration_position(raft),
            losses: loss_count(raft),
            ignored: *raft.ignored(),
        }
    }

    /// Returns why the core ignored the message of this step, if it did.
    pub(crate) fn ignore_reason(&self, raft: &Raft) -> Option<&'static str> {
        let mut counts = raft.ignored().iter().zip(self.ignored.iter());
        counts.find(|((_, now), (_, before))| now > before).map(|((reason, _), _)| reason.name())
    }

    /// Returns events for the changes of the core's state that none of its effects reports, such as a higher durable
    /// index.
    pub(crate) fn state_change_events(&self, raft: &Raft) -> Vec<EventKind> {
        let mut changes = Vec::new();
        if raft.durable() > self.durable {
            changes.push(EventKind::Durable { index: raft.durable() });
        }
        if raft.commit() != self.commit {
            changes.push(EventKind::Committed { index: raft.commit() });
        }
        if raft.applied() != self.applied {
            changes.push(EventKind::Applied { index: raft.applied() });
        }
        let (at, committed) = configuration_position(raft);
        if (at, committed) != self.configured {
            changes.push(configuration(raft.log().configuration(), at.index, committed));
        }
        if let Some(loss) = raft.latest_loss().filter(|loss| loss.number > self.losses) {
            let acknowledged_index = loss.acknowledged;
            let holds_index = loss.holds;
            changes.push(EventKind::EntriesLost { peer: loss.member, acknowledged_index, holds_index });
        }
        changes
    }
}

fn configuration_position(raft: &Raft) -> (LogPosition, bool) {
    let at = raft.log().configured_at();
    (at, raft.commit() >= at.index)
}

fn loss_count(raft: &Raft) -> u64 {
    raft.latest_loss().map_or(0, |loss| loss.number)
}

fn configuration(configuration: &Configuration, index: LogIndex, committed: bool) -> EventKind {
    let Configuration { voters, voters_outgoing, learners, addresses, .. } = configuration.clone();
    EventKind::ConfigurationChanged { index, committed, voters, voters_outgoing, learners, addresses }
}

/// Returns the event for an input. Whether a message was ignored is known only after the step.
pub(crate) fn input_event(to: NodeId, input: &Input, message_id: u64) -> Option<EventKind> {
    match input {
        Input::Received { from, message } => {
            Some(EventKind::MessageReceived { from: *from, to, message: message.into(), message_id, ignored: None })
        }
        Input::Snapshot(SnapshotInput::Taken(meta)) => Some(EventKind::SnapshotTaken { through: meta.position }),
        Input::Snapshot(SnapshotInput::Failed) => Some(EventKind::SnapshotFailed {}),
        Input::Snapshot(SnapshotInput::Installed(through)) => Some(EventKind::SnapshotInstalled { through: *through }),
        Input::Peer(PeerInput::Unreachable(peer) | PeerInput::PeerProcessEnded(peer)) => {
            Some(EventKind::PeerUnreachable { peer: *peer })
        }
        // These inputs are not reported themselves. Events come from the effects that they cause.
        Input::Deadline
        | Input::Propose { .. }
        | Input::Read { .. }
        | Input::ChangeMembership { .. }
        | Input::TransferLeadership { .. }
        | Input::Committed { .. }
        | Input::Persisted(_)
        | Input::Applied(_)
        | Input::Woken
        | Input::Snapshot(_)
        | Input::Disk(_)
        | Input::Machine(_)
        | Input::Peer(_)
        | Input::Identity(_)
        | Input::Leader(_) => None,
    }
}

/// Returns the events that describe a write of the vote or the log to disk.
pub(crate) fn write_events(hard_state: Option<HardState>, log: Option<&LogWrite>) -> Vec<EventKind> {
    let vote = hard_state.and_then(|hard_state| hard_state.vote);
    let mut events: Vec<EventKind> = vote.into_iter().map(|candidate| EventKind::Voted { candidate }).collect();
    let entries = match log {
        None => return events,
        Some(LogWrite::Append(entries)) => entries,
        Some(LogWrite::Replace(entries)) => {
            events.extend(entries.first_index().map(|from_index| EventKind::Truncated { from_index }));
            entries
        }
        Some(LogWrite::Reset { to }) => {
            events.push(EventKind::LogReset { to: *to });
            return events;
        }
        Some(LogWrite::Compact { through }) => {
            events.push(EventKind::Compacted { through_index: *through });
            return events;
        }
    };
    if let (Some(first), Some(last)) = (entries.first_position(), entries.last_position()) {
        events.push(EventKind::Appended { first, last });
    }
    events
}

/// Returns the event for a change of the role.
pub(crate) fn role_event(before: Role, role: Role, leader_id: Option<NodeId>) -> EventKind {
    EventKind::RoleChanged { from: notation::role(before), role: notation::role(role), leader_id }
}
