//! Configures a simulation, and runs it.

use std::marker::PhantomData;
use std::time::Duration;

use raft_simulator::{Failure, Faults, Report};

use super::build::Build;
use super::plan::RunPlan;
use super::run::{OldBuild, Run};
use super::workload::EntityWorkload;
use crate::protocol::EntityOptions;
use crate::shard::types::EntityTypes;

/// How long faults disturb a restore.
const RESTORE_FAULT_DURATION: Duration = Duration::from_secs(3);
/// In every other run, messages above this size travel in pieces.
const SMALL_PIECE_BYTES: usize = 128;

/// Configures simulated clusters of entities, as [`SimCluster`](raft_simulator::SimCluster) does for one state machine. The same seed gives the same run.
#[derive(Debug, Clone)]
#[must_use]
pub struct SimEntityCluster<T> {
    pub(super) plan: RunPlan,
    types: PhantomData<fn() -> T>,
}

impl<T: EntityTypes> SimEntityCluster<T> {
    /// Configures clusters that this many hosts found, at least one.
    pub fn of(hosts: u64, options: EntityOptions) -> Self {
        let plan = RunPlan {
            hosts: hosts.max(1),
            options,
            zones: None,
            clients: 2,
            faults: Faults::none(),
            only_faults: None,
            fault_duration: Duration::from_secs(20),
            restore_onto: None,
            salvages: false,
            key_bytes_max: None,
            has_rolling_restarts: false,
            work_takes_no_time: false,
            traced: false,
        };
        Self { plan, types: PhantomData }
    }

    /// Sets the kinds of faults. With changes of the membership, two more hosts wait, and an operator adds and removes hosts. With wiped
    /// disks, hosts also die for good. No group loses its majority for good. Default: none.
    pub fn faults(mut self, faults: Faults) -> Self {
        self.plan.faults = Faults::of(faults.kinds());
        self
    }

    /// Keeps only the [planned faults](Failure::faults) with these numbers, to find out which of them a failure needs.
    pub fn only_faults(mut self, numbers: Vec<usize>) -> Self {
        self.plan.only_faults = Some(numbers);
        self
    }

    /// Sets how long clients send requests and faults occur, in virtual time. Default: 20 seconds.
    pub fn fault_duration(mut self, duration: Duration) -> Self {
        self.plan.fault_duration = duration;
        self
    }

    /// Sets the number of clients on each host. Each sends about four requests in a second. Default: 2.
    pub fn clients(mut self, clients: usize) -> Self {
        self.plan.clients = clients;
        self
    }

    /// Spreads the hosts over this many zones. Default: 0, so that no host has that label.
    pub fn zones(mut self, zones: u64) -> Self {
        self.plan.zones = (zones > 0).then_some(zones);
        self
    }

    /// Takes backups amid the faults. After the run, one of them is restored onto this many new hosts, at least one, and
    /// [checked](EntityWorkload::check) as well. Default: no backups.
    pub fn restore_onto(mut self, hosts: u64) -> Self {
        self.plan.restore_onto = Some(hosts.max(1));
        self.plan.salvages = false;
        self
    }

    /// Like [`restore_onto`](Self::restore_onto), but after the run, half of the hosts or more die amid further requests. What is
    /// [salvaged](crate::EntityAdmin::salvage) from the others is restored, and the workload's check has to allow for its
    /// [report](super::SimCaller::salvage).
    pub fn salvage_onto(mut self, hosts: u64) -> Self {
        self.plan.restore_onto = Some(hosts.max(1));
        self.plan.salvages = true;
        self
    }

    /// Lets this many bytes fill a shard's idempotency keys, and its jobs of one kind, so that calls meet those limits. Default: 256 MiB.
    pub fn key_and_job_bytes_max(mut self, keys: u64, jobs: u64) -> Self {
        self.plan.key_bytes_max = Some(keys);
        self.plan.options.job_bytes_max = jobs.max(1);
        self
    }

