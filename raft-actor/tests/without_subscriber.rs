//! A supervised program that has no subscriber of `tracing`. The test needs its own process, for the panic hook and for tracing's flag.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use raft_actor::prelude::*;
use raft_actor::transport::LocalNetwork;
use raft_actor::{Placement, WriteError};

static HOOK_CALLS: AtomicU64 = AtomicU64::new(0);

#[replicated]
#[derive(Default)]
struct Till(u64);

#[handlers]
impl Till {
    fn split(&mut self, among: u64) -> u64 {
        self.0 / among
    }
}

#[actix_rt::test]
async fn rehearsal_sets_no_subscriber_and_calls_no_hook() {
    let earlier = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        HOOK_CALLS.fetch_add(1, Ordering::Relaxed);
        earlier(panic);
    }));
    let host = RaftHost::builder().node(1).in_memory().transport(LocalNetwork::default().transport(1));
    let host = host.peers([(1, "local:1")]).found_if_empty().placement(Placement::current_thread());
    let raft = host.start(Till::default()).await.unwrap().with_timeout(Duration::from_secs(60));

    assert!(matches!(raft.split(0).await, Err(WriteError::Panicked { .. })));
    assert_eq!(HOOK_CALLS.load(Ordering::Relaxed), 0);
    assert!(!tracing::dispatcher::has_been_set(), "tracing would no longer fall back to the crate log");

    std::panic::catch_unwind(|| panic!("another panic")).unwrap_err();
    assert_eq!(HOOK_CALLS.load(Ordering::Relaxed), 1);
}
