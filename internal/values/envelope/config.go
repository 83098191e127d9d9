package envelope

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/connect"
)

// TopicPrefix names the captured database in topics, schemas and stored positions.
var TopicPrefix = connect.Optional(prefixKey, "", "The first part of the names of all topics. Each connector needs its own. Required.",
	connect.NullDefault(), connect.Importance("HIGH"), connect.Formerly("database.server.name"),
	connect.NotEmpty(), connect.Check(checkTopicPart), connect.RefuseIf(checkMasks))

const prefixKey = "topic.prefix"

// ofDebezium1 reports whether a configuration is written for Debezium 1, whose include and exclude lists had other names.
func ofDebezium1(c connect.Config) bool {
	_, later := c.Lookup(prefixKey)
	return !later
}

var (
	topicDelimiter   = connect.Optional("topic.delimiter", ".", "Joins the parts of a topic's name.", connect.Check(checkTopicPart))
	transactionTopic = connect.Optional("topic.transaction", "transaction", "The last part of the name of the transaction topic.",
		connect.Check(checkTopicPart))
	heartbeatPrefix = connect.Optional("topic.heartbeat.prefix", "__debezium-heartbeat",
		"The first part of the name of the heartbeat topic.", connect.Check(checkTopicPart), connect.Formerly("heartbeat.topics.prefix"))
	heartbeatName = connect.Optional("topic.heartbeat.name", "", "The whole name of the heartbeat topic.", connect.Check(checkTopicPart))

	tableLists   = oldLists("table", "tables, as schema.table,")
	columnLists  = oldLists("column", "columns, as schema.table.column,")
	messageLists = newLists("message.prefix", "prefixes of messages")

	// KeyColumns replaces the primary keys of tables.
	KeyColumns = connect.Optional("message.key.columns", "",
		"The columns of the records' keys, in place of the primary key: schema.table:column,column;schema.table:column.",
		connect.Check(func(text string) error { _, err := parseKeyRules(text); return err }))
	typedColumns = connect.Optional("column.propagate.source.type", "",
		"Regular expressions for columns, as schema.table.column, whose schemas name their type in the database.", CheckPatterns)
	typedTypes = connect.Optional("datatype.propagate.source.type", "",
		"Regular expressions for types, as schema.table.type, that the schemas of their columns name.", CheckPatterns)
	collations = connect.Optional("collation.propagate.enabled", false,
		"Name the collation of each text column in the schema of the value, so that SQL and views compare its strings as the database does.")

	tombstones = connect.Optional("tombstones.on.delete", true, "Write a tombstone after each deletion.")
	skippedOps = connect.Optional("skipped.operations", []string{opTruncate},
		"The operations that give no record: c (insert), u (update), d (delete), t (truncate), or none.", connect.Check(checkOperations))
	skipUnchanged = connect.Optional("skip.messages.without.change", false,
		"Leave out an update that changes no captured column. The database must send the whole old row.")
	transactions = connect.Optional("provide.transaction.metadata", false,
		"Write the begin and the end of each transaction to a topic, and number the changes in it.")
	contextHeaders = connect.Optional("extended.headers.enabled", true, "Add the headers __debezium.context.* to the records of tables.")

	adjustments = connect.AnyCase("none", "avro", "avro_unicode")
	schemaNames = connect.Optional("schema.name.adjustment.mode", "none",
		"What replaces a character that Avro forbids in a schema's name: an underscore (avro), or _uXXXX (avro_unicode).", adjustments)
	fieldNames  = connect.Optional("field.name.adjustment.mode", "none", "As schema.name.adjustment.mode, for fields.", adjustments)
	failureMode = connect.Optional("event.converting.failure.handling.mode", "warn",
		"With fail, a value that cannot be converted stops the task. With warn and skip it becomes null or zero, "+
			"and sinks stop at its record. A value of the key always stops the task.", connect.AnyCase("fail", "warn", "skip"))
)

// Dialect has what differs between Debezium's connectors.
type Dialect struct {
	Name    string            // in records
	Config  connect.ConfigDef // the keys that New reads
	schemas lists
	// loosensKeys: a field of the key is optional if the lists leave its column out of the value.
	loosensKeys bool
}

// The dialects. A database of MySQL or MariaDB is what this package calls a schema.
var (
	PostgreSQL = Dialect{Name: "postgresql", loosensKeys: true}.
			withKeys("schema", "SchemaTopicNamingStrategy", messageLists.include, messageLists.exclude)
	MySQL   = Dialect{Name: "mysql"}.withKeys("database", "DefaultTopicNamingStrategy", collations)
	MariaDB = &Dialect{Name: "mariadb", Config: MySQL.Config, schemas: MySQL.schemas}
)

func (d Dialect) withKeys(schema, naming string, own ...connect.Setting) *Dialect {
	d.schemas = oldLists(schema, schema+"s")
	d.Config = slices.Concat(connect.ConfigDef{
		TopicPrefix, topicDelimiter, transactionTopic, heartbeatPrefix, heartbeatName,
		d.schemas.include, d.schemas.exclude, tableLists.include, tableLists.exclude, columnLists.include, columnLists.exclude,
		PublishedColumns,
		connect.Refused("topic.naming.strategy", "Rename topics with the transform RegexRouter or ByLogicalTableRouter.",
			"io.debezium.schema."+naming),
	}, own, recordKeys)
	return &d
}

var recordKeys = connect.ConfigDef{
	KeyColumns, typedColumns, typedTypes, tombstones, skippedOps, skipUnchanged, transactions, contextHeaders,
	schemaNames, fieldNames, failureMode,
	connect.Family("column.truncate.to.*.chars", "Regular expressions for columns of text or bytes that are truncated to this length."),
	connect.Family("column.mask.with.*.chars",
		"Regular expressions for columns whose text becomes this many asterisks. A value of another type becomes null or zero."),
	connect.Family("column.mask.hash.*",
		"column.mask.hash[.v2].ALGORITHM.with.salt.SALT has regular expressions for columns whose text becomes its hash. "+
			"A value of another type becomes null or zero."),
	connect.Refused("transaction.metadata.factory", "Remove the key.", "io.debezium.pipeline.txmetadata.DefaultTransactionMetadataFactory"),
	connect.Refused("sanitize.field.names", "Set field.name.adjustment.mode=avro instead.", "false"),
	connect.Ignored("topic.cache.size", "Each table keeps the name of its topic."),
}

func checkTopicPart(text string) error {
	if topicName(text) != text {
		return errors.New("a topic's name may have only letters, digits, dots, hyphens and underscores")
	}
	return nil
}

func checkOperations(ops []string) error {
	known := []string{opCreate, opUpdate, opDelete, opTruncate, "none"}
	for _, op := range ops {
		if !slices.Contains(known, op) || op == "none" && len(ops) > 1 {
			return fmt.Errorf("list some of %s, or none alone", strings.Join(known[:4], ", "))
		}
	}
	return nil
}
