//! Several members with a common network and clock.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use raft_actor_core::notation::{self, TracedMemberState};
use raft_actor_core::{
    DesiredMembership, Effect, Entry, IdentityInput, Input, LogIndex, LogPosition, MembershipRefusal, Message, NodeId,
    PeerState, ProposalId, ProposalOutcome, Raft, ReadId, ReadKind, Role, SnapshotInput, Status, Term, Time,
    TransferOutcome,
};

use super::checker::membership::configurations;
use super::checker::{Checker, Members, Verdict};
use super::disk::Disk;
use super::member::Member;
use super::network::{Network, Packet};
use super::state_machine::MachineTaskResult;
use super::{membership, node};

mod snapshots;

/// Maximum number of steps in one operation. No test needs that many, so reaching it means an endless loop.
const STEPS_MAX: usize = 20_000;

/// The result of a read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ReadOutcome {
    /// The read may be served once this index is applied.
    Ready(LogIndex),
    /// The read was refused.
    Refused,
}

/// A cluster. Every step of a member is checked and traced.
pub struct Cluster {
    /// The current time.
    pub now: Time,
    /// The network with the messages in flight.
    pub network: Network,
    /// The safety checker, with everything that it has recorded about the cluster so far.
    pub checker: Checker,
    /// One line per event, oldest first.
    pub trace: Vec<String>,
    /// The messages that [`deliver_packet`](Self::deliver_packet) has delivered, oldest first.
    pub delivered: Vec<Packet>,
    /// The answers to proposals.
    pub proposals: BTreeMap<ProposalId, ProposalOutcome>,
    /// The answers to changes of the membership.
    pub changes: BTreeMap<ProposalId, Result<LogPosition, MembershipRefusal>>,
    /// The answers to transfers of leadership.
    pub transfers: BTreeMap<ProposalId, TransferOutcome>,
    /// The answers to reads.
    pub reads: BTreeMap<ReadId, ReadOutcome>,
    /// A text that is printed when a check fails.
    pub label: String,
    members: Members,
    next_id: u64,
}

impl Cluster {
    /// Starts the servers 1 to `count` with empty logs.
    pub fn of(count: u64) -> Self {
        super::ClusterSetup::of(count).start()
    }

    /// Starts the servers 1 to `count` with empty logs, and elects server 1.
    pub fn led_by_1(count: u64) -> Self {
        super::ClusterSetup::of(count).start_led_by_1()
    }

    /// Starts a test cluster of the given members.
    pub fn start(members: Members) -> Self {
        let mut cluster = Self {
            now: Time::ZERO,
            network: Network::default(),
            checker: Checker::default(),
            trace: Vec::new(),
            delivered: Vec::new(),
            proposals: BTreeMap::new(),
            changes: BTreeMap::new(),
            transfers: BTreeMap::new(),
            reads: BTreeMap::new(),
            label: String::new(),
            members,
            next_id: 1,
        };
        for id in cluster.ids() {
            cluster.start_member(id);
        }
        cluster
    }

    // ---- inspecting the cluster ----

    /// Returns the ids of all members.
    pub fn ids(&self) -> Vec<NodeId> {
        self.members.keys().copied().collect()
    }

    /// Returns the ids of the running members.
    pub fn running_ids(&self) -> Vec<NodeId> {
        self.members.values().filter(|member| member.is_up()).map(|member| member.id).collect()
    }

    /// Returns a member with its simulated disk, state machine and snapshots.
    pub fn member(&self, n: u64) -> &Member {
        &self.members[&node(n)]
    }

    /// Returns a member with its simulated disk, state machine and snapshots, so that the test can change them.
    pub fn member_mut(&mut self, n: u64) -> &mut Member {
        self.members.get_mut(&node(n)).expect("a member of this cluster")
    }

    pub fn raft(&self, n: u64) -> &Raft {
        self.member(n).core()
    }

    pub fn status(&self, n: u64) -> Status {
        self.member(n).status()
    }

    pub fn role(&self, n: u64) -> Role {
        self.member(n).role()
    }

    pub fn term(&self, n: u64) -> Term {
        self.member(n).term()
    }

    /// Returns the complete log of a member, durable or not. Compacted entries come from its snapshot.
    pub fn log(&self, n: u64) -> Vec<Entry> {
        self.member(n).history().iter().cloned().collect()
    }

    /// Returns the entries that the state machine of a member has applied.
    pub fn applied(&self, n: u64) -> &[Entry] {
        self.member(n).machine.entries()
    }

