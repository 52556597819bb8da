//! Translates the steps of one core into observations.
//!
//! A write counts when the storage confirms it, or when the server restarts with it. Pre-votes, heartbeats and probes
//! amount to nothing. A configuration that only records disks is an ordinary entry, because the specification knows the
//! disks of the voters by itself.

use std::collections::VecDeque;
use std::hash::{Hash, Hasher};

use raft_actor_core::{
    Configuration, Effect, HardState, Input, LogIndex, LogPosition, LogWrite, Message, NodeId, Payload, Raft, Role,
    SnapshotInput, WriteSeq,
};

use super::{FIRST_ENTRY, Observation};
use crate::rules::{Action, Index, Log, Position, Server, Term, Voters};

/// Follows one disk, and the cores that run on it one after another.
#[derive(Debug, Clone, Default, Hash)]
pub struct StepTranslator {
    /// What the disk holds for certain. `None` before the first start.
    confirmed: Option<DiskSummary>,
    unconfirmed: VecDeque<UnconfirmedAction>,
    /// What the core had reached after its last step.
    leads: Option<Term>,
    commit: LogIndex,
    snapshot: LogPosition,
    /// Whether the input of this step may bring entries, or the knowledge that they are committed, from another server.
    follows_another: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
struct DiskSummary {
    term: Term,
    vote: Option<NodeId>,
    end: Position,
}

/// A part of a write. A crash may keep any number of these parts, in order.
#[derive(Debug, Clone)]
struct UnconfirmedAction {
    write: WriteSeq,
    action: Action,
    after: DiskSummary,
}

/// The number of a write is left out, because equal states can be reached with different numbers of writes.
impl Hash for UnconfirmedAction {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        let Self { write: _, action, after } = self;
        (action, after).hash(hasher);
    }
}

impl StepTranslator {
    /// Translates the start of a new core, which has not taken a step yet.
    pub fn started(&mut self, raft: &Raft, observed: &mut Vec<Observation>) {
        let disk = DiskSummary { term: raft.term().get(), vote: raft.vote(), end: position(raft.log().last()) };
        let snapshot = snapshot_of(raft);
        if let Some(confirmed) = self.confirmed {
            let states = || std::iter::once(confirmed).chain(self.unconfirmed.iter().map(|part| part.after));
            // If no state fits, the start has replaced the log by a snapshot, or has cut it because of damage.
            let kept = states().position(|state| state == disk);
            let kept = kept.or_else(|| states().position(|state| (state.term, state.vote) == (disk.term, disk.vote)));
            let mut actions: Vec<Action> =
                self.unconfirmed.drain(..kept.unwrap_or(0)).map(|part| part.action).collect();
            actions.extend(raft.snapshot().map(|_| Action::Snapshot(position(snapshot))));
            actions.extend(raft.damage().map(|_| Action::LoseEntries(disk.end)));
            actions.extend((raft.commit() > LogIndex::ZERO).then(|| Action::Learn(entry_at(raft, raft.commit()))));
            observed.extend(actions.into_iter().map(Observation::Act).chain([Observation::Restart(disk.end)]));
        } else {
            let server = Server { term: disk.term, log: log_of(raft), snapshot: index(snapshot.index), lost: None };
            observed.push(Observation::FirstStart(server, index(raft.commit())));
        }
        *self = Self { confirmed: Some(disk), commit: raft.commit(), snapshot, ..Self::default() };
    }

    /// Translates the input of the next step.
    pub fn before(&mut self, input: &Input, observed: &mut Vec<Observation>) {
        self.follows_another = matches!(
            input,
            Input::Received { message: Message::AppendEntries(_), .. } | Input::Snapshot(SnapshotInput::Installed(_))
        );
        match input {
            Input::Persisted(through) => {
                while self.unconfirmed.front().is_some_and(|part| part.write <= *through) {
                    let UnconfirmedAction { action, after, .. } = self.unconfirmed.pop_front().expect("just seen");
                    self.confirmed = Some(after);
                    observed.push(Observation::Act(action));
                }
            }
            Input::Read { id, .. } => {
                observed.extend(self.leads.map(|term| Observation::ReadArrived(id.0, term)));
            }
            _ => {}
        }
    }

