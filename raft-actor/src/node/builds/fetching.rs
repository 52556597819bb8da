//! Chooses the snapshots that a standby fetches, and lets a member with a state take them.
//!
//! A standby fetches each snapshot of its leader, so its log stays as short as the leader's. It asks for a fresh one for its trial, for
//! a switch, and for a backup. The part [`snapshot_fetch`](crate::node::snapshot_fetch) does the transfer.

use std::time::Duration;

use raft_actor_core::{LogIndex, Time};
use tokio::sync::oneshot::{self, error::TryRecvError};

use super::permit::MovePermit;
use super::reports::LeaderNews;
use super::unverified::{self, loaded_end};
use super::{BuildSetup, Builds};
use crate::builds::{Duty, Group, Report, StandbyProgress, Trial, needed_snapshot};
use crate::handle::{StopReason, TakeSnapshotError};
use crate::node::apply::ApplyProgress;
use crate::node::context::{Order, PartContext};
use crate::node::requests::proposals::{self, OwnEntry};
use crate::node::snapshot_fetch::Offer;

/// A trial that was too slow is repeated, because a busy moment may have caused that. The first rest is as long as the trial. Each
/// further one is twice as long, up to this many times the trial's duration.
const RESTS_PER_TRIAL_MAX: u32 = 20;
/// A trial that waits for jobs or for corrected rows is repeated too. The rests count as if it took at least this long.
const JOBS_TRIAL_TIME_MIN: Duration = Duration::from_millis(250);
/// How long a member waits after a snapshot that has failed.
const RETRY_AFTER: Duration = Duration::from_secs(1);

type SnapshotOutcome = Result<LogIndex, TakeSnapshotError>;

#[derive(Default)]
pub(super) struct Fetching {
    /// The entry that the snapshot of the running trial has to cover, and when the member has asked for it.
    trial: Option<(LogIndex, Time)>,
    /// The end of the leader's log in its present pause, and when this member has learnt of that pause.
    pause: Option<(LogIndex, Time)>,
    /// How long the last trial took, and when it ended.
    measured: Option<(Duration, Time)>,
    /// About how long a trial would take, if the leader's last snapshot shows that it would fail.
    hopeless: Option<Duration>,
    /// How many times the duration of that trial the member rests before the next one.
    rests: u32,
    /// The callers that wait for a snapshot, with the entry that it has to cover and their deadlines.
    callers: Vec<(LogIndex, Time, oneshot::Sender<SnapshotOutcome>)>,
    /// The snapshot that is being fetched.
    ordered: Option<Offer>,
    /// The end of this member's snapshot at that order. The arrival of any other one ends the order.
    ordered_after: LogIndex,
    /// Whether a snapshot is on offer, but this member does not know yet that its entries are committed.
    awaits_commit: bool,
}

pub(super) fn snapshot_end(cx: &PartContext<'_>) -> LogIndex {
    match cx.raft.snapshot() {
        Some(snapshot) => snapshot.position.index,
        None => LogIndex::ZERO,
    }
}

/// Returns the snapshot of the leader that serves, once that covers the entry `wants`. Without such a leader, returns the newest one.
fn best_offer(group: &Group<'_>, serving: Option<LeaderNews<'_>>, wants: LogIndex) -> Option<Offer> {
    let Some(leader) = serving else {
        let (giver, end) = group.newest_snapshot()?;
        return Some(Offer { giver, end, is_unverified: false });
    };
    let end = leader.report.snapshot;
    if end >= wants { Some(Offer { giver: leader.id, end, is_unverified: false }) } else { None }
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

    /// The load has ended the order, although the member's snapshot is the same.
    pub(in crate::node) fn on_unverified_loaded(&mut self) {
        self.fetching.ordered = None;
    }
}

impl Fetching {
    pub(super) fn trial_time(&self) -> Option<Duration> {
        self.hopeless.or(self.measured.map(|(took, _)| took))
    }

    /// Ends the trial if its snapshot is loaded.
    pub(super) fn measure_trial(&mut self, cx: &PartContext<'_>) {
        if let Some((through, began)) = self.trial
            && through <= loaded_end(cx)
        {
            self.trial = None;
            self.measured = Some((cx.now.since(began), cx.now));
            self.rests = (2 * self.rests).clamp(1, RESTS_PER_TRIAL_MAX);
        }
    }

    pub(super) fn is_busy(&self) -> bool {
        self.awaits_commit || self.trial.is_some() || !self.callers.is_empty()
    }

