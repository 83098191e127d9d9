package jdbc

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/millrace-io/millrace/connect"
)

// Sink writes the fields of each record into the columns of a table.
var Sink = connect.Sink{
	Class: "io.confluent.connect.jdbc.JdbcSinkConnector", Version: "1.0", Aliases: []string{"io.aiven.connect.jdbc.JdbcSinkConnector", "PostgresSinkConnector"},
	Doc: "The fields of records become the columns of tables in PostgreSQL, MySQL or MariaDB.", Validate: validateSink, Open: openSink,
	Async: true, // a deletion can wait beyond its Put
	Config: slices.Concat(sharedKeys, connect.ConfigDef{
		insertMode, batchSize, deleteEnabled, tableName, sinkTypes, keyMode, keyFields, valueFields, stringColumn, nullDefaults,
		dateZone, epochFields, epochUnit, autoCreate, autoEvolve, retries, backoff, trimErrors, placeholderKey, logicalMode, binaryStrings,
		allowCascades, missingCascade, keyPrecision, keyCollationMode,
		connect.Ignored("mssql.use.merge.holdlock", "It applies to SQL Server only."),
		connect.Refused("table.name.normalize", "Rename topics with the RegexRouter transform.", "false"),
		connect.Refused("topics.to.tables.mapping", "Use table.name.format, or rename topics with the RegexRouter transform."),
	}),
}

var (
	insertMode = connect.Optional("insert.mode", "insert",
		"insert; upsert replaces the row with the same primary key; update changes existing rows only.",
		connect.AnyCase("insert", "upsert", "update"))
	batchSize     = connect.Optional("batch.size", 3000, "The maximum number of records of a transaction.", connect.AtLeast(1), connect.AtMost(100_000))
	deleteEnabled = connect.Optional("delete.enabled", false, "Whether a record without a value deletes the row with its key. Needs pk.mode=record_key.")
	tableName     = connect.Optional("table.name.format", "${topic}",
		"The table; ${topic} is replaced by the topic. A dot separates schema and table.", connect.NotEmpty())
	keyMode = connect.Optional("pk.mode", "none",
		"Where the primary key comes from: none, kafka (topic, partition and offset), record_key, or record_value.",
		connect.AnyCase("none", "kafka", "record_key", "record_value"))
	keyFields = connect.Optional("pk.fields", []string(nil),
		"The columns of the primary key. Empty: all fields of the key or value, or __connect_topic, __connect_partition and __connect_offset.")
	valueFields = connect.Optional("fields.whitelist", []string(nil), "The fields of the value that are written. Empty: all.")
	autoCreate  = connect.Optional("auto.create", false, "Whether a missing table is created.")
	autoEvolve  = connect.Optional("auto.evolve", false, "Whether missing columns are added.")
	retries     = connect.Optional("max.retries", 10,
		"How many times a transaction is retried after a lost connection, a deadlock or a restart, before the task fails.", connect.AtLeast(0))
	backoff = connect.Optional("retry.backoff.ms", 3*time.Second,
		"The backoff before each retry. The worker adds its own, which grows to 10 s.", connect.AtLeast(0))

	sinkTypes = connect.Optional("table.types", []string(nil),
		"What the sink may write to: TABLE (includes partitioned tables), PARTITIONED TABLE, VIEW, FOREIGN TABLE. Not set: all of these.",
		connect.NullDefault(), checkTypes("TABLE", "PARTITIONED TABLE", "VIEW", "FOREIGN TABLE"), connect.Lenient())
	stringColumn = connect.Optional("string.output.value.column.name", "record_value",
		"The column for a value whose schema is a string, as from StringConverter.", connect.NotEmpty(), connect.Lenient())
	nullDefaults = connect.Optional("replace.null.with.default", false,
		"Whether a null in an optional field is written as the default of the field. For the primary key the default is true.", connect.Lenient())
	dateZone = connect.Optional("date.timezone", "UTC",
		"UTC writes a Date as it is. DB_TIMEZONE writes the day that db.timezone has at midnight UTC, which is the day before in zones west of UTC.",
		connect.AnyCase("UTC", "DB_TIMEZONE"), connect.Lenient())
	epochFields = connect.Optional("timestamp.fields.list", []string(nil),
		"Fields with a time since 1970, as an int64 or a string of digits. They are written as timestamps, unless their column has another type.")
	epochUnit = connect.Optional("timestamp.precision.mode", "microseconds",
		"The unit of the fields of timestamp.fields.list, unless their schema states one.",
		connect.AnyCase("microseconds", "nanoseconds"), connect.Lenient())
	logicalMode = connect.Optional("logical.type.handling.mode", "typed",
		"For decimals, dates and times within structs, arrays and maps that become JSON: typed writes numbers and text; plain writes "+
			"Base64 and numbers since 1970, and gives Avro's microseconds new columns of integers. Only Millrace has this key.",
		connect.AnyCase("typed", "plain"))
	binaryStrings = connect.Optional("binary.string.encoding", "unknown",
		"How a string for a binary column is read: as base64, as hex, or as text. With unknown it is text, but a string without a schema "+
			"that is valid Base64 is refused. Only Millrace has this key.", connect.AnyCase("unknown", "base64", "hex", "text"))
	trimErrors = connect.Optional("trim.sensitive.log", false, "Whether errors leave out the message of the database, which may quote values.",
		connect.Lenient())
)

func validateSink(_ context.Context, c connect.Config) (all []connect.KeyError) {
	refuse := func(key connect.Setting, text string) {
		all = append(all, connect.KeyError{Key: key.Info().Name, Err: errors.New(text)})
	}
	mode, fields := keyMode.Get(c), keyFields.Get(c)
	if deleteEnabled.Get(c) && mode != "record_key" {
		refuse(deleteEnabled, "Rows can only be deleted by the key of records: pk.mode must be record_key.")
	}
	if insertMode.Get(c) != "insert" && mode == "none" {
		refuse(keyMode, "Without a primary key only insert.mode=insert is possible; set pk.mode.")
	}
	if mode == "kafka" && len(fields) != 0 && len(fields) != 3 {
		refuse(keyFields, "pk.mode=kafka has three columns: for topic, partition and offset.")
	}
	return all
}
