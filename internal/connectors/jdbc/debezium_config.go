package jdbc

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/millrace-io/millrace/connect"
)

const debeziumClass = "io.debezium.connector.jdbc.JdbcSinkConnector"

// DebeziumSink is Sink with the keys of Debezium's JDBC sink. It reads change events and Debezium's logical types.
var DebeziumSink = connect.Sink{
	Class: debeziumClass, Version: "1.0", Aliases: []string{"DebeziumJdbcSinkConnector"},
	Doc:      "Debezium's change events are applied to tables in PostgreSQL, MySQL or MariaDB.",
	Validate: validateDebezium, Open: openDebezium,
	Async: true, // a deletion can wait beyond its Put
	Config: connect.ConfigDef{
		address, username, password, insertMode, primaryMode, primaryFields, applyDeletes, applyTruncates, unwritableMode, collection, evolution,
		includeFields, excludeFields, quoteNames, useZone, flushSize, flushRetries, flushDelay, placeholderKey, trimErrors,
		exclusiveTables, logicalMode, binaryStrings, allowCascades, missingCascade, keyPrecision, keyCollationMode,
		connect.Refused("collection.naming.strategy, table.naming.strategy",
			"Set collection.name.format, or use the RegexRouter transform.",
			"io.debezium.sink.naming.DefaultCollectionNamingStrategy", "io.debezium.connector.jdbc.naming.DefaultTableNamingStrategy"),
		connect.Refused("column.naming.strategy", "Rename fields with the ReplaceField transform.",
			"io.debezium.connector.jdbc.naming.DefaultColumnNamingStrategy"),
		connect.Refused("collection.table.format", "Put ${source.schema} and ${source.table} into collection.name.format.", "${table}"),
		connect.Refused("cloud.events.schema.name.pattern", "Write the topic with JsonConverter or AvroConverter."),
		connect.Refused("openlineage.integration.enabled", "Remove it; the sink reports no lineage.", "false"),
		connect.Refused("connection.restart.on.errors", "Set flush.max.retries=0 to fail when a connection is lost.", "true"),
		connect.Refused("hibernate.*", "Put parameters of the driver into connection.url."),
		connect.Ignored("hibernate.dialect", "connection.url selects the dialect."),
		connect.Ignored("connection.provider, connection.pool.*, hibernate.c3p0.*, hibernate.agroal.*", "A task has one connection."),
		connect.Ignored("use.reduction.buffer, dialect.postgres.unnest.insert.enabled", "The sink applies every change, in batches."),
		connect.Ignored("dialect.postgres.postgis.schema", "Geometries are written as JSON, without a function of PostGIS."),
		connect.Ignored("dialect.sqlserver.identity.insert", "It applies to SQL Server only."),
	},
}

var (
	username    = connect.Optional("connection.username", "", "The user name for authentication.", connect.NullDefault())
	primaryMode = connect.Optional("primary.key.mode", "none",
		"Where the primary key comes from: none, kafka (topic, partition and offset), record_key, record_value, or record_header.",
		connect.AnyCase("none", "kafka", "record_key", "record_value", "record_header"))
	primaryFields = connect.Optional("primary.key.fields", []string(nil), "The columns of the primary key. Empty: all that the mode has.")
	applyDeletes  = connect.Optional("delete.enabled", false,
		"Whether deletions and tombstones delete rows. Needs primary.key.mode=record_key. Otherwise they are counted as skipped.")
	applyTruncates = connect.Optional("truncate.enabled", false,
		"Whether a truncation deletes all rows. Needs a topic with one partition, and a table of its own. With false it is skipped.")
	exclusiveTables = connect.Optional("tables.exclusive", false,
		"Declares that only this sink writes to its tables. With delete.enabled, rows that the source table has lost without "+
			"delete events are then deleted, and with truncate.enabled too, a table whose source table is replaced is emptied. Debezium lacks this key.")
	unwritableMode = connect.Optional("unwritable.record.handling.mode", "fail",
		"For a record without a key, or with a value that the database cannot store: fail leaves it to errors.tolerance; "+
			"skip raises a lasting finding about its table, and continues.", connect.AnyCase("fail", "skip"))
	collection = connect.Optional("collection.name.format", "${topic}",
		"The table. ${topic} is the topic with _ for each dot, and ${source.FIELD} is a field of the event's source.",
		connect.NotEmpty(), connect.Formerly("table.name.format"))
	evolution = connect.Optional("schema.evolution", "none",
		"basic creates missing tables and columns, and widens the columns that it has created; none does not.",
		connect.AnyCase("none", "basic"))
	includeFields = connect.Optional("field.include.list", []string(nil),
		"The fields that are written, as FIELD or TOPIC:FIELD. Empty: all.",
		excludes("field.include.list", "field.exclude.list"))
	excludeFields = connect.Optional("field.exclude.list", []string(nil), "Fields that are left out, as FIELD or TOPIC:FIELD.")
	quoteNames    = connect.Optional("quote.identifiers", false,
		"true: names are taken as written. false: a name also matches its lower-case form, which new names get in PostgreSQL.")
	useZone = connect.Optional("use.time.zone", "UTC", "The time zone for conversions between local times and instants.",
		connect.Formerly("database.time_zone"), connect.Check(func(name string) error { _, err := loadZone(name); return err }))
	flushSize    = connect.Optional("batch.size", 500, batchSize.Info().Doc, connect.AtLeast(1), connect.AtMost(100_000))
	flushRetries = connect.Optional("flush.max.retries", 5, retries.Info().Doc, connect.AtLeast(0))
	flushDelay   = connect.Optional("flush.retry.delay.ms", time.Second, backoff.Info().Doc, connect.AtLeast(0))
)

