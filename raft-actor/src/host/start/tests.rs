//! A host that does not start, or whose start is given up, leaves nothing behind.

use std::io;
use std::path::Path;
use std::pin::pin;
use std::sync::{Arc, Mutex, mpsc};

use futures_util::future::{Either, select};
use tokio::sync::mpsc::{UnboundedReceiver, unbounded_channel};
use tokio::task::yield_now;

use super::*;
use crate::host::{GroupOptions, NodeThread, Placement};
use crate::log_storage::LogError;
use crate::state_machine::{ApplyContext, OnDisk, Records};
use crate::transport::LocalNetwork;

/// A state machine on disk that has stored nothing yet. Its function is called when the host reads what is stored.
#[derive(Clone, Default, serde::Serialize, serde::Deserialize)]
struct EmptyDiskMachine {
    #[serde(skip)]
    on_read: Option<Arc<dyn Fn() -> io::Result<()> + Send + Sync>>,
}

impl StateMachine for EmptyDiskMachine {
    type Command = u64;
    type Response = u64;
    type Query = ();
    type Answer = u64;

    fn apply(&mut self, _: &mut ApplyContext<'_>, number: u64) -> u64 {
        number
    }

    fn query(&self, (): ()) -> u64 {
        0
    }

    fn on_disk(&mut self) -> Option<&mut dyn OnDisk> {
        Some(self)
    }

    fn is_comparable() -> bool {
        false
    }
}

impl OnDisk for EmptyDiskMachine {
    fn commit(&mut self, _: &Records) -> io::Result<()> {
        Ok(())
    }

    fn records(&self) -> io::Result<Vec<(Vec<u8>, Vec<u8>)>> {
        self.on_read.as_ref().map_or(Ok(()), |read| read()).map(|()| Vec::new())
    }

    fn sync(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Returns a state machine that reports when the host reads what it has stored, and then blocks until the test lets it
/// continue.
fn blocking_machine() -> (EmptyDiskMachine, UnboundedReceiver<()>, mpsc::Sender<()>) {
    let (reads, is_reading) = unbounded_channel();
    let (go_on, may_go_on) = mpsc::channel();
    let may_go_on = Mutex::new(may_go_on);
    let read = move || {
        reads.send(()).expect("the test waits");
        may_go_on.lock().expect("no panic").recv().map_err(io::Error::other)
    };
    (EmptyDiskMachine { on_read: Some(Arc::new(read)) }, is_reading, go_on)
}

/// Builds a host that is a cluster of its own.
fn builder(network: &LocalNetwork, place: &Path, placement: &Placement) -> HostBuilder {
    RaftHost::builder()
        .node(1)
        .data_dir(place)
        .log_segment_bytes(64 << 10)
        .transport(network.transport(1))
        .peers([(1, "local:1")])
        .found_if_empty()
        .placement(placement.clone())
}

#[actix_rt::test]
async fn failed_start_frees_directory_and_address() {
    let thread = NodeThread::spawn("shared").expect("a thread");
    for placement in [Placement::own_threads(), Placement::on_thread(&thread), Placement::current_thread()] {
        let network = LocalNetwork::default();
        let place = tempfile::tempdir().expect("a directory");
        for _ in 0..3 {
            let refusing = EmptyDiskMachine { on_read: Some(Arc::new(|| Err(io::ErrorKind::PermissionDenied.into()))) };
            let error = builder(&network, place.path(), &placement).start(refusing).await.err();
            assert!(matches!(error, Some(StartError::Machine(_))), "{error:?}");
        }
        let raft =
            builder(&network, place.path(), &placement).start(EmptyDiskMachine::default()).await.expect("all is free");
        assert_eq!(raft.write(5).await.expect("it decides alone"), 5);
        raft.shutdown().await;
    }
}

/// If the data directory were released before the state machine has ended, the next start could load a second state
/// machine that works on the same files.
#[actix_rt::test]
async fn cancelled_start_holds_lock_until_machine_ends() {
    let network = LocalNetwork::default();
    let place = tempfile::tempdir().expect("a directory");
    let start = |machine| builder(&network, place.path(), &Placement::own_threads()).start(machine);
    let (slow, mut is_reading, go_on) = blocking_machine();
    let Either::Right(_) = select(pin!(start(slow)), pin!(is_reading.recv())).await else {
        panic!("it starts although its state machine is not loaded");
    };
    let error = start(EmptyDiskMachine::default()).await.err();
    assert!(matches!(error, Some(StartError::Log(LogError::Locked { .. }))), "{error:?}");
    go_on.send(()).expect("the state machine waits");
    loop {
        match start(EmptyDiskMachine::default()).await {
            Ok(raft) => return raft.shutdown().await,
            Err(StartError::Log(LogError::Locked { .. })) => yield_now().await,
            Err(error) => panic!("{error}"),
        }
    }
}

#[actix_rt::test]
async fn shutdown_during_group_open_waits_for_machine() {
    let network = LocalNetwork::default();
    let place = tempfile::tempdir().expect("a directory");
    let thread = NodeThread::spawn("shared").expect("a thread");
    let host = builder(&network, place.path(), &Placement::on_thread(&thread)).start_host().await.expect("starts");
    let (slow, mut is_reading, go_on) = blocking_machine();
    let create = host.create_group(7, slow, GroupOptions::default().founders([(1, "local:1")]));
    let mut create = pin!(create);
    let Either::Right(_) = select(create.as_mut(), pin!(is_reading.recv())).await else {
        panic!("it starts although its state machine is not loaded");
    };
    let others_run = async {
        let (done, is_done) = oneshot::channel();
        let yields = async move {
            for _ in 0..2000 {
                yield_now().await;
            }
            done.send(()).expect("the test waits");
        };
        assert!(thread.run(move || drop(actix_rt::spawn(yields))));
        is_done.await.expect("the thread lives");
    };
    let mut is_down = pin!(host.shutdown());
    let Either::Right(_) = select(is_down.as_mut(), pin!(others_run)).await else {
        panic!("the directory is free although the state machine may still use it");
    };
    go_on.send(()).expect("the state machine waits");
    is_down.await;
    assert!(matches!(create.await, Err(GroupError::HostStopped)));
}
