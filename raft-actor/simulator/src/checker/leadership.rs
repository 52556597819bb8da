//! Checks that a member neither leads nor votes while it waits for its disk, has lost its quorum, or has forgotten its
//! votes.
//!
//! Times are those of the server's own clock. A server checks its deadlines only when the clock tells it to. So a
//! server that was paused, or whose clock has jumped, still leads until then.

use std::collections::BTreeMap;
use std::time::Duration;

use raft_actor::consensus::{Effect, Input, LogPosition, Message, NodeId, Raft, Role, Term, Time};

use super::ClusterRecords;
use super::member_record::{CoreState, InputSummary, ProcessRunRecord, Step};
use super::violation::{Verdict, ensure};

/// The data of one server for the checks of its leadership. Times are by its own clock, unless stated otherwise.
#[derive(Debug, Default)]
pub(super) struct LeaderContactTimes {
    /// The time of the current step.
    pub(super) now: Time,
    /// The sender and the term of the reply that the current step processes. `None` if it processes another input.
    answer: Option<(NodeId, Term)>,
    /// When each other member last acknowledged this server as leader in this term.
    heard: BTreeMap<NodeId, Time>,
    /// When the leader's wait for replies from a quorum began: at its election, at the end of its quiescence, or at the
    /// last change of the quorum.
    counts_from: Time,
    /// When the server's log last grew, in true time.
    grew_at: Time,
    /// Whether the server was quiescent after its latest step.
    pub(super) was_quiescent: bool,
    /// When the leader ordered its oldest unconfirmed write, and how long after that the others first committed without it.
    overtaken: Option<(Time, Duration)>,
}

impl LeaderContactTimes {
    /// Records the time at which a step begins, and the sender and term of its input if that is a reply.
    pub(super) fn record_input(&mut self, input: &Input, now: Time) {
        self.now = now;
        self.answer = reply_sender_and_term(input);
    }

    fn last_contact(&self, member: NodeId) -> Time {
        self.heard.get(&member).copied().unwrap_or_default()
    }
}

/// When each member was last quiescent in each term, in true time. Older terms are kept for a leader that was paused:
/// it may become quiescent in its old term after the others have become quiescent in a later one.
pub(super) type QuiescenceTimes = BTreeMap<(NodeId, Term), Time>;

impl ClusterRecords {
    /// Records that a server with a wiped disk has forgotten its votes and entries. That matters only if it was once a
    /// voter (`had_suffrage`), because a learner's votes and entries never counted.
    pub(super) fn record_wipe(&mut self, id: NodeId, had_suffrage: bool) {
        let mut all = self.written.configurations().rev();
        if let Some(at) = all.find(|at| had_suffrage && self.written.configuration(Some(*at)).is_voter(id)) {
            self.forgetful.insert(id, at);
        }
    }

    /// Checks the role of a server after a step. `waits_since` is when it ordered the oldest write that its disk has
    /// not confirmed.
    pub(super) fn check_leadership(
        &mut self,
        step: Step<'_>,
        run: &mut ProcessRunRecord,
        waits_since: Option<Time>,
        raft: &Raft,
        effects: &[Effect],
    ) -> Verdict {
        let Step { id, before, after } = step;
        let elects = helps_to_elect(run.cause, before, after, effects);
        let times = &mut run.leadership;
        times.overtaken.take_if(|(ordered_at, _)| Some(*ordered_at) != waits_since || !after.leads());
        if let Some(since) = waits_since
            && after.leads()
            && after.commit > raft.durable()
        {
            times.overtaken.get_or_insert((since, times.now.since(since)));
        }
        self.check_stuck_disk(id, run, after, waits_since, elects)?;
        ensure!(
            "the_wiped_do_not_vote",
            id,
            !elects || self.has_all_durable_state(id) || self.is_before_its_promotion(id, run, after),
            "n{id}@{} has an empty disk and was not added again, but votes for {:?} as a {:?}; its input is {:?}",
            after.term,
            after.vote,
            after.role,
            run.cause
        );
        self.check_non_member_reply_ignored(step, run)?;
        self.check_quiescence(step, run, raft)?;
        self.check_quorum_contact(step, run, raft)
    }

