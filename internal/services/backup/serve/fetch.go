package serve

import (
	"cmp"
	"slices"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/internal/services/backup/format"
	"github.com/millrace-io/millrace/internal/system/retry"
)

const (
	maxResponseBytes = 16 << 20
	fetchesAtOnce    = 8
	// waitMax limits the delay before an empty fetch response. No new records can arrive, but without a delay a client would poll in a tight
	// loop.
	waitMax = 500 * time.Millisecond
)

// cursor is a partition of a fetch that has not reached its end.
type cursor struct {
	log      *partition
	response *wire.FetchResult
	offset   int64 // all batches before it are in the answer, or hidden
	maxBytes int
	full     bool
	parts    cached // the batches of the answer
	last     int64  // the offset after the answer's last batch; at first, the asked offset
}

// fetch is one request in progress.
type fetch struct {
	*Server
	cursors         []*cursor
	link, committed bool
	size, maxBytes  int // of all batches so far, hidden ones included
	builder         record.Builder
	decompressor    record.Decompressor
}

// fetch returns the answers for the partitions of each topic.
func (s *Server) fetch(request *wire.FetchRequest, link bool) (all [][]wire.FetchResult) {
	f := fetch{Server: s, link: link, committed: request.IsolationLevel == int8(kafka.ReadCommitted),
		maxBytes: min(int(request.MaxBytes), maxResponseBytes)}
	refused := false
	for _, requested := range request.Topics {
		t, responses := cmp.Or(s.byName[requested.Topic], s.byID[requested.TopicID]), make([]wire.FetchResult, len(requested.Partitions))
		for i, p := range requested.Partitions {
			f.begin(t.log(p.Partition), p, &responses[i])
			refused = refused || responses[i].Err != kafka.None
		}
		all = append(all, responses)
	}
	if len(f.cursors) == 0 && !refused {
		_ = retry.Sleep(s.ctx, min(time.Duration(request.MaxWaitMs)*time.Millisecond, waitMax))
	}
	f.fill()
	return all
}

func (f *fetch) begin(p *partition, requested wire.FetchRequestPartitions, response *wire.FetchResult) {
	*response = wire.NewFetchResult()
	response.Partition = requested.Partition
	if p == nil {
		response.Err = kafka.UnknownTopicOrPartition
		return
	}
	response.LogStartOffset, response.LastStableOffset, response.HighWatermark = p.Start, p.End, p.End
	if offset := requested.FetchOffset; offset < p.Start || offset > p.End {
		response.Err = kafka.OffsetOutOfRange
	} else if offset < p.End {
		c := &cursor{log: p, response: response, offset: offset, last: offset, maxBytes: int(requested.PartitionMaxBytes)}
		if f.link && c.maxBytes > 1 { // a link takes more than it asks for, and a pack may have little else than this partition
			c.maxBytes = f.maxBytes
		}
		f.cursors = append(f.cursors, c)
	}
}

// fill gives at least one cursor a batch or an error. A link takes an empty answer about one partition for a hole up to the end.
func (f *fetch) fill() {
	f.fetching <- struct{}{}
	defer func() { <-f.fetching }()
	for more := true; more && f.size == 0; { // a piece may end with offsets that compaction has removed
		runs := f.window(f.cursors)
		more = len(runs) > 0 && f.takeRuns(runs[:min(len(runs), windowRuns/2)])
	}
	for _, c := range f.cursors {
		// An empty batch leads the client over offsets without records. A link would store it, so it gets one only at the end.
		if c.response.Err == kafka.None && c.last < c.offset && (c.offset == c.log.End || !f.link) {
			c.parts = append(c.parts, record.Emptied(nil, f.placeholder(c)))
		}
		if len(c.parts) > 0 {
			c.response.Records = c.parts
		}
	}
}

func (f *fetch) placeholder(c *cursor) *record.Header {
	h := &record.Header{BaseOffset: c.offset - 1, LeaderEpoch: record.NoLeaderEpoch, Magic: 2, MaxTimestamp: record.NoTimestamp,
		ProducerID: kafka.NoProducerID, ProducerEpoch: kafka.NoProducerEpoch, BaseSequence: -1}
	if c.offset == c.log.End {
		h.LeaderEpoch = c.log.epoch
	}
	return h
}

// takeRuns reports whether the fetch may continue. A consumer gets the batches before a failed piece, and the error with its next
// fetch. Its other partitions continue after a loss; any other failure may take seconds for each of them.
func (f *fetch) takeRuns(runs []*run) bool {
	for _, r := range runs {
		for _, step := range r.steps {
			c := step.cursor
			if f.size > 0 && f.size >= f.maxBytes {
				return false
			}
			if c.full {
				continue
			}
			err := f.take(c, r.extent, step.Located)
			if err == nil {
				continue
			}
			if f.link || len(c.parts) == 0 {
				c.response.Err, c.parts = f.storageError(err), nil
			}
			if f.link || format.StateOf(err) != format.Lost {
				return false
			}
			c.full = true
		}
	}
	return true
}

// take adds the batches of a piece to an answer, as far as they fit. The first batch of a response always does (KIP-74).
func (f *fetch) take(c *cursor, e *extent, l format.Located) error {
	for b, err := range f.batches(c.log, e, l, c.offset) {
		if err != nil {
			return err
		}
		if c.full = f.size > 0 && b.Length > min(c.maxBytes, f.maxBytes-f.size); c.full {
			if b.Length > f.maxBytes-f.size {
				f.maxBytes = 0
			}
			return nil
		}
		hidden, err := f.hides(c.log, l, b)
		if err != nil {
			return err
		}
		shown, err := f.withoutErased(c.log, b)
		if err != nil {
			return err
		}
		f.size, c.maxBytes, c.offset = f.size+b.Length, c.maxBytes-b.Length, b.NextOffset()
		if !hidden {
			c.add(f.postponed(shown))
		}
	}
	c.offset = min(l.Next, c.log.End)
	return nil
}

// postponed returns a batch with the view's delete horizon, if it has an earlier one.
func (f *fetch) postponed(b batch) []byte {
	if b.Magic < 2 || !b.HasDeleteHorizon() || b.BaseTimestamp >= f.view.HorizonMs || b.Count == 0 {
		return b.bytes
	}
	rebuilt, err := f.builder.Thin(nil, b.bytes, f.view.HorizonMs, slices.Repeat([]bool{true}, int(b.Count)), &f.decompressor)
	if err != nil { // a cleaner cannot read these records either
		return b.bytes
	}
	return rebuilt
}

// add appends a batch. Batches that follow each other in a piece form one part.
func (c *cursor) add(batch []byte) {
	c.last = c.offset
	if n := len(c.parts); n > 0 {
		if part := c.parts[n-1]; cap(part) > len(part) && &part[:cap(part)][len(part)] == &batch[0] {
			c.parts[n-1] = part[:len(part)+len(batch)]
			return
		}
	}
	c.parts = append(c.parts, batch)
}

func (f *fetch) hides(p *partition, l format.Located, b batch) (bool, error) {
	switch {
	case f.link || b.Magic < 2:
		return false, nil
	case b.bytes.Control():
		return b.bytes.IsOpened(), nil
	case f.committed && b.bytes.Transactional():
		committed, err := f.commits(p, l, b)
		return !committed, err
	}
	return false, nil
}
