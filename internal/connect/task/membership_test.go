package task_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connect/task"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// member adds options to the task's client, and returns the place where that client will be.
func (s *scripted) member(options ...kgo.Opt) *atomic.Pointer[kgo.Client] {
	consumer, member := s.Consumer, new(atomic.Pointer[kgo.Client])
	s.Consumer = func(more ...kgo.Opt) (*kgo.Client, error) {
		client, err := consumer(slices.Concat(more, options)...)
		member.Store(client)
		return client, err
	}
	return member
}

// drop removes a member from the group, and waits until its heartbeat has been refused.
func (s *scripted) drop(member *kgo.Client) {
	s.remove(member)
	time.Sleep(10 * time.Second)
}

func (s *scripted) remove(member *kgo.Client) {
	id, _ := member.GroupMetadata()
	leave := &kmsg.LeaveGroupRequest{Group: "sink", Members: []kmsg.LeaveGroupRequestMember{{MemberID: id}}}
	if answer, err := leave.RequestWith(s.t.Context(), s.Client()); err != nil || answer.Members[0].ErrorCode != 0 {
		s.t.Errorf("removing the member: %+v, %v", answer, err)
	}
}

func TestOnlyAMemberIsConfirmed(t *testing.T) {
	testrun.NeedsWhole(t)
	for name, options := range map[string][]kgo.Opt{
		"classic": nil, "static": {kgo.InstanceID("one")}, "consumer": {kgo.ServerSideBalancer()},
		"consumer on an old broker": {kgo.ServerSideBalancer(), kgo.MaxVersions(kversion.V3_6_0())},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newScripted(t, nil)
				member := s.member(options...)
				var answers []error
				s.each = func(c *connect.SinkContext, r connect.SinkRecord) {
					if answers = append(answers, c.Confirm(t.Context())); len(answers) > 1 {
						c.Done(r.Mark)
						return
					}
					s.remove(member.Load())
					answers = append(answers, c.Confirm(t.Context()))
				}
				stop := s.start()
				if err := s.Client().ProduceSync(t.Context(), &kgo.Record{Topic: "words"}).FirstErr(); err != nil {
					t.Error(err)
				}
				s.until("the record is committed", func() bool { return s.committed() == 1 })
				if stop(); len(answers) != 3 || answers[0] != nil || !errors.Is(answers[1], connect.ErrRetriable) || answers[2] != nil {
					t.Errorf("as a member, after the removal, and as a member again: %v", answers)
				}
			})
		})
	}
}

// The task is dropped during each of its first calls of Put. What it has read ahead may by then belong to another task.
func TestADroppedTaskJoinsAgainBeforeItsNextBatch(t *testing.T) {
	testrun.NeedsWhole(t)
	for name, options := range map[string][]kgo.Opt{"classic": nil, "consumer": {kgo.ServerSideBalancer()}} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				const drops = 10 // a select chooses at random
				s := newScripted(t, nil)
				member := s.member(options...)
				var got []int64
				s.MaxPoll, s.FlushInterval = 1, time.Hour
				s.each = func(c *connect.SinkContext, r connect.SinkRecord) {
					if got = append(got, r.Mark.Offset()); len(got) <= drops {
						s.drop(member.Load())
						return
					}
					c.Done(r.Mark)
					c.RequestCommit()
				}
				if err := s.Client().ProduceSync(t.Context(), &kgo.Record{Topic: "words"}, &kgo.Record{Topic: "words"}).FirstErr(); err != nil {
					t.Fatal(err)
				}
				stop := s.start()
				for n := range int64(drops) {
					s.until(fmt.Sprint("drop ", n), func() bool { return s.Stats.Put.Load() > n || t.Failed() })
				}
				s.until("both records are committed", func() bool { return s.committed() == 2 })
				stop()
				if want := append(make([]int64, drops), 0, 1); !slices.Equal(got, want) {
					t.Errorf("the task got the offsets %v, want %v", got, want)
				}
			})
		})
	}
}

// A commit of such records would skip those that the earlier assignment had not stored.
func TestAPollOfALostAssignmentIsLeftOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newScripted(t, func(c *connect.SinkContext, r connect.SinkRecord) {
			c.Done(r.Mark)
			c.RequestCommit()
		})
		member := s.member()
		s.Topic = func(context.Context, string) error { s.drop(member.Load()); return nil }
		defer s.start()()
		s.send("first")
		s.send("second")
		s.until("both records are committed", func() bool { return s.committed() == 2 })
		if read := s.Stats.Read.Load(); read != 2 {
			t.Errorf("the task has read %d records, want 2", read)
		}
	})
}

// watching is a converter that shows each value to a function.
type watching struct {
	connect.Converter
	see func(value []byte)
}

func (w watching) Decode(_ string, _ *[]connect.RawHeader, data []byte) (connect.Datum, error) {
	w.see(data)
	return connect.String(string(data)), nil
}

// The second poll has a record of one topic, and the oversized batch of another. The task is dropped while it converts that record.
func TestAnOversizedBatchOfALostAssignmentSkipsNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var dropped, stored atomic.Bool
		s := newScripted(t, func(c *connect.SinkContext, r connect.SinkRecord) {
			if dropped.Load() { // until then it holds the records
				stored.CompareAndSwap(false, r.Topic == "words")
				c.Done(r.Mark)
			}
		})
		s.Errors.DeadLetters = nil
		s.CreateTopic("other", 1)
		member := s.member(kgo.ConsumeTopics("words", "other"), kgo.FetchMaxPartitionBytes(1000))
		s.Value = watching{see: func(value []byte) {
			if len(value) == 700 && !dropped.Load() {
				s.drop(member.Load())
				dropped.Store(true)
			}
		}}
		producer := s.Client(kgo.ProducerBatchCompression(kgo.NoCompression()))
		for _, r := range []*kgo.Record{{Topic: "words"}, {Topic: "other", Value: make([]byte, 600)}, {Topic: "other", Value: make([]byte, 700)}} {
			if err := producer.ProduceSync(t.Context(), r).FirstErr(); err != nil {
				t.Fatal(err)
			}
		}
		large(t, s.Cluster, "words")
		defer s.start()()
		s.until("the batch is passed", func() bool { return s.committed() == 3 })
		if !stored.Load() {
			t.Error("the record before the batch is committed, and was never stored")
		}
	})
}

// Two members with one static id would otherwise replace each other for ever.
func TestAFencedTaskFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newScripted(t, nil)
		s.member(kgo.InstanceID("one"))
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		ended := make(chan error)
		go func() { ended <- s.Run(ctx, task.NewControl(false)) }()
		time.Sleep(10 * time.Second)
		s.Client(kgo.ConsumerGroup("sink"), kgo.ConsumeTopics("words"), kgo.InstanceID("one"))
		if err := <-ended; !errors.Is(err, kerr.FencedInstanceID) {
			t.Errorf("the task ended with %v", err)
		}
	})
}

func TestAPauseEndsWithItsAssignment(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		words := connect.TopicPartition{Topic: "words"}
		s := newScripted(t, func(c *connect.SinkContext, r connect.SinkRecord) { c.Done(r.Mark) })
		member := s.member(kgo.Balancers(kgo.RangeBalancer())) // which revokes all partitions
		defer s.start()()
		s.send("before")
		s.task.Pause(words)
		s.fill(1)
		time.Sleep(10 * time.Second)
		if read := s.Stats.Read.Load(); read != 1 {
			t.Errorf("the paused task has read %d records, want 1", read)
		}
		member.Load().ForceRebalance()
		s.send("after")
	})
}
