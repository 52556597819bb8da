//! Ledgers that record each message at both ends, so that the report of a salvage can be compared with what was really lost.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};

use actix::Message;
use raft_actor_entities::prelude::*;
use raft_actor_entities::shard_of;
use raft_actor_entities::sim::{CheckResult, EntityWorkload, SimCaller};
use serde::{Deserialize, Serialize};

use super::clients::PATIENCE;
use super::history::require;

const LEDGERS: u64 = 12;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct Payment {
    id: u64,
    from: u64,
    to: u64,
}

#[derive(Clone, Default, Serialize, Deserialize)]
pub(super) struct Ledger {
    sent: Vec<Payment>,
    received: Vec<Payment>,
}

#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "()")]
pub(super) enum Book {
    Sent(Payment),
    Received(Payment),
}

impl Update<Book> for Ledger {
    fn update(&mut self, entry: Book, ctx: &mut ApplyContext<'_>) {
        match entry {
            Book::Sent(payment) => {
                ctx.send::<Self>(payment.to.to_string(), Book::Received(payment));
                self.sent.push(payment);
            }
            Book::Received(payment) => self.received.push(payment),
        }
    }
}

#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "Ledger")]
pub(super) struct Read;

impl Answer<Read> for Ledger {
    fn answer(&self, _: Read, _: &QueryContext) -> Self {
        self.clone()
    }
}

replicated_actor!(Ledger { commands { book: Book } queries { read: Read } });
entities!(pub(super) Ledgers { ledger: Ledger });

#[derive(Clone, Default)]
pub(super) struct Payments {
    shards: u32,
    ids: Arc<AtomicU64>,
    /// Each payment that was answered, and when.
    answered: Arc<Mutex<Vec<(Payment, std::time::Duration)>>>,
}

impl Payments {
    pub(super) fn in_shards(shards: u32) -> Self {
        Self { shards, ..Self::default() }
    }

    fn shard(&self, ledger: u64) -> u32 {
        shard_of(&ledger.to_string(), self.shards)
    }

    async fn pay(&self, caller: &SimCaller<Ledgers>, from: u64, to: u64) -> Result<Payment, EntityError> {
        let payment = Payment { id: self.ids.fetch_add(1, Ordering::Relaxed), from, to };
        caller.entity::<Ledger>(from.to_string()).call(Book::Sent(payment)).await.map(|()| payment)
    }
}

impl EntityWorkload<Ledgers> for Payments {
    async fn request(&self, caller: &SimCaller<Ledgers>) -> CheckResult {
        if let Ok(payment) = self.pay(caller, caller.between(0..=LEDGERS - 1), caller.between(0..=LEDGERS - 1)).await {
            self.answered.lock().expect("no panic").push((payment, caller.now()));
        }
        Ok(())
    }

    /// New messages have to pass each queue whose numbers were corrected.
    async fn settle(&self, caller: &SimCaller<Ledgers>) -> CheckResult {
        for doubt in caller.salvage().unwrap_or_default().doubts {
            let ledger_in =
                |shard| (0..LEDGERS).find(|ledger| self.shard(*ledger) == shard).ok_or("no ledger has sent this");
            self.pay(caller, ledger_in(doubt.from)?, ledger_in(doubt.to)?).await?;
        }
        Ok(())
    }

    async fn check(&self, caller: &SimCaller<Ledgers>) -> CheckResult {
        let mut sent = BTreeSet::new();
        let mut received = BTreeSet::new();
        let report = caller.salvage().unwrap_or_default();
        for ledger in 0..LEDGERS {
            let ledger = caller.with_timeout(PATIENCE).entity::<Ledger>(ledger.to_string()).ask(Read).await?;
            sent.extend(ledger.sent);
            for payment in ledger.received {
                require(
                    received.insert(payment),
                    "salvage_repeats_no_message",
                    format_args!("{payment:?} has arrived twice"),
                )?;
            }
        }
        let mut doubts = BTreeMap::<_, (u64, u64)>::new();
        for payment in sent.symmetric_difference(&received) {
            let (lost, unsent) = doubts.entry((self.shard(payment.from), self.shard(payment.to))).or_default();
            *(if sent.contains(payment) { lost } else { unsent }) += 1;
        }
        let is_exact = report.doubts.iter().all(|doubt| {
            let (lost, unsent) = doubts.get(&(doubt.from, doubt.to)).copied().unwrap_or_default();
            (0..=doubt.unconfirmed).any(|replaced| (lost, unsent) == (doubt.lost + replaced, doubt.unsent + replaced))
        }) && doubts
            .keys()
            .all(|pair| report.doubts.iter().any(|doubt| (doubt.from, doubt.to) == *pair));
        require(
            is_exact,
            "salvage_reports_the_loss",
            format_args!("the ledgers differ by {doubts:?}, but the report is {report:?}"),
        )?;
        for (payment, at) in self.answered.lock().expect("no panic").iter() {
            let is_excused = caller.restored_from().is_some_and(|began| *at >= began)
                || [&report.shards_lost, &report.shards_possibly_old]
                    .iter()
                    .any(|shards| shards.contains(&self.shard(payment.from)));
            require(
                sent.contains(payment) || is_excused,
                "salvage_reports_the_loss",
                format_args!("{payment:?} is lost, but the report is {report:?}"),
            )?;
        }
        Ok(())
    }
}
