package commitlog

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"path"
	"slices"
	"testing"
	"time"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/server/internal/commitlog/segment"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// wrapper is a set of messages of magic 0 or 1 that were compressed together. It has the offset of the last and, in magic 1, the
// greatest timestamp.
func wrapper(t testing.TB, magic int8, codec record.Codec, base int64, times []int64) []byte {
	var inner []byte
	greatest := int64(-1)
	for i, ts := range times {
		offset := int64(i) // relative in magic 1
		if magic == 0 {
			offset += base
		}
		inner = append(inner, legacy(magic, offset, ts, fmt.Sprint(base+int64(i)))...)
		greatest = max(greatest, ts)
	}
	packed, err := record.NewCompressor().Append(nil, inner, codec, record.LevelDefault)
	if err != nil {
		t.Fatal(err)
	}
	m := legacy(magic, base+int64(len(times))-1, greatest, string(packed))
	m[17] = byte(codec)
	binary.BigEndian.PutUint32(m[12:], crc32.ChecksumIEEE(m[16:]))
	return m
}

// oldLog is the log of a topic that Kafka 0.10 wrote, of several segments without indexes, as an import finds it.
func oldLog(t testing.TB, magic int8) (disk *vfs.Mem, all []got, bases []int64) {
	disk = vfs.NewMem()
	mustClose(t, newTestLog(t, disk, testConfig()))
	rng := rand.New(rand.NewPCG(1, uint64(magic)))
	next, now := int64(0), t0.UnixMilli()
	for s := range 3 {
		var file []byte
		bases = append(bases, next)
		for i := range 8 {
			times := make([]int64, 1+rng.IntN(9))
			for j := range times {
				now += rng.Int64N(40) - 5 // not always later
				times[j] = now
				if magic == 0 {
					times[j] = -1
				}
				all = append(all, got{next + int64(j), times[j], -1, fmt.Sprint(next + int64(j))})
			}
			codec := []record.Codec{record.CodecGzip, record.CodecSnappy, record.CodecNone, record.CodecLz4}[(s+i)%4]
			if codec == record.CodecLz4 && magic == 0 {
				codec = record.CodecGzip // magic 0 had a frame of its own, which is tested with the codec
			}
			if codec == record.CodecNone {
				for j, ts := range times {
					file = append(file, legacy(magic, next+int64(j), ts, fmt.Sprint(next+int64(j)))...)
				}
			} else {
				file = append(file, wrapper(t, magic, codec, next, times)...)
			}
			next += int64(len(times))
		}
		if err := vfs.WriteFile(disk, path.Join(testDir, segment.FileName(bases[s], segment.LogSuffix)), file); err != nil {
			t.Fatal(err)
		}
	}
	return disk, all, bases
}

// TestSearchInOldFormats: a search by time finds the record, and not the set that it was compressed in; so does one for the
// greatest timestamp, from any start of the log.
func TestSearchInOldFormats(t *testing.T) {
	for magic := range int8(2) {
		disk, all, _ := oldLog(t, magic)
		l, err := Open(testOptions(disk, testConfig(func(c *Config) { c.IndexIntervalBytes, c.RetentionMs = 100, -1 })), t0)
		if err != nil || l.EndOffset() != int64(len(all)) {
			t.Fatalf("magic %d: it ends at %d of %d: %v", magic, l.EndOffset(), len(all), err)
		}
		for start := int64(0); start < l.EndOffset(); start += 5 {
			if err := l.AdvanceStart(start); err != nil {
				t.Fatal(err)
			}
			greatest := all[start]
			for _, r := range all[start:] {
				if r.ts > greatest.ts {
					greatest = r
				}
			}
			if at, found, err := l.MaxTimestampOffset(l.EndOffset()); err != nil || !found || at.Offset != greatest.offset || at.Timestamp != greatest.ts {
				t.Errorf("magic %d from %d: the greatest timestamp is %+v (%v, %v), want %+v", magic, start, at, found, err, greatest)
			}
			for _, r := range all[start:] {
				if r.ts < 0 {
					continue
				}
				want := -1
				for i, x := range all {
					if want < 0 && x.offset >= start && x.ts >= r.ts {
						want = i
					}
				}
				at, found, err := l.OffsetForTimestamp(r.ts, l.EndOffset())
				if err != nil || !found || at.Offset != all[want].offset || at.Timestamp != all[want].ts {
					t.Fatalf("magic %d from %d: timestamp %d is at %+v (%v, %v), want %+v", magic, start, r.ts, at, found, err, all[want])
				}
			}
		}
		if _, found, err := l.OffsetForTimestamp(all[len(all)-1].ts+10000, l.EndOffset()); found || err != nil {
			t.Errorf("magic %d: a time behind the last record is found (%v)", magic, err)
		}
		mustClose(t, l)
		checkClean(t, disk)
	}
}

