package jdbc

import (
	"context"
	"slices"

	"github.com/millrace-io/millrace/internal/values/unavailable"
)

var placeholderKey = unavailable.Key("Such a field leaves its column as it is.")

const (
	incomplete = "a new row lacks a large value that its change event does not have; " + unavailable.Advice
	inherited  = "a key has changed to one that the table has, and the large value there may be that of another row; " + unavailable.Advice
)

// KeepsUnchanged implements task.Keeper. A sink that appends has no stored value to keep.
func (s *sink) KeepsUnchanged() bool { return s.mode != "insert" && s.mapper.mode != "kafka" }

// UnwrapsEvents implements task.Unwrapper.
func (s *sink) UnwrapsEvents() bool { return s.mapper.events != nil }

// modeOf returns the insert.mode of a row. An upsert that lacks values is an update first: both databases check NOT NULL before
// they look for the existing row.
func (s *sink) modeOf(r *row) string {
	if s.mode == "upsert" && slices.ContainsFunc(r.fields, func(f field) bool { return f.unavailable }) {
		return "update"
	}
	return s.mode
}

// removedBy reports whether one of the later statements deletes a row. Records that come again after a crash update such rows.
func removedBy(later []*statement, r *row) bool {
	return slices.ContainsFunc(later, func(st *statement) bool {
		key := st.row.fields // none for removeAll
		return st.row.action != store && st.row.table == r.table &&
			slices.EqualFunc(key, r.fields[:min(len(key), len(r.fields))], func(a, b field) bool { return a.value.Equal(b.value) })
	})
}

// insertIncomplete inserts a row that lacks an unchanged TOAST value, after its update has found no row. The row's deletion may be in a
// later batch, so this is only a warning. After a change of the key, the value is certainly lost. It is also lost for a row that begins to
// match a filter, and unavailable.LostMode decides that case.
func (s *sink) insertIncomplete(ctx context.Context, t *target, r *row) error {
	key := unavailable.LostMode.Info().Name
	mode := unavailable.LostMode.Get(s.c)
	for _, f := range r.fields {
		switch {
		case !f.unavailable:
		case r.filtered && mode == "skip":
			// Verdict: harmless.
			s.t.ReportLoss(tableLoss(r, "unavailable "+f.name, "lacks rows that began to match a filter with an update that left out "+
				"the large value of %s; %s.", f.name, unavailable.Advice))
			return nil
		case r.filtered && mode != "write":
			return errorf(fatal, "a row begins to match a filter, and its update has left out the large value of the column %q; "+
				"give the source's table REPLICA IDENTITY FULL, pass this record and those like it with %s=skip, "+
				"and send the rows again with `millrace capture copy`", f.name, key)
		case r.rekeyed:
			return errorf(badRecord, "the key of the row has changed, and the record lacks the value of the column %q; "+
				"copy the row from the source's table, and give that table REPLICA IDENTITY FULL", f.name)
		}
	}
	// Verdict: harmless.
	s.warnUnavailable(r, incomplete)
	st, err := s.statement(t, r, "upsert")
	if err == nil {
		err = s.db.send(ctx, []*statement{st})
	}
	return err
}

// warnUnavailable warns about each column whose value a row lacks.
func (s *sink) warnUnavailable(r *row, text string) {
	for _, f := range r.fields {
		if f.unavailable {
			s.warn(r, f.name, text)
			// Verdict: harmless.
			s.t.ReportLoss(tableLoss(r, "unavailable "+f.name, "may have wrong values in the column %s: %s.", f.name, text))
		}
	}
}
