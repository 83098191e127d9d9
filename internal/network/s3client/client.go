// Package s3client connects to a bucket of S3, or of a store with the same protocol.
package s3client

import (
	"bytes"
	"cmp"
	"context"
	"crypto/md5"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/encrypt"
	"github.com/minio/minio-go/v7/pkg/s3utils"

	"github.com/millrace-io/millrace/internal/network/aws"
)

// Settings describe a bucket and how to reach it.
type Settings struct {
	Bucket    string
	Endpoint  string // a URL; "": Amazon's for the region
	Region    string // "": the region in the name of the endpoint, or us-east-1
	PathStyle *bool  // whether the bucket is in the path instead of the host name; nil: as is usual for the endpoint
	Login     aws.Login
	Proxy     *url.URL // nil: that of HTTPS_PROXY and HTTP_PROXY, if any
	Tries     int      // of a request that fails with a temporary error; 0: one
}

// Client is a connection to one bucket.
type Client struct {
	*minio.Core
	bucket    string
	keys      *credentials.Credentials
	transport *http.Transport
}

// New returns a client. It sends no request, so it succeeds while the store is unreachable.
func New(s Settings) (*Client, error) {
	if err := s3utils.CheckValidBucketName(s.Bucket); err != nil {
		return nil, fmt.Errorf("bucket %q: %w", s.Bucket, err)
	}
	at, err := s.locate()
	if err != nil {
		return nil, err
	}
	c := &Client{bucket: s.Bucket, transport: newTransport(s.Proxy)}
	s.Login.STS = c.transport
	if c.keys, err = s.Login.Keys(at.region); err != nil {
		return nil, err
	}
	options := &minio.Options{Creds: c.keys, Secure: at.url.Scheme == "https", Region: at.region, BucketLookup: at.lookup,
		Transport: redactingTransport{c.transport}, MaxRetries: max(s.Tries, 1)}
	if at.pin != "" {
		options.Transport = &pinned{next: options.Transport, host: at.pin, region: at.region, keys: c.keys}
	}
	if c.Core, err = minio.NewCore(at.url.Host, options); err != nil {
		return nil, fmt.Errorf("object storage at %s: %w", at.url.Redacted(), err)
	}
	if s3utils.IsAmazonExpressRegionalEndpoint(*at.url) {
		c.SetS3EnableDualstack(strings.Contains(s.Endpoint, "dualstack"))
	}
	return c, nil
}

// IsDirectoryBucket reports whether the bucket's name has the suffix that Amazon reserves for directory buckets.
func (c *Client) IsDirectoryBucket() bool { return strings.HasSuffix(c.bucket, "--x-s3") }

// location is where the requests for a bucket go.
type location struct {
	url    *url.URL
	region string
	lookup minio.BucketLookupType
	pin    string // the host of all requests, where the library would choose another
}

func (s Settings) locate() (location, error) {
	u, err := url.Parse(s.Endpoint)
	if err != nil {
		return location{}, err
	}
	region := cmp.Or(s.Region, s3utils.GetRegionFromURL(*u), "us-east-1")
	// The global endpoint only redirects to the region of the bucket.
	if s.Endpoint == "" || u.Host == "s3.amazonaws.com" && region != "us-east-1" {
		u = &url.URL{Scheme: cmp.Or(u.Scheme, "https"), Host: aws.Host("s3", region)}
	}
	// The library addresses the zone of a directory bucket, and signs for that service, only if it is given the control endpoint.
	if s3utils.IsS3ExpressBucket(s.Bucket) && (u.Host == aws.Host("s3", region) || s3utils.IsAmazonExpressZonalEndpoint(*u)) {
		control := &url.URL{Scheme: u.Scheme, Host: aws.Host("s3express-control", region)}
		return location{url: control, region: region, lookup: minio.BucketLookupDNS}, nil
	}
	at := location{url: u, region: region, lookup: minio.BucketLookupPath, pin: u.Host}
	if s.PathStyle != nil && !*s.PathStyle || s.PathStyle == nil && s3utils.IsVirtualHostSupported(*u, s.Bucket) {
		at.lookup, at.pin = minio.BucketLookupDNS, s.Bucket+"."+u.Host
	}
	if !s3utils.IsAmazonEndpoint(*u) || s3utils.IsS3ExpressBucket(s.Bucket) { // the name of a directory bucket determines its host
		at.pin = ""
	}
	return at, nil
}

