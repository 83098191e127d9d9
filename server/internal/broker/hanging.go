package broker

import (
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace-io/millrace/kafka"
	"github.com/millrace-io/millrace/server/internal/commitlog"
)

// Hanging looks for transactions that hang: they are open in a partition for longer than any may be, and their coordinator will
// not end them. Readers of committed records get nothing behind one. KIP-890 keeps new ones from coming about; data that was
// written by older brokers may hold some.
type Hanging struct {
	// Late lists the transactions that are open in partitions led here and were last written to before a time.
	Late func(before time.Time) []commitlog.LateTransaction
	// Held reports whether a coordinator here will end the transaction of a producer in a partition.
	Held func(producerID int64, partition kafka.TopicPartition) bool
	// Longest is transaction.max.timeout.ms.
	Longest time.Duration
	Log     *slog.Logger

	found atomic.Pointer[[]commitlog.LateTransaction]
	told  map[commitlog.LateTransaction]bool // those that the log names; only look touches it
	stop  chan struct{}
	done  sync.WaitGroup
}

const (
	// hangingSlack is how much longer than its timeout a transaction may be open: it is aborted a while after that.
	hangingSlack = 5 * time.Minute
	// hangingLook is the time between two looks.
	hangingLook = time.Minute
)

// Start begins to look, until Close.
func (h *Hanging) Start() {
	h.stop = make(chan struct{})
	h.done.Go(func() {
		ticker := time.NewTicker(hangingLook)
		defer ticker.Stop()
		for {
			select {
			case now := <-ticker.C:
				h.Look(now)
			case <-h.stop:
				return
			}
		}
	})
}

// Close ends the looks.
func (h *Hanging) Close() {
	close(h.stop)
	h.done.Wait()
}

// Count is how many transactions hung at the last look.
func (h *Hanging) Count() int { return len(h.Found()) }

// Found returns the transactions that hung at the last look. The caller must not change the slice.
func (h *Hanging) Found() []commitlog.LateTransaction {
	if found := h.found.Load(); found != nil {
		return *found
	}
	return nil
}

// Look looks once, and names in the log those that it has not named before.
func (h *Hanging) Look(now time.Time) {
	var found []commitlog.LateTransaction
	told := make(map[commitlog.LateTransaction]bool)
	for _, t := range h.Late(now.Add(-h.Longest - hangingSlack)) {
		if h.Held(t.ProducerID, t.Partition) {
			continue
		}
		found = append(found, t)
		if told[t] = true; !h.told[t] {
			h.Log.Warn("a transaction hangs: no coordinator will end it, and consumers with read_committed cannot read past it; `millrace txn abort` ends it",
				"partition", t.Partition, "offset", t.FirstOffset, "producer", t.ProducerID, "epoch", t.Epoch, "last write", t.Last)
		}
	}
	h.told = told
	h.found.Store(&found)
}
