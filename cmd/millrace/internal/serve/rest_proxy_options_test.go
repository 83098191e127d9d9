//go:build unix

package serve

import (
	"os"
	"slices"
	"testing"
)

func TestTheProxyReadsTheJAASFileOfItsOwnVariable(t *testing.T) {
	t.Chdir(t.TempDir())
	for name, text := range map[string]string{
		"users": "ada: secret,user\n",
		"jaas": `KafkaRest { org.eclipse.jetty.jaas.spi.PropertyFileLoginModule required file="users"; };
			KafkaClient { org.apache.kafka.common.security.plain.PlainLoginModule required username="proxy" password="secret"; };`,
		"properties": "bootstrap.servers=127.0.0.1:1\nclient.security.protocol=SASL_PLAINTEXT\nclient.sasl.mechanism=PLAIN\n" +
			"authentication.method=BASIC\nauthentication.realm=KafkaRest\nlisteners=http://127.0.0.1:0\n",
	} {
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	t.Setenv("KAFKA_OPTS", "")
	t.Setenv("KAFKAREST_OPTS", "-Djava.security.auth.login.config=jaas -Djavax.net.ssl.trustStorePassword=secret")
	f, err := loadRESTProxyFile("properties")
	if err != nil {
		t.Fatal(err)
	}
	if f.login == nil || !slices.Equal(f.inert, []string{"KAFKAREST_OPTS:-Djavax.net.ssl.trustStorePassword"}) {
		t.Errorf("the login is %v, and %q are unused", f.login, f.inert)
	}
}
