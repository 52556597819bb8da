// The alerts of docs/deploy/alerts.yml, as rules for the metrics of one node. Tests compare the two files.
//
// The page warns as soon as a condition holds, and does not wait for the time in `for`. So it is not green while an alert
// fires, nor while one is pending.

import { createSeries } from "./series.js";

const MINUTE = 60;
const DAY = 86_400;
/** Syncs that took longer than 100 ms. Nodes keep the history of this difference, under the same name. */
const SLOW_SYNCS = "slow_syncs";
const SYNCS = "raft_log_sync_duration_seconds_count";
const FAST_SYNCS = 'raft_log_sync_duration_seconds_bucket{le="0.1"}';
const EXPIRIES = [
  "raft_tls_certificate_expiry_timestamp_seconds",
  "raft_tls_ca_expiry_timestamp_seconds",
  "raft_https_certificate_expiry_timestamp_seconds",
];
/** The rule of an alert that is about several nodes, or about one that does not answer: health.js knows those. */
const OF_CLUSTER = () => false;

/**
 * By the name of an alert: its rule, what the operator has to know, and the state of the cluster if that is worse than
 * `warning`. A rule gets the `m` of series.js. It returns whether the alert holds for its node, or the peers for which it does.
 */
export const ALERTS = new Map(
  Object.entries({
    "No leader": [OF_CLUSTER, "Writes fail. A majority of the voters has to run, and reach each other.", "bad"],
    "Node down": [OF_CLUSTER, "Start the node again. The last line of its log says why it stopped."],
    "Member missing": [missingPeers, "The leader does not hear this member. Check the network and the address."],
    "Wrong cluster": [(m) => m("raft_wrong_cluster") === 1, "Clients may be writing to two clusters.", "bad"],
    "State diverged": [divergedPeers, "Its state differs from the others. raftctl check says what to do.", "bad"],
    "Standby leads": [leadsAsStandby, "Writes fail, because no voter with the build in charge serves.", "bad"],
    "Single serving voter": [(m) => m("raft_single_serving_voter") === 1, "Keep this node running until the switch."],
    "Groups unavailable": [hasUnavailableGroups, "Some groups do not serve. raftctl groups names them.", "bad"],
    "Messages wait": [
        (m) => m("raft_entity_longest_queue_bytes") > 2_000_000 || m("raft_entity_full_queues") > 0,
        "Look for a shard that is down or slow. raftctl messages lists them.",
    ],
    "Messages set aside": [(m) => m("raft_entity_set_aside_messages") > 0, "Deliver or drop them with raftctl messages."],
    "Jobs wait": [(m) => m("raft_entity_failing_jobs") > 0 || m("raft_entity_jobs") > 10_000, "raftctl jobs shows which."],
    "Old job": [(m) => m("raft_oldest_job_age_seconds") > 900, "A job has waited for 15 minutes. raftctl jobs shows which."],
    "Mirror stalled": [(m) => m("raft_entity_mirror_stalled_seconds") > 300, "A mirror stands still. The node's log says why."],
    "Keys fill up": [(m) => m("raft_idempotency_key_fill_percent") > 80, "Raise --key-memory-mib, or lower --key-ttl."],
    "Date ahead": [(m) => m("raft_date_ahead_seconds") > 60, "A clock is or was wrong. Check the clocks of all nodes."],
    "Date stands still": [(m) => m("raft_stopped_dates") > 0, "Too few clocks agree. Correct them, and start all voters."],
    "Clock differs": [(m) => m("raft_clock_offset_seconds") > 5, "This clock or that of the leader is wrong. Correct it."],
    "Another cluster": [(m) => m("raft_nodes_of_other_clusters") > 0, "A node of another cluster connects. Stop it."],
    "Node removed": [(m) => m("raft_removed") === 1, "A removed node serves nothing. Stop it."],
    "Follower far behind": [peersFarBehind, "The disk or the network does not keep up with the leader."],
    "State machine behind": [appliesTooSlowly, "Look for a slow apply."],
    "Disk does not answer": [waitsForDisk, "Entries do not become durable. Check the disk."],
    "Slow disk": [hasSlowSyncs, "More than one sync in a hundred takes longer than 100 ms."],
    "Slow link": [peersBehindSlowLinks, "Entries wait for the network from the leader to this node."],
    "Slow state machine": [(m) => m("raft_slow_state_machine_seconds") > 0, "It applies slowly, or replays its log."],
    "Disks full": [OF_CLUSTER, "The voters with free space are no majority. Free some space.", "bad"],
    "Disk full": [(m) => m("raft_disk_full") === 1, "Such a node takes no commands. Free some space."],
    "Disk filling up": [(m) => m.predict("raft_disk_free_bytes", DAY / 4, DAY) < 0, "Free space ends within a day."],
    "Log damaged": [(m) => m("raft_log_damaged") === 1, "The node has no vote until its log is repaired."],
    "Cannot apply": [(m) => m("raft_cannot_apply") === 1, "The node serves nothing. raftctl status says why."],
    "Handler panics": [
      (m) => m.increase("raft_handler_panics_total", 10 * MINUTE) > 0,
      "Calls fail, or messages and timers wait. The node's log names the handler.",
    ],
    "File lost": [(m) => m("raft_lost_files") > 0, "Keep the node running. raftctl can-stop says what to do."],
    "Snapshot fails": [(m) => m("raft_snapshot_failing") === 1, "The log grows. raftctl status says why."],
    "No snapshots": [lacksSnapshot, "The log grows. Check the free space, and try raftctl snapshot."],
    "Rollout unfinished": [
      (m) => m("raft_switch_waits") === 1 && m("raft_switch_held") !== 1 && m("raft_no_build_in_charge") !== 1,
      "The switch to another build waits. raftctl status says for what.",
    ],
    "No build in charge": [(m) => m("raft_no_build_in_charge") === 1, "A release could change results. Run raftctl status."],
    "Slow snapshot": [
      (m) => m("raft_snapshot_seconds") >= m("raft_stop_timeout_seconds") / 2,
      "A stop may soon end before the state is stored. Raise --stop-timeout.",
    ],
    "Certificate expires": [expiresSoon, "A certificate or its CA ends within 14 days. Replace it."],
    "Frequent elections": [(m) => m.changes("raft_term", 15 * MINUTE) > 3, "Look for a busy machine."],
    "Log lines lost": [
      (m) => m.increase("raft_stderr_lines_dropped_total", 10 * MINUTE) > 0,
      "The reader of standard error is too slow, or has exited.",
    ],
    // Clusters of entities. Prometheus notices from raft_log_syncs_total that all hosts are gone, and the page from its requests.
    "Shards unavailable": [(m) => m("raft_shards_unavailable") > 0, "Run raftctl groups.", "bad"],
    "Host missing": [(m) => m("raft_hosts_silent") > 0, "Another host does not answer. Check it and its network."],
    "Old message": [(m) => m("raft_entity_oldest_message_seconds") > 30, "Run raftctl messages."],
    "Restore unfinished": [(m) => m("raft_shards_restoring") > 0, "Calls fail until raftctl restore succeeds.", "bad"],
    "Shards under-replicated": [(m) => m("raft_shards_under_replicated") > 0, "Bring back, remove or add hosts."],
    "Too few zones": [(m) => m("raft_shards_in_too_few_zones") > 0, "Start or add a host in another zone."],
    "Old move": [(m) => m("raft_oldest_move_seconds") > 600, "A move or a removal does not end. Run raftctl groups."],
    "Link cut": [(m) => m("raft_links_detoured") > 0, "Such a host reaches another only by a detour. Check the network."],
  }),
);

