//! Uses the public items of `raft_actor::consensus`: part 2, from `Term` to `RepairTarget`.

use std::collections::{BTreeMap, BTreeSet};
use std::error::Error;
use std::fmt::{Debug, Display};
use std::hash::Hash;
use std::time::Duration;

use raft_actor::consensus::{
    AppendEntries, AppendEntriesReply, AppendOutcome, ChangeState, Commands, Configuration, DamageId, DirectoryId,
    Entries, Entry, Ignored, IgnoredCounts, Input, InstallSnapshot, InvalidMembership, LEASE_DRIFT_PERCENT_MAX,
    LEASE_TIMEOUT_MS_MAX, LeaseChange, LeaseReads, Log, LogIndex, LogPosition, Membership, MembershipRefusal, Message,
    NodeId, PreVote, PreVoteReply, ProposalId, ReadId, RepairTarget, RequestVote, RequestVoteReply, Round,
    SnapshotMeta, Term, Time, TimeoutNow, WriteSeq,
};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::{any, iterator, take};

fn compile_check_of_term() {
    let _: Term = Term::ZERO;
    let _: Term = Term::new(any::<u64>());
    let _: u64 = Term::get(any::<Term>());
    let _: Term = Term::next(any::<Term>());
    fn is<
        T: Clone
            + Copy
            + Default
            + Eq
            + Ord
            + PartialEq
            + PartialOrd
            + Send
            + Sync
            + Serialize
            + DeserializeOwned
            + Debug
            + Display
            + Hash,
    >() {
    }
    is::<Term>();
}

fn compile_check_of_time() {
    let _: Time = Time::ZERO;
    let _: Time = Time::NEVER;
    let _: Time = Time::from_micros(any::<u64>());
    let _: Time = Time::from_millis(any::<u64>());
    let _: u64 = Time::as_micros(any::<Time>());
    let _: Time = Time::after(any::<Time>(), any::<Duration>());
    let _: Duration = Time::since(any::<Time>(), any::<Time>());
    fn is<T: Clone + Copy + Default + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Debug + Hash>() {}
    is::<Time>();
}

fn compile_check_of_write_seq() {
    let _: WriteSeq = WriteSeq::ZERO;
    let _: WriteSeq = WriteSeq::new(any::<u64>());
    let _: u64 = WriteSeq::get(any::<WriteSeq>());
    let _: WriteSeq = WriteSeq::next(any::<WriteSeq>());
    fn is<T: Clone + Copy + Default + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Debug + Display + Hash>() {}
    is::<WriteSeq>();
}

fn compile_check_of_ignored() {
    match any::<Ignored>() {
        Ignored::FromSelf => {}
        Ignored::Malformed => {}
        Ignored::ImplausibleTerm => {}
        Ignored::SecondLeader => {}
        Ignored::ConflictsWithCommitted => {}
        Ignored::RewritesOwnTerm => {}
        Ignored::BeyondSent => {}
        Ignored::UnknownSender => {}
        Ignored::OtherDirectory => {}
        Ignored::LeaderAlive => {}
        Ignored::StaleReply => {}
        Ignored::UnexpectedReply => {}
        Ignored::UntimelyTimeoutNow => {}
        _ => {}
    }
    take::<[Ignored; 13]>([
        Ignored::FromSelf,
        Ignored::Malformed,
        Ignored::ImplausibleTerm,
        Ignored::SecondLeader,
        Ignored::ConflictsWithCommitted,
        Ignored::RewritesOwnTerm,
        Ignored::BeyondSent,
        Ignored::UnknownSender,
        Ignored::OtherDirectory,
        Ignored::LeaderAlive,
        Ignored::StaleReply,
        Ignored::UnexpectedReply,
        Ignored::UntimelyTimeoutNow,
    ]);
    let _: [Ignored; 13] = Ignored::ALL;
    let _: &str = Ignored::name(any::<Ignored>());
    fn is<T: Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Debug + Hash>() {}
    is::<Ignored>();
}

fn compile_check_of_ignored_counts() {
    let _: u64 = IgnoredCounts::count(any::<&IgnoredCounts>(), any::<Ignored>());
    let _: u64 = IgnoredCounts::total(any::<&IgnoredCounts>());
    iterator::<(Ignored, u64)>(IgnoredCounts::iter(any::<&IgnoredCounts>()));
    fn is<T: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Debug>() {}
    is::<IgnoredCounts>();
}

