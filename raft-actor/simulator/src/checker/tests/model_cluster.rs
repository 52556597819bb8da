//! A small cluster of cores with simple disks. It reports all events to a checker.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use bytes::Bytes;
use raft_actor::consensus::{
    AppendEntries, Configuration, DesiredMembership, Effect, Effects, Entries, Entry, GroupId, HardState, Input,
    LeaseReadSettings, Log, LogIndex, LogPosition, LogWrite, Message, NodeId, Payload, ProposalId, Raft, ReadId,
    ReadKind, Role, SendEntriesOrder, Settings, SnapshotMeta, StartState, Term, Time, WriteSeq,
};
use raft_actor::envelope::{Body, Envelope};

use super::{at, node};
use crate::checker::{Checker, DurableData, StoredEntry, Verdict};
use crate::durable::payload_hash;

/// The content of a disk.
#[derive(Debug, Clone, Default)]
pub(super) struct ModelDisk {
    pub(super) hard_state: HardState,
    pub(super) snapshot: Option<SnapshotMeta>,
    /// Term and index of the entry before the first one in this log.
    base: LogPosition,
    pub(super) entries: Vec<Entry>,
    pub(super) snapshot_has_rotted: bool,
    pub(super) unverified_end: LogIndex,
}

impl ModelDisk {
    pub(super) fn apply(&mut self, hard_state: Option<HardState>, log: Option<&LogWrite>) {
        self.hard_state = hard_state.unwrap_or(self.hard_state);
        match log {
            None => {}
            Some(LogWrite::Append(entries)) => self.entries.extend(entries.iter()),
            Some(LogWrite::Replace(entries)) => {
                self.truncate(entries.first_index().expect("never empty").prev());
                self.entries.extend(entries.iter());
            }
            Some(LogWrite::Reset { to }) => {
                self.base = *to;
                self.entries.clear();
            }
            Some(LogWrite::Compact { through }) => {
                self.base = self.position_at(*through).expect("only what is there is compacted");
                self.entries.retain(|entry| entry.position.index > *through);
            }
        }
    }

    pub(super) fn truncate(&mut self, through: LogIndex) {
        self.entries.retain(|entry| entry.position.index <= through);
    }

    fn get(&self, index: LogIndex) -> Option<&Entry> {
        let place = index.since(self.base.index).checked_sub(1)?;
        usize::try_from(place).ok().and_then(|place| self.entries.get(place))
    }

    fn range(&self, after: LogIndex, through: LogIndex) -> impl Iterator<Item = &Entry> {
        (after.next().get()..=through.get()).filter_map(|index| self.get(LogIndex::new(index)))
    }
}

impl DurableData for ModelDisk {
    fn hard_state(&self) -> HardState {
        self.hard_state
    }
    fn snapshot(&self) -> LogPosition {
        self.snapshot.as_ref().map_or(LogPosition::ZERO, |snapshot| snapshot.position)
    }
    fn snapshot_is_sound(&self) -> bool {
        !self.snapshot_has_rotted
    }
    fn unverified_snapshot_end(&self) -> LogIndex {
        self.unverified_end
    }
    fn base(&self) -> LogPosition {
        self.base
    }
    fn last(&self) -> LogPosition {
        self.entries.last().map_or(self.base, |entry| entry.position)
    }
    fn position_at(&self, index: LogIndex) -> Option<LogPosition> {
        if index == self.base.index { Some(self.base) } else { self.get(index).map(|entry| entry.position) }
    }
    fn entry(&self, index: LogIndex) -> Option<StoredEntry<'_>> {
        self.get(index).map(|entry| StoredEntry::of(entry.position, &entry.payload))
    }
}

