package connect

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/conformance/node"
)

// mysqlFile is what comes of a file in testdata/mysql. Those have the shapes and the mistakes of connector files in public
// repositories, with invented names and values.
type mysqlFile struct {
	name    string
	refused string // a part of the message
	remedy  string // the change that the message asks for
	topic   string // that a source writes, or that a sink gets one record from
	key     string
	value   string
	table   string // of a sink
}

const (
	bookFields = `"type":"struct","fields":[{"field":"id","type":"int32"},{"field":"title","type":"string"}]`
	bookKey    = `{"schema":{"type":"struct","fields":[{"field":"id","type":"int32"}]},"payload":{"id":7}}`
	bookRow    = `{"schema":{` + bookFields + `},"payload":{"id":7,"title":"atlas"}}`
	bookEvent  = `{"schema":{"type":"struct","name":"lib.books.Envelope","fields":[{"field":"after","optional":true,` + bookFields + `},
		{"field":"source","type":"struct","fields":[]},{"field":"op","type":"string"}]},
		"payload":{"after":{"id":7,"title":"atlas"},"source":{},"op":"c"}}`
)

var mysqlFiles = []mysqlFile{
	{name: "source-incrementing", topic: "new-books"},
	{name: "source-timestamp", topic: "changed-books"},
	{name: "source-bulk-with-key", topic: "all-books", key: `"payload":7`},
	{name: "source-semicolon", refused: "jdbc:mysql://HOST:3306/DATABASE", remedy: "connection.url=$url", topic: "titles"},
	{name: "sink-history", topic: "lib.cdc.books", key: bookKey, value: bookRow, table: "history"},
	{name: "sink-routed", topic: "lib.main.routed", key: bookKey, value: bookRow, table: "routed"},
	{name: "sink-string-key", topic: "keyed", key: "k7", value: bookRow, table: "keyed"},
	{name: "sink-keys-of-both", refused: "set pk.mode", topic: "mixed", key: bookKey, value: bookRow, table: "mixed",
		remedy: "pk.mode=record_key; connection.username="},
	{name: "debezium-replica", topic: "lib.books", key: bookKey, value: bookEvent, table: "lib_books"},
	{name: "debezium-by-value", topic: "books", key: bookKey, value: bookEvent, table: "books_copy"},
}

func testMySQLFiles(t *testing.T, db *mysqlDatabase) {
	db.exec(`CREATE TABLE books (id INT AUTO_INCREMENT PRIMARY KEY, title TEXT, changed_at DATETIME NOT NULL DEFAULT '2024-01-01');
		INSERT INTO books (id, title) VALUES (7, 'atlas'); CREATE TABLE loans LIKE books; CREATE TABLE routed LIKE books;
		CREATE TABLE books_copy LIKE books; CREATE TABLE history (id SERIAL, book_id INT, title TEXT)`)
	broker := node.Start(t, nil)
	w := start(t, false, broker.Addr, "workers", "key.converter", "JsonConverter", "value.converter", "JsonConverter")
	client, err := kgo.NewClient(kgo.SeedBrokers(broker.Addr), kgo.FetchMaxWait(100*time.Millisecond))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	for _, f := range mysqlFiles {
		if _, err := kadm.NewClient(client).CreateTopic(t.Context(), 1, 1, nil, f.topic); err != nil {
			t.Fatal(err)
		}
		if f.table != "" {
			client.Produce(t.Context(), &kgo.Record{Topic: f.topic, Key: []byte(f.key), Value: []byte(f.value)}, nil)
		}
		f.create(t, db, w)
	}
	for _, f := range mysqlFiles {
		if f.table != "" {
			w.await("the row of "+f.name, func() bool { return db.read("SELECT DISTINCT title FROM "+f.table) == "(atlas)" })
			continue
		}
		client.AddConsumeTopics(f.topic)
		w.await("the record of "+f.name, func() bool {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			return slices.ContainsFunc(client.PollFetches(ctx).Records(), func(r *kgo.Record) bool {
				return r.Topic == f.topic && bytes.Contains(r.Key, []byte(f.key)) && bytes.Contains(r.Value, []byte(`"title":"atlas"`))
			})
		})
	}
}

func (f mysqlFile) create(t *testing.T, db *mysqlDatabase, w *worker) {
	text, err := os.ReadFile(filepath.Join("testdata", "mysql", f.name+".json"))
	var config map[string]any
	if err = errors.Join(err, json.Unmarshal([]byte(db.expand(string(text))), &config)); err != nil {
		t.Fatal(err)
	}
	put := func(status int, words string) {
		body, _ := json.Marshal(config)
		if code, v := w.call("PUT", "/connectors/"+f.name+"/config", string(body)); code != status || !strings.Contains(fmt.Sprint(v), words) {
			t.Fatalf("%s: %d %v; want %d %s", f.name, code, v, status, words)
		}
	}
	if f.refused != "" {
		put(400, f.refused)
	}
	for key, value := range pairs(db.expand(f.remedy)) {
		config[key] = value
	}
	put(201, "")
}
