package completeness

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// Check follows the breaks of one topic.
type Check struct {
	topic  string
	states []State // the newest of each writer and table
	// unannounced says that Open has found no state in Topic, as for a client that may not read it.
	unannounced bool
	latest      map[Writer]int64 // the highest timestamp of each writer's rows
	marks       map[headers]*Mark
}

type headers struct{ writer, state string }

// Mark is what a reader keeps with the last record of each key, for Fate. Its JSON is part of stored formats.
type Mark struct {
	Writer Writer `json:"writer,omitempty"`
	Epoch  int64  `json:"epoch,omitempty"`
}

// NewCheck returns the check of a topic without breaks.
func NewCheck(topic string) *Check {
	return &Check{topic: topic, latest: map[Writer]int64{}, marks: map[headers]*Mark{}}
}

// Learn takes a state, and reports whether it is about the topic. A mirror may have put a prefix before the topic's name. Any other
// topic has got the header from an application that copies headers.
func (c *Check) Learn(s State) bool {
	if c.topic != s.Topic && !strings.HasSuffix(c.topic, "."+s.Topic) {
		return false
	}
	at, known := slices.BinarySearchFunc(c.states, s, func(a, b State) int {
		return cmp.Or(cmp.Compare(a.Table, b.Table), cmp.Compare(a.Writer, b.Writer))
	})
	switch {
	case !known:
		c.states = slices.Insert(c.states, at, s)
	case s.Version >= c.states[at].Version:
		s.Floor = max(s.Floor, c.states[at].Floor)
		c.states[at] = s
	default:
		c.states[at].Floor = max(s.Floor, c.states[at].Floor)
	}
	return true
}

// States returns the newest state of each writer and table. The caller must not change them.
func (c *Check) States() []State { return c.states }

// Record takes the values of a record's WriterHeader and Header, or "". An Origin may stand for the former. Records with the same headers
// share their Mark.
func (c *Check) Record(writer, state string) *Mark {
	m := c.marks[headers{writer, state}]
	if m != nil {
		return m
	}
	name, epoch, _ := strings.Cut(writer, " ")
	m = &Mark{Writer: Writer(name)}
	m.Epoch, _ = strconv.ParseInt(epoch, 10, 64)
	if s, err := Parse(state); err == nil && c.Learn(s) {
		m.Writer, m.Epoch = s.Writer, max(s.Epoch, s.Version)
	}
	c.marks[headers{writer, state}] = m
	return m
}

// Saw takes each record that has a row, also one that a later record replaces. They show who else has written to the topic, and when.
func (c *Check) Saw(w Writer, timestamp int64) {
	if latest, seen := c.latest[w]; !seen || timestamp > latest {
		c.latest[w] = timestamp
	}
}

// Seen returns the highest timestamp that Saw has got for each writer. The caller must not change it.
func (c *Check) Seen() map[Writer]int64 { return c.latest }

// NeedsOrigins reports whether a removal is known. Only then must a reader decode the Origin of the records without a WriterHeader.
func (c *Check) NeedsOrigins() bool {
	return slices.ContainsFunc(c.states, func(s State) bool { return s.Floor > 0 || s.Open&Removals != 0 })
}

// HasFloor reports whether Fate may return anything but Kept.
func (c *Check) HasFloor() bool {
	return slices.ContainsFunc(c.states, func(s State) bool { return s.Floor > 0 })
}

// Fate is what the snapshots after removals say about a row.
type Fate int

// The fates.
const (
	Kept    Fate = iota
	Unknown      // a snapshot has lacked the row, which may be another source's. The reader keeps it, and is incomplete: see UnknownRows
	Gone         // a snapshot of its own table has lacked it
)

// Fate takes the last record of a key.
func (c *Check) Fate(m Mark, timestamp int64) Fate {
	fate := Kept
	for i := range c.states {
		s := &c.states[i]
		switch {
		case s.Floor == 0, m.Writer != s.Writer && !m.Writer.mayBe(s.Writer), c.isShared(s):
		case m.Writer == s.Writer:
			if m.Epoch < s.Floor {
				return Gone
			}
		case timestamp >= s.Floor:
		case c.hasSucceeded(s, m.Writer):
			return Gone
		default:
			fate = Unknown
		}
	}
	return fate
}

// hasSucceeded reports whether the writer of a state has taken the place of one whose records may be about its table. That one must have
// stopped first: two servers can have the same id and address, as after a split of a shard. Records without a WriterHeader count only for
// a connector that has inherited an offset, and only if the topic shows no other source that could have written them.
func (c *Check) hasSucceeded(s *State, former Writer) bool {
	if c.latest[former] > s.Since {
		return false
	}
	if former.isNamed() {
		return true
	}
	for other := range c.latest {
		if other != former && !other.SharesTable(s.Writer) && (former == NoOrigin || other.origin() == former) {
			return false
		}
	}
	return s.Heir && former != UnreadOrigin
}

// isShared reports whether the writer of a state sends several tables to the topic.
func (c *Check) isShared(s *State) bool {
	return s.Shared || slices.ContainsFunc(c.states, func(other State) bool { return other.Writer == s.Writer && other.Table != s.Table })
}

// isOutdated reports whether a connector has been replaced by one whose snapshot has made up for its open breaks.
func (c *Check) isOutdated(s *State) bool {
	return slices.ContainsFunc(c.states, func(next State) bool {
		hasMadeUp := next.Floor > s.Version || s.Open&Removals == 0 && next.Open == 0 && next.Epoch > s.Version
		return hasMadeUp && next.Writer != s.Writer && next.Writer.SharesTable(s.Writer) && c.hasSucceeded(&next, s.Writer)
	})
}

// Problems returns a sentence for each table whose rows the records do not give. reads reports whether the reader needs a column.
func (c *Check) Problems(reads func(column string) bool) (all []string) {
	for _, s := range c.states {
		switch {
		case s.Open != 0 && (s.Columns == nil || slices.ContainsFunc(s.Columns, reads)) && !c.isOutdated(&s):
			all = append(all, fmt.Sprintf("The topic %s lacks a change of the table %s: %s. It is complete again at the end of the table's next "+
				"snapshot, which `millrace capture copy` starts.%s", c.topic, s.Table, s.Open.Describe(), c.announcementAdvice()))
		case s.Floor > 0 && c.isShared(&s):
			all = append(all, fmt.Sprintf("The topic %s keeps rows that were removed from the table %s without delete events. A snapshot does "+
				"not show which, because several tables of its source share the topic. Give each table a topic of its own.", c.topic, s.Table))
		}
	}
	return slices.Compact(all)
}

// UnknownRows returns the sentence for a reader that has rows with the fate Unknown.
func (c *Check) UnknownRows() string {
	return fmt.Sprintf("The topic %s has rows that a later snapshot has lacked, and their records do not show whether they were removed or "+
		"are those of another source. Let all consumers catch up, delete the old records with `millrace topic trim %[1]s --before end`, "+
		"and then run `millrace capture copy` in each source of the topic.", c.topic)
}

func (c *Check) announcementAdvice() string {
	if !c.unannounced {
		return ""
	}
	return " The end of an empty table's snapshot shows only in the topic " + Topic + ", so let the source create and write that topic, " +
		"and let this client read it."
}
