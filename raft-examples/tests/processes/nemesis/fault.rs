//! The kinds of faults.

/// A kind of fault.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Fault {
    /// One or two nodes are isolated from the others.
    Halves,
    /// The connections of one node work in one direction only: it cannot send to the others, or it cannot receive from
    /// them.
    OneWay,
    /// Two pairs of nodes cannot reach each other. The fifth node can reach all.
    Bridge,
    /// The leader is isolated from all others.
    LostLeader,
    /// Connections are continually reset, and closed in the middle of frames.
    Resets,
    /// Connections have a high latency or a low bandwidth.
    BadLines,
    /// A process is paused with SIGSTOP, and continues later as if nothing had happened.
    Pause,
    /// One node is killed with `kill -9`.
    Kill,
    /// All nodes are killed with `kill -9`.
    KillAll,
    /// One node is stopped with SIGTERM.
    Terminate,
    /// Every write to a file fails, as on a full disk.
    #[cfg_attr(not(target_os = "linux"), expect(dead_code, reason = "needs the limits of another process"))]
    WriteFails,
    /// A node is killed with `kill -9`, and an incomplete write follows the end of its log.
    TornTail,
    /// A node is killed with `kill -9`, and a bit of its log is flipped. Later the bit is restored.
    Damage,
    /// A node is killed with `kill -9`, and its directory is removed. Later the directory is restored.
    Wipe,
}

impl Fault {
    /// All kinds that this system supports.
    pub(super) const ALL: &[Self] = &[
        Self::Halves,
        Self::OneWay,
        Self::Bridge,
        Self::LostLeader,
        Self::Resets,
        Self::BadLines,
        Self::Pause,
        Self::Kill,
        Self::KillAll,
        Self::Terminate,
        #[cfg(target_os = "linux")]
        Self::WriteFails,
        Self::TornTail,
        Self::Damage,
        Self::Wipe,
    ];

    /// The faults of the connections between nodes.
    pub(super) const NETWORK_FAULTS: [Self; 6] =
        [Self::Halves, Self::OneWay, Self::Bridge, Self::LostLeader, Self::Resets, Self::BadLines];

    /// The faults of processes that can happen during a fault of the connections. The other faults wait until new
    /// writes are committed, which may be impossible without these connections.
    pub(super) const COMBINABLE: [Self; 3] = [Self::Pause, Self::Kill, Self::KillAll];
}
