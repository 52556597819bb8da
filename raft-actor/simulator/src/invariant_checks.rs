//! Passes what nodes and clients do to the checks, and keeps the first violation.

mod alarms_and_waiters;
mod committed_membership;
mod majority_loss_recovery;
mod program_groups;
mod step_observer;

use std::collections::BTreeMap;
use std::fmt;
use std::io;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use raft_actor::consensus::notation::TracedMemberState;
use raft_actor::consensus::{GroupId, LogIndex, LogPosition, NodeId, Role, Term, Time};
use raft_actor::envelope::Envelope;
use raft_actor::internal::sim_disk::SimDisk;
use serde::Serialize;

use super::checker::{Checker, RareSituationCounts, Verdict, Violation};
use super::disk_readers::GroupDiskReaders;
use super::durable::{DiskFormatError, RecordLocation};
use super::oracle::{Oracle, ReportedOutcome, RequestKind};
use super::replay::RecordedAnswer;
use super::responses::{ADVICE, RecentResponses};
use super::stable_hash::hash_of;
use super::trace::{DeliveryStage, Trace};
use super::voter_replacement_check::VoterReplacementCheck;

/// Hashes of the state machines' states, by the index of the last entry, with the node that reached each state first.
pub(super) type StateHashes = BTreeMap<LogIndex, (NodeId, u64)>;

/// Identifies a member of a Raft group by the ids of the group and the server.
pub(super) type GroupMemberKey = (GroupId, NodeId);

/// The group id for events of a server that belong to none of its Raft groups.
const HOST: GroupId = GroupId::new(0);

/// Runs all checks of a simulated cluster. Clones share their state.
#[derive(Clone, Default)]
pub(super) struct ClusterChecks {
    state: Arc<Mutex<ClusterChecksState>>,
}

struct ClusterChecksState {
    /// Whether violations are ignored, because this checker only observes a server that belongs to no cluster any more.
    is_muted: bool,
    now: Time,
    violation: Option<Violation>,
    /// The state of a server before its current step.
    before: Option<TracedMemberState>,
    trace: Trace,
    steps: u64,
    replacing: VoterReplacementCheck,
    /// The checks of each group. The first group has the id 1.
    cases: Vec<GroupChecks>,
    /// The index of each group in `cases`.
    places: BTreeMap<GroupId, usize>,
    /// The members of a [program](crate::programs) that have started, and whose ends are not watched yet. `None` without a program.
    new_members: Option<Vec<GroupMemberKey>>,
    has_standbys: bool,
}

/// The checks of one group.
#[derive(Default)]
struct GroupChecks {
    /// The state of each running member after its last step.
    seen: BTreeMap<NodeId, ObservedState>,
    disks: GroupDiskReaders,
    checker: Checker,
    oracle: Oracle,
    responses: RecentResponses,
    /// The last command that each running state machine has applied.
    machines: BTreeMap<NodeId, LogIndex>,
    /// Hashes of the state after some entries, from the first member that reached each of these states.
    states: StateHashes,
    looks_at_every_state: bool,
    /// The index of the last command of an alarm, and how long after its deadline it was written.
    last_alarm: (LogIndex, Duration),
    /// The index after which the history has begun with a restore or a recovery, or 0.
    history_begins_after: LogIndex,
    /// The answers that waiting reads have got, with the last command of their states.
    waited_answers: Vec<(LogIndex, RecordedAnswer)>,
    pauses: alarms_and_waiters::PausesInChecks,
    /// The leaders that have taken a step after their deadline, with the time of the first such step.
    overdue: BTreeMap<NodeId, Time>,
    late_heartbeats: u64,
}

impl Default for ClusterChecksState {
    fn default() -> Self {
        let now = Time::ZERO;
        let trace = Trace::with_capacity(0);
        let replacing = VoterReplacementCheck::default();
        let (is_muted, violation, before, cases, places, new_members, has_standbys) = Default::default();
        Self { is_muted, now, violation, before, trace, steps: 0, replacing, cases, places, new_members, has_standbys }
    }
}

impl ClusterChecksState {
    /// Records a violation. Only the first one counts, because later ones may be its consequences.
    fn record_result(&mut self, verdict: Verdict) {
        if let Err(violation) = verdict
            && !self.is_muted
        {
            self.violation.get_or_insert(violation);
        }
    }

    /// Returns the checks of a group.
    fn group_checks(&mut self, group: GroupId) -> &mut GroupChecks {
        self.trace.set_group(group);
        let place = self.places.get(&group).copied().unwrap_or_else(|| self.add_group(group));
        &mut self.cases[place]
    }

