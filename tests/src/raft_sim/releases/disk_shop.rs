//! The shop as a state on disk. It keeps its sales and the records of its timers in the [register](DiskRegister).

use std::io::{self, Read, Write};
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::LocalBoxFuture;
use raft_actor::extension::Hooks;
use raft_actor::internal::disk::Disk;
use raft_actor::prelude::*;
use raft_actor::{Digest, HostBuilder, OnDisk, Snapshot, StartError};
use serde::{Deserialize, Serialize};

use super::call_error::CallError;
use super::handler_runs::{CloneMark, Run, Work};
use super::ledger::{Ledger, Order, Sale};
use super::process::{Client, Process};
use super::shops::Build;
use crate::register::{self, DiskRegister, Get};

/// A stored value is the id of an order times this, plus its fee.
const FEE_END: u64 = 100;

#[derive(Serialize, Deserialize)]
enum Command {
    Buy(u64),
    /// Records the timer of the sale at this position.
    Expire(usize),
}

struct DiskShop {
    build: Build,
    register: DiskRegister,
}

fn key_of(work: Work, position: usize) -> u64 {
    2 * position as u64 + u64::from(work == Work::Timer)
}

impl DiskShop {
    fn records(&self, work: Work) -> Vec<Sale> {
        let read = |position| {
            let value = self.register.query(Get(key_of(work, position)))?;
            Some(Sale { id: value / FEE_END, fee: value % FEE_END, position, ticket: None })
        };
        (0..).map_while(read).collect()
    }

    fn record(&mut self, work: Work, id: u64, position: usize, ctx: &mut ApplyContext<'_>) -> Sale {
        let fee = self.build.fee();
        Run { work, id, fee }.report(&CloneMark::default(), ctx);
        let put =
            register::Command::Put { key: key_of(work, position), value: id * FEE_END + fee, filler: String::new() };
        self.register.apply(ctx, put);
        Sale { id, fee, position, ticket: None }
    }
}

impl StateMachine for DiskShop {
    type Command = Command;
    type Response = Option<Sale>;
    type Query = ();
    type Answer = Ledger;

    const HOOKS: Hooks<Self> = {
        let mut hooks = Hooks::<Self>::DEFAULT;
        hooks.needs_revision = || true;
        hooks
    };

    fn apply(&mut self, ctx: &mut ApplyContext<'_>, command: Command) -> Option<Sale> {
        let sales = self.records(Work::Call);
        match command {
            Command::Buy(id) => Some(self.record(Work::Call, id, sales.len(), ctx)),
            Command::Expire(position) if position == self.records(Work::Timer).len() => {
                Some(self.record(Work::Timer, sales[position].id, position, ctx))
            }
            // The register has to learn the index of each command.
            Command::Expire(_) => {
                self.register.apply(ctx, register::Command::Delete { key: u64::MAX });
                None
            }
        }
    }

    fn query(&self, (): ()) -> Ledger {
        Ledger::of_sales(self.records(Work::Call), self.records(Work::Timer))
    }

    fn alarm(&self, _: &QueryContext) -> Option<(Duration, Command)> {
        let position = self.records(Work::Timer).len();
        self.register.query(Get(key_of(Work::Call, position)))?;
        // Each timer has a deadline of its own, which has passed.
        Some((Duration::from_micros(position as u64), Command::Expire(position)))
    }

    fn digest(&self) -> Option<Digest> {
        Some(Digest::of(self.register.freeze().0))
    }

    fn durable_through(&self) -> Option<LogIndex> {
        self.register.durable_through()
    }

    fn on_disk(&mut self) -> Option<&mut dyn OnDisk> {
        self.register.on_disk()
    }
}

impl Snapshot for DiskShop {
    type Frozen = <DiskRegister as Snapshot>::Frozen;

    fn freeze(&self) -> Self::Frozen {
        self.register.freeze()
    }

    fn save(frozen: Self::Frozen, out: &mut dyn Write) -> io::Result<()> {
        DiskRegister::save(frozen, out)
    }

    /// The build with the moved field fails after it has emptied the register, so a commit after that would lose all sales.
    fn load(&mut self, input: &mut dyn Read) -> io::Result<()> {
        if self.build != Build::Moved {
            return self.register.load(input);
        }
        let mut emptied = Vec::new();
        let mut frozen = Self::Frozen::default();
        Snapshot::load(&mut frozen, input)?;
        DiskRegister::save((Default::default(), frozen.1), &mut emptied)?;
        self.register.load(&mut emptied.as_slice())?;
        Err(io::Error::new(io::ErrorKind::InvalidData, "there is no table `sales`"))
    }
}

impl Client for RaftHandle<DiskShop> {
    fn order(&self, order: Order) -> LocalBoxFuture<'_, Result<Sale, CallError>> {
        let key = order.has_key.then(|| order.id.to_string());
        Box::pin(
            async move { Ok(self.once(key).apply_once(Command::Buy(order.id)).await?.expect("an order has a sale")) },
        )
    }

    fn ledger(&self) -> LocalBoxFuture<'_, Option<Ledger>> {
        Box::pin(self.read(()).map(Result::ok))
    }
}

pub(super) async fn start(builder: HostBuilder, build: Build, disk: Arc<dyn Disk>) -> Result<Process, StartError> {
    let shop = DiskShop { build, register: DiskRegister::open(Arc::clone(&disk)) };
    let (host, raft) = builder.disk(disk).start_and_show_host(shop).await?;
    Ok(Process::of_groups(build, host, raft.admin(), vec![Box::new(raft)]))
}