    /// Translates the result of a step.
    pub fn after(&mut self, raft: &Raft, effects: &[Effect], observed: &mut Vec<Observation>) {
        let term = raft.term().get();
        let leads = raft.role() == Role::Leader;
        let appends = |effect: &Effect| match effect {
            Effect::Persist { log: Some(LogWrite::Append(entries)), .. } => {
                entries.iter().any(|entry| position(entry.position) != FIRST_ENTRY)
            }
            _ => false,
        };
        // A leader may step down in the step in which it is elected, commits or appends.
        let creates_entries = !self.follows_another && effects.iter().any(appends);
        if (leads || creates_entries) && self.leads.replace(term) != Some(term) {
            observed.push(Observation::Act(Action::Lead(term)));
        }
        if std::mem::replace(&mut self.commit, raft.commit()) < raft.commit() {
            observed.push(Observation::Act(match self.leads == Some(term) && !self.follows_another {
                true => Action::Commit(term, index(raft.commit())),
                false => Action::Learn(entry_at(raft, raft.commit())),
            }));
        }
        let resets = |effect: &Effect| matches!(effect, Effect::Persist { log: Some(LogWrite::Reset { .. }), .. });
        if std::mem::replace(&mut self.snapshot, snapshot_of(raft)) != self.snapshot && !effects.iter().any(resets) {
            // The log contains the snapshot's last entry, but perhaps only once the earlier writes are durable.
            let action = Action::Snapshot(position(self.snapshot));
            match self.unconfirmed.back() {
                Some(last) => self.order(last.write, action, |_| {}),
                None => observed.push(Observation::Act(action)),
            }
        }
        for effect in effects {
            match effect {
                Effect::Persist { seq, hard_state, log } => {
                    hard_state.iter().for_each(|hard_state| self.order_hard_state(*seq, raft.id(), *hard_state));
                    if let Some(LogWrite::Replace(entries)) = log {
                        let first = entries.first_index().expect("a replacement is never empty");
                        let kept = entry_at(raft, first.prev());
                        self.order(*seq, Action::Truncate(index(first)), |disk| disk.end = kept);
                    }
                    log.iter().for_each(|write| self.order_log_write(*seq, write, raft, observed));
                }
                Effect::Apply { through } => observed.push(Observation::Act(Action::Apply(entry_at(raft, *through)))),
                Effect::ReadReady { id, index: at } => observed.push(Observation::ReadEnded(id.0, Some(index(*at)))),
                Effect::ReadRefused { id, .. } => observed.push(Observation::ReadEnded(id.0, None)),
                // Messages and answers to other requests change no disk. A snapshot counts when the core is told of it.
                Effect::Send { .. }
                | Effect::Replicate(_)
                | Effect::SendSnapshot(_)
                | Effect::TakeSnapshot
                | Effect::InstallSnapshot(_)
                | Effect::DropSnapshot { .. }
                | Effect::Proposed { .. }
                | Effect::MembershipChange { .. }
                | Effect::Transfer { .. }
                | Effect::RoleChanged { .. }
                | Effect::Halt { .. } => {}
            }
        }
        self.leads = leads.then_some(term);
        self.follows_another = false;
    }

    fn order_hard_state(&mut self, write: WriteSeq, me: NodeId, HardState { term, vote, damage: _ }: HardState) {
        if term.get() != self.ordered().term {
            self.order(write, Action::EnterTerm(term.get()), |disk| {
                disk.term = term.get();
                disk.vote = None;
            });
        }
        if let Some(candidate) = vote
            && vote != self.ordered().vote
        {
            let action = if candidate == me { Action::Campaign } else { Action::Vote(candidate.get()) };
            self.order(write, action, |disk| disk.vote = vote);
        }
    }

