package elastic

import (
	"strings"
	"testing"

	"github.com/millrace-io/millrace/connect"
)

func TestAnswersThatRefuseOneDocument(t *testing.T) {
	for _, c := range []struct{ index, text, key, value, want string }{
		{"blocked", "late", "refused.status.codes", "404,403", "cluster_block_exception"},
		{"closed", "late", "refused.error.types", "index_closed_exception", "index_closed_exception"},
		{"t", "diverted", "refused.status.codes", "", "t::failures"},
	} {
		f := newFake(t, 1)
		s := newSink(t, f, "key.ignore", "true", c.key, c.value)
		s.Put(record(c.index, "", connect.String(c.text)), record("open", "", connect.Free(map[string]any{"a": 1})))
		s.Flush()
		same(t, f.texts("open"), map[string]string{"open+0+0": `{"a":1}`})
		if rejected := s.Rejected(); len(rejected) != 1 || !strings.Contains(rejected[0].Err.Error(), c.want) {
			t.Errorf("%s: %v", c.index, rejected)
		}
	}
}

func TestATimeSeriesGetsNoIDs(t *testing.T) {
	f := newFake(t, 1)
	s := newSink(t, f, "key.ignore", "true")
	for n := range 2 {
		s.Put(record("metrics", "", connect.Free(map[string]any{"n": n})), record("logs", "", connect.Free(map[string]any{"n": n})))
		s.Flush()
	}
	same(t, f.texts("metrics"), map[string]string{`{"n":0}`: `{"n":0}`, `{"n":1}`: `{"n":1}`})
	same(t, f.texts("logs"), map[string]string{"logs+0+0": `{"n":0}`, "logs+0+1": `{"n":1}`})
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.rows != 5 || len(s.Rejected()) > 0 {
		t.Errorf("%d items were sent, of which only the first metric twice; refused: %v", f.rows, s.Rejected())
	}
}

func TestAnErrorThatQuotesADocumentMakesNoTimeSeries(t *testing.T) {
	f := newFake(t, 1)
	s := newSink(t, f, "key.ignore", "true")
	for _, text := range []string{"quoted: [metrics] is in time_series mode", "next"} {
		s.Put(record("logs", "", connect.Free(map[string]any{"n": text})))
		s.Flush()
	}
	same(t, f.texts("logs"), map[string]string{"logs+0+1": `{"n":"next"}`})
}
