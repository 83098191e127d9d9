package lifetest_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/millrace-io/millrace/internal/client/live"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/kafkatest"
)

// The login of the row's client, in a column with logins.
const user, password = "app", "first"

// outlasting keeps the cleanups of clusters, so that a cluster that has started after the client still stops after it.
type outlasting struct {
	testing.TB
	mu       sync.Mutex
	cleanups []func()
}

func (o *outlasting) Cleanup(f func()) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.cleanups = append(o.cleanups, f)
}

// unwind runs the cleanups from an index on, the newest first.
func (o *outlasting) unwind(first int) {
	for _, f := range slices.Backward(o.cleanups[first:]) {
		f()
	}
	o.cleanups = o.cleanups[:first]
}

// startCluster starts an empty cluster with the topic. It takes the addresses of the last one.
func (s *scene) startCluster() {
	brokers := max(s.column.brokers, 1)
	if testrun.Long() && s.relay == nil {
		brokers = 3
	}
	properties := settings{
		"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "allow.everyone.if.no.acl.found": "true",
		"auto.create.topics.enable": "true", "offsets.topic.num.partitions": "3", "transaction.state.log.num.partitions": "3",
		"log.cleaner.backoff.ms": "1000",
	}
	for _, of := range []string{"default", "offsets.topic", "share.coordinator.state.topic", "transaction.state.log"} {
		properties[of+".replication.factor"] = strconv.Itoa(brokers)
	}
	if s.column.logins {
		maps.Copy(properties, settings{
			"listener.security.protocol.map": "PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT", "inter.broker.listener.name": "PLAINTEXT",
			"sasl.enabled.mechanisms": "PLAIN,SCRAM-SHA-256", "sasl.mechanism.inter.broker.protocol": "PLAIN",
			"listener.name.plaintext.plain.sasl.jaas.config": "org.apache.kafka.common.security.plain.PlainLoginModule required " +
				`username="admin" password="admin" user_admin="admin";`,
		})
	}
	options := []kafkatest.Option{kafkatest.Brokers(brokers)}
	if s.relay != nil {
		options = append(options, kafkatest.NodeProperty(1, "listeners", "PLAINTEXT://"+s.relay.broker),
			kafkatest.NodeProperty(1, "advertised.listeners", "PLAINTEXT://"+s.relay.address))
	}
	for key, value := range properties {
		options = append(options, kafkatest.Property(key, value))
	}
	if last := s.cluster.Load(); !s.row.realTime {
		options = append(options, kafkatest.InMemory()) // its addresses are always the same
	} else if last != nil {
		for i, address := range last.Addrs() {
			if brokers > 1 {
				address += ",CONTROLLER://127.0.0.1:0"
			}
			options = append(options, kafkatest.NodeProperty(i+1, "listeners", "PLAINTEXT://"+address))
		}
	}
	s.cluster.Store(kafkatest.Start(&s.clusters, options...))
	s.admin = kadm.NewClient(s.open())
	if s.column.logins {
		s.setPassword(password)
	}
	if s.row.prepare != nil {
		s.row.prepare(s)
	}
	s.create(topic, 2, "max.message.bytes", "50000") // each broker that knows the topic knows the password, too
	for _, name := range s.row.topics {
		s.create(name, 1)
	}
}

// endCluster returns when the nodes have left their addresses. In real time it kills them, since the last node of a clean stop may wait
// in vain for a quorum.
func (s *scene) endCluster() {
	defer s.clusters.unwind(len(s.clusters.cleanups)) // the cleanup of KillNode waits for the node
	var stops sync.WaitGroup
	defer stops.Wait()
	c := s.cluster.Load()
	for i := range c.Addrs() {
		if node := c.Node(i + 1); node != nil && node.Err() == nil && s.row.realTime {
			c.KillNode(i + 1)
		} else {
			stops.Go(func() { c.StopNode(i + 1) })
		}
	}
}

// restartCluster starts the nodes again on their disks.
func (s *scene) restartCluster() {
	s.endCluster()
	var starts sync.WaitGroup
	defer starts.Wait()
	c := s.cluster.Load()
	for i := range c.Addrs() {
		starts.Go(func() { c.StartNode(i + 1) })
	}
}

func (s *scene) setPassword(to string) {
	altered, err := s.admin.AlterUserSCRAMs(s.Context(), nil,
		[]kadm.UpsertSCRAM{{User: user, Mechanism: kadm.ScramSha256, Iterations: 4096, Password: to}})
	s.must(cmp.Or(err, altered.Error()))
}

// dial reaches the cluster that has the addresses now.
func (s *scene) dial(ctx context.Context, network, address string) (net.Conn, error) {
	if s.relay != nil {
		return new(net.Dialer).DialContext(ctx, network, address)
	}
	return s.cluster.Load().Dialer()(ctx, network, address)
}

// addrs returns the addresses that the row's client begins with.
func (s *scene) addrs() []string {
	if s.relay != nil {
		return []string{s.relay.address}
	}
	return s.cluster.Load().Addrs()
}

// options returns those of the row's client.
func (s *scene) options(more ...kgo.Opt) []kgo.Opt {
	if s.column.logins {
		more = append(more, kgo.SASL(scram.Auth{User: user, Pass: password}.AsSha256Mechanism()))
	}
	return slices.Clip(append(more, kgo.SeedBrokers(s.addrs()...), kgo.Dialer(s.dial)))
}

// properties is options for a client that takes Kafka's properties.
func (s *scene) properties() settings {
	all := settings{"bootstrap.servers": strings.Join(s.addrs(), ",")}
	if s.column.logins {
		all["security.protocol"], all["sasl.mechanism"] = "SASL_PLAINTEXT", "SCRAM-SHA-256"
		all["sasl.jaas.config"] = fmt.Sprintf("org.apache.kafka.common.security.scram.ScramLoginModule required username=%q password=%q;",
			user, password)
	}
	return all
}

// open returns a client of the test itself.
func (s *scene) open(more ...kgo.Opt) *kgo.Client {
	if s.column.logins {
		more = append(more, kgo.SASL(plain.Auth{User: "admin", Pass: "admin"}.AsMechanism()))
	}
	if s.relay != nil {
		more = append(more, kgo.Dialer(s.relay.bypass))
	}
	return s.cluster.Load().Client(append([]kgo.Opt{kgo.MetadataMinAge(10 * time.Millisecond)}, more...)...)
}

// create returns when all brokers know the new topic. configs are alternating keys and values.
func (s *scene) create(name string, partitions int32, configs ...string) {
	byKey := map[string]*string{}
	for pair := range slices.Chunk(configs, 2) {
		byKey[pair[0]] = &pair[1]
	}
	tries := 0
	testrun.Await(s, time.Minute, "the creation of "+name, func() bool { // a controller on a busy machine may time out
		_, err := s.admin.CreateTopic(s.Context(), partitions, -1, byKey, name)
		if tries++; kerr.IsRetriable(err) {
			return false
		}
		if tries == 1 || !errors.Is(err, kerr.TopicAlreadyExists) {
			s.must(err)
		}
		return true
	})
	s.agree(name, partitions)
}

// agree waits until all brokers say that a topic has so many partitions.
func (s *scene) agree(name string, partitions int32) {
	client := s.open()
	defer client.Close()
	for _, broker := range client.SeedBrokers() {
		testrun.Await(s, time.Minute, "the metadata of all brokers", func() bool {
			topics, err := live.Describe(s.Context(), broker, name)
			return err == nil && topics[name].Partitions == partitions
		})
	}
}
