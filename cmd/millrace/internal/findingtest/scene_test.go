package findingtest_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/cmd/millrace/internal/cli"
	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/cmd/millrace/internal/commandtest"
	"github.com/millrace-io/millrace/cmd/millrace/internal/dial"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/rules/finding"
	"github.com/millrace-io/millrace/internal/system/testhooks"
	"github.com/millrace-io/millrace/kafkatest"
)

// storeRoot is the directory of tiered segments on scene.store.
const storeRoot = "/store"

var rigs = testhooks.OfKafkatest.(testhooks.Kafkatest[kafkatest.Option, *kafkatest.Cluster])

type controls = testhooks.Cluster

// riggedCluster is a cluster with the controls that are no public API.
type riggedCluster struct {
	*kafkatest.Cluster
	controls
}

// scene is the cluster of a row, and what the row has done so far.
type scene struct {
	*testing.T
	row     scenario
	cluster riggedCluster
	admin   *kadm.Client
	store   testhooks.Disk // the object storage of all nodes

	release string // of the nodes that start from now on; empty for the real one
	writer  *kgo.Client
	written int
	console http.Handler // nil until it is asked

	clockOffset time.Duration // of the nodes that start from now on

	subject  string          // that see was given
	seen     finding.Finding // as doctor printed it
	followed []string        // the commands of the remedy that were run
	scrapes  []samples       // of the row's start, and of the last time that it saw its finding
	byHands  bool            // a part of the remedy was carried out that is no command

	mu       sync.Mutex
	clusters []*kafkatest.Cluster
	hidden   map[string]bool       // addresses that clients cannot reach
	conns    map[string][]net.Conn // of clients, by address
}

func newScene(t *testing.T, r scenario) *scene {
	s := &scene{T: t, row: r, store: rigs.NewDisk(), hidden: map[string]bool{}, conns: map[string][]net.Conn{}}
	properties := settings{}
	if r.tiered {
		s.must(s.store.WriteFile(storeRoot+"/file", nil)) // creates the directory
		s.must(s.store.Remove(storeRoot + "/file"))
		properties = settings{"remote.log.storage.system.enable": "true", "rsm.config.storage.root": storeRoot}
	}
	maps.Copy(properties, r.properties)
	c := s.startCluster(max(r.nodes, 1), r.controllers, properties)
	s.cluster = riggedCluster{c, rigs.Control(c)}
	s.admin = kadm.NewClient(s.cluster.Client(kgo.MetadataMinAge(10 * time.Millisecond)))
	s.writer = s.cluster.Client(kgo.MetadataMinAge(100*time.Millisecond), kgo.RecordPartitioner(kgo.RoundRobinPartitioner()), kgo.ProducerLinger(0))
	return s
}

// another starts a second cluster. Nodes, commands and dial reach it.
func (s *scene) another(nodes int) *kafkatest.Cluster { return s.startCluster(nodes, 0, nil) }

func (s *scene) startCluster(brokers, controllers int, more settings) *kafkatest.Cluster {
	replicas := min(brokers, 3)
	properties := settings{"min.insync.replicas": strconv.Itoa(replicas/2 + 1)}
	for _, of := range []string{"offsets.topic", "share.coordinator.state.topic", "transaction.state.log"} {
		properties[of+".replication.factor"] = strconv.Itoa(replicas)
		properties[of+".num.partitions"] = "1"
	}
	properties["default.replication.factor"] = strconv.Itoa(replicas)
	options := []kafkatest.Option{kafkatest.Brokers(brokers), kafkatest.Controllers(controllers), kafkatest.Log(slog.LevelWarn)}
	around := testhooks.Surroundings{Store: s.store, Release: func() string { return s.release }}
	around.ClockOffset = func() time.Duration { return s.clockOffset }
	if s.row.realTime {
		properties["broker.session.timeout.ms"] = "10000" // the other rows keep the machine busy
	} else {
		options = append(options, kafkatest.InMemory())
		around.Sources = s.dialTCP
	}
	options = append(options, rigs.With(testhooks.Setup{Surroundings: around, Addresses: s.reserve(brokers + controllers + 2)}))
	maps.Copy(properties, more)
	for key, value := range properties {
		options = append(options, kafkatest.Property(key, value))
	}
	c := kafkatest.Start(s.T, options...)
	s.Cleanup(func() { // a row may leave a node failed, or without a quorum, which a clean stop would report
		for _, id := range nodesOf(c, controllers) {
			if c.Node(id) != nil {
				c.KillNode(id)
			}
		}
	})
	s.mu.Lock()
	defer s.mu.Unlock()
	s.clusters = append(s.clusters, c)
	return c
}

