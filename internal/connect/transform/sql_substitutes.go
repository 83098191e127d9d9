package transform

import (
	"fmt"
	"slices"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/values/envelope"
	"github.com/millrace-io/millrace/internal/values/unavailable"
)

// A CDC source sends a substitute for a value that it lacks, such as an unchanged TOAST value, and names the column in a header. The Sql transform
// refuses to compute with a substitute, because no sink could recognize the result. When it renames such a column, it updates the header.

// substitutes has what the headers of a record say about its columns.
type substitutes struct {
	lost, unchanged []string
	placeholder     unavailable.Placeholder
}

// defaultPlaceholder also finds the placeholders of Debezium, which sends no header.
var defaultPlaceholder = unavailable.New(unavailable.Default)

// substitutesOf returns nil if the headers name no column.
func substitutesOf(headers []connect.Header) *substitutes {
	lost, unchanged := envelope.FieldsIn(headers, envelope.LostHeader), envelope.FieldsIn(headers, envelope.UnchangedHeader)
	if lost == nil && unchanged == nil {
		return nil
	}
	return &substitutes{lost, unchanged, envelope.PlaceholderOf(headers)}
}

// substituteError is the refusal of a record in which an expression needs a column that has a substitute.
type substituteError struct {
	column string
	why    refusal
}

func refuseSubstitute(column, why string) error { return &substituteError{column, refusal(why)} }

func (e *substituteError) Unwrap() error { return e.why }

func (e *substituteError) Error() string {
	return fmt.Sprintf("%s. Then pass this record and those like it with %s=skip, and send the rows again with `millrace capture copy`",
		e.why, unavailable.LostMode.Info().Name)
}

// LostColumn lets the task of a sink apply unavailable.LostMode.
func (e *substituteError) LostColumn() string { return e.column }

// check refuses a column whose value is a substitute. s may be nil.
func (s *substitutes) check(name string, v connect.Value) error {
	switch {
	case defaultPlaceholder.Is(v), s != nil && (slices.Contains(s.unchanged, name) || s.placeholder.Is(v)):
		return refuseSubstitute(name, fmt.Sprintf("an expression needs the column %s, whose large value an update has left out; %s",
			name, unavailable.Advice))
	case s != nil && slices.Contains(s.lost, name):
		return refuseSubstitute(name, fmt.Sprintf("an expression needs the column %s, whose value the source could not convert or fetch; "+
			"follow the source's finding", name))
	}
	return nil
}

// checkRenamedSubstitutes is for a row that does not match. An earlier transform may have renamed a lost column to one that the condition
// reads, and no sink would see the header of a record that is left out.
func (row *sqlRow) checkRenamedSubstitutes() error {
	if row.substitutes == nil {
		return nil
	}
	for _, name := range row.substitutes.lost {
		if row.indexOf(name) < 0 {
			return refuseSubstitute(name, fmt.Sprintf("the source could not convert or fetch the value of %s, which where may have read "+
				"under another name; follow the source's finding, or put Sql before the transform that renames or removes that column", name))
		}
	}
	return nil
}

// markFiltered sets envelope.FilteredHeader on a matching row that lacks unchanged TOAST values. The row may match the condition for the first
// time, and then no sink has those values.
func (row *sqlRow) markFiltered(r *connect.Record) {
	if row.substitutes != nil && row.substitutes.unchanged != nil || slices.ContainsFunc(row.values, defaultPlaceholder.Is) {
		r.Headers = withFieldsHeader(r.Headers, envelope.FilteredHeader, []string{"true"})
	}
}

// headersAfterSelect returns the headers of a record in which the substitutes have their new names. failed has the computed columns
// that are null for want of a result.
func (row *sqlRow) headersAfterSelect(r *connect.Record, failed []string) []connect.Header {
	if row.substitutes == nil && failed == nil {
		return r.Headers
	}
	headers := r.Headers
	for _, key := range [...]string{envelope.LostHeader, envelope.UnchangedHeader} {
		names := row.namesAfterSelect(envelope.FieldsIn(r.Headers, key), r.Key)
		if key == envelope.LostHeader {
			names = append(names, failed...)
		}
		headers = withFieldsHeader(headers, key, names)
	}
	return headers
}

// namesAfterSelect returns the names that some columns have after select. A name stays if the key has it, or if the row never had it.
func (row *sqlRow) namesAfterSelect(before []string, key connect.Datum) (names []string) {
	for _, name := range before {
		at := row.indexOf(name)
		if _, inKey := key.Field(name); inKey || at < 0 {
			names = append(names, name)
		}
		for _, out := range row.outputs {
			if out.computed == nil && out.from[0] == at && !slices.Contains(names, out.name) {
				names = append(names, out.name)
			}
		}
	}
	return names
}
