package oauth

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"errors"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"
)

func settings(keysAndValues ...string) Get {
	all := make(map[string]string)
	for i := 0; i < len(keysAndValues); i += 2 {
		all[keysAndValues[i]] = keysAndValues[i+1]
	}
	return func(key string) (string, bool) { value, set := all[key]; return value, set }
}

// token is one without a signature, as the provider of the tests gives them.
func token(t *testing.T, lifetime time.Duration) string {
	fetch, err := unsecured(map[string]string{"unsecuredLoginStringClaim_sub": "alice", "unsecuredLoginLifetimeSeconds": "600"})
	if err != nil {
		t.Fatal(err)
	}
	text, err := fetch(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	parts := strings.Split(text, ".")
	body, err := json.Marshal(map[string]any{"sub": "alice", "exp": time.Now().Add(lifetime).Unix()})
	if err != nil {
		t.Fatal(err)
	}
	parts[1] = base64.RawURLEncoding.EncodeToString(body)
	return strings.Join(parts, ".")
}

// provider answers with a token, and keeps what it was asked.
type provider struct {
	*httptest.Server
	asked  []url.Values
	by     []string // the headers Authorization
	fails  int      // how many requests it answers with 503 first
	answer string
}

func newProvider(t *testing.T, lifetime time.Duration) *provider {
	p := &provider{answer: `{"access_token": "` + token(t, lifetime) + `"}`}
	p.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		r.ParseForm()
		p.asked, p.by = append(p.asked, r.PostForm), append(p.by, r.Header.Get("Authorization"))
		switch {
		case len(p.asked) <= p.fails:
			w.WriteHeader(http.StatusServiceUnavailable)
		case !strings.HasPrefix(p.answer, "{\"access"):
			w.WriteHeader(http.StatusUnauthorized)
		}
		w.Write([]byte(p.answer))
	}))
	t.Cleanup(p.Close)
	return p
}

func message(t *testing.T, get Get, options map[string]string) string {
	t.Helper()
	s, err := New(get, options)
	if err != nil {
		t.Fatal(err)
	}
	m, err := s.Message(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return string(m)
}

func TestClientCredentials(t *testing.T) {
	p := newProvider(t, time.Hour)
	p.fails = 1
	for _, c := range []struct {
		get     Get
		options map[string]string
		by      string
	}{
		{settings(EndpointKey, p.URL, HandlerKey, handler, "sasl.login.retry.backoff.ms", "1"), map[string]string{"clientId": "al:ice", "clientSecret": "s+t", "scope": "a b", "extension_traceId": "7"}, "al:ice:s+t"},
		{settings(EndpointKey, p.URL, "sasl.oauthbearer.client.credentials.client.id", "al:ice", "sasl.oauthbearer.client.credentials.client.secret", "s+t", "sasl.oauthbearer.scope", "a b", "sasl.oauthbearer.header.urlencode", "true"),
			map[string]string{"clientId": "other", "extension_traceId": "7"}, "al%3Aice:s%2Bt"},
	} {
		s, err := New(c.get, c.options)
		if err != nil {
			t.Fatal(err)
		}
		for range 2 { // the second login takes the same token
			m, err := s.Message(t.Context())
			if err != nil || !strings.HasPrefix(string(m), "n,,\x01auth=Bearer ey") || !strings.HasSuffix(string(m), ".\x01traceId=7\x01\x01") {
				t.Errorf("%q, %v", m, err)
			}
		}
		last := len(p.asked) - 1
		if want := (url.Values{"grant_type": {"client_credentials"}, "scope": {"a b"}}); p.asked[last].Encode() != want.Encode() || p.by[last] != "Basic "+base64.StdEncoding.EncodeToString([]byte(c.by)) {
			t.Errorf("asked %v by %s", p.asked[last], p.by[last])
		}
	}
	if len(p.asked) != 3 {
		t.Errorf("asked %d times, want twice and once more after a 503", len(p.asked))
	}

	p.answer = `{"error": "invalid_client", "error_description": "who?"}`
	s, err := New(settings(EndpointKey, p.URL), map[string]string{"clientId": "alice", "clientSecret": "wrong"})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := s.Message(t.Context()); err == nil || !strings.Contains(err.Error(), "401 Unauthorized invalid_client who?") || len(p.asked) != 4 {
		t.Errorf("after %d requests: %v", len(p.asked), err)
	}
}

// The provider takes longer than a login may: a later login has the token.
func TestASlowProvider(t *testing.T) {
	good := token(t, time.Hour)
	synctest.Test(t, func(t *testing.T) {
		asked := 0
		s := &Source{expiry: expiry, fetch: func(ctx context.Context) (string, error) {
			asked++
			select {
			case <-time.After(5 * time.Second):
				return good, nil
			case <-ctx.Done():
				return "", ctx.Err()
			}
		}}
		for login := 1; ; login++ {
			ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
			_, err := s.Message(ctx)
			cancel()
			if err == nil && asked == 1 {
				return
			}
			if login == 5 {
				t.Fatalf("asked %d times: %v", asked, err)
			}
		}
	})
}

// The provider is away when another token is due: the one before serves for nearly all of its time.
func TestAProviderThatIsAway(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		good, asked := token(t, time.Hour), 0
		s := &Source{expiry: expiry, fetch: func(context.Context) (string, error) {
			if asked++; asked > 1 {
				time.Sleep(10 * time.Second)
				return "", errors.New("away")
			}
			return good, nil
		}}
		for minute := range 60 {
			begun := time.Now()
			_, err := s.Message(t.Context())
			if took := time.Since(begun); (err == nil) != (minute < 57) || err == nil && took > 0 {
				t.Errorf("after %d minutes a login waits %v: %v", minute, took, err)
			}
			time.Sleep(time.Minute - time.Since(begun))
		}
	})
}

