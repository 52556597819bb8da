//! Decides whether a leader's clock may raise the date. The rule gets all readings as values, and sends no message.
//!
//! **The rule.** A leader writes its clock into the log only while the clocks of a majority of the voters, including its own, agree with it.
//! Otherwise the date stands still. A group without a date has none that could stand still, so its commands wait.
//!
//! **Why wrong clocks of a minority move no date.** Each majority then has a voter whose clock is right. That voter has read its clock after
//! the leader's question and before the arrival of the answer. So an agreed clock is wrong by at most [`OFFSET_MAX`] plus that round trip.
//! In a joint configuration, both sets of voters need such a majority (§6). One of two voters is no majority, and a single voter is one.
//!
//! **Why a clock that is set afterwards moves none.** A clock is described by its [`Origin`], which stays the same until the clock is set.
//! The verdict names the agreed origin. A clock that has left it by more than [`JUMP_MS_MAX`] is never written: commands wait for a new
//! verdict, and those that have passed that point get the date of the agreed origin. A clock that runs too fast keeps its origin, because
//! the monotonic clock runs with it. So a verdict also ends after [`VERDICT_LIFETIME`].
//!
//! **Why right clocks never stop the date.** Two clocks differ only if they do so at each moment at which the voter may have read its own. So
//! a far or slow link does not make them differ.
//!
//! **Why the leadership does not move back and forth.** A successor needs a majority that agrees with it at *each* of those moments. Its own
//! comparison asks less than that, so it keeps the leadership.

use std::collections::BTreeMap;
use std::time::Duration;

use raft_actor_core::{Configuration, NodeId, Time};

use crate::clock::{Clock, millis};

/// How far two clocks may differ and still agree.
pub(crate) const OFFSET_MAX: Duration = Duration::from_secs(5);
/// How far a leader's clock may be set without a new comparison, in milliseconds.
const JUMP_MS_MAX: u128 = 1_000;
/// The age of a verdict at which a leader compares the clocks again, and the age at which commands wait for that.
pub(crate) const RENEW_AFTER: Duration = Duration::from_secs(10);
const VERDICT_LIFETIME: Duration = Duration::from_secs(30);

/// The date that a clock would have shown when the leader's monotonic clock showed zero, in milliseconds since 1970.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Origin(i128);

impl Origin {
    fn of(unix_ms: u64, at: Time) -> Self {
        Self(i128::from(unix_ms) - i128::from(millis(at.since(Time::ZERO))))
    }

    fn date_ms(self, at: Time) -> u64 {
        u64::try_from(self.0 + i128::from(millis(at.since(Time::ZERO)))).unwrap_or(0)
    }
}

/// What the two clocks of this node show at one moment.
#[derive(Debug, Clone, Copy)]
pub(crate) struct OwnClock {
    unix_ms: u64,
    now: Time,
}

impl From<&Clock> for OwnClock {
    /// The time of the turn would not do, because a long turn would look like a clock that was set.
    fn from(clock: &Clock) -> Self {
        Self { unix_ms: clock.unix_ms(), now: clock.now() }
    }
}

impl OwnClock {
    pub(crate) fn origin(self) -> Origin {
        Origin::of(self.unix_ms, self.now)
    }

    fn has_left(self, origin: Origin) -> bool {
        self.origin().0.abs_diff(origin.0) > JUMP_MS_MAX
    }
}

/// The bounds of the origin of a voter's clock.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Reading {
    earliest: Origin,
    latest: Origin,
}

impl Reading {
    /// The clock has shown `unix_ms` at some moment between the question and the arrival of the answer.
    pub(crate) fn of_answer(unix_ms: u64, asked_at: Time, answered_at: Time) -> Self {
        Self { earliest: Origin::of(unix_ms, answered_at), latest: Origin::of(unix_ms, asked_at) }
    }

    pub(crate) fn exact(origin: Origin) -> Self {
        Self { earliest: origin, latest: origin }
    }

    fn may_agree(self, other: Self) -> bool {
        (self.earliest.0 - other.latest.0).max(other.earliest.0 - self.latest.0) <= millis(OFFSET_MAX).into()
    }

    fn surely_agrees(self, other: Self) -> bool {
        (self.latest.0 - other.earliest.0).max(other.latest.0 - self.earliest.0) <= millis(OFFSET_MAX).into()
    }
}

/// Returns whether a member's clock counts towards a majority.
pub(crate) fn clock_counts(member: NodeId, members: &Configuration) -> bool {
    members.is_voter(member)
}