// reserve returns addresses that no other program has, so that a socket that is opened by mistake reaches nothing.
func (s *scene) reserve(n int) (addresses []string) {
	for range n {
		addresses = append(addresses, testrun.Address(s.T))
	}
	return addresses
}

func nodesOf(c *kafkatest.Cluster, controllers int) (ids []int) {
	for i := range len(c.Addrs()) + controllers {
		ids = append(ids, i+1)
	}
	return ids
}

// nodes returns the ids of the row's nodes, also of those that do not run.
func (s *scene) nodes() []int { return nodesOf(s.cluster.Cluster, s.row.controllers) }

func (s *scene) disk(node int) testhooks.Disk { return s.cluster.Disk(node) }

func (s *scene) repairDisks() {
	s.store.Repair()
	for _, id := range s.nodes() {
		s.disk(id).Repair()
	}
	for _, c := range s.clusters[1:] {
		for _, id := range nodesOf(c, 0) {
			rigs.Control(c).Disk(id).Repair()
		}
	}
}

func (s *scene) dialTCP(ctx context.Context, address string) (net.Conn, error) {
	return s.dial(ctx, "tcp", address)
}

// dial connects a client with a node of any cluster of the row.
func (s *scene) dial(ctx context.Context, network, address string) (net.Conn, error) {
	s.mu.Lock()
	clusters := s.clusters
	s.mu.Unlock()
	has := slices.IndexFunc(clusters, func(c *kafkatest.Cluster) bool { return slices.Contains(c.Addrs(), address) })
	conn, err := clusters[max(has, 0)].Dialer()(ctx, network, address)
	if err != nil {
		return nil, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.hidden[address] {
		conn.Close()
		return nil, &net.OpError{Op: "dial", Net: network, Err: syscall.EHOSTUNREACH}
	}
	s.conns[address] = append(s.conns[address], conn)
	return conn, nil
}

// hide cuts a broker off from the commands, the console and all else that uses dial.
func (s *scene) hide(node int) {
	address := s.cluster.Addrs()[node-1]
	s.mu.Lock()
	defer s.mu.Unlock()
	s.hidden[address] = true
	for _, conn := range s.conns[address] {
		conn.Close()
	}
}

// show ends hide.
func (s *scene) show(node int) {
	address := s.cluster.Addrs()[node-1]
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.hidden, address)
}

func (s *scene) bootstrap() string { return strings.Join(s.cluster.Addrs(), ",") }

// options returns what a client of the row's cluster needs.
func (s *scene) options(more ...kgo.Opt) []kgo.Opt {
	return slices.Clip(append([]kgo.Opt{kgo.SeedBrokers(s.cluster.Addrs()...), kgo.Dialer(s.dial)}, more...))
}

// execute runs a command line of millrace against the row's cluster.
func (s *scene) execute(ctx context.Context, stdout io.Writer, args []string) error {
	root := cli.Root()
	root.Annotations = map[string]string{command.CalledKey: "millrace"}
	addressed := slices.Contains(args, "-b") || slices.Contains(args, "--bootstrap-server")
	if cmd, _, err := root.Find(args); err == nil && !addressed && cmd.Flags().ShorthandLookup("b") != nil && !cmd.DisableFlagParsing {
		args = append(slices.Clip(args), "-b", s.bootstrap())
	}
	root.SetArgs(args)
	root.SetIn(strings.NewReader(""))
	root.SetOut(stdout)
	root.SetErr(s.Output())
	return root.ExecuteContext(dial.Through(ctx, s.dial))
}

