//! Sends log entries and snapshots to the other members of a group, and receives snapshots.
//!
//! The core decides what is sent and when. The actors here read the log and the snapshot, and exchange messages with
//! their peer. They hold no state that has to survive, so they can be restarted at any time.
//!
//! | file | what it is about |
//! |---|---|
//! | `mod` | [`ReplicationStream`]: sends log entries to one peer |
//! | `snapshot_sender` | sends a snapshot to one peer |
//! | `send_window` | which part of the snapshot to send next |
//! | `snapshot_receiver` | collects the chunks of a snapshot and passes the complete snapshot to the node |
//! | `blocking_io` | keeps disk work away from the node's thread |

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::rc::Rc;
use std::sync::Arc;

use actix::prelude::*;
use raft_actor_core::{AppendEntries, Entries, GroupId, Message as RaftMessage, NodeId, SendEntriesOrder};

use crate::clock::Clock;
use crate::envelope::{Body, Envelope};
use crate::log_storage::{LogCache, LogError, LogReader};
use crate::member_recipient::MemberRecipient;
use crate::state_machine::snapshots::{SnapshotError, SnapshotId, SnapshotStore};
use crate::tasks::start_blocking;
use crate::transport::Outbound;

mod blocking_io;
mod send_window;
mod snapshot_receiver;
mod snapshot_sender;

pub(crate) use blocking_io::run_blocking;
pub(crate) use send_window::SnapshotSendLimits;
pub(crate) use snapshot_receiver::{SnapshotReceived, SnapshotReceiverHandle};
pub(crate) use snapshot_sender::OutgoingTransfer;

/// Asks a stream to send the log entries that the core has ordered.
#[derive(Debug, Message)]
#[rtype(result = "()")]
pub(crate) struct Replicate(pub(crate) SendEntriesOrder);

/// Messages to the host with this id are being lost, or this host could not send one that the core has ordered.
#[derive(Debug, Clone, Copy, Message)]
#[rtype(result = "()")]
pub(crate) struct PeerUnreachable(pub(crate) NodeId);

/// This member can no longer read data on its disk that a peer needs.
#[derive(Debug, Message)]
#[rtype(result = "()")]
pub(crate) enum DataForPeerUnreadable {
    /// Entries of the log cannot be read.
    Log(LogError),
    /// A snapshot cannot be read.
    Snapshot {
        /// The id of the damaged snapshot.
        id: SnapshotId,
        /// The error that occurred when the snapshot was read.
        error: SnapshotError,
    },
}

/// What a replication stream gets from its node. All streams of a group share the same values.
#[derive(Clone)]
pub(crate) struct StreamContext {
    pub(crate) node: NodeId,
    pub(crate) group: GroupId,
    pub(crate) cache: Rc<RefCell<LogCache>>,
    pub(crate) reader: Arc<dyn LogReader>,
    /// Whether `reader` reads the log without accessing a disk.
    pub(crate) reader_is_fast: bool,
    pub(crate) outbound: Rc<dyn Outbound>,
    /// Tells the node that its log or snapshot cannot be read.
    pub(crate) unreadable: MemberRecipient<DataForPeerUnreadable>,
    /// Tells the node that entries could not be sent to a peer. Only this group is told, because other groups may still
    /// reach the peer.
    pub(crate) unreachable: MemberRecipient<PeerUnreachable>,
    /// The snapshots of the group.
    pub(crate) snapshots: SnapshotStore,
    /// Chunk size, window and timeouts for sending snapshots.
    pub(crate) snapshot_limits: SnapshotSendLimits,
    pub(crate) clock: Clock,
}

/// Sends log entries to one peer, on behalf of the node.
///
/// The core orders which entries to send. Nearly all of them are in the cache, and are sent with a function call. The
/// first order that needs the disk starts a [`ReplicationStream`]. All later orders then go through that actor, so that
/// they stay in order, until it has none left.
#[derive(Default)]
pub(crate) struct PeerStream {
    /// The stream's actor, and the number of the core's orders to send entries that it has not completed yet.
    actor: Option<(Addr<ReplicationStream>, Rc<Cell<usize>>)>,
}

impl PeerStream {
    /// Returns whether entries that the core takes for sent still wait for the disk.
    pub(crate) fn waits_for_disk(&self) -> bool {
        self.actor.as_ref().is_some_and(|(actor, pending_orders)| actor.connected() && pending_orders.get() > 0)
    }

    /// Sends the entries that the core has ordered, or passes the order to the stream's actor.
    pub(crate) fn execute_order(&mut self, context: &StreamContext, order: SendEntriesOrder) {
        if let Some((actor, pending_orders)) = &self.actor {
            if self.waits_for_disk() {
                pending_orders.update(|orders| orders + 1);
                return actor.do_send(Replicate(order));
            }
            self.actor = None;
        }
        if context.send_now(&order) {
            return;
        }
        let pending_orders = Rc::new(Cell::new(1));
        let mut stream = ReplicationStream::new(context.clone());
        stream.pending_orders = Rc::clone(&pending_orders);
        let actor = stream.start();
        actor.do_send(Replicate(order));
        self.actor = Some((actor, pending_orders));
    }
}

