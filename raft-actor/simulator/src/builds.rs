//! Lets a script run builds that differ on the servers of one cluster.
//!
//! All servers have the same type of state machine. So that type has to stand for all builds, for example as an enum, and
//! its commands are those of the newest build. An older build only decodes fewer of them.

use std::any::Any;

use raft_actor::consensus::NodeId;
use raft_actor::state_machine::SnapshotError;
use raft_actor::{HostBuilder, StateMachine};
use serde::de::DeserializeOwned;

use super::event_loop::Engine;
use super::observed_machine::CommandWithRequestId;
use super::sim_setup::SimSetup;

/// Decodes a command from the log.
pub(super) type CommandDecoder<C> = fn(&[u8]) -> Result<CommandWithRequestId<C>, String>;

pub(super) type OtherMachine<S> = (fn() -> S, CommandDecoder<<S as StateMachine>::Command>);

/// The build that a script has installed on a server.
#[derive(Default)]
pub(super) struct InstalledBuild {
    /// The [`OtherMachine`], unless the server runs the cluster's own build.
    pub(super) machine: Option<Box<dyn Any>>,
    /// Whether the build keeps the group at its revision, as version 0.1.1 of the library does.
    pub(super) holds_revision: bool,
    /// Stands for the hash of the executable. Zero for the cluster's own build.
    pub(super) number: u64,
    /// The election priority, unless it is that of the cluster's settings.
    pub(super) priority: Option<u8>,
}

impl InstalledBuild {
    /// Returns whether this error is how an older build refuses a snapshot.
    pub(super) fn may_refuse(&self, error: &SnapshotError) -> bool {
        self.machine.is_some() && matches!(error, SnapshotError::Machine { action: "load", .. })
    }
}

impl SimSetup {
    /// Sets whether a server mixes builds.
    ///
    /// A host refuses a handwritten `Snapshot` if the program never asks for a snapshot, because its `save` may be a stub. The
    /// [wrapper](crate::observed_machine) of each state machine is handwritten, and the checks rely on `save` anyway. So a run without
    /// regular snapshots asks for one after a number of bytes that no log reaches.
    pub(super) fn configure_builds(&self, builder: HostBuilder) -> HostBuilder {
        let asks_for_snapshots = self.settings.snapshot_entries > 0 || self.settings.snapshot_bytes > 0;
        if self.allows_mixed_builds {
            builder.allow_mixed_builds()
        } else if self.runs_program || asks_for_snapshots {
            builder
        } else {
            builder.snapshot_every_bytes(u64::MAX)
        }
    }
}

impl Engine {
    /// Numbers the builds in the order in which they are first installed, because the address of their code differs from run to run.
    pub(super) fn number_of_build(&mut self, address: usize) -> u64 {
        if !self.known_builds.contains(&address) {
            self.known_builds.push(address);
        }
        self.known_builds.iter().take_while(|known| **known != address).count() as u64 + 1
    }

    pub(crate) fn set_election_priority(&mut self, node: impl Into<NodeId>, priority: u8) {
        self.node_mut(node.into()).build.priority = Some(priority);
    }

    pub(crate) fn hold_revision(&mut self, node: impl Into<NodeId>, holds: bool) {
        self.node_mut(node.into()).build.holds_revision = holds;
    }
}

pub(super) fn decode<C: DeserializeOwned>(bytes: &[u8]) -> Result<CommandWithRequestId<C>, String> {
    rmp_serde::from_slice(bytes).map_err(|error| error.to_string())
}
