//! Opens the data directory, identity and log of a host, and founds its cluster.

use std::collections::{BTreeMap, BTreeSet};
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use raft_actor_core::{
    Configuration, Entries, Entry, GroupId, HardState, LeaseReadSettings, LogIndex, LogPosition, LogWrite, NodeId,
    Payload, SnapshotMeta, Term,
};
use rand::rngs::ChaCha8Rng;
use rand::{RngExt, SeedableRng};

use super::StartError;
use super::admission::incarnation;
use super::bootstrap::{Bootstrap, is_founded};
use super::builder::{HostBuilder, LogLocation};
use crate::handle::disk_check::DiskCheck;
use crate::log_storage::directory::{DiskOrigin, WAL_DIRECTORY, evidence_file};
use crate::log_storage::disk::Disk;
use crate::log_storage::{
    DataDirectory, GroupWrite, Identity, LogError, LogStorage, MemoryLog, RecoveredGroup, Wal, WalOptions, io_error,
};
use crate::registry::Registry;
use crate::state_machine::guard::EarlierStates;
use crate::state_machine::snapshots::{MemoryDisk, SnapshotFile, SnapshotStore};
use crate::state_machine::{ApplyLimit, NoteWriter, SnapshotError, StateOwner};
use crate::transport::{ClusterIncarnationId, DirectoryId, Founding};

/// The only group of a host that is started with a state machine.
pub(crate) const GROUP: GroupId = GroupId::new(1);

/// What a host has on its disk. All of it is durable.
pub(super) struct HostStorage {
    pub(super) identity: Identity,
    pub(super) origin: DiskOrigin,
    /// The first members of the cluster. Empty if this host is none of them.
    pub(super) founders: BTreeMap<NodeId, String>,
    /// Whether the host has founded its cluster alone, and has not served yet.
    pub(super) must_listen: bool,
    /// The open data directory. `None` if the log is not in a directory.
    pub(super) directory: Option<DataDirectory>,
    pub(super) storage: Box<dyn LogStorage>,
    pub(super) home: StorageLocation,
}

/// Where a host keeps everything that is not in its log.
#[derive(Debug, Clone)]
pub(super) struct StorageLocation {
    pub(super) node: NodeId,
    cluster: Arc<str>,
    pub(super) disk: Arc<dyn Disk>,
    /// Path of the data directory. `None` if the host keeps its data in memory.
    pub(super) path: Option<PathBuf>,
    /// The snapshots of each group if there is no data directory. They last as long as the log, which may begin after them.
    in_memory: Arc<Registry<GroupId, Arc<MemoryDisk>>>,
    /// The id of the data directory.
    pub(super) directory: DirectoryId,
    /// The index above which a recovered group continues, if a simulation has chosen one.
    pub(super) index_after_recovery: Option<LogIndex>,
}

