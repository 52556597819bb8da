//! Two further runs for every fourth seed of `--actors`, and the only ones of `--actors --dates`, with a program that uses the date and random numbers.
//!
//! The first has the faults, restores and recoveries of the seed. The simulator's own checks compare the dates and seeds of all members,
//! and replay the log with them. The second is a [script](wrong_clocks) with a supervised program and an operator.

mod lottery;
mod wrong_clocks;

use std::time::Duration;

use raft_actor::messages::{HandlesCommand, HandlesQuery};
use raft_simulator::{Failure, FaultKind, Report, Request, SimCluster, SimRng};

use super::RunConfig;
use lottery::{Forget, Last, Lottery, Sell};

/// Two voters lose their majority with one disk that is wiped or damaged, because its member has no vote until a leader has repaired it.
/// Only an operator's recovery would end that, so such a run leaves those faults out.
fn without_lost_majority(run: RunConfig) -> RunConfig {
    if run.nodes != 2 {
        return run;
    }
    let (losses, others): (Vec<_>, Vec<_>) =
        run.planned().into_iter().partition(|fault| matches!(fault.kind, FaultKind::WipedDisk | FaultKind::BitFlip));
    if losses.is_empty() {
        return run;
    }
    RunConfig { only_faults: Some(others.iter().map(|fault| fault.number).collect()), ..run }
}

/// Runs the clusters of this seed. If `traced`, every event goes to standard output.
///
/// # Errors
/// If a check fails.
pub fn run(run: &RunConfig, traced: bool) -> Result<Report, Box<Failure>> {
    let run = RunConfig { nodes: run.nodes.min(5), lasting: run.lasting.min(Duration::from_secs(10)), ..run.clone() };
    let run = without_lost_majority(run);
    let cluster =
        run.configure(SimCluster::<Lottery<true>>::of(run.nodes)).clients(2).snapshot_message_bytes_max(4_000);
    if traced { cluster.traced() } else { cluster }.run(run.seed, |_: usize, chance: &mut SimRng| {
        match chance.between(0..=99) {
            0..=3 => Request::Write(Lottery::<true>::wrap_command(Forget)),
            4..=69 => Request::Write(Lottery::<true>::wrap_command(Sell { has_blanks: false })),
            _ => Request::Read(Lottery::<true>::wrap_query(Last(3))),
        }
    })?;
    wrong_clocks::run(&run, traced)
}
