package connect

import (
	"context"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/conformance/process"
	sdk "github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/connect/connecttest"
	"github.com/millrace-io/millrace/internal/connectors/jdbc"
)

func testSourceThroughCrashes(t *testing.T, db *database) {
	db.exec(`CREATE TABLE items (id serial PRIMARY KEY, name text, changed timestamptz NOT NULL, price numeric(8,2), small smallint, d date, ok boolean, raw bytea, any_number numeric, doc jsonb, f real, tm time)`)
	db.exec(`INSERT INTO items (name, changed, price, small, d, ok, raw, any_number, doc, f, tm)
		SELECT 'n' || i, timestamptz '2024-01-01 00:00:00.123456Z' + (i / 7) * interval '1 second', i + 0.25, i, date '2024-02-29', i % 2 = 0, '\x00ff', 1.234567, '{"a": 1}', 1.5, '01:02:03.004' FROM generate_series(1, 100) i`)
	props := func(mode string, more ...string) map[string]string {
		p := map[string]string{"connection.url": db.jdbc(), "mode": mode, "topic.prefix": "db-", "table.whitelist": "items", "poll.interval.ms": "0", "batch.max.rows": "9"}
		for i := 0; i < len(more); i += 2 {
			p[more[i]] = more[i+1]
		}
		return p
	}
	all := connecttest.NewSource(t, jdbc.Source, props("bulk")).Poll(100)
	const first = `{"id":1,"name":"n1","changed":1704067200123,"price":"fQ==","small":1,"d":19782,"ok":false,"raw":"AP8=","any_number":"1.234567","doc":"{\"a\": 1}","f":1.5,"tm":3723004}`
	if got := all[0].Value.Text(); got != first || all[0].Topic != "db-items" {
		t.Errorf("%s: %s\nwant %s", all[0].Topic, got, first)
	}
	var want []string
	for _, r := range all {
		if err := r.Value.Schema.Check(r.Value.Value); err != nil {
			t.Fatal(err)
		}
		want = append(want, r.Value.Text())
	}
	modes := []map[string]string{props("incrementing"), props("timestamp+incrementing", "timestamp.column.name", "changed"), props("timestamp", "timestamp.column.name", "changed")}
	var sources []*connecttest.Source
	for i, p := range modes {
		for seed := range uint64(4) {
			connecttest.NewSource(t, jdbc.Source, p).SurvivesCrashes(seed, want)
		}
		s := connecttest.NewSource(t, jdbc.Source, p)
		if got := s.Poll(100); got[99].At == nil {
			t.Errorf("mode %d: the last record has no position", i)
		}
		s.Commit()
		s.Crash()
		sources = append(sources, s)
	}
	db.exec("UPDATE items SET name = 'new', changed = now() WHERE id = 5")
	db.exec("INSERT INTO items (name, changed) VALUES ('more', now())")
	db.exec("SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE pid <> pg_backend_pid() AND datname = current_database()")
	for i, want := range []string{"more", "new more", "new more"} {
		var names []string
		for _, r := range sources[i].Poll(len(strings.Fields(want))) {
			name, _ := r.Value.Field("name")
			names = append(names, name.Str())
		}
		if got := strings.Join(names, " "); got != want || len(sources[i].Quiet()) > 0 {
			t.Errorf("mode %d: %s came, want %s", i, got, want)
		}
	}
	q := connecttest.NewSource(t, jdbc.Source, map[string]string{"connection.url": db.jdbc(), "mode": "incrementing", "incrementing.column.name": "id", "topic.prefix": "q", "query": "SELECT id, name FROM items"})
	if got := q.Poll(101); got[0].Topic != "q" || got[0].Value.Text() != `{"id":1,"name":"n1"}` {
		t.Errorf("the query gave %s %s", got[0].Topic, got[0].Value.Text())
	}
}

