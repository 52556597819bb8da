//! Membership changes that were requested at this node, or forwarded to it.
//!
//! A change waits for a leader like other requests ([`forwarding`](crate::node::requests::forwarding)). The leader holds it until the members have shown
//! whether they are present, and the core's module `presence` decides what follows from that. Once the change has
//! begun, its first configuration is in the log, and the term and index of that entry identify the change. Every member
//! that has the entry can see from its own log how the change proceeds. So the caller learns the outcome even if
//! another node leads by then.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use raft_actor_core::{
    ChangeOrigin, Configuration, DesiredMembership, Input, LeaderInput, LogPosition, MembershipChangeState,
    MembershipRefusal, NodeId, PresenceCheck, PresenceFindings, ProposalId, QuorumShortfall, ReadId, ReadKind, Term,
    Time,
};

use super::removal;
use super::successors::Successors;
use crate::callers::Failure;
use crate::envelope::codec::CONFIGURATION_BYTES_MAX;
use crate::envelope::{Forward, ForwardError};
use crate::executable::PeerExecutables;
use crate::handle::{ChangeMembership, ChangePurpose, MembershipError, Responder, StopReason, decode_request};
use crate::node::MemberSetup;
use crate::node::context::{Order, PartContext};
use crate::node::parts::Part;
use crate::node::requests::incoming;
use crate::node::requests::leader_request::LeaderRequest;
use crate::node::status::StatusPublisher;

/// Maximum number of changes that a node keeps at a time. More than one can be in progress only if each replaces the
/// one before it.
const CHANGES_MAX: usize = 64;

/// Maximum size of a wanted membership. A joint configuration holds two memberships, and must stay well below the size
/// that followers accept.
const MEMBERSHIP_BYTES_MAX: usize = CONFIGURATION_BYTES_MAX / 4;
/// Upper bound for the bytes that a member takes in an encoded configuration, without its address.
const MEMBER_BYTES: usize = 80;

/// A request to change the membership.
pub(crate) struct Change {
    pub(crate) wanted: DesiredMembership,
    /// If set, the change is refused unless the group has this membership, or a change to it is in progress.
    pub(crate) instead_of: Option<DesiredMembership>,
    pub(crate) purpose: ChangePurpose,
    pub(crate) deadline: Time,
    pub(crate) responder: Responder<Result<LogPosition, MembershipError>>,
}

impl Change {
    pub(in crate::node) fn answer(self, outcome: Result<LogPosition, MembershipError>) {
        self.responder.answer(outcome);
    }

    /// Tells the caller that the deadline has passed, although the change may have begun. `latest`: the configuration
    /// that this node knows.
    pub(in crate::node) fn time_out(self, latest: &Configuration) {
        let error = match &latest.wish {
            Some(wish) if latest.leads_to(&self.wanted) => {
                let waiting_for = wish.voters.difference(&latest.voters).copied().collect();
                MembershipError::NotCaughtUp { waiting_for }
            }
            Some(_) | None => MembershipError::TimedOut { maybe_applied: true },
        };
        self.answer(Err(error));
    }
}

/// The membership changes that may be in the log, and whose callers have no answer yet.
#[derive(Default)]
pub(crate) struct Changes {
    /// Requests for which this leader checks which members are present. Nothing of them is in the log.
    checking: Vec<(PresenceCheck, Box<Change>)>,
    /// Questions whether a member can stop, for which this halted member asks the voters, each with the end of that check.
    checking_halts: Vec<(Time, Box<Change>)>,
    /// The change that was passed to the core, until the core accepts or refuses it.
    proposing: Option<Box<Change>>,
    /// Changes that were forwarded to a leader whose answer will not come, with the term of that leader. The log of the
    /// next leader shows whether they have begun.
    in_doubt: Vec<(Term, Box<Change>)>,
    /// Changes in progress, with the term and index of the first configuration that each of them has added to the log.
    begun: Vec<(LogPosition, Box<Change>)>,
    /// Which voters could lead in place of one that is to be stopped.
    pub(in crate::node) successors: Successors,
    executables: Arc<PeerExecutables>,
}

impl Changes {
    fn len(&self) -> usize {
        self.checking.len() + self.checking_halts.len() + self.in_doubt.len() + self.begun.len()
    }

