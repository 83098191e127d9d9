package broker

import (
	"log/slog"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/server/internal/commitlog"
)

// Hanging detects hanging transactions, which have been open in a partition for longer than the maximum timeout, and which their
// coordinator will not end. Consumers with read_committed cannot read past one. KIP-890 prevents new ones, but data that older brokers have
// written may contain some.
type Hanging struct {
	// Late lists the transactions that are open in partitions led here and were last written to before a time.
	Late func(before time.Time) []commitlog.LateTransaction
	// Held reports whether a coordinator here will end the transaction of a producer in a partition.
	Held func(producerID int64, partition kafka.TopicPartition) bool
	// CoordinatesAll reports whether this node coordinates all transactions, so that the result of Held is conclusive.
	CoordinatesAll func() bool
	// Longest is transaction.max.timeout.ms.
	Longest time.Duration
	Log     *slog.Logger

	found atomic.Pointer[[]commitlog.LateTransaction]
	open  map[openTransaction]sighting // at the last check; only Check touches it
	stop  chan struct{}
	done  sync.WaitGroup
}

// openTransaction identifies a transaction in a partition.
type openTransaction struct {
	partition               kafka.TopicPartition
	producerID, firstOffset int64
}

// sighting is what the checks have seen of an open transaction.
type sighting struct {
	since  time.Time // by this broker's clock
	logged bool
}

const (
	// hangingSlack is how much longer than its timeout a transaction may be open: it is aborted a while after that.
	hangingSlack = 5 * time.Minute
	// hangingCheckInterval is the time between two checks.
	hangingCheckInterval = time.Minute
)

// Start begins the periodic checks, which run until Close.
func (h *Hanging) Start() {
	h.stop = make(chan struct{})
	h.done.Go(func() {
		ticker := time.NewTicker(hangingCheckInterval)
		defer ticker.Stop()
		for {
			select {
			case now := <-ticker.C:
				h.Check(now)
			case <-h.stop:
				return
			}
		}
	})
}

// Close ends the checks.
func (h *Hanging) Close() {
	close(h.stop)
	h.done.Wait()
}

// Count is how many transactions hung at the last check.
func (h *Hanging) Count() int { return len(h.Found()) }

// Found returns the transactions that hung at the last check. The caller must not change the slice.
func (h *Hanging) Found() []commitlog.LateTransaction {
	if found := h.found.Load(); found != nil {
		return *found
	}
	return nil
}

// Check searches for hanging transactions once, and logs those that it has not logged before.
//
// The age of a transaction counts from the first check that saw it. The timestamps of its records are the producer's, and a replay
// writes old ones. They shorten the wait only where no other node can be the coordinator.
func (h *Hanging) Check(now time.Time) {
	var found []commitlog.LateTransaction
	open := make(map[openTransaction]sighting)
	before := now.Add(-h.Longest - hangingSlack)
	for _, t := range h.Late(endOfTime) {
		key := keyOf(t)
		seen, known := h.open[key]
		if !known {
			seen.since = now
		}
		late := seen.since.Before(before) || t.Last.Before(before) && h.CoordinatesAll()
		open[key] = seen
		if late && !h.Held(t.ProducerID, t.Partition) {
			found = append(found, t)
		}
	}
	found = h.stillOpen(found)
	for _, t := range found {
		key := keyOf(t)
		if !open[key].logged {
			open[key] = sighting{since: open[key].since, logged: true}
			// Verdict: harmless.
			h.Log.Warn("a transaction hangs, and blocks read_committed consumers at this offset; confirm it with `millrace txn list "+
				"--hanging`, and abort it with `millrace txn abort`",
				"partition", t.Partition, "offset", t.FirstOffset, "producer", t.ProducerID, "epoch", t.Epoch, "last write", t.Last)
		}
	}
	h.open = open
	h.found.Store(&found)
}

// endOfTime makes Late list every open transaction.
var endOfTime = time.UnixMilli(math.MaxInt64)

// stillOpen drops the transactions that ended between the questions to their partition and to the coordinator.
func (h *Hanging) stillOpen(suspects []commitlog.LateTransaction) []commitlog.LateTransaction {
	if len(suspects) == 0 {
		return nil
	}
	open := make(map[openTransaction]bool)
	for _, t := range h.Late(endOfTime) {
		open[keyOf(t)] = true
	}
	return slices.DeleteFunc(suspects, func(t commitlog.LateTransaction) bool { return !open[keyOf(t)] })
}

func keyOf(t commitlog.LateTransaction) openTransaction {
	return openTransaction{t.Partition, t.ProducerID, t.FirstOffset}
}
