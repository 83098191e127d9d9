package values

import (
	"cmp"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"math/big"
	"strings"
	"time"

	"github.com/millrace-io/millrace/internal/schema/logical"
)

// Every record has the fields id, which is the name of its sample, and v. Each format below returns the schema and the JSON of a record,
// or "" if it cannot hold the sample.

func quote(text string) string {
	quoted, _ := json.Marshal(text)
	return string(quoted)
}

// notation says how a form of JSON writes the values for which JSON has no type.
type notation struct {
	bytes func([]byte) string
	float func(literal string) string
}

var (
	connectNotation = notation{func(b []byte) string { return quote(base64.StdEncoding.EncodeToString(b)) }, quote}
	pythonNotation  = notation{
		func(b []byte) string { return fmt.Sprintf(`{"$bytes":"%x"}`, b) }, func(literal string) string { return `{"$float":"` + literal + `"}` }}
	avroNotation = notation{func(b []byte) string { return quote(latin1(b)) }, quote}
)

func latin1(b []byte) string {
	var text strings.Builder
	for _, c := range b {
		text.WriteRune(rune(c))
	}
	return text.String()
}

// carriedBytes returns the bytes of a sample that has some.
func (s sample) carriedBytes() []byte {
	switch s.Kind {
	case logical.Decimal:
		unscaled, _ := s.decimal()
		return twosComplement(unscaled)
	case logical.Bits:
		return packedBits(s.literal)
	}
	b, _ := hex.DecodeString(s.literal)
	return b
}

// carried returns the JSON of the plain value that carries a sample.
func (s sample) carried(n notation) string {
	switch {
	case s.base == "string":
		return quote(s.text())
	case s.base == "bytes":
		return n.bytes(s.carriedBytes())
	case s.Kind == logical.Decimal:
		_, scale := s.decimal()
		return fmt.Sprintf(`{"scale":%d,"value":%s}`, scale, n.bytes(s.carriedBytes()))
	case s.Kind == logical.Point:
		return fmt.Sprintf(`{"x":1.5,"y":-2.25,"wkb":%s,"srid":%d}`, n.bytes(s.carriedBytes()), geometrySRID)
	case s.Kind == logical.Geometry:
		return fmt.Sprintf(`{"wkb":%s,"srid":%d}`, n.bytes(s.carriedBytes()), geometrySRID)
	case s.Unit != 0:
		return s.count(s.Unit).RatString()
	case !s.isFinite():
		return n.float(s.literal)
	}
	return s.literal
}

// structFields has the names and types of the fields of the kinds whose carrier is a struct.
var structFields = map[logical.Kind][][2]string{
	logical.Decimal:  {{"scale", "int32"}, {"value", "bytes"}},
	logical.Point:    {{"x", "double"}, {"y", "double"}, {"wkb", "bytes"}, {"srid", "int32"}},
	logical.Geometry: {{"wkb", "bytes"}, {"srid", "int32"}},
}

// parameters returns the JSON of the parameters of a Connect schema.
func (s sample) parameters() string {
	switch s.Type {
	case logical.KafkaDecimal:
		_, scale := s.decimal()
		return fmt.Sprintf(`{"scale":"%d","connect.decimal.precision":"%d"}`, scale, s.precision())
	case logical.DebeziumBits:
		return fmt.Sprintf(`{"length":"%d"}`, len(s.literal))
	case logical.DebeziumEnum:
		return `{"allowed":"small,large"}`
	}
	return "{}"
}

// row returns the JSON of a record that has a value in the sample's shape.
func (s sample) row(value string) string {
	switch s.shape {
	case inArray:
		value = "[" + value + "]"
	case inMap, inStruct:
		value = `{"n":` + value + "}"
	case asNull:
		value = "null"
	}
	return fmt.Sprintf(`{"id":%q,"v":%s}`, s.name, value)
}