    /// Reads what has become durable on a server's disk.
    fn follow(&mut self, group: GroupId, node: NodeId) {
        let verdict = self.group_checks(group).follow(node);
        self.record_result(verdict);
    }

    /// Runs a check on each group.
    fn check_each_group(&mut self, mut look: impl FnMut(&mut GroupChecks) -> Verdict) {
        for at in 0..self.cases.len() {
            let verdict = look(&mut self.cases[at]);
            self.record_result(verdict);
        }
    }
}

impl GroupChecks {
    fn follow(&mut self, node: NodeId) -> Verdict {
        match self.disks.follow(node) {
            Ok(None) => Ok(()),
            Ok(Some(disk)) => self.checker.durable_changed(node, disk),
            Err(damage) => Err(unreadable_log_violation(node, &damage)),
        }
    }

    /// Handles the end of a member's process, after a last check of its disk.
    fn on_process_end(&mut self, node: NodeId) -> Verdict {
        let verdict = self.follow(node);
        self.checker.crashed(node);
        self.seen.remove(&node);
        self.overdue.remove(&node);
        self.machines.remove(&node);
        verdict
    }
}

/// Returns the index of a Raft group in the simulator's lists of groups: its id minus one.
pub(super) fn group_index(group: GroupId) -> usize {
    usize::try_from(group.get()).expect("there are few groups") - 1
}

fn unreadable_log_violation(node: NodeId, damage: &DiskFormatError) -> Violation {
    let what = format!("what is durable on the disk of n{node} cannot be read: {damage}");
    Violation { invariant: "durable_log", node: Some(node), what }
}

/// The state of a running node after its last step.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ObservedState {
    /// The node's id.
    pub node: NodeId,
    /// The node's role.
    pub role: Role,
    /// The node's current term.
    pub term: Term,
    /// The node's commit index.
    pub commit: LogIndex,
    /// The last entry that the node's state machine has applied.
    pub applied: LogIndex,
    /// The last entry in the node's log.
    pub last: LogIndex,
}

impl fmt::Display for ObservedState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { node, role, term, commit, applied, last } = self;
        write!(f, "n{node}@{term} {role:?} last {last} commit {commit} applied {applied}")
    }
}

impl ClusterChecks {
    fn lock_state(&self) -> MutexGuard<'_, ClusterChecksState> {
        // The panic of a node must not stop the checks of other nodes.
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn at(&self, now_us: u64) {
        let state = &mut *self.lock_state();
        state.now = Time::from_micros(now_us);
        state.cases.iter_mut().for_each(|case| case.checker.at(state.now));
    }

    pub(super) fn violation(&self) -> Option<Violation> {
        self.lock_state().violation.clone()
    }

    pub(super) fn flag_violation(&self, invariant: &'static str, node: Option<NodeId>, what: String) {
        self.lock_state().record_result(Err(Violation { invariant, node, what }));
    }

    pub(super) fn running(&self, group: GroupId) -> Vec<ObservedState> {
        self.lock_state().group_checks(group).seen.values().copied().collect()
    }

    /// Turns the check of automatic voter replacements on or off. It must be off once an operator changes the
    /// membership.
    pub(super) fn set_replacement_check(&self, is_watched: bool) {
        self.lock_state().replacing.set_enabled(is_watched);
    }

    /// Returns how many voters leaders have replaced without an operator.
    pub(super) fn replaced_voter_count(&self) -> u64 {
        self.lock_state().replacing.replaced_count()
    }

    pub(super) fn step_count(&self) -> u64 {
        self.lock_state().steps
    }

    /// Returns how often each rare situation has occurred, in all groups together.
    pub(super) fn situations(&self) -> RareSituationCounts {
        let mut all = RareSituationCounts::default();
        for case in &self.lock_state().cases {
            all.add(case.checker.situations());
            all.late_heartbeat += case.late_heartbeats;
        }
        all.pause_in_check_of_waiters = self.lock_state().cases.iter().map(|case| case.pauses.count).sum();
        all
    }

    /// Returns a hash of all events so far.
    pub(super) fn hash(&self) -> u64 {
        self.lock_state().trace.hash()
    }

    /// Keeps the last `kept_max` events, and writes all events to `out`.
    pub(super) fn trace(&self, kept_max: usize, out: Option<Box<dyn io::Write + Send>>) {
        let mut trace = Trace::with_capacity(kept_max);
        if let Some(out) = out {
            trace.write_to(out);
        }
        self.lock_state().trace = trace;
    }

