//! Loses sectors of logs with random histories, and compares what is recovered with a model of all logs that existed.

use std::collections::BTreeMap;

use rand::rngs::ChaCha8Rng;
use rand::{RngExt, SeedableRng};

use super::*;
use crate::log_storage::disk::Disk;

const SEEDS: u64 = 40;
const SECTOR_BYTES: u64 = 512;
const GROUPS: [u64; 3] = [1, 2, 3];

/// The history of one group. A log is the list of the terms of its entries, also of those that a snapshot covers.
#[derive(Default)]
struct GroupHistory {
    log: Vec<u64>,
    /// The log before each truncation and reset.
    earlier: Vec<Vec<u64>>,
    terms: BTreeSet<u64>,
    /// The last entry of the snapshot. It is committed, so no later log differs up to there.
    covered: usize,
}

impl GroupHistory {
    /// Returns a term above `floor` that no leader has had. It may be lower than that of the entries that it replaces.
    fn new_term(&mut self, floor: u64, random: &mut ChaCha8Rng) -> u64 {
        let term = (floor + random.random_range(1..6)..).find(|term| !self.terms.contains(term)).expect("there is one");
        self.terms.insert(term);
        term
    }

    /// Adds `count` entries after the first `kept`, and returns them. They continue the last term if `continues` is set.
    fn extend(&mut self, kept: usize, count: usize, continues: bool, random: &mut ChaCha8Rng) -> Entries {
        if kept < self.log.len() {
            self.earlier.push(self.log.clone());
            self.log.truncate(kept);
        }
        let last = self.log[kept - 1];
        let term = if continues { last } else { self.new_term(last, random) };
        self.log.resize(kept + count, term);
        commands(term, kept as u64 + 1..=(kept + count) as u64)
    }

    fn position(&self, at: usize) -> LogPosition {
        LogPosition::new(Term::new(self.log[at - 1]), index(at as u64))
    }

    fn save_snapshot(&mut self, disk: &Arc<dyn Disk>, group: u64, through: usize) {
        self.covered = through;
        let path = DataDirectory::snapshot_directory(Path::new(DATA), group.into());
        let meta = SnapshotMeta {
            position: self.position(through),
            configuration: voters_of(1..=3),
            configured_at: self.position(1),
        };
        let store = SnapshotStore::open(Arc::clone(disk), &path, group.into()).expect("a store");
        store.write(&meta, |out| out.write_all(b"the state")).expect("a snapshot");
    }

    /// Makes a random change, as leaders and snapshots do, and returns its write.
    fn random_change(&mut self, disk: &Arc<dyn Disk>, group: u64, random: &mut ChaCha8Rng) -> LogWrite {
        let last = self.log.len();
        let count = random.random_range(1..12);
        let kept = random.random_range(self.covered.max(1).max(last.saturating_sub(25))..=last);
        match random.random_range(0..20) {
            0..3 if kept < last => LogWrite::Replace(self.extend(kept, count, false, random)),
            3 => {
                self.extend(kept, count, false, random);
                self.save_snapshot(disk, group, kept + count);
                LogWrite::Reset { to: self.position(kept + count) }
            }
            4 if kept > self.covered => {
                self.save_snapshot(disk, group, kept);
                LogWrite::Compact { through: index(kept.saturating_sub(count / 4) as u64) }
            }
            choice => LogWrite::Append(self.extend(last, count, choice > 7, random)),
        }
    }
}