// connectRecord returns what Kafka's JsonConverter writes with schemas.
func connectRecord(s sample) (schema, value string) {
	if s.base == "uint64" || s.shape == inUnion || !s.fits(s.Unit) || s.Type != logical.Plain && !strings.Contains(s.Name, ".") {
		return "", ""
	}
	members := fmt.Sprintf(`"type":%q`, s.base)
	if s.Type != logical.Plain {
		members += fmt.Sprintf(`,"name":%q,"version":1,"parameters":%s`, s.Name, s.parameters())
	}
	if s.base == "struct" {
		var fields []string
		for _, f := range structFields[s.Kind] {
			fields = append(fields, fmt.Sprintf(`{"field":%q,"type":%q}`, f[0], f[1]))
		}
		members += `,"fields":[` + strings.Join(fields, ",") + "]"
	}
	members = fmt.Sprintf(map[shape]string{bare: "%s", inArray: `"type":"array","items":{%s}`,
		inMap: `"type":"map","keys":{"type":"string"},"values":{%s}`, inStruct: `"type":"struct","fields":[{"field":"n",%s}]`,
		asNull: `%s,"optional":true,"default":` + s.literal}[s.shape], members)
	schema = `{"type":"struct","fields":[{"field":"id","type":"string"},{"field":"v",` + members + "}]}"
	return schema, `{"schema":` + schema + `,"payload":` + s.row(s.carried(connectNotation)) + "}"
}

// hasAvroName reports whether Avro's own logical type stands for the sample's. The other types have the property connect.name.
func (s sample) hasAvroName() bool {
	return s.Avro != "" && logical.ByAvro(avroType(s.base), s.Avro, "") == s.Type
}

func avroType(base string) string {
	return cmp.Or(map[string]string{"int32": "int", "int64": "long", "struct": "record"}[base], base)
}

// avroSchema returns "" if Avro cannot hold the sample.
func avroSchema(s sample) string {
	members := fmt.Sprintf(`"type":%q`, avroType(s.base))
	switch {
	case s.base == "uint64" || !s.fits(s.Unit):
		return ""
	case s.Type == logical.KafkaDecimal:
		_, scale := s.decimal()
		if scale < 0 {
			return ""
		}
		members += fmt.Sprintf(`,"logicalType":"decimal","precision":%d,"scale":%d`, s.precision(), scale)
	case s.hasAvroName():
		members += fmt.Sprintf(`,"logicalType":%q`, s.Avro)
	case s.Type != logical.Plain:
		members += fmt.Sprintf(`,"connect.name":%q,"connect.parameters":%s`, s.Name, s.parameters())
	}
	if s.base == "struct" {
		var fields []string
		for _, f := range structFields[s.Kind] {
			fields = append(fields, fmt.Sprintf(`{"name":%q,"type":%q}`, f[0], avroType(f[1])))
		}
		members += fmt.Sprintf(`,"name":%q,"fields":[%s]`, s.Name, strings.Join(fields, ","))
	}
	typ := "{" + members + "}"
	if s.Type == logical.Plain {
		typ = quote(avroType(s.base))
	}
	typ = fmt.Sprintf(map[shape]string{bare: "%s", inArray: `{"type":"array","items":%s}`, inMap: `{"type":"map","values":%s}`,
		inStruct: `{"type":"record","name":"Inner","fields":[{"name":"n","type":%s}]}`, inUnion: `["double",%s]`,
		asNull: `[%s,"null"],"default":` + s.literal}[s.shape], typ)
	return `{"type":"record","name":"Row","fields":[{"name":"id","type":"string"},{"name":"v","type":` + typ + "}]}"
}

// avroRecord returns the value as testdata/peer.py takes it.
func avroRecord(s sample) (schema, value string) {
	if schema = avroSchema(s); schema == "" {
		return "", ""
	}
	if value = s.carried(pythonNotation); s.shape == inUnion {
		value = fmt.Sprintf(`{"$branch":[%q,%s]}`, avroType(s.base), value)
	}
	return schema, s.row(value)
}

// typedAvro returns the value as a person types it for `millrace produce`.
func typedAvro(s sample) string {
	switch {
	case s.Type == logical.KafkaDecimal:
		return s.literal
	case s.hasAvroName() && s.Kind == logical.Time:
		return quote(strings.TrimSuffix(s.literal, "Z"))
	case s.hasAvroName():
		return quote(s.literal)
	}
	return s.carried(avroNotation)
}

// protobufFiles has the file of each message in the column Protobuf of the table.
var protobufFiles = map[string]string{"confluent.type.Decimal": "confluent/type/decimal.proto", "google.type.Date": "google/type/date.proto",
	"google.type.TimeOfDay": "google/type/timeofday.proto", "google.protobuf.Timestamp": "google/protobuf/timestamp.proto"}

