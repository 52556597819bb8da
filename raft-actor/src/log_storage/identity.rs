//! The owner of a data directory.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use raft_actor_core::{GroupId, LogIndex, NodeId};
use serde::{Deserialize, Serialize};

use super::LogError;
use crate::encoding::{decode_record, encode_to_vec};
use crate::transport::{ClusterIncarnationId, DirectoryId, Founding};

/// Identifies a host and the peers that it has met. Stored in the host's data directory, or only in memory if the log
/// is.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Identity {
    /// The id of the node that owns the directory. It never changes.
    pub node: NodeId,
    /// The name of the node's cluster. It never changes.
    pub cluster: String,
    /// Distinguishes this cluster from others that were founded under the same name. Zero for a joining node that does
    /// not know the value yet.
    pub incarnation: ClusterIncarnationId,
    /// The random id of this data directory. A restart keeps it, so peers can tell a restart from a wiped disk,
    /// which gets a new id.
    pub directory: DirectoryId,
    /// Whether every other founder of the cluster has durably recorded `directory`. Until then the node does not vote.
    /// Always set for a node that has joined an existing cluster.
    #[serde(default)]
    pub confirmed: bool,
    /// The directory id of each peer, so that this host notices if a peer's disk was wiped. Peers that have left the
    /// cluster are removed.
    #[serde(default)]
    pub peers: BTreeMap<NodeId, DirectoryId>,
    /// For each group that members have left: the index of the committed configuration up to which such members were
    /// removed from `peers`. It never decreases.
    #[serde(default)]
    pub configured: BTreeMap<GroupId, LogIndex>,
    /// Whether the log was created. After that, a missing log means that it was lost. Never reset.
    #[serde(default)]
    pub has_log: bool,
}

impl Identity {
    /// Creates the identity of a new directory.
    pub fn new(node: NodeId, cluster: &str, incarnation: ClusterIncarnationId, directory: DirectoryId) -> Self {
        Self {
            node,
            cluster: cluster.to_owned(),
            incarnation,
            directory,
            confirmed: false,
            peers: BTreeMap::new(),
            configured: BTreeMap::new(),
            has_log: false,
        }
    }

    /// Fails if the directory at `path` has another owner than this node.
    ///
    /// # Errors
    /// [`LogError::Foreign`] if the directory belongs to another node or cluster.
    pub fn check_owner(&self, path: &Path, node: NodeId, cluster: &str) -> Result<(), LogError> {
        if self.node == node && self.cluster == cluster {
            return Ok(());
        }
        let name = |node: NodeId, cluster: &str| format!("node {node} of cluster {cluster:?}");
        Err(LogError::Foreign {
            path: path.to_owned(),
            found: name(self.node, &self.cluster),
            expected: name(node, cluster),
        })
    }
}

/// How a data directory came into its cluster and its groups. These are further fields of the identity file. Earlier
/// builds skip them, and drop them when they write the file.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct DiskOrigin {
    /// The founding that the directory belongs to. It never changes once the directory has an entry or a vote.
    pub(crate) founding: Founding,
    /// Whether the node has founded its cluster alone on this directory.
    pub(crate) founded_alone: bool,
    /// The node that has shown that the directory is a second founding or an older copy. Once
    /// this is set, the directory is never served again.
    pub(crate) stopped_by: Option<NodeId>,
    /// The groups that this directory has joined instead of founding them.
    pub(crate) joined: BTreeSet<GroupId>,
    /// The joined groups in which no configuration has given this directory a place yet. It waits to be added to them
    /// even if it has a part of their logs, from an addition that was called off.
    pub(crate) waiting: BTreeSet<GroupId>,
    /// For each group, the directories to which an earlier build has bound members whose directory in [`Identity::peers`] it has
    /// replaced since. This build adds none.
    pub(crate) bound: BTreeMap<GroupId, BTreeMap<NodeId, DirectoryId>>,
    /// Whether this node is known to have had another directory in this cluster.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) replaces_disk: bool,
    /// Whether this directory has destroyed a group that has had other members.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) has_shared_group: bool,
}

