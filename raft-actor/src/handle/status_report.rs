//! A status together with what the host knows.

use std::collections::BTreeMap;
use std::sync::Arc;

use raft_actor_core::{GroupId, NodeId};
use serde::Serialize;

use super::{Conflict, JoiningNode, RaftAdmin, Status};

/// A [`Status`] with the nodes that wait, conflicts, labels and versions. It serializes to the JSON of `GET /raft/status`, so
/// any web framework can serve it.
///
/// The JSON has these fields. Only a service adds `http` and `removed_http`.
///
/// | field | meaning |
/// |---|---|
/// | `node_id`, `cluster`, `role` | the role is `leader`, `follower`, `candidate` or `learner` |
/// | `term`, `leader_id`, `voted_for` | the current term, its leader and this node's vote; null if there is none |
/// | `commit_index`, `last_applied`, `durable_index`, `snapshot_index` | in this order: the last committed entry, the last applied entry, the last entry on this disk, and the last entry in a snapshot (0 without a snapshot) |
/// | `first_log_index`, `last_log_index`, `log_terms` | the first and the last index in the log; and for each of its last 16 terms, the first entry as `{"term","index"}` |
/// | `voters`, `learners`, `addresses`, `labels` | the members according to the latest configuration |
/// | `changing_to` | null, or `{"voters","learners"}` after the change in progress |
/// | `peers` | at the leader, by node id: `match_index` (the last entry that is durable there), `last_contact_ms` (null before the first answer), and `state`: `probe` (looking for the last common entry), `replicate`, `snapshot` or `repair` |
/// | `joining` | nodes that wait to be added: `node_id`, `address`, `is_reached` (this node can connect to it), `has_other_disk` (it has the id of a member that is gone) |
/// | `waiting_for` | the initial members that this node has not met yet |
/// | `damaged`, `was_removed`, `wrong_cluster`, `cannot_apply` | the conditions of the alerts "Log damaged", "Node removed", "Wrong cluster" and "Cannot apply". The first three are booleans, and `cannot_apply` is null or `{"index","reason","cause"}`, with one of [these causes](crate::manual::reference::metrics#cannot-apply) |
/// | `conflicts` | nodes of other clusters met in the last ten seconds: `node_id`, `reason` (`other_name`, `other_history`, `other_disk`), `refuses_this_node`, `detail` |
/// | `disk_room` | the free space: `enough`, `low` or `full` |
/// | `commands_version`, `commands_version_max` | the version of commands that the group uses, and the latest version that this build knows |
/// | `revision` | the revision of the library's rules that the group uses |
/// | `precedences` | the members that should rather not lead, by their ids, each `{"is_willing","priority"}`. Absent if there are none |
/// | `slow` | the slow parts, each `{"node_id","part","delay_ms"}`; `part` is `disk`, `state_machine` or `link`. Absent if there are none |
/// | `uncounted` | the members whose present process counts towards no majority, each as `{"node_id","reason"}`. The reason is `other_disk` or `other_founding`. Absent if there are none |
/// | `refused_migration` | which migration of this build was refused, and why. Absent if there is none |
/// | `handler_panics`, `failing_timer` | how often a handler has panicked while this node led, and the timer that waits for that reason. Absent if there is none |
/// | `date_stands_still` | true while this node leads, and no majority's clocks agree with its own; otherwise absent |
/// | `diverged` | the members whose states differed in the last check. Absent if there are none |
/// | `builds` | the [builds of the members](super::BuildStatus). Absent unless the group runs one build at a time |
/// | `group` | the group of this status, on a host with several groups |
/// | `snapshot_failure` | why the last snapshot or backup has failed. Absent once the node has taken or loaded a snapshot |
/// | `snapshot_postponed` | true while the next snapshot is postponed until the log has grown; otherwise absent |
/// | `rests` | true while the group is quiescent |
/// | `longest_silence_ms` | the longest time that this node has waited for a message from a leader, since the node started |
/// | `versions`, `http` | by node id, the version of each member's program and where it serves HTTP, as far as known |
/// | `removed_http` | by node id, where the last eight removed nodes served HTTP; absent if this process has seen no removal |
/// | `whole_host` | only over HTTP, from a host of several groups: `save_at_stop_ms` (the sum), `stop_timeout_ms`, `has_failed_trial` and `lacks_build_in_charge` (any group), `is_standby` (all groups) |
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
