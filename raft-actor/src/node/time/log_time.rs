//! Puts the log time into commands, and carries readings of it between members. [`LogClock`] decides what time it is.

use std::time::Duration;

use actix::Context;
use bytes::{Buf, Bytes};
use litemap::LiteMap;
use raft_actor_core::{
    ClockReading, Commands, Entries, LogClock, LogIndex, Message as RaftMessage, NodeId, Raft, SameTermRun, Time,
};

use crate::clock::millis;
use crate::envelope::{Body, ForwardReply};
use crate::node::parts::{Part, RoleChange};
use crate::node::requests::proposals;
use crate::node::{NodeSetup, RaftNode};
use crate::state_machine::Applied;
use crate::state_machine::command::{self, LeaderStamp};

/// Maximum age of the last time stamp in the log, in milliseconds, when the leader appends commands that have no stamp
/// of their own. If the stamp is older, the leader first appends an entry with a new one.
const RESOLUTION_MS: u64 = 10;

/// A reading travels as a reply with this id, which no request has. So builds that know no readings ignore it. Its one
/// outcome is the time in milliseconds and the index up to which it is valid, both as `u64` in little-endian.
/// Without an outcome, the reply asks the leader to record the time, because its sender shuts down.
pub(crate) const READING_ID: u64 = u64::MAX;

/// This member's count of the log time, and what it has told the log and other members about it.
#[derive(Debug)]
pub(crate) struct LogTime {
    clock: LogClock,
    /// No command that the state machine was given has a higher index.
    last_command: LogIndex,
    /// The last time stamp that this leader has put into the log.
    stamped_ms: Option<u64>,
    /// When each member was last sent a reading, on its present connection.
    readings_sent: LiteMap<NodeId, Time>,
    lifetime_ms: u32,
    /// Whether the state machine has an alarm, so that something waits for the log time to pass.
    has_alarm: bool,
    /// Whether this leader has to record the time at once, because a member shuts down.
    is_record_requested: bool,
    /// The index of the entry that this follower waits for before it shuts down, and until when it waits.
    awaited_record: (LogIndex, Time),
}

impl LogTime {
    /// `lifetime`: how long an unused session is remembered. `applied` and `time_ms`: the last entry that was applied
    /// before the start, and the log time there.
    fn new(lifetime: Duration, applied: LogIndex, time_ms: u64, now: Time) -> Self {
        Self {
            clock: LogClock::new(applied, Duration::from_millis(time_ms), now),
            last_command: applied,
            stamped_ms: None,
            readings_sent: LiteMap::new(),
            lifetime_ms: u32::try_from(lifetime.as_millis()).unwrap_or(u32::MAX),
            has_alarm: false,
            is_record_requested: false,
            awaited_record: (LogIndex::ZERO, Time::ZERO),
        }
    }

    /// The group has another leader, or none. `noop`: the index of this member's no-op, if it is the new leader.
    fn leader_changed(&mut self, noop: Option<LogIndex>, now: Time) {
        self.clock.leader_changed(noop, now);
        self.stamped_ms = None;
        self.readings_sent.clear();
        self.is_record_requested = false;
    }

    /// Counts the time until now if this member is quiescent. Its leader sends no heartbeats, but the keep-alive
    /// messages of the leader's host have shown that it is alive.
    pub(crate) fn count_time_if_quiescent(&mut self, raft: &Raft, now: Time) {
        if raft.is_quiescent() {
            self.clock.leader_is_alive(now);
        }
    }

    /// Counts the time until now if the message that the core has just handled came from the leader.
    pub(crate) fn on_message_from(&mut self, member: NodeId, raft: &Raft, now: Time) {
        if raft.leader() == Some(member) && raft.hears_leader(now) {
            self.clock.leader_is_alive(now);
        }
    }

