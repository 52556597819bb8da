//! The measured entities, which do as little as possible, and their clients.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use actix::Message;
use futures_util::future::try_join_all;
use raft_actor_entities::prelude::*;
use raft_actor_entities::shard_of;
use serde::{Deserialize, Serialize};

use super::shop::{Add, Cart, CheckOut, Product};
use crate::options::ReadKind;
use crate::target_system::Target;
use crate::write_counter::Payload;

/// Maximum number of accounts, because a key has eight digits.
pub(super) const ACCOUNTS_MAX: u64 = 100_000_000;

#[derive(Clone, Default, Serialize, Deserialize)]
pub(super) struct Account {
    balance: i64,
}

#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "i64")]
pub(super) struct Deposit(pub(super) Payload);

/// Moves one unit to the account with this number.
#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "i64")]
pub(super) struct Transfer(u64, Payload);

impl Update<Deposit> for Account {
    fn update(&mut self, _: Deposit, _: &mut ApplyContext<'_>) -> i64 {
        self.balance += 1;
        self.balance
    }
}

impl Update<Transfer> for Account {
    fn update(&mut self, Transfer(receiver, data): Transfer, ctx: &mut ApplyContext<'_>) -> i64 {
        ctx.send::<Account>(AccountKey::of(receiver), Deposit(data));
        self.balance -= 1;
        self.balance
    }
}

replicated_actor!(Account { commands { deposit: Deposit, transfer: Transfer } });
entities!(pub(super) Bank { account: Account, cart: Cart, product: Product });

/// A key such as `account-00000042`. It is made without `format!`, because the clients' work counts in the results.
pub(super) struct AccountKey([u8; 16]);

impl AccountKey {
    pub(super) fn of(mut number: u64) -> Self {
        let mut key = *b"account-00000000";
        for digit in key[8..].iter_mut().rev() {
            *digit += (number % 10) as u8;
            number /= 10;
        }
        Self(key)
    }
}

impl AsRef<str> for AccountKey {
    fn as_ref(&self) -> &str {
        str::from_utf8(&self.0).expect("a key is letters and digits")
    }
}

/// Draws accounts evenly, and far from each other. Clones continue the same sequence.
#[derive(Clone)]
pub(super) struct AccountSequence {
    accounts: u64,
    shards: u32,
    position: Arc<AtomicU64>,
}

impl AccountSequence {
    pub(super) fn new(accounts: u64, shards: u32) -> Self {
        Self { accounts, shards, position: Arc::default() }
    }

    pub(super) fn next(&self) -> u64 {
        // The step is 2^64 divided by the golden ratio.
        let position = self.position.fetch_add(0x9e37_79b9_7f4a_7c15, Ordering::Relaxed);
        ((position >> 32) * self.accounts) >> 32
    }

    fn next_in_other_shard(&self, sender: &AccountKey) -> u64 {
        let own = shard_of(sender.as_ref(), self.shards);
        loop {
            let receiver = self.next();
            if shard_of(AccountKey::of(receiver).as_ref(), self.shards) != own {
                return receiver;
            }
        }
    }
}

/// What the clients do.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Work {
    Calls,
    Transfers,
    /// Adds a product to a cart, and checks it out.
    Purchases,
}

/// Sends requests to all accounts, through one host.
#[derive(Clone)]
pub(super) struct BankClient {
    pub(super) bank: Entities<Bank>,
    pub(super) accounts: AccountSequence,
    pub(super) work: Work,
}

impl BankClient {
    async fn purchase(&self, user: AccountKey) -> Result<(), EntityError> {
        let cart = self.bank.entity::<Cart>(user);
        cart.call(Add::of(self.accounts.next())).await?;
        cart.call(CheckOut).await
    }
}

impl Target for BankClient {
    async fn write(&self, data: Payload) -> Result<(), String> {
        let key = AccountKey::of(self.accounts.next());
        let account = self.bank.entity::<Account>(&key);
        let balance = match self.work {
            Work::Calls => account.call(Deposit(data)).await,
            Work::Transfers => account.call(Transfer(self.accounts.next_in_other_shard(&key), data)).await,
            Work::Purchases => return self.purchase(key).await.map_err(|error| error.to_string()),
        };
        balance.map(drop).map_err(|error| error.to_string())
    }

    async fn write_many(&self, data: Payload, writes: usize) -> Result<(), String> {
        try_join_all((0..writes).map(|_| self.write(data.clone()))).await.map(drop)
    }

    async fn read(&self, _: ReadKind) -> Result<(), String> {
        Err("these accounts have no queries".to_owned())
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn clients_reach_all_accounts_and_no_others() {
        let accounts = AccountSequence::new(100, 2);
        let keys: BTreeSet<_> = (0..300).map(|_| AccountKey::of(accounts.clone().next()).as_ref().to_owned()).collect();
        assert_eq!(keys, (0..100).map(|number| format!("account-{number:08}")).collect());
    }
}