/// A server of the test cluster: its Raft core, and the work that the core has ordered.
#[derive(Default)]
pub(super) struct Server {
    pub(super) raft: Option<Raft>,
    /// Everything that the server has written to its disk, durable or not.
    pub(super) written: ModelDisk,
    pub(super) pending: VecDeque<(WriteSeq, Option<HardState>, Option<LogWrite>)>,
    orders: VecDeque<SendEntriesOrder>,
    pub(super) apply: LogIndex,
    pub(super) applied: LogIndex,
    pub(super) wants_snapshot: bool,
    pub(super) to_install: Option<SnapshotMeta>,
}

/// The test cluster: its servers, their disks, the network and the checker.
pub(super) struct ModelCluster {
    pub(super) checker: Checker,
    pub(super) servers: BTreeMap<NodeId, Server>,
    pub(super) disks: BTreeMap<NodeId, ModelDisk>,
    pub(super) network: VecDeque<Envelope>,
    pub(super) now: Time,
    pub(super) settings: Settings,
    /// Servers whose disks are stuck.
    pub(super) held: Vec<NodeId>,
    /// Servers whose messages are lost.
    pub(super) cut: Vec<NodeId>,
    /// Whether the state machines apply no command.
    pub(super) skips_commands: bool,
    pub(super) steps: u64,
    founding: Entry,
    next_id: u64,
}

pub(super) fn envelope(from: u64, to: u64, message: Message) -> Envelope {
    Envelope { from: node(from), to: node(to), group: GroupId::new(1), body: Body::Raft(message) }
}

pub(super) fn command(index: u64, term: u64, text: &str) -> Entry {
    Entry { position: at(index, term), payload: Payload::Command(Bytes::copy_from_slice(text.as_bytes())) }
}

impl ModelCluster {
    /// Founds and starts servers 1 to `count`.
    pub(super) fn of(count: u64) -> Self {
        Self::with(count, count, Settings::default())
    }

    /// Returns a cluster of three servers with n1 as leader and no messages in flight.
    pub(super) fn led_by_1() -> Self {
        let mut world = Self::of(3);
        world.elect(1);
        world
    }

    /// Like [`led_by_1`](Self::led_by_1), after n1 has committed these commands.
    pub(super) fn with_committed_commands(commands: &[&str]) -> Self {
        let mut world = Self::led_by_1();
        world.write(1, commands);
        world
    }

    /// Founds a cluster with servers 1 to `founders`. The others, up to `count`, have empty disks.
    pub(super) fn with(founders: u64, count: u64, settings: Settings) -> Self {
        let configuration = Configuration::of_voters((1..=founders).map(|n| (node(n), format!("n{n}"))));
        Self::founded(configuration, founders, count, settings)
    }

    /// Founds a cluster with lease reads.
    pub(super) fn with_leases(founders: u64, count: u64, settings: Settings) -> Self {
        let election_timeout_ms_min = settings.election_timeout_ms_min;
        let lease_reads = LeaseReadSettings { election_timeout_ms_min, drift_percent_max: 10 };
        let configuration = Configuration::of_voters((1..=founders).map(|n| (node(n), format!("n{n}"))));
        Self::founded(configuration.with_lease_reads(lease_reads), founders, count, settings)
    }

    fn founded(configuration: Configuration, founders: u64, count: u64, settings: Settings) -> Self {
        let payload = Payload::Configuration(Box::new(configuration));
        let mut world = Self {
            checker: Checker::default(),
            servers: BTreeMap::new(),
            disks: BTreeMap::new(),
            network: VecDeque::new(),
            now: Time::ZERO,
            settings,
            held: Vec::new(),
            cut: Vec::new(),
            skips_commands: false,
            steps: 0,
            founding: Entry { position: at(1, 1), payload },
            next_id: 1,
        };
        for n in 1..=count {
            let mut disk = ModelDisk::default();
            if n <= founders {
                disk.hard_state.term = Term::new(1);
                disk.entries.push(world.founding.clone());
            }
            world.disks.insert(node(n), disk);
            world.servers.insert(node(n), Server::default());
            world.start(n).expect("a sound start");
        }
        world
    }

