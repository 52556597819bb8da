//! Log time: the time in milliseconds that the leader stamps on commands. Sessions expire by it, and state machines see
//! it.
//!
//! Log time continues from the last stamp that was applied, at the speed of this server's monotonic clock. It only
//! passes while the group has a leader, so a follower counts it until the last message from the leader. The clocks of
//! two servers need not agree, because members only use the stamps in the log.

use std::time::Duration;

use actix::Context;
use raft_consensus::{Commands, Input, NodeId, Time};

use super::RaftNode;
use crate::state_machine::command::{self, Stamp};

/// Maximum age of the last time stamp in the log, in milliseconds, when the leader appends commands that have no stamp
/// of their own. If the stamp is older, the leader first appends an entry with a new one.
const RESOLUTION_MS: u64 = 10;

/// This server's view of the log time: the clock whose values the leader stamps on commands.
#[derive(Debug)]
pub(super) struct LogTime {
    /// The log time in milliseconds when the local clock showed `base_at`. Later log times are counted from here.
    base_ms: u64,
    base_at: Time,
    /// The last time stamp that the state machine has applied.
    applied_ms: u64,
    /// The time until which the group is known to have had a leader. `None` if this server leads.
    led_until: Option<Time>,
    /// The last time stamp that this leader has put into the log.
    told_ms: Option<u64>,
    lifetime_ms: u32,
}

impl LogTime {
    /// `lifetime`: how long an unused session is remembered. `applied_ms`: the last time stamp that was applied before
    /// the start.
    pub(super) fn new(lifetime: Duration, applied_ms: u64, now: Time) -> Self {
        let lifetime_ms = u32::try_from(lifetime.as_millis()).unwrap_or(u32::MAX);
        let (base_ms, base_at, led_until) = (applied_ms, now, Some(now));
        Self { base_ms, base_at, applied_ms, led_until, told_ms: None, lifetime_ms }
    }

    /// The group has another leader, or has lost its leader. `leads`: this server is the new leader.
    pub(super) fn leader_changed(&mut self, leads: bool, now: Time) {
        self.base_ms = self.at(now);
        self.base_at = now;
        self.led_until = if leads { None } else { Some(now) };
        self.told_ms = None;
    }

    /// This follower has received a message from the leader, so log time has passed until now.
    pub(super) fn heard_leader(&mut self, now: Time) {
        if let Some(until) = &mut self.led_until {
            *until = now;
        }
    }

    /// The state machine has applied entries. `time_ms`: the last time stamp that it has applied.
    pub(super) fn applied(&mut self, time_ms: u64, now: Time) {
        // `time_ms` may not have advanced, because the entries of elections and membership changes have no time stamp.
        let is_new = time_ms > self.applied_ms;
        self.applied_ms = self.applied_ms.max(time_ms);
        // A follower continues from the leader's last stamp, even if its own count is ahead: its clock may be too fast.
        if is_new && (self.led_until.is_some() || time_ms > self.at(now)) {
            self.base_ms = time_ms;
            self.base_at = now;
        }
    }

    fn at(&self, now: Time) -> u64 {
        let elapsed_ms = self.led_until.unwrap_or(now).since(self.base_at).as_millis();
        self.base_ms.saturating_add(u64::try_from(elapsed_ms).unwrap_or(u64::MAX))
    }

    fn stamp_at(&self, now: Time) -> Stamp {
        Stamp { time_ms: self.at(now), lifetime_ms: self.lifetime_ms }
    }

    /// Stamps the commands of sessions, and passes each of them to `then` with its time in milliseconds.
    pub(super) fn stamp(&self, commands: &mut Commands, now: Time, mut then: impl FnMut(&mut [u8], u64)) {
        let stamp = self.stamp_at(now);
        commands.change(command::wants_stamp, |framed| {
            command::stamp(framed, stamp);
            then(framed, stamp.time_ms);
        });
    }

    /// Inserts an entry with the present log time before the commands, if the last time stamp in the log is too old.
    /// Returns whether it did.
    pub(super) fn tick(&mut self, commands: &mut Commands, now: Time) -> bool {
        let stamp = self.stamp_at(now);
        let is_recent = |told_ms: u64| stamp.time_ms < told_ms.saturating_add(RESOLUTION_MS);
        if self.told_ms.is_some_and(is_recent) {
            return false;
        }
        self.told_ms = Some(stamp.time_ms);
        if commands.iter().next().is_none_or(command::wants_stamp) {
            return false;
        }
        let mut all = Commands::from(vec![command::tick(stamp).into()]);
        all.append(std::mem::take(commands));
        *commands = all;
        true
    }

    /// The commands that were stamped last were not appended. So the log may have no recent time stamp.
    pub(super) fn not_told(&mut self) {
        self.told_ms = None;
    }
}

