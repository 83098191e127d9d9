package logdir

import (
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// A replica that is back after a crash in the erasure of its log has the first of its records, or is refused.
func TestCrashWhileALogIsErased(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, tp := newLife(t, 1, LifeTopic{Name: "u", ID: idU, Partitions: 1}), kafka.TopicPartition{Topic: "u"}
		l.begin()
		leaveOpen(l, tp)
		var crashes []*vfs.Mem
		l.fail.Add(&vfs.Rule{Ops: vfs.OpRename, Path: "u-0", Err: syscall.ENOSPC})
		l.watched.Add(&vfs.Rule{Ops: vfs.OpRemove | vfs.OpSyncDir, Hook: func(vfs.Op, string) {
			crashes = append(crashes, killed(l.disk), l.disk.CrashClone(vfs.CrashOptions{Rand: l.dice}))
		}})
		l.removeReplica(tp)
		check(t, "the files are gone", readTree(l.disk, "d1/u-0") == nil, true)
		l.end(byClose)
		for i, disk := range crashes {
			if s := l.serve(disk); s.logs[tp] != whole && s.logs[tp] != refused {
				t.Errorf("crash %d gives %s\n%s", i, s.logs[tp], s.said)
			}
		}
	})
}

// An open file keeps its space. So a removed log closes the segments that still wait for file.delete.delay.ms too.
func TestRemovedLogKeepsNoFileOpen(t *testing.T) {
	for _, erased := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			l, tp := newLife(t, 1, LifeTopic{Name: "u", ID: idU, Partitions: 1}), kafka.TopicPartition{Topic: "u"}
			l.begin()
			fillSegments(l, tp)
			l.retain(tp)
			if erased {
				l.fail.Add(&vfs.Rule{Ops: vfs.OpRename, Path: "u-0", Err: syscall.ENOSPC})
			}
			l.removeReplica(tp)
			check(t, "open files", l.node.d.handles.NumOpen(), 0)
			l.end(byClose)
		})
	}
}
