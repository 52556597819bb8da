//! The first frame that a joining host sends. It carries the host's labels, which are stored nowhere.

use std::net::SocketAddr;

use raft_actor::internal::sim_disk::SimDisk;
use raft_actor::{HostBuilder, RaftHandle, RaftHost};
use raft_transport::Tcp;
use tokio::io::AsyncReadExt;
use tokio::net::TcpListener;

use super::data_dir_contents::DATA;
use crate::register::Register;

/// The labels of the host that greets, which is node 2.
pub const LABELS: [(&str, &str); 2] = [("rack", "7"), ("zone", "b")];
/// Nothing can listen at this address, so a recorded greeting leads no host to another program.
const ANY_PORT: &str = "127.0.0.1:0";

fn host_builder(node: u64, tcp: Tcp, founder: SocketAddr) -> HostBuilder {
    let builder = RaftHost::builder().node(node).cluster("released").disk(SimDisk::new(node).process()).data_dir(DATA);
    builder.transport(tcp).peers([(1, founder.to_string())]).found_if_empty()
}

/// Returns the frame with which node 2 greets node 1, with its length field.
///
/// # Panics
/// If the host does not start, or there are no free ports.
pub async fn greeting() -> Vec<u8> {
    let listener = TcpListener::bind(ANY_PORT).await.expect("a port is free");
    let tcp = Tcp::bind(ANY_PORT).expect("a port is free").advertise(ANY_PORT);
    let builder = host_builder(2, tcp, listener.local_addr().expect("it listens")).join();
    let builder = LABELS.into_iter().fold(builder, |builder, (name, value)| builder.label(name, value));
    let raft = builder.start(Register::default()).await.expect("the host starts");
    let (mut connection, _) = listener.accept().await.expect("the host connects");
    let length = connection.read_u32().await.expect("the host greets");
    let mut frame = vec![0; length as usize];
    connection.read_exact(&mut frame).await.expect("the host greets");
    raft.shutdown().await;
    [&length.to_be_bytes()[..], &frame].concat()
}

/// Starts the host that a [`greeting`] is meant for. Returns its handle and its address.
///
/// # Panics
/// If the host does not start, or there is no free port.
pub async fn greeted_host() -> (RaftHandle<Register>, SocketAddr) {
    let tcp = Tcp::bind(ANY_PORT).expect("a port is free");
    let address = tcp.local_addr();
    (host_builder(1, tcp, address).start(Register::default()).await.expect("the host starts"), address)
}
