//! The messages of a [`RaftNode`](super::RaftNode). Requests of clients are not among them: they come through a queue
//! beside the mailbox, because a flood of them would delay everything else.

use std::collections::{BTreeMap, BTreeSet};

use actix::prelude::*;
use raft_actor_core::{GroupId, Log, LogIndex, MovedServer, NodeId};

use crate::envelope::Envelope;
use crate::handle::StopReason;
use crate::transport::{ClientRequest, DirectoryId, FlowControlCredit};

/// A message for this group has arrived from another host.
#[derive(Debug, Message)]
#[rtype(result = "()")]
pub(crate) struct EnvelopeReceived {
    pub(crate) envelope: Envelope,
    /// Flow control credit. It is released when this message has been processed, which lets the sender send more.
    pub(crate) credit: FlowControlCredit,
}

/// A remote client has sent a request to this group.
#[derive(Debug, Message)]
#[rtype(result = "()")]
pub(crate) struct RemoteClientRequest {
    pub(crate) request: ClientRequest,
    /// Flow control credit. It is released when the request has been accepted, which lets the client send more.
    pub(crate) credit: FlowControlCredit,
}

/// The transport has refused the request with this id, which the node had forwarded. Only a node on another thread than
/// the transport's needs to be told so.
#[derive(Debug, Clone, Copy, Message)]
#[rtype(result = "()")]
pub(crate) struct ForwardNotSent {
    pub(crate) id: u64,
}

/// The process of the host with this id has probably ended.
#[derive(Debug, Clone, Copy, Message)]
#[rtype(result = "()")]
pub(crate) struct PeerExited(pub(crate) NodeId);

/// The host with this id has been silent for too long, or no longer runs the group.
#[derive(Debug, Clone, Copy, Message)]
#[rtype(result = "()")]
pub(crate) struct HostSilent(pub(crate) NodeId);

/// Whether this host may vote and campaign in the group.
#[derive(Debug, Clone, Copy, Message)]
#[rtype(result = "()")]
pub(crate) struct VotingPermission {
    /// Whether this host's part in the founding of its cluster is complete.
    pub(crate) is_granted: bool,
    /// Whether this host's data directory has joined the group, and may have replaced that of an initial member.
    pub(crate) has_joined: bool,
}

/// Another host has connected. `directory` is the id of its data directory. This message comes before any that the
/// other host sends.
#[derive(Debug, Clone, Copy, Message)]
#[rtype(result = "()")]
pub(crate) struct PeerIntroduced {
    pub(crate) peer: NodeId,
    pub(crate) directory: DirectoryId,
    /// The directory with which the peer counts in this group as long as no configuration records one.
    pub(crate) bound: DirectoryId,
}

/// This host is connected to another one that has moved to a new address.
#[derive(Debug, Clone, Message)]
#[rtype(result = "()")]
pub(crate) struct PeerMoved(pub(crate) MovedServer);

/// Stops the node for good.
#[derive(Debug, Clone, Message)]
#[rtype(result = "()")]
pub(crate) struct StopNode {
    pub(crate) reason: StopReason,
}

/// Tells the host that its member of a group has stopped.
#[derive(Debug, Clone, Message)]
#[rtype(result = "()")]
pub(crate) struct GroupStopped {
    pub(crate) group: GroupId,
    pub(crate) reason: StopReason,
}

/// Tells the host that the members of a group have changed.
#[derive(Debug, Clone, Message)]
#[rtype(result = "()")]
pub(crate) struct MembersChanged {
    /// The group whose members have changed.
    pub(crate) group: GroupId,
    /// The index of the last committed configuration.
    pub(crate) committed: LogIndex,
    /// The members that committed configurations have removed since the last such message. They may have been added
    /// again since.
    pub(crate) left: BTreeSet<NodeId>,
    /// The members of the last committed configuration and of all later ones, which may yet be committed or
    /// overwritten.
    pub(crate) members: BTreeSet<NodeId>,
    /// The index of the latest configuration in the log, committed or not.
    pub(crate) latest: LogIndex,
    /// The voters of the latest configuration, old and new ones.
    pub(crate) voters: BTreeSet<NodeId>,
    /// The learners of the latest configuration.
    pub(crate) learners: BTreeSet<NodeId>,
    /// The members of the latest configuration that have got their places: all but the future voters, whose addition
    /// may still be called off.
    pub(crate) placed: BTreeSet<NodeId>,
    /// The ids of the members' data directories, as recorded in the latest configuration.
    pub(crate) directories: BTreeMap<NodeId, DirectoryId>,
    /// The addresses of the members in the latest configuration.
    pub(crate) addresses: BTreeMap<NodeId, String>,
    /// Whether the log has lost entries, and is not repaired yet.
    pub(crate) is_damaged: bool,
}

impl MembersChanged {
    /// Returns whether a member has left and was not added again. The core still waits for what is being sent to one that
    /// was added again.
    pub(crate) fn is_gone(&self, peer: NodeId) -> bool {
        self.left.contains(&peer) && !self.members.contains(&peer)
    }

    /// Takes the remaining fields from the latest configuration of `log`.
    pub(crate) fn new(
        group: GroupId,
        log: &Log,
        committed: LogIndex,
        members: BTreeSet<NodeId>,
        left: BTreeSet<NodeId>,
        is_damaged: bool,
    ) -> Self {
        let latest = log.configuration();
        Self {
            group,
            committed,
            left,
            members,
            latest: log.configured_at().index,
            voters: &latest.voters | &latest.voters_outgoing,
            learners: latest.learners.clone(),
            placed: latest.members_except_future_voters(),
            directories: latest.directories.clone(),
            addresses: latest.addresses.clone(),
            is_damaged,
        }
    }
}

/// Asks the node to send a message. Other threads use this, because they have no access to the transport.
#[derive(Debug, Message)]
#[rtype(result = "()")]
pub(crate) struct SendEnvelope(pub(crate) Envelope);
