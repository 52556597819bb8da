//! What clients and the operator do amid the faults. The seed chooses each step.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;

use raft_actor::consensus::{GroupId, LogIndex, NodeId};
use raft_actor::handle::{FaultCause, RepairError, RepairOptions};
use raft_actor::internal::sim_disk::SimDisk;
use raft_actor::{HostBuilder, Status, StopReason};
use raft_simulator::internal::programs::World;
use raft_simulator::{SimRng, Violation};
use tokio::sync::oneshot;

use super::machines::Machines;
use super::observer::{NEW_BUILD, OLD_BUILD, Observer, observe};
use super::tills::{self, MEMO, Shop};
use super::{Mistake, Plan, require};

/// The time between two steps.
pub(super) const TICK: Duration = Duration::from_millis(100);
/// The timeout of a repair or a purge amid faults.
const TIMEOUT: Duration = Duration::from_secs(4);

/// Gives the outcome of a repair, or `None` if the server that was asked has no such member.
pub(super) type Repair = oneshot::Receiver<Option<Result<(), RepairError>>>;

pub(super) struct Operator<'a> {
    pub(super) world: &'a mut World,
    pub(super) machines: Machines,
    pub(super) plan: Plan,
    pub(super) chance: SimRng,
    disks: BTreeMap<NodeId, SimDisk>,
    /// Each request in progress holds a clone.
    pub(super) requests: Rc<()>,
    payments: u64,
    /// The build that all servers have to get, once an upgrade has begun.
    pub(super) target: Option<u64>,
    /// Whether a loss has led to a build that keeps the stored name of a field. Each later deploy has that build.
    pub(super) has_correction: bool,
    /// The servers that were told to accept a refused replay since the members were last equal.
    pub(super) accepted_replays: BTreeSet<NodeId>,
    pub(super) clients_write: bool,
}

fn failures(disk: &SimDisk) -> u64 {
    let happened = disk.happened();
    happened.failed_syncs + happened.failed_reads + happened.full_writes
}

