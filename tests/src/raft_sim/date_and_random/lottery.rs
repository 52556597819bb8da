//! The user's program. Each sale draws a ticket, and some set a timer that draws another one, or a reminder at a date.

use std::time::{Duration, SystemTime};

use actix::Message;
use raft_actor::prelude::*;
use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Ticket {
    pub(super) date: SystemTime,
    pub(super) number: u64,
}

/// The build without `HAS_DATES` draws no tickets.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(super) struct Lottery<const HAS_DATES: bool> {
    tickets: Vec<Ticket>,
    timers: Timers<Bonus>,
    dates: DateTimers<Reminder>,
    /// The date of each reminder that was ever set.
    promised: Vec<SystemTime>,
    /// The number of each reminder that has fired, and the date that its handler has got.
    fired: Vec<(usize, SystemTime)>,
}

/// Sets a reminder at this date, and returns its number.
#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "usize")]
pub(super) struct Remind(pub(super) SystemTime);

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Message, Serialize, Deserialize)]
#[rtype(result = "()")]
struct Reminder(usize);

#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "Reminders")]
pub(super) struct AllReminders;

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Reminders {
    pub(super) promised: Vec<SystemTime>,
    pub(super) fired: Vec<(usize, SystemTime)>,
    pub(super) waiting: Vec<(usize, SystemTime)>,
}

/// With `has_blanks`, some numbers make the handler panic. So a rehearsal that draws other numbers than the members halts them.
#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "Option<Ticket>")]
pub(super) struct Sell {
    pub(super) has_blanks: bool,
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Message, Serialize, Deserialize)]
#[rtype(result = "()")]
struct Bonus(u64);

/// Forgets the past tickets and reminders. A state that only grew would not fit on a small disk.
#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "()")]
pub(super) struct Forget;

/// Returns this many tickets, beginning with the last.
#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "Vec<Ticket>")]
pub(super) struct Last(pub(super) usize);

impl<const HAS_DATES: bool> Lottery<HAS_DATES> {
    fn draw(&mut self, ctx: &mut ApplyContext<'_>) -> Option<Ticket> {
        let ticket = HAS_DATES.then(|| Ticket { date: ctx.now(), number: ctx.random().u64() });
        self.tickets.extend(ticket);
        ticket
    }
}

impl<const HAS_DATES: bool> Update<Sell> for Lottery<HAS_DATES> {
    fn update(&mut self, Sell { has_blanks }: Sell, ctx: &mut ApplyContext<'_>) -> Option<Ticket> {
        let ticket = self.draw(ctx)?;
        match ctx.random().below(8) {
            0 if has_blanks => panic!("a blank"),
            1 | 2 => self.timers.set(Bonus(ticket.number), Duration::from_millis(ctx.random().below(500)), ctx),
            3 | 4 => _ = self.update(Remind(ticket.date + Duration::from_millis(ctx.random().below(3_000))), ctx),
            _ => {}
        }
        Some(ticket)
    }
}

impl<const HAS_DATES: bool> Update<Bonus> for Lottery<HAS_DATES> {
    fn update(&mut self, _: Bonus, ctx: &mut ApplyContext<'_>) {
        self.draw(ctx);
    }
}

impl<const HAS_DATES: bool> Update<Remind> for Lottery<HAS_DATES> {
    fn update(&mut self, Remind(date): Remind, _: &mut ApplyContext<'_>) -> usize {
        let number = self.promised.len();
        self.promised.push(date);
        self.dates.set(Reminder(number), date);
        number
    }
}

impl Update<Forget> for Lottery<true> {
    fn update(&mut self, _: Forget, _: &mut ApplyContext<'_>) {
        self.tickets.clear();
        self.promised.clear();
        self.fired.clear();
    }
}

impl Update<Reminder> for Lottery<true> {
    fn update(&mut self, Reminder(number): Reminder, ctx: &mut ApplyContext<'_>) {
        self.fired.push((number, ctx.now()));
    }
}

impl Answer<AllReminders> for Lottery<true> {
    fn answer(&self, _: AllReminders, _: &QueryContext) -> Reminders {
        let waiting = self.dates.iter().map(|(Reminder(number), date)| (*number, date)).collect();
        Reminders { promised: self.promised.clone(), fired: self.fired.clone(), waiting }
    }
}

impl<const HAS_DATES: bool> Answer<Last> for Lottery<HAS_DATES> {
    fn answer(&self, Last(count): Last, _: &QueryContext) -> Vec<Ticket> {
        self.tickets.iter().rev().take(count).copied().collect()
    }
}

replicated_actor!(Lottery<false> { commands { sell: Sell } queries { last: Last } timers { timers } unmanaged { dates } });
replicated_actor!(Lottery<true> {
    commands { sell: Sell, remind: Remind, forget: Forget }
    queries { last: Last, reminders: AllReminders }
    timers { timers }
    date_timers { dates }
    methods {
        fn needs_date_and_random() -> bool {
            true
        }
    }
});
