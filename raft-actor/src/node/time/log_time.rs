//! Puts the log time into commands, and carries readings of it between members. [`LogClock`] decides what time it is.

use std::time::Duration;

use litemap::LiteMap;
use raft_actor_core::{
    ClockReading, Commands, Entries, LogClock, LogIndex, Message as RaftMessage, NodeId, Raft, SameTermRun, Time,
};

use crate::client::engine::DEFAULT_LIFETIME;
use crate::clock::{SkippedTime, millis};
use crate::envelope::Carried;
use crate::node::MemberSetup;
use crate::node::context::{Order, PartContext};
use crate::node::requests::proposals::{self, OwnEntry};
use crate::state_machine::Applied;
use crate::state_machine::entry::{self, DecodedEntry, LeaderStamp};

/// Maximum age of the last time stamp in the log, in milliseconds, when the leader appends commands that have no stamp
/// of their own. If the stamp is older, the leader first appends an entry with a new one.
const RESOLUTION_MS: u64 = 10;

/// This member's count of the log time, and what it has told the log and other members about it.
#[derive(Debug)]
pub(crate) struct LogTime {
    clock: LogClock,
    skipped: Option<SkippedTime>,
    /// No command that the state machine was given has a higher index.
    last_command: LogIndex,
    /// The end of the last snapshot that the state machine has loaded.
    loaded_through: LogIndex,
    /// The log time of the state machine's state.
    applied_time: Duration,
    /// The last time stamp that this leader has put into the log.
    stamped_ms: Option<u64>,
    /// When each member was last sent a reading, on its present connection.
    readings_sent: LiteMap<NodeId, Time>,
    lifetime_ms: u32,
    /// The deadline of the state machine's alarm, if something waits for the log time to pass.
    alarm_ms: Option<u64>,
    awaited_date_ms: Option<u64>,
    /// The time that a test had skipped when this member was last asked to [record](Self::record_skips) that.
    recorded_skips: Duration,
    /// Whether this leader has to record the time at once, because a member shuts down or a test has skipped time.
    is_record_requested: bool,
    /// The index of the entry that this follower waits for before it shuts down, and until when it waits.
    awaited_record: (LogIndex, Time),
}

impl LogTime {
    /// `lifetime`: how long an unused session is remembered. `applied` and `time_ms`: the last entry that was applied
    /// before the start, and the log time there.
    fn new(lifetime: Duration, applied: LogIndex, time_ms: u64, skipped: Option<SkippedTime>, now: Time) -> Self {
        let now = skipped.as_ref().map_or(now, |skipped| now.after(skipped.get()));
        // No client sees the time that a test skips, so its session has to outlast that.
        let lifetime = if skipped.is_some() && lifetime == DEFAULT_LIFETIME { Duration::MAX } else { lifetime };
        Self {
            clock: LogClock::new(applied, Duration::from_millis(time_ms), now),
            skipped,
            last_command: applied,
            loaded_through: applied,
            applied_time: Duration::from_millis(time_ms),
            stamped_ms: None,
            readings_sent: LiteMap::new(),
            lifetime_ms: u32::try_from(lifetime.as_millis()).unwrap_or(u32::MAX),
            alarm_ms: None,
            awaited_date_ms: None,
            recorded_skips: Duration::ZERO,
            is_record_requested: false,
            awaited_record: (LogIndex::ZERO, Time::ZERO),
        }
    }

    pub(crate) fn from_setup(setup: &MemberSetup) -> Self {
        let (time_ms, _) = setup.sessions.time_and_version();
        let clock = &setup.links.streams.clock;
        Self::new(setup.session_lifetime, setup.raft.applied(), time_ms, clock.skipped().cloned(), clock.now())
    }

    /// Returns the moment on the clock by which the log time runs.
    #[inline]
    fn with_skips(&self, now: Time) -> Time {
        self.skipped.as_ref().map_or(now, |skipped| now.after(skipped.get()))
    }

    /// Returns whether this leader has put the time into the log since a test has last skipped some. If not, it does so next.
    pub(in crate::node) fn record_skips(&mut self) -> bool {
        let skipped = self.skipped.as_ref().map_or(Duration::ZERO, SkippedTime::get);
        self.is_record_requested |= std::mem::replace(&mut self.recorded_skips, skipped) != skipped;
        !self.is_record_requested
    }

    /// The group has another leader, or none. `noop`: the index of this member's no-op, if it is the new leader.
    pub(crate) fn leader_changed(&mut self, noop: Option<LogIndex>, now: Time) {
        self.clock.leader_changed(noop, self.with_skips(now));
        self.stamped_ms = None;
        self.readings_sent.clear();
        self.is_record_requested = false;
    }

