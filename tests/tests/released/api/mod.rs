//! A program that uses every public item of commit 440ca29, and in a folder for each later release what it added.
//! Programs that compiled with these commits must still compile.
//!
//! Each function uses one type, trait or function. It constructs and destructures what users could, matches without a
//! wildcard where users could, calls each method with the parameter and return types of that commit, and names the
//! implemented traits. None of these functions is ever called; `programs` runs some.
//!
//! If a line no longer compiles, neither does a user's program. Then correct the API, not this list: restore the old
//! name, deprecated if necessary, and use a different name for the new item. New items are added here only after they
//! are released.
#![allow(dead_code, deprecated, clippy::all, reason = "it is compiled, and that is all")]

use std::collections::BTreeMap;
use std::io;

use raft_actor::{ApplyContext, OnDisk, Records, Snapshot, StateMachine};
use raft_transport::sim::{Chance, Request, Workload};
use serde::{Deserialize, Serialize};

/// Requires that the type implements these traits.
macro_rules! implements {
    ($type:ty: $($traits:tt)+) => {{
        fn is<T: $($traits)+>() {}
        is::<$type>();
    }};
}

mod a7a3dc3d;
mod actor_1;
mod actor_2;
#[path = "0a4a1d99/mod.rs"]
mod added_in_0a4a1d99;
#[path = "5cf14c36/mod.rs"]
mod added_in_5cf14c36;
mod b9f0d041;
mod consensus_1;
mod consensus_2;
mod consensus_3;
mod d442502c;
mod envelope;
mod f00ddb2;
mod handle;
mod log_storage;
mod second_names;
mod sim_1;
mod sim_2;
mod sim_3;
mod transport;

/// Stands for a value of any type. It is never called.
fn any<T>() -> T {
    unreachable!("these functions are not called")
}

/// Takes a value of exactly this type.
fn take<T>(_: T) {}

fn future<T>(_: impl Future<Output = T> + Send) {}

fn local_future<T>(_: impl Future<Output = T>) {}

fn iterator<T>(_: impl Iterator<Item = T>) {}

/// A state machine that implements all required items.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Machine;

impl StateMachine for Machine {
    type Command = u64;
    type Response = u64;
    type Query = ();
    type Answer = u64;

    fn apply(&mut self, _: &mut ApplyContext<'_>, add: u64) -> u64 {
        add
    }

    fn query(&self, (): ()) -> u64 {
        0
    }
}

/// A state machine on disk, with its own format for snapshots.
struct MachineOnDisk(BTreeMap<Vec<u8>, Vec<u8>>);

impl StateMachine for MachineOnDisk {
    type Command = u64;
    type Response = u64;
    type Query = ();
    type Answer = u64;

    fn apply(&mut self, ctx: &mut ApplyContext<'_>, add: u64) -> u64 {
        ctx.fail(io::ErrorKind::StorageFull);
        ctx.index().get() + ctx.term().get() + add
    }

    fn query(&self, (): ()) -> u64 {
        0
    }

    fn on_disk(&mut self) -> Option<&mut dyn OnDisk> {
        Some(self)
    }

    fn durable_through(&self) -> Option<raft_actor::LogIndex> {
        None
    }
}

impl OnDisk for MachineOnDisk {
    fn commit(&mut self, records: &Records) -> io::Result<()> {
        iterator::<(&[u8], Option<&[u8]>)>(records.iter());
        Ok(())
    }

    fn records(&self) -> io::Result<Vec<(Vec<u8>, Vec<u8>)>> {
        Ok(self.0.clone().into_iter().collect())
    }

    fn sync(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Snapshot for MachineOnDisk {
    type Frozen = u64;

    fn freeze(&self) -> u64 {
        0
    }

    fn save(frozen: u64, out: &mut dyn io::Write) -> io::Result<()> {
        out.write_all(&frozen.to_le_bytes())
    }

    fn load(&mut self, input: &mut dyn io::Read) -> io::Result<()> {
        input.read_exact(&mut [0; 8])
    }
}

struct Clients;

impl Workload<Machine> for Clients {
    fn next(&mut self, _: usize, chance: &mut Chance) -> Request<u64, ()> {
        Request::Write(chance.number())
    }
}
