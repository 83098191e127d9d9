package envelope

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/millrace-io/millrace/connect"
)

// This file has what sinks need to know about change events.

// Operation returns the op of a change event, and "" for any other value. It goes by the fields, since converters change names.
func Operation(v connect.Value) string {
	_, hasAfter := v.Field("after")
	source, _ := v.Field("source")
	if op, _ := v.Field("op"); hasAfter && source.Type() == connect.TypeStruct {
		return op.Str()
	}
	return ""
}

// IsTruncation reports whether a record is a truncate event with a schema.
func IsTruncation(r *connect.Record) bool {
	return r.Key.IsNull() && r.Value.Type() == connect.TypeStruct && Operation(r.Value.Value) == opTruncate
}

// IsSynthetic reports whether a truncate event stands for a replaced table, and not for a TRUNCATE statement. Such an event has no
// transaction in PostgreSQL, and no originating server in MySQL.
func IsSynthetic(event connect.Value) bool {
	source, _ := event.Field("source")
	origin, has := source.Field("server_id")
	if connector, _ := source.Field("connector"); connector.Str() == "postgresql" {
		origin, has = source.Field("txId")
	}
	return has && origin.Int() == 0
}

// Origin has the topic prefix, the schema and the table of a change event.
type Origin [3]string

// OriginOf returns the zero value for anything but a change event.
func OriginOf(event connect.Value) Origin {
	source, _ := event.Field("source")
	text := func(name string) string {
		v, _ := source.Field(name)
		return v.Str()
	}
	return Origin{text("name"), cmp.Or(text("schema"), text("db")), text("table")}
}

// SharedHeader marks a truncate event whose topic also gets the changes of another table.
const SharedHeader = "__millrace.shared"

// cascadesHeader marks the deletions of a frame with LogsCascades.
const cascadesHeader = "__millrace.cascades"

// LacksCascades reports whether a record is from MySQL before 9.6 or from MariaDB, whose binlog lacks the changes that foreign keys make.
func LacksCascades(r *connect.Record) bool {
	source, _ := r.Value.Field("source")
	connector, _ := source.Field("connector")
	names := append(FieldsIn(r.Headers, "__debezium.context.connectorName"), connector.Str())
	return FieldsIn(r.Headers, cascadesHeader) == nil && (slices.Contains(names, MySQL.Name) || slices.Contains(names, MariaDB.Name))
}

// DroppedTruncation describes a truncate event that did not take effect. It has the time, so that a verification that began earlier does
// not clear it.
func DroppedTruncation(who, topic string) connect.Loss {
	// Verdict: setting skipped.operations: The user has asked for truncate events, and a transform or a sink cannot apply them. Rows are kept.
	return connect.Loss{Subject: topic, Cause: "truncated", Text: fmt.Sprintf("%s has dropped a truncate event of %s at %s, "+
		"so copies keep rows that the source has removed. Empty each copy, and run `millrace capture copy`. For a JDBC sink without "+
		"the transform Sql, `millrace capture verify --repair` is enough.", who, topic, time.Now().UTC().Format(time.RFC3339))}
}

// resentHeader marks the first record of each chunk of an automatic snapshot.
const resentHeader = "__millrace.resent"

// MarkResent takes the records of a chunk of an automatic snapshot.
func MarkResent(chunk []connect.SourceRecord) {
	if len(chunk) > 0 {
		chunk[0].Headers = append(slices.Clip(chunk[0].Headers), connect.Header{Key: resentHeader, Value: connect.String("true")})
	}
}

// CheckAppended takes each record of a sink that appends, and reports an automatic snapshot that repeats rows.
func CheckAppended(task *connect.SinkContext, r *connect.SinkRecord) {
	if slices.ContainsFunc(r.Headers, func(h connect.Header) bool { return h.Key == resentHeader }) {
		topic := r.Mark.TopicPartition().Topic
		// Verdict: setting schema.change.handling.mode: The user has asked for snapshots after DDL, which repeat rows.
		task.ReportLoss(connect.Loss{Subject: topic, Cause: "resent", Text: "The source has sent the rows of " + topic + " again, after " +
			"a schema change or for another sink or a view. This sink appends, so it may have them twice. Remove the duplicates; " +
			"schema.change.handling.mode=warn on the source prevents further ones.", Expected: true})
	}
}

// Like gives a schema the name, version, documentation and parameters of another.
func Like(from, to *connect.Schema) *connect.Schema {
	if from.Name() != "" {
		to = to.Named(from.Name())
	}
	if t := from.LogicalType(); t != "" && t != from.Name() {
		to = to.WithLogicalType(t)
	}
	if v, has := from.Version(); has {
		to = to.WithVersion(v)
	}
	if from.Doc() != "" {
		to = to.WithDoc(from.Doc())
	}
	return to.WithParams(from.Params()...)
}

// WithoutColumns removes columns from both rows of a change event, or from a row that has been taken out of one.
func WithoutColumns(d connect.Datum, names []string) connect.Datum {
	type key struct{ names string }
	schema := d.Schema.Cached(key{strings.Join(names, "\x00")}, func() any { return schemaWithout(d.Schema, names) }).(*connect.Schema)
	return connect.Datum{Schema: schema, Value: project(d.Value, schema)}
}

func schemaWithout(s *connect.Schema, names []string) *connect.Schema {
	after := s.FieldIndex("after")
	isEvent := after >= 0 && s.Fields()[after].Schema.Type() == connect.TypeStruct
	var fields []connect.Field
	for _, f := range s.Fields() {
		switch {
		case !isEvent && slices.Contains(names, f.Name):
			continue
		case isEvent && (f.Name == "before" || f.Name == "after") && f.Schema.Type() == connect.TypeStruct:
			f.Schema = schemaWithout(f.Schema, names)
		}
		fields = append(fields, f)
	}
	reduced := Like(s, connect.StructOf("", fields...))
	if s.IsOptional() {
		return reduced.Optional()
	}
	return reduced
}

// project keeps the fields of a struct that a schema of schemaWithout has.
func project(v connect.Value, to *connect.Schema) connect.Value {
	if v.Type() != connect.TypeStruct || v.StructSchema() == to {
		return v
	}
	values := make([]connect.Value, len(to.Fields()))
	for i, f := range to.Fields() {
		value, _ := v.Field(f.Name)
		values[i] = project(value, f.Schema)
	}
	return connect.StructValue(to, values...)
}
