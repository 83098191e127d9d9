package logdir

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/server/internal/commitlog"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// FuzzBasis: a line that is accepted has its offsets in order, and is read back as it is written.
func FuzzBasis(f *testing.F) {
	for _, rest := range []string{"0 3 50", "0 3 50 40 20", "0 3 50 40 20 30", "0 3 50 10 20", "0 3 50 60 20", "0 -1 50", "0 3"} {
		f.Add("4L6g3nShT-eMCtK--X86sw " + rest + "\n")
	}
	f.Fuzz(func(t *testing.T, line string) {
		log, b, ok := parseBasis(line)
		if !ok {
			return
		}
		if b.Purged < 0 || b.Purged > b.Clean || b.Clean > b.Offset {
			t.Errorf("%q gives %+v", line, b)
		}
		written := fmt.Sprintln(log.TopicID, log.Partition, b.Epoch, b.Offset, b.Clean, b.Purged, b.CompleteEnd)
		if again, same, ok := parseBasis(written); !ok || again != log || same != b {
			t.Errorf("%q gives %+v, and that %+v", line, b, same)
		}
	})
}

func TestAPassOfAnEarlierReleaseMayHavePurgedAnything(t *testing.T) {
	for name, c := range map[string]struct{ saved, want CompactionBasis }{
		"this release's pass":     {CompactionBasis{Offset: 9, Clean: 6, Purged: 2}, CompactionBasis{Offset: 9, Clean: 6, Purged: 2}},
		"a pass below the offset": {CompactionBasis{Offset: 9, Clean: 3}, CompactionBasis{Offset: 9, Clean: 6, Purged: 6}},
		"a pass beyond it":        {CompactionBasis{Offset: 3, Clean: 3}, CompactionBasis{Offset: 6, Clean: 6, Purged: 6}},
	} {
		t.Run(name, func(t *testing.T) {
			n := newNode(t, vfs.NewMem(), nil)
			defer n.close()
			n.host("t", idT, 1)
			for i := range 10 {
				check(t, "append", n.append("t", 0, fmt.Sprint(i)), nil)
			}
			l := n.log(0)
			if _, err := l.log.PrepareCheckpoint(); err != nil {
				t.Fatal(err)
			}
			l.UpdateCompactionBasis(func(CompactionBasis) CompactionBasis { return c.saved })
			check(t, "save", l.SaveFirstDirty(6, l.log.TruncationGeneration()), nil)
			l.restoreCompactionBasis()
			check(t, "the basis", l.Basis(), c.want)
		})
	}
}

// copyOf060 leaves a log with the offsets 0, 1 and 7 as release 0.6.0 has copied it: with a basis, and without a gaps file.
func copyOf060(t *testing.T, basis CompactionBasis, firstDirty int64) *vfs.Mem {
	disk := vfs.NewMem()
	n := newNode(t, disk, nil)
	n.host("t", idT, 1)
	l := n.log(0)
	l.log.SetWriter(0, false)
	for _, offset := range []int64{0, 1, 7} {
		_, err := l.log.Follow(0).Append(batchAt(offset, fmt.Sprint(offset)), time.Now())
		check(t, "copy", err, nil)
	}
	_, err := l.log.PrepareCheckpoint()
	l.UpdateCompactionBasis(func(CompactionBasis) CompactionBasis { return basis })
	check(t, "save", errors.Join(err, l.SaveFirstDirty(firstDirty, l.log.TruncationGeneration())), nil)
	n.close()
	check(t, "remove", disk.Remove("d1/t-0/00000000000000000008.gaps"), nil)
	return disk
}

// The topic has cleanup.policy=delete at the next start.
func TestGapsBelowTheBasisAreNoDamage(t *testing.T) {
	for name, c := range map[string]struct {
		basis      CompactionBasis
		firstDirty int64
		damaged    bool
	}{
		"a whole copy":               {basis: CompactionBasis{Offset: 8, Clean: 8}},
		"a follower that caught up":  {basis: CompactionBasis{Offset: 8}},
		"after a pass of its own":    {basis: CompactionBasis{Offset: 8, Clean: 1}, firstDirty: 1},
		"a gap that is not below it": {basis: CompactionBasis{Offset: 2, Clean: 2}, damaged: true},
	} {
		for _, start := range []string{"from the manifest", "without a manifest"} {
			t.Run(name+", "+start, func(t *testing.T) {
				disk := copyOf060(t, c.basis, c.firstDirty)
				copied := ReadCompactionBasis(disk, "d1", kafka.TopicIDPartition{TopicID: idT}).Offset
				report := commitlog.Check(disk, "d1/t-0", commitlog.CheckOptions{CopiedGaps: copied})
				check(t, "the offline check finds damage", !report.OK(), c.damaged)
				if start == "without a manifest" {
					check(t, "remove", disk.Remove("d1/"+manifestFile), nil)
				}
				n := newNode(t, disk, nil)
				defer n.close()
				n.host("t", idT, 1)
				_, err := readValues(n.log(0))
				check(t, "a read finds damage", err != nil, c.damaged)
				if err == nil {
					check(t, "the scrub", n.log(0).log.Scrub(t.Context(), unlimited{}), nil)
				}
			})
		}
	}
}