    /// Returns the index of the latest configuration in a member's log.
    pub fn configured_at(&self, n: u64) -> LogIndex {
        configurations(self.member(n)).last().map_or(LogIndex::ZERO, |(index, _)| *index)
    }

    /// Returns the running leader of the latest term, if any.
    pub fn leader(&self) -> Option<u64> {
        let leads = |member: &&Member| member.is_up() && member.role() == Role::Leader;
        self.members.values().filter(leads).max_by_key(|member| member.term()).map(|member| member.id.get())
    }

    /// Returns all running members that consider themselves leaders.
    pub fn leaders(&self) -> Vec<u64> {
        self.running_ids().into_iter().map(NodeId::get).filter(|n| self.role(*n) == Role::Leader).collect()
    }

    // ---- events at one member ----

    /// Passes one input to a member, and lets nothing else happen.
    pub fn step(&mut self, id: NodeId, input: Input) {
        let effects = self.members.get_mut(&id).expect("a member of this cluster").step(self.now, input);
        self.follow_step(id, effects);
    }

    /// Tells a member of a change at its own node, and lets it do the work that follows.
    pub fn change_locally(&mut self, n: u64, input: Input) {
        self.step(node(n), input);
        self.work(node(n));
    }

    fn follow_step(&mut self, id: NodeId, effects: Vec<Effect>) {
        let member = self.members.get_mut(&id).expect("a member of this cluster");
        let after = member.status();
        let waits = |peer: &NodeId| after.peers.get(peer).is_some_and(|peer| peer.state == PeerState::Snapshot);
        member.sending.retain(waits);
        if let Some(snapshot) = effects.iter().find_map(|effect| match effect {
            Effect::InstallSnapshot(snapshot) => Some(snapshot),
            _ => None,
        }) {
            member.snapshots.adopting = Some(self.checker.snapshot(snapshot));
        }
        let before = self.checker.last_state(id);
        let verdict = self.checker.check_step(&self.members, &after, &effects);
        self.record(&before, &TracedMemberState::from(&after), &effects);
        self.assert_ok(verdict);
        for effect in effects {
            match effect {
                Effect::Send { to, message } => self.enqueue(id, to, message),
                Effect::Proposed { id, outcome } => assert!(self.proposals.insert(id, outcome).is_none()),
                Effect::MembershipChange { id, outcome } => {
                    assert!(self.changes.insert(id, outcome).is_none(), "a request was answered twice");
                }
                Effect::Transfer { id, outcome } => {
                    assert!(self.transfers.insert(id, outcome).is_none(), "a request was answered twice");
                }
                Effect::ReadReady { id, index } => {
                    assert!(self.reads.insert(id, ReadOutcome::Ready(index)).is_none(), "a request was answered twice");
                }
                Effect::ReadRefused { id, .. } => {
                    assert!(self.reads.insert(id, ReadOutcome::Refused).is_none(), "a request was answered twice");
                }
                Effect::Persist { .. }
                | Effect::TakeSnapshot
                | Effect::SendSnapshot(_)
                | Effect::InstallSnapshot(_)
                | Effect::DropSnapshot { .. }
                | Effect::Replicate(_)
                | Effect::Apply { .. }
                | Effect::RoleChanged { .. }
                | Effect::Halt { .. } => {}
            }
        }
    }

    fn record(&mut self, before: &TracedMemberState, after: &TracedMemberState, effects: &[Effect]) {
        let mut commit = (after.commit != before.commit).then(|| notation::commit(after, before.commit));
        for effect in effects {
            if matches!(effect, Effect::Apply { .. }) {
                self.trace.extend(commit.take());
            }
            let mut line = notation::effect(before, after, effect);
            if let (Some(line), Effect::Send { to, .. }) = (&mut line, effect)
                && !self.network.is_link_up(after.id, *to)
            {
                *line = line.replacen(" -> ", " -x ", 1);
            }
            self.trace.extend(line);
        }
        self.trace.extend(commit);
    }

    fn enqueue(&mut self, from: NodeId, to: NodeId, message: Message) {
        assert_ne!(from, to, "a member sends a message to itself");
        self.network.send(Packet { from, to, message });
    }

    /// Passes one input to a member. Then runs its simulated disk, its state machine and its orders to send entries,
    /// except for what the test holds back.
    pub fn input(&mut self, id: NodeId, input: Input) {
        self.step(id, input);
        self.work(id);
    }