/// Opens a host's log, and founds the cluster if the builder says so. Blocks while it reads the disk.
///
/// `only_group` is the group of a host that has no other. It is founded here, so that the directory can record whether
/// that has happened: a log that is missing later was lost, and must not be founded again.
pub(super) fn open(builder: &mut HostBuilder, only_group: Option<GroupId>) -> Result<HostStorage, StartError> {
    let node = builder.node.expect("validated before");
    let OpenedLog { mut directory, mut identity, mut origin, mut storage } = open_log(builder, node)?;
    let founders = builder.founders(Some((&identity, &origin)));
    let path = directory.as_ref().map(|directory| directory.path().to_owned());
    check_identity(builder, &identity, &origin, path.as_deref().unwrap_or(Path::new("")))?;
    let home = StorageLocation {
        node,
        cluster: builder.cluster.as_str().into(),
        disk: Arc::clone(&builder.disk),
        path,
        in_memory: Arc::default(),
        directory: identity.directory,
        index_after_recovery: builder.index_after_recovery,
    };
    let may_leave = founders.is_empty() && origin.founding != Founding::Pending;
    if may_leave && has_only_waited(&identity, &origin, storage.as_mut(), &home)? {
        leave_founding(&mut identity, &mut origin, directory.as_mut());
    }
    let stored = (identity.clone(), origin.clone());
    // An earlier build has created this directory. If it still waits, it belongs to no founding.
    let may_wait = !identity.confirmed || identity.incarnation == ClusterIncarnationId::default();
    if origin.founding == Founding::Unrecorded && may_wait && has_only_initial_configurations(storage.as_mut())? {
        origin.founding = Founding::Pending;
    }
    let founded = if founders.is_empty() { None } else { only_group };
    let is_ordered = matches!(builder.bootstrap, Bootstrap::Now | Bootstrap::AloneUnlessFounded);
    let has_waited = is_ordered && identity.confirmed && origin.founding == Founding::Pending;
    if has_waited {
        // Keep the id of the directory, because other hosts that wait may have recorded it.
        let ids = founders.keys().copied().collect();
        let lease_reads = builder.founding_lease_settings();
        let (new, new_origin) =
            identity_of_new_directory(&builder.cluster, node, identity.directory, &ids, lease_reads);
        identity = Identity { incarnation: new.incarnation, confirmed: new.confirmed, peers: new.peers, ..identity };
        origin = new_origin;
    }
    let lacks_first_entry = has_waited || !identity.has_log;
    if lacks_first_entry && let Some(group) = founded {
        found_group(storage.as_mut(), group, &founders, builder.founding_lease_settings())?;
    }
    identity.has_log = true;
    let has_changed = identity != stored.0 || origin != stored.1;
    if has_changed && let Some(directory) = &mut directory {
        directory.store_with_origin(&identity, &origin)?;
    }
    // A directory that waits to be added has never had a log, so it has lost none.
    if let Some(group) = founded
        && !origin.waiting.contains(&group)
        && is_lost(&storage.recover(group)?)
    {
        return Err(StartError::LogMissing { path: home.path.unwrap_or_default(), node });
    }
    let must_listen = origin.founded_alone && has_only_initial_configurations(storage.as_mut())?;
    Ok(HostStorage { identity, origin, founders, must_listen, directory, storage, home })
}

/// Returns whether a directory has joined groups, and has got nothing from them but heartbeats: no entry, no part of a
/// snapshot, and no place among the members.
fn has_only_waited(
    identity: &Identity,
    origin: &DiskOrigin,
    storage: &mut dyn LogStorage,
    home: &StorageLocation,
) -> Result<bool, StartError> {
    let is_founder = origin.founding_includes(identity.directory);
    if is_founder || origin.waiting.is_empty() || !origin.joined.is_subset(&origin.waiting) {
        return Ok(false);
    }
    for group in storage.groups().into_iter().chain(origin.waiting.iter().copied()) {
        let recovered = storage.recover(group)?;
        let is_blank = is_lost(&recovered) && recovered.hard_state.vote.is_none() && !home.may_have_snapshots(group);
        if !is_blank || !origin.waiting.contains(&group) {
            return Ok(false);
        }
    }
    Ok(true)
}

/// Frees a directory without entries from the founding of the leader that it has heard, because that cluster may be gone
/// for good. If it still runs, its next heartbeat brings the founding back.
fn leave_founding(identity: &mut Identity, origin: &mut DiskOrigin, directory: Option<&mut DataDirectory>) {
    let blank = Identity { incarnation: ClusterIncarnationId::default(), peers: BTreeMap::new(), ..identity.clone() };
    let pending = DiskOrigin { founding: Founding::Pending, ..origin.clone() };
    // This has to be durable before the log gets an entry of another founding.
    match directory.map_or(Ok(()), |directory| directory.store_with_origin(&blank, &pending)) {
        Ok(()) => {
            *identity = blank;
            *origin = pending;
        }
        Err(error) => crate::log::warn!(%error, "this node can only join the cluster that it has heard before"),
    }
}

/// Refuses to start with these options on a directory with this identity.
fn check_identity(
    builder: &HostBuilder,
    identity: &Identity,
    origin: &DiskOrigin,
    path: &Path,
) -> Result<(), StartError> {
    if let Some(member) = origin.stopped_by {
        return Err(StartError::SecondFounding { path: path.to_owned(), member });
    }
    let node = identity.node;
    if builder.bootstrap == Bootstrap::Now && is_founded(identity, origin) {
        return Err(StartError::AlreadyFounded { node });
    }
    let founders = builder.founders(Some((identity, origin)));
    let founder_ids: BTreeSet<NodeId> = founders.keys().copied().collect();
    // Until all founders have met, all of them must be started with the same cluster name, first members and lease
    // reads. Otherwise they would create different clusters.
    let is_cut_short = !identity.confirmed || (origin.founded_alone && !identity.has_log);
    let is_founding = !founders.is_empty() && identity.incarnation != ClusterIncarnationId::default() && is_cut_short;
    if is_founding
        && identity.incarnation != incarnation(&builder.cluster, &founder_ids, builder.founding_lease_settings())
    {
        return Err(StartError::OtherFounders { node, peers: founders.keys().map(|peer| peer.get()).collect() });
    }
    Ok(())
}

