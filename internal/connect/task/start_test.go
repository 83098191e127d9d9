package task_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/client"
	"github.com/millrace-io/millrace/internal/connect/store"
	"github.com/millrace-io/millrace/internal/connect/task"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/kafkatest"
)

// skipper is a sink whose auto.offset.reset skips old records. Its topic, words, has two partitions with one old record each.
type skipper struct {
	t *testing.T
	*kafkatest.Cluster
	admin  *kadm.Client
	reset  string
	topics []string
	opts   []kgo.Opt
	stored *store.Offsets

	control *task.Control // of the task that was started last

	mu    sync.Mutex
	texts []string
}

func withSkipper(t *testing.T, test func(*testing.T, *skipper)) {
	for _, reset := range []string{"latest", "by_duration:PT1S"} {
		t.Run(reset, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := &skipper{t: t, Cluster: kafkatest.Start(t, kafkatest.InMemory()), reset: reset, topics: []string{"words"}}
				s.admin, s.stored = kadm.NewClient(s.Client()), store.NewOffsets()
				s.CreateTopic("words", 2)
				s.write("words", "old0", "old1")
				test(t, s)
			})
		})
	}
}

func (s *skipper) must(_ any, err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

// write sends each text to the partition that its last digit names, and lets the records grow older than the setting's duration.
func (s *skipper) write(topic string, texts ...string) {
	producer := s.Client(kgo.RecordPartitioner(kgo.ManualPartitioner()))
	for _, text := range texts {
		r := &kgo.Record{Topic: topic, Partition: int32(text[len(text)-1] - '0'), Value: []byte(text)}
		s.must(producer.ProduceSync(s.t.Context(), r).First())
	}
	time.Sleep(10 * time.Second)
}

func (s *skipper) addPartitions(n int) { s.must(s.admin.CreatePartitions(s.t.Context(), n, "words")) }

func (s *skipper) createAgain() {
	s.must(s.admin.DeleteTopic(s.t.Context(), "words"))
	s.CreateTopic("words", 2)
}

func (s *skipper) Put(_ context.Context, records []connect.SinkRecord) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, r := range records {
		s.texts = append(s.texts, r.Value.Text())
	}
	return nil
}

// start starts tasks together, and gives them time to join. The returned function stops them.
func (s *skipper) start(tasks int) (stop func()) {
	at, err := client.Properties{"auto.offset.reset": s.reset}.Reset()
	s.must(at, err)
	ctx, cancel := context.WithCancel(s.t.Context())
	open := func(context.Context, connect.Config, *connect.SinkContext) (connect.SinkTask, error) { return s, nil }
	var running sync.WaitGroup
	for range tasks {
		sink := &task.Sink{Spec: spec(), Group: "sink", RebalanceTimeout: time.Minute,
			Starts: &task.Starts{Offsets: s.stored.Of("sinks"), Sync: func(context.Context) error { return nil }},
			Class:  connect.Sink{Open: open},
			Consumer: func(more ...kgo.Opt) (*kgo.Client, error) {
				member := append(task.Reset(at), kgo.ConsumerGroup("sink"), kgo.ConsumeTopics(s.topics...))
				return kgo.NewClient(slices.Concat(s.KafkaOpts(), member, s.opts, more)...)
			},
		}
		sink.FlushInterval = time.Hour // only a stop commits records
		control := task.NewControl(false)
		s.control = control
		running.Go(func() {
			if err := sink.Run(ctx, control); err != nil {
				s.t.Error(err)
			}
		})
	}
	time.Sleep(30 * time.Second)
	return func() {
		time.Sleep(30 * time.Second)
		cancel()
		running.Wait()
	}
}

// expect compares what the tasks got since the last call with sorted texts.
func (s *skipper) expect(want string) {
	s.t.Helper()
	s.mu.Lock()
	defer s.mu.Unlock()
	if got := strings.Join(slices.Sorted(slices.Values(s.texts)), " "); got != want {
		s.t.Errorf("the tasks got %q, want %q", got, want)
	}
	s.texts = nil
}

// run runs two tasks for a while, and compares what they get.
func (s *skipper) run(want string) {
	s.t.Helper()
	s.start(2)()
	s.expect(want)
}

func TestTheStartInAnIdlePartitionOutlastsAStop(t *testing.T) {
	testrun.NeedsWhole(t)
	withSkipper(t, func(t *testing.T, s *skipper) {
		stop := s.start(2)
		offsets, err := s.admin.FetchOffsets(t.Context(), "sink")
		if all := offsets.Sorted(); err != nil || len(all) != 2 || all[0].At != 1 || all[1].At != 1 {
			t.Errorf("the running sink has committed %v: %v", all, err)
		}
		stop()
		s.write("words", "a0", "a1")
		s.run("a0 a1")
		s.run("")
	})
}

