//! The metrics of a host and of its groups.

use std::time::Duration;

use raft_actor_core::{DiskSpace, LogIndex, NodeId, Role, notation};

use super::{GroupProblem, RaftAdmin, SlowPart, Status};
use crate::latency::Latency;
use crate::metrics::Metrics;

mod builds;

/// Maximum number of groups that have series of their own in one scrape. Each has about thirty.
const DETAILED_GROUPS_MAX: usize = 32;

impl Metrics {
    /// Returns the present metrics of a node. If its host has several groups, all of them have the label `group`.
    pub fn of(node: &RaftAdmin) -> Self {
        let mut metrics = Self::default();
        metrics.write_group(node);
        metrics.write_host(node, std::slice::from_ref(node));
        metrics
    }

    /// Returns the present metrics of a host with [these groups](crate::RaftHost::admins): what they share, how many have which
    /// problem, and the series of 32 groups with the label `group`. Those with the worst problems come first, so that the alerts
    /// hold for any number of groups, and a scrape stays small.
    pub fn of_groups(groups: &[RaftAdmin]) -> Self {
        let mut metrics = Self::default();
        let Some(first) = groups.first() else { return metrics };
        let mut by_problem: Vec<_> = groups.iter().map(|group| (group.problem(), group)).collect();
        by_problem.sort_by_key(|(problem, _)| (problem.is_none(), *problem));
        // Among the healthy groups, the alerts need those of a rollout.
        let is_settled = |group: &RaftAdmin| {
            let status = group.status();
            status.builds.as_ref().is_none_or(|builds| builds.waits_for.is_none() && builds.unprotected.is_none())
        };
        by_problem.sort_by_cached_key(|(problem, group)| problem.is_none() && is_settled(group));
        // The last status of a group that has stopped may say that it leads.
        let running =
            by_problem.iter().filter(|(problem, _)| *problem != Some(GroupProblem::Stopped)).map(|(_, group)| group);
        running.clone().take(DETAILED_GROUPS_MAX).for_each(|group| metrics.write_group(group));

        metrics.labels = host_labels(&first.status());
        metrics.write_host(first, groups);
        metrics.gauge("raft_groups", "The groups of this host.", groups.len() as u64);
        let led = running.filter(|group| group.status().role == Role::Leader).count();
        metrics.gauge("raft_groups_led", "The groups that this host leads.", led as u64);
        let counts = GroupProblem::ALL.map(|kind| {
            let count = by_problem.iter().filter(|(problem, _)| *problem == Some(kind)).count();
            (format!(",problem=\"{}\"", kind.name()), count.to_string())
        });
        metrics.gauges("raft_groups_with_problem", "The groups of this host, by their worst problem.", counts);
        metrics
    }

    /// Adds what the groups of a host share, and the sums of their histograms. `node` is any of them.
    fn write_host(&mut self, node: &RaftAdmin, groups: &[RaftAdmin]) {
        let log = node.log_counts();
        if let Some(free) = log.disk_free_bytes {
            self.gauge("raft_disk_free_bytes", "The free space of the log's disk.", free);
        }
        let lost = node.node.file_checks.as_ref().map_or(0, |checks| checks.lost_count());
        self.gauge("raft_lost_files", "The files that the node has lost, and that its next start needs.", lost as u64);
        for (name, help, count) in [
            ("raft_log_syncs_total", "Syncs of the log that made writes durable.", log.syncs),
            ("raft_log_writes_total", "Synced writes to the log: appends, votes and compactions.", log.writes),
            (
                "raft_log_entries_total",
                "Entries of the log that were synced. Entries per sync are the size of a group commit.",
                log.entries,
            ),
        ] {
            self.counter(name, help, count);
        }
        let help = "Panics of handlers in the groups that this node has led. Each has failed one call, or lets a message or a timer wait.";
        self.counter("raft_handler_panics_total", help, groups.iter().map(|group| group.status().handler_panics).sum());
        let failed = groups.iter().filter_map(|group| group.node.failed_messages.get()).map(|failed| failed.count());
        let help = "Failed messages to the addresses of this node: each Call, and each Write after do_send.";
        self.counter("raft_failed_messages_total", help, failed.sum());
        self.write_backlog(groups);
        let ahead = groups.iter().map(|group| group.node.backlog.date_ahead()).max().unwrap_or_default();
        let help = "How far the date of the handlers is ahead of this node's clock, in any of its groups.";
        self.gauge("raft_date_ahead_seconds", help, ahead.as_secs());
        let offset = groups.iter().map(|group| group.node.backlog.clock_offset_s()).max().unwrap_or_default();
        let help = "How far this node's clock is from that of its leader, in a group whose commands get dates.";
        self.gauge("raft_clock_offset_seconds", help, offset);
        let stopped = groups.iter().filter(|group| group.status().date_stands_still).count();
        let help =
            "Groups that this node leads, and whose date stands still because no majority's clocks agree with its own.";
        self.gauge("raft_stopped_dates", help, stopped as u64);
        let help = "Nodes that refuse this one or are refused by it, because they belong to another cluster.";
        self.gauge("raft_nodes_of_other_clusters", help, node.conflicts().len() as u64);
        let commit = Latency::sum_of(groups.iter().map(|group| &*group.node.latencies.commit));
        let help = "Time from appending a command to this leader's log until it is committed.";
        self.histogram("raft_commit_duration_seconds", help, &commit);
        let help = "Time of a write to the log with its sync.";
        self.histogram("raft_log_sync_duration_seconds", help, &node.latencies().sync);
        let apply = Latency::sum_of(groups.iter().map(|group| &*group.node.latencies.apply));
        let help = "Time that the state machine needs for the entries it is given together.";
        self.histogram("raft_apply_duration_seconds", help, &apply);
        self.write_handlers(node);
        let help = "The size of the newest snapshot, as the sum over all groups.";
        self.gauge("raft_snapshot_bytes", help, groups.iter().map(|group| (group.node.snapshot_bytes)()).sum());
        node.node.transport_metrics.iter().for_each(|add| add(self));
    }

