package capture

import (
	"fmt"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/connect"
)

// A sink hides columns by name, and change events do not name renames. A sink stops if a schema shows that a hidden column has gone, but it
// cannot see swapped names, a renamed table, or a rename in records without schemas. Only the source knows of those, so it reports a rename,
// and starts no snapshot of the table until the sink is corrected or the user asks for one.

// Sink is a sink connector with the columns of a table that it masks or excludes.
type Sink struct {
	Connector string
	Hidden    []string
}

// Exposure is a schema change that makes a sink's settings no longer match a column. Its JSON is part of stored offsets.
type Exposure struct {
	Sink string `json:"sink"`
	From string `json:"from"`
	// To equals From if the table was renamed, and the sink hides the column only in the former topic. It is empty if a table without
	// the column has replaced the former one, so that any of its columns may have the values.
	To string `json:"to"`
	// Needed is set if a table has replaced another, so that To is only a candidate. It is how many of the table's columns the sink must hide
	// to hide as many as before.
	Needed int `json:"needed,omitempty"`
}

// Describe says what has happened, as the rest of a sentence whose subject is the table or its topic.
func (e Exposure) Describe() string {
	switch e.To {
	case e.From:
		return fmt.Sprintf("has the column %q, which the sink %s may hide only under the table's former name", e.To, e.Sink)
	case "":
		return fmt.Sprintf("may have another column in place of %q, which the sink %s hides by name", e.From, e.Sink)
	}
	return fmt.Sprintf("has the column %q in place of %q, which the sink %s hides by name", e.To, e.From, e.Sink)
}

// Exposes reports whether the sink has hidden a column before the migration, and does not hide it now.
func (s Sink) Exposes(e Exposure) bool {
	concerned := slices.Contains(s.Hidden, e.From) || (e.From == e.To && s.Connector == e.Sink)
	return concerned && !slices.Contains(s.Hidden, e.To)
}

// expose adds a divergence, and cancels the incremental snapshots of its table, because they were planned without knowledge of it.
func (c *Snapshots[ID]) expose(config connect.Config, table ID, e Exposure) {
	c.addWithinLimit(config, Divergence[ID]{Table: table, Cause: ExposedColumn, Exposure: e})
	planned := func(j Job[ID]) bool { return j.Table == table }
	if c.HasDivergence(table, ExposedColumn) && slices.ContainsFunc(c.Incremental, planned) && c.withholdsAfterDDL(table) {
		c.Incremental = slices.DeleteFunc(c.Incremental, planned)
	}
}

// ExposedTables returns the tables that have an exposure.
func (c *Snapshots[ID]) ExposedTables() (tables []ID) {
	for _, d := range c.Divergences {
		if d.Cause == ExposedColumn && !slices.Contains(tables, d.Table) {
			tables = append(tables, d.Table)
		}
	}
	return tables
}

// EndCorrected removes the exposures of a table whose sinks were corrected, or no longer consume it. It starts no snapshot, because a task
// of the sink may still run with the former settings. The divergences that the exposures have caused remain, and say that a snapshot is due.
func (c *Snapshots[ID]) EndCorrected(table ID, now Columns, sinks []Sink) {
	c.Divergences = slices.DeleteFunc(c.Divergences, func(d Divergence[ID]) bool {
		e := d.Exposure
		remains := func(s Sink) bool {
			return s.Connector == e.Sink && s.Exposes(e) && (e.Needed == 0 || s.countHidden(now) < e.Needed)
		}
		return d.Table == table && d.Cause == ExposedColumn && !slices.ContainsFunc(sinks, remains)
	})
}

// NoteCandidates completes the exposures of a table that has replaced a known one: hiding one candidate for each lost column corrects a sink.
func (c *Snapshots[ID]) NoteCandidates(table ID, former, now Columns, sinks []Sink) {
	for _, s := range sinks {
		needed := s.countHidden(former)
		for i, d := range c.Divergences {
			if d.Table == table && d.Exposure.Sink == s.Connector && former.Has(d.Exposure.From) && needed > s.countHidden(now) {
				c.Divergences[i].Exposure.Needed = needed
			}
		}
	}
}

// countHidden returns how many columns of a table the sink hides.
func (s Sink) countHidden(now Columns) int {
	return len(slices.DeleteFunc(HiddenNames(s), func(name string) bool { return !now.Has(name) }))
}

