//! Transfers a state of hundreds of megabytes from one server to another, over a real network that breaks during the
//! transfer.
//!
//! The state is generated when it is written, and checked when it is read. So nearly all of the measured memory belongs
//! to the transfer. `RAFT_LARGE_SNAPSHOT_MIB` sets the size. In a release build, 1024 takes about as long as the disk
//! needs.

use std::fs;
use std::io::{self, Read, Write};
use std::time::Duration;

use raft_actor::{ApplyContext, HostBuilder, Settings, Snapshot, StateMachine};
use raft_test_clusters::{Patience, TcpCluster};
use raft_tests::length::scaled;
use raft_tests::proxy::ProxyMesh;
use raft_transport::TcpCounterKind;

/// Default size of the state.
const STATE_MIB: u64 = 160;
/// Maximum growth of the memory during the transfer, far less than the whole state. It is used by the data in transit,
/// the log, the allocator, and three hosts in one process.
const MEMORY_MIB_MAX: u64 = 64;
/// A large state takes minutes on a busy machine. On a fast one, only frequent checks break the link during the transfer.
const WAIT: Patience = Patience { limit: Duration::from_secs(600), pause: Duration::from_millis(2) };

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
        let mib = number()?;
        let applied = number()?;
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

    fn is_comparable() -> bool {
        false
    }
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
    let mut hosts = TcpCluster::new("large", 3);
    hosts.settings = Settings { election_timeout_ms_min: 2_000, heartbeat_ms: 100, ..Settings::default() };
    hosts.options.reconnect_delay_max = Duration::from_millis(20);
    let mesh = ProxyMesh::between(&mut hosts.ports, 3);
    let start = |host: HostBuilder| {
        // A late first switch would bring a later snapshot, with which the transfer begins again.
        host.allow_mixed_builds()
            .log_segment_bytes(1 << 20)
            .log_tail(0)
            .snapshot_every(1_000_000)
            .start(LargeState::default())
    };
    let mut hosts = hosts.found(start).await;
    let leader = hosts.leader().await;
    let behind = leader % 3 + 1;

    // Stop one follower while the others write and compact the entries that it would need.
    hosts.stop(behind).await;
    let leads = hosts.host(leader).with_timeout(Duration::from_secs(600));
    WAIT.expect("the leader no longer keeps its log for the stopped follower", async || {
        leads.write(0).await.ok()?;
        leads.snapshot().await.expect("a small snapshot");
        (leads.status().first_log_index.get() > 10).then_some(())
    })
    .await;
    let applied = leads.write(mib).await.expect("an answer");
    let covered = leads.snapshot().await.expect("a large snapshot");
    WAIT.expect("the log is compacted", async || (leads.status().first_log_index > covered).then_some(())).await;
    let term = hosts.host(leader).status().term;

    let before = take_peak_memory_mib();
    hosts.start(behind, start).await;
    let received = || hosts.counters[&behind].get(TcpCounterKind::BulkBytesIn);
    let heartbeats = || hosts.counters[&behind].get(TcpCounterKind::MessagesIn);
    // Break the links twice during the transfer: within the first third and within the second.
    for third in 1..=2 {
        let bytes = received();
        let beats = heartbeats();
        let enough = bytes + (mib << 20) / 4;
        WAIT.expect("a part of the snapshot", async || (received() >= enough).then_some(())).await;
        assert!(heartbeats() > beats, "no message beside the snapshot in part {third}");
        mesh.link(leader as usize - 1, behind as usize - 1).reset();
    }
    let answer = WAIT
        .expect("the state arrives", async || {
            let answer = hosts.host(behind).read_local(()).await.ok()?;
            (answer.0 == mib).then_some(answer)
        })
        .await;
    assert_eq!(answer, (mib, applied));
    let peak = take_peak_memory_mib();

    assert!(received() < (mib << 20) / 4 * 5, "{} bytes were sent for {mib} MiB", received());
    assert_eq!(hosts.counters[&leader].get(TcpCounterKind::BulkDisconnected), 2, "it was resumed twice");
    let queued = hosts.counters[&leader].bulk_queue_bytes_peak();
    // After a reset, a second window may be sent while the first one still waits.
    assert!(queued <= 2 * (4 << 20), "{queued} bytes of it waited for the network");
    for host in hosts.running.values() {
        assert_eq!(host.status().term, term, "heartbeats arrive in time, so there was no election");
    }
    if let (Some(before), Some(peak)) = (before, peak) {
        println!("{mib} MiB: peak memory {before} MiB before, {peak} MiB during the transfer, {queued} bytes queued");
        assert!(peak <= before + MEMORY_MIB_MAX, "{before} MiB before, {peak} MiB with the transfer");
    }
    WAIT.expect("it follows the log again", async || hosts.host(behind).write(mib).await.ok()).await;
    assert!(hosts.host(behind).read(()).await.expect("an answer").1 > applied);
}
