//! Passes commands to the core, on the leader.
//!
//! The leader may put one entry of its own in front of them: the time, a [preamble](super::preambles), or the state machine's
//! [initial state](crate::state_machine::InitialState). Members replace their state when they apply the latter, so no
//! command may precede it. A leader knows of the commands of its predecessors once it has applied its no-op.
//! The entry of a [date](super::dates) may come before all of these.

use std::sync::Arc;

use bytes::Bytes;
use raft_actor_core::{Commands, Input, LogIndex, LogPosition, NodeId, ProposalId, ProposalOutcome, Role, Term, Time};

use super::commit_times::CommitLatencyTracker;
use super::dates::Dates;
use super::early_commands::EarlyCommands;
use super::early_keys::EarlyKeys;
use super::new_sessions::UnappliedSessionStarts;
use super::preambles::Preambles;
use crate::callers::{Failure, WaitingCallers};
use crate::handle::{BecameLeader, ClientQueue, StopReason, Subscriptions, WriteBatch};
use crate::history::HistoryId;
use crate::log_storage::LogCounters;
use crate::node::MemberSetup;
use crate::node::condition::Condition;
use crate::node::context::{Order, PartContext};
use crate::node::parts::RoleChange;
use crate::node::snapshots::disk_space;
use crate::node::time::log_time::LogTime;
use crate::node::versions::CommandVersions;
use crate::revision;
use crate::state_machine::{DueAlarm, Versions, entry};

/// What a leader remembers of the commands that it proposes. Their callers wait in [`pending`](super::pending).
pub(in crate::node) struct Proposals {
    /// Who has proposed the commands in the queue of inputs, and how many entries of this leader precede them. The
    /// core appends or refuses them before anything else is proposed.
    proposing: Option<(Proposer, u8)>,
    /// The term that this node leads and the index of its no-op, until the no-op is applied here.
    unapplied_noop: Option<(Term, LogIndex)>,
    /// The entry with the initial state, as long as the group may still need it.
    initial_state: Option<Bytes>,
    preambles: Option<Box<Preambles>>,
    dates: Option<Box<Dates>>,
    early_keys: EarlyKeys,
    early_commands: Option<EarlyCommands>,
    /// Whether this node has appended a command or the time since it was elected.
    has_appended: bool,
    new_sessions: UnappliedSessionStarts,
    pub(in crate::node) commit_times: CommitLatencyTracker,
    /// Has the free space of the disk, for the error that it is full.
    log_counters: Arc<LogCounters>,
    pub(in crate::node) is_supervised: bool,
    /// The name that this member gives the history, if that has none.
    history: HistoryId,
}

/// An entry for which no caller waits.
pub(in crate::node) enum OwnEntry {
    Version(Versions),
    Time,
    /// The date, which has to stop, or which an operator wants set back.
    Date,
    Alarm(DueAlarm),
    /// A purge entry with this index, and where its position goes.
    Purge(LogIndex, tokio::sync::oneshot::Sender<LogPosition>),
    /// The entry of a repair from this member.
    Repair(NodeId),
    Switch(Box<crate::builds::Switch>),
    Verdict(Box<crate::verdict::Verdict>),
}

/// Who has to learn whether commands were appended.
pub(in crate::node) enum Proposer {
    Callers(WaitingCallers),
    /// The callers of the consecutive batches of one [rehearsal](super::rehearsals).
    Rehearsed(Vec<WaitingCallers>),
    Own(OwnEntry),
}

impl Proposals {
    pub(in crate::node) fn new(setup: &MemberSetup) -> Self {
        Self {
            preambles: Preambles::new(setup).map(Box::new),
            dates: Dates::new(setup).map(Box::new),
            early_keys: EarlyKeys::new(setup),
            early_commands: EarlyCommands::new(setup),
            proposing: None,
            unapplied_noop: None,
            initial_state: setup.initial_state_entry.clone(),
            has_appended: false,
            new_sessions: UnappliedSessionStarts::new(setup.sessions.clone(), setup.key_limits),
            commit_times: CommitLatencyTracker::new(Arc::clone(&setup.commit_times)),
            log_counters: Arc::clone(&setup.log_counters),
            is_supervised: setup.start.is_supervised,
            history: HistoryId::draw(&setup.links.streams.clock.seed(), setup.run),
        }
    }

