package s3

import (
	"context"
	"encoding/base64"
	"errors"
	"log/slog"
	"maps"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/encrypt"
	"github.com/minio/minio-go/v7/pkg/s3utils"
	"github.com/minio/minio-go/v7/pkg/tags"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/network/aws"
	"github.com/millrace-io/millrace/internal/network/s3client"
)

// store uploads files to the bucket. It sends each request once: its callers retry.
type store struct {
	client   *s3client.Client
	log      *slog.Logger
	bucket   string
	partSize int
	options  minio.PutObjectOptions // encryption and ACL

	tags     map[string]string // those of the configuration; nil: files are not tagged
	mustTags bool              // an error of tagging fails the task

	needsConditions bool // enable.conditional.writes
	lacksConditions bool // the store has rejected If-Match or If-None-Match

	warned map[string]bool // the warnings that have been logged
}

// upload is a multipart upload. Its parts become an object when it is completed.
type upload struct {
	id    string
	parts []minio.CompletePart
}

func newStore(c connect.Config, log *slog.Logger) (s *store, err error) {
	s = &store{log: log, bucket: bucket.Get(c), partSize: partSize.Get(c), mustTags: onTagError.Get(c) == "fail", warned: map[string]bool{}}
	s.needsConditions = conditionalWrites.Get(c)
	if s.options.ServerSideEncryption, err = newEncryption(c); err != nil {
		return nil, err
	}
	if acl := cannedACL.Get(c); acl != "" {
		s.options.UserMetadata = map[string]string{"x-amz-acl": acl}
	}
	if tagging.Get(c) {
		if s.tags, err = tagsOf(extraTags.Get(c)); err != nil {
			return nil, err
		}
	}
	settings, err := clientSettings(c)
	if err != nil {
		return nil, err
	}
	s.client, err = s3client.New(settings)
	return s, err
}

func clientSettings(c connect.Config) (s s3client.Settings, err error) {
	from, err := aws.ParseProvider(provider.Get(c))
	if err != nil {
		return s, err
	}
	s = s3client.Settings{
		Bucket: bucket.Get(c), Endpoint: storeURL.Get(c), Region: region.Get(c), PathStyle: new(pathStyle.Get(c)),
		Login: aws.Login{AccessKey: accessKey.Get(c), SecretKey: string(secretKey.Get(c)), Provider: from, Optional: true},
	}
	if u, err := url.Parse(s.Endpoint); err == nil && !region.IsSet(c) && s3utils.GetRegionFromURL(*u) != "" {
		s.Region = ""
	}
	if wanMode.Get(c) && s.Endpoint == "" {
		s.Endpoint, s.PathStyle = "https://s3-accelerate.amazonaws.com", new(false)
	}
	if at := proxyURL.Get(c); at != "" {
		if s.Proxy, err = url.Parse(at); err == nil && proxyUser.Get(c) != "" {
			s.Proxy.User = url.UserPassword(proxyUser.Get(c), string(proxyPass.Get(c)))
		}
	}
	return s, err
}

// newEncryption returns nil if the default of the bucket applies.
func newEncryption(c connect.Config) (encrypt.ServerSide, error) {
	switch name, key := encryption.Get(c), customerKey.Get(c); {
	case name == "":
		return nil, nil
	case name != "AES256":
		return kms{name, strings.TrimSpace(kmsKey.Get(c))}, nil
	case key == "":
		return encrypt.NewSSE(), nil
	default:
		raw, err := base64.StdEncoding.DecodeString(string(key))
		if err != nil {
			return nil, err
		}
		return encrypt.NewSSEC(raw)
	}
}

// kms is encryption with a key of KMS. The library's own lacks aws:kms:dsse.
type kms struct{ algorithm, key string }

func (kms) Type() encrypt.Type { return encrypt.KMS }

func (k kms) Marshal(h http.Header) {
	h.Set(encrypt.SseGenericHeader, k.algorithm)
	if k.key != "" {
		h.Set(encrypt.SseKmsKeyID, k.key)
	}
}

// The metadata of an object.
const (
	topicIDHeader = "X-Amz-Meta-Millrace-Topic-Id"
	recordsHeader = "X-Amz-Meta-Millrace-Records" // COUNT-CHECKSUM; missing if the upload began before the file was complete
)

// optionsOf returns the options for the first request of a file.
func (s *store) optionsOf(f *file) minio.PutObjectOptions {
	options := s.options
	options.UserMetadata = map[string]string{}
	maps.Copy(options.UserMetadata, s.options.UserMetadata)
	if f.topicID != "" {
		options.UserMetadata[topicIDHeader] = f.topicID
	}
	if f.closed {
		options.UserMetadata[recordsHeader] = f.records()
	}
	return options
}

