//! Checks the properties of Raft (Figure 3) and the durability of what members promise.
//!
//! The checker observes the cluster from outside and shares no code with it. It reads what a server stores from the
//! disk itself ([`DurableData`]), what it promises from the messages that it sends, what it applies from the state
//! machine, and what it decides from the steps of its core. It remembers every write, vote and commit. For each event
//! it checks only what the event concerns, and every few thousand steps it checks everything again from the beginning.
//!
//! | to see | read |
//! |---|---|
//! | whether each step fits the specification: votes, elections, commits, disks | `specification` |
//! | rules for each step, and for progress that must not be undone | `step_invariants`, `log_write_durability` |
//! | Election Safety, Leader Completeness, one vote in a term | `elections` |
//! | Log Matching | `log_matching`, with `log_positions` for the log of one server |
//! | which entries are committed, by which leader, and whether a majority has them | `committed_entries` |
//! | State Machine Safety | `state_machine_safety` |
//! | commands of sessions are applied once | `sessions` |
//! | reads by lease, and those of followers | `leases`, `follower_reads` |
//! | which members may lead, be quiescent and vote, considering their disks, quorums and promises | `leadership` |
//! | what a server may send | `outgoing_messages` |
//! | what a disk must keep, what a server starts with, and the complete check | `durable_state` |
//! | snapshots: which are valid, what may be compacted, what is loaded and sent | `snapshots` |
//! | what a damaged disk may lose, and when its log counts as repaired | `log_repair` |
//! | the membership | `membership` |
//! | limits of memory | `flow_control` |
//! | destroyed members stay destroyed, and how a server rejoins | `destroyed_groups` |
//! | which rare situations have occurred | `rare_situations` |
//! | what counts after a node was recovered | `majority_loss_recovery` |

mod committed_entries;
mod destroyed_groups;
mod disk_interface;
mod durable_state;
mod elections;
mod flow_control;
mod follower_reads;
mod leadership;
mod leadership_transfer;
mod leases;
mod log_matching;
mod log_positions;
mod log_repair;
mod log_write_durability;
mod majority_loss_recovery;
mod member_record;
mod membership;
mod outgoing_messages;
mod rare_situations;
mod sessions;
mod snapshots;
mod specification;
mod state_machine_safety;
mod step_invariants;
mod violation;

use std::collections::BTreeMap;

use raft_actor::Settings;
use raft_actor::consensus::{Effect, Input, LogIndex, LogPosition, NodeId, Raft, Round, Term, Time};
use raft_actor::envelope::{Body, Envelope};

pub(crate) use disk_interface::{Disks, DurableData, StoredEntry};
pub use rare_situations::RareSituationCounts;
pub(crate) use violation::Verdict;
pub use violation::Violation;

use committed_entries::CommittedLog;
use destroyed_groups::TombstoneProgress;
use elections::ElectionRecords;
use log_matching::WrittenEntries;
use member_record::{DurableSummary, InputSummary, MemberRecord};
use rare_situations::RareSituationCounter;
use sessions::ExpectedSessions;
use state_machine_safety::AppliedResult;
use step_invariants::next_full_check_step;
use violation::ensure;

/// Checks one group from its beginning.
///
/// Call each method at the moment of the event that it describes. The first `Err` is final.
#[derive(Debug, Default)]
pub(crate) struct Checker {
    members: BTreeMap<NodeId, MemberRecord>,
    known: ClusterRecords,
    specification: specification::SpecificationCheck,
    /// The latest request for a read index, by its sender and its receiver.
    read_requests: BTreeMap<(NodeId, NodeId), follower_reads::ReadRequest>,
}

