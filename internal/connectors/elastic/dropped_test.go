package elastic

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/dev/testrun/elasticmock"
)

// groupHost is a worker whose group a test plays.
type groupHost struct {
	connect.SinkHost
	t                 *testing.T
	running           sync.WaitGroup
	dropped, replaced atomic.Bool
	done              chan connect.Mark
}

func (h *groupHost) Go(_ string, f func(context.Context) error) {
	h.running.Go(func() {
		if err := f(h.t.Context()); err != nil {
			h.t.Error(err)
		}
	})
}

func (h *groupHost) Event(string, ...any)                 {}
func (h *groupHost) Done(m connect.Mark)                  { h.done <- m }
func (h *groupHost) Replaced(connect.TopicPartition) bool { return h.replaced.Load() }

func (h *groupHost) Confirm(context.Context) error {
	if h.dropped.Load() {
		return connect.ErrRetriable
	}
	return nil
}

// inGroup opens a task that sends one request at a time.
func inGroup(t *testing.T, f *elasticmock.Cluster, more map[string]string) (*sink, *groupHost) {
	more["connection.url"], more["max.in.flight.requests"], more["retry.backoff.ms"] = f.URL, "1", "1"
	config, err := Sink.Config.Parse(more)
	if err != nil {
		t.Fatal(err)
	}
	host := &groupHost{t: t, done: make(chan connect.Mark, 10)}
	task, err := open(t.Context(), config, connect.NewSinkContext(slog.Default(), "sink", 0, host))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		host.running.Wait()
		task.(*sink).Close()
	})
	return task.(*sink), host
}

func putFrom(t *testing.T, s *sink, partition int32, records ...connect.SinkRecord) {
	for i := range records {
		records[i].Mark = connect.NewMark(&connect.TopicPartition{Topic: "t", Partition: partition}, int64(i))
	}
	if err := s.Put(t.Context(), records); err != nil {
		t.Fatal(err)
	}
}

func revoke(t *testing.T, s *sink, lost bool) {
	if err := s.Revoked(t.Context(), []connect.TopicPartition{{Topic: "t"}}, lost); err != nil {
		t.Fatal(err)
	}
}

func holds(t *testing.T, f *elasticmock.Cluster, ids ...string) {
	if got := slices.Sorted(maps.Keys(f.Texts("t"))); !slices.Equal(got, ids) {
		t.Errorf("the index has %q, want %q", got, ids)
	}
}

// The next owner may have written newer values, and an upsert has no version. No task gets the records of a replaced topic again.
func TestTheQueueOfARevokedPartitionIsNotSent(t *testing.T) {
	for replaced, want := range map[bool][]string{false: {"b"}, true: {"a", "b"}} {
		f := elasticmock.New(t, 1)
		s, host := inGroup(t, f, map[string]string{"write.method": "UPSERT", "batch.size": "2", "linger.ms": "600000"})
		putFrom(t, s, 0, numbered("a", 1))
		host.replaced.Store(replaced)
		revoke(t, s, false)
		putFrom(t, s, 1, numbered("b", 2))
		for m := <-host.done; m.TopicPartition().Partition != 1; m = <-host.done {
		}
		holds(t, f, want...)
	}
}

// Put must return although the queue is full, since the worker reports the loss only between two calls.
func TestADroppedTaskSendsNothing(t *testing.T) {
	f := elasticmock.New(t, 1)
	s, host := inGroup(t, f, map[string]string{"write.method": "UPSERT", "batch.size": "1", "max.buffered.records": "1"})
	host.dropped.Store(true)
	putFrom(t, s, 0, numbered("a", 0), numbered("a", 1), numbered("a", 2))
	revoke(t, s, true)
	host.dropped.Store(false)
	putFrom(t, s, 1, numbered("b", 3))
	<-host.done
	holds(t, f, "b")
}

// The task gets its partition again, and the first record of the replay replaces a later one in the queue.
func TestARecordOfAnEarlierAssignmentIsNotDone(t *testing.T) {
	s, host := inGroup(t, elasticmock.New(t, 1), map[string]string{"batch.size": "2", "linger.ms": "600000"})
	putFrom(t, s, 0, numbered("a", 0), numbered("a", 1), numbered("a", 2))
	revoke(t, s, true)
	putFrom(t, s, 0, numbered("a", 0), numbered("b", 1))
	if got := []int64{(<-host.done).Offset(), (<-host.done).Offset()}; !slices.Equal(got, []int64{0, 1}) {
		t.Errorf("the offsets %v are done, want 0 and 1", got)
	}
}
