//! Observers of the consensus core.

use raft_actor_core::{Effect, GroupId, Input, Introduction, LocalChange, NodeId, Raft, ReadId, Term};

use crate::envelope::Envelope;

/// Sees every step of the consensus core of a node from outside, for checkers, traces and pictures.
///
/// The node calls it on its own thread, between the core and the actors. So it must return quickly, and it cannot
/// change anything. Pass it to [`HostBuilder::observer`](crate::HostBuilder::observer).
pub trait Observer: Send + Sync + 'static {
    /// Called before each step. `input` is what the core is about to process, and `raft` is its state before that.
    fn before(&self, group: GroupId, raft: &Raft, input: &Input);

    /// Called in place of [`before`](Self::before) if the input of a step is a change at the node itself, for example of
    /// its disk space. By default, `before` sees such a step as an [`Input::Applied`] that tells nothing new.
    fn before_local(&self, group: GroupId, raft: &Raft, change: &LocalChange) {
        let _ = change;
        self.before(group, raft, &Input::Applied(raft.applied()));
    }

    /// Called after [`before`](Self::before) has seen the [`Input::Read`] with this `id`, if a follower has asked for that read. `term` was
    /// that follower's term.
    fn before_follower_read(&self, _group: GroupId, _raft: &Raft, _id: ReadId, _from: NodeId, _term: Term) {}

    /// Called in place of [`before`](Self::before) if the input of a step is the introduction of another member. The default
    /// is that of [`before_local`](Self::before_local).
    fn before_introduction(&self, group: GroupId, raft: &Raft, _from: NodeId, _introduction: &Introduction) {
        self.before(group, raft, &Input::Applied(raft.applied()));
    }

    /// Called after each step. `effects` are the effects that the core has ordered; none of them has begun.
    fn after(&self, group: GroupId, raft: &Raft, effects: &[Effect]);

    /// Called for each message at the moment when the node sends it. The transport may get it later, if the node runs on
    /// one of [several threads](crate::Placement::group_threads).
    fn on_send(&self, _envelope: &Envelope) {}
}

/// Shows an observer the step for a local change. To an observer, every kind of read is an [`Input::Read`].
pub(crate) fn before_local_change(observer: &dyn Observer, group: GroupId, raft: &Raft, change: &LocalChange) {
    match *change {
        LocalChange::ClientRead { id } => observer.before(group, raft, &Input::Read { id }),
        LocalChange::FollowerRead { id, from, term } => {
            observer.before(group, raft, &Input::Read { id });
            observer.before_follower_read(group, raft, id, from, term);
        }
        _ => observer.before_local(group, raft, change),
    }
}
