package elastic

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/connect/connecttest"
	"github.com/millrace-io/millrace/internal/connect/skiptest"
	"github.com/millrace-io/millrace/internal/dev/testrun/elasticmock"
)

func TestAnswersThatRefuseOneDocument(t *testing.T) {
	for _, c := range []struct{ index, text, key, value, want string }{
		{"blocked", "late", "refused.status.codes", "404,403", "cluster_block_exception"},
		{"closed", "late", "refused.error.types", "index_closed_exception", "index_closed_exception"},
		{"t", "diverted", "refused.status.codes", "", "t::failures"},
	} {
		f := elasticmock.New(t, 1)
		s := newSink(t, f, "key.ignore", "true", c.key, c.value)
		s.Put(record(c.index, "", connect.String(c.text)), record("open", "", connect.Free(map[string]any{"a": 1})))
		s.Flush()
		same(t, f.Texts("open"), map[string]string{"open+0+0": `{"a":1}`})
		if rejected := s.Rejected(); len(rejected) != 1 || !strings.Contains(rejected[0].Err.Error(), c.want) {
			t.Errorf("%s: %v", c.index, rejected)
		}
	}
}

func TestATimeSeriesGetsNoIDs(t *testing.T) {
	f := elasticmock.New(t, 1)
	s := newSink(t, f, "key.ignore", "true")
	for n := range 2 {
		s.Put(record("metrics", "", connect.Free(map[string]any{"n": n})), record("logs", "", connect.Free(map[string]any{"n": n})))
		s.Flush()
	}
	same(t, f.Texts("metrics"), map[string]string{`{"n":0}`: `{"n":0}`, `{"n":1}`: `{"n":1}`})
	same(t, f.Texts("logs"), map[string]string{"logs+0+0": `{"n":0}`, "logs+0+1": `{"n":1}`})
	f.Lock()
	defer f.Unlock()
	if f.Rows != 5 || len(s.Rejected()) > 0 {
		t.Errorf("%d items were sent, of which only the first metric twice; refused: %v", f.Rows, s.Rejected())
	}
}

func TestAnErrorThatQuotesADocumentMakesNoTimeSeries(t *testing.T) {
	f := elasticmock.New(t, 1)
	s := newSink(t, f, "key.ignore", "true")
	for _, text := range []string{"quoted: [metrics] is in time_series mode", "next"} {
		s.Put(record("logs", "", connect.Free(map[string]any{"n": text})))
		s.Flush()
	}
	same(t, f.Texts("logs"), map[string]string{"logs+0+1": `{"n":"next"}`})
}

// identified gives the records of a sink an origin with the id of their topic.
type identified struct{ *sink }

func (s identified) Put(ctx context.Context, records []connect.SinkRecord) error {
	for i := range records {
		records[i].Mark = records[i].Mark.WithTopic(&connect.MarkTopic{Origin: new("metrics~1")})
	}
	return s.sink.Put(ctx, records)
}

func TestAConflictInTheFirstBatchOfATimeSeriesCountsAsSkipped(t *testing.T) {
	var skipped skiptest.Count
	f, class := elasticmock.New(t, 1), Sink
	f.Documents[elasticmock.Target{Index: "metrics", ID: `{"n":0}`}] = elasticmock.Stored{Version: 1}
	class.Open = func(ctx context.Context, c connect.Config, t *connect.SinkContext) (connect.SinkTask, error) {
		skipped.Watch(&t.TaskContext)
		task, err := open(ctx, c, t)
		if err != nil {
			return nil, err
		}
		return identified{task.(*sink)}, nil
	}
	s := connecttest.NewSink(t, class, map[string]string{"connection.url": f.URL, "key.ignore": "true", writeHeaders.Info().Name: "true"})
	r := record("metrics", "", connect.Free(map[string]any{"n": 0}))
	r.Headers = []connect.Header{{Key: actionHeader, Value: connect.String("create")}}
	s.Put(r)
	s.Flush()
	if s.Crash(); skipped.Load() != 1 { // Crash waits for the goroutines of the task
		t.Errorf("%d records count as skipped", skipped.Load())
	}
}

