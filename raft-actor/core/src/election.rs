//! Decides which candidate gets a vote, and when a member campaigns (§5.2, §5.4.1; pre-vote: dissertation 9.6; ignoring
//! candidates while a leader is alive: dissertation 4.2.3).

use std::time::Duration;

use rand::RngExt;

use crate::{LogPosition, NodeId, PreVote, RequestVote, SeededRng, Settings, Term, Time};

/// The part of a server's state that decides how it votes.
#[derive(Debug, Clone, Copy)]
pub(crate) struct VoterState {
    pub(crate) term: Term,
    /// The candidate that the server voted for in its current term.
    pub(crate) vote: Option<NodeId>,
    /// The term and index of the server's last log entry, durable or not.
    pub(crate) last: LogPosition,
    /// Whether the server may vote now. It needs the right to vote, a configuration in its log, and a storage that
    /// still confirms writes. If its log is damaged, the rules in `log_repair` apply as well.
    pub(crate) may_vote: bool,
    /// Whether the server heard from a leader within the minimum election timeout, or is itself a leader in contact
    /// with its quorum.
    pub(crate) leader_alive: bool,
}

/// Returns whether the log that ends at `candidate` is at least as up-to-date as the one that ends at `own`.
pub(crate) fn is_up_to_date(candidate: LogPosition, own: LogPosition) -> bool {
    // The later last term wins, then the longer log (§5.4.1). That is the order of LogPosition's fields.
    candidate >= own
}

/// Returns whether `voter` votes for `candidate`, whose term it has already adopted.
pub(crate) fn grants_vote(voter: &VoterState, candidate: NodeId, request: &RequestVote) -> bool {
    voter.may_vote
        && request.term == voter.term
        // One vote per term, first come, first served (§5.2). The same candidate may ask again.
        && voter.vote.is_none_or(|vote| vote == candidate)
        && is_up_to_date(request.last, voter.last)
}

/// Decides a pre-vote (dissertation 9.6): returns whether `voter` would vote for the sender, if the sender campaigned
/// in `request.term`.
pub(crate) fn grants_pre_vote(voter: &VoterState, request: &PreVote) -> bool {
    voter.may_vote
        && !voter.leader_alive
        // `request.term` is the sender's term plus one, so a sender that is one term behind is refused here. The
        // refusal carries the voter's term. The sender adopts that term and asks again. If it did not, it would be
        // refused for ever, and there would be no leader if no other log is up-to-date.
        && request.term > voter.term
        && is_up_to_date(request.last, voter.last)
}

/// The randomized election timeout (§5.2), drawn from `[min, max)` for each election.
///
/// A member with a lower election priority waits longer, by at least the width of that range, so that members with a
/// higher priority campaign first. Voters ignore the priority: if they refused members with a low one, they might refuse the
/// only member that can be elected.
///
/// An election takes two syncs in a row, the candidate's and a voter's. If they need longer than the timeout, each election
/// would be ended by the next one. So a member that sees slow votes *prolongs* its elections, until it hears a leader. A later
/// timeout is always safe, because a pause of the process has the same effect.
#[derive(Debug, Clone)]
pub(crate) struct ElectionTimer {
    rng: SeededRng,
    min: Duration,
    max: Duration,
    /// The additional time that this member waits in each timeout, because its priority is below the highest. Zero for
    /// the highest priority.
    delay: Duration,
    timeout: Duration,
    deadline: Time,
    /// When this member last entered a term or voted.
    election_began: Time,
    /// How long after `election_began` the timeout begins to run.
    prolongation: Duration,
    /// Maximum of `prolongation`, as a multiple of the range of timeouts.
    ranges_max: u32,
    /// Until when this member repeats its pre-vote because the leader's process has ended, and the time between two attempts.
    hurries_until: Time,
    repeats_after: Duration,
}

/// How many turns fit into a minimum election timeout after the end of a leader's process.
const TURNS_PER_TIMEOUT: u32 = 20;

/// The limit for the prolongation of the first slow election, and of any later one, as multiples of the range of timeouts.
/// It begins low, so that one long stall of a disk does not delay the next election for several times as long.
const FIRST_RANGES_MAX: u32 = 8;
const RANGES_MAX: u32 = 256;

/// An election gets this many times as long as a vote has taken: one sync of the candidate, and two of a busy voter.
const SYNCS_PER_ELECTION: u32 = 3;

