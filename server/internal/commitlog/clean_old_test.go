package commitlog

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"math"
	"testing"
	"time"

	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// oldMessage is a message as Apache Kafka wrote it before 0.11; a null value is "".
func oldMessage(offset int64, magic byte, ts int64, key, value string) []byte {
	field := func(b []byte, s string) []byte {
		if s == "" {
			return binary.BigEndian.AppendUint32(b, 0xffffffff)
		}
		return append(binary.BigEndian.AppendUint32(b, uint32(len(s))), s...)
	}
	body := []byte{magic, 0}
	if magic == 1 {
		body = binary.BigEndian.AppendUint64(body, uint64(ts))
	}
	body = field(field(body, key), value)
	b := binary.BigEndian.AppendUint64(nil, uint64(offset))
	b = binary.BigEndian.AppendUint32(b, uint32(len(body)+4))
	return append(binary.BigEndian.AppendUint32(b, crc32.ChecksumIEEE(body)), body...)
}

// TestOldFormatsAreCompacted: a log that came from an old Kafka is compacted as any other. What stays becomes batches, and its
// tombstones go after delete.retention.ms.
func TestOldFormatsAreCompacted(t *testing.T) {
	for _, magic := range []byte{0, 1} {
		disk := vfs.NewMem()
		if err := disk.MkdirAll(testDir, 0o755); err != nil {
			t.Fatal(err)
		}
		var log []byte
		for i, pair := range [][2]string{{"a", "1"}, {"b", "1"}, {"a", "2"}, {"b", ""}, {"c", "1"}} {
			log = append(log, oldMessage(int64(i), magic, t0.UnixMilli(), pair[0], pair[1])...)
		}
		if err := vfs.WriteFile(disk, testDir+"/00000000000000000000.log", log); err != nil {
			t.Fatal(err)
		}
		c := testConfig(func(c *Config) { c.Compact, c.TombstoneRetention = true, 60_000 })
		l, err := Open(testOptions(disk, c), t0)
		if err != nil {
			t.Fatal(err)
		}
		b := record.NewBuilder(record.NewBuilderOptions())
		b.Append(record.Record{Timestamp: t0.UnixMilli(), Key: []byte("c"), Value: []byte("2")})
		if _, err := l.Append(b.Build(nil), AppendOptions{ProduceVersion: 12}, t0); err != nil {
			t.Fatal(err)
		}
		mustFlush(t, l)
		if err := l.Roll(t0); err != nil {
			t.Fatal(err)
		}
		for _, pass := range []struct {
			after time.Duration
			want  string
		}{{0, "[2:2 3: 5:2]"}, {59 * time.Second, "[2:2 3: 5:2]"}, {time.Minute, "[2:2 5:2]"}} {
			if _, err := l.Clean(t.Context(), CleanOptions{Limit: l.EndOffset(), Now: t0.Add(pass.after)}); err != nil {
				t.Fatal(err)
			}
			var left []string
			for _, r := range readAll(t, l, 0) {
				left = append(left, fmt.Sprint(r.offset, ":", r.value))
				if want := map[byte]int64{0: -1, 1: t0.UnixMilli()}[magic]; r.offset < 5 && r.ts != want {
					t.Errorf("magic %d: offset %d has the timestamp %d, want %d", magic, r.offset, r.ts, want)
				}
			}
			if got := fmt.Sprint(left); got != pass.want {
				t.Errorf("magic %d, after %v: %v, want %v", magic, pass.after, got, pass.want)
			}
		}
		mustClose(t, l)
		if r := Check(disk, testDir, CheckOptions{Deep: true, TopicID: testTopicID, Compacted: true}); !r.OK() {
			t.Errorf("check: %v %v", r.Err, r.Findings)
		}
	}
}

// TestTombstonesStayForEver gives delete.retention.ms its largest value, with each form in which a log may have a tombstone.
func TestTombstonesStayForEver(t *testing.T) {
	batch := func(horizon int64) []byte {
		options := record.NewBuilderOptions()
		options.DeleteHorizon = horizon
		b := record.NewBuilder(options)
		b.Append(record.Record{Timestamp: t0.UnixMilli(), Key: []byte("a")})
		return b.Build(nil)
	}
	for name, tombstone := range map[string][]byte{
		"a batch":                   batch(0),
		"an old message":            oldMessage(0, 1, t0.UnixMilli(), "a", ""),
		"a horizon that overflowed": batch(overflowedHorizon),
	} {
		disk := vfs.NewMem()
		if err := disk.MkdirAll(testDir, 0o755); err != nil {
			t.Fatal(err)
		}
		if err := vfs.WriteFile(disk, testDir+"/00000000000000000000.log", tombstone); err != nil {
			t.Fatal(err)
		}
		l, err := Open(testOptions(disk, testConfig(func(c *Config) { c.Compact, c.TombstoneRetention = true, math.MaxInt64 })), t0)
		if err != nil {
			t.Fatal(err)
		}
		for years := range 3 {
			b := record.NewBuilder(record.NewBuilderOptions())
			b.Append(record.Record{Timestamp: t0.UnixMilli(), Key: []byte("b"), Value: []byte("1")})
			if _, err := l.Append(b.Build(nil), AppendOptions{ProduceVersion: 12}, t0); err != nil {
				t.Fatal(err)
			}
			mustFlush(t, l)
			if err := l.Roll(t0); err != nil {
				t.Fatal(err)
			}
			if _, err := l.Clean(t.Context(), CleanOptions{Limit: l.EndOffset(), Now: t0.AddDate(years, 0, 0)}); err != nil {
				t.Fatal(err)
			}
			if left := readAll(t, l, 0); len(left) != 2 || left[0].offset != 0 || left[0].ts != t0.UnixMilli() {
				t.Errorf("%s, after %d years: %v", name, years, left)
			}
		}
		mustClose(t, l)
	}
}
