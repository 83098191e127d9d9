package logdir

import (
	"sync/atomic"
	"time"

	"github.com/millrace-io/millrace/server/internal/invariants"
)

// loadDetector detects whether a directory is under load. Only then do logs buffer small appends in memory (segment.AppendBufferConfig),
// relying on the journal, the directory's write-ahead log. Otherwise appends are written to their segments at once, so that the
// segment files of a quiet node show everything that it stores. The times count from Dir.createdAt.
type loadDetector struct {
	until  atomic.Int64 // when the load counts as over
	always bool         // Simulation.AlwaysUnderLoad

	// The start of the current window, and the bytes counted in it. Only the goroutine that runs a round of group commit uses them.
	began time.Duration
	bytes int64
}

// A directory is under load once loadBytes were chosen for the journal within one loadWindow. It stays so until the end
// of the next window.
const (
	loadBytes  = 1 << 20
	loadWindow = time.Second
)

// UnderLoad reports whether small durable appends should be held in memory.
func (d *Dir) UnderLoad() bool {
	h := &d.sync.load
	return h.always || d.uptime() < time.Duration(h.until.Load())
}

// countRound counts the bytes that a round of group commit has chosen for the journal.
func (h *loadDetector) countRound(now time.Duration, bytes int64) {
	if now-h.began >= loadWindow {
		h.began, h.bytes = now, 0
	}
	h.bytes += bytes
	if h.bytes >= int64(invariants.Threshold(loadBytes, 64)) {
		h.until.Store(int64(h.began + 2*loadWindow))
	}
}
