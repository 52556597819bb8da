//! A second run for seeds of `--actors`: a rolling upgrade between [two builds](shop) of one replicated actor.
//!
//! The seed chooses the order of the upgrades, crashes and absences between them, and the mistakes of the developer: a new
//! command may be written too early, and the version may stay as it was. In some runs the library is upgraded instead of
//! the actor. The simulator's own checks compare the states of all members that apply, after every command.

use std::collections::BTreeSet;
use std::time::Duration;

use raft_actor::consensus::{NodeId, Settings};
use raft_actor::messages::HandlesCommand;
use raft_simulator::{Failure, Outcome, RareSituationCounts, Report, Sim, SimCluster, SimRng, Violation};

use super::run_config::RunConfig;

mod shop;

use shop::{AnyBuild, NewCommand, OldCommand, new};

/// Probability that a seed has such a run, in parts per million.
const CHOSEN_PARTS: u32 = 750_000;
/// Delays of the timers of an order, in milliseconds. The longest outlasts a restart.
const DELAYS_MS: [u64; 3] = [0, 60, 900];
/// How long the script waits for the answer to a command. Without enough members that can apply, there is none.
const ANSWER_WITHIN: Duration = Duration::from_secs(3);

pub(super) fn runs_for_seed(run: &RunConfig) -> bool {
    SimRng::new(run.seed ^ u64::from_be_bytes(*b"2 builds")).happens(CHOSEN_PARTS)
}

/// Runs the cluster of this seed. If `traced`, every event goes to standard output.
pub(super) fn run(seed: u64, traced: bool) -> Result<Report, Box<Failure>> {
    let mut chance = SimRng::new(seed ^ u64::from_be_bytes(*b"upgrades"));
    let settings = Settings {
        election_timeout_ms_min: 300,
        heartbeat_ms: 100,
        snapshot_entries: *chance.pick(&[0, 10, 10, 30]),
        log_tail_entries: 0,
        log_tail_bytes_max: 0,
        rest_after_ms: *chance.pick(&[0, 100]),
        ..Settings::default()
    };
    let change = *chance.pick(&CHANGES);
    let replay = if change == Change::Library { AnyBuild::old_build } else { AnyBuild::for_replay };
    // The builds save equal states as different bytes, so their responses are compared instead.
    let cluster = SimCluster::with(*chance.pick(&[3, 3, 5]), replay)
        .allow_mixed_builds()
        .settings(settings)
        .compare_states(false);
    let mut situations = RareSituationCounts::default();
    let mut report = if traced { cluster.traced() } else { cluster }.run_script(seed, |sim| {
        Upgrade { old: sim.ids().into_iter().collect(), sim, chance, change, situations: &mut situations }.run()
    })?;
    report.situations.add(&situations);
    Ok(report)
}

/// What an upgrade changes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Change {
    /// Only the library, from a version without revisions.
    Library,
    /// The actor, as the guide describes it.
    Actor,
    /// The actor, whose new command is written while old builds run.
    CommandTooEarly,
    /// The same, in a build that has not raised its version.
    CommandWithoutVersion,
}

const CHANGES: [Change; 4] = [Change::Library, Change::Actor, Change::CommandTooEarly, Change::CommandWithoutVersion];

struct Upgrade<'a> {
    sim: &'a mut Sim<AnyBuild>,
    chance: SimRng,
    change: Change,
    /// The servers that are not upgraded yet.
    old: BTreeSet<NodeId>,
    situations: &'a mut RareSituationCounts,
}

type CheckResult = Result<(), Violation>;

