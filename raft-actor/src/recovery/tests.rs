//! Tests on a simulated disk that crashes.

use crate::internal::recovery::{
    DroppedEntries, InspectedGroup, InspectedSegment, UnprovenEntry, inspect, inspect_on, recover_on,
};
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use raft_actor_core::{
    Configuration, DamageId, Entries, Entry, GroupId, HardState, LogIndex, LogPosition, LogWrite, NodeId, Payload,
    SnapshotMeta, Term,
};

use super::*;
use crate::log_storage::contract::commands;
use crate::log_storage::sim_disk::SimDisk;
use crate::log_storage::{DataDirectory, GroupWrite, Identity, LogStorage, RecoveredGroup, Wal, WalOptions};
use crate::state_machine::snapshots::SnapshotStore;
use crate::transport::{ClusterIncarnationId, DirectoryId};

mod cut_log;
mod lost_sectors;
mod stored_commands;
mod truncated_log;
mod without_proof;

const DATA: &str = "/data";
const CLUSTER: &str = "demo";
const NODE: NodeId = NodeId::new(1);
/// The term of the configuration that a recovery appends. The old cluster was in term 3.
const NEXT_TERM: Term = Term::new(3 + crate::history::TERMS_APART);

fn index(index: u64) -> LogIndex {
    LogIndex::new(index)
}

fn voters_of(members: impl IntoIterator<Item = u64>) -> Configuration {
    Configuration::of_voters(members.into_iter().map(|id| (id.into(), format!("host{id}:7101"))))
}

fn options() -> WalOptions {
    WalOptions { segment_bytes: 16 << 10, repair: true, ..WalOptions::default() }
}

/// The data of node 1, in groups with these configurations. Each has 300 commands in term 3, after its configuration.
fn disk_with_groups(groups: &[(u64, Configuration)]) -> SimDisk {
    let disk = SimDisk::new(5);
    let process = disk.process();
    let mut directory = DataDirectory::open_on(Arc::clone(&process), DATA).expect("a new directory");
    let identity = Identity::new(NODE, CLUSTER, ClusterIncarnationId(7), DirectoryId(11));
    let peers = [(NodeId::new(2), DirectoryId(22)), (NodeId::new(3), DirectoryId(33))].into();
    directory.store(&Identity { confirmed: true, has_log: true, peers, ..identity }).expect("it is stored");
    let mut wal = Wal::open_on(process, directory.wal_path(), options()).expect("a new log");
    let mut write = |group: u64, log: Entries| {
        let hard_state = Some(HardState { term: Term::new(3), vote: Some(2.into()), damage: None });
        wal.write(&[GroupWrite { group: group.into(), hard_state, log: Some(LogWrite::Append(log)) }])
            .expect("a write");
        wal.sync().expect("a sync");
    };
    for (group, configuration) in groups {
        let first = LogPosition::new(Term::new(3), index(1));
        let payload = Payload::Configuration(Box::new(configuration.clone()));
        write(*group, Entries::from(vec![Entry { position: first, payload }]));
    }
    for from in (2..302).step_by(10) {
        groups.iter().for_each(|(group, _)| write(*group, commands(3, from..=from + 9)));
    }
    wal.close().expect("it closes");
    disk
}

/// Writes a snapshot of a group that covers the log through `through`.
fn snapshot(disk: &SimDisk, group: u64, through: u64) {
    let group = GroupId::new(group);
    let store = SnapshotStore::open(disk.process(), &DataDirectory::snapshot_directory(Path::new(DATA), group), group);
    let position = LogPosition::new(Term::new(3), index(through));
    let configured_at = LogPosition::new(Term::new(3), index(1));
    let meta = SnapshotMeta { position, configuration: voters_of(1..=3), configured_at };
    store.expect("a store").write(&meta, |out| out.write_all(b"the state")).expect("a snapshot");
}

fn recover_now(disk: &SimDisk) -> Result<RecoveryReport, RecoveryError> {
    recover_on(&disk.process(), DATA, 9)
}

