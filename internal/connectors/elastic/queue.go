package elastic

import (
	"time"

	"github.com/millrace-io/millrace/connect"
)

// queue holds the waiting operations. It lets only one operation on a document be in flight, because a retry of the older one would
// otherwise overwrite the newer. It is not safe for concurrent use.
type queue struct {
	ready      []*operation
	bytes      int
	oldest     time.Time // when the first of ready came
	chains     map[target]*chain
	waiting    int // records whose operations are not finished, replaced ones too
	maxWaiting int // the limit of waiting

	conflicts conflicts
}

func newQueue(maxWaiting int) *queue {
	return &queue{chains: map[target]*chain{}, maxWaiting: maxWaiting,
		conflicts: conflicts{wait: conflictWait, open: map[target]*chain{}, revoked: map[connect.TopicPartition]int{}}}
}

// chain is the operations on one document.
type chain struct {
	current *operation
	sent    bool
	parked  bool // current was sent, and waits in conflicts
	overdue bool // current was in flight when its conflict was due
	next    []*operation
}

// full reports whether the queue takes no more operations.
func (q *queue) full() bool { return q.waiting >= q.maxWaiting }

// add takes an operation. If it replaces the whole document, the unsent operation before it is skipped, and both records are done
// together.
func (q *queue) add(op *operation, now time.Time) {
	q.waiting++
	op.revoked = q.conflicts.revoked[op.mark.TopicPartition()]
	if op.id == "" {
		q.push(op, now)
		return
	}
	c := q.chains[op.target]
	if c == nil {
		q.chains[op.target] = &chain{current: op}
		q.push(op, now)
		return
	}
	last := c.current
	if len(c.next) > 0 {
		last = c.next[len(c.next)-1]
	}
	if replaces(op, last) && (last != c.current || !c.sent) {
		if last == c.current {
			q.bytes += len(op.lines) - len(last.lines)
		}
		before := *last
		*last = *op
		last.replaced = &before
		return
	}
	c.next = append(c.next, op)
	q.supersede(c, now)
}

func replaces(op, before *operation) bool {
	whole := func(a action) bool { return a == doIndex || a == doDelete }
	return !op.diverted && !before.diverted && whole(op.action) && whole(before.action) && (op.version < 0 || op.version > before.version)
}

func (q *queue) push(op *operation, now time.Time) {
	if len(q.ready) == 0 {
		q.oldest = now
	}
	q.ready = append(q.ready, op)
	q.bytes += len(op.lines)
}

// again puts operations back at the front, to be sent once more.
func (q *queue) again(ops []*operation) {
	for _, op := range ops {
		q.bytes += len(op.lines)
		if c := q.chains[op.target]; c != nil && op.id != "" {
			c.sent = false
		}
	}
	q.ready = append(append(make([]*operation, 0, len(ops)+len(q.ready)), ops...), q.ready...)
	q.oldest = time.Time{} // they have waited long enough
}

// refused ends operations that their indices refused. If one had replaced another, that one is sent now.
func (q *queue) refused(ops []*operation, now time.Time) {
	var back []*operation
	for _, op := range ops {
		if op.replaced == nil {
			q.finished(op, now)
			continue
		}
		q.waiting--
		*op = *op.replaced
		back = append(back, op)
	}
	if len(back) > 0 {
		q.again(back)
	}
}

// finished ends an operation, with those that it has replaced; the next one on its document may go.
func (q *queue) finished(op *operation, now time.Time) {
	for one := op; one != nil; one = one.replaced {
		q.waiting--
	}
	if op.id == "" {
		return
	}
	delete(q.conflicts.open, op.target)
	if c := q.chains[op.target]; len(c.next) > 0 {
		c.overdue = false
		q.advance(c, now)
	} else {
		delete(q.chains, op.target)
	}
}

// advance makes the next operation on a document ready.
func (q *queue) advance(c *chain, now time.Time) {
	c.current, c.sent, c.next = c.next[0], false, c.next[1:]
	q.push(c.current, now)
}

// take returns the operations of the next request, in order. If no request is due, it returns the time until one is, or 0.
func (q *queue) take(now time.Time, documents int, bytes int64, linger time.Duration) (batch []*operation, wait time.Duration) {
	due := q.overwrite(now)
	if len(q.ready) == 0 {
		return nil, due
	}
	full := len(q.ready) >= documents || bytes >= 0 && int64(q.bytes) >= bytes || q.full()
	if left := linger - now.Sub(q.oldest); !full && left > 0 {
		if due > 0 {
			left = min(left, due)
		}
		return nil, left
	}
	size := int64(0)
	for len(batch) < min(documents, len(q.ready)) {
		op := q.ready[len(batch)]
		if size += int64(len(op.lines)); bytes >= 0 && size > bytes && len(batch) > 0 {
			break
		}
		batch = append(batch, op)
		q.bytes -= len(op.lines)
		if op.id != "" {
			q.chains[op.target].sent = true
		}
	}
	clear(q.ready[:len(batch)])
	if q.ready = q.ready[len(batch):]; len(q.ready) == 0 {
		q.ready = nil
	}
	q.oldest = now
	return batch, 0
}
