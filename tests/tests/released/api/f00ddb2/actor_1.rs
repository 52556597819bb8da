//! Uses the public items that f00ddb2 added to `raft_actor`, part 1.

use std::collections::BTreeMap;
use std::error::Error;
use std::fmt::Debug;
use std::io::{Read, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use raft_actor::backup::{
    Backup, BackupError, BackupFile, BackupInfo, BackupWriter, NewCluster, Restored, TakeBackupError,
};
use raft_actor::clock::TimeSource;
use raft_actor::consensus::{Configuration, GroupId, LogIndex, LogPosition, NodeId, Room};
use raft_actor::events::{EventKind, Events};
use raft_actor::handle::{CannotApply, JoiningNode};
use raft_actor::log_storage::LogError;
use raft_actor::log_storage::disk::Disk;
use raft_actor::{
    ApplyContext, DiskCheckError, GroupOptions, HostBuilder, Latencies, Latency, LocalClusterBuilder, MembershipError,
    OnDisk, RaftAdmin, RaftHandle, ReadError, Records, Snapshot, SnapshotError, StateMachine, Status,
    TakeSnapshotError, TransferError, View, WriteError, backup,
};

use super::{Machine, any, future, take};

fn apply_context_api() {
    let _: ApplyContext<'_> = ApplyContext::<'_>::at_time(any::<LogPosition>(), any::<Duration>());
    let _: ApplyContext<'_> = ApplyContext::<'_>::with_version(any::<ApplyContext<'_>>(), any::<u32>());
    let _: Duration = ApplyContext::<'_>::time(any::<&ApplyContext<'_>>());
    let _: u32 = ApplyContext::<'_>::version(any::<&ApplyContext<'_>>());
}

fn disk_check_error_api() {
    if let DiskCheckError::Refused { path, source, .. } = any::<DiskCheckError>() {
        take::<(PathBuf, Arc<std::io::Error>)>((path, source))
    }
    if let DiskCheckError::Thread { source, .. } = any::<DiskCheckError>() {
        take::<Arc<std::io::Error>>(source)
    }
    implements!(DiskCheckError: Clone + Error + Send + Sync);
}

fn group_options_api<A: Into<Option<Duration>>>() {
    let _: GroupOptions = GroupOptions::election_priority(any::<GroupOptions>(), any::<u8>());
    let _: GroupOptions = GroupOptions::snapshot_every_bytes(any::<GroupOptions>(), any::<u64>());
    let _: GroupOptions = GroupOptions::snapshot_expansion(any::<GroupOptions>(), any::<u32>());
    let _: GroupOptions = GroupOptions::log_cache_bytes(any::<GroupOptions>(), any::<u64>());
    let _: GroupOptions = GroupOptions::add_nodes(any::<GroupOptions>(), any::<bool>());
    let _: GroupOptions = GroupOptions::replace_after(any::<GroupOptions>(), any::<A>());
}

fn host_builder_api<A: Into<String>, B: Into<Option<Duration>>>() {
    let _: HostBuilder = HostBuilder::label(any::<HostBuilder>(), any::<A>(), any::<A>());
    let _: HostBuilder = HostBuilder::snapshot_expansion(any::<HostBuilder>(), any::<u32>());
    let _: HostBuilder = HostBuilder::rest_after(any::<HostBuilder>(), any::<Duration>());
    let _: HostBuilder = HostBuilder::add_nodes(any::<HostBuilder>(), any::<bool>());
    let _: HostBuilder = HostBuilder::replace_after(any::<HostBuilder>(), any::<B>());
}

fn latencies_api() {
    let _: Latency = any::<Latencies>().commit;
    let _: Latency = any::<Latencies>().sync;
    let _: Latency = any::<Latencies>().apply;
    implements!(Latencies: Clone + Debug + Default + Eq + Send + Sync);
}

fn latency_api() {
    let _: Vec<(Duration, u64)> = any::<Latency>().up_to;
    let _: u64 = any::<Latency>().count;
    let _: Duration = any::<Latency>().sum;
    implements!(Latency: Clone + Debug + Default + Eq + Send + Sync);
}

fn local_cluster_builder_api<A: Into<Option<Duration>>>() {
    let _: LocalClusterBuilder = LocalClusterBuilder::election_priority(any::<LocalClusterBuilder>(), any::<u8>());
    let _: LocalClusterBuilder = LocalClusterBuilder::snapshot_expansion(any::<LocalClusterBuilder>(), any::<u32>());
    let _: LocalClusterBuilder = LocalClusterBuilder::rest_after(any::<LocalClusterBuilder>(), any::<Duration>());
    let _: LocalClusterBuilder = LocalClusterBuilder::log_cache_bytes(any::<LocalClusterBuilder>(), any::<u64>());
    let _: LocalClusterBuilder = LocalClusterBuilder::add_nodes(any::<LocalClusterBuilder>(), any::<bool>());
    let _: LocalClusterBuilder = LocalClusterBuilder::replace_after(any::<LocalClusterBuilder>(), any::<A>());
    let _: LocalClusterBuilder = LocalClusterBuilder::session_lifetime(any::<LocalClusterBuilder>(), any::<Duration>());
}

