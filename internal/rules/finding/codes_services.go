package finding

import "time"

// The findings of any service.
var (
	// Verdict: harmless.
	ServiceStartStalled = define(Kind{
		Code:     "service.start_stalled",
		Severity: Error,
		Delay:    time.Minute,
		Meaning:  "The startup of a Connect worker or a schema registry is stalled, so it runs no connectors and serves no requests.",
		Remedy: "Bring back what the service waits for; `millrace cluster status` shows missing brokers and leaders. The service's log has the " +
			"cause. If its startup has failed, start it again.",
	})
	// Verdict: harmless.
	ServiceRequestsTimeOut = define(Kind{
		Code:     "service.requests_time_out",
		Severity: Warning,
		Meaning:  "The requests of a service to a broker keep timing out, so its work is delayed or stalled.",
		Remedy: "Check the broker and the network between them. On a slow network, raise or remove the service's request.timeout.ms. " +
			"The finding clears about a minute after the last timeout.",
	})
)

// The findings of a backup.
var (
	// Verdict: harmless.
	BackupStalled = define(Kind{
		Code:     "backup.stalled",
		Severity: Error,
		Delay:    2 * time.Minute,
		Meaning:  "A restore point of the kind exact or loose is overdue, and the backup is copying nothing or has been lagging for ten minutes.",
		Remedy: "Bring back the store or the leaders that the backup waits for. If it is behind, raise its --rate. " +
			"`millrace backup status {backup}` shows what can be restored.",
		Alert: Alert{Name: "MillraceBackupOld", Pending: 5 * time.Minute, Metric: unwatchedBackup},
	})
	// Verdict: elsewhere: The source or the target has lost or deleted records before they were copied.
	BackupUnrestorable = define(Kind{
		Code:     "backup.unrestorable",
		Severity: Error,
		Meaning:  "The newest restore points of a backup cannot be restored or trusted, because an object that they need is lost or damaged.",
		Remedy: "The running backup copies the affected partitions again automatically. If the store or the leaders of those " +
			"partitions are down, bring them back. Do not start a second backup. " +
			"`millrace backup status {backup}` shows when a restore point is complete again.",
	})
	// Verdict: elsewhere: The source or the target has lost or deleted records before they were copied.
	BackupDamaged = define(Kind{
		Code:     "backup.damaged",
		Severity: Warning,
		Meaning:  "The backup storage has lost, changed or archived an object of a backup. The backup repairs that for new restore points only.",
		Remedy: "Check the store and its lifecycle rules. `millrace backup verify {backup}` names the earlier restore points that are affected. " +
			"The finding clears an hour after the last repair.",
	})
	// Verdict: elsewhere: The source or the target has lost or deleted records before they were copied.
	BackupMissedRecords = define(Kind{
		Code:     "backup.missed_records",
		Severity: Warning,
		Meaning:  "The cluster has deleted records before the backup copied them.",
		Remedy:   "Raise the retention of the topics, or the backup's --rate. The finding clears an hour after the last loss.",
		Alert: Alert{
			Name: "MillraceBackupMissedRecords",
			Metric: "max by (job, namespace, instance) (millrace_backup_missed_offsets_total) > max by (job, namespace, " +
				"instance) (max_over_time(millrace_backup_missed_offsets_total[1w] offset 15m))",
		},
	})
	// Verdict: harmless.
	BackupNotExact = define(Kind{
		Code:     "backup.not_exact",
		Severity: Warning,
		Delay:    15 * time.Minute,
		Meaning: "The recent restore points are loose: they may contain incomplete transactions. A restore either uses an older restore point, " +
			"or applications process those transactions again.",
		Remedy: "Fix the reported cause. `millrace backup status {backup}` shows the newest exact restore point.",
		Alert: Alert{
			Name: "MillraceBackupNotExact", Pending: 10 * time.Minute,
			Metric: `millrace_backup_last_point_timestamp_seconds{kind="loose"} - ignoring (kind) ` +
				`millrace_backup_last_point_timestamp_seconds{kind="exact"} > 300`,
		},
	})
	// Verdict: harmless.
	BackupIncomplete = define(Kind{
		Code:     "backup.incomplete",
		Severity: Warning,
		Delay:    5 * time.Minute,
		Meaning:  "The restore points are missing something, such as a topic or the SCRAM credentials of users.",
		Remedy:   "Fix the reported cause. `millrace backup status {backup}` lists all warnings.",
		Alert: Alert{
			Name: "MillraceBackupWarns", Pending: 15 * time.Minute,
			Metric: "millrace_backup_warnings > 0",
		},
	})
)

