package syntax

// This file reads selects within selects, and bounds what they cost together.

// cost measures the planning work for a SELECT and its subqueries. A WITH query counts at each use, since each use is planned and run.
type cost struct {
	selects int // below this one
	topics  int
	copied  int // the length of the texts that the names defined by WITH and WINDOW stand for
	depth   int // of the deepest expression
}

// reading is the parser's state for the current SELECT.
type reading struct {
	cost     cost
	windows  map[string]namedWindow // by their names in lower case
	uses     []windowUse            // the uses of named windows, which come before their definitions
	inWindow bool                   // the parser is between the parentheses of a window
}

// within calls read for the clauses of a select.
func (p *parser) within(s *Select, read func()) {
	outer := p.current
	p.current = new(reading)
	read()
	p.bindWindows()
	s.cost, p.current = p.current.cost, outer
}

// spend adds to the cost of the current select.
func (p *parser) spend(more cost, at int) {
	c := &p.current.cost
	*c = cost{c.selects + more.selects, c.topics + more.topics, c.copied + more.copied, max(c.depth, more.depth)}
	switch {
	case c.selects >= maxSelects:
		p.fail(at, "a statement has at most %d selects; one of with counts each time that it is used", maxSelects)
	case c.topics > maxTopics:
		p.fail(at, "a statement reads at most %d topics; each counts each time that it is used", maxTopics)
	case c.copied > 2*MaxLength:
		p.fail(at, "the selects of with have more than %d bytes, with the named windows; each counts each time it is used", 2*MaxLength)
	}
}

// include counts a select as a part of the current one.
func (p *parser) include(s *Select, at int) {
	if p.current == nil {
		p.fail(at, "a search takes no subquery; write a whole statement: select * from TOPIC where …")
	}
	c := s.cost
	c.selects++
	p.spend(c, at)
}

// subquery reads a select in parentheses.
func (p *parser) subquery() *Select {
	p.expect("(")
	s := p.nested()
	p.expect(")")
	return s
}

func (p *parser) nested() *Select {
	p.selects++
	if p.selects >= maxSelects {
		p.fail(p.token.at, "a statement has at most %d selects", maxSelects)
	}
	s := p.query()
	p.selects--
	return s
}

// beginsSelect reports whether a token is the first word of a select. A field may be called values.
func (p *parser) beginsSelect(t token) bool {
	return t.word == "select" || t.word == "with" || t.word == "values" && p.scan(t.end).word == "("
}

// selectOrList reads a select or expressions behind an opening parenthesis, and the closing one.
func (p *parser) selectOrList() (s *Select, list []*Expr) {
	at := p.token.at
	if p.beginsSelect(p.token) {
		s = p.nested()
	} else {
		var before cost
		if p.current != nil {
			before = p.current.cost
		}
		list = p.exprs()
		if first := list[0]; len(list) == 1 && first.Kind == Subquery && first.Text == "" { // as in ((select 1) union (select 2))
			p.current.cost = before
			s, list = p.union(first.Select), nil
		}
	}
	if s != nil {
		p.include(s, at)
	}
	p.expect(")")
	return s, list
}

// selectNode makes the node of a subquery. The expressions of the select count as nested in it.
func (p *parser) selectNode(text string, at int, s *Select, args ...*Expr) *Expr {
	e := p.node(Subquery, text, at, args...)
	e.Select = s
	p.below(e, &Expr{depth: s.cost.depth})
	return e
}

// combines reports whether a word follows that combines two selects.
func (p *parser) combines() bool {
	return p.token.word == "union" || p.token.word == string(Intersect) || p.token.word == string(Except)
}

// union reads what follows the first select of a union, an intersect or an except. It returns that select if nothing does.
func (p *parser) union(first *Select) *Select {
	if word := p.token.word; !p.combines() && word != "order" && word != "limit" && word != "offset" && !p.fetches() {
		return first
	}
	s := p.combination(first)
	s.Union[0] = p.intersection(first)
	for p.combines() {
		var operation Operation
		all := false
		if p.accept("union") {
			all = !p.accept("distinct") && p.accept("all")
		} else {
			operation = p.operation()
		}
		if len(s.Union) > 1 && (operation != "" || s.Operation != "" || all && s.Distinct) { // the further rows are combined in another way
			p.within(s, func() { p.includeParts(s) })
			s = p.combination(s)
		}
		s.Operation, s.Distinct = operation, !all && operation == ""
		s.Union = append(s.Union, p.intersection(p.operand()))
	}
	p.within(s, func() {
		p.includeParts(s)
		p.ending(s)
	})
	return s
}

// intersection reads the intersects behind a select, which bind tighter than union and except.
func (p *parser) intersection(first *Select) *Select {
	for p.token.word == string(Intersect) {
		s := p.combination(first)
		s.Operation = p.operation()
		s.Union = append(s.Union, p.operand())
		p.within(s, func() { p.includeParts(s) })
		first = s
	}
	return first
}

func (p *parser) operation() Operation {
	operation := Operation(p.next().word)
	if p.token.word == "all" {
		p.fail(p.token.at, "%s all is not supported", operation)
	}
	p.accept("distinct")
	return operation
}

// operand reads a select behind union, intersect or except.
func (p *parser) operand() *Select {
	if p.token.word == "(" {
		return p.subquery()
	}
	return p.plain(func(*Select) {})
}

// combination returns a select of all columns of another, to which further ones can be added.
func (p *parser) combination(first *Select) *Select {
	star := &Expr{Kind: Star, At: p.token.at, End: p.token.end}
	return &Select{Source: p.source, Limit: -1, Items: []Item{{Expr: star}}, Union: []*Select{first}}
}

func (p *parser) includeParts(s *Select) {
	for _, part := range s.Union {
		p.include(part, s.Items[0].Expr.At)
	}
}
