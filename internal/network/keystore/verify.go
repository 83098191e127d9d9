package keystore

import (
	"bytes"
	"crypto/ed25519"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"slices"
	"strings"
)

// trust is the certificates of a trust store. Its zero value trusts the authorities of the machine.
type trust struct {
	roots []*x509.Certificate
	pool  *x509.CertPool
}

func poolOf(certificates ...*x509.Certificate) *x509.CertPool {
	pool := x509.NewCertPool()
	for _, c := range certificates {
		pool.AddCert(c)
	}
	return pool
}

// verify checks the certificates that the other side has shown and, unless host is empty, that they name the host. It accepts
// two things that Java accepts and crypto/x509 does not: SHA-1 signatures below the authorities of a trust store, and a host
// that is in the common name alone.
func (t trust) verify(shown []*x509.Certificate, usage x509.ExtKeyUsage, host string) error {
	if len(shown) == 0 {
		return errors.New("the other side has shown no certificate")
	}
	usages := []x509.ExtKeyUsage{usage}
	chains, err := shown[0].Verify(x509.VerifyOptions{Roots: t.pool, Intermediates: poolOf(shown[1:]...), KeyUsages: usages})
	if _, unsigned := errors.AsType[x509.UnknownAuthorityError](err); unsigned {
		checks := signatureChecksMax
		if chain := t.signedChain(shown[:1:1], shown[1:], &checks); slices.ContainsFunc(chain[:max(len(chain)-1, 0)], bySHA1) {
			chains, err = [][]*x509.Certificate{chain}, verifyButSignatures(chain, usages)
		}
	}
	if err == nil && host != "" {
		err = verifyHost(chains[0], host)
	}
	if err != nil {
		return &tls.CertificateVerificationError{UnverifiedCertificates: shown, Err: err}
	}
	return nil
}

func bySHA1(c *x509.Certificate) bool {
	return c.SignatureAlgorithm == x509.SHA1WithRSA || c.SignatureAlgorithm == x509.ECDSAWithSHA1
}

// Bounds on the work that the other side can cause.
const (
	chainMax           = 10 // Java's jdk.tls.maxCertificateChainLength
	signatureChecksMax = 100
)

// signedChain extends a chain up to a root so that the next certificate has signed each; nil if it can't. CheckSignature takes
// SHA-1, and refuses MD5 and MD2.
func (t trust) signedChain(chain, links []*x509.Certificate, checks *int) []*x509.Certificate {
	last := chain[len(chain)-1]
	for i, issuer := range slices.Concat(t.roots, links) {
		if !bytes.Equal(issuer.RawSubject, last.RawIssuer) || slices.Contains(chain, issuer) {
			continue
		}
		if *checks--; *checks < 0 || len(chain) == chainMax {
			return nil
		}
		if issuer.CheckSignature(last.SignatureAlgorithm, last.RawTBSCertificate, last.Signature) != nil {
			continue
		}
		longer := append(slices.Clip(chain), issuer)
		if i < len(t.roots) {
			return longer
		}
		if whole := t.signedChain(longer, links, checks); whole != nil {
			return whole
		}
	}
	return nil
}

// verifyButSignatures has crypto/x509 check a chain whose signatures are known to be good: dates, basic constraints, path
// lengths, usages, name constraints. Verify has no option to skip signatures, so it gets copies in which throw-away keys have
// signed the same links. Each copy has a different key, so that no other chain can be built of them.
func verifyButSignatures(chain []*x509.Certificate, usages []x509.ExtKeyUsage) error {
	copies := make([]*x509.Certificate, len(chain))
	for i, c := range chain {
		standIn := *c
		copies[i] = &standIn
		if i == 0 {
			continue
		}
		public, private, err := ed25519.GenerateKey(nil)
		if err != nil {
			return err
		}
		standIn.PublicKey, standIn.PublicKeyAlgorithm = public, x509.Ed25519
		signed := copies[i-1]
		signed.Signature, signed.SignatureAlgorithm = ed25519.Sign(private, signed.RawTBSCertificate), x509.PureEd25519
	}
	root := len(copies) - 1
	_, err := copies[0].Verify(x509.VerifyOptions{Roots: poolOf(copies[root]), Intermediates: poolOf(copies[1:root]...), KeyUsages: usages})
	return err
}

// verifyHost takes the common name for a certificate without DNS names, within the name constraints of its authorities.
func verifyHost(chain []*x509.Certificate, host string) error {
	leaf := *chain[0]
	name := strings.ToLower(strings.TrimSuffix(host, "."))
	within := func(domain string) bool {
		domain = strings.ToLower(domain)
		return domain == "" || name == domain || strings.HasSuffix(name, "."+strings.TrimPrefix(domain, "."))
	}
	forbids := func(c *x509.Certificate) bool {
		return slices.ContainsFunc(c.ExcludedDNSDomains, within) || len(c.PermittedDNSDomains) > 0 && !slices.ContainsFunc(c.PermittedDNSDomains, within)
	}
	if len(leaf.DNSNames) == 0 && leaf.Subject.CommonName != "" && !slices.ContainsFunc(chain[1:], forbids) {
		leaf.DNSNames = []string{leaf.Subject.CommonName}
	}
	return leaf.VerifyHostname(host)
}
