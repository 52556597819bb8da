//! The record on a simulated disk that crashes.

use raft_actor_core::{Configuration, DamageId, GroupId, Log, Term};

use super::*;
use crate::log_storage::sim_disk::SimDisk;
use crate::state_machine::formats::snapshots::SnapshotStore;

const PATH: &str = "/data/snapshots/1";
const DIRECTORY: DirectoryId = DirectoryId(11);

fn at(term: u64, index: u64) -> LogPosition {
    LogPosition::new(Term::new(term), LogIndex::new(index))
}

/// One run of a member, and its host's end of the channel that says whether the state machine exists.
struct Run(Box<ApplyLimit>, watch::Receiver<()>);

fn open(disk: &SimDisk, recovered: &RecoveredGroup, loaded: LogPosition) -> Option<Run> {
    SnapshotStore::open(disk.process(), Path::new(PATH), GroupId::new(1)).expect("a store");
    let mut limit = ApplyLimit::open((disk.process(), PATH.into()), DIRECTORY, recovered, loaded).expect("it opens")?;
    let (exists, host) = watch::channel(());
    limit.attach(&exists);
    Some(Run(limit, host))
}

fn start(disk: &SimDisk, log_end: LogPosition) -> Run {
    let recovered = RecoveredGroup { log: Log::new(log_end, Configuration::default()), ..Default::default() };
    open(disk, &recovered, LogPosition::ZERO).expect("the log is intact")
}

fn after_crash(disk: &SimDisk) -> Option<ApplyRecord> {
    disk.crash_machine();
    ApplyRecord::find(disk.process().as_ref(), Path::new(PATH), DIRECTORY).expect("it can be read")
}

/// Returns the disk of a member that has received entry 10 and has stopped there.
fn stopped_at_ten(seed: u64) -> SimDisk {
    let disk = SimDisk::new(seed);
    let Run(mut limit, _host) = start(&disk, at(2, 5));
    limit.advance(at(2, 9)).expect("there is no record");
    limit.record_stop(LogIndex::new(10), "no");
    disk
}

#[test]
fn record_survives_runs_that_do_not_pass_the_entry() {
    let disk = stopped_at_ten(1);
    let first = after_crash(&disk).expect("a record");
    assert_eq!(first.limit, at(2, 9));
    let Run(mut limit, _host) = start(&disk, at(3, 20));
    assert!(limit.holds_responses());
    limit.advance(at(2, 9)).expect("nothing is written");
    assert_eq!(after_crash(&disk), Some(first));
}

#[test]
fn record_is_gone_for_good_before_the_entry_is_visible() {
    for seed in 0..20 {
        let disk = stopped_at_ten(seed);
        let Run(mut limit, _host) = start(&disk, at(3, 20));
        limit.advance(at(2, 10)).expect("the record is removed");
        assert!(!limit.holds_responses());
        assert_eq!(after_crash(&disk), None);
    }
}

#[test]
fn entry_stays_invisible_if_the_record_cannot_be_removed() {
    let disk = stopped_at_ten(1);
    let Run(mut limit, _host) = start(&disk, at(3, 20));
    disk.kill_process();
    assert!(limit.advance(at(2, 10)).is_err() && limit.holds_responses());
}

#[test]
fn state_on_disk_beyond_the_limit_removes_the_record() {
    let disk = stopped_at_ten(1);
    open(&disk, &RecoveredGroup::default(), at(2, 10));
    assert_eq!(after_crash(&disk), None);
}

/// An earlier run may have applied all that the log held at the start, unless a later leader has replaced it.
#[test]
fn failure_in_a_replay_keeps_the_limit_of_the_log() {
    for (applied, expected) in [(at(2, 9), at(2, 20)), (at(3, 9), at(3, 9))] {
        let disk = SimDisk::new(1);
        let Run(mut limit, _host) = start(&disk, at(2, 20));
        limit.advance(applied).expect("there is no record");
        limit.record_stop(LogIndex::new(10), "no");
        assert_eq!(after_crash(&disk).expect("a record").limit, expected);
    }
}

#[test]
fn limit_is_stored_only_below_the_end_of_the_log() {
    for (log_end, expected) in [(at(2, 5), None), (at(2, 6), Some(at(2, 5)))] {
        let disk = SimDisk::new(1);
        let Run(mut limit, _host) = start(&disk, at(2, 5));
        limit.record_below(log_end);
        assert_eq!(after_crash(&disk).map(|record| record.limit), expected);
    }
}

#[test]
fn damaged_log_gives_no_limit() {
    let mut recovered = RecoveredGroup::default();
    recovered.hard_state.damage = Some(DamageId(1));
    assert!(open(&SimDisk::new(1), &recovered, LogPosition::ZERO).is_none());
}

#[test]
fn machine_that_was_left_behind_writes_nothing() {
    let disk = SimDisk::new(1);
    let Run(mut limit, host) = start(&disk, at(2, 5));
    drop(host);
    limit.record_stop(LogIndex::new(6), "no");
    assert_eq!(after_crash(&disk), None);
}

#[test]
fn damaged_or_foreign_record_counts_as_none() {
    let disk = stopped_at_ten(1);
    assert_eq!(ApplyRecord::find(disk.process().as_ref(), Path::new(PATH), DirectoryId(12)).expect("it is read"), None);
    assert!(disk.flip_bit(&Path::new(PATH).join(APPLY_RECORD_FILE), 30, 0));
    assert_eq!(after_crash(&disk), None);
}

/// All releases up to 0.1.2 remove the files `written-*.tmp` when they open the snapshots of a group.
#[test]
fn earlier_builds_remove_the_record() {
    assert!(APPLY_RECORD_FILE.starts_with("written-") && APPLY_RECORD_FILE.ends_with(".tmp"));
}