/// The identity of a data directory and its groups, as a node finds them.
fn open_directory(disk: &SimDisk, path: impl Into<PathBuf>) -> (Identity, Vec<(GroupId, RecoveredGroup)>) {
    let process = disk.process();
    let directory = DataDirectory::open_on(Arc::clone(&process), path).expect("the directory opens");
    let options = WalOptions { create: false, repair: false, ..options() };
    let mut wal = Wal::open_on(process, directory.wal_path(), options).expect("the log opens");
    let groups = wal.groups().into_iter().map(|group| (group, wal.recover(group).expect("a group"))).collect();
    (directory.identity().expect("an identity").clone(), groups)
}

/// Checks that node 1 can serve all groups alone, each with everything through the given entry, and that it belongs to
/// another cluster than before.
fn assert_serves(disk: &SimDisk, last: &[(u64, u64)]) {
    let (identity, groups) = open_directory(disk, DATA);
    assert_eq!((identity.node, identity.cluster.as_str()), (NODE, CLUSTER));
    assert!(identity.confirmed && identity.has_log && identity.peers.is_empty());
    assert!(identity.incarnation != ClusterIncarnationId(7) && identity.directory != DirectoryId(11));
    assert_eq!(groups.len(), last.len());
    for ((group, RecoveredGroup { hard_state, log }), (expected, last)) in groups.iter().zip(last) {
        assert_eq!(group.get(), *expected);
        assert_eq!(log.last(), LogPosition::new(NEXT_TERM, index(last + 1)), "the configuration follows");
        assert_eq!((hard_state.term, hard_state.vote), (NEXT_TERM, None));
        assert_eq!(hard_state.damage, (*last < 301).then_some(DamageId::GIVEN_UP));
        let latest = log.configuration();
        assert_eq!(latest.voters, BTreeSet::from([NODE]));
        assert!(latest.is_settled() && latest.learners.is_empty());
        assert_eq!(latest.directories, [(NODE, identity.directory)].into());
        assert_eq!(latest.addresses, [(NODE, "host1:7101".to_owned())].into());
    }
}

fn joint_configuration() -> Configuration {
    let mut joint = voters_of([1, 4, 5]);
    joint.voters_outgoing = voters_of(1..=3).voters;
    joint
}

fn learner_configuration() -> Configuration {
    let mut configuration = voters_of(2..=4);
    configuration.learners.insert(NODE);
    configuration.addresses.insert(NODE, "host1:7101".to_owned());
    configuration
}

/// The survivor becomes the only member, whatever the membership was.
#[test]
fn survivor_becomes_only_member() {
    for (configuration, voters) in
        [(voters_of(1..=3), 3), (voters_of(1..=5), 5), (joint_configuration(), 5), (learner_configuration(), 3)]
    {
        let disk = disk_with_groups(&[(1, configuration.clone())]);
        let recovery = recover_now(&disk).expect("it can be recovered");
        assert!(recovery.is_needed);
        let [group] = recovery.groups.as_slice() else { panic!("one group: {recovery:?}") };
        assert_eq!((group.last_log_index, group.last_log_term, group.lost), (index(301), Term::new(3), None));
        assert_eq!((group.voters.len(), &group.learners), (voters, &configuration.learners));
        assert_serves(&disk, &[(1, 301)]);
    }
}

#[test]
fn recovery_copies_original_data_directory() {
    let disk = disk_with_groups(&[(1, voters_of(1..=3)), (2, voters_of(1..=3))]);
    snapshot(&disk, 1, 200);
    let before = open_directory(&disk, DATA);
    let copy = recover_now(&disk).expect("it can be recovered").copy.expect("a copy");
    assert_eq!(open_directory(&disk, &copy), before);
    let names = disk.process().list(&DataDirectory::snapshot_directory(&copy, 1.into())).expect("its snapshots");
    assert_eq!(names.len(), 1);
    assert_serves(&disk, &[(1, 301), (2, 301)]);
}

#[test]
fn recovery_is_idempotent() {
    let disk = disk_with_groups(&[(1, voters_of(1..=3))]);
    recover_now(&disk).expect("it can be recovered");
    let before = open_directory(&disk, DATA);
    let again = recover_on(&disk.process(), DATA, 77).expect("it does no harm");
    assert!(!again.is_needed && again.copy.is_none());
    assert_eq!(open_directory(&disk, DATA), before);
}

