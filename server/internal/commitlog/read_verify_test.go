package commitlog

import (
	"math"
	"os"
	"testing"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/testrun"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// TestNoReaderGetsAFlippedBit: whichever bit of a segment turned over since a clean stop, a reader gets records as they were written, and an
// error where one was not; what is whole before it and behind it is served.
func TestNoReaderGetsAFlippedBit(t *testing.T) {
	testrun.Sequential(t)
	disk, c, want, summary := flipLog(t)
	written := map[int64]got{}
	for _, r := range want {
		written[r.offset] = r
	}
	flips, refused, partly := 0, 0, 0
	eachFlip(t, disk, ".log", func(t *testing.T, disk *vfs.Mem) {
		l := OpenCold(testOptions(disk, c), summary)
		served, damaged := 0, false
		for offset := int64(0); offset < summary.EndOffset; {
			s, err := l.Read(offset, 1<<20, math.MaxInt64, true)
			if err != nil {
				if kafka.CodeOf(err) != kafka.CorruptMessage && kafka.CodeOf(err) != kafka.KafkaStorageError {
					t.Fatalf("offset %d: %v", offset, err)
				}
				damaged = true
				offset++
				continue
			}
			if s.Range == nil {
				break
			}
			for _, r := range readSlice(t, s) {
				if w := written[r.offset]; r != w {
					t.Errorf("offset %d has %v; want %v", r.offset, r, w)
				}
				served++
			}
			offset = s.NextOffset
		}
		if flips++; damaged {
			refused++
		}
		if served > 0 {
			partly++
		}
	})
	if refused < flips*testrun.Size(7, 9)/10 || partly < flips*testrun.Size(6, 8)/10 { // the shares of a sample vary
		t.Errorf("of %d flips %d were found, and %d left something to serve", flips, refused, partly)
	}
}

func TestADamagedLengthInAClosedSegmentIsNotServed(t *testing.T) {
	disk := vfs.NewMem()
	l := newTestLog(t, disk, testConfig(func(c *Config) { c.SegmentBytes = 200 }))
	for l.NumSegments() == 1 {
		mustAppend(t, l, plain(t0.UnixMilli(), "v"), 0, t0)
	}
	f, err := disk.OpenFile(l.path("00000000000000000000.log"), os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	const lengthPosition = 8
	if _, err := f.WriteAt(make([]byte, 4), lengthPosition); err != nil {
		t.Fatal(err)
	}
	if _, err := l.Read(0, 1<<20, math.MaxInt64, true); kafka.CodeOf(err) != kafka.CorruptMessage || !l.Damaged() {
		t.Errorf("the read returned %v; the log is damaged: %t", err, l.Damaged())
	}
}
