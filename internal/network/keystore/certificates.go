package keystore

import (
	"crypto/x509"
	"slices"
)

// Chain returns the identity's preferred certificate, followed by the issuers that are sent with it. It is empty without a keystore.
func (id Identity) Chain() (chain []*x509.Certificate) {
	if len(id.keys) == 0 {
		return nil
	}
	for _, der := range id.keys[0].Certificate {
		if c, err := x509.ParseCertificate(der); err == nil {
			chain = append(chain, c)
		}
	}
	return chain
}

// Trusted returns the certificates of the truststore. It is empty if those of the operating system are trusted.
func (id Identity) Trusted() []*x509.Certificate { return slices.Clone(id.trust.roots) }

// Chain reads the keystore, and returns what Identity.Chain would.
func (r Reader) Chain() ([]*x509.Certificate, error) {
	keys, err := r.keys()
	return Identity{keys: keys}.Chain(), err
}

// Trusted reads the truststore, and returns what Identity.Trusted would.
func (r Reader) Trusted() ([]*x509.Certificate, error) {
	t, err := r.trust()
	return t.roots, err
}
