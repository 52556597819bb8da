//! The runs of `--entities`. The simulator checks Raft and the placement of the shards, and this module calls, messages, backups and
//! salvages.

mod clients;
mod history;
mod ledgers;
mod odd_values;
mod orders;
mod outside;
mod post;
mod tickets;
mod trouble;

use std::sync::Arc;
use std::time::Duration;

use raft_actor_entities::EntityOptions;
use raft_actor_entities::sim::SimEntityCluster;
use raft_simulator::{Failure, FaultKind, Faults, Report, SimRng};

use super::RunConfig;
use clients::Clients;
use ledgers::{Ledgers, Payments};
use orders::{OldOrders, Orders};
use outside::Customers;
use post::{OldPost, Post};
use trouble::Trouble;

/// Runs the cluster of this seed. If `traced`, every event goes to standard output.
///
/// # Errors
/// If a check fails.
pub fn run(run: &RunConfig, traced: bool) -> Result<Report, Box<Failure>> {
    let mut chance = SimRng::new(run.seed ^ u64::from_be_bytes(*b"shards  "));
    let shards = *chance.pick(&[1, 2, 3, 3, 4, 4, 6]);
    let queue_bytes_max = *chance.pick(&[100, 400, 1_000, 3_000, 4 << 20, 4 << 20]);
    let options = EntityOptions::new(shards)
        .replicas(*chance.pick(&[3, 3, 3, 3, 3, 3, 3, 5]))
        .queue_bytes_max(queue_bytes_max)
        .moves_max(*chance.pick(&[1, 2]))
        .rebuild_after(Duration::from_secs(3));
    let other_sizes: Vec<u64> = (1..=6).filter(|hosts| *hosts != run.nodes).collect();
    let cluster = SimEntityCluster::<Post>::of(run.nodes, options)
        .zones(*chance.pick(&[0, 0, 0, 2, 3]))
        .restore_onto(*chance.pick(&other_sizes))
        .clients(run.clients)
        .faults(run.faults.clone())
        .fault_duration(run.lasting)
        .work_takes_no_time(run.no_time);
    let cluster = run.only_faults.clone().into_iter().fold(cluster, SimEntityCluster::only_faults);
    let cluster = if traced { cluster.traced() } else { cluster };

    let only_moves = run.faults.kinds().all(|kind| kind == FaultKind::MembershipChange);
    let trouble = match chance.between(0..=5) {
        0 => Trouble::OldRules,
        1 => Trouble::Operator,
        2 | 3 if queue_bytes_max <= 1_000 => Trouble::Storm,
        _ => Trouble::None,
    };
    let clients = Clients {
        shards,
        queue_bytes_max,
        hops_max: *chance.pick(&[1, 3]),
        only_moves,
        trouble,
        history: Arc::default(),
    };
    let mut report = if trouble == Trouble::OldRules || only_moves {
        cluster.run(run.seed, clients.clone())
    } else {
        cluster.run_upgrade::<OldPost>(run.seed, clients.clone(), clients.clone())
    }?;
    clients.history().add_counts(&mut report);
    // The numbers of `only_faults` are those of the first cluster.
    if run.only_faults.is_none() {
        let customers = Customers::default();
        let mut others =
            vec![run_incident(run, &mut chance, traced)?, run_outside(run, &mut chance, &customers, traced)?];
        if run.seed.is_multiple_of(2) {
            others.push(run_planned(run, &mut chance, customers.of_planned_successor(), traced)?);
        }
        for more in others {
            report.events += more.events;
            report.steps += more.steps;
            report.lasted += more.lasted;
            report.hash ^= more.hash;
            report.situations.add(&more.situations);
        }
    }
    Ok(report)
}

/// Runs a second cluster, which loses too many hosts after a few faults.
fn run_incident(run: &RunConfig, chance: &mut SimRng, traced: bool) -> Result<Report, Box<Failure>> {
    let shards = *chance.pick(&[2, 3, 5]);
    let options =
        EntityOptions::new(shards).replicas(*chance.pick(&[1, 3, 3, 3])).rebuild_after(Duration::from_secs(5));
    let cluster = SimEntityCluster::<Ledgers>::of(chance.between(3..=5), options)
        .zones(*chance.pick(&[0, 3]))
        .salvage_onto(chance.between(1..=2))
        .clients(3)
        .faults(if chance.between(0..=3) == 0 { run.faults.clone() } else { Faults::none() })
        .fault_duration(Duration::from_secs(2))
        .work_takes_no_time(run.no_time);
    let outcome = if traced { cluster.traced() } else { cluster }.run(run.seed, Payments::in_shards(shards));
    outcome.map_err(|mut failure| {
        failure.violation.what += " (in the cluster with an incident)";
        failure
    })
}

/// Runs a third cluster, with jobs, changes and idempotency keys.
fn run_outside(
    run: &RunConfig,
    chance: &mut SimRng,
    customers: &Customers,
    traced: bool,
) -> Result<Report, Box<Failure>> {
    let options = EntityOptions::new(*chance.pick(&[1, 2])).rebuild_after(Duration::from_secs(3));
    let cluster = SimEntityCluster::<Orders>::of(run.nodes, options)
        .restore_onto(1)
        .clients(2)
        .faults(run.faults.clone())
        .fault_duration(run.lasting / 2)
        .work_takes_no_time(run.no_time);
    let cluster = if run.seed % 4 == 1 { cluster.key_and_job_bytes_max(600, 16) } else { cluster };
    let cluster = if traced { cluster.traced() } else { cluster };
    // Without another build, the hosts begin with the rules of an earlier revision.
    let outcome = match chance.between(0..=2) {
        0 => cluster.run(run.seed, customers.clone()),
        _ => cluster.run_upgrade::<OldOrders>(run.seed, customers.clone(), customers.clone()),
    };
    let mut report = outcome.map_err(|mut failure| {
        failure.violation.what += " (in the cluster with jobs)";
        failure
    })?;
    report.situations.add(&customers.world().seen_rarely);
    Ok(report)
}

/// Runs a fourth cluster, whose jobs meet only planned stops and moves.
fn run_planned(
    run: &RunConfig,
    chance: &mut SimRng,
    customers: Customers,
    traced: bool,
) -> Result<Report, Box<Failure>> {
    let cluster = SimEntityCluster::<Orders>::of(chance.between(3..=4), EntityOptions::new(2))
        .clients(1)
        .rolling_restarts()
        .faults(Faults::of([FaultKind::MembershipChange, FaultKind::LeadershipTransfer]))
        .fault_duration(Duration::from_secs(8))
        .work_takes_no_time(run.no_time);
    // Another cluster draws other random numbers.
    let outcome = if traced { cluster.traced() } else { cluster }.run(chance.between(0..=u64::MAX / 2), customers);
    outcome.map_err(|mut failure| {
        failure.seed = run.seed;
        failure.violation.what += " (in the cluster with planned stops)";
        failure
    })
}
