//! A panic costs no other entity of its shard a clone, and no other call its result.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::Duration;

use actix::Message;
use futures_util::future::join_all;
use raft_actor::RaftHost;
use raft_actor::transport::LocalNetwork;
use raft_actor_entities::EntityHost;
use raft_actor_entities::prelude::*;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::office::{Outcome, PATIENCE};

/// How often the account with each key was cloned. Each test has its own keys.
static CLONES: Mutex<BTreeMap<String, u64>> = Mutex::new(BTreeMap::new());

/// A deposit of this amount panics, and so does each later one on the half-changed account.
const TOO_MUCH: u64 = 1_000_000;
/// The results of these deposits panic.
const UNWRITABLE: u64 = 13;
const UNREADABLE: u64 = 17;

#[derive(Default, Serialize, Deserialize)]
struct Account {
    key: String,
    balance: u64,
    notes: String,
}

impl Clone for Account {
    fn clone(&self) -> Self {
        *CLONES.lock().unwrap().entry(self.key.clone()).or_default() += 1;
        Self { key: self.key.clone(), balance: self.balance, notes: self.notes.clone() }
    }
}

impl Drop for Account {
    fn drop(&mut self) {
        assert!(!self.key.starts_with("fragile") || self.balance < TOO_MUCH);
    }
}

#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "Receipt")]
struct Deposit(u64);

#[derive(Debug)]
struct Receipt {
    amount: u64,
    balance: u64,
}

impl Serialize for Receipt {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        assert_ne!(self.amount, UNWRITABLE);
        (self.amount, self.balance).serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for Receipt {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let (amount, balance) = Deserialize::deserialize(deserializer)?;
        assert_ne!(amount, UNREADABLE);
        Ok(Self { amount, balance })
    }
}

impl Update<Deposit> for Account {
    fn update(&mut self, Deposit(amount): Deposit, ctx: &mut ApplyContext<'_>) -> Receipt {
        self.key = ctx.key().into();
        if self.key.starts_with("large") && self.notes.is_empty() {
            self.notes = "x".repeat(100_000);
        }
        self.balance += amount;
        assert!(self.balance < TOO_MUCH);
        Receipt { amount, balance: self.balance }
    }
}

replicated_actor!(Account { commands { deposit: Deposit } });
entities!(Accounts { account: Account });

/// One host with one shard. It takes no digests, which would clone entities too.
struct Bank(EntityHost<Accounts>);

impl Bank {
    async fn start() -> Outcome<Self> {
        let host = RaftHost::builder().node(1).in_memory().transport(LocalNetwork::default().transport(1));
        let host = host.peers([(1, "local:1")]).found_if_empty().check_state_every(Duration::ZERO);
        let host = EntityHost::start(host.allow_mixed_builds(), EntityOptions::new(1).supervised()).await?;
        host.admin().wait_until_balanced().await?;
        Ok(Self(host))
    }

    async fn deposit(&self, key: &str, amount: u64) -> Result<u64, EntityError> {
        let account = self.0.entities().with_timeout(PATIENCE).entity::<Account>(key);
        Ok(account.call(Deposit(amount)).await?.balance)
    }

    /// Sends the deposits at once. Returns the balances, with `None` for a panic.
    async fn deposit_all(&self, deposits: &[(&str, u64)]) -> Vec<Option<u64>> {
        let results = join_all(deposits.iter().map(|(key, amount)| self.deposit(key, *amount))).await;
        let balance = |result| match result {
            Err(EntityError::Panicked { .. }) => None,
            result => Some(Result::unwrap(result)),
        };
        results.into_iter().map(balance).collect()
    }
}

fn clones(key: &str) -> u64 {
    CLONES.lock().unwrap().get(key).copied().unwrap_or(0)
}

#[actix_rt::test]
async fn panics_clone_no_other_entity() -> Outcome {
    let bank = Bank::start().await?;
    for round in 1..=20 {
        let key = format!("small {round}");
        let calls = [(&*key, TOO_MUCH), ("large 1", 1), (&*key, 1)];
        assert_eq!(bank.deposit_all(&calls).await, [None, Some(2 * round - 1), Some(1)], "the account is new");
        let key = format!("other {round}");
        bank.deposit(&key, 1).await?;
        assert_eq!(bank.deposit_all(&[(&key, TOO_MUCH), ("large 1", 1)]).await, [None, Some(2 * round)]);
        assert_eq!(bank.deposit(&key, 1).await?, 2);
    }
    assert_eq!(clones("large 1"), 0);
    Ok(())
}

