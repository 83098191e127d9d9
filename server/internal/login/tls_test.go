package login

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/pavlo-v-chernykh/keystore-go/v4"
	"github.com/youmark/pkcs8"
	"software.sslmate.com/src/go-pkcs12"

	"github.com/millrace-io/millrace/internal/dev/testrun/certs"
	"github.com/millrace-io/millrace/internal/network/certname"
)

// made is a certificate that signs itself, with its key.
type made struct {
	key  *ecdsa.PrivateKey
	cert *x509.Certificate
}

func make1(t *testing.T, name pkix.Name) made {
	t.Helper()
	cert, key := certs.SelfSigned(t, &x509.Certificate{Subject: name, DNSNames: []string{"localhost"}})
	return made{key, cert}
}

func (m made) pem(t *testing.T, password string) (key, cert string) {
	t.Helper()
	kind := "PRIVATE KEY"
	der, err := x509.MarshalPKCS8PrivateKey(m.key)
	if password != "" {
		kind = "ENCRYPTED PRIVATE KEY"
		der, err = pkcs8.ConvertPrivateKeyToPKCS8(m.key, []byte(password))
	}
	if err != nil {
		t.Fatal(err)
	}
	return string(pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der})), string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: m.cert.Raw}))
}

func file(t *testing.T, data []byte) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "store")
	if err := os.WriteFile(path, data, 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// settings are those that are set, and the defaults.
func settings(set map[string]string) Get {
	return func(key string) (string, bool) {
		if value, ok := set[key]; ok {
			return value, true
		}
		for _, k := range BrokerKeys() {
			if k.Name == key && k.Default != nil {
				return *k.Default, true
			}
		}
		return "", false
	}
}

func readSet(set map[string]string) (state, error) {
	t, err := NewTLS(settings(set), slog.New(slog.DiscardHandler))
	return t.state, err
}

// stores writes the key and the certificate in each form that Kafka's users have.
func stores(t *testing.T, m made) map[string]map[string]string {
	key, cert := m.pem(t, "")
	locked, _ := m.pem(t, "inner")
	p12, err := pkcs12.Modern.Encode(m.key, m.cert, nil, "outer")
	if err != nil {
		t.Fatal(err)
	}
	p12Trust, err := pkcs12.Modern.EncodeTrustStore([]*x509.Certificate{m.cert}, "outer")
	if err != nil {
		t.Fatal(err)
	}
	der, _ := x509.MarshalPKCS8PrivateKey(m.key)
	one := keystore.Certificate{Type: "X509", Content: m.cert.Raw}
	jks, jksTrust := keystore.New(), keystore.New()
	if err := jks.SetPrivateKeyEntry("node", keystore.PrivateKeyEntry{CreationTime: time.Now(), PrivateKey: der, CertificateChain: []keystore.Certificate{one}}, []byte("inner1")); err != nil {
		t.Fatal(err)
	}
	if err := jksTrust.SetTrustedCertificateEntry("ca", keystore.TrustedCertificateEntry{CreationTime: time.Now(), Certificate: one}); err != nil {
		t.Fatal(err)
	}
	var a, b bytes.Buffer
	if err := jks.Store(&a, []byte("outer1")); err != nil {
		t.Fatal(err)
	}
	if err := jksTrust.Store(&b, []byte("outer1")); err != nil {
		t.Fatal(err)
	}
	return map[string]map[string]string{
		"PEM file":            {"ssl.keystore.type": "PEM", "ssl.keystore.location": file(t, []byte(cert+key)), "ssl.truststore.type": "PEM", "ssl.truststore.location": file(t, []byte("a note\r\n"+cert))},
		"PEM, locked":         {"ssl.keystore.type": "PEM", "ssl.keystore.location": file(t, []byte(locked+cert)), "ssl.key.password": "inner"},
		"PEM text":            {"ssl.keystore.type": "PEM", "ssl.keystore.key": key, "ssl.keystore.certificate.chain": cert, "ssl.truststore.type": "PEM", "ssl.truststore.certificates": cert},
		"PEM text, one line":  {"ssl.keystore.type": "PEM", "ssl.keystore.key": strings.ReplaceAll(key, "\n", " "), "ssl.keystore.certificate.chain": strings.ReplaceAll(cert, "\n", " ")},
		"PKCS12":              {"ssl.keystore.type": "PKCS12", "ssl.keystore.location": file(t, p12), "ssl.keystore.password": "outer", "ssl.truststore.type": "PKCS12", "ssl.truststore.location": file(t, p12Trust), "ssl.truststore.password": "outer"},
		"PKCS12 named as JKS": {"ssl.keystore.location": file(t, p12), "ssl.keystore.password": "outer"},
		"JKS": {"ssl.keystore.location": file(t, a.Bytes()), "ssl.keystore.password": "outer1", "ssl.key.password": "inner1",
			"ssl.truststore.location": file(t, b.Bytes()), "ssl.truststore.password": "outer1"},
	}
}

func TestStores(t *testing.T) {
	m := make1(t, pkix.Name{CommonName: "node"})
	for name, set := range stores(t, m) {
		if set["ssl.truststore.type"] != "" || name == "JKS" {
			set["ssl.client.auth"] = "required"
		}
		s, err := readSet(set)
		if err != nil {
			t.Errorf("%s: %v", name, err)
			continue
		}
		if !s.config.Certificates[0].Leaf.Equal(m.cert) {
			t.Errorf("%s: another certificate", name)
		}
		if set["ssl.client.auth"] != "" {
			if _, err := m.cert.Verify(x509.VerifyOptions{Roots: s.config.ClientCAs, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageAny}}); err != nil {
				t.Errorf("%s: %v", name, err)
			}
		}
		for _, key := range []string{"ssl.keystore.password", "ssl.key.password", "ssl.truststore.password"} {
			if set[key] == "" {
				continue
			}
			right := set[key]
			set[key] = "wrong password"
			if _, err := readSet(set); err == nil || strings.Contains(err.Error(), "wrong password") {
				t.Errorf("%s with a wrong %s: %v", name, key, err)
			}
			set[key] = right
		}
	}
}