    /// Runs a member's simulated disk, its state machine and its orders to send entries, until only work is left that
    /// the test holds back.
    pub fn work(&mut self, id: NodeId) {
        for _ in 0..STEPS_MAX {
            let member = &self.members[&id];
            if !member.is_up() {
                return;
            }
            if !member.orders.is_empty() && !member.streams_held {
                self.run_replication_order(id);
            } else if !member.snapshot_orders.is_empty() && !member.streams_held {
                self.run_snapshot_order(id);
            } else if !member.failed.is_empty() {
                self.report_snapshot_failure(id);
            } else if member.snapshots.saving.is_some() && !member.snapshots.held {
                self.store_snapshot(id);
            } else if member.snapshots.adopting.is_some() && !member.snapshots.held {
                self.adopt_snapshot(id);
            } else if member.disk.pending() > 0 && !member.disk.held {
                self.sync(id, usize::MAX);
            } else if member.machine.has_work() && !member.machine.held {
                self.run_machine(id);
            } else {
                return;
            }
        }
        self.assert_ok(Err(format!("n{id} never stops working")));
    }

    /// Carries out a member's oldest order to send entries to a peer.
    pub fn run_replication_order(&mut self, id: NodeId) {
        let member = self.members.get_mut(&id).expect("a member of this cluster");
        match member.run_replication_order() {
            None => {}
            Some(Err(order)) => self.trace.push(notation::dropped_order(id, &order)),
            Some(Ok((to, message))) => {
                let verdict = self.checker.message_sent(&self.members, id, to, &message);
                self.assert_ok(verdict);
                let term = self.members[&id].term();
                let arrow = if self.network.is_link_up(id, to) { "->" } else { "-x" };
                let what = notation::message(message.term(), &message);
                self.trace.push(format!("n{id}@{term} {arrow} n{to} {what}"));
                self.enqueue(id, to, message);
            }
        }
    }

    /// Makes the oldest `count` writes durable and confirms them.
    pub fn sync(&mut self, id: NodeId, count: usize) {
        if let Some(seq) = self.disk(id).sync(count) {
            if self.members[&id].disk.held {
                self.trace.push(format!("n{id} has durable {seq}"));
            }
            self.step(id, Input::Persisted(seq));
        }
    }

    /// Lets a member's simulated state machine carry out the oldest task that is queued for it.
    pub fn run_machine(&mut self, id: NodeId) {
        let member = self.members.get_mut(&id).expect("a member of this cluster");
        match member.run_machine() {
            None => {}
            Some(MachineTaskResult::Applied(entries)) => {
                let last = entries.last().expect("an order applies something").position.index;
                self.trace.push(notation::applied(id, &entries));
                let verdict = self.checker.check_applied(id, &entries);
                self.assert_ok(verdict);
                self.step(id, Input::Applied(last));
            }
            Some(MachineTaskResult::Frozen(snapshot)) => {
                member.snapshots.saving = Some(snapshot.clone());
                let verdict = self.checker.check_new_snapshot(id, &snapshot);
                self.assert_ok(verdict);
            }
            Some(MachineTaskResult::Loaded(snapshot)) => {
                let position = snapshot.meta.position;
                self.trace.push(format!("n{id} loads the snapshot through {position}"));
                let verdict = self.checker.check_loaded_snapshot(id, &snapshot);
                self.assert_ok(verdict);
                self.step(id, Input::Snapshot(SnapshotInput::Installed(position)));
            }
        }
    }

    pub fn disk(&mut self, id: NodeId) -> &mut Disk {
        &mut self.members.get_mut(&id).expect("a member of this cluster").disk
    }

    pub fn propose_all(&mut self, n: u64, commands: &[&str]) -> ProposalId {
        let id = self.new_proposal_id();
        let commands = commands.iter().map(|command| Bytes::copy_from_slice(command.as_bytes())).collect();
        self.input(node(n), Input::Propose { id, commands });
        id
    }

    pub fn propose(&mut self, n: u64, command: &str) -> ProposalId {
        self.propose_all(n, &[command])
    }

    /// Asks a member to change the membership to these voters and learners. Their names are their addresses.
    pub fn change_membership(&mut self, n: u64, voters: &[u64], learners: &[u64]) -> ProposalId {
        let id = self.new_proposal_id();
        self.input(node(n), Input::ChangeMembership { id, membership: membership(voters, learners) });
        id
    }

    /// Asks for a membership change that must be refused, and returns the reason.
    pub fn membership_refusal(&mut self, n: u64, voters: &[u64], learners: &[u64]) -> MembershipRefusal {
        let id = self.change_membership(n, voters, learners);
        self.changes[&id].expect_err("the change was expected to be refused")
    }

