package verifyproto

// StateRequest asks a replica for its State. If no field is set, the replica reads no file.
type StateRequest struct {
	// Pause stops the log cleaner on this log for the time Lease. Its value identifies the pause, and Resume ends such a pause.
	Pause  uint64 `json:"pause,omitempty"`
	Resume uint64 `json:"resume,omitempty"`
	// Deep asks for State.Open, State.Expired and State.Expendable.
	Deep bool `json:"deep,omitempty"`
}

// State describes the log of one replica. Start, End and High are its log start offset, log end offset and high watermark.
type State struct {
	Start int64 `json:"start"`
	End   int64 `json:"end"`
	High  int64 `json:"high"`
	// Intact is the offset from which compaction has removed no record that counts, here or where the log was copied from.
	Intact int64 `json:"intact,omitempty"`
	// Compacted says that the topic's policy is compaction, and Cleaning that a pass may be under way.
	Compacted bool `json:"compacted,omitempty"`
	Cleaning  bool `json:"cleaning,omitempty"`
	// Incarnation changes when the log is truncated or replaced.
	Incarnation uint64 `json:"life"`
	// TierEnd is the offset after the last record in object storage. Only a leader knows it.
	TierEnd int64 `json:"tierEnd,omitempty"`

	// Scrubs is false if the scrubber is off. Due says that no comparison has read the log within the scrubber's interval.
	Scrubs bool `json:"scrubs,omitempty"`
	Due    bool `json:"due,omitempty"`
	// Marked says that a comparison has found this replica to differ, and Noted that its scrubber's comparison was incomplete.
	Marked bool `json:"marked,omitempty"`
	Noted  bool `json:"noted,omitempty"`
	// Unsound says that the log is damaged, or about to be re-replicated.
	Unsound bool `json:"unsound,omitempty"`

	// Open are the transactions that hold readers back, at most MaxOpen of them, the oldest first.
	Open []Transaction `json:"open,omitempty"`
	// Expired is the offset below which the records are older than retention.ms. Expendable is the one below which retention may delete
	// records on a replica with other segments, or with another progress of compaction.
	Expired    int64 `json:"expired,omitempty"`
	Expendable int64 `json:"expendable,omitempty"`
	// Filled says that the log has all the bytes that retention by size keeps.
	Filled bool `json:"filled,omitempty"`
}

// MaxOpen bounds State.Open.
const MaxOpen = 1000

// Transaction is an open transaction, which has no marker yet.
type Transaction struct {
	Producer int64 `json:"producer"`
	First    int64 `json:"first"`
}

// Kind says what a digest is made of. Each item has a position.
type Kind string

const (
	// OfBatches has each batch at its first offset, and whether a reader is told that it was aborted.
	OfBatches Kind = "batches"
	// OfRecords has no sums. It lists a page of records from the first position on, with aborted ones and markers.
	OfRecords Kind = "records"
	// OfTable has the last committed record of each key, unless that is a tombstone. Its position is a hash of the key below Keys.
	OfTable Kind = "table"
)

const (
	// Keys bounds the positions in a table.
	Keys = 1 << 62
	// Buckets is the number of sums in a digest.
	Buckets = 64
	// MaxItems is how many items a digest lists.
	MaxItems = 512
)

// Range is the numbers from Low to just before High.
type Range struct {
	Low  int64 `json:"low"`
	High int64 `json:"high"`
}

// Has reports whether a number is in the range.
func (r Range) Has(n int64) bool { return r.Low <= n && n < r.High }

// Width is the size of each bucket. The last ones may be smaller, or empty.
func (r Range) Width() int64 { return max(r.High-r.Low-1, 0)/Buckets + 1 }

// Bucket returns the range of one bucket.
func (r Range) Bucket(i int) Range {
	size, width := r.High-r.Low, r.Width()
	low := min(int64(i)*width, size)
	return Range{r.Low + low, r.Low + low + min(width, size-low)}
}

// DigestRequest asks for a digest of the items at some positions.
type DigestRequest struct {
	Kind Kind `json:"kind"`
	// Offsets are those that all replicas have committed. A transaction whose marker lies behind them counts as open.
	Offsets   Range  `json:"offsets"`
	Positions Range  `json:"positions"`
	Seed      uint64 `json:"seed"`
	// List asks for the items too, if they are few enough.
	List bool `json:"list,omitempty"`
	// Scrub has the replica check its whole log in the same read, for OfBatches.
	Scrub bool `json:"scrub,omitempty"`
	// Rate and Background are those of the CompareRequest.
	Rate       int64 `json:"rate,omitempty"`
	Background bool  `json:"background,omitempty"`
}

func (d *DigestRequest) valid() bool {
	known := d.Kind == OfBatches || d.Kind == OfRecords || d.Kind == OfTable
	return known && 0 <= d.Offsets.Low && d.Offsets.Low <= d.Offsets.High && 0 <= d.Positions.Low && d.Positions.Low <= d.Positions.High
}

// Digest sums items up.
type Digest struct {
	// Sums has the sum of the items' hashes in each bucket of the positions.
	Sums  [Buckets]uint64 `json:"sums"`
	Count int64           `json:"count"`
	// Records are those from the first position to just before Next. Only a digest of records has them.
	Records Records `json:"records,omitempty"`
	Next    int64   `json:"next,omitempty"`
	// Items are all of them, if List was set and Count is at most MaxItems.
	Items []Item `json:"items,omitempty"`
	// Damage takes the place of all that if the scrub has found some.
	Damage *Damage `json:"damage,omitempty"`
	// After is the replica's state after the read, with its open transactions.
	After State `json:"after"`
}

// Item is a batch or a key.
type Item struct {
	Position int64  `json:"p"`
	Offset   int64  `json:"o"`
	Hash     uint64 `json:"h"`
	Aborted  bool   `json:"a,omitempty"`
}

// Damage is where a log fails its checks.
type Damage struct {
	Offset int64 `json:"offset"`
}

// KeyRequest asks for the key of a record.
type KeyRequest struct {
	Offset int64 `json:"offset"`
}

// MarkRequest gives a replica its part of a Result.
type MarkRequest struct {
	// Differs is the Text of its first difference. An empty one says that a complete comparison has not named it.
	Differs string `json:"differs,omitempty"`
	Tie     bool   `json:"tie,omitempty"`
}
