package query

import (
	"context"
	"fmt"

	"github.com/millrace-io/millrace/internal/client/scan"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/sql/plan"
	"github.com/millrace-io/millrace/internal/sql/syntax"
)

// Filter is a condition on the records of a topic, for a caller that reads them itself. One goroutine uses it at a time.
type Filter struct {
	in        *input
	plan      *plan.Plan
	condition *syntax.Expr
	row       Row
	failed    tally
	slow      *scan.Meter // times the current record once it has turned out to be slow; nil until then
}

// NewTableFilter prepares the condition of a WHERE clause for a topic. Its errors are those of Prepare. The time and the memory of the
// budget are for each record.
func NewTableFilter(ctx context.Context, cfg Config, table syntax.Table, text string) (*Filter, error) {
	condition, err := syntax.ParseCondition(text)
	if err != nil {
		return nil, err
	}
	cfg.ByValue = true // a search must also find the records whose fields have other types than in the newest ones
	q, err := prepare(ctx, cfg, &syntax.Select{Source: text, From: []syntax.Table{table}, Where: condition, Limit: -1})
	if err != nil {
		return nil, err
	}
	f := &Filter{in: q.inputs[0], plan: q.plan, condition: condition, row: make(Row, q.plan.Width)}
	q.limitRows(ctx, func() error {
		if f.slow == nil {
			f.slow = cfg.Budget.Start()
		}
		return f.slow.Late()
	})
	return f, nil
}

// Bounds returns the ranges outside of which no record matches.
func (f *Filter) Bounds() *plan.Bounds { return &f.in.Bounds }

// Match reports whether the condition is true of a record, which the caller has masked. If the condition cannot be computed, the record
// does not match, and Problems says so.
func (f *Filter) Match(partition int32, r *record.Record) bool {
	in, holds := f.in, false
	err := in.Fill(f.row, in.decodeColumns(partition, r, f.row))
	if err == nil {
		holds, err = in.Filter.Holds(f.row)
	}
	f.plan.Account.Reset()
	if f.slow = nil; err != nil {
		f.failed.add(recordPosition{in, partition, r.Offset}, err)
	}
	return holds
}

// FieldSpans returns where the fields of the condition stand in the JSON of a value.
func (f *Filter) FieldSpans(json []byte) [][2]int { return plan.FieldSpans(f.condition, json) }

// Problems returns a sentence about the first record that could not be evaluated since the last call, if there was one.
func (f *Filter) Problems() []string {
	first := f.failed
	if f.failed = (tally{}); first.count == 0 {
		return nil
	}
	return []string{sentence(fmt.Errorf("records for which the condition cannot be computed are left out, such as that at %s: %w", first.at, first.why))}
}

// Notes returns hints, such as a field that no record had.
func (f *Filter) Notes() []string { return append(f.in.decoder.Notes(), f.plan.Notes()...) }
