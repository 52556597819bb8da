//! The identity of a cluster that begins anew from the data of an old one.

use raft_actor_core::NodeId;
use rand::rngs::ChaCha8Rng;
use rand::{RngExt, SeedableRng};

use crate::log_storage::Identity;
use crate::transport::{ClusterIncarnationId, DirectoryId};

/// Creates the identity of the only host of a cluster that was restored or recovered. Its incarnation is new, so the
/// hosts of the old cluster are refused. It may vote at once, because there are no other founders to wait for.
///
/// `seed` must be a new random number each time.
pub(crate) fn new_cluster_identity(node: NodeId, cluster: &str, seed: u64) -> Identity {
    let mut random = ChaCha8Rng::seed_from_u64(seed);
    let directory = DirectoryId(random.random());
    let mut incarnation = ClusterIncarnationId(random.random());
    if is_founding(incarnation, cluster) {
        incarnation.0 ^= 1 << 63;
    }
    Identity { confirmed: true, ..Identity::new(node, cluster, incarnation, directory) }
}

/// Returns the incarnation of a cluster that is founded with these first members. `members` is their encoding.
pub(crate) fn founding(cluster: &str, members: &[u8]) -> ClusterIncarnationId {
    let hash = u64::from(name_hash(cluster)) << 32 | u64::from(crc32fast::hash(members));
    // Never return zero. It stands for a host that does not know yet how the cluster was founded.
    ClusterIncarnationId(hash.max(1))
}

/// Returns whether a cluster with this name got its incarnation when it was founded, and not when it was restored or
/// recovered.
pub(crate) fn is_founding(incarnation: ClusterIncarnationId, cluster: &str) -> bool {
    incarnation.0 >> 32 == u64::from(name_hash(cluster))
}

fn name_hash(cluster: &str) -> u32 {
    crc32fast::hash(cluster.as_bytes())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn recovered_identity_differs_from_founded_one() {
        assert!(is_founding(founding("demo", b"members"), "demo"));
        for seed in 0..100 {
            let identity = new_cluster_identity(NodeId::new(1), "demo", seed);
            assert!(identity.confirmed && !is_founding(identity.incarnation, "demo"));
            assert_ne!(identity.incarnation, ClusterIncarnationId::default());
            let other = new_cluster_identity(NodeId::new(1), "demo", seed + 1);
            assert!(other.incarnation != identity.incarnation && other.directory != identity.directory);
        }
    }
}
