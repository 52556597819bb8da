//! Entries that are dropped without a proof. Entry 302 of group 1 is fatal.

use super::cut_log::append;
use super::*;
use crate::log_storage::SealedFile;
use crate::log_storage::directory::evidence_file;
use crate::recovery::evidence::{Evidence, GROUP, Progress};
use crate::recovery::without_proof::drop_at;
use crate::state_machine::entry::failed_entry;
use crate::state_machine::snapshots::APPLY_NOTE_FILE;
use crate::state_machine::{ApplyNote, ApplyRecord};

const FATAL: &[u8] = b"\0fatal";

fn at(term: u64, number: u64) -> LogPosition {
    LogPosition::new(Term::new(term), index(number))
}

/// The log of group 1 ends at entry 303.
fn disk_of(groups: u64) -> SimDisk {
    let disk = disk_with_groups(&Vec::from_iter((1..=groups).map(|group| (group, voters_of(1..=3)))));
    append(&disk, vec![Payload::Command(FATAL.into()), Payload::Command(b"\0later"[..].into())]);
    disk
}

fn note(disk: &SimDisk, applied: u64, unfinished: Option<LogPosition>) {
    let process = disk.process();
    let path = DataDirectory::snapshot_directory(Path::new(DATA), GROUP);
    let bytes = ApplyNote { applied: index(applied), reached: index(applied), unfinished }.encode(DirectoryId(11));
    process.create_directory(&path).expect("a directory");
    let file = process.create(&path.join(APPLY_NOTE_FILE)).expect("a file");
    file.write_at(&bytes, 0)
        .and_then(|()| file.sync_data())
        .and_then(|()| process.sync_directory(&path))
        .expect("a note");
}

fn evidence(node: u64, last: LogPosition, applied: u64, unfinished: Option<LogPosition>) -> Evidence {
    Evidence {
        cluster: CLUSTER.to_owned(),
        incarnation: ClusterIncarnationId(7),
        node: node.into(),
        entry: index(302),
        record: ApplyRecord { directory: DirectoryId(node * 11), applied: LogIndex::ZERO, limit: last, stop: None },
        later_members: Vec::new(),
        groups: vec![Progress {
            group: GROUP,
            term: last.term,
            configured_at: index(1),
            last,
            applied: index(applied),
            unfinished,
        }],
    }
}

fn plain(node: u64) -> Evidence {
    evidence(node, at(3, 303), 0, None)
}

fn drop_entry(disk: &SimDisk, entry: &UnprovenEntry, others: &[Evidence]) -> Result<DroppedEntries, CutRefusal> {
    drop_at(&disk.process(), Path::new(DATA), (9, None), &[], (entry, others)).map_err(|error| match error {
        RecoveryError::Cut(refusal) => refusal,
        other => panic!("{other}"),
    })
}

/// Returns the entries that a copy of the disk loses.
fn lost(disk: &SimDisk, first: u64, lost: &[u64], others: &[Evidence]) -> Result<(u64, u64), CutRefusal> {
    let entry =
        UnprovenEntry { lost: lost.iter().copied().map(NodeId::new).collect(), ..UnprovenEntry::new(index(first)) };
    let (first, last) = drop_entry(&disk.fork(), &entry, others)?.dropped.expect("some entries");
    Ok((first.get(), last.get()))
}

#[test]
fn cut_lists_the_entries_of_all_members_and_keeps_those_before() {
    let disk = disk_of(1);
    let others = [plain(2), evidence(3, at(4, 310), 0, None)];
    note(&disk, 301, Some(at(3, 302)));
    let dropped = drop_entry(&disk, &UnprovenEntry::new(index(302)), &others).expect("it is allowed");
    assert_eq!(dropped.dropped, Some((index(302), index(310))));
    assert_serves_through(&disk, 301);
}

#[test]
fn entry_that_a_member_is_known_to_have_applied_stays() {
    for groups in [1, 2] {
        let disk = disk_of(groups);
        let begun = evidence(2, at(3, 303), 301, Some(at(3, 302)));
        let applied = |node: u64| Err(CutRefusal::Applied { node: node.into(), index: index(302) });
        assert_eq!(lost(&disk, 302, &[], &[begun.clone(), evidence(3, at(3, 303), 302, None)]), applied(3));
        let with_snapshot = disk.fork();
        snapshot(&with_snapshot, 1, 303);
        assert_eq!(lost(&with_snapshot, 302, &[], &[begun.clone(), plain(3)]), applied(1));
        note(&disk, 302, None);
        assert_eq!(lost(&disk, 302, &[], &[begun, plain(3)]), applied(1));
    }
}

