//! A further run for some seeds: no server is broken, but links, disks or state machines are slow, or a path loses some traffic.
//!
//! The seed chooses a scene and its speeds, and the bounds of the checks follow from these speeds:
//!
//! - `slow_cluster_makes_progress`: writes, reads, elections and snapshots end in time.
//! - `slow_is_not_dead`: there are no more elections than the scene needs.
//! - `queues_stay_short`: a leader sends no more than its link carries in a moment.
//! - `leader_can_serve`: the leadership leaves a slow member, and does not go to one.
//! - `leader_is_near`: the leadership does not go to a lower priority while a higher one can take it.
//! - `slow_part_is_named`: the status says what is slow.

use std::time::Duration;

use raft_actor::consensus::{NodeId, Settings};
use raft_actor::handle::SlowPart;
use raft_actor::{ApplyContext, StateMachine};
use raft_simulator::{Failure, FaultKind, Outcome, Report, ScriptRequestId, Sim, SimCluster, SimRng, Violation};
use serde::{Deserialize, Serialize};

use super::run_config::RunConfig;

mod distance;
mod leadership;
mod links;

/// Probability that a seed has such a run, in parts per million.
const CHOSEN_PARTS: u32 = 300_000;
/// The minimum election timeout of the default settings.
const SECOND: Duration = Duration::from_secs(1);

const PROGRESS: &str = "slow_cluster_makes_progress";
const CAN_SERVE: &str = "leader_can_serve";

/// Counts its commands, and keeps the longest one.
#[derive(Clone, Default, Serialize, Deserialize)]
struct LongestText {
    count: u64,
    longest: String,
}

impl StateMachine for LongestText {
    type Command = String;
    type Response = u64;
    type Query = ();
    type Answer = u64;

    fn apply(&mut self, _: &mut ApplyContext<'_>, text: String) -> u64 {
        if text.len() > self.longest.len() {
            self.longest = text;
        }
        self.count += 1;
        self.count
    }

    fn query(&self, (): ()) -> u64 {
        self.count
    }
}

type CheckResult = Result<(), Violation>;
type Script = fn(&mut Scene<'_>) -> CheckResult;

/// The number of scenes with slow parts. This many seeds in a row run each scene once.
pub const SCENES: u64 = 12;

/// Returns whether this run is followed by one with slow parts. That needs slow disks among its faults.
pub(super) fn runs_for_seed(run: &RunConfig) -> bool {
    run.faults.contains(FaultKind::SlowDisk)
        && SimRng::new(run.seed ^ u64::from_be_bytes(*b"is slow?")).happens(CHOSEN_PARTS)
}

/// Runs the cluster of this seed. If `traced`, every event goes to standard output.
///
/// # Errors
/// If a check fails.
pub fn run(seed: u64, traced: bool) -> Result<Report, Box<Failure>> {
    let mut chance = SimRng::new(seed ^ u64::from_be_bytes(*b"slowness"));
    let settings = Settings { rest_after_ms: *chance.pick(&[0, 2_000]), ..Settings::default() };
    let of = |nodes| SimCluster::of(nodes).settings(settings.clone());
    let three = of(3);
    let any = of(*chance.pick(&[3, 3, 5])).lease_reads(*chance.pick(&[None, Some(10)]));
    let short_log = Settings { snapshot_bytes: 40_000, log_tail_entries: 0, log_tail_bytes_max: 20_000, ..settings };
    let (cluster, script): (_, Script) = match seed % SCENES {
        0 => (three.groups(2), links::large_writes),
        1 => (
            three.settings(short_log).snapshot_message_bytes_max(*chance.pick(&[16 << 10, 1 << 20])),
            links::snapshot_during_writes,
        ),
        2 | 3 => (any, leadership::slow_disks),
        4 => (if chance.happens(500_000) { any.spread_leaders() } else { any }, leadership::slow_leader),
        5 => (any, leadership::replaying_member),
        6 => (any.spread_leaders(), leadership::selected_voter_cannot_win),
        7 => (three.groups(leadership::GROUPS).spread_leaders(), leadership::host_stops),
        8 => (any.lease_reads(None), distance::distant_minority),
        9 => (three.groups(leadership::GROUPS).spread_leaders(), distance::groups_avoid_a_distant_host),
        10 => (if chance.happens(500_000) { any.spread_leaders() } else { any }, distance::tunnel),
        _ => (any, distance::firewall_forgets),
    };
    if traced { cluster.traced() } else { cluster }.run_script(seed, |sim| {
        sim.set_request_timeout(300 * SECOND);
        let leader = sim.await_leader()?;
        let mut scene = Scene { sim, chance };
        scene.write_within(leader, 1, 3 * SECOND)?;
        scene.sim.run_for(3 * SECOND)?;
        script(&mut scene)
    })
}

/// A cluster that has a leader, and the chance for its script.
struct Scene<'a> {
    sim: &'a mut Sim<LongestText>,
    chance: SimRng,
}

impl Scene<'_> {
    fn ensure(&self, invariant: &'static str, holds: bool, claim: &str) -> CheckResult {
        if holds {
            return Ok(());
        }
        let state: Vec<String> = self.sim.running().iter().map(ToString::to_string).collect();
        Err(Violation { invariant, node: None, what: format!("it does not hold that {claim}: {}", state.join("; ")) })
    }

    /// Returns the highest term of any member.
    fn term(&self) -> u64 {
        self.sim.running().iter().map(|seen| seen.term.get()).max().unwrap_or(0)
    }

    fn ensure_elections(&self, term_before: u64, elections_max: u64) -> CheckResult {
        let claim = format!("at most {elections_max} elections have followed term {term_before}");
        self.ensure("slow_is_not_dead", self.term() <= term_before + elections_max, &claim)
    }

    fn names(&self, node: NodeId, slow_node: NodeId, part: SlowPart) -> bool {
        self.sim
            .status(node)
            .is_some_and(|status| status.slow.iter().any(|slow| (slow.node_id, slow.part) == (slow_node, part)))
    }

    fn any_but(&mut self, node: NodeId) -> NodeId {
        let others: Vec<NodeId> = self.sim.ids().into_iter().filter(|id| *id != node).collect();
        *self.chance.pick(&others)
    }

    fn millis(&mut self, choices: &[u64]) -> Duration {
        Duration::from_millis(*self.chance.pick(choices))
    }

    fn write(&mut self, node: NodeId, bytes: u64) -> ScriptRequestId {
        self.sim.write(node, "x".repeat(bytes as usize)).expect("the server runs")
    }

    fn write_within(&mut self, node: NodeId, bytes: u64, limit: Duration) -> CheckResult {
        let write = self.write(node, bytes);
        self.await_answer(write, limit)
    }

    fn await_answer(&mut self, request: ScriptRequestId, limit: Duration) -> CheckResult {
        self.sim.run_until(limit, |sim| sim.is_done(request))?;
        let is_answered = matches!(self.sim.outcome(request), Some(Outcome::Applied(_) | Outcome::Answered(_)));
        self.ensure(PROGRESS, is_answered, &format!("{request:?} is answered within {limit:?}"))
    }

    /// Writes one small command after another for this long. Each one has to be applied within `limit`.
    fn keep_writing(&mut self, node: NodeId, duration: Duration, limit: Duration) -> CheckResult {
        let end = self.sim.now() + duration;
        while self.sim.now() < end {
            self.write_within(node, 1, limit)?;
            self.sim.run_for(SECOND / 5)?;
        }
        Ok(())
    }
}
