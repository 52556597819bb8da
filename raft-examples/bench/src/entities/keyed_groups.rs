//! The same accounts in plain groups, without sessions and without forwarding. This shows what the keys alone cost.

use std::collections::HashMap;
use std::sync::Arc;

use bytes::Bytes;
use compact_str::CompactString;
use futures_util::future::try_join_all;
use futures_util::{StreamExt, TryStreamExt, stream};
use raft_actor::{ApplyContext, RaftHandle, StateMachine};
use raft_actor_entities::shard_of;
use serde::{Deserialize, Serialize};

use super::accounts::{AccountKey, AccountSequence};
use super::cluster::CREATING_CALLS;
use crate::options::ReadKind;
use crate::target_system::Target;
use crate::write_counter::Payload;

/// The balances of one group. The keys lie in the map itself, as those of entities do.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(super) struct Balances(HashMap<CompactString, i64>);

impl StateMachine for Balances {
    type Command = (CompactString, Payload);
    type Response = i64;
    type Query = ();
    type Answer = ();

    fn apply(&mut self, _: &mut ApplyContext<'_>, (key, _): Self::Command) -> i64 {
        let balance = self.0.entry(key).or_default();
        *balance += 1;
        *balance
    }

    fn query(&self, (): ()) {}
}

/// Writes to all accounts, each at the leader of its group.
#[derive(Clone)]
pub(super) struct KeyedClient {
    pub(super) leaders: Arc<[RaftHandle<Balances>]>,
    pub(super) accounts: AccountSequence,
}

impl KeyedClient {
    pub(super) async fn create_accounts(&self, count: u64) -> Result<(), String> {
        let deposits = stream::iter(0..count).map(|account| self.deposit(account, Payload(Bytes::new())));
        deposits.buffer_unordered(CREATING_CALLS as usize).try_collect().await
    }

    async fn deposit(&self, account: u64, data: Payload) -> Result<(), String> {
        let key = CompactString::new(AccountKey::of(account));
        let leader = &self.leaders[shard_of(&key, self.leaders.len() as u32) as usize];
        leader.write((key, data)).await.map(drop).map_err(|error| error.to_string())
    }
}

impl Target for KeyedClient {
    async fn write(&self, data: Payload) -> Result<(), String> {
        self.deposit(self.accounts.next(), data).await
    }

    async fn write_many(&self, data: Payload, writes: usize) -> Result<(), String> {
        try_join_all((0..writes).map(|_| self.write(data.clone()))).await.map(drop)
    }

    async fn read(&self, _: ReadKind) -> Result<(), String> {
        Err("these accounts have no queries".to_owned())
    }
}
