package oauth

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"net/url"
	"strings"
	"time"
)

const (
	providerTimeout = 10 * time.Second // of one request
	discoveryFresh  = time.Hour
	discoveryRetry  = 2 * time.Second // so that anonymous requests cannot flood a provider that is down
)

// discovery is what a provider publishes about itself (OpenID Connect Discovery 1.0).
type discovery struct {
	Issuer        string   `json:"issuer"`
	Authorization string   `json:"authorization_endpoint"`
	Token         string   `json:"token_endpoint"`
	Keys          string   `json:"jwks_uri"`
	UserInfo      string   `json:"userinfo_endpoint"`
	EndSession    string   `json:"end_session_endpoint"`
	Logins        []string `json:"token_endpoint_auth_methods_supported"`
}

// discover returns the provider's endpoints. Those that are known stay in use while the provider does not answer.
func (p *Provider) discover(ctx context.Context) (*discovery, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if time.Now().After(p.fresh) {
		d := &discovery{}
		p.err = p.get(context.WithoutCancel(ctx), strings.TrimSuffix(p.Issuer, "/")+"/.well-known/openid-configuration", "", d)
		if p.err == nil {
			p.err = d.check(p.Issuer)
		}
		if p.fresh = time.Now().Add(discoveryRetry); p.err == nil {
			p.known, p.fresh = d, time.Now().Add(discoveryFresh)
		}
	}
	if p.known == nil {
		return nil, p.err
	}
	return p.known, nil
}

func (d *discovery) check(issuer string) error {
	if d.Issuer != issuer {
		return fmt.Errorf("the identity provider calls itself %.200q, but the configured issuer is %q", d.Issuer, issuer)
	}
	for _, e := range []struct {
		name, address string
		optional      bool
	}{
		{"authorization_endpoint", d.Authorization, false}, {"token_endpoint", d.Token, false}, {"jwks_uri", d.Keys, false},
		{"userinfo_endpoint", d.UserInfo, true}, {"end_session_endpoint", d.EndSession, true},
	} {
		if !(e.optional && e.address == "") && !confidential(e.address) {
			return fmt.Errorf("%s of the identity provider is %.200q; it must be an https:// URL", e.name, e.address)
		}
	}
	return nil
}

// confidential reports whether secrets may travel to an address: by TLS, or within the machine.
func confidential(address string) bool {
	u, err := url.Parse(address)
	if err != nil || u.Host == "" {
		return false
	}
	ip, _ := netip.ParseAddr(u.Hostname())
	return u.Scheme == "https" || u.Scheme == "http" && (ip.IsLoopback() || u.Hostname() == "localhost")
}

// get reads JSON, with an access token unless that is "".
func (p *Provider) get(ctx context.Context, address, token string, into any) error {
	ctx, cancel := context.WithTimeout(ctx, providerTimeout)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, address, nil)
	if err != nil {
		return err
	}
	request.Header.Set("Accept", "application/json")
	if token != "" {
		request.Header.Set("Authorization", "Bearer "+token)
	}
	response, err := p.HTTP.Do(request)
	if err != nil {
		return fmt.Errorf("the identity provider does not answer: %w", err)
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		err := fmt.Errorf("%s answers %s", request.URL.Redacted(), response.Status)
		if response.StatusCode == http.StatusUnauthorized || response.StatusCode == http.StatusForbidden {
			return denied{err}
		}
		return err
	}
	if err := json.NewDecoder(io.LimitReader(response.Body, maxResponseBytes)).Decode(into); err != nil {
		return fmt.Errorf("the answer of %s cannot be read: %w", request.URL.Redacted(), err)
	}
	return nil
}

// denied is the error of an endpoint that does not take the token.
type denied struct{ error }
