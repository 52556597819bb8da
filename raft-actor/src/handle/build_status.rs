//! What a member knows about the builds of its group.

use std::collections::BTreeMap;
use std::time::Duration;

use raft_actor_core::NodeId;
use serde::{Serialize, Serializer};

use crate::remedy::Remedy;

/// The builds of a group that runs [one build at a time](crate::HostBuilder::one_build_at_a_time). A build is named by eight hex
/// digits of the hash of its executable. In JSON, the two durations are `snapshot_ms` and `stop_timeout_ms`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct BuildStatus {
    /// The build of this node.
    pub own: String,
    /// The build that runs the commands. `None` until all members run one executable, and are known to agree.
    pub in_charge: Option<String>,
    /// Whether this node runs no commands, and passes all requests on to the leader.
    pub is_standby: bool,
    /// The build of each member when it last connected to this node.
    pub members: BTreeMap<NodeId, String>,
    /// What the next switch waits for, as the leader says.
    pub waits_for: Option<String>,
    /// Whether a member [holds the switch](crate::HostBuilder::hold_switch).
    pub is_held: bool,
    /// Why no build is in charge, and which node to start, replace or remove. `None` in the first seconds, which the first switch may take.
    pub unprotected: Option<String>,
    /// At the leader of three or more voters: the only voter that serves, while another one is a standby.
    pub single_serving_voter: Option<NodeId>,
    /// Why a rollout must not go on after this standby, or why a new cluster takes no command. `/health/ready` fails meanwhile.
    pub not_ready: Option<String>,
    /// Whether this node is a standby whose new build cannot take the state over, however long the pause may be.
    pub has_failed_trial: bool,
    /// The ways to release, if the state probably cannot move within this node's [pause](crate::HostBuilder::switch_pause_max).
    pub too_large: Option<String>,
    /// Whether the state is a database. A stop then only syncs it, and takes no snapshot.
    pub is_on_disk: bool,
    /// Whether this node's database has no snapshot since the last switch. Keep the earlier executable until it has one, because only that
    /// could fill the database again from the log.
    pub needs_earlier_build: bool,
    /// About how long this node takes to store its state. A state in memory has to do that when it stops.
    #[serde(rename = "snapshot_ms", serialize_with = "as_millis")]
    pub snapshot_time: Duration,
    /// How long [a stop may take](crate::HostBuilder::stop_timeout).
    #[serde(rename = "stop_timeout_ms", serialize_with = "as_millis")]
    pub stop_timeout: Duration,
    #[serde(skip)]
    pub(crate) remedy: Option<Remedy>,
}

impl BuildStatus {
    /// Returns what the text [`not_ready`](Self::not_ready) advises, if a program may have an option for that.
    #[doc(hidden)]
    pub fn remedy(&self) -> Option<Remedy> {
        self.remedy
    }
}

fn as_millis<S: Serializer>(time: &Duration, to: S) -> Result<S::Ok, S::Error> {
    to.serialize_u64(crate::clock::millis(*time))
}
