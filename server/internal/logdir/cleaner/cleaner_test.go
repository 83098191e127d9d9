package cleaner

import (
	"errors"
	"log/slog"
	"maps"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/server/internal/commitlog"
	"github.com/millrace-io/millrace/server/internal/commitlog/segment"
	"github.com/millrace-io/millrace/server/internal/logdir"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// Compaction as clients see it is tested through the manager, in replica/clean_test.go.

// owner is the host of a directory and the owner of its one log, as far as a scan needs them.
type owner struct {
	logdir.Host
	config commitlog.Config
	log    *commitlog.Log
}

func (o *owner) DefaultLogConfig() commitlog.Config { return o.config }
func (o *owner) ProducerExpiration() time.Duration  { return time.Hour }
func (o *owner) Durable() bool                      { return false }
func (o *owner) HighWatermark() int64               { return o.log.EndOffset() }
func (o *owner) LogConfig() *commitlog.Config       { return &o.config }

// dirtyLog returns a log that is due for compaction.
func dirtyLog(t *testing.T) *logdir.Log {
	settings := map[string]string{"cleanup.policy": "compact", "internal.segment.bytes": "400"}
	config, err := commitlog.ParseConfig(func(key string) string { return settings[key] })
	mem, o := vfs.NewMem(), &owner{config: config}
	if err := errors.Join(err, mem.MkdirAll("d", 0o755)); err != nil {
		t.Fatal(err)
	}
	d := logdir.New(logdir.Options{Path: "d", Handles: segment.NewHandles(mem, 64), Host: o, Log: slog.New(slog.DiscardHandler)})
	t.Cleanup(d.Stop)
	l := d.NewLog(kafka.TopicPartition{Topic: "t"}, kafka.TopicID{1})
	d.Create([]*logdir.Log{l}, config, func() bool { return false })
	o.log = l.Records()
	l.Attach(o)
	o.log.SetWriter(0, true)
	for range 30 {
		b := record.NewBuilder(record.NewBuilderOptions())
		b.Append(record.Record{Timestamp: time.Now().UnixMilli(), Key: []byte("key")})
		if _, err := o.log.Append(b.Build(nil), commitlog.AppendOptions{ProduceVersion: 12}, time.Now()); err != nil {
			t.Fatal(err)
		}
	}
	flush, _ := o.log.BeginFlush() // only flushed records are compacted
	o.log.EndFlush(flush, flush.Sync())
	return l
}

// TestRetryAfterTheClockWasSetBack: the pause after a failure does not depend on the wall clock.
func TestRetryAfterTheClockWasSetBack(t *testing.T) {
	var monotonic time.Duration
	j, cold := &job{cleaner: New(Options{Now: func() time.Duration { return monotonic }}), log: dirtyLog(t)}, maxClosedLogsPerScan
	tomorrow := time.Now().Add(24 * time.Hour) // what the wall clock shows at the failure
	j.failed(j.scan(tomorrow, &cold), errors.New("a bad batch"), tomorrow)
	if j.scan(time.Now(), &cold).due {
		t.Error("the log is due again at once")
	}
	monotonic += retryFailed
	if !j.scan(time.Now(), &cold).due {
		t.Error("the log is not due after the pause")
	}
}

// A topic gets new settings a moment before its logs do.
func TestAScanDuringAChangeOfTheLagIsRepeated(t *testing.T) {
	j, cold := &job{cleaner: New(Options{Now: func() time.Duration { return 0 }}), log: dirtyLog(t)}, maxClosedLogsPerScan
	log := j.log.Records()
	changed := log.Config()
	former := changed
	former.MinCompactionLagMs = time.Hour.Milliseconds()
	log.SetConfig(former)
	j.scan(time.Now(), &cold)
	log.SetConfig(changed)
	if !j.scan(time.Now(), &cold).due {
		t.Error("the log waits for its next write")
	}
}

func TestADirectoryGetsTheThreadThatAnotherHasFinishedWith(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		first, second := dirtyLog(t), dirtyLog(t)
		scanned := false
		var c *Cleaner
		c = New(Options{
			Config: func() *Config { return &Config{Enabled: true, Threads: 1} },
			Logs:   maps.All(map[*logdir.Log]*Slot{first: {}, second: {}}),
			Now:    func() time.Duration { return 0 }, Wall: time.Now,
			Paused: func(l *logdir.Log) bool {
				if l == first {
					c.Run(second.Dir())
				}
				scanned = l == second
				return true
			},
		})
		c.Run(first.Dir())
		synctest.Wait()
		if !scanned {
			t.Error("the second directory waits for its next scan")
		}
	})
}
