package keystore

import (
	"crypto/x509"
	"math/big"
	"os"
	"path/filepath"
	"testing"

	"github.com/millrace-io/millrace/internal/dev/testrun/certs"
)

// TestRenewed replaces the file of a certificate as the kubelet does that of a Secret, and breaks it once.
func TestRenewed(t *testing.T) {
	file := filepath.Join(t.TempDir(), "own.pem")
	put := func(text []byte) {
		t.Helper()
		if err := os.WriteFile(file+".next", text, 0o600); err != nil {
			t.Fatal(err)
		}
		if err := os.Rename(file+".next", file); err != nil {
			t.Fatal(err)
		}
	}
	put(certificate(t, 1))
	settings := map[string]string{"ssl.keystore.type": "PEM", "ssl.keystore.location": file}
	c, err := Renewed(func(key string) (string, bool) { text, set := settings[key]; return text, set })
	if err != nil {
		t.Fatal(err)
	}
	for i, step := range []struct {
		text []byte
		want int64
	}{{nil, 1}, {certificate(t, 2), 2}, {[]byte("half a fi"), 2}, {certificate(t, 3), 3}} {
		if step.text != nil {
			put(step.text)
		}
		own, err := c.GetCertificate(nil)
		if err != nil {
			t.Fatal(err)
		}
		leaf, err := x509.ParseCertificate(own.Certificate[0])
		if err != nil || leaf.SerialNumber.Int64() != step.want {
			t.Errorf("step %d: a connection gets the certificate %v, %v; want %d", i, leaf.SerialNumber, err, step.want)
		}
	}
}

func certificate(t *testing.T, serial int64) []byte {
	t.Helper()
	return []byte(certs.PEM(certs.SelfSigned(t, &x509.Certificate{SerialNumber: big.NewInt(serial)})))
}
