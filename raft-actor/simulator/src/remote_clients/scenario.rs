//! A cluster whose hosts hang, die and are replaced while remote clients use it. The seed chooses each step.
//!
//! After each step, a majority of each group is healthy and stays so. Then `remote_client_is_served` checks that each
//! client gets an answer within a bound, while the fault lasts. That includes a new client that is given only some hosts,
//! if these lead to a member through the addresses that they know.

use std::collections::BTreeSet;
use std::pin::Pin;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Waker};
use std::time::Duration;

use raft_actor::Settings;
use raft_actor::consensus::{GroupId, NodeId};
use raft_actor::internal::clock::Clock;
use raft_actor::internal::test_counter::Counter;
use tokio::task::{AbortHandle, LocalSet};

use super::machine::address_of;
use super::users::{self, CounterBounds, Habit, User};
use super::{ClientMachine, ClientPlan, RemoteClients};
use crate::checker::{Verdict, Violation};
use crate::cluster::{Failure, Report, SimCluster};
use crate::event_loop::Engine;
use crate::seeded_rng::SimRng;
use crate::task_set::WakeFlag;
use crate::virtual_time::{NodeClock, WorkDurationRange};

/// Number of servers that stay switched off until they become members.
const SPARES: u64 = 7;
/// Number of faults and changes in a run.
const STEPS: u64 = 6;
/// Maximum time until a client is served by a group that has a leader, and until a group has the wanted members.
const BOUND: Duration = Duration::from_secs(45);
/// A time in which an idle client finds a member after its host has failed. No client can follow members that are all
/// replaced while it is in contact with none.
const IDLE_CLIENTS_FOLLOW: Duration = Duration::from_secs(30);
/// The timeouts and the patience of clients, in milliseconds.
const TIMEOUTS_MS: [(u64, u64); 5] = [(5_000, 1_000), (800, 1_000), (100, 1_000), (2_000, 3_000), (5_000, 200)];

/// Runs the cluster and the clients of this seed. If `traced`, every event goes to standard output.
///
/// # Errors
/// If a client is not served in time or gets a wrong answer, or another check fails.
pub fn run<C: RemoteClients>(seed: u64, traced: bool) -> Result<Report, Box<Failure>> {
    let mut chance = SimRng::new(seed ^ u64::from_be_bytes(*b"remotely"));
    let settings = Settings {
        election_timeout_ms_min: *chance.pick(&[600, 1000]),
        heartbeat_ms: 200,
        snapshot_entries: *chance.pick(&[0, 30]),
        rest_after_ms: *chance.pick(&[0, 100]),
        ..Settings::default()
    };
    let cluster = SimCluster::<Counter>::of(*chance.pick(&[1, 3, 3, 3])).joiners(SPARES).settings(settings);
    let cluster = cluster.groups(*chance.pick(&[1, 2, 2, 3]));
    if traced { cluster.traced() } else { cluster }
        .run_script(seed, |sim| Scenario::new(&mut sim.engine, chance).run::<C>())
}

/// A cluster with its remote clients.
struct Scenario<'a> {
    sim: &'a mut Engine,
    chance: SimRng,
    /// The members that each group should have, and what is known of its counter.
    groups: Vec<(BTreeSet<NodeId>, Rc<CounterBounds>)>,
    /// The servers that have never run.
    spares: Vec<NodeId>,
    clients: Vec<Client>,
    machine: ClientMachine,
    clock: Arc<NodeClock>,
    tasks: LocalSet,
    woken: Arc<WakeFlag>,
}

/// A remote client. It ends when this value is dropped.
struct Client {
    plan: ClientPlan,
    users: Vec<Rc<User>>,
    task: AbortHandle,
}

impl Drop for Client {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl<'a> Scenario<'a> {
    fn new(sim: &'a mut Engine, mut chance: SimRng) -> Self {
        let clock = Arc::new(NodeClock::new(sim.time.clone(), chance.number(), WorkDurationRange::INSTANT));
        let machine =
            ClientMachine::new(Clock::of(Arc::clone(&clock) as _), sim.network.clone(), SimRng::new(chance.number()));
        let groups = sim.groups.iter().map(|group| (group.founders.clone(), Rc::default())).collect();
        let spares: Vec<NodeId> = sim.ids().into_iter().filter(|id| id.get() > sim.setup.founders).collect();
        spares.iter().for_each(|id| sim.crash(*id));
        sim.groups.iter_mut().for_each(|group| group.elsewhere.extend(&spares));
        let woken = Arc::new(WakeFlag(AtomicBool::new(true)));
        Self { sim, chance, groups, spares, clients: Vec::new(), machine, clock, tasks: LocalSet::new(), woken }
    }

