//! A host with a register on its disk, and a client that numbers its writes and knows all expected answers.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use raft_actor::internal::disk::Disk;
use raft_actor::internal::sim_disk::SimDisk;
use raft_actor::transport::LocalNetwork;
use raft_actor::{HostBuilder, RaftHandle, RaftHost, StartError, WriteError};
use raft_tests::register::{Command, DiskRegister, Get, Key, Response, Value};

pub(crate) type Handle = RaftHandle<DiskRegister>;

/// Configures a host that is a cluster of its own.
pub(crate) fn single_host(process: Arc<dyn Disk>) -> HostBuilder {
    RaftHost::builder()
        .node(1)
        .disk(process)
        .data_dir("/data")
        .log_segment_bytes(64 << 10)
        .transport(LocalNetwork::default().transport(1))
        .peers([(1, "local:1")])
        .found_if_empty()
}

/// Configures a host that is a cluster of its own and often takes a snapshot.
pub(crate) fn snapshotting_host(process: Arc<dyn Disk>) -> HostBuilder {
    single_host(process).snapshot_every(7).log_tail(0)
}

pub(crate) async fn start(disk: &SimDisk) -> Result<Handle, StartError> {
    let process = disk.process();
    snapshotting_host(Arc::clone(&process)).start(DiskRegister::open(process)).await
}

/// Kills the process. Nothing that it still does reaches the disk.
pub(crate) async fn kill(disk: &SimDisk, raft: Handle) {
    disk.kill_process();
    let stopped = raft.stopped();
    drop(raft);
    stopped.await;
}

/// A client. It numbers its writes from 1.
#[derive(Default)]
pub(crate) struct SessionClient {
    /// The key of each write, and the response if there was one.
    asked: Vec<(Key, Option<Response>)>,
}

impl SessionClient {
    fn command(&self, number: usize) -> Command {
        Command::Put { key: self.asked[number].0, value: number as Value + 1, filler: "x".repeat(40) }
    }

    /// Sends a new write.
    pub(crate) async fn write(&mut self, raft: &Handle) -> Result<(), WriteError> {
        let number = self.asked.len();
        self.asked.push((number as Key % 5, None));
        self.send_write(raft, number).await
    }

    /// Sends this number of new writes, which must succeed.
    pub(crate) async fn write_many(&mut self, raft: &Handle, count: usize) {
        for _ in 0..count {
            self.write(raft).await.expect("it works");
        }
    }

    async fn send_write(&mut self, raft: &Handle, number: usize) -> Result<(), WriteError> {
        let answer = raft.write_once("client", number as u64 + 1, self.command(number)).await?;
        let first = self.asked[number].1.get_or_insert(answer);
        assert_eq!(*first, answer, "write {number} got another answer before");
        Ok(())
    }

    /// Repeats all writes, and checks that each was applied once and in order.
    pub(crate) async fn check_applied_once(&mut self, raft: &Handle) {
        let mut values = BTreeMap::new();
        for number in 0..self.asked.len() {
            self.send_write(raft, number).await.expect("it works");
            let (key, answer) = self.asked[number];
            let previous = values.insert(key, number as Value + 1);
            assert_eq!(answer, Some(Response::Changed { previous }), "write {number}");
        }
        for (key, value) in values {
            assert_eq!(raft.read(Get(key)).await.expect("it works"), Some(value), "key {key}");
        }
    }
}

/// Returns the content of a file.
pub(crate) fn read_file(disk: &dyn Disk, path: &str) -> Vec<u8> {
    let file = disk.open(Path::new(path)).expect("it is there");
    let mut bytes = vec![0; usize::try_from(file.length().expect("readable")).expect("it is small")];
    file.read_at(&mut bytes, 0).expect("readable");
    bytes
}

/// Creates or replaces a file, durably.
pub(crate) fn write_file(disk: &dyn Disk, path: &str, bytes: &[u8]) {
    let directory = Path::new(path).parent().expect("it is in a directory");
    disk.create_directory(directory).expect("there is space");
    let file = disk.create(Path::new(path)).expect("there is space");
    file.write_at(bytes, 0).and_then(|()| file.sync_data()).expect("there is space");
    disk.sync_directory(directory).expect("there is space");
}
