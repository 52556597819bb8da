# Alert rules for Prometheus. docs/reference/METRICS.md has a paragraph for each: what it means, and what to do.
# "page" wakes somebody, "ticket" can wait until the morning. Replace raft-kv with the name of the job that scrapes the nodes,
# or "Node down" ends when no node of that job has answered for a day.
#
# Only clusters of entities have raft_shards_unavailable, and their group 1 is the directory. The rules for single groups leave
# their shards to the rules at the end of this file, so that an incident does not page once for each shard.
groups:
  - name: raft-kv
    rules:
      - alert: No leader
        # A host with many groups reports only some, so the series of a group's leader may be missing.
        expr: >-
          sum by (cluster, group) (raft_role{role="leader"}) == 0 unless on (cluster, group) raft_leader_id{group!=""} > 0
          unless on (cluster, group) (raft_role{group!="1"} and on (cluster) raft_shards_unavailable)
          unless on (cluster) min by (cluster) (raft_shards_unavailable) > 0
        for: 30s
        labels: {severity: page}
        annotations:
          summary: "Clients of cluster {{ $labels.cluster }} get errors: no node leads."
          what_to_do: docs/reference/METRICS.md#no-leader
      - alert: Node down
        expr: up{job="raft-kv"} == 0 or (up == 0 and on (job) last_over_time(raft_log_syncs_total[1d]))
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} does not answer. One more loss may stop the cluster."
          what_to_do: docs/reference/METRICS.md#node-down
      - alert: Member missing
        expr: >-
          (sum without (peer) (raft_peer_last_contact_seconds < bool 10) or 0 * sum without (role) (raft_role{role="leader"} == 1))
          + 1 < raft_voters + raft_learners
          unless on (cluster) raft_shards_unavailable
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "The leader of {{ $labels.cluster }} does not hear from one of its members."
          what_to_do: docs/reference/METRICS.md#member-missing
      - alert: Wrong cluster
        expr: max without (group) (raft_wrong_cluster) == 1
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "Node {{ $labels.node }} of {{ $labels.cluster }} is refused by nodes that it should work with."
          what_to_do: docs/reference/METRICS.md#wrong-cluster
      - alert: State diverged
        expr: max by (cluster, peer) (raft_state_diverged) == 1
        for: 0s
        labels: {severity: page}
        annotations:
          summary: "The state of node {{ $labels.peer }} of {{ $labels.cluster }} differs from the others. Run raftctl status at that node."
          what_to_do: docs/reference/METRICS.md#state-diverged
      - alert: Standby leads
        expr: raft_standby == 1 and ignoring (role) raft_role{role="leader"} == 1
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "Clients of cluster {{ $labels.cluster }} get errors: no voter with the build in charge serves. Run raftctl status."
          what_to_do: docs/reference/METRICS.md#standby-leads
      - alert: Single serving voter
        # Each rollout among three voters has this moment. A canary does not silence it. The minute bridges an election.
        expr: max by (cluster) (max_over_time(raft_single_serving_voter[1m])) == 1
        for: 5m
        labels: {severity: page}
        annotations:
          summary: "Only one voter of {{ $labels.cluster }} serves, and its crash would stop the cluster. Run raftctl status."
          what_to_do: docs/reference/METRICS.md#single-serving-voter
      - alert: Groups unavailable
        # A group that stops after each restart changes between these two problems.
        # For entities, only a stopped member counts, and only if no other rule reports its shard.
        expr: >-
          sum without (problem) (raft_groups_with_problem{problem=~"stopped|no_leader"}) > 0
          unless (raft_shards_unavailable unless ignoring (problem) max_over_time(raft_groups_with_problem{problem="stopped"}[1m]) > 0)
          unless on (cluster) min by (cluster) (max_over_time(raft_shards_unavailable[1m])) > 0
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "{{ $value }} groups do not serve on node {{ $labels.node }} of {{ $labels.cluster }}."
          what_to_do: docs/reference/METRICS.md#groups-unavailable
      - alert: Messages wait
        expr: raft_entity_longest_queue_bytes > 2000000 or raft_entity_full_queues > 0
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "Messages between entities pile up on node {{ $labels.node }} of {{ $labels.cluster }}."
          what_to_do: docs/reference/METRICS.md#messages-wait
      - alert: Messages set aside
        expr: raft_entity_set_aside_messages > 0
        for: 1m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $value }} messages between entities are set aside on node {{ $labels.node }} of {{ $labels.cluster }}."
          what_to_do: docs/reference/METRICS.md#messages-set-aside
      - alert: Jobs wait
        expr: raft_entity_failing_jobs > 0 or raft_entity_jobs > 10000
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $value }} jobs of entities fail or pile up on node {{ $labels.node }} of {{ $labels.cluster }}."
          what_to_do: docs/reference/METRICS.md#jobs-wait
      - alert: Old job
        expr: raft_oldest_job_age_seconds > 900
        for: 1m
        labels: {severity: ticket}
        annotations:
          summary: "A job on node {{ $labels.node }} of {{ $labels.cluster }} has waited for {{ $value | humanizeDuration }}."
          what_to_do: docs/reference/METRICS.md#old-job
      - alert: Mirror stalled
        # Each new leader counts from 0, so the rule joins the hosts, and bridges the change.
        expr: max by (cluster, event) (max_over_time(raft_entity_mirror_stalled_seconds[2m])) > 20
        for: 6m
        labels: {severity: ticket}
        annotations:
          summary: "The mirror of {{ $labels.event }} in {{ $labels.cluster }} stands still."
          what_to_do: docs/reference/METRICS.md#mirror-stalled
      - alert: Keys fill up
        expr: raft_idempotency_key_fill_percent > 80
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "Idempotency keys take {{ $value }} % of their memory on node {{ $labels.node }} of {{ $labels.cluster }}."
          what_to_do: docs/reference/METRICS.md#keys-fill-up
      - alert: Date ahead
        expr: raft_date_ahead_seconds > 60
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "The date of the handlers in {{ $labels.cluster }} is {{ $value }} s ahead of the clock of node {{ $labels.node }}."
          what_to_do: docs/reference/METRICS.md#date-ahead
      - alert: Date stands still
        expr: raft_stopped_dates > 0
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "Timers at dates wait in {{ $labels.cluster }}: no majority's clocks agree with that of node {{ $labels.node }}, which leads."
          what_to_do: docs/reference/METRICS.md#date-stands-still
      - alert: Clock differs
        expr: raft_clock_offset_seconds > 5
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "The clock of node {{ $labels.node }} of {{ $labels.cluster }} differs from that of its leader by {{ $value }} s."
          what_to_do: docs/reference/METRICS.md#clock-differs
      - alert: Another cluster
        expr: raft_nodes_of_other_clusters > 0
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "Node {{ $labels.node }} of {{ $labels.cluster }} meets nodes of another cluster."
          what_to_do: docs/reference/METRICS.md#another-cluster
      - alert: Node removed
        expr: raft_removed == 1
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: "Node {{ $labels.node }} was removed from {{ $labels.cluster }}, and still runs."
          what_to_do: docs/reference/METRICS.md#node-removed
      - alert: Follower far behind
        expr: raft_commit_index - ignoring (peer) group_right raft_peer_match_index > 100000
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: "Node {{ $labels.peer }} of {{ $labels.cluster }} does not keep up with the leader."
          what_to_do: docs/reference/METRICS.md#follower-far-behind
      - alert: State machine behind
        expr: raft_commit_index - raft_last_applied > 10000 unless raft_standby == 1
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "Node {{ $labels.node }} of {{ $labels.cluster }} applies commands more slowly than they come."
          what_to_do: docs/reference/METRICS.md#state-machine-behind
      - alert: Disk does not answer
        expr: raft_last_log_index > raft_durable_index and changes(raft_durable_index[1m]) == 0
        for: 1m
        labels: {severity: ticket}
        annotations:
          summary: "Node {{ $labels.node }} of {{ $labels.cluster }} waits for its disk."
          what_to_do: docs/reference/METRICS.md#disk-does-not-answer
      - alert: Slow disk
        expr: histogram_quantile(0.99, rate(raft_log_sync_duration_seconds_bucket[5m])) > 0.1 or raft_slow_disk_seconds > 0
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: "One write in a hundred to the log of node {{ $labels.node }} of {{ $labels.cluster }} takes longer than 100 ms."
          what_to_do: docs/reference/METRICS.md#slow-disk
      - alert: Slow link
        expr: raft_slow_link_seconds > 0
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "Entries wait for the network from node {{ $labels.node }} to node {{ $labels.peer }} of {{ $labels.cluster }}."
          what_to_do: docs/reference/METRICS.md#slow-link
      - alert: Slow state machine
        expr: raft_slow_state_machine_seconds > 0
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "Committed entries wait for the state machine of node {{ $labels.node }} of {{ $labels.cluster }}."
          what_to_do: docs/reference/METRICS.md#slow-state-machine
      - alert: Disks full
        expr: >-
          count by (cluster, group) (raft_disk_full == 1 unless ignoring (role) raft_role{role="learner"} == 1) >= 0.5 * max by (cluster, group) (raft_voters)
          unless on (cluster, group) (raft_role{group!="1"} and on (cluster) raft_shards_unavailable)
        for: 0s
        labels: {severity: page}
        annotations:
          summary: "Writes to cluster {{ $labels.cluster }} fail, or soon will: too many disks are nearly full."
          what_to_do: docs/reference/METRICS.md#disks-full
      - alert: Disk full
        expr: raft_disk_full == 1
        for: 0s
        labels: {severity: ticket}
        annotations:
          summary: "Node {{ $labels.node }} of {{ $labels.cluster }} takes no commands: its disk is nearly full."
          what_to_do: docs/reference/METRICS.md#disk-full
      - alert: Disk filling up
        expr: predict_linear(raft_disk_free_bytes[6h], 86400) < 0
        for: 30m
        labels: {severity: ticket}
        annotations:
          summary: "The disk of node {{ $labels.node }} of {{ $labels.cluster }} is full within a day."
          what_to_do: docs/reference/METRICS.md#disk-filling-up
      - alert: Log damaged
        expr: raft_log_damaged == 1
        for: 0s
        labels: {severity: ticket}
        annotations:
          summary: "Node {{ $labels.node }} of {{ $labels.cluster }} has lost a part of its log. Its disk may be dying."
          what_to_do: docs/reference/METRICS.md#log-damaged
      - alert: Cannot apply
        expr: raft_cannot_apply == 1
        for: 0s
        labels: {severity: ticket}
        annotations:
          summary: "Node {{ $labels.node }} of {{ $labels.cluster }} serves nothing: its build does not know a command, or its state is wrong. Run raftctl status."
          what_to_do: docs/reference/METRICS.md#cannot-apply
      - alert: Handler panics
        expr: increase(raft_handler_panics_total[10m]) > 0
        for: 0s
        labels: {severity: ticket}
        annotations:
          summary: "A handler has panicked on node {{ $labels.node }} of {{ $labels.cluster }}. Its log names it."
          what_to_do: docs/reference/METRICS.md#handler-panics
      - alert: File lost
        expr: raft_lost_files > 0
        for: 1m
        labels: {severity: ticket}
        annotations:
          summary: "Node {{ $labels.node }} of {{ $labels.cluster }} has lost a file that its next start needs. Keep it running."
          what_to_do: docs/reference/METRICS.md#file-lost
      - alert: Snapshot fails
        expr: raft_snapshot_failing == 1
        for: 0s
        labels: {severity: ticket}
        annotations:
          summary: "The last snapshot of node {{ $labels.node }} of {{ $labels.cluster }} has failed."
          what_to_do: docs/reference/METRICS.md#snapshot-fails
      - alert: No snapshots
        expr: raft_last_applied - raft_snapshot_index > 500000 unless raft_snapshot_postponed == 1
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: "The log of node {{ $labels.node }} of {{ $labels.cluster }} grows, because no snapshot is taken."
          what_to_do: docs/reference/METRICS.md#no-snapshots
      - alert: Rollout unfinished
        # The minute bridges an election, and the restart of the node that holds the switch.
        expr: >-
          max by (cluster) (max_over_time(raft_switch_waits[1m])) == 1
          unless max by (cluster) (max_over_time(raft_switch_held[1m])) == 1
          unless max by (cluster) (max_over_time(raft_no_build_in_charge[1m])) == 1
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: "The rollout in {{ $labels.cluster }} stands still. Run raftctl status."
          what_to_do: docs/reference/METRICS.md#rollout-unfinished
      - alert: No build in charge
        # The minute bridges a restart. The ten minutes leave time for the rollout that turns one build at a time on.
        expr: max by (cluster) (max_over_time(raft_no_build_in_charge[1m])) == 1
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: "No build is in charge of {{ $labels.cluster }}, so a release could change results. Run raftctl status."
          what_to_do: docs/reference/METRICS.md#no-build-in-charge
      - alert: Slow snapshot
        expr: raft_snapshot_seconds >= raft_stop_timeout_seconds / 2
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "A snapshot of node {{ $labels.node }} of {{ $labels.cluster }} takes {{ $value }} s, which is half of its stop timeout or more."
          what_to_do: docs/reference/METRICS.md#slow-snapshot
      - alert: Certificate expires
        expr: >-
          raft_tls_certificate_expiry_timestamp_seconds - time() < 14 * 86400
          or raft_tls_ca_expiry_timestamp_seconds - time() < 14 * 86400
          or raft_https_certificate_expiry_timestamp_seconds - time() < 14 * 86400
        for: 0s
        labels: {severity: ticket}
        annotations:
          summary: "A certificate of node {{ $labels.node }} of {{ $labels.cluster }}, or its CA, ends within 14 days."
          what_to_do: docs/reference/METRICS.md#certificate-expires
      - alert: Frequent elections
        expr: max by (cluster, group) (changes(raft_term[15m])) > 3
        for: 0s
        labels: {severity: ticket}
        annotations:
          summary: "The term of {{ with $labels.group }}group {{ . }} of {{ end }}{{ $labels.cluster }} has changed {{ $value }} times in 15 minutes."
          what_to_do: docs/reference/METRICS.md#frequent-elections
      - alert: Log lines lost
        expr: increase(raft_stderr_lines_dropped_total[10m]) > 0
        for: 0s
        labels: {severity: ticket}
        annotations:
          summary: "The log of node {{ $labels.node }} of {{ $labels.cluster }} has gaps."
          what_to_do: docs/reference/METRICS.md#log-lines-lost
  # Every host reports on all shards, and a host that is cut off sees none of them serve. So these rules take the lowest count.
  - name: entities
    rules:
      - alert: Shards unavailable
        # The 30 s bridge the moment in which a failing shard restarts. A cluster that is gone reports nothing, so it is remembered.
        expr: >-
          min by (cluster) (max_over_time(raft_shards_unavailable[30s])) > 0
          or (max by (cluster) (last_over_time(raft_shards[1d])) > 0 unless on (cluster) raft_log_syncs_total)
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "{{ $value }} shards of {{ $labels.cluster }} do not serve. Run raftctl groups."
          what_to_do: docs/reference/METRICS.md#shards-unavailable
      - alert: Host missing
        # Each host has its own minute, so the restarts of a rolling upgrade do not add up.
        # The last two lines leave a host to "Node down" and to "Link cut".
        expr: >-
          count by (cluster, peer) (raft_peer_match_index{group="1"} unless raft_peer_last_contact_seconds < 10)
          and on (cluster) raft_shards_unavailable
          unless on (cluster, peer) label_replace(last_over_time(raft_shards[1d]) and on (job, instance) up == 0, "peer", "$1", "node", "(.*)")
          unless on (cluster) (raft_links_detoured > 0 and on (cluster) raft_hosts_silent == 0)
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "Host {{ $labels.peer }} of {{ $labels.cluster }} does not answer the other hosts."
          what_to_do: docs/reference/METRICS.md#host-missing
      - alert: Old message
        # Messages to a shard that does not serve have to wait, and that shard has its own alert.
        expr: >-
          max by (cluster) (raft_entity_oldest_message_seconds) > 30
          unless min by (cluster) (raft_shards_unavailable + raft_shards_restoring) > 0
        for: 5m
        labels: {severity: page}
        annotations:
          summary: "A message between entities of {{ $labels.cluster }} has waited for {{ $value | humanizeDuration }}."
          what_to_do: docs/reference/METRICS.md#old-message
      - alert: Restore unfinished
        expr: min by (cluster) (raft_shards_restoring) > 0
        for: 30m
        labels: {severity: page}
        annotations:
          summary: "Clients of {{ $labels.cluster }} get errors: {{ $value }} shards wait for the end of a restore."
          what_to_do: docs/reference/METRICS.md#restore-unfinished
      - alert: Shards under-replicated
        # By default, the cluster starts to rebuild the members of a dead host after five minutes.
        expr: min by (cluster) (raft_shards_under_replicated) > 0
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $value }} shards of {{ $labels.cluster }} are short of a member."
          what_to_do: docs/reference/METRICS.md#shards-under-replicated
      - alert: Too few zones
        expr: min by (cluster) (raft_shards_in_too_few_zones) > 0
        for: 30m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $value }} shards of {{ $labels.cluster }} are in too few zones."
          what_to_do: docs/reference/METRICS.md#too-few-zones
      - alert: Old move
        expr: max by (cluster) (raft_oldest_move_seconds) > 600
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "A move of a shard or the removal of a host of {{ $labels.cluster }} has lasted for {{ $value | humanizeDuration }}."
          what_to_do: docs/reference/METRICS.md#old-move
      - alert: Link cut
        expr: raft_links_detoured > 0
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "Host {{ $labels.node }} of {{ $labels.cluster }} reaches {{ $value }} hosts only through another host."
          what_to_do: docs/reference/METRICS.md#link-cut
