package logdir

import (
	"archive/zip"
	"errors"
	"io/fs"
	"path"
	"testing"

	"github.com/millrace-io/millrace/server/internal/vfs"
)

// TestJournalOfAnEarlierRelease: the fixture is a directory of release 161ef72c after a power cut. Three logs took 13 rounds, which used
// both halves of a small journal. Partition 2 was then cut by one record, and took another.
func TestJournalOfAnEarlierRelease(t *testing.T) {
	fixture, err := zip.OpenReader("testdata/journal-161ef72c.zip")
	if err != nil {
		t.Fatal(err)
	}
	defer fixture.Close()
	mem := vfs.NewMem()
	for _, f := range fixture.File {
		data, err := fs.ReadFile(fixture, f.Name)
		check(t, f.Name, errors.Join(err, mem.MkdirAll(path.Dir(f.Name), 0o755), vfs.WriteFile(mem, f.Name, data)), nil)
	}
	state, err := InspectJournal(mem, "d1")
	if err != nil || len(state.BytesToReplay) != 2 {
		t.Fatalf("the logs that need the journal: %v, %v", state, err)
	}
	n := newNode(t, mem, nil)
	defer n.close()
	n.host("t", idT, 3)
	n.wantAll(2, rounds(13)...)
	check(t, "the log that was cut", n.values(2)[11:], []string{"round 11/2", "after the cut"})
	check(t, "damage", n.d.Damage(), 0)
}
