package vfs

import (
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// TestBlockUnit: what virtiofs says of the disk of a Mac, for one: a MiB is the best transfer, and the blocks have 4 KiB.
func TestBlockUnit(t *testing.T) {
	for _, c := range []struct {
		st   unix.Statfs_t
		want int64
	}{
		{unix.Statfs_t{Bsize: 1 << 20, Frsize: 4096}, 4096},
		{unix.Statfs_t{Bsize: 4096}, 4096},
	} {
		if got := blockUnit(&c.st); got != c.want {
			t.Errorf("%+v: %d, want %d", c.st, got, c.want)
		}
	}
}

// TestLongSyncs: the kernel is asked for a sync that has much to write, and for no other.
func TestLongSyncs(t *testing.T) {
	a := parked.get()
	testrun.Needs(t, "asynchronous I/O", a != nil)
	parked.put(a) // who asks next gets it
	for _, c := range []struct {
		what  string
		flag  int
		bytes int
		asked bool
	}{
		{"much", 0, muchToSync, true},
		{"little", 0, muchToSync - 1, false},
		{"much past the page cache", Direct, muchToSync, false},
	} {
		f, err := OS.OpenFile(filepath.Join(t.TempDir(), "f"), os.O_RDWR|os.O_CREATE|c.flag, 0o644)
		must(t, err)
		defer f.Close()
		for range 2 { // what was synced counts no more
			a.control = controlBlock{}
			_, err = f.WriteAt(AlignedBuffer(c.bytes)[:c.bytes], 0)
			must(t, err)
			direct := f.(*osFile).direct.Load()
			must(t, f.Sync())
			if asked := a.control.operation == opDatasync; asked != c.asked && (c.flag == 0 || direct) {
				t.Errorf("%s: asked for: %v, want %v", c.what, asked, c.asked)
			}
		}
	}
}

// TestManyLongSyncs: no more descriptors are taken for them than may be, and all are given back.
func TestManyLongSyncs(t *testing.T) {
	dir, much := t.TempDir(), make([]byte, muchToSync)
	var all sync.WaitGroup
	for i := range 2 * mostAsked {
		f := open(t, OS, filepath.Join(dir, strconv.Itoa(i)))
		all.Go(func() {
			defer f.Close()
			for range 10 {
				if _, err := f.WriteAt(much, 0); err != nil {
					t.Error(err)
				}
				if err := f.Sync(); err != nil {
					t.Error(err)
				}
			}
		})
	}
	all.Wait()
	if parked.made > mostAsked || len(parked.free) != parked.made {
		t.Errorf("%d were made and %d are free, of at most %d", parked.made, len(parked.free), mostAsked)
	}
}

// TestNoLongSync: who cannot be synced is told why, whoever was asked.
func TestNoLongSync(t *testing.T) {
	var pipe [2]int
	must(t, unix.Pipe(pipe[:]))
	defer unix.Close(pipe[0])
	defer unix.Close(pipe[1])
	if err := longSync(pipe[0]); err != unix.EINVAL {
		t.Errorf("sync of a pipe: %v, want EINVAL", err)
	}
	if err := longSync(-1); err != unix.EBADF {
		t.Errorf("sync of nothing: %v, want EBADF", err)
	}
	// A disk that fails tells of it when the sync has ended.
	if err := (&ioEvent{result: -int64(unix.EIO)}).err(); err != unix.EIO {
		t.Errorf("a sync that ended with EIO: %v", err)
	}
}

// TestALostWriteIsToldToAll: the kernel tells one sync of a file that a write was lost, and the next ones that all is well.
func TestALostWriteIsToldToAll(t *testing.T) {
	opened, err := OS.OpenFile(t.TempDir()+"/a", os.O_RDWR|os.O_CREATE, 0o644)
	must(t, err)
	defer opened.Close()
	f := opened.(*osFile)
	var syncs atomic.Int32
	disk := func(int) error {
		if syncs.Add(1) == 2 {
			return unix.EIO
		}
		return nil
	}
	must(t, f.syncBy(disk))
	errs := make(chan error)
	for range 3 {
		go func() { errs <- f.syncBy(disk) }()
	}
	for range 3 {
		wantErr(t, "a sync of a file that has lost a write", <-errs, unix.EIO)
	}
}
