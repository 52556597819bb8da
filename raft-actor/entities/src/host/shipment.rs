//! Brings one batch of messages to another shard.
//!
//! **Full queues cause no deadlock, unless their messages multiply without end.** A delivery waits while its handler would send to a
//! full queue. That queue may wait in turn. If this chain leads back to the first queue, none of them could ever drain, so the handlers
//! get a higher allowance. Beyond that, only the longest queue of the cycle goes on, and only with handlers that replace one message by
//! one, or whose messages have not multiplied often. Anything else waits for the operator.
//!
//! **While the builds of two shards differ, a message that the receiver cannot read whole waits, and so do all behind it.** The receiver's
//! leader refuses a batch with such a message before it appends that. The message then goes in pieces, and the courier writes no verdict
//! on it. The verdict on any other message is marked for the build that has given it, so a switch in between makes the leader refuse it.
//! Once both shards have one build, waiting cannot help any more, and the usual rule applies.

use std::time::Duration;

use raft_actor::consensus::Time;
use raft_actor::internal::{HostBuild, OnlyForBuild};
use xxhash_rust::xxh3::xxh3_64;

use crate::protocol::batch::{BYTES_MAX, Piece, join};
use crate::protocol::{
    Delivery, DeliveryContent, EntityError, InboxStatus, PendingMessages, Receipt, ShardAnswer, ShardCommand,
    ShardQuery, ShardResponse, UNEXPECTED,
};
use crate::routing::Router;
use crate::shard::old_rules::OldRule;

/// How long one request to a receiver may take, in election timeouts. Messages wait a third of that before a warning.
const PATIENCE: u32 = 30;

/// Why no message has arrived.
#[derive(Debug, thiserror::Error)]
enum Delay {
    #[error(transparent)]
    Shard(#[from] EntityError),
    #[error("the receiver uses an older version of commands; upgrade all hosts")]
    OldVersion,
    #[error(
        "the two shards have different builds, and that of the receiver cannot read the next message whole. Finish the rollout"
    )]
    OtherBuild,
    #[error("their handlers send to another shard, for which too many messages wait")]
    Blocked,
    #[error(
        "entities answer each other with ever more messages, and their queues are at the ceiling. List them with raftctl messages, and set them aside"
    )]
    Storm,
    #[error("the receiver has set aside too many messages. Deliver or drop some with raftctl messages")]
    ShelfFull,
    #[error("their pieces have not all arrived")]
    Incomplete,
}

/// How far the handlers may fill queues: the fields `breaks_deadlock` and `passes_to` of a [`Delivery`].
type Allowance = (bool, Option<u32>);
const USUAL: Allowance = (false, None);

/// The size of each queue of a cycle and the number of messages that it has ever had, and until when an attempt with them counts.
type FailedBreak = Option<(Vec<(u64, u64)>, Time)>;

pub(super) struct Shipment<'a> {
    pub(super) router: &'a Router,
    pub(super) from: u32,
    /// The build in charge of the sender, unless that mixes builds.
    pub(super) build: Option<HostBuild>,
    pub(super) cut: u64,
    pub(super) batch: PendingMessages,
    pub(super) piece_bytes: usize,
}

