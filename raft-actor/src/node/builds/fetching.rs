//! Gets a standby its snapshots, and lets a member with a state take them.
//!
//! A standby fetches each snapshot of its leader, so its log stays as short as the leader's. It asks for a fresh one for its trial, for
//! a switch, and for a backup. The [repair](crate::node::repairs) does the transfer.

use std::time::Duration;

use raft_actor_core::{LogIndex, NodeId, Time};
use tokio::sync::oneshot::{self, error::TryRecvError};

use super::{BuildSetup, Builds};
use crate::builds::{Duty, Group, Report, Trial, needed_snapshot};
use crate::handle::{StopReason, TakeSnapshotError};
use crate::node::apply::ApplyProgress;
use crate::node::context::{Order, PartContext};
use crate::node::requests::proposals::{self, OwnEntry};

/// A trial that was too slow is repeated, because a busy moment may have caused that. The first rest is as long as the trial. Each
/// further one is twice as long, up to this many times the trial's duration.
const RESTS_PER_TRIAL_MAX: u32 = 20;
/// How long a member waits after a snapshot that has failed.
const RETRY_AFTER: Duration = Duration::from_secs(1);

type SnapshotOutcome = Result<LogIndex, TakeSnapshotError>;

#[derive(Default)]
pub(super) struct Fetching {
    /// The entry that the snapshot of the running trial has to cover, and when the member has asked for it.
    trial: Option<(LogIndex, Time)>,
    /// How long the last trial took, and when it ended.
    measured: Option<(Duration, Time)>,
    /// How many times the duration of that trial the member rests before the next one.
    rests: u32,
    /// The callers that wait for a snapshot, with the entry that it has to cover and their deadlines.
    callers: Vec<(LogIndex, Time, oneshot::Sender<SnapshotOutcome>)>,
    /// The member that was asked, and the entry that its snapshot has to cover.
    ordered: Option<(NodeId, LogIndex)>,
    /// The end of this member's snapshot at that order. The arrival of any other one ends the order.
    ordered_after: LogIndex,
    /// Whether a snapshot is on offer, but this member does not know yet that its entries are committed.
    awaits_commit: bool,
}

pub(super) fn snapshot_end(cx: &PartContext<'_>) -> LogIndex {
    cx.raft.snapshot().map_or(LogIndex::ZERO, |snapshot| snapshot.position.index)
}

impl Builds {
    /// Answers when this standby has a snapshot with all entries that it knows to be committed.
    pub(in crate::node) fn add_snapshot_caller(
        &mut self,
        cx: &PartContext<'_>,
        timeout: Duration,
        answer: oneshot::Sender<SnapshotOutcome>,
    ) {
        self.fetching.callers.push((cx.raft.commit(), cx.now.after(timeout), answer));
    }
}

impl Fetching {
    pub(super) fn trial_time(&self) -> Option<Duration> {
        self.measured.map(|(took, _)| took)
    }

    /// Ends the trial if its snapshot is loaded.
    pub(super) fn measure_trial(&mut self, cx: &PartContext<'_>) {
        if let Some((_, began)) = self.trial.take_if(|(through, _)| *through <= snapshot_end(cx)) {
            self.measured = Some((cx.now.since(began), cx.now));
            self.rests = (2 * self.rests).clamp(1, RESTS_PER_TRIAL_MAX);
        }
    }

    pub(super) fn is_busy(&self) -> bool {
        self.awaits_commit || self.trial.is_some() || !self.callers.is_empty()
    }

    /// An election would count as a part of the trial.
    pub(super) fn on_leader_change(&mut self) {
        self.trial = None;
    }

    pub(super) fn on_stop(&mut self, reason: &StopReason) {
        for (_, _, answer) in self.callers.drain(..) {
            drop(answer.send(Err(TakeSnapshotError::NodeStopped { reason: reason.clone() })));
        }
    }

    /// Returns the entry that the next snapshot has to cover, or zero if none has to be taken for this member.
    pub(super) fn run(
        &mut self,
        cx: &mut PartContext<'_>,
        setup: &BuildSetup,
        group: &Group<'_>,
        leader: Option<(&Report, LogIndex)>,
        apply: &ApplyProgress,
    ) -> LogIndex {
        let own = snapshot_end(cx);
        self.answer_callers(cx, own);
        let serving = leader.filter(|(report, _)| report.serves(group.charge));
        let executable = setup.own.executable;
        let (wants, at_least) = match setup.standby.as_ref().filter(|_| cx.condition.is_standby) {
            Some(progress) => {
                let own_report = group.members.iter().find(|member| member.id == cx.node()).and_then(|own| own.report);
                let leader = if cx.is_leader() { own_report } else { leader.map(|(report, _)| report) };
                let trial = setup.trial.judge(progress, self.trial_time());
                let for_trial = self.run_trial(cx, &trial, serving.map(|(_, commit)| commit));
                let for_callers = self.callers.iter().map(|(through, ..)| *through).max().unwrap_or_default();
                (needed_snapshot(group, executable, progress, leader).max(for_trial).max(for_callers), own.next())
            }
            // This member has halted before it has reached the switch to another build.
            None if cx.condition.is_halted() && group.charge.excludes(executable) => {
                (LogIndex::ZERO, group.charge.since.max(cx.raft.applied().next()))
            }
            None => {
                self.trial = None;
                (LogIndex::ZERO, LogIndex::new(u64::MAX))
            }
        };
        let offer = match serving.zip(cx.raft.leader()) {
            Some(((report, _), id)) => Some((id, report.snapshot)).filter(|(_, end)| *end >= wants),
            None => group.newest_snapshot(),
        };
        self.fetch(cx, offer.filter(|(_, end)| *end >= at_least && !cx.condition.is_shutting_down), apply);
        wants
    }

