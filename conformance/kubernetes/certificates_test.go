package kubernetes

import (
	"bytes"
	"context"
	"crypto/ecdsa"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"math/big"
	"net"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/dev/testrun/certs"
)

// authority signs certificates, as cert-manager does.
type authority struct {
	certificate *x509.Certificate
	key         *ecdsa.PrivateKey
	issued      int64
}

func newAuthority(t *testing.T) *authority {
	t.Helper()
	a := &authority{}
	a.certificate, a.key = a.issue(t, &x509.Certificate{Subject: pkix.Name{CommonName: "authority"}, IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign})
	return a
}

// issue signs a certificate; the first one signs itself.
func (a *authority) issue(t *testing.T, template *x509.Certificate) (*x509.Certificate, *ecdsa.PrivateKey) {
	t.Helper()
	a.issued++
	template.SerialNumber, template.NotBefore = big.NewInt(a.issued), time.Now().Add(-time.Hour)
	return certs.Issue(t, template, a.certificate, a.key)
}

// secret returns what cert-manager puts into the Secret of a certificate, with the additional output CombinedPEM.
func (a *authority) secret(t *testing.T, name string, hosts ...string) map[string][]byte {
	t.Helper()
	made, key := a.issue(t, &x509.Certificate{Subject: pkix.Name{CommonName: name}, DNSNames: hosts, KeyUsage: x509.KeyUsageDigitalSignature,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth}})
	private, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		t.Fatal(err)
	}
	secret := map[string][]byte{
		"ca.crt":  pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: a.certificate.Raw}),
		"tls.crt": pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: made.Raw}),
		"tls.key": pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: private}),
	}
	secret["tls-combined.pem"] = bytes.Join([][]byte{secret["tls.key"], secret["tls.crt"]}, nil)
	return secret
}

// config returns the TLS settings of a client with a certificate.
func (a *authority) config(t *testing.T, name string) *tls.Config {
	t.Helper()
	secret := a.secret(t, name)
	pair, err := tls.X509KeyPair(secret["tls.crt"], secret["tls.key"])
	if err != nil {
		t.Fatal(err)
	}
	trusted := x509.NewCertPool()
	trusted.AddCert(a.certificate)
	return &tls.Config{RootCAs: trusted, Certificates: []tls.Certificate{pair}}
}

// client is the option of a client with a certificate. It expects of each broker the name that the broker is advertised by.
func (a *authority) client(t *testing.T, c *Cluster, name string) kgo.Opt {
	config := a.config(t, name)
	return kgo.Dialer(func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := c.Dial(ctx, network, address)
		if err != nil {
			return nil, err
		}
		host, _, err := net.SplitHostPort(address)
		if err != nil {
			return nil, err
		}
		own := config.Clone()
		own.ServerName = host
		secured := tls.Client(conn, own)
		return secured, secured.HandshakeContext(ctx)
	})
}

// serial returns the number of the certificate that a server shows.
func (a *authority) serial(t *testing.T, c *Cluster, name string, port int) int64 {
	t.Helper()
	name += "." + c.Namespace + ".svc"
	conn, err := c.Dial(t.Context(), "tcp", fmt.Sprintf("%s:%d", name, port))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	config := a.config(t, "admin")
	config.ServerName = name
	secured := tls.Client(conn, config)
	if err := secured.HandshakeContext(t.Context()); err != nil {
		t.Fatal(err)
	}
	return secured.ConnectionState().PeerCertificates[0].SerialNumber.Int64()
}
