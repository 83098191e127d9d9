package keystore

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"os"
	"sync/atomic"
)

// Server returns the TLS settings of a server: its keys, the clients that it trusts (ssl.client.auth), its versions and suites.
func (r Reader) Server() (*tls.Config, error) {
	own, err := r.keys()
	if err != nil {
		return nil, err
	}
	return r.server(&tls.Config{Certificates: own})
}

// Renewed is Server for a program that continues when its certificate is renewed in its file.
func Renewed(get Get) (*tls.Config, error) {
	r := Reader{Get: get}
	keys, err := r.renewing(Use{Server: true})
	if err != nil {
		return nil, err
	}
	return r.server(&tls.Config{GetCertificate: func(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
		return choose(keys(), hello.SupportsCertificate), nil
	}})
}

func (r Reader) server(c *tls.Config) (*tls.Config, error) {
	// Without tickets every connection shows its certificate, so one that is no longer trusted is refused.
	c.SessionTicketsDisabled = true
	if err := r.Protocols(c); err != nil {
		return nil, err
	}
	t, err := r.trust()
	if err != nil {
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
	// crypto/tls checks that a required certificate is there and that the client has its key; the chain is checked here.
	c.ClientCAs = t.pool
	c.VerifyConnection = func(s tls.ConnectionState) error {
		if len(s.PeerCertificates) == 0 {
			return nil
		}
		return t.verify(s.PeerCertificates, x509.ExtKeyUsageClientAuth, "")
	}
	return c, nil
}

// renewing returns a function that gives the keys that are in the key store at the time of the call. While the file cannot be
// used, the former keys apply.
func (r Reader) renewing(use Use) (func() []tls.Certificate, error) {
	type read struct {
		keys []tls.Certificate
		from os.FileInfo // as it was before it was read; nil without a file
	}
	location := r.word("ssl.keystore.location")
	from, _ := os.Stat(location)
	keys, err := r.keys()
	if err != nil {
		return nil, err
	}
	var last atomic.Pointer[read]
	last.Store(&read{keys, from})
	return func() []tls.Certificate {
		former := last.Load()
		now, err := os.Stat(location)
		if err != nil || os.SameFile(now, former.from) && now.ModTime().Equal(former.from.ModTime()) && now.Size() == former.from.Size() {
			return former.keys
		}
		keys, err := r.keys()
		if err != nil {
			return former.keys
		}
		if err := (Identity{keys: keys}).MayReplace(Identity{keys: former.keys}, use); err != nil {
			r.warn("the previous certificate of %s stays in use: %v", location, err)
			return former.keys
		}
		last.Store(&read{keys, now})
		return keys
	}, nil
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
