package server

import (
	"fmt"
	"io/fs"
	"os"
	"path"
	"sync"
	"sync/atomic"
	"syscall"

	"github.com/millrace-io/millrace/server/internal/vfs"
)

// DiskOps is a set of operations on a disk.
type DiskOps vfs.Op

// The operations that a test can stall or fail.
const (
	DiskReads  = DiskOps(vfs.OpOpen | vfs.OpRead | vfs.OpReadDir)
	DiskWrites = DiskOps(vfs.OpCreate | vfs.OpWrite | vfs.OpTruncate | vfs.OpPreallocate | vfs.OpRemove | vfs.OpRename | vfs.OpMkdir)
	DiskSyncs  = DiskOps(vfs.OpSync | vfs.OpSyncDir)
	DiskAll    = DiskOps(vfs.OpAny)
)

// breakableBytes is the size that a breakable disk reports.
const breakableBytes = 100 << 30

// NewBreakableDisk returns an empty disk that a test can stall, fail and fill. Those methods panic on other disks. After a crash or a
// kill, the disk that remains is as full as before, and neither stalls nor fails.
func NewBreakableDisk() *Disk {
	mem := vfs.NewMem()
	mem.SetCapacity(breakableBytes)
	return &Disk{mem, &breakable{Fail: vfs.NewFail(mem), stalls: new(stalls)}}
}

// breakable is the file system of a breakable disk.
type breakable struct {
	*vfs.Fail
	stalls *stalls // shared with the disks that this one came from, so that Repair also releases a process that was killed
}

// Usage implements vfs.FS. What the capacity lacks of breakableBytes counts as the files of other programs.
func (b *breakable) Usage(name string) (vfs.Usage, error) {
	usage, err := b.Fail.Usage(name)
	if err == nil {
		usage.Total = breakableBytes
	}
	return usage, err
}

// stalls are the waits of stalled operations.
type stalls struct {
	mu      sync.Mutex
	resumes []chan struct{}
	waiting atomic.Int32
}

// files returns what a node sees of the disk.
func (d *Disk) files() vfs.FS {
	if d.faults == nil {
		return d.fs
	}
	return d.faults
}

// remains returns a disk of the same kind with other contents.
func (d *Disk) remains(mem *vfs.Mem) *Disk {
	if d.faults == nil {
		return &Disk{fs: mem}
	}
	return &Disk{mem, &breakable{Fail: vfs.NewFail(mem), stalls: d.faults.stalls}}
}

// Stall has operations hang until Repair. The pattern is one of path.Match, for the whole name or, without a slash, for its last part.
// The empty pattern matches every name.
func (d *Disk) Stall(ops DiskOps, pattern string) {
	resume, stalls := make(chan struct{}), d.faults.stalls
	stalls.mu.Lock()
	stalls.resumes = append(stalls.resumes, resume)
	stalls.mu.Unlock()
	d.faults.Add(&vfs.Rule{Ops: vfs.Op(ops), Path: pattern, Hook: func(vfs.Op, string) {
		stalls.waiting.Add(1)
		defer stalls.waiting.Add(-1)
		<-resume
	}})
}

// Stalled returns how many operations hang now.
func (d *Disk) Stalled() int { return int(d.faults.stalls.waiting.Load()) }

// Fail has operations return an I/O error until Repair. The pattern is that of Stall.
func (d *Disk) Fail(ops DiskOps, pattern string) {
	d.faults.Add(&vfs.Rule{Ops: vfs.Op(ops), Path: pattern, Err: syscall.EIO})
}

// LeaveFree fills the disk with the files of other programs, so that a share of its 100 GiB stays free.
func (d *Disk) LeaveFree(share float64) {
	d.faults.stalls.mu.Lock()
	defer d.faults.stalls.mu.Unlock()
	d.fs.SetCapacity(breakableBytes)
	usage, _ := d.fs.Usage("/") // the root exists
	d.fs.SetCapacity(max(1, usage.Total-usage.Free+int64(share*breakableBytes)))
}

// Fill leaves no space free.
func (d *Disk) Fill() { d.LeaveFree(0) }

// Repair ends all stalls and failures, and deletes the files of other programs.
func (d *Disk) Repair() {
	d.faults.Clear()
	stalls := d.faults.stalls
	stalls.mu.Lock()
	defer stalls.mu.Unlock()
	d.fs.SetCapacity(breakableBytes)
	for _, resume := range stalls.resumes {
		close(resume)
	}
	stalls.resumes = nil
}

// Damage inverts one byte of a file. A negative position counts from the end.
func (d *Disk) Damage(name string, position int64) error {
	f, err := d.fs.OpenFile(name, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	if position < 0 {
		size, err := f.Size()
		if err != nil {
			return err
		}
		position += size
	}
	var b [1]byte
	if _, err := f.ReadAt(b[:], position); err != nil {
		return fmt.Errorf("damage byte %d of %s: %w", position, name, err)
	}
	b[0] = ^b[0]
	if _, err := f.WriteAt(b[:], position); err != nil {
		return err
	}
	return f.Sync()
}

// List returns the paths of all files below a directory, in order. It ignores stalls and failures, as do ReadFile, WriteFile and Remove.
func (d *Disk) List(dir string) (names []string) {
	entries, _ := d.fs.ReadDir(dir) // a directory that does not exist has no files
	for _, e := range entries {
		if name := path.Join(dir, e.Name()); e.IsDir() {
			names = append(names, d.List(name)...)
		} else {
			names = append(names, name)
		}
	}
	return names
}

// ReadFile returns the contents of a file.
func (d *Disk) ReadFile(name string) ([]byte, error) { return vfs.ReadFile(d.fs, name) }

// WriteFile creates or replaces a file, and creates the directories above it.
func (d *Disk) WriteFile(name string, data []byte) error {
	if err := d.fs.MkdirAll(path.Dir(name), fs.ModePerm); err != nil {
		return err
	}
	return vfs.WriteFileAtomic(d.fs, name, data)
}

// Remove deletes a file, or a directory with its contents.
func (d *Disk) Remove(name string) error { return d.fs.RemoveAll(name) }
