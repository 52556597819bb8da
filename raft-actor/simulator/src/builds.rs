//! Lets a script run builds that differ on the servers of one cluster.
//!
//! All servers have the same type of state machine. So that type has to stand for all builds, for example as an enum, and
//! its commands are those of the newest build. An older build only decodes fewer of them.

use raft_actor::StateMachine;
use raft_actor::consensus::NodeId;
use raft_actor::state_machine::SnapshotError;
use serde::de::DeserializeOwned;

use super::event_loop::Sim;
use super::observed_machine::CommandWithRequestId;

/// Decodes a command from the log.
pub(super) type CommandDecoder<C> = fn(&[u8]) -> Result<CommandWithRequestId<C>, String>;

type OtherMachine<S> = (fn() -> S, CommandDecoder<<S as StateMachine>::Command>);

/// The build that a script has installed on a server.
pub(super) struct InstalledBuild<S: StateMachine> {
    /// Creates the state machine and decodes its commands, unless the server runs the cluster's own build.
    pub(super) machine: Option<OtherMachine<S>>,
    /// Whether the build keeps the group at its revision, as version 0.1.1 of the library does.
    pub(super) holds_revision: bool,
}

impl<S: StateMachine> Default for InstalledBuild<S> {
    fn default() -> Self {
        Self { machine: None, holds_revision: false }
    }
}

impl<S: StateMachine> InstalledBuild<S> {
    /// Returns whether this error is how an older build refuses a snapshot.
    pub(super) fn may_refuse(&self, error: &SnapshotError) -> bool {
        self.machine.is_some() && matches!(error, SnapshotError::Machine { action: "load", .. })
    }
}

impl<S: StateMachine> Sim<S> {
    /// Installs another build on a server. From its next start on, `machine` creates its state machine, and it applies only
    /// the commands that can be decoded as a `C`. It may refuse snapshots. Only for clusters with one group.
    pub fn install_build<C: DeserializeOwned>(&mut self, node: impl Into<NodeId>, machine: fn() -> S) {
        let decoder: CommandDecoder<S::Command> = |bytes| decode::<C>(bytes).and_then(|_| decode(bytes));
        self.node_mut(node.into()).build.machine = Some((machine, decoder));
    }

    /// Sets whether a server, from its next start on, keeps timers and outboxes at the rules of version 0.1.1 of the
    /// library, as a server with that version does.
    pub fn hold_revision(&mut self, node: impl Into<NodeId>, holds: bool) {
        self.node_mut(node.into()).build.holds_revision = holds;
    }
}

fn decode<C: DeserializeOwned>(bytes: &[u8]) -> Result<CommandWithRequestId<C>, String> {
    rmp_serde::from_slice(bytes).map_err(|error| error.to_string())
}
