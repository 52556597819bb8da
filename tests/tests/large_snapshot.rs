//! Transfers a state of hundreds of megabytes from one server to another, over a real network that breaks during the
//! transfer.
//!
//! The state is generated when it is written, and checked when it is read. So nearly all of the measured memory belongs
//! to the transfer. `RAFT_LARGE_SNAPSHOT_MIB` sets the size. In a release build, 1024 takes about as long as the disk
//! needs.

use std::fs;
use std::io::{self, Read, Write};
use std::sync::Arc;
use std::time::Duration;

use raft_actor::transport::Transport;
use raft_actor::{ApplyContext, RaftHandle, RaftHost, Settings, Snapshot, StateMachine};
use raft_tests::length::scaled;
use raft_tests::proxy::ProxyMesh;
use raft_transport::{Tcp, TcpCounterKind, TcpCounters, TcpOptions};
use tempfile::TempDir;

/// Default size of the state.
const STATE_MIB: u64 = 160;
/// Maximum growth of the memory during the transfer, far less than the whole state. It is used by the data in transit,
/// the log, the allocator, and three hosts in one process.
const MEMORY_MIB_MAX: u64 = 64;
/// Maximum number of times that a condition is checked, every few milliseconds.
const POLLS_MAX: u32 = 60_000;

/// A state machine whose state has the requested size. The position of each byte determines its value.
#[derive(Debug, Default)]
struct LargeState {
    mib: u64,
    applied: u64,
}

const BLOCK_BYTES: usize = 1 << 16;

fn block_bytes(number: u64) -> Vec<u8> {
    // The pattern has a prime number of words, so a piece that is shifted by a power of two differs.
    let words = (0..61).map(|word| (number << 32 | word).wrapping_mul(0x9e37_79b9_7f4a_7c15));
    let pattern: Vec<u8> = words.flat_map(u64::to_le_bytes).collect();
    let mut block = pattern.repeat(BLOCK_BYTES.div_ceil(pattern.len()));
    block.truncate(BLOCK_BYTES);
    block
}

fn block_count(mib: u64) -> u64 {
    (mib << 20) / BLOCK_BYTES as u64
}

impl Snapshot for LargeState {
    type Frozen = (u64, u64);

    fn freeze(&self) -> (u64, u64) {
        (self.mib, self.applied)
    }

    fn save((mib, applied): (u64, u64), out: &mut dyn Write) -> io::Result<()> {
        out.write_all(&mib.to_le_bytes())?;
        out.write_all(&applied.to_le_bytes())?;
        (0..block_count(mib)).try_for_each(|number| out.write_all(&block_bytes(number)))
    }

    fn load(&mut self, input: &mut dyn Read) -> io::Result<()> {
        let mut number = || {
            let mut bytes = [0; 8];
            input.read_exact(&mut bytes).map(|()| u64::from_le_bytes(bytes))
        };
        let (mib, applied) = (number()?, number()?);
        let mut found = vec![0; BLOCK_BYTES];
        for number in 0..block_count(mib) {
            input.read_exact(&mut found)?;
            if found != block_bytes(number) {
                return Err(io::Error::other(format!("block {number} is not what was saved")));
            }
        }
        *self = Self { mib, applied };
        Ok(())
    }
}

impl StateMachine for LargeState {
    type Command = u64;
    type Response = u64;
    type Query = ();
    type Answer = (u64, u64);

    fn apply(&mut self, _: &mut ApplyContext<'_>, mib: u64) -> u64 {
        self.mib = mib;
        self.applied += 1;
        self.applied
    }

    fn query(&self, (): ()) -> (u64, u64) {
        (self.mib, self.applied)
    }
}

struct Host {
    raft: RaftHandle<LargeState>,
    counters: Arc<TcpCounters>,
}

/// Three servers, with links that the test can break.
struct Cluster {
    mesh: ProxyMesh,
    addresses: Vec<std::net::SocketAddr>,
    dir: TempDir,
}

impl Cluster {
    async fn start_host(&self, at: usize, tcp: Tcp) -> Host {
        let own = tcp.address();
        let peers = (0..3).map(|to| {
            let address = if to == at { own.clone() } else { self.mesh.link(at, to).address().to_string() };
            (to as u64 + 1, address)
        });
        let settings = Settings { election_timeout_ms_min: 2_000, heartbeat_ms: 100, ..Settings::default() };
        let options = TcpOptions { reconnect_delay_max: Duration::from_millis(20), ..TcpOptions::default() };
        let counters = tcp.counters();
        let host = RaftHost::builder()
            .node(at as u64 + 1)
            .cluster("large")
            .data_dir(self.dir.path().join(at.to_string()))
            .log_segment_bytes(1 << 20)
            .log_tail(0)
            .settings(settings)
            .transport(tcp.options(options))
            .peers(peers);
        Host { raft: host.start(LargeState::default()).await.expect("starts"), counters }
    }
}

