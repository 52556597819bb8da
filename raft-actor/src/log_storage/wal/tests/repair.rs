//! Tests which part of a log survives damage in its middle.

use raft_actor_core::{Configuration, DamageId, Entries, Entry, LogPosition, Payload};

use super::*;
use crate::log_storage::sim_disk::{KeepUnsynced, SimDisk};

const WAL: &str = "/wal";

fn repair_options() -> WalOptions {
    WalOptions { repair: true, create: false, ..options(SMALL) }
}

/// Options with segments that are large enough for the whole log.
fn large_segment_options() -> WalOptions {
    WalOptions { segment_bytes: 1 << 20, ..repair_options() }
}

fn voters(members: std::ops::RangeInclusive<u64>) -> Entries {
    let configuration = Configuration::of_voters(members.map(|id| (id.into(), format!("at {id}"))));
    let position = LogPosition::new(Term::new(1), LogIndex::new(1));
    Entries::from(vec![Entry { position, payload: Payload::Configuration(Box::new(configuration)) }])
}

fn first_write(group: u64, members: std::ops::RangeInclusive<u64>) -> GroupWrite {
    let hard_state = HardState { term: Term::new(1), vote: None, damage: None };
    GroupWrite { group: group.into(), hard_state: Some(hard_state), log: Some(LogWrite::Append(voters(members))) }
}

/// Creates a log on a simulated disk, with two groups of three voters each, over several segments.
fn sample_log(disk: &SimDisk) -> Wal {
    let mut wal = Wal::open_on(disk.process(), WAL, options(SMALL)).expect("the log begins");
    write_and_sync(&mut wal, &[first_write(1, 1..=3), first_write(2, 1..=3)]);
    for round in 0..60 {
        let next = 2 + round * 12;
        let mut batch = vec![append(1, commands(1, next..=next + 11))];
        if round == 0 {
            batch.push(append(2, commands(1, next..=next + 5)));
        }
        write_and_sync(&mut wal, &batch);
        if round % 7 == 0 {
            write_and_sync(&mut wal, &[vote(1, 2 + round)]);
        }
    }
    wal
}

fn durable_bytes(disk: &SimDisk, path: &Path) -> Vec<u8> {
    disk.with_durable(path, <[u8]>::to_vec).expect("the file is there")
}

fn files_with_prefix(disk: &SimDisk, prefix: &str) -> Vec<PathBuf> {
    let mut found = disk.files();
    found.retain(|path| path.file_name().is_some_and(|name| name.to_string_lossy().starts_with(prefix)));
    found
}

/// Flips a bit in this byte of an entry's record in the oldest segment. Returns the segment and the record's offset.
fn damage_entry(disk: &SimDisk, index: u64, byte: u64) -> (PathBuf, u64) {
    let oldest = files_with_prefix(disk, "segment-").remove(0);
    let places = records(&durable_bytes(disk, &oldest));
    let offset = places.iter().find(|place| place.header.index == index).expect("the entry is there").offset as u64;
    assert!(disk.flip_bit(&oldest, offset + byte, 1));
    (oldest, offset)
}

/// Returns a group's hard state and entries, and checks that the entries can be read.
fn stored_state(wal: &mut Wal, group: u64) -> (HardState, Vec<Entry>) {
    let recovered = wal.recover(group.into()).expect("the group can be recovered");
    let from = recovered.log.first_index();
    let last = recovered.log.last().index;
    let read = wal.reader().read(group.into(), from, last, u64::MAX).expect("the entries can be read");
    (recovered.hard_state, read.iter().collect())
}

fn damage_id(number: u64) -> Option<DamageId> {
    Some(DamageId(number))
}

