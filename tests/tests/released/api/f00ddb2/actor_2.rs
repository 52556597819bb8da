//! Uses the public items that f00ddb2 added to `raft_actor`, part 2.

use std::collections::{BTreeMap, BTreeSet};
use std::error::Error;
use std::fmt::Debug;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;
use raft_actor::consensus::{DirectoryId, GroupId, LogIndex, NodeId, Room, Term};
use raft_actor::handle::{CannotApply, JoiningNode, PeerStatus, RaftEvent};
use raft_actor::log_storage::disk::{Disk, DiskFile};
use raft_actor::log_storage::sim_disk::SimDisk;
use raft_actor::log_storage::{LogCounts, LogError, LogStorage};
use raft_actor::recovery::{
    DamageFound, GroupFound, GroupRecovery, IdentityFound, Inspection, Recovery, RecoveryError, SegmentFound,
    SnapshotFound,
};
use raft_actor::remote::Malformed;
use raft_actor::transport::{AddressRule, Credentials, Hello, Inbound, Incarnation, Refusal, Transport};
use raft_actor::web::{Metrics, PageOptions};
use raft_actor::{BecameLeader, RaftAdmin, SnapshotError, recovery, remote, web};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::{Machine, any};

fn cannot_apply_api() {
    let _: LogIndex = any::<CannotApply>().index;
    let _: Arc<str> = any::<CannotApply>().reason;
    implements!(CannotApply: Clone + Debug + Eq + Send + Serialize + Sync);
}

fn joining_node_api() {
    let _: NodeId = any::<JoiningNode>().node_id;
    let _: String = any::<JoiningNode>().address;
    let _: bool = any::<JoiningNode>().is_reached;
    let _: bool = any::<JoiningNode>().has_other_disk;
    implements!(JoiningNode: Clone + Debug + Eq + Send + Serialize + Sync);
}

fn peer_status_api() {
    let _: bool = any::<PeerStatus>().damaged;
}

fn raft_event_api() {
    fn is<T: RaftEvent>() {}
    is::<BecameLeader>();
}

fn log_counts_api() {
    let _: Option<u64> = any::<LogCounts>().disk_free_bytes;
}

fn log_error_api() {
    let _ = LogError::NotEmpty { path: any::<PathBuf>(), found: any::<PathBuf>() };
    let _ = LogError::HalfRestored { path: any::<PathBuf>() };
}

fn log_storage_api<A: LogStorage>() {
    let _: Room = <A as LogStorage>::room(any::<&A>());
    let _: Option<u64> = <A as LogStorage>::measure_room(any::<&mut A>());
    let _: Result<(), LogError> = <A as LogStorage>::make_room(any::<&mut A>());
}

fn disk_api<A: Disk>() {
    let _: std::io::Result<Box<dyn DiskFile>> = <A as Disk>::create_ahead(any::<&A>(), any::<&Path>());
    let _: std::io::Result<Box<dyn DiskFile>> = <A as Disk>::open_to_read(any::<&A>(), any::<&Path>());
    let _: std::io::Result<Option<u64>> = <A as Disk>::free_bytes(any::<&A>(), any::<&Path>());
    let _: std::io::Result<()> = <A as Disk>::link(any::<&A>(), any::<&Path>(), any::<&Path>());
}

fn disk_file_api<A: DiskFile>() {
    let _: std::io::Result<()> = <A as DiskFile>::allocate(any::<&A>(), any::<u64>());
    let _: std::io::Result<()> = <A as DiskFile>::truncate(any::<&A>(), any::<u64>());
}

fn sim_disk_api() {
    SimDisk::set_quota(any::<&SimDisk>(), any::<Option<u64>>());
}

fn damage_found_api() {
    let _: PathBuf = any::<DamageFound>().file;
    let _: u64 = any::<DamageFound>().byte;
    let _: String = any::<DamageFound>().what;
    implements!(DamageFound: Clone + Debug + Eq + Send + Serialize + Sync);
}

