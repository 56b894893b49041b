# Run these tests with "promtool test rules alerts_test.yml".
# Each alert must fire for the job "cartwheel", but not for "cartwheel-calm", which stays just short of the condition.
rule_files: [alerts.yml]
tests:
  - name: A spike of 30 seconds raises no critical alert.
    interval: 15s
    input_series:
      - {series: 'cartwheel_requests_total{op="put",code="204",job="cartwheel",instance="a"}', values: 0+15000x60}
      - {series: 'cartwheel_requests_total{op="put",code="503",job="cartwheel",instance="a"}', values: 0x19 4000 8000x39}
      - {series: 'cartwheel_client_connections_refused_total{job="cartwheel",instance="a"}', values: 0x19 40 80x39}
    promql_expr_test:
      - expr: count_over_time(ALERTS{severity="critical",alertstate="firing"}[15m])
        eval_time: 15m
        exp_samples: []
  - interval: 1m
    input_series:
      - {series: 'cartwheel_requests_total{op="put",code="204",job="cartwheel",instance="a"}', values: 0+1000x20}
      - {series: 'cartwheel_requests_total{op="put",code="503",job="cartwheel",instance="a"}', values: 0+20x20}
      - {series: 'cartwheel_requests_total{op="put",code="204",job="cartwheel-calm",instance="a"}', values: 0+1000x20}
      - {series: 'cartwheel_requests_total{op="put",code="503",job="cartwheel-calm",instance="a"}', values: 0+5x20}
      - {series: 'cartwheel_requests_total{op="service",code="503",job="cartwheel-calm",instance="a"}', values: 0+500x20}
    promql_expr_test:
      - expr: count by (job) (ALERTS{alertname="CartwheelRequestsFail",alertstate="firing"})
        eval_time: 10m
        exp_samples: [{labels: '{job="cartwheel"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'cartwheel_request_seconds_bucket{op="get",le="0.8192",job="cartwheel",instance="a"}', values: 0+90x20}
      - {series: 'cartwheel_request_seconds_bucket{op="get",le="1.6384",job="cartwheel",instance="a"}', values: 0+100x20}
      - {series: 'cartwheel_request_seconds_bucket{op="get",le="+Inf",job="cartwheel",instance="a"}', values: 0+100x20}
      - {series: 'cartwheel_request_seconds_bucket{op="get",le="0.8192",job="cartwheel-calm",instance="a"}', values: 0+100x20}
      - {series: 'cartwheel_request_seconds_bucket{op="get",le="1.6384",job="cartwheel-calm",instance="a"}', values: 0+100x20}
      - {series: 'cartwheel_request_seconds_bucket{op="get",le="+Inf",job="cartwheel-calm",instance="a"}', values: 0+100x20}
    promql_expr_test:
      - expr: count by (job) (ALERTS{alertname="CartwheelRequestsSlow",alertstate="firing"})
        eval_time: 15m
        exp_samples: [{labels: '{job="cartwheel"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'cartwheel_admission_refused_total{kind="write",job="cartwheel",instance="a"}', values: 0+100x10 1000x10}
      - {series: 'cartwheel_admission_refused_total{kind="write",job="cartwheel-calm",instance="a"}', values: 0 5000 9000x18}
    promql_expr_test:
      - expr: count by (job) (max_over_time(ALERTS{alertname="CartwheelOverloaded",alertstate="firing"}[10m]))
        eval_time: 10m
        exp_samples: [{labels: '{job="cartwheel"}', value: 1}]
      - expr: ALERTS{alertname="CartwheelOverloaded"}
        eval_time: 14m
        exp_samples: []
  - interval: 1m
    input_series:
      - {series: 'cartwheel_admission_hot_key_refused_total{kind="write",job="cartwheel",instance="a"}', values: 0+100x10 1000x10}
      - {series: 'cartwheel_admission_hot_key_refused_total{kind="write",job="cartwheel-calm",instance="a"}', values: 0 5000 9000x18}
    promql_expr_test:
      - expr: count by (job) (max_over_time(ALERTS{alertname="CartwheelHotKey",alertstate="firing"}[10m]))
        eval_time: 10m
        exp_samples: [{labels: '{job="cartwheel"}', value: 1}]
      - expr: ALERTS{alertname="CartwheelHotKey"}
        eval_time: 14m
        exp_samples: []
  - interval: 1m
    input_series:
      - {series: 'cartwheel_client_connections_refused_total{job="cartwheel",instance="a"}', values: 0+1x20}
      - {series: 'cartwheel_client_connections_refused_total{job="cartwheel-calm",instance="a"}', values: 7x20}
    promql_expr_test:
      - expr: count by (job) (ALERTS{alertname="CartwheelClientsTurnedAway",alertstate="firing"})
        eval_time: 5m
        exp_samples: [{labels: '{job="cartwheel"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'up{job="cartwheel",instance="a"}', values: 1 0x5}
      - {series: 'up{job="cartwheel-calm",instance="a"}', values: 1 1 1 1 0 0}
    promql_expr_test:
      - expr: count by (job) (ALERTS{alertname="CartwheelNodeDown",alertstate="firing"})
        eval_time: 5m
        exp_samples: [{labels: '{job="cartwheel"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'up{job="other"}', values: 1x10}
    promql_expr_test:
      - expr: count by (job) (ALERTS{alertname="CartwheelNotScraped",alertstate="firing"})
        eval_time: 6m
        exp_samples: [{labels: '{}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'cartwheel_members{state="unreachable",job="cartwheel",instance="a"}', values: 1x10}
      - {series: 'cartwheel_members{state="unreachable",job="cartwheel-calm",instance="a"}', values: 0x7 1 1 1}
      - {series: 'cartwheel_members{state="alive",job="cartwheel-calm",instance="a"}', values: 3x10}
    promql_expr_test:
      - expr: count by (job) (ALERTS{alertname="CartwheelMemberUnreachable",alertstate="firing"})
        eval_time: 10m
        exp_samples: [{labels: '{job="cartwheel"}', value: 1}]
  - name: Crashes raise one alert, which outlasts failed scrapes and then ends. Graceful restarts raise none.
    interval: 1m
    input_series:
      - {series: 'cartwheel_recent_crashes{job="cartwheel",instance="a"}', values: 0 1 2 3 stale _ 3x24 2 1 0x10}
      - {series: 'process_start_time_seconds{job="cartwheel",instance="a"}', values: 0+60x10 600x30}
      - {series: 'cartwheel_recent_crashes{job="cartwheel-calm",instance="a"}', values: 2x40}
      - {series: 'cartwheel_recent_crashes{job="cartwheel-calm",instance="b"}', values: 0x3 stale _ 0x34}
      - {series: 'process_start_time_seconds{job="cartwheel-calm",instance="b"}', values: 0+60x40}
    promql_expr_test:
      - expr: count by (job) (count_over_time(ALERTS{alertname="CartwheelNodeCrashes",alertstate="firing"}[30m]))
        eval_time: 30m
        exp_samples: [{labels: '{job="cartwheel"}', value: 1}]
      - expr: count by (job) (ALERTS{alertname="CartwheelNodeCrashes",alertstate="firing"})
        eval_time: 5m
        exp_samples: [{labels: '{job="cartwheel"}', value: 1}]
      - expr: ALERTS{alertname="CartwheelNodeCrashes"}
        eval_time: 37m
        exp_samples: []
  - name: Flaps raise one alert for the cluster, which outlasts failed scrapes and then ends.
    interval: 1m
    input_series:
      - {series: 'cartwheel_recent_flaps{job="cartwheel",instance="a"}', values: 0+1x5 stale _ 5x22 0x10}
      - {series: 'cartwheel_recent_flaps{job="cartwheel",instance="b"}', values: 0x7 5x22 0x10}
      - {series: 'cartwheel_recent_flaps{job="cartwheel-calm",instance="a"}', values: 4x40}
      - {series: 'cartwheel_recent_flaps{job="cartwheel-calm",instance="b"}', values: 4x40}
    promql_expr_test:
      - expr: count by (job) (ALERTS{alertname="CartwheelMemberFlaps",alertstate="firing"})
        eval_time: 7m
        exp_samples: [{labels: '{job="cartwheel"}', value: 1}]
      - expr: count by (job) (ALERTS{alertname="CartwheelMemberFlaps",alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{job="cartwheel"}', value: 1}]
      - expr: ALERTS{alertname="CartwheelMemberFlaps"}
        eval_time: 37m
        exp_samples: []
  - interval: 1m
    input_series:
      - {series: 'cartwheel_ring_version{job="cartwheel",instance="a"}', values: 0x20}
      - {series: 'cartwheel_ring_version{job="cartwheel-calm",instance="a"}', values: 0 1x20}
    promql_expr_test:
      - expr: count by (job) (ALERTS{alertname="CartwheelNoRing",alertstate="firing"})
        eval_time: 15m
        exp_samples: [{labels: '{job="cartwheel"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'cartwheel_transfers_active{job="cartwheel",instance="a"}', values: 9x40}
      - {series: 'cartwheel_transfer_bytes_total{job="cartwheel",instance="a"}', values: 100x40}
      - {series: 'cartwheel_transfers_active{job="cartwheel-calm",instance="a"}', values: 9x40}
      - {series: 'cartwheel_transfer_bytes_total{job="cartwheel-calm",instance="a"}', values: 0+100x40}
    promql_expr_test:
      - expr: count by (job) (ALERTS{alertname="CartwheelChangeStuck",alertstate="firing"})
        eval_time: 35m
        exp_samples: [{labels: '{job="cartwheel"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'cartwheel_build_info{version="v2",job="cartwheel",instance="a"}', values: 1x130}
      - {series: 'cartwheel_ring_version{job="cartwheel",instance="a"}', values: 1x130}
      - {series: 'cartwheel_ring_version{instance="b",job="cartwheel"}', values: 1x130}
      - {series: 'cartwheel_build_info{version="v2",job="cartwheel-calm",instance="a"}', values: 1x130}
      - {series: 'cartwheel_ring_version{job="cartwheel-calm",instance="a"}', values: 1x130}
    promql_expr_test:
      - expr: count by (job) (ALERTS{alertname="CartwheelVersionsDiffer",alertstate="firing"})
        eval_time: 125m
        exp_samples: [{labels: '{job="cartwheel"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'cartwheel_hints_refused_total{job="cartwheel",instance="a"}', values: 0+1x20}
      - {series: 'cartwheel_hints_refused_total{job="cartwheel-calm",instance="a"}', values: 7x20}
    promql_expr_test:
      - expr: count by (job) (ALERTS{alertname="CartwheelHintsRefused",alertstate="firing"})
        eval_time: 5m
        exp_samples: [{labels: '{job="cartwheel"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'cartwheel_partitions_unsure{job="cartwheel",instance="a"}', values: 9x40}
      - {series: 'cartwheel_partitions_unsure{job="cartwheel-calm",instance="a"}', values: 9x20 0x20}
    promql_expr_test:
      - expr: count by (job) (ALERTS{alertname="CartwheelUnsure",alertstate="firing"})
        eval_time: 35m
        exp_samples: [{labels: '{job="cartwheel"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'cartwheel_antientropy_last_verified_seconds{job="cartwheel",instance="a"}', values: -1x20 4000x20}
      - {series: 'cartwheel_antientropy_last_verified_seconds{job="cartwheel-calm",instance="a"}', values: -1x3 30x40}
    promql_expr_test:
      - expr: count by (job) (ALERTS{alertname="CartwheelNotCompared",alertstate="firing"})
        eval_time: 35m
        exp_samples: [{labels: '{job="cartwheel"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'cartwheel_tombstones_oldest_seconds{job="cartwheel",instance="a"}', values: 180000x70}
      - {series: 'cartwheel_tombstones_oldest_seconds{job="cartwheel-calm",instance="a"}', values: 90000x70}
    promql_expr_test:
      - expr: count by (job) (ALERTS{alertname="CartwheelTombstonesStay",alertstate="firing"})
        eval_time: 65m
        exp_samples: [{labels: '{job="cartwheel"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'cartwheel_storage_unpatched{job="cartwheel",instance="a"}', values: 1x5}
      - {series: 'cartwheel_storage_unpatched{job="cartwheel-calm",instance="a"}', values: 0x5}
    promql_expr_test:
      - expr: count by (job) (ALERTS{alertname="CartwheelUnpatched",alertstate="firing"})
        eval_time: 1m
        exp_samples: [{labels: '{job="cartwheel"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'cartwheel_storage_fenced{job="cartwheel",instance="a"}', values: 0 1x4}
      - {series: 'cartwheel_storage_fenced{job="cartwheel-calm",instance="a"}', values: 0x5}
    promql_expr_test:
      - expr: count by (job) (ALERTS{alertname="CartwheelFenced",alertstate="firing"})
        eval_time: 1m
        exp_samples: [{labels: '{job="cartwheel"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'cartwheel_storage_free_bytes{job="cartwheel",instance="a"}', values: 2100000000x10}
      - {series: 'cartwheel_storage_floor_bytes{job="cartwheel",instance="a"}', values: 1000000000x10}
      - {series: 'cartwheel_storage_free_bytes{job="cartwheel-calm",instance="a"}', values: -1x10}
      - {series: 'cartwheel_storage_floor_bytes{job="cartwheel-calm",instance="a"}', values: 1000000000x10}
    promql_expr_test:
      - expr: count by (job) (ALERTS{alertname="CartwheelDiskNearFence",alertstate="firing"})
        eval_time: 6m
        exp_samples: [{labels: '{job="cartwheel"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'cartwheel_storage_free_bytes{job="cartwheel",instance="a"}', values: 9000-10x70}
      - {series: 'cartwheel_storage_floor_bytes{job="cartwheel",instance="a"}', values: 1000x70}
      - {series: 'cartwheel_storage_free_bytes{job="cartwheel-calm",instance="a"}', values: 9000-1x70}
      - {series: 'cartwheel_storage_floor_bytes{job="cartwheel-calm",instance="a"}', values: 1000x70}
    promql_expr_test:
      - expr: count by (job) (ALERTS{alertname="CartwheelDiskFills",alertstate="firing"})
        eval_time: 65m
        exp_samples: [{labels: '{job="cartwheel"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'cartwheel_storage_commit_seconds_total{job="cartwheel",instance="a"}', values: 0+6x20}
      - {series: 'cartwheel_storage_commits_total{job="cartwheel",instance="a"}', values: 0+100x20}
      - {series: 'cartwheel_storage_commit_seconds_total{job="cartwheel-calm",instance="a"}', values: 0+4x20}
      - {series: 'cartwheel_storage_commits_total{job="cartwheel-calm",instance="a"}', values: 0+100x20}
    promql_expr_test:
      - expr: count by (job) (ALERTS{alertname="CartwheelDiskSlow",alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{job="cartwheel"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'cartwheel_storage_corrupt_records_total{job="cartwheel",instance="a"}', values: 0 0 1x3}
      - {series: 'cartwheel_storage_corrupt_records_total{job="cartwheel-calm",instance="a"}', values: 3x5}
    promql_expr_test:
      - expr: count by (job) (ALERTS{alertname="CartwheelDamage",alertstate="firing"})
        eval_time: 5m
        exp_samples: [{labels: '{job="cartwheel"}', value: 1}]
  - interval: 1m # corruption that a node finds before it is first scraped
    input_series:
      - {series: 'cartwheel_storage_corrupt_records_total{job="cartwheel",instance="a"}', values: 1x5}
      - {series: 'process_start_time_seconds{job="cartwheel",instance="a"}', values: 0x5}
      - {series: 'cartwheel_storage_corrupt_records_total{job="cartwheel-calm",instance="a"}', values: 1x5}
      - {series: 'process_start_time_seconds{job="cartwheel-calm",instance="a"}', values: -7200x5}
    promql_expr_test:
      - expr: count by (job) (ALERTS{alertname="CartwheelDamage",alertstate="firing"})
        eval_time: 5m
        exp_samples: [{labels: '{job="cartwheel"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'cartwheel_data_loss_unacknowledged{job="cartwheel",instance="a"}', values: 1x5}
      - {series: 'cartwheel_data_loss_unacknowledged{job="cartwheel",instance="b"}', values: 1x5}
      - {series: 'cartwheel_data_loss_unacknowledged{job="cartwheel-calm",instance="a"}', values: 0x5}
    promql_expr_test:
      - expr: count by (job) (ALERTS{alertname="CartwheelDataLoss",alertstate="firing"})
        eval_time: 5m
        exp_samples: [{labels: '{job="cartwheel"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'cartwheel_scrub_age_seconds{job="cartwheel",instance="a"}', values: 700000x70}
      - {series: 'cartwheel_scrub_age_seconds{job="cartwheel-calm",instance="a"}', values: 600000x70}
    promql_expr_test:
      - expr: count by (job) (ALERTS{alertname="CartwheelScrubLate",alertstate="firing"})
        eval_time: 65m
        exp_samples: [{labels: '{job="cartwheel"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'cartwheel_certificate_expiry_timestamp_seconds{kind="node",job="cartwheel",instance="a"}', values: 2500000x5}
      - {series: 'cartwheel_certificate_expiry_timestamp_seconds{kind="node",job="cartwheel-calm",instance="a"}', values: 2700000x5}
    promql_expr_test:
      - expr: count by (job) (ALERTS{alertname="CartwheelCertificateExpires",alertstate="firing"})
        eval_time: 1m
        exp_samples: [{labels: '{job="cartwheel"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'cartwheel_certificate_expiry_timestamp_seconds{kind="node",job="cartwheel",instance="a"}', values: 200000x5}
      - {series: 'cartwheel_certificate_expiry_timestamp_seconds{kind="node",job="cartwheel-calm",instance="a"}', values: 300000x5}
    promql_expr_test:
      - expr: count by (job) (ALERTS{alertname="CartwheelCertificateExpiresNow",alertstate="firing"})
        eval_time: 1m
        exp_samples: [{labels: '{job="cartwheel"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'cartwheel_certificate_reload_failing{job="cartwheel",instance="a"}', values: 0x10}
      - {series: 'cartwheel_tokens_reload_failing{job="cartwheel",instance="a"}', values: 1x10}
      - {series: 'cartwheel_settings_reload_failing{job="cartwheel",instance="b"}', values: 1x10}
      - {series: 'cartwheel_certificate_reload_failing{job="cartwheel-calm",instance="a"}', values: 0x9 1}
      - {series: 'cartwheel_tokens_reload_failing{job="cartwheel-calm",instance="a"}', values: 0x10}
    promql_expr_test:
      - expr: count by (job) (ALERTS{alertname="CartwheelReloadFails",alertstate="firing"})
        eval_time: 10m
        exp_samples: [{labels: '{job="cartwheel"}', value: 2}]
  - interval: 1m
    input_series:
      - {series: 'cartwheel_peers_refused_total{job="cartwheel",instance="a"}', values: 0+1x20}
      - {series: 'cartwheel_peers_refused_total{job="cartwheel-calm",instance="a"}', values: 0 1x20}
    promql_expr_test:
      - expr: count by (job) (ALERTS{alertname="CartwheelPeersRefused",alertstate="firing"})
        eval_time: 15m
        exp_samples: [{labels: '{job="cartwheel"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'cartwheel_rejected_total{reason="forbidden",job="cartwheel",instance="a"}', values: 0+100x20}
      - {series: 'cartwheel_rejected_total{reason="forbidden",job="cartwheel-calm",instance="a"}', values: 0+10x20}
    promql_expr_test:
      - expr: count by (job) (ALERTS{alertname="CartwheelClientsRefused",alertstate="firing"})
        eval_time: 15m
        exp_samples: [{labels: '{job="cartwheel"}', value: 1}]
  # Thresholds follow the lifetime of a certificate (here one day) and --reap-after (here 7 days, or never).
  - interval: 1m
    input_series:
      - {series: 'cartwheel_certificate_expiry_timestamp_seconds{kind="http",job="cartwheel",instance="a"}', values: 8000x5}
      - {series: 'cartwheel_certificate_lifetime_seconds{kind="http",job="cartwheel",instance="a"}', values: 86400x5}
      - {series: 'cartwheel_certificate_expiry_timestamp_seconds{kind="http",job="cartwheel-calm",instance="a"}', values: 9000x5}
      - {series: 'cartwheel_certificate_lifetime_seconds{kind="http",job="cartwheel-calm",instance="a"}', values: 86400x5}
    promql_expr_test:
      - expr: count by (job) (ALERTS{alertname="CartwheelCertificateExpires",alertstate="firing"})
        eval_time: 1m
        exp_samples: [{labels: '{job="cartwheel"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'cartwheel_certificate_expiry_timestamp_seconds{kind="http",job="cartwheel",instance="a"}', values: 2800x5}
      - {series: 'cartwheel_certificate_lifetime_seconds{kind="http",job="cartwheel",instance="a"}', values: 86400x5}
      - {series: 'cartwheel_certificate_expiry_timestamp_seconds{kind="http",job="cartwheel-calm",instance="a"}', values: 3000x5}
      - {series: 'cartwheel_certificate_lifetime_seconds{kind="http",job="cartwheel-calm",instance="a"}', values: 86400x5}
    promql_expr_test:
      - expr: count by (job) (ALERTS{alertname="CartwheelCertificateExpiresNow",alertstate="firing"})
        eval_time: 1m
        exp_samples: [{labels: '{job="cartwheel"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'cartwheel_tombstones_oldest_seconds{job="cartwheel",instance="a"}', values: 800000x70}
      - {series: 'cartwheel_reap_after_seconds{job="cartwheel",instance="a"}', values: 604800x70}
      - {series: 'cartwheel_tombstones_oldest_seconds{job="cartwheel-calm",instance="a"}', values: 700000x70}
      - {series: 'cartwheel_reap_after_seconds{job="cartwheel-calm",instance="a"}', values: 604800x70}
      - {series: 'cartwheel_tombstones_oldest_seconds{job="cartwheel-never",instance="a"}', values: 800000x70}
      - {series: 'cartwheel_reap_after_seconds{job="cartwheel-never",instance="a"}', values: -1x70}
    promql_expr_test:
      - expr: count by (job) (ALERTS{alertname="CartwheelTombstonesStay",alertstate="firing"})
        eval_time: 65m
        exp_samples: [{labels: '{job="cartwheel"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'cartwheel_storage_aged_keys{job="cartwheel",instance="a"}', values: 1x20}
      - {series: 'cartwheel_storage_aged_keys{job="cartwheel",instance="b"}', values: 2x20}
      - {series: 'cartwheel_storage_aged_keys{job="cartwheel-calm",instance="a"}', values: 1x16 0x3}
    promql_expr_test:
      - expr: count by (job) (ALERTS{alertname="CartwheelKeysAge",alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{job="cartwheel"}', value: 1}]
