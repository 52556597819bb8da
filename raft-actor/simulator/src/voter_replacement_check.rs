//! Checks the automatic replacement of voters: a leader must not replace a voter that still answers.

use std::collections::BTreeMap;
use std::time::Duration;

use raft_actor::consensus::{Configuration, Effect, Message, NodeId, Raft, Term, Time};
use raft_actor::envelope::{Body, Envelope};

use super::checker::{Verdict, Violation};

/// A voter counts as reachable if the leader has received a reply from it within this time. Leaders wait much longer
/// than that before they replace a voter, but messages may arrive late.
const ANSWERS_WITHIN: Duration = Duration::from_secs(1);

/// Checks membership changes, as long as leaders make all of them automatically.
#[derive(Debug, Default)]
pub(super) struct VoterReplacementCheck {
    is_watched: bool,
    /// The term and the arrival time of the last AppendEntries reply, for each pair of sender and receiver.
    answers: BTreeMap<(NodeId, NodeId), (Term, Time)>,
    replaced: u64,
}

impl VoterReplacementCheck {
    /// Switches the check on or off. It may be on only while leaders make all membership changes automatically.
    pub(super) fn set_enabled(&mut self, is_watched: bool) {
        self.is_watched = is_watched;
    }

    /// Returns how many voters were replaced.
    pub(super) fn replaced_count(&self) -> u64 {
        self.replaced
    }

    pub(super) fn on_arrival(&mut self, envelope: &Envelope, now: Time) {
        if self.is_watched
            && let Body::Raft(Message::AppendEntriesReply(reply)) = &envelope.body
        {
            self.answers.insert((envelope.from, envelope.to), (reply.term, now));
        }
    }

    /// Checks a step of the leader. If the step begins a membership change, the change must remove neither the leader
    /// nor a voter that has replied recently.
    pub(super) fn check_leader_step(&mut self, leader: NodeId, raft: &Raft, effects: &[Effect], now: Time) -> Verdict {
        let begins = |effect: &Effect| matches!(effect, Effect::MembershipChange { outcome: Ok(_), .. });
        if !self.is_watched || !effects.iter().any(begins) {
            return Ok(());
        }
        for voter in leaving_voters(raft.log().configuration()) {
            self.replaced += 1;
            if voter == leader {
                let what = format!("n{leader} replaces itself");
                return Err(Violation { invariant: "only_the_absent_are_replaced", node: Some(leader), what });
            }
            let answer = self.answers.get(&(voter, leader)).filter(|(term, _)| *term == raft.term());
            if let Some(silence) = answer.map(|(_, at)| now.since(*at)).filter(|silence| *silence < ANSWERS_WITHIN) {
                let what = format!("n{leader} replaces n{voter}, whose last answer arrived {silence:?} ago");
                return Err(Violation { invariant: "only_the_absent_are_replaced", node: Some(leader), what });
            }
        }
        Ok(())
    }
}

/// Returns the voters that lose their vote in a membership change. `configuration` is the first configuration of that
/// change.
fn leaving_voters(configuration: &Configuration) -> Vec<NodeId> {
    let next = configuration.wish.as_ref().map_or(&configuration.voters, |wish| &wish.voters);
    let before = configuration.voter_sets().flatten();
    before.filter(|voter| !next.contains(voter)).copied().collect()
}
