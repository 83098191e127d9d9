package tier

import (
	"bytes"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace-io/millrace/internal/dev/testrun/heap"
	"github.com/millrace-io/millrace/internal/kafka/wire"
)

// hold returns a range from an offset on. It fails the test if other ranges keep the cache full.
func (r *replay) hold(p *Partition, offset int64, maxBytes int) wire.Range {
	for begun := time.Now(); ; time.Sleep(replayLatency) {
		s, err := p.Read(offset, maxBytes, true, nil)
		if !errors.Is(err, ErrComing) || time.Since(begun) > abandonedAfter+time.Second {
			must(r.t, err)
			return s.Range
		}
	}
}

func TestStalledConsumersDoNotFillTheCache(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const chunks = 3 * replayCache / replayChunk
		r := newReplay(t, 1, chunks)
		p := r.partitions[0]
		r.consume(r.partitions, 6, time.Millisecond)
		first := r.hold(p, 1, 2*replayChunk) // it begins and ends in the middle of a chunk
		defer first.Release()
		want, got := make([]byte, first.Len()), make([]byte, first.Len())
		_, err := first.ReadAt(want, 0)
		must(t, err)

		grown := heap.Watch()
		var stalled []wire.Range
		for i := range int64(chunks) {
			stalled = append(stalled, r.hold(p, 2*i, 1))
		}
		if size := grown(); size > replayCache*5/4 {
			t.Errorf("the heap has grown by %d bytes for a cache of %d", size, replayCache)
		}

		gets := r.gets.Load()
		for at := 0; at < len(got); at += 1000 {
			_, err := first.ReadAt(got[at:min(at+1000, len(got))], int64(at))
			must(t, err)
		}
		if gets = r.gets.Load() - gets; !bytes.Equal(got, want) || gets != 3 {
			t.Errorf("a consumer that resumes has needed %d requests for 3 chunks; its bytes are correct: %t", gets, bytes.Equal(got, want))
		}

		must(t, p.t.options.Store.Delete(t.Context(), p.view.Load().row[0].key(logSuffix)))
		if _, err := stalled[10].ReadAt(got[:1], 0); !errors.Is(err, ErrMissing) {
			t.Errorf("a consumer that resumes in a deleted segment gets %v", err)
		}
		for _, held := range stalled {
			held.Release()
		}
	})
}
