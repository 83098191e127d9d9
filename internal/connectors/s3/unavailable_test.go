package s3

import (
	"fmt"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/connect/connecttest"
	"github.com/millrace-io/millrace/internal/dev/testrun/s3mock"
)

// eventLog passes on the events of a task.
type eventLog struct {
	testing.TB
	events chan string
}

func (l eventLog) Log(args ...any) { l.events <- fmt.Sprintln(args...) }

func TestAnUnavailableValueGivesAWarning(t *testing.T) {
	log := eventLog{t, make(chan string, 100)}
	value := connect.Free(map[string]any{"text": "__debezium_unavailable_value"})
	k := connecttest.NewSink(log, Sink, settings(s3mock.New(t)))
	k.Put(connect.SinkRecord{Record: connect.Record{Topic: "t", Value: value}})
	if len(log.events) == 0 || !strings.Contains(<-log.events, "t-0@0 field text") {
		t.Error("the first event does not name the record and the field")
	}
}
