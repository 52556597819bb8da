//! Receives messages for a host, and passes them to its groups.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::Duration;

use actix::{Addr, Handler};
use litemap::LiteMap;
use raft_actor_core::{GroupId, Message, MovedServer, NodeId, Time};

use super::actor::{Disconnect, HostActor, Shutdown};
use super::admission::{AdmissionGate, GateActions, SenderRole};
use super::cluster_conflicts::ClusterConflicts;
use super::extension::HostExtension;
use super::forgotten_peers::ForgottenPeers;
use super::group_table::GroupTable;
use super::joining_hosts::{ForgetJoiner, JoiningHosts, SendToHost};
use super::operator_labels::KnownLabels;
use super::pulse::{PulseReceived, ReportLossAt};
use super::purge::PurgeEvent;
use crate::clock::Clock;
use crate::envelope::{Body, Carried, Envelope, ForwardError, PeerMessage, released_forms};
use crate::executable::PeerExecutables;
use crate::handle::{JoiningNode, StopReason};
use crate::node::{JoiningHost, MemberAddress, PeerExited, PeerMessageReceived, PeerMoved, RemoteClientRequest};
use crate::registry::Registry;
use crate::remedy::Remedy;
use crate::replication::PeerUnreachable;
use crate::transport::{ClientRequest, FlowControlCredit, Hello, Inbound, MembershipClaims, Refusal};

/// Minimum time between two log messages of the same kind that unidentified connections can cause.
const LOG_INTERVAL: Duration = Duration::from_secs(5);
/// Minimum time between two log messages about hosts of an earlier incarnation of the cluster. They try to connect for
/// as long as they run.
const OLD_HOSTS_LOG_INTERVAL: Duration = Duration::from_secs(60);

/// Limits how often a message is logged, so that a flood of connections causes no flood of log messages.
#[derive(Debug)]
struct LogMessageThrottle {
    interval: Duration,
    last: Mutex<Option<Time>>,
}

impl LogMessageThrottle {
    fn every(interval: Duration) -> Self {
        Self { interval, last: Mutex::default() }
    }

    /// Returns whether enough time has passed since the last message that was logged. If so, the caller logs another
    /// one.
    fn may_log(&self, now: Time) -> bool {
        let mut last = self.last.lock().unwrap_or_else(PoisonError::into_inner);
        let may = last.is_none_or(|last| now.since(last) >= self.interval);
        if may {
            *last = Some(now);
        }
        may
    }
}

/// Limits how often refusals are logged.
#[derive(Debug)]
struct RefusalLogThrottles {
    /// Limits log messages about hosts that belong to another incarnation of the cluster.
    old_hosts: LogMessageThrottle,
    others: LogMessageThrottle,
}

impl RefusalLogThrottles {
    fn new() -> Self {
        Self {
            old_hosts: LogMessageThrottle::every(OLD_HOSTS_LOG_INTERVAL),
            others: LogMessageThrottle::every(LOG_INTERVAL),
        }
    }

    fn of(&self, refusal: &Refusal) -> &LogMessageThrottle {
        if *refusal == Refusal::Incarnation { &self.old_hosts } else { &self.others }
    }
}

/// Logs a message at the given level if its limit allows that. Otherwise logs it at debug level.
macro_rules! log_limited {
    ($level:ident, $host:expr, $limit:expr, $($what:tt)+) => {
        if $limit.may_log($host.clock.now()) { crate::log::$level!($($what)+) } else { crate::log::debug!($($what)+) }
    };
}

/// The side of a host that its transport calls with incoming connections and messages. Any thread may use it.
pub(crate) struct HostInbound {
    pub(super) gate: AdmissionGate,
    pub(super) groups: Registry<GroupId, MemberAddress>,
    pub(super) joining_hosts: JoiningHosts,
    pub(super) forgotten_peers: ForgottenPeers,
    pub(super) conflicts: Arc<ClusterConflicts>,
    labels: KnownLabels,
    pub(super) executables: Arc<PeerExecutables>,
    group_table: Arc<GroupTable>,
    /// Limits log messages about other hosts that this one refuses.
    refusing: RefusalLogThrottles,
    /// Limits log messages about other hosts that refuse this one.
    refused: RefusalLogThrottles,
    losses: Mutex<LossReportThrottle>,
    /// The host's actor. `None` until it has started.
    host: Mutex<Option<Addr<HostActor>>>,
    pub(super) extension: Mutex<Weak<HostExtension>>,
    clock: Clock,
}

