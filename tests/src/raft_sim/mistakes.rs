//! The runs of `--mistakes`: the user's code changes between builds, or goes wrong on one member, while an operator upgrades, repairs and
//! purges.
//!
//! A run has two rounds. In each, clients and the operator work amid faults. Then the faults end, and the members are compared.

mod comparison;
mod observer;
mod operator;
mod tills;

use std::time::Duration;

use raft_actor::consensus::Settings;
use raft_simulator::programs::NoMachine;
use raft_simulator::{Failure, Fault, FaultKind, Report, SimCluster, SimRng, Violation};

use super::RunConfig;
use operator::Operator;

/// The mistake of a run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Mistake {
    /// The new build adds a field, removes one, and makes one optional.
    None,
    /// The new build has another `Default`.
    Default,
    /// The new build takes another fee.
    Rule,
    /// There is one build, whose `apply` sometimes goes wrong on one member.
    Flaw,
}

/// What the seed determines of the program.
#[derive(Debug, Clone, Copy)]
struct Plan {
    mistake: Mistake,
    is_strict: bool,
    has_entities: bool,
    /// Each till is a group of its own, or the only entity of a shard.
    tills: u64,
    /// Whether there are no snapshots, repairs and purges, so that no member has a reason to load a state.
    keeps_log: bool,
    /// `None`: the members compare their states soon after each change, as they do by default.
    check_state_every: Option<Duration>,
}

/// Runs the cluster of this seed. If `traced`, every event goes to standard output.
///
/// # Errors
/// If a check fails.
pub fn run(run: &RunConfig, traced: bool) -> Result<Report, Box<Failure>> {
    let mut chance = SimRng::new(run.seed ^ u64::from_be_bytes(*b"mistakes"));
    let mistake =
        *chance.pick(&[Mistake::None, Mistake::Default, Mistake::Rule, Mistake::Rule, Mistake::Flaw, Mistake::Flaw]);
    let plan = Plan {
        mistake,
        is_strict: chance.happens(650_000),
        has_entities: run.entities,
        tills: if run.entities { chance.between(1..=2) } else { 1 },
        keeps_log: mistake == Mistake::None && chance.happens(500_000),
        check_state_every: chance.happens(200_000).then_some(Duration::from_secs(1)),
    };
    let settings = Settings {
        election_timeout_ms_min: 300,
        heartbeat_ms: 100,
        snapshot_entries: if plan.keeps_log { 0 } else { *chance.pick(&[0, 0, 15, 40]) },
        log_tail_entries: *chance.pick(&[0, 10]),
        ..Settings::default()
    };
    let cluster = SimCluster::<NoMachine>::of(run.nodes)
        .settings(settings)
        .work_takes_no_time(run.no_time)
        .snapshot_message_bytes_max(*chance.pick(&[1_200, 4_000]));
    // No operator changes the members or replaces a disk here.
    let mut faults = run.planned();
    faults
        .retain(|fault| !matches!(fault.kind, FaultKind::BitFlip | FaultKind::WipedDisk | FaultKind::MembershipChange));
    let outcome = if traced { cluster.traced() } else { cluster }.run_program(run.seed, |world| {
        let mut operator = Operator::install(world, plan, chance);
        let outcome = run_rounds(&mut operator, &faults, run.lasting / 2);
        operator.finish();
        outcome
    });
    outcome.map_err(|mut failure| {
        failure.violation.what += &format!(" (in a run with {plan:?})");
        failure
    })
}

fn run_rounds(operator: &mut Operator<'_>, faults: &[Fault], round: Duration) -> Result<(), Violation> {
    let (first, second) = faults.split_at(faults.partition_point(|fault| u128::from(fault.at_us) < round.as_micros()));
    if operator.plan.keeps_log {
        // A shard whose founder is absent begins at an early revision, and takes a snapshot when that rises.
        (0..operator.plan.tills).try_for_each(|till| operator.probe(till).map(drop))?;
    }
    operator.world.add_faults(first, operator.world.now());
    operator.work_amid_faults(round, false)?;
    operator.heal_and_compare(false)?;
    operator.world.add_faults(second, operator.world.now() - round);
    operator.work_amid_faults(round, true)?;
    operator.heal_and_compare(true)
}

fn require(holds: bool, invariant: &'static str, what: impl FnOnce() -> String) -> Result<(), Violation> {
    if holds { Ok(()) } else { Err(Violation { invariant, node: None, what: what() }) }
}
