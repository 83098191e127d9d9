package task_test

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/client/live"
	"github.com/millrace-io/millrace/internal/connect/task"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/kafkatest"
)

// scripted is an Async sink of the topic words. Its dead-letter queue, rejected, is missing until the test creates it.
type scripted struct {
	t *testing.T
	*kafkatest.Cluster
	*task.Sink
	each func(*connect.SinkContext, connect.SinkRecord)
	task *connect.SinkContext

	mu    sync.Mutex
	texts []string
}

func newScripted(t *testing.T, each func(*connect.SinkContext, connect.SinkRecord)) *scripted {
	s := &scripted{t: t, Cluster: kafkatest.Start(t, kafkatest.InMemory()), each: each}
	s.CreateTopic("words", 1)
	letters, err := live.NewWriter(live.WriterConfig{Options: s.KafkaOpts(), Wait: true})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(letters.Close)
	s.Sink = oversized(s.Cluster, "words", nil, spec())
	s.Class = connect.Sink{Async: true, Open: s.open}
	s.FlushInterval = time.Second
	s.Errors = task.Errors{Tolerate: true, DeadLetters: &task.DeadLetters{Topic: "rejected", Writer: letters}}
	return s
}

func (s *scripted) open(_ context.Context, _ connect.Config, c *connect.SinkContext) (connect.SinkTask, error) {
	s.task = c
	return s, nil
}

func (s *scripted) Put(_ context.Context, records []connect.SinkRecord) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, r := range records {
		s.texts = append(s.texts, r.Value.Text())
		s.each(s.task, r)
	}
	return nil
}

// start runs the task, and returns the function that stops it.
func (s *scripted) start() (stop func()) {
	ctx, cancel := context.WithCancel(s.t.Context())
	ended := make(chan error, 1)
	go func() { ended <- s.Run(ctx, task.NewControl(false)) }()
	return func() {
		cancel()
		if err := <-ended; err != nil {
			s.t.Error(err)
		}
	}
}

// send writes a record, and waits until the task has got it.
func (s *scripted) send(text string) {
	if err := s.Client().ProduceSync(s.t.Context(), &kgo.Record{Topic: "words", Value: []byte(text)}).FirstErr(); err != nil {
		s.t.Error(err)
	}
	s.until("the task gets "+text, func() bool {
		s.mu.Lock()
		defer s.mu.Unlock()
		return slices.Contains(s.texts, text)
	})
}

// until waits on the clock of the bubble.
func (s *scripted) until(what string, holds func() bool) {
	for i := 0; !holds(); i++ {
		if i == 120 {
			s.t.Errorf("waited in vain until %s", what)
			return
		}
		time.Sleep(time.Second)
	}
}

func (s *scripted) committed() int64 {
	offsets, _ := kadm.NewClient(s.Client()).FetchOffsets(s.t.Context(), "sink")
	at, _ := offsets.Lookup("words", 0)
	return at.At
}

func TestABatchThatIsTooLargeIsCommittedOnlyWhenTheDeadLetterQueueHasIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newScripted(t, func(c *connect.SinkContext, r connect.SinkRecord) { c.DoneThrough(r.Mark) })
		large(t, s.Cluster, "words")
		defer s.start()()
		s.send("after it")
		if time.Sleep(3 * time.Second); s.committed() > 0 {
			t.Errorf("the offset %d is committed while the dead-letter queue is missing", s.committed())
		}
		s.CreateTopic("rejected", 1)
		s.until("all is committed", func() bool { return s.committed() == 3 })
	})
}

func TestALateDeadLetterCompletesNoRecordOfANewTopic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newScripted(t, func(c *connect.SinkContext, r connect.SinkRecord) {
			if r.Value.Text() == "old" {
				_ = c.Reject(r.Mark, errors.New("it is invalid"))
			}
		})
		defer s.start()()
		s.send("old")
		if _, err := kadm.NewClient(s.Client()).DeleteTopic(t.Context(), "words"); err != nil {
			t.Error(err)
		}
		s.CreateTopic("words", 1)
		s.send("new")
		s.CreateTopic("rejected", 1)
		if time.Sleep(30 * time.Second); s.committed() > 0 {
			t.Errorf("the offset %d is committed, and the record of the new topic was never stored", s.committed())
		}
	})
}

