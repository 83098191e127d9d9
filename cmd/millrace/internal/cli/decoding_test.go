package cli_test

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/cmd/millrace/internal/cli"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/services/console"
	"github.com/millrace-io/millrace/internal/services/registry"
	"github.com/millrace-io/millrace/kafkatest"
)

// withRegistry is a shell whose commands can use a registry and files of schemas.
type withRegistry struct {
	*shell
	api      web
	url, dir string
}

func newRegistryShell(t *testing.T, options ...kafkatest.Option) withRegistry {
	s, server := newShell(t, options...), httptest.NewUnstartedServer(nil)
	address := "http://" + server.Listener.Addr().String()
	r, err := registry.New(registry.Config{Kafka: s.cluster.KafkaOpts(), URL: address})
	if err == nil {
		err = r.Start(t.Context())
	}
	if err != nil {
		t.Fatal(err)
	}
	server.Config.Handler = r.Handler()
	server.Start()
	t.Cleanup(func() { server.Close(); r.Close() })
	return withRegistry{s, web{t, r.Handler(), "application/json"}, address, t.TempDir()}
}

func (s withRegistry) file(name, text string) string {
	path := filepath.Join(s.dir, name)
	if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
		s.t.Fatal(err)
	}
	return path
}

const (
	moneyProto = `syntax = "proto3"; package common; message Money { int32 cents = 1; }`
	payProto   = `syntax = "proto3"; package shop; import "money.proto"; message Refund { bool all = 1; }
		message Payment { string id = 1; common.Money amount = 2; }`
	payment = `{"id":"p1","amount":{"cents":5}}`
)

func (s withRegistry) registerPayments() (guid []byte) {
	s.api.do("POST", "/subjects/money/versions", object{"schemaType": "PROTOBUF", "schema": moneyProto}, nil)
	s.api.do("POST", "/subjects/pay-value/versions", object{"schemaType": "PROTOBUF", "schema": payProto,
		"references": []object{{"name": "money.proto", "subject": "money", "version": 1}}}, nil)
	var version struct{ GUID string }
	s.api.do("GET", "/subjects/pay-value/versions/1", nil, &version)
	guid, _ = hex.DecodeString(strings.ReplaceAll(version.GUID, "-", ""))
	return guid
}

func TestConsumeSQLAndTheConsoleDecodeAlike(t *testing.T) {
	t.Parallel()
	s := newRegistryShell(t)
	guid, pages := s.registerPayments(), s.console(console.Config{Registry: &console.Service{URL: s.url}})
	s.file("money.proto", moneyProto)
	const bare, captured = "\x0a\x02p1\x12\x02\x08\x05", `{"schema":{"type":"struct","fields":[{"field":"price","type":"bytes",` +
		`"name":"org.apache.kafka.connect.data.Decimal","parameters":{"scale":"2"}}]},"payload":{"price":"fQ=="}}`
	header := []kgo.RecordHeader{{Key: "__value_schema_id", Value: []byte("\x01" + string(guid) + "\x02\x02")}}
	for topic, c := range map[string]struct {
		value, schema, want string
		headers             []kgo.RecordHeader
	}{
		"header":  {bare, "", payment, header},
		"subject": {bare, "pay-value:1#Payment", payment, nil},
		"file":    {bare, s.file("pay.proto", payProto) + "#shop.Payment", payment, nil},
		"avro":    {"\x06tea", s.file("s.avsc", `{"type":"record","name":"R","fields":[{"name":"a","type":"string"}]}`), `{"a":"tea"}`, nil},
		"connect": {captured, "", `{"price":1.25}`, nil},
	} {
		s.cluster.CreateTopic(topic, 1)
		s.write(&kgo.Record{Topic: topic, Value: []byte(c.value), Headers: c.headers})
		s.is(s.run("", "consume", topic, "--registry", s.url, "--payload", "--value-schema", c.schema), c.want+"\n")
		s.tells(0, "export "+topic+" -o csv --where value::text<>'' --registry "+s.url+" --value-schema="+c.schema,
			strings.ReplaceAll(c.want, `"`, `""`))
		statement := `select * from "` + topic + `"`
		if c.schema != "" {
			statement += " with (value_schema = '" + c.schema + "')"
		}
		if code, out, stderr := s.try("", "sql", statement, "--registry", s.url, "-o", "json"); code != 0 || out != c.want+"\n" {
			t.Errorf("%s: code %d: %s%s", statement, code, out, stderr)
		}
		path := "/api/topics/" + topic + "/records?valueSchema=" + url.QueryEscape(c.schema)
		if filepath.IsAbs(c.schema) {
			if code, out := overHTTP(pages, "", "GET "+path); code != 404 {
				t.Errorf("the console reads a file of its machine: %d %s", code, out)
			}
			continue
		}
		var found struct {
			Records []struct{ Value struct{ Text string } }
		}
		pages.do("GET", path, nil, &found)
		s.is(found.Records[0].Value.Text, c.want)
	}
	s.is(s.run("", "consume", "connect"), captured+"\n")
	s.tells(0, "export connect --where payload.price>1", `"offset":0`)
	s.cluster.CreateTopic("outbox", 1)
	s.write(&kgo.Record{Topic: "outbox", Key: []byte(`{"schema":{"type":"struct"},"payload":{"id":1}}`),
		Value: []byte(`{"schema":{"type":"struct"},"payload":{"after":{"payload":"p"}}}`)})
	_, out, stderr := s.try("", "sql", "select key, after.payload from outbox", "-o", "json", "--registry", "off")
	if out != `{"key":{"id":1},"payload":"p"}`+"\n" {
		t.Errorf("a column named payload gives %s%s", out, stderr)
	}
	s.fails(1, "did you mean pay-value?", "", "consume", "subject", "--registry", s.url, "--value-schema", "pay")
}

