//! The date and the random numbers in the context of a command.

use std::time::{Duration, SystemTime};

use super::apply_context::ApplyContext;
use super::nesting::Nesting;
use super::random::{Random, Seed};

/// The date of a unit test at log time zero, since 1970.
const TEST_DATE: Duration = Duration::from_secs(1_800_000_000);

const MISSING: &str = "this command has no date and no random numbers. Write #[replicated(date_and_random)] on the actor, or let \
    StateMachine::needs_date_and_random return true. If a running cluster gains that in a release, raise the version too, and test \
    ctx.version() before this call. In a unit test, use ApplyContext::for_test";

mod sealed {
    pub trait Sealed {}
    impl Sealed for super::ApplyContext<'_> {}
}

/// The methods that an [`ApplyContext`] has in a program that [declares its need](crate::date_and_random) for them.
pub trait DateAndRandom: sealed::Sealed {
    /// Returns the date and time at which the leader has accepted this command, in whole milliseconds. It follows the leader's clock to
    /// about 0.1 s. It is never earlier than that of an earlier command of this group or shard, unless an operator has
    /// [set it back](crate::HostBuilder::set_date_back). It may stand still or jump ahead, so let things expire by
    /// [`time`](ApplyContext::time).
    ///
    /// The date stands still while no majority of the voters has a clock within 5 s of the leader's, so one wrong clock does not move it. After
    /// a majority's clocks were ahead, it stands still until the corrected clocks have caught up. Timers
    /// count log time, so an outage makes them late by the calendar. To meet a date, use [`DateTimers`](crate::date_and_random::DateTimers).
    ///
    /// # Panics
    /// If the program has not declared its need, or if the group still has members of a release without that declaration.
    fn now(&self) -> SystemTime;

    /// Returns the random numbers of this command. Each call continues where the last one has ended.
    ///
    /// Clients cannot predict them, but a reader of the log or of a backup can compute them. So draw no long-lived key.
    /// The module `raft_actor_server::http` shows how a route hands out such a key.
    ///
    /// A restored cluster draws new numbers. For a UUID, write
    /// `uuid::Builder::from_random_bytes(ctx.random().bytes()).into_uuid()`.
    ///
    /// # Panics
    /// As [`now`](Self::now) does.
    fn random(&mut self) -> &mut Random;

    /// Returns the same context with this date, for a unit test. Without it, the date of [`for_test`](ApplyContext::for_test) is
    /// 2027-01-15 08:00 UTC plus the log time.
    #[must_use]
    fn with_now(self, now: SystemTime) -> Self;

    /// Returns the same context with other random numbers, for a unit test. They depend only on this seed and on the index. The seed of
    /// [`for_test`](ApplyContext::for_test) is 0.
    #[must_use]
    fn with_seed(self, seed: u64) -> Self;

    /// `#[handlers]` names this if a handler calls `now` or `random`, and its actor does not declare that. A unit test would not notice.
    #[doc(hidden)]
    #[deprecated(
        note = "this handler uses the date or random numbers. Write #[replicated(date_and_random)] on its actor, also if that is nested"
    )]
    fn __declaration_is_missing(&self) {}
}

/// The date of a command and the secret of its random numbers, which an extension [passes on](Nesting::set_date_and_seed).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DateAndSeed {
    pub(crate) now: SystemTime,
    pub(crate) seed: Seed,
}

impl DateAndSeed {
    /// Returns the date.
    pub fn now(&self) -> SystemTime {
        self.now
    }
}

/// What a context has of the date and the random numbers. It is boxed, so that the contexts of other programs stay small.
#[derive(Debug)]
pub(crate) struct GivenDate {
    given: DateAndSeed,
    /// The first draw creates it.
    random: Option<Random>,
    raised_to: Option<SystemTime>,
}

impl ApplyContext<'_> {
    fn date_and_seed_or_those_of_a_test(&self) -> DateAndSeed {
        let of_test = || {
            let now = SystemTime::UNIX_EPOCH + TEST_DATE;
            DateAndSeed { now: now.checked_add(self.time()).unwrap_or(now), seed: Seed([0; 32]) }
        };
        self.nesting.date_and_seed().unwrap_or_else(of_test)
    }

    /// Returns `None` where [`now`](DateAndRandom::now) would panic.
    pub(crate) fn now_if_given(&self) -> Option<SystemTime> {
        let is_given = self.nesting.date.is_some() || self.nesting.is_for_test;
        is_given.then(|| self.date_and_seed_or_those_of_a_test().now)
    }

    #[track_caller]
    fn required_date_and_seed(&self) -> DateAndSeed {
        assert!(self.nesting.date.is_some() || self.nesting.is_for_test, "{MISSING}");
        self.date_and_seed_or_those_of_a_test()
    }
}

