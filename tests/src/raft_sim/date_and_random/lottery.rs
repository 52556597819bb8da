//! The user's program. Each sale draws a ticket, and some set a timer that draws another one.

use std::time::{Duration, SystemTime};

use actix::Message;
use raft_actor::date_and_random::DateAndRandom;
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

impl<const HAS_DATES: bool> Answer<Last> for Lottery<HAS_DATES> {
    fn answer(&self, Last(count): Last, _: &QueryContext) -> Vec<Ticket> {
        self.tickets.iter().rev().take(count).copied().collect()
    }
}

replicated_actor!(Lottery<false> { commands { sell: Sell } queries { last: Last } timers { timers } });
replicated_actor!(Lottery<true> {
    commands { sell: Sell }
    queries { last: Last }
    timers { timers }
    methods {
        fn needs_date_and_random() -> bool {
            true
        }
    }
});
