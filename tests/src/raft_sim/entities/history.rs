//! Compares what the clients were told with what the entities hold in the end.
//!
//! An office lists its calls in order, so linearizability needs no search. The calls that were applied determine all letters.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::time::Duration;

use raft_actor_entities::EntityError;
use raft_simulator::{Report, Violation};

use super::post::{Journal, Rule};

pub(super) fn require(holds: bool, invariant: &'static str, what: fmt::Arguments<'_>) -> Result<(), Violation> {
    if holds { Ok(()) } else { Err(Violation { invariant, node: None, what: what.to_string() }) }
}

#[derive(Default)]
pub(super) struct History {
    /// All calls, by their ids.
    calls: Vec<Call>,
    /// For each office, the ids that clients have seen at the places of its list, from 1.
    seen: BTreeMap<u64, BTreeMap<usize, usize>>,
    reads: u64,
    deleted: u64,
    /// The ticket, the id and the punch of each job that a worker has got.
    pub(super) jobs: BTreeSet<(u64, u64, usize)>,
    pub(super) seen_rarely: raft_simulator::RareSituationCounts,
}

struct Call {
    routes: Vec<Vec<u64>>,
    /// When the call was answered, or its error. `None` if its host has crashed.
    outcome: Option<Result<Duration, EntityError>>,
}

impl History {
    /// Returns the id of a new call.
    pub(super) fn begin_call(&mut self, routes: Vec<Vec<u64>>) -> usize {
        self.calls.push(Call { routes, outcome: None });
        self.calls.len() - 1
    }

    pub(super) fn end_call(&mut self, id: usize, outcome: Result<Duration, EntityError>) {
        self.calls[id].outcome = Some(outcome);
    }

    /// Returns how many calls an office has at least, because a client has seen them.
    pub(super) fn length(&self, office: u64) -> usize {
        self.seen.get(&office).and_then(BTreeMap::last_key_value).map_or(0, |(place, _)| *place)
    }

    pub(super) fn record_place(&mut self, office: u64, place: usize, id: usize) -> Result<(), Violation> {
        let first = *self.seen.entry(office).or_default().entry(place).or_insert(id);
        require(
            first == id,
            "linearizable_call",
            format_args!("the calls {first} and {id} are both number {place} of office {office}"),
        )
    }

    /// Checks an answer to a read. `length` is that from before the read.
    pub(super) fn record_read(&mut self, address: u64, length: usize, journal: &Journal) -> Result<(), Violation> {
        self.reads += 1;
        if let Some((rule, what)) = &journal.complaint {
            let invariant = match rule {
                Rule::Order => "messages_once_in_order",
                Rule::Content => "messages_arrive_unchanged",
                Rule::Version => "messages_wait_for_their_version",
                Rule::Timeline => "entity_time_goes_forward",
                Rule::Timer => "alarm_is_never_early",
            };
            return Err(Violation { invariant, node: None, what: format!("at address {address}, {what}") });
        }
        let found = journal.calls.len();
        require(
            found >= length,
            "linearizable_read",
            format_args!("office {address} had {length} calls, and then {found}"),
        )?;
        (1..).zip(&journal.calls).try_for_each(|(place, id)| self.record_place(address, place, *id))
    }

    /// Checks the journals of all addresses, when no timer is set and no message is on its way. A restored cluster has to hold the
    /// calls that were answered before its backup began.
    pub(super) fn audit(&mut self, journals: &[Journal], backup: Option<Duration>) -> Result<(), Violation> {
        let mut applied = BTreeSet::new();
        let mut letters = BTreeMap::new();
        for (address, journal) in (0..).zip(journals) {
            self.record_read(address, if backup.is_some() { 0 } else { self.length(address) }, journal)?;
            for id in journal.calls.iter().chain(journal.tickets.iter().flatten()) {
                require(applied.insert(*id), "applied_once", format_args!("office {address} has call {id} twice"))?;
                for hop in self.calls[*id].routes.iter().flat_map(|route| route.windows(2)) {
                    *letters.entry((hop[0], hop[1])).or_insert(0) += 1;
                }
            }
        }
        self.deleted = self.deleted.max(journals.iter().map(|journal| journal.tickets.len() as u64).sum());
        for (id, call) in self.calls.iter().enumerate() {
            match &call.outcome {
                Some(Ok(at)) if backup.is_none_or(|began| *at < began) => {
                    require(applied.contains(&id), "nothing_is_lost", format_args!("call {id} was answered at {at:?}"))?
                }
                Some(Err(error)) if !error.maybe_applied() => require(
                    !applied.contains(&id),
                    "failed_is_not_applied",
                    format_args!("call {id} was told: {error}"),
                )?,
                Some(_) | None => {}
            }
        }
        let invariant = if backup.is_some() { "backup_is_a_consistent_cut" } else { "messages_match_their_calls" };
        for (from, sender) in (0..).zip(journals) {
            for (to, receiver) in (0..).zip(journals) {
                let [due, sent, received] =
                    [letters.get(&(from, to)), sender.sent.get(&to), receiver.received.get(&from)]
                        .map(|count| count.copied().unwrap_or(0));
                require(
                    due == sent && sent == received,
                    invariant,
                    format_args!("of {due} letters from {from} to {to}, {sent} were sent and {received} received"),
                )?;
            }
        }
        Ok(())
    }

    /// Checks that each punch has reached a worker, under an id of its own.
    pub(super) fn audit_jobs(&self, journals: &[Journal]) -> Result<(), Violation> {
        for (one, next) in self.jobs.iter().zip(self.jobs.iter().skip(1)) {
            require((one.0, one.1) != (next.0, next.1), "job_ids_never_repeat", format_args!("{one:?} and {next:?}"))?;
        }
        let mut punches = journals.iter().flat_map(|journal| &journal.tickets).flatten();
        let lost = punches.find(|punch| self.jobs.iter().all(|(.., done)| done != *punch));
        require(lost.is_none(), "jobs_outlive_their_entity", format_args!("no worker has got the punch {lost:?}"))
    }

    pub(super) fn add_counts(&self, report: &mut Report) {
        for call in &self.calls {
            report.acked_writes += u64::from(matches!(call.outcome, Some(Ok(_))));
            report.situations.entity_call_met_full_queue +=
                u64::from(matches!(call.outcome, Some(Err(EntityError::QueueFull { .. }))));
        }
        report.situations.add(&self.seen_rarely);
        report.answered_reads += self.reads;
        report.situations.entity_deleted += self.deleted;
    }
}
