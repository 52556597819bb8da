//! Three hosts of entities with messages on their way, and their backup.
//!
//! Two depots in different shards pass parcels back and forth until one of them is opened, which only the check does. So
//! the parcels are on their way in the snapshots, in the logs and in the backup, however fast the machine is. Released
//! builds have written data with these types and calls, so they must never change.

use std::path::Path;
use std::time::SystemTime;

use actix::Message;
use futures_util::future::join_all;
use futures_util::{TryStreamExt, stream};
use raft_actor::internal::sim_disk::SimDisk;
use raft_actor::transport::LocalNetwork;
use raft_actor_entities::prelude::*;
use raft_actor_entities::{EntityHost, EntityRef, shard_of};
use serde::{Deserialize, Serialize};

use super::Disks;
use super::client_answers::WAIT_MAX;
use super::disk_archive::write_file;
use super::shared_groups_fixture::{HOSTS, host_builder};

const SHARDS: u32 = 2;
const BACKUP_FILE: &str = "/backups/entities";

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
struct Depot {
    is_open: bool,
    sent: Vec<u32>,
    received: Vec<u32>,
}

#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "()")]
enum Order {
    Send(u32),
    Pass(u32),
    Open,
}

/// Returns the parcels that a depot has sent, and those that it has received.
#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "(Vec<u32>, Vec<u32>)")]
struct Parcels;

impl Update<Order> for Depot {
    fn update(&mut self, order: Order, ctx: &mut ApplyContext<'_>) {
        let other = key_in(1 - shard_of(ctx.key(), SHARDS));
        match order {
            Order::Send(parcel) => {
                self.sent.push(parcel);
                ctx.send::<Self>(other, Order::Pass(parcel));
            }
            Order::Pass(parcel) if self.is_open => {
                self.received.push(parcel);
                self.received.sort_unstable();
            }
            Order::Pass(parcel) => ctx.send::<Self>(other, Order::Pass(parcel)),
            Order::Open => self.is_open = true,
        }
    }
}

impl Answer<Parcels> for Depot {
    fn answer(&self, _: Parcels, _: &QueryContext) -> (Vec<u32>, Vec<u32>) {
        (self.sent.clone(), self.received.clone())
    }
}

replicated_actor!(Depot { commands { order: Order } queries { parcels: Parcels } });
entities!(Post { depot: Depot });

fn key_in(shard: u32) -> String {
    ('a'..='z').map(String::from).find(|key| shard_of(key, SHARDS) == shard).expect("each shard has a letter")
}

fn depot(host: &EntityHost<Post>, shard: u32) -> EntityRef<Depot> {
    host.entities().with_timeout(WAIT_MAX).entity(key_in(shard))
}

async fn start(nodes: &[u64], disks: &Disks) -> Vec<EntityHost<Post>> {
    let network = LocalNetwork::default();
    let start = async |node: &u64| {
        let builder = host_builder(*node, disks, &network).log_tail(0);
        EntityHost::start(builder, EntityOptions::new(SHARDS)).await.expect("the host starts")
    };
    join_all(nodes.iter().map(start)).await
}

pub(super) async fn write() -> Disks {
    let disks = Disks::from(HOSTS.map(|node| (node, SimDisk::new(node))));
    let hosts = start(&HOSTS, &disks).await;
    let send = async |parcel| depot(&hosts[0], parcel % SHARDS).call(Order::Send(parcel)).await.expect("it is applied");
    hosts[0].admin().wait_until_balanced().await.expect("the shards are founded");
    join_all([0, 1].map(&send)).await;
    // Only host 2 starts its shards from snapshots. The other hosts replay their logs.
    for group in hosts[1].admin().host().admins() {
        group.with_timeout(WAIT_MAX).read_barrier().await.expect("it has a leader");
        group.with_timeout(WAIT_MAX).snapshot().await.expect("there is space");
    }
    join_all([2, 3].map(&send)).await;
    let backup = hosts[0].admin().backup().await.expect("it serves").try_collect::<Vec<_>>().await;
    send(4).await;
    join_all(hosts.iter().map(EntityHost::shutdown)).await;
    write_file(&disks[&1], Path::new(BACKUP_FILE), &backup.expect("it can be read").concat());
    disks
}

/// Checks the shards and the backup of [`Scenario::Entities`](super::Scenario::Entities). Any two hosts must be a
/// majority of each shard.
///
/// # Panics
/// If a message is lost or arrives twice, or a request fails.
pub async fn continue_entities(disks: &Disks) {
    let backup = disks[&1].with_durable(Path::new(BACKUP_FILE), <[u8]>::to_vec).expect("it was written");
    let restored = start(&[1], &Disks::from([(1, SimDisk::new(11))])).await;
    restored[0].admin().restore(stream::iter([Ok(backup.into())]), SystemTime::now()).await.expect("it is intact");
    check_and_send(restored, 4).await;
    for (parcels, nodes) in (5..).zip([&[2, 3][..], &[1, 3], &[1, 2], &HOSTS]) {
        check_and_send(start(nodes, disks).await, parcels).await;
    }
}

/// Checks that this many parcels were sent, and that each arrives once. Then sends another one.
async fn check_and_send(hosts: Vec<EntityHost<Post>>, parcels: u32) {
    depot(&hosts[0], 0).call(Order::Open).await.expect("it is applied");
    hosts[0].admin().wait_until_delivered().await.expect("the parcels arrive");
    let (even, odd) = (0..parcels).partition(|parcel| parcel % SHARDS == 0);
    for (shard, expected) in (0..).zip([(even, Vec::from_iter(0..parcels)), (odd, Vec::new())]) {
        assert_eq!(depot(&hosts[0], shard).ask(Parcels).await.expect("it is answered"), expected);
    }
    depot(&hosts[0], parcels % SHARDS).call(Order::Send(parcels)).await.expect("it is applied");
    join_all(hosts.iter().map(EntityHost::shutdown)).await;
}
