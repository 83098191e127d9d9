package gssapi

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	krb5 "github.com/jcmturner/gokrb5/v8/config"
)

func TestConfigIsReadAsMITReadsIt(t *testing.T) {
	dir := t.TempDir()
	for name, text := range map[string]string{
		"main":          "includedir DIR/d\n[libdefaults]\n default_realm = LATER\n dns_canonicalize_hostname = fallback\ninclude DIR/more\n udp_preference_limit = 1\n[realms]\n A = {\n  kdc = two\n }\n",
		"more":          "[domain_realm]\r\n .a.test = A\r\n",
		"d/first.conf":  "[libdefaults]\n default_realm = A\n[realms]\n A = {\n  auth_to_local_names = {\n   kdc = nobody\n  }\n  kdc = one\n }\n",
		"d/a.conf.orig": "[libdefaults]\n default_realm = STALE\n",
		"off":           "[libdefaults]\n dns_lookup_kdc = false\n",
		"older":         "[libdefaults]\n dns_fallback = no\n",
		"loop":          "include DIR/loop\n",
		"broken":        "include DIR/nowhere\n",
	} {
		path := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(strings.ReplaceAll(text, "DIR", dir)), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	t.Setenv("KAFKA_OPTS", "")
	for files, want := range map[string]string{
		"main": "A [[one:88 two:88]] map[.a.test:A] 1 dns=true", "nowhere off main": "A [[one:88 two:88]] map[.a.test:A] 1 dns=false", "older": "dns=false",
		"loop": "include itself", "broken": "nowhere", "nowhere": "nowhere",
	} {
		var paths []string
		for name := range strings.FieldsSeq(files) {
			paths = append(paths, filepath.Join(dir, name))
		}
		t.Setenv("KRB5_CONFIG", strings.Join(paths, string(filepath.ListSeparator)))
		cfg, err := loadConfig()
		got := fmt.Sprint(err)
		if err == nil {
			var kdcs [][]string
			for _, realm := range cfg.Realms {
				kdcs = append(kdcs, realm.KDC)
			}
			got = fmt.Sprintf("%s %v %v %d dns=%v", cfg.LibDefaults.DefaultRealm, kdcs, cfg.DomainRealm, cfg.LibDefaults.UDPPreferenceLimit, cfg.LibDefaults.DNSLookupKDC)
		}
		if !strings.Contains(got, want) {
			t.Errorf("%s: %s, want %s", files, got, want)
		}
	}
	t.Setenv("KAFKA_OPTS", "-Djava.security.krb5.conf="+filepath.Join(dir, "main"))
	if cfg, err := loadConfig(); err != nil || cfg.LibDefaults.DefaultRealm != "A" {
		t.Errorf("by Java's option: %v", err)
	}
}

func FuzzConfig(f *testing.F) {
	f.Add("[realms]\nA = {\nkdc = a}\n}\n}\n[libdefaults]\nrdns = x\n[domain_realm]\n=\n")
	f.Fuzz(func(t *testing.T, text string) {
		path := filepath.Join(t.TempDir(), "krb5.conf")
		if strings.Contains(text, "include") || os.WriteFile(path, []byte(text), 0o600) != nil {
			return // it would read other files
		}
		if p := (&profile{sections: map[string][]relation{}}); p.read(path) == nil {
			krb5.NewFromString(p.text())
		}
	})
}