/// Writes a random history. Group 3 falls idle early, so that long histories move its entries.
fn write_random_history(random: &mut ChaCha8Rng) -> (SimDisk, BTreeMap<u64, GroupHistory>) {
    let disk = disk_with_groups(&[]);
    let process = disk.process();
    let open = || Wal::open_on(Arc::clone(&process), Path::new(DATA).join("wal"), options()).expect("the log opens");
    let mut wal = open();
    let mut pasts = BTreeMap::new();
    let write = |wal: &mut Wal, group: u64, past: &GroupHistory, log: LogWrite| {
        let term = Term::new(*past.terms.last().expect("there is one"));
        let hard_state = Some(HardState { term, vote: None, damage: None }).filter(|_| past.log.len() % 3 == 1);
        wal.write(&[GroupWrite { group: group.into(), hard_state, log: Some(log) }]).expect("a write");
        wal.sync().expect("a sync");
    };
    for group in GROUPS {
        let past = GroupHistory { log: vec![1], terms: [1].into(), ..GroupHistory::default() };
        let first = Entry { position: past.position(1), payload: Payload::Configuration(Box::new(voters_of(1..=3))) };
        write(&mut wal, group, &past, LogWrite::Append(Entries::from(vec![first])));
        pasts.insert(group, past);
    }
    for step in 0..if random.random_bool(0.2) { 300 } else { random.random_range(5..60) } {
        let group = random.random_range(1..=if step < 10 { 3 } else { 2 });
        let past = pasts.get_mut(&group).expect("it was created");
        let log = past.random_change(&process, group, random);
        write(&mut wal, group, past, log);
        match random.random_range(0..40) {
            0 => {
                drop(wal);
                wal = open();
            }
            1 => while wal.idle().expect("the disk works") {},
            _ => {}
        }
    }
    wal.close().expect("it closes");
    (disk, pasts)
}

fn lose_sector(disk: &SimDisk, file: &Path, sector: u64) {
    let file = disk.process().open(file).expect("the segment is there");
    file.write_at(&[0; SECTOR_BYTES as usize], sector * SECTOR_BYTES).and_then(|()| file.sync_data()).expect("a write");
}

/// Returns the terms of the entries that a recovered group applies, and checks their commands.
fn recovered_log(wal: &mut Wal, group: u64, past: &GroupHistory) -> Vec<u64> {
    let log = wal.recover(group.into()).expect("a group").log;
    assert!(past.covered == 0 || log.contains(past.position(past.covered)), "the log continues the snapshot");
    let mut terms = past.log[..past.covered].to_vec();
    for at in past.covered as u64 + 1..log.last().index.get() {
        let term = log.term_at(index(at)).expect("the log has no gap").get();
        let read = wal.reader().read(group.into(), index(at), index(at), u64::MAX).expect("it can be read");
        assert!(at == 1 || read == commands(term, at..=at), "entry {at} has another command");
        terms.push(term);
    }
    terms
}

/// How often each outcome was seen.
#[derive(Debug, Default)]
struct OutcomeCounts {
    whole: u32,
    exact_losses: u32,
    earlier_logs: u32,
    refusals: u32,
}

/// Recovers a damaged disk. `is_end_hit` says whether the last sector of the log is among the lost ones.
fn check(disk: &SimDisk, pasts: &BTreeMap<u64, GroupHistory>, is_end_hit: bool, case: &str, seen: &mut OutcomeCounts) {
    let found = inspect_on(&disk.process(), DATA).expect("it can be read");
    let recovery = match recover_now(disk) {
        Ok(recovery) => recovery,
        Err(RecoveryError::NothingLeft { .. } | RecoveryError::Empty { .. }) => return seen.refusals += 1,
        Err(error) => panic!("{case}: {error}"),
    };
    let mut wal = Wal::open_on(disk.process(), Path::new(DATA).join("wal"), options()).expect("the log opens");
    for (group, past) in pasts {
        let case = format!("{case}, group {group}");
        let Some(told) = recovery.groups.iter().find(|told| told.group.get() == *group) else {
            assert!(past.covered == 0 && (is_end_hit || !recovery.damage.is_empty()), "{case} has vanished");
            continue;
        };
        let kept = recovered_log(&mut wal, *group, past);
        let mut logs = past.earlier.iter().chain([&past.log]);
        assert!(logs.any(|log| log.starts_with(&kept)), "{case}: {kept:?} never existed; the last log: {:?}", past.log);
        assert_eq!(told.last_log_index, index(kept.len() as u64), "{case}");
        let shown = found.groups.iter().find(|shown| shown.group == told.group).expect("inspect has the same groups");
        assert_eq!((shown.last_log_index, shown.may_have_lost_more), (told.last_log_index, told.may_have_lost_more));
        assert!(told.lost.is_none() || !shown.lost.is_empty(), "{case}: inspect names no loss");
        let is_current = past.log.starts_with(&kept);
        seen.earlier_logs += u32::from(!is_current);
        // The end of a log can be lost without a trace, see "Limits of the log" in docs/internals/DISK_FORMAT.md.
        if !told.may_have_lost_more && !is_end_hit {
            assert!(is_current, "{case}: replaced entries are kept without a warning");
            let lost =
                (kept.len() < past.log.len()).then(|| (index(kept.len() as u64 + 1), index(past.log.len() as u64)));
            assert_eq!(told.lost, lost, "{case}");
            *(if lost.is_some() { &mut seen.exact_losses } else { &mut seen.whole }) += 1;
        }
    }
}

