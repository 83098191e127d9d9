package verifyproto

// CompareRequest has a leader compare the replicas of its partition.
type CompareRequest struct {
	// Rate bounds the bytes a second that each broker reads; 0 for no limit.
	Rate int64 `json:"rate,omitempty"`
	// Background is set by a scrubber. Each replica then reads at the pace of its own scrubber.
	Background bool `json:"background,omitempty"`
	// SkipTable leaves the compacted part out.
	SkipTable bool `json:"skipTable,omitempty"`
	// ReadTier has the leader read the segments in object storage, and not only their indexes.
	ReadTier bool `json:"readTier,omitempty"`
}

// Outcome summarizes a Result.
type Outcome string

const (
	Equal      Outcome = "equal"
	Single     Outcome = "single" // the only replica is sound
	Differs    Outcome = "differs"
	Incomplete Outcome = "incomplete" // no difference was found, and something was left out
	NotDue     Outcome = "not_due"    // a scrubber has asked, and the replicas were compared within its interval
)

// Result is the comparison of one partition.
type Result struct {
	Topic     string  `json:"topic"`
	Partition int32   `json:"partition"`
	Outcome   Outcome `json:"verdict"`
	// Nodes are the brokers whose replicas were compared, from the offset From to just before To.
	Nodes       []int32      `json:"nodes"`
	From        int64        `json:"from"`
	To          int64        `json:"to"`
	Differences []Difference `json:"differences,omitempty"`
	LeftOut     []Omission   `json:"leftOut,omitempty"`
}

// SetOutcome sets Outcome from the other fields.
func (r *Result) SetOutcome() {
	switch {
	case len(r.Differences) > 0:
		r.Outcome = Differs
	case len(r.LeftOut) > 0 || len(r.Nodes) == 0:
		r.Outcome = Incomplete
	case len(r.Nodes) == 1:
		r.Outcome = Single
	default:
		r.Outcome = Equal
	}
}

// Part says in which respect a replica differs.
type Part string

const (
	InBatch   Part = "batch"
	InKey     Part = "key"
	InAborted Part = "aborted_transaction"
	InOpen    Part = "open_transaction"
	InStart   Part = "start"
	InEnd     Part = "end"
	InDamage  Part = "damage" // a checksum fails; the replica is rebuilt automatically where another is in sync
	InTier    Part = "tier"
)

// NeedsRecopy reports whether an operator has to re-replicate the replica.
func (p Part) NeedsRecopy() bool { return p != InDamage && p != InTier }

// Difference is the first offset at which one replica differs in one Part.
type Difference struct {
	Part Part `json:"part"`
	// Node is kafka.NoNode for object storage.
	Node   int32 `json:"node"`
	Offset int64 `json:"offset"`
	// Key is at most MaxKeyBytes of the key. It is left out for a caller that may not read the topic.
	Key []byte `json:"key,omitempty"`
	// Tie says that no majority agrees, so that all replicas are named, or that a copy would lose records that only this one has.
	Tie bool `json:"tie,omitempty"`
	// Text has the replica as its subject: "lacks the batch at offset 7". It contains no key.
	Text string `json:"text"`
}

// MaxKeyBytes bounds the key in a Difference.
const MaxKeyBytes = 256

// Omission is what was not compared.
type Omission struct {
	// Node is kafka.NoNode for a part of all replicas.
	Node int32  `json:"node"`
	Text string `json:"text"`
}

// RecopyRequest has a broker turn its replica into a stray log, and re-replicate it from the leader.
type RecopyRequest struct {
	// Watch only asks how far the replica is.
	Watch bool `json:"watch,omitempty"`
	// BelowMinISR allows it although the other in-sync replicas are fewer than min.insync.replicas.
	BelowMinISR bool `json:"belowMinISR,omitempty"`
}

// Copy is how far a replica is.
type Copy struct {
	// StrayDir is the directory of the old log. Only the response that begins the copy has it.
	StrayDir string `json:"aside,omitempty"`
	End      int64  `json:"end"`
	InSync   bool   `json:"inSync"`
}