/// The clocks of the leader and of the voters that have answered it.
#[derive(Debug, Default)]
pub(crate) struct Readings(pub(crate) BTreeMap<NodeId, Reading>);

impl Readings {
    /// Returns whether a majority's clocks agree with that of this member, as far as the readings can tell.
    pub(crate) fn is_agreed(&self, member: NodeId, members: &Configuration) -> bool {
        self.has_majority(member, members, Reading::may_agree)
    }

    /// Returns whether this voter would find its clock agreed if it led.
    pub(crate) fn is_surely_agreed(&self, voter: NodeId, members: &Configuration) -> bool {
        self.has_majority(voter, members, Reading::surely_agrees)
    }

    pub(crate) fn any_differs_from(&self, origin: Origin) -> bool {
        self.0.values().any(|reading| !reading.may_agree(Reading::exact(origin)))
    }

    fn has_majority(&self, member: NodeId, members: &Configuration, agree: fn(Reading, Reading) -> bool) -> bool {
        let Some(own) = self.0.get(&member) else { return false };
        let agrees = |voter: &&NodeId| **voter == member || self.0.get(*voter).is_some_and(|its| agree(*own, *its));
        members.voter_sets().all(|voters| 2 * voters.iter().filter(agrees).count() > voters.len())
    }
}

/// What a leader has found when it last compared the clocks in its term.
#[derive(Debug, Clone, Default)]
pub(crate) struct ClockVerdict {
    pub(crate) own: Agreement,
    /// The voters that must not be given the leadership, because their clocks differ from those of a majority.
    pub(crate) outvoted: Vec<NodeId>,
}

/// Whether a majority's clocks agree with that of the leader.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) enum Agreement {
    #[default]
    Unknown,
    Agreed {
        origin: Origin,
        at: Time,
    },
    /// No majority agrees. One did with `last_agreed`, earlier in this term.
    Disputed {
        last_agreed: Option<Origin>,
    },
}

/// What a leader has to do before it gives commands a date.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ComparisonNeed {
    Nothing,
    /// Compare the clocks again, while commands continue.
    Renewal,
    /// Compare the clocks, while commands wait.
    First,
}

/// The date that a leader may write, in milliseconds since 1970.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum LeadersDate {
    Runs(u64),
    /// The group keeps its date. If it has none yet, new commands wait. Those that have passed that point under an earlier verdict get
    /// `first_ms`, the date of the origin that was agreed then.
    StandsStill {
        first_ms: u64,
    },
}

impl Agreement {
    pub(crate) fn need(self, own: OwnClock) -> ComparisonNeed {
        match self {
            Self::Unknown => ComparisonNeed::First,
            Self::Agreed { at, .. } if self.is_void(own) || own.now.since(at) >= VERDICT_LIFETIME => {
                ComparisonNeed::First
            }
            Self::Agreed { at, .. } if own.now.since(at) >= RENEW_AFTER => ComparisonNeed::Renewal,
            // A leader keeps comparing a disputed clock by itself.
            Self::Agreed { .. } | Self::Disputed { .. } => ComparisonNeed::Nothing,
        }
    }

    /// Returns whether the leader's clock has been set since a majority agreed with it.
    pub(crate) fn is_void(self, own: OwnClock) -> bool {
        matches!(self, Self::Agreed { origin, .. } if own.has_left(origin))
    }

    pub(crate) fn is_disputed(self) -> bool {
        matches!(self, Self::Disputed { .. })
    }

    /// Returns the last origin of the leader's clock with which a majority has agreed in this term.
    pub(crate) fn last_agreed(self) -> Option<Origin> {
        match self {
            Self::Unknown => None,
            Self::Agreed { origin, .. } => Some(origin),
            Self::Disputed { last_agreed } => last_agreed,
        }
    }

