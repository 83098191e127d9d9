package cli_test

import (
	"context"
	"io"
	"regexp"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/cmd/millrace/internal/cli"
)

const sqlOrders = `{"region": "eu", "amount": 10.25, "note": "=1+1"}
{"region": "us", "amount": 5, "note": "a,\"b\"\nc"}
{"region": "eu", "amount": -0.5, "note": ""}
{"amount": 12345678901234567890}
`

func TestSQLPrintsAnswers(t *testing.T) {
	s := newShell(t)
	s.cluster.CreateTopic("orders", 1)
	s.try(sqlOrders, "produce", "orders")
	cost := regexp.MustCompile(`records, .* s\.`)
	s.is(cost.ReplaceAllString(s.run("", "sql", "select note, amount from orders limit 3"), "records."),
		"NOTE      AMOUNT\n=1+1       10.25\na,\"b\"\\nc       5\n            -0.5\nRead 3 of 4 records.\n")
	s.is(s.run("", "sql", "select * from orders", "-o", "csv"),
		"region,amount,note\neu,10.25,'=1+1\nus,5,\"a,\"\"b\"\"\nc\"\neu,-0.5,\"\"\n,12345678901234567890,\n")
	s.is(s.run("", "sql", "select region, sum(amount) from orders group by 1 order by 1", "-o", "json"),
		`{"region":"eu","sum":9.75}`+"\n"+`{"region":"us","sum":5}`+"\n"+`{"region":null,"sum":12345678901234567890}`+"\n")

	s.fails(2, "line 1, column 8: expected an expression, but found from\nmillrace:   select from orders\nmillrace:          ^\n", "", "sql", "select from orders")
	s.fails(2, "create is not supported", "", "sql", "create table t as select 1")
	s.fails(2, "can follow new records", "", "sql", "select count(*) from orders", "--follow")
	s.fails(2, `--budget has "5m"`, "", "sql", "select 1", "--budget", "5m")
	s.fails(2, "it is table, csv, json or parquet", "", "sql", "select 1", "-o", "xml")
	s.fails(1, "did you mean orders?", "", "sql", "select * from ordres")
	s.fails(1, "offset 0 of partition 0 of orders: region::int: ", "", "sql", "select * from orders where region::int > 1")
}

// In conformance/files, DuckDB and pyarrow read the values.
func TestSQLWritesParquet(t *testing.T) {
	s := newShell(t)
	s.cluster.CreateTopic("orders", 1)
	s.try(sqlOrders+`{"region": 1}`+"\n", "produce", "orders")
	code, out, said := s.try("", "sql", "select * from orders", "-o", "parquet")
	if code != 0 || !strings.HasPrefix(out, "PAR1") || !strings.HasSuffix(out, "PAR1") || !strings.Contains(said, `"region", so it is text`) {
		t.Errorf("exits with %d, and prints %q and %q", code, out, said)
	}
	if code, out, _ := s.try("", "sql", "select 1 / (amount - 5) from orders", "-o", "parquet"); code != 1 || out != "" {
		t.Errorf("a query that fails exits with %d, and prints %q", code, out)
	}
	s.fails(2, "one statement and no --follow", "select 1; select 2", "sql", "-o", "parquet")
	s.fails(2, "one statement and no --follow", "select * from orders", "sql", "-o", "parquet", "--follow")
}

func TestSQLRunsSeveralStatements(t *testing.T) {
	s := newShell(t)
	s.is(s.run("select 1 as a; -- one;\nselect ';' as b;\n", "sql", "-o", "csv"), "a\n1\n\nb\n\";\"\n")
	s.is(s.run("", "sql", "select 1 as a; select 2 as b", "-o", "json"), `{"a":1}`+"\n"+`{"b":2}`+"\n")
	// A mistake of syntax stops all statements. Any other stops those from its own on.
	for text, before := range map[string]string{
		"select 1 as a;\nselect 2 as a; select from":   "",
		"select 1 as a;\nselect 2 as a; select nope()": "a\n1\n\na\n2\n",
	} {
		if code, out, said := s.try(text, "sql", "-o", "csv"); code != 2 || out != before || !strings.Contains(said, "line 2, column 23") {
			t.Errorf("%q exits with %d, and prints %q and %q", text, code, out, said)
		}
	}
	s.fails(2, "--follow takes one statement", "select 1; select 2", "sql", "--follow")
}

func TestSQLSaysIncompleteInEveryFormat(t *testing.T) {
	s := newShell(t)
	s.cluster.CreateTopic("orders", 1)
	s.try(sqlOrders+`{"amount": 1, "cut`+"\n", "produce", "orders")
	for _, format := range []string{"table", "json", "csv"} {
		for _, c := range []struct {
			args  []string
			code  int
			first bool
		}{
			{[]string{"select count(*) from orders", "--budget", "time=1ns"}, 3, true},
			{[]string{"select value from orders order by 1", "--budget", "memory=500,bytes=none"}, 3, true},
			{[]string{"select sum(amount) from orders"}, 3, true},
			{[]string{"select amount from orders"}, 3, format == "table"},
			{[]string{"select 1 / (amount - 5) from orders", "--follow"}, 1, false},
		} {
			code, out, _ := s.try("", append([]string{"sql", "-o", format}, c.args...)...)
			lines := strings.Split(strings.TrimSpace(out), "\n")
			if code != c.code || strings.Contains(lines[0], "incomplete") != c.first || !strings.Contains(lines[len(lines)-1], "incomplete") {
				t.Errorf("%q as %s exits with %d, and prints\n%s", c.args, format, code, out)
			}
		}
	}

	// Ctrl-C comes with the first rows.
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	out, root := &interrupter{interrupt: interrupt}, cli.Root()
	root.SetOut(out)
	root.SetErr(io.Discard)
	root.SetArgs([]string{"sql", "select rowoffset from orders where rowoffset > 3", "--follow", "-b", s.cluster.Addrs()[0]})
	err := root.ExecuteContext(ctx)
	if got := out.String(); err == nil || err.Error() != "exit code 130" || !strings.HasPrefix(got, "ROWOFFSET\n        4\n") ||
		!strings.HasSuffix(got, "The answer is incomplete. The query was interrupted.\n") {
		t.Errorf("%v after\n%s", err, got)
	}
}

// interrupter collects output, and interrupts the command that writes it.
type interrupter struct {
	strings.Builder
	interrupt func()
}

func (i *interrupter) Write(b []byte) (int, error) {
	i.interrupt()
	return i.Builder.Write(b)
}
