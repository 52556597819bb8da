//! Makes random changes on a disk that fails and crashes at any time, and compares the log with the model.

use proptest::prelude::*;

use super::*;
use crate::log_storage::contract::random_write;
use crate::log_storage::sim_disk::{KeepUnsynced, SimDisk};

#[derive(Debug, Clone)]
enum Step {
    /// Writes a batch and syncs it. The random numbers in this step determine its content.
    Write(Vec<u64>),
    /// Writes a batch, then crashes before the sync.
    Crash(Vec<u64>, CrashKind),
    /// Lets the log do this many steps of the work that it defers until it is idle.
    Idle(usize),
    /// Closes and opens the log.
    Reopen,
    /// Makes the process die after `after` changes to the disk, or with `is_sync` makes a sync fail after `after`
    /// syncs. This may happen in any later step.
    Fault { after: u32, is_sync: bool, ending: CrashKind },
    /// Limits the space for new data to this many bytes.
    Room { bytes: u64, ending: CrashKind },
}

/// Whether only the process or the whole machine goes down after a failure.
#[derive(Debug, Clone, Copy)]
enum CrashKind {
    /// The process ends, and the page cache stays.
    Process,
    /// The machine crashes. The bits of `kept` determine which of the unsynced sectors stay.
    Machine { kept: u64 },
}

fn any_crash_kind() -> impl Strategy<Value = CrashKind> {
    prop_oneof![Just(CrashKind::Process), any::<u64>().prop_map(|kept| CrashKind::Machine { kept })]
}

fn choices() -> impl Strategy<Value = Vec<u64>> {
    proptest::collection::vec(any::<u64>(), 1..40)
}

fn step() -> impl Strategy<Value = Step> {
    prop_oneof![
        10 => choices().prop_map(Step::Write),
        2 => (choices(), any_crash_kind()).prop_map(|(choices, ending)| Step::Crash(choices, ending)),
        2 => (1..6_usize).prop_map(Step::Idle),
        1 => Just(Step::Reopen),
        2 => (0..25_u32, any::<bool>(), any_crash_kind())
            .prop_map(|(after, is_sync, ending)| Step::Fault { after, is_sync, ending }),
        1 => (0..60_000_u64, any_crash_kind()).prop_map(|(bytes, ending)| Step::Room { bytes, ending }),
    ]
}

/// Creates a batch of writes that are valid for `model`. The numbers in `choices` determine its content.
fn batch(model: &ExpectedLog, choices: &[u64]) -> Vec<GroupWrite> {
    let mut after = model.clone();
    let mut choices = choices.iter().copied().cycle();
    let mut below = |n: u64| choices.next().unwrap_or(0) % n.max(1);
    let count = 1 + below(8);
    (0..count)
        .map(|_| {
            let write = random_write(&after, &mut below);
            after.write(std::slice::from_ref(&write));
            write
        })
        .collect()
}

/// Returns the states that a crash during this batch may leave: the model after each of its records.
fn states_after_crash(model: &ExpectedLog, writes: &[GroupWrite]) -> Vec<ExpectedLog> {
    let mut all = vec![model.clone()];
    for write in writes {
        let group = write.group;
        let mut apply = |hard_state, log| {
            let mut next = all[all.len() - 1].clone();
            next.write(&[GroupWrite { group, hard_state, log }]);
            all.push(next);
        };
        if write.hard_state.is_some() {
            apply(write.hard_state, None);
        }
        let entries = match &write.log {
            None => continue,
            Some(LogWrite::Append(entries)) => entries,
            Some(LogWrite::Replace(entries)) => {
                let mut next = all[all.len() - 1].clone();
                next.truncate_after(group, entries.first_index().unwrap().prev());
                all.push(next);
                entries
            }
            Some(log @ (LogWrite::Reset { .. } | LogWrite::Compact { .. })) => {
                apply(None, Some(log.clone()));
                continue;
            }
        };
        for entry in entries.iter() {
            let mut next = all[all.len() - 1].clone();
            next.write(&[append(group.get(), [entry.clone()].into_iter().collect())]);
            all.push(next);
        }
    }
    all
}

/// A log on a simulated disk, and its expected content.
struct RandomRun {
    disk: SimDisk,
    wal: Option<Wal>,
    model: ExpectedLog,
    /// Writes that were started and not acknowledged.
    pending: Vec<GroupWrite>,
    ending: CrashKind,
}