impl RaftNode {
    /// Passes a message from another member to the core.
    pub(super) fn received(&mut self, from: NodeId, message: raft_consensus::Message, ctx: &mut Context<Self>) {
        self.step(Input::Received { from, message }, ctx);
        if self.raft.leader() == Some(from) {
            self.log_time.heard_leader(self.clock.now());
        }
        self.ask_for_version(from);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::state_machine::command::{Once, begin_once, begin_plain, parse};

    fn at_ms(ms: u64) -> Time {
        Time::from_micros(ms * 1_000)
    }

    fn plain() -> Vec<u8> {
        let mut plain = Vec::new();
        begin_plain(&mut plain);
        plain
    }

    fn of_session() -> Vec<u8> {
        let mut framed = Vec::new();
        begin_once(&Once { client: "a", sequence: 1, acknowledged: 0, may_open: true }, &mut framed).unwrap();
        framed
    }

    fn time_of(framed: &[u8]) -> u64 {
        let (_, stamp) = parse(framed).unwrap().once.unwrap();
        assert_eq!(stamp.lifetime_ms, 500);
        stamp.time_ms
    }

    fn stamped(time: &LogTime, now: Time) -> u64 {
        let mut commands = Commands::from(vec![plain().into(), of_session().into()]);
        time.stamp(&mut commands, now, |_, _| {});
        let commands: Vec<&[u8]> = commands.iter().collect();
        assert_eq!(commands[0], plain(), "it has no stamp");
        time_of(commands[1])
    }

    /// Returns the time in the entry that is inserted before a command without a session, if one is inserted.
    fn tick(time: &mut LogTime, now: Time) -> Option<u64> {
        let mut commands = Commands::from(vec![plain().into()]);
        let has_tick = time.tick(&mut commands, now);
        let commands: Vec<&[u8]> = commands.iter().collect();
        assert_eq!(commands.len(), 1 + usize::from(has_tick));
        assert_eq!(commands.last(), Some(&&*plain()));
        has_tick.then(|| time_of(commands[0]))
    }

    #[test]
    fn log_time_goes_on_from_what_was_applied_as_the_leaders_clock_does() {
        let mut time = LogTime::new(Duration::from_millis(500), 0, at_ms(1_000));
        time.applied(70_000, at_ms(2_000));
        time.leader_changed(true, at_ms(9_000));
        assert_eq!(stamped(&time, at_ms(9_000)), 70_000, "no member led meanwhile");
        assert_eq!(stamped(&time, at_ms(9_300)), 70_300);
        // The leader applies its own stamps a while after it has made them. They do not set its log time back.
        time.applied(70_200, at_ms(9_400));
        assert_eq!(stamped(&time, at_ms(9_400)), 70_400);
    }

    /// A lock of ten minutes must not last longer because the leader changed while nothing was written.
    #[test]
    fn log_time_goes_on_under_every_leader_and_stands_still_without_one() {
        let mut time = LogTime::new(Duration::from_millis(500), 0, at_ms(0));
        time.leader_changed(false, at_ms(0));
        time.applied(1_000, at_ms(0));
        time.heard_leader(at_ms(10_000));
        time.leader_changed(true, at_ms(13_000));
        assert_eq!(stamped(&time, at_ms(13_005)), 11_005);
    }

    #[test]
    fn a_new_leader_goes_on_from_what_the_last_one_said_however_its_own_clock_ran() {
        let mut time = LogTime::new(Duration::from_millis(500), 0, at_ms(0));
        time.applied(1_000, at_ms(0));
        time.heard_leader(at_ms(10_000));
        time.applied(1_200, at_ms(10_000));
        time.leader_changed(true, at_ms(10_000));
        assert_eq!(stamped(&time, at_ms(10_000)), 1_200);
    }

    /// The entries of elections and membership changes have no time stamp, so applying them must not set the log time
    /// back.
    #[test]
    fn an_entry_without_a_stamp_takes_no_time_back() {
        let mut time = LogTime::new(Duration::from_millis(500), 1_000, at_ms(0));
        time.heard_leader(at_ms(480_000));
        time.applied(1_000, at_ms(480_000));
        time.leader_changed(true, at_ms(480_000));
        assert_eq!(stamped(&time, at_ms(480_000)), 481_000);
    }

    #[test]
    fn what_a_former_leader_stamped_and_is_applied_late_raises_it() {
        let mut time = LogTime::new(Duration::from_millis(500), 0, at_ms(0));
        time.leader_changed(true, at_ms(0));
        time.applied(5_000, at_ms(10));
        assert_eq!(stamped(&time, at_ms(11)), 5_001);
    }

    #[test]
    fn a_plain_command_sees_a_time_that_is_at_most_ten_milliseconds_old() {
        let mut time = LogTime::new(Duration::from_millis(500), 0, at_ms(0));
        time.leader_changed(true, at_ms(0));
        assert_eq!(tick(&mut time, at_ms(3)), Some(3));
        assert_eq!(tick(&mut time, at_ms(12)), None);
        assert_eq!(tick(&mut time, at_ms(13)), Some(13));
        time.not_told();
        assert_eq!(tick(&mut time, at_ms(14)), Some(14), "the last tick is not in the log");
        time.leader_changed(true, at_ms(15));
        assert_eq!(tick(&mut time, at_ms(15)), Some(15), "nor may the ticks of an earlier term be");
    }

    #[test]
    fn a_command_of_a_session_tells_the_time_itself() {
        let mut time = LogTime::new(Duration::from_millis(500), 0, at_ms(0));
        time.leader_changed(true, at_ms(0));
        let mut commands = Commands::from(vec![of_session().into(), plain().into()]);
        assert!(!time.tick(&mut commands, at_ms(30)));
        assert_eq!(tick(&mut time, at_ms(31)), None);
    }
}
