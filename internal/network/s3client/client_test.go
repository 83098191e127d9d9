package s3client

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/minio/minio-go/v7"

	"github.com/millrace-io/millrace/internal/network/aws"
)

var login = aws.Login{AccessKey: "me", SecretKey: "secret"}

// serve starts a server that passes each request to the test, after answer has responded.
func serve(t *testing.T, answer func(http.ResponseWriter)) (*url.URL, <-chan *http.Request) {
	requests := make(chan *http.Request, 10)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		io.Copy(io.Discard, r.Body)
		answer(w)
		requests <- r
	}))
	t.Cleanup(server.Close)
	u, _ := url.Parse(server.URL)
	return u, requests
}

func connect(t *testing.T, s Settings) *Client {
	t.Helper()
	c, err := New(s)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c
}

// signed verifies Signature Version 4 as the store does, for a request without a query.
func signed(r *http.Request, region string) bool {
	mac := func(key []byte, text string) []byte {
		h := hmac.New(sha256.New, key)
		h.Write([]byte(text))
		return h.Sum(nil)
	}
	_, names, _ := strings.Cut(r.Header.Get("Authorization"), "SignedHeaders=")
	names, signature, _ := strings.Cut(names, ",")
	headers := r.Header.Clone()
	headers.Set("Host", r.Host)
	canonical := r.Method + "\n" + r.URL.EscapedPath() + "\n\n"
	for name := range strings.SplitSeq(names, ";") {
		canonical += name + ":" + headers.Get(name) + "\n"
	}
	sum := sha256.Sum256([]byte(canonical + "\n" + names + "\n" + headers.Get("X-Amz-Content-Sha256")))
	date := headers.Get("X-Amz-Date")
	scope, key := []string{date[:8], region, "s3", "aws4_request"}, []byte("AWS4secret")
	for _, part := range scope {
		key = mac(key, part)
	}
	want := mac(key, fmt.Sprintf("AWS4-HMAC-SHA256\n%s\n%s\n%x", date, strings.Join(scope, "/"), sum))
	return strings.HasSuffix(signature, "Signature="+hex.EncodeToString(want))
}

func TestTheConfiguredHostIsKept(t *testing.T) {
	for _, c := range []struct {
		endpoint, region string
		pathStyle        *bool
		pin, signedFor   string
	}{
		{"", "eu-central-1", new(true), "s3.eu-central-1.amazonaws.com", "eu-central-1"},
		{"", "cn-north-1", new(true), "s3.cn-north-1.amazonaws.com.cn", "cn-north-1"},
		{"", "xx-new-9", new(false), "events.s3.xx-new-9.amazonaws.com", "xx-new-9"},
		{"https://s3.eu-central-1.amazonaws.com", "", nil, "events.s3.eu-central-1.amazonaws.com", "eu-central-1"},
		{"https://s3.dualstack.eu-west-1.amazonaws.com", "eu-west-1", new(true), "s3.dualstack.eu-west-1.amazonaws.com", "eu-west-1"},
		{"https://s3-accelerate.amazonaws.com", "eu-west-1", new(false), "events.s3-accelerate.amazonaws.com", "eu-west-1"},
		{"https://s3.amazonaws.com", "eu-west-1", new(true), "s3.eu-west-1.amazonaws.com", "eu-west-1"},
		{"http://127.0.0.1:9000", "", nil, "", "us-east-1"},
	} {
		at, err := Settings{Bucket: "events", Endpoint: c.endpoint, Region: c.region, PathStyle: c.pathStyle}.locate()
		if err != nil || at.pin != c.pin || at.region != c.signedFor {
			t.Errorf("%q in %q: %+v, %v; want %s in %s", c.endpoint, c.region, at, err, c.pin, c.signedFor)
		}
	}
}

// The library addresses and signs a request for one server, and the configured one gets it with a valid signature.
func TestAPinnedRequestIsSignedAgain(t *testing.T) {
	chosen, _ := serve(t, refusal(http.StatusForbidden, "AccessDenied"))
	configured, requests := serve(t, func(http.ResponseWriter) {})
	c := connect(t, Settings{Bucket: "events", Endpoint: chosen.String(), Login: login})
	var err error
	c.Core, err = minio.NewCore(chosen.Host, &minio.Options{Creds: c.keys, Region: "eu-west-1", Transport: &pinned{c.transport, configured.Host, "eu-west-1", c.keys}})
	if err == nil {
		err = c.Put(t.Context(), "a", []byte("x"), minio.PutObjectOptions{})
	}
	if err != nil {
		t.Fatal(err)
	}
	if r := <-requests; r.Host != configured.Host || !signed(r, "eu-west-1") {
		t.Errorf("the request for %s has %s", r.Host, r.Header.Get("Authorization"))
	}
}

