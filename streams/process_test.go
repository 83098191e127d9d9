package streams_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/streams"
)

type line = streams.Record[string, string]

// TestAStoreThatWasNotGiven: such a store has no changelog, so the next start would find it empty.
func TestAStoreThatWasNotGiven(t *testing.T) {
	t.Parallel()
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

// TestOpeningWritesNeedNoInput: what a processor writes when it opens is committed although no record comes.
func TestOpeningWritesNeedNoInput(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	for _, config := range []streams.Config{{Guarantee: streams.AtLeastOnce}, {Cache: 1 << 20}} {
		c := cluster(t, 1)
		c.CreateTopic("app-s-changelog", 1)
		_, stop := launch(t, c, func(b *streams.Builder) {
			s := streams.KeyValueStore[string, string](b, "s")
			streams.Process(streams.StreamFrom[string, string](b, "lines"), func(task *streams.Task, _ func(line) error) (func(line) error, error) {
				return func(line) error { return nil }, s.Open(task).Put("k", "default")
			}, s)
		}, config)
		read(t, c, "app-s-changelog", func(*kgo.Record) bool { return true })
		stop()
	}
}