/// Damages one record after another. Entries before the damage are kept, and those after it are removed. The latest
/// term and vote are kept. The log is marked as damaged, even after it was opened again. If the latest vote is unknown,
/// the log is refused.
#[test]
fn repair_keeps_intact_prefix_and_last_vote() {
    let disk = SimDisk::new(1);
    let mut whole = sample_log(&disk);
    let (vote, entries) = stored_state(&mut whole, 1);
    let (_, others) = stored_state(&mut whole, 2);
    drop(whole);
    let files = files_with_prefix(&disk, "segment-");
    assert!(files.len() > 3, "there are several segments");
    let mut mended = 0;
    let mut refused = 0;
    for (at, path) in files.iter().enumerate() {
        let is_last = at + 1 == files.len();
        let places = records(&durable_bytes(&disk, path));
        // Leave out the last batch, because damage there would count as an interrupted write.
        let last_batch = places.iter().rev().find(|place| place.header.kind != RecordKind::Seal).unwrap().header.batch;
        let earlier = places.iter().filter(|place| !is_last || place.header.batch < last_batch);
        for place in earlier.step_by(5).filter(|place| place.header.kind != RecordKind::Seal) {
            let disk = disk.fork();
            assert!(disk.flip_bit(path, (place.offset + 3) as u64, 5));
            let mut wal = match Wal::open_on(disk.process(), WAL, large_segment_options()) {
                Ok(wal) => wal,
                Err(LogError::Damaged { advice, .. }) => {
                    assert!(is_last, "what lies in an older segment is restated by the next: {}", path.display());
                    assert!(advice.contains("whom it voted for"), "{advice}");
                    refused += 1;
                    continue;
                }
                Err(error) => panic!("{error}"),
            };
            mended += 1;
            let number = files.len() as u64 + 1;
            let marked = HardState { damage: damage_id(number), ..vote };
            let (hard_state, kept) = stored_state(&mut wal, 1);
            assert_eq!(hard_state, marked);
            assert_eq!(kept, entries[..kept.len()], "only what was there is there");
            assert!(kept.len() < entries.len());
            let hit = place.header;
            if hit.group == 1 && matches!(hit.kind, RecordKind::Command | RecordKind::Configuration) {
                assert_eq!(kept.len() as u64, hit.index - 1, "what stands in front of the damage stays");
            }
            let (hard_state, kept) = stored_state(&mut wal, 2);
            assert_eq!((hard_state.damage, kept.as_slice()), (damage_id(number), &others[..kept.len()]));
            drop(wal);
            assert_eq!(files_with_prefix(&disk, "damaged-").len(), files.len(), "what was there is set aside");
            // The log can be written to again, and keeps the new entries.
            let mut wal = Wal::open_on(disk.process(), WAL, large_segment_options()).expect("it opens");
            let (hard_state, kept) = stored_state(&mut wal, 1);
            assert_eq!(hard_state, marked, "a restart does not forget it");
            let next = kept.len() as u64 + 1;
            write_and_sync(&mut wal, &[append(1, commands(9, next..=next + 3))]);
            drop(wal);
            let mut wal = Wal::open_on(disk.process(), WAL, large_segment_options()).expect("it opens");
            assert_eq!(stored_state(&mut wal, 1).1.len() as u64, next + 3);
        }
    }
    assert!(mended > 20 && refused > 0, "{mended} mended, {refused} refused");
}

/// At most one segment of entries is kept. The leader sends the others again.
#[test]
fn repair_keeps_at_most_one_segment() {
    let disk = SimDisk::new(6);
    drop(sample_log(&disk));
    let files = files_with_prefix(&disk, "segment-");
    let places = records(&durable_bytes(&disk, &files[files.len() - 2]));
    // Do not damage the record that marks the end of the segment, because the next opening can write that again.
    let late = places.iter().rfind(|place| place.header.kind == RecordKind::Command).expect("it holds entries");
    assert!(disk.flip_bit(&files[files.len() - 2], late.offset as u64, 0));
    let kept =
        |options| stored_state(&mut Wal::open_on(disk.fork().process(), WAL, options).expect("it is mended"), 1).1;
    let all = kept(large_segment_options());
    let some = kept(repair_options());
    assert!(some.len() < all.len() && !some.is_empty());
    assert_eq!(some, all[..some.len()]);
}

/// Even a log with few records can be repaired after a short idle time, because the votes are then written again after
/// those records.
#[test]
fn small_log_can_be_repaired_once_it_was_idle() {
    let disk = SimDisk::new(7);
    let mut wal = Wal::open_on(disk.process(), WAL, options(SMALL)).expect("the log begins");
    write_and_sync(&mut wal, &[first_write(1, 1..=3)]);
    write_and_sync(&mut wal, &[append(1, commands(1, 2..=30))]);
    while wal.idle().expect("it can be idle") {}
    drop(wal);
    damage_entry(&disk, 20, 3);
    let mut wal = Wal::open_on(disk.process(), WAL, repair_options()).expect("it is mended");
    let (hard_state, kept) = stored_state(&mut wal, 1);
    assert_eq!((hard_state.term, kept.len()), (Term::new(1), 19));
    assert!(hard_state.damage.is_some());
}