fn compile_check_of_input() {
    match any::<Input>() {
        Input::Deadline => {}
        Input::Received { from, message } => take::<(NodeId, Message)>((from, message)),
        Input::Propose { id, commands } => take::<(ProposalId, Commands)>((id, commands)),
        Input::Read { id } => take::<(ReadId,)>((id,)),
        Input::ReadByLease { id } => take::<(ReadId,)>((id,)),
        Input::ChangeMembership { id, membership } => take::<(ProposalId, Membership)>((id, membership)),
        Input::TransferLeadership { id, to } => take::<(ProposalId, Option<NodeId>)>((id, to)),
        Input::Committed { term, through } => take::<(Term, LogIndex)>((term, through)),
        Input::Persisted(a) => take::<(WriteSeq,)>((a,)),
        Input::Applied(a) => take::<(LogIndex,)>((a,)),
        Input::TakeSnapshot => {}
        Input::SnapshotLost => {}
        Input::SnapshotTaken(a) => take::<(SnapshotMeta,)>((a,)),
        Input::SnapshotFailed => {}
        Input::SnapshotInstalled(a) => take::<(LogPosition,)>((a,)),
        Input::Unreachable(a) => take::<(NodeId,)>((a,)),
        Input::HungUp(a) => take::<(NodeId,)>((a,)),
        Input::HostSilent(a) => take::<(NodeId,)>((a,)),
        Input::Stirred => {}
        Input::Met { peer, directory } => take::<(NodeId, DirectoryId)>((peer, directory)),
        Input::SuffrageGranted => {}
    }
    take::<[Input; 21]>([
        Input::Deadline,
        Input::Received { from: any::<NodeId>(), message: any::<Message>() },
        Input::Propose { id: any::<ProposalId>(), commands: any::<Commands>() },
        Input::Read { id: any::<ReadId>() },
        Input::ReadByLease { id: any::<ReadId>() },
        Input::ChangeMembership { id: any::<ProposalId>(), membership: any::<Membership>() },
        Input::TransferLeadership { id: any::<ProposalId>(), to: any::<Option<NodeId>>() },
        Input::Committed { term: any::<Term>(), through: any::<LogIndex>() },
        Input::Persisted(any::<WriteSeq>()),
        Input::Applied(any::<LogIndex>()),
        Input::TakeSnapshot,
        Input::SnapshotLost,
        Input::SnapshotTaken(any::<SnapshotMeta>()),
        Input::SnapshotFailed,
        Input::SnapshotInstalled(any::<LogPosition>()),
        Input::Unreachable(any::<NodeId>()),
        Input::HungUp(any::<NodeId>()),
        Input::HostSilent(any::<NodeId>()),
        Input::Stirred,
        Input::Met { peer: any::<NodeId>(), directory: any::<DirectoryId>() },
        Input::SuffrageGranted,
    ]);
    fn is<T: Clone + Eq + PartialEq + Send + Sync + Debug>() {}
    is::<Input>();
}

fn compile_check_of_lease_drift_percent_max() {
    let _: u8 = LEASE_DRIFT_PERCENT_MAX;
}

fn compile_check_of_lease_timeout_ms_max() {
    let _: u64 = LEASE_TIMEOUT_MS_MAX;
}

fn compile_check_of_lease_change() {
    match any::<LeaseChange>() {
        LeaseChange::Keep => {}
        LeaseChange::Off => {}
        LeaseChange::On(a) => take::<(LeaseReads,)>((a,)),
    }
    take::<[LeaseChange; 3]>([LeaseChange::Keep, LeaseChange::Off, LeaseChange::On(any::<LeaseReads>())]);
    let _: bool = LeaseChange::is_keep(any::<&LeaseChange>());
    fn is<T: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Serialize + DeserializeOwned + Debug>() {}
    is::<LeaseChange>();
}

fn compile_check_of_lease_reads() {
    let it: LeaseReads = LeaseReads { election_timeout_ms_min: any::<u64>(), drift_percent_max: any::<u8>() };
    let LeaseReads { election_timeout_ms_min: _, drift_percent_max: _ } = it;
    let _: bool = LeaseReads::is_sound(any::<&LeaseReads>());
    let _: Duration = LeaseReads::promise(any::<&LeaseReads>());
    let _: Duration = LeaseReads::lease(any::<&LeaseReads>());
    fn is<T: Clone + Copy + Eq + PartialEq + Send + Sync + Serialize + DeserializeOwned + Debug>() {}
    is::<LeaseReads>();
}

