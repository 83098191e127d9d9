package plan

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/internal/sql/syntax"
	"github.com/millrace-io/millrace/internal/system/work"
)

// spend computes an expression of a value within limits, and returns its account.
func spend(t *testing.T, expr, value string, limits work.Account) (Value, *work.Account, error) {
	t.Helper()
	p, err := resolve("select " + expr + " from t")
	if err != nil {
		return Value{}, nil, err
	}
	row := make([]Value, p.Width)
	if err := p.Sources[0].Fill(row, &Record{Value: Datum{Bytes: []byte(value)}}); err != nil {
		t.Fatal(err)
	}
	p.Account = limits
	v, err := p.Outputs[0](row)
	return v, &p.Account, err
}

func TestEachFunctionAndOperatorChargesALongText(t *testing.T) {
	exprs := []string{"a || a", "a = a", "a < a", "a in (a, a)", "a between a and a", "a is distinct from a",
		"a like '%b%'", "a ~ 'b'", "a::text", "a = any(a)", "a @> a", "a <@ a", "a ? a", "a #> '{a}'"}
	for name, f := range functions() {
		// These read no text, and extract is date_part with a syntax of its own.
		if name != "now" && name != "coalesce" && name != "ifnull" && name != syntax.Series && name != "extract" {
			exprs = append(exprs, name+"(a"+strings.Repeat(", a", max(0, f.minArgs-1))+")")
		}
	}
	for _, expr := range exprs {
		_, _, err := spend(t, expr, `{"a":"`+strings.Repeat("a", 2000)+`"}`, work.Account{Steps: 1000})
		if _, exhausted := errors.AsType[*work.Exhausted](err); !exhausted {
			t.Errorf("%s: %v", expr, err)
		}
	}
}

func TestOnlyTextsThatAreMadeStayCharged(t *testing.T) {
	value := `{"a":"` + strings.Repeat("a", 2000) + `","b":"` + strings.Repeat("b", 100) + `"}`
	for expr, want := range map[string]int64{
		"substr(a, 2)": 0, "trim(a || 'é', a)": 2002, "upper(lower(upper(a)))": 6000, "replace(b, 'b', b)": 10_000,
	} {
		if _, account, err := spend(t, expr, value, work.Account{}); err != nil || account.Used() != want {
			t.Errorf("%s has charged %d bytes, want %d: %v", expr, account.Used(), want, err)
		}
	}
}

func TestALongMatchIsInterrupted(t *testing.T) {
	late := errors.New("late")
	checks := 0
	check := func() error {
		if checks++; checks < 3 {
			return nil
		}
		return late
	}
	_, account, err := spend(t, "a ~ '[a-z]{1000}x'", `{"a":"`+strings.Repeat("a", 200_000)+`"}`, work.Account{Check: check})
	if err != late || account.Stepped() > 1<<20 {
		t.Errorf("%v after %d steps", err, account.Stepped())
	}
	long := strings.Repeat("b", 1000) + strings.Repeat("é", 20_000)
	if v, _, err := spend(t, "a ~ '^b{1000}é*$'", `{"a":"`+long+`"}`, work.Account{}); v.n != 1 {
		t.Errorf("a long text does not match: %v", err)
	}
}

func TestAReplacementIsCharged(t *testing.T) {
	value := `{"a":"` + strings.Repeat("a", 5000) + `"}`
	for expr, limits := range map[string]work.Account{
		"regexp_replace(a, 'a*b|a', '', 'g')": {Steps: 1 << 20}, // each search reads the rest of the text
		"regexp_replace(a, '', a, 'g')":       {Bytes: 1 << 20},
	} {
		if _, _, err := spend(t, expr, value, limits); !errors.As(err, new(*work.Exhausted)) {
			t.Errorf("%s: %v", expr, err)
		}
	}
}

func TestThePatternsOfAStatementAreBounded(t *testing.T) {
	_, err := resolve("select 1 from t where " + strings.Repeat("a ~ '"+strings.Repeat("a{1000}", 140)+"' or ", 3) + "false")
	if err == nil || !strings.Contains(err.Error(), "the budget of memory ran out") {
		t.Error(err)
	}
}

func TestInFindsAConstantWithoutComparingAll(t *testing.T) {
	var list []string
	for i := range 100 {
		list = append(list, fmt.Sprintf("'%0300d'", i))
	}
	v, account, err := spend(t, "a in ("+strings.Join(list, ",")+")", fmt.Sprintf(`{"a":"%0300d"}`, 99), work.Account{})
	if v.n != 1 || account.Stepped() > 0 {
		t.Errorf("%v after %d steps: %v", v, account.Stepped(), err)
	}
	// The set gives what the comparisons give.
	for _, list := range [][]string{
		{"1", "2.50", "-3", "100", "0"}, {"'1'", "'x'", "''", "'2.5'"}, {"1", "2", "3", "null"}, {"1", "'2.5'", "3", "4"},
	} {
		for _, subject := range []string{"1", "1.00", "2.5", "1e2", "-0.0", "7", `"1"`, `"x"`, `""`, "null", "true"} {
			for _, a := range []string{"a", "(value->>'a')"} {
				value := `{"a":` + subject + `}`
				got, _, err := spend(t, a+" in ("+strings.Join(list, ",")+")", value, work.Account{})
				want, _, wantErr := spend(t, a+" = "+strings.Join(list, " or "+a+" = "), value, work.Account{})
				if got != want || (err == nil) != (wantErr == nil) {
					t.Errorf("%s of %s in %v is %v, %v; want %v, %v", a, subject, list, got, err, want, wantErr)
				}
			}
		}
	}
}

func TestACaseComputesItsSubjectOnce(t *testing.T) {
	expr := strings.Repeat("case ", 10) + "length(a)" + strings.Repeat(" when 1 then 1 when 2 then 2 else 3 end", 10)
	v, account, err := spend(t, expr, `{"a":"`+strings.Repeat("a", 1000)+`"}`, work.Account{})
	if v.n != 3 || account.Stepped() != 1000 {
		t.Errorf("%v after %d steps: %v", v, account.Stepped(), err)
	}
}

func TestEachComparisonWithALongTextIsCharged(t *testing.T) {
	value := `{"a":"` + strings.Repeat("9", 1000) + `","l":[` + strings.Repeat("1,", 500) + `1]}`
	for _, expr := range []string{"array_contains(l, value->>'a')", "greatest(a" + strings.Repeat(", '1'", 500) + ")", "l @> l"} {
		if _, _, err := spend(t, expr, value, work.Account{Steps: 100_000}); !errors.As(err, new(*work.Exhausted)) {
			t.Errorf("%.30s: %v", expr, err)
		}
	}
}

func TestTheWorkOnAStatementIsBounded(t *testing.T) {
	wide := "select concat(a" + strings.Repeat(", a", 600) + ") as x from t "
	for name, statement := range map[string]string{
		"an alias":   wide + "group by a having concat(x" + strings.Repeat(", x", 600) + ") = ''",
		"a position": wide + "group by 1" + strings.Repeat(", 1", 600),
		"a constant": "select regexp_replace('" + strings.Repeat("a", 1000) + "', 'a*b|a|c{1000}', '', 'g')",
	} {
		if _, err := resolve(statement); err == nil || !strings.Contains(err.Error(), "ran out") {
			t.Errorf("%s: %.100v", name, err)
		}
	}
	if _, err := resolve("select a from t group by a having a in (1" + strings.Repeat(",1", 32_000) + ")"); err != nil {
		t.Errorf("the longest statement: %.100v", err)
	}
}
