package worker_test

import (
	"context"
	"io"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/connect/worker"
	"github.com/millrace-io/millrace/internal/connect/herder"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/kafkatest"
)

// onRequest is called with the key of each request that a client has written, before its answer is read.
type onRequest func(key int16)

func (f onRequest) OnBrokerWrite(_ kgo.BrokerMetadata, key int16, _ int, _, _ time.Duration, _ error) {
	f(key)
}

// onRecord is called with each record that a client has fetched, before it is polled.
type onRecord func(*kgo.Record)

func (f onRecord) OnFetchRecordBuffered(r *kgo.Record) { f(r) }

type idle struct{}

func (idle) Poll(context.Context) ([]connect.SourceRecord, error) { return nil, io.EOF }

// A task gets another configuration while it fences its last owner, and its worker has not read that configuration yet. It must not begin with the old one.
func TestATaskDoesNotBeginWithAnOldConfiguration(t *testing.T) {
	t.Parallel()
	const first, second = 1, 2
	c := kafkatest.Start(t)
	var newer []*kgo.Record
	edited := herder.Props{"connector.class": "Late", "name": "late", "number": "2"}
	for _, r := range append([]herder.Record{herder.ConnectorRecord("late", edited)}, herder.TaskRecords("late", []herder.Props{edited})...) {
		newer = append(newer, &kgo.Record{Topic: "connect-configs", Key: []byte(r.Key), Value: r.Value})
	}
	other := c.Client()

	var behind atomic.Bool // the worker reads no configurations
	var asked atomic.Int32 // for the ends of topics, since then
	read := make(chan struct{})
	catchUp := sync.OnceFunc(func() { close(read) })
	hooked := func(made *worker.Config) {
		made.Client = func(props map[string]string) ([]kgo.Opt, error) {
			opts := []kgo.Opt{kgo.SeedBrokers(c.Addrs()...), kgo.ClientID(props["client.id"])}
			if props["client.id"] == "connector-producer-late-0" {
				return append(opts, kgo.WithHooks(onRequest(func(key int16) {
					if key == int16(kmsg.InitProducerID) && !behind.Swap(true) {
						if err := other.ProduceSync(t.Context(), newer...).FirstErr(); err != nil {
							t.Error(err)
						}
					}
				}))), nil
			}
			return append(opts, kgo.WithHooks(onRequest(func(key int16) {
				if key == int16(kmsg.ListOffsets) && behind.Load() && asked.Add(1) == 2 { // first that of the positions
					catchUp()
				}
			}), onRecord(func(r *kgo.Record) {
				if r.Topic == "connect-configs" && behind.Load() {
					<-read
				}
			}))), nil
		}
	}

	number, opened := connect.Optional("number", first, "Which configuration it is."), make(chan int, 10)
	n := start(t, c, shared("exactly.once.source.support", "enabled"), hooked, connect.Source{
		Class: "com.example.Late", Version: "1", Config: connect.ConfigDef{number}, ExactlyOnce: func(connect.Config) bool { return true },
		Open: func(_ context.Context, c connect.Config, _ *connect.SourceContext) (connect.SourceTask, error) {
			opened <- number.Get(c)
			catchUp()
			return idle{}, nil
		},
	})
	n.put("late", map[string]string{"connector.class": "Late"})
	select {
	case got := <-opened:
		if got != second {
			t.Errorf("the task begins with configuration %d, and %d was written before", got, second)
		}
	case <-time.After(testTimeout):
		testrun.TimedOut(t, "the task does not begin")
	}
}