func TestObjectsAndPartsHaveContentMD5(t *testing.T) {
	for bucket, want := range map[string]string{"events": "kAFQmDzST7DWlj99KOF/cg==", "directory--usw2-az1--x-s3": ""} {
		store, requests := serve(t, func(http.ResponseWriter) {})
		c := connect(t, Settings{Bucket: bucket, Endpoint: store.String(), Login: login})
		_, err := c.PutPart(t.Context(), "a", "upload", 1, []byte("abc"), nil)
		if err := errors.Join(err, c.Put(t.Context(), "a", []byte("abc"), minio.PutObjectOptions{})); err != nil {
			t.Fatal(err)
		}
		for range 2 {
			if r := <-requests; r.Header.Get("Content-MD5") != want {
				t.Errorf("%s has Content-MD5 %q", r.URL, r.Header.Get("Content-MD5"))
			}
		}
	}
}

func refusal(status int, code string) func(http.ResponseWriter) {
	return func(w http.ResponseWriter) {
		w.WriteHeader(status)
		fmt.Fprintf(w, "<Error><Code>%s</Code></Error>", code)
	}
}

func TestTemporary(t *testing.T) {
	for _, c := range []struct {
		status int
		code   string
		want   bool
	}{
		{400, "RequestTimeout", true}, {400, "ExpiredToken", true}, {409, "OperationAborted", true}, {503, "SlowDown", true}, {429, "", true},
		{403, "AccessDenied", false}, {404, "NoSuchBucket", false}, {400, "InvalidBucketName", false}, {301, "PermanentRedirect", false}, {501, "NotImplemented", false},
	} {
		store, _ := serve(t, refusal(c.status, c.code))
		err := connect(t, Settings{Bucket: "events", Endpoint: store.String(), Login: login}).Put(t.Context(), "a", nil, minio.PutObjectOptions{})
		if err == nil || Temporary(err) != c.want {
			t.Errorf("%d %s: %v, want temporary %v", c.status, c.code, err, c.want)
		}
	}
	if _, err := New(Settings{Bucket: "s3://events", Endpoint: "http://127.0.0.1:1", Login: login}); err == nil {
		t.Error("a URL is accepted as the name of a bucket")
	}
}

