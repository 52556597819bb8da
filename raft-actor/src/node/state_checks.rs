//! Compares the states of the members.
//!
//! A check begins with an entry in the log, which any member may write like a command. Each state machine takes a digest when
//! it reaches that entry. Each member then asks the others for theirs, so all of them learn the result. The leader then
//! appends the [verdict](crate::verdict), if one is needed.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use actix::Addr;
use raft_actor_core::{LogIndex, NodeId, Time};
use tokio::sync::{OwnedSemaphorePermit, oneshot};

use super::context::{Order, PartContext};
use super::parts::{Part, RoleChange};
use super::status::StatusPublisher;
use super::{MemberSetup, MembersChanged};
use crate::callers::DEFAULT_TIMEOUT;
use crate::envelope::{Carried, ID_COUNTER_BITS, MemberDigest, PeerQuestion, ReadyDigest};
use crate::handle::{ClientQueue, FaultCause, NotCompared, ReadError, StateCheck, StateCheckError, StopReason};
use crate::latency::Histogram;
use crate::state_machine::guard::{GuardOrder, RecentDigests};
use crate::state_machine::snapshots::SnapshotStore;
use crate::state_machine::{HostBudget, StateMachineActor, SyncDatabase, entry};
use crate::verdict::{Equality, Evidence};

mod first_difference;
mod list_order;
mod mixed_builds;
mod prompt;
mod verdicts;

use list_order::OrderOfLists;
use mixed_builds::{MixedBuilds, Step};
use prompt::PromptChecks;
use verdicts::Verdicts;

/// Default time between two checks of a leader whose members have not all agreed, or that has no data directory.
const DEFAULT_INTERVAL: Duration = Duration::from_secs(300);
/// Maximum number of checks in progress, and of callers that wait for them.
const CHECKS_MAX: usize = 16;
/// Minimum and maximum time between two questions to a member. In between, it is a quarter of the check's age.
const ASK_AFTER: [Duration; 2] = [Duration::from_millis(5), Duration::from_millis(500)];
/// How long a check waits for a member that answers, but has no digest yet.
const AGE_MAX: Duration = Duration::from_secs(3600);
/// The pause before an automatic check is at least this many times as long as the last digest took.
const PAUSE_FACTOR: u32 = 100;
/// The size of the snapshot and the log from which a check needs a permit of its host.
const BUDGETED_BYTES_MIN: u64 = 1 << 20;

type Answer = oneshot::Sender<Result<StateCheck, StateCheckError>>;

pub(crate) struct StateChecks {
    /// `None` if the state machine gives no digests.
    own: Option<Arc<RecentDigests>>,
    /// The time between two automatic checks, and that before the first one of a leadership. The latter differs from group to
    /// group, so that they do not all check at once.
    interval: Duration,
    first_delay: Duration,
    due_at: Time,
    /// Counts the commands that this member has committed as the leader.
    commits: Arc<Histogram>,
    /// That count at the last check of this leadership in which all members agreed. An idle group needs no further one.
    agreed_at_commits: Option<u64>,
    running: Vec<RunningCheck>,
    /// Each caller waits for a check after an index, until a deadline.
    callers: Vec<(LogIndex, Time, Answer)>,
    budget: Arc<HostBudget>,
    snapshots: SnapshotStore,
    /// A check that waits for its permit: when to ask for that next, and when to give up.
    wanted: Option<(Time, Time)>,
    /// The permit of the check that this member has begun, and when it ends at the latest.
    permit: Option<(OwnedSemaphorePermit, Time)>,
    /// The last check that has ended, and the last one that has begun.
    last_index: LogIndex,
    last_begun: LogIndex,
    /// A member stays here until a check finds it in agreement, or it leaves the group.
    diverged: BTreeSet<NodeId>,
    /// The last check at which each member had the state of this one.
    equal_at: BTreeMap<NodeId, Equality>,
    /// The number of this run, and the end of the last snapshot that has replaced the state. Together they give its lineage.
    run: u64,
    replaced_at: LogIndex,
    verdicts: Verdicts,
    mixed_builds: MixedBuilds,
    prompt: PromptChecks,
    machine: Addr<StateMachineActor>,
    /// Whether the state is in memory, and the member may keep it in a snapshot on its disk.
    saves_by_snapshot: bool,
}