#[cfg(feature = "explore")]
crate::state_key::key_fields!(ElectionTimer {
    relative: [deadline],
    exact: [],
    // The range of timeouts is empty. So these are constants, and no election is prolonged. No explored input says that a process has ended.
    left_out: [rng, min, max, delay, timeout, election_began, prolongation, ranges_max, hurries_until, repeats_after]
});

impl ElectionTimer {
    pub(crate) fn new(seed: u64, settings: &Settings, now: Time) -> Self {
        let min = settings.election_timeout_min();
        let max = settings.election_timeout_max();
        let rng = SeededRng::from_seed(seed);
        let delay = settings.election_delay();
        let mut timer = Self {
            rng,
            min,
            max,
            delay,
            timeout: min,
            deadline: now,
            election_began: now,
            prolongation: Duration::ZERO,
            ranges_max: FIRST_RANGES_MAX,
            hurries_until: Time::ZERO,
            repeats_after: Duration::ZERO,
        };
        timer.randomize();
        timer.restart(now);
        timer
    }

    pub(crate) fn deadline(&self) -> Time {
        self.deadline
    }

    /// Returns when the current timeout began.
    pub(crate) fn started_at(&self) -> Time {
        let timeout_us = u64::try_from(self.timeout.as_micros()).unwrap_or(u64::MAX);
        let started_at = Time::from_micros(self.deadline.as_micros().saturating_sub(timeout_us));
        let is_first = self.is_prolonged() && started_at <= self.election_began.after(self.prolongation);
        if is_first { self.election_began } else { started_at }
    }

    pub(crate) fn has_expired(&self, now: Time) -> bool {
        now >= self.deadline
    }

    /// Draws a new timeout, so that two servers that split a vote are unlikely to do so again (§5.2).
    pub(crate) fn randomize(&mut self) {
        let micros = |duration: Duration| u64::try_from(duration.as_micros()).unwrap_or(u64::MAX);
        // If the range is empty, the timeout is the minimum.
        let min_us = micros(self.min);
        let max_us = micros(self.max.saturating_sub(Duration::from_micros(1)));
        let timeout_us = self.rng.random_range(min_us..=max_us.max(min_us));
        self.timeout = Duration::from_micros(timeout_us).saturating_add(self.delay);
    }

    /// Restarts the timer: it expires a whole timeout after `now`.
    pub(crate) fn restart(&mut self, now: Time) {
        self.deadline = now.after(self.timeout);
        self.apply_prolongation();
    }

    /// Records that this member enters a term or votes. If the last election had all the time that it could get, this one
    /// can get twice as much.
    pub(crate) fn begin_election(&mut self, now: Time) {
        if self.prolongation == self.prolongation_max() {
            self.ranges_max = (2 * self.ranges_max).min(RANGES_MAX);
        }
        self.election_began = now;
        self.hurries_until = Time::ZERO;
        self.apply_prolongation();
    }

    /// Records that a vote of the present election has taken until `now`, or longer.
    pub(crate) fn record_vote_time(&mut self, now: Time) {
        let needed = now.since(self.election_began).saturating_mul(SYNCS_PER_ELECTION);
        if needed >= self.min {
            self.prolongation = needed.min(self.prolongation_max()).max(self.prolongation);
            self.apply_prolongation();
        }
    }

    /// Returns to the normal timeout from the next restart on, because there is a leader.
    pub(crate) fn end_prolongation(&mut self) {
        self.prolongation = Duration::ZERO;
        self.ranges_max = FIRST_RANGES_MAX;
        self.hurries_until = Time::ZERO;
    }

    pub(crate) fn is_prolonged(&self) -> bool {
        !self.prolongation.is_zero()
    }

    fn prolongation_max(&self) -> Duration {
        self.max.saturating_sub(self.min).saturating_mul(self.ranges_max)
    }

    fn apply_prolongation(&mut self) {
        if self.is_prolonged() {
            self.deadline = self.deadline.max(self.election_began.after(self.prolongation).after(self.timeout));
        }
    }

    /// Restarts the timer because the leader seems to be gone. So the timeout does not count from `now`, but from when
    /// a leader was last `heard`, or from one minimum timeout before `now`, whichever is later.
    pub(crate) fn restart_after_leader_loss(&mut self, now: Time, heard: Time) {
        self.deadline = heard.after(self.timeout).max(now.after(self.timeout.saturating_sub(self.min)));
    }

