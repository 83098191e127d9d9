package syntax

import (
	"strconv"
	"strings"
)

const (
	// MaxLength is the length of the longest statement, in bytes.
	MaxLength = 64 << 10
	// maxDepth is the depth of the deepest expression.
	maxDepth = 100
	// maxSelects is the number of selects that a statement can have.
	maxSelects = 32
	// maxTables is the number of tables that one select can join.
	maxTables = 16
	// maxTopics is the number of times that a statement can read a topic.
	maxTopics = 64
)

// Parse reads a statement. The error is an *Error.
func Parse(text string) (*Select, error) {
	return run(text, func(p *parser) *Select {
		s := p.statement()
		if p.token.kind != tokenEnd {
			p.fail(p.token.at, "only one statement can run at a time")
		}
		return s
	})
}

// Part is one of several statements in a text.
type Part struct{ before, text string }

// String returns the statement, preceded by enough white space to keep its original line and column.
func (p Part) String() string {
	at := Errorf(p.before, len(p.before), "")
	return strings.Repeat("\n", at.Line-1) + strings.Repeat(" ", at.Column-1) + p.text
}

// Split reads statements with semicolons between them. The error is the *Error of the first that has a mistake.
func Split(text string) (parts []Part, err error) {
	_, err = run(text, func(p *parser) *Select {
		for len(parts) == 0 || p.token.kind != tokenEnd {
			at := p.token.at
			p.statement()
			parts = append(parts, Part{text[:at], text[at:p.last]})
		}
		return nil
	})
	return parts, err
}

// ParseCondition parses the condition of a WHERE clause. The error is an *Error.
func ParseCondition(text string) (*Expr, error) {
	return run(text, func(p *parser) *Expr {
		p.accept("where")
		e := p.expr()
		if p.token.kind != tokenEnd {
			p.expected("an operator or the end")
		}
		return e
	})
}

func run[T any](text string, rule func(*parser) *T) (tree *T, err error) {
	if len(text) > MaxLength {
		return nil, Errorf(text, 0, "the text has %d bytes; %d are allowed", len(text), MaxLength)
	}
	defer func() {
		switch failure := recover().(type) {
		case nil:
		case *Error:
			tree, err = nil, failure
		default:
			panic(failure)
		}
	}()
	p := &parser{source: text}
	p.next()
	return rule(p), nil
}

// statement reads a statement and the semicolon behind it, which the last one may lack.
func (p *parser) statement() (s *Select) {
	if p.accept("describe") {
		s = &Select{Source: p.source, Limit: -1, Describe: true, From: []Table{{At: p.token.at}}}
		s.From[0].Topic = p.topic()
		p.tableOptions(&s.From[0])
	} else {
		explain := p.accept("explain")
		s = p.query()
		s.Explain = explain
	}
	if !p.accept(";") && p.token.kind != tokenEnd {
		p.expected("the end of the statement")
	}
	return s
}

// query reads a select or a union, with the names of with before it.
func (p *parser) query() *Select {
	outer, at := len(p.with), p.token.at
	if p.accept("with") {
		p.names()
	}
	var s *Select
	if p.token.word == "(" {
		s = p.union(p.subquery())
	} else {
		s = p.plain(p.ending)
		if p.combines() {
			if s.OrderBy != nil || s.Limit >= 0 || s.Offset > 0 {
				p.fail(p.token.at, "order by and limit end a union; put a select that has its own in parentheses")
			}
			s = p.union(s)
		}
	}
	p.with, s.length = p.with[:outer], p.last-at
	return s
}

// plain reads a select up to its order by, and has rest read what follows.
func (p *parser) plain(rest func(*Select)) *Select {
	s := &Select{Source: p.source, Limit: -1}
	p.within(s, func() {
		if p.token.word == "values" {
			p.values(s)
			rest(s)
			return
		}
		p.expect("select")
		s.Distinct = !p.acceptAll() && p.accept("distinct")
		if s.Distinct && p.accept("on") {
			p.expect("(")
			s.Distinct, s.DistinctOn = false, p.exprs()
			p.expect(")")
		}
		for more := true; more; more = p.accept(",") {
			s.Items = append(s.Items, p.item())
		}
		if p.accept("from") {
			p.from(s)
		}
		if p.accept("where") {
			s.Where = p.expr()
		}
		if p.accept("group") {
			p.expect("by")
			s.GroupBy = p.exprs()
		}
		if p.accept("having") {
			s.Having = p.expr()
		}
		p.namedWindows()
		rest(s)
	})
	return s
}