    pub(super) fn raft(&self, n: u64) -> &Raft {
        self.servers[&node(n)].raft.as_ref().expect("it runs")
    }

    pub(super) fn server(&mut self, n: u64) -> &mut Server {
        self.servers.get_mut(&node(n)).expect("it exists")
    }

    pub(super) fn disk(&mut self, n: u64) -> &mut ModelDisk {
        self.disks.get_mut(&node(n)).expect("it exists")
    }

    pub(super) fn running_ids(&self) -> Vec<u64> {
        self.servers.iter().filter(|(_, server)| server.raft.is_some()).map(|(id, _)| id.get()).collect()
    }

    pub(super) fn leader(&self) -> Option<u64> {
        let leads = |n: &u64| self.raft(*n).role() == Role::Leader;
        self.running_ids().into_iter().filter(leads).max_by_key(|n| self.raft(*n).term())
    }

    /// Creates a core from the content of the disk, without telling the checker.
    pub(super) fn core_from_disk(&self, n: u64) -> Raft {
        let disk = &self.disks[&node(n)];
        let mut log = match &disk.snapshot {
            Some(snapshot) => Log::new(disk.base, snapshot.configuration.clone()),
            None => Log::new(LogPosition::ZERO, Configuration::default()),
        };
        disk.entries.iter().for_each(|entry| log.push(entry));
        Raft::new(StartState {
            id: node(n),
            settings: self.settings.clone(),
            hard_state: disk.hard_state,
            log,
            snapshot: disk.snapshot.clone(),
            applied: disk.snapshot().index,
            suffrage: true,
            directory: None,
            seed: n * 1000 + self.steps,
            now: self.now,
        })
    }

    pub(super) fn start(&mut self, n: u64) -> Verdict {
        let raft = self.core_from_disk(n);
        let disk = self.disks[&node(n)].clone();
        self.checker.started(node(n), &raft, &disk)?;
        let server = self.server(n);
        let applied = disk.snapshot().index;
        *server = Server { raft: Some(raft), written: disk, apply: applied, applied, ..Server::default() };
        Ok(())
    }

    /// Crashes the process while some writes are pending. The first `whole` writes become durable. Of the next write,
    /// only the first `some` entries do.
    pub(super) fn crash(&mut self, n: u64, whole: usize, some: usize) -> Verdict {
        self.sync_without_confirming(n, whole);
        let server = self.server(n);
        let torn = server.pending.pop_front();
        *server = Server::default();
        if let Some((_, hard_state, log)) = torn {
            let cut = |entries: Entries| entries.iter().take(some).collect::<Entries>();
            let log = match log {
                Some(LogWrite::Append(entries)) => Some(LogWrite::Append(cut(entries))),
                Some(LogWrite::Replace(entries)) if some > 0 => Some(LogWrite::Replace(cut(entries))),
                _ => None,
            };
            self.disk(n).apply(hard_state, log.as_ref());
        }
        self.checker.crashed(node(n));
        self.check_disk(n)
    }

    /// Empties the disk of a server, and tells the checker.
    pub(super) fn wipe(&mut self, n: u64) {
        self.checker.wiped(node(n));
        *self.disk(n) = ModelDisk::default();
    }