#[test]
fn every_member_gives_evidence_unless_a_minority_is_lost() {
    let disk = disk_of(1);
    let missing = Err(CutRefusal::EvidenceMissing { index: index(302), nodes: [3.into()].into() });
    assert_eq!(lost(&disk, 302, &[], &[plain(2)]), missing);
    assert_eq!(lost(&disk, 302, &[], &[plain(2), Evidence { groups: Vec::new(), ..plain(3) }]), missing);
    let of_new_disk = Evidence { node: 3.into(), ..plain(4) };
    assert_eq!(lost(&disk, 302, &[], &[plain(2), of_new_disk]), Err(CutRefusal::OtherDirectory { node: 3.into() }));
    assert_eq!(lost(&disk, 302, &[3], &[plain(2)]), Ok((302, 303)));
    assert_eq!(lost(&disk, 302, &[2, 3], &[]), Err(CutRefusal::NoMajority {}));
}

#[test]
fn member_whose_log_may_lack_an_earlier_entry_is_not_recovered() {
    let disk = disk_of(1);
    let behind = Err(CutRefusal::Behind { node: NODE, ahead: 2.into() });
    let ahead = |unfinished| [evidence(2, at(4, 304), 0, unfinished), plain(3)];
    assert_eq!(lost(&disk, 302, &[], &ahead(None)), behind);
    assert_eq!(lost(&disk, 302, &[], &ahead(Some(at(4, 302)))), behind);
    assert_eq!(lost(&disk, 302, &[], &ahead(Some(at(3, 302)))), Ok((302, 304)));
    for absent in [0, 1, 304] {
        assert!(
            lost(&disk, absent, &[], &[plain(2), plain(3)].map(|its| Evidence { entry: index(304), ..its })).is_err()
        );
    }
}

/// Returns the hard states and all entries of both groups.
fn contents(disk: &SimDisk) -> Vec<(HardState, Vec<Entry>)> {
    let options = WalOptions { create: false, repair: false, ..options() };
    let mut wal = Wal::open_on(disk.fork().process(), Path::new(DATA).join("wal"), options).expect("the log opens");
    let reader = wal.reader();
    let read = |group| {
        let RecoveredGroup { hard_state, log } = wal.recover(group).expect("a group");
        let one = |at| reader.read(group, index(at), index(at), u64::MAX).expect("an entry").iter().collect::<Vec<_>>();
        (hard_state, (1..=log.last().index.get()).flat_map(one).collect())
    };
    [1, 2].map(GroupId::new).map(read).into()
}

#[test]
fn host_with_several_groups_changes_only_the_end_of_that_group_even_if_it_crashes() {
    let whole = disk_of(2);
    let entry = UnprovenEntry::new(index(302));
    let others = [plain(2), plain(3)];
    let unknown = CutRefusal::GroupUnknown { index: index(302), groups: BTreeSet::new() };
    assert_eq!(lost(&whole, 302, &[], &others), Err(unknown));
    note(&whole, 301, Some(at(3, 302)));
    plain(1).store(whole.process().as_ref(), Path::new(DATA), &evidence_file(NODE)).expect("evidence");
    let identity = open_directory(&whole.fork(), DATA).0;
    let mut expected = contents(&whole);
    let marked = Entry { position: at(4, 302), payload: Payload::Command(failed_entry(FATAL)) };
    expected[0].1.splice(301.., [marked]);
    expected[0].0.term = Term::new(4);
    expected[0].0.vote = Some(NODE);
    for changes in 0.. {
        let disk = whole.fork();
        let process = disk.process();
        disk.kill_process_after(changes);
        let outcome = drop_at(&process, Path::new(DATA), (9, None), &[], (&entry, &others));
        let was_killed = disk.was_killed_as_scheduled();
        disk.crash_machine();
        if disk.process().list(Path::new(DATA)).expect("a list").contains(&evidence_file(NODE)) {
            assert!(was_killed, "{outcome:?}");
            drop_entry(&disk, &entry, &others).unwrap_or_else(|error| panic!("crash {changes}: {error}"));
        }
        let mut found = contents(&disk);
        // A rerun may spend one more term.
        found[0].0.term = found[0].0.term.min(Term::new(if was_killed { 4 } else { 5 }));
        assert!(found == expected && open_directory(&disk, DATA).0 == identity, "crash {changes}");
        if !was_killed {
            let DroppedEntries { dropped, recovery, other_members, .. } = outcome.expect("it is allowed");
            assert_eq!(
                (dropped, recovery, other_members),
                (Some((index(302), index(303))), None, [2.into(), 3.into()].into())
            );
            assert!(changes > 5, "there were {changes} changes");
            break;
        }
    }
}

