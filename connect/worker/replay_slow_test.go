package worker_test

import (
	"context"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/connect/worker"
	"github.com/millrace-io/millrace/kafkatest"
)

// Each request opens a new client. If the wait for its first answer counted, no request would ever get further.
func TestAReplayAdvancesOverASlowConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := kafkatest.Start(t, kafkatest.InMemory())
		c.CreateTopic("dead", 1)
		fast := c.Client()
		foreign := &kgo.Record{Topic: "dead", Headers: []kgo.RecordHeader{
			{Key: "__connect.errors.topic", Value: []byte("t")}, {Key: "__connect.errors.connector.name", Value: []byte("other")},
		}}
		if err := fast.ProduceSync(t.Context(), foreign).FirstErr(); err != nil {
			t.Fatal(err)
		}
		slow := c.Client(kgo.Dialer(func(ctx context.Context, network, address string) (net.Conn, error) {
			time.Sleep(worker.ReplayTime + time.Second)
			return c.Dialer()(ctx, network, address)
		}))
		if out, err := worker.ReplayFirst(t.Context(), fast, slow, "dead"); err != nil || out.More {
			t.Errorf("%+v, %v", out, err)
		}
	})
}
