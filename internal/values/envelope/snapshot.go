package envelope

import (
	"slices"

	"github.com/millrace-io/millrace/connect"
)

// The field source.snapshot does not show where a snapshot of a whole table begins and ends: an incremental snapshot has one value
// throughout, and one with a filter, or the rest of an interrupted one, has the same values as a whole one. These headers do. A reader
// that finds both knows that it has every row, even if the topic's earlier records are deleted. Each has the table as SCHEMA.TABLE.
const (
	SnapshotBeginHeader = "__millrace.snapshot.begin"
	SnapshotEndHeader   = "__millrace.snapshot.end"
)

// MarkSnapshot takes some records of a snapshot that has no filter, and says whether they are its first and its last ones.
func MarkSnapshot(records []connect.SourceRecord, table string, begins, ends bool) {
	mark := func(r *connect.SourceRecord, key string) {
		r.Headers = append(slices.Clip(r.Headers), connect.Header{Key: key, Value: connect.String(table)})
	}
	if len(records) > 0 && begins {
		mark(&records[0], SnapshotBeginHeader)
	}
	if len(records) > 0 && ends {
		mark(&records[len(records)-1], SnapshotEndHeader)
	}
}
