# Tests of alerts.yml: promtool test rules alerts_test.yml. Each one looks at all alerts that fire at a moment, so none fires for another one's fault unless it says so.
rule_files: [alerts.yml]
evaluation_interval: 1m
tests:
  - name: a healthy cluster, restarted node by node within four minutes, and its gateway after it
    interval: 15s
    input_series:
      - {series: 'up{job="sluice-core", instance="1", cluster="c"}', values: '1x40 0x4 1x200'}
      - {series: 'up{job="sluice-core", instance="2", cluster="c"}', values: '1x46 0x4 1x194'}
      - {series: 'up{job="sluice-core", instance="3", cluster="c"}', values: '1x52 0x4 1x188'}
      - {series: 'up{job="sluice-gateway", instance="g", cluster="c"}', values: '1x60 0x8 1x176'}
      - {series: 'sluice_controller_nodes{instance="1", cluster="c"}', values: '3x40 _x5 3x200'}
      - {series: 'sluice_controller_nodes{instance="2", cluster="c"}', values: '3x46 _x5 3x194'}
      - {series: 'sluice_controller_live_nodes{instance="1", cluster="c"}', values: '3x40 _x5 2x16 3x183'}
      - {series: 'sluice_controller_live_nodes{instance="2", cluster="c"}', values: '3x40 2x5 _x5 2x7 3x187'}
      - {series: 'sluice_controller_under_replicated_partitions{instance="1", cluster="c"}', values: '0x40 _x5 12x16 0x183'}
      - {series: 'sluice_controller_under_replicated_partitions{instance="2", cluster="c"}', values: '0x40 12x5 _x5 12x7 0x187'}
      - {series: 'sluice_shard_serving{instance="1", shard="1", cluster="c"}', values: '1x40 _x5 0x6 1x193'}
      - {series: 'sluice_shard_serving{instance="2", shard="1", cluster="c"}', values: '0x41 1x4 _x5 0x194'}
      - {series: 'sluice_shard_serving{instance="3", shard="1", cluster="c"}', values: '0x47 1x5 _x5 0x188'}
      - {series: 'sluice_shard_commit_seconds_bucket{instance="1", shard="1", cluster="c", le="1"}', values: '0+100x40 _x5 0+50x20 1000+100x179'}
      - {series: 'sluice_shard_commit_seconds_bucket{instance="1", shard="1", cluster="c", le="+Inf"}', values: '0+100x40 _x5 0+60x20 1200+100x179'}
      - {series: 'sluice_repair_stopped_replicas{instance="1", cluster="c"}', values: '0x40 _x5 6x8 0x191'}
      - {series: 'sluice_repair_hopeless_segments{instance="1", shard="1", cluster="c"}', values: '0x40 _x5 0x200'}
      - {series: 'sluice_shard_forgotten_confirmations_total{instance="1", shard="1", cluster="c"}', values: '0x40 _x5 0x200'}
      - {series: 'sluice_controller_low_disk{instance="1", cluster="c"}', values: '0x40 _x5 0x200'}
      - {series: 'sluice_controller_free_bytes{instance="1", cluster="c"}', values: '2e11x40 _x5 0 2e11x199'}
      - {series: 'sluice_controller_reserve_bytes{instance="1", cluster="c"}', values: '1e9x40 _x5 0 1e9x199'}
      - {series: 'sluice_group_lag_seconds{instance="1", group="a", topic="t", cluster="c"}', values: '2x40 _x5 0+15x10 1x189'}
      - {series: 'sluice_gateway_backlog_oldest_seconds{instance="g", cluster="c"}', values: '0x40 0+15x20 _x8 400 0x174'}
      - {series: 'sluice_buffer_dropped_messages_total{instance="g", cluster="c"}', values: '0x60 _x9 0x176'}
      - {series: 'sluice_buffer_refused_messages_total{instance="g", cluster="c"}', values: '0x60 _x9 0x176'}
      - {series: 'sluice_uplink_dead_letter_records_total{instance="g", cluster="c"}', values: '7x60 _x9 0x176'}
      - {series: 'sluice_uplink_alarms_total{instance="g", cluster="c"}', values: '0x60 _x9 0x176'}
      - {series: 'sluice_gateway_uptime_seconds{instance="g", cluster="c"}', values: '9000+15x60 _x9 0+15x176'}
      - {series: 'sluice_clock_known{instance="g", cluster="c"}', values: '1x60 _x9 0x20 1x155'}
      - {series: 'sluice_clock_wrong_by_seconds{instance="g", cluster="c"}', values: '0x60 _x9 0x176'}
      - {series: 'sluice_gateway_unusable_files{instance="g", cluster="c"}', values: '0x60 _x9 0x176'}
    promql_expr_test:
      - {eval_time: 60m, expr: 'count by (alertname) (count_over_time(ALERTS{alertstate="firing"}[60m]))', exp_samples: []}
      - expr: count by (alertname) (count_over_time(ALERTS{alertstate="pending", alertname=~"SluiceNodeDown|SluiceGatewaySilent|SluiceReplicasMissing"}[60m]))
        eval_time: 60m # the data has the faults, only not for long
        exp_samples:
          - {labels: '{alertname="SluiceGatewaySilent"}', value: 1}
          - {labels: '{alertname="SluiceNodeDown"}', value: 3}
          - {labels: '{alertname="SluiceReplicasMissing"}', value: 1}

  - name: a certificate that ends in 14 days and two hours, and is renewed after five
    interval: 1m
    input_series:
      - {series: 'sluice_certificate_end_timestamp_seconds{use="node", file="/etc/sluice/node.pem", instance="1", cluster="c"}', values: '1216800x300 10000000x100'}
    promql_expr_test:
      - {eval_time: 179m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: []}
      - {eval_time: 185m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: [{labels: '{alertname="SluiceCertificateEnds"}', value: 1}]}
      - {eval_time: 310m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: []}

  - name: a revocation list that is replaced 20 minutes late
    interval: 1m
    input_series:
      - {series: 'sluice_certificate_revocation_alarms{instance="1", cluster="c"}', values: '0x9 1x19 0x30'}
    promql_expr_test:
      - {eval_time: 19m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: []}
      - {eval_time: 21m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: [{labels: '{alertname="SluiceRevocationListWrong"}', value: 1}]}
      - {eval_time: 31m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: []}

  - name: a node that is dead for 20 minutes
    interval: 1m
    input_series:
      - {series: 'up{job="sluice-core", instance="1", cluster="c"}', values: '1x9 0x19 1x30'}
    promql_expr_test:
      - {eval_time: 14m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: []}
      - {eval_time: 16m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: [{labels: '{alertname="SluiceNodeDown"}', value: 1}]}
      - {eval_time: 29m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: [{labels: '{alertname="SluiceNodeDown"}', value: 1}]}
      - {eval_time: 31m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: []}

  - name: a node that Prometheus reaches and the cluster does not, and then a node that neither reaches
    interval: 1m
    input_series:
      - {series: 'up{job="sluice-core", instance="1", cluster="c"}', values: '1x100'}
      - {series: 'up{job="sluice-core", instance="2", cluster="c"}', values: '1x59 0x3 1x40'}
      - {series: 'sluice_controller_nodes{instance="1", cluster="c"}', values: '3x100'}
      - {series: 'sluice_controller_live_nodes{instance="1", cluster="c"}', values: '3x9 2x19 3x29 2x3 3x40'}
    promql_expr_test:
      - {eval_time: 19m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: []}
      - {eval_time: 21m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: [{labels: '{alertname="SluiceNodeCutOff"}', value: 1}]}
      - {eval_time: 29m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: [{labels: '{alertname="SluiceNodeCutOff"}', value: 1}]}
      - {eval_time: 31m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: []}
      - {eval_time: 62m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: []}

  - name: one of two shards without a leader
    interval: 1m
    input_series:
      - {series: 'sluice_shard_serving{shard="1", instance="1", cluster="c"}', values: '1x9 0x9 1x30'}
      - {series: 'sluice_shard_serving{shard="1", instance="2", cluster="c"}', values: '0x60'}
      - {series: 'sluice_shard_serving{shard="2", instance="1", cluster="c"}', values: '0x60'}
      - {series: 'sluice_shard_serving{shard="2", instance="2", cluster="c"}', values: '1x60'}
    promql_expr_test:
      - {eval_time: 11m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: []}
      - {eval_time: 13m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: [{labels: '{alertname="SluiceShardWithoutLeader"}', value: 1}]}
      - {eval_time: 19m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: [{labels: '{alertname="SluiceShardWithoutLeader"}', value: 1}]}
      - {eval_time: 21m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: []}

  - name: an only replica that has stopped, so that its shard has no series
    interval: 1m
    input_series:
      - {series: 'sluice_controller_offline_partitions{instance="1", cluster="c"}', values: '0x9 3x9 0x10'}
      - {series: 'sluice_controller_partitions{instance="1", cluster="c"}', values: '6x30'}
      - {series: 'sluice_controller_offline_partitions{instance="starting", cluster="c"}', values: '0x30'}
      - {series: 'sluice_controller_partitions{instance="starting", cluster="c"}', values: '0x30'}
      - {series: 'sluice_shard_serving{shard="2", instance="1", cluster="c"}', values: '1x30'}
    promql_expr_test:
      - {eval_time: 11m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: []}
      - {eval_time: 13m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: [{labels: '{alertname="SluiceShardWithoutLeader"}', value: 1}]}
      - {eval_time: 21m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: []}

  - name: replicas that stay behind
    interval: 1m
    input_series:
      - {series: 'sluice_controller_under_replicated_partitions{instance="1", cluster="c"}', values: '0x9 4x29 0x30'}
    promql_expr_test:
      - {eval_time: 24m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: []}
      - {eval_time: 26m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: [{labels: '{alertname="SluiceReplicasMissing"}', value: 1}]}
      - {eval_time: 39m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: [{labels: '{alertname="SluiceReplicasMissing"}', value: 1}]}
      - {eval_time: 41m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: []}

  - name: a replica that has stopped, and a damaged segment that no replica can repair
    interval: 1m
    input_series:
      - {series: 'sluice_repair_stopped_replicas{instance="1", cluster="c"}', values: '0x9 1x39 0x90'}
      - {series: 'sluice_repair_hopeless_segments{shard="1", instance="1", cluster="c"}', values: '0x140'}
      - {series: 'sluice_repair_stopped_replicas{instance="2", cluster="c"}', values: '0x140'}
      - {series: 'sluice_repair_hopeless_segments{shard="1", instance="2", cluster="c"}', values: '0x69 2x39 0x30'}
    promql_expr_test:
      - {eval_time: 39m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: []}
      - {eval_time: 41m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: [{labels: '{alertname="SluiceReplicaNeedsPerson"}', value: 1}]}
      - {eval_time: 49m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: [{labels: '{alertname="SluiceReplicaNeedsPerson"}', value: 1}]}
      - {eval_time: 51m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: []}
      - {eval_time: 99m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: []}
      - {eval_time: 101m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: [{labels: '{alertname="SluiceReplicaNeedsPerson"}', value: 1}]}
      - {eval_time: 109m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: [{labels: '{alertname="SluiceReplicaNeedsPerson"}', value: 1}]}
      - {eval_time: 111m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: []}

  - name: a store that fails for a while, and uploads that fall behind
    interval: 1m
    input_series:
      - {series: 'sluice_tier_store_failing{instance="1", cluster="c"}', values: '0x9 1x19 0x110'}
      - {series: 'sluice_tier_failing_partitions{instance="1", cluster="c"}', values: '0x140'}
      - {series: 'sluice_tier_oldest_pending_seconds{instance="1", cluster="c"}', values: '0x39 0+60x80 0x19'}
    promql_expr_test:
      - {eval_time: 24m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: []}
      - {eval_time: 26m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: [{labels: '{alertname="SluiceTieringStuck"}', value: 1}]}
      - {eval_time: 114m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: []}
      - {eval_time: 118m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: [{labels: '{alertname="SluiceTieringStuck"}', value: 1}]}
      - {eval_time: 123m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: []}

  - name: tiered records that are missing until they are put back
    interval: 1m
    input_series:
      - {series: 'sluice_tier_gap_offsets{instance="1", cluster="c", topic="t", partition="2", records="offsets 0 to 103"}', values: '_x10 104x9 stale'}
      - {series: 'sluice_tier_gap_offsets{instance="2", cluster="c", topic="t", partition="2", records="offsets 0 to 103"}', values: '_x22 104x5 stale'}
    promql_expr_test:
      - {eval_time: 9m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: []}
      - {eval_time: 21m, expr: 'count by (alertname, topic, partition, records) (ALERTS{alertstate="firing"})', exp_samples: [{labels: '{alertname="SluiceTieredRecordsMissing", topic="t", partition="2", records="offsets 0 to 103"}', value: 1}]}
      - {eval_time: 35m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: []}

  - name: a disk that has forgotten what it had confirmed
    interval: 1m
    input_series:
      - {series: 'sluice_shard_forgotten_confirmations_total{shard="1", instance="1", cluster="c"}', values: '0x9 1x400'}
    promql_expr_test:
      - {eval_time: 9m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: []}
      - {eval_time: 11m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: [{labels: '{alertname="SluiceDiskForgets"}', value: 1}]}
      - {eval_time: 6h, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: [{labels: '{alertname="SluiceDiskForgets"}', value: 1}]}
      - {eval_time: 6h11m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: []}

  - name: a disk down to its reserve
    interval: 1m
    input_series:
      - {series: 'sluice_controller_low_disk{instance="1", cluster="c"}', values: '0x9 1x9 0x30'}
    promql_expr_test:
      - {eval_time: 11m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: []}
      - {eval_time: 13m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: [{labels: '{alertname="SluiceDiskLow"}', value: 1}]}
      - {eval_time: 19m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: [{labels: '{alertname="SluiceDiskLow"}', value: 1}]}
      - {eval_time: 21m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: []}

  - name: a disk that fills by 1 GB a minute, until retention is shortened after five hours
    interval: 1m
    input_series:
      - {series: 'sluice_controller_free_bytes{instance="1", cluster="c"}', values: '700e9x59 700e9-1e9x299 400e9x180'}
      - {series: 'sluice_controller_reserve_bytes{instance="1", cluster="c"}', values: '1e9x540'}
    promql_expr_test:
      - {eval_time: 2h, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: []}
      - {eval_time: 4h, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: [{labels: '{alertname="SluiceDiskFillsUp"}', value: 1}]}
      - {eval_time: 5h50m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: [{labels: '{alertname="SluiceDiskFillsUp"}', value: 1}]}
      - {eval_time: 7h10m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: []}

  - name: a disk that takes the copy of a replica within half an hour
    interval: 1m
    input_series:
      - {series: 'sluice_controller_free_bytes{instance="1", cluster="c"}', values: '0 700e9x59 700e9-10e9x29 400e9x400'}
      - {series: 'sluice_controller_reserve_bytes{instance="1", cluster="c"}', values: '0 1e9x500'}
    promql_expr_test:
      - {eval_time: 1h30m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: []}
      - {eval_time: 2h30m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: []}
      - {eval_time: 3h, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: []}
      - {eval_time: 4h, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: []}
      - {eval_time: 6h, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: []}

  - name: one of 50 commits takes more than a second
    interval: 1m
    input_series:
      - {series: 'sluice_shard_commit_seconds_bucket{shard="1", le="1", instance="1", cluster="c"}', values: '0+100x9 1098+98x29 4038+100x30'}
      - {series: 'sluice_shard_commit_seconds_bucket{shard="1", le="2.5", instance="1", cluster="c"}', values: '0+100x70'}
      - {series: 'sluice_shard_commit_seconds_bucket{shard="1", le="+Inf", instance="1", cluster="c"}', values: '0+100x70'}
    promql_expr_test:
      - {eval_time: 24m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: []}
      - {eval_time: 30m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: [{labels: '{alertname="SluiceCommitsSlow"}', value: 1}]}
      - {eval_time: 39m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: [{labels: '{alertname="SluiceCommitsSlow"}', value: 1}]}
      - {eval_time: 46m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: []}

  - name: a gateway that is silent for half an hour
    interval: 1m
    input_series:
      - {series: 'up{job="sluice-gateway", instance="g", cluster="c"}', values: '1x9 0x29 1x30'}
    promql_expr_test:
      - {eval_time: 24m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: []}
      - {eval_time: 26m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: [{labels: '{alertname="SluiceGatewaySilent"}', value: 1}]}
      - {eval_time: 39m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: [{labels: '{alertname="SluiceGatewaySilent"}', value: 1}]}
      - {eval_time: 41m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: []}

  - name: a gateway without a link for two hours
    interval: 1m
    input_series:
      - {series: 'sluice_gateway_backlog_oldest_seconds{instance="g", cluster="c"}', values: '0x9 0+60x119 0x30'}
    promql_expr_test:
      - {eval_time: 1h14m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: []}
      - {eval_time: 1h17m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: [{labels: '{alertname="SluiceGatewayBacklogOld"}', value: 1}]}
      - {eval_time: 2h9m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: [{labels: '{alertname="SluiceGatewayBacklogOld"}', value: 1}]}
      - {eval_time: 2h11m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: []}

  - name: a buffer that drops readings, and one that refuses some
    interval: 1m
    input_series:
      - {series: 'sluice_buffer_dropped_messages_total{instance="g", cluster="c"}', values: '0x9 0+5x9 45x110'}
      - {series: 'sluice_buffer_refused_messages_total{instance="g", cluster="c"}', values: '3x59 3+5x9 48x60'}
    promql_expr_test:
      - {eval_time: 9m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: []}
      - {eval_time: 12m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: [{labels: '{alertname="SluiceGatewayBufferFull"}', value: 1}]}
      - {eval_time: 19m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: [{labels: '{alertname="SluiceGatewayBufferFull"}', value: 1}]}
      - {eval_time: 35m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: []}
      - {eval_time: 59m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: []}
      - {eval_time: 62m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: [{labels: '{alertname="SluiceGatewayBufferFull"}', value: 1}]}
      - {eval_time: 85m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: []}

  - name: a dead letter
    interval: 1m
    input_series:
      - {series: 'sluice_uplink_dead_letter_records_total{instance="g", cluster="c"}', values: '2x9 3x110'}
    promql_expr_test:
      - {eval_time: 9m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: []}
      - {eval_time: 11m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: [{labels: '{alertname="SluiceGatewayDeadLetters"}', value: 1}]}
      - {eval_time: 1h, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: [{labels: '{alertname="SluiceGatewayDeadLetters"}', value: 1}]}
      - {eval_time: 1h11m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: []}

  - name: a gateway that was away for more than an hour, and sent its backlog with a dead letter before the first scrape
    interval: 1m
    input_series:
      - {series: 'sluice_uplink_dead_letter_records_total{instance="g", cluster="c"}', values: '0x9 _x70 1x110'}
      - {series: 'sluice_gateway_uptime_seconds{instance="g", cluster="c"}', values: '9000+60x9 _x70 20+60x110'}
    promql_expr_test:
      - {eval_time: 79m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: []}
      - {eval_time: 82m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: [{labels: '{alertname="SluiceGatewayDeadLetters"}', value: 1}]}
      - {eval_time: 145m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: []}

  - name: an alarm while the gateway runs, and one of its start
    interval: 1m
    input_series:
      - {series: 'sluice_uplink_alarms_total{instance="g", cluster="c"}', values: '0x9 1x110 _x9 1x110'}
      - {series: 'sluice_gateway_uptime_seconds{instance="g", cluster="c"}', values: '9000+60x120 _x9 20+60x110'}
    promql_expr_test:
      - {eval_time: 9m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: []}
      - {eval_time: 11m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: [{labels: '{alertname="SluiceGatewayAlarm"}', value: 1}]}
      - {eval_time: 1h, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: [{labels: '{alertname="SluiceGatewayAlarm"}', value: 1}]}
      - {eval_time: 1h11m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: []}
      - {eval_time: 2h11m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: [{labels: '{alertname="SluiceGatewayAlarm"}', value: 1}]}
      - {eval_time: 3h9m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: [{labels: '{alertname="SluiceGatewayAlarm"}', value: 1}]}
      - {eval_time: 3h12m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: []}

  - name: a clock that is ahead, and later one that nothing has confirmed
    interval: 1m
    input_series:
      - {series: 'sluice_clock_wrong_by_seconds{instance="g", cluster="c"}', values: '0x9 -90x39 0x110'}
      - {series: 'sluice_clock_known{instance="g", cluster="c"}', values: '1x69 0x39 1x50'}
    promql_expr_test:
      - {eval_time: 39m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: []}
      - {eval_time: 41m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: [{labels: '{alertname="SluiceGatewayClockWrong"}', value: 1}]}
      - {eval_time: 49m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: [{labels: '{alertname="SluiceGatewayClockWrong"}', value: 1}]}
      - {eval_time: 51m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: []}
      - {eval_time: 99m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: []}
      - {eval_time: 101m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: [{labels: '{alertname="SluiceGatewayClockWrong"}', value: 1}]}
      - {eval_time: 111m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: []}

  - name: a certificate that cannot be used
    interval: 1m
    input_series:
      - {series: 'sluice_gateway_unusable_files{instance="g", cluster="c"}', values: '0x9 1x19 0x30'}
    promql_expr_test:
      - {eval_time: 19m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: []}
      - {eval_time: 21m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: [{labels: '{alertname="SluiceGatewayFileUnusable"}', value: 1}]}
      - {eval_time: 29m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: [{labels: '{alertname="SluiceGatewayFileUnusable"}', value: 1}]}
      - {eval_time: 31m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: []}

  - name: a group that has stopped reading; dead letters that nobody sends again are no lag
    interval: 1m
    input_series:
      - {series: 'sluice_group_lag_seconds{group="billing", topic="readings", instance="1", cluster="c"}', values: '0x9 0+60x49 0x30'}
      - {series: 'sluice_group_lag_seconds{group="sluice.dead-letter", topic="sluice.dead-letter", instance="1", cluster="c"}', values: '0+60x90'}
    promql_expr_test:
      - {eval_time: 34m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: []}
      - {eval_time: 37m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: [{labels: '{alertname="SluiceConsumerBehind"}', value: 1}]}
      - {eval_time: 59m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: [{labels: '{alertname="SluiceConsumerBehind"}', value: 1}]}
      - {eval_time: 61m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: []}

  - name: an old backup of a cluster without new records, or whose retention is shorter than two days
    interval: 1m
    input_series:
      - {series: 'sluice_group_backup_age_seconds{instance="1", cluster="c"}', values: '172000+60x100 0x30'}
      - {series: 'sluice_group_lag_seconds{group="sluice.backup", topic="readings", instance="1", cluster="c"}', values: '0x130'}
    promql_expr_test:
      - {eval_time: 80m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: [{labels: '{alertname="SluiceBackupOld"}', value: 1}]}
      - {eval_time: 105m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: []}

  - name: a cluster whose backups have stopped for two days
    interval: 1m
    input_series:
      - {series: 'sluice_group_lag_seconds{group="sluice.backup", topic="readings", instance="1", cluster="c"}', values: '172000+60x100 0x30'}
    promql_expr_test:
      - {eval_time: 70m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: []}
      - {eval_time: 80m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: [{labels: '{alertname="SluiceBackupOld"}', value: 1}]}
      - {eval_time: 105m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: []}

  - name: a brief alarm and a lasting one on a gateway without an uplink
    interval: 1m
    input_series:
      - {series: 'sluice_gateway_alarms{instance="g", cluster="c"}', values: '0x4 1x1 0x2 1x119 0x10'}
    promql_expr_test:
      - {eval_time: 6m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: []}
      - {eval_time: 16m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: [{labels: '{alertname="SluiceGatewayAlarm"}', value: 1}]}
      - {eval_time: 125m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: [{labels: '{alertname="SluiceGatewayAlarm"}', value: 1}]}
      - {eval_time: 131m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: []}

  - name: the uplink stops long after an uplink alarm
    interval: 1m
    input_series:
      - {series: 'sluice_gateway_alarms{instance="g", cluster="c"}', values: '1x9 2x130'}
      - {series: 'sluice_uplink_alarms_total{instance="g", cluster="c"}', values: '1x140'}
    promql_expr_test:
      - {eval_time: 9m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: []}
      - {eval_time: 16m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: [{labels: '{alertname="SluiceGatewayAlarm"}', value: 1}]}
      - {eval_time: 135m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: [{labels: '{alertname="SluiceGatewayAlarm"}', value: 1}]}

  - name: a new alarm long after repeated uplink alarms
    interval: 1m
    input_series:
      - {series: 'sluice_gateway_alarms{instance="g", cluster="c"}', values: '1x9 2x70'}
      - {series: 'sluice_uplink_alarms_total{instance="g", cluster="c"}', values: '9x80'}
    promql_expr_test:
      - {eval_time: 9m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: []}
      - {eval_time: 16m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: [{labels: '{alertname="SluiceGatewayAlarm"}', value: 1}]}
      - {eval_time: 65m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: [{labels: '{alertname="SluiceGatewayAlarm"}', value: 1}]}
      - {eval_time: 75m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: []}

  - name: a gateway behind NAT stops reporting, and another node takes over its metrics
    interval: 1m
    input_series:
      - {series: 'sluice_reported_last_timestamp_seconds{gateway="g", id="a", instance="1", cluster="c"}', values: '0x139 stale'}
      - {series: 'sluice_reported_last_timestamp_seconds{gateway="g", id="a", instance="2", cluster="c"}', values: '_x139 0x20 9600x10'}
      - {series: 'sluice_reported_backlog_oldest_seconds{gateway="g", id="a", instance="1", cluster="c"}', values: '1+60x139 stale'}
    promql_expr_test:
      - {eval_time: 120m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: []}
      - {eval_time: 130m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: [{labels: '{alertname="SluiceGatewaySilent"}', value: 1}]}
      - {eval_time: 141m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: [{labels: '{alertname="SluiceGatewaySilent"}', value: 1}]}
      - {eval_time: 161m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: []}

  - name: a gateway behind NAT reports a growing backlog
    interval: 1m
    input_series:
      - {series: 'sluice_reported_last_timestamp_seconds{gateway="g", id="a", instance="1", cluster="c"}', values: '0x59 3600x59 7200x19 8400x10'}
      - {series: 'sluice_reported_backlog_oldest_seconds{gateway="g", id="a", instance="1", cluster="c"}', values: '1+60x139 0x10'}
    promql_expr_test:
      - {eval_time: 70m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: []}
      - {eval_time: 130m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: [{labels: '{alertname="SluiceGatewayBacklogOld"}', value: 1}]}
      - {eval_time: 141m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: []}
