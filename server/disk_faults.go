package server

import (
	"fmt"
	"io/fs"
	"os"
	"path"
	"sync"
	"sync/atomic"
	"syscall"

	"github.com/millrace-io/millrace/internal/system/testhooks"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// opsOf returns the file system operations that belong to the kinds of disk operations which a test selects.
func opsOf(ops testhooks.DiskOps) (all vfs.Op) {
	for kind, some := range map[testhooks.DiskOps]vfs.Op{
		testhooks.DiskReads:  vfs.OpOpen | vfs.OpRead | vfs.OpReadDir,
		testhooks.DiskWrites: vfs.OpCreate | vfs.OpWrite | vfs.OpTruncate | vfs.OpPreallocate | vfs.OpRemove | vfs.OpRename | vfs.OpMkdir,
		testhooks.DiskSyncs:  vfs.OpSync | vfs.OpSyncDir,
	} {
		if ops&kind != 0 {
			all |= some
		}
	}
	return all
}

// breakableBytes is the size that a breakable disk reports.
const breakableBytes = 100 << 30

func newBreakableDisk() *Disk {
	mem := vfs.NewMem()
	mem.SetCapacity(breakableBytes)
	return &Disk{mem, &breakableFS{Fail: vfs.NewFail(mem), stalls: new(stalls)}}
}

// breakableFS is the file system of a breakable disk, which is an in-memory disk into which tests inject faults.
type breakableFS struct {
	*vfs.Fail
	stalls *stalls // shared with the disks that this one came from, so that Repair also releases a process that was killed
}

// Usage implements vfs.FS. If the capacity is below breakableBytes, the difference is reported as space that other programs use.
func (b *breakableFS) Usage(name string) (vfs.Usage, error) {
	usage, err := b.Fail.Usage(name)
	if err == nil {
		usage.Total = breakableBytes
	}
	return usage, err
}

// stalls tracks the disk operations that are blocked by an injected stall.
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
	return &Disk{mem, &breakableFS{Fail: vfs.NewFail(mem), stalls: d.faults.stalls}}
}

// riggedDisk is the testhooks.Disk of a breakable disk.
type riggedDisk struct{ *Disk }

func (d riggedDisk) Stall(ops testhooks.DiskOps, pattern string) {
	resume, stalls := make(chan struct{}), d.faults.stalls
	stalls.mu.Lock()
	stalls.resumes = append(stalls.resumes, resume)
	stalls.mu.Unlock()
	d.faults.Add(&vfs.Rule{Ops: opsOf(ops), Path: pattern, Hook: func(vfs.Op, string) {
		stalls.waiting.Add(1)
		defer stalls.waiting.Add(-1)
		<-resume
	}})
}

func (d riggedDisk) Stalled() int { return int(d.faults.stalls.waiting.Load()) }

func (d riggedDisk) Count(ops testhooks.DiskOps) (count func() int) {
	rule := &vfs.Rule{Ops: opsOf(ops)}
	d.faults.Add(rule)
	return func() int { return d.faults.Hits(rule) }
}

func (d riggedDisk) Fail(ops testhooks.DiskOps, pattern string) {
	d.faults.Add(&vfs.Rule{Ops: opsOf(ops), Path: pattern, Err: syscall.EIO})
}

func (d riggedDisk) LeaveFree(share float64) {
	d.faults.stalls.mu.Lock()
	defer d.faults.stalls.mu.Unlock()
	d.fs.SetCapacity(breakableBytes)
	usage, _ := d.fs.Usage("/") // the root exists
	d.fs.SetCapacity(max(1, usage.Total-usage.Free+int64(share*breakableBytes)))
}

func (d riggedDisk) Fill() { d.LeaveFree(0) }

func (d riggedDisk) Repair() {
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

func (d riggedDisk) Damage(name string, position int64) error {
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

func (d riggedDisk) List(dir string) (names []string) {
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

func (d riggedDisk) ReadFile(name string) ([]byte, error) { return vfs.ReadFile(d.fs, name) }

func (d riggedDisk) WriteFile(name string, data []byte) error {
	if err := d.fs.MkdirAll(path.Dir(name), fs.ModePerm); err != nil {
		return err
	}
	return vfs.WriteFileAtomic(d.fs, name, data)
}

func (d riggedDisk) Remove(name string) error { return d.fs.RemoveAll(name) }
