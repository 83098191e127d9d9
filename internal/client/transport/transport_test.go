package transport_test

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/client"
	"github.com/millrace-io/millrace/internal/client/transport"
	"github.com/millrace-io/millrace/internal/dev/testrun/slownet"
	"github.com/millrace-io/millrace/kafkatest"
)

// scene is a cluster with the topic t of one partition, on a fake clock.
type scene struct {
	*testing.T
	cluster *kafkatest.Cluster
	network slownet.Network
	admin   *kadm.Client // does not cross the network
}

func play(t *testing.T, brokers int, do func(*scene), options ...kafkatest.Option) {
	synctest.Test(t, func(t *testing.T) {
		t.Cleanup(func() { time.Sleep(time.Minute) }) // the last bytes cross the network
		s := &scene{T: t, cluster: kafkatest.Start(t, append(options, kafkatest.InMemory(), kafkatest.Brokers(brokers))...)}
		s.network.RoundTrip = 100 * time.Millisecond
		s.admin = kadm.NewClient(s.cluster.Client(kgo.MetadataMinAge(10 * time.Millisecond)))
		_, err := s.admin.CreateTopic(t.Context(), 1, int16(brokers), nil, "t")
		s.must(err)
		time.Sleep(time.Second)
		do(s)
	})
}

func (s *scene) must(errs ...error) {
	s.Helper()
	if err := errors.Join(errs...); err != nil {
		s.Fatal(err)
	}
}

// open returns a client as a service makes it.
func (s *scene) open(p client.Properties, more ...kgo.Opt) *kgo.Client {
	p = p.Over(client.Properties{"bootstrap.servers": strings.Join(s.cluster.Addrs(), ","), "auto.offset.reset": "earliest"})
	common, commonErr := p.Options()
	writer, writerErr := p.Writer()
	consumer, consumerErr := p.Consumer()
	more = append(more, kgo.DefaultProduceTopic("t"), kgo.Dialer(s.network.Dialer(s.cluster.Dialer())))
	c, err := transport.NewClient(slices.Concat(common, writer, consumer, more)...)
	s.must(commonErr, writerErr, consumerErr, err)
	s.Cleanup(c.Close)
	return c
}

func (s *scene) within(d time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(s.Context(), d)
	s.Cleanup(cancel)
	return ctx
}

func (s *scene) write(c *kgo.Client, size int) time.Duration {
	s.Helper()
	start := time.Now()
	s.must(c.ProduceSync(s.Context(), &kgo.Record{Value: make([]byte, size)}).FirstErr())
	return time.Since(start)
}

func (s *scene) leader() int {
	topics, err := s.admin.ListTopics(s.Context(), "t")
	s.must(err)
	return int(topics["t"].Partitions[0].Leader)
}

// vanish ends a broker without a sign to the clients behind the network.
func (s *scene) vanish(id int) {
	s.network.Silence(s.cluster.Addrs()[id-1])
	s.cluster.KillNode(id)
}

// moveAway silences a broker that stays in the cluster, and gives its partition to the others.
func (s *scene) moveAway(id int) {
	s.network.Silence(s.cluster.Addrs()[id-1])
	var move kadm.AlterPartitionAssignmentsReq
	move.Assign("t", 0, slices.Delete([]int32{1, 2, 3}, id-1, id))
	moved, err := s.admin.AlterPartitionAssignments(s.Context(), move)
	s.must(err, moved.Error())
}

func TestASlowTransferOutlastsTheTimeout(t *testing.T) {
	play(t, 1, func(s *scene) {
		s.network.BytesPerSecond = 30_000
		if took := s.write(s.open(nil), 900_000); took > 35*time.Second {
			s.Errorf("the write of 30 s took %s", took)
		}
		// A client that is made from the options of another has its own connections.
		c, err := transport.NewClient(append(s.open(nil).Opts(), kgo.ConsumeTopics("t"))...)
		s.must(err)
		defer c.Close()
		s.must(c.PollFetches(s.within(35 * time.Second)).Err())
	})
}

func TestAnExplicitTimeoutIsFixedAndItsRepetitionIsReported(t *testing.T) {
	play(t, 1, func(s *scene) {
		s.network.BytesPerSecond = 30_000
		s.write(s.open(nil), 900_000)
		warnings := make(chan string, 100)
		c := s.open(client.Properties{"request.timeout.ms": "5000"}, kgo.ConsumeTopics("t"),
			transport.WarnOfTimeouts(func(text string) { warnings <- text }))
		if c.PollFetches(s.within(time.Minute)).NumRecords() > 0 {
			s.Error("a fetch has outlasted request.timeout.ms")
		}
		repeated := transport.RepeatedTimeouts(c.Opts())
		if len(warnings) != 1 || len(repeated) != 1 || !strings.Contains(<-warnings, "a Fetch response was incomplete") {
			s.Errorf("the repeated timeouts are %q", repeated)
		}
		c.PauseFetchTopics("t")
		time.Sleep(2 * time.Minute)
		if repeated := transport.RepeatedTimeouts(c.Opts()); len(repeated) > 0 {
			s.Errorf("after their end, the repeated timeouts are %q", repeated)
		}
	})
}

func TestProgressDoesNotUndoACancellation(t *testing.T) {
	play(t, 1, func(s *scene) {
		s.network.BytesPerSecond = 30_000
		s.write(s.open(nil), 900_000)
		c := s.open(nil, kgo.ConsumeTopics("t"))
		time.Sleep(5 * time.Second)
		start := time.Now()
		c.Close()
		if took := time.Since(start); took > 3*time.Second {
			s.Errorf("Close took %s", took)
		}
	})
}

