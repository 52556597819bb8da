//! Tells the listener of a run what happens in its nodes, as the same events that production nodes report.

use std::sync::Arc;
use std::time::Duration;

use raft_actor::Status;
use raft_actor::consensus::{GroupId, NodeId};
use raft_actor::events::Event;

use super::event_loop::{Engine, node_index};
use super::faults::Fault;

/// A notification that the simulator passes to a [listener](super::SimCluster::listener).
#[derive(Debug, Clone, Copy)]
#[non_exhaustive]
pub enum Notification<'a> {
    /// A member of this group starts with this status.
    Begins(GroupId, &'a Status),
    /// A node has reported an event. The time in the event is by that node's clock, which may be wrong.
    Event(&'a Event),
    /// The process of this node has ended.
    Gone(NodeId),
    /// The simulator has begun a fault. One that does not last may have no effect, for example on a server that is down.
    #[non_exhaustive]
    FaultBegins {
        /// The fault as it was planned.
        fault: &'a Fault,
        /// The server that the fault is aimed at, if there is one.
        node: Option<NodeId>,
        /// The directions of links that the fault cuts, each as sender and receiver.
        links: &'a [(NodeId, NodeId)],
        /// Whether the fault lasts until a [`FaultEnds`](Self::FaultEnds).
        lasts: bool,
    },
    /// The fault with this [number](Fault::number) has ended.
    FaultEnds(usize),
}

/// A callback that receives each notification, with the virtual time since the beginning of the run.
pub(super) type Listener = Arc<dyn Fn(Duration, Notification<'_>) + Send + Sync>;

impl Engine {
    /// Passes a notification to the listener, if there is one.
    pub(super) fn notify_listener(&self, notification: Notification<'_>) {
        if let Some(listener) = &self.setup.listener {
            listener(self.now(), notification);
        }
    }

    /// Begins to listen to a member that has just started.
    pub(super) fn listen(&mut self, node: NodeId, group: GroupId) {
        let Some(listener) = self.setup.listener.clone() else { return };
        let now = self.now();
        let Some(process) = &mut self.node_mut(node).process else { return };
        if let Some(handle) = process.handles.get(&group) {
            let events = handle.events();
            listener(now, Notification::Begins(group, &handle.status()));
            process.events.insert(group, events);
        }
    }

    /// Passes the events that the nodes of a server have reported to the listener.
    pub(super) fn forward_events(&mut self, at: usize) {
        let Some(listener) = &self.setup.listener else { return };
        let now = self.now();
        let Some(process) = &mut self.nodes[at].process else { return };
        for events in process.events.values_mut() {
            while let Some(event) = events.try_next() {
                listener(now, Notification::Event(&event));
            }
        }
    }

    /// Passes a server's remaining events to the listener, and tells it that the server's process has ended.
    pub(super) fn forward_exit(&mut self, node: NodeId) {
        self.forward_events(node_index(node));
        if let Some(listener) = &self.setup.listener
            && self.node(node).is_up()
        {
            listener(self.now(), Notification::Gone(node));
        }
    }
}
