//! A host in a process whose other parts use up all file descriptors. This test has a file of its own, because it
//! limits the file descriptors of its process.

use std::fs::File;

use raft_actor::RaftHost;
use raft_actor::internal::test_counter::Counter;
use raft_actor::transport::LocalNetwork;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

/// The application has opened all the files that it may.
#[actix_rt::test]
async fn log_rolls_over_without_free_descriptors() {
    let limit = Rlimit { current: Some(200), ..getrlimit(Resource::Nofile) };
    setrlimit(Resource::Nofile, limit).expect("a lower limit is always allowed");
    let place = tempfile::tempdir().expect("a directory");
    let start = || {
        RaftHost::builder()
            .node(1)
            .data_dir(place.path())
            .log_segment_bytes(16 << 10)
            .snapshot_every(100)
            .log_tail(0)
            .transport(LocalNetwork::default().transport(1))
            .peers([(1, "local:1")])
            .found_if_empty()
            .start(Counter::default())
    };
    let host = start().await.expect("a new directory");
    assert_eq!(host.write(1).await.expect("it decides alone"), 1);
    let mut hoard = Vec::new();
    for written in 2..=2000 {
        // Take every file descriptor that the host has closed meanwhile.
        hoard.extend(std::iter::from_fn(|| File::open("/").ok()));
        assert_eq!(host.write(1).await.expect("there is nothing wrong with its disk"), written);
    }
    assert!(!hoard.is_empty() && File::open("/").is_err());
    drop(hoard);
    host.shutdown().await;
    let host = start().await.expect("the directory is free");
    assert_eq!(host.read(()).await.expect("it decides alone"), 2000);
}
