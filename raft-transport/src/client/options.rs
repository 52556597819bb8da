//! The limits of a remote client.

use std::time::Duration;

use raft_actor::GroupId;
use raft_actor::internal::remote;

/// Limits of a [`RemoteClient`](super::RemoteClient). The defaults suit a cluster in one data centre. Pass them to
/// `RemoteClient::connect_with`, or to `RemoteClient::builder(..).options(..)`.
///
/// On a slow network, raise `connect_timeout` and `handshake_timeout`. If the leader is often slow, raise `patience`. To save
/// memory, lower `requests_max` and `bytes_max`.
///
/// With serde, the options can be part of your own configuration file. A missing field gets its default, and an unknown field is
/// an error. Write a `Duration` as a string with a unit, for example `stall_timeout = "3s"`.
#[derive(Debug, Clone, serde::Serialize, serde::Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct ClientOptions {
    /// How long a request may take, including all attempts. Default: 5 s.
    #[serde(with = "humantime_serde")]
    pub timeout: Duration,
    /// The Raft group that gets the requests. Default: the first group, which is the only one in most clusters.
    pub group: GroupId,
    /// Maximum number of requests in progress. Further ones fail with `Overloaded`. Default: 65 536.
    pub requests_max: usize,
    /// Maximum total size of the requests in progress. Default: 64 MiB.
    pub bytes_max: usize,
    /// Maximum size of a frame in either direction. Use the same value as on the hosts. Default: 32 MiB.
    pub frame_bytes_max: u32,
    /// How long a connection may take to open. Default: 1 s.
    #[serde(with = "humantime_serde")]
    pub connect_timeout: Duration,
    /// How long a node may take to answer the client's first message on a connection. Default: 2 s.
    #[serde(with = "humantime_serde")]
    pub handshake_timeout: Duration,
    /// Delay before the second attempt, when connecting fails or a node returns a request unprocessed. It doubles with
    /// each further attempt. Default: 20 ms.
    #[serde(with = "humantime_serde")]
    pub retry_delay_min: Duration,
    /// Maximum delay between attempts. Half of each delay is random. Default: 500 ms.
    #[serde(with = "humantime_serde")]
    pub retry_delay_max: Duration,
    /// How long the client waits for any answer from a node before it changes to another one. The wait goes on when
    /// requests time out, so it may be longer than `timeout`. The time doubles with each change until a node answers, up
    /// to the timeout of the waiting requests. Commands are repeated only within their session. Default: 1 s.
    #[serde(with = "humantime_serde")]
    pub patience: Duration,
    /// How long a connection may make no progress, although there is data to send, before it is closed. Default: 5 s.
    #[serde(with = "humantime_serde")]
    pub stall_timeout: Duration,
}

impl Default for ClientOptions {
    fn default() -> Self {
        Self {
            timeout: Duration::from_secs(5),
            group: remote::GROUP,
            requests_max: 65_536,
            bytes_max: 64 << 20,
            frame_bytes_max: 32 << 20,
            connect_timeout: Duration::from_secs(1),
            handshake_timeout: Duration::from_secs(2),
            retry_delay_min: Duration::from_millis(20),
            retry_delay_max: Duration::from_millis(500),
            patience: Duration::from_secs(1),
            stall_timeout: Duration::from_secs(5),
        }
    }
}
