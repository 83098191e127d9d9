package keystore

import (
	"bytes"
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha1"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/pem"
	"errors"
	"math/big"
	"net"
	"testing"
	"time"
)

type issued struct {
	*x509.Certificate
	key *ecdsa.PrivateKey
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// issue makes a certificate as an old private authority did: with a negative serial number, signed over SHA-1. Without an issuer
// it signs itself.
func issue(by *issued, name string, changes ...func(*x509.Certificate)) *issued {
	key := must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))
	template := &x509.Certificate{SerialNumber: big.NewInt(0x7e57), Subject: pkix.Name{CommonName: name}, NotAfter: time.Now().Add(time.Hour), BasicConstraintsValid: true}
	for _, change := range changes {
		change(template)
	}
	if by == nil {
		by = &issued{template, key}
	}
	modern := must(x509.ParseCertificate(must(x509.CreateCertificate(rand.Reader, template, by.Certificate, key.Public(), by.key))))
	algorithm := func(id ...int) []byte { return must(asn1.Marshal(pkix.AlgorithmIdentifier{Algorithm: id})) }
	old := algorithm(1, 2, 840, 10045, 4, 1)
	var signed asn1.RawValue
	must(asn1.Unmarshal(modern.RawTBSCertificate, &signed))
	signed.Bytes = bytes.Replace(signed.Bytes, append([]byte{2, 2, 0x7e, 0x57}, algorithm(1, 2, 840, 10045, 4, 3, 2)...), append([]byte{2, 2, 0xfe, 0x57}, old...), 1)
	signed.FullBytes = nil
	sum := sha1.Sum(must(asn1.Marshal(signed)))
	signature := must(by.key.Sign(rand.Reader, sum[:], crypto.SHA1))
	der := must(asn1.Marshal([]any{signed, asn1.RawValue{FullBytes: old}, asn1.BitString{Bytes: signature, BitLength: 8 * len(signature)}}))
	return &issued{must(x509.ParseCertificate(der)), key}
}

func authority(c *x509.Certificate) { c.IsCA = true }

func settingsOf(root *issued, chain ...*issued) Reader {
	text := func(kind string, der []byte) string {
		return string(pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}))
	}
	own := text("PRIVATE KEY", must(x509.MarshalPKCS8PrivateKey(chain[0].key)))
	for _, c := range chain {
		own += text("CERTIFICATE", c.Raw)
	}
	r, _ := reader("keystore.type", "PEM", "keystore.certificate.chain", own, "truststore.type", "PEM", "truststore.certificates", text("CERTIFICATE", root.Raw), "client.auth", "required")
	return r
}

// shake returns the errors of both sides of a handshake.
func shake(server, client *tls.Config) (ofServer, ofClient error) {
	l := must(net.Listen("tcp", "127.0.0.1:0"))
	defer l.Close()
	done := make(chan error)
	go func() {
		c := must(l.Accept())
		defer c.Close()
		done <- tls.Server(c, server).Handshake()
	}()
	c := must(net.Dial("tcp", l.Addr().String()))
	defer c.Close()
	ofClient = tls.Client(c, client).Handshake()
	return <-done, ofClient
}

func TestCertificatesOfOldAuthorities(t *testing.T) {
	root := issue(nil, "root", authority)
	if !bySHA1(root.Certificate) || root.SerialNumber.Sign() >= 0 {
		t.Fatal("the certificate is not old")
	}
	link := issue(root, "link", authority)
	leaf := issue(link, "node")
	good := settingsOf(root, leaf, link)
	impostor := issue(nil, "root", authority)
	expired := issue(root, "link", authority, func(c *x509.Certificate) { c.NotAfter = time.Now().Add(-time.Hour) })
	// It has the name of the root, which must not let a chain skip its constraints.
	narrow := issue(root, "root", authority, func(c *x509.Certificate) { c.PermittedDNSDomains = []string{"example.com"} })
	for name, c := range map[string]struct {
		chain          []*issued
		server, client bool // whether it is accepted as one
	}{
		"good":                     {[]*issued{leaf, link}, true, true},
		"without its link":         {[]*issued{leaf}, false, false},
		"by an impostor":           {[]*issued{issue(impostor, "node"), impostor}, false, false},
		"by a leaf":                {[]*issued{issue(leaf, "node"), leaf, link}, false, false},
		"by an expired link":       {[]*issued{issue(expired, "node"), expired}, false, false},
		"for another host":         {[]*issued{issue(root, "other")}, false, true},
		"with other DNS names":     {[]*issued{issue(root, "node", func(c *x509.Certificate) { c.DNSNames = []string{"other"} })}, false, true},
		"for servers":              {[]*issued{issue(root, "node", func(c *x509.Certificate) { c.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth} })}, true, false},
		"common name out of bound": {[]*issued{issue(narrow, "node"), narrow}, false, true},
		"DNS name out of bound":    {[]*issued{issue(narrow, "node", func(c *x509.Certificate) { c.DNSNames = []string{"node"} }), narrow}, false, false},
	} {
		r := settingsOf(root, c.chain...)
		_, err := shake(must(r.Server()), must(good.Client()).For("node"))
		if _, refused := errors.AsType[*tls.CertificateVerificationError](err); refused == c.server || c.server && err != nil {
			t.Errorf("%s, as a server: %v", name, err)
		}
		if err, _ := shake(must(good.Server()), must(r.Client()).For("node")); (err == nil) != c.client {
			t.Errorf("%s, as a client: %v", name, err)
		}
	}
	anonymous := must(good.Client()).For("node")
	anonymous.GetClientCertificate = nil
	if err, _ := shake(must(good.Server()), anonymous); err == nil {
		t.Error("a client without a certificate was accepted")
	}
	if _, err := shake(must(good.Server()), must(good.Client()).For("127.0.0.1")); err == nil {
		t.Error("an address that the certificate does not name was accepted")
	}
}
