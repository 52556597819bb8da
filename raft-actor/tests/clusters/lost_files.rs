//! Files that the next start needs are deleted while their node runs.

use std::fs;
use std::path::{Path, PathBuf};

use raft_actor::handle::CanStopError;
use raft_actor::internal::test_counter::Counter;
use raft_actor::internal::{DataDirectory, ProgramFile, watch_file};
use raft_actor::transport::LocalNetwork;
use raft_actor::{LocalCluster, NodeId, Placement};
use raft_test_support::wait::{eventually_async, wait_until};

use crate::support::{LONG_TIMEOUT, gauge, host_on_disk};

fn files_in(directory: &Path, word: &str) -> Vec<PathBuf> {
    let all = fs::read_dir(directory).expect("a directory").map(|file| file.expect("a file").path());
    let mut found =
        Vec::from_iter(all.filter(|path| path.file_name().is_some_and(|name| name.to_string_lossy().contains(word))));
    found.sort();
    found
}

#[tokio::test]
async fn deleted_files_are_written_again_and_the_only_voter_loses_nothing() {
    let network = LocalNetwork::default();
    let place = tempfile::tempdir().expect("a directory");
    let host = || host_on_disk(&network, place.path(), 1).log_segment_bytes(64 << 10);
    let raft = host().found().start(Counter::default()).await.expect("starts").with_timeout(LONG_TIMEOUT);
    raft.write(1).await.expect("it leads");
    raft.snapshot().await.expect("it runs");
    let data = place.path().join("1");
    let mut sum = 1;
    while files_in(&data.join("wal"), "segment-").len() < 4 {
        assert!(raft.write_many([1; 500]).await.iter().all(Result::is_ok));
        sum += 500;
    }
    fs::write(data.join("program"), "shop").expect("a directory");
    watch_file(&raft.admin(), ProgramFile::Own { name: "program", content: b"shop".to_vec() });

    let mut lost = Vec::from(["identity", "lock", "wal/lock", "program"].map(|name| data.join(name)));
    lost.extend(files_in(&data.join("snapshots/1"), ".snapshot"));
    let segment = files_in(&data.join("wal"), "segment-").swap_remove(1);
    for file in lost.iter().chain([&segment]) {
        fs::remove_file(file).expect("it exists");
    }
    fs::remove_dir_all(data.join("snapshots")).expect("it exists");
    wait_until(|| lost.iter().all(|file| file.exists()) && gauge(&raft.admin(), "raft_lost_files") == 0).await;
    assert!(DataDirectory::open(&data).is_err(), "it is locked again");
    assert_eq!(fs::read(data.join("program")).expect("it exists"), b"shop");
    assert_eq!(raft.write(1).await.expect("it still serves"), sum + 1);

    raft.shutdown().await;
    let restarted = host().join().start(Counter::default()).await.expect("it has all its files");
    assert_eq!(restarted.with_timeout(LONG_TIMEOUT).read(()).await.expect("it leads"), sum + 1);
    restarted.shutdown().await;
}

/// Deletes all files below a directory, as a cleaner of old files does.
fn clean(directory: &Path) {
    for path in files_in(directory, "") {
        if path.is_dir() { clean(&path) } else { drop(fs::remove_file(&path)) }
    }
}

#[tokio::test]
async fn only_voter_loses_nothing_when_all_its_files_are_deleted() {
    for (segments, is_idle) in [(1, true), (1, false), (3, true), (3, false)] {
        let network = LocalNetwork::default();
        let place = tempfile::tempdir().expect("a directory");
        let host = || host_on_disk(&network, place.path(), 1).log_segment_bytes(64 << 10);
        let raft = host().found().start(Counter::default()).await.expect("starts").with_timeout(LONG_TIMEOUT);
        let data = place.path().join("1");
        let wal = data.join("wal");
        let mut sum = raft.write(1).await.expect("it leads");
        raft.snapshot().await.expect("it runs");
        while files_in(&wal, "segment-").len() < segments {
            assert!(raft.write_many([1; 500]).await.iter().all(Result::is_ok));
            sum += 500;
        }
        // The second time, the node has to recognize the locks and the directory that it has created itself.
        for removes_wal in [true, false] {
            let active = files_in(&wal, "segment-").pop().expect("a segment");
            clean(&data);
            if removes_wal {
                // This fails if the node has been faster.
                drop(fs::remove_dir(&wal));
            }
            if !is_idle {
                sum += 1;
                assert_eq!(raft.write(1).await.expect("it still serves"), sum);
                assert!(files_in(&wal, "segment-").last() >= Some(&active), "the write is on the disk");
            }
            let has_snapshot = || !files_in(&data.join("snapshots/1"), ".snapshot").is_empty();
            wait_until(|| {
                data.join("identity").exists() && has_snapshot() && gauge(&raft.admin(), "raft_lost_files") == 0
            })
            .await;
            assert!(DataDirectory::open(&data).is_err(), "it is locked again");
        }
        assert_eq!(raft.write(1).await.expect("it still serves"), sum + 1);

        raft.shutdown().await;
        let restarted = host().join().start(Counter::default()).await.expect("it has all its files");
        assert_eq!(restarted.with_timeout(LONG_TIMEOUT).read(()).await.expect("it leads"), sum + 1);
        restarted.shutdown().await;
    }
}

