package logdir

import (
	"sync"
	"time"
)

// syncCost measures what a byte and an fsync cost on the directory's volume, to decide which appends are worth writing twice. It fits
//
//	duration = perByte·bytes + perSync·syncs
//
// to the recent rounds by least squares. A volume at its bandwidth limit makes bytes expensive, so that more logs are synced directly. One
// at its IOPS limit makes fsyncs expensive, so that the journal takes more.
//
// The fit does not apply to rounds of few logs. Otherwise: 1. noise lowers the estimate, 2. one log is synced directly, 3. pipelining
// producers all wait for it, and then write to the same log at once, 4. that log exceeds the estimate too, and the pattern repeats.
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
	// A sample has rounds of costPeriod in all, because a throttled volume is fast in most rounds and makes a few wait for all.
	costPeriod = 250 * time.Millisecond
	// costDecay is the weight that a sample keeps when the next one arrives.
	costDecay = 0.95
	// costSamples is how many samples an estimate needs.
	costSamples = 4
	// minJournalShare is the size up to which the journal always wins: a direct sync also writes a partial block and the file's metadata.
	minJournalShare = 16 << 10
)

// roundLoad is what a round has made durable.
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

// observe records a round or a direct sync. Journaled bytes count twice, because the background writer competes with the rounds.
func (c *syncCost) observe(load roundLoad, took time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.bytes += float64(2*load.journaledBytes + load.directBytes)
	c.syncs += float64(1+load.directSyncs) + float64(load.journaledBytes)/drainBytes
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

// breakEven returns the size of an append that costs the same either way. A direct sync costs perSync. The journal costs the bytes once
// more, and a later write for each drainBytes of them. The result is journalShare while the samples are too alike to tell the costs apart.
func (c *syncCost) breakEven() int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	determinant := c.bytesBytes*c.syncsSyncs - c.bytesSyncs*c.bytesSyncs
	if c.samples < costSamples || determinant <= c.bytesBytes*c.syncsSyncs/1000 {
		return journalShare
	}
	perByte := max(c.sumBytes*c.syncsSyncs-c.sumSyncs*c.bytesSyncs, 0) / determinant
	perSync := max(c.sumSyncs*c.bytesBytes-c.sumBytes*c.bytesSyncs, 0) / determinant
	return max(int64(perSync/(perByte+perSync/drainBytes)), minJournalShare)
}
