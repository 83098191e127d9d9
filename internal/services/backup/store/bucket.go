package store

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"path"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/encrypt"

	"github.com/millrace-io/millrace/internal/network/aws"
	"github.com/millrace-io/millrace/internal/network/s3client"
)

// tries is how often a request is sent that fails with a temporary error.
const tries = 4

// archiveClasses are the storage classes whose objects cannot be read until they are restored from the archive.
var archiveClasses = []string{"GLACIER", "DEEP_ARCHIVE", "Archive", "ColdArchive", "DeepColdArchive"}

// bucket keeps objects under a prefix of an S3 bucket.
type bucket struct {
	client *s3client.Client
	name   string
	prefix string             // empty, or ends with a slash
	sse    encrypt.ServerSide // nil: as the bucket's default says

	// The features that the store does not support. Each flag is set when a refused request has succeeded without that feature.
	noConditions, noVersionIDs, noVersionLists, noPartialPrefixes atomic.Bool
}

func openBucket(location string) (Store, error) {
	u, err := url.Parse(location)
	if err != nil || u.User != nil || u.Fragment != "" {
		return nil, errors.New("the location is not s3://BUCKET/PREFIX; a key belongs in AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY")
	}
	settings, err := bucketSettings(u)
	if err != nil {
		return nil, err
	}
	sse, err := encryption(u.Query().Get("sse"))
	if err != nil {
		return nil, err
	}
	client, err := s3client.New(settings)
	if errors.Is(err, aws.ErrNoLogin) {
		return nil, fmt.Errorf("%w: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or write ~/.aws/credentials; "+
			"for a role, add ?credentials=container or ?credentials=instance to the location", err)
	} else if err != nil {
		return nil, err
	}
	b := &bucket{client: client, name: u.Host, prefix: strings.TrimPrefix(strings.Trim(u.Path, "/")+"/", "/"), sse: sse}
	// Amazon documents that a directory bucket lacks these features, but not how it answers a request for them.
	b.noVersionLists.Store(client.IsDirectoryBucket())
	b.noPartialPrefixes.Store(client.IsDirectoryBucket())
	return b, nil
}

// encryption reads the parameter sse, for a bucket whose policy demands the header.
func encryption(value string) (encrypt.ServerSide, error) {
	switch {
	case value == "":
		return nil, nil
	case value == "AES256":
		return encrypt.NewSSE(), nil
	case value == "aws:kms":
		return encrypt.NewSSEKMS("", nil)
	case strings.HasPrefix(value, "arn:"):
		return encrypt.NewSSEKMS(value, nil)
	}
	return nil, errors.New("the location's parameter sse is AES256, aws:kms or the ARN of a key")
}

func bucketSettings(u *url.URL) (s3client.Settings, error) {
	s := s3client.Settings{Bucket: u.Host, Tries: tries,
		Endpoint: cmp.Or(os.Getenv("AWS_ENDPOINT_URL_S3"), os.Getenv("AWS_ENDPOINT_URL")),
		Region:   cmp.Or(os.Getenv("AWS_REGION"), os.Getenv("AWS_DEFAULT_REGION"))}
	query, err := url.ParseQuery(u.RawQuery)
	if err != nil {
		return s, fmt.Errorf("the parameters of the location: %w", err)
	}
	for name := range query {
		switch value := query.Get(name); {
		case name == "endpoint":
			s.Endpoint = value
		case name == "sse":
		case name == "region":
			s.Region = value
		case name == "path-style" && (value == "true" || value == "false"):
			s.PathStyle = new(value == "true")
		case name == "credentials" && value == "container":
			s.Login.Provider = aws.Container
		case name == "credentials" && value == "instance":
			s.Login.Provider = aws.Instance
		default:
			return s, fmt.Errorf("the location's parameter %q is invalid; it takes endpoint=URL, region=NAME, path-style=true|false, "+
				"credentials=container|instance and sse=AES256|aws:kms|KEY_ARN", name)
		}
	}
	if s.Endpoint != "" && !strings.HasPrefix(s.Endpoint, "http://") && !strings.HasPrefix(s.Endpoint, "https://") {
		return s, errors.New("the endpoint of S3 must begin with https:// or http://")
	}
	return s, nil
}