    /// Waits for the end of a change whose first configuration is at this position.
    pub(in crate::node) fn watch(&mut self, first: LogPosition, change: Box<Change>) {
        self.begun.push((first, change));
    }

    /// Returns whether an automatic change waits for the answers of the members.
    pub(in crate::node) fn is_checking_automatic_change(&self) -> bool {
        self.checking.iter().any(|(_, change)| change.purpose == ChangePurpose::Change(ChangeOrigin::Automatic))
    }

    pub(in crate::node) fn run(&mut self, cx: &mut PartContext<'_>, status: &mut StatusPublisher) {
        self.resolve_in_doubt(cx);
        self.answer_finished_changes(cx, status);
        let in_doubt = self.in_doubt.extract_if(.., |(_, change)| change.deadline <= cx.now).map(|(_, change)| change);
        let begun = self.begun.extract_if(.., |(_, change)| change.deadline <= cx.now).map(|(_, change)| change);
        in_doubt.chain(begun).for_each(|change| change.time_out(cx.raft.log().configuration()));
        self.continue_checks(cx);
        self.continue_halt_checks(cx);
    }

    /// Permits a stop if all voters have halted. Otherwise only a leader can say whether the member is needed.
    fn continue_halt_checks(&mut self, cx: &mut PartContext<'_>) {
        for (until, change) in std::mem::take(&mut self.checking_halts) {
            match self.successors.have_all_halted(cx) {
                Some(true) => change.answer(Ok(cx.raft.log().configured_at())),
                None if cx.now < until => self.checking_halts.push((until, change)),
                Some(false) | None => cx.order(Order::Dispatch(LeaderRequest::Change(change))),
            }
        }
    }
}

impl Part for Changes {
    fn from_setup(setup: &MemberSetup) -> Self {
        Self { executables: Arc::clone(&setup.executables), ..Self::default() }
    }

    fn next_deadline(&self, cx: &PartContext<'_>) -> Time {
        let state = |(first, change): &(_, Box<Change>)| cx.raft.membership_change_state(*first, &change.wanted);
        if self.begun.iter().any(|begun| state(begun) != MembershipChangeState::UnderWay) {
            return cx.now;
        }
        let in_doubt = self.in_doubt.iter().map(|(_, change)| change.deadline);
        let checking = self.checking.iter().map(|(check, change)| check.deadline().min(change.deadline));
        in_doubt
            .chain(checking)
            .chain(self.checking_halts.iter().map(|(until, _)| *until))
            .chain(self.begun.iter().map(|(_, change)| change.deadline))
            .min()
            .unwrap_or(Time::NEVER)
    }

    fn watches(&self, _: &PartContext<'_>) -> bool {
        self.len() > 0
    }

    fn on_stop(&mut self, reason: &StopReason) {
        let checking = self.checking.drain(..).map(|(_, change)| change);
        let checking_halts = self.checking_halts.drain(..).map(|(_, change)| change);
        for change in checking.chain(checking_halts) {
            change.answer(Err(MembershipError::NodeStopped { reason: reason.clone(), maybe_applied: false }));
        }
        let in_doubt = self.in_doubt.drain(..).map(|(_, change)| change);
        let begun = self.begun.drain(..).map(|(_, change)| change);
        for change in self.proposing.take().into_iter().chain(in_doubt).chain(begun) {
            change.answer(Err(MembershipError::NodeStopped { reason: reason.clone(), maybe_applied: true }));
        }
    }
}

