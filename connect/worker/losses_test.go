package worker_test

import (
	"cmp"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/rules/finding"
	"github.com/millrace-io/millrace/kafkatest"
)

func (n *node) awaitText(path, want string) (text string) {
	n.t.Helper()
	await(n.t, want+" in "+path, func() bool {
		_, text = n.call("GET", path, "")
		return strings.Contains(text, want)
	})
	return text
}

func writeRecord(t *testing.T, c *kafkatest.Cluster, topic, key, value string) {
	r := &kgo.Record{Topic: topic, Value: []byte(value)}
	if key != "" {
		r.Key = []byte(key)
	}
	if err := c.Client().ProduceSync(t.Context(), r).FirstErr(); err != nil {
		t.Fatal(err)
	}
}

func TestASkipLeavesOutExactlyTheBadRecord(t *testing.T) {
	c, file := kafkatest.Start(t), filepath.Join(t.TempDir(), "out")
	c.CreateTopic("events", 1)
	for _, value := range []string{"0", "1", "oops", "3", "again", "5"} {
		writeRecord(t, c, "events", "", value)
	}
	n := start(t, c, map[string]string{"offset.storage.file.filename": file + ".offsets"})
	n.put("s", map[string]string{"connector.class": "FileStreamSink", "topics": "events", "file": file, "errors.restart": "none",
		"value.converter": "JsonConverter", "value.converter.schemas.enable": "false", "errors.deadletterqueue.topic.name": "dead"})
	skip := func(offset int) {
		if code, text := n.call("POST", "/connectors/s/skip", fmt.Sprintf(`{"topic":"events","partition":0,"offset":%d}`, offset)); code != 202 {
			t.Fatalf("%d %s", code, text)
		}
	}
	n.awaitText("/connectors/s/status", "topic events, partition 0, offset 2")
	skip(1) // a good record is not skipped, even on request
	n.awaitText("/connectors/s/skip", `"value":"b29wcw=="`)
	skip(2)
	n.awaitText("/connectors/s/skip", `"offset":4`)
	skip(4)
	n.awaitText("/connectors/s/offsets", `"kafka_offset":6`)
	if got := slices.Compact(slices.Sorted(strings.FieldsSeq(read(file)))); !slices.Equal(got, []string{"0", "1", "3", "5"}) {
		t.Errorf("the sink has %q", got)
	}
	if _, text := n.call("GET", "/connectors/s/explain", ""); !strings.Contains(text, "events-0@4). They are in the dead-letter queue dead") {
		t.Errorf("the offset was committed before the finding: %s", text)
	}
	n.put("dead", map[string]string{"connector.class": "FileStreamSink", "topics": "dead", "file": file + ".dead"})
	await(t, "the dead letters", func() bool { return strings.Contains(read(file+".dead"), "oops\nagain\n") })
}

