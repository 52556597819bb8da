//! Applies commands to a fork of the leader's state, until all handlers that panic are marked.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use raft_actor_core::{Entries, LogIndex, Term, Time};

use super::fork::{Attempt, Fork, Original, OwnedFork};
use super::handlers::{FailedWork, HandlerId};
use super::marking::{Marking, Purpose, Rehearse, Rehearsed};
use super::panic_log::PanicLog;
use super::sieve::Sieve;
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
/// How long a clone that panics is not logged again.
const REPORTED_FOR: Duration = Duration::from_secs(3_600);
/// The rehearsals of the entries before this one are checked for changes of the real state, for at most this long in all.
const WATCHED_BEFORE: LogIndex = LogIndex::new(1_000);
const WATCH_TIME_MAX: Duration = Duration::from_millis(100);
/// The digest before a rehearsal is given up after this time, and none follows. Otherwise a new leader would hash all of a large state twice.
const WATCH_DIGEST_TIME_MAX: Duration = Duration::from_millis(20);

struct CurrentFork {
    machine: OwnedFork,
    term: Term,
    rehearsals: u32,
    renew_at: Time,
}

/// The rehearsal of one request, which may take several attempts.
struct Rehearsal<'a> {
    request: &'a Rehearse,
    result: Rehearsed,
    /// The handler of each panic, unless its whole command has failed.
    failed: Vec<Option<HandlerId>>,
    watch: Option<HandlerWatch>,
}

/// What follows an attempt.
enum NextStep {
    End,
    /// Another attempt, on a new fork.
    Repeat,
    /// The same, because the call with this entry has panicked at this place. `fork` may be half changed.
    RepeatAfterCall {
        fork: OwnedFork,
        index: LogIndex,
        framed: Bytes,
        place: Option<String>,
    },
}

/// Keeps the fork of a leader.
pub(crate) struct Rehearser {
    failing: Option<Arc<str>>,
    panic_log: PanicLog,
    fork: Option<CurrentFork>,
    sieve: Sieve,
    watch_time: Duration,
    undoes_until: Time,
    reports_failed_fork_at: Time,
}

impl Rehearser {
    /// `failing`: the ids of the handlers that the operator lets fail.
    pub(crate) fn new(failing: Option<Arc<str>>, panic_log: PanicLog) -> Self {
        Self {
            failing,
            panic_log,
            fork: None,
            sieve: Sieve::default(),
            watch_time: Duration::ZERO,
            undoes_until: Time::ZERO,
            reports_failed_fork_at: Time::ZERO,
        }
    }

    /// Gives the fork the entries that run no handler and so were not rehearsed. An entry of another term ends the leadership.
    pub(crate) fn follow(&mut self, entries: &Entries, clock: &Clock) {
        let Some(last) = entries.last_position() else { return };
        self.fork.take_if(|fork| last.term > fork.term || !fork.machine.catch_up(entries));
        self.sieve.follow(entries, last.term, clock);
    }

    /// Returns a fork at the end of the log, unless the log has an entry that this build cannot apply.
    fn take_fork(&mut self, real: &dyn Original, request: &Rehearse, clock: &Clock) -> Option<CurrentFork> {
        let term = request.first.term;
        let now = clock.now();
        let is_fit = |fork: &CurrentFork| fork.term == term && (fork.rehearsals < RENEW_AFTER || now < fork.renew_at);
        let mut fork = self.fork.take().filter(is_fit).or_else(|| self.new_fork(real, term, clock))?;
        fork.machine.catch_up(&request.unapplied).then_some(fork)
    }

    fn new_fork(&mut self, real: &dyn Original, term: Term, clock: &Clock) -> Option<CurrentFork> {
        let began = clock.now();
        let (slow_clones, state) = real.slow_clones();
        let forked = slow_clones.time(state, || silently(|| real.fork()));
        let machine = forked.map_err(|panic| self.report_failed_fork(panic, began)).ok()??;
        let took = clock.now().since(began);
        let renew_at = began.after((took * RENEW_AFTER).max(Duration::from_secs(1)));
        Some(CurrentFork { machine: OwnedFork::new(machine, self.panic_log.clone()), term, rehearsals: 0, renew_at })
    }

