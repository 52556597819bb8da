//! Uses the public items that 0a4a1d99 added to `raft_actor::web`.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;

use raft_actor::web::bodies::{
    CanStopAnswer, DropTimerAnswer, ExpectedMembers, GroupRow, MembershipAnswer, MembershipRequest, PurgeAnswer,
    RepairRequest, SnapshotAnswer, TransferAnswer, TransferRequest,
};
use raft_actor::web::support::AdminRoute;
use raft_actor_core::{GroupId, LogIndex, NodeId, Term};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::super::any;

fn can_stop_answer_api() {
    let _: bool = any::<CanStopAnswer>().can_stop;
    let _: Option<String> = any::<CanStopAnswer>().detail;
    let _: Option<usize> = any::<CanStopAnswer>().groups;
    let _: Option<Option<String>> = any::<CanStopAnswer>().http;
    let _: NodeId = any::<CanStopAnswer>().id;
    let _: CanStopAnswer = CanStopAnswer::yes(any::<NodeId>(), any::<Option<usize>>());
    implements!(CanStopAnswer: Debug + Send + Serialize + Sync);
}

fn drop_timer_answer_api() {
    let _: String = any::<DropTimerAnswer>().dropped;
    implements!(DropTimerAnswer: Debug + Send + Serialize + Sync);
}

fn expected_members_api() {
    let _: Vec<NodeId> = any::<ExpectedMembers>().voters;
    let _: Vec<NodeId> = any::<ExpectedMembers>().learners;
    implements!(ExpectedMembers: Debug + Default + DeserializeOwned + Send + Sync);
}

fn group_row_api() {
    let _: GroupId = any::<GroupRow>().group;
    let _: Option<NodeId> = any::<GroupRow>().leader_id;
    let _: Vec<NodeId> = any::<GroupRow>().voters;
    let _: Vec<NodeId> = any::<GroupRow>().learners;
    let _: Option<Term> = any::<GroupRow>().term;
    let _: Option<LogIndex> = any::<GroupRow>().last_applied;
    let _: Option<String> = any::<GroupRow>().problem;
    implements!(GroupRow: Debug + Send + Serialize + Sync);
}

fn membership_answer_api() {
    let _: LogIndex = any::<MembershipAnswer>().index;
    let _: BTreeSet<NodeId> = any::<MembershipAnswer>().learners;
    let _: Term = any::<MembershipAnswer>().term;
    let _: BTreeSet<NodeId> = any::<MembershipAnswer>().voters;
    let _: MembershipAnswer =
        MembershipAnswer::new(any::<LogIndex>(), any::<Term>(), any::<BTreeSet<NodeId>>(), any::<BTreeSet<NodeId>>());
    implements!(MembershipAnswer: Debug + Send + Serialize + Sync);
}

fn membership_request_api() {
    let _: Vec<NodeId> = any::<MembershipRequest>().voters;
    let _: Vec<NodeId> = any::<MembershipRequest>().learners;
    let _: BTreeMap<String, String> = any::<MembershipRequest>().peers;
    let _: Option<ExpectedMembers> = any::<MembershipRequest>().instead_of;
    let _: bool = any::<MembershipRequest>().force;
    implements!(MembershipRequest: Debug + Default + DeserializeOwned + Send + Sync);
}

fn purge_answer_api() {
    let _: usize = any::<PurgeAnswer>().groups;
    let _: BTreeSet<NodeId> = any::<PurgeAnswer>().hosts;
    let _: bool = any::<PurgeAnswer>().purged;
    implements!(PurgeAnswer: Debug + Send + Serialize + Sync);
}

fn repair_request_api() {
    let _: NodeId = any::<RepairRequest>().from;
    let _: bool = any::<RepairRequest>().force;
    let _: RepairRequest = RepairRequest::new(any::<NodeId>(), any::<bool>());
    implements!(RepairRequest: Debug + DeserializeOwned + Send + Sync);
}

fn snapshot_answer_api() {
    let _: Option<usize> = any::<SnapshotAnswer>().groups;
    let _: LogIndex = any::<SnapshotAnswer>().index;
    implements!(SnapshotAnswer: Debug + Default + Send + Serialize + Sync);
}

fn transfer_answer_api() {
    let _: NodeId = any::<TransferAnswer>().leader_id;
    let _: Option<u32> = any::<TransferAnswer>().shard;
    let _: Option<Term> = any::<TransferAnswer>().term;
    let _: TransferAnswer = TransferAnswer::of_shard(any::<u32>(), any::<NodeId>());
    implements!(TransferAnswer: Debug + Send + Serialize + Sync);
}

fn transfer_request_api() {
    let _: Option<NodeId> = any::<TransferRequest>().to;
    implements!(TransferRequest: Debug + Default + DeserializeOwned + Send + Sync);
}

fn admin_route_api() {
    let _: AdminRoute = AdminRoute::Repair;
    let _: AdminRoute = AdminRoute::DropTimer;
}
