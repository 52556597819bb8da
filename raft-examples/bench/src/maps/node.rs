//! The nodes of `raft-bench maps`, which are further processes of `raft-bench`.

use std::collections::BTreeMap;
use std::ops::Range;
use std::process::ExitCode;

use raft_actor::collections::StateMap;
use raft_actor::{ApplyContext, StateMachine};
use raft_actor_server::Server;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

/// Tells these nodes from the other nodes that `raft-bench` runs.
const OPTION: &str = "--measures-map=";

#[derive(Debug, Clone, Copy)]
pub(super) enum MapKind {
    StateMap,
    BTreeMap,
}

impl MapKind {
    /// Returns the option of a node with this map.
    pub(super) fn option(self) -> String {
        format!("{OPTION}{self:?}")
    }
}

#[derive(clap::Args)]
struct Options {
    /// The type of the map.
    #[arg(long)]
    measures_map: String,
}

/// Seats, and their guests. The clients of both maps are the same.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(super) struct Seats<M = StateMap<u32, String>>(M);

#[derive(Serialize, Deserialize)]
pub(super) struct Book {
    pub(super) seats: Range<u32>,
    /// Whether the handler panics after its change.
    pub(super) panics: bool,
}

impl<M> StateMachine for Seats<M>
where
    M: Extend<(u32, String)> + Clone + Serialize + DeserializeOwned + Send + 'static,
{
    type Command = Book;
    type Response = ();
    type Query = ();
    type Answer = ();

    fn apply(&mut self, _: &mut ApplyContext<'_>, Book { seats, panics }: Book) {
        self.0.extend(seats.map(|seat| (seat, format!("guest {seat}"))));
        assert!(!panics, "the benchmark has asked for this panic");
    }

    fn query(&self, (): ()) {}
}

fn has_option(prefix: &str) -> bool {
    std::env::args_os().any(|argument| argument.to_string_lossy().starts_with(prefix))
}

/// Returns whether `raft-bench maps` has started this process as one of its nodes.
pub fn is_node() -> bool {
    has_option(OPTION)
}

/// Runs a node of `raft-bench maps`, with the arguments of this process.
pub fn run_node() -> ExitCode {
    if has_option(&MapKind::BTreeMap.option()) { serve::<Seats<BTreeMap<u32, String>>>() } else { serve::<Seats>() }
}

fn serve<S: StateMachine + Default>() -> ExitCode {
    Server::<S, Options>::with_options("seats", |_| Ok(S::default())).supervised().main()
}