impl Shipment<'_> {
    fn patience(&self) -> Duration {
        self.router.election_timeout() * PATIENCE
    }

    fn is_large(&self) -> bool {
        self.batch.messages[0].len() > self.piece_bytes
    }

    /// Tries until at least one message has arrived.
    pub(super) async fn deliver(self, is_new_version: bool) -> (u32, Receipt) {
        if !is_new_version
            && !self.is_large()
            && let Ok(Some(receipt)) = self.send_batch(USUAL).await
        {
            return (self.batch.to, receipt);
        }
        let mut pause = Duration::from_millis(5);
        let mut warn_at = self.router.now().after(self.patience() / 3);
        let mut failed_break = None;
        loop {
            let reason = match Box::pin(self.ask_and_send(&mut failed_break)).await {
                Ok(receipt) => return (self.batch.to, receipt),
                Err(reason) => reason,
            };
            if self.router.now() >= warn_at {
                warn_at = self.router.now().after(10 * self.patience());
                crate::log::warn!(from = self.from, to = self.batch.to, "messages between two shards wait: {reason}");
            }
            self.router.sleep(pause).await;
            pause = (2 * pause).min(self.router.election_timeout());
        }
    }

    /// Sends the batch if the receiver can take it. Otherwise returns why not, without filling the receiver's log.
    async fn ask_and_send(&self, failed_break: &mut FailedBreak) -> Result<Receipt, Delay> {
        let (_, receiver) = self.router.summary(self.batch.to, self.patience()).await?;
        if receiver.version < self.batch.version {
            return Err(Delay::OldVersion);
        }
        let cycle = self.find_cycle().await?;
        if OldRule::UnhashedPieces.holds_at(receiver.revision) {
            return self.send_by_old_rules((!cycle.is_empty(), None)).await?.ok_or(Delay::Blocked);
        }
        if cycle.is_empty() {
            return self.send(USUAL).await?.ok_or(Delay::Blocked);
        }
        let mut sizes = Vec::new();
        for (from, to) in cycle.iter().copied() {
            let ShardAnswer::Queue { bytes, sent } = self.read(from, ShardQuery::Queue { to }).await? else {
                return Err(UNEXPECTED.into());
            };
            sizes.push((bytes, sent));
        }
        // Try now and then nevertheless, because a call may have changed what the handler does.
        if failed_break.as_ref().is_some_and(|(before, until)| *before == sizes && self.router.now() < *until) {
            return Err(Delay::Storm);
        }
        let is_longest = sizes.iter().all(|(bytes, _)| *bytes <= sizes[0].0);
        let receipt = self.send((true, is_longest.then_some(cycle[1 % cycle.len()].1))).await?;
        *failed_break = Some((sizes, self.router.now().after(self.patience() / 3)));
        receipt.ok_or(Delay::Storm)
    }

    /// Returns the queues that wait for each other, beginning with this one. There are none if this one is not blocked.
    async fn find_cycle(&self) -> Result<Vec<(u32, u32)>, Delay> {
        let mut chain = vec![(self.from, self.batch.to)];
        loop {
            let (from, to) = chain[chain.len() - 1];
            let ShardAnswer::BlockedBy(next) = self.read(to, ShardQuery::BlockedBy { from }).await? else {
                return Err(UNEXPECTED.into());
            };
            match next.map(|next| (to, next)) {
                None if chain.len() == 1 => return Ok(Vec::new()),
                Some(next) if next == chain[0] => return Ok(chain),
                Some(next) if !chain.contains(&next) => chain.push(next),
                Some(_) | None => return Err(Delay::Blocked),
            }
        }
    }

    async fn read(&self, shard: u32, query: ShardQuery) -> Result<ShardAnswer, EntityError> {
        Ok(self.router.read(shard, query, self.patience()).await??)
    }

    async fn inbox(&self) -> Result<InboxStatus, Delay> {
        let ShardAnswer::Inbox(inbox) = self.read(self.batch.to, ShardQuery::Inbox { from: self.from }).await? else {
            return Err(UNEXPECTED.into());
        };
        if inbox.needs_shelf { Err(Delay::ShelfFull) } else { Ok(inbox) }
    }

    /// Sends the batch, or its first message in pieces if that is large or the receiver cannot read them all. Like the functions below,
    /// it returns `None` if the receiver has taken no message.
    async fn send(&self, allowance: Allowance) -> Result<Option<Receipt>, Delay> {
        let mut inbox = self.inbox().await?;
        if inbox.receipt.received == self.batch.first && inbox.is_readable.is_none() {
            if !self.is_large() {
                match self.send_batch(allowance).await {
                    Err(EntityError::BadRequest {} | EntityError::UnknownToLeader {}) => {}
                    outcome => return Ok(outcome?),
                }
            }
            let message = &self.batch.messages[0];
            let hash = xxh3_64(&self.batch.messages[0]);
            for piece in Piece::all_of(message, (message.len() / 4).clamp(self.piece_bytes, BYTES_MAX)) {
                self.write(DeliveryContent::HashedPiece(hash, piece), USUAL).await?;
            }
            inbox = self.inbox().await?;
        }
        let has_other_build = matches!((&self.build, &inbox.build), (Some(own), Some(its)) if !own.counts_as(its));
        let verdict = match inbox.is_readable {
            _ if inbox.receipt.received > self.batch.first => return Ok(Some(inbox.receipt)),
            None if inbox.receipt.received == self.batch.first => return Err(Delay::Incomplete),
            Some(is_readable) if has_other_build && (!is_readable || inbox.skips_value) => {
                return Err(Delay::OtherBuild);
            }
            // A receiver that has lost messages learns of that from any delivery.
            Some(true) | None => DeliveryContent::Readable,
            Some(false) => DeliveryContent::Unreadable,
        };
        Ok(self.write_verdict(verdict, allowance, inbox.build.as_ref().map(HostBuild::mark)).await?)
    }

    async fn send_by_old_rules(&self, allowance: Allowance) -> Result<Option<Receipt>, EntityError> {
        if !self.is_large() {
            return self.send_batch(allowance).await;
        }
        for piece in Piece::all_of(&self.batch.messages[0], BYTES_MAX) {
            if let Some(receipt) = self.write(DeliveryContent::Piece(piece), allowance).await? {
                return Ok(Some(receipt));
            }
        }
        Ok(None)
    }

    async fn send_batch(&self, allowance: Allowance) -> Result<Option<Receipt>, EntityError> {
        self.write(DeliveryContent::Batch(join(self.batch.messages.iter())), allowance).await
    }

    async fn write(&self, content: DeliveryContent, allowance: Allowance) -> Result<Option<Receipt>, EntityError> {
        self.write_verdict(content, allowance, None).await
    }

    async fn write_verdict(
        &self,
        content: DeliveryContent,
        (breaks_deadlock, passes_to): Allowance,
        judged_by: Option<OnlyForBuild>,
    ) -> Result<Option<Receipt>, EntityError> {
        let delivery = Delivery {
            from: self.from,
            cut: self.cut,
            first: self.batch.first,
            content,
            breaks_deadlock,
            passes_to,
            forks: self.batch.forks.clone(),
            judged_by,
        };
        let response = self.router.write(self.batch.to, ShardCommand::Deliver(delivery), self.patience()).await??;
        let ShardResponse::Receipt(receipt) = response else { return Err(UNEXPECTED) };
        Ok((receipt.received > self.batch.first).then_some(receipt))
    }
}
