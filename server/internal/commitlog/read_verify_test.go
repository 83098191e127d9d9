package commitlog

import (
	"fmt"
	"io"
	"math"
	"net"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/server/internal/commitlog/segment"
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

// An agingLog is a log whose monotonic clock the test sets.
type agingLog struct {
	*Log
	now time.Duration
}

func newAgingLog(t testing.TB, fsys vfs.FS, dir string) *agingLog {
	a := &agingLog{}
	o := testOptions(fsys, DefaultConfig())
	o.Dir, o.Uptime = dir, func() time.Duration { return a.now }
	var err error
	a.Log, err = Create(o)
	must(t, err)
	return a
}

func (a *agingLog) readFrom(offset int64) error {
	s, err := a.Read(offset, 1<<20, math.MaxInt64, true)
	s.Release()
	return err
}

func TestBytesOverAMinuteOldAreCheckedBeforeTheyAreServed(t *testing.T) {
	for name, before := range map[string]func(*testing.T, *agingLog){
		"in an idle log":      func(*testing.T, *agingLog) {},
		"in a closed segment": func(t *testing.T, l *agingLog) { must(t, l.Roll(t0)) },
		"in a busy log": func(t *testing.T, l *agingLog) {
			for l.now = 0; l.now < segment.TrustPeriod; l.now += time.Second {
				mustAppend(t, l.Log, plain(t0.UnixMilli(), "v"), 0, t0)
			}
			l.now = 0
		},
		"after an earlier check": func(t *testing.T, l *agingLog) {
			l.now += segment.TrustPeriod
			must(t, l.readFrom(0))
		},
	} {
		t.Run(name, func(t *testing.T) {
			disk := vfs.NewMem()
			l := newAgingLog(t, disk, testDir)
			mustAppend(t, l.Log, plain(t0.UnixMilli(), "amount=100"), 0, t0)
			before(t, l)
			mustFlush(t, l.Log)
			flip(t, disk, fileOf(0, segment.LogSuffix), 8*(record.HeaderLen+14))
			l.now += segment.TrustPeriod
			if err := l.readFrom(0); kafka.CodeOf(err) != kafka.CorruptMessage || !l.Damaged() {
				t.Errorf("the read returned %v; the log is damaged: %t", err, l.Damaged())
			}
		})
	}
}

func TestRecentAndRecentlyCheckedBytesAreServedUnread(t *testing.T) {
	disk := vfs.NewFail(vfs.NewMem())
	l := newAgingLog(t, disk, testDir)
	reads := &vfs.Rule{Ops: vfs.OpRead}
	disk.Add(reads)
	for ; l.now < 3*segment.TrustPeriod; l.now += 7 * time.Second {
		mustAppend(t, l.Log, plain(t0.UnixMilli(), "v"), 0, t0)
		mustFlush(t, l.Log)
		before := disk.Hits(reads)
		must(t, l.readFrom(max(0, l.EndOffset()-4)))
		if n := disk.Hits(reads) - before; n > 0 {
			t.Fatalf("after %v, a fetch of the last batches reads the file %d times", l.now, n)
		}
	}
	must(t, l.readFrom(0))
	if l.hot.active().HasUnverifiedBytes(0, l.Size(), l.now) {
		t.Error("a second consumer would repeat the check")
	}
}

// BenchmarkCatchUpRead reads 64 MiB from the page cache in fetches of 1 MiB, and sends them over loopback as the broker does.
func BenchmarkCatchUpRead(b *testing.B) {
	for _, batchBytes := range []int{1 << 10, 16 << 10} {
		l := newAgingLog(b, vfs.OS, b.TempDir())
		for l.Size() < 64<<20 {
			mustAppend(b, l.Log, plain(t0.UnixMilli(), strings.Repeat("v", batchBytes)), 0, t0)
		}
		mustFlush(b, l.Log)
		file, err := os.Open(l.hot.active().Log.Path())
		must(b, err)
		conn := discardingConn(b)
		for _, c := range []struct {
			name  string
			aging time.Duration
		}{{"recent", 0}, {"checked", segment.TrustPeriod}} {
			b.Run(fmt.Sprintf("%d/%s", batchBytes, c.name), func(b *testing.B) {
				b.SetBytes(l.Size())
				for b.Loop() {
					l.now += c.aging
					_, err := file.Seek(0, io.SeekStart)
					must(b, err)
					for offset := int64(0); offset < l.EndOffset(); {
						s, err := l.Read(offset, 1<<20, math.MaxInt64, true)
						must(b, err)
						_, err = io.CopyN(conn, file, int64(s.Range.Len()))
						must(b, err)
						offset = s.NextOffset
						s.Release()
					}
				}
			})
		}
		must(b, file.Close())
		mustClose(b, l.Log)
	}
}

// discardingConn returns a connection over loopback whose peer reads and discards everything.
func discardingConn(b *testing.B) net.Conn {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	must(b, err)
	defer listener.Close()
	conn, err := net.Dial("tcp", listener.Addr().String())
	must(b, err)
	peer, err := listener.Accept()
	must(b, err)
	var reader sync.WaitGroup
	reader.Go(func() {
		for buf := make([]byte, 1<<20); ; {
			if _, err := peer.Read(buf); err != nil {
				return
			}
		}
	})
	b.Cleanup(func() {
		conn.Close()
		reader.Wait()
		peer.Close()
	})
	return conn
}
