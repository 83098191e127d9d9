package jdbc

import (
	"slices"
	"strings"
)

// rowPlan caches the columns and the SQL that all rows with the same fields share in one table. It is discarded with its target, which is
// read again when the table changes.
type rowPlan struct {
	fields   []plannedField // of the rows, in their order
	complete bool           // the table has a column for each field

	columns, names []string // that are written, without and with quotes; those of the key come first
	keys           int

	insertHead, insertTail string // "" until a row is inserted
	// terms are those of the last row that was inserted, and tuple is their SQL. In PostgreSQL they are parameters, so all rows share them.
	terms []string
	tuple string
	// joinedTuples has the parameters of several rows, by their number: see postgres_join.go.
	joinedTuples map[int]string
}

type plannedField struct {
	name             string
	key, unavailable bool
	written          bool
}

// maxPlans bounds the plans of a table, because each record without a schema can have other fields.
const maxPlans = 16

// knownPlan returns nil if the table has no plan for the fields of a row.
func (t *target) knownPlan(r *row) *rowPlan {
	for _, p := range slices.Backward(t.plans) {
		if p.fits(r) {
			return p
		}
	}
	return nil
}

func (p *rowPlan) fits(r *row) bool {
	if len(p.fields) != len(r.fields) {
		return false
	}
	for i := range r.fields {
		if f, known := &r.fields[i], &p.fields[i]; f.name != known.name || f.key != known.key || f.unavailable != known.unavailable {
			return false
		}
	}
	return true
}

// planOf finds the columns for the fields of a row, unless an earlier row has had the same fields.
func (s *sink) planOf(t *target, r *row) (*rowPlan, error) {
	if p := t.knownPlan(r); p != nil {
		return p, nil
	}
	p, taken := &rowPlan{complete: true}, map[string]bool{}
	for _, f := range r.fields {
		column, exists := s.db.column(t, f.name) // a null without a schema may lack one
		if !exists && f.key {
			return nil, nullKey(f)
		}
		if f.unavailable && s.mode == "insert" {
			// Verdict: harmless.
			s.warnOnce(r, column, incomplete)
		}
		generated := s.mapper.events != nil && !f.key && t.columns[column].generated // the table has the definition of its source
		written := exists && !f.unavailable && !generated
		p.fields, p.complete = append(p.fields, plannedField{f.name, f.key, f.unavailable, written}), p.complete && exists
		if !written {
			continue
		}
		if taken[column] {
			return nil, errorf(badRecord, "two fields map to the column %s", s.db.quote(column))
		}
		taken[column] = true
		p.columns, p.names = append(p.columns, column), append(p.names, s.db.quote(column))
		if f.key {
			p.keys++
		}
	}
	if len(p.columns) == 0 {
		return nil, errorf(badRecord, "all fields are null, and the table has no column for any of them")
	}
	if len(t.plans) == maxPlans {
		t.plans = slices.Delete(t.plans, 0, 1)
	}
	t.plans = append(t.plans, p)
	return p, nil
}

// shapeInsert gives a plan the parts of an INSERT around the values.
func (s *sink) shapeInsert(t *target, p *rowPlan) (err error) {
	if p.insertHead != "" {
		return nil
	}
	values := ") VALUES "
	var updated []string
	for i, column := range p.columns {
		if t.columns[column].identity {
			values = ") OVERRIDING SYSTEM VALUE VALUES "
		} else if i >= p.keys {
			updated = append(updated, p.names[i])
		}
	}
	if s.mode == "upsert" {
		guard := s.collationGuard(t, p, func(i int) string { return "VALUES(" + p.names[i] + ")" })
		if p.insertTail, err = s.db.onConflict(t, p.names[:p.keys], updated, guard); err != nil {
			return err
		}
	}
	p.insertHead = "INSERT INTO " + t.name + " (" + strings.Join(p.names, ", ") + values
	return nil
}

func (p *rowPlan) tupleOf(terms []string) string {
	if !slices.Equal(terms, p.terms) {
		p.terms, p.tuple = append(p.terms[:0], terms...), "("+strings.Join(terms, ", ")+")"
	}
	return p.tuple
}
