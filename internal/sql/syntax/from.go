package syntax

import (
	"cmp"
	"slices"
	"strings"
)

func joinKind(word string) Join {
	switch kind := Join(word); kind {
	case Inner, Left, Right, Full:
		return kind
	}
	return ""
}

// names parses the list of a WITH clause, and puts its names in scope.
func (p *parser) names() {
	if p.token.word == "recursive" && p.peek().word != "as" {
		p.fail(p.token.at, "with recursive is not supported")
	}
	for more := true; more; more = p.accept(",") {
		name, columns := p.name(), p.columnNames()
		p.expect("as")
		p.with = append(p.with, Table{Alias: name.Text, Select: renamed(p.subquery(), columns)})
	}
}

// columnNames reads a list of names in parentheses, if one follows.
func (p *parser) columnNames() (names []string) {
	if !p.accept("(") {
		return nil
	}
	for more := true; more; more = p.accept(",") {
		names = append(names, p.name().Text)
	}
	p.expect(")")
	return names
}

// renamed returns a select whose first columns have some names. It leaves the select as it is, because a name of with may stand for it.
func renamed(s *Select, names []string) *Select {
	if names == nil {
		return s
	}
	copied := *s
	copied.Names = append(names, s.Names[min(len(names), len(s.Names)):]...)
	return &copied
}

// name reads a name that is not optional.
func (p *parser) name() *Expr {
	t := p.token
	if t.kind != tokenQuoted && (t.kind != tokenWord || reserved(t.word)) {
		p.expected("a name")
	}
	e := p.node(Name, p.next().text, t.at)
	e.Quoted = t.kind == tokenQuoted
	return e
}

func (p *parser) from(s *Select) {
	switch {
	case p.unnests():
		s.Unnests = append(s.Unnests, p.unnest(Cross))
	case p.beginsJoin(): // joins apply from left to right, so these parentheses change nothing
		if p.nesting++; p.nesting > maxDepth {
			p.fail(p.token.at, "the join is nested more than %d deep", maxDepth)
		}
		p.expect("(")
		p.from(s)
		p.expect(")")
		p.nesting--
	default:
		p.table(s)
	}
	for listed := false; ; {
		at, kind := p.token.at, joinKind(p.token.word)
		switch {
		case kind != "":
			p.next()
			p.accept("outer")
			p.expect("join")
		case p.accept("join"):
			kind = Inner
		case p.accept("cross"):
			p.expect("join")
			kind = Cross
		case p.accept(","):
			kind, listed = Cross, true
		default:
			return
		}
		if p.token.word == "lateral" && p.peek().word == "(" {
			p.fail(p.token.at, "a lateral select is not supported; a subquery among the columns can name those of from")
		}
		if p.token.word == "lateral" && UnnestFunction(p.peek().word) {
			p.next()
		}
		switch {
		case p.unnests():
			s.Unnests = append(s.Unnests, p.unnest(kind))
		case len(s.From) == maxTables:
			p.fail(at, "a select joins at most %d tables", maxTables)
		case len(s.Unnests) > 0:
			p.fail(at, "a join comes before unnest; to join the elements, put unnest into a select in from")
		case listed && (kind == Right || kind == Full): // SQL would apply this join before the comma
			p.fail(at, "a %s join cannot follow a comma; put it first, and the other tables behind it", kind)
		default:
			p.join(s, kind)
		}
	}
}

// beginsJoin reports whether a join in parentheses follows, and not a select.
func (p *parser) beginsJoin() bool {
	t := p.token
	for range maxDepth + 1 {
		if t.word == "(" {
			t = p.scan(t.end)
		}
	}
	return t != p.token && t.word != "(" && !p.beginsSelect(t)
}

func (p *parser) join(s *Select, kind Join) {
	p.table(s)
	if t := s.From[len(s.From)-1]; t.AsOf != nil && kind != Inner && kind != Left {
		p.fail(t.At, "for system_time as of needs an inner join or a left join")
	}
	j := Joining{Kind: kind}
	switch {
	case kind == Cross:
	case p.accept("using"):
		p.expect("(")
		for more := true; more; more = p.accept(",") {
			j.Using = append(j.Using, p.name())
		}
		p.expect(")")
	default:
		p.expect("on")
		j.On = p.expr()
	}
	if len(s.From) == 2 {
		s.Join, s.On, s.Using = j.Kind, j.On, j.Using
	} else {
		s.Further = append(s.Further, j)
	}
}

