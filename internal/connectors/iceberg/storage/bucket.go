package storage

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path"
	"strings"
	"sync/atomic"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/encrypt"

	"github.com/millrace-io/millrace/internal/network/s3client"
)

// bucket has the files of a Store that are in one bucket.
type bucket struct {
	name       string
	client     *s3client.Client
	encryption encrypt.ServerSide // may be nil
	// conditional is set once the store has refused to overwrite an object. Without the check: 1. a store ignores If-None-Match, 2. two
	// writers create the same version of a table, 3. the rows of the first are lost.
	conditional atomic.Bool
}

// failed describes the error of a request.
func (b *bucket) failed(action, key string, err error) error {
	if err == nil {
		return nil
	}
	response := minio.ToErrorResponse(b.client.Checked(err))
	switch {
	case response.Code == "NoSuchKey":
		err = ErrNotFound
	case response.StatusCode == http.StatusPreconditionFailed:
		err = ErrExists
	case s3client.Temporary(err):
		err = MarkTemporary(err)
	}
	return fmt.Errorf("cannot %s s3://%s/%s: %w", action, b.name, key, err)
}

func (b *bucket) Read(ctx context.Context, key string) ([]byte, error) {
	body, err := b.client.Get(ctx, key, b.encryption)
	if err != nil {
		return nil, b.failed("read", key, err)
	}
	defer body.Close()
	content, err := readSmall(body, key)
	return content, b.failed("read", key, err)
}

func (b *bucket) put(ctx context.Context, key string, content s3client.Content, ifAbsent bool) error {
	options := minio.PutObjectOptions{ServerSideEncryption: b.encryption}
	if ifAbsent {
		options.SetMatchETagExcept("*")
	}
	_, err := b.client.PutFrom(ctx, key, content, options)
	return b.failed("write", key, err)
}

func (b *bucket) Write(ctx context.Context, key string, content []byte) error {
	return b.put(ctx, key, bytes.NewReader(content), false)
}

func (b *bucket) WriteNew(ctx context.Context, key string, content []byte) error {
	if !b.conditional.Load() {
		if err := b.checkConditionalWrites(ctx, path.Dir(key)+"/.millrace-check-"+rand.Text()); err != nil {
			return err
		}
		b.conditional.Store(true)
	}
	return b.put(ctx, key, bytes.NewReader(content), true)
}

func (b *bucket) checkConditionalWrites(ctx context.Context, key string) error {
	if err := b.Write(ctx, key, []byte("1")); err != nil {
		return err
	}
	defer b.Delete(ctx, key)
	err := b.put(ctx, key, strings.NewReader("2"), true)
	if errors.Is(err, ErrExists) {
		return nil
	}
	if response, _ := errors.AsType[minio.ErrorResponse](err); err != nil && response.StatusCode != http.StatusNotImplemented {
		return err
	}
	return fmt.Errorf("the store of the bucket %s has no conditional writes (If-None-Match), so two writers could overwrite each other's "+
		"commits; use a REST catalog", b.name)
}

// scratch is a temporary file. Where the system allows it, it has no name, so a crash leaves nothing behind.
type scratch struct {
	localFile
	named bool
}

func newScratch() (*scratch, error) {
	f, err := os.CreateTemp("", "millrace-iceberg-")
	if err != nil {
		return nil, fmt.Errorf("cannot create a temporary file for object storage; set TMPDIR to a writable directory: %w", err)
	}
	return &scratch{localFile: localFile{File: f}, named: os.Remove(f.Name()) != nil}, nil
}

func (s *scratch) Close() error {
	err := s.File.Close()
	if s.named {
		os.Remove(s.Name())
	}
	return err
}

func (b *bucket) Open(ctx context.Context, key string) (File, error) {
	body, err := b.client.Get(ctx, key, b.encryption)
	if err != nil {
		return nil, b.failed("read", key, err)
	}
	defer body.Close()
	s, err := newScratch()
	if err != nil {
		return nil, err
	}
	if s.size, err = io.Copy(s.File, body); err != nil {
		s.Close()
		return nil, b.failed("read", key, err)
	}
	return s, nil
}

// upload is the Writer of an object. It sends one request, so a crash leaves no parts that the bucket would charge for.
type upload struct {
	content   *scratch
	send      func(context.Context, s3client.Content) error
	committed bool
}

func newUpload(send func(context.Context, s3client.Content) error) (Writer, error) {
	content, err := newScratch()
	if err != nil {
		return nil, err
	}
	return &upload{content: content, send: send}, nil
}

func (u *upload) Write(p []byte) (int, error) {
	n, err := u.content.Write(p)
	u.content.size += int64(n)
	return n, err
}

func (u *upload) Commit(ctx context.Context) error {
	if u.committed {
		return nil
	}
	if err := u.send(ctx, io.NewSectionReader(u.content, 0, u.content.size)); err != nil {
		return err
	}
	u.committed = true
	u.content.Close()
	return nil
}

func (u *upload) Abort() { u.content.Close() }

func (b *bucket) List(ctx context.Context, directory, prefix string) (names []string, err error) {
	directory = strings.TrimPrefix(strings.TrimRight(directory, "/")+"/", "/")
	for object := range b.client.ListObjectsIter(ctx, b.name, minio.ListObjectsOptions{Prefix: directory + prefix}) {
		if object.Err != nil {
			return nil, b.failed("list", directory, object.Err)
		}
		names = append(names, strings.TrimPrefix(object.Key, directory))
	}
	return names, ctx.Err() // the listing just ends with its context
}

func (b *bucket) Delete(ctx context.Context, key string) error {
	err := b.failed("delete", key, b.client.RemoveObject(ctx, b.name, key, minio.RemoveObjectOptions{}))
	if errors.Is(err, ErrNotFound) {
		return nil
	}
	return err
}
