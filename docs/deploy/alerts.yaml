# Alert rules for Prometheus (rule_files). The labels job and namespace identify a cluster. The job's name begins with "vertebra",
# and its targets are the admin ports of the nodes. Outside Kubernetes there is no namespace.
# RUNBOOK.md#alerts has the reasons; alerts_test.yaml the tests.
#
# vertebra_cluster_problems holds what vertebra cluster status reports. Every node exports its own view, and the views
# differ only while the network is partitioned. VertebraClusterAtRisk covers each kind of risk that has no rule of its own.
groups:
  - name: vertebra
    rules:
      - alert: VertebraNodeDown
        # If every member responds, the target is a node that has been removed, or is yet to be added.
        expr: >-
          up{job=~"vertebra.*"} == 0
          unless on (job, namespace) sum by (job, namespace) (up) >= max by (job, namespace) (vertebra_cluster_nodes)
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Prometheus cannot reach {{ $labels.instance }}."
          description: "Read its log, and run vertebra cluster status."
      - alert: VertebraNodeUnreachable
        # A node that is cut off reports all the others, so only the nodes that reach the most are heard.
        expr: >-
          max by (job, namespace, node) (
            vertebra_cluster_problems{severity="risk",kind="node_down"}
            unless on (job, namespace, instance)
            vertebra_cluster_unreachable_nodes > on (job, namespace) group_left () min by (job, namespace) (vertebra_cluster_unreachable_nodes)
          ) > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "The other nodes cannot reach {{ $labels.node }}."
          description: "Start it or repair its network. vertebra cluster status shows when its replicas will be replaced."
      - alert: VertebraTargetsMissing
        expr: >-
          max by (job, namespace) (max_over_time(vertebra_node_info[1d])) unless on (job, namespace) vertebra_node_info
          or absent(up{job=~"vertebra.*"})
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "No node of the cluster reports to Prometheus."
          description: "Check that the nodes run, and that they are among Prometheus's targets."
      - alert: VertebraShardWithoutLeader
        expr: min by (job, namespace) (sum by (job, namespace, instance) (vertebra_cluster_problems{severity="outage"})) > 0
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "A shard has no leader or no majority, and takes no writes."
          description: "Bring back the nodes that vertebra cluster status names as an outage."
      - alert: VertebraClusterAtRisk
        # The second part leaves out what follows from a node that is down, which could last through a rolling restart.
        expr: >-
          max by (job, namespace, kind, node) (
            vertebra_cluster_problems{severity!="note",
              kind!~"node_down|read_only|second_cluster|certificate_(file|expiry)|backup_(behind|verification|not_pruned)"}
            unless (
              vertebra_cluster_problems{kind=~"shard_degraded|centre_down|no_majority|no_leader"}
              and on (job, namespace, instance) vertebra_cluster_problems{severity="risk",kind="node_down"} > 0
            )
          ) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The cluster's status shows {{ $labels.kind }}{{ with $labels.node }} for {{ . }}{{ end }}."
          description: "Run vertebra cluster status, which gives the cause and the remedy."
      - alert: VertebraAuditLogFails
        expr: increase(vertebra_audit_failures_total[5m]) > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} cannot write its audit log, and rejects all requests."
          description: "Look at its disk."
      - alert: VertebraServerErrors
        expr: >-
          sum by (job, namespace) (rate(vertebra_api_responses_total{source="node",status=~"5.."}[5m]))
          / sum by (job, namespace) (rate(vertebra_api_responses_total[5m])) > 0.001
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value | humanizePercentage }} of the requests fail."
          description: "Run vertebra cluster status, and find the request ids in the logs."
      - alert: VertebraProviderErrors
        expr: >-
          sum by (job, namespace) (rate(vertebra_api_responses_total{source="provider",status="5xx"}[10m]))
          / sum by (job, namespace) (rate(vertebra_api_responses_total{source="provider"}[10m])) > 0.25
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value | humanizePercentage }} of the requests to providers fail."
          description: "The logs name the providers that the retrieval proxy cannot reach, and the audit log has all responses."
      - alert: VertebraWritesInvalid
        # A series begins with its first rejections, which increase() would miss.
        expr: >-
          sum by (job, namespace, service, rule) (
            (
              vertebra_api_validation_rejections_total{rule!="service"}
              unless vertebra_api_validation_rejections_total offset 10m
              and on (job, namespace, instance) increase(vertebra_api_invalid_writes_total[10m]) > 0
            )
            or increase(vertebra_api_validation_rejections_total{rule!="service"}[10m])
          ) > 10
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Writes to {{ $labels.service }} are rejected by the validation rule {{ $labels.rule }}."
          description: "vertebra validation faults names the sender. A rule of form can be overridden for it."
      - alert: VertebraDiskFull
        expr: max by (job, namespace, node) (vertebra_cluster_problems{severity="risk",kind="read_only"}) > 0
        labels: {severity: critical}
        annotations:
          summary: "The disk of {{ $labels.node }} is full: it leads nothing and takes no writes."
          description: "Free some space. The node recovers by itself."
      - alert: VertebraDiskFillsUp
        expr: predict_linear(vertebra_storage_disk_free_bytes[6h], 3 * 86400) < 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "The disk of {{ $labels.instance }} will be full within three days."
          description: "Give it a larger disk, or add nodes."
      - alert: VertebraDiskDamaged
        expr: vertebra_storage_damage_total > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has found damage on its disk ({{ $labels.part }}) since it started."
          description: "Run vertebra cluster status, and replace the disk."
      - alert: VertebraNodeSlow
        expr: vertebra_cluster_slow == 1 or sum without (cause) (increase(vertebra_cluster_watchdog_handovers_total[10m])) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is slow to write, and hands its shards to other leaders."
          description: "Look at its disk, and at what shares it."
      - alert: VertebraSyncsSlow
        expr: histogram_quantile(0.99, sum by (job, namespace, instance, le) (rate(vertebra_consensus_fsync_seconds_bucket[5m]))) > 0.05
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "One sync in a hundred takes {{ $value | humanizeDuration }} on {{ $labels.instance }}."
          description: "Look at its disk, and at what shares it."
      - alert: VertebraLogLinesDropped
        expr: increase(vertebra_log_dropped_lines_total[10m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} drops lines of its log."
          description: "Look at the log service, or the container's runtime."
      - alert: VertebraSecondCluster
        expr: max by (job, namespace, node) (vertebra_cluster_problems{severity="risk",kind="second_cluster"}) > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.node }} belongs to a second cluster."
          description: "Keep clients away from the cluster that was formed by mistake. vertebra cluster status names the nodes."
      - alert: VertebraClustersShareLabels
        # The rules take the best view of a cluster, so a healthy one would hide the other's faults.
        expr: count by (job, namespace) (count by (job, namespace, cluster_id) (vertebra_cluster_info{cluster_id!=""})) > 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} clusters report with the same job and namespace, and can hide each other's faults."
          description: "Give each cluster a job or a namespace of its own."
      - alert: VertebraClockOff
        expr: abs(vertebra_cluster_clock_ahead_seconds) > 10
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The clock of {{ $labels.instance }} is {{ $value | humanizeDuration }} off."
          description: "Repair the machine's time service. The node needs no restart."
      - alert: VertebraFollowerBehind
        expr: vertebra_cluster_follower_lag_entries > 2000 and deriv(vertebra_cluster_follower_lag_entries[5m]) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.peer }} falls behind in shard {{ $labels.shard }}."
          description: "Look at its disk and its network."
      - alert: VertebraNetworkSlow
        expr: vertebra_cluster_peer_round_trip_seconds > 2 * quantile_over_time(0.5, vertebra_cluster_peer_round_trip_seconds[1d]) > 0.005
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The round trip from {{ $labels.instance }} to {{ $labels.peer }} is twice the usual."
          description: "Look at the network."
      - alert: VertebraPeerUnsteady
        expr: vertebra_cluster_peer_unsteady == 1
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} finds {{ $labels.peer }}, or the link to it, {{ $labels.cause }}."
          description: "Run vertebra cluster status, which names the node or link."
      - alert: VertebraLeadersChangeOften
        expr: max by (job, namespace) (sum by (job, namespace, shard) (increase(vertebra_consensus_leader_changes_total[10m]))) > 4
        for: 10m # a rolling restart is over sooner
        labels: {severity: warning}
        annotations:
          summary: "A shard has changed its leader {{ $value | humanize }} times in ten minutes."
          description: "Run vertebra cluster status, and search the logs for the word leader."
      - alert: VertebraPeersRefused
        expr: increase(vertebra_transport_rejected_connections_total[10m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} rejects connections from other nodes."
          description: "Its log names the peer and the reason: a certificate may have expired."
      - alert: VertebraWritesQueue
        expr: vertebra_consensus_queue_payloads > 1000
        for: 30s
        labels: {severity: warning}
        annotations:
          summary: "Writes to shard {{ $labels.shard }} arrive faster than they are replicated."
          description: "Spread the leaders, or add nodes."
      - alert: VertebraSearchIndexBehind
        expr: vertebra_index_lag_seconds > 45 or vertebra_index_remaining_seconds > 10 # a small batch waits 30 s
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The search index of {{ $labels.instance }} falls behind."
          description: "Look at its CPU and its disk."
      - alert: VertebraRequestsShed
        expr: sum without (class) (rate(vertebra_api_requests_shed_total[5m])) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is overloaded and rejects requests."
          description: "Spread the clients, or add nodes."
      - alert: VertebraTooFewCores
        expr: vertebra_api_core_wait_seconds > 0.01
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Requests wait for a core on {{ $labels.instance }}."
          description: "Spread the clients, or add nodes."
      - alert: VertebraEventsLate
        expr: vertebra_cluster_outbox_behind_seconds > 300
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Events of shard {{ $labels.shard }} are {{ $value | humanizeDuration }} late."
          description: "Run vertebra cluster status: the shard of a mailbox may have no leader."
      - alert: VertebraWebhookFails
        expr: sum without (le) (increase(vertebra_api_webhook_wait_seconds_bucket{le="+Inf"}[2h])) > sum without (le) (increase(vertebra_api_webhook_wait_seconds_bucket{le=~"3600(.0)?"}[2h]))
        labels: {severity: warning}
        annotations:
          summary: "Signals wait for over an hour for the webhook {{ $labels.webhook }}."
          description: "vertebra events webhook list says since when it fails, and why."
      - alert: VertebraDeliveriesBehind
        expr: vertebra_cluster_delivery_lag_seconds > 2 * 3600
        labels: {severity: warning}
        annotations:
          summary: "The {{ $labels.queue }} of {{ $labels.instance }} are {{ $value | humanizeDuration }} behind."
          description: "Run vertebra cluster status and vertebra events webhook list: webhooks may fail or be paused."
      - alert: VertebraDeadLetters
        expr: sum by (job, namespace) (vertebra_cluster_dead_letters) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} deliveries were abandoned."
          description: "Run vertebra events dead-letters, and resend or discard them."
      - alert: VertebraReadsCrossDataCentres
        expr: sum without (kind) (rate(vertebra_api_reads_waited_total[10m])) / sum without (kind) (rate(vertebra_api_reads_total[10m])) > 0.1 and on (job, namespace, instance) vertebra_cluster_leases_given and sum without (kind) (rate(vertebra_api_reads_total[10m])) > 0.1 unless vertebra_cluster_declines_leases == 1 or sum without (answered) (rate(vertebra_cluster_readings_total{answered="far"}[10m])) / sum without (answered) (rate(vertebra_cluster_readings_total[10m])) > 0.1 unless vertebra_cluster_declines_leases == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value | humanizePercentage }} of the reads of {{ $labels.instance }} wait for other data centres."
          description: "Run vertebra cluster status: local replicas may be down, or have lost their leases."
      - alert: VertebraCertificateEndsSoon
        expr: vertebra_certs_expiry_urgency > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.file }} of {{ $labels.instance }} is due for renewal."
          description: "Rotate it as the runbook says."
      - alert: VertebraCertificateEnds
        expr: max by (job, namespace, node) (vertebra_cluster_problems{severity="risk",kind="certificate_expiry"}) > 0
        labels: {severity: critical}
        annotations:
          summary: "A certificate of {{ $labels.node }} expires within three days, or has expired."
          description: "vertebra cluster status names the file. Rotate it as the runbook says."
      - alert: VertebraCertificateFileBad
        expr: max by (job, namespace, node) (vertebra_cluster_problems{severity="risk",kind="certificate_file"}) > 0
        for: 1m # a certificate and its key are replaced one after the other
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.node }} cannot use all of a certificate, CRL or key file."
          description: "vertebra cluster status names the file and the cause."
      - alert: VertebraRevocationsOverdue
        expr: vertebra_certs_revocations_overdue_seconds > 0
        labels: {severity: warning}
        annotations:
          summary: "The list of revoked prescribers on {{ $labels.instance }} is out of date."
          description: "Get the CA's newest revocation list."
      - alert: VertebraBackupOld
        expr: time() - max by (job, namespace) (vertebra_backup_last_timestamp_seconds) > 2 * max by (job, namespace) (vertebra_backup_interval_seconds)
        for: 30m
        labels: {severity: critical}
        annotations:
          summary: "The last good backup is older than two intervals of the schedule."
          description: "vertebra backup status says why."
      - alert: VertebraBackupMissing
        expr: time() - max by (job, namespace) (vertebra_backup_last_timestamp_seconds) > 7 * 86400 unless max by (job, namespace) (vertebra_backup_interval_seconds)
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "There is no schedule of backups, and no backup of the last seven days."
          description: "Schedule backups as the runbook says."
      - alert: VertebraBackupVerifyFailed
        expr: max by (job, namespace) (vertebra_cluster_problems{severity="risk",kind="backup_verification"}) > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "The newest backup failed its verification or trial restore."
          description: "vertebra backup status shows the error."
      - alert: VertebraBackupNotVerified
        expr: time() - max by (job, namespace) (vertebra_backup_verified_timestamp_seconds > 0) > 2 * max by (job, namespace) (vertebra_backup_verify_interval_seconds)
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "No backup has been verified for two intervals of --verify-every."
          description: "See vertebra backup status, and the log of the control group's leader."
      - alert: VertebraAuditEntriesUnshipped
        expr: vertebra_audit_unshipped_lines > 1000 + 120 * rate(vertebra_audit_accesses_total[5m])
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Over two minutes of audit entries are only on {{ $labels.instance }}."
          description: "Look for an unavailable shard in vertebra cluster status, and keep this node's disk."
      - alert: VertebraArchiveDamaged
        expr: sum by (job, namespace) (increase(vertebra_backup_damage_total[1h])) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The backup archive has lost or corrupted objects."
          description: "Check for lifecycle rules, and run vertebra backup verify."
      - alert: VertebraArchiveNotPruned
        expr: max by (job, namespace) (vertebra_cluster_problems{severity="risk",kind="backup_not_pruned"}) > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "Expired backups have not been deleted."
          description: "Run vertebra backup prune, which reports what prevents it."
      - alert: VertebraLogNotShipped
        expr: max by (job, namespace) (vertebra_cluster_problems{severity="risk",kind="backup_behind"}) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The log does not reach the archive: a restore would lack the newest writes."
          description: "vertebra backup status says why."
