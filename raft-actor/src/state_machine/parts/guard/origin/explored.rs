//! A member's origin on small plain values, so that an exhaustive search can copy and compare its states.
//!
//! Builds and terms are small numbers. Each function calls the production rule with its name.
//!
//! There are no log indexes. An origin compares them only with the index of a check, and the search gives each verdict before the next
//! entry. So every index that an origin holds lies before the next check.

use std::hash::{Hash, Hasher};

use raft_actor_core::{LogIndex, LogPosition, Term};

use super::super::replay_decision::{Decision, Findings, decide};
use super::Origin;
use crate::encoding::Comparison;
use crate::envelope::{Standing, Trust};
use crate::executable::Executable;

/// What a member says of its state beside a digest.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct ExploredStanding(pub(crate) Standing);

impl ExploredStanding {
    /// Returns whether a check has found that another state has answered the commands.
    pub fn is_refuted(self) -> bool {
        self.0.trust == Trust::Refuted
    }
}

impl Hash for ExploredStanding {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        let Standing { trust, has_answered } = self.0;
        hasher.write(&[trust as u8, has_answered.into()]);
    }
}

/// Stands for the index of any entry before the present check.
const EARLIER: LogIndex = LogIndex::new(1);
const CHECK: LogIndex = LogIndex::new(2);

/// What a member knows about the builds that have answered the commands in its state. The fields are those of the production type.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash)]
pub struct ExploredOrigin {
    leader: Option<u8>,
    since: u8,
    earlier_leader: Option<u8>,
    earlier_since: u8,
    earlier_until: u8,
    rolls_back_to: Option<u8>,
    is_unconfirmed: bool,
    is_secondhand: bool,
    has_answered: bool,
    is_refuted: bool,
    is_disputed: bool,
    is_copy: bool,
    led: Option<u8>,
    met: [Option<u8>; 2],
    term_at_start: u8,
    knows_no_leader: bool,
}

fn executable(build: u8) -> Executable {
    Executable::new(build.into())
}

fn number_of_build(wanted: Executable) -> u8 {
    (0..u8::MAX).find(|build| executable(*build) == wanted).expect("each executable was made from a small number")
}

fn term(number: u8) -> Term {
    Term::new(number.into())
}

fn number_of_term(term: Term) -> u8 {
    term.get().try_into().expect("each term was made from a small number")
}

impl ExploredOrigin {
    fn of(origin: Origin) -> Self {
        Self {
            leader: origin.leader.map(number_of_build),
            since: number_of_term(origin.since),
            earlier_leader: origin.earlier_leader.map(number_of_build),
            earlier_since: number_of_term(origin.earlier_since),
            earlier_until: number_of_term(origin.earlier_until),
            rolls_back_to: origin.rolls_back_to.map(number_of_build),
            is_unconfirmed: origin.unconfirmed_at.is_some(),
            is_secondhand: origin.secondhand_at.is_some(),
            has_answered: origin.answered_at.is_some(),
            is_refuted: origin.is_refuted,
            is_disputed: origin.is_disputed,
            is_copy: origin.is_copy,
            led: origin.led.map(number_of_term),
            met: origin.met.map(|met| met.map(number_of_term)),
            term_at_start: number_of_term(origin.term_at_start),
            knows_no_leader: origin.knows_no_leader,
        }
    }

    /// A new field of the production type does not compile until it is added here.
    fn origin(self) -> Origin {
        Origin {
            leader: self.leader.map(executable),
            since: term(self.since),
            earlier_leader: self.earlier_leader.map(executable),
            earlier_since: term(self.earlier_since),
            earlier_until: term(self.earlier_until),
            rolls_back_to: self.rolls_back_to.map(executable),
            unconfirmed_at: self.is_unconfirmed.then_some(EARLIER),
            secondhand_at: self.is_secondhand.then_some(EARLIER),
            answered_at: self.has_answered.then_some(EARLIER),
            is_refuted: self.is_refuted,
            is_disputed: self.is_disputed,
            is_copy: self.is_copy,
            led: self.led.map(term),
            met: self.met.map(|met| met.map(term)),
            term_at_start: term(self.term_at_start),
            knows_no_leader: self.knows_no_leader,
        }
    }

