//! A cluster of three hosts that a scenario writes twice: once it is killed, and once it is stopped cleanly.
//!
//! A scenario keeps the killed cluster on the disks 1 to 3, and the stopped one on the disks 11 to 13.

use futures_util::future::join_all;
use raft_actor::internal::sim_disk::SimDisk;
use raft_actor::transport::LocalNetwork;
use raft_actor::{HostBuilder, RaftHandle, StateMachine};

use super::Disks;
use super::client_answers::WAIT_MAX;
use super::shared_groups_fixture::{HOSTS, host_builder};

/// The number of the executable that writes the data.
pub(super) const WRITER: u64 = 1;
/// The number of the executable that opens the data.
pub(super) const SUCCESSOR: u64 = 2;

/// Returns the executable that opens a log without a build in charge. The directories of the releases through 0.1.6 take another one than
/// their writer. Later ones record that they refuse it.
pub(super) fn reader_of<'a>(disks: impl IntoIterator<Item = &'a SimDisk>) -> u64 {
    const FIELD: &[u8] = b"awaits_first_switch";
    let has_field = |bytes: &[u8]| bytes.windows(FIELD.len()).any(|window| window == FIELD);
    let refuses =
        |disk: &SimDisk| disk.files().iter().any(|path| disk.with_durable(path, has_field).unwrap_or_default());
    if disks.into_iter().any(refuses) { WRITER } else { SUCCESSOR }
}

/// How the hosts of a cluster end.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Ending {
    Killed,
    Stopped,
}

impl Ending {
    pub(super) const BOTH: [Self; 2] = [Self::Killed, Self::Stopped];

    /// Returns the number of a host's disk in the scenario.
    pub(super) const fn disk_of(self, host: u64) -> u64 {
        match self {
            Self::Killed => host,
            Self::Stopped => 10 + host,
        }
    }
}

/// The disks and the network of one cluster.
pub(super) struct ThreeHosts {
    pub(super) disks: Disks,
    network: LocalNetwork,
}

impl ThreeHosts {
    pub(super) fn empty() -> Self {
        Self { disks: HOSTS.map(|host| (host, SimDisk::new(host))).into(), network: LocalNetwork::default() }
    }

    /// Returns a copy of the cluster that has ended in this way.
    pub(super) fn copy_of(scenario: &Disks, ending: Ending) -> Self {
        let disks = HOSTS.map(|host| (host, scenario[&ending.disk_of(host)].fork()));
        Self { disks: disks.into(), network: LocalNetwork::default() }
    }

    pub(super) fn add_to(self, scenario: &mut Disks, ending: Ending) {
        scenario.extend(self.disks.into_iter().map(|(host, disk)| (ending.disk_of(host), disk)));
    }

    /// Quiet snapshots are off, because a killed cluster must keep commands that no snapshot covers.
    pub(super) fn builder(&self, host: u64, executable: u64) -> HostBuilder {
        host_builder(host, &self.disks, &self.network).executable(executable).snapshot_every(0).stop_timeout(WAIT_MAX)
    }

    /// Returns the builder of a host that writes a log without a build in charge, as the releases through 0.1.6 do by default.
    pub(super) fn mixed_writer(&self, host: u64) -> HostBuilder {
        self.builder(host, WRITER).allow_mixed_builds()
    }

    /// Starts each host with the builder and the state machine that `prepare` returns for its id.
    pub(super) async fn start<S: StateMachine>(prepare: impl Fn(u64) -> (HostBuilder, S)) -> Vec<RaftHandle<S>> {
        join_all(HOSTS.map(prepare).map(|(builder, machine)| start_node(builder, machine))).await
    }

    /// Ends all hosts with `shutdowns`. If they are to be killed, their disks take no more writes before that begins.
    pub(super) async fn end(&self, ending: Ending, shutdowns: impl IntoIterator<Item: Future>) {
        if ending == Ending::Killed {
            self.disks.values().for_each(SimDisk::kill_process);
        }
        join_all(shutdowns).await;
    }
}

pub(super) async fn start_node<S: StateMachine>(builder: HostBuilder, machine: S) -> RaftHandle<S> {
    builder.start(machine).await.expect("the node starts").with_timeout(WAIT_MAX)
}
