package syntax

import (
	"cmp"
	"fmt"
	"strings"
)

// printer writes the parts of a tree.
type printer struct{ strings.Builder }

// clause writes a part if the tree has it.
func (b *printer) clause(has bool, format string, args ...any) {
	if has {
		fmt.Fprintf(b, format, args...)
	}
}

// String prints the statement, so that Parse gives the same tree.
func (s *Select) String() string {
	var b printer
	if s.Describe {
		b.WriteString("describe ")
		b.table(s.From[0])
		return b.String()
	}
	b.clause(s.Explain, "explain ")
	for i, part := range s.Union {
		b.clause(i > 0, " %s ", cmp.Or(s.Operation, "union"))
		b.clause(i > 0 && !s.Distinct && s.Operation == "", "all ")
		b.WriteString("(" + part.String() + ")")
	}
	if s.Union == nil {
		b.plain(s)
	}
	b.orderBy(s.OrderBy, (*Expr).String)
	b.clause(s.Limit >= 0, " limit %d", s.Limit)
	b.clause(s.Offset > 0, " offset %d", s.Offset)
	return b.String()
}

func (b *printer) plain(s *Select) {
	b.WriteString("select ")
	b.clause(s.Distinct, "distinct ")
	b.clause(s.DistinctOn != nil, "distinct on (%s) ", list(s.DistinctOn, ", ", (*Expr).String))
	for i, item := range s.Items {
		b.clause(i > 0, ", ")
		b.WriteString(item.Expr.String())
		b.clause(item.Alias != "", " as %s", quote(item.Alias, `"`))
	}
	b.clause(len(s.From)+len(s.Unnests) > 0, " from ")
	if len(s.From) > 0 {
		b.table(s.From[0])
	}
	for i, j := range s.Joins() {
		b.WriteString(" " + string(j.Kind) + " join ")
		b.table(s.From[i+1])
		b.clause(j.On != nil, " on %v", j.On)
		b.clause(j.Using != nil, " using (%s)", list(j.Using, ", ", (*Expr).String))
	}
	for i, u := range s.Unnests {
		joined := i+len(s.From) > 0
		b.clause(u.Outer, " left")
		b.clause(joined, " join ")
		b.clause(u.AsText, "jsonb_array_elements_text(%v) as ", u.Array)
		b.clause(!u.AsText, "unnest(%v) as ", u.Array)
		b.clause(u.Table != "", "%s(%s)", quote(u.Table, `"`), quote(u.Name, `"`))
		b.clause(u.Table == "", "%s", quote(u.Name, `"`))
		b.clause(joined, " on true")
	}
	b.clause(s.Where != nil, " where %v", s.Where)
	b.clause(s.GroupBy != nil, " group by %s", list(s.GroupBy, ", ", (*Expr).String))
	b.clause(s.Having != nil, " having %v", s.Having)
}

func (b *printer) table(t Table) {
	b.clause(t.Latest && !t.Captured, "table(%s)", quote(t.Topic, `"`))
	b.clause(t.Captured, "captured(%s)", quote(t.Topic, `"`))
	b.clause(t.Select != nil, "(%v)", t.Select)
	b.clause(t.Select == nil && !t.Latest, "%s", quote(t.Topic, `"`))
	var options []string
	for _, o := range [][2]string{{"key_format", string(t.KeyFormat)}, {"key_schema", t.KeySchema}, {"value_schema", t.ValueSchema},
		{"event_time", t.EventTime}, {"lateness", t.Lateness}} {
		if o[1] != "" {
			options = append(options, o[0]+" = "+quote(o[1], "'"))
		}
	}
	if t.PartialHistory {
		options = append(options, "history = 'partial'")
	}
	b.clause(options != nil, " with (%s)", strings.Join(options, ", "))
	b.clause(t.AsOf != nil, " for system_time as of (%v)", t.AsOf)
	b.clause(t.Alias != "", " as %s", quote(t.Alias, `"`))
	if t.Select != nil && t.Select.Names != nil {
		for i, name := range t.Select.Names {
			b.WriteString([...]string{"(", ", "}[min(i, 1)] + quote(name, `"`))
		}
		b.WriteString(")")
	}
}

func (b *printer) orderBy(order []Order, sub func(*Expr) string) {
	for i, o := range order {
		b.clause(i == 0, " order by ")
		b.clause(i > 0, ", ")
		b.WriteString(sub(o.Expr))
		b.clause(o.Descending, " desc")
		b.clause(o.NullsFirst && !o.Descending, " nulls first")
		b.clause(!o.NullsFirst && o.Descending, " nulls last")
	}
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
		if e.Arrow {
			return "(" + sub(e.Args[0]) + ")->" + quote(e.Text, "'")
		}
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
	case List:
		return "(" + list(e.Args, ", ", sub) + ")"
	case Subquery:
		if len(e.Args) > 0 {
			return fmt.Sprintf("(%s %s (%v))", sub(e.Args[0]), e.Text, e.Select)
		}
		return fmt.Sprintf("%s(%v)", e.Text, e.Select)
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
	case e.Text == "[]" && e.Arrow:
		return first + " -> (" + sub(e.Args[1]) + ")"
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
	var b printer
	b.WriteString(quote(e.Text, `"`) + "(")
	b.clause(e.Distinct, "distinct ")
	b.WriteString(list(e.Args, ", ", sub))
	b.orderBy(e.Order, sub)
	b.WriteString(")")
	if e.Filter != nil {
		b.WriteString(" filter (where " + sub(e.Filter) + ")")
	}
	if w := e.Over; w != nil {
		frame := fmt.Sprintf("%s between %s and %s", w.Unit, w.Start.format(sub), w.End.format(sub))
		b.WriteString(" over (" + strings.TrimPrefix(w.FormatKeys(sub)+" "+frame, " ") + ")")
	}
	return b.String()
}

// FormatKeys prints partition by and order by, and has sub print their expressions.
func (w *Window) FormatKeys(sub func(*Expr) string) string {
	var b printer
	b.clause(w.PartitionBy != nil, "partition by %s", list(w.PartitionBy, ", ", sub))
	b.orderBy(w.OrderBy, sub)
	return strings.TrimPrefix(b.String(), " ")
}

func (b Bound) format(sub func(*Expr) string) string {
	word := [...]string{"unbounded preceding", "preceding", "current row", "following", "unbounded following"}[b.Kind]
	if b.Offset != nil {
		return "(" + sub(b.Offset) + ") " + word
	}
	return word
}

func list(all []*Expr, between string, sub func(*Expr) string) string {
	texts := make([]string, len(all))
	for i, e := range all {
		texts[i] = sub(e)
	}
	return strings.Join(texts, between)
}

func quote(text, mark string) string { return mark + strings.ReplaceAll(text, mark, mark+mark) + mark }
