//! Backups that are encoded while they are read.

use std::io::{self, Read};

use raft_actor::backup::{BackupFile, BackupWriter, NewCluster, TakeBackupError, restore};
use raft_actor::internal::backup::BackupEndCheck;
use raft_actor::transport::LocalNetwork;
use raft_actor::{ApplyContext, LocalCluster, StateMachine};
use serde::{Deserialize, Serialize};

use crate::support::{LONG_TIMEOUT, single_host};

/// A list of texts. With `LOSES`, its serde attributes lose the number of texts.
#[derive(Clone, Default, Serialize, Deserialize)]
struct Texts<const LOSES: bool, const CHECKS: bool> {
    texts: Vec<String>,
    #[serde(skip_deserializing)]
    count: usize,
}

impl<const LOSES: bool, const CHECKS: bool> StateMachine for Texts<LOSES, CHECKS> {
    /// The length of a new text.
    type Command = usize;
    type Response = ();
    type Query = ();
    type Answer = usize;

    fn apply(&mut self, _: &mut ApplyContext<'_>, length: usize) {
        self.texts.push("x".repeat(length));
        self.count += usize::from(LOSES);
    }

    fn query(&self, (): ()) -> usize {
        self.texts.len()
    }

    fn checks_snapshots() -> bool {
        CHECKS
    }
}

/// Starts one node whose state is larger than all buffers of a stream.
async fn node_with_large_state<S: StateMachine<Command = usize> + Default>() -> LocalCluster<S> {
    let cluster = LocalCluster::<S>::start(1).await.expect("starts");
    assert!(cluster.node(1).with_timeout(LONG_TIMEOUT).write_many([1 << 20; 4]).await.iter().all(Result::is_ok));
    cluster
}

#[actix_rt::test]
async fn stream_has_the_state_of_its_beginning_and_takes_no_snapshot() {
    let cluster = node_with_large_state::<Texts<false, true>>().await;
    let node = cluster.node(1);
    let place = tempfile::tempdir().expect("a directory");
    let mut stream = node.admin().stream_backup().await.expect("it is the only one");
    node.write(1).await.expect("the node serves meanwhile");
    let error = node.admin().stream_backup().await.expect_err("the first is not read yet");
    assert!(matches!(error, TakeBackupError::InProgress { .. }), "{error}");

    let file = place.path().join("backup");
    let data = place.path().join("data");
    let mut writer = BackupWriter::create(&file).expect("the name is free");
    let bytes = io::copy(&mut stream, &mut writer).expect("the node runs");
    assert_eq!(writer.finish().expect("it is complete").size_bytes, bytes);
    assert_eq!(node.status().snapshot_index.get(), 0);
    node.admin().stream_backup().await.expect("the first was read to its end");

    let backup = BackupFile::open(&file).expect("it is complete");
    restore(&[backup], &data, &NewCluster::of(1).address("local:1").name("new")).expect("the directory is new");
    let host = single_host(&LocalNetwork::default()).cluster("new").data_dir(&data);
    let restored = host.start(Texts::<false, true>::default()).await.expect("it was restored");
    assert_eq!(restored.with_timeout(LONG_TIMEOUT).read(()).await.expect("it leads alone"), 4);
}

#[actix_rt::test]
async fn state_that_loses_data_gets_no_complete_backup() {
    let cluster = node_with_large_state::<Texts<true, true>>().await;
    let mut bytes = Vec::new();
    let mut end = BackupEndCheck::default();
    let mut stream = cluster.node(1).admin().stream_backup().await.expect("it begins");
    let error = stream.read_to_end(&mut bytes).expect_err("the count is lost");
    assert!(error.to_string().contains("read back as another state"), "{error}");
    end.append(&bytes);
    assert!(!end.is_complete());
}

#[actix_rt::test]
async fn machine_without_checks_is_not_read_back() {
    let cluster = node_with_large_state::<Texts<true, false>>().await;
    let node = cluster.node(1).admin().with_timeout(LONG_TIMEOUT);
    node.snapshot().await.expect("the loss is not noticed");
    let mut bytes = Vec::new();
    node.stream_backup().await.expect("it begins").read_to_end(&mut bytes).expect("the loss is not noticed");
    for (length, is_complete) in [(bytes.len(), true), (bytes.len() - 1, false), (1 << 20, false), (0, false)] {
        let mut end = BackupEndCheck::default();
        bytes[..length]
            .chunks(1 << 16)
            .flat_map(|piece| piece.rchunks(65_530).rev())
            .for_each(|piece| end.append(piece));
        assert_eq!(end.is_complete(), is_complete, "{length}");
    }
}

#[actix_rt::test]
async fn unread_stream_ends_with_its_reader_or_its_node() {
    let cluster = node_with_large_state::<Texts<false, true>>().await;
    let node = cluster.node(1).admin();
    drop(node.stream_backup().await.expect("it is the only one"));
    let mut unread = loop {
        match node.stream_backup().await {
            Ok(stream) => break stream,
            Err(error) => assert!(matches!(error, TakeBackupError::InProgress { .. }), "{error}"),
        }
        actix_rt::task::yield_now().await;
    };
    cluster.shutdown().await;
    let error = io::copy(&mut unread, &mut io::sink()).expect_err("the node has stopped");
    assert!(error.to_string().contains("stopped"), "{error}");
}
