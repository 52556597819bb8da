//! Keeps calls that panic again and again from using up the leader's time.
//!
//! Each panic leaves a fork half changed, and all other calls wait for the next clone of the state. Healthy calls need that fork too, so
//! it would not help to clone less often. Instead, the leader keeps the half-changed fork for a while as a *sieve*, and runs each call
//! there first. A call that repeats a known panic is refused, and never reaches the clean fork.
//!
//! **Safety.** The state of the sieve is wrong, so its panics prove nothing. It only refuses: the caller gets `Overloaded`, and neither a
//! session nor an idempotency key remembers that. The later calls of an ordered session then come too early, and their address sends them
//! again. Only the clean fork fails a call, and it still rehearses all that the sieve lets pass.
//!
//! **Progress.** If the panics recur on the sieve or have equal commands, clones take at most a fifth of the time. A single panic
//! refuses nothing.

use std::collections::VecDeque;
use std::time::Duration;

use bytes::Bytes;
use raft_actor_core::{Commands, Entries, LogIndex, LogPosition, Term, Time};
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use super::fork::{Attempt, OwnedFork};
use super::handlers::name_of_command;
use super::panic_log::without_recording;
use super::watch::HandlerWatch;
use crate::clock::Clock;
use crate::state_machine::formats::entry::{self, DecodedEntry};

/// The time that a panic has cost counts this many times as a debt, which the passing time pays.
const DEBT_FACTOR: u32 = 5;
/// Maximum debt without a sieve. So panics may cost half a second before a call is refused.
const DEBT_MAX: Duration = Duration::from_secs(2);
/// Maximum number of panics that are remembered.
const KNOWN_MAX: usize = 64;

/// A panic on a clean fork.
struct KnownPanic {
    /// The hash of the command.
    command: u64,
    /// See [`site_of`].
    site: u64,
    has_passed_sieve: bool,
}

/// The panics since the debt was last paid.
#[derive(Default)]
struct KnownPanics(VecDeque<KnownPanic>);

impl KnownPanics {
    fn add(&mut self, panic: KnownPanic) {
        if self.0.len() == KNOWN_MAX {
            self.0.pop_front();
        }
        self.0.push_back(panic);
    }

    /// Returns whether this command panics although the sieve does not show it, for example only at its first run.
    fn escapes_sieve(&self, command: u64) -> bool {
        self.0.iter().any(|known| known.command == command && known.has_passed_sieve)
    }

    /// Returns whether a panic on the sieve repeats a real one.
    ///
    /// The half of a change can let healthy calls panic too. So a command that has never really panicked is suspect only at a site where
    /// several commands have.
    fn is_repeated_by(&self, command: u64, site: u64) -> bool {
        let mut at_site = self.0.iter().filter(|known| known.site == site);
        let first = at_site.next();
        let has_several_commands = first.is_some_and(|first| at_site.any(|other| other.command != first.command));
        has_several_commands || self.0.iter().any(|known| known.command == command)
    }
}

/// Returns a hash of the command's variant and of the place of its panic.
fn site_of(command: &[u8], place: Option<&str>) -> u64 {
    let of_place = xxh3_64(place.unwrap_or_default().as_bytes());
    xxh3_64_with_seed(name_of_command(Some(command), "").as_bytes(), of_place)
}

/// Counts the time that panics have cost, and refuses calls while that is too much.
#[derive(Default)]
pub(super) struct Sieve {
    /// The half-changed fork, with the term of its leader.
    fork: Option<(Term, OwnedFork)>,
    known: KnownPanics,
    debt_paid_at: Time,
}

impl Sieve {
    /// Takes the fork on which a call has panicked. `framed`: the entry of the call, which has its mark.
    pub(super) fn on_panic(&mut self, fork: OwnedFork, framed: &[u8], place: Option<&str>, now: Time) {
        let has_passed_sieve = self.fork.take().is_some();
        if now < self.debt_paid_at {
            self.fork = Some((fork.position().term, fork));
        } else {
            self.known = KnownPanics::default();
        }
        let (_, unmarked) = DecodedEntry::split_mark(framed);
        if let Some(command) = DecodedEntry::decode(unmarked).command() {
            let site = site_of(command.bytes, place);
            self.known.add(KnownPanic { command: xxh3_64(command.bytes), site, has_passed_sieve });
        }
    }

    /// Records that a panic has cost the time from `began` until now.
    pub(super) fn add_debt(&mut self, began: Time, now: Time) {
        self.debt_paid_at = self.debt_paid_at.max(began).after(now.since(began) * DEBT_FACTOR);
    }

    /// Gives the sieve the entries that it lacks, or drops it because its time or its term is over.
    pub(super) fn follow(&mut self, entries: &Entries, term: Term, clock: &Clock) {
        let Some((own_term, fork)) = &mut self.fork else { return };
        let now = clock.now();
        if *own_term >= term && self.debt_paid_at.since(now) > DEBT_MAX {
            without_recording(|| fork.catch_up(entries));
        } else {
            // To free a large state takes almost as long as to clone it.
            self.fork = None;
            self.add_debt(now, clock.now());
        }
    }

    /// Refuses the suspects among the commands from the index `from` on. The first command has the position `first`.
    pub(super) fn sift(
        &mut self,
        commands: &mut Commands,
        first: LogPosition,
        from: LogIndex,
        watch: &mut Option<HandlerWatch>,
    ) {
        let Some((_, fork)) = &mut self.fork else { return };
        let mut sifted = Vec::with_capacity(commands.len());
        let mut position = first;
        for framed in commands.each() {
            let is_refused =
                position.index >= from && without_recording(|| is_suspect(fork, &self.known, position, &framed, watch));
            sifted.push(if is_refused { entry::refused_entry(&framed) } else { framed });
            position.index = position.index.next();
        }
        *commands = Commands::from(sifted);
    }
}

/// Runs one entry on the sieve, and returns whether to refuse it.
fn is_suspect(
    sieve: &mut OwnedFork,
    known: &KnownPanics,
    position: LogPosition,
    framed: &Bytes,
    watch: &mut Option<HandlerWatch>,
) -> bool {
    let mut run = |framed: Bytes| {
        // The sieve may have applied other commands at this index, which the leader has not appended.
        sieve.move_to(position.index.prev());
        let attempt = sieve.attempt(&Entries::of_commands(position, Commands::from(vec![framed])), watch, false);
        sieve.handlers().clear_reports();
        attempt
    };
    let Some(command) = DecodedEntry::decode(framed).command() else {
        run(framed.clone());
        return false;
    };
    let hash = xxh3_64(command.bytes);
    if known.escapes_sieve(hash) {
        return true;
    }
    let Attempt::Panicked(work) = run(framed.clone()) else { return false };
    let (_, place) = work.panic;
    if known.is_repeated_by(hash, site_of(command.bytes, place.as_deref())) {
        return true;
    }
    // Without an answer to this call, the sieve would skip the later calls of an ordered session, and so let them pass.
    run(entry::failed_entry(framed));
    false
}
