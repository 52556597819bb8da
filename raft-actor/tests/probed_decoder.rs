//! The search for unwritten fields gives a decoder too few bytes. The test needs its own process, for the panic hook.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use raft_actor::Placement;
use raft_actor::prelude::*;
use raft_actor::transport::LocalNetwork;
use serde::{Deserialize, Deserializer, Serialize};

static HOOK_CALLS: AtomicU64 = AtomicU64::new(0);
static FAILED_DECODINGS: AtomicU64 = AtomicU64::new(0);

#[derive(Clone, Default, Serialize, Deserialize)]
struct Amount {
    cents: u64,
}

/// Its decoder expects only bytes that its encoder has written.
#[derive(Clone, Default, Serialize)]
struct Trusting(Amount);

impl<'de> Deserialize<'de> for Trusting {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        let amount = Amount::deserialize(from);
        FAILED_DECODINGS.fetch_add(amount.is_err().into(), Ordering::Relaxed);
        Ok(Self(amount.unwrap()))
    }
}

#[replicated]
#[derive(Default)]
struct Till {
    total: Trusting,
}

#[handlers]
impl Till {
    fn add(&mut self, cents: u64) {
        self.total.0.cents += cents;
    }
}

#[actix_rt::test]
async fn panic_at_a_probe_reaches_no_hook() {
    let earlier = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        HOOK_CALLS.fetch_add(1, Ordering::Relaxed);
        earlier(panic);
    }));
    let directory = tempfile::tempdir().unwrap();
    let host = RaftHost::builder().node(1).data_dir(directory.path()).transport(LocalNetwork::default().transport(1));
    let host = host.peers([(1, "local:1")]).found_if_empty().placement(Placement::current_thread());
    // A type is probed at its first snapshot, which the first switch would take during the start.
    let host = host.allow_mixed_builds();
    let raft = host.start(Till::default()).await.unwrap().with_timeout(Duration::from_secs(60));

    raft.add(5).await.unwrap();
    // The start has searched the type for collections, which fails the decoder too.
    HOOK_CALLS.store(0, Ordering::Relaxed);
    FAILED_DECODINGS.store(0, Ordering::Relaxed);
    raft.snapshot().await.unwrap();
    assert_ne!(FAILED_DECODINGS.load(Ordering::Relaxed), 0, "the state was probed");
    assert_eq!(HOOK_CALLS.load(Ordering::Relaxed), 0);

    std::panic::catch_unwind(|| panic!("another panic")).unwrap_err();
    assert_eq!(HOOK_CALLS.load(Ordering::Relaxed), 1);
}
