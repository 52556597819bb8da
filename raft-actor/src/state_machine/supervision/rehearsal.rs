//! Applies commands to a fork of the leader's state, and marks the handlers that panic.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;
use std::time::Duration;

use actix::prelude::{Context, Handler, Message};
use bytes::Bytes;
use raft_actor_core::{Commands, Entries, LogIndex, LogPosition, Term, Time};

use super::silence::{CaughtPanic, silently};
use super::watch::HandlerWatch;
use super::{HandlerId, Handlers, mark, name_of_command, name_of_timer};
use crate::callers::StopReason;
use crate::clock::{Clock, SimulatedWork};
use crate::member_recipient::MemberRecipient;
use crate::state_machine::actor::TypeErasedMachine;
use crate::state_machine::{HostBudget, MachineError, StateMachineActor};

/// A fork shares its memory with the state until one of them changes it. So it is replaced after this many rehearsals, if it is also a
/// second old, and this many times as old as its creation took.
const RENEW_AFTER: u32 = 1_000;
/// How long after a panic the fork undoes further ones.
const UNDOES_FOR: Duration = Duration::from_secs(1);
/// A rehearsal has met a burst of panics when it has found this many, and has taken this long.
const BURST_PANICS: usize = 4;
const BURST_TIME: Duration = Duration::from_millis(500);
/// The rehearsals of the entries before this one are checked for changes of the real state, for at most this long in all.
const WATCHED_BEFORE: LogIndex = LogIndex::new(1_000);
const WATCH_TIME_MAX: Duration = Duration::from_millis(100);

/// Asks for the marks of commands that the leader is about to append. The node always gets [`Rehearsed`], unless the group stops.
#[derive(Message)]
#[rtype(result = "()")]
pub(crate) struct Rehearse {
    /// The log from the first entry that may not be applied yet.
    pub(crate) unapplied: Entries,
    /// The position after that log.
    pub(crate) first: LogPosition,
    pub(crate) commands: Commands,
    pub(crate) purpose: Purpose,
    /// Whether the commands of the last rehearsal were not appended as rehearsed.
    pub(crate) is_fork_wrong: bool,
    pub(crate) reply_to: MemberRecipient<Rehearsed>,
}

pub(crate) enum Purpose {
    Calls,
    /// No caller waits, and the alarm stays due. So a command that fails as a whole is left out, with all after it.
    Alarm {
        /// The name of a timer to drop if it fails.
        dropped: Option<String>,
    },
}

#[derive(Default)]
pub(crate) struct Rehearsed {
    pub(crate) commands: Commands,
    pub(crate) panics: Vec<HandlerPanic>,
    /// The name of the timer whose command was left out.
    pub(crate) failing_timer: Option<String>,
    pub(crate) has_dropped_timer: bool,
}

pub(crate) struct HandlerPanic {
    pub(crate) index: LogIndex,
    /// The actor and the message.
    pub(crate) name: String,
    pub(crate) text: String,
    pub(crate) place: Option<String>,
}

/// A copy of a state machine with its sessions, which no caller sees.
pub(in crate::state_machine) trait Fork {
    /// Applies those entries that it lacks. Returns `false` if it cannot go on. A panic propagates.
    fn apply(&mut self, entries: &Entries) -> bool;
    /// Returns the last entry that it has applied, or begun to apply.
    fn position(&self) -> LogPosition;
    fn handlers(&mut self) -> &mut Handlers;
    fn type_name(&self) -> &'static str;
}

struct CurrentFork {
    machine: Box<dyn Fork>,
    term: Term,
    rehearsals: u32,
    renew_at: Time,
}

/// Keeps the fork of a leader.
#[derive(Default)]
pub(in crate::state_machine) struct Rehearser {
    failing: Option<Arc<str>>,
    fork: Option<CurrentFork>,
    watch_time: Duration,
    undoes_until: Time,
    reports_failed_fork_at: Time,
}

impl Rehearser {
    /// `failing`: the ids of the handlers that the operator lets fail.
    pub(in crate::state_machine) fn new(failing: Option<Arc<str>>) -> Self {
        Self { failing, ..Self::default() }
    }

    /// Gives the fork the entries that run no handler and so were not rehearsed. An entry of another term ends the leadership.
    pub(in crate::state_machine) fn follow(&mut self, entries: &Entries) {
        let Some((fork, last)) = self.fork.as_mut().zip(entries.last_position()) else { return };
        let is_behind = fork.machine.position().index < last.index;
        if last.term > fork.term || (is_behind && silently(|| fork.machine.apply(entries)) != Ok(true)) {
            self.fork = None;
        }
    }