    pub(super) fn last_events(&self) -> Vec<String> {
        self.lock_state().trace.latest().collect()
    }

    /// Records an event that is not a step of a core.
    pub(super) fn trace_event(&self, node: Option<NodeId>, what: &'static str, number: u64) {
        let state = &mut *self.lock_state();
        state.trace.set_group(HOST);
        state.trace.note(state.now, node, what, number);
    }

    /// Begins to check another Raft group, which was just created.
    pub(super) fn add_group(&self, group: GroupId) {
        self.lock_state().add_group(group);
    }

    pub(super) fn on_join(&self, node: NodeId, disk: &SimDisk) {
        self.lock_state().cases.iter_mut().for_each(|case| case.disks.add(node, disk));
    }

    pub(super) fn on_start(&self, node: NodeId, run: u64) {
        self.trace_event(Some(node), "starts", run);
        self.lock_state().cases.iter_mut().for_each(|case| case.oracle.started(node));
    }

    /// Handles a crash. The disks are checked first, because nothing is written to them now.
    pub(super) fn on_crash(&self, node: NodeId) {
        self.trace_event(Some(node), "crashes", 0);
        self.lock_state().check_each_group(|case| {
            let verdict = case.on_process_end(node);
            if case.disks.take_rot_mark(node) {
                case.disks.damaged(node);
                case.checker.damaged(node);
            }
            verdict
        });
    }

    /// Handles the stop of a group on a server whose process continues.
    pub(super) fn on_group_stop(&self, group: GroupId, node: NodeId) {
        self.trace_event(Some(node), "stops the group", group.get());
        let state = &mut *self.lock_state();
        let verdict = state.group_checks(group).on_process_end(node);
        state.record_result(verdict);
        state.group_checks(group).oracle.started(node);
    }

    /// Records that a server was ordered to destroy a group.
    pub(super) fn on_order_to_destroy_group(&self, group: GroupId, node: NodeId) {
        self.trace_event(Some(node), "is to destroy the group", group.get());
        self.lock_state().group_checks(group).checker.record_destroy_order(node);
    }

    /// Records that a server has confirmed the destruction of a group.
    pub(super) fn on_destroyed(&self, group: GroupId, node: NodeId) {
        self.trace_event(Some(node), "has destroyed the group", group.get());
        let state = &mut *self.lock_state();
        let case = state.group_checks(group);
        let verdict = case.disks.reread(node).map_err(|damage| unreadable_log_violation(node, &damage));
        let verdict = verdict.and_then(|()| case.follow(node));
        let verdict = verdict.and_then(|()| match case.disks.reader(node) {
            Some(disk) => case.checker.check_destroyed(node, disk),
            None => Ok(()),
        });
        state.record_result(verdict);
    }

    pub(super) fn on_wipe(&self, node: NodeId) {
        self.trace_event(Some(node), "has an empty disk", 0);
        self.lock_state().check_each_group(|case| {
            case.checker.wiped(node);
            case.follow(node)
        });
    }

    /// Records that a bit of this disk was flipped. From now on it may be unreadable.
    pub(super) fn on_damage(&self, node: NodeId) {
        self.trace_event(Some(node), "has a damaged disk", 0);
        self.lock_state().check_each_group(|case| {
            let verdict = case.follow(node);
            case.disks.damaged(node);
            case.checker.damaged(node);
            verdict
        });
    }

    /// Records that a bit of this disk was flipped while a process was running. This process or the next one will find
    /// it.
    pub(super) fn on_bit_rot(&self, node: NodeId) {
        self.trace_event(Some(node), "has a rotten disk", 0);
        self.lock_state().check_each_group(|case| {
            let verdict = case.follow(node);
            case.disks.mark_rotted(node);
            verdict
        });
    }

    /// Returns the file of a server's newest snapshot, from the first group that has one.
    pub(super) fn snapshot_file(&self, node: NodeId) -> Option<PathBuf> {
        let state = &mut *self.lock_state();
        state.check_each_group(|case| case.follow(node));
        state.cases.iter().find_map(|case| case.disks.snapshot_file(node))
    }

    /// Returns whether a server's newest snapshots are intact.
    pub(super) fn snapshot_is_sound(&self, node: NodeId) -> bool {
        let state = &mut *self.lock_state();
        state.check_each_group(|case| case.follow(node));
        state.cases.iter().all(|case| case.disks.snapshot_is_sound(node))
    }