func TestSettingsThatCannotBe(t *testing.T) {
	m, other := make1(t, pkix.Name{CommonName: "node"}), make1(t, pkix.Name{CommonName: "other"})
	key, cert := m.pem(t, "")
	_, otherCert := other.pem(t, "")
	for _, c := range []struct {
		key, value, says string
	}{
		{"ssl.keystore.key", "", "ssl.keystore.key and ssl.keystore.certificate.chain go together"},
		{"ssl.keystore.certificate.chain", otherCert, "the private key is not that of the first certificate"},
		{"ssl.keystore.type", "JKS", "set it to PEM"},
		{"ssl.keystore.location", "/x", "ssl.keystore.location and ssl.keystore.key are both set"},
		{"ssl.client.auth", "required", "ssl.client.auth is required, which needs"},
		{"ssl.client.auth", "requested", "ssl.client.auth is requested, which needs"},
		{"ssl.truststore.location", "/nowhere/at/all", "ssl.truststore.location: open /nowhere/at/all"},
		{"ssl.enabled.protocols", "TLSv1.1", "ssl.enabled.protocols has TLSv1.1"},
		{"ssl.enabled.protocols", "", "ssl.enabled.protocols is empty"},
		{"ssl.cipher.suites", "TLS_RSA_WITH_RC4_128_SHA", "ssl.cipher.suites has TLS_RSA_WITH_RC4_128_SHA"},
		{"ssl.principal.mapping.rules", "RULE:(/a/", "ssl.principal.mapping.rules"},
	} {
		set := map[string]string{"ssl.keystore.type": "PEM", "ssl.keystore.key": key, "ssl.keystore.certificate.chain": cert}
		if _, err := readSet(set); err != nil {
			t.Fatal(err)
		}
		set[c.key] = c.value
		if _, err := readSet(set); err == nil || !strings.Contains(err.Error(), c.says) {
			t.Errorf("%s=%s: %v", c.key, c.value, err)
		}
	}
	if _, err := readSet(nil); err == nil || !strings.Contains(err.Error(), "ssl.keystore.location is not set") {
		t.Error(err)
	}
}

