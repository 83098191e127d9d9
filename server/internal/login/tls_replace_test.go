package login

import (
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"log/slog"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace-io/millrace/internal/network/keystore"
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func pair(text string) *tls.Certificate {
	return new(must(tls.X509KeyPair([]byte(text), []byte(text))))
}

// certificateUsers are all that read a key store again while they run. Each returns a function for the certificate of a new connection.
var certificateUsers = map[string]func(Get) func() *tls.Certificate{
	"listener":      func(get Get) func() *tls.Certificate { return listening(get, func(*TLS) {}) },
	"node-listener": func(get Get) func() *tls.Certificate { return listening(get, (*TLS).BetweenNodes) },
	"node-client": func(get Get) func() *tls.Certificate {
		e := must(NewEntry(get, true, "", slog.New(slog.DiscardHandler)))
		e.BetweenNodes()
		return func() *tls.Certificate {
			e.tls.Refresh()
			return must(e.tls.now().client.For("node").GetClientCertificate(nil))
		}
	},
	"http": func(get Get) func() *tls.Certificate {
		c := must(keystore.Renewed(keystore.Get(get)))
		return func() *tls.Certificate { return must(c.GetCertificate(nil)) }
	},
	"client": func(get Get) func() *tls.Certificate {
		c := must(keystore.Reader{Get: keystore.Get(get)}.Client())
		return func() *tls.Certificate { return must(c.For("node").GetClientCertificate(nil)) }
	},
}

func listening(get Get, prepare func(*TLS)) func() *tls.Certificate {
	s := must(NewTLS(get, slog.New(slog.DiscardHandler)))
	s.SetHost("node")
	prepare(s)
	return func() *tls.Certificate {
		s.Refresh()
		return &s.Config().Certificates[0]
	}
}

func TestAnUnusableCertificateDoesNotReplaceAWorkingOne(t *testing.T) {
	authority := func() *tls.Certificate {
		return pair(must(keystore.Issue(&x509.Certificate{IsCA: true, Subject: pkix.Name{CommonName: "ca"}}, nil, time.Hour)))
	}
	issue := func(by *tls.Certificate, host string, life time.Duration, usages ...x509.ExtKeyUsage) string {
		return must(keystore.Issue(&x509.Certificate{DNSNames: []string{host}, ExtKeyUsage: usages}, by, life))
	}
	ca, other := authority(), authority()
	trusted := string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: ca.Leaf.Raw}))
	good, expired, untrusted := issue(ca, "node", time.Hour), issue(ca, "node", -time.Minute), issue(other, "node", time.Hour)
	for name, c := range map[string]struct{ former, next, refusedBy string }{
		"renewed":          {good, issue(ca, "node", time.Hour), ""},
		"expired":          {good, expired, "listener node-listener node-client http client"},
		"untrusted":        {good, untrusted, "node-listener node-client"},
		"only for servers": {good, issue(ca, "node", time.Hour, x509.ExtKeyUsageServerAuth), "node-listener node-client client"},
		"only for clients": {good, issue(ca, "node", time.Hour, x509.ExtKeyUsageClientAuth), "listener node-listener http"},
		"another host":     {good, issue(ca, "other", time.Hour), "listener node-listener"},
		"both untrusted":   {untrusted, issue(other, "node", time.Hour), ""},
		"after the expiry": {expired, issue(other, "other", time.Hour), ""},
	} {
		for user, begin := range certificateUsers {
			path := file(t, []byte(c.former))
			current := begin(settings(map[string]string{"ssl.keystore.type": "PEM", "ssl.keystore.location": path,
				"ssl.truststore.type": "PEM", "ssl.truststore.certificates": trusted, "ssl.client.auth": "required"}))
			// The padding changes the size, since the time of modification may be too coarse.
			if err := os.WriteFile(path, []byte(c.next+strings.Repeat("\n", 100)), 0o600); err != nil {
				t.Fatal(err)
			}
			kept := current().Leaf.Equal(pair(c.former).Leaf)
			if want := slices.Contains(strings.Fields(c.refusedBy), user); kept != want {
				t.Errorf("%s, %s: the former certificate was kept: %v, want %v", name, user, kept, want)
			}
		}
	}
}