    /// The state machine is given these entries.
    pub(crate) fn note_commands(&mut self, entries: &Entries) {
        for run in entries.runs() {
            let first = run.first().index;
            if let SameTermRun::Commands(_, commands) = run
                && commands.iter().any(|framed| command::version_in_entry(framed).is_none())
            {
                self.last_command = self.last_command.max(first.plus(commands.len() as u64).prev());
            }
        }
    }

    /// The state machine has applied the log through `through`, and its log time is `time_ms`.
    fn applied(&mut self, through: LogIndex, time_ms: u64, now: Time) {
        self.clock.applied(through, self.last_command.min(through), Duration::from_millis(time_ms), now);
    }

    /// The state machine has loaded a snapshot, whose log time is `time_ms`. Any of its entries may be a command.
    fn on_snapshot_loaded(&mut self, through: LogIndex, time_ms: u64, now: Time) {
        self.last_command = self.last_command.max(through);
        self.applied(through, time_ms, now);
    }

    /// Returns the log time, if this member leads and has applied its no-op.
    pub(crate) fn leader_time(&self, now: Time) -> Option<Duration> {
        self.clock.stamp(now)
    }

    /// Returns whether the state machine may have been given a command, in this run or an earlier one.
    pub(crate) fn has_commands(&self) -> bool {
        self.last_command > LogIndex::ZERO
    }

    /// A leader that cannot apply its no-op does not know the time. It stamps 0, which leaves the log time as it is.
    fn stamp_at(&self, now: Time) -> LeaderStamp {
        LeaderStamp { time_ms: self.clock.stamp(now).map_or(0, millis), lifetime_ms: self.lifetime_ms }
    }

