//! The changes of the membership that a leader makes without an operator, if its rules allow them.
//!
//! From time to time the leader's node calls [`Upkeep::look`]. The answer is a membership that the node requests like
//! one that an operator wants ([`Input::ChangeMembership`](crate::Input::ChangeMembership)). So these changes can do
//! nothing that an operator could not do, and at most one is in progress.
//!
//! Safety does not depend on these rules. They protect the cluster's ability to serve: the voters that answer the
//! leader now must be a majority of the voters before the change *and* after it. So no change makes the cluster rely on
//! a voter that is gone, or on the new one. The one exception is a cluster with a single voter, which could otherwise
//! never get a second one.
//!
//! A voter is gone if the leader hears nothing from it. The leader adds up this absence from one periodic check to the
//! next. It does not subtract two readings of the clock, because then a leader that was paused for an hour would find
//! that all others were gone for an hour. A new leader counts from zero.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crate::moves::Moves;
use crate::{Configuration, Membership, MovedServer, NodeId, Raft, Role, Settings, Term, Time, Wish};

/// How often a leader checks whether the membership should change, unless its election timeout is longer than this.
const LOOK_EVERY: Duration = Duration::from_secs(1);
/// How long a member must have been silent before the leader removes it because a server with its id and another disk
/// has appeared. Until then, that server may be one that was started under the member's id by mistake.
const DISK_LOST_AFTER: Duration = Duration::from_secs(10);
/// How long a future voter may be silent before the leader calls off the change that waits for it.
const GIVEN_UP_AFTER: Duration = Duration::from_secs(300);
/// Maximum number of voters that a cluster gets without an operator. More voters make every commit slower, and the
/// cluster hardly safer.
const VOTERS_MAX: usize = 7;

/// What a leader may change without an operator. By default, only the addresses of members that have
/// [moved](Upkeep::moved).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct UpkeepRules {
    /// Whether servers that wait to be added become voters, or learners if there are seven voters already. If so, a
    /// member whose disk was replaced is also removed and added again.
    pub adds_servers: bool,
    /// How long a voter must be silent before a server that waits to be added replaces it. With `None`, silent voters
    /// are never replaced.
    pub replaces_after: Option<Duration>,
}

/// A server that waits to be added, and that the leader can reach. If it has the id of a member, it has another disk than
/// the member had. The leader can then reach it only after it has removed that member.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct WaitingServer {
    /// The id of the server that waits to be added.
    pub id: NodeId,
    /// The address of the server that waits to be added.
    pub address: String,
}

/// The state that a leader keeps between its periodic checks of the membership.
#[derive(Debug, Clone)]
pub struct Upkeep {
    rules: UpkeepRules,
    /// The term in which this leader measured how long the other members have been silent.
    term: Term,
    looked_at: Time,
    /// How long the leader has heard nothing from each other member.
    absences: BTreeMap<NodeId, Duration>,
    moves: Moves,
}

impl Upkeep {
    /// Creates the state for these rules. No member counts as absent yet.
    pub fn new(rules: UpkeepRules) -> Self {
        Self { rules, term: Term::ZERO, looked_at: Time::ZERO, absences: BTreeMap::new(), moves: Moves::default() }
    }

    /// Records that this server is connected to a member at a new address. A leader writes that address to the log
    /// whatever its rules are, at most once a minute.
    pub fn moved(&mut self, server: MovedServer) {
        self.moves.insert(server);
    }

    /// Records that the connection to `server` was lost, and forgets any new address of it.
    pub fn lost(&mut self, server: NodeId) {
        self.moves.remove(server);
    }

    /// Returns when to call [`look`](Self::look), or [`Time::NEVER`] as long as this member does not lead or has nothing to
    /// change.
    pub fn next_look(&self, raft: &Raft) -> Time {
        let may_change = self.rules != UpkeepRules::default() || !self.moves.is_empty();
        if !may_change || raft.role() != Role::Leader {
            Time::NEVER
        } else if self.term != raft.term() {
            Time::ZERO
        } else {
            self.looked_at.after(interval(raft.settings()))
        }
    }

    /// Returns the membership that this leader should change to now, if any. `waiting` are the servers that wait to be
    /// added.
    pub fn look(&mut self, raft: &Raft, waiting: &[WaitingServer], now: Time) -> Option<Membership> {
        if !self.measure(raft, now) {
            return None;
        }
        let (index, configuration) = raft.log().configuration_entry();
        if index > raft.commit() || configuration.is_joint() {
            return None;
        }
        match &configuration.wish {
            Some(wish) if self.rules != UpkeepRules::default() => self.call_off(configuration, wish),
            Some(_) => None,
            None => self.moves.next_record(configuration, now).or_else(|| self.change(configuration, waiting)),
        }
    }

