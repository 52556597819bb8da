//! One host of entities with waiting jobs, changes and idempotency keys, in a snapshot, the log after it, and a backup. Released
//! builds have written data with these types and calls, so they must never change.

use std::future::ready;
use std::ops::Range;
use std::path::Path;
use std::time::SystemTime;

use actix::Message;
use futures_util::{TryStreamExt, stream};
use raft_actor::LogIndex;
use raft_actor::internal::sim_disk::SimDisk;
use raft_actor::transport::LocalNetwork;
use raft_actor_entities::prelude::*;
use raft_actor_entities::{Done, EntityHost, Job, JobId};
use raft_test_clusters::eventually_async;
use serde::{Deserialize, Serialize};

use super::Disks;
use super::client_answers::WAIT_MAX;
use super::disk_archive::write_file;
use super::shared_groups_fixture::host_builder;

const BACKUP_FILE: &str = "/backups/jobs";
/// The number of orders before the snapshot, and in all.
const IN_SNAPSHOT: u32 = 2;
const WRITTEN: u32 = 4;

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
struct Customer {
    /// The id of each job, and the number of its order.
    started: Vec<(JobId, u32)>,
    /// The id and the result of each job that has ended.
    ended: Vec<(JobId, u32)>,
}

/// Returns how many orders there were before.
#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "u32")]
struct Order(u32);

#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "u32")]
struct Ship(u32);

#[derive(Clone, Serialize, Deserialize)]
struct Ordered(u32);

#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "Customer")]
struct Show;

impl Update<Order> for Customer {
    fn update(&mut self, Order(number): Order, ctx: &mut ApplyContext<'_>) -> u32 {
        let before = u32::try_from(self.started.len()).expect("a few orders");
        self.started.push((ctx.start(Ship(number)), number));
        ctx.publish(Ordered(number));
        before
    }
}

impl Update<Done<Ship>> for Customer {
    fn update(&mut self, done: Done<Ship>, _: &mut ApplyContext<'_>) {
        self.ended.push((done.id, done.result));
    }
}

impl Answer<Show> for Customer {
    fn answer(&self, _: Show, _: &QueryContext) -> Self {
        self.clone()
    }
}

replicated_actor!(Customer { commands { order: Order, shipped: Done<Ship> } queries { show: Show } });
entities!(Store { customer: Customer } jobs { ship: Ship } changes { ordered: Ordered });

async fn start(disks: &Disks) -> EntityHost<Store> {
    let builder = host_builder(1, disks, &LocalNetwork::default()).log_tail(0);
    EntityHost::start(builder, EntityOptions::new(1)).await.expect("the host starts")
}

/// Places the orders with these numbers, each under its own key. A repeat gets the first result.
async fn order(host: &EntityHost<Store>, numbers: Range<u32>) {
    let customer = host.entities().with_timeout(WAIT_MAX).entity::<Customer>("ada");
    for number in numbers {
        let result = customer.clone().once(Some(format!("key-{number}"))).call(Order(number)).await;
        assert_eq!(result.expect("it is answered"), number);
    }
}

pub(super) async fn write() -> Disks {
    let disks = Disks::from([(1, SimDisk::new(1))]);
    let host = start(&disks).await;
    order(&host, 0..IN_SNAPSHOT).await;
    for group in host.admin().host().admins() {
        group.with_timeout(WAIT_MAX).snapshot().await.expect("there is space");
    }
    order(&host, IN_SNAPSHOT..WRITTEN).await;
    let backup = host.admin().backup().await.expect("it serves").try_collect::<Vec<_>>().await;
    host.shutdown().await;
    write_file(&disks[&1], Path::new(BACKUP_FILE), &backup.expect("it can be read").concat());
    disks
}

/// Checks the shard and the backup of [`Scenario::Jobs`](super::Scenario::Jobs).
///
/// # Panics
/// If a job, a change or a key is lost, or a request fails.
pub async fn continue_jobs(disks: &Disks) {
    let backup = disks[&1].with_durable(Path::new(BACKUP_FILE), <[u8]>::to_vec).expect("it was written");
    let restored = start(&Disks::from([(1, SimDisk::new(11))])).await;
    restored.admin().restore(stream::iter([Ok(backup.into())]), SystemTime::now()).await.expect("it is intact");
    for host in [restored, start(disks).await] {
        let store = host.entities().with_timeout(WAIT_MAX);
        order(&host, 0..WRITTEN + 1).await;

        let mut changes = store.shards().await.expect("it serves")[0].changes::<Ordered>(LogIndex::ZERO);
        let mut published = Vec::new();
        while published.last() != Some(&WRITTEN) {
            let batch = changes.try_next().await.expect("it serves").expect("it never ends");
            published.extend(batch.events.iter().map(|(_, Ordered(number))| *number));
        }
        assert_eq!(published, Vec::from_iter(0..=WRITTEN));

        let worker = actix::spawn(store.work(DeliveryOptions::default(), |job: Job<Ship>| ready(Ok(job.message.0))));
        let customer = eventually_async("all jobs end", async || {
            let customer = store.entity::<Customer>("ada").ask(Show).await.expect("it is answered");
            Some(customer).filter(|customer| customer.ended.len() >= customer.started.len())
        })
        .await;
        assert_eq!(customer.ended, customer.started);
        worker.abort();
        host.shutdown().await;
    }
}
