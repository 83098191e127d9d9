package commitlog

import "github.com/millrace-io/millrace/server/internal/invariants"

// BulkBytes counts what compaction or a copy has written since its last fsync. With one fsync at the end, a whole segment or log would enter
// the volume's queue at once, and the fsyncs of produce requests would wait behind it for seconds.
type BulkBytes int

// bulkSyncBytes takes 32 ms on a volume of 125 MiB/s.
const bulkSyncBytes = 4 << 20

// Add counts a write, and reports whether the caller must sync now.
func (b *BulkBytes) Add(bytes int) (sync bool) {
	*b += BulkBytes(bytes)
	if int(*b) < invariants.Threshold(bulkSyncBytes, 64<<10) {
		return false
	}
	*b = 0
	return true
}
