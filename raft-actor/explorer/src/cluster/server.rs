//! One server: the production core, a clock of its own, and a disk whose syncs complete at any later moment.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Duration;

use bytes::Bytes;
use raft_actor_core::{
    ChangeOrigin, Configuration, DamageId, DesiredMembership, DirectoryId, DiskSpace, Effect, Effects, IdentityInput,
    Input, InstallSnapshot, Introduction, IntroductionRules, LeaderInput, LogIndex, LogPosition, LogWrite, Message,
    NodeId, ProposalId, Raft, ReadId, ReadKind, SendEntriesOrder, SenderObjection, Settings, SnapshotInput,
    SnapshotMeta, StartState, Time, WriteSeq,
};
use raft_actor_spec::refinement::{Observation, StepTranslator};
use raft_actor_spec::rules::Action;

use super::bounds::{Bounds, Budget, WIPED};
use super::disk::{Disk, Write};
use super::story::Story;
use crate::search::{self, Violation};

/// The election timeout. Its range is empty, so the search alone decides which server times out.
pub(crate) const TIMEOUT: Duration = Duration::from_millis(SETTINGS.election_timeout_ms_min);
/// The time at which a core starts.
pub(crate) const START: Time = Time::from_millis(10_000);
pub(super) const SETTINGS: Settings = Settings {
    election_timeout_ms_min: 1_000,
    election_timeout_ms_max: 1_000,
    heartbeat_ms: 500,
    storage_stall_ms_max: Some(1 << 40),
    // Each message carries one entry, so that a follower can get any prefix of them.
    append_batch_bytes_max: 1,
    log_tail_entries: 0,
    ..Settings::DEFAULT
};

/// Returns the id of the server at a place, which counts from 0.
pub(crate) fn node(place: usize) -> NodeId {
    NodeId::new(place as u64 + 1)
}

pub(super) fn place(node: NodeId) -> usize {
    node.get() as usize - 1
}

/// Some servers, one bit for each place.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) struct NodeSet(u8);

impl NodeSet {
    pub(crate) const fn of(ids: &[u64]) -> Self {
        match ids {
            [] => Self(0),
            [id, others @ ..] => Self(1 << (*id - 1) | Self::of(others).0),
        }
    }

    pub(super) fn contains(self, place: usize) -> bool {
        self.0 >> place & 1 == 1
    }

    pub(crate) fn nodes(self) -> impl Iterator<Item = NodeId> {
        (0..8).filter(move |place| self.contains(*place)).map(node)
    }
}

/// A message on its way.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(crate) struct Packet {
    pub(crate) from: NodeId,
    pub(crate) to: NodeId,
    /// Whether it travels on a connection with the disk that has replaced a wiped one. It arrives on no other.
    is_for_new_disk: bool,
    pub(crate) message: Message,
    /// This arrives before the message, if the receiver asks for it.
    introduction: Option<Introduction>,
}

/// Something that happens at one server.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) enum Event {
    /// The packet with this number arrives.
    Receive(u16),
    /// The clock moves to the core's next deadline.
    Deadline,
    /// The time between two heartbeats passes.
    Tick,
    /// An election timeout passes at a leader.
    LoseQuorum,
    /// An election timeout passes at a follower whose timer is late.
    MissLeader,
    /// This many of the oldest writes become durable, and the core is told.
    Sync(u8),
    /// This many of the oldest writes survive a crash, and the server starts again.
    Crash(u8),
    /// Like `Crash`, but the next write survives in part: its term and vote, and perhaps its removal of entries.
    Tear {
        kept: u8,
        truncates: bool,
    },
    /// The server starts again without its entries after an index. `nth` tells damages apart.
    Damage {
        through: u8,
        nth: u8,
    },
    /// The server starts again on a new disk. It joins the group, or creates it again by mistake.
    Wipe {
        founds_again: bool,
    },
    /// The server destroys the group, and rejoins it on the same disk.
    Rejoin,
    /// The server connects to the disk that has replaced a wiped one.
    MeetNewDisk,
    /// The server gets this one of the scope's local changes, such as a full disk.
    Local(u8),
    Propose,
    Read(u8),
    Transfer(u8),
    Change {
        voters: NodeSet,
        is_automatic: bool,
    },
    TakeSnapshot,
    /// The server's own snapshot becomes durable.
    StoreSnapshot,
    /// The leader's snapshot becomes durable, and is loaded.
    AdoptSnapshot,
}

