package finding

import "time"

// What a node sees of itself.
var (
	// Verdict: harmless.
	NodeStartStalled = define(Kind{
		Code:     "node.start_stalled",
		Severity: Error,
		Delay:    DefaultDelay,
		Meaning:  "A node's startup is stalled, so it serves no clients.",
		Remedy: "Resolve what the node is waiting for: start the other controllers, terminate an earlier process with its id, or repair its " +
			"disk. For a node that rejects the cluster's metadata, see \"Two histories\" in docs/operate/cluster.md.",
	})
	// Verdict: harmless.
	NodeMetadataStalled = define(Kind{
		Code:     "node.metadata_stalled",
		Severity: Error,
		Delay:    DefaultDelay,
		Meaning:  "A node is not applying the cluster's metadata, so it misses new topics, leaders and settings.",
		Remedy: "Repair the disk of its metadata log, or its connection to the controllers. For a node that rejects the cluster's metadata, see " +
			"\"Two histories\" in docs/operate/cluster.md.",
	})
	// Verdict: harmless.
	NodeMemoryUsedUp = define(Kind{
		Code:     "node.memory_used_up",
		Severity: Warning,
		Delay:    5 * time.Minute,
		Meaning:  "A node uses more than 90 % of its memory budget, so clients wait for memory.",
		Remedy:   "Raise memory.budget.bytes, or stop the clients that send or fetch the largest requests.",
		Alert:    Alert{Name: "MillraceMemoryUsedUp"},
	})
	// Verdict: harmless.
	NodeTLSUnusable = define(Kind{
		Code:     "node.tls_unusable",
		Severity: Warning,
		Delay:    DefaultDelay,
		Meaning:  "New TLS files or settings cannot be used. The node keeps using the previous ones, but would fail to restart.",
		Remedy:   "Correct the files or the ssl.* settings; the node reads them again without a restart.",
	})
	// Verdict: harmless.
	NodeErrorLogged = define(Kind{
		Code:     "node.error_logged",
		Severity: Warning,
		Meaning:  "Within the last hour, a node has logged an error that has no finding code of its own.",
		Remedy:   "Read that line in the log of node {node}: it has the cause. The finding clears an hour after the last such line.",
	})
)

// Disks.
var (
	// Verdict: harmless.
	DiskFailed = define(Kind{
		Code:     "disk.failed",
		Severity: Error,
		Meaning:  "A log directory and its replicas are offline.",
		Remedy:   "Repair or replace the disk of {dir}, and restart node {node}.",
		Alert:    Alert{Name: "MillraceDiskFailed"},
	})
	// Verdict: harmless.
	DiskFull = define(Kind{
		Code:     "disk.full",
		Severity: Error,
		Meaning:  "A disk rejects writes, or less than 1 % of it is free. Reads and deletion continue.",
		Remedy:   "Enlarge the disk, shorten retention.ms, or run `millrace topic delete TOPIC`. Writing resumes by itself.",
		Alert:    Alert{Name: "MillraceDiskFull"},
	})
	// Verdict: harmless.
	DiskNearlyFull = define(Kind{
		Code:     "disk.nearly_full",
		Severity: Warning,
		Meaning:  "Less than 10 % of a disk is free.",
		Remedy:   "Enlarge the disk, add a broker, shorten retention.ms, or run `millrace topic delete TOPIC`.",
		Alert:    Alert{Name: "MillraceDiskNearlyFull", Pending: 5 * time.Minute},
	})
	// Verdict: harmless.
	DiskStalled = define(Kind{
		Code:     "disk.stalled",
		Severity: Error,
		Meaning:  "An fsync or a write has taken longer than log.sync.stall.timeout.ms. Nothing that waits for it is acknowledged.",
		Remedy:   "Repair the disk of {dir}. The node resumes when the disk answers.",
	})
	// Verdict: harmless.
	DiskSlow = define(Kind{
		Code:     "disk.slow",
		Severity: Warning,
		Delay:    10 * time.Minute,
		Meaning:  "More than 1 % of a disk's fsyncs take over half a second, and acknowledgements wait for them.",
		Remedy:   "Take other load off the disk of {dir}, or use a faster one.",
		Alert:    Alert{Name: "MillraceDiskSlow"},
	})
	// Verdict: elsewhere: A disk, an object store or a peer has lost or damaged data. The node refuses those reads, repairs, or keeps a copy.
	DiskDamageFound = define(Kind{
		Code:     "disk.damage_found",
		Severity: Error,
		Meaning:  "Within the last hour, a node has found corrupt or unreadable records. A replica may have been re-replicated since.",
		Remedy:   "Check the disk of {dir}, and replace it if this repeats. The finding clears an hour after the last corruption was found.",
		Alert:    Alert{Name: "MillraceRecordsDamaged"},
	})
	// Verdict: harmless.
	DiskWorkStalled = define(Kind{
		Code:     "disk.work_stalled",
		Severity: Warning,
		Delay:    2 * time.Minute,
		Meaning:  "Retention, the scrubber (the background check for corruption), or the creation and deletion of logs is stalled in a log directory.",
		Remedy:   "Repair the disk of {dir}. If the disk is healthy, restart node {node}.",
	})
)