    /// Returns whether this server runs, and its disk has lost no data or was repaired.
    pub(super) fn is_intact(&self, node: NodeId) -> bool {
        let cases = &self.lock_state().cases;
        let mut begun = cases.iter().filter(|case| case.checker.participates(node)).peekable();
        begun.peek().is_some() && begun.all(|case| !case.disks.is_damaged(node) && case.checker.is_intact(node))
    }

    /// Returns whether this server's disk has lost no data of this Raft group, or was repaired.
    pub(super) fn is_intact_in(&self, group: GroupId, node: NodeId) -> bool {
        let state = &mut *self.lock_state();
        let case = state.group_checks(group);
        !case.disks.is_damaged(node) && case.checker.is_intact(node)
    }

    /// Returns whether this server is a voter in the last committed configuration of any group.
    pub(super) fn is_voter(&self, node: NodeId) -> bool {
        self.lock_state().cases.iter().any(|case| case.checker.is_voter(node))
    }

    /// Returns whether this server runs and its group is quiescent there.
    pub(super) fn is_quiescent(&self, group: GroupId, node: NodeId) -> bool {
        self.lock_state().group_checks(group).checker.is_quiescent(node)
    }

    pub(super) fn earlier_records(&self, node: NodeId) -> Vec<RecordLocation> {
        let state = &mut *self.lock_state();
        state.check_each_group(|case| case.follow(node));
        // All Raft groups of a server share one log, so the reader of the first group knows all records.
        state.cases.first().map(|case| case.disks.earlier_records(node)).unwrap_or_default()
    }

    pub(super) fn on_departure(&self, envelope: &Envelope) {
        let state = &mut *self.lock_state();
        state.trace.set_group(envelope.group);
        state.trace.record_message(state.now, DeliveryStage::Leaves, envelope);
    }

    pub(super) fn on_arrival(&self, envelope: &Envelope) {
        let state = &mut *self.lock_state();
        state.replacing.on_arrival(envelope, state.now);
        state.trace.set_group(envelope.group);
        state.trace.record_message(state.now, DeliveryStage::Arrives, envelope);
    }

    pub(super) fn on_drop(&self, envelope: &Envelope) {
        let state = &mut *self.lock_state();
        state.trace.set_group(envelope.group);
        state.trace.record_message(state.now, DeliveryStage::IsLost, envelope);
    }

    /// Records a request of a client.
    pub(super) fn on_request(&self, group: GroupId, request: u64, kind: RequestKind) {
        let state = &mut *self.lock_state();
        let at_us = state.now.as_micros();
        state.group_checks(group).oracle.called(request, at_us, kind);
    }

    /// Checks the outcome that a client was told.
    pub(super) fn on_outcome(&self, group: GroupId, request: u64, fate: ReportedOutcome) {
        let state = &mut *self.lock_state();
        let at_us = state.now.as_micros();
        let verdict = state.group_checks(group).oracle.returned(request, at_us, fate);
        state.record_result(verdict);
    }

    /// Checks that a request was not applied, because all its attempts have failed.
    pub(super) fn check_not_applied(&self, group: GroupId, request: u64) {
        let state = &mut *self.lock_state();
        let verdict = state.group_checks(group).oracle.check_not_applied(request);
        state.record_result(verdict);
    }

    /// Checks that a session has really expired, because its client was told so.
    pub(super) fn check_expired(&self, group: GroupId, client: &str, sequence: u64) {
        let state = &mut *self.lock_state();
        let verdict = state.group_checks(group).checker.check_session_expired(client, sequence);
        state.record_result(verdict);
    }

    /// Runs a check on the log that the clients' requests have produced.
    pub(super) fn check_with_log(&self, group: GroupId, look: impl FnOnce(&Oracle, &RecentResponses) -> Verdict) {
        let state = &mut *self.lock_state();
        let case = state.group_checks(group);
        let verdict = look(&case.oracle, &case.responses);
        state.record_result(verdict);
    }

    /// Runs a check on the log, and on the hashes of the state machines' states after some of its entries.
    pub(super) fn check_with_states(&self, group: GroupId, look: impl FnOnce(&Oracle, &StateHashes) -> Verdict) {
        let state = &mut *self.lock_state();
        let case = state.group_checks(group);
        let verdict = look(&case.oracle, &case.states);
        state.record_result(verdict);
    }

