package format

import (
	"context"
	"slices"

	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/system/parallel"
)

// DropUndecided turns the batches of the transactions that are open where a hole begins into holes. Their marker may be in that hole,
// and a reader would then give them the outcome of the producer's next transaction. It returns the topics that have such batches.
func (x *Index) DropUndecided(ctx context.Context) (topics []string, _ error) {
	byCopy := map[CopyID][]Hole{}
	for _, h := range x.Holes {
		byCopy[h.Copy] = append(byCopy[h.Copy], h)
	}
	for id, holes := range byCopy {
		lasts, err := x.undecided(ctx, holes)
		if err != nil {
			return nil, err
		}
		if len(lasts) == 0 {
			continue
		}
		if err := x.drop(ctx, holes[0], lasts); err != nil {
			return nil, err
		}
		topics = append(topics, x.copies[id].partition.Topic)
	}
	x.sortHoles()
	slices.Sort(topics)
	return slices.Compact(topics), nil
}

// undecided returns the sorted last offsets of the batches that have no marker before one of the holes of their copy.
func (x *Index) undecided(ctx context.Context, holes []Hole) (lasts []int64, _ error) {
	start := x.copies[holes[0].Copy].cut.Start
	var pieces []Located
	for l := range x.Pieces(holes[0].Copy, start) {
		if l.Transactional && l.First < holes[len(holes)-1].First {
			pieces = append(pieces, l)
		}
	}
	open := map[int64][]int64{} // by producer
	giveUp := func() {
		for _, batches := range open {
			lasts = append(lasts, batches...)
		}
		clear(open)
	}
	read := func(ctx context.Context, l Located) ([][]byte, error) { return x.Read(ctx, l) }
	err := parallel.Ahead(ctx, pieces, packReadsAtOnce, read, func(l Located, data [][]byte, err error) error {
		if err != nil {
			return err
		}
		for ; holes[0].First <= l.First; holes = holes[1:] {
			giveUp()
		}
		return trackTransactions(open, data[0], start)
	})
	giveUp()
	slices.Sort(lasts)
	return lasts, err
}

// trackTransactions adds the last offsets of transactional batches from start on to open, and removes those that a marker ends.
func trackTransactions(open map[int64][]int64, batches []byte, start int64) error {
	for len(batches) > 0 {
		h, rest, err := record.Split(batches)
		if err != nil {
			return err
		}
		switch b := record.Batch(batches[:h.Length]); {
		case h.Magic < 2 || h.Count == 0 || h.NextOffset() <= start:
		case b.Control():
			if _, ends, err := b.Marker(nil); err != nil {
				return err
			} else if ends {
				delete(open, h.ProducerID)
			}
		case b.Transactional():
			open[h.ProducerID] = append(open[h.ProducerID], h.NextOffset()-1)
		}
		batches = rest
	}
	return nil
}

// drop indexes the copy of a hole again, without the batches that have some last offsets. Each becomes a hole with the same cause.
func (x *Index) drop(ctx context.Context, like Hole, lasts []int64) error {
	c := x.copies[like.Copy]
	pieces := slices.Collect(x.Pieces(like.Copy, c.cut.Start))
	*c = indexedCopy{partition: c.partition, cut: c.cut}
	for _, l := range pieces {
		if len(lasts) == 0 || lasts[0] >= l.Next {
			c.add(l, &x.shelf)
			continue
		}
		data, err := x.Read(ctx, l)
		if err != nil {
			return err
		}
		part, rest := l, data[0]
		part.Length = 0
		endPart := func(next int64) {
			if part.Length > 0 {
				part.Next, part.CRC = next, Checksum(data[0][part.Position-l.Position:][:part.Length])
				c.add(part, &x.shelf)
			}
		}
		for len(rest) > 0 {
			var h record.Header
			if h, rest, err = record.Split(rest); err != nil {
				return err
			}
			if len(lasts) == 0 || lasts[0] != h.NextOffset()-1 {
				part.Length, part.Epoch = part.Length+int64(h.Length), h.LeaderEpoch
				continue
			}
			endPart(h.BaseOffset)
			like.First, like.Next = max(h.BaseOffset, c.cut.Start), h.NextOffset()
			x.Holes, lasts = append(x.Holes, like), lasts[1:]
			part.First, part.Position, part.Length = h.NextOffset(), l.end()-int64(len(rest)), 0
		}
		endPart(l.Next)
	}
	return nil
}
