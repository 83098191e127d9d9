package elastic

import (
	"context"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"maps"
	"math/big"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"software.sslmate.com/src/go-pkcs12"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/connect/connecttest"
	"github.com/millrace-io/millrace/internal/dev/testrun/elasticmock"
)

func newSink(t testing.TB, f *elasticmock.Cluster, props ...string) *connecttest.Sink {
	p := map[string]string{"connection.url": f.URL, "retry.backoff.ms": "1", "max.retries": "50"}
	for i := 0; i < len(props); i += 2 {
		p[props[i]] = props[i+1]
	}
	return connecttest.NewSink(t, waiting(5*time.Millisecond), p)
}

// waiting returns the sink with another conflictWait.
func waiting(wait time.Duration) connect.Sink {
	class := Sink
	class.Open = func(ctx context.Context, c connect.Config, t *connect.SinkContext) (connect.SinkTask, error) {
		task, err := open(ctx, c, t)
		if s, ok := task.(*sink); ok {
			s.mu.Lock()
			defer s.mu.Unlock()
			s.queue.conflicts.wait = wait
		}
		return task, err
	}
	return class
}

func record(topic, key string, value connect.Datum) connect.SinkRecord {
	r := connect.Record{Topic: topic, Value: value, Time: time.UnixMilli(1700000000123)}
	if key != "" {
		r.Key = connect.String(key)
	}
	return connect.SinkRecord{Record: r}
}

func same(t *testing.T, got, want map[string]string) {
	t.Helper()
	if !maps.Equal(got, want) {
		t.Errorf("documents:\n%v\nwant\n%v", got, want)
	}
}

// The last value of each key wins, deletions too, whatever the cluster refuses for a while, whichever answers are lost, and however often
// the task is killed in the middle.
func TestLastValueWins(t *testing.T) {
	for seed := range uint64(8) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			f := elasticmock.New(t, seed)
			f.FailureRate = 0.1
			r := rand.New(rand.NewPCG(seed, 2))
			if seed%2 == 1 { // the index has documents of an earlier topic
				for k := range 50 {
					at := elasticmock.Target{Index: "orders", ID: fmt.Sprint("k", k)}
					f.Documents[at] = elasticmock.Stored{Version: int64(r.IntN(3000)), Text: `{"n":-1}`}
				}
			}
			s := newSink(t, f, "behavior.on.null.values", "delete", "batch.size", fmt.Sprint(1+r.IntN(40)), "max.in.flight.requests", "4", "max.buffered.records", "100")
			want := map[string]string{}
			for n := range 1500 {
				key := fmt.Sprint("k", r.IntN(50))
				value := connect.Free(map[string]any{"n": n})
				want[key] = fmt.Sprintf(`{"n":%d}`, n)
				if r.IntN(8) == 0 {
					value = connect.Datum{}
					delete(want, key)
				}
				s.Put(record("Orders", key, value))
				switch r.IntN(150) {
				case 0:
					s.Crash()
				case 1:
					s.Commit()
				}
			}
			s.Flush()
			same(t, f.Texts("orders"), want)
		})
	}
}

func TestPoisonIsRejectedAndTheRestGoesOn(t *testing.T) {
	f := elasticmock.New(t, 1)
	s := newSink(t, f, "key.ignore", "true")
	s.Put(record("t", "", connect.Free(map[string]any{"a": 1})), record("t", "", connect.String("poison")), record("t", "", connect.Datum{}), record("t", "", connect.Free(map[string]any{"a": 2})))
	s.Flush()
	same(t, f.Texts("t"), map[string]string{"t+0+0": `{"a":1}`, "t+0+3": `{"a":2}`})
	rejected := s.Rejected()
	if len(rejected) != 2 || rejected[0].Mark.Offset() != 1 || !strings.Contains(rejected[0].Err.Error(), "failed to parse: poison") || !strings.Contains(rejected[1].Err.Error(), "behavior.on.null.values") {
		t.Errorf("%v", rejected)
	}
}

