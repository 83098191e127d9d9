package elastic

import (
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/dev/testrun/elasticmock"
	"github.com/millrace-io/millrace/internal/schema/logical"
)

func rowWith(name string, d connect.Datum) connect.Datum {
	return connect.Struct(connect.StructOf("", connect.Field{Name: name, Schema: d.Schema}), d.Value)
}

func ofType(t *logical.Type, d connect.Datum) connect.Datum {
	return connect.Datum{Schema: d.Schema.WithLogicalType(t.Name), Value: d.Value}
}

func TestTheTimestampOfADataStreamHasTheUnitOfItsSchema(t *testing.T) {
	const ms = 1781517600123
	for _, c := range []struct {
		d    connect.Datum
		want string
	}{
		{connect.Int64(ms), "1781517600123"},
		{connect.Datum{Schema: connect.TimestampSchema, Value: connect.Int64Value(ms)}, "1781517600123"},
		{ofType(logical.AvroTimestampMicros, connect.Int64(ms*1000+456)), `"2026-06-15T10:00:00.123456Z"`},
		{ofType(logical.NanoTimestamp, connect.Int64(ms*1000000+1)), `"2026-06-15T10:00:00.123000001Z"`},
		{ofType(logical.DebeziumDate, connect.Int32(20619)), `"2026-06-15T00:00:00Z"`},
		{ofType(logical.ZonedTimestamp, connect.String("2026-06-15T12:00:00+02:00")), `"2026-06-15T12:00:00+02:00"`},
	} {
		for _, field := range []string{"at", "@timestamp"} {
			f := elasticmock.New(t, 1)
			s := newSink(t, f, "data.stream.type", "LOGS", "data.stream.dataset", "web", "data.stream.timestamp.field", "at")
			s.Put(record("t", "k", rowWith(field, c.d)))
			s.Flush()
			want := `{"@timestamp":` + c.want + `}`
			if field == "at" {
				want = fmt.Sprintf(`{"@timestamp":%s,"at":%s}`, c.want, c.d.AppendJSON(nil))
			}
			if got := slices.Collect(maps.Values(f.Texts("logs-web-t"))); !slices.Equal(got, []string{want}) {
				t.Errorf("%s, want %s", got, want)
			}
		}
	}
	day := connect.Datum{Schema: connect.DateSchema, Value: connect.Int32Value(20619)}
	date := &connect.SinkRecord{Record: connect.Record{Value: rowWith("at", day)}}
	if got := withTime([]byte("{}"), date, []string{"at"}); string(got) != `{"@timestamp":"2026-06-15T00:00:00Z"}` {
		t.Errorf("%s", got)
	}
}

// Existing indices have these mappings.
func TestTheMappingOfEachLogicalType(t *testing.T) {
	mapped := map[*logical.Type]string{logical.KafkaDecimal: "double", logical.KafkaDate: "date", logical.KafkaTime: "date",
		logical.KafkaTimestamp: "date", logical.ZonedTimestamp: "date"}
	carriers := map[logical.Carrier]*connect.Schema{logical.Int32: connect.Int32Schema, logical.Int64: connect.Int64Schema,
		logical.String: connect.StringSchema, logical.Bytes: connect.BytesSchema, logical.Struct: connect.StructOf("")}
	for row := range logical.All() {
		plain := carriers[row.Carrier]
		want := writer{}.typeOf(plain)["type"]
		if name, has := mapped[row]; has {
			want = name
		}
		if got := (writer{}).typeOf(plain.Named(row.Name))["type"]; got != want {
			t.Errorf("%s is mapped as %v, want %v", row.Name, got, want)
		}
	}
}

func TestAFineTimeIsCutWithAFindingUnlessItIsTheID(t *testing.T) {
	at := func(rest time.Duration) connect.Datum {
		return connect.Datum{Schema: connect.TimestampSchema, Value: connect.Int64Value(7).WithSubMillis(rest)}
	}
	f := elasticmock.New(t, 1)
	s := newSink(t, f, "drop.invalid.message", "true")
	s.Put(connect.SinkRecord{Record: connect.Record{Topic: "t", Key: at(0), Value: rowWith("at", at(1))}})
	s.Flush()
	same(t, f.Texts("t"), map[string]string{"7": `{"at":7}`})
	if losses := s.Losses(); len(losses) != 1 || !strings.Contains(losses[0].Text, "The field at of t") {
		t.Error(losses)
	}
	err := s.Err(connect.SinkRecord{Record: connect.Record{Topic: "t", Key: at(1), Value: rowWith("at", at(0))}})
	if err == nil || !strings.Contains(err.Error(), "the key of the record t-0@1") || len(s.Rejected()) > 0 {
		t.Error(err, s.Rejected())
	}
}

func TestMicrosecondsDoNotReachAFieldOfTheTypeDate(t *testing.T) {
	for mapping, fails := range map[string]bool{`"date"`: true, `"date_nanos"`: true, `"date","format":"epoch_micros"`: false, `"long"`: false} {
		f := elasticmock.New(t, 1)
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.Method == http.MethodGet && strings.HasSuffix(r.URL.Path, "/_mapping") {
				fmt.Fprintf(w, `{"t":{"mappings":{"properties":{"at":{"type":%s}}}}}`, mapping)
				return
			}
			f.Serve(w, r)
		}))
		t.Cleanup(server.Close)
		s := newSink(t, f, "connection.url", server.URL)
		r := record("t", "k", rowWith("at", ofType(logical.AvroTimestampMicros, connect.Int64(1781517600000000))))
		if !fails {
			s.Put(r)
			s.Flush()
			same(t, f.Texts("t"), map[string]string{"k": `{"at":1781517600000000}`})
		} else if err := s.Err(r); !strings.Contains(err.Error(), "timestamp-micros") || len(s.Rejected()) > 0 {
			t.Errorf("%s: %v, %v", mapping, err, s.Rejected())
		}
	}
}

