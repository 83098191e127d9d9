package jdbc

import "strings"

// statement is the SQL for one row. INSERTs that differ only in their tuples can be sent as one statement.
type statement struct {
	table *target
	row   *row
	plan  *rowPlan // nil unless bind has made the arguments

	head, tuple, tail string   // the SQL before the tuple of values, that tuple, and the SQL after it
	guard             string   // a condition that fails an UPDATE or a DELETE whose key matches only by its collation
	args              [][]byte // in text form; nil is null

	matched int64 // how many rows an UPDATE or a DELETE has found
	// awaited makes sendAll wait for this statement's result before it sends the next. It is set after an attempt in which an upsert, sent
	// as an UPDATE, has found no row.
	awaited bool

	// cascades has the chains of foreign keys by which this DELETE could change rows in other tables of the sink. blockingKey checks them
	// before the statement is sent.
	cascades []cascade
}

func (st *statement) sql() string { return st.head + st.tuple + st.tail + st.guard }

// statement returns the SQL for a row, or nil if there is nothing to do. mode is the insert.mode for this row. It differs from the sink's
// own mode if an upsert is sent as an UPDATE.
func (s *sink) statement(t *target, r *row, mode string) (*statement, error) {
	st := &statement{table: t, row: r}
	if r.action != store && t.kind == "" { // the table does not exist, so there is nothing to delete
		return nil, nil
	}
	if r.action == removeAll {
		st.head = "DELETE FROM " + t.name // MySQL's TRUNCATE would end the transaction
		return st, nil
	}
	terms, err := s.bind(st)
	if err != nil {
		return nil, err
	}
	if r.action == store && mode != "update" {
		err := s.shapeInsert(t, st.plan)
		st.head, st.tuple, st.tail = st.plan.insertHead, st.plan.tupleOf(terms), st.plan.insertTail
		return st, err
	}
	names, keys := st.plan.names, st.plan.keys
	st.guard = s.collationGuard(t, st.plan, func(i int) string { return terms[i] })
	for i, name := range names {
		terms[i] = name + " = " + terms[i]
	}
	st.tail = " WHERE " + strings.Join(terms[:keys], " AND ")
	switch {
	case r.action == remove && r.change == nil: // a deletion, unless it belongs to a change of key whose new row lacks a value
		st.head = "DELETE FROM " + t.name
	case keys < len(names):
		st.head = "UPDATE " + t.name + " SET " + strings.Join(terms[keys:], ", ")
	case r.action == remove, mode != s.mode: // only finds out whether the row exists
		st.head = "UPDATE " + t.name + " SET " + names[0] + " = " + names[0]
	default:
		return nil, nil
	}
	return st, nil
}

// bind gives a statement the plan and the arguments of its row. It returns the SQL term of each value, in a slice that is valid until the
// next call.
func (s *sink) bind(st *statement) (terms []string, err error) {
	if st.plan, err = s.planOf(st.table, st.row); err != nil {
		return nil, err
	}
	terms = s.rowTerms[:0]
	for i := range st.row.fields {
		if !st.plan.fields[i].written {
			continue
		}
		f, column, name := &st.row.fields[i], st.plan.columns[len(terms)], st.plan.names[len(terms)]
		if err := s.checkGeometry(st.row, f, column, st.table); err != nil {
			return nil, columnError(name, err)
		}
		term, err := s.db.term(st, *f, column)
		if err != nil {
			return nil, columnError(name, err)
		}
		terms = append(terms, term)
	}
	s.rowTerms = terms
	return terms, nil
}

// columnError classifies the error of a column's value as a bad record, unless that error must fail the task.
func columnError(name string, err error) error {
	if classify(err) == fatal {
		return errorf(fatal, "the column %s: %w", name, err)
	}
	return errorf(badRecord, "the column %s: %w", name, err)
}

func nullKey(f field) error {
	return errorf(badRecord, "the field %q of the primary key is null", f.name)
}

func joinEach(names []string, separator string, f func(string) string) string {
	parts := make([]string, len(names))
	for i, name := range names {
		parts[i] = f(name)
	}
	return strings.Join(parts, separator)
}
