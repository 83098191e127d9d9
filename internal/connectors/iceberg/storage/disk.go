package storage

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"

	"github.com/millrace-io/millrace/internal/connect/confine"
)

// disk has the files of a Store that have local paths.
type disk struct{ allowed confine.Directories }

func (d disk) Read(_ context.Context, path string) ([]byte, error) {
	f, err := d.allowed.Open(path, os.O_RDONLY)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return readSmall(f, path)
}

func (d disk) Write(_ context.Context, path string, content []byte) error {
	return d.publish(path, content, os.Rename)
}

// WriteNew links a complete file to its name, because a rename would replace an existing file, and O_EXCL would show a part of it.
func (d disk) WriteNew(_ context.Context, path string, content []byte) error {
	return d.publish(path, content, func(from, to string) error {
		err := os.Link(from, to)
		if errors.Is(err, errors.ErrUnsupported) || errors.Is(err, syscall.EPERM) {
			return fmt.Errorf("a table without a catalog needs a file system with hard links; use another directory, or a REST catalog: %w", err)
		}
		return err
	})
}

// publish writes content under a temporary name, and gives it its name after an fsync.
func (d disk) publish(path string, content []byte, name func(from, to string) error) error {
	if err := d.allowed.Check(path); err != nil {
		return err
	}
	w, err := d.create(filepath.Join(filepath.Dir(path), "."+rand.Text()+".tmp"))
	if err != nil {
		return err
	}
	defer w.Abort()
	if _, err := w.Write(content); err != nil {
		return err
	}
	if err := errors.Join(w.file.Sync(), w.file.Close()); err != nil {
		return err
	}
	if err := name(w.path, path); err != nil {
		return err
	}
	return syncDirectory(filepath.Dir(path))
}

func (d disk) Create(_ context.Context, path string) (Writer, error) {
	w, err := d.create(path)
	if err != nil {
		return nil, err
	}
	return w, nil
}

func (d disk) create(path string) (*diskWriter, error) {
	const flags = os.O_WRONLY | os.O_CREATE | os.O_EXCL
	f, err := d.allowed.Open(path, flags)
	if errors.Is(err, fs.ErrNotExist) { // the path is allowed
		if err = makeDirectory(filepath.Dir(path)); err == nil {
			f, err = d.allowed.Open(path, flags)
		}
	}
	if err != nil {
		return nil, err
	}
	return &diskWriter{file: f, path: path}, nil
}

// makeDirectory creates a directory and its parents, so that they survive a power failure.
func makeDirectory(path string) error {
	parent := filepath.Dir(path)
	if _, err := os.Stat(parent); errors.Is(err, fs.ErrNotExist) && parent != path {
		if err := makeDirectory(parent); err != nil {
			return err
		}
	}
	if err := os.Mkdir(path, 0o777); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	return syncDirectory(parent)
}

func syncDirectory(path string) error {
	if runtime.GOOS == "windows" { // it cannot fsync a directory
		return nil
	}
	directory, err := os.Open(path)
	if err != nil {
		return err
	}
	defer directory.Close()
	if err := directory.Sync(); !errors.Is(err, errors.ErrUnsupported) && !errors.Is(err, syscall.EINVAL) {
		return err
	}
	return nil // some network file systems have nothing to fsync in a directory
}

type diskWriter struct {
	file      *os.File
	path      string
	committed bool
}

func (w *diskWriter) Write(p []byte) (int, error) { return w.file.Write(p) }

// Commit closes the file after a failed fsync too, because a second one would succeed without the lost pages.
func (w *diskWriter) Commit(context.Context) error {
	if w.committed {
		return nil
	}
	err := errors.Join(w.file.Sync(), w.file.Close(), syncDirectory(filepath.Dir(w.path)))
	w.committed = err == nil
	return err
}

func (w *diskWriter) Abort() {
	if !w.committed {
		w.file.Close()
		os.Remove(w.path)
	}
}

func (d disk) Open(_ context.Context, path string) (File, error) {
	f, err := d.allowed.Open(path, os.O_RDONLY)
	if err != nil {
		return nil, err
	}
	info, err := f.Stat()
	if err != nil {
		f.Close()
		return nil, err
	}
	return localFile{f, info.Size()}, nil
}

func (d disk) List(_ context.Context, path, prefix string) (names []string, err error) {
	directory, err := d.allowed.Open(path, os.O_RDONLY)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	defer directory.Close()
	all, err := directory.Readdirnames(0)
	for _, name := range all {
		if strings.HasPrefix(name, prefix) {
			names = append(names, name)
		}
	}
	return names, err
}

func (d disk) Delete(_ context.Context, path string) error {
	if err := d.allowed.Check(path); err != nil {
		return err
	}
	if err := os.Remove(path); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}
