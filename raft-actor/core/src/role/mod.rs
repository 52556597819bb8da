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
//! | leader | follower | no contact with a quorum; a stuck storage; its committed removal from the cluster |
//!
//! One transition belongs to no role: a higher term turns any member into a follower, in
//! [`Raft::step`](crate::Raft::step).

use crate::{
    AppendEntries, AppendEntriesReply, Effects, InstallSnapshot, Message, NodeId, PreVote, PreVoteReply, RequestVote,
    RequestVoteReply, Term, TimeoutNow, election, shared::Shared,
};

mod candidate;
mod follower;
mod leader;

pub(crate) use candidate::Candidate;
pub(crate) use follower::Follower;
pub(crate) use leader::{Leader, Losses};

/// Handles one kind of message.
pub(crate) trait Handle<M> {
    /// The role changes that this role can make after a message.
    type Next: Into<Transition>;

    /// Handles `message`. Its term is the current one, except for pre-votes; see `Raft::receive`.
    fn handle(&mut self, shared: &mut Shared, from: NodeId, message: M, effects: &mut Effects) -> Self::Next;
}

/// The role of a member, with its state.
#[derive(Debug, Clone)]
pub(crate) enum RoleState {
    Follower(Follower),
    Candidate(Candidate),
    Leader(Box<Leader>),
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
    shared: &mut Shared,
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
        Message::PreVote(m) => role.handle(shared, from, m, effects).into(),
        Message::PreVoteReply(m) => role.handle(shared, from, m, effects).into(),
        Message::RequestVote(m) => role.handle(shared, from, m, effects).into(),
        Message::RequestVoteReply(m) => role.handle(shared, from, m, effects).into(),
        Message::AppendEntries(m) => role.handle(shared, from, m, effects).into(),
        Message::AppendEntriesReply(m) => role.handle(shared, from, m, effects).into(),
        Message::InstallSnapshot(m) => role.handle(shared, from, m, effects).into(),
        Message::TimeoutNow(m) => role.handle(shared, from, m, effects).into(),
    }
}

impl RoleState {
    pub(crate) fn dispatch(
        &mut self,
        shared: &mut Shared,
        from: NodeId,
        message: Message,
        effects: &mut Effects,
    ) -> Transition {
        match self {
            Self::Follower(role) => dispatch(role, shared, from, message, effects),
            Self::Candidate(role) => dispatch(role, shared, from, message, effects),
            Self::Leader(role) => dispatch(role.as_mut(), shared, from, message, effects),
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
    pub(crate) fn leader_alive(&self, shared: &Shared) -> bool {
        match self {
            Self::Follower(follower) => follower.is_quiescent() || shared.heard_leader_lately(),
            Self::Candidate(_) => shared.heard_leader_lately(),
            Self::Leader(leader) => leader.is_alive(shared),
        }
    }

    /// Wakes a quiescent leader or follower, because the group is no longer idle.
    pub(crate) fn wake(&mut self, shared: &mut Shared) {
        match self {
            Self::Follower(follower) => follower.wake(shared),
            // A candidate is never quiescent.
            Self::Candidate(_) => {}
            Self::Leader(leader) => leader.wake(shared),
        }
    }
}

/// Answers a PreVote, in any role. This does not change the member's term or vote (dissertation 9.6).
fn answer_pre_vote(shared: &mut Shared, from: NodeId, request: &PreVote, leader_alive: bool, effects: &mut Effects) {
    let granted = election::grants_pre_vote(&shared.voter(leader_alive), request);
    if !leader_alive {
        shared.hear_candidate(from, request.last);
    }
    // A refusal carries this member's own term. A sender with a lower term adopts it, and can win the next time.
    let term = if granted { request.term } else { shared.term() };
    shared.send(from, Message::PreVoteReply(PreVoteReply { term, granted }), effects);
}

/// Answers a RequestVote of the current term, in any role. Returns whether the vote was granted.
fn answer_request_vote(shared: &mut Shared, from: NodeId, request: &RequestVote, effects: &mut Effects) -> bool {
    // `Raft::receive` has already checked that no leader is alive.
    let granted = election::grants_vote(&shared.voter(false), from, request);
    if granted {
        shared.vote_for(from);
        // After granting its vote, a server gives the candidate time to win (§5.2).
        shared.election_timer.restart(shared.now);
    }
    let reply = RequestVoteReply { term: shared.term(), granted };
    shared.send(from, Message::RequestVoteReply(reply), effects);
    granted
}