// Of the records with one key only the newest is sent; when the index refuses it, the one before is.
func TestARefusedDocumentDoesNotHideTheOneBefore(t *testing.T) {
	f := elasticmock.New(t, 1)
	s := newSink(t, f, "batch.size", "2", "linger.ms", "600000", "behavior.on.null.values", "delete")
	s.Put(record("t", "a", connect.Free(map[string]any{"n": 1})), record("t", "a", connect.String("poison")), record("t", "a", connect.String("more poison")),
		record("t", "b", connect.Free(map[string]any{"n": 2})))
	s.Flush()
	same(t, f.Texts("t"), map[string]string{"a": `{"n":1}`, "b": `{"n":2}`})
	if rejected := s.Rejected(); len(rejected) != 2 || rejected[0].Mark.Offset() != 1 || rejected[1].Mark.Offset() != 2 {
		t.Errorf("%v", rejected)
	}
}

// Records that wait behind a newer one with their key take memory, too.
func TestReplacedRecordsCountAsWaiting(t *testing.T) {
	f := elasticmock.New(t, 1)
	s := newSink(t, f, "max.buffered.records", "3", "linger.ms", "600000")
	for n := range 3 {
		s.Put(record("t", "a", connect.Free(map[string]any{"n": n})))
	}
	s.Flush()
	same(t, f.Texts("t"), map[string]string{"a": `{"n":2}`})
}

func TestDocuments(t *testing.T) {
	point := connect.StructOf("point", connect.Field{Name: "x", Schema: connect.Int32Schema}, connect.Field{Name: "price", Schema: connect.Decimal(2)},
		connect.Field{Name: "day", Schema: connect.DateSchema.Optional()}, connect.Field{Name: "tags", Schema: connect.MapOf(connect.StringSchema, connect.Int64Schema)})
	value := connect.Struct(point, connect.Int32Value(3), connect.DecimalValue(big.NewInt(-5)), connect.Int32Value(1), connect.MapValue(connect.Entry{Key: connect.StringValue("a"), Value: connect.Int64Value(1)}))
	for _, c := range []struct {
		value connect.Datum
		want  string
		props []string
	}{
		{value, `{"x":3,"price":-0.05,"day":86400000,"tags":{"a":1}}`, nil},
		{value, `{"x":3,"price":-0.05,"day":86400000,"tags":[{"key":"a","value":1}]}`, []string{"compact.map.entries", "false"}},
		{connect.String("GET /"), `{"@timestamp":"2023-11-14T22:13:20.123Z","message":"GET /"}`, nil},
		{connect.String(" {\"a\":\r\n 1} "), `{"a":   1}`, nil},
		{connect.String("{not json"), `{"@timestamp":"2023-11-14T22:13:20.123Z","message":"{not json"}`, nil},
		{connect.Free(map[string]any{"a": nil}), `{"doc":{"a":null},"doc_as_upsert":true}`, []string{"write.method", "UPSERT"}},
		{connect.Free(map[string]any{"a": 1}), `{"@timestamp":"2023-11-14T22:13:20.123Z","a":1}`, []string{"data.stream.type", "LOGS", "data.stream.dataset", "Web"}},
		{connect.String(`{"a":1,"@timestamp":5}`), `{"a":1,"@timestamp":5}`, []string{"data.stream.type", "LOGS", "data.stream.dataset", "web"}},
		{connect.Free(map[string]any{"at": 5}), `{"@timestamp":5,"at":5}`, []string{"data.stream.type", "LOGS", "data.stream.dataset", "web", "data.stream.timestamp.field", "when,at"}},
	} {
		f := elasticmock.New(t, 1)
		s := newSink(t, f, c.props...)
		s.Put(record("T", "id", c.value))
		s.Flush()
		index, id := "t", "id"
		if len(c.props) > 0 && c.props[0] == "data.stream.type" {
			index, id = "logs-web-t", "T+0+0"
		}
		same(t, f.Texts(index), map[string]string{id: c.want})
	}
}

