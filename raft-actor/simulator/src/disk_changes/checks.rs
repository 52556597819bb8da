//! Checks the steps of all members against what the simulation knows: which disk holds which entries, and from which
//! tenant each log stems. It relies on nothing that hosts say about themselves.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use raft_actor::consensus::notation::TracedMemberState;
use raft_actor::consensus::{
    Configuration, DirectoryId, Effect, GroupId, Input, LogIndex, LogPosition, Message, NodeId, Raft, Role, Term, Time,
};
use raft_actor::envelope::{Body, Envelope};
use raft_actor::internal::observer::Observer;

use super::clients::Record;
use super::{ServerId, TenantId};
use crate::Violation;
use crate::trace::{DeliveryStage, Trace};

/// Number of events before a failure that its report shows.
const EVENTS_KEPT: usize = 100;

#[derive(Clone)]
pub(super) struct SharedChecks(Arc<Mutex<Checks>>);

pub(super) struct Checks {
    pub(super) now: Time,
    pub(super) trace: Trace,
    pub(super) violation: Option<Violation>,
    /// The node id of each server.
    pub(super) nodes: Vec<NodeId>,
    pub(super) disks: BTreeMap<DirectoryId, ServerId>,
    pub(super) histories: Vec<History>,
    pub(super) members: BTreeMap<(ServerId, GroupId), Member>,
    /// The group of the message that is being processed, and the tenant whose log its sender had.
    pub(super) arriving: Option<(GroupId, TenantId)>,
    /// Whether that message is a reply to AppendEntries.
    is_acknowledgement: bool,
    /// The server that has sent that message.
    pub(super) sender: Option<ServerId>,
    /// Set in a step that processes a reply from a disk without its node's vote: that node, and when it was last heard.
    uncounted: Option<(NodeId, Option<Time>)>,
    /// For each node, the server to which its last line in the trace belongs.
    traced: BTreeMap<NodeId, ServerId>,
    /// The state of the member that takes a step, and the end of its log.
    before: Option<(TracedMemberState, LogPosition)>,
    pub(super) steps: u64,
    pub(super) acked_writes: u64,
    pub(super) answered_reads: u64,
}

/// What has happened in the group of one tenant.
#[derive(Default)]
pub(super) struct History {
    /// The servers that the operator has chosen as the first members.
    pub(super) founders: BTreeMap<NodeId, ServerId>,
    /// The servers whose blank members have taken their first term from another tenant.
    pub(super) misled: BTreeSet<ServerId>,
    leaders: BTreeMap<Term, ServerId>,
    committed: BTreeMap<LogIndex, Term>,
    /// The last committed configuration.
    pub(super) configuration: Option<Configuration>,
    /// The highest index of each term that each server has ever had in its log.
    held: BTreeMap<(ServerId, Term), LogIndex>,
    /// The longest journal that a client has seen.
    pub(super) journal: Vec<Record>,
    /// The servers that have answered a linearizable read, and those that have acknowledged a write, since the faults ended.
    pub(super) served: [BTreeSet<ServerId>; 2],
}

impl History {
    /// Returns the index of the last committed entry.
    pub(super) fn commit(&self) -> LogIndex {
        self.committed.last_key_value().map_or(LogIndex::ZERO, |(index, _)| *index)
    }
}

/// A member after its last step.
#[derive(Debug, Default)]
pub(super) struct Member {
    /// The tenant for which the program has created the member.
    pub(super) created_for: TenantId,
    /// The tenant from which the log stems. `None` while it is empty.
    pub(super) tenant: Option<TenantId>,
    /// The tenant from which the last part of a snapshot came.
    pub(super) snapshot_from: Option<TenantId>,
    pub(super) leads: Option<Term>,
    pub(super) configured_at: LogPosition,
    pub(super) configuration: Configuration,
    pub(super) is_damaged: bool,
    pub(super) has_suffrage: bool,
}

impl Member {
    /// Returns whether this member has only a first entry, from another attempt to found the group than `configuration`. That
    /// happens if the founder which writes this entry is replaced meanwhile.
    pub(super) fn is_of_other_attempt(&self, configuration: &Configuration) -> bool {
        let names = self.configuration.founding().next().zip(configuration.founding().next());
        self.configured_at.index == LogIndex::new(1) && names.is_some_and(|(own, other)| own != other)
    }
}

