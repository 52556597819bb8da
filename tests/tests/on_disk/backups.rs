//! Backups of nodes that serve, restored as new clusters.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::io::Read;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use raft_actor::backup::{BackupError, BackupFile, NewCluster, RestoreReport, TakeBackupError};
use raft_actor::internal::DataDirectory;
use raft_actor::internal::backup::restore_on;
use raft_actor::internal::disk::Disk;
use raft_actor::internal::sim_disk::{KeepUnsynced, SimDisk};
use raft_actor::log_storage::LogError;
use raft_actor::transport::LocalNetwork;
use raft_actor::{ApplyContext, LocalCluster, RaftAdmin, RaftHandle, RaftHost, StartError, StateMachine};
use raft_tests::register::{DiskRegister, Get};
use serde::{Deserialize, Serialize};

use crate::damaged_log_recovery::damage_entry;
use crate::register_host::{SessionClient, kill, read_file, snapshotting_host, start, write_file};

const WAIT_MAX: Duration = Duration::from_secs(60);
const FILE: &str = "/backups/one";
const ACCOUNTS: usize = 8;

/// Accounts between which money moves. Their sum never changes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct Bank {
    balances: Vec<i64>,
    transfers: u64,
    /// A checksum that depends on all transfers and their order.
    history: u64,
}

/// Moves an amount from one account to another.
type Transfer = (usize, usize, i64);

impl Default for Bank {
    fn default() -> Self {
        Self { balances: vec![1_000; ACCOUNTS], transfers: 0, history: 0 }
    }
}

impl StateMachine for Bank {
    type Command = Transfer;
    type Response = (u64, u64);
    type Query = ();
    type Answer = Self;

    fn apply(&mut self, _: &mut ApplyContext<'_>, (from, to, amount): Transfer) -> (u64, u64) {
        self.balances[from] -= amount;
        self.balances[to] += amount;
        self.transfers += 1;
        let transfer = from as u64 * 1_000_003 + to as u64 * 10_007 + amount.unsigned_abs();
        self.history = self.history.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(transfer);
        (self.transfers, self.history)
    }

    fn query(&self, (): ()) -> Self {
        self.clone()
    }
}

/// Makes a backup and puts it on a disk, durably.
async fn back_up(node: &RaftAdmin, disk: &dyn Disk) {
    let mut bytes = Vec::new();
    let mut backup = node.with_timeout(WAIT_MAX).backup().await.expect("no other backup is made");
    backup.read_to_end(&mut bytes).expect("it is readable");
    write_file(disk, FILE, &bytes);
}

/// Restores the backup for node 1.
fn restore(disk: &Arc<dyn Disk>, data_dir: &str) -> Result<RestoreReport, BackupError> {
    let file = BackupFile::open_on(disk.as_ref(), Path::new(FILE), |_| ())?;
    restore_on(disk, &[file], Path::new(data_dir), &NewCluster::of(1).address("local:1").seed(5).at(in_2030(0)))
}

/// Returns a time that is this many seconds into the year 2030.
fn in_2030(seconds: u64) -> SystemTime {
    SystemTime::UNIX_EPOCH + Duration::from_secs(1_893_456_000 + seconds)
}

async fn start_restored_host<S: StateMachine>(disk: &Arc<dyn Disk>, machine: S) -> Result<RaftHandle<S>, StartError> {
    let host = RaftHost::builder().node(1).cluster("local").disk(Arc::clone(disk)).data_dir("/data");
    let raft = host
        .transport(LocalNetwork::default().transport(1))
        .peers([(1, "local:1")])
        .found_if_empty()
        .start(machine)
        .await?;
    Ok(raft.with_timeout(WAIT_MAX))
}

