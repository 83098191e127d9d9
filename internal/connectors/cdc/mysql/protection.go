package mysql

import (
	"slices"
	"strings"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connectors/cdc/capture"
	"github.com/millrace-io/millrace/internal/connectors/cdc/statement"
	"github.com/millrace-io/millrace/internal/values/envelope"
)

// protections lets masks and exclusions follow their columns. Its JSON is part of stored offsets.
type protections struct {
	Renames renames         `json:"renames,omitempty"`
	Layouts capture.Layouts `json:"layouts,omitempty"`
}

// rename is DDL that may make a mask or an exclusion no longer match its columns. Its JSON is part of stored offsets.
// It has either two names of a table, or two of a column.
type rename struct {
	From  string `json:"from"` // DATABASE.TABLE or DATABASE.TABLE.COLUMN
	To    string `json:"to"`
	Table bool   `json:"of_table,omitempty"`
	// Unprotected marks a column that no rule names. It counts only if its table replaces one in which the column is protected.
	Unprotected bool `json:"unprotected,omitempty"`
}

// renames is immutable.
type renames []rename

// maxRenames limits the space that renames take in the offset.
const maxRenames = 500

// with returns the list with one more rename. At maxRenames, it frees space by forgetting the oldest rename of an unprotected column, or
// else of a table.
func (all renames) with(r rename) renames {
	if slices.Contains(all, r) {
		return all
	}
	if len(all) >= maxRenames {
		oldest := slices.IndexFunc(all, func(r rename) bool { return r.Unprotected })
		if oldest < 0 && r.Unprotected {
			return all
		}
		if oldest < 0 {
			oldest = max(0, slices.IndexFunc(all, func(r rename) bool { return r.Table }))
		}
		all = slices.Concat(all[:oldest], all[oldest+1:])
	}
	return append(slices.Clip(all), r)
}

// original returns the table of which gh-ost or pt-online-schema-change has made this copy, or else the table itself.
func (r relation) original() relation {
	if shadow.MatchString(r.Name) {
		r.Name = strings.TrimLeft(r.Name[:strings.LastIndexByte(r.Name, '_')], "_")
	}
	return r
}

// former returns the names that a column may have had. It ignores the order of the renames, which can only protect more.
func (all renames) former(table relation, column string) (names []string) {
	add := func(name string) {
		if !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	follow := func(name string) {
		at := strings.LastIndexByte(name, '.')
		for _, r := range all {
			switch {
			case r.Table && r.To == name[:max(at, 0)]:
				add(r.From + name[max(at, 0):])
			case !r.Table && !r.Unprotected && strings.EqualFold(r.To, name):
				add(r.From)
			}
		}
	}
	if original := table.original(); original != table {
		add(original.String() + "." + column)
	}
	follow(table.String() + "." + column)
	for i := 0; i < len(names); i++ {
		follow(names[i])
	}
	return names
}

// formerNames is renames.former for a column of records. Truncation does not apply to a column that is neither a string nor bytes.
func (f *format) formerNames(table relation, c envelope.Column) []string {
	names := f.protected.Renames.former(table, c.Name)
	if c.Schema == nil || c.Schema.Type() == connect.TypeString || c.Schema.Type() == connect.TypeBytes && c.Schema.Name() == "" {
		return names
	}
	return slices.DeleteFunc(names, func(name string) bool { return !f.frame.Protects(name, false) })
}

// protects reports whether a setting names a column by its present name or a former one. Truncation counts only for text.
func (f *format) protects(table relation, column string, text bool) bool {
	names := append(f.protected.Renames.former(table, column), table.String()+"."+column)
	return slices.ContainsFunc(names, func(name string) bool { return f.frame.Protects(name, text) })
}

// forgetUnprotected drops the renames of columns that no setting protects any more. Without it: 1. the user removes a former name from a
// setting to publish its column, 2. the next migration needs the same pattern, 3. the first column is withheld again.
func (f *format) forgetUnprotected() {
	f.protected.Renames = slices.DeleteFunc(slices.Clone(f.protected.Renames), func(r rename) bool {
		parts := strings.SplitN(r.From, ".", 3)
		return !r.Table && !r.Unprotected && len(parts) == 3 && !f.protects(relation{parts[0], parts[1]}, parts[2], true)
	})
}

// protectRebuilt applies the renames of a copy's columns to the table whose name the copy takes.
func (s *stream) protectRebuilt(rebuilt, table relation) {
	prefix := rebuilt.String() + "."
	for _, r := range s.Renames {
		if column, own := strings.CutPrefix(r.From, prefix); own && r.Unprotected && s.protects(table, column, true) {
			s.Renames = s.Renames.with(rename{From: table.String() + "." + column, To: table.String() + "." + strings.TrimPrefix(r.To, prefix)})
		}
	}
}

// noteRenames takes each statement, also one about a table that is not captured: it may be the copy that replaces a captured one.
func (s *stream) noteRenames(st statement.Statement) {
	if !s.frame.HasProtections() || len(st.Tables) == 0 {
		return
	}
	table := relationOf(st.Tables[0]).original()
	for _, c := range st.Columns {
		if c.From == "" || c.From == c.To {
			continue
		}
		if c.To != "" {
			r := rename{From: table.String() + "." + c.From, To: table.String() + "." + c.To, Unprotected: !s.protects(table, c.From, true)}
			s.Renames = s.Renames.with(r)
		}
		s.alterLayout(table, c)
	}
	for _, r := range st.Renames {
		from, to := relationOf(r.From).original(), relationOf(r.To).original()
		continues := slices.ContainsFunc(s.Renames, func(earlier rename) bool { return earlier.To == from.String() })
		if from != to && (continues || s.captures(from) || s.captures(to)) {
			s.Renames = s.Renames.with(rename{From: from.String(), To: to.String(), Table: true})
			s.protectRebuilt(from, to)
		}
	}
}

// capturesColumn reports whether records have a column.
func (s *stream) capturesColumn(r relation, column string) bool {
	return s.frame.CapturesColumn(r.Database, r.Name, column) && !s.frame.Withholds(r.String()+"."+column, s.Renames.former(r, column))
}
