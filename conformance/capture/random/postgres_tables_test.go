package random

import (
	"crypto/md5"
	"fmt"
	"slices"
	"strings"
)

// commonObjects are in each database. The schema extensions is not in the search path.
const commonObjects = `
CREATE SCHEMA extensions; CREATE EXTENSION citext SCHEMA extensions; CREATE EXTENSION ltree SCHEMA extensions;
CREATE TYPE mood AS ENUM ('sad', 'calm', 'glad'); CREATE DOMAIN code AS varchar(20);
CREATE ROLE capture LOGIN REPLICATION IN ROLE pg_read_all_data;
CREATE TABLE marks (id bigint PRIMARY KEY, v bigint); CREATE TABLE other (id bigint PRIMARY KEY, body text);
CREATE TABLE docs (id bigint PRIMARY KEY, v bigint, body text); ALTER TABLE docs REPLICA IDENTITY FULL;
CREATE TABLE signals (id bigint PRIMARY KEY, type text, data text);
INSERT INTO marks VALUES (0, 0); INSERT INTO docs VALUES (0, 0);
CREATE FUNCTION slow() RETURNS bool LANGUAGE plpgsql AS
$$ BEGIN WHILE NOT pg_try_advisory_xact_lock_shared(1) LOOP PERFORM pg_sleep(0.1); END LOOP; RETURN true; END $$;`

// oneOf returns the values of a column that may be null.
func oneOf(literals ...string) func(int) string {
	literals = append(literals, "NULL")
	return func(n int) string { return literals[n%len(literals)] }
}

func formatted(format string) func(int) string {
	return func(n int) string { return fmt.Sprintf(format, n) }
}

// word differs for each n also without regard to case. Its order depends on the collation.
func word(n int) string {
	text := fmt.Sprintf("%c%x", 'a'+n*7%26, md5.Sum([]byte{byte(n)}))[:8]
	if n%5 < 2 {
		text = strings.ToUpper(text)
	}
	return "'" + text + "'"
}

// large does not compress, so the server stores it out of line.
func large(n int) string {
	return fmt.Sprintf("(SELECT string_agg(md5((i + %d)::text), '') FROM generate_series(1, 80) i)", n)
}

const (
	itself = "%s"
	asText = "%s::text"
	micros = "(extract(epoch FROM %s) * 1000000)::bigint"
)

var valueTypes = []column{
	{sqlType: "int", expected: itself, value: oneOf("0", "-2147483648", "2147483647")},
	{sqlType: "bigint", expected: itself, value: oneOf("1", "-9223372036854775808", "9223372036854775807")},
	{sqlType: "boolean", expected: itself, value: oneOf("true", "false")},
	{sqlType: "float8", expected: itself, value: oneOf("1.5", "1e-30", "-1.7976931348623157e308")},
	{sqlType: "numeric", expected: asText, value: oneOf("1.50", "-0.001", "123456789012345678901234567890.5")},
	{sqlType: "text", expected: itself, value: oneOf("''", `'é "\ ''😀'`, `E'a\nb'`)},
	{sqlType: "text", expected: itself, value: large},
	{sqlType: "text", expected: itself, value: large},
	{sqlType: "bytea", expected: "encode(%s, 'base64')", value: oneOf("''", `'\x00ff'`)},
	{sqlType: "date", expected: "%s - '1970-01-01'", value: oneOf("'2020-02-29'", "'1600-01-01'", "'9999-12-31'")},
	{sqlType: "timestamp", expected: micros, value: oneOf("'2020-02-29 01:02:03.000004'", "'1969-12-31 23:59:59.5'")},
	{sqlType: "jsonb", expected: asText, value: oneOf(`'{"a": [1, null]}'`, "'null'")},
	{sqlType: "int[]", expected: itself, value: oneOf("'{}'", "'{1,NULL,3}'")},
	{sqlType: "mood", expected: asText, value: oneOf("'sad'", "'glad'")},
	{sqlType: "extensions.citext", expected: asText, value: word},
}

