package cleaner

import (
	"math"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/server/internal/commitlog"
)

// Backlog describes a log that should be compacted or is being compacted. Monitoring uses it to detect a cleaner that is stuck.
type Backlog struct {
	Partition kafka.TopicPartition
	// Running is true while a cleaner thread works on the log. Due is true if the last scan has found that the log needs compaction,
	// and the log is not paused. Both are false while the threads are throttled by log.cleaner.io.max.bytes.per.second.
	Running, Due bool
	// Position is a progress counter. For a running log it changes while its own pass advances, and for a waiting log
	// while any pass does.
	Position int64
	// Err is why the log cannot be compacted.
	Err error
	// Overdue is how long a record has stayed uncompacted beyond max.compaction.lag.ms.
	Overdue time.Duration
}

// Backlog lists the logs that are due, running, failed or overdue. It does no I/O.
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
