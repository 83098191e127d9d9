# Alerts for Prometheus: name this file under rule_files. docs/reference/findings.md explains them.
# A cluster is the nodes of one job and namespace. `go generate ./internal/rules/finding` writes this file.
groups:
  - name: millrace
    rules:
      - alert: MillraceNodeDown
        expr: up == 0 and on (job, instance) max_over_time(millrace_build_info[1d])
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: Node {{ $labels.instance }} is down
          description: >-
            A node that Prometheus has scraped within the last day does not answer.
          runbook_url: https://github.com/millrace-io/millrace/blob/main/docs/runbooks/broker-down.md
      - alert: MillraceNodeMissing
        expr: max by (job, namespace, instance) (max_over_time(millrace_build_info[1d])) unless on (job, instance) up unless on (job, namespace) max by (job, namespace) (kafka_controller_kafkacontroller_fencedbrokercount) == 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: Node {{ $labels.instance }} is missing
          description: >-
            A node that Prometheus has scraped within the last day is no longer a target, such as a pod that is pending or deleted, and it has not left its cluster.
          runbook_url: https://github.com/millrace-io/millrace/blob/main/docs/runbooks/broker-down.md
      - alert: MillraceAccessCertificateExpires
        expr: max by (job, namespace) (millrace_findings{code="access.certificate_expires",muted="false",severity!="note"}) > 0
        for: 5m
        labels: {severity: warning, code: access.certificate_expires}
        annotations:
          summary: access.certificate_expires in {{ $labels.job }}
          description: >-
            A certificate or CA of a node, link, service or connector has expired, or expires within 30 days and is in the last quarter of its validity period. It is a warning only for the keystore of a node's listener. `millrace doctor` names the subject and the remedy.
      - alert: MillraceAccessInactiveAcl
        expr: max by (job, namespace) (millrace_findings{code="access.inactive_acl",muted="false",severity!="note"}) > 0
        for: 5m
        labels: {severity: warning, code: access.inactive_acl}
        annotations:
          summary: access.inactive_acl in {{ $labels.job }}
          description: >-
            An ACL matches no client. Either its host is not a valid network, or it allows a network and comes from a cluster that ignored networks: Millrace 0.10.0 or Apache Kafka 4.3, or an earlier release. It stays inactive so that an upgrade gives nobody access. `millrace doctor` names the subject and the remedy.
      - alert: MillraceAccessUnprotected
        expr: max by (job, namespace) (millrace_findings{code="access.unprotected",muted="false",severity!="note"}) > 0
        for: 5m
        labels: {severity: warning, code: access.unprotected}
        annotations:
          summary: access.unprotected in {{ $labels.job }}
          description: >-
            A node does not enforce its ACLs, accepts unsigned tokens, or lets other local users read its metadata log. `millrace doctor` names the subject and the remedy.
      - alert: MillraceAccessWildcardAcl
        expr: max by (job, namespace) (millrace_findings{code="access.wildcard_acl",muted="false",severity!="note"}) > 0
        for: 5m
        labels: {severity: warning, code: access.wildcard_acl}
        annotations:
          summary: access.wildcard_acl in {{ $labels.job }}
          description: >-
            An ACL for User:* lets every user administer a schema registry or a Connect cluster, operate all connectors, or read their secrets. It is a note if the ACL names one user and all topics or groups. `millrace doctor` names the subject and the remedy.
      - alert: MillraceBackupDamaged
        expr: max by (job, namespace) (millrace_findings{code="backup.damaged",muted="false",severity!="note"}) > 0
        for: 5m
        labels: {severity: warning, code: backup.damaged}
        annotations:
          summary: backup.damaged in {{ $labels.job }}
          description: >-
            The backup storage has lost, changed or archived an object of a backup. The backup repairs that for new restore points only. `millrace doctor` names the subject and the remedy.
      - alert: MillraceBackupWarns
        expr: millrace_backup_warnings > 0 unless on (namespace) (millrace_findings{code="backup.incomplete",muted="true"} > 0 unless on (namespace) millrace_findings{code="backup.incomplete",muted="false",severity!="note"} > 0) or on (namespace) max by (job, namespace) (millrace_findings{code="backup.incomplete",muted="false",severity!="note"}) > 0
        for: 15m
        labels: {severity: warning, code: backup.incomplete}
        annotations:
          summary: backup.incomplete in {{ $labels.job }}
          description: >-
            The restore points are missing something, such as a topic or the SCRAM credentials of users. `millrace doctor` names the subject and the remedy.
      - alert: MillraceBackupMissedRecords
        expr: max by (job, namespace, instance) (millrace_backup_missed_offsets_total) > max by (job, namespace, instance) (max_over_time(millrace_backup_missed_offsets_total[1w] offset 15m)) unless on (namespace) (millrace_findings{code="backup.missed_records",muted="true"} > 0 unless on (namespace) millrace_findings{code="backup.missed_records",muted="false",severity!="note"} > 0) or on (namespace) max by (job, namespace) (millrace_findings{code="backup.missed_records",muted="false",severity!="note"}) > 0
        labels: {severity: warning, code: backup.missed_records}
        annotations:
          summary: backup.missed_records in {{ $labels.job }}
          description: >-
            The cluster has deleted records before the backup copied them. `millrace doctor` names the subject and the remedy.
      - alert: MillraceBackupNotExact
        expr: millrace_backup_last_point_timestamp_seconds{kind="loose"} - ignoring (kind) millrace_backup_last_point_timestamp_seconds{kind="exact"} > 300 unless on (namespace) (millrace_findings{code="backup.not_exact",muted="true"} > 0 unless on (namespace) millrace_findings{code="backup.not_exact",muted="false",severity!="note"} > 0) or on (namespace) max by (job, namespace) (millrace_findings{code="backup.not_exact",muted="false",severity!="note"}) > 0
        for: 10m
        labels: {severity: warning, code: backup.not_exact}
        annotations:
          summary: backup.not_exact in {{ $labels.job }}
          description: >-
            The recent restore points are loose: they may contain incomplete transactions. A restore either uses an older restore point, or applications process those transactions again. `millrace doctor` names the subject and the remedy.
      - alert: MillraceBackupOld
        expr: max by (job, namespace) (millrace_findings{code="backup.stalled",muted="false",severity!="note"}) > 0 or time() - max by (job, namespace, instance) (max_over_time(millrace_backup_last_point_timestamp_seconds{kind="loose"}[1w])) > 300 unless on (job, instance) (millrace_backup_points_total{kind!="partial"} > 0 or (millrace_backup_last_point_timestamp_seconds{kind="loose"} and on () millrace_findings{code="backup.stalled",muted="true"} > 0))
        for: 5m
        labels: {severity: critical, code: backup.stalled}
        annotations:
          summary: backup.stalled in {{ $labels.job }}
          description: >-
            A restore point of the kind exact or loose is overdue, and the backup is copying nothing or has been lagging for ten minutes. `millrace doctor` names the subject and the remedy.
          runbook_url: https://github.com/millrace-io/millrace/blob/main/docs/runbooks/copy-stalled.md
      - alert: MillraceBackupUnrestorable
        expr: max by (job, namespace) (millrace_findings{code="backup.unrestorable",muted="false",severity!="note"}) > 0
        labels: {severity: critical, code: backup.unrestorable}
        annotations:
          summary: backup.unrestorable in {{ $labels.job }}
          description: >-
            The newest restore points of a backup cannot be restored or trusted, because an object that they need is lost or damaged. `millrace doctor` names the subject and the remedy.
          runbook_url: https://github.com/millrace-io/millrace/blob/main/docs/runbooks/copy-stalled.md
      - alert: MillraceBalanceBlocked
        expr: max by (job, namespace) (millrace_findings{code="balance.blocked",muted="false",severity!="note"}) > 0
        for: 5m
        labels: {severity: warning, code: balance.blocked}
        annotations:
          summary: balance.blocked in {{ $labels.job }}
          description: >-
            The balancer needs to reassign replicas but cannot. This is a note during a rolling restart, and while all moves wait for a temporary cause, such as a lagging replica, an unavailable broker or another reassignment. `millrace doctor` names the subject and the remedy.
      - alert: MillraceCaptureLogAtRisk
        expr: max by (job, namespace) (millrace_findings{code="capture.log_at_risk",muted="false",severity!="note"}) > 0
        labels: {severity: critical, code: capture.log_at_risk}
        annotations:
          summary: capture.log_at_risk in {{ $labels.job }}
          description: >-
            A CDC connector lags by half of the binlog retention period of MySQL or MariaDB, or the binlog that it needs has been purged. `millrace doctor` names the subject and the remedy.
          runbook_url: https://github.com/millrace-io/millrace/blob/main/docs/runbooks/connector-failed.md
      - alert: MillraceCaptureSlotNearlyLost
        expr: kafka_connect_capture_slot_headroom_bytes < kafka_connect_capture_slot_retained_bytes unless on (namespace) (millrace_findings{code="capture.slot_at_risk",muted="true"} > 0 unless on (namespace) millrace_findings{code="capture.slot_at_risk",muted="false",severity!="note"} > 0) or on (namespace) max by (job, namespace) (millrace_findings{code="capture.slot_at_risk",muted="false",severity!="note"}) > 0
        for: 2m
        labels: {severity: critical, code: capture.slot_at_risk}
        annotations:
          summary: capture.slot_at_risk in {{ $labels.job }}
          description: >-
            A replication slot has used half or all of max_slot_wal_keep_size, or has been idle for half or all of idle_replication_slot_timeout. At either limit PostgreSQL invalidates the slot, and changes are lost. `millrace doctor` names the subject and the remedy.
          runbook_url: https://github.com/millrace-io/millrace/blob/main/docs/runbooks/connector-failed.md
      - alert: MillraceCaptureSlotGrows
        expr: kafka_connect_capture_slot_retained_bytes > 5e9 unless on (namespace) (millrace_findings{code="capture.slot_grows",muted="true"} > 0 unless on (namespace) millrace_findings{code="capture.slot_grows",muted="false",severity!="note"} > 0) or on (namespace) max by (job, namespace) (millrace_findings{code="capture.slot_grows",muted="false",severity!="note"}) > 0
        for: 10m
        labels: {severity: warning, code: capture.slot_grows}
        annotations:
          summary: capture.slot_grows in {{ $labels.job }}
          description: >-
            A replication slot retains more than 5 GB of WAL, so the database's disk is filling up. `millrace doctor` names the subject and the remedy.
          runbook_url: https://github.com/millrace-io/millrace/blob/main/docs/runbooks/connector-failed.md
      - alert: MillraceCheckUnknown
        expr: max by (job, namespace) (millrace_findings{code="check.unknown",muted="false",severity!="note"}) > 0
        for: 5m
        labels: {severity: warning, code: check.unknown}
        annotations:
          summary: check.unknown in {{ $labels.job }}
          description: >-
            A check could not be run, so a problem may go undetected. `millrace doctor` names the subject and the remedy.
      - alert: MillraceClusterMixedReleases
        expr: max by (job, namespace) (millrace_findings{code="cluster.mixed_releases",muted="false",severity!="note"}) > 0
        for: 5m
        labels: {severity: warning, code: cluster.mixed_releases}
        annotations:
          summary: cluster.mixed_releases in {{ $labels.job }}
          description: >-
            The nodes run different releases, and new features are unavailable until the oldest is upgraded. For 5 minutes after any node shuts down or starts, the severity is only a note. `millrace doctor` names the subject and the remedy.
      - alert: MillraceConnectInheritsCredentials
        expr: max by (job, namespace) (millrace_findings{code="connect.inherits_credentials",muted="false",severity!="note"}) > 0
        for: 5m
        labels: {severity: warning, code: connect.inherits_credentials}
        annotations:
          summary: connect.inherits_credentials in {{ $labels.job }}
          description: >-
            A worker has security settings for the clients of connectors, but no credentials among them. A connector without its own credentials therefore acts as the worker, whereas it would fail on Apache Kafka. `millrace doctor` names the subject and the remedy.
      - alert: MillraceConnectUnsignedRequests
        expr: max by (job, namespace) (millrace_findings{code="connect.unsigned_requests",muted="false",severity!="note"}) > 0
        for: 5m
        labels: {severity: warning, code: connect.unsigned_requests}
        annotations:
          summary: connect.unsigned_requests in {{ $labels.job }}
          description: >-
            A worker's REST API requires authentication, but anyone who reaches it can write task configurations, because workers do not sign them. `millrace doctor` names the subject and the remedy.
      - alert: MillraceConnectorFailed
        expr: max by (job, namespace) (millrace_findings{code="connector.failed",muted="false",severity!="note"}) > 0
        labels: {severity: critical, code: connector.failed}
        annotations:
          summary: connector.failed in {{ $labels.job }}
          description: >-
            A connector or one of its tasks has failed, and restarts have not helped. `millrace doctor` names the subject and the remedy.
          runbook_url: https://github.com/millrace-io/millrace/blob/main/docs/runbooks/connector-failed.md
      - alert: MillraceConnectorMissedRecords
        expr: max by (job, namespace) (millrace_findings{code="connector.missed_records",muted="false",severity!="note"}) > 0
        for: 5m
        labels: {severity: warning, code: connector.missed_records}
        annotations:
          summary: connector.missed_records in {{ $labels.job }}
          description: >-
            The cluster has deleted records before a sink read them. `millrace doctor` names the subject and the remedy.
      - alert: MillraceConnectorNeedsAttention
        expr: max by (job, namespace) (millrace_findings{code="connector.needs_attention",muted="false",severity!="note"}) > 0
        for: 5m
        labels: {severity: warning, code: connector.needs_attention}
        annotations:
          summary: connector.needs_attention in {{ $labels.job }}
          description: >-
            A connector reports a problem in the external system, such as a table whose changes are not captured. `millrace doctor` names the subject and the remedy.
      - alert: MillraceConnectorPositionAhead
        expr: max by (job, namespace) (millrace_findings{code="connector.position_ahead",muted="false",severity!="note"}) > 0
        for: 5m
        labels: {severity: warning, code: connector.position_ahead}
        annotations:
          summary: connector.position_ahead in {{ $labels.job }}
          description: >-
            A forced promotion has kept the offsets of source connectors without all their records. The connectors skip those records. `millrace doctor` names the subject and the remedy.
      - alert: MillraceConnectorStalled
        expr: max by (job, namespace) (millrace_findings{code="connector.stalled",muted="false",severity!="note"}) > 0
        labels: {severity: critical, code: connector.stalled}
        annotations:
          summary: connector.stalled in {{ $labels.job }}
          description: >-
            A task is retrying, is unassigned, or is stalled while it has records or changes to process. `millrace doctor` names the subject and the remedy.
          runbook_url: https://github.com/millrace-io/millrace/blob/main/docs/runbooks/connector-failed.md
      - alert: MillraceConnectorViewStale
        expr: max by (job, namespace) (millrace_findings{code="connector.view_stale",muted="false",severity!="note"}) > 0
        labels: {severity: critical, code: connector.view_stale}
        annotations:
          summary: connector.view_stale in {{ $labels.job }}
          description: >-
            A materialized view has missed three refreshes, so its topic has an older result. `millrace doctor` names the subject and the remedy.
          runbook_url: https://github.com/millrace-io/millrace/blob/main/docs/runbooks/connector-failed.md
      - alert: MillraceCoordinatorStalled
        expr: max by (job, namespace) (millrace_findings{code="coordinator.stalled",muted="false",severity!="note"}) > 0
        labels: {severity: critical, code: coordinator.stalled}
        annotations:
          summary: coordinator.stalled in {{ $labels.job }}
          description: >-
            A coordinator is stalled while loading its partition, so the groups or transactions in it are not served. `millrace doctor` names the subject and the remedy.
          runbook_url: https://github.com/millrace-io/millrace/blob/main/docs/runbooks/disk-failure.md
      - alert: MillraceRecordsDamaged
        expr: max by (job, namespace, instance) (millrace_findings{code="disk.damage_found",muted="false",severity!="note"}) > 0
        labels: {severity: critical, code: disk.damage_found}
        annotations:
          summary: disk.damage_found on {{ $labels.instance }}
          description: >-
            Within the last hour, a node has found corrupt or unreadable records. A replica may have been re-replicated since. `millrace doctor` names the subject and the remedy.
          runbook_url: https://github.com/millrace-io/millrace/blob/main/docs/runbooks/disk-failure.md
      - alert: MillraceDiskFailed
        expr: max by (job, namespace, instance) (millrace_findings{code="disk.failed",muted="false",severity!="note"}) > 0
        labels: {severity: critical, code: disk.failed}
        annotations:
          summary: disk.failed on {{ $labels.instance }}
          description: >-
            A log directory and its replicas are offline. `millrace doctor` names the subject and the remedy.
          runbook_url: https://github.com/millrace-io/millrace/blob/main/docs/runbooks/disk-failure.md
      - alert: MillraceDiskFull
        expr: max by (job, namespace, instance) (millrace_findings{code="disk.full",muted="false",severity!="note"}) > 0
        labels: {severity: critical, code: disk.full}
        annotations:
          summary: disk.full on {{ $labels.instance }}
          description: >-
            A disk rejects writes, or less than 1 % of it is free. Reads and deletion continue. `millrace doctor` names the subject and the remedy.
          runbook_url: https://github.com/millrace-io/millrace/blob/main/docs/runbooks/disk-full.md
      - alert: MillraceDiskNearlyFull
        expr: max by (job, namespace, instance) (millrace_findings{code="disk.nearly_full",muted="false",severity!="note"}) > 0
        for: 5m
        labels: {severity: warning, code: disk.nearly_full}
        annotations:
          summary: disk.nearly_full on {{ $labels.instance }}
          description: >-
            Less than 10 % of a disk is free. `millrace doctor` names the subject and the remedy.
          runbook_url: https://github.com/millrace-io/millrace/blob/main/docs/runbooks/disk-full.md
      - alert: MillraceDiskSaturated
        expr: max by (job, namespace, instance) (millrace_findings{code="disk.saturated",muted="false",severity!="note"}) > 0
        for: 5m
        labels: {severity: warning, code: disk.saturated}
        annotations:
          summary: disk.saturated on {{ $labels.instance }}
          description: >-
            The volume of a log directory is the bottleneck: the broker spends over half of its time waiting for fsyncs that take more than 25 ms. `millrace doctor` names the subject and the remedy.
          runbook_url: https://github.com/millrace-io/millrace/blob/main/docs/runbooks/slow-cluster.md
      - alert: MillraceDiskSlow
        expr: max by (job, namespace, instance) (millrace_findings{code="disk.slow",muted="false",severity!="note"}) > 0
        labels: {severity: warning, code: disk.slow}
        annotations:
          summary: disk.slow on {{ $labels.instance }}
          description: >-
            More than 1 % of a disk's fsyncs take over half a second, and acknowledgements wait for them. `millrace doctor` names the subject and the remedy.
          runbook_url: https://github.com/millrace-io/millrace/blob/main/docs/runbooks/slow-cluster.md
      - alert: MillraceDiskStalled
        expr: max by (job, namespace, instance) (millrace_findings{code="disk.stalled",muted="false",severity!="note"}) > 0
        labels: {severity: critical, code: disk.stalled}
        annotations:
          summary: disk.stalled on {{ $labels.instance }}
          description: >-
            An fsync or a write has taken longer than log.sync.stall.timeout.ms. Nothing that waits for it is acknowledged. `millrace doctor` names the subject and the remedy.
          runbook_url: https://github.com/millrace-io/millrace/blob/main/docs/runbooks/disk-failure.md
      - alert: MillraceDiskWorkStalled
        expr: max by (job, namespace, instance) (millrace_findings{code="disk.work_stalled",muted="false",severity!="note"}) > 0
        for: 5m
        labels: {severity: warning, code: disk.work_stalled}
        annotations:
          summary: disk.work_stalled on {{ $labels.instance }}
          description: >-
            Retention, the scrubber (the background check for corruption), or the creation and deletion of logs is stalled in a log directory. `millrace doctor` names the subject and the remedy.
      - alert: MillraceGroupBehind
        expr: max by (job, namespace, group) (millrace_group_findings{code="group.behind",muted="false"}) > 0 or on (job, namespace) max by (job, namespace) (millrace_findings{code="group.behind",muted="false",severity!="note"}) > 0
        labels: {severity: warning, code: group.behind}
        annotations:
          summary: group.behind{{ if $labels.group }} for {{ $labels.group }}{{ end }} in {{ $labels.job }}
          description: >-
            A group's lag exceeds ten minutes. This applies to groups that have members or have committed offsets within a day. `millrace doctor` names the subject and the remedy.
          runbook_url: https://github.com/millrace-io/millrace/blob/main/docs/runbooks/consumer-lag.md
      - alert: MillraceGroupDeadLettersFailing
        expr: max by (job, namespace, group) (millrace_group_findings{code="group.dead_letters_failing",muted="false"}) > 0 or on (job, namespace) max by (job, namespace) (millrace_findings{code="group.dead_letters_failing",muted="false",severity!="note"}) > 0
        for: 5m
        labels: {severity: warning, code: group.dead_letters_failing}
        annotations:
          summary: group.dead_letters_failing{{ if $labels.group }} for {{ $labels.group }}{{ end }} in {{ $labels.job }}
          description: >-
            The dead letters of a share group cannot be written. Its failing records are retried meanwhile. Those that a member rejects, or that reach a delivery limit which you have set, are archived without a dead-letter record. `millrace doctor` names the subject and the remedy.
      - alert: MillraceGroupDeadLettersLost
        expr: max by (job, namespace, group) (millrace_group_findings{code="group.dead_letters_lost",muted="false"}) > 0 or on (job, namespace) max by (job, namespace) (millrace_findings{code="group.dead_letters_lost",muted="false",severity!="note"}) > 0
        for: 5m
        labels: {severity: warning, code: group.dead_letters_lost}
        annotations:
          summary: group.dead_letters_lost{{ if $labels.group }} for {{ $labels.group }}{{ end }} in {{ $labels.job }}
          description: >-
            Within the last hour, failed records of a share group were archived without a dead-letter record. `millrace doctor` names the subject and the remedy.
      - alert: MillraceGroupDeadLettersUnhandled
        expr: max by (job, namespace, group) (millrace_group_findings{code="group.dead_letters_unhandled",muted="false"}) > 0 or on (job, namespace) max by (job, namespace) (millrace_findings{code="group.dead_letters_unhandled",muted="false",severity!="note"}) > 0
        for: 5m
        labels: {severity: warning, code: group.dead_letters_unhandled}
        annotations:
          summary: group.dead_letters_unhandled{{ if $labels.group }} for {{ $labels.group }}{{ end }} in {{ $labels.job }}
          description: >-
            A share group has failed to process records, and the cluster's internal topic has their dead letters. The records can be resent only until retention deletes them from their own topic. `millrace doctor` names the subject and the remedy.
      - alert: MillraceGroupDeliveryLimitReached
        expr: max by (job, namespace, group) (millrace_group_findings{code="group.delivery_limit_reached",muted="false"}) > 0 or on (job, namespace) max by (job, namespace) (millrace_findings{code="group.delivery_limit_reached",muted="false",severity!="note"}) > 0
        for: 5m
        labels: {severity: warning, code: group.delivery_limit_reached}
        annotations:
          summary: group.delivery_limit_reached{{ if $labels.group }} for {{ $labels.group }}{{ end }} in {{ $labels.job }}
          description: >-
            Within the last hour, a share group has archived records at a delivery limit that you have set. A short outage of its workers can use up that limit. `millrace doctor` names the subject and the remedy.
      - alert: MillraceShareLocksExpire
        expr: max by (job, namespace, group) (millrace_group_findings{code="group.locks_expire",muted="false"}) > 0 or on (job, namespace) max by (job, namespace) (millrace_findings{code="group.locks_expire",muted="false",severity!="note"}) > 0
        labels: {severity: warning, code: group.locks_expire}
        annotations:
          summary: group.locks_expire{{ if $labels.group }} for {{ $labels.group }}{{ end }} in {{ $labels.job }}
          description: >-
            Members of a share group repeatedly crash or let their acquisition locks expire, so records are redelivered. `millrace doctor` names the subject and the remedy.
      - alert: MillraceGroupLosingRecords
        expr: max by (job, namespace, group) (millrace_group_findings{code="group.losing_records",muted="false"}) > 0 or on (job, namespace) max by (job, namespace) (millrace_findings{code="group.losing_records",muted="false",severity!="note"}) > 0
        for: 5m
        labels: {severity: warning, code: group.losing_records}
        annotations:
          summary: group.losing_records{{ if $labels.group }} for {{ $labels.group }}{{ end }} in {{ $labels.job }}
          description: >-
            Retention deletes records before a running group, or any share group, has read them. It is a note if the coordinator has not seen a member of the share group within a day. `millrace doctor` names the subject and the remedy.
          runbook_url: https://github.com/millrace-io/millrace/blob/main/docs/runbooks/consumer-lag.md
      - alert: MillraceGroupStuck
        expr: max by (job, namespace, group) (millrace_group_findings{code="group.stuck",muted="false"}) > 0 or on (job, namespace) max by (job, namespace) (millrace_findings{code="group.stuck",muted="false",severity!="note"}) > 0
        for: 5m
        labels: {severity: warning, code: group.stuck}
        annotations:
          summary: group.stuck{{ if $labels.group }} for {{ $labels.group }}{{ end }} in {{ $labels.job }}
          description: >-
            A partition has lag, and the member that it is assigned to commits no offsets. `millrace doctor` names the subject and the remedy.
          runbook_url: https://github.com/millrace-io/millrace/blob/main/docs/runbooks/consumer-lag.md
      - alert: MillraceLinkIncomplete
        expr: max by (job, namespace) (millrace_findings{code="link.incomplete",muted="false",severity!="note"}) > 0
        for: 5m
        labels: {severity: warning, code: link.incomplete}
        annotations:
          summary: link.incomplete in {{ $labels.job }}
          description: >-
            A link cannot create a topic that it should replicate, or cannot keep its partitions and settings up to date. `millrace doctor` names the subject and the remedy.
      - alert: MillraceLinkMissedRecords
        expr: max by (job, namespace) (millrace_findings{code="link.missed_records",muted="false",severity!="note"}) > 0
        for: 5m
        labels: {severity: warning, code: link.missed_records}
        annotations:
          summary: link.missed_records in {{ $labels.job }}
          description: >-
            Within the last hour, the source has deleted records before a link replicated them. `millrace doctor` names the subject and the remedy.
      - alert: MillraceLinkStalled
        expr: max by (job, namespace) (millrace_findings{code="link.stalled",muted="false",severity!="note"}) > 0
        labels: {severity: critical, code: link.stalled}
        annotations:
          summary: link.stalled in {{ $labels.job }}
          description: >-
            A cluster link that is not paused has stopped replicating records, topics or consumer offsets from its source. `millrace doctor` names the subject and the remedy.
          runbook_url: https://github.com/millrace-io/millrace/blob/main/docs/runbooks/copy-stalled.md
      - alert: MillraceLinkStandbyNotReady
        expr: max by (job, namespace) (millrace_findings{code="link.standby_not_ready",muted="false",severity!="note"}) > 0
        for: 5m
        labels: {severity: warning, code: link.standby_not_ready}
        annotations:
          summary: link.standby_not_ready in {{ $labels.job }}
          description: >-
            A failover to a standby cluster would lose more than the last minute of changes, or both clusters accept writes. `millrace doctor` names the subject and the remedy.
      - alert: MillraceLinkStopped
        expr: max by (job, namespace) (millrace_findings{code="link.stopped",muted="false",severity!="note"}) > 0
        labels: {severity: critical, code: link.stopped}
        annotations:
          summary: link.stopped in {{ $labels.job }}
          description: >-
            A linked partition has stopped replicating, and an operator must decide how to continue. `millrace doctor` names the subject and the remedy.
          runbook_url: https://github.com/millrace-io/millrace/blob/main/docs/runbooks/copy-stalled.md
      - alert: MillraceMirrorLostRecords
        expr: max by (job, namespace) (millrace_findings{code="mirror.lost_records",muted="false",severity!="note"}) > 0
        for: 5m
        labels: {severity: warning, code: mirror.lost_records}
        annotations:
          summary: mirror.lost_records in {{ $labels.job }}
          description: >-
            The source has deleted records before a flow copied them, or the target has lost their copies. `millrace doctor` names the subject and the remedy.
      - alert: MillraceMirrorRegionsDiffer
        expr: max by (job, namespace) (millrace_findings{code="mirror.regions_differ",muted="false",severity!="note"}) > 0
        for: 5m
        labels: {severity: warning, code: mirror.regions_differ}
        annotations:
          summary: mirror.regions_differ in {{ $labels.job }}
          description: >-
            The target of a flow is not ready for a failover: schemas, topic configurations, ACLs or retained records differ from the source. `millrace doctor` names the subject and the remedy.
      - alert: MillraceMirrorStalled
        expr: max by (job, namespace) (millrace_findings{code="mirror.stalled",muted="false",severity!="note"}) > 0
        labels: {severity: critical, code: mirror.stalled}
        annotations:
          summary: mirror.stalled in {{ $labels.job }}
          description: >-
            A replication flow copies nothing although the source has more records, cannot reach a cluster, or has a connector that does not run. `millrace doctor` names the subject and the remedy.
          runbook_url: https://github.com/millrace-io/millrace/blob/main/docs/runbooks/copy-stalled.md
      - alert: MillraceMirrorTopicsHidden
        expr: max by (job, namespace) (millrace_findings{code="mirror.topics_hidden",muted="false",severity!="note"}) > 0
        labels: {severity: critical, code: mirror.topics_hidden}
        annotations:
          summary: mirror.topics_hidden in {{ $labels.job }}
          description: >-
            A replication flow is no longer authorized for topics that it used to replicate, so it has stopped replicating them. `millrace doctor` names the subject and the remedy.
          runbook_url: https://github.com/millrace-io/millrace/blob/main/docs/runbooks/copy-stalled.md
      - alert: MillraceNodeClientRefused
        expr: max by (job, namespace, instance) (millrace_findings{code="node.client_refused",muted="false",severity!="note"}) > 0
        for: 5m
        labels: {severity: warning, code: node.client_refused}
        annotations:
          summary: node.client_refused on {{ $labels.instance }}
          description: >-
            A broker has refused a request version of a client, or could not convert records to the client's old message format. Some clients report no error then, although they store or read nothing. `millrace doctor` names the subject and the remedy.
      - alert: MillraceNodeClockSkew
        expr: max by (job, namespace, instance) (millrace_findings{code="node.clock_skew",muted="false",severity!="note"}) > 0
        for: 5m
        labels: {severity: warning, code: node.clock_skew}
        annotations:
          summary: node.clock_skew on {{ $labels.instance }}
          description: >-
            The clock of a node differs from those of most others by over 10 s. The node applies retention too early or too late, and may reject records with INVALID_TIMESTAMP. `millrace doctor` names the subject and the remedy.
      - alert: MillraceNodeConnectionLimit
        expr: max by (job, namespace, instance) (millrace_findings{code="node.connection_limit",muted="false",severity!="note"}) > 0
        labels: {severity: critical, code: node.connection_limit}
        annotations:
          summary: node.connection_limit on {{ $labels.instance }}
          description: >-
            A listener has as many connections as max.connections or the file descriptor limit allows, so new clients wait. `millrace doctor` names the subject and the remedy.
          runbook_url: https://github.com/millrace-io/millrace/blob/main/docs/runbooks/slow-cluster.md
      - alert: MillraceBrokerFenced
        expr: max by (job, namespace) (kafka_controller_kafkacontroller_fencedbrokercount) > 0 unless on (job, namespace) (millrace_findings{code="node.down",muted="true"} > 0 unless on (job, namespace) millrace_findings{code="node.down",muted="false",severity!="note"} > 0) or on (job, namespace) max by (job, namespace) (millrace_findings{code="node.down",muted="false",severity!="note"}) > 0
        for: 10m
        labels: {severity: warning, code: node.down}
        annotations:
          summary: node.down in {{ $labels.job }}
          description: >-
            A broker is fenced, or the leader of the metadata quorum has lost contact with a controller. For 5 minutes after a clean shutdown this is a note. `millrace doctor` names the subject and the remedy.
          runbook_url: https://github.com/millrace-io/millrace/blob/main/docs/runbooks/broker-down.md
      - alert: MillraceNodeErrorLogged
        expr: max by (job, namespace, instance) (millrace_findings{code="node.error_logged",muted="false",severity!="note"}) > 0
        for: 5m
        labels: {severity: warning, code: node.error_logged}
        annotations:
          summary: node.error_logged on {{ $labels.instance }}
          description: >-
            Within the last hour, a node has logged an error that has no finding code of its own. `millrace doctor` names the subject and the remedy.
      - alert: MillraceNodeFlapping
        expr: max by (job, namespace, instance) (millrace_findings{code="node.flapping",muted="false",severity!="note"}) > 0
        for: 5m
        labels: {severity: warning, code: node.flapping}
        annotations:
          summary: node.flapping on {{ $labels.instance }}
          description: >-
            A running broker was fenced at least 3 times in 5 minutes. Each time, writes to its partitions pause. `millrace doctor` names the subject and the remedy.
          runbook_url: https://github.com/millrace-io/millrace/blob/main/docs/runbooks/slow-cluster.md
      - alert: MillraceMemoryUsedUp
        expr: max by (job, namespace, instance) (millrace_findings{code="node.memory_used_up",muted="false",severity!="note"}) > 0
        labels: {severity: warning, code: node.memory_used_up}
        annotations:
          summary: node.memory_used_up on {{ $labels.instance }}
          description: >-
            A node uses more than 90 % of its memory budget, so clients wait for memory. `millrace doctor` names the subject and the remedy.
      - alert: MillraceNodeMetadataStalled
        expr: max by (job, namespace, instance) (millrace_findings{code="node.metadata_stalled",muted="false",severity!="note"}) > 0
        labels: {severity: critical, code: node.metadata_stalled}
        annotations:
          summary: node.metadata_stalled on {{ $labels.instance }}
          description: >-
            A node is not applying the cluster's metadata, so it misses new topics, leaders and settings. `millrace doctor` names the subject and the remedy.
          runbook_url: https://github.com/millrace-io/millrace/blob/main/docs/runbooks/node-does-not-start.md
      - alert: MillraceNodeOperationFailing
        expr: max by (job, namespace, instance) (millrace_findings{code="node.operation_failing",muted="false",severity!="note"}) > 0
        for: 5m
        labels: {severity: warning, code: node.operation_failing}
        annotations:
          summary: node.operation_failing on {{ $labels.instance }}
          description: >-
            An operation that is retried has failed at least three times, over at least a minute. `millrace doctor` names the subject and the remedy.
      - alert: MillraceNodePeerUnreachable
        expr: max by (job, namespace, instance) (millrace_findings{code="node.peer_unreachable",muted="false",severity!="note"}) > 0
        for: 5m
        labels: {severity: warning, code: node.peer_unreachable}
        annotations:
          summary: node.peer_unreachable on {{ $labels.instance }}
          description: >-
            A node cannot connect to another node that is running, or cannot authenticate with it. `millrace doctor` names the subject and the remedy.
      - alert: MillraceNodeResigned
        expr: max by (job, namespace, instance) (millrace_findings{code="node.resigned",muted="false",severity!="note"}) > 0
        for: 5m
        labels: {severity: warning, code: node.resigned}
        annotations:
          summary: node.resigned on {{ $labels.instance }}
          description: >-
            A broker has resigned as a leader because its followers could not reach it. Until they do, it is elected only as a last resort. `millrace doctor` names the subject and the remedy.
      - alert: MillraceNodeSettingOverridden
        expr: max by (job, namespace, instance) (millrace_findings{code="node.setting_overridden",muted="false",severity!="note"}) > 0
        for: 5m
        labels: {severity: warning, code: node.setting_overridden}
        annotations:
          summary: node.setting_overridden on {{ $labels.instance }}
          description: >-
            A dynamic config overrides a different value in a node's properties file. It is a note, unless the cluster's min.insync.replicas is lower than that of the file. `millrace doctor` names the subject and the remedy.
      - alert: MillraceNodeSlow
        expr: max by (job, namespace, instance) (millrace_findings{code="node.slow",muted="false",severity!="note"}) > 0
        for: 5m
        labels: {severity: warning, code: node.slow}
        annotations:
          summary: node.slow on {{ $labels.instance }}
          description: >-
            A follower confirms records much later than the other replicas, and its distance does not explain that. Writes with acks=all wait for it. `millrace doctor` names the subject and the remedy.
          runbook_url: https://github.com/millrace-io/millrace/blob/main/docs/runbooks/slow-cluster.md
      - alert: MillraceNodeStartStalled
        expr: max by (job, namespace, instance) (millrace_findings{code="node.start_stalled",muted="false",severity!="note"}) > 0
        labels: {severity: critical, code: node.start_stalled}
        annotations:
          summary: node.start_stalled on {{ $labels.instance }}
          description: >-
            A node's startup is stalled, so it serves no clients. `millrace doctor` names the subject and the remedy.
          runbook_url: https://github.com/millrace-io/millrace/blob/main/docs/runbooks/node-does-not-start.md
      - alert: MillraceNodeTlsUnusable
        expr: max by (job, namespace, instance) (millrace_findings{code="node.tls_unusable",muted="false",severity!="note"}) > 0
        for: 5m
        labels: {severity: warning, code: node.tls_unusable}
        annotations:
          summary: node.tls_unusable on {{ $labels.instance }}
          description: >-
            New TLS files or settings cannot be used. The node keeps using the previous ones, but would fail to restart. `millrace doctor` names the subject and the remedy.
      - alert: MillraceNodeWarningLogged
        expr: max by (job, namespace, instance) (millrace_findings{code="node.warning_logged",muted="false",severity!="note"}) > 0
        for: 5m
        labels: {severity: warning, code: node.warning_logged}
        annotations:
          summary: node.warning_logged on {{ $labels.instance }}
          description: >-
            Within the last hour, a node has logged an event that an operator should review, such as a possible loss of records. It is a note if a documented procedure also causes the event. `millrace doctor` names the subject and the remedy.
      - alert: MillraceUnderMinISR
        expr: kafka_server_replicamanager_underminisrpartitioncount > 0 unless on (job, namespace) (millrace_findings{code="partition.below_min_isr",muted="true"} > 0 unless on (job, namespace) millrace_findings{code="partition.below_min_isr",muted="false",severity!="note"} > 0) or on (job, namespace) max by (job, namespace) (millrace_findings{code="partition.below_min_isr",muted="false",severity!="note"}) > 0
        for: 2m
        labels: {severity: critical, code: partition.below_min_isr}
        annotations:
          summary: partition.below_min_isr in {{ $labels.job }}
          description: >-
            A partition has fewer in-sync replicas than min.insync.replicas, so writes with acks=all are rejected. `millrace doctor` names the subject and the remedy.
          runbook_url: https://github.com/millrace-io/millrace/blob/main/docs/runbooks/broker-down.md
      - alert: MillraceCompactionLate
        expr: max by (job, namespace) (millrace_findings{code="partition.compaction_late",muted="false",severity!="note"}) > 0
        labels: {severity: warning, code: partition.compaction_late}
        annotations:
          summary: partition.compaction_late in {{ $labels.job }}
          description: >-
            Records stay uncompacted for over an hour beyond max.compaction.lag.ms. `millrace doctor` names the subject and the remedy.
      - alert: MillraceCompactionFails
        expr: max by (job, namespace) (millrace_findings{code="partition.compaction_stalled",muted="false",severity!="note"}) > 0
        for: 10m
        labels: {severity: warning, code: partition.compaction_stalled}
        annotations:
          summary: partition.compaction_stalled in {{ $labels.job }}
          description: >-
            The compaction of a log is failing or stalled, so the log grows. A failed compaction is retried every ten minutes. `millrace doctor` names the subject and the remedy.
      - alert: MillracePartitionsOffline
        expr: max by (job, namespace) (kafka_controller_kafkacontroller_offlinepartitionscount) > 0 unless on (job, namespace) (millrace_findings{code="partition.no_leader",muted="true"} > 0 unless on (job, namespace) millrace_findings{code="partition.no_leader",muted="false",severity!="note"} > 0) or on (job, namespace) max by (job, namespace) (millrace_findings{code="partition.no_leader",muted="false",severity!="note"}) > 0
        for: 1m
        labels: {severity: critical, code: partition.no_leader}
        annotations:
          summary: partition.no_leader in {{ $labels.job }}
          description: >-
            A partition has no leader, so clients can neither write to it nor read from it. `millrace doctor` names the subject and the remedy.
          runbook_url: https://github.com/millrace-io/millrace/blob/main/docs/runbooks/partition-offline.md
      - alert: MillracePartitionStalled
        expr: max by (job, namespace) (millrace_findings{code="partition.stalled",muted="false",severity!="note"}) > 0
        labels: {severity: critical, code: partition.stalled}
        annotations:
          summary: partition.stalled in {{ $labels.job }}
          description: >-
            The leader of a partition is stalled, and requests wait for it. `millrace doctor` names the subject and the remedy.
          runbook_url: https://github.com/millrace-io/millrace/blob/main/docs/runbooks/disk-failure.md
      - alert: MillraceTransactionHangs
        expr: max by (job, namespace) (millrace_findings{code="partition.transaction_hangs",muted="false",severity!="note"}) > 0
        for: 5m
        labels: {severity: critical, code: partition.transaction_hangs}
        annotations:
          summary: partition.transaction_hangs in {{ $labels.job }}
          description: >-
            A transaction has been open for longer than the maximum transaction timeout. Consumers with read_committed cannot read past it. `millrace doctor` names the subject and the remedy.
          runbook_url: https://github.com/millrace-io/millrace/blob/main/docs/runbooks/hanging-transaction.md
      - alert: MillraceUncleanElection
        expr: max by (job, namespace) (millrace_findings{code="partition.unclean_election",muted="false",severity!="note"}) > 0
        labels: {severity: critical, code: partition.unclean_election}
        annotations:
          summary: partition.unclean_election in {{ $labels.job }}
          description: >-
            An out-of-sync replica became the leader within the last hour. Acknowledged records may be lost. `millrace doctor` names the subject and the remedy.
          runbook_url: https://github.com/millrace-io/millrace/blob/main/docs/runbooks/partition-offline.md
      - alert: MillraceUnderReplicated
        expr: sum by (job, namespace) (kafka_server_replicamanager_underreplicatedpartitions) > 0 unless on (job, namespace) (millrace_findings{code=~"partition.under_replicated|node.down|partition.below_min_isr",muted="true"} > 0 unless on (job, namespace) millrace_findings{code=~"partition.under_replicated|node.down|partition.below_min_isr",muted="false",severity!="note"} > 0) or on (job, namespace) max by (job, namespace) (millrace_findings{code="partition.under_replicated",muted="false",severity!="note"}) > 0
        for: 15m
        labels: {severity: warning, code: partition.under_replicated}
        annotations:
          summary: partition.under_replicated in {{ $labels.job }}
          description: >-
            A replica on a running broker is not in the ISR. For 5 minutes after a clean shutdown of that broker this is a note. `millrace doctor` names the subject and the remedy.
          runbook_url: https://github.com/millrace-io/millrace/blob/main/docs/runbooks/broker-down.md
      - alert: MillraceNoController
        expr: sum by (job, namespace) (kafka_controller_kafkacontroller_activecontrollercount) == 0 unless on (job, namespace) (millrace_findings{code="quorum.no_leader",muted="true"} > 0 unless on (job, namespace) millrace_findings{code="quorum.no_leader",muted="false",severity!="note"} > 0) or on (job, namespace) max by (job, namespace) (millrace_findings{code="quorum.no_leader",muted="false",severity!="note"}) > 0
        for: 2m
        labels: {severity: critical, code: quorum.no_leader}
        annotations:
          summary: quorum.no_leader in {{ $labels.job }}
          description: >-
            A node knows of no leader of the metadata quorum. Without an active controller, partition leaders cannot be elected and topics cannot be changed. `millrace doctor` names the subject and the remedy.
          runbook_url: https://github.com/millrace-io/millrace/blob/main/docs/runbooks/quorum-lost.md
      - alert: MillraceQuorumNoMargin
        expr: max by (job, namespace) (millrace_findings{code="quorum.no_margin",muted="false",severity!="note"}) > 0
        for: 5m
        labels: {severity: warning, code: quorum.no_margin}
        annotations:
          summary: quorum.no_margin in {{ $labels.job }}
          description: >-
            A voter is down, and the quorum would not survive the loss of another one. Removing the unavailable voter from the voter set would let the quorum survive one more failure. `millrace doctor` names the subject and the remedy.
          runbook_url: https://github.com/millrace-io/millrace/blob/main/docs/runbooks/broker-down.md
      - alert: MillraceQuorumVoterLost
        expr: max by (job, namespace) (millrace_findings{code="quorum.voter_lost",muted="false",severity!="note"}) > 0
        labels: {severity: critical, code: quorum.voter_lost}
        annotations:
          summary: quorum.voter_lost in {{ $labels.job }}
          description: >-
            A controller runs on a new disk, but the voter set still has the directory id of its previous disk. The quorum counts that voter as lost. `millrace doctor` names the subject and the remedy.
          runbook_url: https://github.com/millrace-io/millrace/blob/main/docs/runbooks/quorum-lost.md
      - alert: MillraceRegistryStalled
        expr: max by (job, namespace) (millrace_findings{code="registry.stalled",muted="false",severity!="note"}) > 0
        labels: {severity: critical, code: registry.stalled}
        annotations:
          summary: registry.stalled in {{ $labels.job }}
          description: >-
            A schema registry cannot read its topic to the end, has no leader, or has its schemas only in memory. `millrace doctor` names the subject and the remedy.
          runbook_url: https://github.com/millrace-io/millrace/blob/main/docs/runbooks/service-down.md
      - alert: MillraceRegistryUnreadableSchema
        expr: max by (job, namespace) (millrace_findings{code="registry.unreadable_schema",muted="false",severity!="note"}) > 0
        for: 5m
        labels: {severity: warning, code: registry.unreadable_schema}
        annotations:
          summary: registry.unreadable_schema in {{ $labels.job }}
          description: >-
            A schema registry has a stored schema that it cannot parse, usually one from another registry. The schema cannot be registered again or compared with a new version, and Millrace's commands and converters cannot decode its records. `millrace doctor` names the subject and the remedy.
      - alert: MillraceReplicasOffline
        expr: max by (job, namespace, instance) (millrace_findings{code="replica.damaged",muted="false",severity!="note"}) > 0
        for: 5m
        labels: {severity: critical, code: replica.damaged}
        annotations:
          summary: replica.damaged on {{ $labels.instance }}
          description: >-
            A replica has lost records, or its log cannot be opened. `millrace doctor` names the subject and the remedy.
          runbook_url: https://github.com/millrace-io/millrace/blob/main/docs/runbooks/disk-failure.md
      - alert: MillraceReplicaDiffers
        expr: max by (job, namespace, instance) (millrace_findings{code="replica.differs",muted="false",severity!="note"}) > 0
        labels: {severity: critical, code: replica.differs}
        annotations:
          summary: replica.differs on {{ $labels.instance }}
          description: >-
            Replica verification has found an in-sync replica whose records differ from those of the others. Consumers get these records if it becomes the leader. The finding persists across restarts, until a complete verification no longer reports the replica. `millrace doctor` names the subject and the remedy.
          runbook_url: https://github.com/millrace-io/millrace/blob/main/docs/runbooks/disk-failure.md
      - alert: MillraceReplicaRecordsCut
        expr: max by (job, namespace, instance) (millrace_findings{code="replica.records_cut",muted="false",severity!="note"}) > 0
        for: 5m
        labels: {severity: warning, code: replica.records_cut}
        annotations:
          summary: replica.records_cut on {{ $labels.instance }}
          description: >-
            Within the last hour, a follower has truncated committed records to match its leader. They are kept in a separate directory for a day. `millrace doctor` names the subject and the remedy.
      - alert: MillraceReplicaStalled
        expr: max by (job, namespace, instance) (millrace_findings{code="replica.stalled",muted="false",severity!="note"}) > 0
        for: 5m
        labels: {severity: warning, code: replica.stalled}
        annotations:
          summary: replica.stalled on {{ $labels.instance }}
          description: >-
            A follower, or a move to another log directory, has records to replicate but is making no progress. `millrace doctor` names the subject and the remedy.
      - alert: MillraceServiceRequestsTimeOut
        expr: max by (job, namespace) (millrace_findings{code="service.requests_time_out",muted="false",severity!="note"}) > 0
        for: 5m
        labels: {severity: warning, code: service.requests_time_out}
        annotations:
          summary: service.requests_time_out in {{ $labels.job }}
          description: >-
            The requests of a service to a broker keep timing out, so its work is delayed or stalled. `millrace doctor` names the subject and the remedy.
      - alert: MillraceServiceSilent
        expr: max by (job, namespace) (millrace_findings{code="service.silent",muted="false",severity!="note"}) > 0
        labels: {severity: critical, code: service.silent}
        annotations:
          summary: service.silent in {{ $labels.job }}
          description: >-
            A service that has reported to the cluster has sent nothing for 45 s. For 5 minutes after a clean shutdown this is a note. `millrace doctor` names the subject and the remedy.
          runbook_url: https://github.com/millrace-io/millrace/blob/main/docs/runbooks/service-down.md
      - alert: MillraceServiceStartStalled
        expr: max by (job, namespace) (millrace_findings{code="service.start_stalled",muted="false",severity!="note"}) > 0
        labels: {severity: critical, code: service.start_stalled}
        annotations:
          summary: service.start_stalled in {{ $labels.job }}
          description: >-
            The startup of a Connect worker or a schema registry is stalled, so it runs no connectors and serves no requests. `millrace doctor` names the subject and the remedy.
          runbook_url: https://github.com/millrace-io/millrace/blob/main/docs/runbooks/service-down.md
      - alert: MillraceTierHole
        expr: max by (job, namespace) (millrace_findings{code="tier.hole",muted="false",severity!="note"}) > 0
        labels: {severity: critical, code: tier.hole}
        annotations:
          summary: tier.hole in {{ $labels.job }}
          description: >-
            Records that the cluster has not deleted are missing from object storage, and consumers get an error for them. `millrace doctor` names the subject and the remedy.
          runbook_url: https://github.com/millrace-io/millrace/blob/main/docs/runbooks/copy-stalled.md
      - alert: MillraceTierLocationsDiffer
        expr: max by (job, namespace) (millrace_findings{code="tier.locations_differ",muted="false",severity!="note"}) > 0
        for: 5m
        labels: {severity: warning, code: tier.locations_differ}
        annotations:
          summary: tier.locations_differ in {{ $labels.job }}
          description: >-
            Brokers use different buckets, prefixes or directories. After a leader change, consumers can miss tiered records. `millrace doctor` names the subject and the remedy.
      - alert: MillraceTierNotConfigured
        expr: max by (job, namespace) (millrace_findings{code="tier.not_configured",muted="false",severity!="note"}) > 0
        labels: {severity: critical, code: tier.not_configured}
        annotations:
          summary: tier.not_configured in {{ $labels.job }}
          description: >-
            A broker without object storage leads a tiered topic, so clients cannot read its older records. `millrace doctor` names the subject and the remedy.
          runbook_url: https://github.com/millrace-io/millrace/blob/main/docs/runbooks/copy-stalled.md
      - alert: MillraceTierStartMissing
        expr: max by (job, namespace) (millrace_findings{code="tier.start_missing",muted="false",severity!="note"}) > 0
        for: 5m
        labels: {severity: warning, code: tier.start_missing}
        annotations:
          summary: tier.start_missing in {{ $labels.job }}
          description: >-
            Within the last hour, a leader has found no .start object (the log start offset) for a partition in object storage, so objects were deleted or are elsewhere. It is only a note if the leader's log shows no earlier tiered records, as after an upgrade or when a topic is tiered again. `millrace doctor` names the subject and the remedy.
      - alert: MillraceTierUploadStalled
        expr: max by (job, namespace) (millrace_findings{code="tier.upload_stalled",muted="false",severity!="note"}) > 0
        for: 5m
        labels: {severity: warning, code: tier.upload_stalled}
        annotations:
          summary: tier.upload_stalled in {{ $labels.job }}
          description: >-
            A partition's uploads or other object storage operations are failing or stalled, so its local log grows. `millrace doctor` names the subject and the remedy.
          runbook_url: https://github.com/millrace-io/millrace/blob/main/docs/runbooks/copy-stalled.md
      - alert: MillraceTopicContractUnavailable
        expr: max by (job, namespace) (millrace_findings{code="topic.contract_unavailable",muted="false",severity!="note"}) > 0
        for: 5m
        labels: {severity: warning, code: topic.contract_unavailable}
        annotations:
          summary: topic.contract_unavailable in {{ $labels.job }}
          description: >-
            A broker cannot load or use schemas of a topic's contract. The schemas that it knows keep working. Records with other schemas are not accepted, or with contract.mode=report are stored unchecked. `millrace doctor` names the subject and the remedy.
      - alert: MillraceTopicInvalidRecords
        expr: max by (job, namespace) (millrace_findings{code="topic.invalid_records",muted="false",severity!="note"}) > 0
        for: 5m
        labels: {severity: warning, code: topic.invalid_records}
        annotations:
          summary: topic.invalid_records in {{ $labels.job }}
          description: >-
            In the last ten minutes, a user has sent records that violate a topic's contract or schema validation. With contract.mode=report they are stored, and otherwise their batches are refused. The counts are those since the broker started. `millrace doctor` names the subject and the remedy.
