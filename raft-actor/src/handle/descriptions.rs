//! What the members say about themselves when they connect.

use std::collections::BTreeMap;

use raft_actor_core::NodeId;

use super::admin::RaftAdmin;
use crate::transport::ProgramInfo;

/// The labels of a host, and the program that runs it.
#[derive(Debug, Clone, Default)]
pub(crate) struct HostDescription {
    pub(crate) labels: BTreeMap<String, String>,
    pub(crate) program: Option<ProgramInfo>,
}

impl RaftAdmin {
    /// Returns the [labels](crate::HostBuilder::label) of the members, by their names. Members without labels are missing,
    /// and so are those that have not connected to this node since it was started. Never waits.
    pub fn labels(&self) -> BTreeMap<NodeId, BTreeMap<String, String>> {
        self.descriptions().map(|(node, host)| (node, host.labels)).filter(|(_, labels)| !labels.is_empty()).collect()
    }

    /// Returns the version of each member's program, and where it serves HTTP. Members with earlier builds of this library
    /// are missing, and so are those that have not connected to this node since it was started. Never waits.
    pub fn programs(&self) -> BTreeMap<NodeId, ProgramInfo> {
        self.descriptions().filter_map(|(node, host)| Some((node, host.program?))).collect()
    }

    fn descriptions(&self) -> impl Iterator<Item = (NodeId, HostDescription)> {
        let status = self.status();
        let hosts = (self.node.descriptions)().into_iter();
        hosts.filter(move |(node, _)| *node == status.node_id || status.addresses.contains_key(node))
    }
}
