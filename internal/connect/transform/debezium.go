package transform

import (
	"fmt"
	"strings"
	"sync/atomic"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/values/envelope"
)

// Debezium's transforms work on its change events:
//
//	TOPIC.Envelope { before: row or null, after: row or null, source: {…}, transaction: {…}, op: c|r|u|d|t, ts_ms }
const (
	debeziumPackage = "io.debezium.transforms."
	debeziumVersion = "3.7.1.Final"
)

// isChangeEvent tells a change of a row from a heartbeat, a transaction's marker and a value without a schema. ProtobufConverter drops
// the package from the name of a schema, so there the fields decide.
func isChangeEvent(d connect.Datum) bool {
	if d.Schema == nil || d.Type() != connect.TypeStruct {
		return false
	}
	name := d.Schema.Name()
	return strings.HasSuffix(name, ".Envelope") || name == "Envelope" && envelope.Operation(d.Value) != ""
}

// member returns a field of a struct, which may be null. Its Schema is nil if the struct has no such field.
func member(d connect.Datum, name string) (m connect.Datum) {
	if d.Schema == nil {
		return m
	}
	if at := d.Schema.FieldIndex(name); at >= 0 {
		m.Schema = d.Schema.Fields()[at].Schema
		m.Value, _ = d.Field(name)
	}
	return m
}

// column is a column of a row that a setting names.
type column struct {
	name, setting string
	kind          connect.Type // the required type; TypeNull accepts any
}

func columnOf(key *connect.Key[string], c connect.Config, kind connect.Type) column {
	return column{strings.TrimSpace(key.Get(c)), key.Info().Name, kind}
}

// in returns the column's value.
func (c column) in(row connect.Datum) (connect.Datum, error) {
	d := member(row, c.name)
	if d.Schema == nil {
		return d, fmt.Errorf("%s is %s, but %s has no such column", c.setting, c.name, row.Schema.Name())
	}
	if c.kind != connect.TypeNull && d.Schema.Type() != c.kind {
		return d, fmt.Errorf("%s needs a column of type %s, but %s is of type %s", c.setting, c.kind, c.name, d.Schema.Type())
	}
	d.Value = field(connect.Field{Schema: d.Schema}, d.Value, false)
	return d, nil
}

// orDefault returns the column's value, or its default instead of null. It is for the columns that select a key, a topic, a partition or a
// schema, which follow Debezium.
func (c column) orDefault(row connect.Datum) (connect.Datum, error) {
	d, err := c.in(row)
	if err == nil {
		d.Value = field(connect.Field{Schema: d.Schema}, d.Value, true)
	}
	return d, err
}

// tally counts the events of a step whose failure does not stop a record. `millrace connect explain` reports the failures.
type tally struct{ seen, failed atomic.Int64 }

// schemaStep names the step that counts values without a schema as failures. Such values pass unchanged.
const schemaStep = "the check for a schema"

func (t *tally) count(ok bool) bool {
	t.seen.Add(1)
	if !ok {
		t.failed.Add(1)
	}
	return ok
}

func countsOf(steps map[string]*tally) map[string]int64 {
	counts := map[string]int64{}
	for step, t := range steps {
		counts[step], counts[step+" failed"] = t.seen.Load(), t.failed.Load()
	}
	return counts
}

func adjustmentKey(name, doc string) *connect.Key[string] {
	return connect.Optional(name, "none", doc+" none keeps them; avro puts _ for a character that Avro forbids, and avro_unicode _uXXXX.",
		connect.AnyCase("none", "avro", "avro_unicode"))
}
