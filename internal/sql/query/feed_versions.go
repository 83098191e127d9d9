package query

import (
	"github.com/millrace-io/millrace/internal/client/scan"
	"github.com/millrace-io/millrace/internal/sql/plan"
)

// VersionReader turns the records of a table into the versions of its rows.
type VersionReader struct {
	versions *versionReader
	table    *TableReader

	isCurrent bool // the start accounts for all records so far
	// mayLackDeletes is set from a gap in the records until the rows are compared with the table. Compaction removes tombstones, too.
	mayLackDeletes bool
}

// Versions returns the reader of a Versioned source of the first lane's plan.
func (f *Feed) Versions(s *plan.Source, width int, sink VersionSink) *VersionReader {
	table := f.Table(s, width, func(TableChange) {})
	return &VersionReader{versions: newVersionReader(table.rows, sink), table: table}
}

// Add takes the next record. The reader needs all records of the table, and hands only the new ones to the sink.
func (v *VersionReader) Add(r *scan.Record, isNew bool) error {
	v.isCurrent = false
	return v.versions.add(r, isNew, v.table.Add)
}

// Resume takes the start that was stored with the sink's versions.
func (v *VersionReader) Resume(start HistoryStart) { v.versions.start = start }

// Compacted says that compaction has removed new records, and that it has left those from a time on.
func (v *VersionReader) Compacted(before int64) {
	if start := &v.versions.start; start.Begins == duringSnapshot {
		start.Begins = 0
	}
	v.versions.start.NotBefore(before, Compacted)
	v.isCurrent, v.mayLackDeletes, v.versions.isCompacted = false, true, true
}

// Start returns where the history begins. The table must have been read to its end. It may end rows in the sink.
func (v *VersionReader) Start() (*HistoryStart, error) {
	start := &v.versions.start
	if v.isCurrent {
		return start, nil
	}
	err := v.versions.findStart()
	if err == nil && v.mayLackDeletes {
		err = v.versions.sink.EndRows(start.Begins, v.versions.has)
	}
	v.isCurrent, v.mayLackDeletes = true, false
	return start, err
}

// Settled is called after a Feed.Settle that has found no problem.
func (v *VersionReader) Settled() {
	start := &v.versions.start
	start.IsKnown = start.IsKnown || v.versions.hasRecords && start.Begins != duringSnapshot
	v.isCurrent = false // the breaks may be read again before the next record
}

// UnreadableFor returns the error of a VersionSink for a record whose row it cannot use.
func UnreadableFor(why error) error { return Unreadable{why} }

// Name returns the table as the statement names it.
func (v *VersionReader) Name() string { return v.table.rows.in.tableName() }
