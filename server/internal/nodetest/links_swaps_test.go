package nodetest_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/admin/links"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/kafkatest"
)

// movingNames simulates a change of DNS. It connects the address of any broker to the broker with the same id in the cluster home.
type movingNames struct {
	mu          sync.Mutex
	home, other *site
	open        []net.Conn
}

func (m *movingNames) dial(ctx context.Context, network, address string) (net.Conn, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	i := max(slices.Index(m.home.Addrs(), address), slices.Index(m.other.Addrs(), address))
	conn, err := m.home.Dialer()(ctx, network, m.home.Addrs()[i])
	if err == nil {
		m.open = append(m.open, conn)
	}
	return conn, err
}

// move exchanges the sites, and breaks the connections to the old one.
func (m *movingNames) move() {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, conn := range m.open {
		conn.Close()
	}
	m.home, m.other, m.open = m.other, m.home, nil
}

// tableWriter adds, changes and deletes the keys of a topic. It never writes a deleted key again.
type tableWriter struct {
	topic  string
	prefix string // of its keys
	// table has the acknowledged values. Others read it after run has returned.
	table map[string]string
	acked atomic.Int64
	// tombstone is the offset of the last one.
	tombstone atomic.Int64
}

func (w *tableWriter) run(ctx context.Context, producer *kgo.Client, stop <-chan struct{}, pace time.Duration) error {
	tick := time.NewTicker(pace)
	defer tick.Stop()
	dice := rand.New(rand.NewPCG(1, 2))
	var live []string
	for number := 0; ; number++ {
		select {
		case <-stop:
			return nil
		case <-tick.C:
		}
		r := &kgo.Record{Topic: w.topic, Key: fmt.Append(nil, w.prefix, number), Value: fmt.Append(nil, number)}
		if len(live) == 0 || dice.IntN(3) == 0 {
			live = append(live, string(r.Key))
		} else {
			i := dice.IntN(len(live))
			if r.Key = []byte(live[i]); dice.IntN(3) == 0 {
				r.Value, live = nil, slices.Delete(live, i, i+1)
			}
		}
		if err := producer.ProduceSync(ctx, r).FirstErr(); err != nil {
			return err
		}
		if w.table[string(r.Key)] = string(r.Value); r.Value == nil {
			delete(w.table, string(r.Key))
			w.tombstone.Store(r.Offset)
		}
		w.acked.Add(1)
	}
}

// scan reads partition 0 from its leader, from an offset to its end or until do returns false. It reports whether all fetches succeeded.
func (s *site) scan(topic string, offset int64, do func(record.Record) bool) bool {
	for {
		parts := s.topic(topic).Partitions
		if len(parts) == 0 || parts[0].LeaderID < 0 {
			return false
		}
		p := s.fetchFrom(s.client, int(parts[0].LeaderID), topic, offset, 0)
		if p.ErrorCode != 0 || offset >= p.HighWatermark {
			return p.ErrorCode == 0
		}
		from := offset
		for b, rest, _ := record.Next(p.RecordBatches); b != nil; b, rest, _ = record.Next(rest) {
			for r := range b.Records(nil) {
				if r.Offset >= from && !do(r) {
					return true
				}
			}
			offset = b.NextOffset()
		}
		if offset == from {
			return false
		}
	}
}

// table reads a topic until it gets the same table twice: the cleaner may remove a tombstone after the key's value was read.
func (s *site) table(topic string) (last map[string]string) {
	s.t.Helper()
	testrun.Await(s.t, time.Minute, "the table of "+topic, func() bool {
		before, table := last, map[string]string{}
		whole := s.scan(topic, 0, func(r record.Record) bool {
			if table[string(r.Key)] = string(r.Value); r.Value == nil {
				delete(table, string(r.Key))
			}
			return true
		})
		if whole {
			last = table
		}
		return whole && before != nil && maps.Equal(before, table)
	})
	return last
}

// restartStale follows the advice of the copies that a slow machine has kept behind for longer than delete.retention.ms. It
// reports whether all copies run.
func (s *site) restartStale(link *links.Link) (running bool) {
	t := s.t
	t.Helper()
	status, err := link.Status(t.Context())
	if running = err == nil; !running {
		return false
	}
	for _, topic := range status.Topics {
		if running = running && topic.State == links.Copying; topic.State != links.Stopped {
			continue
		}
		if !strings.Contains(topic.Note, "delete.retention.ms") {
			t.Fatalf("%s has stopped: %s", topic.Topic, topic.Note)
		}
		t.Logf("%s is stale and is restarted: %v", topic.Topic, link.Restart(t.Context(), []string{topic.Topic}))
		s.until("the restart of "+topic.Topic, "false", func() string {
			return fmt.Sprint(strings.Contains(s.settings(ofTopic, topic.Topic), kafka.TopicLinkRestart))
		})
	}
	return running
}

