# Alerts for Prometheus: name this file under rule_files. docs/operate/operations.md and backup-service.md have the same as tables.
# A cluster is the nodes of one job and namespace.
groups:
  - name: millrace-cluster
    rules:
      - alert: MillraceNodeDown
        expr: up == 0 and on (job, instance) max_over_time(millrace_build_info[1d])
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: Node {{ $labels.instance }} is down
          description: >-
            A node that Prometheus has scraped within the last day does not answer.
      - alert: MillraceNodeMissing
        expr: max by (job, namespace, instance) (max_over_time(millrace_build_info[1d])) unless on (job, instance) up unless on (job, namespace) max by (job, namespace) (kafka_controller_kafkacontroller_fencedbrokercount) == 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: Node {{ $labels.instance }} is missing
          description: >-
            A node that Prometheus has scraped within the last day is no target any more, as a pod that is pending or deleted, and it has not left its cluster.
      - alert: MillraceNoController
        expr: sum by (job, namespace) (kafka_controller_kafkacontroller_activecontrollercount) == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: Cluster {{ $labels.job }} has no active controller
          description: >-
            No controller is active, so leaders and topics cannot change. Start a majority of the controllers.
      - alert: MillraceBrokerFenced
        expr: max by (job, namespace) (kafka_controller_kafkacontroller_fencedbrokercount) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Cluster {{ $labels.job }} has fenced brokers
          description: >-
            A registered broker is away. `millrace cluster status` names it.
      - alert: MillracePartitionsOffline
        expr: max by (job, namespace) (kafka_controller_kafkacontroller_offlinepartitionscount) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: Cluster {{ $labels.job }} has partitions without a leader
          description: >-
            Partitions have no leader: clients can neither write nor read them.
      - alert: MillraceUnderMinISR
        expr: kafka_server_replicamanager_underminisrpartitioncount > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: Node {{ $labels.instance }} leads partitions below min.insync.replicas
          description: >-
            Partitions that this node leads have fewer replicas in sync than `min.insync.replicas`: writes with `acks=all` are refused.
      - alert: MillraceUnderReplicated
        expr: sum by (job, namespace) (kafka_server_replicamanager_underreplicatedpartitions) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: Cluster {{ $labels.job }} has under-replicated partitions
          description: >-
            Replicas are behind for longer than a restart takes.
      - alert: MillraceUncleanElection
        expr: increase(kafka_controller_controllerstats_uncleanleaderelections_total[1h]) > 0
        labels: {severity: critical}
        annotations:
          summary: Cluster {{ $labels.job }} had an unclean leader election
          description: >-
            A replica that was not in sync became a leader: records may be lost.
      - alert: MillraceReplicasOffline
        expr: kafka_server_replicamanager_offlinereplicacount > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: Node {{ $labels.instance }} has offline replicas
          description: >-
            Replicas on this node are damaged, or their directory is offline.
      - alert: MillraceDiskFailed
        expr: kafka_log_logmanager_offlinelogdirectorycount > 0
        labels: {severity: critical}
        annotations:
          summary: Node {{ $labels.instance }} has an offline log directory
          description: >-
            A disk has failed.
      - alert: MillraceDiskFull
        expr: millrace_log_directory_full == 1
        labels: {severity: critical}
        annotations:
          summary: Directory {{ $labels.log_directory }} on {{ $labels.instance }} is full
          description: >-
            A disk is full: writes are refused, reads continue.
      - alert: MillraceDiskNearlyFull
        expr: millrace_log_directory_free_bytes / millrace_log_directory_total_bytes < 0.1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Directory {{ $labels.log_directory }} on {{ $labels.instance }} is nearly full
          description: >-
            Less than a tenth of a disk is free.
      - alert: MillraceDiskSlow
        expr: histogram_quantile(0.99, rate(millrace_log_directory_sync_seconds_bucket[5m])) > 0.5
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Directory {{ $labels.log_directory }} on {{ $labels.instance }} syncs slowly
          description: >-
            A disk is slow: acknowledgements of class `disk` wait for its syncs.
      - alert: MillraceRecordsDamaged
        expr: increase(millrace_log_directory_damage_total[1h]) > 0
        labels: {severity: critical}
        annotations:
          summary: Directory {{ $labels.log_directory }} on {{ $labels.instance }} has damaged records
          description: >-
            Recovery or the scrubber found damaged records.
      - alert: MillraceGroupBehind
        expr: kafka_consumergroup_lag_seconds_max > 600
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Group {{ $labels.group }} is behind in {{ $labels.topic }}
          description: >-
            A group is behind; choose the limit for each application.
      - alert: MillraceTransactionHangs
        expr: kafka_server_replicamanager_partitionswithlatetransactionscount > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: Node {{ $labels.instance }} has a hanging transaction
          description: >-
            A transaction hangs: consumers that read committed records only get nothing after it. `millrace txn list --hanging` names it.
      - alert: MillraceShareLocksExpire
        expr: rate(kafka_server_sharepartitionmetrics_acquisitionlocktimeout_total[5m]) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Locks of share group {{ $labels.group }} expire in {{ $labels.topic }}
          description: >-
            Members of a share group take longer than `share.record.lock.duration.ms`, or die: their records are delivered again.
      - alert: MillraceMemoryUsedUp
        expr: millrace_memory_used_bytes / millrace_memory_budget_bytes > 0.9
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Node {{ $labels.instance }} has used up its memory budget
          description: >-
            Clients wait for memory (`millrace_memory_waits_total` counts them): raise `memory.budget.bytes` or `--memory`, or find the
            clients that use it (`/metrics` has bytes by listener).
  - name: millrace-capture
    rules:
      - alert: MillraceCaptureSlotGrows
        expr: kafka_connect_capture_slot_retained_bytes > 5e9
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: The slot of connector {{ $labels.connector }} keeps much of the write-ahead log
          description: >-
            The database's disk fills because the connector is stopped, has failed or is behind, or a transaction stays open.
            `millrace connect explain NAME` shows the connector's state.
      - alert: MillraceCaptureSlotNearlyLost
        expr: kafka_connect_capture_slot_headroom_bytes < kafka_connect_capture_slot_retained_bytes
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: The slot of connector {{ $labels.connector }} is nearly lost
          description: >-
            The slot has used half of `max_slot_wal_keep_size`. At that limit the database gives it up, and changes are lost: get the
            connector running, or raise the limit.
  - name: millrace-compaction
    rules:
      - alert: MillraceCompactionFails
        expr: kafka_log_logcleanermanager_uncleanable_partitions_count > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: Directory {{ $labels.log_directory }} on {{ $labels.instance }} has logs that cannot be compacted
          description: >-
            Logs cannot be compacted, and grow. `millrace_log_uncleanable` names them, the node's log says why, and `millrace log check
            DIR` where. The others are compacted, and these are tried again every ten minutes.
      - alert: MillraceCompactionLate
        expr: kafka_log_logcleaner_max_compaction_delay_secs > 3600
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: Node {{ $labels.instance }} compacts late
          description: >-
            Records stay longer than `max.compaction.lag.ms` says: there is too little memory or too few threads, or a transaction is
            open.
  - name: millrace-backup
    rules:
      - alert: MillraceBackupOld
        expr: time() - max by (job, namespace, instance) (max_over_time(millrace_backup_last_point_timestamp_seconds{kind="loose"}[1w])) > 300
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: Backup {{ $labels.instance }} is old
          description: >-
            The newest exact or loose point is older than five minutes: the backup has stopped, is behind, or cannot reach its
            store. Its log and `millrace backup status` say which.
      - alert: MillraceBackupNotExact
        expr: millrace_backup_last_point_timestamp_seconds{kind="loose"} - ignoring (kind) millrace_backup_last_point_timestamp_seconds{kind="exact"} > 300
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Backup {{ $labels.instance }} writes no exact points
          description: >-
            The recent points are loose, so a restore goes further back or repeats transactions. `millrace backup status` says
            why.
      # The count outlives the process, and is 0 while that starts: increase() would fire after each restart.
      - alert: MillraceBackupMissedRecords
        expr: max by (job, namespace, instance) (millrace_backup_missed_offsets_total) > max by (job, namespace, instance) (max_over_time(millrace_backup_missed_offsets_total[1w] offset 15m))
        labels: {severity: warning}
        annotations:
          summary: Backup {{ $labels.instance }} has missed records
          description: >-
            The cluster deleted records before the backup copied them. Raise their retention, or `--rate`.
      - alert: MillraceBackupWarns
        expr: millrace_backup_warnings > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: Backup {{ $labels.instance }} has warnings
          description: >-
            The points lack something, such as a topic or the keys of users. `millrace backup status` names it.
