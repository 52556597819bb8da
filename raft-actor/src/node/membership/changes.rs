//! Membership changes that were requested at this node, or forwarded to it.
//!
//! A change waits for a leader like other requests ([`forwarding`]). The leader holds it until the members have shown
//! whether they are present, and the core's module `presence` decides what follows from that. Once the change has
//! begun, its first configuration is in the log, and the term and index of that entry identify the change. Every member
//! that has the entry can see from its own log how the change proceeds. So the caller learns the outcome even if
//! another node leads by then.

use std::time::Duration;

use actix::prelude::*;
use bytes::Bytes;
use raft_actor_core::{
    ChangeOrigin, Configuration, DesiredMembership, Input, LogPosition, MembershipChangeState, MembershipRefusal,
    NodeId, PresenceCheck, PresenceFindings, ProposalId, QuorumShortfall, ReadId, Term, Time,
};

use super::{removal, successors};
use crate::callers::Failure;
use crate::envelope::codec::CONFIGURATION_BYTES_MAX;
use crate::envelope::{Forward, ForwardError};
use crate::handle::{ChangeMembership, ChangePurpose, MembershipError, Responder, StopReason, decode_request};
use crate::node::parts::Part;
use crate::node::requests::leader_request::LeaderRequest;
use crate::node::requests::{forwarding, incoming};
use crate::node::{NodeSetup, RaftNode, requests, status};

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
    pub(crate) fn answer(self, outcome: Result<LogPosition, MembershipError>) {
        self.responder.answer(outcome);
    }

    /// Tells the caller that the deadline has passed, although the change may have begun. `latest`: the configuration
    /// that this node knows.
    pub(crate) fn time_out(self, latest: &Configuration) {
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
    /// The change that was passed to the core, until the core accepts or refuses it within the same step.
    proposing: Option<Box<Change>>,
    /// Changes that were forwarded to a leader whose answer will not come, with the term of that leader. The log of the
    /// next leader shows whether they have begun.
    in_doubt: Vec<(Term, Box<Change>)>,
    /// Changes in progress, with the term and index of the first configuration that each of them has added to the log.
    begun: Vec<(LogPosition, Box<Change>)>,
    /// Which voters could lead in place of one that is to be stopped.
    pub(super) successors: successors::Successors,
}

impl Changes {
    fn len(&self) -> usize {
        self.checking.len() + self.in_doubt.len() + self.begun.len()
    }

    /// Returns whether an automatic change waits for the answers of the members.
    pub(super) fn is_checking_automatic_change(&self) -> bool {
        self.checking.iter().any(|(_, change)| change.purpose == ChangePurpose::Change(ChangeOrigin::Automatic))
    }
}

impl Part for Changes {
    fn from_setup(_: &NodeSetup) -> Self {
        Self::default()
    }

    fn next_deadline(&self, _: &RaftNode) -> Time {
        let in_doubt = self.in_doubt.iter().map(|(_, change)| change.deadline);
        let checking = self.checking.iter().map(|(check, change)| check.deadline().min(change.deadline));
        in_doubt
            .chain(checking)
            .chain(self.begun.iter().map(|(_, change)| change.deadline))
            .min()
            .unwrap_or(Time::NEVER)
    }

    fn expire(node: &mut RaftNode, now: Time) {
        answer_finished_changes(node);
        let Changes { in_doubt, begun, .. } = &mut node.parts.changes;
        let in_doubt = in_doubt.extract_if(.., |(_, change)| change.deadline <= now).map(|(_, change)| change);
        let begun = begun.extract_if(.., |(_, change)| change.deadline <= now).map(|(_, change)| change);
        in_doubt.chain(begun).for_each(|change| change.time_out(node.raft.log().configuration()));
    }

    /// Continues the requests whose checks of presence have a result.
    fn poll(node: &mut RaftNode, now: Time, ctx: &mut Context<RaftNode>) {
        for (check, change) in std::mem::take(&mut node.parts.changes.checking) {
            match node.raft.presence(&check, now) {
                _ if change.deadline <= now => change.answer(Err(MembershipError::TimedOut { maybe_applied: false })),
                Some(presence) => {
                    let undecided = answer_or_propose(node, change, Some(&presence), ctx);
                    node.parts.changes.checking.extend(undecided.map(|change| (check, change)));
                }
                // This node no longer leads. The next leader makes its own automatic changes.
                None if change.purpose == ChangePurpose::Change(ChangeOrigin::Automatic) => {}
                // It has stepped down by itself, because no majority answers. Answer as for a change that is lost.
                None if node.raft.vote() == Some(node.context.node) => {
                    change.answer(Err(Failure::NoLeader { leader: None }.into()));
                }
                None => requests::dispatch(node, LeaderRequest::Change(change), ctx),
            }
        }
    }

    fn on_stop(&mut self, reason: &StopReason) {
        for (_, change) in self.checking.drain(..) {
            change.answer(Err(MembershipError::NodeStopped { reason: reason.clone(), maybe_applied: false }));
        }
        let in_doubt = self.in_doubt.drain(..).map(|(_, change)| change);
        let begun = self.begun.drain(..).map(|(_, change)| change);
        for change in self.proposing.take().into_iter().chain(in_doubt).chain(begun) {
            change.answer(Err(MembershipError::NodeStopped { reason: reason.clone(), maybe_applied: true }));
        }
    }
}

