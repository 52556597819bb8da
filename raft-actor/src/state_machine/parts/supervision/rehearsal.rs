//! Applies commands to a fork of the leader's state, until all handlers that panic are marked.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use raft_actor_core::{Entries, LogIndex, Term, Time};

use super::fork::{Fork, Original};
use super::handlers::{FailedWork, HandlerId};
use super::marking::{Marking, Purpose, Rehearse, Rehearsed};
use super::silence::{CaughtPanic, silently};
use super::watch::HandlerWatch;
use crate::clock::Clock;
use crate::state_machine::api::on_disk::MachineError;
use crate::state_machine::parts::background::HostBudget;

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

/// How one attempt to apply the commands to a fork has ended.
enum Attempt {
    /// The fork has applied all commands, and can serve the next rehearsal.
    Applied,
    /// The fork has met an entry that it cannot apply. The state machine will halt there too.
    Stuck,
    /// The fork may be half changed, and must not be used again.
    Panicked(FailedWork),
}

struct CurrentFork {
    machine: Box<dyn Fork>,
    term: Term,
    rehearsals: u32,
    renew_at: Time,
}

/// Keeps the fork of a leader.
#[derive(Default)]
pub(crate) struct Rehearser {
    failing: Option<Arc<str>>,
    fork: Option<CurrentFork>,
    watch_time: Duration,
    undoes_until: Time,
    reports_failed_fork_at: Time,
}

impl Rehearser {
    /// `failing`: the ids of the handlers that the operator lets fail.
    pub(crate) fn new(failing: Option<Arc<str>>) -> Self {
        Self { failing, ..Self::default() }
    }

    /// Gives the fork the entries that run no handler and so were not rehearsed. An entry of another term ends the leadership.
    pub(crate) fn follow(&mut self, entries: &Entries) {
        let Some((fork, last)) = self.fork.as_mut().zip(entries.last_position()) else { return };
        let is_behind = fork.machine.position().index < last.index;
        if last.term > fork.term || (is_behind && silently(|| fork.machine.apply(entries)) != Ok(true)) {
            self.fork = None;
        }
    }

    /// Returns a fork at the end of the log, unless the log has an entry that this build cannot apply.
    fn take_fork(&mut self, real: &dyn Original, request: &Rehearse, clock: &Clock) -> Option<CurrentFork> {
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
        fork.machine.handlers().take_names();
        is_current.then_some(fork)
    }

    fn report_failed_fork(&mut self, (text, place): CaughtPanic, now: Time) {
        if self.reports_failed_fork_at <= now {
            self.reports_failed_fork_at = now.after(Duration::from_secs(3_600));
            tracing::error!(panic = ?format!("{text:.1000}"), place,
                "a clone of the state has panicked, so commands are not rehearsed, and a panic in apply halts all members. Correct it");
        }
    }

    /// Returns the commands with their marks. Fails if the rehearsal has changed the real state.
    pub(crate) fn rehearse(
        &mut self,
        real: &mut dyn Original,
        request: &Rehearse,
        budget: &HostBudget,
        clock: &Clock,
    ) -> Result<Rehearsed, MachineError> {
        let is_new = request.first.index < WATCHED_BEFORE && self.watch_time < WATCH_TIME_MAX;
        let is_watched = is_new && budget.may_watch(clock.now());
        let before = is_watched.then(|| self.watch(real, budget, clock)).flatten();
        let rehearsed = self.run(real, request, clock);
        let has_changed =
            before.is_some_and(|before| self.watch(real, budget, clock).is_some_and(|after| after != before));
        if has_changed {
            let source = io::Error::other(
                "a clone of the state shares data with it, as behind an Arc<Mutex<_>>, so each command would change that twice. Let the \
                 state own its data, or call strict() in place of supervised(). The command was not written",
            );
            return Err(MachineError::Failed { action: "be supervised", source });
        }
        Ok(rehearsed)
    }

