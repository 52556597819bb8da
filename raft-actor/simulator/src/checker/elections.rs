//! Checks votes and leaders (§5.2, §5.4.1).

use std::collections::{BTreeMap, BTreeSet};

use raft_actor::consensus::{Effect, LogPosition, Message, NodeId, Raft, Role, Term};

use super::ClusterRecords;
use super::disk_interface::Disks;
use super::member_record::{CoreState, InputSummary, ProcessRunRecord, Step};
use super::violation::{Verdict, ensure};

/// The leaders, votes and vote requests that the checker has seen so far.
#[derive(Debug, Default)]
pub(super) struct ElectionRecords {
    leaders: BTreeMap<Term, NodeId>,
    /// All votes that were sent or found on a disk.
    votes: BTreeMap<(Term, NodeId), NodeId>,
    /// Term and index of the last log entry that each candidate has stated in its vote requests.
    claims: BTreeMap<(Term, NodeId), LogPosition>,
}

impl ElectionRecords {
    /// Returns whether this server has been the leader of this term.
    pub(super) fn leads(&self, id: NodeId, term: Term) -> bool {
        self.leaders.get(&term) == Some(&id)
    }

    pub(super) fn leader_of(&self, term: Term) -> Option<NodeId> {
        self.leaders.get(&term).copied()
    }

    /// Returns the latest term that had a leader, and the leader.
    pub(super) fn latest_leader(&self) -> Option<(Term, NodeId)> {
        self.leaders.last_key_value().map(|(term, leader)| (*term, *leader))
    }

    /// Records a vote. A server must vote only once in a term, also across restarts.
    pub(super) fn record_vote(&mut self, voter: NodeId, term: Term, candidate: NodeId) -> Verdict {
        let first = *self.votes.entry((term, voter)).or_insert(candidate);
        let is_same = first == candidate;
        ensure!("one_vote_a_term", voter, is_same, "n{voter} votes for n{first} and for n{candidate} in term {term}");
        Ok(())
    }

    /// Records a candidate's vote request. If it is the candidate's first one in this term, returns the number of
    /// candidates in the term so far.
    pub(super) fn record_vote_request(&mut self, candidate: NodeId, term: Term, last: LogPosition) -> Option<usize> {
        let is_new = self.claims.insert((term, candidate), last).is_none();
        let of_term = (term, NodeId::from(0))..=(term, NodeId::from(u64::MAX));
        is_new.then(|| self.claims.range(of_term).count())
    }

    /// Forgets the votes of a server whose disk was wiped.
    pub(super) fn forget_votes(&mut self, voter: NodeId) {
        self.votes.retain(|(_, of), _| *of != voter);
    }
}

impl ClusterRecords {
    /// Checks that a vote goes only to a candidate that has requested it and whose log is at least as up-to-date
    /// (§5.4.1).
    pub(super) fn check_vote(&mut self, step: Step<'_>, run: &mut ProcessRunRecord) -> Verdict {
        let Step { id, before, after } = step;
        if after.role == Role::Candidate && after.vote == Some(id) && after.term > before.term {
            run.campaign = Some((after.term, after.last));
        }
        let has_voted = after.vote != before.vote || after.term != before.term;
        let Some(candidate) = after.vote.filter(|vote| has_voted && *vote != id) else { return Ok(()) };
        let claim = self.elections.claims.get(&(after.term, candidate)).copied();
        // The server may have acknowledged entries that its damaged log has lost. So the candidate must have them as
        // well.
        let lost = if before.damage.is_some() { self.lost.get(&id).map(|lost| lost.log.last()) } else { None };
        let last = before.last.max(lost.unwrap_or(LogPosition::ZERO));
        let is_up_to_date = claim.is_some_and(|claim| claim >= last);
        ensure!(
            "votes_go_to_up_to_date_logs",
            id,
            is_up_to_date,
            "n{id} with last entry {last} votes for n{candidate} with {claim:?} in term {} (§5.4.1)",
            after.term
        );
        Ok(())
    }