    fn run<C: RemoteClients>(mut self) -> Verdict {
        let founders = self.groups[0].0.clone();
        let all = 0..self.groups.len();
        let other = *self.chance.pick(&[Habit::Reads, Habit::Waits]);
        for habit in [Habit::Writes, other, Habit::Rests] {
            self.add_client::<C>(&founders, all.clone().map(|group| (group, habit)).collect());
        }
        let rests = |group| (group, if group == 0 { Habit::Writes } else { Habit::Rests });
        self.add_client::<C>(&founders, all.map(rests).collect());
        self.check_served("the cluster has started", true)?;
        for step in 1..=STEPS {
            let group = self.any(0..self.groups.len());
            match self.chance.between(0..=7) {
                0 | 1 => self.fail_leader(group)?,
                2 | 3 => {
                    self.machine.lose_connections();
                    self.check_served("the open connections have died", false)?;
                }
                4 | 5 => self.replace_members(group, 1)?,
                _ => self.replace_members(group, usize::MAX)?,
            }
            self.check_new_client::<C>(group)?;
            if step == STEPS || self.chance.happens(200_000) {
                self.check_served("the clients have been idle", true)?;
            }
        }
        let has_outlived = self.groups.iter().any(|(members, _)| members.is_disjoint(&founders));
        self.sim.situations.client_outlived_its_members += u64::from(has_outlived);
        self.sim.situations.dead_connection_shared_by_groups += self.machine.state().dead_and_shared;
        Ok(())
    }

    /// Starts a client that is given these hosts, with a user for each of these groups.
    fn add_client<C: RemoteClients>(&mut self, hosts: &BTreeSet<NodeId>, users: Vec<(usize, Habit)>) {
        let user = |(group, habit): (usize, Habit)| {
            User::new(GroupId::new(group as u64 + 1), habit, Rc::clone(&self.groups[group].1))
        };
        let users: Vec<_> = users.into_iter().map(user).collect();
        let (timeout_ms, patience_ms) = *self.chance.pick(&TIMEOUTS_MS);
        let plan = ClientPlan {
            addresses: hosts.iter().copied().map(address_of).collect(),
            group: users[0].group,
            timeout: Duration::from_millis(timeout_ms),
            patience: Duration::from_millis(patience_ms),
        };
        let task = users::run::<C>(self.machine.clone(), plan.clone(), users.clone(), self.sim.checks.clone());
        self.clients.push(Client { plan, users, task: self.tasks.spawn_local(task).abort_handle() });
        self.woken.0.store(true, Ordering::Relaxed);
    }

    /// The leader's host hangs, dies or is cut off from the others. It returns when the clients have been served without
    /// it, or after a while if a group needs it.
    fn fail_leader(&mut self, group: usize) -> Verdict {
        let leader = self.sim.with_group(group, Engine::await_leader)?;
        let how = self.chance.between(0..=4);
        match how {
            0 | 1 => self.sim.pause(leader),
            2 => self.sim.crash_in_silence(leader),
            3 => self.sim.crash(leader),
            _ => self.sim.isolate(leader),
        }
        self.machine.state().silent.extend((how <= 2).then_some(leader));
        if self.groups.iter().any(|(members, _)| members.len() < 3 && members.contains(&leader)) {
            let duration = Duration::from_millis(self.chance.between(0..=8_000));
            self.run_until(duration, |_| false)?;
        } else {
            let is_impatient = |client: &Client| {
                client.plan.timeout <= client.plan.patience && client.users[group].habit != Habit::Rests
            };
            let counts = how <= 2 && self.clients.iter().any(is_impatient);
            self.sim.situations.impatient_client_at_hung_leader += u64::from(counts);
            self.check_served(&format!("the leader n{leader} has failed"), false)?;
        }
        self.machine.state().silent.remove(&leader);
        self.sim.resume(leader);
        self.sim.heal_network();
        self.sim.start(leader);
        self.check_served(&format!("n{leader} is back"), false)
    }

    /// Replaces up to `count` members of a group with spare servers. The hosts that are no longer needed keep running,
    /// destroy the group, or are switched off.
    fn replace_members(&mut self, group: usize, count: usize) -> Verdict {
        let mut members = self.groups[group].0.clone();
        let mut removed = Vec::new();
        let count = count.min(members.len()).min(self.spares.len());
        for _ in 0..count {
            let id = self.any(members.iter().copied());
            members.remove(&id);
            removed.push(id);
        }
        // Members that are replaced one by one leave the clients that much time in total.
        self.run_until(if members.is_empty() { IDLE_CLIENTS_FOLLOW } else { IDLE_CLIENTS_FOLLOW / 3 }, |_| false)?;
        for id in self.spares.drain(..count) {
            members.insert(id);
            self.sim.groups[group].elsewhere.remove(&id);
            self.sim.start(id);
        }
        self.change_members(group, members)?;
        for id in removed {
            let is_needed = self.groups.iter().any(|(members, _)| members.contains(&id));
            match self.chance.between(0..=3) {
                0 => {}
                1 if !is_needed => self.sim.crash(id),
                2 if !is_needed => {
                    self.sim.crash_in_silence(id);
                    self.machine.state().silent.insert(id);
                }
                _ if self.groups.len() > 1 => self.sim.with_group(group, |sim| sim.destroy_group(id)),
                _ => self.sim.crash(id),
            }
        }
        self.check_served(&format!("group {} has other members", group + 1), false)
    }

