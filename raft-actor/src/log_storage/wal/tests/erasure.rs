//! Tests that removed entries leave all files, and that a crash meanwhile loses no other entry.

use raft_actor_core::{Entry, LogPosition, Payload};

use super::*;
use crate::log_storage::sim_disk::SimDisk;

const MARKER: &str = "a deleted value";

fn open_simulated(disk: &SimDisk) -> Wal {
    Wal::open_on(disk.process(), "/wal", options(SMALL)).expect("the log opens")
}

fn files_with_marker(disk: &SimDisk) -> usize {
    let has_marker = |bytes: &[u8]| String::from_utf8_lossy(bytes).contains(MARKER);
    disk.files().iter().filter(|file| disk.with_durable(file, has_marker) == Some(true)).count()
}

/// Leaves the marker in old, reused and spare files, between the live entries of group 2.
fn log_with_removed_entries(disk: &SimDisk) -> (Wal, ExpectedLog) {
    let mut wal = open_simulated(disk);
    let mut model = ExpectedLog::default();
    for index in 1..=30 {
        let through = LogIndex::new(index);
        let entry = Entry {
            position: LogPosition::new(Term::new(1), through),
            payload: Payload::Command(MARKER.repeat(200).into()),
        };
        let compact = GroupWrite { group: 1.into(), hard_state: None, log: Some(LogWrite::Compact { through }) };
        write(
            &mut wal,
            &mut model,
            &[append(1, [entry].into_iter().collect()), append(2, commands(1, index..=index)), compact],
        );
    }
    let log = Some(LogWrite::Compact { through: LogIndex::new(20) });
    write(&mut wal, &mut model, &[GroupWrite { log, ..vote(2, 3) }]);
    while wal.idle().unwrap() {}
    assert!(wal.spare.is_some() && files_with_marker(disk) >= 3, "the control");
    (wal, model)
}

fn erase(wal: &mut Wal, mut between_steps: impl FnMut(&mut Wal)) -> Result<Erasure, LogError> {
    let mut outcome = wal.erase_removed(true)?;
    while outcome == Erasure::Continues {
        between_steps(wal);
        outcome = wal.erase_removed(false)?;
    }
    Ok(outcome)
}

#[test]
fn crash_at_any_step_of_erasure_loses_no_entry() {
    for seed in 0..4 {
        for changes in 0.. {
            let disk = SimDisk::new(seed << 32 | u64::from(changes));
            let (mut wal, model) = log_with_removed_entries(&disk);
            disk.kill_process_after(changes);
            let has_finished = erase(&mut wal, |_| {}).is_ok();
            disk.cancel_pending_faults();
            if seed == 0 {
                disk.kill_process()
            } else {
                _ = disk.crash_machine()
            }
            if !has_finished {
                wal = open_simulated(&disk);
                model.assert_same(&mut wal);
                assert_eq!(erase(&mut wal, |_| {}).unwrap(), Erasure::Done);
            }
            disk.crash_machine();
            assert_eq!(files_with_marker(&disk), 0, "seed {seed}, after {changes} changes");
            model.assert_same(&mut open_simulated(&disk));
            if has_finished {
                assert!(changes > 10);
                break;
            }
        }
    }
}

#[test]
fn writes_during_erasure_reuse_no_old_file() {
    let disk = SimDisk::new(1);
    let (mut wal, mut model) = log_with_removed_entries(&disk);
    let mut next = 1;
    let outcome = erase(&mut wal, |wal| {
        write(wal, &mut model, &[append(3, commands(1, next..=next + 99))]);
        next += 100;
    });
    assert_eq!((outcome.unwrap(), files_with_marker(&disk)), (Erasure::Done, 0));
    model.assert_same(&mut wal);
}

#[test]
fn reader_or_full_disk_delays_erasure_and_stops_nothing() {
    let disk = SimDisk::new(1);
    let (mut wal, model) = log_with_removed_entries(&disk);
    let read = Arc::clone(&wal.active.segment);
    assert_eq!(erase(&mut wal, |_| {}).unwrap(), Erasure::InUse);
    drop(read);
    disk.set_quota(Some(0));
    assert_eq!(erase(&mut wal, |_| {}).unwrap(), Erasure::NoSpace);
    disk.set_quota(None);
    assert_eq!((erase(&mut wal, |_| {}).unwrap(), files_with_marker(&disk)), (Erasure::Done, 0));
    model.assert_same(&mut wal);
}
