//! The entity types of `--entities`. Offices and relays pass numbered letters along routes, and tickets delete themselves.

use std::collections::BTreeMap;
use std::time::Duration;

use actix::Message;
use raft_actor_entities::prelude::*;
use serde::{Deserialize, Serialize};

/// The addresses below this one are offices, and the others up to `ADDRESSES` are relays. Each relay has the key of an office.
pub(super) const OFFICES: u64 = 6;
pub(super) const ADDRESSES: u64 = 9;
const TICKET_PUNCHES_MAX: usize = 3;
const TICKET_LIFETIME: Duration = Duration::from_millis(800);

pub(super) fn key_of(address: u64) -> String {
    format!("k{}", address % OFFICES)
}

/// What has happened to an office or a relay.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct Journal {
    /// The ids of the calls, in the order in which they were applied.
    pub(super) calls: Vec<usize>,
    /// The punches of each ticket that was deleted.
    pub(super) tickets: Vec<Vec<usize>>,
    /// The number of letters to and from each address.
    pub(super) sent: BTreeMap<u64, u64>,
    pub(super) received: BTreeMap<u64, u64>,
    /// The first thing that a handler has found wrong.
    pub(super) complaint: Option<(Rule, String)>,
    /// The index, the time and the version of the last handler.
    last: (u64, Duration, u32),
}

#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(super) enum Rule {
    Order,
    Version,
    Timeline,
    Timer,
}

impl Journal {
    fn require(&mut self, holds: bool, rule: Rule, what: std::fmt::Arguments<'_>) {
        if !holds {
            self.complaint.get_or_insert_with(|| (rule, what.to_string()));
        }
    }

    fn begin_handler(&mut self, ctx: &ApplyContext<'_>) {
        let now = (ctx.index().get(), ctx.time(), ctx.version());
        let last = std::mem::replace(&mut self.last, now);
        self.require(
            now.0 > last.0 && now.1 >= last.1 && now.2 >= last.2,
            Rule::Timeline,
            format_args!("{now:?} follows {last:?}"),
        );
    }

    /// Sends a letter from the first address of a route to the second one.
    fn pass_on(&mut self, route: &[u64], ctx: &mut ApplyContext<'_>) {
        let Some(&to) = route.get(1) else { return };
        let number = *self.sent.entry(to).and_modify(|sent| *sent += 1).or_insert(1);
        let letter = Letter(route.to_vec(), number, ctx.version());
        if to < OFFICES { ctx.send::<Office>(key_of(to), letter) } else { ctx.send::<Relay>(key_of(to), letter) }
    }

    fn receive(&mut self, Letter(route, number, version): Letter, ctx: &mut ApplyContext<'_>) {
        self.begin_handler(ctx);
        let due = *self.received.entry(route[0]).and_modify(|received| *received += 1).or_insert(1);
        self.require(
            number == due,
            Rule::Order,
            format_args!("letter {number} on {route:?} arrives in place of {due}"),
        );
        self.require(
            version <= ctx.version(),
            Rule::Version,
            format_args!("a letter of version {version} arrives too early"),
        );
        self.pass_on(&route[1..], ctx);
    }
}

#[derive(Clone, Default, Serialize, Deserialize)]
pub(super) struct Office {
    journal: Journal,
    timers: Timers<Due>,
}

#[derive(Clone, Default, Serialize, Deserialize)]
pub(super) struct Relay {
    journal: Journal,
}

/// Collects a few punches, sends them to the office with its key, and deletes itself.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(super) struct Ticket {
    punches: Vec<usize>,
    timers: Timers<Expire>,
}

/// Sends a letter along each route, at once or after a delay. Returns the number of calls so far.
#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "usize")]
pub(super) struct Dispatch {
    pub(super) id: usize,
    pub(super) routes: Vec<Vec<u64>>,
    pub(super) delay: Option<Duration>,
}

