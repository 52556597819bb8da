//! Hosts whose links carry little, or only small packets.

use std::cell::Cell;
use std::io;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::SeqCst};
use std::time::Duration;

use futures_util::future::{join_all, try_join_all};
use raft_actor::envelope::{Body, Envelope, codec};
use raft_actor::transport::{Hello, Inbound, LargePackets, LocalNetwork, LocalTransport, Outbound, Probe, Transport};
use raft_actor::{RaftHost, Settings};
use raft_actor_entities::EntityHost;
use raft_actor_entities::prelude::*;
use raft_test_support::wait::{eventually_async, wait_until};
use tempfile::TempDir;
use tokio::sync::mpsc;

use crate::office::*;

const SHARDS: u32 = 6;
const MTU: usize = 1_400;

/// The path from one host to all others. Urgent messages always pass.
#[derive(Default)]
struct Path {
    drops_large: AtomicBool,
    has_no_probe_results: AtomicBool,
    /// Does not limit replication, which would take an unknown share. Zero for no limit.
    bytes_per_second: AtomicUsize,
    carried_bytes: AtomicUsize,
    failed_probes: AtomicUsize,
}

struct PathTransport(LocalTransport, Arc<Path>);

struct PathOutbound {
    inner: Rc<dyn Outbound>,
    queue: mpsc::UnboundedSender<Envelope>,
    path: Arc<Path>,
}

impl Transport for PathTransport {
    fn start(self: Box<Self>, hello: Hello, inbound: Arc<dyn Inbound>) -> io::Result<Rc<dyn Outbound>> {
        let inner = Box::new(self.0).start(hello, inbound)?;
        let (queue, queued) = mpsc::unbounded_channel();
        actix_rt::spawn(carry(queued, Rc::clone(&inner), Arc::clone(&self.1)));
        Ok(Rc::new(PathOutbound { inner, queue, path: self.1 }))
    }

    fn address(&self) -> String {
        self.0.address()
    }
}

fn frame_bytes(envelope: &Envelope) -> usize {
    let mut frame = Vec::new();
    codec::encode(envelope, u32::MAX, &mut frame).expect("it fits");
    frame.len()
}

async fn carry(mut queued: mpsc::UnboundedReceiver<Envelope>, inner: Rc<dyn Outbound>, path: Arc<Path>) {
    let mut owed = Duration::ZERO;
    while let Some(envelope) = queued.recv().await {
        let bytes = frame_bytes(&envelope);
        if bytes > MTU && path.drops_large.load(SeqCst) {
            continue;
        }
        if let rate @ 1.. = path.bytes_per_second.load(SeqCst) {
            owed += Duration::from_secs_f64(bytes as f64 / rate as f64);
        }
        // A timer cannot wait for as little as a small message takes.
        if owed >= Duration::from_millis(10) {
            tokio::time::sleep(std::mem::take(&mut owed)).await;
        }
        path.carried_bytes.fetch_add(bytes, SeqCst);
        inner.send(envelope);
    }
}

impl Outbound for PathOutbound {
    fn send(&self, envelope: Envelope) -> bool {
        let is_narrow = self.path.bytes_per_second.load(SeqCst) > 0;
        if is_narrow && matches!(envelope.body, Body::Raft(_)) {
            return self.inner.send(envelope);
        }
        self.queue.send(envelope).is_ok()
    }

    fn send_urgent(&self, envelope: Envelope) -> bool {
        self.inner.send(envelope)
    }

    fn set_address(&self, peer: NodeId, address: &str) {
        self.inner.set_address(peer, address);
    }

    fn forget(&self, peer: NodeId) {
        self.inner.forget(peer);
    }

    fn probe_large_packets(&self, _: NodeId, _: Duration) -> Probe<LargePackets> {
        let are_dropped = self.path.drops_large.load(SeqCst);
        self.path.failed_probes.fetch_add(are_dropped.into(), SeqCst);
        let failure =
            if self.path.has_no_probe_results.load(SeqCst) { LargePackets::Unknown } else { LargePackets::Dropped };
        Box::pin(async move { if are_dropped { failure } else { LargePackets::Pass } })
    }
}

/// Three hosts. Host n is at position n - 1.
struct Hosts {
    all: Vec<EntityHost<Office>>,
    paths: [Arc<Path>; 3],
    _data: TempDir,
}

impl Hosts {
    async fn start() -> Outcome<Self> {
        Self::start_with(EntityOptions::new(SHARDS)).await
    }

    async fn start_with(options: EntityOptions) -> Outcome<Self> {
        let network = LocalNetwork::default();
        let data = tempfile::tempdir()?;
        let paths: [Arc<Path>; 3] = Default::default();
        let mut all = Vec::new();
        for (id, path) in (1_u64..).zip(&paths) {
            let builder = RaftHost::builder()
                .node(id)
                .data_dir(data.path().join(id.to_string()))
                .log_segment_bytes(1 << 20)
                .transport(PathTransport(network.transport(id), Arc::clone(path)))
                .settings(Settings { election_timeout_ms_min: 600, heartbeat_ms: 100, ..Settings::default() })
                .peers((1..=3_u64).map(|peer| (peer, format!("local:{peer}"))))
                .found_if_empty();
            all.push(EntityHost::start(builder, options.clone()).await?);
        }
        try_join_all(all.iter().map(async |host| host.admin().with_timeout(PATIENCE).wait_until_balanced().await))
            .await?;
        let hosts = Self { all, paths, _data: data };
        for id in 1..=3 {
            hosts.wait_until_ready(id).await;
        }
        Ok(hosts)
    }

