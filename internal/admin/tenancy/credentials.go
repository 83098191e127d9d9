package tenancy

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"time"
	"unicode"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/oauth"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/millrace-io/millrace/internal/network/httpserver"
)

const (
	scram512    = "SCRAM-SHA-512"
	scram256    = "SCRAM-SHA-256"
	saslPlain   = "PLAIN"
	oauthBearer = "OAUTHBEARER"
)

var allMechanisms = []string{scram512, scram256, saslPlain, oauthBearer}

// maxAuthorizationBytes bounds what a session keeps.
const maxAuthorizationBytes = 16 << 10

// credentials are what a caller claims. Only a broker can tell whether they are right.
type credentials struct {
	header  string // the Authorization header
	user    string
	secret  string    // a password or a token
	expires time.Time // of a token; zero for a password
}

func wrong(format string, args ...any) error {
	return fmt.Errorf("%w: %s", httpserver.ErrWrongCredentials, fmt.Sprintf(format, args...))
}

// parseCredentials reads an Authorization header.
func parseCredentials(header, subjectClaim string) (c credentials, err error) {
	if len(header) > maxAuthorizationBytes {
		return c, wrong("the Authorization header is longer than %d bytes", maxAuthorizationBytes)
	}
	switch scheme, rest, _ := strings.Cut(header, " "); strings.ToLower(scheme) {
	case "basic":
		c.user, c.secret, _ = (&http.Request{Header: http.Header{"Authorization": {header}}}).BasicAuth()
	case "bearer":
		if c, err = parseToken(strings.TrimSpace(rest), subjectClaim); err != nil {
			return c, err
		}
	default:
		return c, httpserver.ErrNoCredentials
	}
	// SASL separates its fields with control characters, so a broker could read another name than we do.
	if c.user == "" || c.secret == "" || strings.ContainsFunc(c.user, unicode.IsControl) || strings.ContainsAny(c.secret, "\x00\x01") {
		return c, wrong("the user name or the secret is empty, or has control characters")
	}
	c.header = header
	return c, nil
}

// parseToken reads the claims of a JWT, and leaves its signature, issuer and audience to the brokers. A listener for development
// accepts only unsigned tokens, which anyone can write, so these never reach a broker.
func parseToken(token, subjectClaim string) (credentials, error) {
	decode := func(part string) (fields map[string]json.RawMessage) {
		text, err := base64.RawURLEncoding.DecodeString(strings.TrimRight(part, "="))
		if err != nil || json.Unmarshal(text, &fields) != nil {
			return nil
		}
		return fields
	}
	c, parts := credentials{secret: token}, strings.Split(token, ".")
	var algorithm string
	if len(parts) != 3 || parts[2] == "" || json.Unmarshal(decode(parts[0])["alg"], &algorithm) != nil || strings.EqualFold(algorithm, "none") {
		return c, wrong("the token is not a signed JWT")
	}
	claims := decode(parts[1])
	var expiry float64
	if json.Unmarshal(claims[subjectClaim], &c.user) != nil || json.Unmarshal(claims["exp"], &expiry) != nil || expiry <= 0 || expiry > 1e12 {
		return c, wrong("the token lacks the claim %s or exp", subjectClaim)
	}
	c.expires = time.Unix(int64(expiry), 0)
	return c, nil
}

func (c *credentials) isToken() bool { return !c.expires.IsZero() }

func (c *credentials) mechanism(name string) sasl.Mechanism {
	switch name {
	case scram512:
		return scram.Auth{User: c.user, Pass: c.secret}.AsSha512Mechanism()
	case scram256:
		return scram.Auth{User: c.user, Pass: c.secret}.AsSha256Mechanism()
	case saslPlain:
		return plain.Auth{User: c.user, Pass: c.secret}.AsMechanism()
	}
	// A broker refuses an authorization id that is not the token's principal, so a wrong subject claim admits nobody.
	return bearer{oauth.Auth{Zid: c.user, Token: c.secret}.AsMechanism()}
}

// bearer is OAUTHBEARER with a typed error for a refused token, which a broker answers with a challenge and no error code.
type bearer struct{ sasl.Mechanism }

func (b bearer) Authenticate(ctx context.Context, address string) (sasl.Session, []byte, error) {
	_, first, err := b.Mechanism.Authenticate(ctx, address)
	return b, first, err
}

func (bearer) Challenge(challenge []byte) (bool, []byte, error) {
	if len(challenge) > 0 {
		return false, nil, kerr.SaslAuthenticationFailed
	}
	return true, nil, nil
}
