package random

import (
	"fmt"
	"slices"
	"strings"
)

// mysqlObjects takes the engine of the table other, whose large rows cost InnoDB seconds.
const mysqlObjects = `
CREATE DATABASE shop; USE shop;
CREATE TABLE marks (id bigint PRIMARY KEY, v bigint); CREATE TABLE other (id bigint PRIMARY KEY, body longtext) ENGINE = %s;
CREATE TABLE docs (id bigint PRIMARY KEY, v bigint, body longtext);
CREATE TABLE signals (id varchar(42) PRIMARY KEY, type varchar(32), data varchar(2048));
INSERT INTO marks VALUES (0, 0); INSERT INTO docs VALUES (0, 0, NULL)`

// These give the JSON of a value.
const (
	asNumber   = "%s + 0"
	asQuoted   = "JSON_QUOTE(CAST(%s AS char))"
	asBase64   = "JSON_QUOTE(TO_BASE64(%s))"
	sinceEpoch = "TIMESTAMPDIFF(MICROSECOND, '1970-01-01', %s)"
	asInstant  = `DATE_FORMAT(%s, '"%%Y-%%m-%%dT%%H:%%i:%%sZ"')`
)

var mysqlValues = []column{
	{sqlType: "int", expected: itself, value: oneOf("0", "-2147483648", "2147483647")},
	{sqlType: "tinyint unsigned", expected: itself, value: oneOf("0", "128", "255")},
	{sqlType: "mediumint", expected: itself, value: oneOf("-1", "-8388608", "8388607")},
	{sqlType: "int(10) zerofill", expected: asNumber, value: oneOf("7", "4294967295")},
	{sqlType: "bigint", expected: itself, value: oneOf("1", "-9223372036854775808", "9223372036854775807")},
	{sqlType: "boolean", expected: itself, value: oneOf("true", "false", "-5")},
	{sqlType: "year", expected: asNumber, value: oneOf("1901", "2155")},
	{sqlType: "float", expected: "CAST(%s AS double)", value: oneOf("-1.5", "1234567")},
	{sqlType: "double", expected: itself, value: oneOf("0.1", "1e-30", "-1.7976931348623157e308")},
	{sqlType: "decimal(41,11)", expected: asQuoted, value: oneOf("1.50", "-0.001", "-123456789012345678901234567890.00000000005")},
	{sqlType: "varchar(300)", expected: asQuoted, value: oneOf("''", `'é "\\ ''😀 '`, `'a\nb'`)},
	{sqlType: "char(70)", expected: asQuoted, value: oneOf("''", "' é  '", "repeat('😀', 70)")},
	{sqlType: "varchar(20) CHARACTER SET latin1", expected: asQuoted, value: oneOf("'é€'", "'plain'")},
	{sqlType: "char(5) CHARACTER SET utf16", expected: asQuoted, value: oneOf("'😀 '", "'Ā†'")},
	{sqlType: "tinytext CHARACTER SET gbk", expected: asQuoted, value: oneOf("'中文'", "''")},
	{sqlType: "mediumtext", expected: asQuoted, value: formatted("repeat('%d é', 200)")},
	{sqlType: "binary(4)", expected: asBase64, value: oneOf("''", "X'00ff'", "X'01020320'")},
	{sqlType: "blob", expected: asBase64, value: oneOf("''", "X'00ff00'")},
	{sqlType: "bit(1)", expected: "ELT(%s + 1, 'false', 'true')", value: oneOf("0", "1")},
	{sqlType: "date", expected: "DATEDIFF(%s, '1970-01-01')", value: oneOf("'2020-02-29'", "'1600-01-01'", "'9999-12-31'", "'0000-00-00'")},
	{sqlType: "datetime(2)", expected: sinceEpoch + " DIV 1000", value: oneOf("'9999-12-31 23:59:59.99'", "'2020-00-15'")},
	{sqlType: "datetime(6)", expected: sinceEpoch, value: oneOf("'2020-02-29 01:02:03.000004'", "'1969-12-31 23:59:59.5'")},
	{sqlType: "timestamp NULL", expected: asInstant, value: oneOf("'1970-01-01 00:00:01'", "'2038-01-19 03:14:07'")},
	{sqlType: "enum('sad', 'it''s', 'é')", expected: asQuoted, value: oneOf("1", "2", "3")},
	{sqlType: "set('z', 'é', 'a') CHARACTER SET latin1", expected: asQuoted, value: oneOf("''", "'a,z'", "7")},
	{sqlType: "json", expected: asQuoted, value: oneOf(`'{"a":[1,null,-70000,"é"],"bb":{}}'`, "'true'")},
	{sqlType: "int INVISIBLE", expected: itself, value: oneOf("1", "-1")},
}

// mysqlOnlyValues do not fit the columns that a sink creates in PostgreSQL.
var mysqlOnlyValues = []column{
	{sqlType: "time(3)", value: oneOf("'-838:59:59'", "'-00:00:00.001'", "'100:02:03.5'"),
		expected: "TIMESTAMPDIFF(MICROSECOND, '2000-01-01', TIMESTAMP('2000-01-01', %s))"},
	{sqlType: "bit(12)", expected: "JSON_QUOTE(TO_BASE64(REVERSE(UNHEX(LPAD(HEX(%s + 0), 4, '0')))))",
		value: oneOf("1", "256", "4095")},
}

