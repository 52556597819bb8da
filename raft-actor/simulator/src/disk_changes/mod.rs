//! Short runs with several groups, few writes and many changes of disks. `raft-sim --disks` runs them. They are no part
//! of the API.
//!
//! [`Sim`](crate::Sim) and its checks identify a server by its node id, and a group by its group id. These runs test the
//! cases in which that is wrong, so they have a world of their own:
//!
//! - A *server* is a machine with one disk. When it is replaced, another server gets its node id, and both may run.
//! - A *tenant* is one use of a group id. When it is deleted, another tenant may get its id, and old members may remain.

mod checks;
mod clients;
mod faults;
mod network;
mod operator;
mod servers;

use std::time::Duration;

use raft_actor::consensus::Time;

use crate::event_queue::EventQueue;
use crate::virtual_time::VirtualTime;
use crate::{Failure, FaultTally, RareSituationCounts, Report, SimRng, Violation};
use checks::SharedChecks;
use faults::Habits;
use network::{Network, Packet};
use operator::Tenant;
use servers::Server;

/// How often the operator, the programs and the clients act, in microseconds.
const TICK_US: u64 = 50_000;
/// How long the first hosts have to found the cluster before the faults begin, in microseconds.
const FOUNDING_US: u64 = 300_000;
/// How long the changes that were in progress at the end of the faults may still cost a majority, in microseconds.
const SETTLING_US: u64 = 1_000_000;
/// Maximum time after the faults until each group has healed, in microseconds.
const HEALING_US_MAX: u64 = 60_000_000;

/// The index of a server in [`World::servers`].
type ServerId = usize;
/// The index of a tenant in [`World::tenants`].
type TenantId = usize;

enum Event {
    /// A timer of the server expires, or its pause ends.
    Alarm,
    Packet(Packet),
}

struct World {
    time: VirtualTime,
    schedule: EventQueue<(ServerId, Event)>,
    chance: SimRng,
    habits: Habits,
    /// All servers that have ever existed.
    servers: Vec<Server>,
    /// All tenants that have ever existed.
    tenants: Vec<Tenant>,
    network: Network,
    checks: SharedChecks,
    /// Whether the faults have ended.
    is_calm: bool,
    events: u64,
    tally: FaultTally,
    situations: RareSituationCounts,
}

/// Runs this seed on a thread of its own, with faults for `lasting`. If `traced`, every event goes to standard output.
pub fn run(seed: u64, lasting: Duration, traced: bool) -> Result<Report, Box<Failure>> {
    let thread = std::thread::spawn(move || {
        let mut world = World::new(seed, traced);
        let outcome = world.disturb_for(lasting).and_then(|()| world.heal());
        let report = world.report(seed);
        outcome.map(|()| report.clone()).map_err(|violation| {
            let trace = world.checks.lock().trace.latest().collect();
            Box::new(Failure { seed, at: report.lasted, violation, faults: Vec::new(), trace, report })
        })
    });
    thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
}

impl World {
    fn new(seed: u64, traced: bool) -> Self {
        let mut chance = SimRng::new(seed);
        let habits = Habits::draw(&mut chance);
        let checks = SharedChecks::new(traced);
        let schedule = EventQueue::new();
        let (time, servers, tenants, network, is_calm, events, tally, situations) = Default::default();
        Self { time, schedule, chance, habits, servers, tenants, network, checks, is_calm, events, tally, situations }
    }

    fn disturb_for(&mut self, lasting: Duration) -> Result<(), Violation> {
        for node in self.nodes() {
            self.add_server(node, None);
        }
        let mut next_fault_us = FOUNDING_US;
        while Duration::from_micros(self.time.now()) < lasting {
            self.tick()?;
            while next_fault_us <= self.time.now() {
                self.disturb();
                next_fault_us += self.chance.between(1..=self.habits.fault_interval_us_max);
            }
        }
        Ok(())
    }

    /// Ends the faults. Each group that has a majority of its disks left must then get all its voters, and serve on each.
    fn heal(&mut self) -> Result<(), Violation> {
        self.end_faults();
        (0..SETTLING_US / TICK_US).try_for_each(|_| self.tick())?;
        let mut waiting = self.live_tenants();
        let is_beyond_help = |tenant: &mut TenantId| {
            let can_begin =
                self.agreed_founders(*tenant).is_some_and(|agreed| agreed.is_superset(&self.tenants[*tenant].listed));
            !can_begin && (!self.has_majority(*tenant, None) || self.cannot_be_founded(*tenant))
        };
        for blocked in Vec::from_iter(waiting.extract_if(.., is_beyond_help)) {
            match self.found_with_other_id(blocked) {
                Some(new) => waiting.push(new),
                None => self.count_standstill(blocked),
            }
        }
        let deadline_us = self.time.now() + HEALING_US_MAX;
        while let Some(&tenant) = waiting.last() {
            if self.has_healed(tenant) {
                waiting.pop();
            } else if self.time.now() > deadline_us {
                return Err(Violation { invariant: "groups_heal", node: None, what: self.describe(tenant) });
            } else {
                self.tick()?;
            }
        }
        Ok(())
    }

    fn count_standstill(&mut self, tenant: TenantId) {
        let checks = self.checks.lock();
        let has_rejoined = (0..self.servers.len()).any(|server| self.has_rejoined_unrecorded(&checks, tenant, server));
        self.situations.standstill_with_rejoined_founder += u64::from(has_rejoined);
        self.tally.standstills += 1;
    }

    fn tick(&mut self) -> Result<(), Violation> {
        for tenant in self.live_tenants() {
            self.leave_out_founders(tenant);
            self.change_members(tenant);
        }
        for server in 0..self.servers.len() {
            self.supervise(server);
            self.manage_groups(server);
            self.send_requests(server);
            self.run_server(server);
        }
        // Ticks of varying length let faults meet all steps of an exchange of messages.
        let end_us = self.time.now() + self.chance.between(1..=2 * TICK_US);
        while self.checks.lock().violation.is_none()
            && self.schedule.next_event_time().is_some_and(|at_us| at_us <= end_us)
            && let Some((at_us, (server, event))) = self.schedule.take()
        {
            self.set_time(at_us);
            self.events += 1;
            match event {
                Event::Alarm => self.run_server(server),
                Event::Packet(packet) => self.receive(server, packet),
            }
        }
        self.checks.lock().violation.clone().map_or(Ok(()), Err)?;
        self.set_time(end_us);
        Ok(())
    }

    fn set_time(&self, now_us: u64) {
        self.time.set(now_us);
        self.checks.lock().now = Time::from_micros(now_us);
    }

    fn schedule_at(&mut self, at_us: u64, server: ServerId, event: Event) {
        self.schedule.add(at_us.max(self.time.now()), (server, event), self.chance.rng());
    }

    fn percent(&mut self, percent: u32) -> bool {
        self.chance.happens(percent * 10_000)
    }

    fn pick<T: Copy>(&mut self, among: &[T]) -> Option<T> {
        (!among.is_empty()).then(|| *self.chance.pick(among))
    }

    fn note(&self, server: ServerId, what: &'static str, number: u64) {
        self.checks.lock().note(server, what, number);
    }

    fn report(&self, seed: u64) -> Report {
        let checks = self.checks.lock();
        Report {
            seed,
            lasted: Duration::from_micros(self.time.now()),
            events: self.events,
            steps: checks.steps,
            acked_writes: checks.acked_writes,
            answered_reads: checks.answered_reads,
            tally: self.tally.clone(),
            situations: self.situations.clone(),
            hash: checks.trace.hash(),
        }
    }
}