func TestProduceByASubjectOrWithReferences(t *testing.T) {
	t.Parallel()
	s := newRegistryShell(t)
	s.registerPayments()
	s.cluster.CreateTopic("pay", 1)
	produce := []string{"produce", "pay", "--registry", s.url, "--value-schema"}
	s.run(payment, append(produce, "pay-value#Payment")...)
	s.run(payment, append(produce, s.file("pay.proto", payProto)+"#Payment", "--reference", "money.proto=money:1")...)
	s.fails(0, "has 2 messages, and the first one, shop.Refund, is written", `{"all":true}`, append(produce, "pay-value:1")...)
	s.is(s.run("", "consume", "pay", "--registry", s.url), payment+"\n"+payment+"\n"+`{"all":true}`+"\n")
	s.is(strings.TrimSpace(s.api.do("GET", "/subjects/pay-value/versions", nil, nil)), "[1]")
	s.fails(1, "it has shop.Refund, shop.Payment", payment, append(produce, "pay-value#Pay")...)
	s.fails(1, "there is no file pay.avsc, and there is no subject", payment, append(produce, "pay.avsc")...)
	s.fails(2, "--reference is for a file", payment, append(produce, "pay-value", "--reference", "a=b:1")...)
	s.fails(0, "--value-schema pay-value serializes them", payment, "produce", "pay", "--registry", s.url)
}

func TestASchemaDecidesTheTypesOfCSV(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	s := newRegistryShell(t)
	const table = "zip,note,n,ok\n10115,,,true\n80331,7,2,false\n"
	for name, c := range map[string]struct{ schema, first string }{
		"a.avsc": {`{"type":"record","name":"C","fields":[{"name":"zip","type":"string"},{"name":"note","type":"string"},
			{"name":"n","type":"int","default":1},{"name":"ok","type":["null","boolean"]}]}`, `{"zip":"10115","note":"","n":1,"ok":true}`},
		"p.proto": {`syntax = "proto3"; message C { string zip = 1; string note = 2; int32 n = 3; bool ok = 4; }`,
			`{"zip":"10115","ok":true}`},
		"j.json": {`{"required":["note"],"properties":{"zip":{"type":"string"},"note":{"type":"string"},"n":{"type":"integer"}}}`,
			`{"zip":"10115","note":"","ok":true}`},
	} {
		s.cluster.CreateTopic(name, 1)
		produce := []string{"produce", name, "--registry", s.url, "--input", "csv", "--value-schema", s.file(name, c.schema)}
		s.fails(1, "nothing of stdin was written: line 4: the value: ", table+"1,a,many,true\n", produce...)
		s.fails(0, "zip (string), note (string), n (number), ok (boolean)", table, produce...)
		s.is(s.run("", "consume", name, "--registry", s.url), c.first+"\n"+`{"zip":"80331","note":"7","n":2`+
			map[bool]string{false: `,"ok":false`}[name == "p.proto"]+"}\n")
		// The schema is named though the records have its id.
		s.tells(0, "export "+name+" --where zip='80331' --registry "+s.url+" --value-schema "+s.file(name, c.schema), `"offset":1`)
	}
}