fn membership_error_api() {
    if let MembershipError::BadAddress { detail, .. } = any::<MembershipError>() {
        take::<String>(detail)
    }
    if let MembershipError::NoLeader { is_member, .. } = any::<MembershipError>() {
        take::<bool>(is_member)
    }
}

fn on_disk_api<A: OnDisk>() {
    let _: std::io::Result<()> = <A as OnDisk>::commit(any::<&mut A>(), any::<&Records>());
    let _: std::io::Result<Vec<(Vec<u8>, Vec<u8>)>> = <A as OnDisk>::records(any::<&A>());
    let _: std::io::Result<()> = <A as OnDisk>::sync(any::<&mut A>());
}

fn raft_admin_api() {
    let _: Vec<NodeId> = RaftAdmin::waiting_for(any::<&RaftAdmin>());
    let _: Vec<JoiningNode> = RaftAdmin::joining(any::<&RaftAdmin>());
    let _: BTreeMap<NodeId, BTreeMap<String, String>> = RaftAdmin::labels(any::<&RaftAdmin>());
    let _: Latencies = RaftAdmin::latencies(any::<&RaftAdmin>());
    future::<(Arc<Status>, Events)>(RaftAdmin::status_and_events(any::<&RaftAdmin>()));
    future::<Result<(), ReadError>>(RaftAdmin::read_barrier(any::<&RaftAdmin>()));
    future::<Result<(), DiskCheckError>>(RaftAdmin::check_disk(any::<&RaftAdmin>()));
    future::<Result<Backup, TakeBackupError>>(RaftAdmin::backup(any::<&RaftAdmin>()));
}

fn raft_handle_api() {
    let _: u32 = RaftHandle::<Machine>::version(any::<&RaftHandle<Machine>>());
}

fn read_error_api() {
    if let ReadError::NoLeader { is_member, .. } = any::<ReadError>() {
        take::<bool>(is_member)
    }
}

fn snapshot_api() {
    let _: <Machine as Snapshot>::Frozen = <Machine as Snapshot>::freeze(any::<&Machine>());
    let _: std::io::Result<()> =
        <Machine as Snapshot>::save(any::<<Machine as Snapshot>::Frozen>(), any::<&mut dyn Write>());
    let _: std::io::Result<()> = <Machine as Snapshot>::load(any::<&mut Machine>(), any::<&mut dyn Read>());
    let _: std::io::Result<()> = <Machine as Snapshot>::check_saved(any::<&mut dyn Read>());
}

fn state_machine_api() {
    let _: u64 = <Machine as StateMachine>::apply(any::<&mut Machine>(), any::<&mut ApplyContext<'_>>(), any::<u64>());
    let _: u64 = <Machine as StateMachine>::query(any::<&Machine>(), any::<()>());
    let _: u32 = <Machine as StateMachine>::version(any::<&Machine>());
    let _: Option<View<Machine>> = <Machine as StateMachine>::view(any::<&Machine>());
    let _: Option<&mut dyn OnDisk> = <Machine as StateMachine>::on_disk(any::<&mut Machine>());
    let _: Option<LogIndex> = <Machine as StateMachine>::durable_through(any::<&Machine>());
}

fn status_api() {
    let _: Option<NodeId> = any::<Status>().voted_for;
    let _: Option<CannotApply> = any::<Status>().cannot_apply;
    let _: bool = any::<Status>().was_removed;
    let _: Room = any::<Status>().disk_room;
    let _: u32 = any::<Status>().commands_version;
    let _: u32 = any::<Status>().commands_version_max;
    let _: bool = any::<Status>().snapshot_postponed;
    let _: Vec<LogPosition> = any::<Status>().log_terms;
}

fn transfer_error_api() {
    if let TransferError::CannotApply { to, .. } = any::<TransferError>() {
        take::<NodeId>(to)
    }
    if let TransferError::NoLeader { is_member, .. } = any::<TransferError>() {
        take::<bool>(is_member)
    }
}

fn view_api<A: Fn(()) -> u64 + Send + Sync + 'static>() {
    let _: View<Machine> = View::<Machine>::new(any::<A>());
    let _: View<Machine> = View::<Machine>::of(any::<Machine>());
    let _: u64 = View::<Machine>::query(any::<&View<Machine>>(), any::<()>());
    implements!(View<Machine>: Clone + Debug + Send + Sync);
}

fn write_error_api() {
    if let WriteError::NoLeader { is_member, .. } = any::<WriteError>() {
        take::<bool>(is_member)
    }
    if let WriteError::DiskFull { free_bytes, .. } = any::<WriteError>() {
        take::<Option<u64>>(free_bytes)
    }
    let _ = matches!(any::<WriteError>(), WriteError::UnknownToLeader { .. });
}