    /// Asks a member to hand over its leadership.
    pub fn transfer(&mut self, n: u64, to: Option<u64>) -> ProposalId {
        let id = self.new_transfer_id(n);
        self.input(node(n), Input::TransferLeadership { id, to: to.map(node) });
        id
    }

    /// Returns a new id for a leadership transfer, which the test requests from `n` next.
    pub fn new_transfer_id(&mut self, n: u64) -> ProposalId {
        let id = self.new_proposal_id();
        self.checker.on_transfer_start(id, node(n));
        id
    }

    /// Asks for a linearizable read.
    pub fn read(&mut self, n: u64) -> ReadId {
        let id = self.new_read_id();
        self.input(node(n), Input::Read { id, kind: ReadKind::AskAll });
        id
    }

    /// Asks for a linearizable read that may use the lease.
    pub fn read_by_lease(&mut self, n: u64) -> ReadId {
        let id = self.new_lease_read_id();
        self.input(node(n), Input::Read { id, kind: ReadKind::ByLease });
        id
    }

    /// Returns a new id for a proposal.
    pub fn new_proposal_id(&mut self) -> ProposalId {
        ProposalId(self.allocate_id())
    }

    /// Returns a new id for a read that begins now: it must see all entries that are committed.
    pub fn new_read_id(&mut self) -> ReadId {
        let id = ReadId(self.allocate_id());
        self.checker.on_read_start(id);
        id
    }

    /// Returns a new id for a read that may use the lease. A member must receive that read in the next step.
    pub fn new_lease_read_id(&mut self) -> ReadId {
        let id = ReadId(self.allocate_id());
        self.checker.on_lease_read_start(id);
        id
    }

    fn allocate_id(&mut self) -> u64 {
        let id = self.next_id;
        self.next_id += 1;
        id
    }

    /// Crashes a member. It loses all state that is not durable, and the messages that it was about to send.
    pub fn crash(&mut self, n: u64) {
        self.member_mut(n).crash();
        self.checker.record_crash(node(n));
        // The crashed member's connections break, so snapshots that are being sent to it are lost.
        for id in self.ids() {
            self.on_snapshot_lost(id, node(n));
        }
    }

    /// Damages the disk of a crashed member: its log loses the durable entries after `through`.
    pub fn damage(&mut self, n: u64, through: u64) {
        assert!(!self.member(n).is_up(), "n{n} must be down, because it reads its disk only when it starts");
        self.disk(node(n)).damage(LogIndex::new(through));
    }

    /// Damages the disk of a crashed member: its log loses the write that last replaced entries, and all later ones.
    pub fn lose_last_overwrite(&mut self, n: u64) {
        assert!(!self.member(n).is_up(), "n{n} must be down, because it reads its disk only when it starts");
        self.disk(node(n)).lose_last_overwrite();
    }

    /// Crashes a member if it is running, and gives it an empty disk. All messages in flight from and to it are lost.
    pub fn wipe(&mut self, n: u64) {
        if self.member(n).is_up() {
            self.crash(n);
        }
        self.network.take_matching(|packet| packet.from == node(n) || packet.to == node(n));
        self.member_mut(n).wipe();
    }

    /// Returns whether the disk of a member marks its log as damaged.
    pub fn is_damaged(&self, n: u64) -> bool {
        self.member(n).disk.durable().hard_state.damage.is_some()
    }

    /// Starts a crashed member from its disk.
    pub fn restart(&mut self, n: u64) {
        self.start_member(node(n));
        self.work(node(n));
    }

    fn start_member(&mut self, id: NodeId) {
        let now = self.now;
        let reset = self.members.get_mut(&id).expect("a member of this cluster").start(now);
        self.trace.extend(reset.map(|to| format!("n{id} resets its log to {to} before it starts")));
        let verdict = self.checker.check_start(&self.members[&id]);
        self.assert_ok(verdict);
    }

    // ---- delivering messages ----

    /// Delivers a packet, if its receiver is running.
    pub fn deliver_packet(&mut self, packet: Packet) {
        let Packet { from, to, message } = packet.clone();
        if self.members.get(&to).is_some_and(Member::is_up) {
            self.delivered.push(packet);
            self.announce_disk_id(from, to);
            self.answer_with_notice(to, from, &message);
            self.input(to, Input::Received { from, message });
        } else if let Message::InstallSnapshot(_) = message {
            self.on_snapshot_lost(from, to);
        }
    }

