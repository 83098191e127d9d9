//go:build unix

package roundtriptest_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/cmd/millrace/internal/cli"
	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/cmd/millrace/internal/commandtest"
	"github.com/millrace-io/millrace/cmd/millrace/internal/dial"
	"github.com/millrace-io/millrace/connect/worker"
	"github.com/millrace-io/millrace/internal/client/service"
	"github.com/millrace-io/millrace/internal/dev/testrun/slownet"
	"github.com/millrace-io/millrace/internal/services/backup/restore"
	"github.com/millrace-io/millrace/internal/services/console"
	"github.com/millrace-io/millrace/internal/services/registry"
	"github.com/millrace-io/millrace/internal/services/restproxy"
	"github.com/millrace-io/millrace/internal/system/testhooks"
	"github.com/millrace-io/millrace/kafkatest"
)

// The addresses of the two clusters, and of a running restore.
const (
	mainAddress    = "127.0.0.1:9092"
	otherAddress   = "127.0.0.1:9192"
	restoreAddress = "127.0.0.1:9292"
)

// stage is a cluster with a registry and a worker, and another cluster for links and restores. The rows reach all of them, and the
// brokers reach the sources of their links, through a network that counts round trips.
type stage struct {
	*testing.T
	items          int
	dir, id        string
	cluster, other *kafkatest.Cluster
	network        *slownet.Network
	services       map[string]*host // by address
	proxy          *restproxy.Proxy
	restore        atomic.Pointer[listener] // of the last command
}

func newStage(t *testing.T, items int) *stage {
	s := &stage{T: t, items: items, dir: t.TempDir(), network: &slownet.Network{RoundTrip: time.Microsecond}, services: map[string]*host{}}
	t.Cleanup(func() { time.Sleep(2 * time.Minute) }) // idle HTTP connections end
	s.cluster, s.other = s.startCluster(mainAddress), s.startCluster(otherAddress)
	s.id = s.fill(s.cluster, "")
	s.fill(s.other, "far.")
	s.services["capture:80"] = serve(&captureWorker{tables: items}, io.NopCloser(nil))
	files, _ := filepath.Glob("testdata/files/*")
	for _, file := range files {
		s.must(os.WriteFile(filepath.Join(s.dir, filepath.Base(file)), []byte(s.expand(read(t, file))), 0o600))
	}
	s.startRegistry(s.cluster.KafkaOpts())
	s.startWorker(s.cluster.KafkaOpts())
	s.startProxy()
	return s
}