/// The checker's records about the cluster as a whole, as opposed to those about single servers.
#[derive(Debug, Default)]
struct ClusterRecords {
    now: Time,
    written: WrittenEntries,
    commits: CommittedLog,
    elections: ElectionRecords,
    /// The first result of each command, by index.
    applied: Vec<Option<AppliedResult>>,
    /// Whether the state machines report to this checker which commands they apply.
    watches_machines: bool,
    /// Whether a member may fetch a snapshot while it may lead.
    has_standbys: bool,
    limits: Settings,
    /// Whether servers may destroy their members without an order, and rejoin.
    allows_moves: bool,
    /// The first server that has destroyed its member while that was a voter.
    destroyed_voter: Option<NodeId>,
    /// The contents that wiped disks had before.
    wiped: BTreeMap<NodeId, DurableSummary>,
    /// For each disk whose log is marked as damaged: the content before the damage.
    lost: BTreeMap<NodeId, DurableSummary>,
    /// The term and round in which a snapshot was last sent, for each sender and receiver.
    sendings: BTreeMap<(NodeId, NodeId), (Term, Round)>,
    /// The highest commit index that each member has had while it could not apply the log, or might have been a standby.
    halted_through: BTreeMap<NodeId, LogIndex>,
    situations: RareSituationCounter,
    told: leadership_transfer::TransferTargets,
    promises: leases::LeasePromises,
    /// Servers whose disks were wiped after they had been voters. For each of them, the position of the last
    /// configuration in which it was a voter.
    forgetful: BTreeMap<NodeId, LogPosition>,
    quiescent_at: leadership::QuiescenceTimes,
    sessions: ExpectedSessions,
    /// The state with which the state machine of a recovered server must start, if its log has lost applied entries.
    kept_state: Option<majority_loss_recovery::RecoveredMachineState>,
}

impl Checker {
    /// Returns whether this server is a voter in the last committed configuration.
    pub(crate) fn is_voter(&self, node: NodeId) -> bool {
        self.known.is_voter(node)
    }

    /// Sets the true time, which no server knows. Only the checks of leases and quiescence, and
    /// [`RareSituationCounts`], depend on it.
    pub(crate) fn at(&mut self, now: Time) {
        self.known.now = now;
    }

    /// Checks a server's new core, which was created from its disk and has not taken a step yet.
    ///
    /// # Errors
    /// If the core does not start with the content of the disk, or if the disk has lost durable data.
    pub(crate) fn started(&mut self, node: NodeId, raft: &Raft, disk: &dyn DurableData) -> Verdict {
        self.known.check_start(node, self.members.entry(node).or_default(), raft, disk)?;
        self.specification.started(node, raft)
    }

    /// Records that a server's process has ended. Does nothing if it was not running.
    pub(crate) fn crashed(&mut self, node: NodeId) {
        if let Some(member) = self.members.get_mut(&node) {
            let run = member.run.take();
            member.covered = run.map_or(member.covered, |run| run.state.snapshot.index);
            member.held = None;
            member.loaded = None;
        }
    }

    /// Records that a server's disk was wiped. Its content and its promises no longer count.
    pub(crate) fn wiped(&mut self, node: NodeId) {
        self.record_undetected_data_loss(node);
        if let Some(member) = self.members.get_mut(&node) {
            self.specification.wiped(node, member.had_suffrage);
            let gone = std::mem::take(&mut member.durable);
            let gone = self.known.lost.remove(&node).unwrap_or(gone);
            // A disk that has replaced a lost one and was given no vote has acknowledged nothing that counts.
            if !member.tombstone.is_destroyed() && self.known.has_all_durable_state(node) {
                self.known.wiped.insert(node, gone);
            }
            member.writes.clear();
            member.covered = LogIndex::ZERO;
            member.is_stored = false;
            if self.known.allows_moves {
                member.tombstone = TombstoneProgress::None;
            } else if member.tombstone.is_destroyed() {
                member.tombstone = TombstoneProgress::Forgotten;
                return;
            }
            self.known.elections.forget_votes(node);
            self.known.record_wipe(node, member.had_suffrage);
        }
    }

    /// Records that a server was ordered to destroy its part of the group.
    pub(crate) fn record_destroy_order(&mut self, node: NodeId) {
        self.members.entry(node).or_default().record_destroy_request();
    }

    /// Checks a server's confirmation that it has destroyed its part of the group.
    ///
    /// # Errors
    /// If the destruction of the group is not durable on the server's disk.
    pub(crate) fn check_destroyed(&mut self, node: NodeId, disk: &dyn DurableData) -> Verdict {
        let is_durable = self.known.check_tombstone(node, self.members.entry(node).or_default(), disk)?;
        ensure!(
            "destroyed_is_durable",
            node,
            is_durable,
            "n{node} reports that the group is destroyed, but its log ends at {}",
            disk.last()
        );
        Ok(())
    }

    /// Returns whether this server has taken part in the group, and was not ordered to destroy it.
    pub(crate) fn participates(&self, node: NodeId) -> bool {
        self.members.get(&node).is_some_and(|member| member.runs > 0 && member.tombstone == TombstoneProgress::None)
    }