impl Event {
    pub(crate) fn change(voters: NodeSet) -> Self {
        Self::Change { voters, is_automatic: false }
    }
}

/// What others can see of an event.
#[derive(Debug, Default, PartialEq)]
pub(super) struct Outcome {
    pub(super) sent: Vec<Packet>,
    pub(super) observed: Vec<Observation>,
    pub(super) witnesses: Vec<&'static str>,
}

#[derive(Clone)]
pub(super) struct Server {
    raft: Raft,
    now: Time,
    disk: Disk,
    unsynced: Vec<(WriteSeq, Write)>,
    /// The snapshots that the core has ordered to be taken and to be installed.
    taking: Option<SnapshotMeta>,
    installing: Option<SnapshotMeta>,
    /// Whether this server has the disk that has replaced a wiped one, or has connected to it.
    knows_new_disk: bool,
    translator: StepTranslator,
}

/// What an event needs besides the server.
pub(super) struct EventContext<'a> {
    pub(super) bounds: &'a Bounds,
    pub(super) story: Option<&'a mut Story>,
    pub(super) outcome: Outcome,
}

fn directory(place: usize, is_new: bool) -> DirectoryId {
    DirectoryId(node(place).get() * 10 + u64::from(is_new))
}

fn founders(bounds: &Bounds) -> Configuration {
    Configuration::of_voters(bounds.voters.nodes().map(|id| (id, "a")))
}

/// Runs steps of a core, and reports a panic as a violation.
pub(crate) fn catch_panic(run: impl FnOnce() -> Result<(), Violation>) -> Result<(), Violation> {
    catch_unwind(AssertUnwindSafe(run)).unwrap_or_else(|panic| {
        let text = panic.downcast_ref::<String>().map(String::as_str).or(panic.downcast_ref::<&str>().copied());
        Err(Violation { invariant: "panicked", what: text.unwrap_or_default().to_owned() })
    })
}

impl Server {
    pub(super) fn new(me: usize, context: &mut EventContext<'_>) -> Result<Self, Violation> {
        let first = context.bounds.voters.contains(me).then(|| founders(context.bounds));
        Self::start(node(me), Disk::new(directory(me, false), first), false, StepTranslator::default(), context)
    }

    fn start(
        id: NodeId,
        mut disk: Disk,
        knows_new_disk: bool,
        mut translator: StepTranslator,
        context: &mut EventContext<'_>,
    ) -> Result<Self, Violation> {
        let bounds = context.bounds;
        let now = START;
        let own = bounds.knows_disks.then_some(disk.directory);
        // This is a host with one group. `models::identities` has those with several.
        let mut rules = IntroductionRules::default();
        rules.trusts_founding = true;
        let raft = Raft::new(StartState { directory: own, ..disk.start_state(id) }).with_introductions(rules);
        translator.started(&raft, &mut context.outcome.observed);
        context.story.iter_mut().for_each(|story| story.started(&raft));
        let unsynced = Vec::new();
        let taking = None;
        let installing = None;
        let mut server = Self { raft, now, disk, unsynced, taking, installing, knows_new_disk, translator };
        server.step(Input::Identity(IdentityInput::Joined(bounds.knows_disks && server.disk.has_joined)), context)?;
        if bounds.checks_presence {
            server.step(Input::Leader(LeaderInput::CheckPresenceBeforePromotions), context)?;
        }
        for other in (0..bounds.servers).filter(|other| bounds.knows_disks && node(*other) != id) {
            let directory = directory(other, other == WIPED && knows_new_disk);
            server.step(Input::Identity(IdentityInput::Met { peer: node(other), directory }), context)?;
        }
        Ok(server)
    }

    pub(super) fn raft(&self) -> &Raft {
        &self.raft
    }

    pub(super) fn now(&self) -> Time {
        self.now
    }

    pub(super) fn stored_term(&self) -> raft_actor_core::Term {
        self.disk.hard_state.term
    }

    pub(super) fn unsynced_writes(&self) -> u8 {
        self.unsynced.len() as u8
    }

    pub(super) fn hears_leader(&self) -> bool {
        self.raft.hears_leader(self.now)
    }

    pub(super) fn knows_new_disk(&self) -> bool {
        self.knows_new_disk
    }

