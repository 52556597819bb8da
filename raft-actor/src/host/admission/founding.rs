//! Keeps the hosts of different foundings apart. These are pure functions.
//!
//! Raft takes two entries with the same index and term for the same entry (§5.3). That holds within one founding only.
//! Clusters that were founded with the same name and members begin with the same terms, and a cluster that was restored
//! or [recovered](crate::recovery) goes on from a point in the past of the old one. So no host may take entries or votes
//! of two foundings.
//!
//! - A founding is identified by the random ids of its founders' directories. Each founder stores them when all founders
//!   have met, and before it votes. Every other host stores those of its first leader before it takes an entry.
//! - A restore or recovery is identified by a random [`ClusterIncarnationId`], which joining hosts store in the same way. The
//!   incarnation of a founded cluster is only a hash of its options.
//! - A cluster that an earlier build has founded has neither. Its hosts recognize each other by the directories that
//!   both know.
//!
//! # Why this is safe
//!
//! A directory takes part in one founding only, because it stores that founding before it votes or takes an entry, and
//! never changes it after that. So the directories of two foundings are disjoint, and a single common one proves that two hosts
//! belong to the same. The sets need not be equal, because a founder may have been wiped while the others met.
//!
//! # A second founding by mistake
//!
//! A single founder cannot tell a new cluster from a lost disk. It learns the truth when a member of the existing
//! cluster connects to it, and then has to stop: see [`is_second_founding`]. Several founders wait for each other, so one
//! that has lost its disk sees that the cluster has [begun without it](ClaimedLogHistory::has_begun_without). If all of them have
//! lost their disks, they found a second cluster, and stop for a majority of members that were added later.
//!
//! A copy of a directory from when its node was the only member also serves alone: see [`is_outdated_directory_copy`].

use std::collections::{BTreeMap, BTreeSet};

use raft_actor_core::{DirectoryId, LogIndex, NodeId};

use crate::recovery::identity::is_founding;
use crate::transport::{ClusterIncarnationId, Founding, FoundingWithPeers, Hello, MembershipClaims};

/// The incarnation of a host that has joined, until it hears a leader that knows its own.
pub(super) const UNKNOWN: ClusterIncarnationId = ClusterIncarnationId(0);

/// What a host says about the history of its log.
#[derive(Debug, Clone, Hash)]
pub(super) struct ClaimedLogHistory {
    pub(super) directory: DirectoryId,
    pub(super) incarnation: ClusterIncarnationId,
    pub(super) ancestry: FoundingWithPeers,
}

impl ClaimedLogHistory {
    /// Returns the history of a host that introduces itself, or `None` if it is too old to name a founding, or to send introductions.
    pub(super) fn of(hello: &Hello, credentials: &MembershipClaims) -> Option<Self> {
        if !credentials.carrier {
            return None;
        }
        // An incarnation that the host has learned since its start is in the credentials.
        let incarnation = if hello.incarnation == UNKNOWN { credentials.incarnation } else { hello.incarnation };
        Some(Self { directory: hello.directory, incarnation, ancestry: credentials.ancestry.clone()? })
    }

    /// Returns the founding that the host names.
    pub(super) fn founding(&self) -> &Founding {
        &self.ancestry.founding
    }

    /// Returns whether the host has no entries of any founding, so that it may enter any.
    fn is_blank(&self) -> bool {
        self.ancestry.founding == Founding::Pending
    }

    fn peers(&self) -> impl Iterator<Item = (&NodeId, &DirectoryId)> {
        self.ancestry.peers.iter()
    }

    /// Returns the directory with which the host knows a node.
    fn directory_of(&self, node: NodeId) -> Option<DirectoryId> {
        self.ancestry.peers.get(&node).copied()
    }

    /// Returns all directories that the host knows to belong to its cluster.
    fn directories(&self) -> BTreeSet<DirectoryId> {
        let mut known: BTreeSet<_> = self.peers().map(|(_, directory)| *directory).chain([self.directory]).collect();
        if let Founding::Directories(founders) = self.founding() {
            known.extend(founders);
        }
        known
    }

