package s3

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/minio/minio-go/v7"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/dev/testrun/s3mock"
	"github.com/millrace-io/millrace/server/internal/tier"
	"github.com/millrace-io/millrace/server/internal/tier/tiertest"
)

// alone takes away what the environment and the files of this machine say of AWS.
func alone(t *testing.T) (home string) {
	home = t.TempDir()
	for _, name := range []string{"AWS_ACCESS_KEY_ID", "AWS_ACCESS_KEY", "AWS_SECRET_ACCESS_KEY", "AWS_SECRET_KEY", "AWS_SESSION_TOKEN", "AWS_PROFILE", "AWS_CONFIG_FILE",
		"AWS_SHARED_CREDENTIALS_FILE", "AWS_WEB_IDENTITY_TOKEN_FILE", "AWS_ROLE_ARN", "AWS_REGION", "AWS_ENDPOINT_URL_STS",
		"AWS_CONTAINER_CREDENTIALS_RELATIVE_URI", "AWS_CONTAINER_CREDENTIALS_FULL_URI"} {
		t.Setenv(name, "")
		os.Unsetenv(name)
	}
	t.Setenv("HOME", home)
	return home
}

func open(t *testing.T, settings tier.S3) *Store {
	t.Helper()
	s, err := New(settings)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { s.Close() })
	return s
}

// serve serves a handler on loopback.
func serve(t *testing.T, h http.Handler) (url string) {
	server := httptest.NewServer(h)
	t.Cleanup(server.Close)
	return server.URL
}

func TestStore(t *testing.T) {
	f := s3mock.New(t)
	f.PageSize = 2
	tiertest.Store(t, open(t, tier.S3{Bucket: "events", Endpoint: f.URL, PartBytes: 5 << 20, AccessKey: "me", SecretKey: "secret"}))
	if len(f.Uploads) > 0 {
		t.Errorf("%d uploads were left unfinished", len(f.Uploads))
	}
}

// barrier is a body that can be read only while a number of uploads read it.
type barrier struct{ readers *sync.WaitGroup }

func (b barrier) ReadAt(p []byte, _ int64) (int, error) {
	b.readers.Done()
	b.readers.Wait()
	return len(p), nil
}

func TestTheStoreDoesNotLimitConcurrentUploads(t *testing.T) {
	const copiers = 16
	s := open(t, tier.S3{Bucket: "events", Endpoint: s3mock.New(t).URL, AccessKey: "me", SecretKey: "secret"})
	var readers, uploads sync.WaitGroup
	readers.Add(copiers)
	for i := range copiers {
		uploads.Go(func() {
			if err := s.Put(t.Context(), fmt.Sprint(i), barrier{&readers}, 10); err != nil {
				t.Error(err)
			}
		})
	}
	uploads.Wait()
}

// The store of S3_URL, such as http://NAME:PASSWORD@127.0.0.1:9000, keeps the contract.
func TestRealStore(t *testing.T) {
	address, err := url.Parse(os.Getenv("S3_URL"))
	testrun.Needs(t, "S3_URL", err == nil && address.User != nil)
	password, _ := address.User.Password()
	s := open(t, tier.S3{Bucket: fmt.Sprintf("tier-%d", os.Getpid()), Endpoint: address.Scheme + "://" + address.Host, PartBytes: 5 << 20, AccessKey: address.User.Username(), SecretKey: password})
	if err := s.client.MakeBucket(t.Context(), s.bucket, minio.MakeBucketOptions{}); err != nil {
		t.Fatal(err)
	}
	tiertest.Store(t, s)
}

// An answer that says to come later is no failure, one that refuses is, and says what.
func TestFailures(t *testing.T) {
	f := s3mock.New(t)
	s := open(t, tier.S3{Bucket: "events", Endpoint: f.URL, AccessKey: "me", SecretKey: "secret"})
	busy := true
	f.Fail = func(*http.Request) (int, string) {
		if busy {
			busy = false
			return http.StatusServiceUnavailable, "SlowDown"
		}
		return 0, ""
	}
	if err := s.Put(t.Context(), "x", strings.NewReader("body"), 4); err != nil {
		t.Errorf("a store that was busy for a moment: %v", err)
	}
	f.Fail = func(*http.Request) (int, string) { return http.StatusForbidden, "AccessDenied" }
	if _, err := s.Get(t.Context(), "x", 0, 4); err == nil || errors.Is(err, tier.ErrMissing) || !strings.Contains(err.Error(), "s3://events/x") {
		t.Errorf("a store that refuses: %v", err)
	}
	if err := s.Delete(t.Context(), "x", "y", "z"); err == nil {
		t.Error("a store that refuses to delete is no error")
	}
	f.Fail = nil
	other := open(t, tier.S3{Bucket: "other", Endpoint: f.URL, AccessKey: "me", SecretKey: "secret"})
	if _, err := other.Get(t.Context(), "x", 0, 4); err == nil || errors.Is(err, tier.ErrMissing) || !strings.Contains(err.Error(), "bucket does not exist") {
		t.Errorf("a bucket that is not there: %v", err)
	}
}

// withoutLength sends a response in chunks.
type withoutLength struct{ http.ResponseWriter }

func (w withoutLength) WriteHeader(status int) {
	w.Header().Del("Content-Length")
	w.ResponseWriter.WriteHeader(status)
	w.ResponseWriter.(http.Flusher).Flush()
}