    pub(super) fn can_take_snapshot(&self) -> bool {
        let covered = self.raft.snapshot().map_or(LogIndex::ZERO, |snapshot| snapshot.position.index);
        self.raft.applied() > covered && self.taking.is_none() && self.raft.installing().is_none()
    }

    /// Returns the events that complete the work on snapshots that the core has ordered.
    pub(super) fn snapshot_events(&self) -> impl Iterator<Item = Event> + use<> {
        let store = self.taking.as_ref().map(|_| Event::StoreSnapshot);
        store.into_iter().chain(self.installing.as_ref().map(|_| Event::AdoptSnapshot))
    }

    /// Returns the crashes that leave a part of a write.
    pub(super) fn tears(&self) -> impl Iterator<Item = Event> {
        (0..).zip(&self.unsynced).flat_map(|(kept, (_, (hard_state, log)))| {
            let parts =
                [(false, hard_state.is_some() && log.is_some()), (true, matches!(log, Some(LogWrite::Replace(_))))];
            parts.into_iter().filter(|(_, exists)| *exists).map(move |(truncates, _)| Event::Tear { kept, truncates })
        })
    }

    /// Returns the indexes of all stored entries but the last.
    pub(super) fn stored_indexes(&self) -> impl Iterator<Item = u8> {
        self.disk.entries.iter().rev().skip(1).map(|entry| entry.position.index.get() as u8)
    }

    /// Returns a value that is equal for servers that behave alike.
    pub(super) fn key(&self) -> u128 {
        self.key_with_ages(TIMEOUT)
    }

    /// Like [`key`](Self::key), but times count as equal only from this age on.
    pub(super) fn key_with_ages(&self, age_max: Duration) -> u128 {
        let Self { raft, now: _, disk, unsynced, taking, installing, knows_new_disk, translator } = self;
        let writes: Vec<&Write> = unsynced.iter().map(|(_, write)| write).collect();
        search::fingerprint(&(raft.state_key(age_max), disk, writes, taking, installing, knows_new_disk, translator))
    }

    /// Lets an event happen. `packet` is the one that arrives, if any.
    pub(super) fn take(
        &mut self,
        event: Event,
        packet: Option<&Packet>,
        context: &mut EventContext<'_>,
    ) -> Result<(), Violation> {
        catch_panic(|| {
            self.take_unguarded(event, packet, context)?;
            while !context.bounds.has_slow_disks && !self.unsynced.is_empty() {
                self.take_unguarded(Event::Sync(self.unsynced_writes()), None, context)?;
            }
            Ok(())
        })
    }