/// Accepts a request about the members. Only called on the leader.
pub(crate) fn begin(node: &mut RaftNode, change: Box<Change>, ctx: &mut Context<RaftNode>) {
    if let Some(change) = answer_or_propose(node, change, None, ctx)
        && let Some(check) = node.raft.begin_presence_check(node.clock.now())
    {
        if matches!(change.purpose, ChangePurpose::AskToStop(_)) {
            successors::ask_voters(node);
        }
        node.parts.changes.checking.push((check, change));
        // No caller waits for this read. It makes the core ask all members at once.
        let id = ReadId(node.ids.next_id());
        node.step(Input::Read { id }, ctx);
    }
}

/// Answers a request, or passes it to the core. Returns it if that depends on answers that have not arrived.
fn answer_or_propose(
    node: &mut RaftNode,
    change: Box<Change>,
    presence: Option<&PresenceFindings>,
    ctx: &mut Context<RaftNode>,
) -> Option<Box<Change>> {
    let (log, commit) = (node.raft.log(), node.raft.commit());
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
            presence.and_then(|presence| match presence.allows_stop(log.configurations_from(commit), id)? {
                Ok(()) => presence.leaves_a_leader(&latest.voters, id, |voter| successors::can_apply(node, voter)),
                Err(shortfall) => Some(Err(shortfall)),
            })
        }
        ChangePurpose::Change(origin) if !origin.needs_check(latest, &change.wanted.voters) => Some(Ok(())),
        ChangePurpose::Change(origin) => {
            presence.and_then(|presence| presence.allows_change(latest, &change.wanted.voters, origin))
        }
    };
    match (outcome, change.purpose) {
        (None, _) => return Some(change),
        (Some(Err(shortfall)), _) => change.answer(Err(MembershipError::MajorityAtRisk { shortfall })),
        (Some(Ok(())), ChangePurpose::Change(origin)) => propose(node, change, origin, ctx),
        (Some(Ok(())), ChangePurpose::AskToStop(id)) => {
            let is_member = log.members_from(commit).contains(&id);
            change.answer(if is_member { Ok(log.configured_at()) } else { Err(MembershipError::Outdated {}) });
        }
    }
    None
}

/// Passes a change to the core, after its check.
fn propose(node: &mut RaftNode, change: Box<Change>, origin: ChangeOrigin, ctx: &mut Context<RaftNode>) {
    let membership = change.wanted.clone();
    node.raft.set_change_origin(origin);
    node.parts.changes.proposing = Some(change);
    node.step(Input::ChangeMembership { id: ProposalId(0), membership }, ctx);
    // The core accepts or refuses a change within the same step. If it has done neither, it has stopped.
    if let Some(change) = node.parts.changes.proposing.take() {
        change.answer(Err(node.failure_after_stop().into()));
    }
}

/// Handles the consensus core's decision to begin or refuse the membership change that was just requested.
pub(crate) fn on_core_decision(node: &mut RaftNode, outcome: Result<LogPosition, MembershipRefusal>) {
    let Some(change) = node.parts.changes.proposing.take() else { return };
    match outcome {
        Ok(first) => node.parts.changes.begun.push((first, change)),
        // The autopilot decides again, perhaps at another leader.
        Err(_) if change.purpose == ChangePurpose::Change(ChangeOrigin::Automatic) => {}
        // The leader has not committed its no-op yet, or is transferring its leadership. Neither takes long, so try
        // again soon.
        Err(MembershipRefusal::NotReady | MembershipRefusal::HandingOver) => {
            forwarding::park_for_retry(node, LeaderRequest::Change(change));
        }
        Err(MembershipRefusal::Invalid(invalid)) => change.answer(Err(invalid.into())),
        Err(MembershipRefusal::NotLeader { leader }) => change.answer(Err(Failure::NoLeader { leader }.into())),
        // The group already has the wanted membership, or is changing to it. Wait until that is complete and report
        // success, so that callers can safely repeat a request.
        Err(MembershipRefusal::Unchanged | MembershipRefusal::InProgress)
            if node.raft.log().configuration().leads_to(&change.wanted) =>
        {
            node.parts.changes.begun.push((node.raft.log().configured_at(), change));
        }
        Err(MembershipRefusal::Unchanged | MembershipRefusal::InProgress) => {
            change.answer(Err(MembershipError::InProgress {}));
        }
        // A later version of the core may have more reasons to refuse a change. None of them means that the change
        // has begun.
        Err(_) => change.answer(Err(MembershipError::InProgress {})),
    }
}

