package http

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"testing"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/connect/connecttest"
)

// droppingHost confirms a task's partitions once, and counts the records that end.
type droppingHost struct {
	connect.SinkHost
	asked, ended int
}

func (h *droppingHost) Event(string, ...any)             {}
func (h *droppingHost) Done(connect.Mark)                { h.ended++ }
func (h *droppingHost) Reject(connect.Mark, error) error { h.ended++; return nil }

func (h *droppingHost) Confirm(context.Context) error {
	if h.asked++; h.asked > 1 {
		return connect.ErrRetriable
	}
	return nil
}

// The group drops the task while it waits for a retry. The next owner may have sent newer values since.
func TestADroppedTaskSendsNothing(t *testing.T) {
	for _, onError := range []string{"fail", "ignore"} {
		s := serve(t, func(call int, _ string) int { return []int{200, 503}[call%2] })
		config, err := Sink.Config.Parse(props(s, "behavior.on.error", onError))
		if err != nil {
			t.Fatal(err)
		}
		host := &droppingHost{}
		task, err := open(t.Context(), config, connect.NewSinkContext(slog.Default(), "sink", 0, host))
		if err != nil {
			t.Fatal(err)
		}
		defer task.(io.Closer).Close()
		err = task.Put(t.Context(), connecttest.Records("t", "old"))
		if got := s.requests(); len(got) > 0 || host.ended > 0 || !errors.Is(err, connect.ErrRetriable) {
			t.Errorf("behavior.on.error=%s: the service got %q, and %d records ended: %v", onError, got, host.ended, err)
		}
	}
}
