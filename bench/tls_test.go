package main

import (
	"crypto/x509"
	"crypto/x509/pkix"
	"net"
	"testing"
	"time"

	"github.com/millrace-io/millrace/internal/dev/testrun/certs"
)

// secured are the settings of a broker whose listener SSL speaks TLS 1.3.
func secured(keys, ca string) map[string]string {
	return map[string]string{"listener.security.protocol.map": "CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,SSL:SSL",
		"ssl.enabled.protocols": "TLSv1.3",
		"ssl.keystore.type":     "PEM", "ssl.keystore.location": keys, "ssl.truststore.type": "PEM", "ssl.truststore.location": ca}
}

// certificate makes a key and a certificate for loopback, which signs itself, and writes two PEM files: both, and the certificate alone.
func certificate(t testing.TB) (keys, ca string) {
	cert, key := certs.SelfSigned(t, &x509.Certificate{Subject: pkix.Name{CommonName: "bench"}, NotBefore: time.Now().Add(-time.Hour),
		NotAfter: time.Now().Add(24 * time.Hour), IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)}})
	return certs.WriteFile(t, cert, key), certs.WriteFile(t, cert, nil)
}