// Close closes the idle connections.
func (c *Client) Close() { c.transport.CloseIdleConnections() }

// Put stores an object with one request.
func (c *Client) Put(ctx context.Context, key string, content []byte, options minio.PutObjectOptions) error {
	_, err := c.PutVersion(ctx, key, content, options)
	return err
}

// PutVersion is Put, and returns the object's version id if the bucket has versions.
func (c *Client) PutVersion(ctx context.Context, key string, content []byte, options minio.PutObjectOptions) (string, error) {
	return c.PutFrom(ctx, key, bytes.NewReader(content), options)
}

// Content is the body of an upload, positioned at its start. It is read twice, first for its checksums.
type Content interface {
	io.ReadSeeker
	Size() int64
}

// PutFrom is PutVersion for content that need not be in memory.
func (c *Client) PutFrom(ctx context.Context, key string, content Content, options minio.PutObjectOptions) (string, error) {
	options.DisableContentSha256 = true // no chunked signature: the request has the sum of the whole body
	md5Sum, shaSum, err := c.sums(content)
	if err != nil {
		return "", err
	}
	info, err := c.PutObject(ctx, c.bucket, key, content, content.Size(), md5Sum, shaSum, options)
	return info.VersionID, c.Checked(err)
}

// PutPart stores a part of a multipart upload. Parts count from 1. sse may be nil.
func (c *Client) PutPart(ctx context.Context, key, upload string, number int, content []byte, sse encrypt.ServerSide) (minio.CompletePart, error) {
	return c.PutPartFrom(ctx, key, upload, number, bytes.NewReader(content), sse)
}

// PutPartFrom is PutPart for content that need not be in memory.
func (c *Client) PutPartFrom(ctx context.Context, key, upload string, number int, content Content, sse encrypt.ServerSide) (minio.CompletePart, error) {
	md5Sum, shaSum, err := c.sums(content)
	if err != nil {
		return minio.CompletePart{}, err
	}
	options := minio.PutObjectPartOptions{DisableContentSha256: true, SSE: sse, Md5Base64: md5Sum, Sha256Hex: shaSum}
	part, err := c.PutObjectPart(ctx, c.bucket, key, upload, number, content, content.Size(), options)
	return minio.CompletePart{PartNumber: number, ETag: part.ETag}, c.Checked(err)
}

// Get returns the content of an object. The caller closes it.
func (c *Client) Get(ctx context.Context, key string, sse encrypt.ServerSide) (io.ReadCloser, error) {
	content, _, _, err := c.Core.GetObject(ctx, c.bucket, key, minio.GetObjectOptions{ServerSideEncryption: sse})
	return content, c.Checked(err)
}

// sums returns Content-MD5, which buckets with Object Lock require, and the SHA-256 that the signature covers.
// Directory buckets refuse Content-MD5.
func (c *Client) sums(content Content) (md5Base64, sha256Hex string, err error) {
	m, s := md5.New(), sha256.New()
	if _, err := io.Copy(io.MultiWriter(m, s), content); err != nil {
		return "", "", err
	}
	if !c.IsDirectoryBucket() {
		md5Base64 = base64.StdEncoding.EncodeToString(m.Sum(nil))
	}
	_, err = content.Seek(0, io.SeekStart)
	return md5Base64, hex.EncodeToString(s.Sum(nil)), err
}

// Checked makes the next request read the credentials again if the store says that they have expired.
// It returns err. Callers of the methods of minio.Core pass their errors through it.
func (c *Client) Checked(err error) error {
	if minio.ToErrorResponse(err).Code == "ExpiredToken" {
		c.keys.Expire()
	}
	return err
}