    /// Checks that a server with a stuck disk helps to elect no leader. It leads only as long as no majority was four times as
    /// fast, and for eight times the limit at most.
    fn check_stuck_disk(
        &self,
        id: NodeId,
        run: &ProcessRunRecord,
        after: &CoreState,
        waits_since: Option<Time>,
        elects: bool,
    ) -> Verdict {
        let waits = waits_since.map(|since| run.leadership.now.since(since)).unwrap_or_default();
        if waits < self.limits.storage_stall_max() {
            return Ok(());
        }
        ensure!(
            "who_waits_for_its_disk_elects_nobody",
            id,
            !elects,
            "n{id} has waited for its disk for {waits:?}, but helps to elect a leader; its input is {:?}: {after:?}",
            run.cause
        );
        let all_are_slow = run.leadership.overtaken.is_none_or(|(_, took)| waits < 4 * took);
        let may_stay = all_are_slow && waits < 8 * self.limits.storage_stall_max();
        ensure!(
            "who_waits_for_its_disk_leads_no_more",
            id,
            !after.leads() || run.cause != InputSummary::Deadline || may_stay,
            "n{id}@{} still leads, but has waited for its disk for {waits:?}",
            after.term
        );
        Ok(())
    }

    /// Returns whether this server's disk still holds all votes and acknowledgements on which the cluster relies. After
    /// a wipe it does not, until a later committed configuration removes the server's vote. To become a voter again,
    /// the server must first receive the whole log.
    pub(super) fn has_all_durable_state(&self, id: NodeId) -> bool {
        let Some(counted_at) = self.last_configuration_relying_on_lost_disk(id) else { return true };
        let later = self.written.configurations().rev().take_while(|at| *at > counted_at);
        later.filter(|at| self.commits.contains(*at)).any(|at| !self.written.configuration(Some(at)).is_voter(id))
    }

    /// Returns the last configuration that gave a vote to a disk that this server has lost, and that is committed or
    /// may still be committed.
    ///
    /// A promotion is ignored from the moment at which a committed entry has ruled it out. That is safe:
    ///
    /// 1. A promotion is a joint configuration. One of its two sets of voters is that of the committed configuration
    ///    before it, the outgoing voters, and the promoted server is not among them (`majorities_overlap`).
    /// 2. Every election and every commit under the promotion therefore needs a majority of the outgoing voters too.
    ///    That majority alone would have been enough without the promotion, so no decision rests on the lost disk.
    /// 3. The lost disk begins to matter only when the incoming voters decide alone. A leader appends that
    ///    configuration only after the promotion is committed (`one_change_at_a_time`, and the specification).
    /// 4. A promotion that is ruled out is never committed (`committed_is_immutable`). So the server has lost no more
    ///    than a learner, and no removal of its vote will ever be committed, because it has none.
    ///
    /// It is not enough that some logs have overwritten the promotion, because a server that still holds it may be
    /// elected and commit it (Figure 8). And if the server was a voter before the configuration that is ruled out, this
    /// function returns the earlier configuration, so the server still has to be removed.
    ///
    /// A promotion after the wipe is that of a wiped learner: the lost disk cannot have acknowledged it. It counts again
    /// if the server loses its next disk too.
    fn last_configuration_relying_on_lost_disk(&self, id: NodeId) -> Option<LogPosition> {
        let last_with_vote = *self.forgetful.get(&id)?;
        let before_wipe = self.written.configurations().rev().skip_while(|at| *at > last_with_vote);
        let mut possible = before_wipe.filter(|at| !self.commits.rules_out(*at));
        possible.find(|at| self.written.configuration(Some(*at)).is_voter(id))
    }

    /// Returns whether a server's log ends before the configuration that made it a voter. A new disk with such a log looks
    /// like a learner that has missed its promotion, which has to vote. The specification checks that no
    /// candidate counts this vote.
    fn is_before_its_promotion(&self, id: NodeId, run: &ProcessRunRecord, state: &CoreState) -> bool {
        let latest = run.log.configurations().iter().rev().find(|at| at.index == state.configured_at);
        latest.is_some_and(|at| !self.written.configuration(Some(*at)).is_voter(id))
    }

    /// Checks that replies from servers outside the latest configuration have no effect, and above all do not raise the
    /// term (dissertation 4.2.3).
    fn check_non_member_reply_ignored(&self, step: Step<'_>, run: &ProcessRunRecord) -> Verdict {
        let Step { id, before, after } = step;
        if after.term == before.term {
            return Ok(());
        }
        let Some((from, term)) = run.leadership.answer else { return Ok(()) };
        let all = run.log.configurations().iter().rev();
        let in_force = all.copied().find(|at| at.index == before.configured_at);
        let is_known = self.written.configuration(in_force).is_member(from);
        ensure!(
            "strangers_end_no_term",
            id,
            is_known,
            "n{id} goes from term {} to {} because of a reply of n{from} in {term}, which is no member of {in_force:?}",
            before.term,
            after.term
        );
        Ok(())
    }

