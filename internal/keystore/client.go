package keystore

import (
	"crypto/tls"
	"crypto/x509"
)

// Client has the TLS settings for connections to servers.
type Client struct {
	base  *tls.Config
	trust trust
	named bool // the certificate of a server must name its host
}

// Client reads the trust store, the key store if there is one, and ssl.endpoint.identification.algorithm. A certificate that is
// renewed in its file applies to new connections.
func (r Reader) Client() (*Client, error) {
	return r.client(func() (func() []tls.Certificate, error) { return r.renewing(Use{Client: true}) })
}

// FixedClient is Client for a caller that decides itself when a renewed certificate applies.
func (r Reader) FixedClient() (*Client, Identity, error) {
	var keys []tls.Certificate
	c, err := r.client(func() (_ func() []tls.Certificate, err error) {
		keys, err = r.keys()
		return func() []tls.Certificate { return keys }, err
	})
	if err != nil {
		return nil, Identity{}, err
	}
	return c, Identity{keys: keys, trust: c.trust, named: c.named}, nil
}

func (r Reader) client(readKeys func() (current func() []tls.Certificate, err error)) (*Client, error) {
	id, err := r.Identity(nil)
	if err != nil {
		return nil, err
	}
	c := &Client{base: &tls.Config{MinVersion: tls.VersionTLS12, RootCAs: id.trust.pool}, trust: id.trust, named: id.named}
	if !r.hasKeys() {
		return c, nil
	}
	keys, err := readKeys()
	if err != nil {
		return nil, err
	}
	// If none fits the authorities that the server names, the first is shown all the same: the server then logs why it refuses.
	c.base.GetClientCertificate = func(asked *tls.CertificateRequestInfo) (*tls.Certificate, error) {
		return choose(keys(), asked.SupportsCertificate), nil
	}
	return c, nil
}

// For returns the settings for a connection to a host, which is checked as Java checks it.
func (c *Client) For(host string) *tls.Config {
	config := c.base.Clone()
	config.ServerName = host
	if !c.named {
		host = ""
	}
	config.InsecureSkipVerify = true // VerifyConnection does it
	config.VerifyConnection = func(s tls.ConnectionState) error {
		return c.trust.verify(s.PeerCertificates, x509.ExtKeyUsageServerAuth, host)
	}
	return config
}

// Any returns settings for a caller that fills in the host itself, as net/http does. The stricter checks of crypto/tls apply,
// since it tells VerifyConnection no host that is an IP address.
func (c *Client) Any() *tls.Config {
	if !c.named {
		return c.For("")
	}
	return c.base.Clone()
}
