//go:build unix

package cli

import (
	"encoding/pem"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/cmd/millrace/internal/commandtest"
)

func consoleFileWriter(t *testing.T) func(name, text string) string {
	dir := t.TempDir()
	return func(name, text string) string {
		t.Helper()
		file := filepath.Join(dir, name)
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return file
	}
}

// Browsers go to the identity provider, and scripts send a password. No request here reaches a broker.
func TestConsoleWithClustersAndSignOn(t *testing.T) {
	provider := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprintf(w, `{"issuer":%q,"authorization_endpoint":%[1]q,"token_endpoint":%[1]q,"jwks_uri":%[1]q}`, "https://"+r.Host)
	}))
	defer provider.Close()
	write := consoleFileWriter(t)
	authority := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: provider.Certificate().Raw})
	out, ended, stop := start(t, "console", write("console.properties", fmt.Sprintf(`listeners=http://127.0.0.1:0
public.url=https://tools.test/kafka
clusters=eu,us
cluster.eu.name=Europe
cluster.eu.kafka.bootstrap.servers=%[1]s
cluster.us.kafka.bootstrap.servers=%[1]s
cluster.us.read.only=true
authentication.method=BASIC
authentication.file=%s
rights.file=%s
oidc.issuer=%s
oidc.client.id=console
oidc.scopes=email, groups
oidc.ssl.truststore.type=PEM
oidc.ssl.truststore.location=%s
`, provider.Listener.Addr(), write("users", "robot: oil,ops\n"), write("rights", "role.ops.user.groups=ops\nrole.ops.manage=topic:a*\n"),
		provider.URL, write("ca.pem", string(authority)))))
	out.Await(t, "answers on ", ended)
	out.Await(t, ".\n", ended)
	url := strings.TrimSuffix(after(out, "answers on "), ".")
	for path, want := range map[string]string{
		"/kafka/clusters/eu/api/session": `"name":"Europe","url":"/kafka/clusters/eu/"`,
		"/api/session":                   `"level":"manage","pattern":"a*"`,
		"/clusters/us/api/session":       `"level":"read","pattern":"a*"`,
	} {
		if got := commandtest.Get(t, strings.Replace(url, "//", "//robot:oil@", 1)+path); !strings.Contains(got, want) {
			t.Errorf("%s is %s, want %s", path, got, want)
		}
	}
	for _, c := range []struct {
		login, accept, location string
		status                  int
	}{{"", "text/html", "scope=openid+email+groups", 303}, {"", "*/*", "", 401}, {"robot:water", "text/html", "", 401}} {
		request, err := http.NewRequest("GET", url+"/kafka/", nil)
		if err != nil {
			t.Fatal(err)
		}
		if name, password, given := strings.Cut(c.login, ":"); given {
			request.SetBasicAuth(name, password)
		}
		request.Header.Set("Accept", c.accept)
		answer, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(request)
		if err != nil {
			t.Fatal(err)
		}
		if answer.Body.Close(); answer.StatusCode != c.status || !strings.Contains(answer.Header.Get("Location"), c.location) {
			t.Errorf("%+v: %s %v", c, answer.Status, answer.Header)
		}
	}
	if err := stop(); err != nil {
		t.Error(err)
	}
}

func TestConsoleRefusesWrongAccessSettings(t *testing.T) {
	write := consoleFileWriter(t)
	const one = "clusters=eu\ncluster.eu.kafka.bootstrap.servers=127.0.0.1:1\n"
	signOn := "oidc.client.id=c\npublic.url=https://c.test\nrights.file=" + write("rights", "role.a.users=*\nrole.a.read=*\n") + "\noidc.issuer="
	for _, c := range [][2]string{
		{one + "cluster.us.name=x", "the key clusters does not list us"},
		{one + "cluster.eu.nam=x", "did you mean cluster.eu.name?"},
		{one + "cluster.eu.bootstrap.servers=x", "as in cluster.eu.kafka.bootstrap.servers"},
		{one + "kafka.client.id=x", "write cluster.eu.kafka.client.id"},
		{one + "cluster.name=x", "write cluster.eu.name"},
		{one + "cluster.eu.read.only=perhaps", "cluster.eu: read.only"},
		{"clusters=eu", "cluster.eu: kafka.bootstrap.servers is not set"},
		{"clusters=e/u\ncluster.e/u.kafka.bootstrap.servers=127.0.0.1:1", `the id of a cluster is "e/u"`},
		{"public.url=tools.test/kafka", "the public URL is"},
		{`public.url=https://tools.test/a"b`, "the public URL is"},
		{"oidc.isuer=x", "did you mean oidc.issuer?"},
		{"oidc.client.secret=x", "needs oidc.issuer"},
		{"oidc.issuer=https://i.test\noidc.client.id=c\npublic.url=https://c.test", "needs rights.file"},
		{signOn + "http://i.test", "https:// URL"},
		{signOn + "https://i.test\noidc.session.ms=5", "oidc.session.ms"},
		{signOn + "https://i.test\noidc.ssl.trustore.type=PEM", "did you mean oidc.ssl.truststore.type?"},
		{signOn + "https://i.test\nauthentication.skip.paths=/*", "do not go with oidc.issuer"},
		{"rights.file=" + write("wrong", "role.a.users=*\nrole.a.reed=*\n"), "line 2: role.a.reed: unknown key"},
	} {
		code, _, said := millrace(t, "console", write("console.properties", "listeners=http://127.0.0.1:0\n"+c[0]))
		if code == 0 || !strings.Contains(said, c[1]) {
			t.Errorf("%s: code %d, said %s, want %s", c[0], code, said, c[1])
		}
	}
}