struct RunningCheck {
    index: LogIndex,
    began: Time,
    ask_at: Time,
    /// When a member last said that its digest is still to come.
    heard_at: Time,
    /// The count of commits, if no entry has followed the check's own.
    commits: Option<u64>,
    digests: BTreeMap<NodeId, MemberDigest>,
    leader: Option<NodeId>,
    /// Whether most voters are known to have this member's state.
    has_majority: bool,
    /// Whether this member has judged the check as the leader.
    is_judged: bool,
}

impl RunningCheck {
    fn order(&self) -> OrderOfLists {
        list_order::judge(&self.digests)
    }
}

impl StateChecks {
    pub(in crate::node) fn add_caller(
        &mut self,
        cx: &PartContext<'_>,
        queue: &ClientQueue,
        timeout: Duration,
        answer: Answer,
    ) {
        if self.own.is_none() {
            drop(answer.send(Err(StateCheckError::NoDigest {})));
        } else if self.callers.len() >= CHECKS_MAX {
            drop(answer.send(Err(ReadError::Overloaded {}.into())));
        } else {
            self.callers.push((cx.raft.applied(), cx.now.after(timeout), answer));
            self.request(cx, queue, cx.now.after(timeout));
        }
    }

    /// Begins a check for which no caller waits.
    pub(in crate::node) fn begin_soon(&mut self, cx: &PartContext<'_>, queue: &ClientQueue) {
        self.request(cx, queue, cx.now.after(HostBudget::HOLD_MAX));
    }

    /// Writes the entry of a check, as soon as the host's budget allows it.
    fn request(&mut self, cx: &PartContext<'_>, queue: &ClientQueue, until: Time) {
        let until = self.wanted.take().map_or(until, |(_, earlier)| earlier.max(until));
        let snapshot_bytes = self.snapshots.newest().map_or(0, |newest| newest.id().size_bytes);
        if snapshot_bytes + cx.raft.applied_log_bytes() >= BUDGETED_BYTES_MIN {
            let Ok(permit) = Arc::clone(&self.budget.checks).try_acquire_owned() else {
                self.wanted = (cx.now < until).then_some((cx.now.after(4 * ASK_AFTER[0]), until));
                return;
            };
            self.permit = Some((permit, cx.now.after(cx.raft.settings().election_timeout_min())));
        }
        queue.write_unanswered(entry::check_entry().into(), until);
    }

    /// The state machine has reached the entry of a check.
    pub(in crate::node) fn begin(&mut self, cx: &PartContext<'_>, index: LogIndex) {
        self.permit.iter_mut().for_each(|(_, until)| *until = cx.now.after(HostBudget::HOLD_MAX));
        if self.running.len() >= CHECKS_MAX {
            self.running.remove(0);
        }
        let digests =
            cx.raft.log().configuration().members().into_iter().map(|id| (id, MemberDigest::Pending)).collect();
        let commits = (cx.raft.commit() == index).then(|| self.commits.read().count);
        self.running.push(RunningCheck {
            index,
            began: cx.now,
            ask_at: cx.now,
            heard_at: cx.now,
            commits,
            digests,
            leader: cx.raft.leader(),
            has_majority: false,
            is_judged: false,
        });
        self.last_begun = index;
        self.prompt.on_check(cx.now);
    }

    pub(in crate::node) fn set_unchecked(&mut self, is_unchecked: bool, now: Time) {
        self.prompt.set_unchecked(is_unchecked, now);
    }

    /// This member has loaded a snapshot, so the checks before its end are about another state.
    pub(in crate::node) fn on_state_replaced(&mut self, index: LogIndex) {
        self.last_index = self.last_index.max(index);
        self.replaced_at = index;
    }

    /// This leader has appended a verdict, a repair or a switch at this index.
    pub(in crate::node) fn on_states_decided(&mut self, index: LogIndex, is_verdict: bool) {
        self.verdicts.on_states_decided(index, is_verdict);
    }

    /// Makes the present state outlast a crash, because a replay may give another one.
    pub(in crate::node) fn save_state(&self, cx: &mut PartContext<'_>) {
        if self.saves_by_snapshot {
            cx.order(Order::TakeSnapshot(oneshot::channel().0));
        } else {
            self.machine.do_send(SyncDatabase);
        }
    }

