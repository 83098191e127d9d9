// Package connecttest runs one task of a connector in memory, with crashes, rewinds and retries.
//
//	s := connecttest.NewSource(t, tail.Source, map[string]string{"file": file, "topic": "lines"})
//	first := s.Poll(10)
//	s.Commit()
//	s.Crash()              // the next Poll opens the task again, at the position stored by Commit
//
//	k := connecttest.NewSink(t, post.Sink, map[string]string{"http.url": server.URL})
//	k.Put(connecttest.Records("orders", "a", "b")...)
//	k.Crash()              // what was not committed comes again
//	k.Flush()              // until every record is done
package connecttest

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"runtime/debug"
	"sync"
	"testing"
	"time"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/system/retry"
)

// Patience is how long a test waits for a task before it fails.
const Patience = 2 * time.Minute

// incarnation is one run of a task, from Open to a crash or the end of the test.
type incarnation struct {
	t      testing.TB
	ctx    context.Context
	cancel context.CancelFunc
	group  sync.WaitGroup
	memory *Memory

	mu     sync.Mutex
	failed error
}

func newIncarnation(t testing.TB, memory *Memory, facts *Facts) *incarnation {
	l := &incarnation{t: t, memory: memory}
	l.ctx, l.cancel = context.WithCancel(connect.WithFactStore(context.Background(), facts))
	return l
}

func (l *incarnation) Go(what string, f func(ctx context.Context) error) {
	l.group.Go(func() {
		err := call(func() error { return f(l.ctx) })
		if err != nil && l.ctx.Err() == nil {
			l.mu.Lock()
			defer l.mu.Unlock()
			l.failed = errors.Join(l.failed, fmt.Errorf("%s: %w", what, err))
		}
	})
}

// Event writes into the log of the test.
func (l *incarnation) Event(what string, args ...any) { l.t.Log(append([]any{what}, args...)...) }

func (l *incarnation) err() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.failed
}

// end stops the task as a worker does: ctx first, then Close, then all that it started.
func (l *incarnation) end(task any) {
	l.cancel()
	if c, ok := task.(io.Closer); ok {
		if err := c.Close(); err != nil {
			l.t.Logf("connecttest: Close: %v", err)
		}
	}
	l.group.Wait()
	l.memory.hold(-l.memory.Reserved())
}

// call turns a panic into an error, as a worker does.
func call(f func() error) (err error) {
	defer func() {
		if r := recover(); r != nil {
			err = fmt.Errorf("panic: %v\n%s", r, debug.Stack())
		}
	}()
	return f()
}

// again calls f until it returns no retriable error.
func again(t testing.TB, what string, f func() error) error {
	t.Helper()
	deadline := time.Now().Add(Patience)
	for backoff := retry.Between(time.Millisecond, 100*time.Millisecond); ; {
		err := call(f)
		if !errors.Is(err, connect.ErrRetriable) {
			return err
		}
		if time.Now().After(deadline) {
			t.Fatalf("connecttest: %s still wants a retry: %v", what, err)
		}
		time.Sleep(backoff.Next())
	}
}

// task returns the checked configuration of one task.
func task(t testing.TB, def connect.ConfigDef, validate func(context.Context, connect.Config) []connect.KeyError,
	plan func(context.Context, connect.Config, int) ([]connect.Config, error), props map[string]string) connect.Config {
	t.Helper()
	if props["name"] == "" {
		props["name"] = "test"
	}
	c, err := def.Parse(props)
	if err != nil {
		t.Fatalf("connecttest: the configuration is not valid:\n%v", err)
	}
	for _, f := range def.Review(props) {
		if f.Refused {
			t.Fatalf("connecttest: the configuration is refused: %s", f.Message)
		}
	}
	if validate != nil {
		for _, e := range validate(context.Background(), c) {
			t.Fatalf("connecttest: the configuration is not valid: %s: %v", e.Key, e.Err)
		}
	}
	if plan == nil {
		return c
	}
	tasks, err := plan(context.Background(), c, 1)
	if err != nil || len(tasks) != 1 {
		t.Fatalf("connecttest: Plan for one task returned %d: %v", len(tasks), err)
	}
	return tasks[0]
}

func logger(t testing.TB) *slog.Logger {
	return slog.New(slog.NewTextHandler(testLog{t}, &slog.HandlerOptions{Level: slog.LevelDebug}))
}

type testLog struct{ t testing.TB }

func (l testLog) Write(b []byte) (int, error) {
	l.t.Logf("%s", b)
	return len(b), nil
}