    /// Returns a fork at the end of the log, unless the log has an entry that this build cannot apply.
    fn take_fork(&mut self, real: &dyn TypeErasedMachine, request: &Rehearse, clock: &Clock) -> Option<CurrentFork> {
        let term = request.first.term;
        let now = clock.now();
        let is_fit = |fork: &CurrentFork| fork.term == term && (fork.rehearsals < RENEW_AFTER || now < fork.renew_at);
        let mut fork = self.fork.take().filter(is_fit).or_else(|| {
            let machine = silently(|| real.fork()).map_err(|panic| self.report_failed_fork(panic, now)).ok()??;
            let renew_at = now.after((clock.now().since(now) * RENEW_AFTER).max(Duration::from_secs(1)));
            Some(CurrentFork { machine, term, rehearsals: 0, renew_at })
        })?;
        let is_behind = fork.machine.position().index.next() < request.first.index;
        let is_current = !is_behind || silently(|| fork.machine.apply(&request.unapplied)) == Ok(true);
        fork.machine.handlers().names.clear();
        is_current.then_some(fork)
    }

    fn report_failed_fork(&mut self, (text, place): CaughtPanic, now: Time) {
        if self.reports_failed_fork_at <= now {
            self.reports_failed_fork_at = now.after(Duration::from_secs(3_600));
            tracing::error!(panic = ?format!("{text:.1000}"), place,
                "a clone of the state has panicked, so commands are not rehearsed, and a panic in apply halts all members. Correct it");
        }
    }

    fn run(&mut self, real: &mut dyn TypeErasedMachine, request: &Rehearse, clock: &Clock) -> Rehearsed {
        let mut result = Rehearsed { commands: request.commands.clone(), ..Rehearsed::default() };
        // The handler of each panic, unless its whole command has failed.
        let mut failed: Vec<Option<HandlerId>> = Vec::new();
        self.fork.take_if(|_| request.is_fork_wrong);
        let notes = real.note_rehearsal();
        let failing = self.failing.clone();
        let mut watch =
            (notes.is_some() || failing.is_some()).then_some(HandlerWatch { notes, failing, next_work: None });
        let mut first_panic_at = None;
        while let Some(mut fork) = self.take_fork(real, request, clock) {
            let entries = Entries::of_commands(request.first, result.commands.clone());
            fork.machine.handlers().undoes_panics = !failed.is_empty() || clock.now() < self.undoes_until;
            fork.machine.handlers().watch = watch.take();
            let mut outcome = silently(|| fork.machine.apply(&entries));
            watch = fork.machine.handlers().watch.take();
            fork.machine.handlers().undoes_panics = false;
            for (handler, panic) in std::mem::take(&mut fork.machine.handlers().undone) {
                failed.extend(result.mark(request, &mut *fork.machine, (handler.0, Some(handler)), panic));
            }
            let mut last = (fork.machine.position().index, fork.machine.handlers().last);
            if let Some((index, timer, panic)) = fork.machine.handlers().refused.take() {
                last = (index, None);
                outcome = Err(panic);
                fork.machine.handlers().timer = timer;
            }
            match outcome {
                Ok(goes_on) => {
                    let mut names = BTreeMap::from_iter(fork.machine.handlers().names.drain(..));
                    for (panic, handler) in result.panics.iter_mut().zip(&failed) {
                        handler.and_then(|id| names.remove(&id)).into_iter().for_each(|name| panic.name = name);
                    }
                    self.fork = goes_on.then(|| CurrentFork { rehearsals: fork.rehearsals.saturating_add(1), ..fork });
                    break;
                }
                Err(panic) => match result.mark(request, &mut *fork.machine, last, panic) {
                    Some(handler) => {
                        failed.push(handler);
                        let spent = clock.now().since(*first_panic_at.get_or_insert(clock.now()));
                        let is_call = handler.is_none() && matches!(request.purpose, Purpose::Calls);
                        if is_call && failed.len() >= BURST_PANICS && spent >= BURST_TIME {
                            fork.machine.handlers().watch = watch.take();
                            result.refuse_suspects(request.first, &mut *fork.machine);
                            watch = fork.machine.handlers().watch.take();
                        }
                    }
                    None => break,
                },
            }
        }
        if !failed.is_empty() {
            self.undoes_until = clock.now().after(UNDOES_FOR);
        }
        result
    }

    /// Returns the digest of the real state, and pays for it.
    fn watch(&mut self, real: &dyn TypeErasedMachine, budget: &HostBudget, clock: &Clock) -> Option<u64> {
        let began = clock.now();
        let hash = real.digest().compute(&|| true).ok();
        let took = clock.now().since(began);
        self.watch_time += took;
        budget.pay_for_watch(began, took);
        hash.map(|hash| hash.whole)
    }
}

fn ordered_session(entry: &[u8]) -> Option<String> {
    let framed = mark::split(entry).map_or(entry, |(_, framed)| framed);
    let (session, _) = crate::state_machine::command::parse(framed)?.once?;
    session.is_ordered().then(|| session.client.to_owned())
}

