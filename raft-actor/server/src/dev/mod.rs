//! The command `dev`: a whole cluster in one process, connected over loopback TCP.

use std::fs;
use std::io::ErrorKind;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::select_all;
use raft_actor::internal::{CommandComparison, accept_any_replay, compare_each_command};
use raft_actor::{HostBuilder, RaftHost};
use serde_json::json;
use tokio::sync::oneshot;
use tokio::task::JoinSet;

use super::access_rules::AccessRules;
use super::application::Application;
use super::browsers::HttpPeer;
use super::certificates::Certificates;
use super::failure::Failure;
use super::http::host_names::HostNames;
use super::node_slot::NodeSlot;
use super::open_ports;
use super::options::{DEV_CLUSTER, Dev};
use super::program::PortServer;
use super::raft_transport_setup::bind;
use super::serve::{ServedNode, Serving, check_start, listen, prepare_process};
use super::service::{ApplicationPort, NodePlace};
use super::status_output::StatusPrinter;
use crate::output::{LineSender, Output};

pub(crate) mod fresh_start;
mod one_state;
mod page_link;
mod problems;
mod switch;

use problems::ProblemPrinter;

/// How long requests wait after an edit for the nodes to have one state. The nodes then serve, and go on comparing.
const HOLD_REQUESTS_MAX: Duration = Duration::from_secs(15);
/// How long each node may spend on the digests of single commands between two state checks.
const COMPARISON_TIME_MAX: Duration = Duration::from_millis(100);

/// Checks the data directories, and loads the files that the options name.
fn load_files(application: &Application, options: &Dev) -> Result<Arc<AccessRules>, Failure> {
    let program = application.record();
    (1..=options.nodes).try_for_each(|id| program.check_owns(&options.data_dir.join(id.to_string())))?;
    if !options.is_fresh {
        check_node_count(&options.data_dir, options.nodes)?;
    }
    Ok(Arc::new(AccessRules::load(&options.access, DEV_CLUSTER, false)?.with_page_token()))
}

/// Checks what [`run`] does before the nodes read their logs.
pub(super) fn check(application: &Application, options: &Dev) -> Result<(), Failure> {
    load_files(application, options)?;
    options.members().into_iter().try_for_each(|(id, raft, http)| {
        let others = [(http, "--http-base")].into_iter().chain(app_address(id, options).map(|app| (app, "--app-base")));
        check_start(id, host_builder(application, id, options), (raft, "--raft-base"), others)
    })
}

/// Returns where a node serves the application's own port, if there is one.
fn app_address(id: u64, options: &Dev) -> Option<SocketAddr> {
    Some(SocketAddr::from(([127, 0, 0, 1], options.app_base? + u16::try_from(id - 1).ok()?)))
}