impl SharedChecks {
    pub(super) fn new(is_traced: bool) -> Self {
        let mut trace = Trace::with_capacity(EVENTS_KEPT);
        if is_traced {
            trace.write_to(Box::new(std::io::stdout()));
        }
        let (violation, nodes, disks, histories, members, arriving, traced, before) = Default::default();
        Self(Arc::new(Mutex::new(Checks {
            now: Time::ZERO,
            trace,
            violation,
            nodes,
            disks,
            histories,
            members,
            arriving,
            is_acknowledgement: false,
            traced,
            before,
            sender: None,
            uncounted: None,
            steps: 0,
            acked_writes: 0,
            answered_reads: 0,
        })))
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, Checks> {
        // The panic of a node must not stop the checks of other nodes.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn observer(&self, server: ServerId) -> Arc<dyn Observer> {
        Arc::new(StepObserver(self.clone(), server))
    }
}

struct StepObserver(SharedChecks, ServerId);

impl Observer for StepObserver {
    fn before(&self, group: GroupId, raft: &Raft, input: &Input) {
        let checks = &mut *self.0.lock();
        let latest = raft.log().configuration();
        checks.before = Some((raft.into(), raft.log().last()));
        if let Input::Received { from, message: Message::AppendEntriesReply(_) } = *input
            && let Some((tenant, sender)) = checks.tenant_of(self.1, group).zip(checks.sender)
            && latest.is_voter(from)
            && checks.owner(tenant, latest, from) != Some(sender)
        {
            checks.uncounted = Some((from, last_contact(raft, from)));
        }
    }

    fn after(&self, group: GroupId, raft: &Raft, effects: &[Effect]) {
        self.0.lock().on_step(self.1, group, raft, effects);
    }
}

/// Returns when a leader has last counted a reply of this peer.
fn last_contact(raft: &Raft, peer: NodeId) -> Option<Time> {
    raft.peers().find(|(id, _)| *id == peer)?.1.last_contact
}

impl Checks {
    /// Records a violation, unless there was one before. `what` continues a sentence about the server.
    pub(super) fn flag(&mut self, invariant: &'static str, server: ServerId, what: String) {
        let node = self.nodes[server];
        let what = format!("n{node} on server {server} {what}");
        self.violation.get_or_insert(Violation { invariant, node: Some(node), what });
    }

    /// Assigns the next lines of the trace to this member.
    fn trace_member(&mut self, server: ServerId, group: GroupId) {
        let node = self.nodes[server];
        if self.traced.insert(node, server) != Some(server) {
            self.trace.set_group(GroupId::new(0));
            self.trace.note(self.now, Some(node), "now means server", server as u64);
        }
        self.trace.set_group(group);
    }

    pub(super) fn note(&mut self, server: ServerId, what: &'static str, number: u64) {
        self.trace_member(server, GroupId::new(0));
        self.trace.note(self.now, Some(self.nodes[server]), what, number);
    }

    /// Returns the tenant from which a member's log stems.
    pub(super) fn tenant_of(&self, server: ServerId, group: GroupId) -> Option<TenantId> {
        self.members.get(&(server, group))?.tenant
    }

    /// Returns the tenant to which a message belongs.
    pub(super) fn tenant_of_message(&self, server: ServerId, envelope: &Envelope) -> Option<TenantId> {
        if matches!(envelope.body, Body::Pulse(_)) { None } else { self.tenant_of(server, envelope.group) }
    }

    /// Returns whether the message reaches a member of another tenant.
    pub(super) fn on_arrival(&mut self, server: ServerId, envelope: &Envelope, tenant: Option<TenantId>) -> bool {
        if !matches!(envelope.body, Body::Pulse(_)) {
            self.trace_member(server, envelope.group);
            self.trace.record_message(self.now, DeliveryStage::Arrives, envelope);
        }
        let Some((member, tenant)) = self.members.get_mut(&(server, envelope.group)).zip(tenant) else { return false };
        self.arriving = Some((envelope.group, tenant));
        self.is_acknowledgement = matches!(envelope.body, Body::Raft(Message::AppendEntriesReply(_)));
        if matches!(envelope.body, Body::SnapshotChunk(_)) {
            member.snapshot_from = Some(tenant);
        }
        member.tenant.is_some_and(|own| own != tenant)
    }

    /// Returns the server that owns the seat of a voter.
    pub(super) fn owner(&self, tenant: TenantId, configuration: &Configuration, voter: NodeId) -> Option<ServerId> {
        match configuration.directories.get(&voter) {
            Some(disk) => self.disks.get(disk).copied(),
            None => self.histories[tenant].founders.get(&voter).copied(),
        }
    }

    /// Returns whether the servers that `count` own a majority of the seats.
    pub(super) fn is_majority(&self, tenant: TenantId, of: &Configuration, count: impl Fn(ServerId) -> bool) -> bool {
        let counts = |voter: &&NodeId| self.owner(tenant, of, **voter).is_some_and(&count);
        of.voter_sets().all(|voters| 2 * voters.iter().filter(counts).count() > voters.len())
    }

