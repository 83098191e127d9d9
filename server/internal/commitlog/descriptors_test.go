package commitlog

import (
	"slices"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace-io/millrace/server/internal/commitlog/segment"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// TestOutOfDescriptors: whatever a log is about to do when there is no descriptor for a while, it does all of it or can do it
// again: batches, indexes, epochs, producers and transactions are right afterwards, and after a power loss.
func TestOutOfDescriptors(t *testing.T) {
	_, c, want, _ := flipLog(t)
	refused := 0
	for from, met := 0, true; met; from++ {
		met = false
		synctest.Test(t, func(t *testing.T) {
			mem := vfs.NewMem()
			fail := vfs.NewFail(mem)
			options := func(disk vfs.FS) Options {
				o := testOptions(disk, c)
				o.Handles = segment.NewHandles(disk, 1) // any other file has to be opened
				return o
			}
			newTestLog(t, mem, c)
			l, err := Open(options(fail), t0)
			if err != nil {
				t.Fatal(err)
			}
			fail.Add(&vfs.Rule{Ops: vfs.OpOpen | vfs.OpCreate | vfs.OpReadDir | vfs.OpSyncDir, Skip: from, Err: syscall.ENFILE, Hook: func(vfs.Op, string) {
				if !met {
					met = true
					time.AfterFunc(time.Second, fail.Clear)
				}
			}})
			until := func(what string, do func() error) {
				t.Helper()
				for err := do(); err != nil; err = do() {
					if !vfs.IsOutOfFiles(err) || l.Err() != nil {
						t.Fatalf("%s: %v; the log: %v", what, err, l.Err())
					}
					refused++
					time.Sleep(300 * time.Millisecond)
				}
			}
			fillFlipLog(func(b []byte, o AppendOptions) {
				until("append", func() error { _, err := l.Append(slices.Clone(b), o, t0); return err })
				until("flush", l.flushAll)
				until("checkpoint", func() error { _, err := l.PrepareCheckpoint(); return err })
				until("retention", func() error { _, err := l.Retain(t0, l.EndOffset()); return err })
				l.Cool()
			})
			until("truncate", func() error { return l.TruncateTo(11) })
			until("append", func() error {
				_, err := l.Append(plain(t0.UnixMilli()+70, "d", "e").batch(), AppendOptions{LeaderEpoch: 4, ProduceVersion: 12}, t0)
				return err
			})
			until("flush", l.flushAll)
			fail.Clear()
			o := options(mem.CrashClone(vfs.CrashOptions{}))
			o.DurableFloor, o.RecoveryPoint = l.Flushed(), l.RecoveryPoint()
			serves(t, l, want)
			if l, err = Open(o, t0); err != nil {
				t.Fatal(err)
			}
			serves(t, l, want)
		})
		if t.Failed() {
			t.Fatalf("without descriptors from the %d. time on that one is needed", from+1)
		}
	}
	if refused == 0 {
		t.Error("nothing was refused")
	}
}
