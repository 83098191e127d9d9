package query

import (
	"fmt"

	"github.com/millrace-io/millrace/internal/client/scan"
	"github.com/millrace-io/millrace/internal/sql/plan"
	"github.com/millrace-io/millrace/internal/values/completeness"
)

// noteBreak looks at each record of a table.
func (l *latest) noteBreak(r *scan.Record) {
	if text, has := headerText(r.Headers, completeness.Header); has && l.in.breaks != nil {
		l.in.breaks.Record(r.Partition, r.Offset, text)
	}
}

// dropGone removes the rows that a snapshot has lacked after a break.
func (l *latest) dropGone() {
	if l.in.breaks == nil || l.in.breaks.Floor() == 0 {
		return
	}
	for _, k := range l.all {
		if l.in.breaks.Gone(k.partition, k.offset, k.timestamp) {
			l.remove(k)
		}
	}
}

// breakProblems returns the breaks that affect the statement.
func (l *latest) breakProblems() []string {
	if l.in.breaks == nil {
		return nil
	}
	problems := l.in.breaks.Problems(func(column string) bool {
		for i := range l.slots {
			if l.in.ReadingOf(i, column) != plan.NotRead {
				return true
			}
		}
		return false
	})
	for i := range problems {
		problems[i] += fmt.Sprintf(" To accept the rows that the topic has, write %s with (history = 'partial').", l.in.tableName())
	}
	return problems
}
