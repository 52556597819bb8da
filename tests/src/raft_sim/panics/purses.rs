//! The user's program in two builds: a purse that pays, sets a timer for each payment, sends receipts, and as an entity credits another purse.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use actix::Message;
use futures_util::FutureExt;
use futures_util::future::{LocalBoxFuture, Ready, ready};
use raft_actor::{HostBuilder, StartError, WriteError};
use raft_actor_entities::prelude::*;
use raft_actor_entities::{EntityAdmin, EntityHost, Job};
use serde::{Deserialize, Serialize};

use crate::raft_sim::mistakes::workers;

const SHARDS: u32 = 2;

pub(super) fn panics_in_call(id: u64) -> bool {
    id.is_multiple_of(7)
}

pub(super) fn has_receipt(id: u64) -> bool {
    id.is_multiple_of(5)
}

/// The payments whose receipts a worker has got.
#[derive(Clone, Default)]
pub(super) struct Mailbox(Arc<Mutex<BTreeSet<u64>>>);

impl Mailbox {
    fn receive(&self, id: u64) -> Ready<Result<(), Retry>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).insert(id);
        ready(Ok(()))
    }

    pub(super) fn has(&self, id: u64) -> bool {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).contains(&id)
    }
}

/// Panics without a line on standard error.
fn panic_if(is_wrong: bool) {
    if is_wrong {
        std::panic::resume_unwind(Box::new("a planted panic"));
    }
}

/// The ids that each handler has seen.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct Ledger {
    pub(super) paid: Vec<u64>,
    pub(super) fired: Vec<u64>,
    pub(super) credited: Vec<u64>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Outcome {
    Paid,
    Panicked,
    /// Another error says that nothing was applied.
    Refused,
    Unknown,
}

impl Outcome {
    fn of_error(has_panicked: bool, maybe_applied: bool) -> Self {
        match (has_panicked, maybe_applied) {
            (_, true) => Self::Unknown,
            (true, false) => Self::Panicked,
            (false, false) => Self::Refused,
        }
    }
}

#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "()")]
pub(super) struct Pay {
    id: u64,
    payee: Option<String>,
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Message, Serialize, Deserialize)]
#[rtype(result = "()")]
pub(super) struct Due(u64);

#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "()")]
pub(super) struct Credit(u64);

#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "Ledger")]
pub(super) struct Show;

pub(super) trait Client {
    fn pay(&self, id: u64, has_key: bool) -> LocalBoxFuture<'_, Outcome>;
    fn ledger(&self, is_local: bool) -> LocalBoxFuture<'_, Option<Ledger>>;
    /// Runs a worker, and says why it has ended before its host.
    fn deliver_receipts(&self, mailbox: Mailbox) -> LocalBoxFuture<'static, Option<String>>;
}

