//! One member of a test cluster: the Raft core under test, with a simulated disk, state machine and clock.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use raft_actor_core::{
    AppendEntries, Configuration, DirectoryId, Effect, Effects, Entries, Input, InstallSnapshot, IntroductionRules,
    LogPosition, LostEntriesReport, Message, NodeId, Raft, Role, SendEntriesOrder, SendSnapshotOrder, Settings,
    StartState, Status, Term, Time,
};

use super::disk::{Disk, DiskImage};
use super::snapshots::{LogWithCompactedEntries, Snapshot, SnapshotStore};
use super::state_machine::{Machine, MachineTaskResult};

/// A member of a test cluster.
pub struct Member {
    /// The member's id.
    pub id: NodeId,
    /// The member's settings, the same for each start.
    pub settings: Settings,
    /// The configuration that is in force before the first entry of the log.
    pub first_configuration: Configuration,
    /// Whether the member may vote and campaign when it starts.
    pub suffrage: bool,
    /// The id of the member's disk, if the test tracks disks.
    pub directory: Option<DirectoryId>,
    /// The rules for its next start, if the test carries introductions.
    pub introductions: Option<IntroductionRules>,
    /// The disk id of each server from which the member has received messages since its start.
    pub met: BTreeMap<NodeId, DirectoryId>,
    /// The seed of the member's random numbers. Each start derives a new one.
    pub seed: u64,
    pub disk: Disk,
    pub machine: Machine,
    pub snapshots: SnapshotStore,
    /// Orders to send entries to a peer that were not carried out yet.
    pub orders: VecDeque<SendEntriesOrder>,
    /// Orders to send a snapshot to a peer that were not carried out yet.
    pub snapshot_orders: VecDeque<SendSnapshotOrder>,
    /// Peers to which a snapshot is being sent. The core learns only of failures.
    pub sending: BTreeSet<NodeId>,
    /// Peers to which sending a snapshot failed, not yet reported to the core.
    pub failed: BTreeSet<NodeId>,
    /// Received snapshots that were neither installed nor dropped.
    pub received: BTreeSet<LogPosition>,
    /// While set, the member sends neither entries nor snapshots until the test tells it to.
    pub streams_held: bool,
    /// The speed of the member's clock: 1000 is correct, 1100 is ten percent fast.
    pub clock_per_mille: u64,
    core: Option<Raft>,
}

impl Member {
    /// Returns a member that has not started.
    pub fn new(
        id: NodeId,
        settings: Settings,
        first_configuration: Configuration,
        image: DiskImage,
        seed: u64,
    ) -> Self {
        Self {
            id,
            settings,
            first_configuration,
            suffrage: true,
            directory: None,
            introductions: None,
            met: BTreeMap::new(),
            seed,
            disk: Disk::with(image),
            machine: Machine::default(),
            snapshots: SnapshotStore::default(),
            snapshot_orders: VecDeque::new(),
            sending: BTreeSet::new(),
            failed: BTreeSet::new(),
            received: BTreeSet::new(),
            orders: VecDeque::new(),
            streams_held: false,
            clock_per_mille: 1000,
            core: None,
        }
    }

    /// Starts the member from its durable state. Returns the position to which its log had to be reset first, if the
    /// last run ended before a reset was durable.
    pub fn start(&mut self, now: Time) -> Option<LogPosition> {
        assert!(self.core.is_none(), "n{} is already running", self.id);
        let reset = self.snapshots.pending_reset_position(&self.disk.log(&self.first_configuration));
        reset.into_iter().for_each(|to| self.disk.reset(to));
        self.machine.start(self.snapshots.newest.as_ref());
        let core = Raft::new(StartState {
            id: self.id,
            settings: self.settings.clone(),
            hard_state: self.disk.durable().hard_state,
            log: self.disk.log(&self.first_configuration),
            snapshot: self.snapshots.newest.as_ref().map(|snapshot| snapshot.meta.clone()),
            applied: self.machine.applied(),
            suffrage: self.suffrage,
            directory: self.directory,
            seed: self.seed,
            now: self.local_time(now),
        });
        self.core = Some(match self.introductions.clone() {
            Some(rules) => core.with_introductions(rules),
            None => core,
        });
        self.seed = self.seed.wrapping_mul(0x5851_f42d_4c95_7f2d).wrapping_add(self.id.get());
        reset
    }

    /// Crashes the member. All state that is not durable is lost.
    pub fn crash(&mut self) {
        assert!(self.core.take().is_some(), "n{} is not running", self.id);
        self.orders.clear();
        self.snapshot_orders.clear();
        self.sending.clear();
        self.failed.clear();
        self.received.clear();
        self.met.clear();
        self.snapshots.crash();
        self.disk.crash();
        self.machine.crash();
    }

    /// Gives a crashed member a new, empty disk. It then waits to be added.
    pub fn wipe(&mut self) {
        assert!(!self.is_up(), "n{} is running", self.id);
        let next = self.directory.map(|directory| DirectoryId(directory.0 + 1));
        *self = Self {
            directory: next,
            ..Self::new(self.id, self.settings.clone(), Configuration::default(), DiskImage::default(), self.seed)
        };
    }

    /// Returns whether the member is running.
    pub fn is_up(&self) -> bool {
        self.core.is_some()
    }

    pub fn core(&self) -> &Raft {
        self.core.as_ref().unwrap_or_else(|| panic!("n{} is not running", self.id))
    }