    /// Returns whether this node leads, and has yet to apply the entries of its predecessors.
    pub(in crate::node) fn has_unapplied_noop(&self) -> bool {
        self.unapplied_noop.is_some()
    }

    /// Returns whether the group has no date, and no majority agrees with the clock that would give it one.
    pub(in crate::node) fn awaits_first_date(&self, condition: &Condition) -> bool {
        let lacks_date = || {
            self.dates.as_ref().is_some_and(|dates| !dates.has_date())
                || self.preambles.as_ref().is_some_and(|preambles| preambles.last_date_ms().is_none())
        };
        condition.clock_agreement().is_disputed() && lacks_date()
    }

    /// Returns whether commands have to be rehearsed. Before that revision, a member might not understand a mark.
    pub(in crate::node) fn are_rehearsed(&self, versions: &CommandVersions) -> bool {
        self.is_supervised && versions.revision_at_end_of_log() >= revision::SUPERVISION
    }

    /// Returns whether this leader cannot take these commands at the moment.
    pub(in crate::node) fn must_wait(&self, cx: &PartContext<'_>, queue: &ClientQueue, batch: &WriteBatch) -> bool {
        // While leadership is transferred, commands wait until the next leader is known (dissertation 3.10). That takes
        // a minimum election timeout at most.
        cx.raft.transfer_target().is_some()
            || !cx.condition.may_propose(self.is_supervised)
            || self.must_wait_for_noop(cx, queue, batch)
    }

    /// Returns whether commands have to wait until this leader has applied the entries of its predecessors. Before
    /// that, it knows neither the log time nor all sessions. Commands that it would refuse anyway do not wait.
    fn must_wait_for_noop(&self, cx: &PartContext<'_>, queue: &ClientQueue, batch: &WriteBatch) -> bool {
        let frees_space = |command: &[u8]| disk_space::is_accepted_when_full(cx, queue, command);
        self.has_unapplied_noop()
            && cx.service().applies_entries()
            && (!disk_space::is_full(cx) || batch.commands.iter().any(frees_space))
    }

    /// Does what only the commands of a database need before they are proposed. Returns those that are not refused.
    pub(in crate::node) fn prepare_for_database(
        &mut self,
        cx: &PartContext<'_>,
        versions: &CommandVersions,
        batch: WriteBatch,
    ) -> Option<WriteBatch> {
        if let Some(preambles) = &mut self.preambles {
            preambles.choose_note(versions.has_older_build(cx));
        }
        self.early_keys.refuse(batch, versions.version_of_next_entry(cx))
    }

    /// Refuses the commands that need a later version than the group's, and returns the others.
    #[inline]
    pub(in crate::node) fn refuse_early_commands(
        &self,
        cx: &PartContext<'_>,
        versions: &CommandVersions,
        batch: WriteBatch,
    ) -> Option<WriteBatch> {
        let Some(early_commands) = &self.early_commands else { return Some(batch) };
        early_commands.refuse(batch, versions.version_of_next_entry(cx))
    }

    /// Proposes the commands of callers, except those that there is no space for.
    pub(in crate::node) fn propose(
        &mut self,
        cx: &mut PartContext<'_>,
        queue: &ClientQueue,
        log_time: &mut LogTime,
        batch: WriteBatch,
    ) {
        let Some(WriteBatch { mut commands, waiting }) = self.refuse_if_full(cx, queue, batch) else { return };
        let own_entries = self.stamp(cx, queue, log_time, &mut commands);
        self.queue_input(cx, commands, Proposer::Callers(waiting), own_entries);
    }

    #[inline(always)]
    pub(in crate::node) fn refuse_if_full(
        &self,
        cx: &mut PartContext<'_>,
        queue: &ClientQueue,
        batch: WriteBatch,
    ) -> Option<WriteBatch> {
        disk_space::refuse_if_full(cx, queue, &self.log_counters, batch)
    }

