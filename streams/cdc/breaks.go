package cdc

import (
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/internal/values/completeness"
	"github.com/millrace-io/millrace/streams"
)

// breaks is what a task knows about the breaks of a topic. Its JSON is a stored format.
type breaks struct {
	States []completeness.State          `json:"states,omitempty"`
	Seen   map[completeness.Writer]int64 `json:"seen,omitempty"`
	// Unknown counts the task's rows with the fate completeness.Unknown.
	Unknown int64 `json:"unknown,omitempty"`
}

func breaksOf(c *completeness.Check) breaks {
	return breaks{States: slices.Clone(c.States()), Seen: maps.Clone(c.Seen())}
}

func (b breaks) teach(c *completeness.Check) {
	for _, s := range b.States {
		c.Learn(s)
	}
	for writer, at := range b.Seen {
		c.Saw(writer, at)
	}
}

// marker follows the breaks of a table in one partition of its topic.
type marker[K any] struct {
	check     *completeness.Check
	forwarded map[string]bool // the values of completeness.Header
}

func newMarker[K any](topic string) *marker[K] {
	return &marker[K]{check: completeness.NewCheck(topic), forwarded: map[string]bool{}}
}

// forward passes on a change with its mark. If its event is the first with a state, a change for all partitions of the repartition topic
// follows it.
func (m *marker[K]) forward(c streams.Record[K, change], e streams.Record[document, event], forward func(streams.Record[K, change]) error) error {
	writer := strings.Join(namesIn(e.Headers, completeness.WriterHeader), ",")
	state := strings.Join(namesIn(e.Headers, completeness.Header), ",")
	if source := e.Value.Source; writer == "" && !e.Null {
		writer = string(completeness.Origin(source.Name, source.DB, source.Schema, source.Table))
	}
	c.Value.Mark = *m.check.Record(writer, state)
	if !e.Null {
		m.check.Saw(c.Value.Mark.Writer, c.Value.Stamp.millis())
	}
	if err := forward(c); err != nil || state == "" || m.forwarded[state] {
		return err
	}
	m.forwarded[state] = true
	news := change{Op: opBreaks, Breaks: breaksOf(m.check), Offset: c.Value.Offset, Time: c.Value.Time, Stamp: stamp{Partition: c.Value.Stamp.Partition}}
	return forward(streams.Record[K, change]{NoKey: true, Value: news, Time: c.Time})
}

func (a *applier[K, V]) fate(m completeness.Mark, s stamp) completeness.Fate {
	return a.check.Fate(m, s.millis())
}

// learn takes the breaks that a partition of the captured topic has shown, and deletes the task's rows that a snapshot has lacked.
func (a *applier[K, V]) learn(c *change) error {
	former := a.table.Breaks
	c.Breaks.teach(a.check)
	hasNewFloor := slices.ContainsFunc(a.check.States(), func(s completeness.State) bool {
		return s.Floor > 0 && !slices.ContainsFunc(former.States, func(f completeness.State) bool { return f.Writer == s.Writer && f.Floor >= s.Floor })
	})
	unknown := former.Unknown
	if hasNewFloor || unknown > 0 {
		var err error
		if unknown, err = a.dropGone(c.Time); err != nil {
			return err
		}
	}
	a.table.Breaks = breaksOf(a.check)
	a.table.Breaks.Unknown = unknown
	a.report()
	return a.deleted.Put(tableKey, a.table)
}

// dropGone returns how many rows with the fate completeness.Unknown remain. A row's fate depends on the writers of all others.
func (a *applier[K, V]) dropGone(at int64) (unknown int64, err error) {
	err = each(a.live, func(_ string, e entry) error {
		a.check.Saw(e.Mark.Writer, e.Stamp.millis())
		return nil
	})
	if err != nil {
		return 0, err
	}
	err = each(a.live, func(id string, e entry) error {
		switch a.fate(e.Mark, e.Stamp) {
		case completeness.Unknown:
			unknown++
		case completeness.Gone:
			var key K
			if err := json.Unmarshal([]byte(id), &key); err != nil {
				return err
			}
			return a.forget(key, id, at)
		}
		return nil
	})
	return unknown, err
}

// count takes a row that enters the table, with 1, or that leaves it, with -1.
func (a *applier[K, V]) count(row entry, change int64) error {
	if a.fate(row.Mark, row.Stamp) != completeness.Unknown {
		return nil
	}
	a.table.Breaks.Unknown = max(a.table.Breaks.Unknown+change, 0)
	a.report()
	return a.deleted.Put(tableKey, a.table)
}

// report tells the readers of the task's stores whether the table is incomplete. The task continues, because the snapshot that completes
// the table comes through the same partitions.
func (a *applier[K, V]) report() {
	problems := a.check.Problems(func(column string) bool {
		return slices.ContainsFunc(a.rows.fields, func(f field) bool { return f.column == column })
	})
	if a.table.Breaks.Unknown > 0 {
		problems = append(problems, a.check.UnknownRows()+" Then rebuild the application's state with `millrace streams reset`.")
	}
	a.task.SetIncomplete(a.topic, strings.Join(problems, " "))
}
