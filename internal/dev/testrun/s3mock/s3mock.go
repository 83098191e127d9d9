// Package s3mock is an object store for tests of the S3 sink, the backup and tiered storage.
package s3mock

import (
	"crypto/md5"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"html"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"sort"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"
)

// Bucket answers the few requests of S3 that Millrace makes. Its name is "events", and its access key is "me" at first.
type Bucket struct {
	URL string

	sync.Mutex
	Files   map[string]string
	Uploads map[string]map[int]string
	IDs     int
	Aborted int
	Fail    func(r *http.Request) (status int, code string) // 0: the request is served

	AccessKey string
	PageSize  int // how many files a page of a listing has at most

	Requests      []*http.Request // that were served
	Tags          map[string]string
	Headers       map[string]http.Header // of the request that has begun each file, with its metadata
	uploadHeaders map[string]http.Header
}

// New starts a server that ends with the test.
func New(t *testing.T) *Bucket {
	f := &Bucket{AccessKey: "me", PageSize: 1000, Files: map[string]string{}, Tags: map[string]string{}, Uploads: map[string]map[int]string{},
		Headers: map[string]http.Header{}, uploadHeaders: map[string]http.Header{}}
	server := httptest.NewServer(f)
	t.Cleanup(server.Close)
	f.URL = server.URL
	return f
}

func (f *Bucket) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	f.Lock()
	defer f.Unlock()
	refuse := func(status int, code string) {
		w.Header().Set("Content-Type", "application/xml")
		w.WriteHeader(status)
		fmt.Fprintf(w, "<Error><Code>%s</Code><Message>%s</Message></Error>", code, code)
	}
	if f.Fail != nil {
		if status, code := f.Fail(r); status != 0 {
			refuse(status, code)
			return
		}
	}
	name, found := strings.CutPrefix(r.URL.Path, "/events/")
	if !strings.Contains(r.Header.Get("Authorization"), "Credential="+f.AccessKey+"/") {
		refuse(http.StatusForbidden, "AccessDenied")
		return
	}
	if !found {
		refuse(http.StatusNotFound, "NoSuchBucket")
		return
	}
	if sum := md5.Sum(body); r.Method == http.MethodPut && r.Header.Get("Content-MD5") != base64.StdEncoding.EncodeToString(sum[:]) { // as with Object Lock
		refuse(http.StatusBadRequest, "InvalidRequest")
		return
	}
	if sum := sha256.Sum256(body); r.Method == http.MethodPut && !r.URL.Query().Has("tagging") && r.Header.Get("X-Amz-Content-Sha256") != hex.EncodeToString(sum[:]) {
		refuse(http.StatusBadRequest, "XAmzContentSHA256Mismatch")
		return
	}
	query := r.URL.Query()
	id := query.Get("uploadId")
	if id != "" && f.Uploads[id] == nil {
		refuse(http.StatusNotFound, "NoSuchUpload")
		return
	}
	w.Header().Set("ETag", `"tag"`)
	f.Requests = append(f.Requests, r)
	switch _, exists := f.Files[name]; {
	case r.Method == http.MethodHead && !exists:
		w.WriteHeader(http.StatusNotFound)
	case r.Method == http.MethodHead:
		w.Header().Set("Last-Modified", time.Now().UTC().Format(http.TimeFormat))
		f.describe(w, name)
	case r.Method == http.MethodGet && exists && rangeStart(r) >= len(f.Files[name]):
		refuse(http.StatusRequestedRangeNotSatisfiable, "InvalidRange")
	case r.Method == http.MethodGet && exists:
		f.describe(w, name)
		http.ServeContent(w, r, "", time.Now(), strings.NewReader(f.Files[name]))
	case query.Has("list-type"):
		f.writeListing(w, query.Get("prefix"), query.Get("continuation-token"))
	case exists && r.Header.Get("If-None-Match") == "*",
		exists && r.Header.Get("If-Match") != "" && r.Header.Get("If-Match") != f.etag(name):
		refuse(http.StatusPreconditionFailed, "PreconditionFailed")
	case r.Method == http.MethodGet && len(query) == 0:
		refuse(http.StatusNotFound, "NoSuchKey")
	case query.Has("tagging"):
		f.Tags[name] = string(body)
	case r.Method == http.MethodPost && query.Has("uploads"):
		f.IDs++
		f.uploadHeaders[strconv.Itoa(f.IDs)] = r.Header
		f.Uploads[strconv.Itoa(f.IDs)] = map[int]string{}
		fmt.Fprintf(w, "<InitiateMultipartUploadResult><UploadId>%d</UploadId></InitiateMultipartUploadResult>", f.IDs)
	case r.Method == http.MethodPut && id != "":
		n, _ := strconv.Atoi(query.Get("partNumber"))
		f.Uploads[id][n] = string(body)
	case r.Method == http.MethodPut:
		f.Files[name], f.Headers[name] = string(body), r.Header
	case r.Method == http.MethodPost:
		all := ""
		for n := 1; n <= len(f.Uploads[id]); n++ {
			if size, first := len(f.Uploads[id][n]), len(f.Uploads[id][1]); size > first || size < first && n < len(f.Uploads[id]) { // as R2
				refuse(http.StatusBadRequest, "InvalidPart")
				return
			}
			all += f.Uploads[id][n]
		}
		f.Files[name], f.Headers[name] = all, f.uploadHeaders[id]
		delete(f.Uploads, id)
		fmt.Fprintf(w, "<CompleteMultipartUploadResult><Bucket>events</Bucket><Key>%s</Key><ETag>tag</ETag></CompleteMultipartUploadResult>", name)
	case r.Method == http.MethodDelete && id == "":
		delete(f.Files, name)
		w.WriteHeader(http.StatusNoContent)
	case r.Method == http.MethodDelete:
		f.Aborted++
		delete(f.Uploads, id)
		w.WriteHeader(http.StatusNoContent)
	default:
		refuse(http.StatusNotImplemented, "NotImplemented")
	}
}

