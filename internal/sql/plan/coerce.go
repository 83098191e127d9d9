package plan

import (
	"strings"

	"github.com/millrace-io/millrace/internal/sql/syntax"
)

// This file inserts the casts that a statement does not write. After them, the Kind of each operand follows from its type, unless that
// is dynamic.

// coerce converts a node to a type. A constant that the type cannot hold is refused.
func (s scope) coerce(e *syntax.Expr, n node, to Type) node {
	if n.typ.ID == TypeUnknown && n.at != nil {
		e = n.at
	}
	if convert := conversion(n.typ, to); convert != nil {
		n = s.strict(e, []node{n}, func(v []Value) (Value, error) { return convert(v[0]) })
	}
	return n.as(to)
}

func (s scope) coerceTo(e *syntax.Expr, n node, to TypeID) node { return s.coerce(e, n, Type{ID: to}) }

// as returns the node with a type that its values have already.
func (n node) as(t Type) node {
	n.typ, n.unchecked = t, nil
	return n
}

func (n node) asID(id TypeID) node { return n.as(Type{ID: id}) }

// reads reports whether a node of the type unknown is valid as a type.
func (n node) reads(as Type) bool {
	convert := conversion(n.typ, as)
	if convert == nil || n.constant.Kind == Null {
		return true
	}
	_, err := convert(n.constant)
	return err == nil
}

// unify converts the alternatives of an expression, such as the arguments of coalesce, to their common type.
func (s scope) unify(e *syntax.Expr, alternatives ...*node) Type {
	s.shareTimes(e, alternatives)
	t := Type{ID: TypeUnknown}
	for _, n := range alternatives {
		t = commonType(t, n.typ)
	}
	for _, n := range alternatives {
		if n.typ.ID == TypeUnknown && t.ID != TypeUnknown && !n.reads(t) { // such as coalesce(qty, 'none')
			t = Type{}
		}
	}
	if t.ID == TypeUnknown {
		for _, n := range alternatives {
			t = commonType(t, n.resolved().typ)
		}
	}
	for _, n := range alternatives {
		*n = s.coerce(e, *n, t)
	}
	return t
}

func pointers(nodes []node) (all []*node) {
	for i := range nodes {
		all = append(all, &nodes[i])
	}
	return all
}

// resolved gives a constant in quotes the type text, where nothing else has given it one. A null fits any use.
func (n node) resolved() node {
	switch {
	case n.typ.ID != TypeUnknown:
		return n
	case n.constant.Kind == Null:
		return n.as(Type{})
	}
	return constant(TextOf(n.constant.s))
}

// text converts the argument of a function of strings. Any type will do, and is written as PostgreSQL writes it.
func (s scope) text(e *syntax.Expr, n node) node {
	if n.typ.sampled && n.typ.ID != TypeJSONB { // asText converts it, also if it contradicts the sample
		return n.asStored().asID(TypeText)
	}
	switch n.typ.ID {
	case TypeText, TypeString:
		return n
	case TypeDynamic:
		if n.uses != 0 { // asText converts it
			return s.guessing(e, n, isArray, ambiguousText)
		}
	case TypeRecord, TypeMap: // PostgreSQL has no text for these, so asText takes their JSON
		return n.asStored().as(Type{})
	case TypeJSONB: // a string stands for its content
		return s.coerceTo(e, n, TypeDynamic)
	case TypeBytea:
		s.ambiguous(e, ambiguousBytes)
	}
	return s.castToText(e, n)
}

// paddedText is text for the functions that see the padding of a char(n).
func (s scope) paddedText(e *syntax.Expr, n node) node {
	if n.typ.ID == TypeChar {
		return n
	}
	return s.text(e, n)
}

func (s scope) castToText(e *syntax.Expr, n node) node {
	switch n.typ.ID {
	case TypeBits:
		s.ambiguous(e, ambiguousBits)
	case TypeTimeTZ:
		s.ambiguous(e, ambiguousTimeOffset)
	case TypeMicroseconds:
		s.ambiguous(e, ambiguousMicrosecondsText)
	}
	return s.coerceTo(e, s.guessing(e, n, isArray, ambiguousText), TypeText)
}

