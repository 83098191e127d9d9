package capture

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/millrace-io/millrace/connect"
	tasks "github.com/millrace-io/millrace/internal/connect/task"
	"github.com/millrace-io/millrace/internal/system/amount"
)

const (
	// unknownLagLimit is how long the end of the log may be unknown before the lag is reported as unknown.
	unknownLagLimit = 15 * time.Second
	// caughtUpLag is the lag below which the reader counts as caught up. It covers the second between two samples, and that between two responses of
	// the sender.
	caughtUpLag = 3 * time.Second
	// stallLimit is how long a stream may make no progress while the log is ahead.
	stallLimit = 30 * time.Second
)

// FileStep is the distance between the start positions of two consecutive files, in a log that counts bytes only within each file.
const FileStep = 1 << 40

// Server is the database server as a LagMonitor queries it. It has a connection of its own.
type Server interface {
	// LogEnd returns a position that the stream will reach once it has all that is committed now.
	LogEnd(ctx context.Context) (uint64, error)
	// SenderWait says what the server's sender (PostgreSQL's WAL sender or MySQL's binlog dump thread) waits for, or returns "".
	SenderWait(ctx context.Context) string
}

// StreamProgress is the progress of the log reader.
type StreamProgress struct {
	Read   uint64 // all transactions before this position are read
	Stored uint64 // the worker has stored this position, so Kafka has acknowledged all before it
	Steps  int64  // grows with each message, and while the reader waits for the worker

	Position string         // Read, formatted for display
	MinLag   time.Duration  // a lag that the reader knows by itself
	Report   connect.Report // all but the lag
}

// LagMonitor measures the lag, and detects a stream that delivers nothing although the log is ahead. It publishes the task's report from its own
// goroutine, so that the lag also grows while the reader hangs.
type LagMonitor struct {
	task     *Task
	server   Server
	interval time.Duration // between two commits of the task's offset

	mu      sync.Mutex // also for task.lag
	stream  StreamProgress
	moved   time.Time // when the stream last made progress
	sampled time.Time // when the server last reported the end
	failure error     // of the last query
	stalled bool
}

// MonitorLag starts a LagMonitor, which samples the end of the log each second until stop is called. interval is how often the task's offset is
// committed.
func (t *Task) MonitorLag(ctx context.Context, server Server, first StreamProgress, interval time.Duration) (l *LagMonitor, stop func()) {
	l = &LagMonitor{task: t, server: server, interval: interval, stream: first, moved: time.Now(), sampled: time.Now()}
	end := Every(ctx, time.Second, l.tick)
	return l, func() {
		end()
		if l.stalled {
			t.Host.Retrying(nil)
		}
	}
}

// Update publishes the progress of the reader. It reports whether the reader has caught up with the log.
func (l *LagMonitor) Update(s StreamProgress) (caughtUp bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := time.Now()
	if s.Read != l.stream.Read || s.Steps != l.stream.Steps {
		l.moved = now
	}
	l.stream = s
	l.task.lag.forget(s.Stored)
	l.publish(now)
	return max(l.task.lag.behind(s.Read, now), now.Sub(l.sampled)) < caughtUpLag
}

func (l *LagMonitor) tick(ctx context.Context) {
	queryCtx, cancel := context.WithTimeout(ctx, unknownLagLimit)
	defer cancel()
	end, err := l.server.LogEnd(queryCtx)
	if ctx.Err() != nil {
		return
	}
	switch gap := l.addSample(end, err); {
	case gap > 0:
		text := fmt.Sprintf("the database, whose log is %s ahead", amount.Bytes(int64(gap)))
		if gap > FileStep/2 {
			text = "the database, whose log is ahead"
		}
		if senderWait := l.server.SenderWait(queryCtx); senderWait != "" {
			text += ": " + senderWait
		}
		l.stalled = true
		l.task.Host.Retrying(tasks.Wait(text))
	case l.stalled:
		l.stalled = false
		l.task.Host.Retrying(nil)
	}
}

// addSample records a response of the server. It returns how far the log is ahead if the stream is stalled, and otherwise 0.
func (l *LagMonitor) addSample(end uint64, err error) (gap uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	now, lag := time.Now(), &l.task.lag
	l.failure = err
	if err == nil {
		l.sampled = now
		lag.add(end, now)
	}
	l.publish(now)
	if min(now.Sub(l.moved), lag.behind(l.stream.Read, now)) < stallLimit {
		return 0
	}
	return lag.samples[len(lag.samples)-1].end - l.stream.Read
}

func (l *LagMonitor) publish(now time.Time) {
	const storing = 5 * time.Second // the worker needs some time beyond the interval
	s, lag := l.stream, &l.task.lag
	behind := max(s.MinLag, lag.behind(s.Read, now), lag.behind(s.Stored, now)-l.interval-storing)
	r := s.Report
	sentence := l.task.Sentence("reads the log at %s, %s behind the database", s.Position, behind.Round(time.Second))
	if unknownFor := now.Sub(l.sampled); unknownFor > unknownLagLimit {
		why := l.failure
		if why == nil {
			why = errors.New("the server does not answer")
		}
		behind, sentence = max(behind, unknownFor), l.task.Sentence("reads the log at %s", s.Position)
		r.Findings = append(slices.Clip(r.Findings), fmt.Sprintf("The lag is unknown for %s: %v.", unknownFor.Round(time.Second), why))
	}
	r.Progress = append(slices.Clip(r.Progress), sentence)
	r.Gauges = append(slices.Clip(r.Gauges), connect.Gauge{
		Name: "capture_seconds_behind", Help: "Age of the oldest part of the database's log that Kafka lacks.", Value: int64(behind.Seconds())})
	l.task.Host.Report(r)
}
