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
