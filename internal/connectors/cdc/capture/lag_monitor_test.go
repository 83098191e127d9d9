package capture

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace-io/millrace/connect"
)

// scene is a worker and a server.
type scene struct {
	connect.SourceHost
	sync.Mutex
	end      uint64
	failure  error
	report   connect.Report
	retrying error
}

func (s *scene) Partition(f connect.Fields) *connect.Partition { return connect.NewPartition(f, nil) }
func (s *scene) Go(_ string, f func(context.Context) error)    { go f(context.Background()) }
func (s *scene) SenderWait(context.Context) string             { return "its sender sleeps" }
func (s *scene) Report(r connect.Report)                       { s.with(func() { s.report = r }) }
func (s *scene) Retrying(err error)                            { s.with(func() { s.retrying = err }) }

func (s *scene) LogEnd(context.Context) (end uint64, err error) {
	s.with(func() { end, err = s.end, s.failure })
	return end, err
}

func (s *scene) with(f func()) {
	s.Lock()
	defer s.Unlock()
	f()
}

func (s *scene) task() *Task {
	return NewTask(connect.Config{}, connect.NewSourceContext(slog.New(slog.DiscardHandler), "c", 0, s), connect.Fields{})
}

// after checks the status after some seconds.
func (s *scene) after(t *testing.T, seconds time.Duration, want string) {
	t.Helper()
	time.Sleep(seconds * time.Second)
	synctest.Wait()
	s.with(func() {
		if got := fmt.Sprintln(s.report.Gauges[0].Value, s.report.Findings, s.retrying); !strings.HasPrefix(got, want) {
			t.Errorf("the status is %s, want %s", got, want)
		}
	})
}

func TestTheLagGrowsWithoutTheReader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &scene{end: 100}
		l, stop := s.task().MonitorLag(t.Context(), s, StreamProgress{Read: 100, Stored: 100}, 10*time.Second)
		defer stop()
		s.after(t, 100, "0 [] <nil>")
		s.with(func() { s.end = 2100 })
		s.after(t, 11, "10 [] <nil>")
		s.after(t, 20, "30 [] waiting for the database, whose log is 2")
		l.Update(StreamProgress{Read: 2100, Stored: 100})
		s.after(t, 1, "16 [] <nil>") // Kafka has not acknowledged it
		l.Update(StreamProgress{Read: 2100, Stored: 2100})
		s.after(t, 1, "0 [] <nil>")
		s.with(func() { s.failure = errors.New("no route") })
		s.after(t, 16, "16 [The lag is unknown for 16s: no route.]")
		s.with(func() { s.failure = nil })
		s.after(t, 1, "0 [] <nil>")
	})
}

func TestALongStandstillKeepsFewNotesAndNeverSeemsShorter(t *testing.T) {
	var l lag
	const seconds = 5 * maxNotes
	for i := range seconds {
		l.add(uint64(i+1), time.Unix(int64(i), 0))
	}
	for at := range seconds {
		if got := l.behind(uint64(at), time.Unix(seconds, 0)); got < time.Duration(seconds-at)*time.Second || len(l.samples) > maxNotes {
			t.Fatalf("place %d is %s behind, with %d notes", at, got, len(l.samples))
		}
	}
	l.add(5, time.Unix(seconds, 0))
	if got := l.behind(5, time.Unix(seconds+1, 0)); got != 0 {
		t.Errorf("a place in another log is %s behind", got)
	}
}

func TestTakingABackgroundResultEndsItsWork(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var e Background[error]
		woken := make(chan bool, 1)
		e.Start(t.Context(), new(scene).task(), "waiting", func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() },
			func() { woken <- true })
		synctest.Wait()
		if !e.Busy() || e.Ready() || e.Take() == nil || !<-woken || e.Busy() || e.Take() != nil {
			t.Errorf("%+v", e)
		}
	})
}

func TestASlowChunkIsBoundByKeys(t *testing.T) {
	p, got := NewChunkSizer(4), ""
	for _, step := range []func(){
		func() { p.Completed(time.Millisecond, 1, true) }, func() { p.Completed(time.Millisecond, 0, false) },
		p.TimedOut, p.TimedOut, p.TimedOut, p.TimedOut,
		func() { p.Completed(3*time.Second, 1, false) }, func() { p.Completed(time.Millisecond, 0, false) },
	} {
		step()
		got += fmt.Sprint(p.Rows, p.Keys, p.Timeout, "; ")
	}
	if want := "2 0 2s; 4 0 2s; 4 4 2s; 4 2 2s; 4 1 2s; 4 1 4s; 4 1 4s; 4 2 2s; "; got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}