    fn change_members(&mut self, group: usize, members: BTreeSet<NodeId>) -> Verdict {
        let has_changed = |sim: &mut Engine| {
            let is_done = |id: &NodeId| {
                sim.status(*id).is_some_and(|status| status.voters.iter().eq(&members) && status.changing_to.is_none())
            };
            members.iter().all(is_done) && sim.leader().is_some_and(|leader| members.contains(&leader))
        };
        for _ in 0..BOUND.as_secs() {
            self.sim.with_group(group, |sim| {
                let wanted = sim.membership(members.iter().copied(), []);
                sim.leader().map(|leader| sim.change_membership(leader, wanted))
            });
            self.run_until(Duration::from_secs(1), |_| false)?;
            if self.sim.with_group(group, has_changed) {
                self.groups[group].0 = members;
                return Ok(());
            }
        }
        self.sim.require(false, &format!("group {} gets the members {members:?}", group + 1))
    }

    /// Checks that a new client finds a group through hosts that are no members of it, if there is a way.
    fn check_new_client<C: RemoteClients>(&mut self, group: usize) -> Verdict {
        // Hosts forget a removed member after two election timeouts.
        self.run_until(3 * self.sim.setup.settings.election_timeout_min(), |_| false)?;
        let members = self.groups[group].0.clone();
        let others = self.sim.ids().into_iter().filter(|id| self.sim.is_up(*id) && !members.contains(id));
        let mut given = BTreeSet::new();
        for id in others {
            if self.chance.happens(800_000) {
                given.insert(id);
            }
        }
        let mut known = given.clone();
        for _ in self.sim.ids() {
            known.extend(known.clone().into_iter().flat_map(|host| self.sim.network.known_hosts(host)));
        }
        if known.is_disjoint(&members) {
            return Ok(());
        }
        self.add_client::<C>(&given, vec![(group, Habit::Reads)]);
        self.check_served("a new client has started", false)?;
        self.clients.pop();
        self.sim.situations.group_found_on_other_hosts += 1;
        Ok(())
    }

    /// Checks that each user gets an answer to a request that it begins when its group has a healthy leader.
    fn check_served(&mut self, after: &str, wakes_resting: bool) -> Verdict {
        let has_leaders =
            self.run_until(BOUND, |scenario| (0..scenario.groups.len()).all(|group| scenario.is_led(group)))?;
        self.sim.require(has_leaders, &format!("each group has a leader after {after}"))?;
        let users = self.clients.iter().flat_map(|client| &client.users);
        users.for_each(|user| user.is_awaited.set(wakes_resting || user.habit != Habit::Rests));
        self.run_until(BOUND, |scenario| scenario.unserved().is_none())?;
        let Some((plan, user)) = self.unserved() else { return Ok(()) };
        let group = user.group;
        let habit = user.habit;
        let error = user.last_error.borrow();
        let seconds = BOUND.as_secs();
        let what = format!(
            "{after}, and group {group} has a leader, but a client is not served within {seconds}s: {habit:?}, {plan:?}; \
             its last error: {error}"
        );
        Err(Violation { invariant: "remote_client_is_served", node: None, what })
    }

    /// Returns whether a majority of a group's members follows a leader that runs.
    fn is_led(&mut self, group: usize) -> bool {
        let members = &self.groups[group].0;
        self.sim.with_group(group, |sim| {
            let leader = sim.leader().filter(|id| sim.node(*id).pauses == 0);
            let Some(leader) = leader else { return false };
            let follows = |id: &&NodeId| {
                let Some(status) = sim.status(**id) else { return false };
                !sim.network.is_cut((leader, **id)) && status.leader_id == Some(leader)
            };
            members.iter().filter(follows).count() * 2 > members.len()
        })
    }

    fn unserved(&self) -> Option<(&ClientPlan, &User)> {
        let mut users = self.clients.iter().flat_map(|client| client.users.iter().map(|user| (&client.plan, &**user)));
        users.find(|(_, user)| user.is_awaited.get())
    }

    /// Runs the servers and the clients until `wanted` holds. Returns whether it did within `limit`.
    fn run_until(&mut self, limit: Duration, mut wanted: impl FnMut(&mut Self) -> bool) -> Result<bool, Violation> {
        let end = self.sim.now() + limit;
        let waker = Waker::from(Arc::clone(&self.woken));
        loop {
            self.clock.wake_due_timers();
            self.sim.checks.at(self.sim.now_us());
            while self.woken.0.swap(false, Ordering::Relaxed) {
                // Ignore the result, because the tasks of the clients never end.
                let _ = Pin::new(&mut self.tasks).poll(&mut Context::from_waker(&waker));
            }
            let is_done = wanted(self);
            if is_done || self.sim.now() >= end {
                return Ok(is_done);
            }
            let next = self.clock.next_timer_expiry().map_or(end, Duration::from_micros).min(end);
            self.sim.run_until(next.saturating_sub(self.sim.now()), |_| self.woken.0.load(Ordering::Relaxed))?;
        }
    }

    fn any<T: Copy>(&mut self, among: impl Iterator<Item = T>) -> T {
        *self.chance.pick(&among.collect::<Vec<_>>())
    }
}
