package sql

import (
	"cmp"
	_ "embed"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"math/big"
	"math/rand/v2"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgtype"

	"github.com/millrace-io/millrace/conformance/node"
	"github.com/millrace-io/millrace/internal/sql/plan"
	"github.com/millrace-io/millrace/internal/sql/query"
	"github.com/millrace-io/millrace/internal/sql/syntax"
	"github.com/millrace-io/millrace/registry/serde"
)

//go:embed testdata/statements.sql
var statements string

func setting(t testing.TB, name string, usual int) int {
	return must(strconv.Atoi(cmp.Or(os.Getenv(name), strconv.Itoa(usual))))(t)
}

func TestAnswersAreThoseOfPostgres(t *testing.T) {
	db, m := postgres(t), up(t)
	client, registry := m.client(t), must(serde.Open("http://"+m.registry))(t)
	fill(t, client, registry, db)
	j := judge{db, query.Config{Client: client, Schemas: registry.ParseID, LeaderTimeout: patience}}

	t.Run("Written", func(t *testing.T) {
		written, others := 0, 0
		for line := range strings.Lines(statements) {
			statement, wrong := strings.CutPrefix(strings.TrimSpace(line), "!")
			if statement == "" || strings.HasPrefix(statement, "--") {
				continue
			}
			j.compare(t, statement, "orders", wrong)
			if written++; strings.Contains(statement, "orders") {
				j.compare(t, statement, "orders_avro", wrong)
				j.compare(t, statement, "orders_proto", wrong)
				others++
			}
		}
		if t.Logf("%d statements, %d of them over Avro and Protobuf, too", written, others); written < 300 {
			t.Error("there are too few statements")
		}
	})
	t.Run("Random", func(t *testing.T) {
		g := generator{rand.New(rand.NewPCG(uint64(setting(t, "SQL_SEED", 1)), 0)), typedRules}
		for range setting(t, "SQL_STATEMENTS", 300) {
			j.compare(t, g.statement(3), "orders", false)
		}
	})
	t.Run("Nested", func(t *testing.T) {
		g := generator{rand.New(rand.NewPCG(uint64(setting(t, "SQL_SEED", 1)), 3)), nestedRules()}
		for range setting(t, "SQL_STATEMENTS", 300) {
			j.compare(t, g.statement(2), "orders", false)
		}
	})
	t.Run("Typed", func(t *testing.T) { compareTyped(t, j) })
	t.Run("Mixed", func(t *testing.T) { compareMixed(t, j) })
	t.Run("Command", func(t *testing.T) {
		for _, topic := range []string{"orders", "orders_avro", "orders_proto"} {
			var want string
			must(0, db.QueryRow(t.Context(), "select count(*) || ',' || sum(big) from orders where qty = 0").Scan(&want))(t)
			out, errs, err := node.Run(t, "", "sql", "select count(*), sum(big) from "+topic+" where qty = 0", "-o", "csv", "-b", m.kafka, "--registry", "http://"+m.registry)
			if err != nil || out != "count,sum\n"+want+"\n" {
				t.Errorf("%s: %v, printed %q and %q, want %s", topic, err, out, errs, want)
			}
		}
	})
}

type judge struct {
	db  *pgx.Conn
	cfg query.Config
}

var (
	ordersName = regexp.MustCompile(`\borders\b`)
	// forPostgres replaces what only topics have: table(…), and JSON as an array of SQL.
	forPostgres = strings.NewReplacer("table(prices)", "latest_prices", "any(tags)", "any(array(select jsonb_array_elements_text(tags)))",
		"all(tags)", "all(array(select jsonb_array_elements_text(tags)))")
	// inexact finds what PostgreSQL computes with other numbers of digits, or with floats.
	inexact = regexp.MustCompile(`/|\^|avg|stddev|variance|percentile_cont|ratio|sqrt|float|corr|sum\(.*amount.*orders_proto`)
	// lacksFloatFunction finds the error of what PostgreSQL has for a numeric, but not for a float, such as round(amount, 1).
	lacksFloatFunction = regexp.MustCompile(`double precision.*SQLSTATE 42883`)
	// innermost finds parentheses that have no others in them.
	innermost = regexp.MustCompile(`\([^()]*\)`)
)

// compare runs a statement on both sides, with another topic for orders.
func (j judge) compare(t *testing.T, statement, topic string, wrong bool) {
	t.Helper()
	statement = ordersName.ReplaceAllString(statement, topic)
	theirs, errTheirs := j.db.PgConn().Exec(t.Context(), forPostgres.Replace(statement)).ReadAll()
	ours, refused, err := j.ask(t, statement)
	switch {
	case !wrong && err == nil && topic == "orders_proto" && lacksFloatFunction.MatchString(fmt.Sprint(errTheirs)):
		return
	case wrong && errTheirs != nil && refused:
		return
	case wrong || err != nil || errTheirs != nil:
		t.Errorf("%s\nours: %v\nPostgreSQL: %v", statement, err, errTheirs)
		return
	}
	if text := difference(statement, ours, theirs[0]); text != "" {
		t.Errorf("%s\n%s", statement, text)
	}
}

