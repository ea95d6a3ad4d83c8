# Run with: promtool test rules rules_test.yml
#
# In every test the problem lasts from minute 20 to minute 39. The alert must be silent when the problem begins, fire
# while it lasts, and clear afterwards.
rule_files: [rules.yml]
evaluation_interval: 1m

tests:
  - name: VtopNodeDown
    interval: 1m
    input_series:
      - series: up{job="vtop",instance="n1"}
        values: 1x19 0x19 1x30
    alert_rule_test:
      - {alertname: VtopNodeDown, eval_time: 20m, exp_alerts: []}
      - alertname: VtopNodeDown
        eval_time: 23m
        exp_alerts:
          - exp_labels: {severity: warning, job: vtop, instance: n1}
            exp_annotations:
              summary: 'Prometheus cannot scrape n1.'
              description: 'Check that vtopd runs there. "vtopctl status" shows what is affected.'
      - {alertname: VtopNodeDown, eval_time: 50m, exp_alerts: []}

  - name: VtopNodeNotReady
    interval: 1m
    input_series:
      - series: vtop_ready{job="vtop",instance="n1"}
        values: 1x19 0x19 1x30
      - series: up{job="vtop",instance="n1"}
        values: 1x70
    alert_rule_test:
      - {alertname: VtopNodeNotReady, eval_time: 20m, exp_alerts: []}
      - alertname: VtopNodeNotReady
        eval_time: 26m
        exp_alerts:
          - exp_labels: {severity: warning, job: vtop, instance: n1}
            exp_annotations:
              summary: 'n1 is running but does not serve clients.'
              description: '/readyz on its admin port returns the reason.'
      - {alertname: VtopNodeNotReady, eval_time: 50m, exp_alerts: []}

  - name: VtopNoRaftLeader
    interval: 1m
    input_series:
      - series: vtop_raft_leader{job="vtop",instance="n1"}
        values: 1x19 stale _x19 1x30
      - series: vtop_raft_leader{job="vtop",instance="n2"}
        values: 0x70
      - series: up{job="vtop",instance="n1"}
        values: 1x19 0x19 1x30
    alert_rule_test:
      - {alertname: VtopNoRaftLeader, eval_time: 20m, exp_alerts: []}
      - alertname: VtopNoRaftLeader
        eval_time: 22m
        exp_alerts:
          - exp_labels: {severity: critical, job: vtop}
            exp_annotations:
              summary: 'No reachable node is the Raft leader. Without one, all reads and writes stop.'
              description: 'Start or reconnect a majority of the Raft voters. "vtopctl status" names them.'
      - {alertname: VtopNoRaftLeader, eval_time: 50m, exp_alerts: []}

  # n2 has outdated metadata. Only the view of the Raft leader counts.
  - name: VtopRangesWithoutLeader
    interval: 1m
    input_series:
      - series: vtop_ranges_without_leader{job="vtop",instance="n1"}
        values: 0x19 3x19 0x30
      - series: vtop_raft_leader{job="vtop",instance="n1"}
        values: 1x70
      - series: vtop_ranges_without_leader{job="vtop",instance="n2"}
        values: 9x70
    alert_rule_test:
      - {alertname: VtopRangesWithoutLeader, eval_time: 20m, exp_alerts: []}
      - alertname: VtopRangesWithoutLeader
        eval_time: 22m
        exp_alerts:
          - exp_labels: {severity: critical, job: vtop}
            exp_annotations:
              summary: 'Some ranges have no leader and accept no reads or writes.'
              description: '"vtopctl status" names the ranges and the nodes to start.'
      - {alertname: VtopRangesWithoutLeader, eval_time: 50m, exp_alerts: []}

  - name: VtopFollowerMissing
    interval: 1m
    input_series:
      - series: vtop_ranges_follower_missing{job="vtop",instance="n1"}
        values: 0x19 3x19 0x30
    alert_rule_test:
      - {alertname: VtopFollowerMissing, eval_time: 20m, exp_alerts: []}
      - alertname: VtopFollowerMissing
        eval_time: 26m
        exp_alerts:
          - exp_labels: {severity: warning, job: vtop}
            exp_annotations:
              summary: 'Some ranges have a replica that is not following its leader.'
              description: 'Do not stop another node. "vtopctl status" shows the cause.'
      - {alertname: VtopFollowerMissing, eval_time: 50m, exp_alerts: []}

  - name: VtopReplicasLost
    interval: 1m
    input_series:
      - series: vtop_replicas_lost{job="vtop",instance="n1"}
        values: 0x19 1x19 0x30
    alert_rule_test:
      - {alertname: VtopReplicasLost, eval_time: 20m, exp_alerts: []}
      - alertname: VtopReplicasLost
        eval_time: 36m
        exp_alerts:
          - exp_labels: {severity: warning, job: vtop}
            exp_annotations:
              summary: 'Some replicas may have lost data and are not rebuilt yet.'
              description: '"vtopctl repair list" shows the progress.'
      - {alertname: VtopReplicasLost, eval_time: 50m, exp_alerts: []}

  - name: VtopNodePending
    interval: 1m
    input_series:
      - series: vtop_nodes_pending{job="vtop",instance="n1"}
        values: 0x19 1x19 0x30
    alert_rule_test:
      - {alertname: VtopNodePending, eval_time: 20m, exp_alerts: []}
      - alertname: VtopNodePending
        eval_time: 26m
        exp_alerts:
          - exp_labels: {severity: warning, job: vtop}
            exp_annotations:
              summary: 'A node started with a different data directory than the registered one.'
              description: 'Check that its disk is mounted. "vtopctl status" names the node.'
      - {alertname: VtopNodePending, eval_time: 50m, exp_alerts: []}

  - name: VtopDiskAlmostFull
    interval: 1m
    input_series:
      - series: vtop_disk_free_bytes{job="vtop",instance="n1"}
        values: 400x19 200x19 400x30
      - series: vtop_disk_reserve_bytes{job="vtop",instance="n1"}
        values: 100x70
    alert_rule_test:
      - {alertname: VtopDiskAlmostFull, eval_time: 20m, exp_alerts: []}
      - alertname: VtopDiskAlmostFull
        eval_time: 26m
        exp_alerts:
          - exp_labels: {severity: warning, job: vtop, instance: n1}
            exp_annotations:
              summary: 'The data disk of n1 is almost full.'
              description: 'Add space, delete a topic, or shorten retention: vtopctl topic alter --dry-run says what a limit deletes.'
      - {alertname: VtopDiskAlmostFull, eval_time: 50m, exp_alerts: []}

  - name: VtopDiskFull
    interval: 1m
    input_series:
      - series: vtop_disk_free_bytes{job="vtop",instance="n1"}
        values: 200x19 50x19 200x30
      - series: vtop_disk_reserve_bytes{job="vtop",instance="n1"}
        values: 100x70
    alert_rule_test:
      - {alertname: VtopDiskFull, eval_time: 20m, exp_alerts: []}
      - alertname: VtopDiskFull
        eval_time: 22m
        exp_alerts:
          - exp_labels: {severity: critical, job: vtop, instance: n1}
            exp_annotations:
              summary: 'n1 rejects records because its data disk is full.'
              description: 'Free some space. Writes then resume automatically.'
      - {alertname: VtopDiskFull, eval_time: 50m, exp_alerts: []}

  - name: VtopDiskErrors
    interval: 1m
    input_series:
      - series: vtop_storage_failures_total{job="vtop",instance="n1"}
        values: 0x19 1+1x19 20x30
    alert_rule_test:
      - {alertname: VtopDiskErrors, eval_time: 20m, exp_alerts: []}
      - alertname: VtopDiskErrors
        eval_time: 22m
        exp_alerts:
          - exp_labels: {severity: critical, job: vtop, instance: n1}
            exp_annotations:
              summary: 'Writes to the data disk of n1 fail.'
              description: 'Check the kernel log. Replace the disk or the node.'
      - {alertname: VtopDiskErrors, eval_time: 50m, exp_alerts: []}

  - name: VtopSlowDisk
    interval: 1m
    input_series:
      - {series: 'vtop_nodes_with_slow_disk{job="vtop", instance="n1"}', values: '0x19 1x9 0x30'}
    alert_rule_test:
      - {alertname: VtopSlowDisk, eval_time: 21m, exp_alerts: []}
      - alertname: VtopSlowDisk
        eval_time: 25m
        exp_alerts:
          - exp_labels: {severity: warning, job: vtop}
            exp_annotations:
              summary: 'The disk of one node is much slower than the others.'
              description: '"vtopctl status" names the node, and says whether clients wait for it.'
      - {alertname: VtopSlowDisk, eval_time: 40m, exp_alerts: []}

  - name: VtopFsyncSlow
    interval: 1m
    input_series:
      - series: vtop_fsync_seconds_bucket{job="vtop",instance="n1",le="0.5"}
        values: 0+600x70
      - series: vtop_fsync_seconds_bucket{job="vtop",instance="n1",le="1"}
        values: 0+600x19 12100+700x19 26000+600x30
      - series: vtop_fsync_seconds_bucket{job="vtop",instance="n1",le="+Inf"}
        values: 0+600x19 12100+700x19 26000+600x30
    alert_rule_test:
      - {alertname: VtopFsyncSlow, eval_time: 20m, exp_alerts: []}
      - alertname: VtopFsyncSlow
        eval_time: 31m
        exp_alerts:
          - exp_labels: {severity: warning, job: vtop, instance: n1}
            exp_annotations:
              summary: 'More than 1% of fsyncs on n1 take over 500 ms.'
              description: 'Look for a failing disk, or for other processes that use it.'
      - {alertname: VtopFsyncSlow, eval_time: 50m, exp_alerts: []}

  - name: VtopClockDiffers
    interval: 1m
    input_series:
      - series: vtop_clock_differs{job="vtop",instance="n1"}
        values: 0x19 1x19 0x30
    alert_rule_test:
      - {alertname: VtopClockDiffers, eval_time: 20m, exp_alerts: []}
      - alertname: VtopClockDiffers
        eval_time: 31m
        exp_alerts:
          - exp_labels: {severity: warning, job: vtop, instance: n1}
            exp_annotations:
              summary: 'The Raft voters do not confirm the clock of n1.'
              description: 'Check NTP. The node deletes nothing by age until the clocks agree.'
      - {alertname: VtopClockDiffers, eval_time: 50m, exp_alerts: []}

  - name: VtopCertificateExpiring
    interval: 1m
    input_series:
      - series: vtop_kafka_tls_certificate_expiry_seconds{job="vtop",instance="n1"}
        values: 9000000x19 86400x19 9000000x30
      - series: vtop_tls_certificate_expiry_seconds{job="vtop",instance="n1"}
        values: 9000000x70
    alert_rule_test:
      - {alertname: VtopCertificateExpiring, eval_time: 20m, exp_alerts: []}
      - alertname: VtopCertificateExpiring
        eval_time: 31m
        exp_alerts:
          - exp_labels: {severity: warning, job: vtop, instance: n1}
            exp_annotations:
              summary: 'A certificate of n1 expires within 14 days.'
              description: 'Replace the files. vtopd reloads them without a restart.'
      - {alertname: VtopCertificateExpiring, eval_time: 50m, exp_alerts: []}

  - name: VtopCertificateReloadFailing
    interval: 1m
    input_series:
      - series: vtop_tls_reload_failing{job="vtop",instance="n1"}
        values: 0x19 1x19 0x30
    alert_rule_test:
      - {alertname: VtopCertificateReloadFailing, eval_time: 20m, exp_alerts: []}
      - alertname: VtopCertificateReloadFailing
        eval_time: 31m
        exp_alerts:
          - exp_labels: {severity: warning, job: vtop, instance: n1}
            exp_annotations:
              summary: 'n1 cannot load its new certificate files and still uses the old ones.'
              description: 'Fix the files before the next restart. The log of vtopd has the error.'
      - {alertname: VtopCertificateReloadFailing, eval_time: 50m, exp_alerts: []}

  - name: VtopProduceErrors
    interval: 1m
    input_series:
      - series: vtop_topic_produce_errors_total{job="vtop",instance="n1",topic="orders"}
        values: 0x19 5+5x19 100x30
    alert_rule_test:
      - {alertname: VtopProduceErrors, eval_time: 20m, exp_alerts: []}
      - alertname: VtopProduceErrors
        eval_time: 26m
        exp_alerts:
          - exp_labels: {severity: critical, job: vtop, topic: orders}
            exp_annotations:
              summary: 'Writes to topic orders keep failing.'
              description: 'Run "vtopctl status". If the cluster is healthy, check the logs of the producers.'
      - {alertname: VtopProduceErrors, eval_time: 50m, exp_alerts: []}

  - name: VtopConnectionsNearLimit
    interval: 1m
    input_series:
      - series: vtop_kafka_connections{job="vtop",instance="n1"}
        values: 90x19 91x19 90x30
      - series: vtop_kafka_connections_limit{job="vtop",instance="n1"}
        values: 100x70
    alert_rule_test:
      - {alertname: VtopConnectionsNearLimit, eval_time: 20m, exp_alerts: []}
      - alertname: VtopConnectionsNearLimit
        eval_time: 26m
        exp_alerts:
          - exp_labels: {severity: warning, job: vtop, instance: n1}
            exp_annotations:
              summary: 'n1 uses over 90% of its client connections.'
              description: 'Look for a client that leaks connections, or raise --kafka-max-connections.'
      - {alertname: VtopConnectionsNearLimit, eval_time: 50m, exp_alerts: []}

  - name: VtopMetadataBacklog
    interval: 1m
    input_series:
      - series: vtop_metadata_backlog_top_share{job="vtop",instance="n1",way="commits",user="User:ann",client_id="sync"}
        values: _x20 1x19 stale
    alert_rule_test:
      - {alertname: VtopMetadataBacklog, eval_time: 20m, exp_alerts: []}
      - alertname: VtopMetadataBacklog
        eval_time: 24m
        exp_alerts:
          - exp_labels: {severity: warning, job: vtop, way: commits, user: 'User:ann'}
            exp_annotations:
              summary: 'The commits of User:ann overload the metadata, so they wait or are refused.'
              description: '"vtopctl status" names the client id, the host and the groups, and says what to change.'
      - {alertname: VtopMetadataBacklog, eval_time: 50m, exp_alerts: []}

  # The coordinator moves from n1 to n2 in minute 25. That must not restart the 10 minutes.
  - name: VtopConsumerLag
    interval: 1m
    input_series:
      - series: vtop_consumer_group_lag_records{job="vtop",instance="n1",group="billing",topic="orders"}
        values: 10000x19 10001x5 stale
      - series: vtop_consumer_group_lag_records{job="vtop",instance="n2",group="billing",topic="orders"}
        values: _x25 10001x14 0x30
    alert_rule_test:
      - {alertname: VtopConsumerLag, eval_time: 20m, exp_alerts: []}
      - alertname: VtopConsumerLag
        eval_time: 31m
        exp_alerts:
          - exp_labels: {severity: warning, job: vtop, group: billing, topic: orders}
            exp_annotations:
              summary: 'Group billing is over 10,000 records behind on topic orders.'
              description: '"vtopctl group describe" shows the lag and the consumer of each range.'
      - {alertname: VtopConsumerLag, eval_time: 50m, exp_alerts: []}

  - name: VtopUnreadRecordsExpiring
    interval: 1m
    input_series:
      - series: vtop_consumer_group_unread_expiry_seconds{job="vtop",instance="n1",group="billing",topic="orders"}
        values: 30000x50
      - series: vtop_consumer_group_unread_expiry_seconds{job="vtop",instance="n2",group="billing",topic="orders"}
        values: _x20 10800x19 stale
    alert_rule_test:
      - {alertname: VtopUnreadRecordsExpiring, eval_time: 20m, exp_alerts: []}
      - alertname: VtopUnreadRecordsExpiring
        eval_time: 26m
        exp_alerts:
          - exp_labels: {severity: warning, job: vtop, group: billing, topic: orders}
            exp_annotations:
              summary: 'Group billing will lose unread records of orders in 3h 0m 0s.'
              description: 'Start or speed up its consumers, or raise the retention. "vtopctl status" has the details.'
      - {alertname: VtopUnreadRecordsExpiring, eval_time: 45m, exp_alerts: []}

  - name: VtopQueueGivesUpRecords
    interval: 1m
    input_series:
      - series: vtop_kafka_share_given_up_records_total{job="vtop",instance="n1"}
        values: 0x9 1x80
    alert_rule_test:
      - {alertname: VtopQueueGivesUpRecords, eval_time: 9m, exp_alerts: []}
      - alertname: VtopQueueGivesUpRecords
        eval_time: 11m
        exp_alerts:
          - exp_labels: {severity: warning, job: vtop, instance: n1}
            exp_annotations:
              summary: 'A share group has given up records on n1 without dead letters.'
              description: 'The log of that node has the group, the range and the offsets. Search it for "gives up records".'
      - {alertname: VtopQueueGivesUpRecords, eval_time: 80m, exp_alerts: []}

  - name: VtopDeadLettersStuck
    interval: 1m
    input_series:
      - {series: 'vtop_share_group_dead_letters_stuck{job="vtop", instance="n1"}', values: '0x9 2x19 0x10'}
    alert_rule_test:
      - {alertname: VtopDeadLettersStuck, eval_time: 13m, exp_alerts: []}
      - alertname: VtopDeadLettersStuck
        eval_time: 16m
        exp_alerts:
          - exp_labels: {severity: warning, job: vtop, instance: n1}
            exp_annotations:
              summary: 'n1 cannot write the dead letters of a share group.'
              description: 'Its ranges stop when the waiting records fill their window. vtopctl status shows the reason.'
      - {alertname: VtopDeadLettersStuck, eval_time: 35m, exp_alerts: []}

  # The first loss is in minute 10, and the second in minute 150. The coordinator moves in minute 100.
  - name: VtopUnreadRecordsDeleted
    interval: 1m
    input_series:
      - series: vtop_consumer_group_never_read_records_total{job="vtop",instance="n1",group="billing",topic="orders"}
        values: _x10 8x89 stale
      - series: vtop_consumer_group_never_read_records_total{job="vtop",instance="n2",group="billing",topic="orders"}
        values: _x101 8x48 9x100
    alert_rule_test:
      - {alertname: VtopUnreadRecordsDeleted, eval_time: 9m, exp_alerts: []}
      - alertname: VtopUnreadRecordsDeleted
        eval_time: 11m
        exp_alerts: &deleted
          - exp_labels: {severity: warning, job: vtop, group: billing, topic: orders}
            exp_annotations:
              summary: 'Records of orders were deleted before group billing read them.'
              description: '"vtopctl group describe" lists the ranges, the offsets and the times.'
      - {alertname: VtopUnreadRecordsDeleted, eval_time: 75m, exp_alerts: []}
      - {alertname: VtopUnreadRecordsDeleted, eval_time: 105m, exp_alerts: []}
      - {alertname: VtopUnreadRecordsDeleted, eval_time: 151m, exp_alerts: *deleted}
      - {alertname: VtopUnreadRecordsDeleted, eval_time: 215m, exp_alerts: []}

  - name: VtopConsumerGroupRebalancing
    interval: 1m
    input_series:
      - series: vtop_consumer_group_state{job="vtop",instance="n1",group="billing",state="Stable"}
        values: 1x19 stale _x19 1x30
      - series: vtop_consumer_group_state{job="vtop",instance="n1",group="billing",state="Reconciling"}
        values: _x20 1x19 stale
    alert_rule_test:
      - {alertname: VtopConsumerGroupRebalancing, eval_time: 20m, exp_alerts: []}
      - alertname: VtopConsumerGroupRebalancing
        eval_time: 31m
        exp_alerts:
          - exp_labels: {severity: warning, job: vtop, group: billing}
            exp_annotations:
              summary: 'Group billing does not finish rebalancing.'
              description: '"vtopctl group describe" names the member that it waits for.'
      - {alertname: VtopConsumerGroupRebalancing, eval_time: 50m, exp_alerts: []}

  - name: VtopConsumerGroupsOmitted
    interval: 1m
    input_series:
      - series: vtop_consumer_groups_omitted{job="vtop",instance="n1"}
        values: 0x19 2x19 0x30
    alert_rule_test:
      - {alertname: VtopConsumerGroupsOmitted, eval_time: 20m, exp_alerts: []}
      - alertname: VtopConsumerGroupsOmitted
        eval_time: 36m
        exp_alerts:
          - exp_labels: {severity: warning, job: vtop, instance: n1}
            exp_annotations:
              summary: 'n1 does not export some consumer groups, so their lag raises no alert.'
              description: 'Delete unused groups, or raise --metrics-max-group-series.'
      - {alertname: VtopConsumerGroupsOmitted, eval_time: 50m, exp_alerts: []}

  - name: VtopTransactionOpen
    interval: 1m
    input_series:
      - series: vtop_transaction_oldest_open_seconds{job="vtop",instance="n1"}
        values: 0+60x10 0x20
      - series: vtop_transaction_oldest_open_seconds{job="vtop",instance="n2"}
        values: 0+60x30
    alert_rule_test:
      - {alertname: VtopTransactionOpen, eval_time: 5m, exp_alerts: []}
      - alertname: VtopTransactionOpen
        eval_time: 9m
        exp_alerts:
          - exp_labels: {severity: warning, job: vtop}
            exp_annotations:
              summary: 'A transaction has held read_committed consumers back for over 5 minutes.'
              description: '"vtopctl txn list" names it and its client. Restart that client, or run "vtopctl txn abort".'
      - {alertname: VtopTransactionOpen, eval_time: 20m, exp_alerts: []}

  - name: VtopTransactionsOrphaned
    interval: 1m
    input_series:
      - series: vtop_transactions_orphaned_total{job="vtop",instance="n1"}
        values: _x10 2x90
      - series: vtop_transactions_orphaned_total{job="vtop",instance="n2"}
        values: 0x100
    alert_rule_test:
      - {alertname: VtopTransactionsOrphaned, eval_time: 5m, exp_alerts: []}
      - alertname: VtopTransactionsOrphaned
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: warning, job: vtop, instance: n1}
            exp_annotations:
              summary: 'n1 has aborted transactions whose outcome was lost.'
              description: 'They may be committed in other ranges. Its log names the ranges. Without a recovery or a restore, this is a bug.'
      - {alertname: VtopTransactionsOrphaned, eval_time: 80m, exp_alerts: []}

  - name: VtopRequestsRefused
    interval: 1m
    input_series:
      - series: vtop_audit_events_total{job="vtop",instance="n1",result="denied"}
        values: 0+1x19 20+60x19 1160x30
      - series: vtop_audit_events_total{job="vtop",instance="n1",result="would_deny"}
        values: 0+60x70
    alert_rule_test:
      - {alertname: VtopRequestsRefused, eval_time: 20m, exp_alerts: []}
      - alertname: VtopRequestsRefused
        eval_time: 36m
        exp_alerts:
          - exp_labels: {severity: warning, job: vtop, result: denied}
            exp_annotations:
              summary: 'Clients keep being refused (denied).'
              description: 'Search the logs for "vtopd.audit". The refusals name the principal, address and resource.'
      - {alertname: VtopRequestsRefused, eval_time: 50m, exp_alerts: []}

  - name: VtopAuditTopicIncomplete
    interval: 1m
    input_series:
      - series: vtop_audit_topic_queued_records{job="vtop",instance="n1"}
        values: 0x10 3 0x7 5x19 0x30
      - series: vtop_audit_topic_dropped_total{job="vtop",instance="n2"}
        values: 0x25 7x44
    alert_rule_test:
      - {alertname: VtopAuditTopicIncomplete, eval_time: 20m, exp_alerts: []}
      - alertname: VtopAuditTopicIncomplete
        eval_time: 36m
        exp_alerts:
          - exp_labels: {severity: warning, job: vtop, instance: n1}
            exp_annotations:
              summary: 'Audit events of n1 do not reach the topic vtop.audit.'
              description: 'Run "vtopctl topic describe vtop.audit". Keep the log of this node: it has all events.'
          - exp_labels: {severity: warning, job: vtop, instance: n2}
            exp_annotations:
              summary: 'Audit events of n2 do not reach the topic vtop.audit.'
              description: 'Run "vtopctl topic describe vtop.audit". Keep the log of this node: it has all events.'
      - {alertname: VtopAuditTopicIncomplete, eval_time: 50m, exp_alerts: []}

  - name: VtopBackupOld
    interval: 1m
    input_series:
      - series: vtop_backup_enabled{job="vtop",instance="n1"}
        values: 1x80
      - series: vtop_backup_last_point_timestamp_seconds{job="vtop",instance="n1"}
        values: 0x9 600x55 3900x15
      - series: vtop_backup_enabled{job="vtop-without-store",instance="n2"}
        values: 0x80
      - series: vtop_backup_last_point_timestamp_seconds{job="vtop-without-store",instance="n2"}
        values: 0x80
    alert_rule_test:
      - {alertname: VtopBackupOld, eval_time: 50m, exp_alerts: []}
      - alertname: VtopBackupOld
        eval_time: 60m
        exp_alerts:
          - exp_labels: {severity: warning, job: vtop}
            exp_annotations:
              summary: 'The last complete backup is over 30 minutes old, or none exists.'
              description: '"vtopctl store status" has the last failure, and "vtopctl store check" tests the store from every node.'
      - {alertname: VtopBackupOld, eval_time: 70m, exp_alerts: []}

  - name: tiering fails
    interval: 1m
    input_series:
      - {series: 'vtop_tier_failures{job="vtop", instance="n1"}', values: '0x5 2x20 0x10'}
    alert_rule_test:
      - {alertname: VtopTieringFails, eval_time: 12m, exp_alerts: []}
      - alertname: VtopTieringFails
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: warning, job: vtop, instance: n1}
            exp_annotations:
              summary: 'n1 cannot move segments to the store, or read them from it.'
              description: '"vtopctl status" has the cause, and says how long the disk will last.'
      - {alertname: VtopTieringFails, eval_time: 30m, exp_alerts: []}

  - name: an import is stuck
    interval: 1m
    input_series:
      - {series: 'vtop_import_problems{job="vtop", instance="n1"}', values: '0x5 1x20 0x10'}
    alert_rule_test:
      - {alertname: VtopImportStuck, eval_time: 12m, exp_alerts: []}
      - alertname: VtopImportStuck
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: warning, job: vtop, instance: n1}
            exp_annotations:
              summary: 'n1 cannot copy all records of an import.'
              description: '"vtopctl import status" has the cause and the next step.'
      - {alertname: VtopImportStuck, eval_time: 30m, exp_alerts: []}

  - name: a client stays behind, and the Raft leader changes
    interval: 1m
    input_series:
      - {series: 'vtop_import_misplaced_clients{job="vtop", instance="n1"}', values: '1x7 0x20'}
      - {series: 'vtop_import_misplaced_clients{job="vtop", instance="n2"}', values: '0x7 1x7 0x12'}
    alert_rule_test:
      - {alertname: VtopClientsMisplaced, eval_time: 8m, exp_alerts: []}
      - alertname: VtopClientsMisplaced
        eval_time: 12m
        exp_alerts:
          - exp_labels: {severity: warning, job: vtop}
            exp_annotations:
              summary: 'Clients have come before their move, or have stayed at the source of an import.'
              description: '"vtopctl status" names them, and has the next step.'
      - {alertname: VtopClientsMisplaced, eval_time: 20m, exp_alerts: []}

  - name: VtopOperationStuck
    interval: 1m
    input_series:
      # The Raft leader changes at minute 28. A repair waits for only five minutes.
      - {series: 'vtop_operations_stuck{job="vtop", instance="n1", operation="drain"}', values: '0x19 4x7 0x40'}
      - {series: 'vtop_operations_stuck{job="vtop", instance="n2", operation="drain"}', values: '0x27 4x11 0x30'}
      - {series: 'vtop_operations_stuck{job="vtop", instance="n2", operation="repair"}', values: '0x31 1x4 0x30'}
    alert_rule_test:
      - {alertname: VtopOperationStuck, eval_time: 25m, exp_alerts: []}
      - alertname: VtopOperationStuck
        eval_time: 35m
        exp_alerts:
          - exp_labels: {severity: warning, job: vtop, operation: drain}
            exp_annotations:
              summary: 'An operation cannot go on: drain.'
              description: '"vtopctl status" has the cause and the next step.'
      - {alertname: VtopOperationStuck, eval_time: 50m, exp_alerts: []}

  - name: VtopCompactionStuck
    interval: 1m
    input_series:
      - {series: 'vtop_compaction_stuck{job="vtop", instance="n1"}', values: '0x19 2x19 0x30'}
    alert_rule_test:
      - {alertname: VtopCompactionStuck, eval_time: 25m, exp_alerts: []}
      - alertname: VtopCompactionStuck
        eval_time: 35m
        exp_alerts:
          - exp_labels: {severity: warning, job: vtop, instance: n1}
            exp_annotations:
              summary: 'Compaction keeps failing on n1, so its replicas grow.'
              description: '"vtopctl status" names the ranges and the cause.'
      - {alertname: VtopCompactionStuck, eval_time: 50m, exp_alerts: []}

  - name: VtopBackupsNotExpiring
    interval: 1m
    input_series:
      - {series: 'vtop_backup_deletion_stuck{job="vtop", instance="n1"}', values: '0x19 1x19 0x30'}
    alert_rule_test:
      - {alertname: VtopBackupsNotExpiring, eval_time: 25m, exp_alerts: []}
      - alertname: VtopBackupsNotExpiring
        eval_time: 35m
        exp_alerts:
          - exp_labels: {severity: warning, job: vtop}
            exp_annotations:
              summary: 'Expired backups are not deleted, so the store keeps growing.'
              description: '"vtopctl status" has the cause.'
      - {alertname: VtopBackupsNotExpiring, eval_time: 50m, exp_alerts: []}

  - name: VtopTwoClusters
    interval: 1m
    input_series:
      - {series: 'vtop_other_cluster_nodes{job="vtop", instance="n1"}', values: '0x19 2x9 0x30'}
    alert_rule_test:
      - {alertname: VtopTwoClusters, eval_time: 20m, exp_alerts: []}
      - alertname: VtopTwoClusters
        eval_time: 25m
        exp_alerts:
          - exp_labels: {severity: critical, job: vtop}
            exp_annotations:
              summary: 'Two clusters claim one address, so clients may write to either.'
              description: '"vtopctl status" names the nodes of the other cluster.'
      - {alertname: VtopTwoClusters, eval_time: 40m, exp_alerts: []}
