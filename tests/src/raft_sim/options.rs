//! The command line of `raft-sim`.

use std::ops::Range;
use std::path::PathBuf;
use std::str::FromStr;
use std::thread;
use std::time::Duration;

use clap::Parser;
use raft_simulator::Faults;

use super::run_config::RunConfig;

/// Simulates whole clusters: the real actors, on a network, disks and clocks that a seed determines, with faults of all
/// kinds and checks after every event. The same seed gives the same run on every machine.
///
/// The exit code is 0 if all checks passed, 1 if one failed or could not be decided, and 2 if the command line is
/// invalid.
#[derive(Debug, Clone, Parser)]
#[command(name = "raft-sim", version, after_help = EXAMPLE)]
pub struct Options {
    /// Runs this seed
    #[arg(long, value_name = "N", required_unless_present = "seeds", conflicts_with = "seeds",
          value_parser = clap::value_parser!(u64).range(..u64::MAX))]
    pub seed: Option<u64>,
    /// Runs all seeds from A to before B, in parallel
    #[arg(long, value_name = "A..B")]
    pub seeds: Option<SeedRange>,
    /// How long faults occur in each run, in virtual time; the recovery comes after that
    #[arg(long, value_name = "SECONDS", default_value = "60", value_parser = parse_seconds)]
    #[arg(default_value_if("releases", "true", "12"))]
    #[arg(default_value_if("mistakes", "true", "12"), default_value_if("dates", "true", "6"))]
    #[arg(default_value_if("entities", "true", "15"), default_value_if("disks", "true", "8"))]
    pub virtual_seconds: Duration,
    /// The faults: all, none, or some of net, disk, crash, clock, membership, leadership, or single kinds (any other
    /// word lists them). With lost, more disks are lost than a majority can bear, and the only check is that no answer
    /// is wrong. With recovery, the majority is lost for good at the end, and a server is recovered. With small_disks,
    /// the log fills some disks. With growth, different_hosts, new_disks, second_founding, restore or early_recovery, an
    /// operator works amid the faults [default: all or some, determined by the seed]
    #[arg(long, value_name = "KIND,..")]
    pub faults: Option<Faults>,
    /// Number of servers [default: determined by the seed, mostly 3 or 5]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..=9))]
    pub nodes: Option<u64>,
    /// Number of groups, which share the log and the network of their servers. With several groups, more of them are
    /// created and destroyed while the membership changes [default: determined by the seed, mostly 1, in a quarter of
    /// the runs 2 to 4]
    #[arg(long, value_name = "N", conflicts_with = "on_disk", value_parser = clap::value_parser!(u64).range(1..=100))]
    pub groups: Option<u64>,
    /// Two more servers wait, and leaders let them take the places of voters that are gone for six seconds. Nobody else
    /// changes the membership until the faults end
    #[arg(long, conflicts_with = "groups")]
    pub replace: bool,
    /// Run a replicated actor instead of the register: alarms, waiting reads, an outbox and a feed
    #[arg(long, conflicts_with = "on_disk")]
    pub actors: bool,
    /// With --actors: run only the program with dates, on 2 to 5 voters, whose leader gets a wrong clock. --virtual-seconds is 6 by
    /// default, and 10 at most
    #[arg(long, requires = "actors", conflicts_with_all = ["replace", "groups", "clients", "events"])]
    pub dates: bool,
    /// Run entities in shards, while hosts come and go, and restore a backup of them. --clients then counts for each host, and
    /// --virtual-seconds is 15 by default
    #[arg(long, conflicts_with_all = ["on_disk", "actors", "replace", "groups", "events"])]
    pub entities: bool,
    /// Run several groups with few writes, while disks are replaced, old processes keep running, and group ids are used again.
    /// The seed chooses the servers and the faults, and --virtual-seconds is 8 by default
    #[arg(long, conflicts_with_all = ["on_disk", "actors", "entities", "replace", "groups", "nodes", "clients"])]
    #[arg(conflicts_with_all = ["faults", "only_faults", "no_time", "events", "shrink"])]
    pub disks: bool,
    /// Run builds that differ in their first state, in a rule or in safe ways, or a member that applies wrongly, while an operator
    /// upgrades, rolls back, replaces machines, repairs and purges. With --entities, the state is in shards. --virtual-seconds is 12
    /// by default
    #[arg(long, conflicts_with_all = ["on_disk", "actors", "disks", "replace", "groups", "clients", "events"])]
    pub mistakes: bool,
    /// With --mistakes: run a supervised program instead, whose old build panics, while an operator upgrades and rolls back
    #[arg(long, requires = "mistakes")]
    pub panics: bool,
    /// Run a program on 1 to 5 voters whose releases have no version, also with --entities, --on-disk or --groups. The seed
    /// turns on supervision, panics, a nested actor, a feed, waiting reads, dates and random numbers, flipped bits and replaced disks
    #[arg(long, conflicts_with_all = ["panics", "actors", "disks", "replace", "clients", "events", "mixed_builds"])]
    pub releases: bool,
    /// Run only the main cluster. Otherwise, some seeds also run scripts with replaced members, returning hosts, slow parts or
    /// remote clients, which ignore --nodes and --virtual-seconds. It has no effect with --actors or --entities
    #[arg(long)]
    pub no_scripts: bool,
    /// Disks and state machines complete their work at once, so that servers do not have to wait for them [default:
    /// determined by the seed, mostly false]
    #[arg(long, value_name = "true | false", num_args = 0..=1, default_missing_value = "true")]
    pub no_time: Option<bool>,
    /// The servers allow mixed builds, as raft-kv does. Otherwise one build is in charge [default: determined by the seed]
    #[arg(long, value_name = "true | false", num_args = 0..=1, default_missing_value = "true")]
    #[arg(conflicts_with_all = ["dates", "entities", "disks", "mistakes"])]
    pub mixed_builds: Option<bool>,
    /// Number of clients for each group [default: determined by the seed, 4 to 8, or half as many with several groups]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(0..=1000))]
    pub clients: Option<u64>,
    /// Runs only the planned faults with these numbers, or none
    #[arg(long, value_name = "N,.. | none", conflicts_with = "seeds")]
    pub only_faults: Option<FaultNumbers>,
    /// The state machine keeps its state on the servers' disks, and loses what it has not synced
    #[arg(long)]
    pub on_disk: bool,
    /// Saves what the nodes tell to this file, which the page "Raft made visible" plays (docs/reference/EVENTS.md)
    #[arg(long, value_name = "FILE", conflicts_with = "seeds")]
    pub events: Option<PathBuf>,
    /// Prints every event of the run
    #[arg(long, conflicts_with_all = ["seeds", "json"])]
    pub trace: bool,
    /// If the run fails, looks for a smaller one that fails in the same way, and shows that too. After a range of
    /// seeds, this is the default for the first one that failed
    #[arg(long, conflicts_with_all = ["seeds", "trace"])]
    pub shrink: bool,
    /// Does not look for a smaller run after a range of seeds
    #[arg(long, conflicts_with = "seed")]
    pub no_shrink: bool,
    /// Maximum number of runs in the search for a smaller one; short runs count less
    #[arg(long, value_name = "N", default_value_t = 300)]
    pub shrink_runs_max: u32,
    /// Number of runs at a time [default: one for each core]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..=1024))]
    pub jobs: Option<u64>,
    /// Starts no further runs after this many failures
    #[arg(long, value_name = "N", default_value_t = 10, value_parser = clap::value_parser!(u64).range(1..))]
    pub failures_max: u64,
    /// Starts no further runs after this much real time
    #[arg(long, value_name = "SECONDS", conflicts_with = "seed", value_parser = clap::value_parser!(u64).range(1..))]
    pub seconds_max: Option<u64>,
    /// Prints one JSON object per line: one for each failure, then a summary of all runs
    #[arg(long)]
    pub json: bool,
}