func TestMappingFollowsTheSchema(t *testing.T) {
	f := elasticmock.New(t, 1)
	s := newSink(t, f)
	schema := connect.StructOf("", connect.Field{Name: "name", Schema: connect.StringSchema}, connect.Field{Name: "at", Schema: connect.TimestampSchema}, connect.Field{Name: "n", Schema: connect.ArrayOf(connect.Int16Schema)})
	s.Put(record("t", "id", connect.Struct(schema, connect.StringValue("a"), connect.Int64Value(1), connect.ArrayValue())))
	s.Flush()
	want := `{"properties":{"at":{"type":"date"},"n":{"type":"short"},"name":{"fields":{"keyword":{"ignore_above":256,"type":"keyword"}},"type":"text"}}}`
	if got := string(f.Mappings["t"]); got != want {
		t.Errorf("%s, want %s", got, want)
	}
}

func TestNames(t *testing.T) {
	for topic, want := range map[string]string{"Orders": "orders", "_internal": "internal", "-x": "x", "..": "dotdot", strings.Repeat("A", 300): strings.Repeat("a", 255)} {
		if got := (namer{}).name(topic); got != want {
			t.Errorf("%s: %s, want %s", topic, got, want)
		}
	}
}

func TestKeysThatAreNoIds(t *testing.T) {
	f := elasticmock.New(t, 1)
	s := newSink(t, f)
	r := record("t", "", connect.Free(map[string]any{"a": 1}))
	r.Key = connect.Free(map[string]any{"id": 1})
	long := record("t", strings.Repeat("x", 513), connect.Free(map[string]any{"a": 1}))
	number := record("t", "", connect.Free(map[string]any{"a": 1}))
	number.Key = connect.Int64(7)
	s.Put(r, record("t", "", connect.Free(map[string]any{"a": 1})), long, number)
	s.Flush()
	if len(s.Rejected()) != 3 {
		t.Errorf("%v", s.Rejected())
	}
	same(t, f.Texts("t"), map[string]string{"7": `{"a":1}`})
}

func TestVersionsOfAHeader(t *testing.T) {
	f := elasticmock.New(t, 1)
	s := newSink(t, f, "external.version.header", "v")
	with := func(version, text string) connect.SinkRecord {
		r := record("t", "id", connect.Free(map[string]any{"a": text}))
		r.Headers = []connect.Header{{Key: "v", Value: connect.String(version)}}
		return r
	}
	s.Put(with("9", "new"))
	s.Flush()
	s.Put(with("3", "old"), with("x", "bad"))
	s.Flush()
	same(t, f.Texts("t"), map[string]string{"id": `{"a":"new"}`})
	if len(s.Rejected()) != 1 {
		t.Errorf("%v", s.Rejected())
	}
}

// Files for Confluent's connector write values in either case, and addresses without a protocol.
func TestSettingsOfExistingFiles(t *testing.T) {
	f := elasticmock.New(t, 1)
	s := newSink(t, f, "connection.url", strings.TrimPrefix(f.URL, "http://")+"/", "write.method", "upsert", "behavior.on.null.values", "IGNORE", "behavior.on.malformed.documents", "Warn",
		"data.stream.type", "none", "elastic.security.protocol", "plaintext", "max.connection.idle.time.ms", "-1")
	s.Put(record("t", "id", connect.Free(map[string]any{"a": 1})), record("t", "gone", connect.Datum{}))
	s.Flush()
	same(t, f.Texts("t"), map[string]string{"id": `{"doc":{"a":1},"doc_as_upsert":true}`})
}

