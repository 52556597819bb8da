//! `raft-kv dev`: a whole cluster in one process, connected over loopback TCP.

use std::fs;
use std::io::ErrorKind;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;

use raft_actor::{HostBuilder, RaftHost};
use serde_json::json;

use super::access::ReloadableAccessList;
use super::browsers::HttpPeer;
use super::failure::Failure;
use super::http::host_names::HostNames;
use super::node_slot::NodeSlot;
use super::options::Dev;
use super::raft_transport_setup::TransportStatus;
use super::serve::{ServedNode, check_start, listen, prepare_process, serve};
use super::snapshot_policy::SnapshotPolicy;
use super::status_output::StatusPrinter;
use crate::output::{LineSender, Output};

/// Runs the nodes until the process is asked to stop. Only `snapshot_every` decides when snapshots are taken;
/// [`ValidatedConfig::run`](super::config::ValidatedConfig::run) also knows whether that is the default.
///
/// # Errors
/// The reason why a node cannot start or continue.
pub async fn run(options: Dev) -> Result<(), Failure> {
    run_with_log(options, None).await
}

/// Like [`run`], for a program that logs to `log`. `GET /raft/metrics` then reports how many lines were lost.
///
/// # Errors
/// The same errors as [`run`].
pub async fn run_with_log(options: Dev, log: Option<LineSender>) -> Result<(), Failure> {
    run_with(options, SnapshotPolicy::AsOrdered, log).await
}

/// Checks the options, and loads the files that they name.
fn load_files(options: &Dev) -> Result<Option<Arc<ReloadableAccessList>>, Failure> {
    options.check()?;
    check_node_count(&options.data_dir, options.nodes)?;
    Ok(options.access.load_access_list()?)
}

/// Checks what [`run_with`] does before the nodes read their logs.
pub(super) fn check(options: &Dev) -> Result<(), Failure> {
    load_files(options)?;
    options.members().into_iter().try_for_each(|(id, raft, http)| {
        check_start(id, host_builder(id, options), [(http, "--http-base"), (raft, "--raft-base")])
    })
}

pub(super) async fn run_with(options: Dev, snapshots: SnapshotPolicy, log: Option<LineSender>) -> Result<(), Failure> {
    let guard = load_files(&options)?;
    let signals = prepare_process()?.stopping_with_terminal();
    let out = Output::stdout();
    let report = StatusPrinter::new(&out, options.json);
    report.print(
        &format!(
            "starting a key-value service of {} nodes, with its data in {}",
            options.nodes,
            options.data_dir.display()
        ),
        &json!({ "event": "starting", "nodes": options.nodes, "data_dir": options.data_dir }),
    );
    let members = options.members();
    let http_peers = members.iter().map(|(id, _, http)| HttpPeer { id: *id, url: format!("http://{http}") });
    let page = options.readers.page(http_peers, true);
    // People may also open the page at `localhost`, which browsers treat as another origin.
    let page =
        members.iter().fold(page, |page, (_, _, http)| page.allow_origin(format!("http://localhost:{}", http.port())));

    let addresses: Vec<SocketAddr> = members.iter().map(|(_, _, http)| *http).collect();

    // Open all ports before starting the first node, so that a failed start leaves nothing behind.
    let mut ports = Vec::new();
    for (id, raft, http) in members {
        let listener = listen(http, "--http-base")?;
        let network = TransportStatus::default();
        let of_seat = network.clone();
        let bind = move || of_seat.listen(raft, "--raft-base");
        let (host_names, options) = (HostNames::of_urls(options.readers.allowed_origins.clone()), options.clone());
        let slot = Arc::new(NodeSlot::new(id, true, bind, move || snapshots.apply_to(host_builder(id, &options))));
        ports.push((slot.bind()?, ServedNode { slot, listener, page: page.clone(), network, host_names }, http));
    }
    make_directories(&options.data_dir, options.nodes)?;
    let mut nodes = Vec::new();
    for (transport, node, http) in ports {
        let id = node.slot.id();
        node.slot.start(transport).await?;
        report.print(
            &format!("node {id}: http://{http}"),
            &json!({ "event": "serving", "node_id": id, "http": http.to_string() }),
        );
        actix_web::rt::spawn(report.clone().report_leaders(node.slot.watch_node()));
        nodes.push(node);
    }
    report.print_hint(&example_commands(&addresses));
    serve(nodes, log, guard, signals).await?;
    report.print("stopped; the data is kept", &json!({ "event": "stopped" }));
    Ok(())
}

/// Returns example commands for a first-time user. `nodes` are the HTTP addresses.
fn example_commands(nodes: &[SocketAddr]) -> String {
    let (first, last) = (nodes[0], nodes[nodes.len() - 1]);
    format!(
        "\nTry this in another terminal:\n  curl -X PUT {first}/kv/x -d 3\n  curl {last}/kv/x\n\
         Open http://{first} in a browser to watch the nodes, and to stop some. Ctrl-C ends them all.\n"
    )
}

/// Returns the settings of a node, except for its transport.
fn host_builder(id: u64, options: &Dev) -> HostBuilder {
    RaftHost::builder()
        .node(id)
        .cluster("dev")
        .data_dir(options.data_dir.join(id.to_string()))
        .program_version(crate::VERSION)
        .commands_version_max(super::store::VERSION)
        .peers(options.members().into_iter().map(|(id, raft, _)| (id, raft.to_string())))
        .settings(options.timing.settings())
        .lease_reads(options.timing.lease_reads)
        .snapshot_every(options.snapshot_every)
        .session_lifetime(options.timing.session_ttl)
}

/// Refuses a directory that contains data of another number of nodes, because the members of a cluster are those of its
/// first start.
fn check_node_count(data_dir: &Path, asked: u16) -> Result<(), Failure> {
    let fail = |source| Failure::Directory { path: data_dir.to_owned(), source };
    let entries = match fs::read_dir(data_dir) {
        Ok(entries) => entries,
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(()),
        Err(error) => return Err(fail(error)),
    };
    let mut found = 0;
    for entry in entries {
        let name = entry.map_err(fail)?.file_name();
        found += u16::from(name.to_str().is_some_and(|name| name.parse::<u64>().is_ok()));
    }
    if found == 0 || found == asked {
        Ok(())
    } else {
        Err(Failure::OtherSize { path: data_dir.to_owned(), found, asked })
    }
}

/// Creates the data directories of all nodes before the first node starts. A later start counts them to learn the size
/// of the cluster, even if this start fails.
fn make_directories(data_dir: &Path, nodes: u16) -> Result<(), Failure> {
    (1..=nodes)
        .try_for_each(|id| crate::private_files::create_directory(&data_dir.join(id.to_string())))
        .map_err(|source| Failure::Directory { path: data_dir.to_owned(), source })
}
