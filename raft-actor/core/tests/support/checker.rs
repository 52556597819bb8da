//! Checks the safety properties of Raft (Figure 3) and of durability from outside. It shares no code with the core.

use std::collections::{BTreeMap, BTreeSet};

use raft_actor_core::notation::TracedMemberState;
use raft_actor_core::{
    AppendOutcome, Effect, Entry, LogIndex, LogPosition, LogWrite, Message, NodeId, Payload, ReadId, RequestVote, Role,
    Status, Term,
};

use super::member::Member;
use super::snapshots::Snapshot;

pub type Members = BTreeMap<NodeId, Member>;

/// The result of a check: `Err` describes the violation.
pub type Verdict = Result<(), String>;

macro_rules! ensure {
    ($holds:expr, $($why:tt)+) => {
        if !$holds {
            return Err(format!($($why)+));
        }
    };
}

mod leases;
pub(super) mod membership;
mod snapshots;
mod transfer;

#[derive(Debug, Clone, Copy)]
struct CommittedEntry {
    position: LogPosition,
    /// The term in which the entry was committed. It can be later than the entry's own.
    in_term: Term,
}

/// A record of all that the checker has observed in a cluster.
#[derive(Debug, Default)]
pub struct Checker {
    leaders: BTreeMap<Term, NodeId>,
    votes: BTreeMap<(Term, NodeId), NodeId>,
    /// The last log position that each candidate claims in its requests for votes, by term.
    claims: BTreeMap<(Term, NodeId), LogPosition>,
    /// The voters that granted a pre-vote, by term and candidate.
    pre_votes: BTreeMap<(Term, NodeId), BTreeSet<NodeId>>,
    /// Every entry that was ever written, with the position of the entry before it.
    written: BTreeMap<LogPosition, (Payload, LogPosition)>,
    committed: Vec<CommittedEntry>,
    applied: Vec<Entry>,
    /// The last log position of each running member.
    ends: BTreeMap<NodeId, LogPosition>,
    reads: BTreeMap<ReadId, LogIndex>,
    running: BTreeMap<NodeId, Status>,
    /// Every snapshot that any state machine has made.
    snapshots: BTreeMap<LogPosition, Snapshot>,
    /// The last snapshot that was sent, by sender and receiver.
    sent_snapshots: BTreeMap<(NodeId, NodeId), LogPosition>,
    transfers: transfer::TransferRecords,
    leases: leases::LeaseReadRecords,
}

impl Checker {
    /// Returns the highest index that any member has ever known to be committed.
    pub fn committed(&self) -> LogIndex {
        self.committed.last().map_or(LogIndex::ZERO, |committed| committed.position.index)
    }

    fn committed_at(&self, index: LogIndex) -> Option<CommittedEntry> {
        usize::try_from(index.prev().get()).ok().and_then(|place| self.committed.get(place)).copied()
    }

    /// Returns all entries that any state machine has applied.
    pub fn applied(&self) -> &[Entry] {
        &self.applied
    }

    /// Returns the leader of every term that had one.
    pub fn leaders(&self) -> &BTreeMap<Term, NodeId> {
        &self.leaders
    }

    /// Checks a member that starts from its disk.
    pub fn check_start(&mut self, member: &Member) -> Verdict {
        let status = member.status();
        let durable = member.durable();
        ensure!(status.role != Role::Leader, "n{} starts as a leader (§5.2)", status.id);
        ensure!(status.term == member.disk.durable().hard_state.term, "n{} forgot its term", status.id);
        ensure!(status.last == durable.last(), "n{} forgot entries: it starts at {}", status.id, status.last);
        ensure!(status.applied == member.machine.applied(), "n{} starts with a wrong applied index", status.id);
        let all: Vec<Entry> = durable.iter().cloned().collect();
        self.check_log_matching(&all, LogPosition::ZERO)?;
        self.ends.insert(status.id, durable.last());
        self.running.insert(status.id, status);
        Ok(())
    }