impl Changes {
    pub(in crate::node) fn accept(
        &mut self,
        cx: &mut PartContext<'_>,
        request: ChangeMembership,
        waiting_for_leader: usize,
    ) {
        let ChangeMembership { wanted, instead_of, purpose, timeout, responder } = request;
        if is_too_large(&wanted, cx.raft.log().configuration()) {
            let detail = format!("the members and their addresses take more than {MEMBERSHIP_BYTES_MAX} bytes");
            return responder.answer(Err(MembershipError::BadAddress { detail }));
        }
        if waiting_for_leader + self.len() >= CHANGES_MAX {
            return responder.answer(Err(MembershipError::InProgress {}));
        }
        let change = Box::new(Change { wanted, instead_of, purpose, deadline: cx.now.after(timeout), responder });
        let latest = cx.raft.log().configuration();
        let asks_to_stop = matches!(purpose, ChangePurpose::AskToStop(id) if latest.is_member(id));
        // A halted member does not campaign, so it still names a leader that has long stepped down.
        if asks_to_stop && cx.service().has_fault() && !cx.is_leader() {
            let until = cx.now.after(timeout.min(cx.raft.settings().election_timeout_min()));
            self.successors.ask_voters(cx);
            self.checking_halts.push((until, change));
            return self.continue_halt_checks(cx);
        }
        cx.order(Order::Dispatch(LeaderRequest::Change(change)));
    }

    /// Serves a request about the members. Only called on the leader.
    pub(in crate::node) fn begin(&mut self, cx: &mut PartContext<'_>, change: Box<Change>) {
        if let Some(change) = self.answer_or_propose(cx, change, None)
            && let Some(check) = cx.raft.begin_presence_check(cx.now)
        {
            if matches!(change.purpose, ChangePurpose::AskToStop(_)) || self.needs_successor(cx, &change.wanted.voters)
            {
                self.successors.ask_voters(cx);
            }
            self.checking.push((check, change));
            // No caller waits for this read. It makes the core ask all members at once.
            let id = ReadId(cx.next_id());
            cx.input(Input::Read { id, kind: ReadKind::AskAll });
            cx.order(Order::CheckChanges);
        }
    }

    /// Continues the requests whose checks of presence have a result.
    pub(in crate::node) fn continue_checks(&mut self, cx: &mut PartContext<'_>) {
        for (check, change) in std::mem::take(&mut self.checking) {
            let is_automatic = change.purpose == ChangePurpose::Change(ChangeOrigin::Automatic);
            match cx.raft.presence(&check, cx.now) {
                // The result has to hold for the configuration that follows the proposed change, so check it after that.
                _ if self.proposing.is_some() => self.checking.push((check, change)),
                _ if change.deadline <= cx.now => {
                    change.answer(Err(MembershipError::TimedOut { maybe_applied: false }))
                }
                Some(_) if is_automatic && cx.raft.removes_returned_voter(&check, &change.wanted.voters) => {}
                Some(presence) => {
                    let undecided = self.answer_or_propose(cx, change, Some(&presence));
                    self.checking.extend(undecided.map(|change| (check, change)));
                }
                // This node no longer leads. The next leader makes its own automatic changes.
                None if is_automatic => {}
                // It has stepped down by itself, because no majority answers. Answer as for a change that is lost.
                None if cx.raft.vote() == Some(cx.node()) => {
                    change.answer(Err(Failure::NoLeader { leader: None }.into()))
                }
                None => cx.order(Order::Dispatch(LeaderRequest::Change(change))),
            }
        }
        if self.proposing.is_some() {
            cx.order(Order::CheckChanges);
        }
    }

