package jdbc

import (
	"bytes"
	"context"
	"math/bits"
	"slices"
	"strings"
	"time"
)

// PostgreSQL spends more on starting a statement than on storing a row, so neighbouring INSERTs with one plan become one statement. That has
// the same result only in a table that does nothing else at the end of a statement, and an upsert may have each key only once.
// Neighbouring DELETEs by a key of one column are joined too, unless a foreign key refers to their table, because it acts at that end.

// Each transaction prepares its statements again, at a cost for each parameter. So these limits are small, and the number of rows is a
// power of two.
const maxJoinedRows, maxJoinedParameters = 16, 2048

const cardinalityViolation = "21000"

// joining says whether the rows of a table can be joined.
type joining struct {
	inserts, deletions bool
	read               time.Time
}

// joinableQuery looks at a table and its partitions for rules, row-level security, the user's triggers, deferrable constraints, foreign
// keys to the table itself, and the user's STABLE functions in defaults and checks. These would see rows of later records, or miss those
// of earlier ones. The second column says that no trigger fires at a deletion, not even that of a foreign key.
const joinableQuery = `
WITH RECURSIVE tree(oid) AS (SELECT $1::oid UNION SELECT inhrelid FROM pg_inherits JOIN tree ON inhparent = tree.oid)
SELECT bool_and(relkind IN ('r', 'p') AND NOT relhasrules AND NOT relrowsecurity AND NOT EXISTS (
	SELECT FROM pg_trigger WHERE tgrelid = c.oid AND (NOT tgisinternal OR tgdeferrable OR tgconstrrelid IN (TABLE tree))) AND NOT EXISTS (
	SELECT FROM pg_depend JOIN pg_proc p ON refclassid = 'pg_proc'::regclass AND refobjid = p.oid
	WHERE provolatile = 's' AND (classid, objid) IN (
		SELECT tableoid, oid FROM pg_attrdef WHERE adrelid = c.oid UNION SELECT tableoid, oid FROM pg_constraint WHERE conrelid = c.oid))),
	bool_and(NOT EXISTS (SELECT FROM pg_trigger WHERE tgrelid = c.oid AND tgtype & 8 <> 0))
FROM tree JOIN pg_class c ON c.oid = tree.oid`

func (s *postgresWriter) mayJoin(ctx context.Context, st *statement) (bool, error) {
	t := st.table
	if time.Since(t.joining.read) > cascadesKept {
		rows, err := s.selectAll(ctx, []*statement{{table: t, head: joinableQuery, args: [][]byte{[]byte(t.id)}}})
		if err != nil {
			return false, err
		}
		t.joining = joining{inserts: rows[0][0] == "t", deletions: rows[0][0] == "t" && rows[0][1] == "t", read: time.Now()}
	}
	if st.deletesByKey() {
		return t.joining.deletions, nil
	}
	return t.joining.inserts, nil
}

// join returns the statements to send in place of all.
func (s *postgresWriter) join(ctx context.Context, all []*statement) (joined []*statement, _ error) {
	for len(all) > 0 {
		st, n := all[0], s.joinable(all)
		if n > 1 {
			if allowed, err := s.mayJoin(ctx, st); err != nil {
				return nil, err
			} else if !allowed {
				joined, all = append(joined, all[:n]...), all[n:]
				continue
			}
			st = s.joinRows(all[:n])
		}
		joined, all = append(joined, st), all[n:]
	}
	return joined, nil
}

// joinable returns how many of the first statements can become one, which is at least 1.
func (s *postgresWriter) joinable(all []*statement) int {
	p := all[0].plan
	deletes := all[0].deletesByKey()
	fits := func(st *statement) bool {
		return st.plan == p && (deletes && st.deletesByKey() || !deletes && st.tuple != "")
	}
	if p == nil || !fits(all[0]) {
		return 1
	}
	n, limit := 1, min(len(all), maxJoinedRows, maxJoinedParameters/len(p.columns))
	for ; n < limit && fits(all[n]); n++ {
		sameKey := func(earlier *statement) bool {
			return slices.EqualFunc(earlier.args[:p.keys], all[n].args[:p.keys], bytes.Equal)
		}
		if s.mode == "upsert" && !deletes && slices.ContainsFunc(all[:n], sameKey) {
			break
		}
	}
	return 1 << (bits.Len(uint(n)) - 1)
}

// deletesByKey reports whether a statement is a DELETE whose only condition is a key of one column, and whose result nobody needs.
func (st *statement) deletesByKey() bool {
	return st.plan != nil && st.row.action == remove && st.row.change == nil && st.plan.keys == 1 && len(st.args) == 1
}

func (s *postgresWriter) joinRows(rows []*statement) *statement {
	first := rows[0]
	p, width := first.plan, len(first.args)
	if p.joinedTuples[len(rows)] == "" {
		s.parameter(len(rows) * width)
		var tuples []string
		for row := range slices.Chunk(s.parameters[:len(rows)*width], width) {
			tuples = append(tuples, "("+strings.Join(row, ", ")+")")
		}
		if p.joinedTuples == nil {
			p.joinedTuples = map[int]string{}
		}
		p.joinedTuples[len(rows)] = strings.Join(tuples, ", ")
	}
	st := &statement{table: first.table, head: first.head, tuple: p.joinedTuples[len(rows)], tail: first.tail}
	if first.deletesByKey() {
		st.head, st.tail = first.head+" WHERE "+p.names[0]+" IN (", ")"
	}
	st.args = make([][]byte, 0, len(rows)*width)
	for _, row := range rows {
		st.args = append(st.args, row.args...)
	}
	return st
}