    fn answer_callers(&mut self, cx: &PartContext<'_>, own: LogIndex) {
        let has_ended = |(through, deadline, _): &mut (LogIndex, Time, _)| *through <= own || *deadline <= cx.now;
        for (through, _, answer) in self.callers.extract_if(.., has_ended) {
            drop(answer.send(if through <= own { Ok(own) } else { Err(TakeSnapshotError::TimedOut {}) }));
        }
    }

    /// Measures what a switch takes: the leader writes a snapshot, and this member fetches and loads it. `commit`: that of a leader that
    /// serves. Returns the entry that the snapshot has to cover.
    fn run_trial(&mut self, cx: &PartContext<'_>, verdict: &Trial, commit: Option<LogIndex>) -> LogIndex {
        let own = snapshot_end(cx);
        let is_due = match (verdict, self.measured) {
            (Trial::Passed, _) => false,
            (_, None) => true,
            (Trial::TooSlow(_), Some((took, ended))) => cx.now >= ended.after(took * self.rests),
            (Trial::NotBegun | Trial::Untimed | Trial::Failed(_), Some(_)) => false,
        };
        // The time in which a member catches up with the log is no part of a switch.
        let may_run = |commit: &LogIndex| is_due && (self.trial.is_some() || cx.raft.commit() >= *commit);
        self.trial = commit.filter(may_run).map(|commit| self.trial.unwrap_or((commit.max(own.next()), cx.now)));
        self.trial.map_or(LogIndex::ZERO, |(through, _)| through)
    }

    fn fetch(&mut self, cx: &mut PartContext<'_>, offer: Option<(NodeId, LogIndex)>, apply: &ApplyProgress) {
        self.awaits_commit = offer.is_some_and(|(_, end)| end > apply.allowed());
        let own = snapshot_end(cx);
        // A transfer that has begun goes on, or a busy leader could offer one snapshot after the other, and none would arrive.
        let goes_on = |(source, end): &(NodeId, LogIndex)| *end > own && offer.is_some_and(|(id, _)| id == *source);
        let order = self.ordered.filter(goes_on).or(offer.filter(|_| !self.awaits_commit));
        let has_ended = std::mem::replace(&mut self.ordered_after, own) != own && order.is_some();
        if std::mem::replace(&mut self.ordered, order) != order || has_ended {
            cx.order(Order::Fetch(order));
        }
    }
}

/// A snapshot that this member takes at once, for a standby or for its own stop.
#[derive(Default)]
pub(super) struct OwnSnapshot {
    taking: Option<oneshot::Receiver<SnapshotOutcome>>,
    not_before: Time,
    /// Whether a standby waits for a snapshot that this member has yet to take.
    is_wanted: bool,
}

impl OwnSnapshot {
    pub(super) fn is_needed(&self) -> bool {
        self.is_wanted || self.taking.is_some()
    }

    /// Returns whether the last snapshot has ended. Call this before [`begin`](Self::begin).
    pub(super) fn has_ended(&mut self, now: Time) -> bool {
        match self.taking.as_mut().map(oneshot::Receiver::try_recv) {
            Some(Err(TryRecvError::Empty)) => return false,
            Some(Ok(Err(_)) | Err(TryRecvError::Closed)) => self.not_before = now.after(RETRY_AFTER),
            Some(Ok(Ok(_))) | None => {}
        }
        self.taking = None;
        true
    }

    pub(super) fn begin(&mut self, cx: &mut PartContext<'_>) {
        let (answer, answered) = oneshot::channel();
        self.taking = Some(answered);
        cx.order(Order::TakeSnapshot(answer));
    }

    /// The leader gives the snapshots if it serves. Otherwise each member with a state does.
    pub(super) fn take_for_standbys(
        &mut self,
        cx: &mut PartContext<'_>,
        group: &Group<'_>,
        own: &Report,
        apply: &ApplyProgress,
    ) {
        let standbys = group.members.iter().filter_map(|member| member.report?.standby());
        let wanted = standbys.map(|standby| standby.wants).max().unwrap_or_default();
        let applied = cx.raft.applied();
        let is_serving_leader = cx.is_leader() && own.duty == Duty::Serves;
        let has_newer_state = matches!(own.duty, Duty::Serves | Duty::HandsOver { .. }) && applied > own.snapshot;
        let is_giver =
            !own.is_stopping && (is_serving_leader || (has_newer_state && group.serving_voters().next().is_none()));
        self.is_wanted = is_giver && wanted > own.snapshot;
        if !self.has_ended(cx.now) || !self.is_wanted || cx.now < self.not_before {
            return;
        }
        if applied >= if is_serving_leader { wanted } else { apply.allowed() } {
            self.begin(cx);
        } else if is_serving_leader && applied == cx.raft.log().last().index && proposals::may_propose_own(cx) {
            // The trial of a standby that has the present state needs a later one.
            cx.order(Order::Propose(OwnEntry::Time));
        }
    }
}
