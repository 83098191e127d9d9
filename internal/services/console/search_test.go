package console

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/internal/client/scan"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/kafka/record"
)

// logs are the partitions of a topic in memory.
type logs struct {
	dice    *rand.Rand
	batches [][]record.Batch
	fetched int64
}

// newLogs writes records whose times rise within each partition, with the gaps that compaction leaves. No two have the same time.
func newLogs(dice *rand.Rand, partitions, records int) (*logs, []*recordLine) {
	l := &logs{dice: dice, batches: make([][]record.Batch, partitions)}
	var all []*recordLine
	next, compressor := make([]int64, partitions), record.NewCompressor()
	for i := 0; i < records; {
		p := dice.IntN(partitions)
		options := record.NewBuilderOptions()
		options.BaseOffset, options.Compressor = next[p], compressor
		if dice.IntN(3) == 0 {
			options.Codec = record.CodecZstd
		}
		b := record.NewBuilder(options)
		delta := int32(-1)
		for range 1 + dice.IntN(20) {
			delta += 1 + int32(dice.IntN(3)*dice.IntN(3))
			value := fmt.Sprint("value ", dice.IntN(10), strings.Repeat("-", dice.IntN(200)))
			b.AppendAt(record.Record{OffsetDelta: delta, Timestamp: int64(i), Value: []byte(value)})
			all = append(all, &recordLine{Partition: int32(p), Offset: next[p] + int64(delta), Timestamp: int64(i), Value: &datum{Text: value}})
			i++
		}
		l.batches[p] = append(l.batches[p], record.Batch(b.Build(nil)))
		next[p] += int64(delta) + 1
		if dice.IntN(4) == 0 {
			next[p] += int64(dice.IntN(5000))
		}
	}
	return l, all
}

func (l *logs) end(p int32) int64 {
	if n := len(l.batches[p]); n > 0 {
		return l.batches[p][n-1].NextOffset()
	}
	return 0
}

// fetch answers as a broker does: whole batches from the one with the offset on, as many as there is room for, and at least one for
// the first partition. Others may get nothing, or a torn batch.
func (l *logs) fetch(_ context.Context, asks []scan.PartitionRequest) ([]scan.Chunk, error) {
	var all []scan.Chunk
	for i, a := range asks {
		p := scan.Chunk{Partition: a.Partition, First: i == 0, Gone: -1}
		room := int(a.Bytes) / 64 // the batches here are small, too
		if i > 0 {
			room = l.dice.IntN(room)
		}
		for _, b := range l.batches[a.Partition] {
			if b.LastOffset() < a.Offset {
				continue
			}
			if len(p.Batches)+len(b) > room && !(i == 0 && len(p.Batches) == 0) {
				if l.dice.IntN(2) == 0 {
					p.Batches = append(p.Batches, b[:l.dice.IntN(len(b))]...)
				}
				break
			}
			p.Batches = append(p.Batches, b...)
		}
		l.fetched += int64(len(p.Batches))
		all = append(all, p)
	}
	return all, nil
}

