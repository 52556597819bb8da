//! A node on a real file system that becomes full.

use std::fs::{self, File};
use std::io::Write;
use std::path::Path;
use std::process::Command;

use raft_actor::consensus::DiskSpace;
use raft_actor::internal::test_counter::Counter;
use raft_actor::transport::LocalNetwork;
use raft_actor::{RaftHost, WriteError};

/// A small file system in memory. It is unmounted when this is dropped.
struct TmpfsMount<'a>(&'a Path);

impl<'a> TmpfsMount<'a> {
    /// Returns `None` if this process may not mount a file system.
    fn new(place: &'a Path) -> Option<Self> {
        let mut mount = Command::new("mount");
        mount.args(["-t", "tmpfs", "-o", "size=8m", "tmpfs"]).arg(place);
        mount.output().is_ok_and(|done| done.status.success()).then_some(Self(place))
    }
}

impl Drop for TmpfsMount<'_> {
    fn drop(&mut self) {
        let _ = Command::new("umount").arg("-l").arg(self.0).output();
    }
}

/// Writes a file until the disk is full.
fn fill_disk(path: &Path) {
    let mut file = File::create(path).expect("a file");
    while file.write_all(&[1; 4096]).is_ok() {}
}

/// The node takes writes again when there is free space.
#[tokio::test]
async fn full_disk_refuses_writes_but_serves_reads() {
    let place = tempfile::tempdir().expect("a directory");
    let Some(mounted) = TmpfsMount::new(place.path()) else {
        eprintln!("only root may mount a small disk; tests/tests/scenarios/disks.rs has the same on a simulated one");
        return;
    };
    let builder = RaftHost::builder().node(1).data_dir(place.path().join("data")).log_segment_bytes(1 << 20);
    let builder = builder.transport(LocalNetwork::default().transport(1)).peers([(1, "local:1")]).found_if_empty();
    let raft = builder.start(Counter::default()).await.expect("it starts");
    assert_eq!(raft.write(5).await.expect("there is space"), 5);
    assert!(raft.admin().log_counts().disk_free_bytes.is_some_and(|free| free < 8 << 20));

    let ballast = place.path().join("ballast");
    fill_disk(&ballast);
    raft.watch().wait_for(|status| status.disk_room != DiskSpace::Enough).await.expect("it runs");
    let refused = raft.write(1).await.expect_err("the disk is full");
    assert!(matches!(refused, WriteError::DiskFull { free_bytes: Some(free), .. } if free < 1 << 20), "{refused}");
    assert_eq!(raft.read(()).await.expect("a read needs no space"), 5);

    fs::remove_file(ballast).expect("it is there");
    raft.watch().wait_for(|status| status.disk_room == DiskSpace::Enough).await.expect("it runs");
    assert_eq!(raft.write(1).await.expect("there is space again"), 6);
    raft.shutdown().await;
    drop(mounted);
}