// unnests reports whether a call of unnest follows.
func (p *parser) unnests() bool { return UnnestFunction(p.token.word) && p.peek().word == "(" }

// Series is the function that gives the rows of generate_series as an array.
const Series = "generate_series as an array"

// UnnestFunction reports whether a name in lower case is that of a function which makes a row of each element of an array.
func UnnestFunction(name string) bool {
	plain := strings.TrimSuffix(name, "_text")
	return name == "unnest" || name == "explode" || name == "generate_series" || plain == "jsonb_array_elements" || plain == "json_array_elements"
}

// unnest reads the call and its alias. The kind is that of the join before it.
func (p *parser) unnest(kind Join) Unnest {
	function := p.next()
	p.expect("(")
	u := Unnest{Array: p.expr(), AsText: strings.HasSuffix(function.word, "_text"), Outer: kind == Left}
	if function.word == "generate_series" {
		p.expect(",")
		u.Array = p.node(Call, Series, function.at, append([]*Expr{u.Array}, p.exprs()...)...)
	}
	p.expect(")")
	if p.token.word == "with" {
		p.fail(p.token.at, "with ordinality is not supported")
	}
	if u.Name = p.alias(); u.Name == "" {
		p.fail(p.token.at, "the elements need a name, as in unnest(items) as item")
	}
	if p.accept("(") {
		u.Table, u.Name = u.Name, p.name().Text
		p.expect(")")
	}
	if kind == Right || kind == Full || kind != Cross && !(p.accept("on") && p.accept("true")) {
		p.fail(function.at, "unnest follows a comma, or stands in left join unnest(…) as name on true")
	}
	return u
}

// table reads a topic, a select or a name of with, and adds it to from.
func (p *parser) table(s *Select) {
	t := Table{At: p.token.at}
	switch {
	case p.token.word == "(":
		t.Select = p.subquery()
	case slices.Contains([]string{"stream", "table", "captured"}, p.token.word) && p.peek().word == "(":
		form := p.next().word
		p.expect("(")
		t.Topic, t.Latest, t.Captured = p.topic(), form != "stream", form == "captured"
		if slices.ContainsFunc(p.with, func(named Table) bool { return strings.EqualFold(named.Alias, t.Topic) }) {
			p.fail(t.At, "%s(…) takes a topic, and %s is a name of with; give that select another name", form, t.Topic)
		}
		p.expect(")")
	case p.token.kind == tokenWord && p.peek().word == "(":
		p.fail(t.At, "%s(…) is not supported in from, which takes topics, selects and unnest; for fixed rows, write (values (1), (2)) as t(n)", p.token.word)
	default:
		t.Topic = p.topic()
		for _, named := range slices.Backward(p.with) {
			if strings.EqualFold(named.Alias, t.Topic) {
				t.Topic, t.Select, t.Alias = "", named.Select, named.Alias
				p.spend(cost{copied: t.Select.length}, t.At)
				break
			}
		}
	}
	if t.Select != nil {
		p.include(t.Select, t.At)
	} else {
		p.spend(cost{topics: 1}, t.At)
	}
	given := p.tableOptions(&t)
	p.asOf(s, &t)
	p.refuseOtherJoin()
	alias := p.alias()
	if t.Alias = cmp.Or(alias, t.Alias); alias != "" && t.Select != nil {
		t.Select = renamed(t.Select, p.columnNames())
	}
	if !given {
		p.tableOptions(&t)
	}
	if p.beginsAsOf() {
		p.fail(p.token.at, "for system_time as of stands before the alias of its table")
	}
	s.From = append(s.From, t)
}

// beginsAsOf reports whether for system_time follows. Elsewhere for is a name.
func (p *parser) beginsAsOf() bool { return p.token.word == "for" && p.peek().word == "system_time" }

