//! The message with which a follower tells its leader that it cannot do what is asked of it.

use crate::{Message, PreVoteReply, Term};

/// A follower cannot take over the leadership, or its disk is full. The leader knows which, because it knows to whom it is
/// handing over.
///
/// The message travels as a denied pre-vote in the leader's own term, which leaders of all builds can read. Those that do
/// not know this meaning ignore it.
#[derive(Debug, Clone, Copy)]
pub(crate) struct UnableNotice;

impl UnableNotice {
    pub(crate) fn encode(term: Term) -> Message {
        Message::PreVoteReply(PreVoteReply { term, granted: false })
    }

    /// Returns the notice, if that is what this reply means to the leader of `term`.
    pub(crate) fn decode(reply: PreVoteReply, term: Term) -> Option<Self> {
        (!reply.granted && reply.term == term).then_some(Self)
    }
}
