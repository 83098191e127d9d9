package jdbc

import (
	"strings"
)

// selection builds the source's queries. Rows are ordered by time, then by id; a layout has one of the two, or both.
type selection struct {
	*layout
	conditions []string
	args       [][]byte // in text form
}

// selectAfter starts a query for the rows after a position.
func (l *layout) selectAfter(p position) *selection {
	q := &selection{layout: l}
	id, changed := l.db.quote(l.id), l.changed()
	switch {
	case len(l.times) == 0:
		if p.idBound == atID {
			q.where(id + " > " + q.db.idTerm(q, p.id))
		} else {
			q.where(id + " IS NOT NULL")
		}
		if l.nanID { // they sort last: no row could follow them
			q.where(id + "::text NOT IN ('NaN', 'Infinity')")
		}
	case p.time == "":
	case l.id == "" || p.idBound == atNullID:
		q.where(changed + " > " + q.db.timeTerm(q, p.time))
	case p.idBound == beforeIDs:
		q.where(changed + " >= " + q.db.timeTerm(q, p.time))
	default:
		at := q.db.timeTerm(q, p.time)
		q.where(changed + " >= " + at + " AND (" + changed + " > " + at + " OR " + id + " > " + q.db.idTerm(q, p.id) + " OR " + id + " IS NULL)")
	}
	return q
}

// before leaves out the rows that were changed at this time or later. "" leaves out none.
func (q *selection) before(time string) *selection {
	if time != "" {
		q.where(q.changed() + " < " + q.db.timeTerm(q, time))
	}
	return q
}

// through leaves out the rows after a position.
func (q *selection) through(p position) *selection {
	id, changed := q.db.quote(q.id), q.changed()
	switch {
	case len(q.times) == 0:
		q.where(id + " <= " + q.db.idTerm(q, p.id))
	case p.idBound == atID:
		at := q.db.timeTerm(q, p.time)
		q.where(changed + " <= " + at + " AND (" + changed + " < " + at + " OR " + id + " <= " + q.db.idTerm(q, p.id) + ")")
	default:
		q.where(changed + " <= " + q.db.timeTerm(q, p.time))
	}
	return q
}

// rows returns the query for all selected rows, in order.
func (q *selection) rows() string { return q.sql(q.columns, " ASC") }

// newest returns the query for the columns that give the position of the last selected row.
func (q *selection) newest() string {
	var columns []string
	for _, name := range q.times {
		columns = append(columns, q.db.quote(name))
	}
	if q.id != "" {
		columns = append(columns, q.db.quote(q.id))
	}
	return q.sql(strings.Join(columns, ", "), " DESC") + " LIMIT 1"
}

func (q *selection) sql(columns, direction string) string {
	var order []string
	if len(q.times) > 0 {
		order = append(order, q.changed()+direction)
	}
	if q.nullsFirst {
		order = append(order, q.db.quote(q.id)+" IS NULL"+direction)
	}
	if q.id != "" {
		order = append(order, q.db.quote(q.id)+direction)
	}
	return "SELECT " + columns + " FROM " + q.from + " WHERE " + strings.Join(q.conditions, " AND ") + " ORDER BY " + strings.Join(order, ", ")
}

func (q *selection) where(condition string) { q.conditions = append(q.conditions, condition) }

// changed returns the expression for the time of a row's last change.
func (l *layout) changed() string {
	if len(l.times) == 1 { // COALESCE would hide the column's index
		return l.db.quote(l.times[0])
	}
	names := make([]string, len(l.times))
	for i, name := range l.times {
		names[i] = l.db.quote(name)
	}
	return "COALESCE(" + strings.Join(names, ", ") + ")"
}