/// The recovered log has existed before, and each loss is reported.
#[test]
fn recovery_after_sector_loss_invents_no_entries() {
    let mut seen = OutcomeCounts::default();
    let seeds = crate::length::scaled(SEEDS).max(4);
    for seed in 0..seeds {
        let mut random = ChaCha8Rng::seed_from_u64(seed);
        let (whole, pasts) = write_random_history(&mut random);
        let found = inspect_on(&whole.process(), DATA).expect("it can be read");
        let is_complete = |group: &InspectedGroup| group.lost.is_empty() && !group.may_have_lost_more;
        assert!(found.groups.iter().all(is_complete) && !found.ends_abruptly, "seed {seed}: {found:?}");
        let sectors = found.segments.iter().flat_map(|segment| {
            (0..segment.used_bytes.div_ceil(SECTOR_BYTES)).map(move |sector| (segment.file.as_path(), sector))
        });
        let sectors: Vec<(&Path, u64)> = sectors.collect();
        // No later segment repeats what the last one holds, so most cases are there.
        for first in (0..sectors.len()).filter(|at| sectors.len() - at <= 24 || at % 16 == seed as usize % 16) {
            let others = [first, first, (first + 1).min(sectors.len() - 1), random.random_range(0..sectors.len())];
            let disk = whole.fork();
            let lost = [first, others[random.random_range(0..4)]];
            lost.iter().for_each(|at| lose_sector(&disk, sectors[*at].0, sectors[*at].1));
            // The barrier at the end may begin in the sector before the last.
            let last = found.segments.last().expect("there is one");
            let is_end =
                |at: &usize| sectors[*at].0 == last.file && (sectors[*at].1 + 1) * SECTOR_BYTES + 48 > last.used_bytes;
            let case = format!("seed {seed}, {:?}", lost.map(|at| sectors[at]));
            check(&disk, &pasts, lost.iter().any(is_end), &case, &mut seen);
        }
    }
    let is_varied = seen.whole > 500 && seen.exact_losses > 100 && seen.earlier_logs > 20 && seen.refusals < 20;
    assert!(is_varied || seeds != SEEDS, "{seen:?}");
}

#[test]
fn lost_last_sector_is_reported_as_abrupt_end() {
    let disk = disk_with_groups(&[(1, voters_of(1..=3))]);
    let found = inspect_on(&disk.process(), DATA).expect("it can be read");
    let last = found.segments.last().expect("there is one");
    (last.used_bytes / SECTOR_BYTES - 1..=last.used_bytes / SECTOR_BYTES)
        .for_each(|at| lose_sector(&disk, &last.file, at));
    let recovery = recover_now(&disk).expect("it can be recovered");
    assert!(recovery.ends_abruptly && recovery.groups[0].last_log_index < index(301), "{recovery:?}");
}
