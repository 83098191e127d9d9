package iceberg

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connect/confine"
	"github.com/millrace-io/millrace/internal/connectors/iceberg/catalog"
	"github.com/millrace-io/millrace/internal/connectors/iceberg/rows"
	"github.com/millrace-io/millrace/internal/values/unavailable"
)

// Class is the class of Apache's sink.
const Class = "org.apache.iceberg.connect.IcebergSinkConnector"

// In returns the sink, which keeps local tables only in these directories, or anywhere if there are none.
func In(directories confine.Directories) connect.Sink {
	return connect.Sink{
		Class: Class, Version: "1.0", Doc: "Appends records to tables of Apache Iceberg, exactly once.", Config: definition, Async: true,
		Validate: func(_ context.Context, c connect.Config) []connect.KeyError { return validate(c, directories) },
		Open: func(ctx context.Context, c connect.Config, t *connect.SinkContext) (connect.SinkTask, error) {
			return open(ctx, c, t, directories)
		},
		CheckOffsets: checkOffsets,
	}
}

// CatalogPrefix begins the properties of the catalog.
const CatalogPrefix = "iceberg.catalog."

const (
	createPrefix = "iceberg.tables.auto-create-props."
	writePrefix  = "iceberg.tables.write-props."
	noUpserts    = "The sink only appends, because several query engines cannot read the equality deletes that upserts need. " +
		"Keep a table of changes, and query its current rows."
)

// The keys that the command sets.
var (
	Tables      = connect.Optional("iceberg.tables", []string(nil), "The tables, each as NAMESPACE.NAME.")
	AutoCreate  = connect.Optional("iceberg.tables.auto-create-enabled", false, "Whether the sink creates a table that does not exist.")
	PartitionBy = connect.Optional("iceberg.tables.default-partition-by", "", "The partitions of a new table: columns, or year(c), month(c), "+
		"day(c), hour(c), bucket(c, N) and truncate(c, N).")
	Columns = connect.Optional("iceberg.tables.columns", "", "The types of new columns, in place of those that the records give them, "+
		"as in: id long, price decimal(12, 2), at timestamptz, extra json.",
		connect.Check(func(text string) error { _, err := rows.ParseColumns(text); return err }))
	KafkaColumns = connect.Optional("iceberg.tables.kafka-columns", false, "Whether a table gets columns for the topic, partition, offset, "+
		"timestamp and key of each record, and a row for each tombstone. By default only a new table of change events does.", connect.NullDefault())
	Interval = connect.Optional("iceberg.control.commit.interval-ms", 5*time.Minute, "The interval of a task's commits.", connect.AtLeast(1))
)

