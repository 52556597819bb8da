//! `raft-kv node`: one node of a cluster.

use std::sync::Arc;

use raft_actor::{HostBuilder, Placement, RaftHost, Settings};
use serde_json::json;

use super::failure::Failure;
use super::https;
use super::node_slot::NodeSlot;
use super::options::{Node, Timing};
use super::raft_transport_setup::TransportStatus;
use super::serve::{ServedNode, listen, prepare_process, serve};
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
    run_with(options, SnapshotPolicy::AsOrdered, u32::MAX, log).await
}

pub(super) async fn run_with(
    options: Node,
    snapshots: SnapshotPolicy,
    version_max: u32,
    log: Option<LineSender>,
) -> Result<(), Failure> {
    options.check()?;
    let guard = options.access.load_access_list()?;
    prepare_process();
    let out = Output::stdout();
    let report = StatusPrinter::new(&out, options.json);
    let listener = listen(options.http, "--http")?;
    let page = options.readers.page(options.http_peers.iter().cloned(), options.allow_chaos);
    let Node { id, http, listen: raft, ref cluster, .. } = options;
    let (of_transport, of_host, network) = (options.clone(), options.clone(), TransportStatus::default());
    let of_seat = network.clone();
    let https = https::config(&options, &network)?;
    let tls = if options.tls.tls_cert.is_some() { ", with TLS" } else { "" };
    let scheme = if https.is_some() { "https" } else { "http" };
    let bind = move || of_seat.transport(&of_transport);
    let slot = NodeSlot::new(id, options.allow_chaos, bind, move || {
        snapshots.apply_to(host_builder(&of_host)).commands_version_max(version_max)
    });
    slot.start(slot.bind()?).await?;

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
    actix_web::rt::spawn(report.report_leaders(slot.watch_node()));
    serve(vec![ServedNode { slot: Arc::new(slot), listener, page, network, https }], log, guard).await
}

/// Returns the settings of the node, except for its transport.
fn host_builder(options: &Node) -> HostBuilder {
    let host = RaftHost::builder()
        .node(options.id)
        .cluster(&options.cluster)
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
    let host = options.labels.iter().fold(host, |host, label| host.label(&label.name, &label.value));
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
