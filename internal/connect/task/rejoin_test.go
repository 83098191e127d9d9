package task_test

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connect/task"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// outlast lets a rebalance drop the task during its Put. It returns the member that has the partition then, with its records.
func (s *scripted) outlast(member *kgo.Client) (*kgo.Client, []*kgo.Record) {
	other := s.Client(kgo.ConsumerGroup("sink"), kgo.ConsumeTopics("words"), kgo.DisableAutoCommit())
	time.Sleep(4 * time.Second) // the task's client learns of the rebalance, and waits for Put
	s.remove(member)
	return other, other.PollFetches(s.t.Context()).Records()
}

func (s *scripted) fill(records int) {
	for range records {
		if err := s.Client().ProduceSync(s.t.Context(), &kgo.Record{Topic: "words"}).FirstErr(); err != nil {
			s.t.Fatal(err)
		}
	}
}

// Another member stores the first records again, and leaves. If the task went on where it was, their older values would stay.
func TestANewMemberReadsItsOldPartitionsFromTheGroupsOffset(t *testing.T) {
	testrun.NeedsWhole(t)
	for commits, options := range [][]kgo.Opt{0: nil, 1: nil, 2: {kgo.InstanceID("one")}, 3: nil} {
		synctest.Test(t, func(t *testing.T) {
			s := newScripted(t, nil)
			member := s.member(options...)
			s.FlushInterval = time.Hour
			var got []int64
			s.each = func(c *connect.SinkContext, r connect.SinkRecord) {
				c.Done(r.Mark)
				if got = append(got, r.Mark.Offset()); len(got) == 3 {
					other, records := s.outlast(member.Load())
					if err := other.CommitRecords(t.Context(), records[:commits]...); err != nil {
						t.Error(err)
					}
					other.Close()
				}
			}
			s.fill(3)
			stop := s.start()
			s.until("the first Put ends", func() bool { return s.Stats.Put.Load() >= 3 })
			time.Sleep(10 * time.Second)
			s.send("last")
			stop()
			if want := slices.Concat([]int64{0, 1, 2}, []int64{0, 1, 2, 3}[commits:]); !slices.Equal(got, want) || s.committed() != 4 {
				t.Errorf("the task got the offsets %v and committed %d, want %v and 4", got, s.committed(), want)
			}
		})
	}
}

func TestARebalanceThatMovesNothingRepeatsNothing(t *testing.T) {
	testrun.NeedsWhole(t)
	for name, options := range map[string][]kgo.Opt{
		"classic": nil, "static": {kgo.InstanceID("one")}, "consumer": {kgo.ServerSideBalancer()},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newScripted(t, func(c *connect.SinkContext, r connect.SinkRecord) {
					if err := c.Confirm(t.Context()); err != nil {
						t.Error(err)
					}
					c.Done(r.Mark)
				})
				s.member(options...)
				s.FlushInterval = time.Hour
				s.CreateTopic("other", 1)
				defer s.start()()
				s.send("before")
				s.Client(kgo.ConsumerGroup("sink"), kgo.ConsumeTopics("other"), kgo.DisableAutoCommit())
				time.Sleep(10 * time.Second)
				if s.send("after"); s.Stats.Read.Load() != 2 {
					t.Errorf("the task has read %d records, want 2", s.Stats.Read.Load())
				}
			})
		})
	}
}

// The client has no position in a partition without a committed offset until a poll returns its records. A new member seeks there too.
func TestASeekActsBeforeTheFirstRecord(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var got []int64
		s := newScripted(t, func(c *connect.SinkContext, r connect.SinkRecord) {
			got = append(got, r.Mark.Offset())
			c.Done(r.Mark)
		})
		s.fill(3)
		opened := make(chan *connect.SinkContext, 1)
		s.Started = func() { opened <- s.task }
		ctx, stop := context.WithCancel(t.Context())
		control, ended := task.NewControl(true), make(chan error)
		go func() { ended <- s.Run(ctx, control) }()
		time.Sleep(10 * time.Second) // the task gets its partition
		(<-opened).Rewind(connect.TopicPartition{Topic: "words"}, 2)
		time.Sleep(time.Second)
		control.Pause(false)
		s.until("all is committed", func() bool { return s.committed() == 3 })
		stop()
		if err := <-ended; err != nil || !slices.Equal(got, []int64{2}) {
			t.Errorf("the task got the offsets %v and ended with %v, want only offset 2", got, err)
		}
	})
}

// stalling is a context that holds up the goroutine that asks for its deadline, as a busy machine can.
type stalling struct{ context.Context }

func (s stalling) Deadline() (time.Time, bool) {
	time.Sleep(4 * time.Second) // less than the timeout of Confirm
	return s.Context.Deadline()
}

// The client joins again during the call. The group knows the new member, which says nothing of the old one's partitions.
func TestANewMemberIsNotConfirmedForTheOldOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newScripted(t, nil)
		member, answer := s.member(), make(chan error)
		s.each = func(c *connect.SinkContext, _ connect.SinkRecord) {
			other, _ := s.outlast(member.Load())
			other.Close()
			go func() { answer <- c.Confirm(stalling{t.Context()}) }()
			time.Sleep(time.Millisecond)
			s.each = func(*connect.SinkContext, connect.SinkRecord) {}
		}
		s.fill(1)
		defer s.start()()
		if err := <-answer; !errors.Is(err, connect.ErrRetriable) {
			t.Errorf("Confirm returned %v", err)
		}
	})
}