impl DateAndRandom for ApplyContext<'_> {
    #[track_caller]
    fn now(&self) -> SystemTime {
        self.required_date_and_seed().now
    }

    #[track_caller]
    fn random(&mut self) -> &mut Random {
        let given = self.required_date_and_seed();
        let index = self.index();
        let date = self.nesting.date.get_or_insert_with(|| GivenDate::new(given));
        date.random.get_or_insert_with(|| Random::new(given.seed, index))
    }

    fn with_now(mut self, now: SystemTime) -> Self {
        self.nesting.set_date_and_seed(Some(DateAndSeed { now, ..self.date_and_seed_or_those_of_a_test() }));
        self
    }

    fn with_seed(mut self, seed: u64) -> Self {
        let mut given = DateAndSeed { seed: Seed([0; 32]), ..self.date_and_seed_or_those_of_a_test() };
        given.seed.0[..8].copy_from_slice(&seed.to_le_bytes());
        self.nesting.set_date_and_seed(Some(given));
        self
    }
}

impl GivenDate {
    fn new(given: DateAndSeed) -> Box<Self> {
        Box::new(Self { given, random: None, raised_to: None })
    }
}

/// For a state machine that gives the others within itself contexts of their own.
impl Nesting<'_> {
    /// Returns what the leader has given this command, if the state machine [needs it](crate::StateMachine::needs_date_and_random).
    #[inline]
    pub fn date_and_seed(&self) -> Option<DateAndSeed> {
        self.date.as_ref().map(|date| date.given)
    }

    /// Gives this context the date and the seed of another one. Two contexts with the same index then draw the same numbers.
    #[inline]
    pub fn set_date_and_seed(&mut self, given: Option<DateAndSeed>) {
        if given.is_some() || self.date.is_some() {
            self.date = given.map(GivenDate::new);
        }
    }

    /// Lets no later command have an earlier date than this, because this command imports a state that has seen it.
    pub fn raise_date_to(&mut self, seen: SystemTime) {
        if let Some(date) = &mut self.date {
            date.raised_to = date.raised_to.max(Some(seen));
        }
    }

    pub(crate) fn raised_date(&self) -> Option<SystemTime> {
        self.date.as_ref()?.raised_to
    }
}

#[cfg(test)]
mod tests {
    use raft_actor_core::LogPosition;

    use super::*;

    fn at(index: u64) -> ApplyContext<'static> {
        ApplyContext::for_test(index, Duration::from_secs(5))
    }

    /// The first test vector of RFC 8439, appendix A.1.
    #[test]
    fn numbers_are_the_key_stream_of_chacha20() {
        let expected = [0x76, 0xb8, 0xe0, 0xad, 0xa0, 0xf1, 0x3d, 0x90, 0x40, 0x5d, 0x6a, 0xe5];
        assert_eq!(at(0).random().bytes(), expected);
    }

    /// Stored logs rely on these values, so never change them.
    #[test]
    fn each_method_has_its_pinned_output() {
        let mut ctx = at(7).with_seed(42);
        assert_eq!(ctx.random().u64(), 13_048_024_944_330_311_655);
        assert_eq!(ctx.random().bytes(), [115, 204, 191]);
        assert_eq!([6, 1, 1_000_000].map(|end| ctx.random().below(end)), [4, 0, 97_275]);
        // Almost half of the draws are repeated for this end.
        assert_eq!(
            [(); 4].map(|()| ctx.random().below((1 << 63) + 1)),
            [
                3_061_541_956_571_059_880,
                6_953_618_722_557_828_562,
                3_111_843_937_038_208_916,
                7_655_780_098_198_449_022
            ]
        );
        let mut deck = Vec::from_iter(0..10);
        ctx.random().shuffle(&mut deck);
        assert_eq!(deck, [5, 0, 9, 1, 6, 8, 7, 2, 3, 4]);
        ctx.random().bytes::<1000>();
        assert_eq!(ctx.random().u64(), 5_794_635_644_846_743_602);
    }

    #[test]
    fn test_sets_the_date_and_the_seed_in_any_order() {
        let date = SystemTime::UNIX_EPOCH + Duration::from_secs(86_400);
        assert_eq!(at(1).now(), SystemTime::UNIX_EPOCH + Duration::from_secs(1_800_000_005));
        let [mut first, mut second] = [at(1).with_now(date).with_seed(3), at(1).with_seed(3).with_now(date)];
        assert_eq!((first.now(), first.random().u64()), (second.now(), second.random().u64()));
        assert_eq!(first.now(), date);
        assert_ne!(at(1).random().u64(), at(1).with_seed(3).random().u64());
        assert_ne!(at(1).random().u64(), at(2).random().u64());
    }

    #[test]
    #[should_panic(expected = "#[replicated(date_and_random)]")]
    fn context_without_a_date_invents_none() {
        ApplyContext::at_time(LogPosition::ZERO, Duration::ZERO).now();
    }

    #[test]
    fn debug_shows_no_seed() {
        let mut ctx = at(1).with_seed(0xdede_dede_dede_dede);
        ctx.random().u64();
        let shown = format!("{ctx:?}");
        assert!(shown.contains("Seed(..)") && shown.contains("Random(..)") && !shown.contains("222"), "{shown}");
    }
}