    pub(crate) fn date(self, own: OwnClock) -> LeadersDate {
        match self {
            Self::Agreed { origin, .. } if own.has_left(origin) => LeadersDate::Runs(origin.date_ms(own.now)),
            Self::Agreed { .. } => LeadersDate::Runs(own.unix_ms),
            Self::Disputed { last_agreed: Some(origin) } => {
                LeadersDate::StandsStill { first_ms: origin.date_ms(own.now) }
            }
            // No command gets this date, because the commands of a group without one wait for the first agreement.
            Self::Unknown | Self::Disputed { last_agreed: None } => LeadersDate::StandsStill { first_ms: 0 },
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const PRESENT_MS: u64 = 1_800_000_000_000;
    const HOUR_MS: u64 = 3_600_000;

    fn at(ms: u64) -> Time {
        Time::from_micros(ms * 1_000)
    }

    fn voters(ids: impl IntoIterator<Item = u64>) -> Configuration {
        Configuration::of_voters(ids.into_iter().map(|id| (NodeId::new(id), "")))
    }

    /// Returns the readings of the nodes 1, 2, .., whose clocks are ahead by these times, over links without a delay.
    fn readings(ahead_ms: &[u64]) -> Readings {
        let reading = |ms: &u64| Reading::exact(Origin::of(PRESENT_MS + ms, at(0)));
        Readings((1..).map(NodeId::new).zip(ahead_ms.iter().map(reading)).collect())
    }

    fn agreed(readings: &Readings, members: &Configuration) -> Vec<u64> {
        (1..=5).filter(|id| readings.is_agreed(NodeId::new(*id), members)).collect()
    }

    #[test]
    fn clock_needs_a_majority_of_the_voters() {
        for (count, ahead_ms, expected) in [
            (1, &[HOUR_MS][..], &[1][..]),
            (2, &[0, 5_000], &[1, 2]),
            (2, &[0, 5_001], &[]),
            (3, &[HOUR_MS, 0, 0], &[2, 3]),
            (3, &[0, 0], &[1, 2]),
            (3, &[0, HOUR_MS], &[]),
            (3, &[0], &[]),
            (4, &[0, 0, HOUR_MS, HOUR_MS], &[]),
            // The nodes 4 and 5 have no vote.
            (3, &[HOUR_MS, 0, 0, HOUR_MS, HOUR_MS], &[2, 3]),
        ] {
            assert_eq!(agreed(&readings(ahead_ms), &voters(1..=count)), expected, "{count} voters, {ahead_ms:?}");
        }
    }

    #[test]
    fn joint_configuration_needs_both_majorities() {
        let mut joint = voters([1, 4, 5]);
        joint.voters_outgoing = voters(1..=3).voters;
        assert!(agreed(&readings(&[HOUR_MS, 0, 0, HOUR_MS, HOUR_MS]), &joint).is_empty());
        assert_eq!(agreed(&readings(&[0, 0, HOUR_MS, 0, HOUR_MS]), &joint), [1, 2, 4]);
    }

    #[test]
    fn clock_that_was_set_is_not_written_before_a_new_verdict() {
        let own = |ahead_ms: u64, ms: u64| OwnClock { unix_ms: PRESENT_MS + ms + ahead_ms, now: at(ms) };
        let agreement = Agreement::Agreed { origin: own(0, 0).origin(), at: at(0) };
        for (clock, need, date_ms) in [
            (own(1_000, 9_000), ComparisonNeed::Nothing, 10_000),
            (own(0, 10_000), ComparisonNeed::Renewal, 10_000),
            (own(0, 30_000), ComparisonNeed::First, 30_000),
            (own(1_001, 20), ComparisonNeed::First, 20),
            (OwnClock { unix_ms: 0, now: at(20) }, ComparisonNeed::First, 20),
        ] {
            assert_eq!(agreement.need(clock), need, "{clock:?}");
            assert_eq!(agreement.date(clock), LeadersDate::Runs(PRESENT_MS + date_ms), "{clock:?}");
        }
    }

    proptest! {
        /// Node 1 leads. Each other voter reads its clock some time after the question, and its answer takes some more.
        #[test]
        fn links_neither_split_right_clocks_nor_make_a_wrong_one_a_successor(
            ahead_ms in [0..20_000_u64, 0..20_000, 0..20_000],
            delays_ms in [(0..8_000_u64, 0..8_000_u64), (0..8_000, 0..8_000)],
        ) {
            let members = voters(1..=3);
            let truth = readings(&ahead_ms);
            let mut seen = readings(&ahead_ms[..1]);
            for ((id, ahead), (there, back)) in (2..).zip(&ahead_ms[1..]).zip(delays_ms) {
                seen.0.insert(NodeId::new(id), Reading::of_answer(PRESENT_MS + ahead + there, at(0), at(there + back)));
            }
            for id in (1..=3).map(NodeId::new) {
                prop_assert!(seen.is_agreed(id, &members) || !truth.is_agreed(id, &members));
                prop_assert!(truth.is_agreed(id, &members) || !seen.is_surely_agreed(id, &members));
            }
        }
    }
}
