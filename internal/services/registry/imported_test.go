package registry_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/schema/protobuf"
	"github.com/millrace-io/millrace/internal/services/registry"
	"github.com/millrace-io/millrace/kafkatest"
	"github.com/millrace-io/millrace/registry/format"
)

// storedSchema is a version in a request or a response.
type storedSchema struct {
	format.Schema
	ID        int    `json:"id,omitempty"`
	Version   int    `json:"version,omitempty"`
	GUID      string `json:"guid,omitempty"`
	Timestamp int64  `json:"ts,omitempty"`
}

func (i *instance) exchange(t *testing.T, method, path string, request storedSchema) (response storedSchema) {
	t.Helper()
	body, err := json.Marshal(request)
	if err != nil {
		t.Fatal(err)
	}
	status, text := i.do(t, method, path, string(body))
	if err := json.Unmarshal([]byte(text), &response); err != nil || status != 200 {
		t.Fatalf("%s %s: %d %s", method, path, status, text)
	}
	return response
}

// foreignSchemas are in neither the canonical nor the normal form.
var foreignSchemas = []format.Schema{
	{Type: format.Avro, Text: `{"fields": [], "name": "a.R", "type": "record", "z": 1, "b": 2}`},
	{Type: format.JSON, Text: `{"type": "string", "title": "t"}`},
	{Type: format.Protobuf, Text: "syntax = \"proto3\";\npackage shop-db;\n\nmessage M {\n  M m = 2;\n  int32 n = 1 [(confluent.field_meta).doc = \"d\"];\n}\n"},
}

func TestAnImportKeepsTheTextAndTheGUID(t *testing.T) {
	t.Parallel()
	i := start(t, kafkatest.Start(t), nil)
	for n, schema := range foreignSchemas {
		for _, normalize := range []bool{false, true} {
			subject := fmt.Sprintf(":.%t:s%d", normalize, n)
			i.do(t, "PUT", "/config/"+subject, fmt.Sprintf(`{"normalize":%t}`, normalize))
			i.do(t, "PUT", "/mode/"+subject, `{"mode":"IMPORT"}`)
			request := storedSchema{Schema: schema, ID: 10 + n, Version: 1}
			respelled := request
			respelled.Text = " " + schema.Text
			unnumbered := request
			unnumbered.Version = 0
			for _, r := range []storedSchema{request, request, respelled, unnumbered} {
				got := i.exchange(t, "POST", "/subjects/"+subject+"/versions", r)
				if got.Text != schema.Text || got.GUID != schema.Hash().String() || got.Version != 1 {
					t.Errorf("%s: the import of %+v gives %+v", subject, r, got)
				}
			}
			i.do(t, "DELETE", "/mode/"+subject, "")
			if got := i.exchange(t, "POST", "/subjects/"+subject, storedSchema{Schema: schema}); got.ID != request.ID {
				t.Errorf("%s: the lookup gives %+v", subject, got)
			}
		}
	}
}

func TestAnImportConvertsADescriptor(t *testing.T) {
	t.Parallel()
	i := start(t, kafkatest.Start(t), nil)
	file, err := protobuf.Parse(`syntax = "proto3"; message M { int32 n = 1; }`, nil)
	if err != nil {
		t.Fatal(err)
	}
	i.do(t, "PUT", "/mode", `{"mode":"IMPORT"}`)
	i.exchange(t, "POST", "/subjects/s/versions", storedSchema{Schema: format.Schema{Type: format.Protobuf, Text: file.Serialized()}, ID: 7})
	if got := i.exchange(t, "GET", "/schemas/ids/7", storedSchema{}); got.Text != file.Canonical() {
		t.Errorf("the stored text is %s", got.Text)
	}
}

// storeForeign writes version 1 of a subject as another registry would.
func storeForeign(t *testing.T, client *kgo.Client, subject string, schema storedSchema, at time.Time) {
	t.Helper()
	value, err := json.Marshal(schema)
	if err != nil {
		t.Fatal(err)
	}
	key := fmt.Appendf(nil, `{"keytype":"SCHEMA","subject":%q,"version":1,"magic":1}`, subject)
	if err := client.ProduceSync(t.Context(), &kgo.Record{Topic: "_schemas", Key: key, Value: value, Timestamp: at}).FirstErr(); err != nil {
		t.Fatal(err)
	}
}

func TestSchemasOfAnotherRegistryStayUsable(t *testing.T) {
	t.Parallel()
	c := kafkatest.Start(t)
	i, client, at := start(t, c, nil), c.Client(), time.UnixMilli(1700000000123)
	for n, schema := range foreignSchemas {
		subject := fmt.Sprint("s", n)
		storeForeign(t, client, subject, storedSchema{Schema: schema, ID: n + 1}, at)
		i.comesTo(t, "GET", "/subjects/"+subject+"/versions", "", "[1]")
		got := i.exchange(t, "POST", "/subjects/"+subject+"/versions", storedSchema{Schema: schema})
		if got.ID != n+1 || got.Text != schema.Text || got.Timestamp != at.UnixMilli() {
			t.Errorf("registering %s again gives %+v", subject, got)
		}
	}
	next := foreignSchemas[2]
	next.Text = strings.Replace(next.Text, "M m = 2;", "M m = 2; string s = 3;", 1)
	if got := i.exchange(t, "POST", "/subjects/s2/versions", storedSchema{Schema: next}); got.Version != 2 || got.Timestamp == 0 {
		t.Errorf("a new version gives %+v", got)
	}
}

func TestUnreadableVersionsAreListed(t *testing.T) {
	t.Parallel()
	c := kafkatest.Start(t)
	i, client := start(t, c, nil), c.Client()
	expect := func(last, want string) {
		t.Helper()
		i.comesTo(t, "GET", "/subjects", "", last)
		running, err := i.Unreadable(t.Context())
		if got := fmt.Sprint(running); got != want || err != nil {
			t.Errorf("the instance lists %s, %v; want %s", got, err, want)
		}
		stored, err := registry.UnreadableIn(t.Context(), client, "_schemas")
		if got := fmt.Sprint(stored); got != want || err != nil {
			t.Errorf("the topic has %s, %v; want %s", got, err, want)
		}
	}
	list := format.Schema{Text: `{"type":"array","items":"a.R"}`, References: []format.Reference{{Name: "a.R", Subject: "item", Version: 1}}}
	storeForeign(t, client, "clash", storedSchema{Schema: foreignSchemas[1], ID: 1}, time.Time{})
	storeForeign(t, client, "same-id", storedSchema{Schema: foreignSchemas[2], ID: 1}, time.Time{})
	storeForeign(t, client, "broken", storedSchema{Schema: format.Schema{Text: "{"}, ID: 2}, time.Time{})
	storeForeign(t, client, "list", storedSchema{Schema: list, ID: 3}, time.Time{})
	expect("list", "[broken version 1 list version 1 same-id version 1]")
	storeForeign(t, client, "item", storedSchema{Schema: foreignSchemas[0], ID: 4}, time.Time{})
	expect("item", "[broken version 1 same-id version 1]")
}
