package check

import (
	"fmt"
	"time"
)

// Kind is a way in which a cluster can return wrong data.
type Kind string

const (
	Lost        Kind = "lost"         // an acknowledged record is missing
	Duplicated  Kind = "duplicated"   // a record is stored twice
	Reordered   Kind = "reordered"    // a record follows a later one, or is not at its acknowledged offset
	Corrupt     Kind = "corrupt"      // a record has bytes that the test did not write
	Misplaced   Kind = "misplaced"    // a record belongs to another partition
	Changed     Kind = "changed"      // a second read has returned other records than the first
	Uncommitted Kind = "uncommitted"  // a record of an open or aborted transaction was read
	Partial     Kind = "partial"      // only a part of a transaction was read
	GroupOffset Kind = "group_offset" // a group's offset is not the committed one
)

// Kinds lists every kind.
var Kinds = []Kind{Lost, Duplicated, Reordered, Corrupt, Misplaced, Changed, Uncommitted, Partial, GroupOffset}

// Violation is evidence of wrong data. One fault of the cluster can cause several.
type Violation struct {
	Time time.Time `json:"time"`
	Kind Kind      `json:"kind"`
	Text string    `json:"text"`
}

func (l *Ledger) violate(now time.Time, kind Kind, log int32, format string, args ...any) {
	l.config.Report(Violation{now, kind, l.config.Logs[log] + ": " + fmt.Sprintf(format, args...)})
}
