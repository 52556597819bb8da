//! Delivers the messages of a shard while this host leads it.
//!
//! It reads only committed state, and the receivers skip what they have. So only progress depends on it. Each receiving shard has one
//! batch in flight, and waits for no other.
//!
//! **Full queues cause no deadlock.** A delivery waits while its handler would send to a full queue. That queue may wait in turn. If
//! this chain leads back to the first queue, none of them could ever drain, so one batch is applied beyond the limit.

use std::collections::{BTreeMap, BTreeSet};
use std::pin::pin;
use std::time::Duration;

use futures_util::future::{Fuse, FusedFuture, select};
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt, StreamExt};
use raft_actor::Role;
use tokio::sync::Notify;

use super::members::ShardMember;
use super::pacing::Pacing;
use crate::EntityError;
use crate::routing::{Router, UNEXPECTED};
use crate::shard::batch::{BYTES_MAX, Batch, MESSAGES_MAX, Piece};
use crate::shard::protocol::{
    Delivery, DeliveryContent, Receipt, ShardAnswer, ShardCommand, ShardQuery, ShardResponse,
};
use crate::shard::queues::PendingMessages;

/// How long receipts are collected for one entry in the sender's log.
const ACKNOWLEDGE_AFTER: Duration = Duration::from_millis(50);
/// How long one request to a receiver may take, and how long messages wait before a warning, in election timeouts.
const PATIENCE: u32 = 30;
/// Skips all messages for a shard that has a batch in flight.
const IN_FLIGHT: u64 = u64::MAX;

pub(super) async fn run(member: &ShardMember, has_sent: &Notify) {
    let ShardMember { raft, router, elected, .. } = member;
    let shards = router.directory.wait_for(|directory| directory.shard_count() > 0).await.shard_count();
    loop {
        let elected = elected.notified();
        let leads = async {
            while raft.status().role == Role::Leader {
                router.sleep(router.election_timeout()).await;
            }
        };
        select(pin!(leads), Box::pin(deliver_all(member, has_sent, shards))).await;
        router.within(router.election_timeout(), elected).await;
    }
}

/// Returns if this member cannot read its state.
async fn deliver_all(member: &ShardMember, has_sent: &Notify, shards: u32) {
    let (state, router, clock) = (&member.state, &*member.router, member.router.host.clock());
    let (mut skipped, mut versions) = (vec![0; shards as usize], vec![0; shards as usize]);
    let (mut deliveries, mut unacknowledged) = (FuturesUnordered::new(), BTreeMap::<u32, Receipt>::new());
    let (mut acknowledging, mut pause) = (pin!(Fuse::terminated()), pin!(Fuse::terminated()));
    let mut pacing = Pacing::new(shards);
    loop {
        let only_full = !pause.is_terminated();
        let Ok(answer) = state.read_local(ShardQuery::Pending { skipped: skipped.clone(), only_full }).await else {
            return;
        };
        let now = router.now();
        if let ShardAnswer::Pending { cut, batches } = answer {
            for batch in batches.into_iter().filter(|batch| batch.to < shards) {
                if !only_full && batch.messages.len() < MESSAGES_MAX {
                    pacing.record_partial_batch(now);
                }
                skipped[batch.to as usize] = IN_FLIGHT;
                let is_new_version = batch.version > std::mem::replace(&mut versions[batch.to as usize], batch.version);
                let delivery = Shipment { router, from: member.shard, cut, batch }.deliver(is_new_version);
                deliveries.push(delivery.map(move |(to, receipt)| (to, receipt, router.now().since(now))));
            }
        }
        if !only_full && !pacing.pause(now).is_zero() {
            pause.set(clock.sleep(pacing.pause(now)).fuse());
        }
        if acknowledging.is_terminated() && !unacknowledged.is_empty() {
            acknowledging.set(acknowledge(member, std::mem::take(&mut unacknowledged)).fuse());
        }
        let mut delivered = tokio::select! {
            biased;
            () = &mut acknowledging => None,
            () = &mut pause => None,
            Some(delivered) = deliveries.next() => Some(delivered),
            () = has_sent.notified() => None,
        };
        while let Some((to, receipt, took)) = delivered {
            pacing.record_delivery(took);
            skipped[to as usize] = receipt.received;
            unacknowledged.insert(to, receipt);
            delivered = deliveries.next().now_or_never().flatten();
        }
    }
}

