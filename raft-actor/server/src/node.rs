//! The command `node`: one node of a cluster.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use actix_web::http::Uri;
use raft_actor::{HostBuilder, RaftHost, Settings};
use serde_json::json;

use super::access_rules::AccessRules;
use super::application::Application;
use super::browsers::announced_urls;
use super::certificates::Certificates;
use super::failure::Failure;
use super::http::host_names::HostNames;
use super::node_slot::NodeSlot;
use super::open_ports;
use super::options::{Node, Timing};
use super::raft_transport_setup::transport;
use super::serve::{ServedNode, Serving, check_start, listen, prepare_process};
use super::service::{ApplicationPort, NodePlace};
use super::status_output::StatusPrinter;
use crate::output::{LineSender, Output};

/// Loads the files that the options name, unless they leave a port open.
fn load_files(application: &Application, options: &Node) -> Result<(Arc<AccessRules>, Certificates), Failure> {
    open_ports::check(options, application.program.name)?;
    application.record().check_owns(&options.data_dir)?;
    let url = http_url(application, options).parse::<Uri>().unwrap_or_default();
    let access = AccessRules::load(&options.access, &options.cluster, options.tls.secret.is_some())?;
    let certificates = Certificates::load(options, url.host().unwrap_or_default())?;
    open_ports::warn(options, options.app.zip(application.program.port));
    Ok((Arc::new(access), certificates))
}

/// Checks what [`run`] does before the node reads its log.
pub(super) fn check(application: &Application, options: &Node) -> Result<(), Failure> {
    let (_, certificates) = load_files(application, options)?;
    certificates.warn_if_expired();
    let others = [(options.http, "--http")].into_iter().chain(options.app.map(|app| (app, "--app")));
    check_start(options.id, host_builder(application, options, options.init), (options.listen, "--listen"), others)
}

/// Runs one node until the process is asked to stop.
pub(super) async fn run(application: Arc<Application>, options: Node, log: Option<LineSender>) -> Result<(), Failure> {
    let out = Output::stdout();
    let Some(serving) = start(application, options, log, &out).await? else { return Ok(()) };
    serving.run().await
}

/// Starts one node, and opens its ports. Returns `None` if the process is asked to stop meanwhile.
pub(super) async fn start(
    application: Arc<Application>,
    options: Node,
    log: Option<LineSender>,
    out: &Output,
) -> Result<Option<Serving>, Failure> {
    let mut signals = prepare_process()?;
    let (access, certificates) = load_files(&application, &options)?;
    let report = StatusPrinter::new(out, options.json);
    let listener = listen(options.http, "--http")?;
    let Node { id, http, listen: raft, ref cluster, .. } = options;
    // No task would accept the connections of a node that only hands over.
    let app = if application.only_hands_over { None } else { options.app };
    let port = app.map(|app| listen(app, "--app").map(ApplicationPort::new)).transpose()?;
    let app = app.map(|app| format!("; the application on {app}")).unwrap_or_default();
    let replace_after = options.joining.replace_after;
    let place = NodePlace {
        id,
        data_dir: options.data_dir.clone(),
        access: Arc::clone(&access),
        port,
        replace_after,
        founding: Arc::default(),
    };
    let of_transport = (options.clone(), certificates.clone(), Arc::clone(&access));
    let of_host = (Arc::clone(&application), options.clone());
    let tls = if options.tls.is_on() { ", with TLS" } else { "" };
    let scheme = http_scheme(&options);
    let urls = options.http_peers.iter().map(|peer| peer.url.clone()).chain(options.readers.allowed_origins.clone());
    let host_names = HostNames::of_urls(urls.chain([http_url(&application, &options)]));
    let bind = move || transport(&of_transport.0, &of_transport.1, &of_transport.2);
    let http_options = options.host.http(application.host_context(1));
    // The node may start again within this process, and `--init` is meant for the first start.
    let founds = AtomicBool::new(options.init);
    let build = move || host_builder(&of_host.0, &of_host.1, founds.swap(false, Ordering::Relaxed));
    let mut slot = NodeSlot::new(Arc::clone(&application), place, options.allow_chaos, bind, build);
    slot.listed_addresses = options.addresses_of_others();
    slot.files_of_operator = named_files(&options);
    let running = slot.watch_node();
    let discover = move || running.borrow().as_ref().map(|node| announced_urls(&node.admin)).unwrap_or_default();
    let page = options.readers.page(options.http_peers.iter().cloned(), options.allow_chaos).discover_nodes(discover);
    // Loading a large state takes a while. To end at any moment of that loses nothing.
    tokio::select! {
        started = slot.start(slot.bind()?) => started?,
        () = signals.stop() => return Ok(None),
    }

    report.print(
        &format!("node {id} of cluster {cluster:?} serves {scheme}://{http} (raft on {raft}{tls}{app})"),
        &json!({ "event": "serving", "node_id": id, "http": http.to_string(), "raft": raft.to_string() }),
    );
    if slot.node().is_some_and(|node| node.status().voters.is_empty()) {
        say_how_to_go_on(&application, &options);
    }
    tokio::spawn(report.report_leaders(slot.watch_node()));
    let has_front_ends = !options.readers.allowed_origins.is_empty();
    let node = ServedNode { slot: Arc::new(slot), listener, page, certificates, host_names, has_front_ends };
    Serving::new(&application, vec![node], log, access, http_options, signals).map(Some)
}