var (
	wordKey   = column{sqlType: "varchar(20)", expected: asQuoted, value: word}
	binaryKey = column{sqlType: "binary(3)", expected: asBase64, value: formatted("CHAR(2 * %d)")}
	enumKey   = column{sqlType: "enum('z', 'm', 'a')", expected: asQuoted, value: func(n int) string { return fmt.Sprint(1 + n%3) }}
	uuidKey   = column{sqlType: "uuid", expected: asQuoted,
		value: formatted("CONCAT(LEFT(md5(%d), 12), '10008000', LEFT(md5(%[1]d), 10), '00')")}

	mysqlKeys = [][]column{
		{integerKey}, {integerKey}, {wordKey}, {binaryKey}, {tenantKey, wordKey}, {enumKey, integerKey}, {enumKey, binaryKey}, nil,
		{{sqlType: "char(9) COLLATE utf8mb4_bin", expected: asQuoted, value: word}},
		{{sqlType: "varchar(9) COLLATE latin1_german2_ci", expected: asQuoted,
			value: formatted("CONCAT(ELT(1 + %d MOD 3, 'ä', 'B', '€'), %[1]d)")}},
		{{sqlType: "bigint unsigned", expected: itself, value: formatted("9223372036854775807 - %d")}},
		{{sqlType: "decimal(30,1)", expected: asQuoted, value: formatted("10000000000000000000000 + %d.5")}},
		{{sqlType: "double", expected: itself, value: formatted("%d / 7e0")}},
		{tenantKey, {sqlType: "datetime(6)", expected: sinceEpoch, value: formatted("'1969-12-31 00:00:00.5' + INTERVAL %d HOUR")}},
		{{sqlType: "timestamp", expected: asInstant, value: formatted("'2021-10-31' + INTERVAL %d MINUTE")}},
	}
)

func (db *mysql) newColumn(name string) *column {
	among := mysqlValues
	if !db.sink {
		among = slices.Concat(among, mysqlOnlyValues)
	}
	c := pick(db.random, among...)
	c.name = name
	return &c
}

func (db *mysql) define(t *table) {
	var key []string
	columns := pick(db.random, mysqlKeys...)
	if db.chance(12) && db.mariaDB() {
		columns = []column{uuidKey}
	}
	for i, c := range columns {
		c.name = fmt.Sprint("k", i)
		t.key, key = append(t.key, &c), append(key, c.name+pick(db.random, "", "", "", " DESC"))
	}
	for i := range 1 + db.random.IntN(5) {
		t.columns = append(t.columns, db.newColumn(fmt.Sprint("a", i)))
	}
	if db.chance(3) {
		twice := "bigint AS (2 * v) " + pick(db.random, "STORED", "VIRTUAL")
		t.columns = append(t.columns, &column{name: "twice", sqlType: twice, expected: itself})
	}
	parts := []string{"v bigint NOT NULL", "KEY (v)"}
	for _, c := range slices.Concat(t.columns, t.key) {
		parts = append(parts, c.name+" "+c.sqlType)
	}
	db.random.Shuffle(len(parts), func(i, j int) { parts[i], parts[j] = parts[j], parts[i] })
	if key != nil {
		parts = append(parts, "PRIMARY KEY ("+strings.Join(key, ", ")+")")
	}
	t.wholeRows = true
	t.definition = fmt.Sprintf("CREATE TABLE %s (%s)", t.name, strings.Join(parts, ", "))
	if db.chance(5) && key != nil {
		t.definition += " PARTITION BY KEY (k0) PARTITIONS 2"
	}
	_, err := db.app.admin.run(t.definition)
	check(err)
}

func (db *mysql) rows(t *table) []row {
	fields := `'{"v":', v`
	for _, c := range slices.Concat(t.key, t.columns) {
		fields += fmt.Sprintf(`, ',"%s":', IFNULL(CONCAT(%s), 'null')`, c.name, fmt.Sprintf(c.expected, c.name))
	}
	return db.app.read("SELECT CONCAT(" + fields + ", '}') FROM " + t.name)
}

func (db *mysql) qualified(table string) string { return "shop." + table }

func (db *mysql) lock(table string) string { return "LOCK TABLES " + table + " WRITE" }

// widerTypes keep the values of a column.
var widerTypes = map[string]string{
	"int": "bigint", "mediumint": "int", "tinyint unsigned": "smallint", "blob": "longblob", "varchar(300)": "text CHARACTER SET utf32",
	"varchar(20) CHARACTER SET latin1": "varchar(300)", "enum('sad', 'it''s', 'é')": "enum('é', 'sad', 'new', 'it''s')",
}

// rewrite moves a column, and changes its type if it can keep its values.
func (db *mysql) rewrite(t *table) string {
	among := slices.DeleteFunc(slices.Concat(t.key, t.columns), func(c *column) bool { return c.value == nil })
	if len(among) == 0 || db.chance(5) {
		return "OPTIMIZE TABLE " + t.name
	}
	c := pick(db.random, among...)
	if wider := widerTypes[c.sqlType]; wider != "" {
		c.sqlType = wider
	}
	return fmt.Sprintf("ALTER TABLE %s MODIFY %s %s %s", t.name, c.name, c.sqlType, pick(db.random, "FIRST", "AFTER v"))
}
