// Package s3 keeps the objects of package tier in a bucket of S3, or of a store that speaks its protocol.
package s3

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/minio/minio-go/v7"

	"github.com/millrace-io/millrace/internal/network/aws"
	"github.com/millrace-io/millrace/internal/network/s3client"
	"github.com/millrace-io/millrace/server/internal/tier"
)

const (
	// tries is the number of attempts at a request that gets no response or a temporary error.
	tries = 3
	// defaultPart is how many bytes are sent at once. Each upload holds that much memory, outside the budget so that no request waits for
	// it. remote.log.manager.copier.thread.pool.size bounds the uploads of segments.
	defaultPart = 8 << 20
	// maxDeletes are how many objects are deleted at once. Not all stores can delete several in one request.
	maxDeletes = 8
)

// Store is a bucket.
type Store struct {
	client *s3client.Client
	bucket string
	class  string
	part   int64
}

// New returns the store that the settings describe. It sends no request, so that a node can start while the store is unavailable.
func New(settings tier.S3) (*Store, error) {
	client, err := s3client.New(s3client.Settings{Bucket: settings.Bucket, Endpoint: settings.Endpoint, Region: settings.Region, PathStyle: settings.PathStyle, Tries: tries,
		Login: aws.Login{AccessKey: settings.AccessKey, SecretKey: settings.SecretKey, SessionToken: settings.SessionToken,
			File: settings.CredentialsFile, Provider: settings.Provider}})
	if errors.Is(err, aws.ErrNoLogin) {
		err = errNoLogin
	}
	if err != nil {
		return nil, err
	}
	return &Store{client: client, bucket: settings.Bucket, class: settings.Class, part: cmp.Or(settings.PartBytes, defaultPart)}, nil
}

var errNoLogin = errors.New("object storage needs a key to log in with: set rsm.config.storage.aws.access.key.id and " +
	"rsm.config.storage.aws.secret.access.key, or AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY in the environment, or write " +
	"~/.aws/credentials; for a role, set rsm.config.storage.aws.credentials.provider.class")

// Close closes the idle connections.
func (s *Store) Close() error {
	s.client.Close()
	return nil
}

// fail says what failed, where and why.
func (s *Store) fail(what, key string, err error) error {
	if err == nil {
		return nil
	}
	switch minio.ToErrorResponse(err).Code {
	case "NoSuchKey":
		err = tier.ErrMissing
	case "NoSuchBucket":
		err = errors.New("the bucket does not exist")
	}
	return fmt.Errorf("%s s3://%s/%s: %w", what, s.bucket, key, err)
}

// Put implements tier.Store. What is larger than a part is sent in parts, which become an object when all are there.
func (s *Store) Put(ctx context.Context, key string, body io.ReaderAt, size int64) error {
	buf := make([]byte, min(size, s.part))
	if size <= s.part {
		err := load(body, buf, 0)
		if err == nil {
			err = s.client.Put(ctx, key, buf, s.options())
		}
		return s.fail("put", key, err)
	}
	id, err := s.client.NewMultipartUpload(ctx, s.bucket, key, s.options())
	if err != nil {
		return s.fail("put", key, err)
	}
	var parts []minio.CompletePart
	for at := int64(0); at < size; at += int64(len(buf)) {
		buf = buf[:min(int64(len(buf)), size-at)]
		if err = load(body, buf, at); err != nil {
			break
		}
		var part minio.CompletePart
		if part, err = s.client.PutPart(ctx, key, id, len(parts)+1, buf, nil); err != nil {
			break
		}
		parts = append(parts, part)
	}
	if err == nil {
		_, err = s.client.CompleteMultipartUpload(ctx, s.bucket, key, id, parts, minio.PutObjectOptions{})
	}
	if err != nil {
		dropping, cancel := context.WithTimeout(context.WithoutCancel(ctx), 10*time.Second)
		defer cancel()
		_ = s.client.AbortMultipartUpload(dropping, s.bucket, key, id) // what stays is dropped by the bucket's own rules
	}
	return s.fail("put", key, err)
}

func (s *Store) options() minio.PutObjectOptions {
	return minio.PutObjectOptions{StorageClass: s.class}
}

// load fills buf from a position of the body.
func load(body io.ReaderAt, buf []byte, at int64) error {
	if n, err := body.ReadAt(buf, at); n < len(buf) {
		return err
	}
	return nil
}

// Get implements tier.Store.
func (s *Store) Get(ctx context.Context, key string, from, n int64) ([]byte, error) {
	if n <= 0 {
		return nil, nil
	}
	var options minio.GetObjectOptions
	if err := options.SetRange(from, from+n-1); err != nil {
		return nil, s.fail("get", key, err)
	}
	body, info, header, err := s.client.GetObject(ctx, s.bucket, key, options)
	if minio.ToErrorResponse(err).Code == "InvalidRange" { // it ends before
		return nil, nil
	}
	if err != nil {
		return nil, s.fail("get", key, err)
	}
	defer body.Close()
	if from > 0 && header.Get("Content-Range") == "" { // as a proxy may answer
		return nil, s.fail("get", key, errors.New("the object store ignored a range request"))
	}
	if info.Size < 0 { // it is not said, also by a proxy
		b, err := io.ReadAll(io.LimitReader(body, n))
		return b, s.fail("get", key, err)
	}
	b := make([]byte, min(n, info.Size))
	if _, err := io.ReadFull(body, b); err != nil {
		return nil, s.fail("get", key, err)
	}
	return b, nil
}

// List implements tier.Store.
func (s *Store) List(ctx context.Context, prefix string, each func(tier.Object) error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	for o := range s.client.ListObjectsIter(ctx, s.bucket, minio.ListObjectsOptions{Prefix: prefix, Recursive: true}) {
		if o.Err != nil {
			return s.fail("list", prefix, o.Err)
		}
		if err := each(tier.Object{Key: o.Key, Size: o.Size, Modified: o.LastModified}); err != nil {
			return err
		}
	}
	return context.Cause(ctx)
}

// Delete implements tier.Store.
func (s *Store) Delete(ctx context.Context, keys ...string) error {
	var (
		all  sync.WaitGroup
		mu   sync.Mutex
		errs error
	)
	at := make(chan string)
	for range min(maxDeletes, len(keys)) {
		all.Go(func() {
			for key := range at {
				if err := s.client.RemoveObject(ctx, s.bucket, key, minio.RemoveObjectOptions{}); err != nil && minio.ToErrorResponse(err).Code != "NoSuchKey" {
					mu.Lock()
					if errs == nil { // the others say the same
						errs = s.fail("delete", key, err)
					}
					mu.Unlock()
				}
			}
		})
	}
	for _, key := range keys {
		at <- key
	}
	close(at)
	all.Wait()
	return errs
}
