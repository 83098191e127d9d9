package jdbc

import (
	"slices"
	"strings"

	"github.com/millrace-io/millrace/connect"
)

// MySQL's default collations treat a, A and á as the same key, so a record would overwrite or delete the row of another key. Most such
// tables never get two such keys, and the sink therefore fails only at a statement that has found such a row.

var keyCollationMode = connect.Optional("key.collation.mode", "exact",
	"What happens in MySQL if a record's key differs from a row's, and the column's collation takes them as equal, as it may a and A: "+
		"the task fails (exact), or the record changes that row (column). Only Millrace has this key.", connect.OneOf("exact", "column"))

// collationMark appears in the error of collationGuard.
const collationMark = "18446744073709551614"

// collationError explains the error that collationGuard causes. The server does not say which of the statements has caused it.
func collationError(all []*statement) error {
	var tables []string
	for _, st := range all {
		if strings.Contains(st.tail+st.guard, collationMark) && !slices.Contains(tables, st.table.name) {
			tables = append(tables, st.table.name)
		}
	}
	return errorf(fatal, "the table %s has a row whose key differs from a record's only in case or accents. The key's collation ignores "+
		"that, so the record would change the row of another key. Give the key's columns a binary collation, such as utf8mb4_bin. "+
		"If such keys mean the same row, set key.collation.mode=column", strings.Join(tables, " or "))
}

// collationGuard returns a further condition that is always true, but overflows in a row that matches only by its collation. It returns ""
// if no column of the key has such a collation. value returns the SQL with which a column of the key is compared.
func (s *sink) collationGuard(t *target, p *rowPlan, value func(column int) string) string {
	ignoresCase := func(column string) bool { return t.columns[column].anyCase }
	if !slices.ContainsFunc(p.columns[:p.keys], ignoresCase) || keyCollationMode.Get(s.c) == "column" {
		return ""
	}
	var matches, differences []string
	for i, name := range p.names[:p.keys] {
		matches = append(matches, name+" = "+value(i))
		if ignoresCase(p.columns[i]) {
			differences = append(differences, "CONVERT("+name+" USING utf8mb4) COLLATE utf8mb4_bin <> CONVERT("+value(i)+" USING utf8mb4)")
		}
	}
	return " AND " + collationMark + " + 2 * ((" + strings.Join(matches, " AND ") + " AND (" + strings.Join(differences, " OR ") + ")) IS TRUE)"
}
