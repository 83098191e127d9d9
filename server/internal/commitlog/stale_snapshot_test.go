package commitlog

import (
	"fmt"
	"math/rand/v2"
	"syscall"
	"testing"

	"github.com/millrace-io/millrace/server/internal/vfs"
)

// recovered opens the log on a disk after a crash.
func recovered(t *testing.T, disk vfs.FS, recoveryPoint int64) *Log {
	t.Helper()
	o := testOptions(disk, testConfig())
	o.RecoveryPoint = recoveryPoint
	l, err := Open(o, t0)
	if err != nil {
		t.Fatal(err)
	}
	return l
}

// A snapshot that outlived its records would make a retry of one of them count as a duplicate, and a retry of their successors as new.
func TestSnapshotThatCannotBeRemoved(t *testing.T) {
	cuts := map[string]func(*Log) error{
		"truncation": func(l *Log) error { return l.TruncateTo(1) },
		"restart":    func(l *Log) error { return l.TruncateFullyAndStartAt(1) },
		"truncation after a later snapshot": func(l *Log) error {
			if _, err := l.Append(plain(t0.UnixMilli(), "x").batch(), AppendOptions{LeaderEpoch: 1, ProduceVersion: 12}, t0); err != nil {
				return err
			}
			l.flushAll()
			l.Cool()
			return l.TruncateTo(1)
		},
	}
	for name, cut := range cuts {
		for _, errno := range []syscall.Errno{syscall.EIO, syscall.ENOSPC} {
			t.Run(fmt.Sprint(name, ", ", errno), func(t *testing.T) {
				mem := vfs.NewMem()
				disk := vfs.NewFail(mem)
				l := newTestLog(t, disk, testConfig())
				lost, kept := idem(1, 0, 1, "cut"), idem(2, 0, 0, "kept")
				mustAppend(t, l, idem(1, 0, 0, "a"), 1, t0)
				mustAppend(t, l, lost, 1, t0)
				mustFlush(t, l)
				l.Cool() // it leaves a snapshot at offset 2

				disk.Add(&vfs.Rule{Ops: vfs.OpRemove, Path: "*.snapshot", Times: 1, Err: errno})
				if cut(l); l.Err() != nil {
					mem = mem.CrashClone(vfs.CrashOptions{All: true})
					l = recovered(t, mem, 1)
				}
				if err := l.TruncateTo(1); err != nil {
					t.Fatal(err)
				}
				mustAppend(t, l, kept, 2, t0)
				mustFlush(t, l)
				point, err := l.PrepareCheckpoint()
				if err != nil {
					t.Fatal(err)
				}

				l = recovered(t, mem.CrashClone(vfs.CrashOptions{All: true}), point)
				if !mustAppend(t, l, kept, 2, t0).Duplicate {
					t.Error("a retry is stored twice")
				}
				if mustAppend(t, l, lost, 2, t0).Duplicate {
					t.Error("a record that the log lacks is acknowledged as a duplicate")
				}
			})
		}
	}
}

// A log that restarts at a higher offset never gets the marker of a transaction that was open before.
func TestCrashInARestartLeavesNoOpenTransaction(t *testing.T) {
	mem := vfs.NewMem()
	disk := vfs.NewFail(mem)
	l := newTestLog(t, disk, testConfig())
	open := idem(1, 0, 0, "a")
	open.txn = true
	mustAppend(t, l, open, 1, t0)
	mustFlush(t, l)
	l.Cool()

	var crashes []*vfs.Mem
	dice := rand.New(rand.NewPCG(1, 1))
	disk.Add(&vfs.Rule{Ops: vfs.OpRemove | vfs.OpRename | vfs.OpSyncDir, Hook: func(vfs.Op, string) {
		crashes = append(crashes, mem.CrashClone(vfs.CrashOptions{All: true}))
		for range 8 {
			crashes = append(crashes, mem.CrashClone(vfs.CrashOptions{Rand: dice}))
		}
	}})
	if err := l.TruncateFullyAndStartAt(10); err != nil {
		t.Fatal(err)
	}
	for i, crash := range crashes {
		l := recovered(t, crash, 0)
		if l.StartOffset() != 10 {
			continue
		}
		mustAppend(t, l, plain(t0.UnixMilli(), "b"), 2, t0)
		if stable := noError(l.LastStable(11)); stable != 11 {
			t.Fatalf("crash %d: the last stable offset stays at %d", i, stable)
		}
	}
}