function missingPeers(m) {
  return m.peers("raft_peer_match_index").filter((id) => !(m.ofPeer("raft_peer_last_contact_seconds", id) < 10));
}

function divergedPeers(m) {
  return m.peers("raft_state_diverged").filter((id) => m.ofPeer("raft_state_diverged", id) === 1);
}

function hasUnavailableGroups(m) {
  return ["stopped", "no_leader"].some((problem) => m(`raft_groups_with_problem{problem="${problem}"}`) > 0);
}

function leadsAsStandby(m) {
  return m("raft_standby") === 1 && m('raft_role{role="leader"}') === 1;
}

function appliesTooSlowly(m) {
  return m("raft_commit_index") - m("raft_last_applied") > 10_000 && m("raft_standby") !== 1;
}

function peersFarBehind(m) {
  const name = "raft_peer_match_index";
  return m.peers(name).filter((id) => m("raft_commit_index") - m.ofPeer(name, id) > 100_000);
}

function peersBehindSlowLinks(m) {
  return m.peers("raft_slow_link_seconds").filter((id) => m.ofPeer("raft_slow_link_seconds", id) > 0);
}

/** An entry that was in the log three seconds ago is still not durable, and no other has become so. */
function waitsForDisk(m) {
  const last = Math.min(m("raft_last_log_index"), m.ago("raft_last_log_index", 3));
  return last > m("raft_durable_index") && m.changes("raft_durable_index", 3) === 0;
}

/** One slow sync of an idle node is no trend. The alert needs one in every 5 of 15 minutes, so at least three. */
function hasSlowSyncs(m) {
  const is_often = m.increase(SLOW_SYNCS, 5 * MINUTE) > 0.01 * m.increase(SYNCS, 5 * MINUTE);
  return m("raft_slow_disk_seconds") > 0 || (is_often && m.increase(SLOW_SYNCS, 20 * MINUTE) >= 3);
}

function lacksSnapshot(m) {
  return m("raft_last_applied") - m("raft_snapshot_index") > 500_000 && m("raft_snapshot_postponed") !== 1;
}

function expiresSoon(m) {
  return EXPIRIES.some((name) => m(name) - Date.now() / 1000 < 14 * DAY);
}

/** Adds the metrics of a node to its `series`, and returns the alerts that hold, each as `[name, id of the node]`. */
export function alertsOf(id, series, values, now) {
  if (values.has(FAST_SYNCS)) values.set(SLOW_SYNCS, values.get(SYNCS) - values.get(FAST_SYNCS));
  const m = series.take(values, now);
  return [...ALERTS].flatMap(([name, [rule]]) => {
    const found = rule(m);
    return (found === true ? [id] : found || []).map((about) => [name, about]);
  });
}

/** The alerts that a status alone shows. A recording has no metrics. */
export function alertsOfStatus(status) {
  const flags = {
    raft_wrong_cluster: status.wrong_cluster,
    raft_nodes_of_other_clusters: status.conflicts?.length,
    raft_removed: status.was_removed,
    raft_disk_full: ["low", "full"].includes(status.disk_room),
    raft_log_damaged: status.damaged,
    raft_cannot_apply: status.cannot_apply,
    raft_snapshot_failing: status.snapshot_failure,
  };
  const set = Object.keys(flags).filter((name) => flags[name]);
  return set.length ? alertsOf(status.node_id, createSeries(), new Map(set.map((name) => [name, 1])), 0) : [];
}
