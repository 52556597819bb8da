//! The environment of a client in the simulator.

use std::io;
use std::sync::Arc;

use futures_util::future::BoxFuture;
use raft_actor::envelope::Envelope;
use raft_simulator::internal::remote_clients::{ClientMachine, RequestSender};
use tokio::time::Instant;

use super::connection::Inbox;
use super::environment::{Environment, Link, OpenedLink};
use super::error::AttemptError;
use super::options::ClientOptions;
use crate::shared_writer::PushError;

/// The clock and the network of a simulated machine.
pub(super) struct Simulated {
    machine: ClientMachine,
    /// Stands for the start of the machine's clock. Only differences between instants matter to a client.
    start: Instant,
}

impl Simulated {
    pub(super) fn new(machine: ClientMachine) -> Self {
        Self { machine, start: Instant::now() }
    }
}

impl Environment for Simulated {
    fn now(&self) -> Instant {
        self.start + self.machine.now()
    }

    fn sleep_until(&self, at: Instant) -> BoxFuture<'static, ()> {
        // The simulated clock counts microseconds. Round up, so that the sleep never ends early.
        self.machine.sleep(at.saturating_duration_since(self.now()) + std::time::Duration::from_nanos(999))
    }

    fn random(&self) -> u64 {
        self.machine.random()
    }

    fn spawn_detached(&self, task: BoxFuture<'static, ()>) {
        tokio::task::spawn_local(task);
    }

    fn open<'a>(
        &'a self,
        address: &'a str,
        options: &'a ClientOptions,
        inbox: Arc<Inbox>,
    ) -> BoxFuture<'a, Result<OpenedLink, AttemptError>> {
        Box::pin(async move {
            let opened = self.machine.connect(address, options.handshake_timeout).await;
            let (sender, mut replies) = opened.map_err(|error| AttemptError::Io(Arc::new(error)))?;
            let (node, members) = replies.welcome();
            let transfer = Box::pin(async move {
                while let Some(envelope) = replies.receive().await {
                    inbox.on_message(envelope);
                }
                io::Error::other("closed by the node")
            });
            Ok(OpenedLink { node, members, link: Arc::new(sender), transfer })
        })
    }
}

impl Link for RequestSender {
    fn send(&self, envelope: &Envelope) -> Result<(), PushError> {
        self.push(envelope.clone()).then_some(()).ok_or(PushError::Closed)
    }

    fn close(&self) {
        Self::close(self);
    }
}
