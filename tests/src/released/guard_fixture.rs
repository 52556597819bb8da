//! One host with what guards its states against a changed build: the first state and a repair and a failed command in the log, the record of the marks,
//! and the state of a stop. Builds have written data with these commands, so they must never change.

use raft_actor::handle::RepairOptions;
use raft_actor::internal::founded_by_majority;
use raft_actor::internal::sim_disk::SimDisk;
use raft_actor::transport::LocalNetwork;
use raft_actor::{ApplyContext, GroupOptions, HostBuilder, StateMachine, WriteError};
use serde::{Deserialize, Serialize};

use super::Disks;
use super::client_answers::WAIT_MAX;
use super::shared_groups_fixture::host_builder;

/// Begins with `FIRST`, and keeps `FEE` of each payment.
#[derive(Clone, Serialize, Deserialize)]
struct Till<const FIRST: u64, const FEE: u64> {
    sum: u64,
}

impl<const FIRST: u64, const FEE: u64> Till<FIRST, FEE> {
    const NEW: Self = Self { sum: FIRST };
}

impl<const FIRST: u64, const FEE: u64> StateMachine for Till<FIRST, FEE> {
    type Command = u64;
    type Response = ();
    type Query = ();
    type Answer = u64;

    fn apply(&mut self, _: &mut ApplyContext<'_>, cents: u64) {
        self.sum += cents;
        self.sum -= if cents < FEE { std::panic::resume_unwind(Box::new("it is too little")) } else { FEE };
    }

    fn query(&self, (): ()) -> u64 {
        self.sum
    }
}

fn builder(disks: &Disks) -> HostBuilder {
    host_builder(1, disks, &LocalNetwork::default())
}

fn options(group: u64) -> GroupOptions {
    let options = founded_by_majority(GroupOptions::default(), [(1, "local:1")]);
    if group == 3 { options.supervised() } else { options }
}

pub(super) async fn write() -> Disks {
    let disks = Disks::from([(1, SimDisk::new(1))]);
    // With a build in charge, a stop would take a snapshot instead.
    let host = builder(&disks).allow_mixed_builds().start_host().await.expect("the host starts");
    // A group whose last handle is dropped stops as in a crash.
    let mut handles = Vec::new();
    for group in [1, 2, 3] {
        let raft = host.create_group(group, Till::<7, 1>::NEW, options(group)).await.expect("it is new");
        let raft = raft.with_timeout(WAIT_MAX);
        raft.write(100).await.expect("it is answered");
        if group == 2 {
            raft.admin().repair(1, RepairOptions::default()).await.expect("there is one state");
            raft.write(100).await.expect("it is answered");
        } else if group == 3 {
            raft.write_once("till", 1, 0).await.expect_err("it panics");
        }
        handles.push(raft);
    }
    host.shutdown().await;
    disks
}

/// Opens the groups of [`Scenario::Guard`](super::Scenario::Guard) with another `Default`, and with another rule.
///
/// # Panics
/// If a sum has changed, or a request fails.
pub async fn continue_guarded(disks: &Disks) {
    let host = builder(disks).start_host().await.expect("the host starts");
    let first = host.open_group(1, Till::<500, 1>::NEW, options(1)).await.expect("it opens");
    let second = host.open_group(2, Till::<7, 5>::NEW, options(2)).await.expect("it opens");
    assert_eq!(first.with_timeout(WAIT_MAX).read(()).await.expect("it is answered"), 106);
    assert_eq!(second.with_timeout(WAIT_MAX).read(()).await.expect("it is answered"), 205);
    let third = host.open_group(3, Till::<7, 1>::NEW, options(1)).await.expect("it opens").with_timeout(WAIT_MAX);
    assert!(matches!(third.write_once("till", 1, 0).await, Err(WriteError::Panicked { .. })));
    assert_eq!(third.read(()).await.expect("it is answered"), 106);
    host.shutdown().await;
}