    /// Restarts the timer of a follower that expects no heartbeats for the time `extra`. The timer expires a whole
    /// timeout after that time.
    pub(crate) fn postpone(&mut self, now: Time, extra: Duration) {
        self.deadline = now.after(extra.saturating_add(self.timeout));
    }

    /// Makes the timer expire soon, because the leader's process has ended. So that the followers do not split the votes, they
    /// campaign one after another. `turn` is the number of followers before this one, of `turns` in all. Turns begin a twentieth of a
    /// minimum timeout apart, which is usually enough to elect the candidate of an earlier turn. A member with a lower priority still waits
    /// its additional time.
    pub(crate) fn expire_soon(&mut self, now: Time, turn: usize, turns: usize) {
        let length = |turns| (self.min / TURNS_PER_TIMEOUT).saturating_mul(u32::try_from(turns).unwrap_or(u32::MAX));
        self.deadline = self.deadline.min(now.after(length(turn).saturating_add(self.delay)));
        self.repeats_after = length(turns.max(2));
        self.hurries_until = now.after(self.delay.saturating_add(self.min));
    }

    /// Gives this member another turn after those of the others, until one timeout after the turns have begun. A distant
    /// voter notices that end later, and refuses its pre-vote until then.
    pub(crate) fn repeat_if_hurrying(&mut self, now: Time) {
        let next_turn = now.after(self.repeats_after);
        if next_turn < self.hurries_until {
            self.deadline = self.deadline.min(next_turn);
        }
    }

    /// Gives up this member's turns, and waits a whole timeout. Returns whether it had any.
    pub(crate) fn stop_hurrying(&mut self, now: Time) -> bool {
        let has_hurried = now < std::mem::replace(&mut self.hurries_until, Time::ZERO);
        if has_hurried {
            self.restart(now);
        }
        has_hurried
    }

