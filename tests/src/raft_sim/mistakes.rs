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
pub(super) fn run(run: &RunConfig, traced: bool) -> Result<Report, Box<Failure>> {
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

#[cfg(test)]
mod tests {
    use super::*;

    fn report(seed: u64, entities: bool) -> Report {
        run(&RunConfig::of_mistakes(seed, entities), false).unwrap_or_else(|failure| panic!("seed {seed}: {failure}"))
    }

    #[test]
    fn no_mistake_changes_data_in_silence() {
        let (mut seen, seeds) = (raft_simulator::RareSituationCounts::default(), crate::length::scaled(24));
        (0..seeds).for_each(|seed| seen.add(&report(seed, seed % 4 == 3).situations));
        for seed in (seeds..).take_while(|_| seeds >= 24) {
            let is_missing = |(name, count): &(&str, u64)| name.starts_with("mistake_") && *count == 0;
            let Some((name, _)) = seen.rows().find(is_missing) else { break };
            assert!(seed < 200, "{name} has never happened");
            seen.add(&report(seed, false).situations);
        }
    }

    /// In this run, one leader commits the entries of two repairs with different sources at once.
    #[test]
    fn two_repairs_in_a_row_end() {
        report(89, false);
    }

    /// In this run, a member has stopped with a wrong state that it could not store, and no replay gives that state again.
    #[test]
    fn operator_accepts_a_replay_of_the_same_build() {
        assert!(report(1584, false).situations.mistake_replay_accepted > 0);
    }

    /// In these runs, an outvoted source loses its leader before it has applied the entry of its repair.
    #[test]
    fn outvoted_source_finishes_its_repair() {
        [71107, 71240].into_iter().for_each(|seed| drop(report(seed, false)));
    }

    /// In this run, a failed sync leaves the temporary file of a record.
    #[test]
    fn unfinished_record_holds_up_no_purge() {
        assert!(report(71123, false).situations.mistake_purged > 0);
    }

    /// In these runs, a member that lags during a purge sends the commands of its callers again.
    #[test]
    fn lagging_member_brings_no_purged_command_back() {
        [72257, 72461].into_iter().for_each(|seed| drop(report(seed, false)));
    }

    /// In this run, the leader's snapshot ends the replay of a new build, and the operator then goes back to the old one.
    #[test]
    fn marks_after_a_snapshot_name_their_build() {
        report(73162, true);
    }

    /// In this run, a member that is not strict stops before the first command, and returns with another `Default`.
    #[test]
    fn state_of_a_stop_does_not_outlast_the_first_state_of_the_log() {
        report(9_200_337, false);
    }

    #[test]
    fn same_seed_repeats_the_mistakes() {
        [false, true].into_iter().for_each(|entities| assert_eq!(report(1, entities), report(1, entities)));
    }
}
