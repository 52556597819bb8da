//! Everything that a client takes from the world around it: time, chance, tasks and connections.
//!
//! No other file of the client reads a clock, draws a random number or touches a socket. So the simulator can run the
//! same logic on its own network and clock, and a seed determines what the client does.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{AbortHandle, BoxFuture, FutureExt, abortable};
use raft_actor::NodeId;
use raft_actor::envelope::Envelope;
use tokio::time::Instant;

use super::connection::Inbox;
use super::deadline_after;
use super::error::AttemptError;
use super::options::ClientOptions;
use crate::shared_writer::PushError;

/// The machine on which a client runs.
pub(super) trait Environment: Send + Sync {
    fn now(&self) -> Instant;

    fn sleep_until(&self, at: Instant) -> BoxFuture<'static, ()>;

    fn random(&self) -> u64;

    fn spawn_detached(&self, task: BoxFuture<'static, ()>);

    /// Connects to the node at `address`, and introduces the client. Everything that arrives afterwards goes to `inbox`.
    fn open<'a>(
        &'a self,
        address: &'a str,
        options: &'a ClientOptions,
        inbox: Arc<Inbox>,
    ) -> BoxFuture<'a, Result<OpenedLink, AttemptError>>;
}

/// The sending half of a connection.
pub(super) trait Link: Send + Sync {
    /// Sends a message after the earlier ones. Never blocks.
    fn send(&self, envelope: &Envelope) -> Result<(), PushError>;

    fn close(&self);
}

/// A connection on which a node has accepted the client.
pub(super) struct OpenedLink {
    pub(super) node: NodeId,
    /// The addresses of the other hosts that the node knows.
    pub(super) members: BTreeMap<NodeId, String>,
    pub(super) link: Arc<dyn Link>,
    /// Moves the data of the connection, and returns why it has broken.
    pub(super) transfer: BoxFuture<'static, io::Error>,
}

/// A task that ends with this value.
pub(super) struct AbortOnDrop(pub(super) AbortHandle);

impl Drop for AbortOnDrop {
    fn drop(&mut self) {
        self.0.abort();
    }
}

impl dyn Environment {
    pub(super) fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) -> AbortOnDrop {
        let (task, handle) = abortable(task);
        self.spawn_detached(task.map(drop).boxed());
        AbortOnDrop(handle)
    }

    pub(super) fn sleep(&self, duration: Duration) -> BoxFuture<'static, ()> {
        self.sleep_until(deadline_after(duration, self.now()))
    }

    /// Returns the output of `future`, or `None` if the deadline comes first.
    pub(super) async fn until<T>(&self, deadline: Instant, future: impl Future<Output = T>) -> Option<T> {
        tokio::select! {
            biased;
            output = future => Some(output),
            () = self.sleep_until(deadline) => None,
        }
    }

    /// Returns a random name, so that no two sessions have the same one.
    pub(super) fn session_name(&self) -> Arc<str> {
        format!("{:016x}{:016x}", self.random(), self.random()).into()
    }
}