    /// Makes the timer expire at once.
    pub(crate) fn expire(&mut self, now: Time) {
        self.deadline = now;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::at;

    fn voter() -> VoterState {
        VoterState { term: Term::new(3), vote: None, last: at(2, 5), may_vote: true, leader_alive: false }
    }

    fn request(term: u64, last: LogPosition) -> RequestVote {
        RequestVote { term: Term::new(term), last, leadership_transfer: false }
    }

    #[test]
    fn up_to_date_compares_last_term_then_length() {
        let own = at(2, 5);
        assert!(is_up_to_date(at(3, 1), own), "a later term wins over a longer log");
        assert!(is_up_to_date(at(2, 5), own), "an equal log is up-to-date");
        assert!(!is_up_to_date(at(2, 4), own), "a shorter log of the same term is not");
        assert!(!is_up_to_date(at(1, 900), own), "a longer log of an older term is not");
    }

    #[test]
    fn one_vote_per_term_first_come_first_served() {
        let first = NodeId::from(1);
        let second = NodeId::from(2);
        let voted = VoterState { vote: Some(first), ..voter() };
        assert!(grants_vote(&voter(), second, &request(3, at(2, 5))));
        assert!(grants_vote(&voted, first, &request(3, at(2, 5))), "a repeated request gets the same answer");
        assert!(!grants_vote(&voted, second, &request(3, at(2, 5))));
    }

    #[test]
    fn without_suffrage_no_vote_or_pre_vote_is_granted() {
        let mute = VoterState { may_vote: false, ..voter() };
        assert!(!grants_vote(&mute, NodeId::from(1), &request(3, at(9, 9))));
        assert!(!grants_pre_vote(&mute, &PreVote { term: Term::new(9), last: at(9, 9) }));
    }

    /// A pre-vote needs a later term, an up-to-date log and a silent leader.
    #[test]
    fn pre_vote_needs_term_log_and_silent_leader() {
        let asked = |term, last| PreVote { term: Term::new(term), last };
        assert!(grants_pre_vote(&voter(), &asked(4, at(2, 5))));
        assert!(!grants_pre_vote(&voter(), &asked(3, at(2, 5))), "the sender is one term behind");
        assert!(!grants_pre_vote(&voter(), &asked(4, at(2, 4))));
        assert!(!grants_pre_vote(&VoterState { leader_alive: true, ..voter() }, &asked(4, at(2, 5))));
    }

    fn timer(seed: u64) -> ElectionTimer {
        let settings = Settings { election_timeout_ms_min: 100, ..Settings::default() };
        ElectionTimer::new(seed, &settings, Time::ZERO)
    }

    #[test]
    fn lower_priority_waits_longer_but_not_forever() {
        for seed in 0..200 {
            let deadlines = [3, 2, 1, 0].map(|election_priority| {
                let settings = Settings { election_timeout_ms_min: 100, election_priority, ..Settings::default() };
                ElectionTimer::new(seed + u64::from(election_priority), &settings, Time::ZERO).deadline()
            });
            assert!(deadlines.is_sorted_by(|higher, lower| higher < lower), "{deadlines:?}");
            assert!(deadlines[3] < Time::from_millis(500), "{deadlines:?}");
        }
        let beyond = Settings { election_priority: 200, ..Settings::default() };
        assert_eq!(beyond.election_delay(), Duration::ZERO, "a priority above the maximum counts as the maximum");
    }

    #[test]
    fn timeouts_spread_from_minimum_to_twice_minimum() {
        let mut timer = timer(7);
        let mut quarters = [0; 4];
        for _ in 0..1000 {
            timer.randomize();
            timer.restart(Time::ZERO);
            let drawn_ms = timer.deadline().as_micros() / 1000;
            assert!((100..200).contains(&drawn_ms), "{drawn_ms} ms");
            quarters[usize::try_from((drawn_ms - 100) / 25).expect("small")] += 1;
        }
        assert!(quarters.iter().all(|drawn| (150..350).contains(drawn)), "uneven: {quarters:?}");
    }

    /// The paper measures elections with timeouts from ranges of different widths (§9.3).
    #[test]
    fn timeout_range_can_be_narrow_wide_or_fixed() {
        for (max, shortest_us, longest_us) in [
            (0, 100_000, 199_999),
            (100, 100_000, 100_000),
            (105, 100_000, 104_999),
            (400, 100_000, 399_999),
            // This maximum is below the minimum. A `RaftHost` rejects such settings, and the core treats them as an
            // empty range.
            (50, 100_000, 100_000),
        ] {
            let settings =
                Settings { election_timeout_ms_min: 100, election_timeout_ms_max: max, ..Settings::default() };
            let mut timer = ElectionTimer::new(3, &settings, Time::ZERO);
            let mut drawn_us = Vec::new();
            for _ in 0..1000 {
                timer.randomize();
                timer.restart(Time::ZERO);
                drawn_us.push(timer.deadline().as_micros());
            }
            let shortest = drawn_us.iter().min();
            let longest = drawn_us.iter().max();
            let shortest = *shortest.expect("drawn");
            let longest = *longest.expect("drawn");
            let slack_us = (longest_us - shortest_us) / 50;
            assert!((shortest_us..=shortest_us + slack_us).contains(&shortest), "max {max}: {shortest} us");
            assert!((longest_us - slack_us..=longest_us).contains(&longest), "max {max}: {longest} us");
        }
    }

    #[test]
    fn lower_priority_waits_longer_in_a_wide_range_too() {
        for seed in 0..200 {
            let deadlines = [3, 2, 1, 0].map(|election_priority| {
                let settings = Settings {
                    election_timeout_ms_min: 100,
                    election_timeout_ms_max: 500,
                    election_priority,
                    ..Settings::default()
                };
                ElectionTimer::new(seed + u64::from(election_priority), &settings, Time::ZERO).deadline()
            });
            assert!(deadlines.is_sorted_by(|higher, lower| higher < lower), "{deadlines:?}");
        }
    }

    #[test]
    fn slow_votes_prolong_elections_until_there_is_a_leader() {
        let settings = Settings { election_timeout_ms_min: 100, election_timeout_ms_max: 200, ..Settings::default() };
        let mut timer = ElectionTimer::new(1, &settings, Time::ZERO);
        let ms = Duration::from_millis;
        let mut now = Time::ZERO;
        for (vote_ms, extra_ms) in [(10, 0), (120, 360), (900, 800), (900, 1_600), (900, 2_700), (900, 2_700)] {
            timer.begin_election(now);
            timer.restart(now);
            timer.record_vote_time(now.after(ms(vote_ms)));
            assert_eq!(timer.deadline().since(now), timer.timeout + ms(extra_ms));
            now = timer.deadline();
        }
        timer.end_prolongation();
        timer.begin_election(now);
        timer.restart(now);
        assert_eq!(timer.deadline().since(now), timer.timeout);
    }

    #[test]
    fn same_seed_draws_the_same_timeouts() {
        let draw = |seed| timer(seed).deadline();
        assert_eq!(draw(5), draw(5));
        assert_ne!(draw(5), draw(6));
    }
}