var (
	integerKey = column{sqlType: "int", expected: itself, value: formatted("%d - 50")}
	tenantKey  = column{sqlType: "int", expected: itself, value: func(n int) string { return fmt.Sprint(n % 3) }}
	citextKey  = column{sqlType: "extensions.citext", expected: asText, value: word}
	ltreeKey   = column{sqlType: "extensions.ltree", expected: asText, value: word}

	keyTypes = [][]column{
		{integerKey}, {integerKey}, {citextKey}, {ltreeKey}, {tenantKey, citextKey}, nil,
		{{sqlType: "code", expected: asText, value: word}},
		{{sqlType: "text", expected: itself, value: word}},
		{{sqlType: `text COLLATE "und-x-icu"`, expected: itself, value: word}},
		{{sqlType: "uuid", expected: asText, value: formatted("md5('%d')::uuid")}},
		{{sqlType: "numeric(6,1)", expected: asText, value: formatted("%d.5")}},
		{tenantKey, {sqlType: "timestamp", expected: micros, value: formatted("'1969-12-31'::timestamp + %d * interval '1.5 hour'")}},
	}
)

func (db *postgres) newColumn(name string) *column {
	c := pick(db.random, valueTypes...)
	c.name = name
	return &c
}

func (db *postgres) define(t *table) {
	var key []string
	for i, c := range pick(db.random, keyTypes...) {
		c.name = fmt.Sprint("k", i)
		t.key, key = append(t.key, &c), append(key, c.name)
	}
	t.wholeRows = key == nil || db.chance(2) || db.sink // a sink refuses a changed key whose record lacks a large value
	for i := range 1 + db.random.IntN(3) {
		t.columns = append(t.columns, db.newColumn(fmt.Sprint("a", i)))
	}
	if db.chance(3) {
		const twice = "bigint GENERATED ALWAYS AS (2 * v) STORED"
		t.columns = append(t.columns, &column{name: "twice", sqlType: twice, expected: itself, optional: true})
	}
	parts := []string{"v bigint NOT NULL"}
	for _, c := range slices.Concat(t.columns, t.key) {
		parts = append(parts, c.name+" "+c.sqlType)
	}
	// A table that is created under a publication of all tables is published at once, and no connector can refuse that.
	unpublished := db.publication == filtered || db.publication == allTables && len(db.app.tables) < 2
	if db.chance(6) && db.primary.major >= 18 && (unpublished || !t.wholeRows) {
		parts = append(parts, "half bigint GENERATED ALWAYS AS (v / 2) VIRTUAL")
		db.virtual = append(db.virtual, t.name)
	}
	if key != nil {
		parts = append(parts, "PRIMARY KEY ("+strings.Join(key, ", ")+")")
	}
	t.definition = fmt.Sprintf("CREATE TABLE %s (%s)", t.name, strings.Join(parts, ", "))
	names := []string{t.name}
	if db.chance(4) && key != nil && t.key[0].sqlType != ltreeKey.sqlType {
		t.definition += " PARTITION BY HASH (k0)"
		for i := range 2 {
			names = append(names, fmt.Sprint(t.name, "_", i))
			t.definition += fmt.Sprintf("; CREATE TABLE %s PARTITION OF %s FOR VALUES WITH (MODULUS 2, REMAINDER %d)", names[i+1], t.name, i)
		}
	}
	for _, name := range names {
		if t.wholeRows {
			t.definition += "; ALTER TABLE " + name + " REPLICA IDENTITY FULL"
		}
	}
	_, err := db.app.admin.run(t.definition)
	check(err)
}

func (db *postgres) rows(t *table) []row {
	fields := "'v', v"
	for _, c := range slices.Concat(t.key, t.columns) {
		fields += ", '" + c.name + "', " + fmt.Sprintf(c.expected, c.name)
	}
	return db.app.read("SELECT json_build_object(" + fields + ") FROM " + t.name)
}

func (db *postgres) qualified(table string) string { return "public." + table }

func (db *postgres) lock(table string) string { return "BEGIN; LOCK TABLE " + table }

// rewrite changes the type of a column if there is one that can keep its values.
func (db *postgres) rewrite(t *table) string {
	for _, c := range t.columns {
		if c.sqlType == "int" {
			c.sqlType = "bigint"
			return fmt.Sprintf("ALTER TABLE %s ALTER COLUMN %s TYPE bigint", t.name, c.name)
		}
	}
	return "VACUUM FULL " + t.name
}
