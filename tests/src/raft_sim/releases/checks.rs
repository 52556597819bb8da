//! Checks what callers are told.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use raft_actor::consensus::{LogIndex, NodeId};
use raft_simulator::Violation;

use super::call_error::{CallError, Cause};
use super::entity_shops::Messages;
use super::features::Features;
use super::handler_runs::{HandlerRuns, Run, Work};
use super::ledger::{Ledger, Order, Sale, Ticket};
use super::shops::Build;
use super::watchers::Watchers;

thread_local! {
    /// A handler has no argument that could lead to the checks. Each run has a thread of its own.
    static SEEN: RefCell<Seen> = RefCell::default();
}

pub(super) fn observe<R>(look: impl FnOnce(&mut Seen) -> R) -> R {
    SEEN.with_borrow_mut(look)
}

#[derive(Default)]
pub(super) struct Seen {
    pub(super) features: Features,
    pub(super) runs: HandlerRuns,
    pub(super) watchers: Watchers,
    /// The first answer to each order.
    pub(super) sold: BTreeMap<u64, Sale>,
    pub(super) shops: Vec<SeenShop>,
    pub(super) messages: Messages,
    /// The build of each node's latest process.
    pub(super) started: BTreeMap<NodeId, Build>,
    /// The orders whose only call has failed, with an error that says that nothing was applied.
    refused: BTreeSet<u64>,
    /// Whether each tip was applied, if its caller knows that.
    tips: BTreeMap<u64, bool>,
    /// The number of calls that have failed with `Panicked`.
    pub(super) panicked_calls: u64,
    /// The tips whose reservation has failed, and was undone.
    pub(super) refused_seats: BTreeSet<u64>,
    pub(super) receipts: BTreeSet<u64>,
    /// Whether the state may have a value that one build cannot read.
    pub(super) has_notes: bool,
    /// Notes begin after the adoption, because only a snapshot keeps the next build from replaying the commands before it.
    pub(super) first_order_with_note: Option<u64>,
    /// The node whose state differs from that of the others, until the operator has repaired it.
    pub(super) odd_member: Option<NodeId>,
    /// The number of calls whose outcome is unknown, because their node was stopping.
    pub(super) calls_left_open: u64,
    /// Whether a read has shown a migrated state.
    pub(super) has_shown_cents: bool,
    /// How often a migration has given another result than before.
    pub(super) flawed_migrations: u64,
    running_node: Option<Rc<Cell<NodeId>>>,
    /// While the operator accepts a replay, the fees of earlier orders may change. Nothing else may.
    pub(super) accepts_replay: bool,
    /// The number of sales at the end of the last accepted replay.
    replayed_sales: usize,
    /// How often the operator has restarted each node.
    restarts: BTreeMap<NodeId, u64>,
    /// The first order from which on each call has to succeed, unless its own node stops.
    pub(super) must_succeed_from: Option<u64>,
    pub(super) violation: Option<Violation>,
}

#[derive(Clone, Default)]
pub(super) struct SeenShop {
    /// The latest state that a read has returned.
    ledger: Ledger,
    /// The number of sales that a read has to return if it begins now.
    pub(super) known_sales: usize,
    /// The sales that a client has got in any way, and that no read has shown yet.
    unconfirmed: Vec<Sale>,
    /// The last entry that its shard has applied while a build without coupons was in charge.
    pub(super) without_coupons_through: LogIndex,
}

impl Seen {
    pub(super) fn reset(&mut self, features: Features, running_node: Rc<Cell<NodeId>>) {
        let shops = vec![SeenShop::default(); features.shops];
        *self = Self { features, shops, running_node: Some(running_node), ..Self::default() };
    }

    /// Returns the node whose code calls this.
    pub(super) fn running_node(&self) -> NodeId {
        self.running_node.as_ref().expect("the run has begun").get()
    }

    pub(super) fn running_build(&self) -> Build {
        self.started[&self.running_node()]
    }

    pub(super) fn require(&mut self, holds: bool, invariant: &'static str, what: impl FnOnce() -> String) {
        if !holds && self.violation.is_none() {
            self.violation = Some(Violation { invariant, node: None, what: what() });
        }
    }

    fn is_same(&self, one: &Sale, other: &Sale) -> bool {
        one == other || (self.accepts_replay && Sale { fee: other.fee, ..*one } == *other)
    }

    /// Returns whether a request that began before this order has to succeed, unless its own node stops.
    pub(super) fn must_succeed(&self, order: u64) -> bool {
        self.must_succeed_from.is_some_and(|first| order >= first)
    }

    /// Takes the results of an accepted replay as the right ones. Only a run with one shop has replays.
    pub(super) fn on_replay_ended(&mut self, ledger: &Ledger) {
        self.shops[0].ledger.clone_from(ledger);
        // A stored response keeps the earlier fee if the member that has replayed had it in its snapshot, so neither is demanded.
        self.sold.retain(|_, sale| ledger.sales.get(sale.position) == Some(sale));
        self.accepts_replay = false;
        self.replayed_sales = ledger.sales.len();
    }

