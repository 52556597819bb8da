//! Whether a member's state is the one that clients have seen. This is pure code.
//!
//! The leader answers a write, so clients see what the leader's build computes. A member that applies the command with another build may
//! get another state, and so may any number of members. Their equal digests then prove nothing. So each member notes whether it has
//! applied such a command, and whether it has answered one itself. A check compares these [standings](Standing) beside the digests.
//!
//! A member that misses a term takes its leader for the last one that it has known. That may be wrong, and so may a snapshot. Such a
//! state is *secondhand*: it takes the standing of the members that share it, and confirms none of them.
//!
//! A majority has met each leader that has answered a command, so every other majority has a member that knows that leader's build.
//! Therefore a member stores the build when it meets the leader, even if it has halted and applies nothing.
//!
//! **A rollback replaces no recorded state whose results clients were told.** `handle/state_check/right_state.rs` states what the standings
//! achieve in a check. It also names the model that explores both properties, and says why this rule is frozen.

use raft_actor_core::{LogIndex, LogPosition, Term};
use serde::{Deserialize, Serialize};

use crate::envelope::{Standing, Trust};
use crate::executable::Executable;

#[cfg(feature = "explore")]
pub(super) mod explored;

/// What a member knows about the builds that have answered the commands in its state. It is a part of the member's record.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Origin {
    /// The executable of the leaders from the term `since` on. `None` stands for the member's own build.
    leader: Option<Executable>,
    since: Term,
    /// The same for the leaders before that term, from `earlier_since` on. The member has forgotten still earlier builds.
    earlier_leader: Option<Executable>,
    earlier_since: Term,
    /// The last term of that earlier build which the member knows of. Either build may have led between this term and `since`.
    earlier_until: Term,
    /// The earlier executable of this member, as long as no other one has answered a command. Its replay gives what clients have seen.
    rolls_back_to: Option<Executable>,
    /// A command that another build has answered, unless a later check has confirmed the state.
    unconfirmed_at: Option<LogIndex>,
    /// A command of a leader that the member has not met, or the end of a snapshot, unless a later check has agreed.
    secondhand_at: Option<LogIndex>,
    /// A command that a member with this state has answered, unless a later check has confirmed the state.
    answered_at: Option<LogIndex>,
    /// Whether a check has found that another state has answered the commands.
    is_refuted: bool,
    /// Whether a check has found another state of the same build, and this member has kept serving.
    is_disputed: bool,
    /// Whether the state comes from a snapshot, unless a later check has agreed.
    is_copy: bool,
    /// The last term in which this member has led, in this run.
    #[serde(skip)]
    led: Option<Term>,
    /// The last two terms whose leaders it has met in this run.
    #[serde(skip)]
    met: [Option<Term>; 2],
    /// The term of the last entry in the log at the start of this run.
    #[serde(skip)]
    term_at_start: Term,
    /// Whether the member has no record, and has met no leader yet.
    #[serde(skip)]
    knows_no_leader: bool,
}

impl Origin {
    pub(super) fn is_default(&self) -> bool {
        self.for_record() == Self::default()
    }

    /// Returns what is worth storing.
    pub(super) fn for_record(self) -> Self {
        Self { led: None, met: [None; 2], term_at_start: Term::default(), knows_no_leader: false, ..self }
    }

    /// Returns the origin for a run whose log ends with an entry of this term.
    pub(super) fn starting_in(self, term: Term) -> Self {
        Self { term_at_start: term, ..self }
    }

    /// Returns the origin of a member without a record. The first leader that it meets stands for all earlier ones.
    pub(super) fn unrecorded() -> Self {
        Self { knows_no_leader: true, ..Self::default() }
    }

    /// Returns whether a crash must not bring back `stored`. The other differences would cost a write for each check.
    pub(super) fn has_outdated(&self, stored: &Self) -> bool {
        let essence = |origin: &Self| {
            let doubts = (origin.unconfirmed_at.is_some(), origin.is_refuted, origin.is_disputed);
            (origin.leader, origin.since, origin.rolls_back_to, origin.is_copy, doubts)
        };
        let has_lost_answer = stored.answered_at.is_some() && self.answered_at.is_none();
        let is_firsthand_again = stored.secondhand_at.is_some() && self.secondhand_at.is_none();
        let has_new_answer = stored.answered_at.is_none() && self.answered_at.is_some();
        let is_in_doubt = self.unconfirmed_at.is_some() || self.is_disputed;
        essence(self) != essence(stored) || has_lost_answer || is_firsthand_again || (has_new_answer && is_in_doubt)
    }

