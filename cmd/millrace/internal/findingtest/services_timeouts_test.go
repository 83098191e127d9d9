//go:build unix

package findingtest_test

import (
	"context"
	"crypto/rand"
	"net"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/connect/worker"
	"github.com/millrace-io/millrace/internal/dev/testrun/slownet"
	"github.com/millrace-io/millrace/internal/rules/finding"
)

func init() {
	add(scenario{code: finding.ServiceRequestsTimeOut, waits: 2 * time.Minute, play: func(s *scene) {
		s.cluster.CreateTopic("orders", 1)
		value := make([]byte, 500_000)
		rand.Read(value)
		s.must(s.writer.ProduceSync(s.Context(), &kgo.Record{Topic: "orders", Value: value}).FirstErr())
		network := &slownet.Network{BytesPerSecond: 50_000}
		run := func(timeout string) (stop func()) {
			c := s.workerConfig(sinkOf(func(*connect.SinkContext, []connect.SinkRecord) error { return nil }), "")
			c.Properties["consumer.request.timeout.ms"] = timeout
			c.Kafka = s.options(kgo.Dialer(network.Dialer(s.dial)))
			files := []string{s.file("name=archive", "connector.class=Archive", "topics=orders")}
			return s.background(func(ctx context.Context) error {
				defer time.Sleep(time.Second) // the last bytes cross the network
				return worker.Serve(ctx, c, files, func(net.Listener) {})
			})
		}
		stop := run("5000")
		s.see(finding.Subject("service", "connect/workers"))
		s.says("a Fetch response was incomplete")
		s.byHand("raise or remove the service's request.timeout.ms", func() {
			stop()
			run("30000")
		})
	}})
}
