//! Finds a bug in a state machine. It runs whole clusters in a simulation, one seed after another.
//!
//! Run it with: cargo run -p raft-demos --bin simulate -F sim --release [SEEDS]

use std::collections::HashSet;
use std::time::Duration;

use raft_actor::prelude::*;
use raft_simulator::{Failure, Faults, Report, Request, SimCluster, SimRng};
use serde::{Deserialize, Serialize};

/// The state machine: a set of waiting jobs. The command `Take` removes one of them. With `BY_ORDER`, every server
/// removes the smallest job. Without it, each server may remove another job, which is the bug.
#[derive(Clone, Default, Serialize, Deserialize)]
struct Jobs<const BY_ORDER: bool> {
    waiting: HashSet<u32>,
}

#[derive(Serialize, Deserialize)]
enum Command {
    Add { job: u32 },
    Take,
}

impl<const BY_ORDER: bool> StateMachine for Jobs<BY_ORDER> {
    type Command = Command;
    type Response = Option<u32>; // the job that was taken
    type Query = ();
    type Answer = usize; // the number of waiting jobs

    fn apply(&mut self, _: &mut ApplyContext<'_>, command: Command) -> Option<u32> {
        match command {
            Command::Add { job } => {
                self.waiting.insert(job);
                None
            }
            Command::Take => {
                // Each HashSet has its own order, so its first job differs from server to server.
                let jobs = self.waiting.iter().copied();
                let taken = if BY_ORDER { jobs.min() } else { jobs.into_iter().next() };
                self.waiting.remove(&taken?);
                taken
            }
        }
    }

    fn query(&self, (): ()) -> usize {
        self.waiting.len()
    }
}

/// Simulates three servers and six clients for five seconds, with every kind of fault.
fn simulate<const BY_ORDER: bool>(seed: u64) -> Result<Report, Box<Failure>> {
    let ask = |_client: usize, chance: &mut SimRng| match chance.between(0..=5) {
        0 => Request::Read(()),
        1 | 2 => Request::Write(Command::Take),
        _ => Request::Write(Command::Add { job: chance.between(0..=9_999) as u32 }),
    };
    let cluster = SimCluster::<Jobs<BY_ORDER>>::of(3).faults(Faults::all()).fault_duration(Duration::from_secs(5));
    // Do not compare the servers' saved states: a HashSet is saved in any order, so equal sets may have different
    // bytes.
    cluster.compare_states(false).run(seed, ask)
}

fn main() {
    println!("Jobs are taken in the order of a HashSet:");
    let failure = (0..100).find_map(|seed| simulate::<false>(seed).err()).expect("a bug that shows within seconds");
    println!("seed {} after {:?} of virtual time:\n  {}", failure.seed, failure.at, failure.violation);
    println!("the last events before it:\n  {}", failure.trace[failure.trace.len().saturating_sub(5)..].join("\n  "));

    println!("\nThe smallest job is taken first:");
    let seeds = std::env::args().nth(1).map_or(20, |seeds| seeds.parse().expect("a number of seeds"));
    let runs: Vec<Report> =
        (0..seeds).map(|seed| simulate::<true>(seed).unwrap_or_else(|failure| panic!("{failure}"))).collect();
    let writes: u64 = runs.iter().map(|run| run.acked_writes).sum();
    let faults: u64 = runs.iter().flat_map(|run| run.tally.faults()).map(|(_, count)| count).sum();
    println!("{seeds} seeds, {writes} writes answered, {faults} faults: nothing found");
}
