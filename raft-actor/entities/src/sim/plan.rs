//! The settings of a simulated run.

use std::time::Duration;

use raft_simulator::internal::programs::NoMachine;
use raft_simulator::{Faults, SimCluster};

use crate::protocol::EntityOptions;

#[derive(Debug, Clone)]
pub(super) struct RunPlan {
    pub(super) hosts: u64,
    pub(super) options: EntityOptions,
    pub(super) zones: Option<u64>,
    pub(super) clients: usize,
    pub(super) faults: Faults,
    pub(super) only_faults: Option<Vec<usize>>,
    pub(super) fault_duration: Duration,
    pub(super) restore_onto: Option<u64>,
    pub(super) salvages: bool,
    pub(super) key_bytes_max: Option<u64>,
    pub(super) has_rolling_restarts: bool,
    pub(super) work_takes_no_time: bool,
    pub(super) traced: bool,
}

impl RunPlan {
    pub(super) fn servers(&self) -> SimCluster<NoMachine> {
        let servers = SimCluster::of(self.hosts)
            .faults(self.faults.clone())
            .fault_duration(self.fault_duration)
            .work_takes_no_time(self.work_takes_no_time);
        let servers = self.only_faults.clone().into_iter().fold(servers, SimCluster::only_faults);
        if self.traced { servers.traced() } else { servers }
    }
}
