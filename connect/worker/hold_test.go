package worker_test

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/kafkatest"
)

// gatherer holds all records until it has enough.
type gatherer struct {
	*connect.SinkContext
	seen *atomic.Int64
}

func (g *gatherer) Put(_ context.Context, records []connect.SinkRecord) error {
	last := records[len(records)-1].Mark
	if g.seen.Add(int64(len(records))) >= 64 {
		g.DoneThrough(last)
		return nil
	}
	g.Hold(last)
	return nil
}

// A sink may gather more records than the memory that it is given: they count no longer when it holds them.
func TestASinkHoldsMoreThanItsMemory(t *testing.T) {
	t.Parallel()
	c := kafkatest.Start(t)
	c.CreateTopic("large", 1)
	client := c.Client(kgo.DefaultProduceTopic("large"))
	for range 64 {
		if err := client.ProduceSync(t.Context(), kgo.StringRecord(strings.Repeat("x", 100_000))).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	var seen atomic.Int64
	sink := connect.Sink{Class: "com.example.Gatherer", Version: "1", Async: true, Open: func(_ context.Context, _ connect.Config, t *connect.SinkContext) (connect.SinkTask, error) {
		return &gatherer{t, &seen}, nil
	}}
	n := start(t, c, map[string]string{"memory.budget.bytes": "1048576"}, sink)
	n.put("large", map[string]string{"connector.class": "Gatherer", "topics": "large"})
	await(t, "the last record", func() bool {
		_, text := n.call("GET", "/connectors/large/offsets", "")
		return strings.Contains(text, `"kafka_offset":64`)
	})
}
