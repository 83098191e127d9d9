// Package lifetest_test runs every long-lived client through every event in the life of a topic.
//
// A row is a client (clients_test.go), and a column an event (events_test.go). A new one meets all of the other kind. Numbered records
// pass before, during and after the event, and a ledger judges the cell: each record arrives once.
//
// A run draws a sample of the cells by its seed. With LONG=1 it has all of them, on three nodes.
//
// A second table (stop_test.go) stops the same clients after their broker has vanished.
package lifetest_test

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"math/rand/v2"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/client/scan"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/kafkatest"
)

// topic is the one to which the events happen.
const topic = "orders"

// row is a long-lived client.
type row struct {
	name   string
	class  string   // of its connector
	topics []string // that it needs beside the topic
	writes bool     // the topic; otherwise it reads it
	// realTime says that it cannot run in a bubble, and so meets only the quick events unless the run is long. Commands open sockets.
	// A member of a group holds a mutex of kgo while it waits, which stops the clock of a bubble.
	realTime bool
	heavy    bool // it meets only the first event unless the run is long
	repeats  bool // a rebalance in the middle of a request gives its records out again
	once     bool // it stores a record once, even if it gets it again
	// spared names the events that do not apply to it, with the reason.
	spared map[string]string
	// endsOn names the events at which it rightly ends with an error that has this text.
	endsOn  map[string]string
	prepare func(*scene) // configures a new cluster for it; may be nil
	start   func(*scene) flow
}

// flow is a client that runs. A writer has send, and a reader has received. A writer with received is judged by it, not by the topic.
type flow struct {
	send     func(values []string) (unsent []string)
	received func() []string
	ended    func() error // may be nil
	forget   func()       // deletes the offsets that it keeps outside of groups; may be nil
}

// column is an event.
type column struct {
	name    string
	brokers int  // 0: one, and three in a long run
	quick   bool // it takes little real time
	repeats bool // the client may fail or lose its group, so a record may arrive twice
	logins  bool // the cluster asks for passwords
	happen  func(*scene)
}

func TestClientsThroughTheLifeOfATopic(t *testing.T) {
	var cells sync.WaitGroup
	defer cells.Wait()
	places := make(chan struct{}, 12) // cells in real time mostly wait, so several run at once
	if testrun.Long() {
		places = make(chan struct{}, 4)
	}
	random := rand.New(rand.NewPCG(testrun.Seed(t), 0))
	for _, r := range rows {
		for _, c := range r.events(random) {
			if name := r.name + "/" + c.name; !r.realTime {
				t.Run(name, func(t *testing.T) { synctest.Test(t, func(t *testing.T) { cell(t, r, c) }) })
			} else {
				cells.Go(func() {
					places <- struct{}{}
					defer func() { <-places }()
					t.Run(name, func(t *testing.T) { cell(t, r, c) })
				})
			}
		}
	}
}

// events returns the columns that a row meets in this run.
func (r row) events(random *rand.Rand) []column {
	all := slices.DeleteFunc(slices.Clone(columns), func(c column) bool { return r.spared[c.name] != "" })
	drawn := 5
	switch {
	case testrun.Long():
		return all
	case r.heavy:
		return all[:1]
	case r.realTime:
		all, drawn = slices.DeleteFunc(all, func(c column) bool { return !c.quick }), 1
	}
	random.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	return all[:drawn]
}

// scene is the cluster of a cell, and its ledger.
type scene struct {
	*testing.T
	row      row
	column   column
	cluster  atomic.Pointer[kafkatest.Cluster]
	clusters outlasting
	relay    *relay // nil unless the broker is to vanish
	admin    *kadm.Client
	flow     flow
	said     terminal               // the log and the errors of the client
	restart  func(meanwhile func()) // set by run

	size    int      // of the next records
	count   int      // records that were numbered
	unsent  []string // that a writer has refused so far
	earlier []string // what the topic had before it or its records were deleted
	excused []int    // records that were deleted before a reader could read them
}

func newScene(t *testing.T, r row, c column) *scene { return newSceneBehind(t, r, c, nil) }

func newSceneBehind(t *testing.T, r row, c column, front *relay) *scene {
	s := &scene{T: t, row: r, column: c, relay: front, clusters: outlasting{TB: t}, size: 100}
	t.Cleanup(func() { s.clusters.unwind(0) })
	s.startCluster()
	t.Cleanup(s.endCluster)
	return s
}

func cell(t *testing.T, r row, c column) {
	s := newScene(t, r, c)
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
		if times > 1 && (r.once || !c.repeats && !r.repeats) {
			t.Errorf("record %d arrived %d times", n, times)
		}
	}
}

// run starts the client, and stops it when the cell ends.
func (s *scene) run(start func() (stop func())) {
	stop := sync.OnceFunc(start())
	s.Cleanup(func() { stop() })
	s.restart = func(meanwhile func()) {
		stop()
		meanwhile()
		stop = sync.OnceFunc(start())
	}
}

// stderr takes what the client says to its user.
func (s *scene) stderr() io.Writer { return io.MultiWriter(&s.said, s.Output()) }

func (s *scene) logger() *slog.Logger {
	return slog.New(slog.NewTextHandler(s.stderr(), &slog.HandlerOptions{Level: slog.LevelWarn}))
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
	client := s.open(kgo.RecordPartitioner(kgo.RoundRobinPartitioner()), kgo.ProducerBatchMaxBytes(int32(max(s.size+500, 4000))))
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
			if err := s.flow.ended(); err != nil && s.refusesLogin(err.Error()) {
				s.restart(func() {}) // as its user would
			} else {
				s.must(err)
			}
		}
		if len(s.unsent) > 0 {
			s.unsent = s.flow.send(s.unsent)
		}
		return len(s.ledger()) == s.count
	})
}

// numbered finds the number of a record, also within an event or a document.
var numbered = regexp.MustCompile(`\d+:x`)

// ledger returns how often each record has arrived.
func (s *scene) ledger() map[int]int {
	var values []string
	if s.flow.received == nil {
		values = append(s.contents(), s.earlier...)
	} else {
		values = s.flow.received()
	}
	times := map[int]int{}
	for _, v := range values {
		n, err := strconv.Atoi(strings.TrimSuffix(numbered.FindString(v), ":x"))
		s.must(err)
		times[n]++
	}
	for _, n := range s.excused {
		times[n] = max(times[n], 1)
	}
	return times
}

// contents returns the committed values in the topic, or some of them if it cannot be read now.
func (s *scene) contents() (values []string) {
	ctx, cancel := context.WithTimeout(s.Context(), 10*time.Second)
	defer cancel()
	tail := scan.Tail{Client: s.open(), Topic: topic}
	defer tail.Client.Close()
	tail.ReadNew(ctx, nil, func(r *kgo.Record) { values = append(values, string(r.Value)) })
	return values
}