/// Minimum time between two reports that the same host cannot be reached. Each report goes to all groups. Without a
/// limit, every lost message of every group would cause one.
const REPORT_INTERVAL: Duration = Duration::from_millis(50);

/// Limits how often the groups learn that messages to a host are lost.
#[derive(Debug, Default)]
struct LossReportThrottle {
    /// For each host that could not be reached: when the groups were last told so, and whether messages to it were lost
    /// since then.
    reported: LiteMap<NodeId, (Time, bool)>,
}

/// When to tell the groups that messages to a host were lost.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum LossReportTiming {
    Now,
    /// Tell the groups at this later time, because they were told about an earlier loss of messages a moment ago. They
    /// need another report, because messages that they have sent since that one are lost, too.
    At(Time),
    /// Send no separate report: one about an earlier loss of messages is due soon, and covers this loss.
    WithEarlier,
}

impl LossReportThrottle {
    /// Records that messages to `peer` were lost.
    fn record_loss(&mut self, peer: NodeId, now: Time) -> LossReportTiming {
        match self.reported.get_mut(&peer) {
            Some((at, is_owed)) if now.since(*at) < REPORT_INTERVAL => {
                if std::mem::replace(is_owed, true) {
                    LossReportTiming::WithEarlier
                } else {
                    LossReportTiming::At(at.after(REPORT_INTERVAL))
                }
            }
            Some(_) | None => {
                self.reported.insert(peer, (now, false));
                LossReportTiming::Now
            }
        }
    }

    /// Returns whether messages to `peer` were lost since the last report to the groups. The caller then has to tell
    /// them.
    fn is_report_due(&mut self, peer: NodeId, now: Time) -> bool {
        let Some((at, is_owed)) = self.reported.get_mut(&peer).filter(|(_, is_owed)| *is_owed) else { return false };
        *at = now;
        *is_owed = false;
        true
    }
}

impl HostInbound {
    pub(super) fn new(
        gate: AdmissionGate,
        clock: Clock,
        labels: KnownLabels,
        executable: Option<u64>,
        group_table: Arc<GroupTable>,
        forgotten_peers: ForgottenPeers,
    ) -> Self {
        let refusing = RefusalLogThrottles::new();
        let refused = RefusalLogThrottles::new();
        let groups = Registry::default();
        let joining_hosts = JoiningHosts::default();
        let (losses, host, extension) = Default::default();
        let conflicts = Arc::new(ClusterConflicts::new(clock.clone()));
        Self {
            gate,
            groups,
            joining_hosts,
            forgotten_peers,
            conflicts,
            labels,
            executables: Arc::new(PeerExecutables::new(executable)),
            group_table,
            refusing,
            refused,
            losses,
            host,
            extension,
            clock,
        }
    }

    /// Sets the host's actor.
    pub(super) fn set_host(&self, host: Addr<HostActor>) {
        *self.host() = Some(host);
    }

    fn host(&self) -> MutexGuard<'_, Option<Addr<HostActor>>> {
        self.host.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn extension(&self) -> Option<Arc<HostExtension>> {
        self.extension.lock().unwrap_or_else(PoisonError::into_inner).upgrade()
    }

    /// Tells all groups that messages to `peer` are lost.
    pub(super) fn report_loss(&self, peer: NodeId) {
        self.groups.values().iter().for_each(|group| group.do_send(PeerUnreachable(peer)));
    }

    /// Tells all groups that messages to `peer` were lost again, unless a later report has already told them.
    pub(super) fn report_loss_again(&self, peer: NodeId) {
        if self.losses.lock().unwrap_or_else(PoisonError::into_inner).is_report_due(peer, self.clock.now()) {
            self.report_loss(peer);
        }
    }

