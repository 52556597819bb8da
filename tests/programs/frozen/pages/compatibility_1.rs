use std::collections::BTreeMap;

use raft_actor::migrations::ConvertItems;
use raft_actor::prelude::*;

#[replicated(schema = 1, migrate(0 = to_cents))]
#[derive(Default)]
struct Wallets {
    cents: BTreeMap<String, u64>,
    payouts: Outbox<u64>,
}

/// The state of the previous release, with all its stored fields.
#[derive(serde::Deserialize)]
struct OldWallets {
    euros: BTreeMap<String, u32>,
    payouts: Outbox<u32>,
}

fn to_cents(old: OldWallets) -> Wallets {
    let in_cents = |euros: u32| u64::from(euros) * 100;
    Wallets {
        cents: old.euros.into_iter().map(|(name, euros)| (name, in_cents(euros))).collect(),
        payouts: old.payouts.convert_items(in_cents),
    }
}

#[handlers]
impl Wallets {
    // The old release had `deposit`, which took euros.
    fn deposit_cents(&mut self, name: String, cents: u64) {
        *self.cents.entry(name).or_default() += cents;
    }
}

fn main() {
    let old = OldWallets { euros: BTreeMap::from([("ann".to_owned(), 3)]), payouts: Outbox::default() };
    assert_eq!(to_cents(old).cents["ann"], 300);
}
