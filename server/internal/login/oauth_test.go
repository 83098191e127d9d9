package login

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"encoding/base64"
	"encoding/json"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"
	franzoauth "github.com/twmb/franz-go/pkg/sasl/oauth"

	"github.com/millrace-io/millrace/server/internal/metadata"
)

// issuer signs tokens.
type issuer struct {
	t   *testing.T
	id  string
	key *ecdsa.PrivateKey
}

func newIssuer(t *testing.T, id string) issuer {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	return issuer{t, id, key}
}

func (i issuer) set() []byte {
	b, err := json.Marshal(jose.JSONWebKeySet{Keys: []jose.JSONWebKey{{Key: i.key.Public(), KeyID: i.id, Algorithm: "ES256", Use: "sig"}}})
	if err != nil {
		i.t.Fatal(err)
	}
	return b
}

func (i issuer) token(claims map[string]any) string {
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.ES256, Key: jose.JSONWebKey{Key: i.key, KeyID: i.id}}, nil)
	if err != nil {
		i.t.Fatal(err)
	}
	text, err := jwt.Signed(signer).Claims(claims).Serialize()
	if err != nil {
		i.t.Fatal(err)
	}
	return text
}

func claims(changes ...any) map[string]any {
	all := map[string]any{"sub": "alice", "iss": "https://issuer", "aud": []string{"kafka", "other"}, "exp": time.Now().Add(time.Hour).Unix()}
	for i := 0; i < len(changes); i += 2 {
		if all[changes[i].(string)] = changes[i+1]; changes[i+1] == nil {
			delete(all, changes[i].(string))
		}
	}
	return all
}

// byToken logs in as a client of franz-go does. One that is told why it is refused says so much as that it has heard.
func byToken(t *testing.T, s *SASL, token string) (string, error) {
	t.Helper()
	_, said, err := franzoauth.Auth{Token: token}.AsMechanism().Authenticate(t.Context(), "")
	if err != nil {
		t.Fatal(err)
	}
	e := s.Begin(oauthBearer)
	answer, user, err := e.Next(said)
	if err == nil && user == "" {
		if string(answer) != `{"status":"invalid_token"}` {
			t.Errorf("the client is told %q", answer)
		}
		_, user, err = e.Next([]byte{1})
	}
	return user, err
}

func noCredential(string, int8) *metadata.ScramCredential { return nil }

func TestTokensAreChecked(t *testing.T) {
	good, other := newIssuer(t, "1"), newIssuer(t, "1")
	set := map[string]string{enabledKey: "OAUTHBEARER", "sasl.oauthbearer.jwks.endpoint.url": "file://" + filepath.ToSlash(file(t, good.set())), "sasl.oauthbearer.expected.issuer": "https://issuer",
		"sasl.oauthbearer.expected.audience": "kafka", HandlerKey: oauthHandlers[0]}
	s, err := NewSASL(settings(set), noCredential)
	if err != nil {
		t.Fatal(err)
	}
	if user, err := byToken(t, s, good.token(claims())); user != "alice" || err != nil {
		t.Errorf("%q, %v", user, err)
	}
	unsigned := func(claims map[string]any) string {
		b, _ := json.Marshal(claims)
		return base64.RawURLEncoding.EncodeToString([]byte(`{"alg":"none"}`)) + "." + base64.RawURLEncoding.EncodeToString(b) + "."
	}
	for what, token := range map[string]string{
		"another key": other.token(claims()), "no signature": unsigned(claims()), "another issuer": good.token(claims("iss", "x")), "another audience": good.token(claims("aud", "x")),
		"expired": good.token(claims("exp", time.Now().Add(-time.Minute).Unix())), "without an end": good.token(claims("exp", nil)), "of nobody": good.token(claims("sub", nil)), "not yet good": good.token(claims("nbf", time.Now().Add(time.Hour).Unix())),
	} {
		if user, err := byToken(t, s, token); err == nil || user != "" {
			t.Errorf("a token %s lets %q in", what, user)
		}
	}
	for missing, says := range map[string]string{"sasl.oauthbearer.expected.issuer": "allow.unverified.issuer", "sasl.oauthbearer.expected.audience": "allow.unverified.audience", "sasl.oauthbearer.jwks.endpoint.url": "jwks.endpoint.url is not set"} {
		without := map[string]string{}
		for k, v := range set {
			if k != missing {
				without[k] = v
			}
		}
		if _, err := NewSASL(settings(without), noCredential); err == nil || !strings.Contains(err.Error(), says) {
			t.Errorf("without %s: %v", missing, err)
		}
	}
	set[HandlerKey] = "org.example.Own"
	if _, err := NewSASL(settings(set), noCredential); err == nil || !strings.Contains(err.Error(), "Java code") {
		t.Errorf("a class of one's own: %v", err)
	}

	delete(set, HandlerKey)
	delete(set, "sasl.oauthbearer.jwks.endpoint.url")
	set[jaasKey] = `org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required unsecuredValidatorRequiredScope="write";`
	open, err := NewSASL(settings(set), noCredential)
	if err != nil || !open.Unsigned() {
		t.Fatalf("the login module asks for tokens without a signature: %v", err)
	}
	if user, err := byToken(t, open, unsigned(claims("scope", "read write"))); user != "alice" || err != nil {
		t.Errorf("%q, %v", user, err)
	}
	if _, err := byToken(t, open, unsigned(claims())); err == nil {
		t.Error("a token without the scope is taken")
	}

	set[jaasKey] = "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required;"
	set[enabledKey] = "OAUTHBEARER,SCRAM-SHA-256"
	closed, err := NewSASL(settings(set), noCredential)
	if err != nil || closed.Unsigned() || closed.BearerDisabled() != errUnverifiable || closed.Begin(scramSHA256) == nil {
		t.Fatalf("a listener without keys does not disable exactly OAUTHBEARER: %v", err)
	}
	if user, err := byToken(t, closed, unsigned(claims())); user != "" || err == nil {
		t.Errorf("an unsigned token that nobody has asked for logs in %q: %v", user, err)
	}
}

