//! How a leader changes the membership (§6, dissertation chapter 4).
//!
//! 1. The leader receives a request, and appends the first configuration of the change. That configuration takes effect
//!    at once ([`Leader::change_membership`]).
//! 2. Once it is committed, the current leader continues the change without another request, even if an earlier leader
//!    began it. When the future voters have caught up, and enough voters are present (`voter_presence`), it appends the
//!    joint configuration, and after that the last one ([`Leader::continue_change`]).
//! 3. A leader that is not in the last configuration replicates and commits it without counting itself, and then steps
//!    down (dissertation 4.2.2).
//!
//! A server that is not in the latest configuration of the leader's log no longer counts (dissertation 4.2.3).
//! `removed_members` describes how it learns of its removal.

use std::collections::{BTreeMap, BTreeSet};

use super::{Leader, NextRole, ReplicatedPeer};
use crate::catch_up::CatchUp;
use crate::common_state::CommonState;
use crate::progress::Progress;
use crate::{
    ChangeOrigin, Configuration, DesiredMembership, Effect, Effects, Entries, Entry, LogIndex, LogPosition,
    MembershipRefusal, NodeId, Payload, PresenceCheck, ProposalId, Round, membership,
};

/// What a leader remembers about a membership change besides its log.
#[derive(Debug, Clone, Default)]
pub(super) struct PendingChange {
    /// The source of the next request.
    origin: ChangeOrigin,
    /// The voters of the waiting change, if it was forced.
    forced: Option<BTreeSet<NodeId>>,
    /// How well each future voter keeps up with the log.
    catching_up: BTreeMap<NodeId, CatchUp>,
    /// The check that began when all future voters had caught up.
    check: Option<PresenceCheck>,
}

#[cfg(feature = "explore")]
crate::state_key::key_fields!(PendingChange { relative: [catching_up, check], exact: [origin, forced] });

impl Leader {
    pub(crate) fn set_change_origin(&mut self, origin: ChangeOrigin) {
        self.change.origin = origin;
    }

    /// Begins a membership change, or refuses it with the reason.
    pub(crate) fn change_membership(
        &mut self,
        common: &mut CommonState,
        id: ProposalId,
        wanted: DesiredMembership,
        effects: &mut Effects,
    ) {
        let origin = std::mem::take(&mut self.change.origin);
        let voters = wanted.voters.clone();
        let outcome = self.next_configuration(common, wanted, origin);
        let outcome = outcome.map(|configuration| self.append_configuration(common, configuration, effects));
        // A change that is already waiting may be forced by a second request.
        if origin == ChangeOrigin::Forced && *common.log().configuration().next_voters() == voters {
            self.change.forced = Some(voters);
        }
        effects.push(Effect::MembershipChange { id, outcome });
    }

    fn next_configuration(
        &self,
        common: &CommonState,
        wanted: DesiredMembership,
        origin: ChangeOrigin,
    ) -> Result<Configuration, MembershipRefusal> {
        if common.transfer.is_some() {
            // A leader that is handing over its leadership appends nothing (dissertation 3.10).
            return Err(MembershipRefusal::HandingOver);
        }
        // Before this leader has committed an entry of its own term, another leader's configuration may be committed
        // that this log lacks. The new configuration might then share no majority with it (raft-dev, July 2015).
        if common.commit() < self.noop {
            return Err(MembershipRefusal::NotReady);
        }
        let (index, current) = common.log().configuration_entry();
        // One change at a time: the majorities of two consecutive configurations overlap, but not those of more distant
        // ones (§6).
        if index > common.commit() || current.is_joint() {
            // The record of a founder's disk is no change that the caller has to know about.
            let is_record = |before: &Configuration| {
                Configuration { directories: current.directories.clone(), ..before.clone() } == *current
            };
            if common.log().configuration_through(index.prev()).is_some_and(is_record) {
                return Err(MembershipRefusal::NotReady);
            }
            return Err(MembershipRefusal::InProgress);
        }
        // If the change to these voters is already waiting, only `continue_change` gives them their votes, after its
        // check.
        let is_waiting = current.wish.is_some() && *current.next_voters() == wanted.voters;
        // A learner of an idle group looks up to date long after it has died or lost its disk. The check before this
        // request has waited an election timeout for such a learner. It now waits like any future voter.
        let lately = common.settings.election_timeout_min() / 2;
        let last_contact = |id| self.progress(id).and_then(|progress| progress.status().last_contact);
        let answers = |id| last_contact(id).is_some_and(|at| common.now.since(at) < lately);
        let is_ready = |id| (!common.checks_presence || (!is_waiting && answers(id))) && self.has_caught_up(common, id);
        let mut next = membership::begin_change(current, wanted, &common.identities, is_ready)?;
        if next.wish.is_some() && !is_waiting {
            mark_if_automatic(&mut next, origin, common);
        }
        Ok(next)
    }

