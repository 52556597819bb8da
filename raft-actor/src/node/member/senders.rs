//! Tells the core from which disk and which founding the messages of a peer come.

use raft_actor_core::{DirectoryId, IdentityInput, Input, Introduction, NodeId, SenderObjection};

use super::Member;
use crate::node::membership::introductions;
use crate::node::{PeerIntroduced, PeerMessageReceived, Turn};
use crate::transport::FlowControlCredit;

impl Member {
    pub(super) fn on_peer_connected(&mut self, connected: PeerIntroduced, turn: &mut Turn) {
        let PeerIntroduced { peer, directory, bound } = connected;
        // The peer may have restarted, even with another build.
        self.parts.builds().on_peer_connected(peer);
        self.versions.forget_peer(peer);
        self.parts.introductions().on_peer_connected(peer);
        let cx = context!(self, turn);
        self.parts.new_members().on_disk(cx, peer, directory);
        self.log_time.on_peer_connected(peer);
        self.precedence.repeat_soon();
        if let Some(directory) = bound {
            cx.input(Input::Identity(IdentityInput::DiskBound { peer, directory }));
        }
        cx.input(Input::Identity(IdentityInput::Met { peer, directory }));
    }

    /// The next message comes from another disk than the last one of this peer.
    pub(super) fn on_other_disk(&mut self, peer: NodeId, directory: DirectoryId, turn: &mut Turn) {
        self.versions.forget_peer(peer);
        self.parts.introductions().on_peer_connected(peer);
        let cx = context!(self, turn);
        self.parts.new_members().on_disk(cx, peer, directory);
        cx.input(Input::Identity(IdentityInput::Met { peer, directory }));
        self.work(turn);
    }

    /// Passes an introduction to the core, and then the messages that have waited for it.
    pub(super) fn on_introduction(
        &mut self,
        from: NodeId,
        introduction: Box<Introduction>,
        wants_answer: bool,
        turn: &mut Turn,
    ) {
        let is_foreign = |member: &Self| member.raft.objection_to(from) == Some(SenderObjection::OtherFounding);
        let was_foreign = is_foreign(self);
        context!(self, turn).input(Input::Identity(IdentityInput::Introduced { from, introduction }));
        self.work(turn);
        let is_foreign = is_foreign(self);
        let cx = context!(self, turn);
        if is_foreign && !was_foreign {
            introductions::warn_of_other_founding(cx, from);
        }
        if wants_answer && self.stopped.is_none() {
            self.parts.introductions().answer(cx, from);
        }
        while self.stopped.is_none()
            && let Some(message) = self.parts.introductions().release(&self.raft, from)
        {
            let held = PeerMessageReceived { from, message, credit: FlowControlCredit::none() };
            self.receive(&mut Some(held.into()), turn);
            self.work(turn);
        }
    }
}
