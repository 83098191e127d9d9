package oldformat

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/server/internal/budget"
)

func batchOf(codec record.Codec, values ...[]byte) []byte {
	o := record.NewBuilderOptions()
	o.Codec = codec
	b := record.NewBuilder(o)
	for _, v := range values {
		b.Append(record.Record{Timestamp: 7, Value: v})
	}
	return b.Build(nil)
}

func setOf(t testing.TB, magic int8, codec record.Codec, values ...[]byte) []byte {
	set, err := (&Down{Magic: magic}).Append(nil, batchOf(codec, values...), 0, 1<<30)
	if err != nil {
		t.Fatal(err)
	}
	return set
}

// seen is what a consumer gets of a record.
type seen struct {
	offset, timestamp int64
	codec             record.Codec
	appendTime        bool
	key, value        string
}

func read(t testing.TB, b []byte, magic int8) (all []seen) {
	t.Helper()
	digest := func(v []byte) string { return fmt.Sprint(v == nil, len(v), crc32.ChecksumIEEE(v)) }
	var d record.Decompressor
	for len(b) > 0 {
		h, rest, err := record.SplitChecked(b)
		if err != nil || h.Magic != magic {
			t.Fatalf("magic %d, want %d: %v", h.Magic, magic, err)
		}
		for r, err := range record.RecordsOf(b[:h.Length], &d) {
			if err != nil {
				t.Fatal(err)
			}
			if !h.Control() {
				all = append(all, seen{r.Offset, r.Timestamp, h.Codec(), h.LogAppendTime(), digest(r.Key), digest(r.Value)})
			}
		}
		b = rest
	}
	return all
}

// randomLog has the holes of compaction, control batches, nulls, and values that do not compress.
func randomLog(random *rand.Rand) (log []byte) {
	noise := rand.NewChaCha8([32]byte{byte(random.Uint32())})
	field := func() []byte {
		if random.IntN(5) == 0 {
			return nil
		}
		v := make([]byte, random.IntN(1<<random.IntN(12)))
		noise.Read(v)
		return v
	}
	o := record.NewBuilderOptions()
	o.Compressor, o.AppendTime = record.NewCompressor(), 99
	for range 10 {
		o.Codec, o.LogAppendTime, o.Control = record.Codec(random.IntN(4)), random.IntN(3) == 0, random.IntN(5) == 0
		b := record.NewBuilder(o)
		for delta := range int32(20) {
			if delta == 19 || random.IntN(2) == 0 {
				b.AppendAt(record.Record{OffsetDelta: delta, Timestamp: random.Int64N(50), Key: field(), Value: field()})
			}
		}
		log = b.Build(log)
		o.BaseOffset += 25
	}
	return log
}

func TestAConsumerGetsEachRecordOnceWithAnyLimit(t *testing.T) {
	random := rand.New(rand.NewPCG(testrun.Seed(t), 0))
	for round := range 40 {
		d := Down{Memory: budget.New(16 << 20), Magic: int8(round % 2)}
		log := randomLog(random)
		want := read(t, log, 2)
		for from := int64(0); len(want) > 0; {
			limit := 1 << random.IntN(15)
			set, err := d.Append([]byte("x"), log, from, limit)
			got := read(t, set[1:], d.Magic)
			if err != nil || len(got) == 0 || len(got) > len(want) || len(got) > 1 && len(set[1:]) > limit {
				t.Fatalf("%d records in %d bytes with a limit of %d: %v", len(got), len(set)-1, limit, err)
			}
			for _, r := range got {
				if d.Magic == 0 {
					want[0].timestamp, want[0].appendTime = -1, false
				}
				if r != want[0] {
					t.Fatalf("got %v, want %v", r, want[0])
				}
				from, want = r.offset+1, want[1:]
			}
		}
		if d.Memory.InUse() != 0 {
			t.Fatal("memory was not released")
		}
	}
}

func TestRoundTrip(t *testing.T) {
	for magic := range int8(2) {
		for codec := range record.CodecZstd {
			for _, values := range [][][]byte{{nil, {}, []byte("v")}, {make([]byte, 2<<20)}} {
				set := setOf(t, magic, codec, values...)
				want := read(t, set, magic)
				again, err := (&Down{Magic: magic}).Append(nil, set, 0, 1<<30) // an imported log has old messages
				if err != nil || !bytes.Equal(again, set) {
					t.Errorf("magic %d, %v: old messages have changed: %v", magic, codec, err)
				}
				record.Message(set).SetOffset(-1)
				batch, err := Up(nil, append(set, "torn"...))
				if got := read(t, batch, 2); err != nil || len(got) != len(values) || !slices.Equal(got, want) {
					t.Errorf("magic %d, %v: got %v, want %v: %v", magic, codec, got, want, err)
				}
			}
		}
	}
}

func TestFraming(t *testing.T) {
	for want, set := range map[string][]byte{
		"\x04\x22\x4d\x18\x60\x40\x1a": setOf(t, 0, record.CodecLz4, nil),
		"\x04\x22\x4d\x18\x60\x40\x82": setOf(t, 1, record.CodecLz4, nil),
		"\x82SNAPPY\x00":               setOf(t, 0, record.CodecSnappy, nil),
	} {
		if !bytes.Contains(set, []byte(want)) {
			t.Errorf("%x lacks %x", set, want)
		}
	}
}

