//! Recoveries that drop a fatal entry.

use super::*;
use crate::log_storage::SealedFile;
use crate::recovery::evidence::{Evidence, GROUP};
use crate::recovery::plan::Cut;
use crate::state_machine::snapshots::APPLY_RECORD_FILE;
use crate::state_machine::{ApplyRecord, ApplyStop, entry};

fn record(directory: u64, stop: u64) -> ApplyRecord {
    ApplyRecord {
        directory: DirectoryId(directory),
        applied: index(stop - 1),
        limit: LogPosition::new(Term::new(3), index(stop - 1)),
        stop: Some(ApplyStop { index: index(stop), reason: "no".to_owned() }),
    }
}

fn stop_at(disk: &SimDisk, stop: u64) {
    let process = disk.process();
    let path = DataDirectory::snapshot_directory(Path::new(DATA), GROUP);
    process.create_directory(&path).expect("a directory");
    record(11, stop).store(process.as_ref(), &path, APPLY_RECORD_FILE).expect("a record");
}

fn evidence(node: u64, stop: u64) -> Evidence {
    Evidence {
        cluster: CLUSTER.to_owned(),
        incarnation: ClusterIncarnationId(7),
        node: node.into(),
        entry: index(stop),
        record: record(node * 11, stop),
        later_members: vec![(index(400), [(1.into(), Some(DirectoryId(11))), (2.into(), None)].into())],
        groups: Vec::new(),
    }
}

fn cut(disk: &SimDisk, others: &[Evidence]) -> Result<RecoveryReport, RecoveryError> {
    recover::recover_at(&disk.process(), Path::new(DATA), 9, None, &[], Some(Cut::Proven(others)))
}

fn refusal(disk: &SimDisk, others: &[Evidence]) -> CutRefusal {
    match cut(&disk.fork(), others) {
        Err(RecoveryError::Cut(refusal)) => refusal,
        other => panic!("{other:?}"),
    }
}

/// Appends entries of term 3 after entry 301.
pub(super) fn append(disk: &SimDisk, payloads: Vec<Payload>) {
    let mut wal = Wal::open_on(disk.process(), Path::new(DATA).join("wal"), options()).expect("the log opens");
    let entry = |(payload, at)| Entry { position: LogPosition::new(Term::new(3), index(at)), payload };
    let entries: Vec<_> = payloads.into_iter().zip(302..).map(entry).collect();
    let log = Some(LogWrite::Append(Entries::from(entries)));
    wal.write(&[GroupWrite { group: GROUP, hard_state: None, log }]).expect("a write");
    wal.sync().and_then(|()| wal.close()).expect("it closes");
}

/// Returns an entry that says that the entry `lag` places before it was committed.
fn stamped(lag: u64) -> Payload {
    let mut framed = Vec::new();
    entry::keep_alive("client", 0, &mut framed).expect("a short name");
    entry::note_commit_lag(&mut framed, lag);
    Payload::Command(framed.into())
}

#[test]
fn cut_keeps_the_log_before_the_entry_and_can_be_undone() {
    let disk = disk_with_groups(&[(1, voters_of(1..=3))]);
    stop_at(&disk, 250);
    let others = [evidence(2, 250), evidence(3, 250)];
    let recovery = cut(&disk, &others).expect("all have stopped");
    assert_eq!(recovery.fatal_entry.expect("an entry").dropped, Some((index(250), index(301))));
    assert_serves(&disk, &[(1, 249)]);
    assert!(!cut(&disk, &others).expect("it does no harm").is_needed);
    let again =
        recover::recover_at(&disk.process(), &recovery.copy.expect("a copy"), 9, None, &[], Some(Cut::Proven(&others)));
    assert_eq!(again.expect("the copy has the record").groups[0].last_log_index, index(249));
}