// warn logs a message once.
func (s *store) warn(message string, args ...any) {
	if !s.warned[message] {
		s.warned[message] = true
		s.log.Warn(message, args...)
	}
}

// sendParts uploads the full parts that a file has buffered. All parts but the last have the same size, as Cloudflare R2 requires.
func (s *store) sendParts(ctx context.Context, f *file) error {
	for f.body.size >= s.partSize {
		if err := s.chooseName(ctx, f); err != nil || f.naming == postponed {
			return err
		}
		if err := s.sendPart(ctx, f, s.partSize); err != nil {
			return err
		}
	}
	return nil
}

func (s *store) sendPart(ctx context.Context, f *file, size int) (err error) {
	if f.upload.id == "" {
		if f.upload.id, err = s.client.NewMultipartUpload(ctx, s.bucket, f.name, s.optionsOf(f)); err != nil {
			return s.client.Checked(err)
		}
	}
	part, err := s.client.PutPartFrom(ctx, f.name, f.upload.id, len(f.upload.parts)+1, f.body.reader(size), s.options.ServerSideEncryption)
	if err != nil {
		return err
	}
	f.upload.parts = append(f.upload.parts, part)
	f.body.discard(size)
	return nil
}

// finish uploads the rest of a file, and tags it. It may be called again after an error.
func (s *store) finish(ctx context.Context, f *file, confirm func() error) error {
	if !f.stored {
		if err := s.complete(ctx, f, confirm); err != nil {
			return err
		}
		f.stored = true
	}
	if s.tags == nil {
		return nil
	}
	err := s.tag(ctx, f)
	if err != nil && !s.mustTags && !s3client.Temporary(err) {
		// Verdict: harmless: The S3 sink overwrites nothing, and may write records twice.
		s.log.Warn("the object store refused the tags of a file; check the permission s3:PutObjectTagging", "file", f.name, "err", err)
		return nil
	}
	return err
}

func (s *store) complete(ctx context.Context, f *file, confirm func() error) error {
	if err := s.chooseName(ctx, f); err != nil {
		return err
	}
	if f.upload.id == "" && f.body.size <= s.partSize {
		return s.publish(f, s.optionsOf(f), confirm, func(options minio.PutObjectOptions) error {
			_, err := s.client.PutFrom(ctx, f.name, f.body.reader(f.body.size), options)
			return err
		})
	}
	for f.body.size > 0 {
		if err := s.sendPart(ctx, f, min(f.body.size, s.partSize)); err != nil {
			return err
		}
	}
	return s.publish(f, minio.PutObjectOptions{}, confirm, func(options minio.PutObjectOptions) error {
		_, err := s.client.CompleteMultipartUpload(ctx, s.bucket, f.name, f.upload.id, f.upload.parts, options)
		return s.client.Checked(err)
	})
}

// tag takes a request of its own, because the last offset is not known when a multipart upload begins.
func (s *store) tag(ctx context.Context, f *file) error {
	all := map[string]string{"startOffset": strconv.FormatInt(f.first, 10), "endOffset": strconv.FormatInt(f.last, 10), "recordCount": strconv.Itoa(f.count)}
	maps.Copy(all, s.tags)
	set, err := tags.MapToObjectTags(all)
	if err != nil {
		return err
	}
	return s.client.Checked(s.client.PutObjectTagging(ctx, s.bucket, f.name, set, minio.PutObjectTaggingOptions{}))
}

// abort drops the parts of a file that will not be finished.
func (s *store) abort(ctx context.Context, f *file) {
	if f.upload.id != "" && !f.stored {
		_ = s.client.AbortMultipartUpload(ctx, s.bucket, f.name, f.upload.id) // the lifecycle rules of the bucket remove what remains
	}
}

// forgotten reports that the store no longer has an upload. The lifecycle rules of a bucket may abort those that take long.
// S3 also gives up a multipart upload whose conditional completion has met a concurrent request. The parts are of no use either
// if another object has taken their name.
func forgotten(f *file, err error) bool {
	code := minio.ToErrorResponse(err).Code
	return code == "NoSuchUpload" || f.upload.id != "" && (code == "ConditionalRequestConflict" || errors.Is(err, errObjectChanged))
}

// classify marks temporary errors as retriable.
func classify(err error) error {
	if s3client.Temporary(err) {
		return connect.Retry(err)
	}
	return err
}
