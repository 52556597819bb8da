//! Lets the production core behave as in Figure 2 of the paper, without changing the core.
//!
//! The core has three additions that keep a cluster from being disturbed. Safety depends on none of them, so the lab can
//! switch them off from outside:
//!
//! | addition | what the lab does |
//! |---|---|
//! | pre-vote (dissertation 9.6) | grants each PreVote itself, so a timeout starts an election at once |
//! | ignoring candidates while a leader is alive (§6) | marks each RequestVote as one that the leader has asked for |
//! | check-quorum (dissertation 6.2) | stops the clock of a leader that would step down, and repeats its last heartbeats |

use raft_actor_core::{Effects, IdentityInput, Input, Message, NodeId, PreVoteReply, Raft, Role, Time};

/// Returns the reply that grants this message, if it is a PreVote.
pub(crate) fn grant_pre_vote(to: NodeId, message: &Message) -> Option<Input> {
    let Message::PreVote(request) = message else { return None };
    let message = Message::PreVoteReply(PreVoteReply { term: request.term, granted: true });
    Some(Input::Received { from: to, message })
}

/// Returns the input that introduces a peer with the disk that the configuration names. The core counts no reply of a
/// peer that it has not met.
pub(crate) fn meet(core: &Raft, peer: NodeId) -> Option<Input> {
    core.log()
        .configuration()
        .directories
        .get(&peer)
        .map(|directory| Input::Identity(IdentityInput::Met { peer, directory: *directory }))
}

/// Returns whether this input is a reply of [`grant_pre_vote`], which no server has sent.
pub(crate) fn is_granted_pre_vote(input: &Input) -> bool {
    matches!(input, Input::Received { message: Message::PreVoteReply(_), .. })
}

/// Makes the receiver of a RequestVote answer it even if a leader is alive.
pub(crate) fn force_vote_request(input: &mut Input) {
    if let Input::Received { message: Message::RequestVote(request), .. } = input {
        request.leadership_transfer = true;
    }
}

/// Returns whether a deadline at `now` would make this leader step down only because it has lost its quorum.
pub(crate) fn would_step_down(core: &Raft, now: Time) -> bool {
    if core.role() != Role::Leader || !core.log().configuration().is_voter(core.id()) {
        return false;
    }
    let mut trial = core.clone();
    trial.step(now, Input::Deadline, &mut Effects::new());
    trial.role() != Role::Leader && !trial.is_storage_stuck()
}