    fn take_unguarded(
        &mut self,
        event: Event,
        packet: Option<&Packet>,
        context: &mut EventContext<'_>,
    ) -> Result<(), Violation> {
        let request = ProposalId(0);
        self.now = match event {
            Event::Deadline => self.now.max(self.raft.next_deadline()),
            Event::Tick => self.now.after(SETTINGS.heartbeat()),
            Event::LoseQuorum | Event::MissLeader => self.now.after(TIMEOUT),
            _ => self.now,
        };
        let input = match event {
            Event::Receive(_) => {
                let Packet { from, is_for_new_disk, message, introduction, .. } =
                    packet.expect("the caller has the packet").clone();
                if is_for_new_disk != self.is_connected_by_new_disk(from) {
                    return Ok(());
                }
                let asks = self.raft.objection_to_message(from, &message) == Some(SenderObjection::NeedsIntroduction);
                if let Some(theirs) = introduction.filter(|_| asks) {
                    self.step(
                        Input::Identity(IdentityInput::Introduced { from, introduction: Box::new(theirs) }),
                        context,
                    )?;
                }
                Input::Received { from, message }
            }
            Event::Deadline | Event::Tick | Event::LoseQuorum => Input::Deadline,
            Event::MissLeader => Input::Woken,
            Event::Sync(writes) => Input::Persisted(self.sync(writes)),
            Event::Crash(kept) => {
                self.sync(kept);
                return self.restart(context);
            }
            Event::Tear { kept, truncates } => {
                self.sync(kept);
                self.disk.write_torn(&self.unsynced[0].1, truncates);
                context.outcome.witnesses.push("a crash tears a write");
                return self.restart(context);
            }
            Event::Damage { through, nth } => {
                self.disk.entries.retain(|entry| entry.position.index.get() <= through.into());
                self.disk.hard_state.damage = Some(DamageId(nth.into()));
                return self.restart(context);
            }
            Event::Wipe { founds_again } => {
                self.disk = Disk::new(directory(WIPED, true), founds_again.then(|| founders(context.bounds)));
                self.knows_new_disk = true;
                self.translator = StepTranslator::default();
                context.outcome.observed.push(Observation::Wipe);
                return self.restart(context);
            }
            Event::Rejoin => return self.rejoin(context),
            Event::MeetNewDisk => {
                self.knows_new_disk = true;
                Input::Identity(IdentityInput::Met { peer: node(WIPED), directory: directory(WIPED, true) })
            }
            Event::Local(nth) => context.bounds.local_changes[usize::from(nth)].clone(),
            Event::Propose => Input::Propose { id: request, commands: vec![Bytes::from_static(b"x")].into() },
            Event::Read(nth) => Input::Read { id: ReadId(nth.into()), kind: ReadKind::AskAll },
            Event::Transfer(to) => Input::TransferLeadership { id: request, to: Some(node(to.into())) },
            Event::Change { voters, is_automatic } => {
                let origin = if is_automatic { ChangeOrigin::Automatic } else { ChangeOrigin::Operator };
                self.step(Input::Leader(LeaderInput::NextChangeOrigin(origin)), context)?;
                let membership = DesiredMembership::of_voters(voters.nodes());
                let membership = voters.nodes().fold(membership, |membership, id| membership.address(id, "a"));
                Input::ChangeMembership { id: request, membership }
            }
            Event::TakeSnapshot => Input::Snapshot(SnapshotInput::Requested),
            Event::StoreSnapshot => {
                let snapshot = self.taking.take().expect("a snapshot is being taken");
                self.disk.store_snapshot(&snapshot);
                Input::Snapshot(SnapshotInput::Taken(snapshot))
            }
            Event::AdoptSnapshot => {
                let snapshot = self.installing.take().expect("a snapshot is being installed");
                self.disk.store_snapshot(&snapshot);
                Input::Snapshot(SnapshotInput::Installed(snapshot.position))
            }
        };
        self.step(input, context)
    }

    fn is_connected_by_new_disk(&self, peer: NodeId) -> bool {
        self.knows_new_disk && [peer, self.raft.id()].contains(&node(WIPED))
    }

    /// Makes the oldest writes durable. Returns the number of the last of them.
    fn sync(&mut self, writes: u8) -> WriteSeq {
        let synced = self.unsynced.drain(..usize::from(writes)).inspect(|(_, write)| self.disk.write(write)).last();
        synced.map_or(WriteSeq::ZERO, |(seq, _)| seq)
    }

    /// To the specification, the new member is the old server, and is bound by all its votes and entries.
    fn rejoin(&mut self, context: &mut EventContext<'_>) -> Result<(), Violation> {
        self.disk.rejoin();
        context.outcome.observed.push(Observation::Act(Action::LoseEntries((0, 0))));
        self.restart(context)
    }

    fn restart(&mut self, context: &mut EventContext<'_>) -> Result<(), Violation> {
        if !self.unsynced.is_empty() {
            context.outcome.witnesses.push("a crash loses a write");
        }
        let translator = std::mem::take(&mut self.translator);
        *self = Self::start(self.raft.id(), self.disk.clone(), self.knows_new_disk, translator, context)?;
        Ok(())
    }

