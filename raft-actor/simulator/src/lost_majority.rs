//! Loses the majority of a cluster for good, and recovers one of the servers that are left.
//!
//! The run ends its faults at that moment, whatever state the servers are in. One server is recovered with the
//! functions that `raftctl recover` uses, and the recovery may crash on the way. All others begin with empty disks and
//! join, except one that comes back with its old disk and must be refused. From then on, the checks rely only on the
//! data of the recovered server.

use std::time::Duration;

use raft_actor::consensus::{LogIndex, LogPosition, NodeId, Role};
use raft_actor::internal::recovery::recover_on;
use raft_actor::recovery::RecoveryError;
use raft_actor::transport::Refusal;

use super::bit_rot::FlippedBits;
use super::checker::Violation;
use super::disk_readers::GROUP;
use super::event_loop::{Engine, Event};
use super::lifecycle::ForeignDiskOrigin;
use super::seeded_rng::SimRng;
use super::server_lifecycle::DATA_DIRECTORY;

/// Gives this module its own sequence of random numbers, independent of other modules: see [`SimRng::for_purpose`].
const PURPOSE: u64 = 9;
/// Number of members after the recovery, so that one of them can fail.
const MEMBERS_MIN: usize = 3;
/// Maximum number of times that the recovery itself crashes, and maximum number of changes to the disk before each
/// crash.
const CRASHES_MAX: u64 = 3;
const CHANGES_MAX: u64 = 60;
/// Minimum and maximum number of unused indexes that a new history skips. The checks need memory for each. The minimum
/// covers entries that a recovery finds although they were not durable.
const SKIPS: std::ops::RangeInclusive<u64> = 500..=800;
/// Probability that a machine loses its power when the majority is lost, in parts per million.
const POWER_LOSS_PARTS: u32 = 300_000;

/// The cluster after a recovery or a restore.
pub(super) struct RecoveredCluster {
    /// A server that keeps its disk of the old cluster until the end of the run.
    old_member: Option<NodeId>,
}

/// The data with which a new history begins.
#[derive(Debug, Clone, Copy)]
pub(super) enum RecoverySource {
    /// The server's own disk, which was recovered. Its log continues above this index.
    OwnDisk { above: LogIndex },
    /// A backup that ends with this entry.
    Backup(LogPosition),
}

impl Engine {
    /// Crashes all servers, recovers one of them, and wipes most other disks. Recovers none if no server has enough
    /// data.
    pub(super) fn lose_majority(&mut self) -> Result<(), Violation> {
        // The checks follow only one change of history, and the only member of a cluster needs no recovery.
        if self.recovered.is_some() || (self.has_operator() && self.checks.voters_min(GROUP) < 2) {
            return Ok(());
        }
        let mut chance = SimRng::for_purpose(self.setup.seed, PURPOSE);
        self.crash_all_servers(&mut chance)?;
        let Some(survivor) = self.recover_any_server(&mut chance)? else { return Ok(()) };
        self.tally.recoveries += 1;
        let others: Vec<NodeId> = self.ids().into_iter().filter(|id| *id != survivor).collect();
        let keeps_its_disk = |id: &&NodeId| self.node(**id).is_intact() && self.checks.is_voter(**id);
        let old: Vec<NodeId> = others.iter().filter(keeps_its_disk).copied().collect();
        let old_member = if old.is_empty() { None } else { Some(*chance.pick(&old)) };
        let above = self.index_above_history(&mut chance);
        self.begin_new_history(survivor, RecoverySource::OwnDisk { above }, old_member.as_slice());
        self.recovered = Some(RecoveredCluster { old_member });
        while self.intact_servers().len() < MEMBERS_MIN {
            self.add_node();
        }
        Ok(())
    }

    /// Returns an index above all that the cluster has used. It stands for the one that the clock chooses in production.
    pub(super) fn index_above_history(&self, chance: &mut SimRng) -> LogIndex {
        LogIndex::new(self.checks.highest_index(&self.ids()).get() + chance.between(SKIPS))
    }

    /// Crashes all servers, and ends all requests.
    pub(super) fn crash_all_servers(&mut self, chance: &mut SimRng) -> Result<(), Violation> {
        self.stop_operator();
        for id in self.ids() {
            if chance.happens(POWER_LOSS_PARTS) { self.crash_machine(id) } else { self.crash(id) }
        }
        self.abandon_all_requests();
        self.run_until_idle()?;
        let finished = if self.workload_is_over { Ok(()) } else { self.workload.finished() };
        finished.map_err(|what| Violation { invariant: "workload", node: None, what })?;
        // From now on the workload only generates requests, because it does not know that some outcomes were lost.
        self.workload_is_over = true;
        Ok(())
    }

