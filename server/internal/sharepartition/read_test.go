package sharepartition

import (
	"fmt"
	"testing"

	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/commitlog"
)

// aLog returns consecutive batches. Each has a number of records, and a transactional producer if the second number is above 0.
func aLog(from int64, batches ...[2]int) (all []byte) {
	for _, b := range batches {
		o := record.NewBuilderOptions()
		if o.BaseOffset = from; b[1] > 0 {
			o.ProducerID, o.ProducerEpoch, o.BaseSequence, o.Transactional = int64(b[1]), 0, 0, true
		}
		batch := record.NewBuilder(o)
		for range b[0] {
			batch.Append(record.Record{Value: make([]byte, 100)})
		}
		all = batch.Build(all)
		from += int64(b[0])
	}
	return all
}

func TestScan(t *testing.T) {
	log := aLog(10, [2]int{5, 0}, [2]int{1, 7}, [2]int{200, 0}, [2]int{1, 7}, [2]int{1, 0}, [2]int{1, 8}, [2]int{1, 7})
	for _, test := range []struct {
		from, last int64
		want       string
	}{
		{10, 10, "[{10 14 false}]"},
		{12, 15, "[{10 14 false} {15 15 true}]"},
		{10, 1000, "[{10 14 false} {15 15 true} {16 215 false} {216 216 true} {217 217 false} {218 218 false} {219 219 false}]"},
	} {
		s, err := scan(wire.BytesRange(log), test.from, test.last, []commitlog.AbortedTxn{{ProducerID: 7, FirstOffset: 15, LastOffset: 216}, {ProducerID: 8, FirstOffset: 300, LastOffset: 301}})
		if got := fmt.Sprint(s.batches); err != nil || got != test.want {
			t.Errorf("%d to %d: %s, %v", test.from, test.last, got, err)
		}
	}

	s, err := scan(wire.BytesRange(log), 10, 1000, nil)
	if err != nil {
		t.Fatal(err)
	}
	part := s.part(15, 100)
	bytes := make([]byte, part.Len())
	if _, err := part.ReadAt(bytes, 0); err != nil {
		t.Fatal(err)
	}
	first, rest, err := record.Next(bytes)
	if err != nil || first.BaseOffset() != 15 {
		t.Fatal(first, err)
	}
	if second, rest, err := record.Next(rest); err != nil || second.LastOffset() != 215 || len(rest) > 0 {
		t.Error(second, len(rest), err)
	}
}

// FuzzScan scans damaged logs. The batches must be in order and within the range.
func FuzzScan(f *testing.F) {
	log := aLog(10, [2]int{5, 0}, [2]int{1, 7}, [2]int{20, 0})
	f.Add(log, int64(10), int64(100))
	f.Add(log[:len(log)-10], int64(12), int64(30))
	f.Fuzz(func(t *testing.T, log []byte, from, last int64) {
		s, _ := scan(wire.BytesRange(log), from, last, []commitlog.AbortedTxn{{ProducerID: 7, FirstOffset: 15, LastOffset: 216}})
		for i, b := range s.batches {
			if b.Last < b.First || i > 0 && b.First <= s.batches[i-1].Last || s.ends[i] > len(log) {
				t.Fatalf("%+v, %v of %d", s.batches, s.ends, len(log))
			}
		}
	})
}
