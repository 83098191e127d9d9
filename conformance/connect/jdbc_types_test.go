package connect

import (
	"fmt"
	"math"
	"math/big"
	"os"
	"regexp"
	"strings"
	"testing"

	sdk "github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connectors/jdbc"
)

// capturedValue is what a source sends for a literal.
type capturedValue struct {
	sent    sdk.Datum
	literal string // in PostgreSQL, and after a semicolon in MySQL
}

// capturedValues has a value for each column of the page's table, by its type in PostgreSQL.
func capturedValues() map[string]capturedValue {
	price := sdk.DecimalValue(big.NewInt(350))
	variable := sdk.StructOf("io.debezium.data.VariableScaleDecimal",
		sdk.Field{Name: "scale", Schema: sdk.Int32Schema}, sdk.Field{Name: "value", Schema: sdk.BytesSchema})
	bits := logical("data.Bits", sdk.Bytes([]byte{1, 2}))
	bits.Schema = bits.Schema.WithParam("length", "16")
	return map[string]capturedValue{
		"boolean":          {sdk.Bool(true), "true"},
		"bigint":           {sdk.Int64(math.MaxInt64), "9223372036854775807"},
		"double precision": {sdk.Float64(0.1), "0.1"},
		"text":             {sdk.String("AV4="), "'AV4='"},
		"json":             {logical("data.Json", sdk.String(`{"a": 1}`)), `'{"a": 1}'`},
		"uuid":             {logical("data.Uuid", sdk.String("123e4567-e89b-42d3-a456-426614174000")), "'123e4567-e89b-42d3-a456-426614174000'"},
		"timestamptz":      {logical("time.ZonedTimestamp", sdk.String("1970-01-02T00:00:00.5Z")), "to_timestamp(86400.5); FROM_UNIXTIME(86400.5)"},
		"bytea":            {sdk.Bytes([]byte{0xde, 0xad, 0xbe}), `'\xdeadbe'; X'deadbe'`},
		"numeric(8,2)":     {sdk.Datum{Schema: sdk.Decimal(2), Value: price}, "3.50"},
		"numeric":          {sdk.Struct(variable, sdk.Int32Value(2), price), "3.50"},
		"date":             {logical("time.Date", sdk.Int32(101231)), "'2247-03-01'"},
		"time(6)":          {logical("time.MicroTime", sdk.Int64(120000)), "'00:00:00.12'"},
		"timestamp":        {logical("time.MicroTimestamp", sdk.Int64(1700000101)), "'1970-01-01 00:28:20.000101'"},
		"bit(16)":          {bits, "b'0000001000000001'"},
		"interval":         {logical("time.MicroDuration", sdk.Int64(7200e6)), "'2 hours'"},
	}
}

// inDialect takes "POSTGRESQL; MYSQL", or one text for both.
func inDialect(db anyDatabase, text string) string {
	forms := strings.Split(text, "; ")
	if _, isPostgres := db.(*database); isPostgres {
		return forms[0]
	}
	return forms[len(forms)-1]
}

// testExistingColumns checks each cell of the table of docs/reference/connect-types.md.
func testExistingColumns(t *testing.T, db anyDatabase) {
	page, err := os.ReadFile("../../docs/reference/connect-types.md")
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(page), "## Existing JDBC tables")
	section, _, _ = strings.Cut(section, "\n## ")
	values := capturedValues()
	for _, line := range regexp.MustCompile("(?m)^\\| (`.*) \\|$").FindAllStringSubmatch(section, -1) {
		cells := strings.Split(strings.ReplaceAll(line[1], "`", ""), " | ")
		for column := range strings.SplitSeq(cells[0], ", ") {
			name, _, _ := strings.Cut(column, ";")
			v := values[name]
			delete(values, name)
			v.literal = inDialect(db, v.literal)
			if column = inDialect(db, column); column != "none" {
				checkCells(t, db, column, v, cells[1:])
			}
			if _, isPostgres := db.(*database); isPostgres && column != "json" { // a string without a schema is a JSON string there
				array := sdk.Datum{Schema: sdk.ArrayOf(v.sent.Schema), Value: sdk.ArrayValue(v.sent.Value)}
				checkCells(t, db, column+"[]", capturedValue{array, "ARRAY[" + v.literal + "::" + column + "]"}, cells[1:])
			}
		}
	}
	for name := range values {
		t.Errorf("the page lacks %s", name)
	}
}

func checkCells(t *testing.T, db anyDatabase, column string, v capturedValue, cells []string) {
	db.exec(fmt.Sprintf("CREATE TABLE t (v %s NULL, want %[1]s NULL)", column))
	defer db.exec("DROP TABLE t")
	row := sdk.Struct(sdk.StructOf("", sdk.Field{Name: "v", Schema: v.sent.Schema}), v.sent.Value)
	typed := []sdk.SinkRecord{{Record: sdk.Record{Topic: "t", Value: row}}}
	for i, way := range []struct {
		class   sdk.Sink
		records []sdk.SinkRecord
	}{{jdbc.DebeziumSink, typed}, {jdbc.Sink, typed}, {jdbc.Sink, jsonRows(t, "t", string(row.Value.AppendJSON(nil)))}} {
		t.Run(fmt.Sprint(column, "/", i), func(t *testing.T) { // its end closes the connection
			k := newSinkTask(t, way.class, db.settings(""))
			if cells[i] != "exact" {
				k.rejects(way.records, cells[i])
				return
			}
			db.exec("DELETE FROM t")
			k.Put(way.records...)
			db.exec("UPDATE t SET want = " + v.literal)
			db.expect(fmt.Sprintf("SELECT count(*) FROM t WHERE CONCAT(v) = CONCAT(want) /* %s */", t.Name()), "(1)")
		})
	}
}

func testIntendedText(t *testing.T, db anyDatabase) {
	db.exec(inDialect(db, "CREATE TABLE t (b bytea, n numeric(8,2), d interval); CREATE TABLE t (b blob, n numeric(8,2), d time)"))
	for _, c := range []struct{ encoding, text, want string }{
		{"unknown", "a te", "a te"}, {"text", "teas", "teas"}, {"base64", "dGVh", "tea"}, {"hex", "746561", "tea"},
	} {
		k := newSinkTask(t, jdbc.Sink, db.settings("binary.string.encoding="+c.encoding))
		k.Put(jsonRows(t, "t", fmt.Sprintf(`{"b":%q,"n":"1234","d":%q}`, c.text, inDialect(db, "2 hours; 02:00")))...)
		db.expect("SELECT n, d FROM t WHERE b = '"+c.want+"'", "(1234.00,02:00:00)")
		if c.text != c.want {
			k.rejects(jsonRows(t, "t", `{"b":"?"}`), "binary.string.encoding="+c.encoding)
		}
		db.exec("DELETE FROM t")
	}
}
