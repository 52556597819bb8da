//! The course of a simulated run: faults, recovery and checks, in the original cluster and in a restored one.

use std::collections::BTreeSet;
use std::rc::Rc;
use std::time::{Duration, SystemTime};

use bytes::Bytes;
use futures_util::{StreamExt, TryStreamExt, stream};
use raft_actor::NodeId;
use raft_simulator::internal::programs::World;
use raft_simulator::{FaultKind, InterceptAction, Violation};
use tokio::sync::oneshot;
use tokio::sync::oneshot::error::TryRecvError;

use super::build::Build;
use super::hosts::{FinalStep, Hosts, RunningHost};
use super::operator::Operator;
use super::outages::ViewChecks;
use super::placement_checks::{PlacementChecks, require};
use super::plan::RunPlan;
use super::restore_clients::{RestoreClients, Seen};
use crate::api::admin::EntityAdmin;
use crate::api::backup::file::SalvageReport;
use crate::protocol::AdminError;

/// How often the operator and the checks of the placement look at the cluster.
const TICK: Duration = Duration::from_millis(100);
/// Maximum time for each step after the faults. It includes the longest pause between two hand-overs of a leader.
const RECOVERY_MAX: Duration = Duration::from_secs(180);
/// Maximum length of the outage after which no shard may have moved.
const SHORT_OUTAGE_MAX: Duration = Duration::from_secs(3);
/// The date of a restore, which is in 2027.
const RESTORE_UNIX_TIME: Duration = Duration::from_secs(1_800_000_000);

#[derive(Clone)]
pub(super) struct Backup {
    pub(super) began: Duration,
    /// How long it took until all shards had made their copies.
    pub(super) cut_duration: Duration,
    pub(super) records: Vec<Bytes>,
    pub(super) salvage: Option<SalvageReport>,
}

/// What the hosts run before an upgrade.
#[derive(Clone, Copy)]
pub(super) enum OldBuild<'a> {
    Other(&'a Build),
    /// The new build, with a limit on the version of commands.
    Limited,
}

pub(super) struct Run<'a> {
    pub(super) world: &'a mut World,
    pub(super) plan: &'a RunPlan,
    pub(super) hosts: Rc<Hosts>,
    pub(super) operator: Operator,
    pub(super) placement: PlacementChecks,
    views: ViewChecks,
    version: u32,
}

impl<'a> Run<'a> {
    pub(super) fn start(
        world: &'a mut World,
        plan: &'a RunPlan,
        seed: u64,
        build: &Build,
        old: Option<OldBuild<'_>>,
    ) -> Self {
        let hosts = Hosts::new(world, seed);
        let version = build.version;
        let mut operator = Operator::new(Rc::clone(&hosts), plan.hosts);
        let mut program = (build.program)(&hosts, plan);
        if let Some(old) = old {
            world.situations_mut().entities_upgraded += 1;
            let (old_version, old_program) = match old {
                OldBuild::Other(old) => (old.version, Some((old.program)(&hosts, plan))),
                OldBuild::Limited => (version - 1, None),
            };
            operator.begin_upgrade(old_version, plan.fault_duration);
            let hosts = Rc::clone(&hosts);
            program =
                Box::new(move |node, builder| match (hosts.not_upgraded.borrow().contains(&node), &old_program) {
                    (true, Some(old_program)) => old_program(node, builder),
                    (true, None) => program(node, builder.commands_version_max(old_version)),
                    (false, _) => program(node, builder),
                });
        }
        world.install_program(program, &plan.servers().planned(seed));
        let shared = Rc::clone(&hosts);
        world.intercept(move |sent| {
            if shared.stalled.get() == Some(sent.group) { InterceptAction::Lost } else { InterceptAction::Arrives }
        });
        Self {
            world,
            plan,
            operator,
            hosts,
            placement: PlacementChecks::default(),
            views: ViewChecks::default(),
            version,
        }
    }

