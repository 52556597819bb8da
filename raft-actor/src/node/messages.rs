//! The messages of a member. Requests of clients are not among them: they come through a queue of their own, because a
//! flood of them would delay everything else.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use actix::Message;
use raft_actor_core::{GroupId, Log, LogIndex, MovedServer, NodeId, WriteSeq};

use super::MemberSetup;
use super::apply::EntriesRead;
use super::repairs::OldStateKept;
use super::snapshot_fetch::SnapshotFetched;
use super::snapshots::{SnapshotCopied, SnapshotDamaged};
use super::time::alarm::AlarmAnswered;
use crate::envelope::repair::RepairMessage;
use crate::envelope::{ForwardReply, PeerMessage};
use crate::handle::{DirectRequest, StopReason};
use crate::log_storage::{DiskSpaceNotice, StorageFailed};
use crate::replication::{DataForPeerUnreadable, PeerUnreachable, SnapshotReceived};
use crate::state_machine::guard::GuardNotice;
use crate::state_machine::supervision::Rehearsed;
use crate::state_machine::{Applied, DutyNotice, SnapshotDone, StateMachineStopped};
use crate::transport::{ClientRequest, DirectoryId, FlowControlCredit, Outbound};

/// Defines `MemberMessage` with a variant for each type. The rare large ones are boxed, to keep the inbox small.
macro_rules! member_messages {
    (inline: $($inline:ident),*; boxed: $($boxed:ident),*;) => {
        /// Any message for a member.
        pub(crate) enum MemberMessage {
            /// All writes of the member up to this one are durable.
            Persisted(WriteSeq),
            $($inline($inline),)*
            $($boxed(Box<$boxed>),)*
        }
        $(impl From<$inline> for MemberMessage {
            fn from(message: $inline) -> Self {
                Self::$inline(message)
            }
        })*
        $(impl From<$boxed> for MemberMessage {
            fn from(message: $boxed) -> Self {
                Self::$boxed(Box::new(message))
            }
        })*
    };
}

member_messages! {
    inline:
        // From the transport and the host.
        PeerMessageReceived, RemoteClientRequest, ForwardNotSent, PeerUnreachable, PeerExited, HostSilent, PeerIntroduced,
        PeerMoved, VotingPermission, StartMember, StopMember,
        // From the log, the state machine and the replication streams.
        StorageFailed, DiskSpaceNotice, Applied, StateMachineStopped, SnapshotDone, GuardNotice, DataForPeerUnreadable,
        // From the handles.
        DirectRequest,
        // From work that the member has started on other threads.
        SendReply, EntriesRead, AlarmAnswered, SnapshotCopied, SnapshotDamaged;
    boxed: SnapshotReceived, SnapshotFetched, DutyNotice, RepairMessage, OldStateKept, Rehearsed;
}

/// Another member of the group has sent a message.
pub(crate) struct PeerMessageReceived {
    pub(crate) from: NodeId,
    pub(crate) message: PeerMessage,
    /// Flow control credit. It is released when this message has been processed, which lets the sender send more.
    pub(crate) credit: FlowControlCredit,
}

/// Starts a member. The function runs on the node's thread, and gets the host's transport if that runs there, too. It
/// returns `None` if the host has ended meanwhile.
pub(crate) struct StartMember(pub(crate) Box<BuildSetup>);

type BuildSetup = dyn FnOnce(Option<Rc<dyn Outbound>>) -> Option<MemberSetup> + Send;

/// A remote client has sent a request to this group.
#[derive(Debug)]
pub(crate) struct RemoteClientRequest {
    pub(crate) request: ClientRequest,
    /// Flow control credit. It is released when the request has been accepted, which lets the client send more.
    pub(crate) credit: FlowControlCredit,
}

/// The transport has refused the request with this id, which the node had forwarded. Only a node on another thread than
/// the transport's needs to be told so.
#[derive(Debug, Clone, Copy)]
pub(crate) struct ForwardNotSent {
    pub(crate) id: u64,
}

/// The process of the host with this id has probably ended.
#[derive(Debug, Clone, Copy)]
pub(crate) struct PeerExited(pub(crate) NodeId);

/// The host with this id has been silent for too long, or no longer runs the group.
#[derive(Debug, Clone, Copy)]
pub(crate) struct HostSilent(pub(crate) NodeId);

/// Whether this host may vote and campaign in the group.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct VotingPermission {
    /// Whether this host's part in the founding of its cluster is complete.
    pub(crate) is_granted: bool,
    /// Whether this host's data directory has joined the group, and may have replaced that of an initial member.
    pub(crate) has_joined: bool,
    /// Whether this host's node is known to have had another data directory.
    pub(crate) replaces_disk: bool,
}

/// Another host has connected. `directory` is the id of its data directory. This message comes before any that the
/// other host sends.
#[derive(Debug, Clone, Copy)]
pub(crate) struct PeerIntroduced {
    pub(crate) peer: NodeId,
    pub(crate) directory: DirectoryId,
    /// The directory with which the peer counts while no configuration records one, if the identity file binds one.
    pub(crate) bound: Option<DirectoryId>,
}

/// This host is connected to another one that has moved to a new address.
#[derive(Debug, Clone)]
pub(crate) struct PeerMoved(pub(crate) MovedServer);

/// Stops the member for good.
#[derive(Debug, Clone)]
pub(crate) struct StopMember {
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

/// Asks the member to send answers to a peer. Other threads use this, because they have no access to the transport.
#[derive(Debug)]
pub(crate) struct SendReply {
    pub(super) to: NodeId,
    pub(super) reply: ForwardReply,
}
