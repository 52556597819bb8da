//! Counts rare situations that a good simulation should cover.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use raft_actor::consensus::{LogIndex, LogPosition, NodeId, Raft, Role, Term};

use raft_actor::envelope::{SnapshotChunk, SnapshotId};

use super::disk_interface::{Disks, holds};
use super::log_matching::WrittenEntries;
use super::log_positions::LogPositions;
use super::member_record::{CoreState, InputSummary, MemberRecord, PendingWrite, ProcessRunRecord};

macro_rules! situations {
    ($($(#[doc = $doc:literal])* $name:ident,)*) => {
        /// How often each situation has occurred.
        #[derive(Debug, Clone, Default, PartialEq, Eq)]
        #[non_exhaustive]
        pub struct RareSituationCounts {
            $($(#[doc = $doc])* pub $name: u64,)*
        }

        impl RareSituationCounts {
            /// Returns all situations with their names.
            pub fn rows(&self) -> impl Iterator<Item = (&'static str, u64)> {
                [$((stringify!($name), self.$name),)*].into_iter()
            }

            /// Adds the counts of another run.
            pub fn add(&mut self, other: &Self) {
                $(self.$name += other.$name;)*
            }
        }
    };
}

situations! {
    /// A leader was elected.
    leader_elected,
    /// A leader's node was behind with many groups, and let a heartbeat wait although it ran.
    late_heartbeat,
    /// Leaders replaced several disks or voters in a row, without an operator.
    automatic_replacements_in_a_row,
    /// Another member was elected in the middle of an automatic replacement.
    leader_changed_in_automatic_change,
    /// An operator asked for a change after which the running voters would be no majority.
    change_that_needs_a_dead_voter,
    /// A leader hung while a remote client used it whose timeout is not above its patience.
    impatient_client_at_hung_leader,
    /// A connection of a remote client died without a sign, and several groups then sent requests over it.
    dead_connection_shared_by_groups,
    /// A remote client was served although none of the hosts that it had first met was a member any more.
    client_outlived_its_members,
    /// A new remote client found a group none of whose members it had been given.
    group_found_on_other_hosts,
    /// Figure 8: a leader found an entry of an older term on a majority, and committed it only together with an entry
    /// of its own term.
    figure_8,
    /// Figure 8: a leader found an entry of an older term on a majority, and the entry was overwritten.
    figure_8_overwritten,
    /// A configuration was removed from a log.
    configuration_rolled_back,
    /// A follower removed entries that conflict with its leader's.
    suffix_truncated,
    /// The storage confirmed a write after a later one was ordered to overwrite it.
    late_persisted,
    /// A snapshot replaced a log that conflicts with it.
    snapshot_over_conflict,
    /// A server's own snapshot became durable, and its core was told that.
    snapshot_taken,
    /// A snapshot of the leader was installed.
    snapshot_installed,
    /// A snapshot of the leader was durable and loaded, but meanwhile the log had received the same entries by
    /// AppendEntries.
    appends_overtook_snapshot,
    /// The transfer of a snapshot continued where it had been interrupted.
    transfer_resumed,
    /// A server had stored a snapshot of its leader before a crash, and reset its log at the next start.
    log_reset_at_start,
    /// A server with a damaged log was completely repaired.
    damage_repaired,
    /// A recovered server kept a state that its damaged log could not rebuild.
    state_ahead_of_recovered_log,
    /// A leader stepped down while its storage was working on a write.
    step_down_with_writes_pending,
    /// A leader stepped down with entries in its log that were not known to be committed.
    step_down_with_uncommitted,
    /// A leader stepped down because its storage was stuck.
    step_down_by_stuck_disk,
    /// Two servers requested pre-votes for the same term at the same time.
    contested_pre_vote,
    /// Two candidates requested votes in the same term.
    contested_election,
    /// An election had no winner.
    election_without_winner,
    /// A leader stepped down before it could answer a read.
    read_over_leader_change,
    /// A leader answered a read by its lease.
    read_by_lease,
    /// A leader committed entries that it had read from its disk at its start.
    commit_after_restart,
    /// A leader committed entries of earlier leaders together with its own.
    inherited_entries_committed,
    /// A joint configuration was committed.
    joint_configuration_committed,
    /// A leader committed a configuration that does not include it.
    leader_removed,
    /// A command of a session was repeated after it had been applied.
    answered_from_memory,
    /// A command of a session arrived after its session or its sequence number was forgotten.
    came_when_forgotten,
    /// A group was idle for long while servers restarted, and then its leader died with the first command of a session.
    idle_with_restarts,
    /// The group began to use a later version of its commands.
    version_raised,
    /// A rolling upgrade replaced a build of a replicated actor by one with other timers, commands and limits.
    actor_upgraded,
    /// A rolling upgrade replaced a library without revisions, while timers fired.
    library_upgraded,
    /// An old build stopped applying at a command that was written too early.
    old_build_met_unknown_command,
    /// An old build refused a snapshot that contains the effects of such a command.
    old_build_refused_snapshot,
    /// A voter was told to campaign.
    told_to_campaign,
    /// The leadership was transferred as requested.
    leadership_handed_over,
    /// A transfer of the leadership timed out.
    transfer_timed_out,
    /// A group that one server had begun alone reached its full size.
    grown_from_one_node,
    /// A group ran on only some of the servers.
    group_on_some_hosts,
    /// An operator replaced a lost disk.
    disk_replaced,
    /// A new disk got its vote in one group while another group still had the lost disk as a voter.
    new_disk_in_only_some_groups,
    /// A new disk got its vote in all its groups.
    new_disk_got_its_votes,
    /// A removed node returned with an empty disk, after other members had restarted.
    removed_node_returned_after_restarts,
    /// A host with a new disk became a first member of a new group.
    replaced_host_in_new_group,
    /// Another first member of such a group had been down while the disk was replaced.
    new_group_on_outdated_host,
    /// A host was added while the disks of all voters were full.
    host_added_to_full_disks,
    /// A server with a new disk created its groups again, instead of joining them.
    groups_created_again,
    /// The operator has left a founder out of the list, because the others waited for it.
    founder_left_out,
    /// A group could never begin, so the operator has founded it with another id.
    founded_with_other_id,
    /// A group had no leader, so the operator has started a member on a node that the group was about to remove.
    leaving_member_started,
    /// A group was left without a majority, and one of its founders had rejoined before its disk was recorded.
    standstill_with_rejoined_founder,
    /// The server that had begun a cluster alone was started with an empty disk and its founding options.
    first_node_founded_again,
    /// Such a server stopped after a member had reached it.
    second_founder_stopped,
    /// A cluster was founded with the name and the options of an earlier one.
    second_founding,
    /// An operator asked to add a server with the disk of an earlier cluster.
    old_volume_added,
    /// A backup was restored, and the faults went on.
    restored_amid_faults,
    /// A server was recovered, and the faults went on.
    recovered_amid_faults,
    /// A member from before a restore or recovery introduced itself to a server of the new cluster.
    old_member_reached_new_cluster,
    /// A cluster that was restored or recovered lost a disk.
    disk_lost_after_restore_or_recovery,
    /// A disk that held a long log became full while clients were writing.
    disk_filled_under_load,
    /// A server got the space of a full disk back without an operator.
    full_disk_freed,
    /// A worker got a message of an outbox in its second or a later attempt.
    message_delivered_again,
    /// A worker failed after its claim had ended.
    worker_failed_slowly,
    /// A worker never answered.
    worker_hung,
    /// A worker panicked.
    worker_panicked,
    /// An outbox had to deliver its good messages while others failed in every attempt.
    outbox_amid_bad_messages,
    /// A message that kept failing was dropped.
    message_dropped,
    /// Waiting reads had to leave a follower whose disk was full.
    waiter_on_full_disk,
    /// Waiting reads had to leave a follower whose disk hung.
    waiter_on_hanging_disk,
    /// Waiting reads had to leave a follower whose state machine hung.
    waiter_on_hanging_machine,
    /// A process was paused while it ran the query of a waiting read.
    pause_in_check_of_waiters,
    /// A consumer of a feed was told that its next events are compacted.
    feed_compacted,
    /// A consumer resumed a feed after a restore or a recovery, and was told that its position is lost.
    feed_position_lost,
    /// A consumer resumed a feed after a restore or a recovery, from a position that both histories share.
    feed_position_kept,
    /// A group returned to a server that had destroyed it.
    destroyed_group_rejoined,
    /// A new group got the id of a destroyed one.
    group_id_reused,
    /// A member got a message from another group with the same id.
    message_of_another_founding,
    /// A host admitted a process whose node had got another disk.
    replaced_process_admitted,
    /// A message arrived while the two connections from its node came from different disks.
    lanes_from_different_disks,
    /// A host was added to a cluster of entities.
    entity_host_added,
    /// A host of entities was drained and removed.
    entity_host_removed,
    /// A host of entities died for good.
    entity_host_died,
    /// The view of a cluster of entities had to show a shard that could not serve.
    entity_outage_shown,
    /// That view had to show a message that had waited too long.
    entity_old_message_shown,
    /// Requests went around a cut link between two hosts of entities.
    entity_link_detoured,
    /// A salvage had to report a shard that had lost committed entries.
    entity_salvage_lost_entries,
    /// A salvage reported messages in doubt.
    entity_salvage_had_doubts,
    /// A host of entities returned to the old build.
    entity_host_rolled_back,
    /// Timers and messages of healthy shards were checked amid the faults.
    entity_progress_checked,
    /// An operator released or dropped a message between entities.
    entity_message_set_aside,
    /// The follower of a feed got the last event of a deleted entity.
    entity_follower_saw_deletion,
    /// A job of an entity has run again.
    entity_job_repeated,
    /// A call to an entity was repeated under its idempotency key, and got the first result.
    entity_key_repeated,
    /// A consumer of changes has rebuilt its copy by a scan.
    entity_consumer_rebuilt,
    /// A host of entities has stopped in a rolling restart.
    entity_host_restarted,
    /// A full table has refused an idempotency key.
    entity_key_refused,
    /// A shard with too many jobs has refused a call.
    entity_job_refused,
    /// A shard of entities got other voters.
    entity_shard_moved,
    /// A call to an entity was refused because too many messages waited.
    entity_call_met_full_queue,
    /// An entity deleted itself.
    entity_deleted,
    /// A rolling upgrade brought all shards to a later version of commands.
    entities_upgraded,
    /// A backup of entities was restored into a new cluster.
    entities_restored,
    /// A member replayed a payment to a result that no caller may see.
    mistake_replayed_to_other_result,
    /// A member refused its replay, and the operator started the earlier build.
    mistake_went_back,
    /// A member refused its replay, and the operator accepted the new results.
    mistake_replay_accepted,
    /// A verdict stopped a member, which was then asked to serve, to lead and to give a backup.
    mistake_outvoted,
    /// The members differed, and no state had a majority.
    mistake_left_no_majority,
    /// A repair gave all members the state of one.
    mistake_repaired,
    /// A forced repair gave all members a state that had stopped serving.
    mistake_repaired_against_majority,
    /// A server crashed while members waited for the state of a repair.
    mistake_repair_met_a_crash,
    /// The source of a repair was switched off while members waited for its state.
    mistake_repair_lost_its_source,
    /// A purge succeeded, and all disks were searched for the deleted data.
    mistake_purged,
    /// The operator took a server from the new build back to the old one.
    mistake_rolled_back,
    /// A server joined with an empty disk, and with another build than the one that had applied the log.
    mistake_joined_with_other_build,
    /// A verdict stopped the members that differed from the leader, while a voter was absent.
    mistake_left_undecided,
    /// Most voters agreed against a leader that had answered writes, so all members stopped.
    mistake_stopped_all,
    /// A member that had stopped had the leader's state after all.
    mistake_stop_ended,
    /// The operator looked at a member that served nothing, because it had lost the values of a renamed field.
    mistake_field_was_lost,
    /// Such a server got a build that reads the old name, and a read through it was answered.
    mistake_field_was_found,
    /// The operator gave up the values of a renamed field.
    mistake_loss_accepted,
    /// A rollout that obeys readiness has put another build in charge.
    release_rolled_out,
    /// All nodes were stopped gracefully under load, and started with another build.
    release_stopped_all,
    /// A rollout has stalled at its first node, because the new build had renamed a field.
    release_stalled,
    /// Most voters had the new build, and held the switch.
    release_was_held,
    /// The operator gave up the values of a field to go back to an earlier build.
    release_loss_accepted,
    /// Only the build in charge knew the last results, and the operator started it once more.
    release_needed_old_build,
    /// The operator let the new build run those commands instead.
    release_replay_accepted,
    /// That build has panicked in one of them, and the operator let a corrected build run them.
    release_replay_panicked,
    /// The founders had different executables, and none was ready until they had the same.
    release_founders_differed,
    /// A warning has named a member that kept the first build from taking charge, and the operator gave it that build.
    release_adoption_waited,
    /// A build could not load the state, and the operator has shipped another one instead.
    release_was_given_up,
    /// All nodes were killed after a quiet time, and started with another build.
    release_followed_quiet_kill,
    /// A call has ended with an unknown outcome, because its node was stopping.
    release_stop_left_call_open,
    /// A build with a migration has taken charge.
    release_migrated,
    /// A migration that panics or is not deterministic has run on most voters, and the old build went on.
    release_migration_failed,
    /// The operator has accepted a replay of old commands on a migrated state, and none of them ran.
    release_replay_was_refused,
    /// A build with a migration has restored a backup from before it.
    release_restore_migrated,
    /// A build that cannot read its own state has passed it to the next build.
    release_with_unreadable_state,
    /// The first sale after a switch was rehearsed by the new build.
    release_with_supervision,
    /// A call has failed with a panic, in a run with a switch.
    release_with_panic_in_call,
    /// A timer has panicked, and has fired after a switch.
    release_with_panic_in_timer,
    /// A nested actor was told of sales before and after a switch.
    release_with_nested_actor,
    /// An atomic handler has failed, in a run with a switch.
    release_with_undone_error,
    /// One stream of a feed has delivered events from before and after a switch.
    release_with_feed,
    /// A waiting read has begun before a switch, and was woken after it.
    release_with_waiting_read,
    /// Handlers have got the date and random numbers before and after a switch.
    release_with_dates,
    /// A bit has flipped on a disk, in a run with a switch.
    release_with_flipped_bit,
    /// The operator has replaced a disk or a machine, in a run with a switch.
    release_with_replaced_disk,
    /// An entity has got a message that another build had sent.
    message_crossed_builds,
    /// An entity has got a field that only a later build of its shard could read.
    message_waited_for_build,
    /// One shard has failed its trial and has served on, while another one has switched.
    shard_outlasted_failed_trial,
    /// Members had different states when all of them had got one build.
    first_switch_met_difference,
    /// A member waited for the source of a repair, which was outvoted, and did not know that the repair was committed.
    repair_source_was_outvoted_and_behind,
    /// A member refused a replay of its own executable, and the operator accepted the new results.
    replay_of_same_build_accepted,
    /// A snapshot ended the replay of a changed build, and the server then started with another build.
    build_changed_back_after_snapshot,
    /// Most voters agreed against a leader that had answered no write of its own, and took over.
    verdict_outvoted_its_leader,
}

/// The counts of rare situations, and the state that the checker needs to detect them.
#[derive(Debug, Default)]
pub(super) struct RareSituationCounter {
    pub(super) seen: RareSituationCounts,
    /// Entries of older terms that were on a majority without being committed, as seen by a later leader.
    figure_8: BTreeSet<LogPosition>,
    pre_votes: BTreeMap<Term, NodeId>,
    /// For each sender and receiver, the snapshot whose transfer progress the sender has asked for. Removed when the
    /// sender sends the next part.
    asked_for: BTreeMap<(NodeId, NodeId), SnapshotId>,
    contested_terms: BTreeSet<Term>,
}

impl std::ops::Deref for RareSituationCounter {
    type Target = RareSituationCounts;

    fn deref(&self) -> &RareSituationCounts {
        &self.seen
    }
}

impl std::ops::DerefMut for RareSituationCounter {
    fn deref_mut(&mut self) -> &mut RareSituationCounts {
        &mut self.seen
    }
}

impl RareSituationCounter {
    /// Records that a member has ordered the removal of the entries from `first` on.
    pub(super) fn on_entries_removed(&mut self, log: &LogPositions, first: LogIndex, before: &CoreState) {
        self.seen.suffix_truncated += u64::from(before.role != Role::Leader);
        let is_removed = |at: &LogPosition| at.index >= first && log.contains(*at);
        if let Some(at) = self.figure_8.iter().copied().find(is_removed) {
            self.figure_8.remove(&at);
            self.seen.figure_8_overwritten += 1;
        }
    }

    /// Checks whether the entries that a new leader has inherited are on a majority before it commits one of its own.
    pub(super) fn look_for_figure_8(&mut self, run: &ProcessRunRecord, written: &WrittenEntries, disks: &dyn Disks) {
        let Some(inherited) = run.inherited.filter(|at| !self.figure_8.contains(at)) else { return };
        let own = run.log.position_at(inherited.index.next()).unwrap_or(inherited);
        let configuration = written.configuration(run.log.configurations().last().copied());
        let is_held = |at: LogPosition| {
            let mut sets = configuration.voter_sets();
            sets.all(|set| set.iter().filter(|voter| holds(disks, **voter, at)).count() * 2 > set.len())
        };
        if is_held(inherited) && !is_held(own) {
            self.figure_8.insert(inherited);
        }
    }

    /// Counts the rare situations that occur when a leader commits the entries after `known`, up to and including
    /// `newest`.
    pub(super) fn on_commit(
        &mut self,
        run: &ProcessRunRecord,
        written: &WrittenEntries,
        known: LogPosition,
        newest: LogPosition,
    ) {
        let is_new = |index: LogIndex| index > known.index && index <= newest.index;
        self.seen.commit_after_restart += u64::from(known.index < run.read_back.min(newest.index));
        let inherits = run.inherited.is_some_and(|at| is_new(at.index));
        self.seen.inherited_entries_committed += u64::from(inherits);
        let committed: Vec<_> = self.figure_8.iter().copied().filter(|at| run.log.contains(*at)).collect();
        for at in committed.into_iter().filter(|at| at.index <= newest.index) {
            self.figure_8.remove(&at);
            self.seen.figure_8 += 1;
        }
        let configurations = run.log.configurations().iter().filter(|at| is_new(at.index));
        let joint = configurations.filter(|at| written.configuration(Some(**at)).is_joint()).count();
        self.seen.joint_configuration_committed += u64::try_from(joint).unwrap_or(0);
    }

    /// Records that a sender has sent a part of a snapshot, or has asked how much of it has arrived.
    pub(super) fn on_snapshot_chunk(&mut self, link: (NodeId, NodeId), chunk: &SnapshotChunk) {
        if chunk.is_question() {
            self.asked_for.insert(link, chunk.id);
        } else if self.asked_for.remove(&link) == Some(chunk.id) {
            self.seen.transfer_resumed += u64::from(chunk.offset > 0);
        }
    }

    /// Records a server's request for pre-votes for `term`.
    pub(super) fn on_pre_vote(&mut self, members: &BTreeMap<NodeId, MemberRecord>, from: NodeId, term: Term) {
        let other = *self.pre_votes.entry(term).or_insert(from);
        if other == from {
            return;
        }
        let run = members.get(&other).and_then(|member| member.run.as_ref());
        let asks_too = run.is_some_and(|run| run.state.role == Role::Candidate && run.state.term < term);
        if asks_too && self.contested_terms.insert(term) {
            self.seen.contested_pre_vote += 1;
        }
        self.pre_votes.insert(term, from);
    }

    /// Records a step of a member.
    pub(super) fn on_step(
        &mut self,
        run: &ProcessRunRecord,
        writes: &VecDeque<PendingWrite>,
        before: &CoreState,
        after: &CoreState,
        cause: InputSummary,
        raft: &Raft,
    ) {
        let leads_on = before.leads() && after.leads() && before.term == after.term;
        if after.leads() && !leads_on {
            self.seen.leader_elected += 1;
        }
        if before.role == Role::Candidate && after.role == Role::Candidate && after.term > before.term {
            let asked = before.vote.is_some() && run.campaign.is_some_and(|(term, _)| term == after.term);
            self.seen.election_without_winner += u64::from(asked);
        }
        if !before.leads() || leads_on {
            return;
        }
        self.seen.step_down_with_writes_pending += u64::from(!writes.is_empty());
        self.seen.step_down_with_uncommitted += u64::from(before.last.index > before.commit);
        let waits_since = writes.front().map_or(run.leadership.now, |write| write.ordered_at);
        let is_stuck = run.leadership.now.since(waits_since) >= raft.settings().storage_stall_max();
        let is_by_itself = cause == InputSummary::Deadline && after.term == before.term;
        self.seen.step_down_by_stuck_disk += u64::from(is_by_itself && is_stuck);
        self.seen.leader_removed += u64::from(after.role == Role::Learner && after.term == before.term);
    }
}
