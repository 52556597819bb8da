//! Saves the events of all nodes of a cluster to a file, for the page "Raft made visible". docs/internals/LAB.md describes the
//! file.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{BufWriter, Write};
use std::path::PathBuf;
use std::sync::mpsc::{Receiver, SyncSender, TryRecvError, sync_channel};
use std::thread;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use bytesize::ByteSize;
use clap::Args;
use raft_actor_server::http::bodies::ChaosAnswer;
use raft_actor_server::internal::Signals;
use serde_json::json;

use super::credentials::Credentials;
use super::errors::Failure;
use super::node_client::NodeClient;
use super::printer::{Printer, warn};
use super::received::Received;
use super::reports::Status;
use super::tables;
use super::watch_events::Event;

/// Maximum number of events that wait to be written to the file. If the disk is slower than that, the nodes drop events
/// and report how many.
const WAITING_MAX: usize = 10_000;
/// How long to wait before connecting again to a node that does not answer.
const RECONNECT_DELAY: Duration = Duration::from_millis(250);

/// Options of `raftctl record`.
#[derive(Debug, Clone, Args)]
pub(crate) struct RecordOptions {
    /// The new file, with one JSON object per line (docs/reference/EVENTS.md describes them)
    pub(crate) file: PathBuf,
    /// End when the file has this size, for example 500k, 100M or 2G
    #[arg(long, default_value = "100M", value_name = "SIZE", value_parser = parse_size)]
    pub(crate) max_bytes: u64,
    /// Save about this many events a second of each node, and leave out what is more. By default, all are saved
    #[arg(long, value_name = "EVENTS", value_parser = clap::value_parser!(u32).range(2..))]
    pub(crate) per_second: Option<u32>,
    /// HTTP address of another node that is to be recorded; can be repeated. Members that serve HTTP at an address that
    /// others reach are found without it
    #[arg(long, value_name = "URL", value_delimiter = ',')]
    pub(crate) also: Vec<String>,
}

/// Parses a number of bytes with an optional unit.
fn parse_size(text: &str) -> Result<u64, String> {
    text.parse()
        .map(|size: ByteSize| size.as_u64())
        .map_err(|_| "expected a number of bytes, as in 500k, 100M or 1.5GiB".into())
}

/// What the threads that listen to the nodes send to the thread that writes the file.
enum RecorderMessage {
    /// A line of a node's event stream.
    Line(String),
    /// The stream of a node has begun, with the node's status.
    Begins(Box<Received<Status>>),
    /// The connection to a node has ended.
    Gone(u64),
    /// The user has pressed Ctrl-C.
    Enough,
}

/// Records until the user presses Ctrl-C, or until the file is full. Then prints what the file contains.
pub(super) fn record(node: NodeClient, out: Printer, options: &RecordOptions) -> Result<(), Failure> {
    let (sender, heard) = sync_channel(WAITING_MAX);
    let status = node.status()?;
    let reach = node.credentials().clone();
    let mut nodes =
        RecordedNodes { known: BTreeSet::new(), heard: BTreeSet::new(), sender, options, reach: reach.clone() };
    nodes.start_listener(status.node_id, status.cluster.clone(), node);
    for url in &options.also {
        let node = NodeClient::new(url, RECONNECT_DELAY, reach.clone())?;
        let status = node.status()?;
        nodes.start_listener(status.node_id, status.cluster.clone(), node);
    }
    nodes.discover_nodes(&status);
    let file = File::options().write(true).create_new(true).open(&options.file);
    let failed = |source| Failure::Recording { path: options.file.clone(), source };
    let mut tape = RecordingFile { file: BufWriter::new(file.map_err(failed)?), bytes: 0, events: 0 };
    let stop = nodes.sender.clone();
    thread::spawn(move || {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        // This thread waits for Ctrl-C. If its runtime cannot be created, Ctrl-C ends the program at once, as usual.
        let stopped = async {
            Signals::new()?.stopping_with_terminal().stop().await;
            Ok(())
        };
        if runtime.and_then(|runtime| runtime.block_on(stopped)).is_ok() {
            let _ = stop.send(RecorderMessage::Enough);
        }
    });
    if !out.json {
        let ids = tables::format_id_set(&nodes.known);
        // The recording goes on even if nobody reads this.
        let _ = out.print_line(|| format!("recording node {ids} to {}; Ctrl-C ends it", options.file.display()), []);
        if nodes.known.len() < status.voters.len() {
            let advice = "name them with --also URL, or give the nodes --http-peer";
            let text =
                format!("node {} knows no address of the others that can be used from here: {advice}", status.node_id);
            let _ = out.print_line(|| text, []);
        }
    }
    let is_full = tape.write_events(&heard, &mut nodes, options.max_bytes).map_err(failed)?;
    let RecordingFile { bytes, events, .. } = tape;
    let file = options.file.display();
    let ids = tables::format_ids(&nodes.heard).unwrap_or_default();
    let sentence = || {
        let end = if is_full { "it is full (--max-bytes)" } else { "open it on the page of a node" };
        format!("{file} has {events} events of node {ids} in {bytes} bytes; {end}")
    };
    let object = json!({ "file": options.file, "events": events, "bytes": bytes, "full": is_full,
        "nodes": nodes.heard });
    let printed = out.print_line(sentence, [object]);
    // A small file may be full before each node has had its turn.
    let members = status.voters.union(&status.learners);
    let missing = members.filter(|id| !(nodes.heard.contains(id) || (is_full && nodes.known.contains(id))));
    match tables::format_ids(missing) {
        Some(ids) => Err(super::errors::incomplete(format!(
            "{file} has no events of node {ids}; name a running node with --also URL"
        ))),
        None => printed,
    }
}