    pub(super) fn standing(&self) -> Standing {
        let trust = if self.is_refuted {
            Trust::Refuted
        } else if self.unconfirmed_at.is_some() {
            Trust::Unconfirmed
        } else if self.secondhand_at.is_some() && self.is_copy {
            Trust::Copied
        } else if self.is_disputed {
            Trust::Disputed
        } else if self.secondhand_at.is_some() {
            Trust::Secondhand
        } else {
            Trust::Confirmed
        };
        Standing { trust, has_answered: self.answered_at.is_some() }
    }

    /// Returns whether this executable has answered all commands since the member last ran it.
    pub(super) fn is_rollback_to(&self, executable: Executable) -> bool {
        self.rolls_back_to == Some(executable)
    }

    /// Returns the origin for a run of the build `own`, which follows one of the build `earlier`.
    pub(super) fn for_another_build(self, earlier: Executable, own: Executable) -> Self {
        let renamed = |leader: Option<Executable>| match leader {
            None => Some(earlier),
            Some(other) if other == own => None,
            Some(other) => Some(other),
        };
        let has_rollback_to_leader = self.rolls_back_to.is_some() && self.rolls_back_to == self.leader;
        let rolls_back_to = if self.is_rollback_to(own) {
            None
        } else if has_rollback_to_leader {
            self.rolls_back_to
        } else if earlier == own {
            // Two builds in one executable differ only in their types, which other members do not learn.
            None
        } else {
            Some(earlier)
        };
        Self { leader: renamed(self.leader), earlier_leader: renamed(self.earlier_leader), rolls_back_to, ..self }
    }

    /// Returns this origin of the build `recorded`, with the leaders that a run of the build `own` has met before it took the record over.
    pub(super) fn with_leaders_of(self, recorded: Executable, run: Self, own: Executable) -> Self {
        // A leader answers nothing before it has taken the record over.
        if recorded == own || run.is_last_leader() {
            return self;
        }
        let Self { leader, since, earlier_leader, earlier_since, earlier_until, .. } =
            run.for_another_build(own, recorded);
        Self { leader, since, earlier_leader, earlier_since, earlier_until, ..self }
    }

    /// Another member leads in this term. `executable` is `None` if it has this member's build.
    pub(super) fn on_leader(&mut self, term: Term, executable: Option<Executable>) {
        if self.met[0] != Some(term) {
            self.met = [Some(term), self.met[0]];
        }
        if std::mem::take(&mut self.knows_no_leader) {
            self.leader = executable;
            self.earlier_leader = executable;
        }
        if executable != self.leader {
            self.earlier_leader = self.leader;
            self.earlier_since = self.since;
            self.earlier_until = self.met[1].unwrap_or(self.term_at_start);
            self.leader = executable;
            self.since = term;
        }
    }

    pub(super) fn on_elected(&mut self, term: Term) {
        self.on_leader(term, None);
        self.led = Some(term);
    }

    /// Returns whether the member itself is the last leader that it has met.
    fn is_last_leader(&self) -> bool {
        self.led.is_some() && self.led == self.met[0]
    }

    /// The member applies a command that no recorded state covers. Further ones of this term need no call until the next check.
    pub(super) fn on_command(&mut self, position: LogPosition) {
        let answerer = if position.term >= self.since { self.leader } else { self.earlier_leader };
        let is_forgotten = position.term < self.earlier_since;
        if answerer.is_some() || is_forgotten {
            self.unconfirmed_at = Some(position.index);
        }
        let has_met_leader = self.met.contains(&Some(position.term));
        if !has_met_leader {
            self.secondhand_at = Some(position.index);
        }
        // Any build may have led in such a term, even if the leaders before and after it have one build.
        let has_missed_term = !has_met_leader && position.term > self.term_at_start;
        let is_between_builds = self.earlier_until < position.term && position.term < self.since;
        if answerer != self.rolls_back_to || is_forgotten || is_between_builds || has_missed_term {
            self.rolls_back_to = None;
        }
        if self.led == Some(position.term) {
            self.answered_at = Some(position.index);
        }
    }

    /// Most voters had this member's state at the check with this index. `shared` is the standing of that state.
    pub(super) fn on_agreement(&mut self, check: LogIndex, shared: Standing) {
        if shared.is_confirmed() {
            self.unconfirmed_at.take_if(|index| *index < check);
            self.answered_at.take_if(|index| *index < check);
            self.secondhand_at.take_if(|index| *index < check);
            self.is_refuted = false;
            self.is_disputed = false;
            if self.secondhand_at.is_none() {
                self.is_copy = false;
            }
            return;
        }
        // The members that know this may be absent from a later check.
        if shared.trust != Trust::Disputed {
            self.unconfirmed_at.get_or_insert(check);
        }
        if shared.has_answered {
            self.answered_at.get_or_insert(check);
        }
    }

