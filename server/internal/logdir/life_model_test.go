package logdir

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"testing/synctest"

	"github.com/millrace-io/millrace/kafka"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// acknowledged is what a log must have, and what it may have. A change widens these bounds before it begins, and narrows them once it is
// acknowledged, so they hold for a crash at any moment.
type acknowledged struct {
	values []string // by offset; no other record may be read
	// The records below start were deleted. Those from kept up to end must be there.
	start, kept, end int
	floored          int // the records below this offset are older than floorSyncDelay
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
)

func (a *acknowledged) clone() *acknowledged {
	c := *a
	c.values = slices.Clone(a.values)
	return &c
}

// anew returns the model of an empty log at an offset, which takes the place of a.
func (a *acknowledged) anew(at int) *acknowledged {
	former := a.clone()
	former.kept, former.end, former.floored = math.MaxInt, 0, 0
	return &acknowledged{values: make([]string, at), start: at, kept: at, end: at, former: former}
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
		if got != want && (got != "" || offset >= a.compacted || !slices.ContainsFunc(a.values[offset+1:a.compacted], sameKey)) {
			return false
		}
	}
	return true
}

// shown notes what a start has served, which compare has accepted. These records count as acknowledged.
func (a *acknowledged) shown(start int, values []string) {
	if a.former != nil && len(values) == 0 {
		*a = *a.anew(start)
		return
	}
	for !a.has(start, values) {
		*a = *a.former.clone()
	}
	a.kept, a.end = start, start+len(values)
	a.values = a.values[:a.end]
}

// served is the result of a start.
type served struct {
	logs   map[kafka.TopicPartition]outcome
	damage int64
	said   string
	killed *vfs.Mem // the disk before the node stopped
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
		if values, err := readValues(log); err == nil {
			s.logs[tp] = want.compare(int(log.log.StartOffset()), values)
			s.said += fmt.Sprintln(tp, "has", log.log.StartOffset(), "to", log.log.EndOffset(), "and needs", want.kept, "to", want.end)
		} else {
			s.said += fmt.Sprintln(err)
			log.ReportDamage(err)
		}
	}
	synctest.Wait()
	s.killed = killed(disk)
	n.d.Stop()
	s.said += fmt.Sprintln(n.d.Close(), n.logs)
	s.damage = n.d.damage.Load()
	return s
}
