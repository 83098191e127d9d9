package console

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/conformance/connect"
	"github.com/millrace-io/millrace/conformance/kafka/oracle"
	"github.com/millrace-io/millrace/conformance/node"
)

func TestApacheKafkaAndItsWorker(t *testing.T) {
	kafka := oracle.Start(t, nil).Addr
	worker := connect.StartWorker(t, connect.JVM(t), kafka, "workers")
	web := beside(t, fmt.Sprintf("kafka.bootstrap.servers=%s\nconnect.url=%s\n", kafka, worker.URL()))
	c, p := client(t, kafka), open(t, web)
	create(t, c, "lines", 1, nil)
	write(t, c, &kgo.Record{Topic: "lines", Value: []byte("{}")}, &kgo.Record{Topic: "lines", Value: []byte("tea & honey")})

	for page, text := range map[string]string{
		"/topics/lines": "tea & honey", "/topics/lines/settings": "retention.ms", "/brokers/1": "Log directories", "/groups": "workers",
		"/reassignments": "No reassignment is in progress.", "/access": "has no authorizer", "/access/quotas": "There are no quotas.",
		"/connectors": "There are no connectors.",
	} {
		p.visit(page)
		p.see(text)
		until[bool](p, page+" without an error", "!document.querySelector('.loading, .problem')")
	}
	p.visit("/access/quotas")
	p.click("Set quota")
	p.fill("Name", "User:bob")
	p.fill("Produce", "1048576\r")
	p.see("User bob")

	file := filepath.Join(t.TempDir(), "out")
	send(t, "PUT", web+"/api/connect/connect/connectors/archive/config", quote(map[string]map[string]string{"config": {
		"connector.class": "FileStreamSink", "file": file, "topics": "lines",
		"value.converter": "org.apache.kafka.connect.json.JsonConverter", "value.converter.schemas.enable": "false",
	}}))
	p.visit("/")
	p.see("connector.failed", "Unrecognized token 'tea'")
	p.click("Open the connector")
	p.see("Task 0 has failed", "Unrecognized token 'tea'")
	if out, _, err := node.Run(t, "", "connect", "list", "--url", worker.URL()); err != nil || !strings.Contains(out, "failed") {
		t.Errorf("`connect list` disagrees with the console: %s, %v", out, err)
	}

	p.click("Configure")
	p.paste("value.converter", "org.apache.kafka.connect.storage.StringConverter")
	p.click("Validate and apply")
	p.see("Configured archive.")
	worker.Until("the record in the file", func() bool {
		text, _ := os.ReadFile(file)
		return strings.Contains(string(text), "tea & honey")
	})
	until[bool](p, "the state", "document.querySelector('.facts .state').innerText === 'running'")
	p.visit("/groups/connect-archive")
	p.click("Reset offsets")
	p.see("The group belongs to the connector archive.")

	p.visit("/connectors/connect/archive")
	p.click("More actions")
	p.click("Stop")
	p.see("stopped", "The connector has no tasks.")
	p.visit("/connectors/connect/archive")
	p.see(`{"kafka_offset":2}`)
	p.click("Change")
	p.fill("Offset", `{"kafka_offset":100}`)
	p.click("Change offset")
	p.see("beyond the end")
	p.fill("Offset", `{"kafka_offset":1}`)
	p.click("Change offset")
	p.see("Changed the offset.", `{"kafka_offset":1}`)
	p.click("More actions")
	p.click("Delete")
	p.click("Delete connector")
	p.see("There are no connectors.")
}