    /// Counts the time until now if this member is quiescent. Its leader sends no heartbeats, but the pulse
    /// messages of the leader's host have shown that it is alive.
    pub(crate) fn count_time_if_quiescent(&mut self, raft: &Raft, now: Time) {
        if raft.is_quiescent() {
            self.clock.leader_is_alive(self.with_skips(now));
        }
    }

    /// Counts the time until now if the message that the core has just handled came from the leader.
    pub(crate) fn on_message_from(&mut self, member: NodeId, raft: &Raft, now: Time) {
        if raft.leader() == Some(member) && raft.hears_leader(now) {
            self.clock.leader_is_alive(self.with_skips(now));
        }
    }

    /// The state machine is given these entries.
    pub(crate) fn note_commands(&mut self, entries: &Entries) {
        for run in entries.runs() {
            let first = run.first().index;
            if let SameTermRun::Commands(_, commands) = run
                && commands.iter().any(counts_as_command)
            {
                self.last_command = self.last_command.max(first.plus(commands.len() as u64).prev());
            }
        }
    }

    /// The state machine has applied the log through `through`, and its log time is `time_ms`.
    fn applied(&mut self, through: LogIndex, time_ms: u64, now: Time) {
        self.applied_time = Duration::from_millis(time_ms);
        self.clock.applied(through, self.last_command.min(through), self.applied_time, self.with_skips(now));
    }

    /// Returns whether this leader's state may have a time of more than `lag_max` before that moment. Before the first command, nothing can
    /// have expired.
    pub(crate) fn applied_lags(&self, moment: Time, lag_max: Duration) -> bool {
        let Some(time) = self.leader_time(moment) else { return true };
        self.has_commands() && time.saturating_sub(self.applied_time) > lag_max
    }

    /// The state machine has loaded a snapshot, whose log time is `time_ms`. Any of its entries may be a command.
    pub(crate) fn on_snapshot_loaded(&mut self, through: LogIndex, time_ms: u64, now: Time) {
        self.last_command = self.last_command.max(through);
        self.loaded_through = through;
        self.applied(through, time_ms, now);
    }

    /// Returns the log time, if this member leads and has applied its no-op.
    pub(crate) fn leader_time(&self, now: Time) -> Option<Duration> {
        self.clock.stamp(self.with_skips(now))
    }

    /// Returns the log time as this member counts it.
    pub(crate) fn present_time(&mut self, raft: &Raft, now: Time) -> Duration {
        self.count_time_if_quiescent(raft, now);
        self.clock.at(self.with_skips(now))
    }

    /// Returns whether the state machine may have been given a command, in this run or an earlier one.
    pub(crate) fn has_commands(&self) -> bool {
        self.last_command > LogIndex::ZERO
    }

    /// Returns whether the state machine may have been given a command since it has loaded its state.
    pub(crate) fn has_commands_after_snapshot(&self) -> bool {
        self.last_command > self.loaded_through
    }

    /// A leader that cannot apply its no-op does not know the time. It stamps 0, which leaves the log time as it is.
    fn stamp_at(&self, now: Time) -> LeaderStamp {
        LeaderStamp { time_ms: self.clock.stamp(self.with_skips(now)).map_or(0, millis), lifetime_ms: self.lifetime_ms }
    }

    /// Stamps the commands of sessions, and passes each of them to `then` with its time in milliseconds.
    pub(crate) fn stamp(&self, commands: &mut Commands, now: Time, mut then: impl FnMut(&mut [u8], u64)) {
        let stamp = self.stamp_at(now);
        commands.change(entry::needs_time_stamp, |framed| {
            entry::stamp(framed, stamp);
            then(framed, stamp.time_ms);
        });
    }

    /// Inserts an entry with the present log time before the commands, if the last time stamp in the log is too old.
    /// Returns whether it did. `uncommitted`: the number of entries in the log that are not committed yet.
    pub(crate) fn tick(&mut self, commands: &mut Commands, now: Time, uncommitted: u64) -> bool {
        let stamp = self.stamp_at(now);
        let is_recent = |stamped_ms: u64| stamp.time_ms < stamped_ms.saturating_add(RESOLUTION_MS);
        if self.stamped_ms.is_some_and(is_recent) {
            return false;
        }
        self.stamped_ms = Some(stamp.time_ms);
        self.clock.proposed(Duration::from_millis(stamp.time_ms));
        if commands.iter().next().is_none_or(entry::needs_time_stamp) {
            return false;
        }
        commands.prepend(&tick_entry(stamp, uncommitted));
        true
    }

    /// Returns the log time that this leader would stamp, in milliseconds.
    pub(crate) fn time_ms(&self, now: Time) -> u64 {
        self.stamp_at(now).time_ms
    }

