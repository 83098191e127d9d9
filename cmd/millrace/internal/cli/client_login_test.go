package cli_test

import (
	"encoding/base64"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/millrace-io/millrace/internal/network/gssapi/kdctest"
	"github.com/millrace-io/millrace/kafkatest"
)

// Our commands and Kafka's tools log in with a token of an identity provider or a ticket of a KDC. They read Kafka's client properties.
func TestCommandsLogInWithoutAPassword(t *testing.T) {
	kdc := kdctest.Start(t, "kafka/localhost", "alice")
	token := func(user string) string {
		claims := fmt.Sprintf(`{"sub":%q,"exp":%d}`, user, time.Now().Add(time.Hour).Unix())
		return base64.RawURLEncoding.EncodeToString([]byte(`{"alg":"none"}`)) + "." + base64.RawURLEncoding.EncodeToString([]byte(claims)) + "."
	}
	provider := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		id, secret, _ := r.BasicAuth()
		if secret != "secret" {
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		fmt.Fprintf(w, `{"access_token": %q}`, token(id))
	}))
	defer provider.Close()
	s := newShell(t, kafkatest.Property("listener.security.protocol.map", "PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT"),
		kafkatest.Property("sasl.enabled.mechanisms", "GSSAPI,OAUTHBEARER"), kafkatest.Property("sasl.kerberos.service.name", "kafka"),
		kafkatest.Property("listener.name.plaintext.gssapi.sasl.jaas.config", fmt.Sprintf("com.sun.security.auth.module.Krb5LoginModule required useKeyTab=true storeKey=true keyTab=%q principal=\"kafka/localhost@TEST\";", kdc.Keytab(t, "kafka/localhost"))),
		kafkatest.Property("listener.name.plaintext.oauthbearer.sasl.jaas.config", `org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required unsecuredLoginStringClaim_sub="node";`),
		kafkatest.Property("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"), kafkatest.Property("super.users", "User:alice;User:ANONYMOUS"))
	dir := t.TempDir()
	write := func(name, text string) string {
		file := filepath.Join(dir, name)
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return file
	}
	const (
		oauth    = "sasl.mechanism=OAUTHBEARER\nsasl.jaas.config=org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required "
		handler  = "sasl.login.callback.handler.class=org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginCallbackHandler\nsasl.oauthbearer.token.endpoint.url="
		kerberos = "sasl.mechanism=GSSAPI\nsasl.kerberos.service.name=kafka\nsasl.jaas.config=com.sun.security.auth.module.Krb5LoginModule required "
	)
	for i, c := range []struct{ properties, fails string }{
		{kerberos + fmt.Sprintf("useKeyTab=true keyTab=%q principal=\"alice@TEST\";\n", kdc.Keytab(t, "alice")), ""},
		{kerberos + fmt.Sprintf("useTicketCache=true ticketCache=%q;\n", kdc.Cache(t, "alice")), ""},
		{oauth + "unsecuredLoginStringClaim_sub=\"alice\";\n", ""},
		{oauth + "clientId=\"alice\" clientSecret=\"secret\";\n" + handler + provider.URL + "\n", ""},
		{oauth + ";\n" + handler + "file://" + filepath.ToSlash(write("token", token("alice"))) + "\n", ""},

		{kerberos + fmt.Sprintf("useKeyTab=true keyTab=%q principal=\"bob@TEST\";\n", kdc.Keytab(t, "bob")), "the client cannot log in: bob@TEST cannot log in to the KDC"},
		{oauth + "clientId=\"alice\" clientSecret=\"guess\";\n" + handler + provider.URL + "\n", "the client cannot log in: the identity provider at " + provider.URL + " gives no token: 401 Unauthorized"},
		{oauth + "unsecuredLoginStringClaim_sub=\"alice\" unsecuredLoginLifetimeSeconds=\"-60\";\n", "SASL Authentication failed"},
	} {
		file := write(fmt.Sprintf("%d.properties", i), "security.protocol=SASL_PLAINTEXT\n"+c.properties)
		code, stdout, stderr := s.tool("", "kafka-acls", "--bootstrap-server", s.cluster.Addrs()[0], "--command-config", file, "--list")
		if (code == 0) != (c.fails == "") || !strings.Contains(stdout+stderr, c.fails) {
			t.Errorf("%s\ncode %d\n%s%s\nwant %s", c.properties, code, stdout, stderr, c.fails)
		}
		code, stdout, stderr = s.try("", "topic", "create", fmt.Sprint("t", i), "--command-config", file)
		if (code == 0) != (c.fails == "") || c.fails == "" && stderr != "" || !strings.Contains(stdout+stderr, c.fails) {
			t.Errorf("%s\ncode %d\n%s%s\nwant %s", c.properties, code, stdout, stderr, c.fails)
		}
	}
}
