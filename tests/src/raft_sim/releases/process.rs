//! A running process of the program, with a client for each of its shops.

use futures_util::StreamExt;
use futures_util::future::{LocalBoxFuture, pending};
use futures_util::stream::{self, BoxStream};
use raft_actor::client::FollowError;
use raft_actor::collections::FeedEvent;
use raft_actor::consensus::{GroupId, LogIndex};
use raft_actor::handle::BuildStatus;
use raft_actor::{RaftAdmin, RaftHost, ReadError};
use raft_actor_entities::EntityAdmin;

use super::call_error::CallError;
use super::ledger::{Ledger, Order, Sale};
use super::shops::Build;

/// The client of one shop. Only a shop with [all features](super::features::Kind::has_all_features) has the methods with a default.
pub(super) trait Client {
    fn order(&self, order: Order) -> LocalBoxFuture<'_, Result<Sale, CallError>>;
    fn ledger(&self) -> LocalBoxFuture<'_, Option<Ledger>>;

    /// Calls the nested actor.
    fn give_tip(&self, _id: u64) -> LocalBoxFuture<'_, Result<(), CallError>> {
        Box::pin(pending())
    }

    /// Waits for the sale at this position, in the nested actor if the run has one.
    fn await_sale(&self, _position: usize) -> LocalBoxFuture<'_, Result<Option<Sale>, ReadError>> {
        Box::pin(pending())
    }

    fn follow_sales(&self, _after: LogIndex) -> BoxStream<'static, Result<FeedEvent<Sale>, FollowError<ReadError>>> {
        stream::pending().boxed()
    }

    /// Runs a worker, and says why it has ended before its host.
    fn deliver_receipts(&self) -> LocalBoxFuture<'static, Option<String>> {
        Box::pin(pending())
    }
}

pub(super) struct Process {
    pub(super) build: Build,
    pub(super) host: RaftHost,
    /// The member of the first group, which is the directory on a host of entities.
    pub(super) admin: RaftAdmin,
    pub(super) entities: Option<EntityAdmin>,
    pub(super) shops: Vec<Box<dyn Client>>,
}

impl Process {
    pub(super) fn of_groups(build: Build, host: RaftHost, admin: RaftAdmin, shops: Vec<Box<dyn Client>>) -> Self {
        Self { build, host, admin, entities: None, shops }
    }

    /// Returns the member of this shop's group, unless the host has none.
    pub(super) fn member(&self, shop: usize) -> Option<RaftAdmin> {
        let group = match &self.entities {
            Some(entities) => entities.shards().get(shop)?.group,
            None if shop == 0 => return Some(self.admin.clone()),
            None => group_of(shop),
        };
        self.host.admins().into_iter().find(|member| member.group() == group)
    }

    pub(super) fn members(&self) -> impl Iterator<Item = RaftAdmin> {
        (0..self.shops.len()).filter_map(|shop| self.member(shop))
    }

    pub(super) fn builds(&self, shop: usize) -> Option<BuildStatus> {
        self.member(shop)?.status().builds.as_deref().cloned()
    }

    /// Asks as `/health/ready` does.
    pub(super) async fn is_ready(&self) -> bool {
        if let Some(entities) = &self.entities {
            return entities.check_ready().await.is_ok();
        }
        for shop in 0..self.shops.len() {
            if !self.is_shop_ready(shop).await {
                return false;
            }
        }
        true
    }

    pub(super) async fn is_shop_ready(&self, shop: usize) -> bool {
        let Some(member) = self.member(shop) else { return false };
        let is_unready = || member.status().builds.as_ref().is_some_and(|builds| builds.not_ready.is_some());
        !is_unready() && member.read_barrier().await.is_ok() && !is_unready()
    }
}

/// Returns the group of a shop that is no entity.
pub(super) fn group_of(shop: usize) -> GroupId {
    GroupId::new(shop as u64 + 1)
}
