package transform

import (
	"errors"
	"fmt"
	"sync"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connect/convert"
	"github.com/millrace-io/millrace/internal/sql/plan"
	"github.com/millrace-io/millrace/internal/values/envelope"
)

var (
	sqlWhere = connect.Optional("where", "", "A condition of `millrace sql` on the columns of the value, such as status = 'paid'.",
		connect.NullDefault(), connect.Importance("HIGH"))
	sqlSelect = connect.Optional("select", "*",
		"The columns of the new value. A computed column needs a cast and a name, as in (amount * 0.19)::numeric(12,2) as tax.",
		connect.Importance("HIGH"))
	sqlUnmatched = connect.Optional("unmatched", "", "Required with where: what a record becomes if the condition is false or null. "+
		"tombstone deletes the row of its key in the sink, and is for rows that change. drop leaves it out, and is for events.",
		connect.NullDefault(), connect.Importance("HIGH"), connect.OneOf("drop", "tombstone"))

	sql = connect.TransformClass{
		Class: "io.millrace.connect.transforms.Sql", Aliases: []string{"Sql"}, Version: "1.0", New: newSQL,
		Doc:    "Filters records, and selects or computes their columns, with SQL expressions. The value keeps its schema.",
		Config: connect.ConfigDef{sqlWhere, sqlSelect, sqlUnmatched},
	}
)

// These constants limit the memory and the steps that the expressions may use for one record.
const sqlRecordBytes, sqlRecordSteps = 64 << 20, 1 << 28

// sqlTransform implements the Sql transform.
type sqlTransform struct {
	convert.Losses
	statement
	tombstones   bool
	givesSchemas bool
	layouts      memo[*layout]

	mu    sync.Mutex      // guards casts, and the buffers of the expressions
	casts *connect.Schema // see castSchema
}

func newSQL(c connect.Config) (connect.Transform, error) {
	switch filters := sqlWhere.IsSet(c); {
	case !filters && !sqlSelect.IsSet(c):
		return nil, errors.New("Sql needs where, select or both")
	case filters && !sqlUnmatched.IsSet(c):
		return nil, errors.New("where needs the setting unmatched: tombstone if rows change, so that a row that stops matching is deleted " +
			"in the sink, or drop for events that never change")
	case !filters && sqlUnmatched.IsSet(c):
		return nil, errors.New("unmatched has no effect without where")
	}
	t := &sqlTransform{tombstones: sqlUnmatched.Get(c) == "tombstone"}
	if sqlWhere.IsSet(c) {
		if err := t.compileWhere(sqlWhere.Get(c)); err != nil {
			return nil, fmt.Errorf("where: %w", err)
		}
	}
	if err := t.compileSelect(sqlSelect.Get(c)); err != nil {
		return nil, fmt.Errorf("select: %w", err)
	}
	t.scalars.Account.Bytes, t.scalars.Account.Steps = sqlRecordBytes, sqlRecordSteps
	return t, nil
}

