//! Sees each payment that a member applies, and each state that it shows. It knows nothing of digests or of the library's files.
//!
//! A member may compute any result for a payment until that is *covered* there: until the member has stopped cleanly after it, or all
//! members have had time to agree on it. Later results are those of a replay, and no caller may ever see one that differs.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::{Rc, Weak};

use raft_actor::consensus::{LogIndex, NodeId};
use raft_simulator::{RareSituationCounts, Violation};

use super::tills::{Booking, Shop, has_receipt};
use super::verdicts::TillVerdicts;
use super::{Mistake, Plan, require};

thread_local! {
    /// `Default` and `apply` have no argument that could lead to the observer. Each run has a thread of its own.
    static OBSERVER: RefCell<Option<Observer>> = const { RefCell::new(None) };
}

/// The numbers that stand for the hashes of the executables.
pub(super) const OLD_BUILD: u64 = 1;
pub(super) const NEW_BUILD: u64 = 2;
pub(super) const CORRECTED_BUILD: u64 = 3;
/// A flaw adds a multiple of this to a payment.
pub(super) const FLAW_CENTS: u64 = 1_000;

pub(super) fn observe<R>(look: impl FnOnce(&mut Observer) -> R) -> R {
    OBSERVER.with_borrow_mut(|observer| look(observer.as_mut().expect("the run has begun")))
}

pub(super) struct Observer {
    pub(super) plan: Plan,
    pub(super) running: Rc<Cell<NodeId>>,
    pub(super) servers: BTreeMap<NodeId, Server>,
    /// The results that callers may see, by the id of the payment.
    results: BTreeMap<u64, BTreeSet<u64>>,
    /// Whether a payment has got two results since the members were last equal.
    pub(super) has_differed: bool,
    /// Whether a repair has begun since then. A member that waits for one keeps no state when it stops.
    pub(super) is_repairing: bool,
    /// The payments of each till in their order, and how many of them are known to be committed.
    pub(super) order: BTreeMap<u64, (Vec<u64>, usize)>,
    pub(super) verdicts: BTreeMap<u64, TillVerdicts>,
    /// The payments after which the states are compared.
    pub(super) probes: BTreeSet<u64>,
    /// The entry of each till's last finished repair.
    pub(super) repaired_at: BTreeMap<u64, u64>,
    /// The payments whose receipts a worker has got.
    pub(super) delivered: BTreeSet<u64>,
    /// Whether the operator has given up the values of a field on any member. Its snapshots then pass the loss on.
    pub(super) has_accepted_loss: bool,
    /// The bytes that a file would contain if a member had stored a till that lacks chips.
    pub(super) encoded_losses: BTreeSet<Vec<u8>>,
    flaws: u64,
    pub(super) counts: RareSituationCounts,
    pub(super) violation: Option<Violation>,
}

#[derive(Default)]
pub(super) struct Server {
    /// The build of the next start.
    pub(super) installed: u64,
    /// The build whose results the next start gives up.
    pub(super) accepts: Option<String>,
    pub(super) has_flaw: bool,
    pub(super) process: Process,
    /// All results that this server has ever computed.
    computed: BTreeMap<u64, BTreeSet<u64>>,
    covered: BTreeSet<u64>,
    /// The payments that were acknowledged before this server got its empty disk, and that it has never applied rightly.
    inherited: BTreeSet<u64>,
    /// The last state of each till that was no mere replay, and the build that had it.
    shown: BTreeMap<u64, (u64, Vec<Booking>)>,
    /// The state of each till that a verdict has stopped.
    pub(super) outvoted: BTreeMap<u64, Vec<Booking>>,
}

#[derive(Default)]
pub(super) struct Process {
    pub(super) build: u64,
    pub(super) shop: Weak<Shop>,
    /// The number of the disk's failures when the process started.
    pub(super) disk_failures: u64,
    applied: BTreeSet<u64>,
    /// The tills that have applied a payment for the first time, so that their replay is over.
    pub(super) past_replay: BTreeSet<u64>,
    /// For each till, the last entry that was committed when the operator first saw this process. No earlier process has applied more.
    pub(super) replay_ends: BTreeMap<u64, LogIndex>,
    /// Whether a later state has arrived during the replay of what another build has applied.
    has_left_replay: bool,
    /// The present state of each till, also in a replay.
    states: BTreeMap<u64, Vec<Booking>>,
    /// The tills that have been ready, and have not been outvoted since.
    pub(super) serving: BTreeSet<u64>,
    /// The tills that this process, and the one before it, have stopped cleanly.
    stopped: BTreeSet<u64>,
    pub(super) stopped_before: BTreeSet<u64>,
    pub(super) has_other_result: bool,
    /// Whether this process has decoded a till with chips under a name that its build does not read.
    pub(super) has_skipped_chips: bool,
    /// The state of each till after its probe.
    pub(super) probed: BTreeMap<u64, Vec<Booking>>,
}

