package console

import (
	"context"
	"net/http"
	"net/http/httptest"
	"net/http/httptrace"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace-io/millrace/internal/dev/testrun"
)

func TestAServiceWithSeveralAddresses(t *testing.T) {
	healthy := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	defer healthy.Close()
	crashing := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }))
	defer crashing.Close()
	down := "http://ada:pass,word@" + testrun.Address(t)
	for _, c := range []struct {
		first, method string
		failsOver     bool
	}{{down, "GET", true}, {down, "POST", true}, {crashing.URL, "GET", true}, {crashing.URL, "POST", false}} {
		s, err := openService("the Connect worker", errWorker, Service{URL: c.first + ", " + healthy.URL})
		if err != nil {
			t.Fatal(err)
		}
		if err := s.call(t.Context(), c.method, "/", nil, nil); (err == nil) != c.failsOver || (s.administering.Load() != nil) != c.failsOver {
			t.Errorf("%+v: %v", c, err)
		}
		s.close()
	}
}

// slowService responds after a delay, and counts its requests.
type slowService struct {
	delay    time.Duration
	requests int
}

func (s *slowService) RoundTrip(r *http.Request) (*http.Response, error) {
	s.requests++
	httptrace.ContextClientTrace(r.Context()).GotConn(httptrace.GotConnInfo{})
	select {
	case <-time.After(s.delay):
		return &http.Response{StatusCode: http.StatusOK, Body: http.NoBody}, nil
	case <-r.Context().Done():
		return nil, r.Context().Err()
	}
}

func TestASlowServiceWithManyAddressesGetsOneRequest(t *testing.T) {
	for method, delay := range map[string]time.Duration{"GET": callTimeout / 3, "POST": 2 * callTimeout} {
		synctest.Test(t, func(t *testing.T) {
			slow := &slowService{delay: delay}
			s, err := openService("the worker", errTimeout, Service{URL: strings.Repeat("http://a.invalid,", 4) + "http://a.invalid",
				Client: &http.Client{Transport: slow}})
			if err != nil {
				t.Fatal(err)
			}
			ctx, cancel := context.WithTimeout(t.Context(), callTimeout)
			defer cancel()
			if err := s.call(ctx, method, "/", nil, nil); (err == nil) != (delay < callTimeout) || slow.requests != 1 {
				t.Errorf("%s was sent %d times: %v", method, slow.requests, err)
			}
		})
	}
}