/// Crashes the process or the machine at every change that the opening makes to the disk. The next opening must return
/// the same log.
#[test]
fn repair_is_atomic_across_crashes() {
    let disk = SimDisk::new(2);
    drop(sample_log(&disk));
    let files = files_with_prefix(&disk, "segment-");
    let places = records(&durable_bytes(&disk, &files[1]));
    assert!(disk.flip_bit(&files[1], (places[places.len() / 2].offset + 3) as u64, 5));
    let expected =
        stored_state(&mut Wal::open_on(disk.fork().process(), WAL, repair_options()).expect("it is mended"), 1);
    let mut steps = 0;
    loop {
        let mut has_died = false;
        for crash in [
            None,
            Some(KeepUnsynced::Bits(0)),
            Some(KeepUnsynced::Bits(0b0110_1001)),
            Some(KeepUnsynced::Bits(u64::MAX)),
        ] {
            let disk = disk.fork();
            disk.kill_process_after(steps);
            let first = Wal::open_on(disk.process(), WAL, repair_options());
            has_died |= disk.was_killed_as_scheduled();
            drop(first);
            disk.kill_process();
            disk.cancel_pending_faults();
            if let Some(keep) = crash {
                disk.crash_machine_keeping(keep);
            }
            let mut wal = Wal::open_on(disk.process(), WAL, repair_options()).expect("it is mended");
            assert_eq!(stored_state(&mut wal, 1), expected, "after {steps} changes");
            drop(wal);
            assert_eq!(files_with_prefix(&disk, "segment-").len(), 1, "all the others are set aside");
            assert_eq!(files_with_prefix(&disk, "damaged-").len(), files.len());
        }
        if !has_died {
            break;
        }
        steps += 1;
    }
    assert!(steps as usize > files.len(), "it died {steps} times");
}

/// Each repair gives the damage a new number, and removes the files that the previous repair set aside.
#[test]
fn each_repair_gets_a_new_damage_id() {
    let disk = SimDisk::new(3);
    drop(sample_log(&disk));
    let mut numbers = Vec::new();
    for _ in 0..3 {
        damage_entry(&disk, 3, 50);
        let mut wal = Wal::open_on(disk.process(), WAL, repair_options()).expect("it is mended");
        let (hard_state, kept) = stored_state(&mut wal, 1);
        numbers.push(hard_state.damage.expect("it is marked"));
        // Write so much that the hard states of all groups are written again after the entries.
        let mut next = kept.len() as u64 + 1;
        for _ in 0..60 {
            write_and_sync(&mut wal, &[append(1, commands(9, next..=next + 9))]);
            next += 10;
        }
        let aside = files_with_prefix(&disk, "damaged-");
        assert!(!aside.is_empty() && aside.iter().all(|path| !files_with_prefix(&disk, "segment-").contains(path)));
    }
    assert!(numbers.windows(2).all(|pair| pair[0] < pair[1]), "{numbers:?}");
}

#[test]
fn damaged_log_of_only_voter_is_refused() {
    for alone in [1, 2] {
        let disk = SimDisk::new(4);
        let mut wal = Wal::open_on(disk.process(), WAL, options(SMALL)).expect("the log begins");
        let members = |group| if group == alone { 1..=1 } else { 1..=3 };
        write_and_sync(&mut wal, &[first_write(1, members(1)), first_write(2, members(2))]);
        for round in 0..60 {
            let next = 2 + round * 12;
            write_and_sync(&mut wal, &[append(1, commands(1, next..=next + 11))]);
        }
        drop(wal);
        let (_, damaged_at) = damage_entry(&disk, 5, 0);
        let before = disk.files();
        let error = Wal::open_on(disk.process(), WAL, repair_options()).map(|_| "opened").unwrap_err();
        let LogError::Damaged { offset, advice, .. } = error else { panic!("{error}") };
        assert_eq!(offset, damaged_at);
        assert!(advice.contains("no other voter"), "{advice}");
        assert_eq!(disk.files(), before, "nothing is set aside");
        let error = Wal::open_on(disk.process(), WAL, options(SMALL)).map(|_| "opened").unwrap_err();
        assert!(matches!(error, LogError::Damaged { .. }), "nor without the permission to repair: {error}");
    }
}

/// A destroyed group has nothing to repair, and the rest of an interrupted write is not damage.
#[test]
fn tombstone_and_torn_tail_get_no_damage_id() {
    let disk = SimDisk::new(5);
    let mut wal = sample_log(&disk);
    write_and_sync(&mut wal, &[GroupWrite::tombstone(2.into())]);
    let next = stored_state(&mut wal, 1).1.len() as u64 + 1;
    wal.write(&[append(1, commands(9, next..=next + 9))]).expect("a write succeeds");
    drop(wal);
    disk.crash_machine_keeping(KeepUnsynced::Bits(0b10));
    let mut wal = Wal::open_on(disk.process(), WAL, repair_options()).expect("it opens");
    assert_eq!(stored_state(&mut wal, 1).0.damage, None, "a torn tail");
    let mut next = stored_state(&mut wal, 1).1.len() as u64 + 1;
    for _ in 0..30 {
        write_and_sync(&mut wal, &[append(1, commands(9, next..=next + 9))]);
        next += 10;
    }
    drop(wal);
    damage_entry(&disk, 5, 0);
    let mut wal = Wal::open_on(disk.process(), WAL, repair_options()).expect("it is mended");
    assert!(wal.recover(1.into()).expect("it is there").hard_state.damage.is_some());
    let destroyed = wal.recover(2.into()).expect("it is there");
    assert!(destroyed.is_destroyed() && destroyed.hard_state.damage.is_none());
}

