//! Changes the membership while clients send requests and faults occur.

use std::collections::BTreeSet;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use raft_actor::consensus::NodeId;
use raft_actor::{DesiredMembership, LeaseReadSettings, LeaseReadsChange};

use super::checker::Violation;
use super::event_loop::Engine;
use super::faults::FaultKind;
use super::task_set::WakeFlag;

/// Minimum number of voters in each membership, so that a majority remains if one voter loses its disk.
const VOTERS_MIN: usize = 3;
/// How long a change may take before the caller gets a timeout.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(5);

/// A requested change in progress. The future returns whether the membership or the leader has really changed.
type PendingChange = Pin<Box<dyn Future<Output = bool>>>;

/// Membership changes and leadership transfers in progress.
pub(super) struct PendingChanges {
    pending: Vec<(FaultKind, PendingChange)>,
    flag: Arc<WakeFlag>,
}

impl PendingChanges {
    pub(super) fn new() -> Self {
        Self { pending: Vec::new(), flag: Arc::new(WakeFlag(AtomicBool::new(false))) }
    }

    fn add(&mut self, kind: FaultKind, change: PendingChange) {
        self.pending.push((kind, change));
        self.flag.0.store(true, Ordering::Relaxed);
    }

    /// Polls the requests that can make progress. Returns the kinds of those that have succeeded.
    fn poll(&mut self) -> Vec<FaultKind> {
        let mut done = Vec::new();
        if !self.flag.0.swap(false, Ordering::Relaxed) {
            return done;
        }
        let waker = Waker::from(Arc::clone(&self.flag));
        let mut cx = Context::from_waker(&waker);
        self.pending.retain_mut(|(kind, change)| match change.as_mut().poll(&mut cx) {
            Poll::Ready(is_fulfilled) => {
                done.extend(is_fulfilled.then_some(*kind));
                false
            }
            Poll::Pending => true,
        });
        done
    }
}

impl Engine {
    pub(crate) fn change_membership(&mut self, node: impl Into<NodeId>, membership: DesiredMembership) -> bool {
        self.request_membership(node.into(), membership, false)
    }

    pub(crate) fn force_membership(&mut self, node: impl Into<NodeId>, membership: DesiredMembership) -> bool {
        self.request_membership(node.into(), membership, true)
    }

    fn request_membership(&mut self, node: NodeId, membership: DesiredMembership, is_forced: bool) -> bool {
        let Some(handle) = self.handle(node) else { return false };
        self.checks.set_replacement_check(false);
        let admin = handle.with_timeout(CHANGE_TIMEOUT);
        let status = handle.status();
        // Count the change only if the requested membership differs from the present one.
        let is_other = !membership.voters.iter().eq(&status.voters)
            || !membership.learners.iter().eq(&status.learners)
            || membership.lease_reads != LeaseReadsChange::Keep;
        let change: Pin<Box<dyn Future<Output = _>>> = match is_forced {
            true => Box::pin(admin.force_membership(None, membership)),
            false => Box::pin(admin.change_membership(membership)),
        };
        self.changes.add(FaultKind::MembershipChange, Box::pin(async move { change.await.is_ok() && is_other }));
        true
    }

    pub(crate) fn transfer_leadership(&mut self, node: impl Into<NodeId>, to: Option<NodeId>) -> bool {
        let Some(handle) = self.handle(node.into()) else { return false };
        let before = handle.status().leader_id;
        let transfer = handle.transfer_leadership(to);
        // The transfer counts only if the leader has changed.
        let has_moved = async move { transfer.await.is_ok_and(|new| Some(new.leader) != before) };
        self.changes.add(FaultKind::LeadershipTransfer, Box::pin(has_moved));
        true
    }

    /// Lets the host of a [program](crate::programs) hand over all groups that it leads.
    pub(super) fn transfer_all_leaderships(&mut self, node: NodeId) {
        let admins = self.node(node).process.as_ref().and_then(|process| Some(process.host.get()?.admins()));
        for admin in admins.into_iter().flatten().filter(|admin| admin.status().leader_id == Some(node)) {
            let transfer = admin.transfer_leadership(None);
            self.changes.add(FaultKind::LeadershipTransfer, Box::pin(async { transfer.await.is_ok() }));
        }
    }