impl DiskOrigin {
    /// Returns whether the cluster was founded on this directory, alone or with others.
    pub(crate) fn founding_includes(&self, directory: DirectoryId) -> bool {
        matches!(&self.founding, Founding::Directories(first) if first.contains(&directory))
    }
}

/// The content of the identity file.
#[derive(Serialize)]
struct IdentityFile<'a> {
    #[serde(flatten)]
    identity: &'a Identity,
    #[serde(flatten)]
    origin: &'a DiskOrigin,
}

const MAGIC: &[u8; 8] = b"raft-id\n";
const FORMAT_VERSION: u32 = 1;
const HEADER_BYTES: usize = 16;
pub(super) const ADVICE: &str = "Remove this node from the cluster, let it join with an empty directory and add it \
                      again. If it is the only voter, restore a backup (raftctl restore)";

/// Encodes the identity file: magic bytes, format version, length, MessagePack with named fields, and a CRC of
/// everything before it.
pub(super) fn encode(identity: &Identity, origin: &DiskOrigin) -> Vec<u8> {
    let body = encode_to_vec(&IdentityFile { identity, origin })
        .expect("an identity has only fields that MessagePack can hold");
    super::seal_header(MAGIC, FORMAT_VERSION, &body).expect("an identity is small")
}

pub(super) fn decode(path: &Path, file: &[u8]) -> Result<(Identity, DiskOrigin), LogError> {
    let damaged =
        |offset: usize, what| LogError::Damaged { path: path.to_owned(), offset: offset as u64, what, advice: ADVICE };
    if file.get(..MAGIC.len()) != Some(MAGIC.as_slice()) {
        return Err(damaged(0, "this is no identity file"));
    }
    let (Some(version), Some(length)) = (u32_at(file, 8), u32_at(file, 12)) else {
        return Err(damaged(file.len(), "the identity file is cut short"));
    };
    let end = HEADER_BYTES.saturating_add(length as usize);
    let (Some(body), Some(crc)) = (file.get(HEADER_BYTES..end), u32_at(file, end)) else {
        return Err(damaged(file.len(), "the identity file is cut short"));
    };
    if crc32fast::hash(&file[..end]) != crc {
        return Err(damaged(end, "the checksum of the identity does not match"));
    }
    if version != FORMAT_VERSION {
        return Err(LogError::Version { path: path.to_owned(), found: version, supported: FORMAT_VERSION });
    }
    let content = decode_record(body).ok().zip(decode_record(body).ok());
    content.ok_or_else(|| damaged(HEADER_BYTES, "the identity cannot be decoded"))
}

fn u32_at(file: &[u8], offset: usize) -> Option<u32> {
    Some(u32::from_le_bytes(*file.get(offset..)?.first_chunk()?))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fuzz::mutations;
    use crate::tests::sealed_header;

    #[test]
    fn mutated_identities_are_refused_or_round_trip() {
        let mut identity = Identity::new(NodeId::new(1), "shop", ClusterIncarnationId(u64::MAX), DirectoryId(1 << 40));
        identity.peers.insert(NodeId::new(2), DirectoryId(1 << 50));
        let founding = Founding::Directories(BTreeSet::from([identity.directory]));
        let bound = BTreeMap::from([(GroupId::new(1), identity.peers.clone())]);
        let sample = encode(&identity, &DiskOrigin { founding, bound, ..DiskOrigin::default() });
        let path = Path::new("identity");
        let mut accepted = 0;
        for content in mutations(&[&sample[HEADER_BYTES..sample.len() - 4]]) {
            let Ok(read) = decode(path, &sealed_header(&sample, &content)) else { continue };
            assert_eq!(decode(path, &encode(&read.0, &read.1)).unwrap(), read);
            accepted += 1;
        }
        assert!(accepted > 0);
        for file in mutations(&[sample.as_slice()]) {
            assert_eq!(decode(path, &file).is_ok(), file.starts_with(&sample), "without a new checksum");
        }
    }
}