    /// Tries to recover the servers in random order until one recovery succeeds. Returns that server.
    pub(super) fn recover_any_server(&mut self, chance: &mut SimRng) -> Result<Option<NodeId>, Violation> {
        let mut left = self.ids();
        while !left.is_empty() {
            let at = usize::try_from(chance.between(0..=left.len() as u64 - 1)).expect("there are few servers");
            let id = left.swap_remove(at);
            if self.recover_server(id, chance)? {
                return Ok(Some(id));
            }
        }
        Ok(None)
    }

    /// Recovers a server as an operator would: repeats the recovery whenever it crashes. Returns whether the server has
    /// enough data to be recovered.
    fn recover_server(&mut self, id: NodeId, chance: &mut SimRng) -> Result<bool, Violation> {
        let node = self.node(id);
        let disk = node.disk.clone();
        let is_sound = node.is_intact();
        disk.cancel_pending_faults();
        disk.set_room(None);
        for _ in 0..chance.between(0..=CRASHES_MAX) {
            disk.kill_process_after(u32::try_from(chance.between(0..=CHANGES_MAX)).expect("it is small"));
            // Ignore the result. Whether this attempt succeeds or crashes, the next one must be able to continue from
            // the disk.
            let _ = recover_on(&disk.process(), DATA_DIRECTORY, chance.number());
            if chance.happens(POWER_LOSS_PARTS) {
                disk.crash_machine();
            }
            disk.cancel_pending_faults();
        }
        let has_data = self.checks.has_log(id);
        match recover_on(&disk.process(), DATA_DIRECTORY, chance.number()) {
            Ok(_) => Ok(true),
            Err(RecoveryError::Empty { .. } | RecoveryError::NoData { .. }) if !has_data => Ok(false),
            Err(_) if !is_sound => Ok(false),
            Err(error) => {
                let what = format!("n{id} cannot be recovered: {error}");
                Err(Violation { invariant: "recovery", node: Some(id), what })
            }
        }
    }

    /// Wipes all disks except that of `survivor`, and restarts the checks with a new history. The `old_members` keep
    /// copies of their disks.
    pub(super) fn begin_new_history(&mut self, survivor: NodeId, source: RecoverySource, old_members: &[NodeId]) {
        let old_disks: Vec<_> = old_members.iter().map(|id| (*id, self.node(*id).disk.fork())).collect();
        let is_damaged = !self.node(survivor).is_intact();
        let applied = self.setup.machine.applied_on(&self.node(survivor).disk.fork().process());
        for id in self.ids() {
            self.drop_messages_of(id);
            if id != survivor {
                self.wipe(id);
                self.configure_to_join(id);
            }
            let node = self.node_mut(id);
            node.is_lost = false;
            node.is_wiped = false;
            node.has_lost_its_vote = false;
            node.disk_is_damaged = false;
            node.rot = FlippedBits::default();
        }
        self.schedule
            .retain(|event| !matches!(event, Event::Deliver { .. } | Event::Hello { .. } | Event::Admitted { .. }));
        self.drop_held();
        let disks = self.nodes.iter().map(|node| (node.id, &node.disk));
        let (end, has_replaced_commits) = self.checks.begin_new_history((survivor, source), disks, is_damaged, applied);
        let group = &mut self.groups[0];
        group.replay.restart(end);
        group.applications.all.iter().for_each(|application| application.on_history_lost(has_replaced_commits));
        group.founders = [survivor].into();
        group.acked_at.clear();
        self.sessions.replace_all_sessions();
        self.setup.majority_may_be_lost = false;
        self.recovered = Some(RecoveredCluster { old_member: None });
        for (id, disk) in old_disks {
            self.insert_foreign_disk(id, ForeignDiskOrigin::BeforeRebirth, disk);
        }
    }

    /// Checks that all members refuse a server of the old cluster, tell it why, and go on without it.
    pub(super) fn check_old_member_refused(&mut self, limit: Duration) -> Result<(), Violation> {
        let Some(old) = self.recovered.as_ref().and_then(|recovered| recovered.old_member) else { return Ok(()) };
        // Restart the server of the old cluster, because it introduces itself to all members when it starts.
        self.crash(old);
        self.start(old);
        let members = self.intact_servers();
        self.check(limit, "all members refuse a server of the old cluster", |sim| {
            members.iter().all(|member| sim.refusal(old, *member) == Some(Refusal::Incarnation))
        })?;
        let status = self
            .node(old)
            .process
            .as_ref()
            .and_then(|process| process.handles.get(&GROUP))
            .map(|handle| handle.status());
        if status.is_some_and(|status| status.role == Role::Leader) {
            let what = format!("n{old} leads, although it belongs to the cluster before the recovery");
            return Err(Violation { invariant: "old_members_stay_out", node: Some(old), what });
        }
        Ok(())
    }
}
