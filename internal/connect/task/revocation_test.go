package task_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// assignee is a task of two functions.
type assignee struct {
	put     func(*connect.SinkContext, []connect.SinkRecord) error
	revoked func(c *connect.SinkContext, lost bool)
	host    *connect.SinkContext
}

func (a *assignee) open(_ context.Context, _ connect.Config, c *connect.SinkContext) (connect.SinkTask, error) {
	a.host = c
	return a, nil
}

func (a *assignee) Put(_ context.Context, records []connect.SinkRecord) error {
	return a.put(a.host, records)
}

func (*assignee) Assigned(context.Context, []connect.TopicPartition) error { return nil }

func (a *assignee) Revoked(_ context.Context, _ []connect.TopicPartition, lost bool) error {
	a.revoked(a.host, lost)
	return nil
}

func TestARevocationWaitsOnlyForRecordsThatAreBeingStored(t *testing.T) {
	testrun.NeedsWhole(t)
	for name, put := range map[string]func(*connect.SinkContext, []connect.SinkRecord) error{
		"refused": func(*connect.SinkContext, []connect.SinkRecord) error { return connect.ErrRetriable },
		"done after a held one": func(c *connect.SinkContext, records []connect.SinkRecord) error {
			for _, r := range records {
				if r.Mark.Offset() == 0 {
					c.Hold(r.Mark)
				} else {
					c.Done(r.Mark)
				}
			}
			return nil
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newScripted(t, nil)
				s.Class.Open = (&assignee{put: put, revoked: func(*connect.SinkContext, bool) {}}).open
				if err := s.Client().ProduceSync(t.Context(), &kgo.Record{Topic: "words"}, &kgo.Record{Topic: "words"}).FirstErr(); err != nil {
					t.Fatal(err)
				}
				stop := s.start()
				s.until("the records are put", func() bool { return s.Stats.Retries.Load() > 0 || s.Stats.Put.Load() == 2 })
				began := time.Now()
				if stop(); time.Since(began) >= s.RebalanceTimeout {
					t.Errorf("the task stopped after %v", time.Since(began))
				}
			})
		})
	}
}

// A cooperative rebalance drops the task between two heartbeats. The client then joins as a new member, and reports no loss.
func TestANewMemberHasLostThePartitionsOfTheOldOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newScripted(t, nil)
		member := s.member()
		type revocation struct {
			lost   bool
			answer error
		}
		revocations := make(chan revocation, 10)
		s.Class.Open = (&assignee{
			put: func(c *connect.SinkContext, records []connect.SinkRecord) error {
				c.Hold(records[0].Mark)
				other := s.Client(kgo.ConsumerGroup("sink"), kgo.ConsumeTopics("words"), kgo.DisableAutoCommit())
				time.Sleep(4 * time.Second)
				s.remove(member.Load())
				other.PollFetches(t.Context())
				return nil
			},
			revoked: func(c *connect.SinkContext, lost bool) { revocations <- revocation{lost, c.Confirm(t.Context())} },
		}).open
		if err := s.Client().ProduceSync(t.Context(), &kgo.Record{Topic: "words"}).FirstErr(); err != nil {
			t.Fatal(err)
		}
		defer s.start()()
		if got := <-revocations; !got.lost || !errors.Is(got.answer, connect.ErrRetriable) {
			t.Errorf("after another member has read the partition, lost is %t and Confirm returns %v", got.lost, got.answer)
		}
	})
}

func TestATaskIsNotConfirmedInOpen(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newScripted(t, func(c *connect.SinkContext, r connect.SinkRecord) { c.Done(r.Mark) })
		s.Class.Open = func(ctx context.Context, config connect.Config, c *connect.SinkContext) (connect.SinkTask, error) {
			if err := c.Confirm(ctx); !errors.Is(err, connect.ErrRetriable) {
				t.Errorf("Confirm returns %v", err)
			}
			return s.open(ctx, config, c)
		}
		defer s.start()()
		s.send("one")
	})
}
