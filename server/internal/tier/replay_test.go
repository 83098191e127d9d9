package tier

import (
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace-io/millrace/internal/dev/testrun/heap"
	"github.com/millrace-io/millrace/internal/kafka"
)

const (
	replayChunk   = 16 << 10
	replayCache   = 128 * replayChunk
	replayLatency = 50 * time.Millisecond
	replayReaders = 10
)

// replay is a topic in a slow store. A chunk has two batches of one record.
type replay struct {
	t          *testing.T
	partitions []*Partition
	gets       atomic.Int64
}

func newReplay(t *testing.T, partitions, chunks int) *replay {
	r, l := &replay{t: t}, &local{}
	tier := open(t, &Fail{NewMemory(), func(op, _ string) error {
		if op == "get" {
			r.gets.Add(1)
			time.Sleep(replayLatency)
		}
		return nil
	}})
	tier.chunkBytes, tier.chunks.limit, tier.chunks.maxReach = replayChunk, replayCache, 16
	tier.Limit(Limits{Fetches: replayReaders})
	for range 2 * chunks {
		l.append(1, 1, 1000, make([]byte, replayChunk/2-100))
	}
	segment := l.segment(0, l.end(), 1)
	for i := range int32(partitions) {
		p := tier.Partition(kafka.TopicPartition{Topic: "t", Partition: i}, ordersID, Era{})
		must(t, p.Load(t.Context(), l.view()))
		upload(t, p, segment)
		r.partitions = append(r.partitions, p)
	}
	return r
}

// consume reads partitions up to an offset, with a pause between its fetches. Each fetch asks for one batch of every partition.
func (r *replay) consume(partitions []*Partition, to int64, pause time.Duration) {
	offsets := make([]int64, len(partitions))
	for behind := true; behind; time.Sleep(pause) {
		behind = false
		for i, p := range partitions {
			if offsets[i] == to {
				continue
			}
			behind = true
			s, err := p.Read(offsets[i], 1, true, nil)
			if errors.Is(err, ErrComing) {
				continue
			}
			must(r.t, err)
			s.Range.Release()
			offsets[i] = s.NextOffset
		}
	}
}

// A consumer of more partitions than there are requests at once stays within the cache, and downloads little twice.
func TestAReplayIsBoundedOnTheHeap(t *testing.T) {
	const partitions, chunks = 50, 40
	for _, pause := range []time.Duration{10 * time.Millisecond, time.Second, time.Minute} {
		synctest.Test(t, func(t *testing.T) {
			r := newReplay(t, partitions, chunks)
			grown, during := heap.Watch(), make(chan int64, 1)
			time.AfterFunc(partitions*chunks/replayReaders*replayLatency*3/4, func() { during <- grown() })
			r.consume(r.partitions, 2*chunks, pause)
			if peak := max(<-during, grown()); peak > replayCache*5/4 {
				t.Errorf("with pauses of %v, the heap has grown by %d bytes for a cache of %d", pause, peak, replayCache)
			}
			if gets := r.gets.Load(); gets > partitions*chunks*11/10 {
				t.Errorf("with pauses of %v, %d requests have read %d chunks", pause, gets, partitions*chunks)
			}
		})
	}
}

func TestReadAheadOutlastsConsumersThatStopEarly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const chunks = 60
		r := newReplay(t, 22, chunks)
		replayOf := func(i int, to int64) time.Duration {
			begun := time.Now()
			r.consume(r.partitions[i:i+1], to, time.Millisecond)
			return time.Since(begun)
		}
		before := replayOf(20, 2*chunks)
		for i := range 20 {
			replayOf(i, 30)
		}
		time.Sleep(abandonedAfter)
		if after := replayOf(21, 2*chunks); after > before*5/4 || before > chunks*replayLatency/3 {
			t.Errorf("a replay took %v, and takes %v after 20 consumers that have stopped early", before, after)
		}
	})
}

func TestSmallIndexesAreBoundedOnTheHeap(t *testing.T) {
	l := (&local{}).grow(1, 1)
	tier := open(t, NewMemory())
	p := load(t, tier, l)
	upload(t, p, l.segment(0, 1, 1))
	grown := heap.Watch()
	for range 10_000 {
		s := *p.view.Load().row[0].segment // the cache knows a segment by its address
		_, err := p.epochsOf(t.Context(), &s)
		must(t, err)
	}
	if size := grown(); size > tier.indexes.limit*5/4 {
		t.Errorf("the heap has grown by %d bytes for a cache of %d", size, tier.indexes.limit)
	}
}
