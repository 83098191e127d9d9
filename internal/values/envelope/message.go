package envelope

import (
	"time"

	"github.com/millrace-io/millrace/connect"
)

type messageSchemas struct{ content, key, block, value *connect.Schema }

func (f *Frame) messageSchemas(content *connect.Schema) messageSchemas {
	if f.message.content != content {
		name, prefix := "io.debezium.connector."+f.dialect.Name+".Message", Field("prefix", optionalString)
		block := Struct(name, prefix, Field("content", content.Optional()))
		f.message = messageSchemas{content, Struct(name+"Key", prefix), block, Struct(name+"Value",
			Field("op", connect.StringSchema), Field("ts_ms", optionalInt64), Field("source", f.source),
			Field("transaction", transactionBlock), Field("message", block))}
	}
	return f.message
}

// Message appends the record of a message that an application wrote into the database's log, unless its prefix is filtered out.
func (f *Frame) Message(
	dst []connect.SourceRecord, prefix string, content connect.Datum, source connect.Value, now time.Time,
) []connect.SourceRecord {
	if !f.CapturesMessage(prefix) {
		return dst
	}
	s, name := f.messageSchemas(content.Schema), connect.StringValue(prefix)
	value := connect.Struct(s.value, connect.StringValue(opMessage), connect.Int64Value(now.UnixMilli()), source, f.open.count(prefix),
		connect.StructValue(s.block, name, content.Value))
	return append(dst, record(f.prefix+".message", connect.Struct(s.key, name), value, nil))
}