impl RandomRun {
    fn open(disk: &SimDisk) -> Result<Wal, LogError> {
        Wal::open_on(disk.process(), "/wal", options(SMALL))
    }

    fn wal(&mut self) -> &mut Wal {
        self.wal.as_mut().expect("the log is open between the steps")
    }

    fn step(&mut self, step: &Step) -> Result<(), LogError> {
        match step {
            Step::Write(choices) => {
                self.pending = batch(&self.model, choices);
                let writes = self.pending.clone();
                self.wal().write(&writes)?;
                self.wal().sync()?;
                self.model.write(&writes);
                self.pending.clear();
            }
            Step::Crash(choices, ending) => {
                self.ending = *ending;
                self.pending = batch(&self.model, choices);
                let writes = self.pending.clone();
                self.wal().write(&writes)?;
                return Err(LogError::Stopped);
            }
            Step::Idle(count) => {
                for _ in 0..*count {
                    if !self.wal().idle()? {
                        break;
                    }
                }
            }
            Step::Reopen => {
                self.wal = None;
                self.wal = Some(Self::open(&self.disk)?);
            }
            Step::Fault { after, is_sync: true, ending } => {
                self.ending = *ending;
                self.disk.fail_sync_after(*after);
            }
            Step::Fault { after, is_sync: false, ending } => {
                self.ending = *ending;
                self.disk.kill_process_after(*after);
            }
            Step::Room { bytes, ending } => {
                self.ending = *ending;
                self.disk.set_quota(Some(self.disk.bytes() + bytes));
            }
        }
        Ok(())
    }

    /// Recovers from a failure: opens the log while another crash interrupts this, then opens it once more.
    fn recover(&mut self, second: u32) {
        self.wal = None;
        self.disk.set_quota(None);
        for death in [Some(second % 16), None] {
            match self.ending {
                CrashKind::Process => self.disk.kill_process(),
                CrashKind::Machine { kept } => {
                    self.disk.crash_machine_keeping(KeepUnsynced::Bits(kept));
                }
            }
            self.disk.cancel_pending_faults();
            if let Some(changes) = death {
                self.disk.kill_process_after(changes);
            }
            match Self::open(&self.disk) {
                Ok(wal) => {
                    self.wal = Some(wal);
                    break;
                }
                Err(LogError::Io { .. }) if death.is_some() => {}
                Err(error) => panic!("the log does not open after a crash: {error}"),
            }
        }
        self.disk.cancel_pending_faults();
        let found = ExpectedLog::of(self.wal());
        let allowed = states_after_crash(&self.model, &self.pending);
        // This also compares which groups exist. If only the first record of a new group reached the disk, which
        // truncates its log, the group exists without entries.
        assert!(
            allowed.contains(&found),
            "found {found:#?}\nacknowledged {:#?}\npending {:#?}",
            self.model,
            self.pending
        );
        self.model = found;
        self.pending.clear();
        self.assert_durable();
    }

    /// Checks that everything that the open log returns is durable: it must survive a crash that loses all unsynced
    /// data.
    fn assert_durable(&mut self) {
        let fork = self.disk.fork();
        fork.crash_machine_keeping(KeepUnsynced::Nothing);
        let mut wal = Self::open(&fork).unwrap_or_else(|error| panic!("what was read was not durable: {error}"));
        self.model.assert_same(&mut wal);
    }
}

fn run(steps: &[Step]) {
    let disk = SimDisk::new(0);
    let wal = Some(RandomRun::open(&disk).expect("an empty disk takes a log"));
    let mut run =
        RandomRun { disk, wal, model: ExpectedLog::default(), pending: Vec::new(), ending: CrashKind::Process };
    for (number, step) in steps.iter().enumerate() {
        match run.step(step) {
            Ok(()) => {
                let model = run.model.clone();
                model.assert_same(run.wal());
            }
            Err(LogError::Io { .. } | LogError::Stopped) => run.recover(u32::try_from(number).unwrap() * 7),
            Err(error) => panic!("a fault of the disk was taken for damage: {error}"),
        }
    }
    run.assert_durable();
}

proptest! {
    #![proptest_config(ProptestConfig { cases: crate::length::scaled(128).max(16) as u32, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn random_crashes_lose_no_ack_and_invent_no_entry(
        steps in proptest::collection::vec(step(), 1..100)
    ) {
        run(&steps);
    }
}