    /// Returns the log time for an entry of the leader, so that the commands behind it need no [tick](Self::tick).
    pub(crate) fn stamp_own_entry(&mut self, now: Time) -> u64 {
        let time_ms = self.time_ms(now);
        self.stamped_ms = Some(time_ms);
        self.clock.proposed(Duration::from_millis(time_ms));
        time_ms
    }

    /// Makes the next commands get a new time stamp: the last one was not appended, or they need the exact time.
    pub(crate) fn forget_last_stamp(&mut self) {
        self.stamped_ms = None;
    }

    /// Returns an entry that only holds the present log time.
    pub(crate) fn time_entry(&self, now: Time, uncommitted: u64) -> Commands {
        let mut commands = Commands::default();
        commands.prepend(&tick_entry(self.stamp_at(now), uncommitted));
        commands
    }

    /// The [entry](Self::time_entry) of this time was appended.
    pub(crate) fn on_recorded(&mut self, now: Time) {
        self.clock.recorded(Duration::from_millis(self.stamp_at(now).time_ms));
    }

    pub(crate) fn on_peer_connected(&mut self, peer: NodeId) {
        self.readings_sent.remove(&peer);
    }

    /// Follows a report of the state machine. Returns whether its alarm has another deadline or date now.
    pub(crate) fn on_applied(&mut self, applied: &Applied, now: Time) -> bool {
        self.applied(applied.through, applied.time_ms, now);
        let has_moved = self.alarm_ms != applied.alarm_ms || self.awaited_date_ms != applied.awaited_date_ms;
        self.alarm_ms = applied.alarm_ms;
        self.awaited_date_ms = applied.awaited_date_ms;
        has_moved
    }

    /// Sends a reading to the member that has sent `message`, if that member needs one.
    pub(in crate::node) fn send_reading_if_needed(&mut self, cx: &PartContext<'_>, to: NodeId, message: &RaftMessage) {
        // The first test is false in a busy group. It saves the lookup, which would wait for memory.
        if self.clock.reading_for(message, None, self.with_skips(cx.now)).is_some()
            && let Some(reading) =
                self.clock.reading_for(message, self.readings_sent.get(&to).copied(), self.with_skips(cx.now))
            && cx.send(to, Carried::LogTime(reading))
        {
            self.readings_sent.insert(to, self.with_skips(cx.now));
        }
    }

    /// Handles another member's reading of the log time.
    pub(in crate::node) fn receive_reading(&mut self, cx: &PartContext<'_>, from: NodeId, reading: ClockReading) {
        if is_member(cx.raft, from) {
            self.clock.adopt_reading(reading, self.with_skips(cx.now));
        }
    }

    /// Handles the request of a member that [shuts down](Self::record_before_shutdown).
    pub(in crate::node) fn receive_request_to_record(&mut self, cx: &PartContext<'_>, from: NodeId) {
        self.is_record_requested |= is_member(cx.raft, from);
    }

    /// Gets the present time into the log, because this member begins to shut down.
    ///
    /// If all members shut down, the leader may be the last one, and the next leader may lack its entry. So while an alarm
    /// is set, a follower asks for an entry too, and waits for it for one heartbeat interval at most.
    pub(in crate::node) fn record_before_shutdown(&mut self, cx: &mut PartContext<'_>) {
        let Some(leader) = cx.raft.leader() else { return };
        if cx.is_leader() {
            self.is_record_requested = true;
            self.record_if_due(cx);
        } else if self.alarm_ms.is_some() && cx.send(leader, Carried::RecordLogTime) {
            let until = cx.now.after(cx.raft.settings().heartbeat());
            self.awaited_record = (cx.raft.log().last().index.next(), until);
        }
    }

    /// Returns whether this follower still waits for the entry that it has [asked for](Self::record_before_shutdown).
    pub(in crate::node) fn awaits_record(&self, cx: &PartContext<'_>) -> bool {
        let (index, until) = self.awaited_record;
        cx.raft.durable() < index && cx.now < until
    }

    /// Proposes an entry that only holds the time, if this leader has been idle for long, or a member shuts down.
    pub(in crate::node) fn record_if_due(&mut self, cx: &mut PartContext<'_>) {
        if self.clock.must_record(self.is_record_requested, self.with_skips(cx.now))
            && proposals::may_propose_own(cx)
            && !cx.condition.builds.is_founding
        {
            self.is_record_requested = false;
            cx.order(Order::Propose(OwnEntry::Time));
        }
    }
}

fn tick_entry(stamp: LeaderStamp, uncommitted: u64) -> [u8; entry::TICK_BYTES] {
    let mut tick = entry::tick(stamp);
    entry::note_commit_lag(&mut tick, uncommitted + 1);
    tick
}

