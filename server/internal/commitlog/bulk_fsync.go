package commitlog

import "github.com/millrace-io/millrace/server/internal/invariants"

// BulkBytes counts the bytes that compaction or the copy of a log has written since its last fsync, so that it can fsync at
// intervals. With one fsync at the end, a whole segment or log would enter the volume's queue at once, and the fsyncs of produce
// requests would wait behind it for seconds.
type BulkBytes int

// bulkSyncBytes is the number of bytes between two fsyncs of a bulk write. They take 32 ms on a volume of 125 MiB/s.
const bulkSyncBytes = 4 << 20

// Add counts a write, and reports whether the caller must fsync now.
func (b *BulkBytes) Add(bytes int) (sync bool) {
	*b += BulkBytes(bytes)
	if int(*b) < invariants.Threshold(bulkSyncBytes, 64<<10) {
		return false
	}
	*b = 0
	return true
}
