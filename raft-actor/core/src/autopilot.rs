//! The changes of the membership that a leader makes without an operator, if its rules allow them.
//!
//! From time to time the leader's node calls [`Autopilot::poll`]. The answer is a membership that the node requests like
//! one that an operator wants ([`Input::ChangeMembership`](crate::Input::ChangeMembership)). So these changes can do
//! nothing that an operator could not do, and at most one is in progress. Safety does not depend on these rules, and
//! `voter_presence` keeps each change from putting the majority at risk.
//!
//! # What comes first
//!
//! 1. A voter that was removed because its disk was replaced is added again.
//! 2. A voter whose disk was replaced is removed. A learner is bound to no disk, so it just keeps its place.
//! 3. A voter that is gone is replaced.
//! 4. A server is added. If voters may be replaced, this waits while one is silent, because it may need that server.
//!
//! # Why each change ends
//!
//! A change waits only for future voters. Each check either finds that they have come closer to the end of the log than
//! ever before, which cannot go on for ever, or counts the time against them (`promotion_attempts`). When that time is
//! up, the change is called off. The server is tried again later, after the others. A replacement is also called off
//! when the voter answers again. Each leader continues from the log and from the servers that wait, so no step depends
//! on the memory of the leader that took the step before.
//!
//! A voter is gone if the leader hears nothing from it. The leader adds up this absence from one periodic check to the
//! next. It does not subtract two readings of the clock, because then a leader that was paused for an hour would find
//! that all others were gone for an hour. A new leader counts from zero.

mod promotion_attempts;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crate::address_changes::MovedMembers;
use crate::{
    ChangeOrigin, Configuration, DesiredMembership, LogIndex, MovedServer, NodeId, PresenceCheck, PresenceFindings,
    Raft, Role, Settings, TargetMembership, Term, Time,
};
use promotion_attempts::{PromotionAttempts, STALL_TIMEOUT_MAX, STALL_TIMEOUT_MIN};

/// How often a leader checks whether the membership should change, unless its election timeout is longer than this.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// How long a voter must have been silent before the leader removes it because a server with its id and another disk
/// has appeared. Until then, that server may be one that was started under the member's id by mistake.
const DISK_LOST_AFTER: Duration = Duration::from_secs(10);
/// Maximum number of voters that a cluster gets without an operator. More voters make every commit slower, and the
/// cluster hardly safer.
const VOTERS_MAX: usize = 7;
/// Maximum number of removed voters that are remembered.
const FORMER_VOTERS_MAX: usize = 64;

/// What a leader may change without an operator. By default, only the addresses of members that have
/// [moved](Autopilot::record_moved_server).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
pub struct AutopilotRules {
    /// Whether servers that wait to be added become voters, or learners if there are seven voters already. If so, a
    /// voter whose disk was replaced is also removed and added again.
    pub adds_servers: bool,
    /// How long a voter must be silent before a server that waits to be added replaces it. With `None`, silent voters
    /// are never replaced.
    pub replaces_after: Option<Duration>,
}

/// A server that waits to be added, and that the leader can reach. If it has the id of a voter, it has another disk than
/// the voter had. The leader can then reach it only after it has removed that voter.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct WaitingServer {
    /// The id of the server that waits to be added.
    pub id: NodeId,
    /// The address of the server that waits to be added.
    pub address: String,
}

/// The state that a leader keeps between its periodic checks of the membership.
#[derive(Debug, Clone, Hash)]
pub struct Autopilot {
    rules: AutopilotRules,
    /// The term in which this leader measured how long the other members have been silent.
    term: Term,
    looked_at: Time,
    /// How long the leader has heard nothing from each other member.
    absences: BTreeMap<NodeId, Duration>,
    /// The check of the members that began at the last look, and what the one before it has found.
    check: Option<PresenceCheck>,
    presence: PresenceFindings,
    attempts: PromotionAttempts,
    /// The voters that were removed without a replacement. If such a server waits again, it has a new disk.
    former_voters: BTreeSet<NodeId>,
    /// The index through which `former_voters` reflects the committed configurations.
    followed: LogIndex,
    moves: MovedMembers,
}

