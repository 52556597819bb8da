//! Gives every member the state of one.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::future::join_all;
use raft_actor_core::{LogIndex, NodeId};
use serde::Serialize;
use tokio::sync::oneshot;

use super::{DirectRequest, RaftAdmin, StateCheck, StateCheckError, Status, StopReason};
use crate::envelope::repair::{MemberForRepair, RepairStep, StepOutcome, explain_stranded};
use crate::verdict::is_majority;

/// How long a member may take for an answer that needs no work.
const ANSWER_TIME_MAX: Duration = Duration::from_secs(3);

/// The options of a [repair](RaftAdmin::repair).
#[derive(Debug, Clone, Copy, Default)]
#[non_exhaustive]
#[must_use]
pub struct RepairOptions {
    force: bool,
}

impl RepairOptions {
    /// Repairs without a state check, so also from a state that does not serve, and while members do not answer.
    pub fn force(self, force: bool) -> Self {
        Self { force }
    }
}

/// A finished [repair](RaftAdmin::repair). It serializes to the JSON of `POST /raft/repair`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "operator-client", derive(serde::Deserialize))]
#[non_exhaustive]
pub struct Repaired {
    /// The member whose state all members have now.
    pub from: NodeId,
    /// All other members.
    pub repaired: BTreeSet<NodeId>,
    /// The entry at which they have taken that state.
    pub index: LogIndex,
    /// The backup files with their old states, each on its own node.
    pub old_states: BTreeMap<NodeId, String>,
}

/// Why not all members have the state of the chosen one. It is safe to repair again.
#[derive(Debug, Clone, thiserror::Error)]
#[non_exhaustive]
pub enum RepairError {
    /// The repair cannot begin, for example because the source cannot apply the log, or a member could not save its old state.
    /// Nothing was repaired.
    #[error("nothing was repaired: {reason}")]
    #[non_exhaustive]
    Refused {
        /// The reason, for the operator.
        reason: String,
    },
    /// The repair might replace the state that serves, or miss a member. Nothing was repaired. If you are sure, use
    /// [`RepairOptions::force`].
    #[error("nothing was repaired: {reason}. To repair nevertheless, force it")]
    #[non_exhaustive]
    NeedsForce {
        /// The reason, for the operator.
        reason: String,
    },
    /// The repair has not ended. If it has begun, each member still takes the state as soon as it can.
    #[error("the repair has not ended: {reason}. If it has begun, each member still takes the state as soon as it can")]
    #[non_exhaustive]
    Incomplete {
        /// The reason, for the operator.
        reason: String,
    },
    /// This node has stopped, so the outcome of the repair is unknown. If it has begun, each member still takes the state as soon
    /// as it can.
    #[error("this node has stopped, so the outcome of the repair is unknown: {reason}")]
    #[non_exhaustive]
    NodeStopped {
        /// Why it has stopped.
        reason: StopReason,
    },
}

/// Lets the member ask another one for a step, or the leader if `to` is `None`.
pub(crate) struct RepairCall {
    pub(crate) to: Option<NodeId>,
    pub(crate) step: RepairStep,
    pub(crate) timeout: Duration,
    /// Gets `None` if the other member has never answered, and the time that the step took.
    pub(crate) answer: oneshot::Sender<(Option<StepOutcome>, Duration)>,
}

impl RaftAdmin {
    /// Gives every member the state and the sessions of the member `from`, at one new entry of the log. Any member accepts the request.
    ///
    /// The others first write their own states into [backup files](crate::manual::operate::recovery#a-diverged-member), and serve
    /// nothing until they have the new one. A third of the timeout is for the state check that comes first.
    ///
    /// # Errors
    /// See [`RepairError`]. A member that cannot apply the log is refused as the source.
    pub fn repair<N: Into<NodeId>>(
        &self,
        from: N,
        options: RepairOptions,
    ) -> impl Future<Output = Result<Repaired, RepairError>> + Send + use<N> {
        let admin = self.with_timeout(self.timeout / 3);
        let time_left = self.timeout - self.timeout / 3;
        let repair = Repair { admin, source: from.into(), is_forced: options.force, time_left };
        Box::pin(repair.run())
    }
}

