//! Handles what the host reports about the hosts of other members, and about its own right to vote.

use actix::prelude::*;
use raft_actor_core::{Input, NodeId};

use super::parts::Part;
use super::requests::forwarding;
use super::{HostSilent, PeerExited, PeerIntroduced, PeerMoved, RaftNode, VotingPermission};
use crate::replication::PeerUnreachable;

fn handle_peer_lost(node: &mut RaftNode, peer: NodeId, input: Input, ctx: &mut Context<RaftNode>) {
    node.parts.on_peer_lost(peer);
    node.step(input, ctx);
    forwarding::peer_unreachable(node, peer);
    node.run_timers(ctx);
}

impl Handler<PeerUnreachable> for RaftNode {
    type Result = ();

    fn handle(&mut self, PeerUnreachable(peer): PeerUnreachable, ctx: &mut Context<Self>) {
        handle_peer_lost(self, peer, Input::Unreachable(peer), ctx);
    }
}

impl Handler<PeerExited> for RaftNode {
    type Result = ();

    fn handle(&mut self, PeerExited(peer): PeerExited, ctx: &mut Context<Self>) {
        handle_peer_lost(self, peer, Input::HungUp(peer), ctx);
    }
}

impl Handler<HostSilent> for RaftNode {
    type Result = ();

    fn handle(&mut self, HostSilent(host): HostSilent, ctx: &mut Context<Self>) {
        // Only quiescent members have to act on a silent host. Others can ignore this message, because it comes again
        // as long as that host is silent.
        if self.raft.is_quiescent() {
            self.step(Input::HostSilent(host), ctx);
            self.run_timers(ctx);
        }
    }
}

impl Handler<PeerIntroduced> for RaftNode {
    type Result = ();

    fn handle(&mut self, PeerIntroduced { peer, directory, bound }: PeerIntroduced, ctx: &mut Context<Self>) {
        self.raft.bind(peer, bound);
        self.parts.on_peer_connected(peer);
        self.step(Input::Met { peer, directory }, ctx);
        self.run_timers(ctx);
    }
}

impl Handler<PeerMoved> for RaftNode {
    type Result = ();

    fn handle(&mut self, PeerMoved(server): PeerMoved, ctx: &mut Context<Self>) {
        self.parts.autopilot.peer_moved(server);
        self.run_timers(ctx);
    }
}

impl Handler<VotingPermission> for RaftNode {
    type Result = ();

    fn handle(&mut self, VotingPermission { is_granted, has_joined }: VotingPermission, ctx: &mut Context<Self>) {
        self.raft.set_joined(has_joined);
        if is_granted {
            self.step(Input::SuffrageGranted, ctx);
        }
        self.run_timers(ctx);
    }
}
