package digest

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/kafka/verifyproto"
	"github.com/millrace-io/millrace/server/internal/commitlog"
	"github.com/millrace-io/millrace/server/internal/commitlog/segment"
	"github.com/millrace-io/millrace/server/internal/quota"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// counter is a limiter without a limit.
type counter struct {
	quota.Throttle
	bytes int64
}

func (c *counter) Wait(ctx context.Context, n int) error {
	c.bytes += int64(n)
	return c.Throttle.Wait(ctx, n)
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// sourceOf appends batches to a new log until next returns nil, and flushes it.
func sourceOf(t testing.TB, fs vfs.FS, dir string, next func(log *commitlog.Log) []byte) (Source, *counter) {
	config, err := commitlog.ParseConfig(func(string) string { return "" })
	must(t, err)
	log, err := commitlog.Create(commitlog.Options{Dir: dir, Config: config, Handles: segment.NewHandles(fs, 64)})
	must(t, err)
	t.Cleanup(func() { log.Close(time.Now()) })
	for batch := next(log); batch != nil; batch = next(log) {
		_, err := log.AppendFollower(batch, time.Now())
		must(t, err)
	}
	if f, due := log.BeginFlush(); due {
		log.EndFlush(f, f.Sync())
	}
	read := &counter{}
	scrub := func(ctx context.Context, visit func(*record.Header)) error { return log.ScrubEach(ctx, read, visit) }
	return Source{Log: log, Limiter: read, Scrub: scrub, MaxKeys: 1 << 21}, read
}

// filling returns batches of so many records with 100 bytes each, up to a size. Their keys are drawn from a number of keys.
func filling(size int64, records, keys int, codec record.Codec) func(*commitlog.Log) []byte {
	dice, b := rand.New(rand.NewPCG(1, 1)), record.NewBuilder(record.NewBuilderOptions())
	return func(log *commitlog.Log) []byte {
		if log.Size() >= size {
			return nil
		}
		o := record.NewBuilderOptions()
		o.BaseOffset, o.LeaderEpoch, o.Codec = log.EndOffset(), 0, codec
		b.Reset(o)
		for range records {
			value := fmt.Appendf(nil, "%-68s%016x%016x", "an order", dice.Uint64(), dice.Uint64())
			b.Append(record.Record{Key: strconv.AppendInt(nil, int64(dice.IntN(keys)), 10), Value: value})
		}
		return b.Build(nil)
	}
}

func (s Source) whole(t testing.TB, kind verifyproto.Kind, scrub bool) *verifyproto.Digest {
	ask := verifyproto.DigestRequest{Kind: kind, Offsets: verifyproto.Range{High: s.Log.EndOffset()}, Seed: 7, Scrub: scrub}
	if ask.Positions = ask.Offsets; kind == verifyproto.OfTable {
		ask.Positions.High = verifyproto.Keys
	}
	for {
		d, err := s.Of(t.Context(), &ask)
		must(t, err)
		if kind != verifyproto.OfRecords || d.Next == ask.Positions.High {
			return d
		}
		ask.Positions.Low = d.Next
	}
}

func TestPagesHaveEachRecordOnce(t *testing.T) {
	s, _ := sourceOf(t, vfs.NewMem(), "t-0", filling(5<<20, 700, 100, record.CodecNone)) // a page ends inside a batch
	all := verifyproto.Range{High: s.Log.EndOffset()}
	ask := verifyproto.DigestRequest{Kind: verifyproto.OfRecords, Offsets: all, Positions: all}
	next, pages := int64(0), 0
	for ; next < all.High; pages++ {
		ask.Positions.Low = next
		d, err := s.Of(t.Context(), &ask)
		must(t, err)
		answer, err := verifyproto.ParseResponse(new(verifyproto.Response{Digest: d}).Bytes())
		must(t, err)
		for r, rest, ok := answer.Digest.Records.Next(); ok; r, rest, ok = rest.Next() {
			if r.Offset != next {
				t.Fatalf("offset %d is listed in place of %d", r.Offset, next)
			}
			next++
		}
		if d.Next != next {
			t.Fatalf("a page ends at %d, and its records at %d", d.Next, next)
		}
	}
	if pages != 2 {
		t.Errorf("%d records take %d pages", all.High, pages)
	}
}

func TestAScrubAndAWalkGiveTheSameSumsInOneRead(t *testing.T) {
	s, read := sourceOf(t, vfs.NewMem(), "t-0", filling(1<<20, 3, 100, record.CodecNone))
	scrubbed := s.whole(t, verifyproto.OfBatches, true)
	if read.bytes != s.Log.Size() || s.Log.Flushed() != s.Log.EndOffset() {
		t.Errorf("read %d of %d bytes", read.bytes, s.Log.Size())
	}
	if walked := s.whole(t, verifyproto.OfBatches, false); walked.Sums != scrubbed.Sums || walked.Count != s.Log.EndOffset()/3 {
		t.Errorf("%d batches, and with a scrub %d", walked.Count, scrubbed.Count)
	}
}

func TestATableThatDoesNotFitTakesSeveralReads(t *testing.T) {
	s, read := sourceOf(t, vfs.NewMem(), "t-0", filling(1<<19, 20, 500, record.CodecLz4))
	want := s.whole(t, verifyproto.OfTable, false)
	s.MaxKeys = 100
	if got := s.whole(t, verifyproto.OfTable, false); got.Sums != want.Sums || got.Count != 500 || read.bytes < 6*s.Log.Size() {
		t.Errorf("%d keys in %d reads", got.Count, read.bytes/s.Log.Size())
	}
}

// Brokers of different releases compare these numbers.
func TestTheHashesStay(t *testing.T) {
	h := record.Header{BaseOffset: 1, Length: 2, LeaderEpoch: 3, CRC: 4, LastOffsetDelta: 5}
	r := record.Record{Offset: 1, Timestamp: 2, Key: []byte("a key of some length"), Value: []byte{}, Headers: []record.RecordHeader{{Key: []byte("h")}}}
	got := fmt.Sprintf("%x %x %x", hashHeader(9, &h), hashRecord(9, &r), positionOf(9, r.Key))
	if want := "2aa9bef398c7e79a eebcec58bae2d5c5 22d86a86f0d78b26"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

// BenchmarkAgainstScrub reports the processor time of a digest as a multiple of that of a scrub of the same log, which lies in files.
// DIGEST_BYTES sets the size of each log.
func BenchmarkAgainstScrub(b *testing.B) {
	size := int64(64 << 20)
	if n, err := strconv.ParseInt(os.Getenv("DIGEST_BYTES"), 10, 64); err == nil {
		size = n
	}
	for _, c := range []struct {
		name    string
		kind    verifyproto.Kind
		records int
		codec   record.Codec
		limit   float64
	}{
		{"plain/batches of 16 KB", verifyproto.OfBatches, 150, record.CodecNone, 1.5},
		{"plain/batches of one record", verifyproto.OfBatches, 1, record.CodecNone, 1.5},
		{"table/uncompressed", verifyproto.OfTable, 150, record.CodecNone, 0},
		{"records/uncompressed", verifyproto.OfRecords, 150, record.CodecNone, 0},
		{"records/lz4", verifyproto.OfRecords, 150, record.CodecLz4, 0},
		{"table/lz4", verifyproto.OfTable, 150, record.CodecLz4, 0},
	} {
		b.Run(c.name, func(b *testing.B) {
			s, _ := sourceOf(b, vfs.OS, filepath.Join(b.TempDir(), "t-0"), filling(size, c.records, 100_000, c.codec))
			s.Limiter.(*counter).SetRate(quota.NoLimit - 1) // a scrubber has a limit, and so has a comparison by default
			var scrub, digest time.Duration
			for b.Loop() {
				scrub += cpuOf(func() { must(b, s.Log.Scrub(b.Context(), s.Limiter)) })
				digest += cpuOf(func() { s.whole(b, c.kind, true) })
			}
			ratio := float64(digest) / float64(scrub)
			b.ReportMetric(ratio, "scrubs/op")
			b.ReportMetric(digest.Seconds()*1e9/float64(s.Log.Size())/float64(b.N), "CPU-s/GB")
			if c.limit > 0 && ratio > c.limit {
				b.Errorf("the digest costs %.2f times the scrub; at most %.1f is allowed", ratio, c.limit)
			}
		})
	}
}

func cpuOf(work func()) time.Duration {
	before := testrun.CPU()
	work()
	return testrun.CPU() - before
}
