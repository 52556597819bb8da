//! Uses the public items of `raft_actor::consensus`: part 3, from `RequestVote` to `members_of`.

use std::collections::BTreeMap;
use std::error::Error;
use std::fmt::{Debug, Display};
use std::hash::Hash;
use std::time::Duration;

use raft_actor::consensus::notation::Moment;
use raft_actor::consensus::{
    ChangeState, Configuration, DamageId, DirectoryId, ELECTION_PRIORITY_MAX, Effect, Effects, Entry, HardState,
    IgnoredCounts, Input, Log, LogAtStart, LogIndex, LogPosition, Membership, Message, NodeId, Payload, PeerState,
    PeerStatus, Raft, ReplicationOrder, RequestVote, RequestVoteReply, Role, Settings, SnapshotMeta, Start, Status,
    TERM_JUMP_MAX, Term, Time, TimeoutNow, TransferOutcome, TransferRefusal,
};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::{any, iterator, take};

fn compile_check_of_request_vote() {
    let it: RequestVote =
        RequestVote { term: any::<Term>(), last: any::<LogPosition>(), leadership_transfer: any::<bool>() };
    let RequestVote { term: _, last: _, leadership_transfer: _ } = it;
    fn is<T: Clone + Eq + PartialEq + Send + Sync + Serialize + DeserializeOwned + Debug>() {}
    is::<RequestVote>();
}

fn compile_check_of_request_vote_reply() {
    let it: RequestVoteReply = RequestVoteReply { term: any::<Term>(), granted: any::<bool>() };
    let RequestVoteReply { term: _, granted: _ } = it;
    fn is<T: Clone + Eq + PartialEq + Send + Sync + Serialize + DeserializeOwned + Debug>() {}
    is::<RequestVoteReply>();
}

fn compile_check_of_timeout_now() {
    let it: TimeoutNow = TimeoutNow { term: any::<Term>() };
    let TimeoutNow { term: _ } = it;
    fn is<T: Clone + Eq + PartialEq + Send + Sync + Serialize + DeserializeOwned + Debug>() {}
    is::<TimeoutNow>();
}

fn compile_check_of_raft() {
    let _: Option<&SnapshotMeta> = Raft::snapshot(any::<&Raft>());
    let _: bool = Raft::is_taking_snapshot(any::<&Raft>());
    let _: Option<LogPosition> = Raft::installing(any::<&Raft>());
    let _: Duration = Raft::longest_silence(any::<&Raft>());
    let _: bool = Raft::is_storage_stuck(any::<&Raft>());
    let _: bool = Raft::hears_leader(any::<&Raft>(), any::<Time>());
    iterator::<(NodeId, PeerStatus)>(Raft::peers(any::<&Raft>()));
    let _: Status = Raft::status(any::<&Raft>());
    let _: Raft = Raft::new(any::<Start>());
    Raft::step(any::<&mut Raft>(), any::<Time>(), any::<Input>(), any::<&mut Effects>());
    let _: Time = Raft::next_deadline(any::<&Raft>());
    let _: NodeId = Raft::id(any::<&Raft>());
    let _: Term = Raft::term(any::<&Raft>());
    let _: Option<NodeId> = Raft::vote(any::<&Raft>());
    let _: Option<DamageId> = Raft::damage(any::<&Raft>());
    let _: bool = Raft::has_suffrage(any::<&Raft>());
    let _: Role = Raft::role(any::<&Raft>());
    let _: Option<NodeId> = Raft::leader(any::<&Raft>());
    let _: bool = Raft::remembers_leading(any::<&Raft>(), any::<Term>());
    let _: Option<NodeId> = Raft::hands_over_to(any::<&Raft>());
    let _: bool = Raft::rests(any::<&Raft>());
    let _: bool = Raft::is_on_its_way_out(any::<&Raft>());
    let _: LogIndex = Raft::commit(any::<&Raft>());
    let _: LogIndex = Raft::applied(any::<&Raft>());
    let _: LogIndex = Raft::durable(any::<&Raft>());
    let _: &Log = Raft::log(any::<&Raft>());
    let _: ChangeState = Raft::change_state(any::<&Raft>(), any::<LogPosition>(), any::<&Membership>());
    let _: &Settings = Raft::settings(any::<&Raft>());
    let _: &IgnoredCounts = Raft::ignored(any::<&Raft>());
    let _: bool = Raft::is_halted(any::<&Raft>());
    fn is<T: Clone + Send + Sync + Debug>() {}
    is::<Raft>();
}

fn compile_check_of_start() {
    let it: Start = Start {
        id: any::<NodeId>(),
        settings: any::<Settings>(),
        hard_state: any::<HardState>(),
        log: any::<Log>(),
        snapshot: any::<Option<SnapshotMeta>>(),
        applied: any::<LogIndex>(),
        suffrage: any::<bool>(),
        directory: any::<Option<DirectoryId>>(),
        seed: any::<u64>(),
        now: any::<Time>(),
    };
    let Start {
        id: _,
        settings: _,
        hard_state: _,
        log: _,
        snapshot: _,
        applied: _,
        suffrage: _,
        directory: _,
        seed: _,
        now: _,
    } = it;
    fn is<T: Clone + Send + Sync + Debug>() {}
    is::<Start>();
}

