//! The counters of the transport.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use raft_actor::transport::Refusal;

use super::handshake::ConnectionKind;

/// The values that [`TcpCounters`] counts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
pub enum TcpCounterKind {
    /// Messages received and passed to the host.
    MessagesIn,
    /// Bytes of frames received.
    BytesIn,
    /// Messages added to the queue for a peer.
    MessagesOut,
    /// Bytes for peers that the kernel has accepted.
    BytesOut,
    /// Outgoing connections established, except those for snapshots.
    Connected,
    /// Failed attempts to connect, including those for snapshots.
    ConnectFailed,
    /// Attempts to connect that a peer refused.
    ConnectRefused,
    /// Established outgoing connections that broke.
    Disconnected,
    /// Messages dropped because there was no connection to the receiver.
    DroppedUnconnected,
    /// Messages dropped because the queue for the receiver was full.
    DroppedQueueFull,
    /// Messages dropped because they were too large or could not be encoded.
    DroppedUnsendable,
    /// Incoming connections accepted.
    Accepted,
    /// Incoming connections with a successful handshake.
    Admitted,
    /// Failures to accept a connection, for example because there were no file descriptors left.
    AcceptFailed,
    /// Incoming connections closed: the handshake was not complete within the timeout.
    HandshakeTimedOut,
    /// Incoming connections closed: too many others were waiting for their handshake.
    HandshakeCrowdedOut,
    /// Incoming connections closed: the other end closed them before the handshake was complete.
    HandshakeCutOff,
    /// Incoming connections closed: they began with something else than a handshake.
    NotAHandshake,
    /// Incoming connections refused: the peer belongs to another cluster.
    RefusedCluster,
    /// Incoming connections refused: the cluster has the same name, but was founded with other members.
    RefusedIncarnation,
    /// Incoming connections refused: the peer was looking for another node.
    RefusedTarget,
    /// Incoming connections refused: the peer uses the id of this host, or an invalid id.
    RefusedIdentity,
    /// Incoming connections refused: the disk of the peer was wiped.
    RefusedWiped,
    /// Incoming connections refused: the host cannot record another peer.
    RefusedBusy,
    /// Incoming connections refused: there is no common version.
    RefusedVersion,
    /// Incoming connections refused for a reason that this build of the transport does not know.
    RefusedOther,
    /// Incoming connections closed: too many peers were connected already.
    ClosedTooMany,
    /// Incoming connections closed: the same peer opened a newer one.
    ClosedReplaced,
    /// Incoming connections closed: a frame was longer than allowed.
    ClosedFrameTooLarge,
    /// Incoming connections closed: a frame was damaged, or had another version.
    ClosedFrameBroken,
    /// Incoming connections closed: a message had a wrong sender or receiver.
    ClosedMisaddressed,
    /// Incoming connections that broke or were closed by the peer.
    ClosedByPeer,
    /// Messages ignored because this build does not know their kind.
    IgnoredUnknownKind,
    /// Messages ignored because their content is invalid.
    IgnoredMalformed,
    /// Bytes of frames received on connections for snapshots. [`BytesIn`](Self::BytesIn) includes them.
    BulkBytesIn,
    /// Bytes that the kernel has accepted on connections for snapshots. [`BytesOut`](Self::BytesOut) includes them.
    BulkBytesOut,
    /// Outgoing connections for snapshots established. [`Connected`](Self::Connected) does not include them.
    BulkConnected,
    /// Established outgoing connections for snapshots that broke.
    BulkDisconnected,
    /// Outgoing connections for snapshots closed because there was nothing left to send.
    BulkClosedIdle,
    /// Parts of snapshots dropped for any reason. Each is also counted by the counter for its reason.
    BulkDropped,
    /// Clients accepted that run no node.
    ClientsAdmitted,
    /// Clients refused because the maximum number was connected already.
    RefusedCrowded,
    /// Connections of clients closed because they did not read their answers.
    ClosedSlowClient,
    /// Connections of clients closed because they sent messages that only hosts may send.
    ClosedPresumptuous,
    /// Connections in either direction that failed because the certificate of one side had expired or was not valid yet.
    TlsExpired,
    /// Connections in either direction that failed because one side did not know the CA of the other one.
    TlsForeignCa,
    /// Connections in either direction that failed because a certificate named another node, client or cluster.
    TlsWrongName,
    /// Incoming connections refused: they were not encrypted, and this host accepts only encrypted ones.
    TlsMissing,
    /// Incoming connections closed: they began with TLS, which this host does not use.
    /// [`NotAHandshake`](Self::NotAHandshake) includes them.
    TlsUnexpected,
    /// Connections in either direction that failed because of TLS for another reason.
    TlsFailed,
}

impl TcpCounterKind {
    /// The first 44 counters, in the order of declaration. Counters that a later version added are missing here,
    /// because a longer array would have another type. [`TcpCounters::iter`] has all.
    pub const ALL: [Self; 44] = match Self::EVERY.first_chunk() {
        Some(first) => *first,
        None => unreachable!(),
    };

