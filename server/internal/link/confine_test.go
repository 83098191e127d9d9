package link

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

func TestALinkReadsOnlyWhatTheBrokerAllows(t *testing.T) {
	allowed, private := t.TempDir(), t.TempDir()
	good, bad, symlink := filepath.Join(allowed, "good"), filepath.Join(private, "bad"), filepath.Join(allowed, "symlink")
	for _, path := range []string{good, bad} {
		if err := os.WriteFile(path, []byte("key=value"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	linkErr := os.Symlink(bad, symlink)
	testrun.Needs(t, "symbolic links", linkErr == nil)
	t.Setenv("LINK_FAR", "value")
	t.Setenv("BROKER_SECRET", "value")
	providers, err := config.PropertiesOf("config.providers", "file,env",
		"config.providers.file.class", "FileConfigProvider", "config.providers.env.class", "EnvVarConfigProvider").Providers()
	if err != nil {
		t.Fatal(err)
	}
	const outside, kerberos = "is not a file below", "com.sun.security.auth.module.Krb5LoginModule required "
	keys := config.NewTable(Keys()...)
	for _, c := range []struct{ key, value, want string }{
		{"ssl.key.password", "${file:" + good + ":key}", "value"},
		{"ssl.key.password", "${env:LINK_FAR}", "value"},
		{"ssl.key.password", "${file:" + bad + ":key}", outside},
		{"ssl.key.password", "${file:" + symlink + ":key}", outside},
		{"ssl.key.password", "${env:BROKER_SECRET}", "begin with LINK_"},
		{"ssl.key.password", "${vault:" + good + ":key}", `no provider "vault"`},
		{"bootstrap.servers", "${env:LINK_FAR}", "only passwords"},
		{"ssl.keystore.location", good, good},
		{"ssl.keystore.location", allowed + "/../" + filepath.Base(private) + "/bad", outside},
		{"sasl.oauthbearer.assertion.file", bad, outside},
		{"sasl.oauthbearer.token.endpoint.url", "FILE://" + bad, outside},
		{jaasKey, kerberos + `keyTab="` + bad + `";`, outside},
		{jaasKey, kerberos + `useKeyTab=true;`, "useKeyTab needs keyTab"},
		{jaasKey, kerberos + `useTicketCache=true;`, "useTicketCache needs ticketCache"},
	} {
		resolved, err := Confinement{Providers: providers, Paths: []string{allowed}}.resolve(keys, map[string]string{c.key: c.value})
		if err == nil && resolved[c.key] != c.want || err != nil && (!strings.Contains(err.Error(), c.want) || c.want == "value" || c.want == good) {
			t.Errorf("%s=%s: got %q, %v; want %q", c.key, c.value, resolved[c.key], err, c.want)
		}
	}
	if _, err := (Confinement{}).resolve(keys, map[string]string{"ssl.truststore.location": good}); err == nil {
		t.Error("without link.allowed.paths a file is allowed")
	}
}
