package records

import (
	"net"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/cmd/millrace/internal/commandtest"
)

// connectErrors receives the result of each attempt to connect.
type connectErrors chan error

func (c connectErrors) OnBrokerConnect(_ kgo.BrokerMetadata, _ time.Duration, _ net.Conn, err error) {
	select {
	case c <- err:
	default:
	}
}

// A command closes its client as soon as it has its records, possibly during the handshake of another connection.
func TestClosingTheClientIsNoOutage(t *testing.T) {
	silent, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	printed, attempts := commandtest.NewOutput(), make(connectErrors, 1)
	hook := newOutages(printed)
	hook.reached = true
	client, err := kgo.NewClient(kgo.SeedBrokers(silent.Addr().String()), kgo.RequestTimeoutOverhead(time.Minute), kgo.WithHooks(hook, attempts))
	if err != nil {
		t.Fatal(err)
	}
	client.ForceMetadataRefresh()
	conn, err := silent.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if _, err := conn.Read(make([]byte, 1)); err != nil {
		t.Fatal(err)
	}

	client.Close()
	if err := <-attempts; printed.String() != "" {
		t.Errorf("after the error %q, it has printed %q", err, printed)
	}
}