    /// Records that a member crashed.
    pub fn record_crash(&mut self, id: NodeId) {
        self.running.remove(&id);
        self.forget_transfers(id);
    }

    /// Records a new read. It must see all entries that are committed now.
    pub fn on_read_start(&mut self, id: ReadId) {
        self.reads.insert(id, self.committed());
    }

    /// Returns the state of a running member after its last step.
    pub fn last_state(&self, id: NodeId) -> TracedMemberState {
        TracedMemberState::from(&self.running[&id])
    }

    /// Checks one step of a member.
    pub fn check_step(&mut self, members: &Members, after: &Status, effects: &[Effect]) -> Verdict {
        let before = self.running.insert(after.id, after.clone()).ok_or("a crashed member took a step")?;
        let by_lease = self.leases.take();
        self.check_monotonic_indexes(&members[&after.id], &before, after)?;
        if after.role == Role::Leader {
            self.check_leader(members, &before, after)?;
        }
        for effect in effects {
            self.check_effect(members, &before, after, effect)?;
            if matches!(effect, Effect::ReadReady { id, .. } if Some(*id) == by_lease) {
                self.check_lease_read(after)?;
            }
        }
        self.check_commit(members, &before, after)
    }

    /// Checks that a member's term and indexes never decrease, and that applied <= commit <= last index.
    fn check_monotonic_indexes(&self, member: &Member, before: &Status, after: &Status) -> Verdict {
        let id = after.id;
        ensure!(after.term >= before.term, "the term of n{id} decreases from {} to {}", before.term, after.term);
        ensure!(after.commit >= before.commit, "the commit index of n{id} decreases below {}", before.commit);
        ensure!(after.applied >= before.applied, "the applied index of n{id} decreases below {}", before.applied);
        ensure!(after.applied <= after.commit, "n{id} applied {} beyond commit {}", after.applied, after.commit);
        ensure!(after.commit <= after.last.index, "n{id} commits {} beyond its log {}", after.commit, after.last);
        let durable = member.history().position_at(after.durable);
        // Accept either of two versions of the durable log, because a snapshot that is stored but not installed yet may
        // replace uncommitted entries that the disk still holds.
        let is_on_disk = |position| member.durable().contains(position) || member.disk.durable().contains(position);
        let holds = durable.is_some_and(is_on_disk);
        ensure!(holds, "n{id} reports its log as durable up to {}, but it is not", after.durable);
        self.check_snapshot(member, before, after)
    }

    fn check_effect(&mut self, members: &Members, before: &Status, after: &Status, effect: &Effect) -> Verdict {
        let id = after.id;
        match effect {
            Effect::Persist { log: Some(write), .. } => {
                self.check_change(members, before, after, write)?;
                self.check_write(members, before, after, write)
            }
            Effect::Persist { log: None, .. } => Ok(()),
            Effect::Send { to, message } => self.message_sent(members, id, *to, message),
            Effect::Replicate(order) => {
                let log = members[&id].history();
                ensure!(order.through.index > order.prev.index, "n{id} orders the empty range after {}", order.prev);
                ensure!(log.contains(order.prev), "n{id} orders entries after {}, which it lacks", order.prev);
                ensure!(log.contains(order.through), "n{id} orders {} to be sent, which it lacks", order.through);
                ensure!(order.term == after.term, "n{id} orders entries in term {}", order.term);
                ensure!(order.commit <= after.commit, "n{id} announces commit {}", order.commit);
                Ok(())
            }
            Effect::Apply { through } => {
                ensure!(*through <= after.commit, "n{id} applies {through} beyond commit {}", after.commit);
                ensure!(
                    *through <= members[&id].durable().last().index,
                    "n{id} applies {through}, which is not durable on its disk"
                );
                Ok(())
            }
            Effect::ReadReady { id: read, index } => {
                let least = self.reads.remove(read).ok_or("a read was answered twice")?;
                ensure!(*index >= least, "read {} is served at {index}, {least} was committed before", read.0);
                Ok(())
            }
            Effect::ReadRefused { id: read, .. } => {
                self.reads.remove(read).ok_or("a read was answered twice")?;
                Ok(())
            }
            Effect::Transfer { id: transfer, .. } => self.check_transfer_end(*transfer),
            Effect::SendSnapshot(order) => self.check_snapshot_order(members, before, after, order),
            Effect::InstallSnapshot(snapshot) => self.check_installation(members, after, snapshot),
            Effect::TakeSnapshot
            | Effect::DropSnapshot { .. }
            | Effect::Proposed { .. }
            | Effect::MembershipChange { .. }
            | Effect::RoleChanged { .. }
            | Effect::Halt { .. } => Ok(()),
        }
    }

