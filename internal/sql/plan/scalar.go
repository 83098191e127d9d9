package plan

import (
	"slices"

	"github.com/millrace-io/millrace/internal/sql/syntax"
	"github.com/millrace-io/millrace/internal/system/work"
)

// Scalar is an expression whose result depends on nothing but the columns of one row, so that a replay gives the same result.
// Each of its names is a column: key, value and rowtime have no other meaning.
type Scalar struct {
	Inputs []Input // the row of Eval has these columns, in this order
	Types  []Type  // of Inputs
	Eval   Eval
	Type   Type // of its result
}

// Input is a column as an expression names it.
type Input struct {
	Name   string
	Quoted bool
}

// InputOf returns the column that a name stands for.
func InputOf(e *syntax.Expr) Input { return Input{e.Text, e.Quoted} }

// Fits reports whether the input may stand for a field. A field that is spelled exactly so goes before the others.
func (in Input) Fits(field string) bool { return name{in.Name, in.Quoted}.fits(field) != fitsNot }

// Scalars compiles expressions that share an account. One goroutine uses them at a time.
type Scalars struct {
	// Account is that of Plan. It has no limits until the caller sets them.
	Account work.Account
	// LostTypes is about the present row. The caller sets it.
	LostTypes LostTypes
}

// Value compiles an expression that was parsed from source. typeOf returns the type of a column. The error is a *syntax.Error.
func (s *Scalars) Value(source string, e *syntax.Expr, typeOf func(Input) Type) (Scalar, error) {
	return s.resolve(source, e, typeOf, scope.compile)
}

// Condition is Value for an expression that must be true, false or null.
func (s *Scalars) Condition(source string, e *syntax.Expr, typeOf func(Input) Type) (Scalar, error) {
	return s.resolve(source, e, typeOf, scope.condition)
}

func (s *Scalars) resolve(source string, e *syntax.Expr, typeOf func(Input) Type,
	compile func(scope, *syntax.Expr) node) (scalar Scalar, err error) {
	bytes, steps := s.Account.Bytes, s.Account.Steps
	defer func() {
		s.Account.Bytes, s.Account.Steps = bytes, steps
		s.Account.Reset()
		switch f := recover().(type) {
		case nil:
		case failure:
			err = f.error
		default:
			panic(f)
		}
	}()
	s.Account.Bytes, s.Account.Steps = maxCompiled, compiledSteps
	s.Account.Reset()
	row := &Source{Inner: &Plan{nameFieldsOf: func(int) namedFields { return nil }}, uses: usesSource}
	r := &resolver{Plan: &Plan{Sources: []*Source{row}}, Account: &s.Account, statement: &syntax.Select{Source: source},
		columns: map[reference]*column{}, paths: map[string]*path{}, isStrict: true, lostTypes: &s.LostTypes}
	inputs := r.inputsOf(e)
	for _, in := range inputs {
		row.Inner.Columns, row.types = append(row.Inner.Columns, in.Name), append(row.types, typeOf(in))
	}
	row.Inner.headings = row.Inner.Columns
	n := compile(scope{resolver: r, clause: "an expression of one record"}, e)
	scalar.Eval, scalar.Type = n.eval, n.typ
	for _, c := range row.columns {
		scalar.Inputs, scalar.Types = append(scalar.Inputs, inputs[c.index]), append(scalar.Types, c.typ)
	}
	return scalar, nil
}

// inputsOf returns the names in an expression, and fails for whatever reads more than one row.
func (r *resolver) inputsOf(e *syntax.Expr) (inputs []Input) {
	e.Walk(func(e *syntax.Expr) bool {
		switch {
		case e.Kind == syntax.Subquery:
			r.fail(e, "a subquery is not allowed in an expression of one record")
		case e.Kind == syntax.Call && (e.Text == "now" || e.Text == "age" && len(e.Args) == 1):
			r.fail(e, "%s reads the clock, so a replay would give another result", r.textOf(e))
		case e.Kind == syntax.Name:
			if at := slices.IndexFunc(inputs, func(in Input) bool { return in.Name == e.Text }); at >= 0 {
				inputs[at].Quoted = inputs[at].Quoted || e.Quoted
			} else {
				inputs = append(inputs, InputOf(e))
			}
		}
		return true
	})
	return inputs
}