fn group_found_api() {
    let _: GroupId = any::<GroupFound>().group;
    let _: bool = any::<GroupFound>().is_destroyed;
    let _: Term = any::<GroupFound>().term;
    let _: Option<NodeId> = any::<GroupFound>().vote;
    let _: BTreeSet<NodeId> = any::<GroupFound>().voters;
    let _: BTreeSet<NodeId> = any::<GroupFound>().voters_outgoing;
    let _: BTreeSet<NodeId> = any::<GroupFound>().learners;
    let _: LogIndex = any::<GroupFound>().first_log_index;
    let _: LogIndex = any::<GroupFound>().last_log_index;
    let _: Term = any::<GroupFound>().last_log_term;
    let _: Vec<SnapshotFound> = any::<GroupFound>().snapshots;
    let _: Vec<(LogIndex, LogIndex)> = any::<GroupFound>().lost;
    let _: bool = any::<GroupFound>().awaits_repair;
    implements!(GroupFound: Clone + Debug + Eq + Send + Serialize + Sync);
}

fn group_recovery_api() {
    let _: GroupId = any::<GroupRecovery>().group;
    let _: LogIndex = any::<GroupRecovery>().last_log_index;
    let _: Term = any::<GroupRecovery>().last_log_term;
    let _: BTreeSet<NodeId> = any::<GroupRecovery>().voters;
    let _: BTreeSet<NodeId> = any::<GroupRecovery>().learners;
    let _: BTreeMap<NodeId, String> = any::<GroupRecovery>().addresses;
    let _: Option<(LogIndex, LogIndex)> = any::<GroupRecovery>().lost;
    implements!(GroupRecovery: Clone + Debug + Eq + Send + Serialize + Sync);
}

fn identity_found_api() {
    let _: NodeId = any::<IdentityFound>().node_id;
    let _: String = any::<IdentityFound>().cluster;
    let _: Incarnation = any::<IdentityFound>().incarnation;
    let _: DirectoryId = any::<IdentityFound>().directory_id;
    implements!(IdentityFound: Clone + Debug + Eq + Send + Serialize + Sync);
}

fn inspection_api() {
    let _: PathBuf = any::<Inspection>().path;
    let _: bool = any::<Inspection>().in_use;
    let _: Option<IdentityFound> = any::<Inspection>().identity;
    let _: Vec<GroupFound> = any::<Inspection>().groups;
    let _: Vec<SegmentFound> = any::<Inspection>().segments;
    let _: Vec<DamageFound> = any::<Inspection>().damage;
    implements!(Inspection: Clone + Debug + Eq + Send + Serialize + Sync);
}

fn recovery_api() {
    let _: NodeId = any::<Recovery>().node_id;
    let _: String = any::<Recovery>().cluster;
    let _: bool = any::<Recovery>().is_needed;
    let _: Vec<GroupRecovery> = any::<Recovery>().groups;
    let _: Option<PathBuf> = any::<Recovery>().copy;
    implements!(Recovery: Clone + Debug + Eq + Send + Serialize + Sync);
}

fn recovery_error_api() {
    let _ = RecoveryError::NoData { path: any::<PathBuf>() };
    let _ = RecoveryError::Log(any::<LogError>());
    let _ = RecoveryError::Snapshot(any::<SnapshotError>());
    let _ = RecoveryError::Empty { node: any::<NodeId>() };
    let _ = RecoveryError::StateLost { group: any::<GroupId>(), log_base: any::<LogIndex>() };
    implements!(RecoveryError: Error + From<LogError> + Send + From<SnapshotError> + Sync);
}

fn segment_found_api() {
    let _: PathBuf = any::<SegmentFound>().file;
    let _: u64 = any::<SegmentFound>().bytes;
    let _: u64 = any::<SegmentFound>().used_bytes;
    let _: BTreeMap<GroupId, (LogIndex, LogIndex)> = any::<SegmentFound>().entries;
    implements!(SegmentFound: Clone + Debug + Eq + Send + Serialize + Sync);
}

fn snapshot_found_api() {
    let _: PathBuf = any::<SnapshotFound>().file;
    let _: u64 = any::<SnapshotFound>().bytes;
    let _: LogIndex = any::<SnapshotFound>().last_index;
    let _: Term = any::<SnapshotFound>().last_term;
    let _: bool = any::<SnapshotFound>().is_intact;
    implements!(SnapshotFound: Clone + Debug + Eq + Send + Serialize + Sync);
}

fn functions_of_recovery<A: AsRef<Path>>() {
    let _: Result<Inspection, RecoveryError> = recovery::inspect(any::<A>());
}