// A mechanism that is enabled while the node runs lets clients in from the next login on, and so do settings of it that change.
func TestAMechanismIsEnabledLater(t *testing.T) {
	key := newIssuer(t, "1")
	set := map[string]string{enabledKey: "PLAIN", jaasKey: users}
	s, err := NewSASL(settings(set), noCredential)
	if err != nil {
		t.Fatal(err)
	}
	if s.Begin(oauthBearer) != nil || s.Unsigned() {
		t.Error("a login begins by a mechanism that is not enabled")
	}
	set[enabledKey] = "PLAIN,OAUTHBEARER,GSSAPI"
	set["sasl.oauthbearer.jwks.endpoint.url"] = "file://" + filepath.ToSlash(file(t, key.set()))
	if user, err := byToken(t, s, key.token(claims())); user != "" || err == nil || !strings.Contains(err.Error(), "expected.issuer") {
		t.Errorf("without an issuer the user %q is in (%v)", user, err)
	}
	set["sasl.oauthbearer.expected.issuer"], set["sasl.oauthbearer.expected.audience"] = "https://issuer", "kafka"
	if user, err := byToken(t, s, key.token(claims())); user != "alice" {
		t.Errorf("the user %q is in (%v)", user, err)
	}
	was := s.oauth.last
	if user, err := byToken(t, s, key.token(claims())); user != "alice" || s.oauth.last != was {
		t.Errorf("the user %q is in (%v); the settings are read anew: %t", user, err, s.oauth.last != was)
	}
	set["sasl.oauthbearer.expected.audience"] = "x"
	if user, err := byToken(t, s, key.token(claims())); user != "" {
		t.Errorf("with a token for others the user %q is in (%v)", user, err)
	}
	if _, _, err := s.Begin(gssapi).Next(nil); err == nil || !strings.Contains(err.Error(), "the login module of GSSAPI") {
		t.Errorf("a login by GSSAPI without a key table: %v", err)
	}
}

func TestShortNames(t *testing.T) {
	for _, test := range []struct{ rules, principal, want string }{
		{"DEFAULT", "alice@HERE", "alice"}, {"DEFAULT", "kafka/node@HERE", "kafka"}, {"DEFAULT", "alice@THERE", ""},
		{"RULE:[1:$1](App\\..*)s/App\\.(.*)/$1/g,RULE:[2:$1](App\\..*)s/App\\.(.*)/$1/g,DEFAULT", "App.service/example.com@THERE", "service"},
		{"RULE:[1:$1@$0](.*@THERE)s/@.*///L", "Alice@THERE", "alice"}, {"RULE:[2:$1_$2]/U", "a/b@THERE", "A_B"}, {"RULE:[1:$1@$0]", "alice@HERE", ""},
	} {
		names, err := parseShortNames("HERE", test.rules)
		if err != nil {
			t.Fatal(err)
		}
		principal, realm, _ := strings.Cut(test.principal, "@")
		if got, err := names.of(strings.Split(principal, "/"), realm); got != test.want || (err == nil) != (test.want != "") {
			t.Errorf("%s makes %q of %s (%v), want %q", test.rules, got, test.principal, err, test.want)
		}
	}
	if _, err := parseShortNames("HERE", "RULE:alice"); err == nil {
		t.Error("a rule that is none is taken")
	}
}

func FuzzGSSAPI(f *testing.F) {
	f.Add([]byte{0x60, 0x0d, 6, 9, 0x2a, 0x86, 0x48, 0x86, 0xf7, 0x12, 1, 2, 2, 1, 0})
	f.Fuzz(func(t *testing.T, said []byte) {
		e := &gssExchange{by: &acceptor{}}
		if _, user, err := e.Next(said); err == nil || user != "" {
			t.Errorf("%x lets %q in", said, user)
		}
	})
}