    /// Returns whether a peer may become a voter (dissertation 4.2.1). It must durably hold the latest configuration.
    /// It may lack no more entries than can be in flight to it, and if it lacks any, it must keep up with the log. So
    /// it can vote, and commits do not wait long for it.
    pub(super) fn has_caught_up(&self, common: &CommonState, id: NodeId) -> bool {
        let (configured_at, _) = common.log().configuration_entry();
        let last = common.log().last().index;
        let timeout = common.settings.election_timeout_min();
        self.progress(id).map(Progress::matched).is_some_and(|matched| {
            let missing_bytes = common.log().bytes_between(matched, last);
            let is_in_log = matched >= common.log().base().index;
            let keeps_up =
                || self.change.catching_up.get(&id).is_some_and(|rounds| rounds.keeps_up(common.now, timeout));
            is_in_log
                && matched >= configured_at.max(self.noop)
                && missing_bytes <= common.settings.inflight_bytes_max
                && (matched == last || keeps_up())
        })
    }

    /// Measures how well the future voters keep up with the log.
    fn measure_catch_up(&mut self, common: &CommonState) {
        let configuration = common.log().configuration();
        let Some(wish) = &configuration.wish else { return };
        let last = common.log().last().index;
        let timeout = common.settings.election_timeout_min();
        for id in wish.voters.difference(&configuration.voters) {
            let matched = self.progress(*id).map_or(LogIndex::ZERO, Progress::matched);
            let rounds = self.change.catching_up.entry(*id).or_insert_with(|| CatchUp::begin(last, common.now));
            rounds.record_match_index(matched, last, common.now, timeout);
        }
    }

    /// Returns the joint configuration, if all future voters have caught up and enough voters are present.
    fn joint_configuration_if_ready(
        &mut self,
        common: &mut CommonState,
        effects: &mut Effects,
    ) -> Option<Configuration> {
        self.measure_catch_up(common);
        // Take the check out, so that its answers are not used later if a future voter has fallen behind.
        let check = self.change.check.take();
        let current = common.log().configuration();
        let next = membership::promote_future_voters(current, &common.identities, |id| self.has_caught_up(common, id))?;
        if self.change.forced.is_some() || !common.checks_presence {
            return Some(next);
        }
        let Some(check) = check else {
            self.change.check = Some(self.begin_presence_check(common, common.now));
            self.send_heartbeats(common, effects);
            return None;
        };
        let presence = self.presence(common, &check, common.now);
        let origin = if current.awaits_automatic_voters() { ChangeOrigin::Automatic } else { ChangeOrigin::Operator };
        // The voter that is to be replaced may have returned since `Autopilot` last looked.
        let are_gone = current.voters.difference(&next.voters).all(|id| presence.is_silent(*id));
        let is_wanted = origin == ChangeOrigin::Operator || are_gone;
        if is_wanted && presence.allows_change(current, &next.voters, origin) == Some(Ok(())) {
            return Some(next);
        }
        self.change.check = Some(check).filter(|check| common.now < check.deadline());
        None
    }

    /// Prepares to record the founders that have become known.
    pub(crate) fn check_records(&mut self, common: &mut CommonState) {
        if common.identities.with_missing_records(common.log().configuration()).is_some() {
            self.may_need_configuration = true;
            self.wake(common);
        }
    }

    /// Restarts replication to a peer that has come back with a different disk. What it acknowledged before no longer
    /// counts.
    pub(crate) fn on_peer_disk_changed(&mut self, peer: NodeId) {
        self.forget_removed(peer);
        let last_round = self.rounds.last();
        if let Some(progress) = self.peer_progress_mut(peer) {
            progress.reset_for_new_disk(last_round);
        }
    }

