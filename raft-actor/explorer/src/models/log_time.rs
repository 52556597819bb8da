//! Log time across leaders: between two commands, it advances no more than real time.
//!
//! Two members run the production [`LogClock`] on one committed log. Either may be elected at any time, restart, lag in
//! applying, or go on as a leader that does not know of its successor. A reading may arrive at any later time.

use std::time::Duration;

use raft_actor_core::{ClockReading, LogClock, LogIndex, LogPosition, Message, PreVote, Term, Time};

use super::{System, require};
use crate::search::{self, Violation, Witnesses};

/// How often each kind of step may still happen.
#[derive(Debug, Clone, Copy, Hash)]
pub(crate) struct LogTimeBounds {
    pub(crate) seconds: u8,
    pub(crate) elections: u8,
    pub(crate) writes: u8,
    pub(crate) restarts: u8,
    pub(crate) readings: u8,
}

#[derive(Clone, Hash)]
pub(crate) struct LogTime {
    left: LogTimeBounds,
    now: Time,
    /// The committed entries. `None` is a leader's no-op.
    log: Vec<Option<StampedCommand>>,
    members: [Member; 2],
    /// The member whose commands are committed.
    leader: Option<usize>,
    /// A reading on its way, with its receiver.
    reading: Option<(usize, ClockReading)>,
}

#[derive(Clone, Copy, Hash)]
struct StampedCommand {
    log_time: Duration,
    appended_at: Time,
}

#[derive(Clone, Hash)]
struct Member {
    clock: LogClock,
    applied: usize,
    believes_it_leads: bool,
}

#[derive(Debug, Clone, Copy)]
pub(crate) enum Step {
    SecondPasses,
    Elect(usize),
    Resign(usize),
    HearLeader(usize),
    ApplyNext(usize),
    Write(usize),
    Restart(usize),
    SendReading(usize),
    DeliverReading,
}

impl LogTime {
    pub(crate) fn new(bounds: LogTimeBounds) -> Self {
        let clock = LogClock::new(LogIndex::ZERO, Duration::ZERO, Time::ZERO);
        let members = [(); 2].map(|()| Member { clock: clock.clone(), applied: 0, believes_it_leads: false });
        Self { left: bounds, now: Time::ZERO, log: Vec::new(), members, leader: None, reading: None }
    }

    /// Returns the index of the last command among the first entries, and the log time after it.
    fn last_command(&self, entries: usize) -> (LogIndex, Duration) {
        let commands = (1..).zip(&self.log[..entries]).filter_map(|(index, entry)| Some((index, (*entry)?.log_time)));
        commands.last().map_or((LogIndex::ZERO, Duration::ZERO), |(index, time)| (LogIndex::new(index), time))
    }

    fn write(&mut self, me: usize, witnesses: &Witnesses) -> Result<bool, Violation> {
        let Some(stamp) = self.members[me].clock.stamp(self.now) else { return Ok(false) };
        self.members[me].clock.proposed(stamp);
        // A state machine never lets its time fall.
        let log_time = stamp.max(self.last_command(self.log.len()).1);
        for earlier in self.log.iter().flatten() {
            let is_in_step = log_time - earlier.log_time <= self.now.since(earlier.appended_at);
            require(is_in_step, "log_time", "between two commands, log time advances no more than real time")?;
            if self.left.elections == 0 && log_time > earlier.log_time {
                witnesses.add("log time advances under the last leader");
            }
        }
        self.log.push(Some(StampedCommand { log_time, appended_at: self.now }));
        Ok(true)
    }
}

/// Takes one from a budget, if any is left.
fn spend(left: &mut u8) -> bool {
    left.checked_sub(1).map(|rest| *left = rest).is_some()
}

impl System for LogTime {
    type Step = Step;

    fn steps(&self) -> Vec<Step> {
        let kinds = [
            Step::Elect,
            Step::Resign,
            Step::HearLeader,
            Step::ApplyNext,
            Step::Write,
            Step::Restart,
            Step::SendReading,
        ];
        let of_members = kinds.into_iter().flat_map(|kind| [0, 1].map(kind));
        of_members.chain([Step::SecondPasses, Step::DeliverReading]).collect()
    }

    fn take(&mut self, step: &Step, witnesses: &Witnesses) -> Result<bool, Violation> {
        let now = self.now;
        let index = |entries: usize| LogIndex::new(entries as u64);
        match *step {
            Step::SecondPasses if spend(&mut self.left.seconds) => self.now = now.after(Duration::from_secs(1)),
            // The members are alike, so the first leader is always the same one.
            Step::Elect(me) if (me == 0 || !self.log.is_empty()) && spend(&mut self.left.elections) => {
                self.log.push(None);
                self.members[me].clock.leader_changed(Some(index(self.log.len())), now);
                self.leader = Some(me);
                self.members[me].believes_it_leads = true;
            }
            Step::Resign(me) => {
                self.members[me].clock.leader_changed(None, now);
                self.members[me].believes_it_leads = false;
                self.leader.take_if(|leader| *leader == me);
            }
            Step::HearLeader(me) if !self.members[me].believes_it_leads => self.members[me].clock.leader_is_alive(now),
            // A member applies the entries of a later leader only after it has stepped down.
            Step::ApplyNext(me) if !self.members[me].believes_it_leads || self.leader == Some(me) => {
                let applied = (self.members[me].applied + 1).min(self.log.len());
                let (last_command, time) = self.last_command(applied);
                self.members[me].clock.applied(index(applied), last_command, time, now);
                self.members[me].applied = applied;
            }
            Step::Write(me) if self.leader == Some(me) && spend(&mut self.left.writes) => {
                return self.write(me, witnesses);
            }
            Step::Restart(me) if spend(&mut self.left.restarts) => {
                let applied = self.members[me].applied;
                let clock = LogClock::new(index(applied), self.last_command(applied).1, now);
                self.members[me] = Member { clock, applied, believes_it_leads: false };
                self.leader.take_if(|leader| *leader == me);
            }
            Step::SendReading(me) if spend(&mut self.left.readings) => {
                let request = Message::PreVote(PreVote { term: Term::ZERO, last: LogPosition::ZERO });
                self.reading = self.members[me].clock.reading_for(&request, None, now).map(|reading| (1 - me, reading));
                return Ok(self.reading.is_some());
            }
            Step::DeliverReading => {
                let Some((to, reading)) = self.reading.take() else { return Ok(false) };
                let before = self.members[to].clock.clone();
                self.members[to].clock.adopt_reading(reading, now);
                if self.members[to].clock != before {
                    witnesses.add("a reading is adopted");
                }
            }
            _ => return Ok(false),
        }
        Ok(true)
    }

    fn fingerprint(&self) -> u128 {
        search::fingerprint(self)
    }
}
