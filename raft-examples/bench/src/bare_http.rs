//! `raft-bench http`: writes to `raft-kv` over HTTP, beside a handler that does nothing, which is their limit.

use std::io;
use std::net::TcpListener;

use actix_web::dev::ServerHandle;
use actix_web::{App, HttpResponse, HttpServer, web};
use clap::Parser;

use super::http_client::HttpClient;
use super::options::{ClientProtocol, RaftBench};
use super::report::Report;
use super::resource_usage::{MemoryUsage, ResourceMeter};
use super::result_row::{MeasuredSystem, Row};
use super::{BenchError, load, measure_processes};

/// Measures writes to three raft-kv processes over HTTP, and in turn the same requests to an actix-web handler that only
/// reads them. Both have one worker and the same clients.
#[derive(Debug, Parser)]
#[command(name = "raft-bench http", bin_name = "raft-bench http", version)]
#[command(after_help = "Example:\n  raft-bench http --clients 256 --repeat 5")]
#[non_exhaustive]
pub struct HttpBench {
    /// Number of clients, each with a connection
    #[arg(long, default_value_t = 256, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=4096))]
    clients: u16,
    /// Size of each value
    #[arg(long, default_value_t = 256, value_name = "BYTES", value_parser = clap::value_parser!(u32).range(1..=65_536))]
    payload: u32,
    /// Duration of each run
    #[arg(long, default_value_t = 2, value_parser = clap::value_parser!(u16).range(1..))]
    seconds: u16,
    /// Number of runs of each system. The row shows the median
    #[arg(long, default_value_t = 3, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=100))]
    repeat: u16,
    /// Prints one JSON object for each row
    #[arg(long)]
    json: bool,
}

/// Does the measurements, and prints a row for each system.
///
/// # Errors
/// If a server does not start, or the cluster does not keep its leader.
pub async fn run(bench: HttpBench) -> Result<(), Box<dyn std::error::Error>> {
    let HttpBench { clients, payload, seconds, repeat, json } = bench;
    let work =
        format!("raft-bench --threads processes --store wal --transport tcp --payload {payload} --seconds {seconds}");
    let options = RaftBench::try_parse_from(work.split(' '))?;
    let clients = usize::from(clients);
    let mut report = Report::new(json);
    let mut replicated = Vec::new();
    let mut bare = Vec::new();
    for run in 1..=repeat {
        report.show_progress(&format!("{clients} clients, run {run} of {repeat}"));
        replicated.push(measure_processes(&options, clients, ClientProtocol::Http).await?);
        bare.push(measure_bare_handler(&options, clients).await?);
    }
    report.print_row(&Row::median_of(replicated));
    report.print_row(&Row::median_of(bare));
    Ok(report.check_reliable()?)
}

pub(super) async fn measure_bare_handler(options: &RaftBench, clients: usize) -> Result<Row, BenchError> {
    let memory = MemoryUsage::watch();
    let listener = TcpListener::bind("127.0.0.1:0")?;
    let client = HttpClient::new(&listener.local_addr()?.to_string());
    let server = start_server(listener)?;
    let result = load::run(&[client], options, clients, &ResourceMeter::default()).await;
    server.stop(false).await;
    let system = MeasuredSystem { name: "bare handler", through: Some("http"), ..MeasuredSystem::raft_actor(options) };
    Ok(Row::new(options, system, clients, &result?, memory.read_peak(), None))
}

/// Starts a server whose worker runs on a thread of its own.
fn start_server(listener: TcpListener) -> io::Result<ServerHandle> {
    let answer = |_value: web::Bytes| async { HttpResponse::Ok().body(r#"{"index":1,"previous":null}"#) };
    let app = move || App::new().route("/kv/{key}", web::put().to(answer));
    let server = HttpServer::new(app).workers(1).disable_signals().listen(listener)?.run();
    let handle = server.handle();
    tokio::spawn(server);
    Ok(handle)
}
