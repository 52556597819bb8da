//! Writes the state machine's [initial state](crate::state_machine::InitialState) into the log, before the group's first
//! command.
//!
//! Members replace their state when they apply that entry, so no command may precede it. A leader knows of the commands
//! of its predecessors once it has applied its no-op, and it calls [`write_if_first`] before each command and each
//! tick of its own.

use actix::Context;
use bytes::Bytes;
use raft_actor_core::Commands;

use super::parts::{Part, RoleChange};
use super::requests::proposals;
use super::{NodeSetup, RaftNode};

/// The entry with the initial state, as long as the group may still need it.
pub(super) struct InitialStateEntry {
    entry: Option<Bytes>,
    /// Whether this node has proposed a command since it was elected.
    has_proposed: bool,
}

impl Part for InitialStateEntry {
    fn from_setup(setup: &NodeSetup) -> Self {
        Self { entry: setup.initial_state_entry.clone(), has_proposed: false }
    }

    fn on_role_change(&mut self, _: &RoleChange) {
        self.has_proposed = false;
    }
}

/// Appends the initial state, if the command that this leader is about to propose is the first of the group.
pub(super) fn write_if_first(node: &mut RaftNode, ctx: &mut Context<RaftNode>) {
    if std::mem::replace(&mut node.parts.initial_state.has_proposed, true) {
        return;
    }
    if node.parts.log_time.has_commands() {
        node.parts.initial_state.entry = None;
    }
    let Some(entry) = node.parts.initial_state.entry.clone() else { return };
    if node.parts.proposals.has_unapplied_noop() || !node.client_side.queue.is_valid_command(&entry) {
        return;
    }
    // The entry takes the place of the tick before the first command.
    let (mut commands, now) = (Commands::from(vec![entry]), node.clock.now());
    node.parts.log_time.stamp(&mut commands, now, |_, _| {});
    let uncommitted = proposals::uncommitted(node);
    node.parts.log_time.tick(&mut commands, now, uncommitted);
    if !proposals::propose_internal(node, commands, ctx) {
        node.parts.log_time.forget_last_stamp();
    }
}