fn compile_check_of_log() {
    let _: Log = Log::new(any::<LogPosition>(), any::<Configuration>());
    let _: LogPosition = Log::base(any::<&Log>());
    let _: LogIndex = Log::first_index(any::<&Log>());
    let _: LogPosition = Log::last(any::<&Log>());
    let _: Option<Term> = Log::term_at(any::<&Log>(), any::<LogIndex>());
    let _: bool = Log::contains(any::<&Log>(), any::<LogPosition>());
    Log::push(any::<&mut Log>(), any::<&Entry>());
    Log::push_shape(any::<&mut Log>(), any::<LogPosition>(), any::<u32>(), any::<Option<&Configuration>>());
    Log::purge(any::<&mut Log>(), any::<LogIndex>());
    Log::truncate_after(any::<&mut Log>(), any::<LogIndex>());
    let _: LogPosition = Log::last_index_at_most(any::<&Log>(), any::<Term>(), any::<LogIndex>());
    let _: &Configuration = Log::configuration(any::<&Log>());
    let _: (LogIndex, &Configuration) = Log::configuration_entry(any::<&Log>());
    let _: LogPosition = Log::configured_at(any::<&Log>());
    let _: BTreeSet<NodeId> = Log::members_from(any::<&Log>(), any::<LogIndex>());
    iterator::<(LogIndex, &Configuration)>(Log::configurations(any::<&Log>(), any::<LogIndex>(), any::<LogIndex>()));
    let _: Option<(LogIndex, u64)> = Log::batch_end(any::<&Log>(), any::<LogIndex>(), any::<u64>());
    fn is<T: Clone + Default + Eq + PartialEq + Send + Sync + Debug>() {}
    is::<Log>();
}

fn compile_check_of_change_state() {
    match any::<ChangeState>() {
        ChangeState::UnderWay => {}
        ChangeState::Done(a) => take::<(LogPosition,)>((a,)),
        ChangeState::Superseded => {}
        ChangeState::Lost => {}
        ChangeState::Forgotten => {}
    }
    take::<[ChangeState; 5]>([
        ChangeState::UnderWay,
        ChangeState::Done(any::<LogPosition>()),
        ChangeState::Superseded,
        ChangeState::Lost,
        ChangeState::Forgotten,
    ]);
    fn is<T: Clone + Copy + Eq + PartialEq + Send + Sync + Debug>() {}
    is::<ChangeState>();
}

fn compile_check_of_invalid_membership() {
    match any::<InvalidMembership>() {
        InvalidMembership::NoVoters => {}
        InvalidMembership::VoterAndLearner { id } => take::<(NodeId,)>((id,)),
        InvalidMembership::NoAddress { id } => take::<(NodeId,)>((id,)),
        InvalidMembership::LeaseReads => {}
        _ => {}
    }
    take::<[InvalidMembership; 4]>([
        InvalidMembership::NoVoters,
        InvalidMembership::VoterAndLearner { id: any::<NodeId>() },
        InvalidMembership::NoAddress { id: any::<NodeId>() },
        InvalidMembership::LeaseReads,
    ]);
    fn is<T: Clone + Copy + Eq + PartialEq + Send + Sync + Serialize + DeserializeOwned + Error + Debug + Display>() {}
    is::<InvalidMembership>();
}

fn compile_check_of_membership() {
    let it: Membership = Membership {
        voters: any::<BTreeSet<NodeId>>(),
        learners: any::<BTreeSet<NodeId>>(),
        addresses: any::<BTreeMap<NodeId, String>>(),
        lease_reads: any::<LeaseChange>(),
    };
    let Membership { voters: _, learners: _, addresses: _, lease_reads: _ } = it;
    let _: Membership = Membership::of_voters(any::<Vec<u64>>());
    let _: Membership = Membership::learners(any::<Membership>(), any::<Vec<u64>>());
    let _: Membership = Membership::lease_reads(any::<Membership>(), any::<LeaseChange>());
    let _: Membership = Membership::address(any::<Membership>(), any::<u64>(), any::<&str>());
    fn is<T: Clone + Default + Eq + PartialEq + Send + Sync + Serialize + DeserializeOwned + Debug>() {}
    is::<Membership>();
}

fn compile_check_of_membership_refusal() {
    match any::<MembershipRefusal>() {
        MembershipRefusal::NotLeader { leader } => take::<(Option<NodeId>,)>((leader,)),
        MembershipRefusal::NotReady => {}
        MembershipRefusal::InProgress => {}
        MembershipRefusal::HandingOver => {}
        MembershipRefusal::Invalid(a) => take::<(InvalidMembership,)>((a,)),
        MembershipRefusal::Unchanged => {}
        _ => {}
    }
    take::<[MembershipRefusal; 6]>([
        MembershipRefusal::NotLeader { leader: any::<Option<NodeId>>() },
        MembershipRefusal::NotReady,
        MembershipRefusal::InProgress,
        MembershipRefusal::HandingOver,
        MembershipRefusal::Invalid(any::<InvalidMembership>()),
        MembershipRefusal::Unchanged,
    ]);
    fn is<T: Clone + Copy + Eq + From<InvalidMembership> + PartialEq + Send + Sync + Error + Debug + Display>() {}
    is::<MembershipRefusal>();
}