impl Observer {
    pub(super) fn install(plan: Plan, nodes: &[NodeId], running: Rc<Cell<NodeId>>) {
        let servers = nodes.iter().map(|node| (*node, Server { installed: OLD_BUILD, ..Server::default() })).collect();
        let (results, has_differed, is_repairing, order, probes, repaired_at, flaws, counts, violation) =
            Default::default();
        let observer = Self {
            plan,
            running,
            servers,
            results,
            has_differed,
            is_repairing,
            order,
            probes,
            repaired_at,
            verdicts: BTreeMap::new(),
            delivered: BTreeSet::new(),
            has_accepted_loss: false,
            encoded_losses: BTreeSet::new(),
            flaws,
            counts,
            violation,
        };
        OBSERVER.set(Some(observer));
    }

    pub(super) fn server(&mut self, node: NodeId) -> &mut Server {
        self.servers.entry(node).or_default()
    }

    pub(super) fn running_process(&mut self) -> &mut Process {
        &mut self.server(self.running.get()).process
    }

    /// Keeps the first violation.
    pub(super) fn require(&mut self, holds: bool, invariant: &'static str, what: impl FnOnce() -> String) {
        self.violation = self.violation.take().or_else(|| require(holds, invariant, what).err());
    }

    pub(super) fn runs_new_build_with(&mut self, mistake: Mistake) -> bool {
        self.plan.mistake == mistake && self.running_process().build == NEW_BUILD
    }

    /// Returns what the running member adds to a payment by mistake. No two mistakes are alike.
    pub(super) fn take_flaw(&mut self) -> u64 {
        let has_flaw = std::mem::take(&mut self.server(self.running.get()).has_flaw);
        self.flaws += u64::from(has_flaw);
        if has_flaw { FLAW_CENTS * self.flaws } else { 0 }
    }

    /// Only the first flaw sends a message. A shard stops if a leader delivers several such messages, and dies before it says so.
    pub(super) fn sends_message_with(&self, flaw: u64) -> bool {
        self.plan.has_entities && flaw == FLAW_CENTS
    }

    /// Returns the build of the new process, and the one whose results it gives up.
    pub(super) fn on_start(&mut self, node: NodeId, disk_failures: u64) -> (u64, Option<String>) {
        let server = self.server(node);
        let build = server.installed;
        let has_changed_back = server.process.has_left_replay && server.process.build != build;
        let accepts_own_replay = server.accepts.as_ref().is_some_and(|name| name.ends_with("-same"));
        let stopped_before = std::mem::take(&mut server.process.stopped);
        server.process = Process { build, disk_failures, stopped_before, ..Process::default() };
        if server.accepts.is_some() {
            server.covered.clear();
        }
        let accepts = server.accepts.take();
        self.counts.build_changed_back_after_snapshot += u64::from(has_changed_back);
        self.counts.replay_of_same_build_accepted += u64::from(accepts_own_replay);
        (build, accepts)
    }

    pub(super) fn on_installed(&mut self, node: NodeId, build: u64) {
        let server = self.server(node);
        let is_rollback = server.installed == NEW_BUILD && build == OLD_BUILD;
        server.installed = build;
        self.counts.mistake_rolled_back += u64::from(is_rollback);
    }

    /// A server is about to join with an empty disk.
    pub(super) fn on_empty_disk(&mut self, node: NodeId, build: u64) {
        let inherited = BTreeSet::from_iter((0..self.plan.tills).flat_map(|till| self.acknowledged(till)));
        let meets_other_build = self.servers.values().flat_map(|its| its.shown.values()).any(|(its, _)| *its != build);
        self.counts.mistake_joined_with_other_build += u64::from(meets_other_build);
        self.servers.insert(node, Server { installed: build, inherited, ..Server::default() });
    }

    /// This member has stopped cleanly, on a healthy disk.
    pub(super) fn on_clean_stop(&mut self, node: NodeId, till: u64) {
        let tills = self.plan.tills;
        let is_in_doubt = self.has_differed || self.is_repairing;
        let Server { process, covered, .. } = self.server(node);
        if !is_in_doubt && process.past_replay.contains(&till) {
            process.stopped.insert(till);
            covered.extend(process.applied.iter().filter(|id| *id % tills == till));
        }
    }

    /// All members have these bookings, and have had time to compare them.
    pub(super) fn on_agreement(&mut self, bookings: &[Booking]) {
        self.results.extend(bookings.iter().map(|booking| (booking.id, BTreeSet::from([booking.cents]))));
        for server in self.servers.values_mut() {
            server.covered.extend(bookings.iter().map(|booking| booking.id));
            server.outvoted.clear();
        }
        self.has_differed = false;
        self.is_repairing = false;
    }