impl Autopilot {
    /// Creates the state for these rules. No member counts as absent yet.
    pub fn new(rules: AutopilotRules) -> Self {
        Self {
            rules,
            term: Term::ZERO,
            looked_at: Time::ZERO,
            absences: BTreeMap::new(),
            check: None,
            presence: PresenceFindings::default(),
            attempts: PromotionAttempts::default(),
            former_voters: BTreeSet::new(),
            followed: LogIndex::ZERO,
            moves: MovedMembers::default(),
        }
    }

    /// Records that this server is connected to a member at a new address. A leader writes that address to the log
    /// whatever its rules are, at most once a minute.
    pub fn record_moved_server(&mut self, server: MovedServer) {
        self.moves.insert(server);
    }

    /// Records that the connection to `server` was lost, and forgets any new address of it.
    pub fn lost(&mut self, server: NodeId) {
        self.moves.remove(server);
    }

    /// Records that `server` has received this many bytes of a snapshot. That is progress which its log does not show.
    pub fn snapshot_received(&mut self, server: NodeId, bytes: u64) {
        self.attempts.snapshot_received(server, bytes);
    }

    /// Notes which voters the committed configurations have removed. Call this in every role, so that this member knows
    /// them when it leads, even if those entries are compacted by then.
    pub fn follow(&mut self, raft: &Raft) {
        if !self.rules.adds_servers || self.followed >= raft.commit() {
            return;
        }
        for (_, configuration) in raft.log().configurations(self.followed.next(), raft.commit()) {
            let Configuration { voters, voters_outgoing, learners, .. } = configuration;
            if voters.is_subset(voters_outgoing) {
                self.former_voters.extend(voters_outgoing.iter().filter(|id| !learners.contains(id)));
            }
            let learners = configuration.wish.as_ref().map_or(learners, |wish| &wish.learners);
            self.former_voters.retain(|id| !voters.contains(id) && !learners.contains(id));
        }
        while self.former_voters.len() > FORMER_VOTERS_MAX {
            self.former_voters.pop_first();
        }
        self.followed = raft.commit();
    }

    /// Returns when to call [`poll`](Self::poll), or [`Time::NEVER`] as long as this member does not lead or has nothing to
    /// change.
    pub fn next_deadline(&self, raft: &Raft) -> Time {
        if raft.role() != Role::Leader || (self.moves.is_empty() && !self.is_active(raft.log().configuration())) {
            Time::NEVER
        } else if self.term != raft.term() {
            Time::ZERO
        } else {
            self.looked_at.after(check_interval(raft.settings()))
        }
    }

    /// Returns whether this leader makes automatic changes, or has to end one that a leader with other rules began.
    fn is_active(&self, configuration: &Configuration) -> bool {
        self.rules != AutopilotRules::default() || configuration.awaits_automatic_voters()
    }

    /// Returns the membership that this leader should change to now, if any. `waiting` are the servers that wait to be
    /// added. Request it with the origin [`ChangeOrigin::Automatic`].
    pub fn poll(&mut self, raft: &Raft, waiting: &[WaitingServer], now: Time) -> Option<DesiredMembership> {
        self.follow(raft);
        if !self.update_timers(raft, now) {
            return None;
        }
        let (index, configuration) = raft.log().configuration_entry();
        if index > raft.commit() || configuration.is_joint() {
            return None;
        }
        if let Some(with_addresses) = self.moves.next_membership_to_record(configuration, now) {
            return Some(with_addresses);
        }
        match &configuration.wish {
            Some(wish) if self.is_active(configuration) => self.revise_pending_change(configuration, wish, waiting),
            Some(_) => None,
            None => self.next_change(configuration, waiting),
        }
    }

