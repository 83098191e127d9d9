package rows

import (
	"encoding/hex"
	"unicode/utf8"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connectors/iceberg/schema"
)

// kafkaColumn is a column that says where a row comes from. A table that has it gets it filled.
type kafkaColumn struct {
	name string
	kind schema.Kind
	of   func(r *connect.SinkRecord) connect.Datum
}

const tombstoneColumn = "_kafka_tombstone"

var kafkaColumns = []kafkaColumn{
	{"_kafka_topic", schema.String, func(r *connect.SinkRecord) connect.Datum { return connect.String(r.Mark.TopicPartition().Topic) }},
	{"_kafka_partition", schema.Int, func(r *connect.SinkRecord) connect.Datum { return connect.Int32(r.Mark.TopicPartition().Partition) }},
	{"_kafka_offset", schema.Long, func(r *connect.SinkRecord) connect.Datum { return connect.Int64(r.Mark.Offset()) }},
	{"_kafka_timestamp", schema.Timestamptz, timestampOf},
	{"_kafka_key", schema.String, keyOf},
	{tombstoneColumn, schema.Boolean, func(r *connect.SinkRecord) connect.Datum { return connect.Bool(r.Value.IsNull()) }},
}

// WithKafka adds the columns that say where a row comes from. It makes the others optional, because a tombstone has no value for them.
func WithKafka(fields []schema.Field) []schema.Field {
	var added []schema.Field
	for _, c := range kafkaColumns {
		added = append(added, schema.Field{Name: c.name, Type: schema.Type{Kind: c.kind}})
	}
	fields = Merge(fields, added, false)
	for i := range fields {
		fields[i].Required = false
	}
	return fields
}

func timestampOf(r *connect.SinkRecord) connect.Datum {
	if r.Time.IsZero() {
		return connect.Datum{}
	}
	return connect.Datum{Schema: connect.TimestampSchema, Value: connect.Int64Value(r.Time.UnixMilli())}
}

// keyOf gives bytes as text if they are that, and otherwise as \x and hexadecimal digits.
func keyOf(r *connect.SinkRecord) connect.Datum {
	key := r.Key
	switch {
	case key.Type() != connect.TypeBytes && key.Type() != connect.TypeString || key.Schema.LogicalType() != "":
		return key
	case utf8.ValidString(key.Text()):
		return connect.String(key.Text())
	}
	return connect.String(`\x` + hex.EncodeToString([]byte(key.Text())))
}

// IsChange reports whether the fields are those of a change event of CDC.
func IsChange(fields []schema.Field) bool {
	found := 0
	for _, f := range fields {
		if f.Name == "op" || f.Name == "source" || f.Name == "after" {
			found++
		}
	}
	return found == 3
}