    /// Returns whether a message may be processed. A host that joins takes entries of one incarnation of the cluster
    /// only.
    fn accepts(&self, envelope: &Envelope) -> bool {
        if !self.gate.must_check_senders() {
            return true;
        }
        let sender = match &envelope.body {
            Body::Raft(Message::AppendEntries(_) | Message::InstallSnapshot(_)) | Body::SnapshotChunk(_) => {
                SenderRole::Leader
            }
            Body::Raft(Message::PreVote(_) | Message::RequestVote(_)) => SenderRole::Candidate,
            _ => SenderRole::Any,
        };
        let (takes, orders) = self.gate.accepts_message_from(envelope.from, sender);
        self.execute_gate_actions(orders);
        takes
    }

    /// Returns the hosts that wait to be added to this group.
    pub(super) fn joining(&self, group: GroupId) -> Vec<JoiningNode> {
        self.joining_hosts.of(group, self.clock.now())
    }

    fn known_hosts(&self) -> Vec<NodeId> {
        let mut hosts = self.joining_hosts.reached();
        hosts.append(&mut self.gate.known_directories());
        hosts.into_keys().collect()
    }

    /// Handles a message that concerns this host, and none of its members.
    fn receive_at_host(&self, from: NodeId, group: GroupId, message: &Carried, credit: &FlowControlCredit) {
        let Some((directory, address)) = self.gate.admitted_host(from) else {
            // The sender has left all groups since it connected, so it has to connect again and name its address.
            return self.send_to_host(ForgetJoiner(from));
        };
        if *message == Carried::Ping {
            self.send_to_host(SendToHost { to: from, group: None, message: Carried::Pong });
        } else if *message == Carried::Pong {
            self.joining_hosts.record_pong(from, credit.sender_disk.unwrap_or(directory), directory);
        } else if credit.sender_disk.is_some_and(|disk| disk != directory) {
            crate::log::debug!(%from, "dropped a message of a process that another one has displaced");
        } else if let Carried::Purge(message) = message {
            self.send_to_host(PurgeEvent::Received(from, (**message).clone()));
        } else {
            if let Some(meet) = self.joining_hosts.record_waiting(from, directory, &address, group, self.clock.now()) {
                self.send_to_host(meet);
            }
            // A host is added only while it counts as reached. But its answer may have been lost on a connection that stays open, or
            // its old process may have answered last, on the other connection.
            if self.joining_hosts.doubt_member(from, directory, self.clock.now()) {
                self.send_to_host(SendToHost { to: from, group: None, message: Carried::Ping });
            }
        }
    }

    /// Returns the descriptions of all hosts that this one has met, and its own.
    pub(super) fn descriptions(&self) -> BTreeMap<NodeId, crate::handle::HostDescription> {
        self.labels.all(self.gate.hello().node)
    }

    /// Sends a message to the host's actor, if that has started.
    pub(super) fn send_to_host<M>(&self, message: M)
    where
        M: actix::Message<Result = ()> + Send + 'static,
        HostActor: Handler<M>,
    {
        if let Some(host) = &*self.host() {
            host.do_send(message);
        }
    }

    /// Carries out the orders of the gate.
    fn execute_gate_actions(&self, GateActions { update_groups, disconnect, stop_for }: GateActions) {
        if let Some(member) = stop_for {
            self.send_to_host(Shutdown { reason: StopReason::SecondFounding { member } });
        }
        if update_groups {
            self.update_groups();
        }
        if !disconnect.is_empty() {
            self.send_to_host(Disconnect(disconnect));
        }
    }

    /// Calls [`update_group`](Self::update_group) for all groups that run.
    pub(super) fn update_groups(&self) {
        self.groups.entries().iter().for_each(|(group, node)| self.update_group(*group, node));
    }

    /// Tells a group which hosts this one has met, with which data directories, and whether it may vote.
    pub(super) fn update_group(&self, group: GroupId, node: &MemberAddress) {
        // A member must know that its disk replaces another before it introduces itself to the host that has said so.
        let peers: Vec<_> =
            self.gate.known_directories().into_keys().filter_map(|peer| self.gate.peer_info(group, peer)).collect();
        node.do_send(self.gate.voting_permission(group));
        peers.into_iter().for_each(|peer| node.do_send(peer));
    }