    /// Prepares the commands of callers for the end of the log. Returns how many entries it has put before them. No other commands
    /// may be stamped until the core has decided on these, or they are [forgotten](Self::forget_stamped).
    #[inline(always)]
    pub(super) fn stamp(
        &mut self,
        cx: &PartContext<'_>,
        queue: &ClientQueue,
        log_time: &mut LogTime,
        commands: &mut Commands,
    ) -> u8 {
        let own_entry = self.entry_before_commands(cx, queue, log_time);
        let is_applying = cx.service().applies_entries();
        // A tick may precede the commands, unless the first one has a stamp itself.
        let may_tick = commands.iter().next().is_some_and(|first| !entry::needs_time_stamp(first));
        // The lag must not be too small, so it also counts a date that may precede both.
        let before = uncommitted(cx) + u64::from(self.dates.is_some());
        let lag = before + commands.len() as u64 + u64::from(may_tick || own_entry.is_some());
        log_time.stamp(commands, cx.now, |framed, time_ms| {
            self.new_sessions.check(framed, time_ms, is_applying);
            entry::note_commit_lag(framed, lag);
        });
        let has_time = add_time(cx, log_time, commands, own_entry, before);
        u8::from(has_time) + u8::from(self.dates.is_some() && self.add_date(cx, log_time, commands))
    }

    /// Like [`stamp`](Self::stamp), and first fills `commands` with those of the alarm.
    pub(super) fn stamp_alarm(
        &mut self,
        cx: &PartContext<'_>,
        queue: &ClientQueue,
        log_time: &mut LogTime,
        due: &DueAlarm,
        commands: &mut Commands,
    ) -> u8 {
        *commands = Commands::from(vec![due.command.clone(); due.copies]);
        if due.is_for_date {
            self.forget_own_entries(log_time);
        }
        log_time.forget_last_stamp();
        let own_entry = self.entry_before_commands(cx, queue, log_time);
        let has_time = add_time(cx, log_time, commands, own_entry, uncommitted(cx) + u64::from(self.dates.is_some()));
        u8::from(has_time) + u8::from(self.add_date(cx, log_time, commands))
    }

    /// Puts the entry of a date before commands that need one. Returns whether it did.
    #[inline(never)]
    fn add_date(&mut self, cx: &PartContext<'_>, log_time: &LogTime, commands: &mut Commands) -> bool {
        let entry = self.dates.as_mut().and_then(|dates| dates.before_commands(cx, log_time, commands));
        entry.inspect(|entry| commands.prepend(entry)).is_some()
    }

    /// The commands that were stamped last are not appended.
    pub(super) fn forget_stamped(&mut self, log_time: &mut LogTime) {
        self.new_sessions.proposed(None);
        self.forget_own_entries(log_time);
    }

    /// Makes the next commands get the time and the date again.
    fn forget_own_entries(&mut self, log_time: &mut LogTime) {
        self.dates.iter_mut().for_each(|dates| dates.forget_last());
        log_time.forget_last_stamp();
    }

    pub(in crate::node) fn propose_own(
        &mut self,
        cx: &mut PartContext<'_>,
        queue: &ClientQueue,
        log_time: &mut LogTime,
        entry: OwnEntry,
    ) {
        cx.wake_group();
        let single = |entry: Vec<u8>| Commands::from(vec![entry.into()]);
        let commands = match &entry {
            OwnEntry::Version(version) => {
                let preamble =
                    self.preambles.as_mut().and_then(|preambles| preambles.with_versions(cx, log_time, *version));
                let mut commands = single(preamble.unwrap_or_else(|| entry::version_entry(*version, self.history)));
                if let Some(date) = self.dates.as_mut().and_then(|dates| dates.after_version(cx, log_time, *version)) {
                    commands.append(single(date));
                }
                commands
            }
            OwnEntry::Date => match self.dates.as_mut().and_then(|dates| dates.without_commands(cx, log_time)) {
                Some(date) => single(date),
                None => return,
            },
            OwnEntry::Purge(through, _) => single(entry::purge_entry(*through)),
            OwnEntry::Repair(source) => single(entry::repair_entry(*source)),
            OwnEntry::Switch(switch) => single(entry::switch_entry(switch)),
            OwnEntry::Verdict(verdict) => {
                let mut commands = single(entry::verdict_entry(verdict));
                log_time.stamp(&mut commands, cx.now, |_, _| {});
                commands
            }
            // The entry with the initial state has a time stamp, too.
            OwnEntry::Time => match self.initial_state_if_first(cx, queue, log_time) {
                // Only the build in charge may pass that entry, and no snapshot might cover it.
                Some(_) if cx.condition.hands_state_over() => return,
                Some(initial_state) => initial_state,
                None => log_time.time_entry(cx.now, uncommitted(cx)),
            },
            OwnEntry::Alarm(due) => {
                let mut commands = Commands::default();
                let own_entries = self.stamp_alarm(cx, queue, log_time, due, &mut commands);
                return self.queue_input(cx, commands, Proposer::Own(entry), own_entries);
            }
        };
        self.queue_input(cx, commands, Proposer::Own(entry), 0);
    }

