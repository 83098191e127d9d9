package store

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
)

func TestPutSyncsNewFoldersThenTheContentThenTheName(t *testing.T) {
	want := []string{" false", "/root false", "/root/f/key false", "/root/f true"} // what is synced, and whether the key exists then
	for failing := range len(want) + 1 {
		var synced []string
		base := t.TempDir()
		d := &directory{root: filepath.Join(base, "root"), sync: func(f *os.File) error {
			name, _, _ := strings.Cut(strings.TrimPrefix(f.Name(), base), ".")
			_, err := os.Stat(filepath.Join(base, "root/f/key"))
			if synced = append(synced, fmt.Sprint(name, " ", err == nil)); len(synced) == failing {
				return syscall.EIO
			}
			return nil
		}}
		_, err := d.Put(t.Context(), "f/key", []byte("x"))
		left, _ := d.List(t.Context(), "f/")
		if (err == nil) != (failing == 0) || failing == 0 && !slices.Equal(synced, want) || failing == 3 && len(left) > 0 {
			t.Errorf("sync %d fails: %v; synced %q; left %v", failing, err, synced, left)
		}
	}
}

func TestAKeyCannotLeaveTheDirectory(t *testing.T) {
	d := &directory{root: filepath.Join(t.TempDir(), "root")}
	if _, err := d.Get(t.Context(), Ref{Key: "../other"}, 0, 1); !errors.Is(err, ErrDenied) {
		t.Error(err)
	}
}

func TestAnExpiredTokenIsATemporaryError(t *testing.T) {
	t.Setenv("AWS_ACCESS_KEY_ID", "id")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "secret")
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		http.Error(w, "<Error><Code>ExpiredToken</Code><Message>expired</Message></Error>", http.StatusBadRequest)
	}))
	defer server.Close()
	s, err := Open("s3://acme?endpoint=" + server.URL)
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	if _, err := s.Put(t.Context(), "key", nil); errors.Is(err, ErrDenied) || !strings.Contains(fmt.Sprint(err), "expired") {
		t.Error(err)
	}
}

func TestLocations(t *testing.T) {
	t.Setenv("AWS_ACCESS_KEY_ID", "id")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "secret")
	t.Setenv("AWS_ENDPOINT_URL_S3", "http://127.0.0.1:1") // Open sends no request
	for location, want := range map[string]string{
		"s3://acme": "s3://acme <nil>",
		"s3://acme/a/b/?region=eu-west-1&path-style=true": "s3://acme/a/b <nil>",
		"s3://acme?regoin=x":                              `"regoin" is invalid`,
		"s3://acme?endpoint=store:9000":                   "must begin with https://",
		"s3://id:hidden@acme":                             "a key belongs in",
		"s3:acme/prod":                                    "is written s3://",
		"~/backup":                                        "give the whole path",
		"gs://acme":                                       "cannot be at gs://",
		"":                                                "has no location",
	} {
		if got := fmt.Sprint(Open(location)); !strings.Contains(got, want) || strings.Contains(got, "hidden") {
			t.Errorf("%s: %s", location, got)
		}
	}
}

func TestABucketNamesArchivesAndRightsAndAsksForEncryption(t *testing.T) {
	t.Setenv("AWS_ACCESS_KEY_ID", "id")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "secret")
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.URL.Query().Has("versions"):
			fmt.Fprint(w, "<ListVersionsResult><Version><Key>f/a</Key><StorageClass>DEEP_ARCHIVE</StorageClass></Version>"+
				"<Version><Key>f/b</Key><StorageClass>GLACIER_IR</StorageClass></Version></ListVersionsResult>")
		case r.Method == http.MethodGet:
			http.Error(w, "<Error><Code>InvalidObjectState</Code></Error>", http.StatusForbidden)
		case r.Header.Get("X-Amz-Server-Side-Encryption") != "aws:kms":
			http.Error(w, "<Error><Code>AccessDenied</Code></Error>", http.StatusForbidden)
		}
	}))
	defer server.Close()
	s, err := Open("s3://acme?sse=aws:kms&endpoint=" + server.URL)
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	if all, err := s.List(t.Context(), "f/"); len(all) != 2 || !all[0].Archived || all[1].Archived {
		t.Errorf("listed %+v: %v", all, err)
	}
	if _, err := s.Get(t.Context(), Ref{Key: "f/a"}, 0, 1); !errors.Is(err, ErrArchived) {
		t.Error(err)
	}
	if _, err := s.Put(t.Context(), "f/c", nil); err != nil {
		t.Error(err)
	}
	if err := s.Delete(t.Context(), Ref{Key: "f/a"}); !strings.Contains(fmt.Sprint(err), "s3:DeleteObject") {
		t.Error(err)
	}
}

// Google Cloud Storage answers a listing of versions with status 200, in a format of its own.
func TestABucketWithAnotherFormatForVersionsIsListedWithoutThem(t *testing.T) {
	t.Setenv("AWS_ACCESS_KEY_ID", "id")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "secret")
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		items := "<Contents><Key>f/a</Key></Contents>"
		if r.URL.Query().Has("versions") {
			items = "<Marker></Marker><Version><Key>f/a</Key><Generation>1</Generation></Version>"
		}
		fmt.Fprint(w, "<ListBucketResult>"+items+"</ListBucketResult>")
	}))
	defer server.Close()
	s, err := Open("s3://acme?endpoint=" + server.URL)
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	if all, err := s.List(t.Context(), "f/"); len(all) != 1 || err != nil {
		t.Errorf("listed %+v: %v", all, err)
	}
}