// Partitions and their replicas.
var (
	// Verdict: harmless.
	PartitionStalled = define(Kind{
		Code:     "partition.stalled",
		Severity: Error,
		Delay:    DefaultDelay,
		Meaning:  "The leader of a partition is stalled, and requests wait for it.",
		Remedy:   "Repair the disk or the follower that it waits for. If these are healthy, restart the leader's node.",
	})
	// Verdict: harmless.
	PartitionCompactionStalled = define(Kind{
		Code:     "partition.compaction_stalled",
		Severity: Warning,
		Delay:    5 * time.Minute,
		Meaning:  "The compaction of a log is failing or stalled, so the log grows. A failed compaction is retried every ten minutes.",
		Remedy:   "Repair the disk of node {node}, or restore the file that the finding names.",
		Alert:    Alert{Name: "MillraceCompactionFails", Pending: 10 * time.Minute},
	})
	// Verdict: harmless.
	PartitionCompactionLate = define(Kind{
		Code:     "partition.compaction_late",
		Severity: Warning,
		Delay:    15 * time.Minute,
		Meaning:  "Records stay uncompacted for over an hour beyond max.compaction.lag.ms.",
		Remedy: "Raise the log cleaner's I/O limit or number of threads: `millrace config set broker {node} KEY=VALUE`, with " +
			"log.cleaner.io.max.bytes.per.second or log.cleaner.threads.",
		Alert: Alert{Name: "MillraceCompactionLate"},
	})
	// Verdict: harmless.
	PartitionTransactionHangs = define(Kind{
		Code:     "partition.transaction_hangs",
		Severity: Error,
		Meaning:  "A transaction has been open for longer than the maximum transaction timeout. Consumers with read_committed cannot read past it.",
		Remedy: "If `millrace txn list --hanging` shows it, no coordinator will end it: " +
			"run `millrace txn abort {topic}/{partition} {offset}`.",
		Alert: Alert{Name: "MillraceTransactionHangs", Pending: 5 * time.Minute},
	})
	// Verdict: harmless.
	ReplicaStalled = define(Kind{
		Code:     "replica.stalled",
		Severity: Warning,
		Delay:    time.Minute,
		Meaning:  "A follower, or a move to another log directory, has records to replicate but is making no progress.",
		Remedy: "Repair the disk of node {node} or its connection to the leader, or raise the replication throttle. If these are healthy, " +
			"restart that node.",
	})
	// Verdict: elsewhere: A disk, an object store or a peer has lost or damaged data. The node refuses those reads, repairs, or keeps a copy.
	ReplicaDamaged = define(Kind{
		Code:     "replica.damaged",
		Severity: Error,
		Meaning:  "A replica has lost records, or its log cannot be opened.",
		Remedy: "Wait while the node re-replicates it. If only out-of-sync replicas have the records, run an unclean leader election. If none " +
			"has them, stop node {node}, restore the log's directory from a copy if you have one, and accept the loss of the rest with " +
			"`millrace log accept-loss DIR`. If the whole topic is expendable and not internal, run `millrace topic delete {topic}`.",
		Alert: Alert{Name: "MillraceReplicasOffline", Pending: 5 * time.Minute},
	})
	// Verdict: elsewhere: A disk, an object store or a peer has lost or damaged data. The node refuses those reads, repairs, or keeps a copy.
	ReplicaRecordsCut = define(Kind{
		Code:     "replica.records_cut",
		Severity: Warning,
		Meaning:  "Within the last hour, a follower has truncated committed records to match its leader. They are kept in a separate directory for a day.",
		Remedy:   "If the leader lacks these records and you need them, copy the directory that the finding names within a day.",
	})
	// Verdict: harmless.
	CoordinatorStalled = define(Kind{
		Code:     "coordinator.stalled",
		Severity: Error,
		Delay:    DefaultDelay,
		Meaning:  "A coordinator is stalled while loading its partition, so the groups or transactions in it are not served.",
		Remedy:   "Repair the disk or the log that it reads. After a load has failed, restart the node.",
	})
)