#[actix_rt::test]
async fn node_writes_no_segment_into_a_directory_that_is_no_longer_its_own() {
    for case in ["taken", "unmounted", "log unmounted", "gone"] {
        let network = LocalNetwork::default();
        let place = tempfile::tempdir().expect("a directory");
        let host = host_on_disk(&network, place.path(), 1).log_segment_bytes(64 << 10);
        // On this thread, the node cannot act between the steps below.
        let host = host.placement(Placement::current_thread()).found();
        let raft = host.start(Counter::default()).await.expect("starts").with_timeout(LONG_TIMEOUT);
        raft.write(1).await.expect("it leads");
        let data = place.path().join("1");
        let wal = data.join("wal");
        let unmount = |path: &Path| fs::rename(path, place.path().join("away")).and_then(|()| fs::create_dir(path));
        let mut other = None;
        match case {
            "taken" => {
                clean(&data);
                other = Some(DataDirectory::open(&data).expect("it seems unused"));
            }
            "unmounted" => unmount(&data).expect("moves"),
            "log unmounted" => unmount(&wal).expect("moves"),
            _ => fs::remove_dir_all(&data).expect("it exists"),
        }
        assert!(raft.write(1).await.is_err(), "{case}");
        let reason = raft.stopped().await.to_string();
        assert!(reason.contains("cannot write the file again there"), "{case}: {reason}");
        assert!(!wal.exists() || files_in(&wal, "segment-").is_empty(), "{case}");
        assert_eq!(data.join("lock").exists(), other.is_some() || case == "log unmounted", "{case}");
    }
}

#[tokio::test]
async fn each_member_refuses_the_stop_of_a_node_that_cannot_write_a_lost_file() {
    let place = tempfile::tempdir().expect("a directory");
    let builder = LocalCluster::<Counter>::builder(3).data_dir(place.path());
    let cluster = builder.start(Counter::default).await.expect("starts");
    let node = cluster.node(2).with_timeout(LONG_TIMEOUT);
    node.write(5).await.expect("all run");
    let certificate = place.path().join("certificate");
    watch_file(&node.admin(), ProgramFile::OfOperator(certificate.clone()));
    let obstacle = place.path().join("2/identity.tmp");
    fs::remove_file(&obstacle).and_then(|()| fs::create_dir(&obstacle)).expect("a directory takes its place");
    fs::remove_file(place.path().join("2/identity")).expect("it exists");

    // The certificate is missing at first, and then empty.
    let put_back = "Put the file back";
    for (file, advice, next_content) in [
        ("certificate", put_back, Some("")),
        ("certificate", put_back, Some("key")),
        ("identity", "Keep it running", None),
    ] {
        for asked in cluster.running() {
            let refusal = async || match asked.admin().can_stop(NodeId::new(2)).await {
                Err(CanStopError::FileLost { detail, .. }) if detail.contains(file) => Some(detail),
                _ => None,
            };
            let detail = eventually_async("the node names the file", refusal).await;
            assert!(detail.contains(advice), "{detail}");
        }
        if let Some(content) = next_content {
            fs::write(&certificate, content).expect("a directory");
        }
    }
    assert_eq!(gauge(&node.admin(), "raft_lost_files"), 1);
    assert_eq!(node.read(()).await.expect("it still serves"), 5);
    eventually_async("another node may stop", async || node.admin().can_stop(NodeId::new(3)).await.ok()).await;

    fs::remove_dir(&obstacle).expect("it exists");
    wait_until(|| gauge(&node.admin(), "raft_lost_files") == 0).await;
    assert!(place.path().join("2/identity").exists());
    eventually_async("the node may stop", async || node.admin().can_stop(NodeId::new(2)).await.ok()).await;
    cluster.shutdown().await;
}

/// With an identity, the copy would count as the node, although it lacks the last write.
#[tokio::test]
async fn identity_is_not_written_beside_an_older_copy_of_the_log() {
    let network = LocalNetwork::default();
    let place = tempfile::tempdir().expect("a directory");
    let host = || host_on_disk(&network, place.path(), 1).log_segment_bytes(1 << 20);
    let raft = host().found().start(Counter::default()).await.expect("starts").with_timeout(LONG_TIMEOUT);
    raft.write(1).await.expect("it leads");
    let data = place.path().join("1");
    let copy = place.path().join("copy");
    let segment = "wal/segment-0000000001.wal";
    fs::create_dir_all(copy.join("wal"))
        .and_then(|()| fs::copy(data.join(segment), copy.join(segment)))
        .expect("copies");
    raft.write(1).await.expect("it leads");

    fs::rename(&data, place.path().join("away")).and_then(|()| fs::rename(&copy, &data)).expect("moves");
    // The question makes the node look at once.
    assert!(raft.admin().can_stop(NodeId::new(1)).await.is_err());
    raft.stopped().await;
    assert!(!data.join("identity").exists());
    assert!(host().join().start(Counter::default()).await.is_err());
}
