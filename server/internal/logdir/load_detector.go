package logdir

import (
	"sync/atomic"
	"time"

	"github.com/millrace-io/millrace/server/internal/invariants"
)

// loadDetector detects whether a directory is under load. Small appends are held in memory only then (segment.Holding). Otherwise they are
// written at once, so that the files of a quiet node show everything that it stores. Its times count from Dir.begun.
type loadDetector struct {
	until  atomic.Int64 // when the load counts as over
	always bool         // Simulation.AlwaysUnderLoad

	// The current window. Only the goroutine that runs a round touches it.
	began time.Duration
	bytes int64
}

// A directory is under load when the journal is offered loadBytes within loadWindow, and until the next window has had its chance.
const (
	loadBytes  = 1 << 20
	loadWindow = time.Second
)

// UnderLoad reports whether small durable appends should be held in memory.
func (d *Dir) UnderLoad() bool {
	h := &d.sync.load
	return h.always || d.uptime() < time.Duration(h.until.Load())
}

// countRound counts the bytes that a round offers to the journal.
func (h *loadDetector) countRound(now time.Duration, bytes int64) {
	if now-h.began >= loadWindow {
		h.began, h.bytes = now, 0
	}
	h.bytes += bytes
	if h.bytes >= int64(invariants.Threshold(loadBytes, 64)) {
		h.until.Store(int64(h.began + 2*loadWindow))
	}
}