// A proxy may answer without saying how long a part is, or with the whole object, which is no part of it.
func TestProxies(t *testing.T) {
	f := s3mock.New(t)
	f.Files["x"] = "0123456789"
	through := func(proxy http.HandlerFunc) *Store {
		return open(t, tier.S3{Bucket: "events", Endpoint: serve(t, proxy), AccessKey: "me", SecretKey: "secret"})
	}
	s := through(func(w http.ResponseWriter, r *http.Request) { f.ServeHTTP(withoutLength{w}, r) })
	if b, err := s.Get(t.Context(), "x", 3, 4); string(b) != "3456" || err != nil {
		t.Errorf("without a length: %q %v", b, err)
	}
	s = through(func(w http.ResponseWriter, r *http.Request) {
		r.Header.Del("Range")
		f.ServeHTTP(w, r)
	})
	if b, err := s.Get(t.Context(), "x", 0, 4); string(b) != "0123" || err != nil {
		t.Errorf("the beginning of the whole: %q %v", b, err)
	}
	if b, err := s.Get(t.Context(), "x", 3, 4); err == nil || errors.Is(err, tier.ErrMissing) {
		t.Errorf("the whole for a part: %q %v", b, err)
	}
}

// The key comes from the settings, the file that they name, the environment, or AWS's own file; without one there is no store.
func TestLogin(t *testing.T) {
	home := alone(t)
	f := s3mock.New(t)
	settings := tier.S3{Bucket: "events", Endpoint: f.URL}
	if _, err := New(settings); !errors.Is(err, errNoLogin) {
		t.Errorf("without a key: %v", err)
	}
	write := func(name, key string) string {
		t.Helper()
		name = filepath.Join(home, name)
		if err := os.MkdirAll(filepath.Dir(name), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(name, []byte("[default]\naws_access_key_id="+key+"\naws_secret_access_key=secret\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		return name
	}
	expect := func(key string) {
		t.Helper()
		f.AccessKey = key
		if err := open(t, settings).Put(t.Context(), "x", strings.NewReader(""), 0); err != nil {
			t.Fatalf("the bucket accepts only the key %s: %v", key, err)
		}
	}
	write(".aws/credentials", "default-file")
	expect("default-file")
	t.Setenv("AWS_ACCESS_KEY_ID", "environment")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "secret")
	expect("environment")
	settings.CredentialsFile = write("keys", "file")
	expect("file")
	settings.AccessKey, settings.SecretKey = "settings", "secret"
	expect("settings")
}

func TestLoginWithAContainersRole(t *testing.T) {
	alone(t)
	f := s3mock.New(t)
	f.AccessKey = "role"
	agent := http.NewServeMux()
	agent.HandleFunc("GET /role", func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, `{"AccessKeyId":"role","SecretAccessKey":"secret","Expiration":"2100-01-01T00:00:00Z"}`)
	})
	t.Setenv("AWS_CONTAINER_CREDENTIALS_FULL_URI", serve(t, agent)+"/role")
	settings, err := tier.ParseSettings(func(key string) string {
		return map[string]string{
			"remote.log.storage.system.enable": "true", "rsm.config.storage.s3.bucket.name": "events",
			"rsm.config.storage.s3.endpoint.url": f.URL, "rsm.config.storage.aws.credentials.provider.class": "ContainerCredentialsProvider",
		}[key]
	})
	if err != nil {
		t.Fatal(err)
	}
	if err := open(t, *settings.S3).Put(t.Context(), "x", strings.NewReader(""), 0); err != nil {
		t.Fatal(err)
	}
}

// A pod of Kubernetes has a token, for which STS gives a key.
func TestLoginWithToken(t *testing.T) {
	home := alone(t)
	f := s3mock.New(t)
	f.AccessKey = "role"
	sts := http.NewServeMux()
	sts.HandleFunc("POST /", func(w http.ResponseWriter, r *http.Request) {
		if r.ParseForm() != nil || r.Form.Get("WebIdentityToken") != "token" || r.Form.Get("RoleArn") != "arn:aws:iam::1:role/millrace" {
			w.WriteHeader(http.StatusForbidden)
			return
		}
		fmt.Fprint(w, `<AssumeRoleWithWebIdentityResponse xmlns="https://sts.amazonaws.com/doc/2011-06-15/"><AssumeRoleWithWebIdentityResult><Credentials><AccessKeyId>role</AccessKeyId>`+
			`<SecretAccessKey>secret</SecretAccessKey><SessionToken>session</SessionToken><Expiration>2100-01-01T00:00:00Z</Expiration></Credentials></AssumeRoleWithWebIdentityResult></AssumeRoleWithWebIdentityResponse>`)
	})
	at := serve(t, sts)
	token := filepath.Join(home, "token")
	if err := os.WriteFile(token, []byte("token"), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Setenv("AWS_WEB_IDENTITY_TOKEN_FILE", token)
	t.Setenv("AWS_ROLE_ARN", "arn:aws:iam::1:role/millrace")
	t.Setenv("AWS_ENDPOINT_URL_STS", at)
	if err := open(t, tier.S3{Bucket: "events", Endpoint: f.URL}).Put(t.Context(), "x", strings.NewReader(""), 0); err != nil {
		t.Fatal(err)
	}
}
