//! Hosts that replicate a sum, which reveals how often a command was applied.

use std::collections::BTreeMap;

use raft_actor::consensus::Settings;
use raft_actor::transport::Transport;
use raft_actor::{HostBuilder, RaftHost};
use raft_transport::Tcp;

/// Binds the ports of hosts 1 to 3. Returns their transports and addresses.
pub(crate) fn bind_three() -> (BTreeMap<u64, Tcp>, BTreeMap<u64, String>) {
    let transports: BTreeMap<u64, Tcp> = (1..=3).map(|id| (id, Tcp::bind("127.0.0.1:0").unwrap())).collect();
    let addresses = transports.iter().map(|(id, tcp)| (*id, tcp.address())).collect();
    (transports, addresses)
}

pub(crate) fn host_builder(id: u64, tcp: Tcp) -> HostBuilder {
    let settings = Settings { election_timeout_ms_min: 500, heartbeat_ms: 50, ..Settings::default() };
    RaftHost::builder().node(id).cluster("sum").transport(tcp).settings(settings)
}
