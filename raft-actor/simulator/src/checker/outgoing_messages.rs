//! Checks messages when they are sent (Figure 2: update stable storage before responding).

use std::collections::BTreeMap;

use raft_actor::consensus::{
    AppendEntries, AppendOutcome, HardState, LogIndex, LogPosition, Message, NodeId, RequestVote, Term,
};

use super::ClusterRecords;
use super::disk_interface::Disks;
use super::member_record::MemberRecord;
use super::violation::{Verdict, ensure};

impl ClusterRecords {
    /// Checks that the content of a message is durable, that a server votes once in a term, and that a claimed match is
    /// true.
    pub(super) fn check_outgoing_message(
        &mut self,
        members: &BTreeMap<NodeId, MemberRecord>,
        from: NodeId,
        to: NodeId,
        message: &Message,
        disks: &dyn Disks,
    ) -> Verdict {
        let durable = disks.disk(from).map_or_else(HardState::default, |disk| disk.hard_state());
        let term = message.term();
        let spoken = match message {
            // A pre-vote request and a granted reply contain the next term, which no server has entered yet.
            Message::PreVote(_) => Term::ZERO,
            Message::PreVoteReply(reply) if reply.granted => Term::ZERO,
            Message::PreVoteReply(_)
            | Message::RequestVote(_)
            | Message::RequestVoteReply(_)
            | Message::AppendEntries(_)
            | Message::AppendEntriesReply(_)
            | Message::InstallSnapshot(_)
            | Message::TimeoutNow(_) => term,
        };
        ensure!(
            "term_is_durable",
            from,
            durable.term >= spoken,
            "n{from} sends {message:?}, but its disk holds {durable:?}"
        );
        let promises = match message {
            Message::AppendEntriesReply(reply) => reply.damage.is_none(),
            // A damaged member may request pre-votes, so that the others notice it. Its request must claim an empty
            // log, for which no server votes.
            Message::PreVote(request) => request.last > LogPosition::ZERO,
            Message::RequestVote(_) | Message::AppendEntries(_) | Message::TimeoutNow(_) => true,
            // `check_vote` decides whether the server may grant this vote.
            Message::PreVoteReply(_) | Message::RequestVoteReply(_) | Message::InstallSnapshot(_) => false,
        };
        ensure!(
            "the_damaged_promise_nothing",
            from,
            !promises || durable.damage.is_none(),
            "n{from} sends {message:?}, but its log is damaged and not repaired"
        );
        if let Message::RequestVoteReply(_) | Message::AppendEntriesReply(_) = message {
            let own = members.get(&from).and_then(|member| member.run.as_ref()).map(|run| run.state.term);
            let is_passed = own.is_some_and(|own| own > term);
            ensure!(
                "promises_end_with_their_term",
                from,
                !is_passed,
                "n{from} sends {message:?}, but its term is {own:?}"
            );
        }
        match message {
            Message::RequestVote(request) => {
                self.check_transfer_flag(from, request)?;
                self.check_vote_request(members, from, request, durable)
            }
            Message::TimeoutNow(_) => self.check_timeout_now(members, from, to, term, disks),
            Message::RequestVoteReply(reply) if reply.granted => self.check_sent_vote(from, term, to, durable),
            Message::AppendEntries(append) => self.check_append(members, from, append),
            Message::AppendEntriesReply(reply) => match reply.outcome {
                AppendOutcome::Matched { durable } => self.check_acked_index(members, from, term, durable, disks),
                AppendOutcome::Conflict { .. } | AppendOutcome::Stale => Ok(()),
            },
            Message::PreVote(request) => {
                self.situations.on_pre_vote(members, from, request.term);
                Ok(())
            }
            // No server sends this message: a snapshot travels in chunks, and the receiver creates the message from
            // them.
            Message::InstallSnapshot(_) => Ok(()),
            Message::PreVoteReply(_) | Message::RequestVoteReply(_) => Ok(()),
        }
    }