func testIDs(_ *testing.T, db *database) {
	for kind, ids := range map[string][3]string{
		"numeric(18,0)": {"-1", "0", "1"},
		"numeric":       {"1.5", "100000000000000000000", "100000000000000000000.5"},
		"float8":        {"0.1", "0.30000000000000004", "1e300"},
		"text":          {"010", "9", "it''s"},
		"uuid":          {"00000000-0000-0000-0000-000000000001", "00000000-0000-0000-0000-000000000002", "f0000000-0000-0000-0000-000000000000"},
		"date":          {"0044-03-15 BC", "2024-01-01", "2024-01-02"},
	} {
		db.exec("DROP TABLE IF EXISTS t; CREATE TABLE t (id " + kind + ", at timestamp DEFAULT '2020-01-01', v text); INSERT INTO t (id, v) VALUES ('" + ids[1] + "', 'b'), ('" + ids[0] + "', 'a')")
		s, both := db.source("mode=incrementing; incrementing.column.name=id; validate.non.null=false"), db.source("mode=timestamp+incrementing; incrementing.column.name=id; timestamp.column.name=at")
		for _, s := range []*sourceTask{s, both} {
			s.expect("a b")
			s.restart()
			s.expect("")
		}
		db.exec("INSERT INTO t (id, v) VALUES (NULL, 'null'), ('" + ids[2] + "', 'c')")
		s.expect("c")
		both.expect("c null") // its time gives the row a position
		for _, s := range []*sourceTask{s, both} {
			s.restart()
			s.expect("")
			s.Crash()
		}
	}
	db.exec("DROP TABLE t; CREATE TABLE t (id numeric, v text); INSERT INTO t VALUES ('NaN', 'nan'), (1, 'a'), (1, 'a')")
	s := db.source("mode=incrementing; incrementing.column.name=id")
	s.Poll(1) // the first of two rows with one id
	s.restart()
	s.expect("a a")
	db.exec("INSERT INTO t VALUES (2, 'b')")
	s.expect("b")
}

func testNullPositions(t *testing.T, db *database) {
	db.exec("CREATE TABLE t (id int, at timestamptz, other timestamptz, v text); INSERT INTO t VALUES (1, '2020-01-01', NULL, 'a')")
	const byID, byTime = "mode=incrementing; incrementing.column.name=id;", "mode=timestamp; timestamp.column.name=at"
	all := []string{byID, byTime, byTime + ",other", byID + "topic.prefix=q; query=SELECT * FROM t"}
	for _, settings := range all {
		db.source(settings).expect("a")
	}
	db.exec("INSERT INTO t (v) VALUES ('b')")
	for _, settings := range all {
		s, intended := db.source(settings), db.source(settings+"; validate.non.null=false")
		s.expect("a")
		mentions(t, s.log.String(), "a row has null in")
		if intended.expect("a"); intended.logged("a row has null in") {
			t.Errorf("%s: the source warns in spite of validate.non.null=false", settings)
		}
	}
}

func testSourceBesideASink(_ *testing.T, db *database) {
	db.exec(`CREATE TABLE t (id int NOT NULL, v text); INSERT INTO t VALUES (1, 'a');
		CREATE TABLE millrace_sink_progress (v text); INSERT INTO millrace_sink_progress VALUES ('position')`)
	db.source("mode=incrementing; incrementing.column.name=id").expect("a")
}

// PostgreSQL 18 has NOT NULL … NOT VALID. For an older server, the test writes what that statement leaves in the catalog.
func testUnvalidatedNotNull(t *testing.T, db *database) {
	db.exec(`CREATE TABLE t (at timestamptz, v text); INSERT INTO t VALUES (NULL, 'old'), ('2020-01-01', 'a');
		DO $$ BEGIN IF current_setting('server_version_num')::int >= 180000 THEN
			EXECUTE 'ALTER TABLE t ADD CONSTRAINT new_rows NOT NULL at NOT VALID';
		ELSE
			ALTER TABLE t ADD CONSTRAINT new_rows CHECK (at IS NOT NULL) NOT VALID;
			UPDATE pg_constraint SET contype = 'n' WHERE conname = 'new_rows';
			UPDATE pg_class SET relchecks = 0 WHERE oid = 't'::regclass;
			UPDATE pg_attribute SET attnotnull = true WHERE attrelid = 't'::regclass AND attname = 'at';
		END IF; END $$`)
	s := db.source("mode=timestamp; timestamp.column.name=at")
	s.expect("a")
	mentions(t, s.log.String(), "rows are left out")
}

// London has UTC for half of the year.
func testServerZone(t *testing.T, db *database) {
	db.exec("CREATE TABLE t (zoned timestamptz NOT NULL, local timestamp NOT NULL, v text); INSERT INTO t VALUES ('2020-01-01', '2020-01-01', 'a')")
	const byTime = "mode=timestamp; timestamp.column.name="
	db.exec("ALTER DATABASE " + db.name() + " SET timezone TO 'Europe/London'")
	db.source(byTime + "local").expect("a")
	db.exec("ALTER TABLE t ALTER local SET DEFAULT now()")
	mentions(t, db.source(byTime+"local").Err().Error(), "Europe/London", "set db.timezone=UTC")
	mentions(t, db.source(byTime+"local; query=SELECT * FROM t; topic.prefix=q").Err().Error(), "Europe/London")
	for _, column := range []string{"zoned", "local; db.timezone=UTC", "local; db.timezone=Europe/London"} {
		db.source(byTime + column).expect("a")
	}
	db.exec("ALTER DATABASE " + db.name() + " SET timezone TO 'GMT'")
	db.source(byTime + "local").expect("a")
}

