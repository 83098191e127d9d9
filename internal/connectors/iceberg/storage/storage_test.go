package storage

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/millrace-io/millrace/internal/connect/confine"
	"github.com/millrace-io/millrace/internal/system/parallel"
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// fakeS3 has the bucket "lake".
type fakeS3 struct {
	mu            sync.Mutex
	objects       map[string][]byte
	unconditional bool        // it ignores If-None-Match
	status        int         // of every response, unless 0
	last          http.Header // of the last request
}

func (s *fakeS3) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.last = r.Header
	key := strings.TrimPrefix(r.URL.Path, "/lake/")
	content, exists := s.objects[key]
	switch {
	case s.status != 0:
		w.WriteHeader(s.status)
	case r.Method == http.MethodPut && exists && r.Header.Get("If-None-Match") == "*" && !s.unconditional:
		w.WriteHeader(http.StatusPreconditionFailed)
	case r.Method == http.MethodPut:
		s.objects[key] = must(io.ReadAll(r.Body))
	case r.Method == http.MethodDelete:
		delete(s.objects, key)
		w.WriteHeader(http.StatusNoContent)
	case key == "":
		fmt.Fprint(w, "<ListBucketResult>")
		for key := range s.objects {
			if strings.HasPrefix(key, r.FormValue("prefix")) {
				fmt.Fprintf(w, "<Contents><Key>%s</Key></Contents>", key)
			}
		}
		fmt.Fprint(w, "</ListBucketResult>")
	case !exists:
		w.WriteHeader(http.StatusNotFound)
	default:
		w.Header().Set("Last-Modified", time.Now().UTC().Format(http.TimeFormat))
		w.Write(content)
	}
}

// startS3 returns the store, and the properties that reach it with an access key.
func startS3(t *testing.T) (*fakeS3, func(key string) Properties) {
	s := &fakeS3{objects: map[string][]byte{}}
	server := httptest.NewServer(s)
	t.Cleanup(server.Close)
	return s, func(key string) Properties {
		return Properties{"s3.endpoint": server.URL, "s3.access-key-id": key, "s3.secret-access-key": "secret"}
	}
}

func TestDirectoriesAndBucketsBehaveAlike(t *testing.T) {
	_, properties := startS3(t)
	files, ctx := New(nil, Access{"": properties("key")}, nil), t.Context()
	for _, root := range []string{t.TempDir(), "file:" + t.TempDir(), "s3a://lake/"} {
		directory := Join(root, "new", "a #%41")
		at := func(name string) string { return Join(directory, name) }
		if _, err := files.Read(ctx, at("v1")); !errors.Is(err, ErrNotFound) || must(files.List(ctx, directory, "")) != nil {
			t.Errorf("%s: reading a missing file: %v", root, err)
		}
		var winners atomic.Int32
		parallel.Do(8, 8, func(i int) {
			if err := files.WriteNew(ctx, at("v1"), []byte{byte(i)}); err == nil && must(files.Read(ctx, at("v1")))[0] == byte(i) {
				winners.Add(1)
			} else if !errors.Is(err, ErrExists) {
				t.Errorf("%s: %v", root, err)
			}
		})
		must(0, errors.Join(files.Write(ctx, at("v1"), []byte("replaced")), files.Write(ctx, at("gone"), nil),
			files.Delete(ctx, at("gone")), files.Delete(ctx, at("gone"))))
		if got := string(must(files.Read(ctx, at("v1")))); winners.Load() != 1 || got != "replaced" {
			t.Errorf("%s: %d writers have created the file, which has %q", root, winners.Load(), got)
		}
		kept, aborted := must(files.Create(ctx, at("kept"))), must(files.Create(ctx, at("aborted")))
		must(io.WriteString(io.MultiWriter(kept, aborted), "large"))
		must(0, errors.Join(kept.Commit(ctx), kept.Commit(ctx)))
		kept.Abort()
		aborted.Abort()
		f := must(files.Open(ctx, at("kept")))
		content, names := must(io.ReadAll(io.NewSectionReader(f, 0, f.Size()))), must(files.List(ctx, directory, ""))
		f.Close()
		if slices.Sort(names); string(content) != "large" || fmt.Sprint(names, must(files.List(ctx, directory, "v"))) != "[kept v1] [v1]" {
			t.Errorf("%s: the large file has %q, and the directory has %v", root, content, names)
		}
	}
}