fn compile_check_of_term_jump_max() {
    let _: u64 = TERM_JUMP_MAX;
}

fn compile_check_of_election_priority_max() {
    let _: u8 = ELECTION_PRIORITY_MAX;
}

fn compile_check_of_settings() {
    let it: Settings = Settings {
        election_timeout_ms_min: any::<u64>(),
        election_timeout_ms_max: any::<u64>(),
        election_priority: any::<u8>(),
        heartbeat_ms: any::<u64>(),
        rest_after_ms: any::<u64>(),
        rest_ms_max: any::<u64>(),
        append_batch_bytes_max: any::<u64>(),
        inflight_appends_max: any::<usize>(),
        inflight_bytes_max: any::<u64>(),
        storage_stall_ms_max: any::<Option<u64>>(),
        uncommitted_bytes_max: any::<u64>(),
        snapshot_entries: any::<u64>(),
        snapshot_bytes: any::<u64>(),
        log_tail_entries: any::<u64>(),
        log_tail_bytes_max: any::<u64>(),
    };
    let Settings {
        election_timeout_ms_min: _,
        election_timeout_ms_max: _,
        election_priority: _,
        heartbeat_ms: _,
        rest_after_ms: _,
        rest_ms_max: _,
        append_batch_bytes_max: _,
        inflight_appends_max: _,
        inflight_bytes_max: _,
        storage_stall_ms_max: _,
        uncommitted_bytes_max: _,
        snapshot_entries: _,
        snapshot_bytes: _,
        log_tail_entries: _,
        log_tail_bytes_max: _,
    } = it;
    let _: Settings = Settings::DEFAULT;
    let _: Duration = Settings::election_timeout_min(any::<&Settings>());
    let _: Duration = Settings::election_timeout_max(any::<&Settings>());
    let _: Duration = Settings::election_delay(any::<&Settings>());
    let _: Duration = Settings::heartbeat(any::<&Settings>());
    let _: Option<Duration> = Settings::rest_after(any::<&Settings>());
    let _: Duration = Settings::rest_max(any::<&Settings>());
    let _: Duration = Settings::storage_stall_max(any::<&Settings>());
    fn is<T: Clone + Default + Eq + PartialEq + Send + Sync + Debug>() {}
    is::<Settings>();
}

fn compile_check_of_log_at_start() {
    match any::<LogAtStart>() {
        LogAtStart::Continues => {}
        LogAtStart::LacksSnapshot { reset_to } => take::<(LogPosition,)>((reset_to,)),
        LogAtStart::BeginsAboveSnapshot => {}
    }
    take::<[LogAtStart; 3]>([
        LogAtStart::Continues,
        LogAtStart::LacksSnapshot { reset_to: any::<LogPosition>() },
        LogAtStart::BeginsAboveSnapshot,
    ]);
    let _: LogAtStart = LogAtStart::of(any::<&Log>(), any::<Option<&SnapshotMeta>>());
    fn is<T: Clone + Copy + Eq + PartialEq + Send + Sync + Debug>() {}
    is::<LogAtStart>();
}

fn compile_check_of_snapshot_meta() {
    let it: SnapshotMeta = SnapshotMeta {
        position: any::<LogPosition>(),
        configuration: any::<Configuration>(),
        configured_at: any::<LogPosition>(),
    };
    let SnapshotMeta { position: _, configuration: _, configured_at: _ } = it;
    let _: bool = SnapshotMeta::is_sound(any::<&SnapshotMeta>());
    fn is<T: Clone + Eq + PartialEq + Send + Sync + Serialize + DeserializeOwned + Debug>() {}
    is::<SnapshotMeta>();
}

fn compile_check_of_peer_state() {
    match any::<PeerState>() {
        PeerState::Probe => {}
        PeerState::Replicate => {}
        PeerState::Snapshot => {}
    }
    take::<[PeerState; 3]>([PeerState::Probe, PeerState::Replicate, PeerState::Snapshot]);
    fn is<T: Clone + Copy + Eq + PartialEq + Send + Sync + Debug + Hash>() {}
    is::<PeerState>();
}

fn compile_check_of_peer_status() {
    let it: PeerStatus =
        PeerStatus { matched: any::<LogIndex>(), state: any::<PeerState>(), last_contact: any::<Option<Time>>() };
    let PeerStatus { matched: _, state: _, last_contact: _ } = it;
    fn is<T: Clone + Copy + Eq + PartialEq + Send + Sync + Debug>() {}
    is::<PeerStatus>();
}

