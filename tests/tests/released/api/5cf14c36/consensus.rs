//! Uses the public items that 5cf14c36 added to `raft_actor::consensus`.

use std::collections::BTreeSet;
use std::fmt::Debug;
use std::hash::Hash;
use std::time::Duration;

use raft_actor::consensus::{
    ChangeOrigin, CommandPacker, Commands, DamageId, Effects, LocalChange, LogClock, Message, PresenceCheck,
    PresenceFindings, Raft, SuccessorRank, Time,
};
use raft_actor::group::{AbsenceReason, LogPosition, NodeId, QuorumShortfall, Settings};
use raft_actor::log_storage::{DiskSpace, HardState};
use raft_actor::transport::DirectoryId;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::super::any;

fn command_packer_api() {
    let _: CommandPacker = CommandPacker::leaving_room(any::<usize>());
}

fn commands_api() {
    let _: () = Commands::prepend(any::<&mut Commands>(), any::<&[u8]>());
}

fn damage_id_api() {
    let _: bool = DamageId::is_fault(any::<DamageId>());
}

fn local_change_api() {
    let _: LocalChange = LocalChange::CannotApply;
    let _: LocalChange = LocalChange::DiskBound { peer: any::<NodeId>(), directory: any::<DirectoryId>() };
    let _: LocalChange = LocalChange::Joined(any::<bool>());
    let _: LocalChange = LocalChange::DiskSpace(any::<DiskSpace>());
    let _: LocalChange = LocalChange::FullDiskAllowance(any::<u64>());
    let _: LocalChange = LocalChange::LogTailLimit(any::<Option<u64>>());
    let _: LocalChange = LocalChange::PostponeSnapshots(any::<u64>());
    let _: LocalChange = LocalChange::CheckPresenceBeforePromotions;
    let _: LocalChange = LocalChange::NextChangeOrigin(any::<ChangeOrigin>());
    let _: LocalChange = LocalChange::SnapshotSize(any::<u64>());
    let _: LocalChange = LocalChange::FarBehind(any::<bool>());
    let _: LocalChange = LocalChange::Successor { voter: any::<NodeId>(), rank: any::<SuccessorRank>() };
    implements!(LocalChange: Clone + Copy + Debug + Eq + Hash + PartialEq + Send + Sync);
}

fn log_clock_api() {
    let _: Duration = LogClock::at(any::<&LogClock>(), any::<Time>());
}

fn presence_findings_api<A1: Fn(NodeId) -> Option<bool>>() {
    let _: Option<Result<(), QuorumShortfall>> = PresenceFindings::leaves_a_leader(
        any::<&PresenceFindings>(),
        any::<&BTreeSet<NodeId>>(),
        any::<NodeId>(),
        any::<A1>(),
    );
}

fn raft_api() {
    let _: bool = Raft::is_damaged(any::<&Raft>());
    let _: Option<Time> = Raft::oldest_inflight(any::<&Raft>(), any::<NodeId>());
    let _: bool = Raft::is_urgent(any::<&Raft>(), any::<NodeId>(), any::<&Message>());
    let _: () = Raft::step_local(any::<&mut Raft>(), any::<Time>(), any::<LocalChange>(), any::<&mut Effects>());
    let _: bool = Raft::removes_returned_voter(any::<&Raft>(), any::<&PresenceCheck>(), any::<&BTreeSet<NodeId>>());
}

fn successor_rank_api() {
    let _: SuccessorRank = SuccessorRank::TooSlow;
    let _: SuccessorRank = SuccessorRank::Able;
    let _: SuccessorRank = SuccessorRank::Preferred;
    implements!(SuccessorRank: Clone + Copy + Debug + Eq + Hash + PartialEq + Send + Sync);
}

fn absence_reason_api() {
    let _: AbsenceReason = AbsenceReason::CannotApply;
}

fn settings_api() {
    implements!(Settings: DeserializeOwned + Serialize);
}

fn hard_state_api() {
    let _: HardState = HardState::for_rejoin(any::<HardState>(), any::<LogPosition>());
}