    /// Returns whether an accepted replay may have computed this sale. A build without coupons then stores its own fee as the response,
    /// which a later retry gets. The operator has accepted that. The sales after the read that ends the replay stay checked.
    fn may_be_replayed(&self, sale: Sale) -> bool {
        self.accepts_replay || sale.position < self.replayed_sales
    }

    pub(super) fn on_restart(&mut self, node: NodeId) {
        *self.restarts.entry(node).or_default() += 1;
    }

    /// Returns the node's process to which a call goes now.
    pub(super) fn callee(&self, node: NodeId) -> Callee {
        Callee { node, restarts: self.restarts.get(&node).copied().unwrap_or(0) }
    }

    /// Returns whether a call has failed because its own node has stopped.
    ///
    /// If a slow leader's answer is overdue, the node sends the call again. A node that is stopping cannot do that, so it has to
    /// report that the outcome is unknown. That error stays a violation on a node that the operator has not restarted during the call.
    fn has_node_stopped(&mut self, callee: Callee, error: &CallError) -> bool {
        if error.cause == Cause::Unknown {
            let has_restarted = self.callee(callee.node) != callee;
            self.calls_left_open += u64::from(has_restarted);
            has_restarted
        } else {
            error.cause == Cause::NodeStopped
        }
    }

    pub(super) fn on_sale(&mut self, node: NodeId, order: Order, sale: Sale) {
        let first = *self.sold.entry(order.id).or_insert(sale);
        self.require(self.is_same(&first, &sale), "retry_gets_first_answer", || {
            format!("n{node} answers {sale:?} after {first:?}")
        });
        self.require(
            !order.has_coupon || sale.fee != Build::First.fee() || self.may_be_replayed(sale),
            "coupon_is_not_ignored",
            || format!("n{node} answers {sale:?}"),
        );
        self.on_told(sale);
    }

    /// A client has learnt of this sale from a response, a feed or a waiting read.
    pub(super) fn on_told(&mut self, sale: Sale) {
        let shop = &mut self.shops[self.features.shop_of(sale.id)];
        shop.known_sales = shop.known_sales.max(sale.position + 1);
        let Some(shown) = shop.ledger.sales.get(sale.position).copied() else { return shop.unconfirmed.push(sale) };
        self.require(self.is_same(&shown, &sale), "results_never_change", || {
            format!("a client has got {sale:?}, and a read shows {shown:?}")
        });
    }

    /// `was_sold`: whether an earlier call of this order had succeeded when this one began.
    pub(super) fn on_failed_order(&mut self, callee: Callee, order: Order, was_sold: bool, error: &CallError) {
        let node = callee.node;
        let id = order.id;
        if !order.has_key && !error.maybe_applied {
            self.refused.insert(id);
        }
        let has_panicked = error.cause == Cause::Panicked;
        self.panicked_calls += u64::from(has_panicked);
        let has_forgotten_key = error.cause == Cause::KeyReused || (has_panicked && was_sold);
        self.require(!has_forgotten_key, "retry_gets_first_answer", || format!("n{node} refuses order {id}: {error}"));
        let has_met_bug = self.runs.panicked.iter().any(|run| run.work == Work::Call && run.id == id);
        self.require(has_met_bug || !has_panicked, "other_calls_go_on", || format!("order {id} on n{node}: {error}"));
        // A call with a key that has panicked and was sent twice gets `Unknown`, because the other copy could still succeed.
        let fails_for_bug = has_panicked || (has_met_bug && order.has_key && error.cause == Cause::Unknown);
        let is_excused =
            order.has_coupon || fails_for_bug || self.has_node_stopped(callee, error) || !self.must_succeed(id);
        self.require(is_excused, "switch_is_no_error", || format!("order {id} fails on n{node}: {error}"));
    }

    /// `next_order`: the number of orders when the call began.
    pub(super) fn on_tip(&mut self, callee: Callee, id: u64, next_order: u64, outcome: Result<(), CallError>) {
        let node = callee.node;
        let Err(error) = outcome else {
            self.tips.insert(id, true);
            return;
        };
        if !error.maybe_applied {
            self.tips.insert(id, false);
        }
        let is_excused = self.has_node_stopped(callee, &error) || !self.must_succeed(next_order);
        self.require(is_excused, "switch_is_no_error", || format!("tip {id} fails on n{node}: {error}"));
    }

