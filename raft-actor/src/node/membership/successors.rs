//! Finds out which voters could lead in place of one that is to be stopped.
//!
//! A voter whose state machine cannot apply the log still acknowledges entries, so its leader does not notice that. The
//! leader therefore asks all voters whenever it has to say whether a member can be stopped.

use litemap::LiteMap;
use raft_actor_core::NodeId;

use crate::envelope::{Body, ForwardReply};
use crate::node::RaftNode;
use crate::node::questions::PeerQuestion;

/// The answer of a member that cannot apply the log. A build that does not know the question never gives this answer.
const CANNOT_APPLY: &[u8] = b"no";

/// The latest question of this leader, and the answers so far.
#[derive(Default)]
pub(crate) struct Successors {
    asked: Option<u64>,
    can_apply: LiteMap<NodeId, bool>,
}

/// Asks the other voters whether they apply the log. Earlier answers no longer count.
pub(super) fn ask_voters(node: &mut RaftNode) {
    let (id, timeout) = (node.ids.next_id(), node.raft.settings().election_timeout_min());
    node.parts.changes.successors = Successors { asked: Some(id), can_apply: LiteMap::new() };
    let mut voters = node.raft.log().configuration().voters.clone();
    voters.remove(&node.context.node);
    for voter in voters {
        node.send(voter, Body::Forward(PeerQuestion::CanApply.encode(id, timeout)));
    }
}

/// Returns whether a voter applies the log. `None` if it has not answered the latest question.
pub(super) fn can_apply(node: &RaftNode, voter: NodeId) -> Option<bool> {
    let own = (voter == node.context.node).then(|| node.raft.can_apply());
    own.or_else(|| node.parts.changes.successors.can_apply.get(&voter).copied())
}

/// Returns this node's answer to [`PeerQuestion::CanApply`].
pub(crate) fn answer(node: &RaftNode) -> Vec<u8> {
    if node.raft.can_apply() { b"yes".to_vec() } else { CANNOT_APPLY.to_vec() }
}

/// Returns whether this node's latest question has this id.
pub(crate) fn has_asked(node: &RaftNode, id: u64) -> bool {
    node.parts.changes.successors.asked == Some(id)
}

/// Records a voter's answer.
pub(crate) fn receive_answer(node: &mut RaftNode, from: NodeId, reply: &ForwardReply) {
    let cannot_apply = matches!(reply.outcomes.first(), Some(Ok(answer)) if **answer == *CANNOT_APPLY);
    node.parts.changes.successors.can_apply.insert(from, !cannot_apply);
}