/// Returns the files that the options name. A pipe is none, because each start gets another one.
/// Nor is an empty file, which would count as lost.
fn named_files(options: &Node) -> Vec<std::path::PathBuf> {
    let Node { source, access, tls, https, .. } = options;
    let named = [
        &source.config,
        &access.tokens,
        &tls.secret,
        &tls.tls_ca,
        &tls.tls_cert,
        &tls.tls_key,
        &https.https_cert,
        &https.https_key,
    ];
    let has_content = |path: &&std::path::PathBuf| path.metadata().is_ok_and(|file| file.is_file() && file.len() > 0);
    named.into_iter().flatten().filter(has_content).cloned().collect()
}

/// Logs what to do with a node that belongs to no cluster.
fn say_how_to_go_on(application: &Application, options: &Node) {
    let Node { id, http, .. } = options;
    let secret = if options.tls.secret.is_some() { " --secret FILE" } else { "" };
    let url = crate::shell_words::quote(format!("{}://{http}{}", http_scheme(options), application.scope()));
    let init = format!("raftctl --node {url}{secret} init");
    let add = format!("add it through a member: raftctl --node URL{secret} add {id}=HOST:PORT");
    if options.joining.join.is_some() {
        crate::log::info!(
            "this node belongs to no cluster yet, and waits. If its cluster exists, {add}. If the cluster is new, found it once: {init}"
        );
    } else {
        crate::log::warn!(
            "this node belongs to no cluster yet, and waits. If it has had data, check --data-dir, which is {}. If that data is lost, \
             {add}. Only if the cluster is new, start each node of --peer once with --init, or run {init}",
            std::path::absolute(&options.data_dir).as_ref().unwrap_or(&options.data_dir).display()
        );
    }
}

fn http_scheme(options: &Node) -> &'static str {
    if options.https.is_on() { "https" } else { "http" }
}

/// Returns the URL of this node that it tells the others.
fn http_url(application: &Application, options: &Node) -> String {
    let address = options.http_as_typed.clone().unwrap_or_else(|| options.http.to_string());
    let own = options.http_peers.iter().find(|peer| peer.id == options.id);
    own.map_or_else(
        || format!("{}://{address}{}", http_scheme(options), application.scope()),
        |own| own.url.trim_end_matches('/').to_owned(),
    )
}

/// Returns the settings of the node, except for its transport.
fn host_builder(application: &Application, options: &Node, founds: bool) -> HostBuilder {
    let host = options.timing.apply_to(RaftHost::builder());
    let host = host
        .node(options.id)
        .cluster(&options.cluster)
        .http_url(http_url(application, options))
        .data_dir(&options.data_dir)
        .snapshot_every(options.snapshot_every)
        .election_priority(options.election_priority)
        .add_nodes(options.joining.auto)
        .replace_after(options.joining.replace_after)
        .peers(options.peers.iter().map(|peer| (peer.id, peer.address.clone())));
    let host = options.builds.apply_to(options.host.apply_to(host, application.host_context(1)));
    let host = options.labels.iter().fold(host, |host, label| host.label(&label.name, &label.value));
    let host = if founds { host.found() } else { host };
    application.configure(if options.joining.join.is_some() { host.join() } else { host })
}

impl Timing {
    /// Adds these times to the settings of a node.
    pub(super) fn apply_to(self, host: HostBuilder) -> HostBuilder {
        let Self { election_timeout_ms, heartbeat_ms, lease_reads, session_ttl } = self;
        let settings = Settings { election_timeout_ms_min: election_timeout_ms, heartbeat_ms, ..Settings::default() };
        host.settings(settings).lease_reads(lease_reads).session_lifetime(session_ttl)
    }
}