// The findings of a mirror.
var (
	// Verdict: harmless.
	MirrorStalled = define(Kind{
		Code:     "mirror.stalled",
		Severity: Error,
		Delay:    90 * time.Second, // a flow stores its positions once a minute
		Meaning:  "A replication flow copies nothing although the source has more records, cannot reach a cluster, or has a connector that does not run.",
		Remedy:   "Bring back what the flow waits for; the mirror's log has the cause. `millrace mirror status FILE` shows how far behind it is.",
	})
	// Verdict: elsewhere: The source or the target has lost or deleted records before they were copied.
	MirrorLostRecords = define(Kind{
		Code:     "mirror.lost_records",
		Severity: Warning,
		Meaning:  "The source has deleted records before a flow copied them, or the target has lost their copies.",
		Remedy: "`millrace mirror status FILE` lists the offsets. If the source has deleted the records, raise the retention of its topics. " +
			"The finding clears an hour after the mirror has found the last loss.",
	})
	// Verdict: harmless.
	MirrorRegionsDiffer = define(Kind{
		Code:     "mirror.regions_differ",
		Severity: Warning,
		Delay:    DefaultDelay,
		Meaning:  "The target of a flow is not ready for a failover: schemas, topic configurations, ACLs or retained records differ from the source.",
		Remedy:   "`millrace mirror status FILE` lists the differences. Correct each in the region that is wrong.",
	})
	// Verdict: stops: The copy is withheld or paused, and the status says so.
	MirrorTopicsHidden = define(Kind{
		Code:     "mirror.topics_hidden",
		Severity: Error,
		Delay:    DefaultDelay,
		Meaning:  "A replication flow is no longer authorized for topics that it used to replicate, so it has stopped replicating them.",
		Remedy:   "Grant the permissions again in the source, or add the names to topics.exclude.",
	})
)

