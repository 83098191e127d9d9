package oauth

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// setOf returns a set at a server that publishes one key, with the next id of a channel.
func setOf(t *testing.T, ids chan string) *KeySet {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprintf(w, `{"keys":[{"kty":"oct","k":"AA","kid":%q}]}`, <-ids)
	}))
	t.Cleanup(func() { close(ids); server.Close() })
	from, _ := url.Parse(server.URL)
	return NewKeySet(from, time.Hour, server.Client())
}

func TestNewKeysAreFound(t *testing.T) {
	ids := make(chan string, 2)
	ids <- "old"
	ids <- "new"
	s := setOf(t, ids)
	if _, err := s.Find(t.Context(), "old"); err != nil {
		t.Fatal(err)
	}
	if _, err := s.Find(t.Context(), "new"); err == nil {
		t.Error("the set was read again at once: a client could have it read at each login")
	}
	s.read = time.Now().Add(-readAgain)
	if _, err := s.Find(t.Context(), "new"); err != nil {
		t.Error(err)
	}
}

// The identity provider hangs when the keys are due to be read again. Logins by a known key wait only a moment for it.
func TestKeysAreReadBesideLogins(t *testing.T) {
	ids := make(chan string, 1)
	ids <- "1"
	s := setOf(t, ids)
	if _, err := s.Find(t.Context(), "1"); err != nil {
		t.Fatal(err)
	}
	s.read = time.Now().Add(-24 * time.Hour)
	_, err := s.Find(t.Context(), "1")
	s.mu.Lock()
	defer s.mu.Unlock()
	if err != nil || s.reading == nil {
		t.Errorf("the login has waited for the provider, or has failed: %v", err)
	}
}

func TestTheFirstLoginAfterAQuietTimeMissesAWithdrawnKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		id := "old"
		provider := roundTrip(func() string { return fmt.Sprintf(`{"keys":[{"kty":"oct","k":"AA","kid":%q}]}`, id) })
		s := NewKeySet(&url.URL{Scheme: "https", Host: "provider.invalid"}, time.Hour, &http.Client{Transport: provider})
		if _, err := s.Find(t.Context(), "old"); err != nil {
			t.Fatal(err)
		}
		id = "new"
		time.Sleep(time.Hour)
		if _, err := s.Find(t.Context(), "old"); err == nil {
			t.Error("the withdrawn key is still accepted")
		}
	})
}

// roundTrip is a provider that takes 100 ms for a response with this body.
type roundTrip func() string

func (body roundTrip) RoundTrip(*http.Request) (*http.Response, error) {
	time.Sleep(100 * time.Millisecond)
	return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(strings.NewReader(body()))}, nil
}
