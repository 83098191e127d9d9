package query

import (
	"bytes"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/internal/client/scan"
	"github.com/millrace-io/millrace/internal/sql/plan"
	"github.com/millrace-io/millrace/internal/system/amount"
	"github.com/millrace-io/millrace/internal/values/envelope"
	"github.com/millrace-io/millrace/internal/values/unavailable"
)

// absences follows the columns of captured() and table() whose change events do not have their values. PostgreSQL does not log a large
// (TOAST) value that an update leaves unchanged, so such a column keeps the value of the key's previous record.
type absences struct {
	// rows has the latest rows that lack a column's value. Each slice is indexed like the source's slots, and has the field name of each
	// such column.
	rows map[*kept][]string
}

// The forms of the placeholder in a column of text, bytes, an array or a map. Debezium's own events have no header that names it.
var (
	placeholderText, placeholderHex = []byte(unavailable.Default), []byte(hex.EncodeToString([]byte(unavailable.Default)))

	placeholders = []string{fmt.Sprintf("%q", placeholderText), fmt.Sprintf(`"\\x%s"`, placeholderHex),
		fmt.Sprintf("[%q]", placeholderText), fmt.Sprintf(`["\\x%s"]`, placeholderHex), fmt.Sprintf("{%q:%[1]q}", placeholderText)}
	// placeholderContents has the first two as a row has them.
	placeholderContents = []string{unavailable.Default, `\x` + string(placeholderHex)}
)

// namesIn returns the fields that a header names.
func namesIn(r *scan.Record, header string) []string {
	if text, has := headerText(r.Headers, header); has {
		return strings.Split(text, ",")
	}
	return nil
}

// readingOf says how a column reads an entry of a header. Any field may have the substitute of a lost value that a transform has moved.
func (in *input) readingOf(index int, entry string, lost []string) plan.Reading {
	if strings.HasPrefix(entry, envelope.MovedPrefix) && slices.Contains(lost, entry) && in.NamesField(index) {
		return plan.ReadAsMember
	}
	return in.ReadingOf(index, entry)
}

// withPlaceholder returns the fields of a row that have the placeholder.
func withPlaceholder(value *plan.Datum) (names []string) {
	if value.Form == plan.Filled {
		for name, content := range value.Targets.Contents() {
			if len(content) >= len(placeholderText) && (slices.Contains(placeholderContents, content) || slices.Contains(placeholders, content)) {
				names = append(names, name)
			}
		}
		return names
	}
	var fields map[string]json.RawMessage
	row := value.Bytes
	if !bytes.Contains(row, placeholderText) && !bytes.Contains(row, placeholderHex) || json.Unmarshal(row, &fields) != nil {
		return nil
	}
	for _, name := range slices.Sorted(maps.Keys(fields)) {
		if slices.Contains(placeholders, string(fields[name])) {
			names = append(names, name)
		}
	}
	return names
}

// complete takes the row of the record that was decoded last, before it replaces the values of k. It fills in unchanged values, and
// makes the other absent ones null.
func (a *absences) complete(q *Query, in *input, r *scan.Record, k *kept, row Row, slots []int) error {
	unchanged, lost := append(namesIn(r, envelope.UnchangedHeader), withPlaceholder(&in.decoded.Value)...), namesIn(r, envelope.LostHeader)
	before := a.forget(q, k)
	var lacking []string
	var previous Row
	for _, field := range slices.Concat(unchanged, lost) {
		for i, slot := range slots {
			reading := in.readingOf(i, field, lost)
			switch isField := reading.IsColumn(); {
			case reading == plan.NotRead:
			case reading == plan.ReadInWhole && !in.captured && !q.cfg.Strict: // an ad-hoc table() shows a whole record as it is
			case isField && slices.Contains(unchanged, field) && k.values != nil && (before == nil || before[i] == ""):
				if previous == nil {
					previous = make(Row, len(row))
					plan.Unpack(k.values, previous, slots)
				}
				row[slot] = previous[slot]
			default:
				if lacking == nil {
					lacking = make([]string, len(slots))
				}
				if lacking[i] = field; isField {
					row[slot] = plan.Value{}
				}
			}
		}
	}
	if lacking == nil {
		return nil
	}
	if a.rows == nil {
		a.rows = make(map[*kept][]string)
	}
	a.rows[k] = lacking
	return q.meter.Keep(lackingSize(lacking))
}

func lackingSize(lacking []string) int {
	size := entrySize + listSize
	for _, field := range lacking {
		size += 16 + plan.Allocated(len(field))
	}
	return size
}

// forget is for a row that is replaced or removed. It returns what the row lacked.
func (a *absences) forget(q *Query, k *kept) []string {
	lacking := a.rows[k]
	if lacking != nil {
		delete(a.rows, k)
		q.release(lackingSize(lacking))
	}
	return lacking
}

// problems takes all rows in their order.
func (a *absences) problems(in *input, all []*kept) []string {
	if len(a.rows) == 0 {
		return nil
	}
	first := all[slices.IndexFunc(all, func(k *kept) bool { return a.rows[k] != nil })]
	at := recordPosition{in, first.partition, first.offset}
	return []string{lackOfValues("Rows of "+in.tableName(), int64(len(a.rows)), slices.Max(a.rows[first]), at)}
}

// substitutes counts the records of a stream in which the statement reads a value that stands in for one which CDC lacks.
type substitutes struct {
	count int64
	first recordPosition
	field string // of the first record
}

// add looks at a record that has filled so many slots. An ad-hoc query may show records as they are, so only a lost value that it names
// counts: that is a zero or a null, whereas a TOAST placeholder is recognizable.
func (s *substitutes) add(q *Query, in *input, r *scan.Record, slots int) {
	lost := namesIn(r, envelope.LostHeader)
	fields, threshold := lost, plan.ReadAsMember
	if q.cfg.Strict {
		fields, threshold = slices.Concat(lost, namesIn(r, envelope.UnchangedHeader)), plan.ReadInWhole
	}
	for _, field := range fields {
		for i := range slots {
			if in.readingOf(i, field, lost) < threshold {
				continue
			}
			if s.count++; s.count == 1 {
				s.first, s.field = q.at, field
			}
			return
		}
	}
}

func (s *substitutes) problems(in *input) []string {
	if s.count == 0 {
		return nil
	}
	return []string{lackOfValues("Records of "+in.name, s.count, s.field, s.first)}
}

func lackOfValues(subject string, count int64, field string, at recordPosition) string {
	return fmt.Sprintf("%s lack a value that change data capture could not convert or fetch (%s), such as %.40q at %s. "+
		"`millrace connect explain` names the remedy; a statement that does not read such a column is complete.",
		subject, amount.Grouped(count), strings.TrimPrefix(field, envelope.MovedPrefix), at)
}
