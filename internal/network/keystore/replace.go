package keystore

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"slices"
	"time"
)

// Use says what a program needs of its own certificate.
type Use struct {
	// Server and Client say in which roles the program presents the certificate in a TLS handshake.
	Server, Client bool
	// Host is the name that clients connect to; empty if it is not known.
	Host string
	// SharedTrust says that the other side has the same trust store, as the nodes of a cluster do.
	SharedTrust bool
}

// Identity is a program's own certificates, with the settings by which it verifies those of others.
type Identity struct {
	keys  []tls.Certificate
	trust trust
	named bool // the certificate of a server must name its host
}

// Identity adds the trust store and ssl.endpoint.identification.algorithm to keys.
func (r Reader) Identity(keys []tls.Certificate) (Identity, error) {
	t, err := r.trust()
	return Identity{keys: keys, trust: t, named: r.checksHost()}, err
}

// checksHost reports whether the certificate of a server must name its host.
func (r Reader) checksHost() bool {
	const algorithm = "ssl.endpoint.identification.algorithm"
	_, given := r.Get(algorithm)
	return !given || r.word(algorithm) != ""
}

// MayReplace returns an error if the identity fails a check that the former one passes. A check that both fail proves nothing, because
// the other side may verify by other rules. Anything may replace a certificate that has expired.
func (id Identity) MayReplace(former Identity, use Use) error {
	if len(former.keys) == 0 || former.passes(checkDates) != nil {
		return nil
	}
	for _, c := range use.checks() {
		if err := id.passes(c); err != nil && former.passes(c) == nil {
			return err
		}
	}
	return nil
}

// check examines one certificate chain of an identity. Its error continues the words "the certificate".
type check func(id Identity, chain []*x509.Certificate) error

func (u Use) checks() (all []check) {
	if u.Server || u.Client {
		all = append(all, checkDates)
	}
	if u.Server {
		all = append(all, checkUsage(x509.ExtKeyUsageServerAuth, "serverAuth"))
	}
	if u.Client {
		all = append(all, checkUsage(x509.ExtKeyUsageClientAuth, "clientAuth"))
	}
	if u.Host != "" {
		all = append(all, checkHost(u.Host))
	}
	if u.SharedTrust {
		all = append(all, checkTrust)
	}
	return all
}

// passes returns the first error, unless one of the certificates passes.
func (id Identity) passes(c check) (first error) {
	for _, key := range id.keys {
		chain, err := x509.ParseCertificates(slices.Concat(key.Certificate...))
		if err != nil {
			return err
		}
		err = c(id, chain)
		if err == nil {
			return nil
		}
		first = cmp.Or(first, fmt.Errorf("the certificate %s %w", chain[0].Subject, err))
	}
	return first
}

func checkDates(_ Identity, chain []*x509.Certificate) error {
	switch now, leaf := time.Now(), chain[0]; {
	case now.After(leaf.NotAfter):
		return fmt.Errorf("expired at %s", leaf.NotAfter.Format(time.RFC3339))
	case now.Before(leaf.NotBefore):
		return fmt.Errorf("is not valid before %s", leaf.NotBefore.Format(time.RFC3339))
	}
	return nil
}

func checkUsage(usage x509.ExtKeyUsage, name string) check {
	return func(_ Identity, chain []*x509.Certificate) error {
		for _, c := range chain {
			restricted := len(c.ExtKeyUsage)+len(c.UnknownExtKeyUsage) > 0 && !slices.Contains(c.ExtKeyUsage, x509.ExtKeyUsageAny)
			if restricted && !slices.Contains(c.ExtKeyUsage, usage) {
				return fmt.Errorf("lacks the extended key usage %s", name)
			}
		}
		return nil
	}
}

func checkHost(host string) check {
	return func(id Identity, chain []*x509.Certificate) error {
		if id.named && verifyHost(chain, host) != nil {
			return fmt.Errorf("does not name the host %s", host)
		}
		return nil
	}
}

func checkTrust(id Identity, chain []*x509.Certificate) error {
	if err := id.trust.verify(chain, x509.ExtKeyUsageAny, ""); err != nil {
		return fmt.Errorf("is not trusted by this node's truststore: %w", err)
	}
	return nil
}
