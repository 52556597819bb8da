//! Uses the public items that b9f0d041 added to `raft_actor`.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::{Debug, Display};
use std::io::Read;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use raft_actor::backup::{BackupError, BackupFile, BackupInfo, write_from_state};
use raft_actor::client::engine::{
    Attempts, Backoff, ClientSession, DEFAULT_LIFETIME, LeaderSearch, Next, Repetition, Route,
};
use raft_actor::collections::{CollectionsWithin, Compacted, Feed, OutboxFull};
use raft_actor::envelope::ForwardError;
use raft_actor::envelope::codec::frame::TooLarge;
use raft_actor::handle::{KeyedHandle, PurgeError, Purged, Status, UncountedMember, UncountedReason};
use raft_actor::host::{ExtensionListener, GroupError, GroupOptions, HostExtension, SalvagedState, StartError};
use raft_actor::log_storage::{Erasure, LogError, LogStorage};
use raft_actor::messages::HandlesCommand;
use raft_actor::observer::Observer;
use raft_actor::recovery::{
    CutRefusal, FatalEntry, RecoveryError, RecoveryReport, plan_past_fatal_entry, recover_copying,
    recover_past_fatal_entry, write_evidence,
};
use raft_actor::remote::{
    ClientNotice, LastSeenAnswer, Malformed, ObservedAnswer, Sequence, fingerprint, fingerprint_in_order, split_form,
    split_value,
};
use raft_actor::state_machine::{
    ChangedTopics, DamageReporter, InitialState, Preamble, PreambleOutcome, QueryContext, ReadCaller, Reader, Records,
    decode_command,
};
use raft_actor::test_counter::Counter;
use raft_actor::transport::{ClientRequest, FlowControlCredit};
use raft_actor::{ApplyContext, Bytes, OnDisk, RaftAdmin, RaftClient, RaftHandle, RaftHost, StateMachine, WriteError};
use raft_actor_core::{DirectoryId, GroupId, Introduction, LogIndex, LogPosition, NodeId, Raft, Time};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::super::{any, future, take};

fn backup_file_api() {
    let _ = BackupFile::state(any::<&BackupFile>());
}

fn write_from_state_api() {
    let _: Result<BackupInfo, BackupError> = write_from_state(any::<&Path>(), any::<&str>(), any::<&mut dyn Read>());
}