    /// Counts the requests that have succeeded.
    pub(super) fn poll_changes(&mut self) {
        for kind in self.changes.poll() {
            self.tally.count(kind);
        }
    }

    pub(crate) fn voters(&self) -> BTreeSet<NodeId> {
        let leader = self.leader().and_then(|leader| self.handle(leader));
        match leader {
            Some(leader) => leader.status().voters.iter().copied().collect(),
            None => self.group().founders.clone(),
        }
    }

    /// Asks a server for a random membership that can lose one server.
    pub(super) fn request_random_membership(&mut self, asked: NodeId, how: u64) {
        let sound = self.intact_servers();
        if sound.len() < VOTERS_MIN {
            return;
        }
        // Choose `count` consecutive servers, beginning at a random one, as voters, and some of the others as learners.
        let count = VOTERS_MIN + usize::try_from(how % 5).unwrap_or(0);
        let first = usize::try_from(how / 5 % 64).unwrap_or(0);
        let mut order: Vec<NodeId> = (0..sound.len()).map(|at| sound[(first + at) % sound.len()]).collect();
        let rest = order.split_off(count.min(order.len()));
        let learners = rest.into_iter().filter(|id| how >> (8 + id.get() % 32) & 1 == 1);
        let membership = self.membership(order, learners).lease_reads(self.random_lease_change(how >> 40));
        // Half of the changes are forced, because only those begin at a leader that is cut off, and are rolled back.
        self.request_membership(asked, membership, how >> 44 & 1 == 1);
    }

    /// Chooses at random whether lease reads are switched on or off, if this cluster uses them.
    fn random_lease_change(&self, die: u64) -> LeaseReadsChange {
        let Some(drift_percent_max) = self.setup.lease_drift_percent_max else { return LeaseReadsChange::Keep };
        let election_timeout_ms_min = self.setup.settings.election_timeout_ms_min;
        match die % 8 {
            0 => LeaseReadsChange::Off,
            1..=3 => LeaseReadsChange::On(LeaseReadSettings { election_timeout_ms_min, drift_percent_max }),
            _ => LeaseReadsChange::Keep,
        }
    }

    pub(super) fn membership(
        &self,
        voters: impl IntoIterator<Item = NodeId>,
        learners: impl IntoIterator<Item = NodeId>,
    ) -> DesiredMembership {
        let all = self.ids().into_iter();
        let membership = DesiredMembership::of_voters(voters).learners(learners);
        all.fold(membership, |membership, id| membership.address(id, format!("sim:{id}")))
    }

    /// Makes all healthy servers voters at the end of the simulation.
    pub(super) fn make_all_voters(&mut self, limit: Duration) -> Result<(), Violation> {
        let is_fixed = self.nodes.len() as u64 == self.setup.founders && self.group().ends.is_empty();
        if is_fixed && !self.setup.members_change && self.recovered.is_none() && !self.has_operator() {
            return Ok(());
        }
        let sound: BTreeSet<NodeId> = self.intact_servers().into_iter().collect();
        let mut asked_at = None;
        self.check(limit, "all servers become members after the faults", |sim| {
            let Some(leader) = sim.leader() else { return false };
            if sim.voters() == sound && sim.is_membership_stable(leader) {
                return true;
            }
            let now = sim.now();
            if asked_at.is_none_or(|at| now > at + Duration::from_secs(1)) {
                asked_at = Some(now);
                let membership = sim.membership(sound.iter().copied(), []);
                sim.change_membership(leader, membership);
            }
            false
        })
    }

    /// Returns whether the leader knows of no change in progress.
    fn is_membership_stable(&self, leader: NodeId) -> bool {
        let Some(status) = self.handle(leader).map(|handle| handle.status()) else { return false };
        // A change may still be in progress although its caller has stopped waiting.
        status.learners.is_empty() && status.changing_to.is_none() && self.changes.pending.is_empty()
    }
}