/// Runs the nodes until the process is asked to stop.
pub(super) async fn run(application: Arc<Application>, options: Dev, log: Option<LineSender>) -> Result<(), Failure> {
    let access = load_files(&application, &options)?;
    let signals = prepare_process()?.stopping_with_terminal();
    let out = Output::stdout();
    let report = StatusPrinter::new(&out, options.json);
    report.print(
        &format!(
            "starting {} with {} nodes, and its data in {}",
            application.program.name,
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

    let advice = Arc::<str>::from(fresh_start::advice(&application, &options.data_dir));
    let comparison = CommandComparison::new(COMPARISON_TIME_MAX);
    let has_front_ends = !options.readers.allowed_origins.is_empty();

    // Open all ports before starting the first node, so that a failed start leaves nothing behind.
    let mut ports = Vec::new();
    for (id, raft, http) in members {
        let listener = listen(http, "--http-base")?;
        let port =
            app_address(id, &options).map(|app| listen(app, "--app-base").map(ApplicationPort::new)).transpose()?;
        let data_dir = options.data_dir.join(id.to_string());
        let place = NodePlace {
            id,
            data_dir,
            access: Arc::clone(&access),
            port,
            replace_after: None,
            founding: Arc::default(),
        };
        let host_names = HostNames::of_urls(options.readers.allowed_origins.clone());
        let certificates = Certificates::default();
        let of_host = Arc::clone(&application);
        let options = options.clone();
        let comparison = Arc::clone(&comparison);
        let build = move || compare_each_command(host_builder(&of_host, id, &options), &comparison);
        let mut slot = NodeSlot::new(Arc::clone(&application), place, true, move || bind(raft, "--raft-base"), build);
        slot.fresh_start_advice = Some(Arc::clone(&advice));
        let transport = slot.bind()?;
        let slot = Arc::new(slot);
        let page = page.clone();
        ports.push((transport, ServedNode { slot, listener, page, certificates, host_names, has_front_ends }, http));
    }
    if options.is_fresh {
        fresh_start::delete_data(&application, &options.data_dir)?;
        let sentence = "--fresh: the nodes begin without the data of earlier runs";
        report.print(sentence, &json!({ "event": "fresh", "data_dir": options.data_dir }));
    }
    make_directories(&options.data_dir, options.nodes)?;
    let mut nodes = Vec::new();
    for (transport, node, http) in ports {
        let id = node.slot.id();
        node.slot.start(transport).await?;
        let app = app_address(id, &options).map(|app| format!(", the application on {app}")).unwrap_or_default();
        report.print(
            &format!("node {id}: http://{http}{app}"),
            &json!({ "event": "serving", "node_id": id, "http": http.to_string() }),
        );
        tokio::spawn(report.clone().report_leaders(node.slot.watch_node()));
        nodes.push(node);
    }
    if let (Some(first), Some(PortServer::Program)) = (app_address(1, &options), application.program.port) {
        crate::log::warn!(
            "{}",
            open_ports::of_program_port(format_args!("each node's port from {first} on (--app-base)"))
        );
    }
    report.print_hint(&example_commands(&application, &options, &access));
    let slots = Vec::from_iter(nodes.iter().map(|node| Arc::clone(&node.slot)));
    let http_options = options.host.http(application.host_context(options.nodes));
    let serving = Serving::new(&application, nodes, log, access, http_options, signals)?;
    let (compared, is_compared) = oneshot::channel();
    // The task ends when this set is dropped.
    let mut background = JoinSet::new();
    let problems = ProblemPrinter::new(report.clone(), advice, comparison);
    background.spawn(watch_states(slots.clone(), report.clone(), problems, compared));
    if let Some(serving) = serving.wait_for(hold_requests(&slots, is_compared)).await {
        serving.run().await?;
    }
    report.print("stopped; the data is kept", &json!({ "event": "stopped" }));
    Ok(())
}

/// Gives the nodes one state, and then prints their problems for as long as they run.
async fn watch_states(
    slots: Vec<Arc<NodeSlot>>,
    report: StatusPrinter,
    mut problems: ProblemPrinter,
    compared: oneshot::Sender<()>,
) {
    switch::wait(&slots).await;
    one_state::restore(&slots, &report).await;
    problems.look_at(&slots);
    // The requests may have stopped waiting.
    let _ = compared.send(());
    loop {
        tokio::time::sleep(problems::LOOK_EVERY).await;
        problems.look_at(&slots);
    }
}

/// Waits until the nodes have compared their states, or one has stopped. Requests wait in the queues of the open ports meanwhile.
async fn hold_requests(slots: &[Arc<NodeSlot>], is_compared: oneshot::Receiver<()>) {
    tokio::select! {
        _ = is_compared => {}
        _ = select_all(slots.iter().map(|slot| Box::pin(slot.stopped()))) => {}
        () = tokio::time::sleep(HOLD_REQUESTS_MAX) => {}
    }
}

/// Returns example commands for a first-time user.
fn example_commands(application: &Application, options: &Dev, access: &AccessRules) -> String {
    let members = options.members();
    let [first, last] = [members[0], members[members.len() - 1]]
        .map(|(id, _, http)| app_address(id, options).unwrap_or(http).to_string());
    let requests: String =
        (application.program.example)(&first, &last).lines().map(|line| format!("  {line}\n")).collect();
    let heading = if requests.is_empty() { "" } else { "Try this in another terminal:\n" };
    let page = page_link::page_link(access, members[0].2);
    format!(
        "\n{heading}{requests}Open {page} in a browser to watch the nodes, and to stop some. Ctrl-C ends them all.\n"
    )
}

/// Returns the settings of a node, except for its transport.
fn host_builder(application: &Application, id: u64, options: &Dev) -> HostBuilder {
    let host = options.timing.apply_to(accept_any_replay(RaftHost::builder()));
    let host = host
        .node(id)
        .cluster(DEV_CLUSTER)
        .data_dir(options.data_dir.join(id.to_string()))
        .peers(options.members().into_iter().map(|(id, raft, _)| (id, raft.to_string())))
        .found_if_empty()
        .snapshot_every(options.snapshot_every);
    application.configure(options.host.apply_to(host, application.host_context(options.nodes)))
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
        .try_for_each(|id| crate::data_dir::create_directory(&data_dir.join(id.to_string())))
        .map_err(|source| Failure::Directory { path: data_dir.to_owned(), source })
}
