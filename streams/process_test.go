package streams_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/millrace-io/millrace/streams"
)

type line = streams.Record[string, string]

// TestAStoreThatWasNotGiven: such a store has no changelog, so the next start would find it empty.
func TestAStoreThatWasNotGiven(t *testing.T) {
	c := cluster(t, 1)
	produce(t, c, 1)
	for _, when := range []string{"opening", "processing"} {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		err := streams.Run(ctx, func(b *streams.Builder) {
			s := streams.KeyValueStore[string, string](b, "s")
			streams.Process(streams.StreamFrom[string, string](b, "lines"), func(task *streams.Task, _ func(line) error) (func(line) error, error) {
				if when == "opening" {
					s.Open(task)
				}
				return func(line) error { defer cancel(); return s.Open(task).Put("k", "v") }, nil
			})
		}, streams.Config{ApplicationID: when, Client: c.KafkaOpts(), Cache: 1 << 20})
		cancel()
		if err == nil || !strings.Contains(err.Error(), `the store "s"`) {
			t.Errorf("%s: Run returns %v", when, err)
		}
	}
}
