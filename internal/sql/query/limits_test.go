package query_test

import (
	"context"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/internal/kafka/record"
)

func TestAWideRowEndsAtTheBudget(t *testing.T) {
	m := start(t)
	m.write("t", `{"a":"`+strings.Repeat("a", 10_000)+`"}`)
	m.Budget.Memory = 1 << 20
	m.is("select length(upper(a)) from t", "[[10000]]", "")
	for _, statement := range []string{
		"select length(upper(a))" + strings.Repeat(", length(upper(a))", 200) + " from t",
		"select count(*) from t where " + strings.Repeat("upper(a) = 'b' or ", 200) + "false",
	} {
		m.is(statement, "*", "The budget of memory ran out (1.0 MiB).")
	}
}

func TestAQueryStopsAtTheNextRecord(t *testing.T) {
	m := start(t)
	m.numbers("t", 50)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	a, err := m.onRecord(func(*record.Record) { cancel() }).try(ctx, "select count(*) from t")
	if err != nil || a.Read != 1 {
		t.Errorf("%+v, %v", a, err)
	}
}