// The findings of Connect.
var (
	// Verdict: harmless.
	ConnectorFailed = define(Kind{
		Code:     "connector.failed",
		Severity: Error,
		Delay:    10 * time.Second, // the worker restarts a failed task at once
		Meaning:  "A connector or one of its tasks has failed, and restarts have not helped.",
		Remedy:   "`millrace connect explain {connector}` shows the error. Remove its cause, and run `millrace connect restart {connector}`.",
	})
	// Verdict: harmless.
	ConnectorStalled = define(Kind{
		Code:     "connector.stalled",
		Severity: Error,
		Delay:    time.Minute,
		Meaning:  "A task is retrying, is unassigned, or is stalled while it has records or changes to process.",
		Remedy:   "Bring back what the task waits for. `millrace connect explain {connector}` shows the cause.",
	})
	// Verdict: elsewhere: The source or the target has lost or deleted records before they were copied.
	ConnectorMissedRecords = define(Kind{
		Code:     "connector.missed_records",
		Severity: Warning,
		Meaning:  "The cluster has deleted records before a sink read them.",
		Remedy:   "Raise the retention of the topics, or give the sink more tasks. The finding clears an hour after the last loss.",
	})
	// Verdict: harmless.
	ConnectorNeedsAttention = define(Kind{
		Code:     "connector.needs_attention",
		Severity: Warning,
		Delay:    time.Minute,
		Meaning:  "A connector reports a problem in the external system, such as a table whose changes are not captured.",
		Remedy:   "Do what `millrace connect explain {connector}` says.",
	})
	// Verdict: harmless.
	ConnectorViewStale = define(Kind{
		Code:     "connector.view_stale",
		Severity: Error,
		Meaning:  "A materialized view has missed three refreshes, so its topic has an older result.",
		Remedy:   "`millrace view status {connector}` shows why the last refresh wrote nothing, and the remedy.",
	})
	// Verdict: harmless.
	CaptureLogAtRisk = define(Kind{
		Code:     "capture.log_at_risk",
		Severity: Error,
		Delay:    DefaultDelay,
		Meaning:  "A CDC connector lags by half of the binlog retention period of MySQL or MariaDB, or the binlog that it needs has been purged.",
		Remedy: "Get the connector running, or raise binlog_expire_logs_seconds. `millrace connect explain {connector}` shows its state, and how " +
			"to recover after a loss.",
	})
	// Verdict: harmless.
	CaptureSlotGrows = define(Kind{
		Code:     "capture.slot_grows",
		Severity: Warning,
		Delay:    10 * time.Minute,
		Meaning:  "A replication slot retains more than 5 GB of WAL, so the database's disk is filling up.",
		Remedy:   "Get the connector running, and end long-running transactions. `millrace connect explain {connector}` shows its state.",
		Alert: Alert{
			Name: "MillraceCaptureSlotGrows", Pending: 10 * time.Minute,
			Metric: "kafka_connect_capture_slot_retained_bytes > 5e9",
		},
	})
	// Verdict: harmless.
	CaptureSlotAtRisk = define(Kind{
		Code:     "capture.slot_at_risk",
		Severity: Error,
		Delay:    DefaultDelay,
		Meaning: "A replication slot has used half or all of max_slot_wal_keep_size, or has been idle for half or all of " +
			"idle_replication_slot_timeout. At either limit PostgreSQL invalidates the slot, and changes are lost.",
		Remedy: "Get the connector running, or raise that setting. `millrace connect explain {connector}` shows its state, and how to " +
			"recover after a loss.",
		Alert: Alert{
			Name: "MillraceCaptureSlotNearlyLost", Pending: 2 * time.Minute,
			Metric: "kafka_connect_capture_slot_headroom_bytes < kafka_connect_capture_slot_retained_bytes",
		},
	})
)

// The findings of a schema registry.
var (
	// Verdict: harmless.
	RegistryStalled = define(Kind{
		Code:     "registry.stalled",
		Severity: Error,
		Delay:    DefaultDelay,
		Meaning:  "A schema registry cannot read its topic to the end, has no leader, or has its schemas only in memory.",
		Remedy: "Keep the registry running, and bring back what it waits for. If its topic was deleted, run " +
			"`millrace topic create {registry} --partitions 1 --config cleanup.policy=compact`; the registry writes its schemas back.",
	})
	// Verdict: elsewhere: Another client has written, deleted or recreated what the registry stores.
	RegistryUnreadableSchema = define(Kind{
		Code:     "registry.unreadable_schema",
		Severity: Warning,
		Meaning: "A schema registry has a stored schema that it cannot parse, usually one from another registry. The schema cannot be " +
			"registered again or compared with a new version, and Millrace's commands and converters cannot decode its records.",
		Remedy: "During a migration, keep the subject's clients on the old registry until it has a corrected version. Otherwise " +
			"soft-delete the version with `millrace schema delete SUBJECT:VERSION`, which keeps its id, and register a corrected one. " +
			"A skipped version, such as one whose id belongs to another schema, cannot be deleted. Register a later version of its " +
			"subject, which makes the finding a note.",
	})
)

const (
	lastPoint = `millrace_backup_last_point_timestamp_seconds{kind="loose"}`
	// unwatchedBackup matches an old restore point, but not for the backups whose process has written a usable point: their watchdog knows
	// --every, and evaluates them. A process that is gone has no finding, nor has one that restarts within the delay. A mute is in the
	// cluster's job, so no label ties it to the backup.
	unwatchedBackup = "time() - max by (job, namespace, instance) (max_over_time(" + lastPoint + "[1w])) > 300 unless on (job, instance) " +
		`(millrace_backup_points_total{kind!="partial"} > 0 or (` + lastPoint + ` and on () millrace_findings{code="backup.stalled",muted="true"} > 0))`
)
