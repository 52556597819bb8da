//! Recovery without client requests. After the faults the cluster must become healthy by itself: all members are up to
//! date, all entries committed and applied, and no member is damaged.

use std::collections::BTreeSet;

use raft_actor_core::{Configuration, NodeId};
use rand::RngExt;

use super::{FaultyCluster, node};

/// Maximum time for a cluster to become healthy.
const TIMEOUT_MS: u64 = 10_000;

impl FaultyCluster {
    /// Runs random faults like [`run_faults`](FaultyCluster::run_faults). Now and then it also crashes a server and damages its disk, but
    /// only one disk is damaged at a time.
    pub(crate) fn run_faults_with_damage(&mut self) {
        self.mix.steps /= 8;
        for _ in 0..8 {
            self.run_faults();
            let is_damaged = (1..=self.count).any(|n| self.cluster.is_damaged(n));
            let n = self.random_member();
            // Do not damage a member whose state machine is on disk. That state machine may have applied entries that
            // the log loses. A real host repairs that or refuses to start, but this model can do neither.
            if is_damaged || self.cluster.member(n).machine.on_disk {
                continue;
            }
            if self.is_up(n) {
                self.crash(n);
            }
            let durable = self.cluster.member(n).disk.durable();
            let base = durable.base.index.get().max(1);
            let last = durable.last().index.get();
            if last > base {
                let through = self.rng.random_range(base..=last);
                self.cluster.damage(n, through);
                self.cluster.trace.push(format!("-- n{n} is damaged behind {through} --"));
            }
            self.cluster.restart(n);
        }
    }

    /// Ends the faults and lets the cluster run without requests.
    pub(crate) fn run_without_requests(&mut self) {
        self.end_faults();
        self.cluster.run(TIMEOUT_MS);
        self.check_healthy();
    }

    /// Ends the faults and lets the cluster run without requests. Some servers, chosen at random, cannot apply a
    /// committed command, because their build does not understand it.
    pub(crate) fn idle_with_old_builds(&mut self) {
        self.end_faults();
        let able = self.random_member();
        let is_alone = self.rng.random_bool(0.5);
        for n in (1..=self.count).filter(|n| *n != able) {
            if is_alone || self.rng.random_bool(0.5) {
                self.cluster.cannot_apply(n);
            }
        }
        self.cluster.run(TIMEOUT_MS);
        let Some(leader) = self.cluster.leader() else {
            let is_able = |id: &NodeId| self.cluster.member(id.get()).can_apply();
            return self.require(
                !self.latest_configuration().voters.iter().any(is_able),
                "a voter that can apply the log leads",
            );
        };
        self.require(self.cluster.member(leader).can_apply(), "the leader can apply the log");
    }

    fn latest_configuration(&self) -> Configuration {
        let statuses = (1..=self.count).map(|n| self.cluster.status(n));
        statuses.max_by_key(|status| status.last).expect("there are some").configuration
    }

    fn check_healthy(&self) {
        let Some(leader) = self.cluster.leader() else {
            // If every majority needs a damaged member, no leader can be elected: docs/operate/RECOVERY.md.
            let is_whole = |id: &NodeId| !self.cluster.is_damaged(id.get());
            let can_elect = |set: &BTreeSet<NodeId>| set.iter().filter(|id| is_whole(id)).count() * 2 > set.len();
            let configuration = self.latest_configuration();
            return self.require(
                !configuration.voter_sets().all(can_elect),
                "a majority of undamaged members elects a leader",
            );
        };
        let leads = self.cluster.status(leader);
        let is_settled = leads.configuration.is_settled() || leads.configuration.wish.is_some();
        self.require(is_settled, "a membership change completes without another request");
        for id in leads.configuration.members() {
            let status = self.cluster.status(id.get());
            self.require(!self.cluster.is_damaged(id.get()), "every member is repaired");
            self.require(status.commit == leads.last.index, "every member knows that everything is committed");
            self.require(status.applied == leads.last.index, "every member applies everything");
            self.require(status.leader == Some(node(leader)), "every member follows the leader");
        }
        let term = leads.term;
        self.require((1..=self.count).all(|n| self.cluster.term(n) <= term), "no server is in a later term");
    }
}
