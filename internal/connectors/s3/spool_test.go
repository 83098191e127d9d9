package s3

import (
	"bytes"
	"compress/gzip"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/connect/connecttest"
	"github.com/millrace-io/millrace/internal/dev/testrun/s3mock"
)

func TestBuffersAgreeWithSlices(t *testing.T) {
	t.Setenv("TMPDIR", t.TempDir())
	source := rand.NewChaCha8([32]byte{})
	r, s := rand.New(source), &spool{maxBytes: 4 * blockBytes}
	buffers, want := []buffer{{spool: s}, {spool: s}, {spool: s}}, make([][]byte, 3)
	for step := range 500 {
		i, n := r.IntN(3), []int{0, 1, blockBytes, r.IntN(3 * blockBytes)}[r.IntN(4)]
		b := &buffers[i]
		if r.IntN(2) == 0 {
			data := make([]byte, n)
			source.Read(data)
			b.Write(data)
			want[i] = append(want[i], data...)
		} else {
			n = min(n, b.size)
			b.discard(n)
			want[i] = want[i][n:]
		}
		if got, err := io.ReadAll(b.reader(b.size)); err != nil || !bytes.Equal(got, want[i]) || s.bytes > s.maxBytes {
			t.Fatalf("step %d: read %d of %d bytes, with %d in memory: %v", step, len(got), len(want[i]), s.bytes, err)
		}
	}
	for i := range buffers {
		buffers[i].discard(buffers[i].size)
	}
	if left, _ := os.ReadDir(os.TempDir()); s.bytes != 0 || s.file != nil || len(left) > 0 {
		t.Errorf("empty buffers leave %d bytes, the open file %v and the files %v", s.bytes, s.file, left)
	}
}

// spread returns an order with a note for each of some partitions.
func spread(partitions int32, note string) (records []connect.SinkRecord) {
	for p := range partitions {
		r := order(newOrder, int(p), connect.StringValue(note))
		r.Partition = &p
		records = append(records, r)
	}
	return records
}

func liveHeap() int64 {
	var m runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}

func TestOpenFilesStayWithinTheMemoryLimit(t *testing.T) {
	records := spread(40, strings.Repeat("x", 200<<10))
	for _, more := range [][]string{nil, {"s3.compression.type", "gzip"}, {"format.class", parquetFormat}, {"format.class", avroFormat}} {
		k := connecttest.NewSink(t, Sink, settings(s3mock.New(t), more...))
		k.Memory.Max = 2 << 20
		k.Put()
		before := liveHeap()
		k.Put(records...)
		if grown := liveHeap() - before; grown > 3<<20 || len(k.Rejected()) > 0 {
			t.Errorf("%q: open files take %d bytes; rejected: %v", more, grown, k.Rejected())
		}
		k.Crash()
		if n := bufferedBytes.Load(); n != 0 {
			t.Errorf("%q: %d bytes stay counted", more, n)
		}
	}
}

func TestSpillingDoesNotChangeFiles(t *testing.T) {
	records := spread(2, strings.Repeat("x", 100<<10))
	write := func(memory int, class string) *s3mock.Bucket {
		f := s3mock.New(t)
		k := connecttest.NewSink(t, Sink, settings(f, "format.class", class, "flush.size", "30", "s3.part.size", "5242880"))
		k.Memory.Max = memory
		for range 30 { // two groups
			k.Put(records...)
		}
		return f
	}
	if got := write(1<<20, parquetFormat).Files; len(got) != 2 || !maps.Equal(got, write(0, parquetFormat).Files) {
		t.Error("the Parquet files differ")
	}
	if rows := rowsOf(t, write(1<<20, avroFormat)); strings.Count(rows, "id:0") != 30 || strings.Count(rows, "id:1") != 30 {
		t.Error("the Avro files lack rows")
	}
}

func TestInterleavedGzipFilesAreSingleMembers(t *testing.T) {
	f, note := s3mock.New(t), strings.Repeat("abc", gzipGroupBytes/3+1)
	k := connecttest.NewSink(t, Sink, settings(f, "s3.compression.type", "gzip"))
	for range 3 {
		k.Put(spread(2, note)...)
	}
	for p := range 2 {
		z, err := gzip.NewReader(strings.NewReader(f.Files[fmt.Sprintf("topics/a/partition=%d/a+%[1]d+0000000000.json.gz", p)]))
		if err != nil {
			t.Fatal(err)
		}
		z.Multistream(false)
		if got, err := io.ReadAll(z); err != nil || string(got) != strings.Repeat(fmt.Sprintf("{\"id\":%d,\"note\":%q}\n", p, note), 3) {
			t.Errorf("partition %d has %d bytes: %v", p, len(got), err)
		}
	}
}

func TestFilesRotateEarlyWithoutATemporaryDirectory(t *testing.T) {
	t.Setenv("TMPDIR", filepath.Join(t.TempDir(), "missing"))
	f := s3mock.New(t)
	k := connecttest.NewSink(t, Sink, settings(f, "s3.part.size", "5242880"))
	k.Memory.Max = 2 << 20
	k.Put(spread(6, strings.Repeat("x", 1<<20))...)
	if names, _ := f.List(); len(names) != 6 || bufferedBytes.Load() != 0 {
		t.Errorf("the files are %q, and %d bytes are in memory", names, bufferedBytes.Load())
	}
}

func TestOffsetsAndAvroBlocksCountInTheMemoryLimit(t *testing.T) {
	const records = 8192
	l, err := avroFiles{groupBytes: 1000}.layout(connect.StringSchema)
	if err != nil {
		t.Fatal(err)
	}
	var s spool // without room, so all buffers are in its file
	defer s.close()
	f := &file{layout: l}
	f.body.spool, f.group.spool, f.checksums.spool = &s, &s, &s
	for offset := range int64(records) {
		if err := f.write(offset, []byte("\x02a"), nil); err != nil {
			t.Fatal(err)
		}
	}
	if want := int64(8*records + 72<<10 + 2); s.bytes != want {
		t.Errorf("%d bytes are counted, want %d", s.bytes, want)
	}
	f.release()
	if s.bytes != 0 {
		t.Errorf("%d bytes stay counted", s.bytes)
	}
}