    /// All members that may have answered writes have this state, and none of them is confirmed. So no better one is left, and a rollback
    /// must keep it: a member that has it from a snapshot could not return to the earlier results.
    pub(super) fn on_unanimity(&mut self) {
        self.rolls_back_to = None;
    }

    /// The operator has accepted other results for the commands through this entry. This member has told no client of those.
    pub(super) fn on_results_changed(&mut self, through: LogIndex) {
        // If the earlier results were in doubt, the accepted ones may be those that clients were told. A rollback must not undo them.
        if self.standing().trust != Trust::Confirmed {
            self.rolls_back_to = None;
        }
        self.unconfirmed_at = Some(through);
        self.answered_at = None;
    }

    /// A rollback has replaced the results of the commands through this entry. If a check has confirmed a state, it was the replaced one.
    pub(super) fn on_rolled_back(&mut self, through: LogIndex) {
        self.unconfirmed_at.get_or_insert(through);
    }

    pub(super) fn refute(&mut self) {
        self.is_refuted = true;
    }

    /// Another member has another state, and this one keeps serving. Its copies on new members must not outvote that state.
    pub(super) fn on_dispute(&mut self) {
        self.is_disputed = true;
    }

    /// The operator has chosen the present state.
    pub(super) fn on_state_chosen(&mut self) {
        self.secondhand_at = None;
        self.unconfirmed_at = None;
        self.answered_at = None;
        self.is_refuted = false;
        self.is_disputed = false;
        self.is_copy = false;
    }