    /// Answers a request, or passes it to the core. Returns it if that depends on answers that have not arrived.
    fn answer_or_propose(
        &mut self,
        cx: &mut PartContext<'_>,
        change: Box<Change>,
        presence: Option<&PresenceFindings>,
    ) -> Option<Box<Change>> {
        let log = cx.raft.log();
        let commit = cx.raft.commit();
        let latest = log.configuration();
        // If the requested change has already happened, the caller has repeated its request. That is a success, not an
        // outdated request.
        let is_outdated = |former| !latest.leads_to(former) && !latest.leads_to(&change.wanted);
        if change.instead_of.as_ref().is_some_and(is_outdated) {
            change.answer(Err(MembershipError::Outdated {}));
            return None;
        }
        let outcome: Option<Result<(), QuorumShortfall>> = match change.purpose {
            ChangePurpose::AskToStop(id) => {
                let presence = presence.map(|presence| presence.without(self.successors.stopping(cx)));
                presence.and_then(|presence| match presence.allows_stop(log.configurations_from(commit), id)? {
                    Ok(()) => {
                        presence.leaves_a_leader(&latest.voters, id, |voter| self.successors.can_apply(cx, voter))
                    }
                    Err(shortfall) => Some(Err(shortfall)),
                })
            }
            ChangePurpose::Change(origin) if !origin.needs_check(latest, &change.wanted.voters) => Some(Ok(())),
            ChangePurpose::Change(origin) if self.needs_successor(cx, &change.wanted.voters) => {
                presence.and_then(|presence| match self.leaves_a_successor(cx, presence, &change.wanted.voters)? {
                    Ok(()) => presence.allows_change(latest, &change.wanted.voters, origin),
                    Err(shortfall) => Some(Err(shortfall)),
                })
            }
            ChangePurpose::Change(origin) => {
                presence.and_then(|presence| presence.allows_change(latest, &change.wanted.voters, origin))
            }
        };
        match (outcome, change.purpose) {
            (None, _) => return Some(change),
            (Some(Err(shortfall)), _) => change.answer(Err(MembershipError::MajorityAtRisk { shortfall })),
            (Some(Ok(())), ChangePurpose::Change(origin)) => {
                cx.input(Input::Leader(LeaderInput::NextChangeOrigin(origin)));
                cx.input(Input::ChangeMembership { id: ProposalId(0), membership: change.wanted.clone() });
                self.proposing = Some(change);
            }
            (Some(Ok(())), ChangePurpose::AskToStop(id)) => {
                let is_member = log.members_from(commit).contains(&id);
                change.answer(if is_member { Ok(log.configured_at()) } else { Err(MembershipError::Outdated {}) });
            }
        }
        None
    }

    /// Returns whether this leader serves and leaves, and gives its state to no new voter that could serve.
    fn needs_successor(&self, cx: &PartContext<'_>, wanted: &BTreeSet<NodeId>) -> bool {
        let mut added = wanted.difference(&cx.raft.log().configuration().voters);
        cx.can_serve() && !wanted.contains(&cx.node()) && added.all(|voter| self.would_stand_by(cx, *voter))
    }

    /// Fails if the group could not go on without this leader, because the others stand by, have halted, or were stopped by a verdict.
    fn leaves_a_successor(
        &self,
        cx: &PartContext<'_>,
        presence: &PresenceFindings,
        wanted: &BTreeSet<NodeId>,
    ) -> Option<Result<(), QuorumShortfall>> {
        let can_apply = |voter: NodeId| {
            let is_out = voter != cx.node() && (!wanted.contains(&voter) || self.would_stand_by(cx, voter));
            if is_out { Some(false) } else { self.successors.can_apply(cx, voter) }
        };
        let outcome = presence.leaves_a_leader(&cx.raft.log().configuration().voters, cx.node(), can_apply)?;
        // Voters that are merely absent are a matter of the majority.
        Some(if wanted.iter().any(|voter| can_apply(*voter) == Some(false)) { outcome } else { Ok(()) })
    }

    /// Returns whether a node is a standby, or will be one as a member. The latter is known of each node that has connected, as
    /// one does that waits to be added.
    fn would_stand_by(&self, cx: &PartContext<'_>, node: NodeId) -> bool {
        let builds = &cx.condition.builds;
        let is_new = !cx.raft.log().configuration().is_member(node);
        builds.standbys.contains(&node) || (builds.is_on && is_new && self.executables.other_than_own(node).is_some())
    }

    /// Handles the consensus core's decision to begin or refuse the membership change that was just requested.
    pub(in crate::node) fn on_core_decision(
        &mut self,
        cx: &mut PartContext<'_>,
        outcome: Result<LogPosition, MembershipRefusal>,
    ) {
        let Some(change) = self.proposing.take() else { return };
        match outcome {
            Ok(first) => self.begun.push((first, change)),
            // The autopilot decides again, perhaps at another leader.
            Err(_) if change.purpose == ChangePurpose::Change(ChangeOrigin::Automatic) => {}
            // The leader has not committed its no-op yet, or is transferring its leadership. Neither takes long, so try
            // again soon.
            Err(MembershipRefusal::NotReady | MembershipRefusal::HandingOver) => {
                cx.order(Order::ParkForRetry(LeaderRequest::Change(change)));
            }
            Err(MembershipRefusal::Invalid(invalid)) => change.answer(Err(invalid.into())),
            Err(MembershipRefusal::NotLeader { leader }) => change.answer(Err(Failure::NoLeader { leader }.into())),
            // The group already has the wanted membership, or is changing to it. Wait until that is complete and report
            // success, so that callers can safely repeat a request.
            Err(MembershipRefusal::Unchanged | MembershipRefusal::InProgress)
                if cx.raft.log().configuration().leads_to(&change.wanted) =>
            {
                self.begun.push((cx.raft.log().configured_at(), change));
            }
            Err(MembershipRefusal::Unchanged | MembershipRefusal::InProgress) => {
                change.answer(Err(MembershipError::InProgress {}));
            }
            // A later version of the core may have more reasons to refuse a change. None of them means that the change
            // has begun.
            Err(_) => change.answer(Err(MembershipError::InProgress {})),
        }
    }