    /// Runs the original cluster. Returns the backup whose cut took longest, because most messages have crossed that one.
    pub(super) fn serve(mut self) -> Result<Option<Backup>, Violation> {
        let mut best = None::<Backup>;
        let mut taking = oneshot::channel().1;
        let takes_backups = self.plan.restore_onto.is_some() && !self.plan.salvages;
        while self.world.now() < self.plan.fault_duration {
            if !self.plan.has_rolling_restarts {
                self.operator.disturb(self.world, self.plan);
            } else if self.check_settled().is_ok() {
                self.operator.roll(self.world, self.plan);
            }
            self.tick()?;
            self.views.follow(self.world, &self.hosts, self.placement.voters.keys().copied())?;
            self.hosts.serving.replace(self.operator.ready.clone());
            match taking.try_recv() {
                Ok(Ok(backup)) => best = best.into_iter().chain([backup]).max_by_key(|backup| backup.cut_duration),
                Err(TryRecvError::Closed)
                    if takes_backups && self.placement.voters.len() == self.plan.options.shards as usize =>
                {
                    let hosts = Rc::clone(&self.hosts);
                    taking = self.hosts.spawn(self.world, &self.operator.ready, async move |host| {
                        take_backup(&host.admin, &hosts).await
                    });
                }
                Ok(Err(_)) | Err(_) => {}
            }
        }
        self.hosts.serving.replace(BTreeSet::new());
        self.recover()?;
        if takes_backups && best.is_none() {
            let hosts = Rc::clone(&self.hosts);
            self.wait_for(|_| {
                require(!matches!(taking.try_recv(), Err(TryRecvError::Empty)), "backup_ends", || {
                    "a backup hangs".to_owned()
                })
            })?;
            best = Some(self.complete("backup_ends", async move |host| take_backup(&host.admin, &hosts).await)?);
        }
        self.check_entities()?;
        self.check_quiet_view()?;
        if self.plan.salvages {
            return self.salvage_after_incident().map(Some);
        }
        if self.plan.faults.contains(FaultKind::PowerLoss) && self.hosts.between(0..=1) == 0 {
            self.check_short_outage()?;
        } else {
            self.check_cut_link()?;
        }
        Ok(best)
    }

    /// Restores a backup amid faults. If that fails, it has to succeed after them.
    pub(super) fn restore(mut self, backup: Backup) -> Result<(), Violation> {
        self.hosts.restored_from.set(Some(backup.began));
        self.hosts.salvage.replace(backup.salvage.clone());
        let mut attempt = oneshot::channel().1;
        let mut attempts = 0;
        let version = self.version;
        let clients = Rc::<RestoreClients>::default();
        let shards = self.plan.options.shards;
        let may_write_early = self.hosts.between(0..=7) == 0;
        let mut is_restored = false;
        while !is_restored && self.world.now() < self.plan.fault_duration {
            self.tick()?;
            let visitors = Rc::clone(&clients);
            let hosts = Rc::clone(&self.hosts);
            drop(self.hosts.spawn(self.world, &self.operator.ready, async move |host| {
                visitors.visit_shards(host, hosts, shards).await
            }));
            match attempt.try_recv() {
                Err(TryRecvError::Closed) if !self.operator.ready.is_empty() => {
                    let backup = backup.clone();
                    let clients = Rc::clone(&clients);
                    attempt = self.hosts.spawn(self.world, &self.operator.ready, async move |host| {
                        wait_for_version(&host.admin, version).await?;
                        clients.write_early.set(may_write_early);
                        restore(&host.admin, backup).await
                    });
                    attempts += 1;
                }
                result => is_restored = matches!(result, Ok(Ok(()))),
            }
        }
        self.recover()?;
        self.wait_for(|_| {
            require(!matches!(attempt.try_recv(), Err(TryRecvError::Empty)), "restore_ends", || {
                "a restore hangs".to_owned()
            })
        })?;
        if !is_restored {
            is_restored =
                self.complete("restore_ends", async move |host| match restore(&host.admin, backup).await {
                    // An earlier attempt has succeeded after all. The workload checks that.
                    Err(AdminError::NotEmpty { has_this_backup: true }) if attempts > 0 => Ok(true),
                    Err(AdminError::NotEmpty { .. })
                        if clients.write_early.get() && clients.seen.get() == Seen::Empty =>
                    {
                        Ok(false)
                    }
                    result => result.map(|()| true),
                })?;
        }
        if !is_restored {
            return self.complete("restore_is_all_or_nothing", async move |host| {
                for shard in 0..shards {
                    while host.admin.messages(shard).await.is_err() {
                        host.admin.router.sleep(TICK).await;
                    }
                }
                Ok(())
            });
        }
        self.world.situations_mut().entities_restored += 1;
        self.check_entities()
    }

    fn tick(&mut self) -> Result<(), Violation> {
        self.world.run_until(TICK, |_| self.hosts.violation.borrow().is_some())?;
        self.hosts.violation.take().map_or(Ok(()), Err)?;
        self.operator.check_version(self.world)?;
        self.operator.reconcile(self.world);
        self.placement.follow(self.world, &self.hosts, self.plan)
    }

    pub(super) fn pause(&mut self, duration: Duration) -> Result<(), Violation> {
        let until = self.world.now() + duration;
        self.wait_for(|run| require(run.world.now() >= until, "time_passes", String::new))
    }

    /// Runs until a check passes. Returns its violation if that takes too long.
    fn wait_for<R>(&mut self, mut check: impl FnMut(&Self) -> Result<R, Violation>) -> Result<R, Violation> {
        let deadline =
            self.world.now() + RECOVERY_MAX + self.plan.options.rebuild_after.min(Duration::from_secs(3_600));
        loop {
            self.tick()?;
            match check(self) {
                Err(_) if self.world.now() < deadline => {}
                verdict => return verdict,
            }
        }
    }

