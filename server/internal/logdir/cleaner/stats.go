package cleaner

import (
	"cmp"
	"slices"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/server/internal/commitlog"
	"github.com/millrace-io/millrace/server/internal/logdir"
)

// Stats are the metrics of compaction. Ratios are between 0 and 1.
type Stats struct {
	Threads               int // how many threads are working
	Passes, Read, Written int64
	// KeysUsed, Recopied, Took and LastRun describe the last pass: the utilization of the deduplication buffer, the ratio of bytes
	// written to bytes read, its duration, and when it ended. LastRun is zero before the first pass.
	KeysUsed, Recopied float64
	Took               time.Duration
	LastRun            time.Time

	MaxDirty float64       // the dirty ratio of the dirtiest log
	MaxDelay time.Duration // the longest that a record has waited beyond max.compaction.lag.ms
	Dirs     []DirStats
}

// DirStats lists the logs of a directory that cannot be compacted.
type DirStats struct {
	Path             string
	Uncleanable      []kafka.TopicPartition
	UncleanableBytes int64
}

// count adds a pass to the metrics.
func (c *Cleaner) count(done *commitlog.CleanResult, took time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	s := &c.stats
	s.Passes, s.Read, s.Written = s.Passes+1, s.Read+done.Read, s.Written+done.Written
	s.KeysUsed, s.Recopied, s.Took, s.LastRun = done.KeysUsed, 0, took, time.Now()
	if done.Read > 0 {
		s.Recopied = float64(done.Written) / float64(done.Read)
	}
}

// Stats returns the metrics. dirs are all directories, in the order for Stats.Dirs.
func (c *Cleaner) Stats(dirs logdir.Set) Stats {
	c.mu.Lock()
	s := c.stats
	c.mu.Unlock()
	s.Threads = int(c.threads.Load())
	for _, d := range dirs {
		s.Dirs = append(s.Dirs, DirStats{Path: d.Path})
	}
	now := time.Now()
	for l, slot := range c.o.Logs {
		state := slot.State()
		if state == nil {
			continue
		}
		s.MaxDirty = max(s.MaxDirty, state.Ratio())
		s.MaxDelay = max(s.MaxDelay, state.overdue(l.Owner().LogConfig(), now))
		if state.Err != nil {
			d := &s.Dirs[slices.Index(dirs, l.Dir())]
			d.Uncleanable = append(d.Uncleanable, l.Name())
			d.UncleanableBytes += l.Records().Size()
		}
	}
	for _, d := range s.Dirs {
		slices.SortFunc(d.Uncleanable, func(a, b kafka.TopicPartition) int {
			return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
		})
	}
	return s
}