func (s *stage) startCluster(address string) *kafkatest.Cluster {
	rigs := testhooks.OfKafkatest.(testhooks.Kafkatest[kafkatest.Option, *kafkatest.Cluster])
	around := testhooks.Surroundings{Store: rigs.NewDisk(), Release: func() string { return "" }, Sources: s.dialSource}
	return kafkatest.Start(s.T, kafkatest.InMemory(), rigs.With(testhooks.Setup{Surroundings: around, Addresses: []string{address}}),
		kafkatest.Property("super.users", "User:ANONYMOUS"),
		kafkatest.Property("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
		kafkatest.Property("offsets.topic.num.partitions", "1"), kafkatest.Property("group.initial.rebalance.delay.ms", "0"))
}

func (s *stage) close() {
	s.proxy.Close()
	for _, h := range s.services {
		h.stop()
	}
	s.cluster.StopNode(1)
	s.other.StopNode(1)
}

func (s *stage) must(errs ...error) {
	s.Helper()
	if err := errors.Join(errs...); err != nil {
		s.Fatal(err)
	}
}

// fill creates the topics and the groups, and returns the cluster's id. Each partition gets a record that no group has read.
func (s *stage) fill(cluster *kafkatest.Cluster, prefix string) string {
	client := cluster.Client(kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.MetadataMinAge(10*time.Millisecond))
	ctx, admin := s.Context(), kadm.NewClient(client)
	topics, wide := strings.Fields(s.expand("<<"+prefix+"t#>>")), prefix+"wide"
	created, err := admin.CreateTopics(ctx, 1, 1, nil, topics...)
	s.must(err, created.Error())
	cluster.CreateTopic(wide, int32(s.items))
	var records []*kgo.Record
	for i, topic := range topics {
		records = append(records, &kgo.Record{Topic: topic, Value: []byte("1")},
			&kgo.Record{Topic: wide, Partition: int32(i), Key: fmt.Append(nil, "k", i), Value: []byte("1")})
		own := kadm.OffsetsList{{Topic: topic, LeaderEpoch: -1}, {Topic: wide, Partition: int32(i), LeaderEpoch: -1}}.Offsets()
		s.must(admin.CommitAllOffsets(ctx, fmt.Sprint(prefix, "g", i), own), admin.CommitAllOffsets(ctx, prefix+"all", own))
	}
	metadata, err := admin.BrokerMetadata(ctx)
	s.must(err, client.ProduceSync(ctx, records...).FirstErr())
	return metadata.Cluster
}

var repetition = regexp.MustCompile(`(?s)<<(,?)(.*?)>>`)

func (s *stage) expand(text string) string {
	text = repetition.ReplaceAllStringFunc(text, func(whole string) string {
		m, all := repetition.FindStringSubmatch(whole), make([]string, s.items)
		for i := range all {
			all[i] = strings.ReplaceAll(m[2], "#", strconv.Itoa(i))
		}
		return strings.Join(all, cmp.Or(m[1], " "))
	})
	return strings.NewReplacer("$DIR", s.dir, "$ID", s.id, "$MAIN", mainAddress, "$OTHER", otherAddress, "$RESTORE", restoreAddress).Replace(text)
}

// dial connects through the network.
func (s *stage) dial(ctx context.Context, network, address string) (net.Conn, error) {
	if h := s.services[address]; h != nil {
		return s.network.Dialer(h.dial)(ctx, network, address)
	}
	return s.dialSource(ctx, address)
}

// dialSource connects to a cluster or to a restore, through the network.
func (s *stage) dialSource(ctx context.Context, address string) (net.Conn, error) {
	next := s.cluster.Dialer()
	switch address {
	case otherAddress:
		next = s.other.Dialer()
	case restoreAddress:
		next = s.restore.Load().dial
	}
	return s.network.Dialer(next)(ctx, "tcp", address)
}

func (s *stage) distant() []kgo.Opt { return append(s.cluster.KafkaOpts(), kgo.Dialer(s.dial)) }

func (s *stage) startRegistry(options []kgo.Opt) {
	s.services["registry:80"].stop()
	r, err := registry.New(registry.Config{Kafka: options, URL: "http://registry:80"})
	s.must(err)
	s.must(r.Start(s.Context()))
	s.services["registry:80"] = serve(r.Handler(), r)
}

func (s *stage) startWorker(options []kgo.Opt) {
	s.services["worker:80"].stop()
	properties := map[string]string{"bootstrap.servers": s.cluster.Addrs()[0], "group.id": "workers",
		"key.converter": "StringConverter", "value.converter": "StringConverter"}
	for _, topic := range []string{"config", "offset", "status"} {
		properties[topic+".storage.topic"], properties[topic+".storage.replication.factor"] = "connect-"+topic, "1"
	}
	w, err := worker.New(worker.Config{Properties: properties, Address: "worker:80", Kafka: options})
	s.must(err)
	s.must(w.Start(s.Context()))
	s.services["worker:80"] = serve(w.Handler(), w)
}

func (s *stage) startProxy() {
	var err error
	s.proxy, err = restproxy.New(restproxy.Config{Kafka: s.distant()})
	s.must(err)
}

func (s *stage) newConsole() *console.Console {
	client := &http.Client{Transport: &http.Transport{DialContext: s.dial, DisableKeepAlives: true}}
	c, err := console.New(console.Config{Kafka: s.distant(), Registry: &console.Service{URL: "http://registry", Client: client},
		Connect: []console.Service{{Name: "w", URL: "http://worker", Client: client}}})
	s.must(err)
	return c
}

func isRequest(words []string) bool { return len(words) > 1 && words[0] == strings.ToUpper(words[0]) }

func (s *stage) run(text string) error {
	switch words := strings.Fields(text); {
	case isRequest(words) && strings.HasPrefix(words[1], "/api/"):
		c := s.newConsole()
		defer c.Close()
		return send(c.Handler(), words...)
	case isRequest(words):
		return send(s.proxy.Handler(), words...)
	case words[0] == "given":
		s.give(strings.Join(words[1:], " "))
	case text == "console":
		c := s.newConsole()
		defer c.Close()
		s.must(send(c.Handler(), "GET", "/api/cluster"))
	case text == "registry":
		s.startRegistry(s.distant())
		defer s.startRegistry(s.cluster.KafkaOpts())
	case text == "rest-proxy":
		s.proxy.Close()
		s.startProxy()
		s.must(send(s.proxy.Handler(), "GET", "/brokers"))
	case text == "connect worker":
		s.startWorker(s.distant())
		defer s.startWorker(s.cluster.KafkaOpts())
		s.must(s.command([]string{"connect", "resume", "sink"}))
	default:
		return s.command(words)
	}
	time.Sleep(time.Minute)
	return nil
}

// command runs a command with the address of each service that it takes, unless the row names one.
func (s *stage) command(args []string) error {
	root := cli.Root()
	root.Annotations = map[string]string{command.CalledKey: "millrace"}
	c, _, err := root.Find(args)
	s.must(err)
	for flag, address := range map[string]string{"bootstrap-server": s.cluster.Addrs()[0], "registry": "http://registry", "url": "http://worker"} {
		if flag == "registry" && c.Name() == "assess" { // only an upgrade needs it
			continue
		}
		if c.Flag(flag) != nil && !slices.Contains(args, "--"+flag) {
			args = append(args, "--"+flag, address)
		}
	}
	switch {
	case c.Name() == "kafka-cluster":
		args = append(args, "--bootstrap-server", s.cluster.Addrs()[0])
	case c.DisableFlagParsing:
		args = slices.Insert(args, 1, "--bootstrap-server", s.cluster.Addrs()[0])
	}
	output := commandtest.NewOutput()
	root.SetArgs(args)
	root.SetIn(strings.NewReader("1\n"))
	root.SetOut(output)
	root.SetErr(output)
	ctx, cancel := context.WithTimeout(s.Context(), 10*time.Minute)
	defer cancel()
	s.restore.Store(newListener())
	defer s.restore.Load().Close()
	ctx = restore.Through(ctx, s.restore.Load())
	if err := root.ExecuteContext(service.Through(dial.Through(ctx, s.dial), s.dial)); err != nil {
		return fmt.Errorf("%w: %s", err, output)
	}
	return ctx.Err()
}

// send sends a method, a path and perhaps a body.
func send(to http.Handler, words ...string) error {
	request := httptest.NewRequest(words[0], "http://localhost"+words[1], strings.NewReader(strings.Join(words[2:], " ")))
	request.Header.Set("Content-Type", "application/json")
	if strings.HasPrefix(words[1], "/topics") || strings.HasPrefix(words[1], "/consumers") {
		request.Header.Set("Content-Type", "application/vnd.kafka.json.v2+json")
	}
	response := httptest.NewRecorder()
	to.ServeHTTP(response, request)
	if response.Code >= http.StatusMultipleChoices {
		return fmt.Errorf("%d: %s", response.Code, response.Body)
	}
	return nil
}