    /// Runs a task on any host, where it has to succeed.
    fn complete<R: 'static>(
        &mut self,
        invariant: &'static str,
        task: impl AsyncFnOnce(Rc<RunningHost>) -> Result<R, AdminError> + 'static,
    ) -> Result<R, Violation> {
        self.complete_on(&self.operator.ready.clone(), invariant, task)
    }

    /// Like [`complete`](Self::complete), on one of these hosts.
    pub(super) fn complete_on<R: 'static>(
        &mut self,
        hosts: &BTreeSet<NodeId>,
        invariant: &'static str,
        task: impl AsyncFnOnce(Rc<RunningHost>) -> Result<R, AdminError> + 'static,
    ) -> Result<R, Violation> {
        let mut result = self.hosts.spawn(self.world, hosts, task);
        let violation = |what| Violation { invariant, node: None, what };
        let result = self.wait_for(|_| {
            result.try_recv().map_err(|_| violation("there is no result long after the faults".to_owned()))
        })?;
        result.map_err(|error| violation(error.to_string()))
    }

    fn recover(&mut self) -> Result<(), Violation> {
        self.world.heal_all();
        self.world.restart_damaged_servers();
        self.operator.end_faults(self.world);
        self.wait_for(|run| {
            require(run.world.is_calm(), "hosts_recover", || {
                "a host does not finish its shutdown, a sync, or a batch of entries, or an old message does not arrive"
                    .to_owned()
            })
        })?;
        self.wait_for(|run| {
            require(Rc::strong_count(&run.hosts.requests) == 1, "every_caller_is_answered", || {
                "a request hangs".to_owned()
            })
        })?;
        self.wait_for(Self::check_settled)?;
        self.complete("moves_end", async |host| host.admin.wait_until_balanced().await)?;
        self.wait_for(Self::check_settled)?;
        let version = self.version;
        // A dead host holds the version back until it is removed.
        let is_behind = |host: Rc<RunningHost>| host.admin.directory().status().commands_version < version;
        if self.operator.ready.iter().filter_map(|host| self.hosts.get(*host)).any(is_behind) {
            self.operator.remove_dead_hosts();
            self.wait_for(Self::check_settled)?;
        }
        self.complete("upgrade_ends", async move |host| wait_for_version(&host.admin, version).await)
    }

    fn check_settled(&self) -> Result<(), Violation> {
        let unfinished = self.operator.unfinished();
        require(unfinished.is_none(), "hosts_are_added_and_removed", || unfinished.unwrap_or_default())?;
        self.placement.check_settled(self.world, &self.operator.lasting(), self.plan)
    }

    fn check_entities(&mut self) -> Result<(), Violation> {
        self.complete("workload", async |host| {
            (host.check)(FinalStep::Settle).await;
            Ok(())
        })?;
        self.complete("messages_arrive", async |host| host.admin.wait_until_delivered().await)?;
        self.complete("workload", async |host| {
            (host.check)(FinalStep::Check).await;
            Ok(())
        })?;
        self.hosts.stalled.set(None);
        Ok(())
    }

    /// Checks that a balanced cluster stays as it is, although a host is down for most of the time that it may be.
    fn check_short_outage(&mut self) -> Result<(), Violation> {
        self.complete("moves_end", async |host| host.admin.wait_until_balanced().await)?;
        let Some(host) = self.hosts.pick(self.operator.lasting()) else { return Ok(()) };
        let before = self.placement.voters.clone();
        let outage = (self.plan.options.rebuild_after / 4 * 3).min(SHORT_OUTAGE_MAX);
        self.operator.switch_off(self.world, host, Some(outage));
        while self.world.is_lost(host) {
            self.tick()?;
        }
        let after = &self.placement.voters;
        require(before == *after, "no_needless_move", || {
            format!("n{host} was down for {outage:?}, and {before:?} became {after:?}")
        })
    }
}

async fn take_backup(admin: &EntityAdmin, hosts: &Hosts) -> Result<Backup, AdminError> {
    admin.router.sleep(Duration::from_millis(hosts.between(0..=1_500))).await;
    let began = (hosts.now)();
    let records = admin.with_timeout(Duration::from_secs(5)).backup().await?;
    Ok(Backup { began, cut_duration: (hosts.now)() - began, records: records.try_collect().await?, salvage: None })
}

async fn restore(admin: &EntityAdmin, backup: Backup) -> Result<(), AdminError> {
    // The file is read slowly, so that faults meet the restore.
    let pause = Duration::from_secs(1) / backup.records.len() as u32;
    let file = stream::iter(backup.records).enumerate().then(async |(number, record)| {
        admin.router.sleep(pause * u32::from(number > 0)).await;
        Ok(record)
    });
    admin.restore(file, SystemTime::UNIX_EPOCH + RESTORE_UNIX_TIME).await.map(drop)
}

async fn wait_for_version(EntityAdmin { router, timeout, .. }: &EntityAdmin, version: u32) -> Result<(), AdminError> {
    for shard in 0..router.shard_count(*timeout).await? {
        while router.summary(shard, *timeout).await?.1.version < version {
            router.sleep(TICK).await;
        }
    }
    Ok(())
}
