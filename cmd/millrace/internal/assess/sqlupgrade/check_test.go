package sqlupgrade_test

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/cmd/millrace/internal/assess/sqlupgrade"
	"github.com/millrace-io/millrace/internal/connectors/view"
	"github.com/millrace-io/millrace/internal/sql/query"
	"github.com/millrace-io/millrace/kafkatest"
)

// expect compares each result, written as its effect and its text, with a part of that.
func expect(t *testing.T, subject string, results []sqlupgrade.Result, want []string) {
	t.Helper()
	fits := len(results) == len(want)
	for i := 0; fits && i < len(want); i++ {
		effect, part, _ := strings.Cut(want[i], ": ")
		fits = effect == [...]string{"", "refused", "changes", "may", "unknown"}[results[i].Effect] && strings.Contains(results[i].Text, part)
	}
	if !fits {
		t.Errorf("%s: got %v, want %q", subject, results, want)
	}
}

func TestViews(t *testing.T) {
	c := kafkatest.Start(t)
	cfg := query.Config{Client: c.Client()}
	for _, topic := range []string{"v", "typed", "plain"} {
		c.CreateTopic(topic, 1, "retention.ms", "-1")
	}
	const row = `{"qty":7,"weight":2.5,"tags":["a"],"day":"2026-01-05"}`
	const schema = `{"type":"struct","fields":[{"field":"qty","type":"int32"},{"field":"weight","type":"double"},` +
		`{"field":"tags","type":"array","items":{"type":"string"}}]}`
	if err := cfg.Client.ProduceSync(t.Context(), &kgo.Record{Topic: "plain", Value: []byte(row)},
		&kgo.Record{Topic: "typed", Value: []byte(`{"schema":` + schema + `,"payload":` + row + `}`)}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	check := func(statement string, end int) []sqlupgrade.Result {
		get := func(_ context.Context, _ string, into any) error {
			const offset = `{"offsets":[{"offset":{"at_ms":1,"id:typed":"x","end:typed":%d,"id:plain":"y","end:plain":%[1]d}}]}`
			return json.Unmarshal(fmt.Appendf(nil, offset, end), into)
		}
		spec := view.Spec{Name: "v", Query: statement, Key: []string{"n"}, Columns: []view.Column{{Name: "n", Type: "text"}}}
		return sqlupgrade.Check(t.Context(), cfg, get, spec.Props())
	}
	// The view's topic has no row.
	for statement, want := range map[string][]string{
		"select qty + 1 as n from typed where qty > 7":             nil,
		"select qty / 2 as n from plain where tags[0] = 'b'":       nil,
		"select qty / 2 as n from typed where qty > 7":             {"may: qty / 2: A division of integers"},
		"select round(weight) as n from typed":                     {"changes: add 1 row", "may: round(weight): Floats"},
		"select tags[0] as n from typed":                           {"refused: count from 1"},
		"select day - day as n from plain where qty > 7":           {"may: two dates"},
		"select day as n from plain where qty > 7 group by day":    {"may: different groups"},
		"select 1 as n from plain where day - day > interval '1h'": {"may: would be refused for a new view"},
	} {
		expect(t, statement, check(statement, 1), want)
	}
	expect(t, "a source that has grown", check("select qty as n from typed", 0), []string{"unknown: its sources have changed"})
}

func TestTransforms(t *testing.T) {
	for _, c := range []struct {
		items, where string
		want         []string
	}{
		{"*, (amount * 0.19)::numeric(12,2) as tax, (qty / 2.0)::int as half", "status = 'paid'", nil},
		{"(qty / 2)::int as half", "", []string{"may: transforms.x.select: qty / 2"}},
		{"", "tags[1] = 'a' and created > '2026-01-31 10:00'", []string{"may: count from 1", "may: compared by its bytes"}},
		{"", "localtime > '9:00'", []string{"refused: will not start"}},
	} {
		props := map[string]string{"transforms": "x", "transforms.x.type": "Sql", "transforms.x.select": c.items, "transforms.x.where": c.where}
		expect(t, c.items+c.where, sqlupgrade.Check(t.Context(), query.Config{}, nil, props), c.want)
	}
}