// operands converts two values that are compared, and returns the type as which they are.
func (s scope) operands(e *syntax.Expr, a, b node) (_, _ node, _ Type) {
	a.typ, b.typ = a.typ.enumAsCollated(), b.typ.enumAsCollated()
	if (a.typ.ID == TypeBits || b.typ.ID == TypeBits) && !bitsAsBytes(a) && !bitsAsBytes(b) {
		s.ambiguous(e, ambiguousBits)
	}
	t, comparable := comparedAs(a, b)
	if !comparable {
		t, comparable = comparedAs(b, a)
	}
	switch {
	case !comparable:
		s.fail(e, "%s cannot be compared with %s; cast one side, as with ::text or ::numeric", a.typ.ID, b.typ.ID)
	case a.typ.ID == TypeTimeTZ, b.typ.ID == TypeTimeTZ:
		s.ambiguous(e, ambiguousTimeOffset)
	}
	convert := func(n node) node {
		switch id := n.typ.ID; {
		case t.ID.isExact() && id.isExact(), t.ID.isText() && id == TypeDynamic && t.ID <= TypeString, t.ID == TypeDynamic && id.isNumber():
			return n
		case t.ID == TypeChar:
			return s.coerceTo(e, s.coerce(e, n, t), TypeText)
		case t.ID == TypeCitext:
			return s.strict(e, []node{n}, typed(func(v []Value) (Value, error) { return TextOf(strings.ToLower(v[0].s)), nil }, asText))
		case t.ID == TypeCollated:
			return s.strict(e, []node{n}, typed(asCollated, asText)).as(t)
		}
		return s.coerce(e, n, t)
	}
	a, b = convert(a), convert(b)
	if t.ID == TypeChar || t.ID == TypeCitext {
		t = Type{ID: TypeText}
	}
	return a, b, t
}

// bitsAsBytes reports whether a constant writes a bit string as the bytes that a record has for it.
func bitsAsBytes(n node) bool {
	return n.typ.ID == TypeUnknown && strings.HasPrefix(n.constant.s, hexPrefix)
}

// comparedAs returns the type as which two values are compared. It knows each pair of types in one order only.
//
// Beyond PostgreSQL's rules, a string or a number that meets a time is read as one, because many schemas declare their times so.
func comparedAs(a, b node) (Type, bool) {
	as := func(id TypeID) (Type, bool) { return Type{ID: id}, true }
	switch x, y := a.typ.beside(b.typ), b.typ.beside(a.typ); {
	case usesAsTime(a, b), usesAsTime(b, a), a.typ.content != anyText && y == TypeDynamic, b.typ.content != anyText && x == TypeDynamic:
		return Type{}, true
	case y == TypeUnknown:
		return comparedWithConstant(a.typ, b), true
	case x == TypeUnknown:
	case x == TypeMicroseconds && (y == x || y.isNumber() || y == TypeDynamic):
		return as(TypeNumeric)
	case x == y && x != TypeString:
		return commonType(a.typ, b.typ), true
	case x.isNumber() && y.isNumber() && max(x, y).isFloat():
		return as(TypeDouble)
	case x.isNumber() && y.isNumber(), x.isInstant() && y.isInstant(), x.isDuration() && y.isDuration():
		return commonType(a.typ, b.typ), true
	case x.isInstant() && (y == TypeDynamic || y == TypeJSONB || y.isText() || y.isNumber()):
		return as(TypeTimestampTZ)
	case (x.isDuration() || x.isBytes()) && (y == TypeDynamic || y == TypeJSONB || y.isText() || y.isBytes() && x.isBytes()):
		return as(min(x, TypeInterval))
	case x.ignoresCase() && (y.isText() && y != TypeText || y == TypeDynamic):
		return as(x)
	case x.isText() && y.isText() && !y.ignoresCase(), x.ignoresCase() && y == TypeText:
		if x == TypeText || y == TypeText {
			return as(TypeText)
		}
		return as(TypeString)
	case x == TypeText && y == TypeDynamic:
		return as(x)
	case x.isText() && y == TypeDynamic:
		return as(TypeString)
	case x.isTemporal(), y.isTemporal(), x.isBytes(), y.isBytes():
	case x == TypeDynamic && !y.isText(), x == TypeJSONB, x.isStructure() && y.isStructure():
		return Type{}, true
	}
	return Type{}, false
}

// comparedWithConstant returns the type as which a value is compared with a constant in quotes.
func comparedWithConstant(t Type, constant node) Type {
	_, isTime := TimeOf(constant.constant.s)
	switch id := t.ID; {
	case id == TypeUnknown:
		return Type{ID: TypeText}
	case id == TypeMicroseconds && !constant.reads(Type{ID: TypeNumeric}):
		return Type{ID: TypeInterval}
	case id.isNumber() && isTime:
		return Type{ID: TypeTimestampTZ}
	case id.isExact(), id == TypeMicroseconds:
		return Type{ID: TypeNumeric}
	case id == TypeUUID && !constant.reads(t): // a mask may have replaced the UUID
		return Type{ID: TypeText}
	case id == TypeJSONB && (!constant.reads(t) || t.sampled && !structured(constant.constant.s)), id == TypeRecord, id == TypeMap:
		return Type{} // such as doc->'name' = 'Ann'
	}
	return t
}
