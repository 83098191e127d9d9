package task

import (
	"context"

	"github.com/millrace-io/millrace/internal/client/offsets"
)

// lane is what the looks have seen of one partition. It finds a partition that stands still while the sink's others move.
type lane struct {
	next, end int64 // the offset that is read next, and the end of the log
	open      int64 // the first record that the connector should have completed, if undone is not 0
	undone    int   // looks in a row with that record
	unread    int   // looks at which the log was ahead of next although the sink had time to read it
}

// followLanes takes a look. A sink that is behind reads its partitions in turns, which may take very long. So a partition counts as
// unread only while all that move have reached the ends of the look before.
func (b *backlog) followLanes(at places, ends offsets.Map) {
	busy := false
	for tp, r := range at.readings {
		was, known := b.lanes[r]
		busy = busy || known && at.next[tp] != was.next && at.next[tp] < was.end
	}
	lanes := make(map[reading]lane, len(at.readings))
	for tp, r := range at.readings {
		was, now := b.lanes[r], lane{next: at.next[tp], end: ends[tp]}
		if first, open := at.open[tp]; open {
			now.open = first
			now.undone = 1
			if first == was.open {
				now.undone += was.undone
			}
		}
		if now.next == was.next && max(now.next, b.firsts[r]) < was.end {
			if now.unread = was.unread; !busy {
				now.unread++
			}
		}
		lanes[r] = now
	}
	b.lanes = lanes
}

// stuckLane returns what one partition has waited for too long, or "".
func (b *backlog) stuckLane(ctx context.Context, at places) Wait {
	patience := b.looks(looksTaken)
	suspects := offsets.Map{}
	for _, tp := range at.next.Sorted() {
		switch l := b.lanes[at.readings[tp]]; {
		case l.undone > patience:
			return Wait("the connector to store a record of " + tp.String())
		case l.unread > patience:
			suspects[tp] = l.end
		}
	}
	if len(suspects) == 0 {
		return ""
	}
	at.taken = false // the connector takes the records of other partitions
	wait := b.unread(ctx, at, suspects)
	if wait == "" { // the offsets have no records
		for tp := range suspects {
			l := b.lanes[at.readings[tp]]
			l.unread = 0
			b.lanes[at.readings[tp]] = l
		}
	}
	return wait
}