fn compile_check_of_role() {
    match any::<Role>() {
        Role::Follower => {}
        Role::Candidate => {}
        Role::Leader => {}
        Role::Learner => {}
    }
    take::<[Role; 4]>([Role::Follower, Role::Candidate, Role::Leader, Role::Learner]);
    fn is<T: Clone + Copy + Eq + PartialEq + Send + Sync + Debug + Hash>() {}
    is::<Role>();
}

fn compile_check_of_status() {
    let it: Status = Status {
        id: any::<NodeId>(),
        role: any::<Role>(),
        term: any::<Term>(),
        leader: any::<Option<NodeId>>(),
        rests: any::<bool>(),
        damaged: any::<bool>(),
        commit: any::<LogIndex>(),
        applied: any::<LogIndex>(),
        last: any::<LogPosition>(),
        durable: any::<LogIndex>(),
        base: any::<LogPosition>(),
        snapshot: any::<LogPosition>(),
        configuration: any::<Configuration>(),
        peers: any::<BTreeMap<NodeId, PeerStatus>>(),
        longest_silence: any::<Duration>(),
    };
    let Status {
        id: _,
        role: _,
        term: _,
        leader: _,
        rests: _,
        damaged: _,
        commit: _,
        applied: _,
        last: _,
        durable: _,
        base: _,
        snapshot: _,
        configuration: _,
        peers: _,
        longest_silence: _,
    } = it;
    fn is<T: Clone + Eq + PartialEq + Send + Sync + Debug>() {}
    is::<Status>();
}

fn compile_check_of_transfer_outcome() {
    match any::<TransferOutcome>() {
        TransferOutcome::Done { leader, term } => take::<(NodeId, Term)>((leader, term)),
        TransferOutcome::TimedOut => {}
        TransferOutcome::Superseded { leader, term } => take::<(NodeId, Term)>((leader, term)),
        TransferOutcome::Refused(a) => take::<(TransferRefusal,)>((a,)),
    }
    take::<[TransferOutcome; 4]>([
        TransferOutcome::Done { leader: any::<NodeId>(), term: any::<Term>() },
        TransferOutcome::TimedOut,
        TransferOutcome::Superseded { leader: any::<NodeId>(), term: any::<Term>() },
        TransferOutcome::Refused(any::<TransferRefusal>()),
    ]);
    fn is<T: Clone + Copy + Eq + PartialEq + Send + Sync + Debug>() {}
    is::<TransferOutcome>();
}

fn compile_check_of_transfer_refusal() {
    match any::<TransferRefusal>() {
        TransferRefusal::NotLeader { leader } => take::<(Option<NodeId>,)>((leader,)),
        TransferRefusal::NotVoter { to } => take::<(NodeId,)>((to,)),
        TransferRefusal::NobodyElse => {}
        TransferRefusal::InProgress { to } => take::<(NodeId,)>((to,)),
        _ => {}
    }
    take::<[TransferRefusal; 4]>([
        TransferRefusal::NotLeader { leader: any::<Option<NodeId>>() },
        TransferRefusal::NotVoter { to: any::<NodeId>() },
        TransferRefusal::NobodyElse,
        TransferRefusal::InProgress { to: any::<NodeId>() },
    ]);
    fn is<T: Clone + Copy + Eq + PartialEq + Send + Sync + Error + Debug + Display>() {}
    is::<TransferRefusal>();
}

fn compile_check_of_moment() {
    let it: Moment =
        Moment { id: any::<NodeId>(), role: any::<Role>(), term: any::<Term>(), commit: any::<LogIndex>() };
    let Moment { id: _, role: _, term: _, commit: _ } = it;
    fn is<
        T: Clone + Copy + Eq + PartialEq + Send + Sync + for<'a> From<&'a Raft> + for<'a> From<&'a Status> + Debug,
    >() {
    }
    is::<Moment>();
}

fn compile_check_of_notation_role() {
    let _: &str = raft_actor::consensus::notation::role(any::<Role>());
}

fn compile_check_of_message() {
    let _: String = raft_actor::consensus::notation::message(any::<Term>(), any::<&Message>());
}

fn compile_check_of_effect() {
    let _: Option<String> =
        raft_actor::consensus::notation::effect(any::<&Moment>(), any::<&Moment>(), any::<&Effect>());
}

fn compile_check_of_commit() {
    let _: String = raft_actor::consensus::notation::commit(any::<&Moment>(), any::<LogIndex>());
}

fn compile_check_of_applied() {
    let _: String = raft_actor::consensus::notation::applied(any::<NodeId>(), any::<&[Entry]>());
}

fn compile_check_of_void_order() {
    let _: String = raft_actor::consensus::notation::void_order(any::<NodeId>(), any::<&ReplicationOrder>());
}

fn compile_check_of_name_of() {
    let _: String = raft_actor::consensus::notation::name_of(any::<&Payload>());
}

fn compile_check_of_members_of() {
    let _: String = raft_actor::consensus::notation::members_of(any::<&Configuration>(), any::<&str>());
}
