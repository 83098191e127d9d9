package logdir

import (
	"strings"
	"testing"
	"time"

	"github.com/millrace-io/millrace/server/internal/commitlog"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// TestBulkWorkSyncsInSteps: no fsync has a whole segment to write, since those of produce requests would queue behind it.
func TestBulkWorkSyncsInSteps(t *testing.T) {
	fail := vfs.NewFail(vfs.NewMem())
	n := newNode(t, fail, nil)
	defer n.close()
	n.host("t", idT, 1, "cleanup.policy", "compact")
	for _, key := range "aabcdefghijklmnopqrst" {
		check(t, "append", n.append("t", 0, strings.Repeat(string(key), 512<<10)), nil)
	}
	log := n.log(0).log
	check(t, "roll", log.Roll(time.Now()), nil)
	syncs := &vfs.Rule{Ops: vfs.OpSync, Path: "*.log.cleaned"}
	fail.Add(syncs)
	_, err := log.Clean(t.Context(), commitlog.CleanOptions{Limit: log.EndOffset(), Now: time.Now()})
	check(t, "compact", err, nil)
	check(t, "fsyncs of 10 MiB of compacted records", fail.Hits(syncs), 3)

	target := newNode(t, vfs.NewMem(), nil)
	defer target.close()
	c, err := target.d.BeginCopy(n.log(0), func(err error) error { return err })
	check(t, "begin a copy", err, nil)
	for bytes := 1; bytes > 0; {
		bytes, err = c.Step()
		check(t, "copy", err, nil)
		if unsynced := c.Records().EndOffset() - c.Records().Flushed(); unsynced > 8 {
			t.Fatalf("the copy has %d unsynced records of 512 KiB", unsynced)
		}
	}
}