func TestAnAddedPartitionIsReadFromItsStart(t *testing.T) {
	testrun.NeedsWhole(t)
	withSkipper(t, func(t *testing.T, s *skipper) {
		stop := s.start(2)
		s.addPartitions(1)
		s.write("words", "a2")
		stop()
		s.expect("a2")
		s.addPartitions(2)
		s.write("words", "b3", "b4")
		s.run("b3 b4")
		s.run("")
	})
}

func TestATopicThatIsCreatedAgainIsReadFromItsStart(t *testing.T) {
	testrun.NeedsWhole(t)
	withSkipper(t, func(t *testing.T, s *skipper) {
		s.run("")
		s.createAgain()
		s.write("words", "a0", "a1")
		s.run("a0 a1")
		stop := s.start(3) // one task has no partition
		s.createAgain()
		s.write("words", "b0", "b1")
		stop()
		s.expect("b0 b1")
		s.run("")
	})
}

func TestAGroupOfAnEarlierReleaseReplaysNoIdlePartition(t *testing.T) {
	withSkipper(t, func(t *testing.T, s *skipper) {
		committed := kadm.Offsets{}
		committed.AddOffset("words", 0, 1, -1)
		s.must(nil, s.admin.CommitAllOffsets(t.Context(), "sink", committed))
		s.write("words", "a0")
		s.run("a0")
		s.write("words", "b1")
		s.run("b1")
	})
}

// Offsets that expire go in the same way.
func TestTheSettingActsAgainWhenTheOffsetsAreRemoved(t *testing.T) {
	testrun.NeedsWhole(t)
	withSkipper(t, func(t *testing.T, s *skipper) {
		s.run("")
		for _, change := range []func(){func() { s.addPartitions(1) }, func() { s.createAgain(); s.addPartitions(1) }} {
			change()
			s.write("words", "a0", "a2")
			s.run("a0 a2")
			s.must(s.admin.DeleteGroup(t.Context(), "sink"))
			s.write("words", "b0", "b1", "b2")
			s.run("")
		}
	})
}

func TestTheSettingActsInATopicThatIsNewToTheSink(t *testing.T) {
	testrun.NeedsWhole(t)
	withSkipper(t, func(_ *testing.T, s *skipper) {
		s.CreateTopic("more", 1)
		s.run("")
		s.write("more", "a0")
		s.topics = append(s.topics, "more")
		s.run("")
		s.write("more", "b0")
		s.run("b0")
	})
}

func TestBrokersWithoutTopicIDsShowAddedPartitions(t *testing.T) {
	testrun.NeedsWhole(t)
	withSkipper(t, func(_ *testing.T, s *skipper) {
		s.opts = []kgo.Opt{kgo.MaxVersions(kversion.V2_7_0())}
		s.run("")
		s.addPartitions(1)
		s.write("words", "a2")
		s.run("a2")
		s.opts = nil // the ids that an upgrade brings are not those of other topics
		s.must(s.admin.DeleteGroup(s.t.Context(), "sink"))
		s.run("")
		s.createAgain()
		s.write("words", "b0")
		s.run("b0")
	})
}

func TestTheStartIsBeforeAnOpenTransaction(t *testing.T) {
	testrun.NeedsWhole(t)
	withSkipper(t, func(t *testing.T, s *skipper) {
		s.opts = []kgo.Opt{kgo.FetchIsolationLevel(kgo.ReadCommitted())}
		producer := s.Client(kgo.TransactionalID("open"), kgo.TransactionTimeout(10*time.Minute))
		s.must(nil, producer.BeginTransaction())
		s.must(producer.ProduceSync(t.Context(), &kgo.Record{Topic: "words", Value: []byte("a")}).First())
		time.Sleep(10 * time.Second)
		s.run("")
		s.must(nil, producer.EndTransaction(t.Context(), kgo.TryCommit))
		s.run("a")
	})
}

func TestASinkBeginsOnlyWhenItHasStoredTheTopic(t *testing.T) {
	testrun.NeedsWhole(t)
	withSkipper(t, func(_ *testing.T, s *skipper) {
		up := time.Now().Add(10 * time.Second)
		s.stored.Write = func(context.Context, []store.Record) error {
			if time.Now().Before(up) {
				return errors.New("the disk is full")
			}
			return nil
		}
		s.run("")
		s.addPartitions(1)
		s.write("words", "a2")
		s.run("a2")
	})
}

// Brokers before Kafka 4.2 take a commit by the topic's name. A task that is paused or full does not poll, so it has no notice.
func TestOffsetsOfADeletedTopicAreNotCommittedForTheNextOne(t *testing.T) {
	testrun.NeedsWhole(t)
	withSkipper(t, func(_ *testing.T, s *skipper) {
		s.opts = []kgo.Opt{kgo.MaxVersions(kversion.V4_1_0())}
		stop := s.start(1)
		s.write("words", "a0")
		s.control.Pause(true)
		s.write("words", "b0")
		s.write("words", "c0") // stays in the client, which then fetches no more
		s.createAgain()
		s.write("words", "d0", "e0", "f0")
		stop()
		s.expect("a0")
		s.run("d0 e0 f0")
	})
}
