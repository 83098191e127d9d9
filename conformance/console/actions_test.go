package console

import (
	"fmt"
	"path/filepath"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/conformance/process"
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
	file := filepath.Join(t.TempDir(), "out")
	configure := func(queue string) {
		send(t, "PUT", web+"/api/connect/connect/connectors/archive/config", quote(map[string]map[string]string{"config": {
			"connector.class": "FileStreamSink", "file": file, "topics": "lines", "db.password": "swordfish",
			"value.converter": "org.apache.kafka.connect.json.JsonConverter", "errors.tolerance": "all",
			"errors.deadletterqueue.topic.name": queue, "errors.deadletterqueue.topic.replication.factor": "1",
		}}))
	}
	configure("dead")
	p := open(t, web)
	p.visit("/topics/connect-configs")
	p.see("connector-archive", "[hidden]")
	until[bool](p, "records without the password", `!(await (await fetch('/api/topics/connect-configs/records')).text()).includes('swordfish')`)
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
	p.see("up to 1 record of dead")
	configure("other")
	p.click("Replay")
	p.see("has changed since the preview", "There is no topic other.")
	p.click("Close")
	configure("dead")
	p.click("More actions")
	p.click("Replay dead letters")
	p.click("Replay")
	p.see("Put 1 record back.")
}

func TestABadRecordIsShownAndSkipped(t *testing.T) {
	kafka, web, _ := up(t)
	write(t, client(t, kafka), &kgo.Record{Topic: "lines", Value: []byte("a stray line")})
	send(t, "PUT", web+"/api/connect/connect/connectors/archive/config", quote(map[string]map[string]string{"config": {
		"connector.class": "FileStreamSink", "file": filepath.Join(t.TempDir(), "out"), "topics": "lines", "errors.restart": "none",
	}}))
	p := open(t, web)
	p.visit("/connectors/connect/archive")
	p.see("topic lines, partition 0, offset 0")
	p.click("Skip record")
	p.see("a stray line", "no dead-letter queue")
	p.click("Skip this record")
	p.see("were skipped (the last is lines-0@0)")
}

// hold keeps the page's requests to addresses with an ending back, until the result is called.
func (p *tab) hold(ending string) (release func()) {
	until[bool](p, "hold requests", `(() => {
  const fetch = window.fetch, gate = new Promise(resolve => { window.release = resolve })
  window.fetch = (url, options) => url.split('?')[0].endsWith(`+quote(ending)+`) ? gate.then(() => fetch(url, options)) : fetch(url, options)
  return true
})()`)
	return func() { until[bool](p, "release requests", "window.release() ?? true") }
}

func TestAnActionOnSeveralRowsDoesWhatItsDialogShows(t *testing.T) {
	worker := process.FreeAddr(t)
	kafka, web, _ := up(t, "--connect", worker)
	c := client(t, kafka)
	create(t, c, "a", 1, nil)
	create(t, c, "b", 1, map[string]*string{"min.compaction.lag.ms": new("5000")})
	begin := func(t *testing.T) *tab {
		p := open(t, web)
		p.visit("/topics")
		p.tick("Choose a")
		p.tick("Choose b")
		return p
	}
	t.Run("corrected settings reach all rows", func(t *testing.T) {
		p := begin(t)
		p.click("Configure")
		p.fill("Settings", "max.compaction.lag.ms=1000")
		p.click("Configure 2 topics")
		p.see("1 of 2 failed.")
		p.fill("Settings", "max.compaction.lag.ms=9000")
		p.click("Configure 2 topics")
		p.see("Configure 2 topics: done.")
		value := `(await (await fetch('/api/topics/a/configs')).json()).configs.find(c => c.name === 'max.compaction.lag.ms').value`
		if got := until[string](p, "the setting", value); got != "9000" {
			t.Errorf("a has %s", got)
		}
	})
	t.Run("a deletion waits for its warnings, and ends with its dialog", func(t *testing.T) {
		p := begin(t)
		release := p.hold("/b/backup")
		p.click("Delete")
		p.fill("Type 2 topics to confirm", "2 topics")
		const disabled = `document.querySelector('dialog button.danger').disabled`
		if until[string](p, "the button", "String("+disabled+")") != "true" {
			t.Error("the button works before the warnings are there")
		}
		release()
		until[bool](p, "the button works", "!"+disabled)
		release = p.hold("/topics/a")
		p.click("Delete 2 topics")
		p.see("Working…")
		p.keys("\x1b\x1b\x1b") // a page can refuse only the first Escape
		until[bool](p, "the dialog closes", "!document.querySelector('dialog')")
		release()
		p.see("Delete 2 topics: stopped after 1.")
		p.visit("/topics")
		p.tick("Choose b")
	})
	t.Run("connectors of one name show their clusters", func(t *testing.T) {
		send(t, "PUT", web+"/api/connect/connect/connectors/archive/config", fileSink(filepath.Join(t.TempDir(), "out"), "b"))
		p := open(t, beside(t, fmt.Sprintf("kafka.bootstrap.servers=%s\nconnect.old.url=http://%s\nconnect.new.url=http://%[2]s\n", kafka, worker)))
		p.visit("/connectors")
		p.tick("Choose archive (old)")
		p.click("Delete")
		p.see("archive (old)")
	})
}
