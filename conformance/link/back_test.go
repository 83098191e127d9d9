package link

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/conformance/node"
	"github.com/millrace-io/millrace/conformance/process"
)

// TestTheWayBackToApacheKafka follows the manual with its file. Both sides have committed and aborted transactions.
func TestTheWayBackToApacheKafka(t *testing.T) {
	const topic = "orders"
	old, home := startKafka(t, nil), startMillrace(t, nil)
	old.create(topic, 1, nil)
	written, read := newLedger(), make(map[string]int)
	write := func(c *cluster, name string) {
		client := c.client(kgo.TransactionalID(name))
		for round := range 3 {
			records := []*kgo.Record{{Topic: topic, Key: fmt.Appendf(nil, "%s/%d", name, round)}}
			if !written.write(c.context(), client, true, round != 1, records) {
				t.Fatalf("%s was not written", records[0].Key)
			}
		}
	}
	write(old, "before")
	home.link("create", "eu", "--from", old.bootstrap(), "--topics", topic, "--groups", ".*")
	home.link("promote", "eu", topic, "--wait", patience.String())
	if err := home.consume(home.context(), "billing", topic, read, written.hasAll(read)); err != nil {
		t.Fatal(err)
	}
	write(home, "after")

	home.link("verify", "eu")
	failBack(t, startWayBack(t, home, old))

	written.judge(t, "the topic in Kafka", old.readAll(topic))
	if err := old.consume(old.context(), "billing", topic, read, written.hasAll(read)); err != nil {
		t.Fatal(err)
	}
	written.judge(t, "the group", read)
}

// startWayBack runs the manual's file with more lines, and returns its path.
func startWayBack(t *testing.T, home, old *cluster, more ...string) string {
	text := string(must(os.ReadFile("../../docs/examples/mirror/back-to-kafka.properties")))
	text = strings.NewReplacer("millrace-1:9092", home.bootstrap(), "kafka-1:9092", old.bootstrap()).Replace(text)
	text += strings.Join(more, "\n") + "\n"
	for _, of := range []string{"", "config.storage.", "offset.storage.", "status.storage.", "checkpoints.topic.", "heartbeats.topic.",
		"offset-syncs.topic."} {
		text += fmt.Sprintf("%sreplication.factor = %d\n", of, len(old.members))
	}
	file := filepath.Join(t.TempDir(), "back.properties")
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	process.Start(t, "mirror", exec.Command(node.Binary(t), "mirror", "run", file))
	return file
}

func failBack(t *testing.T, file string) {
	for _, args := range [][]string{{"mirror", "verify", file}, {"mirror", "promote", file, "kafka"}} {
		eventually(t, args[1], func() error {
			if out, errOut, err := node.Run(t, "", args...); err != nil {
				return fmt.Errorf("%w\n%s%s", err, out, errOut)
			}
			return nil
		})
	}
}
