package expiry

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"
)

func TestProblems(t *testing.T) {
	now := time.Now()
	keyOf := func(name string) ed25519.PrivateKey { return ed25519.NewKeyFromSeed(fmt.Appendf(nil, "%32s", name)) }
	issue := func(name, issuer string, days int) *x509.Certificate {
		c := &x509.Certificate{Subject: pkix.Name{CommonName: name}, NotBefore: now.AddDate(-2, 0, 0), NotAfter: now.AddDate(0, 0, days)}
		parent := &x509.Certificate{Subject: pkix.Name{CommonName: issuer}}
		der, err := x509.CreateCertificate(rand.Reader, c, parent, keyOf(name).Public(), keyOf(issuer))
		if err == nil {
			c, err = x509.ParseCertificate(der)
		}
		if err != nil {
			t.Fatal(err)
		}
		return c
	}
	type list = []*x509.Certificate
	ca := func(name string, days int) *x509.Certificate { return issue(name, name, days) }
	own := list{issue("node", "a", 300)}
	for name, c := range map[string]struct {
		chain, trusted list
		want           string
	}{
		"all valid":          {own, list{ca("a", 900)}, ""},
		"its certificate":    {list{issue("node", "a", -1)}, nil, "likely the certificate of x expired on"},
		"an intermediate":    {list{issue("node", "i", 300), issue("i", "a", 1)}, nil, `likely the issuer "CN=i"`},
		"its CA":             {own, list{ca("a", 1), ca("b", 900)}, `likely the CA "CN=a"`},
		"its CA, long ago":   {own, list{ca("a", -90), ca("b", 900)}, `likely the CA "CN=a"`},
		"a renewed CA":       {own, list{ca("a", 1), ca("a", 900)}, ""},
		"a client's only CA": {nil, list{ca("a", 1)}, `likely the CA "CN=a"`},
		"another CA":         {own, list{ca("a", 900), ca("b", 1)}, `possible the CA "CN=b"`},
		"a forgotten CA":     {own, list{ca("a", 900), ca("b", -90)}, ""},
		"its CA is first":    {own, list{ca("b", 1), ca("a", 9), ca("c", 900)}, `likely the CA "CN=a"`},
	} {
		got := ""
		for _, p := range Problems([]Stores{{"x", c.chain, c.trusted}}, now) {
			got += map[use]string{possible: "possible ", likely: "likely "}[p.use] + p.Text
		}
		if !strings.HasPrefix(got, c.want) || c.want == "" && got != "" {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestReadFindsEverySettingInEveryFormat(t *testing.T) {
	const dir = "../keystore/testdata/"
	inline, err := os.ReadFile(dir + "node.pem")
	if err != nil {
		t.Fatal(err)
	}
	passwords := map[string]string{string(inline): "", dir + "node.pem": "", dir + "mixed.jks": "sécret", dir + "mixed.p12": "secret"}
	for ending, kind := range storeSettings {
		for value, password := range passwords {
			settings := map[string]string{"client." + ending: value, string(kind) + ".password": password, "ssl.key.password": "secret"}
			all, unreadable := Read("x", settings)
			if len(all) != 1 || len(unreadable) > 0 || (len(all[0].Chain) > 0) != (kind == keys) || (len(all[0].Trusted) > 0) != (kind == trust) {
				t.Errorf("%s=%.40s gives %v and %q", ending, value, all, unreadable)
			}
		}
		for _, value := range []string{dir, dir + "missing", dir + "make.sh"} {
			if _, unreadable := Read("x", map[string]string{ending: value}); len(unreadable) != 1 {
				t.Errorf("%s=%s is not reported", ending, value)
			}
		}
	}
}
