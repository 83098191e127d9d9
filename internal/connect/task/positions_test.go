package task_test

import (
	"context"
	"io"
	"runtime"
	"testing"
	"time"
	"weak"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/client/live"
	"github.com/millrace-io/millrace/internal/connect/store"
	"github.com/millrace-io/millrace/internal/connect/task"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/kafkatest"
)

// forgetful writes one more record of each stored partition, and forgets the partition in the same Poll.
type forgetful struct {
	*connect.SourceContext
	said    bool
	removed chan struct{}
}

func (f *forgetful) Poll(context.Context) (out []connect.SourceRecord, err error) {
	if f.RequestCommit(); f.said {
		return nil, io.EOF
	}
	f.said = true
	for _, p := range f.Partitions() {
		r := connect.SourceRecord{From: p, At: connect.Fields{"next": p.Stored().Int("next") + 1}}
		r.Topic, r.Value = "words", connect.String("last")
		out = append(out, r)
		f.Forget(p)
	}
	return out, nil
}

func (f *forgetful) Committed(_ context.Context, at map[*connect.Partition]connect.Fields) error {
	for _, position := range at {
		if position == nil {
			close(f.removed)
			return nil
		}
	}
	return nil
}

// The flush interval is an hour, so that only RequestCommit stores a position.
func TestAForgottenPositionIsRemovedAfterItsRecords(t *testing.T) {
	c := kafkatest.Start(t)
	c.CreateTopic("words", 1)
	c.CreateTopic("positions", 1)
	for _, exact := range []bool{false, true} {
		all := store.NewOffsets()
		if err := all.Apply([]byte(`["c",{"file":"a"}]`), []byte(`{"next":1}`)); err != nil {
			t.Fatal(err)
		}
		offsets, f := all.Of("c"), &forgetful{removed: make(chan struct{})}
		s := &task.Source{Spec: spec(), Producer: writer(t, c), Offsets: offsets, Class: connect.Source{
			Open: func(_ context.Context, _ connect.Config, t *connect.SourceContext) (connect.SourceTask, error) {
				f.SourceContext = t
				return f, nil
			},
		}}
		s.FlushInterval = time.Hour
		ctx, stop := context.WithCancel(t.Context())
		ended := make(chan error, 1)
		go func() {
			if !exact {
				ended <- s.Run(ctx, task.NewControl(false))
				return
			}
			ended <- s.RunExact(ctx, task.NewControl(false), &task.Exact{Client: c.Client(kgo.TransactionalID("words")),
				Batches: &live.Batches{}, Stored: offsets.Stored,
				Record: func(connect.Fields, connect.Fields) *kgo.Record { return &kgo.Record{Topic: "positions"} }})
		}()
		select {
		case <-f.removed:
		case <-time.After(time.Minute):
			stop()
			<-ended
			testrun.TimedOut(t, "exact=%t: the position is not removed", exact)
		}
		stop()
		if err := <-ended; err != nil || len(offsets.All()) != 0 || s.Stats.Written.Load() != 1 {
			t.Errorf("exact=%t: %d records were written, and the positions are %v: %v", exact, s.Stats.Written.Load(), offsets.All(), err)
		}
	}
}

// flood has a record for every Poll, and notes how many of its records were not written yet.
type flood struct {
	stats        *task.Stats
	polls, ahead int64
	stop         func()
}

func (f *flood) Poll(context.Context) ([]connect.SourceRecord, error) {
	f.ahead = max(f.ahead, f.polls-f.stats.Written.Load())
	if f.polls++; f.polls == 10 {
		f.stop()
	}
	return []connect.SourceRecord{{Record: connect.Record{Topic: "words", Value: connect.String("word")}}}, nil
}

func TestASourceLowersItsBytesInFlight(t *testing.T) {
	c := kafkatest.Start(t)
	c.CreateTopic("words", 1)
	for _, limit := range []struct{ class, task int64 }{{class: 1}, {task: 1}, {class: 1, task: 1 << 20}} {
		ctx, stop := context.WithCancel(t.Context())
		s := &task.Source{Spec: spec(), Producer: writer(t, c), Offsets: positions{}}
		f := &flood{stats: s.Stats, stop: stop}
		s.Class.InFlightBytes = limit.class
		s.Class.Open = func(_ context.Context, _ connect.Config, host *connect.SourceContext) (connect.SourceTask, error) {
			host.LimitInFlight(limit.task)
			return f, nil
		}
		if err := s.Run(ctx, task.NewControl(false)); err != nil || f.ahead != 0 {
			t.Errorf("with the limits %+v, the task was polled with %d records in flight: %v", limit, f.ahead, err)
		}
		stop()
	}
}

// watchful returns one record, and notes in its next Poll whether that is still in memory.
type watchful struct {
	record     weak.Pointer[connect.SourceRecord]
	said, kept bool
	stop       func()
}

func (w *watchful) Poll(context.Context) ([]connect.SourceRecord, error) {
	if w.said {
		runtime.GC()
		w.kept = w.record.Value() != nil
		w.stop()
		return nil, nil
	}
	out := []connect.SourceRecord{{Record: connect.Record{Topic: "words", Value: connect.String("word")}}}
	w.record, w.said = weak.Make(&out[0]), true
	return out, nil
}

func TestAnOpenTransactionKeepsNoPolledRecord(t *testing.T) {
	c := kafkatest.Start(t)
	c.CreateTopic("words", 1)
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	w := &watchful{stop: stop}
	s := &task.Source{Spec: spec(), Offsets: positions{}}
	s.Class.Open = func(context.Context, connect.Config, *connect.SourceContext) (connect.SourceTask, error) {
		return w, nil
	}
	x := &task.Exact{Client: c.Client(kgo.TransactionalID("words")), Batches: &live.Batches{}, Interval: -1}
	if err := s.RunExact(ctx, task.NewControl(false), x); err != nil || w.kept {
		t.Errorf("the record is kept: %t; %v", w.kept, err)
	}
}
