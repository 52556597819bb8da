//! The roles (§5.1). Each handles every protocol message.
//!
//! A role implements [`Handle`] for each message. If a combination of role and message is missing, the code does not
//! compile, because [`dispatch`] requires all of them. A handler returns what the member becomes next, as its role's
//! own `Next` type, which contains only that role's legal transitions:
//!
//! | from | to | why |
//! |---|---|---|
//! | follower | candidate | an election timeout; its leader tells it to campaign (dissertation 3.10) |
//! | candidate | candidate | another election timeout |
//! | candidate | follower | a message from a leader of its term; a lost vote; a vote given to another candidate; a stuck storage |
//! | candidate | leader | votes of a quorum |
//! | leader | follower | no contact with a quorum; a stuck storage; entries that reach no majority; its committed removal from the cluster |
//!
//! One transition belongs to no role: a higher term turns any member into a follower, in
//! [`Raft::step`](crate::Raft::step).

use crate::{
    AppendEntries, AppendEntriesReply, Effects, InstallSnapshot, Message, NodeId, PreVote, PreVoteReply, RequestVote,
    RequestVoteReply, Term, TimeoutNow, common_state::CommonState, election,
};

mod candidate;
mod follower;
mod leader;

pub(crate) use candidate::Candidate;
pub(crate) use follower::Follower;
pub(crate) use leader::{FollowerEntryLosses, Leader};

/// Handles one kind of message.
pub(crate) trait Handle<M> {
    /// The role changes that this role can make after a message.
    type Next: Into<Transition>;

    /// Handles `message`. Its term is the current one, except for pre-votes; see `Raft::receive`.
    fn handle(&mut self, common: &mut CommonState, from: NodeId, message: M, effects: &mut Effects) -> Self::Next;
}

/// The role of a member, with its state.
#[derive(Debug, Clone)]
// Each step tests the role several times. Without a tag of its own, that takes more instructions.
#[repr(u8)]
pub(crate) enum RoleState {
    Follower(Follower),
    Candidate(Candidate),
    Leader(Box<Leader>),
}

#[cfg(feature = "explore")]
impl crate::state_key::KeyPart for RoleState {
    fn write_key(&self, key: &mut crate::state_key::StateKey) {
        use std::hash::Hash;
        std::mem::discriminant(self).hash(key);
        match self {
            Self::Follower(follower) => follower.hash(key),
            Self::Candidate(candidate) => candidate.hash(key),
            Self::Leader(leader) => leader.write_key(key),
        }
    }
}

/// A role change, starting from any role.
#[derive(Debug)]
pub(crate) enum Transition {
    Stay,
    BecomeFollower,
    /// A message had a later term. No role returns this; see `Raft::receive`.
    BecomeFollowerIn(Term),
    /// Become a follower of the sender, and then handle the sender's message in that role (§5.2).
    Follow(NodeId, Box<Message>),
    BecomeCandidate,
    /// Become a candidate because the leader said so, without a pre-vote (dissertation 3.10).
    TakeOver,
    BecomeLeader,
}

/// Passes a message to the role's handler for it.
pub(crate) fn dispatch<R>(
    role: &mut R,
    common: &mut CommonState,
    from: NodeId,
    message: Message,
    effects: &mut Effects,
) -> Transition
where
    R: Handle<PreVote>
        + Handle<PreVoteReply>
        + Handle<RequestVote>
        + Handle<RequestVoteReply>
        + Handle<AppendEntries>
        + Handle<AppendEntriesReply>
        + Handle<InstallSnapshot>
        + Handle<TimeoutNow>,
{
    match message {
        Message::PreVote(m) => role.handle(common, from, m, effects).into(),
        Message::PreVoteReply(m) => role.handle(common, from, m, effects).into(),
        Message::RequestVote(m) => role.handle(common, from, m, effects).into(),
        Message::RequestVoteReply(m) => role.handle(common, from, m, effects).into(),
        Message::AppendEntries(m) => role.handle(common, from, m, effects).into(),
        Message::AppendEntriesReply(m) => role.handle(common, from, m, effects).into(),
        Message::InstallSnapshot(m) => role.handle(common, from, m, effects).into(),
        Message::TimeoutNow(m) => role.handle(common, from, m, effects).into(),
    }
}

impl RoleState {
    pub(crate) fn dispatch(
        &mut self,
        common: &mut CommonState,
        from: NodeId,
        message: Message,
        effects: &mut Effects,
    ) -> Transition {
        match self {
            Self::Follower(role) => dispatch(role, common, from, message, effects),
            Self::Candidate(role) => dispatch(role, common, from, message, effects),
            Self::Leader(role) => dispatch(role.as_mut(), common, from, message, effects),
        }
    }

    /// Returns whether this is a leader that still notifies the removed member `id` of its removal.
    pub(crate) fn still_notifies(&self, id: NodeId) -> bool {
        match self {
            Self::Leader(leader) => leader.still_notifies(id),
            Self::Follower(_) | Self::Candidate(_) => false,
        }
    }

    /// Returns whether a leader is known to be alive: this member heard it lately, is quiescent, or is itself a leader
    /// in contact with its quorum.
    pub(crate) fn leader_alive(&self, common: &CommonState) -> bool {
        match self {
            Self::Follower(follower) => follower.is_quiescent() || common.has_recent_leader(),
            Self::Candidate(_) => common.has_recent_leader(),
            Self::Leader(leader) => leader.is_alive(common),
        }
    }

    /// Wakes a quiescent leader or follower, because the group is no longer idle.
    pub(crate) fn wake(&mut self, common: &mut CommonState) {
        match self {
            Self::Follower(follower) => follower.wake(common),
            // A candidate is never quiescent.
            Self::Candidate(_) => {}
            Self::Leader(leader) => leader.wake(common),
        }
    }
}

/// Answers a PreVote, in any role. This does not change the member's term or vote (dissertation 9.6).
///
/// After the end of a leader's process, the requests of distant followers may cross, and both would campaign. So a member gives
/// up its own turns when it grants the request of one with an earlier turn. Returns whether it has done so.
fn answer_pre_vote(
    common: &mut CommonState,
    from: NodeId,
    request: &PreVote,
    leader_alive: bool,
    effects: &mut Effects,
) -> bool {
    // A slow vote of this member may still elect a leader, which another election would depose at once.
    let is_voting = common.note_pending_vote();
    let granted = !is_voting && election::grants_pre_vote(&common.voter_state(leader_alive), request);
    if !leader_alive {
        common.note_outdated_candidate(from, request.last);
    }
    // A refusal carries this member's own term. A sender with a lower term adopts it, and can win the next time.
    let term = if granted { request.term } else { common.term() };
    common.send(from, Message::PreVoteReply(PreVoteReply { term, granted }), effects);
    granted && from < common.id && common.election_timer.stop_hurrying(common.now)
}

/// Answers a RequestVote of the current term, in any role. Returns whether the vote was granted.
fn answer_request_vote(common: &mut CommonState, from: NodeId, request: &RequestVote, effects: &mut Effects) -> bool {
    // `Raft::receive` has already checked that no leader is alive.
    let granted = election::grants_vote(&common.voter_state(false), from, request);
    if granted {
        common.vote_for(from);
        // After granting its vote, a server gives the candidate time to win (§5.2).
        common.election_timer.restart(common.now);
    }
    let reply = RequestVoteReply { term: common.term(), granted };
    common.send(from, Message::RequestVoteReply(reply), effects);
    granted
}
