// Package lifetest_test runs every long-lived client through every event in the life of a topic.
//
// A row is a client (clients_test.go), and a column an event (events_test.go). A new one meets all of the other kind. Numbered records
// pass before, during and after the event, and a ledger judges the cell: each record arrives once.
package lifetest_test

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/client/live"
	"github.com/millrace-io/millrace/internal/testrun"
	"github.com/millrace-io/millrace/kafkatest"
)

// topic is the one to which the events happen.
const topic = "orders"

// row is a long-lived client.
type row struct {
	name   string
	writes bool // the topic; otherwise it reads it
	// realTime says that it cannot run in a bubble, and so meets only the quick events unless the run is long. Commands open sockets.
	// A member of a group holds a mutex of kgo while it waits, which stops the clock of a bubble.
	realTime bool
	repeats  bool // a rebalance in the middle of a request gives its records out again
	// endsOn names the events at which it rightly ends with an error that has this text.
	endsOn map[string]string
	start  func(*scene) flow
}

// flow is a client that runs. A writer has only send, and a reader only received.
type flow struct {
	send     func(values []string) (unsent []string)
	received func() []string
	ended    func() error // may be nil
}

// column is an event.
type column struct {
	name    string
	brokers int  // 0: one, and three in a long run
	quick   bool // it takes little real time
	repeats bool // the client may fail or lose its group, so a record may arrive twice
	happen  func(*scene)
}

func TestClientsThroughTheLifeOfATopic(t *testing.T) {
	var cells sync.WaitGroup
	defer cells.Wait()
	places := make(chan struct{}, 12) // cells in real time mostly wait, so several run at once
	if testrun.Long() {
		places = make(chan struct{}, 4)
	}
	for _, r := range rows {
		for _, c := range columns {
			switch name := r.name + "/" + c.name; {
			case !r.realTime:
				t.Run(name, func(t *testing.T) { synctest.Test(t, func(t *testing.T) { cell(t, r, c) }) })
			case c.quick || testrun.Long():
				cells.Go(func() {
					places <- struct{}{}
					defer func() { <-places }()
					t.Run(name, func(t *testing.T) { cell(t, r, c) })
				})
			}
		}
	}
}

// scene is the cluster of a cell, and its ledger.
type scene struct {
	*testing.T
	row     row
	cluster *kafkatest.Cluster
	admin   *kadm.Client
	flow    flow

	size    int      // of the next records
	count   int      // records that were numbered
	unsent  []string // that a writer has refused so far
	earlier []string // what deleted topics had
}

func cell(t *testing.T, r row, c column) {
	brokers := max(c.brokers, 1)
	if testrun.Long() {
		brokers = 3
	}
	options := []kafkatest.Option{kafkatest.Brokers(brokers)}
	for key, value := range map[string]string{
		"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "allow.everyone.if.no.acl.found": "true",
		"auto.create.topics.enable": "true", "default.replication.factor": strconv.Itoa(brokers),
		"offsets.topic.replication.factor": strconv.Itoa(brokers), "offsets.topic.num.partitions": "3", "group.initial.rebalance.delay.ms": "0",
		"share.coordinator.state.topic.replication.factor": strconv.Itoa(brokers),
	} {
		options = append(options, kafkatest.Property(key, value))
	}
	if !r.realTime {
		options = append(options, kafkatest.InMemory())
	}
	s := &scene{T: t, row: r, cluster: kafkatest.Start(t, options...), size: 100}
	s.admin = kadm.NewClient(s.cluster.Client(kgo.MetadataMinAge(10 * time.Millisecond)))
	s.create(topic, 2, "max.message.bytes", "50000")
	s.flow = r.start(s)
	s.send(30)
	s.settle()
	c.happen(s)
	s.send(60) // more than before, so that old offsets exist in a new topic, too
	if text, ends := r.endsOn[c.name]; ends {
		s.await("the end of the client", func() bool { return s.flow.ended() != nil })
		if err := s.flow.ended(); !strings.Contains(err.Error(), text) {
			t.Errorf("it ended with %q, want %q in it", err, text)
		}
		return
	}
	s.settle()
	for n, times := range s.ledger() {
		if times > 1 && !c.repeats && !r.repeats {
			t.Errorf("record %d arrived %d times", n, times)
		}
	}
}