func TestInvalidUTF8IsReplacedWithAFindingUnlessItIsInTheID(t *testing.T) {
	s := newSink(t, elasticmock.New(t, 1))
	s.Put(record("t", "k", rowWith("v", connect.String("a\xff"))))
	s.Flush()
	if losses := s.Losses(); len(losses) != 1 || !strings.Contains(losses[0].Text, "not valid UTF-8") {
		t.Error(losses)
	}
	if err := s.Err(record("t", "k\xff", rowWith("v", connect.String("a")))); err == nil || !strings.Contains(err.Error(), "not valid UTF-8") {
		t.Error(err)
	}
}

func TestDatesAreCheckedInAMappingThatTheSinkDoesNotManage(t *testing.T) {
	const mappings = `"mappings":{"properties":{"@timestamp":{"type":"date"},"at":{"type":"date"},"n":{"type":"byte"}}}`
	cluster, stream := []string{"index.create", "cluster"}, []string{"data.stream.type", "LOGS", "data.stream.dataset", "web"}
	for name, c := range map[string]struct {
		props                     []string
		field, settings, pipeline string
		status                    int
		fails                     bool
	}{
		"schema.ignore":          {props: []string{"schema.ignore", "true"}, field: "at", status: 200, fails: true},
		"index.create":           {props: cluster, field: "at", status: 200, fails: true},
		"data stream":            {props: stream, field: "at", status: 200, fails: true},
		"template":               {props: cluster, field: "at", status: 404, fails: true},
		"converted timestamp":    {props: stream, field: "@timestamp", status: 200},
		"narrow number":          {props: cluster, field: "n", status: 200},
		"no permission":          {props: cluster, field: "at", status: 403},
		"pipeline of the index":  {props: cluster, field: "at", status: 200, settings: `"default_pipeline":"times"`},
		"pipeline of the record": {props: append(cluster, "write.headers", "true"), field: "at", status: 200, pipeline: "times"},
	} {
		t.Run(name, func(t *testing.T) {
			f := elasticmock.New(t, 1)
			server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				switch {
				case strings.Contains(r.URL.Path, "/_simulate_index/"):
					fmt.Fprintf(w, `{"template":{%s},"overlapping":[]}`, mappings)
				case r.Method != http.MethodGet:
					f.Serve(w, r)
				case c.status != http.StatusOK:
					w.WriteHeader(c.status)
				default:
					fmt.Fprintf(w, `{"t-1":{},"t-2":{%s,"settings":{"index":{%s}}}}`, mappings, c.settings)
				}
			}))
			t.Cleanup(server.Close)
			s := newSink(t, f, append([]string{"connection.url", server.URL}, c.props...)...)
			r := record("t", "k", rowWith(c.field, ofType(logical.DebeziumDate, connect.Int32(20619))))
			if c.pipeline != "" {
				r.Headers = directed("", "{}", "pipeline", c.pipeline).Headers
			}
			if c.fails {
				if err := s.Err(r); !strings.Contains(err.Error(), "as milliseconds") || len(s.Rejected()) > 0 {
					t.Error(err, s.Rejected())
				}
				return
			}
			s.Put(r)
			s.Flush()
			if len(f.History) != 1 || len(s.Losses()) > 0 {
				t.Error(f.History, s.Losses())
			}
		})
	}
}

func TestDatesAreNotCheckedIfTheServerHasOnlyTheBulkAPI(t *testing.T) {
	answer := func(status int, body string) http.HandlerFunc {
		return func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(status)
			fmt.Fprint(w, body)
		}
	}
	for name, c := range map[string]struct {
		get     http.HandlerFunc
		retries bool
	}{
		"not implemented":   {get: answer(501, "")},
		"no templates":      {get: answer(404, "")},
		"other JSON":        {get: answer(200, `{"name":"gateway","version":{"number":"8.0.0"}}`)},
		"no JSON":           {get: answer(200, "OK")},
		"no body":           {get: answer(200, "")},
		"unavailable":       {get: answer(503, ""), retries: true},
		"truncated":         {get: answer(200, `{"t":{"mappings":`), retries: true},
		"closed connection": {get: func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }, retries: true},
	} {
		t.Run(name, func(t *testing.T) {
			f := elasticmock.New(t, 1)
			var answered atomic.Bool
			server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				switch {
				case r.URL.Path == "/t" && answered.Swap(true) && c.retries:
					fmt.Fprint(w, `{"t":{"mappings":{"properties":{"at":{"type":"date"}}}}}`)
				case r.URL.Path == "/t":
					c.get(w, r)
				case strings.Contains(r.URL.Path, "/_simulate_index/"):
					w.WriteHeader(http.StatusNotImplemented)
				default:
					f.Serve(w, r)
				}
			}))
			t.Cleanup(server.Close)
			s := newSink(t, f, "connection.url", server.URL, "index.create", "cluster")
			r := record("t", "k", rowWith("at", ofType(logical.AvroTimestampMicros, connect.Int64(1781517600000000))))
			if c.retries {
				if err := s.Err(r); !strings.Contains(err.Error(), "as milliseconds") {
					t.Error(err)
				}
				return
			}
			s.Put(r)
			s.Flush()
			same(t, f.Texts("t"), map[string]string{"k": `{"at":1781517600000000}`})
		})
	}
}
