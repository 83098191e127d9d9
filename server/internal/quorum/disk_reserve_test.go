package quorum

import (
	"context"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// fill leaves so many bytes of the disk.
func fill(t *testing.T, disk *vfs.Mem, left int64) {
	t.Helper()
	disk.SetCapacity(0)
	usage, err := disk.Usage("/meta")
	if err != nil {
		t.Fatal(err)
	}
	disk.SetCapacity(usage.Total - usage.Free + left)
}

// On a full disk the reserve takes what is no growth; then changes are refused, and the node goes on. A start works
// with nothing left. With room again all is as before.
func TestAFullDiskStopsNoNode(t *testing.T) {
	disk := vfs.NewMem()
	format(t, disk)
	n, _ := start(t, disk, nil)
	big := [][]byte{[]byte(strings.Repeat("x", 100_000))}
	write := func() error {
		t.Helper()
		_, epoch := n.Leader()
		_, err := n.Propose(context.Background(), epoch, big)
		return err
	}
	if err := write(); err != nil || n.CheckFreeSpace() != nil {
		t.Fatal(err, n.CheckFreeSpace())
	}
	fill(t, disk, 0)
	if err := n.CheckFreeSpace(); kafka.CodeOf(err) != kafka.KafkaStorageError {
		t.Errorf("nothing is free, and there is room for new topics: %v", err)
	}
	accepted := 0
	var err error
	for err == nil && accepted < 100 {
		if err = write(); err == nil {
			accepted++
		}
	}
	if kafka.CodeOf(err) != kafka.KafkaStorageError || accepted < 5 || accepted > reserveLen/100_000 {
		t.Fatalf("%d changes fit into the reserve, then: %v", accepted, err)
	}
	if err := n.CheckFreeSpace(); kafka.CodeOf(err) != kafka.KafkaStorageError {
		t.Errorf("room for new topics: %v", err)
	}
	fill(t, disk, 0)
	stop(t, n)

	fill(t, disk, 128<<10) // a start is an epoch, and a file that is replaced
	n, m := start(t, disk, nil)
	if got := len(m.values()); got != accepted+2 {
		t.Errorf("%d records, want %d", got, accepted+2)
	}
	disk.SetCapacity(0)
	if err := write(); err != nil || n.CheckFreeSpace() != nil {
		t.Errorf("with room again: %v, %v", err, n.CheckFreeSpace())
	}
	if got := files(t, disk, reserveFile); len(got) != 1 {
		t.Errorf("the reserve was not made anew: %v", got)
	}
	stop(t, n)

	// The new reserve makes it possible to start with nothing left.
	fill(t, disk, 0)
	n, _ = start(t, disk, nil)
	if got := files(t, disk, reserveFile); len(got) != 0 {
		t.Errorf("the reserve was not used: %v", got)
	}
	stop(t, n)
}

// A change that was accepted and then finds no room, since others took it, waits; closing does not wait with it.
func TestAnAcceptedChangeWaitsForRoom(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := vfs.NewMem()
		format(t, disk)
		fault := vfs.NewFail(disk)
		failed := make(chan error, 1)
		n, m := start(t, fault, func(o *Options) { o.Failed = func(err error) { failed <- err } })
		fault.Add(&vfs.Rule{Ops: vfs.OpWrite, Path: "*.log", Err: syscall.ENOSPC})
		done := make(chan error, 1)
		propose := func() {
			if _, err := n.ProposeAsync(1, [][]byte{[]byte("waits")}, func(_ int64, err error) { done <- err }); err != nil {
				t.Fatal(err)
			}
		}
		propose()
		time.Sleep(time.Hour)
		synctest.Wait()
		select {
		case err := <-done:
			t.Fatalf("the change is done: %v", err)
		case err := <-failed:
			t.Fatalf("the node failed: %v", err)
		default:
		}
		fault.Clear()
		if err := <-done; err != nil {
			t.Errorf("with room again: %v", err)
		}
		if got := m.values(); len(got) != 2 || got[1] != "waits" {
			t.Errorf("records %d", len(got))
		}

		fault.Add(&vfs.Rule{Ops: vfs.OpWrite, Path: "*.log", Err: syscall.ENOSPC})
		propose()
		time.Sleep(time.Second)
		n.Close()
		if err := <-done; kafka.CodeOf(err) != kafka.NotController {
			t.Errorf("a change that waited when the node was closed: %v", err)
		}
	})
}

// With no descriptor left, a change that needs one waits: here each begins a segment.
func TestAnAcceptedChangeWaitsForADescriptor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := vfs.NewMem()
		format(t, disk)
		fault := vfs.NewFail(disk)
		n, _ := start(t, fault, func(o *Options) {
			o.Config = DefaultConfig()
			o.Config.SegmentBytes = 1
			o.Failed = func(err error) { t.Errorf("the node failed: %v", err) }
		})
		fault.Add(&vfs.Rule{Ops: vfs.OpOpen | vfs.OpCreate | vfs.OpReadDir | vfs.OpSyncDir, Err: syscall.EMFILE})
		done := make(chan error, 3)
		for _, value := range []string{"a", "b", "c"} {
			if _, err := n.ProposeAsync(1, [][]byte{[]byte(value)}, func(_ int64, err error) { done <- err }); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(time.Hour)
		if len(done) != 0 {
			t.Errorf("%d changes are done without a file to write them to", len(done))
		}
		fault.Clear()
		for range 3 {
			if err := <-done; err != nil {
				t.Error(err)
			}
		}
		stop(t, n)
		n, m := start(t, disk, nil)
		if got := m.values(); !slices.Equal(got[1:], []string{"a", "b", "c"}) {
			t.Errorf("after a restart: %q", got)
		}
		stop(t, n)
	})
}

// Giving up the reserve may hang with the disk. That delays the proposal that needs the space, but no heartbeat.
func TestAHungUnlinkBlocksOnlyItsProposal(t *testing.T) {
	mem := vfs.NewMem()
	format(t, mem)
	disk := vfs.NewFail(mem)
	n, _ := start(t, disk, nil)
	fill(t, mem, minFreeBytes/2)
	hung, release := make(chan struct{}), make(chan struct{})
	disk.Add(&vfs.Rule{Ops: vfs.OpRemove, Path: reserveFile, Times: 1, Hook: func(vfs.Op, string) { close(hung); <-release }})
	_, epoch := n.Leader()
	proposed := make(chan error)
	go func() {
		_, err := n.Propose(context.Background(), epoch, [][]byte{[]byte("waits")})
		proposed <- err
	}()
	<-hung
	answered := make(chan struct{})
	go func() {
		n.Leader() // it takes the lock of ticks, heartbeats and Receive
		close(answered)
	}()
	select {
	case <-answered:
	case <-time.After(time.Minute):
		defer testrun.TimedOut(t, "the node's lock is held while the unlink hangs")
	}
	close(release)
	if err := <-proposed; err != nil {
		t.Error(err)
	}
	stop(t, n)
}