/// Answers the callers whose changes have ended. To be called after every step.
pub(crate) fn answer_finished_changes(node: &mut RaftNode) {
    resolve_in_doubt(node);
    if node.parts.changes.begun.is_empty() {
        return;
    }
    let mut ended = Vec::new();
    for (first, change) in std::mem::take(&mut node.parts.changes.begun) {
        let outcome = match node.raft.membership_change_state(first, &change.wanted) {
            MembershipChangeState::UnderWay => {
                node.parts.changes.begun.push((first, change));
                continue;
            }
            MembershipChangeState::Done(at) => Ok(at),
            MembershipChangeState::Superseded => Err(MembershipError::Superseded {}),
            MembershipChangeState::Lost => Err(Failure::NoLeader { leader: node.raft.leader() }.into()),
            MembershipChangeState::Forgotten => Err(MembershipError::Unknown {}),
        };
        ended.push((change, outcome));
    }
    if !ended.is_empty() {
        // Publish the status before answering, so that the caller finds the new membership in it.
        status::publish(node);
    }
    ended.into_iter().for_each(|(change, outcome)| change.answer(outcome));
}

/// The leader of `term` will not answer whether it has begun this change. Keeps the change until the log of the
/// next leader shows that.
pub(crate) fn mark_in_doubt(node: &mut RaftNode, term: Term, change: Box<Change>) {
    if matches!(change.purpose, ChangePurpose::AskToStop(_)) {
        return forwarding::park_for_retry(node, LeaderRequest::Change(change));
    }
    if removal::is_removed(node) {
        // This node was removed, so the next leader will not send its log here.
        return change.answer(Err(MembershipError::Unknown {}));
    }
    node.parts.changes.in_doubt.push((term, change));
}

/// Resolves the forwarded membership changes that a former leader never answered, as soon as an entry of the next
/// leader's own term is committed. If such a change is not in this node's log by then, it will never happen.
fn resolve_in_doubt(node: &mut RaftNode) {
    let (log, term) = (node.raft.log(), node.raft.term());
    if node.parts.changes.in_doubt.is_empty() || log.term_at(node.raft.commit()) != Some(term) {
        return;
    }
    let (configured_at, configuration) = (log.configured_at(), log.configuration());
    for (_, change) in node.parts.changes.in_doubt.extract_if(.., |(doubted_in, _)| *doubted_in != term) {
        if configuration.leads_to(&change.wanted) {
            node.parts.changes.begun.push((configured_at, change));
        } else {
            // Do not send the change again. It may have happened, and a later change may have undone it on purpose.
            change.answer(Err(MembershipError::Unknown {}));
        }
    }
}

/// The leader has not answered this change in time, perhaps because the answer was lost. Watches the change if it
/// is in this node's log. Otherwise returns it: it is not sent again, because that could undo another change that
/// was made since.
pub(crate) fn watch_change_if_in_log(node: &mut RaftNode, change: Box<Change>) -> Option<Box<Change>> {
    if matches!(change.purpose, ChangePurpose::AskToStop(_)) {
        forwarding::park_for_retry(node, LeaderRequest::Change(change));
        return None;
    }
    if !node.raft.log().configuration().leads_to(&change.wanted) {
        return Some(change);
    }
    node.parts.changes.begun.push((node.raft.log().configured_at(), change));
    None
}

/// Accepts a change that another node has forwarded.
pub(crate) fn accept_forwarded(node: &mut RaftNode, origin: NodeId, forward: Forward, ctx: &mut Context<RaftNode>) {
    let Some((wanted, instead_of, purpose)) = decode_forwarded(&forward.requests) else {
        return incoming::refuse(node, origin, &forward, ForwardError::BadRequest);
    };
    let timeout = Duration::from_millis(u64::from(forward.timeout_ms));
    let responder = Responder::remote(forward.id, incoming::reply_sender(node, origin));
    accept(node, ChangeMembership { wanted, instead_of, purpose, timeout, responder }, ctx);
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

fn accept(node: &mut RaftNode, request: ChangeMembership, ctx: &mut Context<RaftNode>) {
    let ChangeMembership { wanted, instead_of, purpose, timeout, responder } = request;
    if is_too_large(&wanted, node.raft.log().configuration()) {
        let detail = format!("the members and their addresses take more than {MEMBERSHIP_BYTES_MAX} bytes");
        return responder.answer(Err(MembershipError::BadAddress { detail }));
    }
    let waiting = node.parts.forwarding.count(|request| matches!(request, LeaderRequest::Change(_)));
    if waiting + node.parts.changes.len() >= CHANGES_MAX {
        return responder.answer(Err(MembershipError::InProgress {}));
    }
    let deadline = node.clock.now().after(timeout);
    let change = Change { wanted, instead_of, purpose, deadline, responder };
    requests::dispatch(node, LeaderRequest::Change(Box::new(change)), ctx);
}

impl Handler<ChangeMembership> for RaftNode {
    type Result = ();

    fn handle(&mut self, request: ChangeMembership, ctx: &mut Context<Self>) {
        accept(self, request, ctx);
        self.parts.status.mark_stale();
        self.run_timers(ctx);
    }
}

impl From<Failure> for MembershipError {
    fn from(failure: Failure) -> Self {
        match failure {
            Failure::NoLeader { leader } => Self::NoLeader { leader, is_member: true },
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
        let (most, none) = ((512 << 10) - MEMBER_BYTES, Configuration::default());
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