/// Refuses to start a node that has given [evidence](crate::recovery::write_evidence), because it might become untrue.
fn check_no_evidence(disk: &dyn Disk, path: &Path, node: NodeId) -> Result<(), StartError> {
    let name = evidence_file(node);
    if disk.list(path).map_err(io_error("list", path))?.contains(&name) {
        return Err(StartError::EvidenceGiven { path: path.join(name) });
    }
    Ok(())
}

impl HostBuilder {
    /// Checks the options and the data directory as a start does, but changes nothing and reads neither log nor snapshots.
    /// Blocks while it reads the disk.
    ///
    /// # Errors
    /// The error of a start. [`LogError::Locked`](crate::log_storage::LogError::Locked) means that all is right, and that
    /// the node runs.
    pub fn check(&self) -> Result<(), StartError> {
        crate::state_machine::supervision::warn_if_panics_abort(self.panics_abort);
        self.validate()?;
        let Some(LogLocation::Directory(path)) = &self.log else { return Ok(()) };
        let Some(node) = self.node else { return Ok(()) };
        let disk = self.disk.as_ref();
        let Some((identity, origin)) = DataDirectory::check(disk, path)? else { return Ok(()) };
        identity.check_owner(path, node, &self.cluster)?;
        check_identity(self, &identity, &origin, path)?;
        check_no_evidence(disk, path, node)?;
        if identity.has_log && disk.is_missing(&path.join(WAL_DIRECTORY)) {
            return Err(StartError::LogMissing { path: path.clone(), node });
        }
        Ok(DataDirectory::check_unlocked(disk, path)?)
    }
}

/// Returns whether the log has nothing but the first configurations of groups, which belong to term 1.
fn has_only_initial_configurations(storage: &mut dyn LogStorage) -> Result<bool, StartError> {
    for group in storage.groups() {
        let RecoveredGroup { log, hard_state, .. } = storage.recover(group)?;
        if log.last().term > Term::new(1) || hard_state.damage.is_some() {
            return Ok(false);
        }
    }
    Ok(true)
}

/// Returns whether the log of a group that was founded here has disappeared. A log that is empty because of damage is
/// not lost in this sense: the storage has noticed the damage, and the leader sends the entries again.
fn is_lost(recovered: &RecoveredGroup) -> bool {
    recovered.log.last() == LogPosition::ZERO && recovered.hard_state.damage.is_none()
}

impl StorageLocation {
    /// Returns whether everything is in memory, so that reading it never blocks.
    pub(super) fn is_memory(&self) -> bool {
        self.path.is_none()
    }

    /// Returns a check of the disk. `None` if everything is in memory.
    pub(super) fn disk_check(&self) -> Option<DiskCheck> {
        self.path.as_ref().map(|path| DiskCheck::new(Arc::clone(&self.disk), path))
    }

    /// Returns the names of the cluster and the group, which a state machine on disk stores together with its state.
    pub(super) fn owner(&self, group: GroupId) -> StateOwner {
        StateOwner { cluster: Arc::clone(&self.cluster), group }
    }

    /// Opens the snapshots of a group.
    pub(super) fn snapshots(&self, group: GroupId) -> Result<SnapshotStore, SnapshotError> {
        match &self.path {
            Some(path) => {
                SnapshotStore::open(Arc::clone(&self.disk), &DataDirectory::snapshot_directory(path, group), group)
            }
            None => {
                let disk = self.in_memory.get(&group).unwrap_or_default();
                self.in_memory.insert(group, Arc::clone(&disk));
                SnapshotStore::open(disk, Path::new(MemoryDisk::DIRECTORY), group)
            }
        }
    }

    /// Opens the record of how far the member of a group has ever applied its log; see [`ApplyLimit::open`].
    pub(super) fn apply_limit(
        &self,
        group: GroupId,
        recovered: &RecoveredGroup,
        loaded: LogPosition,
    ) -> Result<Option<Box<ApplyLimit>>, LogError> {
        let Some(path) = &self.path else { return Ok(None) };
        let place = (Arc::clone(&self.disk), DataDirectory::snapshot_directory(path, group));
        ApplyLimit::open(place, self.directory, recovered, loaded)
    }

