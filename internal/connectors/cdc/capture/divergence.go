package capture

import (
	"fmt"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/internal/client/shellword"
	"github.com/millrace-io/millrace/internal/values/envelope"
)

// Divergence records that the rows of a table may differ from its topic. It is stored in the offset, so its finding survives restarts.
type Divergence[ID comparable] struct {
	Table ID     `json:"about"`
	Cause Cause  `json:"cause,omitempty"`
	At    string `json:"at,omitempty"` // the position in the log

	Exposure Exposure `json:"exposure,omitzero"` // of an ExposedColumn

	// Copying says that a snapshot has begun after the divergence, and will clear it. A snapshot that began earlier continues, and does not
	// clear the divergence. If that snapshot restarted instead, the snapshot of a large table whose oldest partition is dropped each hour
	// would never end.
	Copying bool `json:"copying,omitempty"`
}

// Cause is the reason for a divergence. Its values are part of stored offsets.
type Cause string

// The causes.
const (
	// Verdict: harmless.
	StoppedCopy Cause = "" // empty, so that the divergence fits into the offset in place of its job
	// Verdict: elsewhere: The database's log or catalog lacks these changes or values. The connector has published all that it got.
	UnloggedChange Cause = "unlogged" // rows may have been added, changed or removed
	// Verdict: elsewhere: The database's log or catalog lacks these changes or values. The connector has published all that it got.
	EqualRows Cause = "equal" // the snapshot of a table without a key may have skipped duplicates
	// Verdict: elsewhere: The database's log or catalog lacks these changes or values. The connector has published all that it got.
	AlteredRows Cause = "altered" // DDL has changed the values or the column names of existing rows
	// Verdict: elsewhere: The database's log or catalog lacks these changes or values. The connector has published all that it got.
	AlteredKey Cause = "key"
	// Verdict: stops: The record names the column in a header, and sinks stop at it.
	LostValues Cause = "values" // records lack values that could not be converted
	// Verdict: exception: Truncate events have no key, so compacted topics refuse them, and they stay off by default. Rows are kept, not lost.
	RemovedRows Cause = "removed" // no snapshot clears it, because a snapshot deletes nothing
	// Verdict: elsewhere: The database's log or catalog lacks these changes or values. The connector has published all that it got.
	ReplacedTable Cause = "replaced" // like RemovedRows, but the next snapshot begins with a truncate event
	// Verdict: stops: The table's records or its snapshot are withheld until the user decides.
	ExposedColumn Cause = "exposed" // see exposure.go
	// Verdict: stops: The table's records or its snapshot are withheld until the user decides.
	SkippedCopy Cause = "skipped" // an ExposedColumn has prevented or cancelled a snapshot
	// Verdict: stops: The table's records or its snapshot are withheld until the user decides.
	HeldTable Cause = "held" // see hold.go
	// Verdict: stops: The table's records or its snapshot are withheld until the user decides.
	MaskedKey Cause = "masked" // see envelope.Writer.KeyError
)

func (c Cause) leavesRows() bool { return c == RemovedRows || c == ReplacedTable }

// withholds reports whether the cause prevents automatic snapshots. Its finding says what to check before `capture copy`.
func (c Cause) withholds() bool { return c == ExposedColumn || c == HeldTable }

// isManual reports whether the cause leaves the next snapshot to the user, even after its finding has ended.
func (c Cause) isManual() bool {
	return c.withholds() || slices.Contains([]Cause{StoppedCopy, SkippedCopy, AlteredKey, MaskedKey}, c)
}

