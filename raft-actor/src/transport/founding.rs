//! What a host says about the founding of its cluster. `host/admission/founding.rs` has the rules.

use std::collections::{BTreeMap, BTreeSet};

use raft_actor_core::{DirectoryId, NodeId};
use serde::{Deserialize, Serialize};

/// The founding that a data directory belongs to.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Founding {
    /// The directory belongs to no founding yet: it waits for the other founders, or for its first leader.
    Pending,
    /// The cluster was founded on these directories. Their ids are random, so no other founding has any of them.
    Directories(BTreeSet<DirectoryId>),
    /// The directories of the founders are unknown, because an earlier build founded the cluster, or because it was
    /// restored or recovered.
    #[default]
    Unrecorded,
}

/// The founding of a host's cluster, and the directories that the host knows in that cluster.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) struct FoundingWithPeers {
    pub(crate) founding: Founding,
    /// The directories of other members.
    pub(crate) peers: BTreeMap<NodeId, DirectoryId>,
}

impl FoundingWithPeers {
    /// Maximum number of founders and of peers that a host names, so that a handshake stays small.
    pub(crate) const DIRECTORIES_MAX: usize = 32;
}