fn write_error_api() {
    if let WriteError::BadRequest { reason, .. } = any::<WriteError>() {
        take::<Option<Arc<str>>>(reason)
    }
    let _ = matches!(any::<WriteError>(), WriteError::UnsafeRetry { .. });
    let _ = matches!(any::<WriteError>(), WriteError::KeyReused { .. });
    let _ = matches!(any::<WriteError>(), WriteError::BadKey { .. });
    let _ = matches!(any::<WriteError>(), WriteError::TooManyKeys { .. });
    let _ = matches!(any::<WriteError>(), WriteError::KeysNeedUpgrade { .. });
    let _ = matches!(any::<WriteError>(), WriteError::ResultErased { .. });
    let _: (u16, &'static str) = WriteError::http_status_and_name(any::<&WriteError>());
}

fn observed_answer_api() {
    let _: ObservedAnswer = ObservedAnswer::into_last(any::<ObservedAnswer>());
}

fn raft_client_api<S: StateMachine, This: RaftClient<S>>() {
    let _: BoxFuture<'static, Result<ObservedAnswer, This::ReadError>> =
        This::observe_feed(any::<&This>(), any::<Bytes>(), any::<Option<LastSeenAnswer>>(), any::<LogIndex>());
}

fn backoff_api() {
    let _: Backoff = Backoff::new(any::<Duration>(), any::<Duration>());
    Backoff::reset(any::<&mut Backoff>());
    Backoff::set_to_maximum(any::<&mut Backoff>());
    let _: Duration = Backoff::next_delay(any::<&mut Backoff>(), any::<u64>());
    implements!(Backoff: Debug + Send + Sync);
}

fn leader_search_api() {
    let _: LeaderSearch = LeaderSearch::new(any::<Duration>(), any::<Duration>());
    let _: Option<NodeId> = LeaderSearch::useful_hint(any::<&LeaderSearch>(), any::<NodeId>(), any::<Option<NodeId>>());
    LeaderSearch::on_redirect(any::<&mut LeaderSearch>());
    let _: Duration = LeaderSearch::begin_pause(any::<&mut LeaderSearch>(), any::<u64>());
    LeaderSearch::end_pause(any::<&mut LeaderSearch>());
    LeaderSearch::on_new_node(any::<&mut LeaderSearch>());
    LeaderSearch::on_leader_found(any::<&mut LeaderSearch>());
    implements!(LeaderSearch: Debug + Send + Sync);
}

fn attempts_api() {
    let _: Attempts = Attempts::new(any::<Repetition>(), any::<Route>());
    Attempts::begin(any::<&mut Attempts>(), any::<Time>());
    Attempts::take_back(any::<&mut Attempts>());
    let _: Next = Attempts::on_error(any::<&mut Attempts>(), any::<ForwardError>());
    let _: Next = Attempts::on_lasting_refusal(any::<&mut Attempts>());
    let _: bool = Attempts::maybe_applied(any::<&Attempts>());
    let _: Option<Time> = Attempts::in_doubt_since(any::<&Attempts>());
    let _: Option<Time> = Attempts::first_sent_at(any::<&Attempts>());
    let _: bool = Attempts::is_too_late_to_retry(any::<&Attempts>(), any::<Time>(), any::<Time>());
    implements!(Attempts: Clone + Debug + Send + Sync);
}

fn next_api() {
    let _: Next = Next::FindLeader(any::<Option<NodeId>>());
    let _: Next = Next::Pause;
    let _: Next = Next::GiveUp;
    implements!(Next: Clone + Copy + Debug + Eq + PartialEq + Send + Sync);
}

fn repetition_api() {
    let _: Repetition = Repetition::Read;
    let _: Repetition = Repetition::SafeWrite;
    let _: Repetition = Repetition::UnsafeWrite;
    implements!(Repetition: Clone + Copy + Debug + Eq + PartialEq + Send + Sync);
}

fn route_api() {
    let _: Route = Route::Connection;
    let _: Route = Route::BetweenHosts;
    implements!(Route: Clone + Copy + Debug + Eq + PartialEq + Send + Sync);
}

fn client_session_api() {
    let _: ClientSession = ClientSession::new(any::<Arc<str>>(), any::<Option<Duration>>());
    let _: &Arc<str> = ClientSession::name(any::<&ClientSession>());
    let _: Duration = ClientSession::safe_time(any::<&ClientSession>());
    let _: bool = ClientSession::is_stale(any::<&ClientSession>(), any::<Time>());
    let _: bool = ClientSession::has_capacity(any::<&ClientSession>());
    let _: u64 = ClientSession::begin_command(any::<&mut ClientSession>());
    let _: Option<Sequence<'_>> =
        ClientSession::header(any::<&mut ClientSession>(), any::<u64>(), any::<Option<Time>>(), any::<Time>());
    ClientSession::end_command(any::<&mut ClientSession>(), any::<u64>());
    ClientSession::confirm(any::<&mut ClientSession>(), any::<Time>());
    let _: Option<Time> = ClientSession::next_keep_alive_time(any::<&ClientSession>());
    let _: Option<u64> = ClientSession::begin_keep_alive(any::<&mut ClientSession>(), any::<Time>());
    ClientSession::end_keep_alive(any::<&mut ClientSession>(), any::<Time>(), any::<Option<Duration>>());
    implements!(ClientSession: Debug + Send + Sync);
}

fn constants_api() {
    let _: Duration = DEFAULT_LIFETIME;
}

fn compacted_api() {
    implements!(Compacted: Clone + Debug + Display + PartialEq);
}

fn feed_api<E: Clone + Serialize>() {
    Feed::<E>::forget_through(any::<&mut Feed<E>>(), any::<LogIndex>());
    Feed::<E>::push_sized(any::<&mut Feed<E>>(), any::<E>(), any::<u64>(), any::<&ApplyContext<'_>>());
}

fn outbox_full_api() {
    implements!(OutboxFull: Clone + Debug + Display + PartialEq);
}

fn collections_within_api() {
    let _: bool = any::<CollectionsWithin>().has_feed;
    let _: bool = any::<CollectionsWithin>().has_pending_messages;
    implements!(CollectionsWithin: Clone + Copy + Debug + Default + Send + Sync);
}

fn collections_within_of_api<A1: Serialize>() {
    let _: CollectionsWithin = CollectionsWithin::of(any::<&A1>());
}

fn too_large_api() {
    implements!(TooLarge: Clone + Copy + Debug + Display + Eq + PartialEq + std::error::Error);
}

fn raft_admin_api() {
    future::<Result<Purged, PurgeError>>(RaftAdmin::purge(any::<&RaftAdmin>(), any::<Duration>()));
}

fn keyed_handle_api<S: StateMachine>() {
    let _: BoxFuture<'static, Result<S::Response, WriteError>> =
        KeyedHandle::<S>::apply_once(any::<KeyedHandle<S>>(), any::<S::Command>());
}

fn keyed_handle_call_api<S: StateMachine, M: actix::Message>()
where
    S: HandlesCommand<M>,
{
    let _: BoxFuture<'static, Result<M::Result, WriteError>> =
        KeyedHandle::<S>::call::<M>(any::<KeyedHandle<S>>(), any::<M>());
}

fn purge_error_api() {
    if let PurgeError::Incomplete { problems, .. } = any::<PurgeError>() {
        take::<BTreeMap<NodeId, String>>(problems)
    }
    let _ = matches!(any::<PurgeError>(), PurgeError::HostStopped { .. });
    implements!(PurgeError: Clone + Debug + Display + Send + Sync + std::error::Error);
}

fn purged_api() {
    let _: BTreeSet<NodeId> = any::<Purged>().hosts;
    let _: usize = any::<Purged>().groups;
    implements!(Purged: Clone + Debug + Eq + PartialEq + Send + Sync);
}

fn raft_handle_api<S: StateMachine, A1: AsRef<[u8]>>() {
    let _: KeyedHandle<S> = RaftHandle::<S>::once(any::<&RaftHandle<S>>(), any::<Option<A1>>());
}

fn status_api() {
    let _: u32 = any::<Status>().revision;
    let _: Vec<UncountedMember> = any::<Status>().uncounted;
}

fn uncounted_member_api() {
    let _: NodeId = any::<UncountedMember>().node_id;
    let _: UncountedReason = any::<UncountedMember>().reason;
    implements!(UncountedMember: Clone + Copy + Debug + Eq + PartialEq + Send + Serialize + Sync);
}

fn uncounted_reason_api() {
    let _: UncountedReason = UncountedReason::OtherDisk;
    let _: UncountedReason = UncountedReason::OtherFounding;
    implements!(UncountedReason: Clone + Copy + Debug + Eq + PartialEq + Send + Serialize + Sync);
}

fn extension_listener_api<This: ExtensionListener>() {
    This::on_exit(any::<&This>(), any::<NodeId>());
    This::on_request(any::<&This>(), any::<ClientRequest>());
}

fn host_extension_api() {
    let _: GroupId = HostExtension::HOST;
    let _: GroupOptions = HostExtension::following_versions(any::<GroupOptions>());
    HostExtension::pass_on_versions(any::<&RaftAdmin>(), any::<&RaftAdmin>());
    future::<bool>(HostExtension::settle_revision(any::<&RaftAdmin>()));
    future::<Option<u64>>(HostExtension::stored_bytes(any::<&RaftAdmin>()));
    let _: bool = HostExtension::is_on_one_thread(any::<&HostExtension>());
}

fn host_extension_salvage_api<S: StateMachine, A1: Fn() -> S + Send + Sync + 'static>() {
    future::<Result<SalvagedState<S>, GroupError>>(HostExtension::salvage::<S>(
        any::<&RaftHost>(),
        any::<GroupId>(),
        any::<A1>(),
        any::<LogIndex>(),
        any::<Bytes>(),
    ));
}

fn group_options_api<I, N, A>()
where
    I: IntoIterator<Item = (N, A)>,
    N: Into<NodeId>,
    A: Into<String>,
{
    let _: GroupOptions = GroupOptions::founders::<I, N, A>(any::<GroupOptions>(), any::<I>());
}

fn raft_host_api() {
    future::<Result<Purged, PurgeError>>(RaftHost::purge(any::<&RaftHost>(), any::<Duration>()));
}

fn raft_host_open_or_create_group_api<S: StateMachine, A1: Into<GroupId> + Send>() {
    future::<Result<RaftHandle<S>, GroupError>>(RaftHost::open_or_create_group::<S>(
        any::<&RaftHost>(),
        any::<A1>(),
        any::<S>(),
        any::<GroupOptions>(),
    ));
}

fn salvaged_state_api<S>() {
    let _: S = any::<SalvagedState<S>>().machine;
    let _: LogPosition = any::<SalvagedState<S>>().end;
    let _: Option<String> = any::<SalvagedState<S>>().left_out;
    let _: bool = any::<SalvagedState<S>>().has_failed;
}

fn start_error_api() {
    if let StartError::EvidenceGiven { path, .. } = any::<StartError>() {
        take::<PathBuf>(path)
    }
}

fn erasure_api() {
    let _: Erasure = Erasure::Done;
    let _: Erasure = Erasure::Continues;
    let _: Erasure = Erasure::InUse;
    let _: Erasure = Erasure::NoSpace;
    let _: Erasure = Erasure::Unsupported;
    implements!(Erasure: Clone + Copy + Debug + Eq + PartialEq + Send + Sync);
}

fn log_storage_api<This: LogStorage>() {
    let _: Result<Erasure, LogError> = This::erase_removed(any::<&mut This>(), any::<bool>());
}

fn observer_api<This: Observer>() {
    This::before_introduction(
        any::<&This>(),
        any::<GroupId>(),
        any::<&Raft>(),
        any::<NodeId>(),
        any::<&Introduction>(),
    );
}

fn cut_refusal_api() {
    if let CutRefusal::EvidenceMissing { index, nodes, .. } = any::<CutRefusal>() {
        take::<(LogIndex, BTreeSet<NodeId>)>((index, nodes))
    }
    if let CutRefusal::NotStopped { node, .. } = any::<CutRefusal>() {
        take::<NodeId>(node)
    }
    if let CutRefusal::Applied { node, index, .. } = any::<CutRefusal>() {
        take::<(NodeId, LogIndex)>((node, index))
    }
    if let CutRefusal::MayHaveApplied { node, index, .. } = any::<CutRefusal>() {
        take::<(NodeId, LogIndex)>((node, index))
    }
    if let CutRefusal::OtherDirectory { node, .. } = any::<CutRefusal>() {
        take::<NodeId>(node)
    }
    if let CutRefusal::OtherCluster { node, .. } = any::<CutRefusal>() {
        take::<NodeId>(node)
    }
    if let CutRefusal::Outdated { node, index, .. } = any::<CutRefusal>() {
        take::<(NodeId, LogIndex)>((node, index))
    }
    if let CutRefusal::Unreadable { path, .. } = any::<CutRefusal>() {
        take::<PathBuf>(path)
    }
    if let CutRefusal::Damaged { node, .. } = any::<CutRefusal>() {
        take::<NodeId>(node)
    }
    if let CutRefusal::MembersUnknown { node, .. } = any::<CutRefusal>() {
        take::<NodeId>(node)
    }
    let _: CutRefusal = CutRefusal::SeveralGroups;
    implements!(CutRefusal: Clone + Debug + Display + Eq + PartialEq + Send + Sync + std::error::Error);
}

fn recovery_error_api() {
    let _: RecoveryError = RecoveryError::Cut(any::<CutRefusal>());
}

fn write_evidence_api<A1: AsRef<Path>>() {
    let _: Result<PathBuf, RecoveryError> = write_evidence(any::<A1>(), any::<LogIndex>());
}

fn fatal_entry_api() {
    let _: LogIndex = any::<FatalEntry>().index;
    let _: String = any::<FatalEntry>().reason;
    let _: Option<(LogIndex, LogIndex)> = any::<FatalEntry>().dropped;
    implements!(FatalEntry: Clone + Debug + Eq + PartialEq + Send + Serialize + Sync);
}

fn recovery_report_api() {
    let _: Option<FatalEntry> = any::<RecoveryReport>().fatal_entry;
}

fn plan_past_fatal_entry_api<A1: AsRef<Path>>() {
    let _: Result<RecoveryReport, RecoveryError> = plan_past_fatal_entry(any::<A1>(), any::<&[PathBuf]>());
}

fn recover_copying_api<A1: AsRef<Path>>() {
    let _: Result<RecoveryReport, RecoveryError> = recover_copying(any::<A1>(), any::<&[&str]>());
}

fn recover_past_fatal_entry_api<A1: AsRef<Path>>() {
    let _: Result<RecoveryReport, RecoveryError> =
        recover_past_fatal_entry(any::<A1>(), any::<&[PathBuf]>(), any::<&[&str]>());
}

fn fingerprint_api<T: Serialize + Send>() {
    let _: Result<u64, Malformed> = fingerprint::<T>(any::<&mut T>());
}

fn fingerprint_in_order_api<T: Serialize + Sync>() {
    let _: Result<u64, Malformed> = fingerprint_in_order::<T>(any::<&T>());
}

fn split_form_api() {
    let _: (&[u8], &[u8]) = split_form(any::<&[u8]>());
}

fn split_value_api() {
    let _: Option<(&[u8], &[u8])> = split_value(any::<&[u8]>());
}

fn apply_context_api() {
    ApplyContext::<'_>::halt_at_unknown_command(any::<&mut ApplyContext<'_>>(), any::<String>());
    let _: Bytes = ApplyContext::<'_>::listed_commands(any::<&ApplyContext<'_>>());
    let _: std::io::Result<()> =
        ApplyContext::<'_>::adopt_listed_commands(any::<&mut ApplyContext<'_>>(), any::<&[u8]>());
    let _: &mut u64 = ApplyContext::<'_>::last_outbox_id_mut(any::<&mut ApplyContext<'_>>());
    let _: bool = ApplyContext::<'_>::has_stepped_outbox(any::<&ApplyContext<'_>>());
}