var (
	dynamic    = connect.Optional("iceberg.tables.dynamic-enabled", false, "Whether the route field has the name of the table.")
	routeField = connect.Optional("iceberg.tables.route-field", "", "The field that selects the tables of a record. A dot selects a nested field.",
		connect.Trimmed())
	branch = connect.Optional("iceberg.tables.default-commit-branch", "", "The branch that gets the commits. By default it is main.", connect.Trimmed())
	evolve = connect.Optional("iceberg.tables.evolve-schema-enabled", false, "With true, a new field adds a column, and a wider type widens "+
		"one. With false, such a field is left out. By default the sink changes only its own tables, and stops at such a field in others.",
		connect.NullDefault())
	forceOptional = connect.Optional("iceberg.tables.schema-force-optional", false, "Whether all columns of a new table are optional.")
	foldCase      = connect.Optional("iceberg.tables.schema-case-insensitive", false, "Whether a field matches a column in another case.")
	maintain      = connect.Optional("iceberg.tables.maintenance-enabled", false, "Whether the sink merges its small files and expires "+
		"snapshots. By default it does so only in the tables that it has created.", connect.NullDefault())
	takeover = connect.Optional("iceberg.takeover", false, "Whether the sink continues, at the offsets of its consumer group, a table that "+
		"Apache's sink or another connector has written.")

	definition = connect.ConfigDef{
		Tables, dynamic, routeField, branch, AutoCreate, PartitionBy, Columns, KafkaColumns, evolve, forceOptional, foldCase, Interval, maintain,
		takeover, unavailable.WatchKey,

		connect.Optional(CatalogPrefix+"type", "", "rest, or hadoop for tables without a catalog. By default it is rest if there is a URI."),
		connect.Optional(CatalogPrefix+"uri", "", "The address of a REST catalog."),
		connect.Optional(CatalogPrefix+"warehouse", "", "The directory or the s3:// location of the tables, or its name in a REST catalog."),
		connect.Optional(CatalogPrefix+"token", connect.Password(""), "A bearer token for a REST catalog."),
		connect.Optional(CatalogPrefix+"credential", connect.Password(""), "The client of OAuth for a REST catalog, as ID:SECRET."),
		connect.Optional(CatalogPrefix+"s3.secret-access-key", connect.Password(""), "The secret of "+CatalogPrefix+"s3.access-key-id."),
		connect.Family(CatalogPrefix+"*", "Iceberg's other properties of the catalog and of S3: header.*, "+strings.Join(catalog.Keys, ", ")+"."),
		connect.Family("iceberg.table.*.route-regex", "The values of the route field whose records this table gets."),
		connect.Family("iceberg.table.*.partition-by", "The partitions of this table, if the sink creates it."),
		connect.Family("iceberg.table.*.commit-branch", "The branch of this table that gets the commits."),
		connect.Family(createPrefix+"*", "The properties of a new table."),
		connect.Family(writePrefix+codecProperty+", "+writePrefix+fileSizeProperty+", "+
			writePrefix+metricsPrefix+"default, "+writePrefix+metricsPrefix+"column.*",
			"These take the place of the table's properties when the sink writes files."),

		connect.Refused(writePrefix+"*", "Remove the key."),
		connect.Refused(writePrefix+"write.format.default, "+createPrefix+"write.format.default", "The sink writes Parquet.", "parquet"),
		connect.Refused("iceberg.tables.upsert-mode-enabled", noUpserts, "false"),
		connect.Refused("iceberg.tables.cdc-field, iceberg.tables.default-id-columns, iceberg.table.*.id-columns", noUpserts),
		connect.Refused("iceberg.tables.replace-null-with-default", "A null stays null.", "false"),
		connect.Refused("iceberg.hadoop-conf-dir, iceberg.hadoop.*", "Hadoop does not run here. For S3, set "+CatalogPrefix+"s3.*."),

		connect.Ignored("iceberg.catalog", "A REST catalog needs no name, and tables without a catalog have none."),
		connect.Ignored("iceberg.control.*, iceberg.coordinator*, iceberg.kafka.*, iceberg.connect.group-id",
			"The tables store the offsets, so the sink has no control topic and no coordinator."),
	}
)

// MayBeApaches reports whether a configuration may be that of a connector which Apache's sink runs. The two sinks keep their positions in
// different places, so a rebalance must not move it.
func MayBeApaches(c connect.Config) bool {
	return !takeover.Get(c) && !Columns.IsSet(c) && !KafkaColumns.IsSet(c)
}

// ofTable returns a setting of one table, or else the value for all.
func ofTable(c connect.Config, table, key, all string) string {
	if text, set := c.Lookup("iceberg.table." + table + "." + key); set {
		return strings.TrimSpace(text)
	}
	return all
}

func validate(c connect.Config, directories confine.Directories) (all []connect.KeyError) {
	if _, err := newRouter(c); err != nil {
		all = append(all, connect.KeyError{Key: Tables.Info().Name, Err: err})
	}
	for _, prefix := range []string{createPrefix, writePrefix} {
		if _, err := newFileFormat(c.Under(prefix)); err != nil {
			all = append(all, connect.KeyError{Key: AutoCreate.Info().Name, Err: fmt.Errorf("%s%w", prefix, err)})
		}
	}
	opened, err := catalog.Open(c.Under(CatalogPrefix), directories)
	if err != nil {
		return append(all, connect.KeyError{Key: CatalogPrefix + "type", Err: err})
	}
	opened.Close()
	return all
}

// checkOffsets allows only the removal of offsets, which has no effect on a table that has its own.
func checkOffsets(_ connect.Config, at map[connect.TopicPartition]int64) error {
	for _, offset := range at {
		if offset >= 0 {
			return errors.New("an Iceberg table stores the offsets of its sink, so they cannot be set; " +
				"`millrace connect skip` passes a bad record, and a new table gets the topic again")
		}
	}
	return nil
}