    /// Checks that these servers have applied the whole log. No requests may be in progress.
    pub(super) fn check_whole_log_applied(&self, group: GroupId, nodes: &[NodeId]) -> Verdict {
        let state = &mut *self.lock_state();
        let case = state.group_checks(group);
        let last = |node: &NodeId| (*node, case.machines.get(node).copied().unwrap_or_default());
        case.oracle.finish(nodes.iter().map(last))
    }

    /// Checks a command that a state machine has applied. `after` is the index of the state to which it was applied.
    pub(super) fn on_apply<R: Serialize>(
        &self,
        (group, node): GroupMemberKey,
        after: LogIndex,
        (position, time, version): (LogPosition, Duration, u32),
        request: u64,
        value: &R,
    ) {
        let state = &mut *self.lock_state();
        let response = hash_of(value);
        let case = state.group_checks(group);
        case.responses.record(node, position.index, || rmp_serde::to_vec_named(value).ok());
        let verdict = case.checker.applied(node, position, request, response);
        let verdict = verdict.map_err(|violation| case.responses.annotate_violation(violation, position, value));
        let told = case.oracle.applied(node, after, position, request, response);
        let told = told.and_then(|()| case.oracle.record_apply_time(node, position.index, time));
        let told = told.and_then(|()| case.oracle.record_apply_version(node, position.index, version));
        case.machines.insert(node, position.index);
        state.record_result(verdict);
        state.record_result(told);
        state.trace.record_apply(state.now, node, position, response);
    }

    /// Records the size of an answer. It is the size as plain MessagePack, by which members limit the answers that they
    /// remember for sessions.
    pub(super) fn on_answer<R: Serialize>(&self, group: GroupId, index: LogIndex, answer: &R) {
        let bytes = || rmp_serde::to_vec_named(answer).map_or(0, |answer| answer.len() as u64);
        self.lock_state().group_checks(group).checker.answered(index, bytes);
    }

    /// Records that a state machine has opened its state on disk. `index` is that of the last command in this state.
    pub(super) fn on_durable_state_opened(&self, (group, node): GroupMemberKey, index: LogIndex) {
        self.trace_event(Some(node), "holds a state", index.get());
        let state = &mut *self.lock_state();
        let case = state.group_checks(group);
        case.checker.record_opened_state(node, index);
        case.machines.insert(node, index);
    }

    /// Records that a state machine has loaded a snapshot, whose last command has this index.
    pub(super) fn on_snapshot_loaded(&self, (group, node): GroupMemberKey, index: LogIndex) {
        self.trace_event(Some(node), "loads a state", index.get());
        let state = &mut *self.lock_state();
        let case = state.group_checks(group);
        let verdict = case.checker.loaded(node, index);
        case.machines.insert(node, index);
        state.record_result(verdict);
    }

    /// Compares the states of the members after each command from now on.
    pub(super) fn enable_comparing_every_state(&self, group: GroupId) {
        self.lock_state().group_checks(group).looks_at_every_state = true;
    }

    pub(super) fn compares_every_state(&self, group: GroupId) -> bool {
        self.lock_state().group_checks(group).looks_at_every_state
    }

    /// Compares the hash of a state after the entry at `index` with that of other members.
    pub(super) fn compare_state_hash(&self, (group, node): GroupMemberKey, index: LogIndex, fingerprint: u64) {
        let state = &mut *self.lock_state();
        let (first, known) = *state.group_checks(group).states.entry(index).or_insert((node, fingerprint));
        if known != fingerprint {
            let what = format!(
                "after entry {index} the state machines of n{first} and n{node} are saved as different bytes: {ADVICE}. If the states are equal and only their order differs, as that \
                 of a HashMap does, use a BTreeMap, or switch compare_states off"
            );
            state.record_result(Err(Violation { invariant: "equal_states", node: Some(node), what }));
        }
    }

    pub(super) fn on_save_error(&self, node: NodeId, error: &io::Error) {
        self.flag_violation("snapshot", Some(node), format!("the state of n{node} cannot be saved: {error}"));
    }

    /// Checks all logs again from the beginning.
    pub(super) fn finish(&self) -> Verdict {
        let state = &mut *self.lock_state();
        state.follow_program_groups();
        for case in &mut state.cases {
            case.disks.check().map_err(|(node, damage)| unreadable_log_violation(node, &damage))?;
        }
        state.check_each_group(|case| case.checker.recheck(&case.disks));
        state.violation.clone().map_or(Ok(()), Err)
    }
}