    /// Returns whether the host's cluster has certainly begun without this directory among its founders.
    pub(super) fn has_begun_without(&self, directory: DirectoryId) -> bool {
        // A full list may have been cut.
        let is_whole = |length| length < FoundingWithPeers::DIRECTORIES_MAX;
        let FoundingWithPeers { founding, peers } = &self.ancestry;
        match founding {
            Founding::Pending => false,
            Founding::Directories(founders) => is_whole(founders.len()) && !founders.contains(&directory),
            Founding::Unrecorded => is_whole(peers.len()) && !peers.values().any(|known| *known == directory),
        }
    }
}

/// Returns whether host `node` may belong to the same founding as this host.
pub(super) fn may_be_same_founding(
    cluster: &str,
    ours: &ClaimedLogHistory,
    node: NodeId,
    theirs: &ClaimedLogHistory,
) -> bool {
    let are_both_known = ours.incarnation != UNKNOWN && theirs.incarnation != UNKNOWN;
    if are_both_known && ours.incarnation != theirs.incarnation {
        return false;
    }
    if ours.is_blank() || theirs.is_blank() {
        return true;
    }
    let know_a_common_directory = || !ours.directories().is_disjoint(&theirs.directories());
    let is_random = |incarnation| incarnation != UNKNOWN && !is_founding(incarnation, cluster);
    if is_random(ours.incarnation) || is_random(theirs.incarnation) {
        return are_both_known || know_a_common_directory();
    }
    match (ours.founding(), theirs.founding()) {
        (Founding::Directories(ours), Founding::Directories(theirs)) => !ours.is_disjoint(theirs),
        (Founding::Unrecorded, Founding::Unrecorded) => {
            // Hosts that have no group in common may know nothing of each other. But hosts of two foundings with the
            // same members know the same nodes with different directories.
            let differs = |(node, directory): (&NodeId, &DirectoryId)| {
                ours.directory_of(*node).is_some_and(|known| known != *directory)
            };
            let contradict = theirs.peers().chain([(&node, &theirs.directory)]).any(differs);
            !contradict || know_a_common_directory()
        }
        _ => know_a_common_directory(),
    }
}

/// Returns the history that a founder takes over when all other `founders` have met it. `None` if all of them are new,
/// so that they found the cluster now, on their directories.
pub(super) fn history_from_founders(own: DirectoryId, founders: &[ClaimedLogHistory]) -> Option<&ClaimedLogHistory> {
    let begun = founders.iter().filter(|founder| *founder.founding() != Founding::Pending);
    begun.max_by_key(|founder| (founder.has_begun_without(own), *founder.founding() != Founding::Unrecorded))
}

/// Returns the number of members in the cluster of a host of another founding, if `own` is one of them.
pub(super) fn size_of_foreign_cluster_with_member(own: NodeId, theirs: &ClaimedLogHistory) -> Option<usize> {
    let FoundingWithPeers { founding, peers } = &theirs.ancestry;
    (*founding != Founding::Pending && peers.contains_key(&own)).then_some(peers.len() + 1)
}

/// Returns whether a founder has to stop, because an existing cluster has it as a member.
/// `claims` has the result of [`size_of_foreign_cluster_with_member`] for each host of another founding that has connected.
///
/// While the node is alone, a single claim is enough. Once it has other members, a single old volume that returns must
/// not stop it. It then stops only for a majority, which can serve its own clients.
///
/// The claims must also be more than `to_outnumber`. For one of several founders, that is the size of its own cluster: a
/// true majority of later members is larger than that, and a few old volumes are not. For a single founder it is zero.
pub(super) fn is_second_founding(is_alone: bool, to_outnumber: usize, claims: &BTreeMap<NodeId, usize>) -> bool {
    claims.len() > to_outnumber && claims.values().any(|members| is_alone || claims.len() > members / 2)
}

/// Returns whether the directory of a host is an older copy, given another host of the same founding that is a voter of
/// one of its groups. `has_always_been_alone`: by its log and its identity, no other host has ever been a member.
/// `ours` and `theirs` are the indexes of the latest configurations.
///
/// A server becomes a voter only after a configuration that names it as a learner was committed, and the only voter
/// commits nothing before it is on its own disk. So that disk has lost a committed entry. The host has elected itself
/// since, in terms that the others may have used too, so its log cannot be repaired by matching terms (§5.3).
pub(super) fn is_outdated_directory_copy(has_always_been_alone: bool, ours: LogIndex, theirs: LogIndex) -> bool {
    has_always_been_alone && theirs > ours
}
