// Package store keeps the objects of a backup in a directory or in a bucket of S3.
package store

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"
)

// The classes of a store's errors. Any other error may be temporary.
var (
	ErrMissing  = errors.New("the object does not exist")
	ErrExists   = errors.New("the object exists already")
	ErrDenied   = errors.New("the store refuses the request")
	ErrArchived = errors.New("the object is archived, and cannot be read until it is thawed")
)

// ErrBadBlocks comes with the bytes of a Get, which have zeros where the disk has failed. It may be temporary.
var ErrBadBlocks = errors.New("the disk cannot read some bytes")

// Ref names one version of an object.
type Ref struct {
	Key     string
	Version string // "": the current one
}

// Object is an entry of a listing.
type Object struct {
	Ref
	Size         int64
	Modified     time.Time // by the store's clock
	DeleteMarker bool
	Archived     bool // it is in an archive storage class, from which it may already have been restored
}

// Store holds objects that never change. Keys are NAME or FOLDER/NAME. All methods may run concurrently.
type Store interface {
	// Put creates an object, which is whole and durable when Put returns. If the key exists, the error is ErrExists.
	Put(ctx context.Context, key string, content []byte) (Ref, error)
	// Get returns length bytes from a position on, or fewer if the object ends before.
	Get(ctx context.Context, ref Ref, position, length int64) ([]byte, error)
	// List returns all versions of the keys of one folder that begin with a prefix: sorted by key, the oldest version first.
	List(ctx context.Context, prefix string) ([]Object, error)
	// Delete removes a version. A missing one is no error.
	Delete(ctx context.Context, ref Ref) error
	// Retention returns the default retention of Object Lock, or 0.
	Retention(ctx context.Context) (time.Duration, error)
	// String returns the location, for messages.
	String() string
	// Close closes idle connections.
	Close()
}

// Open returns the store at a location, without accessing it. The location is a directory, or
//
//	s3://BUCKET/PREFIX?endpoint=URL&region=NAME&path-style=true&credentials=container|instance&sse=AES256|aws:kms|KEY_ARN
//
// All parameters are optional. AWS_ENDPOINT_URL_S3, AWS_ENDPOINT_URL, AWS_REGION and AWS_DEFAULT_REGION give defaults.
func Open(location string) (Store, error) {
	switch scheme, rest, isURL := strings.Cut(location, "://"); {
	case isURL && scheme == "s3":
		return openBucket(location)
	case isURL && scheme == "file":
		location = rest
	case isURL:
		return nil, fmt.Errorf("a backup cannot be at %s://; name a directory or s3://BUCKET/PREFIX", scheme)
	case strings.HasPrefix(location, "s3:"): // it would become a directory on this machine
		return nil, errors.New("a bucket is written s3://BUCKET/PREFIX")
	case strings.HasPrefix(location, "~"):
		return nil, fmt.Errorf("no shell has expanded the ~ of %s; give the whole path", location)
	}
	if location == "" {
		return nil, errors.New("the backup has no location; name a directory or s3://BUCKET/PREFIX")
	}
	root, err := filepath.Abs(location)
	if err != nil {
		return nil, err
	}
	return &directory{root: root, sync: syncFile, read: (*os.File).ReadAt}, nil
}