var debeziumTerms = strings.NewReplacer("pk.mode", "primary.key.mode", "pk.fields", "primary.key.fields",
	"table.name.format", "collection.name.format",
	"auto.create is false", "schema.evolution is none", "auto.evolve is false", "schema.evolution is none")

// inConfluentsKeys translates a configuration. Keys of Confluent's sink in it are unknown to this class, and are left out.
func inConfluentsKeys(c connect.Config) connect.Config {
	evolves := strconv.FormatBool(evolution.Get(c) == "basic")
	out := connect.Config{}.With(
		"pk.mode", strings.Replace(primaryMode.Get(c), "record_header", "record_value", 1), // has the same checks
		"pk.fields", strings.Join(primaryFields.Get(c), ","), "table.name.format", collection.Get(c),
		"auto.create", evolves, "auto.evolve", evolves, "db.timezone", useZone.Get(c),
		"batch.size", strconv.Itoa(flushSize.Get(c)), "max.retries", strconv.Itoa(flushRetries.Get(c)),
		"retry.backoff.ms", fmt.Sprint(flushDelay.Get(c).Milliseconds()), "unavailable.value.placeholder", placeholderKey.Get(c))
	const same = "connection.url connection.password insert.mode delete.enabled trim.sensitive.log topics transforms " +
		"logical.type.handling.mode binary.string.encoding delete.cascade.enabled key.precision.mode key.collation.mode lost.values.handling.mode"
	for key := range strings.FieldsSeq(same) {
		if text, set := c.Lookup(key); set {
			out = out.With(key, text)
		}
	}
	if username.IsSet(c) {
		out = out.With("connection.user", username.Get(c))
	}
	if !quoteNames.Get(c) {
		out = out.With("quote.sql.identifiers", "never")
	}
	return out
}

func validateDebezium(ctx context.Context, c connect.Config) []connect.KeyError {
	all := validateSink(ctx, inConfluentsKeys(c))
	for i, e := range all {
		all[i] = connect.KeyError{Key: debeziumTerms.Replace(e.Key), Err: errors.New(debeziumTerms.Replace(e.Error()))}
	}
	return all
}

func openDebezium(ctx context.Context, c connect.Config, t *connect.SinkContext) (connect.SinkTask, error) {
	s, err := newDebeziumSink(c, t)
	if err != nil {
		return nil, err
	}
	s.worker, _ = ctx.Value(workerKey{}).(Worker)
	s.skipsUnwritable = unwritableMode.Get(c) == "skip"
	s.exclusive = exclusiveTables.Get(c)
	return s, nil
}

func newDebeziumSink(c connect.Config, t *connect.SinkContext) (*sink, error) {
	s, err := newSink(inConfluentsKeys(c), t)
	if err != nil {
		return nil, err
	}
	s.encoder.debezium = true
	// This class lacks replace.null.with.default. A null that a key's converter or a setting has kept must not reach the row of the default.
	_, json := c.Lookup("value.converter.replace.null.with.default")
	_, registry := c.Lookup("value.converter.ignore.default.for.nullables")
	s.mapper.keyDefaults = primaryMode.Get(c) == "record_value" && !json && !registry
	s.strict, s.terms, s.mapper.mode = true, debeziumTerms, primaryMode.Get(c)
	s.mapper.events = &eventRules{applyTruncates.Get(c), includeFields.Get(c), excludeFields.Get(c), s.encoder.zone, applyTruncates.IsSet(c)}
	return s, nil
}
