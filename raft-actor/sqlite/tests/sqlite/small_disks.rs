//! Nodes on real file systems that are small.

use std::io::Write;
use std::path::Path;
use std::process::Command;
use std::time::Duration;
use std::{env, fs, io, thread};

use raft_actor::consensus::DiskSpace;
use raft_actor::internal::disk::{Disk, RealDisk};
use raft_actor::{ApplyContext, DesiredMembership, OnDisk, Records, StateMachine, WriteError, revision};
use raft_actor_sqlite::{Sqlite, Statement};
use raft_test_support::wait::{Patience, wait_until};
use tempfile::TempDir;

use crate::cluster::{Alone, Cluster, PATIENCE, assert_refused, command, count_to, with_schema};

const SCHEMA: &str = "CREATE TABLE files (id INTEGER PRIMARY KEY, body)";
const SEGMENT_MIB: u64 = 16;
/// Is set in a process that has mounts of its own.
const HAS_MOUNTS: &str = "RAFT_TEST_HAS_MOUNTS";

/// Runs the current test again in a process that may mount file systems. Returns `false` in that process.
fn runs_elsewhere() -> bool {
    if env::var_os(HAS_MOUNTS).is_some() {
        return false;
    }
    let place = TempDir::new().expect("a directory");
    let probe = Command::new("unshare").args(["-rm", "mount", "-t", "tmpfs", "tmpfs"]).arg(place.path()).output();
    if !probe.is_ok_and(|probe| probe.status.success()) {
        eprintln!("this test is skipped, because it cannot mount a file system");
        return true;
    }
    let mut test = Command::new("unshare");
    test.arg("-rm").arg(env::current_exe().expect("a program")).env(HAS_MOUNTS, "1").env("TMPDIR", place.path());
    let done = test.args(["--exact", thread::current().name().expect("the test's name")]).output().expect("it runs");
    let report = String::from_utf8_lossy(&done.stdout);
    assert!(report.contains("ok. 1 passed"), "{report}");
    true
}

fn mount(place: &Path, mib: u64) {
    let options = format!("size={mib}m,mode=700");
    let status = Command::new("mount").args(["-t", "tmpfs", "-o", &options, "tmpfs"]).arg(place).status();
    assert!(status.expect("it runs").success());
}

async fn node_on_disk_of(mib: u64) -> Cluster {
    let mut cluster = Cluster::new(1);
    cluster.adjust = |host| host.log_segment_bytes(SEGMENT_MIB << 20);
    mount(cluster.hosts.dir.path(), mib);
    cluster.restart_all(with_schema(SCHEMA)).await;
    cluster
}

/// Fills the disk with the file `other`, except for this space.
fn leave_free(disk: &Path, mib: u64) {
    let free = RealDisk.free_bytes(disk).expect("measured").expect("known");
    let mut other = fs::File::options().create(true).append(true).open(disk.join("other")).expect("a file");
    other.write_all(&vec![0; free.saturating_sub(mib << 20) as usize]).expect("it fits");
}

/// Writes a row of 1 MiB through the log. Returns whether there was space.
async fn put(cluster: &Cluster, id: u64) -> bool {
    let statement = Statement::new(format!("REPLACE INTO files VALUES ({id}, ?)")).bind("x".repeat(1 << 20));
    match cluster.any().write(vec![statement]).await {
        Ok(Ok(_)) => true,
        Err(WriteError::DiskFull { .. }) => false,
        other => panic!("{other:?}"),
    }
}

/// Writes may outrun a snapshot, and are then refused until it ends.
async fn put_patiently(cluster: &Cluster, id: u64) {
    while !put(cluster, id).await {
        wait_for_room(cluster, DiskSpace::Enough).await;
    }
}

async fn wait_for_room(cluster: &Cluster, room: DiskSpace) {
    wait_until(|| cluster.any().status().disk_room == room).await;
}

async fn insert_zeros(cluster: &Cluster, mib: u64) {
    cluster.must(&format!("{} INSERT INTO files SELECT i, zeroblob(1 << 20) FROM n", count_to(mib))).await;
}

async fn back_up(cluster: &Cluster) -> io::Result<u64> {
    io::copy(&mut cluster.any().admin().stream_backup().await.expect("served"), &mut io::sink())
}

/// The size follows `docs/operate/OPERATING.md#the-data-directory`.
#[tokio::test]
async fn disk_of_the_documented_size_takes_more_writes_than_it_holds() {
    if runs_elsewhere() {
        return;
    }
    let disk_mib = 5 * 40 + 8 * SEGMENT_MIB;
    let cluster = node_on_disk_of(disk_mib).await;
    for written in 1..=disk_mib {
        put_patiently(&cluster, written % 40).await;
        if written % 100 == 0 {
            assert!(back_up(&cluster).await.expect("there is space") > 40 << 20);
        }
    }
    cluster.any().admin().purge(PATIENCE).await.expect("there is space");
    assert_eq!(cluster.select("SELECT count(*) FROM files").await, "40");
}

#[tokio::test]
async fn database_that_outgrows_its_disk_recovers_by_deleting_a_part() {
    if runs_elsewhere() {
        return;
    }
    let cluster = node_on_disk_of(240).await;
    let mut rows = 0;
    for _ in 0..3 {
        while put(&cluster, rows).await {
            rows += 1;
        }
        // A snapshot that is under way may free the log.
        drop(cluster.any().snapshot().await);
    }
    assert!((20..60).contains(&rows), "{rows} MiB leave no space for a snapshot");
    wait_until(|| cluster.any().status().disk_room != DiskSpace::Full).await;
    cluster.must("DELETE FROM files WHERE id >= 20").await;
    cluster.any().snapshot().await.expect("its space was kept");
    for id in 0..20 {
        put_patiently(&cluster, id).await;
    }
}