func TestAStoreWithoutConditionalWritesIsRefused(t *testing.T) {
	s, properties := startS3(t)
	s.unconditional = true
	err := New(nil, Access{"": properties("key")}, nil).WriteNew(t.Context(), "s3://lake/t/v1", nil)
	if err == nil || !strings.Contains(err.Error(), "no conditional writes") || Temporary(err) || len(s.objects) > 0 {
		t.Errorf("%v; the bucket has %v", err, s.objects)
	}
}

func TestOnlySomeErrorsOfAStoreAreTemporary(t *testing.T) {
	s, properties := startS3(t)
	files := New(nil, Access{"": properties("key")}, nil)
	for status, want := range map[int]bool{http.StatusForbidden: false, http.StatusInsufficientStorage: true} {
		s.status = status
		if err := files.Write(t.Context(), "s3://lake/a", nil); err == nil || Temporary(err) != want {
			t.Errorf("after the status %d: %v, temporary: %t", status, err, Temporary(err))
		}
	}
}

func TestCredentialsApplyByPrefixAndAreRenewedBeforeTheyEnd(t *testing.T) {
	s, properties := startS3(t)
	ending := func(key string, left time.Duration) Access {
		p := properties(key)
		maps.Copy(p, Properties{"s3.session-token-expires-at-ms": strconv.FormatInt(time.Now().Add(left).UnixMilli(), 10), "s3.sse.type": "s3"})
		return Access{"": properties("other"), "s3": properties("short"), "s3://lake/t": p}
	}
	var files *Files
	var failure error
	files = New(nil, ending("first", time.Hour), func(context.Context) error {
		if failure == nil {
			files.SetAccess(ending("renewed", time.Hour))
		}
		return failure
	})
	check := func(err error, key string) {
		t.Helper()
		if got := s.last.Get("Authorization"); err != nil || !strings.Contains(got, "Credential="+key+"/") {
			t.Errorf("%v; the request has %s, want the key %s", err, got, key)
		}
	}
	check(files.Write(t.Context(), "s3://lake/u/a", nil), "short")
	check(files.Write(t.Context(), "s3://lake/t/a", nil), "first")
	open := must(files.Create(t.Context(), "s3://lake/t/b"))
	files.SetAccess(ending("ending", time.Minute))
	check(open.Commit(t.Context()), "renewed")
	if got := s.last.Get("X-Amz-Server-Side-Encryption"); got != "AES256" {
		t.Errorf("the encryption is %q", got)
	}
	failure = errors.New("the catalog is unavailable")
	files.SetAccess(ending("ending", time.Minute))
	check(files.Write(t.Context(), "s3://lake/t/a", nil), "ending")
	files.SetAccess(ending("ended", -time.Minute))
	if err := files.Write(t.Context(), "s3://lake/t/a", nil); !errors.Is(err, failure) {
		t.Errorf("after the credentials have ended: %v", err)
	}
}

func TestNothingOutsideTheAllowedDirectoriesIsTouched(t *testing.T) {
	allowed, outside := t.TempDir(), t.TempDir()
	must(0, os.WriteFile(filepath.Join(outside, "a"), nil, 0o600))
	files, ctx := New(confine.Directories{allowed}, Access{"": {}}, nil), t.Context()
	for _, directory := range []string{outside, "file://" + allowed + "/../" + filepath.Base(outside)} {
		_, read := files.Read(ctx, directory+"/a")
		_, listed := files.List(ctx, directory, "")
		_, created := files.Create(ctx, directory+"/b/c")
		for _, err := range []error{read, listed, created, files.Check(directory), files.Write(ctx, directory+"/a", nil), files.Delete(ctx, directory+"/a")} {
			if err == nil || !strings.Contains(err.Error(), confine.Key) {
				t.Errorf("%s: %v", directory, err)
			}
		}
	}
	if err := files.Write(ctx, allowed+"/b/c", nil); err != nil || len(must(os.ReadDir(outside))) != 1 {
		t.Errorf("%v; outside are %v", err, must(os.ReadDir(outside)))
	}
}

func TestUnsupportedLocations(t *testing.T) {
	for _, location := range []string{"", "lake", "file://host/lake", "gs://lake/t", "hdfs://name/t", "s3:lake", "s3:///t"} {
		if _, err := parse(location); err == nil {
			t.Errorf("%q is accepted", location)
		}
	}
}