/// Kills the process in each change that it makes to the disk, and then lets it run again. In between, the node must
/// not be able to serve with the identity of the old cluster.
#[test]
fn interrupted_recovery_blocks_start_until_rerun() {
    for is_damaged in [false, true] {
        let whole = disk_with_groups(&[(1, voters_of(1..=3)), (2, voters_of(1..=3))]);
        snapshot(&whole, 1, 200);
        if is_damaged {
            damage(&whole, 150);
        }
        let mut crashes = 0;
        loop {
            let disk = whole.fork();
            let process = disk.process();
            disk.kill_process_after(crashes);
            let outcome = recover_on(&process, DATA, 9);
            if !disk.was_killed_as_scheduled() {
                outcome.expect("nothing stopped it");
                break;
            }
            disk.crash_machine();
            assert_does_not_serve(&disk);
            let again =
                recover_on(&disk.process(), DATA, 10).unwrap_or_else(|error| panic!("crash {crashes}: {error}"));
            assert!(again.copy.is_some() || !again.is_needed, "the copy is known after crash {crashes}");
            assert_serves(&disk, &[(1, 301), (2, if is_damaged { 149 } else { 301 })]);
            crashes += 1;
        }
        assert!(crashes > 20, "there were only {crashes} changes");
    }
}

/// Checks that a node which is started now would need its old peers, or would not vote, or belongs to a new cluster.
fn assert_does_not_serve(disk: &SimDisk) {
    let found = inspect_on(&disk.fork().process(), DATA).expect("it can be read");
    let identity = found.identity.expect("the identity is never lost");
    let is_alone = found.groups.iter().any(|group| group.voters.len() == 1);
    if is_alone && identity.incarnation == ClusterIncarnationId(7) {
        let (identity, groups) = open_directory(&disk.fork(), DATA);
        let alone = groups.iter().filter(|(_, group)| group.log.configuration().voters.len() == 1);
        for (_, group) in alone {
            assert_ne!(group.log.configuration().directories.get(&NODE), Some(&identity.directory));
        }
    }
}

/// Flips a bit in the entry at this index of group 2, and returns the file.
fn damage(disk: &SimDisk, at: u64) -> PathBuf {
    let found = inspect_on(&disk.fork().process(), DATA).expect("it can be read");
    let holds = |segment: &&InspectedSegment| {
        segment.entries.get(&GroupId::new(2)).is_some_and(|(first, last)| *first <= index(at) && index(at) <= *last)
    };
    let file = found.segments.iter().find(holds).expect("the entry is there").file.clone();
    let content = disk.with_durable(&file, <[u8]>::to_vec).expect("the file is there");
    // The header of an entry holds its group, term and index in a row.
    let wanted: Vec<u8> = [2_u64, 3, at].iter().flat_map(|number| number.to_le_bytes()).collect();
    let place = content.windows(wanted.len()).position(|window| window == wanted).expect("the record is there");
    assert!(disk.flip_bit(&file, place as u64, 3));
    file
}

/// A damaged log is kept up to the damage, and other groups lose nothing.
#[test]
fn recovery_keeps_log_before_damage() {
    let disk = disk_with_groups(&[(1, voters_of(1..=3)), (2, voters_of(1..=3))]);
    let file = damage(&disk, 150);
    let found = inspect_on(&disk.fork().process(), DATA).expect("it can be read");
    assert_eq!(found.groups[1].lost, [(index(150), index(150))]);
    assert_eq!((found.groups[1].last_log_index, found.groups[0].last_log_index), (index(149), index(301)));
    assert!(found.damage.iter().all(|damage| damage.file == file && damage.byte > 0) && found.damage.len() == 1);
    let recovery = recover_now(&disk).expect("it can be recovered");
    assert_eq!((recovery.groups[0].lost, recovery.groups[1].lost), (None, Some((index(150), index(301)))));
    assert_serves(&disk, &[(1, 301), (2, 149)]);
    // The new log can be written to, and the old segments are only in the copy.
    let names = disk.process().list(&Path::new(DATA).join("wal")).expect("a log");
    assert!(!names.iter().any(|name| name.starts_with("damaged")), "{names:?}");
}

