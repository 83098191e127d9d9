package worker

import (
	"io"
	"net"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/system/metrics"
)

// clientTraffic counts the traffic of the connectors' Kafka clients. Tasks share clients, so it counts by kind and not by client id.
type clientTraffic struct{ producers, consumers, admins traffic }

func (c *clientTraffic) of(k clientKind) *traffic {
	switch k {
	case producer:
		return &c.producers
	case consumer:
		return &c.consumers
	}
	return &c.admins
}

func (c *clientTraffic) write(w io.Writer) {
	c.producers.write(w, "kafka_producer_")
	c.consumers.write(w, "kafka_consumer_")
	c.admins.write(w, "kafka_admin_client_")
}

// traffic is a hook of franz-go.
type traffic struct{ connections, sent, received atomic.Int64 }

func (t *traffic) write(w io.Writer, prefix string) {
	metrics.Write(w,
		metrics.Gauge(prefix+"connection_count", "Open connections to brokers.").Add(float64(t.connections.Load())),
		metrics.Counter(prefix+"outgoing_byte_total", "Bytes sent to brokers.").Add(float64(t.sent.Load())),
		metrics.Counter(prefix+"incoming_byte_total", "Bytes received from brokers.").Add(float64(t.received.Load())))
}

// OnBrokerConnect implements kgo.HookBrokerConnect. A connection whose handshake has failed counts too, because its close is reported.
func (t *traffic) OnBrokerConnect(_ kgo.BrokerMetadata, _ time.Duration, conn net.Conn, _ error) {
	if conn != nil {
		t.connections.Add(1)
	}
}

// OnBrokerDisconnect implements kgo.HookBrokerDisconnect.
func (t *traffic) OnBrokerDisconnect(kgo.BrokerMetadata, net.Conn) { t.connections.Add(-1) }

// OnBrokerE2E implements kgo.HookBrokerE2E.
func (t *traffic) OnBrokerE2E(_ kgo.BrokerMetadata, _ int16, e kgo.BrokerE2E) {
	t.sent.Add(int64(e.BytesWritten))
	t.received.Add(int64(e.BytesRead))
}
