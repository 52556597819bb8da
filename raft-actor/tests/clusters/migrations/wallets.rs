//! Three builds of one program. The names of the wallets can make the migration fail.

use std::collections::BTreeMap;
use std::sync::RwLock;

use raft_actor::prelude::*;
use serde::{Deserialize, Serialize};

pub(super) type Balances = BTreeMap<String, u64>;

/// The migration of a wallet with the name "slow" waits while a test holds this lock.
pub(super) static SLOW_MIGRATION: RwLock<()> = RwLock::new(());

pub(super) mod euros {
    use super::*;

    #[replicated]
    #[derive(Default)]
    pub(crate) struct Wallets {
        euros: Balances,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        note: Option<String>,
        #[actor]
        books: Books,
    }

    #[handlers]
    impl Wallets {
        fn deposit(&mut self, name: String, euros: u32) {
            // The old type of the migration lacks this field.
            self.note = (name == "note").then(|| "to be kept".to_owned());
            *self.euros.entry(name).or_default() += u64::from(euros);
            self.books.turnover += euros;
        }

        fn close(&mut self, name: String) {
            self.euros.remove(&name);
        }

        pub(crate) fn euros(&self) -> Balances {
            self.euros.clone()
        }
    }

    #[replicated]
    #[derive(Default)]
    pub(crate) struct Books {
        turnover: u32,
    }

    #[handlers]
    impl Books {}
}

pub(super) mod cents {
    use super::*;

    #[replicated(schema = 1, migrate(0 = to_cents))]
    #[derive(Default)]
    pub(crate) struct Wallets {
        cents: Balances,
        #[actor]
        books: Books,
    }

    #[handlers]
    impl Wallets {
        fn deposit_cents(&mut self, name: String, cents: u64) {
            *self.cents.entry(name).or_default() += cents;
            self.books.turnover_cents += cents;
        }

        pub(crate) fn cents(&self) -> (Balances, u64) {
            (self.cents.clone(), self.books.turnover_cents)
        }
    }

    #[replicated]
    #[derive(Default)]
    pub(crate) struct Books {
        turnover_cents: u64,
    }

    #[handlers]
    impl Books {}

    #[derive(Deserialize)]
    struct Old {
        euros: Balances,
        books: OldBooks,
    }

    #[derive(Deserialize)]
    struct OldBooks {
        turnover: u32,
    }

    fn to_cents(old: Old) -> Wallets {
        assert!(!old.euros.contains_key("panic"), "this wallet is cursed");
        if old.euros.contains_key("slow") {
            drop(SLOW_MIGRATION.read());
        }
        let mut cents = Balances::from_iter(old.euros.into_iter().map(|(name, euros)| (name, euros * 100)));
        if cents.contains_key("hash") {
            #[expect(clippy::disallowed_types, reason = "this is the mistake")]
            let names = std::collections::HashSet::<u8>::from_iter(0..50);
            cents.extend(names.into_iter().map(|name| name.to_string()).zip(0..));
        }
        Wallets { cents, books: Books { turnover_cents: u64::from(old.books.turnover) * 100 } }
    }
}

/// It has only a migration from the build with cents.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(super) struct Total(u64);

raft_actor::replicated_actor!(Total {
    schema { 2, migrate(1 = |_: cents::Wallets| Total(1)) }
});
