package logdir

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"testing/synctest"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// acknowledged is what a log must have, and what it may have. A change widens these bounds before it begins, and narrows them once it is
// acknowledged, so they hold for a crash at any moment.
type acknowledged struct {
	values  []string // by offset; no other record may be read
	batches []batch  // by offset too
	// forgettable is the offset below which the log may have forgotten its producers, because it has begun anew.
	forgettable int
	// The records below start were deleted. Those from kept up to end must be there.
	start, kept, end int
	floored          int // the records below this offset are older than durableFloorSyncDelay
	compacted        int // below this offset, a later record with the same key may replace one
	// former is set while the log begins anew, until that is acknowledged. It may then be empty, or have records of former.
	former *acknowledged
}

// outcome is what a reader gets of a log.
type outcome string

const (
	whole        outcome = "all records"
	refused      outcome = "a refusal"
	lacksRecent  outcome = "all but the last 50 ms"
	lacksRecords outcome = "fewer records"
	otherRecords outcome = "other records"
	uncut        outcome = "truncated records too"
	undeleted    outcome = "deleted records too"

	otherProducers outcome = "other producers"
	otherAborts    outcome = "other aborted transactions"
	otherEpochs    outcome = "other leader epochs"
)

func (a *acknowledged) clone() *acknowledged {
	c := *a
	c.values, c.batches = slices.Clone(a.values), slices.Clone(a.batches)
	return &c
}

func (a *acknowledged) shorten(end int) { a.values, a.batches = a.values[:end], a.batches[:end] }

// anew returns the model of an empty log at an offset, which takes the place of a.
func (a *acknowledged) anew(at int) *acknowledged {
	former := a.clone()
	former.kept, former.end, former.floored = math.MaxInt, 0, 0
	return &acknowledged{values: make([]string, at), batches: make([]batch, at), start: at, kept: at, end: at, former: former}
}

func (a *acknowledged) compare(start int, values []string) outcome {
	end := start + len(values)
	switch {
	case a.former != nil && (len(values) == 0 || a.former.compare(start, values) == whole):
		return whole
	case start > a.kept, end < a.floored:
		return lacksRecords
	case !a.has(start, values[:max(min(end, len(a.values))-start, 0)]):
		return otherRecords
	case end > len(a.values):
		return uncut
	case end < a.end:
		return lacksRecent
	case start < a.start:
		return undeleted
	}
	return whole
}

// has reports whether the values were appended at their offsets, and whether compaction explains each gap.
func (a *acknowledged) has(start int, values []string) bool {
	if start+len(values) > len(a.values) {
		return false
	}
	for i, got := range values {
		offset := start + i
		want := a.values[offset]
		sameKey := func(later string) bool { return strings.HasPrefix(later, want[:1]) }
		if got == want {
			continue
		}
		if got != "" || offset >= a.compacted {
			return false
		}
		if !a.isAborted(offset, len(a.batches)) && !slices.ContainsFunc(a.values[offset+1:a.compacted], sameKey) {
			return false
		}
	}
	return true
}

// shown notes what a start has served, which compare has accepted. These records count as acknowledged.
func (a *acknowledged) shown(start int, values []string) {
	if a.former != nil && len(values) == 0 {
		empty := a.anew(start)
		for from := a; from != nil; from = from.former { // the log may keep the producers of records below its start
			if len(from.batches) == start || from != a && len(from.batches) > start {
				copy(empty.batches, from.batches)
				break
			}
		}
		empty.forgettable = start
		*a = *empty
		return
	}
	for !a.has(start, values) {
		*a = *a.former.clone()
		a.forgettable = start
	}
	a.kept, a.end = start, start+len(values)
	a.shorten(a.end)
}

// served is the result of a start.
type served struct {
	logs   map[kafka.TopicPartition]outcome
	damage int64
	said   string
	killed *vfs.Mem // the disk before the node stopped
}

// judge compares a log with its model after a start. If the log is whole, the model notes what it has shown.
func (l *life) judge(a *acknowledged, log *Log) (got outcome, why string, err error) {
	values, err := readValues(log)
	if err != nil {
		return refused, "", err
	}
	start := int(log.log.StartOffset())
	if got := a.compare(start, values); got != whole {
		return got, fmt.Sprint("has ", start, " to ", start+len(values), " and needs ", a.kept, " to ", a.end), nil
	}
	a.shown(start, values)
	return a.compareState(log.log, values, a.forgettable)
}

// serve starts a node, reads every log, and stops.
func (l *life) serve(disk *vfs.Mem) served {
	n := unloadedNode(l.t, disk, nil)
	err := l.start(n)
	s := served{logs: map[kafka.TopicPartition]outcome{}}
	for tp, want := range l.logs {
		s.logs[tp] = refused
		if err != nil {
			continue
		}
		log := n.topics[tp.Topic][tp.Partition].Log
		got, why, err := l.judge(want.clone(), log)
		s.logs[tp] = got
		s.said += fmt.Sprintln(tp, why, err)
		log.ReportDamage(err)
	}
	synctest.Wait()
	s.killed = killed(disk)
	n.d.Stop()
	s.said += fmt.Sprintln(n.d.Close(), n.logs)
	s.damage = n.d.damageCount.Load()
	return s
}