func TestARebalanceCommitsWhatItHasWaitedFor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var stores sync.WaitGroup
		defer stores.Wait()
		s := newScripted(t, func(c *connect.SinkContext, r connect.SinkRecord) {
			stores.Go(func() {
				time.Sleep(20 * time.Second)
				c.Done(r.Mark)
			})
		})
		s.FlushInterval, s.FlushTimeout = time.Hour, 5*time.Second
		member := s.member(kgo.Balancers(kgo.RangeBalancer())) // which revokes all partitions
		defer s.start()()
		s.send("slow")
		member.Load().ForceRebalance()
		s.until("the record is committed", func() bool { return s.committed() == 1 })
		s.mu.Lock()
		defer s.mu.Unlock()
		if len(s.texts) != 1 {
			t.Errorf("the task got %q", s.texts)
		}
	})
}

func TestALateDoneCompletesNoRecordOfANewTopic(t *testing.T) {
	testrun.NeedsWhole(t)
	for name, complete := range map[string]func(*connect.SinkContext, connect.Mark){
		"Done": (*connect.SinkContext).Done, "DoneThrough": (*connect.SinkContext).DoneThrough,
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var old connect.Mark
				late := make(chan struct{})
				s := newScripted(t, func(c *connect.SinkContext, r connect.SinkRecord) {
					if r.Value.Text() == "old" {
						old = r.Mark
						return
					}
					complete(c, old)
					close(late)
				})
				defer s.start()()
				s.send("old")
				if _, err := kadm.NewClient(s.Client()).DeleteTopic(t.Context(), "words"); err != nil {
					t.Error(err)
				}
				s.CreateTopic("words", 1)
				s.send("new")
				<-late
				if time.Sleep(30 * time.Second); s.committed() > 0 {
					t.Errorf("the offset %d is committed, and the record of the new topic was never stored", s.committed())
				}
			})
		})
	}
}

func TestARewindCommitsNoDeadLetterThatIsUnderWay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		rewound := false
		s := newScripted(t, func(c *connect.SinkContext, r connect.SinkRecord) {
			switch {
			case r.Value.Text() == "bad":
				_ = c.Reject(r.Mark, errors.New("it is invalid"))
			case !rewound:
				rewound = true
				c.Rewind(r.Mark.TopicPartition(), r.Mark.Offset())
			default:
				c.Done(r.Mark)
			}
		})
		defer s.start()()
		s.send("bad")
		s.send("good")
		if time.Sleep(10 * time.Second); s.committed() > 0 {
			t.Errorf("the offset %d is committed while the dead-letter queue is missing", s.committed())
		}
		s.CreateTopic("rejected", 1)
		s.until("all is committed", func() bool { return s.committed() == 2 })
	})
}

// onSeek is a logger of kgo that calls a function while the client changes its offsets.
type onSeek func()

func (onSeek) Level() kgo.LogLevel { return kgo.LogLevelInfo }

func (f onSeek) Log(_ kgo.LogLevel, message string, _ ...any) {
	if message == "assigning partitions" {
		f()
	}
}

func TestARewindDuringAnotherNeedsNoNewRecord(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		words := connect.TopicPartition{Topic: "words"}
		var puts atomic.Int64
		var seeking atomic.Bool
		s := newScripted(t, func(c *connect.SinkContext, r connect.SinkRecord) {
			if puts.Add(1) > 1 {
				c.Done(r.Mark)
				return
			}
			seeking.Store(true)
			c.Rewind(words, 1)
		})
		consumer := s.Consumer
		s.Consumer = func(more ...kgo.Opt) (*kgo.Client, error) {
			return consumer(append(more, kgo.WithLogger(onSeek(func() {
				if seeking.Swap(false) {
					s.task.Rewind(words, 0)
				}
			})))...)
		}
		defer s.start()()
		s.send("one")
		s.until("the second rewind", func() bool { return !seeking.Load() })
		s.until("the record comes again", func() bool { return puts.Load() == 2 })
	})
}
