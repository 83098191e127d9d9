package elastic

import (
	"context"
	"log/slog"
	"testing"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/dev/testrun/elasticmock"
)

// reportingHost counts the findings of a task that sends nothing.
type reportingHost struct {
	connect.SinkHost
	findings int
}

func (*reportingHost) Go(string, func(context.Context) error) {}
func (h *reportingHost) Report(r connect.Report)              { h.findings += len(r.Findings) }

func TestIDsWithoutAnOrder(t *testing.T) {
	url := elasticmock.New(t, 1).URL
	for _, c := range []struct {
		partition       int32
		key, id, action string
		unordered       bool
	}{
		{1, "", "a", "index", true}, {1, "", "a", "update", true}, {1, "", "a", "delete", true},
		{0, "", "a", "index", false}, {1, "k", "a", "index", false}, {1, "", "", "index", false}, {1, "", "a", "create", false},
	} {
		for _, behavior := range []string{"ignore", "warn", "fail"} {
			config, err := definition.Parse(map[string]string{
				"connection.url": url, "write.headers": "true", "index.create": "cluster", "behavior.on.unordered.ids": behavior,
			})
			if err != nil {
				t.Fatal(err)
			}
			host := &reportingHost{}
			task, err := open(t.Context(), config, connect.NewSinkContext(slog.New(slog.DiscardHandler), "sink", 0, host))
			if err != nil {
				t.Fatal(err)
			}
			r := directed(c.key, "{}", "id", c.id, "action", c.action)
			r.Mark = connect.NewMark(&connect.TopicPartition{Topic: "web", Partition: c.partition}, 0)
			err = task.Put(t.Context(), []connect.SinkRecord{r, r})
			if (err != nil) != (c.unordered && behavior == "fail") || (host.findings == 1) != (c.unordered && behavior == "warn") {
				t.Errorf("%+v with %s: %d findings, and the error %v", c, behavior, host.findings, err)
			}
		}
	}
}
