//! Receives messages for a host, and passes them to its groups.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use actix::{Addr, Handler};
use litemap::LiteMap;
use raft_actor_core::{GroupId, Message, MovedServer, NodeId, Time};

use super::actor::{Disconnect, HostActor, Shutdown};
use super::conflicts::Conflicts;
use super::gate::{Gate, Orders, Sender};
use super::labels::{KnownLabels, Labels};
use super::newcomers::{ForgetNewcomer, Newcomers};
use super::pulse::{LostAgain, PulseReceived};
use crate::clock::Clock;
use crate::envelope::{Body, Envelope, ForwardError};
use crate::handle::{JoiningNode, StopReason};
use crate::node::{PeerExited, PeerMoved, RaftNode, Received, RemoteClientRequest};
use crate::registry::Registry;
use crate::replication::PeerUnreachable;
use crate::transport::{ClientRequest, Credentials, Credit, Hello, Inbound, Refusal};

/// Minimum time between two log messages of the same kind that unidentified connections can cause.
const LOG_INTERVAL: Duration = Duration::from_secs(5);
/// Minimum time between two log messages about hosts of an earlier incarnation of the cluster. They try to connect for
/// as long as they run.
const OLD_HOSTS_LOG_INTERVAL: Duration = Duration::from_secs(60);

/// Limits how often a message is logged, so that a flood of connections causes no flood of log messages.
#[derive(Debug)]
struct LogLimit {
    interval: Duration,
    last: Mutex<Option<Time>>,
}

impl LogLimit {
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
struct LogLimits {
    /// Limits log messages about hosts that belong to another incarnation of the cluster.
    old_hosts: LogLimit,
    others: LogLimit,
}

impl LogLimits {
    fn new() -> Self {
        Self { old_hosts: LogLimit::every(OLD_HOSTS_LOG_INTERVAL), others: LogLimit::every(LOG_INTERVAL) }
    }

    fn of(&self, refusal: &Refusal) -> &LogLimit {
        if *refusal == Refusal::Incarnation { &self.old_hosts } else { &self.others }
    }
}

/// Logs a message at the given level if its limit allows that. Otherwise logs it at debug level.
macro_rules! log_limited {
    ($level:ident, $host:expr, $limit:expr, $($what:tt)+) => {
        if $limit.may_log($host.clock.now()) { tracing::$level!($($what)+) } else { tracing::debug!($($what)+) }
    };
}

/// The side of a host that its transport calls with incoming connections and messages. Any thread may use it.
pub(crate) struct HostInbound {
    pub(super) gate: Gate,
    pub(super) groups: Registry<GroupId, Addr<RaftNode>>,
    pub(super) newcomers: Newcomers,
    pub(super) conflicts: Arc<Conflicts>,
    labels: KnownLabels,
    /// Limits log messages about other hosts that this one refuses.
    refusing: LogLimits,
    /// Limits log messages about other hosts that refuse this one.
    refused: LogLimits,
    losses: Mutex<Losses>,
    /// The host's actor. `None` until it has started.
    host: Mutex<Option<Addr<HostActor>>>,
    clock: Clock,
}

/// Minimum time between two reports that the same host cannot be reached. Each report goes to all groups. Without a
/// limit, every lost message of every group would cause one.
const TELL_INTERVAL: Duration = Duration::from_millis(50);

/// Limits how often the groups learn that messages to a host are lost.
#[derive(Debug, Default)]
struct Losses {
    /// For each host that could not be reached: when the groups were last told so, and whether messages to it were lost
    /// since then.
    told: LiteMap<NodeId, (Time, bool)>,
}

/// When to tell the groups that messages to a host were lost.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Tell {
    Now,
    /// Tell the groups at this later time, because they were told about an earlier loss of messages a moment ago. They
    /// need another report, because messages that they have sent since that one are lost, too.
    At(Time),
    /// Send no separate report: one about an earlier loss of messages is due soon, and covers this loss.
    WithEarlier,
}

impl Losses {
    /// Records that messages to `peer` were lost.
    fn lost(&mut self, peer: NodeId, now: Time) -> Tell {
        match self.told.get_mut(&peer) {
            Some((at, is_owed)) if now.since(*at) < TELL_INTERVAL => {
                if std::mem::replace(is_owed, true) {
                    Tell::WithEarlier
                } else {
                    Tell::At(at.after(TELL_INTERVAL))
                }
            }
            Some(_) | None => {
                self.told.insert(peer, (now, false));
                Tell::Now
            }
        }
    }

    /// Returns whether messages to `peer` were lost since the last report to the groups. The caller then has to tell
    /// them.
    fn is_owed(&mut self, peer: NodeId, now: Time) -> bool {
        let Some((at, is_owed)) = self.told.get_mut(&peer).filter(|(_, is_owed)| *is_owed) else { return false };
        (*at, *is_owed) = (now, false);
        true
    }
}

