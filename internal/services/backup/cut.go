package backup

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/services/backup/format"
)

// This file evaluates attempts. It is pure. doc.go lists the rules.

// role says at which step of an attempt a topic's end offsets are taken. A and B are the two readings of high watermarks in doc.go.
type role int

const (
	ordinary  role = iota // ends at B
	positions             // stores the source offsets of connectors, and ends at A
	schemas               // stores schemas, and ends after B
)

// span is what an attempt has seen of one partition.
type span struct {
	name   kafka.TopicPartition
	copy   format.CopyID
	role   role
	linked bool // its transactions belong to another cluster

	start, stable, a, b int64
	commit              bool // a commit marker lies in [a, b)
	gap                 bool // offsets below b were missing from what the attempt fetched
}

func (s *span) end() int64 {
	if s.role == positions { // rule 5a
		return s.a
	}
	return s.b
}

// cut is the content of a restore point: an offset range for each partition, and the committed offsets of the groups.
type cut struct {
	kind   format.Kind
	time   time.Time
	spans  []span // in the order of writer.partitions
	groups []format.Group
}

// evidence is all that an attempt has seen. A nil error means that the step found nothing.
type evidence struct {
	cut
	before *view
	after  []*view

	probe, firstList, offsets, secondList error
	// anyTransactions says that the backup has copied a transactional batch, and newTransactions that it has done so after catching up.
	anyTransactions, newTransactions bool
}

var (
	errChanged = errors.New("topics or leaders changed during the cut")
	errMoved   = errors.New("a coordinator moved during the cut")
)

// unchanged returns errChanged if the metadata of any broker differs from that before the attempt (rule 6).
func unchanged(before *view, after []*view) error {
	for _, v := range after {
		if v.clusterID != before.clusterID || !maps.EqualFunc(before.topics, v.topics, topicView.equal) {
			return errChanged
		}
	}
	return nil
}

// void returns why the attempt gives no point, or nil.
func (e *evidence) void() error {
	for i := range e.spans {
		if s := &e.spans[i]; s.gap { // rule 7
			return fmt.Errorf("%s was compacted during the cut", s.name)
		}
	}
	return unchanged(e.before, e.after)
}

// whyInexact returns why an attempt that is not void is not exact, or nil.
func (e *evidence) whyInexact() error {
	lists := cmp.Or(e.firstList, e.secondList)
	if len(e.before.txnCoordinators) == 0 {
		if e.newTransactions { // this source keeps its transactions where the probe cannot reach them
			lists = errNoLists
		} else if errors.Is(lists, errNoLists) && !e.anyTransactions {
			lists = nil
		}
	}
	if err := cmp.Or(e.probe, e.offsets, lists); err != nil { // rules 3a and 2
		return err
	}
	for _, v := range e.after { // rule 3b
		if !slices.Equal(v.txnCoordinators, e.before.txnCoordinators) || !slices.Equal(v.groupCoordinators, e.before.groupCoordinators) {
			return errMoved
		}
	}
	if slices.ContainsFunc(e.spans, func(s span) bool { return s.commit && !s.linked }) { // rule 1
		return errCommitting
	}
	return nil
}

// evaluator turns attempts into cuts. It remembers two earlier attempts for rule 9.
type evaluator struct {
	settled *cut                 // the output for its offsets is committed below the ends of any later attempt
	waiting *cut                 // a later one, whose open transactions have yet to end
	blocker kafka.TopicPartition // has such a transaction
}

// decide returns the best cut that an attempt gives, or nil, and why that is not exact. The attempt must not be void.
func (j *evaluator) decide(e *evidence) (*cut, error) {
	now, inexact := new(e.cut), e.whyInexact()
	if inexact == nil {
		now.kind, *j = format.Exact, evaluator{settled: now}
		return now, nil
	}
	j.settled, j.waiting = now.extend(j.settled), now.extend(j.waiting)
	if j.waiting == nil {
		j.waiting, j.blocker = now, kafka.TopicPartition{}
	} else if j.blocker = now.openSince(j.waiting); j.blocker.Topic == "" {
		j.settled, j.waiting = j.waiting, now
	}
	if j.settled == nil {
		return nil, inexact
	}
	return now.loosened(j.settled), inexact
}

// continues reports whether c has the same copies as an earlier cut, which may be nil.
func (c *cut) continues(earlier *cut) bool {
	return earlier != nil && slices.EqualFunc(c.spans, earlier.spans, func(a, b span) bool { return a.copy == b.copy })
}

// find returns the span of a partition, or nil. c may be nil.
func (c *cut) find(name kafka.TopicPartition) *span {
	if c == nil {
		return nil
	}
	i, found := slices.BinarySearchFunc(c.spans, name, func(s span, name kafka.TopicPartition) int {
		return cmp.Or(cmp.Compare(s.name.Topic, name.Topic), cmp.Compare(s.name.Partition, name.Partition))
	})
	if !found {
		return nil
	}
	return &c.spans[i]
}

// extend returns an earlier cut with the partitions of c; those that were created since count as empty.
// It returns nil if a copy was replaced, or if a new partition has lost its first records (rule 4b).
func (c *cut) extend(earlier *cut) *cut {
	if earlier == nil || c.continues(earlier) {
		return earlier
	}
	extended := &cut{earlier.kind, earlier.time, make([]span, len(c.spans)), earlier.groups}
	for i, s := range c.spans {
		switch was := earlier.find(s.name); {
		case was != nil && was.copy == s.copy:
			extended.spans[i] = *was
		case was == nil && s.start == 0:
			extended.spans[i] = span{name: s.name, copy: s.copy}
		default:
			return nil
		}
	}
	return extended
}

// openSince returns a partition in which a transaction of an earlier cut is still open, or the zero value.
func (c *cut) openSince(earlier *cut) kafka.TopicPartition {
	for i, s := range c.spans {
		if !s.linked && s.stable < earlier.spans[i].end() {
			return s.name
		}
	}
	return kafka.TopicPartition{}
}

// loosened joins the ends of c with the starts, offsets and positions of an earlier cut.
func (c *cut) loosened(earlier *cut) *cut {
	joined := &cut{format.Loose, c.time, slices.Clone(c.spans), earlier.groups}
	for i, was := range earlier.spans {
		s := &joined.spans[i]
		s.start = was.start
		if s.role == positions {
			s.a, s.b = was.a, was.b
		}
	}
	return joined
}

// floor returns the lowest start that a later cut can have in the partition of c.spans[i].
func (j *evaluator) floor(c *cut, i int) int64 {
	start := c.spans[i].start
	for _, earlier := range []*cut{j.settled, j.waiting} {
		if was := earlier.find(c.spans[i].name); was != nil && was.copy == c.spans[i].copy {
			start = min(start, was.start)
		}
	}
	return start
}

// newcomers returns the groups that have an offset in a partition where c has none for them.
func (c *cut) newcomers(groups []format.Group) (names []string) {
	known := make(map[string][]format.Offset, len(c.groups))
	for _, g := range c.groups {
		known[g.Name] = g.Offsets
	}
	for _, g := range groups {
		isNew := func(o format.Offset) bool {
			_, found := slices.BinarySearchFunc(known[g.Name], o, func(a, b format.Offset) int {
				return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
			})
			return !found
		}
		if slices.ContainsFunc(g.Offsets, isNew) {
			names = append(names, g.Name)
		}
	}
	return names
}
