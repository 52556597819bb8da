//! The runs of `--releases`: a program with one build at a time, whose builds differ in a rule, a response and fields.
//! The seed chooses the [features] that the program and the faults have. Its shops are one actor, a state on disk, several groups or entities.
//!
//! First an operator deploys carelessly amid faults, and then follows the advice until one build serves. Then the faults end, and the
//! operator ships further releases by the manual, which have to need no advice.

mod adoption;
mod amid_faults;
mod by_the_manual;
mod call_error;
mod checks;
mod disk_shop;
pub(super) mod entity_shops;
mod features;
mod flaws;
mod handler_runs;
mod ledger;
mod migrations;
mod operator;
mod process;
mod seating;
mod shops;
mod situations;
mod turns;
mod watchers;

use raft_actor::consensus::Settings;
use raft_simulator::internal::programs::NoMachine;
use raft_simulator::{Failure, Fault, FaultKind, Report, SimCluster, SimRng};

use super::RunConfig;
use super::mistakes::machines::{Machines, SPARES};
use features::Features;
use operator::Operator;

/// The number of entries after which a member takes a snapshot, unless the run has none.
const SNAPSHOT_ENTRIES: u64 = 30;

/// Runs the cluster of this seed. If `traced`, every event goes to standard output.
///
/// # Errors
/// If a check fails.
pub fn run(run: &RunConfig, traced: bool) -> Result<Report, Box<Failure>> {
    let mut chance = SimRng::new(run.seed ^ u64::from_be_bytes(*b"releases"));
    let features = Features::draw(&mut chance, run.nodes).for_kind_of(run);
    let has_snapshots = chance.happens(600_000);
    let settings = Settings {
        election_timeout_ms_min: 300,
        heartbeat_ms: 100,
        snapshot_entries: if has_snapshots { SNAPSHOT_ENTRIES } else { 0 },
        log_tail_entries: *chance.pick(&[0, 10]),
        ..Settings::default()
    };
    let cluster = SimCluster::<NoMachine>::of(run.nodes)
        .joiners(SPARES)
        .settings(settings)
        .work_takes_no_time(run.no_time)
        .snapshot_message_bytes_max(*chance.pick(&[2_000, 8_000]));
    let faults = plan_faults(run, features);
    if traced { cluster.traced() } else { cluster }.run_program(run.seed, |world| {
        let machines = Machines::new(world, run.nodes);
        let mut operator = Operator::install(world, machines, features, chance);
        operator.world.expect_standbys();
        operator.adopt()?;
        operator.world.add_faults(&faults, operator.world.now());
        operator.deploy_amid_faults(run.lasting)?;
        operator.settle()?;
        operator.ship_by_the_manual(has_snapshots)?;
        let ledgers = operator.check_waiting_work()?;
        operator.check_messages()?;
        operator.count_features(&ledgers[0]);
        operator.end_with_restore_or_mixed_builds()
    })
}

fn plan_faults(run: &RunConfig, features: Features) -> Vec<Fault> {
    let mut faults = run.planned();
    // Only the operator changes the members or replaces a disk here.
    faults
        .retain(|fault| !matches!(fault.kind, FaultKind::BitFlip | FaultKind::WipedDisk | FaultKind::MembershipChange));
    if !features.flips_bits || !run.faults.contains(FaultKind::BitFlip) {
        return faults;
    }
    // The plan has too few flipped bits for such a short run, so one follows every third fault.
    let mut flips = Vec::from_iter(faults.iter().filter(|fault| fault.number.is_multiple_of(3)).cloned());
    for flip in &mut flips {
        flip.kind = FaultKind::BitFlip;
        flip.at_us += flip.duration_us;
    }
    flips.retain(|flip| u128::from(flip.at_us) < run.lasting.as_micros());
    faults.extend(flips);
    faults
}