    /// An election would count as a part of the trial.
    pub(super) fn on_leader_change(&mut self) {
        self.pause = None;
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
        leader: Option<LeaderNews<'_>>,
        apply: &ApplyProgress,
        permit: &mut MovePermit,
    ) -> LogIndex {
        let own = snapshot_end(cx);
        self.answer_callers(cx, own);
        let serving = match leader {
            Some(leader) if leader.report.serves(group.charge) => Some(leader),
            Some(_) | None => None,
        };
        if let Some(leader) = serving {
            self.fail_callers(leader.report);
        }
        let mut wants = LogIndex::ZERO;
        // A new member of the build in charge halts at a first state of an earlier schema.
        let is_before_switch = group.charge.excludes(setup.own.executable) || cx.raft.applied() < group.charge.since;
        let has_halted_before_switch = !cx.service().applies_entries() && is_before_switch;
        // A snapshot that ends before this entry is of no use.
        let useful_from = if let Some(progress) = cx.service().standby_progress() {
            let for_switch = needed_for_switch(cx, setup, group, progress, leader);
            // A trial that has passed or begun says more than the leader's time, which a busy moment may have raised.
            let has_own_time = self.trial.is_some() || setup.trial.judge(progress, self.trial_time()) == Trial::Passed;
            if let Some(leader) = serving
                && !has_own_time
            {
                self.hopeless = setup.trial.hopeless_time(leader.report.save_time);
            }
            let verdict = setup.trial.judge(progress, self.trial_time());
            self.watch_pause(cx, progress, &verdict, serving);
            let for_trial = self.run_trial(cx, progress, &verdict, serving, permit);
            let for_callers = self.callers.iter().map(|(through, ..)| *through).max().unwrap_or_default();
            wants = for_switch.max(for_trial).max(for_callers);
            let useful_from = progress.first_useful_end(own);
            if progress.database.is_some() && wants > own {
                wants = wants.max(useful_from);
            }
            // A member that has missed a verdict may offer a state that the verdict rejects.
            if serving.is_some() { useful_from } else { useful_from.max(setup.settled_at) }
        } else if has_halted_before_switch {
            group.charge.since.max(cx.raft.applied().next())
        } else {
            self.trial = None;
            self.measured = None;
            self.hopeless = None;
            LogIndex::new(u64::MAX)
        };
        let offer = match best_offer(group, serving, wants) {
            Some(offer) if offer.end >= useful_from && !cx.condition.stop.is_shutting_down() => Some(offer),
            Some(_) | None => {
                // A leader that serves takes the snapshot that is wanted, but a standby cannot use one of its own build.
                let can_ask_leader = serving.is_some() && group.charge.excludes(setup.own.executable);
                unverified::best_offer(cx, group, if can_ask_leader { wants } else { LogIndex::ZERO })
            }
        };
        self.fetch(cx, offer, apply);
        wants
    }

    fn answer_callers(&mut self, cx: &PartContext<'_>, own: LogIndex) {
        let has_ended = |(through, deadline, _): &mut (LogIndex, Time, _)| *through <= own || *deadline <= cx.now;
        for (through, _, answer) in self.callers.extract_if(.., has_ended) {
            drop(answer.send(if through <= own { Ok(own) } else { Err(TakeSnapshotError::TimedOut {}) }));
        }
    }

    /// Answers the callers whose snapshot the leader has failed to take.
    fn fail_callers(&mut self, leader: &Report) {
        for (through, deadline, answer) in std::mem::take(&mut self.callers) {
            match unverified::failure_of(leader, through) {
                Some(error) => drop(answer.send(Err(error))),
                None => self.callers.push((through, deadline, answer)),
            }
        }
    }

    /// Lets a pause that has ended too early for this member go on as its trial. The last one may have passed with a smaller state, or
    /// over a faster link, and the leader would otherwise pause the writes in vain for ever.
    fn watch_pause(
        &mut self,
        cx: &PartContext<'_>,
        progress: &StandbyProgress,
        verdict: &Trial,
        serving: Option<LeaderNews<'_>>,
    ) {
        let Some(leader) = serving else {
            self.pause = None;
            return;
        };
        if let Some(last) = leader.report.paused_at() {
            self.pause.get_or_insert((last, cx.now));
        } else if let Some((last, began)) = self.pause.take() {
            let was_too_late = progress.is_blocked && loaded_end(cx) < last && progress.reached < last;
            if was_too_late && *verdict == Trial::Passed {
                self.trial.get_or_insert((last, began));
                self.rests = 0;
            }
        }
    }

