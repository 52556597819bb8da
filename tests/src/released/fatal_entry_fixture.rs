//! Two members of which the first has stopped at a fatal entry: their apply records, and the evidence of the second.

use std::fs;
use std::path::Path;

use futures_util::future::join_all;
use raft_actor::internal::recovery::{plan_past_fatal_entry, recover_past_fatal_entry, write_evidence};
use raft_actor::internal::sim_disk::SimDisk;
use raft_actor::recovery::{CutRefusal, RecoveryError};
use raft_actor::transport::LocalNetwork;
use raft_actor::{ApplyContext, RaftClient, RaftHost, StateMachine};
use serde::{Deserialize, Serialize};
use tempfile::TempDir;

use super::client_answers::WAIT_MAX;
use super::disk_archive::write_file;
use super::shared_groups_fixture::host_builder;
use super::{Disks, pack, unpack_directory};

/// Where the disk of node 1 has the copy of the evidence.
const EVIDENCE_FILE: &str = "/evidence-2";
const REASON: &str = "zero is fatal";

/// Released builds have written data with this type, so it must never change.
#[derive(Clone, Default, Serialize, Deserialize)]
struct Sum(u64);

impl StateMachine for Sum {
    type Command = u64;
    type Response = ();
    type Query = ();
    type Answer = u64;

    fn apply(&mut self, ctx: &mut ApplyContext<'_>, amount: u64) {
        if amount == 0 {
            ctx.fail(std::io::Error::other(REASON));
        }
        self.0 += amount;
    }

    fn query(&self, (): ()) -> u64 {
        self.0
    }
}

/// Copies each disk into a real directory that is named after its node, because this recovery takes no other disk.
fn copy_to_directory(disks: &Disks) -> TempDir {
    let place = TempDir::new().expect("a temporary directory");
    unpack_directory(&pack(disks), place.path()).expect("there is space");
    place
}

pub(super) async fn write() -> Disks {
    let (disks, network) = (Disks::from([1, 2].map(|node| (node, SimDisk::new(node)))), LocalNetwork::default());
    let start = async |node| host_builder(node, &disks, &network).start(Sum::default()).await.expect("it starts");
    let nodes = join_all([1, 2].map(start)).await;
    let first = nodes[0].with_timeout(WAIT_MAX);
    for amount in [1, 2, 4] {
        first.apply_once(amount).await.expect("it is applied");
    }
    first.transfer_leadership(first.status().node_id).await.expect("node 1 leads");
    first.apply_once(0).await.expect_err("it is fatal");
    first.stopped().await;
    join_all(nodes.iter().map(|node| node.shutdown())).await;

    let place = copy_to_directory(&disks);
    let entry = match plan_past_fatal_entry(place.path().join("1/data"), &[]) {
        Err(RecoveryError::Cut(CutRefusal::EvidenceMissing { index, .. })) => index,
        other => panic!("node 1 must ask for evidence: {other:?}"),
    };
    let evidence = write_evidence(place.path().join("2/data"), entry).expect("node 2 has stopped");
    write_file(&disks[&1], Path::new(EVIDENCE_FILE), &fs::read(evidence).expect("it was written"));
    disks
}

/// Recovers node 1 of [`Scenario::FatalEntry`](super::Scenario::FatalEntry), with the stored evidence and with that of this build.
///
/// # Panics
/// If the recovery is refused, or loses an acknowledged command.
pub async fn continue_past_fatal_entry(disks: &Disks) {
    let place = copy_to_directory(disks);
    let (data, stored) = (place.path().join("1/data"), [place.path().join(format!("1{EVIDENCE_FILE}"))]);
    let planned = plan_past_fatal_entry(&data, &stored).expect("the evidence is valid").fatal_entry.expect("an entry");
    assert!(planned.reason.contains(REASON), "{planned:?}");
    let written = write_evidence(place.path().join("2/data"), planned.index).expect("node 2 has stopped");
    recover_past_fatal_entry(&data, &[written], &[]).expect("the apply records are valid");

    let builder = RaftHost::builder().node(1).cluster("released").data_dir(data).join();
    let raft = builder.transport(LocalNetwork::default().transport(1)).start(Sum::default()).await.expect("it starts");
    let raft = raft.with_timeout(WAIT_MAX);
    raft.apply_once(8).await.expect("it is applied");
    assert_eq!(raft.read(()).await.expect("it is answered"), 15);
    raft.shutdown().await;
}
