package mysql

import (
	"fmt"
	"time"
)

// setbacks counts the tries of a copy that the log has interrupted since its last lasting progress. Without it: 1. DDL of a table
// comes more often than a try takes, 2. each try begins at once, and repeats rows or begins a file of the log, 3. the copy never ends,
// and no error says so.
type setbacks struct {
	table relation
	count int
}

// note takes the window of a try that has ended, and returns the pause before the next. rotates: each try may begin a file of the log.
func (s *setbacks) note(w *window, rotates bool) (pause time.Duration) {
	if !w.interrupted || w.table != nil && w.job.After != nil {
		return 0
	}
	if s.table != w.job.Table {
		*s = setbacks{table: w.job.Table}
	}
	s.count++
	limit := time.Second
	if repeatsRows := w.table != nil; repeatsRows || rotates {
		limit = time.Hour
	}
	return min(50*time.Millisecond<<min(s.count, 20), limit)
}

// finding returns "" unless the copy of a table keeps beginning again.
func (s *setbacks) finding(r relation) string {
	const tolerated = 2
	if s.table != r || s.count <= tolerated {
		return ""
	}
	return fmt.Sprintf("The copy of %s makes no progress, and later tables wait for it: DDL of the table or too many changes have "+
		"interrupted its last %d tries. Suspend that DDL, let the connector catch up, or give the table a key if it has none.", r, s.count)
}
