package tenancy

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"net/url"
	"sync"
	"time"

	"github.com/millrace-io/millrace/internal/rules/acl"
)

const (
	// These name the caller of a request that one instance forwards to another.
	principalHeader = "Millrace-Forwarded-Principal"
	hostHeader      = "Millrace-Forwarded-Host"
	// methodHeader is set in each 401 response of a Gate.
	methodHeader = "Millrace-Authentication"
	// storeHeader tells an authenticated caller the topic that controls the service (Config.Store).
	storeHeader = "Millrace-Store"
)

// Administering returns the permission that allows everything in a service, from its response to an authenticated caller.
func Administering(response http.Header) Permission {
	if store := response.Get(storeHeader); store != "" {
		return OnTopic(acl.Write, store)
	}
	return OnCluster(acl.Alter)
}

// Forward names the caller in a request to another instance of the service, which authorizes it again. A password or a token goes
// along. A certificate cannot, so this instance vouches for its principal with its own certificate.
func Forward(to *http.Request) error {
	to.Header.Del(principalHeader)
	to.Header.Del(hostHeader)
	c := CallerOf(to.Context())
	if c == nil || c.Anonymous() {
		return nil
	}
	if !confidential(to.URL) {
		return errNotConfidential(to.URL)
	}
	if c.session != nil {
		to.Header.Set("Authorization", c.session.header)
	}
	to.Header.Set(principalHeader, url.QueryEscape(c.principal))
	to.Header.Set(hostHeader, c.host)
	return nil
}

func errNotConfidential(u *url.URL) error {
	return fmt.Errorf("%s is not reached by https, so it does not get the caller's credentials", u.Host)
}

// acceptForwarded trusts the headers of Forward if the principal of the peer's certificate may write to the topic Config.Store: such a peer
// controls the service anyway.
func (c *Caller) acceptForwarded(r *http.Request) error {
	named := r.Header.Get(principalHeader)
	if named == "" {
		return nil
	}
	peer := &Caller{gate: c.gate, host: c.host}
	peer.principal, _ = c.gate.certified(r) // otherwise it is anonymous
	permissions, err := peer.Permissions(r.Context())
	if err != nil && !peer.Anonymous() {
		return err
	}
	trusted := !c.gate.cfg.Standalone && c.gate.cfg.Store != "" && permissions.Has(OnTopic(acl.Write, c.gate.cfg.Store))
	if trusted {
		c.host = r.Header.Get(hostHeader)
	}
	if c.session != nil {
		return nil
	}
	principal, err := url.QueryUnescape(named)
	if !trusted || err != nil || !acl.IsPrincipal(principal) {
		return wrong("%s names another caller, which needs Write on the topic of the service", peer)
	}
	c.principal, c.via = principal, peer.principal
	return nil
}

// HTTPClient returns a client of another service that sends the credentials of caller, and never those of base, which may be nil.
// It refuses a service without a Gate: that one would let the caller do everything.
func HTTPClient(base *http.Client, caller func(context.Context) *Caller) *http.Client {
	client := *cmp.Or(base, http.DefaultClient)
	client.Transport = &delegating{next: cmp.Or(client.Transport, http.DefaultTransport), caller: caller, confirmed: map[string]time.Time{}}
	client.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	return &client
}

type delegating struct {
	next   http.RoundTripper
	caller func(context.Context) *Caller

	mu        sync.Mutex
	confirmed map[string]time.Time // when each host last showed that it has a Gate
}

// RoundTrip implements http.RoundTripper.
func (d *delegating) RoundTrip(r *http.Request) (*http.Response, error) {
	c := d.caller(r.Context())
	if err := d.admit(c, r); err != nil {
		if r.Body != nil {
			r.Body.Close()
		}
		return nil, err
	}
	r = r.Clone(r.Context())
	r.Header.Set("Authorization", c.session.header)
	return d.next.RoundTrip(r)
}

func (d *delegating) admit(c *Caller, r *http.Request) error {
	d.mu.Lock()
	confirmed := d.confirmed[r.URL.Host]
	d.mu.Unlock()
	switch {
	case c == nil || c.session == nil:
		return errNeedsSecret
	case !confidential(r.URL):
		return errNotConfidential(r.URL)
	case time.Since(confirmed) < aclTTL.valid:
		return nil
	}
	probe, err := http.NewRequestWithContext(r.Context(), http.MethodHead, r.URL.String(), nil)
	if err != nil {
		return err
	}
	probe.Header.Set("Authorization", "None") // without the header, the transport would add the service's own credentials
	response, err := d.next.RoundTrip(probe)
	if err != nil {
		return err
	}
	response.Body.Close()
	if response.Header.Get(methodHeader) == "" {
		return fmt.Errorf("%s does not apply Kafka's users and ACLs (it answers %d without credentials), so it is not called for %s", r.URL.Host, response.StatusCode, c)
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.confirmed[r.URL.Host] = time.Now()
	return nil
}