func TestALossOutlastsItsWorkerUntilItIsDismissed(t *testing.T) {
	const truncation = `{"schema":{"type":"struct","name":"t.Envelope","fields":[{"field":"op","type":"string"},
		{"field":"after","type":"struct","optional":true,"fields":[]},{"field":"source","type":"struct","fields":[]}]},
		"payload":{"op":"t","source":{}}}`
	const plain = `{"schema":null,"payload":1}`
	key := func(kind string) string {
		return `{"schema":{"type":"struct","name":"t.Key","fields":[{"field":"id","type":"` + kind + `"}]},"payload":{"id":1}}`
	}
	cases := map[string]struct {
		partitions           int32
		settings, key, value string
		finding              string
	}{
		"unwrapped": {1, "transforms=x transforms.x.type=ExtractNewRecordState", "", truncation, "x has dropped a truncate event"},
		"extracted": {1, "transforms=x transforms.x.type=ExtractField$Value transforms.x.field=after", "", truncation, "x has dropped"},
		"filtered":  {1, "transforms=x transforms.x.type=Filter", "", truncation, ""},
		"stored":    {1, "transforms=x transforms.x.type=DropHeaders transforms.x.headers=h", "", truncation, ""},
		"tolerated": {1, "errors.tolerance=all", "", "oops", "Invalid records of the topic tolerated were skipped"},
		"rekeyed":   {3, "", key("int64"), plain, "The schema of the keys of rekeyed has changed"},
		"same-key":  {3, "", key("int32"), plain, ""},
		"ordered":   {1, "", key("int64"), plain, ""},
	}
	c, dir := kafkatest.Start(t), t.TempDir()
	// session runs a new worker until each sink has committed so many records.
	session := func(records int) *node {
		n := start(t, c, map[string]string{"offset.storage.file.filename": filepath.Join(dir, "offsets")})
		for name, test := range cases {
			props := map[string]string{"connector.class": "FileStreamSink", "topics": name, "file": filepath.Join(dir, name),
				"key.converter": "JsonConverter", "value.converter": "JsonConverter"}
			for setting := range strings.FieldsSeq(test.settings) {
				key, value, _ := strings.Cut(setting, "=")
				props[key] = value
			}
			n.put(name, props)
		}
		for name := range cases {
			n.awaitText("/connectors/"+name+"/explain", "It runs")
			await(t, "the offsets of "+name, func() bool {
				_, text := n.call("GET", "/connectors/"+name+"/offsets", "")
				return strings.Count(text, `"kafka_offset":1`)+2*strings.Count(text, `"kafka_offset":2`) == records
			})
		}
		return n
	}
	for name, test := range cases {
		c.CreateTopic(name, test.partitions)
		writeRecord(t, c, name, key("int32"), `{"schema":null,"payload":{"after":1}}`)
	}
	session(1).Close()
	for name, test := range cases {
		writeRecord(t, c, name, test.key, test.value)
	}
	session(2).Close()
	t.Cleanup(finding.Hasten(finding.ConnectorNeedsAttention, 600))
	n := session(2)
	await(t, "a warning only for the losses that no setting asks for", func() bool {
		_, text := n.call("GET", "/findings", "")
		return strings.Count(text, `needs_attention","severity":"note"`) == 3 && strings.Count(text, `needs_attention","severity":"warning"`) == 1
	})
	for name, test := range cases {
		_, text := n.call("GET", "/connectors/"+name+"/explain", "")
		if !strings.Contains(text, cmp.Or(test.finding, `"findings":[]`)) {
			t.Errorf("%s: %s", name, text)
		}
		n.call("POST", "/connectors/"+name+"/verify", `{"step":"dismiss","sink":"`+name+`"}`)
		n.awaitText("/connectors/"+name+"/explain", `"findings":[]`)
	}
}

// The offsets are those of a worker of 0.7.0 whose sink has seen the first two records.
func TestAColumnStaysWithheldAfterAnUpgrade(t *testing.T) {
	c, file := kafkatest.Start(t), filepath.Join(t.TempDir(), "out")
	c.CreateTopic("t", 1)
	if err := os.WriteFile(file+".offsets", []byte(read("testdata/withheld-0.7.0.offsets")), 0o600); err != nil {
		t.Fatal(err)
	}
	records := 0
	// write sends a change event whose two rows have an id and one more column.
	write := func(column, value string) {
		records++
		row := fmt.Sprintf(`"type":"struct","name":"t.Value","optional":true,"fields":[{"field":"id","type":"int32"},{"field":%q,"type":"string"}]`, column)
		writeRecord(t, c, "t", "", fmt.Sprintf(`{"schema":{"type":"struct","fields":[{"field":"before",%[1]s},{"field":"after",%[1]s}]},
			"payload":{"before":%[2]s,"after":%[2]s}}`, row, fmt.Sprintf(`{"id":%d,%q:%q}`, records, column, value)))
	}
	// run restarts the worker, and returns the findings of the sink once it has all records.
	run := func(name string, settings ...string) string {
		n := start(t, c, map[string]string{"offset.storage.file.filename": file + ".offsets"})
		defer n.Close()
		n.put(name, connect.Config{}.With("connector.class", "FileStreamSink", "topics", "t", "file", file, "value.converter", "JsonConverter",
			"transforms", "row,m", "transforms.row.type", "ExtractField$Value", "transforms.row.field", "after",
			"transforms.m.type", "MaskField$Value", "transforms.m.fields", "ssn").With(settings...).Map())
		n.awaitText("/connectors/"+name+"/offsets", fmt.Sprintf(`"kafka_offset":%d`, records))
		_, text := n.call("GET", "/connectors/"+name+"/explain", "")
		n.call("POST", "/connectors/"+name+"/verify", `{"step":"dismiss","sink":"`+name+`"}`)
		return text
	}
	const finding = `has left out the column \"tax_id\" of t`
	write("ssn", "secret")
	for _, step := range []struct {
		value    string
		settings []string
		reported bool
		written  string
	}{
		{"secret", nil, true, "{id=2}"},
		{"secret", []string{"transforms.row.field", "before"}, true, "{id=3}"},
		{"secret", []string{"transforms.m.fields", "ssn,tax_id"}, false, "{id=4,tax_id=}"},
		{"confirmed", []string{"transforms", "row,m,c", "transforms.c.type", "ReplaceField$Value", "transforms.c.renames", "tax_id:tax_id"},
			false, "{id=5,tax_id=confirmed}"},
		{"open", nil, false, "{id=6,tax_id=open}"},
	} {
		write("tax_id", step.value)
		text, got := run("s", step.settings...), read(file)
		if strings.Contains(text, finding) != step.reported || strings.Contains(got, "secret") || !strings.Contains(got, step.written) {
			t.Fatalf("with %q the sink has\n%s\nand explains %s", step.settings, got, text)
		}
	}
}

