//! Loses the majority of a cluster for good, and recovers one of the servers that are left.
//!
//! The run ends its faults at that moment, whatever state the servers are in. One server is recovered with the
//! functions that `raftctl recover` uses, and the recovery may crash on the way. All others begin with empty disks and
//! join, except one that comes back with its old disk and must be refused. From then on, the checks rely only on the
//! data of the recovered server.

use std::time::Duration;

use raft_actor::StateMachine;
use raft_actor::consensus::{NodeId, Role};
use raft_actor::recovery::{RecoveryError, recover_on};
use raft_actor::transport::Refusal;

use super::chance::Chance;
use super::checker::Violation;
use super::disks::GROUP;
use super::durable::applied_on_disk;
use super::judge::Judge;
use super::rot::Rot;
use super::servers::DATA_DIRECTORY;
use super::world::{Event, Sim};

/// Gives this module its own sequence of random numbers, independent of other modules: see [`Chance::of`].
const PURPOSE: u64 = 9;
/// Number of members after the recovery, so that one of them can fail.
const MEMBERS_MIN: usize = 3;
/// Maximum number of times that the recovery itself crashes, and maximum number of changes to the disk before each
/// crash.
const CRASHES_MAX: u64 = 3;
const CHANGES_MAX: u64 = 60;
/// Probability that a machine loses its power when the majority is lost, in parts per million.
const POWER_LOSS_PARTS: u32 = 300_000;

/// The cluster after a recovery.
pub(super) struct Anew {
    /// The server that was recovered.
    survivor: NodeId,
    /// A server that has kept its disk of the old cluster, and a separate checker that ignores its violations.
    old_member: Option<(NodeId, Judge)>,
}

impl<S: StateMachine> Sim<S> {
    /// Returns whether this server still belongs to the cluster as it was before a recovery.
    pub(super) fn is_old_member(&self, id: NodeId) -> bool {
        self.anew.as_ref().is_some_and(|anew| matches!(&anew.old_member, Some((old, _)) if *old == id))
    }

    /// Returns whether this server joins a cluster that was recovered.
    pub(super) fn joins_anew(&self, id: NodeId) -> bool {
        self.anew.as_ref().is_some_and(|anew| anew.survivor != id) && !self.is_old_member(id)
    }

    /// Returns the checker that observes this server. A server of the old cluster has its own, which ignores
    /// violations.
    pub(super) fn judge_of(&self, id: NodeId) -> Judge {
        let anew = self.anew.as_ref().and_then(|anew| anew.old_member.as_ref());
        anew.filter(|(old, _)| *old == id).map_or_else(|| self.judge.clone(), |(_, judge)| judge.clone())
    }

    /// Crashes all servers, recovers one of them, and wipes most other disks. Recovers none if no server has enough
    /// data.
    pub(super) fn loses_its_majority(&mut self) -> Result<(), Violation> {
        let mut chance = Chance::of(self.setup.seed, PURPOSE);
        for id in self.ids() {
            if chance.happens(POWER_LOSS_PARTS) { self.crash_machine(id) } else { self.crash(id) }
        }
        self.forget_requests();
        self.settle()?;
        let finished = self.workload.finished();
        finished.map_err(|what| Violation { invariant: "workload", node: None, what })?;
        // From now on the workload only generates requests, because it does not know that some outcomes were lost.
        self.workload_is_over = true;
        let Some(survivor) = self.recover_any(&mut chance)? else { return Ok(()) };
        self.tally.recoveries += 1;
        let others: Vec<NodeId> = self.ids().into_iter().filter(|id| *id != survivor).collect();
        let keeps_its_disk = |id: &&NodeId| self.node(**id).is_sound() && self.judge.is_voter(**id);
        let old: Vec<NodeId> = others.iter().filter(keeps_its_disk).copied().collect();
        let old_member = if old.is_empty() { None } else { Some(*chance.pick(&old)) };
        self.begins_anew(survivor, old_member);
        Ok(())
    }

    /// Tries to recover the servers in random order until one recovery succeeds. Returns that server.
    fn recover_any(&mut self, chance: &mut Chance) -> Result<Option<NodeId>, Violation> {
        let mut left = self.ids();
        while !left.is_empty() {
            let at = usize::try_from(chance.between(0..=left.len() as u64 - 1)).expect("there are few servers");
            let id = left.swap_remove(at);
            if self.recover_one(id, chance)? {
                return Ok(Some(id));
            }
        }
        Ok(None)
    }

    /// Recovers a server as an operator would: repeats the recovery whenever it crashes. Returns whether the server has
    /// enough data to be recovered.
    fn recover_one(&mut self, id: NodeId, chance: &mut Chance) -> Result<bool, Violation> {
        let node = self.node(id);
        let (disk, is_sound) = (node.disk.clone(), node.is_sound());
        disk.clear_orders();
        disk.set_room(None);
        for _ in 0..chance.between(0..=CRASHES_MAX) {
            disk.kill_process_after(u32::try_from(chance.between(0..=CHANGES_MAX)).expect("it is small"));
            // Ignore the result. Whether this attempt succeeds or crashes, the next one must be able to continue from
            // the disk.
            let _ = recover_on(&disk.process(), DATA_DIRECTORY, chance.number());
            if chance.happens(POWER_LOSS_PARTS) {
                disk.crash_machine();
            }
            disk.clear_orders();
        }
        let has_data = self.judge.has_log(id);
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

    /// Wipes all disks except those of `survivor` and `old_member`, and restarts the checks with a new history.
    fn begins_anew(&mut self, survivor: NodeId, old_member: Option<NodeId>) {
        let is_damaged = !self.node(survivor).is_sound();
        let applied = applied_on_disk(&mut self.setup.machine.open(&self.node(survivor).disk.fork().process()));
        for id in self.ids() {
            self.drop_messages_of(id);
            if id != survivor && Some(id) != old_member {
                self.wipe(id);
            }
            let node = self.node_mut(id);
            (node.is_lost, node.is_wiped, node.has_lost_its_vote, node.disk_is_damaged) = (false, false, false, false);
            node.rot = Rot::default();
        }
        self.schedule
            .retain(|event| !matches!(event, Event::Deliver { .. } | Event::Hello { .. } | Event::Admitted { .. }));
        let disks = self.nodes.iter().map(|node| (node.id, &node.disk));
        let end = self.judge.begins_anew(survivor, disks, is_damaged, applied);
        let group = &mut self.groups[0];
        group.replay.begins_anew(end);
        group.founders = [survivor].into();
        group.acked_at.clear();
        self.sessions.begin_all_anew();
        self.setup.majority_may_be_lost = false;
        self.anew = Some(Anew { survivor, old_member: old_member.map(|old| (old, Judge::deaf())) });
        while self.sound().len() < MEMBERS_MIN {
            self.add_node();
        }
    }

    /// Checks that all members refuse a server of the old cluster, tell it why, and go on without it.
    pub(super) fn old_member_stays_out(&mut self, limit: Duration) -> Result<(), Violation> {
        let Some((old, _)) = self.anew.as_ref().and_then(|anew| anew.old_member.clone()) else { return Ok(()) };
        // Restart the server of the old cluster, because it introduces itself to all members when it starts.
        self.crash(old);
        self.start(old);
        let members = self.sound();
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
