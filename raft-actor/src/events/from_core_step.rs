//! Derives events from a step of the core.

use raft_actor_core::{
    Configuration, Effect, HardState, Input, LogIndex, LogPosition, LogWrite, PeerInput, Raft, Role, SnapshotInput,
    Time,
};

use super::publisher::EventPublisher;
use super::{ConfigurationSummary, EventKind};

/// The state of a member before a step, kept while there are listeners.
pub(crate) struct StateBeforeStep {
    role: Role,
    durable: LogIndex,
    commit: LogIndex,
    applied: LogIndex,
    configured: ConfigurationCommitState,
    input: Option<EventKind>,
}

/// The position of the latest configuration, and whether it is committed.
type ConfigurationCommitState = (LogPosition, bool);

impl EventPublisher {
    /// Records the state before a step. Must be called before each step. Returns `None` without listeners.
    pub(crate) fn before(&self, raft: &Raft, input: &Input) -> Option<StateBeforeStep> {
        self.has_listeners().then(|| StateBeforeStep::capture(raft, input))
    }

    /// Sends the events of a step. Must be called after the step, before its effects are executed.
    pub(crate) fn after(&self, before: StateBeforeStep, now: Time, raft: &Raft, effects: &[Effect]) {
        let kinds = before.into_events(raft, effects);
        if !kinds.is_empty() {
            self.publish(raft.term(), now, kinds);
        }
    }
}

/// Returns the events that a node reports for a step of its core, which was in the state `before`.
#[cfg(feature = "explore")]
pub fn of_step(before: &Raft, input: &Input, at: Time, after: &Raft, effects: &[Effect]) -> Vec<super::Event> {
    let node = after.id();
    let group = raft_actor_core::GroupId::new(1);
    let term = after.term();
    let kinds = StateBeforeStep::capture(before, input).into_events(after, effects);
    kinds.into_iter().map(|kind| super::Event { node, group, term, at, kind }).collect()
}

impl StateBeforeStep {
    fn capture(raft: &Raft, input: &Input) -> Self {
        Self {
            role: raft.role(),
            durable: raft.durable(),
            commit: raft.commit(),
            applied: raft.applied(),
            configured: configuration_state(raft),
            input: input_event(raft, input),
        }
    }

    fn into_events(self, raft: &Raft, effects: &[Effect]) -> Vec<EventKind> {
        let mut kinds = Vec::new();
        let configured_now = configuration_state(raft);
        let StateBeforeStep { role, durable, commit, applied, configured, input } = self;
        kinds.extend(input);
        effects.iter().for_each(|effect| push_effect_events(role, raft, effect, &mut kinds));
        if raft.durable() > durable {
            kinds.push(EventKind::Durable { index: raft.durable() });
        }
        if raft.commit() != commit {
            kinds.push(EventKind::Committed { index: raft.commit() });
        }
        if raft.applied() != applied {
            kinds.push(EventKind::Applied { index: raft.applied() });
        }
        if configured_now != configured {
            let (LogPosition { index, .. }, committed) = configured_now;
            let Configuration { voters, voters_outgoing, learners, addresses, directories: _, wish: _, lease_reads: _ } =
                raft.log().configuration().clone();
            let summary = ConfigurationSummary { index, committed, voters, voters_outgoing, learners, addresses };
            kinds.push(EventKind::ConfigurationChanged(summary));
        }
        kinds
    }
}

fn configuration_state(raft: &Raft) -> ConfigurationCommitState {
    let at = raft.log().configured_at();
    (at, raft.commit() >= at.index)
}

fn input_event(raft: &Raft, input: &Input) -> Option<EventKind> {
    match input {
        Input::Received { from, message } => {
            Some(EventKind::MessageReceived { from: *from, to: raft.id(), message: message.into() })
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

fn push_effect_events(role_before: Role, raft: &Raft, effect: &Effect, kinds: &mut Vec<EventKind>) {
    let from = raft.id();
    match effect {
        Effect::Persist { seq: _, hard_state, log } => {
            if let Some(HardState { term: _, vote: Some(candidate), damage: _ }) = hard_state {
                kinds.push(EventKind::Voted { candidate: *candidate });
            }
            if let Some(log) = log {
                push_write_events(log, kinds);
            }
        }
        Effect::Send { to, message } => {
            kinds.push(EventKind::MessageSent { from, to: *to, message: message.into() });
        }
        Effect::Replicate(order) => {
            kinds.push(EventKind::MessageSent { from, to: order.peer, message: order.into() });
        }
        Effect::TakeSnapshot => kinds.push(EventKind::SnapshotStarted {}),
        Effect::SendSnapshot(order) => {
            kinds.push(EventKind::SnapshotSent { from, to: order.peer, through: order.position });
        }
        Effect::RoleChanged { role, term: _, leader, noop: _ } => {
            kinds.push(EventKind::RoleChanged { from: role_before, role: *role, leader_id: *leader });
        }
        // These effects answer requests, or are reported once they have completed.
        Effect::Apply { .. }
        | Effect::InstallSnapshot(_)
        | Effect::DropSnapshot { .. }
        | Effect::Proposed { .. }
        | Effect::MembershipChange { .. }
        | Effect::Transfer { .. }
        | Effect::ReadReady { .. }
        | Effect::ReadRefused { .. }
        // A halt needs no event of its own, because the node stops and reports the halt as the reason.
        | Effect::Halt { .. } => {}
    }
}

fn push_write_events(write: &LogWrite, kinds: &mut Vec<EventKind>) {
    let entries = match write {
        LogWrite::Append(entries) => entries,
        LogWrite::Replace(entries) => {
            kinds.extend(entries.first_index().map(|from_index| EventKind::Truncated { from_index }));
            entries
        }
        LogWrite::Reset { to } => return kinds.push(EventKind::LogReset { to: *to }),
        LogWrite::Compact { through } => return kinds.push(EventKind::Compacted { through_index: *through }),
    };
    if let (Some(first), Some(last)) = (entries.first_position(), entries.last_position()) {
        kinds.push(EventKind::Appended { first, last });
    }
}