    /// Continues the change that the latest configuration belongs to, once it is committed. This costs almost nothing
    /// while no change is in progress.
    pub(super) fn continue_change(&mut self, common: &mut CommonState, effects: &mut Effects) -> NextRole {
        let is_voter = common.quorum.contains(common.id);
        if is_voter && !common.quorum.is_joint() && !self.may_need_configuration {
            return NextRole::Stay;
        }
        let (index, configuration) = common.log().configuration_entry();
        if common.commit() < index.max(self.noop) {
            return NextRole::Stay;
        }
        let next = if configuration.is_joint() {
            // End the joint configuration even if an earlier leader wrote it, because that leader may be gone.
            membership::leave_joint(configuration)
        } else if is_voter {
            let recorded = common.identities.with_missing_records(configuration);
            self.may_need_configuration = recorded.is_some() || configuration.wish.is_some();
            recorded.or_else(|| self.joint_configuration_if_ready(common, effects))
        } else {
            None
        };
        match next {
            Some(next) if common.transfer.is_none() => {
                self.append_configuration(common, next, effects);
                NextRole::Stay
            }
            // A transfer is in progress. The next leader continues the change, or this one does if the transfer fails.
            Some(_) | None if is_voter => NextRole::Stay,
            Some(_) | None => {
                // Step down only now. Until this configuration was committed, this leader may have been the only member
                // that could complete the change (§6, dissertation 4.2.2). A last heartbeat tells the others what is
                // committed, so that they need not wait for the next leader.
                self.send_heartbeats(common, effects);
                NextRole::BecomeFollower
            }
        }
    }

    /// Appends a configuration. It takes effect at once (§6).
    fn append_configuration(
        &mut self,
        common: &mut CommonState,
        configuration: Configuration,
        effects: &mut Effects,
    ) -> LogPosition {
        let before = common.log().last().index;
        let position = LogPosition::new(common.term(), before.next());
        let payload = Payload::Configuration(Box::new(configuration));
        common.append(Entries::from_iter([Entry { position, payload }]), effects);
        let mut known = std::mem::take(&mut self.peers);
        self.track_removed_peers(common, &mut known);
        self.peers = peers(common, known, before, self.rounds.last());
        let wish = common.log().configuration().wish.as_ref();
        self.may_need_configuration = true;
        let forced = self.change.forced.take().filter(|voters| wish.is_some_and(|wish| wish.voters == *voters));
        self.change = PendingChange { forced, ..PendingChange::default() };
        position
    }
}

/// Returns the content of a leader's first entry. The group's first leader records the disks and the founding in it.
pub(super) fn first_payload(common: &CommonState, electors: &[NodeId]) -> Payload {
    let recorded = common.identities.entry_of_first_leader(common.log(), electors);
    recorded.map_or(Payload::Noop, |configuration| Payload::Configuration(Box::new(configuration)))
}

/// Records in a configuration that waits for future voters whether a leader has chosen them by itself; see
/// [`Configuration::awaits_automatic_voters`].
fn mark_if_automatic(waiting: &mut Configuration, origin: ChangeOrigin, common: &CommonState) {
    let mut future = Configuration { voters_outgoing: waiting.voters.clone(), ..Configuration::default() };
    future.voters.extend(waiting.future_voters());
    waiting.directories.retain(|id, _| !future.voters.contains(id));
    if origin == ChangeOrigin::Automatic {
        common.identities.record(&mut future);
        waiting.directories.extend(future.directories);
    }
}

/// Returns all other members of the latest configuration, by ascending id. `known` holds the replication states so far.
/// A new peer's log is assumed to end at `last`, like this leader's, and its replies to messages up to number
/// `last_round` are ignored as outdated.
pub(super) fn peers(
    common: &CommonState,
    mut known: Vec<ReplicatedPeer>,
    last: LogIndex,
    last_round: Round,
) -> Vec<ReplicatedPeer> {
    let others = common.log().configuration().members().into_iter().filter(|id| *id != common.id);
    let peer = |id| match known.iter().position(|peer| peer.id == id) {
        Some(at) => known.swap_remove(at),
        None => ReplicatedPeer { id, progress: Progress::new(last, last_round, common.now) },
    };
    others.map(peer).collect()
}