/// The nodes that are being recorded. Each has its own thread.
struct RecordedNodes<'a> {
    known: BTreeSet<u64>,
    /// The nodes whose events have begun to arrive.
    heard: BTreeSet<u64>,
    sender: SyncSender<RecorderMessage>,
    options: &'a RecordOptions,
    reach: Credentials,
}

impl RecordedNodes<'_> {
    /// Starts recording the events of the nodes whose HTTP addresses this status lists.
    fn discover_nodes(&mut self, status: &Status) {
        for (id, url) in status.http.iter().flatten() {
            if self.known.contains(id) {
                continue;
            }
            match NodeClient::new(url, RECONNECT_DELAY, self.reach.clone()) {
                Ok(node) => self.start_listener(*id, status.cluster.clone(), node),
                Err(failure) => warn(format!("node {id} is not recorded: {failure}")),
            }
        }
    }

    /// Starts recording the events of a node, unless they are recorded already.
    fn start_listener(&mut self, id: u64, cluster: String, node: NodeClient) {
        if self.known.insert(id) {
            let sender = self.sender.clone();
            let per_second = self.options.per_second;
            let of_faults = (cluster.clone(), node.clone());
            let faults = sender.clone();
            thread::spawn(move || forward_faults(id, &of_faults.0, &of_faults.1, &faults));
            thread::spawn(move || forward_events(id, &cluster, &node, per_second, &sender));
        }
    }
}

/// Waits until this node of this cluster answers, and says once why it does not. Behind a proxy or a
/// tunnel, the address that a node has announced may lead elsewhere.
fn wait_for_node(id: u64, cluster: &str, node: &NodeClient) {
    for attempt in 0_u64.. {
        let reason = match node.status() {
            Ok(status) if is_member(&status, id, cluster) => return,
            Ok(_) => format!("another node answers at {}", node.url()),
            Err(failure) => failure.to_string(),
        };
        if attempt == 0 {
            warn(format!("node {id} is not recorded until it answers: {reason}"));
        }
        thread::sleep(RECONNECT_DELAY);
    }
}