// asOf reads for system_time as of, if that follows.
func (p *parser) asOf(s *Select, t *Table) {
	switch {
	case !p.beginsAsOf():
		return
	case !t.Latest:
		p.fail(p.token.at, "for system_time as of follows table(TOPIC) or captured(TOPIC), whose records are the versions of rows")
	case len(s.From) == 0:
		p.fail(p.token.at, "for system_time as of follows a join, as in: from payments p join table(profiles) for system_time as of p.rowtime r on …")
	}
	p.expect("for", "system_time", "as", "of")
	t.AsOf = p.expr()
}

// refuseOtherJoin refuses the joins of other databases. Their first word would be read as an alias, and the join as a usual one.
func (p *parser) refuseOtherJoin() {
	if !slices.Contains([]string{"outer", "anti", "semi", "asof", "any"}, p.token.word) {
		return
	}
	switch next := p.peek().word; {
	case next != "join" && joinKind(next) == "":
	case p.token.word == "asof":
		p.fail(p.token.at, "asof join is not supported; write join table(TOPIC) for system_time as of TIME")
	default:
		p.fail(p.token.at, "%s join is not supported; a join is inner, left, right or full", p.token.word)
	}
}

// tableOptions reads the options of a topic, such as with (key_format = 'int64'), and reports whether that followed.
func (p *parser) tableOptions(t *Table) bool {
	if p.token.word != "with" || p.peek().word != "(" {
		return false
	}
	if t.Select != nil {
		p.fail(p.token.at, "with (…) follows a topic, not a select")
	}
	p.expect("with", "(")
	for more := true; more; more = p.accept(",") {
		switch {
		case p.accept("key_format"):
			t.KeyFormat = p.keyFormat()
		case p.accept("key_schema"):
			t.KeySchema = p.optionText("the name of a schema")
		case p.accept("value_schema"):
			t.ValueSchema = p.optionText("the name of a schema")
		case p.token.word == "history":
			p.partialHistory(t)
		case t.Latest && (p.token.word == "event_time" || p.token.word == "lateness"):
			p.fail(p.token.at, "%s applies to a stream; a table keeps the last record of each key, however late it is", p.token.word)
		case p.accept("event_time"):
			t.EventTime = p.optionText("the name of a column")
		case p.accept("lateness"):
			t.Lateness = p.optionText("an interval")
		default:
			p.expected("key_format, key_schema, value_schema, history, event_time or lateness")
		}
	}
	if t.EventTime != "" && t.Lateness == "" {
		p.fail(p.token.at, "event_time has no effect without lateness; add one, such as lateness = '1 hour'")
	}
	if t.KeyFormat != "" && t.KeySchema != "" {
		p.fail(p.token.at, "key_format and key_schema both say what keys are; keep one")
	}
	p.expect(")")
	return true
}

func (p *parser) partialHistory(t *Table) {
	if !t.Latest {
		p.fail(p.token.at, "history applies to table(…) and captured(…); a stream is the records that its topic has")
	}
	p.expect("history", "=")
	if t.PartialHistory = strings.EqualFold(p.token.text, "partial"); !t.PartialHistory {
		p.expected("'partial'")
	}
	p.next()
}

func (p *parser) keyFormat() KeyFormat {
	p.expect("=")
	formats := []KeyFormat{KeyText, KeyBytes, KeyInt16, KeyInt32, KeyInt64, KeyFloat32, KeyFloat64}
	format := KeyFormat(strings.ToLower(p.token.text))
	if !slices.Contains(formats, format) {
		p.fail(p.token.at, "key_format is one of %s", formats)
	}
	p.next()
	return format
}

func (p *parser) optionText(what string) string {
	p.expect("=")
	if p.token.kind != tokenString || p.token.text == "" {
		p.expected(what + " in single quotes")
	}
	return p.next().text
}

// topic reads the name of a topic, which may have dots and hyphens without quotes.
func (p *parser) topic() string {
	if p.token.kind == tokenQuoted || p.token.kind == tokenString {
		return p.next().text
	}
	rest := p.source[p.token.at:]
	name := rest[:len(rest)-len(strings.TrimLeftFunc(rest, func(c rune) bool { return inWord(c) || c == '.' || c == '-' }))]
	if name == "" || name == p.token.text && reserved(p.token.word) {
		p.expected("a topic")
	}
	p.token.end = p.token.at + len(name)
	p.next()
	return name
}
