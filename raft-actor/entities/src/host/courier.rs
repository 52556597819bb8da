//! Delivers the messages of a shard while this host leads it.
//!
//! It reads only committed state, and the receivers skip what they have. So only progress depends on it. Each receiving shard has one
//! batch in flight, and waits for no other.
//!
//! An acknowledgement costs a round of replication, as a call does. So the receipts of small batches are collected for a second or two.
//!
//! On a busy host, small batches would cost more than the calls that cause them. So while a shard there has only such batches, its courier
//! is *thrifty*: it looks for messages less often, and lets them leave with calls.

use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures_util::future::{Fuse, FusedFuture, select};
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt, StreamExt};
use raft_actor::consensus::Time;

use super::any_shard::ShardMember;
use super::pacing::Pacing;
use super::shipment::Shipment;
use crate::protocol::batch::MESSAGES_MAX;
use crate::protocol::{Receipt, Reply, ShardAnswer, ShardCommand, ShardQuery};
use crate::routing::leading::leads_in_charge;

/// How long receipts are collected for one entry in the sender's log.
const ACKNOWLEDGE_AFTER: Duration = Duration::from_millis(50);
/// The same for small batches, unless they add up to this many times the size of a small one. A purge waits twice as long for them.
const ACKNOWLEDGE_SMALL_AFTER: Duration = Duration::from_secs(1);
const COLLECTED_SMALL_MAX: u64 = 16;
/// How often a thrifty courier looks for messages, and how often it acknowledges them.
const THRIFTY_LOOK_AFTER: Duration = Duration::from_millis(100);
const THRIFTY_ACKNOWLEDGE_AFTER: Duration = Duration::from_secs(2);
/// How long a courier is not thrifty after a batch that was not small.
const HURRIES_FOR: Duration = Duration::from_millis(500);
/// Maximum time for which messages wait for a call to their shard.
const CALL_WAIT_MAX: Duration = Duration::from_millis(200);
/// A batch is small below this size, and below this share of a queue.
const SMALL_BYTES: u64 = 2 << 10;
const SMALL_SHARE: u64 = 64;
/// The age at which the leader warns of a job. It warns again whenever that has doubled.
const OLD_JOB: Duration = Duration::from_secs(900);
/// Skips all messages for a shard that has a batch in flight.
const IN_FLIGHT: u64 = u64::MAX;

/// A batch that has arrived.
struct Delivered {
    to: u32,
    receipt: Receipt,
    /// Whether the receipt covers only messages that this courier has seen.
    were_sent: bool,
    bytes: u64,
    took: Duration,
}

pub(super) async fn run(member: &ShardMember) {
    let ShardMember { raft, router, elected, .. } = member;
    let shards = router.directory.wait_for(|directory| directory.shard_count() > 0).await.shard_count();
    loop {
        let elected = elected.notified();
        let leads = async {
            let mut leadership = None;
            let mut warns_at = OLD_JOB;
            while leads_in_charge(&raft.status()) {
                leadership.get_or_insert_with(|| router.leading.begin(member.shard));
                router.sleep(router.election_timeout()).await;
                match raft.oldest_job_age() {
                    age if age < OLD_JOB => warns_at = OLD_JOB,
                    age if age >= warns_at => {
                        warns_at = 2 * age;
                        warn_of_old_jobs(member).await;
                    }
                    _ => {}
                }
            }
        };
        select(pin!(leads), Box::pin(deliver_all(member, shards))).await;
        router.within(router.election_timeout(), elected).await;
    }
}

async fn warn_of_old_jobs(member: &ShardMember) {
    if let Ok(Reply(Ok(ShardAnswer::OldestOutbox(Some((name, key)))))) =
        member.state.read_local(ShardQuery::OldestOutbox).await
    {
        crate::log::warn!(
            entity_type = %name,
            key = ?format!("{key:.200}"),
            "a message in the outbox of an entity has waited for {} minutes; check its workers",
            member.raft.oldest_job_age().as_secs() / 60
        );
        return;
    }
    let Ok(Reply(Ok(ShardAnswer::Jobs(reports)))) = member.state.read_local(ShardQuery::Jobs(member.shard)).await
    else {
        return;
    };
    if let Some(report) = reports.iter().filter(|report| report.count > 0).max_by_key(|report| report.age_seconds) {
        crate::log::warn!(
            job = report.job,
            id = %report.oldest,
            report.count,
            report.ready,
            report.is_paused,
            "a job has waited for {} minutes; check its workers with raftctl jobs",
            member.raft.oldest_job_age().as_secs() / 60
        );
    }
}