// Pages of a search are what a look at every record finds, in the order of time, whatever the brokers send at a time.
func TestSearchFindsWhatIsThere(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	for seed := range uint64(60) {
		dice := rand.New(rand.NewPCG(seed, 0))
		partitions := 1 + dice.IntN(6)
		l, want := newLogs(dice, partitions, 1+dice.IntN(2000))
		all, searched := int64(len(want)), int64(0)
		back, limit, text := dice.IntN(2) == 0, 2+dice.IntN(120), ""
		if dice.IntN(2) == 0 {
			text = fmt.Sprint("VALUE ", dice.IntN(12))
		}
		w := searchQuery{keyAs: automatic, valueAs: automatic, value: lower(text)}
		want = slices.DeleteFunc(want, func(r *recordLine) bool { return !strings.Contains(r.Value.Text, strings.ToLower(text)) })
		slices.SortFunc(want, func(a, b *recordLine) int {
			if back {
				a, b = b, a
			}
			return cmp.Compare(a.Timestamp, b.Timestamp)
		})

		var got []*recordLine
		at, pages := cursor{back: back, at: make(map[int32]int64)}, 0
		for p := range int32(partitions) {
			if back {
				at.at[p] = l.end(p)
			} else {
				at.at[p] = 0
			}
		}
		for more := true; more; pages++ {
			var lanes []*partitionScan
			for p := range int32(partitions) {
				lanes = append(lanes, &partitionScan{partition: p, end: l.end(p), next: at.at[p]})
			}
			s := newSearch(back, limit, text != "", lanes)
			s.fetch = l.fetch
			d := newDecoder(t.Context(), nil, "", 1000)
			s.match = func(r *scan.Record) *recordLine { return w.line(d, r) }
			list, again, err := s.run(t.Context())
			if err != nil || len(s.Problems) > 0 {
				t.Fatalf("seed %d: %v %v", seed, err, s.Problems)
			}
			if more = again; more && len(list) < limit && s.Meter.Read < 1 {
				t.Fatalf("seed %d: a page has no record, and none was read", seed)
			}
			got, searched = append(got, list...), searched+s.searched()
			for _, l := range lanes {
				at.at[l.partition] = s.position(l)
			}
			if at, err = parseCursor(at.String()); err != nil {
				t.Fatalf("seed %d: %v", seed, err)
			}
			if pages > len(want)+10 {
				t.Fatalf("seed %d: %d pages do not end", seed, pages)
			}
		}
		if searched != all {
			t.Fatalf("seed %d (back %v): the pages have searched %d of %d records", seed, back, searched, all)
		}
		if len(got) != len(want) {
			t.Fatalf("seed %d (back %v, limit %d, text %q): %d records in %d pages, want %d", seed, back, limit, text, len(got), pages, len(want))
		}
		for i := range got {
			if got[i].Partition != want[i].Partition || got[i].Offset != want[i].Offset || got[i].Value.Text != want[i].Value.Text {
				t.Fatalf("seed %d (back %v): record %d is %d/%d, want %d/%d", seed, back, i, got[i].Partition, got[i].Offset, want[i].Partition, want[i].Offset)
			}
		}
	}
}

// The newest records of a long topic cost as much as those of a short one.
func TestTheNewestRecordsAreCheap(t *testing.T) {
	dice := rand.New(rand.NewPCG(1, 1))
	l, _ := newLogs(dice, 3, 50_000)
	var lanes []*partitionScan
	for p := range int32(3) {
		lanes = append(lanes, &partitionScan{partition: p, end: l.end(p), next: l.end(p)})
	}
	s := newSearch(true, 100, false, lanes)
	s.fetch = l.fetch
	s.match = func(r *scan.Record) *recordLine {
		return &recordLine{Partition: r.Partition, Offset: r.Offset, Timestamp: r.Timestamp}
	}
	if list, more, err := s.run(t.Context()); len(list) != 100 || !more || err != nil {
		t.Errorf("%d records, more %v, %v", len(list), more, err)
	}
	if s.Meter.Read > 3000 || l.fetched > 1<<20 {
		t.Errorf("it looked at %d records in %d bytes", s.Meter.Read, l.fetched)
	}
}

// A search that reaches a bound shows what it has found, and goes on from there. One whose browser has gone ends at once.
func TestASearchEnds(t *testing.T) {
	l, all := newLogs(rand.New(rand.NewPCG(3, 3)), 2, 5000)
	var lanes []*partitionScan
	for p := range int32(2) {
		lanes = append(lanes, &partitionScan{partition: p, end: l.end(p)})
	}
	s := newSearch(false, 500, true, lanes)
	s.fetch = l.fetch
	s.match = func(r *scan.Record) *recordLine {
		if r.Timestamp%50 != 0 {
			return nil
		}
		return &recordLine{Partition: r.Partition, Offset: r.Offset, Timestamp: r.Timestamp}
	}
	want := (len(all) + 49) / 50
	s.Meter.Read = searchRecords - 1
	list, more, err := s.run(t.Context())
	if len(list) == 0 || len(list) >= want || !more || err != nil || s.Meter.Read > searchRecords+2000 {
		t.Errorf("%d records of %d, more %v, %v", len(list), want, more, err)
	}
	s.Meter.Read = 0
	rest, more, err := s.run(t.Context())
	if len(list)+len(rest) != want || more || err != nil {
		t.Errorf("then %d records, more %v, %v", len(rest), more, err)
	}

	ctx, leave := context.WithCancel(t.Context())
	s = newSearch(true, 500, true, []*partitionScan{{end: l.end(0), next: l.end(0)}})
	fetches := 0
	s.fetch = func(ctx context.Context, asks []scan.PartitionRequest) ([]scan.Chunk, error) {
		fetches++
		leave()
		return l.fetch(ctx, asks)
	}
	s.match = func(*scan.Record) *recordLine { return nil }
	if _, _, err := s.run(ctx); !errors.Is(err, context.Canceled) || fetches != 1 {
		t.Errorf("after the browser has gone: %v, %d fetches", err, fetches)
	}
}

