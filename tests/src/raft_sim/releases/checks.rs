//! Checks what callers are told, and which build runs each command.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};

use raft_actor::WriteError;
use raft_actor::consensus::{LogIndex, NodeId};
use raft_simulator::Violation;

use super::shops::{FIRST_FEE, Ledger, Order, Sale};

thread_local! {
    /// A handler has no argument that could lead to the checks. Each run has a thread of its own.
    static SEEN: RefCell<Seen> = RefCell::default();
}

pub(super) fn observe<R>(look: impl FnOnce(&mut Seen) -> R) -> R {
    SEEN.with_borrow_mut(look)
}

#[derive(Default)]
pub(super) struct Seen {
    /// The fee of the build that has run the command at each index.
    fees: BTreeMap<LogIndex, u64>,
    /// The first answer to each order.
    pub(super) sold: BTreeMap<u64, Sale>,
    /// The orders whose only call has failed, with an error that says that nothing was applied.
    refused: BTreeSet<u64>,
    /// The longest list of sales that a read has returned.
    pub(super) sales: Vec<Sale>,
    /// The number of sales that a read has to return if it begins now.
    pub(super) known_sales: usize,
    pub(super) receipts: BTreeSet<u64>,
    /// While the operator accepts a replay, the fees of earlier orders may change. Nothing else may.
    pub(super) accepts_replay: bool,
    /// The first order from which on each call has to succeed, unless its own node stops.
    pub(super) must_succeed_from: Option<u64>,
    pub(super) violation: Option<Violation>,
}

impl Seen {
    pub(super) fn require(&mut self, holds: bool, invariant: &'static str, what: impl FnOnce() -> String) {
        if !holds && self.violation.is_none() {
            self.violation = Some(Violation { invariant, node: None, what: what() });
        }
    }

    fn is_same(&self, one: &Sale, other: &Sale) -> bool {
        one == other || (self.accepts_replay && (one.id, one.position) == (other.id, other.position))
    }

    pub(super) fn on_command(&mut self, index: LogIndex, fee: u64) {
        let earlier = self.fees.insert(index, fee).unwrap_or(fee);
        self.require(earlier == fee || self.accepts_replay, "command_has_one_build", || {
            format!("entry {index} has run with the fees {earlier} and {fee}")
        });
    }

    /// A restored cluster uses the indexes again.
    pub(super) fn on_restore(&mut self) {
        self.fees.clear();
    }

    /// Takes the results of an accepted replay as the right ones.
    pub(super) fn on_replay_ended(&mut self, ledger: &Ledger) {
        self.sales.clone_from(&ledger.sales);
        // A stored response keeps the earlier fee if the member that has replayed had it in its snapshot, so neither is demanded.
        self.sold.retain(|_, sale| ledger.sales.get(sale.position) == Some(sale));
        self.accepts_replay = false;
    }

    pub(super) fn on_sale(&mut self, node: NodeId, order: Order, sale: Sale) {
        let first = *self.sold.entry(order.id).or_insert(sale);
        self.require(self.is_same(&first, &sale), "retry_gets_first_answer", || {
            format!("n{node} answers {sale:?} after {first:?}")
        });
        self.require(
            !order.has_coupon || sale.fee != FIRST_FEE || self.accepts_replay,
            "coupon_is_not_ignored",
            || format!("n{node} answers {sale:?}"),
        );
        self.known_sales = self.known_sales.max(sale.position + 1);
        self.check_sale(sale);
    }

    pub(super) fn on_failed_order(&mut self, node: NodeId, order: Order, error: &WriteError) {
        let id = order.id;
        if !order.has_key && !error.maybe_applied() {
            self.refused.insert(id);
        }
        self.require(!matches!(error, WriteError::KeyReused { .. }), "retry_gets_first_answer", || {
            format!("n{node} refuses order {id}: {error}")
        });
        let is_excused = order.has_coupon
            || matches!(error, WriteError::ShuttingDown { .. } | WriteError::NodeStopped { .. })
            || self.must_succeed_from.is_none_or(|first| id < first);
        self.require(is_excused, "switch_is_no_error", || format!("order {id} fails on n{node}: {error}"));
    }

    /// `known_sales`: the value of that field when the read began.
    pub(super) fn on_ledger(&mut self, node: NodeId, ledger: &Ledger, known_sales: usize) {
        let Ledger { sales, fired } = ledger;
        self.require(sales.len() >= known_sales, "reads_are_linearizable", || {
            format!("n{node} shows {} sales after {known_sales}", sales.len())
        });
        let changed = sales.iter().zip(&self.sales).find(|(now, before)| !self.is_same(now, before));
        let changed = changed.map(|(now, before)| (*now, *before));
        self.require(changed.is_none(), "results_never_change", || format!("n{node} shows {changed:?}"));
        let ids = Vec::from_iter(sales.iter().map(|sale| sale.id));
        self.require(ids.starts_with(fired), "timers_fire_once", || format!("n{node} has fired {fired:?} of {ids:?}"));
        if sales.len() <= self.sales.len() {
            return;
        }
        self.require(BTreeSet::from_iter(&ids).len() == ids.len(), "applied_once", || format!("n{node} shows {ids:?}"));
        let refused = ids.iter().find(|id| self.refused.contains(id));
        self.require(refused.is_none(), "refused_call_has_no_effect", || format!("order {refused:?} was refused"));
        self.sales.clone_from(sales);
        self.known_sales = self.known_sales.max(sales.len());
        Vec::from_iter(self.sold.values().copied()).into_iter().for_each(|sale| self.check_sale(sale));
    }

    fn check_sale(&mut self, sale: Sale) {
        let shown = self.sales.get(sale.position).copied().unwrap_or(sale);
        self.require(self.is_same(&shown, &sale), "results_never_change", || {
            format!("a caller has got {sale:?}, and a read shows {shown:?}")
        });
    }
}
