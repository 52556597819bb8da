//! Uses the public items that a7a3dc3d added to `raft_actor::consensus`.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::{Debug, Display};
use std::hash::Hash;
use std::ops::{Deref, DerefMut};
use std::time::Duration;

use raft_actor::consensus::{
    AbsenceReason, AppendEntries, AppendEntriesReply, AppendOutcome, Autopilot, AutopilotRules, ChangeOrigin,
    ClockReading, CommandPacker, Configuration, DesiredMembership, DirectoryId, DiskSpace, Entries, Entry, EntryPacker,
    HardState, InstallSnapshot, LeaseReadSettings, Log, LogClock, LogIndex, LogPosition, LogWrite,
    MembershipChangeState, Message, MovedServer, NodeId, Payload, PreVote, PreVoteReply, PresenceCheck,
    PresenceFindings, QuorumShortfall, Raft, RequestVote, RequestVoteReply, SeededRng, SendEntriesOrder, Settings,
    SnapshotMeta, TargetMembership, Time, TimeoutNow, WaitingServer, notation,
};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::{any, iterator};

fn absence_reason_api() {
    let _ = AbsenceReason::Silent;
    let _ = AbsenceReason::Damaged;
    let _ = AbsenceReason::Full;
    let _ = AbsenceReason::Behind;
    let _ = AbsenceReason::New;
    let _ = AbsenceReason::Stopped;
    implements!(AbsenceReason: Copy + Debug + DeserializeOwned + Eq + Hash + Send + Serialize + Sync);
}

fn append_entries_api() {
    implements!(AppendEntries: Hash);
}

fn append_entries_reply_api() {
    implements!(AppendEntriesReply: Hash);
}

fn append_outcome_api() {
    implements!(AppendOutcome: Hash);
}

fn autopilot_api() {
    Autopilot::record_moved_server(any::<&mut Autopilot>(), any::<MovedServer>());
    Autopilot::snapshot_received(any::<&mut Autopilot>(), any::<NodeId>(), any::<u64>());
    Autopilot::follow(any::<&mut Autopilot>(), any::<&Raft>());
    let _: Time = Autopilot::next_deadline(any::<&Autopilot>(), any::<&Raft>());
    let _: Option<DesiredMembership> =
        Autopilot::poll(any::<&mut Autopilot>(), any::<&Raft>(), any::<&[WaitingServer]>(), any::<Time>());
    implements!(Autopilot: Hash);
}

fn autopilot_rules_api() {
    implements!(AutopilotRules: Hash);
}

fn change_origin_api() {
    let _ = ChangeOrigin::Operator;
    let _ = ChangeOrigin::Forced;
    let _ = ChangeOrigin::Automatic;
    let _: bool = ChangeOrigin::needs_check(any::<ChangeOrigin>(), any::<&Configuration>(), any::<&BTreeSet<NodeId>>());
    implements!(ChangeOrigin: Copy + Debug + Default + Eq + Hash + Send + Sync);
}

fn clock_reading_api() {
    let _ = ClockReading { time: any::<Duration>(), valid_through: any::<LogIndex>() };
    implements!(ClockReading: Copy + Debug + Eq + Hash + Send + Sync);
}

fn command_packer_api() {
    let _: CommandPacker = CommandPacker::with_capacity(any::<usize>(), any::<usize>());
}

fn configuration_api() {
    let _: &BTreeSet<NodeId> = Configuration::next_voters(any::<&Configuration>());
    iterator::<NodeId>(Configuration::future_voters(any::<&Configuration>()));
    let _: BTreeSet<NodeId> = Configuration::members_except_future_voters(any::<&Configuration>());
    implements!(Configuration: Hash);
}

fn entries_api() {
    implements!(Entries: Hash);
}

fn entry_api() {
    implements!(Entry: Hash);
}

fn entry_packer_api() {
    let _: EntryPacker = EntryPacker::with_capacity(any::<usize>(), any::<usize>());
}

fn hard_state_api() {
    implements!(HardState: Hash);
}

fn install_snapshot_api() {
    implements!(InstallSnapshot: Hash);
}

fn lease_read_settings_api() {
    implements!(LeaseReadSettings: Hash);
}

fn log_api() {
    Log::push_metadata(any::<&mut Log>(), any::<LogPosition>(), any::<u32>(), any::<Option<&Configuration>>());
    iterator::<&Configuration>(Log::configurations_from(any::<&Log>(), any::<LogIndex>()));
    implements!(Log: Hash);
}

