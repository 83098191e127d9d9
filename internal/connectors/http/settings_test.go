package http

import (
	"encoding/pem"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/connect/connecttest"
)

// echo is a handler that passes each request to the test as one line, with the values of some headers.
func echo(requests chan<- string, headers ...string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		line := r.Method + " " + r.RequestURI + " " + string(body)
		for _, name := range headers {
			line += " " + r.Header.Get(name)
		}
		requests <- strings.TrimSpace(line)
		fmt.Fprint(w, `{"access_token":"t"}`)
	}
}

func TestURLsAndBodies(t *testing.T) {
	requests := make(chan string, 1)
	s := &service{Server: httptest.NewServer(echo(requests, "Content-Type"))}
	t.Cleanup(s.Close)
	order := connect.Free(map[string]any{"user": map[string]any{"id": "a/b"}})
	for _, c := range []struct {
		key   string
		value connect.Datum
		props []string
		want  string // the request, or a part of the error
	}{
		{"a&b=c d", order, []string{"http.api.url", s.URL + "/${user.id}?k=${key}", "request.method", "patch"}, `PATCH /a%2Fb?k=a%26b%3Dc+d {"user":{"id":"a/b"}}`},
		{"k", order, []string{"http.api.url", s.URL + "/${user.name}"}, "has no field user.name"},
		{"..", order, nil, "cannot be a segment"},
		{"k", connect.String(`say "hi"`), []string{"request.body.format", "JSON", "batch.json.as.array", "true"}, `POST /t/k ["say \"hi\""] application/json`},
		{"k", connect.String(`{"a":1}`), []string{"request.body.format", "json", "batch.json.as.array", "false", "headers", "Content-Type: text/x"}, `POST /t/k {"a":1} text/x`},
		{"$1", connect.String("a-b"), []string{"regex.patterns", `(\w)-(\w)~^~$`, "regex.replacements", "$2$1~${key}<~>"}, "POST /t/$1 $1<ba>"},
	} {
		k := connecttest.NewSink(t, Sink, props(s, c.props...))
		k.Put(connect.SinkRecord{Record: connect.Record{Topic: "t", Key: connect.String(c.key), Value: c.value}})
		if rejected := k.Rejected(); len(rejected) > 0 {
			if !strings.Contains(rejected[0].Err.Error(), c.want) {
				t.Errorf("%v: %v, want %s", c.props, rejected, c.want)
			}
		} else if got := <-requests; got != c.want {
			t.Errorf("%v: %s, want %s", c.props, got, c.want)
		}
	}
}

func TestStatusesToRetry(t *testing.T) {
	s := serve(t, func(call int, _ string) int { return []int{404, 200, 503}[call-1] })
	k := connecttest.NewSink(t, Sink, props(s, "retry.on.status.codes", "400-404,504-"))
	k.Put(connecttest.Records("t", "a", "b")...)
	if got, rejected := s.requests(), k.Rejected(); !slices.Equal(got, []string{"POST /t/ a"}) || len(rejected) != 1 {
		t.Errorf("the service got %q; rejected: %v", got, rejected)
	}
}

func TestErrorsThatAreSkipped(t *testing.T) {
	s := serve(t, func(_ int, body string) int { return map[string]int{"refused": 422, "down": 500, "good": 200}[body] })
	k := connecttest.NewSink(t, Sink, props(s, "behavior.on.error", "log", "behavior.on.null.values", "log", "max.retries", "1"))
	k.Strict = true
	k.Put(append(connecttest.Records("t", "refused", "down", "good"), connect.SinkRecord{Record: connect.Record{Topic: "t"}})...)
	k.Flush()
	if got := s.requests(); !slices.Equal(got, []string{"POST /t/ good"}) {
		t.Errorf("the service got %q", got)
	}
}

func TestProxyAndTokenRequests(t *testing.T) {
	requests := make(chan string, 2)
	proxy := httptest.NewServer(echo(requests, "Proxy-Authorization", "Authorization", "X-A"))
	t.Cleanup(proxy.Close)
	at, _ := url.Parse(proxy.URL)
	s := serve(t, nil)
	k := connecttest.NewSink(t, Sink, props(s, "http.proxy.host", at.Hostname(), "http.proxy.port", at.Port(), "http.proxy.user", "u", "http.proxy.password", "p",
		"auth.type", "OAUTH2", "oauth2.token.url", s.URL+"/token", "oauth2.client.id", "me", "oauth2.client.secret", "s", "oauth2.client.auth.mode", "url", "oauth2.client.headers", "X-A:b"))
	if k.Put(connecttest.Records("t", "a")...); len(requests) != 2 {
		t.Fatalf("the proxy got %d requests", len(requests))
	}
	for _, want := range []string{"/token client_id=me&client_secret=s&grant_type=client_credentials Basic dTpw  b", "/t/ a Basic dTpw Bearer t"} {
		if got := <-requests; got != "POST "+s.URL+want {
			t.Errorf("the proxy got %s, want %s", got, want)
		}
	}
}

func TestAPrivateAuthority(t *testing.T) {
	requests := make(chan string, 1)
	s := &service{Server: httptest.NewTLSServer(echo(requests))}
	t.Cleanup(s.Close)
	file := filepath.Join(t.TempDir(), "ca.pem")
	if err := os.WriteFile(file, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: s.Certificate().Raw}), 0o600); err != nil {
		t.Fatal(err)
	}
	connecttest.NewSink(t, Sink, props(s, "https.ssl.truststore.location", file, "max.retries", "0")).Put(connecttest.Records("t", "a")...)
	if got := <-requests; got != "POST /t/ a" {
		t.Error(got)
	}
}

func TestReview(t *testing.T) {
	for want, props := range map[string]map[string]string{
		"":                                  {"reporter.bootstrap.servers": "localhost:9092", "reporter.error.topic.replication.factor": "1", "reporter.result.topic.name": "", "batch.key.pattern": "${key}", "oauth2.jwt.enabled": "false"},
		"errors.deadletterqueue.topic.name": {"reporter.error.topic.name": "errors"},
		"needs batch.json.as.array":         {"request.body.format": "json"},
		"2 expressions":                     {"regex.patterns": "^~$", "regex.replacements": "a"},
		"nor a range":                       {"retry.on.status.codes": "5xx"},
	} {
		found := definition.Review(props)
		if want == "" && len(found) > 0 || want != "" && (len(found) != 1 || !found[0].Refused || !strings.Contains(found[0].Message, want)) {
			t.Errorf("%v: %v, want %q", props, found, want)
		}
	}
}
