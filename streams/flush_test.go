package streams

import (
	"context"
	"errors"
	"net"
	"runtime"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/client/live"
)

// yieldingHook lets other goroutines run before each promise.
type yieldingHook struct{}

func (yieldingHook) OnProduceRecordUnbuffered(*kgo.Record, error) { runtime.Gosched() }

// The client refuses such a result in another goroutine. A flush that missed the refusal would commit the input.
func TestFlushReportsAResultLargerThanTheBuffer(t *testing.T) {
	noCluster := func(context.Context, string, string) (net.Conn, error) { return nil, errors.New("no cluster") }
	client, err := kgo.NewClient(kgo.Dialer(noCluster), kgo.RequestRetries(0), kgo.MaxBufferedBytes(2), kgo.WithHooks(yieldingHook{}))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	i := &instance{client: client}
	i.config.ApplicationID = "app"
	for range 20 {
		w := &worker{instance: i, client: client, produce: t.Context()}
		w.batches.MaxBytes = func(string) int32 { return 1 << 20 }
		w.batches.Large = new(live.LargeTopics)
		w.write(&kgo.Record{Topic: "app-words", Value: []byte("word")}, w.produced)
		if err := w.flush(); !errors.Is(err, kerr.MessageTooLarge) {
			t.Fatalf("flush: %v; want MESSAGE_TOO_LARGE", err)
		}
	}
}

// The worker keeps the struct of a result until the turn ends. Its bytes must go earlier, or a turn of large results fills the memory.
func TestAWrittenResultKeepsNoBytes(t *testing.T) {
	w := &worker{instance: &instance{}, recycles: true}
	r := w.results.next()
	r.Key, r.Value, r.Headers = []byte("key"), []byte("value"), []kgo.RecordHeader{{Key: "header"}}
	w.promises.Add(1)
	if w.produced(r, nil); r.Key != nil || r.Value != nil || r.Headers != nil {
		t.Errorf("the result still has %q, %q and %v", r.Key, r.Value, r.Headers)
	}
}
