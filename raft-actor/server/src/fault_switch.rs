//! A transport with a switch: people cut off a node or let it hang, and see what the others do.

use std::collections::BTreeMap;
use std::io;
use std::rc::Rc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};

use raft_actor::NodeId;
use raft_actor::envelope::Envelope;
use raft_actor::transport::{
    AddressOwner, AddressRule, ClientRequest, FlowControlCredit, Hello, Inbound, LargePackets, MembershipClaims,
    MetricSource, Outbound, Probe, Refusal, Transport,
};
use raft_transport::Tcp;
use tokio::sync::Notify;
use tokio::task::JoinHandle;

/// Cuts off a node from the others, or lets it hang. A node that was cut off remains so when it restarts.
#[derive(Debug, Default)]
pub(super) struct FaultSwitch {
    /// Whether people have cut off the node.
    is_cut: AtomicBool,
    /// Whether the node is being killed. Then it must not send the others a notice that it stops.
    is_dying: AtomicBool,
    is_paused: Mutex<bool>,
    continued: Condvar,
    /// Notified when the node's thread has to hang.
    paused: Notify,
}

impl FaultSwitch {
    /// Returns a transport for the next start of the node. It uses `tcp`, and loses all messages while the node is cut
    /// off.
    pub(super) fn wrap_transport(self: &Arc<Self>, tcp: Tcp) -> impl Transport + use<> {
        SwitchedTransport { tcp, switch: Arc::clone(self) }
    }

    /// Drops all messages from and to the node, or lets them through again.
    pub(super) fn set_cut_off(&self, is_cut: bool) {
        self.is_cut.store(is_cut, Ordering::Relaxed);
    }

    pub(super) fn is_cut(&self) -> bool {
        self.is_cut.load(Ordering::Relaxed)
    }

    /// Drops all messages like [`set_cut_off`](Self::set_cut_off), while the node is being killed. So it cannot tell
    /// the others that it stops.
    pub(super) fn cut_for_kill(&self, is_dying: bool) {
        self.is_dying.store(is_dying, Ordering::Relaxed);
    }

    /// Lets the node's thread hang, like SIGSTOP, or continue.
    pub(super) fn set_paused(&self, is_paused: bool) {
        *self.lock_paused_flag() = is_paused;
        if is_paused { self.paused.notify_one() } else { self.continued.notify_all() }
    }

    pub(super) fn is_paused(&self) -> bool {
        *self.lock_paused_flag()
    }

    fn lock_paused_flag(&self) -> MutexGuard<'_, bool> {
        self.is_paused.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn is_disconnected(&self) -> bool {
        self.is_cut() || self.is_dying.load(Ordering::Relaxed)
    }

    /// Runs on the node's thread, and blocks that thread while the node is paused, so that nothing on it continues.
    async fn block_while_paused(self: Arc<Self>) {
        loop {
            self.paused.notified().await;
            let still_paused = |is_paused: &mut bool| *is_paused;
            drop(
                self.continued
                    .wait_while(self.lock_paused_flag(), still_paused)
                    .unwrap_or_else(PoisonError::into_inner),
            );
        }
    }
}

struct SwitchedTransport {
    tcp: Tcp,
    switch: Arc<FaultSwitch>,
}

impl Transport for SwitchedTransport {
    fn start(self: Box<Self>, hello: Hello, inbound: Arc<dyn Inbound>) -> io::Result<Rc<dyn Outbound>> {
        let Self { tcp, switch } = *self;
        let inbound = Arc::new(SwitchedInbound { inbound, switch: Arc::clone(&switch) });
        let outbound = Box::new(tcp).start(hello, inbound)?;
        let hangs = tokio::task::spawn_local(Arc::clone(&switch).block_while_paused());
        Ok(Rc::new(SwitchedOutbound { outbound, switch, hangs }))
    }

    fn address(&self) -> String {
        self.tcp.address()
    }

    fn check_peers(&self, own: NodeId, peers: &BTreeMap<NodeId, String>) -> Result<(), String> {
        self.tcp.check_peers(own, peers)
    }

    fn monitor_links(&mut self, monitor: raft_actor::transport::LinkMonitor) -> bool {
        self.tcp.monitor_links(monitor)
    }

    fn metrics(&self) -> Option<MetricSource> {
        self.tcp.metrics()
    }

    fn address_rule(&self) -> Option<AddressRule> {
        self.tcp.address_rule()
    }

    fn message_bytes_max(&self) -> u64 {
        self.tcp.message_bytes_max()
    }

    fn snapshot_message_bytes_max(&self) -> u64 {
        self.tcp.snapshot_message_bytes_max()
    }

    fn reconnect_delay_max(&self) -> std::time::Duration {
        self.tcp.reconnect_delay_max()
    }
}

struct SwitchedOutbound {
    outbound: Rc<dyn Outbound>,
    switch: Arc<FaultSwitch>,
    hangs: JoinHandle<()>,
}

impl Outbound for SwitchedOutbound {
    fn send(&self, envelope: Envelope) -> bool {
        // If the node is cut off, drop the message but report success. To the node, it looks as if the network had lost
        // the message later.
        self.switch.is_disconnected() || self.outbound.send(envelope)
    }

    fn send_urgent(&self, envelope: Envelope) -> bool {
        self.switch.is_disconnected() || self.outbound.send_urgent(envelope)
    }

    fn set_address(&self, peer: NodeId, address: &str) {
        self.outbound.set_address(peer, address);
    }

    fn forget(&self, peer: NodeId) {
        self.outbound.forget(peer);
    }

    fn identify(&self, address: &str) -> Probe<AddressOwner> {
        self.outbound.identify(address)
    }

    fn probe_large_packets(&self, peer: NodeId, patience: std::time::Duration) -> Probe<LargePackets> {
        self.outbound.probe_large_packets(peer, patience)
    }
}

impl Drop for SwitchedOutbound {
    fn drop(&mut self) {
        self.hangs.abort();
    }
}

struct SwitchedInbound {
    inbound: Arc<dyn Inbound>,
    switch: Arc<FaultSwitch>,
}

impl Inbound for SwitchedInbound {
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

    fn still_refused(&self, by: NodeId, refusal: &Refusal) {
        self.inbound.still_refused(by, refusal);
    }

    fn has_moved(&self, peer: NodeId, address: &str, left: &[String]) {
        self.inbound.has_moved(peer, address, left);
    }

    fn deliver(&self, envelope: Envelope, credit: FlowControlCredit) {
        if !self.switch.is_disconnected() {
            self.inbound.deliver(envelope, credit);
        }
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
