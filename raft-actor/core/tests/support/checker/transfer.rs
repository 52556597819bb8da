//! Checks leadership transfers (dissertation 3.10) from outside.

use std::collections::{BTreeMap, BTreeSet};

use raft_actor_core::{NodeId, ProposalId, RequestVote, Term};

use super::{Checker, Members, Verdict};

/// The requested transfers, and the voters that were told to campaign.
#[derive(Debug, Default)]
pub(super) struct TransferRecords {
    /// The unanswered transfers, each with the member that was asked and its term at that time.
    open: BTreeMap<ProposalId, (NodeId, Term)>,
    /// The voters that were told to campaign, with the term of the message.
    timeout_now_sent: BTreeSet<(Term, NodeId)>,
}

impl Checker {
    /// Records that a member is asked to hand over its leadership.
    pub fn on_transfer_start(&mut self, id: ProposalId, member: NodeId) {
        let term = self.running[&member].term;
        self.transfers.open.insert(id, (member, term));
    }

    /// Returns how often a voter was told to campaign, counted once per term.
    pub fn timeout_now_count(&self) -> usize {
        self.transfers.timeout_now_sent.len()
    }

    pub(super) fn check_transfer_end(&mut self, id: ProposalId) -> Verdict {
        ensure!(
            self.transfers.open.remove(&id).is_some(),
            "transfer {} is answered, but no request waits for it",
            id.0
        );
        Ok(())
    }

    /// Drops the transfers that a crashed member can no longer answer.
    pub(super) fn forget_transfers(&mut self, member: NodeId) {
        self.transfers.open.retain(|_, (asked, _)| *asked != member);
    }

    /// Checks that a leader appends nothing while it hands over its leadership.
    pub(super) fn check_no_appends_during_transfer(&self, leader: NodeId, term: Term) -> Verdict {
        let open = self.transfers.open.iter().find(|(_, asked)| **asked == (leader, term));
        ensure!(open.is_none(), "n{leader}@{term} appends while it hands over its leadership: {open:?}");
        Ok(())
    }

    /// Checks that only a voter that durably holds the leader's whole log is told to campaign, and only if a transfer
    /// was requested.
    pub(super) fn check_timeout_now(&mut self, members: &Members, from: NodeId, to: NodeId, term: Term) -> Verdict {
        ensure!(self.leaders.get(&term) == Some(&from), "n{from} sends TimeoutNow in term {term}");
        // A leader whose state machine cannot apply the log hands over without a request.
        let is_asked = self.transfers.open.values().any(|asked| *asked == (from, term)) || !members[&from].can_apply();
        ensure!(is_asked, "n{from}@{term} tells n{to} to campaign, but no transfer was requested");
        let leader = &self.running[&from];
        ensure!(
            leader.configuration.voters.contains(&to),
            "n{from}@{term} tells n{to} to campaign, but n{to} is not a voter"
        );
        let target = members[&to].disk.durable();
        // A target that has campaigned meanwhile may already follow another leader's log. One that has lost entries
        // since it acknowledged them does not campaign.
        let is_damaged = target.hard_state.damage.is_some();
        let has_all = target.hard_state.term != term || is_damaged || target.last() == leader.last;
        ensure!(has_all, "n{to} must campaign with {}, but leader n{from}@{term} has {}", target.last(), leader.last);
        self.transfers.timeout_now_sent.insert((term, to));
        Ok(())
    }

    /// Checks that a candidate disturbs a living leader only if that leader told it to campaign.
    pub(super) fn check_campaign(&self, candidate: NodeId, request: &RequestVote) -> Verdict {
        let before = Term::new(request.term.get().saturating_sub(1));
        let is_told = self.transfers.timeout_now_sent.contains(&(before, candidate));
        ensure!(
            !request.leadership_transfer || is_told,
            "n{candidate} campaigns in term {} as if its leader had told it to",
            request.term
        );
        Ok(())
    }
}