func TestClientsLeaveASilentBrokerThatWasReplaced(t *testing.T) {
	for name, fault := range map[string]func(*scene, int){"fenced": (*scene).vanish, "registered": (*scene).moveAway} {
		t.Run(name, func(t *testing.T) {
			play(t, 3, func(s *scene) {
				producer := s.open(nil)
				s.write(producer, 1)
				consumers := make([]*kgo.Client, 12) // some of them ask the silent broker for metadata
				for i := range consumers {
					consumers[i] = s.open(nil, kgo.ConsumeTopics("t"))
					s.must(consumers[i].PollFetches(s.Context()).Err())
				}
				start, deadline := time.Now(), s.within(8*time.Second)
				fault(s, s.leader())
				took := s.write(producer, 2)
				for _, consumer := range consumers {
					got := consumer.PollFetches(deadline).Records()
					if deadline.Err() != nil || len(got) != 1 || got[0].Offset != 1 {
						s.Fatalf("the write took %s, and a consumer has read %d records", took, len(got))
					}
				}
				s.Logf("the write took %s, and all fetches %s", took, time.Since(start))
			})
		})
	}
}

func TestAConsumerKeepsASlowBroker(t *testing.T) {
	play(t, 3, func(s *scene) {
		s.fill("others", 6)
		slow, address := slownet.Network{RoundTrip: 4 * time.Second}, s.cluster.Addrs()[s.leader()-1]
		var resets atomic.Int32
		c, err := transport.NewClient(append(s.cluster.KafkaOpts(), kgo.ConsumeTopics("t", "others"), kgo.FetchMaxWait(500*time.Millisecond),
			kgo.MetadataMinAge(100*time.Millisecond),
			kgo.WithHooks(onExchange(func(key kmsg.Key, e kgo.BrokerE2E) {
				if key == kmsg.Fetch && errors.Is(e.Err(), net.ErrClosed) {
					resets.Add(1)
				}
			})),
			kgo.Dialer(func(ctx context.Context, network, to string) (net.Conn, error) {
				if to == address {
					return slow.Dialer(s.cluster.Dialer())(ctx, network, to)
				}
				return s.cluster.Dialer()(ctx, network, to)
			}))...)
		s.must(err)
		defer c.Close()
		producer := s.open(nil)
		s.write(producer, 1)
		s.must(c.PollFetches(s.within(time.Minute)).Err())
		for range 20 {
			s.write(producer, 1)
			s.must(c.PollFetches(s.within(20 * time.Second)).Err())
		}
		if n := resets.Load(); n > 0 {
			s.Errorf("%d fetches were reset", n)
		}
	})
}

func TestAWriteWithoutIdempotenceWaitsForItsTimeoutOnce(t *testing.T) {
	play(t, 3, func(s *scene) {
		c := s.open(client.Properties{"enable.idempotence": "false", "request.timeout.ms": "20000"}, kgo.ConsumeTopics("t"))
		s.write(c, 1)
		s.must(c.PollFetches(s.Context()).Err())
		s.vanish(s.leader())
		if took := s.write(c, 2); took < 20*time.Second || took > 30*time.Second {
			s.Errorf("the write took %s", took)
		}
	})
}

func TestASilentBootstrapServerDelaysLittle(t *testing.T) {
	play(t, 1, func(s *scene) {
		s.network.Silence("silent.invalid:9092")
		for range 10 { // kgo begins with a random one
			c := s.open(client.Properties{"bootstrap.servers": "silent.invalid:9092," + s.cluster.Addrs()[0]})
			_, err := kadm.NewClient(c).ListTopics(s.within(4 * time.Second))
			s.must(err)
		}
	})
}

type onExchange func(kmsg.Key, kgo.BrokerE2E)

func (f onExchange) OnBrokerE2E(_ kgo.BrokerMetadata, key int16, e kgo.BrokerE2E) {
	f(kmsg.Key(key), e)
}

func TestJoinGroupKeepsWaiting(t *testing.T) {
	play(t, 3, func(s *scene) {
		var waited atomic.Bool
		c := s.open(nil, kgo.ConsumerGroup("g"), kgo.ConsumeTopics("t"), kgo.DisableAutoCommit(),
			kgo.WithHooks(onExchange(func(key kmsg.Key, e kgo.BrokerE2E) {
				if key == kmsg.JoinGroup && e.Err() == nil && e.TimeToRead >= 20*time.Second {
					waited.Store(true)
				}
			})))
		s.write(c, 1)
		s.must(c.PollFetches(s.within(time.Minute)).Err())
		if !waited.Load() {
			s.Error("no JoinGroup request has waited for the whole delay")
		}
	}, kafkatest.Property("group.initial.rebalance.delay.ms", "20000"), kafkatest.Property("offsets.topic.num.partitions", "1"))
}

type onConnect func(net.Conn)

func (f onConnect) OnBrokerConnect(_ kgo.BrokerMetadata, _ time.Duration, c net.Conn, _ error) { f(c) }

func TestDialTLSConfigStaysInEffect(t *testing.T) {
	server := httptest.NewTLSServer(nil)
	defer server.Close()
	config := &tls.Config{RootCAs: server.Client().Transport.(*http.Transport).TLSClientConfig.RootCAs}
	var secure atomic.Bool
	c, err := transport.NewClient(kgo.DialTLSConfig(config), kgo.SeedBrokers(server.Listener.Addr().String()),
		kgo.ClientID("\r\n\r\n"), kgo.WithHooks(onConnect(func(c net.Conn) { secure.Store(transport.TLS(c) != nil) })))
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if err := c.Ping(t.Context()); !secure.Load() { // the client id ends the server's request line, so it refuses at once
		t.Errorf("the connection has no TLS: %v", err)
	}
}
