package oauth

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"strconv"
	"strings"
	"time"
)

// ForHTTP returns a source of the bearer tokens of an HTTP service, which it gets by posting a form to a token endpoint. Unlike those for
// a broker, they need not be JSON Web Tokens. The source does not repeat a request that fails.
func ForHTTP(at *url.URL, form url.Values) (*Source, error) {
	e, err := newEndpoint(func(string) (string, bool) { return "", false }, at, nil)
	if err != nil {
		return nil, err
	}
	var lifetime time.Duration // a source has one request at a time
	fetch := func(ctx context.Context) (string, error) {
		ctx, cancel := context.WithTimeout(ctx, e.budget+e.readTimeout)
		defer cancel()
		issued, err := e.post(ctx, form.Encode(), "")
		if err == nil && issued.Access == "" {
			err = final{fmt.Errorf("the answer of the identity provider at %s has no access_token", issued.from)}
		}
		lifetime = time.Hour
		if seconds, err := strconv.ParseUint(strings.Trim(string(issued.ExpiresIn), `"`), 10, 31); err == nil {
			lifetime = time.Duration(seconds) * time.Second
		}
		return issued.Access, err
	}
	return &Source{fetch: fetch, expiry: func(string) (time.Time, error) { return time.Now().Add(lifetime), nil }}, nil
}

// Token returns a valid token.
func (s *Source) Token(ctx context.Context) (string, error) { return s.current(ctx) }

// Discard drops a token that a service has refused, so that [Source.Token] requests another.
func (s *Source) Discard(token string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.token == token {
		s.renew, s.until = time.Time{}, time.Time{}
	}
}

// IsFinal reports whether the identity provider would answer the request that failed with err in the same way again.
func IsFinal(err error) bool {
	_, is := errors.AsType[final](err)
	return is
}
