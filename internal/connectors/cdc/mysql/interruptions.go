package mysql

import (
	"fmt"
	"time"
)

// interruptions counts the attempts of a snapshot that the binlog has interrupted since its last durable progress. Without it: 1. DDL of a table
// comes more often than an attempt takes, 2. each attempt begins at once, and repeats rows or begins a binlog file, 3. the snapshot never ends, and
// no error reports that.
type interruptions struct {
	table relation
	count int
}

// note records the end of a snapshot attempt with the window w, and returns the pause before the next attempt. rotates says that each
// attempt may rotate the binlog.
func (s *interruptions) note(w *window, rotates bool) (pause time.Duration) {
	if !w.interrupted || w.table != nil && w.job.After != nil {
		return 0
	}
	if s.table != w.job.Table {
		*s = interruptions{table: w.job.Table}
	}
	s.count++
	limit := time.Second
	if repeatsRows := w.table != nil; repeatsRows || rotates {
		limit = time.Hour
	}
	return min(50*time.Millisecond<<min(s.count, 20), limit)
}

// finding returns "" unless the snapshot of a table keeps restarting.
func (s *interruptions) finding(r relation) string {
	const tolerated = 2
	if s.table != r || s.count <= tolerated {
		return ""
	}
	return fmt.Sprintf("The copy of %s makes no progress, and later tables wait for it: DDL of the table or too many changes have "+
		"interrupted its last %d tries. Suspend that DDL, let the connector catch up, or give the table a key if it has none.", r, s.count)
}
