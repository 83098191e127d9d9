package streams

import (
	"errors"
	"runtime"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/client/live"
	"github.com/millrace-io/millrace/kafkatest"
)

// yieldingHook lets other goroutines run before each promise.
type yieldingHook struct{}

func (yieldingHook) OnProduceRecordUnbuffered(*kgo.Record, error) { runtime.Gosched() }

// The client refuses such a result in another goroutine. A flush that missed the refusal would commit the input.
func TestFlushReportsAResultLargerThanTheBuffer(t *testing.T) {
	c := kafkatest.Start(t)
	c.CreateTopic("app-words", 1)
	client := c.Client(kgo.MaxBufferedBytes(2), kgo.WithHooks(yieldingHook{}))
	i := &instance{client: client}
	i.config.ApplicationID = "app"
	for range 20 {
		w := &worker{instance: i, client: client, produce: t.Context()}
		w.batches.Most = func(string) int32 { return 1 << 20 }
		w.batches.Large = new(live.LargeTopics)
		w.write(&kgo.Record{Topic: "app-words", Value: []byte("word")})
		if err := w.flush(); !errors.Is(err, kerr.MessageTooLarge) {
			t.Fatalf("flush: %v; want MESSAGE_TOO_LARGE", err)
		}
	}
}
