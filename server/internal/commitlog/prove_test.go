package commitlog

import (
	"math"
	"testing"

	"github.com/millrace-io/millrace/internal/testrun"
	"github.com/millrace-io/millrace/kafka"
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
