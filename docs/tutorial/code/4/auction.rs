// src/auction.rs
use std::time::{Duration, SystemTime};

use raft_actor::prelude::*;
use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Bid {
    pub bidder: String,
    pub amount: u64,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum Outcome {
    Accepted,
    TooLow,
    Sold,
    NoFunds,
}

#[replicated(date_timers)]
#[derive(Debug, Default, PartialEq)]
pub struct Auction {
    best: StateMap<String, Bid>,
    #[serde(default)]
    sold: StateMap<String, ()>,
    #[serde(default)]
    endings: DateTimers<auction::Close>,
    #[serde(default)]
    retries: Timers<auction::Bill>,
    #[serde(default)]
    invoices: Outbox<String>,
    #[serde(default)]
    bids: Feed<(String, Bid)>,
    #[actor]
    wallets: crate::wallets::Wallets,
}

#[handlers(atomic)]
impl Auction {
    pub fn bid(&mut self, item: String, bid: Bid, ctx: &mut ApplyContext<'_>) -> Outcome {
        // After an outage, a late bid can come before the timer.
        let is_over = self.endings.date(&auction::Close { item: item.clone() }).is_some_and(|end| end <= ctx.now());
        if is_over || self.sold.contains_key(&item) {
            return Outcome::Sold;
        }
        if self.best.get(&item).is_some_and(|best| bid.amount <= best.amount) {
            return Outcome::TooLow;
        }
        if !self.wallets.withdraw(bid.bidder.clone(), bid.amount) {
            return Outcome::NoFunds;
        }
        self.bids.push((item.clone(), bid.clone()), ctx);
        if let Some(previous) = self.best.insert(item, bid) {
            self.wallets.deposit(previous.bidder, previous.amount);
        }
        Outcome::Accepted
    }

    /// Bids for all of these items, or for none.
    pub fn bid_for_set(&mut self, items: Vec<String>, bid: Bid, ctx: &mut ApplyContext<'_>) -> Result<(), Outcome> {
        for item in items {
            let outcome = self.bid(item, bid.clone(), ctx);
            if outcome != Outcome::Accepted {
                return Err(outcome);
            }
        }
        Ok(())
    }

    pub fn close_at(&mut self, item: String, date: SystemTime) {
        self.endings.set(auction::Close { item }, date);
    }

    pub fn close(&mut self, item: String, ctx: &mut ApplyContext<'_>) {
        if self.sold.insert(item.clone(), ()).is_none() {
            self.bill(item, ctx);
        }
    }

    fn bill(&mut self, item: String, ctx: &mut ApplyContext<'_>) {
        let Some(best) = self.best.get(&item) else { return };
        let invoice = format!("{} has bought the {item} for {}", best.bidder, best.amount);
        if self.invoices.push(invoice, ctx).is_err() {
            self.retries.set(auction::Bill { item }, Duration::from_secs(1), ctx); // the outbox is full
        }
    }

    pub fn best(&self, item: String) -> Option<Bid> {
        self.best.get(&item).cloned()
    }

    pub fn bids(&self, item: String, after: LogIndex) -> FeedPage<(String, Bid)> {
        self.bids.after(after, |(bid_item, _)| *bid_item == item)
    }
}

#[test]
fn a_sold_item_takes_no_bid() {
    let mut auction = Auction::default();
    let ctx = &mut ApplyContext::for_test(1, Duration::ZERO);
    auction.wallets.deposit("ada".into(), 10);
    auction.bid("vase".into(), Bid { bidder: "ada".into(), amount: 10 }, ctx);
    auction.close("vase".into(), ctx);
    assert_eq!(auction.bid("vase".into(), Bid { bidder: "bob".into(), amount: 20 }, ctx), Outcome::Sold);
    raft_actor::state_machine::assert_survives_snapshot(&auction);
}

#[test]
fn a_refused_set_costs_nothing() {
    let mut auction = Auction::default();
    let ctx = &mut ApplyContext::for_test(1, Duration::ZERO);
    auction.wallets.deposit("ada".into(), 15);
    let bid = Bid { bidder: "ada".into(), amount: 10 };
    assert_eq!(auction.bid_for_set(vec!["cup".into(), "saucer".into()], bid, ctx), Err(Outcome::NoFunds));
    assert_eq!((auction.best("cup".into()), auction.wallets.balance("ada".into())), (None, 15));
}