func TestFlattenDoesNotFailForAdditionalProperties(t *testing.T) {
	const schema = `{"type":"object","properties":{"id":{"type":"string"},"tags":{"type":"object","additionalProperties":{"type":"string"}}}}`
	registry := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprintf(w, `{"schemaType":"JSON","schema":%q}`, schema)
	}))
	defer registry.Close()
	c, file := kafkatest.Start(t), filepath.Join(t.TempDir(), "out")
	c.CreateTopic("t", 1)
	writeRecord(t, c, "t", "", "\x00\x00\x00\x00\x01"+`{"id":"first","tags":{"a":"b"}}`)
	n := start(t, c, nil)
	n.put("s", map[string]string{"connector.class": "FileStreamSink", "topics": "t", "file": file, "value.converter": "JsonSchemaConverter",
		"value.converter.schema.registry.url": registry.URL, "value.converter.json.fail.unknown.properties": "false",
		"transforms": "f", "transforms.f.type": "Flatten$Value"})
	await(t, "the record", func() bool { return strings.Contains(read(file), "first") })
	n.awaitText("/connectors/s/explain", "the converter has dropped")
}

func TestASinkStopsAtAConvertedTimeThatALaterTransformMakesAnotherKey(t *testing.T) {
	c := kafkatest.Start(t)
	c.CreateTopic("t", 1)
	writeRecord(t, c, "t", "", `{"at":"00.12","id":1}`)
	n := start(t, c, nil)
	for name, s := range map[string]struct{ order, key, mode, want string }{
		"unset":   {"time,key", "at", "", ""},
		"exact":   {"time,key", "at", "exact", "at=120"},
		"connect": {"time,key", "at", "connect", "at=12"},
		"earlier": {"key,time", "at", "", "at=120"},
		"other":   {"time,key", "id", "", "at=120"},
	} {
		file := filepath.Join(t.TempDir(), "out")
		config := map[string]string{"connector.class": "FileStreamSink", "topics": "t", "file": file, "errors.tolerance": "all",
			"value.converter": "JsonConverter", "value.converter.schemas.enable": "false", "transforms": s.order,
			"transforms.time.type": "TimestampConverter$Value", "transforms.time.field": "at", "transforms.time.format": "ss.SSS",
			"transforms.time.target.type": "unix", "transforms.key.type": "ValueToKey", "transforms.key.fields": s.key}
		if s.mode != "" {
			config["transforms.time.time.precision.mode"] = s.mode
		}
		if n.put(name, config); s.want == "" {
			n.awaitText("/connectors/"+name+"/status", "time.precision.mode=exact")
			continue
		}
		await(t, name, func() bool {
			return strings.Contains(read(file), s.want+",") || strings.Contains(read(file), s.want+"}")
		})
	}
}