// ask runs a statement on our side. It reports whether the error is a refusal of the statement or of a record.
func (j judge) ask(t *testing.T, statement string) (a *query.Result, refused bool, err error) {
	q, err := query.Prepare(t.Context(), j.cfg, statement)
	if err == nil {
		a, err = q.Collect(t.Context())
	}
	_, mistake := errors.AsType[*syntax.Error](err)
	_, failure := errors.AsType[*query.Failure](err)
	return a, mistake || failure, err
}

// difference returns how two answers differ, "" if they are equal.
func difference(statement string, ours *query.Result, theirs *pgconn.Result) string {
	if len(ours.Incomplete) > 0 || len(ours.Rows) != len(theirs.Rows) {
		return fmt.Sprintf("%d rows %v, PostgreSQL has %d", len(ours.Rows), ours.Incomplete, len(theirs.Rows))
	}
	var got, want [][]cell
	for i, row := range ours.Rows {
		got, want = append(got, nil), append(want, nil)
		for k, field := range theirs.FieldDescriptions[:min(len(row), len(theirs.FieldDescriptions))] {
			want[i] = append(want[i], cellOf(field.DataTypeOID, theirs.Rows[i][k]))
			got[i] = append(got[i], ourCell(field.DataTypeOID, row[k]))
		}
		if len(row) != len(theirs.FieldDescriptions) {
			return fmt.Sprintf("%d columns, PostgreSQL has %d", len(row), len(theirs.FieldDescriptions))
		}
	}
	if !isOrdered(statement) {
		for _, rows := range [][][]cell{got, want} {
			slices.SortFunc(rows, func(a, b []cell) int { return slices.CompareFunc(a, b, cell.compare) })
		}
	}
	for i := range got {
		if !slices.EqualFunc(got[i], want[i], func(a, b cell) bool { return a == b || inexact.MatchString(statement) && a.near(b) }) {
			return fmt.Sprintf("row %d is %v\nPostgreSQL has %v", i, got[i], want[i])
		}
	}
	return ""
}

// isOrdered reports whether a statement has an order by outside of all parentheses.
func isOrdered(statement string) bool {
	for innermost.MatchString(statement) {
		statement = innermost.ReplaceAllString(statement, "")
	}
	return strings.Contains(statement, "order by")
}

// cell is a value in a form that is the same for both sides.
type cell struct {
	text    string
	number  float64
	numeric bool
}

func (c cell) String() string { return c.text }

func (c cell) near(d cell) bool {
	return c.numeric && d.numeric && math.Abs(c.number-d.number) <= 1e-12*math.Abs(d.number)
}

func (c cell) compare(d cell) int {
	if c.near(d) {
		return 0
	}
	return cmp.Or(cmp.Compare(c.number, d.number), strings.Compare(c.text, d.text))
}

func ourCell(oid uint32, v plan.Value) cell {
	switch numeric := slices.Contains(numbers, oid); {
	case v.Kind == plan.Null:
		return cellOf(oid, nil)
	case v.Kind.Numeric() != numeric || (v.Kind == plan.Bool) != (oid == pgtype.BoolOID):
		return cell{text: fmt.Sprintf("the %s %s", v.Kind, v)}
	}
	return cellOf(oid, append([]byte{}, v.String()...))
}

var numbers = []uint32{pgtype.Int4OID, pgtype.Int8OID, pgtype.NumericOID, pgtype.Float8OID}

func cellOf(oid uint32, b []byte) cell {
	text := string(b)
	switch n, isNumber := new(big.Rat).SetString(text); {
	case b == nil:
		return cell{text: "null"}
	case slices.Contains(numbers, oid) && isNumber:
		f, _ := n.Float64()
		return cell{n.RatString(), f, true}
	case oid == pgtype.BoolOID:
		text = text[:1]
	case oid == pgtype.TimestamptzOID:
		if at, err := time.Parse(time.RFC3339, strings.NewReplacer(" ", "T", "+00", "Z").Replace(text)); err == nil {
			text = at.Format(time.RFC3339Nano)
		}
	case oid == pgtype.TimestampOID:
		text = strings.Replace(text, " ", "T", 1)
	case oid == pgtype.JSONBOID:
		var v any
		if json.Unmarshal(b, &v) == nil {
			text = fmt.Sprintf("%#v", v)
		}
	}
	return cell{text: strconv.Quote(text)}
}