    /// `known_sales`: the value of that field when the read began.
    pub(super) fn on_ledger(&mut self, node: NodeId, shop: usize, ledger: &Ledger, known_sales: usize) {
        let Ledger { sales, fired, tips, .. } = ledger;
        self.require(sales.len() >= known_sales, "reads_are_linearizable", || {
            format!("n{node} shows {} sales after {known_sales}", sales.len())
        });
        let known = &self.shops[shop].ledger;
        let pairs = sales.iter().zip(&known.sales).chain(fired.iter().zip(&known.fired));
        let changed = pairs.map(|(now, before)| (*now, *before)).find(|(now, before)| !self.is_same(now, before));
        self.require(changed.is_none(), "results_never_change", || format!("n{node} shows {changed:?}"));
        let is_in_order =
            fired.len() <= sales.len() && fired.iter().zip(sales).all(|(timer, sale)| timer.id == sale.id);
        self.require(is_in_order, "timers_fire_once", || format!("n{node} has fired {fired:?} of {sales:?}"));
        let has_order = ledger.journal.as_ref().is_none_or(|journal| sales.starts_with(journal));
        self.require(has_order, "messages_keep_their_order", || format!("n{node} shows {ledger:?}"));
        self.check_nested_actor(node, shop, ledger);
        let shop = &mut self.shops[shop];
        let known = &shop.ledger;
        if sales.len() + fired.len() + tips.len() <= known.sales.len() + known.fired.len() + known.tips.len() {
            return;
        }
        shop.ledger.clone_from(ledger);
        shop.known_sales = shop.known_sales.max(sales.len());
        std::mem::take(&mut shop.unconfirmed).into_iter().for_each(|sale| self.on_told(sale));
    }

    /// Each actor tells the other one of its calls, and no read may come between the two handlers.
    fn check_nested_actor(&mut self, node: NodeId, shop: usize, ledger: &Ledger) {
        let Ledger { sales, thanked, booked, tips, paid_out, .. } = ledger;
        let are_together = thanked == tips && (booked == sales || !self.features.has_nested_actor);
        self.require(are_together, "actors_change_together", || format!("n{node} shows {ledger:?}"));
        let is_unchanged = tips.iter().zip(&self.shops[shop].ledger.tips).all(|(now, before)| now == before);
        self.require(is_unchanged, "results_never_change", || format!("n{node} shows the tips {tips:?}"));
        self.require(tips.starts_with(paid_out), "timers_fire_once", || {
            format!("n{node} has paid out {paid_out:?} of {tips:?}")
        });
    }

    /// Checks a state that was read after all calls had ended.
    pub(super) fn check_complete_ledger(&mut self, shop: usize, ledger: &Ledger) {
        let Ledger { sales, tips, .. } = ledger;
        let mut receipts = self.receipts.iter().copied().filter(|id| self.features.shop_of(*id) == shop);
        let unsold = receipts.find(|id| sales.iter().all(|sale| sale.id != *id));
        self.require(unsold.is_none(), "refused_call_has_no_effect", || format!("order {unsold:?} has only a receipt"));
        let wrong = self.tips.clone().into_iter().find(|(id, is_applied)| tips.contains(id) != *is_applied);
        self.require(wrong.is_none() || shop > 0, "tip_has_its_outcome", || {
            format!("a caller was told {wrong:?} of {tips:?}")
        });
        self.check_ledger_in_full(ledger);
    }

    /// Makes the checks that are too slow for each read. They also cover all earlier states, because those are prefixes of this one.
    pub(super) fn check_ledger_in_full(&mut self, ledger: &Ledger) {
        let Ledger { sales, fired, tips, .. } = ledger;
        let ids = BTreeSet::from_iter(sales.iter().map(|sale| sale.id));
        let tip_ids = BTreeSet::from_iter(tips.iter().copied());
        self.require(ids.len() == sales.len() && tip_ids.len() == tips.len(), "applied_once", || {
            format!("the shop has {sales:?} and the tips {tips:?}")
        });
        let refused = self.refused.intersection(&ids).next().copied();
        self.require(refused.is_none(), "refused_call_has_no_effect", || format!("order {refused:?} was refused"));
        self.check_records(Work::Call, sales);
        self.check_records(Work::Timer, fired);
        if self.features.has_dates {
            self.check_tickets(sales, fired);
        }
    }

    /// A record without a real run would also mean that the checks have taken real runs for rehearsals.
    fn check_records(&mut self, work: Work, records: &[Sale]) {
        for record in records {
            let run = Run { work, id: record.id, fee: record.fee };
            self.require(!self.runs.panicked.contains(&run), "panic_has_no_effect", || format!("{run:?} has panicked"));
            self.require(self.runs.real.contains(&run), "rehearsal_has_no_effect", || format!("{run:?} was not real"));
        }
    }

    fn check_tickets(&mut self, sales: &[Sale], fired: &[Sale]) {
        let mut numbers = BTreeSet::new();
        for records in [sales, fired] {
            let mut last_date = 0;
            for Ticket(date, number) in records.iter().filter_map(|record| record.ticket) {
                self.require(date >= last_date, "dates_never_go_back", || format!("{date} follows {last_date}"));
                self.require(numbers.insert(number), "numbers_never_repeat", || format!("{number} was drawn twice"));
                last_date = date;
            }
        }
    }
}

/// One process of a node.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct Callee {
    node: NodeId,
    restarts: u64,
}
