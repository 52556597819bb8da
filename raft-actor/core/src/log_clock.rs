//! Log time: the time that leaders stamp on commands, and by which sessions and locks expire (dissertation 6.3).
//!
//! **The rule.** Between two stamps in the log, log time advances no more than real time. Real time here means the
//! fastest monotonic clock of a member. No two clocks have to show the same time.
//!
//! Each member keeps a *count* of the log time, and an index up to which the count is *valid*: for each committed
//! command up to that index, the count exceeds the command's time by no more than has passed since the command was
//! appended. Nothing that changes the count makes it invalid:
//!
//! 1. The count runs with this member's clock, or stands still.
//! 2. When the member applies a command beyond the index, the count restarts from that command's time, also downwards.
//!    The command was appended before it was applied, and its time was valid for all earlier commands. This holds for
//!    snapshots and for the state at a start, too. Stamps that are never committed are never applied, so they do no harm.
//! 3. The member adopts the [reading](ClockReading) of another member, with its index, unless it has applied a later
//!    command. The reading was valid when it was sent, and committed commands are the same on all members.
//!
//! A leader stamps nothing until it has applied its no-op. From then on its count is valid for all commands of its
//! predecessors, because they precede the no-op (§5.4). It is valid for its own commands, because only step 1 changes it
//! for the rest of the term. So each stamp keeps the rule.
//!
//! **What is lost.** The count runs only while the group is known to have a leader, so that nothing expires because the
//! group was down. A restart forgets the time since the last stamp. So leaders send readings to their followers, and
//! voters to candidates. In case all of them restart, an idle leader also [records](LogClock::must_record) the time in
//! the log, at growing intervals and at a shutdown.

use std::time::Duration;

use crate::{LogIndex, Message, Time};

/// Minimum time since the last stamp that a member tells others, and minimum interval of a leader's readings. A busy
/// group sends none.
const SEND_READING_AFTER: Duration = Duration::from_secs(1);
/// Minimum time since the last stamp that an idle leader records in the log.
const RECORD_AFTER: Duration = Duration::from_secs(60);

/// A member's count of the log time, as it tells it to another member.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct ClockReading {
    /// The log time.
    pub time: Duration,
    /// The time is valid for all commands up to this index, which is committed.
    pub valid_through: LogIndex,
}

/// One member's count of the log time. Like [`Raft`](crate::Raft) it reads no clock: its owner passes in `now`.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct LogClock {
    /// The log time when this member's clock showed `counted_at`.
    count: Duration,
    counted_at: Time,
    /// The count is valid for all commands up to this index.
    valid_through: LogIndex,
    applied: LogIndex,
    /// No applied command has a higher index.
    last_command: LogIndex,
    /// The time of the last command that is applied, or that this leader has appended.
    recorded: Duration,
    /// The time of the last command that this member knows not to be its own record of an idle time.
    idle_since: Duration,
    /// The index of this leader's no-op. `None` if this member does not lead.
    noop: Option<LogIndex>,
}

impl LogClock {
    /// Starts to count from a state that has applied the log through `applied`, and whose log time is `time`.
    pub fn new(applied: LogIndex, time: Duration, now: Time) -> Self {
        Self {
            count: time,
            counted_at: now,
            valid_through: applied,
            applied,
            last_command: applied,
            recorded: time,
            idle_since: time,
            noop: None,
        }
    }

    /// The group has another leader, or none. `noop`: the index of this member's no-op, if it is the new leader.
    pub fn leader_changed(&mut self, noop: Option<LogIndex>, now: Time) {
        self.count = self.at(now);
        self.counted_at = now;
        self.noop = noop;
    }

    /// The leader has led until now: this member has heard it, or is quiescent under it.
    pub fn leader_is_alive(&mut self, now: Time) {
        self.count = self.count.saturating_add(now.since(self.counted_at));
        self.counted_at = self.counted_at.max(now);
    }

    /// The state machine has applied the log through `through`, and its log time is `time`. No applied command has a
    /// higher index than `last_command`.
    pub fn applied(&mut self, through: LogIndex, last_command: LogIndex, time: Duration, now: Time) {
        if !self.may_stamp() {
            // Compare indexes, not times: a new command may have the same time as the one before.
            if last_command > self.valid_through {
                self.count = time;
                self.counted_at = now;
            }
            self.recorded = time;
            self.idle_since = time;
        }
        self.applied = self.applied.max(through);
        self.last_command = self.last_command.max(last_command);
        self.valid_through = self.valid_through.max(through);
    }

    /// Returns the reading to send to a member before this one handles that member's `message`. `told_at`: when that
    /// member last got one on its present connection.
    pub fn reading_for(&self, message: &Message, told_at: Option<Time>, now: Time) -> Option<ClockReading> {
        let is_due = match message {
            Message::PreVote(_) | Message::RequestVote(_) => true,
            Message::AppendEntriesReply(_) => {
                self.may_stamp() && told_at.is_none_or(|at| now.since(at) >= SEND_READING_AFTER)
            }
            // The sender leads, or this member campaigns. Either way, the sender needs no reading.
            Message::AppendEntries(_)
            | Message::InstallSnapshot(_)
            | Message::TimeoutNow(_)
            | Message::PreVoteReply(_)
            | Message::RequestVoteReply(_) => false,
        };
        let reading = || ClockReading { time: self.at(now), valid_through: self.valid_through };
        (is_due && self.unrecorded_time(now) >= SEND_READING_AFTER).then(reading)
    }

