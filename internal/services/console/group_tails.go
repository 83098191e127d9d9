package console

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"time"

	"github.com/millrace-io/millrace/internal/admin/groups"
	"github.com/millrace-io/millrace/internal/client/offsets"
	"github.com/millrace-io/millrace/internal/kafka"
)

// A read_committed consumer does not commit past aborted records at the end of a log, so its offsets make it look stuck. A Millrace coordinator
// allows for that. When the console evaluates a group itself, it reads the records after the committed offset before it calls the group stuck.

const (
	// tailLifetime is how long the result of a read is used. It bounds the reads for a group that really is stuck.
	tailLifetime = 5 * time.Minute
	// maxTailReads bounds the partitions that one sample reads.
	maxTailReads = 100
)

// groupPosition is a committed offset.
type groupPosition struct {
	kafka.TopicPartition
	offset int64
}

// tailRead is the result of reading a partition from a groupPosition to its end.
type tailRead struct {
	at      time.Time
	drained bool // there is no committed record before end; false also if the read has failed
	end     int64
}

func stableEnd(l groups.Lag) int64 { return *cmp.Or(l.Open, l.End) }

// markDrained sets Drained by earlier reads, and returns the lags that need a read.
func (w *watch) markDrained(lags []groups.Lag) (unread []groups.Lag) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for i, l := range lags {
		if l.At == nil || l.Unfinished != nil || l.Retained == nil || *l.Retained == 0 || *l.At < *l.Start {
			continue
		}
		read := w.tails[groupPosition{l.TopicPartition, *l.At}]
		if time.Since(read.at) > tailLifetime || read.drained && read.end != stableEnd(l) {
			unread = append(unread, l)
		} else {
			lags[i].Drained = read.drained
		}
	}
	return unread
}

// readTails reads the lags of the groups that the console would call stuck.
func (c *Console) readTails(ctx context.Context, backlogs ...backlog) {
	ctx, cancel := context.WithTimeout(ctx, partTimeout)
	defer cancel()
	budget := maxTailReads
	for _, g := range backlogs {
		if g.Assessed(g.lags) || ctx.Err() != nil {
			continue
		}
		if f := c.watch.pace(g).Finding; f == nil || f.Condition != groups.Stuck {
			continue
		}
		unread := c.watch.markDrained(g.lags)
		unread = unread[:min(len(unread), budget)]
		budget -= len(unread)
		from := offsets.Map{}
		for _, l := range unread {
			from[l.TopicPartition] = *l.At
		}
		stamps := c.timestampsAt(ctx, from)
		if len(unread) > 0 && !errors.Is(ctx.Err(), context.Canceled) {
			c.watch.sawTails(unread, stamps)
			c.watch.markDrained(g.lags)
		}
	}
}

func (w *watch) sawTails(lags []groups.Lag, stamps map[kafka.TopicPartition]groups.Stamp) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.tails == nil {
		w.tails = map[groupPosition]tailRead{}
	}
	maps.DeleteFunc(w.tails, func(_ groupPosition, read tailRead) bool { return time.Since(read.at) > tailLifetime })
	for _, l := range lags {
		w.tails[groupPosition{l.TopicPartition, *l.At}] = tailRead{time.Now(), stamps[l.TopicPartition].None, stableEnd(l)}
	}
}
