package keystore

import (
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"strings"
)

// InlineTrust returns settings that have the certificates of the trust store as text, for a program that cannot read its file.
func (r Reader) InlineTrust() (map[string]string, error) {
	t, err := r.trust()
	if err != nil {
		return nil, err
	}
	var text strings.Builder
	for _, c := range t.roots {
		text.WriteString(pemOf("CERTIFICATE", c.Raw))
	}
	return map[string]string{"ssl.truststore.type": "PEM", "ssl.truststore.certificates": text.String()}, nil
}

// InlineKey is InlineTrust for a key store with one key. The key is not encrypted in the text.
func (r Reader) InlineKey() (map[string]string, error) {
	keys, err := r.keys()
	if err != nil {
		return nil, err
	}
	if len(keys) != 1 {
		return nil, fmt.Errorf("ssl.keystore.location has %d keys, and only one can be given as text", len(keys))
	}
	key, err := x509.MarshalPKCS8PrivateKey(keys[0].PrivateKey)
	if err != nil {
		return nil, fmt.Errorf("the key of ssl.keystore.location: %w", err)
	}
	var chain strings.Builder
	for _, der := range keys[0].Certificate {
		chain.WriteString(pemOf("CERTIFICATE", der))
	}
	return map[string]string{
		"ssl.keystore.type": "PEM", "ssl.keystore.key": pemOf("PRIVATE KEY", key), "ssl.keystore.certificate.chain": chain.String(),
	}, nil
}

func pemOf(kind string, der []byte) string {
	return string(pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}))
}
