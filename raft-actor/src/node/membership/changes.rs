//! Membership changes that were requested at this node, or forwarded to it.
//!
//! A change waits for a leader like other requests ([`to_leader`](crate::node::requests::forwarding)). The leader first checks that
//! enough voters are present ([`presence`]). Once the change has begun, its first
//! configuration is in the log, and the term and index of that entry identify the change. Every member that has the
//! entry can see from its own log how the change proceeds. So the caller learns the outcome even if another node leads
//! by then.

use actix::prelude::*;
use raft_actor_core::{
    ChangeOrigin, ChangeState, Configuration, Input, LogPosition, Membership, MembershipRefusal, NodeId, PresenceCheck,
    ProposalId, Term, Time,
};

use crate::callers::Failure;
use crate::envelope::{Forward, ForwardError};
use crate::handle::{Asker, ChangeMembership, MembershipError, Purpose, StopReason, decode_wanted};
use crate::node::RaftNode;
use crate::node::requests::leader_request::LeaderRequest;

/// Maximum number of changes that a node keeps at a time. More than one can be in progress only if each replaces the
/// one before it.
const CHANGES_MAX: usize = 64;

/// A request to change the membership.
pub(crate) struct Change {
    pub(crate) wanted: Membership,
    /// If set, the change is refused unless the group has this membership, or a change to it is in progress.
    pub(crate) instead_of: Option<Membership>,
    pub(crate) purpose: Purpose,
    pub(crate) deadline: Time,
    pub(crate) asker: Asker<Result<LogPosition, MembershipError>>,
}

impl Change {
    pub(crate) fn answer(self, outcome: Result<LogPosition, MembershipError>) {
        self.asker.answer(outcome);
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
    pub(super) checking: Vec<(PresenceCheck, Box<Change>)>,
    /// The change that was passed to the core, until the core accepts or refuses it within the same step.
    asking: Option<Box<Change>>,
    /// Changes that were forwarded to a leader whose answer will not come, with the term of that leader. The log of the
    /// next leader shows whether they have begun.
    in_doubt: Vec<(Term, Box<Change>)>,
    /// Changes in progress, with the term and index of the first configuration that each of them has added to the log.
    begun: Vec<(LogPosition, Box<Change>)>,
    /// The term and index of the configuration that removes this leader, if the leader has already tried to transfer
    /// its leadership because of that configuration.
    transferred_for: LogPosition,
}

impl Changes {
    fn len(&self) -> usize {
        self.checking.len() + self.in_doubt.len() + self.begun.len()
    }

    /// Returns the earliest deadline of the changes.
    pub(crate) fn earliest_deadline(&self) -> Time {
        let in_doubt = self.in_doubt.iter().map(|(_, change)| change.deadline);
        let checking = self.checking.iter().map(|(check, change)| check.deadline().min(change.deadline));
        in_doubt
            .chain(checking)
            .chain(self.begun.iter().map(|(_, change)| change.deadline))
            .min()
            .unwrap_or(Time::NEVER)
    }

    /// Fails the changes whose deadlines have passed. `latest`: the configuration that this node knows.
    pub(crate) fn expire(&mut self, now: Time, latest: &Configuration) {
        let in_doubt = self.in_doubt.extract_if(.., |(_, change)| change.deadline <= now).map(|(_, change)| change);
        let begun = self.begun.extract_if(.., |(_, change)| change.deadline <= now).map(|(_, change)| change);
        in_doubt.chain(begun).for_each(|change| change.time_out(latest));
    }

