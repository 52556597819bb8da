//! `GET /raft/metrics`.

use std::fmt::{Display, Write};

use actix_web::body::BoxBody;
use actix_web::{HttpRequest, HttpResponse, Responder};
use raft_actor_core::{DiskSpace, LogIndex, NodeId, Role};

use super::TargetNode;
use crate::handle::SlowPart;
use crate::log_storage::LogCounts;
use crate::{Latency, RaftAdmin, Status};

/// `GET /raft/metrics`: the status as numbers. It never waits.
pub(super) async fn metrics(TargetNode(node): TargetNode) -> Metrics {
    Metrics::of(&node)
}

/// The answer to `GET /raft/metrics`: the status of a node in the text format of Prometheus. An application can add
/// metrics of its own. To do so, it serves this path itself, and registers its handler before the
/// [other routes](super::admin_routes).
///
/// ```
/// use actix_web::Responder;
/// use raft_actor::RaftHandle;
/// use raft_actor::web::Metrics;
/// # use raft_actor::test_counter::Counter;
///
/// async fn metrics(raft: RaftHandle<Counter>) -> impl Responder {
///     let mut metrics = Metrics::of(&raft.admin());
///     metrics.counter("orders_total", "Orders since the start.", 17);
///     metrics
/// }
/// # fn main() {}
/// ```
#[derive(Debug, Clone)]
pub struct Metrics {
    out: String,
    /// The labels of the node, for example `cluster="c",node="1"`.
    labels: String,
}