struct Repair {
    admin: RaftAdmin,
    source: NodeId,
    is_forced: bool,
    time_left: Duration,
}

type Outcomes = Vec<(Option<NodeId>, Option<StepOutcome>)>;

impl Repair {
    async fn run(mut self) -> Result<Repaired, RepairError> {
        let status = self.admin.status();
        let source = self.source;
        let members = status.members();
        if !members.contains(&source) {
            return Err(RepairError::Refused { reason: format!("node {source} is no member") });
        }
        // All voters would stop at the entry, and none of them would lead only to bring a learner up to there.
        if status.learners.contains(&source) {
            return Err(RepairError::Refused { reason: format!("node {source} is a learner; promote it first") });
        }
        let mut described = BTreeMap::new();
        for (member, outcome) in self.ask(members.iter().copied().map(Some), RepairStep::Describe).await? {
            if let (Some(member), Some(StepOutcome::Described(description))) = (member, outcome) {
                described.insert(member, description);
            }
        }
        if let Some((leader, _)) = described.iter().find(|(_, member)| member.stranded.contains(&source)) {
            return Err(RepairError::Refused { reason: explain_stranded(source, *leader) });
        }
        // A diverged leader that finds no successor proposes nothing. It counts as no leader, so that the source serves and takes over.
        let is_leader_stuck = described.values().any(|member| !member.stranded.is_empty());
        let has_leader = !is_leader_stuck && described.values().any(|member| member.has_leader);
        let can_check = has_leader && described.get(&status.node_id).is_some_and(|own| own.halt.is_none());
        let check = if can_check && !self.is_forced { Some(self.admin.check_state().await) } else { None };
        may_begin(source, self.is_forced, &status, &described, check)?;

        let others = || described.keys().copied().filter(move |member| *member != source).map(Some);
        let mut old_states = BTreeMap::new();
        for (member, outcome) in self.ask(others(), RepairStep::KeepState).await? {
            match (member, outcome) {
                (Some(member), Some(StepOutcome::Kept(path))) => _ = old_states.insert(member, path),
                (_, Some(StepOutcome::Done)) => {}
                (member, outcome) => {
                    return Err(RepairError::Refused { reason: problem(member, outcome, "kept its old state") });
                }
            }
        }
        if described[&source].awaits_repair || !has_leader {
            self.ask([Some(source)], RepairStep::Resume).await?;
        }
        let index = match self.ask([None], RepairStep::Propose { source }).await?.remove(0) {
            (_, Some(StepOutcome::Committed(index))) => index,
            (_, outcome) => {
                let problem = problem(None, outcome, "committed its entry");
                return Err(RepairError::Incomplete {
                    reason: format!("{problem}, and node {source} may serve already"),
                });
            }
        };
        let mut outcomes = self.ask(described.keys().copied().map(Some), RepairStep::Await { index }).await?;
        outcomes.extend(members.iter().filter(|id| !described.contains_key(id)).map(|id| (Some(*id), None)));
        outcomes.retain(|(_, outcome)| *outcome != Some(StepOutcome::Done));
        if !outcomes.is_empty() {
            let problems = outcomes.into_iter().map(|(member, outcome)| problem(member, outcome, "got the state"));
            return Err(RepairError::Incomplete { reason: Vec::from_iter(problems).join("; ") });
        }
        // This ends the alerts. If it fails, a later check does.
        drop(self.admin.with_timeout(self.time_left).check_state().await);
        Ok(Repaired { from: source, repaired: &members - &BTreeSet::from([source]), index, old_states })
    }

