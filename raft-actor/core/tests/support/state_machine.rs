//! A model of a state machine, which remembers the entries that it has applied.

use std::collections::VecDeque;

use raft_actor_core::{Configuration, Entry, LogIndex, LogPosition};

use super::disk::Disk;
use super::snapshots::Snapshot;

/// A state machine whose state is the list of entries it applied.
#[derive(Debug, Default)]
pub struct Machine {
    applied: Vec<Entry>,
    ordered: VecDeque<MachineTask>,
    /// While set, the state machine carries out an order only when the test tells it to.
    pub held: bool,
    /// Whether the state machine's state survives a crash.
    pub on_disk: bool,
}

#[derive(Debug, Clone)]
enum MachineTask {
    Apply(LogIndex),
    Freeze,
    Load(Box<Snapshot>),
}

/// The result of an order to the state machine.
#[derive(Debug)]
pub enum MachineTaskResult {
    /// The state machine applied these entries.
    Applied(Vec<Entry>),
    /// The state machine made a snapshot of itself, which can be stored while it continues.
    Frozen(Snapshot),
    /// The state machine loaded this snapshot.
    Loaded(Snapshot),
}

impl Machine {
    /// Returns all entries applied so far.
    pub fn entries(&self) -> &[Entry] {
        &self.applied
    }

    /// Returns the last applied index.
    pub fn applied(&self) -> LogIndex {
        self.position().index
    }

    fn position(&self) -> LogPosition {
        self.applied.last().map_or(LogPosition::ZERO, |entry| entry.position)
    }

    /// Returns whether the state machine has orders to carry out.
    pub fn has_work(&self) -> bool {
        !self.ordered.is_empty()
    }

    /// Queues an order to apply the entries up to and including `through`.
    pub fn queue_apply(&mut self, through: LogIndex) {
        let ends = self.ordered.iter().rev().find_map(|order| match order {
            MachineTask::Apply(through) => Some(*through),
            MachineTask::Load(snapshot) => Some(snapshot.meta.position.index),
            MachineTask::Freeze => None,
        });
        let before = ends.unwrap_or(self.applied());
        assert!(through > before, "an order to apply through {through} came after one through {before}");
        self.ordered.push_back(MachineTask::Apply(through));
    }

    /// Queues an order to make a snapshot, after the earlier orders.
    pub fn freeze(&mut self) {
        self.ordered.push_back(MachineTask::Freeze);
    }

    /// Queues an order to load a snapshot, after the earlier orders.
    pub fn load(&mut self, snapshot: Snapshot) {
        self.ordered.push_back(MachineTask::Load(Box::new(snapshot)));
    }

    /// Carries out the oldest order. Only durable entries may be applied.
    pub fn run(&mut self, disk: &Disk, first: &Configuration) -> Option<MachineTaskResult> {
        Some(match self.ordered.pop_front()? {
            MachineTask::Apply(through) => MachineTaskResult::Applied(self.apply(through, disk)),
            MachineTask::Freeze => MachineTaskResult::Frozen(Snapshot::of(&self.applied, first)),
            MachineTask::Load(snapshot) => {
                self.restore_from(&snapshot);
                MachineTaskResult::Loaded(*snapshot)
            }
        })
    }

    fn apply(&mut self, through: LogIndex, disk: &Disk) -> Vec<Entry> {
        let entries = disk.written().range(self.applied(), through);
        let first = entries.first().map(|entry| entry.position.index);
        assert_eq!(first, Some(self.applied().next()), "the log must hold the entries to apply");
        let last = entries.last().map(|entry| entry.position.index);
        assert_eq!(last, Some(through), "the log must hold the entries to apply");
        for entry in &entries {
            assert!(disk.durable().contains(entry.position), "{} is applied before it is durable", entry.position);
        }
        self.applied.extend(entries.iter().cloned());
        entries
    }

    fn restore_from(&mut self, snapshot: &Snapshot) {
        let position = snapshot.meta.position;
        assert!(position.index > self.applied(), "a machine at {} must not go back to {position}", self.applied());
        self.applied = snapshot.entries.to_vec();
    }

    /// Loads the newest snapshot when the member starts, unless the state machine's own state is as new.
    pub fn start(&mut self, newest: Option<&Snapshot>) {
        if let Some(snapshot) = newest.filter(|snapshot| snapshot.meta.position.index > self.applied()) {
            self.restore_from(snapshot);
        }
    }

    /// Simulates a crash: the waiting orders are lost, and so is the state, unless it is on disk.
    pub fn crash(&mut self) {
        self.ordered.clear();
        if !self.on_disk {
            self.applied.clear();
        }
    }
}
