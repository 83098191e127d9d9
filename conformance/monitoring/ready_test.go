package monitoring

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/millrace-io/millrace/conformance/node"
	"github.com/millrace-io/millrace/conformance/process"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// A start script polls until a service answers, and then posts once. The broker delays the first rebalance of a group, as by default.
func TestAServiceThatAnswersIsReady(t *testing.T) {
	t.Parallel()
	n := node.Start(t, map[string]string{"group.initial.rebalance.delay.ms": "3000", "offsets.topic.num.partitions": "1"})
	for _, c := range []struct{ command, properties, poll, post, body string }{
		{"connect worker", workerProperties(t, n.Addr), "/connectors", "/connectors", sink("lines", "StringConverter")},
		{"registry", "host.name=127.0.0.1\nkafkastore.topic.replication.factor=1\nkafkastore.bootstrap.servers=" + n.Addr,
			"/subjects", "/subjects/s/versions", `{"schema": "\"int\""}`},
		{"rest-proxy", "bootstrap.servers=" + n.Addr, "/", "/v3/clusters/" + n.ClusterID + "/topics", `{"topic_name": "a"}`},
		{"console", "kafka.bootstrap.servers=" + n.Addr, "/", "/api/topics", `{"name": "b"}`},
	} {
		t.Run(c.command, func(t *testing.T) {
			t.Parallel()
			post(t, startService(t, c.command, c.properties, c.poll)+c.post, c.body)
		})
	}
}

// startService returns the URL of a service as soon as it answers at a path.
func startService(t *testing.T, command, properties, poll string) string {
	t.Helper()
	url, file := "http://"+process.FreeAddr(t), filepath.Join(t.TempDir(), "service.properties")
	if err := os.WriteFile(file, []byte("listeners="+url+"\n"+properties), 0o600); err != nil {
		t.Fatal(err)
	}
	process.Start(t, command, exec.Command(node.Binary(t), append(strings.Fields(command), file)...))
	testrun.Await(t, time.Minute, "an answer of "+command, func() bool {
		_, err := bodyOf(http.Get(url + poll))
		return err == nil
	})
	return url
}

func workerProperties(t *testing.T, brokers string) string {
	text := "group.id=workers\nkey.converter=StringConverter\nvalue.converter=StringConverter\n" +
		"offset.storage.partitions=1\nstatus.storage.partitions=1\nbootstrap.servers=" + brokers + "\nfile.connectors.directories=" + t.TempDir()
	for _, topic := range []string{"config", "offset", "status"} {
		text += fmt.Sprintf("\n%s.storage.topic=%[1]s\n%[1]s.storage.replication.factor=1", topic)
	}
	return text
}

// sink is a connector that prints the topic t.
func sink(name, converter string) string {
	return fmt.Sprintf(`{"name": %q, "config": {"connector.class": "FileStreamSink", "topics": "t", "value.converter": %q}}`, name, converter)
}

func post(t *testing.T, url, body string) {
	t.Helper()
	if _, err := bodyOf(http.Post(url, "application/json", strings.NewReader(body))); err != nil {
		t.Fatalf("POST %s: %v", url, err)
	}
}

// bodyOf reads a response, and fails unless it is a success.
func bodyOf(response *http.Response, err error) (string, error) {
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if response.StatusCode >= 300 {
		return "", fmt.Errorf("%s: %s", response.Status, body)
	}
	return string(body), err
}
