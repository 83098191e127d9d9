package logdir

import (
	"context"
	"log/slog"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace-io/millrace/server/internal/budget"
	"github.com/millrace-io/millrace/server/internal/commitlog/segment"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// TestATailWithoutSpace: a tail that cannot be written stops no lookup, and a truncation can be tried again.
func TestATailWithoutSpace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fail := vfs.NewFail(vfs.NewMem())
		n := newNode(t, fail, nil)
		defer n.close()
		n.host("t", idT, 1)
		n.appendAll(1, "a")
		l := n.log(0)
		fail.Add(&vfs.Rule{Ops: vfs.OpWrite, Err: syscall.ENOSPC, Path: "*.log"})
		check(t, "follow", n.topics["t"][0].follow("b"), nil)
		check(t, "held up to", l.log.BufferedEndOffset(), 2)
		_, _, err := l.log.OffsetForTimestamp(0, 2)
		check(t, "an offset by time", err, nil)
		_, _, err = l.log.MaxTimestampOffset(2)
		check(t, "the greatest time", err, nil)
		release, err := l.PrepareRewrite(1)
		if err != nil {
			t.Fatal(err)
		}
		defer release()
		l.WriteFailed(l.log.TruncateTo(1))
		check(t, "offline", n.d.Offline(), false)
		fail.Clear()
		check(t, "a truncation with space", l.log.TruncateTo(1), nil)
		check(t, "held after it", l.log.BufferedEndOffset(), 1)
		n.wantAll(1, "a")
	})
}

// TestTailOfALogThatDoesNotClose: a stop deletes the journal although a log's directory was moved away. Put back, it must be whole.
func TestTailOfALogThatDoesNotClose(t *testing.T) {
	for name, notice := range map[string]func(*Dir){"the stop finds it": func(*Dir) {}, "found before": func(d *Dir) { d.Checkpoint() }} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				mem := vfs.NewMem()
				n := newNode(t, mem, nil)
				n.host("t", idT, 1)
				for _, value := range rounds(3) {
					n.appendAll(1, value)
				}
				check(t, "move", mem.Rename("d1/t-0", "d1/away"), nil)
				notice(n.d)
				n.close()
				disk := mem.CrashClone(vfs.CrashOptions{})
				check(t, "put back", disk.Rename("d1/away", "d1/t-0"), nil)
				n = newNode(t, disk, nil)
				defer n.close()
				n.host("t", idT, 1)
				n.wantAll(1, rounds(3)...)
			})
		})
	}
}

// TestTailsOfAllDirectoriesShareTheirMemory: otherwise four directories take half of the budget, and followers can borrow none.
func TestTailsOfAllDirectoriesShareTheirMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		memory := budget.New(1 << 20)
		var set Set
		var nodes []*node
		for _, path := range []string{"d1", "d2", "d3", "d4"} {
			mem, n := vfs.NewMem(), &node{t: t, topics: map[string][]*testReplica{}}
			check(t, path, mem.MkdirAll(path, 0o755), nil)
			n.d = New(Options{
				Path: path, Handles: segment.NewHandles(mem, 64), Host: n, Log: slog.New(slog.DiscardHandler),
				Budget: memory, Config: testConfig(),
			})
			n.d.Simulate(Simulation{AlwaysUnderLoad: true})
			set, nodes = append(set, n.d), append(nodes, n)
		}
		check(t, "load", set.Load(context.Background(), nil), nil)
		for _, n := range nodes {
			defer n.close()
			n.host("t", idT, 4)
			for range 4 {
				n.appendAll(4, strings.Repeat("x", 8000))
			}
		}
		if held := memory.InUse(); held == 0 || held > memory.Limit()/bufferMemoryDivisor {
			t.Errorf("the tails take %d bytes of %d", held, memory.Limit())
		}
	})
}

// TestAGrownJournalShrinks when its disk fills.
func TestAGrownJournalShrinks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const logs, usual = 8, 2 * writeBackBytesPerLog
		mem := vfs.NewMem()
		n := newNode(t, mem, nil)
		defer n.close()
		n.d.journal.usualHalfBytes = usual
		n.host("t", idT, logs)
		write := func() (size int64) {
			for range 40 {
				n.appendAll(logs, strings.Repeat("x", 8000))
				time.Sleep(time.Millisecond)
			}
			for _, name := range journalFiles {
				data, _ := vfs.ReadFile(mem, "d1/"+name)
				size += int64(len(data))
			}
			return size
		}
		check(t, "grown", write() > 4*usual, true)
		mem.SetCapacity(16 << 20)
		n.d.space.allowance.Store(0)
		check(t, "shrunk", write() <= 2*usual, true)
	})
}

// TestASyncBesideADeletion leaves no file open, which would keep its space.
func TestASyncBesideADeletion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fail := vfs.NewFail(vfs.NewMem())
		n := newNode(t, fail, nil)
		defer n.close()
		n.host("t", idT, 1, "internal.segment.bytes", "1000")
		for _, value := range rounds(3) {
			n.appendAll(1, value)
		}
		synctest.Wait()
		n.topics["t"][0].write(strings.Repeat("x", 800)) // into a second segment
		fail.Add(&vfs.Rule{Ops: vfs.OpSync, Path: "*.log", Hook: delay(100 * time.Millisecond)})
		n.log(0).Remove(func() {
			time.Sleep(time.Millisecond)
			n.log(0).log.Delete(time.Now())
		})
		time.Sleep(time.Second)
		check(t, "open files", n.d.handles.NumOpen(), 0)
	})
}

type unlimited struct{}

func (unlimited) Wait(context.Context, int) error { return nil }

func TestAMoveAndAScrubSeeTheTail(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		target := vfs.NewMem()
		from, to := newNode(t, vfs.NewMem(), nil), newNode(t, target, nil)
		defer from.close()
		defer to.close()
		from.host("t", idT, 1)
		c, err := to.d.BeginCopy(from.log(0), func(err error) error { return err })
		check(t, "begin", err, nil)
		for _, value := range rounds(3) {
			from.appendAll(1, value)
			_, err = c.Step()
			check(t, "step", err, nil)
		}
		_, err = c.Finish()
		check(t, "finish", err, nil)
		check(t, "held", from.d.Stats().BufferedBytes > 0, true)
		check(t, "scrub", from.log(0).log.Scrub(t.Context(), unlimited{}), nil)
		after := newNode(t, target.CrashClone(vfs.CrashOptions{}), nil)
		defer after.close()
		after.host("t", idT, 1)
		after.wantAll(1, rounds(3)...)
	})
}