// A token that has little time left is not used again.
func TestTokensAreRenewed(t *testing.T) {
	p := newProvider(t, -time.Hour)
	s, err := New(settings(EndpointKey, p.URL), map[string]string{"clientId": "alice", "clientSecret": "x"})
	if err != nil {
		t.Fatal(err)
	}
	for range 2 {
		if _, err := s.Message(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	if len(p.asked) != 2 {
		t.Errorf("the provider was asked %d times", len(p.asked))
	}
}

func TestAssertions(t *testing.T) {
	dir := t.TempDir()
	write := func(name, text string) string {
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	private, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	der, err := x509.MarshalPKCS8PrivateKey(private)
	if err != nil {
		t.Fatal(err)
	}
	key := write("key.pem", string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der})))
	template := write("template.json", `{"header": {"kid": "7"}, "payload": {"tenant": "x", "sub": "from the file"}}`)
	p := newProvider(t, time.Hour)
	signed := []string{EndpointKey, p.URL, "sasl.oauthbearer.assertion.algorithm", "ES256", "sasl.oauthbearer.assertion.private.key.file", key, "sasl.oauthbearer.assertion.template.file", template,
		"sasl.oauthbearer.assertion.claim.iss", "me", "sasl.oauthbearer.assertion.claim.sub", "alice", "sasl.oauthbearer.assertion.claim.aud", "them", "sasl.oauthbearer.assertion.claim.jti.include", "true", "sasl.oauthbearer.scope", "s"}

	message(t, settings(signed...), nil)
	message(t, settings(append(signed, retrieverKey, javaPackage+"JwtBearerJwtRetriever")...), nil)
	for i, field := range []string{"client_assertion", "assertion"} {
		of, err := jwt.ParseSigned(p.asked[i].Get(field), []jose.SignatureAlgorithm{jose.ES256})
		if err != nil {
			t.Fatalf("%v: %v", p.asked[i], err)
		}
		claims := make(map[string]any)
		if err := of.Claims(private.Public(), &claims); err != nil {
			t.Fatal(err)
		}
		now, exp, nbf := claims["iat"].(float64), claims["exp"].(float64), claims["nbf"].(float64)
		if claims["iss"] != "me" || claims["aud"] != "them" || claims["sub"] != "from the file" || claims["tenant"] != "x" || claims["jti"] == nil || exp-now != 300 || now-nbf != 60 || of.Headers[0].KeyID != "7" {
			t.Errorf("%v %v", of.Headers, claims)
		}
		p.asked[i].Del(field)
	}
	for i, want := range []url.Values{
		{"grant_type": {"client_credentials"}, "client_assertion_type": {"urn:ietf:params:oauth:client-assertion-type:jwt-bearer"}, "scope": {"s"}},
		{"grant_type": {"urn:ietf:params:oauth:grant-type:jwt-bearer"}, "scope": {"s"}},
	} {
		if p.asked[i].Encode() != want.Encode() || p.by[i] != "" {
			t.Errorf("asked %v by %s", p.asked[i], p.by[i])
		}
	}

	ready := token(t, time.Hour)
	message(t, settings(EndpointKey, p.URL, assertionFileKey, write("ready", ready+"\n"), "sasl.oauthbearer.client.credentials.client.id", "alice"), nil)
	if last := p.asked[2]; last.Get("client_assertion") != ready || last.Get("client_id") != "alice" {
		t.Errorf("asked %v", last)
	}
}

