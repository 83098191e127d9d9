package keystore

import (
	"crypto/tls"
	"crypto/x509"
)

// Client has the TLS settings for connections to servers.
type Client struct {
	// Base has the settings other than the truststore. The caller may restrict its versions and cipher suites before the first use.
	Base *tls.Config

	trust func() trust
	named bool // the certificate of a server must name its host
}

// Client reads the trust store, the key store if there is one, and ssl.endpoint.identification.algorithm. A store that changes in its
// file applies to new connections.
func (r Reader) Client() (*Client, error) {
	trusted, err := r.watchTrust()
	if err != nil {
		return nil, err
	}
	c := r.client(trusted.Current)
	if r.hasKeys() {
		keys, err := r.watchKeys(Use{Client: true})
		if err != nil {
			return nil, err
		}
		c.show(keys.Current)
	}
	return c, nil
}

// FixedClient is Client for a caller that decides itself when changed stores apply.
func (r Reader) FixedClient() (*Client, Identity, error) {
	id, err := r.Identity(nil)
	if err != nil {
		return nil, Identity{}, err
	}
	c := r.client(func() trust { return id.trust })
	if r.hasKeys() {
		if id.keys, err = r.keys(); err != nil {
			return nil, Identity{}, err
		}
		c.show(func() []tls.Certificate { return id.keys })
	}
	return c, id, nil
}

func (r Reader) client(trusted func() trust) *Client {
	return &Client{Base: &tls.Config{MinVersion: tls.VersionTLS12}, trust: trusted, named: r.checksHost()}
}

// show sets the certificates that the client presents. If none is signed by a CA that the server names, the client presents the first
// anyway, so that the server logs why it refuses the connection.
func (c *Client) show(keys func() []tls.Certificate) {
	c.Base.GetClientCertificate = func(requested *tls.CertificateRequestInfo) (*tls.Certificate, error) {
		return choose(keys(), requested.SupportsCertificate), nil
	}
}

// For returns the settings for a connection to a host, which is checked as Java checks it.
func (c *Client) For(host string) *tls.Config { return c.forHost(host, c.trust()) }

func (c *Client) forHost(host string, t trust) *tls.Config {
	config := c.Base.Clone()
	config.ServerName, config.RootCAs = host, t.pool
	if !c.named {
		host = ""
	}
	config.InsecureSkipVerify = true // VerifyConnection does it
	config.VerifyConnection = func(s tls.ConnectionState) error {
		return t.verify(s.PeerCertificates, x509.ExtKeyUsageServerAuth, host)
	}
	return config
}

// Any returns settings for a caller that fills in the host itself. The stricter checks of crypto/tls apply, since it tells
// VerifyConnection no host that is an IP address. They have the truststore of this moment, so a caller that lasts uses [Client.Transport].
func (c *Client) Any() *tls.Config { return c.forAnyHost(c.trust()) }

func (c *Client) forAnyHost(t trust) *tls.Config {
	if !c.named {
		return c.forHost("", t)
	}
	config := c.Base.Clone()
	config.RootCAs = t.pool
	return config
}
