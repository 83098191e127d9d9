package query

import (
	"encoding/json"
	"fmt"
	"slices"

	"github.com/millrace-io/millrace/internal/client/scan"
	"github.com/millrace-io/millrace/internal/sql/plan"
	"github.com/millrace-io/millrace/internal/values/completeness"
)

// markOf looks at each record of a table.
func (l *latest) markOf(r *scan.Record) *completeness.Mark {
	writer, _ := headerText(r.Headers, completeness.WriterHeader)
	state, _ := headerText(r.Headers, completeness.Header)
	if writer == "" && r.Value != nil && l.in.breaks.NeedsOrigins() {
		writer = string(l.in.originOf(r))
	}
	mark := l.in.breaks.Record(writer, state)
	if r.Value != nil {
		l.in.breaks.Saw(mark.Writer, r.Timestamp)
	}
	return mark
}

func (in *input) originOf(r *scan.Record) completeness.Writer {
	var event struct {
		Source struct{ Name, DB, Schema, Table string }
	}
	if json.Unmarshal(in.decode(r.Partition, in.visible(r), false, true).Value.Bytes, &event) != nil {
		return completeness.NoOrigin
	}
	return completeness.Origin(event.Source.Name, event.Source.DB, event.Source.Schema, event.Source.Table)
}

// dropGone removes the rows that a snapshot has lacked after a break. It reports whether it has kept rows that may be gone too.
func (l *latest) dropGone() (unknown bool) {
	if l.in.partial || !l.in.breaks.HasFloor() {
		return false
	}
	for _, k := range l.all {
		if k.values == nil {
			continue
		}
		switch l.in.breaks.Fate(*k.mark, k.timestamp) {
		case completeness.Gone:
			l.remove(k)
		case completeness.Unknown:
			unknown = true
		}
	}
	return unknown
}

// truncate applies a truncate event. It keeps the rows of other sources.
func (l *latest) truncate(by completeness.Writer) {
	isForeign := func(k *kept) bool { return k.values != nil && k.mark.Writer.IsForeignTo(by) }
	isShared := slices.ContainsFunc(l.all, isForeign)
	for _, k := range l.all {
		if !isForeign(k) {
			l.remove(k)
		}
	}
	if !isShared {
		l.release(l.indexSize + keptSize*len(l.all))
		l.all, l.index, l.indexSize, l.history.truncated = nil, make(map[string]*kept), 0, true
	}
}

// breakProblems returns the breaks that affect the statement.
func (l *latest) breakProblems(unknownRows bool) []string {
	if l.in.partial {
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
	if unknownRows {
		problems = append(problems, l.in.breaks.UnknownRows())
	}
	for i := range problems {
		problems[i] += fmt.Sprintf(" To accept the rows that the topic has, write %s with (history = 'partial').", l.in.tableName())
	}
	return problems
}
