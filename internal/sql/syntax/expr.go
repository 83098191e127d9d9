package syntax

import "strings"

// How tightly operators bind, as in PostgreSQL. Members and subscripts bind tighter than all, also when they are written with -> and ->>.
const (
	levelOr = iota + 1
	levelAnd
	levelNot
	levelIs
	levelCompare
	levelRange // between, in, like
	levelOther // ||, ~
	levelSum
	levelProduct
	levelPower
	levelZone // at time zone
	levelSign
)

// level returns how tightly the current token binds as an operator behind an operand, 0 if it is none.
func (p *parser) level() int {
	switch p.token.word {
	case "or":
		return levelOr
	case "and":
		return levelAnd
	case "is":
		return levelIs
	case "=", "==", "<>", "!=", "<", "<=", ">", ">=":
		return levelCompare
	case "not", "between", "in", "like", "ilike":
		return levelRange
	case "||", "~", "~*", "!~", "!~*", "@>", "<@", "#>", "#>>", "?":
		return levelOther
	case "+", "-":
		return levelSum
	case "*", "/", "%":
		return levelProduct
	case "^":
		return levelPower
	case "at":
		if p.peek().word == "time" {
			return levelZone
		}
	}
	return 0
}

// node makes a node that ends with the last token.
func (p *parser) node(kind Kind, text string, at int, args ...*Expr) *Expr {
	e := &Expr{Kind: kind, Text: text, Args: args, At: at, End: p.last}
	for _, a := range args {
		p.below(e, a)
	}
	return e
}

func (p *parser) below(e, child *Expr) {
	if e.depth = max(e.depth, child.depth+1); e.depth > maxDepth {
		p.fail(e.At, "the expression is nested more than %d deep", maxDepth)
	}
	if p.current != nil {
		p.spend(cost{depth: e.depth}, e.At)
	}
}

func (p *parser) expr() *Expr { return p.binary(levelOr) }

func (p *parser) exprs() (all []*Expr) {
	for more := true; more; more = p.accept(",") {
		all = append(all, p.expr())
	}
	return all
}

// binary reads operands and the operators between them that bind at least as tightly as least.
func (p *parser) binary(minPrecedence int) *Expr {
	if p.nesting++; p.nesting > 4*maxDepth { // parentheses make no nodes
		p.fail(p.token.at, "the expression is nested more than %d deep", maxDepth)
	}
	defer func() { p.nesting-- }()
	at := p.token.at
	left := p.unary()
	for level := p.level(); level >= minPrecedence; level = p.level() {
		switch level {
		case levelOr, levelAnd: // a long list is one node
			word, args := p.token.word, []*Expr{left}
			for p.accept(word) {
				args = append(args, p.binary(level+1))
			}
			left = p.node(Operator, word, at, args...)
		case levelIs:
			left = p.is(at, left)
		case levelRange:
			left = p.membership(at, left)
		case levelZone:
			p.expect("at", "time", "zone")
			left = p.node(Call, "timezone", at, p.binary(level+1), left)
		default:
			word := p.next().word
			switch word {
			case "!=":
				word = "<>"
			case "==":
				word = "="
			}
			if q := p.token.word; level == levelCompare && (q == "any" || q == "some" || q == "all") && p.peek().word == "(" {
				left = p.quantified(at, word, left)
			} else {
				left = p.node(Operator, word, at, left, p.binary(level+1))
			}
		}
	}
	return left
}

// quantified reads any or all of an array or a select. Here even array[1] is an array, and no element of a field.
func (p *parser) quantified(at int, op string, left *Expr) *Expr {
	op += " " + strings.Replace(p.next().word, "some", "any", 1)
	p.expect("(")
	if first := p.token; first.word == "array" && p.peek().word == "[" {
		p.expect("array", "[")
		elements := p.exprs()
		p.expect("]")
		array := p.node(Call, "jsonb_build_array", first.at, elements...)
		p.expect(")")
		return p.node(Operator, op, at, left, array)
	}
	s, list := p.selectOrList()
	if s != nil {
		return p.selectNode(op, at, s, left)
	}
	if len(list) > 1 {
		p.fail(list[1].At, "any and all take one array or a select; write a list as array[1, 2]")
	}
	return p.node(Operator, op, at, left, list[0])
}

func (p *parser) negated(not bool, e *Expr) *Expr {
	if not {
		return p.node(Operator, "not", e.At, e)
	}
	return e
}

