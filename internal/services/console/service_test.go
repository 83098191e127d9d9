package console

import (
	"net/http"
	"net/http/httptest"
	"testing"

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