#[actix_rt::test]
async fn backup_under_load_is_consistent_and_current() {
    let cluster = LocalCluster::<Bank>::start(3).await.expect("starts");
    // The checksum of the bank's history after each transfer, as the clients were told.
    let told = Rc::new(RefCell::new(BTreeMap::from([(0, 0)])));
    let (end, ended) = tokio::sync::watch::channel(false);
    let clients: Vec<_> = (0..12)
        .map(|client| {
            let told = Rc::clone(&told);
            let ended = ended.clone();
            let node = cluster.node(client as u64 % 3 + 1).with_timeout(WAIT_MAX);
            actix_rt::spawn(async move {
                for turn in 0.. {
                    let transfer = (client % ACCOUNTS, (client + turn) % ACCOUNTS, turn as i64 % 97);
                    let (transfers, history) = node.write(transfer).await.expect("all nodes run");
                    told.borrow_mut().insert(transfers, history);
                    if *ended.borrow() {
                        return;
                    }
                }
            })
        })
        .collect();
    let mut found = Vec::new();
    for node in [1, 2, 3, 1] {
        let acknowledged = *told.borrow().last_key_value().expect("it has one").0;
        let disk = SimDisk::new(node).process();
        back_up(&cluster.node(node).admin(), disk.as_ref()).await;
        restore(&disk, "/data").expect("the directory is new");
        let raft = start_restored_host(&disk, Bank::default()).await.expect("it was restored");
        let bank = raft.read(()).await.expect("it leads alone");
        assert!(bank.transfers >= acknowledged, "{} transfers, of {acknowledged} at least", bank.transfers);
        assert_eq!(bank.balances.iter().sum::<i64>(), 1_000 * ACCOUNTS as i64);
        raft.write((0, 1, 5)).await.expect("it serves");
        raft.shutdown().await;
        found.push(bank);
    }
    end.send_replace(true);
    for client in clients {
        client.await.expect("no transfer fails");
    }
    for bank in found {
        assert_eq!(told.borrow().get(&bank.transfers), Some(&bank.history), "after {} transfers", bank.transfers);
    }
    cluster.shutdown().await;
}

#[actix_rt::test]
async fn concurrent_backup_is_refused_at_once() {
    let cluster = LocalCluster::<Bank>::start(1).await.expect("starts");
    let node = cluster.node(1).admin();
    let first = node.backup().await.expect("it is the only one");
    let error = node.backup().await.expect_err("the first is not read yet");
    assert!(matches!(error, TakeBackupError::InProgress { .. }), "{error}");
    drop(first);
    node.backup().await.expect("the first is over");
    cluster.shutdown().await;
}

/// If nothing is written, the newest snapshot may be old, and its file may have been damaged since.
#[actix_rt::test]
async fn damaged_snapshot_is_retaken_for_backup() {
    let disk = SimDisk::new(1);
    let mut client = SessionClient::default();
    let raft = start(&disk).await.expect("starts");
    client.write_many(&raft, 5).await;
    raft.snapshot().await.expect("it works");
    let is_snapshot = |file: &&PathBuf| file.extension().is_some_and(|kind| kind == "snapshot");
    let snapshot = disk.files().iter().find(is_snapshot).cloned().expect("it is durable");
    assert!(disk.flip_bit(&snapshot, 100, 1));
    let new = SimDisk::new(2).process();
    back_up(&raft.admin(), new.as_ref()).await;
    restore(&new, "/data").expect("the backup is whole");
    kill(&disk, raft).await;
}

#[actix_rt::test]
async fn interrupted_restore_leaves_no_startable_data() {
    let cluster = LocalCluster::<Bank>::start(1).await.expect("starts");
    cluster.node(1).write((0, 1, 700)).await.expect("it leads");
    let original = SimDisk::new(1);
    back_up(&cluster.node(1).admin(), original.process().as_ref()).await;
    cluster.shutdown().await;
    for keep in [
        None,
        Some(KeepUnsynced::Nothing),
        Some(KeepUnsynced::Everything),
        Some(KeepUnsynced::Bits(0x5555_3333_0f0f_00ff)),
    ] {
        let mut steps = 0;
        loop {
            let disk = original.fork();
            disk.kill_process_after(steps);
            let is_told = restore(&disk.process(), "/data").is_ok();
            let is_through = !disk.was_killed_as_scheduled();
            disk.cancel_pending_faults();
            if let Some(keep) = keep {
                disk.crash_machine_keeping(keep);
            }
            let process = disk.process();
            let is_complete = match DataDirectory::open_on(Arc::clone(&process), "/data") {
                Ok(directory) => directory.identity().is_some(),
                Err(LogError::HalfRestored { .. }) => false,
                Err(error) => panic!("step {steps}: {error}"),
            };
            assert!(is_complete || !is_told, "step {steps}: it was said to be restored");
            if !is_complete {
                restore(&process, "/data").unwrap_or_else(|error| panic!("step {steps}: {error}"));
            }
            // Starting a node takes longer than the rest of this loop, so do it only for some of the crash points.
            if is_complete || steps % 8 == 0 {
                let raft = start_restored_host(&process, Bank::default()).await.expect("it is complete");
                assert_eq!(raft.read(()).await.expect("it leads alone").balances[1], 1_700);
                raft.shutdown().await;
            }
            if is_through {
                break;
            }
            steps += 1;
        }
        assert!(steps > 10, "{steps}");
    }
}

#[actix_rt::test]
async fn backup_of_another_application_is_refused() {
    let cluster = LocalCluster::<Bank>::start(1).await.expect("starts");
    let disk = SimDisk::new(1);
    let process = disk.process();
    back_up(&cluster.node(1).admin(), process.as_ref()).await;
    restore(&process, "/data").expect("the directory is new");
    let error = start_restored_host(&process, DiskRegister::open(Arc::clone(&process))).await;
    let error = error.map(|raft| raft.status()).expect_err("this is a bank").to_string();
    assert!(error.contains("cannot load its state") && error.contains("another application"), "{error}");
    cluster.shutdown().await;
}