// tryMillrace runs a command, and returns what it printed.
func (s *scene) tryMillrace(args ...string) (stdout string, err error) {
	ctx, cancel := context.WithTimeout(s.Context(), 10*time.Minute)
	defer cancel()
	out := commandtest.NewOutput()
	err = s.execute(ctx, out, args)
	return out.String(), err
}

// millrace is tryMillrace for a command that must succeed.
func (s *scene) millrace(args ...string) string {
	s.Helper()
	out, err := s.tryMillrace(args...)
	if err != nil {
		s.Fatalf("millrace %s: %v\n%s", strings.Join(args, " "), err, out)
	}
	return out
}

// start runs a command in the background.
func (s *scene) start(args ...string) (stop func()) {
	return s.background(func(ctx context.Context) error { return s.execute(ctx, s.Output(), args) })
}

// background runs a function until stop is called or the row ends.
func (s *scene) background(run func(context.Context) error) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() {
		if err := run(ctx); err != nil && !errors.Is(err, context.Canceled) {
			s.Log("ended in the background:", err)
		}
	})
	stop = func() {
		cancel()
		running.Wait()
	}
	s.Cleanup(stop)
	return stop
}

// produce writes records with different keys to all partitions of a topic in turn, with acks=all.
func (s *scene) produce(topic string, n int) {
	s.Helper()
	var records []*kgo.Record
	for range n {
		s.written++
		records = append(records, &kgo.Record{Topic: topic, Key: fmt.Append(nil, "key ", s.written), Value: fmt.Appendf(nil, "%0100d", s.written)})
	}
	ctx, cancel := context.WithTimeout(s.Context(), time.Minute)
	defer cancel()
	s.must(s.writer.ProduceSync(ctx, records...).FirstErr())
}

// partition returns the state of a partition as some broker knows it.
func (s *scene) partition(topic string, partition int32) (state kmsg.MetadataResponseTopicPartition) {
	s.Helper()
	s.await("the metadata of "+topic, func() bool {
		request := &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: &topic}}}
		response, err := request.RequestWith(s.Context(), s.writer)
		if err != nil {
			return false
		}
		all := response.Topics[0].Partitions
		i := slices.IndexFunc(all, func(p kmsg.MetadataResponseTopicPartition) bool { return p.Partition == partition })
		if i >= 0 {
			state = all[i]
		}
		return i >= 0
	})
	return state
}

// leader returns the node that leads a partition, or -1.
func (s *scene) leader(topic string, partition int32) int {
	s.Helper()
	return int(s.partition(topic, partition).Leader)
}

// controller returns the active controller.
func (s *scene) controller() (id int) {
	s.Helper()
	request := kmsg.NewPtrDescribeQuorumRequest()
	request.Topics = []kmsg.DescribeQuorumRequestTopic{{Topic: "__cluster_metadata", Partitions: []kmsg.DescribeQuorumRequestTopicPartition{{}}}}
	s.await("a leader of the quorum", func() bool {
		if response, err := request.RequestWith(s.Context(), s.writer); err == nil && len(response.Topics) == 1 {
			id = int(response.Topics[0].Partitions[0].LeaderID)
		}
		return id > 0
	})
	return id
}

func (s *scene) logger() *slog.Logger {
	return slog.New(slog.NewTextHandler(s.Output(), &slog.HandlerOptions{Level: slog.LevelWarn}))
}

func (s *scene) must(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

// await polls until done returns true.
func (s *scene) await(what string, done func() bool) {
	s.Helper()
	for deadline := time.Now().Add(2*time.Minute + s.row.waits); !done(); time.Sleep(200 * time.Millisecond) {
		if time.Now().After(deadline) {
			testrun.TimedOut(s.T, "waited in vain for %s", what)
		}
	}
}