/// Passes on when people let a node hang or cut it off. The node has no event for that, because it does not notice. Ends
/// if the node does not allow such faults.
fn forward_faults(id: u64, cluster: &str, node: &NodeClient, sender: &SyncSender<RecorderMessage>) {
    while !node.status().is_ok_and(|status| is_member(&status, id, cluster)) {
        thread::sleep(RECONNECT_DELAY);
    }
    let mut faults = [("pause", false), ("isolate", false)];
    loop {
        let present = match node.get::<ChaosAnswer>("/raft/chaos") {
            Ok(answer) if answer.allowed => {
                answer.nodes.iter().find(|own| own.node_id.get() == id).map(|own| [own.is_paused, own.is_isolated])
            }
            Err(Failure::Unreachable { .. }) => None,
            Ok(_) | Err(_) => return,
        };
        for ((kind, lasts), is_present) in faults.iter_mut().zip(present.unwrap_or_default()) {
            if is_present == *lasts {
                continue;
            }
            *lasts = !*lasts;
            let event = if *lasts { "fault" } else { "fault_ended" };
            let number = format!("{kind} {id}");
            let line = json!({ "event": event, "number": number, "kind": kind, "node": id, "lasts": true });
            if sender.send(RecorderMessage::Line(line.to_string())).is_err() {
                return;
            }
        }
        thread::sleep(RECONNECT_DELAY);
    }
}

fn is_member(status: &Status, id: u64, cluster: &str) -> bool {
    status.node_id == id && status.cluster == cluster
}

/// Passes on the events of a node, also after the node restarts. Ends when the thread that writes the file has ended.
fn forward_events(
    id: u64,
    cluster: &str,
    node: &NodeClient,
    per_second: Option<u32>,
    sender: &SyncSender<RecorderMessage>,
) {
    loop {
        wait_for_node(id, cluster, node);
        let mut has_begun = false;
        for line in node.event_lines(per_second).into_iter().flatten() {
            let heard = if serde_json::from_str(&line).is_ok_and(|event: Event| event.is_status()) {
                has_begun = true;
                serde_json::from_str(&line).map_or(RecorderMessage::Line(line), RecorderMessage::Begins)
            } else {
                RecorderMessage::Line(line)
            };
            if sender.send(heard).is_err() {
                return;
            }
        }
        if has_begun && sender.send(RecorderMessage::Gone(id)).is_err() {
            return;
        }
        thread::sleep(RECONNECT_DELAY);
    }
}

/// The file with the recorded events, its size, and the number of events.
struct RecordingFile {
    file: BufWriter<File>,
    bytes: u64,
    events: u64,
}

impl RecordingFile {
    /// Writes the events as they arrive. Returns whether the file is full.
    fn write_events(
        &mut self,
        heard: &Receiver<RecorderMessage>,
        nodes: &mut RecordedNodes<'_>,
        bytes_max: u64,
    ) -> std::io::Result<bool> {
        let by = concat!("raftctl ", env!("CARGO_PKG_VERSION"));
        let mut next = Some(json!({ "event": "recording", "version": 1, "by": by }).to_string());
        loop {
            if let Some(line) = next.take() {
                if self.bytes + line.len() as u64 >= bytes_max {
                    self.file.flush()?;
                    return Ok(true);
                }
                writeln!(self.file, "{line}")?;
                self.bytes += line.len() as u64 + 1;
            }
            let message = match heard.try_recv() {
                Ok(message) => message,
                Err(TryRecvError::Empty) => {
                    // No event is waiting, so flush the file. If the recorder is killed, only the latest events are
                    // lost.
                    self.file.flush()?;
                    heard.recv().expect("`nodes` has a sender")
                }
                Err(TryRecvError::Disconnected) => unreachable!("`nodes` has a sender"),
            };
            next = Some(match message {
                RecorderMessage::Line(line) => {
                    self.events += 1;
                    line
                }
                RecorderMessage::Begins(status) => {
                    nodes.heard.insert(status.node_id);
                    nodes.discover_nodes(&status);
                    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
                    status.with("unix_ms", u64::try_from(now.as_millis()).unwrap_or(u64::MAX)).json().to_string()
                }
                RecorderMessage::Gone(node) => json!({ "event": "disconnected", "node": node }).to_string(),
                RecorderMessage::Enough => {
                    self.file.flush()?;
                    return Ok(false);
                }
            });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes_have_units() {
        let read = |text: &str| parse_size(text).ok();
        assert_eq!(
            [read("1000"), read("500k"), read("100 MB"), read("2G")],
            [1_000, 500_000, 100_000_000, 2_000_000_000].map(Some)
        );
        assert_eq!([read("100MiB"), read("1.5G")], [100 << 20, 1_500_000_000].map(Some));
        assert_eq!([read(""), read("much"), read("-1")], [None; 3]);
    }
}