// shiftedClock gives the database a function clock.now, which runs ahead of the real time by the seconds in the sequence clock.shift. It returns
// the setting that makes the source use it.
func shiftedClock(db *database) string {
	db.exec(`CREATE SCHEMA clock; GRANT USAGE ON SCHEMA clock TO public; CREATE SEQUENCE clock.shift MINVALUE -9999999999; GRANT SELECT ON clock.shift TO public;
		CREATE FUNCTION clock.now() RETURNS timestamptz LANGUAGE sql AS $$ SELECT clock_timestamp() + last_value * interval '1 second' FROM clock.shift $$`)
	return "db.timezone=Europe/Berlin; connection.url=" + db.jdbc() + "?currentSchema=clock,pg_catalog,public;"
}

// setClock sets clock.now to a time of the night in which Berlin's clocks went back from 03:00+02 to 02:00+01.
func setClock(db *database, at string) {
	db.exec("SELECT setval('clock.shift', extract(epoch FROM '2024-10-27 " + at + "'::timestamptz - now())::bigint)")
}

func testClocks(_ *testing.T, db *database) {
	db.exec("CREATE TABLE t (zoned timestamptz, local timestamp, never timestamptz, v text)")
	common := shiftedClock(db) + "mode=timestamp; validate.non.null=false; timestamp.column.name="
	zoned, local, mixed := db.source(common+"zoned"), db.source(common+"local"), db.source(common+"never,local")
	for _, step := range []struct{ row, now, local string }{
		{"01:50+02", "01:55+02", "01:50+02"},
		{"02:10+02", "02:15+02", ""},
		{"02:40+02", "02:45+02", ""},
		{"02:50+02", "02:55+02", ""},
		{"02:05+01", "02:15+01", "02:05+01 02:10+02"},
		{"02:30+01", "03:05+01", "02:30+01 02:40+02 02:50+02"},
	} {
		db.exec(strings.ReplaceAll("INSERT INTO t VALUES ('2024-10-27 AT', '2024-10-27 AT', NULL, 'AT')", "AT", step.row))
		setClock(db, step.now)
		zoned.expect(step.row)
		local.expect(step.local)
		mixed.expect(step.local)
		for _, s := range []*sourceTask{zoned, local, mixed} {
			s.restart()
		}
	}
	// A local time that the clocks skipped.
	db.exec("TRUNCATE t; INSERT INTO t (local, v) VALUES ('2024-03-31 02:30', 'a')")
	local = db.source(common + "local")
	local.expect("a")
	local.restart()
	db.exec("INSERT INTO t (local, v) VALUES ('2024-03-31 03:10', 'b')")
	local.expect("b")
}

// Every value comes through the source, and the sink writes it back.
func testSpecialValues(t *testing.T, db *database) {
	db.exec(`CREATE TABLE t (at timestamptz NOT NULL, local timestamp, d date, tm time, n numeric(8,2) NOT NULL, f float8);
		INSERT INTO t VALUES ('-infinity', 'infinity', 'infinity', '24:00', 'NaN', 'NaN'), ('0044-03-15 12:00Z BC', '0005-02-29 BC', '-infinity', '00:00', 1, '-Infinity'),
			('1890-01-01Z', '294276-12-31', '5874897-12-31', '23:59:59.999', 2, 1), ('1960-01-01Z', '-infinity', '4713-01-01 BC', NULL, 3, NULL);
		CREATE TABLE copy (LIKE t); ALTER TABLE copy ALTER n DROP NOT NULL`)
	s := db.source("mode=timestamp; timestamp.column.name=at; table.whitelist=t; db.timezone=Europe/Berlin")
	k := db.sink("table.name.format=copy; db.timezone=Europe/Berlin")
	for i := range 4 {
		r := s.Poll(1)[0]
		if marked := len(r.Headers) == 1 && r.Headers[0].Key == "__millrace.lost" && r.Headers[0].Value.Str() == "n"; marked != (i == 0) {
			t.Errorf("the record %d has the headers %v, and only the first has lost a NaN", i, r.Headers)
		}
		if err := r.Value.Schema.Check(r.Value.Value); err != nil {
			t.Error(err)
		}
		k.Put(sdk.SinkRecord{Record: r.Record})
		s.restart()
	}
	s.expect("")
	db.expect("SELECT * FROM copy ORDER BY at", db.read("SELECT at, local, d, tm, nullif(n, 'NaN'), f FROM t ORDER BY at"))
	if !s.logged("NaN") {
		t.Error("the log does not report the NaN")
	}
}