fn compile_check_of_append_entries() {
    let it: AppendEntries = AppendEntries {
        term: any::<Term>(),
        prev: any::<LogPosition>(),
        entries: any::<Entries>(),
        commit: any::<LogIndex>(),
        round: any::<Round>(),
        rest: any::<bool>(),
        repair: any::<Option<RepairTarget>>(),
    };
    let AppendEntries { term: _, prev: _, entries: _, commit: _, round: _, rest: _, repair: _ } = it;
    fn is<T: Clone + Eq + PartialEq + Send + Sync + Serialize + DeserializeOwned + Debug>() {}
    is::<AppendEntries>();
}

fn compile_check_of_append_entries_reply() {
    let it: AppendEntriesReply = AppendEntriesReply {
        term: any::<Term>(),
        round: any::<Round>(),
        outcome: any::<AppendOutcome>(),
        damage: any::<Option<DamageId>>(),
    };
    let AppendEntriesReply { term: _, round: _, outcome: _, damage: _ } = it;
    fn is<T: Clone + Eq + PartialEq + Send + Sync + Serialize + DeserializeOwned + Debug>() {}
    is::<AppendEntriesReply>();
}

fn compile_check_of_append_outcome() {
    match any::<AppendOutcome>() {
        AppendOutcome::Matched { durable } => take::<(LogIndex,)>((durable,)),
        AppendOutcome::Conflict { refused, hint } => take::<(LogIndex, LogPosition)>((refused, hint)),
        AppendOutcome::Stale => {}
    }
    take::<[AppendOutcome; 3]>([
        AppendOutcome::Matched { durable: any::<LogIndex>() },
        AppendOutcome::Conflict { refused: any::<LogIndex>(), hint: any::<LogPosition>() },
        AppendOutcome::Stale,
    ]);
    fn is<T: Clone + Copy + Eq + PartialEq + Send + Sync + Serialize + DeserializeOwned + Debug>() {}
    is::<AppendOutcome>();
}

fn compile_check_of_install_snapshot() {
    let it: InstallSnapshot =
        InstallSnapshot { term: any::<Term>(), round: any::<Round>(), snapshot: any::<SnapshotMeta>() };
    let InstallSnapshot { term: _, round: _, snapshot: _ } = it;
    fn is<T: Clone + Eq + PartialEq + Send + Sync + Serialize + DeserializeOwned + Debug>() {}
    is::<InstallSnapshot>();
}

fn compile_check_of_message() {
    match any::<Message>() {
        Message::PreVote(a) => take::<(PreVote,)>((a,)),
        Message::PreVoteReply(a) => take::<(PreVoteReply,)>((a,)),
        Message::RequestVote(a) => take::<(RequestVote,)>((a,)),
        Message::RequestVoteReply(a) => take::<(RequestVoteReply,)>((a,)),
        Message::AppendEntries(a) => take::<(AppendEntries,)>((a,)),
        Message::AppendEntriesReply(a) => take::<(AppendEntriesReply,)>((a,)),
        Message::InstallSnapshot(a) => take::<(InstallSnapshot,)>((a,)),
        Message::TimeoutNow(a) => take::<(TimeoutNow,)>((a,)),
    }
    take::<[Message; 8]>([
        Message::PreVote(any::<PreVote>()),
        Message::PreVoteReply(any::<PreVoteReply>()),
        Message::RequestVote(any::<RequestVote>()),
        Message::RequestVoteReply(any::<RequestVoteReply>()),
        Message::AppendEntries(any::<AppendEntries>()),
        Message::AppendEntriesReply(any::<AppendEntriesReply>()),
        Message::InstallSnapshot(any::<InstallSnapshot>()),
        Message::TimeoutNow(any::<TimeoutNow>()),
    ]);
    let _: Term = Message::term(any::<&Message>());
    let _: &str = Message::name(any::<&Message>());
    fn is<T: Clone + Eq + PartialEq + Send + Sync + Serialize + DeserializeOwned + Debug>() {}
    is::<Message>();
}

fn compile_check_of_pre_vote() {
    let it: PreVote = PreVote { term: any::<Term>(), last: any::<LogPosition>() };
    let PreVote { term: _, last: _ } = it;
    fn is<T: Clone + Eq + PartialEq + Send + Sync + Serialize + DeserializeOwned + Debug>() {}
    is::<PreVote>();
}

fn compile_check_of_pre_vote_reply() {
    let it: PreVoteReply = PreVoteReply { term: any::<Term>(), granted: any::<bool>() };
    let PreVoteReply { term: _, granted: _ } = it;
    fn is<T: Clone + Eq + PartialEq + Send + Sync + Serialize + DeserializeOwned + Debug>() {}
    is::<PreVoteReply>();
}

fn compile_check_of_repair_target() {
    let it: RepairTarget = RepairTarget { damage: any::<DamageId>(), through: any::<LogIndex>() };
    let RepairTarget { damage: _, through: _ } = it;
    fn is<T: Clone + Copy + Eq + PartialEq + Send + Sync + Serialize + DeserializeOwned + Debug>() {}
    is::<RepairTarget>();
}