func (b *bucket) String() string { return strings.TrimSuffix("s3://"+b.name+"/"+b.prefix, "/") }
func (b *bucket) Close()         { b.client.Close() }

// actions has the rights in S3 that each operation needs.
var actions = map[string]string{
	"put":                    "s3:PutObject",
	"get":                    "s3:GetObject and s3:GetObjectVersion",
	"list":                   "s3:ListBucketVersions",
	"delete":                 "s3:DeleteObject and s3:DeleteObjectVersion",
	"get the Object Lock of": "s3:GetBucketObjectLockConfiguration",
}

// unimplemented reports whether the store does not know a feature of the request.
func unimplemented(err error) bool {
	e := minio.ToErrorResponse(err)
	return e.StatusCode == http.StatusNotImplemented || e.Code == "NotImplemented"
}

// foreignListing reports whether a store has listed versions in a format of its own, as Google Cloud Storage does. The library's
// error has no type.
func foreignListing(err error) bool {
	return err != nil && strings.Contains(err.Error(), "unrecognized option:")
}

func (b *bucket) failed(operation, key string, err error) error {
	switch code := minio.ToErrorResponse(err).Code; {
	case err == nil:
		return nil
	case code == "NoSuchKey" || code == "NoSuchVersion":
		err = ErrMissing
	case code == "PreconditionFailed":
		err = ErrExists
	case code == "InvalidObjectState":
		err = ErrArchived
	case code == "AccessDenied":
		err = fmt.Errorf("%w: %w (it needs %s)", ErrDenied, err, actions[operation])
	case !s3client.Temporary(err):
		err = fmt.Errorf("%w: %w", ErrDenied, err)
	}
	return fmt.Errorf("%s %s/%s: %w", operation, b, key, err)
}

// Put does without If-None-Match if the store refuses it. The writer notices that at its start, and warns.
func (b *bucket) Put(ctx context.Context, key string, content []byte) (Ref, error) {
	conditional := !b.noConditions.Load()
	version, err := b.put(ctx, key, content, conditional)
	if conditional && unimplemented(err) {
		version, err = b.put(ctx, key, content, false)
		b.noConditions.CompareAndSwap(false, err == nil)
	}
	return Ref{key, version}, b.failed("put", key, err)
}

func (b *bucket) put(ctx context.Context, key string, content []byte, conditional bool) (version string, _ error) {
	options := minio.PutObjectOptions{ServerSideEncryption: b.sse}
	if conditional {
		options.SetMatchETagExcept("*")
	}
	return b.client.PutVersion(ctx, b.prefix+key, content, options)
}

func (b *bucket) Get(ctx context.Context, ref Ref, position, length int64) ([]byte, error) {
	if length <= 0 {
		return nil, nil
	}
	if b.noVersionIDs.Load() {
		ref.Version = ""
	}
	options := minio.GetObjectOptions{VersionID: ref.Version}
	if err := options.SetRange(position, position+length-1); err != nil {
		return nil, err
	}
	body, info, header, err := b.client.Core.GetObject(ctx, b.name, b.prefix+ref.Key, options)
	switch status := minio.ToErrorResponse(err).StatusCode; {
	case status == http.StatusRequestedRangeNotSatisfiable:
		return nil, nil
	case ref.Version != "" && unimplemented(err): // Cloudflare R2 gives out version ids, and takes none
		content, err := b.Get(ctx, Ref{Key: ref.Key}, position, length)
		b.noVersionIDs.CompareAndSwap(false, err == nil)
		return content, err
	case ref.Version != "" && (status == http.StatusNotFound || status == http.StatusBadRequest):
		// A backup that was copied to another bucket has other version ids. The caller checks the content.
		return b.Get(ctx, Ref{Key: ref.Key}, position, length)
	case err != nil:
		return nil, b.failed("get", ref.Key, err)
	}
	defer body.Close()
	if position > 0 && header.Get("Content-Range") == "" { // the store ignores Range, and sends the whole object
		if 0 <= info.Size && info.Size <= position {
			return nil, nil
		}
		if _, err := io.CopyN(io.Discard, body, position); err != nil {
			return nil, b.failed("get", ref.Key, err)
		}
		info.Size -= position
	}
	var content []byte
	if info.Size < 0 {
		content, err = io.ReadAll(io.LimitReader(body, length))
	} else {
		content = make([]byte, min(info.Size, length))
		_, err = io.ReadFull(body, content)
	}
	return content, b.failed("get", ref.Key, err)
}

