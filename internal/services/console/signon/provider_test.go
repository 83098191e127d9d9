package signon_test

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"sync"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"
)

const clientSecret = "s3cr:t+%"

// provider is an identity provider that signs on one user without a question. It checks the client, its redirect URL and PKCE.
type provider struct {
	t   *testing.T
	url string

	mu        sync.Mutex
	key       jose.JSONWebKey
	user      map[string]any // claims of the ID token; nil removes one
	info      map[string]any // claims of the userinfo endpoint; nil: it refuses
	discovery map[string]any // replaces members of the document
	sign      func(claims map[string]any) string
	status    int // of the token endpoint; 0: it works
	codes     map[string]url.Values
	refresh   string
}

func newKey(t *testing.T, id string) jose.JSONWebKey {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	return jose.JSONWebKey{Key: key, KeyID: id}
}

func signed(t *testing.T, by jose.SignatureAlgorithm, key any, claims map[string]any) string {
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: by, Key: key}, nil)
	if err != nil {
		t.Error(err)
		return ""
	}
	token, err := jwt.Signed(signer).Claims(claims).Serialize()
	if err != nil {
		t.Error(err)
	}
	return token
}

func startProvider(t *testing.T) *provider {
	p := &provider{t: t, key: newKey(t, "1"), codes: map[string]url.Values{}, info: map[string]any{"sub": "7"},
		user: map[string]any{"email": "ada@example.com", "groups": []string{"shop"}}}
	server := httptest.NewServer(p)
	t.Cleanup(server.Close)
	p.set(func() { p.url = server.URL })
	return p
}

func (p *provider) set(change func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	change()
}

func (p *provider) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	p.mu.Lock()
	defer p.mu.Unlock()
	out, q := json.NewEncoder(w), r.URL.Query()
	switch r.URL.Path {
	case "/.well-known/openid-configuration":
		d := map[string]any{"issuer": p.url, "authorization_endpoint": p.url + "/authorize?tenant=1", "token_endpoint": p.url + "/token",
			"jwks_uri": p.url + "/keys", "userinfo_endpoint": p.url + "/info", "end_session_endpoint": p.url + "/end"}
		maps.Copy(d, p.discovery)
		out.Encode(d)
	case "/keys":
		out.Encode(jose.JSONWebKeySet{Keys: []jose.JSONWebKey{p.key.Public()}})
	case "/authorize":
		code := rand.Text()
		p.codes[code] = q
		http.Redirect(w, r, q.Get("redirect_uri")+"?"+url.Values{"code": {code}, "state": q["state"], "iss": {p.url}}.Encode(), http.StatusFound)
	case "/token":
		p.token(w, r)
	case "/info":
		if p.info == nil {
			w.WriteHeader(http.StatusUnauthorized)
		} else if r.Header.Get("Authorization") == "Bearer access" {
			out.Encode(p.info)
		}
	case "/end":
		if q.Get("id_token_hint") != "" {
			http.Redirect(w, r, q.Get("post_logout_redirect_uri"), http.StatusFound)
		}
	}
}

func (p *provider) token(w http.ResponseWriter, r *http.Request) {
	id, secret, inHeader := r.BasicAuth()
	if secret, _ = url.QueryUnescape(secret); p.discovery["token_endpoint_auth_methods_supported"] != nil {
		id, secret, inHeader = r.FormValue("client_id"), r.FormValue("client_secret"), !inHeader
	}
	asked, challenge := p.codes[r.FormValue("code")], sha256.Sum256([]byte(r.FormValue("code_verifier")))
	delete(p.codes, r.FormValue("code"))
	granted := asked.Get("code_challenge") == base64.RawURLEncoding.EncodeToString(challenge[:]) &&
		asked.Get("code_challenge_method") == "S256" && asked.Get("redirect_uri") == r.FormValue("redirect_uri")
	if r.FormValue("grant_type") == "refresh_token" {
		granted = r.FormValue("refresh_token") == p.refresh
	}
	switch {
	case p.status != 0:
		w.WriteHeader(p.status)
		return
	case !granted || !inHeader || id != "console" || secret != clientSecret:
		http.Error(w, `{"error":"invalid_grant"}`, http.StatusBadRequest)
		return
	}
	claims := map[string]any{"iss": p.url, "aud": "console", "sub": "7", "exp": time.Now().Add(time.Hour).Unix(), "nonce": asked.Get("nonce")}
	maps.Copy(claims, p.user)
	maps.DeleteFunc(claims, func(_ string, value any) bool { return value == nil })
	token := signed(p.t, jose.ES256, p.key, claims)
	if p.sign != nil {
		token = p.sign(claims)
	}
	p.refresh = rand.Text()
	json.NewEncoder(w).Encode(map[string]string{"access_token": "access", "id_token": token, "refresh_token": p.refresh})
}
