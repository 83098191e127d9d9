package task

import (
	"context"

	"github.com/millrace-io/millrace/internal/client/offsets"
)

// lane is what the looks have seen of one partition. It finds a partition that stands still while the sink's others move.
type lane struct {
	next, end int64 // the offset that is read next, and the end of the log
	done      int64 // see places
	open      int64 // the first record that the connector should have completed, if undone is not 0
	undone    int   // looks with that record at which the sink had time to store it
	unread    int   // looks at which the log was ahead of next although the sink had time to read it
}

// followLanes takes a look. A sink that is behind reads and stores its partitions in turns, which may take very long. So a look
// counts only if all partitions that have moved last have reached the ends of the look before.
func (b *backlog) followLanes(at places, ends offsets.Map) {
	moved, behind := false, false
	for tp, r := range at.readings {
		was, known := b.lanes[r]
		read, stored := known && at.next[tp] != was.next, known && at.done[tp] != was.done
		moved = moved || read || stored
		behind = behind || read && at.next[tp] < was.end || stored && at.done[tp] < was.end
	}
	if moved { // a slow sink does not move between all looks
		b.busy = behind
	}
	lanes := make(map[reading]lane, len(at.readings))
	for tp, r := range at.readings {
		was, now := b.lanes[r], lane{next: at.next[tp], end: ends[tp], done: at.done[tp]}
		if first, open := at.open[tp]; open {
			now.open = first
			if first == was.open {
				now.undone = was.undone
			}
			if !b.busy {
				now.undone++
			}
		}
		if now.next == was.next && max(now.next, b.firsts[r]) < was.end {
			if now.unread = was.unread; !b.busy {
				now.unread++
			}
		}
		lanes[r] = now
	}
	b.lanes = lanes
}

// stuckLane returns what one partition has waited for too long, or "".
func (b *backlog) stuckLane(ctx context.Context, at places) Wait {
	if b.busy { // as after an outage, through which all partitions have waited
		return ""
	}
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
