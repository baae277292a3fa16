# For `promtool test rules`. Each case is healthy for 20 minutes. Then only its own alert fires.
rule_files: [../packaging/monitoring/alerts.yml]
tests:
  - interval: 1m
    input_series:
      - series: up{job="asterias"}
        values: 1x20 0x20
    promql_expr_test:
      - {expr: ALERTS, eval_time: 20m, exp_samples: []}
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 40m
        exp_samples: [{labels: '{alertname="AsteriasNodeDown"}', value: 1}]
  - interval: 1m
    input_series:
      - series: asterias_keyspace_leaderless{job="asterias",keyspace="k"}
        values: 0x20 1x20
    promql_expr_test:
      - {expr: ALERTS, eval_time: 20m, exp_samples: []}
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 40m
        exp_samples: [{labels: '{alertname="AsteriasNoLeader"}', value: 1}]
  - interval: 1m
    input_series:
      - series: asterias_keyspace_copies_missing{job="asterias",keyspace="k"}
        values: 0x20 1x20
      - series: asterias_keyspace_leader{job="asterias",keyspace="k"}
        values: 1x20 1x20
    promql_expr_test:
      - {expr: ALERTS, eval_time: 20m, exp_samples: []}
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 40m
        exp_samples: [{labels: '{alertname="AsteriasCopiesMissing"}', value: 1}]
  - interval: 1m
    input_series:
      - series: asterias_router_unknown_total{job="asterias"}
        values: 0x20 0+5x20
    promql_expr_test:
      - {expr: ALERTS, eval_time: 20m, exp_samples: []}
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 40m
        exp_samples: [{labels: '{alertname="AsteriasCommandsFail"}', value: 1}]
  - interval: 1m
    input_series:
      - series: asterias_journal_no_space{job="asterias"}
        values: 0x20 1x20
    promql_expr_test:
      - {expr: ALERTS, eval_time: 20m, exp_samples: []}
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 40m
        exp_samples: [{labels: '{alertname="AsteriasDiskFull"}', value: 1}]
  - interval: 1m
    input_series:
      - series: asterias_journal_sync_seconds_bucket{job="asterias",le="0.001024"}
        values: 0+60x20 1200x20
      - series: asterias_journal_sync_seconds_bucket{job="asterias",le="+Inf"}
        values: 0+60x41
      - series: asterias_journal_sync_seconds_bucket{job="asterias",le="0.524288"}
        values: 0+60x41
    promql_expr_test:
      - {expr: ALERTS, eval_time: 20m, exp_samples: []}
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 40m
        exp_samples: [{labels: '{alertname="AsteriasDiskSlow"}', value: 1}]
  - interval: 1m
    input_series:
      - series: asterias_keyspace_lag_seconds_bucket{job="asterias",keyspace="k",le="1.048576"}
        values: 0+60x20 1200x20
      - series: asterias_keyspace_lag_seconds_bucket{job="asterias",keyspace="k",le="+Inf"}
        values: 0+60x41
      - series: asterias_keyspace_lag_seconds_bucket{job="asterias",keyspace="k",le="67.108864"}
        values: 0+60x41
    promql_expr_test:
      - {expr: ALERTS, eval_time: 20m, exp_samples: []}
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 40m
        exp_samples: [{labels: '{alertname="AsteriasFollowerLags"}', value: 1}]
  - interval: 1m
    input_series:
      - series: asterias_keyspace_leader_changes_total{job="asterias",keyspace="k"}
        values: 1x20 1+1x20
    promql_expr_test:
      - {expr: ALERTS, eval_time: 20m, exp_samples: []}
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 40m
        exp_samples: [{labels: '{alertname="AsteriasLeaderUnstable"}', value: 1}]
  - interval: 1m
    input_series:
      - series: asterias_journal_damaged_total{job="asterias"}
        values: 0x20 1x20
    promql_expr_test:
      - {expr: ALERTS, eval_time: 20m, exp_samples: []}
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 40m
        exp_samples: [{labels: '{alertname="AsteriasBytesDamaged"}', value: 1}]
  - interval: 1m
    input_series:
      - series: asterias_tls_certificate_expires_seconds{job="asterias"}
        values: 0x20 86400x20
    promql_expr_test:
      - {expr: ALERTS, eval_time: 20m, exp_samples: []}
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 40m
        exp_samples: [{labels: '{alertname="AsteriasCertificateExpires"}', value: 1}]
