package replica

import (
	"fmt"
	"io/fs"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// TestScrubMeetsABadSector: what the disk cannot read of old records is damage of that place, which the scrubber tells. The
// directory stays online, and all else is served.
func TestScrubMeetsABadSector(t *testing.T) {
	fail := vfs.NewFail(vfs.NewMem())
	n := newNode(t, fail, func(o *Options) { o.Broker.ScrubBytesPerSecond = 1 << 30 }).load()
	defer n.close()
	n.apply(topicRecords("t", idT, 2, "internal.segment.bytes", "100")...)
	n.appendAll(2, "a")
	n.appendAll(2, "b")
	n.appendAll(2, "c")
	bad := &vfs.Rule{Ops: vfs.OpRead, Path: "d1/t-0/00000000000000000001.log", Err: syscall.EIO}
	fail.Add(bad)
	n.m.dirs[0].scrubber.Pass()
	check(t, "read", fail.Hits(bad) > 0, true)
	check(t, "offline", n.m.Dirs()[0].Offline, false)
	check(t, "damage", n.m.Dirs()[0].Damage, 1)
	check(t, "a read of it", kafka.CodeOf(n.fetch(fetchOf("t", 1)).Responses[0].Err), kafka.CorruptMessage)
	check(t, "offline after that", n.m.Dirs()[0].Offline, false)
	check(t, "behind it", values(t, &n.fetch(fetchOf("t", 2)).Responses[0]), []string{"c/0"})
	check(t, "append", n.append("t", 0, -1, "d").Err, nil)
}

// TestScrubMeetsABadSectorBeforeTheEnd: of the segment that is written to, too, no more is refused than what the disk cannot read,
// and up to where the index leads behind it: who reads at the end is served, as before the scrubber came.
func TestScrubMeetsABadSectorBeforeTheEnd(t *testing.T) {
	mem := vfs.NewMem()
	disk := &badSector{FS: mem}
	n := newNode(t, disk, func(o *Options) { o.Broker.ScrubBytesPerSecond = 1 << 30 }).load()
	defer n.close()
	n.apply(topicRecords("t", idT, 1, "index.interval.bytes", "0")...)
	one := int64(len(batchOf("0", "1")))
	for range 6 {
		check(t, "append", n.append("t", 0, -1, "0", "1").Err, nil)
	}
	disk.from.Store(2*one + 10)
	n.m.dirs[0].scrubber.Pass()
	check(t, "damage", n.m.Dirs()[0].Damage, 1)
	check(t, "offline", n.m.Dirs()[0].Offline, false)
	check(t, "append", n.append("t", 0, -1, "new").Err, nil)
	for offset, want := range []kafka.ErrorCode{0, 0, 0, 0, kafka.CorruptMessage, kafka.CorruptMessage, 0, 0, 0, 0, 0, 0, 0} {
		check(t, fmt.Sprint("a read at ", offset), kafka.CodeOf(n.fetch(fetchOf("t", int64(offset))).Responses[0].Err), want)
	}
	check(t, "the end", values(t, &n.fetch(fetchOf("t", 12)).Responses[0]), []string{"new"})
	check(t, "offline after that", n.m.Dirs()[0].Offline, false)
}

func TestAPassBeginsAfterTheLastLogThatWasChecked(t *testing.T) {
	const file = "d1/millrace-scrub-position"
	for saved, want := range map[string]string{"": "t-2", "t-0\n": "t-0", "t-1\n": "t-1", "t-2\n": "t-2", "deleted-0\n": "t-2", "\x00": "t-2"} {
		disk := vfs.NewMem()
		n := newNode(t, disk, func(o *Options) { o.Broker.ScrubBytesPerSecond = 1 << 30 }).load()
		n.apply(topicRecords("t", idT, 3)...)
		for p := range int32(3) {
			for range 2 {
				check(t, "append", n.append("t", p, -1, strings.Repeat("x", 600_000)).Err, nil)
			}
		}
		if saved != "" {
			check(t, "the position of an earlier process", vfs.WriteFile(disk, file, []byte(saved)), nil)
		}
		n.m.dirs[0].scrubber.Pass()
		last, err := vfs.ReadFile(disk, file)
		check(t, "the last log of a pass after "+strconv.Quote(saved), []string{string(last), fmt.Sprint(err)}, []string{want + "\n", "<nil>"})
		stats := n.m.Dirs()[0]
		check(t, "every log was read once", stats.Scrubbed/1_200_000, 3)
		check(t, "the length of a pass", int64(stats.ScrubPassSeconds*(1<<30))/1_200_000, 3)
		n.close()
	}
}

func TestALogThatTakesLongerThanARunDoesNotKeepTheOthersUnchecked(t *testing.T) {
	const file = "d1/millrace-scrub-position"
	disk := vfs.NewMem()
	n := newNode(t, disk, func(o *Options) { o.Broker.ScrubBytesPerSecond = 1 }).load()
	n.apply(topicRecords("t", idT, 3)...)
	for range 2 {
		check(t, "append", n.append("t", 1, -1, strings.Repeat("x", 600_000)).Err, nil)
	}
	scrubber := n.m.dirs[0].scrubber
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		scrubber.Pass()
	}()
	until(t, "the scrubber reads the large log", func() bool { return scrubber.CheckedBytes() > 0 })
	n.close()
	<-ended
	last, err := vfs.ReadFile(disk, file)
	check(t, "the log after which the next pass begins", []string{string(last), fmt.Sprint(err)}, []string{"t-1\n", "<nil>"})
}

// badSector is a disk that cannot read one byte of the first segment of t-0; from is its position, 0 for none.
type badSector struct {
	vfs.FS
	from atomic.Int64
}

func (d *badSector) OpenFile(name string, flag int, perm fs.FileMode) (vfs.File, error) {
	f, err := d.FS.OpenFile(name, flag, perm)
	if err == nil && name == "d1/t-0/00000000000000000000.log" {
		f = &badFile{f, d}
	}
	return f, err
}

type badFile struct {
	vfs.File
	disk *badSector
}

func (f *badFile) ReadAt(p []byte, at int64) (int, error) {
	if bad := f.disk.from.Load(); bad > 0 && at <= bad && bad < at+int64(len(p)) {
		n, _ := f.File.ReadAt(p[:bad-at], at)
		return n, syscall.EIO
	}
	return f.File.ReadAt(p, at)
}

// appendAll appends one record to each of the first partitions of "t".
func (n *node) appendAll(partitions int32, value string) {
	for p := range partitions {
		check(n.t, "append", n.append("t", p, -1, fmt.Sprint(value, "/", p)).Err, nil)
	}
}
