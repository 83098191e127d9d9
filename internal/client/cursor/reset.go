package cursor

import (
	"cmp"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace-io/millrace/internal/system/retry"
)

const (
	minBackoff = 100 * time.Millisecond
	maxBackoff = 2 * time.Second
	// blockedInterval is the time between two lookups for a cursor in the state Blocked. Its log may grow, or its group may get an offset.
	blockedInterval = 5 * time.Second
)

// ErrNoOffset is the error of a partition without a position, with auto.offset.reset=none.
var ErrNoOffset = errors.New("the partition has no offset, and auto.offset.reset is none")

// Lookup has the requests that determine where to start reading one partition, and their results: the topic's metadata, the group's committed
// offset, and the log's offset range. Table.Lookups creates it, and the caller fills it in and passes it to Table.Found.
//
// The caller must request the metadata first, and report it to Table.Described. If the topic is recreated during the other requests, their
// offsets are then associated with the old topic id, and are discarded with it.
type Lookup struct {
	Turn
	Inherits bool // the group's committed offset must be fetched

	// The caller fills in the rest.
	Described    Topic
	Committed    Position // or Nowhere
	CommittedErr error
	Bounds       Bounds
	Young        bool  // the partition was created after the group started, as the owner knows from an earlier process; it is read from 0
	YoungErr     error // why the owner could not determine Young
}

// Bounds are the offsets of a partition that its leader returns for ListOffsets.
type Bounds struct {
	Start, End Position // End is the last stable offset with read_committed
	Since      Position // of the first record from Policy.Since on, or Nowhere
	Err        error
}

func (c *Cursor) waitsForLookup() bool {
	return c.State == Unplaced || c.State == Placing || c.State == Blocked
}

// Lookups returns the lookups that are due, for the partitions whose position has yet to be found or validated.
func (t *Table) Lookups(now time.Time) (all []Lookup) {
	for _, c := range t.sorted {
		if c.waitsForLookup() && !now.Before(c.retryAt) {
			inherits := c.State == Unplaced || c.State == Blocked && !c.At.Known()
			all = append(all, Lookup{Turn: Turn{c.Partition, c.turn}, Inherits: inherits, Committed: Nowhere})
		}
	}
	return all
}

// Deadline returns when the next lookup, or the next commit of an initial position (the state Pinning), is due. It returns limit if that is
// earlier.
func (t *Table) Deadline(limit time.Time) time.Time {
	for _, c := range t.sorted {
		if (c.waitsForLookup() || c.State == Pinning) && c.retryAt.Before(limit) {
			limit = c.retryAt
		}
	}
	return limit
}

// Found applies the results of a lookup to the partition's cursor.
func (t *Table) Found(now time.Time, l Lookup) {
	c := t.at(l.Turn)
	if c == nil {
		return
	}
	err := t.identify(c, l)
	if err == nil && l.Inherits {
		err = t.inherit(c, l)
	}
	if err == nil {
		err = t.resolvePosition(c, l)
	}
	switch {
	case err == nil && t.Policy.Commits != OnRequest && c.due.Known() && c.due != c.Stored:
		t.enter(c, Pinning)
	case err == nil:
		t.enter(c, Reading)
	case errors.Is(err, ErrNoOffset), errors.Is(err, kerr.OffsetOutOfRange):
		t.enter(c, Blocked)
		c.Err, c.retryAt = err, now.Add(blockedInterval)
	default:
		if c.State != Blocked {
			c.Err = err
		}
		t.postpone(now, c)
	}
	if c.placed() {
		c.revokedFrom = Member{}
	}
}

func (t *Table) postpone(now time.Time, c *Cursor) {
	c.backoff = retry.Longer(c.backoff, minBackoff, maxBackoff)
	c.retryAt = now.Add(c.backoff)
	t.tick()
}

// identify gives a cursor the id of its topic. A position from another topic is dropped.
func (t *Table) identify(c *Cursor, l Lookup) error {
	switch {
	case errors.Is(l.Described.Err, kerr.UnknownTopicOrPartition) && c.TopicID != TopicID{}:
		return kerr.UnknownTopicID // as its leader says of a deleted topic
	case l.Described.Err != nil:
		return l.Described.Err
	case Differ(l.Described.ID, t.topics[c.Topic].id): // the response is old
		return kerr.InconsistentTopicID
	case c.Partition.Partition >= l.Described.Partitions:
		return kerr.UnknownTopicOrPartition
	case Differ(c.TopicID, l.Described.ID):
		t.forget(c)
	}
	c.TopicID = cmp.Or(l.Described.ID, c.TopicID)
	return nil
}

