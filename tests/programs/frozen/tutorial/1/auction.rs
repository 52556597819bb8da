// src/auction.rs
use raft_actor::collections::StateMap;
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
}

#[replicated]
#[derive(Debug, Default, PartialEq)]
pub struct Auction {
    best: StateMap<String, Bid>,
}

#[handlers]
impl Auction {
    pub fn bid(&mut self, item: String, bid: Bid) -> Outcome {
        if self.best.get(&item).is_some_and(|best| bid.amount <= best.amount) {
            return Outcome::TooLow;
        }
        self.best.insert(item, bid);
        Outcome::Accepted
    }

    pub fn best(&self, item: String) -> Option<Bid> {
        self.best.get(&item).cloned()
    }
}

#[test]
fn only_a_higher_bid_is_accepted() {
    let mut auction = Auction::default();
    let bid = Bid { bidder: "ada".into(), amount: 10 };
    assert_eq!(auction.bid("vase".into(), bid.clone()), Outcome::Accepted);
    assert_eq!(auction.bid("vase".into(), bid), Outcome::TooLow);
    raft_actor::state_machine::assert_survives_snapshot(&auction);
}