    /// The snapshot of another member, which ends at this entry, has replaced the state.
    pub(super) fn on_state_replaced(&mut self, index: LogIndex) {
        self.on_state_chosen();
        self.secondhand_at = Some(index);
        self.is_copy = true;
        // A later replay has only commands of the present leader and of later ones.
        self.rolls_back_to = self.leader;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const OLD: Executable = Executable::new(1);
    const NEW: Executable = Executable::new(2);
    const CONFIRMED: Standing = Standing::of(Trust::Confirmed);
    const UNCONFIRMED: Standing = Standing::of(Trust::Unconfirmed);

    fn at(term: u64, index: u64) -> LogPosition {
        LogPosition::new(Term::new(term), LogIndex::new(index))
    }

    /// A follower was upgraded, and has applied a command of the old leader.
    fn upgraded_follower() -> Origin {
        let mut origin = Origin::default().for_another_build(OLD, NEW);
        origin.on_leader(Term::new(2), Some(OLD));
        origin.on_command(at(2, 10));
        origin
    }

    #[test]
    fn one_build_leaves_nothing_to_store() {
        let mut origin = Origin::default();
        origin.on_leader(Term::new(2), None);
        origin.on_command(at(2, 10));
        assert!(origin.is_default());
    }

    #[test]
    fn command_of_another_build_needs_a_confirmed_state_to_agree() {
        let mut origin = upgraded_follower();
        origin.on_agreement(LogIndex::new(11), UNCONFIRMED);
        assert_eq!(origin.standing(), UNCONFIRMED);
        origin.on_agreement(LogIndex::new(9), CONFIRMED);
        assert_eq!(origin.standing(), UNCONFIRMED, "that check came before the command");
        origin.on_agreement(LogIndex::new(11), CONFIRMED);
        assert_eq!(origin.standing(), CONFIRMED);
    }

    #[test]
    fn command_of_an_earlier_term_belongs_to_the_earlier_leader() {
        let mut origin = Origin::default().for_another_build(OLD, NEW);
        origin.on_elected(Term::new(3));
        origin.on_command(at(2, 10));
        assert_eq!(origin.standing(), UNCONFIRMED);
    }

    #[test]
    fn rollback_ends_when_the_new_build_answers_a_command() {
        let mut origin = upgraded_follower();
        origin.on_elected(Term::new(3));
        assert!(origin.is_rollback_to(OLD), "an election answers nothing");
        origin.on_command(at(3, 12));
        assert!(!origin.is_rollback_to(OLD));
        assert!(origin.standing().has_answered);
    }

    #[test]
    fn rollback_ends_when_a_missed_leader_may_have_had_the_new_build() {
        let mut origin = upgraded_follower();
        origin.on_leader(Term::new(4), Some(OLD));
        origin.on_command(at(4, 12));
        assert!(origin.is_rollback_to(OLD), "the missed term has no command");
        for next_leader in [Some(OLD), None] {
            let mut origin = origin;
            origin.on_leader(Term::new(6), next_leader);
            origin.on_command(at(5, 14));
            assert!(!origin.is_rollback_to(OLD));
        }
    }

    #[test]
    fn rollback_undoes_an_accepted_replay_only_of_a_confirmed_state() {
        let is_undone = |leader| {
            let mut origin = Origin::default();
            origin.on_leader(Term::new(2), leader);
            origin.on_command(at(2, 10));
            let mut origin = origin.for_another_build(OLD, NEW);
            origin.on_results_changed(LogIndex::new(10));
            origin.is_rollback_to(OLD)
        };
        assert!(is_undone(None));
        assert!(!is_undone(Some(NEW)));
    }

    #[test]
    fn copy_is_stored_at_once() {
        let mut copy = Origin::default();
        copy.on_state_replaced(LogIndex::new(10));
        assert!(copy.has_outdated(&Origin::default()));
    }

    #[test]
    fn rollback_outlasts_the_commands_of_the_leader_before_the_restart() {
        let mut origin = Origin::default().for_another_build(OLD, NEW).starting_in(Term::new(2));
        origin.on_leader(Term::new(4), None);
        origin.on_command(at(2, 10));
        assert!(origin.is_rollback_to(OLD));
        origin.on_command(at(3, 12));
        assert!(!origin.is_rollback_to(OLD));
    }

    #[test]
    fn record_of_the_earlier_build_learns_the_leaders_of_a_halted_run() {
        let mut halted = Origin::default().for_another_build(OLD, NEW);
        halted.on_leader(Term::new(3), None);
        let mut rolled_back = Origin::default().with_leaders_of(OLD, halted, NEW);
        rolled_back.on_command(at(2, 10));
        assert!(rolled_back.standing().is_confirmed(), "the old build has answered that");
        rolled_back.on_leader(Term::new(4), None);
        rolled_back.on_command(at(3, 12));
        assert_eq!(rolled_back.standing(), UNCONFIRMED);
    }

    #[test]
    fn record_of_the_earlier_build_ignores_the_election_of_a_halted_run() {
        let mut halted = Origin::default().for_another_build(OLD, NEW);
        halted.on_elected(Term::new(3));
        assert_eq!(Origin::default().with_leaders_of(OLD, halted, NEW), Origin::default());
    }

    #[test]
    fn copy_does_not_end_the_dispute_of_its_source() {
        let mut source = Origin::default();
        source.on_dispute();
        let mut copy = Origin::default();
        copy.on_state_replaced(LogIndex::new(10));
        copy.on_agreement(LogIndex::new(11), copy.standing().merged(source.standing()));
        copy.on_dispute();
        assert_eq!(copy.standing().merged(source.standing()), Standing::of(Trust::Disputed));
        copy.on_agreement(LogIndex::new(12), CONFIRMED);
        assert_eq!(copy.standing(), CONFIRMED);
    }

    #[test]
    fn member_that_has_computed_a_disputed_state_itself_ends_the_dispute() {
        for trust in [Trust::Secondhand, Trust::Disputed] {
            assert!(Standing::of(Trust::Disputed).merged(Standing::of(trust)).is_confirmed());
        }
    }

    #[test]
    fn command_of_a_forgotten_build_is_unconfirmed() {
        let mut origin = Origin::default();
        for (term, executable) in [(3, Some(NEW)), (4, None), (5, Some(NEW))] {
            origin.on_leader(Term::new(term), executable);
        }
        origin.on_command(at(3, 10));
        assert_eq!(origin.standing(), UNCONFIRMED);
    }

    #[test]
    fn rollback_passes_a_second_upgrade() {
        let corrected = upgraded_follower().for_another_build(NEW, Executable::new(3));
        assert!(corrected.is_rollback_to(OLD));
    }

    #[test]
    fn after_a_rollback_the_old_leader_has_the_own_build() {
        let mut origin = upgraded_follower().for_another_build(NEW, OLD);
        origin.on_agreement(LogIndex::new(11), CONFIRMED);
        origin.on_command(at(2, 12));
        assert_eq!(origin.standing(), CONFIRMED);
    }

    #[test]
    fn secondhand_state_takes_the_standing_of_its_source() {
        let mut origin = Origin::default();
        origin.on_state_replaced(LogIndex::new(10));
        let shared = origin.standing().merged(UNCONFIRMED);
        assert_eq!(shared, UNCONFIRMED);
        origin.on_agreement(LogIndex::new(11), shared);
        assert_eq!(origin.standing(), UNCONFIRMED);
    }

    #[test]
    fn command_of_a_missed_term_is_secondhand() {
        let mut origin = Origin::default();
        origin.on_leader(Term::new(5), None);
        origin.on_command(at(4, 10));
        assert_eq!(origin.standing().trust, Trust::Secondhand);
    }

    #[test]
    fn refuted_members_do_not_confirm_each_other() {
        let mut origin = upgraded_follower();
        origin.refute();
        origin.on_agreement(LogIndex::new(11), Standing::of(Trust::Refuted));
        assert_eq!(origin.standing().trust, Trust::Refuted);
    }
}