// storedOffset gives a task this offset for the table t.
type storedOffset struct {
	sdk.SourceHost
	partition, at string
}

func (h storedOffset) Partition(f sdk.Fields) *sdk.Partition {
	at, _ := sdk.ParseFields([]byte(h.at))
	if f.Text("protocol") != "1" || f.Text("table") != h.partition || len(f) != 2 {
		at = nil
	}
	return sdk.NewPartition(f, at)
}

// Offsets in the form that earlier versions stored.
func testStoredOffsets(_ *testing.T, db *database) {
	db.exec(`CREATE TABLE t (id serial, at timestamptz NOT NULL, local timestamp NOT NULL, u uuid NOT NULL, v text);
		INSERT INTO t (at, local, u, v) SELECT at::timestamptz, at::timestamp, ('0000000000000000000000000000000' || v)::uuid, v
		FROM (VALUES ('2024-01-01 01:00:00.123456+01', 'a'), ('2024-01-01 01:00:00.123456+01', 'b'), ('2024-01-01 01:00:00.123457+01', 'c')) x (at, v)`)
	const at = `"timestamp":1704067200123,"timestamp_nanos":123456000`
	for _, test := range [][3]string{
		{"mode=incrementing", `{"incrementing":2}`, "c"},
		{"mode=incrementing; incrementing.column.name=u", `{"incrementing":0}`, "a b c"},
		{"mode=timestamp; timestamp.column.name=at", "{" + at + "}", "c"},
		{"mode=timestamp+incrementing; timestamp.column.name=local", `{"incrementing":1,` + at + "}", "b c"},
		{"mode=timestamp+incrementing; timestamp.column.name=at", "{" + at + "}", "a b c"},
	} {
		class := jdbc.Source
		class.Open = func(ctx context.Context, c sdk.Config, t *sdk.SourceContext) (sdk.SourceTask, error) {
			return jdbc.Source.Open(ctx, c, sdk.NewSourceContext(t.Log, t.Connector, 0, storedOffset{partition: db.name() + ".public.t", at: test[1]}))
		}
		db.sourceOf(class, "db.timezone=Europe/Berlin;"+test[0]).expect(test[2])
	}
}

func testTables(t *testing.T, db *database) {
	db.exec(`CREATE TABLE orders AS SELECT 'order' AS v; CREATE TABLE salaries AS SELECT 'salary' AS v;
		CREATE VIEW seen AS SELECT 'view' AS v; CREATE MATERIALIZED VIEW kept AS SELECT 'materialized' AS v; CREATE TEMP TABLE scratch AS SELECT 'temporary' AS v;
		CREATE TABLE log (v text) PARTITION BY LIST (v); CREATE TABLE log_1 PARTITION OF log DEFAULT PARTITION BY LIST (v); CREATE TABLE log_1a PARTITION OF log_1 DEFAULT;
		INSERT INTO log VALUES ('log'); CREATE TABLE old (v text); CREATE TABLE old_1 () INHERITS (old); INSERT INTO old_1 VALUES ('inherited')`)
	for settings, want := range map[string]string{
		"": "log inherited order salary",
		"table.include.list=" + db.name() + ".public.orders": "order",
		"table.exclude.list=.*(sal|log).*":                   "inherited order",
		"table.whitelist=log_1a":                             "log",
		"table.types=VIEW,MATERIALIZED VIEW":                 "materialized view",
		"catalog.pattern=test%; table.whitelist=orders":      "order",
		"catalog.pattern=other":                              "",
		"topic.prefix=q; query.masked=SELECT v FROM orders":  "order",
	} {
		s := db.source("mode=bulk; poll.interval.ms=3600000;" + settings)
		if s.expect(want); s.logged("no table matches") != (want == "") {
			t.Errorf("%s: the log has %q", settings, &s.log.text)
		}
	}
}

