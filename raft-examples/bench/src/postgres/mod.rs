//! `raft-bench postgres`: an actor beside the same routes on actix-web and PostgreSQL.

mod actor;
mod database;
mod loads;
mod systems;
mod web_server;

use std::env;
use std::error::Error;
use std::path::PathBuf;
use std::process::ExitCode;

use clap::{Parser, ValueEnum};
use serde_json::json;
use tokio::signal::unix::{SignalKind, signal};

use crate::comparison::etcd;
use crate::options::RaftBench;
use crate::report::Report;
use crate::result_row::{Row, median, rounded};
use loads::Load;
use systems::{System, Systems};

type Outcome<T> = Result<T, Box<dyn Error>>;

/// Measures three processes of a replicated actor over HTTP. They take turns with three actix-web servers in front of PostgreSQL, once
/// with two standbys of which one confirms each commit, and once without a standby.
#[derive(Debug, Parser)]
#[command(name = "raft-bench postgres", bin_name = "raft-bench postgres", version)]
#[command(after_help = "Example:\n  raft-bench postgres --programs /usr/lib/postgresql/18/bin --etcd etcd")]
#[non_exhaustive]
pub struct PostgresBench {
    /// The directory with initdb, postgres, pg_ctl, pg_basebackup and psql [default: that of initdb in PATH]
    #[arg(long, value_name = "DIR")]
    programs: Option<PathBuf>,
    /// Also measures this program of etcd, except for the hot row. That needs a build with the feature etcd
    #[arg(long, value_name = "PROGRAM")]
    etcd: Option<PathBuf>,
    /// The kinds of requests
    #[arg(long, value_enum, value_delimiter = ',', default_value = "writes,hot-row,leader-reads,follower-reads,mix")]
    loads: Vec<Load>,
    /// Number of clients; one row for each number, load and system
    #[arg(long, default_value = "1,256", value_delimiter = ',', value_name = "N,N,..", value_parser = clap::value_parser!(u16).range(1..=4096))]
    clients: Vec<u16>,
    /// The values of commit_delay to try where several clients write. The row shows the best
    #[arg(long, default_value = "0,300", value_delimiter = ',', value_name = "US,US,..", value_parser = clap::value_parser!(u32).range(0..=100_000))]
    commit_delay: Vec<u32>,
    /// Number of rows that exist before the first run. Reads choose among them
    #[arg(long, default_value_t = 100_000, value_name = "N", value_parser = clap::value_parser!(u64).range(1..=100_000_000))]
    seats: u64,
    /// Duration of each run in seconds, after a warm-up of one second
    #[arg(long, default_value_t = 2, value_parser = clap::value_parser!(u16).range(1..=3600))]
    seconds: u16,
    /// Number of runs of each system. The row shows the median
    #[arg(long, default_value_t = 3, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=100))]
    repeat: u16,
    /// Measures only the actor, and delays the messages between its nodes by this round trip
    #[arg(long, value_name = "MS", conflicts_with_all = ["etcd", "programs"], value_parser = clap::value_parser!(u16).range(1..=250))]
    round_trip_ms: Option<u16>,
    /// The directory for the data of all systems [default: that for temporary files]
    #[arg(long, value_name = "DIR")]
    data_dir: Option<PathBuf>,
    /// Prints one JSON object for each row
    #[arg(long)]
    json: bool,
}

impl PostgresBench {
    fn programs(&self) -> Outcome<PathBuf> {
        // A directory in PATH may have links to only some of the programs.
        let real_initdb = |directory: PathBuf| directory.join("initdb").canonicalize().ok();
        let in_path = || Some(env::split_paths(&env::var_os("PATH")?).find_map(real_initdb)?.parent()?.to_owned());
        let advice =
            "there is no initdb in PATH. Install PostgreSQL, and give the directory of initdb with --programs DIR";
        Ok(std::path::absolute(self.programs.clone().or_else(in_path).ok_or(advice)?)?)
    }

    /// Returns the systems that run a load, with the actor first.
    fn systems_for(&self, load: Load, clients: usize) -> Vec<System> {
        let mut systems = vec![System::Actor];
        if self.round_trip_ms.is_some() {
            return systems;
        }
        // PostgreSQL delays a commit only while several transactions are open.
        let delays = if clients > 1 && load.read_percent() < 100 { &self.commit_delay[..] } else { &[0] };
        for has_standbys in [true, false] {
            systems.extend(delays.iter().map(|&commit_delay_us| System::Postgres { has_standbys, commit_delay_us }));
        }
        if self.etcd.is_some() && load != Load::HotRow {
            systems.extend(etcd::connections_for(clients).into_iter().map(|connections| System::Etcd { connections }));
        }
        systems
    }
}

