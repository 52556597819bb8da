//! Connects a host to the network, or to anything else that carries messages.
//!
//! The application gives a [`Transport`] to the host's builder. The host starts it once, on the node's thread, and gets
//! an [`Outbound`] for sending. The transport passes received messages to the host's [`Inbound`]. It may lose, delay,
//! repeat and reorder messages, because Raft tolerates all of these. It must never block, never queue without bound,
//! and never look into a message's body.

pub(crate) mod client_notice;
mod founding;
mod link_monitor;
mod local;
mod probes;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::io;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use raft_actor_core::{GroupId, LogIndex, NodeId};
use serde::{Deserialize, Serialize};
use tokio::sync::OwnedSemaphorePermit;

use crate::envelope::{Envelope, Forward, ForwardError, ForwardReply};
use crate::metrics::Metrics;
use crate::remedy::Remedy;

pub(crate) use founding::{Founding, FoundingWithPeers};
pub use link_monitor::LinkMonitor;
pub use local::{LocalNetwork, LocalTransport};
pub use probes::{AddressOwner, LargePackets, Probe};
pub use raft_actor_core::DirectoryId;

/// Carries messages between hosts.
pub trait Transport: Send + 'static {
    /// Starts listening. Called once, on the node's thread and within its runtime (a tokio `LocalSet`, so
    /// `tokio::task::spawn_local` works).
    ///
    /// # Errors
    /// If the transport cannot listen.
    fn start(self: Box<Self>, hello: Hello, inbound: Arc<dyn Inbound>) -> io::Result<Rc<dyn Outbound>>;

    /// Returns the address at which other hosts reach this one. It is known before the start.
    fn address(&self) -> String;

    /// Refuses a list of peers that contains an address which this transport can never reach. Called before the host
    /// opens its disk; `own` is the host itself. The default accepts every list.
    ///
    /// # Errors
    /// A sentence that explains the problem to the person who wrote the list.
    fn check_peers(&self, own: NodeId, peers: &BTreeMap<NodeId, String>) -> Result<(), String> {
        let _ = (own, peers);
        Ok(())
    }

    /// Returns how this transport parses the addresses of other hosts, so that a membership change with an invalid
    /// address can be refused. The default accepts every address.
    fn address_rule(&self) -> Option<AddressRule> {
        None
    }

    /// Maximum size of one encoded message, in bytes. By default there is no limit.
    fn message_bytes_max(&self) -> u64 {
        u64::MAX
    }

    /// Maximum size of an encoded message that carries a chunk of a snapshot, in bytes, if it is smaller than that of
    /// other messages. The default is [`message_bytes_max`](Self::message_bytes_max).
    fn snapshot_message_bytes_max(&self) -> u64 {
        self.message_bytes_max()
    }

    /// Returns how long other hosts may wait between two attempts to connect to this one. A host that founds a cluster
    /// alone listens for longer than this before it serves, so that it notices an existing cluster. The default is zero.
    fn reconnect_delay_max(&self) -> Duration {
        Duration::ZERO
    }

    /// Takes the host's monitor of its links, before the start. Returns whether this transport will
    /// [report arrivals](LinkMonitor::record_arrival) to it. A transport that wraps another one has to pass this call on.
    ///
    /// The default reports none. A leader then cannot tell a blocked connection from a slow one, and
    /// [gives way](crate::manual::operate::failover#when-entries-do-not-arrive) only if its entries are known to be lost.
    fn monitor_links(&mut self, monitor: LinkMonitor) -> bool {
        let _ = monitor;
        false
    }

    /// Returns a function that adds the figures of this transport to the metrics of its host, for as long as that runs.
    fn metrics(&self) -> Option<MetricSource> {
        None
    }
}

/// Adds the present figures of a transport to the metrics of its host.
pub type MetricSource = Arc<dyn Fn(&mut Metrics) + Send + Sync>;

/// Parses an address. Returns it in a canonical form, which is the same for all spellings of the address. If the
/// address is invalid, returns a sentence that explains the problem to the person who wrote it.
pub type AddressRule = fn(&str) -> Result<String, String>;

/// The sending half of a started transport. It lives on the node's thread. Dropping the last reference stops the
/// transport.
pub trait Outbound {
    /// Sends a message to `envelope.to` if that is possible without waiting. Otherwise drops the message and calls
    /// [`Inbound::unreachable`]. That call may be omitted for a chunk of a snapshot, because its sender expects a reply
    /// and gives up without one. It may also be omitted for a full queue that urgent messages still pass.
    ///
    /// If a message causes the transport to open a connection, it waits for the connection, and is dropped only if the
    /// first attempt fails. It may be the answer to a host to which this one does not connect by itself.
    ///
    /// Returns `false` only if the message certainly does not arrive.
    fn send(&self, envelope: Envelope) -> bool;

