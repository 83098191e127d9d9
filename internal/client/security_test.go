package client

import (
	"crypto/x509"
	"errors"
	"math/big"
	"os"
	"path/filepath"
	"testing"

	"github.com/millrace-io/millrace/internal/dev/testrun/certs"
)

// A certificate that is renewed while the client runs is shown from the next connection on.
func TestARenewedCertificate(t *testing.T) {
	file := filepath.Join(t.TempDir(), "client.pem")
	write := func(serial int64) {
		t.Helper()
		text := []byte(certs.PEM(certs.SelfSigned(t, &x509.Certificate{SerialNumber: big.NewInt(serial)})))
		if err := errors.Join(os.WriteFile(file+".next", text, 0o600), os.Rename(file+".next", file)); err != nil {
			t.Fatal(err)
		}
	}
	write(1)
	c, err := Properties{"ssl.keystore.type": "PEM", "ssl.keystore.location": file}.TLS()
	if err != nil {
		t.Fatal(err)
	}
	shows := func(when string, want int64) {
		t.Helper()
		shown, err := c.Base.GetClientCertificate(nil)
		if err != nil {
			t.Fatal(err)
		}
		if leaf, err := x509.ParseCertificate(shown.Certificate[0]); err != nil || leaf.SerialNumber.Int64() != want {
			t.Errorf("%s certificate %v is shown, %v; want %d", when, leaf.SerialNumber, err, want)
		}
	}
	shows("at first", 1)
	write(2)
	shows("after a renewal", 2)
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	shows("with a broken file", 2)
}
