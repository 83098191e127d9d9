package worker_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/kafkatest"
)

// shaky fails in one method while its store is down.
type shaky struct {
	in   string
	down *atomic.Bool
}

func (s shaky) try(method string) error {
	if s.in == method && s.down.Load() {
		return connect.Retry(errors.New("the store is down in " + method))
	}
	return nil
}

func (s shaky) Put(context.Context, []connect.SinkRecord) error { return s.try("Put") }
func (s shaky) Flush(context.Context) error                     { return s.try("Flush") }
func (s shaky) Poll(context.Context) ([]connect.SourceRecord, error) {
	if err := s.try("Poll"); err != nil {
		return nil, err
	}
	return nil, io.EOF
}

func TestATaskSaysThatItRetriesOrHasSkippedRecords(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	var down atomic.Bool
	down.Store(true)
	open := func(c connect.Config) (shaky, error) {
		name, _ := c.Lookup("name")
		return shaky{name, &down}, shaky{name, &down}.try("Open")
	}
	sink := connect.Sink{Class: "test.ShakySink", Version: "1",
		Open: func(_ context.Context, c connect.Config, _ *connect.SinkContext) (connect.SinkTask, error) {
			return open(c)
		}}
	source := connect.Source{Class: "test.ShakySource", Version: "1",
		Open: func(_ context.Context, c connect.Config, _ *connect.SourceContext) (connect.SourceTask, error) {
			return open(c)
		}}
	store := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch item := map[string]int{"/full/_bulk": 429, "/refusing/_bulk": 400, "/known/_bulk": 409}[r.URL.Path]; {
		case r.URL.Path == "/refusing":
			w.WriteHeader(400)
		case !down.Load():
			io.WriteString(w, `{"items": [{"index": {"status": 201}}]}`)
		case item != 0:
			fmt.Fprintf(w, `{"items": [{"index": {"status": %d, "error": {"type": "some_exception", "reason": "no"}}}]}`, item)
		case r.URL.Path == "/busy/_bulk":
			w.WriteHeader(503)
		default:
			w.WriteHeader(500)
		}
	}))
	defer store.Close()
	dir := t.TempDir()
	linkErr := os.Symlink("loop.log", filepath.Join(dir, "loop.log"))
	testrun.Needs(t, "symbolic links", linkErr == nil)
	c := kafkatest.Start(t)
	c.CreateTopic("t", 1)
	if err := c.Client().ProduceSync(t.Context(), &kgo.Record{Topic: "t", Value: []byte("line")}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	n := start(t, c, map[string]string{"offset.storage.file.filename": filepath.Join(dir, "offsets")}, sink, source)

	index := func(path string, more ...string) []string {
		return append([]string{"connector.class", "ElasticsearchSinkConnector", "topics", "t", "connection.url", store.URL + path,
			"key.ignore", "true", "index.create", "cluster", "max.retries", "1000000", "retry.backoff.max.ms", "200"}, more...)
	}
	post := func(path string, more ...string) []string {
		return append([]string{"connector.class", "HttpSinkConnector", "topics", "t", "http.api.url", store.URL + path,
			"max.retries", "100"}, more...)
	}
	const retrying, skipped = `retrying since [^"]*`, "skipped 1 record, "
	cases := map[string]struct {
		props []string
		want  string
	}{
		"Open":  {[]string{"connector.class", sink.Class, "topics", "t"}, retrying + "down in Open"},
		"Put":   {[]string{"connector.class", sink.Class, "topics", "t"}, retrying + "down in Put"},
		"Flush": {[]string{"connector.class", sink.Class, "topics", "t"}, retrying + "down in Flush"},
		"Poll":  {[]string{"connector.class", source.Class}, retrying + "down in Poll"},
		"file": {[]string{"connector.class", "LogFileSourceConnector", "topic", "f", "paths", dir + "/*.log"},
			retrying + "cannot read"},
		"broken":    {index("/broken"), retrying + "answered 500"},
		"busy":      {index("/busy"), retrying + "answered 503"},
		"full":      {index("/full"), retrying + "answers 429"},
		"http":      {post("/broken", "retry.backoff.ms", "100"), retrying + "answered with 500"},
		"tolerated": {index("/refusing", "errors.tolerance", "all"), skipped + "because errors.tolerance=all"},
		"malformed": {index("/refusing", "behavior.on.malformed.documents", "ignore"), skipped + "as behavior.on.malformed.documents says"},
		"invalid":   {index("/refusing", "key.ignore", "false", "drop.invalid.message", "true"), skipped + "as drop.invalid.message says"},
		"known":     {index("/known", "data.stream.type", "LOGS", "data.stream.dataset", "d"), skipped + "whose ids the data stream has"},
		"ignored": {post("/refusing", "behavior.on.error", "ignore", "retry.on.status.codes", "500"),
			skipped + "as behavior.on.error says"},
	}
	producerConfig := func(path, want string) {
		t.Helper()
		expr := regexp.MustCompile(want)
		await(t, path+" with "+want, func() bool {
			_, text := n.call("GET", path, "")
			return expr.MatchString(text)
		})
	}
	for name, c := range cases {
		props := map[string]string{}
		for i := 0; i < len(c.props); i += 2 {
			props[c.props[i]] = c.props[i+1]
		}
		n.put(name, props)
	}
	for name, c := range cases {
		producerConfig("/connectors/"+name+"/status", `"state":"(RUNNING|UNASSIGNED)","worker_id":"[^"]*","trace":"`+c.want)
		producerConfig("/connectors/"+name+"/explain", `"summary":"[^"]*task 0 has (been )?`+c.want)
	}
	producerConfig("/metrics", `task_retrying_seconds\{connector="busy",task="0"\} [1-9]`)
	producerConfig("/metrics", `records_skipped\{connector="known",task="0"\} 1`)

	n.call("PUT", "/connectors/ignored/pause", "")
	producerConfig("/connectors/ignored/status", `"state":"PAUSED","worker_id":"[^"]*","trace":"`+skipped)

	down.Store(false)
	n.call("POST", "/connectors/tolerated/restart?includeTasks=true", "")
	for _, name := range []string{"busy", "full", "broken", "Poll", "tolerated"} {
		producerConfig("/connectors/"+name+"/explain", `"summary":"It runs, with 1 of 1 tasks\."`)
		producerConfig("/connectors/"+name+"/status", `"id":0,"state":"RUNNING","worker_id":"[^"]*"(,"version":"[^"]*")?}`)
	}
}
