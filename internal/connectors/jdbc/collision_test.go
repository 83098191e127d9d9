package jdbc

import (
	"context"
	"log/slog"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/connect"
)

type fixedRoutes map[string]string

func (r fixedRoutes) Routes(context.Context) (map[string]string, error) { return r, nil }

func (fixedRoutes) OwnOffsets(context.Context) (map[connect.TopicPartition]int64, error) {
	return nil, nil
}

func (fixedRoutes) HasConsumed(context.Context, string) (bool, error) { return false, nil }

// Each case is a new task, which has no memory of another name for the table customer.
func TestANameThatCannotBeComparedRaisesANote(t *testing.T) {
	for title, c := range map[string]struct {
		format, name string
		routes       fixedRoutes
		notes        int
	}{
		"a name from the source field":  {"${source.table}", "Customer", fixedRoutes{"all": "all"}, 1},
		"a name from a transform":       {"${topic}", "Customer", fixedRoutes{"all": AnyName}, 1},
		"another name from a transform": {"${topic}", "Customer", fixedRoutes{"Customer": "Customer", "all": AnyName}, 1},
		"the exact name":                {"${source.table}", "customer", fixedRoutes{"all": "all"}, 0},
		"names from topics":             {"${topic}", "Customer", fixedRoutes{"Customer": "Customer"}, 0},
		"a constant name":               {"Customer", "Customer", fixedRoutes{"all": AnyName}, 0},
	} {
		host := &lossHost{}
		config := connect.Config{}.With("connection.url", "jdbc:postgresql://127.0.0.1/d", "collection.name.format", c.format)
		s, err := newDebeziumSink(config, connect.NewSinkContext(slog.New(slog.DiscardHandler), "", 0, host))
		if err != nil {
			t.Fatal(err)
		}
		s.worker.Subscription = c.routes
		err = s.checkCollisions(t.Context(), c.name, &target{name: `"customer"`, id: "1", exact: c.name == "customer"})
		if err != nil || len(host.losses) != c.notes || c.notes > 0 && !host.losses[0].Expected {
			t.Errorf("%s: %+v, %v", title, host.losses, err)
		}
	}
}

// Each case is a new task, which has no memory of another field for the column.
func TestAFieldInATruncatedColumnRaisesANote(t *testing.T) {
	prefix := strings.Repeat("a", maxName)
	for title, c := range map[string]struct {
		field, column string
		notes         int
	}{
		"a truncated name":               {prefix + "_x", prefix, 1},
		"a folded and truncated name":    {strings.ToUpper(prefix) + "_x", prefix, 1},
		"a truncation within a letter":   {prefix[1:] + "é", prefix[1:], 1},
		"the name that the sink creates": {prefix + "_x", shortened(prefix + "_x"), 0},
		"the exact name":                 {prefix, prefix, 0},
	} {
		host := &lossHost{}
		config := connect.Config{}.With("connection.url", "jdbc:postgresql://127.0.0.1/d")
		s, err := newDebeziumSink(config, connect.NewSinkContext(slog.New(slog.DiscardHandler), "", 0, host))
		if err != nil {
			t.Fatal(err)
		}
		s.db = &postgresWriter{sink: s}
		table := &target{name: `"t"`, kind: "TABLE", columns: map[string]columnType{c.column: {declared: "text"}}, fields: map[string]string{}}
		r := &row{table: "t", action: store, fields: []field{{name: c.field, schema: connect.StringSchema, value: connect.String("v").Value, key: true}}}
		for range 2 {
			if _, err := s.statement(table, r, s.mode); err != nil {
				t.Fatalf("%s: %v", title, err)
			}
		}
		if len(host.losses) != c.notes || c.notes > 0 && !host.losses[0].Expected {
			t.Errorf("%s: %+v", title, host.losses)
		}
	}
}