// Compacted topics move to another cluster and back five times, as `link back` and `link promote` do it. Their producers are never
// restarted, and each side starts one of its own. With LONG=1 each side has three brokers, and a tombstone expires before every swap.
func TestPlannedSwapsKeepTheTablesOfRunningProducers(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	const swaps = 2 * 5
	brokers, tombstoneMs, pace := 1, "1000", 20*time.Millisecond
	if testrun.Long() {
		brokers, tombstoneMs, pace = 3, "3000", time.Millisecond
	}
	ctx, eager := t.Context(), kafkatest.Property("log.cleaner.backoff.ms", "100")
	names := &movingNames{home: newSite(t, brokers, eager), other: newSite(t, brokers, eager)}
	topics := []string{"accounts", "users"}
	for _, topic := range topics {
		names.home.CreateTopic(topic, 1, "cleanup.policy", "compact", "segment.ms", "200", "min.cleanable.dirty.ratio", "0",
			"delete.retention.ms", tombstoneMs)
	}
	linkOf := map[*site]*links.Link{}
	connect := func(s, source *site) {
		link, err := links.Create(ctx, s.client, "far", map[string]string{kafka.LinkServers: strings.Join(source.Addrs(), ","),
			kafka.LinkTopics: strings.Join(topics, ","), "link.refresh.ms": "200"}, false)
		if linkOf[s] = link; err != nil {
			t.Fatal(err)
		}
	}

	var writers []*tableWriter
	var running sync.WaitGroup
	stop := make(chan struct{})
	load, abort := context.WithCancel(ctx)
	defer running.Wait()
	defer abort()
	start := func(topic string) {
		w := &tableWriter{topic: topic, prefix: fmt.Sprint(len(writers), "-"), table: map[string]string{}}
		producer := names.home.Client(append(slices.Clone(impatient), kgo.Dialer(names.dial), kgo.ProducerLinger(0))...)
		writers = append(writers, w)
		running.Go(func() {
			if err := w.run(load, producer, stop, pace); err != nil && load.Err() == nil {
				t.Errorf("the producer of %s: %v", topic, err)
			}
		})
	}
	progress := func() {
		for _, w := range writers {
			want := w.acked.Load() + 3
			testrun.Await(t, time.Minute, "writes to "+w.topic, func() bool { return w.acked.Load() >= want || t.Failed() })
		}
	}
	expire := func(w *tableWriter) {
		testrun.Await(t, time.Minute, "a tombstone", func() bool { return w.tombstone.Load() > 0 })
		at, next := w.tombstone.Load(), int64(0)
		testrun.Await(t, time.Minute, "the removal of a tombstone", func() bool {
			names.home.scan(w.topic, at, func(r record.Record) bool { next = r.Offset; return false })
			return next > at
		})
	}

	for _, topic := range topics {
		start(topic)
	}
	progress() // these producers have the ids of a cluster without links
	connect(names.other, names.home)
	for _, topic := range topics {
		names.other.until("the copy of "+topic, "1", func() string { return fmt.Sprint(len(names.other.topic(topic).Partitions)) })
	}
	connect(names.home, names.other)
	for swap := range swaps {
		if testrun.Long() || swap == swaps/2 {
			expire(writers[swap%len(topics)])
		}
		testrun.Await(t, time.Minute, "the way back", func() bool {
			_, err := linkOf[names.home].PlanBack(ctx, topics) // the other side's brokers may not know the copies yet
			return err == nil
		})
		if all, err := linkOf[names.home].Back(ctx, topics, 0); err != nil || !all[0].Swap || !all[1].Swap {
			t.Fatalf("swap %d: %+v, %v", swap, all, err)
		}
		names.other.until("the promotion", "<nil>", func() string {
			_, err := linkOf[names.other].Promote(ctx, links.Choice{Topics: topics}, time.Second, nil)
			if _, waits := errors.AsType[*links.NotReady](err); waits {
				names.other.restartStale(linkOf[names.other])
			}
			return fmt.Sprint(err)
		})
		if names.move(); swap < len(topics) {
			start(topics[swap])
		}
		progress()
	}
	close(stop)
	running.Wait()

	for _, topic := range topics {
		want, acked := map[string]string{}, int64(0)
		for _, w := range writers {
			if w.topic == topic {
				maps.Copy(want, w.table)
				acked += w.acked.Load()
			}
		}
		names.other.until("the copy of "+topic, "true", func() string {
			runs, ours := names.other.restartStale(linkOf[names.other]), names.other.ends(topic)
			return fmt.Sprint(runs && ours == names.home.ends(topic) && !strings.HasPrefix(ours, "unknown"))
		})
		for side, s := range map[string]*site{"original": names.home, "copy": names.other} {
			if got := s.table(topic); !maps.Equal(got, want) {
				t.Errorf("the %s of %s has the table\n%v, want\n%v", side, topic, got, want)
			}
		}
		t.Logf("%s: %d records were acknowledged, %d keys are left", topic, acked, len(want))
	}
}
