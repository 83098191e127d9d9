package s3

import (
	"crypto/md5"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"sort"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"
)

// fake is a bucket with the few requests of S3 that the sink makes.
type fake struct {
	url string

	mu      sync.Mutex
	files   map[string]string
	uploads map[string]map[int]string
	ids     int
	aborted int
	fail    func(r *http.Request) (status int, code string) // 0: the request is served

	requests []*http.Request // that were served
	tags     map[string]string
	topicIDs map[string]string // of files and uploads, by name
}

func newFake(t *testing.T) *fake {
	f := &fake{files: map[string]string{}, tags: map[string]string{}, topicIDs: map[string]string{}, uploads: map[string]map[int]string{}}
	server := httptest.NewServer(f)
	t.Cleanup(server.Close)
	f.url = server.URL
	return f
}

func (f *fake) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	f.mu.Lock()
	defer f.mu.Unlock()
	refuse := func(status int, code string) {
		w.Header().Set("Content-Type", "application/xml")
		w.WriteHeader(status)
		fmt.Fprintf(w, "<Error><Code>%s</Code><Message>%s</Message></Error>", code, code)
	}
	if f.fail != nil {
		if status, code := f.fail(r); status != 0 {
			refuse(status, code)
			return
		}
	}
	name, found := strings.CutPrefix(r.URL.Path, "/events/")
	if !found || !strings.Contains(r.Header.Get("Authorization"), "Credential=me/") {
		refuse(http.StatusForbidden, "AccessDenied")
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
	if id != "" && f.uploads[id] == nil {
		refuse(http.StatusNotFound, "NoSuchUpload")
		return
	}
	w.Header().Set("ETag", `"tag"`)
	f.requests = append(f.requests, r)
	if id := r.Header.Get(topicIDHeader); id != "" {
		f.topicIDs[name] = id
	}
	switch _, exists := f.files[name]; {
	case r.Method == http.MethodHead && !exists:
		w.WriteHeader(http.StatusNotFound)
	case r.Method == http.MethodHead:
		w.Header().Set("Last-Modified", time.Now().UTC().Format(http.TimeFormat))
		w.Header().Set(topicIDHeader, f.topicIDs[name])
	case r.Method == http.MethodGet && exists:
		w.Header().Set("Last-Modified", time.Now().UTC().Format(http.TimeFormat))
		w.Header().Set("Content-Length", strconv.Itoa(len(f.files[name])))
		io.WriteString(w, f.files[name])
	case query.Has("tagging"):
		f.tags[name] = string(body)
	case r.Method == http.MethodPost && query.Has("uploads"):
		f.ids++
		f.uploads[strconv.Itoa(f.ids)] = map[int]string{}
		fmt.Fprintf(w, "<InitiateMultipartUploadResult><UploadId>%d</UploadId></InitiateMultipartUploadResult>", f.ids)
	case r.Method == http.MethodPut && id != "":
		n, _ := strconv.Atoi(query.Get("partNumber"))
		f.uploads[id][n] = string(body)
	case r.Method == http.MethodPut:
		f.files[name] = string(body)
	case r.Method == http.MethodPost:
		all := ""
		for n := 1; n <= len(f.uploads[id]); n++ {
			if size, first := len(f.uploads[id][n]), len(f.uploads[id][1]); size > first || size < first && n < len(f.uploads[id]) { // as R2
				refuse(http.StatusBadRequest, "InvalidPart")
				return
			}
			all += f.uploads[id][n]
		}
		f.files[name] = all
		delete(f.uploads, id)
		fmt.Fprintf(w, "<CompleteMultipartUploadResult><Bucket>events</Bucket><Key>%s</Key><ETag>tag</ETag></CompleteMultipartUploadResult>", name)
	case r.Method == http.MethodDelete:
		f.aborted++
		delete(f.uploads, id)
		w.WriteHeader(http.StatusNoContent)
	default:
		refuse(http.StatusNotImplemented, "NotImplemented")
	}
}

// has fails the test unless the bucket has exactly these files, by their names after topics/t/.
func (f *fake) has(t *testing.T, want map[string]string) {
	t.Helper()
	f.mu.Lock()
	defer f.mu.Unlock()
	got := map[string]string{}
	for name, content := range f.files {
		got[strings.TrimPrefix(name, "topics/t/")] = content
	}
	if !maps.Equal(got, want) {
		t.Errorf("the bucket has\n%q, want\n%q", got, want)
	}
}

// list returns the names of all files, and their content one after the other.
func (f *fake) list() (names []string, content string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for name := range f.files {
		names = append(names, name)
	}
	sort.Strings(names)
	for _, name := range names {
		content += f.files[name]
	}
	return names, content
}