func damaged(b []byte) []byte {
	b = bytes.Clone(b)
	b[len(b)-1]++
	return b
}

func wrapped(magic int8, codec record.Codec, messages []byte) []byte {
	set, _ := record.MessageFormat{Magic: magic}.AppendWrapper(nil, messages, 0, 0, codec, record.NewCompressor())
	return set
}

func TestRefusedSets(t *testing.T) {
	const lz4 = record.CodecLz4
	plain := setOf(t, 1, record.CodecNone, make([]byte, 1<<10))
	for name, c := range map[string]struct {
		set  []byte
		want kafka.ErrorCode
	}{
		"torn":              {plain[:40], kafka.InvalidRecord},
		"damaged":           {damaged(plain), kafka.CorruptMessage},
		"damaged inside":    {wrapped(1, lz4, damaged(plain)), kafka.CorruptMessage},
		"empty wrapper":     {wrapped(1, lz4, nil), kafka.InvalidRecord},
		"nested":            {wrapped(1, lz4, wrapped(1, lz4, plain)), kafka.InvalidRecord},
		"two magics":        {wrapped(0, lz4, plain), kafka.InvalidRecord},
		"zstd":              {wrapped(1, record.CodecZstd, plain), kafka.InvalidRecord},
		"after a wrapper":   {slices.Concat(wrapped(1, lz4, plain), plain), kafka.InvalidRecord},
		"before a batch":    {slices.Concat(plain, batchOf(lz4, nil)), kafka.InvalidRecord},
		"beyond the budget": {wrapped(1, lz4, bytes.Repeat(plain, 33<<10)), kafka.MessageTooLarge},
	} {
		memory := budget.New(16 << 20)
		if batch, err := Up(memory, c.set); kafka.CodeOf(err) != c.want || batch != nil || memory.InUse() != 0 {
			t.Errorf("%s: got %v, want %v", name, err, c.want)
		}
	}
}

func TestABadBatchIsNeverSkipped(t *testing.T) {
	good := batchOf(record.CodecNone, []byte("v"))
	for want, bad := range map[kafka.ErrorCode][]byte{
		kafka.CorruptMessage:             damaged(good),
		kafka.UnsupportedCompressionType: batchOf(record.CodecZstd, nil),
		kafka.MessageTooLarge:            batchOf(record.CodecLz4, make([]byte, 33<<20)),
	} {
		d := Down{Memory: budget.New(16 << 20)}
		if set, err := d.Append(nil, slices.Concat(good, bad, good), 0, 1<<20); err != nil || len(read(t, set, 0)) != 1 {
			t.Errorf("before %v: %d bytes, %v", want, len(set), err)
		}
		if set, err := d.Append(nil, slices.Concat(bad, good), 0, 1<<20); kafka.CodeOf(err) != want || len(set) > 0 {
			t.Errorf("got %v, want %v", err, want)
		}
	}
}

// Each input is also tried with a correct CRC and inside a wrapper, so that mutations reach the inner parsers.
func FuzzUp(f *testing.F) {
	for i := range 8 {
		f.Add(setOf(f, int8(i/4), record.Codec(i%4), nil, []byte("value")))
	}
	memory := budget.New(16 << 20)
	f.Fuzz(func(t *testing.T, input []byte) {
		if !record.IsOld(input) {
			return
		}
		signed := bytes.Clone(input)
		binary.BigEndian.PutUint32(signed[8:], uint32(len(signed)-12))
		binary.BigEndian.PutUint32(signed[12:], crc32.ChecksumIEEE(signed[16:]))
		for _, set := range [][]byte{bytes.Clone(input), wrapped(int8(input[16]), record.CodecSnappy, signed), signed} {
			batch, err := Up(memory, set)
			if kafka.CodeOf(err) == kafka.UnknownServerError || err == nil && len(read(t, batch, 2)) == 0 || memory.InUse() != 0 {
				t.Fatalf("%x: %v", batch, err)
			}
		}
	})
}

func FuzzDown(f *testing.F) {
	for i := range 8 {
		f.Add(batchOf(record.Codec(i%4), nil, []byte("value")), uint16(i*101))
	}
	f.Fuzz(func(t *testing.T, input []byte, limit uint16) {
		batch := bytes.Clone(input)
		if len(batch) >= record.HeaderLen {
			binary.BigEndian.PutUint32(batch[17:], crc32.Checksum(batch[21:], crc32.MakeTable(crc32.Castagnoli)))
		}
		d := Down{Memory: budget.New(16 << 20), Magic: int8(limit % 2)}
		set, err := d.Append(nil, batch, 0, int(limit))
		if kafka.CodeOf(err) == kafka.UnknownServerError {
			t.Fatal(err)
		}
		for len(set) > 0 {
			if _, set, err = record.SplitChecked(set); err != nil {
				t.Fatal(err)
			}
		}
	})
}