impl Upgrade<'_> {
    fn run(mut self) -> CheckResult {
        for id in self.sim.ids() {
            self.restart(id, false);
        }
        self.write_until_applied()?;
        while !self.old.is_empty() {
            self.serve()?;
            let old: Vec<NodeId> = self.old.iter().copied().collect();
            let id = *self.chance.pick(&old);
            self.old.remove(&id);
            self.restart(id, true);
            if self.old.len() == 1 && matches!(self.change, Change::CommandTooEarly | Change::CommandWithoutVersion) {
                self.refund_too_early()?;
            }
        }
        for _ in 0..2 {
            self.serve()?;
            if self.change != Change::Library {
                self.write(refund)?;
            }
        }
        self.write_until_applied()?;
        let through = self.sim.ids().into_iter().filter_map(|id| Some(self.sim.status(id)?.last_applied)).max();
        self.sim.expect("every upgraded member applies the whole log", |sim| {
            sim.ids().into_iter().all(|id| sim.status(id).map(|status| status.last_applied) >= through)
        })?;
        self.situations.library_upgraded += u64::from(self.change == Change::Library);
        self.situations.actor_upgraded += u64::from(self.change != Change::Library);
        Ok(())
    }

    fn restart(&mut self, id: NodeId, is_upgraded: bool) {
        self.sim.crash(id);
        self.sim.hold_revision(id, self.change == Change::Library && !is_upgraded);
        if is_upgraded && self.change != Change::Library {
            self.sim.install_build::<NewCommand>(id, AnyBuild::new_build);
        } else {
            self.sim.install_build::<OldCommand>(id, AnyBuild::old_build);
        }
        if self.change == Change::CommandWithoutVersion {
            self.sim.install_version(id, 0);
        }
        self.sim.start(id);
    }

    /// Writes some orders, often while a server is down, so that it replays its log or needs a snapshot.
    fn serve(&mut self) -> CheckResult {
        let absent = Some(*self.chance.pick(&self.sim.ids())).filter(|_| self.chance.happens(600_000));
        absent.into_iter().for_each(|id| self.sim.crash_machine(id));
        self.write_orders()?;
        absent.into_iter().for_each(|id| self.sim.start(id));
        self.sim.run_for(Duration::from_millis(self.chance.between(0..=1_000)))
    }

    /// Writes the new command while the last old build runs or is down, and then lets that miss further commands.
    fn refund_too_early(&mut self) -> CheckResult {
        let old = *self.old.first().expect("one server is left");
        let sees_it = self.chance.happens(500_000);
        // A real old build would refuse the command if it led.
        if !sees_it || self.sim.leader() == Some(old) {
            self.sim.crash(old);
        }
        self.write_until_applied()?;
        if sees_it {
            self.sim.start(old);
        }
        self.write(refund)?;
        let has_halted = |sim: &mut Sim<AnyBuild>| sim.status(old).is_some_and(|status| status.cannot_apply.is_some());
        self.situations.old_build_met_unknown_command +=
            u64::from(sees_it && self.sim.run_until(ANSWER_WITHIN, has_halted)?);
        if self.chance.happens(500_000) {
            self.sim.crash(old);
        }
        self.sim.isolate(old);
        self.write_orders()?;
        self.sim.heal_network();
        self.sim.start(old);
        let has_refused =
            |sim: &mut Sim<AnyBuild>| sim.exit_reason(old).is_some_and(|why| why.contains("does not know"));
        self.situations.old_build_refused_snapshot += u64::from(self.sim.run_until(ANSWER_WITHIN, has_refused)?);
        Ok(())
    }

    fn write_orders(&mut self) -> CheckResult {
        for _ in 0..self.chance.between(2..=5) {
            self.write(order)?;
            self.sim.run_for(Duration::from_millis(self.chance.between(0..=150)))?;
        }
        Ok(())
    }

    fn write_until_applied(&mut self) -> CheckResult {
        for _ in 0..20 {
            if self.write(order)? {
                return Ok(());
            }
        }
        self.sim.require(false, "members whose builds know all commands serve")
    }

    /// Writes a command at the leader, and returns whether it was applied in time.
    fn write(&mut self, command: fn(&mut SimRng) -> NewCommand) -> Result<bool, Violation> {
        self.sim.run_until(ANSWER_WITHIN, |sim| sim.leader().is_some())?;
        let command = command(&mut self.chance);
        let Some(ticket) = self.sim.leader().and_then(|leader| self.sim.write(leader, command)) else {
            return Ok(false);
        };
        self.sim.run_until(ANSWER_WITHIN, |sim| sim.is_done(ticket))?;
        Ok(matches!(self.sim.outcome(ticket), Some(Outcome::Applied(_))))
    }
}

fn order(chance: &mut SimRng) -> NewCommand {
    new::Shop::wrap_command(new::Order(chance.between(0..=5), Duration::from_millis(*chance.pick(&DELAYS_MS))))
}

fn refund(chance: &mut SimRng) -> NewCommand {
    new::Shop::wrap_command(new::Refund(chance.between(0..=5)))
}
