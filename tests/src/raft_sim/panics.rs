//! The runs of `--mistakes --panics`: a supervised program whose old build panics in calls, timers and messages, and whose new build
//! does not. Amid the faults, an operator upgrades, rolls back, moves shards, replaces machines, and follows advice, while workers run.
//!
//! The checks see only what callers are told, and what the members answer.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::{Rc, Weak};
use std::time::Duration;

use raft_actor::HostBuilder;
use raft_actor::consensus::{NodeId, Settings};
use raft_actor::handle::FaultCause;
use raft_simulator::internal::programs::{NoMachine, World};
use raft_simulator::{Failure, FaultKind, Report, SimCluster, SimRng, Violation};

use super::RunConfig;
use super::mistakes::machines::{Machines, SPARES};
use purses::{Ledger, Mailbox, Outcome, Process, has_receipt, panics_in_call};

mod purses;

const TICK: Duration = Duration::from_millis(100);
/// Maximum time for each step after the faults.
const PATIENCE: Duration = Duration::from_secs(90);

#[derive(Default)]
struct Seen {
    /// The servers whose next start has the new build.
    corrected: BTreeSet<NodeId>,
    processes: BTreeMap<NodeId, Weak<Process>>,
    outcomes: BTreeMap<u64, Outcome>,
    /// The longest list of payments that any member has shown.
    paid: Vec<u64>,
    mailbox: Mailbox,
    violation: Option<Violation>,
}

impl Seen {
    fn require(&mut self, holds: bool, invariant: &'static str, what: impl FnOnce() -> String) {
        self.violation =
            self.violation.take().or_else(|| (!holds).then(|| Violation { invariant, node: None, what: what() }));
    }

    fn on_outcome(&mut self, id: u64, outcome: Outcome) {
        self.require(outcome != Outcome::Panicked || panics_in_call(id), "other_calls_go_on", || {
            format!("payment {id} has failed")
        });
        self.outcomes.insert(id, outcome);
        self.check_failed_calls();
    }

    fn on_ledger(&mut self, node: NodeId, Ledger { paid, fired, .. }: &Ledger) {
        let known = self.paid.clone();
        let what = || format!("n{node} has paid {paid:?}, and fired {fired:?}");
        self.require(paid.starts_with(&known) || known.starts_with(paid), "members_agree", || {
            format!("{} after {known:?}", what())
        });
        self.require(BTreeSet::from_iter(paid).len() == paid.len(), "applied_once", what);
        self.require(paid.starts_with(fired), "waiting_work_keeps_its_order", what);
        if paid.len() > known.len() {
            self.paid.clone_from(paid);
            self.check_failed_calls();
        }
    }

    fn check_failed_calls(&mut self) {
        let has_failed = |id: &u64| matches!(self.outcomes.get(id), Some(Outcome::Panicked | Outcome::Refused));
        let wrong = self.paid.iter().copied().find(has_failed);
        self.require(wrong.is_none(), "failed_call_has_no_effect", || {
            format!("payment {wrong:?} has failed, and was made")
        });
    }
}

struct Operator<'a> {
    world: &'a mut World,
    chance: SimRng,
    seen: Rc<RefCell<Seen>>,
    payments: u64,
    machines: Machines,
}

/// Runs the cluster of this seed. If `traced`, every event goes to standard output.
///
/// # Errors
/// If a check fails.
pub fn run(run: &RunConfig, traced: bool) -> Result<Report, Box<Failure>> {
    let mut chance = SimRng::new(run.seed ^ u64::from_be_bytes(*b"handlers"));
    let settings = Settings {
        election_timeout_ms_min: 300,
        heartbeat_ms: 100,
        snapshot_entries: *chance.pick(&[15, 40, 10_000]),
        log_tail_entries: *chance.pick(&[0, 10]),
        ..Settings::default()
    };
    let cluster = SimCluster::<NoMachine>::of(run.nodes)
        .allow_mixed_builds()
        .joiners(SPARES)
        .settings(settings)
        .work_takes_no_time(run.no_time);
    let faults = run.planned();
    let has_entities = run.entities;
    if traced { cluster.traced() } else { cluster }.run_program(run.seed, |world| {
        let machines = Machines::new(world, run.nodes);
        let mut operator = Operator::install(world, machines, chance, has_entities);
        operator.pay_until(Outcome::Paid)?;
        operator.pay_until(Outcome::Panicked)?;
        operator.world.add_faults(&faults, operator.world.now());
        operator.work_amid_faults(run.lasting, run.faults.contains(FaultKind::WipedDisk))?;
        operator.heal(has_entities)
    })
}