const EXAMPLE: &str = "\
Within the repository it is run with: cargo run --release -p raft-tests --bin raft-sim -- --seed 42

Examples:
  raft-sim --seeds 0..1000
  raft-sim --seeds 0..100 --faults net,clock --nodes 5 --virtual-seconds 300 --json
  raft-sim --seeds 0..100 --faults all,lost
  raft-sim --seeds 0..100 --faults all,recovery
  raft-sim --seeds 0..100 --replace
  raft-sim --seeds 0..100 --entities
  raft-sim --seeds 0..10000 --disks
  raft-sim --seeds 0..1000 --mistakes --entities
  raft-sim --seed 42 --shrink
  raft-sim --seed 42 --trace
  raft-sim --seed 42 --events run.jsonl";

/// A range of seeds, which does not include its end.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SeedRange(
    /// The seeds to run, without the end of the range.
    pub Range<u64>,
);

impl FromStr for SeedRange {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let advice = || format!("{text:?} is no range of seeds; say A..B with A below B, as in 0..100");
        let (from, to) = text.split_once("..").ok_or_else(advice)?;
        let range = from.parse().map_err(|_| advice())?..to.parse().map_err(|_| advice())?;
        if range.is_empty() { Err(advice()) } else { Ok(Self(range)) }
    }
}