// A second machine with a copy of the data directory makes the same ids for other records.
func TestAConflictOfARecordThatCannotBeAReplayCountsAsSkipped(t *testing.T) {
	var skipped skiptest.Count
	f, class := elasticmock.New(t, 1), Sink
	class.Open = func(ctx context.Context, c connect.Config, t *connect.SinkContext) (connect.SinkTask, error) {
		skipped.Watch(&t.TaskContext)
		task, err := open(ctx, c, t)
		if err != nil {
			return nil, err
		}
		return identified{task.(*sink)}, nil
	}
	for _, id := range []string{"metrics~1+0+0", "metrics~1+0+1"} {
		f.Documents[elasticmock.Target{Index: "logs", ID: id}] = elasticmock.Stored{Version: 1}
	}
	s := connecttest.NewSink(t, class, map[string]string{"connection.url": f.URL, "key.ignore": "true", "write.headers": "true"})
	for _, age := range []time.Duration{time.Hour, -time.Hour} { // from before the task began, and from after that
		r := record("logs", "", connect.Free(map[string]any{"n": 0}))
		r.Time, r.Headers = time.Now().Add(-age), []connect.Header{{Key: actionHeader, Value: connect.String("create")}}
		s.Put(r)
	}
	s.Flush()
	if s.Crash(); skipped.Load() != 1 { // Crash waits for the goroutines of the task
		t.Errorf("%d records count as skipped", skipped.Load())
	}
}

// The errors are those of OpenSearch 2.19.
func TestDocumentsWaitForAnIndexThatTakesNone(t *testing.T) {
	for _, c := range []struct {
		status                 int
		kind, reason, pipeline string
		rejected               int
	}{
		{403, "cluster_block_exception", "index [web] blocked by: [FORBIDDEN/8/index write (api)];", "", 0},
		{400, "validation_exception", "Validation Failed: 1: this action would add [2] total shards, but this cluster currently has", "", 0},
		{400, "illegal_argument_exception", "no write index is defined for alias [web].", "", 0},
		{400, "illegal_argument_exception", "pipeline with id [geo] does not exist", "", 0},
		{400, "illegal_argument_exception", "pipeline with id [geo] does not exist", "geo", 1},
		{400, "mapper_parsing_exception", "Preview of field's value: 'no write index is defined, cluster_block_exception'", "", 1},
	} {
		f, hasStatus := elasticmock.New(t, 1), new(atomic.Bool)
		f.Config.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if hasStatus.Swap(true) {
				f.Serve(w, r)
				return
			}
			fmt.Fprintf(w, `{"errors":true,"items":[{"index":{"status":%d,"error":{"type":%q,"reason":%q}}}]}`, c.status, c.kind, c.reason)
		})
		s := newSink(t, f, "write.headers", "true", "index.create", "cluster")
		s.Put(directed("", "{}", "pipeline", c.pipeline))
		s.Flush()
		if len(s.Rejected()) != c.rejected || len(f.Texts("web")) != 1-c.rejected {
			t.Errorf("%+v: stored %v, rejected %v", c, f.Texts("web"), s.Rejected())
		}
	}
}

// The errors are those of OpenSearch 2.19.
func TestTheSinkWaitsForAReadOnlyCluster(t *testing.T) {
	for _, blocked := range []string{"/t", "/t/_mapping", "/_bulk"} {
		f, refusals := elasticmock.New(t, 1), new(atomic.Int32)
		if blocked == "/t/_mapping" {
			f.Mappings["t"] = []byte(`{"properties":{"other":{"type":"long"}}}`)
		}
		f.Config.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path != blocked || r.Method == http.MethodHead || r.Method == http.MethodGet || refusals.Add(1) > 2 {
				f.Serve(w, r)
				return
			}
			w.WriteHeader(http.StatusForbidden)
			reason := "blocked by: [FORBIDDEN/6/cluster read-only (api)];"
			if blocked != "/_bulk" {
				reason = "index [t] " + reason
			}
			fmt.Fprintf(w, `{"error":{"type":"cluster_block_exception","reason":%q},"status":403}`, reason)
		})
		s := newSink(t, f, "max.retries", "0")
		s.Put(record("t", "k", rowWith("n", connect.Float64(1.5))))
		s.Flush()
		same(t, f.Texts("t"), map[string]string{"k": `{"n":1.5}`})
		if refusals.Load() != 3 || len(s.Losses()) > 0 {
			t.Errorf("%s: %d requests, %v", blocked, refusals.Load(), s.Losses())
		}
	}
}
