//! Holds a request at the leader until the members have shown whether they are present. The core's module `presence`
//! decides what follows from that.

use actix::prelude::*;
use raft_actor_core::{ChangeOrigin, Input, Presence, ReadId, Shortfall, Time};

use super::changes::Change;
use crate::callers::Failure;
use crate::handle::{MembershipError, Purpose};
use crate::node::RaftNode;
use crate::node::requests::leader_request::LeaderRequest;

impl RaftNode {
    /// Accepts a request about the members. Only called on the leader.
    pub(crate) fn begin_change(&mut self, change: Box<Change>, ctx: &mut Context<Self>) {
        if let Some(change) = self.decide(change, None, ctx)
            && let Some(check) = self.raft.begin_presence_check(self.clock.now())
        {
            self.changes.checking.push((check, change));
            // No caller waits for this read. It makes the core ask all members at once.
            let id = ReadId(self.requests.next_id());
            self.step(Input::Read { id }, ctx);
        }
    }

    /// Returns whether an automatic change waits for the answers of the members.
    pub(crate) fn is_checking_own_change(&self) -> bool {
        self.changes.checking.iter().any(|(_, change)| change.purpose == Purpose::Change(ChangeOrigin::Automatic))
    }

    /// Continues the requests whose checks have a result.
    pub(crate) fn resolve_checks(&mut self, now: Time, ctx: &mut Context<Self>) {
        for (check, change) in std::mem::take(&mut self.changes.checking) {
            match self.raft.presence(&check, now) {
                _ if change.deadline <= now => change.answer(Err(MembershipError::TimedOut { maybe_applied: false })),
                Some(presence) => {
                    let undecided = self.decide(change, Some(&presence), ctx);
                    self.changes.checking.extend(undecided.map(|change| (check, change)));
                }
                // This node no longer leads. The next leader makes its own automatic changes.
                None if change.purpose == Purpose::Change(ChangeOrigin::Automatic) => {}
                // It has stepped down by itself, because no majority answers. Tell the caller, as for a change that is lost.
                None if self.raft.vote() == Some(self.context.node) => {
                    change.answer(Err(Failure::NoLeader { leader: None }.into()));
                }
                None => self.dispatch(LeaderRequest::Change(change), ctx),
            }
        }
    }

    /// Answers a request, or passes it to the core. Returns it if that depends on answers that have not arrived.
    fn decide(
        &mut self,
        change: Box<Change>,
        presence: Option<&Presence>,
        ctx: &mut Context<Self>,
    ) -> Option<Box<Change>> {
        let (log, commit) = (self.raft.log(), self.raft.commit());
        let latest = log.configuration();
        // If the requested change has already happened, the caller has repeated its request. That is a success, not an
        // outdated request.
        let is_outdated = |former| !latest.leads_to(former) && !latest.leads_to(&change.wanted);
        if change.instead_of.as_ref().is_some_and(is_outdated) {
            change.answer(Err(MembershipError::Outdated {}));
            return None;
        }
        let outcome: Option<Result<(), Shortfall>> = match change.purpose {
            Purpose::AskToStop(id) => {
                presence.and_then(|presence| presence.allows_stop(log.configurations_from(commit), id))
            }
            Purpose::Change(origin) if !origin.needs_check(latest, &change.wanted.voters) => Some(Ok(())),
            Purpose::Change(origin) => {
                presence.and_then(|presence| presence.allows_change(latest, &change.wanted.voters, origin))
            }
        };
        match (outcome, change.purpose) {
            (None, _) => return Some(change),
            (Some(Err(shortfall)), _) => change.answer(Err(MembershipError::MajorityAtRisk { shortfall })),
            (Some(Ok(())), Purpose::Change(origin)) => self.request_change(change, origin, ctx),
            (Some(Ok(())), Purpose::AskToStop(id)) => {
                let is_member = log.members_from(commit).contains(&id);
                change.answer(if is_member { Ok(log.configured_at()) } else { Err(MembershipError::Outdated {}) });
            }
        }
        None
    }
}
