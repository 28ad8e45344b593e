# promtool test rules alerts_test.yaml
# TestDeployRulesWithPromtool also runs the rules on the metrics of each kind of problem in the status.
rule_files: [alerts.yaml]
tests:
  - name: everything is wrong, and every alert fires
    interval: 1m
    input_series:
      - {series: 'up{job="vertebra",instance="n1"}', values: 0x90}
      - {series: 'vertebra_node_info{job="vertebra",instance="n1"}', values: 1 stale}
      - {series: 'vertebra_cluster_info{job="vertebra",instance="n1",cluster_id="a"}', values: 1x90}
      - {series: 'vertebra_cluster_info{job="vertebra",instance="n2",cluster_id="b"}', values: 1x90}
      - {series: 'vertebra_cluster_problems{job="vertebra",instance="n1",severity="outage",kind="no_leader"}', values: 1x90}
      - {series: 'vertebra_cluster_problems{job="vertebra",instance="n1",severity="risk",kind="node_down",node="n2"}', values: 1x90}
      - {series: 'vertebra_cluster_problems{job="vertebra",instance="n1",severity="risk",kind="read_only",node="n2"}', values: 1x90}
      - {series: 'vertebra_cluster_problems{job="vertebra",instance="n1",severity="risk",kind="second_cluster",node="n2"}', values: 1x90}
      - {series: 'vertebra_cluster_problems{job="vertebra",instance="n1",severity="risk",kind="certificate_file",node="n2"}', values: 1x90}
      - {series: 'vertebra_cluster_problems{job="vertebra",instance="n1",severity="risk",kind="certificate_expiry",node="n2"}', values: 1x90}
      - {series: 'vertebra_cluster_problems{job="vertebra",instance="n1",severity="risk",kind="backup_failed"}', values: 1x90}
      - {series: 'vertebra_cluster_problems{job="vertebra",instance="n1",severity="risk",kind="backup_behind"}', values: 1x90}
      - {series: 'vertebra_cluster_problems{job="vertebra",instance="n1",severity="risk",kind="backup_verification"}', values: 1x90}
      - {series: 'vertebra_cluster_problems{job="vertebra",instance="n1",severity="risk",kind="backup_not_pruned"}', values: 1x90}
      - {series: 'vertebra_api_responses_total{job="vertebra",instance="n1",source="provider",status="5xx"}', values: 0+5x90}
      - {series: 'vertebra_audit_failures_total{job="vertebra",instance="n1"}', values: 0+1x90}
      - {series: 'vertebra_audit_accesses_total{job="vertebra",instance="n1"}', values: 0+6000x90}
      - {series: 'vertebra_audit_unshipped_lines{job="vertebra",instance="n1"}', values: 0+6000x90}
      - {series: 'vertebra_api_responses_total{job="vertebra",instance="n1",source="node",status="2xx"}', values: 0+1000x90}
      - {series: 'vertebra_api_responses_total{job="vertebra",instance="n1",source="node",status="503"}', values: 0+5x90}
      - {series: 'vertebra_api_validation_rejections_total{job="vertebra",instance="n1",service="summaries",rule="code-case"}', values: 0+2x90}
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
      - {series: 'vertebra_index_lag_seconds{job="vertebra",instance="n1"}', values: 46x90}
      - {series: 'vertebra_cluster_peer_unsteady{job="vertebra",instance="n1",peer="n2",cause="lossy"}', values: 1x90}
      - {series: 'vertebra_consensus_leader_changes_total{job="vertebra",instance="n1",shard="1"}', values: 0+1x90}
      - {series: 'vertebra_api_reads_total{job="vertebra",instance="n2",kind="read"}', values: 0+100x90}
      - {series: 'vertebra_api_reads_waited_total{job="vertebra",instance="n2",kind="read"}', values: 0+90x90}
      - {series: 'vertebra_cluster_leases_given{job="vertebra",instance="n2",shard="1"}', values: 0x90}
      - {series: 'vertebra_api_requests_shed_total{job="vertebra",instance="n1",class="read"}', values: 0+1x90}
      - {series: 'vertebra_api_core_wait_seconds{job="vertebra",instance="n1"}', values: 0.02x90}
      - {series: 'vertebra_cluster_outbox_behind_seconds{job="vertebra",instance="n1",shard="1"}', values: 301x90}
      - {series: 'vertebra_cluster_dead_letters{job="vertebra",instance="n1"}', values: 1x90}
      - {series: 'vertebra_cluster_delivery_lag_seconds{job="vertebra",instance="n1",queue="webhooks"}', values: 7201x90}
      - {series: 'vertebra_api_webhook_wait_seconds_bucket{job="vertebra",instance="n1",webhook="w",le="3600"}', values: 0+1x90}
      - {series: 'vertebra_api_webhook_wait_seconds_bucket{job="vertebra",instance="n1",webhook="w",le="+Inf"}', values: 0+2x90}
      - {series: 'vertebra_cluster_readings_total{job="vertebra",instance="n1",answered="here"}', values: 0+8x90}
      - {series: 'vertebra_cluster_readings_total{job="vertebra",instance="n1",answered="far"}', values: 0+2x90}
      - {series: 'vertebra_cluster_declines_leases{job="vertebra",instance="n1"}', values: 0x90}
      - {series: 'vertebra_certs_expiry_urgency{job="vertebra",instance="n1",file="n1.pem"}', values: 2x90}
      - {series: 'vertebra_certs_expiry_urgency{job="vertebra",instance="n1",file="clients-crl.pem"}', values: 1x90}
      - {series: 'vertebra_certs_revocations_overdue_seconds{job="vertebra",instance="n1"}', values: 1x90}
      - {series: 'vertebra_backup_last_timestamp_seconds{job="vertebra",instance="n1"}', values: 1x90}
      - {series: 'vertebra_backup_interval_seconds{job="vertebra",instance="n1"}', values: 600x90}
      - {series: 'vertebra_backup_verified_timestamp_seconds{job="vertebra",instance="n1"}', values: 1x90}
      - {series: 'vertebra_backup_verify_interval_seconds{job="vertebra",instance="n1"}', values: 600x90}
      - {series: 'vertebra_backup_damage_total{job="vertebra",instance="n1"}', values: 0+1x90}
      - {series: 'vertebra_backup_last_timestamp_seconds{job="vertebra-2",instance="m1"}', values: -700000x90}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 90m
        exp_samples:
          - {labels: '{alertname="VertebraNodeDown"}', value: 1}
          - {labels: '{alertname="VertebraNodeUnreachable"}', value: 1}
          - {labels: '{alertname="VertebraTargetsMissing"}', value: 1}
          - {labels: '{alertname="VertebraShardWithoutLeader"}', value: 1}
          - {labels: '{alertname="VertebraClusterAtRisk"}', value: 1}
          - {labels: '{alertname="VertebraProviderErrors"}', value: 1}
          - {labels: '{alertname="VertebraAuditLogFails"}', value: 1}
          - {labels: '{alertname="VertebraAuditEntriesUnshipped"}', value: 1}
          - {labels: '{alertname="VertebraServerErrors"}', value: 1}
          - {labels: '{alertname="VertebraWritesInvalid"}', value: 1}
          - {labels: '{alertname="VertebraDiskFull"}', value: 1}
          - {labels: '{alertname="VertebraDiskFillsUp"}', value: 1}
          - {labels: '{alertname="VertebraDiskDamaged"}', value: 1}
          - {labels: '{alertname="VertebraNodeSlow"}', value: 1}
          - {labels: '{alertname="VertebraSyncsSlow"}', value: 1}
          - {labels: '{alertname="VertebraLogLinesDropped"}', value: 1}
          - {labels: '{alertname="VertebraSecondCluster"}', value: 1}
          - {labels: '{alertname="VertebraClustersShareLabels"}', value: 1}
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
          - {labels: '{alertname="VertebraDeliveriesBehind"}', value: 1}
          - {labels: '{alertname="VertebraDeadLetters"}', value: 1}
          - {labels: '{alertname="VertebraReadsCrossDataCentres"}', value: 2}
          - {labels: '{alertname="VertebraPeerUnsteady"}', value: 1}
          - {labels: '{alertname="VertebraLeadersChangeOften"}', value: 1}
          - {labels: '{alertname="VertebraCertificateEndsSoon"}', value: 2}
          - {labels: '{alertname="VertebraCertificateFileBad"}', value: 1}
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
      - {series: 'vertebra_node_info{job="vertebra",instance="n1"}', values: 1x90}
      - {series: 'vertebra_cluster_problems{job="vertebra",instance="n1",severity="note",kind="certificate_expiry",node="n1"}', values: 1x90}
      - {series: 'vertebra_cluster_problems{job="vertebra",instance="n1",severity="note",kind="node_down",node="n2"}', values: 1x90}
      - {series: 'vertebra_audit_failures_total{job="vertebra",instance="n1"}', values: 3x90}
      - {series: 'vertebra_audit_accesses_total{job="vertebra",instance="n1"}', values: 0+6000x90}
      - {series: 'vertebra_audit_unshipped_lines{job="vertebra",instance="n1"}', values: 2000x90}
      - {series: 'vertebra_api_responses_total{job="vertebra",instance="n1",source="node",status="2xx"}', values: 0+1000x90}
      - {series: 'vertebra_api_responses_total{job="vertebra",instance="n1",source="node",status="503"}', values: 5x90}
      - {series: 'vertebra_api_validation_rejections_total{job="vertebra",instance="n1",service="summaries",rule="code-case"}', values: 500x90}
      - {series: 'vertebra_api_validation_rejections_total{job="vertebra",instance="n1",service="summaries",rule="service"}', values: 0+9x90}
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
      - {series: 'vertebra_index_lag_seconds{job="vertebra",instance="n1"}', values: 30x90}
      - {series: 'vertebra_cluster_peer_unsteady{job="vertebra",instance="n1",peer="n2",cause="lossy"}', values: 0x90}
      - {series: 'vertebra_consensus_leader_changes_total{job="vertebra",instance="n1",shard="1"}', values: 9x90}
      - {series: 'vertebra_api_reads_total{job="vertebra",instance="n1",kind="read"}', values: 0+100x90}
      - {series: 'vertebra_api_reads_waited_total{job="vertebra",instance="n1",kind="read"}', values: 0+1x90}
      - {series: 'vertebra_cluster_leases_given{job="vertebra",instance="n1",shard="1"}', values: 0x90}
      - {series: 'vertebra_api_reads_total{job="vertebra",instance="n3",kind="read"}', values: 0+100x90}
      - {series: 'vertebra_api_reads_waited_total{job="vertebra",instance="n3",kind="read"}', values: 0+100x90}
      - {series: 'vertebra_cluster_leases_given{job="vertebra",instance="n3",shard="1"}', values: 0x90}
      - {series: 'vertebra_api_reads_total{job="vertebra",instance="without-leases",kind="read"}', values: 0+100x90}
      - {series: 'vertebra_api_reads_waited_total{job="vertebra",instance="without-leases",kind="read"}', values: 0+100x90}
      - {series: 'vertebra_api_requests_shed_total{job="vertebra",instance="n1",class="read"}', values: 3x90}
      - {series: 'vertebra_api_core_wait_seconds{job="vertebra",instance="n1"}', values: 0.001x90}
      - {series: 'vertebra_cluster_outbox_behind_seconds{job="vertebra",instance="n1",shard="1"}', values: 1x90}
      - {series: 'vertebra_cluster_dead_letters{job="vertebra",instance="n1"}', values: 0x90}
      - {series: 'vertebra_cluster_delivery_lag_seconds{job="vertebra",instance="n1",queue="webhooks"}', values: 60x90}
      - {series: 'vertebra_api_webhook_wait_seconds_bucket{job="vertebra",instance="n1",webhook="w",le="3600"}', values: 0+2x90}
      - {series: 'vertebra_api_webhook_wait_seconds_bucket{job="vertebra",instance="n1",webhook="w",le="+Inf"}', values: 0+2x90}
      - {series: 'vertebra_cluster_readings_total{job="vertebra",instance="n1",answered="here"}', values: 0+8x90}
      - {series: 'vertebra_cluster_readings_total{job="vertebra",instance="n1",answered="far"}', values: 0x90}
      - {series: 'vertebra_cluster_readings_total{job="vertebra",instance="n3",answered="far"}', values: 0+8x90}
      - {series: 'vertebra_cluster_declines_leases{job="vertebra",instance="n3"}', values: 1x90}
      - {series: 'vertebra_certs_end_timestamp_seconds{job="vertebra",instance="n1",file="clients-crl.pem"}', values: 86400x90}
      - {series: 'vertebra_certs_expiry_urgency{job="vertebra",instance="n1",file="clients-crl.pem"}', values: 0x90}
      - {series: 'vertebra_certs_revocations_overdue_seconds{job="vertebra",instance="n1"}', values: 0x90}
      - {series: 'vertebra_backup_last_timestamp_seconds{job="vertebra",instance="n1"}', values: 0+60x90}
      - {series: 'vertebra_backup_interval_seconds{job="vertebra",instance="n1"}', values: 600x90}
      - {series: 'vertebra_backup_verified_timestamp_seconds{job="vertebra",instance="n1"}', values: 0+60x90}
      - {series: 'vertebra_backup_verify_interval_seconds{job="vertebra",instance="n1"}', values: 600x90}
      - {series: 'vertebra_backup_damage_total{job="vertebra",instance="n1"}', values: 2x90}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 90m
        exp_samples: []
  - name: the first rejected writes count, and a provider's errors are not the cluster's
    interval: 1m
    input_series:
      - {series: 'up{job="vertebra",instance="n1"}', values: 1x30}
      - {series: 'vertebra_api_invalid_writes_total{job="vertebra",instance="n1"}', values: 0x19 12x10}
      - {series: 'vertebra_api_validation_rejections_total{job="vertebra",instance="n1",service="summaries",rule="date"}', values: _x20 12x10}
      - {series: 'vertebra_api_responses_total{job="vertebra",instance="n1",source="node",status="503"}', values: 0x30}
      - {series: 'vertebra_api_responses_total{job="vertebra",instance="n1",source="provider",status="2xx"}', values: 0+90x30}
      - {series: 'vertebra_api_responses_total{job="vertebra",instance="n1",source="provider",status="5xx"}', values: 0+10x30}
    promql_expr_test:
      - expr: count by (alertname, rule) (ALERTS)
        eval_time: 22m
        exp_samples: [{labels: '{alertname="VertebraWritesInvalid",rule="date"}', value: 1}]
  - name: a healthy cluster in another namespace hides nothing, and each alert has its cluster's namespace
    interval: 1m
    input_series:
      - {series: 'up{job="vertebra",namespace="live",instance="n1"}', values: 1x30}
      - {series: 'up{job="vertebra",namespace="live",instance="n2"}', values: 0x30}
      - {series: 'up{job="vertebra",namespace="test",instance="n1"}', values: 1x30}
      - {series: 'up{job="vertebra",namespace="test",instance="n2"}', values: 1x30}
      - {series: 'vertebra_cluster_nodes{job="vertebra",namespace="live",instance="n1"}', values: 2x30}
      - {series: 'vertebra_cluster_nodes{job="vertebra",namespace="test",instance="n1"}', values: 2x30}
      - {series: 'vertebra_cluster_info{job="vertebra",namespace="live",instance="n1",cluster_id="a"}', values: 1x30}
      - {series: 'vertebra_cluster_info{job="vertebra",namespace="test",instance="n1",cluster_id="b"}', values: 1x30}
      - {series: 'vertebra_cluster_info{job="vertebra",namespace="test",instance="n2",cluster_id=""}', values: 1x30}
      - {series: 'vertebra_cluster_problems{job="vertebra",namespace="live",instance="n1",severity="outage",kind="no_majority"}', values: 1x30}
      - {series: 'vertebra_cluster_problems{job="vertebra",namespace="test",instance="n2",severity="outage",kind="other"}', values: 0x30}
    promql_expr_test:
      - expr: count by (alertname, namespace) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="VertebraNodeDown",namespace="live"}', value: 1}
          - {labels: '{alertname="VertebraShardWithoutLeader",namespace="live"}', value: 1}
          - {labels: '{alertname="VertebraClusterAtRisk",namespace="live"}', value: 1}
