//! A status together with what the host knows.

use std::collections::BTreeMap;
use std::sync::Arc;

use raft_actor_core::{GroupId, NodeId};
use serde::Serialize;

use super::{Conflict, JoiningNode, RaftAdmin, Status};

/// A [`Status`] with the nodes that wait, conflicts, labels and versions. It serializes to the JSON of `GET /raft/status`, so
/// any web framework can serve it.
#[derive(Debug, Clone, Serialize)]
pub struct StatusReport {
    #[serde(flatten)]
    status: Arc<Status>,
    #[serde(skip_serializing_if = "Option::is_none")]
    group: Option<GroupId>,
    /// The first members that this node has not met yet. A new cluster begins only after the node has met all of them.
    waiting_for: Vec<NodeId>,
    /// The nodes that wait to be added.
    joining: Vec<JoiningNode>,
    /// Whether this node is not in the cluster that it is meant for.
    wrong_cluster: bool,
    /// The nodes of other clusters that this node has met lately.
    conflicts: Vec<ExplainedConflict>,
    /// The labels of the members.
    labels: BTreeMap<NodeId, BTreeMap<String, String>>,
    /// The versions of the members' programs.
    versions: BTreeMap<NodeId, String>,
}

/// A conflict, and its sentence for people.
#[derive(Debug, Clone, Serialize)]
struct ExplainedConflict {
    detail: String,
    #[serde(flatten)]
    conflict: Conflict,
}

impl RaftAdmin {
    /// Returns the present status with what the host knows. Never waits.
    pub fn status_report(&self) -> StatusReport {
        self.report_of(self.status())
    }

    pub(crate) fn report_of(&self, status: Arc<Status>) -> StatusReport {
        let explain = |conflict: Conflict| ExplainedConflict { detail: conflict.to_string(), conflict };
        StatusReport {
            status,
            group: self.node.group,
            waiting_for: self.waiting_for(),
            joining: self.joining(),
            wrong_cluster: self.is_in_wrong_cluster(),
            conflicts: self.conflicts().into_iter().map(explain).collect(),
            labels: self.labels(),
            versions: self.programs().into_iter().map(|(id, program)| (id, program.version)).collect(),
        }
    }
}