    /// Takes one step of the core, and carries out the effects that need no disk, stream or state machine.
    pub(super) fn step(&mut self, n: u64, input: Input) -> Verdict {
        self.steps += 1;
        let id = node(n);
        self.checker.at(self.now);
        self.checker.before(id, &input, self.now);
        let mut effects = Effects::new();
        let now = self.now;
        let server = self.servers.get_mut(&id).expect("it exists");
        let raft = server.raft.as_mut().expect("it runs");
        raft.step(now, input, &mut effects);
        self.checker.after(id, raft, effects.as_slice(), &self.disks)?;
        for effect in effects.drain() {
            let server = self.server(n);
            match effect {
                Effect::Persist { seq, hard_state, log } => {
                    server.written.apply(hard_state, log.as_ref());
                    server.pending.push_back((seq, hard_state, log));
                }
                Effect::Send { to, message } => {
                    self.send(Envelope { from: id, to, group: GroupId::new(1), body: Body::Raft(message) })?;
                }
                Effect::Replicate(order) => server.orders.push_back(order),
                Effect::Apply { through } => server.apply = through,
                Effect::TakeSnapshot => server.wants_snapshot = true,
                Effect::SendSnapshot(order) => self.send_snapshot(n, &order)?,
                Effect::InstallSnapshot(meta) => server.to_install = Some(meta),
                Effect::DropSnapshot { .. }
                | Effect::Proposed { .. }
                | Effect::MembershipChange { .. }
                | Effect::Transfer { .. }
                | Effect::ReadReady { .. }
                | Effect::ReadRefused { .. }
                | Effect::RoleChanged { .. }
                | Effect::Halt { .. } => {}
            }
        }
        Ok(())
    }

    pub(super) fn send(&mut self, envelope: Envelope) -> Verdict {
        self.checker.check_sent_message(&envelope, &self.disks)?;
        if !self.cut.contains(&envelope.from) && !self.cut.contains(&envelope.to) {
            self.network.push_back(envelope);
        }
        Ok(())
    }

    /// Lets a server send the entries that its core has ordered, sync its disk (unless it is stuck), and run its state
    /// machine.
    pub(super) fn run_pending_work(&mut self, n: u64) -> Verdict {
        while let Some(order) = self.server(n).orders.pop_front() {
            self.replicate(n, &order)?;
        }
        if !self.held.contains(&node(n)) {
            self.sync(n, usize::MAX)?;
        }
        self.run_machine(n)?;
        self.work_on_snapshots(n)
    }

    fn replicate(&mut self, n: u64, order: &SendEntriesOrder) -> Verdict {
        let log = &self.servers[&node(n)].written;
        let holds = |at: LogPosition| log.position_at(at.index) == Some(at);
        if !holds(order.prev) || !holds(order.through) {
            return Ok(());
        }
        let entries: Entries = log.range(order.prev.index, order.through.index).cloned().collect::<Vec<_>>().into();
        let SendEntriesOrder { peer, term, prev, commit, round, .. } = *order;
        let message =
            Message::AppendEntries(AppendEntries { term, prev, entries, commit, round, rest: false, repair: None });
        self.send(Envelope { from: node(n), to: peer, group: GroupId::new(1), body: Body::Raft(message) })
    }

    fn sync_without_confirming(&mut self, n: u64, count: usize) -> Option<WriteSeq> {
        let mut last = None;
        for _ in 0..count {
            let Some((seq, hard_state, log)) = self.server(n).pending.pop_front() else { break };
            self.disk(n).apply(hard_state, log.as_ref());
            last = Some(seq);
        }
        last
    }

    pub(super) fn sync(&mut self, n: u64, count: usize) -> Verdict {
        let Some(seq) = self.sync_without_confirming(n, count) else { return Ok(()) };
        self.check_disk(n)?;
        self.step(n, Input::Persisted(seq))
    }

    fn run_machine(&mut self, n: u64) -> Verdict {
        let server = &self.servers[&node(n)];
        let applied = server.applied;
        let through = server.apply;
        if server.raft.is_none() || through <= applied {
            return Ok(());
        }
        let entries: Vec<Entry> = server.written.range(applied, through).cloned().collect();
        for Entry { position, payload } in entries {
            if let Payload::Command(command) = payload
                && !self.skips_commands
            {
                self.checker.applied(node(n), position, payload_hash(&command), position.index.get())?;
            }
        }
        self.server(n).applied = through;
        self.step(n, Input::Applied(through))
    }