// FollowRenames gives the exposures of a table the new names of their columns, and must precede NoteRename. Without it: 1. an exposed
// column is renamed again, 2. the user hides the name in between, 3. that counts as a correction. newName returns "" if there is none.
func (c *Snapshots[ID]) FollowRenames(table ID, newName func(former string) string) {
	for i, d := range c.Divergences {
		if d.Table != table || d.Exposure.To == "" {
			continue
		}
		switch e, to := &c.Divergences[i].Exposure, newName(d.Exposure.To); {
		case to == "" || to == e.From: // the sink may still have values under the name in between
		case e.From == e.To:
			e.From, e.To = to, to
		default:
			e.To = to
		}
	}
}

// NoteRename reports the sinks that expose a renamed column. wasNamed recognizes the column's former name.
func (c *Snapshots[ID]) NoteRename(config connect.Config, table ID, sinks []Sink, wasNamed func(string) bool, to string) {
	for _, s := range sinks {
		if at := slices.IndexFunc(s.Hidden, wasNamed); at >= 0 && !slices.Contains(s.Hidden, to) {
			c.expose(config, table, Exposure{Sink: s.Connector, From: s.Hidden[at], To: to})
		}
	}
}

// Columns describes the present state of a table.
type Columns struct {
	Schema, Table string
	Has           func(column string) bool
}

func (t Columns) hash(column string) uint32 {
	return HashName(t.Schema, t.Table, strings.ToLower(column))
}

// NoteTableRename reports the sinks that hide a column in the former topic of a table, and not in its new one.
func (c *Snapshots[ID]) NoteTableRename(config connect.Config, table ID, now Columns, former, sinks []Sink) {
	for _, s := range sinks {
		at := slices.IndexFunc(former, func(f Sink) bool { return f.Connector == s.Connector })
		if at < 0 {
			continue
		}
		for _, name := range former[at].Hidden {
			if now.Has(name) && !slices.Contains(s.Hidden, name) {
				c.expose(config, table, Exposure{Sink: s.Connector, From: name, To: name})
			}
		}
	}
}

// NoteHidden remembers which of some hidden names a table lacks. A column with a finding is still in the table under another name. It
// does not count as absent, so the finding returns with a successor of the table.
func (c *Snapshots[ID]) NoteHidden(table ID, now Columns, hidden []string) {
	exposures := c.Exposures(table)
	for _, name := range hidden {
		if now.Has(name) || slices.ContainsFunc(exposures, func(e Exposure) bool { return e.From == name }) {
			c.Absent = c.Absent.Without(now.hash(name))
		} else {
			c.Absent = c.Absent.With(now.hash(name))
		}
	}
}

// NoteReplacement reports the sinks that may hide fewer columns of a table than of its predecessor. A sink that hides both names of a
// renamed column hides as many as before.
func (c *Snapshots[ID]) NoteReplacement(config connect.Config, table ID, now Columns, sinks []Sink) {
	for _, s := range sinks {
		var missing, added []string
		for _, name := range HiddenNames(s) {
			switch lacked, has := c.Absent.Has(now.hash(name)), now.Has(name); {
			case !lacked && !has:
				missing = append(missing, name)
			case lacked && has:
				added = append(added, name)
			}
		}
		if len(missing) <= len(added) {
			continue
		}
		for _, name := range missing {
			reported := func(e Exposure) bool { return e.Sink == s.Connector && e.From == name }
			if !slices.ContainsFunc(c.Exposures(table), reported) {
				c.expose(config, table, Exposure{Sink: s.Connector, From: name, Needed: s.countHidden(now) + len(missing) - len(added)})
			}
		}
	}
	c.NoteHidden(table, now, HiddenNames(sinks...))
}

// HiddenNames returns each name that one of the sinks hides.
func HiddenNames(sinks ...Sink) (names []string) {
	for _, s := range sinks {
		names = append(names, s.Hidden...)
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// Exposures returns the exposures of a table that have a finding.
func (c *Snapshots[ID]) Exposures(table ID) (all []Exposure) {
	for _, d := range c.Divergences {
		if d.Table == table && d.Cause == ExposedColumn {
			all = append(all, d.Exposure)
		}
	}
	return all
}
