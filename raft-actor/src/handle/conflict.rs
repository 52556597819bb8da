//! What a node reports about nodes of other clusters.

use std::fmt;

use raft_actor_core::NodeId;
use serde::Serialize;

use super::RaftAdmin;
use crate::remedy::Remedy;

/// Another node that this one refuses, or that refuses this one, because the two do not belong to the same cluster.
///
/// It prints as a sentence that says what to do.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Conflict {
    /// The id of the other node. `None` if this node knows only its address.
    pub node_id: Option<NodeId>,
    /// What keeps the two nodes apart.
    pub reason: ConflictReason,
    /// Whether this node connects to the other one, and is refused. Otherwise only the other one tries to connect.
    pub refuses_this_node: bool,
}

impl Conflict {
    /// Returns what the text advises, if a program may have an option for that.
    #[doc(hidden)]
    pub fn remedy(&self) -> Option<Remedy> {
        Some(if self.reason == ConflictReason::OtherName { Remedy::CorrectClusterName } else { Remedy::Join })
    }
}

/// What keeps two nodes apart. In JSON `other_name`, `other_history` or `other_disk`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum ConflictReason {
    /// Their clusters have different names.
    OtherName,
    /// Their clusters have the same name, but were founded, restored or recovered separately.
    OtherHistory,
    /// The other node knows this node's id with another data directory.
    OtherDisk,
}

impl fmt::Display for Conflict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.node_id {
            Some(id) => write!(f, "node {id}")?,
            None => f.write_str("a node at an address to join")?,
        }
        f.write_str(if self.refuses_this_node { " refuses this node: " } else { " is refused: " })?;
        f.write_str(match self.reason {
            ConflictReason::OtherName => {
                "it belongs to a different cluster with another name. Correct the name of the cluster or the addresses"
            }
            ConflictReason::OtherHistory => {
                "it belongs to a different cluster of the same name, which was founded, restored or recovered \
                 separately. Keep one cluster. Let each node of the other join with an empty directory, and add them"
            }
            ConflictReason::OtherDisk => {
                "it knows this id with another data directory. Mount that one, or let this node join with an empty \
                 directory, and add it again through a member (raftctl add)"
            }
        })
    }
}

/// A host's record of its conflicts. The methods of [`RaftAdmin`] describe the results.
pub(crate) trait ConflictSource: Send + Sync {
    fn list(&self) -> Vec<Conflict>;
    fn is_in_wrong_cluster(&self, members: &[NodeId], has_leader: bool) -> bool;
    fn members_met(&self) -> Vec<NodeId>;
}

impl RaftAdmin {
    /// Returns the nodes of other clusters that this node has met in the last ten seconds. Empty in a healthy
    /// installation. Never waits.
    pub fn conflicts(&self) -> Vec<Conflict> {
        self.node.conflicts.list()
    }

    /// Returns whether the [conflicts](Self::conflicts) show that this node is not in the cluster that it is meant for. Never
    /// waits. Such a node still serves requests as long as it has a leader, but `/health/ready` fails.
    ///
    /// Only the peers count that this node expects in its own cluster: the members, and the nodes that it was given at its start.
    /// Without a leader, the result is true if at least one of them refuses the connection of this node.
    ///
    /// With a leader, it is true if the peers that use this node's cluster name and refuse it are at least as many as the members
    /// that do not, including itself. So if node 3 of three has formed its own cluster, the result is true only on node 3. A
    /// restored or recovered node does not count the members of the old cluster for either side.
    pub fn is_in_wrong_cluster(&self) -> bool {
        let status = self.status();
        let members = [&status.voters[..], &status.learners[..]].concat();
        self.node.conflicts.is_in_wrong_cluster(&members, status.leader_id.is_some())
    }

    /// Returns the nodes that have connected to this one since its start, except those that were empty and knew no cluster when they last did.
    /// If a node that [joins](crate::HostBuilder::join) has met one, its cluster exists, and must not be founded again.
    /// Never waits.
    pub fn members_met(&self) -> Vec<NodeId> {
        self.node.conflicts.members_met()
    }
}