func (t *sqlTransform) Apply(r *connect.Record) (keep bool, err error) {
	if r.Value.IsNull() {
		return true, nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.scalars.Account.Reset()
	l, err := t.layoutOf(r.Value)
	switch {
	case err != nil:
		return t.withhold(r, err)
	case l.kind == notice, l.kind == changeEvent && isTruncation(r.Value):
		return true, nil
	case l.kind == changeEvent:
		return false, connect.Fatal(errors.New("Sql needs rows, and the record is a change event. Put ExtractNewRecordState before it"))
	}
	t.scalars.LostTypes.Seen = r.Value.Schema == nil && envelope.FieldsIn(r.Headers, plan.CDCHeader) != nil
	row := sqlRow{layout: l, values: valuesOf(r.Value), substitutes: substitutesOf(r.Headers)}
	if t.where != nil {
		switch matches, err := row.matches(); {
		case err != nil:
			return t.withhold(r, err)
		case !matches && t.tombstones && r.Key.IsNull():
			return t.withhold(r, refusal("it does not match, and has no key for a tombstone; set unmatched=drop, or put ValueToKey first"))
		case !matches:
			r.Value = connect.Datum{}
			return t.tombstones, nil
		}
		row.markFiltered(r)
	}
	if t.selectsAll() {
		return true, nil
	}
	return t.project(r, &row)
}

func isTruncation(event connect.Datum) bool {
	op, _ := event.Field("op")
	return op.Str() == "t"
}

func (row *sqlRow) matches() (bool, error) {
	defer clear(row.where.operands)
	if err := row.fill(row.where, row.whereFrom); err != nil {
		return false, err
	}
	holds, err := row.where.Eval.Holds(row.where.operands)
	if err != nil {
		return false, fmt.Errorf("where: %w", refuseAmbiguity(err))
	}
	if !holds {
		return false, row.checkRenamedSubstitutes()
	}
	return true, nil
}

// project replaces the value by the columns of select.
func (t *sqlTransform) project(r *connect.Record, row *sqlRow) (keep bool, _ error) {
	values := make([]connect.Value, len(row.outputs))
	var failed []string
	for i := range row.outputs {
		out := &row.outputs[i]
		if out.computed == nil {
			values[i] = row.values[out.from[0]]
			continue
		}
		var err error
		if values[i], err = out.compute(row); err == nil {
			continue
		}
		if inSink(r) {
			return t.withhold(r, fmt.Errorf("select: the column %s: %w", out.name, err))
		}
		failed = append(failed, out.name)
		// Verdict: stops: A running source leaves the record out, or marks the number so that sinks stop.
		t.Lose(r.Topic, "null by Sql", fmt.Sprintf("have a null in the column %s, at which sinks stop, because %s. %s",
			out.name, causeWithoutValues(err), sqlSourceRemedy))
	}
	r.Headers = row.headersAfterSelect(r, failed)
	r.Value = row.datumOf(values)
	return true, nil
}

func (out *output) compute(row *sqlRow) (connect.Value, error) {
	if out.refused != nil {
		return connect.Value{}, out.refused
	}
	e := out.computed
	defer clear(e.operands)
	if err := row.fill(e, out.from); err != nil {
		return connect.Value{}, err
	}
	v, err := e.Eval(e.operands)
	if err != nil || v.Kind == plan.Null {
		return connect.Value{}, refuseAmbiguity(err)
	}
	result, err := e.result.convert(v)
	if err != nil || row.schema != nil {
		return result, err
	}
	return connect.ParseJSON(v.AppendJSON(nil)) // without a schema, the bytes of a decimal and the count of a time would mean nothing
}

// refusal says why the settings do not fit a record. It has none of the record's values.
type refusal string

func (r refusal) Error() string { return string(r) }

// refuseAmbiguity returns a refusal for an expression whose result may be another in PostgreSQL, or else err.
func refuseAmbiguity(err error) error {
	if text := plan.AmbiguityOf(err); text != "" {
		return refusal(text)
	}
	return err
}

const sqlSourceRemedy = "Correct the transform or the rows, and send the rows again, for CDC with `millrace capture copy`."

// withhold handles a record that has no right result. In a sink, a refusal fails the task: it may hold for all later records, which
// errors.tolerance=all would then lose. A source leaves the record out with a finding; see inSink.
func (t *sqlTransform) withhold(r *connect.Record, err error) (keep bool, _ error) {
	switch _, refused := errors.AsType[refusal](err); {
	case !inSink(r):
		// Verdict: stops: A running source leaves the record out, or marks the number so that sinks stop.
		t.Lose(r.Topic, "withheld by Sql", fmt.Sprintf("were left out by Sql, because %s. %s", causeWithoutValues(err), sqlSourceRemedy))
		return false, nil
	case refused:
		return false, connect.Fatal(fmt.Errorf("Sql cannot process the record %s: %w", r.Mark, err))
	}
	return false, err
}

// causeWithoutValues returns the text of an error for a finding, which must not quote a record.
func causeWithoutValues(err error) string {
	if r, refused := errors.AsType[refusal](err); refused {
		return string(r)
	}
	return "an expression has failed for their values, as a division by zero does"
}

// ColumnsBefore returns the names of the columns from which select may have made one of its own.
func (t *sqlTransform) ColumnsBefore(column string) (names []string) {
	for _, it := range t.items {
		switch {
		case it.star, it.alias == "" && it.inputs[0].Fits(column):
			names = append(names, column)
		case it.alias == column:
			for _, in := range it.inputs {
				names = append(names, in.Name)
			}
		}
	}
	return names
}