    /// Answers the callers whose changes have ended.
    fn answer_finished_changes(&mut self, cx: &PartContext<'_>, status: &mut StatusPublisher) {
        let mut ended = Vec::new();
        for (first, change) in std::mem::take(&mut self.begun) {
            let outcome = match cx.raft.membership_change_state(first, &change.wanted) {
                MembershipChangeState::UnderWay => {
                    self.begun.push((first, change));
                    continue;
                }
                MembershipChangeState::Done(at) => Ok(at),
                MembershipChangeState::Superseded => Err(MembershipError::Superseded {}),
                MembershipChangeState::Lost => Err(Failure::NoLeader { leader: cx.raft.leader() }.into()),
                MembershipChangeState::Forgotten => Err(MembershipError::Unknown {}),
            };
            ended.push((change, outcome));
        }
        if !ended.is_empty() {
            // Publish the status before answering, so that the caller finds the new membership in it.
            status.publish(cx);
        }
        ended.into_iter().for_each(|(change, outcome)| change.answer(outcome));
    }

    /// The leader of `term` will not answer whether it has begun this change. Keeps the change until the log of the
    /// next leader shows that.
    pub(in crate::node) fn mark_in_doubt(&mut self, cx: &mut PartContext<'_>, term: Term, change: Box<Change>) {
        if matches!(change.purpose, ChangePurpose::AskToStop(_)) {
            return cx.order(Order::ParkForRetry(LeaderRequest::Change(change)));
        }
        if removal::is_removed(cx) {
            // This node was removed, so the next leader will not send its log here.
            return change.answer(Err(MembershipError::Unknown {}));
        }
        self.in_doubt.push((term, change));
    }

    /// Resolves the forwarded membership changes that a former leader never answered, as soon as an entry of the next
    /// leader's own term is committed. If such a change is not in this node's log by then, it will never happen.
    fn resolve_in_doubt(&mut self, cx: &PartContext<'_>) {
        let log = cx.raft.log();
        let term = cx.raft.term();
        if self.in_doubt.is_empty() || log.term_at(cx.raft.commit()) != Some(term) {
            return;
        }
        let configured_at = log.configured_at();
        let configuration = log.configuration();
        for (_, change) in self.in_doubt.extract_if(.., |(doubted_in, _)| *doubted_in != term) {
            if configuration.leads_to(&change.wanted) {
                self.begun.push((configured_at, change));
            } else {
                // Do not send the change again. It may have happened, and a later change may have undone it on purpose.
                change.answer(Err(MembershipError::Unknown {}));
            }
        }
    }
}

/// Decodes a change that another node has forwarded, or refuses it.
pub(in crate::node) fn decode_forward(
    cx: &PartContext<'_>,
    origin: NodeId,
    forward: &Forward,
) -> Option<ChangeMembership> {
    let Some((wanted, instead_of, purpose)) = decode_forwarded(&forward.requests) else {
        incoming::refuse(cx, origin, forward, ForwardError::BadRequest);
        return None;
    };
    let timeout = Duration::from_millis(u64::from(forward.timeout_ms));
    let responder = Responder::remote(forward.id, incoming::reply_sender(cx, origin));
    Some(ChangeMembership { wanted, instead_of, purpose, timeout, responder })
}

