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
	"math/big"
	"net"
	"testing"
	"time"
)

var loopback = []net.IP{net.IPv4(127, 0, 0, 1)}

// Authority signs certificates.
type Authority struct {
	t    *testing.T
	Cert *x509.Certificate
	key  *ecdsa.PrivateKey
}

// NewAuthority returns a self-signed certificate authority.
func NewAuthority(t *testing.T) *Authority {
	a := &Authority{t: t}
	a.Cert, a.key = a.Sign("authority")
	return a
}

// Sign issues a certificate that is valid for an hour.
func (a *Authority) Sign(name string) (*x509.Certificate, *ecdsa.PrivateKey) {
	a.t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		a.t.Fatal(err)
	}
	template := &x509.Certificate{SerialNumber: big.NewInt(time.Now().UnixNano()), Subject: pkix.Name{CommonName: name, Organization: []string{"Example"}}, NotAfter: time.Now().Add(time.Hour),
		IPAddresses: loopback, IsCA: a.Cert == nil, BasicConstraintsValid: true}
	parent, signer := a.Cert, a.key
	if parent == nil {
		parent, signer = template, key
		template.KeyUsage = x509.KeyUsageCertSign // Python refuses an authority without it
	}
	der, err := x509.CreateCertificate(rand.Reader, template, parent, key.Public(), signer)
	if err != nil {
		a.t.Fatal(err)
	}
	cert, err := x509.ParseCertificate(der)
	if err != nil {
		a.t.Fatal(err)
	}
	return cert, key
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
	c := &tls.Config{RootCAs: x509.NewCertPool()}
	c.RootCAs.AddCert(a.Cert)
	if name != "" {
		cert, key := a.Sign(name)
		c.Certificates = []tls.Certificate{{Certificate: [][]byte{cert.Raw}, PrivateKey: key}}
	}
	return c
}