fn apply_context_list_command_api<A1: Serialize>() {
    ApplyContext::<'_>::list_command(any::<&mut ApplyContext<'_>>(), any::<&A1>());
}

fn state_machine_api<This: StateMachine>() {
    let _: Option<u64> = This::topic(any::<&This>(), any::<&This::Query>());
    let _: Option<&mut ChangedTopics> = This::changed_topics(any::<&mut This>());
    let _: Option<(Duration, This::Command)> =
        This::alarm_at(any::<&This>(), any::<&QueryContext>(), any::<Duration>());
    let _: Option<u32> = This::first_revision();
    let _: bool = This::pass_on_outboxes(any::<&mut This>(), any::<&mut This>());
    This::erase_history(any::<&mut This>(), any::<LogIndex>());
    This::repair_response(any::<&mut This::Response>(), any::<usize>());
    let _: Option<Reader<This>> = This::reader(any::<&This>());
}

fn query_context_api() {
    let _: u32 = QueryContext::revision(any::<&QueryContext>());
}

fn decode_command_api<C: DeserializeOwned + Send>() {
    let _: Result<C, String> = decode_command::<C>(any::<&[u8]>());
}

fn initial_state_api() {
    let _: Option<Vec<u8>> = InitialState::into_saved(any::<InitialState>());
    implements!(InitialState: Debug + Default + Send + Sync);
}

