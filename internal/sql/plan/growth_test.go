package plan

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/sql/syntax"
)

// operators returns the words of the cases in the parser's table of operators, and in the compiler's.
func operators(t *testing.T) (all []string) {
	for file, function := range map[string]string{"../syntax/expr.go": "level", "operators.go": "operator"} {
		tree, err := parser.ParseFile(token.NewFileSet(), file, nil, 0)
		if err != nil {
			t.Fatal(err)
		}
		at := slices.IndexFunc(tree.Decls, func(d ast.Decl) bool { f, ok := d.(*ast.FuncDecl); return ok && f.Name.Name == function })
		if at < 0 {
			t.Fatalf("%s has no function %s", file, function)
		}
		for n := range ast.Preorder(tree.Decls[at]) {
			if clause, ok := n.(*ast.CaseClause); ok {
				for _, word := range clause.List {
					text, _ := strconv.Unquote(word.(*ast.BasicLit).Value)
					all = append(all, text)
				}
			}
		}
	}
	rewritten := []string{"is", "at", "==", "!="} // by the parser
	return slices.DeleteFunc(all, func(word string) bool { return slices.Contains(rewritten, word) })
}

// Each function and operator has its costliest ordinary use here. The fields grow: a is a text, b is half of a and then differs, n is a
// number with many digits, l is a list, o is an object, and z is a time, which cannot grow.
func TestFunctionsAndOperatorsGrowLinearly(t *testing.T) {
	exprs := []string{
		"a = a and a <> b or not a < b", "a <= b", "a > b", "a >= b", "a between b and a", "a in (b, b, b, a)", "a is null",
		"(a = b) is true", "(a = b) is false", "a is distinct from b", "o = o", "a || b",
		"a like '%ä%ä%ä%x'", "a ilike '%Ä%Ä%Ä%x'", "a ~ '(ä|ää)*x'", "a ~* '(Ä|ÄÄ)*x'", "a !~ 'ä{20}x'", "a !~* 'Ä{20}x'",
		"l[-1]", "o->>'k'", "n + n", "n - n", "n * n", "n / n", "n % n", "n ^ n", "l::text", "n::text::numeric",
		"date(z)", "z at time zone 'UTC'", "to_char(z, 'YYYY')", "regexp_replace(a, 'ä', 'x', 'g')", "regexp_match(a, '(.*)')",
		"age(z, z)", "width_bucket(n, 0, 2, 9)", "initcap(a)", "lpad(b, length(a), b)", "rpad(b, length(a), b)",
		"l @> '[2]'", `'{"k":1}' <@ o`,
		"cardinality(l)", "jsonb_build_array(a, l, o)", "2 = any(l)", "1 = all(l)",
		"o #> '{k}'", "l #>> '{-1}'", "l ? 'x'", "array_length(l, 1)", "array[a, b]", "array_to_string(l, ',')", "string_to_array(a, 'ä')",
		"jsonb_build_object('k', o, a, l)", "json_build_object(a, b)", "to_jsonb(a)", "to_json(l)", "l::int[]", "make_date(2026, 1, n)",
		"repeat(a, 2)", "translate(a, 'ä', 'o')", "like_escape(a, '#')", `"` + syntax.Series + `"(1, length(a))`,
		"now()", "coalesce(null, a)", "ifnull(null, a)", "nullif(a, b)", "greatest(a, b)", "least(a, b)",
		"date_trunc('day', z)", "date_bin('1 hour', z)", "extract(year from z)", "date_part('year', z)",
		"jsonb_typeof(o)", "json_typeof(o)", "jsonb_array_length(l)", "json_array_length(l)", "array_contains(l, 2)",
		"starts_with(a, b)", "strpos(a, b)", "substr(a, length(b))", "substring(a, length(b))", "left(a, -1)", "right(a, -1)",
		"replace(a, 'ä', 'ää')", "split_part(a, 'ä', -1)", "concat(a, l, o)", "concat_ws(b, a, l, o)",
	}
	for call, names := range map[string]string{
		"%s(n)":    "abs sign round trunc floor ceil ceiling sqrt exp ln log to_timestamp from_unixtime",
		"%s(n, n)": "mod power pow",
		"%s(a)":    "lower lcase upper ucase length len char_length octet_length md5 reverse",
		"%s(a, b)": "trim btrim ltrim rtrim",
	} {
		for name := range strings.FieldsSeq(names) {
			exprs = append(exprs, fmt.Sprintf(call, name))
		}
	}
	missing := slices.AppendSeq(operators(t), maps.Keys(functions()))
	for _, expr := range exprs {
		statement, err := syntax.Parse("select " + expr + " from t")
		if err != nil {
			t.Fatal(expr, err)
		}
		statement.Items[0].Expr.Walk(func(e *syntax.Expr) bool {
			missing = slices.DeleteFunc(missing, func(name string) bool { return name == e.Text })
			return true
		})
		testrun.Linear(t, expr, 500, func(n int) func() {
			var members strings.Builder
			for i := range n / 10 {
				fmt.Fprintf(&members, `"k%d":1,`, i)
			}
			value := fmt.Appendf(nil, `{"a":"%s","b":"%sx","n":1.%s,"l":[%s1],"o":{%s"k":1},"z":"2026-01-02"}`, strings.Repeat("ä", n),
				strings.Repeat("ä", n/2), strings.Repeat("3", n), strings.Repeat("1,", n), &members)
			p, err := resolve("select " + expr + " from t")
			if err != nil {
				t.Fatal(expr, err)
			}
			return func() {
				row := make([]Value, p.Width)
				filling := p.Sources[0].Fill(row, &Record{Value: Datum{Bytes: value}})
				if _, err := p.Outputs[0](row); err != nil || filling != nil {
					t.Errorf("%s: %.200v, %v", expr, err, filling)
				}
			}
		})
	}
	if len(missing) > 0 {
		t.Errorf("the table lacks %q", missing)
	}
}

// Every aggregate gets a group of numbers or of booleans, whichever it takes.
func TestAggregatesGrowLinearly(t *testing.T) {
	for name, kind := range aggregates() {
		a := &Aggregate{aggregate: kind, parameter: integer(1), comparer: new(comparer)}
		testrun.Linear(t, name, 500, func(n int) func() {
			values := make([]Value, n)
			for i := range values {
				var err error
				if values[i], err = a.takes(integer(int64(n - i))); err != nil || strings.HasPrefix(name, "bool") {
					values[i] = boolean(i%2 == 0)
				}
			}
			return func() {
				so, err := values[0], error(nil)
				if a.collect != nil {
					_, err = a.collect(values, a.parameter)
				}
				for i := 1; a.fold != nil && i < n && err == nil; i++ {
					so, err = a.fold(so, values[i])
				}
				for i := 1; a.keeps != 0 && i < n && err == nil; i++ {
					_, err = a.comparer.compare(&values[i], &so)
				}
				if err != nil {
					t.Error(name, err)
				}
			}
		})
	}
}
