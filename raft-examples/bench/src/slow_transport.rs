//! Makes a node slower than the others. After each message, its transport waits for a multiple of the time that the
//! node needed, and only then delivers the next one.

use std::io;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Instant;

use raft_actor::NodeId;
use raft_actor::envelope::Envelope;
use raft_actor::transport::{
    ClientRequest, FlowControlCredit, Hello, Inbound, MembershipClaims, Outbound, Refusal, Transport,
};
use tokio::sync::{Semaphore, mpsc};
use tokio::task::spawn_local;
use tokio::time::sleep;

/// A transport whose node handles messages slowly.
pub(super) struct SlowTransport<T> {
    pub(super) transport: T,
    /// How many times longer than usual the node needs for a message.
    pub(super) factor: u32,
}

impl<T: Transport> Transport for SlowTransport<T> {
    fn start(self: Box<Self>, hello: Hello, inbound: Arc<dyn Inbound>) -> io::Result<Rc<dyn Outbound>> {
        // This queue has no limit of its own, but it cannot grow without end. A sender may only have a limited number
        // of unhandled messages: each keeps its credit until the node has handled it. A leader also waits for missing
        // answers before it sends more.
        let (queue, waiting) = mpsc::unbounded_channel();
        spawn_local(deliver_slowly(waiting, Arc::clone(&inbound), self.factor));
        Box::new(self.transport).start(hello, Arc::new(QueueingInbound { inbound, queue }))
    }

    fn address(&self) -> String {
        self.transport.address()
    }

    fn message_bytes_max(&self) -> u64 {
        self.transport.message_bytes_max()
    }

    fn snapshot_message_bytes_max(&self) -> u64 {
        self.transport.snapshot_message_bytes_max()
    }
}

/// Delivers one message after another to the slow node, until the transport has ended.
async fn deliver_slowly(
    mut waiting: mpsc::UnboundedReceiver<(Envelope, FlowControlCredit)>,
    inbound: Arc<dyn Inbound>,
    factor: u32,
) {
    let handled = Arc::new(Semaphore::new(1));
    while let Some((envelope, credit)) = waiting.recv().await {
        let begun = Instant::now();
        let Ok(own) = Arc::clone(&handled).acquire_owned().await else { return };
        inbound.deliver(envelope, FlowControlCredit::new(own));
        // Wait until the node has handled the message, which it signals by releasing the semaphore's permit.
        let Ok(_back) = handled.acquire().await else { return };
        sleep(begun.elapsed() * factor.saturating_sub(1)).await;
        drop(credit);
    }
}

/// Queues the messages from other nodes, for [`deliver_slowly`]. Client requests and everything else reach the node at once.
struct QueueingInbound {
    inbound: Arc<dyn Inbound>,
    queue: mpsc::UnboundedSender<(Envelope, FlowControlCredit)>,
}

impl Inbound for QueueingInbound {
    fn admit_with(&self, hello: &Hello, credentials: &MembershipClaims) -> Result<(), Refusal> {
        self.inbound.admit_with(hello, credentials)
    }

    fn credentials(&self) -> MembershipClaims {
        self.inbound.credentials()
    }

    fn confirmed(&self, by: &Hello) {
        self.inbound.confirmed(by);
    }

    fn refused(&self, by: NodeId, refusal: Refusal) {
        self.inbound.refused(by, refusal);
    }

    fn deliver(&self, envelope: Envelope, credit: FlowControlCredit) {
        // If the node has stopped, the message is dropped.
        let _ = self.queue.send((envelope, credit));
    }

    fn unreachable(&self, peer: NodeId) {
        self.inbound.unreachable(peer);
    }

    fn hung_up(&self, peer: NodeId) {
        self.inbound.hung_up(peer);
    }

    fn asked(&self, request: ClientRequest, credit: FlowControlCredit) {
        self.inbound.asked(request, credit);
    }
}
