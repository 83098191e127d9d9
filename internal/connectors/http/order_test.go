package http

import (
	"log/slog"
	"testing"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/connect/connecttest"
)

// reportingHost counts the findings of a task.
type reportingHost struct {
	connect.SinkHost
	findings int
}

func (*reportingHost) Done(connect.Mark)         {}
func (h *reportingHost) Report(r connect.Report) { h.findings += len(r.Findings) }

func TestRequestsWithoutAnOrder(t *testing.T) {
	s := serve(t, nil)
	for _, c := range []struct {
		method           string
		partition        int32
		keyed, unordered bool
	}{
		{"PUT", 1, false, true}, {"patch", 1, false, true}, {"DELETE", 1, false, true},
		{"post", 1, false, false}, {"PUT", 0, false, false}, {"PUT", 1, true, false},
	} {
		for _, behavior := range []string{"ignore", "warn", "fail"} {
			config, err := definition.Parse(props(s, "request.method", c.method, "behavior.on.unordered.ids", behavior, "behavior.on.error", "ignore"))
			if err != nil {
				t.Fatal(err)
			}
			host := &reportingHost{}
			task, err := open(t.Context(), config, connect.NewSinkContext(slog.New(slog.DiscardHandler), "sink", 0, host))
			if err != nil {
				t.Fatal(err)
			}
			r := connecttest.Records("web", "a")[0]
			r.Mark = connect.NewMark(&connect.TopicPartition{Topic: "web", Partition: c.partition}, 0)
			if c.keyed {
				r.Key = connect.String("k")
			}
			before := len(s.requests())
			err = task.Put(t.Context(), []connect.SinkRecord{r, r})
			sent, fails := len(s.requests())-before, c.unordered && behavior == "fail"
			if (err != nil) != fails || (sent == 0) != fails || (host.findings == 1) != (c.unordered && behavior == "warn") {
				t.Errorf("%+v with %s: %d requests, %d findings, and the error %v", c, behavior, sent, host.findings, err)
			}
		}
	}
}
