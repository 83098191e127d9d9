package jdbc

import (
	"fmt"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/connect"
)

// settings reads key=value pairs that are separated by semicolons.
func settings(text string) map[string]string {
	props := map[string]string{"connection.url": "jdbc:postgresql://db/shop"}
	for pair := range strings.SplitSeq(text, ";") {
		if key, value, ok := strings.Cut(strings.TrimSpace(pair), "="); ok {
			props[key] = value
		}
	}
	return props
}

func parsed(t *testing.T, def connect.ConfigDef, text string) connect.Config {
	t.Helper()
	c, err := def.Parse(settings(text))
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func TestEveryKeyOfConfluentIsKnown(t *testing.T) {
	const shared = `connection.url connection.user connection.password connection.attempts connection.backoff.ms dialect.name db.timezone date.calendar.system
		quote.sql.identifiers table.types jdbc.credentials.provider.class `
	for keys, def := range map[string]connect.ConfigDef{
		shared + `poll.interval.ms batch.max.rows max.buffer.size poll.linger.ms numeric.precision.mapping numeric.mapping mode incrementing.column.name
		timestamp.column.name timestamp.columns.mapping incrementing.column.mapping timestamp.initial timestamp.granularity table.monitoring.startup.polling.limit.ms
		table.poll.interval.ms table.whitelist table.blacklist table.include.list table.exclude.list schema.pattern catalog.pattern query query.masked topic.prefix
		validate.non.null timestamp.delay.interval.ms query.suffix query.retry.attempts transaction.isolation.mode`: Source.Config,
		shared + `table.name.format max.retries retry.backoff.ms batch.size delete.enabled replace.null.with.default auto.create auto.evolve insert.mode pk.fields pk.mode
		fields.whitelist string.output.value.column.name date.timezone timestamp.precision.mode timestamp.fields.list trim.sensitive.log mssql.use.merge.holdlock`: Sink.Config,
	} {
		for _, key := range strings.Fields(keys) {
			if entry := def.Find(key); entry == nil || strings.Contains(entry.Info().Name, "*") {
				t.Errorf("%s has no entry", key)
			}
		}
	}
}

// Earlier versions ignored these keys. A stored connector with them still starts, and a new one is refused.
func TestRefusals(t *testing.T) {
	for text, want := range map[string]string{
		"table.include.list=a; table.whitelist=a":               "table.include.list and table.whitelist",
		"query.masked=SELECT 1":                                 "a query needs topic.prefix",
		"topic.prefix=q; query=SELECT 1; query.masked=SELECT 2": "query.masked and query",
		"table.exclude.list=(":                                  "Invalid regex",
		"table.types=INDEX":                                     "expected a list of TABLE",
		"timestamp.columns.mapping=orders":                      "expected REGEX:COLUMN",
		"transaction.isolation.mode=SQL_SERVER_SNAPSHOT":        "must be one of",
		"connection.sslmode=verify-full":                        "into connection.url",
		"jdbc.credentials.provider.class=my.Provider":           "connection.password",
		"table.include.list=a; table.whitelist=; query=; table.types=table,VIEW; poll.linger.ms=1; quote.sql.identifiers=NEVER": "",
	} {
		text = "mode=bulk;" + text
		parsed(t, Source.Config, text)
		found := Source.Config.Review(settings(text))
		if want == "" && len(found) > 0 || want != "" && (len(found) != 1 || !found[0].Refused || !strings.Contains(found[0].Message, want)) {
			t.Errorf("%s: %v, want %q", text, found, want)
		}
	}
}

func TestSelectionOfTables(t *testing.T) {
	var catalog []catalogEntry
	for i, e := range []struct {
		name, kind string
		parents    []uint32
	}{{"orders", "TABLE", nil}, {"salaries", "TABLE", nil}, {"open", "VIEW", nil}, {"log", "PARTITIONED TABLE", nil}, {"log_1", "PARTITIONED TABLE", []uint32{3}}, {"log_1a", "TABLE", []uint32{4}}} {
		catalog = append(catalog, catalogEntry{relation{"public", e.name}, e.kind, uint32(i), e.parents, true})
	}
	for text, want := range map[string]string{
		"":                                                    "orders salaries log",
		"table.include.list=shop.public.orders":               "orders",
		"table.include.list=public.o.*,.*log_1a":              "orders log_1a",
		`table.include.list=public\.(?!sal).*`:                "orders log",
		"table.include.list=public.order":                     "",
		"table.include.list=.*; table.exclude.list=.*sal.*":   "orders log",
		"table.exclude.list=public.log_1":                     "orders salaries log",
		"table.blacklist=log,public.salaries":                 "orders log_1",
		"table.whitelist=log,log_1a":                          "log log_1a",
		"table.whitelist=ORDERS":                              "",
		"table.whitelist=ORDERS; quote.sql.identifiers=never": "orders",
		"table.types=VIEW":                                    "open",
		"table.types=partitioned table":                       "log",
	} {
		tables, err := selectTables(parsed(t, Source.Config, "mode=bulk;"+text), "shop", catalog)
		var got []string
		for _, r := range tables {
			got = append(got, r.Name)
		}
		if err != nil || strings.Join(got, " ") != want {
			t.Errorf("%s: %v, %v; want %s", text, got, err, want)
		}
	}
}

func TestColumnMappings(t *testing.T) {
	c := parsed(t, Source.Config, "mode=timestamp+incrementing; incrementing.column.mapping=.*s:id, .*log:(n); timestamp.columns.mapping=public.(?:orders|log):[changed | made],shop.*l.g:[at]")
	for table, want := range map[string]string{"orders": "id [changed made] <nil>", "leg": "matches 0 expressions of incrementing.column.mapping", "log": "matches 2 expressions of timestamp.columns.mapping"} {
		id, times, err := orderOf(c, "shop", relation{"public", table})
		if got := fmt.Sprintf("%s %v %v", id, times, err); !strings.Contains(got, want) {
			t.Errorf("%s: %s, want %s", table, got, want)
		}
	}
}

func FuzzMappings(f *testing.F) {
	f.Add("public.*:[a|b]")
	f.Add(":")
	f.Fuzz(func(t *testing.T, entry string) {
		if patterns, columns, err := parseMapping([]string{entry}); err == nil && (len(patterns) != 1 || len(columns) != 1 || columns[0][0] == "") {
			t.Errorf("%q became %v %q", entry, patterns, columns)
		}
	})
}