    pub(super) fn apply_notes(&self, group: GroupId, log_end: LogPosition) -> Option<Box<NoteWriter>> {
        let place = (Arc::clone(&self.disk), DataDirectory::snapshot_directory(self.path.as_ref()?, group));
        NoteWriter::open(place, (self.node, self.directory, group), log_end.index)
    }

    /// Opens the newest snapshot of a group on the disk, whether or not the group runs.
    pub(super) fn newest_snapshot(&self, group: GroupId) -> Result<Option<SnapshotFile>, SnapshotError> {
        let Some(path) = &self.path else { return Ok(None) };
        SnapshotStore::open_newest(&*self.disk, &DataDirectory::snapshot_directory(path, group), group)
    }

    pub(super) fn earlier_states(&self, group: GroupId) -> EarlierStates {
        let read = |path| {
            EarlierStates::read(&*self.disk, &DataDirectory::snapshot_directory(path, group), group, self.directory)
        };
        self.path.as_deref().map(read).unwrap_or_default()
    }

    /// Reads what the newest snapshot of a group covers, without reading the state.
    pub(super) fn newest_snapshot_meta(&self, group: GroupId) -> Option<SnapshotMeta> {
        SnapshotStore::read_newest_meta(&*self.disk, &DataDirectory::snapshot_directory(self.path.as_ref()?, group))
    }

    /// Returns whether a group has a snapshot or a part of one, or whether that is unknown.
    fn may_have_snapshots(&self, group: GroupId) -> bool {
        self.path.as_ref().is_some_and(|path| match self.disk.list(&DataDirectory::snapshot_directory(path, group)) {
            Ok(names) => !names.is_empty(),
            Err(error) => error.kind() != ErrorKind::NotFound,
        })
    }

    /// Removes the snapshots of a destroyed group that is about to return, so that no crash brings them back.
    pub(super) fn remove_snapshots_durably(&self, group: GroupId) -> Result<(), SnapshotError> {
        self.in_memory.remove(&group);
        let Some(path) = &self.path else { return Ok(()) };
        let path = DataDirectory::snapshot_directory(path, group);
        let removed = match self.disk.list(&path) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(()),
            names => names.and_then(|names| names.iter().try_for_each(|name| self.disk.remove(&path.join(name)))),
        };
        let synced = removed.and_then(|()| self.disk.sync_directory(&path));
        synced.map_err(|source| SnapshotError::Io { action: "empty", path, source })
    }

    /// Removes the snapshots of a destroyed group. A file that cannot be removed does no harm.
    pub(super) fn remove_snapshots(&self, group: GroupId) {
        self.in_memory.remove(&group);
        let Some(path) = self.path.as_ref().map(|path| DataDirectory::snapshot_directory(path, group)) else { return };
        // Ignore a missing directory: most groups never had a snapshot.
        let Ok(names) = self.disk.list(&path) else { return };
        for name in names {
            let file = path.join(name);
            if let Err(error) = self.disk.remove(&file) {
                crate::log::warn!(file = %file.display(), %error, "cannot remove a snapshot of a destroyed group");
            }
        }
    }
}

/// An open log, the identity of its host, and the data directory that contains both, if they are in one.
struct OpenedLog {
    directory: Option<DataDirectory>,
    identity: Identity,
    origin: DiskOrigin,
    storage: Box<dyn LogStorage>,
}

fn open_log(builder: &mut HostBuilder, node: NodeId) -> Result<OpenedLog, StartError> {
    let mut storage: Box<dyn LogStorage> = match builder.log.take().expect("validated before") {
        LogLocation::Directory(path) => return open_directory(path, builder, node),
        LogLocation::Memory => Box::new(MemoryLog::new()),
        LogLocation::Custom(storage) => storage,
    };
    // Such a storage keeps no identity, so only its entries show that the cluster is founded.
    if !has_only_initial_configurations(storage.as_mut())? {
        match builder.bootstrap {
            Bootstrap::Now => return Err(StartError::AlreadyFounded { node }),
            // The founders have to meet again, because each of them has a new identity.
            Bootstrap::Never if builder.peers.contains_key(&node) => builder.bootstrap = Bootstrap::IfEmpty,
            Bootstrap::Never | Bootstrap::IfEmpty | Bootstrap::AloneUnlessFounded => {}
        }
    }
    let (identity, origin) = new_identity(builder, node);
    Ok(OpenedLog { directory: None, identity, origin, storage })
}