    /// Fails all changes, because the node stops.
    pub(crate) fn fail_all(&mut self, reason: &StopReason) {
        for (_, change) in self.checking.drain(..) {
            change.answer(Err(MembershipError::NodeStopped { reason: reason.clone(), maybe_applied: false }));
        }
        let in_doubt = self.in_doubt.drain(..).map(|(_, change)| change);
        let begun = self.begun.drain(..).map(|(_, change)| change);
        for change in self.asking.take().into_iter().chain(in_doubt).chain(begun) {
            change.answer(Err(MembershipError::NodeStopped { reason: reason.clone(), maybe_applied: true }));
        }
    }
}

impl RaftNode {
    /// Passes a change to the core, after its check.
    pub(super) fn request_change(&mut self, change: Box<Change>, origin: ChangeOrigin, ctx: &mut Context<Self>) {
        let membership = change.wanted.clone();
        self.raft.set_change_origin(origin);
        self.changes.asking = Some(change);
        self.step(Input::ChangeMembership { id: ProposalId(0), membership }, ctx);
        // The core accepts or refuses a change within the same step. If it has done neither, it has stopped.
        if let Some(change) = self.changes.asking.take() {
            change.answer(Err(self.stop_failure().into()));
        }
    }

    /// Handles the consensus core's decision to begin or refuse the membership change that was just requested.
    pub(crate) fn change_answered(&mut self, outcome: Result<LogPosition, MembershipRefusal>) {
        let Some(change) = self.changes.asking.take() else { return };
        match outcome {
            Ok(first) => self.changes.begun.push((first, change)),
            // The next look decides anew, perhaps at another leader.
            Err(_) if change.purpose == Purpose::Change(ChangeOrigin::Automatic) => {}
            // The leader has not committed its no-op yet, or is transferring its leadership. Neither takes long, so try
            // again soon.
            Err(MembershipRefusal::NotReady | MembershipRefusal::HandingOver) => {
                self.park_for_retry(LeaderRequest::Change(change));
            }
            Err(MembershipRefusal::Invalid(invalid)) => change.answer(Err(invalid.into())),
            Err(MembershipRefusal::NotLeader { leader }) => change.answer(Err(Failure::NoLeader { leader }.into())),
            // The group already has the wanted membership, or is changing to it. Wait until that is complete and report
            // success, so that callers can safely repeat a request.
            Err(MembershipRefusal::Unchanged | MembershipRefusal::InProgress)
                if self.raft.log().configuration().leads_to(&change.wanted) =>
            {
                self.changes.begun.push((self.raft.log().configured_at(), change));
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
    pub(crate) fn resolve_changes(&mut self) {
        self.resolve_doubted_changes();
        if self.changes.begun.is_empty() {
            return;
        }
        let mut over = Vec::new();
        for (first, change) in std::mem::take(&mut self.changes.begun) {
            let outcome = match self.raft.change_state(first, &change.wanted) {
                ChangeState::UnderWay => {
                    self.changes.begun.push((first, change));
                    continue;
                }
                ChangeState::Done(at) => Ok(at),
                ChangeState::Superseded => Err(MembershipError::Superseded {}),
                ChangeState::Lost => Err(Failure::NoLeader { leader: self.raft.leader() }.into()),
                ChangeState::Forgotten => Err(MembershipError::Unknown {}),
            };
            over.push((change, outcome));
        }
        if !over.is_empty() {
            // Publish the status before answering, so that the caller finds the new membership in it.
            self.publish_status_now();
        }
        over.into_iter().for_each(|(change, outcome)| change.answer(outcome));
    }

    /// The leader of `term` will not answer whether it has begun this change. Keeps the change until the log of the
    /// next leader shows that.
    pub(crate) fn doubt_change(&mut self, term: Term, change: Box<Change>) {
        if matches!(change.purpose, Purpose::AskToStop(_)) {
            return self.park_for_retry(LeaderRequest::Change(change));
        }
        if self.is_removed() {
            // This node was removed, so the next leader will not send its log here.
            return change.answer(Err(MembershipError::Unknown {}));
        }
        self.changes.in_doubt.push((term, change));
    }

    /// Resolves the forwarded membership changes that a former leader never answered, as soon as an entry of the next
    /// leader's own term is committed. If such a change is not in this node's log by then, it will never happen.
    fn resolve_doubted_changes(&mut self) {
        let (log, term) = (self.raft.log(), self.raft.term());
        if self.changes.in_doubt.is_empty() || log.term_at(self.raft.commit()) != Some(term) {
            return;
        }
        let (configured_at, configuration) = (log.configured_at(), log.configuration());
        for (_, change) in self.changes.in_doubt.extract_if(.., |(doubted_in, _)| *doubted_in != term) {
            if configuration.leads_to(&change.wanted) {
                self.changes.begun.push((configured_at, change));
            } else {
                // Do not send the change again. It may have happened, and a later change may have undone it on purpose.
                change.answer(Err(MembershipError::Unknown {}));
            }
        }
    }

    /// The leader has not answered this change in time, perhaps because the answer was lost. Watches the change if it
    /// is in this node's log. Otherwise returns it: it is not sent again, because that could undo another change that
    /// was made since.
    pub(crate) fn watch_if_begun(&mut self, change: Box<Change>) -> Option<Box<Change>> {
        if matches!(change.purpose, Purpose::AskToStop(_)) {
            self.park_for_retry(LeaderRequest::Change(change));
            return None;
        }
        if !self.raft.log().configuration().leads_to(&change.wanted) {
            return Some(change);
        }
        self.changes.begun.push((self.raft.log().configured_at(), change));
        None
    }

    /// Transfers the leadership of a leader that is being removed while it is still a member (dissertation 3.10). So
    /// the others need not notice its absence first, and it learns the outcome of the requests that it has served. If
    /// the transfer fails, the leader completes the change by itself.
    pub(crate) fn transfer_if_being_removed(&mut self, ctx: &mut Context<Self>) {
        if !self.raft.is_on_its_way_out() {
            return;
        }
        let at = self.raft.log().configured_at();
        if std::mem::replace(&mut self.changes.transferred_for, at) != at {
            let id = ProposalId(self.requests.next_id());
            self.step(Input::TransferLeadership { id, to: None }, ctx);
        }
    }

    /// Accepts a change that another node has forwarded.
    pub(crate) fn change_forwarded_to_us(&mut self, origin: NodeId, forward: Forward, ctx: &mut Context<Self>) {
        let Some((wanted, instead_of, purpose)) = decode_wanted(&forward.requests) else {
            return self.refuse_forward(origin, &forward, ForwardError::BadRequest);
        };
        let timeout = std::time::Duration::from_millis(u64::from(forward.timeout_ms));
        let asker = Asker::remote(forward.id, self.outlet(origin));
        self.accept_change(ChangeMembership { wanted, instead_of, purpose, timeout, asker }, ctx);
    }

    fn accept_change(&mut self, request: ChangeMembership, ctx: &mut Context<Self>) {
        let ChangeMembership { wanted, instead_of, purpose, timeout, asker } = request;
        let waiting = self.to_leader.count(|request| matches!(request, LeaderRequest::Change(_)));
        if waiting + self.changes.len() >= CHANGES_MAX {
            return asker.answer(Err(MembershipError::InProgress {}));
        }
        let deadline = self.clock.now().after(timeout);
        self.dispatch(LeaderRequest::Change(Box::new(Change { wanted, instead_of, purpose, deadline, asker })), ctx);
    }
}

impl Handler<ChangeMembership> for RaftNode {
    type Result = ();

    fn handle(&mut self, request: ChangeMembership, ctx: &mut Context<Self>) {
        self.accept_change(request, ctx);
        self.status_is_stale = true;
        self.run_timers(ctx);
    }
}

impl From<Failure> for MembershipError {
    fn from(failure: Failure) -> Self {
        match failure {
            Failure::NoLeader { leader } => Self::NoLeader { leader, is_member: true },
            Failure::NotMember => Self::NoLeader { leader: None, is_member: false },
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
