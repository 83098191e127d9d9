package store

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"syscall"
	"time"
)

// directory keeps each object in a file that only its owner can read.
type directory struct {
	root string
	sync func(*os.File) error
	read func(f *os.File, into []byte, position int64) (int, error)

	mu sync.Mutex // held until a new folder is durable, so that no other Put relies on it earlier
}

var syncFile = (*os.File).Sync

func (d *directory) String() string { return d.root }
func (d *directory) Close()         {}

func (d *directory) Retention(context.Context) (time.Duration, error) { return 0, nil }

// path refuses a key that leaves the directory, because keys also come from stored objects.
func (d *directory) path(key string) (string, error) {
	local, err := filepath.Localize(key)
	if err != nil {
		return "", fmt.Errorf("%w: the key %q is invalid", ErrDenied, key)
	}
	return filepath.Join(d.root, local), nil
}

func (d *directory) failed(key string, err error) error {
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return fmt.Errorf("%s: %w", filepath.Join(d.root, key), ErrMissing)
	case errors.Is(err, fs.ErrExist):
		return fmt.Errorf("%s: %w", filepath.Join(d.root, key), ErrExists)
	case errors.Is(err, fs.ErrPermission):
		return fmt.Errorf("%w: %w", ErrDenied, err)
	}
	return err
}

// Put syncs a temporary file, and names it by a hard link: a rename would replace another writer's object.
// The temporary name begins with the key, so a file that a crash leaves expires with that key.
func (d *directory) Put(ctx context.Context, key string, content []byte) (Ref, error) {
	name, err := d.path(key)
	if err = cmp.Or(err, ctx.Err()); err != nil {
		return Ref{}, err
	}
	folder := filepath.Dir(name)
	d.mu.Lock()
	err = d.makeFolder(folder)
	d.mu.Unlock()
	if err != nil {
		return Ref{}, d.failed(key, err)
	}
	f, err := os.CreateTemp(folder, filepath.Base(name)+".*.tmp")
	if err != nil {
		return Ref{}, d.failed(key, err)
	}
	_, err = f.Write(content)
	if err = cmp.Or(err, d.sync(f), f.Close()); err == nil {
		err = os.Link(f.Name(), name)
	}
	_ = os.Remove(f.Name())
	// The sync also follows ErrExists: the object may be from a Put whose sync failed.
	return Ref{Key: key}, d.failed(key, cmp.Or(d.syncFolder(folder), err))
}

func (d *directory) makeFolder(name string) error {
	parent := filepath.Dir(name)
	if _, err := os.Stat(name); !errors.Is(err, fs.ErrNotExist) || parent == name {
		return err
	}
	if err := d.makeFolder(parent); err != nil {
		return err
	}
	if err := os.MkdirAll(name, 0o700); err != nil {
		return err
	}
	err := d.syncFolder(parent)
	if err != nil {
		_ = os.Remove(name) // the next Put must sync again
	}
	return err
}

func (d *directory) syncFolder(name string) error {
	f, err := os.Open(name)
	if err != nil {
		return err
	}
	defer f.Close()
	// Windows and some network file systems cannot sync a directory.
	if err = d.sync(f); runtime.GOOS == "windows" || errors.Is(err, syscall.EINVAL) || errors.Is(err, errors.ErrUnsupported) {
		return nil
	}
	return err
}

func (d *directory) Get(ctx context.Context, ref Ref, position, length int64) ([]byte, error) {
	name, err := d.path(ref.Key)
	if err = cmp.Or(err, ctx.Err()); err != nil {
		return nil, err
	}
	f, err := os.Open(name)
	if err != nil {
		return nil, d.failed(ref.Key, err)
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return nil, err
	}
	content := make([]byte, max(0, min(length, info.Size()-position)))
	if _, err = d.read(f, content, position); isMediaError(err) {
		err = d.salvage(ctx, f, content, position)
	}
	return content, err
}

// isMediaError reports whether a read has met a bad sector, or a block whose checksum the file system rejects.
func isMediaError(err error) bool {
	return errors.Is(err, syscall.EIO) || errors.Is(err, syscall.EBADMSG)
}

// blockBytes is the least that a bad sector takes from a file.
const blockBytes = 4096

// salvage reads block by block, and leaves zeros for the blocks that fail.
func (d *directory) salvage(ctx context.Context, f *os.File, content []byte, position int64) (unreadable error) {
	for len(content) > 0 {
		block := content[:min(int64(len(content)), blockBytes-position%blockBytes)]
		_, err := d.read(f, block, position)
		if err = cmp.Or(ctx.Err(), err); isMediaError(err) {
			clear(block)
			unreadable = fmt.Errorf("%w: %w", ErrBadBlocks, err)
		} else if err != nil {
			return err
		}
		content, position = content[len(block):], position+int64(len(block))
	}
	return unreadable
}

func (d *directory) List(ctx context.Context, prefix string) ([]Object, error) {
	folder, begin := path.Split(prefix)
	entries, err := os.ReadDir(filepath.Join(d.root, folder))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, d.failed(folder, err)
	}
	var all []Object
	for _, e := range entries {
		if e.IsDir() || !strings.HasPrefix(e.Name(), begin) {
			continue
		}
		if info, err := e.Info(); err == nil {
			all = append(all, Object{Ref: Ref{Key: folder + e.Name()}, Size: info.Size(), Modified: info.ModTime()})
		} else if !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
	}
	return all, ctx.Err()
}

func (d *directory) Delete(ctx context.Context, ref Ref) error {
	name, err := d.path(ref.Key)
	if err = cmp.Or(err, ctx.Err()); err != nil {
		return err
	}
	if err := os.Remove(name); !errors.Is(err, fs.ErrNotExist) {
		return d.failed(ref.Key, err)
	}
	return nil
}
