package nodetest_test

import (
	"encoding/binary"
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/kafkatest"
)

// countResponses reads from a connection until it ends, or is silent for a minute.
func countResponses(conn net.Conn) (n int) {
	conn.SetReadDeadline(time.Now().Add(time.Minute))
	for ; ; n++ {
		var size uint32
		if binary.Read(conn, binary.BigEndian, &size) != nil {
			return n
		}
		if _, err := io.CopyN(io.Discard, conn, int64(size)); err != nil {
			return n
		}
	}
}

// The client never closes its connection here, as when the network does not deliver the close. While its DeleteTopics waits, it may have
// deleted the topic through another broker, and created it again.
func TestARequestBehindOneThatTimedOutDoesNotRun(t *testing.T) {
	for name, c := range map[string]struct {
		outage    time.Duration
		timeoutMs int32 // of the first request
		responses int
	}{
		"the controller answers at once": {0, 30_000, 2},
		"the controller answers late":    {time.Second, 30_000, 2},
		"the first request times out":    {time.Second, 100, 1},
	} {
		synctest.Test(t, func(t *testing.T) {
			const controller = 2
			cluster := kafkatest.Start(t, kafkatest.InMemory(), kafkatest.Brokers(1), kafkatest.Controllers(1))
			cluster.CreateTopic("orders", 1)
			conn, err := cluster.Dialer()(t.Context(), "tcp", cluster.Addrs()[0])
			if err != nil {
				t.Fatal(err)
			}
			defer conn.Close()
			if c.outage > 0 {
				cluster.StopNode(controller)
			}
			var frames []byte
			for i, request := range []*kmsg.DeleteTopicsRequest{
				{Version: 3, TimeoutMillis: c.timeoutMs, TopicNames: []string{"absent"}},
				{Version: 3, TimeoutMillis: 30_000, TopicNames: []string{"orders"}},
			} {
				frames = append(frames, kmsg.NewRequestFormatter().AppendRequest(nil, request, int32(i))...)
			}
			if _, err := conn.Write(frames); err != nil {
				t.Fatal(err)
			}
			responses := make(chan int)
			go func() { responses <- countResponses(conn) }()
			if c.outage > 0 {
				time.Sleep(c.outage)
				cluster.StartNode(controller)
			}
			if got := <-responses; got != c.responses {
				t.Errorf("%s: %d responses, want %d", name, got, c.responses)
			}
			time.Sleep(10 * time.Second)
			topics, err := kadm.NewClient(cluster.Client()).ListTopics(t.Context())
			if err != nil || topics.Has("orders") != (c.responses == 1) {
				t.Errorf("%s: the topics are %v, %v", name, topics.Names(), err)
			}
		})
	}
}
