//! The runs of `--mistakes`: the user's code changes between builds, or goes wrong on one member, while workers deliver an outbox.
//! One kind of operator upgrades, and repairs and purges at will. The other one deploys, rolls back, and replaces machines.
//!
//! A run has two rounds. In each, clients and the operator work amid faults. Then the faults end, and the members are compared.

mod chips;
mod comparison;
mod deploys;
mod losses;
pub(super) mod machines;
mod observer;
mod operator;
mod situations;
mod tills;
mod verdicts;
pub(super) mod workers;

use std::time::Duration;

use raft_actor::consensus::Settings;
use raft_simulator::internal::programs::NoMachine;
use raft_simulator::{Failure, Fault, FaultKind, Report, SimCluster, SimRng, Violation};

use super::RunConfig;
use machines::{Machines, SPARES};
use operator::Operator;

/// The mistake of a run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Mistake {
    /// The new build adds a field, which a rollback removes, and makes one optional.
    None,
    /// The new build has another `Default`.
    Default,
    /// The new build takes another fee.
    Rule,
    /// There is one build, whose `apply` sometimes goes wrong on one member.
    Flaw,
    /// The new build renames a field with `#[serde(default)]`.
    Move,
}

/// What the seed determines of the program.
#[derive(Debug, Clone, Copy)]
struct Plan {
    mistake: Mistake,
    has_entities: bool,
    /// Each till is a group of its own, or the only entity of a shard.
    tills: u64,
    /// Whether there are no snapshots, repairs and purges, so that no member has a reason to load a state.
    keeps_log: bool,
    /// `None`: the members compare their states soon after each change, as they do by default.
    check_state_every: Option<Duration>,
    /// Whether the operator rolls back and replaces machines, and repairs only after the faults.
    deploys: bool,
    /// The log holds the first state of a till with an outbox in another form, which each build with other fields loads.
    has_workers: bool,
    /// Zero switches the snapshots off.
    snapshot_entries: u64,
    /// Whether the operator gives up the values of a lost field, and does not go back.
    accepts_loss: bool,
}

impl Plan {
    /// Lets one seed in eight rename a field instead. This has its own random numbers, so that it changes no other run.
    fn or_moved_field(self, seed: u64) -> Self {
        let mut chance = SimRng::new(seed ^ u64::from_be_bytes(*b"the key "));
        if !chance.happens(125_000) {
            return self;
        }
        Self {
            mistake: Mistake::Move,
            keeps_log: false,
            deploys: true,
            snapshot_entries: *chance.pick(&[0, 40, 15, 15]),
            accepts_loss: chance.happens(200_000),
            ..self
        }
    }
}

/// Runs the cluster of this seed. If `traced`, every event goes to standard output.
///
/// # Errors
/// If a check fails.
pub fn run(run: &RunConfig, traced: bool) -> Result<Report, Box<Failure>> {
    let mut chance = SimRng::new(run.seed ^ u64::from_be_bytes(*b"mistakes"));
    let mistake =
        *chance.pick(&[Mistake::None, Mistake::Default, Mistake::Rule, Mistake::Rule, Mistake::Flaw, Mistake::Flaw]);
    let keeps_log = mistake == Mistake::None && chance.happens(500_000);
    let plan = Plan {
        mistake,
        has_entities: run.entities,
        tills: if run.entities { chance.between(1..=2) } else { 1 },
        keeps_log,
        check_state_every: chance.happens(200_000).then_some(Duration::from_secs(1)),
        deploys: chance.happens(600_000),
        has_workers: !keeps_log && (mistake != Mistake::Default || chance.happens(500_000)),
        snapshot_entries: if keeps_log { 0 } else { *chance.pick(&[0, 0, 15, 40]) },
        accepts_loss: false,
    };
    let plan = plan.or_moved_field(run.seed);
    let settings = Settings {
        election_timeout_ms_min: 300,
        heartbeat_ms: 100,
        snapshot_entries: plan.snapshot_entries,
        log_tail_entries: *chance.pick(&[0, 10]),
        ..Settings::default()
    };
    let cluster = SimCluster::<NoMachine>::of(run.nodes)
        .allow_mixed_builds()
        .joiners(if plan.deploys { SPARES } else { 0 })
        .settings(settings)
        .work_takes_no_time(run.no_time)
        .snapshot_message_bytes_max(*chance.pick(&[1_200, 4_000]));
    // Only the operator changes the members or replaces a disk here.
    let mut faults = run.planned();
    faults
        .retain(|fault| !matches!(fault.kind, FaultKind::BitFlip | FaultKind::WipedDisk | FaultKind::MembershipChange));
    // A deploy is an incident by itself, and faults often leave the members no time to compare their states.
    if plan.deploys && chance.happens(400_000) {
        faults.clear();
    }
    let outcome = if traced { cluster.traced() } else { cluster }.run_program(run.seed, |world| {
        let machines = Machines::new(world, run.nodes);
        let mut operator = Operator::install(world, machines, plan, chance);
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
    // A shard whose founder is absent begins at an early revision, and takes a snapshot when that rises. And the observer can tell
    // which till serves only by its bookings.
    if operator.plan.keeps_log || operator.plan.deploys {
        (0..operator.plan.tills).try_for_each(|till| operator.probe(till).map(drop))?;
    }
    operator.world.add_faults(first, operator.world.now());
    if operator.plan.accepts_loss {
        operator.deploy_amid_faults(round)?;
        return operator.accept_losses();
    }
    run_round(operator, round, false)?;
    operator.world.add_faults(second, operator.world.now() - round);
    run_round(operator, round, true)
}

fn run_round(operator: &mut Operator<'_>, duration: Duration, is_last: bool) -> Result<(), Violation> {
    if operator.plan.deploys {
        operator.deploy_amid_faults(duration)?;
        operator.choose_last_build();
    } else {
        operator.work_amid_faults(duration, is_last)?;
    }
    operator.heal_and_compare(is_last)
}

fn require(holds: bool, invariant: &'static str, what: impl FnOnce() -> String) -> Result<(), Violation> {
    if holds { Ok(()) } else { Err(Violation { invariant, node: None, what: what() }) }
}
