//! The handle as a [`RaftClient`], and writes that only a leader may make.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use actix::Message;
use bytes::Bytes;
use futures_core::future::BoxFuture;
use futures_util::FutureExt;
use futures_util::future::{Either, select};
use raft_actor_core::{Commands, Term};
use tokio::sync::oneshot;

use super::admin::NodeChannels;
use super::queue::TypeErasedQueue;
use super::{DirectRequest, RaftAdmin, RaftHandle, ReadError, WriteBatch, WriteError};
use crate::callers::observation::{LastSeenAnswer, ObservedAnswer, ObservedReads};
use crate::callers::permits::RequestCountAndBytes;
use crate::callers::{Failure, RequestKind, WaitingCallers};
use crate::client::{DeliveryHost, RaftClient, Workers, result_of_command};
use crate::clock::Clock;
use crate::messages::HandlesCommand;
use crate::state_machine::waiters::{Waiter, WaiterReply};
use crate::state_machine::{StateMachine, WriteRequests};

/// How often the deliveries of a halted member look whether it serves again. A watch of the status would wake them in a random order,
/// and a simulation would not repeat.
const HALT_CHECK_INTERVAL: Duration = Duration::from_millis(200);

/// The host of the deliveries that use a member's handle.
struct MemberHost {
    member: RaftAdmin,
    clock: Clock,
}

impl DeliveryHost for MemberHost {
    fn workers(&self) -> &Workers {
        &self.member.node.workers
    }

    /// A halted member and a standby still forward writes, so their workers could claim messages. They leave those to the members that serve.
    fn until_responsible(&self) -> BoxFuture<'_, ()> {
        Box::pin(async {
            while !self.member.status().serves() && self.member.stopped().now_or_never().is_none() {
                self.clock.sleep(HALT_CHECK_INTERVAL).await;
            }
        })
    }

    fn was_removed(&self) -> bool {
        self.member.status().was_removed
    }
}

impl<S: StateMachine> RaftClient<S> for RaftHandle<S> {
    type WriteError = WriteError;
    type ReadError = ReadError;

    fn apply_once(&self, command: S::Command) -> BoxFuture<'static, Result<S::Response, WriteError>> {
        Box::pin(self.write_in(self.shared_session(), command))
    }

    fn read(&self, query: S::Query) -> BoxFuture<'static, Result<S::Answer, ReadError>> {
        Box::pin(Self::read(self, query))
    }

    fn read_lease(&self, query: S::Query) -> BoxFuture<'static, Result<S::Answer, ReadError>> {
        Box::pin(Self::read_lease(self, query))
    }

    fn read_local(&self, query: S::Query) -> BoxFuture<'static, Result<S::Answer, ReadError>> {
        Box::pin(Self::read_local(self, query))
    }

    fn observe(
        &self,
        query: Bytes,
        seen: Option<LastSeenAnswer>,
    ) -> BoxFuture<'static, Result<ObservedAnswer, ReadError>> {
        self.direct().observe(query, seen)
    }

    fn delivery_host(&self) -> Arc<dyn DeliveryHost> {
        Arc::new(MemberHost { member: self.admin(), clock: self.queue().clock().clone() })
    }

    fn sleep(&self, duration: Duration) -> BoxFuture<'static, ()> {
        let clock = self.queue().clock().clone();
        Box::pin(async move { clock.sleep(duration).await })
    }
}

