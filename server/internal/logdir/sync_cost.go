package logdir

import (
	"sync"
	"time"
)

// syncCost measures what a byte and an fsync cost on the directory's volume. An append that goes through the journal (the write-ahead
// log) is written twice, but needs no fsync of its own. The costs decide up to which size that pays off. syncCost fits
//
//	duration = perByte·bytes + perSync·syncs
//
// to the recent rounds of group commit by least squares. A volume at its bandwidth limit makes bytes expensive, so that more logs are
// fsynced directly. A volume at its IOPS limit makes fsyncs expensive, so that more logs use the journal.
//
// The estimate is not used for rounds with few logs, where it could cause a feedback loop. Noise lowers the estimate, so one log is
// fsynced directly. All pipelining producers wait for that log, and then write to the same log at once. That log exceeds the estimate
// too, and the pattern repeats.
type syncCost struct {
	mu sync.Mutex
	costSums
}

type costSums struct {
	// The sample that is being gathered.
	bytes, syncs float64
	busy         time.Duration

	samples int
	// The decaying sums of the samples' rates, and of their products.
	sumBytes, sumSyncs                 float64
	bytesBytes, bytesSyncs, syncsSyncs float64
}

const (
	// costPeriod is the total duration of the rounds in one sample. A single round says little, because a throttled volume is fast in
	// most rounds and puts the whole delay on a few.
	costPeriod = 250 * time.Millisecond
	// costDecay is the weight that a sample keeps when the next one arrives.
	costDecay = 0.95
	// costSamples is how many samples an estimate needs.
	costSamples = 4
	// minJournalBytesPerLog is the size up to which the journal is always cheaper, because a direct fsync also writes a partial
	// block and the file's metadata.
	minJournalBytesPerLog = 16 << 10
)

// roundLoad is what a round has made durable: the bytes through the journal, and the bytes and the number of the direct fsyncs.
type roundLoad struct {
	journaledBytes, directBytes, directSyncs int64
}

func loadOf(items []syncItem) (load roundLoad) {
	for i := range items {
		switch bytes, _ := items[i].flush.JournalBytes(); {
		case items[i].journaled:
			load.journaledBytes += bytes
		case bytes > 0:
			load.directBytes += bytes
			load.directSyncs++
		}
	}
	return load
}

// observe adds a write of the journal, or a set of direct fsyncs, to the current sample. Journaled bytes count twice, because the
// background writer later writes them to their segments, and competes with the rounds for the volume.
func (c *syncCost) observe(load roundLoad, took time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.bytes += float64(2*load.journaledBytes + load.directBytes)
	c.syncs += float64(1+load.directSyncs) + float64(load.journaledBytes)/writeBackBytesPerLog
	c.busy += took
	if c.busy < costPeriod {
		return
	}
	bytes, syncs := c.bytes/c.busy.Seconds(), c.syncs/c.busy.Seconds()
	c.costSums = costSums{
		samples:    c.samples + 1,
		sumBytes:   costDecay*c.sumBytes + bytes,
		sumSyncs:   costDecay*c.sumSyncs + syncs,
		bytesBytes: costDecay*c.bytesBytes + bytes*bytes,
		bytesSyncs: costDecay*c.bytesSyncs + bytes*syncs,
		syncsSyncs: costDecay*c.syncsSyncs + syncs*syncs,
	}
}

// breakEven returns the size at which an append costs the same through the journal as with a direct fsync. A direct fsync costs
// perSync. The journal costs the bytes once more, and a later write for each writeBackBytesPerLog of them. The result is
// journalBytesPerLog as long as the samples are too few or too similar to separate the two costs.
func (c *syncCost) breakEven() int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	determinant := c.bytesBytes*c.syncsSyncs - c.bytesSyncs*c.bytesSyncs
	if c.samples < costSamples || determinant <= c.bytesBytes*c.syncsSyncs/1000 {
		return journalBytesPerLog
	}
	perByte := max(c.sumBytes*c.syncsSyncs-c.sumSyncs*c.bytesSyncs, 0) / determinant
	perSync := max(c.sumSyncs*c.bytesBytes-c.sumBytes*c.bytesSyncs, 0) / determinant
	return max(int64(perSync/(perByte+perSync/writeBackBytesPerLog)), minJournalBytesPerLog)
}
