//! After a host has stopped, its directory and its address are free.

use raft_actor::internal::test_counter::Counter;
use raft_actor::transport::LocalNetwork;
use raft_actor::{NodeThread, Placement};

use crate::support::single_host;

async fn restart_repeatedly(placement: Placement) {
    let network = LocalNetwork::default();
    let place = tempfile::tempdir().expect("a directory");
    for run in 1..=20 {
        let builder = single_host(&network).data_dir(place.path()).log_segment_bytes(64 << 10);
        let host = builder.placement(placement.clone()).start(Counter::default()).await;
        let host = host.expect("the directory and the address are free");
        assert_eq!(host.write(1).await.expect("it decides alone"), run, "what was written before is still there");
        host.shutdown().await;
    }
}

#[actix_rt::test]
async fn host_on_current_thread_restarts_at_once() {
    restart_repeatedly(Placement::current_thread()).await;
}

#[actix_rt::test]
async fn host_on_shared_thread_restarts_at_once() {
    let thread = NodeThread::spawn("shared").expect("a thread");
    restart_repeatedly(Placement::on_thread(&thread)).await;
}

#[actix_rt::test]
async fn host_on_own_threads_restarts_at_once() {
    restart_repeatedly(Placement::own_threads()).await;
}
