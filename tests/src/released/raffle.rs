//! An actor with nested actors, dates and random numbers. Released builds have written data with these types, so they must never change.

use std::collections::BTreeMap;
use std::time::{Duration, SystemTime};

use raft_actor::collections::StateMap;
use raft_actor::date_and_random::DateAndRandom;
use raft_actor::nested::Tell;
use raft_actor::prelude::*;
use serde::{Deserialize, Serialize};

/// All that a handler has learned from the log.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Draw {
    index: LogIndex,
    date: SystemTime,
    number: u64,
}

impl Draw {
    fn new(ctx: &mut ApplyContext<'_>) -> Self {
        Self { index: ctx.index(), date: ctx.now(), number: ctx.random().u64() }
    }
}

#[replicated(date_and_random)]
#[derive(Default)]
pub(super) struct Till {
    payments: StateMap<String, Draw>,
    settled: Vec<String>,
    settlements: Timers<till::Settle>,
    receipts: Outbox<String>,
}

#[handlers]
impl Till {
    pub(super) fn pay(&mut self, payer: String, ctx: &mut ApplyContext<'_>) -> Draw {
        let draw = Draw::new(ctx);
        self.payments.insert(payer.clone(), draw.clone());
        self.receipts.push(format!("receipt for {payer}"), ctx).expect("the outbox has space");
        ctx.tell::<Raffle>(raffle::Thank { payer });
        draw
    }

    pub(super) fn settle_in(&mut self, payer: String, seconds: u64, ctx: &mut ApplyContext<'_>) {
        self.settlements.set(till::Settle { payer }, Duration::from_secs(seconds), ctx);
    }

    pub(super) fn settle(&mut self, payer: String) {
        self.settled.push(payer);
    }
}

#[replicated(date_and_random)]
#[derive(Default)]
pub(super) struct Raffle {
    tickets: StateMap<String, Draw>,
    thanked: Vec<String>,
    mail: Outbox<String>,
    #[actor]
    till: Till,
    /// It gets no command, so a snapshot has it in the form of an actor that equals its default.
    #[actor]
    spare: Till,
}

#[handlers]
impl Raffle {
    pub(super) fn buy(&mut self, buyer: String, ctx: &mut ApplyContext<'_>) {
        self.till.pay(buyer.clone(), ctx);
        self.mail.push(format!("ticket for {buyer}"), ctx).expect("the outbox has space");
        self.tickets.insert(buyer, Draw::new(ctx));
    }

    pub(super) fn thank(&mut self, payer: String) {
        self.thanked.push(payer);
    }

    pub(super) fn view(&self) -> RaffleView {
        RaffleView {
            tickets: self.tickets.clone().into(),
            thanked: self.thanked.clone(),
            payments: self.till.payments.clone().into(),
            settled: self.till.settled.clone(),
            timers: self.till.settlements.len(),
            jobs: self.mail.iter().count() + self.till.receipts.iter().count(),
        }
    }
}

/// The state of the raffle and its till.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct RaffleView {
    pub(super) tickets: BTreeMap<String, Draw>,
    pub(super) thanked: Vec<String>,
    pub(super) payments: BTreeMap<String, Draw>,
    pub(super) settled: Vec<String>,
    pub(super) timers: usize,
    pub(super) jobs: usize,
}
