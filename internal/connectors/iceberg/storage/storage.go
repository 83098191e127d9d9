// Package storage keeps the files of Iceberg tables in directories and in S3 buckets.
package storage

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
)

// maxReadBytes is the size of the largest metadata file or manifest that is read into memory.
const maxReadBytes = 256 << 20

var (
	// ErrNotFound is wrapped by the error for a file that does not exist.
	ErrNotFound = fs.ErrNotExist
	// ErrExists is wrapped by the error of WriteNew for a file that exists.
	ErrExists = fs.ErrExist
)

// Store has files at locations such as /data/orders/x, file:///data/orders/x or s3://bucket/orders/x. A write is durable when it returns.
// Its methods may be called concurrently.
type Store interface {
	// Read returns a small file.
	Read(ctx context.Context, location string) ([]byte, error)
	// Write creates or replaces a small file. No reader sees a part of it.
	Write(ctx context.Context, location string, content []byte) error
	// WriteNew is Write, unless the file exists. Of several concurrent calls, at most one succeeds.
	WriteNew(ctx context.Context, location string, content []byte) error
	// Create begins a large file, whose name nobody else uses. The content goes to a disk, so an open file takes no memory.
	Create(ctx context.Context, location string) (Writer, error)
	// Open opens a large file.
	Open(ctx context.Context, location string) (File, error)
	// List returns the names of the files in a directory that begin with a prefix. A directory that does not exist has none.
	List(ctx context.Context, directory, prefix string) ([]string, error)
	// Delete deletes a file, if it exists.
	Delete(ctx context.Context, location string) error
}

// Writer takes the content of a new file.
type Writer interface {
	io.Writer
	// Commit makes the file durable. It may be repeated after an error that is [Temporary].
	Commit(ctx context.Context) error
	// Abort removes the file, unless Commit has succeeded.
	Abort()
}

// File is an open file.
type File interface {
	io.ReaderAt
	io.Closer
	Size() int64
}

// temporary marks an error after which the same request may succeed.
type temporary struct{ error }

func (t temporary) Unwrap() error { return t.error }

// MarkTemporary returns an error for which [Temporary] is true.
func MarkTemporary(err error) error { return temporary{err} }

// Temporary reports whether what failed with err may succeed when it is repeated.
func Temporary(err error) bool {
	_, is := errors.AsType[temporary](err)
	return is
}

// Join appends names to the location of a directory.
func Join(directory string, names ...string) string {
	return strings.TrimRight(directory, "/") + "/" + strings.Join(names, "/")
}

// place is a parsed location. As in Iceberg's library, a location is no URL: % and # stand for themselves.
type place struct {
	bucket string // "" for a local file
	path   string // the key in the bucket, or the local path
}

func parse(location string) (place, error) {
	scheme, rest, _ := strings.Cut(location, ":")
	switch strings.ToLower(scheme) {
	case "s3", "s3a", "s3n":
		rest, hasHost := strings.CutPrefix(rest, "//")
		if bucket, key, _ := strings.Cut(rest, "/"); hasHost && bucket != "" {
			return place{bucket, key}, nil
		}
	case "file":
		path := strings.TrimPrefix(rest, "//")
		if onDrive := strings.TrimPrefix(path, "/"); filepath.VolumeName(onDrive) != "" {
			path = onDrive
		}
		if filepath.IsAbs(path) {
			return place{path: filepath.Clean(path)}, nil
		}
	default:
		if filepath.IsAbs(location) {
			return place{path: filepath.Clean(location)}, nil
		}
	}
	return place{}, fmt.Errorf("the location %s is not supported; use an absolute path, file:///PATH or s3://BUCKET/PATH", location)
}

// Same reports whether two locations name the same directory.
func Same(a, b string) bool {
	x, errX := parse(strings.TrimRight(a, "/"))
	y, errY := parse(strings.TrimRight(b, "/"))
	if errX != nil || errY != nil || x == y || x.bucket != "" || y.bucket != "" {
		return errX == nil && x == y
	}
	first, errX := os.Stat(x.path)
	second, errY := os.Stat(y.path)
	return errX == nil && errY == nil && os.SameFile(first, second)
}

func readSmall(r io.Reader, location string) ([]byte, error) {
	content, err := io.ReadAll(io.LimitReader(r, maxReadBytes+1))
	if len(content) > maxReadBytes {
		return nil, fmt.Errorf("%s has more than %d bytes; expire the table's snapshots, or rewrite its manifests", location, maxReadBytes)
	}
	return content, err
}

// localFile is a File on a disk.
type localFile struct {
	*os.File
	size int64
}

func (f localFile) Size() int64 { return f.size }