// A damaged batch hides neither the others nor itself.
func TestADamagedBatchIsMentioned(t *testing.T) {
	l, all := newLogs(rand.New(rand.NewPCG(2, 2)), 1, 200)
	damaged := l.batches[0][2]
	damaged[len(damaged)-1] ^= 1
	s := newSearch(false, 500, false, []*partitionScan{{end: l.end(0)}})
	s.fetch = l.fetch
	s.match = func(r *scan.Record) *recordLine { return &recordLine{Offset: r.Offset} }
	list, _, err := s.run(t.Context())
	if want := len(all) - int(damaged.Count()); len(list) != want || err != nil || len(s.Problems) != 1 || !strings.Contains(s.Problems[0], fmt.Sprint("offset ", damaged.BaseOffset())) {
		t.Errorf("%d records, want %d; %v, %q", len(list), want, err, s.Problems)
	}
}

// A batch that unpacks to more than is allowed is mentioned, and those behind it are shown. Up to the bound it is read, whatever its size.
func TestABatchThatIsTooLargeIsMentioned(t *testing.T) {
	const size = 3 << 20
	for limit, want := range map[int]int{size / 2: 1, 2 * size: 3} {
		l := &logs{batches: make([][]record.Batch, 1), dice: rand.New(rand.NewPCG(1, 1))}
		for i, values := range [][]string{{strings.Repeat("x", size), "beside it"}, {"behind it"}} {
			options := record.NewBuilderOptions()
			options.BaseOffset, options.Codec = int64(2*i), record.CodecGzip
			b := record.NewBuilder(options)
			for _, value := range values {
				b.Append(record.Record{Timestamp: int64(i), Value: []byte(value)})
			}
			l.batches[0] = append(l.batches[0], record.Batch(b.Build(nil)))
		}
		s := newSearch(false, 10, false, []*partitionScan{{end: l.end(0)}})
		s.fetch, s.Unpacked = l.fetch, limit
		s.match = func(r *scan.Record) *recordLine { return &recordLine{Offset: r.Offset} }
		list, _, err := s.run(t.Context())
		if len(list) != want || err != nil || list[len(list)-1].Offset != 2 {
			t.Errorf("%d records are shown, want %d: %v", len(list), want, err)
		}
		if mentioned := strings.Contains(strings.Join(s.Problems, ""), fmt.Sprintf("offset 0 that cannot be read: it unpacks to more bytes than fetch.batch.unpacked.max.bytes allows (%d)", limit)); mentioned != (want == 1) {
			t.Errorf("with a bound of %d: %q", limit, s.Problems)
		}
	}
}

func FuzzCursor(f *testing.F) {
	f.Add(cursor{back: true, at: map[int32]int64{0: 17, 3: 1 << 40}}.String())
	f.Add("Zg")
	f.Add("!")
	f.Fuzz(func(t *testing.T, text string) {
		c, err := parseCursor(text)
		if err != nil {
			return
		}
		again, err := parseCursor(c.String())
		if err != nil || again.back != c.back || len(again.at) != len(c.at) {
			t.Errorf("%q is %v, and then %v, %v", text, c, again, err)
		}
		for p, offset := range c.at {
			if p < 0 || offset < 0 || again.at[p] != offset {
				t.Errorf("%q has offset %d of partition %d", text, offset, p)
			}
		}
	})
}
