package console

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/millrace-io/millrace/internal/client/scan"
	"github.com/millrace-io/millrace/internal/kafka/record"
)

// The bounds of one answer. A search that reaches one returns a cursor to continue.
const (
	searchTime    = 5 * time.Second
	searchBytes   = 128 << 20 // that the brokers send
	searchRecords = 500_000
)

const (
	// windowAim is the target size in bytes of the next window of a backward search. A window that would exceed windowCost is made smaller.
	windowAim  = 2 * scan.MaxChunk
	windowCost = 2 * windowAim
)

// search looks through partitions in the order of time: from the oldest record on, or from the newest back. It holds what it has
// found, and never a whole batch decompressed.
//
// The records of one partition are ordered by offset, and mostly also by timestamp. So the search merges the partitions: the first match in one
// partition is the next result as soon as all other partitions have been read up to its timestamp.
type search struct {
	scan.Walker
	back     bool
	limit    int // records in the answer
	filtered bool
	lanes    []*partitionScan
	fetch    func(context.Context, []scan.PartitionRequest) ([]scan.Chunk, error)
	// match returns what is shown of a record, nil for one that is not looked for.
	match func(*scan.Record) *recordLine
}

// partitionScan is the state of reading one partition.
type partitionScan struct {
	partition  int32
	start, end int64 // of the log
	// next is the position of the search. Forwards, all offsets before it have been read; backwards, all offsets from it on.
	next   int64
	time   int64 // of the last record that was read
	begun  bool  // time is known
	found  []*recordLine
	passed int64 // how many records lie between the scan's first offset and next
	want   int   // how many matches found may hold; it grows if they are used up quickly
	bytes  int32 // the size of the next fetch
	empty  bool  // the last fetch returned nothing, maybe because other partitions filled the response

	// A log can be read backwards only in windows. The current window is [low, next), and its offsets before read have been read.
	low, read int64
	step      int64 // how many offsets the next window has
	held      []*recordLine
	truncated bool // held had no space for the first ones
	records   int
	cost      int64
	oldest    int64 // the time of the first record
}

// newSearch begins at the offset of each scan's next.
func newSearch(back bool, limit int, filtered bool, lanes []*partitionScan) *search {
	s := &search{back: back, limit: limit, filtered: filtered, lanes: lanes}
	s.Meter = scan.Budget{Time: searchTime, Bytes: searchBytes, Records: searchRecords}.Start()
	for _, l := range lanes {
		l.want, l.bytes = limit/len(lanes)+1, scan.MinChunk
		l.step = int64(l.want)
		if filtered {
			l.step, l.bytes = 1000, scan.MaxChunk
		}
		l.low = -1
	}
	return s
}

// done reports whether the scan is read to its end.
func (s *search) done(l *partitionScan) bool {
	if s.back {
		return l.next <= l.start
	}
	return l.next >= l.end
}

// before reports whether a time comes before another one in the answer.
func (s *search) before(a, b int64) bool {
	if s.back {
		return a > b
	}
	return a < b
}

// run returns the records of one answer, and whether there may be more.
func (s *search) run(ctx context.Context) (list []*recordLine, more bool, err error) {
	list = []*recordLine{}
	for len(list) < s.limit {
		l, unread := s.choose()
		if l != nil {
			list = append(list, l.take())
			continue
		}
		if len(unread) == 0 || s.Meter.Check() != nil {
			break
		}
		if err := s.advance(ctx, unread); err != nil {
			return nil, false, err
		}
	}
	for len(list) < s.limit { // it stopped early: what was found is shown, though something may come between
		l := s.first()
		if l == nil {
			break
		}
		list = append(list, l.take())
	}
	return list, slices.ContainsFunc(s.lanes, func(l *partitionScan) bool { return len(l.found) > 0 || !s.done(l) }), nil
}

// searched returns how many records lie between the beginning and the positions. Some were read twice, and some lie beyond.
func (s *search) searched() (n int64) {
	for _, l := range s.lanes {
		if len(l.found) > 0 {
			n += l.found[0].passed
		} else {
			n += l.passed
		}
	}
	return n
}

// first returns the scan whose first found record comes before those of the others.
func (s *search) first() *partitionScan {
	var best *partitionScan
	for _, l := range s.lanes {
		if len(l.found) > 0 && (best == nil || s.before(l.found[0].Timestamp, best.found[0].Timestamp)) {
			best = l
		}
	}
	return best
}

// choose returns the scan that has the next record, or those that must be read before that is known.
func (s *search) choose() (*partitionScan, []*partitionScan) {
	best := s.first()
	var unread []*partitionScan
	for _, l := range s.lanes {
		if len(l.found) == 0 && !s.done(l) && (best == nil || !l.begun || s.before(l.time, best.found[0].Timestamp)) {
			unread = append(unread, l)
		}
	}
	if len(unread) > 0 {
		return nil, unread
	}
	return best, nil
}

func (l *partitionScan) take() *recordLine {
	r := l.found[0]
	l.found = l.found[1:]
	return r
}

// position is where another search goes on, after what was taken.
func (s *search) position(l *partitionScan) int64 {
	switch {
	case len(l.found) == 0:
		return l.next
	case s.back:
		return l.found[0].Offset + 1
	}
	return l.found[0].Offset
}

