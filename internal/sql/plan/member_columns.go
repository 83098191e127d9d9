package plan

import (
	"slices"

	"github.com/millrace-io/millrace/internal/sql/syntax"
)

// A declared member of a field that is a record, such as after.amount, has a column of its own. A decoder can then write it into the row,
// and need not make JSON of the record.

// maxMemberColumns bounds those of one field, because Fill searches the field's JSON for each.
const maxMemberColumns = 32

// memberColumn returns the column of a.b, whose type is t and whose a is compiled. It returns nil if b must be looked up in a.
// That is so in a table, where the previous row may replace a.
func (s scope) memberColumn(e *syntax.Expr, t Type) *column {
	if s.grouped || t.ID == TypeDynamic || t.declared == nil {
		return nil
	}
	ref, is := s.reference(e.Args[0])
	parent := s.columns[ref]
	if !is || parent == nil || parent.part != partField || parent.typ.ID != TypeRecord || ref.source.Latest {
		return nil
	}
	if c := parent.memberColumn(nameOf(e)); c != nil || len(parent.members) == maxMemberColumns {
		return c
	}
	c := &column{source: ref.source, part: partMember, name: nameOf(e), slot: s.Width, typ: t, parent: parent}
	parent.members, ref.source.columns = append(parent.members, c), append(ref.source.columns, c)
	s.Width++
	return c
}

func (c *column) memberColumn(n name) *column {
	if i := slices.IndexFunc(c.members, func(m *column) bool { return m.name == n }); i >= 0 {
		return c.members[i]
	}
	return nil
}

// Split takes the names of the members of a field that is a record, and returns the columns that read each. The decoder must then call
// SetRecord, and fill those. It returns nil if the statement needs more of the field, so that the decoder must write its JSON.
func (t Target) Split(names []string) [][]Target {
	c := t.column
	needsJSON := func(m *namedField) bool { return c.memberColumn(m.name) == nil || m.members != nil || m.element != nil }
	if t.Members() == nil || c.typ.ID != TypeRecord || c.field.asText != nil || slices.ContainsFunc(c.field.members, needsJSON) {
		return nil
	}
	byMember := make([][]Target, len(names))
	for _, m := range c.members {
		if at := m.name.index(names); at >= 0 {
			byMember[at] = append(byMember[at], Target{t.of, m})
		}
	}
	t.of.split = append(t.of.split, c)
	return byMember
}

// SetRecord begins a field that is split, or makes it null. Its members are null until they are set.
func (t Target) SetRecord(isNull bool) {
	if *t.slot() = (Value{Kind: JSON, s: "{}"}); isNull {
		t.SetNull()
	}
	for _, m := range t.column.members {
		t.of.Row[m.slot] = Value{}
	}
}
