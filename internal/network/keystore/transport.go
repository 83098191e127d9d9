package keystore

import (
	"crypto/x509"
	"net/http"
	"sync"
)

// Transport is an http.RoundTripper that applies changes of its truststore. An http.Transport keeps the CAs that it was created with, so
// Transport creates a new one when the CAs change.
type Transport struct {
	client *Client
	base   *http.Transport

	mu      sync.Mutex
	current *http.Transport
	pool    *x509.CertPool // the CAs that current was created with
}

// Transport returns a transport with the settings of base, which must not change afterwards, and with the TLS settings of the client.
// A nil client leaves those of base.
func (c *Client) Transport(base *http.Transport) *Transport {
	t := &Transport{client: c, base: base}
	if c == nil {
		t.current = base
	}
	return t
}

// RoundTrip implements http.RoundTripper.
func (t *Transport) RoundTrip(r *http.Request) (*http.Response, error) { return t.now().RoundTrip(r) }

func (t *Transport) now() *http.Transport {
	if t.client == nil {
		return t.base
	}
	trusted := t.client.trust()
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.current == nil || t.pool != trusted.pool {
		if t.current != nil {
			t.current.CloseIdleConnections() // also those that become idle later
		}
		t.current, t.pool = t.base.Clone(), trusted.pool
		t.current.TLSClientConfig = t.client.forAnyHost(trusted)
	}
	return t.current
}

// CloseIdleConnections is that of an http.Transport.
func (t *Transport) CloseIdleConnections() {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.current != nil {
		t.current.CloseIdleConnections()
	}
}
