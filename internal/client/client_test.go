package client

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestJAAS(t *testing.T) {
	t.Setenv("KAFKA_OPTS", "")
	for text, want := range map[string]string{
		`org.x.PlainLoginModule required username="ada" password="s e;cret";`:  "ada/s e;cret",
		"org.x.PlainLoginModule  required\n username='ada'\n password=plain ;": "ada/plain",
		`M required username="a\"b" password="";`:                              `a"b/`,
		`M required username=a password=YQ==`:                                  "a/YQ==",
		``:                                                                     "SASL needs sasl.jaas.config",
		`M required username="ada`:                                             "a quote is not closed",
		`M required username`:                                                  `an option is not name="value"`,
	} {
		options, err := Properties{"sasl.jaas.config": text}.loginOptions()
		got := options["username"] + "/" + options["password"]
		if err != nil {
			got = err.Error()
		}
		if got != want && !(err != nil && strings.Contains(got, want)) {
			t.Errorf("%s: %q, want %q", text, got, want)
		}
	}
}

func TestWhatCannotBe(t *testing.T) {
	empty := filepath.Join(t.TempDir(), "empty.pem")
	os.WriteFile(empty, []byte("nothing\n"), 0o644)
	jaas := `M required username="ada" password="x";`
	for _, c := range []struct {
		want string
		p    Properties
	}{
		{"security.protocol is", Properties{"security.protocol": "TLS"}},
		{"Kafka's default is GSSAPI, which has no username", Properties{"security.protocol": "SASL_PLAINTEXT", "sasl.jaas.config": jaas}},
		{"sasl.mechanism is DIGEST-MD5; this client speaks PLAIN", Properties{"security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": "DIGEST-MD5", "sasl.jaas.config": jaas}},
		{"sasl.mechanism is GSSAPI: sasl.kerberos.service.name is not set", Properties{"security.protocol": "SASL_PLAINTEXT", "sasl.jaas.config": "M required useTicketCache=true;"}},
		{"sasl.mechanism is OAUTHBEARER: the login module names no user", Properties{"security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": "OAUTHBEARER", "sasl.jaas.config": "M required;"}},
		{"names no username", Properties{"security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": "PLAIN", "sasl.jaas.config": "M required;"}},
		{"ssl.truststore.location: open x.jks", Properties{"security.protocol": "SSL", "ssl.truststore.location": "x.jks"}},
		{"there is no trusted certificate in it", Properties{"security.protocol": "SSL", "ssl.truststore.type": "PEM", "ssl.truststore.location": empty}},
		{"one of them is missing", Properties{"security.protocol": "SSL", "ssl.keystore.certificate.chain": "nothing"}},
		{"there is no private key in it", Properties{"security.protocol": "SSL", "ssl.keystore.type": "PEM", "ssl.keystore.location": empty}},
		{"request.timeout.ms is", Properties{"request.timeout.ms": "soon"}},
	} {
		if _, err := c.p.Options(); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%v: %v, want %s", c.p, err, c.want)
		}
	}
}

func TestBootstrap(t *testing.T) {
	for value, want := range map[string]string{
		"":                "127.0.0.1:9092",
		"a:1":             "a:1",
		" a:1 , b:2,":     "a:1 b:2",
		"PLAINTEXT://a:1": "a:1",
		"[::1]:9092":      "[::1]:9092",
		"a":               `the bootstrap server "a" is not HOST:PORT`,
		"a:b":             `the bootstrap server "a:b" is not HOST:PORT`,
		"a:70000":         `the bootstrap server "a:70000" is not HOST:PORT`,
		":1":              "localhost:1",
		",":               "it is a list of HOST:PORT",
	} {
		servers, err := Properties{"bootstrap.servers": value}.Bootstrap()
		got := strings.Join(servers, " ")
		if err != nil {
			got = err.Error()
		}
		if got != want && !(err != nil && strings.Contains(got, want)) {
			t.Errorf("%q: %q, want %q", value, got, want)
		}
	}
}
