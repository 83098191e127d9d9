//go:build unix

package serve

import (
	"maps"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/services/restproxy"
	"github.com/millrace-io/millrace/kafkatest"
)

func TestTheConsumersOfAProxyWithAFileFollowItsSettings(t *testing.T) {
	for _, protocol := range []string{"classic", "consumer"} {
		synctest.Test(t, func(t *testing.T) {
			c := kafkatest.Start(t, kafkatest.InMemory())
			c.CreateTopic("t", 1)
			if err := c.Client().ProduceSync(t.Context(), &kgo.Record{Topic: "t"}).FirstErr(); err != nil {
				t.Fatal(err)
			}
			var f restProxyFile
			if err := f.read(map[string]string{"bootstrap.servers": "127.0.0.1:1", "listeners": "http://127.0.0.1:0",
				"consumer.group.protocol": protocol, "consumer.enable.auto.commit": "false",
				"consumer.auto.offset.reset": "earliest", "consumer.max.poll.records": "1"}); err != nil {
				t.Fatal(err)
			}
			if got := strings.Join(f.inert, " "); got != "consumer.max.poll.records" {
				t.Errorf("the warning names %q", got)
			}
			f.Kafka = c.KafkaOpts()
			p, err := restproxy.New(f.Config)
			if err != nil {
				t.Fatal(err)
			}
			defer p.Close()
			send := func(method, path, body string) string {
				r, w := httptest.NewRequest(method, "http://127.0.0.1/consumers/"+path, strings.NewReader(body)), httptest.NewRecorder()
				r.Header.Set("Content-Type", "application/vnd.kafka.v2+json")
				p.Handler().ServeHTTP(w, r)
				return w.Body.String()
			}
			for way, body := range map[string]string{
				"subscription": `{"topics":["t"]}`, "assignments": `{"partitions":[{"topic":"t","partition":0}]}`,
			} {
				for range 2 { // the first instance commits nothing
					send("POST", way, `{"name":"a","consumer.request.timeout.ms":20000}`)
					answer := send("POST", way+"/instances/a/"+way, body)
					if got := send("GET", way+"/instances/a/records", ""); !strings.Contains(got, `"offset":0`) {
						t.Errorf("%s with the %s protocol returned %q, and then %s", way, protocol, answer, got)
					}
					send("DELETE", way+"/instances/a", "")
				}
			}
		})
	}
}

func TestAProxyWithCredentialsIsNotOpenByAccident(t *testing.T) {
	users := filepath.Join(t.TempDir(), "users")
	if err := os.WriteFile(users, []byte("ada: honey\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	secured := map[string]string{"client.security.protocol": "SASL_PLAINTEXT", "client.sasl.mechanism": "PLAIN",
		"client.sasl.jaas.config": `org.apache.kafka.common.security.plain.PlainLoginModule required username="proxy" password="secret";`}
	for _, row := range []struct {
		client, more map[string]string
		localOnly    bool
	}{
		{client: secured, localOnly: true},
		{client: secured, more: map[string]string{"listeners": ""}, localOnly: true},
		{client: secured, more: map[string]string{"listeners": "http://0.0.0.0:8082"}},
		{client: secured, more: map[string]string{"authentication.method": "BASIC", "authentication.file": users}},
		{client: map[string]string{"client.security.protocol": "SSL"}},
		{},
	} {
		p := map[string]string{"bootstrap.servers": "127.0.0.1:1"}
		maps.Copy(p, row.client)
		maps.Copy(p, row.more)
		var f restProxyFile
		if err := f.read(p); err != nil || (f.localOnly != "") != row.localOnly {
			t.Errorf("%v: %q, %v", p, f.localOnly, err)
		}
	}
	if !hasCredentials(map[string]string{"security.protocol": "ssl", "ssl.keystore.location": "proxy.pem"}) {
		t.Error("a client certificate does not count as credentials")
	}
}
