package envelope

import (
	"time"

	"github.com/millrace-io/millrace/connect"
)

var (
	optionalInt32   = connect.Int32Schema.Optional()
	optionalBool    = connect.BoolSchema.Optional()
	optionalStrings = connect.ArrayOf(connect.StringSchema).Optional()

	changedColumn = Struct("io.debezium.connector.schema.Column",
		Field("name", connect.StringSchema), Field("jdbcType", connect.Int32Schema), Field("nativeType", optionalInt32),
		Field("typeName", connect.StringSchema), Field("typeExpression", optionalString), Field("charsetName", optionalString),
		Field("length", optionalInt32), Field("scale", optionalInt32), Field("position", connect.Int32Schema),
		Field("optional", optionalBool), Field("autoIncremented", optionalBool), Field("generated", optionalBool),
		Field("comment", optionalString), Field("defaultValueExpression", optionalString), Field("enumValues", optionalStrings))
	changedTable = Struct("io.debezium.connector.schema.Table",
		Field("defaultCharsetName", optionalString), Field("primaryKeyColumnNames", optionalStrings),
		Field("columns", connect.ArrayOf(changedColumn)), Field("comment", optionalString))
	tableChange = Struct("io.debezium.connector.schema.Change",
		Field("type", connect.StringSchema), Field("id", connect.StringSchema), Field("table", changedTable.Optional()))
)

// SchemaChange appends the record of a statement of DDL. Its list tableChanges is empty, and has Debezium's schema for the registry's sake.
func (f *Frame) SchemaChange(dst []connect.SourceRecord, database, ddl string, source connect.Value, now time.Time) []connect.SourceRecord {
	name := "io.debezium.connector." + f.dialect.Name + ".SchemaChange"
	key := connect.Struct(Struct(name+"Key", Field("databaseName", connect.StringSchema)), connect.StringValue(database))
	schema := Struct(name+"Value", Field("source", f.source), Field("ts_ms", connect.Int64Schema), Field("databaseName", optionalString),
		Field("schemaName", optionalString), Field("ddl", optionalString), Field("tableChanges", connect.ArrayOf(tableChange)))
	value := connect.Struct(schema, source, connect.Int64Value(now.UnixMilli()), connect.StringValue(database),
		connect.Value{}, connect.StringValue(ddl), connect.ArrayValue())
	r := record(f.prefix, key, value, f.headers)
	r.Partition = new(int32)
	return append(dst, r)
}
