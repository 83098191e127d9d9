package scan

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/millrace-io/millrace/internal/client/unpack"
	"github.com/millrace-io/millrace/internal/system/retry"
)

const (
	// Endless is the To of a range that includes the records to come.
	Endless = math.MaxInt64
	// idlePause is the interval of fetches that bring nothing.
	idlePause = 100 * time.Millisecond
	// growthPause is the interval in which a scan that follows a topic looks for new partitions.
	growthPause = 5 * time.Second
)

// ErrSkipPartition is returned by the function of Scan.Run or Tail.Read to skip the rest of the record's partition.
var ErrSkipPartition = errors.New("skip the rest of the partition")

var errTorn = errors.New("its leader sends only a part of a batch")

// Scan reads ranges of a topic from the oldest record on. The records of one partition come in order.
type Scan struct {
	Walker
	// Fetched is called after the records of each round of fetches. It may be nil.
	Fetched func() error
	// Added returns the range to read of a partition that the topic gets while the scan runs. If it is nil, new partitions are not read.
	Added func(partition int32) Range

	topic       *Topic
	open        []*remainingRange
	known       int       // partitions
	lastChecked time.Time // for new partitions
	stalled     time.Time // since when no range that has an end has moved; zero while they do
}

// remainingRange is what is left of a range.
type remainingRange struct {
	Range
	bytes  int32 // to ask for next
	served int   // the last round in which it was first or got records
}

// Scan prepares a scan, which spends from the meter.
func (t *Topic) Scan(ranges []Range, m *Meter) *Scan {
	s := &Scan{Walker: Walker{Meter: m, Unpacked: unpack.LimitOf(t.Client)}, topic: t, known: len(t.Detail.Partitions), lastChecked: time.Now()}
	for _, r := range ranges {
		s.open = append(s.open, &remainingRange{Range: r, bytes: MinChunk})
	}
	return s
}

// Run calls each for every record. If it returns nil and Problems is empty, it has handed out every record of the ranges. The error is an
// *Exhausted, the error of each, that of the context, or that of a partition that cannot be read.
func (s *Scan) Run(ctx context.Context, each func(*Record) error) error {
	within, cancel := s.Meter.Within(ctx)
	defer cancel()
	err := s.run(within, each)
	switch {
	case err == nil || within.Err() == nil:
		return err
	case ctx.Err() != nil:
		return ctx.Err()
	case errors.Is(err, context.DeadlineExceeded):
		return cmp.Or(s.Meter.Late(), err)
	}
	return err
}

func (s *Scan) run(ctx context.Context, each func(*Record) error) error {
	for round := 1; ; round++ {
		s.open = slices.DeleteFunc(s.open, func(p *remainingRange) bool { return p.From >= p.To })
		if len(s.open) == 0 {
			return nil
		}
		if err := s.Meter.Check(); err != nil {
			return err
		}
		moved, err := s.round(ctx, round, each)
		if err == nil && s.Fetched != nil {
			err = s.Fetched()
		}
		if err == nil {
			err = s.grow(ctx)
		}
		if err == nil {
			err = s.rest(ctx, moved)
		}
		if err != nil {
			return err
		}
	}
}

// round fetches once from each leader, and reports whether a partition has moved on.
func (s *Scan) round(ctx context.Context, round int, each func(*Record) error) (moved bool, err error) {
	// The partitions that have waited longest come first: a response is filled in the order of the request.
	slices.SortStableFunc(s.open, func(a, b *remainingRange) int { return cmp.Compare(a.served, b.served) })
	requests, remaining := make([]PartitionRequest, len(s.open)), make(map[int32]*remainingRange, len(s.open))
	maxBytes := int64(MaxChunk)
	if m := s.Meter; m.Bytes > 0 {
		maxBytes = min(maxBytes, (m.Bytes-m.Fetched)/int64(len(s.open))+1)
	}
	for i, p := range s.open {
		requests[i], remaining[p.Partition] = PartitionRequest{Partition: p.Partition, Offset: p.From, Bytes: min(p.bytes, int32(maxBytes))}, p
		p.bytes = min(2*p.bytes, MaxChunk)
	}
	chunks, err := s.topic.fetchInTurn(ctx, requests)
	if err != nil {
		return false, err
	}
	for _, c := range chunks {
		s.Meter.Fetched += int64(len(c.Batches))
	}
	for _, c := range chunks {
		p := remaining[c.Partition]
		if p == nil {
			continue
		}
		was := p.From
		if err := s.take(ctx, p, c, each); err != nil {
			return false, err
		}
		if p.From > was || c.First {
			p.served = round
		}
		moved = moved || p.From > was
	}
	return moved, nil
}

// take hands out the records of a chunk, and advances its remaining range.
func (s *Scan) take(ctx context.Context, p *remainingRange, c Chunk, each func(*Record) error) error {
	switch {
	case c.Gone > p.From:
		s.Mention("Offsets %d to %d of partition %d were deleted before they were read.", p.From, min(c.Gone, p.To)-1, p.Partition)
		p.From = c.Gone
		return nil
	case c.Gone >= 0 && p.To != Endless:
		s.Mention("Partition %d has lost its records from offset %d on.", p.Partition, p.From)
		p.From = p.To
		return nil
	case c.Gone >= 0:
		return s.topic.failed(p.Partition, fmt.Errorf("it has lost its records before offset %d", p.From))
	case len(c.Batches) == 0 && c.First && c.End > p.From:
		p.From, s.Gaps = c.End, true // compaction has removed the last records of the log
		return nil
	case len(c.Batches) == 0:
		return nil
	}
	var failure error
	next, err := s.Walk(ctx, c, p.From, func(r *Record) bool {
		if r.Offset >= p.To {
			s.Meter.Read--
			return false
		}
		failure = each(r)
		return failure == nil && r.Offset+1 < p.To
	})
	switch {
	case failure == ErrSkipPartition:
		next, failure = p.To, nil
	case next == p.From && c.First && err == nil: // a broker always sends the first batch whole
		err = s.topic.failed(p.Partition, errTorn)
	}
	p.From = next
	return cmp.Or(failure, err)
}

// rest pauses after a round that brought nothing, and fails if records that should be there do not come.
func (s *Scan) rest(ctx context.Context, moved bool) error {
	waiting := slices.IndexFunc(s.open, func(p *remainingRange) bool { return p.To != Endless })
	switch {
	case moved:
		s.stalled = time.Time{}
		return nil
	case s.Added != nil || waiting < 0:
	case s.stalled.IsZero():
		s.stalled = time.Now()
	case time.Since(s.stalled) > cmp.Or(s.topic.Timeout, defaultTimeout):
		return s.topic.failed(s.open[waiting].Partition, fmt.Errorf("its leader sends nothing for offset %d", s.open[waiting].From))
	}
	return retry.Sleep(ctx, idlePause)
}

// grow adds the partitions that are new.
func (s *Scan) grow(ctx context.Context) error {
	if s.Added == nil || time.Since(s.lastChecked) < growthPause {
		return nil
	}
	s.lastChecked = time.Now()
	if err := s.topic.refresh(ctx); err != nil && !passing(err) {
		return err
	}
	for ; s.known < len(s.topic.Detail.Partitions); s.known++ {
		s.open = append(s.open, &remainingRange{Range: s.Added(int32(s.known)), bytes: MinChunk})
	}
	return nil
}