fn backup_api() {
    let _: &BackupInfo = Backup::info(any::<&Backup>());
    implements!(Backup: Debug + Read + Send + Sync);
}

fn backup_error_api() {
    let _ = BackupError::Io { action: any::<&'static str>(), path: any::<PathBuf>(), source: any::<std::io::Error>() };
    let _ = BackupError::NoBackup { path: any::<PathBuf>() };
    let _ = BackupError::Damaged { path: any::<PathBuf>(), offset: any::<u64>(), what: any::<&'static str>() };
    let _ = BackupError::Version {
        path: any::<PathBuf>(),
        found: any::<u32>(),
        supported: any::<u32>(),
        written_by: any::<String>(),
    };
    let _ = BackupError::Exists { path: any::<PathBuf>() };
    let _ = BackupError::InUse { path: any::<PathBuf>() };
    let _ = BackupError::NoAddress { node: any::<NodeId>() };
    let _ = BackupError::Together { what: any::<&'static str>() };
    let _ = BackupError::Directory(any::<LogError>());
    let _ = BackupError::Snapshot(any::<SnapshotError>());
    implements!(BackupError: Error + From<LogError> + Send + Sync);
}

fn backup_file_api<A: AsRef<Path>, B: Fn(u64) + Send + Sync + 'static>() {
    let _: Result<BackupFile, BackupError> = BackupFile::open(any::<A>());
    let _: Result<BackupFile, BackupError> = BackupFile::open_with(any::<A>(), any::<B>());
    let _: Result<BackupFile, BackupError> = BackupFile::open_on(any::<&dyn Disk>(), any::<&Path>(), any::<B>());
    let _: &BackupInfo = BackupFile::info(any::<&BackupFile>());
    implements!(BackupFile: Debug + Send + Sync);
}

fn backup_info_api() {
    let _: String = any::<BackupInfo>().cluster;
    let _: GroupId = any::<BackupInfo>().group;
    let _: LogPosition = any::<BackupInfo>().position;
    let _: Configuration = any::<BackupInfo>().configuration;
    let _: String = any::<BackupInfo>().written_by;
    let _: u64 = any::<BackupInfo>().size_bytes;
    implements!(BackupInfo: Clone + Debug + Eq + Send + Sync);
}

fn backup_writer_api<A: AsRef<Path>>() {
    let _: Result<BackupWriter, BackupError> = BackupWriter::create(any::<A>());
    let _: Result<BackupWriter, BackupError> = BackupWriter::replace(any::<A>());
    let _: Result<BackupWriter, BackupError> =
        BackupWriter::create_on(any::<Arc<dyn Disk>>(), any::<&Path>(), any::<bool>());
    let _: Result<(), BackupError> = BackupWriter::append(any::<&mut BackupWriter>(), any::<&[u8]>());
    let _: Result<BackupInfo, BackupError> = BackupWriter::finish(any::<BackupWriter>());
    implements!(BackupWriter: Debug + Send + Sync + Write);
}

fn new_cluster_api<A: Into<NodeId>, B: Into<String>>() {
    let _: NewCluster = NewCluster::of(any::<A>());
    let _: NewCluster = NewCluster::name(any::<NewCluster>(), any::<B>());
    let _: NewCluster = NewCluster::address(any::<NewCluster>(), any::<B>());
    let _: NewCluster = NewCluster::seed(any::<NewCluster>(), any::<u64>());
    implements!(NewCluster: Clone + Debug + Send + Sync);
}

fn restored_api() {
    let _: String = any::<Restored>().cluster;
    let _: NodeId = any::<Restored>().node;
    let _: String = any::<Restored>().address;
    implements!(Restored: Clone + Debug + Eq + Send + Sync);
}

fn take_backup_error_api() {
    let _ = matches!(any::<TakeBackupError>(), TakeBackupError::InProgress { .. });
    let _ = TakeBackupError::Read(any::<ReadError>());
    let _ = TakeBackupError::Snapshot(any::<TakeSnapshotError>());
    implements!(TakeBackupError: Clone + Error + From<ReadError> + Send + Sync + From<TakeSnapshotError>);
}

fn functions_of_backup<A: AsRef<Path>>() {
    let _: Result<Restored, BackupError> = backup::restore(any::<&[BackupFile]>(), any::<A>(), any::<&NewCluster>());
    let _: Result<Restored, BackupError> =
        backup::restore_on(any::<&Arc<dyn Disk>>(), any::<&[BackupFile]>(), any::<&Path>(), any::<&NewCluster>());
}

fn time_source_api<A: TimeSource>() {
    let _: Duration = <A as TimeSource>::suspended(any::<&A>());
}

fn event_kind_api() {
    if let EventKind::EntriesLost { peer, acknowledged_index, holds_index, .. } = any::<EventKind>() {
        take::<(NodeId, LogIndex, LogIndex)>((peer, acknowledged_index, holds_index))
    }
    if let EventKind::CannotApply { index, reason, .. } = any::<EventKind>() {
        take::<(LogIndex, String)>((index, reason))
    }
}
