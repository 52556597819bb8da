//! What many groups cost, by formula and in a simulated cluster.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use raft_actor::Settings;
use raft_simulator::{Failure, InterceptAction, Sim, SimCluster, Violation};

use crate::counter::Counter;

/// Heartbeats per second, with the default `heartbeat_ms`. Hosts send pulses (signs of life for all groups together) at
/// the same rate.
const BEATS_PER_S: f64 = 10.0;
/// Memory of an idle member of a group, without its state machine, in bytes, as `raft-bench --groups` measures it.
const MEMBER_BYTES: f64 = 28_000.0;

/// How long simulated groups are left alone until they are quiescent, and how long they are then observed.
const CALM: Duration = Duration::from_secs(10);
const OBSERVED: Duration = Duration::from_secs(10);

/// A number of hosts, the Raft groups that they run, and the write load.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct FleetWorkload {
    /// Number of hosts. Each shares a group with each other one.
    pub hosts: u64,
    /// Number of groups.
    pub groups: u64,
    /// Number of members of each group.
    pub members: u64,
    /// Number of groups that get requests. The others are quiescent.
    pub busy: u64,
    /// Writes each second in each of the busy groups, one after another.
    pub writes_per_s: f64,
}

impl FleetWorkload {
    /// Returns how many members of groups a host has.
    pub fn members_on_host(&self) -> f64 {
        (self.groups * self.members) as f64 / self.hosts as f64
    }

    /// Returns the memory that these members need on a host, without their state machines.
    pub fn bytes_on_host(&self) -> f64 {
        self.members_on_host() * MEMBER_BYTES
    }

    /// Returns how many messages all hosts together send each second. Each host sends pulses (signs of life) to each
    /// other one. In busy groups, each follower also gets heartbeats and an AppendEntries for each write, and answers
    /// them.
    pub fn messages_per_s(&self) -> f64 {
        let pulses = (self.hosts * (self.hosts - 1)) as f64 * BEATS_PER_S;
        let followers = (self.busy * (self.members - 1)) as f64;
        pulses + followers * 2.0 * (BEATS_PER_S + self.writes_per_s)
    }

    /// Returns how many syncs all hosts together make each second at most, if no two writes share one.
    pub fn syncs_per_s(&self) -> f64 {
        (self.busy * self.members) as f64 * self.writes_per_s
    }
}

/// The rates of messages and syncs in a simulation, summed over all hosts.
#[derive(Debug, Clone, Copy, PartialEq, Default)]
pub struct MeasuredRates {
    /// Messages per second while all groups were idle.
    pub idle_messages_per_s: f64,
    /// Messages per second while the busy groups got their writes.
    pub messages_per_s: f64,
    /// Disk syncs per second while the busy groups got their writes.
    pub syncs_per_s: f64,
}

/// Runs these hosts and groups in simulated time, with production code. The settings are the defaults, except that idle
/// groups become quiescent. Each host must have a member of each group, and there must be at least two groups.
///
/// # Errors
/// If a check of the simulation fails.
pub fn measure(fleet: &FleetWorkload, seed: u64) -> Result<MeasuredRates, Box<Failure>> {
    let settings = Settings { rest_after_ms: 2 * Settings::DEFAULT.election_timeout_ms_min, ..Settings::default() };
    let cluster = SimCluster::<Counter>::of(fleet.hosts).groups(fleet.groups).settings(settings);
    let mut measured = MeasuredRates::default();
    cluster.run_script(seed, |sim| {
        let sent = Rc::new(Cell::new(0_u64));
        let counted = Rc::clone(&sent);
        sim.intercept(move |_| {
            counted.set(counted.get() + 1);
            InterceptAction::Arrives
        });
        sim.run_for(CALM)?;
        let before = sent.get();
        sim.run_for(OBSERVED)?;
        measured.idle_messages_per_s = per_second(sent.get() - before);
        // Write for a while before measuring, so that the messages that wake quiescent groups are not counted.
        write_to_busy_groups(sim, fleet, Duration::from_secs(2))?;
        let before = (sent.get(), total_syncs(sim));
        write_to_busy_groups(sim, fleet, OBSERVED)?;
        measured.messages_per_s = per_second(sent.get() - before.0);
        measured.syncs_per_s = per_second(total_syncs(sim) - before.1);
        Ok(())
    })?;
    Ok(measured)
}

fn per_second(count: u64) -> f64 {
    count as f64 / OBSERVED.as_secs_f64()
}

fn total_syncs(sim: &Sim<Counter>) -> u64 {
    sim.ids().into_iter().map(|host| sim.syncs(host)).sum()
}

/// Writes to the busy groups in turn, at the leader of each.
fn write_to_busy_groups(sim: &mut Sim<Counter>, fleet: &FleetWorkload, lasting: Duration) -> Result<(), Violation> {
    let writes = fleet.busy as f64 * fleet.writes_per_s;
    let pause = Duration::from_secs_f64(1.0 / writes);
    let end = sim.now() + lasting;
    for group in (1..=fleet.busy).cycle() {
        if sim.now() >= end {
            break;
        }
        sim.select_group(group);
        let leader = sim.await_leader()?;
        sim.write(leader, 1);
        sim.run_for(pause)?;
    }
    Ok(())
}