impl HostInbound {
    pub(super) fn new(gate: Gate, clock: Clock, labels: Labels) -> Self {
        let (refusing, refused) = (LogLimits::new(), LogLimits::new());
        let (groups, newcomers, labels) = (Registry::default(), Newcomers::default(), KnownLabels::new(labels));
        let (losses, host) = (Mutex::default(), Mutex::default());
        let conflicts = Arc::new(Conflicts::new(clock.clone()));
        Self { gate, groups, newcomers, conflicts, labels, refusing, refused, losses, host, clock }
    }

    /// Sets the host's actor.
    pub(super) fn belongs_to(&self, host: Addr<HostActor>) {
        *self.host() = Some(host);
    }

    fn host(&self) -> MutexGuard<'_, Option<Addr<HostActor>>> {
        self.host.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Tells all groups that messages to `peer` are lost.
    pub(super) fn tell_lost(&self, peer: NodeId) {
        self.groups.values().iter().for_each(|group| group.do_send(PeerUnreachable(peer)));
    }

    /// Tells all groups that messages to `peer` were lost again, unless a later report has already told them.
    pub(super) fn tell_lost_again(&self, peer: NodeId) {
        if self.losses.lock().unwrap_or_else(PoisonError::into_inner).is_owed(peer, self.clock.now()) {
            self.tell_lost(peer);
        }
    }

    /// Returns whether a message may be processed. A host that joins takes entries of one incarnation of the cluster
    /// only.
    fn takes(&self, envelope: &Envelope) -> bool {
        if !self.gate.is_undecided() {
            return true;
        }
        let sender = match &envelope.body {
            Body::Raft(Message::AppendEntries(_) | Message::InstallSnapshot(_)) | Body::SnapshotChunk(_) => {
                Sender::Leader
            }
            Body::Raft(Message::PreVote(_) | Message::RequestVote(_)) => Sender::Candidate,
            _ => Sender::Any,
        };
        let (takes, orders) = self.gate.takes_from(envelope.from, sender);
        self.carry_out(orders);
        takes
    }

    /// Returns the hosts that wait to be added to this group.
    pub(super) fn joining(&self, group: GroupId) -> Vec<JoiningNode> {
        let mut joining = self.newcomers.of(group, self.clock.now());
        joining.extend(self.gate.replaced_in(group));
        joining
    }

    /// Returns the labels of all hosts that this one has met, and its own.
    pub(super) fn labels(&self) -> BTreeMap<NodeId, Labels> {
        self.labels.all(self.gate.hello().node)
    }

    /// Sends a message to the host's actor, if that has started.
    fn tell_host<M>(&self, message: M)
    where
        M: actix::Message<Result = ()> + Send + 'static,
        HostActor: Handler<M>,
    {
        if let Some(host) = &*self.host() {
            host.do_send(message);
        }
    }

    /// Carries out the orders of the gate.
    fn carry_out(&self, Orders { tell_groups, disconnect, stop_for }: Orders) {
        if let Some(member) = stop_for {
            self.tell_host(Shutdown { reason: StopReason::SecondFounding { member } });
        }
        if tell_groups {
            self.tell_groups();
        }
        if !disconnect.is_empty() {
            self.tell_host(Disconnect(disconnect));
        }
    }

    /// Calls [`tell_group`](Self::tell_group) for all groups that run.
    pub(super) fn tell_groups(&self) {
        self.groups.entries().iter().for_each(|(group, node)| self.tell_group(*group, node));
    }

    /// Tells a group which hosts this one has met, with which data directories, and whether it may vote.
    pub(super) fn tell_group(&self, group: GroupId, node: &Addr<RaftNode>) {
        for (peer, directory) in self.gate.met() {
            node.do_send(self.gate.meeting(group, peer, directory));
        }
        node.do_send(self.gate.suffrage(group));
    }

    /// Decides whether another host may connect. `presented` is `None` if the transport carries no credentials.
    fn judge(&self, hello: &Hello, presented: Option<&Credentials>) -> Result<(), Refusal> {
        let (verdict, orders) = self.gate.admit(hello, presented, self.newcomers.answers(hello.node));
        let none = Credentials::default();
        let credentials = presented.unwrap_or(&none);
        self.conflicts.judged(hello, credentials, &verdict, || (self.gate.hello(), self.gate.credentials()));
        if verdict.is_ok() {
            self.labels.learn(hello.node, &credentials.labels, || self.gate.others());
            for (group, node) in self.groups.entries() {
                node.do_send(self.gate.meeting(group, hello.node, hello.directory));
            }
            if let Some(meet) = self.newcomers.admitted(hello, credentials.joining.clone()) {
                self.tell_host(meet);
            }
        }
        if let Err(Refusal::Wiped { .. }) = &verdict {
            self.newcomers.refused(hello, credentials.joining.clone(), self.clock.now());
        }
        if let Err(refusal) = &verdict {
            log_limited!(warn, self, self.refusing.of(refusal), node = %self.gate.hello().node, from = %hello.node, "this node refuses another one: {refusal}");
        }
        self.carry_out(orders);
        verdict
    }
}

