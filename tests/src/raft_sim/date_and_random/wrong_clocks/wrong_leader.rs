//! One server has a wrong calendar, and leads as often as it can. No date may follow that calendar, and no timer may fire by it.

use std::time::Duration;

use raft_actor::RaftClient;
use raft_actor::consensus::{NodeId, Role};
use raft_simulator::Violation;

use super::super::lottery::Remind;
use super::{DRIFT_MAX, PATIENCE, Script, YEAR_S};

/// By how many seconds the calendar may be wrong. Each error is well above [`DRIFT_MAX`], so that no drift explains it.
const ERRORS_S: [i64; 6] = [-60 * YEAR_S, -3_600, 3_600, 3_600, YEAR_S, YEAR_S];
/// How far a date may be behind while the right calendars are a majority, and no fault delays a command.
const LAG_MAX: Duration = Duration::from_secs(1);
/// How long a message to or from a far server takes. Its round trip is longer than the time between two questions for its clock.
const FAR: Duration = Duration::from_millis(45);

impl Script<'_> {
    /// Runs this stage while the faults last, and then corrects the calendar. A single voter has no other calendar to compare with.
    pub(super) fn lead_with_wrong_calendar(&mut self, lasting: Duration) -> Result<(), Violation> {
        let wrong = self.leader().unwrap_or(self.nodes[0]);
        let errors_s = if self.nodes.len() > 1 { &ERRORS_S[..] } else { &[0] };
        let end = self.world.now() + lasting;
        let date = self.world.true_date() + DRIFT_MAX * 3 / 2;
        let remind = |raft: std::rc::Rc<super::Handle>| async move { raft.call(Remind(date)).await.ok() };
        let reminder = self.ask(wrong, move |raft| Box::pin(remind(raft)))?;
        let far = *self.chance.pick(&self.nodes);
        let one_way = *self.chance.pick(&[Duration::ZERO, Duration::ZERO, FAR]);
        self.move_away(far, one_way);
        let mut error_s = *self.chance.pick(errors_s);
        while self.world.now() < end {
            if self.chance.happens(50_000) {
                error_s = *self.chance.pick(errors_s);
            }
            let is_corrected = self.chance.happens(150_000);
            self.set_one_calendar(wrong, if is_corrected { 0 } else { error_s });
            if self.chance.happens(200_000) {
                self.ask_for_leadership(wrong);
            }
            self.pause()?;
        }
        self.world.heal_all();
        self.set_one_calendar(wrong, error_s);
        self.sell_more()?;
        match self.nodes.len() {
            1 => {}
            2 => self.await_standstill()?,
            _ => self.await_right_date(wrong)?,
        }

        let tickets = self.check_tickets()?;
        let latest = self.world.true_date() + DRIFT_MAX;
        let early = tickets.iter().find(|ticket| ticket.date > latest);
        self.require("one_wrong_clock_moves_no_date", early.is_none(), &(early, wrong))?;
        let reminders = self.check_reminders()?;
        let waits = reminders.waiting.iter().any(|(number, _)| *number == reminder);
        self.require("one_wrong_clock_fires_no_timer", waits, &(reminder, wrong))?;
        self.correct_calendars();
        self.move_away(far, Duration::ZERO);
        Ok(())
    }

    fn move_away(&mut self, far: NodeId, one_way: Duration) {
        for node in self.nodes.iter().filter(|node| **node != far) {
            self.world.set_distance(far, *node, one_way);
        }
    }

    fn leader(&self) -> Option<NodeId> {
        let leads = |node: &NodeId| self.handle(*node).is_some_and(|raft| raft.status().role == Role::Leader);
        self.nodes.iter().copied().find(leads)
    }

    /// Also corrects the other calendars, which drift with the faults of their clocks.
    fn set_one_calendar(&mut self, wrong: NodeId, error_s: i64) {
        self.correct_calendars();
        self.world.set_calendar_error(wrong, error_s);
    }

    fn ask_for_leadership(&self, node: NodeId) {
        if let Some(raft) = self.handle(node) {
            self.world.spawn_on(node, Box::pin(async move { drop(raft.admin().transfer_leadership(node).await) }));
        }
    }

    /// Checks that two voters serve although their calendars differ, and that the leader reports the date that stands still.
    fn await_standstill(&mut self) -> Result<(), Violation> {
        let is_reported = |script: &Self| {
            script.leader().and_then(|node| script.handle(node)).is_some_and(|raft| raft.status().date_stands_still)
        };
        for _ in 0..PATIENCE {
            if !is_reported(self) {
                self.pause()?;
            }
        }
        self.require("stopped_date_is_reported", is_reported(self), &self.leader())?;
        let tickets = [self.sell_more()?, self.sell_more()?];
        self.require("date_stands_still_without_a_majority", tickets[0].date == tickets[1].date, &tickets)
    }

    /// Checks that a server with a right calendar gets the leadership, and that the date follows that calendar.
    fn await_right_date(&mut self, wrong: NodeId) -> Result<(), Violation> {
        let mut last = None;
        for _ in 0..PATIENCE / 10 {
            let earliest = self.world.true_date() - LAG_MAX;
            let ticket = self.sell_more()?;
            if ticket.date >= earliest && self.leader().is_some_and(|leader| leader != wrong) {
                return Ok(());
            }
            last = Some(ticket);
            // The check of all tickets reports this.
            if ticket.date > earliest + DRIFT_MAX {
                return Ok(());
            }
        }
        self.require("date_follows_the_majority", false, &(last, self.leader(), wrong))
    }
}
