//! Storms, unreadable messages, an operator who sets messages aside, and the progress of healthy shards amid all faults.

use std::time::Duration;

use raft_actor_entities::MessageFilter;
use raft_actor_entities::prelude::*;
use raft_actor_entities::sim::{CheckResult, SimCaller};

use super::clients::Clients;
use super::history::require;
use super::post::{Build, GetJournal, Mischief, NextBell, OFFICES, key_of};

/// What a run has besides letters and tickets.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Trouble {
    None,
    /// The shards begin under the rules of version 0.1.2, which keep fewer promises.
    OldRules,
    Operator,
    Storm,
}

/// Maximum number of messages that handlers add to a full queue: two each, for ten overfills of each type.
const OVERFILL_MAX: u64 = 60;

impl Clients {
    /// A request that fails may or may not have had its effect. The audit holds in both cases.
    pub(super) async fn make_trouble<B: Build>(&self, caller: &SimCaller<B>, office: u64) -> CheckResult {
        let admin = caller.admin().with_timeout(Duration::from_secs(1));
        let letters = MessageFilter::default().kind("letter");
        let entity = caller.entity::<B::Office>(key_of(office));
        let other = caller.between(0..=OFFICES - 1);
        match (self.trouble, caller.between(0..=3)) {
            (Trouble::Operator, 0) => drop(entity.call(Mischief::Smudge(other)).await),
            (Trouble::Operator, 1) => drop(admin.set_aside(letters).await),
            (Trouble::Operator, 2) => {
                let released = admin.deliver_set_aside(MessageFilter::default()).await;
                self.history().seen_rarely.entity_message_set_aside += released.unwrap_or(0);
            }
            (Trouble::Storm, 0) => drop(entity.call(Mischief::Echo(office)).await),
            (Trouble::None, _) if self.queue_bytes_max > 1 << 20 => {
                return self.check_progress(caller, office, other).await.unwrap_or(Ok(()));
            }
            _ => {}
        }
        Ok(())
    }

    /// Checks the number of waiting messages, each of which counts with at least 64 bytes.
    pub(super) fn check_ceiling(&self, waiting: u64) -> CheckResult {
        let allowance = match self.trouble {
            Trouble::OldRules if self.hops_max > 1 => return Ok(()),
            Trouble::None | Trouble::OldRules if self.hops_max == 1 => 1,
            // A cycle may move the messages of all its queues into one shard.
            Trouble::None | Trouble::OldRules | Trouble::Operator | Trouble::Storm => 4 * u64::from(self.shards),
        };
        let ceiling = u64::from(self.shards) * (allowance * self.queue_bytes_max / 64 + 2) + OVERFILL_MAX;
        Ok(require(
            waiting <= ceiling,
            "queues_are_bounded",
            format_args!("{waiting} messages wait in a shard, of at most {ceiling}"),
        )?)
    }

    /// Returns `None` if a fault or a backlog would excuse a delay.
    async fn check_progress<B: Build>(&self, caller: &SimCaller<B>, from: u64, to: u64) -> Option<CheckResult> {
        let [sender, receiver] = [from, to].map(|office| caller.entity::<B::Office>(key_of(office)));
        let sent = sender.ask(GetJournal).await.ok()?.sent.get(&to).copied();
        let shard = caller.admin().with_timeout(Duration::from_secs(1)).activity(self.shard(from)).await.ok()?;
        (shard.leader == caller.admin().host().node() && shard.waiting_messages <= 4).then_some(())?;
        let rung = sender.call(Mischief::Ring(if from == to { 600 } else { 1 })).await.ok()?;
        caller.stay_healthy(self.shard(from), self.shard(to)).await.then_some(())?;
        let bell = sender.ask(NextBell).await.ok()?;
        let received = receiver.ask(GetJournal).await.ok()?.received.get(&from).copied();
        self.history().seen_rarely.entity_progress_checked += 1;
        let timers =
            require(bell.is_none_or(|bell| bell > rung), "healthy_timers_fire", format_args!("office {from} is late"));
        let letters = require(
            received >= sent,
            "healthy_messages_arrive",
            format_args!("{from} had sent {sent:?} letters, and {to} has {received:?}"),
        );
        Some(timers.and(letters).map_err(Into::into))
    }

    /// Does what the manual tells an operator to do.
    pub(super) async fn end_trouble<B: Build>(&self, caller: &SimCaller<B>) -> CheckResult {
        let admin = caller.admin();
        let echoes = MessageFilter::default().kind("mischief");
        if self.trouble == Trouble::Storm {
            for shard in 0..self.shards {
                self.check_ceiling(admin.activity(shard).await?.waiting_messages)?;
            }
            admin.set_aside(echoes.clone()).await?;
            admin.wait_until_delivered().await?;
            let dropped = admin.drop_set_aside(echoes).await?;
            self.history().seen_rarely.entity_message_set_aside += dropped;
        }
        Ok(admin.deliver_set_aside(MessageFilter::default()).await.map(drop)?)
    }
}