    /// Records that a server's disk was damaged. The server may then start with less data, provided that it reports the
    /// damage.
    pub(crate) fn damaged(&mut self, node: NodeId) {
        let member = self.members.entry(node).or_default();
        member.may_have_lost = true;
        member.was_ever_damaged = true;
        if member.tombstone.is_destroyed() {
            return;
        }
        // If the disk was damaged before, keep the older content. The server has acknowledged nothing that it stored
        // since then.
        self.known.lost.entry(node).or_insert_with(|| member.durable.clone());
        self.record_undetected_data_loss(node);
    }

    /// Records that the current leaders do not know yet that this disk was wiped or damaged.
    fn record_undetected_data_loss(&mut self, node: NodeId) {
        let Some(DurableSummary { hard_state, log, .. }) = self.members.get(&node).map(|member| &member.durable) else {
            return;
        };
        let held = (hard_state.term, log.last());
        let leading = self.members.values_mut().filter_map(|member| member.run.as_mut());
        leading.filter(|run| run.state.leads()).for_each(|run| run.unheard.record_damage(node, held));
    }

    /// Returns whether this server runs and its disk reports no damage.
    pub(crate) fn is_intact(&self, node: NodeId) -> bool {
        self.members.get(&node).is_some_and(|member| member.run.is_some() && member.durable.hard_state.damage.is_none())
    }

    /// Returns whether this server runs and is quiescent.
    pub(crate) fn is_quiescent(&self, node: NodeId) -> bool {
        self.members.get(&node).and_then(|member| member.run.as_ref()).is_some_and(|run| run.leadership.was_quiescent)
    }

    /// Returns whether this server runs.
    pub(crate) fn is_running(&self, node: NodeId) -> bool {
        self.members.get(&node).is_some_and(|member| member.run.is_some())
    }

    /// Records that a server will process `input`. `now` is the time by its own clock.
    pub(crate) fn before(&mut self, node: NodeId, input: &Input, now: Time) {
        if let Some(run) = self.members.get_mut(&node).and_then(|member| member.run.as_mut()) {
            run.cause = InputSummary::from_input(input);
            self.specification.before(node, input);
            run.unheard.on_input(input);
            run.leadership.record_input(input, now);
        }
    }

    /// Checks a step that has just been taken. None of its effects has been carried out yet.
    ///
    /// # Errors
    /// Returns the first violation that the checks find in this step.
    pub(crate) fn after(&mut self, node: NodeId, raft: &Raft, effects: &[Effect], disks: &dyn Disks) -> Verdict {
        let Some(member) = self.members.get_mut(&node) else {
            ensure!("starts_with_what_is_durable", node, false, "n{node} takes a step, but was never started");
            return Ok(());
        };
        self.known.check_step(node, member, raft, effects, disks)?;
        self.specification.after(node, raft, effects)?;
        member.had_suffrage |= raft.has_suffrage();
        let Some(run) = &mut member.run else { return Ok(()) };
        if run.inherited.is_some() {
            self.known.situations.look_for_figure_8(run, &self.known.written, disks);
            if run.state.commit.next() > run.inherited.map_or(LogIndex::ZERO, |at| at.index.next()) {
                run.inherited = None;
            }
        }
        run.steps += 1;
        if run.steps >= run.recheck_at {
            run.recheck_at = next_full_check_step(run.steps, run.log.last().index);
            self.known.recheck_running_log(node, run, raft)?;
            if let Some(disk) = disks.disk(node) {
                self.known.recheck_disk(node, member, disk)?;
            }
        }
        Ok(())
    }

    /// Checks a message that a server sends.
    ///
    /// # Errors
    /// If the message relies on state that is not durable, or makes a false claim.
    pub(crate) fn check_sent_message(&mut self, envelope: &Envelope, disks: &dyn Disks) -> Verdict {
        let tombstone = self.members.get(&envelope.from).map_or(TombstoneProgress::None, |member| member.tombstone);
        self.known.check_not_destroyed(envelope.from, tombstone, "sends messages")?;
        match &envelope.body {
            Body::Raft(message) => {
                self.known.check_outgoing_message(&self.members, envelope.from, envelope.to, message, disks)
            }
            Body::Forward(forward) => {
                self.record_forward(envelope.from, envelope.to, forward);
                Ok(())
            }
            // Nothing to check: the log shows the effects of forwarded requests.
            Body::ForwardReply(_) => Ok(()),
            Body::SnapshotChunk(chunk) => self.known.check_snapshot_chunk(envelope.from, envelope.to, chunk, disks),
            // Nothing to check: this message reports the progress of a snapshot, which is checked when it is installed.
            Body::SnapshotReply(_) => Ok(()),
            // Nothing to check: these messages only show that a host is alive, and contain no state of a Raft group.
            Body::Pulse(_) => Ok(()),
        }
    }