// TestTruncateOldFormats: a log that is cut inside of a compressed set ends where the set began, and lacks nothing.
func TestTruncateOldFormats(t *testing.T) {
	testrun.NeedsWhole(t)
	for magic := range int8(2) {
		_, all, _ := oldLog(t, magic)
		for cut := int64(1); cut < int64(len(all)); cut += 7 {
			disk, _, _ := oldLog(t, magic)
			l, err := Open(testOptions(disk, testConfig()), t0)
			if err != nil {
				t.Fatal(err)
			}
			if err := l.TruncateTo(cut); err != nil {
				t.Fatal(err)
			}
			end := l.EndOffset()
			last := int64(-1)
			if s, err := l.Read(max(end-1, 0), 1<<20, end, true); err == nil && s.Range != nil {
				for buf := bytesOf(t, s); len(buf) > 0; {
					m, rest, err := record.NextMessage(buf)
					if err != nil {
						t.Fatal(err)
					}
					last, buf = m.Offset(), rest
				}
			}
			if end > cut || last != end-1 {
				t.Errorf("magic %d, cut at %d: it ends at %d, its last record is %d", magic, cut, end, last)
			}
			mustClose(t, l)
			checkClean(t, disk)
		}
	}
}

// TestRetentionOfOldFormats: segments go by the timestamps of their records, and those of magic 0, which have none, by the age of
// their files.
func TestRetentionOfOldFormats(t *testing.T) {
	for magic := range int8(2) {
		disk, all, bases := oldLog(t, magic)
		l, err := Open(testOptions(disk, testConfig(func(c *Config) { c.RetentionMs = 1000 })), t0)
		if err != nil {
			t.Fatal(err)
		}
		greatest := func(from, to int64) (ts int64) {
			for _, r := range all[from:to] {
				ts = max(ts, r.ts)
			}
			return ts
		}
		now, want := time.UnixMilli(greatest(bases[0], bases[1])+1001), bases[1]
		if magic == 0 {
			info, err := disk.Stat(path.Join(testDir, segment.FileName(bases[2], segment.LogSuffix)))
			if err != nil {
				t.Fatal(err)
			}
			now, want = info.ModTime().Add(2*time.Second), l.EndOffset()
		}
		if _, err := l.Retain(now, l.EndOffset()); err != nil || l.StartOffset() != want {
			t.Errorf("magic %d: the log begins at %d, want %d (%v)", magic, l.StartOffset(), want, err)
		}
		mustClose(t, l)
	}
}

// A follower copies a log of the old formats byte for byte, with the batches of producers that were appended behind them.
func TestFollowerOfOldFormats(t *testing.T) {
	for magic := range int8(2) {
		disk, all, bases := oldLog(t, magic)
		var sent []byte
		for _, base := range bases {
			file, err := vfs.ReadFile(disk, path.Join(testDir, segment.FileName(base, segment.LogSuffix)))
			if err != nil {
				t.Fatal(err)
			}
			sent = append(sent, file...)
		}
		o := record.NewBuilderOptions()
		o.BaseOffset, o.LeaderEpoch, o.ProducerID, o.ProducerEpoch, o.BaseSequence = int64(len(all)), 3, 7, 0, 0
		b := record.NewBuilder(o)
		b.Append(record.Record{Value: []byte("new"), Timestamp: t0.UnixMilli()})
		sent = b.Build(sent)

		copied := vfs.NewMem()
		config := testConfig(func(c *Config) { c.SegmentBytes, c.IndexIntervalBytes, c.RetentionMs = 2000, 100, -1 })
		l := newTestLog(t, copied, config)
		damaged := slices.Clone(sent)
		damaged[30] ^= 1
		if _, err := l.AppendFollower(damaged, t0); kafka.CodeOf(err) != kafka.CorruptMessage {
			t.Errorf("magic %d: a damaged message: %v", magic, err)
		}
		for rest := sent; len(rest) > 0; { // responses end in the middle of a message
			info, err := l.AppendFollower(rest[:min(len(rest), 700)], t0)
			if err != nil || info.Bytes == 0 {
				t.Fatalf("magic %d: %d bytes appended at offset %d: %v", magic, info.Bytes, l.EndOffset(), err)
			}
			rest = rest[info.Bytes:]
		}
		if _, err := l.AppendFollower(sent, t0); !errors.Is(err, ErrUnexpectedOffset) {
			t.Errorf("magic %d: the same messages again: %v", magic, err)
		}
		mustClose(t, l)

		l, err := Open(testOptions(copied, config), t0)
		if err != nil || l.EndOffset() != int64(len(all))+1 {
			t.Fatalf("magic %d: after a restart: %v", magic, err)
		}
		var stored []byte
		for offset := int64(0); offset < l.EndOffset(); {
			s, err := l.Read(offset, 500, l.EndOffset(), true)
			if err != nil {
				t.Fatal(err)
			}
			stored, offset = append(stored, bytesOf(t, s)...), s.NextOffset
		}
		if !bytes.Equal(stored, sent) {
			t.Errorf("magic %d: the follower has %d bytes that differ from the leader's %d", magic, len(stored), len(sent))
		}
		mustClose(t, l)
	}
}
