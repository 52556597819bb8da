//! The limits of the TCP transport.

use std::time::Duration;

/// Limits of a [`Tcp`](super::Tcp) transport. The defaults suit a cluster in one data centre. Pass them to
/// `Tcp::bind(..)?.options(..)`.
///
/// On a slow network, raise `connect_timeout`, `handshake_timeout` and `handshakes_max`. To save memory when a peer is slow,
/// lower `queue_bytes_max` and `queue_messages_max`. For larger commands, raise `frame_bytes_max` on all nodes and clients.
///
/// With serde, the options can be part of your own configuration file. A missing field gets its default, and an unknown field is
/// an error. Write a `Duration` as a string with a unit, for example `stall_timeout = "3s"`.
#[derive(Debug, Clone, serde::Serialize, serde::Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct TcpOptions {
    /// Maximum size of a frame in either direction. A longer frame closes its connection before any memory is allocated
    /// for it. The value must be the same on all hosts. Default: 32 MiB.
    pub frame_bytes_max: u32,
    /// Maximum number of encoded bytes that wait for one peer. Further messages are dropped. A single message is always
    /// accepted if nothing waits. Default: 32 MiB.
    pub queue_bytes_max: usize,
    /// Maximum number of encoded bytes of snapshots that wait for one peer. They have their own connection, and the
    /// senders' windows normally keep them below this limit. Default: 8 MiB.
    pub bulk_queue_bytes_max: usize,
    /// How long a connection for snapshots stays open without one to send. Default: 10 s.
    #[serde(with = "humantime_serde")]
    pub bulk_idle_timeout: Duration,
    /// Maximum number of messages that wait for one peer. Default: 65 536.
    pub queue_messages_max: usize,
    /// Maximum number of bytes from one peer that the host has not processed yet. Beyond this limit, the connection is
    /// not read, and TCP slows the sender down. The value is small because the host's thread processes all waiting
    /// messages before it checks its timers. Default: 4 MiB.
    pub credit_bytes: u32,
    /// How long a peer may take to introduce itself, or to answer an introduction. Default: 5 s.
    #[serde(with = "humantime_serde")]
    pub handshake_timeout: Duration,
    /// Maximum number of incoming connections whose handshake is not complete. A further one closes the oldest, so a
    /// quick peer gets through even during a flood of silent connections. Default: 64.
    pub handshakes_max: usize,
    /// Maximum number of accepted incoming connections, and of peers to remember. As many connections for
    /// urgent messages are accepted in addition. Default: 256.
    pub connections_max: usize,
    /// Maximum number of connections of clients that run no node. Further ones are refused with a reason. Default:
    /// 1024.
    pub client_connections_max: usize,
    /// Maximum number of bytes of answers that wait for one client. All clients together get four times as much. Reads
    /// whose answers find no room wait for it. Responses to commands cannot wait, and may take four times these limits.
    /// A single answer is always accepted if nothing waits. Default: 16 MiB.
    pub client_queue_bytes_max: usize,
    /// How long a connection may take to open. Default: 2 s.
    #[serde(with = "humantime_serde")]
    pub connect_timeout: Duration,
    /// Delay before the second attempt to connect. It doubles with each further attempt. Default: 20 ms.
    #[serde(with = "humantime_serde")]
    pub reconnect_delay_min: Duration,
    /// Maximum delay between attempts to connect. Default: 1 s.
    #[serde(with = "humantime_serde")]
    pub reconnect_delay_max: Duration,
    /// How long a connection may make no progress, although there is data to send, before it is closed. Then the other
    /// end is stuck, or the network loses all packets. Default: 10 s.
    ///
    /// With the default, a connection to a peer whose machine gives no sign of life is replaced earlier: after three election
    /// timeouts, but at least 4 s. Any other value holds as it is.
    #[serde(with = "humantime_serde")]
    pub stall_timeout: Duration,
}

impl Default for TcpOptions {
    fn default() -> Self {
        Self {
            frame_bytes_max: 32 << 20,
            queue_bytes_max: 32 << 20,
            bulk_queue_bytes_max: 8 << 20,
            bulk_idle_timeout: Duration::from_secs(10),
            queue_messages_max: 1 << 16,
            credit_bytes: 4 << 20,
            handshake_timeout: Duration::from_secs(5),
            handshakes_max: 64,
            connections_max: 256,
            client_connections_max: 1024,
            client_queue_bytes_max: 16 << 20,
            connect_timeout: Duration::from_secs(2),
            reconnect_delay_min: Duration::from_millis(20),
            reconnect_delay_max: Duration::from_secs(1),
            stall_timeout: Duration::from_secs(10),
        }
    }
}

impl TcpOptions {
    /// Returns how long a peer may give no sign of life, if its host would wait for `wanted`. A chosen `stall_timeout` prevails.
    pub(super) fn dead_after(&self, wanted: Duration) -> Duration {
        if self.stall_timeout == Self::default().stall_timeout {
            wanted.max(super::socket::DEAD_AFTER_MIN).min(self.stall_timeout)
        } else {
            self.stall_timeout
        }
    }
}

#[cfg(test)]
mod tests {
    use raft_actor::{QueueLimits, Settings};
    use serde::de::value::{Error, MapDeserializer};
    use serde::de::{DeserializeOwned, IntoDeserializer};

    use super::*;
    use crate::ClientOptions;

    fn read<T: DeserializeOwned>(name: &'static str, value: impl IntoDeserializer<'static>) -> Result<T, Error> {
        T::deserialize(MapDeserializer::new([(name, value)].into_iter()))
    }

    #[test]
    fn settings_are_read_with_defaults_and_units() -> Result<(), Error> {
        assert_eq!(read::<TcpOptions>("stall_timeout", "3s")?.stall_timeout, Duration::from_secs(3));
        assert_eq!(read::<ClientOptions>("patience", "20ms")?.patience, Duration::from_millis(20));
        assert_eq!(read::<QueueLimits>("bytes_max", 9)?, QueueLimits { bytes_max: 9, ..QueueLimits::default() });
        assert_eq!(read::<Settings>("heartbeat_ms", 9)?, Settings { heartbeat_ms: 9, ..Settings::default() });
        assert!(read::<Settings>("heartbeat", 9).is_err(), "a mistyped name is not ignored");
        Ok(())
    }

    #[test]
    fn election_timeout_shortens_only_the_default_stall_timeout() {
        let seconds = Duration::from_secs;
        let default = TcpOptions::default();
        assert_eq!([1, 6, 60].map(|wanted| default.dead_after(seconds(wanted))), [4, 6, 10].map(seconds));
        for chosen in [2, 8, 60] {
            let options = TcpOptions { stall_timeout: seconds(chosen), ..TcpOptions::default() };
            assert_eq!(options.dead_after(seconds(6)), seconds(chosen));
        }
    }
}