// inherit takes the group's offset. A position from an earlier assignment stays, with the commit that is due, unless another consumer
// has committed since.
func (t *Table) inherit(c *Cursor, l Lookup) error {
	switch {
	case l.CommittedErr != nil && c.origin == sought:
		return nil
	case l.CommittedErr != nil:
		return l.CommittedErr
	case c.origin != sought && l.Committed.Known() && (l.Committed.Offset != c.Stored.Offset || !c.At.Known()):
		t.jump(c, l.Committed, inherited)
		c.due = Nowhere
	case c.origin != sought && !l.Committed.Known(): // the rebalance may have come before the commit of the start
		t.pin(c)
	}
	c.Stored = l.Committed
	return nil
}

// resolvePosition applies auto.offset.reset. The first row that fits decides; "reset" is the start, the end, or the offset of Policy.Since.
//
//	position                                         earliest, latest, a time   none
//	none, in a young partition                       0                          0
//	none                                             reset                      ErrNoOffset
//	in range, or the leader does not say             it stays                   it stays
//	deleted, 0 of a young partition                  start                      start
//	deleted, and reached or KeepOldest               start                      OffsetOutOfRange
//	deleted                                          reset                      OffsetOutOfRange
//	beyond the end, with KeepOldest, not by hand     start                      OffsetOutOfRange
//	beyond the end                                   reset                      OffsetOutOfRange
//
// Only a refused fetch shows that a position is beyond the end, since an open transaction keeps End below valid offsets. A young
// partition begins at 0 without a lookup of the bounds: a leader with old metadata would list those of the deleted topic.
func (t *Table) resolvePosition(c *Cursor, l Lookup) error {
	if !c.At.Known() {
		return t.begin(c, l)
	}
	bounds, keepsOldest := l.Bounds, t.Policy.OutOfRange == KeepOldest && !t.has(resetsAfterDeletion)
	deleted, beyond := c.At.Offset < bounds.Start.Offset, c.refused && c.At.Offset > bounds.End.Offset
	switch {
	case !c.refused && (bounds.Err != nil || c.origin == young):
	case bounds.Err != nil:
		return bounds.Err
	case !deleted && !beyond:
		c.refused = false
	case t.Policy.Reset == None && c.origin != young:
		return kerr.OffsetOutOfRange
	case deleted && (keepsOldest || c.origin == young || c.origin == reached):
		t.skip(c, bounds.Start, bounds.Start)
	case deleted:
		t.skip(c, bounds.Start, t.reset(bounds))
	case keepsOldest && (c.origin == reached || c.At.Epoch >= 0):
		t.goBack(c, bounds.Start)
	default:
		t.goBack(c, t.reset(bounds))
	}
	return nil
}

// begin places a cursor that has no position.
func (t *Table) begin(c *Cursor, l Lookup) error {
	switch {
	case l.YoungErr != nil:
		return l.YoungErr
	case l.Young || t.isYoung(c.Partition):
		t.jump(c, Position{0, -1}, young)
	case t.Policy.Reset == None:
		return ErrNoOffset
	case l.Bounds.Err != nil:
		return l.Bounds.Err
	default:
		t.jump(c, t.reset(l.Bounds), reached)
	}
	t.pin(c)
	return nil
}

// reset returns the offset that auto.offset.reset selects.
func (t *Table) reset(b Bounds) Position {
	switch {
	case t.Policy.Reset == Earliest:
		return b.Start
	case t.Policy.Reset == ByTime && b.Since.Known() && b.Since.Offset < b.End.Offset:
		return b.Since
	}
	return b.End
}

// pin schedules the commit of a position. Otherwise the next owner would apply the reset again, and get a later one.
func (t *Table) pin(c *Cursor) {
	if t.Policy.Reset.SkipsAhead() && t.Policy.Commits != OnRequest && !t.has(keepsStartInMemory) {
		c.due = c.Done
	}
}

// skip moves a cursor forward over deleted records. The lease goes on.
func (t *Table) skip(c *Cursor, start, to Position) {
	t.notify(Notice{Kind: Deleted, Partition: c.Partition, From: c.At.Offset, To: start.Offset})
	if to.Offset > start.Offset {
		t.notify(Notice{Kind: LeftOut, Partition: c.Partition, From: start.Offset, To: to.Offset})
	}
	finished := c.Done.Offset == c.At.Offset
	c.At, c.origin, c.refused = to, reached, false
	if !finished {
		return
	}
	c.Done = to
	if t.Policy.OutOfRange != KeepOldest { // whose next owner finds the oldest record by itself
		t.pin(c)
	}
}

// goBack moves a cursor to an earlier offset, because the log ends before its position. Other records will get the known offsets,
// so another lease begins, and the group's offset is taken back.
func (t *Table) goBack(c *Cursor, to Position) {
	done := c.Done
	if done.Offset >= to.Offset {
		done = to
	}
	if t.Policy.Resume == AtFinished {
		to = done
	}
	t.notify(Notice{Kind: WentBack, Partition: c.Partition, From: c.At.Offset, To: to.Offset})
	t.jump(c, to, reached)
	c.Done, c.due = done, Nowhere
	if t.Policy.Commits != OnRequest && (c.Stored.Known() || t.Policy.Reset.SkipsAhead()) {
		c.due = done
	}
}