    /// Runs one step of the core, and carries out its effects.
    fn step(&mut self, input: Input, context: &mut EventContext<'_>) -> Result<(), Violation> {
        let before = context.story.is_some().then(|| (self.raft.clone(), input.clone()));
        let damage = self.raft.damage();
        let mut effects = Effects::new();
        self.translator.before(&input, &mut context.outcome.observed);
        self.raft.step(self.now, input, &mut effects);
        if let (Some(story), Some((raft, input))) = (&mut context.story, before) {
            story.stepped(&raft, &input, &self.raft, effects.as_slice());
        }
        if let [Effect::Halt { violation }] = effects.as_slice() {
            return Err(Violation { invariant: "halted", what: violation.clone() });
        }
        self.translator.after(&self.raft, effects.as_slice(), &mut context.outcome.observed);
        let repaired = damage.filter(|_| self.raft.damage().is_none());
        let repairs = ["a log is repaired", "a log is repaired for the second time"];
        context.outcome.witnesses.extend(repaired.map(|damage| repairs[usize::from(damage == DamageId(1))]));
        let mut applied = None;
        for effect in effects.drain() {
            context.outcome.witnesses.extend(self.witness(&effect, context.bounds));
            match effect {
                Effect::Persist { seq, hard_state, log } => self.unsynced.push((seq, (hard_state, log))),
                Effect::Send { to, message } => self.send(to, message, context),
                Effect::Replicate(order) => {
                    let message = self.append_entries(&order);
                    context.story.iter_mut().for_each(|story| story.sent(&self.raft, order.peer, &message));
                    self.send(order.peer, message, context);
                }
                Effect::SendSnapshot(order) => {
                    let snapshot = self.disk.snapshot.clone().expect("the core sends only a durable snapshot");
                    let install = InstallSnapshot { term: order.term, round: order.round, snapshot };
                    self.send(order.peer, Message::InstallSnapshot(install), context);
                }
                Effect::Apply { through } => applied = Some(through),
                Effect::TakeSnapshot => self.taking = Some(self.snapshot_of_applied()),
                Effect::InstallSnapshot(snapshot) => self.installing = Some(snapshot),
                _ => {}
            }
        }
        // Only snapshots depend on what the state machine has applied.
        let applied = applied.filter(|_| context.bounds.budget(Budget::Snapshots) > 0);
        applied.map_or(Ok(()), |through| self.step(Input::Applied(through), context))
    }

    fn witness(&self, effect: &Effect, bounds: &Bounds) -> Option<&'static str> {
        match effect {
            Effect::Persist { log: Some(LogWrite::Replace(_)), .. } => Some("an entry is overwritten"),
            Effect::Persist { log: Some(LogWrite::Reset { .. }), .. } => Some("a snapshot replaces a log"),
            Effect::Send { message: Message::TimeoutNow(_), .. } if !self.raft.can_apply() => {
                Some("a leader that cannot apply hands over")
            }
            Effect::Send { message: Message::AppendEntriesReply(_), .. }
                if self.raft.disk_space() == DiskSpace::Full =>
            {
                Some("a follower with a full disk answers")
            }
            Effect::ReadReady { .. } => Some("a read is answered"),
            Effect::ReadRefused { .. } => Some("a read is refused"),
            Effect::Transfer { outcome: raft_actor_core::TransferOutcome::Done { .. }, .. } => {
                Some("a transfer succeeds")
            }
            Effect::TakeSnapshot if self.raft.snapshot().is_some() => Some("a server takes a snapshot after another"),
            Effect::Apply { through } if *through >= self.raft.log().configured_at().index => {
                let configuration = self.raft.log().configuration();
                let wanted = bounds.changes.last()?;
                (configuration.is_settled() && wanted.nodes().eq(configuration.voters.iter().copied()))
                    .then_some("a change is complete")
            }
            _ => None,
        }
    }

    fn send(&self, to: NodeId, message: Message, context: &mut EventContext<'_>) {
        let is_for_new_disk = self.is_connected_by_new_disk(to);
        let is_needed = self.raft.is_introduction_needed() || self.raft.must_confirm_vote(&message);
        let introduction = is_needed.then(|| self.raft.introduction(to)).flatten();
        context.outcome.sent.push(Packet { from: self.raft.id(), to, is_for_new_disk, message, introduction });
    }

    fn append_entries(&self, order: &SendEntriesOrder) -> Message {
        let mut written = self.disk.clone();
        self.unsynced.iter().for_each(|(_, write)| written.write(write));
        written.append_entries(order)
    }

    fn snapshot_of_applied(&self) -> SnapshotMeta {
        let log = self.raft.log();
        let applied = self.raft.applied();
        let at = |index| log.term_at(index).map(|term| LogPosition::new(term, index));
        let (index, configuration) = log.configurations(LogIndex::ZERO, applied).last().expect("founders have one");
        let of_compacted = || self.raft.snapshot().expect("a snapshot covers compacted entries").configured_at;
        let position = at(applied).expect("applied entries are in the log");
        SnapshotMeta {
            position,
            configuration: configuration.clone(),
            configured_at: at(index).unwrap_or_else(of_compacted),
        }
    }
}
