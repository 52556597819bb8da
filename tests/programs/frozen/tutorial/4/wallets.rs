// src/wallets.rs
use raft_actor::collections::StateMap;
use raft_actor::prelude::*;

#[replicated]
#[derive(Debug, Default, PartialEq)]
pub struct Wallets {
    balances: StateMap<String, u64>,
}

#[handlers]
impl Wallets {
    pub fn deposit(&mut self, owner: String, amount: u64) -> u64 {
        let balance = self.balances.entry(owner).or_default();
        *balance = balance.saturating_add(amount);
        *balance
    }

    pub fn withdraw(&mut self, owner: String, amount: u64) -> bool {
        let Some(rest) = self.balance(owner.clone()).checked_sub(amount) else { return false };
        self.balances.insert(owner, rest);
        true
    }

    pub fn balance(&self, owner: String) -> u64 {
        self.balances.get(&owner).copied().unwrap_or(0)
    }
}
