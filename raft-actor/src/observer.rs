//! Observers of the consensus core.

use raft_actor_core::{Effect, GroupId, Input, Raft};

use crate::envelope::Envelope;

/// Sees every step of the consensus core of a node from outside, for checkers, traces and pictures.
///
/// The node calls it on its own thread, between the core and the actors. So it must return quickly, and it cannot
/// change anything. Pass it to [`HostBuilder::observer`](crate::HostBuilder::observer).
pub trait Observer: Send + Sync + 'static {
    /// Called before each step. `input` is what the core is about to process, and `raft` is its state before that.
    fn before(&self, group: GroupId, raft: &Raft, input: &Input);

    /// Called after each step. `effects` are the effects that the core has ordered; none of them has begun.
    fn after(&self, group: GroupId, raft: &Raft, effects: &[Effect]);

    /// Called for each message at the moment when the node sends it. The transport may get it later, if the node runs on
    /// one of [several threads](crate::Placement::group_threads).
    fn on_send(&self, _envelope: &Envelope) {}
}