// protobufRecord returns the schema as the JSON of a FileDescriptorProto.
func protobufRecord(s sample) (schema, value string) {
	typ, imports := fmt.Sprintf(`"type":"TYPE_%s"`, strings.ToUpper(strings.TrimSuffix(s.base, "ean"))), ""
	if s.Type != logical.Plain {
		typ, imports = fmt.Sprintf(`"type":"TYPE_MESSAGE","typeName":".%s"`, s.Protobuf), quote(protobufFiles[s.Protobuf])
	}
	if s.Type != logical.Plain && s.Protobuf == "" || s.shape == inUnion || s.shape == asNull {
		return "", ""
	}
	if s.Kind == logical.Decimal { // Connect takes the scale from an option of the field, which a map's value cannot have
		if s.shape == inMap {
			return "", ""
		}
		_, scale := s.decimal()
		typ += fmt.Sprintf(`,"options":{"[confluent.field_meta]":{"params":{"precision":"%d","scale":"%d"}}}`, s.precision(), scale)
		imports += `,"confluent/meta.proto"`
	}
	field := func(name string, number int, label, typ string) string {
		return fmt.Sprintf(`{"name":%q,"number":%d,"label":"LABEL_%s",%s}`, name, number, label, typ)
	}
	const text = `"type":"TYPE_STRING"`
	label, nested := "OPTIONAL", ""
	switch s.shape {
	case inArray:
		label = "REPEATED"
	case inMap:
		nested = `{"name":"VEntry","options":{"mapEntry":true},"field":[` + field("key", 1, label, text) + "," + field("value", 2, label, typ) + "]}"
		label, typ = "REPEATED", `"type":"TYPE_MESSAGE","typeName":".`+s.name+`.Row.VEntry"`
	case inStruct:
		nested = `{"name":"Inner","field":[` + field("n", 1, label, typ) + "]}"
		typ = `"type":"TYPE_MESSAGE","typeName":".` + s.name + `.Row.Inner"`
	}
	return fmt.Sprintf(`{"name":"%s.proto","package":"%[1]s","syntax":"proto3","dependency":[%s],
		"messageType":[{"name":"Row","field":[%s,%s],"nestedType":[%s]}]}`,
		s.name, imports, field("id", 1, "OPTIONAL", text), field("v", 2, label, typ), nested), s.row(protobufValue(s))
}

func protobufValue(s sample) string {
	switch s.Kind {
	case logical.Decimal:
		_, scale := s.decimal()
		return fmt.Sprintf(`{"value":%s,"precision":%d,"scale":%d}`, connectNotation.bytes(s.carriedBytes()), s.precision(), scale)
	case logical.Date:
		day, _ := time.Parse(time.DateOnly, s.literal)
		return fmt.Sprintf(`{"year":%d,"month":%d,"day":%d}`, day.Year(), day.Month(), day.Day())
	case logical.Time:
		at := time.Unix(0, s.count(time.Nanosecond).Num().Int64()).UTC()
		return fmt.Sprintf(`{"hours":%d,"minutes":%d,"seconds":%d,"nanos":%d}`, at.Hour(), at.Minute(), at.Second(), at.Nanosecond())
	case logical.Timestamp:
		return quote(s.literal)
	}
	return s.carried(connectNotation)
}

// jsonRecord returns a JSON Schema. JSON has only numbers, strings and booleans, so other types would test nothing new.
func jsonRecord(s sample) (schema, value string) {
	typ := map[string]string{"boolean": "boolean", "int32": "integer", "int64": "integer", "uint64": "integer", "double": "number",
		"string": "string"}[s.base]
	switch value = s.carried(connectNotation); {
	case s.Type == logical.KafkaDecimal:
		number, _ := new(big.Rat).SetString(s.literal)
		_, scale := s.decimal()
		typ, value = "number", number.FloatString(max(scale, 0))
	case s.Type != logical.Plain || typ == "" || !s.isFinite():
		return "", ""
	}
	typ = fmt.Sprintf(map[shape]string{bare: "%s", inArray: `{"type":"array","items":%s}`, inMap: `{"type":"object","additionalProperties":%s}`,
		inStruct: `{"type":"object","properties":{"n":%s}}`, inUnion: `{"anyOf":[{"type":"number"},%s]}`,
		asNull: `{"oneOf":[{"type":"null"},%s],"default":` + s.literal + "}"}[s.shape], fmt.Sprintf(`{"type":%q}`, typ))
	return `{"title":"Row","type":"object","properties":{"id":{"type":"string"},"v":` + typ + "}}", s.row(value)
}

