//! Exchanges signs of life with other hosts on behalf of quiescent groups, and tells the groups which hosts are silent.
//!
//! [`LifeSigns`](super::life_signs::LifeSigns) contains the rules.

use actix::prelude::*;
use raft_actor_core::{GroupId, NodeId, Time};

use super::actor::HostActor;
use super::life_signs::Lost;
use crate::envelope::{Body, Envelope, Pulse};
use crate::node::{HostSilent, Wake};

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
pub(super) struct LostAgain {
    pub(super) peer: NodeId,
    pub(super) at: Time,
}

/// The group id in the envelope of a host's sign of life. It names no group, because that message concerns all of them.
const NO_GROUP: GroupId = GroupId::new(0);

impl HostActor {
    /// If a sign of life is due, sends it to the other hosts, and tells the groups which hosts are silent.
    pub(super) fn keep_pulse(&mut self) {
        let now = self.resources.clock.now();
        if let Some((pulse, peers, silent)) = self.life_signs.beat(now)
            && let Some(outbound) = &self.outbound
        {
            for to in peers {
                let body = Body::Pulse(pulse.clone());
                outbound.send(Envelope { from: self.resources.node, to, group: NO_GROUP, body });
            }
            for host in silent {
                self.tell_all(HostSilent(host));
            }
        }
        self.alarm.set(self.life_signs.next_deadline());
    }

    /// Updates which hosts get signs of life from this one, after the members of a group may have changed.
    pub(super) fn follow_hosts(&mut self) {
        self.life_signs.follow(&self.inbound.gate.others(), self.resources.clock.now());
    }

    fn tell_all(&self, silent: HostSilent) {
        for member in self.groups.values() {
            member.node.do_send(silent);
        }
    }
}

impl Handler<Wake> for HostActor {
    type Result = ();

    fn handle(&mut self, _: Wake, _: &mut Context<Self>) {
        self.keep_pulse();
    }
}

impl Handler<LostAgain> for HostActor {
    type Result = ();

    fn handle(&mut self, LostAgain { peer, at }: LostAgain, ctx: &mut Context<Self>) {
        let clock = self.resources.clock.clone();
        let is_time = async move { clock.sleep_until(at).await };
        ctx.spawn(is_time.into_actor(self).map(move |(), host, _| host.inbound.tell_lost_again(peer)));
    }
}

impl Handler<PulseReceived> for HostActor {
    type Result = ();

    fn handle(&mut self, PulseReceived { from, pulse }: PulseReceived, _: &mut Context<Self>) {
        match self.life_signs.heard(from, &pulse, self.resources.clock.now()) {
            Lost::Nothing => {}
            Lost::These(groups) => {
                for member in groups.iter().filter_map(|group| self.groups.get(group)) {
                    member.node.do_send(HostSilent(from));
                }
            }
            Lost::All => self.tell_all(HostSilent(from)),
        }
    }
}