/// The log is cut after the tombstone of a group, and before its return.
#[test]
fn cut_brings_no_tombstone_back() {
    let disk = SimDisk::new(5);
    let options = WalOptions { create: true, ..repair_options() };
    let mut wal = Wal::open_on(disk.process(), WAL, options).expect("the log begins");
    write_and_sync(&mut wal, &[first_write(1, 1..=3), first_write(2, 1..=3)]);
    crate::log_storage::tombstone::destroy(&mut wal, 2.into()).expect("a write succeeds");
    write_and_sync(&mut wal, &[append(1, commands(1, 2..=9))]);
    assert!(crate::log_storage::tombstone::rejoin(&mut wal, 2.into()).expect("a write succeeds"));
    wal.close().expect("a write succeeds");
    drop(wal);
    damage_entry(&disk, 5, 0);
    let mut wal = Wal::open_on(disk.process(), WAL, repair_options()).expect("it is repaired");
    let returned = wal.recover(2.into()).expect("it is there");
    assert!(returned.is_damaged() && !returned.is_destroyed());
}

/// Creates a log where group 1 has this many voters, and damages one of its entries while the log is in use. Returns
/// the reader's error.
fn corrupted_log(disk: &SimDisk, voters: u64, options: WalOptions) -> (Wal, LogError) {
    let mut wal = Wal::open_on(disk.process(), WAL, WalOptions { create: true, ..options }).expect("the log begins");
    write_and_sync(&mut wal, &[first_write(1, 1..=voters)]);
    for at in 0..3 {
        write_and_sync(&mut wal, &[append(1, commands(1, 2 + 10 * at..=11 + 10 * at))]);
    }
    // Damage the entry at index 25, which is in the last batch.
    let (only, damaged_at) = damage_entry(disk, 25, 3);
    let index = LogIndex::new;
    assert_eq!(wal.reader().read(1.into(), index(2), index(24), u64::MAX).expect("others can be read").len(), 23);
    let error = wal.reader().read(1.into(), index(20), index(31), u64::MAX).expect_err("one cannot");
    let LogError::Damaged { path, offset, .. } = &error else { panic!("{error}") };
    assert_eq!((path, *offset), (&only, damaged_at));
    (wal, error)
}

/// No record follows the damage. So it could be an interrupted write, and a lost vote could be hidden in it. Closing
/// the log writes a record that rules out both.
#[test]
fn damage_found_in_use_is_repaired_at_next_start() {
    let disk = SimDisk::new(8);
    let (mut wal, error) = corrupted_log(&disk, 3, repair_options());
    assert!(error.to_string().contains("Start the node again: it gets back from its peers"), "{error}");
    wal.close().expect("its disk is well otherwise");
    drop(wal);
    let mut wal = Wal::open_on(disk.process(), WAL, repair_options()).expect("it is mended");
    let (hard_state, kept) = stored_state(&mut wal, 1);
    assert_eq!((hard_state.term, kept.len()), (Term::new(1), 24));
    assert!(hard_state.damage.is_some(), "it promises nothing");
}

/// The node is the only voter, or repair is turned off.
#[test]
fn unrepairable_damage_in_use_gives_advice() {
    let disk = SimDisk::new(9);
    let (mut wal, error) = corrupted_log(&disk, 1, repair_options());
    assert!(error.to_string().contains("no other voter to repair it from. Restore a backup"), "{error}");
    wal.close().expect("its disk is well otherwise");
    drop(wal);
    let refused = Wal::open_on(disk.process(), WAL, repair_options()).map(|_| "opened").unwrap_err();
    assert!(refused.to_string().contains("no other voter"), "the next start says the same: {refused}");
    let (_, error) = corrupted_log(&SimDisk::new(10), 3, WalOptions { repair: false, ..repair_options() });
    assert!(error.to_string().contains("Remove this node from the cluster"), "{error}");
}

/// If a log is closed twice without writes in between, the second time writes nothing.
#[test]
fn closing_log_twice_writes_once() {
    let disk = SimDisk::new(11);
    let mut wal = sample_log(&disk);
    wal.close().expect("it is whole");
    let version = disk.version();
    wal.close().expect("it is whole");
    assert_eq!(disk.version(), version);
    while wal.idle().expect("it can be idle") {}
    let end = |disk: &SimDisk| records(&durable_bytes(disk, files_with_prefix(disk, "segment-").last().unwrap())).len();
    let before = end(&disk);
    wal.close().expect("it is whole");
    assert_eq!(end(&disk), before);
}