func TestTokensOfFiles(t *testing.T) {
	file := filepath.Join(t.TempDir(), "token")
	s, err := New(settings(EndpointKey, "file://"+filepath.ToSlash(file)), nil)
	if err != nil {
		t.Fatal(err)
	}
	for _, text := range []string{"secret of another kind", "a.b.c"} {
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if _, err := s.Message(t.Context()); err == nil || !strings.Contains(err.Error(), "no JSON Web Token") || strings.Contains(err.Error(), text) {
			t.Errorf("a file that holds %q: %v", text, err)
		}
	}
	want := token(t, time.Hour)
	if err := os.WriteFile(file, []byte(want+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if m, err := s.Message(t.Context()); err != nil || string(m) != "n,,\x01auth=Bearer "+want+"\x01\x01" {
		t.Errorf("%q, %v", m, err)
	}
}

func TestTokensWithoutASignature(t *testing.T) {
	m := message(t, settings(), map[string]string{"unsecuredLoginStringClaim_sub": "alice", "unsecuredLoginListClaim_scope": "|a|b", "unsecuredLoginNumberClaim_n": "1.5", "unsecuredLoginLifetimeSeconds": "60", "unsecuredLoginExtension_x": "y"})
	text, _, _ := strings.Cut(strings.TrimPrefix(m, "n,,\x01auth=Bearer "), "\x01")
	b, err := base64.RawURLEncoding.DecodeString(strings.Split(text, ".")[1])
	if err != nil {
		t.Fatal(err)
	}
	var claims map[string]any
	if err := json.Unmarshal(b, &claims); err != nil {
		t.Fatal(err)
	}
	if claims["exp"].(float64)-claims["iat"].(float64) != 60 {
		t.Errorf("%s", b)
	}
	maps.DeleteFunc(claims, func(name string, _ any) bool { return name == "exp" || name == "iat" })
	if rest, _ := json.Marshal(claims); string(rest) != `{"n":1.5,"scope":["a","b"],"sub":"alice"}` || !strings.HasSuffix(m, ".\x01x=y\x01\x01") {
		t.Errorf("%s in %q", rest, m)
	}
}

func TestWhatGivesNoTokens(t *testing.T) {
	secret := map[string]string{"clientId": "a", "clientSecret": "b"}
	for _, c := range []struct {
		want    string
		get     Get
		options map[string]string
	}{
		{"the login module names no user", settings(), nil},
		{"the client sets the claim exp itself", settings(), map[string]string{"unsecuredLoginStringClaim_sub": "a", "unsecuredLoginNumberClaim_exp": "1"}},
		{"which is Java code", settings(HandlerKey, "org.example.Own", EndpointKey, "https://x"), secret},
		{"token.endpoint.url is not set", settings(HandlerKey, handler), secret},
		{"want https://", settings(EndpointKey, "ftp://x"), secret},
		{"client.secret are not both set", settings(EndpointKey, "https://x"), map[string]string{"clientId": "a"}},
		{"which is Java code", settings(EndpointKey, "https://x", retrieverKey, "org.example.Own"), secret},
		{"do not go together", settings(EndpointKey, "https://x", retrieverKey, javaPackage+"FileJwtRetriever"), secret},
		{"assertion.private.key.file is set", settings(EndpointKey, "https://x", retrieverKey, javaPackage+"JwtBearerJwtRetriever"), nil},
		{"is a number of milliseconds", settings(EndpointKey, "https://x", "sasl.login.read.timeout.ms", "soon"), secret},
		{"the login module has the option extension_auth", settings(EndpointKey, "https://x"), map[string]string{"clientId": "a", "clientSecret": "b", "extension_auth": "x"}},
		{"the login module: ssl.truststore.location", settings(EndpointKey, "https://x"), map[string]string{"clientId": "a", "clientSecret": "b", "ssl.truststore.location": "/no/such"}},
	} {
		if _, err := New(c.get, c.options); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%v, want %s", err, c.want)
		}
	}
}