    /// Decides whether another host may connect.
    fn check_admission(&self, hello: &Hello, credentials: &MembershipClaims) -> Result<(), Refusal> {
        let (verdict, orders) =
            self.gate.admit(hello, credentials, self.joining_hosts.connected_directory_of(hello.node));
        self.conflicts.record_verdict(hello, credentials, &verdict, || (self.gate.hello(), self.gate.credentials()));
        if verdict.is_ok() {
            if credentials.executable.is_none() && !self.executables.has_connected(hello.node) {
                crate::log::warn!(node = %self.gate.hello().node, from = %hello.node,
                    "another node names no executable. Either it cannot read that file, or it runs raft-actor 0.1.4 or earlier. In \
                     the latter case, leaders may change again and again until you have upgraded it");
            }
            self.executables.record(hello.node, credentials.executable, || self.gate.others());
            self.labels.record(hello.node, credentials, || self.gate.others());
            if !orders.update_groups {
                for (group, node) in self.groups.entries() {
                    self.gate.peer_info(group, hello.node).into_iter().for_each(|peer| node.do_send(peer));
                }
            }
            if let Some(meet) = self.joining_hosts.record_admitted(hello, credentials, self.clock.now()) {
                self.send_to_host(meet);
            }
        }
        if let Err(Refusal::Wiped { .. }) = &verdict {
            self.joining_hosts.record_refused(hello, credentials, self.clock.now());
            if self.executables.has_connected(hello.node)
                && self.joining_hosts.doubt_member(hello.node, hello.directory, self.clock.now())
            {
                self.send_to_host(SendToHost { to: hello.node, group: None, message: Carried::Ping });
            }
        }
        if let Err(refusal) = &verdict {
            log_limited!(warn, self, self.refusing.of(refusal),
                node = %self.gate.hello().node, from = %hello.node, remedy = refusal.remedy().map(Remedy::logged),
                "this node refuses another one: {refusal}");
        }
        self.execute_gate_actions(orders);
        verdict
    }
}

impl JoiningHost for HostInbound {
    fn hosts_to_ask(&self, group: GroupId) -> Option<Vec<NodeId>> {
        let is_waiting = self.gate.waits_for(group);
        self.update_forgotten_peers(group, is_waiting);
        is_waiting.then(|| self.known_hosts())
    }

    fn hosts_to_search(&self) -> Option<Vec<NodeId>> {
        if self.gate.has_founded_cluster() {
            return Some(Vec::new());
        }
        self.gate.is_in_cluster().then(|| self.known_hosts())
    }

    fn record_join(&self, group: GroupId) {
        self.gate.record_group_join(group);
    }
}

impl Inbound for HostInbound {
    fn credentials(&self) -> MembershipClaims {
        self.labels.add_to(MembershipClaims { executable: self.executables.own(), ..self.gate.credentials() })
    }

    fn admit_with(&self, hello: &Hello, credentials: &MembershipClaims) -> Result<(), Refusal> {
        self.check_admission(hello, credentials)
    }

    fn confirmed(&self, by: &Hello) {
        self.joining_hosts.record_connected(by);
        self.conflicts.record_admitted_by(by.node);
        self.execute_gate_actions(self.gate.on_admitted_by(by));
    }

    fn still_refused(&self, by: NodeId, refusal: &Refusal) {
        self.conflicts.record_refused_by(by, refusal);
    }

    fn refused(&self, by: NodeId, refusal: Refusal) {
        if matches!(refusal, Refusal::Wiped { .. }) {
            self.execute_gate_actions(self.gate.on_refused_as_wiped(by));
        }
        self.conflicts.record_refused_by(by, &refusal);
        log_limited!(error, self, self.refused.of(&refusal),
            node = %self.gate.hello().node, %by, remedy = refusal.remedy().map(Remedy::logged),
            "another node refuses this one: {refusal}");
    }