fn recovery_inspect_on<A: AsRef<Path>>() {
    let _: Result<Inspection, RecoveryError> = recovery::inspect_on(any::<&Arc<dyn Disk>>(), any::<A>());
}

fn recovery_plan<A: AsRef<Path>>() {
    let _: Result<Recovery, RecoveryError> = recovery::plan(any::<A>());
}

fn recovery_recover<A: AsRef<Path>>() {
    let _: Result<Recovery, RecoveryError> = recovery::recover(any::<A>());
}

fn recovery_recover_on<A: AsRef<Path>>() {
    let _: Result<Recovery, RecoveryError> = recovery::recover_on(any::<&Arc<dyn Disk>>(), any::<A>(), any::<u64>());
}

fn functions_of_remote<A: DeserializeOwned + Send>() {
    let _: Result<A, Malformed> = remote::decode_answer::<A>(any::<&[u8]>());
}

fn remote_encode_answer<A: Serialize + DeserializeOwned + Send>() {
    let _: Result<Bytes, Malformed> = remote::encode_answer::<A>(any::<&mut A>());
}

fn remote_encode_request<A: Serialize + DeserializeOwned + Send>() {
    let _: Result<Bytes, Malformed> = remote::encode_request::<A>(any::<A>());
}

fn functions_of_transport() {
    let _: AddressRule = any::<fn(&str) -> Result<String, String>>();
}

fn credentials_api() {
    let _: BTreeMap<GroupId, LogIndex> = any::<Credentials>().configured;
    let _: Incarnation = any::<Credentials>().incarnation;
    let _: BTreeSet<GroupId> = any::<Credentials>().joining;
    let _: BTreeMap<String, String> = any::<Credentials>().labels;
    let _: usize = Credentials::GROUPS_MAX;
    let _: bool = Credentials::is_empty(any::<&Credentials>());
    implements!(Credentials: Clone + Debug + Default + DeserializeOwned + Eq + Send + Serialize + Sync);
}

fn inbound_api<A: Inbound>() {
    let _: Result<(), Refusal> = <A as Inbound>::admit_with(any::<&A>(), any::<&Hello>(), any::<&Credentials>());
    let _: Credentials = <A as Inbound>::credentials(any::<&A>());
    <A as Inbound>::has_moved(any::<&A>(), any::<NodeId>(), any::<&str>(), any::<&[String]>());
}

fn refusal_api() {
    let _ = Refusal::Unencrypted;
    let _ = Refusal::Certificate { names: any::<String>(), claimed: any::<String>() };
}

fn transport_api<A: Transport>() {
    let _: Result<(), String> =
        <A as Transport>::check_peers(any::<&A>(), any::<NodeId>(), any::<&BTreeMap<NodeId, String>>());
    let _: Option<AddressRule> = <A as Transport>::address_rule(any::<&A>());
}

fn metrics_api<A: IntoIterator<Item = (&'static str, u64)>>() {
    let _: Metrics = Metrics::of(any::<&RaftAdmin>());
    Metrics::gauge(any::<&mut Metrics>(), any::<&str>(), any::<&str>(), any::<u64>());
    Metrics::counter(any::<&mut Metrics>(), any::<&str>(), any::<&str>(), any::<u64>());
    Metrics::counters(any::<&mut Metrics>(), any::<&str>(), any::<&str>(), any::<&str>(), any::<A>());
    implements!(Metrics: Clone + Debug + Send + Sync);
}

fn page_options_api<A: Into<NodeId>, B: Into<String>>() {
    let _: PageOptions = PageOptions::node(any::<PageOptions>(), any::<A>(), any::<B>());
    let _: PageOptions = PageOptions::allow_origin(any::<PageOptions>(), any::<B>());
    let _: PageOptions = PageOptions::actions(any::<PageOptions>(), any::<&'static str>());
    let _: bool = PageOptions::allows(any::<&PageOptions>(), any::<&str>());
    let _: &BTreeMap<NodeId, String> = PageOptions::nodes(any::<&PageOptions>());
    implements!(PageOptions: Clone + Debug + Default + Eq + Send + Sync);
}

fn functions_of_web() {
    web::admin_routes::<Machine>(any::<&mut actix_web::web::ServiceConfig>());
    let _: actix_web::Route = web::page();
}

fn web_explained<A: actix_web::ResponseError + 'static>() {
    let _ = web::explained::<A>(any::<&RaftAdmin>());
}
