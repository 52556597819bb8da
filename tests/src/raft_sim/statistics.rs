//! The statistics of many runs.

use std::collections::BTreeMap;
use std::io::{self, Write};
use std::time::Duration;

use raft_simulator::{Fault, FaultTally, RareSituationCounts};
use serde_json::{Value, json};

use super::run_config::RunConfig;
use super::shrink::SmallestRun;
use super::single_run::{RunFailure, RunResult};
use super::stopwatch::RunTime;

/// The statistics of many runs.
#[derive(Debug, Default)]
pub struct RunStatistics {
    /// Number of runs.
    pub seeds: u64,
    /// Number of runs with several groups.
    pub runs_with_several_groups: u64,
    /// Virtual time of all runs.
    pub lasted: Duration,
    /// Number of events processed.
    pub events: u64,
    /// Number of steps that the consensus cores took.
    pub steps: u64,
    /// Number of writes that were acknowledged.
    pub acked_writes: u64,
    /// Number of reads that were answered.
    pub answered_reads: u64,
    /// Number of faults of each kind. Kinds that could have occurred, but did not, are included with 0.
    pub faults: BTreeMap<&'static str, u64>,
    /// How often the faults had certain effects, such as a damaged snapshot that was replaced.
    pub tally: FaultTally,
    /// Number of client histories that were checked for linearizability, one for each key.
    pub keys: u64,
    /// Number of operations in the histories that were checked.
    pub operations: u64,
    /// Number of histories whose check was stopped without a result.
    pub undecided: u64,
    /// How often each rare situation occurred.
    pub situations: RareSituationCounts,
    /// A hash of all runs. The same runs always have the same hash.
    pub hash: u64,
    /// The runs in which a check failed.
    pub failures: BTreeMap<u64, (RunConfig, Box<RunFailure>)>,
}

impl RunStatistics {
    /// Adds the result of a run.
    pub fn add(&mut self, attempt: RunResult) {
        let RunResult { run, report, failed, judged } = attempt;
        self.seeds += 1;
        self.runs_with_several_groups += u64::from(run.groups > 1);
        self.keys += judged.keys();
        self.operations += judged.operations();
        self.undecided += judged.undecided();
        for kind in run.faults.kinds() {
            self.faults.entry(kind.name()).or_default();
        }
        if let Some(report) = report {
            self.lasted += report.lasted;
            self.events += report.events;
            self.steps += report.steps;
            self.acked_writes += report.acked_writes;
            self.answered_reads += report.answered_reads;
            report.tally.faults().for_each(|(kind, count)| *self.faults.entry(kind.name()).or_default() += count);
            self.tally.merge(&report.tally);
            self.situations.add(&report.situations);
            // Add the hashes, because a sum does not depend on the order in which the runs end.
            self.hash = self.hash.wrapping_add(report.hash);
        }
        if let Some(failed) = failed {
            self.failures.insert(run.seed, (run, failed));
        }
    }

    /// Returns the statistics of all runs as one JSON object.
    pub fn to_json(&self, effort: &RunTime) -> Value {
        let violations: Vec<Value> = self.failures.values().map(|(run, failed)| failure_to_json(run, failed)).collect();
        let situations: BTreeMap<&str, u64> = self.situations.rows().collect();
        json!({
            "seeds": self.seeds,
            "virtual_seconds": self.lasted.as_secs_f64(),
            "events": self.events,
            "steps": self.steps,
            "acked_writes": self.acked_writes,
            "answered_reads": self.answered_reads,
            "acked_writes_per_virtual_second": self.acked_writes as f64 / self.lasted.as_secs_f64().max(1e-9),
            "faults": self.faults,
            "situations": situations,
            "stops": self.tally.stops,
            "messages_cut": self.tally.messages_cut,
            "lost_sectors": self.tally.lost_sectors,
            "rotten_records": self.tally.rotten_records,
            "rotten_snapshots": self.tally.rotten_snapshots,
            "stops_for_rot": self.tally.stops_for_rot,
            "snapshots_replaced": self.tally.snapshots_replaced,
            "unbearable_losses": self.tally.unbearable_losses,
            "standstills": self.tally.standstills,
            "recoveries": self.tally.recoveries,
            "groups": {
                "runs_with_several": self.runs_with_several_groups,
                "begun": self.tally.groups_begun,
                "destroyed": self.tally.groups_destroyed,
                "stops": self.tally.group_stops,
            },
            "histories": { "keys": self.keys, "operations": self.operations, "undecided": self.undecided },
            "seconds": effort.took.as_secs_f64(),
            "jobs": effort.jobs,
            "cpu_seconds": effort.cpu.map(|cpu| cpu.as_secs_f64()),
            "events_per_second_and_core": self.seeds_per_core(effort),
            "hash": format!("{:016x}", self.hash),
            "violations": violations,
        })
    }