#[test]
fn only_member_needs_no_evidence() {
    let disk = disk_with_groups(&[(1, voters_of([1]))]);
    assert_eq!(refusal(&disk, &[]), CutRefusal::NotStopped { node: NODE });
    stop_at(&disk, 250);
    cut(&disk, &[]).expect("it has stopped");
    assert_serves(&disk, &[(1, 249)]);
}

#[test]
fn interrupted_cut_is_completed_by_a_rerun() {
    let whole = disk_with_groups(&[(1, voters_of(1..=3))]);
    stop_at(&whole, 250);
    let others = [evidence(2, 250), evidence(3, 250)];
    for changes in 0.. {
        let disk = whole.fork();
        let process = disk.process();
        disk.kill_process_after(changes);
        let outcome = recover::recover_at(&process, Path::new(DATA), 8, None, &[], Some(Cut::Proven(&others)));
        if !disk.was_killed_as_scheduled() {
            assert!(outcome.is_ok() && changes > 20, "there were {changes} changes: {outcome:?}");
            break;
        }
        disk.crash_machine();
        assert_does_not_serve(&disk);
        cut(&disk, &others).unwrap_or_else(|error| panic!("crash {changes}: {error}"));
        assert_serves(&disk, &[(1, 249)]);
    }
}

#[test]
fn snapshot_beyond_the_entry_refuses_the_cut() {
    let disk = disk_with_groups(&[(1, voters_of(1..=3))]);
    stop_at(&disk, 250);
    snapshot(&disk, 1, 260);
    assert_eq!(refusal(&disk, &[]), CutRefusal::Applied { node: NODE, index: index(250) });
}

#[test]
fn several_groups_or_damage_refuse_the_cut() {
    let disk = disk_with_groups(&[(1, voters_of(1..=3)), (2, voters_of(1..=3))]);
    stop_at(&disk, 250);
    assert_eq!(refusal(&disk, &[]), CutRefusal::SeveralGroups);
    let disk = disk_with_groups(&[(1, voters_of(1..=3))]);
    stop_at(&disk, 250);
    let found = inspect_on(&disk.fork().process(), DATA).expect("it can be read");
    assert!(disk.flip_bit(&found.segments[0].file, 4_000, 3));
    assert_eq!(refusal(&disk, &[]), CutRefusal::Damaged { node: NODE });
}

/// Entry 302 removes node 3, entry 304 is fatal, and entry 305 adds the learner 4.
#[test]
fn removed_voter_counts_until_an_entry_shows_that_its_removal_was_committed() {
    let mut with_learner = voters_of(1..=2);
    with_learner.learners.insert(4.into());
    for (lag, expected) in [(1, vec![2, 4]), (4, vec![2, 3, 4])] {
        let disk = disk_with_groups(&[(1, voters_of(1..=3))]);
        let [removal, addition] = [voters_of(1..=2), with_learner.clone()].map(|c| Payload::Configuration(Box::new(c)));
        append(&disk, vec![removal, stamped(lag), stamped(4), addition, stamped(1)]);
        stop_at(&disk, 304);
        let nodes = expected.into_iter().map(NodeId::new).collect();
        assert_eq!(refusal(&disk, &[]), CutRefusal::EvidenceMissing { index: index(304), nodes });
    }
}

/// Later builds must read these files, because the corrected build may be a later one.
#[test]
fn files_of_version_0_1_3_can_be_read() {
    let disk = SimDisk::new(1).process();
    disk.create_directory(Path::new(DATA)).expect("a directory");
    let stored = |content: &[u8]| {
        let path = Path::new(DATA).join("file");
        disk.create(&path).and_then(|file| file.write_at(content, 0)).expect("a file");
        path
    };
    let found = ApplyRecord::read(disk.as_ref(), &stored(include_bytes!("apply_record.bin")));
    assert_eq!(found.expect("it is read"), Some(record(11, 250)));
    let found = Evidence::read(disk.as_ref(), &stored(include_bytes!("evidence.bin")));
    assert_eq!(found.expect("it is read"), Some(evidence(2, 250)));
}