    /// Checks Leader Append-Only and Log Matching, and that no committed entry is removed.
    fn check_write(&mut self, members: &Members, before: &Status, after: &Status, write: &LogWrite) -> Verdict {
        let leads_on = before.role == Role::Leader && after.role == Role::Leader && before.term == after.term;
        let entries = match write {
            LogWrite::Append(entries) => {
                if leads_on {
                    self.check_no_appends_during_transfer(after.id, after.term)?;
                }
                entries
            }
            LogWrite::Replace(entries) => {
                ensure!(!leads_on, "leader n{} replaces entries of its own log", after.id);
                entries
            }
            LogWrite::Reset { to } => return self.check_reset(members, after, *to),
            LogWrite::Compact { through } => return self.check_compaction(members, after, *through),
        };
        let first = entries.first_index().ok_or("an empty write")?;
        let mut prev = self.ends[&after.id];
        while prev.index >= first {
            // A leader of a term before the one in which the entry was committed may still remove a copy of it. That
            // copy never counted towards the commit.
            let counts = |committed: CommittedEntry| committed.position == prev && after.term >= committed.in_term;
            let removed = self.committed_at(prev.index).is_some_and(counts);
            let kept = entries.iter().any(|entry| entry.position == prev);
            ensure!(!removed || kept, "n{}@{} removes the committed {prev}", after.id, after.term);
            prev = self.written.get(&prev).ok_or("a log holds an entry that no member wrote")?.1;
        }
        ensure!(prev.index.next() == first, "n{} writes {first} after {prev}", after.id);
        let all: Vec<Entry> = entries.iter().collect();
        self.ends.insert(after.id, entries.last_position().unwrap_or(prev));
        self.check_log_matching(&all, prev)
    }

    /// Checks Log Matching (§5.3): term and index identify one entry and, through the position before it, the whole log
    /// up to it.
    fn check_log_matching(&mut self, entries: &[Entry], mut prev: LogPosition) -> Verdict {
        for Entry { position, payload } in entries {
            let known = self.written.entry(*position).or_insert_with(|| (payload.clone(), prev));
            ensure!(known.0 == *payload, "two different entries at {position}: {:?} and {payload:?}", known.0);
            ensure!(known.1 == prev, "{position} follows {} in one log and {prev} in another", known.1);
            prev = *position;
        }
        Ok(())
    }

