# Tests of the alert rules: promtool test rules tests/alerts.yml
rule_files: [../docs/deploy/alerts.yml]
evaluation_interval: 15s
tests:
  - name: a disk that hangs
    interval: 15s
    input_series:
      - {series: 'raft_last_log_index{cluster="c",node="1"}', values: 9x40}
      - {series: 'raft_durable_index{cluster="c",node="1"}', values: 7x40}
    promql_expr_test:
      - expr: count(ALERTS{alertname="Disk does not answer",alertstate="firing"}) or vector(0)
        eval_time: 5m
        exp_samples: [{labels: '{}', value: 1}]
  - name: a file that is written again, and one that stays lost
    interval: 15s
    input_series:
      - {series: 'raft_lost_files{cluster="c",node="1"}', values: 0 2 0x10}
      - {series: 'raft_lost_files{cluster="c",node="2"}', values: 0 1x11}
    promql_expr_test:
      - expr: count(ALERTS{alertname="File lost",alertstate="firing"}) or vector(0)
        eval_time: 15s
        exp_samples: [{labels: '{}', value: 0}]
      - expr: count(ALERTS{alertname="File lost",alertstate="firing"}) or vector(0)
        eval_time: 2m
        exp_samples: [{labels: '{}', value: 1}]
  - name: a snapshot that fails while the log is short
    interval: 15s
    input_series:
      - {series: 'raft_snapshot_failing{cluster="c",node="1"}', values: 0 0 1 0}
    promql_expr_test:
      - expr: count(ALERTS{alertname="Snapshot fails",alertstate="firing"}) or vector(0)
        eval_time: 30s
        exp_samples: [{labels: '{}', value: 1}]
      - expr: count(ALERTS{alertname="Snapshot fails",alertstate="firing"}) or vector(0)
        eval_time: 45s
        exp_samples: [{labels: '{}', value: 0}]
  - name: one write under way at a scrape
    interval: 15s
    input_series:
      - {series: 'raft_last_log_index{cluster="c",node="1"}', values: 7x9 8 8}
      - {series: 'raft_durable_index{cluster="c",node="1"}', values: 7x9 7 8}
    promql_expr_test:
      - expr: count(ALERTS{alertname="Disk does not answer",alertstate="firing"}) or vector(0)
        eval_time: 150s
        exp_samples: [{labels: '{}', value: 0}]
  - name: a busy node at its first scrape
    interval: 15s
    input_series:
      - {series: 'raft_last_log_index{cluster="c",node="1"}', values: _x6 1005+1000x9}
      - {series: 'raft_durable_index{cluster="c",node="1"}', values: _x6 1000+1000x9}
    promql_expr_test:
      - expr: count(ALERTS{alertname="Disk does not answer",alertstate="firing"}) or vector(0)
        eval_time: 90s
        exp_samples: [{labels: '{}', value: 0}]
  - name: a leader that hears nobody
    interval: 15s
    input_series:
      - {series: 'raft_voters{cluster="c",node="1"}', values: 1x40}
      - {series: 'raft_learners{cluster="c",node="1"}', values: 1x40}
      - {series: 'raft_peer_last_contact_seconds{cluster="c",node="1",peer="2"}', values: 20+15x40}
    promql_expr_test:
      - expr: count(ALERTS{alertname="Member missing",alertstate="firing"}) or vector(0)
        eval_time: 5m
        exp_samples: [{labels: '{}', value: 1}]
  - name: a leader that has never heard anybody
    interval: 15s
    input_series:
      - {series: 'raft_role{cluster="c",node="1",role="leader"}', values: 1x40}
      - {series: 'raft_voters{cluster="c",node="1"}', values: 1x40}
      - {series: 'raft_learners{cluster="c",node="1"}', values: 1x40}
    promql_expr_test:
      - expr: count(ALERTS{alertname="Member missing",alertstate="firing"}) or vector(0)
        eval_time: 5m
        exp_samples: [{labels: '{}', value: 1}]
  - name: a leader that hears everybody
    interval: 15s
    input_series:
      - {series: 'raft_role{cluster="c",node="1",role="leader"}', values: 1x40}
      - {series: 'raft_voters{cluster="c",node="1"}', values: 2x40}
      - {series: 'raft_learners{cluster="c",node="1"}', values: 0x40}
      - {series: 'raft_peer_last_contact_seconds{cluster="c",node="1",peer="2"}', values: 0x40}
    promql_expr_test:
      - expr: count(ALERTS{alertname="Member missing",alertstate="firing"}) or vector(0)
        eval_time: 5m
        exp_samples: [{labels: '{}', value: 0}]
  - name: a follower, which knows no contacts
    interval: 15s
    input_series:
      - {series: 'raft_role{cluster="c",node="1",role="leader"}', values: 0x40}
      - {series: 'raft_voters{cluster="c",node="1"}', values: 3x40}
      - {series: 'raft_learners{cluster="c",node="1"}', values: 0x40}
    promql_expr_test:
      - expr: count(ALERTS{alertname="Member missing",alertstate="firing"}) or vector(0)
        eval_time: 5m
        exp_samples: [{labels: '{}', value: 0}]
  - name: a CA that ends in two days
    interval: 15s
    input_series:
      - {series: 'raft_tls_certificate_expiry_timestamp_seconds{cluster="c",node="1"}', values: 9000000x9}
      - {series: 'raft_tls_ca_expiry_timestamp_seconds{cluster="c",node="1"}', values: 172800x9}
    promql_expr_test:
      - expr: count(ALERTS{alertname="Certificate expires",alertstate="firing"}) or vector(0)
        eval_time: 1m
        exp_samples: [{labels: '{}', value: 1}]
  - name: an HTTPS certificate that ends in two days
    interval: 15s
    input_series:
      - {series: 'raft_https_certificate_expiry_timestamp_seconds{cluster="c",node="1"}', values: 172800x9}
    promql_expr_test:
      - expr: count(ALERTS{alertname="Certificate expires",alertstate="firing"}) or vector(0)
        eval_time: 1m
        exp_samples: [{labels: '{}', value: 1}]
  - name: certificates with a hundred days left
    interval: 15s
    input_series:
      - {series: 'raft_tls_certificate_expiry_timestamp_seconds{cluster="c",node="1"}', values: 9000000x9}
      - {series: 'raft_tls_ca_expiry_timestamp_seconds{cluster="c",node="1"}', values: 9000000x9}
    promql_expr_test:
      - expr: count(ALERTS{alertname="Certificate expires",alertstate="firing"}) or vector(0)
        eval_time: 1m
        exp_samples: [{labels: '{}', value: 0}]
  - name: one of three groups has no leader, and the host that leads another one does not report it
    interval: 15s
    input_series:
      - {series: 'raft_role{cluster="c",node="1",group="1",role="leader"}', values: 1x40}
      - {series: 'raft_role{cluster="c",node="1",group="2",role="leader"}', values: 0x40}
      - {series: 'raft_leader_id{cluster="c",node="1",group="2"}', values: 0x40}
      - {series: 'raft_role{cluster="c",node="1",group="3",role="leader"}', values: 0x40}
      - {series: 'raft_leader_id{cluster="c",node="1",group="3"}', values: 2x40}
    promql_expr_test:
      - expr: count by (group) (ALERTS{alertname="No leader",alertstate="firing"})
        eval_time: 5m
        exp_samples: [{labels: '{group="2"}', value: 1}]
  - name: two nodes report the same diverged member
    interval: 15s
    input_series:
      - {series: 'raft_state_diverged{cluster="c",node="1",peer="1"}', values: 0x40}
      - {series: 'raft_state_diverged{cluster="c",node="1",peer="3"}', values: 1x40}
      - {series: 'raft_state_diverged{cluster="c",node="2",peer="3"}', values: 1x40}
    promql_expr_test:
      - expr: count by (peer) (ALERTS{alertname="State diverged",alertstate="firing"})
        eval_time: 1m
        exp_samples: [{labels: '{peer="3"}', value: 1}]
  - name: a node of an application is down, and so is another kind of server
    interval: 15s
    input_series:
      - {series: 'raft_log_syncs_total{job="shop",cluster="c",node="1"}', values: 1x4}
      - {series: 'up{job="shop"}', values: 1x4 0x40}
      - {series: 'up{job="mail"}', values: 0x44}
    promql_expr_test:
      - expr: count by (job) (ALERTS{alertname="Node down",alertstate="firing"})
        eval_time: 10m
        exp_samples: [{labels: '{job="shop"}', value: 1}]

  # Clusters of entities. Each case lists ALL alerts that have fired so far, so it also shows which ones stay quiet.
  - name: a healthy cluster of entities
    interval: 1m
    input_series:
      - {series: 'raft_shards_unavailable{cluster="c",node="1"}', values: 0x40}
      - {series: 'raft_shards_restoring{cluster="c",node="1"}', values: 0x40}
      - {series: 'raft_shards_under_replicated{cluster="c",node="1"}', values: 0x40}
      - {series: 'raft_shards_in_too_few_zones{cluster="c",node="1"}', values: 0x40}
      - {series: 'raft_oldest_move_seconds{cluster="c",node="1"}', values: 0x40}
      - {series: 'raft_links_detoured{cluster="c",node="1"}', values: 0x40}
      - {series: 'raft_entity_oldest_message_seconds{cluster="c",node="1"}', values: 2x40}
      - {series: 'raft_shards{cluster="c",node="1"}', values: 16x40}
      - {series: 'raft_log_syncs_total{cluster="c",node="1"}', values: 1+9x40}
    promql_expr_test:
      - expr: &fired count by (alertname, severity) (last_over_time(ALERTS{alertstate="firing"}[1d]))
        eval_time: 40m
        exp_samples: []
  - name: shards that are gone, and have no series of their own
    interval: 15s
    input_series:
      - {series: 'raft_shards_unavailable{cluster="c",node="1"}', values: 5x40}
      - {series: 'raft_shards_unavailable{cluster="c",node="2"}', values: 5x40}
    promql_expr_test:
      - expr: *fired
        eval_time: 45s
        exp_samples: []
      - expr: *fired
        eval_time: 2m
        exp_samples: [{labels: '{alertname="Shards unavailable",severity="page"}', value: 1}]
  - name: a failover of a few seconds
    interval: 15s
    input_series:
      - {series: 'raft_shards_unavailable{cluster="c",node="1"}', values: 0 0 5 0x37}
      - {series: 'raft_shards_unavailable{cluster="c",node="2"}', values: 0 0 5 0x37}
    promql_expr_test:
      - expr: *fired
        eval_time: 10m
        exp_samples: []
  - name: a lost majority pages once, not for each shard, host or message
    interval: 15s
    input_series:
      - {series: 'raft_shards_unavailable{cluster="c",node="1"}', values: 8x40}
      - {series: 'raft_shards_unavailable{cluster="c",node="2"}', values: 8x40}
      - {series: 'raft_shards_restoring{cluster="c",node="1"}', values: 0x40}
      - {series: 'raft_shards_restoring{cluster="c",node="2"}', values: 0x40}
      - {series: 'raft_entity_oldest_message_seconds{cluster="c",node="1"}', values: 0+15x40}
      - {series: 'raft_role{cluster="c",node="1",group="1",role="leader"}', values: 0x40}
      - {series: 'raft_role{cluster="c",node="1",group="2",role="leader"}', values: 0x40}
      - {series: 'raft_role{cluster="c",node="1",group="3",role="leader"}', values: 0x40}
      - {series: 'raft_groups_with_problem{cluster="c",node="1",problem="no_leader"}', values: 3x40}
      - {series: 'raft_groups_with_problem{cluster="c",node="2",problem="no_leader"}', values: 3x40}
    promql_expr_test:
      - expr: *fired
        eval_time: 10m
        exp_samples: [{labels: '{alertname="Shards unavailable",severity="page"}', value: 1}]
  - name: a shard that panics, and seems to serve for a moment after a restart
    interval: 15s
    input_series:
      - {series: 'raft_shards_unavailable{cluster="c",node="1"}', values: 1 1 0 1 1 0 1 1 0 1 1 0 1}
      - {series: 'raft_shards_unavailable{cluster="c",node="2"}', values: 1x12}
      - {series: 'raft_groups_with_problem{cluster="c",node="1",problem="stopped"}', values: 1x12}
      - {series: 'raft_groups_with_problem{cluster="c",node="2",problem="stopped"}', values: 1x12}
    promql_expr_test:
      - expr: *fired
        eval_time: 3m
        exp_samples: [{labels: '{alertname="Shards unavailable",severity="page"}', value: 1}]
  - name: a member that has stopped on one host
    interval: 15s
    input_series:
      - {series: 'raft_shards_unavailable{cluster="c",node="1"}', values: 0x40}
      - {series: 'raft_shards_unavailable{cluster="c",node="2"}', values: 0x40}
      - {series: 'raft_groups_with_problem{cluster="c",node="1",problem="stopped"}', values: 1 0 1 0 1 0 1 0 1}
      - {series: 'raft_groups_with_problem{cluster="c",node="1",problem="no_leader"}', values: 0 1 0 1 0 1 0 1 0}
    promql_expr_test:
      - expr: *fired
        eval_time: 2m
        exp_samples: [{labels: '{alertname="Groups unavailable",severity="page"}', value: 1}]
  - name: groups without entities keep their alerts
    interval: 15s
    input_series:
      - {series: 'raft_role{cluster="c",node="1",group="2",role="leader"}', values: 0x40}
      - {series: 'raft_groups_with_problem{cluster="c",node="1",problem="no_leader"}', values: 1x40}
      - {series: 'raft_shards_unavailable{cluster="other",node="1"}', values: 0x40}
    promql_expr_test:
      - expr: *fired
        eval_time: 5m
        exp_samples: [{labels: '{alertname="No leader",severity="page"}', value: 1}, {labels: '{alertname="Groups unavailable",severity="page"}', value: 1}]
  - name: only the directory has no leader
    interval: 15s
    input_series:
      - {series: 'raft_shards_unavailable{cluster="c",node="1"}', values: 0x40}
      - {series: 'raft_shards_unavailable{cluster="c",node="2"}', values: 0x40}
      - {series: 'raft_role{cluster="c",node="1",group="1",role="leader"}', values: 0x40}
      - {series: 'raft_groups_with_problem{cluster="c",node="1",problem="no_leader"}', values: 1x40}
      - {series: 'raft_groups_with_problem{cluster="c",node="2",problem="no_leader"}', values: 1x40}
    promql_expr_test:
      - expr: *fired
        eval_time: 5m
        exp_samples: [{labels: '{alertname="No leader",severity="page"}', value: 1}]
  - name: a host that is cut off sees no shard serve
    interval: 15s
    input_series:
      - {series: 'raft_shards_unavailable{cluster="c",node="1"}', values: 0x40}
      - {series: 'raft_shards_unavailable{cluster="c",node="2"}', values: 16x40}
      - {series: 'raft_hosts_silent{cluster="c",node="1"}', values: 1x40}
      - {series: 'raft_hosts_silent{cluster="c",node="2"}', values: 2x40}
      - {series: 'raft_role{cluster="c",node="2",group="1",role="leader"}', values: 0x40}
      - {series: 'raft_role{cluster="c",node="2",group="3",role="leader"}', values: 0x40}
      - {series: 'raft_groups_with_problem{cluster="c",node="2",problem="no_leader"}', values: 17x40}
      - {series: 'raft_role{cluster="c",node="1",group="1",role="leader"}', values: 1x40}
      - {series: 'raft_voters{cluster="c",node="1",group="1"}', values: 2x40}
      - {series: 'raft_learners{cluster="c",node="1",group="1"}', values: 0x40}
      - {series: 'raft_peer_match_index{cluster="c",node="1",group="1",peer="2"}', values: 5x40}
      - {series: 'raft_peer_last_contact_seconds{cluster="c",node="1",group="1",peer="2"}', values: 10+15x40}
      - {series: 'raft_role{cluster="c",node="1",group="2",role="leader"}', values: 1x40}
      - {series: 'raft_voters{cluster="c",node="1",group="2"}', values: 2x40}
      - {series: 'raft_learners{cluster="c",node="1",group="2"}', values: 0x40}
      - {series: 'raft_peer_match_index{cluster="c",node="1",group="2",peer="2"}', values: 5x40}
      - {series: 'raft_peer_last_contact_seconds{cluster="c",node="1",group="2",peer="2"}', values: 10+15x40}
    promql_expr_test:
      - expr: *fired
        eval_time: 10m
        exp_samples: [{labels: '{alertname="Host missing",severity="page"}', value: 1}]
  - name: a dead host pages once
    interval: 15s
    input_series:
      - {series: 'raft_shards_unavailable{cluster="c",node="1"}', values: 0x40}
      - {series: 'raft_shards{cluster="c",node="2",job="raft-kv",instance="b"}', values: 16 stale}
      - {series: 'raft_log_syncs_total{cluster="c",node="1"}', values: 1x40}
      - {series: 'up{job="raft-kv",instance="b"}', values: 1 0x40}
      - {series: 'raft_role{cluster="c",node="1",group="1",role="leader"}', values: 1x40}
      - {series: 'raft_voters{cluster="c",node="1",group="1"}', values: 2x40}
      - {series: 'raft_learners{cluster="c",node="1",group="1"}', values: 0x40}
      - {series: 'raft_peer_match_index{cluster="c",node="1",group="1",peer="2"}', values: 5x40}
      - {series: 'raft_peer_last_contact_seconds{cluster="c",node="1",group="1",peer="2"}', values: 0+15x40}
      - {series: 'raft_role{cluster="c",node="1",group="2",role="leader"}', values: 1x40}
      - {series: 'raft_voters{cluster="c",node="1",group="2"}', values: 2x40}
      - {series: 'raft_learners{cluster="c",node="1",group="2"}', values: 0x40}
      - {series: 'raft_peer_match_index{cluster="c",node="1",group="2",peer="2"}', values: 5x40}
      - {series: 'raft_peer_last_contact_seconds{cluster="c",node="1",group="2",peer="2"}', values: 0+15x40}
    promql_expr_test:
      - expr: *fired
        eval_time: 10m
        exp_samples: [{labels: '{alertname="Node down",severity="page"}', value: 1}]
  - name: a host that neither Prometheus nor a new leader has ever seen
    interval: 15s
    input_series:
      - {series: 'raft_shards_unavailable{cluster="c",node="1"}', values: 0x40}
      - {series: 'raft_role{cluster="c",node="1",group="1",role="leader"}', values: 1x40}
      - {series: 'raft_voters{cluster="c",node="1",group="1"}', values: 2x40}
      - {series: 'raft_learners{cluster="c",node="1",group="1"}', values: 0x40}
      - {series: 'raft_peer_match_index{cluster="c",node="1",group="1",peer="2"}', values: 5x40}
    promql_expr_test:
      - expr: *fired
        eval_time: 5m
        exp_samples: [{labels: '{alertname="Host missing",severity="page"}', value: 1}]
  - name: a whole cluster that is gone from service discovery
    interval: 15s
    input_series:
      - {series: 'raft_shards_unavailable{cluster="c",node="1"}', values: 0x3 stale}
      - {series: 'raft_shards{cluster="c",node="1"}', values: 16x3 stale}
      - {series: 'raft_log_syncs_total{cluster="c",node="1"}', values: 1x3 stale}
    promql_expr_test:
      - expr: *fired
        eval_time: 1m
        exp_samples: []
      - expr: *fired
        eval_time: 3m
        exp_samples: [{labels: '{alertname="Shards unavailable",severity="page"}', value: 1}]
  - name: a rolling restart in which some host is away at every scrape
    interval: 15s
    input_series:
      - {series: 'raft_shards_unavailable{cluster="c",node="1"}', values: 0x40}
      - {series: 'raft_hosts_silent{cluster="c",node="1"}', values: 1x8 0x31}
      - {series: 'raft_shards_under_replicated{cluster="c",node="1"}', values: 9x12 0x27}
      - {series: 'raft_role{cluster="c",node="1",group="1",role="leader"}', values: 1x40}
      - {series: 'raft_voters{cluster="c",node="1",group="1"}', values: 2x40}
      - {series: 'raft_learners{cluster="c",node="1",group="1"}', values: 0x40}
      - {series: 'raft_peer_match_index{cluster="c",node="1",group="1",peer="2"}', values: 5x40}
      - {series: 'raft_peer_last_contact_seconds{cluster="c",node="1",group="1",peer="2"}', values: 10 25 40 0x37}
      - {series: 'raft_peer_match_index{cluster="c",node="1",group="1",peer="3"}', values: 5x40}
      - {series: 'raft_peer_last_contact_seconds{cluster="c",node="1",group="1",peer="3"}', values: 0x2 10 25 40 0x34}
      - {series: 'raft_peer_match_index{cluster="c",node="1",group="1",peer="4"}', values: 5x40}
      - {series: 'raft_peer_last_contact_seconds{cluster="c",node="1",group="1",peer="4"}', values: 0x5 10 25 40 0x31}
    promql_expr_test:
      - expr: *fired
        eval_time: 10m
        exp_samples: []
  - name: a new host gets its shards, one after another
    interval: 1m
    input_series:
      - {series: 'raft_shards_unavailable{cluster="c",node="1"}', values: 0x40}
      - {series: 'raft_oldest_move_seconds{cluster="c",node="1"}', values: 0+60x8 0+60x8 0x22}
      - {series: 'raft_shards_in_too_few_zones{cluster="c",node="1"}', values: 4x17 0x22}
      - {series: 'raft_role{cluster="c",node="1",group="2",role="leader"}', values: 1x40}
      - {series: 'raft_voters{cluster="c",node="1",group="2"}', values: 2x40}
      - {series: 'raft_learners{cluster="c",node="1",group="2"}', values: 0x40}
      - {series: 'raft_peer_match_index{cluster="c",node="1",group="2",peer="4"}', values: 5x40}
      - {series: 'raft_role{cluster="c",node="4",group="3",role="leader"}', values: 0x40}
    promql_expr_test:
      - expr: *fired
        eval_time: 40m
        exp_samples: []
  - name: a cut link between the leader of the directory and a host
    interval: 15s
    input_series:
      - {series: 'raft_shards_unavailable{cluster="c",node="1"}', values: 0x40}
      - {series: 'raft_links_detoured{cluster="c",node="1"}', values: 1x40}
      - {series: 'raft_links_detoured{cluster="c",node="2"}', values: 1x40}
      - {series: 'raft_links_detoured{cluster="c",node="3"}', values: 0x40}
      - {series: 'raft_hosts_silent{cluster="c",node="1"}', values: 0x40}
      - {series: 'raft_role{cluster="c",node="1",group="1",role="leader"}', values: 1x40}
      - {series: 'raft_voters{cluster="c",node="1",group="1"}', values: 2x40}
      - {series: 'raft_learners{cluster="c",node="1",group="1"}', values: 0x40}
      - {series: 'raft_peer_match_index{cluster="c",node="1",group="1",peer="2"}', values: 5x40}
      - {series: 'raft_peer_last_contact_seconds{cluster="c",node="1",group="1",peer="2"}', values: 10+15x40}
    promql_expr_test:
      - expr: *fired
        eval_time: 4m
        exp_samples: []
      - expr: *fired
        eval_time: 10m
        exp_samples: [{labels: '{alertname="Link cut",severity="ticket"}', value: 2}]
  - name: a message that does not arrive, and that only one host knows of
    interval: 15s
    input_series:
      - {series: 'raft_shards_unavailable{cluster="c",node="1"}', values: 0x40}
      - {series: 'raft_shards_unavailable{cluster="c",node="2"}', values: 16x40}
      - {series: 'raft_shards_restoring{cluster="c",node="1"}', values: 0x40}
      - {series: 'raft_shards_restoring{cluster="c",node="2"}', values: 0x40}
      - {series: 'raft_entity_oldest_message_seconds{cluster="c",node="1"}', values: 0+15x40}
      - {series: 'raft_entity_oldest_message_seconds{cluster="c",node="2"}', values: 0x40}
    promql_expr_test:
      - expr: *fired
        eval_time: 5m
        exp_samples: []
      - expr: *fired
        eval_time: 7m
        exp_samples: [{labels: '{alertname="Old message",severity="page"}', value: 1}]
  - name: shards that stay short of a member
    interval: 1m
    input_series:
      - {series: 'raft_shards_under_replicated{cluster="c",node="1"}', values: 9x40}
      - {series: 'raft_shards_under_replicated{cluster="c",node="2"}', values: 16x40}
    promql_expr_test:
      - expr: *fired
        eval_time: 14m
        exp_samples: []
      - expr: *fired
        eval_time: 16m
        exp_samples: [{labels: '{alertname="Shards under-replicated",severity="ticket"}', value: 1}]
  - name: shards that stay in too few zones
    interval: 1m
    input_series:
      - {series: 'raft_shards_in_too_few_zones{cluster="c",node="1"}', values: 5x40}
      - {series: 'raft_shards_in_too_few_zones{cluster="c",node="2"}', values: 5x40}
    promql_expr_test:
      - expr: *fired
        eval_time: 29m
        exp_samples: []
      - expr: *fired
        eval_time: 31m
        exp_samples: [{labels: '{alertname="Too few zones",severity="ticket"}', value: 1}]
  - name: counts that only a host with an old plan reports
    interval: 1m
    input_series:
      - {series: 'raft_shards_under_replicated{cluster="c",node="1"}', values: 0x40}
      - {series: 'raft_shards_under_replicated{cluster="c",node="2"}', values: 16x40}
      - {series: 'raft_shards_in_too_few_zones{cluster="c",node="1"}', values: 0x40}
      - {series: 'raft_shards_in_too_few_zones{cluster="c",node="2"}', values: 5x40}
      - {series: 'raft_shards_restoring{cluster="c",node="1"}', values: 0x40}
      - {series: 'raft_shards_restoring{cluster="c",node="2"}', values: 16x40}
    promql_expr_test:
      - expr: *fired
        eval_time: 40m
        exp_samples: []
  - name: a move that does not end
    interval: 1m
    input_series:
      - {series: 'raft_oldest_move_seconds{cluster="c",node="1"}', values: 0+60x40}
      - {series: 'raft_oldest_move_seconds{cluster="c",node="2"}', values: 0x40}
    promql_expr_test:
      - expr: *fired
        eval_time: 14m
        exp_samples: []
      - expr: *fired
        eval_time: 17m
        exp_samples: [{labels: '{alertname="Old move",severity="ticket"}', value: 1}]
  - name: a restore that does not end
    interval: 1m
    input_series:
      - {series: 'raft_shards_unavailable{cluster="c",node="1"}', values: 0x40}
      - {series: 'raft_shards_restoring{cluster="c",node="1"}', values: 16x40}
      - {series: 'raft_entity_oldest_message_seconds{cluster="c",node="1"}', values: 0+60x40}
    promql_expr_test:
      - expr: *fired
        eval_time: 29m
        exp_samples: []
      - expr: *fired
        eval_time: 31m
        exp_samples: [{labels: '{alertname="Restore unfinished",severity="page"}', value: 1}]
  - name: a fault of one host in several groups
    interval: 15s
    input_series:
      - {series: 'raft_shards_unavailable{cluster="c",node="1"}', values: 0x40}
      - {series: 'raft_wrong_cluster{cluster="c",node="1",group="2"}', values: 1x40}
      - {series: 'raft_state_diverged{cluster="c",node="1",group="2",peer="2"}', values: 1x40}
      - {series: 'raft_wrong_cluster{cluster="c",node="1",group="3"}', values: 1x40}
      - {series: 'raft_state_diverged{cluster="c",node="1",group="3",peer="2"}', values: 1x40}
    promql_expr_test:
      - expr: *fired
        eval_time: 5m
        exp_samples: [{labels: '{alertname="Wrong cluster",severity="page"}', value: 1}, {labels: '{alertname="State diverged",severity="page"}', value: 1}]
  - name: full disks page for the directory, not for each shard
    interval: 15s
    input_series:
      - {series: 'raft_shards_unavailable{cluster="c",node="1"}', values: 0x40}
      - {series: 'raft_disk_full{cluster="c",node="1",group="1"}', values: 1x40}
      - {series: 'raft_voters{cluster="c",node="1",group="1"}', values: 1x40}
      - {series: 'raft_role{cluster="c",node="1",group="1",role="leader"}', values: 1x40}
      - {series: 'raft_disk_full{cluster="c",node="1",group="2"}', values: 1x40}
      - {series: 'raft_voters{cluster="c",node="1",group="2"}', values: 1x40}
      - {series: 'raft_role{cluster="c",node="1",group="2",role="leader"}', values: 1x40}
    promql_expr_test:
      - expr: *fired
        eval_time: 5m
        exp_samples: [{labels: '{alertname="Disks full",severity="page"}', value: 1}, {labels: '{alertname="Disk full",severity="ticket"}', value: 2}]
  - name: frequent elections name their group
    interval: 15s
    input_series:
      - {series: 'raft_term{cluster="c",node="1",group="7"}', values: 1 2 3 4 5x9}
      - {series: 'raft_term{cluster="d",node="1"}', values: 1 2 3 4 5x9}
    alert_rule_test:
      - alertname: Frequent elections
        eval_time: 2m
        exp_alerts:
          - exp_labels: {severity: ticket, cluster: c, group: "7"}
            exp_annotations:
              summary: The term of group 7 of c has changed 4 times in 15 minutes.
              what_to_do: docs/reference/METRICS.md#frequent-elections
          - exp_labels: {severity: ticket, cluster: d}
            exp_annotations:
              summary: The term of d has changed 4 times in 15 minutes.
              what_to_do: docs/reference/METRICS.md#frequent-elections
  - name: a mirror stalls under changing leaders, and another one recovers
    interval: 15s
    input_series:
      - {series: 'raft_entity_mirror_stalled_seconds{cluster="c",node="1",event="stuck"}', values: 0+15x9 stale _x11 0+15x9}
      - {series: 'raft_entity_mirror_stalled_seconds{cluster="c",node="2",event="stuck"}', values: _x11 0+15x9 stale}
      - {series: 'raft_entity_mirror_stalled_seconds{cluster="c",node="1",event="brief"}', values: 0+15x12 0x20}
    promql_expr_test:
      - expr: count by (event) (last_over_time(ALERTS{alertname="Mirror stalled",alertstate="firing"}[1d]))
        eval_time: 7m
        exp_samples: [{labels: '{event="stuck"}', value: 1}]
  - name: a member that applies nothing
    interval: 15s
    input_series:
      - {series: 'raft_commit_index{cluster="c",node="1"}', values: 50000x40}
      - {series: 'raft_last_applied{cluster="c",node="1"}', values: 7x40}
    promql_expr_test:
      - expr: count(ALERTS{alertname="State machine behind",alertstate="firing"}) or vector(0)
        eval_time: 8m
        exp_samples: [{labels: '{}', value: 1}]
  - name: a standby, which need not apply
    interval: 15s
    input_series:
      - {series: 'raft_commit_index{cluster="c",node="1"}', values: 50000x40}
      - {series: 'raft_last_applied{cluster="c",node="1"}', values: 7x40}
      - {series: 'raft_standby{cluster="c",node="1"}', values: 1x40}
    promql_expr_test:
      - expr: count(ALERTS{alertname="State machine behind",alertstate="firing"}) or vector(0)
        eval_time: 8m
        exp_samples: [{labels: '{}', value: 0}]
  - name: a switch that waits for changing reasons
    interval: 15s
    input_series:
      - {series: 'raft_switch_waits{cluster="c",node="1",reason="a"}', values: 1x30 stale}
      - {series: 'raft_switch_waits{cluster="c",node="1",reason="b"}', values: _x32 1x60}
      - {series: 'raft_switch_held{cluster="c",node="1"}', values: 0x90}
    promql_expr_test:
      - expr: count(ALERTS{alertname="Rollout unfinished",alertstate="firing"}) or vector(0)
        eval_time: 20m
        exp_samples: [{labels: '{}', value: 1}]
  - name: a canary that holds the switch
    interval: 15s
    input_series:
      - {series: 'raft_switch_waits{cluster="c",node="1",reason="a"}', values: 1x30 stale}
      - {series: 'raft_switch_waits{cluster="c",node="1",reason="b"}', values: _x32 1x60}
      - {series: 'raft_switch_held{cluster="c",node="1"}', values: 1x90}
    promql_expr_test:
      - expr: count(ALERTS{alertname="Rollout unfinished",alertstate="firing"}) or vector(0)
        eval_time: 20m
        exp_samples: [{labels: '{}', value: 0}]
  - name: a clock that is wrong, and one that is corrected at once
    interval: 15s
    input_series:
      - {series: 'raft_clock_offset_seconds{cluster="c",node="1"}', values: 3600x40}
      - {series: 'raft_clock_offset_seconds{cluster="c",node="2"}', values: 3600x4 0x36}
    promql_expr_test:
      - expr: count(ALERTS{alertname="Clock differs",alertstate="firing"}) or vector(0)
        eval_time: 6m
        exp_samples: [{labels: '{}', value: 1}]
  - name: a date that stands still, and a leader with a wrong clock that hands over
    interval: 15s
    input_series:
      - {series: 'raft_stopped_dates{cluster="c",node="1"}', values: 1x20}
      - {series: 'raft_stopped_dates{cluster="d",node="1"}', values: 0x6 1x1 0x12}
    promql_expr_test:
      - expr: count(ALERTS{alertname="Date stands still",alertstate="firing"}) or vector(0)
        eval_time: 2m
        exp_samples: [{labels: '{}', value: 1}]
  - name: a single serving voter beside a canary, with an election
    interval: 15s
    input_series:
      - {series: 'raft_single_serving_voter{cluster="c",node="1"}', values: 1x10 0x1 1x30}
      - {series: 'raft_switch_held{cluster="c",node="1"}', values: 1x42}
    promql_expr_test:
      - expr: count(ALERTS{alertname="Single serving voter",alertstate="firing"}) or vector(0)
        eval_time: 6m
        exp_samples: [{labels: '{}', value: 1}]
  - name: the single serving voter of an ordinary rollout
    interval: 15s
    input_series:
      - {series: 'raft_single_serving_voter{cluster="c",node="1"}', values: 0x3 1x8 0x40}
    promql_expr_test:
      - expr: count(ALERTS{alertname="Single serving voter",alertstate="firing"}) or vector(0)
        eval_time: 6m
        exp_samples: [{labels: '{}', value: 0}]
      - expr: count(ALERTS{alertname="Single serving voter",alertstate="firing"}) or vector(0)
        eval_time: 8m
        exp_samples: [{labels: '{}', value: 0}]
  - name: no build in charge, although the switch is held
    interval: 15s
    input_series:
      - {series: 'raft_no_build_in_charge{cluster="c",node="1"}', values: 1x90}
      - {series: 'raft_switch_held{cluster="c",node="1"}', values: 1x90}
    promql_expr_test:
      - expr: count(ALERTS{alertname="No build in charge",alertstate="firing"}) or vector(0)
        eval_time: 9m
        exp_samples: [{labels: '{}', value: 0}]
      - expr: count(ALERTS{alertname="No build in charge",alertstate="firing"}) or vector(0)
        eval_time: 11m
        exp_samples: [{labels: '{}', value: 1}]
  - name: no build in charge, which is no rollout
    interval: 15s
    input_series:
      - {series: 'raft_no_build_in_charge{cluster="c",node="1"}', values: 1x90}
      - {series: 'raft_switch_waits{cluster="c",node="1",reason="a"}', values: 1x90}
    promql_expr_test:
      - expr: count(ALERTS{alertname="No build in charge",alertstate="firing"}) or vector(0)
        eval_time: 20m
        exp_samples: [{labels: '{}', value: 1}]
      - expr: count(ALERTS{alertname="Rollout unfinished",alertstate="firing"}) or vector(0)
        eval_time: 20m
        exp_samples: [{labels: '{}', value: 0}]
  - name: a standby that leads
    interval: 15s
    input_series:
      - {series: 'raft_standby{cluster="c",node="1"}', values: 1x40}
      - {series: 'raft_role{cluster="c",node="1",role="leader"}', values: 1x40}
    promql_expr_test:
      - expr: count(ALERTS{alertname="Standby leads",alertstate="firing"}) or vector(0)
        eval_time: 2m
        exp_samples: [{labels: '{}', value: 1}]
  - name: a standby that follows
    interval: 15s
    input_series:
      - {series: 'raft_standby{cluster="c",node="1"}', values: 1x40}
      - {series: 'raft_role{cluster="c",node="1",role="leader"}', values: 0x40}
    promql_expr_test:
      - expr: count(ALERTS{alertname="Standby leads",alertstate="firing"}) or vector(0)
        eval_time: 2m
        exp_samples: [{labels: '{}', value: 0}]
  - name: a snapshot of half a stop
    interval: 15s
    input_series:
      - {series: 'raft_snapshot_seconds{cluster="c",node="1"}', values: 4.25x40}
      - {series: 'raft_stop_timeout_seconds{cluster="c",node="1"}', values: 8.5x40}
    promql_expr_test:
      - expr: count(ALERTS{alertname="Slow snapshot",alertstate="firing"}) or vector(0)
        eval_time: 8m
        exp_samples: [{labels: '{}', value: 1}]
  - name: a snapshot of less than half a stop
    interval: 15s
    input_series:
      - {series: 'raft_snapshot_seconds{cluster="c",node="1"}', values: 4.2x40}
      - {series: 'raft_stop_timeout_seconds{cluster="c",node="1"}', values: 8.5x40}
    promql_expr_test:
      - expr: count(ALERTS{alertname="Slow snapshot",alertstate="firing"}) or vector(0)
        eval_time: 8m
        exp_samples: [{labels: '{}', value: 0}]