    fn report_failed_fork(&mut self, (text, place): CaughtPanic, now: Time) {
        if self.reports_failed_fork_at <= now {
            self.reports_failed_fork_at = now.after(REPORTED_FOR);
            crate::log::error!(panic = ?format!("{text:.1000}"), place,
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
        // The first command of a group is worth any wait, because a large first state would never be watched otherwise.
        let time_max = if real.is_initial() { Duration::MAX } else { WATCH_DIGEST_TIME_MAX };
        let before = is_watched.then(|| self.watch(real, time_max, budget, clock)).flatten();
        let rehearsed = self.run(real, request, clock);
        let has_changed = before
            .is_some_and(|before| self.watch(real, Duration::MAX, budget, clock).is_some_and(|after| after != before));
        if has_changed {
            let source = io::Error::other(
                "a clone of the state shares data with it, as behind an Arc<Mutex<_>>, so each command would change that twice. Let the \
                 state own its data, or turn supervision off. The command was not written",
            );
            return Err(MachineError::Failed { action: "be supervised", source });
        }
        Ok(rehearsed)
    }

    /// Applies the commands to a fork. After each panic, marks it and begins again with a new fork.
    fn run(&mut self, real: &mut dyn Original, request: &Rehearse, clock: &Clock) -> Rehearsed {
        if request.is_fork_wrong {
            self.fork = None;
        }
        let notes = real.note_rehearsal();
        let failing = self.failing.clone();
        let watch = (notes.is_some() || failing.is_some()).then_some(HandlerWatch { notes, failing, next_work: None });
        let result = Rehearsed { commands: request.commands.clone(), ..Rehearsed::default() };
        let mut rehearsal = Rehearsal { request, result, failed: Vec::new(), watch };
        let mut to_sift = Some(request.first.index);
        // Since when the rehearsal has done only work that a call's panic has made necessary.
        let mut wasted_since = None;
        while let Some(fork) = self.take_fork(real, request, clock) {
            if let Some(since) = &mut wasted_since {
                let now = clock.now();
                self.sieve.add_debt(*since, now);
                *since = now;
            }
            if let Some(from) = to_sift.take() {
                self.sift(&mut rehearsal, from, clock);
            }
            match self.attempt(fork, &mut rehearsal, clock) {
                NextStep::End => break,
                NextStep::Repeat => {}
                NextStep::RepeatAfterCall { fork, index, framed, place } => {
                    let now = clock.now();
                    wasted_since.get_or_insert(now);
                    self.sieve.on_panic(fork, &framed, place.as_deref(), now);
                    to_sift = Some(index);
                }
            }
        }
        if !rehearsal.failed.is_empty() {
            self.undoes_until = clock.now().after(UNDOES_FOR);
        }
        rehearsal.result
    }

    /// Refuses the calls from this index on that would probably cost another fork.
    fn sift(&mut self, Rehearsal { request, result, watch, .. }: &mut Rehearsal<'_>, from: LogIndex, clock: &Clock) {
        self.sieve.follow(&request.unapplied, request.first.term, clock);
        match request.purpose {
            Purpose::Calls => self.sieve.sift(&mut result.commands, request.first, from, watch),
            // An alarm has no caller who could repeat it.
            Purpose::Alarm { .. } => {}
        }
    }

    /// Applies the commands once, and marks the panics. Keeps the fork if it has applied all commands.
    fn attempt(&mut self, mut fork: CurrentFork, rehearsal: &mut Rehearsal<'_>, clock: &Clock) -> NextStep {
        let request = rehearsal.request;
        let actor = fork.machine.type_name();
        let marks_before = rehearsal.failed.len();
        let entries = Entries::of_commands(request.first, rehearsal.result.commands.clone());
        let undoes_panics = marks_before > 0 || clock.now() < self.undoes_until;
        let attempt = fork.machine.attempt(&entries, &mut rehearsal.watch, undoes_panics);
        for work in fork.machine.handlers().take_undone() {
            rehearsal.mark(actor, work);
        }
        match attempt {
            Attempt::Applied => {
                rehearsal.name_failed_handlers(&mut *fork.machine);
                self.fork = Some(CurrentFork { rehearsals: fork.rehearsals.saturating_add(1), ..fork });
                NextStep::End
            }
            Attempt::Stuck => {
                rehearsal.name_failed_handlers(&mut *fork.machine);
                NextStep::End
            }
            // Without a further mark, a new fork would end in the same way.
            Attempt::Restart if fork.rehearsals == 0 && rehearsal.failed.len() == marks_before => NextStep::End,
            Attempt::Restart => NextStep::Repeat,
            Attempt::Panicked(work) => {
                let index = work.index;
                let (_, place) = work.panic.clone();
                match rehearsal.mark(actor, work) {
                    Marking::Handler(_) => NextStep::Repeat,
                    Marking::Command(framed) => NextStep::RepeatAfterCall { fork: fork.machine, index, framed, place },
                    Marking::Impossible => NextStep::End,
                }
            }
        }
    }

    /// Returns the digest of the real state, unless it takes longer than `time_max`, and pays for it.
    fn watch(&mut self, real: &dyn Original, time_max: Duration, budget: &HostBudget, clock: &Clock) -> Option<u64> {
        let began = clock.now();
        let hash = real.digest().compute(&|| clock.now().since(began) < time_max).ok();
        let took = clock.now().since(began);
        self.watch_time += if hash.is_none() && took >= time_max { WATCH_TIME_MAX } else { took };
        budget.pay_for_watch(began, took);
        hash.map(|hash| hash.whole)
    }
}

impl Rehearsal<'_> {
    fn mark(&mut self, actor: &str, work: FailedWork) -> Marking {
        let marking = self.result.mark(self.request, actor, work);
        match marking {
            Marking::Handler(id) => self.failed.push(Some(id)),
            Marking::Command(_) => self.failed.push(None),
            Marking::Impossible => {}
        }
        marking
    }

    /// Gives each panic of a single handler the name that the state machine has reported when it skipped that handler.
    fn name_failed_handlers(&mut self, fork: &mut dyn Fork) {
        let mut names = fork.handlers().take_names();
        for (panic, handler) in self.result.panics.iter_mut().zip(&self.failed) {
            if let Some(name) = handler.and_then(|id| names.remove(&id)) {
                panic.name = name;
            }
        }
    }
}