    /// Checks that a leader becomes quiescent only when all other members do. A member that is awake expects
    /// heartbeats.
    fn check_quiescence(&mut self, step: Step<'_>, run: &mut ProcessRunRecord, raft: &Raft) -> Verdict {
        let Step { id, before, after } = step;
        if !still_leads(before, after) || before.last != after.last {
            run.leadership.grew_at = self.now;
        }
        if raft.is_quiescent() {
            self.quiescent_at.insert((id, after.term), self.now);
        }
        if !raft.is_quiescent() || !after.leads() {
            return Ok(());
        }
        let configuration = self.written.configuration(run.log.configurations().last().copied());
        let is_quiescent = |other: &NodeId| {
            let rest = self.quiescent_at.get(&(*other, after.term));
            *other == id || rest.is_some_and(|at| *at >= run.leadership.grew_at)
        };
        let awake: Vec<NodeId> = configuration.members().into_iter().filter(|other| !is_quiescent(other)).collect();
        ensure!(
            "leaders_rest_last",
            id,
            awake.is_empty(),
            "n{id}@{} is quiescent, but {awake:?} never were since its log ends at {}",
            after.term,
            after.last
        );
        Ok(())
    }

    /// Checks that a leader steps down when it has not heard from a quorum for a minimum election timeout, because it
    /// may have been replaced (dissertation 6.2).
    fn check_quorum_contact(&self, step: Step<'_>, run: &mut ProcessRunRecord, raft: &Raft) -> Verdict {
        let Step { id, before, after } = step;
        let now = run.leadership.now;
        let did_without = std::mem::replace(&mut run.leadership.was_quiescent, raft.is_quiescent());
        if !still_leads(before, after) {
            run.leadership.heard.clear();
        }
        if !still_leads(before, after)
            || did_without
            || raft.is_quiescent()
            || before.configured_at != after.configured_at
        {
            run.leadership.counts_from = now;
        }
        if let (Some((from, term)), InputSummary::Matched { .. } | InputSummary::Refused { .. }) =
            (run.leadership.answer, run.cause)
            && term == after.term
        {
            run.leadership.heard.insert(from, now);
        }
        if !after.leads() || run.cause != InputSummary::Deadline {
            return Ok(());
        }
        let heard_at = |voter: &NodeId| if *voter == id { now } else { run.leadership.last_contact(*voter) };
        let configuration = self.written.configuration(run.log.configurations().last().copied());
        for set in configuration.voter_sets().filter(|set| !set.is_empty()) {
            let mut times: Vec<Time> = set.iter().map(heard_at).collect();
            times.sort_unstable();
            // The latest time at which the leader had heard from a majority.
            let silence = now.since(times[(set.len() - 1) / 2].max(run.leadership.counts_from));
            ensure!(
                "who_lost_its_quorum_leads_no_more",
                id,
                silence < self.limits.election_timeout_min(),
                "n{id}@{} still leads, but has not heard from a majority of {set:?} for {silence:?}",
                after.term
            );
        }
        Ok(())
    }
}

fn still_leads(before: &CoreState, after: &CoreState) -> bool {
    before.leads() && after.leads() && before.term == after.term
}

/// Returns the sender and the term of a reply.
fn reply_sender_and_term(input: &Input) -> Option<(NodeId, Term)> {
    let Input::Received { from, message } = input else { return None };
    match message {
        Message::PreVoteReply(_) | Message::RequestVoteReply(_) | Message::AppendEntriesReply(_) => {
            Some((*from, message.term()))
        }
        Message::PreVote(_)
        | Message::RequestVote(_)
        | Message::AppendEntries(_)
        | Message::InstallSnapshot(_)
        | Message::TimeoutNow(_) => None,
    }
}

/// Returns whether a step helps to elect a leader, by a vote, a pre-vote or a campaign.
pub(super) fn helps_to_elect(cause: InputSummary, before: &CoreState, after: &CoreState, effects: &[Effect]) -> bool {
    let votes = after.vote.is_some() && (after.vote != before.vote || after.term != before.term);
    let campaigns = after.role == Role::Candidate && (before.role != Role::Candidate || after.term > before.term);
    let is_granted =
        |effect: &Effect| matches!(effect, Effect::Send { message: Message::PreVoteReply(reply), .. } if reply.granted);
    votes || campaigns || (matches!(cause, InputSummary::PreVoteAsked { .. }) && effects.iter().any(is_granted))
}