/// Returns if this member cannot read its state.
async fn deliver_all(member: &ShardMember, shards: u32) {
    let state = &member.state;
    let router = &*member.router;
    let clock = member.router.host.clock();
    let mut skipped = vec![0; shards as usize];
    let mut versions = vec![0; shards as usize];
    let mut deliveries = FuturesUnordered::new();
    let mut unacknowledged = BTreeMap::<u32, (Receipt, bool)>::new();
    let mut acknowledging = pin!(Fuse::terminated());
    let mut pause = pin!(Fuse::terminated());
    let mut pacing = Pacing::new(shards);
    let small_bytes = SMALL_BYTES.min(router.options.queue_bytes_max / SMALL_SHARE);
    let mut hurries_until = Time::ZERO;
    let mut acknowledged_at = Time::ZERO;
    let mut collected_bytes = 0;
    let mut collecting = pin!(clock.sleep(ACKNOWLEDGE_SMALL_AFTER).fuse());
    loop {
        let only_full = !pause.is_terminated();
        let Ok(answer) = state.read_local(ShardQuery::Pending { skipped: skipped.clone(), only_full }).await else {
            return;
        };
        let now = router.now();
        if let Reply(Ok(ShardAnswer::Pending { cut, batches, build })) = answer {
            for batch in batches.into_iter().filter(|batch| batch.to < shards) {
                if !only_full && batch.messages.len() < MESSAGES_MAX {
                    pacing.record_partial_batch(now, batch.messages.len() + deliveries.len());
                }
                skipped[batch.to as usize] = IN_FLIGHT;
                let is_new_version = batch.version > std::mem::replace(&mut versions[batch.to as usize], batch.version);
                if batch.bytes() >= small_bytes {
                    hurries_until = now.after(HURRIES_FOR);
                }
                let waits = now >= hurries_until && router.departures.is_busy(now);
                let build = build.clone();
                let shipment =
                    Shipment { router, from: member.shard, build, cut, batch, piece_bytes: router.options.piece_bytes };
                deliveries.push(async move {
                    if waits {
                        router.within(CALL_WAIT_MAX, router.departures.next_to(shipment.batch.to)).await;
                    }
                    let began = router.now();
                    let end = shipment.batch.first + shipment.batch.messages.len() as u64;
                    let bytes = shipment.batch.bytes();
                    let (to, receipt) = shipment.deliver(is_new_version).await;
                    Delivered {
                        to,
                        receipt,
                        were_sent: receipt.received <= end,
                        bytes,
                        took: router.now().since(began),
                    }
                });
            }
        }
        if !only_full && !pacing.pause(now).is_zero() {
            pause.set(clock.sleep(pacing.pause(now)).fuse());
        }
        let has_work = !deliveries.is_empty() || !unacknowledged.is_empty();
        let is_thrifty = has_work && now >= hurries_until && router.departures.is_busy(now);
        let is_watched = &member.signals.is_watched;
        let collects_for = if is_thrifty {
            THRIFTY_ACKNOWLEDGE_AFTER
        } else if collected_bytes < COLLECTED_SMALL_MAX * small_bytes && !is_watched.load(Ordering::Relaxed) {
            ACKNOWLEDGE_SMALL_AFTER
        } else {
            Duration::ZERO
        };
        if acknowledging.is_terminated() && !unacknowledged.is_empty() && now.since(acknowledged_at) >= collects_for {
            acknowledged_at = now;
            collected_bytes = 0;
            is_watched.store(false, Ordering::Relaxed);
            collecting.set(clock.sleep(ACKNOWLEDGE_SMALL_AFTER).fuse());
            acknowledging.set(acknowledge(member, std::mem::take(&mut unacknowledged)).fuse());
        }
        let mut next_look = pin!(if is_thrifty { clock.sleep(THRIFTY_LOOK_AFTER).fuse() } else { Fuse::terminated() });
        loop {
            let mut delivered = tokio::select! {
                biased;
                () = &mut acknowledging => None,
                () = &mut collecting => None,
                () = &mut pause => None,
                () = &mut next_look => None,
                Some(delivered) = deliveries.next() => Some(delivered),
                () = member.signals.has_sent.notified(), if !is_thrifty => None,
            };
            while let Some(Delivered { to, receipt, were_sent, bytes, took }) = delivered {
                collected_bytes += bytes;
                pacing.record_delivery(took);
                skipped[to as usize] = receipt.received;
                unacknowledged.insert(to, (receipt, were_sent));
                delivered = deliveries.next().now_or_never().flatten();
            }
            if next_look.is_terminated() {
                break;
            }
        }
    }
}

/// Lets the shard forget the messages that have arrived, and waits until it is time for the next receipts. Each receipt says whether
/// it covers only messages that this courier has seen.
///
/// Any others come from an earlier leader that had diverged, which must not stop the majority. Only after a replay that nothing has
/// checked may this member have lost them itself.
async fn acknowledge(member: &ShardMember, receipts: BTreeMap<u32, (Receipt, bool)>) {
    let cut = receipts.values().map(|(receipt, _)| receipt.cut).max().unwrap_or(0);
    let were_sent = receipts.values().all(|(_, were_sent)| *were_sent) || !member.raft.status().has_unchecked_replay;
    loop {
        let received = receipts.iter().map(|(to, (receipt, _))| (*to, receipt.received)).collect();
        let is_written = member.state.acknowledge(ShardCommand::Acknowledge { cut, received, were_sent }).await.is_ok();
        member.router.sleep(ACKNOWLEDGE_AFTER).await;
        if is_written {
            return;
        }
    }
}