#[actix_rt::test]
async fn busy_entity_that_panics_costs_one_new_fork() -> Outcome {
    let bank = Bank::start().await?;
    bank.deposit_all(&[("large 2", 0), ("busy", 0)]).await;
    for round in 1..=20 {
        let calls = [("large 2", 1), ("busy", TOO_MUCH), ("busy", 1)];
        assert_eq!(bank.deposit_all(&calls).await, [Some(round), None, Some(round)]);
    }
    assert!(clones("large 2") <= 1, "{}", clones("large 2"));
    Ok(())
}

#[actix_rt::test]
async fn large_busy_entity_that_keeps_panicking_clones_no_other_entity() -> Outcome {
    let bank = Bank::start().await?;
    let neighbour = "large 4";
    let busy = "large 5";
    bank.deposit_all(&[(neighbour, 0), (busy, 0)]).await;
    assert_eq!(bank.deposit_all(&[(busy, TOO_MUCH)]).await, [None]);
    for round in 1..=20 {
        let calls = [(neighbour, 1), (busy, 1), (busy, TOO_MUCH), (busy, 1)];
        assert_eq!(bank.deposit_all(&calls).await, [Some(round), Some(2 * round - 1), None, Some(2 * round)]);
    }
    assert_eq!(clones(neighbour), 0);
    assert_eq!(clones(busy), 21 + 1, "one for each panic, and one for the first spare");
    Ok(())
}

/// Whether the last two deposits panic depends on all that were before them.
#[actix_rt::test]
async fn spare_has_each_earlier_call_exactly_once() -> Outcome {
    let bank = Bank::start().await?;
    let key = "with a spare";
    let amounts = [1, TOO_MUCH, 2, 4, TOO_MUCH, 8, TOO_MUCH - 15, TOO_MUCH - 16];
    let balances = bank.deposit_all(&amounts.map(|amount| (key, amount))).await;
    assert_eq!(balances, [Some(1), None, Some(3), Some(7), None, Some(15), None, Some(TOO_MUCH - 1)]);
    Ok(())
}

#[actix_rt::test]
async fn healthy_calls_after_a_panic_cost_no_clone_each() -> Outcome {
    let bank = Bank::start().await?;
    bank.deposit("large 3", 0).await?;
    let mut calls = [("large 3", 1); 33];
    calls[0].1 = TOO_MUCH;
    assert_eq!(bank.deposit_all(&calls).await, Vec::from_iter([None].into_iter().chain((1..=32).map(Some))));
    assert_eq!(clones("large 3"), 2, "the fork gets the entity and its spare");
    Ok(())
}

#[actix_rt::test]
async fn panic_in_the_drop_of_a_half_changed_entity_fails_no_other_call() -> Outcome {
    let bank = Bank::start().await?;
    let beside_a_new_one = [("fragile 1", 1), ("fragile 2", TOO_MUCH), ("fragile 3", 1)];
    assert_eq!(bank.deposit_all(&beside_a_new_one).await, [Some(1), None, Some(1)]);
    let after_two_others = [("fragile 1", TOO_MUCH), ("fragile 3", TOO_MUCH), ("fragile 1", 1)];
    assert_eq!(bank.deposit_all(&after_two_others).await, [None, None, Some(2)]);
    Ok(())
}

#[actix_rt::test]
async fn panic_in_a_result_fails_no_other_call() -> Outcome {
    let bank = Bank::start().await?;
    assert_eq!(bank.deposit_all(&[("a", 1), ("b", UNWRITABLE), ("c", 1)]).await, [Some(1), None, Some(1)]);
    // The second round repeats the remembered results.
    for _ in 0..2 {
        let keyed = async |(key, amount)| {
            let account = bank.0.entities().with_timeout(PATIENCE).entity::<Account>(key);
            account.once(Some("k")).call(Deposit(amount)).await.map(|receipt| receipt.balance)
        };
        let results = join_all([("a", 1), ("b", UNREADABLE), ("c", 1)].map(keyed)).await;
        assert!(matches!(&results[..], [Ok(2), Err(lost), Ok(2)] if lost.maybe_applied()), "{results:?}");
    }
    assert_eq!(bank.deposit("b", 0).await?, UNREADABLE);
    Ok(())
}