    /// Checks that a message promises only durable state, that a member votes once per term, and that an acknowledged
    /// match is true.
    pub fn message_sent(&mut self, members: &Members, from: NodeId, to: NodeId, message: &Message) -> Verdict {
        let sender = &members[&from];
        let durable = sender.disk.durable();
        let term = message.term();
        let spoken = match message {
            // A PreVote and a granted reply to it carry a term that no server has entered yet.
            Message::PreVote(_) => Term::ZERO,
            Message::PreVoteReply(reply) if reply.granted => Term::ZERO,
            Message::PreVoteReply(_)
            | Message::RequestVote(_)
            | Message::RequestVoteReply(_)
            | Message::AppendEntries(_)
            | Message::AppendEntriesReply(_)
            | Message::InstallSnapshot(_)
            | Message::TimeoutNow(_) => term,
        };
        let is_marked = durable.hard_state.damage.is_some();
        ensure!(durable.hard_state.term >= spoken, "n{from} sends {message:?}, but term {term} is not durable");
        match message {
            Message::RequestVote(request) => {
                self.claims.insert((term, from), request.last);
                self.check_campaign(from, request)?;
                self.check_term_increase_is_justified(from, request)?;
                self.vote(sender, term, from)
            }
            Message::TimeoutNow(_) => self.check_timeout_now(members, from, to, term),
            Message::RequestVoteReply(reply) if reply.granted => self.vote(sender, term, to),
            Message::AppendEntriesReply(reply) if is_marked && reply.damage.is_none() => {
                Err(format!("n{from} has lost entries, but acknowledges: {reply:?}"))
            }
            // With an empty log the damaged member cannot win. It only shows that it needs a leader.
            Message::PreVote(request) if is_marked && request.last == LogPosition::ZERO => Ok(()),
            Message::PreVote(_) if is_marked => Err(format!("n{from} has lost entries, but campaigns")),
            Message::AppendEntriesReply(reply) => match reply.outcome {
                AppendOutcome::Matched { durable: claimed } => self.check_acked_index(members, from, term, claimed),
                AppendOutcome::Conflict { .. } | AppendOutcome::Stale => Ok(()),
            },
            Message::AppendEntries(_) => {
                ensure!(self.leaders.get(&term) == Some(&from), "n{from} sends AppendEntries in term {term}");
                Ok(())
            }
            Message::InstallSnapshot(_) => Err(format!("n{from} sends InstallSnapshot, which no core does")),
            Message::PreVoteReply(reply) if reply.granted => {
                self.pre_votes.entry((term, to)).or_default().insert(from);
                Ok(())
            }
            Message::PreVote(_) | Message::PreVoteReply(_) | Message::RequestVoteReply(_) => Ok(()),
        }
    }

    /// Checks that a candidate increases the terms of other members only if it could win (dissertation 9.6), or if its
    /// leader told it to campaign.
    fn check_term_increase_is_justified(&self, candidate: NodeId, request: &RequestVote) -> Verdict {
        let granted = self.pre_votes.get(&(request.term, candidate));
        let would = |voter: &NodeId| *voter == candidate || granted.is_some_and(|granted| granted.contains(voter));
        let configuration = &self.running[&candidate].configuration;
        let could_win = configuration.voter_sets().all(|set| set.iter().filter(|id| would(id)).count() * 2 > set.len());
        let is_needed = request.leadership_transfer || could_win;
        ensure!(is_needed, "n{candidate} raises the term to {} with pre-votes of {granted:?}", request.term);
        Ok(())
    }

    fn vote(&mut self, voter: &Member, term: Term, candidate: NodeId) -> Verdict {
        let first = *self.votes.entry((term, voter.id)).or_insert(candidate);
        ensure!(first == candidate, "n{} votes for n{first} and for n{candidate} in term {term}", voter.id);
        let durable = voter.disk.durable().hard_state;
        let held = voter.disk.last_before_damage();
        let claim = self.claims.get(&(term, candidate)).copied();
        let is_up_to_date = candidate == voter.id || claim.is_some_and(|claim| claim >= held);
        ensure!(
            is_up_to_date,
            "n{} held {held} before it was damaged and votes for n{candidate} ({claim:?})",
            voter.id
        );
        let holds = durable.term > term || durable.vote == Some(candidate);
        ensure!(holds, "the vote of n{} for n{candidate} in term {term} left before it was durable", voter.id);
        Ok(())
    }