func (b *bucket) List(ctx context.Context, prefix string) ([]Object, error) {
	versions, partial := !b.noVersionLists.Load(), !b.noPartialPrefixes.Load()
	all, err := b.list(ctx, prefix, versions, partial)
	if versions && (unimplemented(err) || foreignListing(err)) {
		versions = false
		all, err = b.list(ctx, prefix, versions, partial)
	}
	// A directory bucket lists only prefixes that end with a slash.
	code := minio.ToErrorResponse(err).Code
	if partial && !strings.HasSuffix(prefix, "/") && (code == "InvalidRequest" || code == "InvalidArgument") {
		partial = false
		all, err = b.list(ctx, prefix, versions, partial)
	}
	if err == nil {
		b.noVersionLists.Store(!versions)
		b.noPartialPrefixes.CompareAndSwap(false, !partial)
	}
	slices.Reverse(all) // S3 lists the newest version first, and versions may have equal times
	slices.SortStableFunc(all, func(x, y Object) int { return cmp.Or(cmp.Compare(x.Key, y.Key), x.Modified.Compare(y.Modified)) })
	return all, b.failed("list", prefix, err)
}

func (b *bucket) list(ctx context.Context, prefix string, versions, partial bool) (all []Object, err error) {
	options := minio.ListObjectsOptions{Prefix: b.prefix + prefix, Recursive: partial, WithVersions: versions}
	if !partial {
		folder, _ := path.Split(prefix)
		options.Prefix = b.prefix + folder
	}
	for o := range b.client.ListObjectsIter(ctx, b.name, options) {
		if o.Err != nil {
			return nil, o.Err
		}
		if rest, ok := strings.CutPrefix(o.Key, b.prefix+prefix); ok && !strings.Contains(rest, "/") {
			all = append(all, Object{Ref{prefix + rest, o.VersionID}, o.Size, o.LastModified, o.IsDeleteMarker,
				slices.Contains(archiveClasses, o.StorageClass)})
		}
	}
	return all, ctx.Err() // the library ends a cancelled listing without an error
}

func (b *bucket) Delete(ctx context.Context, ref Ref) error {
	err := b.client.RemoveObject(ctx, b.name, b.prefix+ref.Key, minio.RemoveObjectOptions{VersionID: ref.Version})
	if ref.Version != "" && unimplemented(err) {
		return b.Delete(ctx, Ref{Key: ref.Key})
	}
	if err = b.failed("delete", ref.Key, err); !errors.Is(err, ErrMissing) {
		return err
	}
	return nil
}

func (b *bucket) Retention(ctx context.Context) (time.Duration, error) {
	if b.client.IsDirectoryBucket() {
		return 0, nil
	}
	_, _, count, unit, err := b.client.GetObjectLockConfig(ctx, b.name)
	if status := minio.ToErrorResponse(err).StatusCode; status == http.StatusNotFound || status == http.StatusNotImplemented {
		return 0, nil
	}
	if err != nil || count == nil || unit == nil {
		return 0, b.failed("get the Object Lock of", "", err)
	}
	retention := time.Duration(*count) * 24 * time.Hour
	if *unit == minio.Years {
		retention *= 365
	}
	return retention, nil
}