    /// Like [`send`](Self::send), for a small message that should not wait behind data: a heartbeat, a vote, a reply or the
    /// confirmation of a read. It may pass all messages of `send`.
    ///
    /// The default calls `send`. With such a transport, a command that takes half an election timeout on the link can cost
    /// the leader its leadership. A transport that wraps another one has to pass this call on.
    fn send_urgent(&self, envelope: Envelope) -> bool {
        self.send(envelope)
    }

    /// Adds an address of a host, and connects before the first message. The address may be outdated, and so may those
    /// of earlier calls. A transport that can verify which host answers tries all of them, latest first. Other
    /// transports use the latest.
    fn set_address(&self, peer: NodeId, address: &str);

    /// Forgets a host: closes its connections and lets it introduce itself again.
    fn forget(&self, peer: NodeId);

    /// Finds out what listens at an address, so that `raftctl add` can refuse a wrong one. The default finds out nothing. A transport
    /// that wraps another one has to pass this call on.
    fn identify(&self, address: &str) -> Probe<AddressOwner> {
        let _ = address;
        Box::pin(async { AddressOwner::Unknown("this transport cannot check addresses".to_owned()) })
    }

    /// Finds out whether large packets reach a host, and delays no message meanwhile. They count as dropped only after `patience`.
    /// The default finds out nothing. A transport that wraps another one has to pass this call on.
    fn probe_large_packets(&self, peer: NodeId, patience: Duration) -> Probe<LargePackets> {
        let _ = (peer, patience);
        Box::pin(async { LargePackets::Unknown })
    }
}

/// The host, as a transport sees it. Any thread may call these methods; none of them blocks for long.
pub trait Inbound: Send + Sync {
    /// Decides whether another host may connect. Pass the [`credentials`](Self::credentials) that the other host has presented, because
    /// they show to which founding its log belongs. On `Ok`, this host has durably recorded the other's directory id if
    /// the other is a member, and the transport replies with this host's [`Hello`]. On `Err`, the transport sends the
    /// reason and closes the connection. May access the disk, once per new peer.
    ///
    /// # Errors
    /// Why the other host may not connect.
    fn admit_with(&self, hello: &Hello, credentials: &MembershipClaims) -> Result<(), Refusal>;

    /// Returns the credentials that this host presents to others, together with its [`Hello`]. They change, so ask again for each
    /// connection.
    fn credentials(&self) -> MembershipClaims;

    /// A peer has admitted this host, and has durably recorded its directory id.
    fn confirmed(&self, by: &Hello);

    /// A peer has refused this host. A transport that keeps trying reports this again only when the reason changes.
    fn refused(&self, by: NodeId, refusal: Refusal);

    /// A peer has refused another attempt for the reason that is known. `by` is zero if the transport knows only the
    /// peer's address. The host [reports](crate::RaftAdmin::conflicts) a refusal for ten seconds after the last attempt. The
    /// default ignores this.
    fn still_refused(&self, by: NodeId, refusal: &Refusal) {
        let _ = (by, refusal);
    }

    /// A message arrived from an admitted host. The receiver drops `credit` once it has processed the message, and the
    /// transport continues to read as credit is returned. It should name the sender's [disk](FlowControlCredit::sent_from).
    fn deliver(&self, envelope: Envelope, credit: FlowControlCredit);

    /// Reports that messages to `peer` are being lost, because there is no connection or its queue is full.
    fn unreachable(&self, peer: NodeId);

    /// Reports that `peer` has moved. This host is connected to it at `address`, which the peer has sent itself. The
    /// peer no longer answers at the addresses in `left`, which came from [`Outbound::set_address`]. The report holds
    /// until the connection ends. The leader then records the new address in the log. The default ignores this.
    fn has_moved(&self, peer: NodeId, address: &str, left: &[String]) {
        let _ = (peer, address, left);
    }

    /// Reports that the process of `peer` has probably ended: it was connected before, and its machine now refuses
    /// connections. Do not call this if the peer is only silent, or if a proxy or firewall may have closed the
    /// connection, because the followers of leaders on that peer start an election at once. Repeat the call after a short
    /// time if a message of that process may still arrive. The default treats this like any other loss of messages.
    fn hung_up(&self, peer: NodeId) {
        self.unreachable(peer);
    }

    /// A client that is not a host of the cluster sends a request. `credit` works as in [`deliver`](Inbound::deliver).
    /// The default refuses every request, so that the client tries another host.
    fn asked(&self, request: ClientRequest, credit: FlowControlCredit) {
        request.refuse(ForwardError::ShuttingDown);
        drop(credit);
    }
}

