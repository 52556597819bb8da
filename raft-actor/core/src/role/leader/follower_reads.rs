//! Answers a follower's read without a round of heartbeats, if the follower and the leader are a quorum by themselves.
//!
//! A read is stale only if a later leader has committed entries before the read began. That leader had the votes of a quorum by
//! then. So it is enough that each member of some quorum was still in this leader's term *after the read began*, because terms never
//! decrease, and two quorums share a member. Replies to heartbeats show that, and so does the request itself:
//!
//! - The follower takes its term from its core after the read has begun.
//! - The leader compares it with its own term when the request arrives, which is later still.
//!
//! No clock is involved, so the request may be delayed or repeated for any time. For the same reason, the request shows nothing about
//! the time after it was sent. It confirms no other read, extends no lease, and counts as no contact.

use super::Leader;
use crate::common_state::CommonState;
use crate::{Effect, Effects, NodeId, ReadId, Round, Term};

impl Leader {
    /// Answers a read at once if its request confirms it. Otherwise a quorum must confirm it, like any other read.
    pub(crate) fn read_for_follower(
        &mut self,
        common: &CommonState,
        id: ReadId,
        (from, term): (NodeId, Term),
        effects: &mut Effects,
    ) {
        // Until its no-op is committed, a leader does not know which entries are committed (§8).
        let knows_commit = common.commit() >= self.noop;
        let is_quorum = common.quorum.quorum_value(|id| id == from || id == common.id) == Some(true);
        if term == common.term() && knows_commit && is_quorum && self.counts_replies_of(common, from) {
            effects.push(Effect::ReadReady { id, index: common.commit() });
        } else {
            self.read(common, id);
        }
    }

    /// A new disk has forgotten the terms of the old one, so it must have the vote of its node. It must also have replied to this
    /// leader, because only then has it compared the foundings. A change of the disk resets the replies.
    fn counts_replies_of(&self, common: &CommonState, follower: NodeId) -> bool {
        let has_replied = self.progress(follower).is_some_and(|progress| progress.acked_round() > Round::ZERO);
        has_replied && common.identities.judge_reply(follower, common.log().configuration()).is_ok()
    }
}