impl Metrics {
    /// Returns the present metrics of a node.
    pub fn of(node: &RaftAdmin) -> Self {
        let (status, log) = (node.status(), node.log_counts());
        let cluster = status.cluster.replace('\\', r"\\").replace('"', r#"\""#).replace('\n', r"\n");
        let labels = format!("cluster=\"{cluster}\",node=\"{}\"", status.node_id);
        let mut metrics = Self { out: String::new(), labels };
        metrics.write(&status, log);
        metrics.write_slow_parts(&status);
        metrics.gauge("raft_removed", "1 if the node was removed from its cluster.", status.was_removed.into());
        let help = "1 if refusals show that the node is not in the cluster that it is meant for.";
        metrics.gauge("raft_wrong_cluster", help, node.is_in_wrong_cluster().into());
        let help = "Nodes that refuse this one or are refused by it, because they belong to another cluster.";
        metrics.gauge("raft_nodes_of_other_clusters", help, node.conflicts().len() as u64);
        metrics.gauge("raft_waiters", "Reads that wait at this node until their answers change.", node.waiters());
        let latencies = node.latencies();
        for (name, help, latency) in [
            (
                "raft_commit_duration_seconds",
                "Time from appending a command to this leader's log until it is committed.",
                &latencies.commit,
            ),
            ("raft_log_sync_duration_seconds", "Time of a write to the log with its sync.", &latencies.sync),
            (
                "raft_apply_duration_seconds",
                "Time that the state machine needs for the entries it is given together.",
                &latencies.apply,
            ),
        ] {
            metrics.histogram(name, help, latency);
        }
        metrics
    }

    /// Adds a value that can go up and down, with the labels of the node.
    pub fn gauge(&mut self, name: &str, help: &str, value: u64) {
        self.gauges(name, help, [(String::new(), value.to_string())]);
    }

    /// Adds a value that never decreases, with the labels of the node.
    pub fn counter(&mut self, name: &str, help: &str, value: u64) {
        self.samples(name, help, "counter", [(String::new(), value.to_string())]);
    }

    /// Adds several values that never decrease, one for each value of a label, with the labels of the node. A value of the
    /// label may contain letters, digits and underscores.
    pub fn counters<'a>(
        &mut self,
        name: &str,
        help: &str,
        label: &str,
        values: impl IntoIterator<Item = (&'a str, u64)>,
    ) {
        let sample = |(value, count): (&str, u64)| (format!(",{label}=\"{value}\""), count.to_string());
        self.samples(name, help, "counter", values.into_iter().map(sample));
    }

    /// Adds a histogram of durations.
    fn histogram(&mut self, name: &str, help: &str, latency: &Latency) {
        self.write_help_and_type(name, help, "histogram");
        for (limit, count) in &latency.up_to {
            self.sample(&format!("{name}_bucket"), &format!(",le=\"{}\"", limit.as_secs_f64()), count);
        }
        self.sample(&format!("{name}_bucket"), ",le=\"+Inf\"", latency.count);
        self.sample(&format!("{name}_sum"), "", latency.sum.as_secs_f64());
        self.sample(&format!("{name}_count"), "", latency.count);
    }

    fn gauges(&mut self, name: &str, help: &str, samples: impl IntoIterator<Item = (String, String)>) {
        self.samples(name, help, "gauge", samples);
    }

    /// Adds a metric. Each sample consists of additional labels, which begin with a comma, and a value.
    fn samples(&mut self, name: &str, help: &str, kind: &str, samples: impl IntoIterator<Item = (String, String)>) {
        self.write_help_and_type(name, help, kind);
        for (more, value) in samples {
            self.sample(name, &more, value);
        }
    }

    fn write_help_and_type(&mut self, name: &str, help: &str, kind: &str) {
        writeln!(self.out, "# HELP {name} {help}\n# TYPE {name} {kind}").expect("a string takes everything");
    }

    fn sample(&mut self, name: &str, more_labels: &str, value: impl Display) {
        let Self { out, labels } = self;
        writeln!(out, "{name}{{{labels}{more_labels}}} {value}").expect("a string takes everything");
    }

    fn write_slow_parts(&mut self, status: &Status) {
        let seconds = |node: NodeId, part| {
            let slow = status.slow.iter().find(|slow| (slow.node_id, slow.part) == (node, part));
            slow.map_or(0.0, |slow| slow.delay.as_secs_f64()).to_string()
        };
        let own = |part| [(String::new(), seconds(status.node_id, part))];
        self.gauges(
            "raft_slow_disk_seconds",
            "How long a sync takes if the disk is slow, otherwise 0.",
            own(SlowPart::Disk),
        );
        let help = "How long committed entries wait if the state machine is slow, otherwise 0.";
        self.gauges("raft_slow_state_machine_seconds", help, own(SlowPart::StateMachine));
        if !status.peers.is_empty() {
            let links = status.peers.keys().map(|id| (format!(",peer=\"{id}\""), seconds(*id, SlowPart::Link)));
            let help = "How long entries take to a peer of this leader if the link is slow, otherwise 0.";
            self.gauges("raft_slow_link_seconds", help, links);
        }
    }

    fn write(&mut self, status: &Status, log: LogCounts) {
        let roles = [
            (Role::Leader, "leader"),
            (Role::Follower, "follower"),
            (Role::Candidate, "candidate"),
            (Role::Learner, "learner"),
        ];
        let roles = roles.map(|(role, name)| (format!(",role=\"{name}\""), u8::from(role == status.role).to_string()));
        self.gauges("raft_role", "1 for the role that the node has.", roles);
        self.gauge("raft_term", "The current term.", status.term.get());
        self.gauge(
            "raft_leader_id",
            "The leader of the term; 0 if none is known.",
            status.leader_id.map_or(0, |id| id.get()),
        );
        for (name, help, index) in [
            ("raft_commit_index", "The last entry known to be committed.", status.commit_index),
            ("raft_last_applied", "The last entry that the state machine has applied.", status.last_applied),
            ("raft_last_log_index", "The last entry of the log.", status.last_log_index),
            ("raft_durable_index", "The last entry of the log that is durable on this node.", status.durable_index),
            (
                "raft_snapshot_index",
                "The last entry that the newest snapshot covers; 0 without one.",
                status.snapshot_index,
            ),
            ("raft_first_log_index", "The first entry that is still in the log.", status.first_log_index),
        ] {
            self.gauge(name, help, LogIndex::get(index));
        }
        self.gauge(
            "raft_log_damaged",
            "1 while peers repair the log: the node has no vote then.",
            status.damaged.into(),
        );
        let help = "1 if the build cannot decode a committed command. The node then applies nothing and does not lead.";
        self.gauge("raft_cannot_apply", help, status.cannot_apply.is_some().into());
        let help =
            "1 if the disk is nearly full. The node then takes no commands, and leads only if no other voter can.";
        self.gauge("raft_disk_full", help, (status.disk_room != DiskSpace::Enough).into());
        let help = "1 while the next snapshot waits until the log is a multiple of the last one.";
        self.gauge("raft_snapshot_postponed", help, status.snapshot_postponed.into());
        if let Some(free) = log.disk_free_bytes {
            self.gauge("raft_disk_free_bytes", "The free space of the log's disk.", free);
        }
        for (name, help, version) in [
            ("raft_commands_version", "The version of commands that the group uses.", status.commands_version),
            (
                "raft_commands_version_max",
                "The version of commands that the build of the node understands.",
                status.commands_version_max,
            ),
        ] {
            self.gauge(name, help, version.into());
        }
        for (name, help, count) in [
            ("raft_log_syncs_total", "Syncs of the log that made writes durable.", log.syncs),
            ("raft_log_writes_total", "Writes to the log that were synced: appends, votes and purges.", log.writes),
            (
                "raft_log_entries_total",
                "Entries of the log that were synced. Entries per sync are the size of a group commit.",
                log.entries,
            ),
        ] {
            self.counter(name, help, count);
        }
        self.gauges(
            "raft_longest_leader_silence_seconds",
            "The longest time that the node has waited for a message of its leader, since the node started.",
            [(String::new(), status.longest_silence.as_secs_f64().to_string())],
        );
        self.gauge("raft_voters", "Members whose votes count.", status.voters.len() as u64);
        self.gauge("raft_learners", "Members that get the log without a vote.", status.learners.len() as u64);
        if !status.peers.is_empty() {
            let peer = |id: &NodeId| format!(",peer=\"{id}\"");
            let matches = status.peers.iter().map(|(id, at)| (peer(id), at.match_index.to_string()));
            self.gauges(
                "raft_peer_match_index",
                "The last entry known to be durable at a peer of this leader.",
                matches,
            );
            let contacts = status.peers.iter().filter_map(|(id, at)| Some((peer(id), at.last_contact?)));
            let contacts = contacts.map(|(peer, ago)| (peer, ago.as_secs_f64().to_string()));
            self.gauges(
                "raft_peer_last_contact_seconds",
                "How long ago a peer of this leader last answered.",
                contacts,
            );
        }
    }
}

impl Responder for Metrics {
    type Body = BoxBody;

    fn respond_to(self, _: &HttpRequest) -> HttpResponse {
        HttpResponse::Ok().content_type("text/plain; version=0.0.4; charset=utf-8").body(self.out)
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn histogram_has_prometheus_format() {
        let mut metrics = Metrics { out: String::new(), labels: "node=\"1\"".to_owned() };
        let up_to = vec![(Duration::from_micros(250), 2), (Duration::from_secs(1), 3)];
        metrics.histogram("x_seconds", "Some time.", &Latency { up_to, count: 4, sum: Duration::from_millis(2_500) });
        let wanted = r#"# HELP x_seconds Some time.
# TYPE x_seconds histogram
x_seconds_bucket{node="1",le="0.00025"} 2
x_seconds_bucket{node="1",le="1"} 3
x_seconds_bucket{node="1",le="+Inf"} 4
x_seconds_sum{node="1"} 2.5
x_seconds_count{node="1"} 4
"#;
        assert_eq!(metrics.out, wanted);
    }
}
