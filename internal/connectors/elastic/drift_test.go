package elastic

import (
	"encoding/json"
	"fmt"
	"math/big"
	"net/http"
	"net/http/httptest"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/dev/testrun/elasticmock"
)

func TestASchemaIsComparedWithTheMapping(t *testing.T) {
	price := func(cents int64) connect.Datum {
		return connect.Datum{Schema: connect.Decimal(2), Value: connect.DecimalValue(big.NewInt(cents))}
	}
	typed := func(name string) string { return `{"properties":{"v":{"type":"` + name + `"}}}` }
	for _, c := range []struct {
		mapping     string
		value       connect.Datum
		lost, added bool
	}{
		{typed("integer"), price(99), true, false},
		{typed("integer"), price(100), false, false},
		{typed("integer"), connect.Int64(1 << 31), true, false},
		{typed("integer"), connect.Int64(7), false, false},
		{typed("long"), connect.String("1.5"), true, false},
		{typed("float"), connect.Float64(0.123456789), true, false},
		{typed("float"), price(1999), false, false},
		{typed("keyword"), price(99), false, false},
		{`{}`, price(99), false, true},
		{`{}`, connect.Int64(7), false, false},
		{`{"dynamic":"strict"}`, price(99), false, false},
	} {
		var mapping fieldMapping
		if err := json.Unmarshal([]byte(`{"properties":{"lines":`+c.mapping+`}}`), &mapping); err != nil {
			t.Fatal(err)
		}
		line := connect.StructOf("", connect.Field{Name: "v", Schema: c.value.Schema})
		order := connect.Struct(connect.StructOf("", connect.Field{Name: "lines", Schema: connect.ArrayOf(line)}),
			connect.ArrayValue(connect.StructValue(line, c.value.Value)))
		narrow, additions := writer{}.drift(order.Schema, mapping, nil)
		lost := slices.ContainsFunc(narrow, func(f narrowField) bool { return f.loses(order.Value, f.path) })
		if lost != c.lost || (additions != nil) != c.added {
			t.Errorf("%s for %s: lost %t, added %v", c.mapping, c.value.Schema, lost, additions)
		}
	}
}

func TestADocumentIsRetriedAfterAnInternalError(t *testing.T) {
	f := elasticmock.New(t, 1)
	var bulks atomic.Int32
	failing := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/_bulk" && bulks.Add(1) <= 2 {
			fmt.Fprint(w, `{"errors":true,"items":[{"index":{"status":500,"error":{"type":"node_closed_exception"}}}]}`)
			return
		}
		f.Serve(w, r)
	}))
	t.Cleanup(failing.Close)
	s := newSink(t, f, "connection.url", failing.URL)
	s.Put(record("t", "a", connect.String(`{"n":1}`)))
	s.Flush()
	same(t, f.Texts("t"), map[string]string{"a": `{"n":1}`})
}
