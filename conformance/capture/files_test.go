package capture

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/conformance/connect"
	"github.com/millrace-io/millrace/internal/services/registry"
)

// outcome is what comes of a file in testdata/files. The files have the shapes and the mistakes of Debezium's connector files in public
// repositories, with invented names and values.
type outcome struct {
	refused []string // parts of the refusal
	remedy  []string // the changes that it asks for, as KEY=VALUE or -KEY
	want    string   // a part of a record, written as TOPIC KEY VALUE HEADERS; library stands for the file's name
}

const (
	libraryTables = `CREATE TABLE loans (id int PRIMARY KEY, title text, fee numeric(4,2), at timestamp);
		CREATE TABLE outbox (id text PRIMARY KEY, aggregatetype text, aggregateid text, type text, payload jsonb, raw bytea);
		CREATE TABLE signals (id text PRIMARY KEY, type text, data text);
		CREATE TABLE pulse (at timestamptz PRIMARY KEY)`
	libraryRows = `INSERT INTO loans VALUES (7, 'atlas', 1.5, '1970-01-01 00:00:01');
		INSERT INTO outbox VALUES ('e1', 'library', '7', 'lent', '{"days": 14}', 'bytes')`

	loanFields   = `{"id":7,"title":"atlas","fee":"AJY=","at":1000000`
	loanEnvelope = `{"before":null,"after":` + loanFields
	loanKey      = `library.public.loans {"id":7} `
)

var outcomes = map[string]outcome{
	"avro-heartbeat-query":    {want: "\x0aatlas\x02\x081.50"},
	"both-lists":              {want: loanKey + loanFields + `,"__deleted":"false"}`},
	"connect-times":           {want: `"fee":1.5,"at":1000}`},
	"database-list":           {want: `"payload":` + loanEnvelope},
	"old-heartbeat-prefix":    {want: `pulse.library {"schema"`},
	"old-history":             {want: loanKey + loanEnvelope},
	"outbox-expanded":         {want: `library 7 {"days":14}`},
	"schema-history":          {want: loanKey + loanEnvelope},
	"signals":                 {want: `library.public.loans {"id":7,"title":"atlas"} ` + loanEnvelope},
	"snapshot-always":         {want: loanKey + loanEnvelope},
	"unwrap-adds-fields":      {want: `"fee":1.5,"at":1000000,"__deleted":"false","__op":"c","__source_ts_ms":`},
	"unwrap-keeps-tombstones": {want: loanKey + loanFields + "}"},

	"version-1":     {want: loanKey + loanEnvelope},
	"outbox-header": {want: `outbox.event.library "7" "{\"days\": 14}"`},
	"whitelist":     {want: loanKey + loanEnvelope},

	"unwrap-old-name": {[]string{"ExtractNewRecordState"},
		[]string{"transforms.flat.type=io.debezium.transforms.ExtractNewRecordState"}, `"origin":"library.public.loans"`},
	"confluent-filter": {[]string{"a publication with WHERE"}, []string{"transforms=flat,key"}, `{"title":"atlas"} ` + loanFields},
	"driver-options": {[]string{"remove its parameters"},
		[]string{"-database.socketTimeout"}, loanKey + loanEnvelope},
	"outbox-binary": {[]string{"ByteArrayConverter"},
		[]string{"value.converter=org.apache.kafka.connect.converters.ByteArrayConverter"}, "outbox.event.lent e1 bytes"},
	"outbox-apicurio": {[]string{"Set schema.registry.url"},
		[]string{"-value.converter.apicurio.registry.url", "value.converter.schema.registry.url=REGISTRY"}, "library-news 7 \x00"},
}

// registry starts a schema registry on the cluster, and returns its address.
func (c *cluster) registry() string {
	server := httptest.NewUnstartedServer(nil)
	r, err := registry.New(registry.Config{Kafka: []kgo.Opt{kgo.SeedBrokers(c.Addr)}, URL: "http://" + server.Listener.Addr().String()})
	check(c.t, err)
	check(c.t, r.Start(c.t.Context()))
	server.Config.Handler = r.Handler()
	server.Start()
	c.t.Cleanup(func() { server.Close(); r.Close() })
	return server.URL
}

// Each file runs, or is refused with advice and runs once that is followed.
func TestConnectorFiles(t *testing.T) {
	server, c := connect.StartPostgres(t), startCluster(t)
	shared, registryURL := c.worker(), c.registry()
	files, _ := filepath.Glob("testdata/files/*.json")
	if len(files) != len(outcomes) {
		t.Fatalf("%d files have %d outcomes", len(files), len(outcomes))
	}
	for _, name := range slices.Sorted(maps.Keys(outcomes)) {
		t.Run(name, func(t *testing.T) {
			db, w, o := newDatabase(t, server), &worker{t, shared.Worker}, outcomes[name]
			own := strings.NewReplacer("library", name, "REGISTRY", registryURL)
			db.exec(libraryTables)
			props := readConnectorFile(t, "testdata/files/"+name+".json", own, db.settings())
			if o.refused != nil {
				o.follow(t, w.try(name, props), props, own)
			}
			w.create(name, props)
			defer w.Call("DELETE", "/connectors/"+name, "")
			w.await(name, "the stream", func() bool { return db.streams(db.name()) })
			db.exec(own.Replace(libraryRows))
			c.awaitRecord(w, name, own.Replace(o.want))
		})
	}
}

// awaitRecord waits for a record that has a connector's name and another text, when it is written as TOPIC KEY VALUE HEADERS.
func (c *cluster) awaitRecord(w *worker, name, want string) {
	w.t.Helper()
	w.await(name, "a record with "+want, func() bool {
		return slices.ContainsFunc(c.records(""), func(r *kgo.Record) bool {
			line := fmt.Sprintf("%s %s %s %s", r.Topic, r.Key, r.Value, r.Headers)
			return strings.Contains(line, name) && strings.Contains(line, want)
		})
	})
}

// readConnectorFile returns the settings of a file, with the database and the slot of the test's settings.
func readConnectorFile(t *testing.T, path string, own *strings.Replacer, settings map[string]string) map[string]string {
	text, err := os.ReadFile(path)
	check(t, err)
	var file struct{ Config map[string]string }
	check(t, json.Unmarshal([]byte(own.Replace(string(text))), &file))
	for key, value := range settings {
		if strings.HasPrefix(key, "database.") || key == "slot.name" {
			file.Config[key] = value
		}
	}
	return file.Config
}

// follow checks a refusal, and applies the remedy.
func (o outcome) follow(t *testing.T, refusal string, props map[string]string, own *strings.Replacer) {
	t.Log(refusal)
	for _, part := range o.refused {
		if !strings.Contains(refusal, part) {
			t.Errorf("the refusal lacks %q", part)
		}
	}
	for _, change := range o.remedy {
		if key, value, set := strings.Cut(own.Replace(change), "="); set {
			props[key] = value
		} else {
			delete(props, key[1:])
		}
	}
}