    /// Checks that a server grants each vote and pre-vote that no rule forbids (§5.4.1; dissertation 9.6). A wrong
    /// refusal does not endanger safety, but can prevent all elections.
    ///
    /// `owes` says whether the disk had unconfirmed writes before this step. No vote is demanded then, because a server
    /// with a stuck disk must not vote.
    pub(super) fn check_no_vote_is_withheld(
        step: Step<'_>,
        cause: InputSummary,
        owes: bool,
        raft: &Raft,
        effects: &[Effect],
    ) -> Verdict {
        let Step { id, before, after } = step;
        if owes || !raft.has_suffrage() || raft.log().configuration().voter_sets().all(BTreeSet::is_empty) {
            return Ok(());
        }
        // Do not demand a vote from a server that has lost entries, because it cannot tell whether the candidate has
        // them.
        if before.damage.is_some() {
            return Ok(());
        }
        match cause {
            // The server enters the term with this request, so it has not voted in it.
            InputSummary::VoteAsked { candidate, term, last, is_handed_over: _ }
                if before.term < term && after.term == term && last >= before.last =>
            {
                let is_given = after.vote == Some(candidate);
                ensure!(
                    "votes_are_given",
                    id,
                    is_given,
                    "n{id} with last entry {} does not vote for n{candidate} with {last} in term {term} (§5.4.1)",
                    before.last
                );
            }
            // A server that requests pre-votes itself has not heard from a leader for a while, so it must grant the
            // pre-vote.
            InputSummary::PreVoteAsked { term, last }
                if before.role == Role::Candidate
                    && before.vote != Some(id)
                    && term > before.term
                    && last >= before.last =>
            {
                let is_refused = effects.iter().any(|effect| {
                    matches!(effect, Effect::Send { message: Message::PreVoteReply(reply), .. } if !reply.granted)
                });
                ensure!(
                    "votes_are_given",
                    id,
                    !is_refused,
                    "n{id} with last entry {} refuses a pre-vote for term {term} to a candidate with {last} (§5.4.1)",
                    before.last
                );
            }
            InputSummary::VoteAsked { .. }
            | InputSummary::PreVoteAsked { .. }
            | InputSummary::Heard { .. }
            | InputSummary::Deadline
            | InputSummary::Proposal { .. }
            | InputSummary::Read(_)
            | InputSummary::ReadByLease(_)
            | InputSummary::FollowerRead { .. }
            | InputSummary::Transfer(_)
            | InputSummary::Persisted(_)
            | InputSummary::Applied(_)
            | InputSummary::Matched { .. }
            | InputSummary::Refused { .. }
            | InputSummary::Unreachable { .. }
            | InputSummary::Installed(_)
            | InputSummary::Other => {}
        }
        Ok(())
    }

    /// Checks Election Safety and Leader Completeness (§5.2, §5.4).
    pub(super) fn check_leader(
        &mut self,
        step: Step<'_>,
        run: &mut ProcessRunRecord,
        raft: &Raft,
        disks: &dyn Disks,
    ) -> Verdict {
        let Step { id, before, after } = step;
        let term = after.term;
        if run.leads_in == Some(term) {
            return Ok(());
        }
        run.leads_in = Some(term);
        run.unheard.on_new_leader();
        let first = *self.elections.leaders.entry(term).or_insert(id);
        ensure!("election_safety", id, first == id, "n{first} and n{id} both lead term {term}");
        self.check_elected(id, run, after, disks)?;
        self.check_replication_peers(id, run, raft)?;
        let committed = self.commits.last_before(term);
        let has_all = committed.index < run.log.base().index || run.log.contains(committed);
        ensure!("leader_completeness", id, has_all, "leader n{id}@{term} lacks the committed {committed} (§5.4.3)");
        let begins = run.log.last().term == term && run.log.last().index > before.last.index;
        ensure!("leaders_begin_with_an_entry", id, begins, "leader n{id}@{term} has no entry of its own (§8)");
        let inherited = before.last;
        // The entries with which the cluster was founded do not count as inherited from an earlier leader, because they
        // were on every disk from the start.
        let is_open = inherited.index > self.commits.last().index && self.elections.leader_of(inherited.term).is_some();
        run.inherited = is_open.then_some(inherited);
        Ok(())
    }

    /// Checks that this leader is a voter whose vote for itself is on its disk. The specification counts the other votes.
    fn check_elected(&self, id: NodeId, run: &ProcessRunRecord, after: &CoreState, disks: &dyn Disks) -> Verdict {
        let term = after.term;
        let own = disks.disk(id).is_some_and(|disk| {
            let held = disk.hard_state();
            held.term == term && held.vote == Some(id)
        });
        ensure!("vote_is_durable", id, own, "n{id} leads term {term}, but its vote for itself is not durable");
        let may_lead = self.active_configurations(run, after.commit).any(|configuration| configuration.is_voter(id));
        ensure!("elected_by_a_majority", id, may_lead, "n{id} leads term {term}, but is a voter in no configuration");
        Ok(())
    }
}