fn is_member(raft: &Raft, node: NodeId) -> bool {
    raft.leader() == Some(node) || raft.log().configuration().is_member(node)
}

/// A leader may raise the versions, write the date and put its build in charge before the group's first command, so these do not count.
fn counts_as_command(framed: &[u8]) -> bool {
    match DecodedEntry::decode(framed) {
        DecodedEntry::Version { .. } | DecodedEntry::Date(_) | DecodedEntry::Switch(_) => false,
        DecodedEntry::Command(_)
        | DecodedEntry::KeepAlive(_)
        | DecodedEntry::Tick(_)
        | DecodedEntry::InitialState { .. }
        | DecodedEntry::FirstState { .. }
        | DecodedEntry::Check(_)
        | DecodedEntry::Preamble(_)
        | DecodedEntry::Purge { .. }
        | DecodedEntry::Repair { .. }
        | DecodedEntry::Verdict { .. }
        | DecodedEntry::Marked { .. }
        | DecodedEntry::Unknown => true,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::state_machine::entry::{SessionHeader, begin_in_session, session_of, write_plain_header};

    fn at_ms(ms: u64) -> Time {
        Time::from_micros(ms * 1_000)
    }

    fn plain() -> Vec<u8> {
        let mut plain = Vec::new();
        write_plain_header(&mut plain);
        plain
    }

    fn session_command() -> Vec<u8> {
        let mut framed = Vec::new();
        begin_in_session(&SessionHeader { client: "a", sequence: 1, acknowledged: 0, may_open: true }, &mut framed)
            .unwrap();
        framed
    }

    fn stamp_of(framed: &[u8]) -> u64 {
        let stamp = session_of(framed).stamp;
        assert_eq!(stamp.lifetime_ms, 500);
        stamp.time_ms
    }

    fn stamped(time: &LogTime, now: Time) -> u64 {
        let mut commands = Commands::from(vec![plain().into(), session_command().into()]);
        time.stamp(&mut commands, now, |_, _| {});
        let commands: Vec<&[u8]> = commands.iter().collect();
        assert_eq!(commands[0], plain(), "it has no stamp");
        stamp_of(commands[1])
    }

    /// Returns the time in the entry that is inserted before a command without a session, if one is inserted.
    fn tick(time: &mut LogTime, now: Time) -> Option<u64> {
        let mut commands = Commands::from(vec![plain().into()]);
        let has_tick = time.tick(&mut commands, now, 0);
        let commands: Vec<&[u8]> = commands.iter().collect();
        assert_eq!(commands.len(), 1 + usize::from(has_tick));
        assert_eq!(commands.last(), Some(&&*plain()));
        has_tick.then(|| stamp_of(commands[0]))
    }

    /// Returns a member that has been elected at 0 ms, and has applied its no-op.
    fn leader() -> LogTime {
        let mut time = LogTime::new(Duration::from_millis(500), LogIndex::ZERO, 0, None, at_ms(0));
        time.leader_changed(Some(LogIndex::new(1)), at_ms(0));
        time.applied(LogIndex::new(1), 0, at_ms(0));
        time
    }

    #[test]
    fn log_time_advances_with_leaders_clock() {
        let mut time = LogTime::new(Duration::from_millis(500), LogIndex::ZERO, 0, None, at_ms(1_000));
        time.on_snapshot_loaded(LogIndex::new(5), 70_000, at_ms(2_000));
        time.leader_changed(Some(LogIndex::new(6)), at_ms(9_000));
        assert_eq!(stamped(&time, at_ms(9_000)), 0, "the no-op is not applied");
        time.applied(LogIndex::new(6), 70_000, at_ms(9_100));
        assert_eq!(stamped(&time, at_ms(9_300)), 70_300);
    }

    #[test]
    fn plain_command_time_is_at_most_10_ms_old() {
        let mut time = leader();
        assert_eq!(tick(&mut time, at_ms(3)), Some(3));
        assert_eq!(tick(&mut time, at_ms(12)), None);
        assert_eq!(tick(&mut time, at_ms(13)), Some(13));
        time.forget_last_stamp();
        assert_eq!(tick(&mut time, at_ms(14)), Some(14), "the last tick is not in the log");
        time.leader_changed(Some(LogIndex::new(1)), at_ms(15));
        assert_eq!(tick(&mut time, at_ms(15)), Some(15), "nor may the ticks of an earlier term be");
    }

    #[test]
    fn session_command_carries_its_own_timestamp() {
        let mut time = leader();
        let mut commands = Commands::from(vec![session_command().into(), plain().into()]);
        assert!(!time.tick(&mut commands, at_ms(30), 0));
        assert_eq!(tick(&mut time, at_ms(31)), None);
    }
}
