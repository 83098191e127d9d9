package replica

import (
	"github.com/millrace-io/millrace/server/internal/fetcher"
	"github.com/millrace-io/millrace/server/internal/logdir"
)

// What replicas do while their disk is full. replication/disk_full.go has the rules.
//
// A follower keeps fetching, and says that it has no space. It gets no records, but still learns the high watermark and the log start
// offset, so retention and DeleteRecords free its disk. A leader hands over (handover.go), and is then such a follower.

// SpaceChanged implements logdir.Host. It also reaches the idle partitions, which no request would look at.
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

// withholdIfNoSpace keeps the records from such a follower, as a throttle does, and reports whether it has. The follower still gets the
// batch that it asks for to verify its seam, and the error for an offset that is out of range.
func (x *partitionRead) withholdIfNoSpace(limit int64) bool {
	if !hasNoSpace(x.req, x.it) {
		return false
	}
	if x.from == x.it.FetchOffset && x.out.LogStartOffset <= x.from && x.from < limit {
		x.out.held = logdir.FullProbe
		return true
	}
	x.maxBytes, x.first = 0, true
	return false
}