impl<'a> Operator<'a> {
    fn install(world: &'a mut World, machines: Machines, chance: SimRng, has_entities: bool) -> Self {
        let seen = Rc::new(RefCell::new(Seen::default()));
        let of_program = Rc::clone(&seen);
        let program = move |node, builder: HostBuilder| -> futures_util::future::LocalBoxFuture<'static, _> {
            let seen = Rc::clone(&of_program);
            let is_corrected = of_program.borrow().corrected.contains(&node);
            Box::pin(async move {
                let process = Rc::new(
                    purses::start(
                        builder.executable(1 + u64::from(is_corrected)).supervised(),
                        is_corrected,
                        has_entities,
                    )
                    .await?,
                );
                seen.borrow_mut().processes.insert(node, Rc::downgrade(&process));
                let worker = process.client.deliver_receipts(seen.borrow().mailbox.clone());
                tokio::task::spawn_local(async move {
                    let Some(end) = worker.await else { return };
                    seen.borrow_mut()
                        .require(false, "worker_outlasts_a_halt", || format!("that of n{node} ends {end}"));
                });
                let host = process.host.clone();
                tokio::task::spawn_local(async move { process.host.stopped().await });
                Ok(host)
            })
        };
        world.keep_default_state_checks();
        world.install_program(Box::new(program), &[]);
        Self { world, chance, seen, payments: 0, machines }
    }

    fn spawn(&mut self, node: NodeId, request: impl AsyncFnOnce(Rc<Process>, Rc<RefCell<Seen>>) + 'static) {
        let process = self.seen.borrow().processes.get(&node).and_then(Weak::upgrade);
        if let Some(process) = process {
            self.world.spawn_on(node, Box::pin(request(process, Rc::clone(&self.seen))));
        }
    }

    fn any_node(&mut self) -> NodeId {
        *self.chance.pick(&self.machines.ids())
    }

    fn pay(&mut self) {
        self.payments += 1;
        let node = self.any_node();
        let id = self.payments;
        let has_key = self.chance.happens(300_000);
        self.spawn(node, async move |process, seen| {
            let outcome = process.client.pay(id, has_key).await;
            seen.borrow_mut().on_outcome(id, outcome);
        });
    }

    fn pay_until(&mut self, wanted: Outcome) -> Result<(), Violation> {
        let first = self.payments + 1;
        self.wait_for("cluster_serves", |operator| {
            operator.pay();
            operator.seen.borrow().outcomes.range(first..).any(|(_, outcome)| *outcome == wanted)
        })
    }

    fn choose_build(&mut self, node: NodeId, is_corrected: bool) {
        self.seen.borrow_mut().corrected.remove(&node);
        self.seen.borrow_mut().corrected.extend(is_corrected.then_some(node));
        self.world.note(node, if is_corrected { "gets the new build" } else { "gets the old build" });
    }

    fn install_build(&mut self, node: NodeId, is_corrected: bool) {
        self.choose_build(node, is_corrected);
        if !(self.chance.happens(500_000) && self.world.shut_down(node)) {
            self.world.crash(node);
            self.world.start(node);
        }
    }

    fn work_amid_faults(&mut self, duration: Duration, loses_disks: bool) -> Result<(), Violation> {
        let ticks = (duration.as_millis() / TICK.as_millis()) as u64;
        let upgrades_from = self.chance.between(0..=ticks);
        let rollback_parts = *self.chance.pick(&[0, 200_000, 500_000]);
        for tick in 0..ticks {
            (0..self.chance.between(0..=3)).for_each(|_| self.pay());
            let node = self.any_node();
            let other = self.any_node();
            self.spawn(node, async move |process, seen| {
                process.client.ledger(true).await.iter().for_each(|ledger| seen.borrow_mut().on_ledger(node, ledger));
            });
            if tick >= upgrades_from && self.chance.happens(80_000) {
                let is_rollback = self.chance.happens(rollback_parts);
                self.install_build(node, !is_rollback);
            } else if self.chance.happens(30_000) {
                self.spawn(node, async move |process, _| process.move_shard(tick as u32, node, other).await);
            } else if loses_disks && self.chance.happens(20_000) && self.world.can_spare(node) {
                self.replace_machine(node);
            } else if self.chance.happens(30_000) {
                self.correct_halt(node)?;
            }
            self.pause()?;
        }
        Ok(())
    }

    /// Empties the disk of a server, or lets a spare one take its place.
    fn replace_machine(&mut self, old: NodeId) {
        let spare = if self.chance.happens(500_000) { self.machines.take_spare_for(old) } else { None };
        let new = spare.unwrap_or(old);
        let is_corrected = self.chance.happens(500_000);
        self.choose_build(new, is_corrected);
        self.machines.join(self.world, new);
    }

    /// Replaces the disks with which servers refuse to start, and asks the cluster for the changes that are due.
    fn change_members(&mut self) {
        for node in self.machines.ids() {
            if self.world.is_lost(node) {
                self.machines.join(self.world, node);
            }
        }
        for change in self.machines.due_changes(self.world) {
            let asked = self.any_node();
            self.spawn(asked, async move |process, _| change.request(&process.host, process.admin.as_ref()).await);
        }
    }

    /// Starts the corrected build if a member of this server has halted at a panic. Only the old build has those, also in a replay.
    fn correct_halt(&mut self, node: NodeId) -> Result<(), Violation> {
        let Some(process) = self.seen.borrow().processes.get(&node).and_then(Weak::upgrade) else { return Ok(()) };
        let halt = process.host.admins().into_iter().find_map(|member| member.status().cannot_apply.clone());
        drop(process);
        let Some(halt) = halt else { return Ok(()) };
        if matches!(halt.cause, FaultCause::Panicked | FaultCause::ReplayDiffers) {
            self.install_build(node, true);
        }
        Ok(())
    }

    /// Ends the faults, checks that one corrected member is enough, and then that a corrected cluster finishes all waiting work.
    fn heal(&mut self, has_entities: bool) -> Result<(), Violation> {
        self.world.heal_all();
        self.world.restart_damaged_servers();
        self.wait_for("cluster_heals", |operator| {
            operator.world.is_calm() && operator.machines.ids().into_iter().all(|node| operator.world.is_up(node))
        })?;
        let nodes = self.machines.ids();
        // A member that has lost entries cannot lead.
        let is_whole = self.machines.are_settled() && nodes.iter().all(|node| self.world.can_spare(*node));
        for (count, node) in nodes.iter().enumerate() {
            self.install_build(*node, true);
            // A shard has only three members.
            if (is_whole && (!has_entities || count + 3 >= nodes.len())) || count + 1 == nodes.len() {
                self.pay_until(Outcome::Paid)?;
            }
        }
        self.wait_for("new_disks_are_added", |operator| operator.machines.are_settled())?;
        // Every payment has ended by then.
        (0..60).try_for_each(|_| self.pause())?;
        let finished = Rc::new(RefCell::new(BTreeSet::new()));
        self.wait_for("waiting_work_runs", |operator| {
            let node = operator.any_node();
            let finished_here = Rc::clone(&finished);
            operator.spawn(node, async move |process, seen| {
                let Some(ledger) = process.client.ledger(false).await else { return };
                seen.borrow_mut().on_ledger(node, &ledger);
                let is_done = ledger.fired == ledger.paid && (!has_entities || ledger.credited == ledger.paid);
                if is_done && !finished_here.borrow().contains(&node) && process.agrees().await {
                    finished_here.borrow_mut().insert(node);
                }
            });
            finished.borrow().len() == operator.machines.ids().len()
        })?;
        self.wait_for("receipts_are_delivered", |operator| {
            let seen = operator.seen.borrow();
            seen.paid.iter().all(|id| !has_receipt(*id) || seen.mailbox.has(*id))
        })?;
        let mut seen = self.seen.borrow_mut();
        let lost = seen
            .outcomes
            .iter()
            .find(|(id, outcome)| **outcome == Outcome::Paid && !seen.paid.contains(id))
            .map(|(id, _)| *id);
        seen.require(lost.is_none(), "nothing_is_lost", || format!("payment {lost:?} was acknowledged"));
        seen.violation.take().map_or(Ok(()), Err)
    }

    fn pause(&mut self) -> Result<(), Violation> {
        self.change_members();
        self.world.run_for(TICK)?;
        self.seen.borrow_mut().violation.take().map_or(Ok(()), Err)
    }

    fn wait_for(&mut self, invariant: &'static str, mut holds: impl FnMut(&mut Self) -> bool) -> Result<(), Violation> {
        let end = self.world.now() + PATIENCE;
        while !holds(self) {
            if self.world.now() >= end {
                let seen = self.seen.borrow();
                let members =
                    seen.processes.values().filter_map(Weak::upgrade).flat_map(|process| process.host.admins());
                let members = members.map(|member| {
                    let status = member.status();
                    (
                        status.node_id.get(),
                        member.group().get(),
                        status.role,
                        status.cannot_apply.as_ref().map(|entry| entry.cause),
                    )
                });
                return Err(Violation {
                    invariant,
                    node: None,
                    what: format!("long after the faults: {:?}", Vec::from_iter(members)),
                });
            }
            self.pause()?;
        }
        Ok(())
    }
}
