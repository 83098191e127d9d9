package capture

import "slices"

// OffsetBytes is the size up to which new jobs may fill an offset. The offsets topic takes records of 1 MB, and the task would fail
// at each start with a larger one.
const OffsetBytes = 900_000

// Job is the remaining work of the snapshot of one table. Its JSON is part of stored offsets. ID is the database's identifier of a table.
type Job[ID comparable] struct {
	Table  ID       `json:"table"`
	Filter string   `json:"filter,omitempty"` // a condition, from a signal or a partition
	Bounds bool     `json:"bounds,omitempty"` // Filter is derived from the bounds of a table partition
	Query  string   `json:"query,omitempty"`  // in place of the connector's own; only in a blocking snapshot
	Order  string   `json:"order,omitempty"`  // describes the key; After holds only while that stays the same
	After  []string `json:"after,omitempty"`  // the last key that the snapshot has passed; it resumes after this key
	Rows   int64    `json:"rows,omitempty"`

	Automatic bool `json:"automatic,omitempty"` // DDL or a copy has caused it, so MigrationRows applies
	// Epoch is that of the table's records when the snapshot began. Without it: 1. a snapshot ends, 2. the next one begins an epoch,
	// 3. the worker crashes, and resumes the first one, 4. at its end, readers drop the rows that it has sent before the crash.
	Epoch int64 `json:"epoch,omitempty"`
}

// AtStart reports whether the job has written no chunk yet.
func (j Job[ID]) AtStart() bool { return j.Rows == 0 && j.After == nil }

// Narrowed reports whether the job may be for only some of the table's rows.
func (j Job[ID]) Narrowed() bool { return j.Filter != "" || j.Query != "" }

// Resume restarts the job from the first row unless After fits the table's current key, which has the given order and number of columns.
func (j *Job[ID]) Resume(order string, columns int) {
	if columns == 0 || j.Order != order || len(j.After) != columns {
		j.Order, j.After, j.Rows = order, nil, 0
	}
}

// Snapshots has the snapshot jobs of a task, and the state that decides about further ones. Its JSON is part of stored offsets.
type Snapshots[ID comparable] struct {
	Snapshot    []Job[ID] `json:"snapshot,omitempty"`    // blocking snapshots: streaming waits for them
	Incremental []Job[ID] `json:"incremental,omitempty"` // incremental snapshots, which run while the log is streamed
	Paused      bool      `json:"paused,omitempty"`      // Incremental waits for a signal
	LastSignal  int64     `json:"signal,omitempty"`      // the highest id of signal.list that was taken

	Divergences []Divergence[ID] `json:"doubts,omitempty"`
	// Retired has the names of dropped and renamed tables and columns. Without it: 1. a table is dropped, and a sink keeps its rows,
	// 2. the task restarts, 3. a dump creates the table again, and it looks like a new table whose rows are all in the log.
	Retired NameSet `json:"retired,omitempty"`
	// Unsent has the names of added nullable columns that no record has had yet. Without it: 1. such a column is added, 2. it gets a
	// default, 3. a sink creates it for the next record, and gives the old rows that default.
	Unsent NameSet `json:"unsent,omitempty"`
	// Absent has the names that sinks hide and that a table is known to lack. The table may have had any other hidden name. Without it:
	// 1. a sink hides a name in all its topics, 2. a table that never had such a column is replaced, 3. its snapshot is cancelled.
	Absent NameSet `json:"absent,omitempty"`

	// Held has the tables that get no automatic snapshot: see hold.go. It is immutable. A divergence would not do, because: 1. the user
	// dismisses the finding, 2. a column is added, 3. the table is sent again.
	Held []ID `json:"held,omitempty"`
	// Silenced has those of them whose changes are dropped. It is immutable.
	Silenced []ID `json:"silenced,omitempty"`
	// HeldNames has the names that those tables have or had. Without it: 1. the user drops a held table, 2. the next migration gives its
	// name to an excluded table again, 3. that one counts as the replacement of a captured table.
	HeldNames NameSet `json:"held_names,omitempty"`

	// BreakVersion is the time of the last end of a whole snapshot that precedes the position. It tells Breaks when that end is stored.
	BreakVersion int64 `json:"break_version,omitempty"`
	// Breaks gets the breaks that divergences stand for. It may be nil.
	Breaks *Breaks[ID] `json:"-"`
}

// Enqueue appends the jobs that do not wait already.
func Enqueue[ID comparable](queue []Job[ID], jobs ...Job[ID]) []Job[ID] {
	for _, j := range jobs {
		same := func(q Job[ID]) bool {
			return q.Table == j.Table && q.Filter == j.Filter && q.Query == j.Query && q.AtStart() && !q.Automatic
		}
		if !slices.ContainsFunc(queue, same) {
			queue = append(queue, j)
		}
	}
	return queue
}