// Tiered storage.
var (
	// Verdict: elsewhere: A disk, an object store or a peer has lost or damaged data. The node refuses those reads, repairs, or keeps a copy.
	TierHole = define(Kind{
		Code:     "tier.hole",
		Severity: Error,
		Meaning:  "Records that the cluster has not deleted are missing from object storage, and consumers get an error for them.",
		Remedy: "If tier.locations_differ is reported too, correct that first: the objects may only be in another location. Otherwise " +
			"put the objects back, and exempt them from the store's lifecycle rules. A minute later, run `millrace cluster verify {topic}` " +
			"again. To accept the loss, run kafka-delete-records with the first offset after the gap; this also deletes all earlier records.",
	})
	// Verdict: elsewhere: A disk, an object store or a peer has lost or damaged data. The node refuses those reads, repairs, or keeps a copy.
	TierStartMissing = define(Kind{
		Code:     "tier.start_missing",
		Severity: Warning,
		Meaning: "Within the last hour, a leader has found no .start object (the log start offset) for a partition in object storage, so objects " +
			"were deleted or are elsewhere. It is only a note if the leader's log shows no earlier tiered records, as after an upgrade or when a " +
			"topic is tiered again.",
		Remedy: "If objects were deleted, exempt them from the store's lifecycle rules. The partition now starts after them.",
	})
	// Verdict: harmless.
	TierLocationsDiffer = define(Kind{
		Code:     "tier.locations_differ",
		Severity: Warning,
		Meaning:  "Brokers use different buckets, prefixes or directories. After a leader change, consumers can miss tiered records.",
		Remedy: "Give all brokers the same object storage settings, and restart those that change. " +
			"First copy any objects from the wrong location to the right one.",
	})
	// Verdict: harmless.
	TierUploadStalled = define(Kind{
		Code:     "tier.upload_stalled",
		Severity: Warning,
		Delay:    2 * time.Minute,
		Meaning:  "A partition's uploads or other object storage operations are failing or stalled, so its local log grows.",
		Remedy:   "Repair object storage or the leader's access to it, or restore a damaged segment. The partition's leader logs the error.",
	})
	// Verdict: harmless.
	TierNotConfigured = define(Kind{
		Code:     "tier.not_configured",
		Severity: Error,
		Meaning:  "A broker without object storage leads a tiered topic, so clients cannot read its older records.",
		Remedy:   "Set remote.log.storage.system.enable=true on node {node}, with the object storage settings of the other brokers, and restart it.",
	})
)

// Links.
var (
	// Verdict: harmless.
	LinkStalled = define(Kind{
		Code:     "link.stalled",
		Severity: Error,
		Delay:    time.Minute,
		Meaning:  "A cluster link that is not paused has stopped replicating records, topics or consumer offsets from its source.",
		Remedy:   "Repair the source or the link's access to it. During planned downtime of the source, run `millrace link pause {link}`.",
	})
	// Verdict: stops: The copy is withheld or paused, and the status says so.
	LinkStopped = define(Kind{
		Code:     "link.stopped",
		Severity: Error,
		Delay:    DefaultDelay,
		Meaning:  "A linked partition has stopped replicating, and an operator must decide how to continue.",
		Remedy: "The linked topic may have records that the source has lost. `millrace link status {link} {topic}` shows the choices; " +
			"`millrace link restart {link} {topic}` deletes its records and re-replicates it.",
	})
	// Verdict: stops: The copy is withheld or paused, and the status says so.
	LinkIncomplete = define(Kind{
		Code:     "link.incomplete",
		Severity: Warning,
		Delay:    time.Minute,
		Meaning:  "A link cannot create a topic that it should replicate, or cannot keep its partitions and settings up to date.",
		Remedy:   "Fix the reported cause, or exclude the topic with `millrace link alter {link} --topics PATTERNS`.",
	})
	// Verdict: elsewhere: The source or the target has lost or deleted records before they were copied.
	LinkMissedRecords = define(Kind{
		Code:     "link.missed_records",
		Severity: Warning,
		Meaning:  "Within the last hour, the source has deleted records before a link replicated them.",
		Remedy:   "Raise the retention of {topic} at the source, or the link's rate limit, and keep pauses shorter than that retention.",
	})
)

