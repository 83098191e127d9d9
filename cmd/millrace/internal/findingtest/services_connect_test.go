package findingtest_test

import (
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/connect/worker"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/rules/finding"
)

// workerFile has the settings of a worker of a group. Later lines replace earlier ones.
func (s *scene) workerFile(more ...string) string {
	all := []string{"bootstrap.servers=" + s.bootstrap(), "group.id=workers", "listeners=",
		"key.converter=org.apache.kafka.connect.storage.StringConverter", "value.converter=org.apache.kafka.connect.storage.StringConverter"}
	for _, of := range []string{"config", "offset", "status"} {
		all = append(all, of+".storage.topic=connect-"+of, of+".storage.replication.factor=1")
	}
	return s.file(append(append(all, "offset.storage.partitions=1", "status.storage.partitions=1"), more...)...)
}

func (s *scene) workerConfig(sink connect.Sink, url string) worker.Config {
	properties, err := worker.ReadFile(s.workerFile("listeners=" + url))
	s.must(err)
	sink.Class = "Archive"
	return worker.Config{Properties: properties, Plugins: []any{sink}, Kafka: s.options(), Log: s.logger()}
}

// severable is a connection that takes no request while its machine is lost.
type severable struct {
	net.Conn
	lost *atomic.Bool
}

func (c severable) Write(b []byte) (int, error) {
	if c.lost.Load() {
		return 0, net.ErrClosed
	}
	return c.Conn.Write(b)
}

// runWorker runs a worker with the sink "archive" of the topic orders. In real time it has a REST API, whose URL it returns.
func (s *scene) runWorker(sink connect.Sink, connector ...string) (url string, stop func()) {
	if s.row.realTime {
		url = "http://" + testrun.Address(s.T)
	}
	c := s.workerConfig(sink, url)
	files := []string{s.file(append([]string{"name=archive", "connector.class=Archive", "topics=orders"}, connector...)...)}
	var running atomic.Bool
	stop = s.background(func(ctx context.Context) error {
		return worker.Serve(ctx, c, files, func(net.Listener) { running.Store(true) })
	})
	s.await("the worker", running.Load)
	return url, stop
}

// followAt runs a command of the remedy against a worker.
func (s *scene) followAt(url, beginning string) string {
	s.Helper()
	return s.millrace(append(s.printed(beginning), "--url", url)...)
}

type putter func([]connect.SinkRecord) error

func (f putter) Put(_ context.Context, records []connect.SinkRecord) error { return f(records) }

func sinkOf(put func(*connect.SinkContext, []connect.SinkRecord) error) connect.Sink {
	return connect.Sink{Open: func(_ context.Context, _ connect.Config, t *connect.SinkContext) (connect.SinkTask, error) {
		return putter(func(records []connect.SinkRecord) error { return put(t, records) }), nil
	}}
}

// cardNumber is a record's value that an error quotes.
const cardNumber = "4929-1234"

// explainsPrivately follows the remedy, and checks that only `connect explain` has the connector's own words.
func (s *scene) explainsPrivately(url string) {
	s.Helper()
	if out := s.followAt(url, "connect explain"); !strings.Contains(out, cardNumber) || strings.Contains(s.seen.Text, cardNumber) {
		s.Errorf("the finding says %q, and explain:\n%s", s.seen.Text, out)
	}
}

// unbalanced leaves a new broker without the replicas of the topics that exist.
var unbalanced = settings{"balance.mode": "off"}

var archive = finding.Subject("connector", "archive")

