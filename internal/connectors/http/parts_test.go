package http

import (
	"log/slog"
	"slices"
	"testing"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/connect/connecttest"
)

// outcomeHost notes each report with the number of requests that the service had taken by then.
type outcomeHost struct {
	connect.SinkHost
	service        *service
	done, rejected []int
}

func (h *outcomeHost) Done(connect.Mark) { h.done = append(h.done, len(h.service.requests())) }

func (h *outcomeHost) Reject(connect.Mark, error) error {
	h.rejected = append(h.rejected, len(h.service.requests()))
	return nil
}

func TestASplitRecordIsReportedAfterItsLastPart(t *testing.T) {
	s := serve(t, func(_ int, body string) int {
		if body == "bad" {
			return 400
		}
		return 200
	})
	config, err := definition.Parse(props(s))
	if err != nil {
		t.Fatal(err)
	}
	host := &outcomeHost{service: s}
	task, err := open(t.Context(), config, connect.NewSinkContext(slog.New(slog.DiscardHandler), "sink", 0, host))
	if err != nil {
		t.Fatal(err)
	}
	records := connecttest.Records("t", "first", "second")
	for i, values := range [][]string{{"a", "b", "c"}, {"bad", "bad", "d"}} {
		for _, part := range connecttest.Records("t", values...) {
			records[i].Parts = append(records[i].Parts, part.Record)
		}
	}
	if err := task.Put(t.Context(), records); err != nil {
		t.Fatal(err)
	}
	want := []string{"POST /t/ a", "POST /t/ b", "POST /t/ c", "POST /t/ d"}
	if !slices.Equal(s.requests(), want) || !slices.Equal(host.done, []int{3}) || !slices.Equal(host.rejected, []int{4}) {
		t.Errorf("the service got %q; done after %v requests, and rejected after %v", s.requests(), host.done, host.rejected)
	}
}
