package node

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/dev/testrun"
)

const (
	// LoadTopic is the topic that a Load writes to.
	LoadTopic = "load"
	// LoadPartitions is the number of its partitions, each with three replicas.
	LoadPartitions = 6

	loadPatience = 2 * time.Minute
	loadEvery    = 25 * time.Millisecond
)

// Load writes numbers with acks=all, to one partition after the other. A number decides its partition and offset, so a loss, a duplicate and
// a change of order all show.
type Load struct {
	t       testing.TB
	client  *kgo.Client
	stop    context.CancelFunc
	stopped chan struct{}
	acked   atomic.Int64
	longest time.Duration // of a write; read it after stopped
}

// StartLoad creates the topic and begins to write. A write that fails, or takes two minutes, fails the test.
func StartLoad(t testing.TB, brokers ...string) *Load {
	t.Helper()
	client, err := kgo.NewClient(kgo.SeedBrokers(brokers...), kgo.DefaultProduceTopic(LoadTopic), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerLinger(0), kgo.MetadataMinAge(50*time.Millisecond), kgo.AlwaysRetryEOF(), kgo.UnknownTopicRetries(-1),
		kgo.RetryBackoffFn(func(int) time.Duration { return 50 * time.Millisecond }), kgo.RecordDeliveryTimeout(loadPatience))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	Await(t, "the topic of the load is created", func() error {
		_, err := kadm.NewClient(client).CreateTopic(t.Context(), LoadPartitions, 3, nil, LoadTopic)
		if errors.Is(err, kerr.TopicAlreadyExists) {
			return nil
		}
		return err
	})
	writing, stop := context.WithCancel(t.Context())
	l := &Load{t: t, client: client, stop: stop, stopped: make(chan struct{})}
	go l.write(writing)
	t.Cleanup(func() {
		client.Close()
		<-l.stopped
	})
	l.Flows()
	return l
}

func (l *Load) write(ctx context.Context) {
	defer close(l.stopped)
	pace := time.NewTicker(loadEvery)
	defer pace.Stop()
	for n := int64(0); ctx.Err() == nil; n = l.acked.Add(1) {
		begun := <-pace.C
		r := &kgo.Record{Partition: int32(n % LoadPartitions), Value: fmt.Append(nil, n)}
		if err := l.client.ProduceSync(l.t.Context(), r).FirstErr(); err != nil {
			if l.t.Context().Err() == nil {
				l.t.Errorf("record %d: %v", n, err)
			}
			return
		}
		l.longest = max(l.longest, time.Since(begun))
	}
}

// Flows waits until every partition has acknowledged a new record.
func (l *Load) Flows() {
	l.t.Helper()
	goal := l.acked.Load() + LoadPartitions + 1
	Await(l.t, "every partition takes writes", func() error {
		if n := l.acked.Load(); n < goal {
			return fmt.Errorf("partition %d does not", n%LoadPartitions)
		}
		return nil
	})
}

// Check ends the writing, and reads all that was acknowledged.
func (l *Load) Check() {
	l.t.Helper()
	l.Flows()
	l.stop()
	reading, cancel := context.WithTimeout(l.t.Context(), loadPatience)
	defer cancel()
	select {
	case <-l.stopped:
	case <-reading.Done():
		l.t.Fatal("the last write is not acknowledged")
	}
	l.client.AddConsumeTopics(LoadTopic)
	var next [LoadPartitions]int64
	for read := int64(0); read < l.acked.Load(); {
		for _, r := range l.client.PollFetches(reading).Records() {
			if want := next[r.Partition]*LoadPartitions + int64(r.Partition); r.Offset != next[r.Partition] || string(r.Value) != fmt.Sprint(want) {
				l.t.Fatalf("partition %d has %s at offset %d where record %d is due", r.Partition, r.Value, r.Offset, want)
			}
			next[r.Partition]++
			read++
		}
		if reading.Err() != nil {
			l.t.Fatalf("%d of %d records came", read, l.acked.Load())
		}
	}
	l.t.Logf("%d records were acknowledged and read; the longest write took %v", l.acked.Load(), l.longest.Round(time.Millisecond))
}

// Await polls until a condition returns no error, for two minutes at most.
func Await(t testing.TB, what string, holds func() error) {
	t.Helper()
	for begun := time.Now(); ; time.Sleep(50 * time.Millisecond) {
		err := holds()
		if err == nil {
			return
		}
		if time.Since(begun) > loadPatience {
			testrun.TimedOut(t, "waited in vain until %s: %v", what, err)
		}
	}
}