/// The id, the routes and the deadline of a delayed dispatch.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Message, Serialize, Deserialize)]
#[rtype(result = "()")]
struct Due(usize, Vec<Vec<u64>>, Duration);

/// The route from the sender on, the number among the letters between these two entities, and the sender's version.
#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "()")]
struct Letter(Vec<u64>, u64, u32);

#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "()")]
pub(super) struct Punch(pub(super) usize);

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Message, Serialize, Deserialize)]
#[rtype(result = "()")]
struct Expire;

#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "()")]
struct Used(Vec<usize>);

#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "Journal")]
pub(super) struct GetJournal;

#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "usize")]
pub(super) struct CountTimers;

impl Update<Dispatch> for Office {
    fn update(&mut self, Dispatch { id, routes, delay }: Dispatch, ctx: &mut ApplyContext<'_>) -> usize {
        self.journal.begin_handler(ctx);
        self.journal.calls.push(id);
        match delay {
            Some(delay) => self.timers.set(Due(id, routes, ctx.time() + delay), delay, ctx),
            None => routes.iter().for_each(|route| self.journal.pass_on(route, ctx)),
        }
        self.journal.calls.len()
    }
}

impl Update<Due> for Office {
    fn update(&mut self, Due(id, routes, deadline): Due, ctx: &mut ApplyContext<'_>) {
        self.journal.begin_handler(ctx);
        self.journal.require(deadline <= ctx.time(), Rule::Timer, format_args!("the timer of call {id} fires early"));
        routes.iter().for_each(|route| self.journal.pass_on(route, ctx));
    }
}

impl Update<Letter> for Office {
    fn update(&mut self, letter: Letter, ctx: &mut ApplyContext<'_>) {
        self.journal.receive(letter, ctx);
    }
}

impl Update<Letter> for Relay {
    fn update(&mut self, letter: Letter, ctx: &mut ApplyContext<'_>) {
        self.journal.receive(letter, ctx);
    }
}

impl Update<Used> for Office {
    fn update(&mut self, Used(punches): Used, _: &mut ApplyContext<'_>) {
        self.journal.tickets.push(punches);
    }
}

impl Update<Punch> for Ticket {
    fn update(&mut self, Punch(id): Punch, ctx: &mut ApplyContext<'_>) {
        self.punches.push(id);
        self.timers.set(Expire, TICKET_LIFETIME, ctx);
        if self.punches.len() == TICKET_PUNCHES_MAX {
            self.update(Expire, ctx);
        }
    }
}

impl Update<Expire> for Ticket {
    fn update(&mut self, _: Expire, ctx: &mut ApplyContext<'_>) {
        // The punches and the timer stay, so that a ticket that survives sends them again.
        let key = ctx.key().to_owned();
        ctx.send::<Office>(key, Used(self.punches.clone()));
        ctx.delete();
    }
}

impl Answer<GetJournal> for Office {
    fn answer(&self, _: GetJournal, _: &QueryContext) -> Journal {
        self.journal.clone()
    }
}

impl Answer<GetJournal> for Relay {
    fn answer(&self, _: GetJournal, _: &QueryContext) -> Journal {
        self.journal.clone()
    }
}

impl Answer<CountTimers> for Office {
    fn answer(&self, _: CountTimers, _: &QueryContext) -> usize {
        self.timers.len()
    }
}

impl Answer<CountTimers> for Ticket {
    fn answer(&self, _: CountTimers, _: &QueryContext) -> usize {
        self.timers.len()
    }
}

replicated_actor!(Office {
    commands { dispatch: Dispatch, letter: Letter, used: Used }
    queries { journal: GetJournal, count: CountTimers }
    timers { timers }
    methods {
        fn version(&self) -> u32 {
            1
        }
    }
});
replicated_actor!(Relay { commands { letter: Letter } queries { journal: GetJournal } });
replicated_actor!(Ticket { commands { punch: Punch } queries { count: CountTimers } timers { timers } });
entities!(pub(super) Post { office: Office, relay: Relay, ticket: Ticket });
