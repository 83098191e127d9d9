package finding

// The codes of the comparison of replicas.
var (
	// Verdict: elsewhere: A disk, an object store or a peer has lost or damaged data. The node refuses those reads, repairs, or keeps a copy.
	ReplicaDiffers = define(Kind{
		Code:     "replica.differs",
		Severity: Error,
		Meaning: "Replica verification has found an in-sync replica whose records differ from those of the others. Consumers get these records " +
			"if it becomes the leader. The finding persists across restarts, until a complete verification no longer reports the replica.",
		Remedy: "`millrace cluster verify {topic}` shows the first difference. Inspect that offset on each node with " +
			"`millrace kafka-dump-log`, because the majority can be wrong. If this replica is the wrong one, " +
			"`millrace cluster recopy {topic} {partition} --node {node}` re-replicates it.",
	})
	// Verdict: harmless.
	ReplicaNotCompared = define(Kind{
		Code:     "replica.not_compared",
		Severity: Note,
		Meaning: "The scrubber (the background check for corruption) has not compared all replicas of some partitions: one was out of sync, on " +
			"an earlier release or without the leader's oldest records, or a compacted log was too large for the scrubber's budget.",
		Remedy: "`millrace cluster verify {topic}` compares them now.",
	})
)