fn log_clock_api() {
    let _: LogClock = LogClock::new(any::<LogIndex>(), any::<Duration>(), any::<Time>());
    LogClock::leader_changed(any::<&mut LogClock>(), any::<Option<LogIndex>>(), any::<Time>());
    LogClock::leader_is_alive(any::<&mut LogClock>(), any::<Time>());
    LogClock::applied(any::<&mut LogClock>(), any::<LogIndex>(), any::<LogIndex>(), any::<Duration>(), any::<Time>());
    let _: Option<ClockReading> =
        LogClock::reading_for(any::<&LogClock>(), any::<&Message>(), any::<Option<Time>>(), any::<Time>());
    LogClock::adopt_reading(any::<&mut LogClock>(), any::<ClockReading>(), any::<Time>());
    let _: Option<Duration> = LogClock::stamp(any::<&LogClock>(), any::<Time>());
    LogClock::proposed(any::<&mut LogClock>(), any::<Duration>());
    let _: bool = LogClock::must_record(any::<&LogClock>(), any::<bool>(), any::<Time>());
    LogClock::recorded(any::<&mut LogClock>(), any::<Duration>());
    implements!(LogClock: Clone + Debug + Eq + Hash + Send + Sync);
}

fn log_write_api() {
    implements!(LogWrite: Hash);
}

fn message_api() {
    implements!(Message: Hash);
}

fn moved_server_api() {
    implements!(MovedServer: Hash);
}

fn payload_api() {
    implements!(Payload: Hash);
}

fn pre_vote_api() {
    implements!(PreVote: Hash);
}

fn pre_vote_reply_api() {
    implements!(PreVoteReply: Hash);
}

fn presence_check_api() {
    let _: Time = PresenceCheck::deadline(any::<&PresenceCheck>());
    implements!(PresenceCheck: Copy + Debug + Eq + Hash + Send + Sync);
}

fn presence_findings_api<'a, A: IntoIterator<Item = &'a Configuration>>() {
    let _: Option<Result<(), QuorumShortfall>> = PresenceFindings::allows_change(
        any::<&PresenceFindings>(),
        any::<&Configuration>(),
        any::<&BTreeSet<NodeId>>(),
        any::<ChangeOrigin>(),
    );
    let _: Option<Result<(), QuorumShortfall>> =
        PresenceFindings::allows_stop(any::<&PresenceFindings>(), any::<A>(), any::<NodeId>());
    implements!(PresenceFindings: Clone + Debug + Default + Eq + Hash + Send + Sync);
}

fn quorum_shortfall_api() {
    let _: BTreeSet<NodeId> = any::<QuorumShortfall>().voters;
    let _: BTreeMap<NodeId, AbsenceReason> = any::<QuorumShortfall>().absent;
    implements!(QuorumShortfall: Clone + Debug + DeserializeOwned + Display + Eq + Send + Serialize + Sync);
}

fn raft_api() {
    let _: MembershipChangeState =
        Raft::membership_change_state(any::<&Raft>(), any::<LogPosition>(), any::<&DesiredMembership>());
    Raft::set_disk_space(any::<&mut Raft>(), any::<DiskSpace>());
    Raft::set_allowance(any::<&mut Raft>(), any::<u64>());
    let _: bool = Raft::is_full(any::<&Raft>(), any::<NodeId>());
    let _: bool = Raft::needs_full_followers(any::<&Raft>());
    Raft::limit_log_tail(any::<&mut Raft>(), any::<Option<u64>>());
    let _: u64 = Raft::applied_log_bytes(any::<&Raft>());
    let _: DiskSpace = Raft::disk_space(any::<&Raft>());
    Raft::bind(any::<&mut Raft>(), any::<NodeId>(), any::<DirectoryId>());
    Raft::set_joined(any::<&mut Raft>(), any::<bool>());
    Raft::check_presence_before_promotions(any::<&mut Raft>());
    let _: Option<PresenceCheck> = Raft::begin_presence_check(any::<&Raft>(), any::<Time>());
    let _: Option<PresenceFindings> = Raft::presence(any::<&Raft>(), any::<&PresenceCheck>(), any::<Time>());
    Raft::set_change_origin(any::<&mut Raft>(), any::<ChangeOrigin>());
    let _: Option<NodeId> = Raft::transfer_target(any::<&Raft>());
    let _: bool = Raft::is_quiescent(any::<&Raft>());
    let _: bool = Raft::is_being_removed(any::<&Raft>());
    let _: Vec<u8> = Raft::state_key(any::<&Raft>(), any::<Duration>());
    let _: usize = Raft::held_messages(any::<&Raft>());
}

fn request_vote_api() {
    implements!(RequestVote: Hash);
}

fn request_vote_reply_api() {
    implements!(RequestVoteReply: Hash);
}

fn seeded_rng_api() {
    implements!(SeededRng: Deref + DerefMut);
}

fn settings_api() {
    let _: Option<Duration> = Settings::quiesce_after(any::<&Settings>());
    let _: Duration = Settings::quiescence_max(any::<&Settings>());
}

fn snapshot_meta_api() {
    implements!(SnapshotMeta: Hash);
}

fn target_membership_api() {
    implements!(TargetMembership: Hash);
}

fn timeout_now_api() {
    implements!(TimeoutNow: Hash);
}

fn functions_of_notation() {
    let _: String = notation::dropped_order(any::<NodeId>(), any::<&SendEntriesOrder>());
}
