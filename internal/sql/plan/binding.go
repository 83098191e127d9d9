package plan

import "github.com/millrace-io/millrace/internal/sql/syntax"

// Binding is what a plan has made of one expression.
type Binding struct {
	Type              TypeID
	OrdersBytes       bool // it orders strings by their bytes, although they may be times
	GroupsTimeStrings bool // it groups strings of plain JSON that are times
}

// Bindings has the expressions of a statement and of all selects within it.
type Bindings map[*syntax.Expr]Binding

// note changes the binding of an expression. Nil Bindings keep none.
func (all Bindings) note(e *syntax.Expr, change func(*Binding)) {
	if b := all[e]; all != nil {
		change(&b)
		all[e] = b
	}
}