    pub fn status(&self) -> Status {
        self.core().status()
    }

    /// Returns whether the member's state machine can apply committed entries.
    pub fn can_apply(&self) -> bool {
        self.core().can_apply()
    }

    /// Returns whether this leader knows that another member has lost entries.
    pub fn is_repairing(&self, member: NodeId) -> bool {
        self.core().is_repairing(member)
    }

    /// Returns the latest loss of entries that this member has noticed as a leader.
    pub fn latest_loss(&self) -> Option<LostEntriesReport> {
        self.core().latest_loss()
    }

    pub fn role(&self) -> Role {
        self.core().role()
    }

    pub fn term(&self) -> Term {
        self.core().term()
    }

    /// Returns the member's next deadline, by the test's clock.
    pub fn next_deadline(&self) -> Time {
        match self.core().next_deadline() {
            Time::NEVER => Time::NEVER,
            deadline => Time::from_micros((deadline.as_micros() * 1000).div_ceil(self.clock_per_mille)),
        }
    }

    fn local_time(&self, now: Time) -> Time {
        Time::from_micros(now.as_micros() * self.clock_per_mille / 1000)
    }

    /// Passes one input to the core. Passes the effects on to the simulated disk and state machine, and returns all of
    /// them in order.
    pub fn step(&mut self, now: Time, input: Input) -> Vec<Effect> {
        if let Input::Received { message: Message::InstallSnapshot(install), .. } = &input {
            self.received.insert(install.snapshot.position);
        }
        let now = self.local_time(now);
        let core = self.core.as_mut().unwrap_or_else(|| panic!("n{} is not running", self.id));
        let mut effects = Effects::new();
        core.step(now, input, &mut effects);
        let effects: Vec<Effect> = effects.drain().collect();
        for effect in &effects {
            match effect {
                Effect::Persist { seq, hard_state, log } => self.disk.write(*seq, *hard_state, log.clone()),
                Effect::Apply { through } => self.machine.queue_apply(*through),
                Effect::Replicate(order) => self.orders.push_back(*order),
                Effect::TakeSnapshot => self.machine.freeze(),
                Effect::SendSnapshot(order) => {
                    self.sending.insert(order.peer);
                    self.snapshot_orders.push_back(*order);
                }
                // The content of the snapshot comes from the test cluster, which keeps all snapshots.
                Effect::InstallSnapshot(snapshot) => {
                    let position = snapshot.position;
                    assert!(self.received.contains(&position), "n{} installs {position}, but had dropped it", self.id);
                }
                Effect::DropSnapshot { position } => {
                    self.received.remove(position);
                }
                Effect::Halt { violation } => panic!("n{} halts: {violation}", self.id),
                Effect::Send { .. }
                | Effect::Proposed { .. }
                | Effect::MembershipChange { .. }
                | Effect::Transfer { .. }
                | Effect::ReadReady { .. }
                | Effect::ReadRefused { .. }
                | Effect::RoleChanged { .. } => {}
            }
        }
        effects
    }

    /// Carries out the oldest replication order with the log as it is *now*. Returns `Some(Err)` if the entries were
    /// overwritten since, so that the order is void.
    pub fn run_replication_order(&mut self) -> Option<Result<(NodeId, Message), SendEntriesOrder>> {
        let order = self.orders.pop_front()?;
        let log = self.disk.written();
        if !log.contains(order.through) || !log.contains(order.prev) {
            return Some(Err(order));
        }
        let entries: Entries = log.range(order.prev.index, order.through.index).into_iter().collect();
        let message = Message::AppendEntries(AppendEntries {
            term: order.term,
            prev: order.prev,
            entries,
            commit: order.commit,
            round: order.round,
            rest: false,
            repair: None,
        });
        Some(Ok((order.peer, message)))
    }

    /// Carries out the oldest snapshot order by sending the newest snapshot.
    pub fn run_snapshot_order(&mut self) -> Option<(NodeId, Message)> {
        let SendSnapshotOrder { peer, term, round, position } = self.snapshot_orders.pop_front()?;
        let snapshot = self.snapshots.newest.as_ref().map(|snapshot| snapshot.meta.clone());
        let snapshot = snapshot.expect("a leader that orders a snapshot to be sent has one");
        assert!(snapshot.position.index >= position.index, "n{} has lost its snapshot of {position}", self.id);
        Some((peer, Message::InstallSnapshot(InstallSnapshot { term, round, snapshot })))
    }

    /// Lets the state machine carry out its oldest order.
    pub fn run_machine(&mut self) -> Option<MachineTaskResult> {
        self.machine.run(&self.disk, &self.first_configuration)
    }

    /// Returns the member's complete log from the first entry on, durable or not.
    pub fn history(&self) -> LogWithCompactedEntries<'_> {
        let written = self.disk.written();
        // Keep the written entries even if a stored snapshot covers more: they are replaced only when it is loaded.
        let snapshot = self.snapshots.newest.as_ref();
        let prefix = |snapshot: &&Snapshot| snapshot.meta.position.index >= written.base.index;
        LogWithCompactedEntries::from_image(written, snapshot.filter(prefix))
    }

    /// Returns the complete log that would survive a restart.
    pub fn durable(&self) -> LogWithCompactedEntries<'_> {
        LogWithCompactedEntries::of(self.disk.durable(), self.snapshots.newest.as_ref())
    }
}
