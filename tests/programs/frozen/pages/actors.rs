use std::time::Duration;

use raft_actor::collections::StateMap;
use raft_actor::prelude::*;

#[replicated]
#[derive(Default)]
struct Auctions {
    best: StateMap<String, u64>,
    ends: Timers<auctions::Close>,
    sold: Outbox<(String, u64)>,
}

#[handlers]
impl Auctions {
    fn bid(&mut self, item: String, amount: u64, ctx: &mut ApplyContext<'_>) {
        if self.best.get(&item).is_none_or(|best| amount > *best) {
            self.best.insert(item.clone(), amount);
            self.ends.set(auctions::Close { item }, Duration::from_secs(30), ctx);
        }
    }

    fn close(&mut self, item: String, ctx: &mut ApplyContext<'_>) {
        let Some(&price) = self.best.get(&item) else { return };
        match self.sold.push((item.clone(), price), ctx) {
            Ok(_id) => drop(self.best.remove(&item)),
            Err(_full) => self.ends.set(auctions::Close { item }, Duration::from_secs(1), ctx),
        }
    }
}

// A unit test.
fn main() {
    let mut auctions = Auctions::default();
    auctions.bid("vase".into(), 5, &mut ApplyContext::for_test(1, Duration::ZERO));
    assert_eq!(auctions.ends.next_deadline(), Some(Duration::from_secs(30)));
}
