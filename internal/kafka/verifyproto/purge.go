package verifyproto

// PurgeRequest has a broker delete the copies that it still keeps of records that compaction has removed from a topic: the replaced
// segments, and the contents of its journals. Request.Partition is ignored, and the broker need not have a replica.
type PurgeRequest struct {
	// DryRun only reports the state.
	DryRun bool `json:"dryRun,omitempty"`
}

// Purged is the response to a PurgeRequest.
type Purged struct {
	// Compacted has, for each online replica by partition, the offset below which it was compacted when the purge began.
	Compacted map[int32]int64 `json:"compacted"`
	// Leftovers are the paths that may have records of the topic, and belong to no replica. A long list is truncated.
	Leftovers []string `json:"leftovers,omitempty"`
	// Offline are the log directories that have failed.
	Offline []string `json:"offline,omitempty"`
}