/// Sends entries to one peer, one order of the core after another.
///
/// If an order needs the disk, another thread reads it and later orders wait. The core's window limits how many can
/// wait.
pub(crate) struct ReplicationStream {
    context: StreamContext,
    /// Orders that wait for a read from disk. While a read is in progress, its order is the first one.
    waiting: VecDeque<SendEntriesOrder>,
    /// Number of the core's orders to send entries that are not completed yet.
    pending_orders: Rc<Cell<usize>>,
}

impl StreamContext {
    /// Sends the entries that the core has ordered, if they need not be read from disk. Returns whether it sent them.
    fn send_now(&self, order: &SendEntriesOrder) -> bool {
        let cached = self.cache.borrow().read_exactly(order.prev, order.through);
        if let Some(entries) = cached {
            self.send(order, entries);
        } else if self.reader_is_fast {
            let read = self.reader.read(self.group, order.prev.index.next(), order.through.index, u64::MAX);
            self.read_done(order, read);
        } else {
            return false;
        }
        true
    }

    /// Tells the node that the entries of an order could not be sent. The core then determines again what the peer
    /// needs.
    pub(crate) fn cannot_send_to(&self, peer: NodeId) {
        self.unreachable.do_send(PeerUnreachable(peer));
    }

    fn read_done(&self, order: &SendEntriesOrder, read: Result<Entries, LogError>) {
        match read {
            // The log was overwritten after the core had given this order (§5.3), so it now ends differently. A later
            // order covers the new entries.
            Ok(entries) if entries.last_position() != Some(order.through) => {
                crate::log::debug!(peer = %order.peer, through = %order.through, "the log changed since; order dropped");
                self.cannot_send_to(order.peer);
            }
            Ok(entries) => self.send(order, entries),
            // Report no error of the log: the node already knows that the log has stopped, or the runtime is shutting
            // down.
            Err(LogError::Stopped) => self.cannot_send_to(order.peer),
            // Retrying would fail again, and the peer would wait for ever for entries that this leader cannot send. So
            // report the error to the node.
            Err(error) => self.cannot_read(DataForPeerUnreadable::Log(error)),
        }
    }

    fn cannot_read(&self, what: DataForPeerUnreadable) {
        self.unreadable.do_send(what);
    }

    fn send(&self, order: &SendEntriesOrder, entries: Entries) {
        let SendEntriesOrder { peer, term, prev, through: _, commit, round } = *order;
        let message = AppendEntries { term, prev, entries, commit, round, rest: false, repair: None };
        self.outbound.send(Envelope {
            from: self.node,
            to: peer,
            group: self.group,
            body: Body::Raft(RaftMessage::AppendEntries(message)),
        });
    }
}

impl ReplicationStream {
    pub(crate) fn new(context: StreamContext) -> Self {
        Self { context, waiting: VecDeque::new(), pending_orders: Rc::default() }
    }

    fn execute_order(&mut self, order: SendEntriesOrder, ctx: &mut Context<Self>) {
        if self.context.send_now(&order) {
            self.order_completed();
        } else {
            self.read_from_disk(order, ctx);
        }
    }

    fn order_completed(&self) {
        self.pending_orders.update(|orders| orders.saturating_sub(1));
    }

    fn read_from_disk(&mut self, order: SendEntriesOrder, ctx: &mut Context<Self>) {
        self.waiting.push_front(order);
        let reader = Arc::clone(&self.context.reader);
        let group = self.context.group;
        let read = start_blocking(move || reader.read(group, order.prev.index.next(), order.through.index, u64::MAX));
        let done = read.into_actor(self).map(move |result, stream, ctx| {
            let read = result.unwrap_or(Err(LogError::Stopped));
            stream.waiting.pop_front();
            stream.context.read_done(&order, read);
            stream.order_completed();
            while let Some(next) = stream.waiting.pop_front() {
                let behind = stream.waiting.len();
                stream.execute_order(next, ctx);
                // `execute_order` has put the order back into the queue, because it needs the disk as well. Wait for
                // that read.
                if stream.waiting.len() > behind {
                    break;
                }
            }
        });
        ctx.spawn(done);
    }
}

impl Actor for ReplicationStream {
    type Context = Context<Self>;
}

impl Handler<Replicate> for ReplicationStream {
    type Result = ();

    fn handle(&mut self, Replicate(order): Replicate, ctx: &mut Context<Self>) {
        if self.waiting.is_empty() {
            self.execute_order(order, ctx);
        } else {
            self.waiting.push_back(order);
        }
    }
}

#[cfg(test)]
mod tests;
