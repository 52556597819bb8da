//! The clients that follow the feed or wait for a sale, and their checks.

use std::rc::{Rc, Weak};

use futures_util::StreamExt;
use raft_actor::ReadError;
use raft_actor::client::FollowError;
use raft_actor::collections::FeedEvent;
use raft_actor::consensus::{LogIndex, NodeId};
use raft_simulator::Violation;

use super::checks::{Seen, observe};
use super::ledger::Sale;
use super::operator::Operator;

/// Maximum number of reads that wait at a time.
const WAITS_MAX: usize = 3;
/// Maximum number of sales between the beginning of a wait and its end.
const SALES_AHEAD_MAX: u64 = 40;

#[derive(Default)]
pub(super) struct Watchers {
    /// The feed's consumer has all sales before this position, and all events through this index.
    next_sale: usize,
    after: LogIndex,
    /// The consumer's task holds this, until it ends or its process does.
    following: Weak<()>,
    /// The position for which each waiting read waits. Its task holds it in the same way.
    waits: Vec<Weak<usize>>,
    /// How often one stream has delivered the events of two builds in a row.
    pub(super) switches_in_streams: u64,
    /// How many reads have begun to wait under one build, and were woken under another one.
    pub(super) waits_across_switches: u64,
}

impl Operator<'_> {
    /// Follows the feed at any node if the last stream has ended, and sometimes begins a waiting read.
    pub(super) fn keep_watching(&mut self) {
        if self.features.has_feed && observe(|seen| seen.watchers.following.strong_count() == 0) {
            self.follow_feed();
        }
        let waits = observe(|seen| {
            seen.watchers.waits.retain(|wait| wait.strong_count() > 0);
            seen.watchers.waits.len()
        });
        if self.features.has_waiting_reads && waits < WAITS_MAX && self.chance.happens(200_000) {
            self.begin_wait();
        }
    }

    fn follow_feed(&mut self) {
        let node = self.any_node();
        let next_order = self.orders.len() as u64;
        let following = Rc::new(());
        observe(|seen| seen.watchers.following = Rc::downgrade(&following));
        self.spawn(node, async move |process| {
            let mut events = process.shops[0].follow_sales(observe(|seen| seen.watchers.after));
            let mut last_fee = None;
            let end = loop {
                match events.next().await {
                    Some(Ok(event)) => observe(|seen| seen.on_event(node, &event, &mut last_fee)),
                    Some(Err(error)) => break Some(error),
                    None => break None,
                }
            };
            observe(|seen| match end {
                Some(FollowError::Read(error)) => seen.on_failed_watch(node, next_order, &error),
                // The feed has space for all events of a run, and the backup has all of them.
                end => seen.require(false, "feed_has_each_event_once", || format!("n{node} ends with {end:?}")),
            });
            drop(following);
        });
    }

    fn begin_wait(&mut self) {
        let node = self.any_node();
        let next_order = self.orders.len() as u64;
        let ahead = self.chance.between(0..=SALES_AHEAD_MAX) as usize;
        let known_sales = observe(|seen| seen.shops[0].known_sales);
        let position = Rc::new(known_sales + ahead);
        observe(|seen| seen.watchers.waits.push(Rc::downgrade(&position)));
        let in_charge = self.process(node).and_then(|process| process.builds(0)?.in_charge);
        self.spawn(node, async move |process| match process.shops[0].await_sale(*position).await {
            Ok(sale) => {
                let now_in_charge = process.admin.status().builds.as_ref().and_then(|builds| builds.in_charge.clone());
                let has_switched = in_charge.zip(now_in_charge).is_some_and(|(before, now)| before != now);
                observe(|seen| seen.on_woken(node, *position, sale, has_switched));
            }
            Err(error) => observe(|seen| seen.on_failed_watch(node, next_order, &error)),
        });
    }

    /// Waits until the feed and the waiting reads have delivered all sales that any client knows of at this moment.
    pub(super) fn wait_for_watchers(&mut self) -> Result<(), Violation> {
        let known_sales = observe(|seen| seen.shops[0].known_sales);
        let is_due = |wait: &Weak<usize>| wait.upgrade().is_some_and(|position| *position < known_sales);
        self.wait_for("waiting_read_wakes_or_fails", |_| observe(|seen| !seen.watchers.waits.iter().any(is_due)))?;
        if !self.features.has_feed {
            return Ok(());
        }
        self.wait_for("feed_reaches_its_end", |_| observe(|seen| seen.watchers.next_sale >= known_sales))
    }
}

impl Seen {
    /// `last_fee`: that of the stream's last event.
    fn on_event(&mut self, node: NodeId, event: &FeedEvent<Sale>, last_fee: &mut Option<u64>) {
        let sale = event.event;
        let Watchers { next_sale, after, .. } = self.watchers;
        self.require(sale.position == next_sale && event.index > after, "feed_has_each_event_once", || {
            format!("n{node} delivers {event:?} after {next_sale} sales through entry {after}")
        });
        self.watchers.next_sale += 1;
        self.watchers.after = event.index;
        let has_switched = last_fee.replace(sale.fee).is_some_and(|fee| fee != sale.fee);
        self.watchers.switches_in_streams += u64::from(has_switched);
        self.on_told(sale);
    }

    fn on_woken(&mut self, node: NodeId, position: usize, sale: Option<Sale>, has_switched: bool) {
        self.require(sale.is_some_and(|sale| sale.position == position), "waiting_read_wakes_or_fails", || {
            format!("n{node} ends the wait for sale {position} with {sale:?}")
        });
        let Some(sale) = sale else { return };
        self.watchers.waits_across_switches += u64::from(has_switched);
        self.on_told(sale);
    }

    /// `next_order`: the number of orders when the stream or the wait began.
    fn on_failed_watch(&mut self, node: NodeId, next_order: u64, error: &ReadError) {
        let has_node_stopped = matches!(error, ReadError::ShuttingDown { .. } | ReadError::NodeStopped { .. });
        self.require(has_node_stopped || !self.must_succeed(next_order), "switch_is_no_error", || {
            format!("a feed or a waiting read fails on n{node}: {error}")
        });
    }
}
