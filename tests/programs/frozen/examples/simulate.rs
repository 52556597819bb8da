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
                let mut jobs = self.waiting.iter().copied();
                let job = if BY_ORDER { jobs.min()? } else { jobs.next()? };
                self.waiting.remove(&job);
                Some(job)
            }
        }
    }

    fn query(&self, (): ()) -> usize {
        self.waiting.len()
    }
}

/// Chooses the next request of a simulated client.
fn next_request(_client: usize, random: &mut SimRng) -> Request<Command, ()> {
    match random.between(0..=5) {
        0 => Request::Read(()),
        1 | 2 => Request::Write(Command::Take),
        _ => Request::Write(Command::Add { job: random.between(0..=9_999) as u32 }),
    }
}

/// Simulates three servers and six clients for five seconds, with every kind of fault.
fn simulate<const BY_ORDER: bool>(seed: u64) -> Result<Report, Box<Failure>> {
    SimCluster::<Jobs<BY_ORDER>>::of(3)
        .faults(Faults::all())
        .fault_duration(Duration::from_secs(5))
        // A HashSet is saved in any order, so equal sets may have different bytes.
        .compare_states(false)
        .run(seed, next_request)
}

fn find_the_bug() {
    let failure = (0..100).find_map(|seed| simulate::<false>(seed).err()).expect("a bug that shows within seconds");
    println!("seed {} after {:?} of virtual time:\n  {}", failure.seed, failure.at, failure.violation);

    let last_events = &failure.trace[failure.trace.len().saturating_sub(5)..];
    println!("the last events before it:\n  {}", last_events.join("\n  "));
}

fn check_the_correction(seeds: u64) {
    let mut writes = 0;
    let mut faults = 0;
    for seed in 0..seeds {
        let report = simulate::<true>(seed).unwrap_or_else(|failure| panic!("{failure}"));
        writes += report.acked_writes;
        for (_kind, count) in report.tally.faults() {
            faults += count;
        }
    }
    println!("{seeds} seeds, {writes} writes answered, {faults} faults: nothing found");
}

fn main() {
    println!("Jobs are taken in the order of a HashSet:");
    find_the_bug();

    println!("\nThe smallest job is taken first:");
    let seeds = std::env::args().nth(1).map_or(20, |seeds| seeds.parse().expect("a number of seeds"));
    check_the_correction(seeds);
}