    /// Returns the preamble or the initial state, if the next commands need it. Both have a time stamp.
    fn entry_before_commands(
        &mut self,
        cx: &PartContext<'_>,
        queue: &ClientQueue,
        log_time: &mut LogTime,
    ) -> Option<Commands> {
        match &mut self.preambles {
            Some(preambles) => preambles.before_commands(cx, log_time).map(|entry| Commands::from(vec![entry.into()])),
            None => self.initial_state_if_first(cx, queue, log_time),
        }
    }

    /// Returns the stamped entry with the initial state, if this leader is about to propose the group's first command.
    fn initial_state_if_first(
        &mut self,
        cx: &PartContext<'_>,
        queue: &ClientQueue,
        log_time: &LogTime,
    ) -> Option<Commands> {
        if self.has_appended || self.has_unapplied_noop() {
            return None;
        }
        if log_time.has_commands() {
            self.initial_state = None;
        }
        let entry = self.initial_state.clone().filter(|entry| queue.is_valid_command(entry))?;
        let mut commands = Commands::from(vec![entry]);
        log_time.stamp(&mut commands, cx.now, |_, _| {});
        Some(commands)
    }

    pub(super) fn queue_input(
        &mut self,
        cx: &mut PartContext<'_>,
        commands: Commands,
        proposer: Proposer,
        own_entries: u8,
    ) {
        self.proposing = Some((proposer, own_entries));
        cx.input(Input::Propose { id: ProposalId(0), commands });
    }

    /// Handles the core's decision about the commands that were just proposed. Returns who has proposed them, with the
    /// position of the first one or the reason why none was appended.
    pub(in crate::node) fn on_core_decision(
        &mut self,
        cx: &PartContext<'_>,
        log_time: &mut LogTime,
        outcome: ProposalOutcome,
    ) -> Option<(Proposer, Result<LogPosition, Failure>)> {
        let (proposer, own_entries) = self.proposing.take()?;
        let first = match outcome {
            ProposalOutcome::Appended { first } => {
                Ok(LogPosition::new(first.term, first.index.plus(own_entries.into())))
            }
            // During a leadership transfer the node parks commands, so this should not happen.
            ProposalOutcome::HandingOver => Err(Failure::NoLeader { leader: None }),
            ProposalOutcome::NotLeader { leader } => Err(Failure::NoLeader { leader }),
            ProposalOutcome::Overloaded => Err(Failure::Overloaded),
        };
        self.preambles.iter_mut().for_each(|preambles| preambles.on_proposed(first.is_ok()));
        match (&proposer, &first) {
            (Proposer::Callers(waiting), Ok(first)) => self.on_appended(cx, first.index, waiting.len()),
            (Proposer::Rehearsed(batches), Ok(first)) => {
                self.on_appended(cx, first.index, batches.iter().map(WaitingCallers::len).sum())
            }
            (Proposer::Own(OwnEntry::Time | OwnEntry::Alarm(_)), Ok(_)) => self.has_appended = true,
            (Proposer::Own(OwnEntry::Version(versions)), Ok(_)) => {
                self.dates.iter_mut().for_each(|dates| dates.on_version_appended(*versions))
            }
            (
                Proposer::Own(
                    OwnEntry::Date
                    | OwnEntry::Purge(..)
                    | OwnEntry::Repair(_)
                    | OwnEntry::Switch(_)
                    | OwnEntry::Verdict(_),
                ),
                Ok(_),
            ) => {}
            (Proposer::Callers(_) | Proposer::Rehearsed(_), Err(_)) => self.forget_stamped(log_time),
            // The commands of callers may be in a rehearsal.
            (Proposer::Own(_), Err(_)) => self.forget_own_entries(log_time),
        }
        Some((proposer, first))
    }

