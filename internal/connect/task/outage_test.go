package task_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/client"
	"github.com/millrace-io/millrace/internal/connect/task"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/kafkatest"
)

func TestAnOutageSkipsNoRecord(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := kafkatest.Start(t, kafkatest.InMemory())
		s := &task.Source{Spec: spec(), Offsets: positions{}, Producer: writer(t, c), Class: connect.Source{
			Open: func(_ context.Context, _ connect.Config, t *connect.SourceContext) (connect.SourceTask, error) {
				return &words{from: t.Partition(connect.Fields{"file": "a"})}, nil
			},
		}}
		down := errors.New("the registry is down")
		s.Errors = task.Errors{Tolerate: true, RetryTimeout: time.Second, RetryMax: time.Second}
		s.Steps = []task.Step{{Apply: transform(func(*connect.Record) (bool, error) { return false, connect.Retry(down) })}}
		ctx, stop := context.WithTimeout(t.Context(), time.Minute)
		defer stop()
		if err := s.Run(ctx, task.NewControl(false)); !errors.Is(err, down) || s.Stats.Skipped.Load() > 0 {
			t.Errorf("it skipped %d records, and ended with %v", s.Stats.Skipped.Load(), err)
		}
	})
}

// journal notes the calls of the worker. It stores records only in Flush.
type journal struct {
	mu    sync.Mutex
	calls []string
}

func (j *journal) note(call string) error {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.calls = append(j.calls, call)
	return nil
}

func (j *journal) Put(_ context.Context, records []connect.SinkRecord) error {
	for _, r := range records {
		j.note(fmt.Sprint(r.Mark.Offset()))
	}
	return nil
}

func (j *journal) Flush(context.Context) error { return nil }

func (j *journal) Assigned(context.Context, []connect.TopicPartition) error {
	return j.note("assigned")
}

func (j *journal) Revoked(_ context.Context, _ []connect.TopicPartition, lost bool) error {
	return j.note(map[bool]string{false: "revoked", true: "lost"}[lost])
}

// fragile is a cluster in which only node 2 has the last two of four records of words.
type fragile struct {
	*kafkatest.Cluster
	t *testing.T
}

func startFragile(t *testing.T) fragile {
	c := fragile{kafkatest.Start(t, kafkatest.InMemory(), kafkatest.Brokers(3), kafkatest.Controllers(1),
		kafkatest.Property("min.insync.replicas", "1"), kafkatest.Property("unclean.leader.election.enable", "true")), t}
	create := kmsg.NewPtrCreateTopicsRequest()
	create.Topics = []kmsg.CreateTopicsRequestTopic{{Topic: "words", NumPartitions: -1, ReplicationFactor: -1,
		ReplicaAssignment: []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: []int32{2, 3}}}}}
	if _, err := create.RequestWith(t.Context(), c.Client()); err != nil {
		t.Fatal(err)
	}
	c.produce("a", "b")
	c.StopNode(3)
	c.produce("lost", "lost")
	return c
}

func (c fragile) produce(texts ...string) {
	client := c.Client(kgo.DefaultProduceTopic("words"))
	for _, text := range texts {
		if err := client.ProduceSync(c.t.Context(), kgo.StringRecord(text)).FirstErr(); err != nil {
			c.t.Fatal(err)
		}
	}
}

// truncate makes node 3 the leader, which gives the lost offsets to other records.
func (c fragile) truncate() {
	c.StopNode(2)
	c.StartNode(3)
	c.produce("c", "d")
	c.StartNode(2) // it may be the only replica of the committed offsets
}

func TestASinkGetsTheRecordsBehindATruncation(t *testing.T) {
	testrun.NeedsWhole(t)
	for interval, want := range map[time.Duration][]string{
		time.Second: {"assigned", "0", "1", "2", "3", "lost", "assigned", "2", "3", "revoked"},
		time.Hour:   {"assigned", "0", "1", "2", "3", "lost", "assigned", "0", "1", "2", "3", "revoked"}, // none was flushed
	} {
		synctest.Test(t, func(t *testing.T) {
			c, j := startFragile(t), &journal{}
			s := &task.Sink{Spec: spec(), RebalanceTimeout: time.Minute,
				Class: connect.Sink{Open: func(context.Context, connect.Config, *connect.SinkContext) (connect.SinkTask, error) {
					return j, nil
				}},
				Consumer: func(more ...kgo.Opt) (*kgo.Client, error) {
					member := []kgo.Opt{kgo.ConsumerGroup("sink"), kgo.ConsumeTopics("words")}
					return kgo.NewClient(slices.Concat(c.KafkaOpts(), member, more)...)
				},
			}
			s.FlushInterval = interval
			ctx, stop := context.WithCancel(t.Context())
			defer stop()
			ended := make(chan error)
			go func() { ended <- s.Run(ctx, task.NewControl(false)) }()
			time.Sleep(10 * time.Second)
			c.truncate()
			time.Sleep(20 * time.Second)
			stop()
			if err := <-ended; err != nil || !slices.Equal(j.calls, want) {
				t.Errorf("calls %q, want %q: %v", j.calls, want, err)
			}
			offsets, err := kadm.NewClient(c.Client()).FetchOffsets(t.Context(), "sink")
			if at, _ := offsets.Lookup("words", 0); err != nil || at.At != 4 {
				t.Errorf("the offset %d is committed: %v", at.At, err)
			}
		})
	}
}