    fn write_handlers(&mut self, node: &RaftAdmin) {
        for (name, times, errors) in node.node.handler_times.read() {
            let actor = label_value(name.actor.trim_start_matches("r#"));
            let handler = name.handler.trim_start_matches("r#");
            let labels = format!(",actor=\"{actor}\",handler=\"{handler}\",kind=\"{}\"", name.kind);
            let help = "Time that a handler runs on this node, without its wait for the log.";
            self.labelled_histogram("raft_handler_duration_seconds", help, &labels, &times);
            let help = "How often a handler has returned Err on this node.";
            self.samples("raft_handler_errors_total", help, "counter", [(labels, errors.to_string())]);
        }
    }

    /// Only leaders report, so that each group counts once.
    fn write_backlog(&mut self, groups: &[RaftAdmin]) {
        let led = Vec::from_iter(groups.iter().filter(|group| group.status().role == Role::Leader));
        let age = led.iter().map(|group| group.oldest_job_age()).max().unwrap_or_default();
        let help = "For how long the oldest job has been due, in the groups that this node leads.";
        self.gauge("raft_oldest_job_age_seconds", help, age.as_secs());
        let led = Vec::from_iter(led.iter().map(|group| group.node.backlog.read()));
        let help = "The idempotency keys in the groups that this node leads.";
        self.gauge("raft_idempotency_keys", help, led.iter().map(|backlog| backlog.keys).sum());
        let help = "The memory of those keys, with their commands and responses.";
        self.gauge("raft_idempotency_key_bytes", help, led.iter().map(|backlog| backlog.key_bytes).sum());
        let fill = led.iter().map(|backlog| backlog.key_fill_percent).max().unwrap_or(0);
        self.gauge(
            "raft_idempotency_key_fill_percent",
            "The fullest of their tables. At 100, it refuses new keys.",
            fill,
        );
    }

    fn write_group(&mut self, node: &RaftAdmin) {
        let status = node.status();
        self.labels =
            host_labels(&status) + &node.node.group.map(|group| format!(",group=\"{group}\"")).unwrap_or_default();
        self.write_status(&status);
        self.write_slow_parts(&status);
        if let Some(builds) = &status.builds {
            self.write_builds(builds);
        }
        self.gauge("raft_removed", "1 if the node was removed from its cluster.", status.was_removed.into());
        let help = "1 if refusals show that the node is not in the cluster that it is meant for.";
        self.gauge("raft_wrong_cluster", help, node.is_in_wrong_cluster().into());
        self.gauge("raft_waiters", "Reads that wait at this node until their answers change.", node.waiters());
        let has_diverged = |id| (format!(",peer=\"{id}\""), u8::from(status.diverged.contains(id)).to_string());
        let help = "1 if the state of a member differed from the others in the last check.";
        self.gauges("raft_state_diverged", help, status.voters.iter().chain(&status.learners).map(has_diverged));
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

    fn write_status(&mut self, status: &Status) {
        let roles = [Role::Leader, Role::Follower, Role::Candidate, Role::Learner]
            .map(|role| (format!(",role=\"{}\"", notation::role(role)), u8::from(role == status.role).to_string()));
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
        let help = "1 if the last snapshot has failed. The status has the error.";
        self.gauge("raft_snapshot_failing", help, status.snapshot_failure.is_some().into());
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
            // A group is quiescent only while the hosts of its members show that they are alive.
            let contacts = contacts.map(|(peer, ago)| (peer, if status.rests { Duration::ZERO } else { ago }));
            let contacts = contacts.map(|(peer, ago)| (peer, ago.as_secs_f64().to_string()));
            self.gauges(
                "raft_peer_last_contact_seconds",
                "How long ago a peer of this leader last answered.",
                contacts,
            );
        }
    }
}

fn host_labels(status: &Status) -> String {
    format!("cluster=\"{}\",node=\"{}\"", label_value(&status.cluster), status.node_id)
}

fn label_value(text: &str) -> String {
    text.replace('\\', r"\\").replace('"', r#"\""#).replace('\n', r"\n")
}
