# promtool test rules alerts_test.yaml
rule_files: [alerts.yaml]
tests:
  - name: everything is wrong, and every alert fires
    interval: 1m
    input_series:
      - {series: 'up{job="vertebra",instance="n1"}', values: 0x90}
      - {series: 'vertebra_consensus_leading_shards{job="vertebra",instance="n1"}', values: 1x90}
      - {series: 'vertebra_cluster_applied_index{job="vertebra",instance="n1",shard="0"}', values: 5x90}
      - {series: 'vertebra_cluster_applied_index{job="vertebra",instance="n1",shard="1"}', values: 5x90}
      - {series: 'vertebra_audit_failures_total{job="vertebra",instance="n1"}', values: 0+1x90}
      - {series: 'vertebra_api_requests_total{job="vertebra",instance="n1",status="200"}', values: 0+1000x90}
      - {series: 'vertebra_api_requests_total{job="vertebra",instance="n1",status="503"}', values: 0+5x90}
      - {series: 'vertebra_api_validation_rejections_total{job="vertebra",instance="n1",service="summaries",rule="code-case"}', values: 0+2x90}
      - {series: 'vertebra_cluster_read_only{job="vertebra",instance="n1"}', values: 1x90}
      - {series: 'vertebra_storage_disk_free_bytes{job="vertebra",instance="n1"}', values: 4000-1x90}
      - {series: 'vertebra_storage_damage_total{job="vertebra",instance="n1",part="log"}', values: 1x90}
      - {series: 'vertebra_cluster_watchdog_handovers_total{job="vertebra",instance="n1",cause="append"}', values: 0+1x90}
      - {series: 'vertebra_consensus_fsync_seconds_bucket{job="vertebra",instance="n1",le="0.01"}', values: 0+90x90}
      - {series: 'vertebra_consensus_fsync_seconds_bucket{job="vertebra",instance="n1",le="0.2"}', values: 0+100x90}
      - {series: 'vertebra_consensus_fsync_seconds_bucket{job="vertebra",instance="n1",le="+Inf"}', values: 0+100x90}
      - {series: 'vertebra_log_dropped_lines_total{job="vertebra",instance="n1"}', values: 0+1x90}
      - {series: 'vertebra_cluster_clock_ahead_seconds{job="vertebra",instance="n1"}', values: -11x90}
      - {series: 'vertebra_cluster_follower_lag_entries{job="vertebra",instance="n1",shard="1",peer="n2"}', values: 2000+9x90}
      - {series: 'vertebra_cluster_peer_round_trip_seconds{job="vertebra",instance="n1",peer="n2"}', values: 0.02x70 0.05x20}
      - {series: 'vertebra_transport_rejected_connections_total{job="vertebra",instance="n1"}', values: 0+1x90}
      - {series: 'vertebra_consensus_queue_payloads{job="vertebra",instance="n1",shard="1"}', values: 1001x90}
      - {series: 'vertebra_index_lag_seconds{job="vertebra",instance="n1"}', values: 11x90}
      - {series: 'vertebra_api_requests_shed_total{job="vertebra",instance="n1",class="read"}', values: 0+1x90}
      - {series: 'vertebra_api_core_wait_seconds{job="vertebra",instance="n1"}', values: 0.02x90}
      - {series: 'vertebra_cluster_outbox_behind_seconds{job="vertebra",instance="n1",shard="1"}', values: 301x90}
      - {series: 'vertebra_api_webhook_wait_seconds_bucket{job="vertebra",instance="n1",webhook="w",le="3600"}', values: 0+1x90}
      - {series: 'vertebra_api_webhook_wait_seconds_bucket{job="vertebra",instance="n1",webhook="w",le="+Inf"}', values: 0+2x90}
      - {series: 'vertebra_cluster_readings_total{job="vertebra",instance="n1",answered="here"}', values: 0+8x90}
      - {series: 'vertebra_cluster_readings_total{job="vertebra",instance="n1",answered="far"}', values: 0+2x90}
      - {series: 'vertebra_certs_end_timestamp_seconds{job="vertebra",instance="n1",file="n1.pem"}', values: 86400x90}
      - {series: 'vertebra_certs_revocations_overdue_seconds{job="vertebra",instance="n1"}', values: 1x90}
      - {series: 'vertebra_backup_last_timestamp_seconds{job="vertebra",instance="n1"}', values: 1x90}
      - {series: 'vertebra_backup_interval_seconds{job="vertebra",instance="n1"}', values: 600x90}
      - {series: 'vertebra_backup_restorable_timestamp_seconds{job="vertebra",instance="n1"}', values: 1x90}
      - {series: 'vertebra_backup_verify_failed{job="vertebra",instance="n1"}', values: 1x90}
      - {series: 'vertebra_backup_verified_timestamp_seconds{job="vertebra",instance="n1"}', values: 1x90}
      - {series: 'vertebra_backup_verify_interval_seconds{job="vertebra",instance="n1"}', values: 600x90}
      - {series: 'vertebra_backup_damage_total{job="vertebra",instance="n1"}', values: 0+1x90}
      - {series: 'vertebra_backup_retention_overdue_seconds{job="vertebra",instance="n1"}', values: 200000x90}
      - {series: 'vertebra_backup_last_timestamp_seconds{job="vertebra-2",instance="m1"}', values: -700000x90}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 90m
        exp_samples:
          - {labels: '{alertname="VertebraNodeDown"}', value: 1}
          - {labels: '{alertname="VertebraShardWithoutLeader"}', value: 1}
          - {labels: '{alertname="VertebraAuditLogFails"}', value: 1}
          - {labels: '{alertname="VertebraServerErrors"}', value: 1}
          - {labels: '{alertname="VertebraWritesInvalid"}', value: 1}
          - {labels: '{alertname="VertebraDiskFull"}', value: 1}
          - {labels: '{alertname="VertebraDiskFillsUp"}', value: 1}
          - {labels: '{alertname="VertebraDiskDamaged"}', value: 1}
          - {labels: '{alertname="VertebraNodeSlow"}', value: 1}
          - {labels: '{alertname="VertebraSyncsSlow"}', value: 1}
          - {labels: '{alertname="VertebraLogLinesDropped"}', value: 1}
          - {labels: '{alertname="VertebraClockOff"}', value: 1}
          - {labels: '{alertname="VertebraFollowerBehind"}', value: 1}
          - {labels: '{alertname="VertebraNetworkSlow"}', value: 1}
          - {labels: '{alertname="VertebraPeersRefused"}', value: 1}
          - {labels: '{alertname="VertebraWritesQueue"}', value: 1}
          - {labels: '{alertname="VertebraSearchIndexBehind"}', value: 1}
          - {labels: '{alertname="VertebraRequestsShed"}', value: 1}
          - {labels: '{alertname="VertebraTooFewCores"}', value: 1}
          - {labels: '{alertname="VertebraEventsLate"}', value: 1}
          - {labels: '{alertname="VertebraWebhookFails"}', value: 1}
          - {labels: '{alertname="VertebraReadsCrossDataCentres"}', value: 1}
          - {labels: '{alertname="VertebraCertificateEndsSoon"}', value: 1}
          - {labels: '{alertname="VertebraCertificateEnds"}', value: 1}
          - {labels: '{alertname="VertebraRevocationsOverdue"}', value: 1}
          - {labels: '{alertname="VertebraBackupOld"}', value: 1}
          - {labels: '{alertname="VertebraBackupMissing"}', value: 1}
          - {labels: '{alertname="VertebraBackupVerifyFailed"}', value: 1}
          - {labels: '{alertname="VertebraBackupNotVerified"}', value: 1}
          - {labels: '{alertname="VertebraArchiveDamaged"}', value: 1}
          - {labels: '{alertname="VertebraArchiveNotPruned"}', value: 1}
          - {labels: '{alertname="VertebraLogNotShipped"}', value: 1}
  - name: all is well, though counters have risen earlier
    interval: 1m
    input_series:
      - {series: 'up{job="vertebra",instance="n1"}', values: 1x90}
      - {series: 'vertebra_consensus_leading_shards{job="vertebra",instance="n1"}', values: 2x90}
      - {series: 'vertebra_cluster_applied_index{job="vertebra",instance="n1",shard="0"}', values: 5x90}
      - {series: 'vertebra_cluster_applied_index{job="vertebra",instance="n1",shard="1"}', values: 5x90}
      - {series: 'vertebra_audit_failures_total{job="vertebra",instance="n1"}', values: 3x90}
      - {series: 'vertebra_api_requests_total{job="vertebra",instance="n1",status="200"}', values: 0+1000x90}
      - {series: 'vertebra_api_requests_total{job="vertebra",instance="n1",status="503"}', values: 5x90}
      - {series: 'vertebra_api_validation_rejections_total{job="vertebra",instance="n1",service="summaries",rule="code-case"}', values: 500x90}
      - {series: 'vertebra_api_validation_rejections_total{job="vertebra",instance="n1",service="summaries",rule="service"}', values: 0+9x90}
      - {series: 'vertebra_cluster_read_only{job="vertebra",instance="n1"}', values: 0x90}
      - {series: 'vertebra_storage_disk_free_bytes{job="vertebra",instance="n1"}', values: 9000-1x90}
      - {series: 'vertebra_storage_damage_total{job="vertebra",instance="n1",part="log"}', values: 0x90}
      - {series: 'vertebra_cluster_watchdog_handovers_total{job="vertebra",instance="n1",cause="append"}', values: 3x90}
      - {series: 'vertebra_consensus_fsync_seconds_bucket{job="vertebra",instance="n1",le="0.01"}', values: 0+100x90}
      - {series: 'vertebra_consensus_fsync_seconds_bucket{job="vertebra",instance="n1",le="0.2"}', values: 0+100x90}
      - {series: 'vertebra_consensus_fsync_seconds_bucket{job="vertebra",instance="n1",le="+Inf"}', values: 0+100x90}
      - {series: 'vertebra_log_dropped_lines_total{job="vertebra",instance="n1"}', values: 3x90}
      - {series: 'vertebra_cluster_clock_ahead_seconds{job="vertebra",instance="n1"}', values: -2x90}
      - {series: 'vertebra_cluster_follower_lag_entries{job="vertebra",instance="n1",shard="1",peer="n2"}', values: 9000-9x90}
      - {series: 'vertebra_cluster_peer_round_trip_seconds{job="vertebra",instance="n1",peer="n2"}', values: 0.0002x70 0.0005x20}
      - {series: 'vertebra_transport_rejected_connections_total{job="vertebra",instance="n1"}', values: 3x90}
      - {series: 'vertebra_consensus_queue_payloads{job="vertebra",instance="n1",shard="1"}', values: 20x90}
      - {series: 'vertebra_index_lag_seconds{job="vertebra",instance="n1"}', values: 1x90}
      - {series: 'vertebra_api_requests_shed_total{job="vertebra",instance="n1",class="read"}', values: 3x90}
      - {series: 'vertebra_api_core_wait_seconds{job="vertebra",instance="n1"}', values: 0.001x90}
      - {series: 'vertebra_cluster_outbox_behind_seconds{job="vertebra",instance="n1",shard="1"}', values: 1x90}
      - {series: 'vertebra_api_webhook_wait_seconds_bucket{job="vertebra",instance="n1",webhook="w",le="3600"}', values: 0+2x90}
      - {series: 'vertebra_api_webhook_wait_seconds_bucket{job="vertebra",instance="n1",webhook="w",le="+Inf"}', values: 0+2x90}
      - {series: 'vertebra_cluster_readings_total{job="vertebra",instance="n1",answered="here"}', values: 0+8x90}
      - {series: 'vertebra_cluster_readings_total{job="vertebra",instance="n1",answered="far"}', values: 0x90}
      - {series: 'vertebra_certs_end_timestamp_seconds{job="vertebra",instance="n1",file="n1.pem"}', values: 3000000x90}
      - {series: 'vertebra_certs_revocations_overdue_seconds{job="vertebra",instance="n1"}', values: 0x90}
      - {series: 'vertebra_backup_last_timestamp_seconds{job="vertebra",instance="n1"}', values: 0+60x90}
      - {series: 'vertebra_backup_interval_seconds{job="vertebra",instance="n1"}', values: 600x90}
      - {series: 'vertebra_backup_restorable_timestamp_seconds{job="vertebra",instance="n1"}', values: 0+60x90}
      - {series: 'vertebra_backup_verify_failed{job="vertebra",instance="n1"}', values: 0x90}
      - {series: 'vertebra_backup_verified_timestamp_seconds{job="vertebra",instance="n1"}', values: 0+60x90}
      - {series: 'vertebra_backup_verify_interval_seconds{job="vertebra",instance="n1"}', values: 600x90}
      - {series: 'vertebra_backup_damage_total{job="vertebra",instance="n1"}', values: 2x90}
      - {series: 'vertebra_backup_retention_overdue_seconds{job="vertebra",instance="n1"}', values: 600x90}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 90m
        exp_samples: []
