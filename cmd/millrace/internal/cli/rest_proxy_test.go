package cli

import (
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/cmd/millrace/internal/commandtest"
)

func TestRESTProxyFromAFileOfConfluents(t *testing.T) {
	node, nodeEnded, stopNode := start(t, "up", "--data-dir", t.TempDir(), "--listen", "127.0.0.1:0", "--http", "off", "--registry", "off", "--connect", "off", "--console", "off", "--rest-proxy", "127.0.0.1:0")
	node.Await(t, "Ctrl-C stops it.", nodeEnded)
	after := func(text, label, end string) string {
		_, rest, _ := strings.Cut(text, label)
		value, _, _ := strings.Cut(rest, end)
		return value
	}
	if got := commandtest.Get(t, after(node.String(), "REST proxy     ", "\n")+"/brokers"); got != `{"brokers":[1]}` {
		t.Errorf("the proxy of up answers %s", got)
	}
	file := filepath.Join(t.TempDir(), "kafka-rest.properties")
	write := func(text string) {
		t.Helper()
		if err := os.WriteFile(file, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	base := "bootstrap.servers=PLAINTEXT://" + after(node.String(), "Kafka clients  ", "\n") + "\nlisteners=http://127.0.0.1:0\n"
	write(base + "id=one\nschema.registry.url=\nclient.security.protocol=PLAINTEXT\nproducer.acks=1\nproducer.compression.type=lz4\nconsumer.session.timeout.ms=20000\nconsumer.threads=3\nhost.name=proxy.example\n")
	out, ended, stop := start(t, "rest-proxy", file)
	out.Await(t, "answers on ", ended)
	url := "http://" + after(out.String(), "answers on ", ".\n")
	response, err := http.Post(url+"/topics/t", "application/vnd.kafka.json.v2+json", strings.NewReader(`{"records":[{"value":1}]}`))
	if err != nil {
		t.Fatal(err)
	}
	response.Body.Close()
	if response.StatusCode != 200 {
		t.Errorf("writing is answered by %s", response.Status)
	}
	if got := commandtest.Get(t, url+"/topics/t/partitions/0/offsets"); got != `{"beginning_offset":0,"end_offset":1}` {
		t.Errorf("the offsets are %s", got)
	}
	if got := commandtest.Get(t, url+"/v3/clusters"); !strings.Contains(got, `"self":"http://proxy.example:0/v3/clusters"`) {
		t.Errorf("host.name is not in %s", got)
	}
	if err := stop(); err != nil {
		t.Error(err)
	}
	if !strings.Contains(out.String(), "consumer.threads") {
		t.Errorf("it does not name the key that it passes over: %s", out)
	}
	for text, want := range map[string]string{
		"listener=http://127.0.0.1:0\n":           "did you mean listeners?",
		"client.securty.protocol=SSL\n":           "did you mean security.protocol?",
		"api.endpoints.blocklist=api.v3.acls.*\n": "api.endpoints.blocklist is not supported",
		"producer.sasl.mechanism=PLAIN\n":         "the proxy connects with one login",
		"consumer.request.timeout.ms=soon\n":      "consumer.request.timeout.ms",
		"authentication.method=BASIC\n":           "authentication.file",
	} {
		write(base + text)
		if code, _, stderr := millrace(t, "rest-proxy", file); code == 0 || !strings.Contains(stderr, want) {
			t.Errorf("%s: code %d, said %s, want %s", text, code, stderr, want)
		}
	}
	if err := stopNode(); err != nil {
		t.Error(err)
	}
}