func testSourceSettings(t *testing.T, db *database) {
	db.exec(`CREATE TABLE a (n int NOT NULL, made timestamp NOT NULL, v text); INSERT INTO a VALUES (2, '2020-01-01', 'a2'), (1, '2020-01-01', 'a1');
		CREATE TABLE b (id int GENERATED ALWAYS AS IDENTITY (CACHE 10), at timestamp, v numeric(5)); INSERT INTO b (at, v) VALUES ('2020-01-01 08:00:00.000001', 7)`)
	const query = "topic.prefix=q; poll.interval.ms=3600000; mode=bulk; query=SELECT "
	for settings, want := range map[string]string{
		"mode=timestamp+incrementing; numeric.precision.mapping=true; incrementing.column.mapping=.*a:n,.*b:id; timestamp.columns.mapping=.*a:[made],.*b:[at]": "a1 a2 7",
		"mode=incrementing; table.whitelist=A; incrementing.column.name=N; quote.sql.identifiers=never; query.suffix=LIMIT 1":                                  "a1 a2",
		"mode=incrementing; topic.prefix=q; incrementing.column.name=k; query=SELECT n AS k, v FROM a WHERE n > 1 -- a comment":                                "a2",
		"mode=timestamp; table.whitelist=a; timestamp.column.name=made; timestamp.initial=1600000000000":                                                       "",
		"mode=timestamp; table.whitelist=a; timestamp.column.name=made; timestamp.delay.interval.ms=9000000000000":                                             "",
		query + "at AS v FROM b; timestamp.granularity=micros_long; db.timezone=GMT+8":                                                                         "1577836800000001",
		query + "(timestamptz '2020-01-01Z')::time::text AS v; db.timezone=GMT+8":                                                                              "08:00:00",
		query + "current_setting('transaction_isolation') AS v; transaction.isolation.mode=SERIALIZABLE":                                                       "serializable",
	} {
		db.source(settings).expect(want)
	}
	// Only the transactions are read-only: a pooler would hand a setting of the session to other clients.
	readOnly := "; connection.url=" + db.jdbc() + map[bool]string{true: "?", false: "&"}[db.url.RawQuery == ""] + "readOnly=true"
	db.source(query + "current_setting('transaction_read_only') || '/' || current_setting('default_transaction_read_only') AS v" + readOnly).
		expect("on/off")
	db.source("mode=incrementing; table.whitelist=a; incrementing.column.name=n; query.suffix=LIMIT 1" + readOnly).expect("a1 a2")
	mentions(t, db.source("table.whitelist=b; mode=incrementing").Err().Error(), "CACHE 1", "missed.rows.handling.mode=warn")
	for settings, warning := range map[string]string{
		"mode=incrementing; missed.rows.handling.mode=warn": "CACHE 1", "mode=timestamp; timestamp.column.name=at": "allows null",
	} {
		s := db.source("table.whitelist=b;" + settings)
		if s.Poll(1); !s.logged(warning) {
			t.Errorf("%s: the log has %q", settings, &s.log.text)
		}
	}
	// "Now" is stored before there is a row, so a restart does not move it.
	s := db.source("mode=timestamp; table.whitelist=a; timestamp.column.name=made; timestamp.initial=-1")
	s.Quiet()
	s.restart()
	db.exec("INSERT INTO a VALUES (3, now() AT TIME ZONE 'UTC', 'a3')")
	s.expect("a3")
}

func testSourceErrors(t *testing.T, db *database) {
	db.exec(`CREATE TABLE t (id int, v text); CREATE SEQUENCE calls; GRANT USAGE ON calls TO public;
		CREATE FUNCTION busy() RETURNS int LANGUAGE plpgsql AS $$ BEGIN PERFORM nextval('calls'); RAISE lock_not_available; END $$`)
	const query = "mode=bulk; topic.prefix=q;"
	for settings, want := range map[string]string{
		"mode=incrementing": "no serial or identity column",
		"mode=incrementing; incrementing.column.name=id; validate.non.null=true": "the column id allows null",
		"mode=timestamp; timestamp.column.name=v":                                "not a TIMESTAMP",
		query + "query.masked=SELECT 'secret'::int":                              "SQLSTATE 22P02",
		query + "query=SELECT busy(); query.retry.attempts=3":                    "query.retry.attempts=3 is used up",
		query + "query=SELECT 1; connection.attempts=2; connection.backoff.ms=1; connection.url=jdbc:postgresql://" + process.FreeAddr(t) + "/db": "connection refused",
	} {
		if err := db.source(settings).Err(); !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "secret") {
			t.Errorf("%s: %v, want %s", settings, err, want)
		}
	}
	db.expect("SELECT last_value FROM calls", "(3)")
}
