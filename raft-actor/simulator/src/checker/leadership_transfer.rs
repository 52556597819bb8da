//! Checks transfers of the leadership (dissertation 3.10).

use std::collections::{BTreeMap, BTreeSet};

use raft_actor::consensus::{
    DirectoryId, IdentityInput, Input, LogPosition, Message, NodeId, ProposalId, RequestVote, Term, TransferOutcome,
};

use super::ClusterRecords;
use super::disk_interface::Disks;
use super::member_record::{MemberRecord, ProcessRunRecord, Step};
use super::violation::{Verdict, ensure};

/// The members that were told to campaign, with the term of the leader.
#[derive(Debug, Default)]
pub(super) struct TransferTargets(BTreeSet<(Term, NodeId)>);

impl TransferTargets {
    pub(super) fn contains(&self, term: Term, member: NodeId) -> bool {
        self.0.contains(&(term, member))
    }

    pub(super) fn has_target_in(&self, term: Term) -> bool {
        self.0.iter().any(|(told_in, _)| *told_in == term)
    }
}

/// What leaders still believe about servers whose disks were wiped or damaged. An item stays here until the leader
/// hears of the wipe or the damage.
#[derive(Debug, Default)]
pub(super) struct StaleLeaderBeliefs {
    /// The term and the last log entry that each server had before its disk was wiped or damaged, as far as a leader
    /// may know.
    were: BTreeMap<NodeId, (Term, LogPosition)>,
    /// The disk with which each server last connected.
    met: BTreeMap<NodeId, DirectoryId>,
}

impl StaleLeaderBeliefs {
    /// Records damage to a disk that had this term and this last entry. If the leader has not heard of earlier damage
    /// to the disk either, it still believes the highest values that it was told.
    pub(super) fn record_damage(&mut self, node: NodeId, held: (Term, LogPosition)) {
        let were = self.were.entry(node).or_insert(held);
        *were = held.max(*were);
    }

    /// Forgets the leader's outdated belief about a server if this input tells the leader of the damage. Such an input
    /// is a connection with the id of another disk, or a reply that reports damage.
    pub(super) fn on_input(&mut self, input: &Input) {
        let news = match input {
            Input::Identity(IdentityInput::Met { peer, directory }) => {
                (self.met.insert(*peer, *directory) != Some(*directory)).then_some(peer)
            }
            Input::Received { from, message: Message::AppendEntriesReply(reply) } => reply.damage.map(|_| from),
            Input::Received { .. }
            | Input::Deadline
            | Input::Propose { .. }
            | Input::Read { .. }
            | Input::ChangeMembership { .. }
            | Input::TransferLeadership { .. }
            | Input::Committed { .. }
            | Input::Persisted(_)
            | Input::Applied(_)
            | Input::Woken
            | Input::Snapshot(_)
            | Input::Disk(_)
            | Input::Machine(_)
            | Input::Peer(_)
            | Input::Identity(_)
            | Input::Leader(_) => None,
        };
        if let Some(peer) = news {
            self.were.remove(peer);
        }
    }

    /// Forgets all outdated beliefs when the server is elected, because no member has reported anything to the new
    /// leader yet.
    pub(super) fn on_new_leader(&mut self) {
        self.were.clear();
    }
}

impl ClusterRecords {
    /// Checks a member's answer to a transfer request.
    pub(super) fn check_transfer_answer(
        &mut self,
        id: NodeId,
        run: &mut ProcessRunRecord,
        transfer: ProposalId,
        outcome: &TransferOutcome,
    ) -> Verdict {
        let is_open = run.handing_over.remove(&transfer);
        ensure!("transfers_are_answered_once", id, is_open, "n{id} answers transfer {} twice", transfer.0);
        match outcome {
            TransferOutcome::Done { leader, term } | TransferOutcome::Superseded { leader, term } => {
                let leads = self.elections.leads(*leader, *term);
                ensure!("election_safety", id, leads, "n{id} reports that n{leader} leads term {term}: {outcome:?}");
                let is_done = matches!(outcome, TransferOutcome::Done { .. }) && *leader != id;
                self.situations.leadership_handed_over += u64::from(is_done);
            }
            TransferOutcome::TimedOut => self.situations.transfer_timed_out += 1,
            TransferOutcome::Refused(_) => {}
        }
        Ok(())
    }

    /// Checks that a leader appends nothing while it transfers the leadership.
    pub(super) fn check_no_commands_during_transfer(&self, step: Step<'_>, run: &ProcessRunRecord) -> Verdict {
        let Step { id, before, after } = step;
        let leads_on = before.leads() && after.leads() && before.term == after.term;
        let is_quiet = run.handing_over.is_empty() || !leads_on || before.last == after.last;
        let open = &run.handing_over;
        ensure!(
            "who_hands_over_appends_nothing",
            id,
            is_quiet,
            "n{id} appends {} while it transfers the leadership: {open:?}",
            after.last
        );
        Ok(())
    }

    /// Checks that a leader tells only a voter to campaign that durably has the leader's whole log, and only during a
    /// transfer.
    pub(super) fn check_timeout_now(
        &mut self,
        members: &BTreeMap<NodeId, MemberRecord>,
        from: NodeId,
        to: NodeId,
        term: Term,
        disks: &dyn Disks,
    ) -> Verdict {
        let leads = self.elections.leads(from, term);
        ensure!("leaders_hand_over", from, leads, "n{from} sends TimeoutNow in term {term}, which it does not lead");
        let run = members.get(&from).and_then(|member| member.run.as_ref());
        let run = run.filter(|run| run.state.leads() && run.state.term == term);
        let Some(run) = run else { return Ok(()) };
        // A leader whose state machine cannot apply entries gives up the leadership without a request.
        let is_wanted = !run.handing_over.is_empty() || run.unable_in == Some(term);
        ensure!("leaders_hand_over", from, is_wanted, "n{from}@{term} tells n{to} to campaign without a request");
        let configuration = self.written.configuration(run.log.configurations().last().copied());
        let is_voter = configuration.voters.contains(&to);
        ensure!(
            "only_voters_are_told_to_campaign",
            from,
            is_voter,
            "n{from}@{term} tells n{to} to campaign, which is no voter"
        );
        // A server that is down does not get the message, and may return with another disk. Damage that the leader does
        // not know of is no violation, because a damaged server does not campaign. A server that has already campaigned
        // may have another leader's entries.
        let is_up = members.get(&to).is_some_and(|member| member.run.is_some());
        let there = if is_up { disks.disk(to).map(|disk| (disk.hard_state().term, disk.last())) } else { None };
        if let Some((_, theirs)) = there.filter(|(theirs, _)| *theirs <= term) {
            let ours = run.log.last();
            let is_believed = run.unheard.were.get(&to).is_some_and(|(_, were)| *were == ours);
            ensure!(
                "the_next_leader_has_it_all",
                from,
                theirs == ours || is_believed,
                "n{from}@{term} tells n{to} to campaign, whose disk ends at {theirs}, but its own log ends at {ours}"
            );
        }
        self.told.0.insert((term, to));
        self.situations.told_to_campaign += 1;
        Ok(())
    }

    /// Checks that a candidate claims permission to replace a living leader only if that leader gave it.
    pub(super) fn check_transfer_flag(&self, candidate: NodeId, request: &RequestVote) -> Verdict {
        let before = Term::new(request.term.get().saturating_sub(1));
        let may = !request.leadership_transfer || self.told.contains(before, candidate);
        ensure!(
            "nobody_disturbs_a_leader",
            candidate,
            may,
            "n{candidate} sends {request:?}, but was never told to campaign"
        );
        Ok(())
    }
}