#[test]
fn entry_of_another_term_or_without_a_command_is_not_marked() {
    let disk = disk_of(2);
    let entry = UnprovenEntry::new(index(302));
    let mut expected = contents(&disk);
    expected[0].0.term = Term::new(5);
    expected[0].0.vote = Some(NODE);
    drop_entry(&disk, &entry, &[evidence(2, at(4, 302), 301, Some(at(4, 302))), plain(3)]).expect("it is allowed");
    assert!(contents(&disk) == expected);
    let first = [evidence(2, at(3, 303), 0, Some(at(3, 1))), plain(3)].map(|its| Evidence { entry: index(1), ..its });
    assert_eq!(lost(&disk, 1, &[], &first), Err(CutRefusal::NoCommand { node: NODE, index: index(1) }));
}

#[test]
fn evidence_of_another_drop_or_a_later_change_of_the_members_refuses_it() {
    let disk = disk_of(2);
    let mut other = plain(3);
    note(&disk, 301, Some(at(3, 302)));
    let outdated = |at| Err(CutRefusal::Outdated { node: 3.into(), index: index(at) });
    assert_eq!(lost(&disk, 302, &[], &[plain(2), Evidence { entry: index(500), ..plain(3) }]), outdated(500));
    other.groups[0].configured_at = index(303);
    assert_eq!(
        lost(&disk, 302, &[], &[plain(2), other.clone()]),
        Err(CutRefusal::MembersChanged { index: index(302) })
    );
    other.groups[0].group = 2.into();
    let missing = CutRefusal::EvidenceMissing { index: index(302), nodes: [3.into()].into() };
    assert_eq!(lost(&disk, 302, &[], &[plain(2), other]), Err(missing));
}

#[test]
fn index_that_is_too_high_is_refused_or_can_be_corrected() {
    let disk = disk_of(1);
    let others = [plain(2), plain(3)].map(|its| Evidence { entry: index(303), ..its });
    let noted = disk.fork();
    note(&noted, 301, Some(at(3, 302)));
    assert_eq!(lost(&noted, 303, &[], &others), Err(CutRefusal::EarlierEntry { node: NODE, index: index(302) }));
    let cut = |at, others| drop_entry(&disk, &UnprovenEntry::new(index(at)), others).expect("it is allowed").dropped;
    assert_eq!(cut(303, &others), Some((index(303), index(303))));
    assert_eq!((cut(303, &[]), cut(302, &[])), (None, Some((index(302), index(303)))));
    assert_serves_through(&disk, 301);
}

fn assert_serves_through(disk: &SimDisk, last: u64) {
    let (identity, groups) = open_directory(disk, DATA);
    let log = &groups[0].1.log;
    assert_eq!((log.last().index, log.term_at(index(last))), (index(last + 1), Some(Term::new(3))));
    assert_eq!(log.configuration().directories, [(NODE, identity.directory)].into());
}

/// A later build must read this file, because the corrected build may be a later one.
#[test]
fn evidence_of_version_0_1_4_can_be_read() {
    let disk = SimDisk::new(1).process();
    let path = Path::new(DATA).join("file");
    disk.create_directory(Path::new(DATA)).expect("a directory");
    disk.create(&path).and_then(|file| file.write_at(include_bytes!("evidence_with_groups.bin"), 0)).expect("a file");
    let found = Evidence::read(disk.as_ref(), &path).expect("it is read").expect("it is intact");
    let progress = evidence(1, at(4, 9), 6, Some(at(2, 7))).groups[0];
    assert_eq!((found.entry, found.groups), (index(8), vec![Progress { configured_at: index(2), ..progress }]));
}
