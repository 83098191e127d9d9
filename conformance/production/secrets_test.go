package production

import (
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/millrace-io/millrace/internal/dev/testrun/certs"
	"github.com/millrace-io/millrace/internal/network/keystore"
)

const year = 365 * 24 * time.Hour

// secrets is the directory of certificates that all processes share.
type secrets struct {
	t         *testing.T
	dir       string
	authority *tls.Certificate
}

func newSecrets(t *testing.T) *secrets {
	s := &secrets{t: t, dir: t.TempDir()}
	s.newAuthority()
	s.trust(s.authority)
	s.issue()
	return s
}

func (s *secrets) newAuthority() {
	name := pkix.Name{CommonName: "CA of " + time.Now().Format(time.RFC3339Nano)}
	text := []byte(must(keystore.Issue(&x509.Certificate{Subject: name, IsCA: true, KeyUsage: x509.KeyUsageCertSign}, nil, 10*year)))
	s.authority = new(must(tls.X509KeyPair(text, text)))
}

func (s *secrets) trust(authorities ...*tls.Certificate) {
	var text string
	for _, a := range authorities {
		text += certs.PEM(a.Leaf, nil)
	}
	replaceFile(s.t, filepath.Join(s.dir, "ca.pem"), text)
}

// issue replaces the certificates of the nodes and the services, and returns their serial numbers.
func (s *secrets) issue() (serials []string) {
	addresses := []net.IP{net.IPv4(127, 0, 0, 1)}
	for host := range byte(maxHosts) {
		addresses = append(addresses, net.IPv4(10, 77, 0, 1+host))
	}
	for _, name := range []string{"node", "service"} {
		c := &x509.Certificate{
			Subject:     pkix.Name{CommonName: name},
			IPAddresses: addresses,
			ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
		}
		replaceFile(s.t, filepath.Join(s.dir, name+".pem"), must(keystore.Issue(c, s.authority, 2*year)))
		serials = append(serials, c.SerialNumber.String())
	}
	return serials
}

func (s *secrets) clientTLS() *tls.Config {
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(must(os.ReadFile(filepath.Join(s.dir, "ca.pem"))))
	return &tls.Config{RootCAs: roots}
}

func password(user string) string { return "password-of-" + user }

func jaas(user string) string {
	return `org.apache.kafka.common.security.scram.ScramLoginModule required username="` + user + `" password="` + password(user) + `";`
}

func replaceFile(t *testing.T, path, text string) {
	require(t, os.WriteFile(path+".new", []byte(text), 0o600))
	require(t, os.Rename(path+".new", path))
}

func require(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// must is for calls that do not involve the deployment.
func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}
