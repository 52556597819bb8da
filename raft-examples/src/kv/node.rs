//! `raft-kv node`: one node of a cluster.

use std::sync::Arc;

use actix_web::http::Uri;
use raft_actor::{HostBuilder, Placement, RaftHost, Settings};
use serde_json::json;

use super::access::ReloadableAccessList;
use super::browsers::announced_urls;
use super::certificates::Certificates;
use super::failure::Failure;
use super::history_limits::HistoryOptions;
use super::http::host_names::HostNames;
use super::node_slot::NodeSlot;
use super::options::{Node, Timing};
use super::raft_transport_setup::TransportStatus;
use super::serve::{ServedNode, check_start, listen, prepare_process, serve};
use super::snapshot_policy::SnapshotPolicy;
use super::status_output::StatusPrinter;
use crate::output::{LineSender, Output};

/// Runs one node until the process is asked to stop. Only `snapshot_every` decides when snapshots are taken;
/// [`ValidatedConfig::run`](super::config::ValidatedConfig::run) also knows whether that is the default.
///
/// # Errors
/// The reason why the node cannot start or continue.
pub async fn run(options: Node) -> Result<(), Failure> {
    run_with_log(options, None).await
}

/// Like [`run`], for a program that logs to `log`. `GET /raft/metrics` then reports how many lines were lost.
///
/// # Errors
/// The same errors as [`run`].
pub async fn run_with_log(options: Node, log: Option<LineSender>) -> Result<(), Failure> {
    let (snapshots, history) = (SnapshotPolicy::AsOrdered, HistoryOptions::default());
    run_with(options, NodeExtras { snapshots, version_max: None, history, http_as_typed: None }, log).await
}

/// What the command line says beyond [`Node`], which cannot get new fields.
#[derive(Debug, Clone)]
pub(super) struct NodeExtras {
    pub(super) snapshots: SnapshotPolicy,
    /// The value of `--commands-version`.
    pub(super) version_max: Option<u32>,
    pub(super) history: HistoryOptions,
    /// The value of `--http`, which may have a host name.
    pub(super) http_as_typed: Option<String>,
}

/// Checks the options, and loads the files that they name.
fn load_files(
    options: &Node,
    extras: &NodeExtras,
) -> Result<(Option<Arc<ReloadableAccessList>>, Certificates), Failure> {
    options.check()?;
    let url = http_url(options, extras).parse::<Uri>().unwrap_or_default();
    Ok((options.access.load_access_list()?, Certificates::load(options, url.host().unwrap_or_default())?))
}

/// Checks what [`run_with`] does before the node reads its log.
pub(super) fn check(options: &Node, extras: &NodeExtras) -> Result<(), Failure> {
    let (_, certificates) = load_files(options, extras)?;
    certificates.warn_if_expired();
    check_start(options.id, host_builder(options, extras), [(options.http, "--http"), (options.listen, "--listen")])
}

pub(super) async fn run_with(options: Node, extras: NodeExtras, log: Option<LineSender>) -> Result<(), Failure> {
    let (guard, certificates) = load_files(&options, &extras)?;
    let mut signals = prepare_process()?;
    let out = Output::stdout();
    let report = StatusPrinter::new(&out, options.json);
    let listener = listen(options.http, "--http")?;
    let Node { id, http, listen: raft, ref cluster, .. } = options;
    let (of_transport, of_host, network) = (options.clone(), options.clone(), TransportStatus::new(certificates));
    let of_seat = network.clone();
    let (tls, scheme) = (if options.tls.tls_cert.is_some() { ", with TLS" } else { "" }, http_scheme(&options));
    let urls = options.http_peers.iter().map(|peer| peer.url.clone()).chain(options.readers.allowed_origins.clone());
    let host_names = HostNames::of_urls(urls.chain([http_url(&options, &extras)]));
    let history = extras.history;
    let bind = move || of_seat.transport(&of_transport);
    let slot = NodeSlot::new(id, options.allow_chaos, bind, move || host_builder(&of_host, &extras));
    let running = slot.watch_node();
    let discover = move || running.borrow().as_ref().map(|node| announced_urls(&node.admin())).unwrap_or_default();
    let page = options.readers.page(options.http_peers.iter().cloned(), options.allow_chaos).discover_nodes(discover);
    // Loading a large state takes a while. To end at any moment of that loses nothing.
    tokio::select! {
        started = slot.start(slot.bind()?) => started?,
        () = signals.stop() => return Ok(()),
    }

    report.print(
        &format!("node {id} of cluster {cluster:?} serves {scheme}://{http} (raft on {raft}{tls})"),
        &json!({ "event": "serving", "node_id": id, "http": http.to_string(), "raft": raft.to_string() }),
    );
    if slot.node().is_some_and(|node| node.status().voters.is_empty()) && options.joining.join.is_some() {
        tracing::info!(
            "this node belongs to no cluster yet, and waits. If its cluster exists, add it through a member: raftctl \
             --node URL add {id}=HOST:PORT. If the cluster is new, found it once: raftctl --node {scheme}://{http} init"
        );
    }
    if guard.is_none() && !http.ip().is_loopback() {
        tracing::warn!(
            "whoever reaches {http} can read and change all data, and remove nodes; --tokens FILE asks for a token"
        );
    }
    actix_web::rt::spawn(history.enforce(slot.watch_node()));
    actix_web::rt::spawn(report.report_leaders(slot.watch_node()));
    serve(vec![ServedNode { slot: Arc::new(slot), listener, page, network, host_names }], log, guard, signals).await
}

fn http_scheme(options: &Node) -> &'static str {
    if options.https.https || options.https.https_cert.is_some() { "https" } else { "http" }
}

/// Returns the URL of this node that it tells the others.
fn http_url(options: &Node, extras: &NodeExtras) -> String {
    let address = extras.http_as_typed.clone().unwrap_or_else(|| options.http.to_string());
    let own = options.http_peers.iter().find(|peer| peer.id == options.id);
    own.map_or_else(|| format!("{}://{address}", http_scheme(options)), |own| own.url.trim_end_matches('/').to_owned())
}

/// Returns the settings of the node, except for its transport.
fn host_builder(options: &Node, extras: &NodeExtras) -> HostBuilder {
    let host = RaftHost::builder()
        .node(options.id)
        .cluster(&options.cluster)
        .program_version(crate::VERSION)
        .http_url(http_url(options, extras))
        .commands_version_max(extras.version_max.unwrap_or(extras.history.version_max()))
        .data_dir(&options.data_dir)
        .placement(Placement::own_threads().apply_inline())
        .settings(options.timing.settings())
        .lease_reads(options.timing.lease_reads)
        .snapshot_every(options.snapshot_every)
        .session_lifetime(options.timing.session_ttl)
        .election_priority(options.election_priority)
        .add_nodes(options.joining.auto)
        .replace_after(options.joining.replace_after)
        .peers(options.peers.iter().map(|peer| (peer.id, peer.address.clone())));
    let host = options
        .labels
        .iter()
        .fold(extras.snapshots.apply_to(host), |host, label| host.label(&label.name, &label.value));
    if options.joining.join.is_some() { host.join() } else { host }
}

impl Timing {
    /// Returns the raft-actor settings with this election timeout and heartbeat interval.
    pub(super) fn settings(self) -> Settings {
        Settings {
            election_timeout_ms_min: self.election_timeout_ms,
            heartbeat_ms: self.heartbeat_ms,
            ..Settings::default()
        }
    }
}
