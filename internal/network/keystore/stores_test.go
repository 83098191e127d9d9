package keystore

import (
	"bytes"
	"crypto/rc4"
	"crypto/sha1"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"software.sslmate.com/src/go-pkcs12"
)

// reader reads pairs of keys without their "ssl." and values, and collects its warnings.
func reader(pairs ...string) (Reader, *bytes.Buffer) {
	set := map[string]string{}
	for i := 0; i < len(pairs); i += 2 {
		set["ssl."+pairs[i]] = pairs[i+1]
	}
	var log bytes.Buffer
	return Reader{func(key string) (string, bool) { value, ok := set[key]; return value, ok }, slog.New(slog.NewTextHandler(&log, nil))}, &log
}

func fixture(t testing.TB, name string) []byte {
	t.Helper()
	data, err := os.ReadFile(filepath.Join("testdata", name))
	if err != nil {
		t.Fatal(err)
	}
	return data
}

func written(t *testing.T, data []byte) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "store")
	if err := os.WriteFile(path, data, 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// keysIn returns the common name and the length of the chain of each key, or the error.
func keysIn(r Reader) string {
	keys, err := r.keys()
	if err != nil {
		return err.Error()
	}
	var all []string
	for _, k := range keys {
		all = append(all, fmt.Sprintf("%s/%d", k.Leaf.Subject.CommonName, len(k.Certificate)))
	}
	return "[" + strings.Join(all, " ") + "]"
}

func trustIn(r Reader) string {
	t, err := r.trust()
	if err != nil {
		return err.Error()
	}
	var all []string
	for _, c := range t.roots {
		all = append(all, c.Subject.CommonName)
	}
	return fmt.Sprint(all)
}

func TestStoresOfKeytoolAndOpenSSL(t *testing.T) {
	const wrong = "the password is wrong"
	for _, c := range []struct{ file, password, keys, trust string }{
		{"mixed.p12", "secret", "[b/1 a/1]", "[ca a b]"}, // a has expired
		{"mixed.p12", "other", wrong, wrong},
		{"mixed.p12", "", wrong, "the password of the store is not set"},
		{"mixed.jks", "", wrong, "[ca a b]"},
		{"mixed.jks", "sécret", "[b/1 a/1]", "[ca a b]"},
		{"mixed.jks", "other", wrong, wrong},
		{"legacy.p12", "secret", "[node/2]", "[node]"}, // the issuer of a key is not trusted
		{"unmarked.p12", "secret", "it has no key", "none of its certificates is marked as trusted"},
		{"ca.pem", "", "set ssl.keystore.type=PEM", "set ssl.truststore.type=PEM"},
	} {
		path := filepath.Join("testdata", c.file)
		r, log := reader("keystore.location", path, "keystore.password", c.password, "key.password", "secret", "truststore.location", path, "truststore.password", c.password)
		if keys, trust := keysIn(r), trustIn(r); !strings.Contains(keys, c.keys) || !strings.Contains(trust, c.trust) || log.Len() > 0 {
			t.Errorf("%s with %q: keys %s, trust %s, log %s", c.file, c.password, keys, trust, log)
		}
	}
}

// loose encodes a value as Bouncy Castle does: with indefinite lengths, and octet strings in pieces.
func loose(t *testing.T, der []byte) (ber []byte) {
	for len(der) > 0 {
		var v asn1.RawValue
		var err error
		if der, err = asn1.Unmarshal(der, &v); err != nil {
			t.Fatal(err)
		}
		switch {
		case v.IsCompound:
			ber = append(append(append(ber, v.FullBytes[0], berLong), loose(t, v.Bytes)...), 0, 0)
		case v.Tag == asn1.TagOctetString && len(v.Bytes) > 100:
			head, _ := asn1.Marshal(v.Bytes[:100])
			tail, _ := asn1.Marshal(v.Bytes[100:])
			ber = append(append(append(append(ber, berCompound|asn1.TagOctetString, berLong), head...), tail...), 0, 0)
		default:
			ber = append(ber, v.FullBytes...)
		}
	}
	return ber
}

func TestStoresOfAnotherWriter(t *testing.T) {
	r, _ := reader("keystore.location", "testdata/legacy.p12", "keystore.password", "secret")
	keys, err := r.keys()
	if err != nil {
		t.Fatal(err)
	}
	for name, encoder := range map[string]*pkcs12.Encoder{"RC2": pkcs12.LegacyRC2, "DES": pkcs12.LegacyDES, "AES": pkcs12.Modern2023, "PBMAC1": pkcs12.Modern2026, "open": pkcs12.Passwordless} {
		for _, password := range []string{"", "päss€"} {
			if name == "open" && password != "" {
				continue
			}
			data, err := encoder.Encode(keys[0].PrivateKey, keys[0].Leaf, []*x509.Certificate{issue(nil, "further link").Certificate}, password)
			if err != nil {
				t.Fatal(err)
			}
			for _, form := range [][]byte{data, loose(t, data)} {
				r, _ := reader("keystore.location", written(t, form), "keystore.password", password, "key.password", map[bool]string{true: "stale"}[password != ""])
				if got := keysIn(r); got != "[node/2]" {
					t.Errorf("%s with %q: %s", name, password, got)
				}
			}
		}
	}
}

func TestAnEmptyPasswordWithoutItsZero(t *testing.T) {
	parameters := struct {
		Salt       []byte
		Iterations int
	}{[]byte("salt"), 1}
	value := must(asn1.Marshal("a value"))
	data := make([]byte, len(value))
	must(rc4.NewCipher(derivePKCS12(sha1.New, nil, parameters.Salt, 1, forKey, 16))).XORKeyStream(data, value)
	algorithm := pkix.AlgorithmIdentifier{Algorithm: []int{1, 2, 840, 113549, 1, 12, 1, 1}, Parameters: asn1.RawValue{FullBytes: must(asn1.Marshal(parameters))}}
	if plain, err := decrypt(algorithm, data, ""); !bytes.Equal(plain, value) {
		t.Errorf("%q, %v", plain, err)
	}
}

func TestEncryptedKeys(t *testing.T) {
	refused := map[string]string{"PBE-SHA1-2DES": "1.2.840.113549.1.12.1.4 is not supported", "traditional": "openssl pkcs8 -topk8"}
	for way := range strings.FieldsSeq("PBE-SHA1-3DES PBE-MD5-DES PBE-SHA1-RC2-40 PBE-SHA1-RC2-128 PBE-SHA1-RC4-40 PBE-SHA1-RC4-128 PBES2 scrypt PBE-SHA1-2DES traditional") {
		for password, want := range map[string]string{"secret": "[node/1]", "other": "password"} {
			if refused[way] != "" {
				want = refused[way]
			}
			r, _ := reader("keystore.type", "PEM", "keystore.key", string(fixture(t, "key-"+way+".pem")), "keystore.certificate.chain", string(fixture(t, "node.pem")), "key.password", password)
			if got := keysIn(r); !strings.Contains(got, want) {
				t.Errorf("%s with %q: %s", way, password, got)
			}
		}
	}
}

func TestAnUnusableCertificateIsLeftOutWithAWarning(t *testing.T) {
	const broken = "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n"
	r, log := reader("truststore.type", "PEM", "truststore.certificates", broken+string(fixture(t, "ca.pem")))
	if got := trustIn(r); got != "[ca]" || !strings.Contains(log.String(), "block 1") {
		t.Errorf("%s, log %s", got, log)
	}
	r, _ = reader("truststore.type", "PEM", "truststore.certificates", broken)
	if got := trustIn(r); !strings.Contains(got, "malformed") {
		t.Error(got)
	}
}

func TestListsOfProtocolsAndSuites(t *testing.T) {
	for _, c := range []struct{ protocols, suites, want, warning string }{
		{"TLSv1.2,TLSv1.1,TLSv1", "", "303 303 []", "ignoring TLSv1.1, TLSv1"},
		{"TLSv1.1", "", "has TLSv1.1 alone", ""},
		{"TLSv1.2,TLSv1.3", "TLS_DHE_RSA_WITH_AES_128_GCM_SHA256,TLS_RSA_WITH_3DES_EDE_CBC_SHA,TLS_RSA_WITH_AES_128_GCM_SHA256", "303 303 [9c]", "ignoring TLS_DHE_RSA_WITH_AES_128_GCM_SHA256, TLS_RSA_WITH_3DES_EDE_CBC_SHA"},
		{"TLSv1.2,TLSv1.3", "TLS_AES_256_GCM_SHA384", "304 304 []", "also allowing TLS_AES_128_GCM_SHA256"},
		{"TLSv1.2", "TLS_AES_256_GCM_SHA384", "no suite for the versions", ""},
	} {
		r, log := reader("enabled.protocols", c.protocols, "cipher.suites", c.suites)
		var config tls.Config
		err := r.Protocols(&config)
		got := fmt.Sprintf("%x %x %x", config.MinVersion, config.MaxVersion, config.CipherSuites)
		if err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, c.want) || !strings.Contains(log.String(), c.warning) {
			t.Errorf("%s with %s: %s, log %s", c.protocols, c.suites, got, log)
		}
	}
}

func FuzzStores(f *testing.F) {
	for _, name := range []string{"mixed.p12", "legacy.p12", "key-PBE-MD5-DES.pem"} {
		f.Add(fixture(f, name))
	}
	f.Add([]byte{0x30, 0x80, 0x24, 0x80, 4, 1, 1, 0, 0, 0, 0})
	f.Fuzz(func(t *testing.T, data []byte) {
		store, _ := readPKCS12(data, "secret", false)
		for _, key := range append(store.keys, readPEM(data).keys...) {
			key.certificate("secret", "")
		}
	})
}
