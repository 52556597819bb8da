//! Keeps hosts apart whose logs belong to different histories of a cluster.
//!
//! A cluster that was restored from a backup or [recovered](crate::recovery) goes on from a point in the past of the
//! old one. From there on, both histories may hold different entries at the same term and index, so no host may take
//! entries or votes of both. The [`Incarnation`] tells them apart.
//!
//! A host that joins does not know its incarnation. It takes over that of the first leader that sends it entries, and
//! stores it before its log takes any. From then on, it refuses all others. Hosts that joined with a build of version
//! 0.1.1 or earlier have entries and no incarnation. They learn it from their next leader. Until then, other hosts of
//! their cluster admit them, but a restored or recovered cluster admits only those that its own log names.

use std::collections::BTreeSet;
use std::sync::atomic::Ordering;

use raft_consensus::{LogIndex, NodeId};

use super::{Gate, State};
use crate::collect::collect;
use crate::recovery::identity::is_founding;
use crate::transport::{Credentials, Hello, Incarnation};

const UNKNOWN: Incarnation = Incarnation(0);

/// Returns the incarnation of the cluster that another host belongs to. If that host has learned it only after its
/// start, it is in the credentials.
pub(super) fn incarnation_of(other: &Hello, credentials: &Credentials) -> Incarnation {
    if other.incarnation == UNKNOWN { credentials.incarnation } else { other.incarnation }
}

impl State {
    /// Returns whether another host may belong to the same history of the cluster as this one.
    pub(super) fn may_share_history(&self, other: &Hello, credentials: &Credentials) -> bool {
        let (ours, theirs) = (self.identity.incarnation, incarnation_of(other, credentials));
        if ours == UNKNOWN && theirs == UNKNOWN {
            return true;
        }
        if ours != UNKNOWN && theirs != UNKNOWN {
            return ours == theirs;
        }
        // One of the two hosts has joined, and does not know yet to which incarnation of the cluster it belongs.
        let (known, is_blank) =
            if ours == UNKNOWN { (theirs, self.is_blank()) } else { (ours, credentials.configured.is_empty()) };
        let is_known_disk = || self.identity.peers.get(&other.node) == Some(&other.directory);
        is_blank || is_founding(known, &self.identity.cluster) || is_known_disk()
    }

    /// Returns whether no group has a configuration yet, so that this host belongs to no history.
    fn is_blank(&self) -> bool {
        self.latest.values().all(|(latest, _)| *latest == LogIndex::ZERO)
    }

    /// Durably adopts the incarnation of the cluster that a leader belongs to. Returns whether that has succeeded.
    fn join_history_of(&mut self, leader: NodeId, incarnation: Incarnation) -> bool {
        self.identity.incarnation = incarnation;
        if self.closed {
            return false;
        }
        if let Err(error) = self.store() {
            tracing::error!(%error, %leader, "cannot record on the disk to which cluster this node belongs, so it takes no entries");
            self.identity.incarnation = UNKNOWN;
            return false;
        }
        let is_other = |theirs: &Incarnation| *theirs != UNKNOWN && *theirs != incarnation;
        self.strangers =
            collect(self.incarnations.iter().filter(|(_, theirs)| is_other(theirs)).map(|(peer, _)| *peer));
        true
    }
}

/// The role of a message's sender. It matters to a host that does not know yet to which incarnation of the cluster it
/// belongs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Sender {
    /// The message is of a kind that only a leader sends.
    Leader,
    /// The message is of a kind that only a candidate sends.
    Candidate,
    Any,
}

impl Gate {
    /// Returns whether each incoming message must be checked with [`takes_from`](Self::takes_from), because its sender
    /// may belong to another incarnation of the cluster. Nearly always `false`.
    pub(crate) fn is_undecided(&self) -> bool {
        self.is_undecided.load(Ordering::Acquire)
    }

    /// Returns whether a message may be processed, although this host was started without an incarnation. Also returns
    /// the hosts to disconnect, because they turned out to belong to another history.
    pub(crate) fn takes_from(&self, peer: NodeId, sender: Sender) -> (bool, BTreeSet<NodeId>) {
        let mut state = self.state();
        let theirs = state.incarnations.get(&peer).copied().unwrap_or(UNKNOWN);
        let mut to_disconnect = BTreeSet::new();
        if state.identity.incarnation == UNKNOWN && sender == Sender::Leader && theirs != UNKNOWN {
            if !state.join_history_of(peer, theirs) {
                return (false, to_disconnect);
            }
            to_disconnect.clone_from(&state.strangers);
        }
        let is_unknown = state.identity.incarnation == UNKNOWN;
        self.is_undecided.store(is_unknown || !state.strangers.is_empty(), Ordering::Release);
        // A candidate of an old cluster could raise the term of a host without entries, which disturbs the leader that
        // adds this host. No election needs this host's vote yet.
        let is_useless = sender == Sender::Candidate && is_unknown && state.is_blank();
        (!is_useless && !state.strangers.contains(&peer), to_disconnect)
    }
}