    /// Measures what a switch takes: the leader writes a snapshot, and this member fetches and loads it. `serving`: the leader, if it
    /// serves. Returns the entry that the snapshot has to cover.
    fn run_trial(
        &mut self,
        cx: &PartContext<'_>,
        progress: &StandbyProgress,
        verdict: &Trial,
        serving: Option<LeaderNews<'_>>,
        permit: &mut MovePermit,
    ) -> LogIndex {
        let own = loaded_end(cx);
        let is_due = match (verdict, self.measured) {
            (Trial::Passed, _) => self.trial.is_some(),
            (Trial::TooSlow(_), _) if self.hopeless.is_some() => false,
            // No further copy could be loaded, so a restart asks for none either.
            _ if progress.failure_of_database().is_some() => false,
            (_, None) => true,
            // The jobs may have ended since, or the rows were corrected, but only if the log has grown.
            (Trial::Failed(_), Some((took, ended))) if progress.may_pass_later() => {
                cx.raft.commit() > own && cx.now >= ended.after(took.max(JOBS_TRIAL_TIME_MIN) * self.rests)
            }
            (Trial::TooSlow(_), Some((took, ended))) => cx.now >= ended.after(took * self.rests),
            (Trial::NotBegun | Trial::Untimed | Trial::Failed(_), Some(_)) => false,
        };
        // The time in which a member catches up with the log is no part of a switch.
        if is_due
            && let Some(leader) = serving
            && (self.trial.is_some() || cx.raft.commit() >= leader.commit)
            && (permit.ask(cx) || self.trial.is_some())
        {
            let (through, _) = *self.trial.get_or_insert((leader.commit.max(own.next()), cx.now));
            return through;
        }
        self.trial = None;
        LogIndex::ZERO
    }

    fn fetch(&mut self, cx: &mut PartContext<'_>, offer: Option<Offer>, apply: &ApplyProgress) {
        self.awaits_commit = matches!(offer, Some(offer) if offer.end > apply.allowed());
        let own = snapshot_end(cx);
        let goes_on = |ordered: Offer, offer: Offer| {
            ordered.end > own && ordered.giver == offer.giver && ordered.is_unverified == offer.is_unverified
        };
        let order = match (self.ordered, offer) {
            // A transfer that has begun goes on, or a busy leader could offer one snapshot after the other, and none would arrive.
            (Some(ordered), Some(offer)) if goes_on(ordered, offer) => Some(ordered),
            _ if self.awaits_commit => None,
            _ => offer,
        };
        let must_repeat = order.is_some() && own != self.ordered_after;
        if order != self.ordered || must_repeat {
            cx.order(Order::FetchOffered(order));
        }
        self.ordered = order;
        self.ordered_after = own;
    }
}

/// Returns the entry that a standby's next snapshot has to cover for the sake of a switch. The standby may be the leader itself.
fn needed_for_switch(
    cx: &PartContext<'_>,
    setup: &BuildSetup,
    group: &Group<'_>,
    progress: &StandbyProgress,
    leader: Option<LeaderNews<'_>>,
) -> LogIndex {
    let report = if cx.is_leader() { group.report_of(cx.node()) } else { leader.map(|leader| leader.report) };
    needed_snapshot(group, setup.own.executable, progress, report)
}

/// A snapshot that this member takes at once, for a standby or for its own stop.
#[derive(Default)]
pub(super) struct OwnSnapshot {
    taking: Option<oneshot::Receiver<SnapshotOutcome>>,
    not_before: Time,
    /// The last applied entry when the last snapshot was ordered.
    began_at: LogIndex,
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
        self.began_at = cx.raft.applied();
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
        let wanted = group.wanted_of(own);
        let applied = cx.raft.applied();
        let is_serving_leader = cx.is_leader() && own.duty == Duty::Serves;
        let has_newer_state = matches!(own.duty, Duty::Serves | Duty::HandsOver { .. }) && applied > own.last_stored();
        let is_giver = !own.is_stopping && (is_serving_leader || (has_newer_state && !group.is_served()));
        self.is_wanted = is_giver && wanted > own.snapshot;
        if !self.has_ended(cx.now) || !self.is_wanted {
            return;
        }
        // An unverified snapshot counts as a failure, but the next one must not make the pause longer.
        let wants_later_state = (self.began_at..wanted).contains(&own.last_stored());
        if cx.now < self.not_before && !wants_later_state {
            return;
        }
        let must_cover = if is_serving_leader { wanted } else { apply.allowed() };
        if applied >= must_cover {
            self.begin(cx);
        } else if is_serving_leader && applied == cx.raft.log().last().index && proposals::may_propose_own(cx) {
            // The trial of a standby that has the present state needs a later one.
            cx.order(Order::Propose(OwnEntry::Time));
        }
    }
}