    /// Updates how long each member has been silent, and each future voter without progress. Returns false at a leader's
    /// first check, because it does not know yet which members answer it.
    fn update_timers(&mut self, raft: &Raft, now: Time) -> bool {
        let since = std::mem::replace(&mut self.looked_at, now);
        let check = std::mem::replace(&mut self.check, raft.begin_presence_check(now));
        self.term = raft.term();
        let Some(presence) = check.and_then(|check| raft.presence(&check, now)) else {
            self.absences.clear();
            self.attempts.reset_progress();
            return false;
        };
        // While the group is quiescent, the hosts of its members show that they are alive.
        self.presence = if raft.is_quiescent() { PresenceFindings::default() } else { presence };
        let passed = now.since(since).min(check_interval(raft.settings()) * 2);
        let before = std::mem::take(&mut self.absences);
        for (id, peer) in raft.peers() {
            let is_heard = raft.is_quiescent() || peer.last_contact.is_some_and(|at| at >= since);
            let absence = before.get(&id).copied().unwrap_or_default();
            self.absences.insert(id, if is_heard { Duration::ZERO } else { absence + passed });
        }
        let last = raft.log().last().index;
        let configuration = raft.log().configuration();
        let future = raft.peers().filter(|(id, _)| configuration.future_voters().any(|future| future == *id));
        self.attempts.record_progress(future.map(|(id, peer)| (id, last.since(peer.matched))), passed);
        self.attempts.forget_failures_of_promoted(&configuration.voters);
        true
    }

    /// Returns how long a member has been silent. For the leader itself that is zero.
    fn silent_for(&self, id: NodeId) -> Duration {
        self.absences.get(&id).copied().unwrap_or_default()
    }

    /// Returns the membership to change to next, if any. No other change may be in progress.
    fn next_change(&self, configuration: &Configuration, waiting: &[WaitingServer]) -> Option<DesiredMembership> {
        let mut spares: Vec<&WaitingServer> =
            waiting.iter().filter(|server| !configuration.is_member(server.id)).collect();
        spares.retain(|server| self.attempts.is_due(server.id));
        spares.sort_by_key(|server| self.attempts.failure_count(server.id));
        let returning = spares.iter().find(|server| self.former_voters.contains(&server.id));
        let returned =
            returning.and_then(|server| self.change_if_safe(configuration, with_voter(configuration, server)));
        returned
            .or_else(|| self.change_replacing_failed_voter(configuration, waiting, spares.first().copied()))
            .or_else(|| self.change_adding_server(configuration, spares.first()?))
    }

    /// Returns the change that removes a voter with a new disk, or else the one in which `spare` replaces a voter.
    fn change_replacing_failed_voter(
        &self,
        configuration: &Configuration,
        waiting: &[WaitingServer],
        spare: Option<&WaitingServer>,
    ) -> Option<DesiredMembership> {
        let is_lost = |id: &&NodeId| self.can_restore_vote(**id, waiting) && self.silent_for(**id) >= DISK_LOST_AFTER;
        let (mut next, leaving) = match configuration.voters.iter().find(is_lost) {
            // The server with the new disk keeps waiting, and is added by the first check after the removal.
            Some(lost) => (members_of(configuration), *lost),
            None => (with_voter(configuration, spare?), self.voter_to_replace(configuration, waiting)?),
        };
        next.voters.remove(&leaving);
        self.change_if_safe(configuration, next)
    }

    fn change_adding_server(&self, configuration: &Configuration, server: &WaitingServer) -> Option<DesiredMembership> {
        let is_silent = |id: &NodeId| !self.silent_for(*id).is_zero();
        if !self.rules.adds_servers
            || (self.rules.replaces_after.is_some() && configuration.voters.iter().any(is_silent))
        {
            return None;
        }
        if configuration.voters.len() < VOTERS_MAX {
            return self.change_if_safe(configuration, with_voter(configuration, server));
        }
        let mut next = members_of(configuration).address(server.id, &server.address);
        next.learners.insert(server.id);
        // Without a majority, the change could not be committed.
        let answering = configuration.voters.iter().filter(|id| !is_silent(id)).count();
        (answering > configuration.voters.len() / 2).then_some(next)
    }

    fn change_if_safe(&self, configuration: &Configuration, next: DesiredMembership) -> Option<DesiredMembership> {
        let outcome = self.presence.allows_change(configuration, &next.voters, ChangeOrigin::Automatic);
        (outcome == Some(Ok(()))).then_some(next)
    }

