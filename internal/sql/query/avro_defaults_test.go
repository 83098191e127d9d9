package query_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	avroformat "github.com/millrace-io/millrace/internal/schema/avro"
	"github.com/millrace-io/millrace/internal/sql/plan"
	"github.com/millrace-io/millrace/internal/sql/query/decode"
	"github.com/millrace-io/millrace/registry/serde"
)

// withVersions returns a mill whose registry has these versions of a record in the subject of a topic. The id of each is its version.
// Another subject has the first version too.
func (m mill) withVersions(topic string, fields ...string) mill {
	mux, subject := http.NewServeMux(), "/subjects/"+topic+"-value/versions"
	schema := func(w http.ResponseWriter, r *http.Request) {
		id, _ := strconv.Atoi(r.PathValue("id"))
		json.NewEncoder(w).Encode(map[string]any{"id": id, "schema": `{"type":"record","name":"R","fields":[` + fields[id-1] + `]}`})
	}
	mux.HandleFunc("/schemas/ids/{id}", schema)
	var asked sync.Map
	mux.HandleFunc(subject+"/{id}", func(w http.ResponseWriter, r *http.Request) {
		if _, again := asked.LoadOrStore(r.URL.Path, true); again {
			m.t.Errorf("%s is asked for again", r.URL.Path)
		}
		schema(w, r)
	})
	mux.HandleFunc(subject, func(w http.ResponseWriter, _ *http.Request) { json.NewEncoder(w).Encode([]int{1, 2, 3}[:len(fields)]) })
	mux.HandleFunc("/schemas/ids/{id}/versions", func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprintf(w, `[{"subject":"other-value","version":1},{"subject":"%s-value","version":%s}]`, topic, r.PathValue("id"))
	})
	server := httptest.NewServer(mux)
	m.t.Cleanup(server.Close)
	registry, err := serde.Open(server.URL)
	if err != nil {
		m.t.Fatal(err)
	}
	m.Schemas, m.SchemaHistory = registry.ParseID, decode.HistoryOf(registry)
	return m
}

func TestOlderAvroRecordsGetTheFieldsOfLaterVersions(t *testing.T) {
	const n, v1, v2 = `{"name":"n","type":"int"}`, "\x00\x00\x00\x00\x01", "\x00\x00\x00\x00\x02"
	currency := func(value string) string { return `{"name":"currency","type":"string","default":"` + value + `"}` }
	lines := func(fields string) string {
		return `{"name":"lines","type":{"type":"array","items":["null",{"type":"record","name":"L","fields":[` + fields + `]}]}}`
	}
	m := start(t)
	for topic, c := range map[string]struct {
		versions, records []string
		statement, want   string
	}{
		"added": {[]string{n, currency("EUR") + "," + n}, []string{v1 + "\x14", v2 + "\x06EUR\x02", v2 + "\x06USD\x04"},
			"select sum(n) from added where currency = 'EUR'", "[[11]]"},
		"changed": {[]string{n, n + "," + currency("EUR"), n + "," + currency("USD")}, []string{v1 + "\x02"},
			"select value, currency from changed", `[[{"n":1,"currency":"EUR"} EUR]]`},
		"nullable": {[]string{n, n + `,{"name":"currency","type":["null","string"],"default":null}`, n + "," + currency("USD")},
			[]string{v1 + "\x02", v2 + "\x02\x00"}, "select count(currency) from nullable", "[[0]]"},
		"nested": {[]string{lines(n) + "," + n, lines(n+","+currency("EUR")) + "," + n}, []string{v1 + "\x04\x02\x02\x02\x04\x00\x06"},
			"select lines[2].currency, lines[2].n, n from nested", "[[EUR 2 3]]"},
		"skipped": {[]string{lines(n) + "," + n, lines(n+","+currency("EUR")) + "," + n}, []string{v1 + "\x02\x02\x02\x00\x06"},
			"select n from skipped", "[[3]]"},
		"alias": {[]string{n, `{"name":"qty","type":"int","aliases":["n"],"default":0}`}, []string{v1 + "\x0e", v2 + "\x02"},
			"select qty, coalesce(qty, n) from alias", "[[7 7] [1 1]]"},
		"renamed": {[]string{n, `{"name":"qty","type":"int","default":0}`}, []string{v1 + "\x0e", v2 + "\x02"},
			"select coalesce(qty, n) from renamed", "[[7] [1]]"},
	} {
		m.write(topic, c.records...)
		m := m.withVersions(topic, c.versions...)
		for _, m.Strict = range []bool{false, topic != "alias"} { // a view must read both names with coalesce wherever it uses the old one
			if got := m.outcome(c.statement); got != c.want {
				t.Errorf("%s, strict %t: got %s, want %s", c.statement, m.Strict, got, c.want)
			}
		}
	}

	m = m.withVersions("added", n, currency("EUR")+","+n)
	m.produce(&kgo.Record{Topic: "added", Value: []byte(v1 + "\x06"), Headers: []kgo.RecordHeader{{Key: plan.CDCHeader}}})
	m.is("select n from added where currency is null", "[[3]]", "")

	m.Strict = true
	m.SchemaHistory = func(context.Context, string, int, string) ([]*avroformat.Schema, error) {
		return nil, errors.New("denied")
	}
	if got := m.outcome("select sum(n) from added where currency = 'EUR'"); !strings.Contains(got, "lack the defaults of later versions") {
		t.Errorf("without the versions: %s", got)
	}
}