/// A request from a client that is not a host, and where to send the answers.
pub struct ClientRequest {
    /// The group that the request is for.
    pub group: GroupId,
    /// The request. Its ids are chosen by this client and do not collide with those of other clients.
    pub forward: Forward,
    /// Receives the answers, from any thread and in any number of parts. Must not block.
    pub replies: Arc<dyn Fn(ForwardReply) + Send + Sync>,
}

impl ClientRequest {
    /// Answers all requests with the same error.
    pub fn refuse(self, error: ForwardError) {
        let outcomes = self.forward.requests.iter().map(|_| Err(error)).collect();
        (self.replies)(ForwardReply { id: self.forward.id, first: 0, outcomes });
    }
}

impl fmt::Debug for ClientRequest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ClientRequest")
            .field("group", &self.group)
            .field("forward", &self.forward)
            .finish_non_exhaustive()
    }
}

/// A received message's share of the transport's flow control. It limits how much a sender may send before the receiver
/// has processed it. It also names the disk that has sent the message, so that a transport which wraps another passes that on.
#[derive(Debug, Default)]
pub struct FlowControlCredit {
    _permit: Option<OwnedSemaphorePermit>,
    pub(crate) sender_disk: Option<DirectoryId>,
}

impl FlowControlCredit {
    /// Creates a credit that limits nothing, for a message whose sender needs no limit.
    pub const fn none() -> Self {
        Self { _permit: None, sender_disk: None }
    }

    /// Creates a flow-control credit that returns `permit` to its semaphore when it is dropped.
    pub const fn new(permit: OwnedSemaphorePermit) -> Self {
        Self { _permit: Some(permit), sender_disk: None }
    }

    /// Names the [data directory](Hello::directory) of the connection on which the message has arrived.
    ///
    /// Without this, the message counts for the directory with which its node was last admitted. A transport must then deliver
    /// nothing more from an earlier connection of a node once that has connected with another directory.
    #[must_use]
    pub const fn sent_from(mut self, directory: DirectoryId) -> Self {
        self.sender_disk = Some(directory);
        self
    }
}

/// How a host introduces itself. It is the first message on a connection.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Hello {
    /// The id of the host that introduces itself.
    pub node: NodeId,
    /// The name of the sender's cluster.
    pub cluster: String,
    /// Identifies the founding of that cluster. It changes when a cluster is founded again under the same name, for
    /// example after a restore.
    pub incarnation: ClusterIncarnationId,
    /// The random id of the sender's data directory.
    pub directory: DirectoryId,
    /// The address at which others reach the sender; empty if it does not know.
    pub address: String,
}

/// What a host says about its groups when it connects. Above all, this proves to hosts with an outdated log that the
/// connecting host is a member with its present data directory.
///
/// A host whose disk was replaced is removed from the cluster and added again. Another host that missed this still
/// knows the old directory. It may admit the replaced host if that host's log holds a later configuration than its own,
/// and this configuration names the new directory.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[non_exhaustive]
pub struct MembershipClaims {
    /// For each group, the index of the latest configuration in the host's log, if that configuration names the host's
    /// directory. At most [`GROUPS_MAX`](MembershipClaims::GROUPS_MAX) groups.
    #[serde(default)]
    pub configured: BTreeMap<GroupId, LogIndex>,
    /// The incarnation of the host's cluster, if the host has learned it since it was started. Otherwise its [`Hello`]
    /// contains it.
    #[serde(default, skip_serializing_if = "ClusterIncarnationId::is_unknown")]
    pub incarnation: ClusterIncarnationId,
    /// The groups that the host waits to be added to: it has joined them, and has nothing of their logs yet. At most
    /// [`GROUPS_MAX`](MembershipClaims::GROUPS_MAX) groups. Once it is admitted, each of its members says so itself.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub joining: BTreeSet<GroupId>,
    /// The [labels](crate::HostBuilder::label) of the host. They do not prove that it is a member.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub labels: BTreeMap<String, String>,
    /// The program that runs the host.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub program: Option<ProgramInfo>,
    /// The founding of the host's cluster. A host that names none is [too old](Refusal::TooOld).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) ancestry: Option<FoundingWithPeers>,
    /// Whether the host reads the carrier of messages. A host that does not is [too old](Refusal::TooOld). Always send this, because
    /// 0.1.6 skips its checks of foundings for a peer without it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) carrier: bool,
    /// The hash of the host's executable, unless the host cannot read that file.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) executable: Option<crate::executable::Executable>,
}

impl MembershipClaims {
    /// Maximum number of groups in the credentials, so that a handshake stays small.
    pub const GROUPS_MAX: usize = 32;

