//! Recovery after the faults: all servers restart, catch up and serve requests, and no acknowledged entry is missing.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use raft_actor_core::{LogPosition, MembershipRefusal, Payload, ProposalId, ProposalOutcome, ReadId, Role};

use super::{FaultyCluster, node};
use crate::support::cluster::ReadOutcome;

impl FaultyCluster {
    /// Ends the faults. The cluster must elect a leader, bring all members up to date, and serve requests.
    pub(crate) fn recover(&mut self) {
        self.end_faults();
        // An election takes a few timeouts at most, even after a stuck disk, which counts as stuck for up to a second.
        self.cluster.run(2500);
        let leader = self.cluster.leader();
        let leader = self.expect(leader, "a leader is elected after the faults");
        let first = self.cluster.propose_all(leader, &["after", "the", "faults"]);
        let read = self.cluster.read(leader);
        self.cluster.run(200);
        self.check_served(leader, first, read);
        self.make_all_voters(leader);
        self.check_converged();
        self.check_answers();
        self.count_events();
    }

    /// Restores all links, starts all servers, and releases everything that was held.
    pub(super) fn end_faults(&mut self) {
        self.cluster.heal();
        self.paused.clear();
        for n in 1..=self.count {
            let member = self.cluster.member_mut(n);
            member.disk.held = false;
            member.machine.held = false;
            member.streams_held = false;
            member.snapshots.held = false;
            if self.is_up(n) {
                self.cluster.work(node(n));
            } else {
                self.cluster.restart(n);
            }
        }
        // Snapshots that were being sent during the faults are now treated as lost.
        (1..=self.count).for_each(|n| self.abort_snapshot_sends(n));
    }

    /// Makes all servers voters, whatever the membership is now.
    fn make_all_voters(&mut self, leader: u64) {
        let all: Vec<u64> = (1..=self.count).collect();
        let change = self.cluster.change_membership(leader, &all, &[]);
        self.cluster.run(500);
        let outcome = self.cluster.changes[&change];
        let is_taken = outcome.is_ok() || outcome == Err(MembershipRefusal::Unchanged);
        self.require(is_taken, "the leader accepts a membership change after the faults");
        for n in all {
            let status = self.cluster.status(n);
            let is_complete = status.configuration.is_settled() && self.cluster.configured_at(n) <= status.commit;
            self.require(is_complete, "the membership change is complete on every member");
        }
    }

    pub(super) fn expect<T>(&self, value: Option<T>, claim: &str) -> T {
        if value.is_none() {
            self.cluster.assert_ok(Err(format!("violated: {claim}")));
        }
        value.expect("checked just above")
    }

    pub(super) fn require(&self, holds: bool, claim: &str) {
        self.expect(holds.then_some(()), claim);
    }

    fn check_served(&self, leader: u64, proposal: ProposalId, read: ReadId) {
        let appended = matches!(self.cluster.proposals.get(&proposal), Some(ProposalOutcome::Appended { .. }));
        self.require(appended, "the leader accepts proposals after the faults");
        let served = matches!(self.cluster.reads.get(&read), Some(ReadOutcome::Ready(_)));
        self.require(served, "the leader serves a read after the faults");
        let status = self.cluster.status(leader);
        self.require(status.commit == status.last.index, "everything is committed after the faults");
        self.require(status.applied == status.commit, "everything is applied after the faults");
        self.require(self.cluster.role(leader) == Role::Leader, "the leader keeps its leadership");
    }

    /// Checks that all logs and states are equal, and that no applied entry is missing.
    fn check_converged(&self) {
        let all = self.cluster.checker.applied();
        for n in 1..=self.count {
            self.require(self.cluster.applied(n) == all, "every state machine has applied everything");
            self.require(self.cluster.log(n) == self.cluster.log(1), "all logs are equal");
        }
    }

    /// Checks that every applied command was proposed, is at the position that its proposer was told, and that every
    /// read was answered.
    fn check_answers(&self) {
        let mut told: BTreeMap<LogPosition, &Bytes> = BTreeMap::new();
        for (id, commands) in &self.proposed {
            if let Some(ProposalOutcome::Appended { first }) = self.cluster.proposals.get(id) {
                let positions = (0..).map(|i| LogPosition::new(first.term, first.index.plus(i)));
                told.extend(positions.zip(commands));
            }
        }
        let mut seen = BTreeSet::new();
        for entry in self.cluster.checker.applied() {
            if let Payload::Command(command) = &entry.payload
                && command.starts_with(b"c")
            {
                self.require(
                    told.get(&entry.position) == Some(&command),
                    "a command is at the position that its proposer was told",
                );
                self.require(seen.insert(command), "a command is applied once");
            }
        }
        for id in self.asked.keys() {
            self.require(self.cluster.reads.contains_key(id), "every read is answered");
        }
        for id in self.handing_over.keys() {
            self.require(self.cluster.transfers.contains_key(id), "every transfer of leadership is answered");
        }
    }
}