/// Lets the shard forget the messages that have arrived, and waits until it is time for the next receipts.
async fn acknowledge(member: &ShardMember, receipts: BTreeMap<u32, Receipt>) {
    let cut = receipts.values().map(|receipt| receipt.cut).max().unwrap_or(0);
    loop {
        let received = receipts.iter().map(|(to, receipt)| (*to, receipt.received)).collect();
        let is_written = member.state.acknowledge(cut, received).await.is_ok();
        member.router.sleep(ACKNOWLEDGE_AFTER).await;
        if is_written {
            return;
        }
    }
}

/// A batch on its way to another shard.
struct Shipment<'a> {
    router: &'a Router,
    from: u32,
    cut: u64,
    batch: PendingMessages,
}

impl Shipment<'_> {
    fn patience(&self) -> Duration {
        self.router.election_timeout() * PATIENCE
    }

    /// Tries until at least one message has arrived.
    async fn deliver(self, is_new_version: bool) -> (u32, Receipt) {
        if !is_new_version && let Ok(Some(receipt)) = self.send(false).await {
            return (self.batch.to, receipt);
        }
        let (mut pause, mut warn_at) = (Duration::from_millis(5), self.router.now().after(self.patience() / 3));
        loop {
            let reason = match Box::pin(self.ask_and_send()).await {
                Ok(Ok(receipt)) => return (self.batch.to, receipt),
                Ok(Err(reason)) => reason.to_owned(),
                Err(error) => error.to_string(),
            };
            if self.router.now() >= warn_at {
                warn_at = self.router.now().after(10 * self.patience());
                tracing::warn!(from = self.from, to = self.batch.to, "messages between two shards wait: {reason}");
            }
            self.router.sleep(pause).await;
            pause = (2 * pause).min(self.router.election_timeout());
        }
    }

    /// Sends the batch if the receiver can take it. Otherwise returns why not, without filling the receiver's log.
    async fn ask_and_send(&self) -> Result<Result<Receipt, &'static str>, EntityError> {
        const BLOCKED: &str = "their handlers send to another shard, for which too many messages wait";
        if self.batch.version > 0
            && self.router.summary(self.batch.to, self.patience()).await?.1.version < self.batch.version
        {
            return Ok(Err("the receiver uses an older version of commands; upgrade all hosts"));
        }
        let own = (self.from, self.batch.to);
        let (mut queue, mut passed) = (own, BTreeSet::new());
        while passed.insert(queue) {
            match self.router.read(queue.1, ShardQuery::BlockedBy { from: queue.0 }, self.patience()).await? {
                ShardAnswer::BlockedBy(Some(next)) => queue = (queue.1, next),
                ShardAnswer::BlockedBy(None) if queue == own => return Ok(self.send(false).await?.ok_or(BLOCKED)),
                ShardAnswer::BlockedBy(None) => break,
                ShardAnswer::Refused(refusal) => return Err(refusal.into()),
                ShardAnswer::Entity(..)
                | ShardAnswer::Summary(_)
                | ShardAnswer::Pending { .. }
                | ShardAnswer::Export(_) => return Err(UNEXPECTED),
            }
        }
        Ok(if queue == own { self.send(true).await?.ok_or(BLOCKED) } else { Err(BLOCKED) })
    }

    /// Returns `None` if the receiver has applied none of the messages.
    async fn send(&self, breaks_deadlock: bool) -> Result<Option<Receipt>, EntityError> {
        let contents = match &self.batch.messages[..] {
            [large] if large.len() > BYTES_MAX => Piece::all_of(large).map(DeliveryContent::Piece).collect(),
            small => vec![DeliveryContent::Batch(Batch::<()>::of(small.iter()).into_bytes())],
        };
        for content in contents {
            let delivery =
                Delivery { from: self.from, cut: self.cut, first: self.batch.first, content, breaks_deadlock };
            match self.router.write(self.batch.to, ShardCommand::Deliver(delivery), self.patience()).await? {
                ShardResponse::Receipt(receipt) if receipt.received > self.batch.first => return Ok(Some(receipt)),
                ShardResponse::Receipt(_) => {}
                ShardResponse::Refused(refusal) => return Err(refusal.into()),
                ShardResponse::Done | ShardResponse::Calls(_) => return Err(UNEXPECTED),
            }
        }
        Ok(None)
    }
}
