package console

import (
	"path/filepath"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
)

func TestOneActionOnSeveralTopics(t *testing.T) {
	kafka, web, _ := up(t)
	c := client(t, kafka)
	for _, name := range []string{"test-a", "test-b", "orders"} {
		create(t, c, name, 1, nil)
	}
	p := open(t, web)
	p.visit("/topics")
	p.tick("Choose test-a")
	p.pictures("topics-chosen")
	p.click("Configure")
	p.fill("Settings", "cleanup.policy=compact")
	p.click("Configure 1 topic")
	p.see("compacted")

	p.fill("Find a topic", "test-")
	p.tick("Choose all that match")
	p.click("Empty")
	p.fill("Type 2 topics to confirm", "2 topics")
	p.click("Empty 2 topics")
	p.see("1 of 2 failed.", "test-a is compacted")
	p.pictures("topics-failed")
	p.click("Cancel")
	p.see("1 topic chosen")
	p.tick("Choose test-b")
	p.click("Delete")
	p.see("knows of no backup")
	p.fill("Type 2 topics to confirm", "2 topics")
	p.pictures("topics-delete")
	p.click("Delete 2 topics")
	p.see("None of 1 topic matches")
}

func TestSecretsOffsetsAndDeadLettersOfAConnector(t *testing.T) {
	kafka, web, _ := up(t)
	write(t, client(t, kafka), &kgo.Record{Topic: "lines", Value: []byte("no JSON")})
	send(t, "PUT", web+"/api/connect/connect/connectors/archive/config", quote(map[string]map[string]string{"config": {
		"connector.class": "FileStreamSink", "file": filepath.Join(t.TempDir(), "out"), "topics": "lines", "db.password": "swordfish",
		"value.converter": "org.apache.kafka.connect.json.JsonConverter", "errors.tolerance": "all",
		"errors.deadletterqueue.topic.name": "dead", "errors.deadletterqueue.topic.replication.factor": "1",
	}}))
	p := open(t, web)
	p.visit("/connectors/connect/archive")
	p.see("db.password=[hidden]", "skipped")
	p.gone("swordfish")
	p.click("Show hidden values")
	p.see("db.password=swordfish")

	p.visit("/connectors")
	p.tick("Choose archive")
	p.pictures("connectors-chosen")
	p.click("Stop")
	p.click("Stop 1 connector")
	p.see("stopped", "no tasks")
	p.click("archive")
	p.see(`{"kafka_offset":1}`)
	p.pictures("connector-offsets")
	p.click("Change")
	p.fill("Offset", `{"kafka_offset":0}`)
	p.click("Change offset")
	p.see("Changed the offset.", `{"kafka_offset":0}`)
	p.click("Reset all")
	p.fill("Type archive to confirm", "archive")
	p.click("Reset offsets")
	p.see("has stored no offsets")
	p.click("More actions")
	p.click("Replay dead letters")
	p.click("Replay")
	p.see("Put 1 record back.")
}