    /// Checks a follower's acknowledgement: its durable log equals the leader's up to the acknowledged index.
    fn check_acked_index(&self, members: &Members, from: NodeId, term: Term, claimed: LogIndex) -> Verdict {
        let here = members[&from].durable().position_at(claimed);
        ensure!(here.is_some(), "n{from} acknowledges {claimed}, but its disk does not hold it");
        let leader = self.leaders.get(&term).and_then(|id| members.get(id));
        if let Some(leader) = leader.filter(|leader| leader.is_up())
            && let Some(status) = self.running.get(&leader.id)
            && status.role == Role::Leader
            && status.term == term
        {
            let there = leader.history().position_at(claimed);
            ensure!(here == there, "n{from} acknowledges {claimed} with {here:?}, but the leader has {there:?}");
        }
        Ok(())
    }

    /// Checks Election Safety and Leader Completeness (§5.2, §5.4).
    fn check_leader(&mut self, members: &Members, before: &Status, after: &Status) -> Verdict {
        let id = after.id;
        let term = after.term;
        let first = *self.leaders.entry(term).or_insert(id);
        ensure!(first == id, "n{first} and n{id} both lead term {term}");
        self.check_leader_configuration(members, after)?;
        if before.role == Role::Leader && before.term == term {
            return Ok(());
        }
        self.check_elected(members, after)?;
        let log = members[&id].history();
        for committed in self.committed.iter().filter(|committed| committed.in_term < term) {
            ensure!(log.contains(committed.position), "leader n{id}@{term} lacks the committed {}", committed.position);
        }
        Ok(())
    }

    /// Checks that a committed entry is the same on all members, never changes, and is durable on a majority when it is
    /// committed.
    fn check_commit(&mut self, members: &Members, before: &Status, after: &Status) -> Verdict {
        if after.commit == before.commit {
            return Ok(());
        }
        let log = members[&after.id].history();
        let known = self.committed();
        for entry in log.range(before.commit, after.commit.min(known)) {
            let known = self.committed_at(entry.position.index).map(|committed| committed.position);
            ensure!(
                known == Some(entry.position),
                "n{} commits {}, but {known:?} is committed there",
                after.id,
                entry.position
            );
        }
        if after.commit <= known {
            return Ok(());
        }
        // A removed leader steps down in the same step that commits its removal.
        let led = before.role == Role::Leader && before.term == after.term;
        let leads = after.role == Role::Leader || led;
        ensure!(leads, "n{} is the first to commit {}, but does not lead", after.id, after.commit);
        let newest = log.position_at(after.commit).ok_or("a commit beyond the log")?;
        ensure!(newest.term == after.term, "n{}@{} commits {newest} by counting (§5.4.2)", after.id, after.term);
        // A step that commits may also append the next configuration, which is used only for later commits.
        let configuration = if led { &before.configuration } else { &after.configuration };
        for set in configuration.voter_sets() {
            // A copy on a damaged disk does not count, even if the entry was recovered.
            let is_whole = |m: &Member| m.disk.durable().hard_state.damage.is_none();
            let counts =
                |m: &Member| (is_whole(m) && m.durable().contains(newest)) || m.disk.counts_for_majority(newest);
            let holders: BTreeSet<_> = set.iter().filter(|id| members.get(id).is_some_and(counts)).collect();
            let majority = holders.len() * 2 > set.len();
            ensure!(majority, "n{} commits {newest}, durable only on {holders:?} of {set:?}", after.id);
        }
        for entry in log.range(known, after.commit) {
            self.committed.push(CommittedEntry { position: entry.position, in_term: after.term });
        }
        Ok(())
    }

    /// Checks State Machine Safety (§5.4.3): no two members apply different entries at the same index.
    pub fn check_applied(&mut self, id: NodeId, entries: &[Entry]) -> Verdict {
        for entry in entries {
            let place = usize::try_from(entry.position.index.prev().get()).map_err(|error| error.to_string())?;
            if place == self.applied.len() {
                self.applied.push(entry.clone());
            }
            let first = self.applied.get(place).ok_or("an entry was applied out of order")?;
            ensure!(first == entry, "n{id} applies {entry:?}, another member has applied {first:?}");
        }
        Ok(())
    }
}