    fn deliver(&self, envelope: Envelope, credit: FlowControlCredit) {
        if !self.accepts(&envelope) {
            crate::log::debug!(from = %envelope.from, "dropped a message of another incarnation of the cluster");
            return;
        }
        if let Body::Pulse(pulse) = envelope.body {
            return self.send_to_host(PulseReceived { from: envelope.from, pulse });
        }
        let group = envelope.group;
        let from = envelope.from;
        if released_forms::has_client_bit(group)
            && let Some(extension) = self.extension()
        {
            return extension.receive_released_form(from, group, envelope.body, credit);
        }
        let Some(message) = PeerMessage::decode(envelope.body) else {
            return crate::log::debug!(%group, %from, "dropped a message that is malformed or unknown");
        };
        if let PeerMessage::Carried(message @ (Carried::ClientRequest(_) | Carried::ClientReply(_))) = message {
            return self.extension().map_or((), |extension| extension.receive(from, group, message, credit));
        }
        if let PeerMessage::Carried(
            message @ (Carried::WaitsToBeAdded | Carried::Ping | Carried::Pong | Carried::Purge(_)),
        ) = &message
        {
            return self.receive_at_host(from, group, message, &credit);
        }
        if let PeerMessage::Carried(Carried::Introduction { introduction, .. }) = &message
            && introduction.searches_group()
            && self.group_table.lacks(group)
        {
            return self.send_to_host(SendToHost { to: from, group: Some(group), message: Carried::NoSuchGroup });
        }
        if self.groups.with(&group, |member| member.do_send(PeerMessageReceived { from, message, credit })).is_none() {
            crate::log::debug!(%group, %from, "message for an unknown group");
        }
    }

    fn unreachable(&self, peer: NodeId) {
        self.joining_hosts.record_disconnected(peer);
        self.extension().inspect(|extension| extension.listener.on_loss(peer));
        if self.groups.len() <= 1 {
            return self.report_loss(peer);
        }
        let tell = self.losses.lock().unwrap_or_else(PoisonError::into_inner).record_loss(peer, self.clock.now());
        match tell {
            LossReportTiming::Now => self.report_loss(peer),
            LossReportTiming::At(at) => self.send_to_host(ReportLossAt { peer, at }),
            LossReportTiming::WithEarlier => {}
        }
    }

    fn has_moved(&self, peer: NodeId, address: &str, left: &[String]) {
        let moved = PeerMoved(MovedServer { id: peer, address: address.to_owned(), left: left.to_vec() });
        self.groups.values().iter().for_each(|group| group.do_send(moved.clone()));
    }

    fn hung_up(&self, peer: NodeId) {
        self.extension().inspect(|extension| extension.listener.on_exit(peer));
        if self.joining_hosts.on_peer_exit(peer) {
            self.send_to_host(ForgetJoiner(peer));
        }
        self.groups.values().iter().for_each(|group| group.do_send(PeerExited(peer)));
    }

    fn asked(&self, request: ClientRequest, credit: FlowControlCredit) {
        match self.groups.get(&request.group) {
            Some(node) => node.do_send(RemoteClientRequest { request, credit }),
            // The group may be starting or stopping here, so the client should try another host.
            None => {
                self.group_table.explain_absence(&request);
                request.refuse(ForwardError::ShuttingDown);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn log_throttle_allows_one_line_per_interval() {
        let limit = LogMessageThrottle::every(LOG_INTERVAL);
        let start = Time::from_millis(1);
        let lines = (0..10_000).filter(|ms| limit.may_log(start.after(Duration::from_millis(*ms)))).count();
        assert_eq!(lines, 2);
    }

    /// Messages that were sent between the two losses are lost, too. Without another report, their senders would wait
    /// for replies.
    #[test]
    fn second_message_loss_is_reported_after_a_delay() {
        let mut losses = LossReportThrottle::default();
        let peer = NodeId::new(2);
        let at = Time::from_millis;
        assert_eq!(losses.record_loss(peer, at(1000)), LossReportTiming::Now);
        assert_eq!(losses.record_loss(peer, at(1030)), LossReportTiming::At(at(1050)));
        assert_eq!(losses.record_loss(peer, at(1040)), LossReportTiming::WithEarlier);
        assert_eq!(losses.record_loss(NodeId::new(3), at(1040)), LossReportTiming::Now, "another peer");
        assert!(losses.is_report_due(peer, at(1050)) && !losses.is_report_due(peer, at(1050)), "once");
        assert_eq!(losses.record_loss(peer, at(1060)), LossReportTiming::At(at(1100)));
        assert_eq!(losses.record_loss(peer, at(1101)), LossReportTiming::Now);
        assert!(!losses.is_report_due(peer, at(1102)), "the groups learned that together with the last loss");
    }
}
