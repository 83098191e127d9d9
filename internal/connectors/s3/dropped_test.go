package s3

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"testing"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/connect/connecttest"
	"github.com/millrace-io/millrace/internal/dev/testrun/s3mock"
)

// droppedHost is the worker of a task that its group no longer knows.
type droppedHost struct{ connect.SinkHost }

func (droppedHost) Confirm(context.Context) error { return connect.ErrRetriable }

// The next owner may have stored a longer file with the same name.
func TestADroppedTaskStoresNoFile(t *testing.T) {
	f := s3mock.New(t)
	config, err := Sink.Config.Parse(settings(f))
	if err != nil {
		t.Fatal(err)
	}
	task, err := open(t.Context(), config, connect.NewSinkContext(slog.Default(), "sink", 0, droppedHost{}))
	if err != nil {
		t.Fatal(err)
	}
	defer task.(io.Closer).Close()
	records := connecttest.Records("orders", "a")
	records[0].Mark = connect.NewMark(&connect.TopicPartition{Topic: "orders"}, 0)
	if err := task.Put(t.Context(), records); err != nil {
		t.Fatal(err)
	}
	task.(*sink).endAll()
	err = task.(*sink).storeEnded(t.Context())
	if names, _ := f.List(); len(names) > 0 || !errors.Is(err, connect.ErrRetriable) {
		t.Errorf("it stored %q: %v", names, err)
	}
}
