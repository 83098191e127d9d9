package query

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	"github.com/millrace-io/millrace/internal/client/scan"
	"github.com/millrace-io/millrace/internal/values/completeness"
	"github.com/millrace-io/millrace/internal/values/envelope"
)

// This file turns the records of a table into the versions of its rows, for the as-of join of a query and for that of a view. All its times
// are in milliseconds.

// Stamp is the record of a version.
type Stamp struct {
	Timestamp, Offset int64
	Partition         int32
}

// Stamped returns the stamp of a version that embeds it.
func (s Stamp) Stamped() Stamp { return s }

// Compare orders the versions of one key.
func (s Stamp) Compare(other Stamp) int {
	return cmp.Or(cmp.Compare(s.Timestamp, other.Timestamp), cmp.Compare(s.Partition, other.Partition), cmp.Compare(s.Offset, other.Offset))
}

// Timeline has the versions of one key in the order of their stamps. Each is valid until the next begins.
type Timeline[V interface{ Stamped() Stamp }] []V

// Add inserts the version of the key's next record. It removes the versions of the same partition that are not stamped earlier, because no
// time can see them any more, and hands each to removed.
func (t *Timeline[V]) Add(v V, removed func(V)) {
	stamp := v.Stamped()
	from := t.IndexAt(stamp.Timestamp-1) + 1
	rest := slices.DeleteFunc((*t)[from:], func(other V) bool {
		isReplaced := other.Stamped().Partition == stamp.Partition
		if isReplaced {
			removed(other)
		}
		return isReplaced
	})
	*t = (*t)[:from+len(rest)]
	t.Insert(v)
}

// Insert puts a version in its place, and removes none.
func (t *Timeline[V]) Insert(v V) {
	at, _ := slices.BinarySearchFunc(*t, v.Stamped(), func(other V, s Stamp) int { return other.Stamped().Compare(s) })
	*t = slices.Insert(*t, at, v)
}

// IndexAt returns the index of the version that was valid at a time, or -1.
func (t Timeline[V]) IndexAt(timestamp int64) int {
	after, _ := slices.BinarySearchFunc(t, timestamp, func(v V, timestamp int64) int {
		if v.Stamped().Timestamp > timestamp {
			return 1
		}
		return -1
	})
	return after - 1
}

// VersionSink keeps the versions of a table.
type VersionSink interface {
	// AddVersion takes a record. The key identifies its row, and is valid during the call. The row is packed with the Slots of the source,
	// never changes, and is nil if the record deletes the key.
	AddVersion(key, row []byte, stamp Stamp) error
	// EndRows ends, at a time, each current row whose key the table no longer has, although no record of that key has deleted it.
	EndRows(timestamp int64, has func(key string) bool) error
}

// HistoryStart is the time from which the records of a table show all versions of its rows. A view stores it.
type HistoryStart struct {
	Begins int64 // 0 for a table without records
	Reason string
	// IsKnown says that the table was whole once. Begins then rises only for a later break, and not for the deletion of records that were read.
	IsKnown bool
	Floor   int64 // the greatest floor of the breaks that Begins accounts for
}

// NotBefore moves the beginning to a later time.
func (h *HistoryStart) NotBefore(timestamp int64, reason string) {
	if timestamp > h.Begins {
		h.Begins, h.Reason = timestamp, reason
	}
}

// Compacted is the reason for a beginning before which compaction has run.
const Compacted = "compaction may have removed older versions; min.compaction.lag.ms keeps them longer"

// duringSnapshot is the beginning of a table whose first snapshot has not ended.
const duringSnapshot = math.MaxInt64

// Describe returns a clause that says where the history of a table begins, and one with the remedy for earlier rows.
func (h *HistoryStart) Describe(table string) (fact, remedy string) {
	if h.Begins == duringSnapshot {
		return fmt.Sprintf("the history of %s begins at the end of its snapshot, which is still running", table), "wait for that end"
	}
	return fmt.Sprintf("the history of %s begins at %s (%s)", table, timeText(h.Begins), h.Reason),
		fmt.Sprintf("add the condition that the time is >= '%s'", timeText(h.Begins))
}

