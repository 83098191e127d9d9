package live_test

import (
	"bytes"
	"context"
	"encoding/binary"
	"net"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/client/cursor"
	"github.com/millrace-io/millrace/internal/client/live"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/kafkatest"
)

// outdated is a connection to a broker whose metadata has an earlier id in place of a topic's.
type outdated struct {
	net.Conn
	ids   *atomic.Pointer[[2]cursor.TopicID] // the topic's and the earlier one; nil while the broker is up to date
	asked atomic.Int32                       // the key of the last request
}

func (c *outdated) Write(request []byte) (int, error) {
	c.asked.Store(int32(binary.BigEndian.Uint16(request[4:])))
	return c.Conn.Write(request)
}

func (c *outdated) Read(response []byte) (int, error) {
	n, err := c.Conn.Read(response)
	if ids := c.ids.Load(); ids != nil && kmsg.Key(c.asked.Load()) == kmsg.Metadata {
		copy(response, bytes.ReplaceAll(response[:n], ids[0][:], ids[1][:]))
	}
	return n, err
}

func TestABrokerWithOldMetadataNeitherReplacesATopicNorHidesItsReplacement(t *testing.T) {
	testrun.NeedsWhole(t)
	synctest.Test(t, func(t *testing.T) {
		cluster := kafkatest.Start(t, kafkatest.InMemory(), kafkatest.Brokers(3))
		b := bench{t, cluster, kadm.NewClient(cluster.Client())}
		id := func() cursor.TopicID {
			topics, err := live.Describe(b.Context(), b.Client(), "t")
			b.must(err)
			return topics["t"].ID
		}
		b.CreateTopic("t", 1)
		b.write(b.writer(live.WriterConfig{}), 1, 2)
		var ids atomic.Pointer[[2]cursor.TopicID]
		c := live.NewConsumer(live.ConsumerConfig{Policy: cursor.Policy{Reset: cursor.Earliest}})
		b.must(c.Open(b.opener(kgo.Dialer(func(ctx context.Context, network, address string) (net.Conn, error) {
			conn, err := b.Dialer()(ctx, network, address)
			if err == nil && address == b.Addrs()[0] {
				conn = &outdated{Conn: conn, ids: &ids}
			}
			return conn, err
		}))))
		defer c.Close()
		c.Follow("t")
		b.expectFrom(c, []int{1, 2})

		first := id()
		ids.Store(&[2]cursor.TopicID{first, {7}})
		b.expectFrom(c, nil)

		ids.Store(nil) // while the name has no topic, no broker would contradict the earlier id, and the notice would come twice
		b.recreate(1)
		ids.Store(&[2]cursor.TopicID{id(), first})
		b.write(b.writer(live.WriterConfig{}), 3)
		got, notices := b.consume(c) // a leader checks an epoch by the topic's name, so a notice of a truncation may come first
		if !slices.Equal(got, []int{3}) || len(notices) == 0 || slices.Index(notices, replaced) != len(notices)-1 {
			b.Errorf("read %v with notices %q", got, notices)
		}
	})
}

// silent is a connection to a broker that gives no metadata.
type silent struct {
	net.Conn
	is *atomic.Bool
}

func (c silent) Write(request []byte) (int, error) {
	if c.is.Load() && kmsg.Key(binary.BigEndian.Uint16(request[4:])) == kmsg.Metadata {
		return len(request), nil
	}
	return c.Conn.Write(request)
}

func TestABrokerThatDoesNotAnswerHidesNoReplacement(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := kafkatest.Start(t, kafkatest.InMemory(), kafkatest.Brokers(2))
		b := bench{t, cluster, kadm.NewClient(cluster.Client())}
		b.CreateTopic("t", 1)
		b.write(b.writer(live.WriterConfig{}), 1)
		var is atomic.Bool
		c := live.NewConsumer(live.ConsumerConfig{Policy: cursor.Policy{Reset: cursor.Earliest}})
		b.must(c.Open(b.opener(kgo.Dialer(func(ctx context.Context, network, address string) (net.Conn, error) {
			conn, err := b.Dialer()(ctx, network, address)
			if err == nil && address == b.Addrs()[1] {
				conn = silent{conn, &is}
			}
			return conn, err
		}))))
		defer c.Close()
		c.Follow("t")
		b.expectFrom(c, []int{1})

		is.Store(true)
		b.recreate(1)
		if _, notices := b.consume(c); !slices.Contains(notices, replaced) {
			b.Errorf("the notices are %q", notices)
		}
	})
}