impl Inbound for HostInbound {
    fn admit(&self, hello: &Hello) -> Result<(), Refusal> {
        self.judge(hello, None)
    }

    fn credentials(&self) -> Credentials {
        Credentials { labels: self.labels.own().clone(), ..self.gate.credentials() }
    }

    fn admit_with(&self, hello: &Hello, credentials: &Credentials) -> Result<(), Refusal> {
        self.judge(hello, Some(credentials))
    }

    fn confirmed(&self, by: &Hello) {
        self.newcomers.reached(by);
        self.conflicts.admitted_by(by.node);
        self.carry_out(self.gate.confirmed(by));
    }

    fn still_refused(&self, by: NodeId, refusal: &Refusal) {
        self.conflicts.refused_by(by, refusal);
    }

    fn refused(&self, by: NodeId, refusal: Refusal) {
        if matches!(refusal, Refusal::Wiped { .. }) {
            self.carry_out(self.gate.refused_as_wiped(by));
        }
        self.conflicts.refused_by(by, &refusal);
        log_limited!(error, self, self.refused.of(&refusal), node = %self.gate.hello().node, %by, "another node refuses this one: {refusal}");
    }

    fn deliver(&self, envelope: Envelope, credit: Credit) {
        if !self.takes(&envelope) {
            tracing::debug!(from = %envelope.from, "dropped a message of another incarnation of the cluster");
            return;
        }
        if let Body::Pulse(pulse) = envelope.body {
            return self.tell_host(PulseReceived { from: envelope.from, pulse });
        }
        let (group, from) = (envelope.group, envelope.from);
        if self.groups.with(&group, |node| node.do_send(Received { envelope, credit })).is_none() {
            tracing::debug!(%group, %from, "message for an unknown group");
        }
    }

    fn unreachable(&self, peer: NodeId) {
        self.newcomers.lost(peer);
        if self.groups.len() <= 1 {
            return self.tell_lost(peer);
        }
        let tell = self.losses.lock().unwrap_or_else(PoisonError::into_inner).lost(peer, self.clock.now());
        match tell {
            Tell::Now => self.tell_lost(peer),
            Tell::At(at) => self.tell_host(LostAgain { peer, at }),
            Tell::WithEarlier => {}
        }
    }

    fn has_moved(&self, peer: NodeId, address: &str, left: &[String]) {
        let moved = PeerMoved(MovedServer { id: peer, address: address.to_owned(), left: left.to_vec() });
        self.groups.values().iter().for_each(|group| group.do_send(moved.clone()));
    }

    fn hung_up(&self, peer: NodeId) {
        if self.newcomers.gone(peer) {
            self.tell_host(ForgetNewcomer(peer));
        }
        self.groups.values().iter().for_each(|group| group.do_send(PeerExited(peer)));
    }

    fn asked(&self, request: ClientRequest, credit: Credit) {
        match self.groups.get(&request.group) {
            Some(node) => node.do_send(RemoteClientRequest { request, credit }),
            // The group may be starting or stopping here, so the client should try another host.
            None => request.refuse(ForwardError::ShuttingDown),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn flood_of_unknown_senders_is_logged_rarely() {
        let limit = LogLimit::every(LOG_INTERVAL);
        let start = Time::from_millis(1);
        let lines = (0..10_000).filter(|ms| limit.may_log(start.after(Duration::from_millis(*ms)))).count();
        assert_eq!(lines, 2);
    }

    /// Messages that were sent between the two losses are lost, too. Without another report, their senders would wait
    /// for replies.
    #[test]
    fn second_message_loss_is_reported_after_a_delay() {
        let (mut losses, peer, at) = (Losses::default(), NodeId::new(2), Time::from_millis);
        assert_eq!(losses.lost(peer, at(1000)), Tell::Now);
        assert_eq!(losses.lost(peer, at(1030)), Tell::At(at(1050)));
        assert_eq!(losses.lost(peer, at(1040)), Tell::WithEarlier);
        assert_eq!(losses.lost(NodeId::new(3), at(1040)), Tell::Now, "another peer");
        assert!(losses.is_owed(peer, at(1050)) && !losses.is_owed(peer, at(1050)), "once");
        assert_eq!(losses.lost(peer, at(1060)), Tell::At(at(1100)));
        assert_eq!(losses.lost(peer, at(1101)), Tell::Now);
        assert!(!losses.is_owed(peer, at(1102)), "the groups learned that together with the last loss");
    }
}