/// The planned faults that `--only-faults` selects.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FaultNumbers(
    /// The numbers that identify the selected faults in the run's plan.
    pub Vec<usize>,
);

impl FromStr for FaultNumbers {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        if text == "none" {
            return Ok(Self(Vec::new()));
        }
        let numbers: Result<_, _> = text.split(',').map(|number| number.trim().parse()).collect();
        numbers.map(Self).map_err(|_| format!("{text:?} are no numbers of faults; say none, or some as in 3,7"))
    }
}

/// Maximum duration: one day, which is long enough and causes no overflow.
const SECONDS_MAX: f64 = 86_400.0;

fn parse_seconds(text: &str) -> Result<Duration, String> {
    let seconds = text.parse::<f64>().ok().filter(|seconds| (0.0..=SECONDS_MAX).contains(seconds));
    // Round to microseconds, the unit of the simulator, so that the printed value means the same when it is parsed.
    let micros = seconds.map(|seconds| Duration::from_micros((seconds * 1e6).round() as u64));
    micros.ok_or_else(|| format!("say seconds from 0 to {SECONDS_MAX}, as in 60 or 12.5"))
}

impl Options {
    /// Returns the seeds to run.
    pub fn range(&self) -> Range<u64> {
        match (&self.seeds, self.seed) {
            (Some(SeedRange(range)), _) => range.clone(),
            (None, Some(seed)) => seed..seed.saturating_add(1),
            (None, None) => 0..0,
        }
    }

    /// Returns the number of runs at a time.
    pub fn jobs(&self) -> usize {
        let cores = || thread::available_parallelism().map_or(1, usize::from);
        self.jobs.map_or_else(cores, |jobs| usize::try_from(jobs).unwrap_or(usize::MAX))
    }

    /// Returns whether to look for a smaller run after a failure.
    pub fn shrinks(&self) -> bool {
        self.shrink || (self.seeds.is_some() && !self.no_shrink && !self.disks)
    }

    /// Returns a number from the command line that no planned fault of the run has, if there is one.
    pub(super) fn unknown_fault(&self) -> Option<usize> {
        let FaultNumbers(chosen) = self.only_faults.as_ref()?;
        let planned = self.run(self.range().start).with_all_faults().planned();
        chosen.iter().copied().find(|number| planned.iter().all(|fault| fault.number != *number))
    }

    /// Returns the run of a seed. The command line overrides what the seed would determine.
    pub fn run(&self, seed: u64) -> RunConfig {
        let drawn = if self.releases {
            RunConfig::of_releases(seed)
        } else if self.dates {
            RunConfig::of_dates(seed)
        } else {
            RunConfig::of_mix(seed, self.entities, self.disks, self.mistakes)
        };
        RunConfig {
            seed,
            on_disk: self.on_disk,
            nodes: self.nodes.unwrap_or(drawn.nodes),
            // Several state machines on one disk would need separate directories.
            groups: if self.on_disk || self.replace { 1 } else { self.groups.unwrap_or(drawn.groups) },
            no_time: self.no_time.unwrap_or(drawn.no_time),
            mixed_builds: self.mixed_builds.unwrap_or(drawn.mixed_builds),
            clients: self.clients.map_or(drawn.clients, |clients| clients as usize),
            lasting: self.virtual_seconds,
            faults: self.faults.clone().unwrap_or(drawn.faults),
            replaces: self.replace,
            actors: self.actors,
            dates: self.dates,
            entities: self.entities,
            disks: self.disks,
            mistakes: self.mistakes || self.releases,
            panics: self.panics,
            releases: self.releases,
            no_scripts: self.no_scripts,
            only_faults: self.only_faults.clone().map(|FaultNumbers(numbers)| numbers),
        }
    }
}