/// Runs this process as a node or as a web server, if `raft-bench postgres` has started it as one.
pub fn run_if_server() -> Option<ExitCode> {
    if env::args_os().any(|argument| argument == actor::OPTION) {
        return Some(actor::run_node());
    }
    if env::args_os().nth(1)? != web_server::COMMAND {
        return None;
    }
    Some(match web_server::run(Parser::parse_from(env::args_os().skip(1))) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("raft-bench: a web server for PostgreSQL has failed: {error}");
            ExitCode::FAILURE
        }
    })
}

/// Does the measurements, and prints a row for each load, number of clients and system.
///
/// # Errors
/// If a program is missing or does not start, if a request fails, or if a cluster does not keep its leader.
pub async fn run(bench: PostgresBench) -> Result<(), Box<dyn Error>> {
    // A signal drops the measurement, which stops the servers and removes their gigabytes of data.
    let mut interrupt = signal(SignalKind::interrupt())?;
    let mut terminate = signal(SignalKind::terminate())?;
    tokio::select! {
        biased;
        _ = interrupt.recv() => Err("the measurement was interrupted".into()),
        _ = terminate.recv() => Err("the measurement was terminated".into()),
        outcome = measure_all(bench) => outcome,
    }
}

async fn measure_all(bench: PostgresBench) -> Outcome<()> {
    let work =
        format!("raft-bench --threads processes --store wal --transport tcp --payload 12 --seconds {}", bench.seconds);
    let mut options = RaftBench::try_parse_from(work.split(' '))?;
    options.data_dir.clone_from(&bench.data_dir);
    if let Some(program) = &bench.etcd {
        options.etcd.clone_from(program);
        etcd::require_available(&options)?;
    }
    let report = Report::new(bench.json);
    report.show_progress("starting the systems, and booking the first seats");
    let running = Systems::start(&bench, &options).await?;
    for &load in &bench.loads {
        for clients in bench.clients.iter().map(|clients| usize::from(*clients)) {
            let systems = bench.systems_for(load, clients);
            let mut runs = Vec::from_iter(systems.into_iter().map(|system| (system, Vec::new())));
            for run in 1..=bench.repeat {
                report.show_progress(&format!("{}, {clients} clients, run {run} of {}", name_of(load), bench.repeat));
                for (system, rows) in &mut runs {
                    rows.push(running.measure(*system, load, clients, &options).await?);
                }
            }
            let rate = |(_, rows): &&(System, Vec<Row>)| median(rows.iter().map(|row| row.ops_per_s).collect());
            for settings in runs.chunk_by(|(one, _), (other, _)| one.name() == other.name()) {
                let best = settings.iter().max_by(|one, other| rate(one).total_cmp(&rate(other)));
                best.into_iter().for_each(|(system, rows)| print(load, *system, rows, &runs[0].1, &report));
            }
        }
    }
    Ok(())
}

fn name_of(load: Load) -> String {
    load.to_possible_value().expect("no load is hidden").get_name().to_owned()
}

/// Prints the median run of a system, and compares each of its runs with the run of the actor in the same turn.
fn print(load: Load, system: System, rows: &[Row], of_actor: &[Row], report: &Report) {
    let Row { clients, ops_per_s, p50_us, p99_us, .. } = Row::median_of(rows.to_vec());
    let name = system.name();
    let mut row = json!({
        "load": load, "system": name, "clients": clients, "ops_per_s": ops_per_s, "p50_us": p50_us, "p99_us": p99_us
    });
    let mut text = format!(
        "{}, {clients} clients, {name}: {ops_per_s} requests/s, p50 {p50_us} us, p99 {p99_us} us",
        name_of(load)
    );
    if let Some(setting) = system.setting() {
        let ratios = of_actor.iter().zip(rows).map(|(actor, own)| rounded(actor.ops_per_s / own.ops_per_s, 100.0));
        let ratios = Vec::from_iter(ratios);
        let [min, max] = [f64::min, f64::max].map(|pick| ratios.iter().copied().fold(f64::NAN, pick));
        let ratio = median(ratios);
        text += &format!(", with {setting}; the actor makes {ratio} ({min} .. {max}) times as many");
        row["setting"] = setting.into();
        row["actor_ratio"] = json!({ "median": ratio, "min": min, "max": max });
    }
    report.print_either(&row, &text);
}
