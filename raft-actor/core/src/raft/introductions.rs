//! How a driver exchanges the introductions of members, and asks whose messages count. `identity` has the rules.

use super::Raft;
use crate::role::RoleState;
use crate::{
    DirectoryId, Effects, Entries, Entry, Introduction, IntroductionRules, LogIndex, LogPosition, Message, NodeId,
    Payload, SenderObjection, Term,
};

impl Raft {
    /// Lets a new member count only the disks that are recorded or have founded the group, and only servers of its own
    /// founding. It needs a [`directory`](crate::StartState::directory), and the driver has to carry
    /// [introductions](Self::introduction).
    #[must_use]
    pub fn with_introductions(mut self, rules: IntroductionRules) -> Self {
        self.common.identities.use_introductions(rules);
        self.common.update_identities();
        self
    }

    /// Returns this member's introduction to the server `to`, or `None` until its first entry is durable. Send it when `to`
    /// asks for it, and when it [is needed](Self::is_introduction_needed).
    pub fn introduction(&self, to: NodeId) -> Option<Introduction> {
        let common = &self.common;
        let last = self.log().last().index;
        (last != LogIndex::new(1) || self.durable() == last).then(|| {
            let mut own = common.identities.introduction(
                to,
                self.log(),
                self.term(),
                common.has_suffrage(),
                self.has_campaigned(),
            );
            if !common.outbox.is_hard_state_durable() {
                own.vote = None;
            }
            own
        })
    }

    /// Returns whether the other members would have to ask for this member's introduction before they count its messages.
    pub fn is_introduction_needed(&self) -> bool {
        self.common.identities.is_introduction_needed(self.log(), self.term(), self.has_campaigned())
    }

    /// Returns whether this message of this member is a vote that counts only after a new introduction.
    pub fn must_confirm_vote(&self, message: &Message) -> bool {
        let Message::RequestVoteReply(vote) = message else { return false };
        vote.granted && self.common.identities.must_confirm_vote(vote.term)
    }

    /// Returns whether this message of this member begins a campaign, so that its introduction should go ahead.
    pub fn must_introduce_candidate(&self, message: &Message) -> bool {
        matches!(message, Message::RequestVote(_)) && self.is_introduction_needed()
    }

    fn has_campaigned(&self) -> bool {
        self.vote() == Some(self.id()) && self.common.outbox.is_hard_state_durable()
    }

    /// Founds the group if all founders agree now. Lets a leader record the founders that it knows now.
    pub(super) fn act_on_identities(&mut self, effects: &mut Effects) {
        let common = &mut self.common;
        if let RoleState::Leader(leader) = &mut self.role {
            leader.check_records(common);
        } else if let Some(first) = common.identities.first_entry(common.term())
            && !common.damage().is_some_and(crate::DamageId::is_fault)
        {
            if common.term() == Term::ZERO {
                common.enter_term(Term::new(1));
            }
            let position = LogPosition::new(common.term(), LogIndex::new(1));
            common.append(
                Entries::from_iter([Entry { position, payload: Payload::Configuration(Box::new(first)) }]),
                effects,
            );
            common.expire_timer_if_only_voter();
        }
    }

    /// Returns the nodes whose introductions this member needs before the group can begin. Ask them again and again.
    pub fn awaited_founders(&self) -> Vec<NodeId> {
        self.common.identities.awaited_founders(self.log(), self.term())
    }

    /// Returns whether `peer` has a group that the [expected founders](IntroductionRules::expected_founders) may have founded.
    /// Returns `None` until it has introduced itself.
    pub fn has_expected_group(&self, peer: NodeId) -> Option<bool> {
        self.common.identities.has_expected_group(peer)
    }

    /// Returns the disk with which `peer` was last [met](crate::IdentityInput::Met).
    pub fn disk_of(&self, peer: NodeId) -> Option<DirectoryId> {
        self.common.identities.present_disk(peer)
    }

    /// Returns why [`step`](Self::step) would drop this message because of its sender, if it would.
    pub fn objection_to_message(&self, from: NodeId, message: &Message) -> Option<SenderObjection> {
        self.common.identities.judge(from, message, self.log()).err()
    }

    /// Returns why this member would not take the entries of `from` as the leader of `term`, if it would not.
    pub fn objection_to_leader(&self, from: NodeId, term: Term) -> Option<SenderObjection> {
        self.common.identities.check_founding(from, Some(term)).err()
    }

    /// Returns why this member should not serve the requests of clients that `from` forwards, if it should not. They need no
    /// vote, but they may be meant for another group with this id.
    pub fn objection_to_forwarder(&self, from: NodeId) -> Option<SenderObjection> {
        let identities = &self.common.identities;
        let is_stranger = identities.is_stranger(from, self.log().configuration());
        identities.check_founding(from, None).err().or(is_stranger.then_some(SenderObjection::NeedsIntroduction))
    }

    /// Returns why a server, which may be this member, is known not to count. Returns `None` for a server that was not met.
    pub fn objection_to(&self, id: NodeId) -> Option<SenderObjection> {
        let identities = &self.common.identities;
        let latest = self.log().configuration();
        if id == self.id() {
            let lacks_vote = identities.lacks_own_vote(latest)
                || self.leader().is_some_and(|leader| identities.lacks_vote_at(leader));
            return lacks_vote.then_some(SenderObjection::OtherDisk);
        }
        identities.present_disk(id)?;
        if identities.leads_unexpected_group(id) {
            return Some(SenderObjection::OtherFounding);
        }
        match identities.check_founding(id, None).and(identities.check_disk(id, latest)).err()? {
            SenderObjection::NeedsIntroduction => identities.denies_founding(id).then_some(SenderObjection::OtherDisk),
            known @ (SenderObjection::OtherDisk | SenderObjection::OtherFounding) => Some(known),
        }
    }
}
