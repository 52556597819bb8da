//! How a leader hands its leadership to another voter (dissertation 3.10).
//!
//! 1. It stops appending commands and configurations.
//! 2. It continues to replicate until the target durably holds its whole log.
//! 3. It tells the target to campaign at once ([`TimeoutNow`]), and repeats that with each heartbeat, because the
//!    message may be lost. The target enters a later term, which ends this leadership. Its log is as up-to-date as any
//!    other. Its RequestVote says that the leader told it to campaign, so voters do not refuse it because a leader is
//!    alive.
//! 4. If no new leader appears within a minimum election timeout, the leader accepts commands again. The cluster is
//!    then as before. If the target campaigns late, it is a candidate like any other.
//!
//! A target refuses if its state machine cannot apply the log or is far behind, or if its storage has little space left
//! (`disk_space`). A voter that is known to be too slow is not even asked. If the
//! request left the choice of the target to the leader, the leader chooses another one. It never chooses a lower
//! [precedence](crate::Precedence) than that of a voter which could take over in time.
//!
//! A leader whose own state machine cannot apply the log begins a transfer by itself (`leader_eligibility`), because it
//! could not answer any write. It steps down if no voter takes over.
//!
//! Reads continue: a quorum that still follows the leader confirms them as usual. But the leader does not use a lease
//! from step 1 on. After step 3 it has none for the rest of its term, because the message may arrive late (dissertation
//! 6.4.1).

use super::Leader;
use crate::common_state::CommonState;
use crate::leadership_transfer::LeadershipTransfer;
use crate::progress::Progress;
use crate::{
    Effect, Effects, Message, NodeId, PeerState, Precedence, ProposalId, SuccessorRank, Time, TimeoutNow,
    TransferOutcome, TransferRefusal,
};

impl Leader {
    /// Begins a leadership transfer, joins one that is in progress, or refuses with the reason.
    pub(crate) fn transfer_leadership(
        &mut self,
        common: &mut CommonState,
        id: ProposalId,
        to: Option<NodeId>,
        effects: &mut Effects,
    ) {
        let answer = |outcome, effects: &mut Effects| effects.push(Effect::Transfer { id, outcome });
        if let Some(under_way) = &mut common.transfer {
            match to {
                // Refuse a second transfer target: the two would campaign against each other, and commands would have
                // to wait for both.
                Some(other) if other != under_way.target => {
                    let refusal = TransferRefusal::InProgress { to: under_way.target };
                    answer(TransferOutcome::Refused(refusal), effects);
                }
                Some(_) | None => under_way.join(id),
            }
            return;
        }
        match self.choose_transfer_target(common, to) {
            Err(refusal) => {
                if to.is_none() {
                    self.forget_transfer_refusals(common);
                }
                answer(TransferOutcome::Refused(refusal), effects);
            }
            Ok(own) if own == common.id => {
                answer(TransferOutcome::Done { leader: own, term: common.term() }, effects);
            }
            Ok(target) => self.begin_transfer(common, target, to.is_none()).join(id),
        }
    }

