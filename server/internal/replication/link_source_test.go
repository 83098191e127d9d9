package replication

import (
	"bytes"
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/internal/kafka/record"
)

// batch has records at these distances from its base offset.
func batch(base int64, epoch int32, value string, deltas ...int32) []byte {
	o := record.NewBuilderOptions()
	o.BaseOffset, o.LeaderEpoch = base, epoch
	b := record.NewBuilder(o)
	for _, d := range deltas {
		b.AppendAt(record.Record{OffsetDelta: d, Value: []byte(value)})
	}
	return b.Build(nil)
}

func TestVet(t *testing.T) {
	source := SourceState{LeaderEpoch: 5, HighWatermark: 100, End: 10, LastEpoch: 3}
	negative := batch(10, 3, "a", 0)
	copy(negative[23:], []byte{0xff, 0xff, 0xff, 0xfe})
	for _, c := range []struct {
		name    string
		records []byte
		refused string
		next    int64
		gaps    bool
	}{
		{name: "a torn tail", records: slices.Concat(batch(10, 3, "a", 0), batch(11, 4, "a", 0)[:40]), next: 11},
		{name: "beyond the watermark, which Kafka reads first", records: slices.Concat(batch(10, 3, "a", 0, 95), batch(106, 3, "a", 0)), next: 107, gaps: true},
		{name: "a gap", records: batch(20, 3, "a", 0), next: 21, gaps: true},
		{name: "a thinned seam", records: batch(5, 3, "a", 0, 4), next: 10},
		{name: "no epoch", records: batch(10, -1, "a", 0), next: 11},
		{name: "a gap beyond the watermark", records: batch(100, 3, "a", 0), refused: "high watermark is 100"},
		{name: "an offset that goes back", records: slices.Concat(batch(10, 3, "a", 0), batch(10, 3, "a", 0)), refused: "follows offset 10"},
		{name: "an epoch that goes back", records: batch(10, 2, "a", 0), refused: "after epoch 3"},
		{name: "an epoch above the leader's", records: batch(10, 6, "a", 0), refused: "its leader has 5"},
		{name: "a negative number of offsets", records: negative, refused: "for -1 offsets"},
	} {
		v, err := ValidateSource(c.records, source)
		if c.refused != "" {
			if err == nil || !strings.Contains(err.Error(), c.refused) {
				t.Errorf("%s: %v", c.name, err)
			}
		} else if err != nil || v.Next != c.next || v.Gaps != c.gaps || v.Epoch != 3 || !bytes.HasPrefix(c.records, v.Batches) {
			t.Errorf("%s: %+v, %v", c.name, v, err)
		}
	}
}

func TestVetDoesNotAllocate(t *testing.T) {
	records := slices.Concat(batch(0, 0, "a", 0), batch(1, 0, "b", 0))
	if n := testing.AllocsPerRun(10, func() { ValidateSource(records, SourceState{HighWatermark: 2}) }); n > 0 {
		t.Errorf("%v allocations", n)
	}
}

func TestSeam(t *testing.T) {
	last, _ := record.ParseHeader(batch(7, 1, "a", 0, 1, 2))
	for name, c := range map[string]struct {
		theirs []byte
		agrees bool
		rest   int
	}{
		"the same":          {slices.Concat(batch(7, 1, "a", 0, 1, 2), batch(10, 1, "b", 0)), true, 1},
		"thinned there":     {batch(7, 1, "a", 2), true, 0},
		"removed there":     {batch(12, 1, "b", 0), true, 1},
		"other records":     {batch(7, 1, "b", 0, 1, 2), false, 0},
		"another last one":  {batch(7, 1, "a", 0, 3), false, 0},
		"another first one": {batch(8, 1, "a", 0, 1), false, 0},
	} {
		v, err := ValidateSource(c.theirs, SourceState{LeaderEpoch: 1, HighWatermark: 20, End: 10, LastEpoch: 1})
		if rest, agrees := CompareBoundary(&last, &v); err != nil || agrees != c.agrees || len(rest) != c.rest*len(batch(0, 0, "b", 0)) {
			t.Errorf("%s: %d bytes, %v, %v", name, len(rest), agrees, err)
		}
	}
}

func TestASeamAgreesWithThePlaceholderOfACleaner(t *testing.T) {
	written := record.Header{BaseOffset: 7, LastOffsetDelta: 2, LeaderEpoch: 1, ProducerID: 5, BaseSequence: 23}
	another, placeholder := written, record.Header{BaseOffset: 9, LeaderEpoch: 1, ProducerID: record.NoProducerID, BaseSequence: -1}
	another.ProducerID++
	for name, c := range map[string]struct {
		ours, theirs record.Header
		agrees       bool
	}{
		"there": {written, placeholder, true}, "here": {placeholder, written, true}, "another producer": {written, another, false},
	} {
		last, _ := record.ParseHeader(record.Emptied(nil, &c.ours))
		v, err := ValidateSource(record.Emptied(nil, &c.theirs), SourceState{LeaderEpoch: 1, HighWatermark: 20, End: 10, LastEpoch: 1})
		if _, agrees := CompareBoundary(&last, &v); err != nil || agrees != c.agrees {
			t.Errorf("%s: %v, %v", name, agrees, err)
		}
	}
}

// FuzzVet: whatever a source sends, the batches that pass are in order, and each fits into a segment that begins where the last one ended.
func FuzzVet(f *testing.F) {
	f.Add(slices.Concat(batch(9, 3, "a", 0), batch(10, -1, "a", 0, 2), batch(1<<33, 4, "a", 0)))
	f.Fuzz(func(t *testing.T, records []byte) {
		s := SourceState{LeaderEpoch: -1, HighWatermark: math.MaxInt64, End: 10, LastEpoch: 3}
		v, err := ValidateSource(records, s)
		if err != nil || len(v.Batches) == 0 {
			return
		}
		CompareBoundary(&record.Header{BaseOffset: 9, Magic: 2}, &v)
		next, epoch := int64(0), s.LastEpoch
		for rest := v.Batches; len(rest) > 0; {
			var b record.Batch
			if b, rest, err = record.Next(rest); err != nil {
				t.Fatal(err)
			}
			if b.BaseOffset() < next || b.LastOffset() < b.BaseOffset() || b.LastOffset()-max(next, s.End) > math.MaxInt32 ||
				b.BaseOffset() >= s.End && b.LeaderEpoch() < epoch {
				t.Fatalf("%v after offset %d and epoch %d", b, next-1, epoch)
			}
			next, epoch = b.NextOffset(), max(epoch, b.LeaderEpoch())
		}
		if next != v.Next {
			t.Fatalf("the batches end at %d, not at %d", next, v.Next)
		}
	})
}