    fn seeds_per_core(&self, effort: &RunTime) -> u64 {
        (self.events as f64 / effort.core_seconds()) as u64
    }

    /// Prints the statistics of all runs as readable text.
    ///
    /// # Errors
    /// If writing to `out` fails.
    pub fn show(&self, effort: &RunTime, out: &mut dyn Write) -> io::Result<()> {
        let virtual_seconds = self.lasted.as_secs_f64();
        let seconds = effort.took.as_secs_f64();
        let seeds = if self.seeds == 1 { "1 seed".to_owned() } else { format!("{} seeds", self.seeds) };
        writeln!(out, "{seeds}, {virtual_seconds:.0} virtual seconds in {seconds:.1} s")?;
        writeln!(out, "  events     {}, {} per second and core", self.events, self.seeds_per_core(effort))?;
        writeln!(out, "  steps      {}", self.steps)?;
        let per_second = self.acked_writes as f64 / virtual_seconds.max(1e-9);
        let Self { acked_writes, answered_reads, keys, operations, undecided, tally, .. } = self;
        writeln!(out, "  requests   {acked_writes} writes acknowledged, {per_second:.1} per virtual second")?;
        writeln!(out, "             {answered_reads} reads answered")?;
        writeln!(out, "  histories  {keys} keys, {operations} operations judged, {undecided} undecided")?;
        let FaultTally { stops, messages_cut, lost_sectors, .. } = tally;
        writeln!(out, "  faults     {stops} stops, {messages_cut} messages cut off, {lost_sectors} sectors lost")?;
        let FaultTally { rotten_records, rotten_snapshots, stops_for_rot, snapshots_replaced, .. } = tally;
        writeln!(
            out,
            "             bits flipped in {rotten_records} records and {rotten_snapshots} snapshots in use:"
        )?;
        writeln!(out, "             {stops_for_rot} stops for that, {snapshots_replaced} snapshots replaced")?;
        self.faults.iter().try_for_each(|(kind, count)| writeln!(out, "    {kind:<20} {count}"))?;
        if self.runs_with_several_groups > 0 {
            let FaultTally { groups_begun, groups_destroyed, group_stops, .. } = &self.tally;
            let several = self.runs_with_several_groups;
            writeln!(
                out,
                "  several groups in {several} runs: {groups_begun} more begun, {groups_destroyed} times one destroyed, {group_stops} stops"
            )?;
        }
        if self.tally.unbearable_losses > 0 {
            let FaultTally { unbearable_losses, standstills, .. } = &self.tally;
            writeln!(
                out,
                "  beyond what a majority can bear: {unbearable_losses} disks lost, {standstills} standstills"
            )?;
        }
        if self.tally.recoveries > 0 {
            writeln!(out, "  recovered after the majority was lost for good: {} servers", self.tally.recoveries)?;
        }
        writeln!(out, "  situations")?;
        self.situations.rows().try_for_each(|(name, count)| writeln!(out, "    {name:<40} {count}"))
    }
}

/// Returns a failure as JSON.
pub(super) fn failure_to_json(run: &RunConfig, failed: &RunFailure) -> Value {
    json!({
        "seed": run.seed,
        "invariant": failed.invariant,
        "virtual_seconds": failed.at.as_secs_f64(),
        "what": failed.what,
        "replay": run.to_string(),
        "last_events": failed.last_events(),
    })
}

/// Returns the smallest run that was found as JSON.
pub(super) fn smallest_to_json(found: &SmallestRun) -> Value {
    let SmallestRun { run, failed, attempts } = found;
    let faults: Vec<Value> = run.planned().iter().map(fault_to_json).collect();
    let mut smallest = failure_to_json(run, failed);
    smallest["faults"] = faults.into();
    smallest["nodes"] = run.nodes.into();
    smallest["clients"] = run.clients.into();
    smallest["runs"] = (*attempts).into();
    smallest
}

fn fault_to_json(fault: &Fault) -> Value {
    let Fault { number, kind, at_us, duration_us, .. } = fault;
    json!({ "number": number, "kind": kind.name(), "at_us": at_us, "duration_us": duration_us })
}