// advance reads a chunk of each scan.
func (s *search) advance(ctx context.Context, lanes []*partitionScan) error {
	// Those that got nothing come first: a request brings at least one batch for its first partition.
	slices.SortStableFunc(lanes, func(a, b *partitionScan) int { return cmp.Compare(btoi(b.empty), btoi(a.empty)) })
	requests := make([]scan.PartitionRequest, 0, len(lanes))
	byPartition := make(map[int32]*partitionScan, len(lanes))
	for _, l := range lanes {
		offset := l.next
		if s.back {
			if l.low < 0 {
				l.open()
			}
			offset = l.read
		}
		requests = append(requests, scan.PartitionRequest{Partition: l.partition, Offset: offset, Bytes: l.bytes})
		l.bytes = min(2*l.bytes, scan.MaxChunk)
		byPartition[l.partition] = l
	}
	chunks, err := s.fetch(ctx, requests)
	if err != nil {
		return err
	}
	for _, p := range chunks {
		l := byPartition[p.Partition]
		s.Meter.Fetched += int64(len(p.Batches))
		if p.Gone >= 0 {
			s.lost(l, p.Gone)
			continue
		}
		if l.empty = len(p.Batches) == 0 && !p.First; l.empty {
			continue
		}
		step := s.forward
		if s.back {
			step = s.backward
		}
		on, err := step(ctx, l, p)
		switch {
		case err != nil:
			return err
		case !on && p.First && s.Meter.Late() == nil: // a broker always sends the first batch whole
			return fmt.Errorf("the leader of partition %d sends only a part of a batch", l.partition)
		}
		l.empty = !on
	}
	return nil
}

func btoi(b bool) int {
	if b {
		return 1
	}
	return 0
}

// lost moves on where the log does not have what was asked for: its start has moved on, or it has become shorter.
func (s *search) lost(l *partitionScan, start int64) {
	switch {
	case s.back && start > l.read:
		l.start, l.next = start, max(l.next, start)
	case s.back:
		l.next = l.low
	case start > l.next:
		l.start, l.next = start, min(start, l.end)
	default:
		l.next = l.end
	}
	l.low = -1
}

// forward takes the next records of a scan. It reports whether there was a whole batch.
func (s *search) forward(ctx context.Context, l *partitionScan, p scan.Chunk) (on bool, err error) {
	if len(p.Batches) == 0 {
		l.next = l.end // compaction or a transaction has left nothing there
		return true, nil
	}
	was, ended := l.next, false
	l.next, err = s.Walk(ctx, p, l.next, func(r *scan.Record) bool {
		if ended = r.Offset >= l.end; ended {
			return false
		}
		l.time, l.begun = r.Timestamp, true
		if line := s.match(r); line != nil {
			line.passed, l.found = l.passed, append(l.found, line)
		}
		l.passed++
		return len(l.found) < l.want
	})
	if ended { // records that have come since
		l.next = l.end
	}
	if len(l.found) >= l.want {
		l.want = min(2*l.want, s.limit)
	}
	return l.next > was, err
}

// open begins a window.
func (l *partitionScan) open() {
	l.low = max(l.start, l.next-l.step)
	l.read, l.held, l.truncated, l.records, l.cost, l.oldest = l.low, nil, false, 0, 0, l.time
}

// backward takes a part of a window, and closes it when it is read. It reports whether there was a whole batch.
func (s *search) backward(ctx context.Context, l *partitionScan, p scan.Chunk) (on bool, err error) {
	was, from := l.read, l.read
	if s.filtered && l.read == l.low {
		// The first batch comes whole. Reading it once is better than once for each window in it.
		if b, _, err := record.Next(p.Batches); err == nil && b != nil && b.BaseOffset() < l.low {
			l.low = max(l.start, b.BaseOffset())
			from = l.low
		}
	}
	if len(p.Batches) == 0 {
		l.read = l.next
	} else {
		within := false
		l.read, err = s.Walk(ctx, p, from, func(r *scan.Record) bool {
			if r.Offset >= l.next {
				return false
			}
			if within = true; l.records == 0 {
				l.oldest = r.Timestamp
			}
			l.records++
			if line := s.match(r); line != nil {
				line.passed = int64(l.records) // counted from the beginning of the window until it is closed
				if l.held = append(l.held, line); len(l.held) > l.want {
					l.held, l.truncated = l.held[1:], true
				}
			}
			return true
		})
		if within {
			l.cost += int64(len(p.Batches))
		}
	}
	switch {
	case err != nil || l.read <= was:
		return false, err
	case l.read < l.next:
		l.narrow()
	default:
		s.close(l)
	}
	return true, nil
}

// narrow tries a smaller window where the rest of this one would cost too much.
func (l *partitionScan) narrow() {
	span, done := l.next-l.low, l.read-l.low
	each := float64(l.cost) / float64(done) // of an offset
	if span <= 1 || each*float64(span) <= windowCost {
		return
	}
	l.step = min(max(1, int64(windowAim/each)), span/2)
	l.low = -1
}

// close hands over what a window had, the newest first.
func (s *search) close(l *partitionScan) {
	span := float64(l.next - l.low)
	step := 8 * span
	if l.cost > 0 {
		step = min(step, span*windowAim/float64(l.cost))
	}
	if !s.filtered && l.records > 0 {
		step = min(step, span*float64(l.want)/float64(l.records))
	}
	l.step = max(1, int64(step))
	l.next, l.time, l.begun = l.low, l.oldest, l.begun || l.records > 0
	l.passed += int64(l.records)
	for _, line := range l.held {
		line.passed = l.passed - line.passed
	}
	if l.truncated { // the others are read again when there is space
		l.next, l.time, l.passed = l.held[0].Offset, l.held[0].Timestamp, l.held[0].passed+1
		l.want = min(2*l.want, s.limit)
	}
	slices.Reverse(l.held)
	l.found, l.held, l.low = append(l.found, l.held...), nil, -1
}