#[tokio::test]
async fn copies_that_do_not_fit_fail_before_they_take_space() {
    if runs_elsewhere() {
        return;
    }
    let mut cluster = node_on_disk_of(200).await;
    insert_zeros(&cluster, 60).await;
    leave_free(cluster.hosts.dir.path(), 28);
    let words = "no space for copies of the database, which need 137 MiB";
    assert_refused(back_up(&cluster).await, words);
    assert_refused(cluster.any().snapshot().await, words);
    assert_refused(cluster.any().admin().purge(Duration::from_secs(2)).await, "twice its state");
    assert!(put(&cluster, 1).await);
    cluster.hosts.stop(1).await;
    let mut database = Sqlite::open(cluster.state_dir(1), SCHEMA).expect("it opens");
    assert_refused(database.erase_deleted(), "no space for copies");
}

#[tokio::test]
async fn deleting_frees_a_disk_that_other_files_have_filled() {
    if runs_elsewhere() {
        return;
    }
    let cluster = node_on_disk_of(200).await;
    insert_zeros(&cluster, 60).await;
    // Both logs give space back at first.
    cluster.must("DELETE FROM files WHERE id = 60").await;
    wait_until(|| {
        leave_free(cluster.hosts.dir.path(), 10);
        cluster.any().status().disk_room == DiskSpace::Low
    })
    .await;
    assert!(!put(&cluster, 0).await);
    cluster.must("DELETE FROM files WHERE id > 2").await;
    // A state check that still reads the old rows keeps the file from shrinking.
    let patience = Patience { limit: PATIENCE, pause: Duration::from_millis(100) };
    patience.expect("the rest fits", async || cluster.any().snapshot().await.ok()).await;
    assert!(fs::metadata(cluster.state_dir(1).join("state.db")).expect("it exists").len() < 3 << 20);
    put_patiently(&cluster, 0).await;
    assert_eq!(cluster.select("SELECT id FROM files").await, "0, 1, 2");
}

#[tokio::test]
async fn deletion_that_would_fill_the_disk_is_refused_and_its_portions_are_taken() {
    if runs_elsewhere() {
        return;
    }
    let cluster = node_on_disk_of(200).await;
    cluster.must(&format!("{} INSERT INTO files SELECT i, zeroblob(1000) FROM n", count_to(30_000))).await;
    wait_until(|| {
        leave_free(cluster.hosts.dir.path(), 12);
        cluster.any().status().disk_room == DiskSpace::Low
    })
    .await;
    assert_refused(cluster.run("DELETE FROM files WHERE id % 2").await, "Delete in portions");
    cluster.must("DELETE FROM files WHERE id <= 200").await;
    assert_eq!(cluster.select("SELECT count(*) FROM files").await, "29800");
}

#[test]
fn commit_that_fills_the_disk_gives_its_space_back() {
    if runs_elsewhere() {
        return;
    }
    mount(&env::temp_dir(), 8);
    let mut alone = Alone::new(revision::NEWEST, with_schema(SCHEMA));
    alone.apply(command("INSERT INTO files VALUES (1, zeroblob(1 << 20))")).expect("it fits");
    drop(alone.db.apply(
        &mut ApplyContext::for_test(3, Duration::ZERO),
        command("INSERT INTO files VALUES (2, zeroblob(9 << 20))"),
    ));
    assert_refused(alone.db.commit(&Records::for_test(3)), "full");
    assert!(RealDisk.free_bytes(alone.place.path()).expect("measured") > Some(4 << 20));
    assert_eq!(alone.reopen(with_schema(SCHEMA)).select("SELECT id, length(body) FROM files"), "1|1048576");
}

#[tokio::test]
async fn snapshot_is_received_only_if_it_can_be_loaded() {
    if runs_elsewhere() {
        return;
    }
    let mut cluster = node_on_disk_of(400).await;
    insert_zeros(&cluster, 20).await;
    cluster.any().admin().purge(PATIENCE).await.expect("a snapshot replaces the log");
    let disk = cluster.hosts.data_dir(2);
    fs::create_dir_all(&disk).expect("a directory");
    mount(&disk, 100);
    cluster.restart(2, |_: &Path| Sqlite::open(disk.join("state"), SCHEMA)).await;
    leave_free(&disk, 50);
    let voters = DesiredMembership::of_voters([1, 2]).address(2, cluster.hosts.address(2));
    let make_room = async {
        // The time only gives a wrong load its chance to stop the member.
        tokio::time::sleep(Duration::from_secs(3)).await;
        fs::remove_file(disk.join("other")).expect("it exists");
    };
    tokio::join!(cluster.node(1).change_membership(voters), make_room).0.expect("the member catches up");
    assert_eq!(cluster.select("SELECT count(*) FROM files").await, "20");
}

/// A database that was just imported is such a group too.
#[tokio::test]
async fn group_without_a_first_command_serves_reads_and_deletions_on_a_low_disk() {
    if runs_elsewhere() {
        return;
    }
    let cluster = node_on_disk_of(SEGMENT_MIB + 14).await;
    assert_eq!(cluster.select("SELECT count(*) FROM files").await, "0");
    assert_eq!(cluster.any().status().disk_room, DiskSpace::Low);
    cluster.must("DELETE FROM files").await;
    assert!(!put(&cluster, 1).await);
}
