package logdir

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/server/internal/commitlog"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// rot changes a file as a bad disk does: its time stays.
func rot(t *testing.T, disk *vfs.Mem, name, content string) {
	info, err := disk.Stat(name)
	check(t, "stat", err, nil)
	check(t, "write", vfs.WriteFile(disk, name, []byte(content)), nil)
	check(t, "keep the time", disk.SetModTime(name, info.ModTime()), nil)
}

// nodeWithAStart has t-0 with the offsets 2 to 4.
func nodeWithAStart(t *testing.T, disk vfs.FS) *node {
	n := newNode(t, disk, nil)
	n.host("t", idT, 1)
	for _, value := range rounds(5) {
		n.appendAll(1, value)
	}
	n.startAt(2)
	return n
}

func (n *node) startAt(offset int64) {
	check(n.t, "move the start", n.log(0).log.AdvanceStart(offset), nil)
	_, err := n.d.SaveLogStartOffsets()
	check(n.t, "save the start", err, nil)
}

// TestStartsOfAnotherWriter are accepted, although they differ by one bit, and are protected from then on.
func TestStartsOfAnotherWriter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := vfs.NewMem()
		n := nodeWithAStart(t, disk)
		disk = killed(disk)
		n.close()
		time.Sleep(time.Second)
		check(t, "write", vfs.WriteFileAtomic(disk, "d1/"+startOffsetFile, []byte("0\n1\nt 0 3\n")), nil)
		n = newNode(t, disk, nil)
		n.host("t", idT, 1)
		check(t, "records", len(n.values(0)), 2)
		disk = killed(disk)
		n.close()
		time.Sleep(time.Second)
		rot(t, disk, "d1/"+startOffsetFile, "0\n1\nt 0 7\n")
		n, err := loadNode(t, disk, nil)
		defer n.close()
		check(t, "refused", strings.Contains(fmt.Sprint(err), startsAdvice), true)
	})
}

// TestInterruptedSaveOfStarts: no power cut and no shortage leaves a wrong checksum, even within one tick of the clock.
func TestInterruptedSaveOfStarts(t *testing.T) {
	for _, shortage := range []error{nil, syscall.ENOSPC, syscall.EMFILE} {
		synctest.Test(t, func(t *testing.T) {
			mem := vfs.NewMem()
			fail := vfs.NewFail(mem)
			n := nodeWithAStart(t, fail)
			defer n.close()
			fail.Add(&vfs.Rule{Ops: vfs.OpWrite, Path: startsFile + "*", Err: shortage})
			fail.Add(&vfs.Rule{Hook: func(op vfs.Op, name string) {
				for _, disk := range []*vfs.Mem{killed(mem), mem.CrashClone(vfs.CrashOptions{})} {
					_, _, err := readStarts(disk, "d1")
					check(t, fmt.Sprintln("before", op, name), err, nil)
				}
			}})
			n.startAt(3)
		})
	}
}

func TestEachRunOfFailedSavesIsLoggedOnce(t *testing.T) {
	fail := vfs.NewFail(vfs.NewMem())
	n := nodeWithAStart(t, fail)
	defer n.close()
	const failures = 3
	for run := 1; run <= 2; run++ {
		fail.Add(&vfs.Rule{Ops: vfs.OpWrite, Path: startOffsetFile + "*", Times: failures, Err: syscall.EMFILE})
		for attempt := range failures + 1 {
			_, err := n.d.SaveLogStartOffsets()
			check(t, "failed", err != nil, attempt < failures)
		}
		check(t, "warnings", strings.Count(n.logs.String(), "a checkpoint could not be written"), run)
	}
}

// TestNameIsReusedDuringASave: until a save has ended, the file has the start of the deleted log, which would empty the new one.
func TestNameIsReusedDuringASave(t *testing.T) {
	mem := vfs.NewMem()
	fail := vfs.NewFail(mem)
	n := nodeWithAStart(t, fail)
	defer n.close()
	n.remove("t")
	created := make(chan struct{})
	fail.Add(&vfs.Rule{Ops: vfs.OpWrite, Path: startOffsetFile + "*", Times: 1, Err: syscall.EMFILE, Hook: func(vfs.Op, string) {
		go func() {
			defer close(created)
			n.host("t", idU, 1)
		}()
		select {
		case <-created:
		case <-time.After(100 * time.Millisecond): // it waits for this save
		}
	}})
	n.d.SaveLogStartOffsets()
	<-created
	n.appendAll(1, "new")
	after := newNode(t, killed(mem), nil)
	defer after.close()
	after.host("t", idU, 1)
	check(t, "records", after.values(0), []string{"new/0"})
}

// TestManifestReplacesMalformedStarts, even if their entries are right. Otherwise the next crash would take the directory offline.
func TestManifestReplacesMalformedStarts(t *testing.T) {
	disk := vfs.NewMem()
	nodeWithAStart(t, disk).close()
	rot(t, disk, "d1/"+startOffsetFile, "0\n3\nt 0 2\n")
	n := newNode(t, disk, nil)
	defer n.close()
	starts, _, err := readStarts(disk, "d1")
	check(t, "read", err, nil)
	check(t, "start", starts[kafka.TopicPartition{Topic: "t"}].offset, 2)
}

// TestAnotherWriterRecreatesATopic: its start holds, although the text is the same and its clock is behind.
func TestAnotherWriterRecreatesATopic(t *testing.T) {
	disk := vfs.NewMem()
	n := nodeWithAStart(t, disk)
	n.close()
	check(t, "manifest", disk.Remove("d1/"+manifestFile), nil)
	check(t, "id", commitlog.WritePartitionMetadata(disk, "d1/t-0", idU), nil)
	check(t, "time", disk.SetModTime("d1/"+startOffsetFile, time.Unix(1, 0)), nil)
	n = newNode(t, disk, nil)
	defer n.close()
	n.host("t", idU, 1)
	check(t, "records", len(n.values(0)), 3)
}

func FuzzParseStarts(f *testing.F) {
	f.Add(formatStarts(make([]startsVersion, 300), []byte("0\n1\nt 0 2\n"), []savedOffset{{id: idT}})[4:])
	f.Fuzz(func(t *testing.T, body []byte) {
		data := append(binary.BigEndian.AppendUint32(nil, crc32.Checksum(body, castagnoli)), body...)
		parseStarts(data)
		data[len(data)-1] ^= 1
		versions, starts := parseStarts(data)
		check(t, "content of a damaged file", len(versions)+len(starts), 0)
	})
}