/// Returns the request for another node's question whether `member` can stop.
pub(in crate::node) fn question_to_stop(
    cx: &PartContext<'_>,
    origin: NodeId,
    forward: &Forward,
    member: NodeId,
) -> ChangeMembership {
    let wanted = DesiredMembership::default();
    let purpose = ChangePurpose::AskToStop(member);
    let timeout = Duration::from_millis(u64::from(forward.timeout_ms));
    let responder = Responder::remote(forward.id, incoming::reply_sender(cx, origin));
    ChangeMembership { wanted, instead_of: None, purpose, timeout, responder }
}

/// Decodes a forwarded change, unless it is too large. A decoded membership takes up to ten times its bytes.
fn decode_forwarded(requests: &[Bytes]) -> Option<(DesiredMembership, Option<DesiredMembership>, ChangePurpose)> {
    if requests.iter().any(|request| request.len() > MEMBERSHIP_BYTES_MAX) { None } else { decode_request(requests) }
}

/// Returns whether the members, with their new addresses and those that they have in `latest`, exceed the size limit.
fn is_too_large(wanted: &DesiredMembership, latest: &Configuration) -> bool {
    let members = wanted.voters.union(&wanted.learners);
    let known = members.map(|id| MEMBER_BYTES + latest.addresses.get(id).map_or(0, String::len));
    known.chain(wanted.addresses.values().map(String::len)).sum::<usize>() > MEMBERSHIP_BYTES_MAX
}

impl From<Failure> for MembershipError {
    fn from(failure: Failure) -> Self {
        match failure {
            Failure::NoLeader { leader } | Failure::NoServingVoter { leader, .. } => {
                Self::NoLeader { leader, is_member: true }
            }
            Failure::NotMember => Self::NoLeader { leader: None, is_member: false },
            Failure::NotLeading { .. } => Self::NoLeader { leader: None, is_member: true },
            Failure::CannotApply { .. } => Self::NoLeader { leader: None, is_member: true },
            Failure::TimedOut { maybe_applied } => Self::TimedOut { maybe_applied },
            Failure::NodeStopped { reason, maybe_applied } => Self::NodeStopped { reason, maybe_applied },
            // These failures only occur for commands and queries. If a change gets one after all, its outcome is
            // unknown.
            Failure::Unknown
            | Failure::Overloaded
            | Failure::DiskFull { .. }
            | Failure::ShuttingDown
            | Failure::BadRequest
            | Failure::NotEncodable { .. }
            | Failure::UnknownToLeader
            | Failure::TooLarge { .. }
            | Failure::QueryPanicked
            | Failure::Refused(_)
            | Failure::Unreadable { .. }
            | Failure::SessionExpired => Self::Unknown {},
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::handle::encode_wanted;

    const FORCED: ChangePurpose = ChangePurpose::Change(ChangeOrigin::Forced);

    #[test]
    fn membership_has_at_most_512_kib() {
        let with_address = |length: usize| DesiredMembership::of_voters([1]).address(1, "a".repeat(length));
        let most = (512 << 10) - MEMBER_BYTES;
        let none = Configuration::default();
        assert!(!is_too_large(&with_address(most), &none));
        assert!(is_too_large(&with_address(most + 1), &none));
        let latest = Configuration::of_voters([(NodeId::new(1), "a".repeat(most))]);
        assert!(is_too_large(&DesiredMembership::of_voters([1, 2]), &latest), "known addresses count");
        assert!(decode_forwarded(&encode_wanted(&with_address(most), None, FORCED)).is_some());
        assert!(decode_forwarded(&encode_wanted(&with_address(512 << 10), None, FORCED)).is_none());
    }

    #[test]
    fn mutated_changes_are_refused_or_round_trip() {
        let sample = DesiredMembership::of_voters([1, 2]).learners([3]).address(3, "host-3:7101");
        let sample = encode_wanted(&sample, None, FORCED).remove(0);
        let mut accepted = 0;
        for item in crate::fuzz::mutations(&[&sample[..]]).map(Bytes::from) {
            let Some((wanted, former, purpose)) = decode_forwarded(&[item.clone(), item]) else { continue };
            let again = encode_wanted(&wanted, former.as_ref(), purpose);
            assert_eq!(decode_forwarded(&again), Some((wanted, former, purpose)));
            accepted += 1;
        }
        assert!(accepted > 0);
    }
}
