// Package certs issues TLS certificates for tests on the loopback address.
package certs

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"
)

var loopback = []net.IP{net.IPv4(127, 0, 0, 1)}

// Authority signs certificates.
type Authority struct {
	t    testing.TB
	Cert *x509.Certificate
	key  *ecdsa.PrivateKey
}

// NewAuthority returns a self-signed certificate authority.
func NewAuthority(t testing.TB) *Authority {
	template := named("authority")
	template.IsCA = true
	template.KeyUsage = x509.KeyUsageCertSign // Python refuses an authority without it
	a := &Authority{t: t}
	a.Cert, a.key = SelfSigned(t, template)
	return a
}

func named(name string) *x509.Certificate {
	return &x509.Certificate{Subject: pkix.Name{CommonName: name, Organization: []string{"Example"}}, IPAddresses: loopback, BasicConstraintsValid: true}
}

// Sign issues a certificate for the loopback address that is valid for an hour.
func (a *Authority) Sign(name string) (*x509.Certificate, *ecdsa.PrivateKey) {
	a.t.Helper()
	return Issue(a.t, named(name), a.Cert, a.key)
}

// Loopback returns a certificate for the loopback address that is its own authority.
func Loopback(t testing.TB) (*x509.Certificate, *ecdsa.PrivateKey) {
	t.Helper()
	template := named("loopback")
	template.IsCA = true
	return SelfSigned(t, template)
}

// SelfSigned is Issue without an issuer.
func SelfSigned(t testing.TB, template *x509.Certificate) (*x509.Certificate, *ecdsa.PrivateKey) {
	t.Helper()
	return Issue(t, template, nil, nil)
}

// Issue returns a certificate for a new key, which signs itself if the issuer is nil. Unless the template says otherwise, it has a random
// serial number and is valid for an hour.
func Issue(t testing.TB, template, issuer *x509.Certificate, signer *ecdsa.PrivateKey) (*x509.Certificate, *ecdsa.PrivateKey) {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	complete := *template
	if complete.NotAfter.IsZero() {
		complete.NotAfter = time.Now().Add(time.Hour)
	}
	if issuer == nil {
		issuer, signer = &complete, key
	}
	der, err := x509.CreateCertificate(rand.Reader, &complete, issuer, key.Public(), signer)
	if err != nil {
		t.Fatal(err)
	}
	cert, err := x509.ParseCertificate(der)
	if err != nil {
		t.Fatal(err)
	}
	return cert, key
}

// TLS returns a certificate and its key as a tls.Config takes them.
func TLS(certificate *x509.Certificate, key *ecdsa.PrivateKey) tls.Certificate {
	return tls.Certificate{Certificate: [][]byte{certificate.Raw}, PrivateKey: key, Leaf: certificate}
}

// Pool returns a pool that trusts one certificate.
func Pool(certificate *x509.Certificate) *x509.CertPool {
	pool := x509.NewCertPool()
	pool.AddCert(certificate)
	return pool
}

// WriteFile writes what PEM returns to a temporary file, and returns its path.
func WriteFile(t testing.TB, certificate *x509.Certificate, key *ecdsa.PrivateKey) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "store.pem")
	if err := os.WriteFile(file, []byte(PEM(certificate, key)), 0o600); err != nil {
		t.Fatal(err)
	}
	return file
}

// PEM encodes a certificate, followed by its key unless that is nil.
func PEM(certificate *x509.Certificate, key *ecdsa.PrivateKey) string {
	text := string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: certificate.Raw}))
	if key != nil {
		der, _ := x509.MarshalPKCS8PrivateKey(key)
		text += string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}))
	}
	return text
}

// Client is a client's side of TLS that trusts the authority; a name gives it a certificate.
func (a *Authority) Client(name string) *tls.Config {
	c := &tls.Config{RootCAs: Pool(a.Cert)}
	if name != "" {
		c.Certificates = []tls.Certificate{TLS(a.Sign(name))}
	}
	return c
}
