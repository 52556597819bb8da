//! The client that applications use on a simulated server. It checks their waiting reads.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use actix::{Message, Recipient};
use bytes::Bytes;
use futures_util::future::BoxFuture;
use raft_actor::RaftHandle;
use raft_actor::client::RequestError;
use raft_actor::consensus::{GroupId, NodeId};
use raft_actor::handle::{Ask, Call};
use raft_actor::internal::remote;
use raft_actor::messages::{HandlesCommand, HandlesQuery};
use raft_actor::remote::{LastSeenAnswer, ObservedAnswer};
use raft_actor::{QueryContext, RaftClient, ReadError, StateMachine, WriteError};
use tokio::sync::Notify;

use crate::invariant_checks::ClusterChecks;
use crate::observed_machine::ObservedMachine;
use crate::observed_machine::{CommandWithRequestId, IndexedValue, ObservedQuery, UNREQUESTED};
use crate::replay::{RecordedAnswer, hash_of_answer};

/// The [`RaftClient`] of an [application](crate::SimCluster::server_task) on a simulated server.
///
/// Every answer to a waiting read is checked: the first one is linearizable, later ones never go back, and each is what a
/// replay of the log answers. When the faults are over, no read may wait whose answer has changed.
pub struct SimClient<S: StateMachine> {
    pub(super) handle: RaftHandle<ObservedMachine<S>>,
    pub(super) member: (GroupId, NodeId),
    pub(super) checks: ClusterChecks,
    pub(super) audit: Arc<LostWakeUpAudit>,
}

impl<S: HandlesCommand<M>, M: Message> HandlesCommand<M> for ObservedMachine<S> {
    fn wrap_command(message: M) -> Self::Command {
        CommandWithRequestId::new(UNREQUESTED, S::wrap_command(message))
    }

    fn unwrap_response(response: Self::Response) -> Option<M::Result> {
        S::unwrap_response(response.value)
    }
}

impl<S: HandlesQuery<Q>, Q: Message> HandlesQuery<Q> for ObservedMachine<S> {
    fn wrap_query(query: Q) -> Self::Query {
        ObservedQuery::Read(S::wrap_query(query))
    }

    fn unwrap_answer(answer: Self::Answer) -> Option<Q::Result> {
        S::unwrap_answer(answer.value)
    }
}

/// Finds reads that wait although their answers have changed.
#[derive(Default)]
pub(super) struct LostWakeUpAudit {
    /// Makes every waiting read compare what it has seen with the present answer.
    pub(super) begin: Notify,
    /// Each read that has found a difference holds a clone until it ends.
    pub(super) outdated: Arc<()>,
    /// Each read holds a clone of its server's value until it ends.
    waits: Mutex<BTreeMap<NodeId, Arc<()>>>,
}

impl LostWakeUpAudit {
    fn begin_wait(&self, node: NodeId) -> Arc<()> {
        Arc::clone(self.waits.lock().unwrap_or_else(PoisonError::into_inner).entry(node).or_default())
    }

    /// Returns a value of which only the reads that wait at this server now hold clones.
    pub(super) fn take_waits_of(&self, node: NodeId) -> Arc<()> {
        self.waits.lock().unwrap_or_else(PoisonError::into_inner).remove(&node).unwrap_or_default()
    }
}

impl<S: StateMachine> SimClient<S> {
    /// Returns the server on which the application runs.
    pub fn node(&self) -> NodeId {
        self.member.1
    }

    /// Returns the group that this client uses.
    pub fn group(&self) -> GroupId {
        self.member.0
    }

    /// Returns the members whose state has differed from the others' at the last check, as this server knows it.
    pub fn diverged(&self) -> Vec<NodeId> {
        self.handle.status().diverged.clone()
    }

    /// Returns this server's [address](RaftHandle::addr) for calls of one type, to give it to an actor.
    pub fn call_recipient<M: Message<Result: Send> + Send + 'static>(&self) -> Recipient<Call<M>>
    where
        S: HandlesCommand<M>,
    {
        self.handle.addr().recipient()
    }

