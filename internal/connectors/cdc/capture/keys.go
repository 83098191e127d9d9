package capture

import (
	"errors"
	"fmt"

	"github.com/millrace-io/millrace/connect"
)

// NoJava is the end of the error message for a setting that names a Java class.
const NoJava = "Java classes do not run here; keep this connector on an Apache Kafka worker, or remove the key."

// OtherKeys has the rules for the keys that all of Debezium's connectors have.
var OtherKeys = connect.ConfigDef{
	connect.Family("snapshot.select.statement.overrides.*", "The query for one of these tables."),

	connect.Refused("snapshot.query.mode", "Use snapshot.select.statement.overrides.", "select_all"),
	connect.Refused("signal.enabled.channels",
		"Run millrace capture copy, or insert signals into the table of signal.data.collection.", "source"),
	connect.Refused("notification.enabled.channels", "GET /connectors/NAME/explain has the progress of snapshots.", "log"),
	connect.Refused("openlineage.integration.enabled", "The connector reports no lineage.", "false"),
	connect.Refused("guardrail.collections.max", "Limit the tables with table.include.list.", "0"),

	connect.Ignored("max.queue.size, max.queue.size.in.bytes, query.fetch.size, snapshot.fetch.size, poll.dispatch.interval.ms, "+
		"queue.provider.*", "Rows and changes are read as fast as the worker takes them."),
	connect.Ignored("snapshot.max.threads, snapshot.max.threads.multiplier, legacy.snapshot.max.threads, snapshot.tables.order.by.row.count",
		"A snapshot reads tables one after the other, in the order of table.include.list."),
	connect.Ignored("read.only, incremental.snapshot.watermarking.strategy, incremental.snapshot.allow.schema.changes, signal.emit.failure.*",
		"An incremental snapshot writes nothing to the database, and follows changes of the columns."),
	connect.Ignored("schema.history.internal, schema.history.internal.*, database.history, database.history.*, "+
		"snapshot.mode.configuration.based.snapshot.schema, snapshot.mode.configuration.based.snapshot.on.schema.error",
		"The WAL or binlog describes each table, so the connector needs no schema history."),
	connect.Ignored("database.tcpKeepAlive", "TCP keep-alive is always on."),
	connect.Ignored("custom.metric.tags, custom.sanitize.pattern, executor.shutdown.timeout.ms, connection.validation.timeout.ms, "+
		"statistics.metrics.enabled, memory.management.*, internal.*", "It tunes the threads, memory, logs or MBeans of Java."),
	connect.Ignored("snapshot.mode.custom.name, snapshot.query.mode.custom.name, snapshot.locking.mode.custom.name, "+
		"signal.poll.interval.ms, signal.kafka.*, signal.consumer.*, signal.file, notification.sink.topic.name, openlineage.integration.*, "+
		"guardrail.collections.limit.action", "It belongs to a mode or a channel that is refused."),
}

// KeyError returns an error about the value of a key.
func KeyError(key connect.Setting, format string, args ...any) connect.KeyError {
	return connect.KeyError{Key: key.Info().Name, Err: fmt.Errorf(format, args...)}
}

// KeyErrors returns the errors that are not nil. Those that name no key get this one.
func KeyErrors(key connect.Setting, errs ...error) (all []connect.KeyError) {
	for _, err := range errs {
		if own, named := errors.AsType[connect.KeyError](err); named {
			all = append(all, own)
		} else if err != nil {
			all = append(all, KeyError(key, "%w", err))
		}
	}
	return all
}
