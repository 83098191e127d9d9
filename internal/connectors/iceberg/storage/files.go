package storage

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"strings"
	"sync"
	"time"

	"github.com/millrace-io/millrace/internal/connect/confine"
	"github.com/millrace-io/millrace/internal/network/aws"
	"github.com/millrace-io/millrace/internal/network/s3client"
)

// renewalMargin is how long before their end credentials are renewed. It leaves time for a large upload.
const renewalMargin = 5 * time.Minute

// Access has the properties for the locations with each prefix. The longest prefix applies, and "" must be among them.
type Access map[string]Properties

// Files is the Store of all supported locations.
type Files struct {
	disk  disk
	renew func(context.Context) error // calls SetAccess; nil if the credentials do not come from a catalog

	mu      sync.Mutex
	access  Access
	buckets map[bucketKey]*bucket // the clients for access
}

type bucketKey struct{ prefix, name string }

// New returns a store whose local files are within the allowed directories. renew may be nil. Otherwise it is called when credentials
// are about to end, and calls [Files.SetAccess].
func New(allowed confine.Directories, access Access, renew func(context.Context) error) *Files {
	return &Files{disk: disk{allowed}, renew: renew, access: access, buckets: map[bucketKey]*bucket{}}
}

// SetAccess replaces the properties and credentials.
func (f *Files) SetAccess(access Access) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for key, b := range f.buckets {
		if properties, kept := access[key.prefix]; !kept || !maps.Equal(properties, f.access[key.prefix]) {
			b.client.Close()
			delete(f.buckets, key)
		}
	}
	f.access = access
}

// Close closes the idle connections.
func (f *Files) Close() {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, b := range f.buckets {
		b.client.Close()
	}
}

// Check returns an error if a location is not supported, or not allowed.
func (f *Files) Check(location string) error {
	at, err := parse(location)
	if err != nil || at.bucket != "" {
		return err
	}
	return f.disk.allowed.Check(at.path)
}

// bucket returns the client for a location, and when its credentials end.
func (f *Files) bucket(location, name string) (*bucket, time.Time, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	key := bucketKey{name: name}
	for prefix := range f.access {
		if strings.HasPrefix(location, prefix) && len(prefix) > len(key.prefix) {
			key.prefix = prefix
		}
	}
	properties := f.access[key.prefix]
	if f.buckets[key] == nil {
		settings, encryption, err := properties.settings()
		if err != nil {
			return nil, time.Time{}, err
		}
		settings.Bucket = name
		client, err := s3client.New(settings)
		if errors.Is(err, aws.ErrNoLogin) {
			err = fmt.Errorf("%w for the bucket %s; set s3.access-key-id and s3.secret-access-key, or client.credentials-provider, or let the "+
				"catalog hand out credentials (remote signing is not supported)", err, name)
		}
		if err != nil {
			return nil, time.Time{}, err
		}
		f.buckets[key] = &bucket{name: name, client: client, encryption: encryption}
	}
	return f.buckets[key], properties.expiry(), nil
}

// freshBucket is bucket, but first renews credentials that are about to end.
func (f *Files) freshBucket(ctx context.Context, location, name string) (*bucket, error) {
	b, end, err := f.bucket(location, name)
	if err != nil || f.renew == nil || end.IsZero() || time.Until(end) > renewalMargin {
		return b, err
	}
	if err := f.renew(ctx); err != nil && time.Now().After(end) {
		return nil, fmt.Errorf("cannot renew the credentials for the bucket %s: %w", name, err)
	}
	b, _, err = f.bucket(location, name)
	return b, err
}

// backend is a disk or a bucket. It takes paths instead of locations.
type backend interface {
	Read(ctx context.Context, path string) ([]byte, error)
	Write(ctx context.Context, path string, content []byte) error
	WriteNew(ctx context.Context, path string, content []byte) error
	Open(ctx context.Context, path string) (File, error)
	List(ctx context.Context, path, prefix string) ([]string, error)
	Delete(ctx context.Context, path string) error
}

func (f *Files) find(ctx context.Context, location string) (backend, string, error) {
	at, err := parse(location)
	if err != nil || at.bucket == "" {
		return f.disk, at.path, err
	}
	b, err := f.freshBucket(ctx, location, at.bucket)
	return b, at.path, err
}

// Read implements [Store].
func (f *Files) Read(ctx context.Context, location string) ([]byte, error) {
	b, path, err := f.find(ctx, location)
	if err != nil {
		return nil, err
	}
	return b.Read(ctx, path)
}

// Write implements [Store].
func (f *Files) Write(ctx context.Context, location string, content []byte) error {
	b, path, err := f.find(ctx, location)
	if err != nil {
		return err
	}
	return b.Write(ctx, path, content)
}

// WriteNew implements [Store].
func (f *Files) WriteNew(ctx context.Context, location string, content []byte) error {
	b, path, err := f.find(ctx, location)
	if err != nil {
		return err
	}
	return b.WriteNew(ctx, path, content)
}

// Create implements [Store]. An object is sent with the credentials of the time of its commit.
func (f *Files) Create(ctx context.Context, location string) (Writer, error) {
	at, err := parse(location)
	if err != nil {
		return nil, err
	}
	if at.bucket == "" {
		return f.disk.Create(ctx, at.path)
	}
	return newUpload(func(ctx context.Context, content s3client.Content) error {
		b, err := f.freshBucket(ctx, location, at.bucket)
		if err != nil {
			return err
		}
		return b.put(ctx, at.path, content, false)
	})
}

// Open implements [Store].
func (f *Files) Open(ctx context.Context, location string) (File, error) {
	b, path, err := f.find(ctx, location)
	if err != nil {
		return nil, err
	}
	return b.Open(ctx, path)
}

// List implements [Store].
func (f *Files) List(ctx context.Context, directory, prefix string) ([]string, error) {
	b, path, err := f.find(ctx, directory)
	if err != nil {
		return nil, err
	}
	return b.List(ctx, path, prefix)
}

// Delete implements [Store].
func (f *Files) Delete(ctx context.Context, location string) error {
	b, path, err := f.find(ctx, location)
	if err != nil {
		return err
	}
	return b.Delete(ctx, path)
}