// Groups. Their causes lie in applications, so none is an error.
var (
	// Verdict: harmless.
	GroupStuck = define(Kind{
		Code:     "group.stuck",
		Severity: Warning,
		Delay:    5 * time.Minute,
		Meaning:  "A partition has lag, and the member that it is assigned to commits no offsets.",
		Remedy:   "`millrace group describe {group}` shows the member. Repair or restart that application, or end the transaction that it waits for.",
	})
	// Verdict: elsewhere: A disk, an object store or a peer has lost or damaged data. The node refuses those reads, repairs, or keeps a copy.
	GroupLosingRecords = define(Kind{
		Code:     "group.losing_records",
		Severity: Warning,
		Delay:    DefaultDelay,
		Meaning: "Retention deletes records before a running group, or any share group, has read them. " +
			"It is a note if the coordinator has not seen a member of the share group within a day.",
		Remedy: "Add members or make them faster, and keep records longer: `millrace config set topic TOPIC retention.ms=TIME`.",
	})
	// Verdict: harmless.
	GroupBehind = define(Kind{
		Code:     "group.behind",
		Severity: Warning,
		Delay:    5 * time.Minute,
		Meaning:  "A group's lag exceeds ten minutes. This applies to groups that have members or have committed offsets within a day.",
		Remedy:   "Start the application, or add members. If the group is no longer needed, run `millrace group delete {group}`.",
		Alert:    Alert{Name: "MillraceGroupBehind"},
	})
	// Verdict: harmless.
	GroupLocksExpire = define(Kind{
		Code:     "group.locks_expire",
		Severity: Warning,
		Delay:    10 * time.Minute,
		Meaning:  "Members of a share group repeatedly crash or let their acquisition locks expire, so records are redelivered.",
		Remedy:   "Make the members faster, or give them more time: `millrace config set group {group} share.record.lock.duration.ms=TIME`.",
		Alert:    Alert{Name: "MillraceShareLocksExpire"},
	})
	// Verdict: elsewhere: The destination that the user has chosen for the audit log or the dead letters is unavailable. The records
	// themselves stay.
	GroupDeadLettersFailing = define(Kind{
		Code:     "group.dead_letters_failing",
		Severity: Warning,
		Meaning: "The dead letters of a share group cannot be written. Its failing records are retried meanwhile. Those that a member rejects, " +
			"or that reach a delivery limit which you have set, are archived without a dead-letter record.",
		Remedy: "Create the topic if it is missing. Its name must begin with errors.deadletterqueue.topic.name.prefix (dlq. by default). Then run " +
			"`millrace config set topic TOPIC errors.deadletterqueue.group.enable=true`. For a group without such a topic, check that " +
			"__share_group_dead_letters has a leader, and resend or dismiss the group's dead letters if they are too many.",
	})
	// Verdict: harmless.
	GroupDeadLettersUnhandled = define(Kind{
		Code:     "group.dead_letters_unhandled",
		Severity: Warning,
		Meaning: "A share group has failed to process records, and the cluster's internal topic has their dead letters. " +
			"The records can be resent only until retention deletes them from their own topic.",
		Remedy: "List them with `millrace group dead-letters {group} --internal`. Fix the cause, and run " +
			"`millrace group resend {group} --internal`. To give them up, run `millrace group dead-letters {group} --dismiss`.",
	})
	// Verdict: harmless.
	GroupDeadLetterTopicUnread = define(Kind{
		Code:     "group.dead_letter_topic_unread",
		Severity: Warning,
		Meaning: "A share group's own dead-letter topic has letters that were not resent, and no group reads that topic. " +
			"Retention deletes the letters and their records in time.",
		Remedy: "List them with `millrace group dead-letters {group}`. Fix the cause, and run `millrace group resend {group}`. " +
			"To give up all letters in the dead-letter topic, run `millrace topic trim TOPIC --before end`.",
		OnlyClients: true,
	})
	// Verdict: setting share.delivery.count.limit: Without it, a record is retried until the group accepts another one, for up to an hour.
	GroupDeliveryLimitReached = define(Kind{
		Code:     "group.delivery_limit_reached",
		Severity: Warning,
		Meaning: "Within the last hour, a share group has archived records at a delivery limit that you have set. " +
			"A short outage of its workers can use up that limit.",
		Remedy: "List the records with `millrace group dead-letters {group}`. To retry records during an outage, remove " +
			"share.delivery.count.limit from the group, and group.share.delivery.count.limit from the brokers.",
	})
	// Verdict: elsewhere: A disk, an object store or a peer has lost or damaged data. The node refuses those reads, repairs, or keeps a copy.
	GroupDeadLettersLost = define(Kind{
		Code:     "group.dead_letters_lost",
		Severity: Warning,
		Meaning:  "Within the last hour, failed records of a share group were archived without a dead-letter record.",
		Remedy: "Repair the dead-letter topic. The records stay in their own topic until retention deletes them. " +
			"The partition's leader logs an error with their offsets.",
	})
)