    pub(super) fn on_applied(&mut self, bookings: &[Booking], is_constructed: bool) {
        let Some(&Booking { id, cents, .. }) = bookings.last() else { return };
        let node = self.running.get();
        let plan = self.plan;
        self.require(is_constructed || !plan.keeps_log, "skipped_fields_survive", || {
            format!("n{node} has loaded a state, although it has its whole log")
        });
        let till = id % plan.tills;
        let is_probe = self.probes.contains(&id);
        let Server { process, computed, covered, inherited, shown, .. } = self.servers.entry(node).or_default();
        let earlier = computed.entry(id).or_default();
        process.past_replay.extend(earlier.is_empty().then_some(till));
        earlier.insert(cents);
        process.has_other_result |= earlier.len() > 1;
        process.applied.insert(id);
        process.states.insert(till, bookings.to_vec());
        process.probed.extend(is_probe.then(|| (till, bookings.to_vec())));
        if process.past_replay.contains(&till) || process.serving.contains(&till) {
            shown.insert(till, (process.build, bookings.to_vec()));
        }
        let is_covered = match plan.mistake {
            // The log has the first state of a group, but not that of an entity.
            Mistake::None | Mistake::Move => true,
            Mistake::Default if !plan.has_entities => true,
            Mistake::Default | Mistake::Rule if inherited.contains(&id) => true,
            Mistake::Default | Mistake::Rule | Mistake::Flaw => covered.contains(&id),
        };
        let results = self.results.entry(id).or_default();
        if results.is_empty() || !is_covered {
            results.insert(cents);
            self.has_differed |= results.len() > 1;
        }
        if results.contains(&cents) {
            inherited.remove(&id);
        }
        self.has_differed |= inherited.contains(&id);
        self.counts.mistake_replayed_to_other_result += u64::from(!results.contains(&cents));
        let (order, _) = self.order.entry(till).or_default();
        if order.len() < bookings.len() {
            order.push(id);
        }
    }

    /// The running member has decoded these bookings. It continues from them, unless it only verifies a file with an earlier state.
    pub(super) fn on_decoded(&mut self, bookings: &[Booking]) {
        let Some(till) = bookings.last().map(|last| last.id % self.plan.tills) else { return };
        let Server { process, shown, .. } = self.server(self.running.get());
        let state = process.states.entry(till).or_default();
        if let Some((build, earlier)) = shown.get(&till) {
            let is_in_replay = *build != process.build && state.len() < earlier.len();
            process.has_left_replay |= is_in_replay && earlier.len() < bookings.len();
        }
        if !state.starts_with(bookings) {
            *state = bookings.to_vec();
        }
    }

    /// A member has not halted, and has applied all entries that it knows to be committed.
    pub(super) fn on_ready(&mut self, node: NodeId, till: u64) {
        let Server { process, shown, .. } = self.server(node);
        let Some(state) = process.states.get(&till).cloned() else { return };
        let has_replayed_all = shown.get(&till).is_none_or(|(_, earlier)| earlier.len() <= state.len());
        if has_replayed_all {
            process.serving.insert(till);
            shown.insert(till, (process.build, state.clone()));
            state.iter().for_each(|booking| self.check_result_at(node, booking));
        }
    }

    /// The running member answers a query with these bookings.
    pub(super) fn on_served(&mut self, bookings: &[Booking]) {
        let node = self.running.get();
        bookings.iter().for_each(|booking| self.check_result(booking));
        if let Some(last) = bookings.last() {
            self.verdicts.entry(last.id % self.plan.tills).or_default().on_served(bookings);
        }
        let is_outvoted = self.server(node).outvoted.values().any(|wrong| bookings.starts_with(wrong));
        self.require(!is_outvoted, "outvoted_member_serves_nothing", || format!("n{node} serves {bookings:?}"));
    }

    pub(super) fn on_acknowledged(&mut self, booking: &Booking) {
        self.check_result(booking);
        let (order, committed) = self.order.entry(booking.id % self.plan.tills).or_default();
        *committed = order.iter().position(|id| *id == booking.id).map_or(0, |at| at + 1).max(*committed);
    }

    /// Returns the payments of a till up to the last one that was acknowledged.
    pub(super) fn acknowledged(&self, till: u64) -> Vec<u64> {
        self.order.get(&till).map(|(order, committed)| order[..*committed].to_vec()).unwrap_or_default()
    }

    pub(super) fn are_receipts_delivered(&self) -> bool {
        let acknowledged = (0..self.plan.tills).flat_map(|till| self.acknowledged(till));
        acknowledged.filter(|id| has_receipt(*id) && self.plan.has_workers).all(|id| self.delivered.contains(&id))
    }

    pub(super) fn check_result(&mut self, booking: &Booking) {
        self.check_result_at(self.running.get(), booking);
    }

    fn check_result_at(&mut self, node: NodeId, booking: &Booking) {
        let known = self.results.get(&booking.id);
        let changed = known.filter(|known| !known.contains(&booking.cents)).cloned();
        let is_inherited = self.server(node).inherited.contains(&booking.id);
        let invariant = if is_inherited { "new_member_keeps_the_past" } else { "results_never_change" };
        self.require(changed.is_none(), invariant, || {
            format!("a caller at n{node} sees {booking:?}, whose result was {:?}", changed.unwrap_or_default())
        });
    }
}
