//! Applies the messages from other shards.
//!
//! **Bytes from another shard never stop this one.** The leader refuses a batch that it cannot decode. A message that is large or was
//! refused arrives in pieces, each with the hash of the whole, because another courier may have another encoding. The courier then asks
//! the leader whether it can read the message, and writes the verdict into the log: apply it, or set it aside. While the builds of the
//! two shards differ, such a message waits instead.

use std::io;

use raft_actor::ApplyContext;
use raft_actor::internal::{HostBuild, skips_no_value};
use xxhash_rust::xxh3::xxh3_64;

use super::member::ShardCore;
use super::old_rules::OldRule;
use super::queues::Cause;
use super::set_aside::Shelf;
use super::state::Inbox;
use super::turn::{Messages, Turn};
use crate::protocol::batch::{Address, Assembly, Piece, split};
use crate::protocol::{Delivery, DeliveryContent, InboxStatus, Receipt, Refusal};

impl Inbox {
    pub(super) fn after(received: u64) -> Self {
        Self { received, ..Self::default() }
    }

    fn add_piece(&mut self, hash: u64, piece: Piece) {
        if self.hash != Some(hash) && piece.is_first() {
            self.hash = Some(hash);
            self.pieces = Assembly::default();
        }
        if self.hash == Some(hash)
            && self.assembled.is_none()
            && let Some(whole) = self.pieces.add(piece)
        {
            self.assembled = Some(whole).filter(|whole| xxh3_64(whole) == hash);
            self.pieces = Assembly::default();
        }
    }

    /// Records what has become of the next message.
    pub(super) fn record(&mut self, outcome: Result<(), Refusal>, turn: &Turn<'_, '_>) {
        match outcome {
            Ok(()) => *self = Self::after(self.received + 1),
            Err(Refusal::Full(full)) => {
                self.blocked_by = Some(full);
                self.needs_shelf = None;
            }
            Err(refusal) => {
                self.blocked_by = None;
                self.needs_shelf = (refusal == Refusal::NotYet).then_some(turn.shard.state.contents.set_aside.bytes);
            }
        }
    }
}

/// Stops the shard on all members, because going on would lose further messages in silence.
fn report_loss(ctx: &mut ApplyContext<'_>, proof: String) -> Refusal {
    ctx.fail(io::Error::other(format!(
        "this shard has lost a part of its history: {proof}. A handler was changed, or is not deterministic. Run the \
         build that has written its log, or restore a backup; see \
         docs/operate/SHARDS.md#a-shard-that-has-lost-messages"
    )));
    Refusal::Malformed
}

impl ShardCore {
    /// A courier reads only committed messages, so every true receipt follows them in this log.
    ///
    /// If a leader has had messages that this member lacks, the two have diverged, and only a state check can tell which one is right. So
    /// this member goes on, and skips the numbers that the receiver has used up.
    pub(super) fn acknowledge(
        &mut self,
        ctx: &mut ApplyContext<'_>,
        receipts: &[(u32, u64)],
        were_sent: bool,
    ) -> Result<(), Refusal> {
        let queues = &mut self.state.contents.queues;
        if let Some((to, received)) = receipts.iter().find(|(to, received)| *received > queues.sent_to(*to)) {
            let proof =
                format!("it has sent {} messages to shard {to}, which has received {received}", queues.sent_to(*to));
            if !were_sent {
                return Err(report_loss(ctx, proof));
            }
            crate::log::warn!(
                "a leader of this shard has delivered messages that this member's handlers have not sent: {proof}. A handler was \
                 changed, or is not deterministic; see docs/operate/SHARDS.md#a-shard-that-has-diverged"
            );
        }
        queues.acknowledge(receipts);
        Ok(())
    }

    /// Applies those messages that are next, until a handler meets a full queue.
    pub(super) fn receive(
        &mut self,
        ctx: &mut ApplyContext<'_>,
        delivery: Delivery,
        messages: &mut dyn Messages,
    ) -> Result<Receipt, Refusal> {
        self.mark_used()?;
        self.state.make_cut(delivery.cut, ctx);
        let from = delivery.from;
        let first = delivery.first;
        let mut inbox = std::mem::take(self.state.contents.inboxes.entry(from).or_default());
        // A courier skips only messages for which an earlier entry of this log has given a receipt.
        if first > inbox.received {
            let proof = format!("it has confirmed {first} messages of shard {from}, and knows of {}", inbox.received);
            return Err(report_loss(ctx, proof));
        }
        let cause = if delivery.breaks_deadlock { Cause::Cycle(delivery.passes_to) } else { Cause::Message };
        let mut turn = Turn::new(self, ctx, cause);
        let forks_of = |at: usize| delivery.forks.get(at).copied().unwrap_or(0);
        turn.forks = forks_of(0);
        match (delivery.content, inbox.assembled.clone()) {
            (DeliveryContent::Batch(batch), _) => {
                for (at, message) in split(&batch).enumerate() {
                    if first + at as u64 == inbox.received {
                        turn.forks = forks_of(at);
                        inbox.record(turn.deliver(message, |turn| messages.handle(at, message, turn)), &turn);
                    }
                }
            }
            _ if first != inbox.received => {}
            (DeliveryContent::Piece(piece), _) if turn.shard.state.follows(OldRule::UnhashedPieces) => {
                inbox.add_unhashed(piece, &mut turn, messages)
            }
            (DeliveryContent::HashedPiece(hash, piece), _) => inbox.add_piece(hash, piece),
            (DeliveryContent::Readable, Some(whole)) => {
                inbox.record(turn.deliver(&whole, |turn| turn.handle_encoded(&whole, messages)), &turn);
            }
            (DeliveryContent::Unreadable, Some(whole)) => inbox.record(turn.shard.set_aside_unreadable(&whole), &turn),
            // The courier looks at the inbox, and begins again.
            (DeliveryContent::Piece(_) | DeliveryContent::Readable | DeliveryContent::Unreadable, _) => {}
        }
        drop(turn);
        let receipt = Receipt { received: inbox.received, cut: self.state.cut };
        self.state.contents.inboxes.insert(from, inbox);
        Ok(receipt)
    }

    fn set_aside_unreadable(&mut self, message: &[u8]) -> Result<(), Refusal> {
        self.state.contents.set_aside.add(Shelf::Unreadable, message, self.state.layout)?;
        let Address { key, entity_type, kind } = Address::of(message);
        let count = self.state.contents.set_aside.count();
        if count.is_power_of_two() {
            let receiver = format!("{entity_type:.100} {key:.200}");
            let error = (self.types.check_message)(message).err();
            crate::log::error!(?receiver, kind = ?format!("{kind:.100}"), ?error, count,
                "a message that its receiver cannot read is set aside. List it with raftctl messages, and deliver it with a build that knows it");
        }
        Ok(())
    }

    pub(super) fn inbox_status(&self, from: u32, build: Option<HostBuild>) -> InboxStatus {
        let inbox = self.state.contents.inboxes.get(&from).cloned().unwrap_or_default();
        let needs_shelf = inbox.needs_shelf == Some(self.state.contents.set_aside.bytes);
        let next = if needs_shelf { None } else { inbox.assembled };
        let is_readable = |message: &[u8]| (self.types.check_message)(message).is_ok();
        InboxStatus {
            receipt: Receipt { received: inbox.received, cut: self.state.cut },
            is_readable: next.as_deref().map(is_readable),
            needs_shelf,
            skips_value: build.is_some() && next.is_some_and(|next| !skips_no_value(&|| is_readable(&next))),
            build,
        }
    }
}