    async fn wait_until_ready(&self, id: usize) {
        eventually_async("the host is ready", async || self.all[id - 1].admin().check_ready().await.ok()).await;
    }

    fn planned_leaders(&self, id: u64) -> usize {
        self.all[0].admin().shards().iter().filter(|shard| shard.planned_leader == id.into()).count()
    }

    /// Sends a large call to each shard. The calls fail if their host is behind a wrong MTU.
    async fn call_with_large_messages(&self, id: usize) {
        let office = self.all[id - 1].entities().with_timeout(Duration::from_secs(1));
        let paper = || Paper(vec![0; 2 * MTU].into());
        join_all((0..SHARDS).map(|shard| office.entity::<Archive>(key_in(shard, SHARDS)).call(paper()))).await;
    }

    async fn shutdown(self) {
        join_all(self.all.iter().map(EntityHost::shutdown)).await;
    }
}

/// Lets clients at host 3 call one shard of host 1, while the path from the host `narrow` carries little. The clients
/// offer five times as much as that link carries within their timeout. `call` returns the bytes that a success has needed on that link.
async fn useful_share_of_full_link(
    narrow: usize,
    clients: usize,
    call: impl AsyncFn(&Entities<Office>, &str) -> Option<usize>,
) -> Outcome<f64> {
    const BYTES_PER_SECOND: usize = 100_000;
    // A shard with further members could have another leader for a while. The calls would then take a wide link.
    let hosts = Hosts::start_with(EntityOptions::new(SHARDS).replicas(1)).await?;
    let shards = hosts.all[0].admin().shards();
    let shard = shards.iter().position(|shard| shard.planned_leader == 1.into()).expect("each host leads some");
    let key = key_in(shard as u32, SHARDS);
    let path = &hosts.paths[narrow - 1];
    path.bytes_per_second.store(BYTES_PER_SECOND, SeqCst);
    let office = hosts.all[2].entities().with_timeout(Duration::from_secs(5));
    let useful = Cell::new(0);
    let clients = join_all((0..clients).map(async |_| {
        loop {
            let bytes = call(&office, &key).await;
            useful.set(useful.get() + bytes.unwrap_or(0));
        }
    }));
    let carry = async |seconds| {
        let before = path.carried_bytes.load(SeqCst);
        wait_until(|| path.carried_bytes.load(SeqCst) > before + seconds * BYTES_PER_SECOND).await;
        path.carried_bytes.load(SeqCst) - before
    };
    let measure = async {
        carry(6).await;
        useful.set(0);
        let carried = carry(7).await;
        (useful.get(), carried)
    };
    let (useful, carried) = tokio::select! {
        measured = measure => measured,
        _ = clients => unreachable!("the clients never end"),
    };
    path.bytes_per_second.store(0, SeqCst);
    hosts.shutdown().await;
    Ok(useful as f64 / carried as f64)
}

#[actix_rt::test]
async fn most_bytes_on_a_full_link_are_those_of_calls_that_succeed() -> Outcome {
    let share = useful_share_of_full_link(3, 2_500, async |office, key| {
        office.entity::<Archive>(key).call(Paper(vec![0; 1_000].into())).await.ok().map(|_| 1_000)
    })
    .await?;
    assert!(share >= 0.5, "{share}");
    Ok(())
}

#[actix_rt::test]
async fn most_bytes_on_a_full_way_back_are_results_that_arrive_in_time() -> Outcome {
    let share = useful_share_of_full_link(1, 800, async |office, key| {
        office.entity::<Desk>(key).call(Print(3_000)).await.ok().map(|result| result.len())
    })
    .await?;
    assert!(share >= 0.5, "{share}");
    Ok(())
}

#[actix_rt::test]
async fn host_behind_a_wrong_mtu_is_unready_and_leads_nothing_until_a_probe_passes() -> Outcome {
    let hosts = Hosts::start().await?;
    assert_eq!(hosts.planned_leaders(3), 2);
    hosts.paths[2].drops_large.store(true, SeqCst);
    hosts.call_with_large_messages(3).await;
    let verdict = eventually_async("host 3 is unready", async || {
        hosts.all[2].admin().check_ready().await.err().filter(|verdict| verdict.detail.contains("MTU"))
    });
    assert_eq!(verdict.await.error, "cut_off");
    wait_until(|| hosts.planned_leaders(3) == 0).await;
    hosts.wait_until_ready(1).await;

    let path = &hosts.paths[2];
    path.has_no_probe_results.store(true, SeqCst);
    let probes_before = path.failed_probes.load(SeqCst);
    wait_until(|| path.failed_probes.load(SeqCst) > probes_before + 4).await;
    hosts.all[2].admin().check_ready().await.expect_err("no probe has passed");

    path.drops_large.store(false, SeqCst);
    hosts.wait_until_ready(3).await;
    wait_until(|| hosts.planned_leaders(3) == 2).await;
    hosts.shutdown().await;
    Ok(())
}

#[actix_rt::test]
async fn hosts_that_are_all_behind_a_wrong_mtu_stay_ready() -> Outcome {
    let hosts = Hosts::start().await?;
    hosts.paths.iter().for_each(|path| path.drops_large.store(true, SeqCst));
    hosts.call_with_large_messages(3).await;
    // A round has two probes.
    wait_until(|| hosts.paths.iter().all(|path| path.failed_probes.load(SeqCst) > 3 * 2)).await;
    for host in &hosts.all {
        let verdict = host.admin().check_ready().await;
        assert!(verdict.as_ref().err().is_none_or(|verdict| !verdict.detail.contains("MTU")), "{verdict:?}");
    }
    hosts.shutdown().await;
    Ok(())
}
