//! Delivers the messages of a shard while this host leads it.
//!
//! It reads only committed state, and the receivers skip what they have. So only progress depends on it. Each receiving shard has one
//! batch in flight, and waits for no other.

use std::collections::BTreeMap;
use std::pin::pin;
use std::time::Duration;

use futures_util::future::{Fuse, FusedFuture, select};
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt, StreamExt};
use raft_actor::Role;

use super::members::ShardMember;
use super::pacing::Pacing;
use super::shipment::Shipment;
use crate::shard::batch::MESSAGES_MAX;
use crate::shard::protocol::{Receipt, ShardAnswer, ShardQuery};

/// How long receipts are collected for one entry in the sender's log.
const ACKNOWLEDGE_AFTER: Duration = Duration::from_millis(50);
/// Skips all messages for a shard that has a batch in flight.
const IN_FLIGHT: u64 = u64::MAX;

pub(super) async fn run(member: &ShardMember) {
    let ShardMember { raft, router, elected, .. } = member;
    let shards = router.directory.wait_for(|directory| directory.shard_count() > 0).await.shard_count();
    loop {
        let elected = elected.notified();
        let leads = async {
            let mut leadership = None;
            while raft.status().role == Role::Leader {
                leadership.get_or_insert_with(|| router.leading.begin(member.shard));
                router.sleep(router.election_timeout()).await;
            }
        };
        select(pin!(leads), Box::pin(deliver_all(member, shards))).await;
        router.within(router.election_timeout(), elected).await;
    }
}

/// Returns if this member cannot read its state.
async fn deliver_all(member: &ShardMember, shards: u32) {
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
                    pacing.record_partial_batch(now, batch.messages.len() + deliveries.len());
                }
                skipped[batch.to as usize] = IN_FLIGHT;
                let is_new_version = batch.version > std::mem::replace(&mut versions[batch.to as usize], batch.version);
                let delivery =
                    Shipment { router, from: member.shard, cut, batch, piece_bytes: router.options.piece_bytes }
                        .deliver(is_new_version);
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
            () = member.signals.has_sent.notified() => None,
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