    /// Lets the operator restart one host after another. Unlike the fault `CleanShutdown`, it waits until the cluster has settled.
    pub fn rolling_restarts(mut self) -> Self {
        self.plan.has_rolling_restarts = true;
        self
    }

    /// Sets whether disks sync and shards apply without delay. Default: both take time.
    pub fn work_takes_no_time(mut self, takes_none: bool) -> Self {
        self.plan.work_takes_no_time = takes_none;
        self
    }

    /// Prints every event, not only the last ones before a failure.
    pub fn traced(mut self) -> Self {
        self.plan.traced = true;
        self
    }

    /// Runs the simulation once, on a thread of its own. After the faults, the shards must spread evenly and all messages must arrive.
    /// The report does not count requests, because only the workload sees them.
    ///
    /// # Errors
    /// If a check of the simulator or of the workload fails.
    pub fn run(&self, seed: u64, workload: impl EntityWorkload<T>) -> Result<Report, Box<Failure>> {
        let build = Build::of(workload);
        let is_upgraded = build.version > 0 && self.plan.faults.contains(raft_simulator::FaultKind::CleanShutdown);
        self.plan.run(seed, &build, is_upgraded.then_some(OldBuild::Limited))
    }

    /// Like [`run`](Self::run), for a rolling upgrade from the entity types `Old`, whose hosts run `old_workload`. Amid the faults, hosts
    /// change to the new build, replay their logs with it, and are rolled back. One host stays behind for long, and is upgraded last.
    ///
    /// # Errors
    /// If a check of the simulator or of a workload fails. Only `workload` checks the entities in the end.
    pub fn run_upgrade<Old: EntityTypes>(
        &self,
        seed: u64,
        old_workload: impl EntityWorkload<Old>,
        workload: impl EntityWorkload<T>,
    ) -> Result<Report, Box<Failure>> {
        self.plan.run(seed, &Build::of(workload), Some(OldBuild::Other(&Build::of(old_workload))))
    }
}

impl RunPlan {
    fn run(&self, seed: u64, build: &Build, old: Option<OldBuild<'_>>) -> Result<Report, Box<Failure>> {
        let mut plan = self.clone();
        let mut backup = None;
        // With a limit on the version, shards keep the old rules, whose pieces have no hashes.
        if seed.is_multiple_of(2) && !matches!(old, Some(OldBuild::Limited)) {
            plan.options.piece_bytes = SMALL_PIECE_BYTES;
        }
        if seed.is_multiple_of(3) {
            plan.options.busy_batches = 1;
        }
        let plan = &plan;
        let served = plan
            .servers()
            .run_program(seed, |world| Run::start(world, plan, seed, build, old).serve().map(|taken| backup = taken));
        let with_faults =
            |failure: Box<Failure>| Box::new(Failure { seed, faults: plan.servers().planned(seed), ..*failure });
        let mut report = served.map_err(with_faults)?;
        let Some((backup, hosts)) = backup.zip(plan.restore_onto) else { return Ok(report) };

        let faults = plan.faults.clone().without(raft_simulator::FaultKind::MembershipChange);
        let new = RunPlan {
            hosts,
            faults,
            clients: 0,
            options: EntityOptions { awaits_restore: seed.is_multiple_of(5), ..plan.options.clone() },
            only_faults: None,
            fault_duration: RESTORE_FAULT_DURATION,
            ..plan.clone()
        };
        let restored =
            new.servers().run_program(!seed, |world| Run::start(world, &new, !seed, build, None).restore(backup));
        let restored = restored.map_err(|mut failure| {
            failure.at += report.lasted;
            failure.violation.what += " (in the restored cluster)";
            with_faults(failure)
        })?;
        report.lasted += restored.lasted;
        report.events += restored.events;
        report.steps += restored.steps;
        report.hash ^= restored.hash;
        report.tally.merge(&restored.tally);
        report.situations.add(&restored.situations);
        Ok(report)
    }
}
