package sql

import (
	"math/rand/v2"
	"regexp"
)

// generator writes random statements.
type generator struct {
	dice  *rand.Rand
	rules grammar
}

// grammar has for each symbol what it may become. The forms before "" end the recursion. S is a statement.
type grammar map[string][]string

// typedRules make statements whose types are right, and whose results are exact.
var typedRules = grammar{
	"S": {"select id, <N>, <T>, <D>, <B> from orders",
		"select id from orders where <B> and <B>",
		"select <A>, <A> from orders where <B>",
		"select <T>, <B>, <A>, <A> from orders group by 1, 2",
		"select <N>, <A> from orders where <B> group by 1 having count(*) > 1 order by 1 desc limit 9",
		"select id from orders order by <B>, coalesce(<N>, null) desc, <D> nulls first, id limit 20 offset 3",
		"select distinct <T>, <D> from orders where <B>"},
	"N": {"amount", "qty", "id", "customer", "big", "rowoffset::numeric", "0", "3", "2.5", "100", "-7.25", "",
		"(<N> + <N>)", "<N> - <N>", "<N> * <N>", "(- <N>)", "abs(<N>)", "round(<N> * 1.0, 1)", "floor(<N> * 1.0)", "ceil(<N> * 1.0)", "(<N>) % 7", "length(<T>)",
		"coalesce(<N>, <N>)", "nullif(<N>, <N>)", "greatest(<N>, <N>)", "case when <B> then <N> else <N> end", "extract(day from <D>)", "strpos(<T>, <T>)"},
	"T": {"region", "note", "key", "'eu'::text", "'t'::text", "(address ->> 'city')", "(tags ->> 0)", "",
		"(<T> || <T>)", "left(<T>, 3)", "right(<T>, -2)", "substr(<T>, 2, 4)", "trim(<T>)", "replace(<T>, 'e', <T>)", "coalesce(<T>, <T>)", "least(<T>, <T>)",
		"split_part(<T>, ' ', 1)", "concat(<T>, id)", "case <T> when 'eu' then <T> end"},
	"D": {"rowtime", "created::timestamptz", "timestamptz '2026-01-04 06:00'", "",
		"(<D> + interval '3 days')", "(<D> - interval '1 month')", "date_trunc('day', <D>)", "date_trunc('week', <D>)", "coalesce(<D>, <D>)", "least(<D>, <D>)"},
	"B": {"paid", "(qty > 2)", "(region = 'eu')", "(rowoffset >= 20)", "(rowtime > '2026-01-05')", "(rowpartition = 1)", "",
		"(<N> < <N>)", "(<N> = <N>)", "(<N> >= <N>)", "(<T> <= <T>)", "(<T> <> <T>)", "(<D> > <D>)", "<B> and <B>", "<B> or <B>", "not <B>", "(<B>)",
		"(<N> is null)", "(<T> is not null)", "((<B>) is not true)", "(<N> between <N> and <N>)", "(<N> not in (<N>, <N>))", "(<T> like '%e%')",
		"(<T> like '_u%')", "(<N> is distinct from <N>)"},
	"A": {"count(*)", "", "sum(<N>)", "min(<N>)", "max(<T>)", "max(<D>)", "count(distinct <N>)", "count(<T>)", "bool_or(<B>)", "sum(<N>) filter (where <B>)"},
}

var symbol = regexp.MustCompile(`<[A-Z]>`)

func (g generator) expand(text string, depth int) string {
	return symbol.ReplaceAllStringFunc(text, func(s string) string {
		forms := g.rules[s[1:2]]
		for i := range forms {
			if forms[i] == "" && depth <= 0 {
				return g.expand(oneOf(g.dice, forms[:i]...), 0)
			}
		}
		if form := oneOf(g.dice, forms...); form != "" {
			return g.expand(form, depth-1)
		}
		return g.expand(s, 0)
	})
}

func (g generator) statement(depth int) string {
	return g.expand(oneOf(g.dice, g.rules["S"]...), depth)
}