impl<'a> Operator<'a> {
    /// Starts the program on all servers.
    pub(super) fn install(world: &'a mut World, machines: Machines, plan: Plan, chance: SimRng) -> Self {
        Observer::install(plan, &world.ids(), world.running_server());
        let disks = BTreeMap::from_iter(world.ids().into_iter().map(|node| (node, world.disk(node))));
        let all = disks.clone();
        let hosts = machines.ids().len();
        let program = move |node, builder: HostBuilder| -> futures_util::future::LocalBoxFuture<'static, _> {
            let disk = all[&node].clone();
            let before = failures(&all[&node]);
            let (build, accepts) = observe(|seen| seen.on_start(node, before));
            let builder = accepts.iter().fold(builder.executable(build), |builder, name| builder.accept_replay(name));
            let builder = plan.check_state_every.into_iter().fold(builder, HostBuilder::check_state_every);
            Box::pin(async move {
                let shop = tills::start(builder, plan, hosts).await?;
                observe(|seen| seen.server(node).process.shop = Rc::downgrade(&shop));
                for worker in shop.clients.iter().filter(|_| plan.has_workers).map(|client| client.deliver_receipts()) {
                    tokio::task::spawn_local(async move {
                        let Some(end) = worker.await else { return };
                        observe(|seen| {
                            seen.require(false, "worker_outlasts_a_halt", || format!("one of n{node} ends {end}"))
                        });
                    });
                }
                let host = shop.host.clone();
                tokio::task::spawn_local(async move {
                    let is_clean = matches!(shop.host.stopped().await, StopReason::ShutDown);
                    if is_clean && failures(&disk) == before && !disk.was_killed_as_scheduled() {
                        observe(|seen| (0..plan.tills).for_each(|till| seen.on_clean_stop(node, till)));
                    }
                });
                Ok(host)
            })
        };
        world.keep_default_state_checks();
        world.install_program(Box::new(program), &[]);
        Self {
            world,
            machines,
            plan,
            chance,
            disks,
            requests: Rc::default(),
            payments: 0,
            target: None,
            has_correction: false,
            accepted_replays: BTreeSet::new(),
            clients_write: false,
        }
    }

    pub(super) fn finish(self) {
        observe(|seen| self.world.situations_mut().add(&seen.counts));
    }

    pub(super) fn work_amid_faults(&mut self, duration: Duration, is_last_round: bool) -> Result<(), Violation> {
        let ticks = (duration.as_millis() / TICK.as_millis()) as u64;
        let is_idle_upgrade = is_last_round && self.chance.happens(600_000);
        let upgrade_at =
            if is_idle_upgrade { 0 } else { self.chance.between(0..=ticks * (3 - 2 * u64::from(is_last_round))) };
        let restart_parts = *self.chance.pick(&[100_000, 300_000, 1_000_000]);
        let clean_parts = *self.chance.pick(&[0, 500_000, 1_000_000]);
        let repair_parts = if self.plan.keeps_log { 0 } else { *self.chance.pick(&[0, 15_000, 50_000]) };
        for tick in 0..ticks {
            if tick == upgrade_at && self.plan.mistake != Mistake::Flaw {
                self.target = Some(NEW_BUILD);
            }
            let old = self.nodes_to_upgrade();
            for node in &old {
                if self.chance.happens(restart_parts) {
                    let is_clean = self.chance.happens(clean_parts);
                    self.restart_with(*node, NEW_BUILD, is_clean);
                }
            }
            let node = self.any_node();
            let till = self.chance.between(0..=self.plan.tills - 1);
            if (old.is_empty() || !is_idle_upgrade) && self.chance.happens(700_000) {
                self.pay(node, till);
            }
            self.read(till);
            if self.plan.mistake == Mistake::Flaw && self.chance.happens(40_000) {
                observe(|seen| seen.server(node).has_flaw = true);
                // The flaw may also strike in a replay.
                if self.chance.happens(300_000) {
                    let is_clean = self.chance.happens(clean_parts);
                    self.restart_with(node, OLD_BUILD, is_clean);
                }
            }
            if self.chance.happens(repair_parts) {
                self.repair_amid_faults(till)?;
            }
            if self.chance.happens(repair_parts / 2) {
                let removes_old_states = self.chance.happens(700_000);
                drop(self.purge(node, removes_old_states, TIMEOUT));
            }
            if self.chance.happens(100_000) {
                self.answer_refusals();
            }
            self.pause(TICK)?;
        }
        Ok(())
    }

    /// Lets time pass, and checks that each alarm has a reason.
    pub(super) fn pause(&mut self, duration: Duration) -> Result<(), Violation> {
        self.world.run_until(duration, |_| observe(|seen| seen.violation.is_some()))?;
        observe(|seen| seen.violation.take()).map_or(Ok(()), Err)?;
        self.count_situations();
        (0..self.plan.tills).try_for_each(|till| self.check_verdicts(till))?;
        for (node, shop) in self.machines.ids().into_iter().filter_map(|node| Some((node, shop(node)?))) {
            for admin in shop.host.admins() {
                let till = (0..self.plan.tills)
                    .find(|till| shop.member(*till).is_some_and(|its| its.group() == admin.group()));
                self.check_alarms(node, till, &admin.status())?;
                if let Some(till) = till.filter(|_| self.plan.deploys) {
                    self.watch_member(node, till, admin.group(), &admin.status());
                }
            }
        }
        Ok(())
    }

    /// Notes the state of a member that would answer with it. A read would not do, because only the leader of a shard answers those.
    ///
    /// The commit index that a member knows may lie before entries that it has applied in its last run: a new leader has yet to commit an
    /// entry of its own term (§8), or the leader's message is old. The member is then still in its replay, even if it has applied all
    /// payments, because the state that it has recorded may be that of a later entry. It answers nothing until it has compared that state.
    /// If it did, `on_served` would see that.
    fn watch_member(&self, node: NodeId, till: u64, group: GroupId, status: &Status) {
        let has_replayed = status.last_applied >= self.end_of_replay(node, till, group);
        let term_began = status.log_terms.last().filter(|first| first.term == status.term);
        let knows_commit = term_began.map_or(status.last_log_index, |first| first.index) <= status.commit_index;
        let is_up_to_date = status.leader_id.is_some() && knows_commit && status.last_applied >= status.commit_index;
        match status.cannot_apply.as_ref().map(|entry| entry.cause) {
            None if is_up_to_date && has_replayed => observe(|seen| seen.on_ready(node, till)),
            Some(FaultCause::Diverged) => _ = observe(|seen| seen.server(node).process.serving.remove(&till)),
            None | Some(_) => {}
        }
    }

    /// Returns an entry beyond which no earlier process of this server has applied the log.
    fn end_of_replay(&self, node: NodeId, till: u64, group: GroupId) -> LogIndex {
        let committed = || self.world.observe_group(group).committed;
        observe(|seen| *seen.server(node).process.replay_ends.entry(till).or_insert_with(committed))
    }

    fn check_alarms(&self, node: NodeId, till: Option<u64>, status: &Status) -> Result<(), Violation> {
        observe(|seen| {
            let has_differed = seen.has_differed;
            let may_lose_field = self.plan.mistake == Mistake::Move;
            let process = &seen.servers[&node].process;
            let Status { cannot_apply, diverged, .. } = status;
            let cause = cannot_apply.as_ref().map(|entry| entry.cause);
            let has_reason = match cause {
                None => true,
                Some(FaultCause::AwaitsRepair) => !self.plan.keeps_log,
                Some(FaultCause::Diverged) => {
                    let verdicts = till.and_then(|till| seen.verdicts.get(&till));
                    verdicts
                        .zip(cannot_apply.as_ref())
                        .is_some_and(|(verdicts, fault)| verdicts.may_stop_at(fault.index))
                }
                Some(FaultCause::ReplayDiffers) if may_lose_field => process.has_skipped_chips,
                Some(FaultCause::ReplayDiffers) => {
                    // The build that has computed the results finds its data.
                    let is_changed = refused_build(status).map(|(build, _)| build) != Some(process.build);
                    process.has_other_result && (is_changed || self.plan.mistake == Mistake::Flaw)
                }
                Some(_) => false,
            };
            let what = || format!("n{node} reports {cannot_apply:?}, and that {diverged:?} have diverged");
            require(has_reason && (diverged.is_empty() || has_differed), "no_false_alarm", what)?;
            let has_stop_state = till.is_some_and(|till| process.stopped_before.contains(&till))
                && failures(&self.disks[&node]) == process.disk_failures;
            let has_other_results = cause == Some(FaultCause::ReplayDiffers) && !may_lose_field;
            require(!has_stop_state || !has_other_results, "clean_stop_keeps_results", what)
        })
    }

    pub(super) fn any_node(&mut self) -> NodeId {
        *self.chance.pick(&self.machines.ids())
    }

    pub(super) fn status(&self, node: NodeId, till: u64) -> Option<std::sync::Arc<Status>> {
        Some(shop(node)?.member(till)?.status())
    }

    pub(super) fn cause(&self, node: NodeId, till: u64) -> Option<FaultCause> {
        Some(self.status(node, till)?.cannot_apply.as_ref()?.cause)
    }

    /// Runs a request on a server. The result is dropped if that does not run, or crashes.
    pub(super) fn spawn<R: 'static>(
        &self,
        node: NodeId,
        request: impl AsyncFnOnce(Rc<Shop>) -> R + 'static,
    ) -> oneshot::Receiver<R> {
        let (done, result) = oneshot::channel();
        let in_progress = Rc::clone(&self.requests);
        if let Some(shop) = shop(node) {
            self.world.spawn_on(node, Box::pin(async move { drop((done.send(request(shop).await), in_progress)) }));
        }
        result
    }

    /// Returns the id of the payment.
    pub(super) fn pay(&mut self, node: NodeId, till: u64) -> u64 {
        self.payments += 1;
        let id = self.payments * self.plan.tills + till;
        drop(self.spawn(node, async move |shop| {
            let booking = shop.clients[till as usize].pay(id).await;
            booking.iter().for_each(|booking| observe(|seen| seen.on_acknowledged(booking)));
        }));
        id
    }

    pub(super) fn read(&mut self, till: u64) {
        let node = self.any_node();
        let is_local = self.chance.happens(600_000);
        let due = if is_local { Vec::new() } else { observe(|seen| seen.acknowledged(till)) };
        drop(self.spawn(node, async move |shop| {
            let Some(bookings) = shop.clients[till as usize].bookings(is_local).await else { return };
            let has_all = Vec::from_iter(bookings.iter().map(|booking| booking.id)).starts_with(&due);
            observe(|seen| seen.require(has_all, "nothing_is_lost", || format!("{bookings:?} lacks one of {due:?}")));
        }));
    }

    pub(super) fn nodes_to_upgrade(&self) -> Vec<NodeId> {
        let is_old =
            |node: &NodeId| self.target.is_some_and(|target| observe(|seen| seen.server(*node).installed) != target);
        self.machines.ids().into_iter().filter(is_old).collect()
    }

    pub(super) fn restart_with(&mut self, node: NodeId, build: u64, is_clean: bool) {
        observe(|seen| seen.on_installed(node, build));
        self.world.note(node, if build == OLD_BUILD { "gets the old build" } else { "gets the new build" });
        if !(is_clean && self.world.shut_down(node)) {
            if self.chance.happens(500_000) {
                self.world.crash(node)
            } else {
                self.world.crash_machine(node)
            }
            self.world.start(node);
        }
    }

    /// Returns the build whose results a member cannot replay, and the value that accepts the new results, if the member offers that.
    pub(super) fn refusal_of(&self, node: NodeId) -> Option<(u64, Option<String>)> {
        let refuses = |till: &u64| self.cause(node, *till) == Some(FaultCause::ReplayDiffers);
        let status = self.status(node, (0..self.plan.tills).find(refuses)?)?;
        let other = if observe(|seen| seen.server(node).process.build) == NEW_BUILD { OLD_BUILD } else { NEW_BUILD };
        Some(refused_build(&status).map_or((other, None), |(build, name)| (build, Some(name))))
    }

    /// Starts the earlier build on each member whose replay differs, or accepts the new results, whatever the member advises. A member that has
    /// lost a field gets the build that reads both of its names.
    pub(super) fn answer_refusals(&mut self) {
        for node in self.machines.ids() {
            let Some((earlier, name)) = self.refusal_of(node) else { continue };
            if self.plan.mistake == Mistake::Move {
                self.correct_loss(node);
                continue;
            }
            let accepts = self.chance.happens(400_000) && name.is_some();
            self.world.note(node, if accepts { "accepts its replay" } else { "goes back" });
            self.accepted_replays.extend(accepts.then_some(node));
            let build = observe(|seen| {
                *(if accepts {
                    &mut seen.counts.mistake_replay_accepted
                } else {
                    &mut seen.counts.mistake_went_back
                }) += 1;
                seen.server(node).accepts = name.filter(|_| accepts);
                if accepts { seen.server(node).installed } else { earlier }
            });
            self.restart_with(node, build, false);
        }
    }

    /// Begins a repair. Often a member is absent, or a member or the source is lost in the middle of it.
    fn repair_amid_faults(&mut self, till: u64) -> Result<(), Violation> {
        let source = self.any_node();
        let other = self.any_node();
        let is_forced = self.chance.happens(700_000);
        let trouble = self.chance.between(0..=5);
        let lost = self.machines.ids().into_iter().find(|id| self.world.is_lost(*id));
        match (trouble, lost) {
            (0, None) if other != source => self.world.switch_off(other),
            (0 | 1, Some(lost)) => self.world.switch_on(lost),
            _ => {}
        }
        drop(self.repair(till, source, is_forced, TIMEOUT));
        let ids = self.machines.ids();
        let waits = |node| {
            let status = shop(node).and_then(|shop| shop.member(till)).map(|member| member.status());
            status.is_some_and(|its| its.cannot_apply.as_ref().is_some_and(|its| its.cause == FaultCause::AwaitsRepair))
        };
        if trouble < 3 || !self.world.run_until(5 * TICK, |_| ids.iter().copied().any(waits))? {
            return Ok(());
        }
        self.count_situations();
        self.world.run_for(Duration::from_micros(self.chance.between(0..=20_000)))?;
        if trouble == 3 && lost.is_none() {
            observe(|seen| seen.counts.mistake_repair_lost_its_source += 1);
            self.world.switch_off(source);
        } else {
            observe(|seen| seen.counts.mistake_repair_met_a_crash += 1);
            let victim = *self.chance.pick(&[source, other]);
            self.restart_with(victim, observe(|seen| seen.server(victim).installed), false);
        }
        Ok(())
    }

    pub(super) fn repair(&mut self, till: u64, source: NodeId, is_forced: bool, timeout: Duration) -> Repair {
        self.world.note(source, "is the source of a repair");
        // The outvoted state may now become that of all members.
        observe(|seen| {
            let chosen = seen.server(source).outvoted.remove(&till);
            seen.servers.values_mut().for_each(|its| its.outvoted.retain(|_, wrong| Some(&*wrong) != chosen.as_ref()));
            seen.is_repairing = true;
        });
        let node = self.any_node();
        self.spawn(node, async move |shop| {
            let repair =
                shop.member(till)?.with_timeout(timeout).repair(source, RepairOptions::default().force(is_forced));
            Some(repair.await.map(|repaired| {
                observe(|seen| {
                    let last = seen.repaired_at.entry(till).or_default();
                    *last = repaired.index.get().max(*last);
                    seen.counts.mistake_repaired += 1;
                });
            }))
        })
    }

    /// Purges, and then searches all disks for the memos that were overwritten before.
    pub(super) fn purge(
        &mut self,
        node: NodeId,
        removes_old_states: bool,
        timeout: Duration,
    ) -> oneshot::Receiver<Result<(), String>> {
        self.world.note(node, "purges");
        self.machines
            .ids()
            .into_iter()
            .filter(|_| removes_old_states)
            .for_each(|id| self.world.remove_files(id, "before-repair-"));
        let overwritten = |till| observe(|seen| seen.acknowledged(till)).into_iter().rev().skip(1);
        let deleted = Vec::from_iter((0..self.plan.tills).flat_map(overwritten));
        let mut disks = self.disks.clone();
        disks.retain(|node, _| self.machines.ids().contains(node));
        self.spawn(node, async move |shop| {
            shop.host.purge(timeout).await.map_err(|error| error.to_string())?;
            for (node, disk, path) in
                disks.iter().flat_map(|(node, disk)| disk.files().into_iter().map(move |path| (node, disk, path)))
            {
                let text =
                    disk.with_durable(&path, |bytes| String::from_utf8_lossy(bytes).into_owned()).unwrap_or_default();
                let mut memos = text.split(MEMO).skip(1).filter_map(|rest| rest.get(..6)?.parse::<u64>().ok());
                let left = memos.find(|id| deleted.contains(id));
                let what = || format!("{} of n{node} has the memo of payment {left:?}", path.display());
                observe(|seen| seen.require(left.is_none(), "purge_erases", what));
            }
            observe(|seen| seen.counts.mistake_purged += 1);
            Ok(())
        })
    }
}

pub(super) fn shop(node: NodeId) -> Option<Rc<Shop>> {
    observe(|seen| seen.server(node).process.shop.upgrade())
}

/// Returns the build that a member names whose replay differs, and the value that accepts the new results.
fn refused_build(status: &Status) -> Option<(u64, String)> {
    let name = name_to_accept(&status.cannot_apply.as_ref()?.reason)?;
    Some((u64::from_str_radix(name.get(..8)?, 16).ok()?, name))
}

/// Returns the value for `accept_replay` that a text names.
pub(super) fn name_to_accept(text: &str) -> Option<String> {
    word_after(text, "accept_replay to ").map(str::to_owned)
}

pub(super) fn word_after<'a>(text: &'a str, phrase: &str) -> Option<&'a str> {
    let (_, rest) = text.split_once(phrase)?;
    let word = rest.split(|letter: char| !letter.is_ascii_alphanumeric() && !matches!(letter, '-' | ',')).next()?;
    Some(word.trim_end_matches(','))
}