    /// Passes `n` a message that the test has written in the name of `from`.
    pub fn receive(&mut self, n: u64, from: u64, message: Message) {
        self.input(node(n), Input::Received { from: node(from), message });
    }

    /// Tells the receiver which disk the sender has, unless the receiver knows it already.
    fn announce_disk_id(&mut self, from: NodeId, to: NodeId) {
        let directory = self.members.get(&from).and_then(|member| member.directory);
        if let Some(directory) = directory
            && self.member_mut(to.get()).met.insert(from, directory) != Some(directory)
        {
            self.step(to, Input::Identity(IdentityInput::Met { peer: from, directory }));
        }
    }

    /// Delivers the messages that are in flight now, but not those that they cause. Returns their number.
    pub fn deliver_round(&mut self) -> usize {
        let packets = self.network.take_matching(|_| true);
        let count = packets.len();
        packets.into_iter().for_each(|packet| self.deliver_packet(packet));
        count
    }

    /// Delivers the messages in flight from one member to another. Returns their number.
    pub fn deliver(&mut self, from: u64, to: u64) -> usize {
        let packets = self.network.take_matching(|packet| packet.from == node(from) && packet.to == node(to));
        let count = packets.len();
        packets.into_iter().for_each(|packet| self.deliver_packet(packet));
        count
    }

    /// Delivers all messages in the order of sending, until none is in flight.
    pub fn settle(&mut self) {
        for _ in 0..STEPS_MAX {
            match self.network.in_flight.pop_front() {
                Some(packet) => self.deliver_packet(packet),
                None => return,
            }
        }
        self.assert_ok(Err("the cluster never stops sending messages".to_owned()));
    }

    /// Cuts a group off from all others.
    pub fn partition(&mut self, group: &[u64]) {
        for a in self.ids() {
            for b in self.ids() {
                if group.contains(&a.get()) != group.contains(&b.get()) {
                    self.network.cut(a, b);
                }
            }
        }
    }

    /// Cuts both directions of a link.
    pub fn cut_both_directions(&mut self, a: u64, b: u64) {
        self.network.cut(node(a), node(b));
        self.network.cut(node(b), node(a));
    }

    /// Restores all links.
    pub fn heal(&mut self) {
        self.network.heal();
    }

    // ---- advancing the clock ----

    /// Advances the clock to the deadline of a member, and tells only that member.
    pub fn deadline(&mut self, n: u64) {
        let deadline = self.member(n).next_deadline();
        assert_ne!(deadline, Time::NEVER, "n{n} has no deadline");
        self.now = self.now.max(deadline);
        self.input(node(n), Input::Deadline);
        let next = self.member(n).next_deadline();
        assert!(next > self.now, "n{n} handled its deadline, and the next one is not later");
    }

    /// Returns the member with the earliest deadline, and that deadline.
    pub fn earliest_deadline(&self) -> Option<(u64, Time)> {
        let up = self.members.values().filter(|member| member.is_up());
        up.map(|member| (member.id.get(), member.next_deadline())).min_by_key(|(_, deadline)| *deadline)
    }

    /// Advances the clock and handles the deadlines on the way in order. Messages are delivered at once or, without
    /// `deliver`, not at all.
    pub fn advance_time(&mut self, millis: u64, deliver: bool) {
        let end = self.now.after(Duration::from_millis(millis));
        if deliver {
            self.settle();
        }
        while let Some((n, deadline)) = self.earliest_deadline().filter(|(_, deadline)| *deadline <= end) {
            self.now = self.now.max(deadline);
            self.deadline(n);
            if deliver {
                self.settle();
            }
        }
        self.now = end;
    }

    /// Advances the clock and delivers messages.
    pub fn run(&mut self, millis: u64) {
        self.advance_time(millis, true);
    }

    /// Makes `n` the leader: its deadline passes, and all messages arrive.
    pub fn elect(&mut self, n: u64) {
        self.deadline(n);
        self.settle();
        assert_eq!(self.role(n), Role::Leader, "n{n} was expected to win its election:\n{}", self.trace.join("\n"));
    }

    // ---- reporting failed checks ----

    /// Panics with the last events if a check failed.
    pub fn assert_ok(&self, verdict: Verdict) {
        if let Err(broken) = verdict {
            let from = self.trace.len().saturating_sub(60);
            panic!("{broken}\n{}\nthe last events:\n{}", self.label, self.trace[from..].join("\n"));
        }
    }
}