fn damage_reporter_api() {
    DamageReporter::report(any::<&DamageReporter>(), any::<std::io::Error>());
    implements!(DamageReporter: Clone + Debug + Send + Sync);
}

fn on_disk_api<This: OnDisk>() {
    let _: std::io::Result<bool> = This::commit_or_defer(any::<&mut This>(), any::<&Records>());
    let _: Option<Vec<u8>> = This::preamble_note(any::<&This>());
    let _: std::io::Result<PreambleOutcome> = This::apply_preamble(any::<&mut This>(), any::<&Preamble<'_>>());
    let _: std::io::Result<()> = This::erase_derived(any::<&mut This>());
    let _: std::io::Result<()> = This::erase_deleted(any::<&mut This>());
    This::report_damage_to(any::<&mut This>(), any::<DamageReporter>());
}

fn records_api() {
    let _: Records = Records::for_test(any::<u64>());
}

fn preamble_api() {
    let _: LogIndex = any::<Preamble<'_>>().index;
    let _: Duration = any::<Preamble<'_>>().time;
    let _: Duration = any::<Preamble<'_>>().unix_time;
    let _: [u8; 32] = any::<Preamble<'_>>().seed;
    let _: u32 = any::<Preamble<'_>>().version;
    let _: bool = any::<Preamble<'_>>().is_first;
    let _: &[u8] = any::<Preamble<'_>>().note;
    let _: Preamble<'_> = Preamble::<'_>::for_test(any::<u64>(), any::<Duration>(), any::<u32>(), any::<&[u8]>());
}

fn preamble_outcome_api() {
    let _: u32 = any::<PreambleOutcome>().version;
    let _: bool = any::<PreambleOutcome>().ends_replay;
    implements!(PreambleOutcome: Clone + Copy + Debug + Default + Eq + PartialEq + Send + Sync);
}

fn read_caller_api() {
    let _: bool = ReadCaller::is_waiting(any::<&ReadCaller>());
    implements!(ReadCaller: Clone + Debug + Send + Sync);
}

fn changed_topics_api() {
    ChangedTopics::add(any::<&mut ChangedTopics>(), any::<u64>());
    ChangedTopics::add_all(any::<&mut ChangedTopics>());
    let _: bool = ChangedTopics::contains(any::<&ChangedTopics>(), any::<u64>());
    implements!(ChangedTopics: Clone + Debug + Default + Send + Sync);
}

fn counter_api() {
    let _: u64 = any::<Counter>().0;
    let _: Counter = Counter { 0: any() };
    implements!(Counter: Clone + Debug + Default + DeserializeOwned + Send + Serialize + StateMachine + Sync);
}

fn client_request_api() {
    ClientRequest::notify(any::<&ClientRequest>(), any::<fn(u64) -> ClientNotice>());
}

fn flow_control_credit_api() {
    let _: FlowControlCredit = FlowControlCredit::sent_from(any::<FlowControlCredit>(), any::<DirectoryId>());
}