    /// Lets a follower send its snapshot to a member that may lead, if that member has committed all that the snapshot covers.
    ///
    /// A standby may lead while no voter serves, so its core does not show that it applies nothing. The transfer is safe for the same
    /// reason as in a repair: the snapshot replaces only entries that its receiver has committed, and so it changes no log and no vote.
    pub(crate) fn expect_standbys(&mut self) {
        self.known.has_standbys = true;
    }

    /// Checks that a server's state machine may apply the command at `position`. `command` and `response` are hashes.
    ///
    /// # Errors
    /// If another server has applied a different command at this index or got a different response, or if this state
    /// machine has skipped earlier commands.
    pub(crate) fn applied(&mut self, node: NodeId, position: LogPosition, command: u64, response: u64) -> Verdict {
        self.known.watches_machines = true;
        let member = self.members.entry(node).or_default();
        let progress = match (&mut member.run, self.known.beginning_of_history(node)) {
            (Some(run), _) => (&mut run.machine_applied, run.apply_ordered),
            // A recovered server applies its log before its core exists.
            (None, Some(beginning)) => (member.loaded.get_or_insert_default(), beginning),
            (None, None) => {
                ensure!("applied_in_order", node, false, "n{node} applies {position}, but does not run");
                return Ok(());
            }
        };
        self.known.check_applied(node, progress, position, command, response)
    }

    /// Records the answer of the state machine to the command at `index`. `bytes` returns its size, and is called only
    /// if it is needed.
    pub(crate) fn answered(&mut self, index: LogIndex, bytes: impl FnOnce() -> u64) {
        self.known.sessions.record_answer(index, bytes);
    }

    /// Checks that a session has really expired, after its client got that answer to the command with this sequence
    /// number.
    ///
    /// # Errors
    /// If the log does not show that the session had expired.
    pub(crate) fn check_session_expired(&self, client: &str, sequence: u64) -> Verdict {
        self.known.check_expired(client, sequence)
    }

    /// Records that a server's state machine has opened its own state on disk, whose last command is at `index`.
    pub(crate) fn record_opened_state(&mut self, node: NodeId, index: LogIndex) {
        self.known.watches_machines = true;
        let member = self.members.entry(node).or_default();
        member.held = Some(index);
        member.loaded = Some(index);
    }

    /// Records that a server's state machine has loaded a state whose last command is at `index`. That happens before
    /// the core is created, or when a snapshot is installed.
    ///
    /// # Errors
    /// If the loaded state is older than the state machine's previous state.
    pub(crate) fn loaded(&mut self, node: NodeId, index: LogIndex) -> Verdict {
        self.known.watches_machines = true;
        self.known.check_load_is_not_older(node, self.members.entry(node).or_default(), index)
    }

    /// Checks a disk after its durable content has changed, by a sync or a crash.
    ///
    /// # Errors
    /// If the disk has lost durable data, or contains data that no member has written.
    pub(crate) fn durable_changed(&mut self, node: NodeId, disk: &dyn DurableData) -> Verdict {
        match self.members.get_mut(&node) {
            Some(member) if member.runs > 0 => self.known.check_disk(node, member, disk),
            // There is nothing to compare with before the server has started for the first time.
            Some(_) | None => Ok(()),
        }
    }

    /// Checks all disks and all committed entries from the beginning.
    ///
    /// # Errors
    /// Returns the first violation that the checks find on any disk or in the committed entries.
    pub(crate) fn recheck(&self, disks: &dyn Disks) -> Verdict {
        self.known.recheck_commits()?;
        for (node, member) in self.members.iter().filter(|(_, member)| member.runs > 0) {
            if let Some(disk) = disks.disk(*node) {
                self.known.recheck_disk(*node, member, disk)?;
            }
        }
        Ok(())
    }

    /// Returns how often each rare situation has occurred.
    pub(crate) fn situations(&self) -> &RareSituationCounts {
        &self.known.situations.seen
    }

    /// Returns the last committed entry, as far as any server has known.
    pub(crate) fn committed(&self) -> LogPosition {
        self.known.commits.last()
    }
}

#[cfg(test)]
mod tests;