    fn change(&mut self, change: impl FnOnce(&mut Origin)) {
        let mut origin = self.origin();
        change(&mut origin);
        *self = Self::of(origin);
    }
}

#[allow(missing_docs, reason = "the functions are those of the production type")]
impl ExploredOrigin {
    pub fn unrecorded() -> Self {
        Self::of(Origin::unrecorded())
    }

    pub fn is_default(self) -> bool {
        self.origin().is_default()
    }

    pub fn for_record(self) -> Self {
        Self::of(self.origin().for_record())
    }

    pub fn starting_in(self, number: u8) -> Self {
        Self::of(self.origin().starting_in(term(number)))
    }

    pub fn has_outdated(self, stored: Self) -> bool {
        self.origin().has_outdated(&stored.origin())
    }

    pub fn standing(self) -> ExploredStanding {
        ExploredStanding(self.origin().standing())
    }

    pub fn is_rollback_to(self, build: u8) -> bool {
        self.origin().is_rollback_to(executable(build))
    }

    pub fn for_another_build(self, earlier: u8, own: u8) -> Self {
        Self::of(self.origin().for_another_build(executable(earlier), executable(own)))
    }

    pub fn with_leaders_of(self, recorded: u8, run: Self, own: u8) -> Self {
        Self::of(self.origin().with_leaders_of(executable(recorded), run.origin(), executable(own)))
    }

    pub fn on_leader(&mut self, number: u8, other_build: Option<u8>) {
        self.change(|origin| origin.on_leader(term(number), other_build.map(executable)));
    }

    pub fn on_elected(&mut self, number: u8) {
        self.change(|origin| origin.on_elected(term(number)));
    }

    pub fn on_command(&mut self, number: u8) {
        self.change(|origin| origin.on_command(LogPosition::new(term(number), EARLIER)));
    }

    pub fn on_agreement(&mut self, shared: ExploredStanding) {
        self.change(|origin| origin.on_agreement(CHECK, shared.0));
    }

    pub fn on_unanimity(&mut self) {
        self.change(Origin::on_unanimity);
    }

    pub fn on_results_changed(&mut self) {
        self.change(|origin| origin.on_results_changed(EARLIER));
    }

    pub fn on_rolled_back(&mut self) {
        self.change(|origin| origin.on_rolled_back(EARLIER));
    }

    pub fn refute(&mut self) {
        self.change(Origin::refute);
    }

    pub fn on_dispute(&mut self) {
        self.change(Origin::on_dispute);
    }

    pub fn on_state_chosen(&mut self) {
        self.change(Origin::on_state_chosen);
    }

    pub fn on_state_replaced(&mut self) {
        self.change(|origin| origin.on_state_replaced(EARLIER));
    }
}

/// How a member goes on, whose replay of some commands has given another state than the recorded one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ExploredReplay {
    /// It loads the state of its last stop.
    LoadsStopState,
    /// It halts.
    Refuses,
    /// It keeps the replayed state, because its build has answered the commands.
    RollsBack,
    /// It keeps the replayed state, because the operator has accepted that.
    Accepts,
}

impl ExploredReplay {
    /// Calls the rules of `replay_decision`.
    pub fn after_difference(has_stop_state: bool, is_rolled_back: bool, is_accepted: bool) -> Self {
        let findings = Findings {
            comparison: Comparison::Differs,
            has_digest: true,
            may_differ: false,
            is_accepted,
            is_rolled_back,
            regains_field: false,
        };
        if has_stop_state && findings.needs_stop_state() {
            return Self::LoadsStopState;
        }
        match decide(findings) {
            Decision::Refuse => Self::Refuses,
            Decision::ContinueAfterRollback => Self::RollsBack,
            Decision::ContinueAsAccepted => Self::Accepts,
            Decision::Continue | Decision::ContinueUnchecked | Decision::ContinueLeniently => {
                unreachable!("a member does not pass over a proven difference")
            }
        }
    }
}
