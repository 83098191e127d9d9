package worker

import (
	"context"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/connect/internal/rest"
	"github.com/millrace-io/millrace/internal/client/scan"
	"github.com/millrace-io/millrace/kafkatest"
)

// Each request opens a new client. If the wait for its first answer counted, no request would ever get further.
func TestAReplayAdvancesOverASlowConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := kafkatest.Start(t, kafkatest.InMemory())
		c.CreateTopic("dead", 1)
		fast := c.Client()
		foreign := &kgo.Record{Topic: "dead", Headers: []kgo.RecordHeader{
			{Key: errorHeaders + "topic", Value: []byte("t")}, {Key: errorHeaders + "connector.name", Value: []byte("other")},
		}}
		if err := fast.ProduceSync(t.Context(), foreign).FirstErr(); err != nil {
			t.Fatal(err)
		}
		slow := c.Client(kgo.Dialer(func(ctx context.Context, network, address string) (net.Conn, error) {
			time.Sleep(replayTime + time.Second)
			return c.Dialer()(ctx, network, address)
		}))
		r := replay{connector: "sink", queue: "dead", admin: kadm.NewClient(fast)}
		var out rest.Replayed
		if err := r.run(t.Context(), slow, []scan.Range{{To: 1}}, &out); err != nil || out.More {
			t.Errorf("%+v, %v", out, err)
		}
	})
}
