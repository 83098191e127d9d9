package commitlog

import (
	"math"
	"runtime"
	"sync/atomic"
	"time"
)

// Passes over all producers of a log. Each releases mu between its steps, so that no append waits for a whole table.

// yield lets other callers change the log. mu is held before and after.
func (l *Log) yield() {
	l.mu.Unlock()
	runtime.Gosched()
	l.mu.Lock()
}

// ExpireProducers forgets the producers that were idle for too long. A cold log is not touched.
func (l *Log) ExpireProducers(now time.Time) error {
	if !l.Hot() {
		return nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	h := l.hot
	if h == nil {
		return nil
	}
	ps := h.producers
	current := func() bool { return l.hot == h && h.producers == ps && l.Err() == nil }
	limit := now.UnixMilli() - l.expiration().Milliseconds()
	for from := int64(math.MinInt64); current(); l.yield() {
		next, done, err := ps.expire(from, limit)
		if err != nil {
			return l.fail("expire producers", err)
		}
		if done {
			break
		}
		from = next
	}
	return nil
}

// producerEntries returns the producers as they were at one moment: those in memory by id, then the others.
func (l *Log) producerEntries() ([]SnapshotEntry, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for {
		h, err := l.wakeLocked()
		if err != nil {
			return nil, err
		}
		entries := make([]SnapshotEntry, 0, h.producers.count())
		w := h.producers.walk(func(e SnapshotEntry) { entries = append(entries, e) })
		for !w.done() && l.hot == h && h.producers.spill == w.spill {
			if err := w.step(); err != nil {
				w.end()
				return nil, ioError(err)
			}
			l.yield()
		}
		if w.done() {
			return entries, nil
		}
		w.end() // the table was replaced meanwhile
	}
}

// ProducerInfo is a producer as DescribeProducers shows it.
type ProducerInfo struct {
	ProducerID       int64
	Epoch            int16
	LastSequence     int32
	LastTimestamp    int64 // ms
	CoordinatorEpoch int32 // -1: no transaction of it ended here
	TxnFirstOffset   int64 // -1: none under way
}

// Producers lists the producers that the log knows, by id as far as they are in memory.
func (l *Log) Producers() []ProducerInfo {
	entries, err := l.producerEntries()
	if err != nil {
		return nil
	}
	infos := make([]ProducerInfo, len(entries))
	for i, e := range entries {
		infos[i] = ProducerInfo{e.ProducerID, e.Epoch, e.LastSequence, e.Timestamp, e.CoordinatorEpoch, e.TxnFirstOffset}
	}
	return infos
}

// producerStats is the size of a log's table, for readers that must not wait for mu.
type producerStats struct {
	ids, spillPages atomic.Int32
}

// ProducerIDs returns how many producers the log holds, and how many bytes of disk those take that do not fit in memory. A cold log
// holds none.
func (l *Log) ProducerIDs() (ids int, spillBytes int64) {
	return int(l.producerStats.ids.Load()), int64(l.producerStats.spillPages.Load()) * spillPageBytes
}