    /// All counters, in the order of declaration.
    const EVERY: [Self; 50] = [
        Self::MessagesIn,
        Self::BytesIn,
        Self::MessagesOut,
        Self::BytesOut,
        Self::Connected,
        Self::ConnectFailed,
        Self::ConnectRefused,
        Self::Disconnected,
        Self::DroppedUnconnected,
        Self::DroppedQueueFull,
        Self::DroppedUnsendable,
        Self::Accepted,
        Self::Admitted,
        Self::AcceptFailed,
        Self::HandshakeTimedOut,
        Self::HandshakeCrowdedOut,
        Self::HandshakeCutOff,
        Self::NotAHandshake,
        Self::RefusedCluster,
        Self::RefusedIncarnation,
        Self::RefusedTarget,
        Self::RefusedIdentity,
        Self::RefusedWiped,
        Self::RefusedBusy,
        Self::RefusedVersion,
        Self::RefusedOther,
        Self::ClosedTooMany,
        Self::ClosedReplaced,
        Self::ClosedFrameTooLarge,
        Self::ClosedFrameBroken,
        Self::ClosedMisaddressed,
        Self::ClosedByPeer,
        Self::IgnoredUnknownKind,
        Self::IgnoredMalformed,
        Self::BulkBytesIn,
        Self::BulkBytesOut,
        Self::BulkConnected,
        Self::BulkDisconnected,
        Self::BulkClosedIdle,
        Self::BulkDropped,
        Self::ClientsAdmitted,
        Self::RefusedCrowded,
        Self::ClosedSlowClient,
        Self::ClosedPresumptuous,
        Self::TlsExpired,
        Self::TlsForeignCa,
        Self::TlsWrongName,
        Self::TlsMissing,
        Self::TlsUnexpected,
        Self::TlsFailed,
    ];

    /// Returns the counter for a refusal.
    pub(super) fn of_refusal(refusal: &Refusal) -> Self {
        match refusal {
            Refusal::Cluster { .. } => Self::RefusedCluster,
            Refusal::Incarnation => Self::RefusedIncarnation,
            Refusal::Target { .. } => Self::RefusedTarget,
            Refusal::Identity { .. } => Self::RefusedIdentity,
            Refusal::Wiped { .. } => Self::RefusedWiped,
            Refusal::Busy => Self::RefusedBusy,
            Refusal::Crowded => Self::RefusedCrowded,
            Refusal::Version { .. } | Refusal::TooOld => Self::RefusedVersion,
            Refusal::Unencrypted => Self::TlsMissing,
            Refusal::Certificate { .. } => Self::TlsWrongName,
            // Refusals come from the host, which may be newer than this crate.
            _ => Self::RefusedOther,
        }
    }
}

/// The counters of a transport since it was created. Any thread can read them.
#[derive(Debug)]
pub struct TcpCounters {
    values: [AtomicU64; TcpCounterKind::EVERY.len()],
    queue_bytes_peak: AtomicU64,
    bulk_queue_bytes_peak: AtomicU64,
    /// Number of accepted connections that are open and not encrypted.
    unencrypted: AtomicU64,
}

/// Counts a connection that is not encrypted, as long as this value exists.
#[derive(Debug)]
pub(super) struct UnencryptedCountGuard(Arc<TcpCounters>);

impl Drop for UnencryptedCountGuard {
    fn drop(&mut self) {
        self.0.unencrypted.fetch_sub(1, Ordering::Relaxed);
    }
}

impl TcpCounters {
    pub(super) fn new() -> Self {
        Self {
            values: [const { AtomicU64::new(0) }; TcpCounterKind::EVERY.len()],
            queue_bytes_peak: AtomicU64::new(0),
            bulk_queue_bytes_peak: AtomicU64::new(0),
            unencrypted: AtomicU64::new(0),
        }
    }

    /// Returns how many accepted connections of nodes and clients are open and not encrypted.
    ///
    /// Before a cluster begins to refuse such connections, this value should be 0 on all of its nodes.
    pub fn unencrypted(&self) -> u64 {
        self.unencrypted.load(Ordering::Relaxed)
    }

    pub(super) fn count_unencrypted(self: &Arc<Self>) -> UnencryptedCountGuard {
        self.unencrypted.fetch_add(1, Ordering::Relaxed);
        UnencryptedCountGuard(Arc::clone(self))
    }

    /// Returns the highest number of encoded bytes that waited for one peer at a time, including those being written.
    ///
    /// It never exceeds [`queue_bytes_max`](super::TcpOptions::queue_bytes_max), except for a single message.
    pub fn queue_bytes_peak(&self) -> u64 {
        self.queue_bytes_peak.load(Ordering::Relaxed)
    }

    /// Returns the same peak for the connections that carry snapshots.
    ///
    /// It never exceeds [`bulk_queue_bytes_max`](super::TcpOptions::bulk_queue_bytes_max), except for a single message.
    pub fn bulk_queue_bytes_peak(&self) -> u64 {
        self.bulk_queue_bytes_peak.load(Ordering::Relaxed)
    }

    pub(super) fn record_queue_size(&self, lane: ConnectionKind, bytes: usize) {
        let peak = match lane {
            ConnectionKind::Raft | ConnectionKind::Urgent => &self.queue_bytes_peak,
            ConnectionKind::Bulk => &self.bulk_queue_bytes_peak,
        };
        peak.fetch_max(bytes as u64, Ordering::Relaxed);
    }

    /// Returns the value of a counter.
    pub fn get(&self, count: TcpCounterKind) -> u64 {
        self.values[count as usize].load(Ordering::Relaxed)
    }

    /// Returns all counters with their values, for metrics.
    pub fn iter(&self) -> impl Iterator<Item = (TcpCounterKind, u64)> {
        TcpCounterKind::EVERY.into_iter().map(|count| (count, self.get(count)))
    }

    pub(super) fn add(&self, count: TcpCounterKind, amount: usize) {
        self.values[count as usize].fetch_add(amount as u64, Ordering::Relaxed);
    }

    pub(super) fn increment(&self, count: TcpCounterKind) {
        self.add(count, 1);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_counter_has_its_own_index() {
        for (place, count) in TcpCounterKind::EVERY.into_iter().enumerate() {
            assert_eq!(count as usize, place, "{count:?}");
        }
    }
}
