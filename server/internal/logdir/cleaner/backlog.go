package cleaner

import (
	"math"
	"time"

	"github.com/millrace-io/millrace/kafka"
	"github.com/millrace-io/millrace/server/internal/commitlog"
)

// Backlog is a log that should be compacted, or that is being compacted.
type Backlog struct {
	Partition kafka.TopicPartition
	// Running is true while a thread has the log, and Due if the last scan has found that it needs one. Both are false while
	// the threads wait for log.cleaner.io.max.bytes.per.second. A log that is paused is not due.
	Running, Due bool
	// Position changes while the log's pass advances or, for a log that waits, while any pass does.
	Position int64
	// Err is why the log cannot be compacted.
	Err error
	// Overdue is how long a record has stayed beyond max.compaction.lag.ms.
	Overdue time.Duration
}

// Backlog lists the logs that have work. It reads memory only.
func (c *Cleaner) Backlog() (all []Backlog) {
	if config := c.o.Config(); !config.Enabled || config.Threads == 0 {
		return nil
	}
	now, moved, throttled := c.o.Wall(), c.progress.Load(), c.throttle.Delay(time.Now()) > 0
	for l, slot := range c.o.Logs {
		j := slot.job.Load()
		if j == nil || !l.Online() {
			continue
		}
		b := Backlog{Partition: l.Name(), Running: j.busy.Load(), Position: moved}
		if s := j.state.Load(); s != nil {
			b.Err, b.Overdue, b.Due = s.Err, s.overdue(l.Owner().LogConfig(), now), s.due
		}
		if b.Running {
			b.Position = j.progress.Load()
		}
		if b.Due && j.paused() {
			b.Due = false
		}
		if throttled {
			b.Running, b.Due = false, false
		}
		if b.Due || b.Running || b.Err != nil || b.Overdue > 0 {
			all = append(all, b)
		}
	}
	return all
}

// overdue returns how long a record has stayed uncompacted beyond max.compaction.lag.ms.
func (s *State) overdue(config *commitlog.Config, now time.Time) time.Duration {
	if s.Dirty == 0 || config.MaxCompactionLagMs == math.MaxInt64 {
		return 0
	}
	return time.Duration(max(0, now.UnixMilli()-s.Since-config.MaxCompactionLagMs)) * time.Millisecond
}
