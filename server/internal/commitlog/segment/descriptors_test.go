package segment

import (
	"fmt"
	"io/fs"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace-io/millrace/server/internal/vfs"
)

// fewFiles is a disk of which so many files may be open at a time.
type fewFiles struct {
	vfs.FS
	free atomic.Int32
}

type oneFile struct {
	vfs.File
	disk *fewFiles
}

func (d *fewFiles) OpenFile(name string, flag int, perm fs.FileMode) (vfs.File, error) {
	if d.free.Add(-1) < 0 {
		d.free.Add(1)
		return nil, &fs.PathError{Op: "open", Path: name, Err: syscall.EMFILE}
	}
	f, err := d.FS.OpenFile(name, flag, perm)
	return &oneFile{f, d}, err
}

func (f *oneFile) Close() error {
	f.disk.free.Add(1)
	return f.File.Close()
}

// TestIdleFilesAreGivenBack: a cache that may keep more files open than there are descriptors closes those that nobody uses,
// synced, and refuses one more only when all are in use. Who is patient gets the next that is given back.
func TestIdleFilesAreGivenBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := &fewFiles{FS: vfs.NewMem()}
		disk.free.Store(3)
		hs, told := NewHandles(disk, 100), 0
		hs.OnDescriptorShortage(func(error) { told++ })
		var all []*Handle
		for i := range 10 {
			h := hs.NewHandle(fmt.Sprint("f", i))
			if _, err := h.AcquireOrCreate(); err != nil {
				t.Fatal(err)
			}
			h.MarkDirty()
			h.Release()
			all = append(all, h)
		}
		for _, h := range all[:3] {
			if _, err := h.Acquire(); err != nil {
				t.Fatal(err)
			}
		}
		if told != 0 {
			t.Errorf("a shortage was told %d times", told)
		}
		if _, err := all[3].Acquire(); !vfs.IsOutOfFiles(err) || told != 1 {
			t.Errorf("with all in use: %v, told %d times", err, told)
		}
		got := make(chan error)
		go func() {
			got <- hs.RetryOnFDLimit(func() error { _, err := all[3].Acquire(); return err })
		}()
		synctest.Wait()
		all[0].Release()
		if err := <-got; err != nil {
			t.Error(err)
		}
	})
}

// TestOneWaitsAloneForADescriptor: while one caller waits for a descriptor, others are refused at once: they may hold locks.
func TestOneWaitsAloneForADescriptor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := &fewFiles{FS: vfs.NewMem()}
		disk.free.Store(1)
		hs := NewHandles(disk, 100)
		used, wanted, other := hs.NewHandle("used"), hs.NewHandle("wanted"), hs.NewHandle("other")
		if _, err := used.AcquireOrCreate(); err != nil {
			t.Fatal(err)
		}
		got := make(chan error)
		go func() {
			got <- hs.RetryOnFDLimit(func() error { _, err := wanted.AcquireOrCreate(); return err })
		}()
		synctest.Wait()
		time.AfterFunc(time.Minute, used.Release)
		began := time.Now()
		if _, err := other.AcquireOrCreate(); !vfs.IsOutOfFiles(err) || time.Since(began) != 0 {
			t.Errorf("%v after %v, want a refusal at once", err, time.Since(began))
		}
		if err := <-got; err != nil || time.Since(began) < time.Minute {
			t.Errorf("the one that waits got %v after %v", err, time.Since(began))
		}
	})
}

// TestIndexesToSyncAreNotForgotten: indexes that could not be opened to be synced are synced the next time.
func TestIndexesToSyncAreNotForgotten(t *testing.T) {
	mem := vfs.NewMem()
	for _, suffix := range []string{IndexSuffix, TimeIndexSuffix, TxnIndexSuffix} {
		if err := vfs.WriteFile(mem, FileName(0, suffix), nil); err != nil {
			t.Fatal(err)
		}
	}
	fail, synced := vfs.NewFail(mem), &vfs.Rule{Ops: vfs.OpSync}
	fail.Add(synced)
	s := New(NewHandles(fail, 100), ".", 0)
	s.MarkIndexesUnsynced()
	for range 3 { // each of them is refused once
		fail.Add(&vfs.Rule{Ops: vfs.OpOpen, Times: 1, Err: syscall.EMFILE})
		if err := s.SyncIndexes(); !vfs.IsOutOfFiles(err) {
			t.Fatal(err)
		}
	}
	if err := s.SyncIndexes(); err != nil || fail.Hits(synced) != 3 {
		t.Errorf("%v, %d of 3 are synced", err, fail.Hits(synced))
	}
}
