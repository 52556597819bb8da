use raft_actor::prelude::*;

const HOSTS: [(u64, &str); 3] = [(1, "10.0.0.1:7101"), (2, "10.0.0.2:7101"), (3, "10.0.0.3:7101")];

/// Set `init` on one host, and only at its first start.
async fn start_host(id: u64, init: bool) -> Result<RaftHost, Box<dyn std::error::Error>> {
    let host = RaftHost::builder().node(id).cluster("tenants").data_dir("/var/lib/tenants").supervised();
    let host = host.transport(raft_transport::Tcp::bind("0.0.0.0:7101")?).peers(HOSTS).join();
    let host = if init { host.found() } else { host };
    Ok(host.start_host().await?)
}

async fn start_group<S: StateMachine>(host: &RaftHost, group: GroupId, machine: S) -> Result<RaftHandle<S>, GroupError> {
    host.open_or_create_group(group, machine, GroupOptions::default().founders(HOSTS)).await
}