    /// Returns whether a voter waits with a new disk, and the rules allow giving it its vote back.
    fn can_restore_vote(&self, voter: NodeId, waiting: &[WaitingServer]) -> bool {
        self.rules.adds_servers && waiting.iter().any(|server| server.id == voter)
    }

    /// Returns the voter that has been silent for longest, if the rules allow replacing it by now.
    fn voter_to_replace(&self, configuration: &Configuration, waiting: &[WaitingServer]) -> Option<NodeId> {
        let after = self.rules.replaces_after?;
        let voters = configuration.voters.iter().copied().filter(|id| !self.can_restore_vote(*id, waiting));
        let longest = voters.max_by_key(|id| self.silent_for(*id))?;
        (self.silent_for(longest) >= after && !self.silent_for(longest).is_zero()).then_some(longest)
    }

    /// Returns the membership that should take the place of a change which waits for future voters, if any.
    fn revise_pending_change(
        &mut self,
        configuration: &Configuration,
        wish: &TargetMembership,
        waiting: &[WaitingServer],
    ) -> Option<DesiredMembership> {
        let is_automatic = configuration.awaits_automatic_voters();
        let future: Vec<NodeId> = configuration.future_voters().collect();
        if is_automatic && configuration.voters.difference(&wish.voters).any(|id| self.silent_for(*id).is_zero()) {
            return Some(without_future_voters(configuration, wish, &future));
        }
        // A server that has failed before is no reason to hurry, or two slow ones would displace each other for ever.
        let is_untried = |id| !configuration.is_member(id) && self.attempts.failure_count(id) == 0;
        let is_urgent = self
            .change_replacing_failed_voter(configuration, waiting, waiting.iter().find(|server| is_untried(server.id)))
            .is_some();
        let patience = |id| match (is_urgent, is_automatic) {
            (true, _) => STALL_TIMEOUT_MIN,
            (false, true) => self.attempts.stall_timeout(id),
            (false, false) => STALL_TIMEOUT_MAX,
        };
        let stuck: Vec<NodeId> =
            future.iter().copied().filter(|id| self.attempts.stalled_for(*id) >= patience(*id)).collect();
        if !stuck.is_empty() {
            stuck.iter().for_each(|id| self.attempts.record_failure(*id));
            return Some(without_future_voters(configuration, wish, &stuck));
        }
        let is_addition =
            wish.voters.is_superset(&configuration.voters) && self.former_voters.is_disjoint(&wish.voters);
        if !is_automatic || !is_addition {
            return None;
        }
        let gone = self.voter_to_replace(configuration, waiting)?;
        let voters = wish.voters.iter().copied().filter(|id| *id != gone);
        self.change_if_safe(configuration, DesiredMembership::of_voters(voters).learners(wish.learners.iter().copied()))
    }
}

fn members_of(configuration: &Configuration) -> DesiredMembership {
    DesiredMembership::of_voters(configuration.voters.iter().copied()).learners(configuration.learners.iter().copied())
}

fn with_voter(configuration: &Configuration, server: &WaitingServer) -> DesiredMembership {
    let mut next = members_of(configuration).address(server.id, &server.address);
    next.voters.insert(server.id);
    next
}

/// Returns the membership without some future voters. Current voters that they were to replace keep their votes.
fn without_future_voters(
    configuration: &Configuration,
    wish: &TargetMembership,
    dropped: &[NodeId],
) -> DesiredMembership {
    let Configuration { voters, learners, .. } = configuration;
    let (voters, learners) =
        if wish.voters.is_superset(voters) { (&wish.voters, &wish.learners) } else { (voters, learners) };
    let rest = |ids: &BTreeSet<NodeId>| ids.iter().copied().filter(|id| !dropped.contains(id)).collect::<Vec<_>>();
    DesiredMembership::of_voters(rest(voters)).learners(rest(learners))
}

/// Returns the time between two checks of the membership. In that time, the leader hears from every member that
/// answers.
fn check_interval(settings: &Settings) -> Duration {
    POLL_INTERVAL.max(settings.election_timeout_min())
}

#[cfg(test)]
mod tests;