// holder stores the records of its first assignment, and keeps later ones open, as a sink does that writes large files.
type holder struct {
	journal
	task *connect.SinkContext
	all  bool // it keeps those of the first assignment open, too
}

func (h *holder) Put(_ context.Context, records []connect.SinkRecord) error {
	if last := records[len(records)-1].Mark; h.all || slices.Contains(h.calls, "lost") {
		h.task.Hold(last)
	} else {
		h.task.DoneThrough(last)
	}
	return nil
}

func TestATruncationTakesTheCommittedOffsetBack(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Run("after records were read", func(t *testing.T) { takesOffsetBack(t, false, 2) })
	t.Run("before the first record", func(t *testing.T) { takesOffsetBack(t, true, 0) })
}

func takesOffsetBack(t *testing.T, unread bool, want int64) {
	synctest.Test(t, func(t *testing.T) {
		c := startFragile(t)
		if unread {
			c.StartNode(3) // a client may ask any node
			beyond := kadm.Offsets{}
			beyond.AddOffset("words", 0, 10, -1)
			if err := kadm.NewClient(c.Client()).CommitAllOffsets(t.Context(), "sink", beyond); err != nil {
				t.Fatal(err)
			}
		}
		open := func(_ context.Context, _ connect.Config, task *connect.SinkContext) (connect.SinkTask, error) {
			return &holder{task: task, all: unread}, nil
		}
		s := &task.Sink{Spec: spec(), RebalanceTimeout: time.Minute, Class: connect.Sink{Open: open, Async: true},
			Consumer: func(more ...kgo.Opt) (*kgo.Client, error) {
				member := []kgo.Opt{kgo.ConsumerGroup("sink"), kgo.ConsumeTopics("words")}
				return kgo.NewClient(slices.Concat(c.KafkaOpts(), member, more)...)
			},
		}
		s.FlushInterval = time.Second
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		ended := make(chan error)
		go func() { ended <- s.Run(ctx, task.NewControl(false)) }()
		time.Sleep(10 * time.Second)
		if !unread {
			c.truncate()
			time.Sleep(20 * time.Second)
		}
		stop()
		if err := <-ended; err != nil {
			t.Error(err)
		}
		offsets, err := kadm.NewClient(c.Client()).FetchOffsets(t.Context(), "sink")
		if at, _ := offsets.Lookup("words", 0); err != nil || at.At != want {
			t.Errorf("the offset %d is committed, and the records from %d on are not stored: %v", at.At, want, err)
		}
	})
}

func TestAStartAtATimeIsNoTruncation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := kafkatest.Start(t, kafkatest.InMemory())
		c.CreateTopic("words", 1)
		start, j := kgo.NewOffset().AfterMilli(time.Now().UnixMilli()), &journal{}
		if err := c.Client(kgo.DefaultProduceTopic("words")).ProduceSync(t.Context(), &kgo.Record{}).FirstErr(); err != nil {
			t.Fatal(err)
		}
		open := func(context.Context, connect.Config, *connect.SinkContext) (connect.SinkTask, error) { return j, nil }
		s := &task.Sink{Spec: spec(), RebalanceTimeout: time.Minute, Class: connect.Sink{Open: open},
			Consumer: func(more ...kgo.Opt) (*kgo.Client, error) {
				member := []kgo.Opt{kgo.ConsumerGroup("sink"), kgo.ConsumeTopics("words"), kgo.ConsumeResetOffset(start)}
				return kgo.NewClient(slices.Concat(c.KafkaOpts(), member, more)...)
			},
		}
		ctx, stop := context.WithTimeout(t.Context(), time.Minute)
		defer stop()
		if err := s.Run(ctx, task.NewControl(false)); err != nil || !slices.Equal(j.calls, []string{"assigned", "0", "revoked"}) {
			t.Errorf("calls %q: %v", j.calls, err)
		}
	})
}