// versionReader follows the records of a table.
type versionReader struct {
	rows  *latest
	sink  VersionSink
	start HistoryStart

	hasRecords          bool
	isCompacted         bool // so the record that ends a snapshot may be gone
	oldest, newest      int64
	inFirstSnapshot     bool  // the oldest record begins a snapshot
	firstEnd, latestEnd int64 // of the snapshots
	truncated           int64 // the time of the last truncate event
	lacked              int64 // the time of the last record that has replaced a row which lacked a value
}

func newVersionReader(rows *latest, sink VersionSink) *versionReader {
	rows.hasVersions = true
	return &versionReader{rows: rows, sink: sink}
}

// add hands a record to apply, which adds it to the rows. Unless the sink has the record already, it gets the resulting version.
func (v *versionReader) add(r *scan.Record, isNew bool, apply func(*scan.Record) error) error {
	l := v.rows
	lacking, truncated := len(l.absences.rows), l.changes.truncated
	if err := apply(r); err != nil {
		return err
	}
	if v.noteTimes(r); !isNew {
		return nil
	}
	if len(l.absences.rows) < lacking {
		v.lacked = max(v.lacked, r.Timestamp)
	}
	if r.Key != nil {
		key := l.changes.key
		return v.sink.AddVersion(key, l.index[string(key)].values, Stamp{r.Timestamp, r.Offset, r.Partition})
	}
	if l.changes.truncated == truncated || l.changes.obstacle != "" {
		return nil
	}
	v.truncated = r.Timestamp
	return v.sink.EndRows(r.Timestamp, v.has)
}

func (v *versionReader) has(key string) bool {
	k := v.rows.index[key]
	return k != nil && k.values != nil
}

func (v *versionReader) noteTimes(r *scan.Record) {
	_, begins := headerText(r.Headers, envelope.SnapshotBeginHeader)
	if !v.hasRecords || r.Timestamp < v.oldest {
		v.hasRecords, v.oldest, v.inFirstSnapshot = true, r.Timestamp, false
	}
	v.inFirstSnapshot = v.inFirstSnapshot || begins && r.Timestamp == v.oldest
	v.newest = max(v.newest, r.Timestamp)
	if _, ends := headerText(r.Headers, envelope.SnapshotEndHeader); ends {
		if v.firstEnd == 0 || r.Timestamp < v.firstEnd {
			v.firstEnd = r.Timestamp
		}
		v.latestEnd = max(v.latestEnd, r.Timestamp)
	}
}

// findStart updates the beginning of the history. The table must have been read to its end.
func (v *versionReader) findStart() error {
	const completed = "the end of the snapshot that completed it"
	h, l := &v.start, v.rows
	if h.Begins == duringSnapshot {
		h.Begins = 0
	}
	if !h.IsKnown && v.hasRecords {
		if h.NotBefore(v.oldest, "its first record"); v.inFirstSnapshot && (v.firstEnd > 0 || !v.isCompacted) {
			h.NotBefore(cmp.Or(v.firstEnd, duringSnapshot), "the end of its snapshot")
		}
		if len(l.history.trimmed) > 0 {
			h.NotBefore(cmp.Or(v.latestEnd, v.truncated), completed)
		}
	}
	h.NotBefore(v.lacked, "an older version lacks a value that change data capture could not convert or fetch")
	var repair completeness.State
	for _, s := range l.in.breaks.States() {
		if s.Floor > repair.Floor {
			repair = s
		}
	}
	if l.in.partial || repair.Floor <= h.Floor {
		return nil
	}
	end := v.latestEnd
	if end < repair.Floor { // the table was empty, or the announcement has come before the record
		end = repair.Version
	}
	h.Floor = repair.Floor
	h.NotBefore(end, completed)
	l.dropGone()
	return v.sink.EndRows(end, v.has)
}