func (p *parser) is(at int, left *Expr) *Expr {
	p.expect("is")
	not := p.accept("not")
	switch word := p.token.word; word {
	case "null", "true", "false":
		p.next()
		return p.negated(not, p.node(Operator, "is "+word, at, left))
	case "distinct":
	default:
		p.expected("null, true, false or distinct from")
	}
	p.expect("distinct", "from")
	return p.negated(not, p.node(Operator, "is distinct from", at, left, p.binary(levelIs+1)))
}

func (p *parser) membership(at int, left *Expr) *Expr {
	not := p.accept("not")
	word, args := p.token.word, []*Expr{left}
	switch {
	case p.accept("in"):
		p.expect("(")
		s, list := p.selectOrList()
		if s != nil {
			return p.negated(not, p.selectNode("= any", at, s, left))
		}
		args = append(args, list...)
	case p.accept("between"):
		args = append(args, p.binary(levelRange+1))
		p.expect("and")
		args = append(args, p.binary(levelRange+1))
	case p.accept("like"), p.accept("ilike"):
		pattern := p.binary(levelRange + 1)
		if p.accept("escape") {
			pattern = p.node(Call, "like_escape", pattern.At, pattern, p.binary(levelRange+1))
		}
		args = append(args, pattern)
	default:
		p.expected("in, between, like or ilike")
	}
	return p.negated(not, p.node(Operator, word, at, args...))
}

func (p *parser) unary() *Expr {
	at := p.token.at
	switch {
	case p.accept("not"):
		return p.node(Operator, "not", at, p.binary(levelNot))
	case p.accept("-"):
		return p.node(Operator, "-", at, p.binary(levelSign))
	case p.accept("+"):
		return p.binary(levelSign)
	}
	e := p.primary()
	for {
		switch {
		case p.accept("::"):
			e = p.cast(at, e)
		case p.accept("."):
			if p.token.kind != tokenWord && p.token.kind != tokenQuoted {
				p.expected("the name of a field")
			}
			e = p.member(at, e, p.next())
		case p.accept("["):
			index := p.expr()
			p.expect("]")
			e = p.subscript(at, e, index)
		case p.accept("->"):
			parenthesized := p.token.word == "("
			if index := p.index(); index.Kind == Name && !parenthesized { // ksqlDB's way to write a member
				e = p.node(Member, index.Text, at, e)
				e.Quoted = index.Quoted
			} else {
				e = p.subscript(at, e, index)
				e.Arrow = true
			}
		case p.accept("->>"):
			e = p.node(Operator, "->>", at, e, p.index())
		default:
			return e
		}
	}
}

// index reads what stands behind an arrow.
func (p *parser) index() *Expr {
	if at := p.token.at; p.accept("-") {
		return p.node(Operator, "-", at, p.primary())
	}
	return p.primary()
}

func (p *parser) member(at int, of *Expr, name token) *Expr {
	e := p.node(Member, name.text, at, of)
	e.Quoted, e.Arrow = name.kind != tokenWord, name.kind == tokenString
	return e
}

func (p *parser) subscript(at int, of, index *Expr) *Expr {
	if index.Kind == String {
		return p.member(at, of, token{kind: tokenString, text: index.Text})
	}
	return p.node(Operator, "[]", at, of, index)
}

func (p *parser) primary() *Expr {
	t := p.token
	switch {
	case t.kind == tokenNumber:
		if p.next(); p.token.kind == tokenWord && p.token.at == t.end {
			p.fail(t.at, "%.40s is not a number; write a string in single quotes", p.source[t.at:p.token.end])
		}
		return p.node(Number, t.text, t.at)
	case t.kind == tokenString:
		return p.node(String, p.next().text, t.at)
	case p.accept("("):
		s, list := p.selectOrList()
		if s != nil {
			return p.selectNode("", t.at, s)
		}
		if len(list) > 1 {
			return p.node(List, "", t.at, list...)
		}
		return list[0]
	case t.word == "exists" && p.peek().word == "(":
		p.next()
		s := p.subquery()
		p.include(s, t.at)
		return p.selectNode("exists", t.at, s)
	case p.accept("case"):
		return p.cases(t.at)
	case t.kind == tokenWord && reserved(t.word):
		if t.word == "offset" {
			p.fail(t.at, `offset is a word of SQL; the offset of a record is rowoffset, and a field of that name is "offset"`)
		}
		if p.peek().word == "=" {
			p.fail(t.at, `%s is a word of SQL; write the field as "%s" or value.%s`, t.text, t.text, t.text)
		}
		if t.word == "select" {
			p.fail(t.at, "a select is no expression; put it in parentheses of its own")
		}
		fallthrough
	case t.kind != tokenWord && t.kind != tokenQuoted:
		p.expected("an expression")
	}
	p.next()
	return p.named(t)
}