impl<S: StateMachine> RaftHandle<S> {
    /// Writes a command only if this node still leads in `term`, which [`BecameLeader`](super::BecameLeader) has named.
    /// If it is applied, it comes before every command of a later leader.
    ///
    /// Use it for work that only the leader does. A worker learns a moment late that its node no longer leads, and
    /// [`write`](Self::write) would forward its commands to the next leader.
    ///
    /// # Errors
    /// [`WriteError::NotLeading`], and the errors of [`write`](Self::write).
    ///
    /// ```
    /// use raft_actor::WriteError;
    /// # use raft_actor::LocalCluster;
    /// # use raft_actor::internal::test_counter::Counter;
    /// # #[actix_rt::main]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let cluster = LocalCluster::<Counter>::start(3).await?;
    /// let raft = cluster.leader().await;
    /// let term = raft.status().term;
    /// assert_eq!(raft.write_as_leader(term, 5).await?, 5);
    /// raft.transfer_leadership(None).await?;
    /// assert!(matches!(raft.write_as_leader(term, 5).await, Err(WriteError::NotLeading { .. })));
    /// # Ok(())
    /// # }
    /// ```
    pub fn write_as_leader(
        &self,
        term: Term,
        command: S::Command,
    ) -> BoxFuture<'static, Result<S::Response, WriteError>> {
        match self.queue().encode_unqueued_command(command) {
            _ if self.needs_write_once => Box::pin(async { Err(WriteError::UnsafeRetry {}) }),
            Ok(framed) => self.direct().request::<WriteRequests<S>>((), framed.len() as u64, |waiting| {
                DirectRequest::WriteAsLeader(term, WriteBatch { commands: Commands::from(vec![framed]), waiting })
            }),
            Err(failure) => Box::pin(async { Err(failure.into()) }),
        }
    }

    /// Like [`write_as_leader`](Self::write_as_leader), for a typed message.
    ///
    /// # Errors
    /// The errors of [`write_as_leader`](Self::write_as_leader).
    pub fn call_as_leader<M: Message>(
        &self,
        term: Term,
        message: M,
    ) -> BoxFuture<'static, Result<M::Result, WriteError>>
    where
        S: HandlesCommand<M>,
    {
        result_of_command::<S, M, _>(|| self.write_as_leader(term, S::wrap_command(message)))
    }

    fn direct(&self) -> DirectSender {
        DirectSender { node: self.admin().node, queue: Arc::clone(self.queue()) as _, timeout: self.timeout() }
    }
}

/// The part of a handle that sends a [`DirectRequest`].
struct DirectSender {
    node: Arc<NodeChannels>,
    queue: Arc<dyn TypeErasedQueue>,
    timeout: Duration,
}

impl DirectSender {
    fn observe(
        self,
        query: Bytes,
        seen: Option<LastSeenAnswer>,
    ) -> BoxFuture<'static, Result<ObservedAnswer, ReadError>> {
        Box::pin(async move {
            if let Some(seen) = seen {
                let _permit = self.node.waiter_limit.admit(&query)?;
                let interrupted = pin!(self.node.waiter_limit.interruption.notified());
                let (caller, changed) = oneshot::channel();
                self.send(DirectRequest::Wait(Waiter {
                    query: query.clone(),
                    seen,
                    caller: WaiterReply::Local(caller),
                }));
                if let Either::Left((Ok(observed), _)) = select(changed, interrupted).await {
                    return Ok(observed);
                }
            }
            self.request::<ObservedReads>(query, 0, DirectRequest::Read).await
        })
    }

    /// Sends a request past the queue, but within its limits. `bytes`: the size of its command.
    fn request<R: RequestKind>(
        &self,
        input: R::Input,
        bytes: u64,
        wrap: impl FnOnce(WaitingCallers) -> DirectRequest,
    ) -> BoxFuture<'static, Result<R::Output, R::Error>> {
        let permit = match self.queue.admit(RequestCountAndBytes { requests: 1, bytes }) {
            Ok(permit) => permit,
            Err(failure) => return Box::pin(async { Err(failure.into()) }),
        };
        let (answer, answered) = oneshot::channel();
        self.send(wrap(WaitingCallers::single::<R>(input, answer, self.queue.deadline(self.timeout), (permit, bytes))));
        let answer = self.node.wait_for_answer(answered);
        Box::pin(async move {
            let lost = |reason| Err(Failure::NodeStopped { reason, maybe_applied: true }.into());
            answer.await.unwrap_or_else(lost)
        })
    }

    /// If the node has stopped, the request is dropped, which answers its caller.
    fn send(&self, request: DirectRequest) {
        self.node.requests.do_send(request);
    }
}