// A file that is half written changes nothing; once it is whole it holds.
func TestNewFilesAreTakenUp(t *testing.T) {
	before, after := make1(t, pkix.Name{CommonName: "before"}), make1(t, pkix.Name{CommonName: "after"})
	key, cert := before.pem(t, "")
	path := file(t, []byte(key+cert))
	s, err := NewTLS(settings(map[string]string{"ssl.keystore.type": "PEM", "ssl.keystore.location": path}), slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	key, cert = after.pem(t, "")
	for _, step := range []struct {
		text string
		want made
	}{{key, before}, {key + cert, after}} {
		if err := os.WriteFile(path, []byte(step.text), 0o600); err != nil {
			t.Fatal(err)
		}
		s.lastCheck = time.Time{}
		if got := s.Config().Certificates[0].Leaf; !got.Equal(step.want.cert) {
			t.Errorf("the certificate is that of %s, not of %s", got.Subject, step.want.cert.Subject)
		}
	}
}

func TestPrincipals(t *testing.T) {
	name := pkix.Name{CommonName: "Orders, Inc. ", OrganizationalUnit: []string{"Shop"}, Organization: []string{"Example"}, Country: []string{"DE"}}
	got, err := certname.Distinguished(make1(t, name).cert.RawSubject)
	if want := `CN=Orders\, Inc.\ ,OU=Shop,O=Example,C=DE`; err != nil || got != want {
		t.Errorf("%s (%v), want %s", got, err, want)
	}
	for _, c := range []struct{ rules, name, want string }{
		{"", "CN=a", "CN=a"}, {"DEFAULT", "CN=a", "CN=a"},
		{"RULE:^CN=(.*?),OU=Shop.*$/$1/", "CN=Orders,OU=Shop,O=x", "Orders"},
		{"RULE:^CN=(.*?),OU=Shop.*$/$1@shop/L, DEFAULT", "CN=Orders,OU=Shop,O=x", "orders@shop"},
		{"RULE:^CN=(.*?),OU=Shop.*$/$1/U,DEFAULT", "CN=Orders,OU=Bar", "CN=Orders,OU=Bar"},
		{"RULE:CN=(.*?)/$1/", "XCN=a", ""},                // the whole name matches, not a part of it
		{`RULE:CN=(.*)/$10\$1$7\/x/`, "CN=a", "a0$1$7/x"}, // Java's way to count
	} {
		rules, err := certname.ParseRules(c.rules)
		if err != nil {
			t.Errorf("%s: %v", c.rules, err)
			continue
		}
		if got, err := rules.Map(c.name); got != c.want || (err == nil) != (c.want != "") {
			t.Errorf("%s makes %q of %s, want %q", c.rules, got, c.name, c.want)
		}
	}
	for _, bad := range []string{"CN=a", "RULE:a/b", "RULE:a/b/X", "RULE:(?=a/b/", "DEFAULT DEFAULT"} {
		if _, err := certname.ParseRules(bad); err == nil {
			t.Errorf("%q is taken", bad)
		}
	}
}

func FuzzRules(f *testing.F) {
	f.Add("RULE:^CN=(.*?),OU=Shop.*$/$1/L,DEFAULT", "CN=a,OU=Shop")
	f.Add(`RULE:a\/(b)/$12\/$/`, "a/b")
	f.Fuzz(func(t *testing.T, text, name string) {
		if rules, err := certname.ParseRules(text); err == nil {
			if mapped, err := rules.Map(name); err == nil && mapped == "" && name != "" {
				t.Error("a principal without a name")
			}
		}
	})
}

func FuzzDistinguishedName(f *testing.F) {
	f.Add([]byte{0x30, 0})
	f.Add([]byte{0x30, 0x0d, 0x31, 0x0b, 0x30, 0x09, 0x06, 0x03, 0x55, 0x04, 0x03, 0x0c, 0x02, 'h', 'i'})
	f.Fuzz(func(t *testing.T, raw []byte) { certname.Distinguished(raw) })
}