// create returns when all brokers know the new topic.
func (s *scene) create(name string, partitions int32, configs ...string) {
	s.cluster.CreateTopic(name, partitions, configs...)
	s.agree(name, partitions)
}

// agree waits until all brokers say that a topic has so many partitions.
func (s *scene) agree(name string, partitions int32) {
	client := s.cluster.Client()
	defer client.Close()
	for _, broker := range client.SeedBrokers() {
		testrun.Await(s, time.Minute, "the metadata of all brokers", func() bool {
			topics, err := live.Describe(s.Context(), broker, name)
			return err == nil && topics[name].Partitions == partitions
		})
	}
}

func (s *scene) must(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

func (s *scene) await(what string, done func() bool) {
	s.Helper()
	for deadline := time.Now().Add(2 * time.Minute); !done(); time.Sleep(200 * time.Millisecond) {
		if time.Now().After(deadline) {
			s.Fatalf("waited in vain for %s; of %d records these arrived: %v", what, s.count, slices.Sorted(maps.Keys(s.ledger())))
		}
	}
}

// send numbers records, and gives them to the writer, or puts them into all partitions of the reader's topic.
func (s *scene) send(n int) {
	var values []string
	for range n {
		values = append(values, fmt.Sprintf("%d:%s", s.count, strings.Repeat("x", s.size)))
		s.count++
	}
	if s.row.writes {
		s.unsent = s.flow.send(append(s.unsent, values...))
		return
	}
	s.produce(topic, values)
}

func (s *scene) produce(topic string, values []string) {
	client, err := kgo.NewClient(append(s.cluster.KafkaOpts(), kgo.RecordPartitioner(kgo.RoundRobinPartitioner()),
		kgo.ProducerBatchMaxBytes(int32(max(s.size+500, 4000))), kgo.MetadataMinAge(10*time.Millisecond))...)
	s.must(err)
	defer client.Close()
	var records []*kgo.Record
	for _, v := range values {
		records = append(records, &kgo.Record{Topic: topic, Value: []byte(v)})
	}
	s.must(client.ProduceSync(s.Context(), records...).FirstErr())
}

// settle waits until all records have arrived.
func (s *scene) settle() {
	s.Helper()
	s.await("all records", func() bool {
		if s.flow.ended != nil {
			s.must(s.flow.ended())
		}
		if len(s.unsent) > 0 {
			s.unsent = s.flow.send(s.unsent)
		}
		return len(s.ledger()) == s.count
	})
}

// ledger returns how often each record has arrived.
func (s *scene) ledger() map[int]int {
	var values []string
	if s.row.writes {
		values = append(s.contents(), s.earlier...)
	} else {
		values = s.flow.received()
	}
	times := map[int]int{}
	for _, v := range values {
		number, _, _ := strings.Cut(strings.TrimPrefix(v, `"`), ":") // the REST proxy writes JSON
		n, err := strconv.Atoi(number)
		s.must(err)
		times[n]++
	}
	return times
}

// contents returns the values in the topic, or some of them if it cannot be read now.
func (s *scene) contents() (values []string) {
	ctx, cancel := context.WithTimeout(s.Context(), 10*time.Second)
	defer cancel()
	client, err := kgo.NewClient(append(s.cluster.KafkaOpts(), kgo.ConsumeTopics(topic))...)
	s.must(err)
	defer client.Close()
	ends, _ := kadm.NewClient(client).ListEndOffsets(ctx, topic)
	total := 0
	ends.Each(func(end kadm.ListedOffset) { total += int(max(end.Offset, 0)) })
	for len(values) < total && ctx.Err() == nil {
		client.PollFetches(ctx).EachRecord(func(r *kgo.Record) { values = append(values, string(r.Value)) })
	}
	return values
}
