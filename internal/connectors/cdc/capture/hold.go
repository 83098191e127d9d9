package capture

import (
	"slices"
	"strings"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/values/envelope"
)

// Exclusions and masks name tables, so a table can stop matching them when it is renamed, or detached from its partitioned table. If a wildcard
// then captures it, a snapshot would publish all rows that the user has kept out. Such a table is held: its changes are streamed, because
// the lists ask for them, but it gets no snapshot until the user asks for one. Each database's package decides which tables have arrived
// in that way. A table is also held if an attached partition adds rows to it that the settings have hidden in another table.
//
// A held table is also silenced if the connector has seen an exclusion or a mask match it, and that setting no longer applies to it. Its
// changes are then dropped. A suspicion is not enough for that, because no snapshot restores a deletion or the rows of an outbox.

// IsHeld reports whether a table gets no automatic snapshot.
func (c *Snapshots[ID]) IsHeld(table ID) bool { return slices.Contains(c.Held, table) }

// Hold cancels the snapshots of a table and raises its finding, whatever schema.change.handling.mode says. name is the hash of its name.
func (c *Snapshots[ID]) Hold(table ID, name uint32) {
	if !c.IsHeld(table) {
		c.Held = append(slices.Clip(c.Held), table)
	}
	c.HeldNames = c.HeldNames.With(name)
	concerned := func(j Job[ID]) bool { return j.Table == table }
	c.Snapshot = slices.DeleteFunc(c.Snapshot, concerned)
	c.Incremental = slices.DeleteFunc(c.Incremental, concerned)
	c.AddDivergence(Divergence[ID]{Table: table, Cause: HeldTable})
}

// Silence drops the changes of a held table.
func (c *Snapshots[ID]) Silence(table ID) {
	if c.IsHeld(table) && !c.IsSilenced(table) {
		c.Silenced = append(slices.Clip(c.Silenced), table)
	}
}

// IsSilenced reports whether Silence applies to a table.
func (c *Snapshots[ID]) IsSilenced(table ID) bool { return slices.Contains(c.Silenced, table) }

// DropsChange reports whether a change of a table must give no record, and raises the finding that says so. Changes are published from
// the moment at which the user asks for a snapshot of all rows, because its chunks are merged with them.
func (c *Snapshots[ID]) DropsChange(table ID) bool {
	releases := func(j Job[ID]) bool { return j.Table == table && !j.Narrowed() }
	if !c.IsSilenced(table) || slices.ContainsFunc(c.Snapshot, releases) || slices.ContainsFunc(c.Incremental, releases) {
		return false
	}
	if !c.HasDivergence(table, HeldTable) {
		c.AddDivergence(Divergence[ID]{Table: table, Cause: HeldTable})
	}
	return true
}

// Release ends the hold of a table, and forgets that its name was held.
func (c *Snapshots[ID]) Release(table ID, name uint32) {
	c.ForgetHeld(func(held ID) bool { return held == table })
	c.HeldNames = c.HeldNames.Without(name)
}

// ForgetHeld removes the held tables that no longer exist. Their names stay in HeldNames.
func (c *Snapshots[ID]) ForgetHeld(gone func(ID) bool) {
	c.Held = slices.DeleteFunc(slices.Clone(c.Held), gone)
	c.Silenced = slices.DeleteFunc(slices.Clone(c.Silenced), func(table ID) bool { return !c.IsHeld(table) })
}

// Withholds reports whether an automatic snapshot of a table must be left out, and raises the finding that says so.
// That finding returns even if the user has dismissed it, because the topic now lacks something more.
func (c *Snapshots[ID]) Withholds(table ID) bool {
	switch {
	case c.IsHeld(table):
		c.AddDivergence(Divergence[ID]{Table: table, Cause: HeldTable})
	case c.HasDivergence(table, ExposedColumn):
		c.AddDivergence(Divergence[ID]{Table: table, Cause: SkippedCopy})
	default:
		return false
	}
	return true
}

// withholdsAfterDDL is Withholds without a second finding, if that of the DDL asks for the snapshot already.
func (c *Snapshots[ID]) withholdsAfterDDL(table ID) bool {
	reported := c.HasDivergence(table, AlteredRows) || c.HasDivergence(table, ReplacedTable)
	return reported && c.HasDivergence(table, ExposedColumn) || c.Withholds(table)
}

// WithoutHeld returns the jobs of a snapshot of all tables, without those of held tables.
func (c *Snapshots[ID]) WithoutHeld(jobs []Job[ID]) []Job[ID] {
	return slices.DeleteFunc(jobs, func(j Job[ID]) bool { return c.IsHeld(j.Table) && c.Withholds(j.Table) })
}

// SpellsOut reports whether table.include.list has an entry for only this table. A dot stands for itself, with or without a backslash.
func SpellsOut(c connect.Config, table string) bool {
	return slices.ContainsFunc(listItem.FindAllString(envelope.List(c, "table.include.list"), -1), func(entry string) bool {
		entry = strings.TrimPrefix(strings.TrimSpace(entry), "^")
		if !strings.HasSuffix(entry, `\$`) {
			entry = strings.TrimSuffix(entry, "$")
		}
		return strings.EqualFold(unescaped(entry), table)
	})
}

// unescaped removes the backslashes that make the next character of a regular expression literal.
func unescaped(expression string) string {
	var text strings.Builder
	for i := 0; i < len(expression); i++ {
		if expression[i] == '\\' && i+1 < len(expression) {
			i++
		}
		text.WriteByte(expression[i])
	}
	return text.String()
}
