package keystore

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"math/big"
	"os"
	"path/filepath"
	"testing"
	"time"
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
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{SerialNumber: big.NewInt(serial), NotAfter: time.Now().Add(time.Hour)}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		t.Fatal(err)
	}
	private, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		t.Fatal(err)
	}
	return append(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: private}), pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})...)
}
