package pipeline

import (
	"slices"
	"strings"
)

// maxOperators bounds the depth of the tree of one condition.
const maxOperators = 10_000

// condition parses a condition, and groups its operands as Logstash does. In Logstash an "or" closes only the last "and" before it, so "a and b
// and c or d" means "a and ((b and c) or d)". Such an "or" is marked as regrouped, so that the compiler can warn about it.
func (p *parser) condition() *Expression {
	defer p.nest()()
	operands := []*Expression{p.expression()}
	var operators []*Expression
	reduce := func() {
		last, n := operators[len(operators)-1], len(operands)
		last.Operands = slices.Clone(operands[n-2:])
		operators, operands = operators[:len(operators)-1], append(operands[:n-2], last)
	}
	follows := func(word string) bool { return len(operators) > 0 && operators[len(operators)-1].Operator == word }
	for count := 1; ; count++ {
		next := &Expression{Start: p.start(), Operator: p.word()}
		if !p.keyword("and") && !p.keyword("or") && !p.keyword("xor") && !p.keyword("nand") {
			break
		}
		switch {
		case count > maxOperators:
			p.fail("The condition has more than %d operators.", maxOperators)
		case follows("xor"), follows("nand"), count > 1 && (next.Operator == "xor" || next.Operator == "nand"):
			p.failAt(next.Start, "xor and nand have no precedence. Put them and their two operands in parentheses.")
		case next.Operator == "or" && follows("and"):
			reduce()
			next.regrouped = follows("and")
		}
		operators, operands = append(operators, next), append(operands, p.expression())
	}
	for len(operators) > 0 {
		reduce()
	}
	return operands[0]
}

func (p *parser) expression() *Expression {
	e := &Expression{Start: p.start()}
	if p.takes("(") {
		e = p.condition()
		p.need(")", "an operator or )")
		return e
	}
	if p.takes("!") {
		inner := &Expression{Start: p.start()}
		if p.sees("(") {
			inner = p.expression()
		} else if inner.Values = []Literal{p.operand()}; inner.Values[0].Kind != Selector {
			p.failAt(inner.Start, "Expected a field or ( after !.")
		}
		e.Operator, e.Operands = "!", []*Expression{inner}
		return e
	}
	e.Values = []Literal{p.operand()}
	if e.Operator = p.comparison(); e.Operator != "" {
		e.Values = append(e.Values, p.operand())
	}
	return e
}

func (p *parser) comparison() string {
	for _, operator := range []string{"==", "!=", "<=", ">=", "<", ">", "=~", "!~"} {
		if p.takes(operator) {
			return operator
		}
	}
	switch {
	case p.keyword("in"):
		return "in"
	case p.keyword("not"):
		p.need("in", "in after not")
		return "not in"
	case p.sees("="):
		p.fail("Write == to compare two values.")
	}
	return ""
}

func (p *parser) operand() (l Literal) {
	l.Start = p.start()
	switch length := selectorLength(p.text[p.at:]); {
	case length > 0:
		l.Kind, l.Text = Selector, p.text[p.at:p.at+length]
		p.at += length
	case p.sees("/"):
		l.Kind, l.Text = Regexp, p.quoted()
	case p.sees(`"`), p.sees(`'`), p.sees("["), p.seesNumber():
		return p.value()
	default:
		p.expected("a [field], a quoted text, a number or an array")
	}
	l.End = p.at
	return l
}

// selectorLength measures the [name][name]… that a text begins with. Only a comma makes an array: ["a"] is a field, as in Logstash.
func selectorLength(text string) (length int) {
	for strings.HasPrefix(text[length:], "[") {
		name := strings.IndexAny(text[length+1:], "[],")
		if name <= 0 || text[length+1+name] != ']' {
			break
		}
		length += name + 2
	}
	return length
}