    /// Applies the commands to a fork. After each panic, marks it and begins again with a new fork.
    fn run(&mut self, real: &mut dyn Original, request: &Rehearse, clock: &Clock) -> Rehearsed {
        let mut result = Rehearsed { commands: request.commands.clone(), ..Rehearsed::default() };
        // The handler of each panic, unless its whole command has failed.
        let mut failed: Vec<Option<HandlerId>> = Vec::new();
        if request.is_fork_wrong {
            self.fork = None;
        }
        let notes = real.note_rehearsal();
        let failing = self.failing.clone();
        let mut watch =
            (notes.is_some() || failing.is_some()).then_some(HandlerWatch { notes, failing, next_work: None });
        let mut first_panic_at = None;
        while let Some(mut fork) = self.take_fork(real, request, clock) {
            let actor = fork.machine.type_name();
            let entries = Entries::of_commands(request.first, result.commands.clone());
            let undoes_panics = !failed.is_empty() || clock.now() < self.undoes_until;
            let attempt = attempt(&mut *fork.machine, &entries, &mut watch, undoes_panics);
            for work in fork.machine.handlers().take_undone() {
                match result.mark(request, actor, work) {
                    Marking::Handler(id) => failed.push(Some(id)),
                    Marking::Command => failed.push(None),
                    Marking::Impossible => {}
                }
            }
            let work = match attempt {
                Attempt::Applied => {
                    name_failed_handlers(&mut result, &failed, &mut *fork.machine);
                    self.fork = Some(CurrentFork { rehearsals: fork.rehearsals.saturating_add(1), ..fork });
                    break;
                }
                Attempt::Stuck => {
                    name_failed_handlers(&mut result, &failed, &mut *fork.machine);
                    break;
                }
                Attempt::Panicked(work) => work,
            };
            let handler = match result.mark(request, actor, work) {
                Marking::Handler(id) => Some(id),
                Marking::Command => None,
                Marking::Impossible => break,
            };
            failed.push(handler);
            let spent = clock.now().since(*first_panic_at.get_or_insert(clock.now()));
            let is_call = handler.is_none() && matches!(request.purpose, Purpose::Calls);
            if is_call && failed.len() >= BURST_PANICS && spent >= BURST_TIME {
                fork.machine.handlers().watch = watch.take();
                result.refuse_suspects(request.first, &mut *fork.machine);
                watch = fork.machine.handlers().watch.take();
            }
        }
        if !failed.is_empty() {
            self.undoes_until = clock.now().after(UNDOES_FOR);
        }
        result
    }

    /// Returns the digest of the real state, and pays for it.
    fn watch(&mut self, real: &dyn Original, budget: &HostBudget, clock: &Clock) -> Option<u64> {
        let began = clock.now();
        let hash = real.digest().compute(&|| true).ok();
        let took = clock.now().since(began);
        self.watch_time += took;
        budget.pay_for_watch(began, took);
        hash.map(|hash| hash.whole)
    }
}

/// Applies the entries to the fork once, and lends it the watch meanwhile.
fn attempt(fork: &mut dyn Fork, entries: &Entries, watch: &mut Option<HandlerWatch>, undoes_panics: bool) -> Attempt {
    fork.handlers().undoes_panics = undoes_panics;
    fork.handlers().watch = watch.take();
    let outcome = silently(|| fork.apply(entries));
    let index = fork.position().index;
    let handlers = fork.handlers();
    *watch = handlers.watch.take();
    handlers.undoes_panics = false;
    if let Some(refused) = handlers.take_refused() {
        return Attempt::Panicked(refused);
    }
    match outcome {
        Ok(true) => Attempt::Applied,
        Ok(false) => Attempt::Stuck,
        Err(panic) => Attempt::Panicked(handlers.blame(index, panic)),
    }
}

/// Gives each panic of a single handler the name that the state machine has reported when it skipped that handler.
fn name_failed_handlers(result: &mut Rehearsed, failed: &[Option<HandlerId>], fork: &mut dyn Fork) {
    let mut names = fork.handlers().take_names();
    for (panic, handler) in result.panics.iter_mut().zip(failed) {
        if let Some(name) = handler.and_then(|id| names.remove(&id)) {
            panic.name = name;
        }
    }
}
