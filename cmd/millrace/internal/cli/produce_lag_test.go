//go:build unix

package cli

import (
	"bytes"
	"context"
	"encoding/binary"
	"net"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/cmd/millrace/internal/records"
)

// laggingConn makes a broker look as if it did not know the topic orders yet: some Metadata requests ask for another topic.
type laggingConn struct {
	net.Conn
	left *atomic.Int32
}

func (c laggingConn) Write(p []byte) (int, error) {
	if kmsg.Key(binary.BigEndian.Uint16(p[4:])) == kmsg.Metadata && bytes.Contains(p, []byte("orders")) && c.left.Add(-1) >= 0 {
		p = bytes.ReplaceAll(p, []byte("orders"), []byte("absent"))
	}
	return c.Conn.Write(p)
}

func TestProduceWaitsForABrokerThatLags(t *testing.T) {
	out, ended, stop := start(t, "up", "--data-dir", t.TempDir(), "--listen", "127.0.0.1:0", "--http", "off", "--registry", "off",
		"--connect", "off", "--console", "off")
	defer stop()
	out.Await(t, "Ctrl-C stops it.", ended)
	_, rest, _ := strings.Cut(out.String(), "Kafka clients ")
	var left atomic.Int32
	client, err := kgo.NewClient(kgo.SeedBrokers(strings.Fields(rest)[0]), kgo.Dialer(func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := new(net.Dialer).DialContext(ctx, network, address)
		return laggingConn{conn, &left}, err
	}))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	cl := &command.Cluster{Client: client, Admin: kadm.NewClient(client), From: new(command.Connection)}
	if _, err := cl.Admin.CreateTopic(t.Context(), 3, 1, nil, "orders"); err != nil {
		t.Fatal(err)
	}
	for _, noCreate := range []bool{false, true} {
		var cmd cobra.Command
		var said bytes.Buffer
		cmd.SetContext(t.Context())
		cmd.SetErr(&said)
		left.Store(2)
		if n, err := records.Writable(&cmd, cl, "orders", noCreate); n != 3 || err != nil || said.Len() > 0 || left.Load() >= 0 {
			t.Errorf("noCreate %v: %d partitions, %v, and it said %q", noCreate, n, err, &said)
		}
	}
}
