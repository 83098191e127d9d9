package capture

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/amount"
	tasks "github.com/millrace-io/millrace/internal/connect/task"
)

const (
	// blindLimit is how long the end of the log may be unknown before the lag is.
	blindLimit = 15 * time.Second
	// moment covers the second between two notes, and that between two answers of the sender.
	moment = 3 * time.Second
	// stallLimit is how long a stream may stand still while the log is ahead.
	stallLimit = 30 * time.Second
)

// FileStep lies between the places at which two files begin, in a log that counts bytes only within each file.
const FileStep = 1 << 40

// Server is what a Lookout asks. It has a connection of its own.
type Server interface {
	// LogEnd returns a place that the stream will reach once it has all that is committed now.
	LogEnd(ctx context.Context) (uint64, error)
	// Holdup says what the server's sender waits for, or returns "".
	Holdup(ctx context.Context) string
}

// Stream is how far the reader of the log is.
type Stream struct {
	Read   uint64 // all transactions before this place are read
	Stored uint64 // the worker has stored this position, so Kafka has acknowledged all before it
	Steps  int64  // grows with each message, and while the reader waits for the worker

	Place   string         // Read, for people
	AtLeast time.Duration  // a lag that the reader knows by itself
	Report  connect.Report // all but the lag
}

// Lookout measures the lag, and finds a stream that delivers nothing although the log is ahead. It has a goroutine of its own, and
// publishes the report of the task, so that the lag also grows while the reader hangs.
type Lookout struct {
	task     *Task
	server   Server
	interval time.Duration // in which the task has its position stored

	mu      sync.Mutex // also for task.lag
	stream  Stream
	moved   time.Time // when the stream last did
	noted   time.Time // when the server last told the end
	failure error     // of the last question
	stalled bool
}

// Watch looks each second until stop is called. interval is how often the task has its position stored.
func (t *Task) Watch(ctx context.Context, server Server, first Stream, interval time.Duration) (l *Lookout, stop func()) {
	l = &Lookout{task: t, server: server, interval: interval, stream: first, moved: time.Now(), noted: time.Now()}
	end := Every(ctx, time.Second, l.tick)
	return l, func() {
		end()
		if l.stalled {
			t.Host.Retrying(nil)
		}
	}
}

// Passed takes the progress of the reader, and publishes it. It reports whether the reader has all that the log had a moment ago.
func (l *Lookout) Passed(s Stream) (caughtUp bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := time.Now()
	if s.Read != l.stream.Read || s.Steps != l.stream.Steps {
		l.moved = now
	}
	l.stream = s
	l.task.lag.forget(s.Stored)
	l.publish(now)
	return max(l.task.lag.behind(s.Read, now), now.Sub(l.noted)) < moment
}

func (l *Lookout) tick(ctx context.Context) {
	question, cancel := context.WithTimeout(ctx, blindLimit)
	defer cancel()
	end, err := l.server.LogEnd(question)
	if ctx.Err() != nil {
		return
	}
	switch gap := l.note(end, err); {
	case gap > 0:
		text := fmt.Sprintf("the database, whose log is %s ahead", amount.Bytes(int64(gap)))
		if gap > FileStep/2 {
			text = "the database, whose log is ahead"
		}
		if holdup := l.server.Holdup(question); holdup != "" {
			text += ": " + holdup
		}
		l.stalled = true
		l.task.Host.Retrying(tasks.Wait(text))
	case l.stalled:
		l.stalled = false
		l.task.Host.Retrying(nil)
	}
}

// note takes an answer of the server. It returns how far the log is ahead if the stream stands still, and otherwise 0.
func (l *Lookout) note(end uint64, err error) (gap uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	now, lag := time.Now(), &l.task.lag
	l.failure = err
	if err == nil {
		l.noted = now
		lag.add(end, now)
	}
	l.publish(now)
	if min(now.Sub(l.moved), lag.behind(l.stream.Read, now)) < stallLimit {
		return 0
	}
	return lag.notes[len(lag.notes)-1].end - l.stream.Read
}

func (l *Lookout) publish(now time.Time) {
	const storing = 5 * time.Second // the worker needs some time beyond the interval
	s, lag := l.stream, &l.task.lag
	behind := max(s.AtLeast, lag.behind(s.Read, now), lag.behind(s.Stored, now)-l.interval-storing)
	r := s.Report
	sentence := l.task.Sentence("reads the log at %s, %s behind the database", s.Place, behind.Round(time.Second))
	if blind := now.Sub(l.noted); blind > blindLimit {
		why := l.failure
		if why == nil {
			why = errors.New("the server does not answer")
		}
		behind, sentence = max(behind, blind), l.task.Sentence("reads the log at %s", s.Place)
		r.Findings = append(slices.Clip(r.Findings), fmt.Sprintf("The lag is unknown for %s: %v.", blind.Round(time.Second), why))
	}
	r.Progress = append(slices.Clip(r.Progress), sentence)
	r.Gauges = append(slices.Clip(r.Gauges), connect.Gauge{
		Name: "capture_seconds_behind", Help: "Age of the oldest part of the database's log that Kafka lacks.", Value: int64(behind.Seconds())})
	l.task.Host.Report(r)
}
