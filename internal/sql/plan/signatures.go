package plan

import (
	"slices"

	"github.com/millrace-io/millrace/internal/sql/syntax"
)

// signature says which types a function takes and gives.
type signature struct {
	parameters []parameterType // the last applies to all further arguments
	result     func(args []node) Type
}

// parameterType converts an argument to what a function takes, or refuses it.
type parameterType func(s scope, call *syntax.Expr, argument node) node

func takes(parameters ...parameterType) signature { return signature{parameters: parameters} }

func (g signature) gives(id TypeID) signature {
	return g.derives(func([]node) Type { return Type{ID: id} })
}

func (g signature) derives(result func(args []node) Type) signature {
	g.result = result
	return g
}

// bind converts the arguments of a call, and returns the type of its result.
func (g signature) bind(s scope, call *syntax.Expr, args []node) Type {
	for i := range args {
		args[i] = g.parameters[min(i, len(g.parameters)-1)](s, call, args[i])
	}
	return g.result(args)
}

// The types of parameters. A dynamic value is converted by the function itself.
var (
	aText       parameterType = scope.text
	aPaddedText parameterType = scope.paddedText
	aNumber                   = accepting("a number; ::numeric makes it one", TypeDynamic, func(t TypeID) bool {
		return t.isNumber() || t == TypeMicroseconds
	})
	aSummand = accepting("a number; ::numeric makes it one", TypeDynamic, func(t TypeID) bool {
		return t.isNumber() || t.isDuration()
	})
	aBool   = accepting("a boolean", TypeBool, func(t TypeID) bool { return t == TypeBool })
	aTime   = accepting("a date or a timestamp", TypeTimestampTZ, mayBeInstant)
	aScalar = accepting("", TypeDynamic, func(TypeID) bool { return true })
)

// aValue takes any value, also one that contradicts the sample of its field.
func aValue(_ scope, _ *syntax.Expr, n node) node {
	if n.typ.sampled {
		return n.asStored()
	}
	return n
}

// mayBeInstant also holds for the strings and the numbers in which many schemas have their times.
func mayBeInstant(t TypeID) bool {
	return t.isInstant() || t == TypeText || t == TypeString || t.isNumber()
}

// accepting returns a parameter that takes some types as they are, and reads a constant in quotes as the type unknownAs.
func accepting(what string, unknownAs TypeID, accepts func(TypeID) bool) parameterType {
	return func(s scope, call *syntax.Expr, n node) node {
		switch id := n.typ.ID; {
		case id == TypeUnknown:
			return s.coerceTo(call, n, unknownAs)
		case id == TypeJSONB:
			return s.coerceTo(call, n, TypeDynamic)
		case n.typ.content == intervals && !accepts(id) && accepts(TypeInterval):
			return s.asContent(call, n)
		case id != TypeDynamic && !accepts(id):
			s.fail(call, "%s does not take %s, which is not %s", call.Text, id, what)
		}
		return n
	}
}

func anInterval(s scope, call *syntax.Expr, n node) node { return s.castTo(call, n, TypeInterval) }

// aTimeOrInterval is the operand of extract.
func aTimeOrInterval(s scope, call *syntax.Expr, n node) node {
	switch n.typ.ID {
	case TypeTimeTZ:
		s.ambiguous(call, ambiguousTimeOffset)
	case TypeMicroseconds:
		return s.coerceTo(call, n, TypeInterval)
	}
	if n.typ.ID.isDuration() || n.typ.content == intervals {
		return s.asContent(call, n)
	}
	return aTime(s, call, n)
}

func anArray(s scope, call *syntax.Expr, n node) node {
	switch id := n.typ.ID; {
	case id == TypeUnknown:
		return s.coerce(call, n, arrayType(Type{}))
	case id != TypeDynamic && !id.isStructure():
		s.fail(call, "%.80s: %s is not an array", s.textOf(call), id)
	}
	return n
}

// aConcatenated is an argument of concat, which writes a boolean as t or f.
func aConcatenated(s scope, call *syntax.Expr, n node) node {
	if n.typ.ID == TypeBool && !n.typ.sampled {
		return s.strict(call, []node{n}, func(v []Value) (Value, error) { return TextOf(v[0].String()[:1]), nil }).asID(TypeText)
	}
	if n.typ.ID == TypeDynamic { // it may be bytes, which asText refuses
		return s.castToText(call, s.guessing(call, n, isBool, ambiguousText)).asID(TypeString)
	}
	return s.paddedText(call, n)
}

// aMeasured is the argument of length or octet_length, which count the bytes of a bytea.
func aMeasured(text parameterType) parameterType {
	return func(s scope, call *syntax.Expr, n node) node {
		if n.typ.ID == TypeBytea {
			return n
		}
		return text(s, call, n)
	}
}

// firstType is the result of a function that returns one of its values.
func firstType(args []node) Type { return args[0].typ }

// textType is the result of a function of strings. It may have been computed from a char(n) if one of them may be one.
func textType(args []node) Type {
	if slices.ContainsFunc(args, func(n node) bool { return n.typ.ID == TypeString || n.typ.ID == TypeDynamic && n.uses != 0 }) {
		return Type{ID: TypeString}
	}
	return Type{ID: TypeText}
}

// fractionType is the result of a function that PostgreSQL has for numeric and for double precision.
func fractionType(args []node) Type {
	switch id := args[0].typ.ID; {
	case id.isFloat() && len(args) == 1:
		return Type{ID: TypeDouble}
	case id == TypeDynamic:
		return Type{fractional: true}
	}
	return Type{ID: TypeNumeric}
}

// powerType is numeric if an operand is, and the other is no float.
func powerType(args []node) Type {
	if a, b := args[0].typ.ID, args[1].typ.ID; a.isExact() && b.isExact() && max(a, b) == TypeNumeric {
		return Type{ID: TypeNumeric}
	}
	return Type{ID: TypeDouble}
}

// truncatedType is the result of date_trunc and date_bin. With a zone or an origin, the third argument, it is an instant if that is one.
func truncatedType(args []node) Type {
	if args[1].typ.ID == TypeTimestamp && (len(args) < 3 || args[2].typ.ID == TypeTimestamp || args[2].typ.ID == TypeDate) {
		return Type{ID: TypeTimestamp}
	}
	return Type{ID: TypeTimestampTZ}
}

func sumType(args []node) Type {
	switch id := args[0].typ.ID; id {
	case TypeInt, TypeBigint:
		return Type{ID: id + 1}
	case TypeTime, TypeTimeTZ:
		return Type{ID: TypeInterval}
	}
	return args[0].typ
}

func meanType(args []node) Type {
	if id := args[0].typ.ID; id.isDuration() && id != TypeMicroseconds {
		return Type{ID: TypeInterval}
	}
	return fractionType(args)
}

func collectedType(args []node) Type { return arrayType(args[0].typ) }