// Finding describes the divergence about the table with this name, and its remedy.
func (d Divergence[ID]) Finding(connector, table string) string {
	command := func(verb string) string {
		return fmt.Sprintf("`millrace capture %s %s --name %s`", verb, shellword.Quote(table), shellword.Quote(connector))
	}
	snapshot, repair := command("copy"), command("verify --repair")+", unless an application also inserts into its table"
	switch d.Cause {
	case StoppedCopy:
		return fmt.Sprintf("The copy of %s was stopped. If it was the first or followed a gap, the topic lacks rows. Run %s.", table, snapshot)
	case EqualRows:
		return fmt.Sprintf("The topic of %s may lack rows that equal others, or share their message.key.columns, because those kept changing "+
			"during its copy. Give the table a key or wait until it is quiet, and run %s.", table, snapshot)
	case AlteredRows, ReplacedTable:
		return fmt.Sprintf("The rows of %s may differ from its topic: a schema change near %s has affected existing rows. Run %s.",
			table, d.At, snapshot)
	case AlteredKey:
		return fmt.Sprintf("The primary key of %s has changed near %s. Drop or rename the table in each sink and run %s only if the key has "+
			"other columns now, because new records then do not replace the former ones. Otherwise run %s.",
			table, d.At, snapshot, command("dismiss"))
	case ExposedColumn:
		return fmt.Sprintf("The topic of %s %s. That sink stops at it or writes it in clear text, so the table's snapshots "+
			"are cancelled. If the column is a secret, add its new name to the sink's setting, keep the former name, and remove any "+
			"values that were written. Then run %s.", table, d.Exposure.Describe(), snapshot)
	case SkippedCopy:
		return fmt.Sprintf("The topic of %s may lack rows: its snapshot was cancelled because of a column that a sink hides. Run %s.", table, snapshot)
	case HeldTable:
		return fmt.Sprintf("The topic of %s lacks the table's existing rows. The table is held, and gets no automatic snapshot, because it "+
			"is or has a detached partition, may have received rows of an excluded or masked table, or may have been renamed from a "+
			"name that was not captured. The settings that excluded or masked its data may therefore no longer match it. "+
			"New changes of the table are published. To exclude it, add it to "+
			"table.exclude.list, or make table.include.list stop matching it. To publish its rows, check the masks and run %s.", table, snapshot)
	case MaskedKey:
		return fmt.Sprintf("Rows and changes of %s were withheld, because a mask or an exclusion matches a column of the records' key, "+
			"which cannot be hidden. %s. Then run %s. A snapshot sends no deletions, so for a JDBC sink also run %s.",
			table, envelope.MaskedKeyAdvice, snapshot, repair)
	case LostValues:
		return fmt.Sprintf("The topic of %s lacks values that the connector could not convert or read. The worker's log has the columns and remedies. "+
			"Apply that, and run %s, or accept the loss with %s.", table, snapshot, command("dismiss"))
	case RemovedRows:
		return fmt.Sprintf("The topic of %s may keep rows that were removed near %s without a delete event. "+
			"If they were archived, as in a detached partition, keep them in a JDBC sink with a condition for the remaining rows: %s. "+
			"A time with a zone needs its offset, as in '2026-01-01 00:00+09'. To delete the rows there, run %s. "+
			"After you have corrected other consumers, run %s.",
			table, d.At, command(`verify --repair --where "COLUMN >= 'VALUE'"`), repair, command("dismiss"))
	}
	return fmt.Sprintf("The rows of %s may differ from its topic: at %s they may have changed in a way that the log does not show. "+
		"For a JDBC sink, run %s. For other consumers, %s writes the current rows, but deletes none.", table, d.At, repair, snapshot)
}

// AddDivergence replaces an earlier divergence with the same table, cause and exposure, and records the break of its cause.
func (c *Snapshots[ID]) AddDivergence(d Divergence[ID]) {
	c.AddBreak(d, breakOf(d.Cause))
}

// AddBreak is AddDivergence with a break that is known more exactly.
func (c *Snapshots[ID]) AddBreak(d Divergence[ID], b Break) {
	if repeated := d.Cause == HeldTable && c.HasDivergence(d.Table, d.Cause); !repeated { // each listing may hold a table again
		b.manual = d.Cause.isManual()
		c.Breaks.Note(d.Table, b)
	}
	c.Divergences = slices.DeleteFunc(c.Divergences, func(old Divergence[ID]) bool {
		return old.Table == d.Table && old.Cause == d.Cause && old.Exposure == d.Exposure
	})
	c.Divergences = append(c.Divergences, d)
}

// HasDivergence reports whether a table has a divergence with this cause.
func (c *Snapshots[ID]) HasDivergence(table ID, cause Cause) bool {
	return slices.ContainsFunc(c.Divergences, func(d Divergence[ID]) bool { return d.Table == table && d.Cause == cause })
}

// Emptied removes the divergences about the rows of a table, as after a truncate event.
func (c *Snapshots[ID]) Emptied(table ID) {
	c.Divergences = slices.DeleteFunc(c.Divergences, func(d Divergence[ID]) bool { return d.Table == table && !d.Cause.withholds() })
}

// ClearDivergences removes all divergences about a table.
func (c *Snapshots[ID]) ClearDivergences(table ID) {
	c.Divergences = slices.DeleteFunc(c.Divergences, func(d Divergence[ID]) bool { return d.Table == table })
}

// CopyBegun notes that a snapshot of all rows of a table has written its first chunk. Only the user can have asked for one of a held
// table, so the hold ends. name is the hash of the table's name.
func (c *Snapshots[ID]) CopyBegun(table ID, name uint32) {
	c.Release(table, name)
	for i, d := range c.Divergences {
		if d.Table == table && !d.Cause.leavesRows() {
			c.Divergences[i].Copying = true
		}
	}
}

