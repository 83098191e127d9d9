package lifetest_test

import (
	"context"
	"math/rand/v2"
	"runtime/pprof"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/kafkatest"
	"github.com/millrace-io/millrace/mirror"
)

// This table stops each client after its broker has vanished. Its columns are the kinds of request that the client sends from its start to
// its stop, which a first run observes, so a request that a client or its library learns later gets a cell by itself.

// stopTimeout is how long the manual tells a process manager to wait before SIGKILL.
const stopTimeout = 90 * time.Second

// stopRows leaves out the connectors that reach Kafka only through the tasks of a worker, for which the file connectors stand.
func stopRows() []row {
	all := slices.DeleteFunc(slices.Clone(rows), func(r row) bool {
		return r.class != "" && !strings.HasPrefix(r.class, "FileStream") && r.class != "MirrorSource"
	})
	return append(all,
		row{name: "mirror into it", writes: true, start: mirrorInto(settings{"B.exactly.once.source.support": "enabled",
			"A.consumer.isolation.level": "read_committed"})},
		row{name: "mirror with provenance into it", writes: true, start: mirrorInto(settings{"provenance.header.enable": "true"})},
		row{name: "backup", start: func(s *scene) flow { return s.command("-X", "backup", "run", s.TempDir()) }},
	)
}

func TestClientsStopAfterTheirBrokerHasVanished(t *testing.T) {
	testrun.NeedsWhole(t)
	random := rand.New(rand.NewPCG(testrun.Seed(t), 0))
	chosen := stopRows()
	if !testrun.Long() {
		random.Shuffle(len(chosen), func(i, j int) { chosen[i], chosen[j] = chosen[j], chosen[i] })
		chosen = chosen[:3]
	}
	var cells sync.WaitGroup
	defer cells.Wait()
	places := make(chan struct{}, 12) // cells mostly wait
	run := func(name string, r row, vanishAt ...kmsg.Key) (sent []kmsg.Key) {
		places <- struct{}{}
		defer func() { <-places }()
		t.Run(r.name+"/"+name, func(t *testing.T) { stopCell(t, r, vanishAt, &sent) })
		return sent
	}
	for _, r := range chosen {
		draw := random.Int()
		cells.Go(func() {
			sent := run("undisturbed", r)
			for i, key := range sent {
				if testrun.Long() || i == draw%len(sent) {
					cells.Go(func() { run(key.Name(), r, key) })
				}
			}
		})
	}
}

// stopCell runs a client until its broker has vanished, and stops it. A client that has not sent the request by the time that it has
// worked for a while is stopped too, because it may send it at its stop. sent gets the kinds of request that it has sent.
func stopCell(t *testing.T, r row, vanishAt []kmsg.Key, sent *[]kmsg.Key) {
	r.realTime = true
	s := newSceneBehind(t, r, column{}, newRelay(t))
	stopped, watched := make(chan struct{}), new(sync.WaitGroup)
	t.Cleanup(func() { // after the cleanups that stop the client
		close(stopped)
		watched.Wait()
		*sent = s.relay.requests()
	})
	s.flow = r.start(s)
	s.relay.watch(vanishAt...)
	t.Cleanup(func() { watched.Go(func() { s.awaitStop(stopped) }) })

	const workFor = 7 * time.Second // longer than the intervals of heartbeats and commits
	var began time.Time
	testrun.Await(t, 2*time.Minute, "the client's work", func() bool {
		s.send(5)
		if s.flow.received != nil {
			s.flow.received()
		}
		if began.IsZero() && slices.ContainsFunc(s.relay.requests(), movesRecords) {
			began = time.Now()
		}
		time.Sleep(300 * time.Millisecond)
		return s.relay.hasVanished() || !began.IsZero() && time.Since(began) > workFor
	})
}

func movesRecords(key kmsg.Key) bool {
	return key == kmsg.Produce || key == kmsg.Fetch || key == kmsg.ShareFetch
}

// awaitStop fails a cell whose client does not stop, and then gives it its broker back, so that the other cells can end.
func (s *scene) awaitStop(stopped <-chan struct{}) {
	select {
	case <-stopped:
	case <-time.After(stopTimeout):
		var stacks strings.Builder
		pprof.Lookup("goroutine").WriteTo(&stacks, 1)
		s.Errorf("the client still runs %v after its stop:\n%s", stopTimeout, stacks.String())
		s.relay.watch()
	}
}

// mirrorInto copies the topic from a second cluster.
func mirrorInto(more settings) func(*scene) flow {
	return func(s *scene) flow {
		source := kafkatest.Start(s.T)
		source.CreateTopic(topic, 2)
		layout, err := mirror.Parse(mirrorProperties(settings{"bootstrap.servers": source.Addrs()[0]}, s.properties(), more))
		s.must(err)
		writer := source.Client()
		return flow{ended: s.background((&mirror.Runner{Layout: layout, Log: s.logger()}).Run), send: func(values []string) []string {
			for _, v := range values {
				writer.Produce(context.Background(), &kgo.Record{Topic: topic, Value: []byte(v)}, nil)
			}
			return nil
		}}
	}
}
