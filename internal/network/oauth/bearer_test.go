package oauth

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

func TestAnOpaqueTokenLastsAsLongAsItsProviderSays(t *testing.T) {
	for member, want := range map[string]time.Duration{`,"expires_in":100`: 80 * time.Second, `,"expires_in":"100"`: 80 * time.Second, "": 48 * time.Minute} {
		var issued atomic.Int32
		provider := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			fmt.Fprintf(w, `{"access_token":"%s-%d"%s}`, r.PostFormValue("scope"), issued.Add(1), member)
		}))
		defer provider.Close()
		at, _ := url.Parse(provider.URL)
		s, err := ForHTTP(at, url.Values{"scope": {"catalog"}})
		if err != nil {
			t.Fatal(err)
		}
		var got []string
		for _, refused := range []string{"another", "catalog-1", ""} {
			token, err := s.Token(t.Context())
			got = append(got, fmt.Sprint(token, err))
			s.Discard(refused)
		}
		if strings.Join(got, " ") != "catalog-1<nil> catalog-1<nil> catalog-2<nil>" || (time.Until(s.renew)-want).Abs() > 30*time.Second {
			t.Errorf("with %q the tokens are %v, and the last is renewed in %v", member, got, time.Until(s.renew))
		}
	}
}
