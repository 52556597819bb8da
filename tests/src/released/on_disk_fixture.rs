//! A state machine on disk, on [three hosts](super::three_hosts). The scenario keeps the answers of a cluster under the number of its
//! first disk.

use std::collections::BTreeMap;

use raft_actor::{HostBuilder, RaftHandle};

use super::three_hosts::{Ending, ThreeHosts, reader_of};
use super::{ClientView, Disks};
use crate::register::DiskRegister;

async fn start(cluster: &ThreeHosts, builder: impl Fn(u64) -> HostBuilder) -> Vec<RaftHandle<DiskRegister>> {
    ThreeHosts::start(|host| {
        let builder = builder(host);
        // A disk has one process at a time, so the log and the state machine have to share it.
        let process = cluster.disks[&host].process();
        (builder.disk(process.clone()), DiskRegister::open(process))
    })
    .await
}

pub(super) async fn write() -> (Disks, BTreeMap<u64, ClientView>) {
    let mut disks = Disks::new();
    let mut views = BTreeMap::new();
    for ending in Ending::BOTH {
        let cluster = ThreeHosts::empty();
        let nodes = start(&cluster, |host| cluster.mixed_writer(host)).await;
        let mut view = ClientView::default();
        view.write(&nodes[1], 12).await;
        nodes[1].snapshot().await.expect("there is space");
        view.write(&nodes[0], 12).await;
        cluster.end(ending, nodes.iter().map(RaftHandle::shutdown)).await;
        cluster.add_to(&mut disks, ending);
        views.insert(ending.disk_of(1), view);
    }
    (disks, views)
}

/// Opens both clusters of [`Scenario::OnDisk`](super::Scenario::OnDisk) with the executable that they allow.
///
/// # Panics
/// If a value or a response has changed, or a request fails.
pub async fn continue_on_disk(disks: &Disks, views: &BTreeMap<u64, ClientView>) {
    for ending in Ending::BOTH {
        let cluster = ThreeHosts::copy_of(disks, ending);
        let reader = reader_of(disks.values());
        let nodes = start(&cluster, |host| cluster.builder(host, reader)).await;
        let mut view = views[&ending.disk_of(1)].clone();
        for node in &nodes {
            view.check(node).await;
        }
        view.retry_commands(&nodes[2]).await;
        view.write(&nodes[2], 4).await;
        for node in &nodes {
            view.check(node).await;
        }
        futures_util::future::join_all(nodes.iter().map(RaftHandle::shutdown)).await;
    }
}