func TestAnExpiredKeyIsReadAgain(t *testing.T) {
	store, requests := serve(t, refusal(400, "ExpiredToken"))
	file := filepath.Join(t.TempDir(), "credentials")
	t.Setenv("AWS_PROFILE", "default")
	var c *Client
	for _, key := range []string{"first", "second"} {
		if err := os.WriteFile(file, []byte("[default]\naws_access_key_id="+key+"\naws_secret_access_key=secret\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		if c == nil {
			c = connect(t, Settings{Bucket: "events", Endpoint: store.String(), Login: aws.Login{File: file}})
		}
		if err := c.Put(t.Context(), "a", nil, minio.PutObjectOptions{}); err == nil {
			t.Fatal("no error")
		}
		if got := (<-requests).Header.Get("Authorization"); !strings.Contains(got, "Credential="+key+"/") {
			t.Errorf("signed with %s, want %s", got, key)
		}
	}
}

func TestTheKeyOfAPodIsAskedForThroughTheProxy(t *testing.T) {
	refuse := func(w http.ResponseWriter) { w.WriteHeader(http.StatusForbidden) }
	proxy, proxied := serve(t, refuse)
	sts, direct := serve(t, refuse)
	token := filepath.Join(t.TempDir(), "token")
	if err := os.WriteFile(token, []byte("t"), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Setenv("AWS_ACCESS_KEY_ID", "")
	t.Setenv("AWS_WEB_IDENTITY_TOKEN_FILE", token)
	t.Setenv("AWS_ENDPOINT_URL_STS", sts.String())
	connect(t, Settings{Bucket: "bucket", Endpoint: proxy.String(), Proxy: proxy}).Get(t.Context(), "k", nil)
	select {
	case <-direct:
		t.Error("STS was asked without the proxy")
	case r := <-proxied:
		if r.Host != sts.Host {
			t.Errorf("the first request went to %s", r.Host)
		}
	}
}

func TestARefusalDoesNotRepeatTheSessionToken(t *testing.T) {
	token := strings.Repeat("IQoJb3Jp+Z2lu/X2Vj", 80) + "=="
	for name, c := range map[string]struct{ body, header, code string }{
		"XML":     {body: "<Error><Code>InvalidToken</Code><Message>refused " + token + "</Message></Error>", code: "InvalidToken"},
		"text":    {body: "refused " + token},
		"escaped": {body: "refused " + url.QueryEscape(token)},
		"header":  {header: "refused " + token},
	} {
		at, _ := serve(t, func(w http.ResponseWriter) {
			w.Header().Set("X-Minio-Error-Desc", c.header)
			w.WriteHeader(http.StatusBadRequest)
			io.WriteString(w, c.body)
		})
		temporary := login
		temporary.SessionToken = token
		client := connect(t, Settings{Bucket: "bucket", Endpoint: at.String(), Login: temporary})
		err := client.Put(t.Context(), "key", []byte("content"), minio.PutObjectOptions{})
		if text := fmt.Sprint(err); strings.Contains(text, token[:8]) || !strings.Contains(text, "refused [hidden]") {
			t.Errorf("%s: the error is %.80q", name, text)
		}
		if code := minio.ToErrorResponse(err).Code; c.code != "" && code != c.code {
			t.Errorf("%s: the code is %q", name, code)
		}
	}
}

func TestAnErrorWithStatus200DoesNotRepeatTheSessionToken(t *testing.T) {
	temporary := login
	temporary.SessionToken = "IQoJb3Jp+Z2lu/X2Vj=="
	answering := func(body string) *Client {
		at, _ := serve(t, func(w http.ResponseWriter) {
			io.WriteString(w, strings.ReplaceAll(body, "TOKEN", temporary.SessionToken))
		})
		return connect(t, Settings{Bucket: "bucket", Endpoint: at.String(), Login: temporary})
	}
	for _, body := range []string{
		`<?xml version="1.0"?>  <Error><Code>InvalidToken</Code><Message>refused TOKEN</Message></Error>`,
		"refused TOKEN",
	} {
		_, err := answering(body).CompleteMultipartUpload(t.Context(), "bucket", "key", "id", nil, minio.PutObjectOptions{})
		if !strings.Contains(fmt.Sprint(err), "refused [hidden]") {
			t.Errorf("%s: the error is %v", body, err)
		}
	}
	client := answering("<InitiateMultipartUploadResult><UploadId>TOKEN</UploadId></InitiateMultipartUploadResult>")
	if id, err := client.NewMultipartUpload(t.Context(), "bucket", "key", minio.PutObjectOptions{}); id != temporary.SessionToken {
		t.Errorf("a result was changed: %q, %v", id, err)
	}
}

// recorder answers all requests in memory.
type recorder struct{ last *http.Request }

func (rec *recorder) RoundTrip(r *http.Request) (*http.Response, error) {
	rec.last = r
	w := httptest.NewRecorder()
	io.WriteString(w, `<CreateSessionResult xmlns="http://s3.amazonaws.com/doc/2006-03-01/"><Credentials><AccessKeyId>a</AccessKeyId>
		<SecretAccessKey>b</SecretAccessKey><SessionToken>c</SessionToken></Credentials></CreateSessionResult>`)
	return w.Result(), nil
}

func TestADirectoryBucketIsAddressedInItsZone(t *testing.T) {
	const bucket, zone = "events--usw2-az1--x-s3", "s3express-usw2-az1.us-west-2.amazonaws.com"
	for _, endpoint := range []string{"", "https://" + zone, "https://s3express-control.us-west-2.amazonaws.com"} {
		c := connect(t, Settings{Bucket: bucket, Endpoint: endpoint, Region: "us-west-2", Login: login})
		var store recorder
		*c.transport = http.Transport{DialContext: func(context.Context, string, string) (net.Conn, error) { return nil, net.ErrClosed }}
		c.transport.RegisterProtocol("https", &store)
		if err := c.Put(t.Context(), "a", []byte("x"), minio.PutObjectOptions{}); err != nil {
			t.Fatal(err)
		}
		if r := store.last; r.URL.Host != bucket+"."+zone || !strings.Contains(r.Header.Get("Authorization"), "/us-west-2/s3express/") {
			t.Errorf("%q: the request for %s has %s", endpoint, r.URL, r.Header.Get("Authorization"))
		}
	}
}