// A column is the type of a column and an expression of its value, in SQL. Both are "" if the database's CDC has no such sample.
type column struct{ typ, value string }

func sqlString(text string) string { return "'" + strings.ReplaceAll(text, "'", "''") + "'" }

// postgresColumn returns the column that `capture add` writes as the sample's type.
func postgresColumn(s sample) column {
	c := column{value: sqlString(s.literal), typ: map[*logical.Type]string{
		logical.DebeziumDate: "date", logical.DebeziumTime: "time(3)", logical.MicroTime: "time", logical.ZonedTime: "timetz",
		logical.DebeziumTimestamp: "timestamp(3)", logical.MicroTimestamp: "timestamp", logical.ZonedTimestamp: "timestamptz",
		logical.Interval: "interval", logical.VariableScaleDecimal: "numeric", logical.DebeziumJSON: "jsonb", logical.DebeziumXML: "xml",
		logical.DebeziumUUID: "uuid", logical.DebeziumEnum: "size", logical.DebeziumBits: "bit(10)", logical.BitString: "varbit",
		logical.DebeziumPoint: "point",
		logical.Plain: map[string]string{"boolean": "boolean", "int32": "integer", "int64": "bigint", "float": "real", "double": "float8",
			"string": "text", "bytes": "bytea"}[s.base],
	}[s.Type]}
	switch {
	case s.Type == logical.KafkaDecimal:
		_, scale := s.decimal()
		c.typ = fmt.Sprintf("numeric(%d,%d)", s.precision(), scale)
	case c.typ == "bytea":
		c.value = sqlString(`\x` + s.literal)
	case c.typ == "point":
		c.value = "point(1.5, -2.25)"
	}
	switch {
	case c.typ == "" || !s.fits(time.Microsecond) || s.shape != bare && s.shape != inArray && s.shape != asNull:
		return column{}
	case s.shape == inArray:
		return column{c.typ + "[]", fmt.Sprintf("ARRAY[%s::%s]", c.value, c.typ)}
	case s.shape == asNull:
		return column{c.typ + " DEFAULT " + c.value, "NULL"}
	}
	return c
}

// mariaDBColumn is postgresColumn for MariaDB.
func mariaDBColumn(s sample) column {
	c := column{value: sqlString(s.literal), typ: map[*logical.Type]string{
		logical.DebeziumDate: "date", logical.MicroTime: "time(6)", logical.DebeziumTimestamp: "datetime(3)",
		logical.MicroTimestamp: "datetime(6)", logical.ZonedTimestamp: "timestamp(6) NULL", logical.DebeziumYear: "year",
		logical.DebeziumEnum: "enum('small','large')", logical.DebeziumBits: "bit(10)", logical.DebeziumGeometry: "geometry",
		logical.Plain: map[string]string{"int32": "int", "int64": "bigint", "uint64": "bigint unsigned", "float": "float", "double": "double",
			"string": "text", "bytes": "blob"}[s.base],
	}[s.Type]}
	switch {
	case s.Type == logical.KafkaDecimal:
		if _, scale := s.decimal(); scale >= 0 {
			c.typ = fmt.Sprintf("decimal(%d,%d)", s.precision(), scale)
		}
	case s.Kind == logical.Time:
		c.value = sqlString(strings.TrimSuffix(s.literal, "Z"))
	case s.Kind == logical.Timestamp:
		at, _ := time.Parse(time.RFC3339, s.literal)
		if c.value = sqlString(at.UTC().Format("2006-01-02 15:04:05.999999")); s.Zoned && at.Unix() <= 0 {
			return column{}
		}
	case s.Kind == logical.Bits:
		c.value = "b" + c.value
	case s.Kind == logical.Geometry:
		c.value = fmt.Sprintf("ST_GeomFromWKB(x'%s', %d)", s.literal, geometrySRID)
	case s.base == "bytes":
		c.value = "x" + c.value
	case s.base == "string":
		c.value = fmt.Sprintf("_utf8mb4 x'%x'", s.literal)
	}
	switch {
	case c.typ == "" || !s.fits(time.Microsecond) || !s.isFinite() || s.literal == "-0.0" || s.shape != bare && s.shape != asNull:
		return column{}
	case s.shape == asNull:
		return column{c.typ + " DEFAULT " + c.value, "NULL"}
	}
	return c
}