    /// Returns this member's answer to the question with this id.
    pub(in crate::node) fn own_digest(&self, cx: &PartContext<'_>, id: u64) -> MemberDigest {
        let Some(own) = &self.own else { return MemberDigest::Missing };
        let index = index_in(id);
        let may_come = cx.service().applies_entries() && cx.raft.applied() < index;
        let lineage = self.run.wrapping_add(self.replaced_at.get());
        match own.at(index) {
            _ if index <= self.replaced_at => MemberDigest::Missing,
            Some(MemberDigest::Ready(digest)) => MemberDigest::Ready(ReadyDigest { lineage, ..digest }),
            Some(digest) => digest,
            None if may_come => MemberDigest::Pending,
            None => MemberDigest::Missing,
        }
    }

    pub(in crate::node) fn on_answer(&mut self, member: NodeId, id: u64, digest: MemberDigest, now: Time) {
        let Some(check) = self.running.iter_mut().find(|check| check.index == index_in(id)) else { return };
        if let Some(known @ MemberDigest::Pending) = check.digests.get_mut(&member) {
            *known = digest;
            check.heard_at = now;
        }
    }

    /// Asks the members whose digests are missing, if that is due. Returns whether the check has ended.
    fn collect(&mut self, cx: &PartContext<'_>, check: &mut RunningCheck) -> bool {
        let age = cx.now.since(check.began);
        let question = PeerQuestion::Digest;
        if check.ask_at <= cx.now {
            let id = question.id(index_in(check.index.get()).get());
            let timeout = (age / 4).clamp(ASK_AFTER[0], ASK_AFTER[1]);
            check.ask_at = cx.now.after(timeout);
            for (&member, digest) in check.digests.iter_mut().filter(|(_, digest)| **digest == MemberDigest::Pending) {
                if member == cx.node() {
                    *digest = self.own_digest(cx, id);
                    check.heard_at = cx.now;
                    self.permit.take_if(|_| *digest != MemberDigest::Pending);
                    self.due_at = self.due_at.max(cx.now.after(age * PAUSE_FACTOR));
                } else {
                    cx.send(member, Carried::Question { id, question, timeout });
                }
            }
        }
        let silence_max = 2 * (ASK_AFTER[1] + cx.raft.settings().election_timeout_min());
        check.digests.values().all(|digest| *digest != MemberDigest::Pending)
            || cx.now.since(check.heard_at) > silence_max
            || age > AGE_MAX
    }

    fn result(&self, cx: &PartContext<'_>, check: &RunningCheck) -> StateCheck {
        let digests = list_order::to_compare(&check.digests);
        let result = StateCheck::of(check.index, &digests, cx.raft.log().configuration());
        let may_find_first = !result.diverged.is_empty() && check.order() == OrderOfLists::Counts;
        let first = if may_find_first && let Some(own) = &self.own {
            first_difference::find(cx.node(), check, own, &self.equal_at)
        } else {
            None
        };
        let configuration = cx.raft.log().configuration();
        let evidence = check.leader.map(|leader| Evidence { digests: &digests, configuration, leader });
        result.explained(first, evidence.as_ref())
    }

    /// Lets the state machine record its state as soon as most voters have it. A leader also judges the check.
    fn judge(&mut self, cx: &PartContext<'_>, check: &mut RunningCheck, has_ended: bool) {
        let has_own_digest = check.digests.get(&cx.node()).and_then(|own| own.ready()).is_some();
        let is_done = check.has_majority && (check.is_judged || !cx.is_leader());
        if is_done || !has_own_digest || check.order() == OrderOfLists::NeedsTest {
            return;
        }
        let result = self.result(cx, check);
        if !check.has_majority && result.is_in_majority(cx.node()) {
            check.has_majority = true;
            self.machine.do_send(GuardOrder::RecordState(check.index));
        }
        // A member that catches up may take long, and its digest cannot undo a majority. But a verdict stops it until it has that digest.
        let is_overdue = cx.now.since(check.began) >= cx.raft.settings().election_timeout_min();
        let is_decided = is_overdue && result.has_outvoted_member(&check.digests);
        if cx.is_leader() && !check.is_judged && (has_ended || is_decided) {
            check.is_judged = true;
            self.verdicts.add(check, result.first_difference.map(|first| first.after).unwrap_or_default());
        }
    }

    /// Lets the callers of a check that says nothing wait for another one, in which the members test their digests.
    fn repeat(&mut self, cx: &PartContext<'_>, queue: &ClientQueue, check: &RunningCheck) {
        let has_own_digest = check.digests.get(&cx.node()).and_then(|own| own.ready()).is_some();
        let has_later_check = self.last_begun > check.index;
        if !has_later_check && ((has_own_digest && cx.is_leader()) || !self.callers.is_empty()) {
            self.request(cx, queue, cx.now.after(DEFAULT_TIMEOUT));
        }
    }