async fn eventually<T>(what: &str, mut look: impl AsyncFnMut() -> Option<T>) -> T {
    for _ in 0..POLLS_MAX {
        if let Some(found) = look().await {
            return found;
        }
        tokio::time::sleep(Duration::from_millis(2)).await;
    }
    panic!("not in time: {what}");
}

/// Returns the peak memory of this process since the last call, in MiB. Returns `None` if the operating system does not
/// provide it.
fn take_peak_memory_mib() -> Option<u64> {
    let status = fs::read_to_string("/proc/self/status").ok()?;
    let line = status.lines().find_map(|line| line.strip_prefix("VmHWM:"))?;
    let kib: u64 = line.trim().strip_suffix("kB")?.trim().parse().ok()?;
    fs::write("/proc/self/clear_refs", "5").ok()?;
    Some(kib >> 10)
}

/// The network keeps breaking, and heartbeats go on.
#[tokio::test]
async fn large_snapshot_transfers_in_bounded_memory() {
    let mib = std::env::var("RAFT_LARGE_SNAPSHOT_MIB")
        .map_or(scaled(STATE_MIB).max(48), |mib| mib.parse().expect("a number"));
    let transports: Vec<Tcp> = (0..3).map(|_| Tcp::bind("127.0.0.1:0").expect("a port")).collect();
    let addresses: Vec<_> = transports.iter().map(Tcp::local_addr).collect();
    let mesh = ProxyMesh::start(&addresses).expect("ports");
    let cluster = Cluster { mesh, addresses, dir: TempDir::new().expect("a temporary directory") };
    let mut hosts = Vec::new();
    for (at, tcp) in transports.into_iter().enumerate() {
        hosts.push(cluster.start_host(at, tcp).await);
    }
    let leader = eventually("a leader", async || {
        let leader = usize::try_from(hosts[0].raft.status().leader_id?.get()).expect("a small number") - 1;
        hosts.iter().all(|host| host.raft.status().leader_id == hosts[0].raft.status().leader_id).then_some(leader)
    })
    .await;
    let behind = (leader + 1) % 3;

    // Stop one follower while the others write and purge the entries that it would need.
    hosts[behind].raft.shutdown().await;
    let leads = hosts[leader].raft.with_timeout(Duration::from_secs(600));
    eventually("the leader no longer keeps its log for the stopped follower", async || {
        leads.write(0).await.ok()?;
        leads.snapshot().await.expect("a small snapshot");
        (leads.status().first_log_index.get() > 10).then_some(())
    })
    .await;
    let applied = leads.write(mib).await.expect("an answer");
    let covered = leads.snapshot().await.expect("a large snapshot");
    eventually("the log is purged", async || (leads.status().first_log_index > covered).then_some(())).await;
    let term = hosts[leader].raft.status().term;

    let before = take_peak_memory_mib();
    let tcp = Tcp::bind(cluster.addresses[behind]).expect("its port");
    hosts[behind] = cluster.start_host(behind, tcp).await;
    let received = || hosts[behind].counters.get(TcpCounterKind::BulkBytesIn);
    let heartbeats = || hosts[behind].counters.get(TcpCounterKind::MessagesIn);
    // Break the links twice during the transfer: within the first third and within the second.
    for third in 1..=2 {
        let (bytes, beats) = (received(), heartbeats());
        let enough = bytes + (mib << 20) / 4;
        eventually("a part of the snapshot", async || (received() >= enough).then_some(())).await;
        assert!(heartbeats() > beats, "no message beside the snapshot in part {third}");
        cluster.mesh.link(leader, behind).reset();
    }
    let answer = eventually("the state arrives", async || {
        let answer = hosts[behind].raft.read_local(()).await.ok()?;
        (answer.0 == mib).then_some(answer)
    })
    .await;
    assert_eq!(answer, (mib, applied));
    let peak = take_peak_memory_mib();

    assert!(received() < (mib << 20) / 4 * 5, "{} bytes were sent for {mib} MiB", received());
    assert_eq!(hosts[leader].counters.get(TcpCounterKind::BulkDisconnected), 2, "it was resumed twice");
    let queued = hosts[leader].counters.bulk_queue_bytes_peak();
    // After a reset, a second window may be sent while the first one still waits.
    assert!(queued <= 2 * (4 << 20), "{queued} bytes of it waited for the network");
    for host in &hosts {
        assert_eq!(host.raft.status().term, term, "heartbeats arrive in time, so there was no election");
    }
    if let (Some(before), Some(peak)) = (before, peak) {
        println!("{mib} MiB: peak memory {before} MiB before, {peak} MiB during the transfer, {queued} bytes queued");
        assert!(peak <= before + MEMORY_MIB_MAX, "{before} MiB before, {peak} MiB with the transfer");
    }
    eventually("it follows the log again", async || hosts[behind].raft.write(mib).await.ok()).await;
    assert!(hosts[behind].raft.read(()).await.expect("an answer").1 > applied);
}
