//! Connects the nodes of openraft with direct calls.

use std::collections::BTreeMap;
use std::future::Future;
use std::sync::{Arc, Mutex, PoisonError};

use futures_util::{Stream, TryStreamExt};
use openraft::alias::{SnapshotOf, VoteOf};
use openraft::base::{BoxFuture, BoxStream};
use openraft::errors::{Fatal, RPCError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::{RPCOption, RaftNetworkFactory, RaftNetworkV2};
use openraft::raft::{AppendEntriesRequest, AppendResult, SnapshotResponse, VoteRequest, VoteResponse};
use openraft::{OptionalSend, Raft};

use super::super::write_counter::WriteCounter;
use super::store::{Machine, Types};

/// The nodes of a cluster that have started.
#[derive(Clone, Default)]
pub(super) struct Network(Arc<Mutex<BTreeMap<u64, Raft<Types, Machine>>>>);

type AppendReplies<'a> = BoxStream<'a, Result<AppendResult<Types>, RPCError<Types>>>;

/// A connection to one node.
pub(super) struct Link {
    network: Network,
    /// The node at the other end. `None` until it has started and a message is sent to it.
    node: Option<Raft<Types, Machine>>,
    target: u64,
}

impl Network {
    pub(super) fn insert(&self, id: u64, node: Raft<Types, Machine>) {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).insert(id, node);
    }

    /// Disconnects all nodes. Otherwise, their references to each other would keep them in memory.
    pub(super) fn close(&self) {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).clear();
    }

    fn get(&self, id: u64) -> Option<Raft<Types, Machine>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).get(&id).cloned()
    }
}

impl Link {
    fn node(&mut self) -> Result<&Raft<Types, Machine>, Unreachable<Types>> {
        if self.node.is_none() {
            self.node = self.network.get(self.target);
        }
        self.node.as_ref().ok_or_else(|| Unreachable::from_string("it has not started"))
    }
}

impl RaftNetworkFactory<Types> for Network {
    type Network = Link;

    async fn new_client(&mut self, target: u64, (): &()) -> Link {
        Link { network: self.clone(), node: None, target }
    }
}

impl RaftNetworkV2<Types> for Link {
    type SnapshotData = WriteCounter;

    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<Types>,
        _: RPCOption,
    ) -> Result<AppendResult<Types>, RPCError<Types>> {
        Ok(self.node()?.append_entries(request).await.map_err(|error| Unreachable::new(&error))?)
    }

    /// Sends requests without waiting for earlier answers. This takes a little less processor time than sending one at
    /// a time.
    fn stream_append<'s, S>(
        &'s mut self,
        requests: S,
        _: RPCOption,
    ) -> BoxFuture<'s, Result<AppendReplies<'s>, RPCError<Types>>>
    where
        S: Stream<Item = AppendEntriesRequest<Types>> + OptionalSend + Unpin + 'static,
    {
        Box::pin(async move {
            let answers = self.node()?.stream_append(requests);
            let answers = answers.map_err(|error| RPCError::Unreachable(Unreachable::new(&error)));
            Ok(Box::pin(answers) as AppendReplies<'s>)
        })
    }

    async fn vote(
        &mut self,
        request: VoteRequest<Types>,
        _: RPCOption,
    ) -> Result<VoteResponse<Types>, RPCError<Types>> {
        Ok(self.node()?.vote(request).await.map_err(|error| Unreachable::new(&error))?)
    }

    async fn full_snapshot(
        &mut self,
        vote: VoteOf<Types>,
        snapshot: SnapshotOf<Types, WriteCounter>,
        _: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        _: RPCOption,
    ) -> Result<SnapshotResponse<Types>, StreamingError<Types>> {
        let installed = self.node()?.install_full_snapshot(vote, snapshot).await;
        Ok(installed.map_err(|error: Fatal<Types>| Unreachable::new(&error))?)
    }
}