    /// Returns whether there are no credentials.
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}

/// What a host says about the program that runs it. It is meant for operators, and decides nothing.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ProgramInfo {
    /// The [version](crate::HostBuilder::program_version) of the program.
    pub version: String,
    /// Where the program [serves HTTP](crate::HostBuilder::http_url).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub http_url: Option<String>,
}

/// Tells clusters with the same name apart. A hash of the first members, equal on all of them, or a random number if
/// the cluster was restored or recovered. Zero stands for a host that is joining and does not know the value yet; every
/// host admits it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default, Serialize, Deserialize)]
#[serde(transparent)]
pub struct ClusterIncarnationId(pub u64);

impl ClusterIncarnationId {
    fn is_unknown(&self) -> bool {
        self.0 == 0
    }
}

/// Why a host refuses another one.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[non_exhaustive]
pub enum Refusal {
    /// The other host belongs to another cluster.
    #[error(
        "the node that refuses belongs to cluster {ours:?}, the other one does not; correct the name of the cluster or the addresses of the peers"
    )]
    Cluster {
        /// The name of the refusing host's cluster.
        ours: String,
    },
    /// The cluster has the same name, but was founded at another time, or was restored or recovered since.
    #[error(
        "the two nodes belong to different clusters of the same name. If the cluster was founded again, restored from a backup \
         or recovered, one of the two has the data from before that: let that one join with an empty directory, and add it. Leave the \
         directory of the other one as it is. If the cluster is new, start all its first members with the same list of \
         members, the same lease reads and empty directories"
    )]
    Incarnation,
    /// The message was addressed to another node.
    #[error(
        "node {ours} listens at this address, not the node that was meant; correct the addresses of the peers, or the number \
         that one of the nodes was started with"
    )]
    Target {
        /// The id of the host that refuses the connection.
        ours: NodeId,
    },
    /// The other host has the same id as this one, or an invalid id.
    #[error("both nodes are started as node {node}; each needs a number of its own")]
    Identity {
        /// The id that both hosts use, or that is invalid.
        node: NodeId,
    },
    /// This id was seen before with another data directory, so its disk was wiped or replaced.
    #[error(
        "node {node} has another data directory than the one it was known with ({known}). If a second process runs as node \
         {node}, stop it. If the disk of node {node} was wiped or replaced, remove it from the cluster, let it join with an \
         empty directory, and add it again. If the whole cluster is new, the node that refuses has kept an old \
         directory: empty that one"
    )]
    Wiped {
        /// The host whose directory has changed.
        node: NodeId,
        /// The id of the data directory that the host had before.
        known: DirectoryId,
    },
    /// The host cannot record another peer now, because it has too many or its disk does not respond. Try again later.
    #[error("the node that refuses cannot record another peer at the moment; its log says why")]
    Busy,
    /// The host already serves its maximum number of clients.
    #[error("this node serves as many clients as it may (client_connections_max); try another one")]
    Crowded,
    /// The host accepts only connections with TLS.
    #[error("the node that refuses accepts only connections with TLS; start the other side with a certificate")]
    Unencrypted,
    /// The certificate of the other side is not that of the node or client that it claims to be.
    #[error("the certificate of the refused side is for {names}, not for {claimed}; give it a certificate of its own")]
    Certificate {
        /// The names in the certificate.
        names: String,
        /// The name that the certificate should contain.
        claimed: String,
    },
    /// The two builds have no protocol version in common.
    #[error(
        "the builds of the two nodes have no version of the protocol in common: the one that refuses speaks up to {ours}; update the older one"
    )]
    Version {
        /// The newest version the refusing host speaks.
        ours: u8,
    },
    /// The other host presents no credentials from which this one could tell whose messages count.
    #[error(
        "the refused node runs a release of raft-actor that is too old, or its transport passes on no credentials. Upgrade all nodes \
         to 0.1.6 first, or stop all nodes and start them with the new release. A transport of your own must pass \
         Inbound::credentials() to the peer's admit_with, already with 0.1.6"
    )]
    TooOld,
}

impl Refusal {
    /// Returns what the text advises, if a program may have an option for that.
    #[doc(hidden)]
    pub fn remedy(&self) -> Option<Remedy> {
        match self {
            Self::Cluster { .. } => Some(Remedy::CorrectClusterName),
            Self::Incarnation | Self::Wiped { .. } => Some(Remedy::Join),
            Self::Target { .. } | Self::Identity { .. } => Some(Remedy::CorrectId),
            Self::Unencrypted => Some(Remedy::UseCertificate),
            Self::Busy | Self::Crowded | Self::Certificate { .. } | Self::Version { .. } | Self::TooOld => None,
        }
    }
}
