package canary_test

import (
	"context"
	"encoding/binary"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/admin/canary"
)

// losingConn delivers the first CreateTopics request of a test, and closes after a delay without reading the response.
type losingConn struct {
	net.Conn
	lost  *atomic.Bool
	delay time.Duration
}

func (c losingConn) Write(frame []byte) (int, error) {
	n, err := c.Conn.Write(frame)
	if kmsg.Key(binary.BigEndian.Uint16(frame[4:])) == kmsg.CreateTopics && !c.lost.Swap(true) {
		time.Sleep(c.delay)
		c.Close()
	}
	return n, err
}

func TestALostResponseLeavesNoTopicBehind(t *testing.T) {
	const timeout = 10 * time.Second
	for verdict, delay := range map[canary.Outcome]time.Duration{canary.Passed: time.Second, canary.Incomplete: timeout + time.Second} {
		t.Run(string(verdict), func(t *testing.T) {
			withCluster(t, func(t *testing.T, f *fixture) {
				var lost atomic.Bool
				f.config.Timeout = timeout
				f.config.Options = append(f.config.Options, kgo.Dialer(func(ctx context.Context, network, address string) (net.Conn, error) {
					conn, err := f.Dialer()(ctx, network, address)
					if err != nil {
						return nil, err
					}
					return losingConn{conn, &lost, delay}, nil
				}))
				f.run(verdict, func() {})
				f.requireTopics()
			})
		})
	}
}

func TestARefusedTopicIsNotReportedAsKept(t *testing.T) {
	withCluster(t, func(t *testing.T, f *fixture) {
		f.config.Replicas, f.config.Keep = 2, true
		if r := f.run(canary.Incomplete, func() {}); len(r.Kept) > 0 {
			t.Errorf("it reports %v", r.Kept)
		}
	})
}