func init() {
	add(
		scenario{code: finding.ServiceStartStalled, name: "worker", controllers: 1, play: func(s *scene) {
			s.start("connect", "worker", s.workerFile("status.storage.replication.factor=2"))
			s.see(finding.Subject("service", "connect/workers"))
			s.says("waits for the topic connect-status")
			s.follow("cluster status")
			s.byHand("bring back what the service waits for", func() { s.cluster.AddBroker() })
		}},
		scenario{code: finding.ConnectorFailed, realTime: true, play: func(s *scene) {
			dir := filepath.Join(s.TempDir(), cardNumber)
			s.cluster.CreateTopic("orders", 1)
			url, _ := s.runWorker(sinkOf(nil), "connector.class=FileStreamSink", "file="+filepath.Join(dir, "orders.txt"), "errors.restart=none")
			s.produce("orders", 1)
			s.see(archive)
			s.explainsPrivately(url)
			s.must(os.Mkdir(dir, 0o700))
			s.followAt(url, "connect restart")
		}},
		scenario{code: finding.ConnectorStalled, name: "retries", stalls: "connector", realTime: true, play: func(s *scene) {
			var back atomic.Bool
			s.cluster.CreateTopic("orders", 1)
			s.produce("orders", 1)
			url, _ := s.runWorker(sinkOf(func(*connect.SinkContext, []connect.SinkRecord) error {
				if back.Load() {
					return nil
				}
				return connect.Retry(fmt.Errorf("the row %s is locked", cardNumber))
			}))
			s.see(archive)
			s.says("waits for the other system")
			s.explainsPrivately(url)
			s.byHand("bring back", func() { back.Store(true) })
		}},
		scenario{code: finding.ConnectorStalled, name: "no leader", controllers: 1, properties: unbalanced, waits: 2 * time.Minute, play: func(s *scene) {
			var stored atomic.Bool
			s.runWorker(sinkOf(func(*connect.SinkContext, []connect.SinkRecord) error { stored.Store(true); return nil }))
			second := s.cluster.AddBroker() // it has none of the worker's topics
			s.millrace("topic", "create", "orders", "--assignment", fmt.Sprint("1,", second))
			s.produce("orders", 2)
			s.await("the records", stored.Load)
			s.cluster.KillNode(second)
			s.see(archive)
			s.says("orders-1")
			s.byHand("bring back", func() { s.cluster.StartNode(second) })
		}},
		// The statuses of its tasks still say that they run.
		scenario{code: finding.ConnectorStalled, name: "a worker is lost", waits: time.Minute, play: func(s *scene) {
			s.cluster.CreateTopic("orders", 2)
			sink := sinkOf(func(*connect.SinkContext, []connect.SinkRecord) error { return nil })
			s.runWorker(sink, "tasks.max=2")
			time.Sleep(10 * time.Second)
			var lost atomic.Bool
			c := s.workerConfig(sink, "")
			c.Address = testrun.Address(s.T)
			c.Kafka = s.options(kgo.Dialer(func(ctx context.Context, network, address string) (net.Conn, error) {
				conn, err := s.dial(ctx, network, address)
				return severable{conn, &lost}, err
			}))
			s.background(func(ctx context.Context) error { return worker.Serve(ctx, c, nil, func(net.Listener) {}) })
			time.Sleep(30 * time.Second)
			lost.Store(true)
			defer lost.Store(false)
			s.see(archive)
			s.says("waits for a worker; " + c.Address)
			s.byHand("bring back", func() { lost.Store(false) })
		}},
		scenario{code: finding.ConnectorNeedsAttention, realTime: true, play: func(s *scene) {
			s.cluster.CreateTopic("orders", 1)
			s.produce("orders", 1)
			url, _ := s.runWorker(sinkOf(func(t *connect.SinkContext, records []connect.SinkRecord) error {
				var report connect.Report
				if records[0].Mark.Offset() == 0 {
					report.Findings = []string{"The column of " + cardNumber + " is too narrow; write the record again."}
				}
				t.Report(report)
				return nil
			}))
			s.see(archive)
			s.explainsPrivately(url)
			s.produce("orders", 1)
		}},
		scenario{code: finding.ConnectorViewStale, realTime: true, play: func(s *scene) {
			s.cluster.CreateTopic("orders", 1)
			s.produce("orders", 1)
			url, _ := s.runWorker(sinkOf(nil), "connector.class=MaterializedView", "refresh.interval.ms=100", "pk.fields=n", "columns=n int",
				"key.converter=JsonConverter", "value.converter=JsonConverter", "topics=",
				"query=select case when count(*) = 1 then '"+cardNumber+"' else 0 end as n from stream(orders)")
			s.see(archive)
			if out := s.followAt(url, "view status"); !strings.Contains(out, cardNumber) || strings.Contains(s.seen.Text, cardNumber) {
				s.Errorf("the finding says %q, and the status:\n%s", s.seen.Text, out)
			}
			s.produce("orders", 1)
		}},
		scenario{code: finding.ConnectorMissedRecords, play: func(s *scene) {
			s.cluster.CreateTopic("orders", 1)
			s.produce("orders", 10)
			var stored atomic.Int64
			sink := sinkOf(func(_ *connect.SinkContext, records []connect.SinkRecord) error {
				stored.Add(int64(len(records)))
				return nil
			})
			_, stop := s.runWorker(sink)
			s.await("the first records", func() bool { return stored.Load() == 10 })
			stop()
			s.produce("orders", 10)
			s.deleteRecords(s.admin, "orders", 17)
			s.runWorker(sink)
			s.see(archive)
			s.says("7 records")
			s.byHand("raise the retention", func() { s.millrace("config", "set", "topic", "orders", "retention.ms=-1") })
		}},
	)
}