impl Rehearsed {
    /// Refuses the remaining commands that panic on a fork which a panic has left half changed.
    ///
    /// Each exact verdict costs a clone of the state, and all other calls wait for it. A panic on this fork proves nothing, so these
    /// commands do not fail, and their callers may repeat them. The others are then rehearsed on a new fork.
    ///
    /// This fork skips the calls that follow the panic in an ordered session. So those are refused too, and their address sends them again.
    fn refuse_suspects(&mut self, first: LogPosition, fork: &mut dyn Fork) {
        let entries = Entries::of_commands(first, self.commands.clone());
        let mut suspects = BTreeSet::new();
        let panicked = fork.position().index.get();
        let mut rest = (first.index.get()..).zip(self.commands.each()).skip_while(|(index, _)| *index < panicked);
        if let Some(session) = rest.next().and_then(|(_, entry)| ordered_session(&entry)) {
            suspects.extend(
                rest.by_ref()
                    .filter(|(_, entry)| ordered_session(entry).as_ref() == Some(&session))
                    .map(|(index, _)| index),
            );
        }
        drop(rest);
        while silently(|| fork.apply(&entries)).is_err() && suspects.insert(fork.position().index.get()) {}
        let refuse = |(index, entry): (u64, Bytes)| {
            let is_suspect = suspects.contains(&index) && mark::split(&entry).is_none();
            if is_suspect { mark::entry(&[mark::REFUSED], &entry) } else { entry }
        };
        self.commands = Commands::from(Vec::from_iter((first.index.get()..).zip(self.commands.each()).map(refuse)));
    }

    /// Marks the entry at `index`, or the handler that has begun `last` if it is one of that entry. Returns `None` if the rehearsal ends here,
    /// and otherwise the handler that is marked now.
    fn mark(
        &mut self,
        request: &Rehearse,
        fork: &mut dyn Fork,
        (index, last): (LogIndex, Option<HandlerId>),
        (text, place): CaughtPanic,
    ) -> Option<Option<HandlerId>> {
        let actor = fork.type_name();
        let timer = fork.handlers().timer;
        let at = usize::try_from(index.get().checked_sub(request.first.index.get())?).ok()?;
        let entry = self.commands.each().nth(at)?;
        let (mut marked, framed) = match mark::split(&entry) {
            // No code of the user has run.
            Some((marked, _)) if marked.is_empty() => return None,
            Some(parts) => parts,
            None => (Vec::new(), &entry[..]),
        };
        let handler = last.filter(|(its, number)| *its == index && !marked.contains(number));
        let name = match timer.filter(|(its, ..)| *its == index) {
            Some((_, field, message)) => name_of_timer((field, message), actor),
            None => name_of_command(framed, actor),
        };
        self.panics.push(HandlerPanic { index, name: name.clone(), text, place });
        let mut rest = self.commands.split_off(at);
        match (handler, &request.purpose) {
            (Some((_, number)), _) => marked.push(number),
            (None, Purpose::Calls) => marked.clear(),
            (None, Purpose::Alarm { dropped })
                if dropped.as_ref() == Some(&name) && marked.is_empty() && !self.has_dropped_timer =>
            {
                marked = vec![0];
                self.has_dropped_timer = true;
            }
            (None, Purpose::Alarm { .. }) => {
                // The mark of a dropped timer has not kept the handler of a handwritten alarm from running.
                self.has_dropped_timer &= marked.is_empty();
                self.failing_timer = Some(name);
                return None;
            }
        }
        self.commands.append(Commands::from(vec![mark::entry(&marked, framed)]));
        self.commands.append(rest.split_off(1));
        Some(handler)
    }
}

impl Handler<Rehearse> for StateMachineActor {
    type Result = ();

    fn handle(&mut self, request: Rehearse, ctx: &mut Context<Self>) {
        self.simulate_delay(SimulatedWork::Apply { entries: request.commands.len() }, ctx);
        let mut slot = self.owned.borrow_mut();
        let clock = &self.clock;
        let Some(real) = slot.as_deref_mut() else { return };
        let is_new = request.first.index < WATCHED_BEFORE && self.rehearser.watch_time < WATCH_TIME_MAX;
        let is_watched = is_new && self.budget.may_watch(clock.now());
        let before = is_watched.then(|| self.rehearser.watch(real, &self.budget, clock)).flatten();
        let rehearsed = self.rehearser.run(real, &request, clock);
        if before.is_some()
            && self.rehearser.watch(real, &self.budget, clock).is_some_and(|after| Some(after) != before)
        {
            let source = io::Error::other(
                "a clone of the state shares data with it, as behind an Arc<Mutex<_>>, so each command would change that twice. Let the \
                 state own its data, or call strict() in place of supervised(). The command was not written",
            );
            return real
                .stop_group(StopReason::Machine(Arc::new(MachineError::Failed { action: "be supervised", source })));
        }
        request.reply_to.do_send(rehearsed);
    }
}