    fn on_step(&mut self, server: ServerId, group: GroupId, raft: &Raft, effects: &[Effect]) {
        let Some((before, last_before)) = self.before.take() else { return };
        let after = TracedMemberState::from(raft);
        let log = raft.log();
        self.steps += 1;
        if !effects.is_empty() {
            self.trace_member(server, group);
            self.trace.step(self.now, before, after, effects);
        }
        if let Some((voter, _)) = self.uncounted.take().filter(|(voter, heard)| last_contact(raft, *voter) > *heard) {
            let owner = if log.configuration().directories.contains_key(&voter) { "recorded" } else { "first" };
            let what = format!("counts a reply in group {group} that is not from the {owner} disk of n{voter}");
            self.flag("only_the_voters_disk_counts", server, what);
        }
        // The answer of a former tenant's member may be the last that a founder has waited for. The first entry that it then writes is its
        // own, as the voters in it show.
        let has_founded = last_before.index == LogIndex::ZERO && log.last().index == LogIndex::new(1);
        let may_have_sent = |tenant: &TenantId| {
            !has_founded || log.configuration().voters.iter().eq(self.histories[*tenant].founders.keys())
        };
        let sender = self.arriving.filter(|(of, _)| *of == group).map(|(_, tenant)| tenant).filter(may_have_sent);
        let Some(member) = self.members.get_mut(&(server, group)) else { return };
        if before.term == Term::ZERO && after.term > Term::ZERO && sender.is_some_and(|of| of != member.created_for) {
            self.histories[member.created_for].misled.insert(server);
        }
        // A founding by a majority writes a first entry that names only nodes. If another tenant began with the same entry, this log
        // is also the beginning of that tenant's, and the program has made the same calls as after a lost disk. The first leader decides.
        if let Some(other) =
            sender.filter(|of| *of != member.created_for && before.term == Term::new(1) && raft.leader().is_some())
            && member.configuration.directories.is_empty()
            && member.configuration.voters.iter().eq(self.histories[other].founders.keys())
        {
            self.histories[member.created_for].misled.insert(server);
            member.tenant = Some(other);
        }
        let source = if log.base().index > LogIndex::ZERO { member.snapshot_from } else { sender };
        member.tenant =
            (log.last().index > LogIndex::ZERO).then(|| member.tenant.or(source).unwrap_or(member.created_for));
        member.leads = (after.role == Role::Leader).then_some(after.term);
        member.is_damaged = raft.damage().is_some();
        member.has_suffrage = raft.has_suffrage();
        if std::mem::replace(&mut member.configured_at, log.configured_at()) != log.configured_at() {
            member.configuration = log.configuration().clone();
        }
        let Some(tenant) = member.tenant else { return };

        let history = &mut self.histories[tenant];
        let held = history.held.entry((server, log.last().term)).or_default();
        *held = log.last().index.max(*held);
        if after.role == Role::Leader && *history.leaders.entry(after.term).or_insert(server) != server {
            self.flag(
                "one_leader_per_term",
                server,
                format!("is the second leader of term {} in group {group}", after.term),
            );
        }
        // Once the wait for absent voters has run out, a leader promotes in its next step, whatever message causes that step.
        let promotes_by_itself = (before.role, after.role) == (Role::Leader, Role::Leader)
            && !self.is_acknowledgement
            && log.configuration().is_joint()
            && log.configured_at().index == last_before.index.next();
        let has_advanced = (log.last() != last_before && !promotes_by_itself) || after.commit != before.commit;
        if let Some(other) = sender.filter(|other| *other != tenant && has_advanced) {
            let what =
                format!("has the log of tenant {tenant} in group {group}, and a message of tenant {other} advances it");
            self.flag("foundings_stay_apart", server, what);
        }
        if after.commit > before.commit {
            self.on_commit((server, group), tenant, raft, before.commit);
        }
    }

    fn on_commit(&mut self, (server, group): (ServerId, GroupId), tenant: TenantId, raft: &Raft, before: LogIndex) {
        let log = raft.log();
        let commit = raft.commit();
        let known = self.histories[tenant].commit();
        for index in (before.next().get()..=commit.get()).map(LogIndex::new) {
            if let Some(term) = log.term_at(index)
                && *self.histories[tenant].committed.entry(index).or_insert(term) != term
            {
                self.flag("committed_entries_stay", server, format!("commits another entry {index} in group {group}"));
            }
        }
        let Some(term) = log.term_at(commit) else { return };
        if commit <= known {
            return;
        }
        let holds = |holder| self.histories[tenant].held.get(&(holder, term)).is_some_and(|last| *last >= commit);
        if !log.configurations_from(commit).any(|configuration| self.is_majority(tenant, configuration, holds)) {
            let what =
                format!("commits entry {commit} in group {group}, which no majority of the voters' disks has had");
            self.flag("commit_needs_the_voters_disks", server, what);
        }
        for (index, next) in log.configurations(known.next(), commit) {
            let Some(last) = self.histories[tenant].configuration.replace(next.clone()) else { continue };
            let has_moved = |voter: &&NodeId| self.owner(tenant, &last, **voter) != self.owner(tenant, next, **voter);
            if let Some(voter) = last.voters.iter().filter(|voter| next.is_voter(**voter)).find(has_moved) {
                let what =
                    format!("commits entry {index} in group {group}, which gives the seat of n{voter} to another disk");
                self.flag("seat_keeps_its_disk", server, what);
            }
        }
    }
}
