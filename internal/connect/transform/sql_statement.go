package transform

import (
	"slices"

	"github.com/millrace-io/millrace/internal/sql/plan"
	"github.com/millrace-io/millrace/internal/sql/syntax"
)

// statement is the compiled settings of Sql. It knows the names of columns, and a layout finds them in a schema.
type statement struct {
	scalars plan.Scalars
	where   *formula // nil for none
	items   []item
	members []*syntax.Expr // each use of a nested field, such as address.city
}

// formula is a compiled expression. Those of a statement take columns without a schema, and a layout has them for the types of its own.
type formula struct {
	plan.Scalar
	operands []plan.Value // the buffer for its inputs
	result   resultType   // zero for a condition

	compile func(typeOf func(plan.Input) plan.Type) (plan.Scalar, error)
}

// compiled returns the formula for columns of some types.
func (f formula) compiled(typeOf func(plan.Input) plan.Type) (_ *formula, err error) {
	f.Scalar, err = f.compile(typeOf)
	f.operands = make([]plan.Value, len(f.Inputs))
	return &f, err
}

func withoutSchema(plan.Input) plan.Type { return plan.Type{} }

// item is an entry of select: a star, a plain column or a computed one.
type item struct {
	star     bool
	alias    string // "": the name of its only input, as the record spells it
	inputs   []plan.Input
	computed *formula
}

func (s *statement) selectsAll() bool { return len(s.items) == 1 && s.items[0].star }

func (s *statement) castsAll() bool {
	return !slices.ContainsFunc(s.items, func(it item) bool { return it.computed == nil })
}

func (s *statement) compileWhere(text string) error {
	e, err := syntax.ParseCondition(text)
	if err != nil {
		return err
	}
	s.addMembers(e)
	s.where, err = formula{compile: func(typeOf func(plan.Input) plan.Type) (plan.Scalar, error) {
		return s.scalars.Condition(text, e, typeOf)
	}}.compiled(withoutSchema)
	return err
}

func (s *statement) compileSelect(text string) error {
	entries, err := syntax.ParseItems(text)
	if err != nil {
		return err
	}
	for _, entry := range entries {
		it, err := s.compileItem(text, entry)
		if err != nil {
			return err
		}
		if name := it.writtenName(); slices.ContainsFunc(s.items, func(other item) bool { return other.writtenName() == name }) {
			return syntax.Errorf(text, entry.Expr.At, "%s is selected twice", name)
		}
		s.addMembers(entry.Expr)
		s.items = append(s.items, it)
	}
	return nil
}

func (s *statement) addMembers(e *syntax.Expr) {
	e.Walk(func(e *syntax.Expr) bool {
		if e.Kind == syntax.Member {
			s.members = append(s.members, e)
		}
		return true
	})
}

func (it item) writtenName() string {
	switch {
	case it.star:
		return "*"
	case it.alias == "":
		return it.inputs[0].Name
	}
	return it.alias
}

func (s *statement) compileItem(text string, entry syntax.Item) (item, error) {
	e := entry.Expr
	switch {
	case e.Kind == syntax.Star && e.Text == "":
		return item{star: true}, nil
	case e.Kind == syntax.Name:
		return item{alias: entry.Alias, inputs: []plan.Input{plan.InputOf(e)}}, nil
	}
	computed, err := formula{compile: func(typeOf func(plan.Input) plan.Type) (plan.Scalar, error) {
		return s.scalars.Value(text, e, typeOf)
	}}.compiled(withoutSchema)
	switch {
	case err != nil:
		return item{}, err
	case e.Kind != syntax.Cast:
		return item{}, syntax.Errorf(text, e.At, "a computed column needs a cast, which gives it a schema, as in (a + b)::numeric(12,2) as total")
	case entry.Alias == "" && e.Args[0].Kind != syntax.Name:
		return item{}, syntax.Errorf(text, e.At, "a computed column needs a name, as in (a + b)::numeric(12,2) as total")
	}
	if computed.result, err = resultTypeOf(e); err != nil {
		return item{}, syntax.Errorf(text, e.At, "%v", err)
	}
	return item{alias: entry.Alias, inputs: computed.Inputs, computed: computed}, nil
}