    #[inline(always)]
    fn on_appended(&mut self, cx: &PartContext<'_>, first: LogIndex, count: usize) {
        let last = first.plus(count as u64).prev();
        self.new_sessions.proposed(Some(last));
        self.commit_times.appended(last, count as u64, cx.now);
        self.has_appended = true;
    }

    /// Measures how long the commands up to index `through` took, which are committed now.
    pub(in crate::node) fn committed(&mut self, through: LogIndex, now: Time) {
        self.commit_times.committed(through, now);
    }

    pub(in crate::node) fn applied(&mut self, through: LogIndex) {
        self.new_sessions.applied(through);
    }

    pub(in crate::node) fn on_versions(&mut self, in_use: Versions) {
        self.preambles.iter_mut().for_each(|preambles| preambles.on_applied(in_use));
        self.dates.iter_mut().for_each(|dates| dates.on_applied(in_use));
    }

    /// Lets a leader that has applied its no-op stop the date or set it back, without waiting for a command.
    pub(in crate::node) fn write_date_if_due(&self, cx: &mut PartContext<'_>) {
        let Some(dates) = &self.dates else { return };
        // The next build could not pass the entry, if this one has stored its last state already.
        let must_stop = dates.must_stop(cx) && !cx.condition.hands_state_over();
        let is_ready = cx.is_leader() && !self.has_unapplied_noop() && may_propose_own(cx);
        if is_ready && (must_stop || dates.must_set_back(cx)) {
            cx.order(Order::Propose(OwnEntry::Date));
        }
    }

    /// Tells the subscribers that this node leads, once its no-op is applied here (§8). Returns whether it did.
    pub(in crate::node) fn announce_leadership(&mut self, subscriptions: &Subscriptions, applied: LogIndex) -> bool {
        let Some((term, _)) = self.unapplied_noop.take_if(|(_, noop)| *noop <= applied) else { return false };
        subscriptions.publish(&BecameLeader { term });
        true
    }

    pub(in crate::node) fn on_role_change(&mut self, change: &RoleChange) {
        self.commit_times.clear();
        self.unapplied_noop = change.noop.map(|index| (change.term, index));
        self.has_appended = false;
        self.preambles.iter_mut().for_each(|preambles| preambles.on_role_change());
        self.dates.iter_mut().for_each(|dates| dates.on_role_change());
        if change.role == Role::Leader {
            self.new_sessions.on_elected();
        }
    }

    pub(in crate::node) fn on_stop(&mut self, reason: &StopReason) {
        let fail = |waiting: WaitingCallers| {
            waiting.fail(Failure::NodeStopped { reason: reason.clone(), maybe_applied: true })
        };
        match self.proposing.take() {
            Some((Proposer::Callers(waiting), _)) => fail(waiting),
            Some((Proposer::Rehearsed(batches), _)) => batches.into_iter().for_each(fail),
            Some((Proposer::Own(_), _)) | None => {}
        }
    }
}

/// Puts a tick before commands that need one. Another entry of the leader takes its place. Returns whether there is either.
/// `uncommitted`: at most how many entries before the tick are not committed.
#[inline(always)]
fn add_time(
    cx: &PartContext<'_>,
    log_time: &mut LogTime,
    commands: &mut Commands,
    own_entry: Option<Commands>,
    uncommitted: u64,
) -> bool {
    own_entry.iter().flat_map(Commands::iter).for_each(|entry| commands.prepend(entry));
    log_time.tick(commands, cx.now, uncommitted) || own_entry.is_some()
}

/// Returns whether this leader may append an entry of its own: it is not transferring its leadership, and has space.
pub(in crate::node) fn may_propose_own(cx: &PartContext<'_>) -> bool {
    cx.raft.transfer_target().is_none() && !disk_space::is_full(cx)
}

/// Returns the number of entries in the log that are not known to be committed.
pub(super) fn uncommitted(cx: &PartContext<'_>) -> u64 {
    cx.raft.log().last().index.get().saturating_sub(cx.raft.commit().get())
}