// clockWords has the types of the functions that PostgreSQL writes without parentheses.
var clockWords = map[string]string{"current_timestamp": "timestamptz", "current_date": "date", "current_time": "time", "localtime": "time",
	"localtimestamp": "timestamp"}

// named reads what begins with a name, which is read already.
func (p *parser) named(t token) *Expr {
	switch t.word {
	case "true", "false", "null":
		return p.node(Constant, t.word, t.at)
	case "current_timestamp":
		return p.node(Call, "now", t.at)
	case "current_date", "current_time", "localtime", "localtimestamp":
		return p.node(Cast, clockWords[t.word], t.at, p.node(Call, "now", t.at))
	case "interval", "date", "time", "timestamp", "timestamptz":
		with := p.token.word == "with"
		if t.word == "timestamp" && (with || p.token.word == "without") && p.peek().word == "time" {
			p.next()
			p.expect("time", "zone")
			if p.token.kind != tokenString {
				p.expected("a time in quotes")
			}
			if with {
				t.word = "timestamptz"
			}
		}
		if p.token.kind == tokenString {
			return p.typed(t)
		}
	case "bool", "boolean", "int", "integer", "int4", "int8", "bigint", "numeric", "real", "float4", "float8", "text", "json", "jsonb", "uuid", "bytea":
		if p.token.kind == tokenString {
			return p.typed(t)
		}
	case "array":
		if index := p.peek(); p.token.word == "[" && (index.kind != tokenNumber || p.scan(index.end).word != "]") { // array[0] is of a field
			return p.array(t.at)
		}
	}
	if p.accept("(") {
		return p.call(t)
	}
	e := p.node(Name, t.text, t.at)
	e.Quoted = t.kind == tokenQuoted
	return e
}

// array reads the elements of array[…].
func (p *parser) array(at int) *Expr {
	var elements []*Expr
	if p.expect("["); p.token.word != "]" {
		elements = p.exprs()
	}
	p.expect("]")
	return p.node(Call, "array", at, elements...)
}

// typed reads the text of a constant such as date '2026-12-24' or interval '1' hour.
func (p *parser) typed(kind token) *Expr {
	text := p.next().text
	if kind.word == "interval" {
		switch unit := strings.TrimSuffix(p.token.word, "s"); unit {
		case "second", "minute", "hour", "day", "month", "year":
			number := strings.Trim(text, "+-.0123456789 ") == ""
			_, fraction, _ := strings.Cut(text, ".")
			// PostgreSQL drops all that is smaller than a unit behind the quotes. It takes a plural for an alias.
			if unit == p.token.word && unit != "second" && (!number || strings.Trim(fraction, "0 ") != "") {
				p.fail(p.token.at, "a unit behind the quotes takes a whole number; put it inside, as in interval '1.5 days'")
			}
			if number {
				text += " " + p.next().word
			}
		}
	}
	return p.node(Cast, kind.word, kind.at, p.node(String, text, kind.at))
}

func (p *parser) cases(at int) *Expr {
	var args []*Expr
	text := ""
	if p.token.word != "when" {
		text, args = "of", []*Expr{p.expr()}
	}
	for p.expect("when"); ; {
		args = append(args, p.expr())
		p.expect("then")
		if args = append(args, p.expr()); !p.accept("when") {
			break
		}
	}
	otherwise := p.node(Constant, "null", p.last)
	if p.accept("else") {
		otherwise = p.expr()
	}
	p.expect("end")
	return p.node(Case, text, at, append(args, otherwise)...)
}

// cast reads the name of a type.
func (p *parser) cast(at int, of *Expr) *Expr {
	if p.token.kind != tokenWord {
		p.expected("a type")
	}
	name, args := p.next().word, []*Expr{of}
	switch {
	case name == "double":
		p.accept("precision")
	case name == "timestamp" && p.accept("with"):
		name = "timestamptz"
		fallthrough
	case name == "timestamp" && p.accept("without"):
		p.expect("time", "zone")
	case p.accept("("):
		args = append(args, p.exprs()...)
		p.expect(")")
	}
	if len(args) == 1 && p.token.word == "[" && p.peek().word == "]" {
		p.expect("[", "]")
		name += "[]"
	}
	return p.node(Cast, name, at, args...)
}