    pub(super) fn deliver(&mut self, envelope: Envelope) -> Verdict {
        let Body::Raft(message) = envelope.body else { return Ok(()) };
        if self.servers[&envelope.to].raft.is_none() {
            return Ok(());
        }
        self.step(envelope.to.get(), Input::Received { from: envelope.from, message })?;
        self.run_pending_work(envelope.to.get())
    }

    /// Delivers all messages in order until none is left.
    pub(super) fn deliver_all(&mut self) -> Verdict {
        while let Some(envelope) = self.network.pop_front() {
            self.deliver(envelope)?;
        }
        Ok(())
    }

    /// Advances the time to the next deadline of a server.
    pub(super) fn fire_deadline(&mut self, n: u64) -> Verdict {
        self.now = self.now.max(self.raft(n).next_deadline());
        self.step(n, Input::Deadline)?;
        self.run_pending_work(n)
    }

    /// Handles the next deadline of a server, and delivers all messages. The checker must accept that.
    pub(super) fn tick(&mut self, n: u64) {
        self.fire_deadline(n).and_then(|()| self.deliver_all()).expect("a sound step");
    }

    /// Proposes commands, and delivers all messages. The checker must accept that.
    pub(super) fn write(&mut self, n: u64, commands: &[&str]) {
        self.propose(n, commands).and_then(|()| self.deliver_all()).expect("a sound step");
    }

    /// Shows the checker the disk of a server.
    pub(super) fn check_disk(&mut self, n: u64) -> Verdict {
        self.checker.durable_changed(node(n), &self.disks[&node(n)])
    }

    pub(super) fn advance_time(&mut self, micros: u64) {
        self.now = self.now.after(Duration::from_micros(micros));
    }

    /// Makes a server the leader while all servers can communicate.
    pub(super) fn elect(&mut self, n: u64) {
        while self.raft(n).role() != Role::Leader {
            self.tick(n);
        }
    }

    /// Returns the last write that this server has ordered.
    pub(super) fn last_write_seq(&self, n: u64) -> WriteSeq {
        self.servers[&node(n)].pending.back().expect("something is pending").0
    }

    pub(super) fn next_id(&mut self) -> u64 {
        self.next_id += 1;
        self.next_id
    }

    /// Gives a server a request with a new id, and lets it work.
    pub(super) fn request(&mut self, n: u64, input: impl FnOnce(u64) -> Input) -> Verdict {
        let id = self.next_id();
        self.step(n, input(id))?;
        self.run_pending_work(n)
    }

    pub(super) fn propose(&mut self, n: u64, commands: &[&str]) -> Verdict {
        let commands = commands.iter().map(|command| Bytes::copy_from_slice(command.as_bytes())).collect();
        self.request(n, |id| Input::Propose { id: ProposalId(id), commands })
    }

    pub(super) fn read(&mut self, n: u64) -> Verdict {
        self.request(n, |id| Input::Read { id: ReadId(id), kind: ReadKind::AskAll })
    }

    pub(super) fn read_by_lease(&mut self, n: u64) -> Verdict {
        self.request(n, |id| Input::Read { id: ReadId(id), kind: ReadKind::ByLease })
    }

    pub(super) fn change_members(&mut self, n: u64, voters: &[u64], learners: &[u64]) -> Verdict {
        let membership = DesiredMembership {
            voters: voters.iter().copied().map(node).collect(),
            learners: learners.iter().copied().map(node).collect(),
            addresses: voters.iter().chain(learners).map(|n| (node(*n), format!("n{n}"))).collect(),
            ..DesiredMembership::default()
        };
        self.request(n, |id| Input::ChangeMembership { id: ProposalId(id), membership })
    }

    pub(super) fn transfer(&mut self, n: u64, to: u64) -> Verdict {
        self.request(n, |id| Input::TransferLeadership { id: ProposalId(id), to: Some(node(to)) })
    }
}