    /// Asks all these members at once.
    async fn ask(
        &mut self,
        members: impl IntoIterator<Item = Option<NodeId>>,
        step: RepairStep,
    ) -> Result<Outcomes, RepairError> {
        let is_quick = matches!(step, RepairStep::Describe | RepairStep::Resume);
        let node = &self.admin.node;
        // A member that does not answer must leave time for the later steps.
        let timeout = if is_quick { (self.time_left / 2).min(ANSWER_TIME_MAX) } else { self.time_left };
        let calls = Vec::from_iter(members.into_iter().map(|to| {
            let answer = node.ask(move |answer| DirectRequest::Repair(RepairCall { to, step, timeout, answer }));
            async move { (to, answer.await) }
        }));
        let mut outcomes = Vec::new();
        let mut longest = Duration::ZERO;
        for (member, answer) in join_all(calls).await {
            let (outcome, took) = answer.map_err(|reason| RepairError::NodeStopped { reason })?;
            longest = longest.max(took);
            outcomes.push((member, outcome));
        }
        self.time_left = self.time_left.saturating_sub(longest);
        Ok(outcomes)
    }
}

fn problem(member: Option<NodeId>, outcome: Option<StepOutcome>, done: &str) -> String {
    let who = member.map_or("the leader".to_owned(), |member| format!("node {member}"));
    match outcome {
        None => format!("{who} does not answer"),
        Some(StepOutcome::Failed(why)) => format!("{who} has not {done}: {why}"),
        Some(_) => format!("{who} has not {done} in time"),
    }
}

/// Decides whether a repair may begin. `check` is `None` if this node cannot take part in one, or if the repair is forced.
fn may_begin(
    source: NodeId,
    is_forced: bool,
    status: &Status,
    described: &BTreeMap<NodeId, MemberForRepair>,
    check: Option<Result<StateCheck, StateCheckError>>,
) -> Result<(), RepairError> {
    let refused = |reason| Err(RepairError::Refused { reason });
    let needs_force = |reason| if is_forced { Ok(()) } else { Err(RepairError::NeedsForce { reason }) };
    let members = status.members();
    for member in &members {
        match described.get(member) {
            Some(its) if its.is_held_back => {
                return refused(format!(
                    "node {member} limits the version of commands, so that older builds can read its log; remove that limit"
                ));
            }
            Some(_) => {}
            None if *member == source => return refused(format!("node {member} does not answer")),
            None => {}
        }
    }
    // A repair lets its source serve again, which that must not do if the entry cannot be committed.
    if !is_majority(&status.configuration, &described.keys().copied().collect()) {
        return refused("no majority of the voters answers; start them first".to_owned());
    }
    if let Some(MemberForRepair { halt: Some(why), awaits_repair, .. }) = described.get(&source) {
        let reason = format!("node {source} cannot apply the log ({why})");
        if *awaits_repair { needs_force(reason)? } else { return refused(reason) }
    }
    let is_safe = check.iter().flatten().any(|check| check.safe_sources.contains(&source));
    if described.get(&source).is_some_and(|its| its.is_outvoted) && !is_safe {
        needs_force(format!("a check has stopped node {source}, and its state would replace those of the others"))?;
    }
    if let Some(silent) = members.iter().find(|member| !described.contains_key(member)) {
        needs_force(format!("node {silent} does not answer, so it could not keep its old state"))?;
    }
    let check = match check {
        Some(Ok(check)) => check,
        Some(Err(error)) => return needs_force(format!("it is unknown which state has a majority ({error})")),
        None => return needs_force(
            "it is unknown which state has a majority, because this node cannot apply the log or there is no leader that serves"
                .to_owned(),
        ),
    };
    let is_unknown =
        |(id, its): &(&NodeId, &MemberForRepair)| !its.awaits_repair && check.not_compared.contains_key(id);
    match (check.safe_sources.first(), described.iter().find(is_unknown)) {
        (Some(member), _) if !is_safe => {
            needs_force(format!("the state of node {member} goes on serving, and node {source} would replace it"))
        }
        _ if is_safe && check.majority.contains(&source) => Ok(()),
        (_, Some((member, _))) => needs_force(format!(
            "it is unknown which state has a majority, because node {member} gives no digest or runs another build"
        )),
        (Some(_), None) => Ok(()),
        (None, None) => needs_force(format!(
            "no state is both the leader's and that of most voters, so look whether node {source} has the right one"
        )),
    }
}
