//! Measures how long requests take in a simulated cluster whose members are far apart.

use std::time::Duration;

use raft_actor::Settings;
use raft_simulator::{Failure, Request, Sim, SimCluster, Violation};

use super::latency_model::{Deployment, Operation};
use crate::counter::Counter;

/// How long the cluster is left alone after an election (`CALM`) and between two requests (`PAUSE`), so that all
/// members know what is committed. `PAUSE` is no multiple of the heartbeat interval, so that requests arrive at varying
/// times between heartbeats.
const CALM: Duration = Duration::from_secs(3);
const PAUSE: Duration = Duration::from_millis(637);
/// Number of times that each request is measured. The median counts.
const SAMPLES: usize = 7;
/// Number of attempts to transfer the leadership to the wanted member.
const TRANSFERS_MAX: usize = 10;

/// Returns how long each [operation](Operation::ALL) takes at each member, in milliseconds. The members run the
/// production code, with the default settings and lease reads, in simulated time.
///
/// # Errors
/// If a check of the simulation fails.
pub fn simulate(deployment: &Deployment<'_>, seed: u64) -> Result<Vec<[f64; 4]>, Box<Failure>> {
    let members = &deployment.members;
    let cluster = SimCluster::<Counter>::of(members.len() as u64).settings(Settings::default()).lease_reads(10);
    let mut measured = Vec::new();
    cluster.run_script(seed, |sim| {
        place_leader(sim, deployment)?;
        for node in sim.ids() {
            let mut took = [0.0; 4];
            for (operation, ms) in Operation::ALL.into_iter().zip(&mut took) {
                let samples = (0..SAMPLES).map(|_| request_latency_ms(sim, node.get(), operation));
                let mut samples = samples.collect::<Result<Vec<f64>, Violation>>()?;
                samples.sort_by(f64::total_cmp);
                *ms = samples[SAMPLES / 2];
            }
            measured.push(took);
        }
        Ok(())
    })?;
    Ok(measured)
}

/// Sets the network delays between the members according to their locations, and transfers the leadership to the wanted
/// member.
fn place_leader(sim: &mut Sim<Counter>, deployment: &Deployment<'_>) -> Result<(), Violation> {
    let Deployment { trips, members, leader } = deployment;
    let nodes = sim.ids();
    for (one, at) in nodes.iter().zip(members) {
        for (other, other_at) in nodes.iter().zip(members).filter(|(other, _)| *other > one) {
            sim.set_distance(*one, *other, Duration::from_secs_f64(trips.between(*at, *other_at) / 2_000.0));
        }
    }
    sim.await_leader()?;
    sim.run_for(CALM)?;
    let wanted = nodes.iter().zip(members).find(|(_, at)| *at == leader).map(|(node, _)| *node);
    for _ in 0..TRANSFERS_MAX {
        if sim.leader() == wanted {
            break;
        }
        sim.transfer_leadership(nodes[0], wanted);
        sim.run_for(CALM)?;
    }
    sim.require(sim.leader() == wanted, "the leadership is transferred")
}

/// Sends a request to a member. Returns how long it takes in milliseconds.
fn request_latency_ms(sim: &mut Sim<Counter>, node: u64, operation: Operation) -> Result<f64, Violation> {
    sim.run_for(PAUSE)?;
    let begun = sim.now();
    let request = match operation {
        Operation::Write => Request::Write(1),
        Operation::Read => Request::Read(()),
        Operation::LeaseRead => Request::ReadLease(()),
        Operation::StaleRead => Request::ReadLocal(()),
    };
    let ticket = sim.send(node, request);
    sim.expect("the member runs and answers", |sim| ticket.is_some_and(|ticket| sim.is_done(ticket)))?;
    Ok((sim.now() - begun).as_secs_f64() * 1_000.0)
}
