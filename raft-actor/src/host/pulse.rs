//! Exchanges signs of life with other hosts on behalf of quiescent groups, and tells the groups which hosts are silent.
//!
//! [`Liveness`](super::liveness::Liveness) contains the rules.

use std::collections::BTreeSet;
use std::pin::Pin;
use std::task::{self, Poll};

use actix::prelude::*;
use raft_actor_core::{GroupId, NodeId, Time};

use super::actor::HostActor;
use super::liveness::PossiblyStoppedGroups;
use crate::envelope::{Body, Envelope, Pulse};
use crate::node::HostSilent;

/// A sign of life from another host.
#[derive(Debug, Message)]
#[rtype(result = "()")]
pub(super) struct PulseReceived {
    pub(super) from: NodeId,
    pub(super) pulse: Pulse,
}

/// Asks the host to tell all groups, at the time `at`, that messages to `peer` were lost again. Not at once, because
/// the groups were told about an earlier loss a moment ago.
#[derive(Debug, Message)]
#[rtype(result = "()")]
pub(super) struct ReportLossAt {
    pub(super) peer: NodeId,
    pub(super) at: Time,
}

/// The group id in the envelope of a host's sign of life. It names no group, because that message concerns all of them.
pub(super) const NO_GROUP: GroupId = GroupId::new(0);

impl HostActor {
    /// If a sign of life is due, sends it to the other hosts, and tells the groups which hosts are silent.
    pub(super) fn send_pulse_if_due(&mut self) {
        let now = self.resources.clock.now();
        if let Some((pulse, peers, silent)) = self.liveness.pulse_if_due(now)
            && let Some(outbound) = &self.outbound
        {
            for to in peers {
                let body = Body::Pulse(pulse.clone());
                outbound.send_urgent(Envelope { from: self.resources.node, to, group: NO_GROUP, body });
            }
            for host in silent {
                self.send_to_groups(HostSilent(host));
            }
        }
    }

    /// Updates which hosts get signs of life from this one, after the members of a group may have changed.
    ///
    /// Only the present peers and the hosts in `added` are checked. A search of all groups for each new group would take quadratic time.
    pub(super) fn update_pulse_peers(&mut self, added: &BTreeSet<NodeId>) {
        let gate = &self.inbound.gate;
        let present = self.liveness.peers();
        let peers = if present.is_empty() { gate.others() } else { gate.others_among(present.union(added).copied()) };
        self.liveness.set_peers(&peers, self.resources.clock.now());
    }

    fn send_to_groups(&self, silent: HostSilent) {
        for member in self.groups.values() {
            member.node.do_send(silent);
        }
    }
}

/// Sends the signs of life when they are due. actix polls it after each batch of messages, which may move that time.
pub(super) struct Pulses;

impl ActorFuture<HostActor> for Pulses {
    type Output = ();

    fn poll(
        self: Pin<&mut Self>,
        host: &mut HostActor,
        _: &mut Context<HostActor>,
        task: &mut task::Context<'_>,
    ) -> Poll<()> {
        host.send_pulse_if_due();
        if host.pulse_timer.poll_until(host.liveness.next_deadline(), host.resources.clock.now(), task).is_ready() {
            task.waker().wake_by_ref();
        }
        Poll::Pending
    }
}

impl Handler<ReportLossAt> for HostActor {
    type Result = ();

    fn handle(&mut self, ReportLossAt { peer, at }: ReportLossAt, ctx: &mut Context<Self>) {
        let clock = self.resources.clock.clone();
        let is_time = async move { clock.sleep_until(at).await };
        ctx.spawn(is_time.into_actor(self).map(move |(), host, _| host.inbound.report_loss_again(peer)));
    }
}

impl Handler<PulseReceived> for HostActor {
    type Result = ();

    fn handle(&mut self, PulseReceived { from, pulse }: PulseReceived, _: &mut Context<Self>) {
        match self.liveness.on_pulse(from, &pulse, self.resources.clock.now()) {
            PossiblyStoppedGroups::Nothing => {}
            PossiblyStoppedGroups::These(groups) => {
                for member in groups.iter().filter_map(|group| self.groups.get(group)) {
                    member.node.do_send(HostSilent(from));
                }
            }
            PossiblyStoppedGroups::All => self.send_to_groups(HostSilent(from)),
        }
    }
}