func TestRecordsDeletedDuringAStopTakeNoOthersWithThem(t *testing.T) {
	testrun.NeedsWhole(t)
	for reset, want := range map[string][]string{
		"earliest": {"2", "3"}, "latest": {"2", "3"}, "by_duration:PT1S": {"2", "3"}, "none": nil,
	} {
		synctest.Test(t, func(t *testing.T) {
			c := kafkatest.Start(t, kafkatest.InMemory())
			c.CreateTopic("words", 1)
			producer := c.Client(kgo.DefaultProduceTopic("words"))
			admin, committed, start := kadm.NewClient(producer), kadm.Offsets{}, kadm.Offsets{}
			committed.AddOffset("words", 0, 1, -1)
			start.AddOffset("words", 0, 2, -1)
			err := producer.ProduceSync(t.Context(), &kgo.Record{}, &kgo.Record{}, &kgo.Record{}, &kgo.Record{}).FirstErr()
			_, deleteErr := admin.DeleteRecords(t.Context(), start)
			time.Sleep(time.Minute)
			at, resetErr := client.Properties{"auto.offset.reset": reset}.Reset()
			if err := errors.Join(err, deleteErr, resetErr, admin.CommitAllOffsets(t.Context(), "sink", committed)); err != nil {
				t.Fatal(err)
			}
			var got []string
			put := putFunc(func(records []connect.SinkRecord) {
				for _, r := range records {
					got = append(got, fmt.Sprint(r.Mark.Offset()))
				}
			})
			open := func(context.Context, connect.Config, *connect.SinkContext) (connect.SinkTask, error) { return put, nil }
			s := &task.Sink{Spec: spec(), RebalanceTimeout: time.Minute, Class: connect.Sink{Open: open},
				Consumer: func(more ...kgo.Opt) (*kgo.Client, error) {
					member := append(task.Reset(at), kgo.ConsumerGroup("sink"), kgo.ConsumeTopics("words"))
					return kgo.NewClient(slices.Concat(c.KafkaOpts(), member, more)...)
				},
			}
			ctx, stop := context.WithTimeout(t.Context(), time.Minute)
			defer stop()
			err = s.Run(ctx, task.NewControl(false))
			skipped := s.Stats.Skipped.Load()
			if fails := want == nil; (err != nil) != fails || !slices.Equal(got, want) || !fails && skipped != 1 {
				t.Errorf("%s: got the offsets %q with %d skipped: %v", reset, got, skipped, err)
			}
		})
	}
}

// The task has a position, and has read nothing of the partition since its start.
func TestRecordsDeletedBeforeTheFirstFetchTakeNoOthersWithThem(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := kafkatest.Start(t, kafkatest.InMemory())
		c.CreateTopic("words", 1)
		producer := c.Client(kgo.DefaultProduceTopic("words"))
		admin, committed, start := kadm.NewClient(producer), kadm.Offsets{}, kadm.Offsets{}
		committed.AddOffset("words", 0, 1, -1)
		start.AddOffset("words", 0, 2, -1)
		err := producer.ProduceSync(t.Context(), &kgo.Record{}).FirstErr()
		if err := errors.Join(err, admin.CommitAllOffsets(t.Context(), "sink", committed)); err != nil {
			t.Fatal(err)
		}
		j, control := &journal{}, task.NewControl(true)
		open := func(context.Context, connect.Config, *connect.SinkContext) (connect.SinkTask, error) { return j, nil }
		s := &task.Sink{Spec: spec(), RebalanceTimeout: time.Minute, Class: connect.Sink{Open: open},
			Consumer: func(more ...kgo.Opt) (*kgo.Client, error) {
				member := append(task.Reset(kgo.NewOffset().AtEnd()), kgo.ConsumerGroup("sink"), kgo.ConsumeTopics("words"))
				return kgo.NewClient(slices.Concat(c.KafkaOpts(), member, more)...)
			},
		}
		ctx, stop := context.WithTimeout(t.Context(), 3*time.Minute)
		defer stop()
		ended := make(chan error)
		go func() { ended <- s.Run(ctx, control) }()
		time.Sleep(time.Minute)
		err = producer.ProduceSync(t.Context(), &kgo.Record{}, &kgo.Record{}, &kgo.Record{}).FirstErr()
		_, deleteErr := admin.DeleteRecords(t.Context(), start)
		control.Pause(false)
		err = errors.Join(err, deleteErr, <-ended)
		skipped := s.Stats.Skipped.Load()
		if err != nil || skipped != 1 || !slices.Equal(j.calls, []string{"assigned", "2", "3", "revoked"}) {
			t.Errorf("calls %q with %d skipped: %v", j.calls, skipped, err)
		}
	})
}

// Node 3 has only the first two records when it becomes the leader.
func TestAnUncleanElectionWhileASinkReadsNothing(t *testing.T) {
	testrun.NeedsWhole(t)
	for _, state := range []string{"stopped", "idle"} {
		t.Run(state, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := startFragile(t)
				s := &scripted{t: t, Cluster: c.Cluster, each: func(c *connect.SinkContext, r connect.SinkRecord) { c.Done(r.Mark) }}
				s.Sink = oversized(c.Cluster, "words", nil, spec())
				s.FlushInterval = time.Second
				s.Class = connect.Sink{Async: true, Open: s.open}
				stop := s.start()
				s.until("all is committed", func() bool { return s.committed() == 4 })
				stop()

				words := connect.TopicPartition{Topic: "words"}
				if state == "idle" {
					stop = s.start()
					time.Sleep(20 * time.Second)
					s.task.Pause(words) // the log grows again before the next fetch
				}
				c.truncate()
				if state == "idle" {
					s.task.Resume(words)
				} else {
					stop = s.start()
				}
				time.Sleep(30 * time.Second)
				stop()
				defer s.start()() // the offset is 4 again, and its old epoch would repeat c and d
				s.send("e")
				if want := []string{"a", "b", "lost", "lost", "c", "d", "e"}; !slices.Equal(s.texts, want) {
					t.Errorf("the task got %q, want %q", s.texts, want)
				}
			})
		})
	}
}