    fn begin_transfer<'a>(
        &self,
        common: &'a mut CommonState,
        target: NodeId,
        is_free: bool,
    ) -> &'a mut LeadershipTransfer {
        let until = common.now.after(common.settings.election_timeout_min());
        common.transfer.insert(LeadershipTransfer::new(target, is_free, common.term(), until))
    }

    /// Begins a leadership transfer, because this leader's state machine cannot apply the log. Returns whether there is
    /// a voter that may take over.
    pub(super) fn transfer_if_cannot_apply(&mut self, common: &mut CommonState) -> bool {
        if common.transfer.is_some() {
            return true;
        }
        match self.timeout_now_sent_to.take() {
            // This voter was told to campaign and did not take over in time, so the others get their turn.
            Some(asked) => _ = self.unwilling.insert(asked),
            // The last target has not caught up, and perhaps never will: a leader whose state has diverged sends no
            // snapshot. So all voters are asked again. Their message may have been lost, or they can lead by now.
            None => self.unwilling.clear(),
        }
        let Ok(target) = self.choose_transfer_target(common, None) else { return false };
        self.begin_transfer(common, target, true);
        true
    }

    /// Handles the refusal of `from` to lead. It counts only if `from` is the target, and was told to campaign.
    pub(crate) fn on_transfer_refusal(&mut self, common: &mut CommonState, from: NodeId, effects: &mut Effects) {
        let Some(mut refused) =
            common.transfer.take_if(|transfer| transfer.timeout_now_sent && transfer.target == from)
        else {
            return;
        };
        self.unwilling.insert(from);
        match self.choose_transfer_target(common, None) {
            Ok(target) if refused.is_free => {
                refused.target = target;
                refused.timeout_now_sent = false;
                common.transfer = Some(refused);
            }
            Err(refusal) if refused.is_free => {
                self.forget_transfer_refusals(common);
                refused.end(TransferOutcome::Refused(refusal), effects);
            }
            Ok(_) | Err(_) => {
                refused.end(TransferOutcome::Refused(TransferRefusal::CannotApply { to: from }), effects);
            }
        }
    }

    /// Forgets which voters have refused to take over the leadership, because no other voter is left to ask. The next
    /// transfer asks them again, because their disks may have space by then. A leader that cannot apply the log steps
    /// down instead (`transfer_if_cannot_apply`).
    fn forget_transfer_refusals(&mut self, common: &CommonState) {
        if common.can_apply {
            self.unwilling.clear();
        }
    }

    pub(crate) fn rank_successor(&mut self, voter: NodeId, rank: SuccessorRank) {
        self.ranks.insert(voter, rank);
    }

    pub(crate) fn precedence_of(&self, common: &CommonState, peer: NodeId) -> Precedence {
        let answered_at = self.progress(peer).and_then(|progress| progress.status().last_contact);
        common.precedences.of_peer(peer, answered_at, &common.settings)
    }

    fn choose_transfer_target(&self, common: &CommonState, to: Option<NodeId>) -> Result<NodeId, TransferRefusal> {
        // Only the new voters of a joint configuration qualify, because the others are about to lose their votes.
        let voters = &common.log().configuration().voters;
        let has_rank = |id: &NodeId, rank| self.ranks.get(id) == Some(&rank);
        // Even a slow voter serves better than a leader that cannot apply the log.
        let is_too_slow = |id: &NodeId| common.can_apply && has_rank(id, SuccessorRank::TooSlow);
        match to {
            Some(to) if voters.contains(&to) && is_too_slow(&to) => Err(TransferRefusal::CannotApply { to }),
            Some(to) if voters.contains(&to) => Ok(to),
            Some(to) => Err(TransferRefusal::NotVoter { to }),
            None => {
                let is_able = |id: &NodeId| voters.contains(id) && !self.unwilling.contains(id) && !is_too_slow(id);
                let able = || self.peers().filter(|(id, progress)| is_able(id) && self.is_responsive(common, progress));
                let prompt =
                    able().filter(|(_, peer)| peer.is_close_behind(common.log(), &common.settings, common.now));
                let precedence_min = prompt.map(|(id, _)| self.precedence_of(common, id)).max();
                let others = || able().filter(|(id, _)| Some(self.precedence_of(common, *id)) >= precedence_min);
                // The voter that holds most of the log needs the least time to catch up. Among equals, prefer the higher
                // precedence, and then the one that answered last.
                let best = others()
                    .max_by_key(|(id, peer)| (peer.matched(), self.precedence_of(common, *id), peer.last_contact()));
                let (best_id, best) = best.ok_or(TransferRefusal::NobodyElse)?;
                let preferred = others().find(|(id, _)| has_rank(id, SuccessorRank::Preferred));
                Ok(preferred.filter(|(_, peer)| keeps_up_with(common, peer, best)).map_or(best_id, |(id, _)| id))
            }
        }
    }

    /// Returns whether a peer is probably running. It is if it answered lately, if this leadership has just begun, or
    /// if the group was quiescent a moment ago, when no peer had to answer.
    pub(super) fn is_responsive(&self, common: &CommonState, progress: &Progress) -> bool {
        let since = progress.last_contact().max(self.woken_at.unwrap_or(Time::ZERO));
        common.now.since(since) < common.settings.election_timeout_min()
    }

    /// Tells the target to campaign once it durably holds the whole log. Only then is it sure to win, and no time is
    /// lost on replication while there is no leader (dissertation 3.10).
    pub(super) fn continue_transfer(&mut self, common: &mut CommonState, effects: &mut Effects) {
        if let Some(transfer) = &common.transfer
            && !transfer.timeout_now_sent
        {
            self.send_timeout_now(common, effects);
        }
    }

    /// Tells the target to campaign if it holds the whole log. This is repeated with each heartbeat, because the
    /// message may be lost.
    pub(super) fn send_timeout_now(&mut self, common: &mut CommonState, effects: &mut Effects) {
        let last = common.log().last().index;
        let Some(transfer) = &mut common.transfer else { return };
        let target = transfer.target;
        if self.progress(target).is_some_and(|progress| progress.matched() == last) {
            transfer.timeout_now_sent = true;
            self.timeout_now_sent_to = (!common.can_apply).then_some(target);
            self.has_called_election = true;
            let term = common.term();
            common.send(target, Message::TimeoutNow(TimeoutNow { term }), effects);
        }
    }
}

/// Returns whether a peer has answered about as recently as `best`, and lacks only entries that have just been sent.
fn keeps_up_with(common: &CommonState, peer: &Progress, best: &Progress) -> bool {
    let moment = common.settings.heartbeat();
    peer.status().state == PeerState::Replicate
        && peer.repair_target().is_none()
        && peer.next() > best.matched()
        && best.last_contact().since(peer.last_contact()) < moment
        && peer.oldest_inflight().is_none_or(|sent_at| common.now.since(sent_at) < moment)
}
