package logdir

import (
	"fmt"
	"testing"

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
		written := fmt.Sprintln(log.TopicID, log.Partition, b.Epoch, b.Offset, b.Clean, b.Purged, b.Whole)
		if again, same, ok := parseBasis(written); !ok || again != log || same != b {
			t.Errorf("%q gives %+v, and that %+v", line, b, same)
		}
	})
}

func TestAPassOfAnEarlierReleaseMayHavePurgedAnything(t *testing.T) {
	for name, c := range map[string]struct{ saved, want Basis }{
		"this release's pass":     {Basis{Offset: 9, Clean: 6, Purged: 2}, Basis{Offset: 9, Clean: 6, Purged: 2}},
		"a pass below the offset": {Basis{Offset: 9, Clean: 3}, Basis{Offset: 9, Clean: 6, Purged: 6}},
		"a pass beyond it":        {Basis{Offset: 3, Clean: 3}, Basis{Offset: 6, Clean: 6, Purged: 6}},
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
			l.ChangeBasis(func(Basis) Basis { return c.saved })
			check(t, "save", l.SaveFirstDirty(6, l.log.Generation()), nil)
			l.claimBasis()
			check(t, "the basis", l.Basis(), c.want)
		})
	}
}
