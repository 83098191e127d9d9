package catalog

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"time"

	sdk "github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/millrace-io/millrace/internal/connectors/iceberg/storage"
	"github.com/millrace-io/millrace/internal/network/oauth"
)

// authentication says how requests to a REST catalog are authenticated: by a bearer token, by AWS's signature, by both, or not at all.
type authentication struct {
	token  string        // a fixed one
	tokens *oauth.Source // nil without the property credential

	keys            *credentials.Credentials // nil without SigV4
	service, region string
}

func newAuthentication(p map[string]string) (*authentication, error) {
	kind := strings.ToLower(p["rest.auth.type"])
	signs := kind == "sigv4" || strings.EqualFold(p["rest.sigv4-enabled"], "true")
	if kind != "" && kind != "none" && kind != "oauth2" && kind != "sigv4" {
		return nil, fmt.Errorf("rest.auth.type is %s; use none, oauth2 or sigv4", kind)
	}
	err := errors.Join(
		needs(p, kind != "none", "rest.auth.type is oauth2", "token", "credential"),
		needs(p, p["credential"] != "", "credential is set", "oauth2-server-uri", "audience", "resource"),
		needs(p, p["credential"] != "" || p["token"] != "", "credential is set", "scope"),
		needs(p, signs, "rest.auth.type is sigv4",
			"rest.signing-name", "rest.signing-region", "rest.access-key-id", "rest.secret-access-key", "rest.session-token"))
	a := &authentication{token: p["token"]}
	if err == nil && p["credential"] != "" {
		a.tokens, err = tokenSource(p)
	}
	if err == nil && signs {
		err = a.useSigV4(p)
	}
	return a, err
}

// needs returns an error if one of the keys is set although a condition is not met.
func needs(p map[string]string, met bool, condition string, keys ...string) error {
	for _, key := range keys {
		if p[key] != "" && !met {
			return fmt.Errorf("%s has no effect unless %s", key, condition)
		}
	}
	return nil
}

func tokenSource(p map[string]string) (*oauth.Source, error) {
	at, err := httpURL("oauth2-server-uri", cmp.Or(p["oauth2-server-uri"], storage.Join(p["uri"], "v1/oauth/tokens")))
	if err != nil {
		return nil, err
	}
	form := url.Values{"grant_type": {"client_credentials"}, "scope": {cmp.Or(p["scope"], "catalog")}, "client_secret": {p["credential"]}}
	if id, secret, hasID := strings.Cut(p["credential"], ":"); hasID {
		form.Set("client_id", id)
		form.Set("client_secret", secret)
	}
	for _, key := range []string{"audience", "resource"} {
		if p[key] != "" {
			form.Set(key, p[key])
		}
	}
	return oauth.ForHTTP(at, form)
}

func httpURL(key, text string) (*url.URL, error) {
	at, err := url.Parse(text)
	if err != nil || at.Host == "" || at.Scheme != "http" && at.Scheme != "https" {
		return nil, fmt.Errorf("%s must be a URL that begins with https:// or http://", key)
	}
	return at, nil
}

func (a *authentication) useSigV4(p storage.Properties) error {
	a.service, a.region = cmp.Or(p["rest.signing-name"], "execute-api"), cmp.Or(p["rest.signing-region"], p.Region())
	if a.region == "" {
		return errors.New("rest.signing-region must be set for SigV4")
	}
	login, err := p.Login("rest.")
	if err != nil {
		return err
	}
	if a.keys, err = login.Keys(a.region); err != nil {
		return fmt.Errorf("rest.access-key-id is not set: %w", err)
	}
	return nil
}

// authorize completes a request, and returns the secrets that it now has: the bearer token, and the token of AWS's session.
func (a *authentication) authorize(r *http.Request, body []byte) (token, session string, err error) {
	token = a.token
	if a.tokens != nil {
		if token, err = a.tokens.Token(r.Context()); oauth.IsFinal(err) {
			return "", "", err
		} else if err != nil {
			return "", "", storage.MarkTemporary(err)
		}
	}
	header := "Authorization"
	if a.keys != nil { // the signature takes that header, and Iceberg's library moves the token to this one
		header = "Original-Authorization"
	}
	if token != "" {
		r.Header.Set(header, "Bearer "+token)
	}
	if a.keys == nil {
		return token, "", nil
	}
	key, err := a.keys.GetWithContext(nil)
	if err != nil {
		return "", "", storage.MarkTemporary(err)
	}
	sum := fmt.Sprintf("%x", sha256.Sum256(body))
	r.Header.Set("X-Amz-Content-Sha256", sum)
	signingKey := sdk.Credentials{AccessKeyID: key.AccessKeyID, SecretAccessKey: key.SecretAccessKey, SessionToken: key.SessionToken}
	return token, key.SessionToken, v4.NewSigner().SignHTTP(r.Context(), signingKey, r, sum, a.service, a.region, time.Now())
}