    /// Updates how long each member has been silent. Returns false at a leader's first check, because it does not know
    /// yet which members answer it.
    fn measure(&mut self, raft: &Raft, now: Time) -> bool {
        let since = std::mem::replace(&mut self.looked_at, now);
        if std::mem::replace(&mut self.term, raft.term()) != raft.term() {
            self.absences.clear();
            self.absences.extend(raft.peers().map(|(id, _)| (id, Duration::ZERO)));
            return false;
        }
        let passed = now.since(since).min(interval(raft.settings()) * 2);
        let before = std::mem::take(&mut self.absences);
        for (id, peer) in raft.peers() {
            // While the group is quiescent, the hosts of its members show that they are alive.
            let is_heard = raft.rests() || peer.last_contact.is_some_and(|at| at >= since);
            let absence = before.get(&id).copied().unwrap_or_default();
            self.absences.insert(id, if is_heard { Duration::ZERO } else { absence + passed });
        }
        true
    }

    /// Returns how long a member has been silent. For the leader itself that is zero.
    fn absence(&self, id: NodeId) -> Duration {
        self.absences.get(&id).copied().unwrap_or_default()
    }

    /// Returns the membership to change to next, if any. No other change may be in progress.
    fn change(&self, configuration: &Configuration, waiting: &[WaitingServer]) -> Option<Membership> {
        let Configuration { voters, learners, .. } = configuration;
        let present = voters.iter().filter(|id| self.absence(**id).is_zero()).count();
        if present < majority(voters.len()) {
            return None;
        }
        let is_lost =
            |server: &&WaitingServer| configuration.is_member(server.id) && self.absence(server.id) >= DISK_LOST_AFTER;
        if let Some(lost) = waiting.iter().find(is_lost).filter(|_| self.rules.adds_servers) {
            // Remove the member first. The server with the new disk keeps waiting, and is added by the first check
            // after the removal is complete.
            let without = |ids: &BTreeSet<NodeId>| ids.iter().copied().filter(|id| *id != lost.id).collect::<Vec<_>>();
            return Some(Membership::of_voters(without(voters)).learners(without(learners)));
        }
        let WaitingServer { id, address } = waiting.iter().find(|server| !configuration.is_member(server.id))?;
        let (mut voters, mut learners) = (voters.clone(), learners.clone());
        if let Some(gone) = self.gone(&voters) {
            voters.remove(&gone);
            voters.insert(*id);
        } else if !self.rules.adds_servers {
            return None;
        } else if voters.len() >= VOTERS_MAX {
            learners.insert(*id);
        } else if present >= majority(voters.len() + 1) || voters.len() == 1 {
            voters.insert(*id);
        } else {
            return None;
        }
        Some(Membership::of_voters(voters).learners(learners).address(*id, address))
    }

    /// Returns the voter that has been silent for longest, if the rules allow replacing it by now.
    fn gone(&self, voters: &BTreeSet<NodeId>) -> Option<NodeId> {
        let after = self.rules.replaces_after?;
        let longest = voters.iter().copied().max_by_key(|id| self.absence(*id))?;
        (self.absence(longest) >= after && !self.absence(longest).is_zero()).then_some(longest)
    }

    /// Returns the membership without the future voters that do not answer, because the change would wait for them for
    /// ever. Current voters that they were to replace keep their votes.
    fn call_off(&self, configuration: &Configuration, wish: &Wish) -> Option<Membership> {
        let Configuration { voters, learners, .. } = configuration;
        let is_given_up = |id: &NodeId| !voters.contains(id) && self.absence(*id) >= GIVEN_UP_AFTER;
        if !wish.voters.iter().any(is_given_up) {
            return None;
        }
        let (voters, learners) =
            if wish.voters.is_superset(voters) { (&wish.voters, &wish.learners) } else { (voters, learners) };
        let rest = |ids: &BTreeSet<NodeId>| ids.iter().copied().filter(|id| !is_given_up(id)).collect::<Vec<_>>();
        Some(Membership::of_voters(rest(voters)).learners(rest(learners)))
    }
}

/// Returns the time between two checks of the membership. In that time, the leader hears from every member that
/// answers.
fn interval(settings: &Settings) -> Duration {
    LOOK_EVERY.max(settings.election_timeout_min())
}

/// Returns the size of the smallest majority of this many voters.
fn majority(voters: usize) -> usize {
    voters / 2 + 1
}

#[cfg(test)]
mod tests;
