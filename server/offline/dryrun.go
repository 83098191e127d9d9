package offline

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/millrace-io/millrace/server/internal/vfs"
)

// dryDisk is the disk of a dry run. It pretends to make directories and to remove files, and refuses other changes.
type dryDisk struct {
	vfs.FS
	made map[string]bool
}

var errDryRun = errors.New("a dry run writes nothing")

// diskOf returns the disk to work on; nil stands for the machine's.
func diskOf(fsys vfs.FS, dryRun bool) vfs.FS {
	if fsys == nil {
		fsys = vfs.OS
	}
	if dryRun {
		return dryDisk{fsys, map[string]bool{}}
	}
	return fsys
}

func (dryDisk) Remove(string) error      { return nil }
func (dryDisk) RemoveAll(string) error   { return nil }
func (dryDisk) SyncDir(string) error     { return nil }
func (dryDisk) Rename(_, _ string) error { return errDryRun }

func (d dryDisk) OpenFile(name string, flag int, perm fs.FileMode) (vfs.File, error) {
	if flag == os.O_RDWR { // a segment is opened so also for reading; a write then fails
		flag = os.O_RDONLY
	}
	if flag&(os.O_WRONLY|os.O_RDWR|os.O_CREATE|os.O_TRUNC) != 0 {
		return nil, &fs.PathError{Op: "open", Path: name, Err: errDryRun}
	}
	return d.FS.OpenFile(name, flag, perm)
}

func (d dryDisk) MkdirAll(name string, _ fs.FileMode) error {
	_, err := d.Stat(name)
	if errors.Is(err, fs.ErrNotExist) {
		d.made[name] = true
		return nil
	}
	return err
}

func (d dryDisk) ReadDir(name string) ([]fs.DirEntry, error) {
	if d.made[name] {
		return nil, nil
	}
	return d.FS.ReadDir(name)
}

func (d dryDisk) Lock(name string) (io.Closer, error) {
	if _, err := d.Stat(name); errors.Is(err, fs.ErrNotExist) {
		return io.NopCloser(nil), nil
	}
	return d.FS.Lock(name)
}

func (d dryDisk) Usage(name string) (vfs.Usage, error) {
	if _, err := d.Stat(name); errors.Is(err, fs.ErrNotExist) && filepath.Dir(name) != name {
		return d.Usage(filepath.Dir(name))
	}
	return d.FS.Usage(name)
}