// acceptAll passes the word all, which is the opposite of distinct, if an expression follows. Otherwise it is the name of a field.
func (p *parser) acceptAll() bool {
	if p.token.word != "all" {
		return false
	}
	switch next := p.peek(); {
	case next.kind == tokenEnd, next.kind == tokenSymbol && !strings.Contains("(+-*", next.word):
		return false
	case reserved(next.word) && next.word != "case" && next.word != "not":
		return false
	}
	return p.accept("all")
}

// ending reads order by and the limits.
func (p *parser) ending(s *Select) {
	s.OrderBy = p.orderBy()
	p.limits(s)
}

// orderBy reads order by, if that follows.
func (p *parser) orderBy() (all []Order) {
	if !p.accept("order") {
		return nil
	}
	p.expect("by")
	for more := true; more; more = p.accept(",") {
		all = append(all, p.order())
	}
	return all
}

func (p *parser) item() Item {
	first := p.token
	if p.accept("*") {
		return Item{Expr: p.node(Star, "", first.at)}
	}
	if dot := p.peek(); (first.kind == tokenWord || first.kind == tokenQuoted) && dot.word == "." && p.scan(dot.end).word == "*" {
		p.next()
		p.expect(".", "*")
		return Item{Expr: p.node(Star, first.text, first.at)}
	}
	return Item{Expr: p.expr(), Alias: p.alias()}
}

// alias reads a name with or without as, if there is one.
func (p *parser) alias() string {
	given := p.accept("as")
	switch word := p.token.word; {
	case p.token.kind == tokenQuoted, p.token.kind == tokenWord && given:
	case given:
		p.expected("a name")
	case p.token.kind != tokenWord, reserved(word), refusal(word) != "", joinKind(word) != "", word == "using", word == "cross", p.fetches():
		return ""
	}
	return p.next().text
}

func (p *parser) order() Order {
	o := Order{Expr: p.expr()}
	o.Descending = !p.accept("asc") && p.accept("desc")
	if o.NullsFirst = o.Descending; p.accept("nulls") {
		if o.NullsFirst = p.accept("first"); !o.NullsFirst && !p.accept("last") {
			p.expected("first or last")
		}
	}
	return o
}

// limits reads limit or fetch, and offset, in either order.
func (p *parser) limits(s *Select) {
	early := p.offset(s)
	switch {
	case p.fetches():
		p.next()
		p.next()
		s.Limit = 1
		if p.token.kind == tokenNumber {
			s.Limit = p.count()
		}
		if !p.accept("row") {
			p.expect("rows")
		}
		if p.token.word == "with" {
			p.fail(p.token.at, "with ties is not supported; filter by rank() over (order by …) of a select in from")
		}
		p.expect("only")
	case p.accept("limit") && !p.accept("all"):
		s.Limit = p.count()
	}
	if !early {
		p.offset(s)
	}
}

// fetches reports whether fetch first follows. Elsewhere fetch is a name.
func (p *parser) fetches() bool {
	return p.token.word == "fetch" && (p.peek().word == "first" || p.peek().word == "next")
}

// offset reads offset, and reports whether it was there.
func (p *parser) offset(s *Select) bool {
	if !p.accept("offset") {
		return false
	}
	s.Offset = p.count()
	if !p.accept("rows") {
		p.accept("row")
	}
	return true
}

func (p *parser) count() int64 {
	n, err := strconv.ParseInt(p.token.text, 10, 60)
	if p.token.kind != tokenNumber || err != nil {
		p.expected("a whole number of at most 17 digits")
	}
	p.next()
	return n
}