macro_rules! build {
    ($purse:ident, $purses:ident, $receipt:ident, $has_bugs:literal) => {
        /// An entity starts this job, and a plain group uses its outbox.
        #[derive(Message, Serialize, Deserialize)]
        #[rtype(result = "()")]
        pub(super) struct $receipt(u64);

        #[derive(Clone, Default, Serialize, Deserialize)]
        pub(super) struct $purse {
            ledger: Ledger,
            later: Timers<Due>,
            receipts: Outbox<u64>,
        }

        impl Update<Pay> for $purse {
            fn update(&mut self, Pay { id, payee }: Pay, ctx: &mut ApplyContext<'_>) {
                self.ledger.paid.push(id);
                self.later.set(Due(id), Duration::from_millis(200), ctx);
                if has_receipt(id) && payee.is_some() {
                    ctx.start($receipt(id));
                } else if has_receipt(id) {
                    self.receipts.push(id, ctx).expect("a run has few payments");
                }
                payee.into_iter().for_each(|payee| ctx.send::<Self>(payee, Credit(id)));
                panic_if($has_bugs && panics_in_call(id));
            }
        }

        impl Update<Due> for $purse {
            fn update(&mut self, Due(id): Due, _: &mut ApplyContext<'_>) {
                self.ledger.fired.push(id);
                panic_if($has_bugs && id.is_multiple_of(31));
            }
        }

        impl Update<Credit> for $purse {
            fn update(&mut self, Credit(id): Credit, _: &mut ApplyContext<'_>) {
                self.ledger.credited.push(id);
                panic_if($has_bugs && id.is_multiple_of(23));
            }
        }

        impl Answer<Show> for $purse {
            fn answer(&self, _: Show, _: &QueryContext) -> Ledger {
                self.ledger.clone()
            }
        }

        replicated_actor!($purse { commands { pay: Pay, credit: Credit } queries { show: Show } timers { later } outboxes { receipts: u64 } });
        entities!(pub(super) $purses { purse: $purse } jobs { receipt: $receipt });

        impl Client for RaftHandle<$purse> {
            fn pay(&self, id: u64, has_key: bool) -> LocalBoxFuture<'_, Outcome> {
                Box::pin(async move {
                    let paid = self.once(has_key.then(|| id.to_string())).call(Pay { id, payee: None }).await;
                    let failed = |error: WriteError| Outcome::of_error(matches!(error, WriteError::Panicked { .. }), error.maybe_applied());
                    paid.map_or_else(failed, |()| Outcome::Paid)
                })
            }

            fn ledger(&self, is_local: bool) -> LocalBoxFuture<'_, Option<Ledger>> {
                Box::pin(async move { if is_local { self.ask_local(Show).await } else { self.ask(Show).await }.ok() })
            }

            fn deliver_receipts(&self, mailbox: Mailbox) -> LocalBoxFuture<'static, Option<String>> {
                let work = move |receipt: Delivery<u64>| mailbox.receive(receipt.message);
                Box::pin(self.deliver_to(workers::options(), work).map(workers::early_end))
            }
        }

        impl Client for Entities<$purses> {
            fn pay(&self, id: u64, has_key: bool) -> LocalBoxFuture<'_, Outcome> {
                Box::pin(async move {
                    let payer = self.entity::<$purse>("payer").once(has_key.then(|| id.to_string()));
                    let failed = |error: EntityError| Outcome::of_error(matches!(error, EntityError::Panicked { .. }), error.maybe_applied());
                    payer.call(Pay { id, payee: Some("payee".to_owned()) }).await.map_or_else(failed, |()| Outcome::Paid)
                })
            }

            fn ledger(&self, _: bool) -> LocalBoxFuture<'_, Option<Ledger>> {
                Box::pin(async move {
                    let credited = self.entity::<$purse>("payee").ask(Show).await.ok()?.credited;
                    Some(Ledger { credited, ..self.entity::<$purse>("payer").ask(Show).await.ok()? })
                })
            }

            fn deliver_receipts(&self, mailbox: Mailbox) -> LocalBoxFuture<'static, Option<String>> {
                let work = move |job: Job<$receipt>| mailbox.receive(job.message.0);
                Box::pin(self.work(workers::options(), work).map(workers::early_end))
            }
        }

        impl $purse {
            async fn start(builder: HostBuilder, has_entities: bool) -> Result<Process, StartError> {
                if !has_entities {
                    let (host, raft) = builder.start_host_with(Self::default()).await?;
                    return Ok(Process { host, client: Box::new(raft), admin: None });
                }
                let host = EntityHost::<$purses>::start(builder, EntityOptions::new(SHARDS)).await?;
                let admin = host.admin().clone();
                Ok(Process { host: admin.host().clone(), client: Box::new(host.entities().clone()), admin: Some(admin) })
            }
        }
    };
}

build!(OldPurse, OldPurses, OldReceipt, true);
build!(NewPurse, NewPurses, NewReceipt, false);

pub(super) struct Process {
    pub(super) host: RaftHost,
    pub(super) client: Box<dyn Client>,
    pub(super) admin: Option<EntityAdmin>,
}

pub(super) async fn start(builder: HostBuilder, is_corrected: bool, has_entities: bool) -> Result<Process, StartError> {
    if is_corrected {
        NewPurse::start(builder, has_entities).await
    } else {
        OldPurse::start(builder, has_entities).await
    }
}

impl Process {
    /// Most such requests are refused, because only few pairs of hosts fit.
    pub(super) async fn move_shard(&self, number: u32, from: NodeId, to: NodeId) {
        if let Some(admin) = &self.admin {
            drop(admin.with_timeout(Duration::from_secs(2)).move_shard(number % SHARDS, from, to).await);
        }
    }

    /// Returns whether each group of this host has one state on all its members.
    pub(super) async fn agrees(&self) -> bool {
        for member in self.host.admins() {
            if !member.check_state().await.is_ok_and(|check| check.agree) {
                return false;
            }
        }
        true
    }
}
