package syntax

import "strings"

// call reads a call after its opening parenthesis. The forms with words between the arguments become plain calls.
func (p *parser) call(name token) *Expr {
	if name.word == "cast" {
		e := p.expr()
		p.expect("as")
		e = p.cast(name.at, e)
		p.expect(")")
		e.End = p.last
		return e
	}
	function, distinct := strings.ToLower(name.text), p.accept("distinct")
	if !distinct {
		p.acceptAll()
	}
	var args []*Expr
	switch at := p.token.at; {
	case p.token.word == ")":
	case p.accept("*"):
		args = []*Expr{p.node(Star, "", at)}
	case name.word == "extract":
		unit := p.node(String, p.next().text, at)
		p.expect("from")
		args = []*Expr{unit, p.expr()}
	case name.word == "position":
		part := p.binary(levelRange + 1)
		p.expect("in")
		function, args = "strpos", []*Expr{p.expr(), part}
	case name.word == "trim":
		function, args = p.trim()
	case strings.HasPrefix(function, "percentile_") && p.token.word == "array" && p.peek().word == "[":
		p.fail(at, "%.40s takes one fraction, not an array; call it once for each", function)
	default:
		args = p.exprs()
	}
	if name.word == "substring" && len(args) == 1 && p.accept("from") {
		if args = append(args, p.expr()); p.accept("for") {
			args = append(args, p.expr())
		}
	}
	order := p.orderBy()
	p.expect(")")
	if p.token.word == "within" && p.peek().word == "group" {
		if !strings.HasPrefix(function, "percentile_") && function != "mode" {
			p.fail(p.token.at, "%.40s takes no within group; write an aggregate's order as in string_agg(name, ',' order by name)", function)
		}
		p.expect("within", "group", "(", "order", "by")
		args = append([]*Expr{p.expr()}, args...)
		p.accept("asc")
		p.expect(")")
	}
	e := p.node(Call, function, name.at, args...)
	e.Distinct, e.Order = distinct, order
	if p.token.word == "filter" && p.peek().word == "(" {
		p.expect("filter", "(", "where")
		e.Filter = p.expr()
		p.expect(")")
		p.below(e, e.Filter)
	}
	if p.token.word == "over" {
		p.over(e)
	}
	for _, key := range append(keysOf(order), e.Over.exprs()...) {
		p.below(e, key)
	}
	e.End = p.last
	return e
}

// trim reads the arguments of trim([leading | trailing | both] [CHARACTERS] from TEXT), or those of the plain call.
func (p *parser) trim() (function string, args []*Expr) {
	function = "trim"
	side, next := map[string]string{"leading": "ltrim", "trailing": "rtrim", "both": "trim"}[p.token.word], p.peek()
	if side != "" && (next.kind != tokenSymbol || next.word == "(") { // otherwise it is a field
		function = side
		p.next()
	}
	if p.token.word != "from" {
		args = p.exprs()
	}
	if len(args) < 2 && p.accept("from") {
		args = append([]*Expr{p.expr()}, args...)
	}
	return function, args
}
