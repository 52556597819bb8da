//! Checks that only one state serves after a verdict. It reads the verdicts from the committed log, and knows nothing of digests.

use std::collections::{BTreeMap, BTreeSet};

use raft_actor::consensus::LogIndex;
use raft_simulator::Violation;
use serde::Deserialize;

use super::observer::observe;
use super::operator::{Operator, shop};
use super::require;
use super::tills::Booking;

/// What the checks need of a verdict, as `docs/internals/DISK_FORMAT.md` describes it.
#[derive(Debug, Clone, Deserialize)]
struct Verdict {
    check: u64,
    ruling: String,
}

/// The verdicts of one till, and the states from which its members have answered queries.
#[derive(Default)]
pub(super) struct TillVerdicts {
    /// The last verdict that was read.
    read_through: LogIndex,
    /// The verdicts since the operator last chose a state, by their indexes.
    binding: BTreeMap<u64, Verdict>,
    /// Whether a verdict has left the decision to a later check, and none has decided since.
    is_undecided: bool,
    /// The states that have served since they were last checked.
    served: BTreeSet<Vec<Booking>>,
    /// For each binding verdict, the bookings before its check in the first state that has served after it.
    named: BTreeMap<u64, Vec<Booking>>,
}

impl TillVerdicts {
    pub(super) fn on_served(&mut self, bookings: &[Booking]) {
        self.served.insert(bookings.to_vec());
    }

    pub(super) fn is_undecided(&self) -> bool {
        self.is_undecided
    }

    /// Returns whether this entry may be a verdict. Each one has had a reason, but a member that lacks its digest may meet it much later.
    pub(super) fn may_stop_at(&self, index: LogIndex) -> bool {
        index <= self.read_through
    }

    /// A state that has a booking after a verdict has passed it. So the verdict was committed before that state has served.
    fn check_served(&mut self) -> Result<(), Violation> {
        for state in std::mem::take(&mut self.served) {
            let end = state.last().map_or(0, |last| last.index);
            let mut is_overruled = false;
            for (index, Verdict { check, ruling }) in self.binding.range(..end).rev() {
                if ruling == "Agrees" || (ruling == "Undecided" && is_overruled) {
                    continue;
                }
                is_overruled |= ruling == "LeaderOutvoted";
                let checked = Vec::from_iter(state.iter().copied().filter(|booking| booking.index < *check));
                let named = self.named.entry(*index).or_insert_with(|| checked.clone());
                require(ruling != "AllStop" && *named == checked, "only_one_state_serves", || {
                    format!("after the verdict {ruling} at {index}, {named:?} and {checked:?} have served")
                })?;
            }
        }
        Ok(())
    }
}

impl Operator<'_> {
    /// Reads the new verdicts of a till, and checks the states that have served.
    pub(super) fn check_verdicts(&self, till: u64) -> Result<(), Violation> {
        let group = self.machines.ids().into_iter().find_map(|node| Some(shop(node)?.member(till)?.group()));
        let Some(group) = group else { return Ok(()) };
        let committed = self.world.observe_group(group).verdicts;
        observe(|seen| {
            let verdicts = seen.verdicts.entry(till).or_default();
            let read_through = verdicts.read_through;
            for (index, bytes) in committed.into_iter().filter(|(index, _)| *index > read_through) {
                let verdict: Verdict = rmp_serde::from_slice(&bytes).expect("a verdict has its documented fields");
                let is_justified = seen.has_differed || verdict.ruling == "Agrees";
                require(is_justified, "no_false_alarm", || format!("{verdict:?} at {index}"))?;
                match verdict.ruling.as_str() {
                    "Agrees" => seen.counts.mistake_stop_ended += 1,
                    "LeaderOnly" => seen.counts.mistake_left_no_majority += 1,
                    "Undecided" => seen.counts.mistake_left_undecided += 1,
                    "LeaderOutvoted" => seen.counts.verdict_outvoted_its_leader += 1,
                    "AllStop" => seen.counts.mistake_stopped_all += 1,
                    _ => {}
                }
                if verdict.ruling != "Agrees" {
                    verdicts.is_undecided = verdict.ruling == "Undecided";
                }
                verdicts.binding.insert(index.get(), verdict);
                verdicts.read_through = index;
            }
            // The messages of a repair may arrive long after it has begun, so its end is known only when the members agree.
            if seen.is_repairing || !self.accepted_replays.is_empty() || seen.has_accepted_loss {
                verdicts.binding.clear();
            }
            verdicts.check_served()
        })
    }
}
