package keystore

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"fmt"
)

// Server returns the TLS settings of a server: its keys, the clients that it trusts (ssl.client.auth), its versions and suites.
func (r Reader) Server() (*tls.Config, error) {
	own, err := r.keys()
	if err != nil {
		return nil, err
	}
	t, err := r.trust()
	if err != nil {
		return nil, err
	}
	return r.server(&tls.Config{Certificates: own}, t)
}

// Renewed is like Server, but the returned settings reload the keystore and the truststore when their files change.
func Renewed(get Get) (*tls.Config, error) {
	r := Reader{Get: get}
	keys, err := r.watchKeys(Use{Server: true})
	if err != nil {
		return nil, err
	}
	trusted, err := r.watchTrust()
	if err != nil {
		return nil, err
	}
	c, err := r.server(&tls.Config{GetCertificate: func(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
		return choose(keys.Current(), hello.SupportsCertificate), nil
	}}, trusted.Current())
	if err == nil && c.ClientAuth != tls.NoClientCert {
		c.GetConfigForClient = func(*tls.ClientHelloInfo) (*tls.Config, error) {
			now := c.Clone()
			trusted.Current().verifyClients(now)
			return now, nil
		}
	}
	return c, err
}

func (r Reader) server(c *tls.Config, t trust) (*tls.Config, error) {
	// Without session tickets every connection presents its certificate, so a certificate that is no longer trusted is refused.
	c.SessionTicketsDisabled = true
	if err := r.Protocols(c); err != nil {
		return nil, err
	}
	switch wanted := cmp.Or(r.word("ssl.client.auth"), "none"); {
	case wanted == "none":
		return c, nil
	case wanted != "required" && wanted != "requested":
		return nil, fmt.Errorf("ssl.client.auth is %s; it is none, requested or required", wanted)
	case t.pool == nil:
		return nil, fmt.Errorf("ssl.client.auth is %s, which needs the certificates that clients are trusted by: set ssl.truststore.location or ssl.truststore.certificates", wanted)
	case wanted == "required":
		c.ClientAuth = tls.RequireAnyClientCert
	default:
		c.ClientAuth = tls.RequestClientCert
	}
	t.verifyClients(c)
	return c, nil
}

// verifyClients makes a server check the chains of its clients. crypto/tls checks that a required certificate is there, and that the
// client has its key.
func (t trust) verifyClients(c *tls.Config) {
	c.ClientCAs = t.pool
	c.VerifyConnection = func(s tls.ConnectionState) error {
		if len(s.PeerCertificates) == 0 {
			return nil
		}
		return t.verify(s.PeerCertificates, x509.ExtKeyUsageClientAuth, "")
	}
}

// choose returns the first certificate that the other side supports, or else the first.
func choose(all []tls.Certificate, supports func(*tls.Certificate) error) *tls.Certificate {
	for i := range all {
		if len(all) > 1 && supports(&all[i]) == nil {
			return &all[i]
		}
	}
	return &all[0]
}
