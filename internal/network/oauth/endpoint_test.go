package oauth

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
)

func TestARefusalDoesNotRepeatTheSecretsOfItsRequest(t *testing.T) {
	const secret = "green+tea/9="
	provider := func(repeated string) *endpoint {
		s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(http.StatusUnauthorized)
			json.NewEncoder(w).Encode(map[string]string{"error": "invalid_client", "error_description": "refused " + repeated})
		}))
		t.Cleanup(s.Close)
		return &endpoint{url: s.URL, client: s.Client()}
	}
	encoded := func(login string) string { return base64.StdEncoding.EncodeToString([]byte(login)) }
	escaped, long := url.QueryEscape(secret), strings.Repeat("long", 200)
	for _, c := range []struct{ body, authorization, repeated string }{
		{"", "Basic " + encoded("c:"+escaped), encoded("c:" + escaped)},
		{"", "Basic " + encoded("c:"+escaped), escaped},
		{"", "Basic " + encoded("c:"+escaped), secret},
		{"", "Basic " + encoded("c:"+secret), secret},
		{"client_secret=" + escaped, "", escaped},
		{"client_secret=" + escaped, "", secret},
		{"refresh_token=" + long, "", long},
		{"client_assertion=" + long, "", long},
		{"assertion=" + long, "", long},
	} {
		_, err := provider(c.repeated).post(t.Context(), c.body, c.authorization)
		if !strings.Contains(fmt.Sprint(err), "invalid_client refused [hidden]") {
			t.Errorf("%.80v: %v", c, err)
		}
	}
}