    /// Adopts another member's reading, if it is valid here and this member has counted less.
    pub fn adopt_reading(&mut self, reading: ClockReading, now: Time) {
        if !self.may_stamp() && reading.valid_through >= self.last_command && reading.time > self.at(now) {
            self.count = reading.time;
            self.counted_at = now;
            self.valid_through = reading.valid_through.max(self.applied);
        }
    }

    /// Returns the time for commands that are appended now. `None` unless this member leads and has applied its no-op.
    pub fn stamp(&self, now: Time) -> Option<Duration> {
        self.may_stamp().then(|| self.at(now))
    }

    /// This leader has proposed commands of clients with this time.
    pub fn proposed(&mut self, time: Duration) {
        self.recorded = time;
        self.idle_since = time;
    }

    /// Returns whether this leader has to append an entry that only holds the time. The interval is as long as the idle
    /// time that is recorded already. So a restart of all members loses at most half of a long idle time, and an idle
    /// year takes 20 entries. If a member `shuts_down`, the time is recorded at once, because short times between restarts
    /// would add up. Pass that only until the entry is appended.
    pub fn must_record(&self, shuts_down: bool, now: Time) -> bool {
        let idle = self.recorded.saturating_sub(self.idle_since);
        self.may_stamp() && (shuts_down || self.unrecorded_time(now) >= RECORD_AFTER.max(idle))
    }

    /// This leader has appended an entry that only holds this time.
    pub fn recorded(&mut self, time: Duration) {
        self.recorded = time;
    }

    fn may_stamp(&self) -> bool {
        self.noop.is_some_and(|noop| noop <= self.applied)
    }

    /// Returns the log time as this member counts it. A follower has counted until it last heard its leader.
    pub fn at(&self, now: Time) -> Duration {
        if self.noop.is_some() { self.count.saturating_add(now.since(self.counted_at)) } else { self.count }
    }

    fn unrecorded_time(&self, now: Time) -> Duration {
        self.at(now).saturating_sub(self.recorded)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(seconds: u64) -> Time {
        Time::from_millis(seconds * 1_000)
    }

    fn secs(seconds: u64) -> Duration {
        Duration::from_secs(seconds)
    }

    fn index(index: u64) -> LogIndex {
        LogIndex::new(index)
    }

    /// Returns a follower that has applied command 5 with the time 100 s, and has then heard its leader for a minute.
    fn follower() -> LogClock {
        let mut clock = LogClock::new(index(5), secs(100), at(0));
        clock.leader_is_alive(at(60));
        clock
    }

    /// Elects the member at 63 s with the no-op 7, and returns its first stamp.
    fn first_stamp(clock: &mut LogClock, last_command: u64, time: u64) -> Option<Duration> {
        clock.leader_changed(Some(index(7)), at(63));
        assert_eq!(clock.stamp(at(63)), None, "the no-op is not applied");
        clock.applied(index(7), index(last_command), secs(time), at(63));
        clock.stamp(at(63))
    }

    #[test]
    fn log_time_advances_only_under_a_leader() {
        assert_eq!(first_stamp(&mut follower(), 5, 100), Some(secs(160)));
    }

    #[test]
    fn new_leader_resumes_log_time_from_last_command() {
        assert_eq!(first_stamp(&mut follower(), 6, 101), Some(secs(101)));
        assert_eq!(first_stamp(&mut follower(), 6, 100), Some(secs(100)), "it has the time of the command before");
    }

    #[test]
    fn clock_reading_counts_only_if_it_covers_the_log() {
        for (valid_through, stamp) in [(4, 101), (5, 101), (6, 500)] {
            let mut clock = follower();
            clock.adopt_reading(ClockReading { time: secs(500), valid_through: index(valid_through) }, at(60));
            assert_eq!(first_stamp(&mut clock, 6, 101), Some(secs(stamp)), "valid through {valid_through}");
        }
        let mut clock = follower();
        clock.adopt_reading(ClockReading { time: secs(500), valid_through: index(4) }, at(60));
        assert_eq!(first_stamp(&mut clock, 5, 100), Some(secs(160)), "it misses an applied command");
    }

    #[test]
    fn only_leaders_own_clock_advances_log_time() {
        let mut clock = follower();
        first_stamp(&mut clock, 5, 100);
        clock.applied(index(8), index(8), secs(160), at(65));
        clock.adopt_reading(ClockReading { time: secs(500), valid_through: index(8) }, at(65));
        assert_eq!(clock.stamp(at(66)), Some(secs(163)));
    }

    #[test]
    fn idle_leader_records_the_time_at_doubling_intervals() {
        let mut clock = LogClock::new(index(0), secs(0), at(0));
        clock.leader_changed(Some(index(1)), at(0));
        clock.applied(index(1), index(0), secs(0), at(0));
        assert!(clock.must_record(true, at(0)), "a shutdown records any time");
        let mut records = Vec::new();
        for second in 0..1_000 {
            if clock.must_record(false, at(second)) {
                clock.recorded(secs(second));
                records.push(second);
            }
        }
        assert_eq!(records, [60, 120, 240, 480, 960]);
    }
}