    /// Warns if members with different executables keep differing, and otherwise sees to the check that can show that.
    fn watch_builds(&mut self, cx: &PartContext<'_>, check: &RunningCheck, result: &StateCheck) {
        let differs = result.not_compared.values().any(|reason| *reason == NotCompared::OtherBuild);
        match self.mixed_builds.on_check(cx.now, &check.digests, differs) {
            Step::Nothing => {}
            Step::CheckAgainAt(at) => {
                let cost = self.own.as_ref().and_then(|own| own.steady_cost()).unwrap_or_default();
                self.due_at = self.due_at.min(at.max(cx.now.after(cost * PAUSE_FACTOR)));
            }
            Step::Warn => crate::log::warn!(node = %cx.node(), group = %cx.group(), digests = ?result.digests,
                "the members run different executables, and their digests keep differing, so no check can tell whether their states have \
                 diverged. Finish the upgrade, or build the program once and copy that file to all nodes. Then run raftctl check"),
        }
    }

    fn finish(&mut self, cx: &mut PartContext<'_>, status: &mut StatusPublisher, check: &RunningCheck) {
        let result = self.result(cx, check);
        if check.index > self.last_index {
            if !check.has_majority && check.leader == Some(cx.node()) && cx.service().serves() {
                // Clients have seen this state, and the others cannot give it back.
                self.machine.do_send(GuardOrder::RecordState(check.index));
                if result.diverged.contains(&cx.node()) {
                    self.save_state(cx);
                }
            }
            let has_result = check.has_majority || result.diverged.contains(&cx.node());
            self.prompt
                .on_check_ended(has_result, check.digests.values().any(|digest| *digest == MemberDigest::Missing));
            let is_new_difference = !result.diverged.is_subset(&self.diverged);
            if is_new_difference && let Some(advice) = &result.advice {
                crate::log::error!(node = %cx.node(), group = %cx.group(), index = %check.index, "{advice}");
            }
            let own = result.digests.get(&cx.node());
            let equal = result.digests.iter().filter(|(_, digest)| Some(*digest) == own);
            let equality = |member: &NodeId| {
                Some((*member, Equality { check: check.index, lineage: check.digests.get(member)?.ready()?.lineage }))
            };
            self.equal_at.extend(equal.filter_map(|(member, _)| equality(member)));
            if result.agree
                && let Some(own) = &self.own
            {
                if own.last_unanimous() == LogIndex::ZERO {
                    self.machine.do_send(GuardOrder::AllAgree);
                }
                own.note_unanimous(check.index);
            }
            self.diverged.retain(|id| result.not_compared.contains_key(id));
            self.diverged.extend(result.diverged.iter().filter(|id| cx.raft.log().configuration().is_member(**id)));
            self.agreed_at_commits = if result.agree { check.commits } else { None };
            self.last_index = check.index;
            self.watch_builds(cx, check, &result);
            status.set_diverged(&self.diverged);
            status.publish(cx);
        }
        let callers = self.callers.extract_if(.., |(after, ..)| *after < check.index);
        callers.for_each(|(.., answer)| drop(answer.send(Ok(result.clone()))));
    }

    fn automatic_check_at(&self, cx: &PartContext<'_>) -> Time {
        if self.own.is_some() && !self.interval.is_zero() && cx.is_leader() { self.due_at } else { Time::NEVER }
    }

