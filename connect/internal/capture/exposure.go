package capture

import (
	"slices"

	"github.com/millrace-io/millrace/connect"
)

// A sink hides columns by name, and change events do not name renames. So a sink writes a renamed column in clear text, and a snapshot
// would extend that from the rows that change to the whole table. Only the source knows of the rename, so it reports it, and starts no
// snapshot of the table until the user asks for one.

// Sink is a sink connector with the columns of a table that it masks or excludes.
type Sink struct {
	Connector string
	Hidden    []string
}

// Exposure is a rename that takes a column out of the reach of a sink's settings. Its JSON is part of stored offsets.
type Exposure struct {
	Sink string `json:"sink"`
	From string `json:"from"`
	To   string `json:"to"`
}

// Exposes reports whether the sink hides the former name of a column, and not its new one.
func (s Sink) Exposes(from, to string) bool {
	return slices.Contains(s.Hidden, from) && !slices.Contains(s.Hidden, to)
}

// NoteRename adds a doubt for each sink that exposes a renamed column, and then cancels the automatic snapshots of its table.
// wasNamed recognizes the column's former name.
func (c *Copies[ID]) NoteRename(config connect.Config, table ID, sinks []Sink, wasNamed func(string) bool, to string) {
	for _, s := range sinks {
		if at := slices.IndexFunc(s.Hidden, wasNamed); at >= 0 && s.Exposes(s.Hidden[at], to) {
			c.addWithinLimit(config, Doubt[ID]{Table: table, Cause: ExposedColumn, Exposure: Exposure{s.Connector, s.Hidden[at], to}})
		}
	}
	if c.HasDoubt(table, ExposedColumn) {
		c.Incremental = slices.DeleteFunc(c.Incremental, func(j Job[ID]) bool { return j.Table == table && j.Automatic })
	}
}

// Exposures returns the exposures of a table that have a finding.
func (c *Copies[ID]) Exposures(table ID) (all []Exposure) {
	for _, d := range c.Doubts {
		if d.Table == table && d.Cause == ExposedColumn {
			all = append(all, d.Exposure)
		}
	}
	return all
}
