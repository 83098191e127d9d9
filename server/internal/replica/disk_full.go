package replica

import (
	"github.com/millrace-io/millrace/server/internal/fetcher"
	"github.com/millrace-io/millrace/server/internal/logdir"
)

// This file implements the behavior of replicas while their disk is full. The rules are in replication/disk_full.go.
//
// A follower keeps fetching, and reports that it has no space. It gets no records, but still learns the high watermark and the log
// start offset, so retention and DeleteRecords can free its disk. A leader hands its leadership over (handover.go), and is then such
// a follower.

// SpaceChanged implements logdir.Host. It tells every replica in the directory that the disk has become full or has free space again.
// That includes the idle partitions, which no request would visit.
func (d *logDir) SpaceChanged() {
	d.Go(func() {
		m := d.manager
		for _, l := range d.Logs() {
			p := partitionOf(l)
			p.following.Flushed() // the next fetch reports the change
			p.mu.Lock()
			if p.leaderState != nil {
				p.proposeISRChange(m.now())
			}
			p.mu.Unlock()
		}
		if !d.Full() && m.corrupt.pending() { // a rebuild may have waited for space
			m.changeReplicaSet(func(wake *wakeList) { m.repairAll(m.image.Load(), wake) })
		}
	})
}

// hasNoSpace reports whether a fetch is from a follower whose disk is full. Only Millrace's followers send a flushed offset.
func hasNoSpace(req *FetchRequest, it *FetchPartition) bool {
	return it.MaxBytes == fetcher.NoSpace && req.ReplicaID >= 0 && it.FlushedOffset >= 0
}

// withholdIfNoSpace withholds the records from a follower whose disk is full, as a throttle does, and reports whether it did. The
// follower still gets the boundary batch that it compares with its own last batch (boundary_batch.go), and the error for an offset
// that is out of range.
func (x *partitionRead) withholdIfNoSpace(limit int64) bool {
	if !hasNoSpace(x.req, x.requested) {
		return false
	}
	// x.from is the offset at which the read begins. It differs from the fetch offset if the boundary batch is requested.
	if x.from == x.requested.FetchOffset && x.out.LogStartOffset <= x.from && x.from < limit {
		// Withhold the records for the interval at which a full disk is checked for free space.
		x.out.held = logdir.DiskFullRetryInterval
		return true
	}
	x.maxBytes, x.minOneBatch = 0, true
	return false
}
