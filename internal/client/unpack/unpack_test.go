package unpack

import (
	"bytes"
	"encoding/binary"
	"runtime"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/kafka/record"
)

// codecs are those that producers have.
var codecs = map[string]kgo.CompressionCodec{"gzip": kgo.GzipCompression(), "snappy": kgo.SnappyCompression(), "lz4": kgo.Lz4Compression(), "zstd": kgo.ZstdCompression()}

// pack returns the payload of a batch, which stands behind its header as in a response.
func pack(t *testing.T, codec kgo.CompressionCodec, raw []byte) ([]byte, kgo.CompressionCodecType) {
	t.Helper()
	c, err := kgo.DefaultCompressor(codec)
	if err != nil {
		t.Fatal(err)
	}
	packed, kind := c.Compress(new(bytes.Buffer), raw)
	b := record.Batch(append(make([]byte, record.HeaderLen), packed...))
	binary.BigEndian.PutUint32(b[8:], uint32(len(b)-record.LogOverhead))
	b[16] = 2
	binary.BigEndian.PutUint32(b[23:], 9) // ten records
	b.SetBaseOffset(70)
	b.SetMaxTimestamp(1, false) // with the CRC
	return b.Payload(), kind
}

func TestABatchHasABound(t *testing.T) {
	for name, codec := range codecs {
		for _, size := range []int{100, 1 << 20, 3 << 20} {
			raw := bytes.Repeat([]byte("0123456789"), size/10)
			packed, kind := pack(t, codec, raw)
			u := newUnpacker(len(raw), process)
			if got, err := u.Decompress(packed, kind); err != nil || !bytes.Equal(got, raw) {
				t.Errorf("%s: %d bytes become %d: %v", name, len(raw), len(got), err)
			}
			u.maxBytes--
			_, err := u.Decompress(packed, kind)
			if batch := OversizedOf("t", 1, err); batch == nil || batch.Offset != 70 || batch.NextOffset != 80 {
				t.Errorf("%s: one byte more than allowed: %v", name, err)
			}
		}
	}
}

// The client allocates much more for records without content than they have bytes.
func TestRecordsCount(t *testing.T) {
	one := []byte{14, 0, 0, 0, 1, 1, 0, 0} // its length, and fields of one byte each
	packed, kind := pack(t, kgo.ZstdCompression(), bytes.Repeat(one, 1_000_000))
	if _, err := newUnpacker(DefaultLimit, process).Decompress(packed, kind); OversizedOf("t", 0, err) == nil {
		t.Errorf("a batch of a million empty records: %v", err)
	}
}

// Batches that are in use leave no room for more, until they are collected.
func TestTheProcessHasABound(t *testing.T) {
	r := newMemoryBudget(func() int64 { return 8 << 20 })
	u := newUnpacker(4<<20, r)
	raw := bytes.Repeat([]byte{0}, 3<<20)
	packed, kind := pack(t, kgo.ZstdCompression(), raw)
	var held [][]byte
	for range 2 {
		b, err := u.Decompress(packed, kind)
		if err != nil {
			t.Fatal(err)
		}
		held = append(held, b)
	}
	if _, err := u.Decompress(packed, kind); !kerr.IsRetriable(err) {
		t.Errorf("the third batch: %v", err)
	}
	small, smallKind := pack(t, kgo.ZstdCompression(), raw[:1<<19])
	if _, err := u.Decompress(small, smallKind); err != nil {
		t.Errorf("a small batch beside large ones: %v", err)
	}
	runtime.KeepAlive(held)
	for tries := 0; ; tries++ { // each waits for a collection
		_, err := u.Decompress(packed, kind)
		if err == nil {
			break
		}
		if tries == 100 {
			t.Fatalf("after the others are gone: %v", err)
		}
	}
}
