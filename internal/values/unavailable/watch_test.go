package unavailable

import (
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace-io/millrace/connect"
)

// events keeps the field that each event names.
type events struct {
	connect.SinkHost
	fields []string
}

func (e *events) Event(_ string, args ...any) { e.fields = append(e.fields, args[3].(string)) }

func watch(placeholder string) (*Watch, *events) {
	e, c := &events{}, connect.Config{}.With("unavailable.value.placeholder", placeholder)
	return NewWatch(c, connect.NewSinkContext(slog.New(slog.DiscardHandler), "", 0, e)), e
}

func records(topic string, v connect.Value) []connect.SinkRecord {
	mark := connect.NewMark(&connect.TopicPartition{Topic: topic}, 0)
	return []connect.SinkRecord{{Record: connect.Record{Value: connect.Datum{Value: v}, Mark: mark}}}
}

func TestEachFormIsFound(t *testing.T) {
	event := connect.StructOf("", connect.Field{Name: "after", Schema: connect.StringSchema})
	for text, want := range map[string]string{
		`"ab"`: "after.v", `"YWI="`: "after.v", `["ab"]`: "after.v", `[97,98]`: "after.v", `"{\"ab\":\"ab\"}"`: "after.v",
		`"an ab"`: "", `["ab","c"]`: "", `null`: "",
	} {
		text := []byte(`{"id":1,"v":` + text + `}`)
		row, err := connect.ParseJSON(text)
		if err != nil {
			t.Fatal(err)
		}
		for _, v := range []connect.Value{row, connect.MapValue(row.Entries()...)} { // as text, and decoded
			w, e := watch("ab")
			w.Check(records("t", connect.Struct(event, v).Value))
			if got := strings.Join(e.fields, " "); got != want {
				t.Errorf("%s: a warning about %q, want %q", text, got, want)
			}
		}
	}
}

func TestEachTopicGetsAWarningAMinute(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, e := watch("ab")
		for _, topic := range []string{"a", "b", "a", "a"} {
			w.Check(records(topic, connect.ValueOf(map[string]any{topic: "ab"})))
			time.Sleep(20 * time.Second)
		}
		if got := strings.Join(e.fields, " "); got != "a b a" {
			t.Error(got)
		}
	})
}

// logLine panics if it is decoded.
var logLine = connect.EncodedValue(connect.TypeMap, []byte(`{"@timestamp":"2024-05-01T10:15:25.125Z","host":{"name":"web-5"},`+
	`"status_code":200,"tags":[],"message":"192.0.2.15 - - GET /orders/58213 HTTP/1.1 200 5120 Mozilla/5.0 (X11; Linux x86_64)"}`), nil)

func TestOtherRecordsAreNotDecoded(t *testing.T) {
	for _, placeholder := range []string{"ab", ""} {
		w, _ := watch(placeholder)
		batch := records("t", logLine)
		if n := testing.AllocsPerRun(10, func() { w.Check(batch) }); n > 0 {
			t.Errorf("%q: %v allocations", placeholder, n)
		}
	}
}

func BenchmarkFind(b *testing.B) {
	w, _ := watch("__debezium_unavailable_value")
	for b.Loop() {
		w.find(logLine)
	}
}
