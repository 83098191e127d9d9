package logdir

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// A record of largeValue in each of largeRoundLogs logs makes a round of three frames.
const largeRoundLogs = minLogsForCostModel + 8

var largeValue = strings.Repeat("x", maxJournalFrameBytes/16)

// nodeBeforeLargeRound returns a node whose logs have one small record each, and whose journal takes large appends.
func nodeBeforeLargeRound(t *testing.T, fsys vfs.FS) *node {
	n := newNode(t, fsys, nil)
	n.d.journal.cost.costSums = costOn(costSums{}, 300, 500)
	n.host("t", idT, largeRoundLogs)
	n.appendAll(largeRoundLogs, "small")
	return n
}

func TestTheFramesOfARoundAreOneWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := vfs.NewMem()
		fail := vfs.NewFail(mem)
		n := nodeBeforeLargeRound(t, fail)
		var writes, syncs atomic.Int32
		fail.Add(&vfs.Rule{Ops: vfs.OpWrite, Path: "millrace-journal.*", Hook: func(vfs.Op, string) { writes.Add(1) }})
		fail.Add(&vfs.Rule{Ops: vfs.OpSync, Path: appendedFiles, Hook: func(vfs.Op, string) { syncs.Add(1) }})
		n.appendAll(largeRoundLogs, largeValue)
		check(t, "writes and fsyncs", []int32{writes.Load(), syncs.Load()}, []int32{1, 1})

		disk, _, data := n.crashed(mem)
		var sizes []int
		for s := scanFrames(strings.NewReader(string(data)), 0); s.next(); {
			sizes = append(sizes, s.size)
		}
		const releasedLimit = 1 << 20
		if len(sizes) != 3 || slices.Max(sizes) > releasedLimit || slices.Min(sizes[:2]) < fullFrameBytes {
			t.Errorf("the sizes of the frames: %v", sizes)
		}
		n = newNode(t, disk, nil)
		defer n.close()
		n.host("t", idT, largeRoundLogs)
		n.wantAll(largeRoundLogs, "small", largeValue)
	})
}

// TestATornRoundIsNoDamage cuts the power before the fsync of a round, and loses each subset of its frames.
func TestATornRoundIsNoDamage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := vfs.NewMem()
		fail := vfs.NewFail(mem)
		n := nodeBeforeLargeRound(t, fail)
		var beforeSync *vfs.Mem
		fail.Add(&vfs.Rule{Ops: vfs.OpSync, Path: "millrace-journal.*", Hook: func(vfs.Op, string) {
			beforeSync = mem.CrashClone(vfs.CrashOptions{})
			check(t, "acknowledged before the fsync", n.topics["t"][0].log.Flushed(), 1)
		}})
		n.appendAll(largeRoundLogs, largeValue)
		_, name, whole := n.crashed(mem)
		random := rand.New(rand.NewPCG(1, 1))
		for lost := range 1 << 3 {
			data := slices.Clone(whole)
			for s := scanFrames(strings.NewReader(string(whole)), 0); s.next(); {
				if lost>>s.frame.sequence&1 == 1 {
					clear(data[int(s.at)+random.IntN(s.size/journalSector)*journalSector:][:journalSector])
				}
			}
			disk := beforeSync.CrashClone(vfs.CrashOptions{})
			check(t, "write the journal", vfs.WriteFileAtomic(disk, name, data), nil)
			n := newNode(t, disk, nil)
			n.host("t", idT, largeRoundLogs)
			for p := range int32(largeRoundLogs) {
				if values, err := n.read(p); err != nil || len(values) == 0 {
					t.Errorf("frames %03b lost: partition %d has %d records: %v", lost, p, len(values), err)
				}
			}
			check(t, "damage", n.d.Stats().Damage, 0)
			n.close()
		}
	})
}

// The sizes of frames in the tables below. A negative size stands for a frame that is unreadable.
const full, short = fullFrameBytes, journalSector

// halfOf returns a journal half with frames of the given sizes.
func halfOf(run uint64, sizes ...int) (data []byte) {
	for sequence, size := range sizes {
		frame := make([]byte, max(size, -size))
		if size > 0 {
			entry := journalEntry{end: 1}
			entry.appendHeader(frame[:journalFrameHeader], size-journalFrameHeader-journalEntryHeader)
			sealFrame(frame, run, uint32(sequence), 1)
		}
		data = append(data, frame...)
	}
	return data
}

func TestWhichMissingFramesAreCorrupt(t *testing.T) {
	fullHalf := slices.Repeat([]int{full}, journalHalfBytes/full)
	for name, c := range map[string]struct {
		older, newest []int
		corrupt       int
	}{
		"the first of the last round":        {nil, []int{short, -full, full, short}, 0},
		"two of the last round":              {nil, []int{short, -full, full, -full, short}, 0},
		"the first of a run":                 {nil, []int{-full, -full, short}, 0},
		"a short one, which ended its round": {nil, []int{full, -short, full}, 1},
		"before a later round":               {nil, []int{short, -full, short, short}, 1},
		"before a later, torn round":         {nil, []int{-full, short, -full, short}, 1},
		"further back than a round reaches":  {nil, append([]int{-full}, fullHalf[:10]...), 1},
		"in the older half":                  {[]int{short, -full, short}, []int{short}, 1},
		"in the older half, late in a run":   {[]int{short, -short, short}, fullHalf, 1},
	} {
		mem := vfs.NewMem()
		check(t, name, mem.MkdirAll("d", 0o755), nil)
		check(t, name, vfs.WriteFileAtomic(mem, "d/"+journalFiles[0], halfOf(1, c.older...)), nil)
		check(t, name, vfs.WriteFileAtomic(mem, "d/"+journalFiles[1], halfOf(2, c.newest...)), nil)
		r, corrupt, err := readJournal(mem, "d", "d")
		if err != nil {
			t.Fatal(err)
		}
		check(t, name, corrupt, c.corrupt)
		check(t, name+": entries may leave holes", r.lostFrames, true)
		r.close()
		if c.older == nil {
			continue
		}
		drained := appendDurableFloor(appendFloorHeader(nil), kafka.TopicID{}, 0, 1)
		check(t, name, vfs.WriteFileAtomic(mem, "d/"+durableFloorFile, drained), nil)
		state, err := InspectJournal(mem, "d")
		check(t, name+", which the next run may overwrite after the drain", fmt.Sprint(state.BadFrames, err), "0 <nil>")
	}
}