    fn order_log_write(&mut self, write: WriteSeq, log: &LogWrite, raft: &Raft, observed: &mut Vec<Observation>) {
        let is_own = !self.follows_another && matches!(log, LogWrite::Append(_));
        match log {
            LogWrite::Append(entries) | LogWrite::Replace(entries) => {
                for entry in entries.iter() {
                    let at = position(entry.position);
                    if is_own {
                        let voters = match &entry.payload {
                            Payload::Configuration(next) if only_records_disks(raft, entry.position.index, next) => {
                                None
                            }
                            Payload::Configuration(next) => Some(voters_of(next)),
                            Payload::Noop | Payload::Command(_) => None,
                        };
                        if at == FIRST_ENTRY {
                            self.order(write, Action::Append(0, voters), |disk| disk.end = at);
                            continue;
                        }
                        observed.push(Observation::Act(Action::Append(at.0, voters)));
                    }
                    self.order(write, Action::Store(at), |disk| disk.end = at);
                }
            }
            LogWrite::Reset { to } => {
                self.order(write, Action::Snapshot(position(*to)), |disk| disk.end = position(*to))
            }
            LogWrite::Compact { through } => self.order(write, Action::Compact(index(*through)), |_| {}),
        }
    }

    /// Returns what the disk holds once all ordered writes are durable.
    fn ordered(&self) -> DiskSummary {
        self.unconfirmed.back().map(|last| last.after).or(self.confirmed).expect("a core starts before it takes a step")
    }

    fn order(&mut self, write: WriteSeq, action: Action, change: impl FnOnce(&mut DiskSummary)) {
        let mut after = self.ordered();
        change(&mut after);
        self.unconfirmed.push_back(UnconfirmedAction { write, action, after });
    }
}

fn index(index: LogIndex) -> Index {
    Index::try_from(index.get()).unwrap_or(Index::MAX)
}

fn position(at: LogPosition) -> Position {
    (at.term.get(), index(at.index))
}

/// Returns the entry of the core's log at this index, or one that no log has.
fn entry_at(raft: &Raft, at: LogIndex) -> Position {
    (raft.log().term_at(at).map_or(Term::MAX, |term| term.get()), index(at))
}

fn snapshot_of(raft: &Raft) -> LogPosition {
    raft.snapshot().map_or(LogPosition::ZERO, |snapshot| snapshot.position)
}

/// Returns whether the configuration at this index differs from the one before it in its disks, and in nothing else.
fn only_records_disks(raft: &Raft, at: LogIndex, next: &Configuration) -> bool {
    raft.log().configurations(LogIndex::ZERO, at.prev()).last().is_some_and(|(_, before)| {
        // The first leader writes a configuration even if the first entry records all disks.
        let may_be_record = before != next || index(at.prev()) == FIRST_ENTRY.1;
        may_be_record && *before == Configuration { directories: before.directories.clone(), ..next.clone() }
    })
}

fn voters_of(configuration: &Configuration) -> Voters {
    let sets = [&configuration.voters_outgoing, &configuration.voters].into_iter().filter(|set| !set.is_empty());
    sets.map(|set| set.iter().map(|id| id.get()).collect()).collect()
}

/// Returns the core's log. Entries that are compacted get the term of the last of them.
fn log_of(raft: &Raft) -> Log {
    let log = raft.log();
    let term_at = |at| log.term_at(LogIndex::new(at)).unwrap_or(log.base().term).get();
    let configurations = log.configurations(LogIndex::ZERO, log.last().index);
    let configurations = configurations.map(|(at, configuration)| (index(at), voters_of(configuration)));
    Log {
        terms: (1..=log.last().index.get()).map(term_at).collect(),
        configurations: configurations.filter(|(_, voters)| !voters.is_empty()).collect(),
    }
}
