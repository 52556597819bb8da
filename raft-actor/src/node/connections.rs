//! Handles what the host reports about its connections to the hosts of other members.

use actix::prelude::*;
use raft_actor_core::Input;

use super::{HostSilent, PeerHungUp, PeerMet, PeerMoved, RaftNode};
use crate::replication::PeerUnreachable;

impl Handler<PeerUnreachable> for RaftNode {
    type Result = ();

    fn handle(&mut self, PeerUnreachable(peer): PeerUnreachable, ctx: &mut Context<Self>) {
        self.versions.forget(peer);
        self.upkeep.lost(peer);
        self.step(Input::Unreachable(peer), ctx);
        self.peer_unreachable(peer);
        self.run_timers(ctx);
    }
}

impl Handler<PeerHungUp> for RaftNode {
    type Result = ();

    fn handle(&mut self, PeerHungUp(peer): PeerHungUp, ctx: &mut Context<Self>) {
        self.versions.forget(peer);
        self.upkeep.lost(peer);
        self.step(Input::HungUp(peer), ctx);
        self.peer_unreachable(peer);
        self.run_timers(ctx);
    }
}

impl Handler<HostSilent> for RaftNode {
    type Result = ();

    fn handle(&mut self, HostSilent(host): HostSilent, ctx: &mut Context<Self>) {
        // Only quiescent members have to act on a silent host. Others can ignore this message, because it comes again
        // as long as that host is silent.
        if self.raft.rests() {
            self.step(Input::HostSilent(host), ctx);
            self.run_timers(ctx);
        }
    }
}

impl Handler<PeerMet> for RaftNode {
    type Result = ();

    fn handle(&mut self, PeerMet { peer, directory, bound }: PeerMet, ctx: &mut Context<Self>) {
        self.raft.bind(peer, bound);
        self.versions.forget(peer);
        self.log_time.met(peer);
        self.step(Input::Met { peer, directory }, ctx);
        self.run_timers(ctx);
    }
}

impl Handler<PeerMoved> for RaftNode {
    type Result = ();

    fn handle(&mut self, PeerMoved(server): PeerMoved, ctx: &mut Context<Self>) {
        self.upkeep.moved(server);
        self.run_timers(ctx);
    }
}