// BeginEpoch is Breaks.begin for a snapshot without a filter. It must precede CopyBegun.
func (c *Snapshots[ID]) BeginEpoch(j *Job[ID]) bool {
	table := j.Table
	if c.HasDivergence(table, MaskedKey) { // an earlier release may have withheld the changes
		c.Breaks.noteUnlessOpen(table, breakOf(MaskedKey))
	}
	if c.HasDivergence(table, ReplacedTable) { // this snapshot begins without the truncate event
		c.Breaks.noteUnlessOpen(table, breakOf(RemovedRows))
	}
	return c.Breaks.begin(j)
}

// CopyEnded notes that such a snapshot has written its last chunk. It has not sent the deletions that a masked key has withheld.
func (c *Snapshots[ID]) CopyEnded(j Job[ID]) {
	table := j.Table
	if slices.Contains(c.Divergences, Divergence[ID]{Table: table, Cause: MaskedKey, Copying: true}) {
		c.AddBreak(Divergence[ID]{Table: table, Cause: RemovedRows, At: "the time when a hidden key withheld its changes"}, Break{})
	}
	c.Breaks.end(j)
	c.Divergences = slices.DeleteFunc(c.Divergences, func(d Divergence[ID]) bool { return d.Table == table && d.Copying })
}

// DivergenceFindings describes the divergences, except for those that a planned snapshot is about to resolve.
func (c *Snapshots[ID]) DivergenceFindings(connector string, name func(ID) string) (all Findings) {
	const maxDescribed = 10
	if len(c.Divergences) == 0 {
		return nil
	}
	planned := map[ID]bool{}
	for _, j := range slices.Concat(c.Snapshot, c.Incremental) {
		planned[j.Table] = planned[j.Table] || !j.Narrowed()
	}
	var others, held, silenced []string
	described := map[Cause]int{} // so that many findings of one kind do not displace another kind
	for _, d := range c.Divergences {
		switch awaitsCopy := slices.Contains([]Cause{AlteredRows, ReplacedTable, SkippedCopy, HeldTable}, d.Cause); {
		case awaitsCopy && planned[d.Table] && !c.Paused:
		case described[d.Cause] < maxDescribed:
			described[d.Cause]++
			all = append(all, c.finding(d, connector, name(d.Table)))
		case d.Cause == HeldTable && c.IsSilenced(d.Table):
			silenced = append(silenced, name(d.Table))
		case d.Cause == HeldTable:
			held = append(held, name(d.Table))
		default:
			others = append(others, name(d.Table))
		}
	}
	// Verdict: exception: A table that is only suspected of having left an exclusion keeps its changes, because no snapshot restores
	// deletions.
	all.Add(len(held) > 0, "Further tables are held (%d): %.4000s. Their new changes are published too, until you exclude them.",
		len(held), strings.Join(held, ", "))
	// Verdict: stops: The table's records or its snapshot are withheld until the user decides.
	all.Add(len(silenced) > 0, "Further tables are held, and their changes are withheld (%d): %.4000s.", len(silenced), strings.Join(silenced, ", "))
	// Verdict: elsewhere: The database's log or catalog lacks these changes or values. The connector has published all that it got.
	all.Add(len(others) > 0, "The rows of further tables may differ too (%d): %.4000s.", len(others), strings.Join(others, ", "))
	return all
}

// finding is Divergence.Finding with what the rest of the state adds.
func (c *Snapshots[ID]) finding(d Divergence[ID], connector, table string) string {
	if d.Cause != HeldTable || !c.IsSilenced(d.Table) {
		return d.Finding(connector, table) + c.caution(d)
	}
	return fmt.Sprintf("The topic of %s lacks the table's existing rows and its changes. The table is held, because it was excluded "+
		"under another name, has the columns of an excluded table, is a migration's copy of an excluded or held table, "+
		"is or was a partition of an excluded or masked table, or has "+
		"had an excluded partition. To exclude it, add it to table.exclude.list, or make table.include.list stop matching it. To publish it, "+
		"check the masks and run `millrace capture copy %s --name %s`. That sends no deletions; for a JDBC sink, `capture verify --repair` does.",
		table, shellword.Quote(table), shellword.Quote(connector))
}

// caution returns a further sentence for a finding whose remedy could publish what another finding is about, or "".
func (c *Snapshots[ID]) caution(d Divergence[ID]) string {
	switch {
	case d.Cause.withholds():
	case c.IsHeld(d.Table):
		return " The table is held, so check first that its rows may be published."
	case c.HasDivergence(d.Table, ExposedColumn):
		return " First correct the sink that another finding about this table names."
	}
	return ""
}