// rangeStart returns the first byte that a request names, or -1.
func rangeStart(r *http.Request) (start int) {
	if _, err := fmt.Sscanf(r.Header.Get("Range"), "bytes=%d-", &start); err != nil {
		return -1
	}
	return start
}

// describe sets the ETag and the metadata of a file.
func (f *Bucket) describe(w http.ResponseWriter, name string) {
	w.Header().Set("ETag", f.etag(name))
	for key, values := range f.Headers[name] {
		if strings.HasPrefix(key, "X-Amz-Meta-") {
			w.Header()[key] = values
		}
	}
}

func (f *Bucket) etag(name string) string { return fmt.Sprintf(`"%x"`, md5.Sum([]byte(f.Files[name]))) }

// writeListing answers ListObjectsV2 with the page that follows a name.
func (f *Bucket) writeListing(w io.Writer, prefix, after string) {
	names := slices.DeleteFunc(slices.Sorted(maps.Keys(f.Files)), func(name string) bool { return !strings.HasPrefix(name, prefix) || name <= after })
	io.WriteString(w, "<ListBucketResult>")
	if len(names) > f.PageSize {
		names = names[:f.PageSize]
		fmt.Fprintf(w, "<IsTruncated>true</IsTruncated><NextContinuationToken>%s</NextContinuationToken>", html.EscapeString(names[len(names)-1]))
	}
	for _, name := range names {
		fmt.Fprintf(w, "<Contents><Key>%s</Key><Size>%d</Size><LastModified>%s</LastModified></Contents>",
			html.EscapeString(name), len(f.Files[name]), time.Now().UTC().Format(time.RFC3339))
	}
	io.WriteString(w, "</ListBucketResult>")
}

// Has fails the test unless the bucket has exactly these files, by their names after topics/t/.
func (f *Bucket) Has(t *testing.T, want map[string]string) {
	t.Helper()
	f.Lock()
	defer f.Unlock()
	got := map[string]string{}
	for name, content := range f.Files {
		got[strings.TrimPrefix(name, "topics/t/")] = content
	}
	if !maps.Equal(got, want) {
		t.Errorf("the bucket has\n%q, want\n%q", got, want)
	}
}

// List returns the names of all files, and their content one after the other.
func (f *Bucket) List() (names []string, content string) {
	f.Lock()
	defer f.Unlock()
	for name := range f.Files {
		names = append(names, name)
	}
	sort.Strings(names)
	for _, name := range names {
		content += f.Files[name]
	}
	return names, content
}