    fn check_vote_request(
        &mut self,
        members: &BTreeMap<NodeId, MemberRecord>,
        from: NodeId,
        request: &RequestVote,
        durable: HardState,
    ) -> Verdict {
        let term = request.term;
        let campaign = members.get(&from).and_then(|member| member.run.as_ref()).and_then(|run| run.campaign);
        let is_own = campaign == Some((term, request.last));
        ensure!("own_log_is_told", from, is_own, "n{from} sends {request:?}, but campaigned with {campaign:?}");
        if let Some(candidates) = self.elections.record_vote_request(from, term, request.last) {
            self.situations.contested_election += u64::from(candidates == 2);
        }
        self.check_sent_vote(from, term, from, durable)
    }

    fn check_sent_vote(&mut self, voter: NodeId, term: Term, candidate: NodeId, durable: HardState) -> Verdict {
        self.elections.record_vote(voter, term, candidate)?;
        let is_durable = durable.term > term || (durable.term == term && durable.vote == Some(candidate));
        ensure!(
            "vote_is_durable",
            voter,
            is_durable,
            "n{voter} sends its vote for n{candidate} in term {term}, but its disk holds {durable:?}"
        );
        Ok(())
    }

    fn check_append(&self, members: &BTreeMap<NodeId, MemberRecord>, from: NodeId, append: &AppendEntries) -> Verdict {
        let AppendEntries { term, prev, entries, commit, round: _, rest, repair: _ } = append;
        let is_leader = self.elections.leads(from, *term);
        ensure!(
            "leaders_replicate",
            from,
            is_leader,
            "n{from} sends AppendEntries in term {term}, which it does not lead"
        );
        let is_committed = *commit <= self.commits.last().index;
        ensure!(
            "commit_is_durable",
            from,
            is_committed,
            "n{from} announces commit index {commit}, which no member has reached"
        );
        let is_level = !rest || (entries.is_empty() && *commit == prev.index);
        ensure!(
            "only_the_level_rest",
            from,
            is_level,
            "n{from} makes its group quiescent after {prev}, but {commit} is committed"
        );
        let is_known = prev.index == LogIndex::ZERO || self.written.get(*prev).is_some();
        ensure!("log_matching", from, is_known, "n{from} sends entries after {prev}, which no member has written");
        let mut last = *prev;
        for entry in entries.iter() {
            let follows = self.written.get(entry.position).is_some_and(|known| known.prev == last);
            ensure!("log_matching", from, follows, "n{from} sends {} after {last}", entry.position);
            last = entry.position;
        }
        let run = members.get(&from).and_then(|member| member.run.as_ref());
        let run = run.filter(|run| run.state.leads() && run.state.term == *term);
        let is_own = run.is_none_or(|run| run.log.contains(last) || last.index < run.log.base().index);
        ensure!(
            "log_matching",
            from,
            is_own && last.term <= *term,
            "n{from}@{term} sends {last}, which is not in its log"
        );
        Ok(())
    }

    /// Checks a follower's claim that its durable log equals the leader's up to this index.
    fn check_acked_index(
        &self,
        members: &BTreeMap<NodeId, MemberRecord>,
        from: NodeId,
        term: Term,
        claimed: LogIndex,
        disks: &dyn Disks,
    ) -> Verdict {
        let Some(disk) = disks.disk(from) else {
            ensure!(
                "match_is_durable",
                from,
                claimed == LogIndex::ZERO,
                "n{from} claims to match through {claimed}, but has no disk"
            );
            return Ok(());
        };
        let here = disk.position_at(claimed);
        let is_durable = here.is_some() || claimed < disk.base().index;
        ensure!(
            "match_is_durable",
            from,
            is_durable,
            "n{from} claims that {claimed} is durable, but its disk ends at {}",
            disk.last()
        );
        let has_no_later_term = here.is_none_or(|here| here.term <= term);
        ensure!(
            "match_is_the_leaders",
            from,
            has_no_later_term,
            "n{from} claims in term {term} to match the leader at {here:?}"
        );
        let leader = self.elections.leader_of(term);
        let run = leader.and_then(|id| members.get(&id)).and_then(|member| member.run.as_ref());
        if let (Some(run), Some(here)) = (run.filter(|run| run.state.leads() && run.state.term == term), here) {
            let there = run.log.position_at(claimed);
            let is_same = there == Some(here) || claimed < run.log.base().index;
            ensure!(
                "match_is_the_leaders",
                from,
                is_same,
                "n{from} claims to match at {here}, but the leader has {there:?}"
            );
        }
        Ok(())
    }
}
