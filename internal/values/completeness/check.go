package completeness

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// Check follows the breaks of one topic.
type Check struct {
	topic  string
	states map[string]State // the newest of each table
	floor  int64
	// unannounced says that Open has found no state in Topic, as for a client that may not read it.
	unannounced bool
	epochs      map[int32][]span // by partition
	// The last header, which most records repeat, with its epoch. counts is false if the header is invalid or about another topic.
	text   string
	epoch  int64
	counts bool
}

// span has the first and the last offset of consecutive records with one epoch.
type span struct{ epoch, first, last int64 }

// NewCheck returns the check of a topic without breaks.
func NewCheck(topic string) *Check {
	return &Check{topic: topic, states: map[string]State{}, epochs: map[int32][]span{}}
}

// Learn takes a state, and reports whether it is about the topic. A mirror may have put a prefix before the topic's name. Any other
// topic has got the header from an application that copies headers.
func (c *Check) Learn(s State) bool {
	if c.topic != s.Topic && !strings.HasSuffix(c.topic, "."+s.Topic) {
		return false
	}
	older, newer := c.states[s.Table], s
	if s.Version < older.Version {
		older, newer = newer, older
	}
	if older.Shared { // the newer state may be that of another source's table with the same name
		newer.Shared, newer.Floor = true, max(newer.Floor, older.Floor)
	}
	c.states[s.Table] = newer
	if !s.Shared {
		c.floor = max(c.floor, s.Floor)
	}
	return true
}

// Record takes the value of a record's Header, and returns the record's epoch. The records of a partition must come in their order.
// A version counts as an epoch, because a source that has joined or replaced the one with the floor does not know that one's epochs.
func (c *Check) Record(partition int32, offset int64, header string) (epoch int64, known bool) {
	if header != c.text {
		s, err := Parse(header)
		c.text, c.epoch, c.counts = header, max(s.Epoch, s.Version), err == nil && c.Learn(s)
	}
	if !c.counts {
		return 0, false
	}
	spans := c.epochs[partition]
	if last := len(spans) - 1; last >= 0 && spans[last].epoch == c.epoch {
		spans[last].last = offset
	} else {
		c.epochs[partition] = append(spans, span{c.epoch, offset, offset})
	}
	return c.epoch, true
}

// Floor returns the epoch before which all rows are gone, or 0.
func (c *Check) Floor() int64 {
	if c.isShared() {
		return 0
	}
	return c.floor
}

func (c *Check) isShared() bool {
	for _, s := range c.states {
		if s.Shared {
			return true
		}
	}
	return len(c.states) > 1
}

// Gone takes the last record of a key, and reports whether a later snapshot has lacked that key. The timestamp decides about a record
// that no header follows, because it may be older than the first break, or from a release that writes no headers.
func (c *Check) Gone(partition int32, offset, timestamp int64) bool {
	floor := c.Floor()
	if floor == 0 {
		return false
	}
	for _, s := range c.epochs[partition] {
		switch {
		case s.epoch >= floor && offset >= s.first:
			return false
		case s.epoch < floor && offset <= s.last:
			return true
		}
	}
	return timestamp < floor
}

// Problems returns a sentence for each table whose rows the records do not give. reads reports whether the reader needs a column.
func (c *Check) Problems(reads func(column string) bool) (all []string) {
	for _, table := range slices.Sorted(maps.Keys(c.states)) {
		switch s := c.states[table]; {
		case s.Open != 0 && (s.Columns == nil || slices.ContainsFunc(s.Columns, reads)):
			all = append(all, fmt.Sprintf("The topic %s lacks a change of the table %s: %s. It is complete again at the end of the table's next "+
				"snapshot, which `millrace capture copy` starts.%s", c.topic, table, s.Open.Describe(), c.announcementAdvice()))
		case s.Floor > 0 && c.isShared():
			all = append(all, fmt.Sprintf("The topic %s keeps rows that were removed from the table %s without delete events. A snapshot does "+
				"not show which, because several tables or sources share the topic. Give each table a topic of its own.", c.topic, table))
		}
	}
	return all
}

func (c *Check) announcementAdvice() string {
	if !c.unannounced {
		return ""
	}
	return " The end of an empty table's snapshot shows only in the topic " + Topic + ", so let the source create and write that topic, " +
		"and let this client read it."
}
