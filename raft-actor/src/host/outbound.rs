//! Sends the messages of one group through the transport that all groups of a host share, from any of its threads.

use std::rc::Rc;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use actix::WeakRecipient;
use actix::prelude::*;
use raft_actor_core::{GroupId, NodeId};

use super::actor::HostActor;
use super::inbound::HostInbound;
use crate::busy_poll;
use crate::envelope::{Body, Envelope};
use crate::node::ForwardNotSent;
use crate::observer::Observer;
use crate::transport::{Inbound, Outbound};

/// Maximum number of messages that wait for the host's thread. Their senders limit the bytes, by their windows.
const RELAYED_MAX: usize = 1 << 18;

/// The host's transport, as one group sees it.
pub(super) struct GroupOutbound {
    pub(super) group: GroupId,
    pub(super) outbound: Rc<dyn Outbound>,
    pub(super) inbound: Arc<HostInbound>,
    pub(super) observer: Option<Arc<dyn Observer>>,
}

impl GroupOutbound {
    fn observed(&self, envelope: Envelope) -> Envelope {
        self.observer.iter().for_each(|observer| observer.on_send(&envelope));
        envelope
    }
}

// Without an observer, a message is passed on without being borrowed, which saves a copy.
impl Outbound for GroupOutbound {
    fn send(&self, envelope: Envelope) -> bool {
        match self.observer {
            Some(_) => self.outbound.send(self.observed(envelope)),
            None => self.outbound.send(envelope),
        }
    }

    fn send_urgent(&self, envelope: Envelope) -> bool {
        match self.observer {
            Some(_) => self.outbound.send_urgent(self.observed(envelope)),
            None => self.outbound.send_urgent(envelope),
        }
    }

    fn set_address(&self, peer: NodeId, address: &str) {
        self.outbound.set_address(peer, address);
    }

    /// Forgets a host, unless it is a member of another group.
    fn forget(&self, peer: NodeId) {
        if !self.inbound.gate.is_member_of_other_group(self.group, peer) {
            self.inbound.forget_peer(peer, &*self.outbound);
        }
    }
}

/// The transport, as the groups on other threads than the host's see it. It queues their calls, and the host's actor
/// makes all of them at once, in their order. Clones share one queue.
#[derive(Clone)]
pub(super) struct Relay(Arc<RelayQueue>);

struct RelayQueue {
    calls: Mutex<Vec<TransportCall>>,
    host: WeakRecipient<CallsQueued>,
    inbound: Arc<HostInbound>,
}

/// A call of a method of [`Outbound`].
#[expect(clippy::large_enum_variant, reason = "nearly all calls send a message")]
enum TransportCall {
    Send { envelope: Envelope, is_urgent: bool },
    SetAddress(NodeId, String),
    Forget(NodeId),
}

/// Tells the host that the queue of its [`Relay`] is no longer empty. The host gets this before it learns that the group
/// has stopped, so a group's last messages are sent, too.
#[derive(Message)]
#[rtype(result = "()")]
struct CallsQueued;

impl Relay {
    pub(super) fn new(host: &Addr<HostActor>, inbound: Arc<HostInbound>) -> Self {
        Self(Arc::new(RelayQueue { calls: Mutex::default(), host: host.downgrade().recipient(), inbound }))
    }

    fn lock(&self) -> MutexGuard<'_, Vec<TransportCall>> {
        // No panic can leave the list half changed, so continue with a poisoned mutex.
        self.0.calls.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn push(&self, mut calls: MutexGuard<'_, Vec<TransportCall>>, call: TransportCall) {
        calls.push(call);
        // Tell the host under the lock. Otherwise another thread could queue its last message and stop before that.
        if calls.len() == 1
            && let Some(host) = self.0.host.upgrade()
        {
            host.do_send(CallsQueued);
        }
    }

    fn push_message(&self, envelope: Envelope, is_urgent: bool) -> bool {
        let calls = self.lock();
        if calls.len() >= RELAYED_MAX {
            drop(calls);
            self.0.inbound.unreachable(envelope.to);
            return false;
        }
        self.push(calls, TransportCall::Send { envelope, is_urgent });
        true
    }
}

impl Outbound for Relay {
    fn send(&self, envelope: Envelope) -> bool {
        self.push_message(envelope, false)
    }

    fn send_urgent(&self, envelope: Envelope) -> bool {
        self.push_message(envelope, true)
    }

    fn set_address(&self, peer: NodeId, address: &str) {
        self.push(self.lock(), TransportCall::SetAddress(peer, address.to_owned()));
    }

    fn forget(&self, peer: NodeId) {
        self.push(self.lock(), TransportCall::Forget(peer));
    }
}

impl Handler<CallsQueued> for HostActor {
    type Result = ();

    fn handle(&mut self, _: CallsQueued, _: &mut Context<Self>) {
        busy_poll::note_activity();
        let calls = std::mem::take(&mut *self.relay.lock());
        let Some(outbound) = &self.outbound else { return };
        for call in calls {
            match call {
                TransportCall::Send { envelope, is_urgent } => {
                    let group = envelope.group;
                    let request = if let Body::Forward(forward) = &envelope.body { Some(forward.id) } else { None };
                    let is_sent = if is_urgent { outbound.send_urgent(envelope) } else { outbound.send(envelope) };
                    if !is_sent && let Some(id) = request {
                        self.inbound.groups.with(&group, |node| node.do_send(ForwardNotSent { id }));
                    }
                }
                TransportCall::SetAddress(peer, address) => outbound.set_address(peer, &address),
                TransportCall::Forget(peer) => outbound.forget(peer),
            }
        }
    }
}
