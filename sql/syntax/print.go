package syntax

import (
	"fmt"
	"strings"
)

// String prints the statement, so that Parse gives the same tree.
func (s *Select) String() string {
	var b strings.Builder
	clause := func(has bool, format string, args ...any) {
		if has {
			fmt.Fprintf(&b, format, args...)
		}
	}
	keyFormat := func(t Table) { clause(t.KeyFormat != "", " with (key_format = '%s')", t.KeyFormat) }
	if s.Describe {
		b.WriteString("describe " + quote(s.From[0].Topic, `"`))
		keyFormat(s.From[0])
		return b.String()
	}
	clause(s.Explain, "explain ")
	b.WriteString("select ")
	clause(s.Distinct, "distinct ")
	for i, item := range s.Items {
		clause(i > 0, ", ")
		b.WriteString(item.Expr.String())
		clause(item.Alias != "", " as %s", quote(item.Alias, `"`))
	}
	for i, t := range s.From {
		clause(i == 0, " from ")
		clause(i > 0, " %s join ", s.Join)
		clause(t.Latest, "table(%s)", quote(t.Topic, `"`))
		clause(t.Select != nil, "(%v)", t.Select)
		clause(t.Select == nil && !t.Latest, "%s", quote(t.Topic, `"`))
		keyFormat(t)
		clause(t.Alias != "", " as %s", quote(t.Alias, `"`))
	}
	clause(s.On != nil, " on %v", s.On)
	clause(s.Using != nil, " using (%s)", list(s.Using, ", ", (*Expr).String))
	for _, u := range s.Unnests {
		clause(u.Outer, " left")
		clause(u.AsText, " join jsonb_array_elements_text(%v) as ", u.Array)
		clause(!u.AsText, " join unnest(%v) as ", u.Array)
		clause(u.Table != "", "%s(%s) on true", quote(u.Table, `"`), quote(u.Name, `"`))
		clause(u.Table == "", "%s on true", quote(u.Name, `"`))
	}
	clause(s.Where != nil, " where %v", s.Where)
	clause(s.GroupBy != nil, " group by %s", list(s.GroupBy, ", ", (*Expr).String))
	clause(s.Having != nil, " having %v", s.Having)
	for i, o := range s.OrderBy {
		clause(i == 0, " order by ")
		clause(i > 0, ", ")
		b.WriteString(o.Expr.String())
		clause(o.Descending, " desc")
		clause(o.NullsFirst && !o.Descending, " nulls first")
		clause(!o.NullsFirst && o.Descending, " nulls last")
	}
	clause(s.Limit >= 0, " limit %d", s.Limit)
	clause(s.Offset > 0, " offset %d", s.Offset)
	return b.String()
}

// String prints the expression with parentheses around each operation.
func (e *Expr) String() string { return e.Format((*Expr).String) }

// Format prints the node, and has sub print the nodes below it.
func (e *Expr) Format(sub func(*Expr) string) string {
	switch e.Kind {
	case String:
		return quote(e.Text, "'")
	case Name:
		return e.name()
	case Member:
		if e.Args[0].Kind == Number {
			return "(" + sub(e.Args[0]) + ")." + e.name()
		}
		return sub(e.Args[0]) + "." + e.name()
	case Star:
		if e.Text != "" {
			return quote(e.Text, `"`) + ".*"
		}
		return "*"
	case Operator:
		return "(" + e.operation(sub) + ")"
	case Call:
		return e.call(sub)
	case Cast:
		if len(e.Args) > 1 {
			return fmt.Sprintf("cast(%s as %s(%s))", sub(e.Args[0]), e.Text, list(e.Args[1:], ", ", sub))
		}
		return fmt.Sprintf("cast(%s as %s)", sub(e.Args[0]), e.Text)
	case Case:
		text, args := "case", e.Args
		if e.Text != "" {
			text, args = "case "+sub(args[0]), args[1:]
		}
		for ; len(args) > 1; args = args[2:] {
			text += " when " + sub(args[0]) + " then " + sub(args[1])
		}
		return text + " else " + sub(args[0]) + " end"
	}
	return e.Text
}

func (e *Expr) name() string {
	if e.Quoted {
		return quote(e.Text, `"`)
	}
	return e.Text
}

func (e *Expr) operation(sub func(*Expr) string) string {
	first := sub(e.Args[0])
	switch {
	case e.Text == "in":
		return first + " in (" + list(e.Args[1:], ", ", sub) + ")"
	case e.Text == "between":
		return first + " between " + list(e.Args[1:], " and ", sub)
	case e.Text == "[]":
		return first + "[" + sub(e.Args[1]) + "]"
	case e.Text == "->>", strings.HasSuffix(e.Text, " any"), strings.HasSuffix(e.Text, " all"):
		return first + " " + e.Text + " (" + sub(e.Args[1]) + ")"
	case len(e.Args) > 1:
		return first + " " + e.Text + " " + list(e.Args[1:], " "+e.Text+" ", sub)
	case strings.HasPrefix(e.Text, "is "):
		return first + " " + e.Text
	}
	return e.Text + " " + first
}

func (e *Expr) call(sub func(*Expr) string) string {
	text := quote(e.Text, `"`) + "("
	if e.Distinct {
		text += "distinct "
	}
	text += list(e.Args, ", ", sub) + ")"
	if e.Filter != nil {
		text += " filter (where " + sub(e.Filter) + ")"
	}
	return text
}

func list(all []*Expr, between string, sub func(*Expr) string) string {
	texts := make([]string, len(all))
	for i, e := range all {
		texts[i] = sub(e)
	}
	return strings.Join(texts, between)
}

func quote(text, mark string) string { return mark + strings.ReplaceAll(text, mark, mark+mark) + mark }