fn open_directory(path: PathBuf, builder: &mut HostBuilder, node: NodeId) -> Result<OpenedLog, StartError> {
    let mut directory = DataDirectory::open_on(Arc::clone(&builder.disk), path)?;
    let identity = match directory.identity().cloned() {
        Some(identity) => {
            identity.check_owner(directory.path(), node, &builder.cluster)?;
            identity
        }
        None => {
            let (identity, origin) = new_identity(builder, node);
            directory.store_with_origin(&identity, &origin)?;
            identity
        }
    };
    check_no_evidence(builder.disk.as_ref(), directory.path(), node)?;
    directory.check_log_owner(&identity)?;
    directory.reserve_space_for_identity();
    // Only the first start may create the log. If it is missing later, it was lost.
    let segment_bytes = builder.log_segment_bytes;
    let repair = builder.repair_log;
    let options = WalOptions { segment_bytes, create: !identity.has_log, repair };
    let mut wal = Wal::open_on(Arc::clone(&builder.disk), directory.wal_path(), options)?;
    wal.restore_into(&directory);
    directory.claim_log(&identity);
    let origin = directory.origin().clone();
    Ok(OpenedLog { directory: Some(directory), identity, origin, storage: Box::new(wal) })
}

fn new_identity(builder: &mut HostBuilder, node: NodeId) -> (Identity, DiskOrigin) {
    let founders = builder.founders(None).into_keys().collect();
    // Rotate the seed, so that the directory's id does not depend on the same random numbers as election timeouts.
    let directory = DirectoryId(ChaCha8Rng::seed_from_u64(builder.draw_seed().rotate_left(32)).random());
    identity_of_new_directory(&builder.cluster, node, directory, &founders, builder.founding_lease_settings())
}

/// Returns what a host stores in an empty directory. Without `founders`, it joins a cluster.
pub(super) fn identity_of_new_directory(
    cluster: &str,
    node: NodeId,
    directory: DirectoryId,
    founders: &BTreeSet<NodeId>,
    lease_reads: Option<LeaseReadSettings>,
) -> (Identity, DiskOrigin) {
    let is_alone = founders.len() == 1;
    let joins = founders.is_empty();
    let incarnation = if joins { ClusterIncarnationId::default() } else { incarnation(cluster, founders, lease_reads) };
    let origin = if is_alone {
        DiskOrigin { founding: Founding::Directories([directory].into()), founded_alone: true, ..DiskOrigin::default() }
    } else {
        DiskOrigin { founding: Founding::Pending, ..DiskOrigin::default() }
    };
    let identity = Identity {
        // A single founder may vote at once, because no other founder has to record its directory. A joining host
        // cannot vote anyway before it has received a configuration.
        confirmed: is_alone || joins,
        ..Identity::new(node, cluster, incarnation, directory)
    };
    (identity, origin)
}

/// Founds a group: writes its first configuration as the first entry of the log. The entry is the same on all founders.
pub(super) fn found_group(
    storage: &mut dyn LogStorage,
    group: GroupId,
    founders: &BTreeMap<NodeId, String>,
    lease_reads: Option<LeaseReadSettings>,
) -> Result<(), StartError> {
    // If a crash interrupted the founding, the entry may already exist. No other entry can follow it yet, because the
    // group has not started.
    let RecoveredGroup { log, hard_state, .. } = storage.recover(group)?;
    if log.last() != LogPosition::ZERO {
        return Ok(());
    }
    // A directory that has waited may have heard of a later term, and a term never falls.
    let term = hard_state.term.max(Term::new(1));
    let members = founders.iter().map(|(id, address)| (*id, address.clone()));
    let first = Entry {
        position: LogPosition::new(Term::new(1), LogIndex::new(1)),
        payload: Payload::Configuration(Box::new(Configuration::of_voters(members).with_lease_reads(lease_reads))),
    };
    storage.write(&[GroupWrite {
        group,
        hard_state: Some(HardState { term, vote: None, damage: None }),
        log: Some(LogWrite::Append(Entries::from(vec![first]))),
    }])?;
    Ok(storage.sync()?)
}

/// Joins a group: records that it exists, with an empty log. The group's leader will send the entries.
pub(super) fn join_group(storage: &mut dyn LogStorage, group: GroupId) -> Result<(), StartError> {
    storage.write(&[GroupWrite { group, hard_state: Some(HardState::default()), log: None }])?;
    Ok(storage.sync()?)
}

#[cfg(test)]
pub(super) mod tests;