    pub(in crate::node) fn run(&mut self, cx: &mut PartContext<'_>, queue: &ClientQueue, status: &mut StatusPublisher) {
        status.set_diverged(&self.diverged);
        for mut check in std::mem::take(&mut self.running) {
            let has_ended = self.collect(cx, &mut check);
            self.judge(cx, &mut check, has_ended);
            let differs_in_order = list_order::differs_in_order(&check.digests);
            if (differs_in_order || has_ended)
                && let Some(own) = &self.own
            {
                own.want_order_test(differs_in_order);
            }
            // A member may skip a digest while it computes an earlier one. That check can give the callers a better answer.
            let is_empty = check.digests.values().all(|digest| digest.ready().is_none());
            let waits_for_earlier = is_empty && !self.running.is_empty();
            match check.order() {
                _ if !has_ended || waits_for_earlier => self.running.push(check),
                OrderOfLists::NeedsTest => self.repeat(cx, queue, &check),
                OrderOfLists::Counts | OrderOfLists::Varies => self.finish(cx, status, &check),
            }
        }
        if let Some(own) = &self.own
            && let Some(outdated_at) = self.verdicts.run(cx, own, &self.equal_at)
            && self.last_begun < outdated_at
        {
            self.request(cx, queue, cx.now.after(DEFAULT_TIMEOUT));
        }
        for (after, _, answer) in Vec::from_iter(self.callers.extract_if(.., |(_, deadline, _)| *deadline <= cx.now)) {
            let check =
                self.running.iter().find(|check| check.index > after && check.order() != OrderOfLists::NeedsTest);
            let so_far = check.map(|check| self.result(cx, check)).filter(|result| result.digests.len() > 1);
            let error = match cx.service().fault_of(FaultCause::Diverged) {
                // If all members have stopped, no check can begin, and the verdict says how to go on.
                Some(stop) if self.last_begun <= after => ReadError::from(stop.failure(false)).into(),
                Some(_) | None => StateCheckError::TimedOut {},
            };
            drop(answer.send(so_far.ok_or(error)));
        }
        self.permit.take_if(|(_, until)| *until <= cx.now);
        if let Some((_, until)) = self.wanted.filter(|(at, _)| *at <= cx.now) {
            self.request(cx, queue, until);
        }
        let is_computing =
            self.running.iter().any(|check| check.digests.get(&cx.node()) == Some(&MemberDigest::Pending));
        if self.prompt.is_due(cx, &self.budget, is_computing || self.wanted.is_some()) {
            self.request(cx, queue, cx.now.after(cx.raft.settings().election_timeout_min()));
        }
        if self.automatic_check_at(cx) <= cx.now {
            self.due_at = cx.now.after(self.interval);
            if self.running.is_empty() && self.agreed_at_commits != Some(self.commits.read().count) {
                self.request(cx, queue, self.due_at);
            }
        }
    }
}

fn index_in(id: u64) -> LogIndex {
    LogIndex::new(id & ((1 << ID_COUNTER_BITS) - 1))
}

impl Part for StateChecks {
    fn from_setup(setup: &MemberSetup) -> Self {
        let interval = setup.check_state_every.unwrap_or(DEFAULT_INTERVAL);
        Self {
            own: setup.digests.clone(),
            interval,
            first_delay: interval / 1000 * (100 + (setup.run % 900) as u32),
            due_at: Time::NEVER,
            commits: Arc::clone(&setup.commit_times),
            agreed_at_commits: None,
            running: Vec::new(),
            callers: Vec::new(),
            budget: Arc::clone(&setup.budget),
            snapshots: setup.links.streams.snapshots.clone(),
            wanted: None,
            permit: None,
            last_index: LogIndex::ZERO,
            last_begun: LogIndex::ZERO,
            diverged: BTreeSet::new(),
            equal_at: BTreeMap::new(),
            mixed_builds: MixedBuilds::default(),
            prompt: PromptChecks::new(setup),
            run: setup.run,
            replaced_at: LogIndex::ZERO,
            verdicts: Verdicts::default(),
            machine: setup.machine.actor.clone(),
            saves_by_snapshot: setup.start.may_take_snapshots
                && setup.data_dir.is_some()
                && !setup.start.builds.is_on_disk,
        }
    }

    fn next_deadline(&self, cx: &PartContext<'_>) -> Time {
        let callers = self.callers.iter().map(|(_, deadline, _)| *deadline);
        let budget = self.wanted.iter().map(|(at, _)| *at).chain(self.permit.iter().map(|(_, until)| *until));
        self.running
            .iter()
            .map(|check| check.ask_at)
            .chain(callers)
            .chain(budget)
            .chain([self.prompt.next_deadline(cx)])
            .fold(self.automatic_check_at(cx), Time::min)
    }

    fn watches(&self, _: &PartContext<'_>) -> bool {
        self.verdicts.is_due()
    }

    fn on_role_change(&mut self, change: &RoleChange) {
        // The last leader may have left a difference without a verdict.
        self.due_at = if self.diverged.is_empty() { change.now.after(self.first_delay) } else { change.now };
        self.agreed_at_commits = None;
        self.verdicts.on_role_change(change.noop);
    }

    fn on_stop(&mut self, _: &StopReason) {
        self.permit = None;
    }

    fn on_members_change(&mut self, change: &MembersChanged) {
        self.diverged.retain(|id| !change.left.contains(id));
        self.equal_at.retain(|id, _| !change.left.contains(id));
        self.agreed_at_commits = None;
    }
}
