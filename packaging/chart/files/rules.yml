# Prometheus alert rules for vtop. One job is one cluster. After a change, run: promtool test rules rules_test.yml
groups:
  - name: vtop-availability
    rules:
      - alert: VtopNodeDown
        expr: up{job=~"vtop.*"} == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: 'Prometheus cannot scrape {{ $labels.instance }}.'
          description: 'Check that vtopd runs there. "vtopctl status" shows what is affected.'

      - alert: VtopNodeNotReady
        expr: up{job=~"vtop.*"} == 1 unless on (job, instance) vtop_ready == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} is running but does not serve clients.'
          description: '/readyz on its admin port returns the reason.'

      - alert: VtopNoRaftLeader
        expr: group by (job) (up{job=~"vtop.*"}) unless on (job) vtop_raft_leader == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: 'No reachable node is the Raft leader. Without one, all reads and writes stop.'
          description: 'Start or reconnect a majority of the Raft voters. "vtopctl status" names them.'

      - alert: VtopRangesWithoutLeader
        expr: max by (job) (vtop_ranges_without_leader and vtop_raft_leader == 1) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: 'Some ranges have no leader and accept no reads or writes.'
          description: '"vtopctl status" names the ranges and the nodes to start.'

      - alert: VtopFollowerMissing
        expr: sum by (job) (vtop_ranges_follower_missing) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'Some ranges have a replica that is not following its leader.'
          description: 'Do not stop another node. "vtopctl status" shows the cause.'

      - alert: VtopReplicasLost
        expr: max by (job) (vtop_replicas_lost) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: 'Some replicas may have lost data and are not rebuilt yet.'
          description: '"vtopctl repair list" shows the progress.'

      - alert: VtopNodePending
        expr: max by (job) (vtop_nodes_pending) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'A node started with a different data directory than the registered one.'
          description: 'Check that its disk is mounted. "vtopctl status" names the node.'

      - alert: VtopTwoClusters
        expr: max by (job) (vtop_other_cluster_nodes) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: 'Two clusters claim one address, so clients may write to either.'
          description: '"vtopctl status" names the nodes of the other cluster.'

      - alert: VtopOperationStuck
        expr: max by (job, operation) (vtop_operations_stuck) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: 'An operation cannot go on: {{ $labels.operation }}.'
          description: '"vtopctl status" has the cause and the next step.'

      - alert: VtopCompactionStuck
        expr: vtop_compaction_stuck > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: 'Compaction keeps failing on {{ $labels.instance }}, so its replicas grow.'
          description: '"vtopctl status" names the ranges and the cause.'

  - name: vtop-nodes
    rules:
      - alert: VtopDiskAlmostFull
        expr: vtop_disk_free_bytes < 3 * vtop_disk_reserve_bytes
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'The data disk of {{ $labels.instance }} is almost full.'
          description: 'Add space, delete a topic, or shorten retention: vtopctl topic alter --dry-run says what a limit deletes.'

      - alert: VtopDiskFull
        expr: vtop_disk_free_bytes < vtop_disk_reserve_bytes or increase(vtop_batches_refused_no_space_total[5m]) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: '{{ $labels.instance }} rejects records because its data disk is full.'
          description: 'Free some space. Writes then resume automatically.'

      - alert: VtopDiskErrors
        expr: vtop_disk_failing == 1 or increase(vtop_storage_failures_total[5m]) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: 'Writes to the data disk of {{ $labels.instance }} fail.'
          description: 'Check the kernel log. Replace the disk or the node.'

      - alert: VtopSlowDisk
        expr: max by (job) (vtop_nodes_with_slow_disk) > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: 'The disk of one node is much slower than the others.'
          description: '"vtopctl status" names the node, and says whether clients wait for it.'

      - alert: VtopFsyncSlow
        expr: histogram_quantile(0.99, rate(vtop_fsync_seconds_bucket[5m])) > 0.5
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: 'More than 1% of fsyncs on {{ $labels.instance }} take over 500 ms.'
          description: 'Look for a failing disk, or for other processes that use it.'

      - alert: VtopClockDiffers
        expr: vtop_clock_differs == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: 'The Raft voters do not confirm the clock of {{ $labels.instance }}.'
          description: 'Check NTP. The node deletes nothing by age until the clocks agree.'

      - alert: VtopCertificateExpiring
        expr: >-
          vtop_tls_certificate_expiry_seconds - time() < 14 * 86400
          or vtop_kafka_tls_certificate_expiry_seconds - time() < 14 * 86400
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: 'A certificate of {{ $labels.instance }} expires within 14 days.'
          description: 'Replace the files. vtopd reloads them without a restart.'

      - alert: VtopCertificateReloadFailing
        expr: vtop_tls_reload_failing == 1 or vtop_kafka_tls_reload_failing == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} cannot load its new certificate files and still uses the old ones.'
          description: 'Fix the files before the next restart. The log of vtopd has the error.'

  - name: vtop-clients
    rules:
      - alert: VtopProduceErrors
        expr: sum by (job, topic) (rate(vtop_topic_produce_errors_total[2m])) > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: 'Writes to topic {{ $labels.topic }} keep failing.'
          description: 'Run "vtopctl status". If the cluster is healthy, check the logs of the producers.'

      - alert: VtopConnectionsNearLimit
        expr: vtop_kafka_connections > 0.9 * vtop_kafka_connections_limit
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} uses over 90% of its client connections.'
          description: 'Look for a client that leaks connections, or raise --kafka-max-connections.'

      - alert: VtopMetadataBacklog
        expr: max by (job, way, user) (max_over_time(vtop_metadata_backlog_top_share[1m])) > 0
        for: 3m
        labels: {severity: warning}
        annotations:
          summary: 'The {{ $labels.way }} of {{ $labels.user }} overload the metadata, so they wait or are refused.'
          description: '"vtopctl status" names the client id, the host and the groups, and says what to change.'

      - alert: VtopConsumerLag
        expr: max by (job, group, topic) (vtop_consumer_group_lag_records) > 10000
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: 'Group {{ $labels.group }} is over 10,000 records behind on topic {{ $labels.topic }}.'
          description: '"vtopctl group describe" shows the lag and the consumer of each range.'

      - alert: VtopUnreadRecordsExpiring
        expr: min by (job, group, topic) (vtop_consumer_group_unread_expiry_seconds) < 6 * 3600
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'Group {{ $labels.group }} will lose unread records of {{ $labels.topic }} in {{ $value | humanizeDuration }}.'
          description: 'Start or speed up its consumers, or raise the retention. "vtopctl status" has the details.'

      # The series begins with the first loss, and moves with the group's coordinator. So increase() would miss both.
      - alert: VtopUnreadRecordsDeleted
        expr: |
          max by (job, group, topic) (vtop_consumer_group_never_read_records_total)
            unless (
              max by (job, group, topic) (vtop_consumer_group_never_read_records_total)
                == max by (job, group, topic) (max_over_time(vtop_consumer_group_never_read_records_total[10m] offset 1h))
            )
        labels: {severity: warning}
        annotations:
          summary: 'Records of {{ $labels.topic }} were deleted before group {{ $labels.group }} read them.'
          description: '"vtopctl group describe" lists the ranges, the offsets and the times.'

      - alert: VtopQueueGivesUpRecords
        expr: increase(vtop_kafka_share_given_up_records_total[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: 'A share group has given up records on {{ $labels.instance }} without dead letters.'
          description: 'The log of that node has the group, the range and the offsets. Search it for "gives up records".'

      - alert: VtopDeadLettersStuck
        expr: vtop_share_group_dead_letters_stuck > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} cannot write the dead letters of a share group.'
          description: 'Its ranges stop when the waiting records fill their window. vtopctl status shows the reason.'

      - alert: VtopConsumerGroupRebalancing
        expr: max by (job, group) (vtop_consumer_group_state{state!~"Stable|Empty"}) == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: 'Group {{ $labels.group }} does not finish rebalancing.'
          description: '"vtopctl group describe" names the member that it waits for.'

      - alert: VtopConsumerGroupsOmitted
        expr: vtop_consumer_groups_omitted > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} does not export some consumer groups, so their lag raises no alert.'
          description: 'Delete unused groups, or raise --metrics-max-group-series.'

      # A node that lags behind still sees a transaction that has ended, so the lowest age counts.
      - alert: VtopTransactionOpen
        expr: min by (job) (vtop_transaction_oldest_open_seconds) > 300
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: 'A transaction has held read_committed consumers back for over 5 minutes.'
          description: '"vtopctl txn list" names it and its client. Restart that client, or run "vtopctl txn abort".'

      # Orphans are aborted right after a node starts, often before the first scrape. So increase() would miss them.
      - alert: VtopTransactionsOrphaned
        expr: |
          vtop_transactions_orphaned_total > 0
            unless vtop_transactions_orphaned_total == vtop_transactions_orphaned_total offset 1h
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} has aborted transactions whose outcome was lost.'
          description: 'They may be committed in other ranges. Its log names the ranges. Without a recovery or a restore, this is a bug.'

      # A cluster without any point has the time 0. Every node exports the same value, unless it lags behind.
      - alert: VtopBackupOld
        expr: time() - max by (job) (vtop_backup_last_point_timestamp_seconds) > 1800 and max by (job) (vtop_backup_enabled) == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: 'The last complete backup is over 30 minutes old, or none exists.'
          description: '"vtopctl store status" has the last failure, and "vtopctl store check" tests the store from every node.'

      - alert: VtopBackupsNotExpiring
        expr: max by (job) (vtop_backup_deletion_stuck) == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: 'Expired backups are not deleted, so the store keeps growing.'
          description: '"vtopctl status" has the cause.'

      - alert: VtopTieringFails
        expr: vtop_tier_failures > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} cannot move segments to the store, or read them from it.'
          description: '"vtopctl status" has the cause, and says how long the disk will last.'

      - alert: VtopImportStuck
        expr: vtop_import_problems > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} cannot copy all records of an import.'
          description: '"vtopctl import status" has the cause and the next step.'

      - alert: VtopClientsMisplaced
        expr: sum by (job) (vtop_import_misplaced_clients) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: 'Clients have come before their move, or have stayed at the source of an import.'
          description: '"vtopctl status" names them, and has the next step.'

      - alert: VtopRequestsRefused
        expr: sum by (job, result) (rate(vtop_audit_events_total{result=~"denied|unauthenticated"}[5m])) > 0.1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: 'Clients keep being refused ({{ $labels.result }}).'
          description: 'Search the logs for "vtopd.audit". The refusals name the principal, address and resource.'

      - alert: VtopAuditTopicIncomplete
        expr: min_over_time(vtop_audit_topic_queued_records[5m]) > 0 or increase(vtop_audit_topic_dropped_total[15m]) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'Audit events of {{ $labels.instance }} do not reach the topic vtop.audit.'
          description: 'Run "vtopctl topic describe vtop.audit". Keep the log of this node: it has all events.'