    /// Stamps the commands of sessions, and passes each of them to `then` with its time in milliseconds.
    pub(crate) fn stamp(&self, commands: &mut Commands, now: Time, mut then: impl FnMut(&mut [u8], u64)) {
        let stamp = self.stamp_at(now);
        commands.change(command::needs_time_stamp, |framed| {
            command::stamp(framed, stamp);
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
        if commands.iter().next().is_none_or(command::needs_time_stamp) {
            return false;
        }
        let mut all = tick_entry(stamp, uncommitted);
        all.append(std::mem::take(commands));
        *commands = all;
        true
    }

    /// Makes the next commands get a new time stamp: the last one was not appended, or they need the exact time.
    pub(crate) fn forget_last_stamp(&mut self) {
        self.stamped_ms = None;
    }
}

fn tick_entry(stamp: LeaderStamp, uncommitted: u64) -> Commands {
    let mut tick = command::tick(stamp);
    command::note_commit_lag(&mut tick, uncommitted + 1);
    Commands::from(vec![tick.into()])
}

impl Part for LogTime {
    fn from_setup(setup: &NodeSetup) -> Self {
        let (time_ms, _) = setup.sessions.time_and_version();
        Self::new(setup.session_lifetime, setup.raft.applied(), time_ms, setup.context.clock.now())
    }

    fn poll(node: &mut RaftNode, now: Time, ctx: &mut Context<RaftNode>) {
        append_time_entry_if_due(node, now, ctx);
    }

    fn on_role_change(&mut self, change: &RoleChange) {
        self.leader_changed(change.noop, change.now);
    }

    fn on_peer_connected(&mut self, peer: NodeId) {
        self.readings_sent.remove(&peer);
    }

    fn on_applied(&mut self, applied: &Applied, now: Time) {
        self.has_alarm = applied.alarm_ms.is_some();
        self.applied(applied.through, applied.time_ms, now);
    }

    fn on_snapshot_installed(&mut self, applied: &Applied, now: Time) {
        self.on_snapshot_loaded(applied.through, applied.time_ms, now);
    }
}

/// Sends a reading to the member that has sent `message`, if that member needs one.
pub(crate) fn send_log_time_reading(node: &mut RaftNode, to: NodeId, message: &RaftMessage, now: Time) {
    let sent_at = node.parts.log_time.readings_sent.get(&to).copied();
    let Some(reading) = node.parts.log_time.clock.reading_for(message, sent_at, now) else { return };
    let bytes = [millis(reading.time), reading.valid_through.get()].map(u64::to_le_bytes).concat();
    let reply = ForwardReply { id: READING_ID, first: 0, outcomes: vec![Ok(Bytes::from(bytes))] };
    if node.send(to, Body::ForwardReply(reply)) {
        node.parts.log_time.readings_sent.insert(to, now);
    }
}

/// Handles another member's reading of the log time.
pub(crate) fn receive_log_time_reading(node: &mut RaftNode, from: NodeId, reply: &ForwardReply) {
    let is_member = node.raft.leader() == Some(from) || node.raft.log().configuration().is_member(from);
    node.parts.log_time.is_record_requested |= is_member && reply.outcomes.is_empty();
    if let Some(Ok(bytes)) = reply.outcomes.first()
        && let Some(mut bytes) = bytes.get(..16).filter(|_| is_member)
    {
        let time = Duration::from_millis(bytes.get_u64_le());
        let reading = ClockReading { time, valid_through: LogIndex::new(bytes.get_u64_le()) };
        node.parts.log_time.clock.adopt_reading(reading, node.clock.now());
    }
}

/// Gets the present time into the log, because this member begins to shut down.
///
/// If all members shut down, the leader may be the last one, and the next leader may lack its entry. So while an alarm
/// is set, a follower asks for an entry too, and waits for it for one heartbeat interval at most.
pub(crate) fn record_before_shutdown(node: &mut RaftNode, now: Time, ctx: &mut Context<RaftNode>) {
    let Some(leader) = node.raft.leader() else { return };
    if leader == node.raft.id() {
        node.parts.log_time.is_record_requested = true;
        append_time_entry_if_due(node, now, ctx);
    } else if node.parts.log_time.has_alarm
        && node.send(leader, Body::ForwardReply(ForwardReply { id: READING_ID, first: 0, outcomes: Vec::new() }))
    {
        let until = now.after(node.raft.settings().heartbeat());
        node.parts.log_time.awaited_record = (node.raft.log().last().index.next(), until);
    }
}

/// Returns whether this follower still waits for the entry that it has [asked for](record_before_shutdown).
pub(crate) fn awaits_record(node: &RaftNode, now: Time) -> bool {
    let (index, until) = node.parts.log_time.awaited_record;
    node.raft.durable() < index && now < until
}

/// Appends an entry that only holds the time, if this leader has been idle for long, or a member shuts down.
fn append_time_entry_if_due(node: &mut RaftNode, now: Time, ctx: &mut Context<RaftNode>) {
    if !node.parts.log_time.clock.must_record(node.parts.log_time.is_record_requested, now)
        || !proposals::may_propose_internal(node)
    {
        return;
    }
    node.parts.log_time.is_record_requested = false;
    node.wake_group(ctx);
    crate::node::initial_state::write_if_first(node, ctx);
    let stamp = node.parts.log_time.stamp_at(now);
    if proposals::propose_internal(node, tick_entry(stamp, proposals::uncommitted(node)), ctx) {
        node.parts.log_time.clock.recorded(Duration::from_millis(stamp.time_ms));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::state_machine::command::{SessionHeader, begin_in_session, parse, write_plain_header};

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
        let (_, stamp) = parse(framed).unwrap().once.unwrap();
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
        let mut time = LogTime::new(Duration::from_millis(500), LogIndex::ZERO, 0, at_ms(0));
        time.leader_changed(Some(LogIndex::new(1)), at_ms(0));
        time.applied(LogIndex::new(1), 0, at_ms(0));
        time
    }

    #[test]
    fn log_time_advances_with_leaders_clock() {
        let mut time = LogTime::new(Duration::from_millis(500), LogIndex::ZERO, 0, at_ms(1_000));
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