/// The sessions of clients are part of the backup, so each repeated write gets its first response.
#[actix_rt::test]
async fn disk_machine_is_restored_with_its_sessions() {
    let old = SimDisk::new(1);
    let new = SimDisk::new(2);
    let mut client = SessionClient::default();
    let raft = start(&old).await.expect("starts");
    client.write_many(&raft, 30).await;
    let process = new.process();
    back_up(&raft.admin(), process.as_ref()).await;
    kill(&old, raft).await;
    // The database of the old cluster has applied the same entries. But the members that it knows are the old ones.
    let old = old.process();
    write_file(old.as_ref(), FILE, &read_file(process.as_ref(), FILE));
    restore(&old, "/restored").expect("the directory is new");
    let error = snapshotting_host(Arc::clone(&old)).data_dir("/restored").start(DiskRegister::open(old)).await;
    let error = error.map(|raft| raft.status()).expect_err("the database is not empty").to_string();
    assert!(error.contains("was restored from another time"), "{error}");

    restore(&process, "/data").expect("the directory is new");
    let raft = snapshotting_host(Arc::clone(&process))
        .start(DiskRegister::open(process))
        .await
        .expect("its database is new, too");
    client.check_applied_once(&raft).await;
    client.write(&raft).await.expect("it goes on");
    kill(&new, raft).await;
}

/// The same backup twice, a newer one, and the older one again, each a second after the last restore.
#[actix_rt::test]
async fn restore_never_lowers_indexes_or_terms() {
    let older = SimDisk::new(1).process();
    let newer = SimDisk::new(2).process();
    let first = SimDisk::new(3);
    let mut client = SessionClient::default();
    let raft = start(&first).await.expect("starts");
    client.write(&raft).await.expect("it works");
    back_up(&raft.admin(), older.as_ref()).await;
    client.write(&raft).await.expect("it works");
    let mut highest = raft.status();
    kill(&first, raft).await;
    let restore = |from: &Arc<dyn Disk>, to: &SimDisk, cluster: NewCluster| {
        let file = BackupFile::open_on(from.as_ref(), Path::new(FILE), |_| ())?;
        restore_on(&to.process(), &[file], Path::new("/data"), &cluster.address("local:1"))
    };
    for (second, backup) in (0..).zip([&older, &older, &newer, &older]) {
        let disk = SimDisk::new(second);
        let restored = restore(backup, &disk, NewCluster::of(1).at(in_2030(second))).expect("the directory is new");
        assert!(restored.continues_above > highest.last_log_index && restored.continues_above.get() < 1 << 53);
        // The second start finds the state machine on disk at the new indexes.
        for _ in 0..2 {
            let raft = start(&disk).await.expect("it was restored");
            raft.read(Get(0)).await.expect("it leads alone");
            back_up(&raft.admin(), newer.as_ref()).await;
            let status = raft.status();
            assert!(status.term > highest.term && status.last_log_index > restored.continues_above, "{status:?}");
            highest = status;
            kill(&disk, raft).await;
        }
    }
    let disk = SimDisk::new(9);
    let late = NewCluster::of(1).at(in_2030(0));
    let error = restore(&newer, &disk, late.clone()).expect_err("the clock is behind");
    assert!(matches!(error, BackupError::ClockBehind { .. }), "{error}");
    let above = highest.last_log_index.plus(1_000);
    assert_eq!(restore(&newer, &disk, late.above(above)).expect("an index is named").continues_above, above);
}

/// The log of a restored node has no configuration. Only the snapshot says that there is no other voter.
#[actix_rt::test]
async fn restored_single_node_refuses_damaged_log() {
    let cluster = LocalCluster::<Bank>::start(1).await.expect("starts");
    let disk = SimDisk::new(1);
    back_up(&cluster.node(1).admin(), disk.process().as_ref()).await;
    cluster.shutdown().await;
    restore(&disk.process(), "/data").expect("the directory is new");
    let raft = start_restored_host(&disk.process(), Bank::default()).await.expect("it was restored");
    raft.write((0, 1, 0x0102_0304_0506_0708)).await.expect("it leads alone");
    raft.shutdown().await;
    damage_entry(&disk, &[1, 2, 3, 4, 5, 6, 7, 8], 0);
    for _ in 0..2 {
        let error = start_restored_host(&disk.process(), Bank::default())
            .await
            .map(|raft| raft.status())
            .expect_err("it is alone");
        assert!(error.to_string().contains("raftctl recover"), "{error}");
    }
}