// The cluster is trusted by a store of Java, or by a file in PEM whose format is not named.
func TestKeyStores(t *testing.T) {
	f := elasticmock.New(t, 1)
	secure := httptest.NewTLSServer(f.Config.Handler)
	t.Cleanup(secure.Close)
	java, err := pkcs12.Modern.EncodeTrustStore([]*x509.Certificate{secure.Certificate()}, "secret")
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		name  string
		store []byte
		more  []string
	}{
		{"trust.jks", java, []string{"elastic.https.ssl.truststore.password", "secret"}},
		{"trust.p12", java, []string{"elastic.https.ssl.truststore.password", "secret", "elastic.https.ssl.truststore.type", "pkcs12"}},
		{"trust.pem", pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: secure.Certificate().Raw}), nil},
	} {
		file := filepath.Join(t.TempDir(), c.name)
		if err := os.WriteFile(file, c.store, 0o600); err != nil {
			t.Fatal(err)
		}
		s := newSink(t, f, append(c.more, "connection.url", secure.URL, "elastic.security.protocol", "SSL", "elastic.https.ssl.truststore.location", file)...)
		s.Put(record("t", c.name, connect.Free(map[string]any{"a": 1})))
		s.Flush()
		if f.Texts("t")[c.name] == "" {
			t.Errorf("nothing was stored with %s", c.name)
		}
	}
}

func TestSettingsThatContradict(t *testing.T) {
	base := map[string]string{"name": "a", "connection.url": "http://localhost:9200"}
	for _, c := range [][]string{
		{"data.stream.type", "LOGS"}, {"data.stream.type", "LOGS", "data.stream.dataset", "a", "write.method", "UPSERT"},
		{"external.resource.usage", "INDEX"}, {"elastic.security.protocol", "SSL"}, {"use.autogenerated.ids", "true", "write.method", "UPSERT"},
	} {
		props := maps.Clone(base)
		for i := 0; i < len(c); i += 2 {
			props[c[i]] = c[i+1]
		}
		parsed, err := Sink.Config.Parse(props)
		if err != nil {
			t.Fatal(err)
		}
		if len(Sink.Validate(t.Context(), parsed)) == 0 {
			t.Errorf("%v is accepted", c)
		}
	}
	for _, address := range []string{"ftp://localhost:9200", "http://", "a b:9200"} {
		if _, err := Sink.Config.Parse(map[string]string{"connection.url": address}); err == nil {
			t.Errorf("the address %q is accepted", address)
		}
	}
}

func TestReview(t *testing.T) {
	for want, props := range map[string]map[string]string{
		"":                                 {"type.name": "_doc", "flush.timeout.ms": "1", "topic.index.map": "", "elastic.https.ssl.protocol": "TLS", "index.write.method": "upsert", "write.method": "upsert"},
		"RegexRouter":                      {"topic.index.map": "a:b"},
		"client certificate":               {"kerberos.user.principal": "ada"},
		"Set write.method":                 {"index.write.method": "upsert"},
		"no effect with UPSERT":            {"external.version.header": "v", "write.method": "UPSERT"},
		"elastic.security.protocol is SSL": {"elastic.https.ssl.truststore.location": "ca.pem"},
		"TLSv1.2 and TLSv1.3":              {"elastic.https.ssl.enabled.protocols": "TLSv1.1"},
	} {
		found := definition.Review(props)
		if want == "" && len(found) > 0 || want != "" && (len(found) != 1 || !found[0].Refused || !strings.Contains(found[0].Message, want)) {
			t.Errorf("%v: %v, want %q", props, found, want)
		}
	}
}

func TestPausesEndAtTheirLimit(t *testing.T) {
	var requests atomic.Int32
	f := elasticmock.New(t, 1)
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if requests.Add(1) <= 20 {
			w.WriteHeader(http.StatusBadGateway)
			return
		}
		f.Serve(w, r)
	}))
	t.Cleanup(proxy.Close)
	s := newSink(t, f, "connection.url", proxy.URL, "key.ignore", "true", "index.create", "cluster", "retry.backoff.ms", "3600000", "retry.backoff.max.ms", "1")
	s.Put(record("t", "", connect.Free(map[string]any{"a": 1})))
	s.Flush()
	same(t, f.Texts("t"), map[string]string{"t+0+0": `{"a":1}`})
}