#[test]
fn nothing_is_lost_if_a_snapshot_covers_the_damage() {
    let disk = disk_with_groups(&[(2, voters_of(1..=3))]);
    snapshot(&disk, 2, 180);
    damage(&disk, 150);
    assert_eq!(recover_now(&disk).expect("it can be recovered").groups[0].lost, None);
    assert_serves(&disk, &[(2, 301)]);
    let (_, groups) = open_directory(&disk, DATA);
    assert_eq!(groups[0].1.log.base(), LogPosition::new(Term::new(3), index(180)));
}

/// A node that was started on its damaged log has kept only what is in front of the damage, and has set the rest aside.
#[test]
fn recovery_uses_data_set_aside_by_repair() {
    let disk = disk_with_groups(&[(1, voters_of(1..=3)), (2, voters_of(1..=3))]);
    damage(&disk, 150);
    drop(Wal::open_on(disk.process(), Path::new(DATA).join("wal"), options()).expect("the log is repaired"));
    let found = inspect_on(&disk.fork().process(), DATA).expect("it can be read");
    let shown: Vec<_> = found.groups.iter().map(|group| (group.awaits_repair, group.last_log_index)).collect();
    assert_eq!(shown, [(true, index(301)), (true, index(149))], "what a recovery keeps");
    recover_now(&disk).expect("it can be recovered");
    assert_serves(&disk, &[(1, 301), (2, 149)]);
}

#[test]
fn damaged_snapshot_is_skipped_if_log_covers_it() {
    let disk = disk_with_groups(&[(1, voters_of(1..=3))]);
    snapshot(&disk, 1, 200);
    let found = inspect_on(&disk.fork().process(), DATA).expect("it can be read");
    let file = &found.groups[0].snapshots[0].file;
    assert!(disk.flip_bit(file, 100, 1));
    let found = inspect_on(&disk.fork().process(), DATA).expect("it can be read");
    assert!(!found.groups[0].snapshots[0].is_intact && found.damage[0].file == *file);
    let copy = recover_now(&disk).expect("it can be recovered").copy.expect("a copy");
    assert_serves(&disk, &[(1, 301)]);
    assert!(disk.process().open(file).is_err(), "a node would refuse to start on it");
    let in_copy = DataDirectory::snapshot_directory(&copy, 1.into()).join(file.file_name().expect("a name"));
    disk.process().open(&in_copy).expect("the copy has it");
}

#[test]
fn node_without_data_is_refused_with_advice() {
    let disk = disk_with_groups(&[]);
    let refused =
        |disk: &SimDisk, path: &str| recover_on(&disk.process(), path, 1).expect_err("there is nothing").to_string();
    assert!(refused(&disk, DATA).contains("recover another node"));
    assert!(refused(&disk, "/other").contains("check the path"));
    assert!(disk.process().list(Path::new("/other")).is_err(), "nothing was created");
}

#[test]
fn directory_in_use_is_refused_naming_its_owner() {
    let directory = tempfile::tempdir().expect("a directory");
    let path = directory.path();
    let mut held = DataDirectory::open(path).expect("a new one");
    held.store(&Identity::new(NODE, CLUSTER, ClusterIncarnationId(7), DirectoryId(11))).expect("it is stored");
    let found = inspect(path).expect("it can be read");
    assert!(found.in_use && found.identity.is_some_and(|identity| identity.node_id == NODE));
    let refused = plan(path).expect_err("it is in use").to_string();
    assert!(refused.contains("in use by another process"), "{refused}");
    drop(held);
    assert!(!inspect(path).expect("it can be read").in_use);
}

#[test]
fn destroyed_group_is_no_damage() {
    let disk = disk_with_groups(&[(1, voters_of(1..=3)), (2, voters_of(1..=3))]);
    let mut wal = Wal::open_on(disk.process(), Path::new(DATA).join("wal"), options()).expect("the log opens");
    wal.write(&[GroupWrite::tombstone(2.into())]).expect("a write");
    wal.sync().expect("a sync");
    wal.close().expect("it closes");
    drop(wal);
    let found = inspect_on(&disk.process(), DATA).expect("it can be read");
    let group = &found.groups[1];
    assert!(found.damage.is_empty() && group.is_destroyed && !group.may_have_lost_more && !group.awaits_repair);
    assert_eq!(group.lost, []);
}