func TestThePayloadOfConnectHasItsNameAndNoCopy(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	s := newShell(t)
	s.cluster.CreateTopic("t", 3)
	for p, payload := range []string{`{"a":1}`, `{"payload":"own"}`, `"text"`} {
		record := `{"schema":{"type":"int32"},"payload":7}|{"schema":{"type":"struct"},"payload":` + payload + "}"
		s.run(record, "produce", "t", "-K", "|", "-p", fmt.Sprint(p))
	}
	s.cluster.CreateTopic("plain", 1)
	s.run(`{"a":1}`, "produce", "plain")
	s.cluster.CreateTopic("c", 1)
	s.run(`{"schema":{"type":"struct"},"payload":{"a":1}}`, "produce", "c")
	s.cluster.CreateTopic("outbox", 1)
	s.run(`{"schema":{"type":"struct","fields":[{"field":"payload","type":"string"}]},"payload":{"a":1}}`, "produce", "outbox")
	for statement, want := range map[string]string{
		"payload.a from c join plain using (a)":                                `{"a":1}`,
		"count(*) from t where 1 in (select payload.a from c)":                 `{"count":3}`,
		"payload from outbox":                                                  `{"payload":null}`,
		"key, value as payload from t where rowpartition = 0":                  `{"key":7,"payload":{"a":1}}`,
		"key.payload as k, payload.a, value from t where rowpartition = 0":     `{"k":7,"a":1,"value":{"a":1}}`,
		"value->'payload'->'a' as a from t where rowpartition = 0":             `{"a":1}`,
		"v.payload.a from (select value as v from t where rowpartition = 0) x": `{"a":1}`,
		"payload, value.payload as again from t where rowpartition = 1":        `{"payload":"own","again":"own"}`,
		"payload, value from t where rowpartition = 2":                         `{"payload":"text","value":"text"}`,
	} {
		if _, out, said := s.try("", "sql", "select "+statement, "-o", "json", "--registry", "off"); out != want+"\n" {
			t.Errorf("%s: %s%s", statement, out, said)
		}
	}
}

func TestAnInterruptedLookupPrintsAndCommitsNothing(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	s := newShell(t)
	const framed = "\x00\x00\x00\x00\x01\x02\n"
	s.cluster.CreateTopic("t", 1)
	s.run(framed, "produce", "t")
	s.run("", "config", "set", "group", "share", "share.auto.offset.reset=earliest")
	for _, kind := range []string{"group", "share"} {
		ctx, interrupt := context.WithCancel(t.Context())
		slow := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			interrupt()
			<-r.Context().Done()
		}))
		var out strings.Builder
		root := cli.Root()
		root.SetOut(&out)
		root.SetArgs([]string{"consume", "t", "--follow", "--" + kind, kind, "--registry", slow.URL, "-b", s.cluster.Addrs()[0]})
		err := root.ExecuteContext(ctx)
		slow.CloseClientConnections()
		slow.Close()
		if !errors.Is(err, context.Canceled) || out.Len() > 0 {
			t.Fatalf("--%s printed %q: %v", kind, &out, err)
		}
		s.is(s.run("", "consume", "t", "--"+kind, kind, "--registry", "off", "-n", "1"), framed)
	}
}

func TestAnIntegerThatIsGuessedWithoutTheRegistryHasANote(t *testing.T) {
	t.Parallel()
	s := newShell(t)
	refusing := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusForbidden) }))
	defer refusing.Close()
	s.cluster.CreateTopic("t", 1)
	s.write(&kgo.Record{Topic: "t", Key: []byte("\x00\x00\x00\x00\x01\xa0\x9c\x01"), Value: []byte("{}")}) // 10000 in Avro
	const note = "were read as integers"
	for _, line := range []string{"export t -o csv", "export t --where key=10000", "resend t t --where key=10000 --dry-run"} {
		s.tells(0, line+" --registry "+refusing.URL, note)
	}
	s.fails(0, note, "", "sql", "select key from t", "-o", "json", "--registry", refusing.URL)
	pages := s.console(console.Config{Registry: &console.Service{URL: refusing.URL}})
	if got := pages.do("GET", "/api/topics/t/records", nil, nil); !strings.Contains(got, note) {
		t.Errorf("the search answers %s", got)
	}
	for search, want := range map[string]string{"": note, "?where=" + url.QueryEscape("nope = 1"): "has a field"} {
		var view struct{ ID string }
		pages.do("POST", "/api/topics/t/export"+search, object{"format": "csv"}, &view)
		pages.do("GET", "/api/transfers/"+view.ID+"/file", nil, nil)
		if got := pages.do("GET", "/api/transfers/"+view.ID, nil, nil); !strings.Contains(got, want) {
			t.Errorf("the export%s ends with %s", search, got)
		}
	}
}

func TestASchemasIDInFrontAndInAHeader(t *testing.T) {
	t.Parallel()
	s := newRegistryShell(t)
	s.cluster.CreateTopic("t", 1)
	schema := s.file("j.json", `{"type":"object"}`)
	for i, c := range [][2]string{{"--value-schema", "__key_schema_id"}, {"--key-schema", "__value_schema_id"}} {
		s.fails(0, "", `{"a":1}`, "produce", "t", "-k", "{}", "-H", "__key_schema_id=x", "-H", "__value_schema_id=x",
			c[0], schema, "--registry", s.url)
		if left := s.stored("t")[i].Headers; len(left) != 1 || left[0].Key != c[1] {
			t.Errorf("%s leaves the headers %q", c[0], left)
		}
	}
	framed := s.stored("t")[0].Value
	s.write(&kgo.Record{Topic: "t", Value: framed, Headers: []kgo.RecordHeader{{Key: "__value_schema_id", Value: framed[:5]}}})
	s.tells(0, "export t --where a=1 --registry "+s.url, `"offset":2`)
}