    /// Returns the same address for queries of one type.
    pub fn ask_recipient<Q: Message<Result: Send> + Send + 'static>(&self) -> Recipient<Ask<Q>>
    where
        S: HandlesQuery<Q>,
    {
        self.handle.addr().recipient()
    }

    /// Takes part in audits for as long as the read waits. Never returns.
    async fn join_waiter_audits(
        &self,
        query: &[u8],
        seen: Option<LastSeenAnswer>,
    ) -> Result<ObservedAnswer, ReadError> {
        let mut _outdated = None;
        loop {
            self.audit.begin.notified().await;
            let Some(seen) = seen else { continue };
            let Ok(query) = remote::decode_answer(query) else { continue };
            let present = self.handle.read_local(query).await.ok();
            if let Some(answer) = present.and_then(|mut answer| remote::encode_answer(&mut answer).ok())
                && ObservedAnswer::new(answer, seen.index(), Duration::ZERO).seen() != seen
            {
                _outdated = Some(Arc::clone(&self.audit.outdated));
            }
        }
    }
}

impl<S: StateMachine> Clone for SimClient<S> {
    fn clone(&self) -> Self {
        Self {
            handle: self.handle.clone(),
            member: self.member,
            checks: self.checks.clone(),
            audit: Arc::clone(&self.audit),
        }
    }
}

impl<S: StateMachine> RaftClient<S> for SimClient<S> {
    type WriteError = WriteError;
    type ReadError = ReadError;

    fn apply_once(&self, command: S::Command) -> BoxFuture<'static, Result<S::Response, WriteError>> {
        let response = self.handle.apply_once(CommandWithRequestId::new(UNREQUESTED, command));
        Box::pin(async { Ok(response.await?.value) })
    }

    fn read(&self, query: S::Query) -> BoxFuture<'static, Result<S::Answer, ReadError>> {
        let answer = self.handle.read(ObservedQuery::Read(query));
        Box::pin(async { Ok(answer.await?.value) })
    }

    fn read_lease(&self, query: S::Query) -> BoxFuture<'static, Result<S::Answer, ReadError>> {
        let answer = self.handle.read_lease(ObservedQuery::Read(query));
        Box::pin(async { Ok(answer.await?.value) })
    }

    fn read_local(&self, query: S::Query) -> BoxFuture<'static, Result<S::Answer, ReadError>> {
        let answer = self.handle.read_local(ObservedQuery::Read(query));
        Box::pin(async { Ok(answer.await?.value) })
    }

    fn observe(
        &self,
        query: Bytes,
        seen: Option<LastSeenAnswer>,
    ) -> BoxFuture<'static, Result<ObservedAnswer, ReadError>> {
        let client = self.clone();
        let floor = seen.map_or_else(|| self.checks.min_linearizable_index(self.member.0), |seen| seen.index());
        let malformed = |_| ReadError::malformed(false);
        Box::pin(async move {
            let _waits = client.audit.begin_wait(client.node());
            let query: S::Query = remote::decode_answer(&query).map_err(malformed)?;
            let plain = rmp_serde::to_vec_named(&query).unwrap_or_default();
            let query = remote::encode_request(ObservedQuery::Waiting(query)).map_err(malformed)?;
            let observed = tokio::select! {
                biased;
                observed = client.handle.observe(query.clone(), seen) => observed?,
                never = client.join_waiter_audits(&query, seen) => never?,
            };
            let mut answer: IndexedValue<S::Answer> = remote::decode_answer(observed.answer()).map_err(malformed)?;
            let ctx = QueryContext::for_test(observed.index().get(), observed.time())
                .with_version(answer.context().version());
            let recorded =
                RecordedAnswer { request: UNREQUESTED, query: plain, ctx, answer: hash_of_answer(&answer.value) };
            client.checks.on_waiting_read_answer(client.member, floor, recorded);
            Ok(observed.with_answer(remote::encode_answer(&mut answer.value).map_err(malformed)?))
        })
    }

    fn sleep(&self, duration: Duration) -> BoxFuture<'static, ()> {
        self.handle.sleep(duration)
    }
}
