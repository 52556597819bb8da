//! What a transport finds out on a connection of its own.

use raft_actor_core::NodeId;

/// The result of a probe, which runs on the transport's thread.
pub type Probe<T> = std::pin::Pin<Box<dyn Future<Output = T>>>;

/// What [listens at an address](super::Outbound::identify).
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum AddressOwner {
    /// This node of the same cluster.
    Node(NodeId),
    /// A node of the cluster with this name.
    OtherCluster(String),
    /// A server of another protocol, such as HTTP.
    OtherProtocol,
    /// The transport has found out nothing, for this reason.
    Unknown(String),
}

/// Whether [large packets reach a peer](super::Outbound::probe_large_packets).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum LargePackets {
    /// They arrive.
    Pass,
    /// They do not arrive, although small ones do, as behind a wrong MTU.
    Dropped,
    /// Small ones do not arrive either, or the transport cannot tell.
    Unknown,
}
